#include "tools/sync/targets/topics/publisher.hpp"

#include "messages/base/clock.hpp"
#include "messages/encoding/encoding.hpp"
#include "tools/sync/chain_reports.hpp"
#include "tools/sync/debezium/encoder.hpp"
#include "tools/sync/feed.hpp"
#include "tools/tables/reconcile/table_snapshot.hpp"

#include <fcntl.h>
#include <numeric>
#include <sys/file.h>

namespace tallymesh::tally::sync::publishing {

namespace {

using namespace std::chrono_literals;
using steady = std::chrono::steady_clock;

constexpr std::size_t max_snapshot_commit_bytes = 32 << 20;
constexpr auto report_interval = 2s, idle_commit_interval = 60s;
constexpr auto idle_wait = 500ms;

struct cursor_record {
  std::uint32_t format = 1;
  std::string owner{};
  std::uint64_t recoveries = 0;
  std::vector<topic_cursor> topics{};
};
BOOST_DESCRIBE_STRUCT(cursor_record, (), (format, owner, recoveries, topics))

/// Names this synchronisation in Kafka. It is the producer's transactional id, and each record
/// has it in a header.
std::string owner_of(const settings& file, const client::session& self) {
  return "tallymesh-" + self.chain.substr(0, 16) + "-" + self.account + "-" + file.name;
}

/// The field without its limits. An event can be older than the version that has narrowed them.
contracts::field without_limits(contracts::field field) {
  using enum contracts::field_kind;
  if (field.kind == one_of) field.kind = text;
  field.min = field.kind == int64 || field.kind == decimal ? INT64_MIN : 0;
  field.max = field.kind == long_decimal ? contracts::max_long_digits : INT64_MAX;
  return field;
}

/// A value that is encrypted, or has an earlier type that no longer fits, is marked as
/// unreadable. To leave it out would make it look like NULL.
void put_value(value_map& row, const contracts::field& field, const json::value* content) {
  if (content == nullptr || content->is_null()) return;
  const auto why = unreadable_cause(*content);
  auto typed = typed_value(field, shown(*content));
  if (!typed) typed = typed_value(without_limits(field), shown(*content));
  put(row, field.name,
      why.empty() && typed ? *typed
                           : contracts::encryption::unreadable(why.empty() ? "invalid" : why));
}

value_map row_in(const table_schema& schema, const json::value& row) {
  value_map values;
  for (const auto* field : schema.fields)
    put_value(values, *field, member(row, field->name));
  return values;
}

/// The keys of the rows that a topic has. Each key is JSON that begins with its schema, which
/// is long and mostly the same. So the keys are grouped by schema, and only the rest is kept of
/// each.
class live_keys {
public:
  void insert(std::string_view key) { part_of(key).emplace(payload_of(key)); }
  void erase(std::string_view key) { part_of(key).erase(std::string(payload_of(key))); }
  /// Visits and removes all keys, except those with the same schema as `spared_key`.
  result<void> take(std::string_view spared_key,
                    const std::function<result<void>(const std::string&)>& visit) {
    for (auto& [schema, payloads] : keys_) {
      if (spared_key.starts_with(schema)) continue;
      for (const auto& payload : std::exchange(payloads, {})) {
        TALLYMESH_CHECK(visit(schema + payload));
      }
    }
    return {};
  }

private:
  static std::string_view payload_of(std::string_view key) {
    return key.substr(std::min(key.find(R"(,"payload":)"), key.size()));
  }
  std::set<std::string>& part_of(std::string_view key) {
    return keys_[std::string(key.substr(0, key.size() - payload_of(key).size()))];
  }

  std::map<std::string, std::set<std::string>> keys_;
};

/// The topic of one table. It only sends; the publisher commits.
class topic_writer final : public target {
public:
  /// `producer` and `cursor` must outlive it.
  topic_writer(kafka::producer& producer, std::string name, topic_cursor& cursor,
               table_schema readable, const std::string& chain)
      : topic(std::move(name)), stored(cursor), schema(std::move(readable)),
        producer_(producer) {
    if (schema.declared != nullptr)
      encoder_.emplace(chain, topic, *schema.declared, schema.fields);
  }

