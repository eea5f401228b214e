// Lets Boost.Test print an outcome.
#pragma once

#include "messages/results/receipt.hpp"

#include <ostream>

namespace tallymesh {
inline std::ostream& operator<<(std::ostream& out, outcome outcome_code) {
  return out << to_string(outcome_code);
}
} // namespace tallymesh
