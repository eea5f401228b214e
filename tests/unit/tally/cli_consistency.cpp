// Certificates of consistency: what they prove, and that no change goes unnoticed.
#include "tools/tally/certificates/consistency.hpp"

#include "tests/unit/tally/signing_mesh.hpp"

#include <boost/test/unit_test.hpp>

namespace cli_consistency_tests {

using namespace tallymesh;
using namespace tallymesh::tally;

namespace {

struct four_nodes : signing_mesh {
  certified_table table;

  four_nodes() : signing_mesh(4) {
    table = {"shop.orders", 17, {}, 1'000'000, 5, {}, "1", 18, {}};
    table.block.raw[3] = 3;
    table.content.raw[4] = 4;
  }

  /// The row that a node has stored on the chain.
  json::value row(std::uint8_t node, const certified_table& certified) const {
    const auto keys = signer(node, node);
    return {{"id", "1"},
            {"by", name_of(node)},
            {"records", certified.records},
            {"content", certified.content.hex()},
            {"digests",
             json::serialize(json::object{{"salt_digest", certified.salt_digest.hex()}})},
            {"signature", to_hex(attest(keys, certified).signed_by.raw)}};
  }
  std::string certificate(const std::vector<std::uint8_t>& nodes) const {
    std::vector<json::value> rows;
    for (const auto node : nodes)
      rows.push_back(row(node, table));
    return consistency_certificate(table, rows, members(), anchor()).value();
  }
  std::string refusal_of(std::string_view file) const {
    const auto checked = check_consistency(file, anchor());
    return checked ? "accepted" : std::string(to_string(checked.error().code));
  }
  /// Changes the parsed file and writes it in the same form.
  template <class F>
  std::string refusal_after(F change) const {
    auto file = parse_json(certificate({0, 1, 2, 3})).value();
    change(file.get_object());
    return refusal_of(json::serialize(file) + "\n");
  }
};

} // namespace

BOOST_FIXTURE_TEST_SUITE(consistency_certificates, four_nodes)

BOOST_AUTO_TEST_CASE(a_certificate_names_who_agrees_who_differs_and_who_has_not_signed) {
  auto other = table;
  other.records = 6;
  const auto file =
      consistency_certificate(table, {row(3, table), row(0, other), row(1, table)}, members(),
                              anchor())
          .value();
  const auto read = check_consistency(file, anchor());
  BOOST_TEST_REQUIRE(read.has_value(), read.error().context);
  BOOST_TEST((read->table == table));
  BOOST_TEST((read->agreed == std::vector<std::string>{"b", "d"}));
  BOOST_TEST((read->differ == std::vector<std::string>{"a"}));
  BOOST_TEST((read->missing == std::vector<std::string>{"c"}));
  BOOST_TEST(!read->is_quorum());
  BOOST_TEST(check_consistency(certificate({0, 2, 3}), anchor())->is_quorum());
  BOOST_TEST(refusal_of(certificate({})) == "not_found");
}

BOOST_AUTO_TEST_CASE(a_node_with_another_secret_is_not_said_to_differ) {
  auto other = table;
  other.salt_digest.raw[0] = other.content.raw[0] = 1;
  const auto file = consistency_certificate(
      table, {row(0, other), row(1, table), row(2, table)}, members(), anchor());
  const auto read = check_consistency(file.value(), anchor()).value();
  BOOST_TEST(read.differ.empty());
  BOOST_TEST((read.incomparable == std::vector<std::string>{"a"}));
}

BOOST_AUTO_TEST_CASE(a_certificate_with_one_changed_byte_is_invalid) {
  const auto good = certificate({0, 1, 3});
  BOOST_TEST(refusal_of(good) == "accepted");
  for (std::size_t i = 0; i < good.size(); ++i)
    for (const unsigned flipped : {0x01, 0x20, 0x80}) { // 0x20 changes the case of letters
      auto bad = good;
      bad[i] = static_cast<char>(static_cast<unsigned char>(bad[i]) ^ flipped);
      if (refusal_of(bad) == "accepted") BOOST_ERROR("byte " << i << ": " << bad);
    }
  BOOST_TEST(refusal_of(good + " ") == "malformed");
  BOOST_TEST(refusal_of(good.substr(0, good.size() - 1)) == "malformed");
}

BOOST_AUTO_TEST_CASE(forged_certificates_are_refused) {
  const auto nodes = [](json::object& file) -> json::array& {
    return file["nodes"].get_array();
  };
  BOOST_TEST(refusal_after([](auto&) {}) == "accepted");
  BOOST_TEST(refusal_after([&](auto& document) { nodes(document)[1] = nodes(document)[0]; })
             == "malformed");
  BOOST_TEST(
      refusal_after([&](auto& document) { nodes(document).push_back(nodes(document)[3]); })
      == "malformed");
  BOOST_TEST(
      refusal_after([&](auto& document) { nodes(document)[1].get_object()["node"] = "a"; })
      == "malformed");
  BOOST_TEST(
      refusal_after([&](auto& document) { nodes(document)[3].get_object()["node"] = "moon"; })
      == "conflict");
  BOOST_TEST(refusal_after([](auto& document) { document["height"] = 16; }) == "bad_signature");
  BOOST_TEST(refusal_after([](auto& document) { document["table"] = "shop.notes"; })
             == "bad_signature");
  BOOST_TEST(refusal_after([](auto& document) { document["chain"] = digest{}.hex(); })
             == "conflict");
  BOOST_TEST(refusal_after([](auto& document) { document["missing"] = json::array{"a"}; })
             == "malformed");
  // The same nodes in another mesh, whose chain the file then claims to be ours.
  auto other = *this;
  other.mesh.chain.raw[0] = 8;
  auto theirs = parse_json(other.certificate({0, 1, 2})).value();
  theirs.get_object()["chain"] = mesh.chain.hex();
  BOOST_TEST(refusal_of(json::serialize(theirs) + "\n") == "bad_signature");
}

BOOST_AUTO_TEST_CASE(a_false_signature_on_the_chain_does_not_spoil_the_certificate) {
  auto forged = row(1, table);
  forged.get_object()["by"] = "a";
  const auto read = check_consistency(
      consistency_certificate(table, {forged, row(1, table), {{"by", "moon"}}}, members(),
                              anchor())
          .value(),
      anchor());
  BOOST_TEST_REQUIRE(read.has_value(), read.error().context);
  BOOST_TEST((read->agreed == std::vector<std::string>{"b"}));
}

BOOST_AUTO_TEST_CASE(only_voters_confirm_the_keys_of_observers_and_make_a_quorum) {
  add_to_list(4);
  BOOST_TEST(check_consistency(certificate({0, 1, 4}), anchor()).value().agreed.size() == 2u);
  const auto read = check_consistency(certificate({0, 1, 2, 4}), anchor()).value();
  BOOST_TEST(read.voters_agreed == 3u);
  BOOST_TEST((read.basis.vouched == std::vector<std::string>{"e"}));
}

BOOST_AUTO_TEST_CASE(two_stolen_link_keys_cannot_invent_the_keys_of_other_voters) {
  for (const std::uint8_t node : {2, 3})
    listed.replace(listed.find(key_of(node).public_part().hex()), 64,
                   key_of(node + 10).public_part().hex());
  std::vector rows{row(0, table), row(1, table), row(2, table), row(3, table)};
  for (const std::uint8_t node : {2, 3})
    rows[node].at("signature") = to_hex(attest(signer(node, node + 10), table).signed_by.raw);
  const auto file = consistency_certificate(table, rows, members(), anchor()).value();
  const auto read = check_consistency(file, anchor()).value();
  BOOST_TEST((read.agreed == std::vector<std::string>{"a", "b"}));
  BOOST_TEST(!read.is_quorum());
}

BOOST_AUTO_TEST_CASE(a_founder_cannot_invent_voters) {
  static_cast<signing_mesh&>(*this) = signing_mesh(1);
  auto next = mesh.first_voter_set();
  for (const std::uint8_t node : {1, 2, 3}) {
    add_to_list(node);
    next.voters.push_back({next.lanes++, name_of(node), "x:1", key_of(node).public_part(), {}});
  }
  BOOST_TEST(check_consistency(certificate({0, 1, 2, 3}), anchor()).value().voters_agreed
             == 1u);
  epoch = 2;
  own_epochs = {hand_over(next)};
  const auto file = certificate({0, 1, 2, 3});
  BOOST_TEST(refusal_of(file) == "accepted");
  next.voters[3].link_key = key_of(9).public_part();
  own_epochs = {hand_over(next)};
  BOOST_TEST(refusal_of(file) == "conflict");
  own_epochs.clear();
  BOOST_TEST(refusal_of(file) == "forbidden");
}

BOOST_AUTO_TEST_CASE(voters_cannot_sign_for_blocks_after_their_epoch) {
  own_epochs = {hand_over(mesh.first_voter_set())};
  handovers.clear();
  table.height = 20;
  BOOST_TEST(refusal_of(certificate({0, 1, 2})) == "accepted");
  ++table.height;
  BOOST_TEST(refusal_of(certificate({0, 1, 2})) == "conflict");
  --table.height;
  table.time_ms = 2'000'001;
  BOOST_TEST(refusal_of(certificate({0, 1, 2})) == "conflict");
}

BOOST_AUTO_TEST_CASE(handovers_prove_the_voters_of_a_later_epoch) {
  auto next = mesh.first_voter_set();
  next.voters.push_back({next.lanes++, "e", "x:1", key_of(4).public_part(), {}});
  hand_over(next);
  epoch = 2;
  BOOST_TEST(!read_signers(members(), anchor()), "a voter is not listed");
  add_to_list(4);
  BOOST_TEST(check_consistency(certificate({0, 1, 2, 4}), anchor()).value().is_quorum());
  BOOST_TEST(!check_consistency(certificate({0, 1, 2}), anchor()).value().is_quorum());
  BOOST_TEST(refusal_after([](auto& document) { document["members"].at("handovers") = ""; })
             == "malformed");
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace cli_consistency_tests
