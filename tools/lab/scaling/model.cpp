#include "tools/lab/scaling/model.hpp"

#include "messages/base/overload.hpp"
#include "messages/protocol/peer_protocol.hpp"
#include "tools/lab/faults/tcp_stream.hpp"
#include "tools/lab/scaling/capitals.hpp"
#include "tools/lab/scaling/orders.hpp"
#include "tools/lab/simulator/node/disk.hpp"
#include "tools/lab/simulator/quick_credentials.hpp"

#include <algorithm>
#include <chrono>
#include <cmath>
#include <cstring>

namespace tallymesh::tally::scaling {

namespace {

constexpr double start_us = 200'000, limit_us = 300e6; // links are up at the start
constexpr std::int64_t epoch_ms = 1'760'000'000'000;
constexpr std::size_t row_bytes = 130, packet_header_bytes = 74; // IP, TCP and TLS
// Besides operations, blocks and certificates; fitted to `tally bench one` and `orders`.
constexpr std::size_t batch_disk_bytes = 600, block_disk_bytes = 1300;
constexpr std::size_t range_blocks = 256; // as in the consensus actor

using message_ptr = std::shared_ptr<const machines::received>;

/// A thread or a line: does one piece of work at a time, in order of arrival.
struct resource {
  double free_us = 0, busy_us = 0;

  /// Returns when the work ends.
  double use(double now_us, double cost_us) {
    // What the nodes do while they start is not measured.
    if (now_us >= start_us) busy_us += cost_us;
    free_us = std::max(free_us, now_us) + cost_us;
    return free_us;
  }
};

template <class Machine, class Event, class Persist>
struct actor {
  using event = decltype(Event::payload);
  using persist = Persist;
  Machine machine;
  resource thread;
  double released_us = 0; ///< when its last effects are carried out
  std::uint64_t alarm = 0;
};

/// One direction between two nodes.
struct peer_line {
  double delay_us = 0;
  std::uint64_t lost_ppm = 0;
  bool is_cut = false;
};

/// The messages on a line that loses packets.
struct lossy_queue {
  faults::tcp_stream timing;
  std::deque<message_ptr> messages;
  std::uint64_t alarm = 0;
};

/// By nearest rank.
double percentile_ms(const std::vector<double>& sorted_us, int percent) {
  return sorted_us[(sorted_us.size() * percent + 99) / 100 - 1] / 1000;
}

struct node {
  node_index index;
  actor<consensus::machine, consensus::event, consensus::persist> agreement;
  actor<mempool::machine, mempool::event, mempool::persist> lanes;
  resource links, uplink, executor;
  std::vector<peer_line> lines;           ///< to each node
  std::vector<consensus::deliver> ledger; ///< from height 1
  double sent_bytes = 0, received_bytes = 0;
};

class model {
public:
  model(const mesh_size& size, const costs& prices, const load& offered)
      : size_(size), costs_(prices), load_(offered), batches_(domain_, size.voters),
        entry_nodes_(offered.only_first_node ? 1 : size.voters),
        final_cut_(simulation::empty_cut(size.voters)) {
    const auto members = validator_set::make(domain_.chain, domain_.epoch, size.voters);
    const auto count = size.voters + size.observers;
    for (node_index i = 0; i < count; ++i) {
      // All nodes share one model disk. Each new key replaces the one before, so it is added
      // just before this node's machines are made. Otherwise the node would only observe.
      batches_.add_key(domain_.epoch, simulation::quick_vote_key(i, 0));
      const auto keys = charged(simulation::quick_credentials(i, size.voters, domain_));
      consensus::settings agreement{members, keys};
      mempool::settings lanes{members, keys};
      lanes.sign_as_origin = keys.sign;
      nodes_.push_back(
          {i,
           {consensus::machine(agreement, batches_.recover_agreement(i))},
           {mempool::machine(lanes, batches_.recover_lanes(mempool::lane_trust::unsure))}});
      for (node_index to = 0; to < count; ++to)
        nodes_[i].lines.push_back({costs_.hop_us + distance_km(i, to) * costs_.km_ns / 1000});
    }
  }

