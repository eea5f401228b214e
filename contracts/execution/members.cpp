#include "contracts/execution/members.hpp"

namespace tallymesh::contracts {

bool is_voter(const mesh_facts& mesh, std::string_view node) {
  const auto number = mesh.index_of(node);
  return number && mesh.nodes[*number].votes();
}

bool is_present(const mesh_facts& mesh, std::string_view node) {
  const auto number = mesh.index_of(node);
  return number && mesh.nodes[*number].is_present();
}

bool is_staying(const mesh_facts& mesh, std::string_view node) {
  const auto number = mesh.index_of(node);
  return number && mesh.nodes[*number].is_staying();
}

mesh_facts projected(mesh_facts mesh, bool all_start) {
  for (auto& each : mesh.nodes) {
    if (each.role == node_role::leaving) each.role = node_role::retired;
    if (each.role == node_role::candidate && (all_start || each.offered))
      each.role = node_role::voter;
  }
  return mesh;
}

/// Adds the number of visited accounts to `visited`.
static bool has_account(const mesh_facts::node& node, std::string_view grantee,
                        std::size_t& visited) {
  const auto& accounts = *node.accounts;
  if (const auto at = grantee.find('@'); at != grantee.npos) {
    if (grantee.substr(at + 1) != node.name) return false;
    const auto found = accounts.find(grantee.substr(0, at));
    return found != accounts.end() && found->second.is_active;
  }
  const bool needs_admin = grantee == "admins";
  if (!needs_admin && grantee != "anyone" && grantee != node.name
      && tier_named(grantee) != node.at)
    return false;
  return std::ranges::any_of(accounts, [&](const auto& each) {
    ++visited;
    return each.second.is_active && (each.second.is_admin || !needs_admin);
  });
}

result<std::vector<const mesh_facts::node*>, refusal>
nodes_with_account(transaction& tx, const mesh_facts& mesh, std::string_view grantees) {
  TALLYMESH_CHECK(tx.charge(names_gas(grantees)));
  const auto names = names_in(grantees);
  std::vector<const mesh_facts::node*> found;
  for (const auto& node : mesh.nodes) {
    std::size_t visited = 0;
    for (const auto name : names) {
      ++visited;
      if (!has_account(node, name, visited)) continue;
      found.push_back(&node);
      break;
    }
    TALLYMESH_CHECK(tx.charge(4 * prices.comparison * visited));
  }
  return found;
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

// --- writing

static result<void, refusal> store_member(transaction& tx, node_index number,
                                          const mesh_facts::node& member) {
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

static result<void, refusal> store_voter_set(transaction& tx, const voter_set& x,
                                             block_height sealed) {
  TALLYMESH_TRY(const auto known, tx.get(epochs_table, {std::int64_t{x.epoch}}));
  if (known) return {};
  std::string names;
  for (const auto& each : x.voters)
    names += (names.empty() ? "" : ", ") + each.name;
  return tx.put(epochs_table, make_row({{"epoch", std::int64_t{x.epoch}},
                                        {"voter_set", encode(x)},
                                        {"sealed_height", static_cast<std::int64_t>(sealed)},
                                        {"vm", x.vm.version},
                                        {"voters", std::move(names)}}));
}

result<void, refusal> set_mesh(transaction& tx, mesh_facts next) {
  const auto& now = tx.rules().mesh();
  TALLYMESH_CHECK(tx.charge(prices.visited * next.nodes.size()));
  // The executor then goes through all contracts to drop unused programs.
  TALLYMESH_CHECK(
      tx.charge(copying_gas(next) + prices.visited * tx.rules().contracts().size()));
  const auto state_of = [](const mesh_facts::node& x) {
    return std::tie(x.role, x.address, x.link_key, x.offered, x.bytes_per_day);
  };
  for (node_index i = 0; i < next.nodes.size(); ++i)
    if (i >= now.nodes.size() || state_of(now.nodes[i]) != state_of(next.nodes[i]))
      TALLYMESH_CHECK(store_member(tx, i, next.nodes[i]));
  if (next.newest != now.newest) {
    if (next.newest.epoch != now.newest.epoch)
      TALLYMESH_CHECK(store_voter_set(tx, now.newest, 0));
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

static void read_member(mesh_facts& mesh, const value_map& row) {
  const auto number = static_cast<std::size_t>(number_in(row, "number"));
  if (number >= mesh.nodes.size()) mesh.nodes.resize(number + 1);
  auto& x = mesh.nodes[number];
  x.name = text_in(row, "name");
  x.at = *tier_named(text_in(row, "tier"));
  for (int i = 0; i <= static_cast<int>(node_role::retired); ++i)
    if (to_string(static_cast<node_role>(i)) == text_in(row, "role"))
      x.role = static_cast<node_role>(i);
  x.address = text_in(row, "address");
  x.link_key = raw_in<public_key>(row, "link_key");
  if (find(row, "offered")) x.offered = raw_in<public_key>(row, "offered");
  x.last_epoch = static_cast<std::uint32_t>(number_in(row, "last_epoch"));
  x.rekeyed_epoch = static_cast<std::uint32_t>(number_in(row, "rekeyed_epoch"));
  if (find(row, "bytes_per_day")) x.bytes_per_day = number_in(row, "bytes_per_day");
}

bool read_members(mesh_facts& mesh, const table_source& tables) {
  bool any = false;
  const auto read_last = [&](std::string_view name, std::size_t count, const auto& take) {
    tables.rows(name, {{}, {}, true}, [&](bytes_view, const held_row& held) {
      if (!held.row) return true;
      any = true;
      take(stored_row(*held.row));
      return --count > 0;
    });
  };
  read_last(members_table, limits::max_members,
            [&](const value_map& row) { read_member(mesh, row); });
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
  for (std::size_t i = 0; i < mesh.nodes.size(); ++i)
    if (const auto& x = mesh.nodes[i]; x.is_present())
      nodes += std::to_string(i) + " " + x.name + " " + x.link_key.hex() + "\n";
  TALLYMESH_CHECK(
      tx.charge(prices.visited * mesh.nodes.size() + 3 * prices.byte * nodes.size()));
  const auto id = signers_digest(mesh.newest.epoch, nodes);
  TALLYMESH_CHECK(tx.put(signers_table, make_row({{"digest", raw_value(id)},
                                                  {"epoch", std::int64_t{mesh.newest.epoch}},
                                                  {"nodes", std::move(nodes)}})));
  return id;
}

} // namespace tallymesh::contracts