  std::set<std::string> tables() const override { return {stored.table}; }
  feed_cursor cursor() const override { return {stored.event_id, stored.height}; }
  result<void> take(std::span<const chain_event> events, const feed_cursor& end) override {
    for (const auto& event : events) {
      TALLYMESH_CHECK(event.table == stored.table ? add(event) : result<void>());
    }
    stored.event_id = end.id;
    stored.height = std::max(stored.height, end.height);
    return {};
  }

  std::string key_of(const value_map& row) const {
    return encoder_ ? encoder_->key_of(row) : "";
  }
  result<void> send_tombstone(const std::string& key) {
    return producer_.send(topic, stored.partitions, key, std::nullopt);
  }
  result<void> send(char operation, const value_map* before, const value_map* after,
                    const debezium::event_origin& origin) {
    const auto key = key_of(after ? *after : *before);
    ++stored.events;
    TALLYMESH_CHECK(producer_.send(topic, stored.partitions, key,
                                   encoder_->event_of(operation, before, after, origin)));
    return after ? result<void>() : send_tombstone(key);
  }

  const std::string topic;
  topic_cursor& stored;
  const table_schema schema;
  std::uint64_t records_seen = 0; ///< in the topic, by the last heartbeat

private:
  /// K10. A store whose values are erased has nothing to send. Its erasure follows.
  result<void> add(const chain_event& event) {
    // A key with another number of fields is from a removed table that had the same name.
    const auto& parts = list_of(event.key.json);
    if (parts.size() != schema.declared->key.size()) return {};
    value_map key;
    for (std::size_t i = 0; i < parts.size(); ++i)
      put_value(key, *schema.fields[i], &parts[i]);
    const auto [height, number] = event.place();
    const debezium::event_origin origin{height,       number,          event.time_ms,
                                        event.author, event.operation, event.kind == "erase"};
    if (origin.is_erasure)
      return event.removes_row() ? send('d', &key, nullptr, origin) : result<void>();
    if (event.kind != "change" || event.is_of_erasure
        || (event.erased && event.action == "store"))
      return {};
    const bool has_before = !event.before.json.is_null(),
               has_after = !event.after.json.is_null();
    const auto before = has_before ? row_in(schema, event.before.json) : key,
               after = row_in(schema, event.after.json);
    if (!has_after) return send('d', &before, nullptr, origin);
    return send(has_before || event.anonymises ? 'u' : 'c', has_before ? &before : nullptr,
                &after, origin);
  }

  kafka::producer& producer_;
  std::optional<debezium::encoder> encoder_;
};

class publisher {
public:
  publisher(const settings& file, const export_options& options, client::connection node)
      : file_(file), options_(options), chain_(std::move(node)) {
    for (const auto& table : file.tables)
      tables_.push_back(table.chain);
  }

  result<void> run() {
    TALLYMESH_CHECK(open());
    if (const auto lost = topics_with_lost_blocks(); !lost.empty())
      return advised_error(
          errc::conflict, advice::topics_with_lost_rows,
          "a recovery has lost blocks, and these topics may have the last copy of "
          "their changes: "
              + joined(lost) + ". Save what you need, and run `tally sync discard " + file_.path
              + " --lost`. Until then no change is sent, and no erasure");
    TALLYMESH_TRY(copy_, copy_registration::start(file_, chain_, instance_of_export(file_),
                                                  cursors_.topics.empty() ? copy_start::first
                                                                          : copy_start::again));
    TALLYMESH_CHECK(open_writers());
    options_.on_started();
    for (auto& writer : writers_) {
      TALLYMESH_CHECK(writer.stored.event_id.empty() ? send_snapshot(writer) : result<void>());
    }
    is_loading_ = false;
    if (!options_.is_once) options_.log("running");
    while (!options_.is_once || lowest_height() < first_head_) {
      TALLYMESH_CHECK(send_changes());
    }
    return commit();
  }

  result<std::size_t> give_up_lost_blocks() {
    TALLYMESH_CHECK(open());
    const auto lost = topics_with_lost_blocks();
    for (const auto& topic : lost)
      cursors_.topics.at(topic).restart();
    if (lost.empty()) return 0;
    TALLYMESH_CHECK(commit());
    return lost.size();
  }