  outcome run() {
    start_nodes();
    for (std::uint64_t i = 0; i < load_.clients; ++i)
      submit_soon();
    const auto operations = load_.requests * load_.request_rows;
    run_until([&] { return executed_ >= operations * nodes_.size(); });
    return summary(operations);
  }

  outcome run_orders(double steps_per_s, double seconds) {
    constexpr double warm_up_us = 1e6;
    orders_.emplace(size_, costs_);
    start_nodes();
    at(start_us, [=, this] { submit_steps(1e6 / steps_per_s); });
    // The first confirmations come half an interval after the warm-up, or half-way through a
    // shorter run. So every run includes their cost.
    const auto first_us = std::min(seconds * 1e6, order_flow::confirmation_interval_us) / 2;
    at(start_us + warm_up_us + first_us, [this] { confirm_deliveries(); });
    run_until([&] { return now_us_ >= start_us + warm_up_us; });
    restart_counters();
    run_until([&] { return now_us_ >= counted_from_us_ + seconds * 1e6; });
    if (confirmed_ == 0) throw std::runtime_error("the simulated mesh executed no step");
    auto out = summary(confirmed_);
    out.disk_bytes = costs_.step_disk_bytes + block_bytes_ / confirmed_;
    return out;
  }

  std::map<std::string, double> run(const network_case& tested, std::uint64_t delay_ms,
                                    double seconds) {
    for (auto& each : nodes_)
      for (auto& line : each.lines)
        line.delay_us = tested.healthy_line(delay_ms).min_delay.count();
    start_nodes();
    at(start_us, [&] { begin_fault(tested, delay_ms); });
    if (tested.load == network_load::steady) {
      // The faulty voter is the last node, and gets no requests.
      entry_nodes_ -= tested.has_faulty_voter() ? 1 : 0;
      at(start_us, [this] { submit_steadily(); });
    } else {
      entry_nodes_ = 1;
      submit_soon();
    }
    const auto settled_us = start_us + network_case::settle_s * 1e6;
    // The measurement begins with the first request after the time to settle. It ends when the
    // last request has its answer.
    run_until([&] { return !requests_.empty() && requests_.back().began_us >= settled_us; });
    const auto first = requests_.size() - 1;
    load_ends_us_ = now_us_ + seconds * 1e6;
    run_until([&] { return now_us_ >= load_ends_us_ && confirmed_ == requests_.size(); });

    const auto times_us = sorted_latencies_us(first);
    return {{"operations", times_us.size()},
            {"operations_per_s", times_us.size() * 1e6 / (now_us_ - requests_[first].began_us)},
            {"p50_ms", percentile_ms(times_us, 50)},
            {"p90_ms", percentile_ms(times_us, 90)},
            {"p99_ms", percentile_ms(times_us, 99)}};
  }

private:
  struct request {
    double began_us;
    std::uint64_t open_rows;
    node_index entry; ///< the node that answers
    bool is_measured = true;
    double latency_us = 0; ///< 0: not answered
  };

  void run_until(const std::function<bool()>& is_done) {
    while (!is_done()) {
      if (tasks_.empty() || now_us_ > limit_us)
        throw std::runtime_error("the simulated mesh did not finish within 300 s");
      const auto next = tasks_.extract(tasks_.begin());
      now_us_ = next.key();
      next.mapped()();
    }
  }

  void at(double when_us, std::function<void()> callback) {
    tasks_.emplace(std::max(when_us, now_us_), std::move(callback));
  }

  /// Wraps signing and verifying, so that their cost is added to the event that is being
  /// handled.
  credentials charged(credentials keys) {
    keys.sign = [this, sign = keys.sign](bytes_view message) {
      signatures_us_ += costs_.sign_us;
      return sign(message);
    };
    keys.verify = [this, verify = keys.verify](const auto&... xs) {
      signatures_us_ += costs_.verify_us;
      return verify(xs...);
    };
    return keys;
  }

  void start_nodes() {
    for (auto& each : nodes_) {
      start(each, each.lanes);
      start(each, each.agreement);
    }
  }

