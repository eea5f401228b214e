#include "tools/sync/sources/topics/topic_source.hpp"

#include "messages/base/clock.hpp"
#include "tools/sync/debezium/large_values.hpp"
#include "tools/sync/kafka/topic_samples.hpp"
#include "tools/sync/model/table_diff.hpp"
#include "tools/sync/sources/topics/deferred_keys.hpp"
#include "tools/sync/sources/topics/event_changes.hpp"
#include "tools/sync/sources/topics/positions.hpp"

#include <spdlog/fmt/fmt.h>
#include <unordered_set>

namespace tallymesh::tally::sync {

namespace {

using namespace std::chrono_literals;
using debezium::merged_event, debezium::merger, debezium::partition_progress;
using event_kind = debezium::event::kind;
using coverage = kafka::topic_catalog::coverage;
using steady = std::chrono::steady_clock;
using progress_list = std::vector<std::optional<partition_progress>>; ///< by partition

/// An operation has a step for each partition that it moves.
constexpr std::size_t max_partitions = 500;
/// Offsets that no change moves go to the chain after this time: those of tables, and those of
/// the transaction topic.
constexpr auto idle_table_interval = 2s, idle_marker_interval = 60s;

/// K6: what a later snapshot has shown so far.
struct later_snapshot {
  std::unordered_set<std::string> keys; ///< row_key::hex
  row_counts unmatched;                 ///< without a key: the rows of the chain
  bool is_cut = false;                  ///< Kafka may have deleted its first rows
  bool has_yielded_deletes = false;
};

class topic_source final : public change_source {
public:
  topic_source(const settings& file, const plan& planned, local_database& local,
               chain_view& chain)
      : file_(file), plan_(planned), local_(local), chain_(chain), catalog_(local.topics()),
        partition_finder_(catalog_) {
    for (const auto* tables : {&planned.tables, &planned.blocked})
      for (const auto& binding : *tables)
        bindings_.push_back(&binding);
  }

  result<std::size_t> open(const start& known_start) override {
    TALLYMESH_CHECK(list_partitions());
    TALLYMESH_TRY(const auto cluster_id, catalog_.brokers().id());
    const auto cluster = derived_digits(cluster_id);
    TALLYMESH_TRY(on_chain_, progress_in(known_start.on_chain, plan_, partitions_));
    TALLYMESH_TRY(const auto state, local_.state());
    const auto main_position = known_start.on_chain.find(streaming::main_stream);
    const bool has_sent = main_position != known_start.on_chain.end();
    const bool has_moved = has_sent && main_position->second != cluster;
    if (has_moved && state.promoted_at != main_position->second)
      return advised_error(errc::bad_config, advice::other_cluster,
                           "the chain has got these topics from another cluster of Kafka, so "
                           "nothing is sent. If this one replaces it, run `tally sync promote "
                               + file_.path + "`");
    has_lost_rows_ = known_start.has_lost_rows;
    lost_since_ = known_start.lost_since;
    TALLYMESH_TRY(auto earlier, known_start.before_lost_rows && !has_moved
                                    ? progress_to_replay(*known_start.before_lost_rows)
                                    : progress_list());
    // L6: the held rows are lost and cannot be read again, or the whole state is new.
    const bool is_in_doubt =
        (has_lost_rows_ && earlier.empty()) || (has_sent && !state.has_read_log);
    for (std::size_t table = 0; (is_in_doubt || has_lost_rows_) && table < tables(); ++table)
      observed(table).rows = coverage::some_rows;
    notice_missed_large_values();
    for (std::size_t table = 0; is_in_doubt && table < tables(); ++table) {
      TALLYMESH_CHECK(
          suspect(table, "the file of the state was lost, with the rows that wait"));
    }
    TALLYMESH_CHECK(
        local_.set_state({{state_key::has_read_log, "yes"},
                          {state_key::promoted_at, has_moved ? main_position->second : ""}}));
    if (!has_sent || has_moved) unsent_positions_[streaming::main_stream] = cluster;
    TALLYMESH_CHECK(start_reading(known_start, has_moved, earlier));
    TALLYMESH_CHECK(discover_partitions());
    const auto is_blocked_stream = [&](const kafka::partition_name& partition) {
      return unsent_positions_.contains(blocked_stream_of(plan_, partition));
    };
    const auto streams =
        partitions_.size() + std::ranges::count_if(partitions_, is_blocked_stream);
    // The main stream is the additional one.
    if (streams <= max_partitions) return streams + 1;
    return make_error(
        errc::bad_config,
        "the topics have " + grouped(streams)
            + " partitions if those of blocked tables count twice, and one file can "
              "read 500");
  }

  result<sending::end_round> read(transaction_sink& sink) override {
    const auto earlier_records = records_read_;
    last_causes_.clear(); // a comparison may have ended them
    untraced_erasures_.clear();
    if (ends_transaction_) {
      ends_transaction_ = false;
      TALLYMESH_CHECK(end_transaction(sink));
    }
    TALLYMESH_CHECK(read_events(sink));
    // The event at the barrier can yield changes. So it waits for a repair that was asked for,
    // unless the open transaction must end first.
    if (barrier_ && (is_in_transaction_ || !wants_repair_) && sink.is_drained())
      TALLYMESH_CHECK(pass_barrier(sink));
    if (!is_in_transaction_ && !barrier_ && !sink.is_full() && is_position_due())
      TALLYMESH_CHECK(end_transaction(sink));
    const auto awaited = sink.is_drained() ? merger_->awaited() : "";
    if (awaited.empty()) last_merged_ = steady::now();
    // The merger has no clock, and learns only from new ends that a record will not come. So
    // while it waits, we ask for the ends every 200 ms.
    if (steady::now() > std::max(last_merged_, last_ends_) + 200ms)
      TALLYMESH_CHECK(read_ends());
    return sending::end_round{
        records_read_ > earlier_records,
        steady::now() > last_merged_ + 5s ? "waiting for " + awaited + " in Kafka" : ""};
  }

  result<void> confirm(const streaming::positions& moved) override {
    for (std::size_t i = 0; i < streams_.size() && !moved.empty(); ++i)
      if (const auto found = moved.find(streams_[i]); found != moved.end()) {
        on_chain_[i] = partition_progress::from_text(found->second);
        last_sent_ms_ = on_chain_[i]->written_ms;
        needs_start_ = false;
      }
    // The chain has all records, so the next one that it lacks will be newer than this moment.
    if (records_before(ends_) == 0) last_sent_ms_ = static_cast<std::uint64_t>(wall_clock_ms());
    return {};
  }

  void wait(std::chrono::milliseconds) override { reader_->wait(200ms); }

