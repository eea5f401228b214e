// A synchronisation whose targets are topics of Kafka (K8 to K10 in RULES.md). All of its state
// is one record, which is committed with the events. Errors are those of the brokers and the
// node. One thread.
#pragma once

#include "tools/sync/kafka/client.hpp"
#include "tools/sync/targets/export.hpp"
#include "tools/sync/targets/schema.hpp"

namespace tallymesh::tally::sync::publishing {

struct topic_cursor {
  std::string table;
  std::int32_t partitions = 0; ///< at first. A key must stay in its partition, for compaction
  std::uint64_t first_height = 0; ///< of the first snapshot
  std::string visibility;         ///< see table_schema
  std::string key_schema;         ///< a digest
  std::vector<file_column> columns;
  std::uint64_t height = 0; ///< of the snapshot; after it, all changes up to this block
  std::string event_id;     ///< empty until the snapshot is complete
  std::string last_key;     ///< of the snapshot so far, in hexadecimal
  std::uint64_t events = 0;
  std::string topic; ///< only in the record

  void restart() { std::tie(height, event_id, last_key) = std::tuple(0, "", ""); }
};
BOOST_DESCRIBE_STRUCT(topic_cursor, (),
                      (table, partitions, first_height, visibility, key_schema, columns, height,
                       event_id, last_key, events, topic))

struct cursors {

  std::string owner;
  std::uint64_t recoveries = 0;               ///< of the mesh
  std::map<std::string, topic_cursor> topics; ///< by name
};

std::string cursor_topic(const settings& file);

/// Without topics before the first run. Errors: also bad_config, if they are those of another
/// account or mesh, or if the file has left out a topic that erasures must reach.
result<cursors> read_cursors(const settings& file, const client::session& self,
                             kafka::cluster& brokers);

/// Also reports to the gateway. Errors: also bad_config; conflict, if another process writes or
/// a person must decide; expired, if it must be called again at once.
result<void> publish_changes(const settings& file, const export_options& options);

/// K10: lets the topics follow a recovery that has lost blocks. Returns how many had those.
result<std::size_t> give_up_lost_blocks(const settings& file);

} // namespace tallymesh::tally::sync::publishing
