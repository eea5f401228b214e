#include "contracts/builtin/copies.hpp"

#include "contracts/builtin/erasure.hpp"
#include "contracts/execution/erased_rows.hpp"
#include "contracts/execution/members.hpp"

#include <algorithm>
#include <charconv>

namespace tallymesh::contracts::erasure {

table_heights table_heights_in(std::string_view text) {
  table_heights tables;
  for (const auto& word : names_listed_in(text)) {
    const auto colon = std::min(word.find(':'), word.size());
    auto& height = tables[word.substr(0, colon)];
    if (colon < word.size())
      std::from_chars(word.data() + colon + 1, word.data() + word.size(), height);
  }
  return tables;
}

copy copy::from_row(const value_map& row) {
  return {text_in(row, "party"), text_in(row, "name"),
          place_kind_named(text_in(row, "kind")).value(),
          table_heights_in(text_in(row, "tables")), text_in(row, "ended_by")};
}

bool copy::is_concerned_by(const tallymesh::erasure& order) const {
  const auto found = tables.find(order.table);
  return found != tables.end() && found->second <= order.height;
}

place copy::place_for(const mesh_facts& mesh,
                      const std::optional<value_map>& confirmation) const {
  const auto in_state = [&](place_state state, std::string why = {}) {
    return place{kind, party + "/" + name, state, std::move(why)};
  };
  if (!confirmation) {
    if (!ended_by.empty())
      return in_state(place_state::excepted,
                      ended_by + " has ended this copy, so no erasure reaches it");
    if (mesh.parties[mesh.index_of(party).value()].has_left())
      return in_state(place_state::excepted, "its party has left the mesh");
    return in_state(place_state::waiting);
  }
  if (text_in(*confirmation, "result") == "kept")
    return in_state(place_state::excepted, text_in(*confirmation, "why"));
  if (kind == place_kind::topics)
    return in_state(place_state::excepted,
                    "Kafka keeps earlier records until it compacts or deletes them");
  return in_state(place_state::erased);
}

namespace {

/// What the author of an action is to the party of a copy.
enum class standing { stranger, voter_for_absent_party, administrator };

/// Who may manage the copies of a party. An erasure waits for the copies of a hosted party,
/// too, so the nodes that attest must be able to end that wait. So the host's administrators
/// count as those of the party. If the party cannot act, those of any voter may end its copies.
standing standing_of(const transaction& tx, std::string_view party) {
  const auto& mesh = tx.rules().mesh();
  const auto& author = tx.facts().author;
  const auto home = mesh.index_of(party);
  if (!home || !author.is_admin) return standing::stranger;
  if (party == author.party) return standing::administrator;
  if (!mesh.can_act(*home))
    return is_voter(mesh, author.party) ? standing::voter_for_absent_party : standing::stranger;
  return mesh.parties[mesh.host_of(*home)].name == author.party ? standing::administrator
                                                                : standing::stranger;
}

std::string party_of_copy(const transaction& tx, const value_map& arguments) {
  return find(arguments, "party") ? text_in(arguments, "party")
                                  : std::string(tx.facts().author.party);
}

/// For parsing and sorting a list of names.
result<void, refusal> charge_list(transaction& tx, std::size_t size_bytes) {
  return tx.charge(prices.comparison * 8 * size_bytes);
}

/// Adds a copy. One that exists gets this account and more contracts, and is active again.
result<void, refusal> register_copy(transaction& tx, const value_map& arguments) {
  constexpr std::size_t max_copies = 256; // of a party
  constexpr std::uint8_t by_party = 0;    // the index
  const auto party = party_of_copy(tx, arguments);
  const auto &name = text_in(arguments, "name"), &account = text_in(arguments, "account");
  if (standing_of(tx, party) != standing::administrator)
    return refuse(outcome::forbidden, "only an administrator of its party or host");
  if (!is_name(name, /*underscores=*/true)) return refuse(outcome::out_of_range, "name");
  if (tx.rules().mesh().find_account(account + "@" + party) == nullptr)
    return refuse(outcome::not_found, "account");
  TALLYMESH_TRY(const auto existing, tx.get(copies_table, {party, name}));
  if (existing && text_in(*existing, "kind") != text_in(arguments, "kind"))
    return refuse(outcome::conflict, "kind");
  if (!existing) {
    TALLYMESH_TRY(const auto count,
                  tx.count_entries(copies_table, by_party, {party}, max_copies));
    if (count == max_copies) return refuse(outcome::refused_by_contract, "too_many");
  }
  const auto listed =
      text_in(arguments, "contracts") + (existing ? " " + text_in(*existing, "contracts") : "");
  TALLYMESH_CHECK(charge_list(tx, listed.size()));
  const auto names = names_listed_in(listed);
  std::string contracts;
  for (const auto& contract : std::set(names.begin(), names.end())) {
    if (!is_name(contract, /*underscores=*/true))
      return refuse(outcome::out_of_range, "contracts");
    contracts += (contracts.empty() ? "" : " ") + contract;
  }
  auto row = make_row({{"party", party},
                       {"name", name},
                       {"account", account},
                       {"kind", text_in(arguments, "kind")},
                       {"contracts", contracts},
                       {"state", "active"}});
  put(row, "ended_by", value());
  return tx.put(copies_table, row);
}

result<void, refusal> end_copy(transaction& tx, const value_map& arguments) {
  const auto party = party_of_copy(tx, arguments);
  const auto &name = text_in(arguments, "name"), &state = text_in(arguments, "state");
  const bool is_destroyed = state == "destroyed";
  const auto author = standing_of(tx, party);
  // A destroyed copy disappears from the certificates. So the voters may end the copy of an
  // absent party, but cannot declare it destroyed.
  const bool is_allowed = author == standing::administrator
                          || (author == standing::voter_for_absent_party && !is_destroyed);
  if (!is_allowed)
    return refuse(outcome::forbidden, "only an administrator of its party or host");
  TALLYMESH_TRY(const auto existing, tx.get(copies_table, {party, name}));
  if (!existing) return refuse(outcome::not_found, "copies");
  if (is_destroyed) return tx.remove(copies_table, {party, name});
  return tx.put(copies_table, make_row({{"party", party},
                                        {"name", name},
                                        {"state", state},
                                        {"ended_by", full_name(tx.facts().author)}}));
}

/// The copy that the arguments name, if the author is its account, and the instance is its own.
/// The first instance that asks keeps it, so that one database cannot confirm for another.
result<value_map, refusal> own_copy(transaction& tx, const value_map& arguments) {
  const auto& author = tx.facts().author;
  TALLYMESH_TRY(auto row,
                tx.get(copies_table, {std::string(author.party), text_in(arguments, "name")}));
  if (!row) return refuse(outcome::not_found, "copies");
  if (text_in(*row, "account") != author.account) return refuse(outcome::forbidden, "account");
  if (find(*row, "instance") && text_in(*row, "instance") != text_in(arguments, "instance"))
    return refuse(outcome::conflict, "instance");
  if (text_in(*row, "state") != "active") return refuse(outcome::wrong_state, "copies");
  return std::move(*row);
}

/// Tables are only added: a table that leaves the file does not leave the database.
result<void, refusal> start_copy(transaction& tx, const value_map& arguments) {
  TALLYMESH_TRY(auto row, own_copy(tx, arguments));
  const auto& added = text_in(arguments, "tables");
  TALLYMESH_CHECK(charge_list(tx, added.size() + text_in(row, "tables").size()
                                      + text_in(row, "contracts").size()));
  const auto listed = names_listed_in(text_in(row, "contracts"));
  const std::set contracts(listed.begin(), listed.end());
  auto tables = table_heights_in(text_in(row, "tables"));
  for (const auto& table : names_listed_in(added)) {
    const auto dot = table.find('.');
    if (dot == std::string::npos
        || !is_name(std::string_view(table).substr(dot + 1), /*underscores=*/true))
      return refuse(outcome::out_of_range, "tables");
    if (!contracts.contains(table.substr(0, dot))) return refuse(outcome::forbidden, table);
    // `emplace` keeps the earlier height of a table that the copy has already.
    tables.emplace(table, tx.facts().height);
  }
  std::string text;
  for (const auto& [table, height] : tables)
    text += (text.empty() ? "" : " ") + table + ":" + std::to_string(height);
  put(row, "tables", text);
  put(row, "instance", text_in(arguments, "instance"));
  return tx.put(copies_table, row);
}

/// Stores what the copy has done about each order. The row names the operation by its height
/// and position, since another operation can have the same id.
result<void, refusal> confirm(transaction& tx, const value_map& arguments) {
  TALLYMESH_TRY(const auto row, own_copy(tx, arguments));
  // A copy gets its instance from `start_copy`, and has nothing to confirm before that.
  if (find(row, "instance") == nullptr) return refuse(outcome::wrong_state, "copies");
  const auto& party = text_in(row, "party");
  for (const auto& each : *find(arguments, "erasures")->as<value_list>()) {
    const auto& confirmation = *each.as<value_map>();
    TALLYMESH_TRY(const auto order,
                  tx.get(orders_table, {*find(confirmation, "id"), *find(confirmation, "node"),
                                        *find(confirmation, "number")}));
    if (!order) return refuse(outcome::not_found, "erasures");
    // The reason becomes part of a line in an attestation, so it may have no control character.
    const auto why = clipped(text_in(confirmation, "why"), max_why_bytes);
    if (std::ranges::any_of(why, [](unsigned char letter) { return letter < ' '; }))
      return refuse(outcome::out_of_range, "why");
    TALLYMESH_CHECK(
        tx.put(confirmations_table, make_row({{"party", party},
                                              {"name", text_in(row, "name")},
                                              {"height", number_in(*order, "height")},
                                              {"position", number_in(*order, "position")},
                                              {"result", text_in(confirmation, "result")},
                                              {"why", why}})));
  }
  TALLYMESH_TRY(const auto earlier, tx.get(confirmation_counts_table, {party}));
  const auto count = earlier ? number_in(*earlier, "count") : 0;
  return tx.put(confirmation_counts_table, make_row({{"party", party}, {"count", count + 1}}));
}

} // namespace

result<void, refusal> act_on_copy(transaction& tx, std::string_view action,
                                  const value_map& arguments) {
  if (!tx.facts().caller.empty()) return refuse(outcome::forbidden, action);
  if (action == "register_copy") return register_copy(tx, arguments);
  if (action == "end_copy") return end_copy(tx, arguments);
  if (action == "start_copy") return start_copy(tx, arguments);
  if (action == "confirm") return confirm(tx, arguments);
  return refuse(outcome::unknown_action, action);
}

} // namespace tallymesh::contracts::erasure
