// Copies the ledger and the batch store of a node, which may be running (README.md,
// "Snapshots"). For `tally backup`; never call it in a process that has these stores open.
// Any thread.
#pragma once

#include "messages/base/result.hpp"
#include "messages/signed_item.hpp"

#include <filesystem>
#include <functional>

namespace tallymesh::storage {

/// Both paths are data directories. The copies are not synced. `on_progress` is called about
/// ten times a second. Errors: storage.
result<void> take_snapshot(const std::filesystem::path& from, const std::filesystem::path& to,
                           const std::function<void(std::uint64_t copied_bytes)>& on_progress);

/// Opens the copies for writing, as a node would, and checks that the batch store contains the
/// ledger's cut. Returns the height. Errors: damaged, unsupported, conflict, storage.
result<block_height> check_snapshot(const std::filesystem::path& directory,
                                    const signing_domain& domain);

} // namespace tallymesh::storage
