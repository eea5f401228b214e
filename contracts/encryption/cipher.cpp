#include "contracts/encryption/cipher.hpp"

#include "contracts/rows/row.hpp"
#include "messages/base/little_endian.hpp"

#include <algorithm>
#include <sodium.h>

namespace tallymesh::contracts::encryption {

namespace {

constexpr std::size_t salt_offset = sizeof(key_id),
                      commitment_offset = salt_offset + sizeof(value_salt),
                      header_bytes = commitment_offset + sizeof(secret),
                      tag_bytes = crypto_aead_chacha20poly1305_ietf_ABYTES;
static_assert(header_bytes + tag_bytes == ciphertext_overhead_bytes);
static_assert(wrap_bytes == crypto_box_SEALBYTES + sizeof(secret));

/// Each cipher key is used once.
constexpr std::array<std::uint8_t, crypto_aead_chacha20poly1305_ietf_NPUBBYTES> zero_nonce{};

using personalisation = char[crypto_generichash_blake2b_PERSONALBYTES + 1];
constexpr personalisation for_key_id = "tallymesh/key-id", for_value_key = "tallymesh/value",
                          for_cipher_key = "tallymesh/cipher", for_reader = "tallymesh/reader";

using hash_input = boost::container::small_vector<std::uint8_t, 256>;

void append_place(hash_input& out, const place& where) {
  out.insert(out.end(), where.chain.raw.begin(), where.chain.raw.end());
  for (const auto part : {as_bytes(where.table), as_bytes(where.field), where.key}) {
    std::array<std::uint8_t, 4> length;
    write_little_endian(length.data(), static_cast<std::uint32_t>(part.size()));
    out.insert(out.end(), length.begin(), length.end());
    out.insert(out.end(), part.begin(), part.end());
  }
}

template <class Digest>
Digest keyed_hash(const personalisation& purpose, const secret& key, bytes_view salt,
                  const place& where) {
  hash_input input(salt.begin(), salt.end());
  append_place(input, where);
  Digest out;
  crypto_generichash_blake2b_salt_personal(out.data(), out.size(), input.data(), input.size(),
                                           key.data(), key.size(), nullptr,
                                           reinterpret_cast<const std::uint8_t*>(purpose));
  return out;
}

/// All parties at a node share its key, and wraps are public. So a party that becomes a reader
/// could have the wrap of a neighbour stored under its own name, and read earlier values. With
/// this mask, such a copy opens to a key that does not fit the id.
secret masked_for(std::string_view party, const public_key& node, const scope& values,
                  secret raw) {
  const auto mask = keyed_hash<secret>(for_reader, node.raw, as_bytes(party), values);
  std::ranges::transform(raw, mask, raw.begin(), std::bit_xor<std::uint8_t>());
  return raw;
}

/// The cipher key, then the commitment. Poly1305 alone would let one ciphertext open under two
/// keys.
using derived_keys = std::array<std::uint8_t, 2 * sizeof(secret)>;

/// Padding takes at least one byte, so a size that is a multiple already gets a further block.
std::size_t padded_size(std::size_t size) { return (size / padding_bytes + 1) * padding_bytes; }

/// Each value has one form, so that equal values mean equal contents.
std::optional<value> parse_clear(const field& type, bytes_view content) {
  const auto text = as_text(content);
  if (type.kind == field_kind::bytes || type.kind == field_kind::text) {
    auto converted = convert(type, type.kind == field_kind::text ? value(std::string(text))
                                                                 : value(to_bytes(content)));
    return converted ? std::optional(std::move(*converted)) : std::nullopt;
  }
  auto parsed = value_from_text(type, text);
  if (!parsed || parsed->is_null() || parsed->to_text() != text) return std::nullopt;
  return std::move(*parsed);
}

} // namespace

bytes encoded(const place& where) {
  hash_input out;
  append_place(out, where);
  return {out.begin(), out.end()};
}

data_key data_key::of(const secret& raw, const scope& values) {
  return {raw, keyed_hash<key_id>(for_key_id, raw, {}, values)};
}

data_key data_key::generate(const scope& values) {
  secret raw;
  random_bytes(raw);
  return of(raw, values);
}

/// Salts are public, so they can be drawn ahead, which saves system calls.
value_salt random_salt() {
  thread_local std::array<std::uint8_t, 64 * sizeof(value_salt)> drawn;
  thread_local std::size_t left_bytes = 0;
  if (left_bytes == 0) {
    random_bytes(drawn);
    left_bytes = drawn.size();
  }
  value_salt salt;
  left_bytes -= salt.size();
  std::copy_n(&drawn[left_bytes], salt.size(), salt.begin());
  sodium_memzero(&drawn[left_bytes], salt.size()); // an erasure must leave no copy
  return salt;
}

bytes encrypt(const data_key& key, const place& where, const value& clear,
              const value_salt& salt) {
  const auto* raw = clear.as<bytes>();
  const auto text = raw ? std::string() : clear.to_text();
  const auto content = raw ? bytes_view(*raw) : as_bytes(text);
  const auto padded = padded_size(content.size());
  bytes out(header_bytes + padded + tag_bytes);
  std::ranges::copy(key.id, out.begin());
  std::ranges::copy(salt, out.begin() + salt_offset);
  // `value_key_of` reads only the salt from `out`, which is in place by now.
  const auto keys =
      keyed_hash<derived_keys>(for_cipher_key, value_key_of(key, where, out), {}, where);
  std::copy(keys.begin() + sizeof(secret), keys.end(), out.begin() + commitment_offset);
  auto* const body = out.data() + header_bytes;
  std::ranges::copy(content, body);
  sodium_pad(nullptr, body, content.size(), padding_bytes, padded);
  crypto_aead_chacha20poly1305_ietf_encrypt(body, nullptr, body, padded, out.data(),
                                            header_bytes, nullptr, zero_nonce.data(),
                                            keys.data());
  return out;
}

key_id key_id_of(bytes_view ciphertext) {
  key_id id;
  std::ranges::copy(ciphertext.first(id.size()), id.begin());
  return id;
}

secret value_key_of(const data_key& key, const place& where, bytes_view ciphertext) {
  return keyed_hash<secret>(for_value_key, key.raw,
                            ciphertext.subspan(salt_offset, sizeof(value_salt)), where);
}

std::optional<value> decrypt(const secret& value_key, const place& where, const field& type,
                             bytes_view ciphertext) {
  const auto keys = keyed_hash<derived_keys>(for_cipher_key, value_key, {}, where);
  const auto body = ciphertext.subspan(header_bytes);
  hash_input content(body.size() - tag_bytes);
  std::size_t size = 0;
  if (crypto_verify_32(&keys[sizeof(secret)], &ciphertext[commitment_offset]) != 0
      || crypto_aead_chacha20poly1305_ietf_decrypt(content.data(), nullptr, nullptr,
                                                   body.data(), body.size(), ciphertext.data(),
                                                   header_bytes, zero_nonce.data(), keys.data())
             != 0
      || sodium_unpad(&size, content.data(), content.size(), padding_bytes) != 0)
    return std::nullopt;
  return parse_clear(type, {content.data(), size});
}

std::optional<bytes> wrap(const data_key& key, const scope& values, std::string_view party,
                          const public_key& node) {
  const auto content = masked_for(party, node, values, key.raw);
  bytes out(wrap_bytes);
  if (crypto_box_seal(out.data(), content.data(), content.size(), node.raw.data()) != 0)
    return std::nullopt;
  return out;
}

node_key::node_key(const secret& raw) : raw_(raw) {
  crypto_scalarmult_base(public_.raw.data(), raw_.data());
}

std::optional<data_key> node_key::unwrap(bytes_view wrapped, const scope& values,
                                         std::string_view party, const key_id& id) const {
  secret raw;
  if (wrapped.size() != wrap_bytes
      || crypto_box_seal_open(raw.data(), wrapped.data(), wrapped.size(), public_.raw.data(),
                              raw_.data())
             != 0)
    return std::nullopt;
  const auto key = data_key::of(masked_for(party, public_, values, raw), values);
  return key.id == id ? std::optional(key) : std::nullopt;
}

} // namespace tallymesh::contracts::encryption
