#include "actors/maintenance/stores/erasure_round.hpp"

#include "actors/contract_executor/erasure_index.hpp"
#include "actors/runtime/log.hpp"
#include "contracts/builtin/erasure.hpp"

#include <algorithm>
#include <map>
#include <set>

namespace tallymesh::maintenance {

namespace {

namespace chain = contracts::erasure;

constexpr std::size_t step_bytes = 256 * 1024; ///< of a store, in one transaction
/// A round takes whole blocks until it has so many orders, or its blocks so many operations.
constexpr std::size_t max_round_orders = 10'000, max_round_operations = 250'000;
constexpr std::size_t step_index_entries = 1000;

using qualified_id = std::pair<account_id, operation_id>;

/// Tells which operations were executed up to an erasure: those of earlier blocks, and those of
/// the same block up to the operation that gave the order.
struct execution_order {
  std::vector<lane_tip> cut_before;
  std::map<qualified_id, std::uint32_t> positions;

  bool is_before(const erasure& order, const batch& batch, const operation& operation) const {
    if (batch.seq <= seq_of(cut_before, batch.lane)) return true;
    const auto at = positions.find({author_of(operation, batch.lane), operation.id});
    return at != positions.end() && at->second <= order.position;
  }
};

/// The operations whose arguments must be erased: those that changed one of the rows, and those
/// with a step that tried to store one of them, to expect values of it or to attach values.
/// Also those that were refused after an erasure (S33.8).
class operations_to_erase {
public:
  operations_to_erase(contracts::contract_set_ptr rules, const storage::ledger& ledger,
                      const std::vector<node_usage>& usage)
      : rules_(std::move(rules)), ledger_(ledger) {
    for (const auto& node : usage)
      for (const auto& each : node.backlog)
        deferred_.emplace(std::pair(each.tip.lane, each.tip.seq), each);
  }

  /// All orders of one block, in the order of their execution. Blocks must come in ascending
  /// order.
  result<void> add_orders(const std::vector<erasure>& all) {
    TALLYMESH_TRY(auto order_in_block, execution_order_of(all.front().height));
    known_operations_ += order_in_block.positions.size();
    execution_orders_.emplace(all.front().height, std::move(order_in_block));
    for (const auto& each : all) {
      auto history = contract_executor::history_of(each);
      // If a row is erased several times in one round, its history should be walked only once.
      // So a later order replaces an earlier one in `histories_`, but only if it covers it.
      std::optional<change_place> distinction;
      // An order for an earlier key erases only the row with its identity, so it shares a walk
      // only with orders for that row. An order that spares rows gets a walk of its own.
      if (each.is_earlier_key)
        distinction = each.identity;
      else if (!history.through.covers_earlier_orders())
        distinction = each.before;
      histories_[{each.table, each.key, distinction}] = std::move(history);
      auto& last = orders_[{each.table, each.key}];
      if (std::tie(last.height, last.position) < std::tie(each.height, each.position))
        last = each;
    }
    return {};
  }
  void add_operation(const account_id& author, const operation_id& id) {
    origins_.emplace(author, id);
  }

  /// The last order for each key.
  const auto& orders() const { return orders_; }
  const auto& histories() const { return histories_; }
  bool is_empty() const { return orders_.empty() && origins_.empty(); }
  bool is_full() const {
    return histories_.size() >= max_round_orders
           || known_operations_ + origins_.size() >= max_round_operations;
  }

  bool contains(const batch& batch, const operation& operation) const {
    // A deferred operation still needs its arguments, also if it reuses an id (S42.1). It loses
    // them when it is refused (S33.8).
    return !is_deferred(batch, operation)
           && (origins_.contains({author_of(operation, batch.lane), operation.id})
               || names_such_a_row(batch, operation));
  }

