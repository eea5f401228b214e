#include "tools/sync/topics/topic_source.hpp"

#include "messages/base/clock.hpp"
#include "tools/sync/log/slot.hpp"
#include "tools/sync/model/row_digests.hpp"
#include "tools/sync/topics/held_values.hpp"
#include "tools/sync/topics/positions.hpp"
#include "tools/tables/reconcile/table_snapshot.hpp"

#include <spdlog/fmt/fmt.h>
#include <unordered_set>

namespace tallymesh::tally::sync {

namespace {

using namespace std::chrono_literals;
using debezium::merged_event, debezium::merger, debezium::partition_progress;
using event_kind = debezium::event::kind;
using steady = std::chrono::steady_clock;

/// An operation has a step for each partition that it moves.
constexpr std::size_t max_partitions = 500, move_bytes = 300;
/// Offsets that no change moves go to the chain after this time: those of tables, and those of
/// the transaction topic.
constexpr auto idle_table_interval = 2s, idle_marker_interval = 60s;
constexpr std::size_t max_unsent_moves = 100'000;

/// K6: what a later snapshot has shown so far.
struct later_snapshot {
  std::unordered_set<std::string> keys; ///< row_key::hex
  row_counts unmatched;                 ///< without a key: the rows of the chain
  bool is_cut = false;                  ///< Kafka may have deleted its first rows
};

/// Reads from one position of the chain on. After any error, a new one is needed.
class topic_reader {
public:
  topic_reader(const settings& file, const plan& planned, local_database& local,
               chain_view& chain)
      : file_(file), plan_(planned), local_(local), chain_(chain), catalog_(local.topics()) {}

  result<void> open() {
    TALLYMESH_CHECK(list_partitions());
    TALLYMESH_TRY(const auto cluster_id, catalog_.brokers().id());
    const log_identity cluster{derived_name(cluster_id).substr(6), 0, "kafka"};
    TALLYMESH_TRY(const auto height, head_height(chain_.node, true));
    TALLYMESH_TRY(const auto position, position_on_chain(chain_, plan_.log.slot, height));
    TALLYMESH_TRY(on_chain_, progress_on_chain(plan_, chain_, partitions_, height));
    TALLYMESH_TRY(const auto state, local_.state());
    const bool has_moved = position && position->source != cluster;
    if (has_moved && state.promoted_at != position->to_text())
      return make_error(errc::bad_config,
                        "the chain has got these topics from another cluster of Kafka, so "
                        "nothing is sent. If this one replaces it, run `tally sync promote "
                            + file_.path + "`");
    for (std::size_t table = 0; position && !state.has_read_log && table < tables(); ++table) {
      TALLYMESH_CHECK(
          suspect(table, "the file of the state was lost, with the rows that wait"));
    }
    TALLYMESH_CHECK(local_.set_state({{state_key::has_read_log, "yes"}}));
    number_ = position.value_or(log_position()).lsn + 1;
    TALLYMESH_TRY(auto node, connect_gateway(file_));
    sender_.emplace(plan_, local_, std::move(node),
                    streaming::streamer(streamer_options(cluster),
                                        position.value_or(log_position()), number_, {},
                                        state.deletes_sent),
                    std::bind_front(&topic_reader::moves_of, this));
    TALLYMESH_CHECK(start_reading(has_moved, position && position->changes > 0));
    TALLYMESH_CHECK(read_held_values(plan_, local_, chain_, machine()));
    return look_for_repairs();
  }

  result<sending::end_round> round() {
    const auto earlier_records = records_read_;
    if (!machine().held().empty() && steady::now() > last_look_ + 1s)
      TALLYMESH_CHECK(look_for_repairs());
    TALLYMESH_CHECK(read_events(1));
    if (machine().is_drained() && barrier_) TALLYMESH_CHECK(pass_barrier());
    if (machine().is_drained() && is_repair_due()) TALLYMESH_CHECK(repair());
    sending::end_round end{.is_reading = true};
    TALLYMESH_TRY(end.has_progress, sender_->begin_round(is_position_due()));
    if (end.has_progress) TALLYMESH_CHECK(read_events(2));
    TALLYMESH_TRY(end.delay, sender_->end_round());
    if (end.has_progress && end.delay.empty()) last_operation_ = steady::now();
    forget_sent_moves();
    const auto awaited = end.has_progress ? "" : merger_->awaited();
    if (awaited.empty()) last_merged_ = steady::now();
    if (steady::now() > std::max(last_merged_, last_ends_) + 200ms)
      TALLYMESH_CHECK(read_ends());
    if (steady::now() > last_merged_ + 5s) end.delay = "waiting for " + awaited + " in Kafka";
    end.has_progress = end.has_progress || records_read_ > earlier_records;
    return end;
  }

