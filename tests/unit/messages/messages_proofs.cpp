// Merkle trees and proofs. tests/end_to_end/foreign_verifier also checks them with another
// verifier.
#include "messages/proofs/merkle.hpp"
#include "messages/proofs/proof_file.hpp"

#include <boost/test/unit_test.hpp>
#include <set>

namespace messages_proofs_tests {

using namespace tallymesh;
using namespace tallymesh::proofs;

namespace {

digest numbered(std::uint64_t number) { return plain_sha256(as_bytes(std::to_string(number))); }

subtree_source subtrees_of(const std::vector<digest>& leaves) {
  return [&leaves](std::uint64_t first, std::uint64_t end) {
    return tree_root(std::span(leaves).subspan(first, end - first));
  };
}

signing_key key_of(std::uint32_t epoch, node_index node) {
  return signing_key::from_seed(numbered(1000 * epoch + node).raw);
}

voter_set voter_set_of(std::uint32_t epoch, std::uint16_t size) {
  voter_set voters{.epoch = epoch, .lanes = size};
  for (node_index i = 0; i < size; ++i)
    voters.voters.push_back({.number = i,
                             .name = "province-" + std::to_string(i),
                             .vote_key = key_of(epoch, i).public_part()});
  return voters;
}

credentials keys_of(std::uint32_t epoch, node_index node) {
  return ed25519_credentials(node, {numbered(0), epoch}, key_of(epoch, node), {});
}

handover handover_after(const voter_set& before) {
  const auto nodes = before.validators(numbered(0));
  const auto next = voter_set_of(before.epoch + 1, nodes.size);
  const auto last = seal(
      keys_of(before.epoch, nodes.leader(1)),
      block{.epoch = before.epoch, .view = 1, .height = 1, .closes = closing{next.id(), {}}});
  certificate final_votes{item_kind::finalize, 1, last->id, {}};
  for (node_index i = 0; i < nodes.quorum(); ++i)
    final_votes.votes.emplace_back(
        i, keys_of(before.epoch, i).make(item_kind::finalize, 1, last->id).signed_by);
  return {next, {{last}, final_votes}};
}

operation request_of(std::uint32_t position) {
  operation request{.contract = "crm", .action = "rename"};
  put(request.arguments, "name", "name " + std::to_string(position));
  return request;
}

/// Each operation changes two rows.
execution execution_with(std::uint32_t operations) {
  execution executed{.height = 3, .block = numbered(1), .time_ms = 17, .salt = numbered(2)};
  for (std::uint32_t i = 0; i < operations; ++i) {
    const auto request = request_of(i);
    executed.receipts.push_back({.position = i,
                                 .author = {"li-na", 0},
                                 .request = request_digest(request),
                                 .changes = 2,
                                 .events = {{"renamed", request.arguments.decoded()}},
                                 .author_party = "hq"});
    for (const auto* table : {"crm.names", "crm.secrets"})
      executed.changes.push_back({.table = table,
                                  .key = {1},
                                  .before = shared_bytes(as_bytes("old row")),
                                  .after = shared_bytes(as_bytes(table + std::to_string(i))),
                                  .position = i});
  }
  return executed;
}

disclosure first_change_of(std::uint32_t receipt) {
  const auto request = request_of(receipt);
  return {receipt,
          shown_request{
              {}, request.contract, request.action, to_bytes(request.arguments.encoding())},
          true,
          {2 * receipt}};
}

struct signed_log {
  explicit signed_log(std::uint16_t voters, bool has_handover = false)
      : mesh{numbered(0), voter_set_of(1, voters)} {
    if (has_handover) handovers.push_back(handover_after(mesh.first));
  }

  /// The log has `size` blocks. Its other subtrees are arbitrary hashes.
  std::string prove(block_proof block, std::uint16_t signers, block_height size = 5) const {
    const known_leaf entry{block.entry.height - 1, block.entry.leaf_hash()};
    const auto path = inclusion_path(
        {&entry, 1}, size, [](std::uint64_t, std::uint64_t end) { return numbered(end); });
    signed_head head{static_cast<std::uint32_t>(handovers.size() + 1), size,
                     root_from_path({&entry, 1}, size, path).value()};
    for (node_index i = 0; i < signers; ++i)
      head.signatures.emplace_back(
          i, keys_of(head.epoch, i).make(item_kind::attestation, size, head.root).signed_by);
    return write_proof({std::move(block), path, head, handovers}, mesh);
  }

