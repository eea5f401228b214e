#include "tools/lab/simulator/world/world.hpp"

#include "messages/base/overload.hpp"
#include "tools/lab/simulator/quick_credentials.hpp"
#include "tools/lab/simulator/world/stage.hpp"

#include <algorithm>
#include <cstdio>

namespace tallymesh::simulation {

constexpr std::size_t directed_batch_bytes = 4096;
constexpr std::uint16_t max_newcomers = 4;

/// The name decides the order of leaders, on which recorded seeds and some scripts depend.
static signing_domain simulated_domain() {
  return {hash(digest_kind::genesis, as_bytes("simulation 9159")), 1};
}

std::string_view to_string(fault fault) {
  static constexpr std::string_view names[] = {"message_lost",
                                               "message_duplicated",
                                               "message_delayed",
                                               "partition",
                                               "one_way_partition",
                                               "isolated_node",
                                               "crash",
                                               "crash_after_commit",
                                               "mesh_crash",
                                               "clock_jump",
                                               "slow_disk",
                                               "lost_vote_log",
                                               "twin",
                                               "rogue_proposal",
                                               "withheld_message",
                                               "equivocating_vote",
                                               "forked_lane",
                                               "withheld_batch",
                                               "lie",
                                               "garbage",
                                               "replay",
                                               "hoarded_certificate",
                                               "forged_answer",
                                               "overreach",
                                               "flooded_lane",
                                               "sent_evidence",
                                               "early_closing",
                                               "omitted_closing",
                                               "wrong_closing",
                                               "wrong_flush",
                                               "old_key",
                                               "retired_signer",
                                               "false_readiness",
                                               "bad_carrier",
                                               "handover_crash",
                                               "recovery",
                                               "false_source",
                                               "silent_source",
                                               "lost_source",
                                               "retired_source"};
  static_assert(std::size(names) == fault_count);
  return names[static_cast<std::size_t>(fault)];
}

std::string_view to_string(situation situation) {
  static constexpr std::string_view names[] = {"epoch",
                                               "voter_added",
                                               "observer_added",
                                               "absent_candidate",
                                               "voter_removed",
                                               "rekeyed",
                                               "switched_off",
                                               "flush_proof",
                                               "resealed_batch",
                                               "fork_at_closing",
                                               "carried_operation",
                                               "abandoned_operation",
                                               "slept_two_epochs",
                                               "unready_voter",
                                               "crash_after_first_votes"};
  static_assert(std::size(names) == situation_count);
  return names[static_cast<std::size_t>(situation)];
}

std::uint64_t outcome::faults_total() const {
  std::uint64_t sum = 0;
  for (const auto each : faults)
    sum += each;
  return sum;
}

world::world(const options& options)
    : options_(options), domain_(simulated_domain()),
      nodes_(validator_set::make(domain_.chain, domain_.epoch,
                                 options.nodes
                                     - (options.directed ? options.directed->newcomers : 0))),
      size_(options.nodes + observers()
            + (options.strategies & strategy::epochs ? max_newcomers : 0)),
      checker_(eras_.emplace_back(*this, empty_disk()).checks),
      // The constants spell "plan", "net" and "work" in ASCII. They only make the three sources
      // differ.
      plan_(mix(options.seed ^ 0x706C616E)), net_(mix(options.seed ^ 0x6E6574)),
      work_(mix(options.seed ^ 0x776F726B)), by_node_(size_),
      links_(std::size_t{size_} * size_), adversary_(eras_.front().enemy) {
  outcome_.seed = options.seed;
  outcome_.nodes = options.nodes;
  choose_climate();
  choose_members();
}

// --- setting up

/// Chooses the network and the limits of this run. Limits are often far below the real ones, so
/// that a few dozen operations reach them. A value that is listed twice is twice as likely.
void world::choose_climate() {
  delta_ms_ = plan_.pick(std::vector<std::int64_t>{100, 200, 500});
  const auto duration_ms =
      options_.duration_ms > 0
          ? options_.duration_ms
          : plan_.between(2'000, options_.strategies & strategy::epochs ? 40'000 : 20'000);
  heal_us_ = options_.directed ? options_.directed->heal_us : duration_ms * 1000;
  const std::vector<std::pair<std::int64_t, std::int64_t>> delays_us{
      {200, 2'000}, {200, 2'000}, {5'000, 40'000}, {1'000, 100'000}, {1'000, 400'000}};
  std::tie(line_.min_us, line_.max_us) = plan_.pick(delays_us);
  line_.lost = plan_.pick(std::vector<std::uint64_t>{0, 0, 10, 100, 300});
  line_.duplicated = plan_.pick(std::vector<std::uint64_t>{0, 0, 10, 100});
  line_.spiked = plan_.pick(std::vector<std::uint64_t>{0, 0, 10, 50});
  line_.spike_us = plan_.between(100'000, 3'000'000);
  if (!options_.benign_faults) line_.lost = line_.duplicated = line_.spiked = 0;

  // A script says itself which lines are slow or lose messages, so all start as good ones.
  if (options_.directed) line_ = {};

  auto& agreement = agreement_template_;
  agreement.delta_ms = delta_ms_;
  agreement.undelivered_blocks = plan_.pick(std::vector<std::size_t>{2, 8, 64});
  auto& lanes = lanes_template_;
  lanes.batch_bytes = static_cast<std::size_t>(plan_.between(150, 1500));
  lanes.batch_delay_ms = plan_.pick(std::vector<std::int64_t>{1, 5, 50});
  lanes.queue_operations = plan_.pick(std::vector<std::size_t>{5, 200'000});
  lanes.lane_window = plan_.pick(std::vector<std::size_t>{1, 2, 64});
  lanes.block_batches = plan_.pick(std::vector<std::size_t>{1, 3, limits::max_block_batches});
  lanes.block_payload_bytes =
      plan_.pick(std::vector<std::size_t>{4096, limits::max_block_payload_bytes});
  lanes.peer_lane_window = plan_.pick(std::vector<std::size_t>{64, 1024});
  if (has_quotas()) lanes.window_weight = plan_.pick(std::vector<std::size_t>{12, 40, 8192});
  if (options_.directed) { // scripts can submit larger operations
    lanes.batch_bytes += directed_batch_bytes;
    lanes.block_payload_bytes = std::max(lanes.block_payload_bytes, 4 * directed_batch_bytes);
  }
  checker_.set_limits(lanes.block_batches, lanes.block_payload_bytes);
}

process_traits world::choose_traits() {
  process_traits traits;
  traits.group_commits = plan_.chance(400);
  traits.commit_us = plan_.between(200, 8'000);
  traits.execute_us = plan_.pick(std::vector<std::int64_t>{300, 5'000, 50'000});
  traits.range_blocks = static_cast<std::size_t>(plan_.between(1, 32));
  traits.answer_batches = static_cast<std::size_t>(plan_.between(1, 16));
  // Honest clocks differ by less than the tolerance for the time of a block (S7.6).
  traits.wall_offset_ms = plan_.chance(500) ? plan_.between(-10'000, 10'000) : 0;
  traits.forgets_eagerly = plan_.chance(700);
  return traits;
}

/// Chooses the faulty nodes and their strategies, and creates the processes. A twin has two.
void world::choose_members() {
  std::vector<node_index> order(nodes_.size);
  for (node_index i = 0; i < nodes_.size; ++i)
    order[i] = i;
  plan_.shuffle(order);
  const bool treason = (options_.strategies & strategy::treason) != 0;
  std::int64_t faulty = 0;
  if (treason) {
    faulty = nodes_.faulty() + 1;
  } else if (options_.strategies != 0 && !options_.directed && !plan_.chance(150)) {
    const std::int64_t min_faulty = plan_.chance(700) ? nodes_.faulty() : 0;
    faulty = plan_.between(min_faulty, nodes_.faulty());
  }
  std::set<node_index> byzantine;
  // Each faulty node gets a random half of the allowed strategies. Some keep only those that
  // are also in `habits`, which is one more random half, the same for all nodes.
  const auto habits = static_cast<std::uint32_t>(plan_.next()) & options_.strategies;
  for (std::int64_t i = 0; i < faulty; ++i) {
    const auto node = order[static_cast<std::size_t>(i)];
    auto enabled = static_cast<std::uint32_t>(plan_.next()) & options_.strategies;
    if (plan_.chance(500)) enabled &= habits; // only a few of them
    if (plan_.chance(900)) enabled &= ~static_cast<std::uint32_t>(strategy::mute);
    // A node that loses its vote log is otherwise honest, so the adversary does not get it. It
    // still takes the place of one of the f faulty nodes.
    if (!treason && !(options_.strategies & strategy::recovery) && enabled & strategy::amnesia
        && plan_.chance(200)) {
      amnesiacs_.insert(node);
      continue;
    }
    enabled &= ~static_cast<std::uint32_t>(strategy::amnesia);
    // If the run has observers, every Byzantine voter misleads those that follow it.
    enabled |= options_.strategies & strategy::observers;
    if (treason) enabled = strategy::equivocate | strategy::hoard;
    byzantine.insert(node);
    adversary_.enlist(node, enabled, quick_credentials(node, nodes_.size, domain_));
  }
  // Nodes that may be added later can be Byzantine too. `tolerates` admits such a node only if
  // the voter set then has at most f faulty voters.
  const node_index first_newcomer = nodes_.size + observers();
  for (auto node = first_newcomer; node < size_ && !options_.directed; ++node) {
    if (!plan_.chance(250)) continue;
    byzantine.insert(node);
    adversary_.enlist(node, habits & ~(strategy::twins | strategy::mute),
                      quick_credentials(node, nodes_.size, domain_));
  }
  std::set<node_index> twins;
  if (options_.directed) {
    // These nodes start without strategies. The script adds them with `stage::become`.
    for (const auto node : options_.directed->byzantine) {
      byzantine.insert(node);
      adversary_.enlist(node, 0, quick_credentials(node, nodes_.size, domain_));
    }
    twins.insert(options_.directed->twins.begin(), options_.directed->twins.end());
  }
  for (node_index node = 0; node < size_; ++node) {
    const bool honest = !byzantine.contains(node);
    if (honest) checker_.set_honest(node);
    const bool twofold = adversary_.is_twin(node) || twins.contains(node);
    for (int twin = 0; twin < (twofold ? 2 : 1); ++twin) {
      auto agreement = agreement_template_;
      // A Byzantine node gets back votes in its name that its twin or the adversary has signed.
      // It would take them for a sign of a lost vote log, and stop voting (S16.4).
      agreement.trusts_every_vote = !honest;
      processes_.push_back(std::make_unique<process>(
          *this, processes_.size(), node, honest, choose_traits(), agreement, lanes_template_));
      processes_.back()->side_a = twin == 0;
      // A newcomer starts when it is admitted, and the second twin of a script when the script
      // says so.
      processes_.back()->dormant =
          node >= first_newcomer || (twin == 1 && twins.contains(node));
      by_node_[node].push_back(processes_.back().get());
    }
  }
}

// --- work

/// Schedules `total` operations within `last_us` from now. Some are submitted a second time, as
/// by a client that repeats its request.
void world::plan_work(std::int64_t total, std::int64_t last_us) {
  std::int64_t when = 0;
  for (std::int64_t i = 0; i < total; ++i) {
    operation operation;
    for (auto& each : operation.id.raw)
      each = static_cast<std::uint8_t>(work_.next());
    operation.contract = "simulated";
    operation.action = "store";
    operation.author = "client";
    put(operation.arguments, "row", bytes(static_cast<std::size_t>(work_.between(0, 120))));
    // Bursts with pauses between them.
    if (work_.chance(400))
      when = work_.between(0, last_us);
    else
      when = std::min(last_us, when + work_.between(0, 50'000));
    after(when, action{[this, operation] { submit(operation, /*attempts=*/20); }});
    if (work_.chance(200))
      after(when + work_.between(0, 3'000'000),
            action{[this, operation] { submit(operation, /*attempts=*/5); }});
    ++outcome_.operations;
  }
}

/// Gives the operation to a random node. If that one is down or leaves the mesh (S25), the
/// client tries again with another random node, up to `attempts` more times.
void world::submit(const operation& operation, int attempts) {
  if (!adversary_.active()) return; // the run is ending
  auto& process = *work_.pick(by_node_[work_.below(size_)]);
  if (process.running() && !process.disk().members().is(process.node(), node_role::leaving))
    process.submit(operation);
  else if (attempts > 0)
    after(process.dormant ? 0 : 200'000, [=, this] { submit(operation, attempts - 1); });
}

// --- time

void world::at(std::int64_t when_us, process* to, payload content) {
  std::uint32_t index;
  if (free_slots_.empty()) {
    index = static_cast<std::uint32_t>(slots_.size());
    slots_.emplace_back();
  } else {
    index = free_slots_.back();
    free_slots_.pop_back();
  }
  slots_[index] = {to, to ? to->life() : 0, std::move(content)};
  queue_.push({std::max(when_us, now_us_), next_order_++, index});
}

void world::step() {
  const auto next = queue_.top();
  queue_.pop();
  events_this_ms_ = next.at_us / 1000 == now_us_ / 1000 ? events_this_ms_ + 1 : 0;
  if (events_this_ms_ > 100'000)
    return checker_.report(whole_mesh, "time goes on", "100,000 events within a millisecond");
  now_us_ = next.at_us;
  for (auto& each : eras_)
    each.checks.set_time(now_ms());
  auto due = std::move(slots_[next.slot]);
  free_slots_.push_back(next.slot);
  // A crash takes the timers and messages of a process with it, even if it runs again by now.
  if (due.to && (!due.to->running() || due.to->life() != due.life)) return;
  if (const auto frozen = frozen_.find(due.to); frozen != frozen_.end()) {
    frozen->second.push_back(std::move(due.content));
    return;
  }
  ++outcome_.events;
  // The kind of the payload fits into the lowest four bits.
  fold(static_cast<std::uint64_t>(now_us_) << 4 ^ due.content.index());
  auto* to = due.to;
  std::visit(overload{[&](incoming& arrived) {
                        if (!to->honest()) {
                          auto& enemy = era_of(arrived.epoch).enemy;
                          enemy.incoming(arrived.sender, to->node(), arrived.packet);
                          arrived.packet = enemy.tamper(to->node(), arrived.packet);
                        }
                        to->receive(arrived.sender, arrived.packet, arrived.epoch);
                      },
                      [&](agreement_event& x) { to->happen(std::move(x)); },
                      [&](lanes_event& x) { to->happen(std::move(x)); },
                      [&](alarm_due& x) { to->ring(x.which, x.generation); },
                      [&](flush_due& x) { to->flush(x.which); },
                      [&](execution_due&) { to->execute(); }, [&](action& x) { x(); }},
             due.content);
}

outcome world::run() {
  for (const auto& each : processes_)
    after(plan_.between(0, 200'000), [this, target = each.get()] { start(*target); });
  stage directed(*this);
  if (options_.directed) {
    options_.directed->begin(directed);
  } else {
    plan_work(work_.between(1, 40), heal_us_ * 9 / 10);
    if (options_.benign_faults) plan_faults();
    if (options_.strategies & strategy::epochs) plan_changes();
    if (options_.strategies & strategy::recovery) plan_recovery();
    if (options_.strategies & strategy::reads) plan_reads();
  }
  adversary_.start();
  at(heal_us_, nullptr, action{[this] { heal(); }});
  while (!over() && !queue_.empty())
    step();
  if (options_.directed) options_.directed->finish(directed);
  end();
  return std::move(outcome_);
}

void world::end() {
  outcome_.virtual_ms = now_ms();
  outcome_.violations = checker_.found();
  outcome_.halts = checker_.halts_at_contradictions();
  for (const auto& process : processes_)
    if (process->honest()) {
      std::uint64_t evidence = 0;
      for (const auto& height : process->disk().ledger())
        evidence += height.block->content.contradictions.size();
      outcome_.evidence = std::max(outcome_.evidence, evidence);
      // Genesis does not count as a block.
      outcome_.blocks =
          std::max<std::uint64_t>(outcome_.blocks, process->disk().ledger().size() - 1);
      outcome_.batches = std::max<std::uint64_t>(outcome_.batches, process->disk().batches());
    }
  note(nullptr, [&] {
    std::string text = checker_.failed() ? "VIOLATION" : "passed";
    for (const auto& each : checker_.found())
      text += " [" + each.rule + "] n" + std::to_string(each.node) + ": " + each.text;
    return text;
  });
}

void world::write_note(const process* process, const std::string& text) {
  if (text.empty()) return;
  const auto mark = [&]() -> const char* {
    if (process->honest()) return "";
    if (!adversary_.is_twin(process->node())) return "!";
    return process->side_a ? "a" : "b";
  };
  char head[48];
  if (process)
    std::snprintf(head, sizeof head, "%10.6f n%u%s ", static_cast<double>(now_us_) / 1e6,
                  unsigned{process->node()}, mark());
  else
    std::snprintf(head, sizeof head, "%10.6f -- ", static_cast<double>(now_us_) / 1e6);
  options_.trace(head + text);
}

outcome run(const options& options) {
  world here(options);
  return here.run();
}

} // namespace tallymesh::simulation
