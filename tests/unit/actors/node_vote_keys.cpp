// S27: a vote key is never used without the record of what it has signed.
#include "actors/runtime/bootstrap.hpp"
#include "actors/runtime/vote_keys.hpp"
#include "tests/unit/storage/storage_fixture.hpp"

#include <fstream>
#include <sys/resource.h>

namespace node_vote_keys_tests {

using namespace tallymesh;

namespace {

/// A founder after its first start.
struct keys_fixture {
  storage::testing::temporary_directory home;
  const configs::node_config config{.data_directory = home / "data",
                                    .vote_key_file = home / "vote.key"};
  const std::filesystem::path votes = config.data_directory / "votes";
  const signing_key first = signing_key::generate();
  node::vote_keys keys{config};

  keys_fixture() {
    start();
    BOOST_TEST_REQUIRE(has(1));
  }
  /// False if the votes are lost.
  bool start() { return node::open_votes(config, 1, first, false).value().lost.empty(); }
  bool has(int epoch) const { return exists(votes / (std::to_string(epoch) + ".key")); }
  public_key offer(std::uint32_t epoch) { return keys.offer(epoch).value().public_part(); }
};

} // namespace

BOOST_FIXTURE_TEST_SUITE(node_vote_keys, keys_fixture)

BOOST_AUTO_TEST_CASE(s27_an_offered_key_survives_a_restart) {
  const auto offered = offer(2);
  BOOST_TEST(start());
  BOOST_TEST((node::vote_keys(config).offer(2).value().public_part() == offered));
}

BOOST_AUTO_TEST_CASE(s27_an_offered_key_survives_a_lack_of_file_descriptors) {
  const auto offered = offer(2);
  rlimit usual{};
  BOOST_TEST_REQUIRE(::getrlimit(RLIMIT_NOFILE, &usual) == 0);
  const rlimit exhausted{0, usual.rlim_max};
  ::setrlimit(RLIMIT_NOFILE, &exhausted);
  const bool has_failed = !keys.offer(2).has_value();
  ::setrlimit(RLIMIT_NOFILE, &usual);
  BOOST_TEST(has_failed);
  BOOST_TEST((offer(2) == offered));
}

BOOST_AUTO_TEST_CASE(s27_the_key_of_genesis_is_copied_only_once) {
  BOOST_TEST(keys.destroy_all().has_value());
  BOOST_TEST(start());
  BOOST_TEST(!has(1));
}

BOOST_AUTO_TEST_CASE(s27_only_the_named_key_and_later_offers_are_kept) {
  const auto named = offer(2);
  offer(3);
  offer(4);
  BOOST_TEST((keys.keep_only(named, 3).value().value().public_part() == named));
  BOOST_TEST((!has(1) && has(2) && !has(3) && has(4)));
}

BOOST_AUTO_TEST_CASE(s27_an_old_copy_of_the_log_loses_all_keys) {
  offer(2);
  std::filesystem::copy(votes, home / "copy");
  start();
  remove_all(votes);
  std::filesystem::rename(home / "copy", votes);
  BOOST_TEST(!start());
  BOOST_TEST((!has(1) && !has(2)));
}

BOOST_AUTO_TEST_CASE(s27_a_key_without_its_log_is_destroyed) {
  remove_all(votes);
  std::filesystem::remove(config.starts_file());
  create_directory(votes);
  offer(2);
  start();
  BOOST_TEST(!has(2));
}

BOOST_AUTO_TEST_CASE(s16_a_node_with_lost_votes_bootstraps_also_after_a_failed_start) {
  create_directory(config.data_directory / "ledger");
  std::ofstream(config.data_directory / "ledger" / "data.mdb").put('x');
  BOOST_TEST(!node::must_bootstrap(config).value());
  remove_all(votes);
  create_directory(votes);
  BOOST_TEST(!start());
  BOOST_TEST(node::must_bootstrap(config).value());
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace node_vote_keys_tests
