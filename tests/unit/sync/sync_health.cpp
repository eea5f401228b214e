// `tally sync status` exits with 0 only on evidence.
#include "tools/sync/machines/health.hpp"

#include <boost/test/unit_test.hpp>

namespace sync_health_tests {

using namespace tallymesh::tally::sync;
using ends_by = named_wait::ends_by;

constexpr std::uint64_t limit_ms = 60'000;

health_evidence in_order(process_state state = process_state::running) {
  return {.process = {state, "", 7},
          .sending_lag_ms = limit_ms,
          .receiving_lag_ms = limit_ms,
          .waits = {{"conflict", "", 0, ends_by::person}},
          .max_lag_ms = limit_ms};
}

std::string findings_of(const health_evidence& evidence) {
  std::string names;
  for (const auto& finding : assess_health(evidence))
    (names += names.empty() ? "" : " ") +=
        names_of(finding.type).at(static_cast<std::size_t>(finding.type));
  return names;
}

BOOST_AUTO_TEST_CASE(without_evidence_nothing_is_in_order) {
  BOOST_TEST(findings_of({}) == "no_node sending_unknown receiving_unknown");
}

BOOST_AUTO_TEST_CASE(the_process_must_run_or_have_ended_on_purpose) {
  using enum process_state;
  for (const auto state : {loading, running, stopped, finished})
    BOOST_TEST(findings_of(in_order(state)) == "");
  BOOST_TEST(findings_of(in_order(silent)) == "no_process");
  BOOST_TEST(findings_of(in_order(unknown)) == "no_process");
  BOOST_TEST(findings_of(in_order(failing)) == "failing");
}

BOOST_AUTO_TEST_CASE(the_node_must_answer_also_after_a_finished_run) {
  auto evidence = in_order(process_state::finished);
  evidence.process.head.reset();
  BOOST_TEST(findings_of(evidence) == "no_node");
}

BOOST_AUTO_TEST_CASE(the_limit_of_the_lag_also_holds_for_a_stopped_process) {
  auto evidence = in_order(process_state::stopped);
  evidence.sending_lag_ms = limit_ms + 1;
  BOOST_TEST(findings_of(evidence) == "sending_late");
  evidence.receiving_lag_ms = limit_ms + 1;
  BOOST_TEST(findings_of(evidence) == "sending_late receiving_late");
}

BOOST_AUTO_TEST_CASE(a_wait_for_a_person_counts_at_once_and_others_after_the_limit) {
  auto evidence = in_order();
  evidence.waits = {{"locked", "", 1, ends_by::itself, limit_ms}};
  BOOST_TEST(findings_of(evidence) == "");
  evidence.waits = {{"locked", "", 1, ends_by::itself, limit_ms + 1},
                    {"conflict", "", 1, ends_by::person}};
  BOOST_TEST(findings_of(evidence) == "overdue needs_person");
}

BOOST_AUTO_TEST_CASE(a_finished_run_answers_for_what_it_has_left_but_not_for_later_changes) {
  auto evidence = in_order(process_state::finished);
  evidence.receiving_lag_ms = limit_ms + 1;
  evidence.waits = {{"locked", "", 1, ends_by::itself, 1}};
  BOOST_TEST(findings_of(evidence) == "overdue");
  evidence.has_unsent_changes = true;
  BOOST_TEST(findings_of(evidence) == "");
}

} // namespace sync_health_tests
