// The memory of one Lua state. The same allocations get the same addresses (in the low 32 bits)
// in every process. Lua hashes these bits, so tables have the same layout on every node. The
// content can be saved and restored, so that no run of a contract affects the next. Owned by a
// sandbox; one thread.
//
// With malloc, a table that has other tables as keys would be laid out differently in each
// process. It could then grow at different times, and cost different gas. So the arena begins
// at a multiple of 2^32, and hands out its pieces by fixed rules: from a free list for each
// size class, or else from the end.
#pragma once

#include <array>
#include <cstddef>
#include <vector>

namespace tallymesh::contracts {

class arena {
public:
  explicit arena(std::size_t capacity);
  ~arena();
  arena(const arena&) = delete;
  arena& operator=(const arena&) = delete;

  /// Null if the arena is full.
  void* allocate(std::size_t size);
  void release(void* piece, std::size_t size);
  /// Never fails when shrinking.
  void* resize(void* piece, std::size_t old_size, std::size_t new_size);

  /// Saves the present state, which `restore` brings back: the content and the allocator.
  void save();
  void restore();
  std::size_t saved_bytes() const { return image_.size(); }

private:
  static std::size_t class_of(std::size_t size);
  static std::size_t size_of_class(std::size_t number);
  bool make_writable(std::size_t size);
  void save_range(std::size_t from, std::size_t to);
  struct free_piece {
    free_piece* next;
  };
  struct range {
    std::size_t start, size;
  };

  char* start_ = nullptr;
  std::size_t used_ = 0, writable_ = 0;
  const std::size_t capacity_;
  std::array<free_piece*, 64> free_{};
  std::vector<range> saved_; ///< the ranges in use, whose content is concatenated in `image_`
  std::vector<char> image_;
  std::size_t saved_used_ = 0;
};

} // namespace tallymesh::contracts
