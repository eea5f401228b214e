#include "contracts/execution/rules_in_force.hpp"

#include "contracts/execution/change_steps.hpp"
#include "contracts/execution/members.hpp"
#include "contracts/model/table_change.hpp"

#include <algorithm>

namespace tallymesh::contracts {

namespace {

constexpr std::string_view contracts_table = "mesh.contracts", sources_table = "mesh.sources",
                           layouts_table = "mesh.layouts";

error damaged(const std::string& contract, const std::string& message) {
  return make_error(errc::damaged, "the contract " + contract + " in force " + message);
}

std::vector<value_map> rows_of(std::string_view table, const table_source& tables) {
  std::vector<value_map> rows;
  tables.rows(table, {}, [&](bytes_view, const held_row& held) {
    if (held.row) rows.push_back(stored_row(*held.row));
    return true;
  });
  return rows;
}

/// Reads versions of contracts from the tables.
struct version_reader {
  const contract_set& genesis;
  const table_source& tables;

  std::optional<value_map> row_of(std::string_view table, const value_list& key) const {
    const auto encoded = key_of(*genesis.find_table(table), key);
    TALLYMESH_INVARIANT(encoded.has_value());
    const auto held = tables.row(table, *encoded);
    return held.row ? std::optional(stored_row(*held.row)) : std::nullopt;
  }

  result<contract_entry> parsed(const std::string& name, const value& source_digest) const {
    if (const auto* first = genesis.find_entry(name);
        first && raw_value(first->declared.source) == source_digest)
      return *first;
    const auto row = row_of(sources_table, {source_digest});
    if (!row) return damaged(name, "has no source");
    const auto& source = text_in(*row, "source");
    auto declared = parse(source, name);
    if (!declared) return damaged(name, "cannot be read: " + declared.error().context);
    if (declared->name != name) return damaged(name, "calls itself " + declared->name);
    return contract_entry{std::move(*declared), source};
  }

  result<contract_entry> read(const std::string& name, const value& source_digest) const {
    TALLYMESH_TRY(auto entry, parsed(name, source_digest));
    for (auto& table : entry.declared.tables) {
      const auto layout = row_of(layouts_table, {table.full_name, source_digest});
      if (!layout) continue;
      table.slots = *find(*layout, "slots")->as<bytes>();
      const auto* migrates = find(*layout, "migrates");
      if (migrates == nullptr) continue;
      table.conversion = {.since = place_in(*layout, "since"),
                          .migrates = *migrates->as<bool>()};
      if (find(*layout, "until_height"))
        table.conversion->until = number_in(*layout, "until_height");
    }
    return entry;
  }

