// A snapshot (snapshot.hpp) that is passed to a function instead of written to a disk. For
// encrypted backups; never call it in a process that has these stores open.
// Any thread.
#pragma once

#include "messages/base/result.hpp"

#include <filesystem>
#include <functional>
#include <iosfwd>

namespace tallymesh::storage {

/// Reads `content` to its end, or fails. `name` is relative to the data directory.
using snapshot_reader =
    std::function<result<void>(const std::filesystem::path& name, std::istream& content)>;

/// Calls `read` for each file, in this thread. After an error, discard all that was read. A
/// node can use the files only after `check_snapshot`. The process must ignore SIGPIPE.
/// Errors: storage, and those of `read`.
result<void> stream_snapshot(const std::filesystem::path& from, const snapshot_reader& read);

} // namespace tallymesh::storage
