// Decides which missing batches to request from which peer, and when (S1). It has no effects of
// its own: the mempool machine sends the requests that `run` returns.
//
// Normally the owner of a lane sends each batch to all. But links fail, and a faulty owner can
// leave nodes out. A batch is then missed for one of these reasons:
// - A certified block names it. Honest nodes have it, so the requests never end while it is
//   needed.
// - A proposal names it, or a buffered batch descends from it. It may not exist at all, so the
//   request is given up after about two rounds through the voters.
// - A peer has announced it. Only such a peer is asked, with one request at a time for each
//   lane.
//
// `run` derives what is missing anew from the lanes and cuts each time. `requests_` only keeps
// the progress of each request, and an entry disappears when its batch is no longer missing. A
// request is planned (not sent yet), unanswered, or given up. A peer that comes up or announces
// the batch revives one that was given up.
//
// Announcements cost nothing. Without limits, a faulty peer could announce batches that do not
// exist, and keep the one request of each lane busy while an honest peer has the real ones. So
// peers take turns, and one that does not deliver is ignored for longer and longer.
#pragma once

#include "actors/machines/mempool/lane.hpp"

#include <limits>

namespace tallymesh::mempool {

constexpr std::int64_t never = std::numeric_limits<std::int64_t>::max();

/// Limits the work that one peer causes, or is asked for, in each 100 ms.
/// Not a token_bucket, because one window counts both requests and batches.
struct rate_window {
  static constexpr std::int64_t length_ms = 100;
  std::int64_t start_ms = 0;
  std::size_t requests = 0;
  std::uint64_t batches = 0;

  bool over(std::int64_t now_ms) const { return now_ms - start_ms >= length_ms; }
  void restart_if_over(std::int64_t now_ms) {
    if (over(now_ms)) *this = {now_ms, 0, 0};
  }
};

class fetcher {
public:
  struct options {
    node_index self = 0;
    validator_set nodes;
    std::int64_t retry_ms = 0;    ///< an unanswered request goes to another peer
    std::int64_t announce_ms = 0; ///< between repeated announcements of a peer
  };
  /// `newest` and the batches before it, down to `after_seq`, are missing for a cut.
  struct gap {
    lane_tip newest;
    std::uint64_t after_seq = 0;
    bool certified = false;                ///< the cut is in a certified block
    std::optional<node_index> leader = {}; ///< of that block
  };
  struct view {
    std::int64_t now_ms = 0;
    const std::vector<lane>& lanes;
    const std::vector<bool>& up; ///< by number: connected, and no observer
    std::vector<gap> gaps;
    std::optional<node_index> source = {}; ///< of a node that does not vote (S31.6)
  };
  struct result {
    std::vector<std::pair<node_index, fetch_batches>> requests;
    /// Lanes whose buffered batches cannot be linked, because no peer has what is missing.
    std::vector<node_index> given_up;
  };
  struct request {
    std::uint64_t after_seq = 0;
    bool certified = false;
    std::optional<node_index> to; ///< who was asked last
    std::int64_t due_ms = 0;      ///< when it is sent, or sent again; never: it was given up
    std::size_t attempts = 0;

    bool unanswered(std::int64_t now_ms) const;
    void resume(std::int64_t now_ms); ///< if it was given up
  };

  explicit fetcher(const options& configuration);

  void peer_up(node_index peer, std::int64_t now_ms);
  void peer_down(node_index peer, std::int64_t now_ms);
  /// A peer has announced `claimed`, which is missing here.
  void announced(node_index peer, const lane_tip& claimed, std::int64_t now_ms);
  /// The copy of `newest` that `peer` has sent is not enough, so the next peer is asked at
  /// once.
  void ask_another(node_index peer, const lane_tip& newest, std::int64_t now_ms);
  /// Consensus needs a cut again, so given up requests are sent again.
  void resume_all(std::int64_t now_ms);
  /// Asks this peer again if it has failed to deliver; it may only have been slow.
  void forgive(node_index lane, node_index peer, std::int64_t now_ms);
  /// Until then, announcements of this peer do not cause requests.
  std::int64_t ignored_until_ms(node_index lane, node_index peer) const;

  /// What is requested with this newest batch, or null.
  const request* find(const lane_tip& newest) const;
  std::size_t size() const { return requests_.size(); }

  /// Updates all requests. Called after each event.
  result run(const view& now);
  /// When `run` must be called next.
  std::int64_t next_ms(std::int64_t now_ms) const;

private:
  /// Why a batch, and those before it down to `after_seq`, is missing in this run.
  struct need {
    std::uint64_t after_seq = 0;
    bool certified = false;
    bool for_buffered = false;      ///< links batches that wait in memory
    std::optional<node_index> only; ///< no other peer is known to have it
    std::int64_t earliest_ms = 0;
    std::optional<node_index> first = {}; ///< is asked before the others
  };
  using needs = std::map<lane_tip, need>; ///< by newest batch
  /// How reliably a peer delivers the batches of one lane that it announces.
  struct reliability {
    std::size_t failures = 0;
    std::int64_t pause_ms = 0; ///< grows with each further failure
    std::int64_t ignored_until_ms = 0;
  };
  /// Batches that peers have announced are requested one at a time for each lane.
  struct announcements {
    std::vector<reliability> peers;
    std::optional<lane_tip> requested;
    node_index last_peer = 0;
    std::optional<std::uint64_t> behind_at; ///< the tip when a higher one was first announced
    std::int64_t behind_since_ms = 0;
    std::optional<std::uint64_t> counted_at; ///< the tip to which `failures` refer
  };

  bool should_retry(reliability& peer, std::int64_t now_ms) const;
  void count_failures(std::int64_t now_ms);
  needs missing_batches(const view& now) const;
  static void add_for_cuts(const view& now, needs& out);
  static void add_for_buffered(const lane& lane, needs& out);
  void choose_announced(const view& now, node_index index, needs& out);
  std::int64_t first_due(const view& now, const lane_tip& newest, const need& why) const;
  std::optional<node_index> choose_peer(const view& now, const lane_tip& newest,
                                        const request& pending, const need& why) const;
  void send(const view& now, const lane_tip& newest, request& pending, const need& why,
            result& out);

  options options_;
  std::map<lane_tip, request> requests_; ///< by newest batch
  std::vector<announcements> lanes_;
  std::vector<rate_window> sent_;       ///< to each peer
  std::vector<std::size_t> unanswered_; ///< by each peer, during `run`
  bool peers_busy_ = false;             ///< a request waits until a peer may be asked again
};

} // namespace tallymesh::mempool
