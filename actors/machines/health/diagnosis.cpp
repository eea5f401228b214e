#include "actors/machines/health/diagnosis.hpp"

#include "actors/machines/health/fatal_line.hpp"

#include <algorithm>
#include <map>
#include <set>

namespace tallymesh::health {

using introspection::account_usage_report, introspection::usage_report;

namespace {

constexpr std::int64_t stuck_us =
    2'000'000; ///< time in one handler, or waiting, that counts as a problem
constexpr std::int64_t low_disk_bytes =
    256'000'000; ///< free bytes on the disk that cause a warning
constexpr std::int64_t disk_warning_days = 30, disk_alarm_days = 7, max_backup_days = 7;
constexpr std::int64_t max_silence_ms = 5000;       ///< idle nodes report every second
constexpr std::int64_t max_queued_ms = 15'000;      ///< far more than the wait for a batch
constexpr std::int64_t restart_note_ms = 3'600'000; ///< how long a restart is reported
constexpr std::int64_t heavy_gas_per_second = 20'000'000, heavy_bytes_per_second = 1'000'000;

std::string list_nodes(const std::vector<std::pair<std::string, std::string>>& nodes) {
  std::string names;
  for (const auto& [node, why] : nodes)
    names += (names.empty() ? "" : ", ") + node + " (" + why + ")";
  return names;
}

/// Findings with a lower rank are listed first.
int rank_of(weight severity) {
  if (severity == weight::stops) return 0;
  return severity == weight::harms ? 1 : 2;
}

/// The code of the finding for a copy that is not in sync. Several causes share one code.
std::string_view code_of(const introspection::copy_report& copy) {
  const auto& cause = copy.cause;
  if (copy.is_comparison)
    return cause == "rows_differ" ? "comparison_differs" : "comparison_missing";
  if (cause == "rows_differ") return "sync_differs";
  if (cause == "silent" || cause == "stopped" || cause == "not_started") return "sync_stopped";
  if (cause == "failing" || cause == "flapping") return "sync_failing";
  if (cause == "paused_deletes") return "sync_paused";
  if (copy.state == "behind") return "sync_late";
  return copy.state == "waiting" ? "sync_stuck" : "sync_unverified";
}

class diagnoser {
public:
  diagnoser(const std::vector<node_facts>& nodes, bool moved,
            const std::vector<table_difference>& differences)
      : nodes_(nodes), moved_(moved), differences_(differences) {}

  diagnosis examine() {
    check_twins();
    for (const auto& each : nodes_)
      if (each.is_voter)
        check_node(each);
      else
        check_observer(each);
    check_usage();
    check_open_erasures();
    check_copies();
    check_history();
    check_fences();
    check_links();
    check_tables();
    check_heights();
    judge();
    std::stable_sort(
        out_.findings.begin(), out_.findings.end(),
        [](const auto& a, const auto& b) { return rank_of(a.severity) < rank_of(b.severity); });
    return std::move(out_);
  }

private:
  void add(weight severity, const std::string& node, std::string_view code,
           finding::parameter_list with = {}) {
    out_.findings.push_back(make_finding(severity, node, code, std::move(with)));
  }

  /// Finds nodes that run twice with the same key. A node that has seen both processes itself
  /// is believed. If the accused node only reports what peers have told it, f+1 voters must
  /// have told it, so that a faulty one cannot frame it.
  void check_twins() {
    const std::size_t faulty =
        (std::ranges::count(nodes_, true, &node_facts::is_voter) - 1) / 3;
    std::map<std::string, std::set<std::string>> witnesses;
    std::set<std::string> seen_directly;
    for (const auto& each : nodes_)
      for (const auto& twin : each.links.twins) {
        const auto &name = twin.node, &witness = twin.witness;
        // A node can report what it has seen itself, or what it was told about itself. Anything
        // else is hearsay about a third node.
        if (witness != each.name && name != each.name) continue;
        witnesses[name].insert(witness);
        if (witness == each.name) seen_directly.insert(name);
      }
    for (const auto& each : nodes_) {
      const auto& names = witnesses[each.name];
      if (names.empty()) continue;
      const std::size_t voters = std::ranges::count_if(
          nodes_, [&](const auto& x) { return x.is_voter && names.contains(x.name); });
      const bool is_proven = seen_directly.contains(each.name) || voters > faulty;
      if (is_proven) twins_.insert(each.name);
      add(is_proven ? weight::stops : weight::note, each.name,
          is_proven ? "runs_twice" : "said_to_run_twice", {{"witness", *names.begin()}});
    }
  }