  template <class Actor>
  void start(node& self, Actor& actor) {
    handle(self, actor, machines::started{});
    for (const auto& peer : nodes_)
      // Observers have links only to voters.
      if (&peer != &self && (votes(self.index) || votes(peer.index)))
        handle(self, actor, machines::peer_up{peer.index, !votes(peer.index)});
  }

  bool votes(std::size_t index) const { return index < size_.voters; }

  /// The machine runs at once, but with the time at which its thread would take the event. Its
  /// effects follow when the thread has paid for the event, and after a sync if it stores
  /// anything. They never overtake the effects of an earlier event.
  template <class Actor>
  void handle(node& self, Actor& actor, typename Actor::event event) {
    const auto ms = static_cast<std::int64_t>(std::max(now_us_, actor.thread.free_us) / 1000);
    const auto before = std::chrono::steady_clock::now();
    auto effects = actor.machine.handle({{ms, epoch_ms + ms}, std::move(event)});
    in_machines_ += std::chrono::steady_clock::now() - before;
    ++events_;
    const auto done_us = actor.thread.use(now_us_, costs_.event_us + signatures_us_);
    signatures_us_ = 0;
    if (effects.empty()) return;
    const bool syncs = std::ranges::any_of(effects, [](const auto& effect) {
      return std::holds_alternative<typename Actor::persist>(effect);
    });
    actor.released_us = std::max(actor.released_us, done_us + (syncs ? costs_.sync_us : 0));
    at(actor.released_us, [this, &self, &actor, all = std::move(effects)] {
      for (const auto& each : all)
        std::visit(overload{[&](const machines::set_alarm& x) { set_alarm(self, actor, x); },
                            [&](const auto& x) { carry(self, x); }},
                   each);
    });
  }

  template <class Actor>
  void set_alarm(node& self, Actor& actor, const machines::set_alarm& effect) {
    at(effect.at_monotonic_ms * 1000.0, [this, &self, &actor, alarm = ++actor.alarm] {
      if (alarm == actor.alarm) handle(self, actor, machines::alarm_rang{});
    });
  }

  // --- effects

  /// Passes messages between the two machines. The remaining effects matter only after restarts
  /// or attacks.
  template <class Effect>
  void carry(node& self, const Effect& effect) {
    if constexpr (std::is_convertible_v<Effect, decltype(consensus::event::payload)>)
      handle(self, self.agreement, effect);
    if constexpr (std::is_convertible_v<Effect, decltype(mempool::event::payload)>)
      handle(self, self.lanes, effect);
  }
  void carry(node& self, const machines::send& effect) {
    transmit(self, effect.message, {effect.to});
  }
  void carry(node& self, const machines::multicast& effect) {
    transmit(self, effect.message, effect.to);
  }
  void carry(node& self, const machines::broadcast& effect) {
    const bool to_all = votes(self.index) && machines::concerns_observers(effect.message);
    const std::size_t count = to_all ? nodes_.size() : size_.voters;
    std::vector<node_index> recipients;
    // Each sender begins with the node after itself, so that no node is always served last.
    for (std::size_t i = 1; i <= count; ++i)
      if (const auto to = (self.index + i) % count; to != self.index) recipients.push_back(to);
    transmit(self, effect.message, recipients);
  }
  void carry(node&, const mempool::persist& effect) { batches_.commit(effect.batches); }
  void carry(node&, const mempool::admitted& effect) {
    // The ticket is the number of the request.
    unsealed_us_ += now_us_ - requests_[effect.ticket].began_us;
  }
  void carry(node& self, const mempool::serve_batches& effect) {
    transmit(self, batches_.read_batches(effect.request, 8), {effect.to});
  }

  void carry(node& self, const consensus::serve_range& effect) {
    fetched_range answer;
    // An answer must end with a block that has a finalization. `finalized` is its length up to
    // the last such block, and the rest is cut off.
    std::size_t finalized = 0;
    for (auto i = effect.from - 1; i < self.ledger.size(); ++i) {
      if (finalized > 0 && answer.blocks.size() >= range_blocks) break;
      answer.blocks.push_back(self.ledger[i].block);
      if (!self.ledger[i].finalization) continue;
      answer.finalization = *self.ledger[i].finalization;
      finalized = answer.blocks.size();
    }
    answer.blocks.resize(finalized);
    if (finalized > 0) transmit(self, answer, {effect.to});
  }

