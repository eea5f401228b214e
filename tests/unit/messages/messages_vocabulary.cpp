// Strings, digests, keys, votes, certificates, and the checks of open_batch, open_block and
// open_frame.
#include "tests/unit/messages/messages_samples.hpp"

#include <boost/test/unit_test.hpp>
#include <chrono>
#include <filesystem>
#include <fstream>
#include <set>
#include <sys/stat.h>
#include <unistd.h>

namespace messages_vocabulary_tests {

using namespace tallymesh;
using testing::sampler;

namespace {

constexpr auto smallest = std::numeric_limits<std::int64_t>::min();
constexpr auto largest = std::numeric_limits<std::int64_t>::max();

/// A directory that is deleted after the test.
struct temporary_directory {
  std::filesystem::path path;
  temporary_directory() {
    auto pattern = (std::filesystem::temp_directory_path() / "tallymesh-XXXXXX").string();
    TALLYMESH_INVARIANT(::mkdtemp(pattern.data()) != nullptr);
    path = pattern;
  }
  ~temporary_directory() { std::filesystem::remove_all(path); }
};

void write(const std::filesystem::path& file, std::string_view text, mode_t mode = 0600) {
  std::ofstream(file) << text;
  ::chmod(file.c_str(), mode);
}

signing_key key_of(std::uint8_t seed) {
  std::array<std::uint8_t, 32> raw{};
  raw[0] = seed;
  return signing_key::from_seed(raw);
}

/// A mesh of n nodes whose node i signs with key_of(i).
struct small_mesh {
  signing_domain domain{hash(digest_kind::genesis, as_bytes("a mesh")), 1};
  validator_set nodes;
  std::vector<public_key> keys;

