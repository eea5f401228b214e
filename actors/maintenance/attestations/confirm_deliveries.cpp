#include "actors/maintenance/attestations/confirm_deliveries.hpp"

#include "contracts/builtin/distribution.hpp"
#include "contracts/execution/builtin_rows.hpp"

namespace tallymesh::maintenance {

namespace {

class delivery_confirmer {
public:
  result<std::vector<owed>> look(const node::context& context, std::size_t limit) {
    TALLYMESH_TRY(const auto applied, applied_number(context));
    if (last_ <= applied) last_ = 0;
    if (last_ == 0) {
      TALLYMESH_TRY(const auto newest, newest_open(context));
      const auto now = node::now();
      if (newest <= applied) {
        due_ms_.reset();
      } else if (!due_ms_) {
        due_ms_ = now.monotonic_ms + interval_ms - now.wall_ms % interval_ms;
      } else if (*due_ms_ <= now.monotonic_ms) {
        due_ms_.reset();
        last_ = newest;
      }
    }
    if (last_ == 0 || limit == 0) return std::vector<owed>();
    return std::vector<owed>{{"distribution", "confirm", contracts::make_row({{"last", last_}}),
                              "deliveries up to " + std::to_string(last_)}};
  }
  std::optional<std::int64_t> resume_at_ms() const { return due_ms_; }

private:
  /// All nodes confirm at its multiples, so that they share a block.
  static constexpr std::int64_t interval_ms = 10'000;
  static constexpr std::uint8_t by_state = 1; ///< the index over node, state

  static result<std::int64_t> applied_number(const node::context& context) {
    const auto rules = context.in_force.look();
    const auto& table = *rules->find_table(contracts::distribution::inboxes_table);
    TALLYMESH_TRY(const auto inbox,
                  context.ledger->tables.row(table.full_name,
                                             *contracts::key_of(table, {context.config.node})));
    return inbox.row ? contracts::number_in(contracts::stored_row(*inbox.row), "applied") : 0;
  }

  /// 0 if there is none. What a subscriber has taken needs no confirmation.
  static result<std::int64_t> newest_open(const node::context& context) {
    const auto rules = context.in_force.look();
    const auto& table = *rules->find_table(contracts::distribution::deliveries_table);
    const auto open =
        contracts::keys_with(contracts::encode_key(table, table.indexes[by_state],
                                                   value_list{context.config.node, "open"}),
                             true);
    bytes key;
    TALLYMESH_CHECK(context.ledger->tables.walk_entries(table.full_name, by_state,
                                                        {open.from, open.to, open.descending},
                                                        [&](bytes_view, bytes_view row_key) {
                                                          key = to_bytes(row_key);
                                                          return false;
                                                        }));
    if (key.empty()) return 0;
    TALLYMESH_TRY(const auto values, contracts::decode_key(table, table.key, key));
    return *values.back().as<std::int64_t>();
  }

  std::int64_t last_ = 0;              ///< of the confirmation that is on its way
  std::optional<std::int64_t> due_ms_; ///< of the next one; monotonic
};

} // namespace

duty confirm_deliveries() {
  const auto state = std::make_shared<delivery_confirmer>();
  return {.name = "confirming deliveries",
          .tables = {contracts::distribution::inboxes_table},
          .look = std::bind_front(&delivery_confirmer::look, state),
          .resume_at_ms = std::bind_front(&delivery_confirmer::resume_at_ms, state),
          .has_local_work = true}; // so that a node that submits nothing stops waking up
}

} // namespace tallymesh::maintenance
