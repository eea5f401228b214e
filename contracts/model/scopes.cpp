#include "contracts/model/scopes.hpp"

#include "messages/base/limits.hpp"

#include <algorithm>

namespace tallymesh::contracts {

namespace {

constexpr std::string_view permission_names[] = {"metrics", "read",   "decrypt",
                                                 "write",   "settle", "erase"};

constexpr std::uint8_t bit_of(permission kind) { return 1 << static_cast<int>(kind); }

/// The bits of the permissions that include this one.
constexpr std::uint8_t bits_including(permission kind) {
  constexpr std::uint8_t all = 0xFF;
  if (kind == permission::metrics) return all;
  if (kind == permission::read) return all ^ bit_of(permission::metrics);
  return bit_of(kind);
}

bool is_contract_name(std::string_view text) {
  return !text.empty() && text.size() <= limits::max_name_bytes
         && text.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789-_") == text.npos;
}

} // namespace

std::optional<account_scope> account_scope::from_text(std::string_view text) {
  const auto colon = text.find(':');
  const auto* name = std::ranges::find(permission_names, text.substr(0, colon));
  if (name == std::end(permission_names)) return std::nullopt;
  const auto named = static_cast<permission>(name - std::begin(permission_names));
  if (colon == text.npos) return account_scope{named};
  text.remove_prefix(colon + 1);
  if (named == permission::metrics || !is_contract_name(text)) return std::nullopt;
  return account_scope{named, std::string(text)};
}

std::string account_scope::to_text() const {
  const std::string name(permission_names[static_cast<std::size_t>(kind)]);
  return contract.empty() ? name : name + ":" + contract;
}

scope_set::scope_set(std::initializer_list<account_scope> scopes) {
  for (const auto& each : scopes)
    add(each);
}

const scope_set& scope_set::all() {
  static const auto scopes = from_texts(permission_names);
  return scopes;
}

bool scope_set::allows(permission kind, std::string_view contract) const {
  const auto bits = bits_including(kind);
  if ((everywhere_ & bits) != 0) return true;
  const auto grants_permission = [&](const auto& entry) { return (entry.second & bits) != 0; };
  constexpr std::string_view always_readable[] = {"distribution", "encryption", "erasure",
                                                  "mesh", "reconciliation"};
  if (contract.empty()
      || (kind == permission::read && std::ranges::count(always_readable, contract) > 0))
    return std::ranges::any_of(by_contract_, grants_permission);
  // An account that may settle in any contract may also read the tables of `settlement`.
  if (kind == permission::read && contract == "settlement" && allows(permission::settle))
    return true;
  const auto found = by_contract_.find(contract);
  return found != by_contract_.end() && grants_permission(*found);
}

bool scope_set::includes(const account_scope& part) const {
  // For `allows`, an empty contract means any contract. Here it means all of them. `metrics` is
  // the exception: it concerns no contract, so a scope for a single contract includes it, too.
  if (part.contract.empty() && part.kind != permission::metrics)
    return (everywhere_ & bits_including(part.kind)) != 0;
  return allows(part.kind, part.contract);
}

void scope_set::add(const account_scope& added) {
  auto& bits = added.contract.empty() ? everywhere_ : by_contract_[added.contract];
  bits |= bit_of(added.kind);
}

bool scope_set::remove(const account_scope& removed) {
  const auto before = *this;
  if (removed.contract.empty()) everywhere_ &= ~bit_of(removed.kind);
  for (auto& [contract, bits] : by_contract_)
    if (removed.contract.empty() || removed.contract == contract) bits &= ~bit_of(removed.kind);
  std::erase_if(by_contract_, [](const auto& entry) { return entry.second == 0; });
  return *this != before;
}

std::vector<std::string> scope_set::texts() const {
  std::vector<std::string> all_texts;
  for (std::size_t i = 0; i < std::size(permission_names); ++i) {
    const auto kind = static_cast<permission>(i);
    if ((everywhere_ & bit_of(kind)) != 0) all_texts.push_back(account_scope{kind}.to_text());
    for (const auto& [contract, bits] : by_contract_)
      if ((bits & bit_of(kind)) != 0)
        all_texts.push_back(account_scope{kind, contract}.to_text());
  }
  return all_texts;
}

account_scope scope_of_action(std::string_view contract, std::string_view action) {
  using enum permission;
  if (action == "erase") return {erase, std::string(contract)};
  if (contract == "settlement") return {settle, std::string(contract)};
  // These concern rows of other contracts, and check the scope for those.
  if (contract == "reconciliation") return {action == "certify" ? read : write};
  if (contract == "distribution") return {write};
  // The register of copies decides who may act for a copy, so reading is scope enough.
  if (contract == "erasure" && (action.ends_with("_copy") || action == "confirm"))
    return {read};
  return {write, std::string(contract)};
}

std::string missing_scope_text(std::string_view account, std::string_view scope_text) {
  const std::string name(account), needed(scope_text);
  const auto remedy = "`tally account grant " + name + " --scope " + needed + "`";
  if (needed == "write:mesh")
    return name + " is no administrator; if mesh.rules lets it propose or vote, it needs "
           + remedy;
  return name + " lacks the scope " + needed + "; an administrator of its node grants it with "
         + remedy
         + (needed == "read" || needed == "write"
                ? ", or for one contract with " + needed + ":NAME"
                : "");
}

} // namespace tallymesh::contracts
