// The tables of a database that only Kafka shows. The last event of each topic describes its
// table, and an optional connection reads its rows. It changes nothing. Errors are those of the
// brokers, and of that connection. One thread.
//
// Kafka deletes old records, so the topic of a quiet table can be empty, and the planner would
// take that table for dropped. So the owner stores `to_text` in its state, and gives it back
// with each survey. That text also has what the reader has learnt from earlier events.
#pragma once

#include "tools/sync/kafka/client.hpp"

namespace tallymesh::tally::sync::kafka {

class topic_catalog {
public:
  static result<topic_catalog> open(const settings& file);

  const kafka_settings& kafka() const { return settings_; }
  cluster& brokers() { return brokers_; }

  /// Asks for the topics. Returns a text that changes with them, and with `note_new_schema`.
  result<std::string> refresh();
  /// Forgets the descriptions. `remembered`: what `to_text` has returned, for topics whose
  /// events Kafka has deleted.
  void start_survey(const std::string& remembered);
  std::string to_text() const;
  /// The reader of the events calls this when it starts, and when it meets a new schema or
  /// shard.
  void note_new_schema() { ++schemas_seen_; }
  /// Whether a reader has called `note_new_schema`. Otherwise only a survey finds a new schema.
  bool is_followed() const { return schemas_seen_ > 0; }

  /// Empty if there is no such topic.
  const partition_list& partitions_of(const std::string& topic) const;
  result<std::vector<std::string>> tables();
  /// Without columns if there is no such table.
  result<local_table> describe(const std::string& table);
  /// The same from the events that its topic has now.
  result<local_table> describe_anew(const std::string& table);
  /// Of a table that has been described: see debezium::table_description.
  std::string collection_of(const std::string& table) const;
  /// The time of the event that describes it.
  std::uint64_t described_ms(const std::string& table) const;
  /// Where Debezium writes the markers of the tables that have been described.
  std::string usual_transaction_topic() const;
  /// K7: what the events of a table have shown about the connector's placeholder.
  enum class placeholder_evidence { none, is_default, may_be_another };
  /// K7: which of a table's rows the reader has seen, with this file of the state.
  enum class coverage { unknown, all_rows, some_rows, some_rows_reported };
  /// K7, K11, K12: what the reader of a table's events has found. `to_text` includes it.
  struct observations {
    bool has_shards = false;            ///< see local_table
    std::int64_t partition_records = 0; ///< in the topics of its partitions, at the last report
    std::set<std::string> large_columns{};
    placeholder_evidence placeholder = placeholder_evidence::none;
    coverage rows = coverage::unknown;
    std::map<std::string, std::uint64_t> first_seen_ms{}; ///< by column, its first event
    std::uint64_t doubted_through_ms = 0; ///< a person is asked about the columns up to then
  };
  observations& observed(const std::string& table) { return observed_[table]; }
  /// What `status` says about the guarantees.
  std::vector<std::string> notes() const;

  /// Reads all rows through the connection. Errors: also bad_config, if the file names none.
  result<void> each_row(const table_binding& binding,
                        const std::function<result<void>(value_map)>& visit) const;

private:
  struct topic_table {
    local_table table;
    std::string server{}, collection{};
    std::string untested_producer{}; ///< K11: its name
    bool lacks_transaction = false;
    std::uint64_t time_ms = 0;
  };

  result<void> read_topics(const std::vector<std::string>& tables);

  kafka_settings settings_;
  std::string connection_, password_file_, path_;
  std::vector<std::string> local_tables_;
  cluster brokers_;
  std::optional<std::map<std::string, partition_list>> topics_;
  std::map<std::string, topic_table> described_, remembered_;
  std::map<std::string, observations> observed_;
  std::uint64_t schemas_seen_ = 0;
};

/// `columns`: as debezium::packed makes them. Null if they lack the column.
const value* value_for(const field_binding& shared, const value_map& columns);
row_image image_of(const table_binding& binding, const value_map& columns);

} // namespace tallymesh::tally::sync::kafka
