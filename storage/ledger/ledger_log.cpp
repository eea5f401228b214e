// The tree over all execution digests, and its newest head: see README.md, "The log".
#include "messages/proofs/merkle.hpp"
#include "storage/archive/archive.hpp"
#include "storage/ledger/ledger_records.hpp"

#include <bit>
#include <utility>

namespace tallymesh::storage {

using namespace ledger_records;

namespace {

constexpr std::string_view newest_head_key = "newest";
constexpr record_kind signed_head_kind{"ledger", "head", hex_name};

/// The root of the subtree over the leaves from `first` to `end` - 1, which must be 2^n leaves.
/// The leaf `end` - 1 is the block at the height `end`, and its record has the roots of all
/// subtrees that end there. A node that lacks this block can have the largest of these roots in
/// a separate record (`put_log_edge`), so we look there first.
digest stored_subtree(const transaction& tx, std::uint64_t first, std::uint64_t end) {
  const auto key = height_key(end);
  const auto level = static_cast<std::size_t>(std::countr_zero(end - first));
  if (const auto root = tx.get(kept, part_key(end, block_part::subtree));
      root && std::cmp_equal(level, std::countr_zero(end))) {
    digest found;
    field_reader{open_record(subtree_kind, key, *root)}.array(found.raw);
    return found;
  }
  const auto value = find_block_record(tx, end, block_part::block);
  if (!value) fail(errc::not_found, "ledger: the log does not reach " + height_name(key));
  const auto record =
      decode_record<block_record>(block_kind, key, open_record(block_kind, key, *value));
  if (level > record.subtrees.size()) {
    archive_read::require_no_gap(tx, end); // the block of the checkpoint has none yet
    fail_damaged(block_kind, key, "it lacks a subtree");
  }
  return level == 0 ? record.execution : record.subtrees[level - 1];
}

digest log_subtree(const transaction& tx, std::uint64_t first, std::uint64_t end) {
  return proofs::subtree_root(first, end, std::bind_front(stored_subtree, std::cref(tx)));
}

} // namespace

std::vector<digest> ledger_records::new_subtrees(const transaction& tx, block_height height,
                                                 const digest& execution) {
  std::vector<digest> roots;
  auto right = execution;
  // A subtree of `2 * size` leaves ends with this block if that number divides the height. Its
  // left half is stored, and its right half is the root that we have just computed.
  for (std::uint64_t size = 1; height % (2 * size) == 0; size *= 2) {
    right = proofs::node_hash(stored_subtree(tx, height - 2 * size, height - size), right);
    roots.push_back(right);
  }
  return roots;
}

std::vector<std::pair<block_height, digest>> ledger_records::log_edge(const transaction& tx,
                                                                      block_height height) {
  std::vector<std::pair<block_height, digest>> edge;
  // The edge has one complete subtree for each bit that is set in `height`, the largest first.
  for (block_height first = 0; first < height; first = edge.back().first) {
    const auto end = first + std::bit_floor(height - first);
    edge.emplace_back(end, stored_subtree(tx, first, end));
  }
  return edge;
}

void ledger_records::put_log_edge(write_transaction& tx, block_height height,
                                  std::span<const digest> roots) {
  block_height end = 0;
  for (const auto& root : roots) {
    end += std::bit_floor(height - end);
    tx.put(kept, part_key(end, block_part::subtree),
           checksummed_record(subtree_kind, height_key(end), root.raw));
  }
}

result<digest> log_store::root(block_height height) const {
  TALLYMESH_INVARIANT(height > 0);
  return archive_read(*archive_).run(
      *env_, [&](const read_transaction& tx) { return log_subtree(tx, 0, height); });
}

result<std::vector<digest>> log_store::path(block_height height,
                                            block_height head_height) const {
  TALLYMESH_INVARIANT(height > 0 && height <= head_height);
  return archive_read(*archive_).run(*env_, [&](const read_transaction& tx) {
    const proofs::known_leaf leaf{height - 1};
    return proofs::inclusion_path({&leaf, 1}, head_height,
                                  std::bind_front(log_subtree, std::cref(tx)));
  });
}

result<proofs::head_ptr> log_store::signed_head() const {
  return env_->read([&](const read_transaction& tx) -> proofs::head_ptr {
    const auto key = as_bytes(newest_head_key);
    const auto value = tx.get(heads, key);
    if (!value) return nullptr;
    return std::make_shared<const proofs::signed_head>(decode_record<proofs::signed_head>(
        signed_head_kind, key, open_record(signed_head_kind, key, *value)));
  });
}

result<void> log_store::set_signed_head(const proofs::signed_head& newest) {
  return env_->write([&](write_transaction& tx) {
    const auto key = as_bytes(newest_head_key);
    tx.put(heads, key, checksummed_record(signed_head_kind, key, encode(newest)));
  });
}

} // namespace tallymesh::storage
