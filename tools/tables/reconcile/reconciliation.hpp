// Compares a file with a table as it was after one block, and finds out since when each row
// differs and who changed it. Main thread.
#pragma once

#include "tools/common/mesh.hpp"
#include "tools/tables/reconcile/causes.hpp"
#include "tools/tables/source/rows.hpp"

#include "contracts/model/contract.hpp"
#include "tools/cli/output.hpp"

#include <map>

namespace tallymesh::tally {

struct reconcile_request {
  std::string table;
  row_source source;
  std::optional<std::uint64_t> height; ///< none: the newest block
  /// Only rows with these values; the mesh and the file are filtered alike.
  std::vector<std::pair<std::string, std::string>> where;
  /// Numbers that differ by no more than this are equal.
  std::vector<std::pair<std::string, std::string>> tolerance;
  bool keeps_rows = false;  ///< each difference gets the whole rows of both sides
  std::string name{};       ///< of the comparison, for the audit log; can be empty
  bool is_repeated = false; ///< the audit log has its result already
};

/// A change on the chain, as histories show it.
struct chain_change {
  std::int64_t height = 0, time_ms = 0;
  std::string author, action, operation;
};

struct field_difference {
  std::string field;
  value yours, chain;
  cause why{};
  bool is_time = false, is_encrypted = false;

  /// One of the two values, for people.
  value local(const value& side) const {
    if (const auto marker = unreadable_cause(side); !marker.empty())
      return value(unreadable_text(marker));
    return is_time && !side.is_null() ? value(cli::local_datetime(side.to_text())) : side;
  }
};

struct row_difference {
  enum class kind : std::uint8_t {
    only_yours,
    only_chain,
    different,
    repeated,  ///< an earlier line of the file has the same key
    unreadable ///< `problem` says why
  };
  kind type{};
  std::string key; ///< "2026,17"; empty if it cannot be read
  bytes encoded_key;
  std::size_t line = 0; ///< in the file; 0: there is none
  std::vector<field_difference> fields;
  value_map chain; ///< the row, if it is only on the chain, or with `keeps_rows`
  value_map yours; ///< the row, if it is only in yours, or with `keeps_rows`
  std::string problem;
  client::row_fault fault;          ///< of an unreadable row; stays if it becomes `different`
  bool is_explained = false;        ///< its history was read
  bool may_be_hidden = false;       ///< only in yours, but the account does not see all rows
  std::optional<chain_change> last; ///< at the compared height
  /// Yours is an earlier state of the chain: right until this change.
  std::optional<chain_change> outdated_since;
};

struct reconcile_result {
  std::string table, file;
  std::string sheet; ///< as row_reader names it
  footer_list footers;
  block_height height = 0;
  std::int64_t time_ms = 0; ///< of the block
  std::size_t yours = 0, chain = 0, equal = 0;
  /// Ascending. The chain lacks these rows and they are below its floor, so they do not differ.
  std::vector<std::size_t> retired_lines;
  std::vector<std::string> compared, not_in_file; ///< fields
  std::vector<std::string> hidden;                ///< fields that the account may not read
  /// Fields that it may read only in its own rows, and in how many others they are not
  /// compared.
  std::map<std::string, std::size_t> hidden_in_rows;
  std::vector<std::string> ignored;        ///< columns of the file
  std::vector<row_difference> differences; ///< by line; those only on the chain last
  std::size_t not_explained = 0; ///< differences whose history was not read: there are too many

  std::string source_name() const { return sheet.empty() ? file : file + " (" + sheet + ")"; }
  bool is_equal() const { return differences.empty(); }
  std::size_t count(row_difference::kind type) const;
  std::size_t outdated() const;
};

/// Also tells the audit log the result. Errors: those of the file and of the node; bad_config.
result<reconcile_result> reconcile(client::connection& client,
                                   const reconcile_request& request);

} // namespace tallymesh::tally