  void check_node(const node_facts& facts) {
    if (!facts.reachable) return check_absent_node(facts);
    const auto& halted = facts.tree.halted;
    const auto& awaited = facts.tree.awaited_recovery;
    if (!halted.empty()) {
      lost_.push_back({facts.name, "halted"});
      add(weight::stops, facts.name, "halted", {{"reason", halted}});
    } else if (awaited) {
      lost_.push_back({facts.name, "waits for a recovery"});
      add(weight::stops, facts.name, "awaits_recovery",
          {{"height", awaited->height}, {"plan", awaited->plan}, {"source", awaited->source}});
    } else if (facts.tree.observing) {
      lost_.push_back({facts.name, "only observes"});
      add(weight::stops, facts.name, "observing", {{"reason", facts.tree.observing_why}});
    } else if (facts.silent_ms > max_silence_ms) {
      lost_.push_back({facts.name, "silent"});
      add(weight::stops, facts.name, "silent", {{"for_ms", facts.silent_ms}});
    } else if (const auto why = stuck_core(facts); !why.empty()) {
      lost_.push_back({facts.name, why});
    }
    if (!awaited && facts.tree.bootstrapping) add(weight::harms, facts.name, "bootstrapping");
    check_actors(facts);
    check_disk(facts);
    check_mempool(facts);
    if (const auto& clock = facts.tree.clock; !clock.empty())
      add(weight::harms, facts.name, "wrong_clock", {{"reason", clock}});
    check_evidence(facts);
    check_expiries(facts);
    check_keys(facts);
    check_erasure(facts);
    check_upgrade(facts);
    if (const auto& problem = facts.tree.audit_problem; !problem.empty())
      add(weight::harms, facts.name, "audit_log_failing", {{"reason", problem}});
  }

  /// An observer gets the same findings as a voter, but none of them stops the mesh.
  void check_observer(const node_facts& facts) {
    check_node(facts);
    std::erase_if(lost_, [&](const auto& each) { return each.first == facts.name; });
    for (auto& each : out_.findings)
      if (each.node == facts.name && each.severity == weight::stops)
        each.severity = weight::harms;
  }

  void check_expiries(const node_facts& facts) {
    for (const auto& each : facts.tree.expiring) {
      const auto &account = each.account, &day = each.day;
      if (!account.empty())
        add(weight::note, facts.name, "token_expires", {{"account", account}, {"day", day}});
      else if (each.expired)
        add(weight::harms, facts.name, "certificate_expired", {{"day", day}});
      else
        add(weight::note, facts.name, "certificate_expires", {{"day", day}});
    }
    for (const auto& each : facts.tree.stale_tokens)
      add(weight::note, facts.name, "token_stale",
          {{"account", each.account}, {"day", each.day}});
  }

  void check_erasure(const node_facts& facts) {
    const auto& now = facts.tree.erasure;
    if (now.rows > 0) add(weight::note, facts.name, "erasure_rows", {{"rows", now.rows}});
    if (!now.lack_of_space.empty())
      add(weight::harms, facts.name, "erasure_lacks_space", {{"reason", now.lack_of_space}});
    else if (now.awaits_archive)
      add(weight::note, facts.name, "erasure_awaits_archive", {});
    else if (now.awaits_backup)
      add(weight::note, facts.name, "erasure_awaits_backup", {});
    else if (now.is_rewriting)
      add(weight::note, facts.name, "erasure_rewrites",
          {{"percent", now.copied_percent}, {"files", now.files}});
    else if (now.files > 0 && now.rows == 0)
      add(weight::note, facts.name, "erasure_waits", {});
  }

  /// All nodes read the open erasures from the same tables, so the newest report is enough.
  void check_open_erasures() {
    const auto newest =
        std::ranges::max_element(nodes_, {}, [](const node_facts& x) { return x.tree.height; });
    if (newest == nodes_.end()) return;
    for (const auto& open : newest->tree.open_erasures) {
      add(weight::note, "", "erasure_open",
          {{"operation", open.operation}, {"places", open.waiting}, {"for_ms", open.age_ms}});
      if (!open.excepted.empty())
        add(weight::note, "", "erasure_excepts",
            {{"operation", open.operation}, {"places", open.excepted}});
    }
  }

