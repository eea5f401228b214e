// Reads what happened in a block as events, as far as the subscriber wants it and may see it.
// API.md describes them. One thread.
//
// Events are not stored, but derived from the block for each subscriber. A subscriber must be
// able to continue at another node, with another filter or with other rights. So every possible
// event gets its number, whether this subscriber gets it or not. If we counted only those that
// we send, the id "57-3" would name another event after a change of rights, and the subscriber
// would skip or repeat some.
#pragma once

#include "actors/gateway/queries/queries.hpp"
#include "messages/results/erasure.hpp"

#include <map>
#include <set>
#include <variant>

namespace tallymesh::gateway {

/// The position of an event on the chain, the same at every node. `number` counts the events of
/// a block from 1: for each operation its changes, then its receipt; at last the block itself.
/// 0 is before all of them. A new version of a contract comes before the changes of its
/// operation. Each change of a delivery or of an order to erase takes two numbers: first one
/// for the event of a new delivery or order, then one for the change. A recovery is the first
/// event of its block.
struct event_place {
  block_height height = 0;
  std::uint32_t number = 0;

  /// "4711-3"; after a recovery with the first digits of its fingerprint: "4711-3-3f2a81c0".
  std::string to_text(std::span<const recovery_plan> recoveries) const;
  /// Errors: malformed; conflict (the event is not on this chain).
  static result<event_place> from_text(std::string_view text,
                                       std::span<const recovery_plan> recoveries);
  /// A recovery can discard blocks and use their heights again. This returns the last position
  /// up to this one that is still on the chain. `known`: the block of the last recovery when
  /// this position was reached; zero if there was none.
  event_place kept_by(std::span<const recovery_plan> recoveries, const digest& known) const;
  auto operator<=>(const event_place&) const = default;
  template <class Archive>
  void serialize(Archive& a) {
    a(height, number);
  }
};

struct erase_event {
  std::string table;
  value key;
  std::string reason, author;
  operation_id operation;
  erasure_reach reach{};
};
struct delivery_event {
  std::int64_t number = 0;
  std::string table;
  value key;
  std::string author;
};
struct contract_event {
  std::string contract;
  std::int64_t version = 0;
  std::string digest; ///< of the source, in hexadecimal
};
struct receipt_event {
  tallymesh::receipt receipt;
  std::string lane; ///< name of its node
};
struct block_event {
  std::size_t operations = 0, changes = 0;
};

struct recovery_event {
  std::string fingerprint;
  bool is_lossless = false;
};

/// In the order of chain_event::data. "test" is no event of the chain.
inline constexpr std::string_view event_kinds[] = {"test",     "change",  "erase", "delivery",
                                                   "contract", "receipt", "block", "recovery"};
struct chain_event {
  event_place at;
  std::int64_t time_ms = 0; ///< of the block
  std::variant<std::monostate, attributed_change, erase_event, delivery_event, contract_event,
               receipt_event, block_event, recovery_event>
      data{};

  std::string_view kind() const { return event_kinds[data.index()]; }
};

struct event_list {
  std::vector<chain_event> events;
  std::size_t bytes = 0; ///< about as many as in JSON
};

struct event_filter {
  std::string contract{};            ///< empty: all
  std::vector<std::string> tables{}; ///< empty: all
  std::optional<bytes> record{};     ///< key of one row of the only table
  std::vector<std::string> kinds{};  ///< of event_kinds; empty: all

  bool wants(std::string_view kind) const;
  bool wants_table(std::string_view name) const;
  bool wants_contract(std::string_view name) const;
  bool selects_rows() const { return !tables.empty() || !contract.empty(); }
  /// False if blocks that changed only these tables have no events for this filter.
  bool may_match(const std::set<std::string>& changed_tables) const;
  template <class Archive>
  void serialize(Archive& a) {
    a(contract, tables, record, kinds);
  }
};

/// A filter as a client names it.
struct event_selection {
  std::optional<std::string> kinds; ///< separated by commas
  std::optional<std::string> contract;
  std::optional<std::string> table;  ///< one or more, separated by commas
  std::optional<std::string> record; ///< a key of `table`, as in contracts::key_parts
};
/// Errors: malformed, not_found, forbidden.
result<event_filter> make_event_filter(const query_context& context,
                                       const event_selection& selected);

class event_reader {
public:
  event_reader(const query_context& context, const event_filter& filter, event_list& out)
      : context_(context), filter_(filter), out_(out) {}

  /// Appends the events of the block behind `at`, and moves `at`. False if the list has reached
  /// the length of a page before the end of the block, or after a failure.
  bool read(const execution& block, event_place& at);
  /// Why the event behind `at` cannot be read.
  const std::optional<error>& failure() const { return failure_; }

private:
  /// `value_bytes`: of its rows or other values.
  template <class Data>
  void add(Data data, std::size_t value_bytes = 0);
  void read_change(const change& changed, const receipt& cause, std::uint32_t transaction);
  void read_erasure(const change& changed);
  void read_delivery(const change& changed);
  void read_contract(const change& changed);
  void read_receipt(const receipt& executed);
  /// Null if the contract no longer has the table.
  contracts::visible_rows* visible_in(const std::string& table);
  bool is_about(std::string_view table, const bytes& key) const;

  const query_context& context_;
  const event_filter& filter_;
  event_list& out_;
  event_place place_; ///< of the event that is being read
  std::int64_t time_ms_ = 0;
  std::map<std::string, contracts::visible_rows, std::less<>> tables_;
  std::map<const contracts::table*, table_versions> versions_;
  std::optional<error> failure_;
};

} // namespace tallymesh::gateway
