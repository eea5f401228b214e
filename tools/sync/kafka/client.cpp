#include "tools/sync/kafka/client.hpp"

#include "messages/base/ascii.hpp"

#include <fcntl.h>
#include <librdkafka/rdkafka.h>
#include <poll.h>
#include <unistd.h>

namespace tallymesh::tally::sync::kafka {

namespace {

using namespace std::chrono_literals;
using steady = std::chrono::steady_clock;
using properties = std::vector<std::pair<std::string, std::string>>;

constexpr int request_timeout_ms = 10'000, transaction_timeout_ms = 60'000;
/// An event has a row twice, and its texts can need escapes.
const std::string max_record_bytes = "4194304";

template <auto release>
struct releaser {
  void operator()(auto* object) const { release(object); }
};
template <class T, auto release>
using owned = std::unique_ptr<T, releaser<release>>;

/// Lines of NAME=VALUE, as kcat reads them.
result<properties> read_properties(const std::filesystem::path& path) {
  properties all;
  if (path.empty()) return all;
  TALLYMESH_TRY(const auto text, configs::read_file(path));
  std::istringstream lines(text);
  std::size_t number = 1;
  for (std::string line; std::getline(lines, line); ++number) {
    if (trim(line).empty() || trim(line).starts_with('#')) continue;
    const auto equals = line.find('=');
    if (equals == line.npos)
      return make_error(errc::bad_config, path.string() + ", line " + std::to_string(number)
                                              + ": expected NAME=VALUE, such as "
                                                "security.protocol=SASL_SSL");
    all.emplace_back(trim(line.substr(0, equals)), trim(line.substr(equals + 1)));
  }
  return all;
}

} // namespace

class connection {
public:
  /// The file can replace `defaults`, but not `required`.
  static result<std::shared_ptr<connection>> open(const kafka_settings& settings,
                                                  rd_kafka_type_t type, properties defaults,
                                                  const properties& required) {
    auto opened = std::make_shared<connection>();
    opened->brokers_ = settings.brokers;
    auto all = std::move(defaults);
    append(all, {{"client.id", "tally-sync"}, {"reconnect.backoff.max.ms", "1000"}});
    TALLYMESH_TRY(const auto file_properties, read_properties(settings.properties_file));
    append(all, file_properties);
    append(all, required);
    all.emplace_back("bootstrap.servers", settings.brokers);
    owned<rd_kafka_conf_t, rd_kafka_conf_destroy> configuration(rd_kafka_conf_new());
    std::array<char, 512> why{};
    const auto refusal = [&] {
      return make_error(errc::bad_config,
                        settings.properties_file.string() + ": " + why.data()
                            + "; it takes the properties of librdkafka, not those of Java");
    };
    for (const auto& [name, content] : all) {
      if (rd_kafka_conf_set(configuration.get(), name.c_str(), content.c_str(), why.data(),
                            why.size())
          != RD_KAFKA_CONF_OK)
        return refusal();
      opened->uses_scram_ |= name.starts_with("sasl.mechanism") && content.starts_with("SCRAM");
    }
    rd_kafka_conf_set_opaque(configuration.get(), opened.get());
    rd_kafka_conf_set_error_cb(configuration.get(), note_error);
    rd_kafka_conf_set_log_cb(configuration.get(),
                             [](const rd_kafka_t*, int, const char*, const char*) {});
    opened->handle_.reset(rd_kafka_new(type, configuration.get(), why.data(), why.size()));
    if (!opened->handle_) return refusal();
    std::ignore = configuration.release();
    return opened;
  }

  rd_kafka_t* get() const { return handle_.get(); }

  /// The library connects again by itself. Its errors only explain why a request has failed.
  void serve_errors() { rd_kafka_poll(get(), 0); }
  bool has_error() const { return !last_error_.empty(); }
  void forget_errors() {
    serve_errors();
    last_error_.clear();
  }

