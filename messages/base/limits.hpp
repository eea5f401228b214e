// Limits of the protocol. No configuration can raise them, because every node must accept what
// another may send. Genesis may set lower ones for batches and blocks.
#pragma once

#include <cstddef>
#include <cstdint>

namespace tallymesh::limits {

constexpr std::size_t max_nodes = 128; ///< voters of one epoch
constexpr std::size_t max_observers = 1024;
constexpr std::size_t max_members = 4096; ///< all nodes that a mesh ever had
constexpr std::size_t max_address_bytes = 260;
constexpr std::size_t max_operation_bytes = 256 * 1024;
constexpr std::size_t max_transaction_steps = 1000;
constexpr std::size_t max_batch_bytes = 2 * 1024 * 1024;
constexpr std::size_t max_batch_operations = 16 * 1024;
/// All batches in one answer to a peer.
constexpr std::size_t max_served_bytes = max_batch_bytes;
/// For all new batches of a block together.
constexpr std::size_t max_block_batches = 256;
constexpr std::size_t max_block_payload_bytes = 16 * 1024 * 1024;
constexpr std::size_t max_block_bytes = 64 * 1024; ///< header, cut and evidence; no batches
constexpr std::size_t max_block_evidence = 4;
/// The parent's notarization, and nullifications of the views between.
constexpr std::size_t max_justification = 64 + 1;
constexpr std::size_t max_frame_bytes = 8 * 1024 * 1024;
constexpr std::size_t max_row_key_bytes = 255;
/// LMDB allows keys of 511 bytes. This is what remains in the key of an index entry beside the
/// row key and a prefix of 3 bytes.
constexpr std::size_t max_ordered_index_key_bytes = 253;
constexpr std::size_t max_row_bytes = 256 * 1024;
/// Events of one operation: their number, and the length of their encodings.
constexpr std::size_t max_operation_events = 32;
constexpr std::size_t max_operation_event_bytes = 16 * 1024;
/// All rows that one block changes, before and after. Needed because short operations can
/// change long rows, and the result of a block must fit in memory.
constexpr std::size_t max_block_change_bytes = 64 * 1024 * 1024;
/// An encoded execution (rows before and after, keys and receipts), and the parts in which it
/// is sent.
constexpr std::size_t max_execution_bytes = 192 * 1024 * 1024;
constexpr std::size_t max_execution_part_bytes = 1024 * 1024;
/// What one request for history or for a checkpoint returns, in parts of the same size: at
/// least a block with its execution and its batches.
constexpr std::size_t max_history_bytes = max_execution_bytes + 4 * max_block_payload_bytes;
/// In one message, and in any one list. A value that is encoded in one byte takes 40 in memory.
/// A type that collects parts which were checked one by one needs its own `max_values`, as
/// `execution` has, or must keep these parts encoded.
constexpr std::size_t max_decoded_values = 512 * 1024;
/// How long an operation may stay valid, counted from the time of its block. A gateway allows a
/// day by its own clock.
constexpr std::int64_t max_validity_ms = 25 * 3'600'000;
/// Name of a node, account, contract, table, action or field.
constexpr std::size_t max_name_bytes = 64;

} // namespace tallymesh::limits
