#include "actors/gateway/soap/published_contracts.hpp"

#include "contracts/rows/row.hpp"
#include "storage/ledger.hpp"

#include <algorithm>

namespace tallymesh::gateway::soap {

contract_ptr published_contracts::find(const std::string& name, const std::string* version) {
  const auto all = node_.contracts();
  const auto at =
      std::find_if(all->begin(), all->end(), [&](const auto& x) { return x.name == name; });
  if (at == all->end()) return nullptr;
  const contract_ptr in_force(all, &*at);
  if (version == nullptr || *version == at->source.hex()) return in_force;
  {
    const std::lock_guard lock(mutex_);
    if (const auto known = former_.find(*version); known != former_.end())
      return known->second->name == name ? known->second : in_force;
  }
  auto read = read_former(name, *version);
  if (!read) return in_force;
  const std::lock_guard lock(mutex_);
  if (former_.size() >= max_former) former_.clear();
  former_.emplace(*version, read);
  return read;
}

bool published_contracts::must_load(const std::string& name, const std::string* version) {
  if (version == nullptr) return false;
  const auto in_force = find(name, nullptr);
  if (!in_force || *version == in_force->source.hex()) return false;
  const std::lock_guard lock(mutex_);
  return !former_.contains(*version);
}

/// Null if it was never in force. A source that is only proposed can take long to parse.
contract_ptr published_contracts::read_former(const std::string& name,
                                              const std::string& version) const {
  const auto all = node_.contracts();
  const auto mesh =
      std::find_if(all->begin(), all->end(), [](const auto& x) { return x.name == "mesh"; });
  const auto* sources = mesh == all->end() ? nullptr : mesh->find_table("sources");
  if (sources == nullptr) return nullptr;
  const auto& versions = *mesh->find_table("versions");
  const auto version_key =
      contracts::key_from_text(versions, versions.key, std::vector{name, version});
  if (!version_key) return nullptr;
  if (const auto known = node_.ledger.row(versions.full_name, *version_key);
      !known || !known->row)
    return nullptr;
  const auto key = contracts::key_from_text(*sources, sources->key, std::vector{version});
  if (!key) return nullptr;
  const auto stored = node_.ledger.row(sources->full_name, *key);
  if (!stored || !stored->row) return nullptr;
  const auto row = contracts::stored_row(*stored->row);
  const auto* source = tallymesh::find(row, "source");
  if (source == nullptr || source->as<std::string>() == nullptr) return nullptr;
  auto parsed = contracts::parse(*source->as<std::string>(), "contract");
  if (!parsed || parsed->name != name) return nullptr;
  return std::make_shared<const contracts::contract>(std::move(*parsed));
}

} // namespace tallymesh::gateway::soap
