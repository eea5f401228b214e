// The keys and the format of encrypted values, as encryption.md describes them. All primitives
// are libsodium's. Value types; any thread.
//
// Everybody can read the ciphertexts on the chain, and a faulty node can store copies of them.
// If a ciphertext opened anywhere, a node could copy it to a row where a reader decrypts it on
// that node's behalf. So the keys of each value derive from its data key, a random salt, and
// its table, field and row.
#pragma once

#include "contracts/model/contract.hpp"
#include "messages/base/keys.hpp"

namespace tallymesh::contracts::encryption {

using secret = std::array<std::uint8_t, 32>;
using key_id = std::array<std::uint8_t, 16>;
using value_salt = std::array<std::uint8_t, 16>;

constexpr std::size_t wrap_bytes = 80;

/// Where a value is stored. Its ciphertext opens nowhere else.
struct place {
  const digest& chain;
  std::string_view table, field;
  bytes_view key; ///< of the row, encoded
};
/// The values that share a data key. `key` has only the fields that party_in names.
using scope = place;

/// Differs for any two places.
bytes encoded(const place& where);

struct data_key {
  secret raw{};
  key_id id{}; ///< covers the key and its scope

  static data_key of(const secret& raw, const scope& values);
  static data_key generate(const scope& values);
};

// Ciphertexts must have passed `is_ciphertext_size`.

value_salt random_salt();
/// `clear`: from `convert`, and not null. Equal salts reveal equal values.
bytes encrypt(const data_key& key, const place& where, const value& clear,
              const value_salt& salt = random_salt());
key_id key_id_of(bytes_view ciphertext);
/// Opens only this ciphertext.
secret value_key_of(const data_key& key, const place& where, bytes_view ciphertext);
/// Nothing if key or place are wrong, or if the content is no value of this type.
std::optional<value> decrypt(const secret& value_key, const place& where, const field& type,
                             bytes_view ciphertext);

/// Opens only with the key of the node that serves `party`, and only for this party. Nothing if
/// `node` is no valid X25519 key.
std::optional<bytes> wrap(const data_key& key, const scope& values, std::string_view party,
                          const public_key& node);

/// The X25519 key of a node.
class node_key {
public:
  explicit node_key(const secret& raw);
  const public_key& public_part() const { return public_; }
  /// Nothing unless `wrapped` holds, for this party, the key of this scope that has this id.
  std::optional<data_key> unwrap(bytes_view wrapped, const scope& values,
                                 std::string_view party, const key_id& id) const;

private:
  secret raw_;
  public_key public_;
};
/// The present key of a node, then its earlier ones. Empty if it could not store one.
using keyring = std::vector<node_key>;

} // namespace tallymesh::contracts::encryption
