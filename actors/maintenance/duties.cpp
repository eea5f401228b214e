#include "actors/maintenance/advance_changes.hpp"
#include "actors/maintenance/anchoring.hpp"
#include "actors/maintenance/certifying.hpp"
#include "actors/maintenance/checkpointing.hpp"
#include "actors/maintenance/confirm_deliveries.hpp"
#include "actors/maintenance/converting.hpp"
#include "actors/maintenance/erasing.hpp"
#include "actors/maintenance/keeping_keys.hpp"
#include "actors/maintenance/retiring.hpp"
#include "actors/maintenance/taking_part.hpp"
#include "actors/maintenance/verify_proposals.hpp"
#include "actors/maintenance/voiding_tokens.hpp"
#include "contracts/execution/members.hpp"

namespace tallymesh::maintenance {

std::vector<duty> duties_of(node::context& context) {
  // A conversion must resume before `erasing` looks, whose rewrite would replace its copy.
  return {taking_part(context),
          confirm_deliveries(),
          converting(context),
          erasing(context),
          certifying(),
          verify_proposals(),
          publishing_keys(),
          surveying_keys(context),
          advance_changes(),
          voiding_tokens(),
          anchoring(context),
          checkpointing(context),
          retiring()};
}

credentials signer_for(const node::context& context, const value_map& order) {
  const auto signers = contracts::raw_in<digest>(order, "signers");
  return ed25519_credentials(context.self(),
                             contracts::certificate_domain(context.genesis().chain, signers),
                             context.link_key, {});
}

} // namespace tallymesh::maintenance
