// One run of the simulator: virtual time, network, faults, submitted operations, and the checks
// at the end. Used for one run only. One thread.
//
// A run is a loop over one queue of events, ordered by their virtual time and then by their
// creation. Messages, timers, commits and faults are all such events, and time jumps from one
// to the next. The run has three phases: faults until `heal_us_`; then all accepted operations
// must become final; then the mesh must stay idle (judgement.cpp).
//
// A run must depend on nothing but its options, or a failure could not be repeated. So nothing
// here may read a real clock, or act in an order that depends on addresses. Tests also record
// seeds that show certain bugs. One more call of a random source shifts all its later numbers,
// and these seeds then show something else. That is why faults, network and operations each
// have their own source, and why newer faults are strategies that a run must ask for.
#pragma once

#include "tools/lab/simulator/adversary/adversary.hpp"
#include "tools/lab/simulator/checker/checker.hpp"
#include "tools/lab/simulator/node/process.hpp"

#include <functional>
#include <queue>

namespace tallymesh::simulation {

/// A mesh is idle when nothing has happened for this long.
inline constexpr std::int64_t settle_us = 3'000'000;

struct incoming {
  node_index sender = 0;
  packet_ptr packet;
  std::uint32_t epoch = 0;
};
struct alarm_due {
  part which{};
  std::uint64_t generation = 0;
};
struct flush_due {
  part which{};
};
struct execution_due {};
using action = std::function<void()>;

class world {
public:
  static constexpr std::int64_t epoch_ms = 1'760'000'000'000; ///< the wall clock at time 0

  explicit world(const options& options);
  outcome run();

  std::uint64_t seed() const { return options_.seed; }
  const options& run_options() const { return options_; }
  const signing_domain& domain() const { return domain_; }
  /// All nodes, with those that may be added later.
  std::uint16_t size() const { return size_; }
  /// Of genesis.
  const validator_set& nodes() const { return nodes_; }
  /// Of genesis; their numbers follow those of the voters.
  std::uint16_t observers() const { return options_.strategies & strategy::observers ? 2 : 0; }
  model_disk empty_disk() const { return model_disk(domain_, nodes_.size, observers()); }
  std::int64_t now_us() const { return now_us_; }
  std::int64_t now_ms() const { return now_us_ / 1000; }
  checker& checks(std::uint32_t epoch) { return era_of(epoch).checks; }

  using payload = std::variant<incoming, agreement_event, lanes_event, alarm_due, flush_due,
                               execution_due, action>;
  /// Ignored if `to` crashes before. For an action, `to` may be null.
  void at(std::int64_t when_us, process* to, payload content);
  void after(std::int64_t delay_us, action callback) {
    at(now_us_ + delay_us, nullptr, std::move(callback));
  }

  void transmit(process& sender, node_index recipient, const packet_ptr& packet,
                std::uint32_t epoch);
  /// Sends a message in the name of `from`. `promptly`: with the shortest delay.
  void post(node_index from, node_index to, const packet_ptr& packet, std::uint32_t epoch,
            bool promptly = false);
  void crashed(process& process);
  bool has_quotas() const { return (options_.strategies & strategy::quotas) != 0; }
  void block_stored(const model_disk& at);
  void commit_happened();

  void count(fault fault) { ++outcome_.faults[static_cast<std::size_t>(fault)]; }
  void count(situation situation) {
    ++outcome_.situations[static_cast<std::size_t>(situation)];
  }
  void count_reads(std::size_t ended) { outcome_.reads += ended; }
  /// Adds to the digest of the trace, by which tests check that a seed repeats exactly.
  void fold(std::uint64_t word) { outcome_.trace_digest = mix(outcome_.trace_digest ^ word); }
  /// Writes a line into the trace. `text` is a function, so that a run without a trace does not
  /// pay for building the line.
  template <class F>
  void note(const process* process, F text) {
    if (options_.trace) write_note(process, text());
  }

private:
  friend class stage; // the interface of fault scripts

  struct task {
    std::int64_t at_us = 0;
    std::uint64_t order = 0;
    std::uint32_t slot = 0;
    bool operator<(const task& other) const { // the earliest on top of std::priority_queue
      return at_us != other.at_us ? at_us > other.at_us : order > other.order;
    }
  };
  struct slot {
    process* to = nullptr;
    std::uint64_t life = 0;
    payload content;
  };
  struct line_quality {
    std::int64_t min_us = 500, max_us = 5000, spike_us = 0;
    std::uint64_t lost = 0, duplicated = 0, spiked = 0; ///< per mille
  };
  struct link {
    int cuts = 0;                    ///< number of partitions that cut it
    bool up = false;                 ///< as the sender knows it, which can be out of date
    std::optional<line_quality> own; ///< overrides the quality of all lines
    std::uint64_t bytes_per_s = 0;   ///< 0: unlimited
    std::int64_t busy_until_us = 0;
  };

