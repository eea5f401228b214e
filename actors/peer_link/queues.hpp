// Limit the memory that a peer can use: a send_queue holds frames that wait to be sent, a
// receive_credit counts received frames that are still in use. Shared between the link's thread
// and other actors; each member says who may call it.
//
// The two directions differ. A sender such as consensus must never wait for one slow peer, so a
// full send_queue drops the frame, and the protocol repeats it later. Small frames have a
// reserve, so that a queue full of batches does not drop votes. A receiver can make the peer
// wait: the link stops reading, and TCP slows the peer down. Without that, a fast peer could
// fill the mailbox of a busy actor, which has no limit.
#pragma once

#include "messages/protocol/caf_types.hpp"

#include <atomic>
#include <deque>
#include <functional>
#include <mutex>

namespace tallymesh::peer_link {

struct queue_limits {
  std::size_t queue_bytes = 16 * 1024 * 1024; ///< waiting frames and the write buffer
  std::size_t reserve_bytes = 1024 * 1024;    ///< additional room for small frames
  std::size_t small_frame_bytes = 4 * 1024;   ///< for example votes
};

class send_queue {
public:
  enum class outcome {
    dropped, ///< no room, or the link is down
    queued,
    queued_first, ///< the queue was empty: wake the link's thread
  };

  explicit send_queue(queue_limits limits) : limits_(limits) {}

  /// Any thread.
  outcome push(shared_frame frame);

  /// The link's thread: the oldest frame, or null. After null, the next push returns
  /// queued_first.
  shared_frame take();
  /// The link's thread: how many bytes of taken frames are not sent yet.
  void set_write_buffer_bytes(std::size_t bytes) { writing_bytes_ = bytes; }
  /// The link's thread: drops all frames, also later ones.
  void close();

  /// Any thread.
  std::size_t bytes() const { return waiting_bytes_ + writing_bytes_; }
  /// Any thread: the number of frames that found no room.
  std::uint64_t overflows() const { return overflows_; }

private:
  const queue_limits limits_;
  std::mutex mutex_;
  std::deque<shared_frame> frames_;            // by mutex_
  bool awake_ = false;                         // by mutex_
  bool closed_ = false;                        // by mutex_
  std::atomic<std::size_t> waiting_bytes_ = 0; // changed under mutex_
  std::atomic<std::size_t> writing_bytes_ = 0;
  std::atomic<std::uint64_t> overflows_ = 0;
};

class receive_credit : public std::enable_shared_from_this<receive_credit> {
public:
  /// Memory that a frame needs in addition to its bytes.
  static constexpr std::size_t frame_overhead_bytes = 512;

  /// `low_again` is called on any thread when, after a pause, the frames in use have fallen to
  /// half of `limit_bytes`.
  receive_credit(std::size_t limit_bytes, std::function<void()> low_again)
      : limit_bytes_(limit_bytes), low_again_(std::move(low_again)) {}

  /// The link's thread: creates a frame that counts until its last owner releases it.
  shared_frame lend(bytes body);
  /// The link's thread: true if it must stop reading until `low_again` is called.
  bool must_pause();
  /// The link's thread: `low_again` will not be called any more.
  void close() { paused_ = false; }
  /// The link's thread: true if it can continue to read.
  bool is_low() const { return in_flight_bytes_ <= limit_bytes_ / 2; }

private:
  void give_back(std::size_t size);

  const std::size_t limit_bytes_;
  const std::function<void()> low_again_;
  std::atomic<std::size_t> in_flight_bytes_ = 0;
  std::atomic<bool> paused_ = false;
};

} // namespace tallymesh::peer_link
