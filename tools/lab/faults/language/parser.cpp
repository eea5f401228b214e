#include "tools/lab/faults/language/parser.hpp"

#include "messages/base/bytes.hpp"
#include "tools/lab/faults/language/words.hpp"

#include <algorithm>
#include <map>

namespace tallymesh::faults {

namespace {

class parser {
public:
  parser(std::string_view text, std::string file) : text_(text) {
    script_.file = std::move(file);
  }

  result<script> read();

private:
  using kind = statement::kind;

  void read_line(std::string_view line);
  void read_line_of_words(words& words);
  void read_header(words& words, std::string_view keyword);
  void read_contract(words& words);
  void read_node(words& words);
  void read_party(words& words);
  call read_call(words& words, call_arguments common);
  void add_call_to_load(words& words);
  void read_statement(words& words, kind type);
  void read_checks(words& words, statement& into);
  void read_load(words& words, load& into);
  void read_quality(words& words, line_quality& into, bool may_last);
  act read_act(words& words);
  void read_act_about(words& words, act& into);
  void read_actor(words& line, act& fault);
  void read_faulty(words& words, act& into);
  void read_partition(words& words, act& into);
  void read_disk(words& words, act& into);
  void read_flood(words& words, act& into);
  void read_crash(words& words, act& into);
  void read_lasting(words& words, act& into);
  void add_heal(words& words, duration when);
  duration observed_until(const statement& parsed) const;
  void finish();
  void check_byzantine();
  void check_members();
  void check_calls();
  void check_balances_can_be_read();
  void fail(std::size_t line, std::size_t column, const std::string& text);

