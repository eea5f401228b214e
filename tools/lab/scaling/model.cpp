#include "tools/lab/scaling/model.hpp"

#include "messages/base/overload.hpp"
#include "messages/protocol/peer_protocol.hpp"
#include "tools/lab/faults/tcp_stream.hpp"
#include "tools/lab/scaling/capitals.hpp"
#include "tools/lab/simulator/disk.hpp"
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
constexpr std::size_t range_blocks = 256;                        // as in the consensus actor

using message_ptr = std::shared_ptr<const machines::received>;

/// A thread or a line: does one piece of work at a time, in order of arrival.
struct resource {
  double free_us = 0, busy_us = 0;

  /// Returns when the work ends.
  double use(double now_us, double cost_us) {
    if (now_us >= start_us) busy_us += cost_us;
    return free_us = std::max(free_us, now_us) + cost_us;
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
  simulation::full_cut delivered;
  resource links, uplink, executor;
  std::vector<peer_line> lines;           ///< to each node
  std::vector<consensus::deliver> ledger; ///< from height 1
};

class model {
public:
  model(std::uint16_t count, const costs& prices, const load& offered)
      : costs_(prices), load_(offered), batches_(domain_, count), entry_nodes_(count) {
    const auto members = validator_set::make(domain_.chain, domain_.epoch, count);
    for (node_index i = 0; i < count; ++i) {
      batches_.add_key(domain_.epoch, simulation::quick_vote_key(i, 0));
      const auto keys = charged(simulation::quick_credentials(i, count, domain_));
      consensus::settings agreement{members, keys};
      mempool::settings lanes{members, keys};
      nodes_.push_back(
          {i,
           {consensus::machine(agreement, batches_.recover_agreement(i))},
           {mempool::machine(lanes, batches_.recover_lanes(mempool::lane_trust::unsure))},
           simulation::empty_cut(count)});
      for (node_index to = 0; to < count; ++to)
        nodes_[i].lines.push_back({costs_.hop_us + distance_km(i, to) * costs_.km_ns / 1000});
    }
  }

  outcome run() {
    start_nodes();
    for (std::uint64_t i = 0; i < load_.clients; ++i)
      submit_soon();
    run_until([&] { return executed_ >= load_.requests * load_.request_rows * nodes_.size(); });
    return summary();
  }

  std::map<std::string, double> run(const network_case& tested, std::uint64_t delay_ms,
                                    double seconds) {
    for (auto& each : nodes_)
      for (auto& line : each.lines)
        line.delay_us = tested.healthy_line(delay_ms).min_delay.count();
    start_nodes();
    at(start_us, [&] { begin_fault(tested, delay_ms); });
    if (tested.load == network_load::steady) {
      entry_nodes_ -= tested.has_faulty_voter() ? 1 : 0;
      at(start_us, [this] { submit_steadily(); });
    } else {
      entry_nodes_ = 1;
      submit_soon();
    }
    const auto settled_us = start_us + network_case::settle_s * 1e6;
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
    double latency_us = 0;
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
      if (&peer != &self) handle(self, actor, machines::peer_up{peer.index});
  }

