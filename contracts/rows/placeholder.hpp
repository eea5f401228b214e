// What an anonymised row has in place of a value that its table requires. Pure; any thread.
#pragma once

#include "contracts/model/contract.hpp"
#include "messages/base/digest.hpp"

namespace tallymesh::contracts {

/// The default of the field, or else a neutral value, such as "***", 0 or 1970-01-01. With
/// `distinct`, a value that is derived from it, for a field that must be unique.
value placeholder_of(const field& declared, const std::optional<digest>& distinct = {});

/// Stands for the placeholder in an encrypted field, because execution has no keys.
bytes placeholder_ciphertext();

} // namespace tallymesh::contracts
