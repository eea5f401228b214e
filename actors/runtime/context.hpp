// What the actors of a node share: settings, keys, stores and status. Created before the actors
// start, and outlives them. The stores can be used from any thread. Only the ledger writer
// appends blocks, but the background work also writes to the stores, when it erases, archives
// or fetches.
#pragma once

#include "actors/machines/consensus/machine.hpp"
#include "actors/machines/contract_executor/machine.hpp"
#include "actors/machines/mempool/machine.hpp"
#include "actors/runtime/children.hpp"
#include "actors/runtime/epochs.hpp"
#include "actors/runtime/messaging/archive_requests.hpp"
#include "actors/runtime/status/evidence_log.hpp"
#include "actors/runtime/status/expiries.hpp"
#include "actors/runtime/status/guarded.hpp"
#include "actors/runtime/status/link_registry.hpp"
#include "actors/runtime/status/mesh_clock.hpp"
#include "actors/runtime/status/observed_copies.hpp"
#include "actors/runtime/status/status.hpp"
#include "actors/runtime/status/syncs.hpp"
#include "actors/runtime/status/usage_registry.hpp"
#include "actors/runtime/vote_keys.hpp"
#include "configs/node_config.hpp"
#include "configs/tokens.hpp"
#include "contracts/encryption/cipher.hpp"
#include "messages/introspection/reports.hpp"
#include "storage/batch_store.hpp"
#include "storage/ledger/ledger.hpp"
#include "storage/vote_log.hpp"

#include <atomic>
#include <deque>
#include <functional>
#include <mutex>

namespace tallymesh::audit {
class log;
}

namespace tallymesh::node {

/// The status of the node: written by its actors, read by gateway and introspector. Any thread.
class status_registry {
public:
  void set(consensus::snapshot snapshot);
  void set(mempool::snapshot snapshot);
  void executed(block_height height, std::int64_t time_ms, std::span<const receipt> receipts);
  void peer(node_index index, bool up, std::int64_t now_ms);
  void voters(std::vector<node_index> all);           ///< only their clocks count
  void clock(node_index peer, std::int64_t ahead_ms); ///< difference to this node's clock
  void stopped(std::string_view why);                 ///< consensus has halted
  void observes(std::string_view why);                ///< the node does not vote (S16)

  struct view {
    consensus::snapshot consensus;
    mempool::snapshot mempool;
    block_height height = 0;
    std::int64_t last_block_ms = 0;
    std::uint64_t operations_executed = 0;
    outcome_counts operations_by_outcome{};
    std::map<node_index, std::pair<bool, std::int64_t>> peers; ///< whether up, and since when
    std::string halted, observing;                             ///< the reason; empty if not
    std::string clock; ///< what is wrong with this node's clock; empty if nothing
  };
  view current() const;
  /// S37.4: the newest signed head of the log since the start, even if it is of an earlier
  /// epoch. Null if there was none.
  proofs::head_ptr signed_head() const;

  // For each read of a client, so they take no lock.
  /// Of the last block whose rows and contracts are visible.
  block_height height() const { return height_; }
  /// S36.1, on the monotonic clock. None until a quorum has reported since the start.
  std::optional<std::int64_t> in_sync_at_ms() const;

private:
  std::atomic<block_height> height_ = 0;
  std::atomic<std::int64_t> in_sync_at_ms_ = -1;
  mutable std::mutex lock_;
  view view_;
  proofs::head_ptr head_;
  std::vector<node_index> voters_;
  mesh_clock clock_{1};
};

/// The contracts in force at the newest stored height, for those who read tables. The executor
/// runs ahead of the ledger, so its own contracts may describe tables that are not stored yet.
/// It announces each change here, and the change takes effect when its block is stored. Any
/// thread.
class contract_registry {
public:
  /// Called by `open_context`, and by the executor each time it starts.
  void begin(contracts::contract_set_ptr now);
  /// Called by the executor: another set is in force from this height on, which is not stored
  /// yet.
  void change(block_height from, contracts::contract_set_ptr next);
  /// Called by the ledger writer before it notifies others.
  void stored(block_height through);

  contracts::contract_set_ptr current() const;

private:
  mutable std::mutex lock_; // guards all below
  contracts::contract_set_ptr set_;
  std::deque<std::pair<block_height, contracts::contract_set_ptr>> coming_;
};

/// The operators that may connect. Replaced when the config is reloaded. Any thread.
class operators {
public:
  using list = std::shared_ptr<const std::vector<configs::node_operator>>;
  explicit operators(const configs::node_config& config) { set(config); }
  void set(const configs::node_config& config) {
    const std::lock_guard guard(lock_);
    list_ = std::make_shared<const std::vector<configs::node_operator>>(config.operators);
    admits_members_ = config.link.admit_members;
  }
  bool admits_members() const { return admits_members_; }
  list all() const {
    const std::lock_guard guard(lock_);
    return list_;
  }

private:
  mutable std::mutex lock_;
  list list_;
  std::atomic<bool> admits_members_ = false;
};

struct context {
  // Settings and stores: set at the start.
  const configs::node_config config;
  const signing_key link_key;
  const contracts::encryption::keyring keyring;
  const contract_executor::machine executor;
  const std::unique_ptr<storage::ledger> ledger;
  const std::unique_ptr<storage::batch_store> batches;
  const std::unique_ptr<storage::vote_log> votes;
  const std::unique_ptr<evidence_log> evidence;
  const std::shared_ptr<tallymesh::audit::log> audit;
  const instant started;