  /// Kafka cannot tell, so the rows of the chain are counted.
  result<bool> is_emptied(const table_binding& binding, std::uint64_t lost_rows) override {
    if (truncated_.contains(&binding)) return true;
    return is_emptied_on_chain(chain_, binding, lost_rows);
  }

  source::backlog unsent(std::uint64_t) const override {
    const auto now_ms = static_cast<std::uint64_t>(wall_clock_ms());
    const auto records = records_before(ends_);
    source::backlog found{records, records == 0 ? 0 : now_ms - std::min(now_ms, last_sent_ms_)};
    for (const auto& progress : on_chain_)
      found.skipped += progress ? progress->skipped : 0;
    return found;
  }

  /// The end is one offset for each partition, which does not fit into the result. So it is
  /// kept in `goal_`, and `has_unsent` ignores its argument.
  result<std::uint64_t> end_position() override {
    TALLYMESH_CHECK(read_ends());
    goal_ = ends_;
    has_goal_ = true;
    return 0;
  }
  result<bool> has_unsent(std::uint64_t, bool) override {
    return records_before(goal_) > 0 || barrier_ || has_lost_rows_ || !unblocked_.empty()
           || (!snapshots_.empty() && !merger_->awaited().empty());
  }
  std::uint64_t changes_to_load() const override { return records_before(first_ends_); }

  /// Errors: also expired, if it must be opened again.
  result<void> maintain() override {
    TALLYMESH_CHECK(discover_partitions());
    if (current_partitions() != partitions_)
      return make_error(errc::expired, "Kafka has new topics or partitions");
    return read_ends();
  }

  // --- Repairs (K7). The held rows have their values, so any end of a transaction will do.

  result<std::optional<repair_point>> prepare_repair() override {
    wants_repair_ = true;
    if (is_in_transaction_) return std::nullopt;
    return repair_point{.time_ms = commit_ms_};
  }

  /// Most held rows have their values. Those that a comparison has named are read from the
  /// database, and only now: values from the time of the comparison could replace newer events.
  result<std::map<row_key, streaming::logged_change>>
  read_held(const table_binding& binding, const streaming::held_rows& rows) override {
    std::map<row_key, streaming::logged_change> found;
    std::set<row_key> to_read;
    for (const auto& [key, row] : rows) {
      const bool lacks_values = row.decision == decision::overwrite && row.version() != nullptr
                                && row.version()->columns.empty() && !file_.connection.empty();
      if (row.reason == compared_reason || lacks_values)
        to_read.insert(key);
      else if (auto store = store_of_held(binding, key, row))
        found[key] = std::move(*store);
    }
    if (to_read.empty()) return found;
    TALLYMESH_CHECK(catalog_.each_row(binding, [&](value_map columns) {
      if (auto key = kafka::image_of(binding, columns).key; to_read.contains(key))
        found[std::move(key)] =
            store_of_event(binding, std::move(columns), /*is_insert=*/false, {}, {});
      return result<void>();
    }));
    return found;
  }

  /// Kafka cannot show a table, so only a TRUNCATE leads here. All rows that have come since
  /// are held behind it, and the repair sends them as held rows. So there is no other row to
  /// show.
  result<void> read_table(const table_binding& binding, bool was_truncated,
                          const page_visitor&) override {
    TALLYMESH_INVARIANT(was_truncated);
    truncated_.insert(&binding);
    return {};
  }

  result<void> end_repair() override {
    truncated_.clear();
    wants_repair_ = false;
    return {};
  }

private:
  std::size_t tables() const { return bindings_.size(); }
  const kafka::partition_list& partitions_of(std::size_t table) const {
    return catalog_.partitions_of(
        table == merger::markers ? file_.kafka->transaction_topic
                                 : file_.kafka->topic_of(bindings_[table]->settings.local));
  }

  kafka::topic_catalog::observations& observed(std::size_t table) {
    return catalog_.observed(bindings_[table]->settings.local);
  }

  /// K6: makes the table unverified. Many events can have the same cause, so that is stored
  /// only once in each `read`.
  result<void> suspect(std::size_t table, const std::string& cause) {
    if (last_causes_[table] == cause) return {};
    last_causes_[table] = cause;
    untraced_erasures_.erase(table);
    return held_store(plan_, local_).suspect(bindings_[table]->settings.local, cause);
  }

  result<void> store_catalog() {
    auto schemas = catalog_.to_text();
    if (schemas == stored_schemas_) return {};
    TALLYMESH_CHECK(local_.set_state({{state_key::topic_schemas, schemas}}));
    stored_schemas_ = std::move(schemas);
    return {};
  }

  /// K11: a table can be partitioned in its database. Debezium may then write its changes to a
  /// topic for each partition, which we do not read. So if a table has had no change, we look
  /// for such topics. If they have changes, the table becomes unverified, and again whenever
  /// their number of records has changed.
  result<void> discover_partitions() {
    std::vector<std::string> unchanged;
    for (std::size_t table = 0; table < tables(); ++table) {
      bool has_changes = false;
      for (std::size_t i = 0; i < on_chain_.size(); ++i)
        has_changes |=
            table_of_[i] == table && on_chain_[i] && on_chain_[i]->last_change.log != 0;
      if (!has_changes && !bindings_[table]->is_blocked)
        unchanged.push_back(bindings_[table]->settings.local);
    }
    TALLYMESH_TRY(const auto found, partition_finder_.find(unchanged));
    for (const auto& [table, topics] : found) {
      std::int64_t records = 0;
      std::string example;
      for (const auto& [topic, sample] : topics)
        if (!sample.logs.empty()) {
          records += sample.records;
          example = topic;
        }
      auto& reported = catalog_.observed(table).partition_records;
      if (records > 0 && records != reported)
        TALLYMESH_CHECK(
            held_store(plan_, local_)
                .suspect(table,
                         "its changes seem to go to the topics of its partitions, such as "
                             + example + " (" + kafka::partition_advice + ")"));
      reported = records;
    }
    return store_catalog();
  }

  // --- The start

  kafka::partition_list current_partitions() const {
    kafka::partition_list all;
    for (std::size_t table = 0; table <= tables(); ++table)
      append(all, partitions_of(table < tables() ? table : merger::markers));
    return all;
  }

