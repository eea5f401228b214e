// `tally audit`: who has read what, and whether an audit log is unchanged.
#include "contracts/builtin/audit.hpp"
#include "contracts/rows/dates.hpp"
#include "messages/audit/files.hpp"
#include "messages/base/clock.hpp"
#include "tools/common/table_view.hpp"
#include "tools/tally/groups.hpp"

#include <fstream>
#include <iostream>
#include <sys/stat.h>

namespace tallymesh::tally {

namespace {

struct audit_options {
  gateway_options where;
  std::string table, key, account, kind, since, until;
  std::string directory, logging_node;
  std::uint64_t limit = 100, height = 0;
};

cell cell_or_missing(const std::string& text) { return text.empty() ? cell::missing() : text; }

// --- log

result<api::audit_page> read_entries(const audit_options& options, client::connection& node) {
  TALLYMESH_TRY(const auto since_ms, time_option("--since", options.since));
  TALLYMESH_TRY(const auto until_ms, time_option("--until", options.until));
  api::audit_page all;
  progress bar("entries found", 0);
  do {
    const auto limit = std::min(node.max_page_rows, options.limit - all.entries.size());
    auto page = node.audit_entries({{"table", unless_empty(options.table)},
                                    {"key", unless_empty(options.key)},
                                    {"account", unless_empty(options.account)},
                                    {"kind", unless_empty(options.kind)},
                                    {"since_ms", since_ms},
                                    {"until_ms", until_ms},
                                    {"limit", limit},
                                    {"before", all.next}});
    if (!page) return page.error();
    std::ranges::move(page->entries, std::back_inserter(all.entries));
    all.damaged_lines += page->damaged_lines;
    all.next = page->next;
    bar.update(all.entries.size());
  } while (all.next && all.entries.size() < options.limit);
  bar.finish();
  // Old files are removed, so a search could seem to show that nobody has read anything in a
  // time that the log no longer covers. The names of files sort by their times.
  TALLYMESH_TRY(const auto list, node.audit_files());
  if (since_ms && !list.files.empty()
      && audit::file_name_at(*since_ms) < list.files.front().name)
    std::cerr << "the log begins after --since, with the file "
              << printable(list.files.front().name) << '\n';
  // The node returns entries in the order of writing. An entry that sums several requests is
  // written later, but has the time of the first one.
  std::ranges::stable_sort(all.entries, std::greater(), &api::audit_entry::time_ms);
  return all;
}

cell decrypted_cell(const api::audit_entry& entry) {
  if (!entry.decrypted) return cell::missing();
  const auto& [fields, keys, salt] = *entry.decrypted;
  return joined(fields) + " of "
         + (keys.size() == 1 ? keys[0] : grouped(keys.size()) + " rows");
}

exit_code show_audit_log(const audit_options& options, const invocation& args) {
  const auto page = ask_one(options.where, std::bind_front(read_entries, options));
  if (!page) return report(page.error());
  std::vector<std::vector<cell>> lines;
  for (const auto& entry : page->entries)
    lines.push_back({time_text(entry.time_ms), cell_or_missing(entry.account), entry.address,
                     std::string(entry.kind), cell_or_missing(entry.table),
                     std::to_string(entry.requests), std::to_string(entry.rows),
                     decrypted_cell(entry), entry.outcome,
                     entry.interface + " " + entry.action
                         + (entry.selection.empty() ? "" : ": " + entry.selection)});
  if (args.json())
    print_json(*page);
  else if (lines.empty())
    std::cerr << "no entries at this node; `tally audit activity` has the sums of others\n";
  else
    print_table(std::cout,
                {{"time"},
                 {"account"},
                 {"address"},
                 {"kind"},
                 {"table"},
                 {"requests", true},
                 {"rows", true},
                 {"decrypted"},
                 {"outcome"},
                 {"request"}},
                lines, args.output);
  if (page->next) std::cerr << "there may be older entries; show more with --limit\n";
  if (page->damaged_lines == 0) return exit_code::ok;
  std::cerr << "damaged lines: " << page->damaged_lines << "; run `tally audit verify`\n";
  return exit_code::differs;
}

// --- activity

/// Sums by node, account, table and kind. Each result of a comparison stays on its own.
class activity_totals {
public:
  void add(const client::row& row, std::int64_t time_ms) {
    // For the result of a comparison, the last part of the key is its time and number, so that
    // it is added to no other row.
    auto& total =
        totals_[{row.text("node"), row.text("account"), row.text("subject"), row.text("kind"),
                 row.text("result").empty() ? "" : row.text("time") + row.text("number")}];
    if (total.is_null()) {
      total = {{"node", row.text("node")},
               {"account", row.text("account")},
               {"table", row.text("subject")},
               {"kind", row.text("kind")}};
      for (const char* field : {"result", "name"})
        if (member(row.fields, field)) total.get_object()[field] = row.text(field);
    }
    // Another node can claim any number. We limit both terms, so that their sum cannot
    // overflow.
    constexpr std::int64_t max_count = INT64_MAX / 2;
    for (const char* field : {"requests", "rows", "decrypted", "differences"})
      if (member(row.fields, field))
        total.get_object()[field] = std::min(number_at(total, field), max_count)
                                    + std::min(number_at(row.fields, field), max_count);
    total.get_object()["last_ms"] = std::max(number_at(total, "last_ms"), time_ms);
  }
  json::value list() const {
    json::array all;
    for (const auto& total : totals_)
      all.push_back(total.second);
    return all;
  }

private:
  std::map<std::array<std::string, 5>, json::value> totals_;
};

/// The nodes whose activity the options select and the account may see. A hosted party sees
/// only its own activity, but also that at its former hosts. For such a party, we return all
/// nodes and set `only_party`.
result<std::vector<std::string>> logging_nodes(const audit_options& options,
                                               std::optional<std::string>& only_party,
                                               client::connection& node) {
  TALLYMESH_TRY(const auto tables, node.tables());
  const auto table =
      std::ranges::find(tables, contracts::audit::activity_table, &api::table_summary::table);
  if (table == tables.end())
    return make_error(errc::forbidden, "only auditors and administrators see the activity");
  TALLYMESH_TRY(const auto members, node.nodes());
  TALLYMESH_TRY(const auto self, node.whoami());
  if (!table->all_rows && self.host != self.home) only_party = self.home;
  std::vector<std::string> names;
  for (const auto& member : members.nodes)
    if (table->all_rows || only_party || member.node == self.home) names.push_back(member.node);
  if (options.logging_node.empty()) {
    if (!table->all_rows)
      std::cerr << "only of your own " << (only_party ? "party" : "node")
                << "; level 1 sees all nodes\n";
    return names;
  }
  if (std::ranges::count(names, options.logging_node) > 0)
    return std::vector{options.logging_node};
  return make_error(errc::forbidden, "--of must be a node that you may see: " + joined(names));
}

result<json::value> read_activity(const audit_options& options, client::connection& node) {
  TALLYMESH_TRY(const auto since_ms, time_option("--since", options.since));
  TALLYMESH_TRY(const auto until_ms, time_option("--until", options.until));
  constexpr std::size_t read_kinds = 6; // the first choices, which the message below lists
  if (!options.kind.empty()
      && std::ranges::count(std::span(api::audit_kind::choices).first(read_kinds), options.kind)
             == 0)
    return make_error(errc::bad_config,
                      "--kind must be read, search, sql, export, comparison or subscription");
  std::optional<std::string> only_party;
  TALLYMESH_TRY(const auto names, logging_nodes(options, only_party, node));
  activity_totals totals;
  progress bar("rows read", 0);
  std::uint64_t rows = 0;
  const auto add = [&](const client::row& row) {
    const auto fits = [&](const std::string& filter, std::string_view field) {
      // --by can name an account without its party: "li-na" matches "li-na@hq".
      return filter.empty() || filter == row.text(field)
             || row.text(field).starts_with(filter + "@");
    };
    // Without --since, `since_ms` is empty, and every time compares as greater than that.
    const auto time_ms = contracts::microseconds_from_text(row.text("time")).value_or(0) / 1000;
    if (fits(options.table, "subject") && fits(options.account, "account")
        && fits(options.kind, "kind") && time_ms >= since_ms
        && time_ms < until_ms.value_or(INT64_MAX))
      totals.add(row, time_ms);
    bar.update(++rows);
    return true;
  };
  // The rows are selected by their log file, which is named after the time of its creation. A
  // new file begins each day, so entries after --since can be in a file that is up to a day
  // older.
  const auto first_file = audit::file_name_at(since_ms.value_or(0) - audit::day_ms);
  for (const auto& name : names)
    TALLYMESH_CHECK(
        node.each_row(contracts::audit::activity_table,
                      {{"node", name}, {"party", only_party}, {"file.gte", first_file}}, add));
  auto list = totals.list();
  // A misspelt table must not look like one that nobody has read. We ask for the rights to it
  // only to get the error for an unknown table.
  if (list_of(list).empty() && !options.table.empty())
    TALLYMESH_CHECK(node.access(options.table, {}, {}));
  return list;
}

cell result_cell(const json::value& total) {
  auto text = text_at(total, "result");
  if (const auto rows = number_at(total, "differences"); rows > 0) text += ": " + grouped(rows);
  if (member(total, "name")) text += " (" + text_at(total, "name") + ")";
  return cell_or_missing(text);
}

exit_code show_activity(const audit_options& options, const invocation& args) {
  return print_answer(
      options.where, args, std::bind_front(read_activity, options),
      [&](const json::value& totals) {
        std::vector<std::vector<cell>> lines;
        for (const auto& total : list_of(totals)) {
          auto& line = lines.emplace_back();
          for (const char* field :
               {"node", "account", "table", "kind", "requests", "rows", "decrypted"})
            line.emplace_back(shown(total.at(field)));
          line.insert(line.end(), {time_text(number_at(total, "last_ms")), result_cell(total)});
        }
        if (lines.empty())
          std::cerr
              << "nothing matches; by default, nodes record their activity every 10 minutes\n";
        else
          print_table(std::cout,
                      {{"node"},
                       {"account"},
                       {"table"},
                       {"kind"},
                       {"requests", true},
                       {"rows", true},
                       {"decrypted", true},
                       {"last"},
                       {"reported result"}},
                      lines, args.output);
      });
}

// --- export and verify

result<api::audit_file_list> copy_audit_log(const audit_options& options,
                                            client::connection& node) {
  TALLYMESH_TRY(auto list, node.audit_files());
  if (::mkdir(options.directory.c_str(), 0700) != 0)
    return make_error(errc::storage, "cannot create " + options.directory + ": "
                                         + std::strerror(errno) + "; name a new directory");
  progress bar("files copied", list.files.size());
  for (std::uint64_t count = 0; auto& file : list.files) {
    // The name comes from the node and becomes a part of a path, so it must not lead out of the
    // directory.
    if (!audit::is_file_name(file.name))
      return make_error(errc::malformed, "the node names a file that no audit log has");
    const auto path = options.directory + "/" + file.name;
    std::ofstream out(path, std::ios::binary);
    for (std::uint64_t start = 0; out && start < file.size_bytes;) {
      TALLYMESH_TRY(const auto part, node.audit_file(file.name, start));
      if (part.empty()) return make_error(errc::damaged, file.name + " has become shorter");
      // The newest file can have grown since it was listed. We copy only the listed size.
      out << std::string_view(part).substr(0, file.size_bytes - start);
      start += part.size();
    }
    out.close();
    if (!out) return make_error(errc::storage, "cannot write " + path);
    bar.update(++count);
  }
  return list;
}

exit_code export_audit_log(const audit_options& options, const invocation& args) {
  return print_answer(options.where, args, std::bind_front(copy_audit_log, options),
                      [&](const api::audit_file_list& list) {
                        std::cout
                            << "files copied: " << list.files.size()
                            << "\nanother organisation checks them with: tally audit verify "
                            << options.directory << " --of " << printable(list.node) << " --at "
                            << list.height << '\n';
                      });
}

struct verified_log {
  api::audit_verification report{};
  std::vector<api::audit_file> files{};
  std::int64_t copied_ms = INT64_MAX; ///< the time of --at
  std::uint64_t later_entries = 0;    ///< anchored after that, and not in the copy
};

result<verified_log> verify_at_node(client::connection& node) {
  verified_log log;
  auto& all = log.report;
  progress bar("entries verified", 0);
  do {
    TALLYMESH_TRY(auto page, node.verify_audit_log(all.next));
    all.verified_bytes += page.verified_bytes;
    all.late_entries += page.late_entries;
    all.expired_through_ms = std::max(all.expired_through_ms, page.expired_through_ms);
    all.expired_entries += page.expired_entries;
    for (auto& mismatch : page.mismatches)
      audit::add_mismatch(all, std::move(mismatch));
    all.next = page.next;
    all.verified_entries += page.verified_entries;
    bar.update(all.verified_entries);
  } while (all.next);
  TALLYMESH_TRY(auto list, node.audit_files());
  log.files = std::move(list.files);
  return log;
}

result<verified_log> verify_log(const audit_options& options, client::connection& node) {
  if (options.directory.empty() && options.logging_node.empty() && options.height == 0)
    return verify_at_node(node);
  if (!std::filesystem::is_directory(options.directory) || options.logging_node.empty())
    return make_error(errc::bad_config,
                      "name a directory with the copy of a log, and its node with --of");
  verified_log log;
  TALLYMESH_TRY(log.files, audit::list_files(options.directory));
  if (options.height > 0) {
    node.read_after(options.height);
    TALLYMESH_TRY(const auto block, node.block(options.height));
    log.copied_ms = block.time_ms;
  }
  const auto is_later = [&](const client::row& row) {
    return contracts::microseconds_from_text(row.text("recorded")).value_or(0) / 1000
           > log.copied_ms;
  };
  result<void> outcome;
  progress bar("entries verified", 0);
  const auto check = [&](const client::row& row) {
    const auto anchor = audit::anchor::from_row(row.fields);
    const auto file = std::ranges::find(log.files, anchor.file, &api::audit_file::name);
    // A copy cannot have the entries that were written after it was made. So if an anchor is
    // later than --at, the copy may end before it. If the copy does have its bytes, we verify
    // them like all others.
    if (is_later(row)
        && (file == log.files.end() || file->size_bytes < anchor.start + anchor.size_bytes))
      log.later_entries += anchor.lines;
    else
      outcome = audit::verify(options.directory, anchor, wall_clock_ms(), log.report);
    bar.update(log.report.verified_entries);
    return outcome.has_value();
  };
  TALLYMESH_CHECK(
      node.each_row(contracts::audit::anchors_table, {{"node", options.logging_node}}, check));
  TALLYMESH_CHECK(outcome);
  return log;
}

exit_code show_verification(const audit_options& options, const invocation& args) {
  const auto log = ask_one(options.where, std::bind_front(verify_log, options));
  if (!log) return report(log.error());
  const auto& verification = log->report;
  if (verification.verified_entries == 0 && verification.mismatches.empty())
    return report(make_error(errc::not_found,
                             "the chain has no anchor of this log, so nothing is verified; by "
                             "default, a node anchors new entries every 10 minutes"));
  std::uint64_t other_bytes = 0;
  for (const auto& file : log->files)
    other_bytes += file.size_bytes;
  other_bytes -= std::min(other_bytes, verification.verified_bytes);
  const auto code = verification.mismatches.empty() ? exit_code::ok : exit_code::differs;
  if (args.json()) {
    auto tree = json_tree(verification);
    tree.get_object()["unverified_bytes"] = other_bytes;
    tree.get_object()["later_entries"] = log->later_entries;
    print_json(tree);
    return code;
  }
  for (const auto& [file, problem, first_line, last_line] : verification.mismatches)
    std::cout << painted(colour::red, problem) << ": " << printable(file) << ", first in lines "
              << first_line << " to " << last_line << '\n';
  std::cout << (code == exit_code::ok ? painted(colour::green, "unchanged")
                                      : "the log differs from the chain")
            << "; entries that match their anchors: " << grouped(verification.verified_entries)
            << '\n';
  if (verification.expired_entries > 0)
    std::cout << "entries that have expired, up to "
              << time_text(verification.expired_through_ms) << ": "
              << grouped(verification.expired_entries) << '\n';
  if (verification.late_entries > 0)
    std::cout << painted(colour::yellow, "anchored days late")
              << ", so the node was down or has backdated them: "
              << grouped(verification.late_entries) << '\n';
  if (log->later_entries > 0)
    std::cout << "entries after " << time_text(log->copied_ms)
              << " that the copy lacks: " << grouped(log->later_entries) << '\n';
  if (code == exit_code::ok && other_bytes > 0)
    std::cout << "not verified, because no anchor fits them yet: "
              << bytes_text(static_cast<std::int64_t>(other_bytes)) << '\n';
  return code;
}

} // namespace

void add_audit(command& program) {
  const auto options = std::make_shared<audit_options>();
  const auto run = [options](auto handler) {
    return [options, handler](const invocation& args) { return handler(*options, args); };
  };
  const auto add_filters = [&](command& subcommand, const char* kinds) {
    subcommand.option("--by", options->account, "Only this account");
    subcommand.option("--kind", options->kind, kinds);
    subcommand.option("--since", options->since,
                      "today, a date such as 2026-11-01, or a time ago: 30m, 12h, 7d");
    subcommand.option("--until", options->until, "The first day or time that is left out");
  };
  auto& group = program.add("audit", "Show who has read what, and verify the audit log.",
                            {"tally account add zhao --role auditor --save",
                             "tally audit log --since today --as zhao"});

  auto& log = group.add(
      "log",
      "Search the audit log of one node, newest first.\nNeeds the role auditor. With a key, it "
      "shows for whom values of that row were decrypted.",
      {"tally audit log crm.customers --since 2026-11-01 --until 2026-12-01 --as zhao",
       "tally audit log crm.customers 37,1001 --since 30d --as zhao",
       "tally audit log --kind refusal --as zhao"});
  log.optional_argument("TABLE", options->table, "contract.table");
  log.optional_argument("KEY", options->key, "The values of a key, separated by commas");
  add_filters(log, "read, search, sql, export, comparison, subscription, login, refusal, "
                   "administration or shell");
  log.option("--limit", options->limit, "Maximum number of entries", 1, 1'000'000);
  log.on_listing(run(show_audit_log));

  auto& activity =
      group.add("activity",
                "Sum what the nodes have recorded on the chain.\nAuditors and administrators "
                "see their own node; those of level 1 see all nodes.",
                {"tally audit activity interconnect.usage --kind comparison --since 2026-12-01",
                 "tally audit activity --of coop --since 7d"});
  activity.optional_argument("TABLE", options->table, "contract.table");
  activity.option("--of", options->logging_node, "Only this node");
  add_filters(activity, "read, search, sql, export, comparison or subscription");
  activity.on_listing(run(show_activity));

  auto& copy = group.add(
      "export", "Copy the audit log of a node into a new directory.\nNeeds the role auditor.",
      {"tally audit export coop-log --node coop --as zhao"});
  copy.argument("DIRECTORY", options->directory, "It must not exist");
  copy.on_run(run(export_audit_log));

  auto& verify = group.add(
      "verify",
      "Compare an audit log with its anchors on the chain.\nWithout a directory, the node "
      "checks its own log. To trust nothing of that node, check a copy\nat your own one. The "
      "exit code is 1 if an entry was changed, removed or moved.",
      {"tally audit verify --as zhao", "tally audit verify coop-log --of coop --at 4711"});
  verify.optional_argument("DIRECTORY", options->directory, "A copy of the log");
  verify.option("--of", options->logging_node, "The node that has written it");
  verify.option("--at", options->height,
                "The height when it was copied; it may lack later entries", 1, INT64_MAX);
  verify.on_run(run(show_verification));

  for (auto* subcommand : {&log, &activity, &copy, &verify})
    options->where.declare(*subcommand, /*with_node=*/true);
}

} // namespace tallymesh::tally
