// K2 to K5 against a model: a producer that crashes, loses records on their way and repeats
// others, partitions that are fetched at their own pace, and a reader that starts again.
#include "tests/long_tests.hpp"
#include "tools/sync/debezium/merger.hpp"

#include <boost/test/unit_test.hpp>
#include <random>

namespace sync_debezium_merger_tests {

using namespace tallymesh;
using namespace tallymesh::tally::sync::debezium;
using tallymesh::tally::sync::debezium::event;
using kind = event::kind;

/// Two for each of two tables, and then two of markers.
constexpr std::size_t partitions = 6, first_of_markers = 4;

struct stored_record {
  record envelope;
  event content;
};

change_reader reader_of(const std::vector<stored_record>& partition) {
  return [&partition](std::int64_t first, std::int64_t end, const auto& visit) -> result<bool> {
    for (auto offset = first; offset < end; ++offset)
      visit(partition[offset].content);
    return first > 0;
  };
}

/// The log of a database, as the records that a producer makes of it.
class database_log {
public:
  explicit database_log(std::mt19937& random) : random_(random) {
    for (int number = 1; number <= 40; ++number)
      add_transaction(number);
  }

  std::vector<std::vector<std::pair<std::size_t, event>>> transactions; ///< with partitions
  std::map<std::string, std::size_t> changes;                           ///< by transaction

  /// A connector that knows of no commit yet names the LSN of its stored offset instead.
  void note_restart() {
    auto& first = transactions.front();
    for (auto& [partition, content] : first)
      if (content.is_in_log()) content.position.major = first[1].second.position.minor;
  }

private:
  void add_transaction(int number) {
    const auto id = std::to_string(number);
    auto& records = transactions.emplace_back();
    records.emplace_back(first_of_markers + random_() % 2,
                         event{.type = kind::begin, .transaction = id});
    event end{.type = kind::end, .transaction = id};
    end.position.time_ms = static_cast<std::uint64_t>(number) / 3 * step_ms_;
    records.front().second.position = end.position;
    end.counts["db.other"] = 1;
    std::uint64_t order = 0;
    changes[id] = random_() % 4;
    for (std::size_t i = 0; i < changes[id]; ++i) {
      const std::size_t table = random_() % 2;
      // Transactions overlap, so the second number does not always grow.
      const source_position position{number == 1 ? 0 : 1000ul + number,
                                     1000 - 10ul * number + i, 0, 0, end.position.time_ms};
      const auto add = [&](kind type, std::int64_t key, bool changes_key) {
        event change{.type = type,
                     .table = table_,
                     .key = {{"id", key}},
                     .changes_key = changes_key,
                     .position = position,
                     .transaction = id};
        change.position.row = type == kind::create;
        change.position.order = ++order;
        ++end.counts["db." + std::to_string(table)];
        records.emplace_back(2 * table + key % 2, change);
        if (type == kind::remove)
          records.emplace_back(2 * table + key % 2,
                               event{.type = kind::tombstone, .key = change.key});
      };
      const auto key = static_cast<std::int64_t>(random_() % 4);
      const auto choice = random_() % 4;
      add(choice < 2 ? kind::update : kind::remove, key, choice == 3);
      if (choice == 3) add(kind::create, key + 1 + static_cast<int>(random_() % 2), true);
    }
    records.emplace_back(first_of_markers + random_() % 2, end);
  }

  std::mt19937& random_;
  const std::uint64_t step_ms_ = random_() % 2 == 0 ? 1 : 3000; ///< between the times of commit
  std::shared_ptr<const table_description> table_ = std::make_shared<table_description>(
      table_description{database_family::postgresql, {}, {}, {}});
};

class model {
public:
  explicit model(unsigned seed) : random_(seed), log_(random_) { restart_reader(); }

  /// Returns the first violation; empty if there is none.
  std::string run() {
    while (violation_.empty()
           && (next_ < log_.transactions.size() || has_records_on_their_way())) {
      now_ms_ += random_() % 20;
      const auto choice = random_() % 100;
      if (choice < 15)
        produce();
      else if (choice < 55)
        deliver(random_() % partitions);
      else if (choice < 57)
        crash_producer();
      else if (choice < 59)
        restart_reader();
      else if (choice < 69)
        store_part();
      else
        read(random_() % partitions);
    }
    for (int round = 0; round < 900; ++round, now_ms_ += 50) {
      note_ends();
      read(round % partitions);
    }
    for (const auto& [id, count] : log_.changes)
      if (count > 0 && !committed_.contains(id))
        violate("the transaction " + id + " is missing");
    return violation_;
  }

private:
  void violate(const std::string& text) { violation_ = violation_.empty() ? text : violation_; }
  bool has_records_on_their_way() const {
    return !std::ranges::all_of(on_their_way_, &std::deque<stored_record>::empty);
  }

