#include "tools/tally/certificates/erasure.hpp"

#include "messages/results/erasure_place.hpp"

#include <algorithm>

namespace tallymesh::tally {

namespace {

constexpr const char* erasure_kind = "tallymesh erasure certificate";
constexpr std::size_t max_erasures = 100'000;

result<erasure> order_of(const json::value& document) {
  erasure out;
  const auto id = operation_id::from_hex(text_at(document, "id"));
  const auto key = from_hex(text_at(document, "row_key"));
  const auto height = number_at(document, "height", -1),
             position = number_at(document, "position", -1);
  if (!id || !key || height < 0 || position < 0 || position > UINT32_MAX)
    return malformed_certificate("an erasure has no id, row_key, height or position");
  out.id = *id;
  out.node = text_at(document, "node");
  out.author = text_at(document, "author");
  out.table = text_at(document, "table");
  out.key = *key;
  out.reason = text_at(document, "reason");
  out.height = static_cast<block_height>(height);
  out.position = static_cast<std::uint32_t>(position);
  out.time_ms = number_at(document, "ordered_ms");
  const auto encoded = from_hex(text_at(document, "reach"));
  auto reach = decode<erasure_reach>(encoded ? *encoded : bytes());
  if (!reach) return malformed_certificate("an erasure has no valid reach");
  static_cast<erasure_reach&>(out) = std::move(*reach);
  return out;
}

result<const signer_list*> signers_of(const json::value& order, const signer_lists& lists) {
  const auto at = lists.find(text_at(order, "signers"));
  if (at == lists.end()) return malformed_certificate("an erasure has no list of signers");
  return &at->second;
}

/// Each signature says whether its erasure is the first or the last of its operation. The file
/// does not store these flags; we derive them from the neighbouring entries. If someone leaves
/// out an erasure, the entry beside the gap becomes a first or last one, and its signatures no
/// longer match.
erasure_place place_in(std::span<const json::value> orders, std::size_t index) {
  const auto& order = orders[index];
  // The comparison with < comes first, so that adding 1 to a forged number cannot overflow.
  const auto is_sibling = [&](const json::value& earlier, const json::value& later) {
    return number_at(earlier, "height") == number_at(later, "height")
           && number_at(earlier, "position") == number_at(later, "position")
           && number_at(earlier, "number") < number_at(later, "number")
           && number_at(earlier, "number") + 1 == number_at(later, "number");
  };
  const bool is_first = index == 0 || !is_sibling(orders[index - 1], order);
  const bool is_last = index + 1 == orders.size() || !is_sibling(order, orders[index + 1]);
  return {number_at(order, "number"), is_first, is_last};
}

/// Verifies one entry of an order's "nodes". `place` is a copy, because each node signs it with
/// its own list of places.
result<signer_list::signer> attester_of(const erasure& erasure, erasure_place place,
                                        const json::value& node, const signer_list& asked) {
  TALLYMESH_TRY(auto out, asked.signer_at(node));
  place.places = text_at(node, "places");
  TALLYMESH_CHECK(asked.check(
      out, [&](node_index signer, const signature& signature, const credentials& keys) {
        return tallymesh::check(erasure, signer, signature, place.bind(keys));
      }));
  return out;
}

json::value file_json(const trust_anchor& anchor, json::array erasures,
                      const json::value& members) {
  json::array lists;
  for (const auto& each : list_at(members, "signers"))
    lists.push_back({{"epoch", number_at(each, "epoch")}, {"nodes", text_at(each, "nodes")}});
  return {{"kind", erasure_kind},
          {"chain", anchor.mesh.chain.hex()},
          {"erasures", std::move(erasures)},
          {"members",
           {{"handovers", text_at(members, "handovers")}, {"signers", std::move(lists)}}}};
}

/// Only the members that signatures cover.
json::value signed_part(const json::value& order) {
  json::object out;
  for (const auto* text :
       {"id", "node", "author", "table", "row_key", "reach", "reason", "signers"})
    out[text] = text_at(order, text);
  for (const auto* number : {"number", "height", "position", "ordered_ms"})
    out[number] = number_at(order, number);
  auto& nodes = out["nodes"].emplace_array();
  for (const auto& each : list_at(order, "nodes"))
    nodes.push_back({{"node", text_at(each, "node")},
                     {"signature", text_at(each, "signature")},
                     {"places", text_at(each, "places")}});
  return out;
}

/// Checks the signatures of one order, and adds what they say.
result<void> add_proven(const json::value& document, const erasure_place& place,
                        const signer_lists& lists, erasure_certificate& out) {
  TALLYMESH_TRY(const auto erasure, order_of(document));
  TALLYMESH_TRY(const auto asked, signers_of(document, lists));
  std::vector<signer_list::signer> all;
  contracts::erasure::attested_places attested;
  for (const auto& each : list_at(document, "nodes")) {
    TALLYMESH_TRY(all.emplace_back(), attester_of(erasure, place, each, *asked));
    auto places = contracts::erasure::places_in(text_at(each, "places"));
    if (!places) return malformed_certificate("a node has signed no valid list of places");
    if (!attested.emplace(text_at(each, "node"), std::move(*places)).second)
      return malformed_certificate("a node is named twice");
  }
  // The error not_found means that no voter has signed yet. Such a certificate is valid, but it
  // proves nothing: no attestation counts, so all nodes are still awaited.
  const auto basis = asked->basis(all, erasure.height, erasure.time_ms);
  if (!basis && basis.error().code != errc::not_found) return basis.error();
  std::erase_if(attested,
                [&](const auto& each) { return !basis || !basis->counts(each.first); });
  std::vector<std::string> names;
  for (const auto& each : asked->nodes)
    names.push_back(each.name);
  out.places.add_order(erasure, names, attested);
  out.erasures.push_back({erasure, basis ? std::optional(*basis) : std::nullopt});
  return {};
}

} // namespace

result<erasure_certificate> check_certificate(const json::value& file,
                                              const trust_anchor& anchor) {
  TALLYMESH_CHECK(check_heading(file, erasure_kind, anchor.mesh));
  const auto& all = list_at(file, "erasures");
  if (all.empty() || all.size() > max_erasures)
    return malformed_certificate("expected 1 to 100,000 erasures");
  const auto* members = member(file, "members");
  if (members == nullptr) return malformed_certificate("it has no members");
  TALLYMESH_TRY(const auto lists, read_signers(*members, anchor));
  erasure_certificate out;
  json::array covered;
  std::set<std::pair<std::string, std::int64_t>> seen;
  std::set<std::string> used_lists;
  for (const auto& entry : all) {
    // `covered` has an element for each earlier entry, so its size is the index of this one.
    TALLYMESH_CHECK(
        add_proven(entry, place_in({all.data(), all.size()}, covered.size()), lists, out));
    const auto& order = out.erasures.back().order;
    if (!seen.emplace(order.node, number_at(entry, "number")).second
        || order.id != out.erasures.front().order.id)
      return malformed_certificate("expected the erasures of one operation, each once");
    covered.push_back(signed_part(entry));
    used_lists.insert(text_at(entry, "signers"));
  }
  // A reader would believe whatever a valid certificate says, so it must have nothing unsigned.
  // We build the file again from the signed members, and compare. That would still accept a
  // list of signers that no erasure uses, so we also count the lists.
  if (used_lists.size() != list_at(*members, "signers").size()
      || file_json(anchor, std::move(covered), *members) != file)
    return malformed_certificate("it has parts that no signature covers");
  return out;
}

} // namespace tallymesh::tally
