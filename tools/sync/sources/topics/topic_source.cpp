#include "tools/sync/sources/topics/topic_source.hpp"

#include "messages/base/clock.hpp"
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
        partition_finder_(catalog_) {}

  result<std::size_t> open(const start& from) override {
    TALLYMESH_CHECK(list_partitions());
    TALLYMESH_TRY(const auto cluster_id, catalog_.brokers().id());
    const auto cluster = derived_name(cluster_id).substr(6);
    TALLYMESH_TRY(on_chain_, progress_in(from.on_chain, plan_, partitions_));
    TALLYMESH_TRY(const auto state, local_.state());
    const auto known = from.on_chain.find(streaming::main_stream);
    const bool has_sent = known != from.on_chain.end();
    const bool has_moved = has_sent && known->second != cluster;
    if (has_moved && state.promoted_at != known->second)
      return make_error(errc::bad_config,
                        "the chain has got these topics from another cluster of Kafka, so "
                        "nothing is sent. If this one replaces it, run `tally sync promote "
                            + file_.path + "`");
    has_lost_rows_ = from.has_lost_rows;
    lost_since_ = from.lost_since;
    TALLYMESH_TRY(auto earlier, from.before_lost_rows && !has_moved
                                    ? progress_to_replay(*from.before_lost_rows)
                                    : progress_list());
    const bool is_in_doubt =
        (has_lost_rows_ && earlier.empty()) || (has_sent && !state.has_read_log);
    for (std::size_t table = 0; is_in_doubt && table < tables(); ++table) {
      TALLYMESH_CHECK(
          suspect(table, "the file of the state was lost, with the rows that wait"));
    }
    TALLYMESH_CHECK(
        local_.set_state({{state_key::has_read_log, "yes"},
                          {state_key::promoted_at, has_moved ? known->second : ""}}));
    if (!has_sent || has_moved) passed_[streaming::main_stream] = cluster;
    TALLYMESH_CHECK(start_reading(has_moved, from.is_in_transaction, earlier));
    TALLYMESH_CHECK(look_for_partitions());
    return partitions_.size() + 1;
  }

  result<sending::end_round> read(transaction_sink& sink) override {
    const auto earlier_records = records_read_;
    last_causes_.clear(); // a comparison may have ended them
    if (std::exchange(ends_transaction_, false)) TALLYMESH_CHECK(end_transaction(sink));
    TALLYMESH_CHECK(read_events(sink));
    if (barrier_ && (is_in_transaction_ || !wants_repair_) && sink.is_drained())
      TALLYMESH_CHECK(pass_barrier(sink));
    if (!is_in_transaction_ && !barrier_ && !sink.is_full() && is_position_due())
      TALLYMESH_CHECK(end_transaction(sink));
    const auto awaited = sink.is_drained() ? merger_->awaited() : "";
    if (awaited.empty()) last_merged_ = steady::now();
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

  /// The chain is to get all that the tables' topics have now. It keeps their offsets itself.
  result<std::uint64_t> end_position() override {
    TALLYMESH_CHECK(read_ends());
    goal_ = ends_;
    has_goal_ = true;
    return 0;
  }
  result<bool> has_unsent(std::uint64_t, bool) override {
    return records_before(goal_) > 0 || barrier_ || has_lost_rows_
           || (!snapshots_.empty() && !merger_->awaited().empty());
  }
  std::uint64_t changes_to_load() const override { return records_before(first_ends_); }

  /// Errors: also expired, if it must be opened again.
  result<void> maintain() override {
    TALLYMESH_CHECK(look_for_partitions());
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

  /// The rows that a comparison has named are read only now, so that no event is overtaken.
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
        found[std::move(key)] = store_of_event(binding, std::move(columns), false, {}, {});
      return result<void>();
    }));
    return found;
  }

  /// All rows that have come since the TRUNCATE are held behind it.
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
  std::size_t tables() const { return plan_.tables.size(); }
  const kafka::partition_list& partitions_of(std::size_t table) const {
    return catalog_.partitions_of(
        table == merger::markers ? file_.kafka->transaction_topic
                                 : file_.kafka->topic_of(plan_.tables[table].settings.local));
  }

  /// K6
  result<void> suspect(std::size_t table, const std::string& cause) {
    if (std::exchange(last_causes_[table], cause) == cause) return {};
    return held_store(plan_, local_).suspect(plan_.tables[table].settings.local, cause);
  }

  result<void> store_catalog() {
    auto schemas = catalog_.to_text();
    if (schemas == stored_schemas_) return {};
    TALLYMESH_CHECK(local_.set_state({{state_key::topic_schemas, schemas}}));
    stored_schemas_ = std::move(schemas);
    return {};
  }

  /// K11: reports each table once for the changes that the topics of its partitions have now.
  result<void> look_for_partitions() {
    std::vector<std::string> unchanged;
    for (std::size_t table = 0; table < tables(); ++table) {
      bool has_changes = false;
      for (std::size_t i = 0; i < on_chain_.size(); ++i)
        has_changes |=
            table_of_[i] == table && on_chain_[i] && on_chain_[i]->last_change.log != 0;
      if (!has_changes) unchanged.push_back(plan_.tables[table].settings.local);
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
    decoders_.resize(tables() + 1);
    schemas_.resize(tables());
    if (partitions_.size() <= max_partitions) return {};
    return make_error(errc::bad_config,
                      "the topics have " + grouped(partitions_.size())
                          + " partitions, and one file can read 500; adopt some tables with "
                            "--tables, and the others with another --file and --contract");
  }

  /// K6. Empty if the partition has all records from `progress` on.
  std::string gap_in(std::size_t partition, std::int64_t first_offset) const {
    const auto& progress = on_chain_[partition];
    const auto name = partitions_[partition].to_text();
    if (progress && progress->next_offset > ends_[partition])
      return "Kafka has lost records of " + name + ", or the topic was created again";
    if (first_offset > (progress ? progress->start_offset() : 0))
      return "Kafka has deleted records of " + name + " that the chain has not got";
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

  /// `has_moved`: the offsets on the chain are those of another cluster.
  result<void> start_reading(bool has_moved, bool is_in_transaction,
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
    bool has_gap = false;
    for (std::size_t i = 0; i < partitions_.size(); ++i) {
      auto progress = on_chain_[i].value_or(partition_progress::joining_after(read_ms));
      const auto gap = has_moved ? "it has moved to another cluster" : gap_in(i, offsets[i]);
      if (!gap.empty() && table_of_[i] != merger::markers)
        TALLYMESH_CHECK(suspect(table_of_[i], gap));
      if (!gap.empty()) progress.next_offset = offsets[i];
      has_gap = has_gap || !gap.empty();
      if (!gap.empty() && offsets[i] < ends_[i]) after_gaps_.emplace(i, offsets[i]);
      starts.push_back({table_of_[i], progress});
    }
    for (std::size_t i = 0; i < starts.size(); ++i) {
      auto& progress = starts[i].progress;
      if (has_gap) progress.open_offsets = 0;
      if (progress != on_chain_[i]) passed_[streams_[i]] = progress.to_text();
      is_in_transaction_ = is_in_transaction_ || progress.open_offsets > 0;
      if (!to_replay.empty()) {
        const auto reached = std::exchange(progress, *to_replay[i]).next_offset;
        if (table_of_[i] != merger::markers && progress.next_offset < reached)
          replay_ends_[i] = reached;
      }
      offsets[i] = progress.start_offset();
    }
    goal_ = first_ends_ = ends_;
    needs_start_ = has_passed_tables_ = !passed_.empty();
    is_replaying_ = !replay_ends_.empty();
    // The rest of an open transaction may never come.
    ends_transaction_ =
        !is_replaying_ && !is_in_transaction_ && (is_in_transaction || has_lost_rows_);
    is_in_transaction_ = is_in_transaction_ || is_replaying_ || ends_transaction_;
    std::vector<std::string> collections;
    for (const auto& binding : plan_.tables) {
      TALLYMESH_CHECK(catalog_.describe(binding.settings.local));
      collections.push_back(catalog_.collection_of(binding.settings.local));
    }
    merger_.emplace(std::move(collections), starts);
    merger_->note_ends(ends_, now_ms);
    TALLYMESH_CHECK(recall_records(offsets));
    TALLYMESH_TRY(const auto brokers, kafka::cluster::open(*file_.kafka, partitions_.size()));
    TALLYMESH_TRY(reader_, kafka::reader::open(brokers, partitions_, offsets));
    catalog_.note_new_schema();
    return {};
  }

  /// K2: the next records can be repeats of those before `starts`.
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

  // --- Offsets (K1)

  result<void> read_ends() {
    const auto now_ms = static_cast<std::uint64_t>(wall_clock_ms());
    TALLYMESH_TRY(ends_, catalog_.brokers().end_offsets(partitions_));
    merger_->note_ends(ends_, now_ms);
    last_ends_ = steady::now();
    return {};
  }

  std::uint64_t records_before(std::span<const std::int64_t> ends) const {
    std::uint64_t records = 0;
    for (std::size_t i = 0; i < ends.size() && table_of_[i] != merger::markers; ++i)
      records += on_chain_[i] && !needs_start_
                     ? std::max<std::int64_t>(ends[i] - on_chain_[i]->next_offset, 0)
                     : std::max<std::int64_t>(ends[i], 1);
    return records;
  }

  void note_moves(const merged_event& merged) {
    for (const auto& [partition, progress] : merged.progress) {
      passed_[streams_[partition]] = progress.to_text();
      if (replay_ends_.contains(partition)
          && progress.next_offset >= replay_ends_.at(partition))
        replay_ends_.erase(partition);
      has_passed_tables_ = has_passed_tables_ || table_of_[partition] != merger::markers;
    }
  }
  streaming::positions take_moves() {
    has_passed_tables_ = false;
    last_move_ = steady::now();
    return std::exchange(passed_, {});
  }

  bool is_position_due() const {
    const auto idle = steady::now() - last_move_;
    return (!passed_.empty() && idle >= idle_marker_interval)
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
      while (merger_->wants(i) && (records_read_ < limit || !merger_->knows_next(i))) {
        TALLYMESH_TRY(const auto item, reader_->poll(i));
        if (!item) break;
        if (!item->content) {
          merger_->reach_end(i, item->end_offset);
          continue;
        }
        ++records_read_;
        const auto table = std::min(table_of_[i], tables());
        auto decoded = decoders_[table].decode(*item->content);
        if (table < tables()) TALLYMESH_CHECK(note_schema(table, decoded));
        if (table < tables() && is_in_transaction_ && !is_replaying_ && on_chain_[i]
            && item->content->offset < on_chain_[i]->next_offset)
          TALLYMESH_CHECK(yield_as_sent(plan_.tables[table], decoded, sink));
        merger_->add(i, *item->content, std::move(decoded));
        if (records_read_ >= limit) break;
      }
    return {};
  }

  /// K3: the chain has this part of the transaction. If the rest must wait, so must its row.
  static result<void> yield_as_sent(const table_binding& binding, const debezium::event& event,
                                    transaction_sink& sink) {
    auto key = kafka::image_of(binding, event.key).key;
    if (key.empty()) return {};
    return sink.add({.table = &binding.rules,
                     .key = std::move(key),
                     .treatment = streaming::treatment::skip});
  }

  /// The transaction topic is created with the first transaction, before its events.
  result<void> note_schema(std::size_t table, const debezium::event& decoded) {
    if (decoded.table && std::exchange(schemas_[table], decoded.table) != decoded.table)
      catalog_.note_new_schema();
    if (decoded.transaction.empty() || std::exchange(has_seen_transaction_, true)) return {};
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

  result<void> yield(streaming::logged_change change, transaction_sink& sink) {
    is_in_transaction_ = true;
    if (!is_replaying_) change.reached = take_moves();
    change.begins_another = std::exchange(has_passed_commit_, false);
    if (is_replaying_ && change.is_insert) change.request.expect = "not_erased"; // L7
    if (is_replaying_) change.moved_since = lost_since_;
    return sink.add(std::move(change));
  }

  result<void> end_transaction(transaction_sink& sink) {
    if (std::exchange(has_lost_rows_, false)) {
      const auto& rules = plan_.tables.front().rules;
      TALLYMESH_CHECK(sink.add({.table = &rules,
                                .key = {rules.chain, unreadable_key},
                                .treatment = streaming::treatment::repair}));
    }
    is_in_transaction_ = is_replaying_ = false;
    return sink.commit({.reached = take_moves(), .time_ms = commit_ms_});
  }

  /// K2, K11: the event is applied nevertheless.
  result<void> report_doubts(const merged_event& merged) {
    const auto& content = merged.content;
    if (merged.is_of_shard) {
      auto& observed = catalog_.observed(plan_.tables[merged.table].settings.local);
      if (!std::exchange(observed.has_shards, true)) {
        TALLYMESH_CHECK(store_catalog());
        catalog_.note_new_schema();
      }
      return suspect(merged.table,
                     "its topic has events of several tables, whose keys could collide");
    }
    if (content.is_untested())
      return suspect(merged.table,
                     "it has events of the untested producer " + content.table->producer);
    if (!merged.may_be_repeat || plan_.tables[merged.table].rules.is_keyless) return {};
    return suspect(merged.table, "events were applied that could be repeats, or out of order");
  }

  result<void> take(merged_event merged, transaction_sink& sink) {
    using enum merged_event::kind;
    if (merged.type == snapshot_began || merged.type == snapshot_ended) {
      if (is_replaying_
          || (merged.type == snapshot_ended && !snapshots_.contains(merged.table)))
        return suspect(merged.table, "its last snapshot was read again, and not compared");
      barrier_ = std::move(merged);
      return is_in_transaction_ ? end_transaction(sink) : result<void>();
    }
    if (merged.type == change && !sink.is_drained()
        && deferred_keys_->needs_chain(plan_.tables[merged.table], merged.content)) {
      barrier_ = std::move(merged);
      return {};
    }
    note_moves(merged);
    if (merged.type == change || merged.type == truncate)
      commit_ms_ = std::min(merged.content.position.time_ms,
                            static_cast<std::uint64_t>(wall_clock_ms()));
    TALLYMESH_CHECK(report_doubts(merged));
    if (merged.type == doubt) return suspect(merged.table, merged.content.problem);
    if (merged.type == change) return take_change(std::move(merged), sink);
    if (merged.type == truncate) {
      const auto& binding = plan_.tables[merged.table];
      return binding.rules.is_keyless
                 ? suspect(merged.table, "it has no key, so its TRUNCATE is not shared")
                 : yield_with_key(merged, change_of_all_rows(binding, true), sink);
    }
    if (merged.type != commit) return {};
    has_passed_commit_ = !replay_ends_.empty();
    return is_in_transaction_ && !has_passed_commit_ ? end_transaction(sink) : result<void>();
  }

  /// Nothing if it has no effect on the chain.
  result<std::optional<streaming::logged_change>> change_without_key(merged_event& merged) {
    const auto& binding = plan_.tables[merged.table];
    auto& content = merged.content;
    const auto snapshot = snapshots_.find(merged.table);
    const auto cause = content.type == event_kind::unreadable
                           ? "a record cannot be read: " + content.problem
                       : content.type != event_kind::create && content.type != event_kind::read
                           ? "it has no key, so its updates and deletes are not shared"
                       : merged.is_in_later_snapshot && snapshot == snapshots_.end()
                           ? "it has no key, and its last snapshot was interrupted here"
                           : "";
    if (!cause.empty()) TALLYMESH_CHECK(suspect(merged.table, cause));
    if (!cause.empty()
        || (merged.is_in_later_snapshot && !merged.may_be_repeat
            && snapshot->second.unmatched.take(kafka::image_of(binding, content.after).values)))
      return std::nullopt;
    const auto id = fmt::format("{:012x}{:012x}{}", content.position.time_ms % (1ull << 48),
                                content.offset % (1ll << 48), plan_.log.slot.substr(6));
    auto change = store_of_event(binding, std::move(content.after), true, {}, row_id_from(id));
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
    const auto& binding = plan_.tables[merged.table];
    auto& content = merged.content;
    if (content.type == event_kind::remove || content.type == event_kind::tombstone)
      return delete_of_event(binding, content.key);
    if (content.type != event_kind::unreadable)
      return store_of_event(binding, std::move(content.after),
                            content.type == event_kind::create && !merged.may_be_repeat,
                            content.old_key, {});
    for (const auto* shared : binding.columns()) // until a later event has the row
      if (find(content.key, shared->column.name) == nullptr)
        put(content.key, shared->column.name,
            debezium::packed({database::cell_type::unreadable, content.problem}));
    auto change = store_of_event(binding, std::move(content.key), false, {}, {});
    change.problem =
        make_error(errc::malformed, "the record at offset " + std::to_string(content.offset)
                                        + " cannot be read: " + content.problem);
    return change;
  }

  result<void> take_change(merged_event merged, transaction_sink& sink) {
    if (merged.content.type == event_kind::read && snapshots_.contains(merged.table)
        && after_gaps_.contains({merged.progress.front().first, merged.content.offset}))
      snapshots_.at(merged.table).is_cut = true;
    const auto& binding = plan_.tables[merged.table];
    for (const auto& shared : binding.fields)
      if (merged.content.has_row() && !shared.column.name.empty()
          && kafka::value_for(shared, merged.content.after) == nullptr)
        TALLYMESH_CHECK(suspect(merged.table, "events lack its column " + shared.column.name));
    TALLYMESH_TRY(auto change, binding.rules.is_keyless
                                   ? change_without_key(merged)
                                   : std::optional(change_with_key(merged)));
    if (!change) return {};
    if (change->key.hex == unreadable_key)
      TALLYMESH_CHECK(suspect(merged.table, "the key of an event cannot be read"));
    if (const auto snapshot = snapshots_.find(merged.table); snapshot != snapshots_.end())
      snapshot->second.keys.insert(change->key.hex);
    return binding.rules.is_keyless ? yield(std::move(*change), sink)
                                    : yield_with_key(merged, std::move(*change), sink);
  }

  result<void> yield_with_key(const merged_event& merged, streaming::logged_change change,
                              transaction_sink& sink) {
    TALLYMESH_TRY(const bool is_exact,
                  deferred_keys_->follow(plan_.tables[merged.table], merged.content, change,
                                         is_replaying_));
    if (!is_exact)
      TALLYMESH_CHECK(suspect(merged.table,
                              "two of its rows may have had one key for a moment, and the "
                              "events do not show which has stayed"));
    return yield(std::move(change), sink);
  }

  // --- What needs the rows of the chain (K6). All events before it are there.

  result<void> each_row_on_chain(const table_binding& binding,
                                 const std::function<void(row_key, const value_map&)>& visit) {
    TALLYMESH_TRY(const auto height, head_height(chain_.node, true));
    return each_chain_row(chain_.node, binding, height, {},
                          [&](row_key key, const value_map& row) {
                            visit(std::move(key), row);
                            return result<void>();
                          });
  }

  /// Of the rows that are not among `kept`. They all wait for a person.
  result<void> yield_deletes(const table_binding& binding,
                             const std::unordered_set<std::string>& kept,
                             transaction_sink& sink) {
    const auto& table = binding.settings.chain;
    std::set<row_key> keys;
    TALLYMESH_CHECK(each_row_on_chain(binding, [&](row_key key, const value_map& row) {
      if (!kept.contains(key.hex)
          && may_delete(*binding.declared, binding.account.actor(), row))
        keys.insert(std::move(key));
    }));
    const auto note_held = [&](const streaming::held_rows& page) {
      for (const auto& [key, row] : page)
        if (row.version() != nullptr && (row.group != 0 || row.is_erased())
            && !kept.contains(key.hex))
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

  result<void> begin_snapshot(std::size_t table) {
    const auto& binding = plan_.tables[table];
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
        plan_.tables[table].settings.local,
        table_events::comparison_ended{.differences = snapshot.unmatched.size(),
                                       .now_ms = static_cast<std::uint64_t>(wall_clock_ms())});
  }

  /// The end of a snapshot stays in the way until its deletes are held.
  result<void> pass_barrier(transaction_sink& sink) {
    using enum merged_event::kind;
    const auto table = barrier_->table;
    if (barrier_->type == snapshot_ended) {
      auto& snapshot = snapshots_.at(table);
      if (!snapshot.is_cut && !plan_.tables[table].rules.is_keyless
          && !std::exchange(snapshot.has_yielded_deletes, true))
        TALLYMESH_CHECK(yield_deletes(plan_.tables[table], snapshot.keys, sink));
      if (!sink.is_drained()) return {};
    }
    auto passed = *std::exchange(barrier_, std::nullopt);
    ++records_read_; // the events behind it are there already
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

  // By table:
  std::vector<debezium::decoder> decoders_; ///< and one for the transaction topic
  std::vector<std::shared_ptr<const debezium::table_description>> schemas_;
  std::map<std::size_t, later_snapshot> snapshots_;
  std::map<std::size_t, std::string> last_causes_;

  std::optional<kafka::reader> reader_;
  std::optional<merger> merger_;
  std::optional<deferred_keys> deferred_keys_;
  std::optional<merged_event> barrier_; ///< it waits until the streamer is drained
  streaming::positions passed_;         ///< since the last change or commit that was yielded
  std::set<const table_binding*> truncated_; ///< in the present repair
  std::string stored_schemas_;

  std::uint64_t records_read_ = 0, commit_ms_ = 0,
                last_sent_ms_ = static_cast<std::uint64_t>(wall_clock_ms());
  bool is_in_transaction_ = false, ends_transaction_ = false, has_seen_transaction_ = false,
       has_goal_ = false, has_passed_tables_ = false;
  bool needs_start_ = false; ///< the start offsets are not on the chain yet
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
