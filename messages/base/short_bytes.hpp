// A byte string that needs no allocation while it is short, like most keys. Value type; any
// thread.
#pragma once

#include "messages/base/shared_bytes.hpp"

#include <array>

namespace tallymesh {

class short_bytes {
public:
  short_bytes() = default;
  short_bytes(const bytes& original) : short_bytes(bytes_view(original)) {}
  short_bytes(bytes_view original) {
    if (original.size() > short_.size()) {
      long_ = shared_bytes(original);
      return;
    }
    size_ = static_cast<std::uint8_t>(original.size());
    std::copy_n(original.data(), size_, short_.data());
  }

  const std::uint8_t* data() const { return long_.empty() ? short_.data() : long_.data(); }
  std::size_t size() const { return size_ + long_.size(); }
  const std::uint8_t* begin() const { return data(); }
  const std::uint8_t* end() const { return data() + size(); }

  bool operator==(const short_bytes& other) const { return order_of(*this, other) == 0; }

private:
  std::array<std::uint8_t, 23> short_{};
  std::uint8_t size_ = 0; ///< 0 if it is long
  shared_bytes long_;
};

} // namespace tallymesh
