// The result of executing a block: a receipt for each operation, the changed rows, and a digest
// that covers both and all earlier results. Value types; any thread.
#pragma once

#include "messages/base/short_bytes.hpp"
#include "messages/results/usage.hpp"

#include <memory>

namespace tallymesh {

/// The result of an executed operation. With any other than `done` it changed nothing. Stored
/// on the chain; `describe` explains each.
enum class outcome : std::uint8_t {
  done = 0,
  malformed_arguments,
  unknown_contract,
  unknown_action,
  unknown_table,
  unknown_account, ///< the author is not an active account
  forbidden,
  expired, ///< the block's time is later than valid_until_ms
  unknown_field,
  missing_field,
  wrong_type,
  out_of_range, ///< below min, above max, too long, or not one of the allowed values
  not_found,
  unsigned_operation, ///< a required signature is missing or invalid
  key_too_long,
  no_change,
  too_large,           ///< the row would exceed limits::max_row_bytes
  block_full,          ///< the block has reached limits::max_block_change_bytes
  refused_by_contract, ///< ctx.require failed; the detail is the contract's own code
  out_of_gas,
  out_of_memory,
  contract_error, ///< the action failed because of an error in the contract
  too_deep,       ///< too many nested calls between contracts
  not_unique,
  missing_reference,
  referenced,
  check_failed,
  limit_exceeded, ///< the node in `detail` would exceed its credit limit
  settled,
  period_closed,
  wrong_state,    ///< the subject in `detail` is in a state that does not allow this
  frozen,         ///< the contract in `detail` is frozen
  valid_too_long, ///< valid_until_ms is too far after the block's time
  conflict, ///< `expect` does not hold for the field, or the row of the table, in `detail`
  breaks_next_version, ///< the row does not fit the version that is being activated in steps
  retired,             ///< the date in the key is below the floor of the table (S42)
  missing_scope,       ///< the author lacks the scope in `detail`
};
constexpr outcome last_outcome = outcome::missing_scope;
constexpr bool known(outcome x) { return x <= last_outcome; }
/// The name as in the enum, for JSON and tables.
std::string_view to_string(outcome code);
/// One sentence for a person.
std::string_view describe(outcome code);

/// Number of effects of each kind that an operation had.
struct effect_counts {
  std::uint32_t stored = 0, deleted = 0, erased = 0, settled = 0, distributed = 0;
  template <class Archive>
  void serialize(Archive& a) {
    a(stored, deleted, erased, settled, distributed);
  }
  bool operator==(const effect_counts&) const = default;
};

/// An event that a contract emitted. Limits: limits::max_operation_events and
/// max_operation_event_bytes.
struct event {
  std::string name;
  value_map fields;
  std::optional<content_salt> salt = {}; ///< of all events of the receipt, on the first one
  template <class Archive>
  void serialize(Archive& a) {
    a(name, fields, salt);
  }
  bool operator==(const event&) const = default;
};

struct receipt {
  operation_id id;
  block_height height = 0;
  /// Of the operation in its block, from 0. Deferred operations (S33) follow the ordered ones.
  std::uint32_t position = 0;
  node_index lane = 0;   ///< lane of its batch
  std::uint64_t seq = 0; ///< number of its batch
  account_id author;
  digest request; ///< request_digest of the operation
  outcome result{};
  std::string detail;        ///< the field or table that `result` is about; at most 64 bytes
  std::uint32_t changes = 0; ///< number of changed rows
  std::uint64_t gas = 0;     ///< used, also if the operation failed
  effect_counts effects;
  std::vector<event> events;
  std::optional<digest> events_erased; ///< digest of the events, if they were erased
  std::uint16_t step = 0;        ///< the first refused step or row of a set, from 1; 0: none
  std::string author_party = {}; ///< the name of author.home; empty if there is no such node
  /// The key of the author's account, if the operation had a valid signature by it.
  std::optional<public_key> author_key = {};