  /// The first node that reaches a height executes it for all.
  const block_result& result_of(const consensus::deliver& delivery) {
    const auto& content = delivery.block->content;
    if (content.height <= results_.size()) return results_[content.height - 1];
    std::vector<batch_ptr> added;
    for (const auto& tip : content.cut) {
      const auto found = batches_.read_batches({tip, final_cut_[tip.lane].seq}, SIZE_MAX);
      // `read_batches` lists them from the tip downwards.
      added.insert(added.end(), found.batches.rbegin(), found.batches.rend());
    }
    final_cut_ = delivery.full_cut;
    ++blocks_;
    block_bytes_ += block_disk_bytes + added.size() * batch_disk_bytes
                    + delivery.block->body.size()
                    + (delivery.finalization ? encode(*delivery.finalization).size() : 0);
    // If the last block left operations deferred, the time since then counts as a busy gas
    // quota.
    if (!results_.empty() && results_.back().resume_after_ms)
      deferred_us_ += now_us_ - std::max(last_block_us_, counted_from_us_);
    last_block_us_ = now_us_;
    if (orders_) return results_.emplace_back(orders_->execute(content, added));
    auto& result = results_.emplace_back();
    for (const auto& batch : added)
      for (const auto& each : batch->content.operations)
        result.executed.push_back(each.id);
    result.executor_us = result.executed.size() * costs_.operation_us;
    return result;
  }

  void carry(node& self, const consensus::deliver& delivery) {
    const auto& result = result_of(delivery);
    at(self.executor.use(now_us_, result.executor_us + costs_.sync_us),
       [=, this, &self, &result] {
         executed_ += result.executed.size();
         self.ledger.push_back(delivery);
         handle(self, self.agreement,
                consensus::executed{delivery.block->content.height,
                                    delivery.block->id,
                                    {},
                                    result.resume_after_ms,
                                    result.executed.size()});
         handle(self, self.lanes, mempool::cut_finalized{delivery.full_cut, result.usage});
         for (const auto& id : result.executed)
           confirm(self, id);
       });
  }

  // --- the network

  /// A dead node is one whose lines are all cut.
  void begin_fault(const network_case& tested, std::uint64_t delay_ms) {
    for (auto& node : nodes_)
      for (node_index to = 0; to < nodes_.size(); ++to) {
        if (to == node.index) continue;
        if (const auto line = tested.line_between(node.index, to, nodes_.size(), delay_ms)) {
          node.lines[to] = {static_cast<double>(line->min_delay.count()), line->lost_ppm};
          continue;
        }
        node.lines[to].is_cut = true;
        handle(node, node.lanes, machines::peer_down{to});
        handle(node, node.agreement, machines::peer_down{to});
      }
  }

  void transmit(node& sender, const wire_message& content,
                const std::vector<node_index>& recipients) {
    const auto message =
        std::make_shared<const machines::received>(machines::received{sender.index, content});
    const auto frame_bytes = make_frame(content).size();
    // One Mbit/s is one bit in a microsecond.
    const auto line_us = 8.0 * (frame_bytes + packet_header_bytes) / costs_.uplink_mbit;
    if (now_us_ >= start_us) messages_ += recipients.size();
    for (const auto index : recipients) {
      auto& to = nodes_[index];
      const auto& line = sender.lines[to.index];
      if (line.is_cut) continue;
      sender.sent_bytes += frame_bytes + packet_header_bytes;
      to.received_bytes += frame_bytes + packet_header_bytes;
      const auto sent_us =
          sender.uplink.use(sender.links.use(now_us_, costs_.message_us), line_us);
      if (line.lost_ppm > 0)
        at(sent_us, [=, this, &to] { send_with_loss(to, message, frame_bytes); });
      else
        at(sent_us + line.delay_us, [this, &to, message] { arrive(to, message); });
    }
  }

