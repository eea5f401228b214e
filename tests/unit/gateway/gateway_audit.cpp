// The audit log without a mesh: sums, limits, search and retention.
#include "tests/unit/gateway/gateway_fixture.hpp"

#include <fstream>

namespace tallymesh::gateway::audit_tests {

using namespace testing;

struct logging_gateway : test_gateway {
  audit::log& log = *node.audit_log;

  std::vector<api::audit_entry> written() const {
    return audit::search(log.directory, {}, {}, 1000).value().entries;
  }
};

BOOST_FIXTURE_TEST_SUITE(gateway_audit, logging_gateway)

BOOST_AUTO_TEST_CASE(small_reads_are_summed_and_long_lists_are_written_at_once) {
  std::string lines;
  for (int code = 1000; code < 1101; ++code)
    lines += store_city(std::to_string(code), "city", "10") + "\n";
  fill(lines);
  for (int code = 1000; code < 1020; ++code)
    get("/v1/tables/divisions.cities/rows/" + std::to_string(code));
  get("/v1/tables/divisions.cities/rows?limit=1000");

  BOOST_TEST_REQUIRE(written().size() == 1u);
  BOOST_TEST(written()[0].rows == 101u);
  log.flush();
  auto entries = written();
  BOOST_TEST(
      std::erase_if(entries,
                    [](const auto& each) { return each.kind == "write" && each.rows == 101; })
      == 1u);
  BOOST_TEST_REQUIRE(entries.size() == 2u);
  BOOST_TEST(entries[0].requests == 20u);
  BOOST_TEST(entries[0].rows == 20u);
}

BOOST_AUTO_TEST_CASE(strangers_from_many_addresses_get_few_entries) {
  for (int i = 0; i < 250; ++i)
    dispatcher.screen({.method = "GET",
                       .target = "/v1/tables",
                       .client_address = "192.0.2." + std::to_string(i)});
  log.flush();

  std::uint64_t requests = 0;
  for (const auto& entry : written())
    requests += entry.requests;
  BOOST_TEST(requests == 250u);
  BOOST_TEST(written().size() < 10u);
}

BOOST_AUTO_TEST_CASE(pages_have_each_entry_once_also_after_a_torn_line) {
  constexpr std::uint64_t count = 1500; // more bytes than one read takes
  for (std::uint64_t i = 0; i < count; ++i) {
    log.write_or_add({.selection = std::string(4000, 'x'), .rows = i});
    if (i == 100)
      std::ofstream(log.directory / audit::list_files(log.directory)->back().name,
                    std::ios::app)
          << "{\"time";
  }

  api::audit_page page;
  auto expected = count;
  do {
    page = audit::search(log.directory, {}, page.next, 1200).value();
    BOOST_TEST(page.damaged_lines == 0u);
    for (const auto& entry : page.entries)
      BOOST_TEST_REQUIRE(entry.rows == --expected);
  } while (page.next);
  BOOST_TEST(expected == 0u);
}

BOOST_AUTO_TEST_CASE(a_file_stays_for_180_days_and_may_be_missing_only_then) {
  log.write_or_add({});
  const audit::anchor anchor{
      audit::list_files(log.directory)->back().name, 0, 1, 1, 1, "", 180, wall_clock_ms()};
  const auto after_days = [](int days) { return wall_clock_ms() + days * audit::day_ms; };

  log.remove_expired(after_days(180));
  BOOST_TEST(written().size() == 1u);
  log.remove_expired(after_days(183));
  BOOST_TEST(written().empty());

  api::audit_verification early, late;
  audit::verify(log.directory, anchor, after_days(179), early).value();
  audit::verify(log.directory, anchor, after_days(183), late).value();
  BOOST_TEST(early.mismatches.size() == 1u);
  BOOST_TEST(late.mismatches.empty());
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace tallymesh::gateway::audit_tests
