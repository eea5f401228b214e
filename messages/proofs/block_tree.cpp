#include "messages/proofs/block_tree.hpp"

#include "messages/encoding/encoding_archive.hpp"
#include "messages/proofs/merkle.hpp"
#include "messages/results/prefetch.hpp"

#include <sodium.h>

namespace tallymesh::proofs {

namespace {

/// Hashes the parts of operations, for the tree and for its verifier. Reuses its buffer.
class part_hasher {
public:
  digest request(const part_salt& salt, const digest& request) { return leaf(salt, request); }

  /// `Details`: receipt or shown_details.
  template <class Details>
  digest details(const part_salt& salt, const Details& source,
                 const std::optional<digest>& events) {
    return leaf(salt, source.detail, source.step, source.gas, source.effects, events);
  }

  /// `Change`: change or shown_change.
  template <class Change>
  digest change(const part_salt& salt, const Change& source, const std::optional<digest>& row) {
    return source.migration ? leaf(salt, source.table, source.key, row, *source.migration)
                            : leaf(salt, source.table, source.key, row);
  }

  /// `Facts`: receipt or operation_facts.
  template <class Facts>
  digest receipt(const Facts& facts, std::uint32_t changes, const digest& request,
                 const digest& details, const digest& changes_root) {
    return leaf(facts.id, facts.position, facts.author, facts.author_party, facts.author_key,
                static_cast<std::uint8_t>(facts.result), changes, request, details,
                changes_root);
  }

