// A small file for the newest writes of a store. An entry needs one write and one sync, a
// commit of LMDB several writes and two syncs (README.md, "Journal"). Internal to this folder.
// Not thread-safe.
//
// The file has a fixed number of pages, and each entry overwrites the next one. When they are
// used up, the owner moves the entries to LMDB, and writing starts at the first page again. The
// old entries are still in the file then, and a restart would bring back records that were
// deleted since. So each sector names the *generation* in which it was written, and only the
// current generation counts.
//
// Invariant: the entries of the current generation fill the first pages without a gap. Only the
// last one can be incomplete, and then `append` has not returned for it.
#pragma once

#include "storage/record.hpp"

#include <filesystem>

namespace tallymesh::storage {

/// Generations count from 1. The owner stores the number of a new generation in the same
/// transaction as the content of all earlier entries, and then calls `begin`.
class journal {
public:
  static constexpr std::size_t page_bytes = 4096, max_entries = 128;

  journal(std::string_view store, std::filesystem::path file)
      : kind_{store, "journal", hex_name}, file_(std::move(file)) {}
  ~journal();
  journal(const journal&) = delete;
  journal& operator=(const journal&) = delete;

  /// Writes a file without entries. Fails with storage.
  void create();
  /// The entries in order, without a last one that is incomplete. Fails with damaged or
  /// storage.
  std::vector<bytes> read(std::uint64_t generation) const;
  /// The next entry takes the first page. `append` accepts entries from now until `end`.
  void begin(std::uint64_t generation);
  bool is_unused() const { return entries_ == 0; } ///< since `begin`
  /// Marks the journal as full, so that `append` refuses all entries until the next `begin`. A
  /// new object is in this state, too.
  void end() { entries_ = max_entries; }
  /// Writes and syncs. False if the entry does not fit, or outside a generation. Fails with
  /// storage, and then fails forever: a second sync could succeed although data is lost.
  bool append(bytes_view entry);

private:
  void write(std::size_t page, bytes_view content);
  void check(bool succeeded); ///< of a system call

  record_kind kind_;
  std::filesystem::path file_;
  int descriptor_ = -1;
  std::uint64_t generation_ = 0;
  std::size_t entries_ = max_entries;
  std::optional<error> failed_;
};

} // namespace tallymesh::storage
