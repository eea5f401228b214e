// Decoding and verifying what a peer sends of a checkpoint or of old blocks. The first byte
// selects which.
#include "actors/machines/history/verifiers.hpp"
#include "tests/fuzz/fuzz_input.hpp"

using namespace tallymesh;
using namespace tallymesh::history;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  if (size == 0) return 0;
  const bytes_view input(data + 1, size - 1);
  const epoch_keys keys({}, {1, {}, 1, {{}}}, {});
  if (data[0] % 2 == 0) {
    fuzzing::require_canonical<proven_blocks>(input);
    block_verifier verifier({history_item::kind::blocks, 5, data[0] / 2u}, {}, {}, keys);
    TALLYMESH_INVARIANT(verifier.verify(input) == copy_state::invalid);
    start_verifier start({history_item::kind::start, 5, data[0] / 2u}, {}, keys, 1);
    TALLYMESH_INVARIANT(start.verify(input) == copy_state::invalid);
    return 0;
  }
  fuzzing::require_canonical<checkpoint_chunk>(input);
  const auto chunk = decode<checkpoint_chunk>(input);
  if (!chunk) return 0;
  // With its own digest, so that the checks after that one run, too.
  chunk_verifier verifier(chunks_digest(part_digest(chunk->part), chunk->rest), keys);
  if (verifier.verify(input) == copy_state::lacks_content)
    TALLYMESH_INVARIANT(verifier.verify(input) == copy_state::lacks_content);
  return 0;
}
