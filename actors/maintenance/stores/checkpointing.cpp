#include "actors/maintenance/stores/checkpointing.hpp"

#include "actors/runtime/log.hpp"
#include "contracts/builtin/mesh/checkpoints.hpp"
#include "contracts/execution/change_steps.hpp"
#include "contracts/execution/members.hpp"
#include "storage/checkpoints/checkpoint_store.hpp"

namespace tallymesh::maintenance {

namespace {

namespace checkpoints = contracts::checkpoints;

constexpr std::int64_t checkpoint_turn_ms = 100;

/// Whether a contract is changing in steps, by these rows of mesh.changes.
bool has_steps(const auto& changes) {
  return std::ranges::any_of(changes, [](const auto& each) {
    return contracts::is_taking_steps(contracts::stored_row(each.row));
  });
}

/// The row of mesh.checkpoints.
result<value_map> checkpoint_row(const node::context& context, block_height height) {
  const auto& table = *context.executor.base()->find_table(checkpoints::checkpoints_table);
  const value_list key{value(static_cast<std::int64_t>(height))};
  TALLYMESH_TRY(const auto stored,
                context.ledger->tables.row(table.full_name, *contracts::key_of(table, key)));
  return contracts::stored_row(stored.row.value());
}

/// The checkpoints that still matter: from the older of the two newest certified ones on.
struct recent_checkpoints {
  struct entry {
    checkpoint_id local;
    std::optional<digest> certified;
  };
  std::vector<entry> entries; ///< the newest first
  std::size_t certified = 0;

  static result<recent_checkpoints> read(const node::context& context) {
    TALLYMESH_TRY(const auto stored,
                  storage::checkpoint_store(*context.ledger, *context.batches).list());
    recent_checkpoints recent;
    for (auto each = stored.rbegin();
         each != stored.rend() && recent.certified < max_served_checkpoints; ++each) {
      TALLYMESH_TRY(const auto row, checkpoint_row(context, each->height));
      auto& added = recent.entries.emplace_back(entry{*each, {}});
      if (find(row, "digest") == nullptr) continue;
      added.certified = contracts::raw_in<digest>(row, "digest");
      ++recent.certified;
    }
    return recent;
  }

  /// S39.5: offers peers the certified checkpoints for which this node has computed the same
  /// digest. Reports one with another digest, unless a newer one matches again.
  void publish(node::context& context) const {
    std::vector<checkpoint_id> served;
    block_height differing = 0;
    for (const auto& [local, state] : entries) {
      // `state` is the digest that a quorum has certified. `chunks` is 0 until this node has
      // computed its own.
      if (!state || local.chunks == 0) continue;
      if (*state == local.state)
        served.insert(served.begin(), local);
      else if (served.empty())
        differing = std::max(differing, local.height);
    }
    context.served_checkpoints.set(std::move(served));
    if (context.differing_checkpoint.exchange(differing) < differing)
      spdlog::error("this node's state at height {} differs from the checkpoint that a quorum "
                    "has certified; see `why`",
                    differing);
  }
};

class checkpointer {
public:
  explicit checkpointer(node::context& context)
      : context_(context), store_(*context.ledger, *context.batches) {}

