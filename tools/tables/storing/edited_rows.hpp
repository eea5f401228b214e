// For `tally store --unchanged-since`: reduces the rows of an edited export to their edits,
// each with the old values as its condition. Holds the table in memory. Main thread.
//
// Suppose that a person exports a table, edits a price, and stores the file a day later.
// Storing whole rows would take back all that others have changed since. So each row is
// compared with the table at the height of the export. Edits that the chain has already are
// skipped, so the command can be repeated.
#pragma once

#include "contracts/model/contract.hpp"
#include "messages/protocol/signed_item.hpp"
#include "tools/client/loader.hpp"

#include <unordered_map>

namespace tallymesh::tally {

class edited_rows {
public:
  /// `table` must outlive the result. Errors: those of read_snapshot.
  static result<edited_rows> read(client::connection& client, const contracts::table& table,
                                  block_height height);

  /// False if nothing is left to store: the row was not edited, or the mesh has its edits.
  bool reduce(client::input_row& row);

private:
  struct versions {
    bytes exported;              ///< encoded; empty: there was no such row
    std::optional<bytes> newest; ///< only if it differs
  };

  const contracts::table* table_ = nullptr;
  std::unordered_map<std::string, versions> rows_; ///< by encoded key
};

} // namespace tallymesh::tally
