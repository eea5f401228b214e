#include "tools/admin/backup/encryption.hpp"

#include <istream>
#include <sodium.h>

namespace tallymesh::tally::backup {

namespace {

constexpr std::size_t chunk_bytes = 64 * 1024;
constexpr std::size_t chunk_overhead_bytes = crypto_secretstream_xchacha20poly1305_ABYTES;
constexpr std::size_t file_key_bytes = crypto_secretstream_xchacha20poly1305_KEYBYTES;
constexpr std::array<char, 8> encrypted_magic{'t', 'a', 'l', 'l', 'y', 'e', 'n', '1'};

struct encrypted_header {
  std::array<char, 8> magic = encrypted_magic;
  public_key recipient;
  std::uint8_t sealed_key[crypto_box_SEALBYTES + file_key_bytes]{};
  std::uint8_t stream[crypto_secretstream_xchacha20poly1305_HEADERBYTES]{};
};
static_assert(sizeof(encrypted_header) == 144);

struct stream_secrets {
  std::uint8_t file_key[file_key_bytes];
  std::uint8_t signing_secret[crypto_sign_SECRETKEYBYTES];
  std::uint8_t box_secret[crypto_box_SECRETKEYBYTES];
  crypto_secretstream_xchacha20poly1305_state state;
  ~stream_secrets() { sodium_memzero(this, sizeof *this); }
};

std::size_t read_up_to(std::istream& in, void* to, std::size_t size) {
  return in.read(static_cast<char*>(to), static_cast<std::streamsize>(size)).gcount();
}

/// Only the last chunk is shorter than chunk_bytes. It can be empty.
std::uint8_t tag_of_chunk(std::size_t clear_bytes) {
  return clear_bytes < chunk_bytes ? crypto_secretstream_xchacha20poly1305_TAG_FINAL
                                   : crypto_secretstream_xchacha20poly1305_TAG_MESSAGE;
}

// Opens the key of the file, and prepares `secrets.state` for the first chunk. Our keys are
// Ed25519 keys, which can only sign, so they are first converted to their X25519 form.
bool start_decryption(const encrypted_header& header, const signing_key& key,
                      stream_secrets& secrets) {
  std::uint8_t signing_public[crypto_sign_PUBLICKEYBYTES],
      box_public[crypto_box_PUBLICKEYBYTES];
  crypto_sign_seed_keypair(signing_public, secrets.signing_secret, key.seed().data());
  crypto_sign_ed25519_sk_to_curve25519(secrets.box_secret, secrets.signing_secret);
  if (crypto_sign_ed25519_pk_to_curve25519(box_public, signing_public) != 0) return false;
  if (crypto_box_seal_open(secrets.file_key, header.sealed_key, sizeof header.sealed_key,
                           box_public, secrets.box_secret)
      != 0)
    return false;
  return crypto_secretstream_xchacha20poly1305_init_pull(&secrets.state, header.stream,
                                                         secrets.file_key)
         == 0;
}

} // namespace

result<void> encrypt(std::istream& in, std::ostream& out, const public_key& recipient,
                     const piece_handler& on_piece) {
  encrypted_header header{.recipient = recipient};
  stream_secrets secrets;
  crypto_secretstream_xchacha20poly1305_keygen(secrets.file_key);
  std::uint8_t box_public[crypto_box_PUBLICKEYBYTES];
  if (crypto_sign_ed25519_pk_to_curve25519(box_public, recipient.raw.data()) != 0
      || crypto_box_seal(header.sealed_key, secrets.file_key, file_key_bytes, box_public) != 0)
    return make_error(errc::bad_config, recipient.hex() + " is not a valid public key");
  crypto_secretstream_xchacha20poly1305_init_push(&secrets.state, header.stream,
                                                  secrets.file_key);
  out.write(reinterpret_cast<const char*>(&header), sizeof header);
  bytes clear(chunk_bytes), chunk(chunk_bytes + chunk_overhead_bytes);
  for (auto size = chunk_bytes; size == chunk_bytes;) {
    size = read_up_to(in, clear.data(), chunk_bytes);
    if (!in && !in.eof())
      return make_error(errc::storage, std::string("cannot read: ") + std::strerror(errno));
    crypto_secretstream_xchacha20poly1305_push(&secrets.state, chunk.data(), nullptr,
                                               clear.data(), size, nullptr, 0,
                                               tag_of_chunk(size));
    if (!(out << as_text({chunk.data(), size + chunk_overhead_bytes})).flush())
      return make_error(errc::storage, std::string("cannot write: ") + std::strerror(errno));
    TALLYMESH_CHECK(on_piece({clear.data(), size}));
  }
  return {};
}

result<void> decrypt(std::istream& in, const std::string& name, const signing_key& key,
                     const piece_handler& on_piece) {
  const auto failure = [&]() -> error {
    if (!in && !in.eof())
      return {errc::storage, "cannot read " + name + ": " + std::strerror(errno)};
    return {errc::damaged,
            name + " was changed or truncated; the backup is damaged, use another one"};
  };
  encrypted_header header;
  if (read_up_to(in, &header, sizeof header) != sizeof header
      || header.magic != encrypted_magic)
    return failure();
  stream_secrets secrets;
  // The user must learn whether to find another key or another backup. With a wrong key, both
  // of these checks fail. If only one fails, the header is damaged.
  const bool opened = start_decryption(header, key, secrets);
  const bool same_key = header.recipient == key.public_part();
  if (!opened && !same_key)
    return make_error(errc::forbidden,
                      name + " is encrypted to another key; use the private key of "
                          + header.recipient.hex());
  if (!opened || !same_key) return failure();
  bytes clear(chunk_bytes), chunk(chunk_bytes + chunk_overhead_bytes);
  for (unsigned long long size = chunk_bytes; size == chunk_bytes;) {
    const auto count = read_up_to(in, chunk.data(), chunk.size());
    std::uint8_t tag = 0;
    if (crypto_secretstream_xchacha20poly1305_pull(&secrets.state, clear.data(), &size, &tag,
                                                   chunk.data(), count, nullptr, 0)
            != 0
        || tag != tag_of_chunk(size))
      return failure();
    TALLYMESH_CHECK(on_piece(bytes_view(clear).first(size)));
  }
  return {};
}

} // namespace tallymesh::tally::backup
