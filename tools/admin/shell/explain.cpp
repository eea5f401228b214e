// `why` and `dump`: collects the state of all nodes and of their processes on this machine.
#include "actors/machines/health/diagnosis.hpp"
#include "messages/protocol/operation.hpp"
#include "messages/text/json_fields.hpp"
#include "tools/admin/shell/session.hpp"
#include "tools/admin/shell/tables.hpp"
#include "tools/common/processes.hpp"

#include <fstream>
#include <iostream>
#include <sstream>
#include <thread>

namespace tallymesh::tally {

using namespace health;
using namespace introspection;

namespace {

constexpr milliseconds node_timeout{2000};

/// State 'T' in /proc/PID/stat: stopped by SIGSTOP or a debugger.
bool is_stopped(pid_t pid) {
  std::ifstream in("/proc/" + std::to_string(pid) + "/stat");
  std::string text;
  std::getline(in, text);
  // The line is "PID (NAME) STATE ...", and NAME can contain parentheses.
  const auto end = text.rfind(')');
  return end != text.npos && text.size() > end + 2
         && (text[end + 2] == 'T' || text[end + 2] == 't');
}

struct log_record {
  std::string level, message;
};

/// A line of a node's log is a JSON object, or "2026-11-24 05:00:00.000 critical [hq] MESSAGE".
log_record parse_log_line(const std::string& line) {
  if (const auto object = text::parse_json(line))
    return {text::text_at(*object, "level"), text::text_at(*object, "message")};
  log_record record;
  std::string day, time, node;
  std::istringstream words(line);
  words >> day >> time >> record.level >> node >> std::ws;
  std::getline(words, record.message);
  return record;
}

/// The message of the last error in the log of a node.
std::string last_error(const std::filesystem::path& directory) {
  std::istringstream lines(last_lines(log_file(directory), 20));
  std::string message;
  for (std::string line; std::getline(lines, line);)
    if (auto record = parse_log_line(line);
        record.level == "critical" || record.level == "error")
      message = std::move(record.message);
  return message;
}

void inspect_process(const shell_session& session, node_facts& out) {
  if (session.directory.empty()) return;
  const auto directory = session.directory / out.name;
  std::error_code failed;
  if (!std::filesystem::exists(directory / "node.toml", failed)) return;
  const auto process = node_process::find(directory);
  if (!process)
    out.process = process_state::absent;
  else if (is_stopped(process->pid()))
    out.process = process_state::stopped;
  else
    out.process = process_state::running;
  if (out.process == process_state::absent) out.last_log_line = last_error(directory);
}

std::int64_t highest(const std::vector<node_facts>& nodes) {
  std::int64_t out = 0;
  for (const auto& each : nodes)
    out = std::max(out, each.tree.height);
  return out;
}

template <class Report>
void gather_part(shell_session& session, std::vector<node_facts>& nodes,
                 Report node_facts::*part) {
  auto reports = session.client.ask_all<Report>(session.everyone, {}, node_timeout);
  for (std::size_t i = 0; i < reports.size(); ++i)
    if (reports[i]) nodes[i].*part = std::move(*reports[i]);
}

std::vector<node_facts> gather(shell_session& session) {
  std::vector<node_facts> out;
  for (const auto each : session.everyone)
    out.push_back({.name = session.name_of(each),
                   .number = each,
                   .is_voter = !session.without_vote.contains(each)});
  const auto trees = session.client.ask_all<tree_report>(session.everyone, {}, node_timeout);
  for (std::size_t i = 0; i < trees.size(); ++i) {
    out[i].reachable = trees[i].has_value();
    if (trees[i]) {
      out[i].tree = *trees[i];
      continue;
    }
    const auto node = session.everyone[i];
    out[i].trouble =
        session.client.is_up(node) ? trees[i].error().context : session.client.trouble(node);
    out[i].refuses_key = session.client.refuses_key(node);
  }
  gather_part(session, out, &node_facts::consensus);
  gather_part(session, out, &node_facts::mempool);
  gather_part(session, out, &node_facts::ledger);
  gather_part(session, out, &node_facts::links);
  for (auto& each : out)
    if (!each.reachable) inspect_process(session, each);
  return out;
}

void note_missing_sandboxes(shell_session& session, const std::vector<node_facts>& facts,
                            diagnosis& out) {
  std::vector<node_index> nodes;
  for (std::size_t i = 0; i < facts.size(); ++i)
    if (facts[i].reachable) nodes.push_back(session.everyone[i]);
  const auto states = session.client.ask_all(nodes, topic::state,
                                             to_map(actor_arguments{"jobs"}), node_timeout);
  for (std::size_t i = 0; i < nodes.size(); ++i)
    if (const auto reason = states[i] ? text_at(to_json(value(*states[i])), "no_sandbox") : "";
        !reason.empty())
      out.findings.push_back(make_finding(weight::note, session.name_of(nodes[i]), "no_sandbox",
                                          {{"reason", reason}}));
}

// --- comparing tables

struct comparison_of_tables {
  std::vector<table_difference> differences;
  std::vector<std::string> unfinished; ///< tables that were not compared completely, and why
};

using row_reports = std::vector<result<rows_report>>;

bool have_same(const row_reports& pages, auto rows_report::*field) {
  return std::ranges::all_of(
      pages, [&](const auto& each) { return (*each).*field == (*pages[0]).*field; });
}

/// Whether a page of the table has the same digest on all nodes.
bool all_the_same(const row_reports& pages) {
  return have_same(pages, &rows_report::digest) && have_same(pages, &rows_report::last)
         && have_same(pages, &rows_report::count);
}

// Compares one table between nodes, page by page. It first asks for one digest of each page. If
// these differ, the cause can be a block that only some nodes have executed, so it asks for the
// digest and height of each row (tables.hpp). Nodes give those only to the role control; for
// the role read, see `compare_hidden`.
class table_comparer {
public:
  table_comparer(shell_session& session, std::vector<node_index> nodes, std::string table,
                 std::chrono::steady_clock::time_point end)
      : session_(session), nodes_(std::move(nodes)), table_(std::move(table)), end_(end) {}

