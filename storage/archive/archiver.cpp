#include "storage/archive/archiver.hpp"

#include "storage/archive/segment_draft.hpp"
#include "storage/ledger/ledger_records.hpp"

#include <algorithm>
#include <sys/file.h>

namespace tallymesh::storage {

using namespace ledger_records;

namespace {

constexpr std::int64_t survey_interval_ms = 86'400'000;
constexpr std::int64_t check_interval_ms = 90 * survey_interval_ms;
/// A damaged segment is read again, in case an operator has repaired it: after 2 s, and a
/// further millisecond for each 200 bytes that the last check has read.
constexpr std::int64_t recheck_ms = 2'000, rechecked_bytes_per_ms = 200;
/// While erasures are under way, they may edit an outdated segment again. So it is not written
/// anew yet, unless an update is requested or this many segments are outdated.
constexpr std::size_t max_waiting_updates = 8;
/// A segment must leave so much of the disk to the stores.
constexpr std::uint64_t spare_disk_bytes = 64 << 20;

} // namespace

archiver::archiver(ledger& chain, batch_store& batches, archive_settings settings)
    : ledger_(chain), batches_(batches), env_(chain.files().file), archive_(chain.files().old),
      settings_(std::move(settings)) {}

bool archiver::work(std::int64_t now_ms) {
  now_ms_ = now_ms;
  problem_.clear();
  bool has_worked = false;
  for (const auto step :
       {&archiver::end_outage, &archiver::survey, &archiver::update_outdated,
        &archiver::remove_discarded, &archiver::add_segment, &archiver::move_local,
        &archiver::check_next, &archiver::replace_missing}) {
    const auto done = environment::guarded([&] { return (this->*step)(); });
    archive_.is_writing = false;
    if (!done && problem_.empty()) problem_ = done.error().context;
    has_worked = has_worked || (done && *done);
  }
  return has_worked;
}

archive_status archiver::status() const {
  archive_status out{.height = known_.empty() ? 0 : known_.rbegin()->first,
                     .segments = known_.size(),
                     .problem = problem_,
                     .missing_blocks = gap_.size(),
                     .wanted = wanted_,
                     .updated = updated_};
  auto lacking = dropped_;
  if (gap_.size() > 0) lacking.insert(gap_);
  for (const auto& [last, each] : known_) {
    out.size_bytes += each.size_bytes;
    if (!damaged_.contains(last)) continue;
    if (out.damaged == 0) out.first_damaged = each.name;
    ++out.damaged;
    lacking.insert({each.first, last});
  }
  for (const auto& each : lacking)
    if (!out.lacking.empty() && out.lacking.back().last + 1 == each.first)
      out.lacking.back().last = each.last;
    else
      out.lacking.push_back(each);
  return out;
}

segment archiver::entry_of(block_height last) const {
  return or_fail(env_.read([&](const auto& tx) { return segment_at(tx, last).value(); }));
}

/// Makes the archive ready for writing, or fails. Steps call it before their expensive work, so
/// that they fail cheaply during an outage.
void archiver::prepare() {
  if (!archive_.remote) return or_fail(archive_.local->prepare());
  if (const auto cause = archive_.outage()) throw failure{*cause};
  // A known segment that is not waiting to be moved must be in `remote`. If there is such a
  // segment and the directory of `remote` is gone, we must not create it again: new segments
  // would go to the empty mount point.
  if (!archive_.location.is_bucket() && known_.size() > to_move_.size()
      && !std::filesystem::exists(archive_.location.url))
    fail(errc::storage, archive_.location.url + " has vanished; is its file system mounted?");
  const auto ready = archive_.remote->prepare();
  if (!ready && ready.error().code == errc::unavailable) archive_.set_outage(ready.error());
  or_fail(ready);
}

/// During an outage, sends a cheap request to find out whether `remote` answers again.
bool archiver::end_outage() {
  if (!archive_.outage()) return false;
  // The names of segments begin with digits, so this prefix keeps the answer short.
  const auto listed = archive_.remote->list("none");
  archive_.set_outage(listed ? std::nullopt : std::optional(listed.error()));
  or_fail(listed);
  return false;
}

/// At the start and once a day: reads the catalogue into `known_`, and compares it with the
/// names of the objects. Notes the segments that must be checked or moved.
bool archiver::survey() {
  if (now_ms_ < next_survey_ms_) return false;
  // The first survey must fill `known_` before it calls `prepare`, which needs that to notice a
  // vanished directory. Later surveys call it at once, to fail cheaply.
  if (archive_.remote && !known_.empty()) prepare();
  const auto end = or_fail(ledger_.catalogue.archived_through());
  const auto local = or_fail(archive_.local->list(""));
  for (block_height height = 0; height < end;) {
    const auto entry = entry_of(height + 1);
    height = entry.last;
    if (entry.is_given_up()) dropped_.insert({entry.first, entry.last});
    if (!entry.has_object()) continue;
    known_[height] = {entry.name, entry.size_bytes(), entry.first};
    if (entry.checked_ms == 0 || entry.checked_ms + check_interval_ms < now_ms_)
      to_check_.insert(height);
    // An object store lists its names in ascending order.
    if (archive_.remote && std::ranges::binary_search(local, entry.name))
      to_move_.insert(height);
  }
  std::vector<std::string> remote;
  if (archive_.remote) {
    prepare(); // reports a wrong setting before the first segment is due
    remote = or_fail(archive_.remote->list(""));
  }
  for (const auto& [last, each] : known_)
    if (!std::ranges::binary_search(local, each.name)
        && !std::ranges::binary_search(remote, each.name))
      to_check_.insert(last);
  next_survey_ms_ = now_ms_ + survey_interval_ms;
  return false;
}

// --- writing

/// The height of the newest live block that has a finalization. Agreement and a recovery need
/// no block before it.
block_height archiver::finalized_height() const {
  return or_fail(env_.read([&](const read_transaction& tx) -> block_height {
    cursor at(tx, blocks);
    for (bool more = at.last(); more; more = at.previous())
      if (block_part{at.key().back()} == block_part::finalization)
        return field_reader{at.key()}.integer<block_height>();
    return 0;
  }));
}

/// Whether a batch up to `cut` has a deferred operation. The executor will still read that
/// batch, and execution must never need the archive.
bool archiver::has_deferred(const std::vector<lane_tip>& cut) const {
  for (const auto& node : or_fail(ledger_.blocks.usage()))
    for (const auto& deferred : node.backlog)
      if (deferred.tip.seq <= seq_in(cut, deferred.tip.lane)) return true;
  return false;
}

/// Adds the next block to `measured`, with the sizes of its live records and batches.
void archiver::extend(extent& measured, const stored_block& next) const {
  const auto count = [&](const auto&, bytes_view value) {
    measured.size_bytes += value.size();
    return true;
  };
  const auto height = ++measured.last;
  or_fail(env_.read([&](const read_transaction& tx) {
    walk(tx, blocks, height_key(height), height_key(height + 1), /*descending=*/false, count);
  }));
  for (const auto& tip : next.full_cut)
    batches_.walk_live(tip.lane, seq_in(measured.cut, tip.lane), tip.seq, count);
  measured.cut = next.full_cut;
  std::erase_if(measured.cut, [](const lane_tip& tip) { return tip.seq == 0; });
}

/// Archives the oldest live blocks, once enough of them are old enough to fill a segment.
/// `next_` keeps what is measured so far, so that a call reads only the blocks that are new.
bool archiver::add_segment() {
  const auto archived = or_fail(ledger_.catalogue.archived_through());
  const auto cut_before = archived == 0 ? std::vector<lane_tip>() : entry_of(archived).cut;
  // Once the measured blocks are archived, we begin to measure the next segment.
  if (next_.last <= archived) next_ = {archived, cut_before};
  const auto end = finalized_height();
  while (next_.size_bytes < settings_.segment_bytes) {
    if (next_.last + 1 + min_live_blocks > end) return false;
    const auto next = or_fail(ledger_.blocks.at(next_.last + 1));
    if (next.block->content.time_ms + settings_.live_for.count() > now_ms_) return false;
    extend(next_, next);
  }
  if (has_deferred(next_.cut)) return false;
  const auto no_backup = archive_.lock(LOCK_EX | LOCK_NB);
  if (!no_backup) return false;
  write({archived + 1, next_.last, cut_before, next_.cut});
  return true;
}

/// Whether the stores have all blocks of a damaged segment, or enough for a segment of the gap.
/// `restored_` then describes them. Otherwise `wanted_` begins with the next block to fetch.
bool archiver::is_restored(const segment& missing) {
  // `restored_` keeps what earlier calls have measured, as long as it is of the same entry.
  // Whoever sets `restored_first_` to 0 makes us measure again.
  if (restored_first_ != missing.first) {
    restored_first_ = missing.first;
    restored_ = {missing.first - 1, missing.cut_before};
  }
  while (restored_.last < missing.last
         && (!missing.is_gap() || restored_.size_bytes < settings_.segment_bytes)) {
    const auto height = restored_.last + 1;
    const auto next = or_fail(env_.read([&](const read_transaction& tx) {
      return is_live_block(tx, height)
                 ? to_block(height_key(height), block_record_at(tx, height, block_part::block))
                 : stored_block();
    }));
    if (!next.block) {
      wanted_ = {height, missing.last};
      return false;
    }
    extend(restored_, next);
  }
  return true;
}

/// S41.3: turns fetched blocks into a segment, which replaces a damaged one or the start of the
/// gap. If blocks are still missing, it names them in `wanted_`, or drops them if they are
/// given up. Damaged segments are first, because the gap can take days.
bool archiver::replace_missing() {
  wanted_ = {};
  const auto gap = or_fail(env_.read(last_of_gap));
  gap_ = {gap == 0 ? 0 : entry_of(gap).first, gap};
  if (damaged_.empty() && gap == 0) {
    restored_first_ = 0;
    return false;
  }
  auto entry = entry_of(damaged_.empty() ? gap : *damaged_.begin());
  const bool is_whole = is_restored(entry);
  // The order to give up is out of date if we no longer wait for its first block.
  if (given_up_ && given_up_->heights.first != wanted_.first) given_up_.reset();
  // If a part of the gap was fetched before the blocks that are given up, it becomes a short
  // segment now, and the next call drops the rest. Of a damaged segment, that part is dropped
  // too.
  const bool drops = given_up_ && (!entry.is_gap() || wanted_.first == entry.first);
  if (!is_whole && !given_up_) return false;
  // The blocks and their batches are about to leave the stores. As in `add_segment`, we wait
  // while the executor or agreement can still need them.
  if (has_deferred(drops ? entry.cut : restored_.cut)) return false;
  if (finalized_height() <= (drops ? entry.last : restored_.last)) return false;
  const auto no_backup = archive_.lock(LOCK_EX | LOCK_NB);
  if (!no_backup) return false;
  restored_first_ = 0;
  if (drops) {
    drop(entry, *given_up_);
    given_up_.reset();
  } else {
    std::optional<segment> rest;
    if (restored_.last < entry.last)
      rest = {restored_.last + 1, entry.last, restored_.cut, entry.cut};
    entry.last = restored_.last;
    entry.cut = restored_.cut;
    write(entry, {}, rest ? &*rest : nullptr);
    if (rest) is_restored(*rest); // so that fetching goes on at once
  }
  // If only the first part of a damaged segment was dropped, its rest is known under the same
  // last height, and is still damaged.
  if (!drops || !known_.contains(entry.last)) damaged_.erase(entry.last);
  to_check_.erase(entry.last);
  return true;
}

/// S41.6: replaces `missing`, or its first part, by an entry that is given up. All live records
/// of these blocks and their batches are deleted, too. The node counts the blocks as lacking
/// from now on, so a record that stayed would escape all later erasures.
void archiver::drop(const segment& missing, const given_up_blocks& lost) {
  // If the file system of the archive is not mounted, its segments only seem to be lost. This
  // fails then, before we throw their keys away.
  prepare();
  segment entry{missing.first, missing.last, missing.cut_before, missing.cut};
  // An entry without an object is given up if it has a time, and is the gap otherwise.
  entry.checked_ms = now_ms_;
  std::optional<segment> rest;
  if (lost.heights.last < missing.last) {
    const auto is_within = [](const auto& lower, const auto& upper) {
      return std::ranges::all_of(
          lower, [&](const lane_tip& tip) { return tip.seq <= seq_in(upper, tip.lane); });
    };
    if (!is_within(missing.cut_before, lost.cut) || !is_within(lost.cut, missing.cut)) {
      given_up_.reset();
      wanted_ = {}; // so that the order comes again
      fail(errc::conflict, "a peer has named a false cut for the end of the lost history");
    }
    entry.last = lost.heights.last;
    entry.cut = lost.cut;
    rest = {entry.last + 1, missing.last, entry.cut, missing.cut};
    // The rest must remain a damaged segment, so that it is fetched. But the key of the old
    // object must go, because that object also has the dropped blocks. So the rest gets a new
    // name and key, for an object that is never written.
    if (missing.has_object()) encrypt_segment({{bytes{0}, {}}}, *rest);
  }
  const auto no_fetched_blocks = ledger_.catalogue.lock_for_restoring();
  or_fail(batches_.empty_journal());
  std::vector<batch_store::copied_batch> live;
  for (const auto& tip : entry.cut)
    batches_.walk_live(tip.lane, seq_in(entry.cut_before, tip.lane), tip.seq,
                       [&](const lane_tip& each, bytes_view value) {
                         live.push_back({each, checksum_of(value)});
                         return true;
                       });
  if (!live.empty()) batches_.prune(live, /*is_erasure=*/true);
  or_fail(env_.write([&](write_transaction& tx) {
    const auto end = height_key(entry.last + 1);
    for (const auto in : {blocks, kept}) {
      cursor at(tx, in);
      for (bool more = at.seek(height_key(entry.first)); more && order_of(at.key(), end) < 0;
           more = at.next())
        // In `kept`, only the executions go. The log still needs the other records there.
        if (in == blocks || block_part{at.key().back()} == block_part::execution) at.erase();
    }
    if (rest) put_log_edge(tx, entry.last, lost.log_edge);
    put_segment(tx, entry);
    if (rest) put_segment(tx, *rest);
    if (missing.has_object()) tx.put(discarded, as_bytes(missing.name), {});
    tx.note_erased();
  }));
  archive_.clear_cache();
  known_.erase(missing.last);
  if (rest && rest->has_object()) known_[rest->last] = {rest->name, 0, rest->first};
  to_move_.erase(missing.last);
  // The present round of updates may include the dropped segment, so a new round must begin.
  to_update_.clear();
  dropped_.insert({entry.first, entry.last});
  wanted_ = {};
}

/// Writes the object and reads it back, because it is about to become the node's only copy.
void archiver::upload(const std::string& name, bytes_view object) {
  if (!archive_.location.is_bucket()) {
    const auto directory =
        archive_.remote ? archive_.location.url : archive_.directory.string();
    if (std::filesystem::space(directory).available < object.size() + spare_disk_bytes)
      fail(errc::storage, directory + " has no room for another segment");
  }
  auto& store = archive_.remote ? *archive_.remote : *archive_.local;
  or_fail(store.put(name, object));
  if (as_text(or_fail(store.get(name, object.size()))) != as_text(object))
    fail(errc::storage, "the archive returns " + name + " with other content than it has got");
}

/// Writes a version of a segment, and deletes the live records that it has. README.md,
/// "Writing", says what a crash after each step leaves. `entry` has no name if it is new.
/// `present`: the records of its present object. `rest_of_gap`: what remains of the gap, if
/// `entry` is its start.
void archiver::write(segment entry, segment_records present, const segment* rest_of_gap) {
  prepare();
  const auto old_name = entry.name;
  archive_.is_writing = true;
  segment_draft draft(env_, archive_, batches_, entry, std::move(present),
                      settings_.kept_table);
  if (draft.is_changed()) {
    const auto object = encrypt_segment(draft.records(), entry);
    entry.checked_ms = now_ms_;
    // The new name counts as discarded until the catalogue has it. So after a crash in between,
    // the object is removed.
    or_fail(env_.write([&](auto& tx) { tx.put(discarded, as_bytes(entry.name), {}); }));
    upload(entry.name, object);
    or_fail(env_.write([&](write_transaction& tx) {
      put_segment(tx, entry);
      if (rest_of_gap) put_segment(tx, *rest_of_gap);
      tx.erase(discarded, as_bytes(entry.name));
      if (old_name.empty()) return;
      tx.put(discarded, as_bytes(old_name), {});
      tx.note_erased(); // the old key
    }));
    known_[entry.last] = {entry.name, object.size(), entry.first};
    to_move_.erase(entry.last);
    if (!old_name.empty()) archive_.clear_cache();
  } else {
    or_fail(env_.sync()); // an earlier process may have ended before the entry was on disk
  }
  draft.prune();
}

/// Removes one object that the catalogue does not name. The ledger is synced first: otherwise a
/// power loss could bring back an entry whose object is gone.
bool archiver::remove_discarded() {
  const auto name = or_fail(env_.read([](const read_transaction& tx) {
    cursor at(tx, discarded);
    return at.seek({}) ? std::string(as_text(at.key())) : std::string();
  }));
  if (name.empty()) return false;
  prepare();
  or_fail(env_.sync());
  or_fail(archive_.local->remove(name));
  if (archive_.remote) or_fail(archive_.remote->remove(name));
  or_fail(env_.write([&](write_transaction& tx) { tx.erase(discarded, as_bytes(name)); }));
  // If an earlier step has failed, this does not count as work. Each failed upload of
  // `update_outdated` leaves a name here, so the caller would never take its idle pause.
  return problem_.empty();
}

/// Moves one segment from the data directory to `remote`. Segments are left there by the
/// restore of a backup, or from the time before `remote` was configured.
bool archiver::move_local() {
  if (to_move_.empty()) return false;
  prepare();
  // If `remote` is the local directory itself, a move would remove the only copy.
  if (!archive_.location.is_bucket()
      && std::filesystem::equivalent(archive_.location.url, archive_.directory)) {
    to_move_.clear();
    return false;
  }
  const auto entry = entry_of(*to_move_.begin());
  if (!damaged_.contains(entry.last)) { // otherwise the next survey finds it again
    upload(entry.name, verified_object(entry));
    or_fail(archive_.local->remove(entry.name));
  }
  to_move_.erase(entry.last);
  return true;
}

// --- erasing

/// For blocks and then for each lane, it finds the next live record within the archived range,
/// notes the segment, and continues after that segment.
std::set<block_height> archiver::outdated_segments(const ledger& chain,
                                                   const batch_store& batches) {
  std::set<block_height> found;
  const auto newest = or_fail(chain.files().file.read([&](const read_transaction& tx) {
    cursor at(tx, blocks);
    const auto end = archived_height(tx);
    for (block_height next = 1; next <= end && at.seek(height_key(next));) {
      const auto entry = segment_at(tx, field_reader{at.key()}.integer<block_height>());
      if (!entry) break;
      if (entry->has_object()) found.insert(entry->last);
      next = entry->last + 1;
    }
    return segment_at(tx, end).value_or(segment());
  }));
  for (const auto& tip : newest.cut)
    for (std::uint64_t after_seq = 0;;) {
      std::uint64_t seq = 0;
      batches.walk_live(tip.lane, after_seq, tip.seq, [&](const lane_tip& live, bytes_view) {
        seq = live.seq;
        return false;
      });
      if (seq == 0) break;
      const auto entry = or_fail(chain.files().file.read(
          [&](const read_transaction& tx) { return segment_with(tx, tip.lane, seq).value(); }));
      if (entry.has_object()) found.insert(entry.last);
      after_seq = seq_in(entry.cut, tip.lane);
    }
  return found;
}

/// Writes one outdated segment anew. It works in rounds: a round begins with the newest ticket
/// and the segments that are outdated then, and the ticket is fulfilled when all of these are
/// written. So further erasures cannot put it off for ever.
bool archiver::update_outdated() {
  if (to_update_.empty()) {
    updating_ = requested_;
    auto outdated = outdated_segments(ledger_, batches_);
    if (outdated.empty()) updated_ = updating_;
    // Equal tickets mean that nobody waits for an update. See `max_waiting_updates`.
    const bool waits_for_round = updating_ == updated_ && outdated.size() < max_waiting_updates
                                 && or_fail(ledger_.erasures.rows_to_erase()) > 0;
    if (outdated.empty() || waits_for_round) return false;
    to_update_ = std::move(outdated);
  }
  const auto next = std::ranges::find_if(to_update_, [&](block_height each) {
    return known_.contains(each) && !damaged_.contains(each);
  });
  if (next == to_update_.end()) {
    // The remaining segments cannot be read, so this ticket is not fulfilled. We end the round
    // all the same, so that later erasures reach the other segments.
    to_update_.clear();
    return false;
  }
  const auto last = *next;
  const auto no_backup = archive_.lock(LOCK_EX | LOCK_NB);
  if (!no_backup) return false;
  prepare();
  const auto entry = entry_of(last);
  write(entry, decrypt_segment(entry, verified_object(entry)));
  to_update_.erase(last);
  if (to_update_.empty()) updated_ = updating_;
  return true;
}

result<bool> archiver::is_current(const ledger& chain, const batch_store& batches) {
  // A draft can have data that was erased after it was copied, and a new segment counts as
  // outdated only once the catalogue has it. So we test `is_writing` first. In the other order,
  // such a draft could end between the two tests. A draft that begins after the first test has
  // all erasures until now.
  return environment::guarded([&] {
    return !chain.files().old.is_writing && outdated_segments(chain, batches).empty();
  });
}

// --- checking

void archiver::set_checked(segment entry, std::int64_t at_ms) {
  if (entry.checked_ms == at_ms) return;
  entry.checked_ms = at_ms;
  or_fail(env_.write([&](write_transaction& tx) { put_segment(tx, entry); }));
}

/// Downloads the object and verifies all its chunks. Any failure other than unavailable marks
/// the segment as damaged, also in the catalogue, so that its blocks are fetched.
bytes archiver::verified_object(const segment& entry) {
  std::int64_t read_bytes = 0;
  auto object = environment::guarded([&] {
    auto stored = archive_.download(entry);
    read_bytes = std::ssize(stored);
    decrypt_segment(entry, stored);
    return stored;
  });
  if (object) {
    damaged_.erase(entry.last);
  } else if (object.error().code != errc::unavailable) {
    damaged_.insert(entry.last);
    next_recheck_ms_ =
        std::max(next_recheck_ms_, now_ms_ + recheck_ms) + read_bytes / rechecked_bytes_per_ms;
    set_checked(entry, /*at_ms=*/0); // 0 marks it as damaged
  }
  return or_fail(std::move(object));
}

bool archiver::check_next() {
  for (const auto last : archive_.take_suspects())
    if (known_.contains(last) && !damaged_.contains(last)) to_check_.insert(last);
  if (to_check_.empty() && now_ms_ >= next_recheck_ms_) to_check_ = damaged_;
  if (to_check_.empty()) return false;
  const auto entry = entry_of(*to_check_.begin());
  const auto read = environment::guarded([&] { verified_object(entry); });
  if (read) set_checked(entry, now_ms_);
  // An outage says nothing about the segment, so we check it again later. Damage is a result of
  // the check, which `status` reports, and not a failure of this step.
  if (read || read.error().code != errc::unavailable) to_check_.erase(entry.last);
  if (!read && read.error().code != errc::damaged) throw failure{read.error()};
  return true;
}

} // namespace tallymesh::storage