  explicit small_mesh(std::uint16_t n) : nodes(validator_set::make(domain.chain, 1, n)) {
    for (int i = 0; i < n; ++i)
      keys.push_back(key_of(static_cast<std::uint8_t>(i)).public_part());
  }
  credentials keys_of(node_index i) const {
    return ed25519_credentials(i, domain, key_of(static_cast<std::uint8_t>(i)), keys);
  }
  certificate certify(item_kind kind, view_number view, const digest& subject,
                      int votes) const {
    certificate x{kind, view, subject, {}};
    for (node_index i = 0; i < votes; ++i)
      x.votes.emplace_back(i, keys_of(i).make(kind, view, subject).signed_by);
    return x;
  }
};

const digest some_block = hash(digest_kind::block, as_bytes("some block"));
const digest other_block = hash(digest_kind::block, as_bytes("another block"));

signed_item item(item_kind kind, std::uint64_t position, const digest& subject,
                 node_index signer = 1) {
  return {kind, signer, position, subject, {}};
}

block valid_block() {
  block x;
  x.view = x.height = 1;
  x.cut = {{0, 1, some_block}, {1, 1, some_block}};
  return x;
}
batch valid_batch() { return {1, 0, 1, {}, {operation{}}}; }

/// The error's name, or "accepted".
template <class T>
std::string_view refusal(const result<T>& opened) {
  return opened ? "accepted" : to_string(opened.error().code);
}
std::string_view refusal_of(const batch& candidate_batch) {
  return refusal(open_batch(encode(candidate_batch), {}));
}
std::string_view refusal_of(const block& candidate_block) {
  return refusal(open_block(encode(candidate_block), 0, {}));
}
std::string_view refusal_of(const wire_message& candidate_message) {
  return refusal(open_frame(make_frame(candidate_message)));
}

} // namespace

BOOST_AUTO_TEST_SUITE(messages_decimals)

BOOST_AUTO_TEST_CASE(decimals_print_with_exactly_their_scale) {
  BOOST_TEST((decimal{1250, 2}.to_text()) == "12.50");
  BOOST_TEST((decimal{5, 2}.to_text()) == "0.05");
  BOOST_TEST((decimal{-5, 2}.to_text()) == "-0.05");
  BOOST_TEST((decimal{0, 0}.to_text()) == "0");
  BOOST_TEST((decimal{0, 3}.to_text()) == "0.000");
  BOOST_TEST((decimal{-7, 0}.to_text()) == "-7");
  BOOST_TEST((decimal{smallest, 0}.to_text()) == "-9223372036854775808");
  BOOST_TEST((decimal{smallest, 18}.to_text()) == "-9.223372036854775808");
  BOOST_TEST((decimal{largest, 18}.to_text()) == "9.223372036854775807");
}

BOOST_AUTO_TEST_CASE(decimals_read_what_fits_exactly) {
  const auto units = [](std::string_view text, std::uint8_t scale) {
    return decimal::from_text(text, scale).value().units;
  };
  BOOST_TEST(units("12.5", 2) == 1250);
  BOOST_TEST(units("-3", 2) == -300);
  BOOST_TEST(units("+0.05", 2) == 5);
  BOOST_TEST(units("-0", 2) == 0);
  BOOST_TEST(units("0007", 0) == 7);
  BOOST_TEST(units("1.50", 1) == 15);
  BOOST_TEST(units("3.000", 0) == 3);
  BOOST_TEST(units("-9.223372036854775808", 18) == smallest);
  BOOST_TEST(units("9.223372036854775807", 18) == largest);
}

BOOST_AUTO_TEST_CASE(rounding_overflow_and_invalid_decimals_are_refused) {
  for (const auto* text : {"1.55", "0.01"})
    BOOST_TEST(!decimal::from_text(text, 1));
  for (const auto* text :
       {"9223372036854775808", "-9223372036854775809", "99999999999999999999"})
    BOOST_TEST(!decimal::from_text(text, 0));
  BOOST_TEST(!decimal::from_text("92233720368547758.08", 3));
  BOOST_TEST(!decimal::from_text("1", 19));
  for (const auto* text : {"", "-", "+", ".", ".5", "5.", "-.5", "1.2.3", "+-1", "--1", " 1",
                           "1 ", "1e3", "0x1", "1,5", "nan", "١"})
    BOOST_TEST(!decimal::from_text(text, 4), text);
  BOOST_TEST(!decimal::from_text(std::string_view("1\0", 2), 4));
}

BOOST_AUTO_TEST_CASE(every_decimal_reads_back_from_its_text) {
  sampler random(10);
  for (int i = 0; i < 2000; ++i) {
    const decimal x{random.some_integer(), static_cast<std::uint8_t>(random.below(19))};
    BOOST_REQUIRE((decimal::from_text(x.to_text(), x.scale) == x));
  }
}

BOOST_AUTO_TEST_SUITE_END()

BOOST_AUTO_TEST_SUITE(messages_texts)

BOOST_AUTO_TEST_CASE(hexadecimal_text_is_decoded_and_other_text_is_refused) {
  sampler random(11);
  for (int i = 0; i < 100; ++i) {
    const auto raw = random.some_bytes(40);
    BOOST_TEST((from_hex(to_hex(raw)) == raw));
  }
  BOOST_TEST(to_hex(from_hex("00aBFf").value()) == "00abff");
  for (const auto* text : {"0", "0g", "g0", " 0", "0x", "00 ", "é"})
    BOOST_TEST(!from_hex(text));
  BOOST_TEST(from_hex("")->empty());
}

BOOST_AUTO_TEST_CASE(copies_of_shared_bytes_use_the_same_memory) {
  bytes source{1, 2, 3};
  const shared_bytes x(source);
  const auto copy = x;
  source.front() = 9;
  BOOST_TEST((x == bytes{1, 2, 3}));
  BOOST_TEST(!(x == source));
  BOOST_TEST(copy.data() == x.data());
  BOOST_TEST((copy == x));
  BOOST_TEST((x == shared_bytes(bytes{1, 2, 3})));
  BOOST_TEST(!(x == shared_bytes(bytes{1, 2})));
  BOOST_TEST((shared_bytes() == shared_bytes(bytes{})));
  BOOST_TEST(shared_bytes().empty());
  const auto filled = shared_bytes::filled(2, [](std::uint8_t* to) { to[0] = 7, to[1] = 8; });
  BOOST_TEST((filled == bytes{7, 8}));
}

BOOST_AUTO_TEST_CASE(moved_from_shared_bytes_are_empty) {
  shared_bytes x(bytes{1, 2, 3}), y(bytes{4});
  const auto* const where = x.data();
  shared_bytes next(std::move(x));
  BOOST_TEST(x.empty());
  BOOST_TEST((x == bytes{}));
  BOOST_TEST(next.data() == where);
  y = std::move(next);
  BOOST_TEST((next == bytes{}));
  BOOST_TEST(y.data() == where);
  y = std::as_const(y);
  BOOST_TEST((y == bytes{1, 2, 3}));
}

BOOST_AUTO_TEST_CASE(utf8_accepts_every_character_and_no_other_bytes) {
  using namespace std::string_view_literals;
  for (const auto text : {""sv, "abc"sv, "\0"sv, "é"sv, "网状网"sv, "🧾"sv,
                          "\xf4\x8f\xbf\xbf"sv, "\xed\x9f\xbf"sv, "\xee\x80\x80"sv})
    BOOST_TEST(is_utf8(text));
  for (const auto text : {
           "\x80"sv,
           "\xbf"sv, // a following byte alone
           "\xc3"sv,
           "\xe7\xbd"sv,
           "\xf0\x9f\xa7"sv, // cut short
           "\xc3("sv,
           "\xe7(\x91"sv,
           "\xf0\x9f(\xbe"sv,
           "\xc0\x80"sv,
           "\xc1\xbf"sv, // overlong
           "\xe0\x9f\xbf"sv,
           "\xf0\x8f\xbf\xbf"sv,
           "\xed\xa0\x80"sv,
           "\xed\xbf\xbf"sv, // surrogates
           "\xf4\x90\x80\x80"sv,
           "\xf5\x80\x80\x80"sv,
           "\xf8\x88\x80\x80\x80"sv,
           "\xff"sv,
       })
    BOOST_TEST(!is_utf8(text), to_hex(as_bytes(text)));
}

BOOST_AUTO_TEST_CASE(operation_ids_and_public_keys_must_have_their_exact_length) {
  const std::string digits(128, 'a');
  for (std::size_t size = 0; size <= digits.size(); ++size) {
    BOOST_TEST(operation_id::from_hex(digits.substr(0, size)).has_value() == (size == 32));
    BOOST_TEST(public_key::from_hex(digits.substr(0, size)).has_value() == (size == 64));
  }
  BOOST_TEST(!operation_id::from_hex(std::string(32, 'x')));
}

BOOST_AUTO_TEST_CASE(maps_are_sorted_and_searched_by_key) {
  value_map map;
  for (const auto* key : {"m", "a", "z", "m", ""})
    put(map, key, std::string(key) + "!");
  BOOST_TEST(map.size() == 4u);
  BOOST_TEST(std::is_sorted(map.begin(), map.end(),
                            [](const auto& a, const auto& b) { return a.first < b.first; }));
  BOOST_TEST(*find(map, "m")->as<std::string>() == "m!");
  BOOST_TEST(find(map, "n") == nullptr);
  put(map, "m", std::int64_t{1});
  BOOST_TEST(find(map, "m")->type_name() == "int64");
  BOOST_TEST(map.size() == 4u);
}

BOOST_AUTO_TEST_CASE(type_names_of_values_are_those_of_contracts) {
  BOOST_TEST(value().type_name() == "null");
  BOOST_TEST(value(true).type_name() == "bool");
  BOOST_TEST(value(decimal{}).type_name() == "decimal");
  BOOST_TEST(value("x").type_name() == "text");
  BOOST_TEST(value(bytes{}).type_name() == "bytes");
  BOOST_TEST(value(value_list{}).type_name() == "list");
  BOOST_TEST(value(value_map{}).type_name() == "map");
}

BOOST_AUTO_TEST_CASE(every_error_and_outcome_has_its_own_name) {
  std::set<std::string_view> errors, outcomes, sentences;
  for (int i = 0; i <= static_cast<int>(errc::unavailable); ++i)
    errors.insert(to_string(static_cast<errc>(i)));
  BOOST_TEST(errors.size() == static_cast<std::size_t>(errc::unavailable) + 1);
  BOOST_TEST(errors.count("unknown") == 0u);
  for (int i = 0; known(static_cast<outcome>(i)); ++i) {
    outcomes.insert(to_string(static_cast<outcome>(i)));
    sentences.insert(describe(static_cast<outcome>(i)));
  }
  BOOST_TEST(outcomes.size() == static_cast<std::size_t>(last_outcome) + 1);
  BOOST_TEST(sentences.size() == outcomes.size());
  BOOST_TEST(outcomes.count("unknown") == 0u);
}

BOOST_AUTO_TEST_SUITE_END()

BOOST_AUTO_TEST_SUITE(messages_digests)

BOOST_AUTO_TEST_CASE(the_same_bytes_have_another_digest_for_each_kind) {
  std::set<digest> seen;
  for (int kind = 0; kind <= static_cast<int>(digest_kind::event); ++kind)
    seen.insert(hash(static_cast<digest_kind>(kind), as_bytes("same")));
  BOOST_TEST(seen.size() == static_cast<std::size_t>(digest_kind::event) + 1);
}

BOOST_AUTO_TEST_CASE(moving_bytes_between_parts_changes_the_digest) {
  const auto hash_of = [](std::initializer_list<std::string_view> texts) {
    switch (texts.size()) {
    case 1:
      return hash(digest_kind::record, {as_bytes(texts.begin()[0])});
    case 2:
      return hash(digest_kind::record,
                  {as_bytes(texts.begin()[0]), as_bytes(texts.begin()[1])});
    default:
      return hash(digest_kind::record, {as_bytes(texts.begin()[0]), as_bytes(texts.begin()[1]),
                                        as_bytes(texts.begin()[2])});
    }
  };
  const std::set<digest> seen{hash_of({"abc"}),         hash_of({"", "abc"}),
                              hash_of({"a", "bc"}),     hash_of({"ab", "c"}),
                              hash_of({"abc", ""}),     hash_of({"a", "b", "c"}),
                              hash_of({"", "", "abc"}), hash_of({"", "abc", ""})};
  BOOST_TEST(seen.size() == 8u);
}

BOOST_AUTO_TEST_CASE(a_list_of_parts_never_has_the_digest_of_a_single_byte_string) {
  const auto abc = as_bytes("abc");
  BOOST_TEST((hash(digest_kind::record, {abc}) != hash(digest_kind::record, abc)));
  // The bytes that a list with one part gives to the hash function.
  const auto spelled = from_hex("0300000000000000616263").value();
  BOOST_TEST(
      (hash(digest_kind::record, {abc}) != hash(digest_kind::record, bytes_view(spelled))));
}

BOOST_AUTO_TEST_CASE(the_signature_of_an_author_covers_the_whole_operation_and_the_chain) {
  sampler random(12);
  auto x = random.some_operation();
  const auto signed_digest = author_signing_digest(some_block, 0, x);
  x.author_signature = random.some_signature();
  BOOST_TEST((author_signing_digest(some_block, 0, x) == signed_digest));
  BOOST_TEST((author_signing_digest(other_block, 0, x) != signed_digest));
  x.valid_until_ms ^= 1;
  BOOST_TEST((author_signing_digest(some_block, 0, x) != signed_digest));
}

BOOST_AUTO_TEST_CASE(blocks_of_two_meshes_never_link) {
  const auto ours = genesis_block({some_block, 0}), theirs = genesis_block({other_block, 0});
  BOOST_TEST((ours->id != theirs->id));
  BOOST_TEST((ours->content.executed.execution != theirs->content.executed.execution));
  BOOST_TEST(ours->content.height == 0u);
}

BOOST_AUTO_TEST_SUITE_END()

BOOST_AUTO_TEST_SUITE(messages_keys)

BOOST_AUTO_TEST_CASE(a_signature_verifies_for_that_message_and_that_key_only) {
  const auto key = key_of(1);
  const auto message = as_bytes("pay 10");
  auto signed_by = key.sign(message);
  BOOST_TEST(verify(key.public_part(), message, signed_by));
  BOOST_TEST(!verify(key.public_part(), as_bytes("pay 11"), signed_by));
  BOOST_TEST(!verify(key.public_part(), {}, signed_by));
  BOOST_TEST(!verify(key_of(2).public_part(), message, signed_by));
  for (auto& byte : signed_by.raw) {
    byte ^= 1;
    BOOST_TEST(!verify(key.public_part(), message, signed_by));
    byte ^= 1;
  }
  BOOST_TEST(!verify(public_key{}, message, signature{})); // the point of small order
}

BOOST_AUTO_TEST_CASE(keys_and_signatures_match_rfc_8032) {
  std::array<std::uint8_t, 32> seed;
  const auto raw =
      from_hex("9d61b19deffd5a60ba844af492ec2cc44449c5697b326919703bac031cae7f60").value();
  std::copy(raw.begin(), raw.end(), seed.begin());
  const auto key = signing_key::from_seed(seed);
  BOOST_TEST(key.public_part().hex()
             == "d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a");
  BOOST_TEST(
      to_hex(key.sign({}).raw)
      == "e5564300c360ac729086e2cc806e828a84877f1eb8e5d974d873e065224901555fb8821590a33bac"
         "c61e39701cf9b46bd25bf5f0595bbe24655141438e7a100b");
}

BOOST_AUTO_TEST_CASE(a_saved_key_loads_and_only_its_owner_may_read_it) {
  const temporary_directory directory;
  const auto file = directory.path / "node.key";
  const auto key = signing_key::generate();
  BOOST_REQUIRE(key.save(file));
  struct stat info {};
  BOOST_REQUIRE(::stat(file.c_str(), &info) == 0);
  BOOST_TEST((info.st_mode & 0777) == 0600u);
  const auto loaded = signing_key::load(file);
  BOOST_REQUIRE(loaded);
  BOOST_TEST((loaded->public_part() == key.public_part()));
  BOOST_TEST((loaded->sign(as_bytes("x")) == key.sign(as_bytes("x"))));
  for (const mode_t mode : {0640u, 0604u, 0666u, 0610u}) {
    ::chmod(file.c_str(), mode);
    const auto refused = signing_key::load(file);
    BOOST_REQUIRE(!refused);
    BOOST_TEST((refused.error().code == errc::forbidden));
    BOOST_TEST(refused.error().context.find("chmod 600") != std::string::npos);
  }
}

BOOST_AUTO_TEST_CASE(a_key_file_is_never_overwritten) {
  const temporary_directory directory;
  const auto file = directory.path / "node.key";
  BOOST_REQUIRE(key_of(1).save(file));
  const auto again = key_of(2).save(file);
  BOOST_REQUIRE(!again);
  BOOST_TEST((again.error().code == errc::conflict));
  BOOST_TEST((signing_key::load(file)->public_part() == key_of(1).public_part()));
  const auto nowhere = key_of(1).save(directory.path / "missing" / "node.key");
  BOOST_REQUIRE(!nowhere);
  BOOST_TEST((nowhere.error().code == errc::storage));
}

BOOST_AUTO_TEST_CASE(a_key_file_that_is_not_exactly_a_key_is_refused) {
  const temporary_directory directory;
  const std::string digits(64, '7');
  write(directory.path / "good", digits);
  BOOST_TEST(signing_key::load(directory.path / "good").has_value());
  int i = 0;
  for (const auto& text : {std::string(), digits.substr(1), digits + "7", digits + "\n\n",
                           " " + digits, std::string(64, 'x'), digits + "\nmore"}) {
    const auto file = directory.path / std::to_string(i++);
    write(file, text);
    const auto refused = signing_key::load(file);
    BOOST_REQUIRE_MESSAGE(!refused, text);
    BOOST_TEST((refused.error().code == errc::malformed));
  }
  BOOST_TEST((signing_key::load(directory.path / "none").error().code == errc::not_found));
}

BOOST_AUTO_TEST_CASE(a_signed_item_is_valid_only_for_its_mesh_epoch_kind_signer_and_position) {
  const small_mesh mesh(4);
  const auto ours = mesh.keys_of(1);
  const auto good = ours.make(item_kind::notarize, 9, some_block);
  BOOST_TEST(mesh.keys_of(0).check(good));
  auto other = good;
  other.kind = item_kind::finalize;
  BOOST_TEST(!ours.check(other));
  other = good;
  other.signer = 2;
  BOOST_TEST(!ours.check(other));
  other.signer = 4; // no such node
  BOOST_TEST(!ours.check(other));
  other = good;
  other.position = 10;
  BOOST_TEST(!ours.check(other));
  other = good;
  other.subject = other_block;
  BOOST_TEST(!ours.check(other));
  for (const signing_domain& elsewhere :
       {signing_domain{mesh.domain.chain, 2}, signing_domain{some_block, 1}})
    BOOST_TEST(!ed25519_credentials(0, elsewhere, key_of(0), mesh.keys).check(good));
}

BOOST_AUTO_TEST_SUITE_END()

BOOST_AUTO_TEST_SUITE(messages_agreement)

BOOST_AUTO_TEST_CASE(the_quorum_follows_from_the_number_of_nodes) {
  const auto mesh_of = [](std::uint16_t n) { return small_mesh(n).nodes; };
  BOOST_TEST(mesh_of(1).faulty() == 0);
  BOOST_TEST(mesh_of(1).quorum() == 1);
  const int expected[][3] = {{4, 1, 3}, {5, 1, 4}, {6, 1, 5}, {7, 2, 5},
                             {8, 2, 6}, {9, 2, 7}, {10, 3, 7}};
  for (const auto& [n, f, q] : expected) {
    const auto nodes = mesh_of(static_cast<std::uint16_t>(n));
    BOOST_TEST(nodes.faulty() == f);
    BOOST_TEST(nodes.quorum() == q);
    BOOST_TEST(2 * q - n > f); // two quorums meet in an honest node
  }
}

BOOST_AUTO_TEST_CASE(every_node_computes_the_same_permutation_of_leaders) {
  for (const std::uint16_t n : {1, 4, 5, 6, 7, 8, 9, 10, 128}) {
    const auto nodes = validator_set::make(some_block, 3, n);
    BOOST_TEST((nodes.permutation == validator_set::make(some_block, 3, n).permutation));
    std::set<node_index> distinct(nodes.permutation.begin(), nodes.permutation.end());
    BOOST_TEST(distinct.size() == n);
    BOOST_TEST(*distinct.rbegin() == n - 1);
    for (view_number view = 0; view < 2u * n; ++view)
      BOOST_TEST(nodes.leader(view) == nodes.leader(view + n));
  }
  BOOST_TEST((validator_set::make(some_block, 3, 10).permutation
              != validator_set::make(some_block, 4, 10).permutation));
  BOOST_TEST((validator_set::make(some_block, 3, 10).permutation
              != validator_set::make(other_block, 3, 10).permutation));
}

BOOST_AUTO_TEST_CASE(a_certificate_needs_valid_signatures_of_a_quorum) {
  for (const std::uint16_t n : {1, 4, 7}) {
    const small_mesh mesh(n);
    const auto keys = mesh.keys_of(0);
    for (int votes = 0; votes <= n; ++votes) {
      const auto checked =
          verify(mesh.certify(item_kind::notarize, 9, some_block, votes), mesh.nodes, keys);
      BOOST_TEST(checked.has_value() == (votes >= mesh.nodes.quorum()));
    }
    BOOST_TEST(
        verify(mesh.certify(item_kind::nullify, 9, {}, n), mesh.nodes, keys).has_value());
    BOOST_TEST(verify(mesh.certify(item_kind::finalize, 9, some_block, n), mesh.nodes, keys)
                   .has_value());
  }
}

BOOST_AUTO_TEST_CASE(a_certificate_with_any_error_is_refused) {
  const small_mesh mesh(4);
  const auto good = mesh.certify(item_kind::notarize, 9, some_block, 4);
  const auto refusal = [&](auto change) {
    auto x = good;
    change(x);
    return messages_vocabulary_tests::refusal(verify(x, mesh.nodes, mesh.keys_of(0)));
  };
  BOOST_TEST(refusal([](auto&) {}) == "accepted");
  BOOST_TEST(refusal([](auto& altered_certificate) {
               std::swap(altered_certificate.votes[0], altered_certificate.votes[1]);
             })
             == "malformed");
  BOOST_TEST(refusal([](auto& altered_certificate) {
               altered_certificate.votes[1] = altered_certificate.votes[0];
             })
             == "malformed");
  BOOST_TEST(refusal([](auto& altered_certificate) {
               altered_certificate.votes.push_back(altered_certificate.votes[3]);
             })
             == "malformed");
  BOOST_TEST(refusal([](auto& altered_certificate) { altered_certificate.votes[3].first = 4; })
             == "malformed");
  BOOST_TEST(
      refusal([](auto& altered_certificate) { altered_certificate.votes[3].first = 65535; })
      == "malformed");
  BOOST_TEST(refusal([](auto& altered_certificate) {
               altered_certificate.votes.erase(altered_certificate.votes.begin()),
                   altered_certificate.votes[2].first = 2;
             })
             == "malformed");
  BOOST_TEST(refusal([](auto& altered_certificate) {
               std::swap(altered_certificate.votes[0].second,
                         altered_certificate.votes[1].second);
             })
             == "bad_signature");
  BOOST_TEST(refusal([](auto& altered_certificate) {
               altered_certificate.votes[2].second.raw[5] ^= 1;
             })
             == "bad_signature");
  BOOST_TEST(refusal([](auto& altered_certificate) { altered_certificate.block = other_block; })
             == "bad_signature");
  BOOST_TEST(refusal([](auto& altered_certificate) { altered_certificate.view = 10; })
             == "bad_signature");
  BOOST_TEST(
      refusal([](auto& altered_certificate) { altered_certificate.kind = item_kind::finalize; })
      == "bad_signature");
  BOOST_TEST(
      refusal([](auto& altered_certificate) { altered_certificate.kind = item_kind::nullify; })
      == "malformed");
  BOOST_TEST(refusal([](auto& altered_certificate) { altered_certificate.block = {}; })
             == "malformed");
  for (const auto kind : {item_kind::batch, item_kind::proposal, item_kind::attestation})
    BOOST_TEST(refusal([&](auto& altered_certificate) { altered_certificate.kind = kind; })
               == "malformed");
}

BOOST_AUTO_TEST_CASE(two_items_that_an_honest_node_never_signs_both_contradict) {
  using enum item_kind;
  for (const auto kind : {batch, proposal, notarize, finalize})
    BOOST_TEST(contradicts(item(kind, 9, some_block), item(kind, 9, other_block)),
               to_string(kind));
  const std::pair<signed_item, signed_item> pairs[] = {
      {item(nullify, 9, {}), item(finalize, 9, some_block)},
      {item(notarize, 9, some_block), item(finalize, 9, other_block)},
  };
  for (const auto& [a, b] : pairs) {
    BOOST_TEST(contradicts(a, b));
    BOOST_TEST(contradicts(b, a));
  }
}

BOOST_AUTO_TEST_CASE(two_items_that_an_honest_node_may_sign_both_do_not_contradict) {
  using enum item_kind;
  const std::pair<signed_item, signed_item> pairs[] = {
      {item(notarize, 9, some_block), item(nullify, 9, {})},
      {item(notarize, 9, some_block), item(finalize, 9, some_block)},
      {item(notarize, 9, some_block), item(notarize, 9, some_block)},
      {item(nullify, 9, {}), item(nullify, 9, {})},
      {item(notarize, 9, some_block), item(notarize, 10, other_block)},
      {item(nullify, 9, {}), item(finalize, 10, some_block)},
      {item(notarize, 9, some_block, 1), item(notarize, 9, other_block, 2)},
      {item(nullify, 9, {}, 1), item(finalize, 9, some_block, 2)},
      {item(proposal, 9, some_block), item(notarize, 9, other_block)},
      // Nullify votes have no digest. Different executions do not contradict the order of
      // blocks.
      {item(nullify, 9, {}), item(nullify, 9, some_block)},
      {item(attestation, 9, some_block), item(attestation, 9, other_block)},
      {item(consistency, 9, some_block), item(consistency, 9, other_block)}, // other salt
      {item(batch, 9, some_block), item(proposal, 9, other_block)},
  };
  for (const auto& [a, b] : pairs) {
    BOOST_TEST(!contradicts(a, b));
    BOOST_TEST(!contradicts(b, a));
  }
}

BOOST_AUTO_TEST_SUITE_END()

BOOST_AUTO_TEST_SUITE(messages_opening)

BOOST_AUTO_TEST_CASE(sealed_batches_and_blocks_open_with_the_signature_of_their_sealer) {
  const small_mesh mesh(4);
  const auto batch = seal(mesh.keys_of(2), {1, 2, 1, {}, {operation{}}});
  const auto again = open_batch(batch->body, batch->signed_by);
  BOOST_REQUIRE(again);
  BOOST_TEST(((*again)->id == batch->id));
  BOOST_TEST(((*again)->tip() == batch->tip()));
  BOOST_TEST(mesh.keys_of(0).check((*again)->as_item()));

  const auto block = seal(mesh.keys_of(3), valid_block());
  const auto opened = open_block(block->body, 3, block->signed_by);
  BOOST_REQUIRE(opened);
  BOOST_TEST(((*opened)->id == block->id));
  BOOST_TEST(mesh.keys_of(0).check((*opened)->as_item()));
  BOOST_TEST(
      !mesh.keys_of(0).check((*open_block(block->body, 1, block->signed_by))->as_item()));
}

BOOST_AUTO_TEST_CASE(erasing_arguments_keeps_the_batch_id_signature_and_other_operations) {
  sampler random(15);
  const small_mesh mesh(4);
  batch content{1, 2, 1, {}, {}};
  for (int i = 0; i < 5; ++i)
    do
      content.operations.push_back(random.some_operation());
    while (content.operations.back().erased && (content.operations.pop_back(), true));
  content.operations[1].arguments = {{"row", "a secret that is long enough to be seen"}};
  const auto full = seal(mesh.keys_of(2), content);
  BOOST_TEST(full->erased == 0u);
  BOOST_TEST(full->full_bytes == full->body.size());
  const std::uint32_t places[] = {3, 1};
  const auto less = erase_arguments(*full, places);
  BOOST_TEST((less->id == full->id));
  BOOST_TEST(mesh.keys_of(0).check(less->as_item()));
  BOOST_TEST(less->erased == 2u);
  BOOST_TEST(less->full_bytes == full->body.size());
  BOOST_TEST(as_text(full->body).find("secret") != std::string_view::npos);
  BOOST_TEST(as_text(less->body).find("secret") == std::string_view::npos);

  const auto again = open_batch(less->body, less->signed_by);
  BOOST_REQUIRE(again);
  BOOST_TEST(((*again)->id == full->id));
  BOOST_TEST((*again)->full_bytes == full->full_bytes);
  for (const std::size_t i : {0, 2, 4})
    BOOST_TEST(to_hex(encode((*again)->content.operations[i]))
               == to_hex(encode(content.operations[i])));
  for (const std::size_t i : {1, 3}) {
    const auto& operation = (*again)->content.operations[i];
    BOOST_TEST(operation.erased.has_value());
    BOOST_TEST((request_digest(operation) == request_digest(content.operations[i])));
  }
  BOOST_TEST((erase_arguments(*less, places)->body == less->body), "erasing twice is once");
}

BOOST_AUTO_TEST_CASE(the_salt_and_the_signature_of_the_author_are_erased_with_the_arguments) {
  const small_mesh mesh(4);
  auto content = valid_batch();
  content.operations[0].salt.fill('s');
  content.operations[0].author_signature.emplace().raw.fill('a');
  const auto full = seal(mesh.keys_of(2), content);
  const auto less = erase_arguments(*full, std::array{0u});
  BOOST_TEST(as_text(full->body).find(std::string(16, 's')) != std::string_view::npos);
  BOOST_TEST(as_text(less->body).find(std::string(16, 's')) == std::string_view::npos);
  BOOST_TEST(as_text(less->body).find(std::string(16, 'a')) == std::string_view::npos);
  BOOST_TEST(less->header().signatures == full->header().signatures);
  BOOST_TEST((less->request_of(0) == full->request_of(0)));
}

BOOST_AUTO_TEST_CASE(changing_the_digest_or_size_of_erased_arguments_changes_the_batch) {
  const small_mesh mesh(4);
  auto content = valid_batch();
  content.operations[0].erased = {100, false, some_block};
  const auto id = seal(mesh.keys_of(2), content)->id;
  content.operations[0].erased->size_bytes = 101;
  BOOST_TEST((seal(mesh.keys_of(2), content)->id != id));
  content.operations[0].erased = {100, true, some_block};
  BOOST_TEST((seal(mesh.keys_of(2), content)->id != id));
  content.operations[0].erased = {100, false, other_block};
  BOOST_TEST((seal(mesh.keys_of(2), content)->id != id));
}

BOOST_AUTO_TEST_CASE(limits_count_erased_arguments_with_their_original_size) {
  auto batch = valid_batch();
  batch.operations.assign(1, {});
  const auto bare = static_cast<std::uint32_t>(encode(operation{}).size() - 4);
  const auto max_bytes = static_cast<std::uint32_t>(limits::max_operation_bytes) - bare;
  batch.operations[0].erased = {max_bytes, false, some_block};
  BOOST_TEST(refusal_of(batch) == "accepted");
  batch.operations[0].erased->size_bytes = max_bytes + 1;
  BOOST_TEST(refusal_of(batch) == "too_large");
  batch.operations[0].erased->size_bytes = UINT32_MAX;
  BOOST_TEST(refusal_of(batch) == "too_large");
  batch.operations[0].erased->size_bytes = 3;
  BOOST_TEST(refusal_of(batch) == "malformed", "no map is as short");
  batch.operations[0].erased->size_bytes = max_bytes;
  batch.operations.assign(7, batch.operations[0]);
  BOOST_TEST(refusal_of(batch) == "accepted");
  batch.operations.push_back(batch.operations[0]);
  BOOST_TEST(refusal_of(batch) == "too_large");
  // Erasing very short arguments makes a batch longer. A valid batch must stay valid.
  batch.operations.assign(limits::max_batch_operations, {});
  for (auto& each : batch.operations)
    each.author =
        std::string(limits::max_batch_bytes / limits::max_batch_operations - bare - 5, 'x');
  BOOST_TEST(refusal_of(batch) == "accepted");
  for (auto& each : batch.operations)
    each.erased = {4, false, some_block};
  BOOST_TEST(encode(batch).size() > limits::max_batch_bytes);
  BOOST_TEST(refusal_of(batch) == "accepted");
}

BOOST_AUTO_TEST_CASE(an_execution_keeps_its_digest_when_rows_are_erased) {
  change changed{"orders.orders", {1}, bytes{5, 6}, {}, 2, {7, 1}};
  const execution execution{9, some_block, 5, {}, {changed}, other_block};
  const auto before = execution_digest(execution);
  auto less = execution;
  BOOST_TEST(erase_rows(less.changes[0]));
  BOOST_TEST(!less.changes[0].before.has_value());
  BOOST_TEST((less.changes[0].before_erased == row_digest(bytes{5, 6})));
  BOOST_TEST(!less.changes[0].after_erased.has_value(), "no row is not an erased one");
  BOOST_TEST((execution_digest(less) == before));
  BOOST_TEST(!erase_rows(less.changes[0]));
  const auto differs = [&](auto change) {
    auto other = execution;
    change(other);
    return execution_digest(other) != before;
  };
  BOOST_TEST(differs([](auto& altered_execution) {
    altered_execution.changes[0].migration = std::make_shared<const migration_facts>();
  }));
  auto with_events = execution;
  with_events.receipts = {
      {.id = {}, .detail = "d", .events = {{"paid", {{"to", "a secret"}}}}}};
  auto without_events = with_events;
  BOOST_TEST(erase_events(without_events.receipts[0]));
  BOOST_TEST(without_events.receipts[0].events.empty());
  BOOST_TEST((execution_digest(without_events) == execution_digest(with_events)));
  BOOST_TEST(as_text(encode(without_events)).find("secret") == std::string_view::npos);
  BOOST_TEST(!erase_events(without_events.receipts[0]));
  auto other_author = with_events;
  other_author.receipts[0].author.home = 1;
  BOOST_TEST((execution_digest(other_author) != execution_digest(with_events)));
  auto other_request = with_events;
  other_request.receipts[0].request = some_block;
  BOOST_TEST((execution_digest(other_request) != execution_digest(with_events)));
  with_events.receipts[0].events[0].name = "lost";
  BOOST_TEST((execution_digest(without_events) != execution_digest(with_events)));
  BOOST_TEST(differs([](auto& e) { e.height = 8; }));
  BOOST_TEST(differs([](auto& e) { e.previous = {}; }));
  BOOST_TEST(differs([](auto& e) { e.receipts.emplace_back(); }));
  BOOST_TEST(differs([](auto& e) { e.changes.emplace_back(); }));
  BOOST_TEST(differs([](auto& e) { e.changes[0].table = "orders.other"; }));
  BOOST_TEST(differs([](auto& e) { e.changes[0].key = {2}; }));
  BOOST_TEST(differs([](auto& e) { e.changes[0].position = 3; }));
  BOOST_TEST(differs([](auto& e) { e.changes[0].previous.index = 2; }));
  BOOST_TEST(differs([](auto& e) { e.changes[0].created.height = 1; }));
  BOOST_TEST(differs([](auto& e) { e.changes[0].before = bytes{5, 7}; }));
  BOOST_TEST(differs([](auto& e) { e.changes[0].before.reset(); }));
  BOOST_TEST(differs([](auto& e) { std::swap(e.changes[0].before, e.changes[0].after); }));
}

BOOST_AUTO_TEST_CASE(a_batch_with_an_impossible_position_is_refused) {
  const auto refusal = [](auto change) {
    auto x = valid_batch();
    change(x);
    return refusal_of(x);
  };
  BOOST_TEST(refusal([](auto&) {}) == "accepted");
  BOOST_TEST(refusal([](auto& altered_batch) { altered_batch.lane = limits::max_members - 1; })
             == "accepted");
  BOOST_TEST(refusal([](auto& altered_batch) { altered_batch.lane = limits::max_members; })
             == "malformed");
  BOOST_TEST(refusal([](auto& altered_batch) { altered_batch.seq = 0; }) == "malformed");
  BOOST_TEST(refusal([](auto& altered_batch) { altered_batch.parent = some_block; })
             == "malformed");
  BOOST_TEST(refusal([](auto& altered_batch) { altered_batch.seq = 2; }) == "malformed");
  BOOST_TEST(refusal([](auto& altered_batch) {
               altered_batch.seq = 2, altered_batch.parent = some_block;
             })
             == "accepted");
}

BOOST_AUTO_TEST_CASE(a_batch_over_a_limit_is_refused) {
  auto batch = valid_batch();
  batch.operations.clear();
  BOOST_TEST(refusal_of(batch) == "too_large");
  batch.operations.resize(limits::max_batch_operations);
  BOOST_TEST(refusal_of(batch) == "accepted");
  batch.operations.resize(limits::max_batch_operations + 1);
  BOOST_TEST(refusal_of(batch) == "too_large");

  // The exact limit of one operation, then of the whole batch.
  batch.operations.assign(1, {});
  const auto bare = encode(operation{}).size();
  batch.operations[0].author = std::string(limits::max_operation_bytes - bare, 'x');
  BOOST_TEST(refusal_of(batch) == "accepted");
  batch.operations[0].author += 'x';
  BOOST_TEST(refusal_of(batch) == "too_large");
  batch.operations[0].author.pop_back();
  const auto largest_operation = batch.operations[0];
  batch.operations.assign(7, largest_operation);
  batch.operations.emplace_back();
  batch.operations.back().author =
      std::string(limits::max_batch_bytes - encode(batch).size(), 'x');
  BOOST_TEST(encode(batch).size() == limits::max_batch_bytes);
  BOOST_TEST(refusal_of(batch) == "accepted");
  batch.operations.back().author += 'x';
  BOOST_TEST(refusal_of(batch) == "too_large");
}

BOOST_AUTO_TEST_CASE(a_block_with_an_impossible_position_or_cut_is_refused) {
  const auto refusal = [](auto change) {
    auto x = valid_block();
    change(x);
    return refusal_of(x);
  };
  BOOST_TEST(refusal([](auto&) {}) == "accepted");
  BOOST_TEST(refusal([](auto& altered_block) { altered_block.cut.clear(); }) == "accepted");
  BOOST_TEST(refusal([](auto& altered_block) { altered_block.view = 0; }) == "malformed");
  BOOST_TEST(refusal([](auto& altered_block) { altered_block.height = 0; }) == "malformed");
  BOOST_TEST(refusal([](auto& altered_block) { altered_block.parent_view = 1; })
             == "malformed");
  BOOST_TEST(refusal([](auto& altered_block) { altered_block.cut[0].seq = 0; }) == "malformed");
  BOOST_TEST(refusal([](auto& altered_block) { altered_block.cut[1].lane = 0; })
             == "malformed");
  BOOST_TEST(refusal([](auto& altered_block) {
               std::swap(altered_block.cut[0], altered_block.cut[1]);
             })
             == "malformed");
  BOOST_TEST(
      refusal([](auto& altered_block) { altered_block.cut[1].lane = limits::max_members; })
      == "malformed");
}

BOOST_AUTO_TEST_CASE(a_block_over_a_limit_is_refused) {
  auto block = valid_block();
  block.cut.clear();
  for (node_index lane = 0; lane < limits::max_nodes; ++lane)
    block.cut.push_back({lane, 1, some_block});
  const evidence pair{item(item_kind::notarize, 1, some_block),
                      item(item_kind::nullify, 1, {})};
  block.contradictions.assign(limits::max_block_evidence, pair);
  BOOST_TEST(refusal_of(block) == "accepted");
  block.contradictions.push_back(pair);
  BOOST_TEST(refusal_of(block) == "too_large");
  block.contradictions.pop_back();
  block.cut.push_back({limits::max_nodes, 1, some_block});
  BOOST_TEST(refusal_of(block) == "too_large");
  block.cut.pop_back();
  block.contradictions.assign(limits::max_block_bytes / encode(pair).size() + 1, pair);
  BOOST_TEST(refusal_of(block) == "too_large");
}

BOOST_AUTO_TEST_CASE(a_frame_over_a_limit_is_refused) {
  const auto too_long = open_frame(bytes(limits::max_frame_bytes + 1));
  BOOST_REQUIRE(!too_long);
  BOOST_TEST((too_long.error().code == errc::too_large));
  BOOST_TEST(!open_frame({}));

  have_message have{std::vector<lane_tip>(limits::max_nodes)};
  BOOST_TEST(refusal_of(have) == "accepted");
  have.tips.emplace_back();
  BOOST_TEST(refusal_of(have) == "too_large");

  certificate large{item_kind::notarize, 1, some_block, {}};
  large.votes.resize(limits::max_nodes);
  BOOST_TEST(refusal_of(large) == "accepted");
  large.votes.emplace_back();
  BOOST_TEST(refusal_of(large) == "too_large");
  BOOST_TEST(refusal_of(fetched_range{{}, large}) == "too_large");

  sampler random(13);
  proposal proposed{random.some_sealed_block(), {large}};
  BOOST_TEST(refusal_of(proposed) == "too_large");
  proposed.justification.assign(limits::max_justification, random.some_certificate());
  BOOST_TEST(refusal_of(proposed) == "accepted");
  proposed.justification.push_back(random.some_certificate());
  BOOST_TEST(refusal_of(proposed) == "too_large");
}

BOOST_AUTO_TEST_CASE(a_frame_whose_kind_does_not_fit_is_refused) {
  for (const auto kind : {item_kind::notarize, item_kind::finalize}) {
    BOOST_TEST(refusal_of(vote(item(kind, 1, some_block))) == "accepted");
    BOOST_TEST(refusal_of(vote(item(kind, 1, {}))) == "malformed");
  }
  BOOST_TEST(refusal_of(vote(item(item_kind::nullify, 1, {}))) == "accepted");
  BOOST_TEST(refusal_of(vote(item(item_kind::nullify, 1, some_block))) == "malformed");
  for (const auto kind : {item_kind::batch, item_kind::proposal, item_kind::attestation})
    BOOST_TEST(refusal_of(vote(item(kind, 1, some_block))) == "malformed");
  BOOST_TEST(refusal_of(attestation{item(item_kind::attestation, 1, some_block)})
             == "accepted");
  BOOST_TEST(refusal_of(attestation{item(item_kind::notarize, 1, some_block)}) == "malformed");
  const auto one = item(item_kind::batch, 1, some_block),
             vote_for_it = item(item_kind::notarize, 1, some_block);
  BOOST_TEST(refusal_of(fork_evidence{{one, one}}) == "accepted");
  BOOST_TEST(refusal_of(fork_evidence{{one, vote_for_it}}) == "malformed");
  BOOST_TEST(refusal_of(fork_evidence{{vote_for_it, one}}) == "malformed");
}

BOOST_AUTO_TEST_CASE(a_part_of_an_execution_lies_within_it) {
  BOOST_TEST(refusal_of(fetched_execution{5, {}, 0, 10, 4, bytes(6)}) == "accepted");
  BOOST_TEST(refusal_of(fetched_execution{5, {}, 0, 10, 4, bytes(7)}) == "malformed");
  BOOST_TEST(refusal_of(fetched_execution{5, {}, 0, 10, 11, {}}) == "malformed");
  BOOST_TEST(refusal_of(fetched_execution{5, {}, 0, 0, 0, {}}) == "accepted");
  const auto max_bytes = limits::max_execution_part_bytes;
  BOOST_TEST(refusal_of(fetched_execution{5, {}, 0, max_bytes, 0, bytes(max_bytes)})
             == "accepted");
  BOOST_TEST(refusal_of(fetched_execution{5, {}, 0, max_bytes + 1, 0, bytes(max_bytes + 1)})
             == "too_large");
  BOOST_TEST(refusal_of(fetched_execution{5, {}, 0, limits::max_execution_bytes + 1, 0, {}})
             == "too_large");
}

BOOST_AUTO_TEST_CASE(a_batch_within_a_frame_must_be_valid_by_itself) {
  auto bad = valid_batch();
  bad.seq = 0;
  auto sealed = std::make_shared<const sealed_batch>(sealed_batch{bad, encode(bad), {}, {}});
  BOOST_TEST(refusal_of(batch_message{sealed}) == "malformed");
  BOOST_TEST(refusal_of(fetched_batches{{sealed}}) == "malformed");
}

BOOST_AUTO_TEST_CASE(every_kind_of_message_has_its_own_name) {
  sampler random(14);
  std::set<std::string_view> names;
  for (std::size_t kind = 0; kind < std::variant_size_v<wire_message>; ++kind)
    names.insert(name_of(random.some_message(kind)));
  BOOST_TEST(names.size() == std::variant_size_v<wire_message>);
}

namespace {

/// A mesh whose voters all get new keys in each epoch.
struct epoch_history {
  const digest chain = hash(digest_kind::genesis, as_bytes("epochs"));
  std::vector<signing_key> secrets;
  voter_set first;
  std::vector<handover> all;

