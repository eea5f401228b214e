// Encrypts the values of one request, and recognises operations that are sent again although
// their ciphertexts differ (CONTRACTS.md). Reads the ledger, so it runs on a worker.
// One thread.
//
// The executor cannot decrypt, and compares only bytes. If an unchanged value got a new
// ciphertext, it would count as a change, and no `expect` would ever hold. So we decrypt the
// stored value, and reuse its ciphertext if the new value is equal. We do so only if the
// account may know that value, because the result `no_change` would confirm a guess.
//
// An object serves one attempt. `add` computes the ciphertexts. If a key is missing, the caller
// waits for it, and starts again with a new object. Otherwise it calls `apply`, which alone
// changes the operations. node_api::continue_encrypting does all this.
#pragma once

#include "actors/gateway/encryption/author_keys.hpp"
#include "contracts/json/json_in.hpp"

#include <boost/unordered/unordered_flat_map.hpp>

namespace tallymesh::gateway {

/// Whether the operation is valid, and must be encrypted before it leaves the gateway.
bool has_clear_values(const contracts::checked_operation& checked);

/// Like unsalted_request_digest, but also the same if the values are encrypted again.
/// It covers only those that the account may know, so that it confirms no guess.
/// `lacks_key` is set if one could not be decrypted.
digest clear_request_digest(const query_context& context, operation request, bool is_encrypted,
                            bool* lacks_key = nullptr);

/// A ciphertext for a client that signs it, with the key by which it checks the content.
struct prepared_value {
  std::string pointer; ///< as contracts::encryption::argument::pointer
  bytes ciphertext;
  contracts::encryption::secret value_key;
};

class encryptor {
public:
  /// Without `keys`, it encrypts for a dry run, with a key that nobody gets.
  encryptor(const query_context& context, author_keys* keys, bool skips_readers)
      : context_(context), keys_(keys), skips_readers_(skips_readers),
        directory_(context.node.ledger, *context.rules) {}

  /// By the index of the operation: the errors of author_keys::key_for, forbidden, too_large,
  /// overloaded.
  using refusals = std::map<std::size_t, error>;
  /// Computes the ciphertexts of these operations, and changes nothing. They must stay where
  /// they are until `apply`. It compares no stored value before the audit log has its
  /// decryption, because the time of a refusal would confirm a guess. Errors: those of
  /// audit_trail::commit.
  result<refusals> add(std::span<contracts::checked_operation> operations);

  // What must happen first. Afterwards, start again with a new object.
  bool awaits_reader() const { return awaits_reader_; }
  std::vector<operation> take_sharings() { return std::move(sharings_); }
  /// An expected value is not the stored one, perhaps only because this node is behind.
  bool expects_other_value() const { return expects_other_value_; }

  /// Replaces the clear values. `prepared`: if given, gets those of each operation.
  void apply(std::map<const operation*, std::vector<prepared_value>>* prepared = nullptr);

private:
  /// A value that a field of a row has, or gets from an earlier operation of the request.
  struct known_value {
    value clear;
    bytes ciphertext;
    contracts::encryption::data_key key;
  };
  using known_values = boost::container::small_vector<known_value, 1>;
  struct replacement {
    const operation* request;
    contracts::encryption::argument target;
    bytes ciphertext;
    contracts::encryption::data_key key;
  };

  /// An operation with its decoded arguments, to whose values `targets` point.
  struct decoded_request {
    std::size_t index;
    operation* request;
    value_map arguments;
    std::vector<contracts::encryption::argument> targets = {};
  };

  result<void> read_stored(decoded_request& decoded, std::size_t encrypted_values);
  result<void> add_values(decoded_request& decoded);
  result<void> add_value(const operation& request, contracts::encryption::argument argument);
  result<known_values*> known_at(const contracts::encryption::argument& argument);
  result<contracts::encryption::data_key>
  key_for(const contracts::encryption::argument& argument);

  const query_context& context_;
  author_keys* const keys_;
  const bool skips_readers_;
  node::key_directory directory_;
  using place_name = std::pair<const contracts::encrypted_field*, std::string>;
  boost::unordered_flat_map<place_name, known_values> known_; ///< by row
  std::map<place_name, result<contracts::encryption::data_key>> keys_by_scope_;
  struct {
    const contracts::table* table = nullptr;
    bytes key;
    std::optional<shared_bytes> content;
  } last_row_;
  std::size_t compared_bytes_ = 0, values_ = 0;
  /// With their decoded arguments, to whose values the replacements point.
  std::vector<std::pair<operation*, value_map>> requests_;
  std::vector<replacement> replacements_;
  std::vector<operation> sharings_;
  bool awaits_reader_ = false, expects_other_value_ = false;
};

/// Copies in which the engine can try the operations. Errors: those of encryptor::add.
result<std::vector<contracts::checked_operation>>
encrypted_for_dry_run(const query_context& context,
                      std::vector<contracts::checked_operation> operations);

} // namespace tallymesh::gateway
