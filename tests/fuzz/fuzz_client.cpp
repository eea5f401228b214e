// What a node sends to the client library, and URLs. Where a stream of events is cut into
// pieces makes no difference.
#include "tools/client/event_parser.hpp"
#include "tools/client/http_client.hpp"

using namespace tallymesh::client;
namespace api = tallymesh::api;

/// What was read can be written and read again.
template <class Body>
static void check_round_trip(const json::value& tree) {
  if (const auto body = api::from_json<Body>(tree))
    TALLYMESH_INVARIANT(api::parse<Body>(api::to_json(*body)).has_value());
}

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view input(reinterpret_cast<const char*>(data), size);
  if (const auto target = http_target::from_url(input))
    TALLYMESH_INVARIANT(target->url().find_first_of(" \r\n") == std::string::npos);

  const auto whole = event_parser().feed(input);
  if (!whole) return 0;
  event_parser parser;
  std::size_t count = 0;
  for (std::size_t at = 0; at < size; at += 3) {
    const auto events = parser.feed(input.substr(at, 3)).value();
    for (const auto& each : events) {
      const auto& expected = whole->at(count++);
      TALLYMESH_INVARIANT(each.id == expected.id && each.kind == expected.kind);
      check_round_trip<api::result_line>(each.data.json);
      check_round_trip<api::change_event>(each.data.json);
      check_round_trip<api::row_page>(each.data.json);
      check_round_trip<api::table_list>(each.data.json);
      check_round_trip<api::sync_report>(each.data.json);
    }
  }
  TALLYMESH_INVARIANT(count == whole->size());
  return 0;
}
