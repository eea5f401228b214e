#include "tools/tables/reconcile/local_rows.hpp"

#include "messages/base/keys.hpp"
#include "messages/encoding/encoding.hpp"

#include <algorithm>
#include <bitset>
#include <sodium.h>
#include <tuple>

namespace tallymesh::tally {

local_rows::local_rows(const contracts::table& table, const comparison::terms& terms)
    : table_(table), hash_(terms) {
  random_bytes(secret_);
}

/// The chain stores no entry for a missing value, so nulls must not count in the fingerprint.
static bytes encode_present(value_map row) {
  std::erase_if(row, [](const auto& each) { return each.second.is_null(); });
  return encode(row);
}

std::optional<comparison::fingerprint> local_rows::hash(const value_map& row) {
  return hash_(encode_present(row));
}

result<void, contracts::refusal> local_rows::add(std::size_t line, const value_map& row) {
  TALLYMESH_TRY(const auto key, contracts::key_of(table_, row));
  add(line, key, encode_present(row));
  return {};
}

void local_rows::add(std::size_t line, bytes_view key, bytes_view row) {
  local_row entry{0, {}, static_cast<std::uint32_t>(line)};
  std::array<std::uint8_t, 8> hashed;
  crypto_shorthash(hashed.data(), key.data(), key.size(), secret_.data());
  std::copy_n(hashed.data(), sizeof entry.key, reinterpret_cast<std::uint8_t*>(&entry.key));
  // A row that --where does not select has no fingerprint, and is left out.
  if (const auto fingerprint = hash_(row)) {
    entry.row = *fingerprint;
    rows_.push_back(entry);
    all_.add(hash_.total_of_last(*fingerprint));
  }
}

void local_rows::finish() {
  std::sort(rows_.begin(), rows_.end(), [](const local_row& a, const local_row& b) {
    return std::tie(a.key, a.line) < std::tie(b.key, b.line);
  });
  // Rows with one key are now together, by line. `unique` keeps the first, and passes each of
  // the others as `b`.
  const auto end = std::unique(rows_.begin(), rows_.end(), [&](const auto& a, const auto& b) {
    if (a.key == b.key) repeated_.push_back(b.line);
    return a.key == b.key;
  });
  rows_.erase(end, rows_.end());
  std::sort(repeated_.begin(), repeated_.end());
}

std::vector<comparison::coded_symbol> local_rows::symbols(std::uint32_t first,
                                                          std::uint32_t count) const {
  comparison::set_sketch sketch(first, count);
  for (const auto& each : rows_)
    sketch.add(each.row);
  return sketch.symbols();
}

std::vector<comparison::fingerprint> local_rows::fingerprints() const {
  std::vector<comparison::fingerprint> all;
  all.reserve(rows_.size());
  for (const auto& each : rows_)
    all.push_back(each.row);
  std::sort(all.begin(), all.end());
  return all;
}

std::vector<std::size_t>
local_rows::lines_of(const std::vector<comparison::fingerprint>& some) const {
  std::bitset<65536> maybe; // a Bloom filter with one hash, which saves most searches
  for (const auto& each : some)
    maybe.set(each.low % maybe.size());
  std::vector<std::size_t> lines;
  for (const auto& each : rows_)
    if (maybe[each.row.low % maybe.size()]
        && std::binary_search(some.begin(), some.end(), each.row))
      lines.push_back(each.line);
  std::sort(lines.begin(), lines.end());
  return lines;
}

} // namespace tallymesh::tally
