// The certificate of an erasure. tools/tally/certificates/erasure.cpp verifies this format.
#include "actors/gateway/rest/forms.hpp"
#include "actors/runtime/tables/erasure_reader.hpp"
#include "contracts/builtin/erasure.hpp"
#include "contracts/execution/members.hpp"
#include "messages/results/erasure_place.hpp"

#include <boost/json/serialize.hpp>

namespace tallymesh::gateway::rest {

namespace {

using contracts::number_in, contracts::text_in;
using signer_list = node::erasure_reader::signer_list;

/// The erasure orders of an operation. Several accounts can use the same id, so we return the
/// orders of the author that the request names, or else those of the reader. Only if it names
/// no author and the reader has no orders do we return those of other accounts.
result<std::vector<value_map>> orders_of(const query_context& context,
                                         const operation_name& operation) {
  constexpr std::size_t max_orders = 100'000;
  const auto author = operation.author ? account_name(context.mesh(), *operation.author)
                                       : context.reader.full_name();
  row_query query{std::string(contracts::erasure::orders_table),
                  {condition::from_text("id", operation.id.hex())}};
  std::vector<value_map> own, others;
  do {
    TALLYMESH_TRY(auto page, list_rows(context, query));
    for (auto& row : page.rows) {
      const auto by = text_in(row.fields, "author") + "@" + text_in(row.fields, "node");
      (by == author ? own : others).push_back(std::move(row.fields));
    }
    if (operation.author || !own.empty()) others.clear();
    if (own.size() + others.size() > max_orders)
      return make_error(errc::too_large, "more than 100,000 erasures have this id");
    query.page.cursor = std::move(page.next);
  } while (!query.page.cursor->empty());
  auto orders = own.empty() ? std::move(others) : std::move(own);
  if (orders.empty()) return make_error(errc::not_found, "this operation erased nothing");
  // `row_key` is a required field, so an order lacks it only if it is hidden from the reader.
  if (std::ranges::any_of(orders, [](const auto& row) { return !find(row, "row_key"); }))
    return make_error(errc::forbidden,
                      "this account cannot see which row was erased; use the account that "
                      "ordered it, or one that can read the table");
  return orders;
}

bool is_next_order(const value_map& earlier, const value_map& later) {
  return number_in(earlier, "height") == number_in(later, "height")
         && number_in(earlier, "position") == number_in(later, "position")
         && number_in(earlier, "number") + 1 == number_in(later, "number");
}

class certificate_writer {
public:
  certificate_writer(const query_context& context, std::vector<handover> handovers)
      : chain_(context.node.chain), first_voters_(context.node.first_voter_set),
        handovers_(std::move(handovers)), reader_(context.node.ledger, context.rules) {}

  result<void> add(std::span<const value_map> orders, std::size_t index) {
    const auto& row = orders[index];
    const auto order = contracts::erasure::order_of(row);
    const auto list = contracts::raw_in<digest>(row, "signers");
    if (!lists_.contains(list)) {
      TALLYMESH_TRY(lists_[list], reader_.signers(row));
    }
    // The signatures also cover whether this is the first and the last order of its operation,
    // so that nobody can leave an order out of the certificate.
    const tallymesh::erasure_place place{
        number_in(row, "number"), index == 0 || !is_next_order(orders[index - 1], row),
        index + 1 == orders.size() || !is_next_order(row, orders[index + 1])};
    TALLYMESH_TRY(auto attestations, reader_.attestations(row));
    std::erase_if(attestations,
                  [&](const value_map& each) { return !is_valid(each, order, place, list); });
    TALLYMESH_CHECK(reader_.add_to(places_, order, lists_[list], attestations));
    erasures_.push_back(order_json(row, attestations));
    size_bytes_ += boost::json::serialize(erasures_.back()).size();
    if (size_bytes_ <= max_bytes) return {};
    return make_error(errc::too_large, "the certificate would be larger than 48 MiB");
  }

