// A detached actor that runs an Asio event loop while its mailbox is empty. Message handlers
// and Asio's handlers run on its one thread, so they share its state without locks. A pause
// stops both, and an exception in either ends the actor.
//
// The thread must wait for sockets and for messages at once, but CAF and Asio each have their
// own way to wait. So it waits only in Asio: when CAF has emptied the mailbox, `resume` runs
// the event loop instead of returning. `enqueue` posts an empty handler after each message,
// which ends that wait. Without it, an actor with silent sockets would not even see the message
// that tells it to stop.
#pragma once

#include "actors/runtime/wiring.hpp"

#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>

namespace tallymesh::gateway {

/// `State::after_events()` is called when the events that were ready have been handled.
template <class State>
class io_actor : public introspector::inspected_actor<State> {
  using super = introspector::inspected_actor<State>;

public:
  using super::enqueue;
  using super::super;

  /// Until the actor ends.
  const std::shared_ptr<boost::asio::io_context>& io() const { return io_; }

  void enqueue(caf::mailbox_element_ptr message, caf::execution_unit* unit) override {
    super::enqueue(std::move(message), unit);
    // Ends the wait in `run_events`.
    if (const auto loop = shared_io_.lock()) boost::asio::post(*loop, [] {});
  }

  /// Handles and timers can keep this object alive long after the actor has ended. The handlers
  /// that wait in its loop must not live that long, so we release the loop here.
  bool cleanup(caf::error&& reason, caf::execution_unit* unit) override {
    keep_waiting_.reset();
    io_.reset(); // the state is already destroyed
    return super::cleanup(std::move(reason), unit);
  }

  caf::resumable::resume_result resume(caf::execution_unit* unit, std::size_t max) override {
    const auto outcome = super::resume(unit, max);
    if (outcome != caf::resumable::awaiting_message || this->is_paused()) return outcome;
    try {
      while (this->mailbox().blocked())
        run_events();
    } catch (...) {
      caf::anon_send(caf::actor_cast<caf::actor>(this),
                     caf::make_error(caf::sec::runtime_error,
                                     node::exception_text(std::current_exception())));
    }
    return outcome; // a message has arrived, so CAF resumes at once
  }

private:
  void run_events() {
    constexpr int max_events = 64; // under a flood, there is always another one
    io_->run_one();
    for (int i = 1; i < max_events && io_->poll_one() > 0; ++i) {
    }
    this->state.after_events();
  }

  std::shared_ptr<boost::asio::io_context> io_ = std::make_shared<boost::asio::io_context>(1);
  const std::weak_ptr<boost::asio::io_context> shared_io_ = io_; ///< for other threads
  std::optional<boost::asio::executor_work_guard<boost::asio::io_context::executor_type>>
      keep_waiting_{io_->get_executor()};
};

} // namespace tallymesh::gateway
