#include "contracts/model/contract_set.hpp"

#include "contracts/model/table_change.hpp"

#include <algorithm>

namespace tallymesh::contracts {

/// A party or an account that the entry names and the mesh does not have; otherwise null.
static const std::string* unknown_party(const mesh_facts& mesh, const grantee& grantee) {
  if (grantee.parties)
    for (const auto& [text, node] : *grantee.parties)
      if (!mesh.index_of(node)) return &node;
  const bool is_unknown =
      (grantee.type == grantee::kind::party && !mesh.index_of(grantee.name))
      || (grantee.type == grantee::kind::account && mesh.find_account(grantee.name) == nullptr);
  return is_unknown ? &grantee.name : nullptr;
}

static result<void> check_grantees(const mesh_facts& mesh, const contract& declared) {
  // `for_each_rights` cannot be stopped, so the remaining entries are skipped after an error.
  result<void> checked;
  for_each_rights(declared, [&](const std::string& subject, const std::vector<grantee>& list) {
    for (const auto& grantee : list)
      if (const auto* name = checked ? unknown_party(mesh, grantee) : nullptr)
        checked = make_error(errc::bad_config, "contract " + declared.name
                                                   + " gives a right on " + subject + " to "
                                                   + *name + ", which the mesh does not have");
  });
  return checked;
}

result<void> contract_set::linked_contracts::link(const table& table) {
  for (std::size_t i = 0; i < table.references.size(); ++i) {
    const auto& reference = table.references[i];
    const auto found = tables.find(reference.table);
    const auto* to = found == tables.end() ? nullptr : found->second;
    const auto fail = [&](const std::string& message) {
      return make_error(errc::bad_config, "table " + table.full_name + " refers to "
                                              + reference.table + ", " + message);
    };
    if (to == nullptr) return fail("which no contract declares");
    if (to->key.size() != reference.fields.size())
      return fail("whose key has " + std::to_string(to->key.size()) + " fields");
    for (std::size_t k = 0; k < to->key.size(); ++k) {
      const auto& here = table.fields[reference.fields[k]];
      const auto& there = to->fields[to->key[k]];
      if (!are_comparable(here.kind, there.kind))
        return fail("whose " + there.name + " is of another type than " + here.name);
    }
    referrers[to].push_back({&table, i});
  }
  return {};
}

/// While a change is building, writes must fit the next version, too. So a row cannot be
/// deleted if a reference of that version points to it. A table that this set lacks, or has
/// with another key, has no such rows.
void contract_set::linked_contracts::link_next_version(const table& table) {
  if (!table.change || table.change->phase != change_phase::building) return;
  const auto* next = table.change->plan.after;
  for (std::size_t i = 0; next != nullptr && i < next->references.size(); ++i)
    if (const auto to = tables.find(next->references[i].table);
        to != tables.end() && to->second->key.size() == next->references[i].fields.size())
      referrers[to->second].push_back({next, i});
}

result<contract_set_ptr> contract_set::make(mesh_facts mesh, std::vector<contract_entry> all) {
  const auto linked = std::make_shared<linked_contracts>();
  for (auto& each : all) {
    const auto name = each.declared.name;
    TALLYMESH_CHECK(check_grantees(mesh, each.declared));
    if (!linked->all.try_emplace(name, std::move(each)).second)
      return make_error(errc::bad_config, "there are two contracts named " + name);
  }
  for (const auto& [name, entry] : linked->all)
    for (const auto& each : entry.declared.tables)
      linked->tables.emplace(each.full_name, &each);
  for (const auto& [name, entry] : linked->all)
    for (const auto& each : entry.declared.tables) {
      TALLYMESH_CHECK(linked->link(each));
      linked->link_next_version(each);
    }
  std::shared_ptr<contract_set> set(new contract_set);
  set->mesh_ = std::move(mesh);
  set->mesh_.index_names();
  set->linked_ = linked;
  return contract_set_ptr(std::move(set));
}

std::vector<contract_entry> contract_set::entries() const {
  std::vector<contract_entry> all;
  for (const auto& [name, entry] : contracts())
    all.push_back(entry);
  return all;
}

result<contract_set_ptr> contract_set::with(contract_entry next) const {
  auto all = entries();
  std::erase_if(all, [&](const auto& x) { return x.declared.name == next.declared.name; });
  all.push_back(std::move(next));
  TALLYMESH_TRY(const auto changed, make(mesh_, std::move(all)));
  std::shared_ptr<contract_set> copy(new contract_set(*changed));
  copy->frozen_ = frozen_;
  return contract_set_ptr(std::move(copy));
}

contract_set_ptr contract_set::with_frozen(std::string_view name, bool frozen) const {
  std::shared_ptr<contract_set> copy(new contract_set(*this));
  if (frozen)
    copy->frozen_.emplace(name);
  else if (const auto at = copy->frozen_.find(name); at != copy->frozen_.end())
    copy->frozen_.erase(at);
  return copy;
}

contract_set_ptr contract_set::with_mesh(mesh_facts mesh) const {
  std::shared_ptr<contract_set> copy(new contract_set(*this));
  copy->mesh_ = std::move(mesh);
  copy->mesh_.index_names();
  return copy;
}

const contract_entry* contract_set::find_entry(std::string_view name) const {
  const auto found = contracts().find(name);
  return found == contracts().end() ? nullptr : &found->second;
}

const contract_entry& contract_set::owner_of(const table& table) const {
  const std::string_view name = table.full_name;
  const auto* entry = find_entry(name.substr(0, name.find('.')));
  TALLYMESH_INVARIANT(entry != nullptr);
  return *entry;
}

const contract* contract_set::find_contract(std::string_view name) const {
  const auto* entry = find_entry(name);
  return entry == nullptr ? nullptr : &entry->declared;
}

const table* contract_set::find_table(std::string_view full_name) const {
  const auto found = linked_->tables.find(full_name);
  return found == linked_->tables.end() ? nullptr : found->second;
}

/// What the contract `running` can find out but `account` may not read. `can_write`: the
/// contract has more than checks, so its refused writes reveal which keys and values exist.
static std::optional<std::string> beyond_rights(const contract_set& rules,
                                                std::string_view running, bool can_write,
                                                const actor& account) {
  const actor code{.account = {}, .party = {}, .at = {}, .contract = running};
  for (const auto& [name, entry] : rules.contracts()) {
    // A contract can read and write all of its own tables.
    const bool is_running = name == running;
    for (const auto& table : entry.declared.tables) {
      const bool writes = can_write
                          && (is_running || may_store(table, code) || may_delete(table, code)
                              || may_erase(table, code) || may_distribute(table, code));
      // Code that writes a table learns about it without any right to read.
      const bool learns_all = is_running || writes;
      if (!learns_all && !may_read(table, code)) continue;
      // To be among the readers is not enough: the account's scopes must allow the read, too.
      if (!may_read(table, account)) return table.full_name;
      for (const auto& [field, list] : table.hidden)
        if ((learns_all || covered(list, code)) && !covered(list, account))
          return table.full_name + "." + table.fields[field].name;
      if (!writes) continue;
      // Refused deletes and stores reveal whether references and referenced rows exist.
      for (const auto& each : rules.referrers(table))
        if (!may_read(*each.referring, account)) return each.referring->full_name;
      for (const auto& each : table.references)
        if (!may_read(*rules.find_table(each.table), account)) return each.table;
    }
    for (const auto& action : entry.declared.actions)
      if (!is_running && covered(action.may, code) && !covered(action.may, account))
        return name + "." + action.name;
  }
  return std::nullopt;
}

/// This contract, and then all that it can call, directly or through others. Their actions
/// return values to it, so it can learn what they may read. Built-in contracts are left out,
/// because their actions return nothing.
static std::vector<std::string_view> callable_from(const contract_set& rules,
                                                   std::string_view name) {
  std::vector<std::string_view> callable{name};
  for (std::size_t i = 0; i < callable.size(); ++i) {
    const actor code{.account = {}, .party = {}, .at = {}, .contract = callable[i]};
    for (const auto& [other, entry] : rules.contracts()) {
      const auto& actions = entry.declared.actions;
      if (entry.native == nullptr
          && std::find(callable.begin(), callable.end(), other) == callable.end()
          && std::any_of(actions.begin(), actions.end(),
                         [&](const auto& x) { return covered(x.may, code); }))
        callable.push_back(other);
    }
  }
  return callable;
}

std::optional<std::string> beyond_rights(const contract_set& rules, const contract& candidate,
                                         const actor& actor) {
  const bool can_write = candidate.has_migrate || !candidate.actions.empty();
  for (const auto each : callable_from(rules, candidate.name)) {
    if (each != candidate.name && !can_write) break; // a check cannot call other contracts
    if (auto hidden = beyond_rights(rules, each, can_write, actor)) return hidden;
  }
  // A reference reveals which rows exist.
  for (const auto& table : candidate.tables)
    for (const auto& each : table.references)
      if (const auto* to = rules.find_table(each.table); to && !may_read(*to, actor))
        return to->full_name;
  return std::nullopt;
}

const std::vector<contract_set::referrer>& contract_set::referrers(const table& to) const {
  static const std::vector<referrer> none;
  const auto found = linked_->referrers.find(&to);
  return found == linked_->referrers.end() ? none : found->second;
}

} // namespace tallymesh::contracts
