// Erasure certificates: what they prove, and that every change is detected.
#include "tools/tally/certificates/erasure.hpp"

#include "messages/results/erasure_place.hpp"
#include "tests/unit/client/server.hpp"
#include "tests/unit/configs/config_fixture.hpp"
#include "tests/unit/storage/storage_fixture.hpp"
#include "tests/unit/tally/signing_mesh.hpp"
#include "tools/tally/certificates/receipt_verifier.hpp"
#include "tools/tally/certificates/receipts.hpp"
#include "tools/tally/certificates/trust.hpp"

#include <boost/test/unit_test.hpp>

namespace cli_certificate_tests {

using namespace tallymesh;
using namespace tallymesh::tally;
using contracts::erasure::place_state;

namespace {

/// A mesh of three nodes, an erasure order, and its certificate as a gateway writes it.
struct erased_mesh : signing_mesh {
  erasure request;

  erased_mesh() : signing_mesh(3) {
    request.id.raw[0] = 1;
    request.node = "a";
    request.author = "clerk";
    request.table = "shop.orders";
    request.key = {1, 2, 3};
    request.reason = "a person asked";
    request.height = 17;
    request.position = 2;
    request.time_ms = 1'000'000;
  }

  json::value attestation(std::uint8_t node, const std::string& places = "") const {
    return attestation(node, node, places);
  }
  json::value attestation(std::uint8_t node, std::uint8_t key,
                          const std::string& places) const {
    const auto keys = erasure_place{.places = places}.bind(signer(node, key));
    return {{"node", name_of(node)},
            {"signature", to_hex(attest(keys, request).signed_by.raw)},
            {"places", places}};
  }
  json::value certificate_with(const std::vector<json::value>& attestations) const {
    const json::object order{{"id", to_hex(request.id.raw)},
                             {"node", request.node},
                             {"number", 0},
                             {"author", request.author},
                             {"table", request.table},
                             {"row_key", to_hex(request.key)},
                             {"reach", to_hex(encode(erasure_reach(request)))},
                             {"reason", request.reason},
                             {"height", request.height},
                             {"position", request.position},
                             {"ordered_ms", request.time_ms},
                             {"signers", list_id().hex()},
                             {"nodes", json::array(attestations.begin(), attestations.end())}};
    return {{"kind", "tallymesh erasure certificate"},
            {"chain", mesh.chain.hex()},
            {"erasures", json::array(1, order)},
            {"members", members()}};
  }
  json::value certificate(const std::vector<std::uint8_t>& nodes) const {
    std::vector<json::value> attestations;
    for (const auto node : nodes)
      attestations.push_back(attestation(node));
    return certificate_with(attestations);
  }
  std::string names(const json::value& file, place_state state) const {
    return check_certificate(file, anchor()).value().places.names(state);
  }
  std::string refusal_of(const json::value& file) const {
    const auto checked = check_certificate(file, anchor());
    return checked ? "accepted" : std::string(to_string(checked.error().code));
  }
};

json::object& first_of(json::value& file) {
  return file.get_object()["erasures"].get_array()[0].get_object();
}

/// For a block at height 1, signed by all voters of genesis.
std::string proof_signed_by(const configs::genesis& mesh, std::int64_t time_ms) {
  execution executed;
  executed.height = 1;
  executed.time_ms = time_ms;
  executed.receipts.emplace_back().author = {"clerk", 0};
  executed.receipts[0].author_party = mesh.nodes[0].name;
  const auto shown = proofs::block_tree(executed).prove({proofs::disclosure{}});
  proofs::signed_head head{mesh.epoch, 1, shown.entry.leaf_hash()};
  for (std::uint8_t i = 0; i < mesh.nodes.size(); ++i) {
    const auto voter = ed25519_credentials(i, mesh.domain(), signing_mesh::key_of(i), {});
    head.signatures.emplace_back(i, voter.make(item_kind::attestation, 1, head.root).signed_by);
  }
  return proofs::write_proof({shown, {}, head, {}}, {mesh.chain, mesh.first_voter_set()});
}

} // namespace

BOOST_FIXTURE_TEST_SUITE(erasure_certificates, erased_mesh)

BOOST_AUTO_TEST_CASE(a_certificate_lists_the_nodes_that_erased_and_the_missing_ones) {
  const auto some = check_certificate(certificate({2, 0}), anchor());
  BOOST_TEST_REQUIRE(some.has_value(), some.error().context);
  BOOST_TEST_REQUIRE(some->erasures.size() == 1u);
  BOOST_TEST((some->erasures[0].order == request));
  BOOST_TEST(some->places.names(place_state::erased) == "a, c");
  BOOST_TEST(some->places.names(place_state::waiting) == "b");
  const auto all = check_certificate(certificate({0, 1, 2}), anchor());
  BOOST_TEST(to_string(all.value().places.outcome()) == "complete");
}

BOOST_AUTO_TEST_CASE(no_exception_can_be_edited_out_of_a_certificate) {
  request.spared = {{3, 0}};
  const auto good = certificate_with(
      {attestation(0), attestation(1, "topics b/out excepted Kafka\n"), attestation(2)});
  BOOST_TEST(names(good, place_state::excepted) == "topics b/out, spared rows of shop.orders");

  for (const auto* places : {"", "topics b/out erased\n"}) {
    auto edited = good;
    first_of(edited)["nodes"].at(1).at("places") = places;
    BOOST_TEST(refusal_of(edited) == "bad_signature");
  }
  auto without_spared = good;
  first_of(without_spared)["reach"] = to_hex(encode(erasure_reach()));
  BOOST_TEST(refusal_of(without_spared) == "bad_signature");
  BOOST_TEST(names(certificate({0, 2}), place_state::waiting) == "b");
}

BOOST_AUTO_TEST_CASE(every_change_of_a_certificate_is_detected) {
  const auto good = certificate({0, 1, 2});
  BOOST_TEST(refusal_of(good) == "accepted");
  for (const auto* field : {"node", "author", "table", "reason"}) {
    auto bad = good;
    first_of(bad)[field] = "other";
    BOOST_TEST(refusal_of(bad) == "bad_signature", field);
  }
  for (const auto* field : {"number", "height", "position", "ordered_ms"}) {
    auto bad = good;
    first_of(bad)[field] = 5;
    BOOST_TEST(refusal_of(bad) == "bad_signature", field);
  }
  auto other_row = good;
  first_of(other_row)["row_key"] = "010204";
  BOOST_TEST(refusal_of(other_row) == "bad_signature");
  auto other_signer = good;
  first_of(other_signer)["nodes"].get_array()[0].get_object()["node"] = "b";
  BOOST_TEST(refusal_of(other_signer) == "bad_signature");
  auto twice = good;
  auto& nodes = first_of(twice)["nodes"].get_array();
  nodes[1] = nodes[0];
  BOOST_TEST(refusal_of(twice) == "malformed");
  auto stranger = good;
  first_of(stranger)["nodes"].get_array()[0].get_object()["node"] = "moon";
  BOOST_TEST(refusal_of(stranger) == "conflict");
  auto other_mesh = good;
  other_mesh.get_object()["chain"] = digest{}.hex();
  BOOST_TEST(refusal_of(other_mesh) == "conflict");
}

BOOST_AUTO_TEST_CASE(nothing_is_accepted_without_a_signature) {
  BOOST_TEST(names(certificate({}), place_state::waiting) == "a, b, c");
  auto dated = certificate({0, 1, 2});
  first_of(dated)["nodes"].at(0).get_object()["attested_ms"] = 5;
  BOOST_TEST(refusal_of(dated) == "malformed");
  auto repeated = certificate({0, 1, 2});
  const json::value first = first_of(repeated);
  repeated.at("erasures").get_array().push_back(first);
  BOOST_TEST(refusal_of(repeated) == "malformed");
}

BOOST_AUTO_TEST_CASE(files_that_are_not_certificates_are_refused) {
  BOOST_TEST(refusal_of({}) == "malformed");
  BOOST_TEST(refusal_of({{"kind", "receipt"}}) == "malformed");
  auto empty = certificate({0});
  empty.get_object()["erasures"] = json::array();
  BOOST_TEST(refusal_of(empty) == "malformed");
  auto half = certificate({0});
  first_of(half).erase("row_key");
  first_of(half)["id"] = "01";
  BOOST_TEST(refusal_of(half) == "malformed");
}

BOOST_AUTO_TEST_CASE(an_observer_is_awaited_and_cannot_be_dropped_from_the_list) {
  const auto without = *this;
  add_to_list(3);
  BOOST_TEST(names(certificate({0, 1, 2, 3}), place_state::waiting) == "");
  auto file = certificate({0, 1, 2});
  BOOST_TEST(names(file, place_state::waiting) == "d");
  file.at("members") = without.members();
  first_of(file)["signers"] = without.list_id().hex();
  BOOST_TEST(refusal_of(file) == "bad_signature");
}

BOOST_AUTO_TEST_CASE(a_voter_that_was_rekeyed_after_the_order_signs_with_its_new_key) {
  const std::vector attestations{attestation(0), attestation(1, 9, "")};
  BOOST_TEST(refusal_of(certificate_with(attestations)) == "bad_signature");
  auto next = mesh.first_voter_set();
  next.voters[1].link_key = key_of(9).public_part();
  hand_over(next);
  BOOST_TEST(names(certificate_with(attestations), place_state::erased) == "a, b");
}

BOOST_AUTO_TEST_SUITE_END()

BOOST_AUTO_TEST_SUITE(receipt_proofs)

BOOST_AUTO_TEST_CASE(a_proof_is_void_if_its_block_is_newer_than_the_base_of_a_recovery) {
  signing_mesh nodes(3);
  sealed_block base;
  base.content.height = 20;
  base.content.time_ms = 5000;
  recovery_terms terms;
  terms.next = nodes.mesh.first_voter_set();
  terms.next.epoch = 2;
  nodes.mesh.recoveries.push_back(recovery_plan::make(base, terms));

  const auto in_time = check_proof(proof_signed_by(nodes.mesh, 5000), nodes.anchor());
  const auto later = check_proof(proof_signed_by(nodes.mesh, 5001), nodes.anchor());

  BOOST_TEST(in_time.has_value());
  BOOST_TEST(storage::testing::fails_with(later, "void proof"));
}

BOOST_AUTO_TEST_CASE(fewer_than_four_voters_prove_nothing_unless_the_verifier_allows_it) {
  for (const std::uint8_t voters : {1, 3, 4}) {
    const signing_mesh nodes(voters);
    const auto proof = proof_signed_by(nodes.mesh, 5000);
    auto anchor = read_trust_file(write_trust_file(nodes.mesh, ""), "mesh.trust").value();
    BOOST_TEST(check_proof(proof, anchor).has_value() == (voters == 4));
    anchor.allows_few_voters = true;
    BOOST_TEST(check_proof(proof, anchor).has_value());
  }
}

BOOST_AUTO_TEST_CASE(a_changed_trust_file_is_invalid_or_has_another_fingerprint) {
  signing_mesh nodes(1);
  const auto good = write_trust_file(nodes.mesh, "");
  const auto fingerprint = read_trust_file(good, "good").value().fingerprint;
  for (std::size_t i = 0; i + 1 < good.size(); ++i) {
    auto changed = good;
    changed[i] = static_cast<char>(changed[i] ^ 1);
    const auto read = read_trust_file(changed, "changed");
    BOOST_TEST((!read || read->fingerprint != fingerprint), "byte " << i);
  }
  nodes.hand_over(nodes.mesh.first_voter_set());
  const auto later = read_trust_file(write_trust_file(nodes.mesh, nodes.handovers), "later");
  BOOST_TEST(later.value().fingerprint != fingerprint);
}

BOOST_AUTO_TEST_CASE(a_new_receipt_is_refused_if_the_voters_of_an_ended_epoch_signed_it) {
  signing_mesh nodes(4);
  auto genesis_text = configs::fixture::genesis_text();
  nodes.mesh = configs::parse_genesis(genesis_text, "genesis.toml").value();
  for (std::uint8_t i = 0; i < 4; ++i)
    genesis_text = configs::fixture::replaced(genesis_text, nodes.mesh.nodes[i].vote_key.hex(),
                                              signing_mesh::key_of(i).public_part().hex());
  nodes.mesh = configs::parse_genesis(genesis_text, "genesis.toml").value();
  nodes.hand_over(nodes.mesh.first_voter_set());
  const storage::testing::temporary_directory home;
  const verify_options options{true,
                               {.genesis = home / "genesis.toml", .epochs = home / "epochs"}};
  std::ofstream(options.trust.genesis) << genesis_text;
  std::ofstream(options.trust.epochs) << nodes.handovers;
  const auto body = json::serialize(json::object{{"proof", proof_signed_by(nodes.mesh, 5000)}});
  const client::fixture::server gate([&](const auto&) {
    return client::fixture::server_answer{200, body, ""};
  });
  client::connection link(gate.target());
  const auto line = api::to_json(api::receipt{.id = operation_id{}.hex(), .height = 1});

  const auto checked = options.make_verifier({}).value()->check(link, line);

  BOOST_TEST(storage::testing::fails_with(checked, "an epoch that has ended"));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace cli_certificate_tests