  result<void> list_partitions() {
    TALLYMESH_CHECK(catalog_.refresh());
    partitions_ = current_partitions();
    for (std::size_t table = 0; table < tables(); ++table)
      table_of_.resize(table_of_.size() + partitions_of(table).size(), table);
    table_of_.resize(partitions_.size(), merger::markers);
    for (const auto& partition : partitions_)
      streams_.push_back(stream_of(plan_, partition));
    decoders_.resize(tables() + 1, debezium::decoder(file_.kafka->placeholder));
    schemas_.resize(tables());
    whole_schemas_.resize(tables());
    if (partitions_.size() <= max_partitions) return {};
    return make_error(errc::bad_config,
                      "the topics have " + grouped(partitions_.size())
                          + " partitions, and one file can read 500; adopt some tables with "
                            "--tables, and the others with another --file and --contract");
  }

  /// K7. Our state lists the columns that have had a large value, and the position has their
  /// number. If that is higher, the state is an old copy, and has not seen all rows.
  void notice_missed_large_values() {
    for (std::size_t i = 0; i < partitions_.size() && table_of_[i] != merger::markers; ++i)
      if (auto& seen = observed(table_of_[i]);
          on_chain_[i] && on_chain_[i]->large_columns > seen.large_columns.size()
          && seen.rows != coverage::some_rows_reported)
        seen.rows = coverage::some_rows;
  }

  /// K6. Empty if the partition has all records from `progress` on.
  std::string gap_in(std::size_t partition, std::int64_t first_offset) const {
    const auto& progress = on_chain_[partition];
    const auto name = partitions_[partition].to_text();
    if (progress && progress->next_offset > ends_[partition])
      return "Kafka has lost records of " + name + ", or the topic was created again";
    if (first_offset > (progress ? progress->start_offset() : 0))
      return "Kafka has deleted records of " + name + " that the chain has not got";
    // A partition without a position is new if the one before it has a position. That one is of
    // the same topic, because this one's number is not 0.
    if (!progress && partitions_[partition].number > 0 && on_chain_[partition - 1])
      return "its topic has got more partitions, which can change the order of a row's events";
    return {};
  }

  /// L6: the rows that were held are found by reading all events again that have come since.
  /// They count as one transaction, which only a repair can send. Empty if Kafka has deleted
  /// some.
  result<progress_list> progress_to_replay(const streaming::positions& earlier) {
    TALLYMESH_TRY(auto all, progress_in(earlier, plan_, partitions_));
    TALLYMESH_TRY(const auto first, catalog_.brokers().first_offsets(partitions_));
    TALLYMESH_TRY(ends_, catalog_.brokers().end_offsets(partitions_));
    for (std::size_t i = 0; i < all.size(); ++i) {
      if (!all[i]) all[i].emplace();
      if (all[i]->start_offset() < first[i] || !gap_in(i, first[i]).empty())
        return progress_list();
    }
    return all;
  }

  /// K12. The events of a blocked table are read, so that their transactions wait, but their
  /// values cannot be trusted to fit its plan. So the chain notes where that began, and when
  /// the table goes on, its partitions are read again from there.
  ///
  /// `missing_from`: from where this partition has events that neither the chain nor tally_held
  /// has. Returns where to begin instead of `reached`, if anywhere.
  result<std::optional<partition_progress>>
  follow_blocking(std::size_t partition, const partition_progress& reached,
                  const partition_progress& missing_from, std::int64_t first_offset) {
    const auto table = table_of_[partition];
    const auto stream = blocked_stream_of(plan_, partitions_[partition]);
    unsent_positions_[streams_[partition]] = reached.to_text();
    auto resumed = missing_from;
    resumed.open_offsets = 0;
    if (bindings_[table]->is_blocked) {
      unsent_positions_[stream] = resumed.to_text();
      return std::nullopt;
    }
    unsent_positions_[stream] = not_blocked;
    unblocked_.insert(table);
    if (resumed.next_offset < first_offset) {
      observed(table).rows = coverage::some_rows;
      TALLYMESH_CHECK(suspect(table, "Kafka has deleted records of "
                                         + partitions_[partition].to_text()
                                         + " while it was blocked"));
      resumed.next_offset = first_offset;
    }
    resumed.joined_ms =
        std::max(resumed.joined_ms, reached.written_ms); // their markers have passed
    return resumed.next_offset < reached.next_offset ? std::optional(resumed) : std::nullopt;
  }

  /// Finds out where each partition begins, and opens merger and reader there. Normally that is
  /// its position on the chain. It is later after a gap (K6), and earlier if events must be
  /// read again: those of an open transaction (K3), of lost held rows (L6, `to_replay`), or of
  /// a table that was blocked (K12). `has_moved`: the offsets on the chain are those of another
  /// cluster.
  result<void> start_reading(const start& known_start, bool has_moved,
                             const progress_list& to_replay) {
    TALLYMESH_TRY(auto offsets, catalog_.brokers().first_offsets(partitions_));
    const auto now_ms = static_cast<std::uint64_t>(wall_clock_ms());
    TALLYMESH_TRY(ends_, catalog_.brokers().end_offsets(partitions_));
    std::uint64_t read_ms = 0, resumed_ms = 0;
    for (const auto& progress : on_chain_) {
      read_ms = std::max(read_ms, progress ? progress->written_ms : 0);
      resumed_ms = std::max(resumed_ms, progress ? progress->last_change.time_ms : 0);
    }
    deferred_keys_.emplace(held_store(plan_, local_), chain_, resumed_ms);
    std::vector<merger::partition_start> starts;
    progress_list blocked;
    bool has_gap = false;
    for (std::size_t i = 0; i < partitions_.size(); ++i) {
      auto progress = on_chain_[i].value_or(partition_progress::joining_after(read_ms));
      const auto gap = has_moved ? "it has moved to another cluster" : gap_in(i, offsets[i]);
      if (!gap.empty() && table_of_[i] != merger::markers) {
        observed(table_of_[i]).rows = coverage::some_rows;
        TALLYMESH_CHECK(suspect(table_of_[i], gap));
      }
      if (!gap.empty()) progress.next_offset = offsets[i];
      has_gap = has_gap || !gap.empty();
      if (!gap.empty() && offsets[i] < ends_[i]) after_gaps_.emplace(i, offsets[i]);
      starts.push_back({table_of_[i], progress});
      auto& since =
          blocked.emplace_back(blocked_since(known_start.on_chain, plan_, partitions_[i]));
      const bool is_blocked =
          table_of_[i] != merger::markers && bindings_[table_of_[i]]->is_blocked;
      // K12: a table that is newly blocked will be read again from here. So will one that was
      // blocked already, if a gap has made its earlier position useless.
      if (since ? !gap.empty() : is_blocked) since = progress;
    }
    for (std::size_t i = 0; i < starts.size(); ++i) {
      auto& progress = starts[i].progress;
      // After a gap, the events of an open transaction may be gone, so they are not counted
      // again.
      if (has_gap) progress.open_offsets = 0;
      if (progress != on_chain_[i]) unsent_positions_[streams_[i]] = progress.to_text();
      is_in_transaction_ = is_in_transaction_ || progress.open_offsets > 0;
      auto earlier = to_replay.empty() ? std::nullopt : to_replay[i];
      if (blocked[i]) {
        const auto& missing_from =
            earlier && earlier->next_offset < blocked[i]->next_offset ? *earlier : *blocked[i];
        TALLYMESH_TRY(const auto again, follow_blocking(i, progress, missing_from, offsets[i]));
        if (again && (!earlier || again->next_offset < earlier->next_offset)) earlier = again;
      }
      if (earlier) {
        const auto reached = progress.next_offset;
        progress = *earlier;
        if (table_of_[i] != merger::markers && progress.next_offset < reached)
          replay_ends_[i] = reached;
      }
      offsets[i] = progress.start_offset();
    }
    goal_ = first_ends_ = ends_;
    needs_start_ = has_passed_tables_ = !unsent_positions_.empty();
    is_replaying_ = !replay_ends_.empty();
    // A transaction can be open although no partition has an event of it to read again. Its
    // rest may never come, so the first `read` ends it.
    ends_transaction_ =
        !is_replaying_ && !is_in_transaction_
        && (known_start.is_in_transaction || has_lost_rows_ || !unblocked_.empty());
    is_in_transaction_ = is_in_transaction_ || is_replaying_ || ends_transaction_;
    std::vector<std::string> collections;
    for (const auto* binding : bindings_) {
      TALLYMESH_CHECK(catalog_.describe(binding->settings.local));
      collections.push_back(catalog_.collection_of(binding->settings.local));
    }
    merger_.emplace(std::move(collections), starts);
    merger_->note_ends(ends_, now_ms);
    TALLYMESH_CHECK(recall_records(offsets));
    TALLYMESH_TRY(const auto brokers, kafka::cluster::open(*file_.kafka, partitions_.size()));
    TALLYMESH_TRY(reader_, kafka::reader::open(brokers, partitions_, offsets));
    catalog_.note_new_schema();
    return {};
  }

