// Events and effects that the machines of consensus and the mempool have in common, and the
// messages between the two: each of those is an effect of one and an event of the other.
//
// The two machines divide the work. The mempool has the batches, and consensus knows only their
// tips. So consensus asks whenever it depends on batches:
//
//   as the leader:             cut_wanted      ->  cut_built
//   to vote or to execute:     batches_wanted  ->  batches_ready or batches_invalid
//
// Each machine runs in its own actor, so an answer can arrive when its question is out of date.
// That is why each answer names the block that it is about.
#pragma once

#include "messages/base/instant.hpp"
#include "messages/protocol/wire.hpp"

namespace tallymesh::machines {

// --- common events

struct started {};
struct received {
  node_index sender = 0;
  wire_message message;
  std::uint32_t epoch = 1; ///< of the sender (S26)
};
struct peer_up {
  node_index peer = 0;
  bool is_observer = false; ///< it is served, but never asked for blocks or batches (S31)
};
struct peer_down {
  node_index peer = 0;
};
struct alarm_rang {};

// --- common effects

struct send {
  node_index to = 0;
  wire_message message;
};
/// To all connected voters, and to the other peers if `concerns_observers`.
struct broadcast {
  wire_message message;
};
/// S31.1: of all broadcasts, observers get only the status.
inline bool concerns_observers(const wire_message& message) {
  return std::holds_alternative<status>(message);
}
/// To these peers. The owner encodes the message only once.
struct multicast {
  std::vector<node_index> to;
  wire_message message;
};
/// Replaces the previous alarm.
struct set_alarm {
  std::int64_t at_monotonic_ms = 0;
};

// --- from consensus to the mempool

/// This node leads a view and needs a cut that follows `parent_cut` (S2).
struct cut_wanted {
  digest parent;                    ///< returned in cut_built
  std::vector<lane_tip> parent_cut; ///< full: one tip for each lane
  bool early = false; ///< it may also name batches that are not available yet (S6.5)
};
/// All batches between the two full cuts must be stored here (S7.7, S9, S10).
struct batches_wanted {
  digest block; ///< returned in batches_ready or batches_invalid
  std::vector<lane_tip> parent_cut, cut;
  bool certified = false; ///< a quorum certified the block: store its batches even after a fork
  std::optional<node_index> leader = {}; ///< it has them if it is honest (S1.8)
};
constexpr std::uint32_t max_window_percent = 400;
/// What consensus has measured (consensus/pace.hpp). A new machine starts with the defaults.
struct pace_changed {
  std::uint32_t load_percent = 0;     ///< of the longest waits for more operations (S11)
  std::uint32_t window_percent = 100; ///< of the basic window of a lane (S32.1)
  bool operator==(const pace_changed&) const = default;
};
/// S31.5. A voter has no source, and only a voter has subscribers.
struct subscriptions_changed {
  std::optional<node_index> source = {};
  std::vector<node_index> subscribers = {};
};

// --- from the mempool to consensus

/// S11 W1: for each lane, the highest tip that is stored here and that a quorum has announced.
struct work_changed {
  std::vector<lane_tip> available;
  /// S6.5: higher tips that a leader may name. They are no work.
  std::vector<lane_tip> early = {};
  bool operator==(const work_changed&) const = default;
};
struct cut_built {
  digest parent;
  std::vector<lane_tip> cut; ///< the tips that differ from the parent's, in order of lanes
};
struct batches_ready {
  digest block;
};
/// The cut can never follow its parent's cut: a lane goes backwards, a batch does not link, or
/// a limit is exceeded.
struct batches_invalid {
  digest block;
};
/// A lane has forked (S18).
struct evidence_found {
  evidence proof;
};

} // namespace tallymesh::machines
