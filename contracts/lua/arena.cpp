#include "contracts/lua/arena.hpp"

#include "messages/base/result.hpp"

#include <algorithm>
#include <bit>
#include <cstdint>
#include <cstring>
#include <sys/mman.h>
#include <unistd.h>

namespace tallymesh::contracts {

static constexpr std::size_t alignment = std::size_t{1} << 32;
static constexpr std::size_t grain = 16, small_classes = 32;
static constexpr std::size_t writable_step = std::size_t{16} << 20;
/// Memory that stays mapped after a run. The rest is returned to the system.
static constexpr std::size_t warm_bytes = std::size_t{1} << 20;

// Reserves only address space. Pages use memory once they are written. mmap cannot be asked for
// an alignment, so we reserve that much more, and give back what lies before and after the
// aligned part.
arena::arena(std::size_t capacity) : capacity_(capacity) {
  const auto whole = alignment + capacity_;
  void* const mapping =
      mmap(nullptr, whole, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
  // Without memory, this node would get a different result than the others, so it must stop.
  TALLYMESH_INVARIANT(mapping != MAP_FAILED);
  auto* const reserved = static_cast<char*>(mapping);
  const auto address = reinterpret_cast<std::uintptr_t>(reserved);
  const auto before = (alignment - address % alignment) % alignment;
  start_ = reserved + before;
  if (before > 0) munmap(reserved, before);
  if (before < alignment) munmap(start_ + capacity_, alignment - before);
}

arena::~arena() { munmap(start_, capacity_); }

bool arena::make_writable(std::size_t size) {
  if (size > capacity_) return false;
  if (size <= writable_) return true;
  const auto rounded_size = (size + writable_step - 1) / writable_step * writable_step;
  const auto limit = std::min(rounded_size, capacity_);
  TALLYMESH_INVARIANT(mprotect(start_ + writable_, limit - writable_, PROT_READ | PROT_WRITE)
                      == 0);
  writable_ = limit;
  return true;
}

/// The smallest of the large size classes has 2^10 bytes.
static constexpr std::size_t first_large_class_bits = 10;

/// Size classes are multiples of 16 up to 512, then powers of two.
std::size_t arena::class_of(std::size_t size) {
  if (size <= grain * small_classes) return (size + grain - 1) / grain - 1;
  return small_classes + static_cast<std::size_t>(std::bit_width(size - 1))
         - first_large_class_bits;
}
std::size_t arena::size_of_class(std::size_t number) {
  if (number < small_classes) return (number + 1) * grain;
  return std::size_t{1} << (number - small_classes + first_large_class_bits);
}

void* arena::allocate(std::size_t size) {
  if (size > capacity_) return nullptr;
  const auto number = class_of(size);
  if (auto* piece = free_[number]) {
    free_[number] = piece->next;
    return piece;
  }
  const auto whole = size_of_class(number);
  if (!make_writable(used_ + whole)) return nullptr;
  void* const piece = start_ + used_;
  used_ += whole;
  return piece;
}

void arena::release(void* piece, std::size_t size) {
  auto* const freed = static_cast<free_piece*>(piece);
  auto& list = free_[class_of(size)];
  freed->next = list;
  list = freed;
}

void* arena::resize(void* piece, std::size_t old_size, std::size_t new_size) {
  if (class_of(old_size) == class_of(new_size)) return piece;
  void* const fresh = allocate(new_size);
  // Shrinking must not fail. The piece may later be released with the smaller size.
  if (fresh == nullptr) return new_size < old_size ? piece : nullptr;
  std::memcpy(fresh, piece, old_size < new_size ? old_size : new_size);
  release(piece, old_size);
  return fresh;
}

void arena::save_range(std::size_t from, std::size_t to) {
  if (from == to) return;
  saved_.push_back({from, to - from});
  image_.insert(image_.end(), start_ + from, start_ + to);
}

// Free pieces are not reused after this. Otherwise they would have to be restored as well.
void arena::save() {
  std::vector<range> holes;
  for (std::size_t number = 0; number < free_.size(); ++number)
    for (const auto* piece = free_[number]; piece != nullptr; piece = piece->next)
      holes.push_back({static_cast<std::size_t>(reinterpret_cast<const char*>(piece) - start_),
                       size_of_class(number)});
  std::sort(holes.begin(), holes.end(),
            [](const range& a, const range& b) { return a.start < b.start; });
  saved_.clear();
  image_.clear();
  std::size_t at = 0;
  for (const auto& hole : holes) {
    save_range(at, hole.start);
    at = hole.start + hole.size;
  }
  save_range(at, used_);
  free_.fill(nullptr);
  saved_used_ = used_;
}

void arena::restore() {
  const char* source = image_.data();
  for (const auto& each : saved_) {
    std::memcpy(start_ + each.start, source, each.size);
    source += each.size;
  }
  if (used_ > saved_used_ + warm_bytes) {
    static const auto page = static_cast<std::size_t>(sysconf(_SC_PAGESIZE));
    const auto cold = (saved_used_ + warm_bytes + page - 1) / page * page;
    if (cold < used_) madvise(start_ + cold, used_ - cold, MADV_DONTNEED);
  }
  used_ = saved_used_;
  free_.fill(nullptr);
}

} // namespace tallymesh::contracts
