#include "actors/contract_executor/execution_reader.hpp"

namespace tallymesh::contract_executor {

result<fetched_execution> execution_reader::read(const storage::ledger& ledger,
                                                 const fetch_execution& request) {
  // We keep a large result for the requests for its parts. It must not outlive an erasure, and
  // a peer need not ask in the usual order. So each request checks whether an erasure was
  // ordered or carried out meanwhile. A request for the digest begins a new fetch, and always
  // reads the ledger.
  TALLYMESH_TRY(const auto unreadable_through, ledger.erasures.unreadable_through());
  TALLYMESH_TRY(const auto erased_through, ledger.erasures.erased_through());
  if (request.height != height_ || request.offset == digest_only
      || unreadable_through != unreadable_through_ || erased_through != erased_through_) {
    *this = {};
    unreadable_through_ = unreadable_through;
    erased_through_ = erased_through;
    const auto found = ledger.blocks.execution_of(request.height);
    if (!found && found.error().code != errc::not_found) return found.error();
    if (found) {
      height_ = request.height;
      execution_ = execution_digest(*found);
      erased_ = erased_parts(*found);
      encoded_ = encode(*found);
    }
  }
  auto answer = answer_of(request, execution_, erased_, encoded_);
  // The next request may come in months, and the values should not stay in memory until then.
  if (answer.offset + answer.part.size() == encoded_.size()) *this = {};
  return answer;
}

} // namespace tallymesh::contract_executor
