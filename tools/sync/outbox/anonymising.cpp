#include "tools/sync/outbox/anonymising.hpp"

#include "contracts/rows/digests.hpp"

#include <algorithm>

namespace tallymesh::tally::sync {

namespace {

/// Takes members out of rows in JSON, and remembers their values.
struct member_remover {
  std::set<std::string> names;
  std::set<std::string> values{};

  /// Returns whether the row had one of them.
  bool remove_from(json::value& row) {
    if (!row.is_object()) return false;
    json::object kept;
    for (const auto& [key, content] : row.get_object())
      if (const std::string name(key);
          !names.contains(contracts::digested_field(name).value_or(name)))
        kept[name] = content;
      else
        remember(content);
    const bool has_removed = kept.size() < row.get_object().size();
    row = std::move(kept);
    return has_removed;
  }

  void remember(const json::value& content) {
    if (content.is_object())
      for (const auto& part : content.get_object())
        remember(part.value());
    else if (!content.is_null())
      values.insert(shown(content));
  }

  /// A text that is no row, such as "absent", stays.
  std::string without(const std::string& text) {
    auto row = parse_exactly(text);
    return row && remove_from(*row) ? json::serialize(*row) : text;
  }

  /// Returns whether a step has stored one of them.
  bool remove_from_steps(std::string& request) {
    auto steps = parse_exactly(request);
    if (!steps || !steps->is_array()) return false;
    bool has_stored = false;
    for (auto& each : steps->get_array()) {
      auto* arguments = each.is_object() ? each.get_object().if_contains("arguments") : nullptr;
      if (arguments == nullptr || !arguments->is_object()) continue;
      for (auto& part : arguments->get_object())
        has_stored |= remove_from(part.value()) && part.key() != "expect";
    }
    request = json::serialize(*steps);
    return has_stored;
  }

