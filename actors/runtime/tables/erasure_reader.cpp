#include "actors/runtime/tables/erasure_reader.hpp"

#include "contracts/builtin/erasure.hpp"
#include "contracts/execution/members.hpp"

#include <sstream>

namespace tallymesh::node {

using contracts::number_in, contracts::text_in;

result<std::vector<value_map>> erasure_reader::rows(std::string_view table,
                                                    const value_list& prefix) const {
  const auto& declared = *rules_->find_table(table);
  const auto keys = contracts::keys_with(contracts::encode_key(declared, declared.key, prefix));
  std::vector<value_map> found;
  TALLYMESH_CHECK(ledger_.tables.walk_rows(
      table, {keys.from, keys.to}, [&](bytes_view, const storage::stored_row& stored) {
        if (stored.row) found.push_back(contracts::stored_row(*stored.row));
        return true;
      }));
  return found;
}

result<std::optional<value_map>> erasure_reader::row(std::string_view table,
                                                     const value_list& key) const {
  const auto& declared = *rules_->find_table(table);
  TALLYMESH_TRY(const auto stored,
                ledger_.tables.row(table, contracts::encode_key(declared, declared.key, key)));
  return stored.row ? std::optional(contracts::stored_row(*stored.row)) : std::nullopt;
}

result<std::vector<erasure_reader::copy>>
erasure_reader::copies(const std::string& party) const {
  TALLYMESH_TRY(const auto found, rows(contracts::erasure::copies_table,
                                       party.empty() ? value_list() : value_list{party}));
  std::vector<copy> all;
  for (const auto& each : found)
    if (rules_->mesh().index_of(text_in(each, "party"))) // the ledger can be ahead of the rules
      all.push_back(copy::from_row(each));
  return all;
}

result<std::optional<erasure_reader::place>>
erasure_reader::place_of(const copy& registered, const erasure& order) const {
  if (!registered.is_concerned_by(order)) return std::optional<place>();
  TALLYMESH_TRY(const auto confirmation,
                row(contracts::erasure::confirmations_table,
                    {registered.party, registered.name, static_cast<std::int64_t>(order.height),
                     std::int64_t{order.position}}));
  return std::optional(registered.place_for(rules_->mesh(), confirmation));
}

result<std::vector<value_map>> erasure_reader::attestations(const value_map& order) const {
  return rows(contracts::erasure::attestations_table,
              {*find(order, "id"), *find(order, "node"), *find(order, "number")});
}

result<erasure_reader::signer_list> erasure_reader::signers(const value_map& order) const {
  TALLYMESH_TRY(const auto stored, row(contracts::signers_table, {*find(order, "signers")}));
  if (!stored) return make_error(errc::damaged, "an erasure has no list of signers");
  signer_list list{number_in(*stored, "epoch"), text_in(*stored, "nodes")};
  std::istringstream lines(list.text);
  std::string name, key;
  for (node_index number = 0; lines >> number >> name >> key;)
    list.nodes.push_back({number, name, public_key::from_hex(key).value()});
  return list;
}

result<void> erasure_reader::add_to(contracts::erasure::place_list& list, const erasure& order,
                                    const signer_list& asked,
                                    std::span<const value_map> attestations) {
  std::vector<std::string> names;
  for (const auto& node : asked.nodes)
    names.push_back(node.name);
  contracts::erasure::attested_places attested;
  for (const auto& each : attestations)
    if (auto places = contracts::erasure::places_in(text_in(each, "places")))
      attested.emplace(text_in(each, "by"), std::move(*places));
  list.add_order(order, names, attested);
  // The copies only tell whom the erasure waits for, and do not change the verdict, because a
  // node waits for each of them. So they are read only while the verdict is `waiting`.
  if (list.outcome() != contracts::erasure::verdict::waiting) return {};
  if (!all_copies_) {
    TALLYMESH_TRY(all_copies_, copies());
  }
  for (const auto& registered : *all_copies_) {
    TALLYMESH_TRY(const auto found, place_of(registered, order));
    if (found) list.add_awaited(*found);
  }
  return {};
}

/// Reads a few orders of each account, and then skips in the index to the next account.
/// Otherwise one account with many open orders would hide those of all others.
result<std::vector<value_map>> erasure_reader::oldest_open_orders() const {
  using contracts::erasure::by_state, contracts::erasure::orders_table;
  constexpr std::size_t max_orders = 100, max_orders_of_account = 10;
  const auto& table = *rules_->find_table(orders_table);
  const auto keys_with = [&](const value_list& values) {
    return contracts::keys_with(contracts::encode_key(table, table.indexes[by_state], values));
  };
  std::vector<value_map> orders;
  for (auto rest = keys_with({"ordered"}); orders.size() < max_orders;) {
    std::vector<bytes> keys;
    TALLYMESH_CHECK(ledger_.tables.walk_entries(orders_table, by_state, {rest.from, rest.to},
                                                [&](bytes_view, bytes_view key) {
                                                  keys.emplace_back(key.begin(), key.end());
                                                  return keys.size() < max_orders_of_account;
                                                }));
    if (keys.empty()) break;
    for (const auto& key : keys) {
      TALLYMESH_TRY(const auto stored, ledger_.tables.row(orders_table, key));
      TALLYMESH_INVARIANT(stored.row.has_value()); // orders are never taken away
      orders.push_back(contracts::stored_row(*stored.row));
    }
    const auto& last = orders.back();
    rest.from = keys_with({"ordered", *find(last, "node"), *find(last, "author")}).to;
  }
  return orders;
}

result<std::vector<erasure_reader::open_operation>> erasure_reader::open_operations() {
  TALLYMESH_TRY(const auto orders, oldest_open_orders());
  std::map<std::pair<block_height, std::uint32_t>, open_operation> by_place;
  for (const auto& stored : orders) {
    const auto order = contracts::erasure::order_of(stored);
    auto& operation = by_place[{order.height, order.position}];
    operation.id = order.id;
    operation.ordered_ms = order.time_ms;
    TALLYMESH_TRY(const auto asked, signers(stored));
    TALLYMESH_TRY(const auto attested, attestations(stored));
    TALLYMESH_CHECK(add_to(operation.places, order, asked, attested));
  }
  std::vector<open_operation> found;
  for (auto& [where, operation] : by_place)
    if (operation.places.outcome() == contracts::erasure::verdict::waiting)
      found.push_back(std::move(operation));
  return found;
}

} // namespace tallymesh::node
