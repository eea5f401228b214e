#include "tools/tally/reconcile/table_snapshot.hpp"

#include <algorithm>

namespace tallymesh::tally {

result<block_height>
read_snapshot(http_client& client, const std::string& table, std::optional<block_height> height,
              const std::function<result<void>(const table_page&)>& visit) {
  constexpr std::chrono::milliseconds patience{60'000};
  const auto path = "/v1/tables/" + url_encoded(table) + "/snapshot";
  auto query = height ? "?at=" + std::to_string(*height) : std::string();
  for (;;) {
    TALLYMESH_TRY(const auto answer,
                  client.send({http_method::get, path + query, "", "", patience}));
    if (answer.status != 200) return refusal(client.target(), answer);
    TALLYMESH_TRY(const auto page, decode<table_page>(as_bytes(answer.body)));
    TALLYMESH_CHECK(visit(page));
    if (page.next.empty()) return page.height;
    query = "?at=" + std::to_string(page.height) + "&after=" + url_encoded(page.next);
  }
}

bool hidden_parts::is_partly_hidden(std::string_view field) const {
  return std::ranges::count(in_rows_of_others, field) > 0;
}

bool hidden_parts::is_always_visible(std::string_view field) const {
  return !is_partly_hidden(field) && std::ranges::count(in_all_rows, field) == 0;
}

result<hidden_parts> hidden_parts_of(http_client& client, const contracts::table& table) {
  hidden_parts out;
  if (table.hidden.empty() && !contracts::author_may_read(table)) return out;
  TALLYMESH_TRY(const auto session, get_json(client, "/v1/session"));
  const auto name = text_at(session, "name"), home = text_at(session, "home");
  const contracts::actor reader{
      name, home,
      contracts::tier_named(text_at(session, "tier")).value_or(contracts::tier::service)};
  out.has_hidden_rows = !contracts::may_read(table, reader);
  for (const auto& [number, readers] : table.hidden)
    if (contracts::is_hidden(table, number, reader, true))
      out.in_all_rows.push_back(table.fields[number].name);
    else if (!out.has_hidden_rows && contracts::is_hidden(table, number, reader, false))
      out.in_rows_of_others.push_back(table.fields[number].name);
  return out;
}

} // namespace tallymesh::tally
