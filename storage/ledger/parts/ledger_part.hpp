// What all parts of the ledger share. They are views of one file, and a read of each sees one
// snapshot. Errors of reads: not_found, damaged, storage, and see is_archived. Any thread.
#pragma once

#include "messages/base/result.hpp"

#include <functional>
#include <span>

namespace tallymesh::storage {

class archive;
class environment;

/// Which parts of the archive the reads of this thread may wait for.
enum class archive_access : std::uint8_t {
  none,  ///< the default, so that no archive can hold up agreement
  local, ///< the data directory and the cache
  all,   ///< also a bucket, or a directory elsewhere
};
void allow_archive_reads(archive_access allowed = archive_access::all);
/// Whether a read has failed because it needs the archive. The code is unavailable.
bool is_archived(const error& failed);
/// Whether such a read has failed only because its thread may not wait.
bool would_wait(const error& failed);

/// What the parts, the archiver and the checkpoints work on. Only storage/ knows these types.
struct ledger_files {
  environment& file;
  archive& old;
};

class ledger_part {
public:
  explicit ledger_part(const ledger_files& files) : env_(&files.file), archive_(&files.old) {}

protected:
  environment* const env_;
  archive* const archive_;
};

} // namespace tallymesh::storage
