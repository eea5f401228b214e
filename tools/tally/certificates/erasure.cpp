#include "tools/tally/certificates/erasure.hpp"

#include <algorithm>

namespace tallymesh::tally {

namespace {

constexpr const char* erasure_kind = "tallymesh erasure certificate";
constexpr std::size_t most_erasures = 100'000;

json::object order_json(const json::value& row) {
  json::object out;
  for (const auto* text : {"id", "node", "author", "table", "row_key", "reason", "signers"})
    out[text] = text_at(row, text);
  for (const auto* number : {"height", "position", "ordered_ms"})
    out[number] = number_at(row, number);
  return out;
}

result<erasure> order_of(const json::value& x) {
  erasure out;
  const auto id = operation_id::from_hex(text_at(x, "id"));
  const auto key = from_hex(text_at(x, "row_key"));
  const auto height = number_at(x, "height", -1), position = number_at(x, "position", -1);
  if (!id || !key || height < 0 || position < 0 || position > UINT32_MAX)
    return malformed_certificate("an erasure has no id, row_key, height or position");
  out.id = *id;
  out.node = text_at(x, "node");
  out.author = text_at(x, "author");
  out.table = text_at(x, "table");
  out.key = *key;
  out.reason = text_at(x, "reason");
  out.height = static_cast<block_height>(height);
  out.position = static_cast<std::uint32_t>(position);
  out.time_ms = number_at(x, "ordered_ms");
  return out;
}

result<const signer_list*> signers_of(const json::value& order, const signer_lists& lists) {
  const auto at = lists.find(text_at(order, "signers"));
  if (at == lists.end()) return malformed_certificate("an erasure has no list of signers");
  return &at->second;
}

result<signer_list::signer> attester_of(const erasure& what, const json::value& node,
                                        const signer_list& asked) {
  TALLYMESH_TRY(auto out, asked.signer_at(node));
  TALLYMESH_CHECK(
      asked.check(out, [&](const auto&... by) { return tallymesh::check(what, by...); }));
  return out;
}

result<proven_erasure> prove(const json::value& x, const signer_lists& lists) {
  TALLYMESH_TRY(const auto what, order_of(x));
  TALLYMESH_TRY(const auto asked, signers_of(x, lists));
  std::vector<signer_list::signer> all;
  for (const auto& each : list_at(x, "nodes")) {
    TALLYMESH_TRY(const auto by, attester_of(what, each, *asked));
    if (std::ranges::count(all, by.place, &signer_list::signer::place) > 0)
      return malformed_certificate("a node is named twice");
    all.push_back(by);
  }
  proven_erasure out{what, {}, {}, {}};
  TALLYMESH_TRY(out.basis, asked->basis(all, what.height, what.time_ms));
  for (const auto& each : asked->nodes)
    (out.basis.counts(each.name) ? out.erased_by : out.missing).push_back(each.name);
  return out;
}

} // namespace

result<json::value> certificate_of(const trust_anchor& anchor, const json::value& members,
                                   const std::vector<json::value>& orders,
                                   const std::vector<json::value>& attestations) {
  if (orders.empty()) return make_error(errc::not_found, "this operation erased nothing");
  TALLYMESH_TRY(const auto lists, read_signers(members, anchor));
  json::array all;
  for (const auto& order : orders) {
    auto out = order_json(order);
    TALLYMESH_TRY(const auto what, order_of(order));
    TALLYMESH_TRY(const auto asked, signers_of(order, lists));
    json::array nodes;
    for (const auto& each : attestations) {
      if (text_at(each, "node") != text_at(order, "node")
          || number_at(each, "number", -1) != number_at(order, "number", -2))
        continue;
      const json::value node{{"node", text_at(each, "by")},
                             {"signature", text_at(each, "signature")},
                             {"attested_ms", number_at(each, "attested_ms")}};
      if (attester_of(what, node, *asked)) nodes.push_back(node);
    }
    out["nodes"] = std::move(nodes);
    all.push_back(std::move(out));
  }
  return json::value{{"kind", erasure_kind},
                     {"chain", anchor.mesh.chain.hex()},
                     {"erasures", std::move(all)},
                     {"members", members}};
}

result<std::vector<proven_erasure>> check_certificate(const json::value& file,
                                                      const trust_anchor& anchor) {
  TALLYMESH_CHECK(check_heading(file, erasure_kind, anchor.mesh));
  const auto& all = list_at(file, "erasures");
  if (all.empty() || all.size() > most_erasures)
    return malformed_certificate("expected 1 to 100,000 erasures");
  const auto* members = member(file, "members");
  if (members == nullptr) return malformed_certificate("it has no members");
  TALLYMESH_TRY(const auto lists, read_signers(*members, anchor));
  std::vector<proven_erasure> out;
  for (const auto& each : all) {
    TALLYMESH_TRY(auto proven, prove(each, lists));
    out.push_back(std::move(proven));
  }
  return out;
}

} // namespace tallymesh::tally
