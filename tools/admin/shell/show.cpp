// Shell commands that show the current state.
#include "tools/admin/shell/session.hpp"

#include <algorithm>
#include <ctime>
#include <iostream>
#include <span>

namespace tallymesh::tally {

using namespace introspection;

namespace {

std::string us_text(std::int64_t us) {
  char text[32];
  if (us < 0) return "-";
  if (us < 1000)
    std::snprintf(text, sizeof text, "%lld us", static_cast<long long>(us));
  else if (us < 1'000'000)
    std::snprintf(text, sizeof text, "%.1f ms", static_cast<double>(us) / 1000);
  else
    return duration_text(milliseconds(us / 1000));
  return text;
}

/// The age of the oldest message. A lower bound if not all messages have a time stamp.
std::string oldest_text(const actor_report& actor) {
  return (actor.oldest_at_least ? "> " : "") + us_text(actor.oldest_us);
}

std::string count_text(std::int64_t count) {
  return count < 0 ? "-" + grouped(static_cast<std::uint64_t>(-count))
                   : grouped(static_cast<std::uint64_t>(count));
}

/// The height is 0 while it is not known yet, after a restart.
std::string attested_text(std::int64_t height) {
  return height == 0 ? "-" : count_text(height);
}

struct actor_line {
  const actor_report* actor;
  std::string state;
  colour state_colour = colour::green;
};

actor_line line_of(const actor_report& actor) {
  if (actor.hung) return {&actor, "hung", colour::red};
  if (actor.switched_off) return {&actor, "off", colour::red};
  if (!actor.alive) return {&actor, "down", colour::red};
  if (actor.paused) return {&actor, "paused", colour::yellow};
  constexpr std::int64_t stuck_after_us = 2'000'000;
  const auto busy = actor.in_handler_us;
  if (busy > stuck_after_us && !actor.long_jobs) return {&actor, "stuck", colour::red};
  return busy > 0 ? actor_line{&actor, "busy"} : actor_line{&actor, "idle"};
}

std::string last_exit_of(const actor_report& actor) {
  const auto last = actor.last_exit;
  return last.empty() ? "-" : last;
}

void print_value(const value& content, int depth);

void print_map(const value_map& entries, int depth) {
  for (const auto& [key, each] : entries) {
    std::cout << std::string(static_cast<std::size_t>(2 * depth), ' ') << printable(key) << ':';
    print_value(each, depth + 1);
  }
}

bool is_flat(const value_list& items) {
  return std::none_of(items.begin(), items.end(), [](const value& each) {
    return each.as<value_list>() != nullptr || each.as<value_map>() != nullptr;
  });
}

void print_value(const value& content, int depth) {
  if (const auto* map = content.as<value_map>()) {
    std::cout << '\n';
    return print_map(*map, depth);
  }
  const auto* list = content.as<value_list>();
  if (list == nullptr || is_flat(*list)) {
    std::cout << ' '
              << printable(list != nullptr ? json::serialize(to_json(content))
                                           : shown(to_json(content)))
              << '\n';
    return;
  }
  std::cout << '\n';
  for (const auto& each : *list) {
    std::cout << std::string(static_cast<std::size_t>(2 * depth), ' ') << '-';
    print_value(each, depth + 1);
  }
}

std::string histogram_line(std::span<const std::int64_t> buckets) {
  static constexpr std::string_view bars = " .:-=+*#@";
  std::int64_t max_count = 0;
  for (const auto count : buckets)
    max_count = std::max(max_count, count);
  std::string out;
  for (const auto count : buckets) {
    // 8 is the last index of `bars`. We round up, so that only an empty bucket is blank.
    const auto share = max_count == 0 ? 0 : (count * 8 + max_count - 1) / max_count;
    out += bars[static_cast<std::size_t>(std::clamp<std::int64_t>(share, 0, 8))];
  }
  return out;
}

/// The quantile `share` of a histogram, as a bound of its bucket. Bucket b counts the durations
/// below 2^b us (meter.hpp). The last one counts all longer ones, so it has only a lower bound.
std::string quantile_text(std::span<const std::int64_t> buckets, double share) {
  std::int64_t all = 0, seen = 0;
  for (const auto count : buckets)
    all += count;
  for (std::size_t b = 0; b < buckets.size(); ++b) {
    seen += buckets[b];
    if (all > 0 && static_cast<double>(seen) >= share * static_cast<double>(all))
      return b + 1 < buckets.size() ? "< " + us_text(std::int64_t{1} << b)
                                    : "> " + us_text((std::int64_t{1} << b) / 2);
  }
  return "-";
}

std::string names(const shell_session& session, const std::vector<std::int64_t>& indexes) {
  std::string out;
  for (const auto index : indexes)
    out += (out.empty() ? "" : " ") + session.name_of(index);
  return out.empty() ? "-" : out;
}

void print_facts(const std::vector<std::pair<std::string, std::string>>& facts) {
  std::size_t width = 0;
  for (const auto& [name, text] : facts)
    width = std::max(width, name.size());
  for (const auto& [name, text] : facts)
    std::cout << painted(colour::bold, name) << std::string(width - name.size() + 2, ' ')
              << printable(text) << '\n';
}

void print_unanswered(const actor_report& actor) {
  std::cout << painted(colour::red, "does not answer") << ": it has been processing `"
            << printable(actor.handler) << "` for " << us_text(actor.in_handler_us) << ", "
            << actor.waiting << " messages waiting" << (actor.paused ? ", paused" : "") << '\n';
}

/// Asks an actor for its state. If it does not respond, prints what it is busy with.
bool ask_actor(shell_session& session, topic about, const value_map& arguments,
               const std::function<void(const value_map&)>& print) {
  return ask_chosen(session, about, arguments, [&](node_index, const value_map& body) {
    // If the actor does not respond, the node sends a mailbox_report instead of its state.
    // Other reports have no member `answers`, which is true by default.
    const auto mailbox = from_map<mailbox_report>(body);
    if (mailbox.answers)
      print(body);
    else
      print_unanswered(mailbox);
  });
}

} // namespace

bool is_sort_key(std::string_view text) {
  return text == "mailbox" || text == "time" || text == "rate" || text == "restarts"
         || text == "name";
}

void print_actors(std::ostream& out, shell_session& session, const tree_report& tree,
                  const std::string& sort, const tree_report* before, double seconds) {
  std::map<std::string, std::pair<std::int64_t, std::int64_t>> earlier; // handled, busy
  if (before != nullptr)
    for (const auto& each : before->actors)
      earlier[each.name] = {each.handled, each.busy_us};
  struct row {
    actor_line line;
    double rate, share;
  };
  std::vector<row> rows;
  for (const auto& listed : tree.actors) {
    session.remember_actor(listed.name);
    row actor{line_of(listed), 0, 0};
    // Without an earlier sample, the rates are averages since the start of the actor. With one,
    // a counter can have gone down because the actor has restarted, and we show 0.
    const auto age = static_cast<double>(tree.now_ms - listed.since_ms) / 1000;
    const auto interval_s = before != nullptr ? seconds : std::max(age, 0.001);
    const auto [handled, busy] = earlier[listed.name];
    actor.rate =
        static_cast<double>(std::max<std::int64_t>(listed.handled - handled, 0)) / interval_s;
    // In percent: 10,000 us of each second are 1 %.
    actor.share = static_cast<double>(std::max<std::int64_t>(listed.busy_us - busy, 0)) / 10'000
                  / interval_s;
    rows.push_back(actor);
  }
  std::stable_sort(rows.begin(), rows.end(), [&](const row& a, const row& b) {
    const auto& x = *a.line.actor;
    const auto& y = *b.line.actor;
    if (sort == "mailbox") return x.waiting > y.waiting;
    if (sort == "restarts") return x.restarts > y.restarts;
    if (sort == "rate") return a.rate > b.rate;
    if (sort == "time") return a.share > b.share;
    return sort == "name" && x.name < y.name;
  });
  std::vector<std::vector<cell>> lines;
  for (const auto& [line, rate, share] : rows) {
    const auto& actor = *line.actor;
    char rate_text[32], share_text[32];
    std::snprintf(rate_text, sizeof rate_text, "%.1f", rate);
    std::snprintf(share_text, sizeof share_text, "%.1f %%", share);
    const auto waiting = actor.waiting;
    lines.push_back({actor.name,
                     {line.state, line.state_colour},
                     {count_text(waiting), waiting > 100 ? colour::yellow : colour::none},
                     oldest_text(actor),
                     rate_text,
                     share_text,
                     count_text(actor.handled),
                     std::to_string(actor.restarts),
                     actor.handler});
  }
  print_fitting(out,
                {{"actor"},
                 {"state"},
                 {"mailbox", true},
                 {"oldest", true},
                 {"msgs/s", true},
                 {"time", true},
                 {"handled", true},
                 {"restarts", true},
                 {"handling"}},
                lines);
}

bool ask_chosen(shell_session& session, topic about, const value_map& arguments,
                const std::function<void(node_index, const value_map&)>& print) {
  const auto answers = session.client.ask_all(session.selected_nodes, about, arguments);
  bool succeeded = true;
  json::object all;
  for (std::size_t i = 0; i < answers.size(); ++i) {
    const auto& name = session.name_of(session.selected_nodes[i]);
    const auto& answer = answers[i];
    if (session.json) {
      all[name] =
          answer ? to_json(value(*answer)) : json::value{{"error", answer.error().context}};
      succeeded = succeeded && answer;
      continue;
    }
    if (answers.size() > 1)
      std::cout << (i > 0 ? "\n" : "") << painted(colour::bold, "== " + name) << '\n';
    if (answer) {
      print(session.selected_nodes[i], *answer);
      continue;
    }
    succeeded = fail(name + ": " + answer.error().context) && succeeded;
  }
  if (session.json) print_json(all);
  return succeeded;
}

bool show_tree(shell_session& session, const words&) {
  return ask_chosen<tree_report>(session, {}, [&](node_index, const tree_report& report) {
    const auto now = report.now_ms;
    const auto& process = report.process;
    // The actors of one family restart together, and follow each other in the report. A family
    // of several gets a line of its own, with its actors one level below. The family "node" is
    // the root.
    std::string previous_family;
    std::vector<std::vector<cell>> lines;
    const auto& actors = report.actors;
    for (std::size_t i = 0; i < actors.size(); ++i) {
      const auto& actor = actors[i];
      session.remember_actor(actor.name);
      const auto family_name = actor.family;
      const bool root = family_name == "node";
      const bool last_of_all = i + 1 == actors.size();
      const bool alone = std::ranges::count(actors, family_name, &actor_report::family) == 1;
      std::string branch;
      if (!root) {
        if (!alone && family_name != previous_family)
          lines.push_back(
              {std::string("|-- ") + family_name + " (restart together)", "", "", "", ""});
        const bool last_of_family = last_of_all || actors[i + 1].family != family_name;
        if (alone)
          branch = last_of_all ? "`-- " : "|-- ";
        else
          branch = last_of_family ? "|   `-- " : "|   |-- ";
      }
      previous_family = family_name;
      const auto line = line_of(actor);
      lines.push_back({branch + actor.name,
                       {line.state, line.state_colour},
                       duration_text(milliseconds(now - actor.since_ms)),
                       std::to_string(actor.restarts),
                       last_exit_of(actor)});
    }
    std::cout << painted(colour::bold, printable(report.node)) << "  pid " << process.pid
              << ", up " << duration_text(milliseconds(now - report.started_ms)) << ", height "
              << count_text(report.height) << ", memory " << bytes_text(process.resident_bytes)
              << ", " << process.descriptors << " descriptors, CPU time "
              << duration_text(milliseconds(process.cpu_ms)) << '\n';
    if (const auto halted = report.halted; !halted.empty())
      std::cout << painted(colour::red, "halted: " + printable(halted)) << '\n';
    if (report.observing)
      std::cout << painted(colour::yellow, "only observes and does not vote") << '\n';
    print_fitting(std::cout,
                  {{"actor"}, {"state"}, {"since", true}, {"restarts", true}, {"last exit"}},
                  lines);
  });
}

bool show_ps(shell_session& session, const words& command_words) {
  auto args = command_words;
  const auto sort = take_option(args, "--sort").value_or("time");
  if (!args.empty() || !is_sort_key(sort))
    return fail("usage: ps [--sort mailbox|time|rate|restarts|name]");
  return ask_chosen<tree_report>(session, {}, [&](node_index, const tree_report& report) {
    print_actors(std::cout, session, report, sort, nullptr, 0);
  });
}

bool show_actor(shell_session& session, const words& args) {
  if (args.size() != 1) return fail("usage: info ACTOR");
  return ask_chosen<actor_details>(
      session, to_map(actor_arguments{args[0]}), [&](node_index, const actor_details& report) {
        const auto line = line_of(report);
        print_facts(
            {{"actor",
              report.name + " (#" + std::to_string(report.id) + ", " + report.family + ")"},
             {"state", line.state + " since "
                           + duration_text(milliseconds(report.now_ms - report.since_ms))},
             {"restarts",
              std::to_string(report.restarts) + ", last exit: " + last_exit_of(report)},
             {"mailbox", std::to_string(report.waiting) + ", oldest " + oldest_text(report)},
             {"handled",
              count_text(report.handled) + " messages in " + us_text(report.busy_us)}});
        std::vector<std::vector<cell>> lines;
        for (const auto& kind : report.kinds) {
          const auto count = std::max<std::int64_t>(kind.count, 1);
          const auto& buckets = kind.buckets;
          lines.push_back({kind.kind, count_text(kind.count), us_text(kind.busy_us),
                           us_text(kind.busy_us / count), quantile_text(buckets, 0.5),
                           quantile_text(buckets, 0.99), "|" + histogram_line(buckets) + "|"});
        }
        if (lines.empty()) return;
        std::cout << '\n';
        // The last title is the axis of the histogram, which has one character for each bucket.
        print_fitting(std::cout,
                      {{"message"},
                       {"count", true},
                       {"time", true},
                       {"mean", true},
                       {"p50", true},
                       {"p99", true},
                       {"1us    64us    4ms    .3s"}},
                      lines);
      });
}

bool show_state(shell_session& session, const words& args) {
  if (args.size() != 1) return fail("usage: state ACTOR");
  return ask_actor(session, topic::state, to_map(actor_arguments{args[0]}),
                   [](const value_map& state) {
                     if (state.empty()) std::cout << "nothing to show\n";
                     print_map(state, 0);
                   });
}

bool show_mailbox(shell_session& session, const words& args) {
  if (args.size() != 1) return fail("usage: mailbox ACTOR");
  return ask_chosen<mailbox_report>(
      session, to_map(actor_arguments{args[0]}), [&](node_index, const mailbox_report& report) {
        std::cout << report.waiting << " waiting, oldest " << oldest_text(report) << '\n';
        if (!report.answers && report.in_handler_us > 0) print_unanswered(report);
        std::vector<std::vector<cell>> lines;
        for (const auto& kind : report.waiting_kinds)
          lines.push_back({kind.kind, count_text(kind.count)});
        if (!lines.empty())
          print_fitting(std::cout, {{"waiting messages"}, {"count", true}}, lines);
      });
}

bool show_links(shell_session& session, const words&) {
  return ask_chosen<links_report>(session, {}, [&](node_index, const links_report& report) {
    const auto now = report.now_ms;
    std::vector<std::vector<cell>> lines;
    for (const auto& peer : report.peers) {
      const bool up = peer.up;
      const auto dropped = peer.dropped_frames;
      lines.push_back({peer.peer,
                       {up ? "up" : "down", up ? colour::green : colour::red},
                       duration_text(milliseconds(now - peer.since_ms)),
                       us_text(peer.round_trip_us),
                       bytes_text(peer.bytes_in),
                       bytes_text(peer.bytes_out),
                       bytes_text(peer.queue_bytes),
                       {count_text(dropped), dropped > 0 ? colour::yellow : colour::none},
                       peer.address,
                       peer.key.substr(0, 12)});
    }
    print_fitting(std::cout,
                  {{"peer"},
                   {"link"},
                   {"since", true},
                   {"round trip", true},
                   {"in", true},
                   {"out", true},
                   {"queue", true},
                   {"dropped", true},
                   {"address"},
                   {"key"}},
                  lines);
    for (const auto& each : report.operators)
      std::cout << "operator " << printable(each.name) << " (" << printable(each.role)
                << ") from " << printable(each.address) << '\n';
  });
}

bool show_mesh(shell_session& session, const words&) {
  const auto trees = session.client.ask_all<tree_report>(session.everyone);
  const auto links = session.client.ask_all<links_report>(session.everyone);
  if (session.json) {
    json::object all;
    for (std::size_t i = 0; i < links.size(); ++i)
      all[session.name_of(session.everyone[i])] =
          links[i] ? to_json(to_map(*links[i]))
                   : json::value{{"error", links[i].error().context}};
    print_json(all);
    return true;
  }
  std::vector<column> columns{{"node"}, {"height", true}};
  for (const auto each : session.everyone)
    columns.push_back({"to " + session.name_of(each)});
  std::vector<std::vector<cell>> lines;
  for (std::size_t i = 0; i < links.size(); ++i) {
    auto& line = lines.emplace_back();
    line.emplace_back(session.name_of(session.everyone[i]));
    line.emplace_back(trees[i] ? count_text(trees[i]->height) : "-");
    if (!links[i]) {
      line.resize(columns.size(), {"?", colour::red});
      continue;
    }
    std::map<std::string, const link_report*> peers;
    for (const auto& each : links[i]->peers)
      peers[each.peer] = &each;
    for (const auto each : session.everyone) {
      const auto at = peers.find(session.name_of(each));
      if (at == peers.end()) {
        line.emplace_back(".");
        continue;
      }
      const bool up = at->second->up;
      const auto trip = at->second->round_trip_us;
      if (up)
        line.emplace_back(trip < 0 ? "up" : us_text(trip), colour::green);
      else
        line.emplace_back("down", colour::red);
    }
  }
  print_fitting(std::cout, columns, lines);
  for (std::size_t i = 0; i < links.size(); ++i)
    if (!links[i])
      std::cout << painted(colour::red, session.name_of(session.everyone[i]) + ": "
                                            + printable(links[i].error().context))
                << '\n';
  return true;
}

bool show_consensus(shell_session& session, const words&) {
  return ask_actor(session, topic::consensus, {}, [&](const value_map& body) {
    const auto report = from_map<consensus_report>(body);
    if (const auto halted = report.halted_why; !halted.empty())
      std::cout << painted(colour::red, "halted: " + printable(halted)) << '\n';
    const auto waits = report.waiting_for;
    std::string mode = "votes";
    if (report.halted)
      mode = "halted";
    else if (report.observing)
      mode = "observes only";
    else if (report.catching_up)
      mode = "catches up";
    print_facts(
        {{"view", std::to_string(report.view) + ", leader " + session.name_of(report.leader)
                      + ", entered " + duration_text(milliseconds(report.in_view_ms)) + " ago"},
         {"height", "final " + count_text(report.finalized_height) + ", executed "
                        + count_text(report.executed_height) + ", attested by a quorum "
                        + attested_text(report.attested_height)},
         {"work", report.work_for_ms ? "for " + duration_text(milliseconds(*report.work_for_ms))
                                           + "; nullifies in "
                                           + duration_text(milliseconds(std::max<std::int64_t>(
                                               report.nullify_in_ms.value_or(0), 0)))
                                     : "none"},
         {"waits for", waits.empty() ? "nothing" : waits},
         {"quorum", std::to_string(report.quorum) + " of " + std::to_string(report.nodes)
                        + "; views given up: " + std::to_string(report.views_given_up)},
         {"mode", mode},
         report.voter
             ? std::pair<std::string, std::string>{"followed by",
                                                   report.subscribers.empty()
                                                       ? "no observer"
                                                       : names(session, report.subscribers)}
             : std::pair<std::string, std::string>{
                 "follows", report.source ? session.name_of(*report.source) : "no voter"}});
    std::vector<std::vector<cell>> lines;
    for (const auto& each : report.views)
      lines.push_back(
          {std::to_string(each.view), session.name_of(each.leader),
           each.proposal.empty() ? "-" : each.proposal, names(session, each.notarize),
           names(session, each.nullify), names(session, each.finalize),
           std::string(each.notarized ? "notarized " : "")
               + (each.nullified ? "nullified " : "") + (each.finalized ? "final" : "")});
    if (!lines.empty()) {
      std::cout << '\n';
      print_fitting(std::cout,
                    {{"view", true},
                     {"leader"},
                     {"proposal"},
                     {"notarize"},
                     {"nullify"},
                     {"finalize"},
                     {"certificates"}},
                    lines);
    }
    lines.clear();
    for (const auto& peer : report.peers) {
      const bool up = peer.up;
      lines.push_back(
          {session.name_of(peer.node),
           {up ? "up" : "down", up ? colour::green : colour::red},
           peer.heard_ms ? duration_text(milliseconds(*peer.heard_ms)) + " ago" : "never",
           std::to_string(peer.view),
           count_text(peer.finalized_height),
           attested_text(peer.attested_height),
           peer.differs_at ? cell("differs at " + std::to_string(*peer.differs_at), colour::red)
                           : cell("same")});
    }
    std::cout << '\n';
    print_fitting(std::cout,
                  {{"peer"},
                   {"link"},
                   {"heard", true},
                   {"view", true},
                   {"final", true},
                   {"attested", true},
                   {"execution"}},
                  lines);
  });
}

bool show_mempool(shell_session& session, const words&) {
  return ask_actor(session, topic::mempool, {}, [&](const value_map& body) {
    const auto report = from_map<mempool_report>(body);
    print_facts(
        {{"waiting", count_text(report.queued_operations) + " operations, "
                         + bytes_text(report.queued_bytes) + " (of "
                         + count_text(report.max_queued_operations) + ", "
                         + bytes_text(report.max_queued_bytes) + "), oldest "
                         + duration_text(milliseconds(report.oldest_queued_ms))},
         {"own lane", std::to_string(report.own_unfinal_batches) + " of "
                          + std::to_string(report.lane_window)
                          + " batches sealed and not final"},
         {"fetching", std::to_string(report.missing) + " missing, "
                          + std::to_string(report.fetches) + " requested; consensus is waiting"
                          + " for " + std::to_string(report.wants) + " cuts"},
         {"refused", count_text(report.dropped) + " messages or parts"}});
    std::vector<std::vector<cell>> lines;
    for (const auto& each : report.lanes)
      lines.push_back({session.name_of(each.node), count_text(each.stored),
                       count_text(each.available), count_text(each.final),
                       each.forked ? cell("forked", colour::red) : cell("")});
    std::cout << '\n';
    print_fitting(std::cout,
                  {{"lane of"}, {"stored", true}, {"at a quorum", true}, {"final", true}, {""}},
                  lines);
  });
}

bool show_ledger(shell_session& session, const words&) {
  return ask_chosen<ledger_report>(session, {}, [&](node_index, const ledger_report& report) {
    const auto& disk = report.disk;
    const auto& archive = report.archive;
    const auto days = disk.days_until(0);
    const auto time = report.time_ms;
    print_facts(
        {{"height",
          count_text(report.height) + ", view " + std::to_string(report.view)
              + (time > 0 ? ", " + duration_text(milliseconds(report.now_ms - time)) + " ago"
                          : "")},
         {"block", report.block},
         {"execution", report.execution},
         {"stores", "ledger " + bytes_text(disk.ledger_bytes) + ", batches "
                        + bytes_text(disk.batches_bytes) + ", votes "
                        + bytes_text(disk.votes_bytes) + ", archive "
                        + bytes_text(disk.archive_bytes) + ", audit "
                        + bytes_text(disk.audit_bytes)},
         {"archive", archive.segments == 0
                         ? "empty"
                         : "up to height " + count_text(archive.height) + ", "
                               + bytes_text(archive.size_bytes)
                               + " (segments: " + count_text(archive.segments) + ")"},
         {"backup",
          disk.last_backup_ms
              ? duration_text(milliseconds(report.now_ms - *disk.last_backup_ms)) + " ago"
              : "none"},
         {"growth",
          !disk.bytes_per_day
              ? "not known in the first hour"
              : bytes_text(*disk.bytes_per_day) + " a day"
                    + (days < disk.max_days ? " (days left: " + count_text(days) + ")" : "")},
         {"disk", bytes_text(disk.free_bytes.value_or(0)) + " free of "
                      + bytes_text(disk.total_bytes.value_or(0)) + " at " + disk.directory}});
    std::vector<std::vector<cell>> lines;
    for (const auto& each : report.tables)
      lines.push_back({each.table, count_text(each.records)});
    if (lines.empty()) return;
    std::cout << '\n';
    print_fitting(std::cout, {{"table"}, {"records", true}}, lines);
  });
}

bool show_contracts(shell_session& session, const words&) {
  return ask_chosen<
      contracts_report>(session, {}, [&](node_index, const contracts_report& report) {
    std::vector<std::vector<cell>> lines;
    for (const auto& each : report.contracts) {
      std::string tables;
      for (const auto& table : each.tables)
        tables += (tables.empty() ? "" : " ") + table;
      const auto digest = each.digest;
      lines.push_back({each.contract, std::to_string(each.version),
                       digest.empty() ? "built in" : digest.substr(0, 12), tables});
    }
    print_fitting(std::cout, {{"contract"}, {"version", true}, {"digest"}, {"tables"}}, lines);
  });
}

bool show_evidence(shell_session& session, const words&) {
  return ask_chosen<evidence_report>(
      session, {}, [&](node_index, const evidence_report& report) {
        std::vector<std::vector<cell>> lines;
        for (const auto& each : report.evidence)
          lines.push_back({each.node, each.first, each.first_digest, each.second,
                           each.second_digest, std::to_string(each.position)});
        if (lines.empty())
          std::cout << "none\n";
        else
          print_fitting(std::cout,
                        {{"node"}, {"signed"}, {"digest"}, {"and"}, {"digest"}, {"at", true}},
                        lines);
      });
}

bool show_config(shell_session& session, const words& args) {
  return ask_chosen<config_report>(session, {}, [&](node_index, const config_report& report) {
    std::vector<std::vector<cell>> lines;
    for (const auto& each : report.values) {
      const auto key = each.key;
      if (!args.empty() && !key.starts_with(args[0])) continue;
      lines.push_back({key, each.value.empty() ? "-" : each.value, each.origin});
    }
    print_fitting(std::cout, {{"key"}, {"value"}, {"from"}}, lines);
  });
}

} // namespace tallymesh::tally
