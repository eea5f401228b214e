// A value that one actor replaces and others copy. Any thread.
#pragma once

#include <mutex>
#include <utility>

namespace tallymesh::node {

template <class T>
class guarded {
public:
  guarded() = default;
  explicit guarded(T first) : content_(std::move(first)) {}

  void set(T content) {
    const std::lock_guard guard(lock_);
    content_ = std::move(content);
  }
  T get() const {
    const std::lock_guard guard(lock_);
    return content_;
  }

private:
  mutable std::mutex lock_;
  T content_{};
};

} // namespace tallymesh::node