  void check_upgrade(const node_facts& facts) {
    const auto& now = facts.tree.upgrade;
    if (now.unsupported_version > 0)
      add(weight::harms, facts.name, "release_lacks_version",
          {{"release", now.release}, {"version", now.unsupported_version}});
    for (const auto& peer : now.incompatible) // any peer can claim this
      add(weight::note, facts.name, peer.is_newer ? "release_too_old" : "release_too_new",
          {{"release", now.release}, {"peer", peer.node}, {"other", peer.release}});
    if (!now.lack_of_space.empty())
      add(weight::harms, facts.name, "conversion_lacks_space", {{"reason", now.lack_of_space}});
    else if (now.files > 0)
      add(weight::note, facts.name, "converting",
          {{"percent", now.converted_percent}, {"files", now.files}});
  }

  /// Several nodes can know the same copy, and it gets one finding.
  void check_copies() {
    std::set<std::tuple<std::string, std::string, bool>> seen;
    std::set<std::string> silent_nodes;
    for (const auto& facts : nodes_)
      for (const auto& copy : facts.tree.copies)
        if (copy.cause == "node_silent")
          silent_nodes.insert(copy.node);
        else if (seen.emplace(copy.account, copy.name, copy.is_comparison).second)
          check_copy(copy);
    // A node that is not reachable has a finding already.
    for (const auto& facts : nodes_)
      if (facts.reachable && silent_nodes.contains(facts.name))
        add(weight::note, facts.name, "copies_unknown");
  }

  void check_copy(const introspection::copy_report& copy) {
    if (copy.cause == "loading") return;
    add(copy.needs_person ? weight::harms : weight::note, copy.node, code_of(copy),
        {{"name", copy.name},
         {"account", copy.account},
         {"cause", copy.cause},
         {"for_ms", copy.age_ms}});
  }

  /// All nodes count the same keys, so the first one that has findings is enough.
  void check_keys(const node_facts& facts) {
    if (facts.tree.encryption.empty() || has_seen_keys_) return;
    has_seen_keys_ = true;
    for (const auto& field : facts.tree.encryption) {
      if (field.lost > 0)
        add(weight::note, "", "keys_lost", {{"field", field.field}, {"keys", field.lost}});
      for (const auto& each : field.nodes) {
        const auto note = [&](std::string_view code, std::int64_t keys) {
          if (keys > 0)
            add(weight::note, "", code,
                {{"reader", each.node}, {"field", field.field}, {"keys", keys}});
        };
        note("only_reader", each.alone);
        note("keys_missing", each.missing);
      }
    }
  }

  void check_evidence(const node_facts& facts) {
    for (const auto& node : nodes_)
      if (std::ranges::count(facts.tree.contradicting, node.name) > 0
          && accused_.insert(node.name).second)
        add(weight::harms, node.name, "contradicts",
            {{"node", node.name}, {"witness", facts.name}});
  }

  void check_absent_node(const node_facts& facts) {
    if (facts.refuses_key) {
      unasked_.push_back({facts.name, "refuses this operator key"});
      return add(weight::harms, facts.name, "key_refused");
    }
    switch (facts.process) {
    case process_state::stopped:
      lost_.push_back({facts.name, "stopped by a signal"});
      return add(weight::stops, facts.name, "process_stopped");
    case process_state::absent:
      if (has_error_code(facts.last_log_line, errc::storage)) {
        lost_.push_back({facts.name, "its disk failed"});
        return add(weight::stops, facts.name, "disk_failed", {{"reason", facts.last_log_line}});
      }
      lost_.push_back({facts.name, "not running"});
      if (facts.last_log_line.empty()) return add(weight::stops, facts.name, "not_running");
      return add(weight::stops, facts.name, "crashed", {{"reason", facts.last_log_line}});
    default:
      break;
    }
    check_unreachable_node(facts);
  }

  /// A node that cannot be reached from here may still be connected to the others.
  void check_unreachable_node(const node_facts& facts) {
    if (facts.trouble.empty()) { // nobody has asked it; only the link is known
      lost_.push_back({facts.name, "cannot be reached"});
      return add(weight::stops, facts.name, "disconnected");
    }
    std::size_t lost = 0, asked = 0;
    for (const auto& each : nodes_)
      for (const auto& link : each.links.peers)
        if (link.peer == facts.name) {
          ++asked;
          if (!link.up) ++lost;
        }
    const auto seen = asked == 0 ? std::string()
                                 : "; " + std::to_string(lost) + " of " + std::to_string(asked)
                                       + " nodes have no link to it";
    // A missing link alone does not show which end has failed. So the node counts as lost only
    // if at least half of the nodes that list it have no link to it.
    const bool is_lost = asked > 0 && lost * 2 >= asked;
    if (is_lost)
      lost_.push_back({facts.name, "cannot be reached"});
    else
      unasked_.push_back({facts.name, "cannot be reached from here"});
    add(is_lost ? weight::stops : weight::harms, facts.name,
        is_lost ? "unreachable" : "unreachable_from_here", {{"reason", facts.trouble + seen}});
  }

