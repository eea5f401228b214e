#include "messages/protocol/wire.hpp"

#include "messages/encoding/encoding_archive.hpp"
#include "messages/history/history.hpp"
#include "messages/protocol/statement.hpp"

namespace tallymesh {

// The general `min_encoded_bytes` encodes a default-constructed element. That is impossible for
// these types, whose default has a null pointer.
template <>
std::size_t min_encoded_bytes<batch_ptr>() {
  return 4 + 64; // an empty body and a signature
}
template <>
std::size_t min_encoded_bytes<block_ptr>() {
  return 4 + 2 + 64; // an empty body, the leader and a signature
}
template <>
std::size_t min_encoded_bytes<proven_blocks::entry>() {
  return min_encoded_bytes<block_ptr>() + 4 + 4; // an empty execution, and no batches
}

// Batches and blocks are sent as the exact bytes that were signed.

static void save(encoding_writer& out, const batch_ptr& sealed) {
  out(sealed->body, sealed->signed_by);
}
static void load(encoding_reader& in, batch_ptr& sealed) {
  shared_bytes body;
  signature signed_by;
  in(body, signed_by);
  auto opened = open_batch(std::move(body), signed_by);
  if (!opened) throw malformed_bytes{opened.error()};
  sealed = std::move(*opened);
}

static void save(encoding_writer& out, const block_ptr& sealed) {
  out(sealed->body, sealed->leader, sealed->signed_by);
}
static void load(encoding_reader& in, block_ptr& sealed) {
  bytes body;
  node_index leader = 0;
  signature signed_by;
  in(body, leader, signed_by);
  auto opened = open_block(std::move(body), leader, signed_by);
  if (!opened) throw malformed_bytes{opened.error()};
  sealed = std::move(*opened);
}

std::string_view name_of(const wire_message& message) {
  return name_of_kind(static_cast<std::uint8_t>(message.index()));
}

std::string_view name_of_kind(std::uint8_t kind) {
  static constexpr std::string_view names[] = {"batch",
                                               "have",
                                               "fetch_batches",
                                               "fetched_batches",
                                               "proposal",
                                               "vote",
                                               "certificate",
                                               "status",
                                               "fetch_block",
                                               "fetched_block",
                                               "fetch_range",
                                               "fetched_range",
                                               "attestation",
                                               "fetch_execution",
                                               "fetched_execution",
                                               "fork_evidence",
                                               "carry",
                                               "read_request",
                                               "read_reply",
                                               "fetch_checkpoints",
                                               "fetched_checkpoints",
                                               "fetch_history",
                                               "fetched_history",
                                               "head"};
  static_assert(std::size(names) == std::variant_size_v<wire_message>);
  return kind < std::size(names) ? names[kind] : "unknown";
}

bool is_about_history(const wire_message& message) {
  return std::holds_alternative<fetch_batches>(message)
         || std::holds_alternative<fetched_batches>(message)
         || std::holds_alternative<fetch_block>(message)
         || std::holds_alternative<fetched_block>(message)
         || std::holds_alternative<fetch_range>(message)
         || std::holds_alternative<fetched_range>(message)
         || std::holds_alternative<fetch_execution>(message)
         || std::holds_alternative<fetched_execution>(message);
}

// These check form only. The machines check signers, views and digests.

static result<void> check_form(const certificate& message) {
  if (message.votes.size() > limits::max_nodes)
    return make_error(errc::too_large, "a certificate with more than 128 votes");
  return {};
}
static result<void> check_form(const vote& message) {
  const bool is_nullify = message.kind == item_kind::nullify;
  if (!is_nullify && message.kind != item_kind::notarize && message.kind != item_kind::finalize)
    return make_error(errc::malformed, "a vote of an invalid kind");
  if (is_nullify != message.subject.is_zero())
    return make_error(errc::malformed, "a vote whose digest does not match its kind");
  return {};
}
static result<void> check_form(const have_message& message) {
  if (message.tips.size() > limits::max_nodes)
    return make_error(errc::too_large, "more than 128 lane tips");
  return {};
}
static result<void> check_form(const proposal& message) {
  if (message.justification.size() > limits::max_justification)
    return make_error(errc::too_large, "a proposal with more than 65 certificates");
  for (const auto& each : message.justification)
    if (auto form = check_form(each); !form) return form;
  return {};
}
static result<void> check_form(const fetched_range& message) {
  return check_form(message.finalization);
}
static result<void> check_form(const attestation& message) {
  if (message.item.kind != item_kind::attestation)
    return make_error(errc::malformed, "an attestation of an invalid kind");
  return {};
}
static result<void> check_form(const head_message& message) {
  if (message.head.signatures.size() > limits::max_nodes)
    return make_error(errc::too_large, "a head with more than 128 signatures");
  return {};
}
static result<void> check_form(const fetched_execution& message) {
  if (message.total_bytes > limits::max_execution_bytes
      || message.part.size() > limits::max_execution_part_bytes)
    return make_error(errc::too_large,
                      "an execution of more than 192 MiB, or a part of more than 1 MiB");
  if (message.offset > message.total_bytes
      || message.part.size() > message.total_bytes - message.offset)
    return make_error(errc::malformed, "a part beyond the end of an execution");
  return {};
}
static result<void> check_form(const fetched_checkpoints& message) {
  if (message.checkpoints.size() > max_served_checkpoints)
    return make_error(errc::too_large, "more than two checkpoints");
  if (!message.lacking) return {};
  if (message.lacking->size() > max_lacking_ranges)
    return make_error(errc::too_large, "more than 16 ranges of blocks");
  // No block has the height 0, so this also refuses a first range that begins there.
  block_height end = 0;
  for (const auto& [first, last] : *message.lacking) {
    if (first <= end || last < first || last > INT64_MAX)
      return make_error(errc::malformed, "ranges of blocks that are not ascending");
    end = last;
  }
  return {};
}
static result<void> check_form(const fetched_history& message) {
  if (message.total_bytes > limits::max_history_bytes
      || message.part.size() > limits::max_execution_part_bytes)
    return make_error(errc::too_large,
                      "history of more than 256 MiB, or a part of more than 1 MiB");
  if (message.offset > message.total_bytes
      || message.part.size() > message.total_bytes - message.offset)
    return make_error(errc::malformed, "a part beyond the end of the history");
  return {};
}
static result<void> check_form(const fork_evidence& message) {
  if (message.fork.first.kind != item_kind::batch
      || message.fork.second.kind != item_kind::batch)
    return make_error(errc::malformed, "evidence of a fork that is not about batches");
  return {};
}
static result<void> check_form(const carry_request& message) {
  if (message.operations.size() > limits::max_batch_operations)
    return make_error(errc::too_large, "more than 16384 operations to carry");
  return {};
}
template <class T>
static result<void> check_form(const T&) {
  return {};
}

static constexpr std::size_t epoch_bytes = 4;

bytes make_frame(const wire_message& message, std::uint32_t epoch) {
  return encode_all(message, epoch);
}

std::uint32_t epoch_of(bytes_view frame) {
  return read_little_endian<std::uint32_t>(frame.last(epoch_bytes).data());
}

result<wire_message> open_frame(bytes_view frame) {
  if (frame.size() > limits::max_frame_bytes)
    return make_error(errc::too_large, "a frame of more than 8 MiB");
  if (frame.size() < epoch_bytes)
    return make_error(errc::malformed, "a frame without an epoch");
  auto message = decode<wire_message>(frame.first(frame.size() - epoch_bytes));
  if (!message) return message;
  TALLYMESH_CHECK(std::visit([](const auto& each) { return check_form(each); }, *message));
  return message;
}

TALLYMESH_ENCODING(wire_message);
TALLYMESH_ENCODING(handover);
TALLYMESH_ENCODING(statement);
TALLYMESH_ENCODING(proven_blocks);
TALLYMESH_ENCODING(checkpoint_chunk);
TALLYMESH_ENCODING(checkpoint_header);

} // namespace tallymesh
