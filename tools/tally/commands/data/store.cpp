// `tally store`, `tally delete` and `tally rekey`.
#include "contracts/json/json_in.hpp"
#include "tools/client/loader.hpp"
#include "tools/common/operations.hpp"
#include "tools/tables/reconcile/erased_rows.hpp"
#include "tools/tables/reconcile/lost_zeros.hpp"
#include "tools/tables/source/rows.hpp"
#include "tools/tables/storing/edited_rows.hpp"
#include "tools/tables/storing/row_groups.hpp"
#include "tools/tally/certificates/receipt_verifier.hpp"
#include "tools/tally/groups.hpp"
#include "tools/tally/output_file.hpp"

#include <boost/unordered/unordered_flat_map.hpp>
#include <charconv>
#include <iostream>

namespace tallymesh::tally {

using client::load_settings, client::load_summary;

namespace {

struct store_options {
  gateway_options where;
  verify_options verify;
  row_source source;
  std::string table, call, part, refused, corrects;
  std::string group_by, lines_table;
  row_source lines;
  bool is_atomic = false, all_nodes = false, is_dry_run = false, allows_erased = false;
  std::uint64_t window = load_settings{}.window;
  std::uint64_t request_rows = load_settings{}.request_rows;
  std::uint64_t timeout_s = 120, unchanged_since = 0;