  /// Why a core actor of this node is blocked; empty if none is.
  static std::string stuck_core(const node_facts& facts) {
    for (const auto& actor : facts.tree.actors) {
      if (actor.family != "core actors") continue;
      const auto& name = actor.name;
      if (actor.paused) return name + " is paused";
      if (!actor.alive) return name + " is down";
      if (actor.hung) return name + " hangs";
      if (actor.in_handler_us > stuck_us) return name + " is stuck";
    }
    return "";
  }

  void check_actors(const node_facts& facts) {
    std::set<std::string> switched_off; // families
    for (const auto& actor : facts.tree.actors) {
      const auto& name = actor.name;
      const bool core = actor.family == "core actors";
      const auto severity = core ? weight::stops : weight::harms;
      const auto busy = actor.in_handler_us, oldest = actor.oldest_us;
      // `at_least` says that `for_ms` is only a lower bound, because not all waiting messages
      // have a time stamp.
      const finding::parameter_list mailbox = {{"actor", name},
                                               {"messages", actor.waiting},
                                               {"at_least", actor.oldest_at_least},
                                               {"for_ms", oldest / 1000}};
      if (actor.hung)
        add(severity, facts.name, "actor_hung", mailbox);
      else if (actor.switched_off) {
        if (switched_off.insert(actor.family).second)
          add(severity, facts.name, "actor_switched_off",
              {{"actor", name}, {"reason", actor.last_exit}});
      } else if (!actor.alive)
        add(severity, facts.name, "actor_down", {{"actor", name}, {"reason", actor.last_exit}});
      else if (actor.paused)
        add(severity, facts.name, "actor_paused", mailbox);
      else if (actor.long_jobs) // the two delays below are normal for it
        continue;
      else if (busy > stuck_us)
        add(severity, facts.name, "actor_stuck",
            {{"actor", name}, {"handler", actor.handler}, {"for_ms", busy / 1000}});
      else if (oldest > stuck_us)
        add(weight::harms, facts.name, "actor_overloaded", mailbox);
    }
    note_restarts(facts);
  }

  /// Core actors restart together, so they get one line.
  void note_restarts(const node_facts& facts) {
    std::set<std::string> reported;
    for (const auto& actor : facts.tree.actors) {
      const auto restarts = actor.restarts;
      const auto& family = actor.family;
      const bool is_recent = actor.since_ms > facts.tree.now_ms - restart_note_ms;
      if (restarts == 0 || !is_recent || !reported.insert(family).second) continue;
      const bool core = family == "core actors";
      add(weight::note, facts.name, core ? "core_restarted" : "actor_restarted",
          {{"actor", actor.name}, {"times", restarts}, {"reason", actor.last_exit}});
    }
  }

