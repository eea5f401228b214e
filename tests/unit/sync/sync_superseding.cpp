// Which entries take over the effect of others (R7.9, R7.10).
#include "tools/sync/machines/superseding.hpp"

#include <boost/test/unit_test.hpp>

namespace sync_superseding_tests {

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

BOOST_FIXTURE_TEST_SUITE(superseding_entries, outbox)

BOOST_AUTO_TEST_CASE(
    an_update_of_the_same_fields_expects_the_values_from_before_the_stuck_one) {
  const std::vector<stuck_entry> stuck{{change(row("1", 1, 1), row("1", 2, 1)), false}};
  std::vector window{change(row("1", 2, 1), row("1", 3, 3))};

  const auto way = pass_stuck_entries(stuck, window);

  BOOST_TEST(way.superseded.size() == 1u);
  BOOST_TEST(way.free_rows.size() == 1u);
  BOOST_TEST((window[0].before->values == row("1", 1, 1).values));
}

BOOST_AUTO_TEST_CASE(an_update_of_other_fields_waits) {
  const std::vector<stuck_entry> stuck{{change(row("1", 1, 1), row("1", 2, 1)), false}};
  std::vector window{change(row("1", 2, 1), row("1", 2, 2))};

  BOOST_TEST(pass_stuck_entries(stuck, window).free_rows.empty());
}

BOOST_AUTO_TEST_CASE(the_entry_that_a_person_must_decide_on_is_not_superseded) {
  const std::vector<stuck_entry> stuck{{change(row("1", 1, 1), row("1", 2, 1)), true}};
  std::vector window{change(row("1", 2, 1), row("1", 3, 1))};

  BOOST_TEST(pass_stuck_entries(stuck, window).free_rows.empty());
}

BOOST_AUTO_TEST_CASE(only_an_insert_that_directly_follows_its_delete_replaces_the_row) {
  table.counters = {"a"};
  const std::vector window{change(row("1", 1, 1), {}, "x"), change(row("2", 1, 1), {}, "y"),
                           change(row("3", 1, 1), {}, "y"), change({}, row("1", 2, 1), "x"),
                           change({}, row("2", 2, 1), "y"), change({}, row("3", 2, 1), "z")};

  const auto found = replaced_rows(window);

  BOOST_TEST_REQUIRE(found.size() == 1u);
  BOOST_TEST(found[0].earlier == 1u);
  BOOST_TEST(found[0].later == 4u);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace sync_superseding_tests
