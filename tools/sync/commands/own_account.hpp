// The account of a synchronisation. When an administrator writes its file, it gets an account
// of its own, with only the scopes that its tables need. One thread.
//
// The token is kept in a file beside the settings, so it should not be the administrator's.
// It takes two steps, because the scopes follow from the plan, and the plan from the account.
// `prepare` lets the command plan as the future account with wide scopes. `establish` changes
// the chain only afterwards, when the command is about to write its file.
#pragma once

#include "tools/sync/chain.hpp"
#include "tools/sync/model/binding.hpp"
#include "tools/sync/model/settings.hpp"

namespace tallymesh::tally::sync {

class own_account {
public:
  /// Does nothing unless `administrator` names an administrator of the party for which `chain`
  /// acts. Otherwise, `chain` then plans for the account that the file will have. Nothing
  /// changes on the chain. `new_name`: what to name the account after; empty if the file has
  /// one already.
  result<void> prepare(const gateway_options& administrator, const std::string& new_name,
                       chain_view& chain);

  /// Adds the account or grants the missing scopes, puts a new token into `file`, and registers
  /// the copy. Returns notes for the user. `instance`: see register_copy. `planned`: if known,
  /// it tells which fields are shared. Errors: refused, and those of a connection.
  result<std::vector<std::string>> establish(settings& file, chain_view& chain,
                                             const std::string& instance,
                                             std::span<const table_binding> planned = {}) const;

private:
  result<std::string> grant(settings& file, chain_view& chain,
                            std::span<const table_binding> planned) const;

  std::optional<client::http_target> administrator_;
  std::string name_;
  std::optional<contracts::scope_set> present_scopes_; ///< none if the account is new
};

} // namespace tallymesh::tally::sync