  /// Notes for each row that the operation names whether its index entry is still needed: for
  /// an operation that keeps its arguments, or to repeat this round after a crash.
  void note_index_entries(const batch& batch, const operation& operation, bool stays,
                          std::map<storage::erasure_index_entry, bool>& is_needed) const {
    for (const auto& row : contract_executor::rows_named_by(operation, *rules_))
      if (row.key)
        is_needed[{contract_executor::hashed_row_subject(row.table, *row.key), batch.lane,
                   batch.seq}] |= stays || orders_.contains({row.table, *row.key});
  }

private:
  result<execution_order> execution_order_of(block_height height) const {
    execution_order order_in_block;
    // A node that has joined can lack the block before this one. `cut_after` then returns the
    // cut at the end of the blocks that it lacks, so `is_before` can accept an operation that
    // ran after the erasure. But from these blocks, the node has only the batches with deferred
    // operations, and `runs_after` checks those.
    TALLYMESH_TRY(order_in_block.cut_before, ledger_.catalogue.cut_after(height - 1));
    TALLYMESH_TRY(const bool is_lacking, ledger_.catalogue.lacks(height));
    if (is_lacking) return order_in_block;
    TALLYMESH_TRY(const auto done, ledger_.blocks.execution_of(height));
    for (const auto& each : done.receipts)
      order_in_block.positions.emplace(qualified_id{each.author, each.id}, each.position);
    return order_in_block;
  }

  /// Whether the operation names an erased row and came before the erasure. A later operation
  /// may store the row anew, and keeps its arguments.
  bool names_such_a_row(const batch& batch, const operation& operation) const {
    return std::ranges::any_of(
        contract_executor::rows_named_by(operation, *rules_), [&](const auto& row) {
          const auto at = row.key ? orders_.find({row.table, *row.key}) : orders_.end();
          return at != orders_.end()
                 && execution_orders_.at(at->second.height)
                        .is_before(at->second, batch, operation)
                 && !runs_after(at->second, batch, operation);
        });
  }

  bool is_deferred(const batch& ordered_in, const operation& operation) const {
    const auto [first, end] = deferred_.equal_range({ordered_in.lane, ordered_in.seq});
    for (auto each = first; each != end; ++each)
      if (each->second.contains(&operation - ordered_in.operations.data())) return true;
    return false;
  }

  /// Whether the operation was executed after the erasure although it was ordered before. That
  /// happens if it was deferred.
  bool runs_after(const erasure& order, const batch& ordered_in,
                  const operation& operation) const {
    const auto author = author_of(operation, ordered_in.lane);
    const auto height =
        node::value_or_end(ledger_.receipts.height_of(operation.id, author), "ledger");
    if (height < order.height) return false;
    // The receipt is later than the operation was valid. So the operation has expired, or the
    // receipt belongs to another one with this id (S42.1). It has not run in either case.
    if (node::value_or_end(ledger_.blocks.time_of(height), "ledger") > operation.valid_until_ms)
      return false;
    if (height > order.height) return true;
    const auto& positions =
        execution_orders_.at(height).positions; // empty if the node lacks the block
    const auto at = positions.find({author, operation.id});
    return at != positions.end() && at->second > order.position;
  }

  const contracts::contract_set_ptr rules_;
  const storage::ledger& ledger_;
  std::multimap<std::pair<node_index, std::uint64_t>, deferred_batch> deferred_; ///< by batch
  std::set<qualified_id> origins_;
  std::map<std::pair<std::string, bytes>, erasure> orders_;
  /// By table and key. The third part separates the orders that do not cover each other.
  std::map<std::tuple<std::string, bytes, std::optional<change_place>>, storage::history_cursor>
      histories_;
  std::map<block_height, execution_order> execution_orders_;
  std::size_t known_operations_ = 0; ///< in `execution_orders_`
};

/// The orders of the first block after `height` that has any, in the order of their execution.
result<std::vector<erasure>> next_orders(const node::context& context, block_height height,
                                         std::size_t limit = SIZE_MAX) {
  const auto rules = context.in_force.current();
  const auto& table = *rules->find_table(chain::orders_table);
  const value next(static_cast<std::int64_t>(height + 1));
  const auto first =
      contracts::encode_key(table, table.indexes[chain::by_height], std::span(&next, 1));
  std::vector<bytes> keys;
  bytes found_height;
  TALLYMESH_CHECK(context.ledger->tables.walk_entries(
      table.full_name, chain::by_height, {first, {}, /*descending=*/false},
      [&](bytes_view index_key, bytes_view key) {
        // The index key has only the height, so another key means another block.
        if (keys.empty()) found_height.assign(index_key.begin(), index_key.end());
        if (!std::ranges::equal(index_key, found_height)) return false;
        keys.emplace_back(key.begin(), key.end());
        return keys.size() < limit;
      }));
  std::vector<erasure> found;
  for (const auto& key : keys) {
    TALLYMESH_TRY(const auto stored, context.ledger->tables.row(table.full_name, key));
    TALLYMESH_INVARIANT(stored.row.has_value()); // orders are never taken away
    found.push_back(chain::order_of(contracts::stored_row(*stored.row)));
  }
  // The index has the orders of a block by the ids of their operations, which clients choose.
  // Those of one operation come by number, and the sort keeps that.
  std::ranges::stable_sort(found, {}, &erasure::position);
  return found;
}

class erasure_round {
public:
  erasure_round(const node::context& context, node::sync_registry& syncs,
                block_height erased_through, storage::ledger_head head,
                const std::vector<node_usage>& usage)
      : context_(context), syncs_(syncs), head_(std::move(head)), through_(erased_through),
        affected_(context.in_force.current(), *context.ledger, usage) {}

