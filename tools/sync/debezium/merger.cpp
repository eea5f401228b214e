#include "tools/sync/debezium/merger.hpp"

namespace tallymesh::tally::sync::debezium {

namespace {

using event_kind = event::kind;

/// A record reaches its broker within this time, unless something has failed.
constexpr std::uint64_t transit_ms = 1'000;
/// K4: for the rest of a transaction, after the producer has gone on with others.
constexpr std::uint64_t incomplete_timeout_ms = 20'000;
/// K4: records of so long can be on their way together, while a broker is down. It is the
/// default of the Java producer's delivery.timeout.ms.
constexpr std::uint64_t outage_ms = 120'000;
/// A producer that has crashed needs longer than this to start again. So to tell its attempts
/// apart, it is enough to count events in steps of this time.
constexpr std::uint64_t restart_ms = 250;
constexpr std::size_t max_queued_markers = 200'000;
/// K2: for all partitions together.
constexpr std::size_t max_remembered_records = 200'000;

/// K5. A changed key comes as two events, its *halves*: the delete of the old key and the
/// create of the new one. A header of each names the key of the other. Converters write headers
/// in their own ways, so only values of one kind are compared.
bool names_key_of(const event& half, const event& other) {
  const auto* named = half.other_key.if_object();
  return named == nullptr || std::ranges::all_of(*named, [&](const auto& column) {
           const auto* content = member(other.own_key, column.key());
           return content == nullptr || content->kind() != column.value().kind()
                  || *content == column.value();
         });
}

/// The decoder gives a create an odd `position.row`, and the delete of the same row the even
/// number below it. So two halves have the same `row / 2`.
bool are_halves(const event& removal, const event& creation) {
  const auto &old_side = removal.position, &new_side = creation.position;
  if (removal.type != event_kind::remove || creation.type != event_kind::create
      || !removal.changes_key || !creation.changes_key
      || compare_places(old_side, new_side) != 0 || old_side.row / 2 != new_side.row / 2)
    return false;
  // Where several changes can share a position, the halves of different rows look alike. Their
  // numbers in the transaction, or else their headers, must then show that they belong
  // together.
  return !removal.can_share_position
         || (old_side.order > 0 && old_side.order + 1 == new_side.order)
         || (names_key_of(removal, creation) && names_key_of(creation, removal));
}

bool is_same_truncate(const source_position& left, const source_position& right) {
  return left.log == right.log && left.time_ms == right.time_ms
         && compare_places(left, right) == 0;
}

} // namespace

merger::merger(std::vector<std::string> collections,
               std::span<const partition_start> partitions) {
  for (auto& collection : collections)
    tables_.push_back({std::move(collection)});

  for (const auto& start : partitions) {
    const auto& progress = start.progress;
    auto& partition = partitions_.emplace_back(
        partition_state{start.table,
                        progress,
                        progress,
                        {max_remembered_records / partitions.size(), progress}});
    // K3: if the chain has only a part of some transaction, reading begins at the first record
    // of that part. `add` then only counts the records up to `next_offset`.
    partition.read.open_offsets = 0;
    partition.is_recounting = progress.open_offsets > 0;
    if (partition.is_recounting) partition.first_open_offset = progress.start_offset();
    has_markers_ = has_markers_ || start.table == markers;
    if (start.table == markers) continue;
    auto& table = tables_[start.table];
    table.has_events = table.has_events || progress.written_ms > 0;
    table.snapshot = std::max(table.snapshot, progress.snapshot);
    table.has_shards = table.has_shards || progress.has_shards;
    if (progress.origin != 0) table.origin = progress.origin;
    if (is_after(progress.last_truncate, table.last_truncate))
      table.last_truncate = progress.last_truncate;
  }
}

// --- Records

/// Of a table's partition it wants one event, or two if the first is the delete of a changed
/// key, whose create can be next. Markers are read ahead: to the end of a transaction, while
/// one is open, and otherwise a little beyond the merged events.
bool merger::wants(std::size_t partition) const {
  const auto& state = partitions_[partition];
  const auto& events = state.events;
  if (state.table != markers)
    return events.empty()
           || (events.size() == 1 && events.front().content.changes_key
               && events.front().content.type == event_kind::remove);
  const auto& queue = state.marker_queue;
  if (queue.size() >= max_queued_markers) return false;
  return queue.empty() || !queue.back().is_end || !open_.empty()
         || queue.back().written_ms <= stream_ms_ + window_ms;
}

bool merger::knows_next(std::size_t partition) const {
  const auto& state = partitions_[partition];
  return state.table == markers || state.is_at_end || !wants(partition);
}

void merger::recall(std::size_t partition, const record& received, const event& decoded) {
  auto& state = partitions_[partition];
  state.repeats.recall(state.read, received, decoded);
  if (decoded.type == event_kind::truncate)
    remember_truncate(tables_[state.table], decoded.position);
}

result<void> merger::search_earlier_records(std::size_t partition, const record& received,
                                            const event& decoded,
                                            const change_reader& read_changes) {
  auto& state = partitions_[partition];
  if (state.table == markers || received.offset < state.read.next_offset) return {};
  return state.repeats.search_earlier_records(state.read, received, decoded, read_changes);
}

void merger::add(std::size_t partition, const record& received, event decoded) {
  auto& state = partitions_[partition];
  state.is_at_end = false;
  state.is_recounting = state.is_recounting && received.offset < state.read.next_offset;
  if (state.table == markers)
    add_marker(state, received, decoded);
  else if (state.is_recounting)
    recount(state, received, decoded);
  else
    add_change(state, received, std::move(decoded));
}

void merger::reach_end(std::size_t partition, std::int64_t offset) {
  partitions_[partition].is_at_end = true;
  partitions_[partition].is_recounting = false;
  partitions_[partition].read.next_offset = offset;
}

/// The reader needs some time to reach new ends. So we also keep the last ones that it has
/// reached, and the time that these have settled stays settled meanwhile.
void merger::note_ends(std::vector<std::int64_t> offsets, std::uint64_t now_ms) {
  if (has_read(known_ends_[1])) known_ends_[0] = std::move(known_ends_[1]);
  known_ends_[1] = {std::move(offsets), now_ms};
}

void merger::add_marker(partition_state& partition, const record& received,
                        const event& marker) {
  partition.read.next_offset = received.offset + 1;
  if (marker.type != event_kind::begin && marker.type != event_kind::end) return;
  partition.read.written_ms = std::max(partition.read.written_ms, received.written_ms);
  auto& transaction = transactions_[marker.transaction];
  transaction.written_ms = std::max(transaction.written_ms, received.written_ms);
  transaction.commit_ms = std::max(transaction.commit_ms, marker.position.time_ms);
  const bool is_end = marker.type == event_kind::end;
  if (is_end) {
    std::uint64_t count = 0;
    for (const auto& [collection, events] : marker.counts)
      for (std::size_t table = 0; table < tables_.size(); ++table)
        if (const auto& name = tables_[table].collection;
            collection == name || collection.ends_with("." + name)) {
          count += events;
          transaction.tables.insert(table);
        }
    transaction.ends[received.written_ms] = count;
    transaction.expected = std::max(transaction.expected.value_or(0), count);
  } else {
    transaction.begins.insert(received.written_ms);
  }
  // After a crash, the producer writes the markers of old transactions again. They are counted
  // above, but are not queued, because they could fill the queue.
  if (marker.position.time_ms + window_ms < partition.commit_ms) return;
  partition.commit_ms = std::max(partition.commit_ms, marker.position.time_ms);
  partition.marker_queue.push_back({marker.transaction, is_end, received.offset,
                                    received.written_ms, marker.position.time_ms});
  pass_markers(partition);
}

/// K2: queues the event, unless it is proven to be a repeat or changes nothing. A repeat still
/// counts for its transaction, because the end marker of that attempt counts it too.
void merger::add_change(partition_state& partition, const record& received, event change) {
  const auto last = partition.read.last_change;
  const auto found = partition.repeats.judge(partition.read, received, change);
  if (found == novelty::fresh_in_other_log) report_other_log(partition, last);
  count_event(change, received.written_ms);
  if (must_be_applied(found))
    partition.events.push_back(
        {std::move(change), received.written_ms, partition.read, found == novelty::doubtful});
}

/// K6. A partition has noticed that the log has gone back or is another one, as after a
/// restore. A table that gets no further event can have lost changes just as well, so the first
/// partition that notices it reports all tables.
///
/// A quiet partition notices the same restore much later, and should then report only its own
/// table. We take it for the same one if another partition has left the log of `last` too, and
/// our new change is in the log that this partition is in now.
void merger::report_other_log(const partition_state& partition, const source_position& last) {
  const auto leaves_log = [](const source_position& from, const source_position& to) {
    return to.time_ms > from.time_ms && (to.log != from.log || compare_places(to, from) < 0);
  };
  const auto has_reported = [&](const partition_state& other) {
    const auto& position = other.read.last_change;
    return &other != &partition && other.read.log_since_ms != 0 && leaves_log(last, position)
           && !leaves_log(position, partition.read.last_change);
  };
  const bool concerns_all =
      !tables_[partition.table].has_shards && std::ranges::none_of(partitions_, has_reported);
  for (std::size_t table = 0; table < tables_.size(); ++table)
    if (concerns_all || table == partition.table)
      raise_doubt(table, "the log of its database has changed or gone back, as after a "
                         "fail-over or a restore");
}

void merger::count_event(const event& change, std::uint64_t written_ms) {
  if (!has_markers_ || change.transaction.empty()) return;
  auto& transaction = transactions_[change.transaction];
  transaction.commit_ms = std::max(transaction.commit_ms, change.position.time_ms);
  transaction.written_ms = std::max(transaction.written_ms, written_ms);
  ++transaction.events[written_ms - written_ms % restart_ms];
}

/// K3: for a record of a transaction of which the chain has a part. It is not yielded again,
/// but it must be counted, or the transaction would never have all its events.
void merger::recount(partition_state& partition, const record& received, const event& change) {
  count_event(change, received.written_ms);
  partition.repeats.recall(partition.read, received, change);
  if (change.type == event_kind::tombstone) return;
  queued_event taken{change, received.written_ms, partition.read};
  // The first reader did not count repeats as merged, so we must not either. A repeated change
  // does not come after the last one that we have counted. A repeated TRUNCATE loses its
  // transaction, as in `merge_truncate`.
  if (change.type == event_kind::truncate) { // its repeat can be in another partition
    auto& table = tables_[partition.table];
    if (is_recent_truncate(table, change.position))
      taken.content.transaction.clear();
    else
      remember_truncate(table, change.position);
  } else if (change.is_in_log()) {
    if (!is_after(change.position, partition.last_recounted)) return;
    advance(partition.last_recounted, change.position);
  }
  open_transaction(partition, taken);
}

void merger::raise_doubt(std::size_t table, std::string why) {
  doubts_.push_back({merged_event::kind::doubt, table, {.problem = std::move(why)}});
}

// --- Transactions

/// Whether each partition is read up to its end in `ends`, or has an event waiting. That the
/// reader has found no further record is no proof, because the broker may be unreachable.
bool merger::has_read(const known_ends& ends) const {
  for (std::size_t i = 0; i < ends.offsets.size(); ++i)
    if (partitions_[i].is_recounting
        || (wants(i) && partitions_[i].read.next_offset < ends.offsets[i]))
      return false;
  return true;
}

/// Whether all records that were written up to `written_ms` must have reached their brokers,
/// and each partition has given us these, or has an event waiting.
bool merger::is_settled_after(std::uint64_t written_ms) const {
  return std::ranges::any_of(known_ends_, [&](const known_ends& ends) {
    return ends.time_ms > written_ms + transit_ms && has_read(ends);
  });
}

/// K4: whether to stop waiting for the missing events of a transaction. A later transaction in
/// Kafka does not prove that they are lost. If the producer has crashed, some of the records
/// that were on their way together have arrived and others not, and it writes those when it
/// starts again. So we need a later transaction that was written more than `outage_ms` after
/// this one. If the queue of markers is full, we cannot read on to find one, and do without it.
bool merger::has_producer_passed(const transaction_state& transaction) const {
  const auto proves_it = [&](const queued_marker& marker) {
    return marker.commit_ms > transaction.commit_ms
           && marker.written_ms > transaction.written_ms + outage_ms
           && is_settled_after(marker.written_ms + incomplete_timeout_ms);
  };
  return is_settled_after(transaction.written_ms + incomplete_timeout_ms)
         && std::ranges::any_of(partitions_, [&](const partition_state& partition) {
              const auto& queue = partition.marker_queue;
              return queue.size() >= max_queued_markers || proves_it(partition.last_passed)
                     || std::any_of(queue.rbegin(), queue.rend(), proves_it);
            });
}

/// Whether one of the producer's attempts to write the transaction is here in full. A producer
/// that resumes within a transaction writes a new begin marker, and its end marker counts only
/// the events since. So we compare each end marker with the events that were written between
/// its begin marker and the next one. If no event precedes that attempt, it has the whole
/// transaction, and we compare with the events that are merged.
bool merger::has_whole_attempt(const transaction_state& transaction) {
  const auto& events = transaction.events;
  // The times in `events` are rounded down to steps of `restart_ms`, so the first events of an
  // attempt can seem to precede its begin marker.
  const auto first_event_after = [&](std::uint64_t begin_ms) {
    return events.lower_bound(begin_ms - std::min(begin_ms, 2 * restart_ms));
  };
  return std::ranges::any_of(transaction.ends, [&](const auto& end) {
    const auto& [end_ms, count] = end;
    const auto& begins = transaction.begins;
    const auto next_begin = begins.upper_bound(end_ms + restart_ms);
    auto first = next_begin == begins.begin() ? events.begin()
                                              : first_event_after(*std::prev(next_begin));
    if (first == events.begin()) return transaction.merged - transaction.copied_again >= count;
    const auto last =
        next_begin == begins.end() ? events.end() : first_event_after(*next_begin);
    std::uint64_t read = 0;
    for (; first != last; ++first)
      read += first->second;
    return read >= count;
  });
}

/// K3: whether no further event of the transaction is to be expected. If we cannot expect its
/// end marker, as for a table that was shared later, there is nothing to wait for.
bool merger::is_complete(const transaction_state& transaction) const {
  if (!transaction.has_marker || transaction.is_finished) return true;
  if (!transaction.expected) return false;
  if (has_whole_attempt(transaction)) {
    // If writing it took long, the producer may have started again meanwhile, and the marker of
    // that attempt can lag. So only a brief transaction ends at once.
    const bool is_brief = transaction.begins.size() == 1
                          && transaction.written_ms <= *transaction.begins.begin() + transit_ms;
    return is_brief || is_settled_after(transaction.written_ms);
  }
  if (transaction.merged < *transaction.expected) return false;
  // The count is reached, but no attempt is here in full, so further events may come. If the
  // producer had gone on before its crash, it has written them behind later events, where we
  // cannot see them. Waiting does not help then, so the time is shorter.
  const auto hides_repeats = [&](const partition_state& partition) {
    return !partition.events.empty() && !transaction.begins.empty()
           && partition.events.front().written_ms < *transaction.begins.rbegin();
  };
  const bool had_gone_on = std::ranges::any_of(partitions_, hides_repeats);
  return is_settled_after(transaction.written_ms
                          + (had_gone_on ? incomplete_timeout_ms : outage_ms));
}

/// K3, K4: closes the open transactions if all of them can end, and returns whether it has.
/// `has_earlier_event`: a partition has an event that must be merged first. The missing events
/// can be behind it, so no timeout applies.
bool merger::close_transactions(bool has_earlier_event) {
  const auto can_close = [&](const std::string& id) {
    const auto& transaction = transactions_.at(id);
    // If the producer has begun the transaction several times, `is_complete` relies on a
    // settled time. That says nothing about the records behind a waiting event.
    if (has_earlier_event && transaction.begins.size() > 1) return false;
    return is_complete(transaction) || (!has_earlier_event && has_producer_passed(transaction));
  };
  if (!std::ranges::all_of(open_, can_close)) return false;
  for (const auto& id : std::exchange(open_, {})) {
    auto& transaction = transactions_.at(id);
    if (!is_complete(transaction))
      for (const auto table : transaction.tables)
        raise_doubt(table, "Kafka lacks events of the transaction " + id);
    transaction.is_finished = transaction.is_finished || transaction.has_marker;
  }
  return true;
}

/// Whether the merged events are more than `window_ms` past a marker or transaction with these
/// times. The time of writing alone does not show that: after a crash, some partitions go on
/// with records that were written much later than those of the others.
bool merger::has_stream_passed(std::uint64_t written_ms, std::uint64_t commit_ms) const {
  return written_ms + window_ms < stream_ms_ && commit_ms + window_ms < stream_commit_ms_;
}

/// Drops the markers at the front of the queue that are no longer needed. The position of the
/// transaction topic stays at the first one that is left, so that a new merger reads it again.
void merger::pass_markers(partition_state& partition) {
  for (auto& queue = partition.marker_queue; !queue.empty(); queue.pop_front()) {
    const auto& marker = queue.front();
    if (open_.contains(marker.transaction)) return;
    const auto found = transactions_.find(marker.transaction);
    // Until the end marker is read, the number of events is unknown. The marker is then needed
    // until the first event is merged.
    const bool is_needed = found != transactions_.end() && !found->second.is_finished
                           && (found->second.merged < found->second.expected.value_or(1)
                               || found->second.begins.size() > 1);
    // Some producers do not give their markers the time of the commit, so the stream may never
    // seem to pass them. When the queue is full, only the time of writing counts.
    const auto commit_ms = queue.size() < max_queued_markers ? marker.commit_ms : 0;
    if (is_needed && !has_stream_passed(marker.written_ms, commit_ms)) return;
    partition.last_passed = marker;
  }
}

/// Bounds the memory: forgets the transactions that the stream has passed, and those that have
/// no event of our tables. It does so only when their number has doubled.
void merger::forget_transactions() {
  constexpr std::size_t min_growth = 1000;
  if (transactions_.size() < 2 * kept_transactions_ + min_growth) return;
  std::erase_if(transactions_, [&](const auto& entry) {
    const auto& [id, transaction] = entry;
    return !open_.contains(id)
           && (has_stream_passed(transaction.written_ms, transaction.commit_ms)
               || (transaction.expected == 0u && transaction.begins.size() <= 1
                   && transaction.events.empty()));
  });
  kept_transactions_ = transactions_.size();
}

/// Ends the merged transactions. It also moves the progress past records that have no effect,
/// such as repeats. Nothing if there is neither.
std::optional<merged_event> merger::commit() {
  merged_event out;
  for (std::size_t i = 0; i < partitions_.size(); ++i) {
    auto& partition = partitions_[i];
    pass_markers(partition);
    partition.first_open_offset.reset();
    // `read` is past the queued events, so it can be stored only if there are none.
    auto progress = partition.events.empty() ? partition.read : partition.merged;
    progress.open_offsets = 0;
    if (!partition.marker_queue.empty()) {
      progress.next_offset = partition.marker_queue.front().offset;
      progress.written_ms =
          std::max(partition.merged.written_ms, partition.last_passed.written_ms);
    }
    if (progress != partition.merged) {
      partition.merged = progress;
      out.progress.emplace_back(i, progress);
    }
  }
  if (!has_uncommitted_ && out.progress.empty()) return std::nullopt;
  has_uncommitted_ = false;
  return out;
}

// --- The order

/// By their places in the log, or by the time of writing if these cannot be compared. Within
/// one place, the time of writing comes before the row, because each statement of a compressed
/// transaction of MySQL counts its rows from 0.
bool merger::precedes(const queued_event& left, const queued_event& right) {
  const auto &one = left.content.position, &other = right.content.position;
  if (!left.content.is_in_log() || !right.content.is_in_log() || one.log != other.log)
    return left.written_ms < right.written_ms;
  if (const auto places = compare_places(one, other); places != 0) return places < 0;
  return std::tie(one.order, left.written_ms, one.row)
         < std::tie(other.order, right.written_ms, other.row);
}

/// The partition whose event is next. While a transaction is open, later ones do not begin.
/// Null if no event may be merged now.
merger::partition_state* merger::first_in_order() {
  partition_state* first = nullptr;
  for (auto& partition : partitions_) {
    if (partition.events.empty()) continue;
    const auto& [content, written_ms, progress, may_be_repeat] = partition.events.front();
    // An earlier transaction can show up late, in front of the open one. It is merged with it.
    const bool is_earlier = content.is_in_log()
                                ? compare_places(content.position, open_position_) < 0
                                : written_ms <= stream_ms_;
    // An unreadable record may belong to the open transaction, so it does not wait for its end.
    if (!open_.empty() && !open_.contains(content.transaction) && !is_earlier
        && content.type != event_kind::unreadable)
      continue;
    if (first == nullptr || precedes(partition.events.front(), first->events.front()))
      first = &partition;
  }
  return first;
}

/// Whether the transaction of this event may begin. Partitions are fetched at their own pace,
/// so an earlier transaction can still be on its way. If it showed up while this one is open,
/// the two would become one, and each would have to wait whenever the other does. The markers
/// show the order of the commits, so a transaction waits until its own are the next. It does so
/// only as long as a record can be in transit.
bool merger::is_next_to_begin(const queued_event& first) const {
  const auto& id = first.content.transaction;
  const auto names_it = [&](const partition_state& partition) {
    return !partition.marker_queue.empty() && partition.marker_queue.front().transaction == id;
  };
  return !has_markers_ || id.empty() || std::ranges::any_of(partitions_, names_it)
         || is_settled_after(first.written_ms);
}

/// Counts the event as merged, and opens its transaction.
void merger::open_transaction(const partition_state& partition, const queued_event& taken) {
  const auto& content = taken.content;
  stream_ms_ = std::max(stream_ms_, taken.written_ms);
  if (content.is_in_log())
    stream_commit_ms_ = std::max(stream_commit_ms_, content.position.time_ms);
  has_uncommitted_ = true;
  if (!has_markers_ || content.transaction.empty()) return;
  if (open_.empty() || compare_places(content.position, open_position_) > 0)
    open_position_ = content.position;
  open_.insert(content.transaction);
  auto& transaction = transactions_[content.transaction];
  ++transaction.merged;
  // An event that may be a repeat normally does not count towards the end marker. But without
  // GTIDs, another server gives the transaction another name, and markers of its own that count
  // these events.
  const bool is_at_new_place =
      content.position.gtid.source == 0
      && compare_places(content.position, taken.progress.last_change) > 0;
  if (taken.may_be_repeat && !is_at_new_place) ++transaction.copied_again;
  transaction.has_marker |= taken.written_ms > taken.progress.joined_ms && !taken.may_be_repeat;
  transaction.tables.insert(partition.table);
}

/// Moves its first event into `out`.
void merger::take(partition_state& partition, merged_event& out) {
  auto taken = std::move(partition.events.front());
  partition.events.pop_front();
  open_transaction(partition, taken);
  if (!open_.empty() && !partition.first_open_offset)
    partition.first_open_offset = taken.progress.next_offset - 1;
  auto& table = tables_[partition.table];
  table.has_events = true;
  if (!taken.content.origin.empty()) {
    const auto origin = short_digest(taken.content.origin);
    if (table.origin == 0) table.origin = origin;
    table.has_shards = table.has_shards || origin != table.origin;
  }
  out.is_of_shard = table.has_shards;
  out.table = partition.table;
  out.may_be_repeat = out.may_be_repeat || taken.may_be_repeat;
  out.content = std::move(taken.content);
  // The progress of an event was copied when it was queued, so it lacks what the merge has
  // found out since. `partition.read` already has the last TRUNCATE and the snapshot, but it
  // too needs `origin` and `has_shards`.
  for (auto* progress : {&taken.progress, &partition.read}) {
    progress->last_truncate = partition.read.last_truncate;
    progress->snapshot = partition.read.snapshot;
    progress->origin = table.origin;
    progress->has_shards = table.has_shards;
  }
  partition.merged = partition.events.empty() ? partition.read : taken.progress;
  if (partition.first_open_offset)
    partition.merged.open_offsets = partition.merged.next_offset - *partition.first_open_offset;
  out.progress.emplace_back(&partition - partitions_.data(), partition.merged);
}

void merger::remember_truncate(topic_state& table, const source_position& position) {
  constexpr std::size_t max_truncates = 1000;
  table.recent_truncates.push_back(position);
  if (table.recent_truncates.size() > max_truncates) table.recent_truncates.pop_front();
}

bool merger::is_recent_truncate(const topic_state& table, const source_position& position) {
  return std::ranges::any_of(table.recent_truncates, [&](const source_position& known) {
    return is_same_truncate(position, known);
  });
}

/// K6. A TRUNCATE has no key, so it can be in any partition, and its repeat in another one. So
/// we find repeats here, for the whole table, and not in the filter of the partition. It
/// concerns the rows of all partitions, so it waits until their earlier events must have
/// arrived. If later changes were merged before it all the same, it would delete their rows,
/// and is left out.
std::optional<merged_event> merger::merge_truncate(partition_state& partition) {
  auto& table = tables_[partition.table];
  const auto position = partition.events.front().content.position;
  merged_event out{merged_event::kind::nothing};
  if (!partition.events.front().may_be_repeat
      && (is_same_truncate(position, table.last_truncate)
          || is_recent_truncate(table, position))) {
    // Without the name of its transaction, `take` does not count the repeat as merged.
    partition.events.front().content.transaction.clear();
    ++partition.read.skipped;
    take(partition, out);
    return out;
  }
  if (!is_settled_after(partition.events.front().written_ms)) return std::nullopt;
  const auto precedes_it = [&](const source_position& last) {
    return !is_after(position, last) && compare_places(position, last) != 0;
  };
  // It is *overtaken* if a later TRUNCATE has been merged, and *late* if that or any later
  // change of the table has.
  const bool is_overtaken =
      position.log == table.last_truncate.log && precedes_it(table.last_truncate);
  const bool is_late =
      is_overtaken || std::ranges::any_of(partitions_, [&](const partition_state& other) {
        return other.table == partition.table && precedes_it(other.merged.last_change);
      });
  remember_truncate(table, position);
  if (!is_overtaken) partition.read.last_truncate = table.last_truncate = position;
  take(partition, out);
  out.type = is_late ? merged_event::kind::doubt : merged_event::kind::truncate;
  // The text is used only for a `doubt`.
  out.content.problem = "a TRUNCATE has arrived after later changes, and is left out";
  if (out.is_of_shard) out.type = merged_event::kind::nothing; // the others keep their rows
  return out;
}

/// K5: makes one event of the two halves of a changed key, so that the row keeps its identity.
/// They have the same position, and mostly different partitions. Nothing if the other half of
/// this partition's event is not there.
std::optional<merged_event> merger::join_halves(const partition_state& partition) {
  const auto& half = partition.events.front().content;
  for (auto& old_side : partitions_) {
    if (old_side.table != partition.table || old_side.events.empty()) continue;
    const auto& removal = old_side.events.front().content;
    if (removal.type != event_kind::remove || !removal.changes_key) continue;
    for (auto& new_side : partitions_) {
      // If both halves are in one partition, the create is behind the delete.
      const std::size_t index = &new_side == &old_side ? 1 : 0;
      if (new_side.table != partition.table || new_side.events.size() <= index) continue;
      const auto& creation = new_side.events[index].content;
      if ((&half != &removal && &half != &creation) || !are_halves(removal, creation)) continue;
      merged_event out{merged_event::kind::change};
      take(old_side, out);
      auto old_row = std::move(out.content);
      take(new_side, out);
      out.content.before = std::move(old_row.before);
      out.content.is_before_whole = old_row.is_before_whole;
      out.content.old_key = std::move(old_row.key);
      return out;
    }
  }
  return std::nullopt;
}

/// K5. If the other half does not come in time, this one goes alone, as a delete or an insert.
std::optional<merged_event> merger::merge_key_change(partition_state& partition) {
  if (auto joined = join_halves(partition)) return joined;
  // The other half can be behind another event with the same place. If the events have no
  // numbers, nothing orders them, so we merge that event first.
  const auto& first = partition.events.front();
  for (auto& other : partitions_) {
    if (other.table != partition.table || other.events.empty()) continue;
    const auto& content = other.events.front().content;
    if (!content.can_share_position || content.position.order != 0
        || content.type == event_kind::truncate
        || compare_places(content.position, first.content.position) != 0)
      continue;
    if (!content.changes_key) return merge_row(other);
    if (auto joined = join_halves(other)) return joined;
  }
  if (!is_settled_after(first.written_ms + incomplete_timeout_ms)) return std::nullopt;
  merged_event out{merged_event::kind::change};
  take(partition, out);
  return out;
}

/// K6: whether the next row of the partition begins another snapshot. A later time alone does
/// not show that: several threads can read one table, each with its own time. But they all read
/// at one place in the log. So the place must differ, or the last snapshot must have ended. A
/// table without a key has only one thread, so there the time is enough.
bool merger::begins_snapshot(const partition_state& partition) const {
  const auto& last = tables_[partition.table].snapshot;
  const auto& [row, written_ms, progress, may_be_repeat] = partition.events.front();
  return row.position.time_ms > last.time_ms
         && (last.time_ms == 0 || row.key.empty() || row.position.minor != last.place
             || (last.ended_ms != 0 && written_ms > last.ended_ms));
}

merged_event merger::merge_row(partition_state& partition) {
  auto& table = tables_[partition.table];
  const auto& first = partition.events.front();
  const auto& position = first.content.position;
  merged_event out{merged_event::kind::change};
  if (first.content.is_of_full_snapshot()) {
    auto& snapshot = table.snapshot;
    if (begins_snapshot(partition)) {
      snapshot = {
          .time_ms = position.time_ms, .place = position.minor, .is_later = table.has_events};
      table.snapshot_end_ms.reset();
      // The snapshot of one shard does not show which rows of the others are gone.
      table.is_in_later_snapshot = table.has_events && !table.has_shards
                                   && short_digest(first.content.origin) == table.origin;
      if (table.is_in_later_snapshot)
        return {merged_event::kind::snapshot_began, partition.table};
    }
    // A row with another place than the present snapshot can be left over from an earlier one.
    // A table without a key is read by one thread, so there another time shows the same.
    out.may_be_repeat = position.minor != snapshot.place
                        || (first.content.key.empty() && position.time_ms != snapshot.time_ms);
    snapshot.time_ms = std::max(snapshot.time_ms, position.time_ms);
    if (first.content.snapshot == event::snapshot_part::last && !out.may_be_repeat) {
      snapshot.ended_ms = first.written_ms;
      if (table.is_in_later_snapshot) table.snapshot_end_ms = first.written_ms;
    }
    out.is_in_later_snapshot = snapshot.is_later;
    partition.read.snapshot = snapshot;
  }
  // K2: if the change precedes a TRUNCATE that has been merged, the database no longer has its
  // row. To apply it now would bring the row back.
  const auto& truncate = table.last_truncate;
  if (first.content.is_in_log() && !table.has_shards && position.log == truncate.log
      && !is_after(position, truncate) && compare_places(position, truncate) < 0)
    out.type = merged_event::kind::doubt;
  take(partition, out);
  if (out.type == merged_event::kind::doubt)
    out.content.problem = "a change has arrived after a later TRUNCATE, and is left out";
  return out;
}

/// Reports the end of a later snapshot. Its last row is in one partition, and the others can
/// lag. Their rows would then count as deleted, so this waits until they must have arrived.
std::optional<merged_event> merger::end_snapshot() {
  for (std::size_t table = 0; table < tables_.size(); ++table) {
    auto& end_ms = tables_[table].snapshot_end_ms;
    const auto has_more = [&](const partition_state& partition) {
      return partition.table == table && !partition.events.empty()
             && partition.events.front().content.is_of_full_snapshot();
    };
    if (!end_ms || !is_settled_after(*end_ms) || std::ranges::any_of(partitions_, has_more))
      continue;
    end_ms.reset();
    tables_[table].is_in_later_snapshot = false;
    return merged_event{merged_event::kind::snapshot_ended, table};
  }
  return std::nullopt;
}

std::optional<merged_event> merger::next() {
  if (std::ranges::any_of(partitions_, &partition_state::is_recounting)) return std::nullopt;
  forget_transactions();
  bool has_all_partitions = true;
  for (std::size_t i = 0; i < partitions_.size(); ++i)
    has_all_partitions = has_all_partitions && knows_next(i);
  auto* first = has_all_partitions ? first_in_order() : nullptr;
  // The open transactions cannot end while a partition has one of their events waiting, or
  // while we do not know its next event.
  const bool may_have_more =
      !has_all_partitions
      || std::ranges::any_of(partitions_, [&](const partition_state& partition) {
           return !partition.events.empty()
                  && open_.contains(partition.events.front().content.transaction);
         });
  const bool is_between_transactions =
      open_.empty() || (!may_have_more && close_transactions(first != nullptr));
  // Doubts go before the commit. That moves the progress past their cause, so a new merger
  // would not find them again.
  if (!doubts_.empty()) {
    auto doubt = std::move(doubts_.front());
    doubts_.pop_front();
    return doubt;
  }
  if (is_between_transactions && (has_uncommitted_ || first == nullptr))
    if (auto committed = commit()) return committed;
  if (!has_all_partitions) return std::nullopt;
  if (auto ended = is_between_transactions ? end_snapshot() : std::nullopt) return ended;
  if (first == nullptr || (is_between_transactions && !is_next_to_begin(first->events.front())))
    return std::nullopt;
  const auto& content = first->events.front().content;
  if (content.type == event_kind::truncate) return merge_truncate(*first);
  if (content.changes_key
      && (content.type == event_kind::remove || content.type == event_kind::create))
    return merge_key_change(*first);
  return merge_row(*first);
}

std::string merger::awaited() const {
  if (!open_.empty()) return "the rest of the transaction " + *open_.begin();
  const bool has_events =
      std::ranges::any_of(partitions_, [](const auto& state) { return !state.events.empty(); })
      || std::ranges::any_of(
          tables_, [](const auto& table) { return table.snapshot_end_ms.has_value(); });
  return has_events ? "the events of other partitions" : "";
}

} // namespace tallymesh::tally::sync::debezium