  void produce() {
    if (next_ == log_.transactions.size()) return;
    if (!has_records_on_their_way() && random_() % 2 == 0) stored_offset_ = next_;
    const auto& records = log_.transactions[next_];
    send(records.front());
    if (records.size() > 3 && random_() % 8 == 0) return stop_and_resume(records);
    std::for_each(records.begin() + 1, records.end(), [&](const auto& rest) { send(rest); });
    ++next_;
  }
  void send(const std::pair<std::size_t, event>& produced) {
    on_their_way_[produced.first].push_back({{.written_ms = now_ms_}, produced.second});
  }
  /// After its first event. The end marker counts only the rest.
  void stop_and_resume(std::vector<std::pair<std::size_t, event>> records) {
    auto rest = records.begin() + 1;
    --records.back().second.counts["db." + std::to_string(rest->first / 2)];
    do
      send(*rest++);
    while (rest->second.type == kind::tombstone);
    // An end without events, which is read before its begin, looks like that of other tables.
    if (rest + 1 == records.end()) rest->first = records.front().first;
    while (has_records_on_their_way())
      deliver(random_() % partitions);
    now_ms_ += 3000;
    send(records.front());
    std::for_each(rest, records.end(), [&](const auto& produced) { send(produced); });
    stored_offset_ = next_++;
  }
  void deliver(std::size_t partition) {
    for (auto& queue = on_their_way_[partition]; !queue.empty() && random_() % 8 > 0;
         queue.pop_front()) {
      queue.front().envelope.offset = std::ssize(kafka_[partition]);
      kafka_[partition].push_back(queue.front());
    }
  }
  void crash_producer() {
    if (++crashes_ > 5) return;
    on_their_way_ = {};
    next_ = stored_offset_;
    log_.note_restart();
    now_ms_ += 60'000;
  }

  void note_ends() {
    std::vector<std::int64_t> ends;
    for (const auto& partition : kafka_)
      ends.push_back(std::ssize(partition));
    merger_->note_ends(ends, now_ms_);
  }

  void restart_reader() {
    std::vector<merger::partition_start> starts;
    for (std::size_t i = 0; i < partitions; ++i) {
      starts.push_back({i < first_of_markers ? i / 2 : merger::markers, on_chain_[i]});
      fetched_[i] = on_chain_[i].start_offset();
    }
    merger_.emplace(std::vector<std::string>{"db.0", "db.1"}, starts);
    for (std::size_t i = 0; i < first_of_markers; ++i)
      if (fetched_[i] > 0) { // the least that a reader recalls
        const auto& last = kafka_[i][fetched_[i] - 1];
        merger_->recall(i, last.envelope, last.content);
      }
    uncommitted_.resize(stored_events_);
  }

  void read(std::size_t partition) {
    auto& offset = fetched_[partition];
    for (; merger_->wants(partition) && offset < std::ssize(kafka_[partition]); ++offset) {
      const auto& [envelope, content] = kafka_[partition][offset];
      merger_
          ->search_earlier_records(partition, envelope, content, reader_of(kafka_[partition]))
          .value();
      merger_->add(partition, envelope, content);
    }
    if (merger_->wants(partition)) merger_->reach_end(partition, offset);
    while (auto merged = merger_->next()) {
      if (merged->type == merged_event::kind::doubt) violate(merged->content.problem);
      const bool is_commit = merged->type == merged_event::kind::commit;
      uncommitted_.push_back(std::move(*merged));
      if (is_commit) commit();
    }
  }

  /// As for a transaction that needs several operations.
  void store_part() {
    for (; stored_events_ < uncommitted_.size(); ++stored_events_)
      for (const auto& [partition, progress] : uncommitted_[stored_events_].progress)
        on_chain_[partition] = progress;
  }

  void commit() {
    store_part();
    stored_events_ = 0;
    std::map<std::string, std::size_t> counts;
    for (const auto& merged : std::exchange(uncommitted_, {})) {
      const auto& change = merged.content;
      if (merged.type != merged_event::kind::change) continue;
      if (change.type == kind::tombstone) violate("a tombstone has deleted a row again");
      if (change.changes_key && change.old_key.empty()) violate("a key change was split");
      ++counts[change.transaction];
      for (const auto* key : {&change.key, &change.old_key}) {
        if (key->empty()) continue;
        auto& last = last_changes_[{merged.table, key->front().second.to_text()}];
        const std::pair place(std::stoul(change.transaction), change.position.minor);
        if (std::exchange(last, place) >= place)
          violate("a row was set back by the transaction " + change.transaction);
      }
    }
    for (const auto& [id, count] : counts)
      if (count != log_.changes[id] || !committed_.insert(id).second)
        violate("the transaction " + id + " is not whole");
  }