  /// The machine runs at once, but with the time at which its thread would take the event.
  template <class Actor>
  void handle(node& self, Actor& actor, typename Actor::event event) {
    const auto ms = static_cast<std::int64_t>(std::max(now_us_, actor.thread.free_us) / 1000);
    const auto before = std::chrono::steady_clock::now();
    auto effects = actor.machine.handle({{ms, epoch_ms + ms}, std::move(event)});
    in_machines_ += std::chrono::steady_clock::now() - before;
    ++events_;
    const auto done_us =
        actor.thread.use(now_us_, costs_.event_us + std::exchange(signatures_us_, 0));
    if (effects.empty()) return;
    const bool syncs = std::ranges::any_of(effects, [](const auto& x) {
      return std::holds_alternative<typename Actor::persist>(x);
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
  void set_alarm(node& self, Actor& actor, const machines::set_alarm& x) {
    at(x.at_monotonic_ms * 1000.0, [this, &self, &actor, alarm = ++actor.alarm] {
      if (alarm == actor.alarm) handle(self, actor, machines::alarm_rang{});
    });
  }

  // --- effects

  /// Passes messages between the two machines. The remaining effects matter only after restarts
  /// or attacks.
  template <class Effect>
  void carry(node& self, const Effect& x) {
    if constexpr (std::is_convertible_v<Effect, decltype(consensus::event::payload)>)
      handle(self, self.agreement, x);
    if constexpr (std::is_convertible_v<Effect, decltype(mempool::event::payload)>)
      handle(self, self.lanes, x);
  }
  void carry(node& self, const machines::send& x) { transmit(self, x.message, x.to); }
  void carry(node& self, const machines::broadcast& x) {
    transmit(self, x.message, self.index + 1, nodes_.size() - 1);
  }
  void carry(node&, const mempool::persist& x) { batches_.commit(x.batches); }
  void carry(node&, const mempool::admitted& x) {
    unsealed_us_ += now_us_ - requests_[x.ticket].began_us;
  }
  void carry(node& self, const mempool::serve_batches& x) {
    transmit(self, batches_.read_batches(x.request, 8), x.to);
  }

  void carry(node& self, const consensus::serve_range& x) {
    fetched_range answer;
    std::size_t finalized = 0;
    for (auto i = x.from - 1; i < self.ledger.size(); ++i) {
      if (finalized > 0 && answer.blocks.size() >= range_blocks) break;
      answer.blocks.push_back(self.ledger[i].block);
      if (!self.ledger[i].finalization) continue;
      answer.finalization = *self.ledger[i].finalization;
      finalized = answer.blocks.size();
    }
    answer.blocks.resize(finalized);
    if (finalized > 0) transmit(self, answer, x.to);
  }

  void carry(node& self, const consensus::deliver& delivery) {
    std::uint64_t operations = 0;
    std::vector<batch_ptr> local_batches;
    for (const auto& tip : delivery.block->content.cut)
      for (const auto& each :
           batches_.read_batches({tip, self.delivered[tip.lane].seq}, SIZE_MAX).batches) {
        operations += each->content.operations.size();
        if (tip.lane == self.index) local_batches.push_back(each);
      }
    self.delivered = delivery.full_cut;
    at(self.executor.use(now_us_, operations * costs_.operation_us + costs_.sync_us),
       [=, this, &self] {
         executed_ += operations;
         self.ledger.push_back(delivery);
         handle(self, self.agreement,
                consensus::executed{
                    delivery.block->content.height, delivery.block->id, {}, {}, operations});
         handle(self, self.lanes, mempool::cut_finalized{delivery.full_cut});
         for (const auto& each : local_batches)
           confirm(each->content);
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

  /// To `count` nodes, beginning with `first`.
  void transmit(node& sender, const wire_message& content, std::size_t first,
                std::size_t count = 1) {
    const auto message =
        std::make_shared<const machines::received>(machines::received{sender.index, content});
    const auto frame_bytes = make_frame(content).size();
    const auto line_us = 8.0 * (frame_bytes + packet_header_bytes) / costs_.uplink_mbit;
    if (now_us_ >= start_us) messages_ += count;
    for (auto i = first; i < first + count; ++i) {
      auto& to = nodes_[i % nodes_.size()];
      const auto& line = sender.lines[to.index];
      if (line.is_cut) continue;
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
      if (to.lines[message->sender].is_cut) return;
      if (receiver_of_kind(message->message.index()) == peer_actor::mempool)
        handle(to, to.lanes, *message);
      else
        handle(to, to.agreement, *message);
    });
  }

  // --- clients

  /// No faster than an executor can work; more would only wait in its queue.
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
    requests_.push_back({now_us_, load_.request_rows});
    operation operation{.contract = "bench", .action = "store", .author = "admin"};
    put(operation.arguments, "row", bytes(row_bytes));
    mempool::operations_submitted all{number};
    for (std::uint64_t row = 0; row < load_.request_rows; ++row) {
      const std::uint64_t id[] = {number, row};
      std::memcpy(operation.id.raw.data(), id, sizeof id);
      all.operations.push_back(operation);
    }
    auto& to = nodes_[number % entry_nodes_];
    handle(to, to.lanes, std::move(all));
  }

  void confirm(const batch& executed) {
    for (const auto& each : executed.operations) {
      std::uint64_t number = 0;
      std::memcpy(&number, each.id.raw.data(), sizeof number);
      auto& answered = requests_[number];
      if (--answered.open_rows > 0) continue;
      answered.latency_us = now_us_ - answered.began_us;
      waited_us_ += answered.latency_us;
      ++confirmed_;
      if (load_.clients > 0) submit_soon();
    }
  }

  std::vector<double> sorted_latencies_us(std::size_t first_request) const {
    std::vector<double> times_us;
    for (auto i = first_request; i < requests_.size(); ++i)
      times_us.push_back(requests_[i].latency_us);
    std::ranges::sort(times_us);
    return times_us;
  }

  outcome summary() {
    const auto times_us = sorted_latencies_us(0);
    const double took_us = now_us_ - start_us, operations = load_.requests * load_.request_rows;
    outcome out{operations / took_us * 1e6, percentile_ms(times_us, 50),
                percentile_ms(times_us, 99), messages_ / operations};
    out.real_event_us = in_machines_.count() / events_;
    out.unsealed = unsealed_us_ / waited_us_;
    for (const auto& node : nodes_)
      for (const auto& [name, used] : {std::pair{"executor", node.executor},
                                       {"consensus", node.agreement.thread},
                                       {"mempool", node.lanes.thread},
                                       {"links", node.links},
                                       {"uplink", node.uplink}}) {
        const auto unfinished_us = std::clamp(used.free_us - now_us_, 0.0, used.busy_us);
        out.busy[name] = std::max(out.busy[name], (used.busy_us - unfinished_us) / took_us);
      }
    return out;
  }

  const costs costs_;
  const load load_;
  const signing_domain domain_{{}, 1};
  simulation::model_disk batches_; ///< shared: the machines know which ones their node has
  std::deque<node> nodes_;
  std::size_t entry_nodes_; ///< so many first nodes get the requests
  std::map<std::pair<node_index, node_index>, lossy_queue> lossy_queues_;
  simulation::random_source chance_{1};
  std::multimap<double, std::function<void()>> tasks_;
  std::vector<request> requests_;
  std::size_t confirmed_ = 0;
  double now_us_ = 0, signatures_us_ = 0, unsealed_us_ = 0, waited_us_ = 0;
  double next_request_us_ = start_us, load_ends_us_ = INFINITY;
  std::chrono::duration<double, std::micro> in_machines_{};
  std::uint64_t events_ = 0, executed_ = 0, messages_ = 0; ///< by all nodes together
};

} // namespace

outcome simulate(std::uint16_t nodes, const costs& prices, const load& offered) {
  return model(nodes, prices, offered).run();
}

std::map<std::string, double> simulate(std::uint16_t nodes, const costs& prices,
                                       const network_case& tested, std::uint64_t delay_ms,
                                       double seconds) {
  const std::uint64_t waiting_clients = tested.load == network_load::steady ? 0 : 1;
  return model(nodes, prices, {"network", waiting_clients, 1, UINT64_MAX})
      .run(tested, delay_ms, seconds);
}

} // namespace tallymesh::tally::scaling
