// Events, webhooks and deliveries. Value types; any thread. Comments with three slashes are
// published in /v1/openapi.json.
#pragma once

#include "messages/api/operations.hpp"

namespace tallymesh::api {

struct change_event {
  std::string table;
  key_or_null key;
  one_of<"store", "delete"> action;
  row_or_null before, after;
  std::optional<bool> erased; ///< True if the rows before and after were erased
  std::string author, operation;
  std::int64_t time_ms = 0;
  std::optional<api::migration> migration;
  std::optional<earlier_form> before_form, after_form;
  /// True if the changes of this operation need not be applied together, as in a load
  std::optional<bool> independent;
  /// The operation is a part of a larger transaction of its author. That has ended when the
  /// author's row of distribution.transaction_ends gets this id
  std::optional<std::string> part_of;
  /// The operation has several transactions of its author, and this counts those that have
  /// changed rows, from 1
  std::optional<std::uint64_t> transaction;
  /// A rekey is a delete with new_key, and then a store with old_key, in one operation. Absent
  /// if the account may not read the row under that other key
  std::optional<key_values> old_key, new_key;
  /// Of the row. It outlasts new keys and anonymising, and a delete that a store of the same
  /// key follows in the same transaction
  std::string identity;
  /// The fields that were erased from the row. They take no value any more
  std::optional<std::vector<std::string>> anonymised;
  /// True if this store has anonymised the row. It has changed nothing else, and has no
  /// `before`
  std::optional<bool> anonymises;
};
BOOST_DESCRIBE_STRUCT(change_event, (),
                      (table, key, action, before, after, erased, author, operation, time_ms,
                       migration, before_form, after_form, independent, part_of, transaction,
                       old_key, new_key, identity, anonymised, anonymises))

/// Remove your copies of a row's values that you have from earlier events. An erasure has one
/// such event for each key that the row has had.
struct erase_event {
  struct omitted_keys {
    std::string owner; ///< Empty for further owners, if there are many
    std::uint64_t count = 0;
  };

