#include "contracts/comparison/comparison.hpp"

#include "contracts/rows/row_view.hpp"
#include "messages/encoding/encoding_archive.hpp"

#include <algorithm>
#include <array>
#include <sodium.h>

namespace tallymesh {

TALLYMESH_ENCODING(comparison::terms);
TALLYMESH_ENCODING(comparison::question);
TALLYMESH_ENCODING(comparison::answer);

} // namespace tallymesh

namespace tallymesh::comparison {

void total::add(const total& other) {
  rows += other.rows;
  sum.high += other.sum.high, sum.low += other.sum.low;
  more.high += other.more.high, more.low += other.more.low;
}

row_hasher::row_hasher(const terms& terms) : secret_(terms.secret), fields_(terms.fields) {
  for (const auto& [field, expected] : terms.where)
    where_.emplace_back(field, encode(expected));
}

/// SipHash with 128 bits. `key`: 16 bytes.
static fingerprint hash(bytes_view content, const std::uint8_t* key) {
  std::array<std::uint8_t, 16> raw;
  crypto_shorthash_siphashx24(raw.data(), content.data(), content.size(), key);
  return {read_little_endian<std::uint64_t>(raw.data()),
          read_little_endian<std::uint64_t>(raw.data() + 8)};
}

std::optional<fingerprint> row_hasher::operator()(bytes_view row) {
  // We hash the number of each compared field, followed by its value. The encoding of a value
  // contains its length, so no separator is needed. The row and `fields_` both ascend by name,
  // so one pass matches them.
  buffer_.clear();
  std::size_t number = 0, matched_conditions = 0;
  for (contracts::row_view::cursor at{contracts::row_view(row)}; at.at() != nullptr;
       at.next()) {
    const auto& [name, encoded] = *at.at();
    for (const auto& [field, expected] : where_)
      if (field == name && std::ranges::equal(expected, encoded)) ++matched_conditions;
    while (number < fields_.size() && fields_[number] < name)
      ++number;
    if (number == fields_.size() || fields_[number] != name) continue;
    buffer_.push_back(static_cast<std::uint8_t>(number));
    buffer_.insert(buffer_.end(), encoded.begin(), encoded.end());
  }
  if (matched_conditions < where_.size()) return std::nullopt;
  return hash(buffer_, secret_.data());
}

total row_hasher::total_of_last(const fingerprint& row) const {
  // The fingerprint has used the first half of the secret as its key.
  return {.rows = 1, .sum = row, .more = hash(buffer_, secret_.data() + secret_.size() / 2)};
}

responder::responder(const question& asked)
    : asked_(asked), hash_(asked.subject), sketch_(asked.first, asked.count) {}

std::optional<fingerprint> responder::add(bytes_view key, bytes_view row) {
  const auto print = hash_(row);
  if (!print) return print;
  out_.all.add(hash_.total_of_last(*print));
  sketch_.add(*print);
  if (asked_.wants_fingerprints) {
    out_.fingerprints.push_back(*print);
    held_ += sizeof *print;
  }
  if (!std::ranges::binary_search(asked_.wanted, print->high)) return print;
  out_.rows.push_back({{key.begin(), key.end()}, {row.begin(), row.end()}});
  held_ += key.size() + row.size();
  return print;
}

answer responder::finish(block_height height, std::string next) {
  out_.height = height;
  out_.symbols = sketch_.symbols();
  out_.next = std::move(next);
  return std::move(out_);
}

} // namespace tallymesh::comparison