  /// A failed report is not repeated, because the gateway notices the silence. A second process
  /// sends none, because it would replace the report of the first.
  void send_report(const char* state, const std::string& problem) {
    if (!lock_ || !is_alone()) return;
    if (const auto head = head_height(chain_.node, /*is_latest=*/false)) head_ = *head;
    api::sync_report report{
        {.lag_blocks = head_ - lowest_height(), .location = derived_name(host_name())},
        state,
        valid_utf8(problem.substr(0, max_exported_problem_bytes))};
    if (copy_ && !readable_.empty())
      report.copy = progress_of_export(file_, *copy_, lowest_height(), options_.is_once);
    std::ignore = options_.report(chain_.node, std::move(report));
    reported_ = steady::now();
  }

private:
  /// Whether no process on another host has reported lately. Kafka would not keep two apart:
  /// each would start again after it was fenced, and fence the other.
  bool is_alone() {
    constexpr std::int64_t max_report_age_ms = 15'000;
    const auto reports = chain_.node.syncs();
    // The node gives `problem` only to the account that has reported, even if the text is
    // empty. So its presence tells our reports from those of other accounts with the same name.
    return !reports || std::ranges::none_of(*reports, [&](const api::sync_status& report) {
      return report.name == file_.name && report.problem && report.age_ms < max_report_age_ms
             && report.state != "stopped" && report.location != derived_name(host_name());
    });
  }

  /// K8. The producer fences an earlier one, so the cursors are read after it has been opened.
  result<void> open() {
    file_descriptor lock(::open(file_.path.c_str(), O_RDONLY | O_CLOEXEC));
    if (!lock || ::flock(lock.get(), LOCK_EX | LOCK_NB) != 0)
      return make_error(errc::conflict, "another process of `tally sync` uses " + file_.path);
    if (!is_alone())
      return make_error(errc::conflict, "a process on another host writes these topics");
    lock_ = std::move(lock);
    TALLYMESH_TRY(head_, head_height(chain_.node, /*is_latest=*/true));
    first_head_ = head_;
    TALLYMESH_TRY(rules_, rules_version(chain_, tables_));
    TALLYMESH_TRY(brokers_, kafka::cluster::open(*file_.kafka));
    TALLYMESH_TRY(present_, brokers_.topics());
    TALLYMESH_TRY(producer_, kafka::producer::open(*file_.kafka, owner_of(file_, chain_.self)));
    TALLYMESH_TRY(cursors_, read_cursors(file_, chain_.self, brokers_));
    TALLYMESH_TRY(recovery_, unseen_recovery(chain_.self, cursors_.recoveries));
    // R1.6: a topic can have any row of the last block that was kept, and the new blocks can
    // retire these below the height of its first snapshot.
    if (recovery_)
      for (auto& [topic, cursor] : cursors_.topics)
        cursor.first_height = std::min(cursor.first_height, recovery_->kept_height);
    return {};
  }

  std::vector<std::string> topics_with_lost_blocks() const {
    std::vector<std::string> names;
    for (const auto& [topic, cursor] : cursors_.topics)
      if (recovery_ && !recovery_->lossless && cursor.height > recovery_->kept_height)
        names.push_back(topic);
    return names;
  }

  /// Why the topic needs a new snapshot (K9). Empty if it can go on.
  std::string reason_to_reload(const topic_writer& writer) const {
    // The key of an empty row shows only the schema that all keys have.
    if (writer.stored.key_schema != derived_name(writer.key_of({})))
      return "the type of its key has changed";
    if (writer.stored.visibility != writer.schema.visibility)
      return "the account's rights have changed";
    for (const auto& old : writer.stored.columns)
      if (std::ranges::count(writer.schema.columns, old) == 0)
        return "the field " + old.name + " has changed";
    return {};
  }

  /// The number of records that were ever written, including those that Kafka has removed
  /// since.
  result<std::uint64_t> count_records(const kafka::partition_list& partitions) {
    TALLYMESH_TRY(const auto ends, brokers_.end_offsets(partitions));
    return static_cast<std::uint64_t>(std::reduce(ends.begin(), ends.end()));
  }