  bool is_quoted_in(const dialect& sql, const std::string& text) const {
    return std::ranges::any_of(values, [&](const std::string& removed) {
      return !removed.empty() && text.find(sql.portable(removed)) != text.npos;
    });
  }
};

bool is_finished(const stored_entry& row) { return row.status >= entry_status::done; }
bool is_unsent(const stored_entry& row) { return row.status <= entry_status::loading; }
bool may_have_taken_effect(const stored_entry& row) {
  return is_unsent(row) ? !row.change.operation.empty() : row.reason == "outcome_unknown";
}

/// Not so if it has failed with its transaction, or if only a person can tell (E5).
bool has_failed_by_itself(const stored_entry& row) {
  return (row.status == entry_status::refused || row.status == entry_status::conflict)
         && row.reason != "transaction" && !may_have_taken_effect(row);
}

} // namespace

result<std::map<row_key, std::vector<stored_entry>>>
read_entries_of_rows(local_database& local, const plan& planned,
                     const contracts::contract* contract, const std::set<row_key>& keys,
                     std::uint64_t at) {
  const auto& sql = local.sql();
  std::map<row_key, std::vector<stored_entry>> found;
  const auto add = [&](database::session::row values) {
    stored_entry row{
        .stored = outbox_row::from(sql, values),
        .status = enum_named<entry_status>(*values["status"]).value_or(entry_status::refused),
        .reason = std::string(values["reason"].value_or("")),
        .detail = std::string(values["detail"].value_or(""))};
    row.change = decode_entry(row.stored, planned.of_local(row.stored.local_table), contract);
    if (!row.stored.key.empty()) { // also of an entry that cannot be decoded
      row.change.key = row_key::from_text(row.stored.key);
      row.change.old_key = row_key::from_text(row.stored.old_key);
    }
    each_key(row.change, [&](const row_key& key) {
      if (keys.contains(key)) found[key].push_back(row);
    });
  };
  TALLYMESH_CHECK(local.each_row(
      "entries_of_rows",
      {{"target", sql.text(keys.begin()->table)}, {"keys", sql.key_list(keys)}, {"height", at}},
      add));
  return found;
}

followed_row follow_row(std::span<const stored_entry> entries, std::uint64_t at,
                        bool are_captured) {
  using enum applying::local_row::identity;
  followed_row followed;
  for (const auto& row : entries) {
    const auto& change = row.change;
    if (change.is_captured != are_captured || (is_finished(row) && change.height <= at))
      continue;
    const bool moves = !change.old_key.empty();
    if (row.status == entry_status::done && (moves || change.is_new_row()))
      followed.local = other;
    else if ((moves && !is_finished(row))
             || (is_unsent(row)
                 && (change.is_new_row()
                     || (change.is_delete() && may_have_taken_effect(row)))))
      followed.local = unknown;
    if (followed.local != same) break;
    if (!is_finished(row)) followed.unfinished.push_back(&row);
    if (!change.is_delete() || may_have_taken_effect(row)) continue;
    followed.local = other;
    break;
  }
  return followed;
}

result<removed_fields> remove_fields(local_database& local, const plan& planned,
                                     const stored_entry& row, const field_names& fields) {
  const auto& sql = local.sql();
  const auto& change = row.change;
  const auto* binding = planned.of_local(row.stored.local_table);
  const auto itself =
      sql.fill("has_numbers", {{"numbers", number_list(std::set{change.number})}});
  if (change.is_captured
      && (binding == nullptr || binding->settings.chain != change.key.table)) {
    TALLYMESH_CHECK(local.execute("purge_entries", {{"condition", itself}}));
    return removed_fields(); // nothing says which columns had the fields
  }
  member_remover of_chain{fields}, of_entry{change.is_captured ? field_names() : fields};
  if (change.is_captured)
    for (const auto& column : binding->column_names_of(fields))
      of_entry.names.insert({column, no_unicode_mark + column, too_long_mark + column});
  auto stored = row.stored;
  stored.arguments = of_entry.without(stored.arguments);
  stored.expect = of_entry.without(stored.expect);
  if (stored.expect == "{}" && stored.expect != row.stored.expect) stored.expect = "present";
  stored.chain_row = of_chain.without(stored.chain_row);
  const bool has_stored = of_chain.remove_from_steps(stored.request);
  const bool has_changed =
      change.after && std::ranges::any_of(changed_fields(change), [&](const auto& name) {
        return fields.contains(name);
      });
  const bool hides_detail =
      has_failed_by_itself(row)
      && (of_entry.is_quoted_in(sql, row.detail) || of_chain.is_quoted_in(sql, row.detail));
  const auto text = [&](const std::string& content) {
    return sql.parameter(text_or_null(sql.portable(content)));
  };
  // The links are digests of values.
  const auto links =
      is_unsent(row) ? link_ids() : decode_entry(stored, binding, nullptr).provides;
  TALLYMESH_CHECK(local.execute(
      "replace_entry_values",
      {{"number", change.number},
       {"arguments", text(stored.arguments)},
       {"expect", text(stored.expect)},
       {"request", text(stored.request)},
       {"chain_row", text(stored.chain_row)},
       {"links", text(join(links, std::identity(), " "))},
       {"detail", text(hides_detail ? "its row was anonymised; retry it to see the cause"
                                    : row.detail)}}));
  if (!has_failed_by_itself(row) || !(has_changed || has_stored))
    return removed_fields{has_changed};
  const auto transaction =
      stored.operation.empty()
          ? sql.fill("is_failed_with_numbers",
                     {{"numbers", number_list(std::set{change.number})}})
          : sql.fill("is_failed_in_operations",
                     {{"operations", sql.text_list(std::set{stored.operation})}});
  TALLYMESH_CHECK(local.execute(
      "decide_entries", {{"condition", transaction}, {"decision", constant(decision::retry)}}));
  TALLYMESH_CHECK(local.execute("release_waiting"));
  return removed_fields{has_changed, true};
}

result<void> anonymise_copies(local_database& local, const table_binding& binding,
                              const row_key& key, const field_names& fields,
                              std::uint64_t through) {
  const auto& sql = local.sql();
  member_remover columns{binding.column_names_of(fields)};
  TALLYMESH_TRY(
      const auto copies,
      local.select("copies_of_row",
                   {{"key", sql.text(key.to_text())}, {"first", 0}, {"last", through}}));
  for (const auto& copy : copies) {
    if (copy["local_table"] != binding.settings.local) continue; // a child of the row
    auto values = parse_json(copy["old_row"]);
    if (values && !columns.remove_from(*values)) continue;
    sql_arguments arguments{{"number", copy.number("number")}};
    if (!values || values->get_object().empty()) { // a damaged copy goes as a whole
      TALLYMESH_CHECK(local.execute("delete_copy", arguments));
      continue;
    }
    arguments.emplace_back("old_row", sql.text(json::serialize(*values)));
    TALLYMESH_CHECK(local.execute("replace_copy_values", arguments));
  }
  return {};
}

} // namespace tallymesh::tally::sync