  std::string_view text_;
  script script_;
  std::size_t line_ = 0;
  bool has_name_ = false, has_nodes_ = false, has_heal_ = false;
  std::optional<error> problem_;
};

void parser::fail(std::size_t line, std::size_t column, const std::string& text) {
  if (!problem_)
    problem_ = make_error(errc::bad_config, script_.file + ':' + std::to_string(line) + ':'
                                                + std::to_string(column) + ": " + text);
}

result<script> parser::read() {
  if (text_.size() > script_limits::script_bytes)
    return make_error(errc::too_large, script_.file + ": longer than "
                                           + std::to_string(script_limits::script_bytes)
                                           + " bytes: split it into several scripts");
  for (std::size_t at = 0; at < text_.size() && !problem_;) {
    const auto end = std::min(text_.find('\n', at), text_.size());
    ++line_;
    read_line(text_.substr(at, end - at));
    at = end + 1;
  }
  if (!problem_) finish();
  if (problem_) return *problem_;
  return std::move(script_);
}

void parser::read_line(std::string_view line) {
  if (line.size() > script_limits::line_bytes)
    return fail(line_, 1,
                "longer than " + std::to_string(script_limits::line_bytes)
                    + " bytes: split this line");
  // The comment lines at the top describe the script.
  if (script_.statements.empty() && !has_nodes_ && line.starts_with("#")) {
    line.remove_prefix(std::min(line.find_first_not_of("# "), line.size()));
    if (!line.empty()) script_.about.emplace_back(line);
    return;
  }
  words words(line, script_);
  if (!words.failed() && !words.at_end()) {
    read_line_of_words(words);
    if (!words.failed()) words.expect_end("");
  }
  if (words.failed()) fail(line_, words.column(), words.problem());
}

void parser::read_line_of_words(words& words) {
  const std::initializer_list<std::string_view> keywords{
      "name", "nodes", "seed", "node",  "party",  "contract", "setup", "link",
      "load", "call",  "at",   "every", "always", "within",   "after"};
  const auto keyword = keywords.begin()[words.one_of("a statement", keywords)];
  if (words.failed()) return;
  if (keyword == "name" || keyword == "nodes" || keyword == "seed")
    return read_header(words, keyword);
  if (!has_nodes_)
    return words.fail_here("which nodes are there? write 'nodes n1..n4' before this line");
  if (script_.statements.size() == script_limits::statements)
    return words.fail_here("more than " + std::to_string(script_limits::statements)
                           + " statements: split the script");
  if (keyword == "contract") return read_contract(words);
  if (keyword == "call") return add_call_to_load(words);
  if (keyword == "link") return read_statement(words, kind::link);
  if (keyword == "load") return read_statement(words, kind::load);
  if (keyword == "at") return read_statement(words, kind::at);
  if (keyword == "every") return read_statement(words, kind::every);
  if (keyword == "always") return read_statement(words, kind::always);
  if (keyword == "within") return read_statement(words, kind::within);
  if (keyword == "after") return read_statement(words, kind::after_idle);
  // Only `node`, `party` and `setup` remain. They are no statements, so we keep their text for
  // `script::text`.
  if (keyword == "node") read_node(words);
  if (keyword == "party") read_party(words);
  if (keyword == "setup") script_.setup.push_back(read_call(words, {}));
  script_.declarations.emplace_back(words.text());
}

void parser::read_header(words& words, std::string_view keyword) {
  const auto once = [&](bool& seen) {
    if (seen) words.fail_here("a second " + std::string(keyword) + ": leave one");
    seen = true;
  };
  if (keyword == "name") {
    once(has_name_);
    script_.name = words.quoted("\"leader killed\"");
  } else if (keyword == "nodes") {
    once(has_nodes_);
    script_.nodes = words.mesh_size();
    script_.parties = unnamed_nodes(script_.nodes);
    script_.nodes_line = line_;
    script_.nodes_column = words.last_column();
  } else {
    script_.seed = words.number("42", 0, UINT64_MAX / 2);
  }
}

void parser::read_contract(words& words) {
  const auto& path = script_.contracts.emplace_back(words.quoted("\"orders.lua\""));
  if (path.empty() || path.size() > script_limits::path_bytes)
    words.fail_here("write the path of a file, with at most "
                    + std::to_string(script_limits::path_bytes) + " bytes");
}

std::string read_tier(words& words) {
  const std::initializer_list<std::string_view> tiers{"level1", "level2", "level3", "service"};
  return std::string(tiers.begin()[words.one_of("a tier", tiers)]);
}

void parser::read_node(words& words) {
  const auto number = words.node();
  auto& node = script_.parties[number];
  // `unnamed_nodes` has named the nodes n1, n2 and so on, so another name comes from an earlier
  // `node` line.
  if (node.name != "n" + std::to_string(number + 1))
    words.fail_here("this node is called " + node.name + " already: leave one name");
  node = {words.new_name(), read_tier(words), number};
}

void parser::read_party(words& words) {
  party hosted{words.new_name(), read_tier(words)};
  words.expect("at", "'at' and the node that hosts it");
  hosted.node = words.node();
  script_.parties.push_back(std::move(hosted));
}

call parser::read_call(words& words, call_arguments common) {
  const auto author = words.author();
  const auto called = words.word("orders.start");
  const auto dot = called.find('.');
  call parsed{line_, author, called.substr(0, dot), called.substr(dot + 1), std::move(common)};
  if (dot == called.npos || !is_name(parsed.contract, /*underscores=*/true)
      || parsed.action.empty())
    words.fail_here("write CONTRACT.ACTION, such as orders.start");
  while (!words.failed() && !words.at_end())
    words.argument(parsed.arguments);
  return parsed;
}

void parser::add_call_to_load(words& words) {
  auto* above = script_.statements.empty() ? nullptr : &script_.statements.back();
  if (!above || above->type != kind::load || !above->puts.makes_calls())
    return words.fail_here("a call belongs to a load: write 'load calls rate 5/s' above it, or "
                           "'setup' to call once");
  above->puts.calls.push_back(read_call(words, above->puts.common_arguments));
  // The calls belong to the statement of their load, so a reduced script keeps or loses both.
  above->text += '\n' + std::string(words.text());
}

void parser::read_statement(words& words, kind type) {
  statement statement;
  statement.type = type;
  statement.line = line_;
  statement.text = std::string(words.text());
  statement.column = words.first_column();
  switch (type) {
  case kind::link:
    statement.does.kind = verb::line;
    statement.does.sets.push_back(words.set());
    statement.does.sets.push_back(words.set());
    read_quality(words, statement.does.quality, /*may_last=*/false);
    break;
  case kind::load:
    read_load(words, statement.puts);
    break;
  case kind::at:
    statement.when = words.time("5s");
    if (words.take("heal")) return add_heal(words, statement.when);
    statement.does = read_act(words);
    break;
  case kind::every:
    statement.when = words.time("500ms");
    if (!words.failed() && statement.when < duration(1000))
      words.fail_here("too often: write 1ms at least");
    if (words.take("from")) statement.from = words.time("1s");
    if (words.take("until")) statement.until = words.time("9s");
    if (words.next_is("heal")) words.fail_next("healing happens once: write 'at T heal'");
    statement.does = read_act(words);
    break;
  case kind::always:
    read_checks(words, statement);
    break;
  case kind::within:
    statement.when = words.time("15s");
    words.expect("after", "'after heal'");
    words.expect("heal", "'heal'");
    read_checks(words, statement);
    break;
  case kind::after_idle:
    words.expect("idle", "'idle', a time and checks, such as 'after idle 5s quiet'");
    statement.when = words.time("5s");
    read_checks(words, statement);
    break;
  }
  if (words.failed()) return;
  if ((type == kind::at || type == kind::every) && has_heal_)
    return words.fail_here("this comes after healing: write it above 'at "
                           + duration_text(script_.heal) + " heal'");
  script_.statements.push_back(std::move(statement));
}

void parser::add_heal(words& words, duration when) {
  if (has_heal_) return words.fail_here("a second heal: leave one, at the end");
  has_heal_ = true;
  script_.heal = when;
}

void parser::read_checks(words& words, statement& into) {
  do {
    into.checks.push_back(words.one_value_of(
        "a check", {check::no_divergence, check::no_lost_ack, check::no_double_vote,
                    check::exactly_once, check::balances_zero, check::bounded_memory,
                    check::converged, check::all_acked_final, check::quiet}));
    if (words.failed()) return;
    const auto added = into.checks.back();
    // Each check fits only some kinds of statement, and the error names one that does.
    const auto name = std::string(to_string(added));
    const bool is_timed = added == check::converged || added == check::all_acked_final;
    const auto advice =
        is_timed ? "write 'within 60s after heal " + name + "'" : "write 'always " + name + "'";
    if (into.type != kind::after_idle && added == check::quiet)
      return words.fail_here("quiet needs idleness: write 'after idle 5s quiet'");
    if (into.type == kind::always && is_timed)
      return words.fail_here(name + " cannot hold always: " + advice);
    if (into.type == kind::after_idle && added != check::quiet)
      return words.fail_here("after idle only quiet is checked: " + advice);
  } while (words.take(",") || !words.at_end());
}

void parser::read_load(words& words, load& into) {
  const bool makes_calls = words.take("calls");
  if (!makes_calls) into.at = words.set();
  for (const auto& each : into.at)
    if (each.kind != node_selector::scope::node && each.kind != node_selector::scope::all)
      words.fail_here("a load goes to nodes by name: write n1..n4 or *");
  into.is_shared = !makes_calls && words.take("shared");
  if (into.is_shared && script_.nodes_of(into).size() < 2)
    words.fail_here("one node shares nothing: write two nodes or more, such as {n1 n2}");
  words.expect("rate", "'rate' and how many a second, such as 'rate 50/s'");
  into.rate_per_s = words.rate("50/s", script_limits::rate_per_s);
  if (!makes_calls && words.take("size"))
    into.size_bytes = words.size("256B", script_limits::size_bytes);
  if (words.take("from")) into.from = words.time("2s");
  if (words.take("until")) into.until = words.time("9s");
  if (makes_calls && words.take("with"))
    while (!words.failed() && !words.at_end())
      words.argument(into.common_arguments);
  words.expect_end(makes_calls
                       ? "after the rate may stand from, until and with, in this order"
                       : "after the rate may stand size, from and until, in this order");
}

/// `may_last`: a `for` may follow, which the caller reads.
void parser::read_quality(words& words, line_quality& into, bool may_last) {
  bool any = false;
  while (!words.failed() && !words.at_end()) {
    if (words.take("delay"))
      words.times("5ms..40ms", into.min_delay, into.max_delay);
    else if (words.take("loss"))
      into.lost_ppm = words.parts_per_million("1%");
    else if (words.take("duplicate"))
      into.duplicated_ppm = words.parts_per_million("0.5%");
    else if (words.take("slow"))
      into.bytes_per_s = words.byte_rate("64KiB/s", script_limits::byte_rate);
    else if (any && may_last && words.next_is("for"))
      break;
    else
      // This word is none of the four, so the call fails with a message that lists them.
      words.one_of("how the line is", {"delay", "loss", "duplicate", "slow"});
    any = true;
  }
  if (!any) words.one_of("how the line is", {"delay", "loss", "duplicate", "slow"});
}

act parser::read_act(words& words) {
  act action;
  struct meaning {
    std::string_view first_word;
    verb kind;
    byzantine_habit habit = {};
  };
  static constexpr meaning meanings[] = {
      {"partition", verb::partition},
      {"one", verb::one_way},
      {"cut", verb::cut},
      {"link", verb::line},
      {"kill", verb::kill},
      {"start", verb::start},
      {"stop", verb::stop},
      {"continue", verb::resume},
      {"disk", verb::disk},
      {"clock", verb::clock},
      {"flood", verb::flood},
      {"lose", verb::lose_vote_log},
      {"kill_actor", verb::kill_actor},
      {"crash", verb::crash_at},
      {"power", verb::power_loss},
      {"live", verb::live},
      {"converged", verb::converged},
      {"quiet", verb::quiet},
      {"restore", verb::restore},
      {"add", verb::add},
      {"remove", verb::remove},
      {"rekey", verb::rekey},
      {"recover", verb::recover},
      {"pause_actor", verb::pause_actor},
      {"wipe", verb::wipe},
      {"checkpoint", verb::checkpoint},
      {"twin", verb::byzantine, byzantine_habit::twin},
      {"rogue", verb::byzantine, byzantine_habit::rogue},
      {"liar", verb::byzantine, byzantine_habit::liar},
      {"withhold", verb::byzantine, byzantine_habit::withhold},
      {"equivocate", verb::byzantine, byzantine_habit::equivocate},
      {"fork", verb::byzantine, byzantine_habit::fork_lane},
      {"babble", verb::byzantine, byzantine_habit::babble},
      {"replay", verb::byzantine, byzantine_habit::replay},
      {"hoard", verb::byzantine, byzantine_habit::hoard},
      {"mute", verb::byzantine, byzantine_habit::mute},
  };
  std::vector<std::string_view> first_words;
  for (const auto& each : meanings)
    first_words.push_back(each.first_word);
  const auto& meant = meanings[words.one_of("what happens", first_words)];
  if (words.failed()) return action;
  action.kind = meant.kind;
  action.habit = meant.habit;
  if (action.habit == byzantine_habit::fork_lane) words.expect("lane", "'fork lane' and nodes");
  read_act_about(words, action);
  return action;
}

void parser::read_act_about(words& words, act& action) {
  switch (action.kind) {
  case verb::partition:
    read_partition(words, action);
    break;
  case verb::one_way:
    words.expect("way", "'one way {n1} -> {n2 n3}'");
    action.sets.push_back(words.set());
    words.expect("->", "'->' and who hears nothing from them any more");
    action.sets.push_back(words.set());
    break;
  case verb::cut:
    action.sets.push_back(words.set());
    if (!words.at_end() && !words.next_is("for")) action.sets.push_back(words.set());
    break;
  case verb::line:
    action.sets.push_back(words.set());
    action.sets.push_back(words.set());
    read_quality(words, action.quality, /*may_last=*/true);
    break;
  case verb::disk:
    read_disk(words, action);
    break;
  case verb::clock:
    action.sets.push_back(words.set());
    action.time_span = words.signed_time("+1h");
    break;
  case verb::flood:
    read_flood(words, action);
    break;
  case verb::lose_vote_log:
    words.expect("vote", "'lose vote log' and a node");
    words.expect("log", "'lose vote log' and a node");
    read_faulty(words, action);
    break;
  case verb::restore:
    read_faulty(words, action);
    words.expect("from", "'from' and when the copy is made, such as 'restore n3 from 4s'");
    action.time_span = words.time("4s");
    action.with_votes = words.take("with");
    if (action.with_votes) words.expect("votes", "'with votes'");
    break;
  case verb::kill_actor:
  case verb::pause_actor:
    return read_actor(words, action);
  case verb::crash_at:
    read_crash(words, action);
    break;
  case verb::power_loss:
    words.expect("loss", "'power loss'");
    if (words.take("of")) words.expect("all", "'power loss of all'");
    break;
  case verb::live:
  case verb::converged:
  case verb::quiet:
    words.expect("within", "'within' and a time, such as 'live within 4s'");
    action.time_span = words.time("4s");
    return;
  case verb::byzantine:
  case verb::wipe:
    read_faulty(words, action);
    break;
  case verb::add:
  case verb::remove:
  case verb::rekey:
    action.sets.push_back(words.set());
    if (action.sets[0].size() != 1 || action.sets[0][0].kind != node_selector::scope::node)
      words.fail_here("a decision is about one node: write n5");
    return;
  case verb::recover:
  case verb::checkpoint:
    action.sets.push_back(words.set());
    return;
  default: // kill, start, stop, continue
    action.sets.push_back(words.set());
  }
  read_lasting(words, action);
}

/// Only a running node knows the names of its actors, so they are checked there.
void parser::read_actor(words& line, act& fault) {
  fault.sets.push_back(line.set());
  fault.actor = line.word("consensus");
  if (fault.kind == verb::kill_actor) return;
  line.expect("for", "'for' and a time, such as 'pause_actor n1 mempool for 2s'");
  fault.lasting = line.time("2s");
  if (*fault.lasting < std::chrono::milliseconds(100)
      || *fault.lasting > std::chrono::seconds(60))
    line.fail_here("a node pauses an actor for 100ms to 60s");
}

void parser::read_faulty(words& words, act& action) {
  action.sets.push_back(words.set());
  for (const auto& each : action.sets.front())
    if (each.kind != node_selector::scope::node)
      words.fail_here("who counts as faulty must be known by name: write n3");
}

void parser::read_partition(words& words, act& action) {
  action.sets.push_back(words.set());
  if (words.next_is("->")) {
    words.fail_next("a partition cuts both ways: write 'one way {n1} -> {n2}' or '|'");
    return;
  }
  words.expect("|", "'|' and the other side, such as 'partition {n1} | {n2..n4}'");
  do
    action.sets.push_back(words.set());
  while (words.take("|"));
  std::map<std::uint16_t, int> seen;
  for (const auto& side : action.sets)
    for (const auto& each : side) {
      if (each.kind != node_selector::scope::node) continue;
      ++seen[each.number];
      if (seen[each.number] == 2)
        words.fail_here("n" + std::to_string(each.number + 1)
                        + " stands on two sides: leave it on one");
    }
}

void parser::read_disk(words& words, act& action) {
  action.sets.push_back(words.set());
  action.disk =
      words.one_value_of("what is wrong with the disk", {disk_fault::full, disk_fault::eio,
                                                         disk_fault::torn, disk_fault::slow});
}

void parser::read_flood(words& words, act& action) {
  action.sets.push_back(words.set());
  words.expect("with",
               "'with operations', 'with garbage', 'with strangers' or 'with slow_readers'");
  action.flood =
      words.one_value_of("what comes", {flood_of::operations, flood_of::garbage,
                                        flood_of::strangers, flood_of::slow_readers});
  words.expect("rate", "'rate' and how many a second, such as 'rate 500/s'");
  action.rate_per_s = words.rate("500/s", script_limits::rate_per_s);
  if (!words.failed() && !words.next_is("for")) words.fail_next("for how long? write 'for 2s'");
}

void parser::read_crash(words& words, act& action) {
  action.sets.push_back(words.set());
  using enum crash_point;
  const bool is_before = words.one_of("a moment", {"before", "after"}) == 0;
  if (words.one_of("a point", {"persist", "send"}) == 0)
    action.crashes_at = is_before ? before_persist : after_persist;
  else
    action.crashes_at = is_before ? before_send : after_send;
  if (!words.at_end() && !words.next_is("for")) action.count = words.number("3", 1, 100'000);
}

void parser::read_lasting(words& words, act& action) {
  if (!words.take("for")) return;
  action.lasting = words.time("4s");
  using enum verb;
  for (const auto each : {start, resume, lose_vote_log, byzantine})
    if (action.kind == each)
      words.fail_here(std::string("'") + std::string(to_string(action.kind))
                      + "' is done at once: leave 'for' away");
}

// --- checks of the whole script

static duration first_time(const statement& parsed) {
  return parsed.type == statement::kind::every ? parsed.from.value_or(parsed.when)
                                               : parsed.when;
}

/// When a check before healing ends at the latest; 0 for other statements.
duration parser::observed_until(const statement& parsed) const {
  const auto does = parsed.does.kind;
  if (does != verb::live && does != verb::converged && does != verb::quiet) return {};
  const bool once = parsed.type == statement::kind::at;
  return (once ? parsed.when : parsed.until.value_or(script_.heal)) + parsed.does.time_span;
}

void parser::finish() {
  if (!has_nodes_) return fail(line_ + 1, 1, "no nodes: write 'nodes n1..n4'");
  if (!has_name_) return fail(line_ + 1, 1, "no name: write 'name \"what happens\"'");
  if (!has_heal_)
    return fail(line_ + 1, 1, "the script does not end in healing: write 'at 12s heal'");
  std::size_t repetitions = 0;
  for (const auto& parsed_statement : script_.statements) {
    if (parsed_statement.type == statement::kind::at && parsed_statement.when >= script_.heal)
      return fail(parsed_statement.line, 1,
                  "this comes after healing at " + duration_text(script_.heal)
                      + ": write an earlier time");
    if (parsed_statement.does.kind == verb::restore
        && parsed_statement.does.time_span >= first_time(parsed_statement))
      return fail(parsed_statement.line, 1,
                  "at " + duration_text(first_time(parsed_statement)) + " there is no copy of "
                      + duration_text(parsed_statement.does.time_span)
                      + " yet: write an earlier time after 'from'");
    if (const auto until = observed_until(parsed_statement); until > script_.heal)
      return fail(parsed_statement.line, 1,
                  "this is looked at until " + duration_text(until) + ", and after healing at "
                      + duration_text(script_.heal)
                      + " it holds anyway: write a shorter time, or heal later");
    if (parsed_statement.type == statement::kind::every)
      // An upper bound, which ignores `from` and `until`.
      repetitions += static_cast<std::size_t>(script_.heal / parsed_statement.when) + 1;
    if (parsed_statement.type == statement::kind::load
        && parsed_statement.puts.from >= script_.heal)
      return fail(parsed_statement.line, 1,
                  "this load begins after healing at " + duration_text(script_.heal)
                      + ": write an earlier time");
    if (parsed_statement.type == statement::kind::load && parsed_statement.puts.is_shared
        && !script_.home_of(parsed_statement.puts))
      return fail(
          parsed_statement.line, 1,
          "all nodes of this load are Byzantine, so nothing is guaranteed: add another");
    if (repetitions > script_limits::repetitions)
      return fail(parsed_statement.line, 1,
                  "repeated more than " + std::to_string(script_limits::repetitions)
                      + " times before healing: write a longer time");
  }
  if (!script_.expects(check::converged))
    return fail(line_ + 1, 1,
                "nothing says that the mesh recovers: write 'within 60s after heal converged'");
  check_members();
  check_byzantine();
  check_calls();
  check_balances_can_be_read();
}

/// Whether the node is honest and a member from the start to the end.
bool is_always_there(const script& script, std::uint16_t node) {
  return node < script.founders() && std::ranges::count(script.byzantine(), node) == 0
         && std::ranges::count(script.named_by(verb::remove), node) == 0;
}

void parser::check_calls() {
  for (const auto& each : script_.statements)
    if (each.type == kind::load && each.puts.makes_calls() && each.puts.calls.empty())
      return fail(
          each.line, 1,
          "this load has no calls: write them below it, such as 'call n1 orders.start'");
  for (const auto* each : script_.calls())
    if (!is_always_there(script_, script_.parties[each->author].node))
      return fail(
          each->line, 1,
          "the node of this party is Byzantine, added or removed, so the call may get no "
          "answer: write another party");
}

void parser::check_balances_can_be_read() {
  const auto asking = std::ranges::find_if(script_.statements, [](const auto& each) {
    return std::ranges::count(each.checks, check::balances_zero) > 0;
  });
  if (asking == script_.statements.end()) return;
  if (script_.calls().empty())
    return fail(asking->line, 1,
                "balances_zero has nothing to check: write 'load calls' and calls that settle");
  for (std::uint16_t i = 0; i < script_.nodes; ++i)
    if (script_.parties[i].tier == "level1" && is_always_there(script_, i)) return;
  fail(asking->line, 1,
       "only level 1 reads all balances: give an honest node this tier, as in 'node n1 hq "
       "level1'");
}

/// Plays the script's `add`, `remove` and `rekey` through, and refuses those that are
/// impossible at their time.
void parser::check_members() {
  // Added nodes have the highest numbers, so the founders are the first ones, and `next` is the
  // number that the next added node must have.
  auto next = script_.founders();
  std::vector<bool> votes(next, true);
  votes.resize(script_.nodes);
  for (const auto& scheduled : timeline(script_)) {
    const auto verb = scheduled.does->kind;
    if (!changes_members(verb)) continue;
    const auto node = scheduled.does->sets[0][0].number;
    if (verb == verb::add && node != next)
      return fail(scheduled.origin->line, 1,
                  "new nodes get the next number: add the last nodes, each once and in order");
    if (verb == verb::add) ++next;
    if (verb != verb::add && !votes[node])
      return fail(scheduled.origin->line, 1,
                  "this node is no voter at that time: write another one");
    votes[node] = verb != verb::remove;
    if (script_.founders() < 4 || std::ranges::count(votes, true) < 4)
      return fail(scheduled.origin->line, 1,
                  "a mesh that changes needs 4 voters at all times: write more nodes");
  }
}

/// With more than f faulty nodes nothing is guaranteed.
void parser::check_byzantine() {
  const auto unreliable = script_.unreliable();
  if (unreliable.size() <= script_.faulty()) return;
  // The error says how many nodes the script needs: 3f + 1 voters for its f faulty nodes, plus
  // the added and removed nodes, which `fewest_voters` does not count.
  for (const auto& each : script_.statements)
    if (makes_faulty(each.does.kind))
      return fail(each.line, 1,
                  std::to_string(unreliable.size()) + " faulty nodes of "
                      + std::to_string(script_.fewest_voters()) + ", and the mesh bears "
                      + std::to_string(script_.faulty()) + ": write 'nodes n1..n"
                      + std::to_string(3 * unreliable.size() + 1 + script_.nodes
                                       - script_.fewest_voters())
                      + "' or fewer of them");
}

} // namespace

result<script> parse_script(std::string_view text, std::string file) {
  return parser(text, std::move(file)).read();
}

} // namespace tallymesh::faults
