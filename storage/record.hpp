// Encoding of keys and values. Integers in keys are big-endian, so that LMDB sorts them as
// numbers. A *checksummed* value starts with a checksum over store, kind, key and content.
// Internal to this folder; any thread.
#pragma once

#include "messages/protocol/block.hpp"
#include "messages/results/receipt.hpp"

#include <concepts>
#include <map>

namespace tallymesh::storage {

/// Thrown inside this folder. The public functions turn it into a result.
struct failure {
  error cause;
};
[[noreturn]] void fail(errc code, std::string context);

// --- keys and other fixed-width fields

template <std::unsigned_integral T>
void put_integer(bytes& out, T number) {
  for (std::size_t i = sizeof(T); i-- > 0;)
    out.push_back(static_cast<std::uint8_t>(number >> 8 * i));
}
/// Seven bits in each byte, the lowest first (LEB128).
inline void put_varint(bytes& out, std::uint64_t number) {
  for (; number >= 0x80; number >>= 7)
    out.push_back(static_cast<std::uint8_t>(number | 0x80));
  out.push_back(static_cast<std::uint8_t>(number));
}
inline void put_bytes(bytes& out, bytes_view part) {
  out.insert(out.end(), part.begin(), part.end());
}
/// Reads fixed-width fields from the front. `ok` becomes false when the data is too short.
struct field_reader {
  bytes_view rest;
  bool ok = true;

  bytes_view take(std::size_t size) {
    ok = ok && size <= rest.size();
    if (!ok) return {};
    const auto part = rest.first(size);
    rest = rest.subspan(size);
    return part;
  }
  template <std::unsigned_integral T>
  T integer() {
    T number = 0;
    for (const auto byte : take(sizeof(T)))
      number = static_cast<T>(number << 8 | byte);
    return number;
  }
  std::uint64_t varint() {
    std::uint64_t number = 0;
    for (unsigned shift = 0; shift < 64; shift += 7) {
      const auto byte = integer<std::uint8_t>();
      number |= std::uint64_t{byte & 0x7Fu} << shift;
      if (byte < 0x80) return number;
    }
    ok = false;
    return 0;
  }
  template <std::size_t N>
  void array(std::array<std::uint8_t, N>& out) {
    const auto part = take(N);
    std::copy(part.begin(), part.end(), out.begin());
  }
};

bytes height_key(block_height height);
bool starts_with(bytes_view whole, bytes_view prefix);

/// Asks the kernel to read this part of a mapped file at once, rounded outwards to multiples of
/// `unit_bytes`. It is only a hint, so any address is harmless.
void read_ahead(const void* data, std::size_t size_bytes, std::size_t unit_bytes);
/// The same for a value that is about to be read, if it has several pages.
void read_ahead(bytes_view value);

// --- checked values

/// Names a record in errors. `key_name` makes its key readable.
struct record_kind {
  std::string_view store, name;
  std::string (*key_name)(bytes_view key);
};
std::string height_name(bytes_view key);
std::string hex_name(bytes_view key);

constexpr std::size_t checksum_bytes = 8;

/// A hash of the whole value, to find out later whether it has changed. It is not stored.
std::uint64_t checksum_of(bytes_view value);
/// Checksum, then `content`.
bytes checksummed_record(const record_kind& kind, bytes_view key, bytes_view content);
void put_checksummed(bytes& out, const record_kind& kind, bytes_view key, bytes_view content);
/// The content. Fails with damaged.
bytes_view open_record(const record_kind& kind, bytes_view key, bytes_view value);
[[noreturn]] void fail_damaged(const record_kind& kind, bytes_view key, std::string_view why);

/// Decodes the content of a record whose checksum is valid.
template <class T>
T decode_record(const record_kind& kind, bytes_view key, bytes_view content) {
  auto decoded = decode<T>(content);
  if (!decoded) fail_damaged(kind, key, decoded.error().context);
  return std::move(*decoded);
}

// --- records with an encoding of their own

/// A block as the vote log and the ledger store it.
struct block_record {
  bytes body;
  node_index leader = 0;
  signature signed_by;
  std::vector<lane_tip> full_cut; ///< empty in the vote log
  digest execution;               ///< zero in the vote log
  /// Roots of the log's subtrees of 2, 4, 8, … leaves that end with this block.
  std::vector<digest> subtrees = {};

