// `tally get`, `list`, `tables`, `history row` and `history operation`.
#include "contracts/rows/dates.hpp"
#include "messages/results/table_page.hpp"
#include "tools/common/mesh.hpp"
#include "tools/common/table_view.hpp"
#include "tools/tables/reconcile/table_snapshot.hpp"
#include "tools/tables/source/cells.hpp"
#include "tools/tables/source/rows.hpp"
#include "tools/tally/groups.hpp"

#include <algorithm>
#include <iostream>

namespace tallymesh::tally {

namespace {

struct query_options {
  gateway_options where;
  std::string table, key, after, before, operation, author;
  std::vector<std::string> conditions;
  std::uint64_t limit = 100, height = 0;
  bool with_last_change = false, is_descending = false, is_by_key = false;
};

/// Asks one gateway, after checking the form of the table's name if the command has one.
template <class Call>
std::invoke_result_t<Call, client::connection&> ask(const query_options& options, Call call) {
  if (!options.table.empty()) TALLYMESH_CHECK(table_name::from_text(options.table));
  return ask_one(options.where, call);
}

client::parameter last_change_of(const query_options& options) {
  return {"last_change", unless_empty(options.with_last_change ? "true" : "")};
}

/// Shows times in the zone, and the last change as two more fields.
void prepare_row(api::row_entry& entry, const table_view& view) {
  view.localize(entry.row.json);
  const auto& last = entry.last_change;
  if (!last || !last->author || !last->time_ms) return;
  const auto time_ms = std::clamp<std::int64_t>(*last->time_ms, 0, contracts::max_datetime_ms);
  auto& row = entry.row.json.get_object();
  row[changed_at_field] = local_datetime(contracts::datetime_text(time_ms));
  row[changed_by_field] = *last->author;
}

void print_row(const json::value& row, std::vector<std::string> names) {
  const auto* fields = row.if_object();
  if (fields == nullptr) return;
  for (const auto& [name, ignored] : *fields)
    if (std::find(names.begin(), names.end(), name) == names.end()) names.emplace_back(name);
  std::vector<std::vector<cell>> lines;
  for (const auto& name : names)
    if (const auto* each = fields->if_contains(name)) lines.push_back({name, shown(*each)});
  print_table(std::cout, {{"field"}, {"value"}}, lines);
}

/// One side of a change. If the row existed before and after, it has only the fields that
/// differ. `side` must be a reference to `change.before` or `change.after`, because its address
/// tells which one it is.
std::string row_text(const auto& change, const api::row_or_null& side) {
  if (side.json.is_null()) return change.erased.value_or(false) ? "erased" : "-";
  const auto& other = &side == &change.before ? change.after : change.before;
  const auto& form = &side == &change.before ? change.before_form : change.after_form;
  std::string text;
  for (const auto& [name, field] : side.json.get_object()) {
    const auto* other_value = member(other.json, name);
    // Nobody can tell here whether an unreadable value has changed.
    if (other_value != nullptr && *other_value == field && unreadable_cause(field).empty())
      continue;
    if (!text.empty()) text += ", ";
    text += std::string(name) + "=" + shown(field);
  }
  return form ? text + (text.empty() ? "" : " ") + form_text(*form) : text;
}

exit_code run_get(const query_options& options, const invocation& args) {
  auto answer = ask(options, [&](client::connection& client) {
    return client.row_details(options.table, key_parts(options.key), {last_change_of(options)});
  });
  if (!answer) return report_absence(answer.error());
  if (args.json()) {
    print_json(*answer);
    return exit_code::ok;
  }
  const auto view = table_view::ask(options.where, options.table);
  if (!view) return report(view.error());
  prepare_row(*answer, *view);
  print_row(answer->row.json, view->fields());
  return exit_code::ok;
}

/// Reads pages until --limit rows are found. Returns the rows, the next cursor and, unless an
/// index selects them, the height of all rows.
result<api::row_page> list_rows(const query_options& options, const table_view& view) {
  constexpr std::uint64_t max_page_rows = 1000; // limit of the gateway
  TALLYMESH_TRY(const auto conditions, view.conditions(options.conditions));
  api::row_page all{.next = unless_empty(options.after)};
  do { // an empty page can have a successor: it skipped deleted or hidden rows
    auto query = conditions;
    query.push_back(last_change_of(options));
    if (options.is_descending) query.emplace_back("descending", "true");
    query.emplace_back("limit", std::min(options.limit - all.rows.size(), max_page_rows));
    query.emplace_back("after", all.next);
    // Later pages are read at the height of the first one. A list by an index has no height.
    query.emplace_back("at", all.height);
    TALLYMESH_TRY(auto answer, ask(options, [&](client::connection& client) {
                    return client.row_page(options.table, query);
                  }));
    std::ranges::move(answer.rows, std::back_inserter(all.rows));
    all.next = answer.next;
    all.height = answer.height;
  } while (all.next && all.rows.size() < options.limit);
  return all;
}

void print_rows(const api::row_page& answer, std::vector<std::string> names, output_format as) {
  for (const auto& each : answer.rows)
    for (const auto& [name, ignored] : each.row.json.get_object())
      if (std::find(names.begin(), names.end(), name) == names.end()) names.emplace_back(name);
  std::vector<column> columns;
  for (const auto& each : names)
    columns.push_back({each});
  std::vector<std::vector<cell>> lines;
  for (const auto& each : answer.rows) {
    auto& line = lines.emplace_back();

    for (const auto& name : names) {
      const auto* field = member(each.row.json, name);
      if (field != nullptr && as == output_format::csv && !unreadable_cause(*field).empty())
        line.push_back(std::string(unreadable_mark)); // `tally store` refuses it
      else
        line.push_back(field == nullptr ? cell::missing() : shown(*field));
    }
  }
  if (!columns.empty()) print_table(std::cout, columns, lines, as);
  if (lines.empty()) (as == output_format::table ? std::cout : std::cerr) << "no rows\n";
}

exit_code list_selected_rows(const query_options& options, const invocation& args) {
  const auto view = table_view::ask(options.where, options.table);
  if (!view) return report(view.error());
  auto answer = list_rows(options, *view);
  if (!answer) return report(answer.error());
  if (!args.json() || !options.conditions.empty()) view->name_zone();
  if (args.json()) {
    print_json(*answer);
    return exit_code::ok;
  }
  for (auto& each : answer->rows)
    prepare_row(each, *view);
  print_rows(*answer, view->fields(), args.output);
  if (answer->next)
    std::cerr << "there are more rows; continue with --after " << printable(*answer->next)
              << '\n';
  return exit_code::ok;
}

/// All languages, such as "Amount / 金额".
std::string label_text(const api::label_texts& label) {
  std::string text;
  for (const auto& [language, translation] : label)
    text += (text.empty() ? "" : " / ") + translation;
  return text;
}

/// Prints the fields of a table with their types and labels.
void print_fields(const api::table_summary& table) {
  std::vector<std::vector<cell>> lines;
  for (const auto& [name, type] : table.fields) {
    const auto first = lines.size();
    lines.push_back({name, type, std::ranges::count(table.key, name) == 0 ? "" : "key"});
    if (!table.labels) continue;
    lines.back().emplace_back("");
    // A label with a path such as "address.city" is for a part of this field, and gets a line
    // of its own below it.
    for (const auto& [path, label] : *table.labels)
      if (path == name)
        lines[first].back() = label_text(label);
      else if (path.starts_with(name + "."))
        lines.push_back({"", "  " + path.substr(name.size() + 1), "", label_text(label)});
  }
  if (table.label) std::cout << printable(label_text(*table.label)) << '\n';
  std::vector<column> columns{{"field"}, {"type"}, {""}};
  if (table.labels) columns.push_back({"label"});
  print_table(std::cout, columns, lines);
  if (const auto& rule = table.retire)
    std::cout << "rows retire " << grouped(rule->after_days) << " days after their "
              << printable(rule->by)
              << (rule->floor ? ", now those before " + printable(*rule->floor) : "")
              << "; `tally history` keeps them\n";
}

exit_code run_tables(const query_options& options, const invocation& args) {
  const auto answer = ask(options, &client::connection::tables);
  if (!answer) return report(answer.error());
  api::table_list all;
  std::vector<std::vector<cell>> lines;
  for (const auto& table : *answer) {
    if (!options.table.empty() && table.table != options.table) continue;
    std::string indexes;
    for (const auto& index : table.indexes)
      indexes += (indexes.empty() ? "" : "; ") + joined(index);
    const bool is_partial = table.readable && !table.all_rows;
    lines.push_back({table.table, (is_partial ? "some of " : "") + grouped(table.records),
                     joined(table.key), indexes.empty() ? "-" : indexes});
    all.push_back(table);
  }
  if (all.empty() && !options.table.empty())
    return report_absence(make_error(
        errc::not_found, "there is no table " + options.table
                             + " that this account can use; `tally tables` lists them"));
  if (args.json())
    print_json(all);
  else if (options.table.empty())
    print_table(std::cout, {{"table"}, {"records", true}, {"key"}, {"indexes"}}, lines);
  else
    print_fields(all.front());
  return exit_code::ok;
}

std::string action_text(const api::row_change& change) {
  if (change.anonymises) return "anonymise";
  if (change.old_key) return "rekey from " + joined(client::texts_of(change.old_key->json));
  if (change.new_key) return "rekey to " + joined(client::texts_of(change.new_key->json));
  return change.action == "retire" ? "retired" : change.action.c_str();
}

exit_code run_history(const query_options& options, const invocation& args) {
  const auto answer = ask(options, [&](client::connection& client) {
    return client.history(options.table, key_parts(options.key),
                          {{"limit", options.limit},
                           {"before", unless_empty(options.before)},
                           {"follow", unless_empty(options.is_by_key ? "false" : "")}});
  });
  if (!answer) return report(answer.error());
  if (args.json()) {
    print_json(*answer);
    return exit_code::ok;
  }
  const auto view = table_view::ask(options.where, options.table);
  if (!view) return report(view.error());
  std::vector<std::vector<cell>> lines;
  for (auto each : answer->changes) {
    view->localize_change(each);
    lines.push_back({std::to_string(each.height), time_text(each.time_ms), each.author,
                     each.migration ? "migration" : action_text(each), each.operation,
                     row_text(each, each.before), row_text(each, each.after)});
  }
  if (lines.empty())
    std::cout << "no changes\n";
  else
    print_table(std::cout,
                {{"height", true},
                 {"time"},
                 {"author"},
                 {"action"},
                 {"operation"},
                 {"before"},
                 {"after"}},
                lines);
  for (const auto& each : answer->changes)
    if (each.migration)
      std::cout << "height " << each.height << ": migration to version "
                << each.migration->version << " of " << printable(each.migration->contract)
                << ", by proposal " << printable(each.migration->proposal)
                << "; its author is that of the values\n";
  if (answer->next)
    std::cerr << "there are older changes; continue with --before " << printable(*answer->next)
              << '\n';
  return exit_code::ok;
}

void print_trace(const api::trace& trace, const api::table_list& tables) {
  const auto& receipt = trace.receipt;
  const auto& block = trace.block;
  const auto& batch = trace.batch;
  auto meaning = receipt.description;
  if (!receipt.detail.empty()) meaning += " (" + receipt.detail + ")";
  if (receipt.step) meaning += ", in step " + std::to_string(*receipt.step);
  std::vector<std::vector<cell>> lines = {
      {"operation", receipt.id},
      {"author", trace.author},
      {"result", receipt.result + ": " + meaning},
      {"time", time_text(block.time_ms)},
      {"block", "height " + std::to_string(block.height) + ", view "
                    + std::to_string(block.view) + ", proposed by " + block.leader},
      {"block digest", block.digest},
      {"batch", "number " + std::to_string(batch.seq) + " of " + batch.lane}};
  if (receipt.returned) lines.push_back({"returned", json::serialize(receipt.returned->json)});
  if (receipt.returned_erased) lines.push_back({"returned", "erased"});
  print_table(std::cout, {{"what"}, {"value"}}, lines);
  lines.clear();
  for (auto each : trace.changes) {
    table_view(tables, each.table).localize_change(each);
    const char* remark = "";
    if (each.migration)
      remark = " (migration)";
    else if (each.anonymises)
      remark = " (anonymised)";
    else if (each.retired)
      remark = " (retired)";
    lines.push_back({each.table + remark, shown(each.key.json), row_text(each, each.before),
                     row_text(each, each.after)});
  }
  if (lines.empty()) return;
  std::cout << '\n';
  print_table(std::cout, {{"table"}, {"key"}, {"before"}, {"after"}}, lines);
  if (const auto more = trace.changes_left_out; more > 0)
    std::cout << "and " << more << " more changes; see the history of each row\n";
}

exit_code run_trace(const query_options& options, const invocation& args) {
  if (!operation_id::from_hex(options.operation))
    return report(make_error(errc::bad_config, "the operation id "
                                                   + options.operation.substr(0, 80)
                                                   + " is not 32 hexadecimal characters"));
  const auto answer = ask(options, [&](client::connection& client) {
    return client.trace(
        options.operation,
        {{"author", unless_empty(options.author)},
         {"height", unless_empty(options.height > 0 ? std::to_string(options.height) : "")}});
  });
  if (!answer) return report_absence(answer.error());
  if (args.json()) {
    print_json(*answer);
    return exit_code::ok;
  }
  const auto tables = ask(options, &client::connection::tables);
  if (!tables) return report(tables.error());
  print_trace(*answer, *tables);
  return exit_code::ok;
}

using runner = exit_code (*)(const query_options&, const invocation&);

command& add_query_command(command& program, std::string name, std::string description,
                           std::vector<std::string> examples,
                           const std::shared_ptr<query_options>& options, runner run) {
  auto& added = program.add(std::move(name), std::move(description), std::move(examples));
  options->where.declare(added, /*with_node=*/true);
  const auto action = [options, run](const invocation& args) { return run(*options, args); };
  // Only `tally list` can also print CSV.
  if (run == list_selected_rows)
    added.on_listing(action);
  else
    added.on_run(action);
  return added;
}

} // namespace

void add_query(command& program) {
  const auto get_options = std::make_shared<query_options>();
  auto& get = add_query_command(
      program, "get", "Show a row (exit code 1 if it does not exist).",
      {"tally get divisions.cities 1101", "tally get orders.steps sd,mall,A-17,1 -o json"},
      get_options, run_get);
  get.argument("TABLE", get_options->table, "contract.table");
  get.argument("KEY", get_options->key, "Key of the row; separate its parts by commas");

  const auto* const last_change_help = "Add when and by whom each row was last changed";
  get.flag("--last-change", get_options->with_last_change, last_change_help);

  const auto list_options = std::make_shared<query_options>();
  auto& list = add_query_command(
      program, "list", "List the rows of a table in key order, or those with given values.",
      {"tally list divisions.provinces",
       "tally list divisions.cities --where provinceCode=37 --limit 20",
       "tally list divisions.cities --where 'code>=3700' --where 'code<3800'",
       "tally list divisions.cities --limit 1000 -o csv > cities.csv"},
      list_options, list_selected_rows);
  list.argument("TABLE", list_options->table, "contract.table");
  list.option("--where", list_options->conditions,
              "FIELD=VALUE, for the first fields of the key or of an index; can be repeated. "
              "The next field can have a range, with <, <=, > or >=. Times are in --zone, and "
              "a day includes all its times");
  list.flag("--last-change", list_options->with_last_change, last_change_help);
  list.flag("--descending", list_options->is_descending,
            "Reverse the order of the key, or of the index that --where uses");
  list.option("--limit", list_options->limit, "Maximum number of rows", 1, 1'000'000);
  list.option("--after", list_options->after, "Continue after a previous answer");

  const auto tables_options = std::make_shared<query_options>();
  add_query_command(
      program, "tables", "List the tables that you can use, or the fields of one table.",
      {"tally tables", "tally tables divisions.cities"}, tables_options, run_tables)
      .optional_argument("TABLE", tables_options->table, "contract.table");
}

void add_history(command& program) {
  auto& group = program.add("history", "Show who changed what, and when.",
                            {"tally history row divisions.cities 1101",
                             "tally history table divisions.cities --since today"});
  const auto history_options = std::make_shared<query_options>();
  auto& history = add_query_command(group, "row", "Show all changes of a row, newest first.",
                                    {"tally history row divisions.cities 1101"},
                                    history_options, run_history);
  history.argument("TABLE", history_options->table, "contract.table");
  history.argument("KEY", history_options->key, "Key of the row; separate its parts by commas");
  history.option("--limit", history_options->limit, "Maximum number of changes", 1, 1000);
  history.option("--before", history_options->before, "Continue after a previous answer");
  history.flag(
      "--by-key", history_options->is_by_key,
      "Show all rows that have had this key, instead of following one to its earlier keys");

  const auto trace_options = std::make_shared<query_options>();
  auto& trace = add_query_command(
      group, "operation", "Show an operation: its result, batch, block and changes.",
      {"tally history operation 01932f6c1a2b3c4d5e6f708192a3b4c5"}, trace_options, run_trace);
  trace.argument("OPERATION", trace_options->operation,
                 "ID of the operation, 32 hexadecimal characters");
  trace.option("--author", trace_options->author,
               "Author (account@node), if several accounts have used this ID");
  trace.option("--height", trace_options->height,
               "Height of its block; needed if it is older than 35 days", 1, INT64_MAX);
}

} // namespace tallymesh::tally
