#include "tools/sync/commands/status/screens.hpp"

#include "contracts/rows/digests.hpp"
#include <iostream>

namespace tallymesh::tally::sync {

namespace {

std::string shown_at(const json::value* object, std::string_view key) {
  const auto* found = object ? member(*object, key) : nullptr;
  return found ? shown(*found) : "-";
}

/// The values that the entry has expected and wanted, beside those of the chain.
void print_values(const status::stuck_entry& stuck) {
  if (list_of(stuck.request).empty()) return;
  const auto* arguments = member(list_of(stuck.request).back(), "arguments");
  if (arguments == nullptr) return;
  if (const auto* added = member(*arguments, "add"))
    std::cout << "  adds " << printable(json::serialize(*added)) << '\n';
  const auto *row = member(*arguments, "row"), *old = member(*arguments, "expect");
  if (const auto* key = member(*arguments, "key"))
    std::cout << "  deletes " << printable(join(list_of(*key), shown, ",")) << '\n';
  const auto* named = row ? row : old;
  if (named == nullptr || !named->is_object()) return;
  const bool is_conflict = stuck.state == entry_status::conflict;
  std::vector<column> columns{{"  field"}, {"before"}, {"local"}};
  if (is_conflict)
    columns.push_back({stuck.on_chain.is_null() ? "chain (no such row)" : "chain"});
  std::vector<std::vector<cell>> lines;
  for (const auto& [member_name, content] : named->get_object()) {
    const auto name = contracts::digested_field(member_name).value_or(std::string(member_name));
    const bool is_long = old != nullptr && member(*old, "sha256(" + name + ")") != nullptr;
    lines.push_back(
        {"  " + name, is_long ? "(a long value)" : shown_at(old, name), shown_at(row, name)});
    if (is_conflict) lines.back().emplace_back(shown_at(&stuck.on_chain, name));
  }
  print_table(std::cout, columns, lines);
}

json::value number_or_null(std::optional<std::uint64_t> number) {
  return number ? json::value(*number) : json::value();
}

json::array preconditions_json(const std::vector<advised_text>& failed) {
  json::array all;
  for (const auto& [code, text] : failed)
    all.push_back(json::object{{"code", name_of(code)}, {"text", text}});
  return all;
}

std::string finding_text(const health_finding& finding, const health_evidence& evidence) {
  using enum health_finding::kind;
  const auto text_of = [](std::uint64_t ms) {
    return duration_text(std::chrono::milliseconds(ms));
  };
  const auto age = text_of(finding.age_ms)
                   + (finding.age_ms > evidence.max_lag_ms
                          ? "; max_lag_seconds allows " + text_of(evidence.max_lag_ms)
                          : "");
  switch (finding.type) {
  case no_node:
    return "the node does not answer, or has no quorum";
  case no_process:
    return evidence.process.state == process_state::silent
               ? "`tally sync run` has crashed, hangs, or cannot reach the node"
               : "`tally sync run` is not known to run";
  case failing:
    return "the problem above keeps it from working";
  case sending_unknown:
    return "it is unknown which changes the chain lacks";
  case sending_late:
    return "a change has not reached the chain for " + age;
  case receiving_unknown:
    return "it is unknown which changes of the chain are missing here";
  case receiving_late:
    return "a change of the chain has not arrived for " + age;
  case needs_person:
  case overdue:
    break;
  }
  return finding.wait->text + ": " + grouped(finding.wait->count)
         + (finding.type == overdue ? ", for " + age : "");
}

void print_state(const settings& file, const process_view& process) {
  using enum process_state;
  const bool is_bad =
      process.state == failing || process.state == silent || process.state == unknown;
  auto state_colour = is_bad ? colour::red : colour::none;
  if (process.state == running) state_colour = colour::green;
  std::cout << file.name << ": " << painted(state_colour, name_of(process.state))
            << (process.problem.empty() ? "" : " (" + printable(process.problem) + ")");
}

/// Each reason for the exit code 1.
void print_findings(const health_evidence& evidence) {
  constexpr std::size_t label_width = 16;
  auto label = painted(colour::red, "not in order:") + "   ";
  for (const auto& finding : assess_health(evidence)) {
    std::cout << label << finding_text(finding, evidence) << '\n';
    label.assign(label_width, ' ');
  }
}

json::object status_json(const settings& file, const status& now,
                         const health_evidence& evidence) {
  using enum entry_status;
  const auto& process = evidence.process;
  // The JSON begins as the report for the node. Some members are then replaced by more exact
  // ones, or by null where nothing is known.
  auto out = json_tree(report_of(now, process.state, process.problem, process.head.value_or(0)))
                 .as_object();
  for (const auto* unknown_here : {"instance", "location", "decisions"})
    out.erase(unknown_here);
  for (const auto& [key, content] : health_json(file, evidence))
    out[key] = content;
  out["height"] = now.height ? json::value(*now.height) : json::value();
  if (!process.head) out["lag_blocks"] = nullptr;
  for (const auto state : {done, discarded, waiting, paused})
    out[name_of(state)] = now.count(state);
  out["pending"] = now.pending();
  if (!evidence.sending_lag_ms) out["pending"] = out["oldest_pending_ms"] = nullptr;
  out["skipped"] = now.skipped;
  if (now.compared_ms)
    out["compared_at"] =
        *now.compared_ms == 0 ? json::value() : json::value(time_text(*now.compared_ms));
  out["in_parts"] = now.split;
  out["held"] = now.count(inbox_status::waiting);
  out["paused_from_chain"] = now.count(inbox_status::paused);
  out["referenced"] = now.count(inbox_status::referenced);
  out["behind"] = now.count(inbox_status::behind);
  out["incomplete"] = now.count(inbox_status::incomplete);
  out["copies"] = now.copies;
  auto& entries = out["entries"].emplace_array();
  for (const auto& stuck : now.stuck)
    entries.push_back(json::object{{"number", stuck.number},
                                   {"status", name_of(stuck.state)},
                                   {"reason", stuck.reason},
                                   {"detail", stuck.detail},
                                   {"target", stuck.target},
                                   {"steps", stuck.request},
                                   {"chain_row", stuck.on_chain}});
  for (const auto state : {inbox_status::rejected, inbox_status::referenced}) {
    auto& rows = out[name_of(state) + "_rows"].emplace_array();
    for (const auto& stuck : now.stuck_rows)
      if (stuck.state == state)
        rows.push_back(json::object{{"row", stuck.name}, {"problem", stuck.problem}});
  }
  auto& erased = out["erased_rows"].emplace_array();
  for (const auto& stuck : now.erased_rows)
    erased.push_back(json::object{{"row", stuck.name}, {"problem", stuck.problem}});
  out["keeps_lost_rows"] = now.keeps_lost_rows;
  auto& unverified = out["unverified"].emplace_object();
  for (const auto* reasons : {&now.unverified, &now.schema_changes})
    for (const auto& [table, why] : *reasons)
      unverified[table] = why;
  auto& writers = out["idle_writers"].emplace_object();
  for (const auto& [account, problem] : now.idle_writers)
    writers[account] = problem;
  auto& expired = out["expired_transactions"].emplace_array();
  for (const auto& [account, id] : now.expired)
    expired.push_back(json::object{{"account", account}, {"id", id}});
  out["failed_preconditions"] = preconditions_json(now.failed_preconditions);
  out["statements"] = json_list(texts_of(now.remedies));
  out["notes"] = json_list(now.notes);
  return out;
}

/// What follows `count` in the line about the inbox.
std::string inbox_state_text(inbox_status state, std::uint64_t count) {
  if (state == inbox_status::waiting) return "waiting for a lock or an unsent change";
  if (state == inbox_status::behind) return "waiting with their transactions";
  if (state == inbox_status::incomplete)
    return count == 1 ? "large transaction without its end"
                      : "large transactions without their ends";
  return name_of(state);
}

void print_inbox_line(const status& now, const health_evidence& evidence) {
  const auto& process = evidence.process;
  const auto lag = process.head.value_or(0) - std::min(*now.height, process.head.value_or(0));
  const bool is_in_sync = lag == 0 && now.inbox.empty() && assess_health(evidence).empty();
  std::cout << "from the chain: at height " << grouped(*now.height)
            << (is_in_sync ? ", in sync" : "");
  if (lag > 0) // the last report of a run can be a block itself
    std::cout << ", "
              << (process.state == process_state::finished
                      ? counted(lag, "block has", "blocks have") + " come since"
                      : grouped(lag) + " behind");
  for (const auto& [state, count] : now.inbox)
    std::cout << ", " << grouped(count) << ' ' << inbox_state_text(state, count);
  std::cout << '\n';
}

void print_summary(const settings& file, const status& now, const health_evidence& evidence) {
  print_state(file, evidence.process);
  std::cout << '\n';
  if (now.height) print_inbox_line(now, evidence);
  for (const auto& [account, problem] : now.idle_writers)
    std::cout << "its writer:     " << printable(account) << ' ' << problem << '\n';
  std::cout << "to the chain:   "
            << (evidence.sending_lag_ms ? grouped(now.pending()) + " pending" : "unknown")
            << (now.pending() == 0
                    ? ""
                    : " (for " + duration_text(std::chrono::milliseconds(now.oldest_pending_ms))
                          + ")");
  using enum entry_status;
  for (const auto state : {done, refused, conflict, waiting, paused, discarded})
    if (now.count(state) > 0)
      std::cout << ", " << grouped(now.count(state)) << (state == conflict ? " in " : " ")
                << name_of(state);
  std::cout << '\n';
  if (now.retained_log_bytes)
    std::cout << "the log:        the server keeps " << bytes_text(*now.retained_log_bytes)
              << " of it for the slot\n";
  if (now.skipped > 0)
    std::cout << "skipped:        " << counted(now.skipped, "event", "events")
              << " that the producer has repeated\n";
  if (now.compared_ms)
    std::cout << "compared:       "
              << (*now.compared_ms == 0 ? "not yet, so"
                                        : time_text(*now.compared_ms) + "; since then,")
              << " a change that no event shows is unknown\n";
  if (now.split > 0)
    std::cout << "sent in parts:  " << grouped(now.split)
              << " changes of large transactions; partners apply each as a whole\n";
  if (now.copies > 0)
    std::cout << "can be undone:  "
              << counted(now.copies, "deleted or overwritten row",
                         "deleted or overwritten rows")
              << '\n';
}

/// Prints each command with its effect as a comment. `argument` follows its options.
void print_commands(const settings& file, std::string_view title,
                    const std::vector<advice>& codes, const std::string& argument = {}) {
  std::vector<advised_command> commands;
  std::size_t width = 0;
  for (const auto code : codes) {
    const auto* found = std::ranges::find(advised_commands, code, &advised_command::code);
    TALLYMESH_INVARIANT(found != std::end(advised_commands));
    commands.push_back(*found);
    width = std::max(width, found->name.size() + found->options.size());
  }
  std::vector<std::string> lines;
  for (const auto& [code, name, options, effect] : commands)
    lines.push_back("tally sync " + std::string(name) + " " + file.path + std::string(options)
                    + argument + std::string(width - name.size() - options.size(), ' ')
                    + "   # " + std::string(effect));
  print_lines(title, lines);
}

void print_stuck_rows(const status& now, inbox_status state, const std::string& title) {
  std::vector<std::string> lines;
  for (const auto& stuck : now.stuck_rows)
    if (stuck.state == state) lines.push_back(stuck.name + ": " + stuck.problem);
  if (lines.size() < now.count(state))
    lines.push_back("and " + grouped(now.count(state) - lines.size()) + " more");
  print_lines(title, lines);
}

/// Quotes a text for the shell. A partner has chosen the key, and a person pastes the command
/// that we print with it.
std::string shell_word(const std::string& text) {
  const auto is_plain = [](unsigned char letter) {
    return std::isalnum(letter)
           || std::string_view("_.,=-").find(letter) != std::string_view::npos;
  };
  if (std::ranges::all_of(text, is_plain)) return text;
  std::string word = "'";
  for (const char letter : text)
    word += letter == '\'' ? "'\\''" : std::string(1, letter);
  return word + "'";
}

/// Prints the command that overrules the chain, for the first rejected row that this database
/// can send. Without the node, the key cannot be shown, and so nothing is printed.
void print_overruling(const settings& file, const status& now) {
  for (const auto& stuck : now.stuck_rows) {
    const auto sends_it = [&](const table_settings& table) {
      return table.chain == stuck.key.table && table.sends();
    };
    if (!stuck.can_be_overruled || file.reads_log()
        || !stuck.name.starts_with(stuck.key.table + ' ')
        || std::ranges::none_of(file.tables, sends_it))
      continue;
    // The name is "TABLE KEY", and --row takes "TABLE=KEY".
    auto row = stuck.name;
    row[stuck.key.table.size()] = '=';
    return print_commands(file, "if this database is right, and not the chain:",
                          {advice::overrule_chain}, shell_word(row));
  }
}

/// Offers only the commands that change something.
void print_chain_deletes(const settings& file, const status& now) {
  print_stuck_rows(now, inbox_status::referenced,
                   "deleted on the chain, but other rows depend on them:");
  const auto count = now.count(inbox_status::paused) + now.count(inbox_status::referenced);
  std::vector<advice> commands;
  // A retry passes over the deletes that are beyond retry. A discard passes over erased rows,
  // unless they are emptied; for these, the same command is offered with another explanation.
  if (count > now.referenced.beyond_retry) commands.push_back(advice::confirm_chain_deletes);
  if (now.referenced.emptied > 0)
    commands.push_back(advice::discard_erased_deletes);
  else if (count > now.referenced.erased)
    commands.push_back(advice::discard_chain_deletes);
  print_commands(file,
                 "the chain has deleted " + counted(count, "row that is", "rows that are")
                     + " still here:",
                 commands);
}

std::string values_text(const exact_row& row) {
  return join(
      row,
      [](const auto& column) {
        return column.first + "="
               + (column.second.type == database::cell_type::null ? "NULL"
                                                                  : column.second.text);
      },
      " ");
}

} // namespace

void print_lines(std::string_view title, const std::vector<std::string>& lines) {
  if (!lines.empty()) std::cout << '\n' << title << '\n';
  for (const auto& line : lines)
    std::cout << "  " << printable(line) << '\n';
}

json::array json_list(const std::vector<std::string>& texts) {
  return json::array(texts.begin(), texts.end());
}

std::string counted(std::uint64_t count, const std::string& one, const std::string& many) {
  return grouped(count) + " " + (count == 1 ? one : many);
}

void print_process(const settings& file, const health_evidence& evidence) {
  const auto& head = evidence.process.head;
  print_state(file, evidence.process);
  std::cout << (head ? "; the chain is at height " + std::to_string(*head) : "") << '\n';
  print_findings(evidence);
}

json::object health_json(const settings& file, const health_evidence& evidence) {
  json::array findings, waits;
  for (const auto& finding : assess_health(evidence))
    findings.push_back(json::object{{"code", name_of(finding.type)},
                                    {"text", finding_text(finding, evidence)}});
  for (const auto& wait : evidence.waits)
    waits.push_back(json::object{{"name", wait.name},
                                 {"count", wait.count},
                                 {"needs_person", wait.end == named_wait::ends_by::person}});
  return {{"name", file.name},
          {"state", name_of(evidence.process.state)},
          {"problem", evidence.process.problem},
          {"head", number_or_null(evidence.process.head)},
          {"sending_lag_ms", number_or_null(evidence.sending_lag_ms)},
          {"receiving_lag_ms", number_or_null(evidence.receiving_lag_ms)},
          {"waits", std::move(waits)},
          {"findings", std::move(findings)}};
}

exit_code exit_code_of(const health_evidence& evidence) {
  return assess_health(evidence).empty() ? exit_code::ok : exit_code::differs;
}

void print_plan(const settings& file, const plan& planned, const invocation& args) {
  std::vector<std::string> descriptions;
  for (const auto* steps : {&planned.set_up, &planned.with_load, &planned.after_load})
    for (const auto& step : *steps)
      if (!step.description.empty()) descriptions.push_back(step.description);
  std::vector<advised_text> failed_preconditions;
  for (const auto& found : planned.problems)
    failed_preconditions.push_back({found.code, found.text()});
  auto notes = planned.inventory;
  append(notes, planned.notes);
  append(notes, planned.inexact_columns);
  for (const auto& grant : planned.grants)
    failed_preconditions.push_back(
        {advice::missing_grants, "an administrator must run this, or all of `tally sync check "
                                     + file.path + " --sql`: " + grant.text()});
  for (const auto& [table, changes] : planned.schema_changes)
    notes.push_back(table + ": " + changes);
  if (args.json())
    return print_json(
        json::object{{"steps", json_list(descriptions)},
                     {"notes", json_list(notes)},
                     {"failed_preconditions", preconditions_json(failed_preconditions)}});
  std::vector<std::vector<cell>> lines;
  for (const auto& binding : planned.tables) {
    const char* arrow = "<-";
    if (binding.settings.sends()) arrow = binding.receives ? "<->" : "->";
    lines.push_back({binding.settings.local, arrow, binding.settings.chain,
                     std::to_string(binding.columns().size())});
  }
  if (!lines.empty())
    print_table(std::cout, {{"database"}, {""}, {"chain"}, {"columns", /*right=*/true}}, lines);
  print_lines("`tally sync run` will:", descriptions);
  print_lines("notes:", notes);
  std::vector<std::string> texts;
  std::ranges::transform(failed_preconditions, std::back_inserter(texts), &advised_text::text);
  print_lines(painted(colour::red, "in the way:"), texts);
  if (descriptions.empty() && failed_preconditions.empty())
    std::cout << "\nthe database is set up\n";
}

void print_status(const settings& file, const status& now, const health_evidence& evidence,
                  const invocation& args) {
  if (args.json()) return print_json(status_json(file, now, evidence));
  print_summary(file, now, evidence);
  print_findings(evidence);
  print_lines("notes:", now.notes);
  for (const auto& stuck : now.stuck) {
    std::cout << "\nentry " << stuck.number << ", " << printable(stuck.target) << ": "
              << painted(colour::red, printable(stuck.reason)) << ": "
              << printable(stuck.detail) << '\n';
    print_values(stuck);
  }
  if (now.count(entry_status::refused) + now.count(entry_status::conflict) > 0) {
    std::vector<advice> commands{advice::retry_entry};
    if (now.count(entry_status::refused) > 0 && !file.reads_log())
      commands.push_back(advice::retry_corrected);
    if (now.count(entry_status::conflict) > 0) commands.push_back(advice::retry_keeping_local);
    commands.push_back(advice::retry_overwriting);
    commands.push_back(advice::discard_entry);
    print_commands(file, "for each entry:", commands);
  }
  if (const auto count = now.count(entry_status::paused); count > 0)
    print_commands(file,
                   "this database has deleted " + counted(count, "row that is", "rows that are")
                       + " still on the chain:",
                   {advice::confirm_local_deletes, advice::discard_local_deletes});
  std::vector<std::string> expired;
  for (const auto& [account, id] : now.expired)
    expired.push_back(id + " of " + account);
  print_lines(
      "these large transactions have missed their deadline, so partners show only a part "
      "of each, until its writer completes it or takes it back:",
      expired);
  std::vector<std::string> erased;
  for (const auto& stuck : now.erased_rows)
    erased.push_back(stuck.name + ": " + stuck.problem);
  if (erased.size() < now.stuck_erasures)
    erased.push_back("and " + grouped(now.stuck_erasures - erased.size()) + " more");
  print_lines(
      "erased on the chain; the certificates wait until these values have gone here too:",
      erased);
  print_chain_deletes(file, now);
  print_stuck_rows(now, inbox_status::rejected,
                   "rows of the chain that cannot be applied; they are tried again:");
  print_statements(now.remedies);
  print_overruling(file, now);
  if (now.keeps_lost_rows)
    print_commands(
        file,
        "a recovery has lost blocks, and the mirrors may have the last copy of their rows; "
        "they get only erasures until you have saved what you need:",
        {advice::list_lost_rows, advice::discard_lost_rows});
  for (const auto& [table, why] : now.unverified) {
    const auto title = printable(table + " may differ from the chain: " + why);
    if (!now.is_loaded)
      print_commands(file, title, {advice::finish_load});
    else if (!file.connection.empty())
      print_commands(file, title, {advice::list_differences});
    else
      print_commands(file,
                     title
                         + ". Let the connector take a blocking snapshot of it, or give "
                           "[database] a connection and compare:",
                     {advice::list_differences, advice::end_suspicion});
  }
  if (now.schema_changes.empty()) return;
  std::vector<std::string> changes;
  for (const auto& [table, text] : now.schema_changes)
    changes.push_back(table + ": " + text);
  print_lines("the schema has changed, and not all is shared:", changes);
  std::vector<advice> commands{advice::accept_schema, advice::accept_except};
  if (!file.adopted.empty()) commands.insert(commands.begin(), advice::draft_contract);
  if (!file.joined.empty()) commands.push_back(advice::accept_creating);
  print_commands(file,
                 file.joined.empty()
                     ? "next:"
                     : "next, after your application's migration, if it has one:",
                 commands);
}

std::vector<std::string> texts_of(const statements& all) {
  std::vector<std::string> texts;
  for (const auto& statement : all)
    texts.push_back(statement.text());
  return texts;
}

void print_statements(const statements& remedies) {
  auto lines = texts_of(remedies);
  for (auto& line : lines)
    line += ';';
  print_lines("these statements let the tables take all values of the contract:", lines);
}

void print_comparisons(const settings& file, const std::vector<verified_table>& tables,
                       verify_mode mode, const invocation& args) {
  constexpr std::size_t max_listed = 20;
  json::array all;
  std::vector<std::vector<cell>> lines, rows;
  std::uint64_t differences = 0, repairs = 0;
  bool receives = false, sends = false; // any table that differs
  for (const auto& [compared, repaired] : tables) {
    const auto& table = compared.binding->settings;
    const auto count = compared.differences.size();
    json::array first;
    for (const auto& found :
         std::span(compared.differences).first(std::min(count, max_listed))) {
      first.push_back(json::object{{"kind", name_of(found.type)}, {"row", found.row}});
      rows.push_back({table.local, name_of(found.type), found.row});
    }
    all.push_back(json::object{{"local", table.local},
                               {"chain", table.chain},
                               {"height", compared.height},
                               {"equal", compared.equal},
                               {"differences", count},
                               {"in_outbox", compared.skipped.size()},
                               {"of_others", compared.of_others},
                               {"retired", compared.retired},
                               {"repaired", repaired.rows()},
                               {"deleted", repaired.deletes},
                               {"first", std::move(first)}});
    lines.push_back({table.local,
                     table.chain,
                     grouped(compared.height),
                     grouped(compared.equal),
                     {grouped(count), count > 0 ? colour::red : colour::none},
                     grouped(compared.skipped.size()),
                     grouped(compared.of_others)});
    differences += count;
    receives = receives || (count > 0 && compared.binding->receives);
    sends = sends || (count > 0 && table.sends());
    repairs += repaired.rows();
  }
  if (args.json()) return print_json(all);
  print_table(std::cout,
              {{"database"},
               {"chain"},
               {"height", /*right=*/true},
               {"equal", /*right=*/true},
               {"differ", /*right=*/true},
               {"in outbox", /*right=*/true},
               {"rows of others", /*right=*/true}},
              lines);
  for (const auto& [compared, repaired] : tables)
    if (compared.retired > 0)
      std::cout << printable(compared.binding->settings.local) << " keeps "
                << counted(compared.retired, "row that has", "rows that have")
                << " retired on the chain\n";
  if (differences == 0) return;
  std::cout << '\n';
  print_table(std::cout, {{"table"}, {"difference"}, {"row"}}, rows);
  if (mode == verify_mode::accept) {
    std::cout << "\n`tally sync status` no longer reports these differences, until their rows "
                 "change\n";
  } else if (mode == verify_mode::repair) {
    std::cout << "\n`tally sync run` will repair " << grouped(repairs) << " of "
              << counted(differences, "row", "rows");
    if (repairs < differences && file.kafka)
      std::cout << ". Only a blocking snapshot of the connector can send the rows of a table "
                   "without a key";
    else if (repairs < differences)
      std::cout
          << ". A repair removes no row that the other side never had, and none of another "
             "account. With the log, it changes none of your own rows in the database";
    std::cout << '\n';
  } else {
    std::vector<advice> commands;
    if (receives) commands.push_back(advice::repair_database);
    if (sends) commands.push_back(advice::repair_chain);
    commands.push_back(advice::accept_differences);
    print_commands(file, "name the side that is right:", commands);
  }
}

void print_copies(const settings& file, const std::vector<stored_copy>& copies,
                  std::uint64_t total, const invocation& args) {
  constexpr std::size_t max_value_bytes = 60;
  json::array all;
  std::vector<std::vector<cell>> lines;
  for (const auto& [number, created_ms, copy] : copies) {
    all.push_back(json::object{{"number", number},
                               {"created_ms", created_ms},
                               {"table", copy.table},
                               {"action", name_of(copy.action)},
                               {"height", copy.height},
                               {"key", parse_json(exact_json(copy.id)).value()},
                               {"row", parse_json(exact_json(copy.values)).value()}});
    auto others = copy.values;
    for (const auto& column : copy.id)
      others.erase(column.first);
    const auto values = values_text(others);
    lines.push_back({std::to_string(number), time_text(static_cast<std::int64_t>(created_ms)),
                     copy.table, name_of(copy.action), values_text(copy.id),
                     values.size() > max_value_bytes
                         ? valid_utf8(values.substr(0, max_value_bytes)) + "…"
                         : values});
  }
  if (args.json()) return print_json(all);
  if (copies.empty()) {
    std::cout << "there is nothing to undo here. If your application has deleted rows, your "
                 "partners have the copies\n";
    return;
  }
  print_table(
      std::cout,
      {{"copy", /*right=*/true}, {"time"}, {"table"}, {"action"}, {"row"}, {"old values"}},
      lines);
  if (total > copies.size())
    std::cout << "and " << grouped(total - copies.size())
              << " older ones, which -o json lists\n";
  print_commands(file, "to restore them:", {advice::undo_copies, advice::undo_since});
}

void print_restored(const settings& file, const restored_copies& result,
                    const invocation& args) {
  json::object skipped;
  std::vector<std::string> lines;
  for (const auto& [number, reason] : result.skipped) {
    skipped[std::to_string(number)] = reason;
    lines.push_back("copy " + std::to_string(number) + ": " + reason);
  }
  if (args.json())
    return print_json(
        json::object{{"restored", result.restored}, {"skipped", std::move(skipped)}});
  std::cout << "restored " << counted(result.restored, "row", "rows") << " in the database\n";
  print_lines("not restored:", lines);
  if (result.restored > 0)
    print_commands(
        file, "nothing was sent. If the chain is to have them too:", {advice::send_restored});
}

} // namespace tallymesh::tally::sync