  template <class Archive>
  void serialize(Archive& a) {
    a(body, leader, signed_by, full_cut, execution, subtrees);
  }
};
block_record record_of(const sealed_block& sealed);
/// Fails with damaged.
block_ptr open_block_record(const record_kind& kind, bytes_view key, block_record record);

/// Compresses `content` in pieces of `piece_bytes`, each checksummed, so that a part can be
/// read without the rest.
void put_compressed(bytes& out, const record_kind& kind, bytes_view key, bytes_view content,
                    std::size_t piece_bytes);

/// Reads from the result of put_compressed. Everything fails with damaged.
class compressed_view {
public:
  compressed_view(const record_kind& kind, bytes key, bytes_view value);
  std::size_t size() const { return size_; }
  bytes read(std::size_t offset, std::size_t size) const;

private:
  bytes_view piece(std::size_t index, bool keep) const;

  const record_kind& kind_;
  bytes key_;
  std::size_t size_ = 0, piece_bytes_ = 0;
  bytes_view ends_, pieces_;
  struct checked_piece {
    std::size_t index = SIZE_MAX;
    bytes_view plain;
    std::shared_ptr<const bytes> expanded;
  };
  /// Newest first. Reads of an execution alternate between directory, changes and receipts.
  mutable std::array<checked_piece, 6> recent_;
};

/// Whether this is the first change of its key, and its row is not erased. The values that it
/// stores are the *first values* of the key.
bool has_first_values(const change& row_change);
/// Most rows are stored once and never change, so their values would be in the ledger twice: in
/// the table and in the execution. So the ledger packs such a change with an empty `after`, and
/// `first_values_reader` takes the values from the table, or from the second change. Segments
/// of the archive include them.
enum class first_values { omitted, included };

/// An execution as it is stored: the canonical encoding, and a directory of all receipts and
/// changes, so that one can be read without the others (README.md).
bytes pack(const execution& execution, first_values form = first_values::omitted);

enum class part_kind : std::uint8_t { receipt = 0, change = 1 };

/// Reads parts of a packed execution.
class execution_view {
public:
  /// Fails with damaged.
  execution_view(block_height height, bytes_view value);
  bytes encoded() const;
  std::size_t encoded_bytes() const;
  std::int64_t time_ms() const { return time_ms_; }
  std::uint32_t count(part_kind kind) const { return counts_[static_cast<int>(kind)]; }
  /// The position of the operation to which a part belongs.
  std::uint32_t position_of(part_kind kind, std::uint32_t index) const {
    return place_of(kind, index).position;
  }
  receipt receipt_at(std::uint32_t index) const;
  change change_at(std::uint32_t index) const;
  /// The receipt of the operation at `position` in the block.
  receipt receipt_of(std::uint32_t position) const {
    return receipt_at(receipt_index_of(position));
  }
  std::uint32_t receipt_index_of(std::uint32_t position) const;

  /// The packed execution with other receipts and changes at these indexes. They must have the
  /// same positions, and no first values. The bytes of all other parts are copied as they are.
  bytes with_parts(const std::map<std::uint32_t, receipt>& receipts,
                   const std::map<std::uint32_t, change>& changes) const;

private:
  struct place {
    std::uint32_t offset, end, position;
  };
  place place_of(part_kind kind, std::uint32_t index) const;
  bytes part(part_kind kind, std::uint32_t index) const;

  block_height height_;
  std::int64_t time_ms_ = 0;
  std::uint32_t counts_[2] = {};
  compressed_view content_;
};

} // namespace tallymesh::storage
