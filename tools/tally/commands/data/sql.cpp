// `tally sql`: reads statements from an argument, standard input or a prompt, and prints their
// results. The queries themselves are run by tools/sql.
#include "messages/base/ascii.hpp"
#include "tools/cli/editor.hpp"
#include "tools/sql/language/tokens.hpp"
#include "tools/sql/output.hpp"
#include "tools/tally/groups.hpp"

#include <clocale>
#include <csignal>
#include <iostream>
#include <sstream>
#include <unistd.h>

namespace tallymesh::tally::sql {

namespace {

constexpr std::string_view help_text = R"(End each query with a semicolon. Ctrl-C interrupts it.

  select * from CONTRACT.TABLE;            rows; each also has _changed_at and _changed_by
  select * from history(CONTRACT.TABLE);   all changes of the rows
  .tables                                  list the tables that you may read
  .schema CONTRACT.TABLE                   list columns, key and indexes
  .quit                                    leave; Ctrl-D does the same

Standard forms: date '2026-11-05' + interval '3' month, timestamp '2026-11-05 08:30',
  extract(year from x), cast(x as decimal(10, 2))

Functions:)";

std::atomic<bool> has_received_sigint = false;

struct sql_options {
  gateway_options where;
  std::string query;
  std::uint64_t height = 0;
};

void print_help() {
  constexpr std::size_t names_per_line = 10;
  std::cout << help_text;
  for (std::size_t i = 0; const auto& each : function_names())
    std::cout << (i++ % names_per_line == 0 ? "\n  " : " ") << each;
  std::cout << '\n';
}

/// Collects lines, and runs each statement when it is complete.
class session {
public:
  session(client::http_target gateway, std::uint64_t height, output_format format)
      : gateway_(std::move(gateway)), format_(format) {
    if (height > 0) height_ = height;
  }

  bool has_quit() const { return has_quit_; }
  bool is_in_statement() const { return !pending_.empty(); }
  void discard_statement() { pending_.clear(); }

  result<void> add_line(std::string_view line) {
    if (pending_.empty() && trim(line).starts_with('.'))
      return run_command(trim(line, " \t\r;"));
    pending_.append(line) += '\n';
    // Splitting a long statement again for each of its lines would take quadratic time. So
    // after its first line, we split only if the new line can change the result: ";" can
    // complete the statement, and the "/" of "*/" can show that the pending text was just a
    // comment.
    if (pending_.size() > line.size() + 1 && line.find_first_of(";/") == line.npos) return {};
    auto statements = split_statements(pending_);
    pending_ = std::move(statements.rest);
    for (const auto& each : statements.complete)
      TALLYMESH_CHECK(run_statement(each));
    return {};
  }

  /// The last statement needs no semicolon.
  result<void> finish() { return pending_.empty() ? result<void>() : run_statement(pending_); }

  /// Tables and functions that begin with `typed`.
  std::vector<std::string> completions(std::string_view typed) const {
    auto names = function_names();
    names.insert(names.end(), {".help", ".quit", ".schema", ".tables"});
    if (const auto tables = client::connection(gateway_).tables())
      for (const auto& row : table_list(*tables).rows)
        names.push_back(printable(row.front()));
    std::erase_if(names, [&](const std::string& each) { return !each.starts_with(typed); });
    return names;
  }

private:
  result<void> run_statement(std::string_view query) const {
    client::connection client(gateway_);
    TALLYMESH_TRY(const auto answer, run_query(client, query, height_, has_received_sigint));
    print_result(answer, format_);
    return {};
  }

  result<void> run_command(std::string_view line) {
    const auto name = line.substr(0, line.find_first_of(" \t"));
    const auto argument = trim(line.substr(name.size()));
    if (line == ".tables" || (name == ".schema" && !argument.empty()))
      return describe(argument);
    if (line == ".help")
      print_help();
    else if (line == ".quit" || line == ".exit")
      has_quit_ = true;
    else
      return make_error(errc::malformed,
                        "expected .tables, .schema CONTRACT.TABLE, .help or .quit");
    return {};
  }