  void wait() { reader_->wait(200ms); }

  /// Errors: also expired, if it must be opened again.
  result<void> maintain() {
    if (current_partitions() != partitions_)
      return make_error(errc::expired, "Kafka has new topics or partitions");
    last_causes_.clear();
    TALLYMESH_CHECK(read_ends());
    return look_for_repairs();
  }

  /// The chain is to get all that the tables' topics have now.
  result<void> choose_goal() {
    TALLYMESH_CHECK(read_ends());
    goal_ = ends_;
    has_goal_ = true;
    return {};
  }
  std::uint64_t records_before_goal() const { return records_before(goal_); }
  result<bool> has_unsent() {
    if (records_before_goal() > 0 || barrier_
        || (!snapshots_.empty() && !merger_->awaited().empty()))
      return true;
    TALLYMESH_CHECK(look_for_repairs());
    return has_due_rows_;
  }

  source::backlog unsent() const {
    const auto now_ms = static_cast<std::uint64_t>(wall_clock_ms());
    const auto records = records_before(ends_);
    return {records, records == 0 ? 0 : now_ms - std::min(now_ms, last_sent_ms_)};
  }

private:
  /// A partition's progress, which holds from one change of the streamer on.
  struct offset_move {
    std::uint64_t transaction = 0, change = 0;
    std::size_t partition = 0;
    partition_progress to;

    bool is_with(const offset_move& other) const {
      return transaction == other.transaction && change == other.change;
    }
    bool is_within(const log_position& position) const {
      return std::tie(transaction, change) <= std::tie(position.lsn, position.changes);
    }
  };

  streaming::streamer& machine() { return sender_->machine(); }
  std::size_t tables() const { return plan_.tables.size(); }
  const kafka::partition_list& partitions_of(std::size_t table) const {
    return catalog_.partitions_of(
        table == merger::markers ? file_.kafka->transaction_topic
                                 : file_.kafka->topic_of(plan_.tables[table].settings.local));
  }

  /// K6: it is in the state file before the position passes its cause.
  result<void> suspect(std::size_t table, const std::string& cause) {
    if (std::exchange(last_causes_[table], cause) == cause) return {};
    return local_.suspect(plan_.tables[table].settings.local, cause);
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
    decoders_.resize(tables() + 1);
    schemas_.resize(tables());
    if (partitions_.size() <= max_partitions) return {};
    return make_error(errc::bad_config,
                      "the topics have " + grouped(partitions_.size())
                          + " partitions, and one file can read 500; adopt some tables with "
                            "--tables, and the others with another --file and --contract");
  }

