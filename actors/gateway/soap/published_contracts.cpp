#include "actors/gateway/soap/published_contracts.hpp"

#include "contracts/execution/builtin_rows.hpp"
#include "contracts/rows/row.hpp"
#include "storage/ledger/ledger.hpp"

namespace tallymesh::gateway::soap {

/// Null if this version was never in force. mesh.sources also has sources that are only
/// proposed, and these can take long to parse. So we first require a row in mesh.versions.
static contract_ptr read_former(const query_context& context, const std::string& name,
                                const std::string& version) {
  const auto row_of = [&](const std::string& table,
                          const std::vector<std::string>& parts) -> result<value_map> {
    TALLYMESH_TRY(const auto* declared, context.table(table));
    TALLYMESH_TRY(const auto key, encoded_key(*declared, parts));
    TALLYMESH_TRY(const auto stored, context.node.ledger.tables.row(table, key));
    if (!stored.row) return no_such_row(*declared);
    return contracts::stored_row(*stored.row);
  };
  if (!row_of("mesh.versions", {name, version})) return nullptr;
  const auto row = row_of("mesh.sources", {version});
  if (!row) return nullptr;
  auto parsed = contracts::parse(contracts::text_in(*row, "source"), "contract");
  if (!parsed || parsed->name != name) return nullptr;
  return std::make_shared<const contracts::contract>(std::move(*parsed));
}

result<contract_ptr> published_contracts::find(const query_context& context,
                                               const std::string& name,
                                               const std::optional<std::string>& version) {
  TALLYMESH_TRY(const auto* entry, context.contract(name));
  const contract_ptr in_force(context.rules, &entry->declared);
  if (!version || *version == in_force->source.hex()) return in_force;
  {
    const std::lock_guard lock(mutex_);
    if (const auto known = former_.find(*version); known != former_.end())
      return known->second->name == name ? known->second : in_force;
  }
  auto former = read_former(context, name, *version);
  if (!former) return in_force;
  const std::lock_guard lock(mutex_);
  if (former_.size() >= max_former) former_.clear();
  former_.emplace(*version, former);
  return former;
}

bool published_contracts::must_load(const query_context& context, const std::string& name,
                                    const std::optional<std::string>& version) {
  const auto* in_force = context.rules->find_contract(name);
  if (!version || !in_force || *version == in_force->source.hex()) return false;
  const std::lock_guard lock(mutex_);
  return !former_.contains(*version);
}

} // namespace tallymesh::gateway::soap
