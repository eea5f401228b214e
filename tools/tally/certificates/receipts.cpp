#include "tools/tally/certificates/receipts.hpp"

#include "messages/results/action_result.hpp"
#include "messages/text/json_out.hpp"

namespace tallymesh::tally {

namespace {

/// S38.4: voters can keep their keys after their epoch, and sign invented blocks. So we refuse
/// a proof that lies after the end of its signers' epoch, by a recovery or by a handover that
/// the anchor has. Returns whether that end is known.
result<bool> check_epoch_end(const proofs::proof& proof, const trust_anchor& anchor) {
  const auto epoch = proof.head.epoch;
  if (const auto* plan = find_plan(anchor.mesh.recoveries, epoch)) {
    if (const auto& entry = proof.block.entry;
        entry.height <= plan->base_height() && entry.time_ms <= plan->block->content.time_ms)
      return true;
    return make_error(errc::conflict, "void proof: the recovery " + plan->fingerprint()
                                          + " has given up its block");
  }
  // The proof has the handovers up to the epoch of its signers. If the anchor has more, the
  // next one of these is the handover that has ended this epoch.
  if (anchor.handovers.size() <= proof.handovers.size()) return false;
  const auto& last = anchor.handovers[proof.handovers.size()].proof.blocks[0]->content;
  if (proof.head.height <= last.height && proof.block.entry.time_ms <= last.time_ms)
    return true;
  return make_error(errc::conflict, "invalid proof: the voters of epoch "
                                        + std::to_string(epoch)
                                        + " have signed it, but this epoch had ended before");
}

result<json::value> fields_as_json(const value_map& fields) {
  std::string text;
  text::json_out(text).typed(fields);
  return parse_json(text);
}

result<json::value> encoded_fields_as_json(bytes_view encoded) {
  TALLYMESH_TRY(const auto fields, decode_row(encoded));
  return fields_as_json(fields);
}

result<json::value> details_as_json(const proofs::shown_details& details) {
  TALLYMESH_TRY(auto events, events_as_json(details));
  return json::value{{"detail", details.detail},
                     {"step", details.step},
                     {"gas", details.gas},
                     {"events", std::move(events)}};
}

result<json::value> operation_as_json(const proofs::operation_proof& proof) {
  const auto& facts = proof.facts;
  json::object out{{"id", facts.id.hex()},
                   {"position", facts.position},
                   {"author", author_name(facts)},
                   {"author_key", nullptr},
                   {"result", to_string(facts.result)},
                   {"ok", receipt{.result = facts.result}.ok()},
                   {"request", nullptr},
                   {"details", nullptr},
                   {"changes_withheld", facts.changes - proof.changes.size()}};
  if (facts.author_key) out["author_key"] = facts.author_key->hex();
  if (const auto* request = std::get_if<proofs::shown_request>(&proof.request)) {
    TALLYMESH_TRY(auto arguments, encoded_fields_as_json(request->arguments));
    out["request"] = {{"contract", request->contract},
                      {"action", request->action},
                      {"arguments", std::move(arguments)}};
  }
  if (const auto* details = std::get_if<proofs::shown_details>(&proof.details)) {
    TALLYMESH_TRY(out["details"], details_as_json(*details));
  }
  auto& changes = out["changes"].emplace_array();
  for (const auto& each : proof.changes) {
    TALLYMESH_TRY(auto row, each.row ? encoded_fields_as_json(*each.row) : json::value());
    changes.push_back(
        {{"table", each.table}, {"row_key", to_hex(each.key)}, {"row", std::move(row)}});
    if (const auto& origin = each.migration)
      changes.back().as_object()["migration"] = json::object{
          {"contract", origin->contract},
          {"version", origin->version},
          {"proposal", origin->proposal},
          {"values_author", origin->values.author.name + "@" + origin->author_party},
          {"values_height", origin->values.place.height}};
  }
  return json::value(std::move(out));
}

} // namespace

result<proven_block> check_proof(std::string_view text, const trust_anchor& anchor) {
  const auto& mesh = anchor.mesh;
  const proofs::trust_root root{mesh.chain, mesh.first_voter_set(), mesh.recoveries};
  TALLYMESH_TRY(auto proof, proofs::verify_proof(text, root));
  TALLYMESH_TRY(auto trusted, confirm_handovers(proof.handovers, anchor, "proof"));
  TALLYMESH_TRY(const bool has_ended, check_epoch_end(proof, anchor));
  const auto epoch = "epoch " + std::to_string(proof.head.epoch);
  trusted.push_back(has_ended
                        ? "that no quorum has kept its vote keys after " + epoch + " ended"
                        : "that " + epoch + " had not ended (a newer trust file shows this)");
  const auto& signers = proof.handovers.empty() ? root.first : proof.handovers.back().next;
  TALLYMESH_CHECK(check_voter_count(signers, anchor, "proof", trusted));
  proof_basis basis{
      signers.epoch,     signers.voters.size(), signers.validators(mesh.chain).quorum(), {}, {},
      std::move(trusted)};
  for (const auto& each : proof.head.signatures)
    basis.proven.push_back(signers.find(each.first)->name);
  return proven_block{std::move(proof.block), std::move(basis)};
}

result<std::string> fetch_proof(std::chrono::seconds limit,
                                const std::function<result<api::proof_text>()>& ask) {
  result<api::proof_text> answer;
  poll_until(limit, std::chrono::milliseconds(25), [&] {
    answer = ask();
    return answer || answer.error().reason != "not_signed";
  });
  if (!answer) return answer.error();
  return answer->proof;
}

std::string author_name(const proofs::operation_facts& facts) {
  return facts.author.name + "@" + facts.author_party;
}

result<json::array> events_as_json(const proofs::shown_details& details) {
  TALLYMESH_TRY(const auto events, details.decoded_events());
  json::array out;
  for (const auto& each : emitted_events(events)) {
    TALLYMESH_TRY(auto fields, fields_as_json(each.fields));
    out.push_back({{"name", each.name}, {"what", std::move(fields)}});
  }
  return out;
}

result<json::value> as_json(const proven_block& proven) {
  const auto& entry = proven.content.entry;
  json::object out{
      {"height", entry.height}, {"block", entry.block.hex()}, {"time_ms", entry.time_ms}};
  json::array operations;
  for (const auto& each : proven.content.operations) {
    TALLYMESH_TRY(auto operation, operation_as_json(each));
    operations.push_back(std::move(operation));
  }
  out["operations"] = std::move(operations);
  proven.basis.add_to(out);
  return json::value(std::move(out));
}

} // namespace tallymesh::tally