  bool has_transactions() const { return is_atomic || !group_by.empty(); }
};

/// Rows of a file, from `first` up to but not including `last`.
struct range {
  std::uint64_t first = 0, last = UINT64_MAX;
};

std::optional<std::uint64_t> number_from(std::string_view text) {
  std::uint64_t out = 0;
  const auto [end, failed] = std::from_chars(text.data(), text.data() + text.size(), out);
  if (failed != std::errc{} || end != text.data() + text.size()) return std::nullopt;
  return out;
}

/// Parses --part: "2/4" is the second quarter of the file.
result<range> parsed_part(std::string_view text, std::uint64_t total) {
  if (text.empty()) return range{};
  const auto slash = text.find('/');
  const auto index = number_from(text.substr(0, slash));
  const auto count = slash == text.npos ? std::nullopt : number_from(text.substr(slash + 1));
  if (!index || !count || *index == 0 || *index > *count || *count > 1'000'000)
    return make_error(errc::bad_config, "--part is " + std::string(text.substr(0, 40))
                                            + ", expected I/N such as 1/4");
  return range{total * (*index - 1) / *count, total * *index / *count};
}

struct store_result {
  load_summary done;
  std::string encoding; ///< of the file
  std::string sheet;    ///< as row_reader names it
  footer_list footers;
  /// Of the steps after storing. They must not hide what was stored and refused.
  std::vector<error> failures;
};

constexpr std::size_t refused_shown = 10;

json::array refused_as_json(const load_summary& done) {
  json::array out;
  for (const auto& each : done.first_refused)
    if (out.size() < refused_shown && each.is_cause) {
      json::object row{{"line", each.line}, {"why", each.why}};
      if (each.is_line) row["in_lines"] = true;
      out.push_back(std::move(row));
    }
  return out;
}

json::value dry_run_as_json(const store_result& outcome) {
  const auto& done = outcome.done;
  return {{"not_tried", done.stored},
          {"new", done.created},
          {"changed", done.changed},
          {"returned", done.returned},
          {"unchanged", done.unchanged},
          {"refused", done.refused},
          {"encoding", outcome.encoding},
          {"sheet", outcome.sheet},
          {"footers", outcome.footers.to_json()},
          {"first_refused", refused_as_json(done)}};
}

json::value as_json(const store_result& outcome) {
  const auto& done = outcome.done;
  const auto ms = std::max<std::int64_t>(1, done.took.count());
  return {{"stored", done.stored},
          {"unchanged", done.unchanged},
          {"refused", done.refused},
          {"first_refused", refused_as_json(done)},
          {"encoding", outcome.encoding},
          {"sheet", outcome.sheet},
          {"footers", outcome.footers.to_json()},
          {"resent", done.resent},
          {"last_height", done.last_height},
          {"took_ms", ms},
          {"operations_per_second", done.all() * 1000 / static_cast<std::uint64_t>(ms)}};
}

void print_refused(const load_summary& done, const store_options& options) {
  std::size_t shown = 0;
  for (const auto& each : done.first_refused)
    if (each.is_cause && shown < refused_shown) {
      std::cout << "  " << printable((each.is_line ? options.lines : options.source).name())
                << ":" << each.line << ": " << printable(each.why) << '\n';
      ++shown;
    }
  // `refused` counts all rows of a refused transaction, but only the row that has caused the
  // refusal is listed. So with transactions, a list that is not full already has all causes.
  if (done.refused > shown && (!options.has_transactions() || shown == refused_shown))
    std::cout << "  and " << grouped(done.refused - shown) << " more\n";
  if (std::ranges::count(done.first_refused, "retired", &client::refused_row::outcome) > 0)
    std::cout
        << "rows of this age have retired, and nobody can store them again; `tally history "
           "row` shows whether the table had them\n";
}

std::string refused_text(const load_summary& done) {
  return painted(done.refused > 0 ? colour::red : colour::none,
                 grouped(done.refused) + " refused");
}

std::string source_text(const store_result& outcome) {
  if (!outcome.sheet.empty()) return "; read " + printable(outcome.sheet);
  return outcome.encoding == text::utf8 ? "" : "; read as " + outcome.encoding;
}

void print_dry_run(const store_result& stored) {
  const auto& done = stored.done;
  std::cout << "would be: " << grouped(done.created) << " new, " << grouped(done.changed)
            << " changed, " << grouped(done.unchanged) << " unchanged, " << refused_text(done);
  if (done.returned > 0)
    std::cout << ", "
              << painted(colour::yellow,
                         grouped(done.returned)
                             + " stored again after they were deleted or erased");
  if (done.stored > 0)
    std::cout << ", " << grouped(done.stored)
              << " well-formed but not tried, because you may not read all that they depend on";
  std::cout << source_text(stored) << '\n';
}

void print(const store_result& outcome) {
  const auto& done = outcome.done;
  const auto ms = static_cast<std::uint64_t>(std::max<std::int64_t>(1, done.took.count()));
  std::cout << grouped(done.stored) << " stored, " << grouped(done.unchanged) << " unchanged, "
            << refused_text(done) << " in " << duration_text(done.took) << ", "
            << grouped(done.all() * 1000 / ms) << " a second" << source_text(outcome) << '\n';
}

result<std::vector<gateway>> chosen_gateways(const store_options& options) {
  if (options.all_nodes && !options.where.node.empty())
    return make_error(errc::bad_config, "use either --all-nodes or --node");
  if (options.all_nodes) return find_gateways(options.where);
  TALLYMESH_TRY(auto one, find_gateway(options.where));
  return std::vector<gateway>{std::move(one)};
}

/// Fails before any row is stored if the correction could not be linked.
result<void> check_discrepancy(const store_options& options, const gateway& at) {
  if (options.all_nodes)
    return make_error(errc::bad_config, "use either --all-nodes or --corrects");
  client::connection client(at.target);
  TALLYMESH_TRY(const auto discrepancy,
                find_fields(client, "reconciliation.discrepancies", {options.corrects}));
  if (!discrepancy) return make_error(errc::not_found, "there is no such discrepancy");
  const auto state = text_at(*discrepancy, "state"), subject = text_at(*discrepancy, "subject");
  if (state == "open")
    return make_error(errc::conflict,
                      text_at(*discrepancy, "to")
                          + " must answer first, with `tally discrepancy answer`");
  if (state != "answered" && state != "corrected")
    return make_error(errc::conflict, "the discrepancy is " + state);
  if (options.call.empty() && options.table != subject)
    return make_error(errc::bad_config, "the discrepancy is about " + subject);
  return {};
}

result<void> link_correction(const std::string& id, const gateway& at,
                             const load_summary& done) {
  if (done.first_stored.empty()) return {};
  std::string operations, arguments;
  for (const auto& each : done.first_stored) {
    operations += each;
    arguments += " " + each;
  }
  client::connection client(at.target);
  const auto receipt =
      perform(client, {"reconciliation", "link", {{"id", id}, {"operations", operations}}});
  if (receipt && receipt->ok) return {};
  return make_error(errc::conflict,
                    grouped(done.stored) + " stored, but not linked: "
                        + (receipt ? receipt->explanation() : receipt.error().context)
                        + "; run: tally discrepancy link " + id + arguments);
}

/// 0 if the row has an invalid field or no valid key. Such a row will be refused anyway.
std::uint64_t key_hash_of(const contracts::table& table, const input_row& row) {
  value_map fields;
  if (!row.problem.empty() || !contracts::read_fields(table, row.object, false, fields))
    return 0;
  const auto key = contracts::key_of(table, fields);
  const std::hash<std::string_view> hash_of;
  // The lowest bit is set, because 0 stands for "no key".
  return key ? (hash_of(as_text(*key)) ^ hash_of(table.full_name)) | 1 : 0;
}

result<void> check_options(const store_options& options, bool is_file) {
  const bool has_lines = !options.lines.file.empty();
  const std::pair<bool, const char*> faults[] = {
      {options.table.empty() == options.call.empty(), "use either --table or --call"},
      {options.is_dry_run && !options.call.empty(),
       "--dry-run needs --table; actions cannot be tried"},
      {options.is_dry_run && options.verify.is_on, "--dry-run has no receipts to --verify"},
      {options.unchanged_since > 0 && options.verify.is_on,
       "--unchanged-since trusts the node to say what is unchanged, so it excludes --verify"},
      {options.unchanged_since > 0 && !options.call.empty(), "--unchanged-since needs --table"},
      {!options.refused.empty() && !is_file, "--refused needs a file, which it reads again"},
      {!options.part.empty() && !is_file, "--part needs a file"},
      {options.is_atomic && !options.group_by.empty(), "use either --atomic or --group-by"},
      {has_lines == options.lines_table.empty(), "--lines and --lines-table need each other"},
      {has_lines && !options.has_transactions(), "--lines needs --group-by or --atomic"},
      {options.lines.file == "-", "--lines needs a file"},
      {has_lines && !options.refused.empty(), "--refused cannot copy the rows of --lines"},
      {options.has_transactions() && !options.part.empty(), "--part would split transactions"},
      {options.has_transactions() && options.is_dry_run,
       "--dry-run tries rows one by one; leave out --atomic and --group-by"}};
  for (const auto& [is_present, advice] : faults)
    if (is_present) return make_error(errc::bad_config, advice);
  return {};
}

/// The rows of one source, for one table or action.
class row_feed {
public:
  row_feed(client::connection& client, const store_options& options, row_source input)
      : source(std::move(input)), client_(client), options_(options) {}
  row_feed(const row_feed&) = delete;

