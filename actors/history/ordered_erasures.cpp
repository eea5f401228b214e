#include "actors/history/ordered_erasures.hpp"

#include "actors/contract_executor/erasure_index.hpp"
#include "actors/runtime/tables/ledger_tables.hpp"
#include "contracts/builtin/erasure.hpp"
#include "contracts/execution/erased_rows.hpp"
#include "contracts/execution/row_keys.hpp"
#include "messages/results/action_result.hpp"

namespace tallymesh::history {

namespace {

void orders_failed(const error& why) { node::end_process(why, "history"); }

using operation_name = std::pair<account_id, operation_id>;

/// The orders that concern one block: its own, and later ones.
class block_orders {
public:
  block_orders(const contracts::contract_set& rules, const contracts::table_source& tables,
               const execution& result)
      : rules_(rules), tables_(tables), height_(result.height) {
    for (const auto& order : contracts::erasure::orders_in(result))
      in_block_[{order.table, order.key}] = order;
  }

  /// `index`: of the change in the block.
  bool covers(const change& changed, std::uint32_t index) const {
    return contracts::row_keys::is_erased(rules_, tables_, changed, {height_, index});
  }
  /// Whether the row was erased after the operation at `position` of this block, or by it. What
  /// was stored under this key after the order stays.
  bool covers(const std::string& table, const bytes& key, std::uint32_t position) const {
    const auto height = contracts::erased_height(rules_, empty_overlay_, tables_, table, key);
    const auto order_here = in_block_.find({table, key});
    return height > height_
           || (height == height_ && order_here != in_block_.end()
               && position <= order_here->second.position);
  }

private:
  const contracts::contract_set& rules_;
  const contracts::table_source& tables_;
  const contracts::overlay empty_overlay_{};
  const block_height height_;
  std::map<std::pair<std::string, bytes>, erasure> in_block_; ///< the last order for each key
};

/// Erases the changes, events and results that the orders cover. The operations that caused
/// them are added to `origins`, because their arguments must go, too.
void erase_result(const block_orders& orders, execution& result,
                  std::set<operation_name>& origins) {
  for (std::uint32_t index = 0; index < result.changes.size(); ++index) {
    auto& each = result.changes[index];
    if (!orders.covers(each, index)) continue;
    // Receipts are in the order of their positions, and each change has one.
    auto& origin =
        *std::ranges::lower_bound(result.receipts, each.position, {}, &receipt::position);
    erase_rows(each);
    erase_events(origin);
    origins.emplace(origin.author, origin.id);
  }
  for (auto& each : result.receipts) {
    if (contract_executor::is_erased_refusal(each)) origins.emplace(each.author, each.id);
    // A source names a row that the action has read: the name of its table, a zero byte, and
    // its key.
    const auto is_erased = [&](bytes_view source) { // see result_source
      const auto table = as_text(source).substr(0, as_text(source).find('\0'));
      return table.size() < source.size()
             && orders.covers(std::string(table), to_bytes(source.subspan(table.size() + 1)),
                              each.position);
    };
    if (std::ranges::any_of(sources_of_result(each.events), is_erased))
      conceal_result(each.events);
  }
}

/// Erases the arguments of the operations in `origins`, and of those that name an erased row.
/// An operation without a receipt in this block, such as a deferred one, counts as if it came
/// after all others of the block.
void erase_batches(const block_orders& orders, const contracts::contract_set& rules,
                   const std::set<operation_name>& origins, verified_block& block) {
  std::map<operation_name, std::uint32_t> positions;
  for (const auto& each : block.result.receipts)
    positions[{each.author, each.id}] = each.position;
  for (auto& sealed : block.batches) {
    std::vector<std::uint32_t> picked;
    const auto& operations = sealed->content.operations;
    for (std::uint32_t i = 0; i < operations.size(); ++i) {
      if (operations[i].erased) continue;
      const operation_name name{author_of(operations[i], sealed->content.lane),
                                operations[i].id};
      const auto position = positions.try_emplace(name, UINT32_MAX).first->second;
      const auto is_erased = [&](const contract_executor::named_row& row) {
        return row.key && orders.covers(row.table, *row.key, position);
      };
      if (origins.contains(name)
          || std::ranges::any_of(contract_executor::rows_named_by(operations[i], rules),
                                 is_erased))
        picked.push_back(i);
    }
    if (!picked.empty()) sealed = erase_arguments(*sealed, picked);
  }
}

/// False if nothing was ever erased; `use` is not called then.
bool with_tables(const node::context& context,
                 const std::function<void(const contracts::table_source&)>& use) {
  bool has_orders = false;
  const auto done = context.ledger->with_view([&](const storage::ledger_view& stored) {
    has_orders = node::value_or_end(stored.records(contracts::erased_rows_table), "ledger") > 0;
    if (has_orders) use(contract_executor::view_tables(stored, orders_failed));
  });
  if (!done) orders_failed(done.error());
  return has_orders;
}

} // namespace

bool lacks_only_ordered_rows(const node::context& context,
                             std::span<const verified_block> blocks) {
  const auto rules = context.in_force.current();
  bool is_covered = true;
  const auto is_erased = [](const change& each) {
    return each.before_erased || each.after_erased;
  };
  const bool has_orders = with_tables(context, [&](const contracts::table_source& tables) {
    for (const auto& block : blocks) {
      const block_orders orders(*rules, tables, block.result);
      const auto& changes = block.result.changes;
      for (std::uint32_t i = 0; i < changes.size(); ++i)
        is_covered = is_covered && (!is_erased(changes[i]) || orders.covers(changes[i], i));
    }
  });
  if (has_orders) return is_covered;
  return std::ranges::none_of(blocks, [&](const verified_block& block) {
    return std::ranges::any_of(block.result.changes, is_erased);
  });
}

void erase_ordered(const node::context& context, std::span<verified_block> blocks) {
  const auto rules = context.in_force.current();
  with_tables(context, [&](const contracts::table_source& tables) {
    std::set<operation_name> origins;
    // The newest first, because a deferred operation is in the batches of an earlier block.
    for (auto block = blocks.rbegin(); block != blocks.rend(); ++block) {
      const block_orders orders(*rules, tables, block->result);
      erase_result(orders, block->result, origins);
      erase_batches(orders, *rules, origins, *block);
    }
  });
}

} // namespace tallymesh::history
