// What the typed interface takes and returns for operations. Value types; any thread.
#pragma once

#include "messages/base/result.hpp"
#include "messages/results/receipt.hpp"

#include <chrono>
#include <memory>

namespace tallymesh::gateway {

enum class wait_for : std::uint8_t { accepted, finalized };

struct wait_options {
  wait_for until = wait_for::finalized;
  std::chrono::milliseconds timeout{30'000};
  bool is_ordered = false; ///< see mempool::operations_submitted
};

enum class operation_state : std::uint8_t {
  pending,  ///< it has not reached the state that the client waits for, but still can
  accepted, ///< on this node's disk
  refused,  ///< it will not be executed
  finalized,
};

struct operation_status {
  std::optional<operation_id> id; ///< none if it was refused before it got one
  operation_state state = operation_state::pending;
  error refusal{};                             ///< if refused
  std::optional<tallymesh::receipt> receipt{}; ///< if finalized
  std::size_t events_left_out = 0;             ///< of the receipt, to limit the result's size

  /// True if it has a receipt, or is refused for a reason that waiting does not remove.
  bool has_result() const {
    return receipt
           || (state == operation_state::refused && refusal.code != errc::overloaded
               && refusal.code != errc::unavailable);
  }
};

/// The same for each attempt to send an operation.
struct request_identity {
  digest content; ///< unsalted_request_digest; with encrypted values, clear_request_digest
  bool is_encrypted = false;
};

struct submission_result {
  std::vector<operation_status> operations; ///< in the order of the submission
  std::size_t event_bytes = 0;              ///< size of the events in all receipts
  bool is_stopping = false;                 ///< the node has stopped waiting for pending ones
  /// By their indexes, operations whose receipt is that of an earlier attempt, or of another
  /// operation. node_api finds out which, and empties this.
  std::vector<std::pair<std::size_t, request_identity>> repeated{};
};

/// The account has used this id for another operation.
error id_taken(const operation_id& id);
/// The account has used this id, and the archive has failed with `cause`.
error unreadable_receipt(error cause);

} // namespace tallymesh::gateway
