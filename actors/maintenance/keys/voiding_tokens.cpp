#include "actors/maintenance/keys/voiding_tokens.hpp"

#include "configs/tokens.hpp"
#include "contracts/builtin/mesh/accounts.hpp"

namespace tallymesh::maintenance {

static result<std::vector<pending_operation>> unrecorded_tokens(const node::context& context,
                                                                std::size_t limit) {
  std::vector<pending_operation> all;
  const auto tokens = configs::token_list::load(context.config.gateway.tokens_file);
  if (!tokens) return all; // the gateway reports it
  for (const auto& each : tokens->void_tokens()) {
    if (all.size() == limit) break;
    TALLYMESH_TRY(const bool is_recorded, context.is_token_void(each.fingerprint));
    if (is_recorded) continue;
    all.push_back({"mesh",
                   "void_token",
                   {{"digest", value(to_bytes(each.fingerprint))}},
                   "token " + to_hex(each.fingerprint)});
  }
  return all;
}

task voiding_tokens() {
  return {.name = "void tokens",
          .tables = {std::string(contracts::accounts::void_tokens_table)},
          .run = unrecorded_tokens};
}

} // namespace tallymesh::maintenance
