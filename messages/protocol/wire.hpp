// The messages between nodes. A frame on a link is one encoded `wire_message` and the sender's
// epoch. Senders are not trusted: open_frame checks form and limits, the machines check the
// rest.
#pragma once

#include "messages/proofs/signed_head.hpp"
#include "messages/protocol/block.hpp"

namespace tallymesh {

// --- for the mempool

struct batch_message {
  batch_ptr batch;
  template <class Archive>
  void serialize(Archive& a) {
    a(batch);
  }
};
/// For each lane, the newest batch up to which the sender has stored all batches.
struct have_message {
  std::vector<lane_tip> tips;
  template <class Archive>
  void serialize(Archive& a) {
    a(tips);
  }
};
/// Requests the batch `tip` and those before it, down to `after_seq` + 1.
struct fetch_batches {
  lane_tip tip;
  std::uint64_t after_seq = 0;
  template <class Archive>
  void serialize(Archive& a) {
    a(tip, after_seq);
  }
};
/// The answer, newest batch first. Contains fewer batches if all would be too large.
struct fetched_batches {
  std::vector<batch_ptr> batches;
  template <class Archive>
  void serialize(Archive& a) {
    a(batches);
  }
};

// --- for consensus

struct proposal {
  block_ptr block;
  /// The parent's notarization, and nullifications of the views between.
  std::vector<certificate> justification;
  template <class Archive>
  void serialize(Archive& a) {
    a(block, justification);
  }
};
struct status {
  view_number frontier = 0; ///< the sender's current view (S5)
  view_number finalized_view = 0;
  /// The height that the sender has executed, which can be below that of its last final block.
  block_height finalized_height = 0;
  bool pending = false;         ///< the sender has work (S14)
  bool votes = true;            ///< the sender is a voter and has its vote key (S16.7)
  block_height head_height = 0; ///< of its newest head of this epoch (S37.5)
  bool declines = false;        ///< the sender asks the others to skip its views (S13.2)
  std::uint32_t lead_ms = 0;    ///< its last lead time; 0: none (S13.3)
  std::vector<node_index> unheard = {};  ///< voters that it has not heard lately (S13.1)
  std::optional<node_index> source = {}; ///< the voter to which the sender subscribes (S31.5)
  template <class Archive>
  void serialize(Archive& a) {
    a(frontier, finalized_view, finalized_height, pending, votes, head_height, declines,
      lead_ms, unheard, source);
  }
  auto operator<=>(const status&) const = default;
};
struct fetch_block {
  digest block;
  template <class Archive>
  void serialize(Archive& a) {
    a(block);
  }
};
struct fetched_block {
  block_ptr block;
  template <class Archive>
  void serialize(Archive& a) {
    a(block);
  }
};
/// Requests finalized blocks from this height on.
struct fetch_range {
  block_height from = 0;
  template <class Archive>
  void serialize(Archive& a) {
    a(from);
  }
};
/// States the root of the sender's log at a height (item_kind::attestation).
struct attestation {
  signed_item item;
  template <class Archive>
  void serialize(Archive& a) {
    a(item);
  }
};
/// The attestations of a quorum, from a voter to its subscribers (S31.5).
struct head_message {
  proofs::signed_head head;
  template <class Archive>
  void serialize(Archive& a) {
    a(head);
  }
};

/// S35: asks a voter which block a linearizable read must wait for.
struct read_request {
  std::uint64_t round = 0;
  template <class Archive>
  void serialize(Archive& a) {
    a(round);
  }
};
struct read_reply {
  std::uint64_t round = 0;
  view_number view = 0;
  template <class Archive>
  void serialize(Archive& a) {
    a(round, view);
  }
};

// --- for the contract executor

/// Requests the encoded execution of a block from byte `offset` on. Needed when arguments of
/// the block's operations are erased, so that it can no longer be executed.
struct fetch_execution {
  block_height height = 0;
  std::uint64_t offset = 0;
  template <class Archive>
  void serialize(Archive& a) {
    a(height, offset);
  }
};
/// A part of it, and the digest of the whole, which f + 1 nodes must confirm. `total_bytes` is
/// 0 if the sender has not executed this height. `erased`: erased_parts; the receiver fetches
/// from the node with the fewest.
struct fetched_execution {
  block_height height = 0;
  digest execution;
  std::uint32_t erased = 0;
  std::uint64_t total_bytes = 0, offset = 0;
  bytes part;
  template <class Archive>
  void serialize(Archive& a) {
    a(height, execution, erased, total_bytes, offset, part);
  }
};

/// Two batches that a node signed with the same number (S18), without their bodies. Sent to a
/// peer that does not know of the fork. For the mempool.
struct fork_evidence {
  evidence fork;
  template <class Archive>
  void serialize(Archive& a) {
    a(fork);
  }
};

/// Asks a voter to put one forwarded batch into its lane (S31). For the mempool.
struct carry_request {
  std::vector<operation> operations;
  template <class Archive>
  void serialize(Archive& a) {
    a(operations);
  }
};

// --- for the actor `history`

/// A checkpoint that a quorum has certified (S39).
struct checkpoint_id {
  block_height height = 0;
  digest state;
  std::uint64_t chunks = 0;
  template <class Archive>
  void serialize(Archive& a) {
    a(height, state, chunks);
  }
  auto operator<=>(const checkpoint_id&) const = default;
};
constexpr std::size_t max_served_checkpoints = 2;

/// `first` and `last` belong to the range. Both are 0 if it is empty.
struct height_range {
  block_height first = 0, last = 0;
  std::uint64_t size() const { return first == 0 ? 0 : last - first + 1; }
  template <class Archive>
  void serialize(Archive& a) {
    a(first, last);
  }
  auto operator<=>(const height_range&) const = default;
};
constexpr std::size_t max_lacking_ranges = 16;

struct fetch_checkpoints {
  template <class Archive>
  void serialize(Archive&) {}
};
/// The checkpoints that the sender serves. Also sent unasked, when `lacking` changes (S41.7).
struct fetched_checkpoints {
  std::vector<checkpoint_id> checkpoints;
  /// The newest ranges of blocks that the sender cannot serve, ascending; none if it does not
  /// know yet.
  std::optional<std::vector<height_range>> lacking{};
  template <class Archive>
  void serialize(Archive& a) {
    a(checkpoints, lacking);
  }
};

/// Names some encoded data (messages/history/history.hpp).
struct history_item {
  enum class kind : std::uint8_t {
    chunk,  ///< the checkpoint_chunk `number` of the checkpoint at `height`
    blocks, ///< a proven_blocks from the height `number` on, proven by the log up to `height`
    start,  ///< the same with one block, without batches, and with the cut before it (S41.6)
  };
  kind type{};
  block_height height = 0;
  std::uint64_t number = 0;
  template <class Archive>
  void serialize(Archive& a) {
    a(closed(type), height, number);
  }
  auto operator<=>(const history_item&) const = default;
};
constexpr bool known(history_item::kind x) { return x <= history_item::kind::start; }

struct fetch_history {
  history_item item;
  std::uint64_t offset = 0;
  template <class Archive>
  void serialize(Archive& a) {
    a(item, offset);
  }
};
/// `total_bytes` is 0 if the sender cannot read the item.
struct fetched_history {
  history_item item;
  std::uint64_t total_bytes = 0, offset = 0;
  bytes part;
  template <class Archive>
  void serialize(Archive& a) {
    a(item, total_bytes, offset, part);
  }
};

using wire_message =
    std::variant<batch_message, have_message, fetch_batches, fetched_batches, proposal, vote,
                 certificate, status, fetch_block, fetched_block, fetch_range, fetched_range,
                 attestation, fetch_execution, fetched_execution, fork_evidence, carry_request,
                 read_request, read_reply, fetch_checkpoints, fetched_checkpoints,
                 fetch_history, fetched_history, head_message>;

constexpr std::uint8_t carry_kind = 16;
static_assert(
    std::is_same_v<std::variant_alternative_t<carry_kind, wire_message>, carry_request>);

/// True for the requests for blocks, batches and executions, and their answers. Any two nodes
/// exchange them, whatever their roles and epochs (S26). It is false for the messages of the
/// actor `history`.
bool is_about_history(const wire_message& message);

/// S28.5: the longest frame of this kind that an observer needs. Except for forwarded batches,
/// it sends only requests and its status.
constexpr std::size_t observer_frame_bytes(std::uint8_t kind) {
  return kind == carry_kind ? 2 * limits::max_operation_bytes : 4096;
}

/// The message's name in logs, metrics and the shell: "batch", "have", "vote", …
std::string_view name_of(const wire_message& message);
/// `kind`: a frame's first byte. Returns "unknown" if it is invalid.
std::string_view name_of_kind(std::uint8_t kind);

bytes make_frame(const wire_message& message, std::uint32_t epoch = 1);
/// Checks encoding, limits and kinds, which needs no knowledge of the mesh. Errors: malformed,
/// too_large.
result<wire_message> open_frame(bytes_view frame);
/// The epoch of the sender. `frame` must be valid.
std::uint32_t epoch_of(bytes_view frame);

} // namespace tallymesh
