#include "tools/sync/debezium/repeats.hpp"

namespace tallymesh::tally::sync::debezium {

namespace {

using event_kind = event::kind;

std::uint64_t combined(std::initializer_list<std::uint64_t> numbers) {
  return std::hash<std::string_view>()(
      {reinterpret_cast<const char*>(numbers.begin()), numbers.size() * sizeof(std::uint64_t)});
}

bool is_of_mysql(const event& content) {
  return content.table && content.table->family == database_family::mysql;
}

/// Whether the position is in the log of the partition's last change, so that the two can be
/// compared. A restored database keeps the name of its log. So the commit must also not be
/// older than `log_since_ms`.
bool is_in_last_log(const partition_progress& read, const source_position& position) {
  return (position.log == read.last_change.log || read.last_change == source_position())
         && (position.time_ms > read.last_change.time_ms
             || position.time_ms >= read.log_since_ms);
}

/// Whether a position at the place of `last` comes after it. The number in the transaction
/// counts only if `last` has one: a connector that has just got transaction metadata also
/// numbers its repeats, and they would look new.
bool is_next_in_place(const source_position& position, const source_position& last) {
  return position.row > last.row || (last.order > 0 && position.order > last.order);
}

/// Whether the partition has had all changes at its position.
bool is_passed(const partition_progress& read, const event& change) {
  const auto &position = change.position, &last = read.last_change;
  const auto places = compare_places(position, last);
  return is_in_last_log(read, position) && position.time_ms <= last.time_ms
         && (places < 0
             || (places == 0 && !change.can_share_position
                 && !is_next_in_place(position, last)));
}

} // namespace

repeat_filter::digests repeat_filter::digests_of(const record& received, const event& content) {
  const auto& position = content.position;
  // `major` counts only in MySQL, where it is the file. In PostgreSQL it is the last commit,
  // and the connector can name another one when it repeats a change.
  const bool has_file = is_of_mysql(content);
  digests hashes{short_digest(content.key)};
  const auto effect = combined(
      {static_cast<std::uint64_t>(content.type), hashes.key, short_digest(content.after)});
  // Only the second of a commit counts, because a repeat from MySQL can lack the milliseconds.
  const auto time = content.is_in_log() ? position.second() : position.time_ms;
  hashes.change = combined({position.log, has_file ? position.major : 0, position.minor,
                            position.row, time, effect});
  const auto made_at = content.made_ns != 0 ? content.made_ns : received.written_ms;
  if (const auto number = content.is_in_log() ? position.order : made_at)
    hashes.instance = combined({hashes.change, number});
  if (position.gtid.source != 0)
    hashes.global = combined({position.gtid.source, position.gtid.number, effect});
  if (has_file && content.is_in_log()) hashes.effect = combined({time, effect});
  return hashes;
}

void repeat_filter::remember(const partition_progress& read, const record& received,
                             const digests& hashes) {
  if (hashes.effect != 0) effects_.add(read, received.offset, hashes.effect);
  seen_.insert(hashes.change);
  if (hashes.instance != 0) seen_.insert(hashes.instance);
  if (hashes.global != 0) seen_.insert(hashes.global);
  latest_[hashes.key] = hashes.change;
}

/// Bounds the memory by dropping all digests, and notes from where the new ones are complete.
/// Records at one place, with one GTID, or of a snapshot at one time can be told apart only by
/// their digests. So it forgets between two such runs, and within one only at four times the
/// size.
void repeat_filter::forget_if_full(const partition_progress& read, const record& received,
                                   const event& content) {
  const auto& gtid = content.position.gtid;
  bool begins_place = false;
  if (content.is_in_log())
    begins_place = compare_places(content.position, read.last_change) > 0
                   && (gtid.source == 0 || gtid != read.last_change.gtid);
  else
    begins_place = received.written_ms > read.written_ms
                   && (content.made_ns == 0 || content.made_ns > last_made_ns_);
  // A record has about two digests in `seen_`: its change and its instance.
  if (seen_.size() < (begins_place ? 2 : 8) * capacity_) return;
  seen_.clear();
  latest_.clear();
  floor_ = read.last_change;
  first_whole_ms_ = read.written_ms + 1;
  first_whole_ns_ = last_made_ns_ + 1;
}

/// Remembers a record that an earlier reader has judged, and extends backwards what the digests
/// are known to cover. If the record has the offset 0, nothing precedes it, so they cover all.
void repeat_filter::recall(const partition_progress& read, const record& received,
                           const event& content) {
  if (content.is_marker_or_ignored() || content.type == event_kind::unreadable
      || content.is_untested())
    return;
  // At the limit of `forget_if_full`, we start over with this record.
  if (seen_.size() >= 8 * capacity_) *this = {capacity_, read};
  first_whole_ms_ =
      received.offset == 0 ? 0 : std::min(first_whole_ms_, received.written_ms + 1);
  if (seen_.empty()) first_whole_ns_ = received.offset == 0 ? 0 : content.made_ns + 1;
  last_made_ns_ = std::max(last_made_ns_, content.made_ns);
  if (received.offset == 0) effects_.cover_all();
  remember(read, received, digests_of(received, content));
  if (content.type == event_kind::remove && received.offset + 1 == read.next_offset)
    deleted_key_ = short_digest(content.key);
  if (received.offset == 0) recalled_from_ = source_position();
  if (!content.is_in_log()) return;
  const auto& position = content.position;
  new_transaction_ = read.is_rewound ? "" : content.transaction;
  if (!is_in_last_log(read, position)) return recalled_from_.reset();
  if (!recalled_from_) recalled_from_ = position;
  // The recalled records can end with repeats that stop short of the last change. The digests
  // would then lack the changes in between, so the floor is lowered only when they reach it.
  if (compare_places(position, read.last_change) == 0) floor_ = *recalled_from_;
}

/// Repeats come in the order of their originals, so we first read the page after the one of the
/// last search. Otherwise we go back page by page. We stop where the partition goes from a
/// lower position to a higher one without this change, because the original would be there. If
/// it is not found, the change is in doubt, and we search no more until a new one has come.
result<void> repeat_filter::search_earlier_records(const partition_progress& read,
                                                   const record& received, const event& content,
                                                   const change_reader& read_changes) {
  constexpr std::int64_t max_page_records = 10'000, max_searched_records = 10'000'000;
  if (!content.is_in_log() || content.type == event_kind::truncate || content.is_untested()
      || read.is_rewound || !is_passed(read, content))
    return {};
  const auto change_digest = digests_of(received, content).change;
  if (seen_.contains(change_digest) || looked_up_.contains(change_digest)) return {};

  // Whether the page has a lower place, a higher one, and a higher one after a lower one.
  bool has_lower = false, has_higher = false, has_step = false;
  const auto note = [&](const event& change) {
    if (!change.is_in_log()) return;
    looked_up_.insert(digests_of({}, change).change);
    const auto places = change.position.log == content.position.log
                            ? compare_places(change.position, content.position)
                            : std::strong_ordering::less;
    has_step = has_step || (has_lower && places > 0);
    has_lower = has_lower || places < 0;
    has_higher = has_higher || places > 0;
  };
  const auto read_page = [&](std::int64_t first, std::int64_t end) {
    looked_up_.clear();
    looked_up_end_ = end;
    has_lower = has_higher = has_step = false;
    return read_changes(std::max<std::int64_t>(first, 0), end, note);
  };
  const auto page = std::min<std::int64_t>(capacity_, max_page_records);
  if (!looked_up_.empty())
    TALLYMESH_CHECK(
        read_page(looked_up_end_, std::min(looked_up_end_ + page, received.offset)));
  bool precedes_higher = false;
  for (auto end = received.offset;
       !looked_up_.contains(change_digest) && received.offset - end < max_searched_records;
       end -= page) {
    TALLYMESH_TRY(const bool has_more, read_page(end - page, end));
    if (!has_more || has_step || (has_lower && precedes_higher)) break;
    precedes_higher = precedes_higher || has_higher;
  }
  return {};
}

novelty repeat_filter::judge(partition_progress& read, const record& received,
                             const event& content) {
  auto judged = novelty::fresh;
  if (content.is_marker_or_ignored()) {
    judged = novelty::no_change;
  } else if (content.is_untested()) {
    judged = novelty::doubtful;
  } else if (content.type != event_kind::unreadable && content.type != event_kind::truncate) {
    forget_if_full(read, received, content);
    const auto hashes = digests_of(received, content);
    const auto last_second = read.last_change.second();
    if (content.is_in_log())
      judged = judge_change(read, content, hashes);
    else if (content.type == event_kind::read)
      judged = judge_row(read, received, content, hashes);
    else if (content.key.empty())
      judged = novelty::no_change;
    else
      judged = judge_tombstone(read, received, hashes);
    if (const auto second = read.last_change.second(); second > last_second) {
      read.previous_second_offset =
          second == last_second + 1 ? read.last_second_offset : received.offset;
      read.last_second_offset = received.offset;
    }
    if (content.is_in_log()) {
      // A change in doubt is applied, and if it was a repeat, it has set its row back. The
      // later repeats must then be applied too, or the row would keep the old value.
      if (judged == novelty::repeat && read.is_rewound && !content.key.empty())
        judged = novelty::doubtful;
      if (must_be_applied(judged)) read.is_rewound = judged == novelty::doubtful;
      if (is_fresh(judged) && !looked_up_.empty()) looked_up_ = decltype(looked_up_)();
    }
    // A tombstone that follows its delete is not applied. We remember it all the same, because
    // a repeat of it that comes alone would look like a new delete.
    if (judged == novelty::no_change) seen_.insert(hashes.instance);
    if (must_be_applied(judged)) {
      remember(read, received, hashes);
      if (content.is_in_log()) read.follows_snapshot = false;
      if (content.is_of_full_snapshot()) read.follows_snapshot = true;
    }
  }
  read.follows_delete = content.type == event_kind::remove;
  if (read.follows_delete) deleted_key_ = short_digest(content.key);
  last_made_ns_ = std::max(last_made_ns_, content.made_ns);
  read.next_offset = received.offset + 1;
  read.written_ms = std::max(read.written_ms, received.written_ms);
  if (judged == novelty::repeat) ++read.skipped;
  return judged;
}

/// Whether a change of MySQL, which its place makes look new, could be a repeat from the log of
/// another server. Even with GTIDs switched on, a change can lack one: a connector that starts
/// again within a transaction has not read it.
bool repeat_filter::can_be_from_other_server(const source_position& last, const event& change,
                                             const digests& hashes) {
  const auto& position = change.position;
  const auto places = compare_places(position, last);
  if (position.gtid.source != 0 && last.gtid.source != 0) {
    if (places <= 0) return false;
    if (!is_new_by_gtid(last, position, hashes)) return true;
    new_transaction_ = change.transaction;
    return false;
  }
  // All changes of a compressed transaction have one place, so one proof covers them.
  const bool needs_proof =
      places > 0 || (places == 0 && !is_place_new_ && !seen_.contains(hashes.change));
  if (hashes.effect == 0 || !needs_proof) return false;
  is_place_new_ = is_new_by_effect(last, change, hashes);
  if (is_place_new_) new_transaction_ = change.transaction;
  return !is_place_new_;
}

/// For a change at a higher place than `last`, if both have a GTID.
bool repeat_filter::is_new_by_gtid(const source_position& last, const source_position& position,
                                   const digests& hashes) const {
  if (position.gtid != last.gtid)
    return position.time_ms > last.time_ms
           || (position.gtid.source == last.gtid.source
               && position.gtid.number > last.gtid.number);
  const bool is_numbered_next = last.order > 0 && position.order > last.order;
  const bool may_be_known = seen_.contains(hashes.global) || floor_.gtid == last.gtid;
  // A transaction is in one file.
  return position.major == last.major && (is_numbered_next || !may_be_known);
}

/// A repeat has the second and the effect of its original. So a change is new if it is later
/// than all others, or the digests cover its second and lack it; and then the rest of its
/// transaction is new too.
///
/// An application that gives a row the same values twice in a second writes exactly the events
/// that a fail-over would repeat. Nothing tells the two apart, so these are in doubt too.
bool repeat_filter::is_new_by_effect(const source_position& last, const event& change,
                                     const digests& hashes) const {
  const auto second = change.position.second();
  const bool continues = !change.transaction.empty() && change.transaction == new_transaction_
                         && change.position.order > last.order;
  return second > last.second() || continues || effects_.lacks(hashes.effect, second);
}

/// For a change with a position in the log. It is in doubt if it can be a repeat from another
/// server of MySQL. Otherwise there are four cases:
///
/// - It comes after the last change, in the same log. It is new.
/// - It was committed later, but its position does not follow. It is new, in another log.
/// - The partition has passed its position. It is a repeat if we have its original.
/// - Otherwise it shares the last position, or cannot be compared. An equal change can then be
///   a second one, and a change without an equal is new only if the digests cover its place.
novelty repeat_filter::judge_change(partition_progress& read, const event& change,
                                    const digests& hashes) {
  const auto& position = change.position;
  auto& last = read.last_change;
  const auto places = compare_places(position, last);
  const bool is_later = position.time_ms > last.time_ms;
  const bool is_comparable = is_in_last_log(read, position);
  if (can_be_from_other_server(last, change, hashes)) return novelty::doubtful;
  const bool is_next = places > 0 || is_later || is_next_in_place(position, last);
  if (is_comparable && places >= 0 && is_next) {
    advance(last, position);
    return novelty::fresh;
  }
  if (is_later) {
    read.log_since_ms = last.time_ms + 1;
    last = position;
    floor_ = position;
    floor_.gtid = {}; // the digests have its transaction from the start
    return novelty::fresh_in_other_log;
  }

  if (is_passed(read, change))
    return seen_.contains(hashes.change) || looked_up_.contains(hashes.change)
               ? novelty::repeat
               : novelty::doubtful;
  if (seen_.contains(hashes.change)) {
    // One transaction can make the same change twice, but not twice in a row to one key.
    const auto latest = latest_.find(hashes.key);
    const bool is_same =
        !change.can_share_position || seen_.contains(hashes.instance)
        || (!change.key.empty() && latest != latest_.end() && latest->second == hashes.change);
    return is_same ? novelty::repeat : novelty::doubtful;
  }
  const bool has_never_been_here = is_comparable && compare_places(position, floor_) > 0;
  return has_never_been_here ? novelty::fresh : novelty::doubtful;
}

/// A connector never resumes a snapshot, but takes a new one. So only a batch that is written
/// twice repeats a row. Its records keep their time of writing, unless the broker sets that
/// (LogAppendTime), and the time at which they were made, if they have one.
novelty repeat_filter::judge_row(const partition_progress& read, const record& received,
                                 const event& row, const digests& hashes) const {
  const bool is_written_earlier = received.written_ms < read.written_ms;
  // Without a key, equal rows can follow each other within one tick of the connector's clock.
  if (seen_.contains(hashes.instance))
    return is_written_earlier || !row.key.empty() ? novelty::repeat : novelty::doubtful;
  // The row belongs to a snapshot that we know, but a change of the log has come since. If we
  // applied it now, it could set that change back.
  const bool is_overtaken = row.is_of_full_snapshot() && !read.follows_snapshot
                            && row.position.time_ms <= read.snapshot.time_ms;
  if (is_overtaken && seen_.contains(hashes.change)) return novelty::repeat;
  // Without a key, a second copy would double the row. That the digests lack it proves nothing
  // if they do not reach back to its time. Without `made_ns`, a copy can also have a new time
  // of writing, so any equal row can be its original.
  const bool may_be_copy =
      row.key.empty()
      && (received.written_ms < first_whole_ms_ || row.made_ns < first_whole_ns_
          || (row.made_ns == 0 && seen_.contains(hashes.change)));
  return is_overtaken || is_written_earlier || may_be_copy ? novelty::doubtful : novelty::fresh;
}

/// K5. A tombstone normally follows the delete of its key, and then changes nothing. One that
/// comes alone stands for a delete that compaction has removed, or that was never written.
novelty repeat_filter::judge_tombstone(const partition_progress& read, const record& received,
                                       const digests& hashes) const {
  // It follows a delete that we could not recall, so we cannot compare their keys.
  if (read.follows_delete && !deleted_key_) return novelty::doubtful;
  if (read.follows_delete && deleted_key_ == hashes.key) return novelty::no_change;
  if (seen_.contains(hashes.instance)) return novelty::repeat;
  return received.written_ms < read.written_ms ? novelty::doubtful : novelty::fresh;
}

} // namespace tallymesh::tally::sync::debezium
