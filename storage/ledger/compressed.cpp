// Records that are compressed by LZ4: see storage/README.md, "Compression".
#include "storage/record.hpp"

#include <algorithm>
#include <list>
#include <lz4.h>
#include <mutex>

namespace tallymesh::storage {

namespace {

constexpr std::size_t sizes_bytes = checksum_bytes + 4 + 4;
/// Compressing less would delay single operations and save little.
constexpr std::size_t min_compressed_bytes = 1024;

/// The checksum of a piece covers this key. So if the list of ends is damaged and leads to
/// another piece, that piece fails its check.
bytes piece_key(bytes_view key, std::size_t index) {
  bytes out(key.begin(), key.end());
  put_integer(out, static_cast<std::uint32_t>(index));
  return out;
}

/// Returns `plain` itself if it does not become shorter.
bytes_view compress_piece(bytes_view plain, bytes& room) {
  if (plain.size() < min_compressed_bytes) return plain;
  // A reader recognizes a compressed piece by its size, so it must be at least a byte shorter.
  room.resize(plain.size() - 1);
  const auto size =
      LZ4_compress_default(as_text(plain).data(), reinterpret_cast<char*>(room.data()),
                           static_cast<int>(plain.size()), static_cast<int>(room.size()));
  return size == 0 ? plain : bytes_view(room).first(size);
}

/// Null if `stored` is invalid. With `keep`, the process remembers the piece, because reads of
/// histories take many small parts from the same ones.
std::shared_ptr<const bytes> expand_piece(bytes_view stored, std::size_t size, bool keep) {
  constexpr std::size_t max_kept = 64;
  static std::mutex keeping;
  // The most recently used piece is first. A piece is found by its compressed bytes, so an
  // entry cannot become outdated when a record changes.
  static std::list<std::pair<bytes, std::shared_ptr<const bytes>>> kept;
  std::unique_lock lock(keeping);
  const auto at = std::ranges::find_if(
      kept, [&](const auto& x) { return as_text(x.first) == as_text(stored); });
  if (at != kept.end()) {
    kept.splice(kept.begin(), kept, at);
    return at->second;
  }
  lock.unlock();
  const auto plain = std::make_shared<bytes>(size);
  if (LZ4_decompress_safe(as_text(stored).data(), reinterpret_cast<char*>(plain->data()),
                          static_cast<int>(stored.size()), static_cast<int>(size))
      != std::ssize(*plain))
    return {};
  if (!keep) return plain;
  lock.lock();
  kept.emplace_front(to_bytes(stored), plain);
  if (kept.size() > max_kept) kept.pop_back();
  return plain;
}

} // namespace

void put_compressed(bytes& out, const record_kind& kind, bytes_view key, bytes_view content,
                    std::size_t piece_bytes) {
  TALLYMESH_INVARIANT(content.size() <= INT32_MAX);
  bytes sizes, ends, room;
  put_integer(sizes, static_cast<std::uint32_t>(content.size()));
  put_integer(sizes, static_cast<std::uint32_t>(piece_bytes));
  out.reserve(out.size() + content.size() / 2);
  put_checksummed(out, kind, key, sizes);
  // The list of ends, with four bytes for each piece, comes before the pieces. We know the ends
  // only after compressing, so we leave room and fill it in at last.
  const auto ends_at = out.size();
  const auto pieces_at = ends_at + (content.size() + piece_bytes - 1) / piece_bytes * 4;
  out.resize(pieces_at);
  for (std::size_t index = 0; !content.empty(); ++index) {
    const auto plain = content.first(std::min(piece_bytes, content.size()));
    content = content.subspan(plain.size());
    put_checksummed(out, kind, piece_key(key, index), compress_piece(plain, room));
    put_integer(ends, static_cast<std::uint32_t>(out.size() - pieces_at));
  }
  std::ranges::copy(ends, out.data() + ends_at);
}

compressed_view::compressed_view(const record_kind& kind, bytes key, bytes_view value)
    : kind_(kind), key_(std::move(key)) {
  field_reader in{value};
  field_reader sizes{open_record(kind_, key_, in.take(sizes_bytes))};
  size_ = sizes.integer<std::uint32_t>();
  piece_bytes_ = sizes.integer<std::uint32_t>();
  if (piece_bytes_ > 0) ends_ = in.take((size_ + piece_bytes_ - 1) / piece_bytes_ * 4);
  if (!in.ok || piece_bytes_ == 0) fail_damaged(kind_, key_, "too short");
  pieces_ = in.rest;
}

bytes compressed_view::read(std::size_t offset, std::size_t size) const {
  if (offset > size_ || size > size_ - offset)
    fail_damaged(kind_, key_, "a part lies beyond its end");
  bytes out;
  out.reserve(size);
  while (out.size() < size) {
    const auto at = offset + out.size(), within = at % piece_bytes_;
    // Only a read of a small part keeps its pieces, so that large reads do not empty the cache.
    const auto rest = piece(at / piece_bytes_, size < size_ / 2).subspan(within);
    put_bytes(out, rest.first(std::min(size - out.size(), rest.size())));
  }
  return out;
}

/// The plain content of a piece, valid until the next call. It moves to the front of `recent_`,
/// and replaces the oldest one if it is new there. `keep`: see `expand_piece`.
bytes_view compressed_view::piece(std::size_t index, bool keep) const {
  // The search leaves out the last slot. So it ends there both if that slot has the piece and
  // if none has, and in the second case that oldest slot is reused.
  const auto found =
      std::ranges::find(recent_.begin(), recent_.end() - 1, index, &checked_piece::index);
  std::rotate(recent_.begin(), found, found + 1);
  auto& [known_index, plain, expanded] = recent_.front();
  if (known_index == index) return plain;
  // The slot stays invalid if one of the checks below throws.
  known_index = SIZE_MAX;
  const auto end_of = [&](std::size_t i) {
    return field_reader{ends_.subspan(4 * i)}.integer<std::uint32_t>();
  };
  const std::size_t begin = index == 0 ? 0 : end_of(index - 1), end = end_of(index);
  if (begin > end || end > pieces_.size())
    fail_damaged(kind_, key_, "a piece lies beyond its end");
  const auto plain_bytes = std::min(piece_bytes_, size_ - index * piece_bytes_);
  const auto stored = pieces_.subspan(begin, end - begin);
  read_ahead(stored);
  plain = open_record(kind_, piece_key(key_, index), stored);
  // A piece that is stored with its full length is not compressed.
  if (plain.size() != plain_bytes) {
    expanded = expand_piece(plain, plain_bytes, keep);
    if (!expanded || expanded->size() != plain_bytes)
      fail_damaged(kind_, key_, "a piece cannot be decompressed");
    plain = *expanded;
  }
  known_index = index;
  return plain;
}

} // namespace tallymesh::storage