  void run(comparison_of_tables& out) {
    // With a new salt for each comparison, the digests that we print cannot be compared with
    // any others, for example with those of guessed rows.
    arguments_ = {.table = table_, .limit = page_rows, .salt = random_salt()};
    for (bytes after;;) {
      if (std::chrono::steady_clock::now() > end_)
        return note_unfinished(out, "the table is too large; use `tally compare`");
      arguments_.after = after;
      arguments_.rows = false;
      auto answers = session_.client.ask_all<rows_report>(nodes_, to_map(arguments_));
      if (!all_answered(answers, out)) return;
      if (std::any_of(answers.begin(), answers.end(),
                      [](const auto& each) { return each->hidden; }))
        return compare_hidden(out);
      // `next` is the key after which the next page begins. It stays empty at the end of the
      // table, which a page that is not full shows.
      std::optional<bytes> next;
      if (all_the_same(answers)) {
        if (answers[0]->count >= page_rows) next = answers[0]->last;
      } else if (!narrow_difference(next, out)) {
        return;
      }
      if (!next) return;
      if (*next <= after) return note_unfinished(out, "a node sent an invalid page");
      after = std::move(*next);
    }
  }

private:
  static constexpr std::int64_t page_rows = 500;

  /// If a node shows no keys, we have only the digests of whole pages, and cannot tell a newer
  /// row from a wrong one. So all nodes must stay at the same height during the comparison. We
  /// also ask all of them to hide their keys, because hidden digests have another salt.
  void compare_hidden(comparison_of_tables& out) {
    constexpr int tries = 3;
    arguments_.rows = false;
    arguments_.hide = true;
    for (int i = 0; i < tries; ++i)
      if (compare_hidden_once(out)) return;
    note_unfinished(
        out, "the table is changing; use a key with the role control, or `tally compare`");
  }
  /// False if the comparison must start again.
  bool compare_hidden_once(comparison_of_tables& out) {
    bytes after;
    std::optional<std::int64_t> height;
    for (std::int64_t compared_rows = 0;;) {
      if (std::chrono::steady_clock::now() > end_) {
        note_unfinished(out, "the table is too large; use `tally compare`");
        return true;
      }
      arguments_.after = after;
      const auto answers = session_.client.ask_all<rows_report>(nodes_, to_map(arguments_));
      if (!all_answered(answers, out)) return true;
      for (const auto& each : answers) {
        const auto begun = each->height, ended = each->height_after;
        if (!height) height = begun;
        if (begun != *height || ended != *height) return false;
      }
      if (!have_same(answers, &rows_report::salt_digest)) {
        note_unfinished(out, "the nodes have different signatures of the last block; try "
                             "again after the next one");
        return true;
      }
      if (!all_the_same(answers)) {
        note_difference(answers, compared_rows, out);
        return true;
      }
      const auto count = answers[0]->count;
      after = answers[0]->last;
      if (count < page_rows || after.empty()) return true;
      compared_rows += count;
    }
  }
  void note_difference(const row_reports& answers, std::int64_t compared_rows,
                       comparison_of_tables& out) const {
    table_difference difference;
    difference.table = table_;
    difference.key = std::to_string(compared_rows + 1) + " to "
                     + std::to_string(compared_rows + page_rows)
                     + " (its key is shown to the role control only)";
    std::map<bytes, std::vector<std::string>> by_content;
    for (std::size_t i = 0; i < answers.size(); ++i) {
      const auto content = answers[i]->digest;
      const auto& name = session_.name_of(nodes_[i]);
      by_content[content].push_back(name);
      difference.holds.emplace_back(name, to_hex(content).substr(0, 8));
    }
    // A node is the odd one only if all others, at least two, agree with each other.
    for (const auto& [content, nodes] : by_content)
      if (nodes.size() == 1 && answers.size() > 2 && by_content.size() == 2)
        difference.odd = nodes.front();
    out.differences.push_back(std::move(difference));
  }

