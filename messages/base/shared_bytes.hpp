// An immutable, shared byte string. Value type; any thread.
#pragma once

#include "messages/base/bytes.hpp"

#include <algorithm>
#include <concepts>
#include <memory>
#include <utility>

namespace tallymesh {

/// Copying it copies no bytes. Used for batches and for encoded rows: the same row is part of a
/// change, of the tables in memory, and of the row's next change.
class shared_bytes {
public:
  shared_bytes() = default;
  shared_bytes(const shared_bytes&) = default;
  /// Leaves `other` empty.
  shared_bytes(shared_bytes&& other) noexcept
      : data_(std::move(other.data_)), size_(std::exchange(other.size_, 0)) {}
  shared_bytes(const bytes& original) : shared_bytes(bytes_view(original)) {}
  explicit shared_bytes(bytes_view original)
      : shared_bytes(filled(original.size(), [&](std::uint8_t* to) {
          std::copy(original.begin(), original.end(), to);
        })) {}
  /// `fill(to)` must write `size` bytes.
  template <class Fill>
  static shared_bytes filled(std::size_t size, Fill fill) {
    auto room = std::make_shared_for_overwrite<std::uint8_t[]>(size);
    fill(room.get());
    shared_bytes created;
    created.data_ = std::move(room);
    created.size_ = size;
    return created;
  }

  /// `part` must lie within these bytes. The result keeps all of them in memory.
  shared_bytes slice(bytes_view part) const {
    shared_bytes created;
    created.data_ = {data_, part.data()};
    created.size_ = part.size();
    return created;
  }

  shared_bytes& operator=(shared_bytes other) noexcept {
    data_.swap(other.data_);
    size_ = other.size_;
    return *this;
  }

  operator bytes_view() const { return {data(), size_}; }
  const std::uint8_t* data() const { return data_.get(); }
  std::size_t size() const { return size_; }
  bool empty() const { return size_ == 0; }
  const std::uint8_t* begin() const { return data(); }
  const std::uint8_t* end() const { return data() + size_; }

  template <std::convertible_to<bytes_view> T>
  friend bool operator==(const shared_bytes& a, const T& b) {
    const bytes_view other = b;
    return std::equal(a.begin(), a.end(), other.begin(), other.end());
  }

private:
  std::shared_ptr<const std::uint8_t[]> data_;
  std::size_t size_ = 0;
};

} // namespace tallymesh
