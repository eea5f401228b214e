// Recognises rows whose keys were erased, so that an old export does not bring them back. It
// knows only the erasures whose keys the account may read. Main thread.
#pragma once

#include "tools/common/mesh.hpp"
#include "tools/tables/source/rows.hpp"

#include <map>

namespace tallymesh::tally {

class erased_rows {
public:
  /// Reads the erasures of the table, which must outlive the result. Errors: those of
  /// client::connection.
  static result<erased_rows> read(client::connection& client, const contracts::table& table);

  bool has(const bytes& encoded_key) const { return orders_.contains(encoded_key); }

  /// Gives the row a problem if its key was erased and the table has no new row with this key.
  /// Errors: those of client::connection.
  result<void> refuse_if_erased(client::connection& client, input_row& row) const;

private:
  struct last_order {
    std::pair<std::int64_t, std::int64_t> place; ///< height and position
    std::string when_and_by_whom;
  };

  const contracts::table* table_ = nullptr;
  std::map<bytes, last_order> orders_; ///< by encoded key
};

} // namespace tallymesh::tally