  static bytes random_salt() {
    bytes out(16);
    random_bytes(out);
    return out;
  }
  void note_unfinished(comparison_of_tables& out, const std::string& why) const {
    out.unfinished.push_back("table " + table_ + " was not compared completely: " + why);
  }
  bool all_answered(const row_reports& answers, comparison_of_tables& out) const {
    for (std::size_t i = 0; i < answers.size(); ++i)
      if (!answers[i]) {
        note_unfinished(out, session_.name_of(nodes_[i]) + ": " + answers[i].error().context);
        return false;
      }
    return true;
  }
  /// Compares the present page row by row. Returns false if the comparison ends here, with a
  /// difference or a failure. Otherwise it sets `next`, as in `run`.
  bool narrow_difference(std::optional<bytes>& next, comparison_of_tables& out) {
    arguments_.rows = true;
    const auto answers = session_.client.ask_all<rows_report>(nodes_, to_map(arguments_));
    if (!all_answered(answers, out)) return false;
    std::vector<table_page> pages;
    for (std::size_t i = 0; i < answers.size(); ++i) {
      const auto& name = session_.name_of(nodes_[i]);
      auto page = read_page(name, *answers[i], page_rows);
      if (!page) {
        note_unfinished(out, name + " sent an invalid page");
        return false;
      }
      pages.push_back(std::move(*page));
    }
    if (auto found = first_difference(table_, pages)) {
      out.differences.push_back(std::move(*found));
      return false;
    }
    next = common_end(pages);
    return true;
  }

