// SOAP messages of unknown clients. A message becomes a valid operation or query, or a refusal.
#include "actors/gateway/soap/adapter.hpp"
#include "actors/gateway/soap/answers.hpp"
#include "actors/gateway/soap/translation.hpp"
#include "contracts/json/json_in.hpp"
#include "messages/encoding/encoding.hpp"

using namespace tallymesh;
using namespace tallymesh::gateway;

namespace {

constexpr char source[] = R"(
local all = { "level1" }
return { contract = "c", version = 1, tables = {
  t = { key = {"k", "n"},
        fields = { k = text{max=20}, n = int64{}, d = optional(decimal{scale=3}), b = optional(bytes{max=8}),
                   f = optional(bool{}), t = optional(date), u = optional(datetime) },
        index = { {"n"} }, read = all, store = all, delete = all } },
  actions = { a = { may = all, params = { k = text{max=20}, u = optional(datetime),
                                         l = optional(list{ record{ n = int64 }, max=2 }) }, run = function() end } } })";

const contracts::contract_set& known_contracts() {
  static const auto all = [] {
    initialise_crypto();
    auto parsed = contracts::parse(source, "c.lua");
    TALLYMESH_INVARIANT(parsed.has_value());
    const auto made = contracts::contract_set::make({}, {{*parsed, source, nullptr}});
    TALLYMESH_INVARIANT(made.has_value());
    return *made;
  }();
  return *all;
}

} // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const auto& rules = known_contracts();
  const auto* contract = rules.find_contract("c");
  request request;
  request.content_type = "text/xml";
  request.body.assign(reinterpret_cast<const char*>(data), size);
  (void)soap::token_of(request);
  const auto received = soap::message::read(request);
  const auto translated =
      received ? soap::translate(*received, *contract, rules) : received.error();
  if (!translated) {
    TALLYMESH_INVARIANT(!translated.error().context.empty());
    TALLYMESH_INVARIANT(
        text::parse_xml(soap::fault_answer(translated.error(), false, "c").body));
    return 0;
  }
  if (const auto* query = std::get_if<row_query>(&*translated))
    for (const auto& each : query->conditions)
      TALLYMESH_INVARIANT(is_utf8(each.field + each.text));
  const auto* unchecked = std::get_if<contracts::unchecked_operation>(&*translated);
  if (unchecked == nullptr) return 0;
  static const principal author{
      .name = "a", .party = "hq", .scopes = contracts::scope_set::all()};
  const contracts::operation_reader reader(
      {[&](auto) { return contract; }, author, 0, {}, 1'700'000'000'000, true});
  if (const auto checked = reader.check(*unchecked).content)
    TALLYMESH_INVARIANT(decode<operation>(encode(*checked)));
  return 0;
}