  std::mt19937 random_;
  database_log log_;
  std::uint64_t now_ms_ = 1;
  std::size_t next_ = 0, stored_offset_ = 0, crashes_ = 0;
  std::array<std::deque<stored_record>, partitions> on_their_way_;
  std::array<std::vector<stored_record>, partitions> kafka_;

  std::optional<merger> merger_;
  std::array<std::int64_t, partitions> fetched_{};
  std::vector<merged_event> uncommitted_;
  std::size_t stored_events_ = 0; ///< of these

  std::array<partition_progress, partitions> on_chain_{};
  std::map<std::pair<std::size_t, std::string>, std::pair<std::uint64_t, std::uint64_t>>
      last_changes_;
  std::set<std::string> committed_;
  std::string violation_;
};

BOOST_AUTO_TEST_CASE(a_transaction_that_is_fetched_late_is_not_merged_with_the_next) {
  merger reader({"db.0"}, std::vector<merger::partition_start>{{0}, {0}, {merger::markers}});
  const auto table = std::make_shared<table_description>(
      table_description{database_family::postgresql, {}, {}, {}});
  std::array<std::int64_t, 3> offsets{};
  std::string merged;
  const auto fetch = [&](std::size_t partition, event content) {
    reader.add(partition, {.offset = offsets[partition]++, .written_ms = 1},
               std::move(content));
    for (std::size_t i = 0; i < offsets.size(); ++i)
      reader.reach_end(i, offsets[i]);
    while (const auto next = reader.next())
      if (next->type == merged_event::kind::change)
        merged += next->content.transaction;
      else if (!merged.empty() && !merged.ends_with('.'))
        merged += '.';
  };
  const auto change_of = [&](std::uint64_t number) {
    return event{.type = kind::update,
                 .table = table,
                 .position = {number, number},
                 .transaction = std::to_string(number)};
  };
  const auto end_of = [](const char* id) {
    event end{.type = kind::end, .transaction = id};
    end.counts["db.0"] = 1;
    return end;
  };

  fetch(2, {.type = kind::begin, .transaction = "1"});
  fetch(2, end_of("1"));
  fetch(2, {.type = kind::begin, .transaction = "2"});
  fetch(0, change_of(2));
  fetch(1, change_of(1));
  fetch(2, end_of("2"));

  BOOST_TEST(merged == "1.2.");
}

BOOST_AUTO_TEST_CASE(each_transaction_arrives_once_and_whole) {
  BOOST_TEST(model(1105).run() == ""); // the rest of a transaction is read before its begin
  BOOST_TEST(model(2375).run() == ""); // its events are all read, but not all merged
  for (unsigned seed = 1; seed <= long_test_size(10'000); ++seed) {
    const auto violation = model(seed).run();
    BOOST_TEST_REQUIRE(violation.empty(), "seed " << seed << ": " << violation);
  }
}

/// One partition of a table, and one of markers.
struct two_partitions {
  merger merging{{"db.t"}, std::array<merger::partition_start, 2>{{{0}, {merger::markers}}}};
  std::vector<std::int64_t> ends{0, 0};
  std::string merged; ///< a letter for each output: its kind

  void add(std::size_t partition, std::uint64_t written_ms, event content) {
    merging.add(partition, {ends[partition]++, written_ms}, std::move(content));
    wait_until(written_ms);
  }
  void update(std::uint64_t lsn, std::uint64_t time_ms, const std::string& transaction = {}) {
    add(0, time_ms,
        {.type = kind::update,
         .position = {lsn, 0, 0, 0, time_ms},
         .transaction = transaction});
  }
  void end(const std::string& id, std::uint64_t events, std::uint64_t time_ms) {
    add(1, time_ms,
        {.type = kind::end,
         .position = {.time_ms = time_ms},
         .transaction = id,
         .counts = {{"db.t", events}}});
  }
  void wait_until(std::uint64_t now_ms) {
    merging.reach_end(0, ends[0]);
    merging.note_ends(ends, now_ms);
    while (const auto next = merging.next())
      if (next->type == merged_event::kind::change || next->type == merged_event::kind::doubt)
        merged += next->type == merged_event::kind::change ? "c" : "d";
      else if (merged.ends_with('c') || merged.ends_with('d'))
        merged += ';';
  }
};

BOOST_FIXTURE_TEST_CASE(a_lost_event_is_awaited_until_the_producer_has_gone_on,
                        two_partitions) {
  update(1, 1000, "1");
  end("1", 2, 1000);
  wait_until(3'600'000);
  BOOST_TEST(merged == "c");
  end("2", 0, 3'600'000);
  wait_until(3'630'000);
  BOOST_TEST(merged == "cd;");
}

/// It has gathered records while its broker was down, and crashes when some have arrived.
BOOST_FIXTURE_TEST_CASE(a_producer_that_crashes_after_an_outage_has_not_gone_on,
                        two_partitions) {
  update(1, 1000, "1");
  end("1", 2, 1000);
  end("2", 0, 61'000);
  wait_until(3'600'000);
  BOOST_TEST(merged == "c");
  update(2, 3'600'000, "1");
  wait_until(3'602'000);
  BOOST_TEST(merged == "cc;");
}

BOOST_FIXTURE_TEST_CASE(a_log_that_begins_again_is_no_repeat, two_partitions) {
  update(9, 1000);
  update(1, 2000);
  BOOST_TEST(merged == "c;dc;");
}

BOOST_AUTO_TEST_CASE(each_restore_concerns_all_tables_once) {
  using tables = std::set<std::size_t>;
  // The table 1 is quiet during the first restore. Returns what its next change puts in doubt.
  const auto doubts_after = [](std::uint64_t lsn) {
    merger merging{{"db.a", "db.b"}, std::array<merger::partition_start, 2>{{{0}, {1}}}};
    std::array<std::int64_t, 2> ends{};
    const auto update = [&](std::size_t table, std::uint64_t at, std::uint64_t time_ms) {
      merging.add(table, {ends[table]++, time_ms},
                  {.type = kind::update, .position = {at, 0, 0, 0, time_ms}});
      for (const std::size_t each : {0, 1})
        merging.reach_end(each, ends[each]);
      tables in_doubt;
      while (const auto next = merging.next())
        if (next->type == merged_event::kind::doubt) in_doubt.insert(next->table);
      return in_doubt;
    };
    update(0, 90, 1000);
    update(1, 91, 2000);
    BOOST_TEST((update(0, 50, 3000) == tables{0, 1}));
    return update(1, lsn, 4000);
  };
  BOOST_TEST((doubts_after(51) == tables{1}));
  BOOST_TEST((doubts_after(20) == tables{0, 1})); // a second restore
}

BOOST_FIXTURE_TEST_CASE(only_a_known_truncate_is_dropped_without_a_doubt, two_partitions) {
  const auto truncate = [&](std::uint64_t lsn, std::uint64_t time_ms) {
    add(0, 5000, {.type = kind::truncate, .position = {lsn, 0, 0, 0, time_ms}});
    wait_until(60'000);
  };
  for (int attempt = 0; attempt < 2; ++attempt) {
    truncate(10, 1000);
    truncate(20, 2000);
  }
  BOOST_TEST(merged == "");
  truncate(15, 500); // of a restored log
  update(16, 600);
  BOOST_TEST(merged == "d;d;");
}

/// The chain has the first of two events, which is in both partitions of its table.
BOOST_AUTO_TEST_CASE(a_new_reader_counts_a_repeated_truncate_once) {
  const source_position position{10, 0, 0, 0, 1000};
  const partition_progress sent{.next_offset = 1, .open_offsets = 1, .last_truncate = position};
  merger merging{
      {"db.t"},
      std::array<merger::partition_start, 3>{{{0, sent}, {0, sent}, {merger::markers}}}};
  merging.add(2, {0, 1000}, {.type = kind::begin, .transaction = "1"});
  merging.add(2, {1, 1000}, {.type = kind::end, .transaction = "1", .counts = {{"db.t", 2}}});
  for (const std::size_t partition : {0, 1}) {
    merging.add(partition, {0, 1000},
                {.type = kind::truncate, .position = position, .transaction = "1"});
    merging.reach_end(partition, 1);
  }
  BOOST_TEST(!merging.next());

  merging.add(0, {1, 1000},
              {.type = kind::create, .position = {11, 0, 0, 0, 1000}, .transaction = "1"});
  merging.reach_end(0, 2);
  BOOST_TEST((merging.next().value().type == merged_event::kind::change));
  BOOST_TEST((merging.next().value().type == merged_event::kind::commit));
}

BOOST_FIXTURE_TEST_CASE(a_resumed_transaction_waits_for_its_lagging_rest, two_partitions) {
  add(1, 1000, {.type = kind::begin, .transaction = "1"});
  update(1, 1000, "1");
  update(2, 1000, "1");
  add(1, 5000, {.type = kind::begin, .transaction = "1"});
  update(3, 5000, "1");
  end("1", 2, 5000);
  wait_until(60'000);
  BOOST_TEST(merged == "ccc");
  update(4, 5000, "1");
  wait_until(60'000);
  BOOST_TEST(merged == "cccc;");
}

/// Debezium 3.7 writes no second begin marker here, and counts on from its stored offset.
BOOST_FIXTURE_TEST_CASE(a_resumed_first_transaction_has_no_event_twice, two_partitions) {
  const auto change = [&](std::uint64_t last_commit, std::uint64_t lsn,
                          std::uint64_t written_ms) {
    add(0, written_ms,
        {.type = kind::update, .position = {last_commit, lsn, 0, 0, 1000}, .transaction = "1"});
  };
  add(1, 1000, {.type = kind::begin, .transaction = "1"});
  change(0, 11, 1000);
  change(0, 12, 1000);
  change(11, 12, 5000);
  end("1", 3, 5000);
  wait_until(60'000);
  BOOST_TEST(merged == "cc");
  change(11, 13, 5000);
  wait_until(60'000);
  BOOST_TEST(merged == "ccc;");
}

BOOST_FIXTURE_TEST_CASE(repeated_rows_of_a_copy_do_not_stand_in_for_its_rest, two_partitions) {
  const auto table = std::make_shared<table_description>(
      table_description{database_family::postgresql, {}, {}, {}});
  const auto copy = [&](std::uint64_t order, std::uint64_t written_ms) {
    event row{.type = kind::create,
              .table = table,
              .position = {5, 11, 1, order, 1000},
              .transaction = "1"};
    row.can_share_position = true;
    add(0, written_ms, std::move(row));
  };
  add(1, 1000, {.type = kind::begin, .transaction = "1"});
  for (const std::uint64_t written_ms : {1000, 5000}) {
    copy(1, written_ms);
    copy(2, written_ms);
  }
  end("1", 3, 5000);
  wait_until(60'000);
  copy(3, 5000);
  wait_until(60'000);
  BOOST_TEST(merged == "ccc;");
}

BOOST_FIXTURE_TEST_CASE(a_transaction_that_overlaps_the_first_is_no_repeat, two_partitions) {
  add(0, 1000, {.type = kind::update, .position = {0, 12, 0, 0, 1000}});
  add(0, 1000, {.type = kind::update, .position = {13, 11, 0, 0, 1000}});
  BOOST_TEST(merged == "c;c;");
}

/// As in a compressed transaction of MySQL without metadata.
BOOST_AUTO_TEST_CASE(changed_keys_at_one_position_are_paired_by_their_headers) {
  merger reader({"db.t"}, std::vector<merger::partition_start>{{0}, {0}, {0}});
  const auto half = [](kind type, std::int64_t key, std::int64_t other) {
    return event{.type = type,
                 .key = {{"id", key}},
                 .changes_key = true,
                 .own_key = boost::json::object{{"id", key}},
                 .other_key = boost::json::object{{"id", other}},
                 .position = {1, 4, type == kind::create},
                 .can_share_position = true};
  };
  const event update{.type = kind::update, .position = {1, 4}, .can_share_position = true};
  const std::array<std::vector<event>, 3> topic{
      {{half(kind::remove, 1, 11)},
       {update, half(kind::create, 11, 1), half(kind::remove, 2, 12)},
       {half(kind::create, 12, 2)}}};
  std::array<std::int64_t, 3> offsets{};
  std::string moves;
  for (int round = 0; round < 10; ++round) {
    for (std::size_t i = 0; i < topic.size(); ++i) {
      for (auto& next = offsets[i]; reader.wants(i) && next < std::ssize(topic[i]); ++next)
        reader.add(i, {.offset = next, .written_ms = 1}, topic[i][next]);
      if (reader.wants(i)) reader.reach_end(i, offsets[i]);
    }
    if (const auto next = reader.next(); next && !next->content.old_key.empty())
      moves += next->content.old_key.front().second.to_text() + ">"
               + next->content.key.front().second.to_text() + " ";
  }
  BOOST_TEST(moves == "1>11 2>12 ");
}

/// The records of one partition, all with the same time of commit.
struct one_partition {
  partition_progress read;
  repeat_filter filter{100, {}};

  std::vector<stored_record> kafka;
  std::int64_t records_read_again = 0;

  novelty add(std::uint64_t written_ms, const event& content) {
    const record received{read.next_offset, written_ms};
    const auto read_again = [&](std::int64_t first, std::int64_t end, const auto& visit) {
      records_read_again += end - first;
      return reader_of(kafka)(first, end, visit);
    };
    filter.search_earlier_records(read, received, content, read_again).value();
    kafka.push_back({received, content});
    return filter.judge(read, received, content);
  }
  void restart_reader() { filter = {100, *partition_progress::from_text(read.to_text())}; }
  static event change(kind type, std::int64_t key, std::uint64_t place, std::uint64_t log = 1) {
    return {.type = type, .key = {{"id", key}}, .position = {1, place, 0, 0, 1000, log}};
  }
};

BOOST_FIXTURE_TEST_CASE(a_position_in_another_log_proves_no_repeat, one_partition) {
  add(1, change(kind::update, 1, 50));
  add(1, change(kind::update, 1, 60));
  restart_reader();
  BOOST_TEST((add(2, change(kind::update, 1, 50)) == novelty::repeat));
  BOOST_TEST((add(2, change(kind::update, 1, 50, 2)) == novelty::doubtful));
}

BOOST_FIXTURE_TEST_CASE(a_restored_log_has_no_repeats, one_partition) {
  for (std::int64_t key = 1; key <= 5000; ++key)
    add(1, change(kind::update, key, 10 * key));
  restart_reader();
  for (std::int64_t key = 4000; key <= 5000; ++key)
    BOOST_TEST_REQUIRE((add(2, change(kind::update, -key, 10 * key)) == novelty::doubtful));
  BOOST_TEST(records_read_again < 1500);
}

BOOST_FIXTURE_TEST_CASE(the_changes_after_one_in_doubt_are_applied_again, one_partition) {
  add(1, change(kind::update, 1, 10));
  add(1, change(kind::update, 1, 20));
  kafka.front().content.type = kind::ignored; // as after a compaction
  restart_reader();
  BOOST_TEST((add(2, change(kind::update, 1, 10)) == novelty::doubtful));
  restart_reader();
  filter.recall(read, kafka[1].envelope, kafka[1].content);
  BOOST_TEST((add(2, change(kind::update, 1, 20)) == novelty::doubtful));
  BOOST_TEST((add(2, change(kind::update, 1, 30)) == novelty::fresh));
  BOOST_TEST((add(3, change(kind::update, 1, 30)) == novelty::repeat));
}

BOOST_FIXTURE_TEST_CASE(a_repeat_from_another_server_is_not_new, one_partition) {
  const auto insert = [&](std::uint64_t gtid, std::int64_t key, std::uint64_t file,
                          std::uint64_t place) {
    auto content = change(kind::create, key, place);
    content.position.major = file;
    content.position.gtid = {7, gtid};
    content.can_share_position = true;
    return add(1, content);
  };
  BOOST_TEST((insert(1, 1, 1, 10) == novelty::fresh));
  BOOST_TEST((insert(2, 2, 1, 20) == novelty::fresh));
  BOOST_TEST((insert(2, 3, 1, 30) == novelty::fresh));
  BOOST_TEST((insert(1, 1, 1, 110) == novelty::doubtful));
  BOOST_TEST((insert(2, 2, 1, 120) == novelty::doubtful));
  restart_reader();
  BOOST_TEST((insert(2, 3, 5, 30) == novelty::doubtful));
  BOOST_TEST((insert(3, 4, 5, 40) == novelty::fresh));
}

BOOST_FIXTURE_TEST_CASE(a_transaction_goes_on_only_while_the_digests_cover_it, one_partition) {
  const auto insert = [&](std::uint64_t gtid, std::int64_t key, std::uint64_t place) {
    auto content = change(kind::create, key, place);
    content.position.gtid = {7, gtid};
    content.can_share_position = true;
    return add(1, content);
  };
  for (std::int64_t key = 1; key <= 1000; ++key) // it forgets between two transactions
    BOOST_TEST_REQUIRE((insert(1 + key / 7, key, key) == novelty::fresh));
  for (std::int64_t key = 1001; key <= 2000; ++key)
    insert(500, key, key);
  BOOST_TEST((insert(500, 1001, 5000) == novelty::doubtful)); // from another server
  BOOST_TEST((insert(501, 2001, 6000) == novelty::fresh));
  restart_reader();
  BOOST_TEST((insert(501, 2001, 7000) == novelty::doubtful));
}

struct without_gtids : one_partition {
  std::uint64_t place = 0;
  global_id gtid{};

  /// At the next place. The row has one value; 0 stands for no row, and the key 0 for none.
  novelty write(std::uint64_t second, std::int64_t key, std::int64_t before, std::int64_t after,
                std::string transaction = {}) {
    auto content = change(before == 0  ? kind::create
                          : after == 0 ? kind::remove
                                       : kind::update,
                          key, place += 10);
    content.table = std::make_shared<table_description>(
        table_description{database_family::mysql, {}, {}, {}});
    if (key == 0) content.key.clear();
    if (after != 0) content.after = {{"value", after}};
    content.position.gtid = gtid;
    content.position.time_ms = 1000 * second;
    content.can_share_position = true;
    content.position.order = transaction.empty() ? 0 : place;
    content.transaction = std::move(transaction);
    return add(1, content);
  }
};

BOOST_FIXTURE_TEST_CASE(without_gtids_a_repeat_from_another_server_is_not_new, without_gtids) {
  BOOST_TEST((write(1, 1, 0, 5) == novelty::fresh));
  BOOST_TEST((write(2, 2, 0, 5) == novelty::fresh));
  BOOST_TEST((write(1, 3, 0, 5) == novelty::fresh)); // a slow statement
  BOOST_TEST((write(1, 1, 0, 5) == novelty::doubtful));
  BOOST_TEST((write(2, 2, 0, 5) == novelty::doubtful));
  BOOST_TEST((write(3, 1, 5, 6) == novelty::fresh));
  BOOST_TEST((write(3, 1, 6, 7) == novelty::fresh));
  BOOST_TEST((write(3, 1, 5, 6) == novelty::doubtful));
  BOOST_TEST((write(4, 4, 0, 5) == novelty::fresh));
  restart_reader();
  filter.recall(read, kafka.back().envelope, kafka.back().content);
  BOOST_TEST((write(4, 4, 0, 5) == novelty::doubtful));
}

BOOST_FIXTURE_TEST_CASE(without_gtids_changes_that_lead_a_row_back_are_in_doubt,
                        without_gtids) {
  for (const auto expected : {novelty::fresh, novelty::doubtful}) { // on two servers
    BOOST_TEST((write(1, 1, 5, 6) == expected));
    BOOST_TEST((write(1, 1, 6, 5) == expected));
  }
  BOOST_TEST((write(2, 1, 5, 6) == novelty::fresh));
}

BOOST_FIXTURE_TEST_CASE(a_connector_that_resumes_without_its_gtid_hides_no_repeat,
                        without_gtids) {
  gtid = {7, 1};
  BOOST_TEST((write(1, 1, 0, 5) == novelty::fresh));
  gtid = {};
  BOOST_TEST((write(1, 2, 0, 5) == novelty::fresh)); // the rest of that transaction
  gtid = {7, 2};
  BOOST_TEST((write(1, 3, 0, 5) == novelty::fresh));
  gtid = {};
  BOOST_TEST((write(1, 3, 0, 5) == novelty::doubtful)); // on another server
}

BOOST_FIXTURE_TEST_CASE(without_gtids_a_slow_statement_hides_no_repeat, without_gtids) {
  write(100, 0, 0, 5);
  for (std::int64_t key = 1; key <= 20; ++key)
    write(90, key, 0, 5);
  restart_reader();
  for (auto offset = kafka.size() - 10; offset < kafka.size(); ++offset)
    filter.recall(read, kafka[offset].envelope, kafka[offset].content);
  BOOST_TEST((write(100, 0, 0, 5) == novelty::doubtful));
}

BOOST_FIXTURE_TEST_CASE(without_gtids_each_change_at_one_place_is_judged, without_gtids) {
  for (const auto expected : {novelty::fresh, novelty::doubtful}) { // a compressed transaction
    write(1, 1, 5, 6);
    place -= 10;
    write(1, 1, 6, 5);
    place -= 10;
    BOOST_TEST((write(1, 2, 0, 5) == expected));
  }
}

BOOST_FIXTURE_TEST_CASE(without_gtids_ordinary_work_raises_no_doubt, without_gtids) {
  for (const auto& [before, after] : {std::pair(0, 5), {5, 6}, {6, 5}, {5, 0}})
    BOOST_TEST((write(1, 1, before, after) == novelty::fresh));
  for (std::int64_t key = 2; key < 2000; ++key) { // every other one commits a second late
    BOOST_TEST_REQUIRE((write(3 + key / 25 - key % 2, key, 0, 5) == novelty::fresh));
    if (key % 333 != 0) continue;
    restart_reader();
    for (auto offset = kafka.size() - 60; offset < kafka.size(); ++offset)
      filter.recall(read, kafka[offset].envelope, kafka[offset].content);
  }
  for (int row = 0; row < 3000; ++row) // equal rows, and more than it remembers
    BOOST_TEST_REQUIRE((write(100, 0, 0, 5, "load") == novelty::fresh));
  restart_reader();
  filter.recall(read, kafka.back().envelope, kafka.back().content);
  BOOST_TEST((write(100, 0, 0, 5, "load") == novelty::fresh));
}

/// Of a snapshot of a table without a key.
event keyless_row(std::uint64_t made_ns) {
  return {.type = kind::read, .snapshot = event::snapshot_part::full, .made_ns = made_ns};
}

BOOST_FIXTURE_TEST_CASE(a_copy_with_a_new_time_of_writing_is_not_new, one_partition) {
  read.follows_snapshot = true;
  BOOST_TEST((add(1, keyless_row(0)) == novelty::fresh));
  BOOST_TEST((add(2, keyless_row(0)) == novelty::doubtful));
  for (std::uint64_t made_ns = 10; made_ns < 1000; ++made_ns)
    BOOST_TEST_REQUIRE((add(made_ns, keyless_row(made_ns)) == novelty::fresh));
  restart_reader();
  filter.recall(read, kafka[900].envelope, kafka[900].content);
  BOOST_TEST((add(2000, keyless_row(500)) == novelty::doubtful));
  for (std::uint64_t made_ns = 3000; made_ns < 4000; ++made_ns)
    BOOST_TEST_REQUIRE((add(made_ns, keyless_row(made_ns)) == novelty::fresh));
  BOOST_TEST((add(5000, keyless_row(3000)) == novelty::doubtful));
}

BOOST_FIXTURE_TEST_CASE(a_row_without_a_key_is_new_only_if_no_record_can_equal_it,
                        one_partition) {
  const auto row = [](std::uint64_t made_ms) { return keyless_row(made_ms * 1'000'000); };
  read.follows_snapshot = true;
  for (const auto expected : {novelty::fresh, novelty::doubtful})
    for (const std::uint64_t made_ms : {1, 2})
      BOOST_TEST((add(5, row(made_ms)) == expected));
  restart_reader();
  BOOST_TEST((add(5, row(2)) == novelty::doubtful));
  for (std::uint64_t made_ms = 100; made_ms < 2000; ++made_ms) // it forgets, but in time
    BOOST_TEST_REQUIRE((add(made_ms / 10, row(made_ms)) == novelty::fresh));
}

BOOST_FIXTURE_TEST_CASE(repeats_are_known_beyond_what_is_remembered, one_partition) {
  for (const auto expected : {novelty::fresh, novelty::repeat})
    for (std::int64_t key = 1; key <= 1000; ++key)
      BOOST_TEST_REQUIRE((add(1, change(kind::update, key, key)) == expected));
  BOOST_TEST(read.skipped == 1000u);
  BOOST_TEST(records_read_again <= 2000);
  // Attempts that end early, so the originals are behind other repeats.
  for (const auto& [first, last] : {std::pair(150, 420), {300, 310}, {305, 1000}}) {
    restart_reader();
    for (std::int64_t key = first; key <= last; ++key)
      BOOST_TEST_REQUIRE((add(1, change(kind::update, key, key)) == novelty::repeat));
  }
}

BOOST_FIXTURE_TEST_CASE(a_tombstone_is_dropped_only_after_its_own_delete, one_partition) {
  const auto tombstone = [](std::int64_t key) {
    return event{.type = kind::tombstone, .key = {{"id", key}}};
  };
  add(1, change(kind::remove, 1, 10));
  BOOST_TEST((add(1, tombstone(1)) == novelty::no_change));
  add(1, change(kind::create, 1, 20));
  BOOST_TEST((add(1, tombstone(1)) == novelty::repeat)); // its batch is written twice
  add(2, change(kind::remove, 2, 30));
  BOOST_TEST((add(2, tombstone(3)) == novelty::fresh));
  add(3, change(kind::remove, 4, 40));
  restart_reader(); // Kafka has lost the delete since
  BOOST_TEST((add(3, tombstone(5)) == novelty::doubtful));
}

} // namespace sync_debezium_merger_tests