  /// `row`: of mesh.changes.
  result<contract_entry> read_change(const value_map& row) const {
    const auto& name = text_in(row, "contract");
    TALLYMESH_TRY(auto before, read(name, *find(row, "before")));
    TALLYMESH_TRY(auto after, read(name, *find(row, "after")));
    build_extent built{place_in(row, "built"), text_in(row, "built_table")};
    if (const auto* cursor = find(row, "built_cursor")) built.cursor = *cursor->as<bytes>();
    auto phase = change_phase::undoing;
    for (const auto other : {change_phase::building, change_phase::finishing})
      if (text_in(row, "phase") == to_string(other)) phase = other;
    return version_during(
        {phase, place_in(row, "since"), std::make_shared<contract_entry>(std::move(before)),
         std::make_shared<contract_entry>(std::move(after)), std::move(built)});
  }
};

/// Writes a row of mesh.layouts for each table of `version` that needs one. A table needs none
/// as long as the slot of each index is its position, and it has no conversion.
result<void, refusal> store_tables(transaction& tx, const contract& version) {
  for (const auto& table : version.tables) {
    const value_list key{table.full_name, raw_value(version.source)};
    TALLYMESH_TRY(const auto stored, tx.get(layouts_table, key));
    bool is_plain = !table.conversion;
    bytes slots; // after a restart, `table.slots` is empty if they are the positions
    for (std::size_t i = 0; i < table.indexes.size(); ++i) {
      slots.push_back(table.slot(i));
      is_plain = is_plain && slots[i] == i;
    }
    if (is_plain && !stored) continue;
    auto row = make_row({{"digest", key[1]}, {"slots", slots}, {"table", key[0]}});
    // `tx.put` merges over the stored row, so null must clear an earlier conversion.
    for (const auto* name : {"migrates", "since_height", "since_index", "until_height"})
      put(row, name, value());
    if (const auto& conversion = table.conversion) {
      put(row, "migrates", conversion->migrates);
      put_place(row, "since", conversion->since);
      if (conversion->until != UINT64_MAX)
        put(row, "until_height", static_cast<std::int64_t>(conversion->until));
    }
    TALLYMESH_CHECK(tx.put(layouts_table, row));
  }
  return {};
}

account account_of(const value_map& row) {
  account stored;
  stored.is_admin = *find(row, "admin")->as<bool>();
  stored.is_active = *find(row, "active")->as<bool>();
  if (const auto* key = find(row, "key")) {
    const auto& raw = *key->as<bytes>();
    std::copy(raw.begin(), raw.end(), stored.key.emplace().raw.begin());
  }
  for (const auto& node : names_in(text_in(row, "admitted")))
    stored.admitted.emplace(node);
  for (const auto& role : names_in(text_in(row, "roles")))
    stored.roles.emplace(role);
  stored.granted = scope_set::from_texts(names_in(text_in(row, "scopes")));
  stored.times_disabled = static_cast<std::uint32_t>(number_in(row, "times_disabled"));
  stored.limits = limits_in(row);
  return stored;
}

/// The same contracts, with the parties and accounts that the tables have.
contract_set_ptr with_accounts(const contract_set_ptr& genesis, const table_source& tables) {
  auto mesh = genesis->mesh();
  bool changed = read_members(mesh, tables);
  std::vector<account_map> accounts;
  for (const auto& each : mesh.parties)
    accounts.push_back(*each.accounts);
  tables.rows("mesh.accounts", {}, [&](bytes_view, const held_row& held) {
    if (!held.row) return true;
    changed = true;
    const auto row = stored_row(*held.row);
    const auto home = mesh.index_of(text_in(row, "party"));
    TALLYMESH_INVARIANT(home.has_value()); // parties keep their rows
    accounts[*home].insert_or_assign(text_in(row, "name"), account_of(row));
    return true;
  });
  for (std::size_t i = 0; i < accounts.size(); ++i)
    mesh.parties[i].accounts = std::make_shared<const account_map>(std::move(accounts[i]));
  return changed ? genesis->with_mesh(std::move(mesh)) : genesis;
}

} // namespace

result<contract_set_ptr> rules_in_force(const contract_set_ptr& genesis,
                                        const table_source& tables) {
  // Without the built-in contract `mesh`, nothing can have changed since genesis.
  if (genesis->find_table(sources_table) == nullptr) return genesis;
  const auto base = with_accounts(genesis, tables);
  const auto changed = rows_of(contracts_table, tables),
             changing = rows_of(changes_table, tables);
  if (changed.empty() && changing.empty()) return base;
  const version_reader versions{*genesis, tables};
  auto all = base->contracts();
  std::vector<std::string> frozen;
  for (const auto& row : changed) {
    const auto& name = text_in(row, "contract");
    if (text_in(row, "state") == "frozen") frozen.push_back(name);
    TALLYMESH_TRY(all[name], versions.read(name, *find(row, "digest")));
  }
  for (const auto& row : changing) {
    TALLYMESH_TRY(all[text_in(row, "contract")], versions.read_change(row));
  }
  std::vector<contract_entry> entries;
  for (auto& [name, entry] : all)
    entries.push_back(std::move(entry));
  auto rules = contract_set::make(base->mesh(), std::move(entries));
  if (!rules) return make_error(errc::damaged, rules.error().context);
  for (const auto& name : frozen)
    rules = (*rules)->with_frozen(name, /*frozen=*/true);
  return rules;
}

result<void, refusal> store_layout(transaction& tx, const contract_entry& version,
                                   const std::string& proposal) {
  const auto& name = version.declared.name;
  const auto& change = version.change;
  // A change leaves the layout of the old version as it is, so only the new one is stored.
  TALLYMESH_CHECK(store_tables(tx, change ? change->after->declared : version.declared));
  if (!change) {
    TALLYMESH_TRY(const auto ended, tx.get(changes_table, {name}));
    return ended ? tx.remove(changes_table, {name}) : result<void, refusal>();
  }
  auto row = make_row({{"after", raw_value(change->after->declared.source)},
                       {"before", raw_value(change->before->declared.source)},
                       {"contract", name},
                       {"phase", std::string(to_string(change->phase))},
                       {"proposal", proposal}});
  // `tx.put` merges over the stored row. A new phase takes steps again, so null clears the mark
  // of a change that has waited for rows.
  put(row, "waits", value());
  put_place(row, "since", change->since);
  // A change gets `built` only once, when it is abandoned, so it has no earlier values of these
  // fields to clear.
  if (const auto& built = change->built; !built.table.empty()) {
    put_place(row, "built", built.since);
    put(row, "built_table", built.table);
    if (built.cursor) put(row, "built_cursor", *built.cursor);
  }
  return tx.put(changes_table, row);
}

} // namespace tallymesh::contracts