  /// Also checks the backup, the checkpoint, the history and the archive.
  void check_disk(const node_facts& facts) {
    const auto& disk = facts.ledger.disk;
    const auto room = disk.free_bytes.value_or(-1);
    if (room >= 0 && room < low_disk_bytes)
      add(weight::harms, facts.name, "disk_low",
          {{"megabytes", room / 1'000'000}, {"directory", disk.directory}});
    else if (const auto days = disk.days_until(0); days < disk_warning_days)
      add(days < disk_alarm_days ? weight::harms : weight::note, facts.name, "disk_fills",
          {{"days", days}, {"megabytes", disk.bytes_per_day.value_or(0) / 1'000'000}});
    else if (disk.days_until_no_rewrite() < disk_warning_days
             && !facts.tree.erasure.is_rewriting)
      add(weight::note, facts.name, "disk_tight",
          {{"megabytes", disk.rewrite_bytes() / 1'000'000}, {"free", room / 1'000'000}});
    const auto backup_age_ms =
        facts.ledger.now_ms - disk.last_backup_ms.value_or(facts.ledger.now_ms);
    if (const auto days = backup_age_ms / 86'400'000; days > max_backup_days)
      add(weight::note, facts.name, "backup_old", {{"days", days}});
    const auto& archive = facts.ledger.archive;
    if (const auto& checkpoint = facts.ledger.checkpoint; checkpoint.differs > 0)
      add(weight::harms, facts.name, "checkpoint_differs", {{"height", checkpoint.differs}});
    else if (checkpoint.joining > 0)
      add(weight::note, facts.name, "joining",
          {{"height", checkpoint.joining}, {"percent", checkpoint.joined_percent}});
    if (const auto height = facts.ledger.history.stuck_at; height > 0)
      add(weight::harms, facts.name, "history_stuck", {{"height", height}});
    else if (archive.missing_blocks > 0)
      add(weight::note, facts.name, "fetching_history", {{"blocks", archive.missing_blocks}});
    if (archive.damaged > 0)
      add(weight::harms, facts.name, "archive_damaged",
          {{"segments", archive.damaged}, {"name", archive.first_damaged}});
    if (!archive.problem.empty())
      add(weight::harms, facts.name, "archive_failing", {{"reason", archive.problem}});
  }

  void check_mempool(const node_facts& facts) {
    if (const auto missing = facts.mempool.missing; missing > 0)
      add(weight::note, facts.name, "fetching", {{"batches", missing}});
    const auto queued = facts.mempool.queued_operations,
               max_queued = facts.mempool.max_queued_operations;
    const bool is_nearly_full = max_queued > 0 && queued * 10 > max_queued * 9;
    if (is_nearly_full) add(weight::harms, facts.name, "queue_full", {{"operations", queued}});
  }

  /// All nodes report what the voters hold. We make one finding, from the report with the
  /// fewest copies.
  void check_history() {
    const node_facts* worst = nullptr;
    for (const auto& witness : nodes_)
      if (const auto& history = witness.ledger.history;
          history.scarce_last > 0
          && (worst == nullptr || history.copies < worst->ledger.history.copies))
        worst = &witness;
    if (worst == nullptr) return;
    const auto& history = worst->ledger.history;
    add(weight::harms, worst->name, history.copies == 0 ? "history_lost" : "few_copies",
        {{"first", history.scarce_first},
         {"last", history.scarce_last},
         {"copies", history.copies}});
  }

  /// All nodes know the usage of all, so one report for each is enough.
  void check_usage() {
    std::set<std::string> reported;
    for (const auto& witness : nodes_)
      for (const auto& used : witness.tree.usage)
        if (reported.insert(used.node).second) check_usage(used);
  }

  void check_usage(const usage_report& used) {
    const auto& node = used.node;
    const auto left = used.budget_left_bytes;
    if (left == 0)
      add(weight::harms, node, "budget_used");
    else if (left < used.bytes_per_day / 10)
      add(weight::note, node, "budget_low", {{"megabytes", left / 1'000'000}});
    const auto busiest =
        std::ranges::max_element(used.accounts, {}, &account_usage_report::deferred);
    if (busiest != used.accounts.end() && busiest->deferred > 0)
      add(weight::note, node, "deferred",
          {{"operations", used.deferred}, {"account", busiest->account}});
    for (const auto& each : used.accounts) {
      const auto gas = each.gas_per_second, bytes = each.bytes_per_second;
      // A million gas take about a millisecond.
      if (gas >= heavy_gas_per_second || bytes >= heavy_bytes_per_second)
        add(weight::note, node, "heavy_use",
            {{"account", each.account},
             {"busy_ms", gas / 1'000'000},
             {"kilobytes", bytes / 1000}});
    }
  }

  /// S30.9: finds links that are refused because only one side has accepted a recovery. A
  /// faulty peer can name any plan, so such a finding does not count as stopping the mesh.
  void check_fences() {
    std::set<std::string> old_copies;
    for (const auto& each : nodes_)
      for (const auto& link : each.links.peers) {
        const auto &peer = link.peer, &plan = link.unknown_plan;
        if (!plan.empty())
          add(weight::harms, each.name, "unknown_plan", {{"peer", peer}, {"plan", plan}});
        if (link.old_copy && old_copies.insert(peer).second)
          add(weight::harms, peer, "old_copy", {{"witness", each.name}});
        if (!plan.empty() || link.old_copy) fenced_.insert(std::minmax(each.name, peer));
      }
  }

