// Decoding the hello of a peer, splitting what it sends then into frames, and decoding its
// report of links.
#include "actors/peer_link/framing.hpp"
#include "tests/fuzz/fuzz_input.hpp"

using namespace tallymesh;
using namespace tallymesh::peer_link;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  if (size >= hello_body_bytes)
    std::ignore = common_protocol(this_release(), hello_in({data, size}).runs);
  frame_reader reader;
  const auto hello = hello_frame({});
  bytes_view input = hello;
  TALLYMESH_INVARIANT(reader.next(input).has_value());
  reader.set_limit(4096);
  input = {data, size};
  for (auto frame = reader.next(input); frame && *frame; frame = reader.next(input)) {
    if ((*frame)->kind != frame_kind::links) continue;
    const auto row = links_in((*frame)->body);
    if (!row) continue;
    TALLYMESH_INVARIANT(row->size() <= max_row_links);
    const auto again = links_frame(*row);
    fuzzing::require_same(bytes(again.begin() + frame_header_bytes, again.end()),
                          (*frame)->body);
  }
  return 0;
}
