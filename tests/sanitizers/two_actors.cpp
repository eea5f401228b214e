// Checks the thread sanitizer and caf_annotations.cpp with two actors that share a number.
//   two_actors hand_over   one writes it before sending it to the other; no report
//   two_actors race        it also writes it after sending it; must be reported
#include <atomic>
#include <caf/actor_system.hpp>
#include <caf/actor_system_config.hpp>
#include <caf/event_based_actor.hpp>
#include <memory>
#include <string_view>
#include <thread>

CAF_ALLOW_UNSAFE_MESSAGE_TYPE(std::shared_ptr<int>)

namespace {

using shared_number = std::shared_ptr<int>;

/// Relaxed operations fix the order in time, but do not synchronise.
void wait_for(const std::atomic<int>& step, int wanted) {
  while (step.load(std::memory_order_relaxed) != wanted)
    std::this_thread::yield();
}

/// The receiver is busy when the message arrives. Otherwise the mutex that wakes it would order
/// the two actors, even without annotations.
void share_number(caf::actor_system& system, bool with_race) {
  std::atomic<int> step = 0;
  const auto receive = [](caf::event_based_actor* self, std::atomic<int>* progress) {
    progress->store(1, std::memory_order_relaxed);
    wait_for(*progress, 2);
    return caf::behavior{[progress, self](const shared_number& number) {
      ++*number;
      progress->store(3, std::memory_order_relaxed);
      self->quit();
    }};
  };
  const auto send = [&](caf::event_based_actor* self, const caf::actor& receiver) {
    wait_for(step, 1);
    const auto number = std::make_shared<int>(0);
    self->send(receiver, number);
    if (with_race) ++*number;
    step.store(2, std::memory_order_relaxed);
    wait_for(step, 3);
  };
  system.spawn(send, system.spawn<caf::detached>(receive, &step));
  system.await_all_actors_done();
}

} // namespace

int main(int argc, char** argv) {
  if (argc != 2) return 64;
  caf::actor_system_config config;
  config.set("scheduler.policy", caf::atom("sharing"));
  caf::actor_system system(config);
  share_number(system, std::string_view(argv[1]) == "race");
}
