#include "tools/lab/faults/director.hpp"

#include "tools/lab/simulator/quick_credentials.hpp"

#include <algorithm>

namespace tallymesh::faults {

namespace sim = simulation;
using std::chrono::microseconds;

constexpr std::int64_t poll_interval_us = 50'000;
constexpr std::int64_t slow_commit_us = 600'000;
constexpr duration restarted_after{300'000};
/// Views or blocks in the memory of a node. A few hundred are normal after a long partition.
constexpr std::size_t max_held = 4096;

director::director(const script& script, std::uint64_t seed)
    : script_(script), chance_(sim::mix(seed ^ 0x736372697074)), acts_(timeline(script)) {}

std::shared_ptr<const sim::direction> director::direction() {
  auto direction = std::make_shared<sim::direction>();
  direction->heal_us = script_.heal.count();
  direction->settle_within_us = script_.settle_within().count();
  direction->watch_silence = script_.expects(check::quiet);
  direction->newcomers = script_.nodes - script_.founders();
  direction->byzantine = script_.byzantine();
  direction->twins = script_.byzantine(byzantine_habit::twin);
  direction->begin = [this](sim::stage& stage) { begin(stage); };
  direction->finish = [this](sim::stage& stage) { finish(stage); };
  return direction;
}

void director::begin(sim::stage& stage) {
  stage_ = &stage;
  // The copies are scheduled before the acts, so that a `wipe` finds its copy of time 0.
  for (const auto& each : script_.statements)
    if (each.does.kind == verb::restore || each.does.kind == verb::wipe)
      stage.at(each.does.time_span.count(), [this, &each] { copy_disks(each.does); });
  for (const auto& each : acts_)
    stage.at(each.when.count(), [this, &each] { carry_out(each); });
  for (const auto& each : script_.statements)
    if (each.type == statement::kind::load) plan_load(each.puts);
  stage.at(script_.heal.count(), [this] { before_healing(); });
  stage.at(poll_interval_us, [this] { poll_clients(); });
  if (script_.expects(check::bounded_memory))
    stage.at(poll_interval_us, [this] { check_memory(); });
}

void director::carry_out(const timed_act& scheduled) {
  if (stage_->healed()) return;
  stage_->note("script line " + std::to_string(scheduled.origin->line) + ": "
               + scheduled.origin->text);
  apply(*scheduled.does);
}

/// Schedules the end of an act. Without a delay, the act is not undone here.
void director::undo_after(const std::optional<duration>& delay, sim::action undo) {
  if (!delay) return;
  stage_->at(stage_->now_us() + delay->count(), [this, undo = std::move(undo)] {
    if (!stage_->healed()) undo();
  });
}

node_numbers director::resolve(const node_set& set) {
  return faults::resolve(set,
                         {script_.nodes, [this](auto each) { return stage_->running(each); },
                          [this](auto each) { return stage_->stopped(each); },
                          [this] { return stage_->leader(); }},
                         chance_);
}

// --- acts

void director::apply(const act& action) {
  const auto targets = action.sets.empty() ? nodes{} : resolve(action.sets.front());
  switch (action.kind) {
  case verb::partition:
  case verb::one_way:
  case verb::cut:
    return break_lines(action);
  case verb::line:
    return set_lines(action);
  case verb::kill:
    return kill(targets, action.lasting);
  case verb::power_loss:
    stage_->count(sim::fault::mesh_crash);
    return kill(resolve({{node_selector::scope::all, 0}}), action.lasting);
  case verb::start:
    for (const auto each : targets)
      stage_->start(each);
    return;
  case verb::pause_actor: // there are no actors, so the whole node stands still
  case verb::stop:
    for (const auto each : targets)
      stage_->stop(each);
    return undo_after(action.lasting, [this, targets] {
      for (const auto each : targets)
        stage_->resume(each);
    });
  case verb::resume:
    for (const auto each : targets)
      stage_->resume(each);
    return;
  case verb::disk:
    return break_disk(action, targets);
  case verb::clock: {
    const auto by_ms = action.time_span.count() / 1000;
    for (const auto each : targets) {
      stage_->count(sim::fault::clock_jump);
      stage_->jump_clock(each, by_ms);
    }
    return undo_after(action.lasting, [this, targets, by_ms] {
      for (const auto each : targets)
        stage_->jump_clock(each, -by_ms);
    });
  }
  case verb::flood:
    return flood(action, targets);
  case verb::byzantine:
    return make_byzantine(action, targets);
  case verb::lose_vote_log:
    for (const auto each : targets) {
      stage_->lose_vote_log(each);
      undo_after(restarted_after, [this, each] { stage_->start(each); });
    }
    return;
  case verb::restore:
  case verb::wipe: // the copy is from time 0
    return restore(action, targets);
  case verb::checkpoint: // the simulated nodes have none
    return;
  case verb::kill_actor: // there are no actors, so the whole node restarts
    return kill(targets, duration(20'000));
  case verb::crash_at:
    return crash_at(action, targets);
  case verb::add:
    return stage_->decide(sim::change_kind::add, targets.front());
  case verb::remove:
    return stage_->decide(sim::change_kind::remove, targets.front());
  case verb::rekey:
    return stage_->decide(sim::change_kind::rekey, targets.front());
  case verb::recover:
    return stage_->recover(targets);
  case verb::live:
    return expect_live(action.time_span);
  case verb::converged:
  case verb::quiet:
    return expect(action.kind, action.time_span);
  case verb::heal:
    return;
  }
}

void director::break_lines(const act& action) {
  std::vector<nodes> sides;
  for (const auto& each : action.sets)
    sides.push_back(resolve(each));
  stage_->count(action.kind == verb::one_way ? sim::fault::one_way_partition
                                             : sim::fault::partition);
  const auto broken = interrupted_lines(action, std::move(sides), script_.nodes);
  for (const auto& [from, to] : broken)
    stage_->cut(from, to);
  undo_after(action.lasting, [this, broken] {
    for (const auto& [from, to] : broken)
      stage_->mend(from, to);
  });
}

/// Rounds up, so that a small rate does not become 0.
static std::uint64_t per_mille(std::uint64_t ppm) { return (ppm + 999) / 1000; }

static std::optional<sim::stage::quality>
as_staged(const std::optional<line_quality>& quality) {
  if (!quality) return std::nullopt;
  return sim::stage::quality{quality->min_delay.count(), quality->max_delay.count(),
                             per_mille(quality->lost_ppm), per_mille(quality->duplicated_ppm),
                             quality->bytes_per_s};
}

void director::set_lines(const act& action) {
  const auto some = resolve(action.sets[0]), others = resolve(action.sets[1]);
  const auto added = lines_.add(some, others, action.quality);
  for (const auto& each : added.lines)
    stage_->set_line(each.first, each.second, as_staged(action.quality));
  undo_after(action.lasting, [this, added] {
    lines_.remove(added);
    for (const auto& each : added.lines)
      stage_->set_line(each.first, each.second, as_staged(lines_.of(each)));
  });
}

void director::kill(const nodes& targets, const std::optional<duration>& lasting) {
  for (const auto each : targets) {
    if (stage_->running(each)) stage_->count(sim::fault::crash);
    stage_->kill(each);
  }
  undo_after(lasting, [this, targets] {
    for (const auto each : targets)
      stage_->start(each);
  });
}

/// A node ends when its disk fails, and restarts when the disk works again.
void director::break_disk(const act& action, const nodes& targets) {
  for (const auto each : targets) {
    if (action.disk == disk_fault::slow) {
      stage_->count(sim::fault::slow_disk);
      stage_->slow_disk(each, slow_commit_us);
    } else {
      stage_->fail_disk(each, /*nth=*/0); // every commit fails
    }
  }
  undo_after(action.lasting, [this, targets, slow = action.disk == disk_fault::slow] {
    for (const auto each : targets) {
      if (slow)
        stage_->speed_up_disk(each);
      else {
        stage_->repair_disk(each);
        stage_->start(each);
      }
    }
  });
}

void director::make_byzantine(const act& action, const nodes& targets) {
  for (const auto each : targets)
    stage_->become(each, strategy_of(action.habit));
}

void director::flood(const act& action, const nodes& targets) {
  if (action.flood != flood_of::operations) {
    not_applied_.insert("flood with " + std::string(to_string(action.flood))
                        + ": not applied, because the simulator has neither links nor a "
                          "gateway (run it with --real)");
    return;
  }
  const auto total =
      action.rate_per_s * static_cast<std::uint64_t>(action.lasting->count()) / 1'000'000;
  for (std::uint64_t i = 0; i < total; ++i)
    for (const auto each : targets)
      stage_->at(stage_->now_us()
                     + static_cast<std::int64_t>(i * 1'000'000 / action.rate_per_s),
                 [this, each] {
                   if (stage_->healed()) return;
                   const auto operation = new_operation(256);
                   if (is_up(each)) stage_->submit(each, operation);
                 });
}

void director::copy_disks(const act& action) {
  for (const auto each : resolve(action.sets.front()))
    copies_.insert_or_assign({each, action.time_span}, stage_->copy_disk(each));
}

void director::restore(const act& action, const nodes& targets) {
  for (const auto each : targets)
    stage_->restore(each, copies_.at({each, action.time_span}), action.with_votes);
  undo_after(action.lasting.value_or(restarted_after), [this, targets] {
    for (const auto each : targets)
      stage_->start(each);
  });
}

void director::crash_at(const act& action, const nodes& targets) {
  const auto nth = static_cast<int>(action.count);
  for (const auto target : targets)
    switch (action.crashes_at) {
    case crash_point::before_persist:
    case crash_point::after_persist:
      stage_->crash_at_persist(target, nth, action.crashes_at == crash_point::before_persist);
      break;
    case crash_point::before_send:
    case crash_point::after_send:
      stage_->crash_at_send(target, nth, action.crashes_at == crash_point::before_send);
    }
  undo_after(action.lasting, [this, targets] {
    for (const auto target : targets)
      stage_->start(target);
  });
}

void director::expect_live(duration within) {
  const auto since = microseconds(stage_->now_us());
  stage_->at((since + within).count(), [this, since, within] {
    if (!clients_.was_live(since, since + within))
      stage_->report(sim::whole_mesh, "live within " + duration_text(within),
                     "no operation submitted after " + duration_text(since)
                         + " was acknowledged");
  });
}

std::vector<std::uint16_t> director::honest_running() const {
  std::vector<std::uint16_t> found;
  for (std::uint16_t i = 0; i < script_.nodes; ++i)
    if (stage_->honest(i) && is_up(i) && !stage_->has_left(i)) found.push_back(i);
  return found;
}

void director::expect(verb verb, duration within) {
  expectation expected{verb, stage_->now_us(), within.count(), honest_running(), 0};
  for (const auto each : expected.nodes)
    expected.height = std::max(expected.height, stage_->disk(each).ledger().size());
  check_expectation(expected);
}

void director::check_expectation(const expectation& expected) {
  const auto why = why_not(expected);
  if (why.empty() || stage_->over()) return;
  if (stage_->now_us() < expected.since_us + expected.within_us)
    return stage_->at(stage_->now_us() + poll_interval_us,
                      [this, expected] { check_expectation(expected); });
  stage_->report(sim::whole_mesh,
                 std::string(to_string(expected.kind)) + " within "
                     + duration_text(microseconds(expected.within_us)),
                 "from " + duration_text(microseconds(expected.since_us)) + " on: " + why);
}

std::string director::why_not(const expectation& expected) const {
  if (expected.kind == verb::quiet) return why_not_quiet();
  for (const auto each : expected.nodes) {
    const auto node = "n" + std::to_string(each + 1);
    if (!stage_->running(each) || stage_->stopped(each)) return node + " does not run";
    // Both numbers are sizes of ledgers, which begin at height 0.
    if (const auto height = stage_->disk(each).ledger().size(); height < expected.height)
      return node + " is at height " + std::to_string(height - 1) + ", not at "
             + std::to_string(expected.height - 1);
  }
  return {};
}

std::string director::why_not_quiet() const {
  for (const auto each : honest_running())
    if (const auto why = stage_->why_not_quiet(each); !why.empty())
      return "n" + std::to_string(each + 1) + " " + why;
  return {};
}

/// Undoes what world::heal() does not: it only restores lines and starts nodes.
void director::before_healing() {
  for (std::uint16_t i = 0; i < script_.nodes; ++i) {
    stage_->resume(i);
    stage_->repair_disk(i);
    stage_->speed_up_disk(i);
  }
}

// --- clients

void director::plan_load(const load& load) {
  const auto until = std::min(load.until.value_or(script_.heal), script_.heal);
  const auto at = script_.nodes_of(load);
  const auto gap_us = static_cast<std::int64_t>(1'000'000 / load.rate_per_s);
  // The gaps are random, and on average they give the rate.
  for (auto when = load.from.count(); when < until.count();
       when += std::max<std::int64_t>(1, chance_.between(gap_us / 2, gap_us * 3 / 2)))
    stage_->at(when, [this, &load, to = load.is_shared ? at : nodes{chance_.pick(at)}] {
      auto operation = new_operation(load.size_bytes);
      if (load.is_shared) {
        operation.author = "shared";
        operation.home = script_.home_of(load);
        operation.author_signature = sim::quick_author_signature(*operation.home, operation);
      }
      hand_in(operation, to);
    });
}

operation director::new_operation(std::uint64_t size_bytes) {
  operation created;
  for (auto& each : created.id.raw)
    each = static_cast<std::uint8_t>(chance_.next());
  created.contract = "simulated";
  created.action = "store";
  created.author = "client";
  put(created.arguments, "row", bytes(size_bytes));
  stage_->count_operation();
  return created;
}

bool director::is_up(std::uint16_t node) const {
  return stage_->running(node) && !stage_->stopped(node);
}

void director::submit(const operation& operation, std::uint16_t node) {
  auto copy = operation;
  // An operation names its author's node only if it is submitted at another one.
  if (copy.home == node) copy.home.reset();
  stage_->submit(node, copy);
}

/// Submits an operation to the nodes that are up, and keeps it open until `poll_clients` finds
/// it executed at an honest one.
void director::hand_in(const operation& operation, const nodes& to) {
  open_operation pending{operation, {}};
  for (const auto node : to)
    // The life of a process changes at each crash and start, and is never 0 once it has
    // started. So `poll_clients` submits to a node that is not up now as soon as it is.
    pending.at.push_back({node, is_up(node) ? stage_->life(node) : 0});
  // Clients that use only Byzantine nodes have no guarantees.
  const auto honest =
      std::find_if(to.begin(), to.end(), [this](auto node) { return stage_->honest(node); });
  if (honest != to.end()) {
    clients_.submitted(operation.id.hex(), *honest, microseconds(stage_->now_us()));
    open_.push_back(std::move(pending));
  }
  for (const auto node : to)
    if (is_up(node)) submit(operation, node);
}

/// A client that got no answer submits the operation again after each restart of a node.
void director::poll_clients() {
  if (stage_->over()) return;
  std::erase_if(open_, [&](open_operation& pending) {
    for (auto& [node, submitted_life] : pending.at) {
      if (!is_up(node)) continue;
      if (stage_->honest(node) && stage_->disk(node).executed(pending.op.id)) {
        clients_.acknowledged(pending.op.id.hex(), node, microseconds(stage_->now_us()));
        return true;
      }
      if (submitted_life == stage_->life(node)) continue;
      submitted_life = stage_->life(node);
      submit(pending.op, node);
    }
    return false;
  });
  stage_->at(stage_->now_us() + poll_interval_us, [this] { poll_clients(); });
}

void director::check_memory() {
  if (stage_->over()) return;
  for (std::uint16_t i = 0; i < script_.nodes; ++i) {
    if (!stage_->honest(i) || !stage_->running(i)) continue;
    const auto snapshot = stage_->take_snapshot(i);
    if (snapshot.views_held > max_held || snapshot.blocks_held > max_held)
      stage_->report(i, "bounded_memory",
                     "holds " + std::to_string(snapshot.views_held) + " views and "
                         + std::to_string(snapshot.blocks_held) + " blocks");
  }
  stage_->at(stage_->now_us() + poll_interval_us, [this] { check_memory(); });
}

void director::finish(sim::stage& stage) {
  if (stage.failed()) return; // then the run ended early, and ledgers may differ
  std::vector<ledger_copy> copies;
  for (std::uint16_t i = 0; i < script_.nodes; ++i) {
    if (!stage.honest(i) || stage.has_left(i)) continue;
    ledger_copy copy;
    copy.node = i;
    const auto& ledger = stage.disk(i).ledger();
    // The ledger begins with genesis, which has no operations.
    for (std::size_t height = 1; height < ledger.size(); ++height) {
      block_copy block{height, ledger[height].execution.short_hex(), {}};
      for (const auto& id : ledger[height].ran)
        block.operations.push_back(id.hex());
      copy.blocks.push_back(std::move(block));
    }
    copies.push_back(std::move(copy));
  }
  for (const auto& each : judge(clients_, copies))
    stage.report(sim::whole_mesh,
                 each.violated ? std::string(to_string(*each.violated)) : "history", each.text);
}

std::string count_from_one(std::string_view text) {
  std::string out;
  const auto is_digit = [&](std::size_t at) {
    return at < text.size() && text[at] >= '0' && text[at] <= '9';
  };
  const auto is_word = [&](std::size_t at) {
    return is_digit(at) || (text[at] >= 'a' && text[at] <= 'z');
  };
  for (std::size_t at = 0; at < text.size(); ++at) {
    out += text[at];
    if (text[at] != 'n' || (at > 0 && is_word(at - 1)) || !is_digit(at + 1)) continue;
    std::uint32_t number = 0;
    for (; is_digit(at + 1) && number < 1'000'000; ++at)
      number = number * 10 + static_cast<std::uint32_t>(text[at + 1] - '0');
    out += std::to_string(number + 1);
  }
  return out;
}

} // namespace tallymesh::faults
