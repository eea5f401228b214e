// A synchronisation whose targets are topics of Kafka (K8 to K10 in RULES.md). All of its state
// is one record, which is committed with the events. Errors are those of the brokers and the
// node. One thread.
//
// If the cursors were stored apart from the events, a crash in between would send events twice,
// or never. So both go into one transaction of Kafka, and a new producer fences the earlier one
// before it reads the cursors.
//
// A topic is in one of two states. While its cursor has no `event_id`, it gets a snapshot,
// which is committed in parts and goes on after `last_key`. Then it follows the chain's events.
// It returns to the first state if rights or types change, or if the topic has lost events.
// Consumers keep each key until its tombstone, so a snapshot also sends one for each key that
// the topic has and the table lacks.
#pragma once

#include "tools/sync/kafka/client.hpp"
#include "tools/sync/targets/export.hpp"
#include "tools/sync/targets/schema.hpp"

namespace tallymesh::tally::sync::publishing {

struct topic_cursor {
  std::string table;
  std::int32_t partitions = 0; ///< at first. A key must stay in its partition, for compaction
  std::uint64_t first_height = 0; ///< of the first snapshot; a recovery can lower it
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
