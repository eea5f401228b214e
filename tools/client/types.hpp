// What a client sends and receives: operations, receipts, rows and events. Contracts declare
// the fields of arguments and rows, so these are JSON objects. Value types; any thread.
#pragma once

#include "messages/text/json_fields.hpp"

#include <cstdint>
#include <optional>
#include <vector>

namespace tallymesh::client {

namespace json = boost::json;

/// The values of a row's key, in the order that the contract declares.
using row_key = std::vector<std::string>;

struct table_name {
  std::string contract, table;
  /// Reads "contract.table". Errors: bad_config.
  static result<table_name> from_text(std::string_view text);
};

/// 32 hexadecimal characters. They begin with the time, which keeps a node's index compact.
std::string new_operation_id();

/// However often it is submitted, an operation is executed once, because it keeps its id.
struct operation {
  std::string contract, action;
  json::object arguments{};
  std::string id = new_operation_id();
  json::array steps{}; ///< of a transaction, which has no contract, action and arguments

  static operation store(const table_name& table, json::object fields);
  static operation remove(const table_name& table, const row_key& key);
  /// Up to 1,000 steps that take effect together or not at all. Their own ids are not used.
  static operation transaction(const std::vector<operation>& steps);

  /// This store or delete with a condition: an object with the old values of fields, "absent"
  /// or "present". If it does not hold, the outcome is "conflict".
  operation expecting(json::value old) const;

  std::string to_json() const;
};

/// The result of an operation that is final.
struct receipt {
  struct event {
    std::string name;
    json::value fields;
  };

  std::string id;
  bool ok = false;         ///< false if the operation was refused when it was executed
  std::string outcome;     ///< "done", "no_change", "refused_by_contract", ...
  std::string detail;      ///< the contract's own code, or the field concerned
  std::string description; ///< of the outcome, for people
  std::uint64_t height = 0, gas = 0;
  std::size_t step = 0; ///< of a transaction: the one that was refused, from 1; 0: none
  std::vector<event> events;
  json::value document; ///< the node's whole answer

  /// Nothing if the answer is not a receipt.
  static std::optional<receipt> from_json(json::value answer);
  /// "refused_by_contract (not_open): the contract refused it"
  std::string explanation() const;
  /// A field of the first event that has it, such as "proposal"; empty if none has.
  std::string event_text(std::string_view field) const;
};

struct row {
  row_key key;
  json::value fields; ///< an object; all values but true and false are strings

  static row from_json(const json::value& answer);
  /// Empty if the row has no such text.
  std::string text(std::string_view field) const { return text::text_at(fields, field); }
};

/// The account that a token identifies.
struct session {
  std::string name, home; ///< "li-na" and "hq"
  std::string tier;       ///< of its home node
  std::uint16_t home_index = 0;
  std::string chain; ///< identifies the mesh
  std::vector<std::string> roles{};
  bool is_admin = false;
  std::vector<std::uint64_t> recoveries{}; ///< the last height that each one has kept
  std::string node{}, node_tier{};         ///< of the gateway; a guest has another home

  static session from_json(const json::value& answer);
  std::string account() const { return name + "@" + home; }
};

/// Something that happened on the chain.
struct event {
  std::string id;   ///< its place on the chain, the same at all nodes; empty for "behind"
  std::string kind; ///< change, erase, delivery, contract, receipt, block or behind
  json::value data;
};

struct event_page {
  std::vector<event> events;
  std::string next;         ///< for event_filter::after
  std::uint64_t height = 0; ///< no event of a block up to this one comes after `next`
};

/// Selects events. An empty member selects all.
struct event_filter {
  std::string contract{}; ///< "divisions"
  std::string table{};    ///< "divisions.cities"; several are separated by commas
  std::string record{};   ///< the key of a row of `table`
  std::string kinds{};    ///< "change,erase"
  /// The id of the last event that the client has processed. "0-0" begins with the first block,
  /// and an empty text with the next one.
  std::string after{};
};

} // namespace tallymesh::client
