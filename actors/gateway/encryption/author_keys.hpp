// The data keys with which this gateway encrypts (contracts/encryption.md). It uses only keys
// that it has created, because it cannot know who has the others. They stay in memory, so a
// restart begins new ones. Any thread.
//
// A *scope* is an encrypted field together with the owners of a row, and has one key at a time.
// A new key is first *unshared*: each request that needs it gets the same operation, which
// gives the key to its readers. When `shared` reports that this was executed, the key is in
// use. If values could use it earlier, a crash of this node would lose the only copy of their
// key.
//
// `key_for` replaces a key if its readers may have changed. Otherwise a party that is no longer
// a reader could decrypt new values with the key that it has kept.
#pragma once

#include "actors/gateway/queries/context.hpp"
#include "actors/runtime/tables/encryption_keys.hpp"
#include "contracts/encryption/arguments.hpp"

namespace tallymesh::gateway {

/// An operation of the contract `encryption` that gives a key to readers.
operation sharing_operation(std::string author, value_map arguments);

struct author_key {
  contracts::encryption::data_key key;
  /// Set until it is executed. No value may use the key before.
  std::optional<operation> sharing;
};

class author_keys {
public:
  /// The key of a scope; a new one if its readers may have changed. Nothing while a reader has
  /// not published its key, unless `skips_readers`; then this reader is never waited for again.
  /// Errors: refused or unavailable (no reader), overloaded (too many new keys).
  result<std::optional<author_key>> key_for(const query_context& context,
                                            node::key_directory& directory,
                                            const contracts::encryption::argument& value,
                                            const bytes& scope_key, bool skips_readers);

  /// Reports the receipt of a key's `sharing`. If it failed, the next key is a new one.
  void shared(const operation_id& sharing, bool is_done);

private:
  struct entry {
    digest readers; ///< changes with all that decides who may get the key
    author_key content;
  };
  result<void> count_new_key(const std::string& account);

  std::mutex mutex_; // guards all below
  std::map<bytes, entry, contracts::bytes_less> by_scope_;
  std::map<operation_id, bytes> unshared_; ///< the scope of each `sharing`
  std::set<node_index> skipped_;
  std::map<std::string, std::size_t> new_keys_; ///< by account, since `counted_since_ms_`
  std::int64_t counted_since_ms_ = 0;
};

} // namespace tallymesh::gateway
