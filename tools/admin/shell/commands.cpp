// The table of shell commands, and the parser for command lines.
#include "tools/admin/shell/session.hpp"

#include <algorithm>
#include <charconv>
#include <iostream>

namespace tallymesh::tally {

using introspection::topic;

namespace {

bool show_help(shell_session& session, const words& args) {
  if (!args.empty()) {
    const auto* entry = find_command(args[0]);
    if (entry == nullptr) return fail("unknown command " + args[0] + "; `help` lists them");
    std::cout << painted(colour::bold, entry->name) << ' ' << entry->arguments << "\n  "
              << entry->summary << '\n';
    for (const auto& each : entry->examples)
      std::cout << "  > " << each << '\n';
    return true;
  }
  std::vector<std::vector<cell>> lines;
  for (const auto& each : shell_commands())
    lines.push_back(
        {{each.name + (each.arguments.empty() ? "" : " " + each.arguments)}, each.summary});
  print_fitting(std::cout, {{"command"}, {"what it does"}}, lines);
  std::cout << "\n`help COMMAND` shows examples. Press TAB to complete commands, actors and "
               "nodes; separate\ncommands with `;`. Start with `why`.";
  if (session.selected_nodes.size() == 1)
    std::cout << " Current node: " << session.name_of(session.selected_nodes[0])
              << "; `use all` selects all.";
  std::cout << '\n';
  return true;
}

bool use_node(shell_session& session, const words& args) {
  if (args.size() != 1) return fail("usage: use NODE|all");
  if (args[0] == "all") {
    session.selected_nodes = session.everyone;
    return true;
  }
  for (const auto each : session.everyone)
    if (session.name_of(each) == args[0]) {
      session.selected_nodes = {each};
      return true;
    }
  return fail("there is no node " + args[0]);
}

std::function<bool(shell_session&, const words&)> acts(topic about) {
  return [about](shell_session& session, const words& args) {
    return act_on_actor(session, about, args);
  };
}

std::vector<shell_command> make_commands() {
  return {
      {"why",
       "[OPERATION-ID]",
       "find out why the mesh, or an operation, makes no progress",
       {"why", "why 0123456789abcdef0123456789abcdef"},
       explain_why},
      {"mesh", "", "links and heights of all nodes", {"mesh"}, show_mesh},
      {"tree", "", "actors with state, restarts and last exit", {"tree"}, show_tree},
      {"ps",
       "[--sort mailbox|time|rate|restarts|name]",
       "actors with mailbox and processor time",
       {"ps --sort mailbox"},
       show_ps},
      {"top",
       "[--sort KEY]",
       "the same, updated live; q quits",
       {"top", "top --sort rate"},
       live_top},
      {"info",
       "ACTOR",
       "counters of an actor, with a latency histogram for each message type",
       {"info consensus"},
       show_actor},
      {"state",
       "ACTOR",
       "internal state of an actor",
       {"state mempool", "state introspector"},
       show_state},
      {"mailbox", "ACTOR", "waiting messages of an actor", {"mailbox consensus"}, show_mailbox},
      {"links",
       "",
       "connections to peers: round trip, traffic, queue, dropped frames, key",
       {"links"},
       show_links},
      {"consensus",
       "",
       "view, leader, votes, certificates, and what consensus waits for",
       {"consensus"},
       show_consensus},
      {"mempool",
       "",
       "queued operations, and the lane of each node",
       {"mempool"},
       show_mempool},
      {"ledger",
       "",
       "height, tables, size of the stores, free disk space",
       {"ledger"},
       show_ledger},
      {"contracts", "", "contracts in force and their tables", {"contracts"}, show_contracts},
      {"evidence",
       "",
       "nodes that signed contradicting statements",
       {"evidence"},
       show_evidence},
      {"config",
       "[PREFIX]",
       "all settings and where they come from",
       {"config", "config link."},
       show_config},
      {"logs",
       "[LINES] [--follow] [--level L] [--timeout 30s]",
       "recent log lines",
       {"logs 50", "logs --follow --level warning"},
       live_logs},
      {"trace",
       "ACTOR [--limit 100] [--timeout 10s]",
       "messages that an actor receives and sends",
       {"trace consensus --limit 20 --timeout 2s"},
       live_trace},
      {"watch",
       "TOPIC.FIELD [--timeout 10s]",
       "print a value whenever it changes",
       {"watch ledger.height", "watch consensus.view", "watch mempool.queued_operations"},
       live_watch},
      {"dump",
       "FILE",
       "save the state of all nodes to a file, for a bug report",
       {"dump report.json"},
       write_dump},
      {"log",
       "LEVEL [ACTOR]",
       "change the log level of one or all actors (control)",
       {"log debug consensus", "log info"},
       act_log},
      {"kill",
       "ACTOR",
       "restart an actor immediately (control)",
       {"kill mempool"},
       acts(topic::kill)},
      {"restart",
       "ACTOR",
       "restart an actor after its current work, or switch it on (control)",
       {"restart gateway"},
       acts(topic::restart)},
      {"pause",
       "ACTOR [--for 10s]",
       "pause an actor for a while (control)",
       {"pause consensus --for 5s"},
       acts(topic::pause)},
      {"resume", "ACTOR", "end a pause (control)", {"resume consensus"}, acts(topic::resume)},
      {"fault",
       "cut|heal PEER [--for 10s]",
       "cut the link to a peer for a while, or restore it (control)",
       {"fault cut coop --for 5s", "fault heal coop"},
       act_fault},
      {"use", "NODE|all", "select another node, or all", {"use coop", "use all"}, use_node},
      {"help",
       "[COMMAND]",
       "list all commands, or show one with examples",
       {"help trace"},
       show_help},
      {"quit", "", "quit (or Ctrl-D)", {"quit"}, {}},
  };
}

bool run_command(shell_session& session, words input) {
  if (input.empty()) return true;
  const auto* entry = find_command(input[0]);
  if (entry == nullptr) {
    std::string suggestion;
    for (const auto& each : shell_commands())
      if (each.name.starts_with(input[0])) suggestion = each.name;
    return fail("unknown command " + input[0]
                + (suggestion.empty() ? "; `help` lists them"
                                      : "; did you mean `" + suggestion + "`?"));
  }
  if (!entry->run) return true; // `quit`, handled by `run_line`
  input.erase(input.begin());
  return entry->run(session, input);
}

bool is_quit(const words& command_words) {
  return command_words.size() == 1
         && (command_words[0] == "quit" || command_words[0] == "exit");
}

/// Splits a line at each `;` outside quotes. A word that begins with `#` ends the line.
std::vector<words> split_commands(std::string_view line) {
  std::vector<words> out;
  bool quoted = false;
  std::size_t first = 0, at = 0;
  for (; at < line.size(); ++at) {
    if (line[at] == '"') quoted = !quoted;
    if (quoted) continue;
    const bool begins_word = at == first || line[at - 1] == ' ' || line[at - 1] == '\t';
    if (begins_word && line[at] == '#') break;
    if (line[at] != ';') continue;
    out.push_back(split_words(line.substr(first, at - first)));
    first = at + 1;
  }
  out.push_back(split_words(line.substr(first, at - first)));
  return out;
}

} // namespace

const std::vector<shell_command>& shell_commands() {
  static const auto all = make_commands();
  return all;
}

const shell_command* find_command(std::string_view name) {
  for (const auto& each : shell_commands())
    if (each.name == name) return &each;
  return nullptr;
}

bool run_line(shell_session& session, std::string_view line) {
  bool succeeded = true;
  for (const auto& each : split_commands(line)) {
    if (is_quit(each)) {
      session.has_quit = true;
      break;
    }
    if (run_command(session, each)) continue;
    // The line goes on after most failures, so that `tree; links` shows both although a node is
    // down. But after a failed or mistyped `use`, it would act on the wrong nodes.
    if (each[0] == "use" || find_command(each[0]) == nullptr) return false;
    succeeded = false;
  }
  return succeeded;
}

words split_words(std::string_view line) {
  words out;
  std::string word;
  bool in_word = false, quoted = false;
  for (const char c : line) {
    if (c == '"') {
      quoted = !quoted;
      in_word = true;
    } else if (!quoted && (c == ' ' || c == '\t' || c == '\n' || c == '\r')) {
      if (in_word) out.push_back(std::exchange(word, {}));
      in_word = false;
    } else {
      word.push_back(c);
      in_word = true;
    }
  }
  if (in_word) out.push_back(word);
  if (!out.empty() && out[0].starts_with('#')) out.clear(); // a comment in a script
  return out;
}

std::optional<std::string> take_option(words& tokens, std::string_view name) {
  const auto at = std::find(tokens.begin(), tokens.end(), name);
  if (at == tokens.end() || at + 1 == tokens.end()) return std::nullopt;
  auto value = *(at + 1);
  tokens.erase(at, at + 2);
  return value;
}

bool take_flag(words& tokens, std::string_view name) { return std::erase(tokens, name) > 0; }

std::optional<std::int64_t> duration_ms(std::string_view text) {
  std::int64_t count = 0;
  const auto [end, failed] = std::from_chars(text.data(), text.data() + text.size(), count);
  if (failed != std::errc{} || count < 0 || count > 1'000'000) return std::nullopt;
  const std::string_view unit(end, static_cast<std::size_t>(text.data() + text.size() - end));
  if (unit == "ms") return count;
  if (unit == "s" || unit.empty()) return count * 1000;
  if (unit == "min") return count * 60'000;
  return std::nullopt;
}

bool fail(const std::string& line) {
  std::cout << std::flush;
  std::cerr << "tally: " << printable(line) << '\n';
  return false;
}

json::value to_json(const value& content) {
  struct visitor {
    json::value operator()(std::monostate) const { return nullptr; }
    json::value operator()(bool each) const { return each; }
    json::value operator()(std::int64_t each) const { return each; }
    json::value operator()(const decimal& each) const { return json::string(each.to_text()); }
    json::value operator()(const std::string& each) const { return json::string(each); }
    json::value operator()(const bytes& each) const { return json::string(to_hex(each)); }
    json::value operator()(const value_list& list) const {
      json::array out;
      for (const auto& each : list)
        out.push_back(to_json(each));
      return out;
    }
    json::value operator()(const value_map& map) const {
      json::object out;
      for (const auto& [key, each] : map)
        out[key] = to_json(each);
      return out;
    }
  };
  return std::visit(visitor{}, content.data);
}

std::vector<std::string> candidates(const shell_session& session, const words& before,
                                    std::string_view text) {
  std::vector<std::string> out;
  const auto offer = [&](const std::string& each) {
    if (each.starts_with(text)) out.push_back(each);
  };
  const auto offer_nodes = [&] {
    for (const auto each : session.everyone)
      offer(session.name_of(each));
  };
  if (before.empty() || before[0] == "help") {
    for (const auto& each : shell_commands())
      offer(each.name);
    return out;
  }
  const auto* command = find_command(before[0]);
  if (command == nullptr) return out;
  if (command->arguments.starts_with("ACTOR") || (command->name == "log" && before.size() == 2))
    for (const auto& each : session.actors)
      offer(each);
  if (command->name == "log" && before.size() == 1)
    for (const auto* each : {"trace", "debug", "info", "warning", "error", "critical"})
      offer(each);
  if (before.back() == "--sort")
    for (const auto* each : {"mailbox", "time", "rate", "restarts", "name"})
      offer(each);
  if (command->name == "watch")
    for (const auto* each :
         {"consensus.view", "consensus.finalized_height", "consensus.waiting_for",
          "ledger.height", "mempool.queued_operations", "tree.height"})
      offer(each);
  if (command->name == "use") {
    offer_nodes();
    offer("all");
  }
  if (command->name == "fault") {
    if (before.size() == 1) {
      offer("cut");
      offer("heal");
    } else {
      offer_nodes();
    }
  }
  for (const auto* each : {"--sort", "--follow", "--level", "--limit", "--timeout", "--for"})
    if (text.starts_with("-") && command->arguments.find(each) != std::string::npos)
      offer(each);
  return out;
}

} // namespace tallymesh::tally
