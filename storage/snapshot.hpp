// Copies ledger, batch store and archive of a node, which may be running, and creates stores
// from such copies (README.md, "Snapshots"). For `tally backup create` and `tally backup
// restore`; never call it in a process that has these stores open. Any thread.
//
// The files are copied one after the other while the node goes on, so their order matters. If
// the batches were copied first, the ledger could then get a block with a newer batch, and the
// restored node would lack it. So the ledger is first, and the batches follow. A lock keeps the
// archiver from moving records meanwhile, because they could leave a store before it is copied,
// for a segment that the copied ledger does not list.
//
// The vote log is not part of a snapshot: with an old one, a node could contradict its own
// votes.
#pragma once

#include "messages/base/result.hpp"
#include "messages/objects/object_store.hpp"
#include "messages/protocol/signed_item.hpp"

#include <filesystem>
#include <functional>
#include <iosfwd>

namespace tallymesh::storage {

/// A file in the data directory: when its last backup began, in milliseconds since 1970.
inline constexpr const char* last_backup_name = "last_backup";

/// Reads `content` to its end, or fails. It may be slow: no transaction is open meanwhile.
using snapshot_reader =
    std::function<result<void>(const std::filesystem::path& name, std::istream& content)>;

/// Calls `read` for each file of a snapshot of the data directory `from`. Returns the height of
/// its ledger. `archive_at`: as for the ledger; none: leave out the segments. After an error,
/// discard all that was read. Errors: storage, damaged, and those of `read`.
result<block_height>
take_snapshot(const std::filesystem::path& from, const snapshot_reader& read,
              const std::optional<objects::location>& archive_at = objects::location());

/// Passes the content of a file to its argument, piece by piece.
using snapshot_source =
    std::function<result<void>(const std::function<result<void>(bytes_view)>&)>;

/// True for the files of a snapshot that need `load_dump`. The others are copied as they are.
bool is_dump(const std::filesystem::path& name);
/// Creates the store of the file `name` in the data directory `to`. Errors: damaged, storage,
/// and those of `source`.
result<void> load_dump(const std::filesystem::path& to, const std::filesystem::path& name,
                       const digest& chain, const snapshot_source& source);

/// Opens the restored stores, as a node would, and checks that the batch store contains the
/// ledger's cut. Returns the height. Errors: damaged, unsupported, conflict, storage.
result<block_height> check_snapshot(const std::filesystem::path& directory,
                                    const signing_domain& domain);

} // namespace tallymesh::storage
