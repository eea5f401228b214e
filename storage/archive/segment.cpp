#include "storage/archive/segment.hpp"

#include "messages/encoding/encoding_archive.hpp"
#include "storage/ledger/ledger_records.hpp"

#include <algorithm>
#include <numeric>
#include <sodium.h>

namespace tallymesh::storage {

namespace {

/// A chunk ends with the record that exceeds this.
constexpr std::size_t chunk_bytes = 256 * 1024;
constexpr record_kind segment_kind{"ledger", "segment", height_name};

constexpr std::string_view gap_key = "gap", given_up_key = "given up";

/// The first byte of a key. A chunk has records of only one group, so a peer that catches up
/// reads blocks without their executions.
enum record_group : std::uint8_t { block_group, execution_group, batch_group };

/// A nonce must never repeat under one key. Each key encrypts only one object, so the number of
/// the chunk is enough.
bytes nonce_of(std::size_t chunk_number) {
  auto nonce = height_key(chunk_number);
  nonce.resize(crypto_aead_chacha20poly1305_ietf_NPUBBYTES);
  return nonce;
}

/// The heights are padded, so that names sort by height. The random part gives each version of
/// a segment its own name, so a new one never overwrites the one in use.
std::string new_name(const segment& entry) {
  const auto padded = [](block_height height) {
    constexpr std::size_t width = 12;
    const auto digits = std::to_string(height);
    return std::string(width - std::min(digits.size(), std::size_t{width}), '0') + digits;
  };
  std::array<std::uint8_t, 8> version{};
  random_bytes(version);
  return padded(entry.first) + "-" + padded(entry.last) + "-" + to_hex(version) + ".segment";
}

[[noreturn]] void fail_segment(const segment& entry) {
  fail(errc::damaged, "the segment " + entry.name + " is damaged");
}

} // namespace

std::size_t segment::chunk_of(const bytes& record_key) const {
  const auto next = std::ranges::upper_bound(chunks, record_key, {}, &chunk_entry::first_key);
  return next == chunks.begin() ? 0 : static_cast<std::size_t>(next - chunks.begin()) - 1;
}

bytes archived_block_key(bytes_view live_key) {
  using ledger_records::block_part;
  bytes key;
  key.reserve(1 + live_key.size());
  key.push_back(block_part{live_key.back()} == block_part::execution ? execution_group
                                                                     : block_group);
  put_bytes(key, live_key);
  return key;
}

bytes archived_batch_key(node_index lane, std::uint64_t seq) {
  bytes key{batch_group};
  put_integer(key, lane);
  put_integer(key, seq);
  return key;
}

bytes encrypt_segment(const segment_records& records, segment& entry) {
  entry.name = new_name(entry);
  random_bytes(entry.key);
  entry.chunks.clear();
  bytes object, plain;
  for (auto at = records.begin(); at != records.end(); plain.clear()) {
    chunk_entry chunk{at->first, object.size()};
    const auto group = chunk.first_key.front();
    for (; at != records.end() && at->first.front() == group && plain.size() < chunk_bytes;
         ++at)
      for (const auto* part : {&at->first, &at->second}) {
        put_varint(plain, part->size());
        put_bytes(plain, *part);
      }
    chunk.size_bytes = plain.size() + crypto_aead_chacha20poly1305_ietf_ABYTES;
    object.resize(chunk.offset + chunk.size_bytes);
    crypto_aead_chacha20poly1305_ietf_encrypt(
        &object[chunk.offset], nullptr, plain.data(), plain.size(), nullptr, 0, nullptr,
        nonce_of(entry.chunks.size()).data(), entry.key.data());
    entry.chunks.push_back(std::move(chunk));
  }
  return object;
}

segment_records decrypt_chunk(const segment& entry, std::size_t number, bytes_view stored) {
  if (stored.size() <= crypto_aead_chacha20poly1305_ietf_ABYTES) fail_segment(entry);
  bytes plain(stored.size() - crypto_aead_chacha20poly1305_ietf_ABYTES);
  if (crypto_aead_chacha20poly1305_ietf_decrypt(plain.data(), nullptr, nullptr, stored.data(),
                                                stored.size(), nullptr, 0,
                                                nonce_of(number).data(), entry.key.data())
      != 0)
    fail_segment(entry);
  segment_records records;
  for (field_reader in{plain}; !in.rest.empty();) {
    const auto key = in.take(in.varint()), value = in.take(in.varint());
    if (!in.ok || key.empty()) fail_segment(entry);
    records.emplace_hint(records.end(), to_bytes(key), to_bytes(value));
  }
  return records;
}

segment_records decrypt_segment(const segment& entry, bytes_view object) {
  segment_records records;
  field_reader in{object};
  for (std::size_t i = 0; i < entry.chunks.size(); ++i)
    records.merge(decrypt_chunk(entry, i, in.take(entry.chunks[i].size_bytes)));
  return records;
}

// --- the catalogue

segment to_segment(bytes_view key, bytes_view value) {
  auto entry = decode_record<segment>(segment_kind, key, open_record(segment_kind, key, value));
  if (entry.chunks.empty() && entry.has_object())
    fail_damaged(segment_kind, key, "it has no chunks");
  return entry;
}

static block_height noted_height(const transaction& tx, std::string_view key) {
  const auto value = tx.get(ledger_records::heads, as_bytes(key));
  return value ? field_reader{*value}.integer<block_height>() : 0;
}

void put_segment(write_transaction& tx, const segment& entry) {
  const auto key = height_key(entry.last);
  tx.put(ledger_records::segments, key, checksummed_record(segment_kind, key, encode(entry)));
  // Many reads must know where the history is complete. So `heads` notes the end of the gap and
  // that of the blocks that are given up, and these reads need not search the catalogue.
  if (entry.is_given_up() && entry.last > noted_height(tx, given_up_key))
    tx.put(ledger_records::heads, as_bytes(given_up_key), key);
  if (entry.is_gap())
    tx.put(ledger_records::heads, as_bytes(gap_key), key);
  else if (entry.last == last_of_gap(tx))
    tx.erase(ledger_records::heads, as_bytes(gap_key));
}

block_height last_of_gap(const transaction& tx) { return noted_height(tx, gap_key); }

block_height last_incomplete(const transaction& tx) {
  return std::max(last_of_gap(tx), noted_height(tx, given_up_key));
}

block_height archived_height(const transaction& tx) {
  cursor at(tx, ledger_records::segments);
  return at.last() ? field_reader{at.key()}.integer<block_height>() : 0;
}

std::optional<segment> segment_at(const transaction& tx, block_height height) {
  cursor at(tx, ledger_records::segments);
  // An entry is stored under its last height, so the seek finds the one that covers `height`.
  if (height == 0 || !at.seek(height_key(height))) return std::nullopt;
  return to_segment(at.key(), at.value());
}

std::optional<segment> segment_with(const transaction& tx, node_index lane, std::uint64_t seq) {
  // A binary search over heights, since the cuts only grow. It tries the last segment first,
  // because most batches that are asked for are newer than the archive.
  for (block_height low = 1, high = archived_height(tx), next = high; low <= high;
       next = std::midpoint(low, high)) {
    auto entry = segment_at(tx, next).value();
    if (seq > seq_in(entry.cut, lane))
      low = entry.last + 1;
    else if (seq <= seq_in(entry.cut_before, lane))
      high = entry.first - 1;
    else
      return entry;
  }
  return std::nullopt;
}

std::uint64_t seq_in(std::span<const lane_tip> cut, node_index lane) {
  const auto at = std::ranges::find(cut, lane, &lane_tip::lane);
  return at == cut.end() ? 0 : at->seq;
}

} // namespace tallymesh::storage
