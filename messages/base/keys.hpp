// Ed25519 keys and signatures (RFC 8032, libsodium). A node has a link key, which authenticates
// its connections, and a vote key, which signs batches, blocks and votes. Any thread.
#pragma once

#include "messages/base/bytes.hpp"
#include "messages/base/result.hpp"

#include <array>
#include <compare>
#include <filesystem>
#include <memory>

namespace tallymesh {

struct public_key {
  std::array<std::uint8_t, 32> raw{};
  std::string hex() const { return to_hex(raw); }
  static result<public_key> from_hex(std::string_view text);
  template <class Archive>
  void serialize(Archive& a) {
    a(raw);
  }
  auto operator<=>(const public_key&) const = default;
};

struct signature {
  std::array<std::uint8_t, 64> raw{};
  template <class Archive>
  void serialize(Archive& a) {
    a(raw);
  }
  auto operator<=>(const signature&) const = default;
};

/// A private key in locked memory, which is wiped afterwards. Copies share the memory.
class signing_key {
public:
  static signing_key generate();
  static signing_key from_seed(const std::array<std::uint8_t, 32>& seed);

  /// Reads a key file: the seed as 64 hexadecimal characters. Errors: not_found, malformed,
  /// bad_config (not a regular file), forbidden (other users can read the file).
  static result<signing_key> load(const std::filesystem::path& file);
  /// Writes the seed with mode 0600. Errors: conflict (the file exists), storage.
  result<void> save(const std::filesystem::path& file) const;

  const public_key& public_part() const { return public_; }
  signature sign(bytes_view message) const;
  /// 32 bytes, from which the TLS key is made. Never log it.
  bytes_view seed() const;

private:
  signing_key() = default;
  std::shared_ptr<unsigned char> secret_; // 64 bytes: seed, then public key
  public_key public_;
};

bool verify(const public_key& signer, bytes_view message, const signature& signed_by);

/// Fills `out` from the system's random source. Not for machines, which must be deterministic.
void random_bytes(std::span<std::uint8_t> out);

/// Call it once, before anything else in this library. Ends the process if libsodium fails to
/// start.
void initialise_crypto();

} // namespace tallymesh