  error failure(std::string_view fallback) {
    constexpr int first_version_with_scram = 0x02060100;
    serve_errors();
    auto text = "Kafka at " + brokers_ + ": "
                + (last_error_.empty() ? std::string(fallback) : last_error_);
    if (uses_scram_ && is_refused_ && rd_kafka_version() < first_version_with_scram)
      text += std::string(". With Kafka 4, SCRAM needs librdkafka 2.6.1 or later, and this is ")
              + rd_kafka_version_str() + "; install that, or use PLAIN over TLS";
    return make_error(errc::unavailable, std::move(text));
  }
  result<void> check(rd_kafka_error_t* raw) {
    const owned<rd_kafka_error_t, rd_kafka_error_destroy> failed(raw);
    if (!failed) return {};
    last_error_.clear();
    return failure(rd_kafka_error_string(raw));
  }

private:
  static void note_error(rd_kafka_t*, int code, const char* reason, void* self) {
    auto& opened = *static_cast<connection*>(self);
    if (code == RD_KAFKA_RESP_ERR__ALL_BROKERS_DOWN) return; // the one before it says why
    opened.is_refused_ = code == RD_KAFKA_RESP_ERR__AUTHENTICATION;
    const std::string_view text = reason;
    // The library gives only a text. It ends with a duration, which differs each time.
    opened.last_error_ = text.substr(0, text.rfind(" (after "));
  }

  std::string brokers_, last_error_;
  bool uses_scram_ = false, is_refused_ = false;
  owned<rd_kafka_t, rd_kafka_destroy> handle_;
};

// --- The cluster

result<cluster> cluster::open(const kafka_settings& settings, std::size_t followed) {
  constexpr std::size_t total_kib = 256 << 10, min_kib = 1024, max_kib = 32768,
                        default_kib = 8192;
  const auto buffer_kib =
      followed == 0 ? default_kib : std::clamp(total_kib / followed, min_kib, max_kib);
  cluster opened;
  TALLYMESH_TRY(opened.connection_,
                connection::open(settings, RD_KAFKA_CONSUMER,
                                 {{"fetch.wait.max.ms", followed == 0 ? "5" : "100"},
                                  {"fetch.error.backoff.ms", "100"},
                                  {"queued.max.messages.kbytes", std::to_string(buffer_kib)}},
                                 {{"isolation.level", "read_committed"},
                                  {"enable.partition.eof", "true"},
                                  {"enable.auto.commit", "false"},
                                  {"auto.commit.enable", "false"},
                                  {"auto.offset.reset", "error"},
                                  {"allow.auto.create.topics", "false"}}));
  return opened;
}

result<std::string> cluster::id() {
  // The id comes with the metadata, and `topics` reports a failure to get that sooner.
  TALLYMESH_CHECK(topics());
  char* raw = rd_kafka_clusterid(connection_->get(), request_timeout_ms);
  if (raw == nullptr) return connection_->failure("the brokers name no cluster");
  std::string text(raw);
  rd_kafka_mem_free(connection_->get(), raw);
  return text;
}

result<std::map<std::string, partition_list>> cluster::topics() {
  const rd_kafka_metadata_t* raw = nullptr;

  // The library retries by itself until the timeout. We wait in growing steps, so that a
  // refused connection is reported soon.
  for (int timeout_ms = 250;; timeout_ms *= 2) {
    const auto code =
        rd_kafka_metadata(connection_->get(), /*all_topics=*/1, nullptr, &raw, timeout_ms);
    if (code == RD_KAFKA_RESP_ERR_NO_ERROR) break;
    connection_->serve_errors();
    if (timeout_ms >= (connection_->has_error() ? 1000 : request_timeout_ms / 2))
      return connection_->failure(rd_kafka_err2str(code));
  }
  connection_->forget_errors();
  const owned<const rd_kafka_metadata_t, rd_kafka_metadata_destroy> metadata(raw);
  std::map<std::string, partition_list> all;
  for (const auto& topic : std::span(raw->topics, static_cast<std::size_t>(raw->topic_cnt)))
    for (std::int32_t number = 0; number < topic.partition_cnt; ++number)
      all[topic.topic].push_back({topic.topic, number});
  return all;
}

result<std::vector<std::int64_t>> cluster::offsets(const partition_list& partitions,
                                                   std::int64_t bound) {
  std::vector<std::int64_t> found;
  if (partitions.empty()) return found;
  const owned<rd_kafka_topic_partition_list_t, rd_kafka_topic_partition_list_destroy> list(
      rd_kafka_topic_partition_list_new(static_cast<int>(partitions.size())));
  for (const auto& [topic, number] : partitions)
    // In the place of a time, this request also takes the marks for the beginning and the end.
    rd_kafka_topic_partition_list_add(list.get(), topic.c_str(), number)->offset = bound;
  if (const auto code =
          rd_kafka_offsets_for_times(connection_->get(), list.get(), request_timeout_ms))
    return connection_->failure(rd_kafka_err2str(code));
  for (const auto& partition : partitions) {
    const auto* answer = rd_kafka_topic_partition_list_find(list.get(), partition.topic.c_str(),
                                                            partition.number);
    if (answer->err != RD_KAFKA_RESP_ERR_NO_ERROR || answer->offset < 0)
      return connection_->failure(partition.to_text() + ": " + rd_kafka_err2str(answer->err));
    found.push_back(answer->offset);
  }
  return found;
}

result<std::vector<std::int64_t>> cluster::first_offsets(const partition_list& partitions) {
  return offsets(partitions, RD_KAFKA_OFFSET_BEGINNING);
}
result<std::vector<std::int64_t>> cluster::end_offsets(const partition_list& partitions) {
  return offsets(partitions, RD_KAFKA_OFFSET_END);
}

result<void>
cluster::read_range(const partition_list& partitions, std::span<const std::int64_t> first,
                    std::span<const std::int64_t> ends,
                    const std::function<result<void>(std::size_t, const record&)>& visit) {
  std::vector<std::size_t> indexes; // for each unread partition, its index in `partitions`
  partition_list unread;
  std::vector<std::int64_t> next;
  for (std::size_t i = 0; i < partitions.size(); ++i)
    if (first[i] < ends[i]) {
      indexes.push_back(i);
      unread.push_back(partitions[i]);
      next.push_back(first[i]);
    }
  TALLYMESH_TRY(auto records, reader::open(*this, unread, next));
  for (auto last_record = steady::now();; records.wait(100ms)) {
    bool has_more = false;
    for (std::size_t i = 0; i < unread.size(); ++i) {
      const auto end = ends[indexes[i]];
      while (next[i] < end) {
        TALLYMESH_TRY(const auto item, records.poll(i));
        if (!item) break;
        next[i] = item->content ? item->content->offset + 1 : item->end_offset;
        // Offsets can have gaps, so the next record can already be beyond the range.
        if (item->content && next[i] <= end) TALLYMESH_CHECK(visit(indexes[i], *item->content));
        last_record = steady::now();
      }
      has_more = has_more || next[i] < end;
    }
    if (!has_more) return {};
    if (steady::now() - last_record > std::chrono::milliseconds(request_timeout_ms))
      return connection_->failure("the brokers send no records");
  }
}

result<void> cluster::read_ends(const partition_list& partitions,
                                const std::function<bool(std::size_t, const record&)>& visit) {
  TALLYMESH_TRY(auto lowest, first_offsets(partitions));
  TALLYMESH_TRY(auto ends, end_offsets(partitions));
  // Each pass reads the records before those of the last one, and 16 times as many. A partition
  // is finished when its end has come down to `lowest`, which we raise once `visit` is
  // satisfied.
  for (std::int64_t count = 8; lowest != ends; count = std::min(16 * count, INT64_MAX / 16)) {
    auto first = ends;
    for (std::size_t i = 0; i < first.size(); ++i)
      first[i] = std::max(lowest[i], ends[i] - count);
    TALLYMESH_CHECK(
        read_range(partitions, first, ends, [&](std::size_t i, const record& received) {
          if (visit(i, received)) lowest[i] = first[i];
          return result<void>();
        }));
    ends = first;
  }
  return {};
}

// --- The reader

struct reader::state {
  struct partition {
    partition_name name;
    owned<rd_kafka_topic_t, rd_kafka_topic_destroy> topic;
    owned<rd_kafka_queue_t, rd_kafka_queue_destroy> queue;
    std::int64_t next_offset = 0; ///< after a record; 0 once its end has been reported
  };

