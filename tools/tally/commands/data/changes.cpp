// `tally history table`: who changed what in a table.
#include "tools/common/operations.hpp"
#include "tools/common/table_view.hpp"
#include "tools/tables/reconcile/table_snapshot.hpp"
#include "tools/tables/source/rows.hpp"
#include "tools/tally/groups.hpp"

#include <iostream>
#include <map>

namespace tallymesh::tally {

namespace {

struct changes_options {
  gateway_options where;
  std::string table, since, author, field;
  std::uint64_t limit = 100;
};

result<client::parameters> query_of(const changes_options& options) {
  TALLYMESH_TRY(const auto since_ms, time_option("--since", options.since));
  return client::parameters{{"author", unless_empty(options.author)},
                            {"field", unless_empty(options.field)},
                            {"since_ms", since_ms}};
}

/// Reads pages until --limit changes are found. `next` is not null if there are more.
result<api::change_page> read_changes(const changes_options& options) {
  constexpr std::uint64_t max_page_rows = 1000; // limit of the gateway
  TALLYMESH_CHECK(table_name::from_text(options.table));
  TALLYMESH_TRY(const auto query, query_of(options));
  TALLYMESH_TRY(const auto at, find_gateway(options.where));
  client::connection client(at.target);
  api::change_page all;
  do { // an empty page can have a successor
    auto page_query = query;
    page_query.emplace_back("limit",
                            std::min(max_page_rows, options.limit - all.changes.size()));
    page_query.emplace_back("before", all.next);
    TALLYMESH_TRY(auto answer, client.changes(options.table, page_query));
    std::ranges::move(answer.changes, std::back_inserter(all.changes));
    all.next = answer.next;
  } while (all.next && all.changes.size() < options.limit);
  return all;
}

std::string row_text(const json::object& row) {
  std::string text;
  for (const auto& [name, content] : row)
    text += (text.empty() ? "" : ", ") + std::string(name) + "=" + shown(content);
  return text;
}

/// A line for each field that differs: its name and both values. A new or deleted row is one
/// line, unless a field is chosen.
std::vector<std::vector<cell>> fields_of(const api::row_change& change,
                                         const std::string& only_field) {
  static const json::object nothing;
  const auto *before = change.before.json.if_object(), *after = change.after.json.if_object();
  if (change.erased.value_or(false)) return {{"erased", cell::missing(), cell::missing()}};
  if (change.anonymises)
    return {{"anonymised", cell::missing(),
             joined(change.anonymised.value_or(std::vector<std::string>()))}};
  if (only_field.empty() && before == nullptr && after != nullptr)
    return {{change.old_key ? "new key" : "new row", cell::missing(), row_text(*after)}};
  if (only_field.empty() && after == nullptr && before != nullptr) {
    const char* label = change.new_key ? "old key" : "deleted row";
    if (change.action == "retire") label = "retired row";
    return {{label, row_text(*before), cell::missing()}};
  }
  const auto &old = before == nullptr ? nothing : *before,
             &now = after == nullptr ? nothing : *after;
  std::vector<std::vector<cell>> lines;
  const auto add = [&](std::string_view name) {
    const auto *old_value = old.if_contains(name), *new_value = now.if_contains(name);
    // Nobody can tell here whether an unreadable value has changed.
    const bool is_same = old_value != nullptr && new_value != nullptr
                         && *old_value == *new_value && unreadable_cause(*old_value).empty();
    if ((!only_field.empty() && name != only_field) || is_same) return;
    lines.push_back({std::string(name),
                     old_value == nullptr ? cell::missing() : shown(*old_value),
                     new_value == nullptr ? cell::missing() : shown(*new_value)});
  };
  for (const auto& each : old)
    add(each.key());
  for (const auto& each : now)
    if (!old.contains(each.key())) add(each.key());
  return lines;
}

std::string key_text(const client::row_key& parts) {
  std::string text;
  for (const auto& part : parts)
    append_key_part(text, &part == parts.data(), part);
  return text;
}

std::string changer_text(const api::row_change& change) {
  if (!change.migration) return change.author;
  return "migration to version " + std::to_string(change.migration->version) + " (values by "
         + change.author + ")";
}

/// Says on stderr up to when the values are those of earlier versions of the table. `changes`
/// are newest first, so the first time that we see for each form is its latest.
void name_earlier_forms(const std::vector<api::row_change>& changes) {
  std::map<std::string, std::int64_t> newest_ms;
  for (const auto& each : changes)
    if (const auto& form = each.before_form ? each.before_form : each.after_form)
      newest_ms.try_emplace(form_text(*form), each.time_ms);
  for (const auto& [form, time_ms] : newest_ms)
    std::cerr << "up to " << time_text(time_ms) << ", values are of an earlier version "
              << printable(form) << '\n';
}

exit_code run_changes(const changes_options& options, const invocation& args) {
  const auto answer = read_changes(options);
  if (!answer) return report_absence(answer.error());
  if (args.json()) {
    print_json(*answer);
    return exit_code::ok;
  }
  const auto view = table_view::ask(options.where, options.table);
  if (!view) return report(view.error());
  auto changes = answer->changes;
  for (auto& change : changes)
    view->localize_change(change);
  std::vector<std::vector<cell>> lines;
  for (const auto& change : changes)
    for (auto& fields : fields_of(change, options.field)) {
      auto& line = lines.emplace_back(
          std::vector<cell>{time_text(change.time_ms), changer_text(change),
                            change.key ? key_text(client::texts_of(change.key->json)) : ""});
      std::move(fields.begin(), fields.end(), std::back_inserter(line));
    }
  if (lines.empty())
    std::cerr << "no changes\n";
  else
    print_table(std::cout, {{"time"}, {"by"}, {"key"}, {"field"}, {"before"}, {"after"}}, lines,
                args.output);
  name_earlier_forms(changes);
  if (answer->next) std::cerr << "there are older changes; show more with --limit\n";
  return exit_code::ok;
}

} // namespace

void add_changes(command& program) {
  const auto options = std::make_shared<changes_options>();
  auto& subcommand = program.subcommand("history").add(
      "table",
      "Show who changed what in a table, newest first.\nDeleted and retired rows are included. "
      "`tally "
      "history row` shows the changes of one.",
      {"tally history table divisions.cities --since today",
       "tally history table interconnect.tariffs --field price --by clerk@coop",
       "tally history table orders.orders --since 7d --limit 10000 -o csv > week.csv"});
  subcommand.argument("TABLE", options->table, "contract.table");
  subcommand.option("--since", options->since,
                    "today, a date such as 2026-12-01, or a time ago: 30m, 12h, 7d");
  subcommand.option("--by", options->author, "Only changes by this account: account@node");
  subcommand.option("--field", options->field, "Only changes of this field");
  subcommand.option("--limit", options->limit, "Maximum number of changed rows", 1, 1'000'000);
  options->where.declare(subcommand, /*with_node=*/true);
  subcommand.on_listing(
      [options](const invocation& args) { return run_changes(*options, args); });
}

} // namespace tallymesh::tally
