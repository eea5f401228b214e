#include "tools/sync/commands/own_account.hpp"

#include "tools/client/declaration.hpp"
#include "tools/common/operations.hpp"
#include "tools/sync/commands/status/screens.hpp"
#include "tools/sync/copy_registration.hpp"

#include <algorithm>

namespace tallymesh::tally::sync {

namespace {

/// Another synchronisation may use an account that exists, and a new token would stop it.
result<std::string> unused_account_name(client::connection& node, std::string subject) {
  constexpr std::size_t max_subject_bytes = 50;
  std::ranges::replace(subject, '_', '-');
  const auto stem =
      subject == "sync" ? subject : "sync-" + subject.substr(0, max_subject_bytes);
  TALLYMESH_TRY(const auto accounts, node.accounts());
  auto name = stem;
  const auto has_name = [&](const auto& existing) {
    return existing.account.starts_with(name + "@");
  };
  for (int number = 2; std::ranges::any_of(accounts, has_name); ++number)
    name = stem + "-" + std::to_string(number);
  return name;
}

result<std::vector<contracts::account_scope>>
needed_scopes(const settings& file, chain_view& chain, std::span<const table_binding> planned) {
  using enum contracts::permission;
  std::map<std::string, bool> sends; // by table
  for (const auto& table : file.tables)
    sends[table.chain] |= table.sends();
  for (const auto& table : file.files ? file.files->tables : std::vector<std::string>())
    sends.try_emplace(table);
  const auto account = client::principal_of(chain.self);
  std::vector<contracts::account_scope> needed;
  for (const auto& [name, is_sent] : sends) {
    const auto contract = name.substr(0, name.find('.'));
    TALLYMESH_TRY(const auto* declared, chain.table(name));
    const bool writes =
        is_sent && (!declared || covered_in_part(declared->storers, account.actor()));
    needed.push_back({writes ? write : read, contract});
    const auto is_readable = [&](const auto& field) {
      return covered_in_part(field.readers, account.actor());
    };
    const auto decrypts = [&, &table = name](const table_binding& binding) {
      return binding.settings.chain == table && binding.needs_decrypting();
    };
    const bool needs_decrypt =
        planned.empty() ? declared && std::ranges::any_of(declared->encrypted, is_readable)
                        : std::ranges::any_of(planned, decrypts);
    if (needs_decrypt) needed.push_back({decrypt, contract});
  }
  for (const auto& table : file.tables) {
    if (!file.acknowledges_deliveries || !table.receives()) continue;
    TALLYMESH_TRY(const auto* declared, chain.table(table.chain));
    if (declared != nullptr)
      std::ranges::copy(scopes_to_acknowledge(*declared, account), std::back_inserter(needed));
  }
  // The scopes that include `read` come first, so that `read` is not granted beside them.
  std::ranges::stable_sort(needed, std::greater(), &contracts::account_scope::kind);
  return needed;
}

} // namespace

result<void> own_account::prepare(const gateway_options& administrator,
                                  const std::string& new_name, chain_view& chain) {
  administrator_.reset();
  const auto gateway = find_gateway(administrator);
  // If the file runs with an administrator's account, it needs no scopes.
  if (!gateway || (new_name.empty() && chain.self.admin)) return {};
  client::connection node(gateway->target);
  const auto caller = node.whoami();
  if (!caller || !caller->admin || caller->is_guest() || caller->chain != chain.self.chain
      || caller->home != chain.self.home)
    return {};
  auto future = chain.self;
  if (new_name.empty()) {
    present_scopes_ = contracts::scope_set::from_texts(future.scopes);
  } else {
    TALLYMESH_TRY(future.name, unused_account_name(node, new_name));
    future.account = future.name + "@" + future.home;
    future.admin = false;
    future.roles.clear();
  }
  // The plan is made with wide scopes. `grant` later gives only those that it needs.
  future.scopes = {"decrypt", "write"};
  administrator_ = gateway->target;
  name_ = future.name;
  chain.assume(std::move(future));
  return {};
}

result<std::vector<std::string>>
own_account::establish(settings& file, chain_view& chain, const std::string& instance,
                       std::span<const table_binding> planned) const {
  std::vector<std::string> notes(2);
  TALLYMESH_TRY(notes[0], grant(file, chain, planned));
  TALLYMESH_TRY(notes[1], register_copy(file, chain, instance, administrator_));
  std::erase(notes, "");
  return notes;
}

result<std::string> own_account::grant(settings& file, chain_view& chain,
                                       std::span<const table_binding> planned) const {
  if (!administrator_) return std::string();
  TALLYMESH_TRY(const auto needed, needed_scopes(file, chain, planned));
  auto scopes = present_scopes_.value_or(contracts::scope_set());
  std::vector<std::string> granted;
  for (const auto& scope : needed) {
    if (scopes.includes(scope)) continue;
    scopes.add(scope);
    granted.push_back(scope.to_text());
  }
  if (present_scopes_ && granted.empty()) return std::string();
  client::connection node(*administrator_);
  TALLYMESH_TRY(const auto receipt,
                perform(node, {"mesh", present_scopes_ ? "change_account" : "add_account",
                               json::object{{"name", name_},
                                            {present_scopes_ ? "grant_scopes" : "scopes",
                                             json_list(granted)}}}));
  if (!receipt.ok)
    return make_error(errc::refused, "cannot set up the account " + name_ + ": "
                                         + receipt.explanation()
                                         + "; choose an account with --as or --token");
  if (present_scopes_)
    return "the account " + chain.self.account + " has got the scopes " + joined(granted);
  TALLYMESH_TRY(const auto created, node.new_token(name_, {}));
  file.mesh.token = created.token;
  return "added the account " + chain.self.account
         + " for this synchronisation, with the scopes " + joined(granted);
}

} // namespace tallymesh::tally::sync
