// The keys of encrypted fields, and disclosures of single values.
#include "actors/gateway/encryption/key_management.hpp"
#include "actors/gateway/rest/forms.hpp"

#include <algorithm>

namespace tallymesh::gateway::rest {

namespace {

constexpr std::size_t max_surveyed_pages = 500;

result<share_page> share_page_for(const call& handled) {
  TALLYMESH_TRY(const bool repeats, handled.flag("all"));
  return plan_sharing(handled.context(), {handled.path[0], repeats, handled.find("after")});
}

api::share_page published_plan(const share_page& page) {
  api::share_page out{.reader_key = page.reader_key.hex(), .next = if_set(page.next)};
  for (const auto& key : page.keys)
    out.keys.push_back({key.field, {key.owners}, key.can_share});
  return out;
}

result<void> check_shared(const submission_result& shared) {
  for (const auto& each : shared.operations) {
    if (each.state == operation_state::refused) return each.refusal;
    if (!each.receipt)
      return make_error(errc::unavailable, "the mesh makes no progress; share the keys again");
    if (!each.receipt->ok())
      return make_error(errc::conflict, "a key was refused ("
                                            + std::string(to_string(each.receipt->result))
                                            + "), perhaps because the reader has changed; look "
                                              "at the plan again");
  }
  return {};
}

api::disclosure published_disclosure(const backend& node, const disclosure& shown) {
  return {{.chain = node.chain.hex(),
           .table = shown.row.table,
           .key = shown.row.key,
           .field = shown.field,
           .height = shown.height,
           .value_key = to_hex(shown.value_key)},
          {shown.clear},
          shown.time_ms};
}

} // namespace

result<api::key_survey> get_encryption(const call& handled) {
  const auto context = handled.context();
  node::key_survey survey(context.rules);
  for (std::size_t pages = 0;; ++pages) {
    if (pages == max_surveyed_pages)
      return make_error(errc::too_large, "there are too many keys to count them now; `why` has "
                                         "what needs attention");
    TALLYMESH_TRY(const bool has_more, survey.advance(context.node.ledger));
    if (!has_more) break;
  }
  api::key_survey out;
  for (const auto& field : survey.reports()) {
    out.fields.push_back({.field = field.field, .keys = field.keys, .lost = field.lost});
    for (const auto& node : field.nodes)
      out.fields.back().nodes.push_back(
          {.node = node.node, .held = node.held, .alone = node.alone, .missing = node.missing});
  }
  node::key_directory directory(context.node.ledger, *context.rules);
  for (node_index i = 0; i < context.mesh().parties.size(); ++i) {
    if (!context.mesh().parties[i].keeps_node()) continue;
    TALLYMESH_TRY(const auto* published, directory.published_by(i));
    out.nodes.push_back(
        {context.mesh().parties[i].name,
         if_set(published->valid.empty() ? "" : published->valid.front().hex())});
  }
  return out;
}

result<api::share_page> get_share_plan(const call& handled) {
  TALLYMESH_TRY(const auto page, share_page_for(handled));
  return published_plan(page);
}

result<void> post_share(const call_ptr& handled, const callback<api::share_page>& respond) {
  TALLYMESH_TRY(auto page, share_page_for(*handled));
  // The client repeats the reader's public key from the plan that it has seen. If the reader
  // has published another one since, we must not share the data keys with that one unasked.
  if (handled->find("reader_key") != page.reader_key.hex())
    return make_error(errc::conflict,
                      "reader_key must be the key that the reader has now; look "
                      "at the plan again");
  std::vector<contracts::checked_operation> operations;
  for (auto& each : page.operations)
    operations.push_back({std::move(each)});
  handled->api.submit(handled->caller, std::move(operations), {},
                      respond.after<submission_result>(
                          [answer = published_plan(page)](
                              const submission_result& shared) -> result<api::share_page> {
                            TALLYMESH_CHECK(check_shared(shared));
                            return answer;
                          }));
  return {};
}

result<api::disclosure> get_disclosure(const call& handled) {
  TALLYMESH_TRY(const auto height, height_in(handled));
  TALLYMESH_TRY(const auto disclosed,
                disclose_value(handled.context(), row_in(handled),
                               handled.find("field").value_or(""), height));
  return published_disclosure(handled.api.node, disclosed);
}

result<api::disclosure> check_disclosure(const call& handled, api::disclosure_claim claim) {
  if (claim.height < 1 || claim.height > INT64_MAX)
    return make_error(errc::malformed, "/height must be that of a block");
  if (claim.chain != handled.api.node.chain.hex())
    return error{errc::not_found, "this disclosure is from another mesh", "mismatch"};
  disclosure claimed{{std::move(claim.table), std::move(claim.key)}, std::move(claim.field)};
  claimed.height = claim.height;
  // `value_key` has the type hex<32>, so it was checked when the body was read.
  std::ranges::copy(*from_hex(claim.value_key), claimed.value_key.begin());
  TALLYMESH_TRY(const auto opened, open_disclosure(handled.context(), std::move(claimed)));
  return published_disclosure(handled.api.node, opened);
}

} // namespace tallymesh::gateway::rest