  /// Creates the topic if it is missing, and forgets a cursor whose events are gone.
  result<void> prepare_topic(const std::string& topic, topic_cursor& cursor) {
    const auto partitions = std::ssize(present_[topic]);
    TALLYMESH_TRY(const auto records, count_records(present_[topic]));
    if (!cursor.table.empty() && (partitions < cursor.partitions || records < cursor.events)) {
      options_.log("a new snapshot of " + cursor.table
                   + ": its topic was deleted, or has lost events");
      cursor = {};
    }
    if (partitions == 0) TALLYMESH_CHECK(create_topic(topic, std::nullopt));
    if (cursor.partitions == 0)
      cursor.partitions = static_cast<std::int32_t>(present_[topic].size());
    return {};
  }

  /// Waits until the brokers know the topic, which takes a little longer than to create it.
  result<void> create_topic(const std::string& topic, std::optional<int> partitions) {
    TALLYMESH_CHECK(producer_.create_topic(topic, partitions));
    const auto is_known = [&] {
      if (auto topics = brokers_.topics()) present_ = std::move(*topics);
      return !present_[topic].empty() && brokers_.end_offsets(present_[topic]);
    };
    if (poll_until(10s, 50ms, is_known)) return {};
    return make_error(errc::unavailable, "the new topic " + topic + " has no leader");
  }

  result<void> open_writers() {
    if (!present_.contains(cursor_topic(file_)))
      TALLYMESH_CHECK(create_topic(cursor_topic(file_), 1));
    for (const auto& table : file_.tables) {
      const auto topic = file_.kafka->topic_of(table.local);
      TALLYMESH_TRY(const auto contract, chain_.contract_of(table.chain));
      auto& cursor = cursors_.topics[topic];
      auto& writer = writers_.emplace_back(producer_, topic, cursor,
                                           schema_of(contract, table.chain, chain_.self),
                                           chain_.self.chain);
      if (writer.schema.declared == nullptr)
        problem_ = unreadable_problem(table.chain, chain_.self);
      if (writer.schema.declared == nullptr && cursor.table.empty())
        return make_error(errc::bad_config, problem_);
      if (writer.schema.declared != nullptr) readable_.push_back(&writer);
      TALLYMESH_CHECK(prepare_topic(topic, cursor));
      const auto reason = cursor.height == 0 ? "" : reason_to_reload(writer);
      if (!reason.empty()) options_.log("a new snapshot of " + table.chain + ": " + reason);
      if (cursor.table != table.chain || !reason.empty()) cursor.restart();
      cursor.table = table.chain;
      // If the recovery has lost changes, `run` has stopped already for a topic above the kept
      // height. So here the lost blocks were empty: the cursor only has to go back, and the
      // topic needs no new snapshot.
      if (recovery_ && cursor.height > recovery_->kept_height) {
        cursor.height = recovery_->kept_height;
        if (!cursor.event_id.empty()) cursor.event_id = id_after(chain_.self, cursor.height);
      }
      cursor.visibility = writer.schema.visibility;
      cursor.columns = writer.schema.columns;
      cursor.key_schema = derived_name(writer.key_of({}));
    }
    return {};
  }

  result<void> heartbeat() {
    if (options_.is_stopping()) return make_error(errc::unavailable, "stopped by a signal");
    if (steady::now() - reported_ < report_interval) return {};
    const char* phase = is_loading_ ? "loading" : "running";
    send_report(problem_.empty() ? phase : "failing", problem_);
    if (options_.has_file_changed())
      return make_error(errc::expired, file_.path + " has changed");
    // A producer alone would not notice that the brokers are gone.
    TALLYMESH_TRY(auto topics, brokers_.topics());
    for (auto& writer : writers_) {
      TALLYMESH_TRY(const auto records, count_records(topics[writer.topic]));
      const bool exists = !topics[writer.topic].empty();
      const bool has_shrunk = writer.records_seen > records;
      if (exists) writer.records_seen = records;
      if (!exists || has_shrunk)
        return make_error(errc::expired, "the topic " + writer.topic + " was deleted");
    }
    return check_rules();
  }

  std::uint64_t lowest_height() const {
    auto lowest = head_;
    for (const auto* writer : readable_)
      lowest = std::min(lowest, writer->stored.height);
    return lowest;
  }

