// Proofs of operations and rows.
#include "actors/gateway/rest/forms.hpp"

namespace tallymesh::gateway::rest {

static result<api::proof_text> proof_response(result<std::string> proof) {
  if (!proof) return proof.error();
  return api::proof_text{std::move(*proof)};
}

result<api::proof_text> get_operation_proof(const call& handled) {
  TALLYMESH_TRY(const auto name, operation_in(handled));
  return proof_response(prove_operation(handled.context(), name));
}

result<api::proof_text> get_row_proof(const call& handled) {
  return proof_response(prove_row(handled.context(), row_in(handled)));
}

result<api::proof_text> post_proofs(const call& handled, api::proof_request request) {
  std::vector<operation_id> ids;
  // The ids have the type hex<16>, so they were checked when the body was read.
  for (const auto& id : request.ids)
    ids.push_back(*operation_id::from_hex(id));
  return proof_response(prove_own_operations(handled.context(), ids));
}

} // namespace tallymesh::gateway::rest
