// The metrics of an actor, and how an operator inspects, pauses and traces it.
#include "actors/runtime/inspection/inspected.hpp"

#include "actors/runtime/inspection/log_tap.hpp"
#include "actors/runtime/log.hpp"

#include <boost/test/unit_test.hpp>
#include <caf/scheduler/test_coordinator.hpp>
#include <spdlog/sinks/null_sink.h>

namespace introspector_meter_tests {

using namespace tallymesh;
using namespace tallymesh::introspector;

namespace {

using work_atom = caf::atom_constant<caf::atom("work")>;

struct worker_state {
  static inline const char* name = "worker";
  int done = 0;
};
value_map describe(const worker_state& inspected_worker) {
  value_map out;
  put(out, "done", value(static_cast<std::int64_t>(inspected_worker.done)));
  return out;
}

// Without an argument, CAF would dereference a null pointer to the tuple of them.
caf::behavior worker(inspected_actor<worker_state>* self, int done) {
  self->state.done = done;
  self->set_default_handler(caf::drop);
  return {[=](work_atom) { ++self->state.done; }};
}

struct system_under_test {
  struct config : caf::actor_system_config {
    config() { set("scheduler.policy", caf::atom("testing")); }
  } settings;
  caf::actor_system system{settings};
  caf::scheduler::test_coordinator& scheduler =
      dynamic_cast<caf::scheduler::test_coordinator&>(system.scheduler());
  caf::actor actor = system.spawn(worker, 0);
  std::shared_ptr<meter> counts = meter_of(actor);

