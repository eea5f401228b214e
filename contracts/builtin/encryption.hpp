// The built-in contract `encryption`: the public keys of the nodes, and the data keys that are
// wrapped for them. encryption.lua declares the tables, encryption.md explains them. Pure; one
// thread.
#pragma once

#include "contracts/encryption/cipher.hpp"
#include "contracts/execution/builtins.hpp"

namespace tallymesh::contracts::encryption {

constexpr std::string_view readers_table = "encryption.readers", keys_table = "encryption.keys";
constexpr std::size_t max_wraps = 1200; ///< of one `share`, as in encryption.lua

/// The keys in a node's row of `readers_table`, the present one first. None if the row is
/// empty, if the node has another link key now, or if it is leaving or has left.
std::vector<public_key> valid_keys(const value_map& row, const mesh_facts::party& node);
/// Each new key makes all authors create new data keys, so a node can publish only a few in an
/// hour. Milliseconds since 1970.
std::int64_t may_publish_at_ms(const value_map& row, const mesh_facts::party& node);
/// The arguments of `publish`.
value_map publication(std::string_view node, const keyring& keys, const signing_key& link_key);

struct recipient {
  std::string party;
  public_key key; ///< of the node that serves it
};
/// The arguments of `share`. Recipients with an invalid key are left out; nothing if all are.
std::optional<value_map> sharing(const data_key& key, const scope& values,
                                 std::span<const recipient> recipients);

/// A row of `keys_table`.
struct wrapped_key {
  key_id id{};
  recipient to;
  std::string sender, table, field;
  bytes scope_key, wrapped;

  static wrapped_key from_row(const value_map& row);
  scope scope_on(const digest& chain) const { return {chain, table, field, scope_key}; }
  /// Nothing if it is for another node's key, or holds no key with this id and scope.
  std::optional<data_key> unwrap(const keyring& keys, const digest& chain) const;
};

builtin contract_of_keys();

} // namespace tallymesh::contracts::encryption