  void check_links() {
    std::set<std::string> running;
    for (const auto& each : nodes_)
      if (each.reachable) running.insert(each.name);
    for (const auto& [name, why] : unasked_)
      running.insert(name);
    for (const auto& name : twins_) // their links come and go, whatever the network does
      running.erase(name);
    std::set<std::pair<std::string, std::string>> reported = fenced_; // report each link once
    for (const auto& each : nodes_)
      for (const auto& link : each.links.peers) {
        const auto& peer = link.peer;
        if (link.up || !running.contains(peer) || !running.contains(each.name)) continue;
        cut_[each.name].insert(peer);
        cut_[peer].insert(each.name);
        if (!reported.insert(std::minmax(each.name, peer)).second) continue;
        add(weight::harms, each.name, "link_cut", {{"peer", peer}});
      }
  }

  void check_tables() {
    for (const auto& each : differences_) {
      std::string holds;
      for (const auto& [node, row_digest] : each.holds)
        holds += (holds.empty() ? "" : ", ") + node + " " + row_digest;
      add(weight::stops, each.odd, "table_differs",
          {{"table", each.table}, {"key", each.key}, {"digests", holds}});
    }
    for (const auto& each : nodes_)
      for (const auto& peer : each.consensus.peers)
        if (const auto height = peer.differs_at.value_or(0); height > 0)
          add(weight::harms, each.name, "differs",
              {{"peer", name_of(peer.node)}, {"height", height}});
  }

  void check_heights() {
    std::int64_t highest = 0;
    for (const auto& each : nodes_)
      highest = std::max(highest, each.tree.height);
    for (const auto& each : nodes_)
      if (const auto node_height = each.tree.height;
          each.reachable && node_height + behind_blocks < highest)
        add(weight::harms, each.name, each.consensus.catching_up ? "catching_up" : "behind",
            {{"blocks", highest - node_height}});
  }

  std::string name_of(std::int64_t index) const {
    for (std::int64_t i = 0; i < std::ssize(nodes_); ++i)
      if (nodes_[i].number.value_or(i) == index) return nodes_[i].name;
    return "node " + std::to_string(index);
  }

  /// The number of other voters that take part and have a link to this node.
  std::size_t links_of(const node_facts& facts, const std::set<std::string>& missing) const {
    const auto cuts = cut_.find(facts.name);
    return std::ranges::count_if(nodes_, [&](const node_facts& other) {
      return other.is_voter && other.name != facts.name && !missing.contains(other.name)
             && (cuts == cut_.end() || !cuts->second.contains(other.name));
    });
  }

  /// The most voters that one voter can reach, counting itself. These need not reach each
  /// other, because proposals and batches go through third nodes. A voter only has to hear a
  /// quorum (S13.5), and `find_cut_off` names those that do not.
  std::size_t largest_side(const std::set<std::string>& missing) const {
    std::size_t largest = 0;
    for (const auto& each : nodes_)
      if (each.is_voter && !missing.contains(each.name))
        largest = std::max(largest, 1 + links_of(each, missing));
    return largest;
  }

  /// The voters whose cut links leave them without a quorum. Their clients wait, even if the
  /// others continue.
  std::string find_cut_off(const std::set<std::string>& missing) {
    std::string names;
    for (const auto& each : nodes_) {
      const auto links = links_of(each, missing);
      if (!each.is_voter || missing.contains(each.name) || !cut_.contains(each.name)
          || links + 1 >= out_.quorum)
        continue;
      names += (names.empty() ? "" : ", ") + each.name;
      add(weight::stops, each.name, "cut_off",
          {{"links", static_cast<std::int64_t>(links)},
           {"needed", static_cast<std::int64_t>(out_.quorum - 1)}});
    }
    return names;
  }

  void conclude(std::string_view code, std::string verdict) {
    out_.code = code;
    out_.verdict = std::move(verdict);
  }

