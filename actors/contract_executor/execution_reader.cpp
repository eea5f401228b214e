#include "actors/contract_executor/execution_reader.hpp"

namespace tallymesh::contract_executor {

result<fetched_execution> execution_reader::read(const storage::ledger& ledger,
                                                 const fetch_execution& request) {
  // We keep the last result for the requests for its parts. But a request for the digest begins
  // a new fetch, and more may have been erased since the last read, so it always reads the
  // ledger.
  if (request.height != height_ || request.offset == digest_only) {
    *this = {};
    const auto found = ledger.blocks.execution_of(request.height);
    if (!found && found.error().code != errc::not_found) return found.error();
    if (found) {
      height_ = request.height;
      execution_ = execution_digest(*found);
      erased_ = erased_parts(*found);
      encoded_ = encode(*found);
    }
  }
  return answer_of(request, execution_, erased_, encoded_);
}

} // namespace tallymesh::contract_executor
