// The fixed list of what a peer can reach: four actors, and the messages of wire.hpp that each
// of them accepts. A frame names no receiver: the type of its message selects the actor, so
// nothing else can be addressed. Any thread.
#pragma once

#include "messages/protocol/wire.hpp"

#include <array>

namespace tallymesh {

enum class peer_actor : std::uint8_t { consensus, mempool, contract_executor, history };
inline constexpr std::array peer_actors{peer_actor::consensus, peer_actor::mempool,
                                        peer_actor::contract_executor, peer_actor::history};

template <class T, class... Listed>
concept listed_in = (std::is_same_v<T, Listed> || ...);

template <class T>
concept consensus_message =
    listed_in<T, proposal, vote, certificate, status, fetch_block, fetched_block, fetch_range,
              fetched_range, attestation, head_message, read_request, read_reply>;
template <class T>
concept mempool_message = listed_in<T, batch_message, have_message, fetch_batches,
                                    fetched_batches, fork_evidence, carry_request>;
template <class T>
concept executor_message = listed_in<T, fetch_execution, fetched_execution>;
template <class T>
concept history_message =
    listed_in<T, fetch_checkpoints, fetched_checkpoints, fetch_history, fetched_history>;

template <class T>
concept peer_message =
    consensus_message<T> || mempool_message<T> || executor_message<T> || history_message<T>;

template <peer_message Message>
constexpr peer_actor receiver_of = consensus_message<Message>  ? peer_actor::consensus
                                   : mempool_message<Message>  ? peer_actor::mempool
                                   : executor_message<Message> ? peer_actor::contract_executor
                                                               : peer_actor::history;

/// `kind`: the index of a type in wire_message, which is a frame's first byte. Nothing if it is
/// invalid.
inline std::optional<peer_actor> receiver_of_kind(std::size_t kind) {
  // A table with the receiver of each alternative of wire_message, built at compile time.
  static constexpr auto receivers =
      []<class... Messages>(std::type_identity<std::variant<Messages...>>) {
        return std::array{receiver_of<Messages>...};
      }(std::type_identity<wire_message>());
  return kind < receivers.size() ? std::optional(receivers[kind]) : std::nullopt;
}

} // namespace tallymesh