  /// K2: the next records can be repeats of those before `starts`, and only an equal record
  /// proves that. So the merger gets the last ones of each partition again.
  result<void> recall_records(const std::vector<std::int64_t>& starts) {
    constexpr std::int64_t max_records = 10'000, max_of_partition = 1000;
    const auto count =
        std::min(max_records / std::max<std::int64_t>(std::ssize(starts), 1), max_of_partition);
    TALLYMESH_TRY(auto first, catalog_.brokers().first_offsets(partitions_));
    for (std::size_t i = 0; i < first.size(); ++i)
      first[i] =
          table_of_[i] == merger::markers ? starts[i] : std::max(first[i], starts[i] - count);
    return catalog_.brokers().read_range(
        partitions_, first, starts, [&](std::size_t i, const kafka::record& received) {
          merger_->recall(i, received, decoders_[table_of_[i]].decode(received));
          return result<void>();
        });
  }

  /// K2: see debezium::change_reader.
  result<bool> read_changes(std::size_t partition, std::int64_t first, std::int64_t end,
                            const std::function<void(const debezium::event&)>& visit) {
    const kafka::partition_list one{partitions_[partition]};
    TALLYMESH_TRY(const auto lowest, catalog_.brokers().first_offsets(one));
    debezium::decoder decoder(file_.kafka->placeholder);
    TALLYMESH_CHECK(catalog_.brokers().read_range(
        one, std::array{std::max(first, lowest.front())}, std::array{end},
        [&](std::size_t, const kafka::record& received) {
          visit(decoder.decode(received));
          return result<void>();
        }));
    return first > lowest.front();
  }

  // --- Offsets (K1)

  result<void> read_ends() {
    const auto now_ms = static_cast<std::uint64_t>(wall_clock_ms());
    TALLYMESH_TRY(ends_, catalog_.brokers().end_offsets(partitions_));
    merger_->note_ends(ends_, now_ms);
    last_ends_ = steady::now();
    return {};
  }

  /// How many offsets of the tables' partitions the chain has yet to pass to reach `ends`. A
  /// partition whose start is not on the chain yet counts as at least one.
  std::uint64_t records_before(std::span<const std::int64_t> ends) const {
    std::uint64_t records = 0;
    for (std::size_t i = 0; i < ends.size() && table_of_[i] != merger::markers; ++i)
      records += on_chain_[i] && !needs_start_
                     ? std::max<std::int64_t>(ends[i] - on_chain_[i]->next_offset, 0)
                     : std::max<std::int64_t>(ends[i], 1);
    return records;
  }

  void note_positions(const merged_event& merged) {
    for (auto [partition, progress] : merged.progress) {
      if (const auto table = table_of_[partition]; table != merger::markers)
        progress.large_columns = std::max<std::uint64_t>(progress.large_columns,
                                                         observed(table).large_columns.size());
      unsent_positions_[streams_[partition]] = progress.to_text();
      if (replay_ends_.contains(partition)
          && progress.next_offset >= replay_ends_.at(partition))
        replay_ends_.erase(partition);
      has_passed_tables_ = has_passed_tables_ || table_of_[partition] != merger::markers;
    }
  }
  streaming::positions take_positions() {
    has_passed_tables_ = false;
    last_move_ = steady::now();
    return std::exchange(unsent_positions_, {});
  }

  /// Whether to send an operation only to move offsets, for records that have yielded no
  /// change.
  bool is_position_due() const {
    const auto idle = steady::now() - last_move_;
    return (!unsent_positions_.empty() && idle >= idle_marker_interval)
           || (has_passed_tables_
               && (needs_start_ || has_goal_ || records_before(first_ends_) > 0
                   || idle >= idle_table_interval));
  }

  // --- Events

  /// Gives the merger the records that it wants, as far as they have been fetched.
  result<void> read_records(transaction_sink& sink) {
    constexpr std::uint64_t max_records = 10'000;
    const auto limit = records_read_ + max_records;
    for (std::size_t i = 0; i < partitions_.size(); ++i)
      // After the limit, a partition is read only if the merger cannot go on without its next
      // record.
      while (merger_->wants(i) && (records_read_ < limit || !merger_->knows_next(i))) {
        TALLYMESH_TRY(const auto item, reader_->poll(i));
        if (!item) break;
        if (!item->content) {
          merger_->reach_end(i, item->end_offset);
          continue;
        }
        ++records_read_;
        // The index `tables()` is that of the decoder for the transaction topic.
        const auto table = std::min(table_of_[i], tables());
        auto decoded = decoders_[table].decode(*item->content);
        if (table < tables()) TALLYMESH_CHECK(note_schema(table, decoded));
        // K3: records before the chain's offset are read again only because their transaction
        // is open.
        if (table < tables() && is_in_transaction_ && !is_replaying_ && on_chain_[i]
            && item->content->offset < on_chain_[i]->next_offset)
          TALLYMESH_CHECK(yield_as_sent(*bindings_[table], decoded, sink));
        TALLYMESH_CHECK(merger_->search_earlier_records(
            i, *item->content, decoded, std::bind_front(&topic_source::read_changes, this, i)));
        merger_->add(i, *item->content, std::move(decoded));
        if (records_read_ >= limit) break;
      }
    return {};
  }