  void send_with_loss(node& to, const message_ptr& message, std::size_t frame_bytes) {
    const auto& line = nodes_[message->sender].lines[to.index];
    auto& queue = lossy_queues_[{message->sender, to.index}];
    queue.timing.send(faults::duration(std::llround(now_us_)), frame_bytes,
                      faults::duration(std::llround(line.delay_us)), line.lost_ppm, chance_);
    queue.messages.push_back(message);
    schedule_arrival(to, queue);
  }

  /// Replaces the earlier plan, because each new message can speed up a retransmission.
  void schedule_arrival(node& to, lossy_queue& queue) {
    if (queue.messages.empty()) return;
    at(queue.timing.next_arrival().count(), [this, &to, &queue, alarm = ++queue.alarm] {
      if (alarm != queue.alarm) return;
      arrive(to, queue.messages.front());
      queue.messages.pop_front();
      queue.timing.pop();
      schedule_arrival(to, queue);
    });
  }

  void arrive(node& to, const message_ptr& message) {
    at(to.links.use(now_us_, costs_.message_us), [this, &to, message] {
      // The line can have been cut while the message was under way. Cuts always affect both
      // directions.
      if (to.lines[message->sender].is_cut) return;
      if (receiver_of_kind(message->message.index()) == peer_actor::mempool)
        handle(to, to.lanes, *message);
      else
        handle(to, to.agreement, *message);
    });
  }

  // --- clients

  /// Schedules the next request. Requests are spaced by the time that an executor needs for
  /// one, because more would only wait in its queue.
  void submit_soon() {
    next_request_us_ = std::max(next_request_us_, now_us_);
    at(next_request_us_, [this] { submit(); });
    next_request_us_ += load_.request_rows * costs_.operation_us;
  }

  void submit_steadily() {
    submit();
    at(now_us_ + 1e6 / network_case::steady_per_s, [this] { submit_steadily(); });
  }

  void submit() {
    const std::uint64_t number = requests_.size();
    if (number == load_.requests || now_us_ >= load_ends_us_) return;
    operation stored{.contract = "bench", .action = "store", .author = "admin"};
    put(stored.arguments, "row", bytes(row_bytes));
    submit(number % entry_nodes_, stored);
  }

  /// One request with `load_.request_rows` copies.
  void submit(node_index entry, operation copied, bool is_measured = true) {
    const std::uint64_t number = requests_.size();
    requests_.push_back({now_us_, load_.request_rows, entry, is_measured});
    mempool::operations_submitted all{number};
    for (std::uint64_t row = 0; row < load_.request_rows; ++row) {
      // The id begins with the number of the request, which `confirm` reads back.
      const std::uint64_t id[] = {number, row};
      std::memcpy(copied.id.raw.data(), id, sizeof id);
      all.operations.push_back(copied);
    }
    handle(nodes_[entry], nodes_[entry].lanes, std::move(all));
  }

  void submit_steps(double interval_us) {
    const auto [entry, step] = orders_->next_step();
    submit(entry, step);
    at(now_us_ + interval_us, [=, this] { submit_steps(interval_us); });
  }

  void confirm_deliveries() {
    for (const auto& [entry, confirmation] : orders_->take_confirmations())
      submit(entry, confirmation, /*is_measured=*/false);
    at(now_us_ + order_flow::confirmation_interval_us, [this] { confirm_deliveries(); });
  }

  void confirm(const node& self, const operation_id& executed) {
    std::uint64_t number = 0;
    std::memcpy(&number, executed.raw.data(), sizeof number);
    auto& answered = requests_[number];
    if (answered.entry != self.index) return;
    --answered.open_rows;
    if (answered.open_rows > 0 || !answered.is_measured) return;
    answered.latency_us = now_us_ - answered.began_us;
    waited_us_ += answered.latency_us;
    ++confirmed_;
    if (load_.clients > 0) submit_soon();
  }

  // --- results