  bool ok() const { return result == outcome::done || result == outcome::no_change; }
  template <class Archive>
  void serialize(Archive& a) {
    a(id, height, position, lane, seq, author, request, closed(result), detail, step, changes,
      gas, effects, author_party, author_key,
      erasable<std::vector<event>, digest>{events, events_erased});
  }
};

/// For people: "step 2: amount", or only the detail.
std::string detail_with_step(const receipt& executed);

/// Identifies a change on the chain: `index` counts a block's changes from 0. Height 0: none.
struct change_place {
  block_height height = 0;
  std::uint32_t index = 0;
  template <class Archive>
  void serialize(Archive& a) {
    a(height, index);
  }
  auto operator<=>(const change_place&) const = default;
};
/// "HEIGHT-INDEX". Clients get the identity of a row (change::created) in this form.
std::string to_text(change_place place);
std::optional<change_place> change_place_from_text(std::string_view text);

/// Who has given a row its values, and with which change.
struct authorship {
  account_id author;
  change_place place;
  template <class Archive>
  void serialize(Archive& a) {
    a(author, place);
  }
};

/// For a change that the activation of a contract's version has made. Its operation is a vote
/// or a step, whose author has not chosen the values. So the change names the author of the
/// values itself.
struct migration_facts {
  std::string contract;
  std::uint32_t version = 0;
  std::string proposal; ///< its id
  /// That of the row before the change. The proposer's, with this change, if the migration
  /// creates or deletes the row, or writes to another contract.
  authorship values = {};
  std::string author_party = {}; ///< the name of values.author.home
  template <class Archive>
  void serialize(Archive& a) {
    a(contract, version, proposal, values, author_party);
  }
};
using migration_ptr = std::shared_ptr<const migration_facts>;

/// A change that retires a row (S42) is no deletion: the key leaves the table for good. Such
/// changes form ranges of keys, in which the table never has a row again.
enum class retirement : std::uint8_t {
  none,
  begins_range,
  continues_range, ///< of the change before it
  /// A row of a built-in contract. The ledger finds it by its key only for some weeks.
  transient,
};
constexpr bool known(retirement x) { return x <= retirement::transient; }

/// A row that gets a new key has two changes in one operation: it leaves the old key, and later
/// arrives at the new one. Each of them names the other. An anonymised row leaves its key and
/// arrives at the same one, so that no change has both the erased row and the one that stays.
struct counterpart {
  bytes key;
  std::uint32_t index = 0; ///< in the same block
  template <class Archive>
  void serialize(Archive& a) {
    a(key, index);
  }
};

/// A row before and after. Each change links to the previous change of its key.
struct change {
  std::string table;                         ///< "contract.table"
  bytes key;                                 ///< ordered encoding of the key's values
  std::optional<shared_bytes> before, after; ///< see decode_row; empty: no row, or erased
  std::uint32_t position = 0;                ///< of the operation in its block
  change_place previous;
  /// The identity of the row: the change that created it, perhaps under another key. After a
  /// delete, a row that a later transaction stores under the same key is another row, and may
  /// have another author.
  change_place created;
  std::optional<digest> before_erased, after_erased; ///< row_digest of an erased row
  migration_ptr migration = {};                      ///< null for other changes
  retirement retires = retirement::none;             ///< a deleted row retires without `before`

  std::shared_ptr<const counterpart> rekey = {}; ///< null for other changes

  bool has_row_after() const { return after || after_erased; }
  bool is_retirement() const { return retires != retirement::none; }
  /// True for both changes of an anonymising. Readers see only the second one.
  bool anonymises() const { return rekey && rekey->key == key; }
  template <class Archive>
  void serialize(Archive& a) {
    a(table, key, position, previous, created,
      erasable<std::optional<shared_bytes>, digest>{before, before_erased},
      erasable<std::optional<shared_bytes>, digest>{after, after_erased}, migration,
      closed(retires), rekey);
  }
};

/// A stored row is an encoded value_map, followed by a content_salt.
/// Errors: malformed.
result<value_map> decode_row(bytes_view row);
/// Only the value_map of a stored row, which must be valid.
bytes_view without_salt(bytes_view row);
/// `row`: as it is stored.
digest row_digest(bytes_view row);

/// Replaces both rows by their digests. False if there was nothing to erase.
bool erase_rows(change& row_change);

/// An entry that a change adds to a secondary index or removes from it. No encoded index key is
/// a prefix of another, so entries are ordered by index key, then row key.
struct index_change {
  std::string table;      ///< "contract.table"
  std::uint8_t index = 0; ///< its slot, see contracts::table::slots
  short_bytes index_key;  ///< ordered encoding of the indexed values
  short_bytes row_key;
  bool add = false; ///< false: remove the entry

  bool operator==(const index_change&) const = default;
};

/// The result of executing one block.
struct execution {
  block_height height = 0;
  digest block;
  std::int64_t time_ms = 0;
  std::vector<receipt> receipts;
  std::vector<change> changes;
  digest previous;                    ///< execution digest of height - 1
  std::vector<node_usage> usage = {}; ///< of the nodes that were active in this block, by node
  /// When another block can run a deferred operation; none if no operation is deferred.
  std::optional<std::int64_t> resume_after_ms = {};
  digest salt = {}; ///< of the block; only nodes may know it (S37.1)

  /// For `decode`, which must accept all that a block can produce. Events and results count
  /// towards the bytes that their block changes, and each of their values takes at least one.
  static constexpr std::size_t max_values = limits::max_block_change_bytes;

  template <class Archive>
  void serialize(Archive& a) {
    a(height, block, time_ms, receipts, changes, previous, usage, resume_after_ms, salt);
  }
};

digest events_digest(const std::vector<event>& events);
/// Replaces the events by their digest. False if there was nothing to erase.
bool erase_events(receipt& executed);

/// Number of rows and lists of events that are erased.
std::uint32_t erased_parts(const execution& executed);

/// `other` is another copy of the same execution. Takes from it the rows and events that are
/// erased or concealed in `target`, unless they are erased in `other`, too.
void merge_erased(execution& target, execution other);

/// Covers everything in `executed`, with the digests of events and rows, so it stays the same
/// after an erasure. Includes the previous digest, and so the whole history. It is the hash of
/// the block's leaf in the log (proofs/block_tree.hpp).
digest execution_digest(const execution& executed);
/// The previous digest of the first block.
digest genesis_execution(const digest& chain);

} // namespace tallymesh