  /// K3: the chain has this part of the transaction. If the rest must wait, so must its row.
  static result<void> yield_as_sent(const table_binding& binding, const debezium::event& event,
                                    transaction_sink& sink) {
    auto key = binding.is_blocked ? row_key() : kafka::image_of(binding, event.key).key;
    if (key.empty()) return {};
    return sink.add({.table = &binding.rules,
                     .key = std::move(key),
                     .treatment = streaming::treatment::skip});
  }

  /// R3.1. Columns are read by name, and a migration can have given a shared name to a private
  /// column. So if the topic now has other columns than the plan, the planner must judge them
  /// before a value is sent. Errors: expired, which leads to a new plan.
  result<void> check_columns(const table_binding& binding,
                             const debezium::table_description& seen) {
    const auto& planned = binding.table.columns;
    const auto name_of = [](const debezium::event_column& column) {
      return column.described.name;
    };
    if (binding.is_blocked
        || std::ranges::equal(planned, seen.columns, {}, &local_column::name, name_of))
      return {};
    TALLYMESH_TRY(const auto now, catalog_.describe_anew(binding.settings.local));
    if (std::ranges::equal(planned, now.columns, {}, &local_column::name, &local_column::name))
      return {}; // the event is older than the plan
    return make_error(errc::expired,
                      "the columns of " + binding.settings.local + " have changed");
  }

  /// R3.1. A migration can drop a column, give its name to a local one, and add that one again.
  /// The last event then has the columns of the plan, and only those in between show it: they
  /// lack a column that both an earlier event and the plan have. Errors: expired.
  result<void> check_missing_columns(std::size_t table, const debezium::event& content) {
    if (!content.table || content.table == whole_schemas_[table]) return {};
    const auto& binding = *bindings_[table];
    const auto time_ms = content.position.time_ms;
    auto& seen = observed(table);
    std::set<std::string_view> names;
    bool has_new_column = false, is_whole = true;
    for (const auto& column : content.table->columns) {
      names.insert(column.described.name);
      has_new_column |= seen.first_seen_ms.try_emplace(column.described.name, time_ms).second;
    }
    if (has_new_column) TALLYMESH_CHECK(store_catalog());
    for (const auto& column : binding.table.columns) {
      if (names.contains(column.name)) continue;
      is_whole = false;
      const auto first = seen.first_seen_ms.find(column.name);
      if (first == seen.first_seen_ms.end() || !binding.can_expose_columns()
          || time_ms <= std::max(first->second, seen.doubted_through_ms))
        continue;
      const auto& name = binding.settings.local;
      const auto cause = "some events lack its column " + column.name
                         + ", so a local column may have got the name of a shared one";
      TALLYMESH_CHECK(local_.change_table(name, table_events::columns_doubted{cause}));
      seen.doubted_through_ms = std::max(time_ms, catalog_.described_ms(name));
      TALLYMESH_CHECK(store_catalog());
      return make_error(errc::expired, name + ": " + cause);
    }
    if (is_whole) whole_schemas_[table] = content.table;
    return {};
  }

  /// Checks a new schema of the table. Kafka creates the transaction topic only with the first
  /// transaction, so it may not have existed when we started. At the first event that names a
  /// transaction, we therefore list the topics again. Errors: also expired.
  result<void> note_schema(std::size_t table, const debezium::event& decoded) {
    if (decoded.table && schemas_[table] != decoded.table) {
      schemas_[table] = decoded.table;
      catalog_.note_new_schema();
      TALLYMESH_CHECK(check_columns(*bindings_[table], *decoded.table));
    }
    if (decoded.transaction.empty() || has_seen_transaction_) return {};
    has_seen_transaction_ = true;
    TALLYMESH_CHECK(catalog_.refresh());
    if (current_partitions() == partitions_) return {};
    return make_error(errc::expired, "Kafka has new topics or partitions");
  }

  result<void> read_events(transaction_sink& sink) {
    constexpr std::uint64_t max_records = 100'000; // such as repeats
    const auto limit = records_read_ + max_records;
    while (!barrier_ && (is_in_transaction_ || !wants_repair_) && !sink.is_full()
           && records_read_ < limit) {
      TALLYMESH_CHECK(read_records(sink));
      auto merged = merger_->next();
      if (!merged) break;
      if (merged->type != merged_event::kind::commit) last_merged_ = steady::now();
      TALLYMESH_CHECK(take(std::move(*merged), sink));
    }
    return {};
  }

  /// While it replays, the offsets do not go with the change, because the position must not go
  /// back. And a row that an old event inserts can have been erased since, so it must not take
  /// an erased key (L7).
  result<void> yield(streaming::logged_change change, transaction_sink& sink) {
    is_in_transaction_ = true;
    if (!is_replaying_) change.reached = take_positions();
    change.begins_another = std::exchange(has_passed_commit_, false);
    if (is_replaying_ && change.is_insert) change.request.expect = "not_erased"; // L7
    if (is_replaying_) change.moved_since = lost_since_;
    return sink.add(std::move(change));
  }

  result<void> end_transaction(transaction_sink& sink) {
    for (const auto& binding : plan_.tables)
      if (has_lost_rows_) TALLYMESH_CHECK(sink.add(change_of_lost_rows(binding)));
    has_lost_rows_ = false;
    for (const auto table : std::exchange(unblocked_, {})) {
      TALLYMESH_CHECK(sink.add(change_of_blocked_table(*bindings_[table], {})));
    }
    is_in_transaction_ = is_replaying_ = false;
    return sink.commit({.reached = take_positions(), .time_ms = commit_ms_});
  }

