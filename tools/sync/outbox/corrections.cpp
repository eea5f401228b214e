#include "tools/sync/outbox/corrections.hpp"

#include "tools/sync/outbox/erasing.hpp"

namespace tallymesh::tally::sync {

namespace {

/// A refused entry, and those that follow it until its row is deleted or has another key.
using row_history = std::vector<stored_entry>;

/// The history of the row that the refused entry `number` leaves under `key`. Empty if that
/// entry has no new row, or if one of the entries cannot be read. With a deferred key, other
/// rows can briefly have the same key, and only their values tell them apart (R6.5).
result<row_history> read_history(local_database& local, const plan& planned,
                                 std::uint64_t number, const row_key& key) {
  TALLYMESH_TRY(auto found, read_entries_of_rows(local, planned, nullptr, {key}, INT64_MAX));
  row_history history;
  for (auto& row : found[key]) {
    const auto& change = row.change;
    // An entry that is given up corrects nothing. If UPDATE IGNORE has skipped its row, the
    // table has never had its values.
    if (change.number < number || (change.number > number && change.is_given_up())) continue;
    if (change.table == nullptr || change.problem) return row_history();
    if (history.empty() && !change.after) break;
    if (!history.empty()) {
      const auto& last = history.back().change;
      if (!last.after || last.key != key) break;
      if (!change.before || change.before->key != key
          || (change.table->has_deferred_key && change.before->values != last.after->values))
        continue;
    }
    history.push_back(std::move(row));
  }
  return history;
}

/// Replaces fields of a row in JSON by those of other rows. `sources`: by field, the row that
/// has its value. A field that the row lacks stays out, because an update leaves out long
/// values that it does not change (R7.8). A column can have had other names, so it is looked
/// for under all.
std::string with_fields(const table_binding& binding, const std::string& text,
                        const std::map<std::string, json::value>& sources) {
  auto row = parse_exactly(text);
  if (!row || !row->is_object()) return text;
  for (const auto& [field, source] : sources) {
    std::vector<std::string> names;
    for (const auto& column : binding.column_names_of({field}))
      names.insert(names.end(), {column, no_unicode_mark + column, too_long_mark + column});
    std::size_t removed = 0;
    for (const auto& name : names)
      removed += row->get_object().erase(name);
    for (const auto& name : names)
      if (const auto* content = member(source, name); content != nullptr && removed > 0)
        row->get_object()[name] = *content;
  }
  return json::serialize(*row);
}

/// Replaces the refused values in the entries of a row. Each field that the refused entry has
/// changed, except counters and the key, gets the last value that a later entry gives it. If
/// the row is deleted in the end, it gets its old value instead, and a refused insert is
/// dropped with all that follow it. Returns whether the history had a correction.
result<bool> correct(local_database& local, const plan& planned, const row_history& history) {
  if (history.size() < 2) return false;
  const auto& sql = local.sql();
  const auto& refused = history.front();
  const auto& binding = *planned.of_local(refused.stored.local_table);
  const bool is_deleted = history.back().change.is_delete();
  if (is_deleted && refused.change.action == entry_action::insert) {
    std::vector<std::uint64_t> numbers;
    for (const auto& row : history)
      numbers.push_back(row.change.number);
    TALLYMESH_CHECK(in_parts(numbers, [&](const auto& part) {
      return local.execute("drop_entries", {{"numbers", number_list(part)}});
    }));
    return true;
  }
  auto fields = changed_fields(refused.change);
  std::erase_if(fields, [&](const auto& name) {
    return binding.rules.counters.contains(name)
           || std::ranges::count(binding.rules.key, name) > 0;
  });
  std::map<std::string, json::value> sources; // by field, the row that has its right value
  for (const auto& later : std::span(history).subspan(1))
    if (const auto row =
            parse_exactly(is_deleted ? refused.stored.expect : later.stored.arguments))
      for (const auto& field : changed_fields(later.change))
        if (fields.contains(field)) sources[field] = *row;
  if (sources.empty()) return false;
  const auto corrected = [&](const std::string& text) {
    return sql.parameter(text_or_null(with_fields(binding, text, sources)));
  };
  for (const auto& row : history) {
    // The old row of the refused entry is what the chain has, so it stays. Those of the later
    // entries must match the corrected rows before them.
    const auto& old = row.stored.expect;
    TALLYMESH_CHECK(local.execute(
        "replace_entry_rows",
        {{"number", row.change.number},
         {"arguments", corrected(row.stored.arguments)},
         {"expect", &row == &refused ? sql.parameter(text_or_null(old)) : corrected(old)}}));
  }
  return true;
}

} // namespace

/// The application goes on writing meanwhile, so the order matters. We read the corrections
/// first, and the transactions to join after that, so that each correction is in one of them.
/// Otherwise the chain could get a corrected value ahead of the rest of its transaction.
/// Nothing is joined if the only refused row is of an initial load, which is no transaction.
result<std::uint64_t> take_corrections(local_database& local, const entry_decoder& decoder,
                                       const sql_fragment& failed) {
  TALLYMESH_TRY(const auto causes,
                local.select("refused_entries_of_rows", {{"condition", failed}}));
  std::vector<row_history> histories;
  for (const auto& cause : causes) {
    TALLYMESH_TRY(histories.emplace_back(),
                  read_history(local, decoder.planned, cause.number("first_entry"),
                               row_key::from_text(cause["row_key"])));
  }
  std::uint64_t later = 0;
  if (histories.size() != 1 || histories.front().empty()
      || histories.front().front().change.action != entry_action::load) {
    TALLYMESH_TRY(const auto open, unfinished_transactions::read(local, decoder, failed));
    const auto joined = open.with_dependents(open.selected());
    TALLYMESH_CHECK(open.join(local, joined));
    later = joined.size() - open.selected().size();
  }
  // A later transaction can remove the cause without changing the refused row, so it counts
  // too.
  bool has_correction = later > 0;
  for (const auto& history : histories) {
    TALLYMESH_TRY(const bool is_corrected, correct(local, decoder.planned, history));
    has_correction = has_correction || is_corrected;
  }
  if (has_correction) return later;
  return make_error(errc::refused, "the application has not corrected the values that the "
                                   "chain has refused; update them in the database first");
}

} // namespace tallymesh::tally::sync
