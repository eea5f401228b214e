// The keys of encrypted fields, and disclosures of single values.
#include "actors/gateway/encryption/custody.hpp"
#include "actors/gateway/rest/forms.hpp"
#include "messages/text/json_fields.hpp"

#include <algorithm>

namespace tallymesh::gateway::rest {

namespace {

constexpr std::size_t max_surveyed_pages = 500, max_disclosure_bytes = 2 * 1024 * 1024;

result<share_page> share_page_for(const call& handled) {
  TALLYMESH_TRY(const bool repeats, handled.flag("all"));
  return plan_sharing(handled.context(), {handled.path[0], repeats, handled.find("after")});
}

response share_response(const share_page& page) {
  json_response out;
  out.begin_object().field("reader_key", page.reader_key.hex()).key("keys").begin_array();
  for (const auto& each : page.keys) {
    out.begin_object().field("field", each.field).key("scope").typed(each.owners);
    out.field("can_share", each.can_share).end_object();
  }
  out.end_array().text_or_null("next", page.next).end_object();
  return out.finish();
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

response disclosure_response(const backend& node, const disclosure& shown) {
  json_response out;
  out.begin_object().field("chain", node.chain.hex()).field("table", shown.row.table);
  write_texts(out, "key", shown.row.key);
  out.field("field", shown.field).key("value").typed(shown.clear);
  out.field("height", shown.height).field("time_ms", shown.time_ms);
  out.field("value_key", to_hex(shown.value_key)).end_object();
  return out.finish();
}

result<disclosure> disclosure_in(const call& handled) {
  if (handled.request.body.size() > max_disclosure_bytes)
    return make_error(errc::too_large, "a disclosure has at most 2 MiB");
  TALLYMESH_TRY(const auto given, text::parse_json(handled.request.body));
  disclosure claimed{{text::text_at(given, "table"), {}}, text::text_at(given, "field")};
  for (const auto& each : text::list_at(given, "key"))
    claimed.row.key.emplace_back(each.is_string() ? std::string_view(each.get_string()) : "");
  const auto height = text::number_at(given, "height");
  const auto key = from_hex(text::text_at(given, "value_key"));
  if (height < 1 || !key || key->size() != claimed.value_key.size())
    return make_error(errc::malformed,
                      "a disclosure needs chain, table, key, field, height and value_key");
  if (text::text_at(given, "chain") != handled.api.node.chain.hex())
    return error{errc::not_found, "this disclosure is from another mesh", "mismatch"};
  claimed.height = static_cast<block_height>(height);
  std::ranges::copy(*key, claimed.value_key.begin());
  return claimed;
}

} // namespace

result<response> get_encryption(const call& handled) {
  const auto context = handled.context();
  node::key_survey survey(context.rules);
  for (std::size_t pages = 0;; ++pages) {
    if (pages == max_surveyed_pages)
      return make_error(errc::too_large, "there are too many keys to count them now; `why` has "
                                         "what needs attention");
    TALLYMESH_TRY(const bool has_more, survey.advance(context.node.ledger));
    if (!has_more) break;
  }
  json_response out;
  out.begin_object().key("fields").begin_array();
  for (const auto& field : survey.reports()) {
    out.begin_object().field("field", field.field).field("keys", field.keys);
    out.field("lost", field.lost).key("nodes").begin_array();
    for (const auto& each : field.nodes) {
      out.begin_object().field("node", each.node).field("held", each.held);
      out.field("alone", each.alone).field("missing", each.missing).end_object();
    }
    out.end_array().end_object();
  }
  out.end_array().key("nodes").begin_array();
  node::key_directory directory(context.node.ledger, *context.rules);
  for (node_index i = 0; i < context.mesh().nodes.size(); ++i) {
    if (!context.mesh().nodes[i].is_staying()) continue;
    TALLYMESH_TRY(const auto* published, directory.published_by(i));
    out.begin_object().field("node", context.mesh().nodes[i].name);
    out.text_or_null("key", published->valid.empty() ? "" : published->valid.front().hex());
    out.end_object();
  }
  out.end_array().end_object();
  return out.finish();
}

result<response> get_share_plan(const call& handled) {
  TALLYMESH_TRY(const auto page, share_page_for(handled));
  return share_response(page);
}

result<void> post_share(const call_ptr& handled, const responder& respond) {
  TALLYMESH_TRY(auto page, share_page_for(*handled));
  if (handled->find("reader_key") != page.reader_key.hex())
    return make_error(errc::conflict,
                      "reader_key must be the key that the reader has now; look "
                      "at the plan again");
  std::vector<contracts::checked_operation> operations;
  for (auto& each : page.operations)
    operations.push_back({std::move(each)});
  handled->api.submit(
      handled->caller, std::move(operations), {},
      respond.after<submission_result>(
          [answer = share_response(page)](const submission_result& shared) -> result<response> {
            TALLYMESH_CHECK(check_shared(shared));
            return answer;
          }));
  return {};
}

result<response> get_disclosure(const call& handled) {
  TALLYMESH_TRY(const auto height, height_in(handled));
  TALLYMESH_TRY(const auto made, disclose_value(handled.context(), row_in(handled),
                                                handled.find("field").value_or(""), height));
  return disclosure_response(handled.api.node, made);
}

result<response> check_disclosure(const call& handled) {
  TALLYMESH_TRY(auto claimed, disclosure_in(handled));
  TALLYMESH_TRY(const auto opened, open_disclosure(handled.context(), std::move(claimed)));
  return disclosure_response(handled.api.node, opened);
}

} // namespace tallymesh::gateway::rest
