#include "actors/maintenance/attestations/confirm_deliveries.hpp"

#include "contracts/builtin/distribution.hpp"
#include "contracts/execution/members.hpp"

namespace tallymesh::maintenance {

namespace {

class delivery_confirmer {
public:
  result<std::vector<pending_operation>> run(const node::context& context, std::size_t limit) {
    TALLYMESH_CHECK(forget_confirmed(context));
    const auto now = node::now();
    if (sent_.empty() && (!due_ms_ || *due_ms_ <= now.monotonic_ms)) {
      TALLYMESH_TRY(auto open, unconfirmed(context));
      // The first run that finds open deliveries only sets the time. The run at that time reads
      // them again, so that the confirmation also covers those that have come meanwhile.
      if (!open.empty() && !due_ms_) {
        due_ms_ = now.monotonic_ms + interval_ms - now.wall_ms % interval_ms;
      } else {
        due_ms_.reset();
        sent_ = std::move(open);
      }
    }
    if (sent_.empty() || limit == 0) return std::vector<pending_operation>();
    value_list inboxes;
    for (const auto& [party, last] : sent_)
      inboxes.emplace_back(contracts::make_row({{"last", last}, {"party", party}}));
    // The first inbox is enough to make the purpose unique, because its number only grows.
    const auto& [party, last] = *sent_.begin();
    return std::vector<pending_operation>{
        {"distribution", "confirm", contracts::make_row({{"inboxes", std::move(inboxes)}}),
         "deliveries up to " + std::to_string(last) + " for " + party}};
  }
  std::optional<std::int64_t> resume_at_ms() const { return due_ms_; }

private:
  /// All nodes confirm at multiples of this interval, so that their operations share a block.
  static constexpr std::int64_t interval_ms = 10'000;
  static constexpr std::uint8_t by_state = 1; ///< the index over party, state

  /// By party, the number of a delivery.
  using inbox_map = std::map<std::string, std::int64_t>;

  static bool serves(const node::context& context, const contracts::mesh_facts& mesh,
                     node_index party) {
    return mesh.host_of(party) == context.self();
  }

  /// The inboxes with unconfirmed deliveries, of this node and of the parties that it hosts.
  static result<inbox_map> unconfirmed(const node::context& context) {
    const auto rules = context.in_force.current();
    const auto& mesh = rules->mesh();
    inbox_map open;
    for (node_index i = 0; i < mesh.parties.size(); ++i) {
      if (!serves(context, mesh, i)) continue;
      const auto& party = mesh.parties[i].name;
      TALLYMESH_TRY(const auto newest, newest_open(context, party));
      if (newest == 0) continue;
      TALLYMESH_TRY(const auto applied, applied_number(context, party));
      if (newest > applied) open.emplace(party, newest);
      if (std::ssize(open) == contracts::distribution::max_at_once) break;
    }
    return open;
  }

  /// Removes inboxes from the front of `sent_` while the chain has their confirmation, or their
  /// party has moved to another host.
  result<void> forget_confirmed(const node::context& context) {
    const auto rules = context.in_force.current();
    for (auto at = sent_.begin(); at != sent_.end(); at = sent_.erase(at)) {
      TALLYMESH_TRY(const auto applied, applied_number(context, at->first));
      if (applied < at->second
          && serves(context, rules->mesh(), *rules->mesh().index_of(at->first)))
        break;
    }
    return {};
  }

  static result<std::int64_t> applied_number(const node::context& context,
                                             const std::string& party) {
    const auto rules = context.in_force.current();
    const auto& table = *rules->find_table(contracts::distribution::inboxes_table);
    TALLYMESH_TRY(const auto inbox, context.ledger->tables.row(
                                        table.full_name, *contracts::key_of(table, {party})));
    return inbox.row ? contracts::number_in(contracts::stored_row(*inbox.row), "applied") : 0;
  }

  /// The number of the party's newest open delivery; 0 if there is none. What a subscriber has
  /// taken needs no confirmation.
  static result<std::int64_t> newest_open(const node::context& context,
                                          const std::string& party) {
    const auto rules = context.in_force.current();
    const auto& table = *rules->find_table(contracts::distribution::deliveries_table);
    const auto open = contracts::keys_with(
        contracts::encode_key(table, table.indexes[by_state], value_list{party, "open"}),
        /*descending=*/true);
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

  inbox_map sent_;                     ///< the confirmation that is on its way
  std::optional<std::int64_t> due_ms_; ///< of the next one; monotonic
};

} // namespace

task confirm_deliveries() {
  const auto state = std::make_shared<delivery_confirmer>();
  return {
      .name = "confirming deliveries",
      .tables = {contracts::distribution::inboxes_table, std::string(contracts::parties_table)},
      .run = std::bind_front(&delivery_confirmer::run, state),
      .resume_at_ms = std::bind_front(&delivery_confirmer::resume_at_ms, state),
      .has_local_work = true}; // so that a node that submits nothing stops waking up
}

} // namespace tallymesh::maintenance
