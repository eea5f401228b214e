#include "tools/sync/log/held_rows.hpp"

#include "messages/encoding/encoding.hpp"
#include "tools/sync/operation_text.hpp"

namespace tallymesh::tally::sync {

/// K7
static value_map columns_in(const std::string& text) {
  auto columns = decode<value_map>(from_base64(text).value_or(bytes()));
  return columns ? std::move(*columns) : value_map();
}

result<std::map<row_key, stored_row>> read_held_rows(local_database& local) {
  TALLYMESH_TRY(const auto entries, local.ours().select("held_rows"));
  std::map<row_key, stored_row> rows;
  for (const auto& entry : entries)
    rows[row_key::from_text(entry["row_key"])] = {
        entry.number("number"),
        {.status = enum_named<entry_status>(entry["status"]).value_or(entry_status::pending),
         .reason = entry["reason"],
         .detail = entry["detail"],
         .origin = row_key::from_text(entry["old_key"]),
         .is_blocking = entry.is_true("is_in_doubt"),
         .is_inserted = entry["action"] == name_of(entry_action::insert),
         .lsn = entry.number("height"),
         .columns = columns_in(entry["arguments"])},
        enum_named<decision>(entry["decision"]).value_or(decision::none)};
  return rows;
}

result<void> store_held_rows(local_database& local, const plan& planned,
                             const streaming::held_rows& rows, decision choice) {
  auto& ours = local.ours();
  return in_parts(rows, [&](const auto& part) -> result<void> {
    std::vector<row_key> keys;
    std::vector<cell_row> entries;
    for (const auto& [key, row] : part) {
      const auto& binding = *planned.sender_of(keys.emplace_back(key).table);
      const auto action = row.status == entry_status::paused ? entry_action::remove
                          : row.is_inserted                  ? entry_action::insert
                                                             : entry_action::update;
      // The status names the row by this step.
      auto values = row.status == entry_status::refused ? key_values(*binding.declared, key)
                                                        : value_map();
      const auto request =
          values && !values->empty()
              ? steps_text({{entry_action::store, key.table, std::move(*values)}})
              : "";
      entries.push_back(
          {text_or_null(binding.settings.local), text_or_null(key.table),
           text_or_null(name_of(action)), text_or_null(name_of(row.status)),
           text_or_null(row.reason), text_or_null(valid_utf8(row.detail)),
           text_or_null(key.to_text()), text_or_null(row.origin.to_text()),
           number_cell(row.is_blocking ? 1 : 0), number_cell(row.lsn), text_or_null(request),
           text_or_null(client::new_operation_id()), text_or_null(name_of(choice)),
           text_or_null(row.columns.empty() ? "" : to_base64(encode(row.columns)))});
    }
    TALLYMESH_CHECK(ours.execute("delete_held_rows", {{"keys", ours.sql().key_list(keys)}}));
    return ours.sql().insert(
        ours.session(),
        ours.sql().table("tally_outbox")
            + " (local_table, target, action, status, reason, detail, row_key, old_key, "
              "is_in_doubt, height, request, operation_id, decision, arguments)",
        entries);
  });
}

} // namespace tallymesh::tally::sync