  epoch_history(node_index voters, int epochs)
      : secrets(voters, signing_key::generate()), first(renew(1)) {
    for (std::uint32_t epoch = 1; epochs-- > 0; ++epoch) {
      const auto old = secrets;
      const auto signer = [&](node_index i) {
        return ed25519_credentials(i, {chain, epoch}, old[i], {});
      };
      auto& [next, proof] = all.emplace_back(handover{renew(epoch + 1), {}});
      proof.blocks = {seal(signer(0), block{.epoch = epoch,
                                            .view = epoch,
                                            .height = epoch,
                                            .closes = closing{next.id(), {}}})};
      proof.finalization = {item_kind::finalize, epoch, proof.blocks[0]->id, {}};
      for (node_index i = 0; i < voters - (voters - 1) / 3; ++i)
        proof.finalization.votes.emplace_back(
            i, signer(i).make(item_kind::finalize, epoch, proof.blocks[0]->id).signed_by);
    }
  }
  voter_set renew(std::uint32_t epoch) {
    voter_set out{epoch, {}, static_cast<std::uint16_t>(secrets.size()), {}};
    for (node_index i = 0; i < secrets.size(); ++i) {
      secrets[i] = signing_key::generate();
      out.voters.push_back({i, "province", "10.0.0.1:7700", {}, secrets[i].public_part()});
    }
    return out;
  }
};

} // namespace

BOOST_AUTO_TEST_CASE(s29_a_year_of_weekly_epochs_verifies_from_genesis) {
  const epoch_history mesh(31, 52);
  const auto text = write_handovers(mesh.all);
  const auto begun = std::chrono::steady_clock::now();
  BOOST_TEST((read_handovers(text, mesh.first, mesh.chain).value().back().next
              == mesh.all.back().next));
  BOOST_TEST_MESSAGE(
      text.size()
      << " bytes in "
      << std::chrono::duration<double>(std::chrono::steady_clock::now() - begun).count()
      << " s");
}

BOOST_AUTO_TEST_CASE(s29_a_changed_or_missing_handover_is_refused) {
  const epoch_history mesh(4, 3), thief(4, 3);
  const auto refused = [&](const std::function<void(handover&)>& change) {
    auto all = mesh.all;
    change(all[1]);
    const auto read = read_handovers(write_handovers(all), mesh.first, mesh.chain);
    return !read && read.error().context.starts_with("line 2: ");
  };
  BOOST_TEST(!refused([](handover&) {}));
  BOOST_TEST(refused([&](handover& altered_handover) { altered_handover = mesh.all[2]; }));
  BOOST_TEST(refused([&](handover& altered_handover) { altered_handover = thief.all[1]; }));
  BOOST_TEST(
      refused([&](handover& altered_handover) { altered_handover.next = thief.all[1].next; }));
  BOOST_TEST(refused([&](handover& altered_handover) {
    altered_handover = {thief.all[1].next,
                        {thief.all[1].proof.blocks, altered_handover.proof.finalization}};
  }));
  BOOST_TEST(refused([](handover& altered_handover) {
    altered_handover.proof.finalization.votes.pop_back();
  }));
  BOOST_TEST(
      refused([](handover& altered_handover) { altered_handover.proof.blocks.clear(); }));
}

BOOST_AUTO_TEST_CASE(s29_each_epoch_must_end_with_its_trusted_block) {
  const epoch_history mesh(4, 3), thief(4, 4);
  BOOST_TEST(!departs_from(mesh.all, *mesh.all[1].proof.blocks[0]));
  BOOST_TEST(!departs_from(mesh.all, *thief.all[3].proof.blocks[0]), "its end is not known");
  auto other = *thief.all[1].proof.blocks[0];
  other.content.height = 1;
  BOOST_TEST(departs_from(mesh.all, other), "closes early");
  other.content.closes.reset();
  BOOST_TEST(!departs_from(mesh.all, other));
  other.content.height = 2;
  BOOST_TEST(departs_from(mesh.all, other), "does not close");
}

BOOST_AUTO_TEST_CASE(s25_2_a_new_link_key_does_not_own_the_old_vote_key) {
  epoch_history mesh(4, 2);
  const auto renewed = signing_key::generate().public_part();
  for (auto& each : mesh.all)
    each.next.voters[0].link_key = renewed;
  BOOST_TEST(first_epoch_of(1, {}, mesh.first, mesh.all) == 1u);
  BOOST_TEST(first_epoch_of(0, renewed, mesh.first, mesh.all) == 2u);
  mesh.all[0].next.voters[0].vote_key = mesh.first.voters[0].vote_key;
  BOOST_TEST(first_epoch_of(0, renewed, mesh.first, mesh.all) == 3u);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace messages_vocabulary_tests
