// Which entries take over the effect of others (R7.9), or replace what a person has seen
// (R4.6).
#include "tools/sync/machines/entry.hpp"

#include <boost/test/unit_test.hpp>

namespace sync_replacing_tests {

using namespace tallymesh;
using namespace tallymesh::tally::sync;

/// Rows have the key `id` and the columns `a` and `b`.
struct outbox {
  captured_table table{.chain = "t", .key = {"id"}};
  std::uint64_t last_number = 0;

  static row_image row(const char* id, std::int64_t a, std::int64_t b) {
    return {{"t", id}, {{"a", a}, {"b", b}, {"id", id}}};
  }
  entry change(std::optional<row_image> before, std::optional<row_image> after,
               const char* transaction = "") {
    using enum entry_action;
    entry added{++last_number,
                !before ? insert : after ? update : remove,
                true,
                &table,
                std::move(before),
                std::move(after)};
    added.transaction = transaction;
    added.derive_keys();
    return added;
  }
};

BOOST_FIXTURE_TEST_SUITE(replacing_entries, outbox)

BOOST_AUTO_TEST_CASE(only_an_insert_that_directly_follows_its_delete_replaces_the_row) {
  table.counters = {"a"};
  const std::vector window{change(row("1", 1, 1), {}, "x"), change(row("2", 1, 1), {}, "y"),
                           change(row("3", 1, 1), {}, "y"), change({}, row("1", 2, 1), "x"),
                           change({}, row("2", 2, 1), "y"), change({}, row("3", 2, 1), "z")};

  const auto found = replaced_rows(window);

  BOOST_TEST_REQUIRE(found.size() == 1u);
  BOOST_TEST(found[0].first == 1u);
  BOOST_TEST(found[0].second == 4u);
}

BOOST_AUTO_TEST_CASE(a_long_value_that_a_person_has_seen_is_expected_by_its_digest) {
  table.with_digest = {"a"};
  const auto long_row = [](char letter) {
    return row_image{{"t", "1"}, {{"a", std::string(150'000, letter)}, {"id", "1"}}};
  };
  auto kept = change(long_row('o'), long_row('n'));
  auto from_seen = change(long_row('s'), long_row('n'));
  kept.seen = long_row('s').values;
  BOOST_TEST_REQUIRE(!build_steps({&kept}, {}).has_value());
  BOOST_TEST_REQUIRE(!build_steps({&from_seen}, {}).has_value());

  expect_seen_values({&kept});

  const auto& expected = *kept.steps.at(0).expect.as<value_map>();
  const auto* digest = find(expected, "sha256(a)");
  BOOST_TEST_REQUIRE((digest != nullptr));
  BOOST_TEST((*digest == *find(*from_seen.steps.at(0).expect.as<value_map>(), "sha256(a)")));
  BOOST_TEST((find(expected, "a") == nullptr));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace sync_replacing_tests
