#include "tools/sync/debezium/repeats.hpp"

namespace tallymesh::tally::sync::debezium {

namespace {

using event_kind = event::kind;

std::uint64_t combined(std::initializer_list<std::uint64_t> numbers) {
  return std::hash<std::string_view>()(
      {reinterpret_cast<const char*>(numbers.begin()), numbers.size() * sizeof(std::uint64_t)});
}

} // namespace

repeat_filter::digests repeat_filter::digests_of(const record& received, const event& content) {
  const auto& position = content.position;
  // PostgreSQL's connector can name another last commit when it repeats a change.
  const bool has_file = content.table && content.table->family == database_family::mysql;
  digests hashes{short_digest(content.key)};
  hashes.change = combined({position.log, has_file ? position.major : 0, position.minor,
                            position.row, content.is_in_log() ? 0 : position.time_ms,
                            static_cast<std::uint64_t>(content.type), hashes.key,
                            short_digest(content.after)});
  if (const auto number = content.is_in_log() ? position.order : received.written_ms)
    hashes.instance = combined({hashes.change, number});
  return hashes;
}

void repeat_filter::remember(const digests& hashes) {
  seen_.insert(hashes.change);
  if (hashes.instance != 0) seen_.insert(hashes.instance);
  latest_[hashes.key] = hashes.change;
}

/// It prefers the start of a place, because the changes within one need each other's digests.
void repeat_filter::forget_if_full(const partition_progress& read, const event& content) {
  const bool begins_place =
      !content.is_in_log() || compare_places(content.position, read.last_change) > 0;
  if (seen_.size() < (begins_place ? 2 : 8) * capacity_) return;
  seen_.clear();
  latest_.clear();
  floor_ = read.last_change;
}

void repeat_filter::recall(const partition_progress& read, const record& received,
                           const event& content) {
  if (content.type > event_kind::tombstone || content.is_untested()) return;
  if (seen_.size() >= 8 * capacity_) *this = {capacity_, read.last_change};
  remember(digests_of(received, content));
  if (content.type == event_kind::remove && received.offset + 1 == read.next_offset)
    deleted_key_ = short_digest(content.key);
  if (received.offset == 0) recalled_from_ = source_position();
  if (!content.is_in_log()) return;
  const auto& position = content.position;
  const bool is_in_last_log =
      position.log == read.last_change.log && position.time_ms >= read.log_since_ms;
  if (!is_in_last_log) return recalled_from_.reset();
  if (!recalled_from_) recalled_from_ = position;
  // The records can end with repeats that stop short of the last change.
  if (compare_places(position, read.last_change) == 0) floor_ = *recalled_from_;
}

novelty repeat_filter::judge(partition_progress& read, const record& received,
                             const event& content) {
  auto found = novelty::fresh;
  if (content.type > event_kind::unreadable) {
    found = novelty::no_change;
  } else if (content.is_untested()) {
    found = novelty::doubtful;
  } else if (content.type != event_kind::unreadable && content.type != event_kind::truncate) {
    forget_if_full(read, content);
    const auto hashes = digests_of(received, content);
    found = content.is_in_log()                ? judge_change(read, content, hashes)
            : content.type == event_kind::read ? judge_row(read, received, content, hashes)
            : content.key.empty()              ? novelty::no_change
                                               : judge_tombstone(read, received, hashes);
    if (found == novelty::no_change) seen_.insert(hashes.instance);
    if (found < novelty::repeat) {
      remember(hashes);
      if (content.is_in_log()) read.follows_snapshot = false;
      if (content.snapshot >= event::snapshot_part::full) read.follows_snapshot = true;
    }
  }
  read.follows_delete = content.type == event_kind::remove;
  if (read.follows_delete) deleted_key_ = short_digest(content.key);
  read.next_offset = received.offset + 1;
  read.written_ms = std::max(read.written_ms, received.written_ms);
  if (found == novelty::repeat) ++read.skipped;
  return found;
}

novelty repeat_filter::judge_change(partition_progress& read, const event& change,
                                    const digests& hashes) {
  const auto& position = change.position;
  auto& last = read.last_change;
  const auto places = compare_places(position, last);
  const bool is_later = position.time_ms > last.time_ms;
  const bool is_comparable = (position.log == last.log || last == source_position())
                             && (is_later || position.time_ms >= read.log_since_ms);
  // A connector that has just got transaction metadata also numbers its repeats.
  const bool is_next = places > 0 || is_later || position.row > last.row
                       || (last.order > 0 && position.order > last.order);
  if (is_comparable && places >= 0 && is_next) {
    advance(last, position);
    return novelty::fresh;
  }
  if (is_later) {
    read.log_since_ms = last.time_ms + 1;
    floor_ = last = position;
    return novelty::fresh_in_other_log;
  }

  const bool is_passed = is_comparable && (places < 0 || !change.can_share_position);
  if (seen_.contains(hashes.change)) {
    // One transaction can make the same change twice, but not twice in a row to one key.
    const auto latest = latest_.find(hashes.key);
    const bool is_same =
        !change.can_share_position || seen_.contains(hashes.instance)
        || (!change.key.empty() && latest != latest_.end() && latest->second == hashes.change);
    return is_passed || is_same ? novelty::repeat : novelty::doubtful;
  }
  if (is_comparable && compare_places(position, floor_) > 0) // so it has never been here
    return is_passed ? novelty::doubtful : novelty::fresh;
  return is_passed ? novelty::repeat : novelty::doubtful;
}

/// A connector never resumes a snapshot, but takes a new one. So only a batch that is written
/// twice repeats a row, and its records keep their time of writing.
novelty repeat_filter::judge_row(const partition_progress& read, const record& received,
                                 const event& row, const digests& hashes) const {
  const bool is_written_earlier = received.written_ms < read.written_ms;
  // Without a key, equal rows can follow each other.
  if (seen_.contains(hashes.instance) && (is_written_earlier || !row.key.empty()))
    return novelty::repeat;
  const bool is_overtaken = row.snapshot >= event::snapshot_part::full && !read.follows_snapshot
                            && row.position.time_ms <= read.snapshot.time_ms;
  if (is_overtaken && seen_.contains(hashes.change)) return novelty::repeat;
  return is_overtaken || is_written_earlier ? novelty::doubtful : novelty::fresh;
}

/// K5. It stands for a delete that compaction has removed, or that was never written.
novelty repeat_filter::judge_tombstone(const partition_progress& read, const record& received,
                                       const digests& hashes) const {
  if (read.follows_delete && !deleted_key_) return novelty::doubtful;
  if (read.follows_delete && deleted_key_ == hashes.key) return novelty::no_change;
  if (seen_.contains(hashes.instance)) return novelty::repeat;
  return received.written_ms < read.written_ms ? novelty::doubtful : novelty::fresh;
}

} // namespace tallymesh::tally::sync::debezium
