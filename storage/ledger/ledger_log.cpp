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

/// Of a subtree with 2^n leaves. The leaf `end` - 1 is the block at the height `end`.
digest stored_subtree(const transaction& t, std::uint64_t first, std::uint64_t end) {
  const auto key = height_key(end);
  const auto level = static_cast<std::size_t>(std::countr_zero(end - first));
  if (const auto root = t.get(kept, part_key(end, block_part::subtree));
      root && std::cmp_equal(level, std::countr_zero(end))) {
    digest found;
    field_reader{open_record(subtree_kind, key, *root)}.array(found.raw);
    return found;
  }
  const auto value = find_block_record(t, end, block_part::block);
  if (!value) fail(errc::not_found, "ledger: the log does not reach " + height_name(key));
  const auto record =
      decode_record<block_record>(block_kind, key, open_record(block_kind, key, *value));
  if (level > record.subtrees.size()) {
    archive_read::require_no_gap(t, end); // the block of the checkpoint has none yet
    fail_damaged(block_kind, key, "it lacks a subtree");
  }
  return level == 0 ? record.execution : record.subtrees[level - 1];
}

digest log_subtree(const transaction& t, std::uint64_t first, std::uint64_t end) {
  return proofs::subtree_root(first, end, std::bind_front(stored_subtree, std::cref(t)));
}

} // namespace

std::vector<digest> ledger_records::new_subtrees(const transaction& t, block_height height,
                                                 const digest& execution) {
  std::vector<digest> roots;
  auto right = execution;
  for (std::uint64_t size = 1; height % (2 * size) == 0; size *= 2) {
    right = proofs::node_hash(stored_subtree(t, height - 2 * size, height - size), right);
    roots.push_back(right);
  }
  return roots;
}

std::vector<std::pair<block_height, digest>> ledger_records::log_edge(const transaction& t,
                                                                      block_height height) {
  std::vector<std::pair<block_height, digest>> edge;
  for (block_height first = 0; first < height; first = edge.back().first) {
    const auto end = first + std::bit_floor(height - first);
    edge.emplace_back(end, stored_subtree(t, first, end));
  }
  return edge;
}

void ledger_records::put_log_edge(write_transaction& t, block_height height,
                                  std::span<const digest> roots) {
  block_height end = 0;
  for (const auto& root : roots) {
    end += std::bit_floor(height - end);
    t.put(kept, part_key(end, block_part::subtree),
          seal_record(subtree_kind, height_key(end), root.raw));
  }
}

result<digest> log_store::root(block_height height) const {
  TALLYMESH_INVARIANT(height > 0);
  return archive_read(*archive_).run(
      *env_, [&](const read_transaction& t) { return log_subtree(t, 0, height); });
}

result<std::vector<digest>> log_store::path(block_height height,
                                            block_height head_height) const {
  TALLYMESH_INVARIANT(height > 0 && height <= head_height);
  return archive_read(*archive_).run(*env_, [&](const read_transaction& t) {
    const proofs::known_leaf leaf{height - 1};
    return proofs::inclusion_path({&leaf, 1}, head_height,
                                  std::bind_front(log_subtree, std::cref(t)));
  });
}

result<proofs::head_ptr> log_store::signed_head() const {
  return env_->read([&](const read_transaction& t) -> proofs::head_ptr {
    const auto key = as_bytes(newest_head_key);
    const auto value = t.get(heads, key);
    if (!value) return nullptr;
    return std::make_shared<const proofs::signed_head>(decode_record<proofs::signed_head>(
        signed_head_kind, key, open_record(signed_head_kind, key, *value)));
  });
}

result<void> log_store::set_signed_head(const proofs::signed_head& newest) {
  return env_->write([&](write_transaction& t) {
    const auto key = as_bytes(newest_head_key);
    t.put(heads, key, seal_record(signed_head_kind, key, encode(newest)));
  });
}

} // namespace tallymesh::storage
