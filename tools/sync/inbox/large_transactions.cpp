#include "tools/sync/inbox/large_transactions.hpp"

namespace tallymesh::tally::sync {

/// With the author, so that nobody ends the transaction of another account.
static std::string transaction_name(const std::string& author, const std::string& id) {
  return hash(digest_kind::record, as_bytes(author + " " + id)).hex().substr(0, 32);
}

std::set<std::string> awaited_by(const chain_event& event) {
  if (!event.part_of) return {};
  return {transaction_name(event.author, *event.part_of)};
}

result<ended_transactions> ended_by(local_database& local,
                                    std::span<const chain_event> events) {
  ended_transactions ended;
  for (const auto& event : events)
    if (event.table == transaction_ends_table && event.kind == "change")
      ended.names.insert(transaction_name(event.author, text_at(event.after.json, "id")));
  if (ended.names.empty()) return ended;
  TALLYMESH_TRY(const auto waiting, local.select("incomplete_transactions"));
  std::set<std::string> transactions;
  for (const auto& row : waiting)
    for (const auto& name : words_in(row["awaited"]))
      if (ended.names.contains(name)) transactions.insert(row["transaction_id"]);
  TALLYMESH_CHECK(in_parts(transactions, [&](const auto& part) -> result<void> {
    TALLYMESH_TRY(const auto rows,
                  local.select("inbox_keys_of_transactions",
                               {{"transactions", local.sql().text_list(part)}}));
    for (const auto& row : rows)
      ended.keys.insert(row_key::from_text(row["row_key"]));
    return {};
  }));
  return ended;
}

std::vector<row_key>
ended_transactions::release(std::map<row_key, std::set<std::string>>& waiting) const {
  std::set<std::string> concerned;
  for (const auto& [key, awaited] : waiting)
    for (const auto& name : awaited)
      if (names.contains(name)) concerned.insert(name);
  std::vector<row_key> freed;
  for (const auto& name : concerned) {
    std::set<std::string> rest;
    for (const auto& [key, awaited] : waiting)
      if (awaited.contains(name)) rest.insert(awaited.begin(), awaited.end());
    rest.erase(name);
    for (auto& [key, awaited] : waiting) {
      if (!awaited.contains(name)) continue;
      awaited = rest;
      if (rest.empty()) freed.push_back(key);
    }
  }
  return freed;
}

std::optional<row_key> key_of(const table_binding& binding, const json::value& key) {
  const auto values = typed_key(*binding.declared, key);
  auto encoded = values ? row_key_of(*binding.declared, *values) : values.error();
  return encoded ? std::optional(std::move(*encoded)) : std::nullopt;
}

void waiting_rows::follow(const plan& planned, std::span<const chain_event> events,
                          std::uint64_t height) {
  constexpr std::size_t max_bytes = 256 << 20, overhead_bytes = 200;
  height_ = height;
  for (const auto& event : events) {
    const auto* binding =
        event.part_of || !rows_.empty() ? planned.receiver_of(event.table) : nullptr;
    const auto key = binding != nullptr ? key_of(*binding, event.key.json) : std::nullopt;
    if (!key) continue;
    const bool waits = rows_.erase(*key) > 0 || event.part_of;
    if (!waits || !event.after.json.is_object() || size_bytes_ > max_bytes) continue;
    size_bytes_ += overhead_bytes + (rows_[*key] = json::serialize(event.after.json)).size();
  }
}

std::optional<json::value> waiting_rows::find(const row_key& key, std::uint64_t height) const {
  const auto found = rows_.find(key);
  if (found == rows_.end() || height != height_) return std::nullopt;
  return parse_json(found->second).value();
}

} // namespace tallymesh::tally::sync