  /// K2, K11: the event is applied nevertheless.
  result<void> report_doubts(const merged_event& merged) {
    const auto& content = merged.content;
    if (merged.is_of_shard) {
      if (auto& seen = observed(merged.table); !seen.has_shards) {
        seen.has_shards = true;
        TALLYMESH_CHECK(store_catalog());
        catalog_.note_new_schema();
      }
      return suspect(merged.table,
                     "its topic has events of several tables, whose keys could collide");
    }
    if (content.is_untested())
      return suspect(merged.table,
                     "it has events of the untested producer " + content.table->producer);
    if (!merged.may_be_repeat || bindings_[merged.table]->rules.is_keyless) return {};
    const bool lacks_gtid = content.is_in_log() && content.position.gtid.source == 0
                            && content.table->family == debezium::database_family::mysql;
    return suspect(
        merged.table,
        std::string("events were applied that could be repeats, or out of order")
            + (lacks_gtid ? " (they have no GTID; does MySQL have gtid_mode=ON?)" : ""));
  }

  /// K12. All else about the event is found out when it is read again.
  result<void> take_blocked(const merged_event& merged, transaction_sink& sink) {
    using enum merged_event::kind;
    note_positions(merged);
    if (merged.type == doubt) return suspect(merged.table, merged.content.problem);
    if (merged.type != change && merged.type != truncate) return {};
    return yield(change_of_blocked_table(*bindings_[merged.table], merged.content.after), sink);
  }

  /// Passes an event of the merger on, or makes it the barrier.
  result<void> take(merged_event merged, transaction_sink& sink) {
    using enum merged_event::kind;
    if (merged.type != commit && bindings_[merged.table]->is_blocked)
      return take_blocked(merged, sink);
    if (merged.type == snapshot_began || merged.type == snapshot_ended) {
      if (is_replaying_
          || (merged.type == snapshot_ended && !snapshots_.contains(merged.table)))
        return suspect(merged.table, "its last snapshot was read again, and not compared");
      barrier_ = std::move(merged);
      return is_in_transaction_ ? end_transaction(sink) : result<void>();
    }
    if (merged.type == change && !sink.is_drained()
        && deferred_keys_->needs_chain(*bindings_[merged.table], merged.content)) {
      barrier_ = std::move(merged);
      return {};
    }
    if (merged.type == change || merged.type == truncate) {
      TALLYMESH_CHECK(check_missing_columns(merged.table, merged.content));
      // The clock of the database can be ahead of ours. A time in the future would move the
      // delete limiter to an interval in which all later losses add up.
      commit_ms_ = std::min(merged.content.position.time_ms,
                            static_cast<std::uint64_t>(wall_clock_ms()));
    }
    note_positions(merged);
    TALLYMESH_CHECK(report_doubts(merged));
    if (merged.type == doubt) return suspect(merged.table, merged.content.problem);
    if (merged.type == change) return take_change(std::move(merged), sink);
    if (merged.type == truncate) {
      const auto& binding = *bindings_[merged.table];
      return binding.rules.is_keyless
                 ? suspect(merged.table, "it has no key, so its TRUNCATE is not shared")
                 : yield_with_key(merged, change_of_all_rows(binding, /*is_truncate=*/true),
                                  sink);
    }
    if (merged.type != commit) return {};
    // All events that are read again form one transaction. So until the last partition has
    // caught up, a commit only marks the next change as `begins_another`.
    has_passed_commit_ = !replay_ends_.empty();
    return is_in_transaction_ && !has_passed_commit_ ? end_transaction(sink) : result<void>();
  }

  /// Nothing if it has no effect on the chain.
  result<std::optional<streaming::logged_change>> change_without_key(merged_event& merged) {
    const auto& binding = *bindings_[merged.table];
    auto& content = merged.content;
    const auto snapshot = snapshots_.find(merged.table);
    std::string cause;
    if (content.type == event_kind::unreadable)
      cause = "a record cannot be read: " + content.problem;
    else if (content.type != event_kind::create && content.type != event_kind::read)
      cause = "it has no key, so its updates and deletes are not shared";
    else if (merged.is_in_later_snapshot && snapshot == snapshots_.end())
      cause = "it has no key, and its last snapshot was interrupted here";
    if (!cause.empty()) TALLYMESH_CHECK(suspect(merged.table, cause));
    // A later snapshot has all rows again. One that matches a row of the chain is not sent
    // twice.
    if (!cause.empty()
        || (merged.is_in_later_snapshot && !merged.may_be_repeat
            && snapshot->second.unmatched.take(kafka::image_of(binding, content.after).values)))
      return std::nullopt;
    // The id has the time and the offset with 48 bits each, and then the instance.
    constexpr std::string_view slot_prefix = "tally_";
    const auto instance = plan_.log.slot.substr(slot_prefix.size());
    const auto id = fmt::format("{:012x}{:012x}{}", content.position.time_ms % (1ull << 48),
                                content.offset % (1ll << 48), instance);
    auto change = store_of_event(binding, std::move(content.after), /*is_insert=*/true, {},
                                 row_id_from(id));
    if (merged.may_be_repeat && !change.problem) // K2
      change.problem = error{errc::malformed,
                             "the table has no key, and the event at offset "
                                 + std::to_string(content.offset)
                                 + " could be a repeat. If the database has this row once more "
                                   "than the chain, retry it; otherwise discard it",
                             "possible_repeat"};
    return change;
  }

  streaming::logged_change change_with_key(merged_event& merged) const {
    const auto& binding = *bindings_[merged.table];
    auto& content = merged.content;
    if (content.type == event_kind::remove || content.type == event_kind::tombstone)
      return delete_of_event(binding, content.key);
    // K2: a create that may be a repeat must not take an erased key, so it counts as no insert.
    if (content.type != event_kind::unreadable)
      return store_of_event(binding, std::move(content.after),
                            content.type == event_kind::create && !merged.may_be_repeat,
                            content.old_key, {});
    for (const auto* shared : binding.columns()) // until a later event has the row
      if (find(content.key, shared->column.name) == nullptr)
        put(content.key, shared->column.name,
            debezium::packed({database::cell_type::unreadable, content.problem}));
    auto change = store_of_event(binding, std::move(content.key), /*is_insert=*/false, {}, {});
    change.problem =
        make_error(errc::malformed, "the record at offset " + std::to_string(content.offset)
                                        + " cannot be read: " + content.problem);
    return change;
  }

