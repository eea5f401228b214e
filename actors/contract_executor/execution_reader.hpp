// Reads results for peers that cannot execute a block because arguments in it were erased
// (S17.5). It keeps a result while a peer fetches it in parts. One thread.
#pragma once

#include "actors/machines/contract_executor/execution_fetch.hpp"
#include "storage/ledger/ledger.hpp"

namespace tallymesh::contract_executor {

class execution_reader {
public:
  /// Can take long. Errors: those of the ledger, except not_found.
  result<fetched_execution> read(const storage::ledger& ledger, const fetch_execution& request);

private:
  block_height height_ = 0;
  block_height unreadable_through_ = 0, erased_through_ = 0; ///< of the ledger, at the read
  digest execution_;
  std::uint32_t erased_ = 0;
  bytes encoded_;
};

} // namespace tallymesh::contract_executor
