// Hostile lengths: decoding allocates memory only for data that is really there. This file
// replaces operator new to count allocations.
#include "tests/unit/messages/messages_samples.hpp"

#include <boost/test/unit_test.hpp>
#include <cstdlib>
#include <new>

static thread_local std::size_t allocated_bytes = 0;

// Not inlined, because GCC would otherwise warn about malloc inside a replaced operator new.
[[gnu::noinline]] void* operator new(std::size_t size) {
  allocated_bytes += size;
  if (void* memory = std::malloc(size > 0 ? size : 1)) return memory;
  throw std::bad_alloc();
}
[[gnu::noinline]] void operator delete(void* memory) noexcept { std::free(memory); }
[[gnu::noinline]] void operator delete(void* memory, std::size_t) noexcept {
  std::free(memory);
}

namespace messages_hostile_tests {

using namespace tallymesh;
using testing::sampler;

namespace {

// A null in a list is one encoded byte and needs sizeof(value) in memory. Nothing grows more
// than that. A frame also keeps a copy of the bodies of its batches. `fixed_overhead` is for
// exceptions and error texts.
constexpr std::size_t max_growth = sizeof(value) + 4;
constexpr std::size_t fixed_overhead = 2048;

template <class Decode>
std::size_t allocated_by(Decode decode_it) {
  const auto before = allocated_bytes;
  decode_it();
  return allocated_bytes - before;
}

template <class T>
void check_bounded(const bytes& raw) {
  const auto used = allocated_by([&] { (void)decode<T>(raw); });
  BOOST_TEST(used <= raw.size() * max_growth + fixed_overhead,
             used << " bytes allocated for " << raw.size() << " of input");
}

void append(bytes& out, const bytes& more) { out.insert(out.end(), more.begin(), more.end()); }
bytes u32(std::uint32_t number) {
  return {static_cast<std::uint8_t>(number), static_cast<std::uint8_t>(number >> 8),
          static_cast<std::uint8_t>(number >> 16), static_cast<std::uint8_t>(number >> 24)};
}
bytes zeros(std::size_t size) { return bytes(size, 0); }
bytes joined(std::initializer_list<bytes> parts) {
  bytes out;
  for (const auto& each : parts)
    append(out, each);
  return out;
}

/// Replaces every four bytes of `raw` in turn by wrong counts.
template <class T>
void check_every_length_replaced(const bytes& raw) {
  for (const std::uint32_t count : {0xffffffffu, 0x7fffffffu, 0x10000000u, 0x00010000u, 1000u})
    for (std::size_t at = 0; at + 4 <= raw.size(); ++at) {
      auto changed = raw;
      const auto false_length = u32(count);
      std::copy(false_length.begin(), false_length.end(),
                changed.begin() + static_cast<std::ptrdiff_t>(at));
      check_bounded<T>(changed);
    }
}

} // namespace

BOOST_AUTO_TEST_SUITE(messages_hostile)

BOOST_AUTO_TEST_CASE(allocations_are_counted) {
  BOOST_TEST(allocated_by([] { auto x = std::make_unique<bytes>(1000); }) >= 1000u);
}

BOOST_AUTO_TEST_CASE(a_length_beyond_the_end_is_refused_without_allocating) {
  for (const std::uint32_t false_length : {5u, 0x7fffffffu, 0xffffffffu}) {
    for (const std::uint8_t type : {4, 5, 6, 7}) { // text, bytes, list, map
      const auto raw = joined({{type}, u32(false_length), {0, 0, 0, 0}});
      const auto used = allocated_by([&] { BOOST_TEST(!decode<value>(raw)); });
      BOOST_TEST(used < fixed_overhead);
    }
    const auto used = allocated_by([&] {
      BOOST_TEST(!decode<value_map>(u32(false_length)));
      BOOST_TEST(!decode<batch>(joined({zeros(46), u32(false_length), zeros(4)})));
      BOOST_TEST(!decode<block>(joined({zeros(60), u32(false_length), zeros(41)})));
      BOOST_TEST(!decode<certificate>(joined({{3}, zeros(40), u32(false_length), zeros(65)})));
      BOOST_TEST(!decode<execution>(joined({zeros(48), u32(false_length), zeros(50)})));
      BOOST_TEST(!decode<execution>(joined({zeros(52), u32(false_length), zeros(25)})));
    });
    BOOST_TEST(used < 6 * fixed_overhead);
  }
}

BOOST_AUTO_TEST_CASE(four_billion_receipts_in_a_megabyte_are_refused_at_once) {
  const auto raw = joined({zeros(48), u32(0xffffffff), zeros(1 << 20)});
  const auto used = allocated_by([&] { BOOST_TEST(!decode<execution>(raw)); });
  BOOST_TEST(used < fixed_overhead);
}

BOOST_AUTO_TEST_CASE(a_count_must_fit_the_shortest_encoding_of_its_elements) {
  // 2^20 receipts of at least 55 bytes do not fit into 2^20 bytes.
  const auto raw = joined({zeros(48), u32(1 << 20), zeros(1 << 20)});
  const auto used = allocated_by([&] { BOOST_TEST(!decode<execution>(raw)); });
  BOOST_TEST(used < fixed_overhead);
}

BOOST_AUTO_TEST_CASE(a_long_list_of_nulls_allocates_its_elements_once) {
  const auto raw = joined({{6}, u32(100000), zeros(100000)});
  BOOST_TEST(decode<value>(raw).has_value());
  check_bounded<value>(raw);
}

BOOST_AUTO_TEST_CASE(nested_lists_cannot_claim_the_same_bytes) {
  // Fifteen nested lists, each of which claims all remaining bytes.
  const std::size_t size = 100000;
  bytes raw;
  for (int depth = 0; depth < 15; ++depth)
    append(raw, joined({{6}, u32(static_cast<std::uint32_t>(size - raw.size() - 5))}));
  raw.resize(size);
  BOOST_TEST(!decode<value>(raw));
  check_bounded<value>(raw);
}

BOOST_AUTO_TEST_CASE(a_string_cannot_use_bytes_that_its_list_needs) {
  BOOST_TEST(
      decode<value>(joined({{6}, u32(3), {4}, u32(2), {'a', 'b'}, {0}, {0}})).has_value());
  BOOST_TEST(
      !decode<value>(joined({{6}, u32(3), {4}, u32(3), {'a', 'b'}, {0}, {0}})).has_value());
}

BOOST_AUTO_TEST_CASE(neighboring_lists_share_the_remaining_bytes) {
  sampler random(6);
  for (int i = 0; i < 200; ++i) {
    bytes raw{6};
    append(raw, u32(200));
    for (int each = 0; each < 200; ++each) {
      raw.push_back(static_cast<std::uint8_t>(6 + random.below(2)));
      append(raw, u32(static_cast<std::uint32_t>(random.below(4000))));
    }
    append(raw, zeros(2000));
    check_bounded<value>(raw);
  }
}

BOOST_AUTO_TEST_CASE(a_false_length_in_any_type_allocates_almost_nothing) {
  sampler random(7);
  for (int i = 0; i < 2; ++i) {
    check_every_length_replaced<value>(encode(random.some_value()));
    check_every_length_replaced<operation>(encode(random.some_operation()));
    check_every_length_replaced<batch>(encode(random.some_batch()));
    check_every_length_replaced<block>(encode(random.some_block()));
    check_every_length_replaced<certificate>(encode(random.some_certificate()));
    check_every_length_replaced<execution>(encode(random.some_execution()));
    for (std::size_t kind = 0; kind < std::variant_size_v<wire_message>; ++kind)
      check_every_length_replaced<wire_message>(encode(random.some_message(kind)));
  }
}

BOOST_AUTO_TEST_CASE(random_bytes_are_refused_and_allocate_almost_nothing) {
  sampler random(8);
  for (int i = 0; i < 5000; ++i) {
    const auto raw = random.some_bytes(200);
    check_bounded<value>(raw);
    check_bounded<batch>(raw);
    check_bounded<execution>(raw);
    check_bounded<wire_message>(raw);
  }
}

BOOST_AUTO_TEST_CASE(memory_for_a_batch_full_of_nulls_is_limited_even_inside_a_frame) {
  batch x{0, 0, 1, {}, {operation{}}};
  x.operations[0].arguments = {{"list", value_list(200000)}};
  const auto frame =
      joined({{0}, u32(static_cast<std::uint32_t>(encode(x).size())), encode(x), zeros(64)});
  BOOST_TEST(decode<wire_message>(frame).has_value());
  check_bounded<wire_message>(frame);
}

BOOST_AUTO_TEST_CASE(a_batch_needs_no_memory_for_the_values_of_its_operations) {
  batch x{0, 0, 1, {}, {operation{}}};
  x.operations[0].arguments = {{"list", value_list(200000)}};
  const shared_bytes body = encode(x);
  result<batch_ptr> opened;
  BOOST_TEST(allocated_by([&] { opened = open_batch(body, {}); }) < body.size());
  BOOST_TEST((opened.value()->content.operations[0].arguments == x.operations[0].arguments));
}

BOOST_AUTO_TEST_CASE(an_execution_is_read_although_its_events_have_many_values_in_all) {
  execution block;
  block.receipts.resize(70);
  for (auto& each : block.receipts)
    put(each.events.emplace_back().fields, "list", value_list(8000));
  const auto raw = encode(block);
  const auto decoded = decode<execution>(raw);
  BOOST_REQUIRE(decoded.has_value());
  BOOST_TEST((encode(*decoded) == raw));
}

BOOST_AUTO_TEST_CASE(a_list_of_too_many_values_is_refused_without_allocating) {
  execution block;
  put(block.receipts.emplace_back().events.emplace_back().fields, "list",
      value_list(limits::max_decoded_values + 1));
  const auto raw = encode(block);
  BOOST_TEST(!decode<execution>(raw));
  BOOST_TEST(allocated_by([&] { (void)decode<execution>(raw); }) < 2 * fixed_overhead);
}

BOOST_AUTO_TEST_CASE(valid_operations_form_a_valid_batch_however_many_values_they_have) {
  batch x{0, 0, 1, {}, {operation{}}};
  x.operations[0].arguments = {{"list", value_list(200000)}};
  x.operations = std::vector<operation>(3, x.operations[0]);
  const shared_bytes body = encode(x);
  result<batch_ptr> opened;
  BOOST_TEST(allocated_by([&] { opened = open_batch(body, {}); }) < body.size());
  BOOST_TEST(opened.has_value());
  BOOST_TEST(open_frame(make_frame(carry_request{x.operations}, 1)).has_value());
}

BOOST_AUTO_TEST_CASE(arguments_are_accepted_exactly_if_they_can_be_decoded_later) {
  sampler random(9);
  std::size_t accepted = 0, refused = 0;
  for (int i = 0; i < 200; ++i) {
    const auto original = encode(random.some_map(3));
    for (std::size_t at = 0; at < std::min<std::size_t>(original.size(), 100); ++at)
      for (const int byte : {0, 1, 2, 7, 8, 19, 0x80}) {
        auto changed = original;
        changed[at] = static_cast<std::uint8_t>(byte);
        const auto kept = decode<encoded_map>(changed);
        if (kept.has_value() != decode<value_map>(changed).has_value())
          BOOST_FAIL("the decoders disagree on " << to_hex(changed));
        ++(kept ? accepted : refused);
      }
  }
  BOOST_TEST(std::min(accepted, refused) > 1000u);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace messages_hostile_tests