  /// K7. Returns a shared column whose NULL may be a number; empty if there is none. Errors:
  /// expired, if the table must wait until the file names the placeholder.
  result<std::string> check_large_values(std::size_t table, const debezium::event& content) {
    using evidence = kafka::topic_catalog::placeholder_evidence;
    const auto& binding = *bindings_[table];
    auto& seen = observed(table);
    const auto summary = [&] {
      return std::tuple(seen.large_columns.size(), seen.placeholder, seen.rows);
    };
    const auto before = summary();
    const auto first_shared = [&](const std::vector<std::string>& names) {
      for (const auto& name : names)
        if (binding.column_names_of(binding.shared_fields()).contains(name)) return name;
      return std::string();
    };
    const bool is_of_snapshot =
        content.type == event_kind::read
        && content.snapshot != debezium::event::snapshot_part::incremental;
    // We see all rows only if the first event of the table is of a full snapshot.
    if (seen.rows == coverage::unknown)
      seen.rows = is_of_snapshot ? coverage::all_rows : coverage::some_rows;
    debezium::note_large_columns(content, seen.large_columns);
    const auto* large = seen.rows == coverage::all_rows ? &seen.large_columns : nullptr;
    const bool is_unknown =
        file_.kafka->placeholder.empty() && seen.placeholder != evidence::is_default;
    // If the decoder has recognised Debezium's default placeholder, the connector uses that
    // one. Until then, a short value in a column that can be large may be another placeholder.
    if (is_unknown
        && std::ranges::count(content.after, streaming::unavailable_value,
                              &value_map::value_type::second)
               > 0)
      seen.placeholder = evidence::is_default;
    else if (is_unknown
             && !first_shared(debezium::possible_placeholders(content, large)).empty())
      seen.placeholder = evidence::may_be_another;

    const auto lost =
        first_shared(debezium::possibly_lost_numbers(content, &seen.large_columns));
    // Most such NULLs are real. One report is enough, because a comparison finds each very long
    // number that the database has, and later ones come as events.
    if (lost.empty() && seen.rows == coverage::some_rows)
      if (const auto column = first_shared(debezium::possibly_lost_numbers(content, nullptr));
          !column.empty()) {
        TALLYMESH_CHECK(suspect(table, "a NULL in " + column + " may be a very long number"));
        seen.rows = coverage::some_rows_reported;
      }
    if (before != summary()) TALLYMESH_CHECK(store_catalog());
    if (is_unknown && seen.placeholder == evidence::may_be_another)
      return make_error(errc::expired,
                        "an event of " + binding.settings.local + " may have a placeholder");
    return lost;
  }

  result<void> take_change(merged_event merged, transaction_sink& sink) {
    // This row of a snapshot is the first record after a gap, so earlier rows may be missing.
    // The snapshot then cannot show which rows are gone.
    if (merged.content.type == event_kind::read && snapshots_.contains(merged.table)
        && after_gaps_.contains({merged.progress.front().first, merged.content.offset}))
      snapshots_.at(merged.table).is_cut = true;
    const auto& binding = *bindings_[merged.table];
    drop_misplaced_values(binding, merged.content);
    for (const auto& shared : binding.fields)
      if (merged.content.has_row() && !shared.column.name.empty()
          && kafka::value_for(shared, merged.content.after) == nullptr)
        TALLYMESH_CHECK(suspect(merged.table, "events lack its column " + shared.column.name));
    TALLYMESH_TRY(const auto lost_column,
                  binding.rules.is_keyless ? std::string()
                                           : check_large_values(merged.table, merged.content));
    TALLYMESH_TRY(auto change, binding.rules.is_keyless
                                   ? change_without_key(merged)
                                   : std::optional(change_with_key(merged)));
    if (!change) return {};
    note_positions(merged); // again, with the large columns of this event
    if (!lost_column.empty() && !change->problem)
      change->problem =
          error{errc::malformed,
                "the producer writes NULL also for a very long number that has not "
                "changed. If "
                    + lost_column + " is NULL in this row, retry it",
                "possibly_lost_number"};
    if (change->key.hex == unreadable_key)
      TALLYMESH_CHECK(suspect(merged.table, "the key of an event cannot be read"));
    if (const auto snapshot = snapshots_.find(merged.table); snapshot != snapshots_.end())
      snapshot->second.keys.insert(change->key.hex);
    return binding.rules.is_keyless ? yield(std::move(*change), sink)
                                    : yield_with_key(merged, std::move(*change), sink);
  }

  /// R4.9: an erased row can have got another key in events that we have missed. An update or
  /// a snapshot would then send it under that key, so the repair must look at these first.
  /// Returns the table's open orders if it is unverified, and otherwise none.
  result<std::span<const erased_row>> untraced_erasures(std::size_t table) {
    if (!untraced_erasures_.contains(table)) {
      const auto& binding = *bindings_[table];
      TALLYMESH_TRY(auto open, erased_rows(plan_, local_, chain_).open_in(binding));
      TALLYMESH_TRY(const auto state, open.empty() ? sync_state() : local_.state());
      const auto& verified = state.table(binding.settings.local).verified;
      if (verified.suspicion.empty() && verified.comparing.empty() && verified.differences == 0)
        open.clear();
      untraced_erasures_[table] = std::move(open);
    }
    return std::span<const erased_row>(untraced_erasures_.at(table));
  }

  result<bool> may_be_erased_row(const merged_event& merged,
                                 const streaming::logged_change& change) {
    const auto kind = merged.content.type;
    // A delete sends no values, and an insert is a new row.
    if (change.is_delete() || (kind == event_kind::create && change.old_key.empty())
        || kind == event_kind::truncate)
      return false;
    TALLYMESH_TRY(const auto orders, untraced_erasures(merged.table));
    if (orders.empty() || kind == event_kind::read) return !orders.empty();
    const auto& binding = *bindings_[merged.table];
    TALLYMESH_TRY(const auto last,
                  last_change_of(chain_.node, *binding.declared, change.former_key()));
    return last.state != chain_row::presence::present
           || may_be_erased(kafka::image_of(binding, change.columns).values, last, orders,
                            binding);
  }

  result<void> yield_with_key(const merged_event& merged, streaming::logged_change change,
                              transaction_sink& sink) {
    TALLYMESH_TRY(const bool is_exact,
                  deferred_keys_->follow(*bindings_[merged.table], merged.content, change,
                                         is_replaying_));
    if (!is_exact)
      TALLYMESH_CHECK(suspect(merged.table,
                              "two of its rows may have had one key for a moment, and the "
                              "events do not show which has stayed"));
    TALLYMESH_TRY(const bool is_in_doubt, may_be_erased_row(merged, change));
    if (is_in_doubt) TALLYMESH_CHECK(sink.add(change_of_lost_rows(*bindings_[merged.table])));
    return yield(std::move(change), sink);
  }

  // --- What needs the rows of the chain (K6). All events before it are there.

  result<void> each_row_on_chain(const table_binding& binding,
                                 const std::function<void(row_key, const value_map&)>& visit) {
    TALLYMESH_TRY(const auto height, head_height(chain_.node, /*is_latest=*/true));
    return each_chain_row(chain_.node, binding, height, {},
                          [&](row_key key, const value_map& row) {
                            visit(std::move(key), row);
                            return result<void>();
                          });
  }