  shell_session& session_;
  const std::vector<node_index> nodes_;
  const std::string table_;
  const std::chrono::steady_clock::time_point end_;
  rows_arguments arguments_;
};

comparison_of_tables compare_tables(shell_session& session,
                                    const std::vector<node_facts>& facts) {
  constexpr std::chrono::seconds time_limit{10};
  constexpr std::size_t max_tables = 200;
  std::vector<node_index> nodes;
  std::set<std::string> tables;
  bool has_more_tables = false;
  for (std::size_t i = 0; i < facts.size(); ++i) {
    // `block` is empty if the node has not answered the question about its ledger.
    if (!facts[i].reachable || facts[i].ledger.block.empty()) continue;
    nodes.push_back(session.everyone[i]);
    for (const auto& each : facts[i].ledger.tables)
      if (tables.size() < max_tables)
        tables.insert(each.table);
      else if (!tables.contains(each.table))
        has_more_tables = true;
  }
  comparison_of_tables out;
  if (nodes.size() < 2) return out;
  if (has_more_tables)
    out.unfinished.push_back("only " + std::to_string(max_tables)
                             + " tables were compared; use `tally compare` for all");
  const auto end = std::chrono::steady_clock::now() + time_limit;
  for (const auto& each : tables)
    table_comparer(session, nodes, each, end).run(out);
  return out;
}

bool explain_operation(shell_session& session, const std::string& id) {
  if (!operation_id::from_hex(id))
    return fail(id + " is not an operation ID, expected 32 hexadecimal characters");
  const auto answers = session.client.ask_all<operation_report>(
      session.everyone, to_map(operation_arguments{id}));
  std::vector<std::vector<cell>> lines;
  json::object all;
  std::size_t executed = 0, pending = 0, answered = 0, unsure = 0;
  for (std::size_t i = 0; i < answers.size(); ++i) {
    const auto& name = session.name_of(session.everyone[i]);
    if (!answers[i]) {
      all[name] = {{"error", answers[i].error().context}};
      lines.push_back({name, {"unreachable", colour::red}, answers[i].error().context});
      continue;
    }
    ++answered;
    const auto& progress_report = *answers[i];
    all[name] = to_json(to_map(progress_report));
    const auto where = progress_report.where;
    std::string description = "unknown";
    if (const auto why = progress_report.unsure; !why.empty()) {
      ++unsure;
      description = "not found, but " + why;
    }
    if (where == "executed") {
      ++executed;
      description =
          "at height " + std::to_string(progress_report.height) + ": " + progress_report.outcome
          + (progress_report.detail.empty() ? "" : " (" + progress_report.detail + ")");
    } else if (where == "batch") {
      ++pending;
      description = "in batch " + std::to_string(progress_report.batch) + " of "
                    + session.name_of(progress_report.lane)
                    + (progress_report.available ? ", stored by a quorum, waiting for a block"
                                                 : ", not yet stored by a quorum");
    } else if (where == "deferred") {
      ++pending;
      description = "ordered, and waiting for its share; see `tally node usage`";
    } else if (where == "queue") {
      ++pending;
      description = "waiting for a batch, not accepted yet";
    }
    lines.push_back({name, where.empty() ? "?" : where, description});
  }
  session.has_found_problems |= answered < answers.size();
  if (session.json) {
    print_json(all);
    return true;
  }
  print_fitting(std::cout, {{"node"}, {"operation"}, {""}}, lines);
  std::cout << '\n';
  if (executed > 0 && executed == answered)
    std::cout << "the operation was executed on all reachable nodes\n";
  else if (executed > 0)
    std::cout << "the operation is final; the other nodes are behind\n";
  else if (pending > 0)
    std::cout << "the operation is pending; state of the mesh:\n\n";
  else if (unsure > 0 || answered == 0)
    std::cout << "the operation was not found, but not all nodes could search completely; try "
                 "again\n";
  else
    std::cout << "no reachable node has the operation: it was refused, has expired, or was "
                 "never sent\n";
  if (executed == 0 && pending > 0) return explain_why(session, {});
  return true;
}

void print(const diagnosis& diagnosis) {
  std::cout << "The mesh "
            << painted(diagnosis.healthy ? colour::green : colour::bold,
                       printable(diagnosis.verdict))
            << ".\n";
  for (const auto& finding : diagnosis.findings) {
    auto mark_colour = colour::none;
    const char* mark = "  ";
    if (finding.severity == weight::stops) {
      mark_colour = colour::red;
      mark = "!!";
    } else if (finding.severity == weight::harms) {
      mark_colour = colour::yellow;
      mark = "! ";
    }
    std::cout << painted(mark_colour, std::string(mark) + " "
                                          + (finding.node.empty() ? "mesh" : finding.node))
              << ": " << printable(finding.summary) << '\n';
    if (!finding.advice.empty()) std::cout << "     -> " << printable(finding.advice) << '\n';
  }
  if (diagnosis.findings.empty()) std::cout << "No problems found.\n";
}

json::value as_json(const diagnosis& report) {
  json::array list;
  for (const auto& each : report.findings)
    list.push_back({{"weight", to_string(each.severity)},
                    {"code", each.code},
                    {"node", each.node},
                    {"what", each.summary},
                    {"advice", each.advice}});
  return {
      {"verdict", report.verdict}, {"healthy", report.healthy}, {"findings", std::move(list)}};
}

} // namespace

bool explain_why(shell_session& session, const words& args) {
  if (args.size() > 1) return fail("usage: why [OPERATION-ID]");
  if (args.size() == 1) return explain_operation(session, args[0]);
  const auto before = gather(session);
  // Ask twice, to see whether the height grows.
  const auto again = session.client.ask_all<tree_report>(session.everyone, {}, node_timeout);
  auto facts = before;
  for (std::size_t i = 0; i < again.size(); ++i)
    if (again[i]) facts[i].tree = *again[i];
  const bool moved = highest(facts) > highest(before);
  const auto compared = compare_tables(session, before);
  auto mesh_diagnosis = diagnose(facts, moved, compared.differences);
  for (const auto& each : compared.unfinished)
    mesh_diagnosis.findings.push_back(
        make_finding(weight::note, "", "not_compared", {{"reason", each}}));
  note_missing_sandboxes(session, facts, mesh_diagnosis);
  session.has_found_problems |= !mesh_diagnosis.healthy;
  if (session.json)
    print_json(as_json(mesh_diagnosis));
  else
    print(mesh_diagnosis);
  return true;
}

bool write_dump(shell_session& session, const words& args) {
  if (args.size() != 1) return fail("usage: dump FILE");
  json::object all;
  for (const auto about : {topic::tree, topic::consensus, topic::mempool, topic::ledger,
                           topic::links, topic::contracts, topic::evidence, topic::config}) {
    const auto answers = session.client.ask_all(session.everyone, about);
    for (std::size_t i = 0; i < answers.size(); ++i) {
      auto& node = all[session.name_of(session.everyone[i])];
      if (!node.is_object()) node = json::object{};
      node.as_object()[to_string(about)] =
          answers[i] ? to_json(value(*answers[i]))
                     : json::value{{"error", answers[i].error().context}};
    }
  }
  const std::pair<topic, const char*> of_actors[] = {
      {topic::actor, "actor "}, {topic::state, "state "}, {topic::mailbox, "mailbox "}};
  for (const auto& actor : session.actors)
    for (const auto& [about, title] : of_actors) {
      const auto arguments = to_map(actor_arguments{actor});
      const auto answers = session.client.ask_all(session.everyone, about, arguments);
      for (std::size_t i = 0; i < answers.size(); ++i)
        if (answers[i])
          all[session.name_of(session.everyone[i])].as_object()[title + actor] =
              to_json(value(*answers[i]));
    }
  const auto lines = to_map(logs_arguments{.lines = 200});
  const auto logs = session.client.ask_all(session.everyone, topic::logs, lines);
  for (std::size_t i = 0; i < logs.size(); ++i)
    if (logs[i])
      all[session.name_of(session.everyone[i])].as_object()["logs"] = to_json(value(*logs[i]));
  std::ofstream out(args[0], std::ios::trunc);
  out << json::serialize(all) << '\n';
  if (!out.flush()) return fail("cannot write " + args[0]);
  if (session.json)
    print_json(json::value{{"file", args[0]}});
  else
    std::cout << "saved to " << printable(args[0])
              << " (JSON, one object for each node); it contains no keys, tokens or rows\n";
  return true;
}

} // namespace tallymesh::tally
