// `tally export`: writes whole tables to files that `tally store` takes back.
#include "messages/encoding/encoding.hpp"
#include "tools/common/operations.hpp"
#include "tools/tables/reconcile/table_snapshot.hpp"
#include "tools/tables/source/cells.hpp"
#include "tools/tables/source/exports.hpp"
#include "tools/tables/source/rows.hpp"
#include "tools/tally/groups.hpp"

#include <filesystem>
#include <fstream>
#include <iostream>
#include <map>
#include <unistd.h>

namespace tallymesh::tally {

namespace {

struct export_options {
  gateway_options where;
  std::vector<std::string> tables;
  std::string directory, format = "ndjson";
  std::uint64_t height = 0;
  bool with_last_change = false;
};

std::string json_line(const value_map& row, const std::vector<std::string>& columns) {
  json::object out;
  for (const auto& name : columns) {
    const auto* content = find(row, name);
    if (content == nullptr || content->is_null()) continue;
    if (const auto cause = unreadable_cause(*content); !cause.empty())
      out[name].emplace_object()[contracts::encryption::unreadable_member] = cause;
    else if (const auto* number = content->as<std::int64_t>())
      out[name] = *number;
    else if (const auto* flag = content->as<bool>())
      out[name] = *flag;
    else
      out[name] = content->to_text();
  }
  return json::serialize(out);
}

std::string csv_line(const value_map& row, const std::vector<std::string>& columns,
                     export_marker& marker, bool is_last) {
  std::vector<std::optional<std::string>> cells(columns.size());
  for (std::size_t i = 0; i < columns.size(); ++i)
    if (const auto* content = find(row, columns[i]);
        content != nullptr && !content->is_null() && unreadable_cause(*content).empty())
      cells[i] = content->to_text();
  marker.mark(cells, is_last);
  std::string out;
  for (std::size_t i = 0; i < columns.size(); ++i) {
    const auto* content = find(row, columns[i]);
    if (i > 0) out += ',';
    if (cells[i]) out += csv_cell(*cells[i]);
    // `tally store` refuses this mark, while an empty cell would remove the value.
    if (content != nullptr && !unreadable_cause(*content).empty()) out += unreadable_mark;
  }
  return out;
}

/// Sets `options.height`, so that further tables are read at the same height.
exit_code export_table(export_options& options, const std::string& full_name) {
  const auto name = table_name::from_text(full_name);
  if (!name) return report(name.error());
  const bool csv = options.format == "csv";
  const auto at = find_gateway(options.where);
  if (!at) return report(at.error());
  client::connection client(at->target);
  const auto contract = contract_in_force(client, name->contract);
  if (!contract) return report_absence(contract.error());
  const auto* table = contract->find_table(name->table);
  if (table == nullptr)
    return report_absence(make_error(errc::not_found, "there is no table " + full_name));
  // `*past` is empty if the present declaration of the table also describes the rows at this
  // height.
  const auto past = options.height > 0 ? table_at(client, *table, options.height)
                                       : std::optional<earlier_table>();
  if (!past) return report(past.error());
  if (*past)
    std::cerr << "warning: at this height, " << printable((*past)->description()) << '\n';
  std::vector<std::string> columns, times;
  for (const auto* field :
       *past ? (*past)->readable_fields() : in_declared_order(table->fields)) {
    columns.push_back(field->name);
    if (field->kind == contracts::field_kind::datetime) times.push_back(field->name);
  }
  if (options.with_last_change) {
    columns.insert(columns.end(), {changed_at_field, changed_by_field});
    times.emplace_back(changed_at_field);
  }
  if (!times.empty())
    std::cerr << "times are in " << (csv ? zone() : "UTC; --format csv follows --zone") << '\n';
  const auto hidden = hidden_parts_of(client, *table);
  if (!hidden) return report(hidden.error());
  // CSV leaves out the columns that the account may not read in every row. An empty cell would
  // say that there is no value, and would remove the value when the file is stored.
  if (csv) std::erase_if(columns, [&](const auto& x) { return !hidden->is_always_visible(x); });
  if (!hidden->in_all_rows.empty())
    std::cerr << "left out, because you may not read them: " << joined(hidden->in_all_rows)
              << '\n';
  if (!hidden->in_rows_of_others.empty())
    std::cerr << "only in NDJSON, and only in the rows where you may read them: "
              << joined(hidden->in_rows_of_others) << '\n';
  const auto path = options.directory + "/" + full_name + "." + options.format;
  std::ofstream file;
  if (!options.directory.empty()) {
    std::error_code ignored; // opening the file fails then
    std::filesystem::create_directories(options.directory, ignored);
    file.open(path, std::ios::binary);
    if (!file) return report(make_error(errc::storage, "cannot write " + path));
  }
  std::ostream& out = file.is_open() ? file : std::cout;
  // CSV for a file or a pipe gets CRLF and a byte order mark. A terminal needs neither.
  const bool is_csv_file = csv && (file.is_open() || ::isatty(STDOUT_FILENO) != 1);
  const auto* line_end = is_csv_file ? "\r\n" : "\n";
  const auto unwritable = "cannot write " + (file.is_open() ? path : "to standard output");
  if (csv) {
    if (is_csv_file) out << "\xEF\xBB\xBF"; // spreadsheets then read Chinese text
    for (const auto& each : columns)
      out << (&each == columns.data() ? "" : ",") << each;
    out << line_end;
  }
  export_marker marker(*past ? (*past)->declared : *table, columns, /*is_for_people=*/false);
  std::optional<value_map> unwritten; // the marker must know which row is the last
  const auto write_row = [&](bool is_last) {
    if (!unwritten) return;
    out << (csv ? csv_line(*unwritten, columns, marker, is_last)
                : json_line(*unwritten, columns))
        << line_end;
  };
  std::uint64_t count = 0;
  std::map<std::string, std::uint64_t> unreadable; // by field and cause
  std::optional<progress> bar;                     // not between rows on a terminal
  if (file.is_open() || ::isatty(STDOUT_FILENO) != 1) bar.emplace("rows of " + full_name, 0);
  const auto height = read_snapshot(
      client, full_name,
      options.height > 0 ? std::optional<block_height>(options.height) : std::nullopt,
      [&](const table_page& page) -> result<void> {
        for (const auto& each : page.rows) {
          TALLYMESH_TRY(auto row, decode<value_map>(each.row));
          for (const auto& [field, content] : row)
            if (const auto why = unreadable_cause(content);
                !why.empty() && std::ranges::count(columns, field) > 0)
              ++unreadable[field + " " + unreadable_text(why)];
          for (const auto& time : times)
            if (const auto* content = csv ? find(row, time) : nullptr;
                content && unreadable_cause(*content).empty())
              put(row, time, local_datetime(content->to_text()));
          write_row(/*is_last=*/false);
          unwritten = std::move(row);
          ++count;
        }
        if (!out.flush()) return make_error(errc::storage, unwritable);
        if (bar) bar->update(count);
        return {};
      },
      options.with_last_change);
  bar.reset();
  if (!height) return report(height.error());
  write_row(/*is_last=*/true);
  if (!out.flush()) return report(make_error(errc::storage, unwritable));
  for (const auto& [field_and_cause, rows] : unreadable)
    std::cerr << "warning: " << field_and_cause << " cannot be decrypted in " << grouped(rows)
              << " of the rows, and is marked there\n";
  std::cerr << grouped(count) << " rows of " << full_name << " at height " << *height;
  if (*past && !(*past)->form.changed.empty())
    std::cerr << ". Do not store this file: its fields are not the present ones\n";
  else
    std::cerr << ". To store only your edits of it: tally store FILE --table " << full_name
              << " --unchanged-since " << *height << '\n';
  options.height = *height;
  return exit_code::ok;
}

exit_code run_export(export_options options, const invocation&) {
  if (options.format != "csv" && options.format != "ndjson")
    return report(make_error(errc::bad_config,
                             "--format is " + options.format + ", expected csv or ndjson"));
  if (options.tables.size() > 1 && options.directory.empty())
    return report(make_error(errc::bad_config, "several tables need --to DIRECTORY"));
  for (const auto& each : options.tables)
    if (const auto code = export_table(options, each); code != exit_code::ok) return code;
  return exit_code::ok;
}

} // namespace

void add_export(command& program) {
  const auto options = std::make_shared<export_options>();
  auto& subcommand = program.add(
      "export",
      "Write all rows of tables, as they were after one block.\n`tally store` takes the files "
      "back.",
      {"tally export divisions.areas > areas.ndjson",
       "tally export divisions.areas --format csv --at 4711 > areas.csv",
       "tally export divisions.areas divisions.cities --to tables"});
  subcommand.arguments("TABLE", options->tables, "contract.table");
  subcommand.option("--to", options->directory,
                    "Directory for one file per table; default: standard output");
  subcommand.option(
      "--format", options->format,
      "ndjson, or csv for spreadsheets (where #TEXT: marks a text that would be misread)");
  subcommand.option("--at", options->height, "Height of the block; default: the newest", 1,
                    INT64_MAX);
  subcommand.flag("--last-change", options->with_last_change,
                  "Add when and by whom each row was last changed; `tally store` ignores that");
  options->where.declare(subcommand, /*with_node=*/true);
  subcommand.on_run([options](const invocation& args) { return run_export(*options, args); });
}

} // namespace tallymesh::tally