  /// Draws the conclusion for the whole mesh from the findings. Voters whose state is unknown
  /// count as possible members of a quorum, but not as taking part.
  void judge() {
    const std::size_t n = std::ranges::count_if(nodes_, &node_facts::is_voter);
    const auto quorum = n - (n - 1) / 3;
    // The same findings about an observer have a lower weight; see `check_observer`.
    const auto voters = [&](std::string_view code) -> std::size_t {
      return std::ranges::count_if(out_.findings, [&](const finding& each) {
        return each.code == code && each.severity == weight::stops;
      });
    };
    const auto gone = voters("not_running") + voters("crashed") + voters("unreachable");
    const bool is_recovering =
        std::ranges::count(out_.findings, "awaits_recovery", &finding::code) > 0;
    // If too many voters have lost their keys, the others are no quorum even if all of them
    // run. Nodes that are only gone can come back, so they cause only a note. There is no note
    // if all voters are gone, as in a mesh that is merely switched off.
    if (!is_recovering && quorum + voters("observing") > n)
      add(weight::stops, "", "quorum_lost");
    else if (!is_recovering && quorum + voters("observing") + gone > n && gone < n && !moved_)
      add(weight::note, "", "may_need_recovery");
    std::set<std::string> missing;
    for (const auto& [node, why] : lost_)
      missing.insert(node);
    const std::size_t unknown = std::ranges::count_if(nodes_, [&](const node_facts& x) {
      return x.is_voter && !x.reachable && !missing.contains(x.name);
    });
    const auto possible = n - missing.size(), side = largest_side(missing);
    out_.taking_part = possible - unknown;
    out_.quorum = quorum;
    const auto counts =
        std::to_string(out_.taking_part) + " of " + std::to_string(n)
        + (unknown > 0 ? " nodes are known to take part, " : " nodes take part, ")
        + std::to_string(quorum) + " are needed";
    // A growing height proves that there is a quorum, despite other problems.
    if (!moved_ && possible < quorum)
      conclude("no_quorum", "does not finalize: " + counts + "; missing: " + list_nodes(lost_));
    else if (!moved_ && side < quorum)
      conclude("links_cut", "does not finalize: links are cut, and at most "
                                + std::to_string(side)
                                + " nodes are connected with each other, "
                                + std::to_string(quorum) + " are needed");
    else if (const auto names = find_cut_off(missing); !names.empty())
      conclude("links_cut", "holds up writes at " + names + ": links are cut");
    else
      judge_progress(counts + (lost_.empty() ? "" : "; without " + list_nodes(lost_)));
    std::string twins;
    for (const auto& each : twins_)
      twins += (twins.empty() ? "" : " and ") + each + " runs twice";
    if (!twins.empty()) out_.verdict = "is disturbed because " + twins + ". It " + out_.verdict;
    if (!unasked_.empty()) out_.verdict += "; could not ask " + list_nodes(unasked_);
    out_.healthy = std::none_of(out_.findings.begin(), out_.findings.end(),
                                [](const auto& x) { return x.severity != weight::note; });
  }

  /// What the node is waiting for; none unless it has waited for too long.
  static std::optional<std::string> waits_for(const node_facts& facts) {
    constexpr std::int64_t max_work_ms = 1000;
    if (facts.consensus.pending
        && (facts.consensus.work_for_ms.value_or(0) > max_work_ms
            || facts.consensus.views_given_up > 0))
      return facts.consensus.waiting_for;
    if (facts.mempool.oldest_queued_ms > max_queued_ms)
      return "the other nodes to store its batches";
    return std::nullopt;
  }

  void judge_progress(const std::string& counts) {
    if (moved_) return conclude("finalizes", "finalizes: " + counts);
    for (const auto& each : nodes_)
      if (const auto reason = waits_for(each)) {
        conclude("no_progress", "has pending work but makes no progress: " + counts);
        return add(weight::harms, each.name, "waiting",
                   {{"view", each.consensus.view},
                    {"leader", name_of(each.consensus.leader)},
                    {"reason", *reason}});
      }
    if (out_.taking_part < out_.quorum)
      return conclude("unknown", "is not known to be ready: " + counts);
    conclude("idle", "is idle and ready: " + counts);
  }

  const std::vector<node_facts>& nodes_;
  const bool moved_;
  const std::vector<table_difference>& differences_;
  std::vector<std::pair<std::string, std::string>>
      lost_; ///< node, and why it does not participate
  std::vector<std::pair<std::string, std::string>> unasked_; ///< may participate or not
  std::map<std::string, std::set<std::string>> cut_;
  std::set<std::pair<std::string, std::string>> fenced_;
  std::set<std::string> accused_, twins_;
  bool has_seen_keys_ = false;
  diagnosis out_;
};

} // namespace

diagnosis diagnose(const std::vector<node_facts>& nodes, bool moved,
                   const std::vector<table_difference>& differences) {
  return diagnoser(nodes, moved, differences).examine();
}

} // namespace tallymesh::health
