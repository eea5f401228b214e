#include "contracts/execution/rules_in_force.hpp"

#include "contracts/execution/members.hpp"

#include <algorithm>

namespace tallymesh::contracts {

namespace {

constexpr std::string_view contracts_table = "mesh.contracts", sources_table = "mesh.sources";

error damaged(const std::string& contract, const std::string& message) {
  return make_error(errc::damaged, "the contract " + contract + " in force " + message);
}

result<contract_entry> entry_of(const std::string& name, const bytes& source_digest,
                                const table& sources, const table_source& tables) {
  const auto key = key_of(sources, value_list{source_digest});
  TALLYMESH_INVARIANT(key.has_value());
  const auto held = tables.row(sources_table, *key);
  if (!held.row) return damaged(name, "has no source");
  auto source = text_in(stored_row(*held.row), "source");
  auto declared = parse(source, name);
  if (!declared) return damaged(name, "cannot be read: " + declared.error().context);
  if (declared->name != name) return damaged(name, "calls itself " + declared->name);
  return contract_entry{std::move(*declared), std::move(source), nullptr};
}

account account_of(const value_map& row) {
  account x;
  x.is_admin = *find(row, "admin")->as<bool>();
  x.is_active = *find(row, "active")->as<bool>();
  if (const auto* key = find(row, "key")) {
    const auto& raw = *key->as<bytes>();
    std::copy(raw.begin(), raw.end(), x.key.emplace().raw.begin());
  }
  for (const auto& node : names_in(text_in(row, "admitted")))
    x.admitted.emplace(node);
  for (const auto& role : names_in(text_in(row, "roles")))
    x.roles.emplace(role);
  if (find(row, "bytes_per_day")) x.limits.bytes_per_day = number_in(row, "bytes_per_day");
  if (find(row, "gas_per_second")) x.limits.gas_per_second = number_in(row, "gas_per_second");
  return x;
}

/// The same contracts, with the nodes and accounts that the tables have.
contract_set_ptr with_accounts(const contract_set_ptr& genesis, const table_source& tables) {
  auto mesh = genesis->mesh();
  bool changed = read_members(mesh, tables);
  std::vector<account_map> accounts;
  for (const auto& each : mesh.nodes)
    accounts.push_back(*each.accounts);
  tables.rows("mesh.accounts", {}, [&](bytes_view, const held_row& held) {
    if (!held.row) return true;
    changed = true;
    const auto row = stored_row(*held.row);
    const auto home = mesh.index_of(text_in(row, "node"));
    TALLYMESH_INVARIANT(home.has_value()); // nodes keep their rows
    accounts[*home].insert_or_assign(text_in(row, "name"), account_of(row));
    return true;
  });
  for (std::size_t i = 0; i < accounts.size(); ++i)
    mesh.nodes[i].accounts = std::make_shared<const account_map>(std::move(accounts[i]));
  return changed ? genesis->with_mesh(std::move(mesh)) : genesis;
}

} // namespace

result<contract_set_ptr> rules_in_force(const contract_set_ptr& genesis,
                                        const table_source& tables) {
  const auto* sources = genesis->find_table(sources_table);
  if (sources == nullptr) return genesis;
  const auto base = with_accounts(genesis, tables);
  std::vector<value_map> changed;
  tables.rows(contracts_table, {}, [&](bytes_view, const held_row& held) {
    if (held.row) changed.push_back(stored_row(*held.row));
    return true;
  });
  if (changed.empty()) return base;
  auto all = base->contracts();
  std::vector<std::string> frozen;
  for (const auto& row : changed) {
    const auto& name = text_in(row, "contract");
    if (text_in(row, "state") == "frozen") frozen.push_back(name);
    const auto& source = *find(row, "digest")->as<bytes>();
    const auto at = all.find(name);
    if (at != all.end()
        && std::equal(source.begin(), source.end(), at->second.declared.source.raw.begin(),
                      at->second.declared.source.raw.end()))
      continue;
    TALLYMESH_TRY(auto entry, entry_of(name, source, *sources, tables));
    all.insert_or_assign(name, std::move(entry));
  }
  std::vector<contract_entry> entries;
  for (auto& [name, entry] : all)
    entries.push_back(std::move(entry));
  auto rules = contract_set::make(base->mesh(), std::move(entries));
  if (!rules) return make_error(errc::damaged, rules.error().context);
  for (const auto& name : frozen)
    rules = (*rules)->with_frozen(name, true);
  return rules;
}

} // namespace tallymesh::contracts