  /// `is_file`: the source can be read twice. We then read it once beforehand, to find errors
  /// before anything is stored, and to count its rows.
  result<void> open(const table_name& target, bool is_call, bool is_file) {
    TALLYMESH_TRY(contract_, contract_in_force(client_, target.contract));
    declared = is_call ? nullptr : contract_.find_table(target.table);
    if (declared != nullptr)
      source.set_target(*declared);
    else if (const auto* action = contract_.find_action(target.table))
      source.fields = action->params;
    if (declared != nullptr && !options_.allows_erased) {
      TALLYMESH_TRY(erased_, erased_rows::read(client_, *declared));
    }
    if (declared != nullptr && options_.unchanged_since > 0) {
      TALLYMESH_TRY(edited_, edited_rows::read(client_, *declared, options_.unchanged_since));
    }
    if (is_file) TALLYMESH_CHECK(count(is_call ? "" : target.contract + "." + target.table));
    TALLYMESH_TRY(reader, row_reader::open(source));
    return {};
  }

  /// Sets `key_hash`, and refuses the row if an earlier one has its key. With `repeats_rows`,
  /// an exact repetition of the earlier row is allowed; `row_groups` then drops it. A call has
  /// no key, so all its arguments stand for one if they are repeated in each line.
  void note_key(input_row& row) {
    if (declared != nullptr)
      row.key_hash = key_hash_of(*declared, row);
    else if (repeats_rows && row.problem.empty())
      row.key_hash = std::hash<std::string>()(row.object) | 1;
    if (row.key_hash == 0) return;
    const first_use this_use{row.line, std::hash<std::string>()(row.object)};
    const auto [first, is_new] = keys_.try_emplace(row.key_hash, this_use);
    if (is_new || (repeats_rows && first->second.row_hash == this_use.row_hash)) return;
    row.problem = "line " + std::to_string(first->second.line)
                  + " has the same key; keep only the right one of them";
  }

