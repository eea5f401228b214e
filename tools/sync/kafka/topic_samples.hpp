// K11: whether a topic has all changes of one table, from a producer that we have tested. No
// single event shows that, so this looks at the first and the last records of each partition,
// also in the producer's other topics. Errors are those of the brokers. One thread.
#pragma once

#include "tools/sync/debezium/decoder.hpp"
#include "tools/sync/kafka/topic_catalog.hpp"

namespace tallymesh::tally::sync::kafka {

struct topic_sample {
  std::shared_ptr<const debezium::table_description> table{}; ///< null without events
  std::string untested_producer{};
  std::set<std::string> origins{};         ///< see debezium::event
  std::set<std::uint64_t> logs{};          ///< of its changes; empty if it has only snapshots
  std::set<std::uint64_t> snapshot_rows{}; ///< digests
  std::int64_t records = 0;                ///< all that its topic has ever had
  bool is_whole = true;                    ///< it covers all of these
};

/// By default, PostgreSQL's connector writes the snapshot of a partitioned table into the
/// table's topic, but its changes only into those of its partitions. The events do not say
/// which tables these are. So a topic counts as one of a partition if it has the columns of a
/// table that has no change yet, and either its name or its rows point to that table.
class partition_finder {
public:
  /// The catalog must outlive it.
  explicit partition_finder(topic_catalog& catalog) : catalog_(catalog) {}

  /// For each of the tables that seems to have partitions: their samples, by topic.
  result<std::map<std::string, std::map<std::string, topic_sample>>>
  find(const std::vector<std::string>& tables);

private:
  result<void> update_samples(const std::vector<std::string>& topics);

  topic_catalog& catalog_;
  std::map<std::string, topic_sample> samples_; ///< by topic
};

/// The remedy for a table with such partitions.
inline const std::string partition_advice =
    "set publish.via.partition.root=true in the connector, and publish_via_partition_root in "
    "its publication";

/// Why these tables should not be shared, each with its remedy. `is_trusted`: --trust-producer.
result<std::vector<std::string>>
objections_to(topic_catalog& catalog, std::span<const table_settings> tables, bool is_trusted);

} // namespace tallymesh::tally::sync::kafka
