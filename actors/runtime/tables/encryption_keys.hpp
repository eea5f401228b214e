// Reads the keys of encrypted fields from the ledger (contracts/encryption.md). Errors are
// those of the ledger. Any thread.
#pragma once

#include "contracts/builtin/encryption.hpp"
#include "messages/introspection/reports.hpp"
#include "storage/ledger/ledger.hpp"

namespace tallymesh::node {

struct published_keys {
  value_map row;                 ///< of encryption.readers; empty if the node has none
  change_place changed;          ///< the last change of the row
  std::vector<public_key> valid; ///< as contracts::encryption::valid_keys
};

/// One data key, as all nodes know it.
struct known_key {
  std::vector<contracts::encryption::wrapped_key> wraps; ///< with one id and one scope
  std::vector<node_index> holders; ///< parties with a wrap for a key that their node publishes
  /// The nodes that can open a wrap: those of the holders, and former hosts of readers.
  std::set<node_index> keepers;
  std::vector<node_index> readers; ///< the contract names them, and they stay in the mesh
};

/// Reads the published keys of each node once. One thread; the arguments must outlive it.
class key_directory {
public:
  key_directory(const storage::ledger& ledger, const contracts::contract_set& rules)
      : ledger_(ledger), rules_(rules) {}

  /// The keys that the party's node, or its host, has published.
  result<const published_keys*> published_by(node_index party);
  /// All parties that the contract names for a scope, also those that have left.
  std::vector<node_index> named_readers(const contracts::table& table,
                                        const contracts::encrypted_field& column,
                                        bytes_view scope_key) const;
  result<std::vector<contracts::encryption::wrapped_key>>
  wraps_for(std::string_view reader, const contracts::encryption::key_id& id) const;
  /// Whether a party that is not among `readers` has a wrap of this key.
  result<bool>
  has_other_reader(const contracts::encryption::key_id& id,
                   std::span<const contracts::encryption::recipient> readers) const;

  /// Whether `reader` has had the key from its beginning, or has got it from `sender`. Other
  /// wraps prove nothing, because a reader can send itself false ones.
  result<bool> was_given(std::string_view reader, const contracts::encryption::key_id& id,
                         std::string_view sender) const;

  /// The next data keys of fields that are still declared. Moves `cursor`, which is empty at
  /// the start and at the end.
  result<std::vector<known_key>> read_page(bytes& cursor, std::size_t max_ids);

private:
  result<void> add_known(std::vector<contracts::encryption::wrapped_key> wraps,
                         std::vector<known_key>& out);
  result<std::optional<node_index>> publisher_of(const public_key& key);

  const storage::ledger& ledger_;
  const contracts::contract_set& rules_;
  std::map<node_index, published_keys> published_;
};

/// Counts which parties have the data keys of each encrypted field, a page at a time.
class key_survey {
public:
  explicit key_survey(contracts::contract_set_ptr rules);

  /// False after the last page.
  result<bool> advance(const storage::ledger& ledger);
  std::vector<introspection::encrypted_field_report> reports() const;

private:
  struct counts {
    std::int64_t keys = 0, lost = 0;
    std::map<node_index, introspection::key_holder_report> nodes;
  };
  contracts::contract_set_ptr rules_;
  std::map<std::string, counts> fields_; ///< by "contract.table.field"
  bytes cursor_;
};

} // namespace tallymesh::node
