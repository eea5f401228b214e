// Signs operations with the key of the account itself. Contracts with `signed = true` need
// this, and so does every node but the account's own. Any thread.
#pragma once

#include "messages/base/keys.hpp"
#include "tools/client/connection.hpp"

#include <mutex>

namespace tallymesh::client {

class request_signer {
public:
  explicit request_signer(signing_key key);
  ~request_signer();

  const public_key& public_part() const { return key_.public_part(); }

  /// Adds `valid_until` and `signature` to operations in JSON, one in each line, that have an
  /// id. The result is valid at every node that accepts the account. `node` is asked for the
  /// declaration of the contract, because the signature covers typed values. An operation that
  /// the contract does not allow is returned unchanged: the node explains what is wrong with
  /// it. `blank_is_missing`: as the gateway is asked to read it (`blank=missing`).
  ///
  /// `node` encrypts the values of encrypted fields, and they are checked before they are
  /// signed. Errors: those of connection. For contracts with encrypted fields also forbidden
  /// (`node` must not see a value), damaged (it has encrypted something else), and refusals.
  result<std::string> sign(connection& node, std::string_view lines,
                           bool blank_is_missing = false);

  /// Call it when a node refuses a signature. A new version of a contract can give the same
  /// JSON another type, which `sign` cannot notice. It then fetches the declarations again.
  void forget_contracts();
  /// Counts the refused signatures in the answer to `connection::submit_lines`, and calls
  /// `forget_contracts` if there are any.
  std::size_t note_refusals(std::string_view answer);

private:
  struct known_facts;
  struct draft;
  result<void> learn(connection& node, const std::string& contract);
  result<draft> read(connection& node, std::string_view line, bool blank_is_missing);
  result<void> encrypt(connection& node, std::vector<draft>& drafts, bool blank_is_missing);

  const signing_key key_;
  std::mutex mutex_; ///< guards the next
  std::unique_ptr<known_facts> known_;
};

} // namespace tallymesh::client
