// Simulates a power loss after every write of a recorded mesh, opens the stores with different
// selections of the unsynced changes, and finally starts the mesh from such disks. Argument:
// seconds to continue with other random selections (default 0).
#include "tests/faults/power_loss_recording.hpp"
#include "tests/long_tests.hpp"
#include "tools/common/mesh.hpp"

#include <boost/test/unit_test.hpp>
#include <cstdlib>
#include <cstring>

using namespace tallymesh;
using namespace tallymesh::faults;
using namespace std::chrono_literals;

namespace {

using clock = std::chrono::steady_clock;
using keep = disk_replay::keep;
constexpr auto patience = 60s; ///< long, for loaded machines

struct scratch_folder {
  std::filesystem::path path;
  explicit scratch_folder(const std::filesystem::path& where) {
    auto name = (where / "power-lossXXXXXX").string();
    BOOST_REQUIRE(mkdtemp(name.data()) != nullptr);
    path = name;
  }
  ~scratch_folder() {
    std::error_code ignored;
    std::filesystem::remove_all(path, ignored);
  }
};

/// Copies in memory are faster.
std::filesystem::path memory_folder() {
  return std::filesystem::is_directory("/dev/shm") ? "/dev/shm"
                                                   : std::filesystem::temp_directory_path();
}

bool is(const disk_record& disk_call, recorded kind) {
  return disk_call.head.kind == static_cast<std::uint32_t>(kind);
}

/// All tests share one recording, because it takes long.
struct shared_recording {
  scratch_folder scratch{std::filesystem::temp_directory_path()};
  scratch_folder memory{memory_folder()};
  recorded_mesh recorded;
};
shared_recording& shared() {
  static shared_recording all;
  if (all.recorded.mesh) return all;
  auto recorded = record_mesh(all.scratch.path);
  BOOST_REQUIRE_MESSAGE(recorded.has_value(), (recorded ? "" : recorded.error().context));
  all.recorded = std::move(*recorded);
  BOOST_REQUIRE(all.recorded.recording.acknowledged.size() > 100u);
  for (const auto& log : all.recorded.recording.logs)
    for (const auto* store : {"ledger/data.mdb", "batches/data.mdb"})
      BOOST_REQUIRE(std::count_if(log.begin(), log.end(),
                                  [&](const disk_record& disk_call) {
                                    return is(disk_call, recorded::rename)
                                           && disk_call.content == store;
                                  })
                    >= 2); // when it was created, and when a row was erased
  return all;
}

void none_of(const std::vector<std::string>& found) {
  BOOST_TEST(found.empty(), found.size() << " findings");
  for (std::size_t i = 0; i < std::min<std::size_t>(found.size(), 10); ++i)
    BOOST_TEST_MESSAGE("  " << found[i]);
}

void examine_every_record(std::uint64_t seed) {
  const auto& recording = shared().recorded.recording;
  const std::size_t random_parts = long_test_size(8), of_the_last = long_test_size(64);
  power_cuts round(recording, shared().memory.path / "disks", seed);
  while (!round.at_end()) {
    round.step();
    round.examine(random_parts);
  }
  round.examine_all(of_the_last);
  BOOST_TEST_MESSAGE(recording.order.size()
                     << " records, " << round.examined() << " disks opened");
  BOOST_TEST(round.examined() > recording.order.size());
  none_of(round.found().damaged_stores);
  none_of(round.found().lost_operations);
  none_of(round.found().contradictions);
  none_of(round.found().kept_payloads);
  // The recording contains all kinds of votes.
  for (const auto kind : {item_kind::notarize, item_kind::nullify, item_kind::finalize})
    BOOST_TEST(round.votes_of(kind) > 0u);
}

/// Checks an altered recording until `enough` returns true for the errors found.
template <class F>
power_cuts::findings examine_altered(const power_recording& altered, F&& enough) {
  power_cuts round(altered, shared().memory.path / "altered", 1);
  while (!round.at_end() && !enough(round.found())) {
    round.step();
    round.examine(1);
  }
  return round.found();
}

/// Removes these records from the recording, except at the start of the mesh.
template <class F>
power_recording without(F&& left_out) {
  auto altered = shared().recorded.recording;
  altered.altered = true;
  const auto began_us = altered.acknowledged.front().at_us;
  for (auto& log : altered.logs)
    std::erase_if(log,
                  [&](const disk_record& x) { return x.head.at_us > began_us && left_out(x); });
  altered.order = merged(altered.logs);
  return altered;
}
bool is_of_file(const disk_record& disk_call, std::string_view name) {
  return std::string_view(disk_call.head.name).ends_with(name);
}

std::uint64_t executed_height(const client::http_target& gateway) {
  client::connection over(gateway, {.timeout = 2000ms});
  const auto status = over.status();
  return status ? status->executed_height : 0;
}

/// Starts the mesh from its current disks. All nodes must have all acknowledged operations.
void recovers(real_mesh& mesh, const std::vector<std::string>& acknowledged) {
  for (std::uint16_t i = 0; i < mesh.size(); ++i) {
    const auto up = mesh.start(i);
    BOOST_REQUIRE_MESSAGE(up.has_value(), (up ? "" : up.error().context));
  }
  const auto end = clock::now() + patience;
  const auto in_time = [&](auto&& holds) {
    return tally::poll_until(std::chrono::ceil<std::chrono::milliseconds>(end - clock::now()),
                             50ms, holds);
  };
  for (std::uint16_t i = 0; i < mesh.size(); ++i) {
    client::connection over(mesh.gateway(i));
    for (const auto& id : acknowledged)
      BOOST_REQUIRE_MESSAGE(
          in_time([&] { return over.row_details("faults.entries", {id}).has_value(); }),
          mesh.name_of(i) + " has lost " + id);
  }
  for (std::uint16_t i = 1; i < mesh.size(); ++i)
    BOOST_REQUIRE_MESSAGE(in_time([&] {
                            return executed_height(mesh.gateway(i))
                                   == executed_height(mesh.gateway(0));
                          }),
                          mesh.name_of(i) + " does not catch up");
  for (std::uint16_t i = 0; i < mesh.size(); ++i)
    mesh.kill(i);
}

} // namespace