  system_under_test() { scheduler.run(); }
  ~system_under_test() {
    caf::anon_send_exit(actor, caf::exit_reason::user_shutdown);
    scheduler.run();
  }
  std::int64_t done() {
    caf::scoped_actor asking(system);
    auto answer = asking->request(actor, caf::infinite, inspect_atom::value);
    scheduler.run();
    std::int64_t out = -1;
    answer.receive(
        [&](const described& description) {
          out = *find(std::get<value_map>(*description), "done")->as<std::int64_t>();
        },
        [](const caf::error&) {});
    return out;
  }
};

const kind_reading* kind_named(const meter_reading& reading, const std::string& name) {
  for (const auto& each : reading.kinds)
    if (each.name == name) return &each;
  return nullptr;
}

} // namespace

BOOST_AUTO_TEST_SUITE(introspector_meter)

BOOST_AUTO_TEST_CASE(buckets_are_powers_of_two_of_microseconds) {
  BOOST_TEST(latency_bucket(-5) == 0u);
  BOOST_TEST(latency_bucket(999) == 0u);
  BOOST_TEST(latency_bucket(1'000) == 1u);
  BOOST_TEST(latency_bucket(3'999'999) == 12u); // below 4096 us
  BOOST_TEST(latency_bucket(INT64_MAX) == latency_buckets - 1);
}

BOOST_FIXTURE_TEST_CASE(messages_are_counted_by_kind_without_code_in_the_actor,
                        system_under_test) {
  for (int i = 0; i < 5; ++i)
    caf::anon_send(actor, work_atom::value);
  BOOST_TEST(counts->read().waiting() == 5u);
  BOOST_TEST(counts->read().oldest_ns > 0);
  scheduler.run();
  const auto seen = counts->read();
  BOOST_TEST(seen.waiting() == 0u);
  BOOST_TEST(seen.oldest_ns == 0);
  BOOST_TEST(seen.in_handler_ns == 0);
  const auto* kind = kind_named(seen, "work");
  BOOST_REQUIRE(kind != nullptr);
  BOOST_TEST(kind->count == 5u);
  std::uint64_t in_buckets = 0;
  for (const auto each : kind->buckets)
    in_buckets += each;
  BOOST_TEST(in_buckets == 5u);
}

void busy_wait(std::chrono::milliseconds time) {
  for (const auto end = std::chrono::steady_clock::now() + time;
       std::chrono::steady_clock::now() < end;) {
  }
}

/// The largest error of a timestamp, which drops the lowest bits.
constexpr std::int64_t timestamp_error_ns = 1 << 14;

BOOST_AUTO_TEST_CASE(urgent_messages_do_not_change_the_age_of_the_oldest_waiting_one) {
  meter counts;
  const auto handle = [&](passage passage) {
    counts.end(counts.begin(7, steady_ns(), [] { return "work"; }), passage, 0, 1);
  };
  counts.arrived(passage::normal);
  busy_wait(std::chrono::milliseconds(20));
  const auto second_ns = steady_ns();
  counts.arrived(passage::normal);
  for (int i = 0; i < 3; ++i) {
    counts.arrived(passage::urgent);
    handle(passage::urgent);
    counts.arrived(passage::direct);
    handle(passage::direct);
  }
  auto seen = counts.read();
  BOOST_TEST(seen.waiting() == 2u);
  BOOST_TEST(seen.handled == 6u);
  BOOST_TEST(seen.oldest_ns > 19'000'000);
  BOOST_TEST(!seen.oldest_at_least);
  handle(passage::normal);
  const auto waits_ns = counts.read().oldest_ns;
  BOOST_TEST(waits_ns <= steady_ns() - second_ns + timestamp_error_ns);
  handle(passage::normal);
  BOOST_TEST(counts.read().oldest_ns == 0);
}

BOOST_AUTO_TEST_CASE(with_many_waiting_messages_the_oldest_age_is_marked_as_a_lower_bound) {
  meter counts;
  counts.arrived(passage::normal);
  busy_wait(std::chrono::milliseconds(20));
  const auto second_ns = steady_ns();
  for (int i = 0; i < 1023; ++i)
    counts.arrived(passage::normal);
  BOOST_TEST(counts.read().oldest_ns > 19'000'000);
  BOOST_TEST(!counts.read().oldest_at_least);
  counts.arrived(passage::normal);
  const auto waits_ns = counts.read().oldest_ns;
  BOOST_TEST(waits_ns <= steady_ns() - second_ns + timestamp_error_ns);
  BOOST_TEST(waits_ns > 0);
  BOOST_TEST(counts.read().oldest_at_least);
}

BOOST_FIXTURE_TEST_CASE(frames_are_counted_by_the_message_that_they_carry, system_under_test) {
  caf::anon_send(actor, frame_atom::value, node_index{1},
                 std::make_shared<const bytes>(make_frame(fetch_range{})));
  scheduler.run();
  const auto seen = counts->read();
  BOOST_REQUIRE(kind_named(seen, "fetch_range") != nullptr);
  BOOST_TEST(kind_named(seen, "fetch_range")->count == 1u);
}

BOOST_FIXTURE_TEST_CASE(an_actor_describes_its_state, system_under_test) {
  caf::anon_send(actor, work_atom::value);
  scheduler.run();
  BOOST_TEST(done() == 1);
}

BOOST_FIXTURE_TEST_CASE(a_paused_actor_keeps_its_messages_and_still_describes_its_state,
                        system_under_test) {
  caf::anon_send(actor, pause_atom::value, std::int64_t{60'000});
  caf::anon_send(actor, work_atom::value);
  caf::anon_send(actor, work_atom::value);
  scheduler.run();
  BOOST_TEST(done() == 0);
  BOOST_TEST(counts->read().paused);
  BOOST_TEST(counts->read().waiting() == 2u);
  caf::anon_send(actor, resume_atom::value);
  scheduler.run();
  BOOST_TEST(done() == 2);
  BOOST_TEST(!counts->read().paused);
  BOOST_TEST(counts->read().waiting() == 0u);
}

BOOST_FIXTURE_TEST_CASE(waiting_messages_are_listed_by_kind, system_under_test) {
  caf::anon_send(actor, pause_atom::value, std::int64_t{60'000});
  scheduler.run();
  for (int i = 0; i < 3; ++i)
    caf::anon_send(actor, work_atom::value);
  caf::anon_send(actor, frame_atom::value, node_index{1},
                 std::make_shared<const bytes>(make_frame(fetch_range{})));
  scheduler.run();
  caf::scoped_actor asking(system);
  auto answer = asking->request(actor, caf::infinite, mailbox_atom::value);
  scheduler.run();
  std::map<std::string, std::int64_t> waiting;
  answer.receive(
      [&](const waiting_kinds& kinds) {
        for (const auto& [kind, count] : kinds)
          waiting[kind] = count;
      },
      [](const caf::error&) {});
  BOOST_TEST(waiting.size() == 2u);
  BOOST_TEST(waiting["work"] == 3);
  BOOST_TEST(waiting["fetch_range"] == 1);
}

BOOST_FIXTURE_TEST_CASE(a_pause_ends_by_itself, system_under_test) {
  caf::anon_send(actor, pause_atom::value, std::int64_t{5'000});
  caf::anon_send(actor, work_atom::value);
  scheduler.run();
  BOOST_TEST(done() == 0);
  scheduler.advance_time(std::chrono::milliseconds(4'999));
  scheduler.run();
  BOOST_TEST(done() == 0);
  scheduler.advance_time(std::chrono::milliseconds(1));
  scheduler.run();
  BOOST_TEST(done() == 1);
}

BOOST_FIXTURE_TEST_CASE(a_trace_holds_incoming_messages_up_to_its_limit, system_under_test) {
  BOOST_REQUIRE(the_trace.begin(actor.id(), 3));
  BOOST_TEST(!the_trace.begin(actor.id(), 3)); // one at a time
  for (int i = 0; i < 10; ++i)
    caf::anon_send(actor, work_atom::value);
  scheduler.run();
  const auto seen = the_trace.take();
  BOOST_TEST(the_trace.full());
  the_trace.end();
  BOOST_TEST(seen.size() == 3u);
  BOOST_TEST(!seen.at(0).out);
  BOOST_TEST(seen.at(0).kind == "work");
}

BOOST_AUTO_TEST_CASE(a_follower_of_the_log_gets_each_line_or_a_warning_about_it) {
  log_tap sink(std::make_shared<spdlog::sinks::null_sink_mt>());
  const auto write_lines = [&](std::size_t count) {
    for (std::size_t i = 0; i < count; ++i)
      sink.log(spdlog::details::log_msg("test", spdlog::level::info, "line"));
  };
  std::uint64_t last_seen = 0;
  const auto next_lines = [&] { return sink.follow(last_seen, 200, spdlog::level::info); };

  write_lines(300);
  BOOST_TEST(next_lines().at(0).number == 1u);
  BOOST_TEST(next_lines().at(0).number == 201u);
  BOOST_TEST(next_lines().empty());

  write_lines(log_tap::max_lines + 7);
  const auto late = next_lines();
  BOOST_TEST(late.at(0).text.starts_with("7 lines were skipped"));
  BOOST_TEST(late.at(1).number == 308u);
}

BOOST_AUTO_TEST_CASE(the_general_log_level_does_not_silence_an_actor_with_its_own) {
  const auto former = spdlog::get_level();
  introspector::meter verbose;
  set_log_level(verbose, spdlog::level::debug);
  set_log_level(spdlog::level::info);
  BOOST_TEST((spdlog::get_level() == spdlog::level::debug));
  set_log_level(verbose, -1);
  set_log_level(spdlog::level::info);
  BOOST_TEST((spdlog::get_level() == spdlog::level::info));
  spdlog::set_level(former);
}

BOOST_AUTO_TEST_CASE(a_long_log_line_is_cut_between_characters) {
  log_tap sink(std::make_shared<spdlog::sinks::null_sink_mt>());
  const std::string start(log_tap::max_line_bytes - 2, 'x'), line = start + "汉字";
  sink.log(spdlog::details::log_msg("test", spdlog::level::info, line));
  BOOST_TEST(sink.after(0, 1, spdlog::level::info).at(0).text == start);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace introspector_meter_tests
