// An erasure: an order on the chain that all nodes delete the content of a row, and the
// signatures with which nodes confirm it. A certificate proves it to anyone who has genesis.
// Value types; any thread.
#pragma once

#include "messages/protocol/operation.hpp"
#include "messages/protocol/signed_item.hpp"
#include "messages/results/receipt.hpp"

namespace tallymesh {

/// Keys of a row that an erasure leaves out, because its author may not erase under them.
struct omitted_keys {
  std::string owner; ///< the values that decide rights, with commas; empty: further owners
  std::uint32_t count = 0;

  template <class Archive>
  void serialize(Archive& a) {
    a(owner, count);
  }
  bool operator==(const omitted_keys&) const = default;
};

/// Which changes of its key an order erases, and what it leaves. An erasure has one order for
/// each key that the row has had. A row is named by its identity (change::created).
struct erasure_reach {
  change_place before; ///< this change and later ones stay
  /// None if the row was deleted before the order.
  std::optional<change_place> identity = {};
  /// True if the row had this key before a rekey. Then only `identity` is erased. An order for
  /// its last key also erases the deleted rows that ended under that key.
  bool is_earlier_key = false;
  std::vector<change_place> spared = {};  ///< rows that have left the key; ascending
  std::vector<std::string> fields = {};   ///< the row stays without these; none: it goes
  std::vector<omitted_keys> omitted = {}; ///< only in the first order for a row

  /// Whether the order erases the change of its key at `place`, which belongs to the row with
  /// the identity `created`.
  bool covers(change_place place, change_place created) const;

  template <class Archive>
  void serialize(Archive& a) {
    a(before, identity, is_earlier_key, spared, fields, omitted);
  }
  bool operator==(const erasure_reach&) const = default;
};

struct erasure : erasure_reach {
  operation_id id;    ///< of the operation that ordered it
  std::string node;   ///< of the author
  std::string author; ///< an account of `node`
  std::string table;  ///< "contract.table"
  bytes key;          ///< ordered encoding of the key's values
  std::string reason;
  block_height height = 0;
  std::uint32_t position = 0; ///< of the operation in its block
  std::int64_t time_ms = 0;   ///< the block's

  template <class Archive>
  void serialize(Archive& a) {
    a(id, node, author, table, key, reason, height, position, time_ms);
    erasure_reach::serialize(a);
  }
  bool operator==(const erasure&) const = default;
};

digest erasure_digest(const erasure& order);

/// Confirms that the signer's node no longer has the content of the row.
signed_item attest(const credentials& signer, const erasure& order);
bool check(const erasure& order, node_index signer, const signature& signature,
           const credentials& keys);

} // namespace tallymesh