  std::shared_ptr<connection> brokers;
  file_descriptor wake_up, signal; ///< the ends of a pipe
  std::vector<partition> partitions;
  owned<rd_kafka_message_t, rd_kafka_message_destroy> last_message;

  ~state() {
    last_message.reset();
    for (const auto& [name, topic, queue, next_offset] : partitions) {
      rd_kafka_queue_io_event_enable(queue.get(), -1, nullptr, 0);
      rd_kafka_consume_stop(topic.get(), name.number);
    }
  }
};

result<reader> reader::open(const cluster& brokers, const partition_list& partitions,
                            std::span<const std::int64_t> offsets) {
  reader opened;
  opened.state_ = std::make_shared<state>();
  auto& shared = *opened.state_;
  shared.brokers = brokers.connection_;
  std::array<int, 2> ends{};
  if (::pipe2(ends.data(), O_NONBLOCK | O_CLOEXEC) != 0)
    return make_error(errc::unavailable, "the process has too many open files");
  shared.wake_up = file_descriptor(ends[0]);
  shared.signal = file_descriptor(ends[1]);
  for (std::size_t i = 0; i < partitions.size(); ++i) {
    state::partition added{partitions[i], {}, {}};
    added.topic.reset(
        rd_kafka_topic_new(shared.brokers->get(), added.name.topic.c_str(), nullptr));
    added.queue.reset(rd_kafka_queue_new(shared.brokers->get()));
    rd_kafka_queue_io_event_enable(added.queue.get(), shared.signal.get(), "1", 1);
    if (!added.topic
        || rd_kafka_consume_start_queue(added.topic.get(), added.name.number, offsets[i],
                                        added.queue.get())
               != 0)
      return shared.brokers->failure(rd_kafka_err2str(rd_kafka_last_error()));
    shared.partitions.push_back(std::move(added));
  }
  return opened;
}

result<std::optional<reader::item>> reader::poll(std::size_t partition) {
  auto& [name, topic, queue, next_offset] = state_->partitions[partition];
  auto* message = rd_kafka_consume_queue(queue.get(), 0);
  if (message == nullptr) { // the library reports the end only with its next fetch
    std::int64_t lowest = 0, highest = 0;
    const bool is_at_end =
        next_offset > 0
        && rd_kafka_get_watermark_offsets(state_->brokers->get(), name.topic.c_str(),
                                          name.number, &lowest, &highest)
               == RD_KAFKA_RESP_ERR_NO_ERROR
        && highest == next_offset;
    if (!is_at_end) return std::optional<item>();
    next_offset = 0;
    return item{{}, highest};
  }
  next_offset = message->err == RD_KAFKA_RESP_ERR_NO_ERROR ? message->offset + 1 : 0;
  state_->last_message.reset(message);
  if (message->err == RD_KAFKA_RESP_ERR__PARTITION_EOF) return item{{}, message->offset};
  if (message->err == RD_KAFKA_RESP_ERR__AUTO_OFFSET_RESET)
    return make_error(errc::expired,
                      "Kafka no longer has the next offset of " + name.to_text());
  if (message->err != RD_KAFKA_RESP_ERR_NO_ERROR)
    return state_->brokers->failure(name.to_text() + ": " + rd_kafka_message_errstr(message));
  const auto header = [&](const char* header_name) -> std::optional<std::string_view> {
    rd_kafka_headers_t* headers = nullptr;
    const void* content = nullptr;
    std::size_t size = 0;
    if (rd_kafka_message_headers(message, &headers) != RD_KAFKA_RESP_ERR_NO_ERROR
        || rd_kafka_header_get_last(headers, header_name, &content, &size)
               != RD_KAFKA_RESP_ERR_NO_ERROR)
      return std::nullopt;
    return std::string_view(static_cast<const char*>(content), size);
  };
  // A record without a time has -1. It gets 1, because 0 in a partition's progress means that
  // it has had no record.
  const auto written_ms =
      std::max<std::int64_t>(rd_kafka_message_timestamp(message, nullptr), 1);
  const auto new_key = header("__debezium.newkey");
  record received{message->offset,
                  static_cast<std::uint64_t>(written_ms),
                  {static_cast<const char*>(message->key), message->key_len},
                  std::nullopt,
                  new_key ? new_key : header("__debezium.oldkey"),
                  header(debezium::own_connector.c_str()).value_or("")};
  if (message->payload != nullptr)
    received.value.emplace(static_cast<const char*>(message->payload), message->len);
  return item{received};
}

void reader::wait(std::chrono::milliseconds limit) {
  pollfd readable{state_->wake_up.get(), POLLIN, 0};
  ::poll(&readable, 1, static_cast<int>(limit.count()));
  // Empties the pipe, so that the next call waits again.
  for (std::array<char, 512> signals;
       ::read(readable.fd, signals.data(), signals.size()) > 0;) {
  }
  state_->brokers->serve_errors();
}

// --- The producer

result<producer> producer::open(const kafka_settings& settings, const std::string& owner) {
  producer opened;
  opened.owner_ = owner;
  TALLYMESH_TRY(
      opened.connection_,
      connection::open(settings, RD_KAFKA_PRODUCER,
                       {{"compression.type", "lz4"}, {"message.max.bytes", max_record_bytes}},
                       {{"transactional.id", owner},
                        {"transaction.timeout.ms", std::to_string(transaction_timeout_ms)},
                        {"queue.buffering.max.kbytes", "65536"},
                        {"allow.auto.create.topics", "false"}}));
  TALLYMESH_CHECK(opened.connection_->check(
      rd_kafka_init_transactions(opened.connection_->get(), 2 * request_timeout_ms)));
  return opened;
}

result<void> producer::create_topic(const std::string& topic, std::optional<int> partitions) {
  auto* handle = connection_->get();
  std::array<char, 512> why{};
  const owned<rd_kafka_NewTopic_t, rd_kafka_NewTopic_destroy> request(rd_kafka_NewTopic_new(
      topic.c_str(), partitions.value_or(-1), -1, why.data(), why.size()));
  if (!request) return make_error(errc::bad_config, topic + ": " + why.data());
  auto* raw = request.get();
  rd_kafka_NewTopic_set_config(raw, "cleanup.policy", "compact");
  rd_kafka_NewTopic_set_config(raw, "max.compaction.lag.ms", "604800000"); // K10: seven days
  rd_kafka_NewTopic_set_config(raw, "max.message.bytes", max_record_bytes.c_str());
  const owned<rd_kafka_queue_t, rd_kafka_queue_destroy> answers(rd_kafka_queue_new(handle));
  rd_kafka_CreateTopics(handle, &raw, 1, nullptr, answers.get());
  const owned<rd_kafka_event_t, rd_kafka_event_destroy> answer(
      rd_kafka_queue_poll(answers.get(), request_timeout_ms));
  if (!answer || rd_kafka_event_error(answer.get()) != RD_KAFKA_RESP_ERR_NO_ERROR)
    return connection_->failure(
        "cannot create the topic " + topic + ": "
        + (answer ? rd_kafka_event_error_string(answer.get()) : "timeout"));
  std::size_t count = 0;
  const auto* created = *rd_kafka_CreateTopics_result_topics(
      rd_kafka_event_CreateTopics_result(answer.get()), &count);
  const auto code = rd_kafka_topic_result_error(created);
  if (code == RD_KAFKA_RESP_ERR_NO_ERROR || code == RD_KAFKA_RESP_ERR_TOPIC_ALREADY_EXISTS)
    return {};
  return connection_->failure("cannot create the topic " + topic + ": " + rd_kafka_err2str(code)
                              + "; an administrator can create it with cleanup.policy=compact");
}

result<void> producer::send(const std::string& topic, std::int32_t partitions,
                            std::string_view key, std::optional<std::string_view> content) {
  auto* handle = connection_->get();
  if (uncommitted_bytes_ == 0)
    TALLYMESH_CHECK(connection_->check(rd_kafka_begin_transaction(handle)));
  // Each record counts at least one byte, because 0 means that no transaction is open.
  uncommitted_bytes_ += 1 + key.size() + content.value_or("").size();
  std::array<rd_kafka_vu_t, 6> parts{};
  parts[0] = {RD_KAFKA_VTYPE_TOPIC, {.cstr = topic.c_str()}};
  parts[1] = {RD_KAFKA_VTYPE_KEY, {.mem = {const_cast<char*>(key.data()), key.size()}}};
  parts[2] = {RD_KAFKA_VTYPE_VALUE,
              {.mem = {content ? const_cast<char*>(content->data()) : nullptr,
                       content ? content->size() : 0}}};
  parts[3] = {RD_KAFKA_VTYPE_MSGFLAGS, {.i = RD_KAFKA_MSG_F_COPY | RD_KAFKA_MSG_F_BLOCK}};
  parts[4] = {RD_KAFKA_VTYPE_HEADER,
              {.header = {debezium::own_connector.c_str(), owner_.data(), std::ssize(owner_)}}};
  parts[5] = {RD_KAFKA_VTYPE_PARTITION,
              {.i32 = rd_kafka_msg_partitioner_murmur2(nullptr, key.data(), key.size(),
                                                       partitions, nullptr, nullptr)}};
  return connection_->check(rd_kafka_produceva(handle, parts.data(), parts.size()));
}

result<void> producer::commit() {
  if (uncommitted_bytes_ == 0) return {};
  uncommitted_bytes_ = 0;
  return connection_->check(
      rd_kafka_commit_transaction(connection_->get(), 2 * request_timeout_ms));
}

} // namespace tallymesh::tally::sync::kafka