  /// F4. The node filters events by the rules that are in force when they are read.
  result<void> check_rules() {
    TALLYMESH_TRY(const auto rules, rules_version(chain_, tables_));
    if (rules == rules_) return {};
    return make_error(errc::expired, "a contract or the account has changed");
  }

  /// K8: adds the cursors to the transaction that has the events, and commits both. Only then
  /// are erasures confirmed.
  result<void> commit() {
    TALLYMESH_CHECK(check_rules());
    cursor_record stored{.owner = cursors_.owner, .recoveries = chain_.self.recoveries.size()};
    for (const auto& [topic, cursor] : cursors_.topics)
      stored.topics.emplace_back(cursor).topic = topic;
    TALLYMESH_CHECK(producer_.send(cursor_topic(file_), 1, "cursors", api::to_json(stored)));
    committed_ = steady::now();
    TALLYMESH_CHECK(producer_.commit());
    return is_loading_ || !copy_ ? result<void>()
                                 : copy_->confirm_through(chain_, lowest_height());
  }

  /// Errors: also bad_config, for a topic of another producer.
  result<live_keys> read_keys(const std::string& topic) {
    live_keys keys;
    const auto partitions = present_[topic];
    TALLYMESH_TRY(const auto first, brokers_.first_offsets(partitions));
    TALLYMESH_TRY(const auto ends, brokers_.end_offsets(partitions));
    const auto note_key = [&](std::size_t, const kafka::record& earlier) -> result<void> {
      if (earlier.owner != cursors_.owner)
        return make_error(errc::bad_config,
                          "the topic " + topic
                              + " has records of another producer; choose another name in "
                              + file_.path);
      if (earlier.value)
        keys.insert(earlier.key);
      else
        keys.erase(earlier.key);
      return heartbeat();
    };
    TALLYMESH_CHECK(brokers_.read_range(partitions, first, ends, note_key));
    return keys;
  }

  result<void> commit_if_large() {
    const bool is_due =
        producer_.uncommitted_bytes() >= max_snapshot_commit_bytes
        || (producer_.uncommitted_bytes() > 0 && steady::now() > committed_ + 10s);
    return is_due ? commit() : result<void>();
  }

  /// K9: sends all rows at one height, and tombstones for the other keys of the topic. After a
  /// crash it reads the same snapshot again, and skips the rows up to the last key that was
  /// committed.
  result<void> send_snapshot(topic_writer& writer) {
    auto& cursor = writer.stored;
    TALLYMESH_TRY(auto vanished, read_keys(writer.topic));
    if (cursor.height == 0) cursor.height = first_head_;
    if (cursor.first_height == 0) cursor.first_height = first_head_;
    const auto remove = [&](const std::string& key) -> result<void> {
      TALLYMESH_CHECK(writer.send_tombstone(key));
      return commit_if_large();
    };
    // Keys of an earlier schema get their tombstones first. A consumer can take such a key for
    // that of a new row, and would delete this row if the tombstone came after it.
    TALLYMESH_CHECK(vanished.take(writer.key_of({}), remove));
    const debezium::event_origin origin{cursor.height, 0, wall_clock_ms()};
    progress bar("sending " + cursor.table, 0);
    const auto send_page = [&](const table_page& page) -> result<void> {
      for (const keyed_row& stored : page.rows) {
        const auto& [key, encoded] = stored;
        TALLYMESH_TRY(const auto row, decode<value_map>(encoded));
        vanished.erase(writer.key_of(row));
        // A snapshot has its rows in the order of their keys, so this one was sent before the
        // crash.
        if (to_hex(key) <= cursor.last_key) continue;
        TALLYMESH_CHECK(writer.send('r', nullptr, &row, origin));
        cursor.last_key = to_hex(key);
      }
      bar.update(cursor.events);
      TALLYMESH_CHECK(commit_if_large());
      return heartbeat();
    };
    // R1.6: a snapshot lacks the retired rows, but they are not deleted, and must get no
    // tombstone.
    const auto send_retired = [&](const std::vector<json::value>& page) -> result<void> {
      for (const auto& retired : page) {
        const auto row = row_in(writer.schema, retired);
        vanished.erase(writer.key_of(row));
        TALLYMESH_CHECK(writer.send('r', nullptr, &row, origin));
      }
      TALLYMESH_CHECK(commit_if_large());
      return heartbeat();
    };
    if (const auto* declared = writer.schema.declared) {
      TALLYMESH_CHECK(read_snapshot(chain_.node, cursor.table, cursor.height, send_page));
      // A row that retired before the first snapshot was never in the topic, so we begin there.
      TALLYMESH_CHECK(each_retired_row(chain_.node, *declared, cursor.first_height,
                                       cursor.height, send_retired));
    }
    TALLYMESH_CHECK(vanished.take({}, remove));
    cursor.last_key.clear();
    cursor.event_id = id_after(chain_.self, cursor.height);
    return commit();
  }

