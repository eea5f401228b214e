// The headers that most sources include. Builds with clang parse them once; see
// Target.cmake. No source includes this file, and each still compiles on its own.
#pragma once

#include "messages/base/bytes.hpp"
#include "messages/base/clock.hpp"
#include "messages/base/described.hpp"
#include "messages/base/digest.hpp"
#include "messages/base/keys.hpp"
#include "messages/base/result.hpp"
#include "messages/encoding/value.hpp"
#include "messages/protocol/operation.hpp"
#include "messages/results/receipt.hpp"
#include "messages/text/json_fields.hpp"
#include "messages/text/json_out.hpp"

#include <algorithm>
#include <array>
#include <atomic>
#include <boost/container/small_vector.hpp>
#include <boost/json.hpp>
#include <charconv>
#include <chrono>
#include <deque>
#include <filesystem>
#include <fstream>
#include <functional>
#include <iostream>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <span>
#include <sstream>
#include <thread>
#include <unordered_map>
#include <variant>
#include <vector>
