// The file with a node's keys for encrypted fields (contracts/encryption.md). It has a line for
// each key, the newest first: the X25519 secret, and the link key that the node had when it
// created the secret, both in hexadecimal. Before the actors start.
#pragma once

#include "contracts/encryption/cipher.hpp"

namespace tallymesh::node {

/// Adds a key unless the newest one in the file was created with this link key, because whoever
/// stole the old link key has the old secrets, too. Errors: forbidden, malformed, storage, and
/// those of configs::read_bounded.
result<contracts::encryption::keyring> open_keyring(const std::filesystem::path& file,
                                                    const public_key& link_key);

} // namespace tallymesh::node
