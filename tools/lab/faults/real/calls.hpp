// Turns the calls of a script into operations, and makes those of `setup`. Any thread.
#pragma once

#include "tools/client/connection.hpp"
#include "tools/lab/faults/language/script.hpp"

#include <span>

namespace tallymesh::faults {

/// `round` replaces "$n" in the values.
client::operation operation_of(const call& call, std::uint64_t round);

/// Such as "line 12: hq calls orders.start".
std::string describe_with_line(const call& call, const script& script);

/// Makes the calls of `setup`, one after the other, and returns how many transfers they have
/// settled. `gateways`: one for each party. Errors name the line of the call that has failed.
result<std::uint64_t> make_setup_calls(const script& script,
                                       std::span<const client::http_target> gateways,
                                       std::chrono::seconds retry_for);

} // namespace tallymesh::faults
