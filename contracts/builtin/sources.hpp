// The contract files of the built-in contracts, compiled in byte for byte. Every node must have
// the same ones, since their digests identify the contracts.
#pragma once

#include <string_view>

namespace tallymesh::contracts {

extern const std::string_view settlement_source, distribution_source, lifecycle_source,
    erasure_source, reconciliation_source, encryption_source, audit_source;

} // namespace tallymesh::contracts
