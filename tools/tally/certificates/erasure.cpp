#include "tools/tally/certificates/erasure.hpp"

#include "contracts/builtin/distribution.hpp"
#include "contracts/execution/erased_rows.hpp"
#include "messages/results/erasure_place.hpp"

#include <algorithm>
#include <sstream>

namespace tallymesh::tally {

namespace {

constexpr const char* erasure_kind = "tallymesh erasure certificate";
constexpr std::size_t max_erasures = 100'000;

json::object order_json(const json::value& row) {
  json::object out;
  for (const auto* text :
       {"id", "node", "author", "table", "row_key", "reason", "signers", "reach"})
    out[text] = text_at(row, text);
  for (const auto* number : {"number", "height", "position", "ordered_ms"})
    out[number] = number_at(row, number);
  return out;
}

json::value attestation_json(std::string_view node, const json::value& row) {
  json::object out{{"node", node}, {"signature", text_at(row, "signature")}};
  if (!text_at(row, "syncs").empty()) out["syncs"] = text_at(row, "syncs");
  return out;
}

/// Each line has a name. Unless it is done, `kept_mark` follows, or who has signed it off.
void add_syncs(const json::value& attestation, std::vector<erasing_sync>& syncs) {
  std::istringstream lines{std::string(text_at(attestation, "syncs"))};
  for (std::string line; std::getline(lines, line);) {
    const auto words = contracts::names_listed_in(line);
    if (words.empty()) continue;
    const bool is_done = words.size() == 1,
               keeps_values = !is_done && words.back() == contracts::distribution::kept_mark;
    erasing_sync sync{std::string(text_at(attestation, "node")), words.front(), is_done,
                      is_done || keeps_values ? "" : words.back(), keeps_values};
    // All nodes name those of a party that has moved or is suspended.
    const auto says_the_same = [&](const erasing_sync& x) {
      return x.name == sync.name && x.keeps_values == keeps_values
             && x.signed_off_by == sync.signed_off_by;
    };
    if (sync.is_of_node() || std::ranges::none_of(syncs, says_the_same))
      syncs.push_back(std::move(sync));
  }
}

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

/// Derived from the neighbours, so that signatures do not match if one of them is left out.
erasure_place place_in(std::span<const json::value> orders, std::size_t index) {
  const auto& order = orders[index];
  const auto is_sibling = [&](const json::value& earlier, const json::value& later) {
    return number_at(earlier, "height") == number_at(later, "height")
           && number_at(earlier, "position") == number_at(later, "position")
           && number_at(earlier, "number") < number_at(later, "number")
           && number_at(earlier, "number") + 1 == number_at(later, "number");
  };
  return {number_at(order, "number"), index == 0 || !is_sibling(orders[index - 1], order),
          index + 1 == orders.size() || !is_sibling(order, orders[index + 1])};
}

result<signer_list::signer> attester_of(const erasure& erasure, erasure_place place,
                                        const json::value& node, const signer_list& asked) {
  TALLYMESH_TRY(auto out, asked.signer_at(node));
  place.syncs = text_at(node, "syncs");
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
  auto out = order_json(order);
  auto& nodes = out["nodes"].emplace_array();
  for (const auto& each : list_at(order, "nodes"))
    nodes.push_back(attestation_json(text_at(each, "node"), each));
  return out;
}

result<proven_erasure> prove(const json::value& document, const erasure_place& place,
                             const signer_lists& lists) {
  TALLYMESH_TRY(const auto erasure, order_of(document));
  TALLYMESH_TRY(const auto asked, signers_of(document, lists));
  std::vector<signer_list::signer> all;
  for (const auto& each : list_at(document, "nodes")) {
    TALLYMESH_TRY(const auto signer, attester_of(erasure, place, each, *asked));
    if (std::ranges::count(all, signer.place, &signer_list::signer::place) > 0)
      return malformed_certificate("a node is named twice");
    all.push_back(signer);
  }
  proven_erasure out{erasure, {}, {}, {}};
  TALLYMESH_TRY(out.basis, asked->basis(all, erasure.height, erasure.time_ms));
  out.fields = erasure.fields;
  for (const auto& attestation : list_at(document, "nodes"))
    if (out.basis.counts(std::string(text_at(attestation, "node"))))
      add_syncs(attestation, out.syncs);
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
    TALLYMESH_TRY(const auto erasure, order_of(order));
    TALLYMESH_TRY(const auto asked, signers_of(order, lists));
    json::array nodes;
    for (const auto& each : attestations) {
      if (text_at(each, "node") != text_at(order, "node")
          || number_at(each, "number", -1) != number_at(order, "number", -2))
        continue;
      const auto node = attestation_json(text_at(each, "by"), each);
      if (attester_of(erasure, place_in(orders, all.size()), node, *asked))
        nodes.push_back(node);
    }
    out["nodes"] = std::move(nodes);
    all.push_back(std::move(out));
  }
  return file_json(anchor, std::move(all), members);
}

result<std::vector<proven_erasure>> unsigned_orders(const json::value& file,
                                                    const trust_anchor& anchor) {
  TALLYMESH_TRY(const auto lists, read_signers(*member(file, "members"), anchor));
  std::vector<proven_erasure> orders;
  for (const auto& entry : list_at(file, "erasures")) {
    TALLYMESH_TRY(orders.emplace_back().order, order_of(entry));
    TALLYMESH_TRY(const auto asked, signers_of(entry, lists));
    for (const auto& node : asked->nodes)
      orders.back().missing.push_back(node.name);
    orders.back().fields = contracts::names_listed_in(text_at(entry, "fields"));
  }
  return orders;
}

result<std::vector<proven_erasure>> check_certificate(const json::value& file,
                                                      const trust_anchor& anchor) {
  TALLYMESH_CHECK(check_heading(file, erasure_kind, anchor.mesh));
  const auto& all = list_at(file, "erasures");
  if (all.empty() || all.size() > max_erasures)
    return malformed_certificate("expected 1 to 100,000 erasures");
  const auto* members = member(file, "members");
  if (members == nullptr) return malformed_certificate("it has no members");
  TALLYMESH_TRY(const auto lists, read_signers(*members, anchor));
  std::vector<proven_erasure> out;
  json::array covered;
  std::set<std::pair<std::string, std::int64_t>> seen;
  std::set<std::string> used_lists;
  for (const auto& entry : all) {
    TALLYMESH_TRY(auto proven,
                  prove(entry, place_in({all.data(), all.size()}, out.size()), lists));
    if (!seen.emplace(proven.order.node, number_at(entry, "number")).second
        || (!out.empty() && proven.order.id != out[0].order.id))
      return malformed_certificate("expected the erasures of one operation, each once");
    out.push_back(std::move(proven));
    covered.push_back(signed_part(entry));
    used_lists.insert(text_at(entry, "signers"));
  }
  if (used_lists.size() != list_at(*members, "signers").size()
      || file_json(anchor, std::move(covered), *members) != file)
    return malformed_certificate("it has parts that no signature covers");
  return out;
}

} // namespace tallymesh::tally
