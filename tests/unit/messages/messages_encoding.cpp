// The canonical encoding of every type: each value has one encoding, and all other bytes are
// refused.
#include "tests/unit/messages/messages_samples.hpp"

#include <boost/test/unit_test.hpp>

namespace messages_encoding_tests {

using namespace tallymesh;
using testing::sampler;

namespace {

constexpr int round_trips = 60, truncated_samples = 15, mutated_samples = 10; // of each type

template <class T>
using maker = T (*)(sampler&);

template <class T>
void check_round_trip(maker<T> make) {
  sampler random(1);
  for (int i = 0; i < round_trips; ++i) {
    const auto raw = encode(make(random));
    const auto decoded = decode<T>(raw);
    BOOST_REQUIRE_MESSAGE(decoded, to_hex(raw));
    BOOST_REQUIRE_EQUAL(to_hex(encode(*decoded)), to_hex(raw));
  }
}

template <class T>
void check_truncations_and_trailing_bytes(maker<T> make) {
  sampler random(2);
  for (int i = 0; i < truncated_samples; ++i) {
    auto raw = encode(make(random));
    for (std::size_t size = 0; size < raw.size(); ++size) {
      const auto cut = decode<T>(bytes_view(raw).first(size));
      BOOST_REQUIRE_MESSAGE(!cut, size << " bytes of " << to_hex(raw));
      BOOST_REQUIRE(cut.error().code == errc::malformed);
    }
    for (const std::uint8_t extra : {0, 1, 255}) {
      raw.push_back(extra);
      BOOST_REQUIRE(!decode<T>(raw));
      raw.pop_back();
    }
  }
}

template <class T>
void check_mutations(maker<T> make) {
  sampler random(3);
  for (int i = 0; i < mutated_samples; ++i) {
    auto raw = encode(make(random));
    for (auto& byte : raw) {
      const auto original = byte;
      for (const int flipped : {1, 2, 16, 128, 255}) {
        byte = static_cast<std::uint8_t>(original ^ flipped);
        if (const auto decoded = decode<T>(raw))
          BOOST_REQUIRE_EQUAL(to_hex(encode(*decoded)), to_hex(raw));
      }
      byte = original;
    }
  }
}

template <class T>
void check(maker<T> make) {
  check_round_trip(make);
  check_truncations_and_trailing_bytes(make);
  check_mutations(make);
}

bytes unhex(std::string_view hex) {
  std::string packed;
  for (const char c : hex)
    if (c != ' ') packed += c;
  return from_hex(packed).value();
}

template <class T>
bool opens(std::string_view hex) {
  return decode<T>(unhex(hex)).has_value();
}

} // namespace

BOOST_AUTO_TEST_SUITE(messages_encoding)

// Each test checks that a round trip gives equal bytes, that truncations and trailing bytes are
// refused, and that a changed byte is refused or gives the canonical encoding of another value.
BOOST_AUTO_TEST_CASE(a_value_has_one_encoding) {
  check<value>([](sampler& s) { return s.some_value(); });
}
BOOST_AUTO_TEST_CASE(a_map_has_one_encoding) {
  check<value_map>([](sampler& s) { return s.some_map(); });
}
BOOST_AUTO_TEST_CASE(an_operation_has_one_encoding) {
  check<operation>([](sampler& s) { return s.some_operation(); });
}
BOOST_AUTO_TEST_CASE(a_batch_has_one_encoding) {
  check<batch>([](sampler& s) { return s.some_batch(); });
}
BOOST_AUTO_TEST_CASE(a_block_has_one_encoding) {
  check<block>([](sampler& s) { return s.some_block(); });
}
BOOST_AUTO_TEST_CASE(a_signed_item_has_one_encoding) {
  check<signed_item>([](sampler& s) { return s.some_item(); });
}
BOOST_AUTO_TEST_CASE(evidence_has_one_encoding) {
  check<evidence>([](sampler& s) { return s.some_evidence(); });
}
BOOST_AUTO_TEST_CASE(a_certificate_has_one_encoding) {
  check<certificate>([](sampler& s) { return s.some_certificate(); });
}
BOOST_AUTO_TEST_CASE(a_receipt_has_one_encoding) {
  check<receipt>([](sampler& s) { return s.some_receipt(); });
}
BOOST_AUTO_TEST_CASE(a_change_has_one_encoding) {
  check<change>([](sampler& s) { return s.some_change(); });
}
BOOST_AUTO_TEST_CASE(an_execution_has_one_encoding) {
  check<execution>([](sampler& s) { return s.some_execution(); });
}
BOOST_AUTO_TEST_CASE(an_erasure_and_its_certificate_have_one_encoding) {
  check<erasure>([](sampler& s) { return s.some_erasure(); });
  check<erasure>([](sampler& s) { return s.some_erasure(); });
}
BOOST_AUTO_TEST_CASE(every_kind_of_message_has_one_encoding) {
  check_round_trip<wire_message>([](sampler& s) { return s.some_message(); });
  check_truncations_and_trailing_bytes<wire_message>(
      [](sampler& s) { return s.some_message(); });
  check_mutations<wire_message>([](sampler& s) { return s.some_message(); });
}

BOOST_AUTO_TEST_CASE(values_keep_their_type_and_content) {
  sampler random(4);
  for (int i = 0; i < 500; ++i) {
    const auto sample = random.some_value();
    BOOST_REQUIRE(*decode<value>(encode(sample)) == sample);
  }
}

BOOST_AUTO_TEST_CASE(forms_that_are_not_canonical_are_refused) {
  BOOST_TEST(opens<value>("01 01"));                                      // true
  BOOST_TEST(!opens<value>("01 02"));                                     // a bool of 2
  BOOST_TEST(opens<value>("03 0100000000000000 12"));                     // scale 18
  BOOST_TEST(!opens<value>("03 0100000000000000 13"));                    // scale 19
  BOOST_TEST(!opens<value>("08"));                                        // no such type
  BOOST_TEST(opens<value>("04 02000000 c3a9"));                           // é
  BOOST_TEST(!opens<value>("04 02000000 c328"));                          // not UTF-8
  BOOST_TEST(opens<value>("07 02000000 01000000 61 00 01000000 62 00"));  // a, b
  BOOST_TEST(!opens<value>("07 02000000 01000000 62 00 01000000 61 00")); // b, a
  BOOST_TEST(!opens<value>("07 02000000 01000000 61 00 01000000 61 00")); // a, a
}

BOOST_AUTO_TEST_CASE(rows_and_operations_need_ordered_keys_like_any_map) {
  BOOST_TEST(opens<value_map>("02000000 01000000 61 00 01000000 62 00"));
  BOOST_TEST(!opens<value_map>("02000000 01000000 62 00 01000000 61 00"));
  BOOST_TEST(!opens<value_map>("02000000 01000000 61 00 01000000 61 00"));
  operation unordered;
  unordered.arguments = {{"b", true}, {"a", true}};
  BOOST_TEST(!decode<operation>(encode(unordered)));
}

BOOST_AUTO_TEST_CASE(kinds_that_do_not_exist_are_refused) {
  sampler random(5);
  auto item = encode(random.some_item());
  auto some = random.some_receipt();
  some.author.name = "clerk";
  auto receipt_bytes = encode(some);
  for (int kind = 0; kind < 256; ++kind) {
    item[0] = static_cast<std::uint8_t>(kind);
    BOOST_TEST(decode<signed_item>(item).has_value() == (kind >= 1 && kind <= 8));
    receipt_bytes[16 + 8 + 4 + 2 + 8 + (4 + 5 + 2) + 32] = static_cast<std::uint8_t>(kind);
    BOOST_TEST(decode<receipt>(receipt_bytes).has_value()
               == (kind <= static_cast<int>(last_outcome)));
  }
}

BOOST_AUTO_TEST_CASE(values_can_be_nested_up_to_the_limit) {
  const auto nested = [](int depth) {
    value x;
    for (int i = 1; i < depth; ++i)
      x = value_list{x};
    return encode(x);
  };
  BOOST_TEST(decode<value>(nested(max_value_depth)).has_value());
  BOOST_TEST(!decode<value>(nested(max_value_depth + 1)));
}

BOOST_AUTO_TEST_SUITE_END()

// These bytes must never change, because they are signed, hashed and stored.
BOOST_AUTO_TEST_SUITE(messages_golden_bytes)

namespace {
digest digest_of(std::uint8_t byte) {
  digest x;
  x.raw.fill(byte);
  return x;
}
signature signature_of(std::uint8_t byte) {
  signature x;
  x.raw.fill(byte);
  return x;
}
operation store_order() {
  operation x;
  x.id.raw = {0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15};
  x.contract = "orders";
  x.action = "store";
  x.arguments = {{"row", value_map{{"amount", decimal{1250, 2}},
                                   {"codes", value_list{std::int64_t{-1}, true, value{}}},
                                   {"raw", bytes{0xab}},
                                   {"town", "é"}}},
                 {"table", "orders"}};
  x.author = "clerk";
  x.valid_until_ms = 1700000000000;
  return x;
}
std::string repeated(std::string_view hex, int times) {
  std::string x;
  for (int i = 0; i < times; ++i)
    x += hex;
  return x;
}
/// Joins hexadecimal parts and removes the spaces.
template <class... Parts>
std::string packed(const Parts&... parts) {
  auto x = (std::string() + ... + std::string(parts));
  std::erase(x, ' ');
  return x;
}
} // namespace

BOOST_AUTO_TEST_CASE(the_encoding_of_a_batch_is_fixed) {
  batch batch{7, 3, 1, {}, {store_order()}};
  const auto unsigned_operation = packed("000102030405060708090a0b0c0d0e0f", // id
                                         "06000000 6f7264657273",            // contract
                                         "05000000 73746f7265",              // action
                                         "05000000 636c65726b",              // author
                                         "0068e5cf8b010000");                // valid until
  const auto arguments = packed(
      "02000000",                    // two operations
      "03000000 726f77 07 04000000", // row: four fields
      "06000000 616d6f756e74 03 e204000000000000 02",
      "05000000 636f646573 06 03000000", // codes: three
      "02 ffffffffffffffff", "01 01", "00", "03000000 726177 05 01000000 ab",
      "04000000 746f776e 04 02000000 c3a9", "05000000 7461626c65 04 06000000 6f7264657273");
  BOOST_TEST(to_hex(encode(batch))
             == packed("07000000 0300 0100000000000000", repeated("00", 32), "01000000",
                       unsigned_operation, "00", "00", "00", repeated("00", 16), "00",
                       arguments)); // no home, origin or signature
  batch.operations[0].author_signature = signature_of(0x55);
  batch.operations[0].salt.fill(0x33);
  batch.operations[0].home = 2;
  const auto erasable = packed("00", repeated("33", 16), "01", repeated("55", 64), arguments);
  BOOST_TEST(to_hex(encode(batch.operations[0]))
             == packed(unsigned_operation, "01 0200", "00", erasable));
  batch.operations[0].carried = origin_mark{5};
  BOOST_TEST(to_hex(encode(batch.operations[0]))
             == packed(unsigned_operation, "01 0200", "01 0500 00", erasable));
  batch.operations[0].carried->origin =
      origin_signature{{digest_of(0x44).raw}, signature_of(0x77)};
  batch.operations[0].erased = {0x0102, true, digest_of(0x66)};
  BOOST_TEST(to_hex(encode(batch.operations[0]))
             == packed(unsigned_operation, "01 0200", "01 0500 01", repeated("44", 32),
                       repeated("77", 64), "01", "02010000 01", repeated("66", 32)));
}

BOOST_AUTO_TEST_CASE(the_digest_of_a_forwarded_batch_survives_sealing_and_erasing) {
  const credentials nobody{3, {}, [](bytes_view) { return signature{}; }, {}};
  std::vector all(4, store_order());
  all[0].arguments = {};
  const auto signed_digest =
      sign_forwarded_batch(digest_of(1), 5, std::span(all).subspan(1, 2), {}, nobody.sign);
  const auto sealed = seal(nobody, {7, 3, 1, {}, all});
  const auto erased = erase_arguments(*sealed, std::vector<std::uint32_t>{1, 2});
  BOOST_TEST((sealed->origin_digest_at(digest_of(1), 1) == signed_digest));
  BOOST_TEST((erased->origin_digest_at(digest_of(1), 1) == signed_digest));
  BOOST_TEST((sealed->origin_digest_at(digest_of(2), 1) != signed_digest));
}

/// The expected values are from Python's hashlib.
BOOST_AUTO_TEST_CASE(digests_with_a_letter_are_sha_256) {
  BOOST_TEST(hash(digest_kind::row, as_bytes("abc")).hex()
             == "d489e5f009ca1d341c4f3e4c73154b97975710800c51a50008150765d69ce5a8");
  BOOST_TEST(
      hash(digest_kind::batch, {bytes(502, 1), bytes(), bytes(600, 2), bytes(1, 3)}).hex()
      == "8b7f8635708c30be5d6cb63f0504776227b8d23f2b012a3a6f2a1a528560e7bd");
}

BOOST_AUTO_TEST_CASE(the_digests_in_the_id_of_a_batch_are_fixed) {
  const credentials nobody{3, {}, [](bytes_view) { return signature{}; }, {}};
  auto stored = store_order();
  stored.author_signature = signature_of(0x55);
  const auto sealed = seal(nobody, {7, 3, 1, {}, {stored}});
  const auto encoded = encode(stored);
  const auto arguments = to_bytes(stored.arguments.encoding());
  const auto erasable = bytes_view(encoded).last(16 + 1 + 64 + arguments.size());
  const auto head = bytes_view(encoded).first(encoded.size() - erasable.size() - 1);
  const auto content = hash(digest_kind::arguments, erasable);
  const auto size = packed("6e000000 01"); // and signed
  BOOST_TEST(arguments.size() == 0x6eu);
  const auto covered = unhex(to_hex(head) + size + content.hex());
  const auto header = bytes_view(sealed->body).first(4 + 2 + 8 + 32);
  BOOST_TEST((sealed->id == hash(digest_kind::batch, {header, covered})));
  BOOST_TEST(sealed->id.hex()
             == "f1261947d2786a17439a183922c4581302af532f9777ad57715c81489f263784");
}

BOOST_AUTO_TEST_CASE(the_encoding_of_a_block_is_fixed) {
  block block;
  block.epoch = 1;
  block.view = 9;
  block.height = 4;
  block.parent_view = 8;
  block.parent = digest_of(0x11);
  block.cut = {{0, 5, digest_of(0x22)}, {44, 6, digest_of(0x33)}};
  block.executed = {2, digest_of(0x44)};
  block.time_ms = -2;
  block.salt = digest_of(0xbb);
  block.closes = {digest_of(0x99), digest_of(0xaa)};
  block.contradictions = {{{item_kind::nullify, 2, 7, {}, signature_of(0x66)},
                           {item_kind::finalize, 2, 7, digest_of(0x77), signature_of(0x88)}}};
  BOOST_TEST(to_hex(encode(block))
             == packed("01000000 0900000000000000 0400000000000000 0800000000000000",
                       repeated("11", 32), "02000000",              // cut
                       "0000 0500000000000000", repeated("22", 32), //
                       "2c00 0600000000000000", repeated("33", 32), //
                       "0200000000000000", repeated("44", 32),      // executed
                       "feffffffffffffff",                          // time
                       "01000000",                                  // evidence
                       "04 0200 0700000000000000", repeated("00", 32), repeated("66", 64),
                       "05 0200 0700000000000000", repeated("77", 32), repeated("88", 64), "01",
                       repeated("99", 32), repeated("aa", 32), "00000000", repeated("bb", 32)));
}

BOOST_AUTO_TEST_CASE(the_encoding_of_a_vote_and_its_frame_is_fixed) {
  const vote x{item_kind::notarize, 258, 9, digest_of(0x11), signature_of(0x22)};
  const auto expected =
      packed("03 0201 0900000000000000", repeated("11", 32), repeated("22", 64));
  BOOST_TEST(to_hex(encode(x)) == expected);
  BOOST_TEST(to_hex(make_frame(x, 7)) == "05" + expected + "07000000");
}

BOOST_AUTO_TEST_CASE(the_encoding_of_a_certificate_is_fixed) {
  const certificate x{item_kind::finalize,
                      9,
                      digest_of(0x11),
                      {{0, signature_of(0x22)}, {2, signature_of(0x33)}}};
  BOOST_TEST(to_hex(encode(x))
             == packed("05 0900000000000000", repeated("11", 32), "02000000", "0000",
                       repeated("22", 64), "0200", repeated("33", 64)));
}

BOOST_AUTO_TEST_CASE(the_encoding_of_an_execution_is_fixed) {
  execution execution;
  execution.height = 4;
  execution.block = digest_of(0x11);
  execution.time_ms = 5;
  execution.receipts = {{{{1}},
                         4,
                         0,
                         2,
                         3,
                         {"al", 1},
                         digest_of(0x33),
                         outcome::out_of_range,
                         "amount",
                         1,
                         9,
                         {1, 2, 3, 4, 5},
                         {{"paid", {{"a", true}}}}}};
  execution.changes = {{"orders.orders", {0xab}, {}, bytes{0, 0, 0, 0}, 6, {7, 8}, {5, 1}}};
  execution.previous = digest_of(0x22);
  BOOST_TEST(to_hex(encode(execution))
             == packed("0400000000000000", repeated("11", 32), "0500000000000000",
                       "01000000 01", repeated("00", 15), "0400000000000000 00000000 0200",
                       "0300000000000000 02000000 616c 0100", repeated("33", 32),
                       "0b 06000000 616d6f756e74 0000 01000000 0900000000000000",
                       "01000000 02000000 03000000 04000000 05000000",
                       "00000000 00", // the author's node and key
                       "00",          // the events are not erased
                       "01000000 04000000 70616964 01000000 01000000 61 01 01 00",
                       "01000000 0d000000 6f72646572732e6f7264657273 01000000 ab",
                       "06000000 0700000000000000 08000000", // position, previous
                       "0500000000000000 01000000",          // created
                       "00", "01 04000000 00000000 00",      // before, after, no migration
                       "00 00",                              // no retirement, no rekey
                       repeated("22", 32), "00000000 00",    // no usage, nothing deferred
                       repeated("00", 32)));                 // salt
  BOOST_TEST(execution_digest(execution).hex()
             == "2a0ac16bfa37fe9c5a44a49f4cc6ef619a6d151f1c5652830298ee97ab54067f");
  BOOST_TEST(erase_rows(execution.changes[0]));
  BOOST_TEST(to_hex(encode(execution.changes[0]))
             == packed("0d000000 6f72646572732e6f7264657273 01000000 ab",
                       "06000000 0700000000000000 08000000 0500000000000000 01000000", "00 02",
                       row_digest(bytes{0, 0, 0, 0}).hex(), "00 00 00"));
  BOOST_TEST(execution_digest(execution).hex()
             == "2a0ac16bfa37fe9c5a44a49f4cc6ef619a6d151f1c5652830298ee97ab54067f");
  const auto plain = execution_digest(execution);
  execution.changes[0].rekey = std::make_shared<const counterpart>(counterpart{{0xcd}, 1});
  BOOST_TEST(execution_digest(execution).hex() != plain.hex());
}

BOOST_AUTO_TEST_CASE(the_bytes_that_are_signed_are_fixed) {
  const auto raw = signing_bytes({digest_of(0xcc), 3}, item_kind::nullify, 2, 9, {});
  BOOST_TEST(to_hex(raw)
             == packed("74616c6c796d657368", repeated("cc", 32),
                       "03000000 04 0200 0900000000000000", repeated("00", 32)));
}

BOOST_AUTO_TEST_CASE(digests_are_fixed) {
  BOOST_TEST(hash(digest_kind::block, as_bytes("abc")).hex()
             == "1371d45d1b93e89aee0d1633e19eb40fd4630185f902f84e529949a51d801008");
  BOOST_TEST(hash(digest_kind::block, {as_bytes("a"), as_bytes("bc")}).hex()
             == "3feeff80d475351fb66f273c267dfdda06706c9561d1171c3348ce64c6db2a9d");
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace messages_encoding_tests
