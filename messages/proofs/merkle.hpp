// Merkle trees with SHA-256, as in RFC 9162, section 2.1. A path can prove several leaves at
// once; for one leaf it is the inclusion proof of the RFC. Pure; any thread.
#pragma once

#include "messages/base/digest.hpp"

#include <functional>

namespace tallymesh::proofs {

/// What is hashed before the data of a leaf.
constexpr std::uint8_t leaf_prefix = 0;

digest node_hash(const digest& left, const digest& right);
/// `leaves`: their hashes.
digest tree_root(std::span<const digest> leaves);

/// Returns the root of the leaves from `first` up to `end` (excluded).
using subtree_source = std::function<digest(std::uint64_t first, std::uint64_t end)>;
/// The root of the leaves from `first` up to `end`, for a tree that stores only its complete
/// subtrees. `complete` is asked only for subtrees of 2^n leaves.
digest subtree_root(std::uint64_t first, std::uint64_t end, const subtree_source& complete);

struct known_leaf {
  std::uint64_t index = 0;
  digest hash = {};
};

/// The roots of the largest subtrees that contain none of `leaves`. Their indexes must be
/// ascending and below `size`; their hashes are not used.
std::vector<digest> inclusion_path(std::span<const known_leaf> leaves, std::uint64_t size,
                                   const subtree_source& subtree);
/// Nothing if the indexes are not ascending and below `size`, or the path has another length
/// than they need.
std::optional<digest> root_from_path(std::span<const known_leaf> leaves, std::uint64_t size,
                                     std::span<const digest> path);

} // namespace tallymesh::proofs
