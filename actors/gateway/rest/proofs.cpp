// Proofs of operations and rows.
#include "actors/gateway/rest/forms.hpp"
#include "messages/text/json_fields.hpp"

namespace tallymesh::gateway::rest {

static result<response> proof_response(const result<std::string>& proof) {
  if (!proof) return proof.error();
  json_response out;
  out.begin_object().field("proof", *proof).end_object();
  return out.finish();
}

result<response> get_operation_proof(const call& handled) {
  TALLYMESH_TRY(const auto id, operation_id_in(handled));
  TALLYMESH_TRY(const auto author, author_in(handled));
  return proof_response(prove_operation(handled.context(), id, author));
}

result<response> get_row_proof(const call& handled) {
  return proof_response(prove_row(handled.context(), row_in(handled)));
}

result<response> post_proofs(const call& handled) {
  constexpr std::size_t max_body_bytes = 64 * max_proven_operations;
  if (handled.request.body.size() > max_body_bytes)
    return make_error(errc::too_large, "ask for at most "
                                           + std::to_string(max_proven_operations)
                                           + " operations at once");
  TALLYMESH_TRY(const auto given, text::parse_json(handled.request.body));
  std::vector<operation_id> ids;
  for (const auto& each : text::list_at(given, "ids")) {
    const auto id =
        operation_id::from_hex(each.is_string() ? std::string_view(each.get_string()) : "");
    if (!id) return make_error(errc::malformed, "an id must have 32 hexadecimal characters");
    ids.push_back(*id);
  }
  return proof_response(prove_own_operations(handled.context(), ids));
}

} // namespace tallymesh::gateway::rest