  /// Yields deletes for the rows of the chain and the held rows whose keys are not in
  /// `snapshot_keys`. Each delete pauses until a person decides.
  result<void> yield_deletes(const table_binding& binding,
                             const std::unordered_set<std::string>& snapshot_keys,
                             transaction_sink& sink) {
    const auto& table = binding.settings.chain;
    std::set<row_key> keys;
    TALLYMESH_CHECK(each_row_on_chain(binding, [&](row_key key, const value_map& row) {
      if (!snapshot_keys.contains(key.hex)
          && may_delete(*binding.declared, binding.account.actor(), row))
        keys.insert(std::move(key));
    }));
    const auto note_held = [&](const streaming::held_rows& page) {
      for (const auto& [key, row] : page)
        if (row.version() != nullptr && (row.group != 0 || row.is_erased())
            && !snapshot_keys.contains(key.hex))
          keys.insert(key);
      return result<void>();
    };
    TALLYMESH_CHECK(held_store(plan_, local_).each_page(table, std::nullopt, {}, note_held));
    for (const auto& key : keys)
      if (const auto values = key_values(*binding.declared, key)) {
        auto removal = delete_of(binding, key, *values);
        removal.treatment = streaming::treatment::pause;
        TALLYMESH_CHECK(yield(std::move(removal), sink));
      }
    return is_in_transaction_ ? end_transaction(sink) : result<void>();
  }

  /// `suspect` skips a cause that it has just stored. The begin of a comparison must not hide a
  /// repeated one, so the last cause is forgotten before and after it.
  result<void> begin_snapshot(std::size_t table) {
    const auto& binding = *bindings_[table];
    last_causes_.erase(table);
    TALLYMESH_CHECK(suspect(table, "a new snapshot has not shown yet which rows are gone"));
    TALLYMESH_CHECK(
        local_.change_table(binding.settings.local, table_events::comparison_began{}));
    last_causes_.erase(table);
    auto& snapshot = snapshots_.insert_or_assign(table, later_snapshot{{}, row_counts(binding)})
                         .first->second;
    if (!binding.rules.is_keyless) return {};
    return each_row_on_chain(
        binding, [&](const row_key&, const value_map& row) { snapshot.unmatched.add(row); });
  }

  /// It counts as a comparison, because the chain now has the rows of the database.
  result<void> end_snapshot(std::size_t table) {
    const auto snapshot = std::move(snapshots_.extract(table).mapped());
    if (snapshot.is_cut) return suspect(table, "Kafka has deleted a part of its last snapshot");
    return local_.change_table(
        bindings_[table]->settings.local,
        table_events::comparison_ended{.differences = snapshot.unmatched.size(),
                                       .now_ms = static_cast<std::uint64_t>(wall_clock_ms())});
  }

  /// Call it when the chain has all earlier transactions. The end of a snapshot first yields
  /// the deletes of the rows that it lacks, and stays the barrier until these are held too.
  result<void> pass_barrier(transaction_sink& sink) {
    using enum merged_event::kind;
    const auto table = barrier_->table;
    if (barrier_->type == snapshot_ended) {
      auto& snapshot = snapshots_.at(table);
      if (!snapshot.is_cut && !bindings_[table]->rules.is_keyless
          && !snapshot.has_yielded_deletes) {
        snapshot.has_yielded_deletes = true;
        TALLYMESH_CHECK(yield_deletes(*bindings_[table], snapshot.keys, sink));
      }
      if (!sink.is_drained()) return {};
    }
    auto passed = *std::exchange(barrier_, std::nullopt);
    // The events behind the barrier are fetched already. So `read` must report progress, or the
    // caller would wait for Kafka.
    ++records_read_;
    if (passed.type == change) return take(std::move(passed), sink);
    return passed.type == snapshot_began ? begin_snapshot(table) : end_snapshot(table);
  }

  const settings& file_;
  const plan& plan_;
  local_database& local_;
  chain_view& chain_;
  kafka::topic_catalog& catalog_;
  kafka::partition_finder partition_finder_;

  // By partition. Those of the transaction topic are the last.
  kafka::partition_list partitions_;
  std::vector<std::size_t> table_of_;
  std::vector<std::string> streams_;
  progress_list on_chain_;
  std::map<std::size_t, std::int64_t> replay_ends_; ///< those that it has not reached again
  std::vector<std::int64_t> ends_, first_ends_, goal_;
  std::set<std::pair<std::size_t, std::int64_t>> after_gaps_; ///< the first offset behind one

  // By table. The blocked ones are the last.
  std::vector<const table_binding*> bindings_;
  std::vector<debezium::decoder> decoders_; ///< and one for the transaction topic
  /// Of the last event that was read, and of the last merged one with all columns of the plan.
  std::vector<std::shared_ptr<const debezium::table_description>> schemas_, whole_schemas_;
  std::map<std::size_t, later_snapshot> snapshots_;
  std::map<std::size_t, std::string> last_causes_;
  std::map<std::size_t, std::vector<erased_row>> untraced_erasures_; ///< during one `read`
  std::set<std::size_t> unblocked_; ///< K12: until their events have been read again

  std::optional<kafka::reader> reader_;
  std::optional<merger> merger_;
  std::optional<deferred_keys> deferred_keys_;
  std::optional<merged_event> barrier_;   ///< it waits until the streamer is drained
  streaming::positions unsent_positions_; ///< since the last change or commit that was yielded
  std::set<const table_binding*> truncated_; ///< in the present repair
  std::string stored_schemas_;

  std::uint64_t records_read_ = 0, commit_ms_ = 0,
                last_sent_ms_ = static_cast<std::uint64_t>(wall_clock_ms());
  bool is_in_transaction_ = false;
  bool ends_transaction_ = false;     ///< the next `read` begins by ending the open transaction
  bool has_seen_transaction_ = false; ///< an event has named one; see `note_schema`
  bool has_goal_ = false;             ///< `end_position` has been called
  bool has_passed_tables_ = false;    ///< the unsent positions are not only those of markers
  bool needs_start_ = false;          ///< the start offsets are not on the chain yet
  bool wants_repair_ = false;
  bool has_lost_rows_ = false, is_replaying_ = false, has_passed_commit_ = false; ///< L6
  std::uint64_t lost_since_ = 0;
  steady::time_point last_move_, last_ends_, last_merged_ = steady::now();
};

} // namespace

std::unique_ptr<change_source> make_topic_source(const settings& file, const plan& planned,
                                                 local_database& local, chain_view& chain) {
  return std::make_unique<topic_source>(file, planned, local, chain);
}

} // namespace tallymesh::tally::sync
