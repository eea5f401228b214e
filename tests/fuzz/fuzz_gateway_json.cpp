// Input of the gateway: operations as JSON, URLs and cursors. Everything that is accepted must
// have a canonical encoding.
#include "actors/gateway/backend/cursor.hpp"
#include "actors/gateway/routes.hpp"
#include "actors/gateway/routing/router.hpp"
#include "messages/encoding/encoding.hpp"
#include "messages/protocol/row_set.hpp"

using namespace tallymesh;
using namespace tallymesh::gateway;

namespace {

constexpr char source[] = R"(
local all = { "level1" }
return { contract = "c", version = 1, tables = {
  t = { key = {"k", "n"},
        fields = { k = text{max=20}, n = int64{}, o = optional(one_of{"x", "y"}), d = optional(decimal{scale=3}),
                   b = optional(bytes{max=8}), f = optional(bool{}), t = optional(date), u = optional(datetime), m = optional(int64{min=-5, max=5}) },
        index = { {"n"} }, read = all, store = all, delete = { party_in("k") } } },
  actions = { a = { may = all, run = function() end,
                    params = { l = list{ record{ n = int64, m = optional(list{ date, max=2 }) }, max=3 } } } } })";

const std::vector<contracts::contract>& contract_list() {
  static const std::vector<contracts::contract> all = [] {
    initialise_crypto();
    auto parsed = contracts::parse(source, "c.lua");
    TALLYMESH_INVARIANT(parsed.has_value());
    return std::vector<contracts::contract>{*parsed};
  }();
  return all;
}

void try_operation(std::string_view text) {
  static const principal author{
      .name = "a", .party = "hq", .scopes = contracts::scope_set::all()};
  const auto find = [](std::string_view name) {
    return name == "c" ? &contract_list().front() : nullptr;
  };
  static contracts::operation_reader reader({find, author, 0, {}, 1'700'000'000'000});
  const auto read = reader.read_json(text).content;
  if (!read) return TALLYMESH_INVARIANT(!read.error().context.empty());
  const auto& op = *read;
  const auto raw = encode(op);
  TALLYMESH_INVARIANT(raw.size() <= limits::max_operation_bytes);
  const auto again = decode<operation>(raw);
  TALLYMESH_INVARIANT(again.has_value() && encode(*again) == raw);
  TALLYMESH_INVARIANT(op.author == "a" && steps_of(op).at(0).contract == "c");
  TALLYMESH_INVARIANT(is_row_set(op) == row_set_of(op.action, op.arguments).has_value());
  // The answer must be valid JSON.
  std::string body;
  text::json_out(body).typed(op.arguments.decoded());
  TALLYMESH_INVARIANT(is_utf8(body));
}

void try_target(std::string_view text) {
  static const auto routes = make_routes(nullptr, {});
  if (const auto found = match_route(routes, "GET", text).parameters) {
    for (const auto& each : found->path)
      TALLYMESH_INVARIANT(is_utf8(each));
    for (const auto& each : found->key)
      TALLYMESH_INVARIANT(is_utf8(each));
    for (const auto& [name, argument] : found->query)
      TALLYMESH_INVARIANT(is_utf8(name + argument));
    (void)found->number("limit", 1, 1, 1000);
  }
}

void try_cursor(std::string_view text) {
  if (const auto raw = from_base64url(text)) TALLYMESH_INVARIANT(to_base64url(*raw) == text);
  TALLYMESH_INVARIANT(!read_cursor({}, text, {}));
}

} // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view text(reinterpret_cast<const char*>(data), size);
  if (text.starts_with('/'))
    try_target(text);
  else
    try_operation(text);
  try_cursor(text);
  return 0;
}
