// Gets numbered items from peers, in their order and in parts, and decides whom to ask (S40.3,
// S40.4). The caller verifies each copy. Pure; owned by the actor `history`.
//
// An item is a chunk of a checkpoint, or a series of old blocks. Several are requested at once,
// each from one peer. But only the *next* one, with the lowest number, can be verified, because
// its proof follows from the one before. A transfer is requested part by part until it is
// complete. Then `advance` passes it to the caller, and one of three things happens:
// - The copy is complete, and the item is finished.
// - It is invalid. Its sender is avoided for a while, and another peer is asked.
// - It is valid, but has digests in place of some content. Another peer is asked, too.
//
// The third case exists because erasures leave only digests. A faulty peer could use that to
// withhold any row: it sends the row's digest, which verifies, and the node would lack the row
// for good. So content counts as erased only when enough peers lack it, usually f + 1.
//
// Memory is bounded: there are at most `window` transfers, and only the next item can grow
// beyond one part.
#pragma once

#include "messages/protocol/wire.hpp"

#include <functional>
#include <map>
#include <set>

namespace tallymesh::history {

enum class copy_state : std::uint8_t { invalid, lacks_content, complete };

struct request {
  node_index to = 0;
  fetch_history content;
};

class download {
public:
  static constexpr std::int64_t timeout_ms = 10'000;

  /// `witnesses`: so many peers must lack some content before it counts as erased.
  void set_sources(const std::set<node_index>& peers, std::size_t witnesses);
  /// S41.5: all other voters, also those that are down. If they are not set, an item that
  /// lacks content is finished only by enough witnesses.
  void set_voters(std::set<node_index> others) { voters_ = std::move(others); }
  /// Fetches `first` and the following numbers up to `count` items, `window` at a time. The
  /// pauses and measured times of the peers are kept.
  void begin(history_item first, std::uint64_t count = 1, std::size_t window = 1);
  bool is_done() const { return left_ == 0; }
  /// Some parts of the next item have arrived.
  bool is_receiving() const;
  const history_item& next_item() const { return next_; }

  /// The requests that are due. Call it after the other functions, and now and then.
  std::vector<request> poll(std::int64_t now_ms);
  void take(node_index sender, fetched_history answer, std::int64_t now_ms);
  /// Passes the copy of the next item to `verify`, if it has arrived. True if the item is
  /// finished. `is_ordered`: whether the chain has ordered to erase all rows that the
  /// copies so far lack.
  bool advance(const std::function<copy_state(bytes_view)>& verify, std::int64_t now_ms,
               const std::function<bool()>& is_ordered = {});
  /// Peers that have sent invalid copies since the last call.
  std::set<node_index> take_faulty() { return std::exchange(faulty_, {}); }

private:
  struct peer_state {
    std::int64_t busy_ms = 0; ///< the total time of its answers; the lowest is asked next
    std::int64_t last_ms = 1, heard_ms = 0, avoided_until_ms = 0, pause_ms = 0;
    bool has_failed = false; ///< its pause is for a failure, not for lacking an item
  };
  struct transfer {
    node_index source = 0;
    std::optional<std::int64_t> asked_ms = {}; ///< none: no request is under way
    std::uint64_t total_bytes = 0;
    bytes content = {};
    bool is_complete() const { return total_bytes > 0 && content.size() == total_bytes; }
  };
  std::optional<node_index> choose(bool is_next, std::int64_t now_ms);
  bool may_ask(node_index peer, bool is_next, std::int64_t now_ms);
  bool have_all_answered() const;
  bool finish_item();
  void avoid(node_index peer, std::int64_t min_pause_ms, std::int64_t now_ms);

  std::map<node_index, peer_state> peers_;
  std::set<node_index> sources_, voters_, faulty_;
  std::size_t witnesses_ = 1, window_ = 1;
  history_item next_;
  std::uint64_t left_ = 0;
  std::map<std::uint64_t, transfer> transfers_; ///< by number
  std::set<node_index> lacking_; ///< have sent the next item without some content
  std::set<node_index> unable_;  ///< have answered that they cannot send the next item
};

/// The part of `encoded` that a peer has asked for. An empty `encoded` tells the peer that this
/// node cannot send the item.
fetched_history part_of(const fetch_history& asked, bytes_view encoded);

} // namespace tallymesh::history