  result<void> send_changes() {
    TALLYMESH_CHECK(heartbeat());
    if (readable_.empty()) {
      poll_until(report_interval, 50ms, options_.is_stopping);
      return {};
    }
    const auto delivered =
        feed_.deliver(std::vector<target*>(readable_.begin(), readable_.end()),
                      lowest_height() < head_ ? 0ms : idle_wait);
    // The cause can be a right that the account has lost. Then the error must be expired.
    if (!delivered) TALLYMESH_CHECK(check_rules());
    TALLYMESH_CHECK(delivered);
    chain_.node.read_after(readable_.front()->stored.height);
    const bool is_due =
        producer_.uncommitted_bytes() > 0 || steady::now() > committed_ + idle_commit_interval;
    return is_due ? commit() : result<void>();
  }

  const settings& file_;
  const export_options& options_;
  std::vector<std::string> tables_;
  chain_view chain_;
  std::optional<copy_registration> copy_;
  change_feed feed_{chain_};
  file_descriptor lock_;
  kafka::cluster brokers_;
  kafka::producer producer_;
  std::map<std::string, kafka::partition_list> present_; ///< the topics at the start
  cursors cursors_;
  std::optional<api::recovery> recovery_; ///< that the cursors have not followed
  std::deque<topic_writer> writers_;
  std::vector<topic_writer*> readable_;
  std::string rules_, problem_;
  std::uint64_t head_ = 0, first_head_ = 0;
  bool is_loading_ = true;
  steady::time_point reported_, committed_ = steady::now();
};

} // namespace

std::string cursor_topic(const settings& file) {
  return file.kafka->topic_of("tally_" + file.name);
}

result<cursors> read_cursors(const settings& file, const client::session& self,
                             kafka::cluster& brokers) {
  const auto topic = cursor_topic(file);
  TALLYMESH_TRY(auto present, brokers.topics());
  std::string text;
  TALLYMESH_CHECK(
      brokers.read_ends(present[topic], [&](std::size_t, const kafka::record& last) {
        text = last.value.value_or("");
        return true;
      }));
  cursors restored{owner_of(file, self), self.recoveries.size(), {}};
  if (text.empty()) return restored;
  const auto stored = api::parse<cursor_record>(text);
  if (!stored || stored->format != cursor_record().format || stored->owner != restored.owner)
    return make_error(
        errc::bad_config,
        topic + " belongs to another account, mesh or release; choose other topics in "
            + file.path);
  restored.recoveries = stored->recoveries;
  for (const auto& cursor : stored->topics) {
    const auto is_listed = [&](const table_settings& table) {
      return file.kafka->topic_of(table.local) == cursor.topic;
    };
    if (std::ranges::any_of(file.tables, is_listed))
      restored.topics[cursor.topic] = cursor;
    else if (present.contains(cursor.topic))
      return make_error(errc::bad_config, "the topic " + cursor.topic
                                              + " would miss erasures; list " + cursor.table
                                              + " in " + file.path + ", or delete the topic");
  }
  return restored;
}

result<void> publish_changes(const settings& file, const export_options& options) {
  TALLYMESH_TRY(auto node, connect_gateway(file));
  return run_and_report(publisher(file, options, std::move(node)), options);
}

result<std::size_t> give_up_lost_blocks(const settings& file) {
  TALLYMESH_TRY(auto node, connect_gateway(file));
  const export_options options;
  return publisher(file, options, std::move(node)).give_up_lost_blocks();
}

} // namespace tallymesh::tally::sync::publishing
