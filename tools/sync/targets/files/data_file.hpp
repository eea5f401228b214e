// The format of a data file: JSON Lines in gzip, with one change in each line. A line has the
// key, then its place and author, then `_change`, then the other values. So an erasure finds a
// line by its beginning, and cuts off its end. Pure; any thread.
#pragma once

#include "tools/sync/chain.hpp"
#include "tools/sync/target.hpp"
#include "tools/sync/targets/schema.hpp"

namespace tallymesh::tally::sync::files {

/// In UTC: "2026-11-05".
std::string day_of(std::int64_t time_ms);
/// "block_day=2026-11-05/000000000075-0000001.json.gz"
std::string data_file_name(std::string_view day, event_place first);

struct data_file {
  std::string day;
  event_place first;
};
/// Nothing if `data_file_name` does not make this name.
std::optional<data_file> parse_data_file_name(std::string_view name);

/// F6: names the file for the changes that a recovery has taken from the data file that begins
/// at `first`. Recoveries are counted from 1. Query engines skip this file.
std::string lost_file_name(std::size_t recovery, event_place first);
inline const std::string lost_folder = "_lost/";

/// Those of its lines that are changes up to `through`, and the others. Errors: damaged.
result<std::pair<std::string_view, std::string_view>> split_after(std::string_view lines,
                                                                  event_place through);

/// How the lines of this row begin. `key` has a value for each field of the key.
std::string key_prefix(const table_schema& schema, const json::array& key);
/// With its line end.
std::string line_of(const table_schema& schema, const chain_event& change);

struct erasure_order {
  event_place place;
  erasure_scope scope;
};
/// By `key_prefix`.
using erasures = std::map<std::string, std::vector<erasure_order>, std::less<>>;
/// Removes the values of the changes that these erasures cover. Errors: damaged.
result<std::string> without_erased(std::string_view lines, const erasures& erased);

bytes gzip(std::string_view text);
/// Errors: damaged, also if the text is longer than `max_bytes`.
result<std::string> gunzip(bytes_view compressed, std::size_t max_bytes);

} // namespace tallymesh::tally::sync::files