  /// Errors: unavailable, if the signers belong to an epoch whose handover is not stored yet,
  /// because the certificate could not prove them. That lasts for the few blocks between the
  /// sealing of an epoch and its handover.
  result<api::erasure_certificate> finish() && {
    const auto last_epoch =
        handovers_.empty() ? first_voters_.epoch : handovers_.back().next.epoch;
    boost::json::array lists;
    for (const auto& [id, list] : lists_) {
      if (list.epoch > last_epoch)
        return make_error(errc::unavailable, "a new epoch is beginning; ask again in a moment");
      lists.push_back({{"epoch", list.epoch}, {"nodes", list.text}});
    }
    const boost::json::object file{
        {"kind", "tallymesh erasure certificate"},
        {"chain", chain_.hex()},
        {"erasures", std::move(erasures_)},
        {"members",
         {{"handovers", write_handovers(handovers_)}, {"signers", std::move(lists)}}}};
    api::erasure_certificate answer{
        to_string(places_.outcome()), {}, boost::json::serialize(file) + "\n"};
    for (const auto& each : places_.places())
      answer.places.push_back(
          {to_string(each.kind), each.name, to_string(each.state), each.why});
    return answer;
  }

private:
  static constexpr std::size_t max_bytes = std::size_t{48} << 20;

  /// The chain stores an attestation without checking its signature, but one wrong signature
  /// would void the whole certificate. So we verify each, and leave out those that fail.
  bool is_valid(const value_map& attestation, const erasure& order,
                tallymesh::erasure_place place, const digest& list_id) const {
    const auto& list = lists_.at(list_id);
    const auto node =
        std::ranges::find(list.nodes, text_in(attestation, "by"), &signer_list::signer::name);
    place.places = text_in(attestation, "places");
    if (node == list.nodes.end() || !contracts::erasure::places_in(place.places)) return false;
    // A voter can have changed its link key since the list of signers was made, and then signs
    // with the new one. So we also accept the keys that later handovers name for it.
    std::set link_keys{node->key};
    for (const auto& each : handovers_)
      if (const auto* voter = each.next.find(node->number);
          voter != nullptr && each.next.epoch > list.epoch && was_voter(*node, list.epoch))
        link_keys.insert(voter->link_key);
    credentials keys;
    keys.domain = contracts::certificate_domain(chain_, list_id);
    keys.verify = [&](node_index, bytes_view message, const signature& signed_by) {
      return std::ranges::any_of(
          link_keys, [&](const auto& key) { return verify(key, message, signed_by); });
    };
    return check(order, node->number, contracts::raw_in<signature>(attestation, "signature"),
                 place.bind(keys));
  }

  bool was_voter(const signer_list::signer& node, std::int64_t epoch) const {
    for (const auto& each : handovers_)
      if (each.next.epoch == epoch) return each.next.find(node.number) != nullptr;
    return first_voters_.find(node.number) != nullptr;
  }

  static boost::json::object order_json(const value_map& row,
                                        std::span<const value_map> attestations) {
    boost::json::object order;
    for (const auto* name : {"node", "author", "table", "reason"})
      order[name] = text_in(row, name);
    for (const auto* name : {"id", "row_key", "reach", "signers"})
      order[name] = to_hex(*find(row, name)->as<bytes>());
    for (const auto* name : {"number", "height", "position", "ordered_ms"})
      order[name] = number_in(row, name);
    auto& nodes = order["nodes"].emplace_array();
    for (const auto& each : attestations)
      nodes.push_back({{"node", text_in(each, "by")},
                       {"signature", to_hex(*find(each, "signature")->as<bytes>())},
                       {"places", text_in(each, "places")}});
    return order;
  }

  const digest chain_;
  const voter_set& first_voters_;
  const std::vector<handover> handovers_;
  node::erasure_reader reader_;
  std::map<digest, signer_list> lists_;
  contracts::erasure::place_list places_;
  boost::json::array erasures_;
  std::size_t size_bytes_ = 0;
};

} // namespace

result<api::erasure_certificate> get_erasure(const call& handled) {
  TALLYMESH_TRY(const auto operation, operation_in(handled));
  const auto context = handled.context();
  TALLYMESH_TRY(const auto orders, orders_of(context, operation));
  TALLYMESH_TRY(auto handovers, context.node.ledger.blocks.handovers());
  certificate_writer writer(context, std::move(handovers));
  for (std::size_t i = 0; i < orders.size(); ++i) {
    TALLYMESH_CHECK(writer.add(orders, i));
  }
  return std::move(writer).finish();
}

} // namespace tallymesh::gateway::rest
