// Which entries take over the effect of others (R7.9).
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

BOOST_AUTO_TEST_SUITE_END()

} // namespace sync_replacing_tests
