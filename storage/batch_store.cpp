#include "storage/batch_store.hpp"

#include "messages/base/little_endian.hpp"
#include "storage/archive/archive.hpp"
#include "storage/ledger/ledger.hpp"
#include "storage/lmdb/journaled.hpp"

#include <algorithm>

namespace tallymesh::storage {

namespace {

constexpr database batches = journaled::records, forks = 2;

std::string tip_name(bytes_view key) {
  field_reader in{key};
  const auto lane = in.integer<std::uint16_t>();
  return "lane " + std::to_string(lane) + " seq " + std::to_string(in.integer<std::uint64_t>());
}

constexpr record_kind batch_kind{"batch_store", "batch", tip_name};

bytes key_of(const batch_place& place) {
  bytes key;
  key.reserve(2 + 8 + 32);
  put_integer(key, place.first);
  put_integer(key, place.second);
  return key;
}

bytes key_of(const lane_tip& tip) {
  auto key = key_of(batch_place(tip.lane, tip.seq));
  put_bytes(key, tip.batch.raw);
  return key;
}

bool has_prefix(const journaled::record_map& newest, const bytes& prefix) {
  const auto at = newest.lower_bound(prefix);
  return at != newest.end() && starts_with(at->first, prefix);
}

bool has_prefix(const transaction& tx, const bytes& prefix) {
  cursor at(tx, batches);
  return at.seek(prefix) && starts_with(at.key(), prefix);
}

lane_tip tip_of(bytes_view key) {
  lane_tip tip;
  field_reader in{key};
  tip.lane = in.integer<std::uint16_t>();
  tip.seq = in.integer<std::uint64_t>();
  in.array(tip.batch.raw);
  if (!in.ok || !in.rest.empty())
    fail_damaged(batch_kind, key, "its key is not one of a batch");
  return tip;
}

/// The value of a batch. `content_bytes` is the size of the fields before the body.
struct stored_batch {
  digest parent;
  std::uint32_t operations = 0;
  signature signed_by;
  bytes body;
};
constexpr std::size_t content_bytes = 32 + 4 + 64;
constexpr std::size_t batch_piece_bytes = 128 * 1024;
/// Of bodies. Decoded, they need about twice as much memory.
constexpr std::size_t max_recent_bytes = 8 * 1024 * 1024;
constexpr std::size_t max_recent_batches = 1024;

bytes to_value(bytes_view key, const sealed_batch& sealed) {
  bytes content;
  content.reserve(content_bytes);
  put_bytes(content, sealed.content.parent.raw);
  put_integer(content, static_cast<std::uint32_t>(sealed.content.operations.size()));
  put_bytes(content, sealed.signed_by.raw);
  auto value = checksummed_record(batch_kind, key, content);
  put_compressed(value, batch_kind, key, sealed.body, batch_piece_bytes);
  return value;
}

stored_batch to_stored(bytes_view key, bytes_view value) {
  if (value.size() < checksum_bytes + content_bytes) fail_damaged(batch_kind, key, "too short");
  field_reader in{open_record(batch_kind, key, value.first(checksum_bytes + content_bytes))};
  stored_batch stored;
  in.array(stored.parent.raw);
  stored.operations = in.integer<std::uint32_t>();
  in.array(stored.signed_by.raw);
  const compressed_view body(batch_kind, to_bytes(key),
                             value.subspan(checksum_bytes + content_bytes));
  stored.body = body.read(0, body.size());
  return stored;
}

batch_ptr open_stored(bytes_view key, bytes_view value) {
  auto stored = to_stored(key, value);
  auto opened = open_batch(std::move(stored.body), stored.signed_by);
  if (!opened) fail_damaged(batch_kind, key, opened.error().context);
  if ((*opened)->tip() != tip_of(key))
    fail_damaged(batch_kind, key, "its body is not the one named");
  return std::move(*opened);
}

/// For sending to a peer: the body is checked by its checksums and not decoded.
batch_ptr undecoded(bytes_view key, bytes_view value) {
  auto stored = to_stored(key, value);
  const auto tip = tip_of(key);
  sealed_batch out;
  // The epoch is neither in the key nor among the stored fields, but the body begins with it.
  out.content.epoch = read_little_endian<std::uint32_t>(stored.body.data());
  out.content.lane = tip.lane;
  out.content.seq = tip.seq;
  out.content.parent = stored.parent;
  out.body = std::move(stored.body);
  out.id = tip.batch;
  out.signed_by = stored.signed_by;
  return std::make_shared<const sealed_batch>(std::move(out));
}

[[noreturn]] void fail_missing(const lane_tip& tip) {
  fail(errc::not_found, "batch_store: the batch of lane " + std::to_string(tip.lane) + " seq "
                            + std::to_string(tip.seq) + " (" + tip.batch.short_hex()
                            + ") is not stored");
}

} // namespace

batch_store::batch_store(std::unique_ptr<environment> env,
                         const std::filesystem::path& directory, const ledger* chain)
    : chain_(chain), env_(std::move(env)),
      records_(std::make_unique<journaled>(*env_, directory)) {}
batch_store::~batch_store() = default;

result<std::unique_ptr<batch_store>> batch_store::open(const std::filesystem::path& directory,
                                                       const signing_domain& domain,
                                                       const ledger* chain,
                                                       mesh_version version) {
  environment::description about;
  about.version = version;
  about.store = "batch_store";
  about.databases = {"batches", "journal", "forks"};
  about.chain = domain.chain;
  TALLYMESH_TRY(auto env, environment::open(directory, std::move(about)));
  return std::unique_ptr<batch_store>(new batch_store(std::move(env), directory, chain));
}

result<void> batch_store::put(std::span<const batch_ptr> added) {
  if (added.empty()) return {};
  const std::lock_guard one_at_a_time(writing_);
  std::vector<batch_ptr> fresh;
  journaled::record_map values;
  std::vector<bytes> forked;
  TALLYMESH_CHECK(records_->read([&](const journaled::snapshot& now) {
    for (const auto& added_batch : added) {
      const auto key = key_of(added_batch->tip());
      if (now.get(key) || values.contains(key)) continue;
      // A key begins with its place. This batch is new, so any key with that prefix is another
      // batch for the same lane and seq: the lane has forked.
      if (auto place = key_of(batch_place(added_batch->content.lane, added_batch->content.seq));
          has_prefix(now.committed, place) || has_prefix(now.newest, place)
          || has_prefix(values, place))
        forked.push_back(std::move(place));
      values.emplace(key, to_value(key, *added_batch));
      fresh.push_back(added_batch);
    }
  }));
  const auto put_with_forks = [&](write_transaction& tx) {
    for (const auto& [key, value] : values)
      tx.put(batches, key, value);
    for (const auto& place : forked)
      tx.put(forks, place, {});
  };
  // The journal holds only batches. A fork needs a commit, so that its record is stored
  // together with the batch.
  TALLYMESH_CHECK(forked.empty() ? records_->add(values) : records_->commit(put_with_forks));
  const std::lock_guard lock(recent_mutex_);
  for (auto& each : fresh) {
    recent_.push_back(std::move(each));
    recent_bytes_ += recent_.back()->body.size();
  }
  while (recent_bytes_ > max_recent_bytes || recent_.size() > max_recent_batches) {
    recent_bytes_ -= recent_.front()->body.size();
    recent_.pop_front();
  }
  return {};
}

result<void> batch_store::replace(std::span<const lane_tip> removed,
                                  std::span<const batch_ptr> added) {
  const std::lock_guard one_at_a_time(writing_);
  return records_->commit([&](write_transaction& tx) {
    for (const auto& each : removed) {
      take_recent(each);
      tx.erase(batches, key_of(each));
    }
    for (const auto& each : added) {
      const auto place = key_of(batch_place(each->content.lane, each->content.seq));
      if (has_prefix(tx, place)) tx.put(forks, place, {});
      tx.put(batches, key_of(each->tip()), to_value(key_of(each->tip()), *each));
    }
  });
}

result<void> batch_store::replace_through(std::span<const lane_tip> cut,
                                          std::span<const batch_ptr> added) {
  TALLYMESH_CHECK(empty_journal());
  const std::lock_guard one_at_a_time(writing_);
  return records_->commit([&](write_transaction& tx) {
    for (const auto& tip : cut)
      for (const auto in : {batches, forks}) {
        const auto first = key_of(batch_place(tip.lane, 0));
        const auto end = key_of(batch_place(tip.lane, tip.seq + 1));
        for (cursor at(tx, in); at.seek(first) && order_of(at.key(), end) < 0;) {
          at.erase();
          // The batch stays in the free pages, where no later erasure could find it.
          tx.note_erased();
        }
      }
    for (const auto& each : added)
      tx.put(batches, key_of(each->tip()), to_value(key_of(each->tip()), *each));
  });
}

/// Moves the batches of the journal to LMDB, for functions that go through batches with a
/// cursor.
result<void> batch_store::empty_journal() const {
  const std::lock_guard one_at_a_time(writing_);
  TALLYMESH_TRY(const bool is_empty,
                records_->read([](const auto& now) { return now.newest.empty(); }));
  return is_empty ? result<void>() : records_->commit();
}

/// Removes a batch from `recent_`, and returns it; null if it is not there. `erase` calls this
/// and drops the result, so that `descend` cannot return the erased arguments.
batch_ptr batch_store::take_recent(const lane_tip& tip) const {
  const std::lock_guard lock(recent_mutex_);
  const auto at = std::ranges::find(recent_, tip, &sealed_batch::tip);
  if (at == recent_.end()) return nullptr;
  auto found = std::move(*at);
  recent_.erase(at);
  recent_bytes_ -= found->body.size();
  return found;
}

result<bool> batch_store::contains(const lane_tip& tip) const {
  TALLYMESH_TRY(const bool is_live, records_->read([&](const journaled::snapshot& now) {
    return now.get(key_of(tip)).has_value();
  }));
  if (is_live || chain_ == nullptr) return is_live;
  return chain_->files().file.read([&](const read_transaction& tx) {
    return segment_with(tx, tip.lane, tip.seq).has_value();
  });
}

std::optional<std::pair<bytes, bytes>> batch_store::archived_at(const batch_place& place,
                                                                bool skip_lacking) const {
  std::optional<std::pair<bytes, bytes>> found;
  // Inside ledger::with_view no second transaction of the ledger may begin, so archived batches
  // count as missing there.
  if (chain_ == nullptr || is_in_ledger_view) return found;
  or_fail(archive_read(chain_->files().old)
              .run(chain_->files().file, [&](const read_transaction& tx) {
                const auto entry = segment_with(tx, place.first, place.second);
                if (!entry || (skip_lacking && !entry->has_object())) return;
                // A segment has one batch for each place. Its record is the digest of the
                // batch, and then the value as this store had it.
                field_reader in{archive_read::find(
                                    tx, *entry, archived_batch_key(place.first, place.second))
                                    .value_or(bytes_view())};
                lane_tip tip{place.first, place.second, {}};
                in.array(tip.batch.raw);
                found = {key_of(tip), to_bytes(in.rest)};
              }));
  return found;
}

/// Returns a copy, so that the caller decodes it after the read has ended: writes wait for
/// reads. The archive is searched second, because a batch enters it before it leaves the store.
/// In the other order, we could miss a batch that moves in between.
std::optional<bytes> batch_store::copy_of(const lane_tip& tip) const {
  const auto key = key_of(tip);
  auto live = or_fail(records_->read([&](const journaled::snapshot& now) {
    const auto value = now.get(key);
    return value ? std::optional(to_bytes(*value)) : std::nullopt;
  }));
  if (live) return live;
  auto archived = archived_at({tip.lane, tip.seq});
  if (!archived || archived->first != key) return std::nullopt;
  return std::move(archived->second);
}

void batch_store::walk_live(
    node_index lane, std::uint64_t after_seq, std::uint64_t last_seq,
    const std::function<bool(const lane_tip&, bytes_view value)>& visit) const {
  if (after_seq >= last_seq) return;
  or_fail(env_->read([&](const read_transaction& tx) {
    cursor at(tx, batches);
    for (bool more = at.seek(key_of(batch_place(lane, after_seq + 1))); more; more = at.next())
      if (const auto tip = tip_of(at.key());
          tip.lane != lane || tip.seq > last_seq || !visit(tip, at.value()))
        return;
  }));
}

digest batch_store::parent_of(const lane_tip& tip, bytes_view value) {
  return to_stored(key_of(tip), value).parent;
}

void batch_store::prune(std::span<const copied_batch> archived, bool is_erasure) {
  const std::lock_guard one_at_a_time(writing_);
  or_fail(records_->commit([&](write_transaction& tx) {
    if (is_erasure) tx.note_erased();
    for (const auto& [tip, checksum] : archived) {
      const auto key = key_of(tip), place = key_of(batch_place(tip.lane, tip.seq));
      if (const auto now = tx.get(batches, key); now && checksum_of(*now) == checksum)
        tx.erase(batches, key);
      // The record of a fork stays until the last batch of its place has left the store.
      if (!tx.get(forks, place) || has_prefix(tx, place)) continue;
      tx.erase(forks, place);
      // The lane has forked here, and only the batch that a block has ordered is archived. No
      // later erasure could find the other one in the free pages.
      tx.note_erased();
    }
  }));
}

result<batch_ptr> batch_store::get(const lane_tip& tip) const {
  return environment::guarded([&] {
    const auto key = key_of(tip);
    const auto value = copy_of(tip);
    if (!value) fail_missing(tip);
    return open_stored(key, *value);
  });
}

result<std::vector<batch_ptr>>
batch_store::descend(const lane_tip& newest, std::uint64_t after_seq, std::size_t max_bytes,
                     std::size_t max_count, contents selection) const {
  return environment::guarded([&] {
    std::vector<batch_ptr> found;
    std::size_t taken = 0;
    // `newest` is returned in any case, so no limit applies while `found` is empty.
    for (auto tip = newest; tip.seq > after_seq || found.empty();) {
      const auto key = key_of(tip);
      const auto value = copy_of(tip);
      if (!value && found.empty()) fail_missing(tip);
      if (!value || (!found.empty() && found.size() >= max_count)) break;
      auto next = selection == contents::sealed ? undecoded(key, *value) : take_recent(tip);
      if (!next) next = open_stored(key, *value);
      taken += content_bytes + next->body.size();
      if (!found.empty() && taken > max_bytes) break;
      found.push_back(std::move(next));
      tip = {tip.lane, tip.seq - 1, found.back()->content.parent};
    }
    return found;
  });
}

namespace {

using picker = std::function<bool(const batch&, const operation&)>;

std::vector<std::uint32_t> picked_in(const batch& batch, const picker& selects) {
  std::vector<std::uint32_t> picked;
  for (std::uint32_t i = 0; i < batch.operations.size(); ++i)
    if (!batch.operations[i].erased && selects(batch, batch.operations[i])) picked.push_back(i);
  return picked;
}

/// Copies of the batches whose keys start with `place`.
journaled::record_map batches_at(const journaled::snapshot& now, const bytes& place) {
  journaled::record_map found;
  cursor at(now.committed, batches);
  for (bool more = at.seek(place); more && starts_with(at.key(), place); more = at.next())
    found.emplace(to_bytes(at.key()), at.value());
  for (auto each = now.newest.lower_bound(place);
       each != now.newest.end() && starts_with(each->first, place); ++each)
    found.insert(*each);
  return found;
}

} // namespace

result<std::vector<batch_ptr>> batch_store::all_at(const batch_place& place) const {
  TALLYMESH_TRY(auto stored, records_->read([&](const journaled::snapshot& now) {
    return batches_at(now, key_of(place));
  }));
  return environment::guarded([&] {
    if (const auto archived = stored.empty() ? archived_at(place) : std::nullopt)
      stored.emplace(archived->first, bytes_view(archived->second));
    std::vector<batch_ptr> found;
    for (const auto& [key, value] : stored)
      found.push_back(open_stored(key, value));
    return found;
  });
}

result<std::vector<batch_place>> batch_store::forks_after(batch_place after,
                                                          std::size_t limit) const {
  return env_->read([&](const read_transaction& tx) {
    std::vector<batch_place> found;
    const auto start = key_of(batch_place(after.first, after.second + 1));
    cursor at(tx, forks);
    for (bool more = at.seek(start); more && found.size() < limit; more = at.next()) {
      field_reader in{at.key()};
      found.push_back({in.integer<node_index>(), in.integer<std::uint64_t>()});
    }
    return found;
  });
}

result<bool> batch_store::has_batch_without_block() const {
  return environment::guarded([&] {
    const auto gap = or_fail(chain_->files().file.read([](const read_transaction& tx) {
      const auto last = last_of_gap(tx);
      return last == 0 ? std::nullopt : segment_at(tx, last);
    }));
    const auto missing =
        gap ? or_fail(chain_->catalogue.missing_from(gap->first)) : std::nullopt;
    if (!missing) return false;
    or_fail(empty_journal());
    bool is_found = false;
    for (const auto& tip : gap->cut)
      walk_live(tip.lane, seq_in(missing->cut_before, tip.lane), tip.seq,
                [&](const lane_tip&, bytes_view) {
                  is_found = true;
                  return false;
                });
    return is_found;
  });
}

result<std::size_t> batch_store::erase(std::span<const batch_place> places,
                                       const picker& selects, std::size_t max_bytes,
                                       bool only_live,
                                       const std::function<result<void>()>& before_writing) {
  // Two erasures must not edit the same batch, or the second would write back what the first
  // has erased. We do not lock `writing_` yet, so that new batches need not wait for the
  // decoding.
  const std::lock_guard no_other_erasure(erasing_);
  std::map<bytes, bytes> edited;
  std::size_t done = 0;
  for (std::size_t taken = 0; done < places.size() && taken <= max_bytes; ++done) {
    TALLYMESH_TRY(auto stored, records_->read([&](const journaled::snapshot& now) {
      return batches_at(now, key_of(places[done]));
    }));
    TALLYMESH_CHECK(environment::guarded([&] {
      if (const auto archived =
              only_live ? std::nullopt : archived_at(places[done], /*skip_lacking=*/true))
        stored.emplace(archived->first, bytes_view(archived->second)); // unless it is live
      for (const auto& [key, value] : stored) {
        const auto whole = open_stored(key, value);
        taken += whole->body.size();
        if (const auto picked = picked_in(whole->content, selects); !picked.empty())
          edited[key] = to_value(key, *erase_arguments(*whole, picked));
      }
    }));
  }
  if (edited.empty()) return done;
  if (before_writing) TALLYMESH_CHECK(before_writing());
  const std::lock_guard one_at_a_time(writing_);
  TALLYMESH_CHECK(records_->commit([&](write_transaction& tx) {
    for (const auto& [key, value] : edited) {
      take_recent(tip_of(key));
      tx.put(batches, key, value);
    }
    tx.note_erased();
  }));
  return done;
}

result<std::unique_ptr<rewrite>>
batch_store::begin_rewrite(std::optional<mesh_version> version) {
  TALLYMESH_TRY(auto begun, rewrite::begin(*env_, version));
  const std::lock_guard one_at_a_time(writing_);
  // The rewrite replaces only data.mdb. The pages of the journal keep old entries, and so
  // erased arguments, until they are overwritten.
  TALLYMESH_CHECK(records_->wipe());
  return begun;
}
std::uint32_t batch_store::format() const { return env_->format(); }
bool batch_store::holds_erased() const { return env_->holds_erased(); }
std::size_t batch_store::used_bytes() const { return env_->used_bytes(); }

result<std::vector<batch_header>>
batch_store::headers_after(std::span<const lane_tip> cut) const {
  TALLYMESH_CHECK(empty_journal());
  return env_->read([&](const read_transaction& tx) {
    std::vector<batch_header> found;
    cursor at(tx, batches);
    for (bool more = at.seek({}); more;) {
      const auto tip = tip_of(at.key());
      const auto cut_seq = seq_in(cut, tip.lane);
      if (tip.seq <= cut_seq) { // skip all batches up to the cut
        // With the highest digest, the key lies behind all batches of the cut's place.
        lane_tip last{tip.lane, cut_seq, {}};
        last.batch.raw.fill(0xFF);
        more = at.seek(key_of(last));
        continue;
      }
      found.push_back(open_stored(at.key(), at.value())->header());
      more = at.next();
    }
    return found;
  });
}

} // namespace tallymesh::storage
