// The file with a public key that `tally account key` writes. Accounts and encrypted backups
// use it.
// Any thread.
#pragma once

#include "configs/document.hpp"
#include "messages/base/keys.hpp"

namespace tallymesh::tally {

/// A private key file has 64 hexadecimal characters, and so would a public one. Without the
/// label, a user could name the private file by mistake, and we would publish that key.
inline constexpr std::string_view public_label = "tallymesh-public-key ";

inline result<public_key> public_key_in(const std::string& file) {
  TALLYMESH_TRY(const auto text, configs::read_bounded(file));
  const auto key = text.substr(0, text.find('\n'));
  if (!key.starts_with(public_label))
    return make_error(errc::bad_config, file
                                            + ": is not a public key; `tally account key` "
                                              "creates a pair, NAME.key and NAME.key.pub");
  return public_key::from_hex(std::string_view(key).substr(public_label.size()));
}

} // namespace tallymesh::tally
