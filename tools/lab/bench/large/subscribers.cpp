#include "tools/lab/bench/large/subscribers.hpp"

#include "tools/lab/bench/records.hpp"

namespace tallymesh::tally::bench {

subscriber::subscriber(std::uint64_t number) {
  constexpr const char* plans[] = {"prepaid", "basic", "family", "business"};
  const auto random = scramble(number);
  id = std::to_string(460'000'000'000'000 + number);
  phone = std::to_string(13'000'000'000 + random % 7'000'000'000);
  province = std::to_string(11 + (random >> 34) % 31);
  plan = plans[random >> 62];
  balance = std::to_string((random >> 42) % 100'000);
}

std::string subscriber::to_json() const {
  return R"({"id":")" + id + R"(","phone":")" + phone + R"(","province":")" + province
         + R"(","plan":")" + plan + R"(","balance":)" + balance + "}";
}

subscriber_write::subscriber_write(std::uint64_t number, std::uint64_t rows)
    : is_insert(scramble(number) >> 63), row(rows + number) {
  // Steady writes use only odd rows. The tasks update and erase even ones, so the two never
  // meet. A new key is that of an odd row with a suffix, and so sorts right behind it.
  row.id = subscriber(scramble(~number) % (rows / 2) * 2 + 1).id;
  if (is_insert) row.id += "-" + std::to_string(number);
}

bool is_inserted_key(const std::string& id) { return id.find('-') != id.npos; }

std::set<std::string> keys_to_update(std::size_t client, std::size_t clients,
                                     std::uint64_t request, std::uint64_t rows) {
  std::set<std::string> keys;
  for (auto i = 1000 * request; i < 1000 * (request + 1); ++i)
    // Counting only even rows, client c gets those whose position is c modulo `clients`.
    keys.insert(subscriber(2 * (scramble(i) % (rows / 2 / clients) * clients + client)).id);
  return keys;
}

std::string key_to_read(std::uint64_t request, std::uint64_t rows) {
  return subscriber(scramble(request) % rows).id;
}

std::set<std::string> keys_to_erase(std::uint64_t rows) {
  const auto count = std::min<std::uint64_t>(1000, rows / 10);
  std::set<std::string> keys;
  for (std::uint64_t i = 0; i < count; ++i)
    keys.insert(subscriber(i * (rows / 2) / count * 2).id);
  return keys;
}

std::string subscriber_contract::source() const {
  std::string text = R"(local everyone = { "level1" }
return {
  contract = "crm", version = )"
                     + std::to_string(version) + R"(,
  tables = {
    subscribers = {
      key = { "id" },
      read = everyone, store = everyone, erase = everyone,
      fields = {
        id = text{max=32}, phone = text{max=20}, province = text{max=2}, balance = int64,
        plan = one_of{"prepaid", "basic", "family", "business"},
)";
  if (has_email) text += "        email = optional(text{max=64}),\n";
  text += "      },\n";
  if (!indexed_field.empty()) text += "      index = { {\"" + indexed_field + "\"} },\n";
  if (migrates)
    text += "      migrate = { from = " + std::to_string(version - 1) + R"(, row = function(old)
        return { id = old.id, phone = ")"
            + country_code + R"(" .. old.phone, province = old.province,
                 plan = old.plan, balance = old.balance }
      end },
)";
  return text + "    },\n  },\n}\n";
}

} // namespace tallymesh::tally::bench
