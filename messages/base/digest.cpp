#include "messages/base/digest.hpp"

#include "messages/base/little_endian.hpp"
#include "messages/base/result.hpp"

#include <algorithm>
#include <sodium.h>
#include <utility>
// The EVP interface allocates for each digest, which takes longer than hashing a row.
#define OPENSSL_SUPPRESS_DEPRECATED
#include <openssl/sha.h>

namespace tallymesh {

bool digest::is_zero() const {
  return std::all_of(raw.begin(), raw.end(), [](auto byte) { return byte == 0; });
}

/// Distinguishes a hash of parts from a hash of one byte string.
static constexpr std::array<std::uint8_t, 16> parts_salt{'t', 'm', '.', 'p',
                                                         'a', 'r', 't', 's'};

/// The names are in the order of `digest_kind`.
static std::array<std::uint8_t, 16> personalisation(digest_kind kind) {
  static constexpr std::string_view names[] = {
      "tm.genesis",   "tm.batch",    "tm.block",      "tm.execution", "tm.write_set",
      "tm.table",     "tm.contract", "tm.record",     "tm.author",    "tm.arguments",
      "tm.row",       "tm.erasure",  "tm.event",      "tm.request",   "tm.consistency",
      "tm.voter_set", "tm.origin",   "tm.checkpoint", "tm.salt"};
  std::array<std::uint8_t, 16> padded{};
  const auto name = names[static_cast<std::size_t>(kind)];
  std::copy(name.begin(), name.end(), padded.begin());
  return padded;
}

/// Digests that are computed for each operation use SHA-256, for which processors have
/// instructions. Returns the letter that is hashed first; 0 for other kinds.
static std::uint8_t sha_letter(digest_kind kind) {
  static constexpr std::pair<digest_kind, std::uint8_t> letters[] = {
      {digest_kind::arguments, 'a'}, {digest_kind::batch, 'b'}, {digest_kind::event, 'e'},
      {digest_kind::request, 'q'},   {digest_kind::row, 'r'},   {digest_kind::execution, 'x'},
      {digest_kind::salt, 's'}};
  for (const auto& [each, letter] : letters)
    if (each == kind) return letter;
  return 0;
}

/// Pads the input itself (FIPS 180-4, 5.1.1), because the overhead of SHA256_Final costs as
/// much as hashing a block of 64 bytes.
digest plain_sha256(bytes_view raw) {
  constexpr std::size_t block_bytes = 64;
  const auto tail = raw.last(raw.size() % block_bytes);
  std::array<std::uint8_t, 2 * block_bytes> last;
  const auto bits = htobe64(8 * raw.size());
  // The tail is followed by the byte 0x80, zeros, and the length in bits. If these do not fit
  // into its block, they take a second one.
  const auto padded = tail.size() + sizeof bits < block_bytes ? block_bytes : 2 * block_bytes;
  std::memset(&last[tail.size()], 0, block_bytes);
  std::copy_n(tail.data(), tail.size(), last.data());
  last[tail.size()] = 0x80;
  std::memcpy(&last[padded - sizeof bits], &bits, sizeof bits);
  SHA256_CTX state;
  SHA256_Init(&state);
  SHA256_Update(&state, raw.data(), raw.size() - tail.size());
  SHA256_Update(&state, last.data(), padded);
  digest out;
  // After the padding, the state of the hash is the digest.
  for (std::size_t i = 0; i < std::size(state.h); ++i) {
    const auto word = htobe32(state.h[i]);
    std::memcpy(&out.raw[i * sizeof word], &word, sizeof word);
  }
  return out;
}

/// Hashes `letter`, a byte that says whether the parts have lengths, and the parts. So two
/// kinds, or a byte string and a list of parts, never have the same input.
static digest sha256(std::uint8_t letter, std::initializer_list<bytes_view> parts,
                     bool with_lengths) {
  SHA256_CTX state;
  SHA256_Init(&state);
  std::array<std::uint8_t, 512> buffer; // one call for many short parts is faster
  buffer[0] = letter;
  buffer[1] = with_lengths;
  std::size_t used = 2;
  bool is_short = true;
  for (const auto part : parts) {
    if (with_lengths) {
      TALLYMESH_INVARIANT(part.size() <= UINT32_MAX);
      write_little_endian(buffer.data() + used, static_cast<std::uint32_t>(part.size()));
      used += 4;
    }
    if (used + part.size() + 4 <= buffer.size()) { // leaves room for the next length
      // ranges::copy would be slower, because it goes byte by byte.
      std::copy_n(part.data(), part.size(), buffer.data() + used);
      used += part.size();
    } else {
      is_short = false;
      SHA256_Update(&state, buffer.data(), used);
      used = 0;
      SHA256_Update(&state, part.data(), part.size());
    }
  }
  if (is_short) return plain_sha256({buffer.data(), used});
  SHA256_Update(&state, buffer.data(), used);
  digest out;
  SHA256_Final(out.raw.data(), &state);
  return out;
}

digest hash(digest_kind kind, bytes_view raw) {
  if (const auto letter = sha_letter(kind))
    return sha256(letter, {raw}, /*with_lengths=*/false);
  digest out;
  const auto person = personalisation(kind);
  crypto_generichash_blake2b_salt_personal(out.raw.data(), out.raw.size(), raw.data(),
                                           raw.size(), nullptr, 0, nullptr, person.data());
  return out;
}

digest hash(digest_kind kind, std::initializer_list<bytes_view> parts) {
  if (const auto letter = sha_letter(kind)) return sha256(letter, parts, /*with_lengths=*/true);
  const auto person = personalisation(kind);
  crypto_generichash_blake2b_state state;
  crypto_generichash_blake2b_init_salt_personal(&state, nullptr, 0, 32, parts_salt.data(),
                                                person.data());
  for (const auto part : parts) {
    std::uint8_t length[8];
    write_little_endian(length, std::uint64_t{part.size()});
    crypto_generichash_blake2b_update(&state, length, sizeof length);
    crypto_generichash_blake2b_update(&state, part.data(), part.size());
  }
  digest out;
  crypto_generichash_blake2b_final(&state, out.raw.data(), out.raw.size());
  return out;
}

std::string digest::fingerprint() const {
  const auto digits = hex();
  auto out = digits.substr(0, 4);
  for (std::size_t at = 4; at < 32; at += 4)
    out += "-" + digits.substr(at, 4);
  return out;
}

} // namespace tallymesh
