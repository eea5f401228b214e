// A batch: operations that one node collected and signed together. A node's batches form its
// lane (Autobahn, arXiv 2401.10369): they are numbered from 1, and each contains the digest of
// the previous one. Value types; any thread.
#pragma once

#include "messages/protocol/operation.hpp"
#include "messages/protocol/signed_item.hpp"

#include <memory>
#include <span>

namespace tallymesh {

struct batch {
  std::uint32_t epoch = 0;
  node_index lane = 0;
  std::uint64_t seq = 0; ///< from 1
  digest parent;         ///< zero for seq 1
  std::vector<operation> operations;

  template <class Archive>
  void serialize(Archive& a) {
    a(epoch, lane, seq, parent, operations);
  }
};

/// An account and its node. Operation ids are unique within an account, so nobody can use up
/// the ids of another account.
struct account_id {
  std::string name;
  node_index home = 0;

  template <class Archive>
  void serialize(Archive& a) {
    a(name, home);
  }
  auto operator<=>(const account_id&) const = default;
};

/// The author of an operation in this lane. Longer names are cut to limits::max_name_bytes.
account_id author_of(const operation& operation, node_index lane);

/// For hash tables. Clients choose ids and faulty nodes choose authors, so each process has a
/// random key. Nothing may depend on the order of such a table. Multilinear hashing: D. Lemire,
/// O. Kaser, "Strongly universal string hashing is fast", 2014.
struct id_hash {
  std::size_t operator()(const operation_id& id, const account_id& author = {}) const;
  std::size_t operator()(const std::pair<operation_id, account_id>& key) const {
    return (*this)(key.first, key.second);
  }
};

/// Identifies a batch of a lane.
struct lane_tip {
  node_index lane = 0;
  std::uint64_t seq = 0; ///< 0: the lane is empty and the digest zero
  digest batch;

  template <class Archive>
  void serialize(Archive& a) {
    a(lane, seq, batch);
  }
  auto operator<=>(const lane_tip&) const = default;
};

/// One tip for each of so many lanes. Those that are not in `cut` are empty.
std::vector<lane_tip> with_all_lanes(const std::vector<lane_tip>& cut, std::size_t lanes);

/// A batch without its operations.
struct batch_header {
  lane_tip tip;
  digest parent;
  std::size_t size_bytes = 0; ///< encoded, with all arguments
  std::size_t operations = 0;
  signature signed_by; ///< of the lane's owner; needed as evidence (S18)
  std::uint32_t epoch = 0;
  std::size_t signatures = 0; ///< of authors and origin signatures, which execution may verify
  std::size_t more_rows = 0;  ///< of sets, after the first of each
  auto operator<=>(const batch_header&) const = default;
};

/// A signed batch with its encoding. `id` covers digests in place of the arguments, so it stays
/// the same when they are erased. The signature covers (item_kind::batch, lane, seq, id).
/// Immutable and shared.
struct sealed_batch {
  batch content;
  shared_bytes body; ///< the arguments of the operations are parts of it
  digest id;
  signature signed_by;
  std::uint32_t erased = 0;   ///< number of operations whose arguments are erased
  std::size_t full_bytes = 0; ///< size of the body before any erasure; limits apply to it
  std::vector<erased_arguments> arguments{}; ///< size and digest for each operation, if known

  /// request_digest of the operation with this index.
  digest request_of(std::size_t index) const {
    const auto& operation = content.operations[index];
    return arguments.empty() ? request_digest(operation)
                             : request_digest(operation, arguments[index]);
  }
  /// origin_digest of the forwarded batch whose origin signature is on the operation with this
  /// index.
  digest origin_digest_at(const digest& chain, std::size_t index) const {
    return origin_digest(chain, forwarded_batch_at(content.operations, index),
                         std::span(arguments).subspan(arguments.empty() ? 0 : index));
  }
  lane_tip tip() const { return {content.lane, content.seq, id}; }
  signed_item as_item() const {
    return {item_kind::batch, content.lane, content.seq, id, signed_by};
  }
  batch_header header() const;
};
using batch_ptr = std::shared_ptr<const sealed_batch>;

batch_ptr seal(const credentials& signer, batch content);

/// Decodes `body` and checks its form and limits, but not the signature. Errors: malformed,
/// too_large.
result<batch_ptr> open_batch(shared_bytes body, const signature& signed_by);

/// The same batch without the arguments of the operations at `places` (indexes from 0, in any
/// order). Id and signature stay the same.
batch_ptr erase_arguments(const sealed_batch& original, std::span<const std::uint32_t> places);
/// Combines two copies of one batch. The result has the arguments that either of them still
/// has.
batch_ptr merge_erased(const sealed_batch& one, const sealed_batch& other);

} // namespace tallymesh
