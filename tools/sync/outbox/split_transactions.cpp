#include "tools/sync/outbox/split_transactions.hpp"

namespace tallymesh::tally::sync {

result<std::vector<end_mark>> split_transactions::marks() {
  if (marks_) return *marks_;
  TALLYMESH_TRY(const auto rows, local_.select("unsent_end_marks"));
  marks_.emplace();
  // The column `reason` has the stage. But a recovery of the mesh can set a mark back that was
  // sent, and that one still has the reason of its outcome. Its transaction has started.
  for (const auto& row : rows)
    marks_->push_back({row.number("number"), row.number("last_part"), row["name"],
                       enum_named<sending::split_stage>(row["reason"])
                           .value_or(sending::split_stage::started),
                       row["status"] == name_of(entry_status::pending)});
  return *marks_;
}

sql_fragment split_transactions::is_part_of(const end_mark& mark) const {
  return local_.sql().fill("is_part_of", {{"transaction", local_.sql().text(mark.transaction)},
                                          {"last", mark.last_part}});
}

/// A transaction that has started goes before those that have committed earlier. Partners
/// already wait for it, and it was found to depend on none of them before it started.
result<std::optional<end_mark>> split_transactions::next() {
  TALLYMESH_TRY(auto all, marks());
  std::stable_partition(all.begin(), all.end(), [](const end_mark& mark) {
    return mark.stage == sending::split_stage::started;
  });
  for (const auto& mark : all) {
    TALLYMESH_TRY(const bool has_parts,
                  local_.exists("has_pending_parts", {{"parts", is_part_of(mark)}}));
    if (has_parts) return std::optional(mark);
  }
  return std::optional<end_mark>();
}

/// Their names, as a list for SQL. That cannot be empty, so it always has the empty name.
sql_fragment split_transactions::keyless_tables() const {
  std::set<std::string> names{""};
  for (const auto& binding : plan_.tables)
    if (binding.rules.is_keyless) names.insert(binding.settings.local);
  return local_.sql().text_list(names);
}

sql_fragment split_transactions::is_awaited_part_of(const end_mark& mark) const {
  return local_.sql().fill("is_awaited_part",
                           {{"parts", is_part_of(mark)}, {"keyless", keyless_tables()}});
}

result<bool> split_transactions::has_unfinished_keyed_parts(const end_mark& mark) {
  if (mark.number == mark_without_keyed_parts_) return false;
  TALLYMESH_TRY(const bool has_some,
                local_.exists("has_unfinished_keyed_parts",
                              {{"parts", is_part_of(mark)}, {"keyless", keyless_tables()}}));
  if (!has_some) mark_without_keyed_parts_ = mark.number;
  return has_some;
}

/// A reversal needs the whole old row, and a key. So there is none for an entry that an
/// application or a repair has written, for a table without a key (R7.5), and for a delete that
/// removes fields without a column. Unsent parts count too, so that the answer stays the same
/// while a person decides. A row without a key counts only once it may be on the chain. Such
/// rows go last, and none of them is sent after a part has failed.
result<std::set<std::string>> split_transactions::irreversible() {
  const auto& sql = local_.sql();
  std::set<std::string> planned{""}, with_all_fields{""}, found;
  for (const auto& binding : plan_.tables) {
    planned.insert(binding.settings.local);
    if (binding.rules.unmapped.empty()) with_all_fields.insert(binding.settings.local);
  }
  TALLYMESH_TRY(const auto all, marks());
  for (const auto& mark : all) {
    const sql_arguments arguments{{"parts", is_part_of(mark)},
                                  {"planned", sql.text_list(planned)},
                                  {"keyless", keyless_tables()},
                                  {"with_all_fields", sql.text_list(with_all_fields)}};
    TALLYMESH_TRY(const bool has_begun, local_.exists("has_sent_parts", arguments));
    TALLYMESH_TRY(const bool is_irreversible,
                  has_begun ? local_.exists("has_irreversible_parts", arguments) : false);
    if (is_irreversible) found.insert(mark.transaction);
  }
  return found;
}

/// SQLite: writes the name of the transaction into all its entries, so that SQL can find them.
/// The sender has named it after its first entry, but has seen only those in its window. So we
/// follow the counter to its end; see transaction_namer.
result<void> split_transactions::name_counted_entries(const entry& first) {
  transaction_namer namer;
  std::uint64_t last = first.number;
  TALLYMESH_CHECK(local_.each_row(
      "counted_entries", {{"first", first.number}}, [&](database::session::row row) {
        entry change{.number = number_in(*row["number"]), .is_captured = true};
        if (const auto stored = row["transaction_id"].value_or(""); stored.starts_with('~'))
          change.change_counter = number_in(stored.substr(1));
        namer.name(change);
        if (change.transaction == first.transaction) last = change.number;
      }));
  return local_.execute("name_counted_entries",
                        {{"transaction", local_.sql().text(first.transaction)},
                         {"first", first.number},
                         {"last", last}});
}

result<void> split_transactions::split(const entry& first) {
  const auto& sql = local_.sql();
  forget();
  if (first.change_counter) TALLYMESH_CHECK(name_counted_entries(first));
  return local_.execute(
      "split_transaction",
      {{"transaction", sql.text(first.transaction)},
       {"is_captured", sql_boolean(first.is_captured)},
       {"arguments", sql.text(R"({"id": ")" + whole_of(first, instance_) + "\"}")},
       {"mark_name", sql.text("$" + first.transaction)}});
}

result<void> split_transactions::set_stage(const end_mark& mark, sending::split_stage stage) {
  forget();
  return local_.execute("set_split_stage",
                        {{"number", mark.number}, {"stage", constant(stage)}});
}

/// The chain cannot roll the parts back that it has executed. So each gets a *reversal*: an
/// entry with old and new row exchanged, which is a further part of the same transaction.
/// Partners then see nothing of it, unless its deadline has passed. A reversal can fail like
/// any change.
result<void> split_transactions::finish(const end_mark& mark) {
  const auto& sql = local_.sql();
  const sql_arguments arguments{{"parts", is_part_of(mark)},
                                {"number", mark.number},
                                {"transaction", sql.text(mark.transaction)}};
  TALLYMESH_TRY(const auto postponed,
                local_.run(sql.fill("release_postponed_parts", arguments)));
  if (postponed > 0) return {};
  TALLYMESH_TRY(const auto count, local_.run(sql.fill("add_reversals", arguments)));
  // The reversals are parts too, so the mark must now wait for the last of them.
  return count > 0 ? local_.execute("note_last_part", arguments)
                   : local_.execute("release_end_mark", arguments);
}

result<bool> split_transactions::finish() {
  TALLYMESH_TRY(const auto all, marks());
  bool has_finished = false;
  for (const auto& mark : all) {
    if (mark.is_released) continue;
    TALLYMESH_TRY(const bool has_parts,
                  local_.exists("has_unpostponed_parts", {{"parts", is_part_of(mark)}}));
    if (has_parts) continue;
    forget();
    TALLYMESH_CHECK(local_.transaction([&] { return finish(mark); }));
    has_finished = true;
  }
  return has_finished;
}

} // namespace tallymesh::tally::sync
