#include "tools/tables/reconcile/table_snapshot.hpp"
#include "contracts/access/key_ranges.hpp"
#include "tools/client/declaration.hpp"

#include <algorithm>
#include <set>

namespace tallymesh::tally {

result<block_height> read_snapshot(client::connection& client, const std::string& table,
                                   std::optional<block_height> height,
                                   const std::function<result<void>(const table_page&)>& visit,
                                   bool with_last_change) {
  const client::parameter last_change{"last_change",
                                      unless_empty(with_last_change ? "true" : "")};
  client::parameters query{{"at", height}, last_change};
  for (;;) {
    TALLYMESH_TRY(const auto answer, client.snapshot_page(table, query));
    TALLYMESH_TRY(const auto page, decode<table_page>(as_bytes(answer)));
    TALLYMESH_CHECK(visit(page));
    if (page.next.empty()) return page.height;
    query = {{"at", page.height}, {"after", page.next}, last_change};
  }
}

bool hidden_parts::is_partly_hidden(std::string_view field) const {
  return std::ranges::count(in_rows_of_others, field) > 0;
}

bool hidden_parts::is_always_visible(std::string_view field) const {
  return !is_partly_hidden(field) && std::ranges::count(in_all_rows, field) == 0;
}

result<hidden_parts> hidden_parts_of(client::connection& client,
                                     const contracts::table& table) {
  hidden_parts out;
  TALLYMESH_TRY(const auto session, client.whoami());
  out.reader = client::principal_of(session);
  const auto reader = out.reader.actor();
  const auto reader_rows = own_rows_of(table, table.readers, reader);
  auto limits = table.hidden;
  for (const auto& each : table.encrypted)
    limits.emplace_back(each.number, each.readers);
  std::set<std::string> in_all, in_some;
  for (const auto& [number, readers] : limits) {
    if (covered(readers, reader)) continue;
    const auto is_visible = [&list = readers, &reader](const value_map& row) {
      return covered(list, reader, row);
    };
    const bool is_in_own = covers_author(readers, reader);
    if (!is_in_own && !covered_in_part(readers, reader))
      in_all.insert(table.fields[number].name);
    else if (may_read(table, reader) || !std::ranges::all_of(reader_rows, is_visible)
             || (covers_author(table.readers, reader) && !is_in_own))
      in_some.insert(table.fields[number].name);
  }
  out.in_all_rows.assign(in_all.begin(), in_all.end());
  std::ranges::set_difference(in_some, in_all, std::back_inserter(out.in_rows_of_others));
  return out;
}

} // namespace tallymesh::tally
