// Receives the result of asynchronous work exactly once. If the work is dropped, for example
// with an actor that was killed, the receiver gets an error, so no client waits forever. Copies
// share the receiver; any thread.
//
// A request passes through several queues and mailboxes, and each can lose it. For example,
// `submissions` fails while a client is in its mailbox, and CAF destroys the message. No code
// runs that knows of this request. So the destructor of the last copy reports the error.
#pragma once

#include "messages/base/result.hpp"

#include <atomic>
#include <concepts>
#include <functional>
#include <memory>

namespace tallymesh::gateway {

/// Ends a request with this error, from a function that cannot return one.
struct request_failure {
  error cause;
};

/// Returns the error for the client. Call it in a catch block. A `request_failure` yields its
/// cause. Any other exception is logged, and yields errc::internal.
error report_exception();

template <class T>
class callback {
public:
  /// Has no receiver.
  callback() = default;
  template <std::invocable<result<T>> Receiver>
  requires(!std::same_as<Receiver, callback>) callback(Receiver receiver)
      : state_(std::make_shared<state>(std::move(receiver))) {}

  /// Only the first call counts.
  void operator()(result<T> outcome) const {
    if (state_) state_->deliver(std::move(outcome));
  }

  /// A callback for an earlier step. Its errors go to this one; `convert` turns its value into
  /// a result<T>.
  template <class Earlier, class Convert>
  callback<Earlier> after(Convert convert) const {
    return [next = *this, convert = std::move(convert)](result<Earlier> earlier) {
      if (!earlier) return next(std::move(earlier).error());
      next.guard([&] { next(convert(*std::move(earlier))); });
    };
  }

  /// Runs `work`. If that throws, the receiver gets the error of `report_exception`.
  template <class Work>
  void guard(Work&& work) const {
    try {
      work();
    } catch (...) {
      (*this)(report_exception());
    }
  }

private:
  struct state {
    explicit state(std::function<void(result<T>)> first) : receiver(std::move(first)) {}
    ~state() {
      if (is_called) return;
      try {
        deliver(
            make_error(errc::unavailable,
                       "a part of the node has stopped or is switched off (see `why`); an "
                       "operation may still be executed, so send it again with the same id"));
      } catch (...) {
        report_exception();
      }
    }
    void deliver(result<T> outcome) {
      if (!is_called.exchange(true)) std::exchange(receiver, nullptr)(std::move(outcome));
    }

    std::function<void(result<T>)> receiver;
    std::atomic<bool> is_called = false;
  };

  std::shared_ptr<state> state_;
};

} // namespace tallymesh::gateway
