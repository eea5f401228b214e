// One sorted run: entries with ascending keys, packed into pages. Each page is a record of
// LMDB, whose key is the id of the run and the last key in the page. So a run fills the pages
// of the file that it writes, and one seek finds the page of a key. Internal to storage/; for
// one transaction. Fails with damaged or storage.
#pragma once

#include "storage/lmdb/environment.hpp"

namespace tallymesh::storage::runs {

struct entry {
  bytes_view key, value;
};

/// Owns its entries, which must be added in ascending order.
class entry_list {
public:
  void add(entry added);
  std::size_t size() const { return ends_.size(); }
  entry operator[](std::size_t index) const;

private:
  bytes content_;
  std::vector<std::pair<std::size_t, std::size_t>> ends_; ///< of key and value
};

/// False for a large entry. It would cost about a page in a run too, so it goes to the tree.
bool fits_into_run(entry candidate);

/// One page of a run. The constructor verifies its checksum.
class page_view {
public:
  page_view() = default;
  page_view(bytes_view key, bytes_view value);
  std::size_t size() const { return size_; }
  entry operator[](std::size_t index) const;
  /// The number of entries with a lower key.
  std::size_t count_below(bytes_view key) const;

private:
  std::size_t size_ = 0;
  bytes_view ends_, content_;
};

/// Views are valid until the transaction writes.
class run_cursor {
public:
  run_cursor(const transaction& tx, database in, std::uint64_t run) : at_(tx, in), run_(run) {}

  bool seek(bytes_view key); ///< to the first key not below
  /// To the last key below; without a key, to the last one.
  bool seek_before(std::optional<bytes_view> key);
  bool next();
  bool previous();
  entry current() const { return page_[index_]; }

private:
  bool enter_page(bool exists);

  cursor at_;
  const std::uint64_t run_;
  page_view page_;
  std::size_t index_ = 0;
};

/// The keys of `entries` must be above all keys that the run has, or all lie between two of its
/// neighbouring pages, or before its first one.
void append_to_run(write_transaction& tx, database in, std::uint64_t run,
                   const entry_list& entries);
/// Removes the keys from `first` through `last`, and returns their number. No trace of them
/// stays in a record, not even in its key.
std::size_t erase_from_run(write_transaction& tx, database in, std::uint64_t run,
                           bytes_view first, bytes_view last);

} // namespace tallymesh::storage::runs