  trust_root mesh;
  std::vector<handover> handovers;
};

bytes extra_of(const std::string& text) {
  const auto start = text.find("extra ") + 6;
  return from_base64(text.substr(start, text.find('\n', start) - start)).value();
}

} // namespace

BOOST_AUTO_TEST_SUITE(messages_proofs)

BOOST_AUTO_TEST_CASE(a_path_proves_exactly_its_leaves) {
  for (std::uint64_t size = 0; size <= 9; ++size) {
    std::vector<digest> leaves;
    for (std::uint64_t i = 0; i < size; ++i)
      leaves.push_back(numbered(i));
    const auto root = tree_root(leaves);
    if (size > 0) BOOST_TEST((subtree_root(0, size, subtrees_of(leaves)) == root));
    for (unsigned subset = 0; subset < 1U << size; ++subset) {
      std::vector<known_leaf> shown;
      for (std::uint64_t i = 0; i < size; ++i)
        if (subset >> i & 1) shown.push_back({i, leaves[i]});
      auto path = inclusion_path(shown, size, subtrees_of(leaves));
      BOOST_TEST((root_from_path(shown, size, path) == root));
      if (!shown.empty()) {
        auto moved = shown, repeated = shown;
        ++moved.back().index;
        repeated.push_back({shown.back().index, numbered(99)});
        BOOST_TEST((root_from_path(moved, size, path) != root));
        BOOST_TEST(!root_from_path(repeated, size, path));
      }
      path.emplace_back();
      BOOST_TEST(!root_from_path(shown, size, path));
    }
  }
}

BOOST_AUTO_TEST_CASE(each_changed_byte_of_a_proof_fails) {
  const signed_log log(4, true);
  const auto executed = execution_with(3);
  const auto text = log.prove(block_tree(executed).prove({first_change_of(1)}), 3);
  const auto verified = verify_proof(text, log.mesh);
  BOOST_TEST_REQUIRE(verified.has_value(), verified.error().context);
  BOOST_TEST(verified->head.epoch == 2u);

  for (std::size_t i = 0; i < text.size(); ++i) {
    auto changed = text;
    changed[i] = changed[i] == 'A' ? 'B' : 'A';
    BOOST_TEST(!verify_proof(changed, log.mesh), "byte " << i);
    BOOST_TEST(!verify_proof(text.substr(0, i), log.mesh), i << " bytes");
  }
  const auto last_line = text.substr(text.rfind('\n', text.size() - 2) + 1);
  for (const auto& more : {std::string("\n"), last_line, "x" + last_line})
    BOOST_TEST(!verify_proof(text + more, log.mesh));
}

BOOST_AUTO_TEST_CASE(only_a_quorum_of_this_mesh_and_epoch_makes_a_proof) {
  signed_log log(7);
  const auto executed = execution_with(1);
  const auto block = block_tree(executed).prove({first_change_of(0)});
  const auto text = log.prove(block, 5);
  BOOST_TEST(verify_proof(text, log.mesh).has_value());
  BOOST_TEST(!verify_proof(log.prove(block, 4), log.mesh));
  BOOST_TEST(!verify_proof(text, {numbered(7), log.mesh.first}));

  auto old_keys = verify_proof(text, log.mesh).value();
  old_keys.handovers = {handover_after(log.mesh.first)};
  old_keys.head.epoch = 2;
  BOOST_TEST(!verify_proof(write_proof(old_keys, log.mesh), log.mesh));

  log.handovers = {handover_after(log.mesh.first)};
  BOOST_TEST(verify_proof(log.prove(block, 5), log.mesh).has_value());
  log.handovers[0].proof.finalization.votes.resize(3); // f + 1
  BOOST_TEST(!verify_proof(log.prove(block, 5), log.mesh));
}

BOOST_AUTO_TEST_CASE(a_proof_with_31_voters_is_below_8_kb) {
  const signed_log log(31);
  const auto executed = execution_with(16'384);
  const auto text =
      log.prove(block_tree(executed).prove({first_change_of(5000)}), 21, block_height{1} << 40);
  BOOST_TEST(verify_proof(text, log.mesh).has_value());
  BOOST_TEST(text.size() < 8000u);
}

BOOST_AUTO_TEST_CASE(withheld_parts_cannot_be_guessed) {
  const signed_log log(1);
  auto executed = execution_with(2);
  const auto prove = [&] {
    return block_tree(executed).prove({{.receipt = 0, .changes = {0}}});
  };
  const auto proof = prove();
  const auto extra = extra_of(log.prove(proof, 1));
  const auto has = [&](bytes_view part) {
    return as_text(extra).find(as_text(part)) != std::string_view::npos;
  };
  BOOST_TEST(has(as_bytes("crm.names0")));
  for (const auto* hidden : {"crm.secrets", "crm.names1", "old row", "rename"})
    BOOST_TEST(!has(as_bytes(hidden)), hidden);
  for (const auto& unsalted :
       {executed.salt, executed.receipts[0].request, events_digest(executed.receipts[0].events),
        row_digest(as_bytes("old row")), row_digest(as_bytes("crm.secrets0"))})
    BOOST_TEST(!has(unsalted.raw));

  // No hash follows from the content alone.
  executed.salt = numbered(3);
  const auto other = prove();
  const auto &first = proof.operations[0], &second = other.operations[0];
  BOOST_TEST((std::get<digest>(first.request) != std::get<digest>(second.request)));
  BOOST_TEST((std::get<digest>(first.details) != std::get<digest>(second.details)));
  BOOST_TEST((first.changes_path.at(0) != second.changes_path.at(0)));
  BOOST_TEST((proof.receipts_path.at(0) != other.receipts_path.at(0)));
  BOOST_TEST((proof.entry.rest != other.entry.rest));

  auto all = first_change_of(0);
  all.changes.push_back(1);
  std::set<part_salt> salts;
  const auto whole = block_tree(executed).prove({all, first_change_of(1)});
  for (const auto& each : whole.operations) {
    salts.insert(std::get<shown_request>(each.request).salt);
    salts.insert(std::get<shown_details>(each.details).salt);
    for (const auto& changed : each.changes)
      salts.insert(changed.salt);
  }
  BOOST_TEST(salts.size() == 7u);
  BOOST_TEST(is_consistent(whole));
}

BOOST_AUTO_TEST_CASE(erasing_other_rows_changes_no_proof) {
  const signed_log log(1);
  auto executed = execution_with(2);
  const auto prove = [&] {
    return log.prove(block_tree(executed).prove({first_change_of(0)}), 1);
  };
  const auto before = prove();
  for (const auto index : {1, 2, 3})
    erase_rows(executed.changes[index]);
  erase_events(executed.receipts[1]);
  BOOST_TEST(prove() == before);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace messages_proofs_tests
