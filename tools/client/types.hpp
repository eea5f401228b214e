// What a client sends and receives: operations, receipts, rows and events. Contracts declare
// the fields of arguments and rows, so these are JSON objects. Value types; any thread.
#pragma once

#include "messages/api/accounts.hpp"
#include "messages/api/audit.hpp"
#include "messages/api/chain.hpp"
#include "messages/api/events.hpp"
#include "messages/api/json.hpp"
#include "messages/api/local_data.hpp"
#include "messages/api/logins.hpp"
#include "messages/api/node.hpp"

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

/// However often it is submitted within 35 days, an operation is executed once, because it
/// keeps its id.
struct operation {
  std::string contract, action;
  json::object arguments{};
  std::string id = new_operation_id();
  json::array steps{}; ///< of a transaction, which has no contract, action and arguments

  static operation store(const table_name& table, json::object fields);
  static operation remove(const table_name& table, const row_key& key);
  /// `fields`: the new key, other new values, and all encrypted values of the row.
  static operation rekey(const table_name& table, const row_key& key, json::object fields);
  /// A set of up to 1,000 rows, each an array with the values of `fields`. If it is not atomic,
  /// refused rows do not stop the others; receipt::step and receipt::returned name them.
  static operation store_rows(const table_name& table, const std::vector<std::string>& fields,
                              json::array rows, bool is_atomic = true);
  static operation remove_rows(const table_name& table, const std::vector<row_key>& keys,
                               bool is_atomic = true);
  /// Up to 1,000 steps that take effect together or not at all. Their own ids are not used.
  static operation transaction(const std::vector<operation>& steps);

  /// This store, delete or rekey with a condition: an object with the old values of fields,
  /// "absent" or "present". If it does not hold, the outcome is "conflict". A set takes one of
  /// these words, or an array with a condition for each row.
  operation expecting(json::value old) const;

  std::string to_json() const;
};

using api::event, api::event_page, api::receipt, api::session;

struct row {
  row_key key;
  json::value fields; ///< an object; all values but true and false are strings

  static row from(api::row_entry entry);
  /// Empty if the row has no such text.
  std::string text(std::string_view field) const { return text::text_at(fields, field); }
};

/// The values of a key in a response.
row_key texts_of(const json::value& key);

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
