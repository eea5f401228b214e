// Finds codes that a spreadsheet has shortened: 007 became 7. Main thread.
#pragma once

#include "contracts/model/contract.hpp"
#include "tools/common/mesh.hpp"
#include "tools/tables/reconcile/reconciliation.hpp"

namespace tallymesh::tally {

class lost_zeros {
public:
  /// Reads some rows of the table. Finds nothing if its keys are not digits of one length, or
  /// if the account may not read them.
  lost_zeros(client::connection& client, const std::string& table);

  void observe(const row_reader& rows, const input_row& row);
  /// A sentence; empty if nothing was found.
  std::string warning() const;

private:
  struct code {
    std::string field;
    std::size_t digits = 0, column = SIZE_MAX;
  };
  std::string table_;
  std::vector<code> codes_;
  bool is_bound_ = false;
  std::size_t found_ = 0, first_line_ = 0;
  std::string example_;
};

/// Says so if a row that is only in the own data is on the chain with leading zeros.
void name_lost_zeros(reconcile_result& outcome);

} // namespace tallymesh::tally