  /// What each epoch has for itself.
  struct era {
    era(world& home, const model_disk& at);
    voter_set voters;
    block_ptr start;
    checker checks;
    adversary enemy;
    bool is_sealed = false;
    bool loses_finalize = false; ///< see `hides_closing`
    std::set<digest> hidden;
  };

  // epochs (epochs.cpp)
  era& era_of(std::uint32_t epoch) { return eras_[epoch - domain_.epoch]; }
  adversary_environment environment_of_adversary(const model_disk& at);
  void begin_era(const model_disk& at);
  const model_disk& longest_ledger() const;
  bool is_faulty(node_index node) const {
    return !checker_.is_honest(node) || amnesiacs_.contains(node);
  }
  bool tolerates(const model_members& all, const member_change& change) const;
  bool hides_closing(era& in, node_index to, const wire_message& message);
  void plan_changes();
  void change_members();
  member_change choose_change();
  void decide(member_change change);
  void submit_decision(int attempt);
  void switch_off_when_safe(process& process);
  void work_until_crash();
  std::vector<node_index> reliable_voters() const;
  void lose_vote_log(process& process);
  std::string why_members_change() const;

  // recovery (recovery.cpp)
  void plan_recovery();
  void recover(const std::vector<node_index>& participants);

  // reads (reads.cpp)
  void plan_reads();
  void read_somewhere();
  void read_after(const model_disk& at);
  void read_everywhere();

  // setting up (world.cpp)
  void choose_members();
  void choose_climate();
  process_traits choose_traits();
  void plan_work(std::int64_t total, std::int64_t last_us);
  void write_note(const process* process, const std::string& text);

  // the network (network.cpp)
  link& link_of(node_index from, node_index to) { return links_[from * size_ + to]; }
  process* process_at(node_index node, node_index seen_from);
  std::int64_t send_time_us(link& way, const packet_ptr& packet);
  bool runs(node_index node) const;
  bool connected(node_index a, node_index b);
  void check_link(node_index a, node_index b);
  void settle_link(node_index a, node_index b);
  void tell_link(node_index node, node_index peer, bool up);
  void start(process& process);

  // faults (faults.cpp)
  void plan_faults();
  void inject();
  void cut(const std::vector<std::pair<node_index, node_index>>& ways, std::int64_t for_us);
  void break_partition(bool one_way);
  void isolate();
  void crash_one();
  void crash_all();
  void arm_crash();
  void crash_on_certificate();
  void jump_clock();
  void slow_disk();
  void restart_later(process& process, std::int64_t max_delay_us);
  process* pick_running();
  void heal();

  // the end (judgement.cpp)
  void judge();
  std::string why_not_settled();
  std::string why_not_quiet();
  bool all_final(const process& process, std::string* missing);
  void watch_silence();
  void end();

  // work (world.cpp)
  void submit(const operation& operation, int attempts);

  void step();
  bool over() const { return over_ || checker_.failed(); }

  const options options_;
  const signing_domain domain_;
  const validator_set nodes_;
  const std::uint16_t size_;
  outcome outcome_;
  std::deque<era> eras_;
  checker& checker_; ///< of the first epoch; it has all violations
  random_source plan_, net_, work_;
  std::vector<std::unique_ptr<process>> processes_;
  std::vector<std::vector<process*>> by_node_;
  std::vector<link> links_;
  std::map<process*, std::vector<payload>>
      frozen_; ///< stopped processes, and what arrived since
  line_quality line_;
  adversary& adversary_; ///< of the first epoch
  std::int64_t delta_ms_ = 500;
  mempool::settings lanes_template_;
  consensus::settings agreement_template_;
  std::int64_t heal_us_ = 0;
  /// When the last message arrives that can be false: sent by attackers, or before healing.
  std::int64_t untrue_until_us_ = 0;
  std::set<node_index> amnesiacs_;
  std::int64_t changes_left_ = 0;
  std::deque<member_change> decisions_; ///< not executed yet
  std::uint32_t decided_ = 0;
  block_ptr last_final_;        ///< the highest block with receipts, since the last recovery
  block_height last_write_ = 0; ///< the same, of those that can have changed a table
  std::int64_t commits_until_crash_ = 0; ///< of all nodes together; 0: no crash is planned
  process* sleeper_ = nullptr;           ///< stays down for two epochs, or until healing
  bool healed_ = false, over_ = false, clock_is_off_ = false;
  std::optional<std::int64_t> silent_since_us_; ///< when the mesh became idle

  std::int64_t now_us_ = 0;
  std::uint64_t next_order_ = 0;
  std::priority_queue<task> queue_;
  std::vector<slot> slots_;
  std::vector<std::uint32_t> free_slots_;
  std::uint64_t events_this_ms_ = 0;
};

} // namespace tallymesh::simulation
