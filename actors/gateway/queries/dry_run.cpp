// Executes operations on a snapshot of the ledger, and discards their changes.
//
// The real engine runs them, with an overlay that takes their writes. Its result tells
// something about the stored row: "unchanged" confirms a guess of all its values. So an
// operation is tried only if the account may read all that decides its result, and is "unknown"
// otherwise.
#include "actors/gateway/queries/queries.hpp"
#include "actors/runtime/tables/ledger_tables.hpp"
#include "contracts/execution/builtin_rows.hpp"
#include "contracts/execution/engine.hpp"

#include <algorithm>
#include <set>

namespace tallymesh::gateway {

namespace {

/// The gas for all operations of a query. It limits how long they hold a snapshot of the
/// ledger.
constexpr std::uint64_t dry_run_gas = 20 * contracts::default_operation_gas;

struct store_subject {
  const contracts::table* table = nullptr; ///< null unless it stores one row, without `add`
  std::optional<value_map> row;
};

store_subject subject_of(const query_context& context, const operation& tried) {
  const auto* contract = context.rules->find_contract(tried.contract);
  if (tried.action != "store" || !contract || is_row_set(tried)) return {};
  const map_view arguments(tried.arguments);
  // The result of an addition depends on the stored values of the fields in `add`. But our
  // callers check the right to read only for the fields of `row`.
  if (arguments.has("add")) return {};
  store_subject subject{contract->find_table(arguments.value_of("table").to_text()),
                        std::move(*arguments.value_of("row").as<value_map>())};
  if (subject.table) contracts::rename_fields(subject.table->aliases, *subject.row);
  return subject;
}

class dry_run {
public:
  dry_run(const query_context& context, const storage::ledger_view& tables,
          const storage::ledger_head& head)
      : context_(context), below_(tables, stop), head_(head) {
    newer_.begin_block(head.height + 1);
  }

  /// Later operations see what this one changes.
  result<dry_run_effect> store(const operation& tried) {
    if (tried.action != "store" || is_row_set(tried))
      return make_error(errc::unsupported, "only single stores can be tried");
    if (gas_left_ == 0)
      return make_error(errc::too_large, "the dry run needs too much work; send fewer rows");
    contracts::transaction tx(
        *context_.rules, newer_, below_,
        {.author = context_.reader.actor(),
         .caller = {},
         .operation = tried.id,
         .height = head_.height + 1,
         .time_ms = head_.time_ms,
         .epoch = context_.mesh().newest.epoch,
         .lacks_signature = context_.reader.party_must_sign && !tried.author_signature},
        std::min(gas_left_, contracts::default_operation_gas));
    tx.set_code_runner(&engine_);
    const auto effect = execute(tx, tried);
    gas_left_ -= std::min(gas_left_, tx.gas_used());
    return effect;
  }

private:
  /// view_tables calls this when a read fails. As in the executor, a node does not continue
  /// with tables that it cannot read.
  static void stop(const error&) { TALLYMESH_INVARIANT(!"the tables can be read"); }

  result<dry_run_effect> execute(contracts::transaction& tx, const operation& tried) {
    const auto expected = effect_on_row(tx, tried);
    if (!expected) return dry_run_effect("unknown");
    const auto done = engine_.perform(tx, tried.contract, tried.action, tried.arguments);
    if (done) return *expected;
    tx.rewind();
    const auto& [reason, detail, step] = done.error();
    if (reason == outcome::no_change) return dry_run_effect("unchanged");
    return contracts::make_refusal(reason, std::string(describe(reason))
                                               + (detail.empty() ? "" : " (" + detail + ")"));
  }

  /// The effect that the store has if the engine accepts it. Nothing if the account may not try
  /// the operation; then the engine must not run, because its refusal could reveal values. With
  /// "unknown" it does run, and its refusal says what is wrong.
  std::optional<dry_run_effect> effect_on_row(contracts::transaction& tx,
                                              const operation& tried) const {
    const auto [table, row] = subject_of(context_, tried);
    if (!table || !context_.rights.may_read_all(*table, *row)) return std::nullopt;
    const auto key = contracts::key_of(*table, *row);
    if (!key) return dry_run_effect("unknown"); // the engine refuses the key
    const auto stored = tx.held(*table, *key);
    if (!stored) return dry_run_effect("unknown"); // no gas is left
    if (!context_.rights.may_try(*table, *row, stored->row.has_value())) return std::nullopt;
    context_.note_row(*table, *key);
    if (stored->row) return "changed";
    // A key that has a last change but no row has had a row that was deleted or erased.
    return stored->last_change.height > 0 ? "returned" : "new";
  }

  const query_context& context_;
  const contract_executor::view_tables below_;
  const storage::ledger_head head_;
  contracts::overlay newer_;
  contracts::engine engine_;
  std::uint64_t gas_left_ = dry_run_gas;
};

/// Whether the row has all the given values. Then the engine ends before it checks
/// constraints or runs code.
bool holds_values(const value_map& row, const value_map& values) {
  return std::ranges::all_of(values, [&](const auto& field) {
    const auto* stored = find(row, field.first);
    return stored ? *stored == field.second : field.second.is_null();
  });
}

} // namespace

result<unchanged_rows>
find_unchanged(const query_context& context,
               const std::vector<contracts::checked_operation>& operations,
               std::size_t max_found) {
  unchanged_rows found;
  const auto viewed = context.node.ledger.with_view([&](const storage::ledger_view& tables) {
    const auto head = tables.head().value();
    found.height = head.height;
    dry_run simulation(context, tables, head);
    std::set<std::pair<const contracts::table*, bytes>> earlier_rows;
    for (std::size_t i = 0; i < operations.size() && found.indexes.size() < max_found; ++i) {
      const auto& tried = operations[i].content;
      if (!tried) continue;
      const auto [table, row] = subject_of(context, *tried);
      if (!table) return; // it may change any row
      const auto key = contracts::key_of(*table, *row);
      if (!key || !context.rights.may_read_all(*table, *row)) continue;
      const auto stored = tables.row(table->full_name, *key);
      // We compare with the stored row, and do not run the operations that would change it. So
      // only the first operation for each row can be judged: a later one may undo the first.
      if (!stored || !stored->row || !earlier_rows.emplace(table, *key).second
          || !holds_values(contracts::stored_row(*stored->row), *row))
        continue;
      // A client that sends an operation again must get its first receipt. So we do not skip an
      // operation whose id has a receipt, or might have one because the lookup has failed.
      if (const auto known = tables.height_of(tried->id, context.reader.id());
          !known || *known > 0)
        continue;
      if (const auto effect = simulation.store(*tried); effect && *effect == "unchanged")
        found.indexes.push_back(i);
    }
  });
  if (!viewed) return make_error(errc::unavailable, viewed.error().context);
  return found;
}

result<std::vector<result<dry_run_effect>>>
try_operations(const query_context& context,
               const std::vector<contracts::checked_operation>& operations) {
  std::vector<result<dry_run_effect>> effects;
  const auto viewed = context.node.ledger.with_view([&](const storage::ledger_view& tables) {
    dry_run simulation(context, tables, tables.head().value());
    for (const auto& each : operations)
      effects.push_back(each.content ? simulation.store(*each.content) : each.content.error());
  });
  if (!viewed) return make_error(errc::unavailable, viewed.error().context);
  return effects;
}

} // namespace tallymesh::gateway
