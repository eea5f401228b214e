// The diagnosis of the shell: which node prevents progress, and why. Also parsing of command
// lines and fitting of tables.
#include "actors/machines/health/diagnosis.hpp"
#include "actors/machines/health/disk_trend.hpp"
#include "actors/machines/health/fatal_line.hpp"
#include "tools/admin/shell/screen.hpp"
#include "tools/admin/shell/session.hpp"

#include <boost/test/unit_test.hpp>

#include <sstream>

namespace shell_why_tests {

using namespace tallymesh;
using namespace tallymesh::health;
using namespace tallymesh::tally;

namespace {

using introspection::link_report;

link_report link(const std::string& peer, bool up) { return {.peer = peer, .up = up}; }

/// Four healthy nodes at the same height.
std::vector<node_facts> good_mesh() {
  std::vector<node_facts> out;
  for (const auto* name : {"hq", "coop", "platform", "service"}) {
    auto& facts = out.emplace_back();
    facts.name = name;
    facts.reachable = true;
    facts.tree.height = 10;
    facts.tree.actors = {{.name = "consensus", .family = "core actors", .alive = true},
                         {.name = "gateway", .family = "gateway", .alive = true}};
    facts.consensus.leader = 1;
    for (const auto* peer : {"hq", "coop", "platform", "service"})
      if (std::string(peer) != name) facts.links.peers.push_back(link(peer, true));
    facts.ledger.disk.free_bytes = 100'000'000'000;
  }
  return out;
}

void absent(node_facts& target_node, process_state process, std::string last = "") {
  const auto name = target_node.name;
  target_node = {};
  target_node.name = name;
  target_node.trouble = "refused";
  target_node.process = process;
  target_node.last_log_line = std::move(last);
}

void refuse_key(node_facts& target_node) {
  absent(target_node, process_state::absent); // a service has no pid file
  target_node.refuses_key = true;
}

bool reports(const diagnosis& diagnosed, const std::string& node, const std::string& text) {
  for (const auto& each : diagnosed.findings)
    if (each.node == node && each.summary.find(text) != std::string::npos) return true;
  return false;
}

} // namespace

BOOST_AUTO_TEST_SUITE(shell_why)

BOOST_AUTO_TEST_CASE(one_member_cannot_make_another_seem_to_run_twice) {
  auto nodes = good_mesh();
  const auto is_told_by = [&](const char* witness) {
    nodes[1].links.twins.push_back({.node = "coop", .witness = witness});
    return diagnose(nodes, false, {});
  };
  const auto one = is_told_by("hq");
  BOOST_TEST((one.healthy && reports(one, "coop", "only hq says so")));
  BOOST_TEST(is_told_by("service").verdict.starts_with("is disturbed because coop runs twice"));
}

BOOST_AUTO_TEST_CASE(history_that_does_not_arrive_is_a_problem) {
  auto mesh = good_mesh();
  mesh[1].ledger.archive.missing_blocks = 100;
  BOOST_TEST(diagnose(mesh, false, {}).healthy);
  mesh[1].ledger.history.stuck_at = 7;
  const auto found = diagnose(mesh, false, {});
  BOOST_TEST((!found.healthy && reports(found, "coop", "cannot fetch block 7")));
}

BOOST_AUTO_TEST_CASE(scarce_history_is_named_and_lost_history_has_a_remedy) {
  auto mesh = good_mesh();
  auto& history = mesh[1].ledger.history;
  history.scarce_first = history.copies = 1;
  history.scarce_last = 40;
  BOOST_TEST(reports(diagnose(mesh, false, {}), "coop", "blocks 1 to 40"));
  history.copies = 0;
  const auto found = diagnose(mesh, false, {});
  BOOST_TEST((!found.healthy && reports(found, "coop", "no voter holds")));
  BOOST_TEST(found.findings.at(0).advice.find("give-up-history 40") != std::string::npos);
}

BOOST_AUTO_TEST_CASE(a_good_mesh_has_no_findings) {
  const auto found = diagnose(good_mesh(), true, {});
  BOOST_TEST(found.healthy);
  BOOST_TEST(found.findings.empty());
  BOOST_TEST(found.verdict == "finalizes: 4 of 4 nodes take part, 3 are needed");
}

BOOST_AUTO_TEST_CASE(two_stopped_nodes_of_four_are_named_with_the_needed_quorum) {
  auto mesh = good_mesh();
  absent(mesh[1], process_state::stopped);
  absent(mesh[3], process_state::stopped);
  const auto found = diagnose(mesh, false, {});
  BOOST_TEST(found.verdict
             == "does not finalize: 2 of 4 nodes take part, 3 are needed; missing: coop "
                "(stopped by a signal), service (stopped by a signal)");
  BOOST_TEST(reports(found, "coop", "SIGSTOP"));
  BOOST_TEST(!found.healthy);
}

BOOST_AUTO_TEST_CASE(a_full_disk_is_reported_as_the_reason_of_a_stopped_node) {
  auto mesh = good_mesh();
  absent(mesh[2], process_state::absent,
         fatal_line("ledger", make_error(errc::storage, "cannot write")));
  BOOST_TEST(reports(diagnose(mesh, true, {}), "platform", "disk is full or failed"));
  absent(mesh[2], process_state::absent,
         fatal_line("start", make_error(errc::bad_config, "/srv/storage: is not a file")));
  BOOST_TEST(diagnose(mesh, true, {}).findings.at(0).code == "crashed");
  absent(mesh[2], process_state::absent);
  BOOST_TEST(reports(diagnose(mesh, true, {}), "platform", "is not running"));
}

BOOST_AUTO_TEST_CASE(a_node_that_refuses_the_operator_key_is_named_and_not_counted) {
  auto mesh = good_mesh();
  refuse_key(mesh[2]);
  const auto found = diagnose(mesh, false, {});
  BOOST_TEST(!found.healthy);
  BOOST_TEST(found.verdict
             == "is idle and ready: 3 of 4 nodes are known to take part, 3 are needed; could "
                "not ask platform (refuses this operator key)");
  refuse_key(mesh[3]);
  BOOST_TEST(diagnose(mesh, false, {}).verdict.starts_with("is not known to be ready: 2 of 4"));
}

BOOST_AUTO_TEST_CASE(a_mesh_that_nobody_could_ask_is_not_called_stopped) {
  auto mesh = good_mesh();
  for (auto& each : mesh)
    absent(each, process_state::unknown);
  BOOST_TEST(diagnose(mesh, false, {}).code == "unknown");
}

BOOST_AUTO_TEST_CASE(a_node_without_links_to_a_quorum_comes_first_although_others_continue) {
  auto mesh = good_mesh();
  refuse_key(mesh[2]);
  mesh[0].links.peers = {link("coop", false), link("platform", false), link("service", true)};
  for (const bool moved : {false, true}) {
    const auto found = diagnose(mesh, moved, {});
    BOOST_TEST(found.verdict.starts_with("holds up writes at hq"), found.verdict);
    BOOST_TEST(found.findings.at(0).code == "cut_off");
    BOOST_TEST(reports(found, "hq", "has no link to platform"));
  }
}

BOOST_AUTO_TEST_CASE(operations_that_never_get_into_a_batch_are_pending_work) {
  auto mesh = good_mesh();
  mesh[1].mempool.oldest_queued_ms = 60'000;
  BOOST_TEST(diagnose(mesh, false, {}).code == "no_progress");
}

BOOST_AUTO_TEST_CASE(a_halted_node_is_named_with_its_reason) {
  auto mesh = good_mesh();
  mesh[0].tree.halted = "its execution differs from f+1 others";
  const auto found = diagnose(mesh, true, {});
  BOOST_TEST(reports(found, "hq", "halted and no longer votes: its execution differs"));
  BOOST_TEST(found.verdict.find("without hq (halted)") != std::string::npos);
}

BOOST_AUTO_TEST_CASE(a_wrong_clock_is_named) {
  auto mesh = good_mesh();
  mesh[2].tree.clock = "this node's clock is 8 h behind the mesh's";
  BOOST_TEST(reports(diagnose(mesh, true, {}), "platform", "clock is 8 h behind the mesh's"));
}

BOOST_AUTO_TEST_CASE(observers_do_not_count_for_the_quorum) {
  auto mesh = good_mesh();
  mesh.push_back({.name = "shop", .is_voter = false});
  const auto found = diagnose(mesh, false, {});
  BOOST_TEST(found.taking_part == 4u);
  BOOST_TEST(found.quorum == 3u);
  BOOST_CHECK(found.findings.at(0).severity == weight::harms);
}

BOOST_AUTO_TEST_CASE(stopped_observers_are_no_reason_for_a_recovery) {
  auto mesh = good_mesh();
  for (const auto* name : {"shop", "portal"}) {
    auto& observer = mesh.emplace_back();
    observer.name = name;
    observer.is_voter = false;
    observer.process = process_state::absent;
  }
  const auto found = diagnose(mesh, false, {});
  BOOST_TEST(std::ranges::count(found.findings, "not_running", &finding::code) == 2);
  BOOST_TEST(std::ranges::count(found.findings, "may_need_recovery", &finding::code) == 0);
}

BOOST_AUTO_TEST_CASE(observing_nodes_and_contradicting_signatures_are_reported_once) {
  auto mesh = good_mesh();
  mesh[1].tree.observing = true;
  mesh[1].tree.observing_why = "the vote log is an older copy";
  const auto observes = diagnose(mesh, true, {});
  BOOST_TEST(reports(observes, "coop",
                     "only observes, because its key can no longer vote: the vote log"));
  mesh = good_mesh();
  for (auto& each : mesh)
    each.tree.contradicting = {"coop", "\033[2Jno node"};
  const auto found = diagnose(mesh, true, {});
  BOOST_TEST(!found.healthy);
  BOOST_REQUIRE_EQUAL(found.findings.size(), 1u);
  BOOST_TEST(reports(found, "coop", "signed contradicting statements; see `evidence` on hq"));
}

BOOST_AUTO_TEST_CASE(nodes_with_a_paused_or_stuck_core_actor_do_not_count) {
  auto mesh = good_mesh();
  mesh[1].tree.actors[0].paused = true;
  mesh[2].tree.actors[0].in_handler_us = 5'000'000;
  mesh[2].tree.actors[0].handler = "flush";
  const auto found = diagnose(mesh, false, {});
  BOOST_TEST(found.verdict.starts_with("does not finalize: 2 of 4"));
  BOOST_TEST(reports(found, "coop", "paused by an operator"));
  BOOST_TEST(reports(found, "platform", "processing `flush` for 5.0 s"));
}

BOOST_AUTO_TEST_CASE(a_hung_actor_is_named_but_a_long_job_is_no_problem) {
  auto mesh = good_mesh();
  auto& actor = mesh[1].tree.actors[0];
  actor.family = "maintenance";
  actor.long_jobs = true;
  actor.in_handler_us = 12'000'000;
  BOOST_TEST(diagnose(mesh, true, {}).healthy);
  actor.hung = true;
  BOOST_TEST(reports(diagnose(mesh, true, {}), "coop", "hangs"));
}

BOOST_AUTO_TEST_CASE(a_partition_of_the_mesh_is_detected_from_its_links) {
  auto mesh = good_mesh();
  const auto cut = [&](std::size_t culprit, std::initializer_list<const char*> observers) {
    std::vector<link_report> peers;
    for (const auto& each : mesh)
      if (each.name != mesh[culprit].name)
        peers.emplace_back(
            link(each.name,
                 std::find(observers.begin(), observers.end(), each.name) == observers.end()));
    mesh[culprit].links.peers = std::move(peers);
  };
  cut(0, {"platform", "service"});
  cut(1, {"platform", "service"});
  cut(2, {"hq", "coop"});
  cut(3, {"hq", "coop"});
  const auto found = diagnose(mesh, false, {});
  BOOST_TEST(found.verdict.find("links are cut") != std::string::npos);
  BOOST_TEST(found.findings.size() == 4u); // each cut link is reported once, not from both ends
}

BOOST_AUTO_TEST_CASE(voters_that_each_hear_a_quorum_need_not_all_reach_each_other) {
  auto mesh = good_mesh(); // as in tests/faults/two_links_are_cut.fault
  mesh[0].links.peers = {link("coop", false), link("platform", true), link("service", true)};
  mesh[2].links.peers = {link("hq", true), link("coop", true), link("service", false)};
  const auto found = diagnose(mesh, false, {});
  BOOST_TEST(found.code == "idle");
  BOOST_TEST(found.findings.size() == 2u);
}

BOOST_AUTO_TEST_CASE(a_link_that_is_down_at_one_end_is_reported_once) {
  for (const std::size_t culprit : {0u, 2u}) {
    auto mesh = good_mesh();
    std::vector<link_report> peers;
    for (const auto& each : mesh)
      if (each.name != mesh[culprit].name)
        peers.emplace_back(link(each.name, each.name != mesh[2 - culprit].name));
    mesh[culprit].links.peers = std::move(peers);
    const auto found = diagnose(mesh, true, {});
    BOOST_TEST(found.findings.size() == 1u);
    BOOST_TEST(reports(found, mesh[culprit].name, "has no link to " + mesh[2 - culprit].name));
  }
}

BOOST_AUTO_TEST_CASE(a_node_that_only_this_shell_cannot_reach_still_counts) {
  auto mesh = good_mesh();
  for (const std::size_t away : {1u, 2u}) {
    absent(mesh[away], process_state::unknown);
    mesh[away].trouble = "no answer within 2 s";
  }
  const auto found = diagnose(mesh, false, {});
  BOOST_TEST(found.verdict.find("does not finalize") == std::string::npos, found.verdict);
  BOOST_TEST(
      reports(found, "coop", "cannot be reached from here: no answer within 2 s; 0 of 2"));
}

BOOST_AUTO_TEST_CASE(a_mesh_whose_height_grows_is_reported_as_finalizing) {
  auto mesh = good_mesh();
  absent(mesh[1], process_state::stopped);
  absent(mesh[3], process_state::stopped);
  BOOST_TEST(diagnose(mesh, true, {}).verdict.starts_with("finalizes"));
}

BOOST_AUTO_TEST_CASE(a_different_record_is_reported_with_its_node) {
  const std::vector<table_difference> differences{
      {"orders.lines",
       "\"17\"",
       {{"hq", "aa"}, {"coop", "aa"}, {"platform", "bb"}},
       "platform"}};
  const auto found = diagnose(good_mesh(), true, differences);
  BOOST_TEST(reports(found, "platform", "in table orders.lines, first in record \"17\""));
}

BOOST_AUTO_TEST_CASE(a_certificate_makes_the_mesh_unhealthy_only_after_it_has_expired) {
  for (const bool expired : {false, true}) {
    auto mesh = good_mesh();
    mesh[3].tree.expiring = {{.day = "2027-01-31", .expired = expired}};
    const auto found = diagnose(mesh, true, {});
    BOOST_TEST(
        reports(found, "service", expired ? "expired on 2027-01-31" : "expires on 2027-01-31"));
    BOOST_TEST(found.healthy == !expired);
  }
}

BOOST_AUTO_TEST_CASE(an_erasure_makes_the_mesh_unhealthy_only_if_it_lacks_space) {
  auto mesh = good_mesh();
  mesh[3].tree.erasure = {.rows = 7, .files = 2, .is_rewriting = true, .copied_percent = 40};
  const auto found = diagnose(mesh, true, {});
  BOOST_TEST(reports(found, "service", "7 left"));
  BOOST_TEST(reports(found, "service", "40% copied"));
  BOOST_TEST(found.healthy);
  mesh[3].tree.erasure.lack_of_space = "needs 900 MiB";
  BOOST_TEST(reports(diagnose(mesh, true, {}), "service", "needs 900 MiB"));
  BOOST_TEST(!diagnose(mesh, true, {}).healthy);
}

BOOST_AUTO_TEST_CASE(low_disk_space_is_reported) {
  auto mesh = good_mesh();
  mesh[3].ledger.disk = {.directory = "/data", .free_bytes = 12'000'000};
  BOOST_TEST(reports(diagnose(mesh, true, {}), "service", "only 12 MB left at /data"));
}

BOOST_AUTO_TEST_CASE(a_growing_disk_is_reported_weeks_before_erasures_and_writes_fail) {
  constexpr std::int64_t gigabyte = 1'000'000'000;
  auto mesh = good_mesh();
  auto& disk = mesh[3].ledger.disk;
  tallymesh::health::disk_trend trend;
  std::int64_t hours = 0;
  const auto after_day = [&](std::int64_t day) {
    for (; hours <= 24 * day; ++hours) {
      disk.ledger_bytes = hours / 24 * gigabyte; // one file a day
      trend.add(hours * trend.hour_ms, disk.ledger_bytes);
      disk.bytes_per_day = trend.bytes_per_day(hours * trend.hour_ms, disk.ledger_bytes);
    }
    disk.free_bytes = 200 * gigabyte - disk.ledger_bytes;
    return diagnose(mesh, true, {});
  };
  BOOST_TEST(after_day(60).findings.empty());
  BOOST_TEST(reports(after_day(75), "service", "may soon lack room for an erasure"));
  BOOST_TEST(reports(after_day(175), "service", "1000 MB a day (days left: 25)"));
  BOOST_TEST(!after_day(195).healthy);
}

BOOST_AUTO_TEST_CASE(an_old_backup_is_reported) {
  auto mesh = good_mesh();
  mesh[3].ledger.disk.last_backup_ms = 1000;
  mesh[3].ledger.now_ms = 1000 + 9 * 86'400'000;
  BOOST_TEST(reports(diagnose(mesh, true, {}), "service", "backup is 9 days old"));
}

BOOST_AUTO_TEST_CASE(waiting_work_is_reported_with_the_leader_and_the_missing_item) {
  auto mesh = good_mesh();
  mesh[0].consensus.pending = true;
  mesh[0].consensus.work_for_ms = 4000;
  mesh[0].consensus.waiting_for = "the proposal of node 1";
  const auto found = diagnose(mesh, false, {});
  BOOST_TEST(found.verdict.starts_with("has pending work"));
  BOOST_TEST(reports(found, "hq", "leader coop: waiting for the proposal of node 1"));
}

BOOST_AUTO_TEST_CASE(words_can_be_quoted_and_comments_are_ignored) {
  BOOST_TEST((split_words("  log debug  \"a b\" ") == words{"log", "debug", "a b"}));
  BOOST_TEST(split_words("# a comment").empty());
  BOOST_TEST(split_words("").empty());
}

BOOST_AUTO_TEST_CASE(times_without_a_unit_are_seconds) {
  BOOST_TEST(*duration_ms("250ms") == 250);
  BOOST_TEST(*duration_ms("2s") == 2000);
  BOOST_TEST(*duration_ms("5") == 5000);
  BOOST_TEST(*duration_ms("1min") == 60'000);
  for (const auto* each : {"", "s", "-1s", "5 s", "99999999999999999999s"})
    BOOST_TEST(!duration_ms(each).has_value(), each);
}

BOOST_AUTO_TEST_CASE(every_command_has_help_with_an_example) {
  for (const auto& each : shell_commands()) {
    BOOST_TEST(!each.summary.empty(), each.name);
    BOOST_TEST(!each.examples.empty(), each.name);
  }
}

BOOST_AUTO_TEST_SUITE_END()

BOOST_AUTO_TEST_SUITE(shell_screen)

const std::vector<column> columns{{"actor"}, {"n", true}, {"last exit"}};
const std::vector<std::vector<cell>> rows{{"mempool", "1", "the disk said no"},
                                          {"hub", "22", ""}};

std::size_t widest(const fitted_table& fitted) {
  std::ostringstream out;
  print_table(out, fitted.columns, fitted.rows);
  std::istringstream lines(out.str());
  std::size_t max_count = 0;
  for (std::string line; std::getline(lines, line);)
    max_count = std::max(max_count, display_width(line));
  return max_count;
}

BOOST_AUTO_TEST_CASE(a_table_that_fits_is_not_changed) {
  for (const std::size_t width : {std::size_t{0}, std::size_t{29}, std::size_t{200}}) {
    const auto table = fit(columns, rows, width);
    BOOST_TEST(table.left_out.empty());
    BOOST_TEST(table.rows[0][2].text == "the disk said no");
  }
}

BOOST_AUTO_TEST_CASE(the_last_column_is_cut_at_the_edge_of_the_screen) {
  const auto table = fit(columns, rows, 26);
  BOOST_TEST(table.rows[0][2].text == "the disk s...");
  BOOST_TEST(widest(table) == 26u);
}

BOOST_AUTO_TEST_CASE(columns_that_do_not_fit_are_omitted_and_listed) {
  const auto table = fit(columns, rows, 15);
  BOOST_TEST(table.left_out == "last exit");
  BOOST_TEST(widest(table) <= 15u);
}

BOOST_AUTO_TEST_CASE(a_wide_character_is_not_cut_in_two) {
  const auto table = fit({{"a"}, {"b"}}, {{"x", "统计用区划代码和城乡划分代码"}}, 20);
  BOOST_TEST(is_utf8(table.rows[0][1].text));
  BOOST_TEST(widest(table) <= 20u);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace shell_why_tests