  /// Ends the warm-up. Work that a resource has queued but not done yet counts for the new
  /// period.
  void restart_counters() {
    counted_from_us_ = now_us_;
    confirmed_ = messages_ = blocks_ = 0;
    block_bytes_ = deferred_us_ = 0;
    // Requests that were answered during the warm-up drop out of the percentiles.
    for (auto& each : requests_)
      each.latency_us = 0;
    for (auto& each : nodes_) {
      each.sent_bytes = each.received_bytes = 0;
      for (auto* used : {&each.executor, &each.agreement.thread, &each.lanes.thread,
                         &each.links, &each.uplink})
        used->busy_us = std::max(used->free_us - now_us_, 0.0);
    }
  }

  std::vector<double> sorted_latencies_us(std::size_t first_request) const {
    std::vector<double> times_us;
    for (auto i = first_request; i < requests_.size(); ++i)
      if (requests_[i].latency_us > 0) times_us.push_back(requests_[i].latency_us);
    std::ranges::sort(times_us);
    return times_us;
  }

  outcome summary(double operations) {
    const auto times_us = sorted_latencies_us(0);
    const double took_us = now_us_ - counted_from_us_;
    outcome out{operations / took_us * 1e6, percentile_ms(times_us, 50),
                percentile_ms(times_us, 99), messages_ / operations};
    out.blocks = blocks_ / operations;
    if (orders_) out.busy["gas quota"] = deferred_us_ / took_us;
    for (const auto& each : nodes_) {
      out.upload_bytes = std::max(out.upload_bytes, each.sent_bytes / operations);
      auto& download = votes(each.index) ? out.download_bytes : out.observer_download_bytes;
      download = std::max(download, each.received_bytes / operations);
    }
    out.real_event_us = in_machines_.count() / events_;
    out.unsealed = unsealed_us_ / waited_us_;
    for (const auto& node : nodes_)
      for (const auto& [name, used] : {std::pair{"executor", node.executor},
                                       {"consensus", node.agreement.thread},
                                       {"mempool", node.lanes.thread},
                                       {"links", node.links},
                                       {"uplink", node.uplink}}) {
        // `busy_us` includes work that is still queued at the end.
        const auto unfinished_us = std::clamp(used.free_us - now_us_, 0.0, used.busy_us);
        out.busy[name] = std::max(out.busy[name], (used.busy_us - unfinished_us) / took_us);
      }
    return out;
  }

  const mesh_size size_;
  const costs costs_;
  const load load_;
  const signing_domain domain_{{}, 1};
  simulation::model_disk batches_; ///< shared: the machines know which ones their node has
  std::deque<node> nodes_;
  std::size_t entry_nodes_; ///< so many first nodes get the requests
  simulation::full_cut final_cut_;
  std::deque<block_result> results_; ///< from height 1
  std::optional<order_flow> orders_;
  std::map<std::pair<node_index, node_index>, lossy_queue> lossy_queues_;
  simulation::random_source chance_{1};
  std::multimap<double, std::function<void()>> tasks_;
  std::vector<request> requests_;
  std::size_t confirmed_ = 0;
  double now_us_ = 0, signatures_us_ = 0, unsealed_us_ = 0, waited_us_ = 0;
  double next_request_us_ = start_us, load_ends_us_ = INFINITY;
  double counted_from_us_ = start_us, last_block_us_ = 0, deferred_us_ = 0, block_bytes_ = 0;
  std::uint64_t blocks_ = 0;
  std::chrono::duration<double, std::micro> in_machines_{};
  std::uint64_t events_ = 0, executed_ = 0, messages_ = 0; ///< by all nodes together
};

} // namespace

outcome simulate(const mesh_size& size, const costs& prices, const load& offered) {
  return model(size, prices, offered).run();
}

outcome simulate_orders(const mesh_size& size, const costs& prices, double steps_per_s,
                        double seconds) {
  return model(size, prices, {"orders", 0, 1, UINT64_MAX}).run_orders(steps_per_s, seconds);
}

std::map<std::string, double> simulate(std::uint16_t nodes, const costs& prices,
                                       const network_case& tested, std::uint64_t delay_ms,
                                       double seconds) {
  const std::uint64_t waiting_clients = tested.load == network_load::steady ? 0 : 1;
  return model({nodes}, prices, {"network", waiting_clients, 1, UINT64_MAX})
      .run(tested, delay_ms, seconds);
}

} // namespace tallymesh::tally::scaling
