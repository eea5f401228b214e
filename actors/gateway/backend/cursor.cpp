#include "actors/gateway/backend/cursor.hpp"

#include "messages/base/keys.hpp"

#include <sodium.h>

namespace tallymesh::gateway {

namespace {

constexpr std::size_t nonce_bytes = crypto_aead_xchacha20poly1305_ietf_NPUBBYTES;
constexpr std::size_t tag_bytes = crypto_aead_xchacha20poly1305_ietf_ABYTES;
/// Positions are padded to a multiple of this, so that a cursor does not reveal the length of a
/// hidden value.
constexpr std::size_t pad_bytes = 64;
constexpr std::size_t max_text_length = 4096;

error invalid_cursor() {
  return make_error(errc::malformed,
                    "the cursor is invalid for this list or account; use `next` "
                    "from the previous page");
}

} // namespace

cursor_key random_cursor_key() {
  cursor_key key;
  random_bytes(key);
  return key;
}

std::string make_cursor(const cursor_key& key, bytes_view position, bytes_view binding) {
  bytes padded(position.begin(), position.end());
  // The padding has at least one byte, so an exact multiple grows by a whole block.
  padded.resize((position.size() / pad_bytes + 1) * pad_bytes);
  sodium_pad(nullptr, padded.data(), position.size(), pad_bytes, padded.size());
  bytes out(nonce_bytes + padded.size() + tag_bytes);
  random_bytes(std::span(out).first(nonce_bytes));
  crypto_aead_xchacha20poly1305_ietf_encrypt(out.data() + nonce_bytes, nullptr, padded.data(),
                                             padded.size(), binding.data(), binding.size(),
                                             nullptr, out.data(), key.data());
  return to_base64url(out);
}

result<bytes> read_cursor(const cursor_key& key, std::string_view text, bytes_view binding) {
  if (text.size() > max_text_length) return invalid_cursor();
  const auto raw = from_base64url(text);
  if (!raw || raw->size() < nonce_bytes + pad_bytes + tag_bytes) return invalid_cursor();
  bytes position(raw->size() - nonce_bytes - tag_bytes);
  if (crypto_aead_xchacha20poly1305_ietf_decrypt(
          position.data(), nullptr, nullptr, raw->data() + nonce_bytes,
          raw->size() - nonce_bytes, binding.data(), binding.size(), raw->data(), key.data())
      != 0)
    return invalid_cursor();
  std::size_t size = 0;
  if (sodium_unpad(&size, position.data(), position.size(), pad_bytes) != 0)
    return invalid_cursor();
  position.resize(size);
  return position;
}

static constexpr int base64_variant = sodium_base64_VARIANT_URLSAFE_NO_PADDING;

std::string to_base64url(bytes_view raw) {
  std::string out(sodium_base64_encoded_len(raw.size(), base64_variant), '\0');
  sodium_bin2base64(out.data(), out.size(), raw.data(), raw.size(), base64_variant);
  out.pop_back(); // the terminating zero
  return out;
}

std::optional<bytes> from_base64url(std::string_view text) {
  bytes out(text.size() / 4 * 3 + 3);
  std::size_t size = 0;
  if (sodium_base642bin(out.data(), out.size(), text.data(), text.size(), nullptr, &size,
                        nullptr, base64_variant)
      != 0)
    return std::nullopt;
  out.resize(size);
  if (to_base64url(out) != text) return std::nullopt; // libsodium accepts some bytes above 127
  return out;
}

} // namespace tallymesh::gateway
