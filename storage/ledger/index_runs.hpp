// The entries of an index are those in `indexes`, and those in its sorted runs, which exist
// while it is built (README.md, "Building indexes"). All keys here are those of `indexes`.
// Internal to this folder; any thread.
#pragma once

#include "storage/ledger/ledger_records.hpp"

namespace tallymesh::storage::ledger_records {

using record_visitor = std::function<bool(bytes_view key, bytes_view value)>;

/// Visits each entry of one index once, from `from` up to `to` (excluded), until `visit`
/// returns false.
void walk_index(const transaction& t, bytes_view from, bytes_view to, bool descending,
                const record_visitor& visit);

/// Changes the entries of one index. Fastest with ascending keys.
class index_writer {
public:
  /// `prefix`: table and index. `begins_run`: added entries become a run, if it has room for
  /// one.
  index_writer(write_transaction& t, bytes_view prefix, bool begins_run);

  bool covers(bytes_view key) const { return starts_with(key, prefix_); }
  void add(bytes_view key, bytes_view index_key);
  void remove(bytes_view key);

private:
  cursor merged_, unmerged_;
  bytes prefix_, key_, value_;
  std::vector<std::uint32_t> runs_;
  std::optional<std::uint32_t> new_run_;
};

} // namespace tallymesh::storage::ledger_records
