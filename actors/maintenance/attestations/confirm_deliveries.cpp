#include "actors/maintenance/attestations/confirm_deliveries.hpp"

#include "actors/machines/maintenance/confirmations.hpp"
#include "contracts/builtin/distribution.hpp"
#include "contracts/execution/builtin_rows.hpp"

namespace tallymesh::maintenance {

namespace {

namespace distribution = contracts::distribution;

constexpr const char* deliveries = "distribution.deliveries";
constexpr std::uint8_t by_state = 1; ///< the index over node, state

} // namespace

/// Numbers of unconfirmed deliveries to this node, ascending.
static result<std::vector<std::int64_t>> unconfirmed(const node::context& context) {
  const auto rules = context.in_force.look();
  const auto* inbox = rules->find_table(deliveries);
  TALLYMESH_INVARIANT(inbox != nullptr && inbox->indexes.size() > by_state);
  const auto& own_name = context.config.node;
  const auto prefix =
      contracts::encode_key(*inbox, inbox->indexes[by_state], value_list{own_name, "pending"});
  TALLYMESH_TRY(const auto page,
                context.ledger->tables.index_scan(deliveries, by_state, prefix, {},
                                                  distribution::max_at_once));
  std::vector<std::int64_t> numbers;
  for (const auto& each : page.entries)
    numbers.push_back(contracts::number_in(contracts::stored_row(each.row), "number"));
  return numbers;
}

duty confirm_deliveries() {
  return {"confirming deliveries",
          {deliveries},
          [given = std::make_shared<confirmations>()](
              const node::context& context, std::size_t limit) -> result<std::vector<owed>> {
            TALLYMESH_TRY(const auto numbers, unconfirmed(context));
            return given->owed_for(numbers, limit);
          }};
}

} // namespace tallymesh::maintenance
