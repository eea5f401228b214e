// Kafka, through librdkafka: what the brokers have, a reader of partitions, and a producer with
// transactions. Calls block, each for a limited time. Errors: unavailable, with the last
// message of the library; bad_config, for a setting. One thread for each object.
#pragma once

#include "messages/base/file_descriptor.hpp"
#include "tools/sync/debezium/record.hpp"
#include "tools/sync/model/binding.hpp"

namespace tallymesh::tally::sync::kafka {

using debezium::record;

struct partition_name {
  std::string topic;
  std::int32_t number = 0;

  std::string to_text() const { return topic + "/" + std::to_string(number); }
  auto operator<=>(const partition_name&) const = default;
};
using partition_list = std::vector<partition_name>;

class connection; // a handle of the library

class cluster {
public:
  /// `followed` is the number of partitions that it will follow; they share 256 MiB of buffers.
  /// A broker delays its answer to a fetch while it has no records, and our other requests wait
  /// behind it. So if none is followed, we allow only a very short delay.
  static result<cluster> open(const kafka_settings& settings, std::size_t followed = 0);

  result<std::string> id();
  /// By topic, its partitions.
  result<std::map<std::string, partition_list>> topics();
  result<std::vector<std::int64_t>> first_offsets(const partition_list& partitions);
  /// The offsets after the last records that are committed.
  result<std::vector<std::int64_t>> end_offsets(const partition_list& partitions);

  /// Visits the last records of each partition in their order, with its index in `partitions`.
  /// If `visit` has never returned true for a partition, it begins further back.
  result<void> read_ends(const partition_list& partitions,
                         const std::function<bool(std::size_t, const record&)>& visit);
  /// Visits the records from `first` up to `ends`.
  result<void> read_range(const partition_list& partitions, std::span<const std::int64_t> first,
                          std::span<const std::int64_t> ends,
                          const std::function<result<void>(std::size_t, const record&)>& visit);

private:
  friend class reader;
  result<std::vector<std::int64_t>> offsets(const partition_list& partitions,
                                            std::int64_t bound);

  std::shared_ptr<connection> connection_;
};

/// Reads committed records, from each partition only when it is asked to.
class reader {
public:
  /// A cluster can have one reader of a partition at a time.
  static result<reader> open(const cluster& brokers, const partition_list& partitions,
                             std::span<const std::int64_t> offsets);

  struct item {
    std::optional<record> content; ///< none: the partition has no further one now
    std::int64_t end_offset = 0;   ///< in that case
  };
  /// Nothing if it has not been fetched yet. Errors: also expired, if the broker no longer has
  /// the offset.
  result<std::optional<item>> poll(std::size_t partition);
  /// Until a partition that `poll` has found empty has more.
  void wait(std::chrono::milliseconds limit);

private:
  struct state;
  std::shared_ptr<state> state_;
};

class producer {
public:
  /// Aborts the open transaction of an earlier producer with this id, which can then commit no
  /// more. `owner`: for the header of each record.
  static result<producer> open(const kafka_settings& settings, const std::string& owner);

  /// With compaction, unless it exists. `partitions`: none for the default of the brokers.
  result<void> create_topic(const std::string& topic, std::optional<int> partitions);
  /// Begins a transaction if there is none. The key chooses one of the first `partitions`, as
  /// in Java's clients. After an error, open a new producer.
  result<void> send(const std::string& topic, std::int32_t partitions, std::string_view key,
                    std::optional<std::string_view> content);
  result<void> commit();
  std::size_t uncommitted_bytes() const { return uncommitted_bytes_; }

private:
  std::shared_ptr<connection> connection_;
  std::string owner_;
  std::size_t uncommitted_bytes_ = 0;
};

} // namespace tallymesh::tally::sync::kafka
