#include "messages/proofs/merkle.hpp"

#include <algorithm>
#include <bit>

namespace tallymesh::proofs {

digest node_hash(const digest& left, const digest& right) {
  constexpr std::uint8_t node_prefix = 1; // leaves have `leaf_prefix`
  constexpr std::size_t hash_bytes = 32;
  std::array<std::uint8_t, 1 + 2 * hash_bytes> data{node_prefix};
  std::memcpy(&data[1], left.raw.data(), hash_bytes);
  std::memcpy(&data[1 + hash_bytes], right.raw.data(), hash_bytes);
  return plain_sha256(data);
}

/// The number of leaves in the left subtree: the largest power of two below `size`. `size` must
/// be at least 2.
static std::uint64_t left_size(std::uint64_t size) { return std::bit_floor(size - 1); }

digest tree_root(std::span<const digest> leaves) {
  if (leaves.empty()) return plain_sha256({});
  if (leaves.size() == 1) return leaves[0];
  const auto left = left_size(leaves.size());
  return node_hash(tree_root(leaves.first(left)), tree_root(leaves.subspan(left)));
}

digest subtree_root(std::uint64_t first, std::uint64_t end, const subtree_source& complete) {
  if (std::has_single_bit(end - first)) return complete(first, end);
  const auto middle = first + left_size(end - first);
  return node_hash(complete(first, middle), subtree_root(middle, end, complete));
}

/// Computes the root from `leaves`, and calls `sibling` for each largest subtree that has none
/// of them. Prover and verifier both use it, so they agree on the order of a path: the prover's
/// `sibling` appends a root to the path, and the verifier's takes the next one from it.
static digest fold_path(std::span<const known_leaf> leaves, std::uint64_t first,
                        std::uint64_t end, const subtree_source& sibling) {
  if (leaves.empty()) return sibling(first, end);
  if (end - first == 1) return leaves[0].hash;
  const auto middle = first + left_size(end - first);
  const auto on_left = static_cast<std::size_t>(
      std::ranges::lower_bound(leaves, middle, {}, &known_leaf::index) - leaves.begin());
  // A path leads from the leaves upwards, so the side that has leaves goes first.
  if (on_left == 0) {
    const auto right = fold_path(leaves, middle, end, sibling);
    return node_hash(sibling(first, middle), right);
  }
  const auto left = fold_path(leaves.first(on_left), first, middle, sibling);
  return node_hash(left, fold_path(leaves.subspan(on_left), middle, end, sibling));
}

std::vector<digest> inclusion_path(std::span<const known_leaf> leaves, std::uint64_t size,
                                   const subtree_source& subtree) {
  std::vector<digest> path;
  if (size > 0)
    fold_path(leaves, 0, size, [&](std::uint64_t first, std::uint64_t end) {
      return path.emplace_back(subtree(first, end));
    });
  return path;
}

std::optional<digest> root_from_path(std::span<const known_leaf> leaves, std::uint64_t size,
                                     std::span<const digest> path) {
  if ((!leaves.empty() && leaves.back().index >= size)
      || std::ranges::adjacent_find(leaves, std::greater_equal(), &known_leaf::index)
             != leaves.end())
    return std::nullopt;
  // If the path is too short, the walk goes on with zeros, and the count refuses it afterwards.
  std::size_t needed = 0;
  const auto next = [&](std::uint64_t, std::uint64_t) {
    ++needed;
    return needed <= path.size() ? path[needed - 1] : digest();
  };
  const auto root = size == 0 ? tree_root({}) : fold_path(leaves, 0, size, next);
  return needed == path.size() ? std::optional(root) : std::nullopt;
}

} // namespace tallymesh::proofs
