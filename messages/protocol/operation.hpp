// An operation: a change that an account requests, as it is sent and stored on the chain
// (ARCHITECTURE.md describes its life). Value types; any thread.
#pragma once

#include "messages/base/digest.hpp"
#include "messages/base/limits.hpp"
#include "messages/encoding/encoded_map.hpp"
#include "messages/encoding/encoding.hpp"
#include "messages/protocol/signed_item.hpp"

#include <functional>

namespace tallymesh {

/// Chosen by the client: an operation that is sent twice under one id is executed once. Any 16
/// bytes are valid. Ids that begin with the time in milliseconds, such as UUIDv7, keep the
/// index of executed operations compact and fast.
struct operation_id {
  std::array<std::uint8_t, 16> raw{};
  std::string hex() const { return to_hex(raw); }
  /// Also with the hyphens of a UUID.
  static std::optional<operation_id> from_hex(std::string_view text);
  template <class Archive>
  void serialize(Archive& a) {
    a(raw);
  }
  bool operator==(const operation_id&) const = default;
  auto operator<=>(const operation_id& other) const { return order_of(raw, other.raw); }
};

/// What remains of an operation's arguments after they are erased. Its salt and the author's
/// signature go with them, because either could confirm a guess.
struct erased_arguments {
  std::uint32_t size_bytes = 0; ///< length of their encoding; still counts towards all limits
  bool is_signed = false;       ///< the operation had the author's signature
  digest content;               ///< digest of the encoding of salt, signature and arguments
  template <class Archive>
  void serialize(Archive& a) {
    a(size_bytes, is_signed, content);
  }
  auto operator<=>(const erased_arguments&) const = default;
};

/// A node without a lane signs the operations that a voter carries for it, one forwarded batch
/// at a time (S31.2).
struct origin_signature {
  public_key link_key; ///< deferred operations end when it is replaced (S33.6)
  signature signed_by; ///< of origin_digest
  template <class Archive>
  void serialize(Archive& a) {
    a(link_key, signed_by);
  }
  bool operator==(const origin_signature&) const = default;
};

/// On each operation of a forwarded batch.
struct origin_mark {
  node_index node = 0;                         ///< where the operation was submitted
  std::optional<origin_signature> origin = {}; ///< on the first operation only
  template <class Archive>
  void serialize(Archive& a) {
    a(node, origin);
  }
  bool operator==(const origin_mark&) const = default;
};
/// What the mark and the signature add to the encoding of an operation.
constexpr std::size_t origin_mark_bytes = 2 + 1, origin_signature_bytes = 32 + 64;

/// The actions that every table has, without code in its contract.
inline constexpr std::string_view native_actions[] = {"store", "delete", "rekey", "erase",
                                                      "distribute"};
bool is_native_action(std::string_view name);

struct operation {
  operation_id id;
  std::string contract;
  std::string action; ///< of the contract, or one of native_actions
  /// store: {"table": text, "row": map}; delete: {"table": text, "key": list of values};
  /// rekey: both, the old "key" and the new "row". All can have "expect": a map, "absent" or
  /// "present"; a store also "add": a map of numbers. For many rows, see row_set.hpp.
  encoded_map arguments;
  std::string author;              ///< an account, without its node
  std::int64_t valid_until_ms = 0; ///< last valid block time, milliseconds since 1970
  std::optional<signature> author_signature;
  /// The author's node, if it is not the one at which the operation was submitted.
  std::optional<node_index> home = {};
  /// Set if the arguments were erased: then `arguments`, `author_signature` and `salt` are
  /// empty, and the operation cannot be executed again. The digests and the signatures of nodes
  /// that cover it stay valid.
  std::optional<erased_arguments> erased = {};
  std::optional<origin_mark> carried = {};
  /// Drawn by the gateway for each attempt to send the operation. Zero in those of a node.
  content_salt salt = {};

  bool has_origin_signature() const { return carried && carried->origin; }
  std::size_t signatures() const {
    const bool is_signed = erased ? erased->is_signed : author_signature.has_value();
    return (is_signed ? 1u : 0u) + (has_origin_signature() ? 1u : 0u);
  }

