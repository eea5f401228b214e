#include "tools/tally/commands/audit/erasure_certificate.hpp"

#include "contracts/rows/row.hpp"
#include "tools/common/operations.hpp"
#include "tools/tables/source/rows.hpp"
#include "tools/tally/certificates/erasure.hpp"
#include "tools/tally/commands/audit/verify.hpp"

#include <boost/endian/conversion.hpp>
#include <iostream>

namespace tallymesh::tally {

namespace {

using contracts::erasure::place_state;

json::object json_of_erasure(const proven_erasure& proven) {
  const auto& order = proven.order;
  json::object out{{"operation", order.id.hex()},
                   {"table", order.table},
                   {"row_key", to_hex(order.key)},
                   {"reason", order.reason},
                   {"ordered_by", order.author + "@" + order.node},
                   {"height", order.height}};
  if (order.is_earlier_key) out["earlier_key"] = true;
  if (!order.fields.empty()) out["anonymised"] = json::value_from(order.fields);
  if (!order.spared.empty()) out["spared_rows"] = order.spared.size();
  if (proven.basis) proven.basis->add_to(out);
  return out;
}

json::object json_of_certificate(const erasure_certificate& certificate) {
  json::array places, erasures;
  for (const auto& each : certificate.places.places())
    places.push_back({{"kind", to_string(each.kind)},
                      {"name", each.name},
                      {"state", to_string(each.state)},
                      {"why", each.why}});
  for (const auto& each : certificate.erasures)
    erasures.push_back(json_of_erasure(each));
  return {{"verdict", to_string(certificate.places.outcome())},
          {"operation", certificate.erasures.front().order.id.hex()},
          {"limit", contracts::erasure::standing_limit},
          {"places", std::move(places)},
          {"erasures", std::move(erasures)}};
}

/// Guesses the parts of an encoded key, such as ` (text "P-17")`. A certificate does not have
/// the types of the key, so we recognise only texts and numbers that are not negative, and a
/// decimal lacks its point. Returns an empty text if the key has anything else.
std::string reading_of(bytes_view key) {
  constexpr std::uint8_t sign_bit = 0x80; // no text begins with it
  std::vector<std::string> parts;
  while (!key.empty()) {
    // A number has eight bytes, big-endian and with the sign bit inverted. So it begins with
    // 0x80 if it is from 0 to 2^56 - 1. A text ends with a zero byte.
    if (key.front() == sign_bit && key.size() >= sizeof(std::uint64_t)) {
      parts.push_back("digits " + std::to_string(boost::endian::load_big_u56(key.data() + 1)));
      key = key.subspan(sizeof(std::uint64_t));
      continue;
    }
    const std::string text(key.begin(), std::ranges::find(key, 0));
    if (text.empty() || text.size() == key.size() || printable(valid_utf8(text)) != text)
      return "";
    parts.push_back("text " + json::serialize(json::string(text)));
    key = key.subspan(text.size() + 1);
  }
  return " (" + joined(parts) + ")";
}

void print_erasure(const proven_erasure& proven) {
  const auto& order = proven.order;
  std::vector<std::vector<cell>> lines{
      {"operation", order.id.hex()},
      {"table", order.table},
      {order.is_earlier_key ? "earlier key (encoded)" : "key (encoded)",
       to_hex(order.key) + reading_of(order.key)}};
  if (!order.fields.empty()) lines.push_back({"row stays without", joined(order.fields)});
  if (!order.spared.empty())
    lines.push_back({"spared rows", std::to_string(order.spared.size())});
  for (const auto& omitted : order.omitted)
    lines.push_back(
        {"omitted keys", std::to_string(omitted.count) + " of "
                             + (omitted.owner.empty() ? "further owners" : omitted.owner)});
  lines.push_back({"reason", order.reason});
  lines.push_back({"ordered by", order.author + "@" + order.node + " at height "
                                     + std::to_string(order.height) + ", "
                                     + time_text(order.time_ms)});
  if (proven.basis)
    proven.basis->add_to(lines);
  else
    lines.push_back({"proven", cell("nothing, because no voter has signed yet", colour::red)});
  print_table(std::cout, {{"what"}, {"value"}}, lines);
  std::cout << '\n';
}

void print_certificate(const erasure_certificate& certificate) {
  std::ranges::for_each(certificate.erasures, print_erasure);
  const auto& places = certificate.places;
  std::vector<std::vector<cell>> lines;
  const auto state_cell = [](const auto& place) -> cell {
    if (place.state == place_state::erased) return cell("has erased it", colour::green);
    if (place.state == place_state::waiting) return cell("has not confirmed yet", colour::red);
    return cell("may still have it" + (place.why.empty() ? "" : ": " + place.why),
                colour::yellow);
  };
  for (const auto& each : places.places())
    lines.push_back({title_of(each), state_cell(each)});
  print_table(std::cout, {{"place"}, {"state"}}, lines);
  std::cout << "\nno certificate covers " << contracts::erasure::standing_limit << '\n';
  const auto waiting = places.names(place_state::waiting),
             excepted = places.names(place_state::excepted);
  std::string summary = "complete";
  if (!waiting.empty())
    summary = "waiting for " + waiting;
  else if (!excepted.empty())
    summary = "complete except for " + excepted;
  std::cout << printable(summary) << '\n';
}

exit_code show_checked(const result<erasure_certificate>& certificate, const invocation& args) {
  using enum contracts::erasure::verdict;
  if (!certificate) return report_absence(certificate.error());
  if (args.json())
    print_json(json_of_certificate(*certificate));
  else
    print_certificate(*certificate);
  const auto outcome = certificate->places.outcome();
  if (outcome == complete) return exit_code::ok;
  return outcome == complete_except ? exit_code::partial : exit_code::differs;
}

result<erasure_certificate> check_certificate_text(const std::string& text,
                                                   const trust_anchor& anchor) {
  TALLYMESH_TRY(const auto file, parse_json(text));
  // Parsing drops all but one of the members with the same name. A person could then read a
  // forged member in the file, while we verify the genuine one.
  if (json::serialize(file) + "\n" != text)
    return malformed_certificate("its text was changed");
  return check_certificate(file, anchor);
}

/// Checks that the certificate is the one that the user has asked for. A faulty node could
/// answer with that of another operation, or could have ordered another erasure under this id.
result<void> check_covers_request(client::connection& client,
                                  const std::vector<proven_erasure>& all,
                                  const certificate_request& request) {
  if (all[0].order.id != operation_id::from_hex(request.operation))
    return wrong_answer("its certificate is for operation " + all[0].order.id.hex());
  if (request.table.empty()) return {};
  std::optional<bytes> key;
  if (!request.key.empty()) {
    TALLYMESH_TRY(const auto name, table_name::from_text(request.table));
    TALLYMESH_TRY(const auto contract, contract_in_force(client, name.contract));
    const auto* table = contract.find_table(name.table);
    if (table == nullptr)
      return make_error(errc::bad_config, "there is no table " + request.table);
    TALLYMESH_TRY(key, contracts::key_from_text(*table, table->key, key_parts(request.key)));
  }
  // An operation also has an order for each earlier key of the row. Such an order erases only
  // the history of that row, so it does not show that the key was erased. The exception is the
  // first order: if the user has named a key that the row has left, all orders are for earlier
  // keys, and that for the named key comes first (`erase_departed_row` in
  // contracts/builtin/erasure.cpp).
  for (const auto& each : all)
    if (each.order.table == request.table && (!each.order.is_earlier_key || &each == all.data())
        && (!key || each.order.key == *key))
      return {};
  return make_error(errc::conflict, "the certificate of this operation does not cover "
                                        + request.table + (key ? " " + request.key : ""));
}

result<erasure_certificate> fetch_certificate(client::connection& client,
                                              const certificate_request& request,
                                              const trust_anchor& anchor) {
  TALLYMESH_TRY(const auto answer, client.erasure(request.operation));
  TALLYMESH_TRY(auto certificate, check_certificate_text(answer.certificate, anchor));
  TALLYMESH_CHECK(check_covers_request(client, certificate.erasures, request));
  // No signature names a copy before all copies of its node have confirmed. So that the user
  // still sees which ones are awaited, we add them from the unsigned part of the answer, but
  // never as erased.
  for (const auto& each : answer.places)
    if (const auto kind = contracts::erasure::place_kind_named(each.kind);
        kind && kind != contracts::erasure::place_kind::node && each.state != "erased")
      certificate.places.add_awaited(
          {*kind, each.name,
           each.state == "waiting" ? place_state::waiting : place_state::excepted, each.why});
  // A certificate with an erasure that no voter has signed proves nothing about it, so it is
  // not saved.
  const auto is_signed = [](const proven_erasure& each) { return each.basis.has_value(); };
  if (!request.to.empty() && std::ranges::all_of(certificate.erasures, is_signed))
    TALLYMESH_CHECK(write_certificate(request.to, answer.certificate));
  return certificate;
}

void print_advice_on_waiting(client::connection& client,
                             const erasure_certificate& certificate) {
  bool awaits_copy = false;
  for (const auto& each : certificate.places.places()) {
    if (each.state != place_state::waiting || each.kind == contracts::erasure::place_kind::node)
      continue;
    std::cout << printable("next: see `tally sync status` at " + each.name
                           + "; if it is gone, its administrator runs `tally copy end "
                           + each.name + "`")
              << '\n';
    awaits_copy = true;
  }
  if (awaits_copy) return;
  if (const auto answer = client.why()) // only administrators may ask
    for (const auto& each : answer->findings)
      if (each.code.starts_with("erasure_") && !each.node.empty())
        std::cout << printable(each.node + " " + each.what) << '\n';
  std::cout << "the nodes continue by themselves; `why` in their `tally shell` shows how far "
               "they are\n";
}

} // namespace

exit_code verify_erasure(const std::string& text, const trust_anchor& anchor,
                         const invocation& args) {
  return show_checked(check_certificate_text(text, anchor), args);
}

exit_code show_erasure(const certificate_request& request, const gateway_options& where,
                       const trust_anchor& anchor, const invocation& args) {
  if (!operation_id::from_hex(request.operation))
    return report(make_error(errc::bad_config, "the operation id "
                                                   + request.operation.substr(0, 80)
                                                   + " is not 32 hexadecimal characters"));
  const auto at = find_gateway(where);
  if (!at) return report(at.error());
  client::connection client(at->target);
  const auto certificate = fetch_certificate(client, request, anchor);
  const auto code = show_checked(certificate, args);
  if (certificate && code == exit_code::differs && !args.json())
    print_advice_on_waiting(client, *certificate);
  return code;
}

} // namespace tallymesh::tally
