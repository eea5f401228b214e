#include "tools/sync/outbox/corrections.hpp"

#include "tools/sync/outbox/anonymising.hpp"

namespace tallymesh::tally::sync {

namespace {

/// Gives a row in JSON the columns of `source`, where it has them too (R7.8).
std::string with_columns(const std::string& text,
                         const std::map<std::string, json::value>& sources) {
  auto row = parse_exactly(text);
  if (!row || !row->is_object()) return text;
  for (const auto& [column, source] : sources) {
    const std::array names{column, no_unicode_mark + column, too_long_mark + column};
    std::size_t removed = 0;
    for (const auto& name : names)
      removed += row->get_object().erase(name);
    for (const auto& name : names)
      if (const auto* content = member(source, name); content != nullptr && removed > 0)
        row->get_object()[name] = *content;
  }
  return json::serialize(*row);
}

/// `entries`: the refused one, and those that follow it until its row is deleted or has another
/// key. Returns whether they had a correction.
result<bool> correct(local_database& local, const table_binding& binding,
                     std::span<const stored_entry> entries) {
  const auto& sql = local.sql();
  const auto& refused = entries.front();
  const bool is_deleted = entries.size() > 1 && entries.back().change.is_delete();
  if (is_deleted && refused.change.is_new_row()) {
    std::vector<std::uint64_t> numbers;
    for (const auto& row : entries)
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
  std::map<std::string, json::value> sources; // by column, the row that has its right value
  for (const auto& later : entries.subspan(1)) {
    auto changed = changed_fields(later.change);
    std::erase_if(changed, [&](const auto& name) { return !fields.contains(name); });
    const auto row = parse_exactly(is_deleted ? refused.stored.expect : later.stored.arguments);
    for (const auto& column : row ? binding.column_names_of(changed) : field_names())
      sources[column] = *row;
  }
  if (sources.empty()) return false;
  for (const auto& row : entries) {
    const auto& old = row.stored.expect;
    TALLYMESH_CHECK(local.execute(
        "replace_entry_rows",
        {{"number", row.change.number},
         {"arguments",
          sql.parameter(text_or_null(with_columns(row.stored.arguments, sources)))},
         {"expect",
          sql.parameter(text_or_null(&row == &refused ? old : with_columns(old, sources)))}}));
  }
  return true;
}

result<bool> correct_row(local_database& local, const plan& planned, std::uint64_t number,
                         const row_key& key) {
  TALLYMESH_TRY(auto found, read_entries_of_rows(local, planned, nullptr, {key}, INT64_MAX));
  auto& entries = found[key];
  std::erase_if(entries, [&](const stored_entry& row) { return row.change.number < number; });
  const auto is_readable = [](const stored_entry& row) {
    return row.change.table != nullptr && !row.change.problem;
  };
  if (entries.empty() || !entries.front().change.after
      || !std::ranges::all_of(entries, is_readable))
    return false;
  const auto last =
      std::find_if(entries.begin() + 1, entries.end(), [&](const stored_entry& row) {
        return row.change.is_delete() || row.change.old_key == key;
      });
  return correct(local, *planned.of_local(entries.front().stored.local_table),
                 {entries.begin(), last == entries.end() ? last : last + 1});
}

} // namespace

result<std::uint64_t> take_corrections(local_database& local, const entry_decoder& decoder,
                                       const std::string& failed) {
  TALLYMESH_TRY(const auto open, unfinished_transactions::read(local, decoder, failed));
  const auto joined = open.with_dependents(open.selected());
  TALLYMESH_CHECK(open.join(local, joined));
  const auto later = joined.size() - open.selected().size();
  bool has_correction = later > 0;
  TALLYMESH_TRY(const auto causes,
                local.select("refused_entries_of_rows", {{"condition", failed}}));
  for (const auto& cause : causes) {
    TALLYMESH_TRY(const bool is_corrected,
                  correct_row(local, decoder.planned, cause.number("number"),
                              row_key::from_text(cause["row_key"])));
    has_correction = has_correction || is_corrected;
  }
  if (has_correction) return later;
  return make_error(
      errc::refused,
      "the application has not changed these rows since; correct them in the database first");
}

} // namespace tallymesh::tally::sync