  template <class... Parts>
  digest leaf(const Parts&... parts) {
    out_.clear();
    out_(leaf_prefix, parts...);
    return plain_sha256(out_.written());
  }

private:
  encoding_writer out_;
};

/// The salts of one use for a whole block: a ChaCha20 key stream, with the block's salt as its
/// key. That is several times faster than a hash for each salt. `use` is the number of a
/// `block_tree::salt_use`; it is part of the nonce, so each use gets another stream.
bytes salt_stream(const execution& executed, std::uint8_t use, std::size_t count) {
  std::array<std::uint8_t, crypto_stream_chacha20_ietf_NONCEBYTES> nonce{use};
  write_little_endian(&nonce[4], executed.height);
  bytes stream(count * sizeof(part_salt));
  if (count > 0)
    crypto_stream_chacha20_ietf(stream.data(), stream.size(), nonce.data(),
                                executed.salt.raw.data());
  return stream;
}

/// An erased row leaves its digest behind, so the tree is the same before and after an erasure.
/// None if there is no row.
std::optional<digest> digest_of_row(const std::optional<shared_bytes>& row,
                                    const std::optional<digest>& erased) {
  return row ? row_digest(*row) : erased;
}

std::optional<digest> digest_of_events(const receipt& listed) {
  return listed.events.empty() ? listed.events_erased : events_digest(listed.events);
}

/// The inclusion path of the leaves `shown` in the tree over `all`. It needs only their
/// indexes.
std::vector<digest> path_among(std::span<const digest> all, std::span<const known_leaf> shown) {
  return inclusion_path(shown, all.size(), [&](std::uint64_t first, std::uint64_t end) {
    return tree_root(all.subspan(first, end - first));
  });
}

/// Computes the leaf of a receipt from what the proof shows, and from the hashes of what it
/// withholds. None if the proof is malformed.
std::optional<digest> receipt_hash_of(const operation_proof& proof) {
  part_hasher hasher;
  std::vector<known_leaf> changes;
  for (const auto& each : proof.changes) {
    const auto row = each.row ? std::optional(row_digest(*each.row)) : std::nullopt;
    changes.push_back({each.index, hasher.change(each.salt, each, row)});
  }
  const auto changes_root = root_from_path(changes, proof.facts.changes, proof.changes_path);
  if (!changes_root) return std::nullopt;
  const auto* request = std::get_if<shown_request>(&proof.request);
  const auto request_hash =
      request ? hasher.request(request->salt, request->id()) : std::get<digest>(proof.request);
  const auto* details = std::get_if<shown_details>(&proof.details);
  std::optional<digest> events;
  if (details && details->events) {
    const auto decoded = details->decoded_events();
    if (!decoded) return std::nullopt;
    events = events_digest(*decoded);
  }
  const auto details_hash = details ? hasher.details(details->salt, *details, events)
                                    : std::get<digest>(proof.details);
  return hasher.receipt(proof.facts, proof.facts.changes, request_hash, details_hash,
                        *changes_root);
}

} // namespace

digest log_entry::leaf_hash() const { return part_hasher().leaf(*this); }

/// The digest of the arguments must cover the same bytes as `erased_arguments::content`.
digest shown_request::id() const {
  encoding_writer erasable; // the arguments are not decoded, and can be invalid
  erasable(operation_salt, author_signature);
  erasable.raw(arguments);
  return request_digest({.contract = contract, .action = action},
                        {.content = hash(digest_kind::arguments, erasable.written())});
}

result<std::vector<event>> shown_details::decoded_events() const {
  if (!events) return std::vector<event>();
  return decode<std::vector<event>>(*events);
}

bool is_consistent(const block_proof& proof) {
  std::vector<known_leaf> receipts;
  for (const auto& each : proof.operations) {
    const auto leaf = receipt_hash_of(each);
    if (!leaf) return false;
    receipts.push_back({each.index, *leaf});
  }
  return !receipts.empty()
         && root_from_path(receipts, proof.entry.receipts, proof.receipts_path)
                == proof.entry.receipts_root;
}

/// Nodes compare their results only by the execution digest. So it must cover every member of
/// the execution, also those that no proof shows. These are collected in `rest`, and hashed
/// together.
block_tree::block_tree(const execution& executed)
    : executed_(executed), salts_{salt_stream(executed, 0, executed.receipts.size()),
                                  salt_stream(executed, 1, executed.receipts.size()),
                                  salt_stream(executed, 2, executed.changes.size())} {
  const auto& receipts = executed.receipts;
  const auto& changes = executed.changes;
  change_hashes_.reserve(changes.size());
  receipt_hashes_.reserve(receipts.size());
  change_ranges_.reserve(receipts.size());
  part_hasher hasher;
  constexpr std::size_t usual_rest_bytes = 32; // of a receipt or a change
  encoding_writer rest;
  rest.reserve((receipts.size() + changes.size()) * usual_rest_bytes);
  rest(executed.salt, executed.previous, executed.usage, executed.resume_after_ms);
  rest.length(changes.size());
  for (std::uint32_t i = 0; i < changes.size(); ++i) {
    prefetch_after(changes, i);
    const auto& each = changes[i];
    change_hashes_.push_back(hasher.change(salt_of(salt_use::change, i), each,
                                           digest_of_row(each.after, each.after_erased)));
    rest(each.position, each.previous, each.created,
         digest_of_row(each.before, each.before_erased),
         static_cast<std::uint8_t>(each.retires));
  }
  // Receipts and changes are both in the order of their positions. In an execution from a
  // faulty peer, a change can belong to no receipt. It goes into `rest`, so the digest still
  // covers it.
  std::uint32_t next = 0;
  for (std::uint32_t i = 0; i < receipts.size(); ++i) {
    prefetch_after(receipts, i);
    const auto& listed = receipts[i];
    for (; next < changes.size() && changes[next].position < listed.position; ++next)
      rest(change_hashes_[next]);
    const auto first = next;
    while (next < changes.size() && changes[next].position == listed.position)
      ++next;
    change_ranges_.emplace_back(first, next);
    const auto request = hasher.request(salt_of(salt_use::request, i), listed.request);
    const auto details =
        hasher.details(salt_of(salt_use::details, i), listed, digest_of_events(listed));
    const auto changes_root = tree_root(std::span(change_hashes_).subspan(first, next - first));
    receipt_hashes_.push_back(
        hasher.receipt(listed, next - first, request, details, changes_root));
    rest(listed.height, listed.lane, listed.seq, listed.changes);
  }
  for (; next < changes.size(); ++next)
    rest(change_hashes_[next]);
  for (std::uint32_t i = 0; i < changes.size(); ++i)
    if (changes[i].rekey) rest(i, *changes[i].rekey);
  entry_ = {executed.height,
            executed.block,
            executed.time_ms,
            static_cast<std::uint32_t>(receipts.size()),
            tree_root(receipt_hashes_),
            hash(digest_kind::execution, rest.written())};
}

part_salt block_tree::salt_of(salt_use use, std::uint32_t index) const {
  part_salt salt;
  std::memcpy(salt.data(), &salts_[static_cast<std::size_t>(use)][index * salt.size()],
              salt.size());
  return salt;
}

operation_proof block_tree::prove_operation(disclosure disclosed) const {
  const auto index = disclosed.receipt;
  const auto& listed = executed_.receipts.at(index);
  const auto [first, end] = changes_of(index);
  operation_proof proof{index,
                        {listed.id, listed.position, listed.author, listed.author_party,
                         listed.author_key, listed.result, end - first}};
  part_hasher hasher;
  if (const auto salt = salt_of(salt_use::request, index); disclosed.request) {
    disclosed.request->salt = salt;
    proof.request = std::move(*disclosed.request);
  } else {
    proof.request = hasher.request(salt, listed.request);
  }
  if (const auto salt = salt_of(salt_use::details, index); disclosed.has_details) {
    TALLYMESH_INVARIANT(!listed.events_erased);
    auto events =
        listed.events.empty() ? std::nullopt : std::optional(encode_all(listed.events));
    proof.details = shown_details{salt,       listed.detail,  listed.step,
                                  listed.gas, listed.effects, std::move(events)};
  } else {
    proof.details = hasher.details(salt, listed, digest_of_events(listed));
  }
  std::vector<known_leaf> shown;
  for (const auto change_index : disclosed.changes) {
    const auto& each = executed_.changes.at(change_index);
    TALLYMESH_INVARIANT(change_index >= first && change_index < end && !each.after_erased);
    proof.changes.push_back(
        {change_index - first, salt_of(salt_use::change, change_index), each.table, each.key,
         each.after ? std::optional(to_bytes(*each.after)) : std::nullopt, each.migration});
    shown.push_back({change_index - first});
  }
  proof.changes_path = path_among(std::span(change_hashes_).subspan(first, end - first), shown);
  return proof;
}

block_proof block_tree::prove(std::vector<disclosure> disclosures) const {
  block_proof proof{entry_, {}, {}};
  std::vector<known_leaf> shown;
  for (auto& each : disclosures) {
    shown.push_back({each.receipt});
    proof.operations.push_back(prove_operation(std::move(each)));
  }
  proof.receipts_path = path_among(receipt_hashes_, shown);
  return proof;
}

} // namespace tallymesh::proofs

namespace tallymesh {

digest execution_digest(const execution& executed) {
  return proofs::block_tree(executed).entry().leaf_hash();
}

} // namespace tallymesh
