// `tally reconcile`: compares a file with a table.
#include "tools/common/operations.hpp"
#include "tools/tables/reconcile/corrections.hpp"
#include "tools/tables/reconcile/lost_zeros.hpp"
#include "tools/tables/reconcile/questions.hpp"
#include "tools/tables/reconcile/report.hpp"
#include "tools/tables/reconcile/workbook.hpp"
#include "tools/tally/groups.hpp"
#include "tools/tally/output_file.hpp"

#include <algorithm>
#include <fstream>
#include <iostream>

namespace tallymesh::tally {

namespace {

struct reconcile_options {
  gateway_options where;
  reconcile_request request;
  std::string report, corrections, record;
  std::optional<std::string> asked_node;
  std::vector<std::string> conditions, tolerance;
  std::uint64_t height = 0, rows = 20, days = 0;
  bool summary = false, attaches_values = false;
};

using pairs = std::vector<std::pair<std::string, std::string>>;
result<pairs> pairs_of(const std::vector<std::string>& texts, const char* option) {
  pairs all;
  for (const auto& each : texts) {
    const auto equals = each.find('=');
    if (equals == std::string::npos || equals == 0)
      return make_error(errc::bad_config, std::string(option) + " is " + each.substr(0, 80)
                                              + ", expected FIELD=VALUE");
    all.emplace_back(each.substr(0, equals), each.substr(equals + 1));
  }
  return all;
}

result<void> write_report(const std::string& file, const reconcile_result& outcome) {
  if (file.ends_with(".xlsx")) return write_workbook(outcome, file);
  std::string text;
  if (file.ends_with(".html"))
    text = as_html(outcome);
  else if (file.ends_with(".csv"))
    text = as_csv(outcome);
  else if (file.ends_with(".json"))
    text = json::serialize(as_json(outcome)) + "\n";
  else
    return make_error(errc::bad_config, "--report is " + file
                                            + ", expected a name that ends in .html, .xlsx, "
                                              ".csv or .json");
  std::ofstream out(file, std::ios::binary);
  out << text;
  out.close();
  if (!out) return make_error(errc::storage, "cannot write " + file);
  return {};
}

/// Prints `title` and the keys of the differences for which `is_named` is true. It is for the
/// rows that the file of corrections does not contain, or not completely.
void name_rows_if(const reconcile_result& outcome,
                  const std::function<bool(const row_difference&)>& is_named,
                  const std::string& title) {
  constexpr std::size_t max_rows = 100;
  std::size_t count = 0;
  std::vector<std::string> names;
  for (const auto& each : outcome.differences) {
    if (!is_named(each)) continue;
    ++count;
    if (count <= max_rows)
      names.push_back(each.key.empty() ? "line " + std::to_string(each.line) : each.key);
  }
  if (count == 0) return;
  std::cerr << title << ": " << printable(joined(names));
  if (names.size() < count)
    std::cerr << " and " << grouped(count - names.size()) << " more, which --report names";
  std::cerr << '\n';
}

void name_rows(const reconcile_result& outcome, row_difference::kind kind,
               const std::string& why) {
  name_rows_if(
      outcome, [&](const row_difference& row) { return row.type == kind; },
      "not in it, because they are " + why);
}

void name_undecryptable_rows(const reconcile_result& outcome) {
  const auto has_marker = [&](const row_difference& row) {
    return std::ranges::count(row.fields, cause::undecryptable, &field_difference::why) > 0
           || std::ranges::any_of(outcome.compared, [&](const std::string& name) {
                const auto* chain_value = find(row.chain, name);
                return chain_value != nullptr && !unreadable_cause(*chain_value).empty();
              });
  };
  name_rows_if(outcome, has_marker,
               "not added or not fully corrected, because a value cannot be decrypted");
}

result<void> write_corrections(const reconcile_options& options,
                               const reconcile_result& outcome) {
  TALLYMESH_TRY(const auto at, find_gateway(options.where));
  client::connection client(at.target);
  TALLYMESH_TRY(const auto name, table_name::from_text(outcome.table));
  TALLYMESH_TRY(const auto contract, contract_in_force(client, name.contract));
  const auto* table = contract.find_table(name.table);
  if (table == nullptr)
    return make_error(errc::not_found, "there is no table " + outcome.table);
  TALLYMESH_TRY(const auto corrections,
                corrections_of(outcome, options.request.source, *table));
  std::ofstream out(options.corrections, std::ios::binary);
  out << corrections.text;
  out.close();
  if (!out) return make_error(errc::storage, "cannot write " + options.corrections);
  std::cerr << options.corrections << ": rows to change: " << grouped(corrections.changed)
            << ", to add: " << grouped(corrections.added) << '\n';
  if (corrections.added > 0 && !(table->hidden.empty() && table->encrypted.empty()))
    std::cerr << "in the rows to add, fields that you may not read are empty\n";
  using kind = row_difference::kind;
  name_rows(outcome, kind::only_yours, "only in yours");
  name_rows(outcome, kind::repeated, "in yours twice");
  name_rows(outcome, kind::unreadable, "not readable");
  name_undecryptable_rows(outcome);
  return {};
}

result<void> check_reconcile_output(const std::string& option, const std::string& file,
                                    const row_source& source) {
  constexpr std::string_view sqlite_prefix = "sqlite3://";
  const auto& address = source.query.connection;
  const auto database_file =
      address.starts_with(sqlite_prefix) ? address.substr(sqlite_prefix.size()) : std::string();
  return check_not_input(option, file,
                         {source.file, source.map, database_file, source.query.password_file});
}

result<reconcile_result> run(reconcile_options options) {
  const auto& source = options.request.source;
  TALLYMESH_CHECK(check_reconcile_output("--report", options.report, source));
  TALLYMESH_CHECK(check_reconcile_output("--corrections", options.corrections, source));
  if (!options.asked_node && (options.attaches_values || options.days > 0))
    return make_error(errc::bad_config, "--attach-values and --days need --open");
  TALLYMESH_TRY(auto where, pairs_of(options.conditions, "--where"));
  TALLYMESH_TRY(auto tolerance, pairs_of(options.tolerance, "--tolerance"));
  options.request.where = std::move(where);
  options.request.tolerance = std::move(tolerance);
  options.request.name = options.record;
  if (options.height > 0) options.request.height = options.height;
  TALLYMESH_TRY(const auto at, find_gateway(options.where));
  client::connection client(at.target);
  TALLYMESH_TRY(auto done, reconcile(client, options.request));
  name_lost_zeros(done);
  return done;
}

result<opened_discrepancies> ask_nodes(const reconcile_options& options,
                                       const reconcile_result& compared) {
  TALLYMESH_TRY(const auto own_node, find_gateway(options.where));
  return open_discrepancies(own_node, compared,
                            {*options.asked_node, options.days, options.attaches_values});
}

/// Sends causes and numbers to the node, but no rows.
result<void> record(const reconcile_options& options, const result<reconcile_result>& done,
                    std::chrono::steady_clock::duration took) {
  const auto shortened = [](std::string_view text) {
    return valid_utf8(printable(text).substr(0, api::comparison_report::max_text_bytes));
  };
  const char* outcome = "failed";
  if (done) outcome = done->is_equal() ? "equal" : "different";
  api::comparison_report summary{
      .table = shortened(options.request.table),
      .result = outcome,
      .duration_ms = std::chrono::ceil<std::chrono::milliseconds>(took).count()};
  if (done) {
    summary.height = done->height;
    summary.differences = done->differences.size();
    for (const auto& [cause, group] : causes_of(*done))
      if (summary.causes.size() < summary.max_causes)
        summary.causes.push_back({shortened(cause), group.rows});
  } else {
    summary.failure = shortened(done.error().context);
  }
  TALLYMESH_TRY(const auto at, find_gateway(options.where));
  client::connection client(at.target, {.retry_for = std::chrono::seconds(done ? 60 : 5)});
  const auto recorded = client.record_comparison(options.record, summary);
  if (recorded) return {};
  return make_error(recorded.error().code,
                    "the result was not recorded: " + recorded.error().context);
}

exit_code show_and_ask(const reconcile_options& options, const result<reconcile_result>& done,
                       const invocation& args) {
  if (!done) {
    report(done.error());
    std::cerr << "not compared\n";
    return exit_code::failed;
  }
  if (args.json())
    print_json(options.summary ? summary_json(*done) : as_json(*done));
  else if (args.output == output_format::csv)
    std::cout << as_csv(*done);
  else
    print_reconciliation(std::cout, *done, options.rows);
  if (args.output == output_format::csv && !not_compared(*done).empty())
    std::cerr << printable(verdict_of(*done)) << '\n';
  if (args.output == output_format::csv && done->footers.count > 0)
    std::cerr << done->footers.summary() << '\n';
  if (!options.report.empty())
    if (const auto written = write_report(options.report, *done); !written)
      return report(written.error());
  if (!options.corrections.empty())
    if (const auto written = write_corrections(options, *done); !written)
      return report(written.error());
  if (options.asked_node)
    if (const auto opened = ask_nodes(options, *done); !opened) return report(opened.error());
  return done->is_equal() ? exit_code::ok : exit_code::differs;
}

exit_code run_reconcile(const reconcile_options& options, const invocation& args) {
  if (!options.record.empty() && !is_name(options.record, /*underscores=*/true))
    return report(
        make_error(errc::bad_config, "--record needs a name of up to 64 of a-z, 0-9, - and _"));
  const auto started = std::chrono::steady_clock::now();
  const auto done = run(options);
  const auto took = std::chrono::steady_clock::now() - started;
  const auto code = show_and_ask(options, done, args);
  if (options.record.empty()) return code;
  // If the report, the corrections or --open have failed, we record a failure although the
  // table was compared. The recorded result then agrees with the exit code.
  const auto recorded =
      record(options,
             done && code == exit_code::failed
                 ? make_error(errc::internal, "the table was compared, but a later step "
                                              "failed; see the output of the command")
                 : done,
             took);
  return recorded ? code : report(recorded.error());
}

} // namespace

void add_reconcile(command& program) {
  const auto options = std::make_shared<reconcile_options>();
  auto& subcommand = program.add(
      "reconcile",
      "Compare your own data with the chain.\nShows which rows and fields differ, since when, "
      "and who changed them. Rows that change on the\nchain meanwhile make no difference. The "
      "exit code is 0 if all is equal, 1 if something differs,\nand 2 if it was not compared.",
      {"tally reconcile divisions.areas areas.csv",
       "tally reconcile interconnect.usage 11.csv --where to_province=37 --report 11.html",
       "tally reconcile orders.orders orders.ndjson --at 4711 --tolerance amount=0.01",
       "tally reconcile trade.orders erp.csv --map erp.toml --corrections load-into-erp.csv",
       "tally reconcile divisions.areas areas.csv --open --attach-values",
       "tally reconcile divisions.areas areas.csv --open coop --days 7"});
  subcommand.argument("TABLE", options->request.table, "contract.table");
  options->request.source.declare(subcommand);
  subcommand.option("--where", options->conditions, "Compare only rows with FIELD=VALUE");
  subcommand.option("--at", options->height, "Height of the block after which to compare", 1,
                    INT64_MAX);
  subcommand.option("--tolerance", options->tolerance,
                    "FIELD=NUMBER: smaller differences are none");
  subcommand.option("--report", options->report,
                    "Also write all differences to FILE.html, .xlsx, .csv or .json");
  subcommand.option(
      "--corrections", options->corrections,
      "Write the chain's values of rows that differ or that you lack to this file, with "
      "the columns and forms of yours");
  subcommand.option(
      "--open", options->asked_node,
      "Ask this node to explain or correct what differs; without a name, the nodes that "
      "changed the rows. See `tally discrepancy list`");
  subcommand.flag("--attach-values", options->attaches_values,
                  "With --open: let the asked node see your values of the fields that differ");
  subcommand.option("--days", options->days, "Days until it should have answered", 1, 3650);
  subcommand.option(
      "--record", options->record,
      "Keep the result at the node under this name, for console, metrics and audit");
  subcommand.option("--rows", options->rows, "Rows to show", 0, 100'000);
  subcommand.flag("--summary", options->summary, "With -o json: only causes, without rows");
  options->where.declare(subcommand, /*with_node=*/true);
  subcommand.on_listing(
      [options](const invocation& args) { return run_reconcile(*options, args); });
}

} // namespace tallymesh::tally
