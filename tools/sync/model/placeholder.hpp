// What a column that cannot be NULL has in place of an anonymised value (R4.7). Any thread.
#pragma once

#include "contracts/model/contract.hpp"

namespace tallymesh::tally::sync {

/// A neutral value, such as "***", 0 or 1970-01-01. With `is_distinct` it has a random part, so
/// that no other row can have it beforehand.
value placeholder_of(const contracts::field& declared, bool is_distinct);
/// Whether the type has room for that part.
bool has_distinct_placeholders(const contracts::field& declared);
bool is_placeholder(const contracts::field& declared, const value& content);

} // namespace tallymesh::tally::sync