BOOST_AUTO_TEST_CASE(
    no_acknowledged_operation_is_lost_and_no_vote_contradicted_at_any_instant) {
  const auto& suite = boost::unit_test::framework::master_test_suite();
  const auto more = std::chrono::seconds(suite.argc > 1 ? std::atoi(suite.argv[1]) : 0);
  examine_every_record(11);
  const auto end = clock::now() + more;
  for (std::uint64_t seed = 12; clock::now() < end; ++seed)
    examine_every_record(seed);
}

// Violates S15: the first node writes and syncs 100 ms too late.
BOOST_AUTO_TEST_CASE(answering_before_storing_is_detected) {
  constexpr auto late_us = 100'000;
  auto kind = shared().recorded.recording;
  for (auto& each : kind.logs[0])
    each.head.at_us += late_us;
  kind.order = merged(kind.logs);
  const auto found = examine_altered(kind, [](const auto& found_so_far) {
    return !found_so_far.lost_operations.empty() && !found_so_far.contradictions.empty();
  });
  BOOST_TEST(!found.lost_operations.empty());
  BOOST_TEST(!found.contradictions.empty());
  none_of(found.damaged_stores);
}

BOOST_AUTO_TEST_CASE(missing_syncs_are_detected) {
  auto kind =
      without([](const disk_record& disk_call) { return is(disk_call, recorded::sync); });
  for (auto& log : kind.logs)
    for (auto& each : log)
      if (each.head.at_us > kind.acknowledged.front().at_us) each.head.is_synced = 0;
  const auto found = examine_altered(kind, [](const auto& found_so_far) {
    return !found_so_far.lost_operations.empty() && !found_so_far.contradictions.empty();
  });
  BOOST_TEST(!found.lost_operations.empty());
  BOOST_TEST(!found.contradictions.empty());
}