  /// False if the row need not be sent.
  result<bool> prepare(input_row& row) {
    note_key(row);
    if (declared == nullptr) return true;
    TALLYMESH_CHECK(erased_.refuse_if_erased(client_, row));
    if (!edited_ || edited_->reduce(row)) return true;
    ++left_out;
    return false;
  }

  /// For a source without rows. Normally the node refuses rows with unknown fields, which shows
  /// the user that the wrong line was taken for the header. Without rows, such a file would
  /// seem to be stored. So we check the names ourselves.
  result<void> check_header() const {
    for (const auto& each : reader->rules())
      if (find_field(source.fields, each.rule.field) == nullptr)
        return make_error(errc::bad_config, source.name()
                                                + " has no rows below its header, and "
                                                + configs::in_quotes(each.rule.field)
                                                + " is not a field; is --header-row needed?");
    return {};
  }

  row_source source;
  const contracts::table* declared = nullptr; ///< null for an action
  std::optional<row_reader> reader;
  std::uint64_t total = 0;    ///< 0: not known
  std::uint64_t left_out = 0; ///< unchanged rows that were not sent
  /// The heads and the lines are in one file, so each line repeats the fields of its head.
  bool repeats_rows = false;

private:
  struct first_use {
    std::size_t line = 0, row_hash = 0;
  };

  result<void> count(const std::string& table) {
    lost_zeros codes(client_, table);
    TALLYMESH_TRY(auto counted, count_rows(source, [&](const auto& rows, const auto& row) {
                    codes.observe(rows, row);
                  }));
    if (const auto warning = codes.warning(); !warning.empty())
      std::cerr << "warning: " << printable(warning) << '\n';
    total = counted.rows;
    source.encoding = std::move(counted.encoding); // need not be recognised again
    return {};
  }

