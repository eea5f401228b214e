#include "tools/lab/faults/language/script.hpp"

#include <algorithm>
#include <set>

namespace tallymesh::faults {

std::string_view to_string(check kind) {
  static constexpr std::string_view names[] = {
      "no_divergence",  "no_lost_ack", "no_double_vote",  "exactly_once", "balances_zero",
      "bounded_memory", "converged",   "all_acked_final", "quiet"};
  static_assert(std::size(names) == check_count);
  return names[static_cast<std::size_t>(kind)];
}

std::string_view to_string(verb kind) {
  static constexpr std::string_view names[] = {
      "partition",     "one way",    "cut",       "link",       "kill",       "start",
      "stop",          "continue",   "disk",      "clock",      "flood",      "byzantine",
      "lose vote log", "restore",    "wipe",      "checkpoint", "kill_actor", "pause_actor",
      "crash",         "power loss", "add",       "remove",     "rekey",      "recover",
      "heal",          "live",       "converged", "quiet"};
  return names[static_cast<std::size_t>(kind)];
}

bool changes_members(verb kind) {
  return kind == verb::add || kind == verb::remove || kind == verb::rekey;
}

bool makes_faulty(verb kind) {
  return kind == verb::byzantine || kind == verb::lose_vote_log || kind == verb::restore
         || kind == verb::wipe;
}

std::string_view to_string(disk_fault kind) {
  switch (kind) {
  case disk_fault::full:
    return "full";
  case disk_fault::eio:
    return "eio";
  case disk_fault::torn:
    return "torn";
  case disk_fault::slow:
    break;
  }
  return "slow";
}

std::string_view to_string(flood_of kind) {
  static constexpr std::string_view names[] = {"operations", "garbage", "strangers",
                                               "slow_readers"};
  return names[static_cast<std::size_t>(kind)];
}

std::string_view to_string(byzantine_habit habit) {
  static constexpr std::string_view names[] = {"twin",       "rogue",     "liar",   "withhold",
                                               "equivocate", "fork lane", "babble", "replay",
                                               "hoard",      "mute"};
  return names[static_cast<std::size_t>(habit)];
}

std::vector<party> unnamed_nodes(std::uint16_t count) {
  static constexpr const char* tiers[] = {"level1", "level2", "level3", "service"};
  std::vector<party> nodes;
  for (std::uint16_t i = 0; i < count; ++i)
    nodes.push_back({"n" + std::to_string(i + 1), tiers[i % std::size(tiers)], i});
  return nodes;
}

std::vector<const call*> script::calls() const {
  std::vector<const call*> all;
  for (const auto& each : setup)
    all.push_back(&each);
  for (const auto& statement : statements)
    for (const auto& each : statement.puts.calls)
      all.push_back(&each);
  return all;
}

bool script::expects(check kind) const {
  return std::any_of(statements.begin(), statements.end(), [&](const auto& each) {
    return std::find(each.checks.begin(), each.checks.end(), kind) != each.checks.end();
  });
}

duration script::settle_within() const {
  duration max_wait{0};
  for (const auto& each : statements)
    if (each.type == statement::kind::within) max_wait = std::max(max_wait, each.when);
  return max_wait;
}

static void add_named(const node_set& nodes, std::set<std::uint16_t>& to) {
  for (const auto& each : nodes)
    if (each.kind == node_selector::scope::node) to.insert(each.number);
}

std::vector<std::uint16_t> script::byzantine(std::optional<byzantine_habit> habit) const {
  std::set<std::uint16_t> found;
  for (const auto& each : statements)
    if (each.does.kind == verb::byzantine && (!habit || each.does.habit == *habit))
      add_named(each.does.sets.front(), found);
  return {found.begin(), found.end()};
}

std::vector<std::uint16_t> script::named_by(verb kind) const {
  std::set<std::uint16_t> found;
  for (const auto& each : statements)
    if (each.does.kind == kind) add_named(each.does.sets.front(), found);
  return {found.begin(), found.end()};
}

/// Added nodes do not count, because a removal can come into force before a new node has caught
/// up. But a removal waits if fewer than 4 voters would stay.
int script::fewest_voters() const {
  const int first = founders();
  return std::max(std::min(first, 4), first - static_cast<int>(named_by(verb::remove).size()));
}

std::vector<std::uint16_t> script::unreliable() const {
  std::set<std::uint16_t> found;
  for (const auto& each : statements)
    if (makes_faulty(each.does.kind)) add_named(each.does.sets.front(), found);
  return {found.begin(), found.end()};
}

std::vector<std::uint16_t> script::nodes_of(const load& load) const {
  std::set<std::uint16_t> found;
  add_named(load.at, found);
  for (const auto& each : load.at)
    for (std::uint16_t i = 0; each.kind == node_selector::scope::all && i < nodes; ++i)
      found.insert(i);
  return {found.begin(), found.end()};
}

std::optional<std::uint16_t> script::home_of(const load& load) const {
  const auto excluded = byzantine();
  for (const auto each : nodes_of(load))
    if (std::find(excluded.begin(), excluded.end(), each) == excluded.end()) return each;
  return std::nullopt;
}

std::string script::text() const {
  std::string out;
  for (const auto& each : about)
    out += "# " + each + '\n';
  out += "name   \"" + name + "\"\nnodes  n1..n" + std::to_string(nodes) + "\nseed   "
         + std::to_string(seed) + '\n';
  for (const auto& each : contracts)
    out += "contract \"" + each + "\"\n";
  for (const auto& each : declarations)
    out += each + '\n';
  for (const auto& each : statements)
    if (!each.is_assertion()) out += each.text + '\n';
  out += "at " + duration_text(heal) + " heal\n";
  for (const auto& each : statements)
    if (each.is_assertion()) out += each.text + '\n';
  return out;
}

std::vector<timed_act> timeline(const script& script) {
  std::vector<timed_act> acts;
  for (const auto& each : script.statements) {
    if (each.type == statement::kind::link) acts.push_back({duration(0), &each.does, &each});
    if (each.type == statement::kind::at) acts.push_back({each.when, &each.does, &each});
    if (each.type == statement::kind::every)
      // Without `from`, the first repetition comes after one period, and not at time 0.
      for (auto at = each.from.value_or(each.when);
           at < script.heal && (!each.until || at <= *each.until); at += each.when)
        acts.push_back({at, &each.does, &each});
  }
  std::stable_sort(acts.begin(), acts.end(),
                   [](const auto& a, const auto& b) { return a.when < b.when; });
  return acts;
}

std::string duration_text(duration time) {
  const auto us = time.count();
  const auto in = [&](std::int64_t unit, const char* name) {
    return std::to_string(us / unit) + name;
  };
  if (us == 0) return "0s";
  if (us % 3'600'000'000 == 0) return in(3'600'000'000, "h");
  if (us % 60'000'000 == 0) return in(60'000'000, "min");
  if (us % 1'000'000 == 0) return in(1'000'000, "s");
  if (us % 1'000 == 0) return in(1'000, "ms");
  return in(1, "us");
}

// --- explanations

static std::string in_words(const node_set& set) {
  using scope = node_selector::scope;
  std::string text;
  for (std::size_t i = 0; i < set.size(); ++i) {
    if (!text.empty()) text += ", ";
    const auto& selector = set[i];
    switch (selector.kind) {
    case scope::node: {
      auto last = i;
      // A run of consecutive nodes is written as "n1 to n4", or as "n1, n2" if it has only two.
      while (last + 1 < set.size() && set[last + 1].kind == scope::node
             && set[last + 1].number == set[last].number + 1)
        ++last;
      text += "n" + std::to_string(selector.number + 1);
      if (last > i)
        text += (last == i + 1 ? ", n" : " to n") + std::to_string(set[last].number + 1);
      i = last;
      break;
    }
    case scope::all:
      text += "every node";
      break;
    case scope::leader:
      text += "the current leader";
      break;
    case scope::killed:
      text += "every node that is down";
      break;
    case scope::stopped:
      text += "every stopped node";
      break;
    case scope::random:
      text += selector.number == 1 ? "a random node"
                                   : std::to_string(selector.number) + " random nodes";
    }
  }
  return text;
}

static std::string percent(std::uint64_t ppm) {
  auto text = std::to_string(ppm / 10'000);
  if (const auto rest = ppm % 10'000) {
    // One percent is 10,000 ppm. Adding that keeps the leading zeros of the four decimals.
    auto digits = std::to_string(10'000 + rest).substr(1);
    digits.erase(digits.find_last_not_of('0') + 1);
    text += "." + digits;
  }
  return text + " %";
}

static std::string in_words(const line_quality& quality) {
  auto text =
      "messages take " + duration_text(quality.min_delay)
      + (quality.max_delay != quality.min_delay ? " to " + duration_text(quality.max_delay)
                                                : "");
  if (quality.lost_ppm > 0) text += ", " + percent(quality.lost_ppm) + " are lost";
  if (quality.duplicated_ppm > 0)
    text += ", " + percent(quality.duplicated_ppm) + " arrive twice";
  if (quality.bytes_per_s > 0)
    text += ", at most " + std::to_string(quality.bytes_per_s) + " bytes a second";
  return text;
}

static std::string in_words(flood_of kind) {
  switch (kind) {
  case flood_of::operations:
    return " operations";
  case flood_of::garbage:
    return " messages of random bytes";
  case flood_of::strangers:
    return " clients with unknown keys";
  case flood_of::slow_readers:
    return " clients that do not read their answers";
  }
  return {};
}

static std::string in_words(byzantine_habit habit) {
  switch (habit) {
  case byzantine_habit::twin:
    return "runs twice with the same key, each instance connected to other nodes";
  case byzantine_habit::rogue:
    return "makes several proposals for a view, some of them stale or invalid";
  case byzantine_habit::liar:
    return "sends a false status and wrong answers";
  case byzantine_habit::withhold:
    return "announces batches but does not deliver them";
  case byzantine_habit::equivocate:
    return "sends different votes to different nodes";
  case byzantine_habit::fork_lane:
    return "makes two batches with the same number";
  case byzantine_habit::babble:
    return "sends damaged and impossible messages";
  case byzantine_habit::replay:
    return "sends old messages of all nodes again";
  case byzantine_habit::hoard:
    return "completes certificates early and shows them only to some nodes";
  case byzantine_habit::mute:
    break;
  }
  return "is silent";
}

static std::string in_words(const act& action) {
  const auto first = action.sets.empty() ? std::string() : in_words(action.sets.front());
  // In the order of `disk_fault` and of `crash_point`.
  static constexpr const char* disks[] = {"is full", "fails with an I/O error",
                                          "writes only half of the data and fails", "is slow"};
  static constexpr const char* point_names[] = {"before commit ", "after commit ",
                                                "before message ", "after message "};
  switch (action.kind) {
  case verb::partition: {
    std::string text;
    for (const auto& side : action.sets)
      text += (text.empty() ? "" : " | ") + in_words(side);
    return "partition: " + text;
  }
  case verb::one_way:
    return "nothing from " + first + " reaches " + in_words(action.sets[1]);
  case verb::cut:
    return action.sets.size() > 1
               ? "the lines between " + first + " and " + in_words(action.sets[1]) + " are cut"
               : first + ": cut off from all other nodes";
  case verb::line:
    return "from " + first + " to " + in_words(action.sets[1]) + " " + in_words(action.quality);
  case verb::kill:
    return first + ": killed";
  case verb::start:
    return first + ": started";
  case verb::stop:
    return first + ": stopped, with open connections";
  case verb::resume:
    return first + ": continues";
  case verb::disk:
    return first + ": the disk " + disks[static_cast<int>(action.disk)];
  case verb::clock:
    return first + ": the clock jumps by " + (action.time_span.count() < 0 ? "-" : "+")
           + duration_text(action.time_span.count() < 0 ? -action.time_span : action.time_span);
  case verb::flood:
    return first + ": receives " + std::to_string(action.rate_per_s) + in_words(action.flood)
           + " a second";
  case verb::byzantine:
    return first + ": " + in_words(action.habit);
  case verb::lose_vote_log:
    return first + ": crashes and loses its votes";
  case verb::restore:
    return first + ": crashes, and its disk gets back its content from "
           + duration_text(action.time_span)
           + (action.with_votes ? ", with the old votes" : ", without the votes");
  case verb::wipe:
    return first + ": crashes and loses all its data";
  case verb::checkpoint:
    return first + ": orders a checkpoint";
  case verb::kill_actor:
    return first + ": its actor " + action.actor + " is killed";
  case verb::pause_actor:
    return first + ": its actor " + action.actor + " is paused";
  case verb::crash_at:
    return first + ": crashes " + point_names[static_cast<int>(action.crashes_at)]
           + std::to_string(action.count) + " from now";
  case verb::power_loss:
    return "all nodes lose power";
  case verb::add:
    return first + ": admitted as a voter, and started";
  case verb::remove:
    return first + ": removed from the mesh";
  case verb::rekey:
    return first + ": gets new keys";
  case verb::recover:
    return first + ": their operators recover the mesh, and the others accept the plan";
  case verb::live:
    return "an operation submitted from now on is acknowledged within "
           + duration_text(action.time_span);
  case verb::converged:
    return "within " + duration_text(action.time_span)
           + " every running node reaches the height that the highest one has now";
  case verb::quiet:
    return "within " + duration_text(action.time_span) + " no node has any work left";
  case verb::heal:
    break;
  }
  return "everything works again";
}

std::string describe(const call& call, const script& script) {
  return script.parties[call.author].name + " calls " + call.contract + '.' + call.action;
}

static std::string in_words(const load& load) {
  const auto rate = std::to_string(load.rate_per_s);
  if (load.makes_calls()) return "rounds of these calls, " + rate + " a second:";
  return rate + " operations a second of " + std::to_string(load.size_bytes) + " bytes, "
         + (load.is_shared ? "each submitted under one id to " : "submitted to ")
         + in_words(load.at);
}

std::string explain(const script& script) {
  using kind = statement::kind;
  std::string text = script.name + "\n";
  for (const auto& each : script.about)
    text += "  " + each + '\n';
  text += "  " + std::to_string(script.nodes) + " nodes, of which "
          + std::to_string(script.faulty()) + " may be faulty\n";
  const auto line = [&](const std::string& head, const std::string& tail) {
    text +=
        "  " + head + std::string(head.size() < 22 ? 22 - head.size() : 1, ' ') + tail + '\n';
  };
  for (std::size_t i = 0; i < script.parties.size(); ++i) {
    const auto& [name, tier, node] = script.parties[i];
    const auto number = "n" + std::to_string(node + 1);
    if (name != number)
      line(name, tier + (i < script.nodes ? ", is " : ", hosted by ") + number);
  }
  for (const auto& each : script.contracts)
    line("contract", each);
  for (const auto& each : script.setup)
    line("before the start", describe(each, script));
  for (const auto& statement : script.statements) {
    auto tail = in_words(statement.does);
    if (statement.does.lasting) tail += ", for " + duration_text(*statement.does.lasting);
    if (statement.type == kind::link) line("from the start", tail);
    if (statement.type == kind::at) line("at " + duration_text(statement.when), tail);
    if (statement.type == kind::load)
      line(duration_text(statement.puts.from) + " to "
               + duration_text(statement.puts.until.value_or(script.heal)),
           in_words(statement.puts));
    for (const auto& each : statement.puts.calls)
      line("", "  " + describe(each, script));
    if (statement.type == kind::every)
      line("every " + duration_text(statement.when),
           tail + (statement.from ? ", from " + duration_text(*statement.from) : "")
               + (statement.until ? ", until " + duration_text(*statement.until) : ""));
  }
  line("at " + duration_text(script.heal), "healing: all lines work, all nodes run");
  for (const auto& each : script.statements) {
    std::string checks;
    for (const auto check : each.checks)
      checks += (checks.empty() ? "" : ", ") + std::string(to_string(check));
    if (each.type == kind::always) line("always", checks);
    if (each.type == kind::within) line("then within " + duration_text(each.when), checks);
    if (each.type == kind::after_idle) line("idle for " + duration_text(each.when), checks);
  }
  return text;
}

} // namespace tallymesh::faults
