// The parties of the mesh, and the lists of mesh.set_parties that wait for votes. Parties of
// genesis have no row in mesh.parties, so no table has them all.
#include "contracts/builtin/mesh/parties.hpp"
#include "actors/gateway/backend/display_names.hpp"
#include "actors/gateway/rest/forms.hpp"
#include "contracts/builtin/mesh/membership.hpp"
#include "contracts/execution/builtin_rows.hpp"
#include "contracts/rows/row.hpp"
#include "messages/base/clock.hpp"
#include "storage/ledger/ledger.hpp"

namespace tallymesh::gateway::rest {

namespace {

api::party_summary published_party(const query_context& context, node_index number) {
  const auto& mesh = context.mesh();
  const auto& party = mesh.parties[number];
  const auto party_state = [&]() -> const char* {
    if (party.has_left()) return "left";
    if (mesh.can_act(number)) return "active";
    return party.host ? "suspended" : "joining";
  };
  api::party_summary out{.party = party.name,
                         .number = number,
                         .tier = std::string(to_string(party.at)),
                         .state = party_state(),
                         .bytes_per_day = party.limits.bytes_per_day,
                         .gas_per_second = party.limits.gas_per_second,
                         .display_name = display_name_of(context.node, party.name)};
  if (party.host) out.host = mesh.parties[*party.host].name;
  if (party.has_node()) out.role = to_string(party.role);
  if (party.must_sign()) out.key = party.key->hex();
  return out;
}

/// Up to `limit` rows of a public table of `mesh`, whose key begins with this text.
result<std::vector<value_map>> mesh_rows_under(const query_context& context,
                                               std::string_view name, const std::string& first,
                                               std::size_t limit) {
  const auto& table = *context.rules->find_table(name);
  const auto prefix = contracts::encode_key(table, table.key, value_list{first});
  const auto& field = table.fields[table.key.front()].name;
  std::vector<value_map> rows;
  // The keys have further fields, so all that we want come after the prefix itself.
  for (auto after = prefix; rows.size() < limit;) {
    constexpr std::size_t page_rows = 64;
    TALLYMESH_TRY(const auto page,
                  context.node.ledger.tables.rows(table.full_name, after, page_rows));
    if (page.empty()) break;
    for (const auto& stored : page) {
      auto row = contracts::stored_row(stored.row);
      if (contracts::text_in(row, field) != first || rows.size() == limit) return rows;
      rows.push_back(std::move(row));
    }
    after = page.back().key;
  }
  return rows;
}

/// Whether this vote still counts, by the same rule as in membership.cpp (S20.1).
result<bool> is_counted(const query_context& context, const value_map& vote) {
  const auto& node = contracts::text_in(vote, "node");
  const auto cast_ms = contracts::number_in(vote, "time_ms");
  if (!contracts::is_voter(context.mesh(), node)
      || cast_ms + contracts::membership::vote_lifetime_ms < wall_clock_ms())
    return false;
  const auto& members = *context.rules->find_table(contracts::members_table);
  TALLYMESH_TRY(const auto voter,
                context.node.ledger.tables.row(members.full_name,
                                               *contracts::key_of(members, value_list{node})));
  // A node's votes from before its last new key do not count. Without a row, it has had none.
  return !voter.row
         || cast_ms > contracts::number_in(contracts::stored_row(*voter.row), "rekeyed_ms");
}

api::party_change::entry published_party_entry(const value_map& row) {
  api::party_change::entry out{.name = contracts::text_in(row, "name"),
                               .tier = if_set(contracts::text_in(row, "tier")),
                               .host = if_set(contracts::text_in(row, "host"))};
  if (find(row, "key")) out.key = contracts::raw_in<public_key>(row, "key").hex();
  if (const auto* leave = find(row, "leave")) out.leave = *leave == value(true);
  if (const auto* force = find(row, "force")) out.force = *force == value(true);
  return out;
}

result<void> add_party_changes(const query_context& context, const std::string& prefix,
                               api::party_list& out) {
  constexpr std::size_t max_votes = 20'000, max_changes = 20;
  TALLYMESH_TRY(const auto votes,
                mesh_rows_under(context, "mesh.node_votes", "set_parties", max_votes));
  auto& changes = out.changes;
  for (const auto& vote : votes) { // sorted by their list
    const auto& list = contracts::text_in(vote, "subject");
    if (!list.starts_with(prefix)) continue;
    TALLYMESH_TRY(const bool counts, is_counted(context, vote));
    if (!counts) continue;
    if (changes.empty() || changes.back().list != list) changes.push_back({.list = list});
    auto& change = changes.back();
    change.votes.push_back(contracts::text_in(vote, "node"));
    change.time_ms = std::max(change.time_ms, contracts::number_in(vote, "time_ms"));
  }
  out.complete = votes.size() < max_votes && changes.size() <= max_changes;
  std::ranges::stable_sort(changes, std::greater(), &api::party_change::time_ms);
  changes.resize(std::min(changes.size(), max_changes));
  for (auto& change : changes) {
    TALLYMESH_TRY(const auto rows,
                  mesh_rows_under(context, contracts::parties::changes_table, change.list,
                                  contracts::parties::max_at_once));
    std::ranges::transform(rows, std::back_inserter(change.parties), published_party_entry);
  }
  // A block can decide a list after we have read its votes, and its entries are then gone.
  std::erase_if(changes, [](const auto& change) { return change.parties.empty(); });
  return {};
}

} // namespace

result<api::party_list> get_parties(const call& handled) {
  const auto context = handled.context();
  api::party_list out{.quorum = static_cast<std::int64_t>(context.mesh().quorum())};
  for (node_index number = 0; number < context.mesh().parties.size(); ++number)
    out.parties.push_back(published_party(context, number));
  TALLYMESH_CHECK(add_party_changes(context, handled.find("list").value_or(""), out));
  return out;
}

} // namespace tallymesh::gateway::rest