  client::connection& client_;
  const store_options& options_;
  contracts::contract contract_;
  erased_rows erased_;
  std::optional<edited_rows> edited_;
  boost::unordered_flat_map<std::uint64_t, first_use> keys_; ///< by key_hash
};

/// Adds all rows of `feed` to the groups of their transactions, by the value of `field`.
result<void> collect(row_feed& feed, bool are_lines, const std::string& field,
                     row_groups& into) {
  for (bool is_empty = true;; is_empty = false) {
    TALLYMESH_TRY(auto row, feed.reader->next());
    if (!row) return is_empty ? feed.check_header() : result<void>();
    row->is_line = are_lines;
    const auto in_file = [&](error failure) {
      failure.context.insert(0, feed.source.name() + ": ");
      return failure;
    };
    const auto group = group_of(*row, field, feed.source.fields);
    if (!group) return in_file(group.error());
    TALLYMESH_TRY(const bool is_needed, feed.prepare(*row));
    if (!is_needed) continue;
    const auto is_added = into.add(*group, std::move(*row));
    if (!is_added) return in_file(is_added.error());
    feed.left_out += !*is_added;
  }
}

/// `operations`: how many will be sent; 0 if that is not known.
load_settings settings_for(const store_options& options, const row_feed& feed,
                           std::uint64_t operations, std::size_t gateways) {
  load_settings settings;
  settings.calls = !options.call.empty();
  settings.is_dry_run = options.is_dry_run;
  // The node can skip an unchanged row only if it comes alone, so not in a transaction.
  settings.skips_unchanged =
      feed.declared && !options.is_dry_run && !options.has_transactions();
  if (!options.refused.empty()) settings.refused_kept = SIZE_MAX;
  settings.window = options.window;
  settings.give_up_after = std::chrono::seconds(options.timeout_s);
  // A small file would fit into one request, and so use only one connection to one node. We
  // make the requests small enough that each gateway gets two, which is the number that the
  // loader sends at once in the beginning.
  settings.request_rows =
      operations == 0
          ? options.request_rows
          : std::clamp<std::uint64_t>(operations / (2 * gateways), 1, options.request_rows);
  return settings;
}

result<load_summary> send_rows(const store_options& options, const table_name& table,
                               const std::vector<gateway>& gateways, row_feed& feed) {
  TALLYMESH_TRY(const auto part, parsed_part(options.part, feed.total));
  const auto rows = feed.total == 0 ? 0 : std::min(part.last, feed.total) - part.first;
  const auto settings = settings_for(options, feed, rows, gateways.size());
  client::loader sending(targets_of(gateways), table, settings);
  progress bar("storing", rows);
  const auto draw = [&] { bar.update(sending.done() + feed.left_out); };
  std::uint64_t number = 0;
  for (std::uint64_t sent = 0;; ++number) {
    TALLYMESH_TRY(auto row, feed.reader->next());
    if (!row || number >= part.last) break;
    // Rows before our --part are not sent, but we note their keys. Otherwise two parts could
    // both store a row with the same key, and nobody would be told.
    if (number < part.first) {
      feed.note_key(*row);
      continue;
    }
    TALLYMESH_TRY(const bool is_needed, feed.prepare(*row));
    if (!is_needed) continue;
    // The gateways take turns, each with the rows of one full request.
    const auto to = sent / settings.request_rows % gateways.size();
    ++sent;
    if (!sending.add(to, std::move(*row), draw)) break;
    draw();
  }
  if (number == 0) TALLYMESH_CHECK(feed.check_header());
  return sending.finish(draw);
}

/// The source of --lines. It has options of its own only for the file, the sheet and the
/// mapping. If it is the same file as that of the heads, it is read with all their other
/// options.
row_source source_of_lines(const store_options& options) {
  auto source = options.lines.file == options.source.file ? options.source : options.lines;
  source.encoding = options.source.encoding;
  source.keeps_footers = options.source.keeps_footers;
  source.map = options.lines.map;
  if (!options.lines.sheet.empty()) source.sheet = options.lines.sheet;
  return source;
}

result<load_summary> send_transactions(const store_options& options, const table_name& table,
                                       const std::vector<gateway>& gateways,
                                       client::connection& client, row_feed& feed) {
  row_groups collected(options.group_by);
  table_name lines_table;
  row_feed lines(client, options, source_of_lines(options));
  if (!options.lines_table.empty()) {
    TALLYMESH_TRY(lines_table, table_name::from_text(options.lines_table));
    TALLYMESH_CHECK(lines.open(lines_table, /*is_call=*/false, /*is_file=*/true));
    if (lines.declared == nullptr)
      return make_error(errc::not_found, "--lines-table: there is no table "
                                             + options.lines_table
                                             + "; `tally tables` lists them");
  }
  // Unless the lines are in the same sheet, two equal calls are both meant.
  const bool shares_sheet =
      lines.reader && lines.reader->sheet_name() == feed.reader->sheet_name();
  feed.repeats_rows =
      options.lines.file == options.source.file && (feed.declared != nullptr || shares_sheet);
  TALLYMESH_CHECK(collect(feed, /*are_lines=*/false, options.group_by, collected));
  if (lines.declared != nullptr) {
    TALLYMESH_TRY(const auto field,
                  group_field_of(*lines.declared, feed.declared, options.group_by));
    TALLYMESH_CHECK(collect(lines, /*are_lines=*/true, field, collected));
    feed.left_out += lines.left_out;
    if (const auto footers = lines.reader->footers(); footers.count > 0)
      std::cerr << printable(lines.source.name()) << ": " << footers.summary() << '\n';
  }
  const auto& groups = collected.groups();
  auto settings = settings_for(options, feed, groups.size(), gateways.size());
  settings.lines_table = lines_table;
  client::loader sending(targets_of(gateways), table, settings);
  std::uint64_t rows = 0;
  for (const auto& each : groups)
    rows += each.size();
  progress bar("storing", rows);
  const auto draw = [&] { bar.update(sending.done()); };
  for (std::size_t i = 0; i < groups.size(); ++i, draw())
    if (!sending.add_transaction(i / settings.request_rows % gateways.size(), groups[i], draw))
      break;
  return sending.finish(draw);
}

result<store_result> store(const store_options& options) {
  // A query and standard input can be read only once. `name()` differs from `file` only for a
  // query.
  const bool is_file =
      options.source.name() == options.source.file && options.source.file != "-";
  TALLYMESH_CHECK(check_options(options, is_file));
  TALLYMESH_TRY(const auto table,
                table_name::from_text(options.call.empty() ? options.table : options.call));
  TALLYMESH_TRY(auto gateways, chosen_gateways(options));
  TALLYMESH_TRY(const auto verifier, options.verify.make_verifier(options.where));
  for (auto& each : gateways)
    each.target.verifier = verifier;
  if (!options.corrects.empty()) {
    TALLYMESH_CHECK(check_discrepancy(options, gateways.front()));
  }
  client::connection client(
      targets_of(gateways),
      {.retry_for = std::chrono::seconds(options.timeout_s), .on_waiting = report_waiting});
  row_feed feed(client, options, options.source);
  TALLYMESH_CHECK(feed.open(table, !options.call.empty(), is_file));
  // The copy of a damaged row lacks a part of it, so the copy must never replace the original.
  TALLYMESH_CHECK(
      check_not_input("--refused", options.refused,
                      {options.source.file, options.source.map, options.lines.file}));
  TALLYMESH_TRY(auto done, options.has_transactions()
                               ? send_transactions(options, table, gateways, client, feed)
                               : send_rows(options, table, gateways, feed));
  done.unchanged += feed.left_out;
  for (auto& each : done.first_refused)
    if (each.outcome == "settled")
      each.why += "; find it with `tally settle statement`, then run `tally settle dispute`";
  std::vector<error> failures;
  if (!options.refused.empty()) {
    const auto written = write_refused(feed.source, done.first_refused, options.refused);
    if (!written) failures.push_back(written.error());
  }
  if (!options.corrects.empty()) {
    const auto linked = link_correction(options.corrects, gateways.front(), done);
    if (!linked) failures.push_back(linked.error());
  }
  return store_result{std::move(done), feed.reader->encoding(), feed.reader->sheet(),
                      feed.reader->footers(), std::move(failures)};
}

exit_code run_store(const store_options& options, const invocation& args) {
  const auto outcome = store(options);
  if (!outcome) return report(outcome.error());
  if (args.json()) {
    print_json(options.is_dry_run ? dry_run_as_json(*outcome) : as_json(*outcome));
  } else {
    if (options.is_dry_run)
      print_dry_run(*outcome);
    else
      print(*outcome);
    print_refused(outcome->done, options);
    if (outcome->footers.count > 0) std::cout << outcome->footers.summary() << '\n';
    if (options.verify.is_on) std::cout << "verified: a quorum has signed each receipt\n";
  }
  for (const auto& each : outcome->failures)
    report(each);
  if (!outcome->failures.empty()) return exit_code::failed;
  return outcome->done.refused > 0 ? exit_code::differs : exit_code::ok;
}

// --- delete

struct delete_options {
  gateway_options where;
  std::string table;
  std::vector<std::string> keys, expected;
  bool is_atomic = false;
};

exit_code run_delete(const delete_options& options, const invocation& args) {
  const auto table = table_name::from_text(options.table);
  if (!table) return report(table.error());
  const auto where = find_gateway(options.where);
  if (!where) return report(where.error());
  client::connection client(where->target);
  json::object expected;
  if (const auto read = add_assignments(expected, options.expected); !read)
    return report(read.error());
  std::vector<client::operation> operations;
  for (const auto& key : options.keys) {
    const auto plain = client::operation::remove(*table, key_parts(key));
    operations.push_back(expected.empty() ? plain : plain.expecting(expected));
  }
  if (options.is_atomic) operations = {client::operation::transaction(operations)};
  std::vector<client::receipt> receipts;
  bool all_done = true;
  for (std::size_t i = 0; i < operations.size(); ++i) {
    auto receipt = perform(client, operations[i]);
    if (!receipt) {
      // The earlier rows may be deleted, and the caller must learn that.
      if (args.json() && !receipts.empty()) print_json(receipts);
      return report(receipt.error());
    }
    all_done = all_done && receipt->ok;
    if (!args.json()) {
      auto why = receipt->description;
      if (receipt->result == "conflict") why += " (" + receipt->detail + ")";
      // A refused transaction names its step, from 1. There is one step for each key.
      if (receipt->step > 0u && receipt->step <= options.keys.size())
        why = options.keys[*receipt->step - 1] + ": " + why;
      std::cout << printable(options.table + " "
                             + (options.is_atomic ? joined(options.keys) : options.keys[i]))
                << ": "
                << (receipt->ok ? "deleted at height " + std::to_string(receipt->height)
                                : painted(colour::red, "not deleted: " + printable(why)))
                << '\n';
    }
    receipts.push_back(std::move(*receipt));
  }
  if (args.json()) print_json(receipts);
  return all_done ? exit_code::ok : exit_code::differs;
}

// --- rekey

struct rekey_options {
  gateway_options where;
  std::string table, key;
  std::vector<std::string> fields;
};

/// Builds the operation that moves a row. A ciphertext is bound to the key of its row, so the
/// encrypted values must be read and stored again under the new key.
result<client::operation> rekey_operation(client::connection& client,
                                          const rekey_options& options) {
  TALLYMESH_TRY(const auto name, table_name::from_text(options.table));
  TALLYMESH_TRY(const auto contract, contract_in_force(client, name.contract));
  const auto key = key_parts(options.key);
  json::object row, expected;
  TALLYMESH_CHECK(add_assignments(row, options.fields));
  const auto* table = contract.find_table(name.table);
  if (table == nullptr || key.size() != table->key.size()) // the node says what is wrong
    return client::operation::rekey(name, key, row);
  // `emplace` keeps what the user has assigned, so the other parts of the key stay as they are.
  for (std::size_t i = 0; i < key.size(); ++i)
    row.emplace(table->fields[table->key[i]].name, key[i]);
  if (table->encrypted.empty()) return client::operation::rekey(name, key, row);
  TALLYMESH_TRY(const auto present, find_fields(client, options.table, key));
  for (const auto& encrypted : table->encrypted) {
    const auto& field = table->fields[encrypted.number].name;
    const auto* old = present ? member(*present, field) : nullptr;
    if (old == nullptr || row.contains(field)) continue;
    if (!unreadable_cause(*old).empty())
      return make_error(errc::forbidden, field
                                             + " must be encrypted for the new key, and this "
                                               "node cannot read it; use a node that can");
    // Someone can change the value between our read and the move. The condition keeps us from
    // overwriting that change with the old value.
    row[field] = expected[field] = *old;
  }
  const auto moved = client::operation::rekey(name, key, row);
  return expected.empty() ? moved : moved.expecting(expected);
}

exit_code run_rekey(const rekey_options& options, const invocation& args) {
  const auto where = find_gateway(options.where);
  if (!where) return report(where.error());
  client::connection client(where->target);
  const auto moved = rekey_operation(client, options);
  const auto receipt = moved ? perform(client, *moved) : moved.error();
  if (!receipt) return report(receipt.error());
  // The detail of a conflict is the name of the field whose condition has failed, or the name
  // of the table if the new key is taken.
  const auto why = receipt->result == "conflict"
                           && receipt->detail == moved->arguments.at("table").as_string()
                       ? "another row has the new key"
                       : receipt->description + " (" + receipt->detail + ")";
  if (args.json())
    print_json(*receipt);
  else
    std::cout << printable(options.table + " " + options.key) << ": "
              << (receipt->ok ? "has its new key from height " + std::to_string(receipt->height)
                              : painted(colour::red, "keeps its key: " + printable(why)))
              << '\n';
  return receipt->ok ? exit_code::ok : exit_code::differs;
}

void add_rekey(command& program) {
  const auto options = std::make_shared<rekey_options>();
  auto& rekey =
      program.add("rekey",
                  "Give a row another key. It keeps its values, its author and its "
                  "history.\nThis needs the "
                  "rights to delete under the old key, and to store under the new one.",
                  {"tally rekey divisions.cities 1101 code=1102"});
  rekey.argument("TABLE", options->table, "contract.table");
  rekey.argument("KEY", options->key, "The present key");
  rekey.arguments("FIELDS", options->fields,
                  "Each as FIELD=VALUE: the fields of the key that change, and any others");
  options->where.declare(rekey, /*with_node=*/true);
  rekey.on_run([options](const invocation& args) { return run_rekey(*options, args); });
}

} // namespace

void add_store(command& program) {
  const auto options = std::make_shared<store_options>();
  auto& store = program.add(
      "store",
      "Store the rows of a CSV or JSON file in a table.\nWaits until all rows are final. "
      "Rows that the contract refuses are reported with their line, and\nthe exit code is 1; "
      "all other rows are stored. Rows that the mesh already has add\nnothing to the chain. If "
      "a key comes twice, the later row is refused.",
      {"tally store cities.csv --table divisions.cities",
       "tally store cities.csv --table divisions.cities --dry-run",
       "tally store cities.csv --table divisions.cities --refused again.csv",
       "tally store cities.csv --table divisions.cities --all-nodes",
       "tally store cities.csv --table divisions.cities --verify",
       "tally store cities.csv --table divisions.cities --node coop --part 2/4",
       "tally store edited.csv --table divisions.cities --unchanged-since 4711",
       "tally store lines.csv --table trade.lines --group-by order_id",
       "tally store lines.csv --table trade.lines --atomic",
       "tally store usage.csv --call interconnect.collect",
       "tally store rows.ndjson.gz --table divisions.villages",
       "xzcat rows.ndjson.xz | tally store - --encoding UTF-8 --table divisions.villages"});
  options->source.declare(store);
  store.option("--table", options->table, "Table to store to: contract.table");
  store.option("--call", options->call,
               "Call an action with each row instead: contract.action");
  store.flag("--dry-run", options->is_dry_run,
             "Store nothing; say which rows would be new, changed, unchanged or refused");
  store.option(
      "--unchanged-since", options->unchanged_since,
      "Height that `tally export` named. Stores only the fields that you have edited, and "
      "refuses a row if someone else has changed one of them since",
      1, INT64_MAX);
  store.flag("--atomic", options->is_atomic, "Store all rows, at most 1000, or none of them");
  store.option("--group-by", options->group_by,
               "Store the rows with the same value of this field together, or none of them");
  store.option("--lines", options->lines.file,
               "A second file, whose rows are stored after those of their group in the first");
  store.option("--lines-table", options->lines_table, "Table for --lines: contract.table");
  store.option("--lines-sheet", options->lines.sheet, "Sheet of a workbook for --lines");
  store.option("--lines-map", options->lines.map, "Mapping file for --lines");
  store.option(
      "--refused", options->refused,
      "Write the refused rows with line and reason to this file, to correct and store it");
  store.option("--corrects", options->corrects,
               "Id of the discrepancy that these rows correct");
  store.flag("--allow-erased", options->allows_erased,
             "Also store rows whose keys were erased; otherwise they are refused");
  store.flag("--all-nodes", options->all_nodes, "Distribute the rows over all nodes");
  store.option("--part", options->part,
               "Only part I of N equal parts of the file, written I/N");
  store.option("--window", options->window,
               "Concurrent requests for each node; 0: 2 to 16, by its speed", 0, 64);
  store.option("--request-rows", options->request_rows, "Rows in each request", 1, 10'000);
  store.timeout_option(options->timeout_s, "How long to wait for a node that does not answer",
                       1, 86'400);
  options->verify.declare(store);
  options->where.declare(store, /*with_node=*/true);
  store.on_run([options](const invocation& args) { return run_store(*options, args); });

  const auto deleting = std::make_shared<delete_options>();
  auto& erase = program.add(
      "delete",
      "Delete rows by key. Their history is kept.\nSeparate the parts of a key by commas; "
      "write \\, for a comma inside a part.",
      {"tally delete divisions.cities 1101", "tally delete divisions.areas 110101 110102"});
  erase.argument("TABLE", deleting->table, "contract.table");
  erase.arguments("KEY", deleting->keys, "Keys of the rows to delete");
  erase.option("--expect", deleting->expected,
               "FIELD=VALUE: delete a row only if it has this value; can be repeated");
  erase.flag("--atomic", deleting->is_atomic, "Delete all these rows, or none of them");
  deleting->where.declare(erase, /*with_node=*/true);
  erase.on_run([deleting](const invocation& args) { return run_delete(*deleting, args); });
  add_rekey(program);
}

} // namespace tallymesh::tally
