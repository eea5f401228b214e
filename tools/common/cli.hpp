// The names of tools/cli that all commands use. Main thread.
#pragma once

#include "tools/cli/command.hpp"
#include "tools/cli/output.hpp"

namespace tallymesh::tally {

using cli::bytes_in, cli::bytes_text, cli::duration_text, cli::grouped, cli::joined,
    cli::time_text;
using cli::cell, cli::colour, cli::column, cli::output_format, cli::painted, cli::print_table,
    cli::progress;
using cli::command, cli::exit_code, cli::invocation, cli::report, cli::report_absence,
    cli::report_waiting;
using cli::csv_cell, cli::csv_text, cli::spreadsheet_cell;
using cli::display_width, cli::harmless_json, cli::printable, cli::printable_lines;
using cli::local_datetime, cli::zone;

} // namespace tallymesh::tally