  std::string table;
  /// The last key of the row. Deleted rows that ended under it are erased too
  key_or_null key;
  std::string reason, author, operation;
  std::int64_t time_ms = 0;
  /// Then `key` is null: the row once had this key, and another row can have it now. Only the
  /// changes with `identity` are erased
  std::optional<key_values> earlier_key;
  std::optional<std::string> identity; ///< Absent if the row was deleted before
  /// The identities of rows that have left `key` for another one. They are not erased
  std::optional<std::vector<std::string>> spared;
  /// Only these fields must go, because the row stays without them. A change with `anonymises`
  /// follows
  std::optional<std::vector<std::string>> anonymised;
  /// Keys of the row that are left out, because the author may not erase under their owner
  std::optional<std::vector<omitted_keys>> omitted;
};
BOOST_DESCRIBE_STRUCT(erase_event::omitted_keys, (), (owner, count))
BOOST_DESCRIBE_STRUCT(erase_event, (),
                      (table, key, reason, author, operation, time_ms, earlier_key, identity,
                       spared, anonymised, omitted))

struct delivery_event {
  std::int64_t number = 0; ///< In the inbox of the account's party
  std::string table;
  key_or_null key;
  std::string author;
};
BOOST_DESCRIBE_STRUCT(delivery_event, (), (number, table, key, author))

struct contract_event {
  std::string contract;
  std::int64_t version = 0;
  std::string digest; ///< Of the source
  std::int64_t time_ms = 0;
};
BOOST_DESCRIBE_STRUCT(contract_event, (), (contract, version, digest, time_ms))

struct receipt_event {
  api::receipt receipt;
};
BOOST_DESCRIBE_STRUCT(receipt_event, (), (receipt))

struct block_event {
  std::uint64_t height = 0;
  std::int64_t time_ms = 0;
  std::uint64_t operations = 0, changes = 0;
};
BOOST_DESCRIBE_STRUCT(block_event, (), (height, time_ms, operations, changes))

/// The operators have recovered the mesh. All subscribers get it, whatever they have selected.
struct recovery_event {
  std::uint64_t kept_height = 0; ///< Events of later blocks that came before this one are void
  std::string fingerprint;       ///< Of the plan
  bool lossless = false;         ///< Then there were none
  std::int64_t time_ms = 0;
};
BOOST_DESCRIBE_STRUCT(recovery_event, (), (kept_height, fingerprint, lossless, time_ms))

/// Only in streams: the subscriber is so many blocks behind.
struct behind_event {
  std::uint64_t blocks = 0;
};
BOOST_DESCRIBE_STRUCT(behind_event, (), (blocks))

/// Only in streams, as their last event.
struct error_event {
  std::string code, detail;
};
BOOST_DESCRIBE_STRUCT(error_event, (), (code, detail))

using event_data = std::variant<change_event, erase_event, delivery_event, contract_event,
                                receipt_event, block_event, recovery_event>;

/// Something that happened on the chain.
struct event {
  std::string id;   ///< Its place on the chain, the same at all nodes
  std::string kind; ///< change, erase, delivery, contract, receipt, block or recovery
  /// Has the schema KIND_event
  dynamic<event_data> data;
};
BOOST_DESCRIBE_STRUCT(event, (), (id, kind, data))

struct event_page {
  std::vector<event> events;
  std::string next;         ///< For `after`
  std::uint64_t height = 0; ///< No event of a block up to this one comes after `next`
};
BOOST_DESCRIBE_STRUCT(event_page, (), (events, next, height))

struct webhook {
  std::string id, url;
  std::string account; ///< Whose rights it has
  std::optional<std::string> contract;
  std::vector<std::string> tables;
  std::optional<key_values> record;
  std::vector<std::string> kinds; ///< Empty: all
  one_of<"active", "failing", "disabled"> state;
  std::string problem; ///< Why the last attempt failed, or why it is disabled
  std::string after;   ///< Id of the last delivered event
  /// Time of the first event that was not delivered; 0: there is none
  std::int64_t oldest_undelivered_ms = 0;
  std::vector<std::string> public_keys; ///< For v1a signatures (Ed25519), the newest first
  /// For v1 signatures (HMAC-SHA256). Only when the webhook is added or its key is replaced
  std::optional<std::string> secret;
};
BOOST_DESCRIBE_STRUCT(webhook, (),
                      (id, url, account, contract, tables, record, kinds, state, problem, after,
                       oldest_undelivered_ms, public_keys, secret))

using webhook_list = std::vector<webhook>;

struct webhook_test {
  bool accepted = false;
  std::int64_t status = 0; ///< Of HTTP; 0: no answer
  std::string problem;
};
BOOST_DESCRIBE_STRUCT(webhook_test, (), (accepted, status, problem))

struct delivery {
  std::int64_t number = 0; ///< In the inbox of the account's party, ascending
  std::string table;
  key_values key;
  row_or_null row;         ///< The current row; null if it was deleted
  std::int64_t height = 0; ///< Of the block that contains the distribution
  std::string author;
  std::int64_t distributed_ms = 0;
  std::optional<std::int64_t> deadline_ms;
  one_of<"pending", "applied"> state;
};
BOOST_DESCRIBE_STRUCT(delivery, (),
                      (number, table, key, row, height, author, distributed_ms, deadline_ms,
                       state))

struct delivery_page {
  std::vector<delivery> deliveries;
  std::int64_t next = 0; ///< For `after`
};
BOOST_DESCRIBE_STRUCT(delivery_page, (), (deliveries, next))

/// Has either numbers, or first and last.
struct acknowledgement {
  std::optional<hex<16>> id; ///< For the operation, chosen by the client
  /// Ascending, at most 999 above the first
  std::optional<std::vector<std::int64_t>> numbers;
  std::optional<std::int64_t> first;
  std::optional<std::int64_t> last; ///< At most first + 999
  std::optional<std::string> table; ///< Only rows of this table
  /// Hexadecimal: one bit for each number, beginning with first. By default all that the
  /// account may read
  std::optional<std::string> only;
};
BOOST_DESCRIBE_STRUCT(acknowledgement, (), (id, numbers, first, last, table, only))

struct lateness {
  struct recipient {
    std::string party;
    std::uint64_t open = 0;
    std::uint64_t late = 0; ///< Open after the deadline
    std::int64_t max_delay_ms = 0;
    bool complete = false;        ///< False: the numbers above are lower bounds
    std::uint64_t taken_late = 0; ///< Handed over after the deadline
    bool taken_late_complete = false;
  };

  std::vector<recipient> parties;
  /// The 100 rows of distribution.deliveries that are most overdue; null for a hidden one
  std::vector<row_or_null> deliveries;
};
BOOST_DESCRIBE_STRUCT(lateness::recipient, (),
                      (party, open, late, max_delay_ms, complete, taken_late,
                       taken_late_complete))
BOOST_DESCRIBE_STRUCT(lateness, (), (parties, deliveries))

struct row_deliveries {
  /// Rows of distribution.deliveries; null for a hidden one
  std::vector<row_or_null> deliveries;
  bool complete = false;
};
BOOST_DESCRIBE_STRUCT(row_deliveries, (), (deliveries, complete))

} // namespace tallymesh::api