// The meta page of a commit is on the disk, but the pages that it refers to may be missing.
BOOST_AUTO_TEST_CASE(a_commit_that_is_valid_before_its_pages_are_synced_is_detected) {
  const auto found = examine_altered(without([](const disk_record& disk_call) {
                                       return is(disk_call, recorded::sync)
                                              && is_of_file(disk_call, "data.mdb");
                                     }),
                                     [](const auto& x) { return !x.damaged_stores.empty(); });
  BOOST_TEST(!found.damaged_stores.empty());
}

BOOST_AUTO_TEST_CASE(a_vote_that_is_sent_before_the_journal_is_synced_is_detected) {
  const auto begun_us = shared().recorded.recording.acknowledged.front().at_us;
  const auto found = examine_altered(without([&](const disk_record& disk_call) {
                                       return is(disk_call, recorded::sync)
                                              && is_of_file(disk_call, "journal")
                                              && disk_call.head.at_us > begun_us;
                                     }),
                                     [](const auto& x) { return !x.contradictions.empty(); });
  BOOST_TEST(!found.contradictions.empty());
}

// --- new and rebuilt stores

BOOST_AUTO_TEST_CASE(a_new_store_is_certain_when_its_directory_is_synced) {
  std::vector<disk_record> log;
  const auto add = [&](recorded kind, const char* name) {
    auto& x = log.emplace_back();
    x.head.kind = static_cast<std::uint32_t>(kind);
    std::strcpy(x.head.name, name);
    if (kind == recorded::write) x.content = "a store";
    x.head.size = x.content.size();
  };
  add(recorded::write, "ledger/data.mdb");
  add(recorded::sync, "ledger/data.mdb");
  add(recorded::sync, "ledger");
  add(recorded::sync, ".");
  disk_replay replay(log);
  for (int i = 0; i < 3; ++i)
    replay.step();
  BOOST_TEST(replay.is_uncertain("ledger"));
  const auto recorded = replay.step();
  BOOST_TEST(!replay.is_uncertain("ledger"));
  BOOST_TEST(recorded.none);
  BOOST_TEST(recorded.stores.contains("ledger"));
}

BOOST_AUTO_TEST_CASE(a_rename_before_the_new_file_is_synced_is_detected) {
  const auto found = examine_altered(without([](const disk_record& disk_call) {
                                       return is(disk_call, recorded::sync)
                                              && is_of_file(disk_call, "rebuilt/data.mdb");
                                     }),
                                     [](const auto& x) { return !x.damaged_stores.empty(); });
  BOOST_TEST(!found.damaged_stores.empty());
}

BOOST_AUTO_TEST_CASE(signing_an_erasure_before_the_rename_is_synced_is_detected) {
  const auto found = examine_altered(without([](const disk_record& disk_call) {
                                       return is(disk_call, recorded::sync)
                                              && !is_of_file(disk_call, "data.mdb")
                                              && !is_of_file(disk_call, "journal");
                                     }),
                                     [](const auto& x) { return !x.kept_payloads.empty(); });
  BOOST_TEST(!found.kept_payloads.empty());
}

BOOST_AUTO_TEST_CASE(after_a_power_loss_the_mesh_has_all_acknowledged_operations) {
  auto& recorded = shared().recorded;
  for (const auto which : {keep::some, keep::none}) {
    power_cuts round(recorded.recording, shared().memory.path / "middle", 2);
    while (round.played() < recorded.recording.order.size() * 2 / 3)
      round.step();
    std::vector<std::string> acknowledged;
    for (const auto& each : recorded.recording.acknowledged)
      if (each.at_us <= round.now_us()) acknowledged.push_back(each.id.hex());
    BOOST_REQUIRE(!acknowledged.empty());
    for (std::uint16_t i = 0; i < recorded.mesh->size(); ++i) {
      const auto data = recorded.mesh->directory_of(i) / "data";
      std::filesystem::remove_all(data);
      BOOST_REQUIRE(round.write_to(i, data, which).has_value());
    }
    recovers(*recorded.mesh, acknowledged);
  }
}
