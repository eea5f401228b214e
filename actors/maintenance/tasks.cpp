#include "actors/maintenance/attestations/anchoring.hpp"
#include "actors/maintenance/attestations/certifying.hpp"
#include "actors/maintenance/attestations/confirm_deliveries.hpp"
#include "actors/maintenance/attestations/expire_transactions.hpp"
#include "actors/maintenance/attestations/report_copies.hpp"
#include "actors/maintenance/keys/keeping_keys.hpp"
#include "actors/maintenance/keys/taking_part.hpp"
#include "actors/maintenance/keys/voiding_tokens.hpp"
#include "actors/maintenance/proposals/advance_changes.hpp"
#include "actors/maintenance/proposals/verify_proposals.hpp"
#include "actors/maintenance/stores/background.hpp"
#include "actors/maintenance/stores/checkpointing.hpp"
#include "actors/maintenance/stores/retiring.hpp"
#include "contracts/execution/members.hpp"

namespace tallymesh::maintenance {

std::vector<task> tasks_of(node::context& context) {
  return {
      taking_part(context),  confirm_deliveries(),  background_work(context), certifying(),
      verify_proposals(),    publishing_keys(),     surveying_keys(context),  advance_changes(),
      voiding_tokens(),      anchoring(context),    checkpointing(context),   retiring(),
      expire_transactions(), report_copies(context)};
}

credentials signer_for(const node::context& context, const value_map& order) {
  const auto signers = contracts::raw_in<digest>(order, "signers");
  return ed25519_credentials(context.self(),
                             contracts::certificate_domain(context.genesis().chain, signers),
                             context.link_key, {});
}

} // namespace tallymesh::maintenance