  /// Without a name, lists the tables.
  result<void> describe(std::string_view name) const {
    client::connection client(gateway_);
    TALLYMESH_TRY(const auto tables, client.tables());
    if (name.empty()) {
      print_result(table_list(tables), format_);
      return {};
    }
    TALLYMESH_TRY(const auto query, translate("select * from " + std::string(name)));
    for (const auto& each : query.tables) {
      TALLYMESH_TRY(const auto schema, read_schema(client, tables, each));
      print_result(column_list(schema), format_);
    }
    return {};
  }

  client::http_target gateway_;
  std::optional<std::uint64_t> height_;
  output_format format_;
  std::string pending_; ///< the beginning of a statement
  bool has_quit_ = false;
};

/// Stops at the first error.
result<void> run_script(session& statements, std::istream& script) {
  for (std::string line; !statements.has_quit() && std::getline(script, line);)
    TALLYMESH_CHECK(statements.add_line(line));
  return statements.finish();
}

void catch_interrupts() {
  struct sigaction action {}; // without SA_RESTART, so that it ends the reading of a line
  action.sa_handler = [](int) { has_received_sigint = true; };
  ::sigaction(SIGINT, &action, nullptr);
}

void run_prompt(session& statements) {
  std::cerr << "End each query with a semicolon. Type .help for help, Ctrl-D to quit.\n";
  std::setlocale(LC_CTYPE, "C.UTF-8"); // otherwise libedit drops all characters but ASCII
  line_editor editor(
      [&](std::string_view, std::string_view typed) { return statements.completions(typed); },
      {});
  catch_interrupts();
  while (!statements.has_quit()) {
    has_received_sigint = false;
    const auto line = editor.read(statements.is_in_statement() ? "...> " : "sql> ");
    // No line comes after Ctrl-D, which ends the session, and after Ctrl-C, which only discards
    // the unfinished statement.
    if (!line) {
      std::cout << std::endl;
      if (!has_received_sigint) return;
      statements.discard_statement();
      continue;
    }
    has_received_sigint = false;
    if (const auto outcome = statements.add_line(*line); !outcome) {
      report(outcome.error());
      statements.discard_statement();
    }
  }
}

exit_code run_sql(const sql_options& options, const invocation& args) {
  const auto gateway = find_gateway(options.where);
  if (!gateway) return report(gateway.error());
  session statements(gateway->target, options.height, args.output);
  if (options.query.empty() && ::isatty(STDIN_FILENO) == 1) {
    run_prompt(statements);
    return exit_code::ok;
  }
  std::istringstream argument(options.query);
  const auto outcome = run_script(statements, options.query.empty() ? std::cin : argument);
  return outcome ? exit_code::ok : report(outcome.error());
}

} // namespace

} // namespace tallymesh::tally::sql

namespace tallymesh::tally {

void add_sql(cli::command& program) {
  const auto options = std::make_shared<sql::sql_options>();
  auto& subcommand = program.add(
      "sql",
      "Query tables and their history with SQL.\nA query reads all tables after the same "
      "block, "
      "with your rights, and computes decimals exactly.",
      {"tally sql \"select provinceCode, count(*) from divisions.areas group by 1\"",
       "tally sql \"select code, _changed_by from divisions.areas\" --at 4711 -o csv",
       "tally sql \"select * from history(divisions.areas) where code = '110101'\"",
       "tally sql \".schema divisions.areas\"", "tally sql < report.sql", "tally sql"});
  subcommand.optional_argument(
      "QUERY", options->query,
      "A SELECT, .tables, .schema TABLE or .help; default: standard input, or a prompt");
  subcommand.option("--at", options->height, "Height of the block; default: the newest", 1,
                    INT64_MAX);
  options->where.declare(subcommand, /*with_node=*/true);
  subcommand.on_listing(
      [options](const invocation& args) { return sql::run_sql(*options, args); });
}

} // namespace tallymesh::tally