  result<std::vector<pending_operation>> run(const node::context&, std::size_t limit) {
    is_unfinished_ = false;
    due_ms_ = INT64_MAX;
    TALLYMESH_TRY(auto recent, recent_checkpoints::read(context_));
    // A node that catches up would hash checkpoints that are long out of date.
    if (!context_.registry.current().consensus.catching_up) {
      TALLYMESH_CHECK(work(recent));
      TALLYMESH_TRY(recent, recent_checkpoints::read(context_));
    }
    recent.publish(context_);
    std::vector<pending_operation> due;
    if (limit == 0) return due;
    const auto epoch = " epoch " + std::to_string(context_.epoch()->members.epoch);
    // Only the newest checkpoint that this node has hashed is confirmed, and only if neither it
    // nor a newer one is certified yet.
    for (const auto& [local, certified] : recent.entries) {
      if (certified) break;
      if (local.chunks == 0) continue;
      due.push_back({"mesh", "confirm_checkpoint",
                     contracts::make_row({{"height", static_cast<std::int64_t>(local.height)},
                                          {"digest", contracts::raw_value(local.state)}}),
                     "checkpoint " + std::to_string(local.height) + epoch});
      break;
    }
    const auto last = recent.entries.empty() ? 0 : recent.entries.front().local.height;
    TALLYMESH_TRY(const bool is_due, is_next_due(last));
    if (is_due)
      due.push_back({"mesh", "checkpoint", {}, "after " + std::to_string(last) + epoch});
    return due;
  }
  bool is_unfinished() const { return is_unfinished_; }
  /// A block wakes the task when the next checkpoint is due. It sets no timer, because an idle
  /// mesh needs no checkpoint.
  bool has_work_in(const execution& block) const {
    // The interval before the first checkpoint counts from block 1. Until that exists,
    // `due_ms_` is not known.
    return block.time_ms >= due_ms_ || block.height == 1;
  }

private:
  result<bool> is_next_due(block_height last) {
    TALLYMESH_TRY(const auto head, context_.ledger->head());
    if (head.height == 0) return false;
    TALLYMESH_TRY(const auto last_ms,
                  context_.ledger->blocks.time_of(std::max<block_height>(last, 1)));
    if (head.time_ms < last_ms + checkpoints::interval_ms) {
      due_ms_ = last_ms + checkpoints::interval_ms;
      return false;
    }
    TALLYMESH_TRY(const auto changing,
                  context_.ledger->tables.rows(contracts::changes_table, {}, SIZE_MAX));
    return !has_steps(changing);
  }

  /// The checkpoint to hash next; 0 if there is none. Only certified ones and the newest one
  /// are worth it, and none during which a contract was changing in steps (S39.1).
  result<block_height> next_to_hash(const recent_checkpoints& recent) const {
    // We stay with the checkpoint that we have begun. If each newer one took its place, it
    // could happen that none gets finished.
    for (const auto& [local, certified] : recent.entries)
      if (local.height == hashing_ && local.chunks == 0) return hashing_;
    for (const auto& each : recent.entries) {
      if (each.local.chunks > 0 || (!each.certified && &each != &recent.entries.front()))
        continue;
      TALLYMESH_TRY(const auto changing,
                    context_.ledger->tables.rows_at(contracts::changes_table, each.local.height,
                                                    {}, SIZE_MAX));
      if (!has_steps(changing.rows)) return each.local.height;
    }
    return 0;
  }

  /// One turn of hashing. If nothing is to be hashed, one turn of removing what is older than
  /// the served checkpoints.
  result<void> work(const recent_checkpoints& recent) {
    TALLYMESH_TRY(hashing_, next_to_hash(recent));
    if (hashing_ == 0 && recent.certified < max_served_checkpoints) return {};
    const auto end_ms = node::now().monotonic_ms + checkpoint_turn_ms;
    bool is_done = false;
    do {
      TALLYMESH_TRY(is_done, hashing_ != 0
                                 ? store_.hash_next(hashing_)
                                 : store_.prune_next(recent.entries.back().local.height));
    } while (!is_done && node::now().monotonic_ms < end_ms);
    // After a finished digest, there can be another one to compute, or something to remove.
    is_unfinished_ = !is_done || hashing_ != 0;
    return {};
  }

  node::context& context_;
  storage::checkpoint_store store_;
  block_height hashing_ = 0;
  std::int64_t due_ms_ = INT64_MAX; ///< block time of the next checkpoint, until it is due
  bool is_unfinished_ = false;
};

} // namespace

result<void> publish_checkpoints(node::context& context) {
  TALLYMESH_TRY(const auto recent, recent_checkpoints::read(context));
  recent.publish(context);
  return {};
}

task checkpointing(node::context& context) {
  const auto state = std::make_shared<checkpointer>(context);
  return {.name = "checkpoints",
          .tables = {std::string(checkpoints::checkpoints_table),
                     std::string(contracts::changes_table)},
          .run = std::bind_front(&checkpointer::run, state),
          .is_unfinished = std::bind_front(&checkpointer::is_unfinished, state),
          .is_for = [](const contracts::mesh_facts::party& x) { return x.votes(); },
          .has_local_work = true,
          .rests = true,
          .has_work_in = std::bind_front(&checkpointer::has_work_in, state)};
}

} // namespace tallymesh::maintenance
