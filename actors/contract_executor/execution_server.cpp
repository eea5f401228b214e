#include "actors/contract_executor/execution_server.hpp"

#include "actors/runtime/context.hpp"

namespace tallymesh::contract_executor {

static std::int64_t clock_us() { return node::now().monotonic_ms * 1000; }

void execution_server::read(const storage::ledger& ledger, block_height height) {
  const auto found = node::value_or_end(ledger.execution_of(height), "ledger");
  height_ = height;
  execution_ = execution_digest(found);
  erased_ = erased_parts(found);
  encoded_ = encode(found);
}

std::optional<execution_server::answer> execution_server::next(const storage::ledger& ledger,
                                                               block_height stored) {
  const auto request = requests_.next(clock_us());
  if (!request) return std::nullopt;
  const auto began_us = node::processor_us();
  const auto& [requester, asked_heights] = *request;
  // The first request of a peer is for the digest. More may have been erased since the last
  // read.
  if (asked_heights.height != height_ || asked_heights.offset == digest_only) {
    height_ = 0;
    execution_ = {};
    erased_ = 0;
    encoded_.clear();
    if (asked_heights.height > 0 && asked_heights.height <= stored)
      read(ledger, asked_heights.height);
  }
  answer out{requester, answer_of(asked_heights, execution_, erased_, encoded_)};
  requests_.spent(node::processor_us() - began_us, clock_us());
  return out;
}

std::optional<std::int64_t> execution_server::wait_us() {
  return requests_.wait_us(clock_us());
}

} // namespace tallymesh::contract_executor