  streaming::options streamer_options(log_identity cluster) const {
    streaming::options chosen{
        .source = std::move(cluster), .max_deletes = file_.max_deletes, .keeps_values = true};
    chosen.max_changes -= partitions_.size();
    chosen.max_bytes -= move_bytes * partitions_.size();
    return chosen;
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

  /// `has_moved`: the offsets on the chain are those of another cluster.
  result<void> start_reading(bool has_moved, bool is_in_transaction) {
    TALLYMESH_TRY(auto offsets, catalog_.brokers().first_offsets(partitions_));
    const auto now_ms = static_cast<std::uint64_t>(wall_clock_ms());
    TALLYMESH_TRY(ends_, catalog_.brokers().end_offsets(partitions_));
    std::uint64_t read_ms = 0;
    for (const auto& progress : on_chain_)
      read_ms = std::max(read_ms, progress ? progress->written_ms : 0);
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
      offsets[i] = progress.start_offset();
      if (progress != on_chain_[i]) moves_.push_back({number_, 1, i, progress});
    }
    goal_ = first_ends_ = ends_;
    needs_start_ = !moves_.empty();
    std::vector<std::string> collections;
    for (const auto& binding : plan_.tables) {
      TALLYMESH_CHECK(catalog_.describe(binding.settings.local));
      collections.push_back(catalog_.collection_of(binding.settings.local));
    }
    merger_.emplace(std::move(collections), starts);
    merger_->note_ends(ends_, now_ms);
    TALLYMESH_TRY(const auto brokers, kafka::cluster::open(*file_.kafka, partitions_.size()));
    TALLYMESH_TRY(reader_, kafka::reader::open(brokers, partitions_, offsets));
    catalog_.note_new_schema();
    if (is_in_transaction && has_gap)
      TALLYMESH_CHECK(count_change()); // its rest may never come
    end_transaction();
    return {};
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

  std::vector<step> moves_of(const streaming::operation& operation) const {
    std::map<std::size_t, const partition_progress*> earlier, moved;
    for (const auto& move : moves_) {
      if (!move.is_within(operation.to)) break;
      (move.is_within(operation.from) ? earlier : moved)[move.partition] = &move.to;
    }
    std::vector<step> steps;
    for (const auto& [partition, to] : moved) {
      const auto from =
          earlier.contains(partition) ? *earlier.at(partition) : on_chain_[partition];
      steps.push_back(position_step(stream_of(plan_, partitions_[partition]),
                                    from ? from->to_text() : "", to->to_text()));
    }
    return steps;
  }

  void forget_sent_moves() {
    for (; !moves_.empty() && moves_.front().is_within(machine().position());
         moves_.pop_front()) {
      on_chain_[moves_.front().partition] = moves_.front().to;
      last_sent_ms_ = moves_.front().to.written_ms;
      needs_start_ = false;
    }
    if (records_before(ends_) == 0) last_sent_ms_ = static_cast<std::uint64_t>(wall_clock_ms());
  }

  bool is_position_due() const {
    if (moves_.empty()) return false;
    const auto idle = steady::now() - last_operation_;
    if (needs_start_ || idle >= idle_marker_interval || moves_.size() >= max_unsent_moves / 10)
      return true;
    return (has_goal_ || records_before(first_ends_) > 0 || idle >= idle_table_interval)
           && std::ranges::any_of(moves_, [&](const offset_move& move) {
                return table_of_[move.partition] != merger::markers;
              });
  }

  // --- Events

  /// Gives the merger the records that it wants, as far as they have been fetched.
  result<void> read_records() {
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
        merger_->add(i, *item->content, std::move(decoded));
        if (records_read_ >= limit) break;
      }
    return {};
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

  result<void> read_events(std::size_t rounds) {
    constexpr std::uint64_t max_records = 100'000; // such as repeats
    const auto limit = records_read_ + max_records;
    while (!barrier_ && !is_repair_due() && !machine().has_enough(rounds)
           && (is_in_transaction_ || moves_.size() < max_unsent_moves)
           && records_read_ < limit) {
      TALLYMESH_CHECK(read_records());
      auto merged = merger_->next();
      if (!merged) break;
      if (merged->type != merged_event::kind::commit) last_merged_ = steady::now();
      TALLYMESH_CHECK(take(std::move(*merged)));
    }
    return {};
  }

  void note_moves(const merged_event& merged) {
    for (const auto& [partition, progress] : merged.progress) {
      const offset_move next{number_, changes_ + 1, partition, progress};
      auto earlier = moves_.rbegin(); // without a change between them, the last one is enough
      while (earlier != moves_.rend() && earlier->partition != partition
             && earlier->is_with(next))
        ++earlier;
      (earlier != moves_.rend() && earlier->is_with(next) ? *earlier : moves_.emplace_back()) =
          next;
    }
  }

  result<void> count_change() {
    if (!std::exchange(is_in_transaction_, true)) TALLYMESH_CHECK(machine().begin({number_}));
    TALLYMESH_CHECK(machine().count_change());
    ++changes_;
    return {};
  }

  void end_transaction() {
    machine().commit(++number_);
    is_in_transaction_ = false;
    changes_ = 0;
  }

  result<void> take(merged_event merged) {
    using enum merged_event::kind;
    if (merged.type == truncate || merged.type == snapshot_began
        || merged.type == snapshot_ended) {
      barrier_ = std::move(merged);
      if (is_in_transaction_) end_transaction();
      return {};
    }
    note_moves(merged);
    if (merged.type == doubt) return suspect(merged.table, merged.content.problem);
    if (merged.type == change) return take_change(std::move(merged));
    if (merged.type == commit) end_transaction();
    return {};
  }

  /// Nothing if it has no effect on the chain.
  result<std::optional<streaming::logged_change>> change_without_key(merged_event& merged) {
    const auto& binding = plan_.tables[merged.table];
    auto& content = merged.content;
    const auto snapshot = snapshots_.find(merged.table);
    const auto cause =
        content.type == event_kind::unreadable ? "a record cannot be read: " + content.problem
        : content.type != event_kind::create && content.type != event_kind::read
            ? "it has no key, so its updates and deletes are not shared"
        : merged.may_be_repeat
            ? "it has no key, and rows with one position in the log could be repeats; set "
              "provide.transaction.metadata=true in the connector"
        : merged.is_in_later_snapshot && snapshot == snapshots_.end()
            ? "it has no key, and its last snapshot was interrupted here"
            : "";
    if (!cause.empty()) TALLYMESH_CHECK(suspect(merged.table, cause));
    if (!cause.empty()
        || (merged.is_in_later_snapshot
            && snapshot->second.unmatched.take(kafka::image_of(binding, content.after).values)))
      return std::nullopt;
    const auto id = fmt::format("{:012x}{:012x}{}", content.position.time_ms % (1ull << 48),
                                content.offset % (1ll << 48), plan_.log.slot.substr(6));
    return store_of_event(binding, std::move(content.after), true, {}, row_id_from(id));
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

  result<void> take_change(merged_event merged) {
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
    if (change->key.hex.empty())
      TALLYMESH_CHECK(suspect(merged.table, "the key of an event cannot be read"));
    if (const auto snapshot = snapshots_.find(merged.table); snapshot != snapshots_.end())
      snapshot->second.keys.insert(change->key.hex);
    TALLYMESH_CHECK(count_change());
    machine().add(std::move(*change));
    return {};
  }

  // --- What needs the rows of the chain (K6). All events before it are there.

  result<void> each_row_on_chain(const table_binding& binding,
                                 const std::function<result<void>(const keyed_row&)>& visit) {
    TALLYMESH_TRY(const auto height, head_height(chain_.node, true));
    const auto visit_page = [&](const table_page& page) -> result<void> {
      for (const auto& row : page.rows) {
        TALLYMESH_CHECK(visit(row));
      }
      return {};
    };
    TALLYMESH_CHECK(read_snapshot(chain_.node, binding.settings.chain, height, visit_page));
    return {};
  }

  /// Holds a delete for each row that is not among `kept`. R4.3 applies if `is_certain`;
  /// otherwise all wait for a person.
  result<void> hold_deletes(const table_binding& binding,
                            const std::unordered_set<std::string>& kept, bool is_certain) {
    std::vector<row_key> keys;
    TALLYMESH_CHECK(each_row_on_chain(binding, [&](const keyed_row& row) -> result<void> {
      TALLYMESH_TRY(const auto values, decode<value_map>(row.row));
      if (auto hex = to_hex(row.key);
          !kept.contains(hex) && binding.has_constants(values, false)
          && may_delete(*binding.declared, binding.account.actor(), values))
        keys.push_back({binding.settings.chain, std::move(hex)});
      return {};
    }));
    const streaming::held_row removal{.is_blocking = true, .lsn = number_};
    for (const auto& [key, row] : streaming::held_rows(machine().held()))
      if (key.table == binding.settings.chain && !kept.contains(key.hex))
        machine().hold(key, removal);
    auto chain_removal = removal;
    if (!is_certain || (!binding.rules.is_cleaned && keys.size() >= min_emptying_deletes))
      chain_removal.status = entry_status::paused;
    for (const auto& key : keys)
      machine().hold(key, chain_removal);
    return {};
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
    return each_row_on_chain(binding, [&](const keyed_row& row) -> result<void> {
      TALLYMESH_TRY(const auto values, decode<value_map>(row.row));
      snapshot.unmatched.add(values);
      return {};
    });
  }

  /// It counts as a comparison, because the chain now has the rows of the database.
  result<void> end_snapshot(std::size_t table) {
    const auto& binding = plan_.tables[table];
    const auto snapshot = std::move(snapshots_.extract(table).mapped());
    if (snapshot.is_cut) return suspect(table, "Kafka has deleted a part of its last snapshot");
    if (!binding.rules.is_keyless) TALLYMESH_CHECK(hold_deletes(binding, snapshot.keys, false));
    TALLYMESH_CHECK(sender_->store_notes());
    return local_.change_table(
        binding.settings.local,
        table_events::comparison_ended{.differences = snapshot.unmatched.size(),
                                       .now_ms = static_cast<std::uint64_t>(wall_clock_ms())});
  }

  result<void> pass_barrier() {
    const auto merged = *std::exchange(barrier_, std::nullopt);
    const auto& binding = plan_.tables[merged.table];
    if (merged.type == merged_event::kind::snapshot_began) return begin_snapshot(merged.table);
    if (merged.type == merged_event::kind::snapshot_ended) return end_snapshot(merged.table);
    TALLYMESH_CHECK(binding.rules.is_keyless
                        ? suspect(merged.table, "it has no key, so its TRUNCATE is not shared")
                        : hold_deletes(binding, {}, true));
    note_moves(merged);
    return {};
  }

  // --- Held rows (K7)

  result<void> look_for_repairs() {
    last_look_ = steady::now();
    TALLYMESH_CHECK(sender_->store_notes());
    TALLYMESH_TRY(has_due_rows_, local_.ours().exists("has_rows_to_repair"));
    return {};
  }

  /// After a crash, the state file can be ahead of the chain until those events are read again.
  bool is_repair_due() const {
    return has_due_rows_ && !is_in_transaction_ && !barrier_
           && records_before(first_ends_) == 0;
  }

  result<void> repair() {
    TALLYMESH_CHECK(send_held_values(plan_, local_, chain_, *sender_, ++number_));
    has_due_rows_ = false;
    ++number_;
    return {};
  }

  const settings& file_;
  const plan& plan_;
  local_database& local_;
  chain_view& chain_;
  kafka::topic_catalog& catalog_;

  // By partition. Those of the transaction topic are the last.
  kafka::partition_list partitions_;
  std::vector<std::size_t> table_of_;
  std::vector<std::optional<partition_progress>> on_chain_;
  std::vector<std::int64_t> ends_, first_ends_, goal_;
  std::set<std::pair<std::size_t, std::int64_t>> after_gaps_; ///< the first offset behind one

  // By table:
  std::vector<debezium::decoder> decoders_; ///< and one for the transaction topic
  std::vector<std::shared_ptr<const debezium::table_description>> schemas_;
  std::map<std::size_t, later_snapshot> snapshots_;
  std::map<std::size_t, std::string> last_causes_;

  std::optional<kafka::reader> reader_;
  std::optional<merger> merger_;
  std::optional<merged_event> barrier_; ///< it waits until the streamer is drained
  std::deque<offset_move> moves_;       ///< that the chain lacks
  std::optional<streamer_driver> sender_;

  /// The streamer takes these for the LSN of a transaction, and for its changes so far.
  std::uint64_t number_ = 0, changes_ = 0;
  std::uint64_t records_read_ = 0, last_sent_ms_ = static_cast<std::uint64_t>(wall_clock_ms());
  bool is_in_transaction_ = false, has_seen_transaction_ = false, has_due_rows_ = false,
       has_goal_ = false;
  bool needs_start_ = false; ///< the start offsets are not on the chain yet
  steady::time_point last_operation_, last_ends_, last_look_, last_merged_ = steady::now();
};

/// Begins again at the position of the chain after each error.
class topic_source final : public source {
public:
  topic_source(const settings& file, const plan& planned, local_database& local,
               chain_view& chain)
      : file_(file), plan_(planned), local_(local), chain_(chain) {}

  /// All that the topics have at the start, unless something is in the way.
  result<void> load(const load_progress& progress) override {
    return with_reader([&]() -> result<void> {
      const auto total = reader_->records_before_goal();
      for (auto rest = total; rest > 0; rest = reader_->records_before_goal()) {
        if (!progress.report("", total - std::min(total, rest), total))
          return make_error(errc::expired, "the load was stopped");
        TALLYMESH_TRY(const auto round, reader_->round());
        if (!round.delay.empty()) break;
        if (!round.has_progress) reader_->wait();
      }
      return {};
    });
  }

  result<sending::end_round> send() override {
    return with_reader([&] { return reader_->round(); });
  }
  void wait(std::chrono::milliseconds pause) override {
    reader_ ? reader_->wait() : source::wait(pause);
  }
  /// The reader keeps the offsets.
  result<std::uint64_t> end_position() override {
    TALLYMESH_CHECK(with_reader([&] { return reader_->choose_goal(); }));
    return 0;
  }
  result<bool> has_unsent(std::uint64_t) override {
    return with_reader([&] { return reader_->has_unsent(); });
  }
  backlog unsent() const override { return reader_ ? reader_->unsent() : backlog(); }
  result<void> maintain() override {
    if (auto schemas = local_.topics().to_text(); schemas != stored_schemas_) {
      TALLYMESH_CHECK(local_.set_state({{state_key::topic_schemas, schemas}}));
      stored_schemas_ = std::move(schemas);
    }
    return with_reader([&] { return reader_->maintain(); });
  }

private:
  template <class Work>
  std::invoke_result_t<Work> with_reader(const Work& work) {
    if (!plan_.can_send) return {};
    return with_open(reader_, work, file_, plan_, local_, chain_);
  }

  const settings& file_;
  const plan& plan_;
  local_database& local_;
  chain_view& chain_;
  std::unique_ptr<topic_reader> reader_;
  std::string stored_schemas_;
};

} // namespace

std::unique_ptr<source> open_topics(const settings& file, const plan& planned,
                                    local_database& local, chain_view& chain) {
  return std::make_unique<topic_source>(file, planned, local, chain);
}

} // namespace tallymesh::tally::sync