  template <class Archive>
  void serialize(Archive& a) {
    // This function both encodes and decodes. Decoding overwrites `is_erased`, and then must
    // create `erased` before it can read into it.
    bool is_erased = erased.has_value();
    a(id, contract, action, author, valid_until_ms, home, carried, is_erased);
    if (is_erased)
      a(erased ? *erased : erased.emplace());
    else
      a(salt, author_signature, arguments);
  }
};

/// A transaction is an operation with this action and without a contract. Its argument
/// "steps" is a list in which each step is a list of contract, action and arguments. It can
/// also have "part_of", 16 bytes: its author has more operations that receivers should apply
/// with it. With "order", its steps can be sets; see row_set.hpp.
inline constexpr std::string_view transaction_action = "transaction";

inline bool is_transaction(const operation& operation) {
  return operation.contract.empty() && operation.action == transaction_action;
}

/// Refers to the operation that it is part of.
struct operation_step {
  std::string_view contract, action;
  encoded_map arguments;
};

value make_step(std::string contract, std::string action, value_map arguments);
/// The steps in the arguments of a transaction. None if they are malformed or too many.
std::vector<operation_step> transaction_steps(const encoded_map& arguments);
/// The same for any operation: one that is no transaction is its own only step.
std::vector<operation_step> steps_of(const operation& operation);

/// Empty if these arguments of a transaction have no valid "part_of".
bytes_view part_of(const encoded_map& arguments);
/// The receipt of such a part has this detail, followed by the 32 digits.
inline constexpr std::string_view part_detail = "part of ";

/// Of `encode(operation)`, in bytes.
std::size_t encoded_size(const operation& operation);

/// The node at which an operation in this lane was submitted.
inline node_index origin_of(const operation& operation, node_index lane) {
  return operation.carried ? operation.carried->node : lane;
}

/// True if the operation at `index` has no origin signature, and is marked with the same node
/// as the one before it.
inline bool continues_forwarded_batch(std::span<const operation> all, std::size_t index) {
  const auto& mark = all[index].carried;
  return mark && !mark->origin && index > 0 && all[index - 1].carried
         && all[index - 1].carried->node == mark->node;
}

/// The operation at `first` and all that continue its forwarded batch. Empty if it has no
/// origin signature. Forwarded batches cannot overlap, so checking all origin signatures of a
/// batch hashes each operation once.
std::span<const operation> forwarded_batch_at(std::span<const operation> all,
                                              std::size_t first);

/// What the author signs: the chain, its node, and all that the author has chosen. It is the
/// same at whichever node the operation is submitted.
digest author_signing_digest(const digest& chain, node_index home, const operation& operation);

/// Covers contract, action and encoded arguments: the same for each attempt to send an
/// operation. It confirms a guess of the arguments, so it must not be stored.
digest unsalted_request_digest(std::string_view contract, std::string_view action,
                               bytes_view arguments);
digest unsalted_request_digest(const operation& operation);

// The digests below cover erased_arguments, not the arguments, so that they can still be
// checked after an erasure.

/// What an origin signature signs: the chain, the node, and the operations of the forwarded
/// batch in their order. `arguments`: size and digest for each of them, if known.
digest origin_digest(const digest& chain, std::span<const operation> forwarded,
                     std::span<const erased_arguments> arguments = {});

/// Makes these operations, at least one, a forwarded batch of `node`. Returns its
/// origin_digest.
digest sign_forwarded_batch(const digest& chain, node_index node,
                            std::span<operation> forwarded, const public_key& link_key,
                            const std::function<signature(bytes_view)>& sign);

struct operation_summary {
  bytes_view head; ///< the encoding from id to carried
  erased_arguments arguments;
};
/// What a batch's id covers of an operation. `encoded`: the encoding of `operation`.
operation_summary summarize(const operation& operation, bytes_view encoded);

/// Covers contract, action, salt, signature and arguments: one attempt to send the operation.
digest request_digest(const operation& operation);
/// The same, if size and digest of the arguments are known.
digest request_digest(const operation& operation, const erased_arguments& arguments);

} // namespace tallymesh
