// Certificates, proofs, trust files and invitations. None can be valid, because no input has
// the signature of a node.
#include "tools/common/membership/invitation.hpp"
#include "tools/tally/certificates/consistency.hpp"
#include "tools/tally/certificates/erasure.hpp"
#include "tools/tally/certificates/receipts.hpp"
#include "tools/tally/certificates/trust.hpp"

#include <fstream>
#include <sys/mman.h>

using namespace tallymesh;
using namespace tallymesh::tally;

static configs::genesis small_mesh() {
  initialise_crypto();
  configs::genesis mesh;
  for (const std::uint8_t i : {1, 2, 3, 4}) {
    configs::genesis_node node;
    node.name = std::string(1, static_cast<char>('a' + i - 1));
    node.link_key = node.vote_key = signing_key::from_seed({i}).public_part();
    mesh.nodes.push_back(node);
  }
  return mesh;
}

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  static const trust_anchor anchor{small_mesh()};
  const std::string_view text(reinterpret_cast<const char*>(data), size);
  TALLYMESH_INVARIANT(!check_consistency(text, anchor));
  TALLYMESH_INVARIANT(!check_proof(text, anchor));
  // The input as the line `extra`, and as all that follows it.
  const auto start = std::string(proofs::proof_heading) + "extra ";
  TALLYMESH_INVARIANT(!check_proof(start + to_base64({data, size}) + "\nindex 0\n\n"
                                       + proofs::checkpoint_text({anchor.mesh.chain, 1}, 1, {})
                                       + "\n",
                                   anchor));
  static const auto empty = proofs::write_proof({}, {});
  TALLYMESH_INVARIANT(
      !check_proof(empty.substr(0, empty.find("index")) + std::string(text), anchor));
  if (const auto file = parse_json(text))
    if (const auto checked = check_certificate(*file, anchor))
      TALLYMESH_INVARIANT(
          checked->places.names(contracts::erasure::place_state::erased).empty());
  const json::object list{{"epoch", 1}, {"nodes", text}};
  if (const auto read =
          read_signers({{"handovers", ""}, {"signers", json::array(1, list)}}, anchor))
    TALLYMESH_INVARIANT(read->begin()->second.voters == anchor.mesh.nodes.size());
  // The input as a trust file, and as its first voters. Anyone can write a valid one.
  auto trust_file = parse_json(write_trust_file(anchor.mesh, "")).value();
  trust_file.at("first_voters") = to_hex(bytes_view(data, size));
  for (const auto& each : {std::string(text), json::serialize(trust_file)})
    if (const auto read = read_trust_file(each, "input"))
      TALLYMESH_INVARIANT(!check_proof(empty, *read));
  static const auto path = "/proc/self/fd/" + std::to_string(::memfd_create("invitation", 0));
  std::ofstream(path, std::ios::binary) << text;
  TALLYMESH_INVARIANT(!membership::read_invitation(path));
  return 0;
}
