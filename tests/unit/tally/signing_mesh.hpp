// The nodes a, b, c, ... of a mesh, as certificates name them.
#pragma once

#include "contracts/execution/members.hpp"
#include "tools/tally/certificates/parts.hpp"

namespace tallymesh::tally {

struct signing_mesh {
  configs::genesis mesh;
  std::string listed, handovers;
  std::uint32_t epoch = 1;
  std::vector<handover> own_epochs; ///< of the verifier

  explicit signing_mesh(std::uint8_t voters) {
    mesh.chain.raw[0] = 9;
    for (std::uint8_t i = 0; i < voters; ++i) {
      auto& node = mesh.nodes.emplace_back();
      node.name = name_of(i);
      node.link_key = node.vote_key = key_of(i).public_part();
      add_to_list(i);
    }
  }
  static std::string name_of(std::uint8_t node) {
    return std::string(1, static_cast<char>('a' + node));
  }
  static signing_key key_of(std::uint8_t node) { return signing_key::from_seed({node, 1}); }

  void add_to_list(std::uint8_t node) {
    listed += std::to_string(node) + " " + name_of(node) + " "
              + key_of(node).public_part().hex() + "\n";
  }
  trust_anchor anchor() const { return {mesh, own_epochs, "epochs", {}, true}; }
  digest list_id() const { return contracts::signers_digest(epoch, listed); }
  credentials signer(std::uint8_t node, std::uint8_t key) const {
    return ed25519_credentials(node, contracts::certificate_domain(mesh.chain, list_id()),
                               key_of(key), {});
  }
  json::value members() const {
    const json::object list{{"epoch", epoch}, {"nodes", listed}};
    return {{"handovers", handovers}, {"signers", json::array(1, list)}};
  }
  /// The voters of genesis close their epoch at height 20.
  handover hand_over(voter_set next) {
    next.epoch = 2;
    const auto voter = [&](std::uint8_t node) {
      return ed25519_credentials(node, mesh.domain(), key_of(node), {});
    };
    const auto last = seal(voter(0), block{.epoch = 1,
                                           .view = 1,
                                           .height = 20,
                                           .time_ms = 2'000'000,
                                           .closes = closing{next.id(), {}}});
    certificate proof{item_kind::finalize, 1, last->id, {}};
    for (std::uint8_t i = 0; i < mesh.nodes.size(); ++i)
      proof.votes.emplace_back(i, voter(i).make(proof.kind, 1, last->id).signed_by);
    const handover closed{next, {{last}, proof}};
    handovers = write_handovers({&closed, 1});
    return closed;
  }
};

} // namespace tallymesh::tally
