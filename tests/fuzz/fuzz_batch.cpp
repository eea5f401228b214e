// Decoding the body of a batch.
#include "messages/protocol/row_set.hpp"
#include "tests/fuzz/fuzz_input.hpp"

#include <numeric>

using namespace tallymesh;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  if (const auto opened = open_batch(bytes(data, data + size), {})) {
    const auto& batch = (*opened)->content;
    fuzzing::require_same(encode(batch), {data, size});
    TALLYMESH_INVARIANT(batch.seq > 0 && batch.lane < limits::max_members);
    TALLYMESH_INVARIANT(!batch.operations.empty());
    for (const auto& each : batch.operations)
      if (const auto set = row_set_of(each.action, each.arguments))
        TALLYMESH_INVARIANT(set->rows.size() == rows_in(each));
    // The signed bytes must not depend on the signature.
    auto first = batch.operations.front();
    const auto signed_digest = author_signing_digest({}, 0, first);
    first.author_signature.emplace();
    TALLYMESH_INVARIANT(author_signing_digest({}, 0, first) == signed_digest);
    // A batch with erased operations keeps its ID and can be decoded.
    std::vector<std::uint32_t> all(batch.operations.size());
    std::iota(all.begin(), all.end(), 0u);
    const auto less = erase_arguments(**opened, all);
    const auto again = open_batch(less->body, {});
    TALLYMESH_INVARIANT(again && (*again)->id == (*opened)->id
                        && (*again)->full_bytes == (*opened)->full_bytes
                        && (*again)->erased == all.size());
    TALLYMESH_INVARIANT((*again)->request_of(0) == (*opened)->request_of(0)
                        && (*again)->header().signatures == (*opened)->header().signatures);
  }
  return 0;
}
