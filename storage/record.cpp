#include "storage/record.hpp"

#include "messages/encoding/encoding_archive.hpp"
#include "messages/results/prefetch.hpp"
#include "storage/ledger/ledger_records.hpp"

#include <algorithm>
#include <sys/mman.h>
#include <unistd.h>
#include <xxhash.h>

namespace tallymesh::storage {

using ledger_records::execution_kind;

namespace {

constexpr std::size_t part_entry_bytes = 4 + 4;
constexpr std::size_t packed_header_bytes = checksum_bytes + 4 + 4 + 8;
/// Larger pieces compress better, but reading one change takes longer.
constexpr std::size_t execution_piece_bytes = 32 * 1024;

/// Finds damage, not tampering: whoever can write the file could compute any checksum.
std::uint64_t checksum(const record_kind& kind, bytes_view key, bytes_view content) {
  std::uint64_t sum = 0;
  for (const auto part : {as_bytes(kind.store), as_bytes(kind.name), key, content})
    sum = XXH3_64bits_withSeed(part.data(), part.size(), sum);
  return sum;
}

} // namespace

void fail(errc code, std::string context) {
  throw failure{make_error(code, std::move(context))};
}

void read_ahead(const void* data, std::size_t size_bytes, std::size_t unit_bytes) {
  const auto address = reinterpret_cast<std::uintptr_t>(data);
  const auto begin = address / unit_bytes * unit_bytes,
             end = (address + size_bytes + unit_bytes - 1) / unit_bytes * unit_bytes;
  ::madvise(reinterpret_cast<void*>(begin), end - begin, MADV_WILLNEED);
}

void read_ahead(bytes_view value) {
  static const auto page_bytes = static_cast<std::size_t>(::sysconf(_SC_PAGESIZE));
  if (value.size() > 2 * page_bytes) read_ahead(value.data(), value.size(), page_bytes);
}

bytes height_key(block_height height) {
  bytes key;
  key.reserve(8);
  put_integer(key, height);
  return key;
}

bool starts_with(bytes_view whole, bytes_view prefix) {
  return whole.size() >= prefix.size()
         && std::equal(prefix.begin(), prefix.end(), whole.begin());
}

std::string height_name(bytes_view key) {
  field_reader in{key};
  return "height " + std::to_string(in.integer<std::uint64_t>());
}

std::string hex_name(bytes_view key) { return "key " + to_hex(key); }

std::uint64_t checksum_of(bytes_view value) { return XXH3_64bits(value.data(), value.size()); }

void put_checksummed(bytes& out, const record_kind& kind, bytes_view key, bytes_view content) {
  put_integer(out, checksum(kind, key, content));
  put_bytes(out, content);
}

bytes checksummed_record(const record_kind& kind, bytes_view key, bytes_view content) {
  bytes value;
  value.reserve(checksum_bytes + content.size());
  put_checksummed(value, kind, key, content);
  return value;
}

bytes_view open_record(const record_kind& kind, bytes_view key, bytes_view value) {
  if (value.size() < checksum_bytes) fail_damaged(kind, key, "too short");
  const auto content = value.subspan(checksum_bytes);
  const auto sum = checksum(kind, key, content);
  if (field_reader{value}.integer<std::uint64_t>() != sum)
    fail_damaged(kind, key, "its checksum does not match");
  return content;
}

void fail_damaged(const record_kind& kind, bytes_view key, std::string_view why) {
  fail(errc::damaged, std::string(kind.store) + ": the " + std::string(kind.name)
                          + " record of " + kind.key_name(key)
                          + " is damaged: " + std::string(why));
}

block_record record_of(const sealed_block& sealed) {
  return {sealed.body, sealed.leader, sealed.signed_by, {}, {}};
}

block_ptr open_block_record(const record_kind& kind, bytes_view key, block_record record) {
  auto opened = open_block(std::move(record.body), record.leader, record.signed_by);
  if (!opened) fail_damaged(kind, key, opened.error().context);
  return std::move(*opened);
}

bool has_first_values(const change& row_change) {
  return row_change.previous.height == 0 && row_change.after;
}

static void pack_part(encoding_writer& out, const receipt& part) { out(part); }

static void pack_part(encoding_writer& out, const change& part) {
  if (!has_first_values(part)) return void(out(part));
  thread_local change shortened; // keeps its buffers
  shortened = part;
  shortened.after.emplace();
  out(shortened);
}

/// `content`: the encoding and its directory.
static bytes pack_content(block_height height, std::size_t receipts, std::size_t changes,
                          std::int64_t time_ms, bytes_view content) {
  bytes header;
  put_integer(header, static_cast<std::uint32_t>(receipts));
  put_integer(header, static_cast<std::uint32_t>(changes));
  put_integer(header, static_cast<std::uint64_t>(time_ms));
  const auto key = height_key(height);
  auto value = checksummed_record(execution_kind, key, header);
  put_compressed(value, execution_kind, key, content, execution_piece_bytes);
  return value;
}

bytes pack(const execution& execution, first_values form) {
  constexpr std::size_t usual_receipt_bytes = 160, usual_change_bytes = 320;
  encoding_writer out, directory;
  out.reserve(execution.receipts.size() * usual_receipt_bytes
              + execution.changes.size() * usual_change_bytes);
  // Encodes the execution member by member, in the canonical way, to find where each part
  // starts. One more entry says where the last one ends.
  const auto add = [&](const auto& parts) {
    out.length(parts.size());
    for (std::uint32_t i = 0; i < parts.size(); ++i) {
      prefetch_after(parts, i);
      directory.length(out.size());
      directory(parts[i].position - i); // mostly the same, so it compresses well
      if (form == first_values::included)
        out(parts[i]);
      else
        pack_part(out, parts[i]);
    }
    directory.length(out.size());
    directory(std::uint32_t{0});
  };
  out(execution.height, execution.block, execution.time_ms);
  add(execution.receipts);
  add(execution.changes);
  out(execution.previous, execution.usage, execution.resume_after_ms, execution.salt);
  out.raw(directory.written());
  return pack_content(execution.height, execution.receipts.size(), execution.changes.size(),
                      execution.time_ms, out.written());
}

bytes execution_view::with_parts(const std::map<std::uint32_t, receipt>& receipts,
                                 const std::map<std::uint32_t, change>& changes) const {
  const auto content = content_.read(0, content_.size());
  const auto encoding = bytes_view(content).first(encoded_bytes());
  encoding_writer out, directory;
  out.reserve(content.size());
  const auto* entry = content.data() + encoding.size();
  std::size_t copied = 0; // `out` has the old encoding up to here
  const auto copy_up_to = [&](std::size_t offset) {
    if (offset < copied || offset > encoding.size())
      fail_damaged(execution_kind, height_key(height_), "its directory is not in order");
    out.raw(encoding.subspan(copied, offset - copied));
    copied = offset;
  };
  // Copies the parts of one kind. A replacement can have another size, so each entry of the
  // directory gets its offset anew. The loop includes the entry that ends the list.
  const auto add = [&](part_kind kind, const auto& replacements) {
    auto next = replacements.begin();
    for (std::uint32_t index = 0; index <= count(kind); ++index, entry += part_entry_bytes) {
      copy_up_to(read_little_endian<std::uint32_t>(entry));
      directory.length(out.size());
      directory(read_little_endian<std::uint32_t>(entry + 4));
      if (next == replacements.end() || next->first != index) continue;
      out(next->second);
      ++next;
      // Skips the old encoding of this part, which ends at the offset of the next entry.
      copied = read_little_endian<std::uint32_t>(entry + part_entry_bytes);
    }
  };
  add(part_kind::receipt, receipts);
  add(part_kind::change, changes);
  copy_up_to(encoding.size());
  out.raw(directory.written());
  return pack_content(height_, counts_[0], counts_[1], time_ms_, out.written());
}

/// A `value` that is shorter than its header leaves nothing for `content_`, whose constructor
/// then fails. So the body can take the header without a check.
execution_view::execution_view(block_height height, bytes_view value)
    : height_(height), content_(execution_kind, height_key(height),
                                value.subspan(std::min(packed_header_bytes, value.size()))) {
  field_reader in{
      open_record(execution_kind, height_key(height), value.first(packed_header_bytes))};
  for (auto& count : counts_)
    count = in.integer<std::uint32_t>();
  time_ms_ = static_cast<std::int64_t>(in.integer<std::uint64_t>());
}

/// The directory follows the encoding. It has an entry for each receipt and each change, and
/// one more for the end of each of these two lists.
std::size_t execution_view::encoded_bytes() const {
  return content_.size() - (std::size_t{counts_[0]} + counts_[1] + 2) * part_entry_bytes;
}

bytes execution_view::encoded() const { return content_.read(0, encoded_bytes()); }

execution_view::place execution_view::place_of(part_kind kind, std::uint32_t index) const {
  if (index >= count(kind))
    fail_damaged(execution_kind, height_key(height_), "a part is missing");
  // The entries of the changes follow those of the receipts and the entry that ends their list.
  const auto entry = std::size_t{index} + (kind == part_kind::change ? counts_[0] + 1 : 0);
  // An entry has an offset and a position. We also read the offset of the next entry, because
  // the part ends there.
  const auto raw =
      content_.read(encoded_bytes() + entry * part_entry_bytes, part_entry_bytes + 4);
  const auto word = [&](std::size_t i) {
    return read_little_endian<std::uint32_t>(&raw[4 * i]);
  };
  // `pack` has stored the position minus the index.
  return {.offset = word(0), .end = word(2), .position = word(1) + index};
}

bytes execution_view::part(part_kind kind, std::uint32_t index) const {
  const auto at = place_of(kind, index);
  return content_.read(at.offset, at.end - at.offset);
}

receipt execution_view::receipt_at(std::uint32_t index) const {
  return decode_record<receipt>(execution_kind, height_key(height_),
                                part(part_kind::receipt, index));
}

change execution_view::change_at(std::uint32_t index) const {
  return decode_record<change>(execution_kind, height_key(height_),
                               part(part_kind::change, index));
}

std::uint32_t execution_view::receipt_index_of(std::uint32_t position) const {
  std::uint32_t first = 0, last = counts_[0]; // receipts are in the order of positions
  while (first < last) {
    const auto middle = first + (last - first) / 2;
    if (place_of(part_kind::receipt, middle).position < position)
      first = middle + 1;
    else
      last = middle;
  }
  if (first < counts_[0] && place_of(part_kind::receipt, first).position == position)
    return first;
  fail_damaged(execution_kind, height_key(height_),
               "a change without the receipt of its operation");
}

} // namespace tallymesh::storage

namespace tallymesh {
TALLYMESH_ENCODING(storage::block_record);
}
