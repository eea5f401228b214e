// Digests of 256 bits: BLAKE2b or SHA-256, see README.md. The kind of data is hashed too, so a
// block and a batch with the same bytes have different digests. Value types; any thread.
#pragma once

#include "messages/base/bytes.hpp"

#include <array>
#include <compare>
#include <cstring>

namespace tallymesh {

struct digest {
  std::array<std::uint8_t, 32> raw{};

  bool is_zero() const;
  std::string hex() const { return to_hex(raw); }
  std::string short_hex() const { return hex().substr(0, 12); }
  /// 128 bits in groups of four digits, for people to compare.
  std::string fingerprint() const;
  template <class Archive>
  void serialize(Archive& a) {
    a(raw);
  }
  auto operator<=>(const digest&) const = default;
};

enum class digest_kind {
  genesis,
  batch,
  block,
  execution,
  write_set,
  table,
  contract,
  record,
  author,
  arguments,
  row,
  erasure,
  event,
  request,
  consistency,
  voter_set,
  origin_signature,
  checkpoint,
  salt
};

/// Random bytes that are hashed with some content, and erased with it. The digest that remains
/// then confirms no guess of the content (README.md, "Erasure").
using content_salt = std::array<std::uint8_t, 16>;

digest hash(digest_kind kind, bytes_view raw);

/// Hashes several parts, each preceded by its length. Never equals the hash of other parts or
/// of a single byte string.
digest hash(digest_kind kind, std::initializer_list<bytes_view> parts);

/// Without a kind, for formats that others define.
digest plain_sha256(bytes_view raw);

/// For unordered containers. A digest is uniformly distributed, so its first word is enough.
struct digest_hash {
  std::size_t operator()(const digest& key) const noexcept {
    std::size_t word;
    std::memcpy(&word, key.raw.data(), sizeof word);
    return word;
  }
};

} // namespace tallymesh
