#include "contracts/execution/members.hpp"

namespace tallymesh::contracts {

bool is_voter(const mesh_facts& mesh, std::string_view party) {
  const auto number = mesh.index_of(party);
  return number && mesh.parties[*number].votes();
}

bool runs_node(const mesh_facts& mesh, std::string_view party) {
  const auto number = mesh.index_of(party);
  return number && mesh.parties[*number].runs_node();
}

bool is_member(const mesh_facts& mesh, std::string_view party) {
  const auto number = mesh.index_of(party);
  return number && mesh.parties[*number].is_member();
}

bool stays_member(const mesh_facts& mesh, std::string_view party) {
  const auto number = mesh.index_of(party);
  return number && mesh.parties[*number].stays_member();
}

mesh_facts projected(mesh_facts mesh, bool all_start) {
  for (auto& each : mesh.parties) {
    if (each.role == node_role::leaving) each.role = node_role::retired;
    if (each.role == node_role::candidate && (all_start || each.offered))
      each.role = node_role::voter;
  }
  return mesh;
}

/// Adds the number of visited accounts to `visited`.
static bool has_account(const mesh_facts::party& party, std::string_view grantee,
                        std::size_t& visited) {
  const auto& accounts = *party.accounts;
  if (const auto at = grantee.find('@'); at != grantee.npos) {
    if (grantee.substr(at + 1) != party.name) return false;
    const auto found = accounts.find(grantee.substr(0, at));
    return found != accounts.end() && found->second.is_active;
  }
  // The other grantees are groups. "admins" and "anyone" apply to each party, while the name of
  // a party or a tier must match this one.
  const bool needs_admin = grantee == "admins";
  const auto level = tier_named(grantee);
  const bool names_this_party = level ? *level == party.at : grantee == party.name;
  if (!needs_admin && grantee != "anyone" && !names_this_party) return false;
  return std::ranges::any_of(accounts, [&](const auto& each) {
    ++visited;
    return each.second.is_active && (each.second.is_admin || !needs_admin);
  });
}

result<bool, refusal> have_accounts(transaction& tx, const mesh_facts& mesh,
                                    std::string_view grantees,
                                    bool (mesh_facts::party::*counts)() const,
                                    std::size_t needed) {
  TALLYMESH_CHECK(tx.charge(names_gas(grantees) + prices.comparison * mesh.parties.size()));
  const auto names = names_in(grantees);
  for (const auto& party : mesh.parties) {
    if (needed == 0) break;
    if (!(party.*counts)()) continue;
    std::size_t visited = 0;
    const auto names_account = [&](std::string_view name) {
      ++visited;
      return has_account(party, name, visited);
    };
    if (std::ranges::any_of(names, names_account)) --needed;
    TALLYMESH_CHECK(tx.charge(4 * prices.comparison * visited));
  }
  return needed == 0;
}

static voter_set voter_set_in(const value_map& row) {
  auto read = decode<voter_set>(*find(row, "voter_set")->as<bytes>());
  TALLYMESH_INVARIANT(read.has_value());
  return std::move(*read);
}

result<mesh_version, refusal> version_in_force(transaction& tx) {
  const auto& newest = tx.rules().mesh().newest;
  auto vm = newest.vm;
  if (newest.epoch != tx.facts().epoch) { // sealed, but not in force yet
    TALLYMESH_TRY(const auto row, tx.get(epochs_table, {std::int64_t{tx.facts().epoch}}));
    if (row) vm = voter_set_in(*row).vm;
  }
  // A contract's own tests have no voter set. A node stops before an epoch with an unknown VM.
  return vm.version.empty() ? this_release().newest : vm.number();
}

// --- limits

constexpr std::pair<const char*, std::optional<std::uint64_t> account_limits::*>
    limit_fields[] = {{"bytes_per_day", &account_limits::bytes_per_day},
                      {"gas_per_second", &account_limits::gas_per_second}};

account_limits limits_in(const value_map& row, account_limits before) {
  for (const auto& [field, limit] : limit_fields) {
    if (find(row, field) == nullptr) continue;
    before.*limit = number_in(row, field);
    if (before.*limit == 0u) (before.*limit).reset();
  }
  return before;
}

void put_limits(value_map& row, const account_limits& limits) {
  for (const auto& [field, limit] : limit_fields) {
    const auto amount = limits.*limit;
    put(row, field, amount ? value(static_cast<std::int64_t>(*amount)) : value());
  }
}

// --- writing

static result<void, refusal> store_member(transaction& tx, node_index number,
                                          const mesh_facts::party& member) {
  auto row =
      make_row({{"address", member.address.empty() ? value() : value(member.address)},
                {"last_epoch",
                 member.last_epoch == 0 ? value() : value(std::int64_t{member.last_epoch})},
                {"link_key", raw_value(member.link_key)},
                {"name", member.name},
                {"number", std::int64_t{number}},
                {"role", std::string(to_string(member.role))},
                {"tier", std::string(to_string(member.at))}});
  put(row, "offered", member.offered ? raw_value(*member.offered) : value()); // null removes it
  if (member.rekeyed_epoch > 0) put(row, "rekeyed_epoch", std::int64_t{member.rekeyed_epoch});
  put(row, "bytes_per_day",
      member.bytes_per_day == default_bytes_per_day
          ? value()
          : value(static_cast<std::int64_t>(member.bytes_per_day)));
  return tx.put(members_table, row);
}

static result<void, refusal> store_party(transaction& tx, const mesh_facts& mesh,
                                         node_index number) {
  const auto& party = mesh.parties[number];
  auto row = make_row({{"moved_height", static_cast<std::int64_t>(party.moved_height)},
                       {"name", party.name},
                       {"number", std::int64_t{number}},
                       {"tier", std::string(to_string(party.at))}});
  put(row, "host", party.host ? value(mesh.parties[*party.host].name) : value());
  put(row, "key", party.key ? raw_value(*party.key) : value());
  put_limits(row, party.limits);
  return tx.put(parties_table, row);
}

static result<void, refusal> store_voter_set(transaction& tx, const voter_set& set,
                                             block_height sealed) {
  TALLYMESH_TRY(const auto stored, tx.get(epochs_table, {std::int64_t{set.epoch}}));
  if (stored) return {};
  std::string names;
  for (const auto& each : set.voters)
    names += (names.empty() ? "" : ", ") + each.name;
  return tx.put(epochs_table, make_row({{"epoch", std::int64_t{set.epoch}},
                                        {"voter_set", encode(set)},
                                        {"sealed_height", static_cast<std::int64_t>(sealed)},
                                        {"vm", set.vm.version},
                                        {"voters", std::move(names)}}));
}

result<void, refusal> set_mesh(transaction& tx, mesh_facts next) {
  const auto& now = tx.rules().mesh();
  TALLYMESH_CHECK(tx.charge(prices.visited * next.parties.size()));
  // The executor then goes through all contracts to drop unused programs.
  TALLYMESH_CHECK(
      tx.charge(copying_gas(next) + prices.visited * tx.rules().contracts().size()));
  // A row is written only if one of these fields has changed. `last_epoch` changes only
  // together with the role, and `rekeyed_epoch` only with the link key.
  const auto as_node = [](const mesh_facts::party& party) {
    return std::tie(party.at, party.role, party.address, party.link_key, party.offered,
                    party.bytes_per_day);
  };
  const auto as_hosted = [](const mesh_facts::party& party) {
    return std::tie(party.at, party.host, party.key, party.limits);
  };
  const mesh_facts::party nobody{.name = {}, .role = node_role::none};
  for (node_index i = 0; i < next.parties.size(); ++i) {
    const auto& before = i < now.parties.size() ? now.parties[i] : nobody;
    auto& after = next.parties[i];
    if (before.host != after.host) after.moved_height = tx.facts().height;
    if (after.has_node() && as_node(before) != as_node(after))
      TALLYMESH_CHECK(store_member(tx, i, after));
    // A party that has lost its host keeps its row. `moved_height` shows that it has had one.
    if ((after.host || after.moved_height > 0) && as_hosted(before) != as_hosted(after))
      TALLYMESH_CHECK(store_party(tx, next, i));
  }
  // The voter set of genesis has no row until the first sealing. It gets one now, because
  // `version_in_force` needs it until the new epoch begins.
  if (next.newest != now.newest) {
    if (next.newest.epoch != now.newest.epoch)
      TALLYMESH_CHECK(store_voter_set(tx, now.newest, /*sealed=*/0));
    TALLYMESH_CHECK(store_voter_set(tx, next.newest, tx.facts().height));
  }
  if (next.next_vm != now.next_vm) {
    if (now.next_vm) TALLYMESH_CHECK(tx.remove(next_vm_table, {now.next_vm->version}));
    if (next.next_vm)
      TALLYMESH_CHECK(
          tx.put(next_vm_table, make_row({{"prices", raw_value(next.next_vm->prices)},
                                          {"version", next.next_vm->version}})));
  }
  tx.set_rules(tx.rules().with_mesh(std::move(next)));
  return {};
}

// --- reading

/// The fields that both tables have.
static mesh_facts::party& read_name(mesh_facts& mesh, const value_map& row) {
  const auto number = static_cast<std::size_t>(number_in(row, "number"));
  if (number >= mesh.parties.size())
    mesh.parties.resize(number + 1, {.name = {}, .role = node_role::none});
  auto& party = mesh.parties[number];
  party.name = text_in(row, "name");
  party.at = *tier_named(text_in(row, "tier"));
  return party;
}

/// Call it after all nodes are read, because it finds the host by its name.
static void read_party(mesh_facts& mesh, const value_map& row) {
  auto& party = read_name(mesh, row);
  party.host = find(row, "host") ? mesh.index_of(text_in(row, "host")) : std::nullopt;
  if (find(row, "key")) party.key = raw_in<public_key>(row, "key");
  party.moved_height = static_cast<block_height>(number_in(row, "moved_height"));
  party.limits = limits_in(row);
}

static void read_member(mesh_facts& mesh, const value_map& row) {
  auto& party = read_name(mesh, row);
  for (const auto role : {node_role::voter, node_role::leaving, node_role::candidate,
                          node_role::invited, node_role::observer, node_role::retired})
    if (to_string(role) == text_in(row, "role")) party.role = role;
  party.address = text_in(row, "address");
  party.link_key = raw_in<public_key>(row, "link_key");
  if (find(row, "offered")) party.offered = raw_in<public_key>(row, "offered");
  party.last_epoch = static_cast<std::uint32_t>(number_in(row, "last_epoch"));
  party.rekeyed_epoch = static_cast<std::uint32_t>(number_in(row, "rekeyed_epoch"));
  if (find(row, "bytes_per_day")) party.bytes_per_day = number_in(row, "bytes_per_day");
}

bool read_members(mesh_facts& mesh, const table_source& tables) {
  bool any = false;
  // Calls `take` with the last `count` rows of a table. We need all nodes and parties, but only
  // the newest epoch.
  const auto read_last = [&](std::string_view name, std::size_t count, const auto& take) {
    tables.rows(name, {.from = {}, .to = {}, .descending = true},
                [&](bytes_view, const held_row& held) {
                  if (!held.row) return true;
                  any = true;
                  take(stored_row(*held.row));
                  return --count > 0;
                });
  };
  read_last(members_table, limits::max_members,
            [&](const value_map& row) { read_member(mesh, row); });
  read_last(parties_table, limits::max_members,
            [&](const value_map& row) { read_party(mesh, row); });
  mesh.index_names();
  read_last(epochs_table, 1, [&](const value_map& row) { mesh.newest = voter_set_in(row); });
  read_last(next_vm_table, 1, [&](const value_map& row) {
    mesh.next_vm = vm_id{text_in(row, "version"), raw_in<digest>(row, "prices")};
  });
  return any;
}

// --- certificates

digest signers_digest(std::int64_t epoch, std::string_view nodes) {
  return hash(digest_kind::record,
              {as_bytes("signers " + std::to_string(epoch) + "\n"), as_bytes(nodes)});
}

signing_domain certificate_domain(const digest& chain, const digest& signers) {
  return {hash(digest_kind::record, {as_bytes("certificate"), chain.raw, signers.raw}), 0};
}

result<digest, refusal> record_signers(transaction& tx) {
  const auto& mesh = tx.rules().mesh();
  std::string nodes;
  for (std::size_t i = 0; i < mesh.parties.size(); ++i)
    if (const auto& party = mesh.parties[i]; party.runs_node())
      nodes += std::to_string(i) + " " + party.name + " " + party.link_key.hex() + "\n";
  TALLYMESH_CHECK(
      tx.charge(prices.visited * mesh.parties.size() + 3 * prices.byte * nodes.size()));
  const auto id = signers_digest(mesh.newest.epoch, nodes);
  TALLYMESH_CHECK(tx.put(signers_table, make_row({{"digest", raw_value(id)},
                                                  {"epoch", std::int64_t{mesh.newest.epoch}},
                                                  {"nodes", std::move(nodes)}})));
  return id;
}

} // namespace tallymesh::contracts
