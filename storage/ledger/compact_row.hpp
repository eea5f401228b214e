// Rows without the names of their fields, which are half of a typical row. A table keeps each
// name once, and rows refer to it by its offset (README.md). Internal to this folder; any
// thread.
#pragma once

#include "storage/record.hpp"

namespace tallymesh::storage {

/// Appends the compact form of a stored row to `out`, and new names to `names`. False
/// if it has nested values, or `names` is full; then `out` is unchanged.
bool compact_row(bytes_view row, bytes& names, bytes& out);

/// The stored row again; none if `compact` does not fit `names`.
std::optional<shared_bytes> expand_row(bytes_view compact, bytes_view names);

} // namespace tallymesh::storage