  // State that several actors need while it changes, and who mainly writes it.
  vote_keys keys;               ///< maintenance actor, consensus and ledger writer
  operators admitted;           ///< supervisor
  status_registry registry{};   ///< core actors and switchboard
  contract_registry in_force{}; ///< executor and ledger writer
  epoch_registry epochs{};      ///< ledger writer and consensus
  child_registry children{};    ///< supervisor
  guarded<expiry_source> expiries{[] { return std::vector<expiry>(); }};         ///< gateway
  guarded<token_use_source> token_uses{[] { return std::vector<token_use>(); }}; ///< gateway
  sync_registry syncs{};                                                         ///< gateway
  node::observed_syncs observed_syncs{};                                         ///< gateway
  guarded<comparison_source> comparisons{};                                      ///< gateway
  guarded<std::vector<checkpoint_id>> served_checkpoints{}; ///< maintenance actor; ascending
  std::atomic<block_height> differing_checkpoint = 0;       ///< maintenance actor (S39.5)
  /// S40.1: the ledger is empty, and execution waits. Only `history` clears it.
  std::atomic<bool> may_join = false;
  guarded<std::pair<block_height, int>> joining{}; ///< `history`: the checkpoint, and percent
  archive_requests archive_queue{};                ///< core actors
  usage_registry usage{};                          ///< ledger writer
  std::atomic<bool> is_bootstrapping = false;      ///< consensus; see bootstrap.hpp
  /// peer links; the maintenance actor sets whether this node vouches for its reports
  const std::shared_ptr<peer_link::link_registry> links =
      std::make_shared<peer_link::link_registry>();

  /// For operators and clients. No actor decides anything by these.
  struct {
    guarded<std::vector<introspection::encrypted_field_report>>
        data_keys{};                                        ///< maintenance actor
    guarded<introspection::erasure_report> erasures{};      ///< maintenance actor
    guarded<introspection::upgrade_report> conversion{};    ///< maintenance actor
    mutable std::atomic<std::uint64_t> certified_bytes = 0; ///< maintenance actor
    guarded<introspection::archive_report> archive{};       ///< archiver
    guarded<introspection::history_report> history{};       ///< `history`
    guarded<introspection::disk_report> disk{};             ///< disk monitor
  } reports{};

  node_index self() const { return config.self; }
  const configs::genesis& genesis() const { return config.mesh; }
  epoch_ptr epoch() const { return epochs.current(); }
  /// As the stored tables have it.
  std::shared_ptr<const contracts::mesh_facts> mesh() const {
    const auto rules = in_force.current();
    return {rules, &rules->mesh()};
  }
  /// The next voter set, once the stored tables have it (S21).
  std::optional<digest> sealed() const;
  // By the tables. While this node catches up, they can lack a node, even this one.
  std::string name_of(node_index node) const;
  std::optional<contracts::node_role> role_of(node_index node) const;
  node_status status() const;
  introspection::checkpoint_report checkpoints() const;
  introspection::upgrade_report upgrade() const;
  mesh_version version_in_force() const { return epoch()->members.vm.number(); }
  /// The height in the row of mesh.horizon with this name; 0 if there is none.
  result<block_height> horizon(std::string_view name) const;
  /// How many stores have an earlier format than this version.
  int unconverted_stores(mesh_version version) const;
  /// S36.2: for how long the tables may have been out of date. None if they are not stale.
  std::optional<std::chrono::milliseconds> stale_for() const;
  /// Whether the stored tables say that this node has replaced the access token with this
  /// configs::void_digest. Errors: those of the ledger.
  result<bool> is_token_void(const configs::token_hash& fingerprint) const;
};
using context_ptr = std::shared_ptr<context>;

/// Opens the stores and keys of a checked config. If the vote log is missing or damaged, logs
/// this and continues without a vote key. Errors: those of stores, keys and contracts.
result<context_ptr> open_context(configs::node_config config);

/// The members whose link keys vouch for operators, with the role `read`: this node, and the
/// others unless `link.admit_members` is off.
std::vector<configs::node_operator> member_operators(const context& context);

/// Adds to the evidence log (S18). Any thread.
void keep_evidence(const context& context, const evidence& proof);

/// The current time, as machines take it.
instant now();
/// Processor time of this thread, in microseconds.
std::int64_t processor_us();

/// Logs the error as the last line and ends the process at once with status 74. For failures of
/// the disk or of stored data. Everything that clients or peers were told is already on disk.
[[noreturn]] void end_process(const error& why, std::string_view where);

/// Ends the process if `checked` is an error.
template <class T>
T value_or_end(result<T> checked, std::string_view where) {
  if (!checked) end_process(checked.error(), where);
  return std::move(*checked);
}

} // namespace tallymesh::node
