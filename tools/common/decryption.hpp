// Tells the encrypted values that an account should have been able to read from those that are
// meant for others, and says what to do about them. Pure; any thread.
#pragma once

#include "tools/common/mesh.hpp"

namespace tallymesh::tally {

/// The cause and its remedy. Empty if `cause` is empty, or the value is for other readers.
/// `table`: "contract.table". `cause`: see unreadable_cause.
std::string why_undecrypted(std::string_view account, std::string_view table,
                            std::string_view field, std::string_view cause);
/// The same for the first such value of a row as a node writes it; the row can be null. Nobody
/// may acknowledge the delivery of such a row, because it would never come again.
std::string why_undecrypted(std::string_view account, std::string_view table,
                            const json::value& row);

} // namespace tallymesh::tally