  result<bool> advance() {
    TALLYMESH_CHECK((this->*step_)());
    return step_ == nullptr;
  }

private:
  /// Takes the next block with orders or erased refusals. When there is none, or the round is
  /// full, it prepares the searches and goes on to the next phase.
  result<void> collect_orders() {
    TALLYMESH_TRY(const auto found, next_orders(context_, through_));
    const auto ordered_height = found.empty() ? no_height : found.front().height;
    TALLYMESH_TRY(
        const auto refused_height,
        next_refusals(*context_.ledger, contract_executor::subject_of_refusals(), through_));
    if (const auto next = std::min(ordered_height, refused_height);
        next <= head_.height && !affected_.is_full()) {
      if (next == ordered_height) TALLYMESH_CHECK(affected_.add_orders(found));
      if (next == refused_height) TALLYMESH_CHECK(collect_refusals(next));
      through_ = next;
      return {};
    }
    std::set<std::string> tables;
    for (const auto& [row, history] : affected_.histories())
      rows_.push_back(history);
    for (const auto& [row, order] : affected_.orders()) {
      for (auto& each : contract_executor::subjects_of_row(order.table, order.key))
        searches_.push_back({std::move(each)});
      // An operation that named a row which its table could not have then is indexed by the
      // table.
      if (tables.insert(order.table).second)
        searches_.push_back({contract_executor::subject_of_table(order.table)});
    }
    histories_ = rows_;
    // With nothing to erase, only the last step is needed, which records the progress.
    // Otherwise there is at least one search, on which `find_index_entries` relies.
    step_ = affected_.is_empty() ? &erasure_round::erase_arguments
                                 : &erasure_round::erase_histories;
    return {};
  }

  result<void> collect_refusals(block_height height) {
    TALLYMESH_TRY(const bool is_lacking, context_.ledger->catalogue.lacks(height));
    if (is_lacking) return {};
    TALLYMESH_TRY(const auto executed, context_.ledger->blocks.execution_of(height));
    for (const auto& each : executed.receipts)
      if (contract_executor::is_erased_refusal(each))
        add_operation(each.author, each.id, {each.lane, each.seq});
    return {};
  }

  void add_operation(const account_id& author, const operation_id& id,
                     const storage::batch_place& place) {
    affected_.add_operation(author, id);
    add_place(place);
    searches_.push_back({contract_executor::subject_of_operation(author, id)});
  }

  result<void> erase_histories() {
    TALLYMESH_TRY(auto page, context_.ledger->erasures.erase_histories(histories_, step_bytes));
    for (const auto& each : page.origins)
      add_operation(each.author, each.id, {each.lane, each.seq});
    histories_ = std::move(page.rest);
    if (!histories_.empty()) return {};
    // The ledger must be on disk first: after a power loss it would need the arguments again.
    TALLYMESH_CHECK(context_.ledger->sync());
    step_ = &erasure_round::find_index_entries;
    return {};
  }

  /// Notes a batch to check, unless it is newer than the head at which this round has begun.
  void add_place(const storage::batch_place& place) {
    if (place.second <= seq_of(head_.full_cut, place.first)) places_.insert(place);
  }

  result<void> find_index_entries() {
    TALLYMESH_TRY(const auto found, context_.ledger->erasures.index_entries_after(
                                        searches_.back(), step_index_entries));
    for (const auto& each : found)
      add_place({each.lane, each.seq});
    searches_.pop_back();
    // After a full page, the search continues behind its last entry.
    if (found.size() == step_index_entries) searches_.push_back(found.back());
    if (searches_.empty()) step_ = &erasure_round::find_forks;
    return {};
  }

