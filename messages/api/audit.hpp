// The audit log of a node: its entries, its files, and their verification against the chain.
// Value types; any thread. Comments with three slashes are published in /v1/openapi.json.
#pragma once

#include "messages/api/members.hpp"

namespace tallymesh::api {

using audit_kind = one_of<"read", "search", "sql", "export", "comparison", "subscription",
                          "write", "login", "refusal", "administration", "shell">;

/// One line of the audit log.
struct audit_entry {
  /// The encrypted values that were decrypted for the account.
  struct decryption {
    std::vector<std::string> fields;
    std::vector<std::string> keys; ///< Of their rows, as on command lines
    std::string salt;              ///< Random, so that no digest confirms a guess of the keys
  };

  std::int64_t time_ms = 0; ///< Of the first request
  audit_kind kind;
  std::string account;   ///< Empty for strangers. For the shell, the name of the operator
  std::string address;   ///< Of the client, or the host of a webhook. A star means several
  std::string interface; ///< rest, soap, xml, console, webhook or shell
  std::string action;    ///< The operationId of the route, or the command of the shell
  std::string table;
  std::string selection;      ///< Filters or SQL, without their values
  std::uint64_t requests = 1; ///< 0 if the entry continues an earlier one
  std::uint64_t rows = 0;
  std::string outcome;                      ///< ok, equal, different, or the code of an error
  std::optional<std::uint64_t> differences; ///< Only for the result of a comparison
  std::optional<std::string> name;          ///< Of that comparison
  std::optional<decryption> decrypted;
};
BOOST_DESCRIBE_STRUCT(audit_entry::decryption, (), (fields, keys, salt))
BOOST_DESCRIBE_STRUCT(audit_entry, (),
                      (time_ms, kind, account, address, interface, action, table, selection,
                       requests, rows, outcome, differences, name, decrypted))

struct audit_page {
  std::vector<audit_entry> entries; ///< The last written one first
  nullable<std::string> next;       ///< For `before`. An empty page can have a successor
  std::uint64_t damaged_lines = 0;  ///< Lines that might match, but are no entries
};
BOOST_DESCRIBE_STRUCT(audit_page, (), (entries, next, damaged_lines))

struct audit_file {
  std::string name;
  std::uint64_t size_bytes = 0;
};
BOOST_DESCRIBE_STRUCT(audit_file, (), (name, size_bytes))

struct audit_file_list {
  std::string node;
  std::uint64_t height = 0; ///< The files have all entries that were anchored up to this block
  std::vector<audit_file> files; ///< Oldest first
};
BOOST_DESCRIBE_STRUCT(audit_file_list, (), (node, height, files))

/// What some anchors on the chain say about a log. The counts of all pages add up.
struct audit_verification {
  /// The first anchor of a file that fails.
  struct mismatch {
    std::string file;
    one_of<"changed", "truncated", "missing", "backdated"> problem;
    std::uint64_t first_line = 0, last_line = 0;
  };

  std::uint64_t verified_entries = 0;
  std::uint64_t verified_bytes = 0;    ///< The other bytes of the files are not anchored yet
  std::uint64_t expired_entries = 0;   ///< Removed after the time that their anchors name
  std::int64_t expired_through_ms = 0; ///< When the newest of these was anchored
  /// Not verified, because they were anchored days after their time: the node was down, or has
  /// invented them
  std::uint64_t late_entries = 0;
  std::vector<mismatch> mismatches;
  nullable<std::string> next; ///< For `after`; null on the last page
};
BOOST_DESCRIBE_STRUCT(audit_verification::mismatch, (), (file, problem, first_line, last_line))
BOOST_DESCRIBE_STRUCT(audit_verification, (),
                      (verified_entries, verified_bytes, expired_entries, expired_through_ms,
                       late_entries, mismatches, next))

/// What a client has found when it compared a table with its own data.
struct comparison_result {
  static constexpr std::size_t max_bytes = 1024;

  std::uint64_t rows = 0;          ///< Of the chain, that were compared
  std::uint64_t differences = 0;   ///< Rows
  std::optional<std::string> name; ///< Up to 64 of a-z, 0-9, - and _
  /// True if it was limited to some rows, or to an earlier block. /v1/copies then leaves it out
  std::optional<bool> is_partial;
};
BOOST_DESCRIBE_STRUCT(comparison_result, (), (rows, differences, name, is_partial))

} // namespace tallymesh::api
