// What a column that cannot be NULL has in place of an anonymised value. Pure; any thread.
#pragma once

#include "contracts/model/contract.hpp"
#include "messages/base/digest.hpp"

namespace tallymesh::tally::sync {

/// The default of the field, or else a neutral value, such as "***", 0 or 1970-01-01. With
/// `distinct`, a value that is derived from it, for a field that must be unique.
value placeholder_of(const contracts::field& declared,
                     const std::optional<digest>& distinct = {});

} // namespace tallymesh::tally::sync