  /// A batch that no block has ordered is in no index, and can contain anything.
  result<void> find_forks() {
    TALLYMESH_TRY(const auto found,
                  context_.batches->forks_after(last_fork_, step_index_entries));
    for (const auto& each : found) {
      last_fork_ = each;
      add_place(each);
    }
    if (found.size() < step_index_entries) step_ = &erasure_round::erase_arguments;
    return {};
  }

  result<void> erase_arguments() {
    std::map<storage::erasure_index_entry, bool> is_needed;
    const auto is_affected = [&](const batch& batch, const operation& operation) {
      const bool is_erased = affected_.contains(batch, operation);
      affected_.note_index_entries(batch, operation, /*stays=*/!is_erased, is_needed);
      return is_erased;
    };
    // The key of another row can be an erased value. Only the arguments lead to the index entry
    // with that key, so the entry is removed in the same step.
    const auto remove_index_entries = [&] {
      std::vector<storage::erasure_index_entry> unwanted;
      for (const auto& [indexed, needed] : is_needed)
        if (!needed) unwanted.push_back(indexed);
      return context_.ledger->erasures.remove_index_entries(unwanted);
    };
    const std::vector next(
        places_.begin(),
        std::next(places_.begin(), std::min(places_.size(), step_index_entries)));
    TALLYMESH_TRY(const auto done,
                  context_.batches->erase(next, is_affected, step_bytes, /*only_live=*/false,
                                          remove_index_entries));
    places_.erase(places_.begin(), std::next(places_.begin(), done));
    if (!places_.empty()) return {};
    TALLYMESH_CHECK(context_.ledger->erasures.set_erased_through(through_, rows_));
    std::set<std::string> tables;
    for (const auto& [row, order] : affected_.orders())
      if (tables.insert(order.table).second) syncs_.forget_values(order.table);
    for (const auto& [row, order] : affected_.orders())
      spdlog::info("erased a row of {} and its history, as ordered by {}@{} at height {}",
                   order.table, order.author, order.node, order.height);
    step_ = nullptr;
    return {};
  }

  const node::context& context_;
  node::sync_registry& syncs_;
  const storage::ledger_head head_; ///< later orders wait for the next round
  block_height through_;            ///< the orders up to this height are collected
  operations_to_erase affected_;
  /// The erasing uses up `histories_`. This keeps all of them for `set_erased_through`.
  std::vector<storage::history_cursor> rows_;
  // What is left to do.
  std::vector<storage::history_cursor> histories_;
  std::vector<storage::erasure_index_entry> searches_; ///< each continues after this one
  storage::batch_place last_fork_;
  std::set<storage::batch_place> places_;
  result<void> (erasure_round::*step_)() = &erasure_round::collect_orders;
};

} // namespace

result<erasure_step> begin_erasure_round(node::context& context) {
  TALLYMESH_TRY(const auto erased_through, context.ledger->erasures.erased_through());
  TALLYMESH_TRY(auto head, context.ledger->head());
  TALLYMESH_TRY(const auto usage, context.ledger->blocks.usage()); // not older than the head
  return erasure_step(
      std::bind_front(&erasure_round::advance,
                      std::make_shared<erasure_round>(context, context.syncs, erased_through,
                                                      std::move(head), usage)));
}

result<bool> has_orders_after(const node::context& context, block_height height) {
  TALLYMESH_TRY(const auto found, next_orders(context, height, /*limit=*/1));
  return !found.empty();
}

result<block_height> next_refusals(const storage::ledger& ledger, bytes subject,
                                   block_height height) {
  // An entry for refusals has lane 0, and the height of its block in place of a `seq`.
  TALLYMESH_TRY(const auto found,
                ledger.erasures.index_entries_after({std::move(subject), 0, height}, 1));
  return found.empty() ? no_height : found.front().seq;
}

std::uint64_t seq_of(const std::vector<lane_tip>& cut, node_index lane) {
  const auto at =
      std::find_if(cut.begin(), cut.end(), [&](const auto& each) { return each.lane == lane; });
  return at == cut.end() ? 0 : at->seq;
}

} // namespace tallymesh::maintenance
