// Reads the records of one topic: Debezium's change events and transaction markers, as JSON
// with schemas. It takes any bytes; what it cannot read is an event of the kind `unreadable`.
// Pure; one thread.
#pragma once

#include "tools/sync/debezium/columns.hpp"
#include "tools/sync/debezium/record.hpp"

namespace tallymesh::tally::sync::debezium {

/// What the events with one schema say about their table.
struct table_description {
  database_family family = database_family::untested;
  std::string server;     ///< the connector's topic.prefix
  std::string collection; ///< as transaction markers name it: "public.orders"
  sql_fragment sql_name;  ///< quoted for its database
  std::vector<event_column> columns{};
  std::string name{};     ///< without its schema
  std::string producer{}; ///< for people

  /// K11: then nothing is assumed about positions, transactions and the types of its database.
  bool is_untested() const { return family == database_family::untested; }
};

sql_fragment quoted_name(std::string_view name, char quote);

/// MySQL's GTID. A transaction keeps it on all servers, unlike its place in the binary log.
struct global_id {
  std::uint64_t source = 0; ///< a digest; 0 if there is none
  std::uint64_t number = 0;

  bool operator==(const global_id&) const = default;
};

/// Where a change is in the log of its database.
struct source_position {
  /// In PostgreSQL, the LSN of the last commit before the change, and that of the change. In
  /// MySQL, the number of the binary log's file, and the position in it.
  std::uint64_t major = 0, minor = 0; ///< together they never decrease
  /// Of changes that share these, later ones have a higher row, or a higher order.
  std::uint64_t row = 0, order = 0;
  std::uint64_t time_ms = 0; ///< of its commit, or of its snapshot
  std::uint64_t log = 0;     ///< a digest of its name; positions in two logs have no order
  global_id gtid{};

  /// MySQL's connector has only the second of a commit if it has not read the GTID.
  std::uint64_t second() const { return time_ms / 1000; }
  bool operator==(const source_position&) const = default;
};

struct event {
  enum class kind {
    create,
    update,
    remove,
    truncate,
    read, ///< of a snapshot
    tombstone,
    unreadable,
    begin,
    end,
    ignored, ///< ours, or a message that changes no row
  };
  enum class snapshot_part { other, incremental, full, last };

  kind type = kind::ignored;
  std::int64_t offset = 0;
  std::shared_ptr<const table_description> table{};
  value_map key{}, after{};     ///< by column, as `packed` makes them
  value_map old_key{};          ///< if the key has changed
  value_map before{};           ///< R6.5: only if the database can defer keys
  bool is_before_whole = false; ///< else the producer may have made up all but its key
  std::vector<std::string> key_order{};
  bool changes_key = false; ///< the delete of the old key, or the create of the new one
  /// Only if `changes_key`: the payload of its key, and that of the other half if its header
  /// can be read.
  json::value own_key{}, other_key{};
  std::string origin{}; ///< the table of the database. A router can mix several in one topic
  source_position position{};
  bool can_share_position = false; ///< even with row and order
  snapshot_part snapshot = snapshot_part::other;
  std::uint64_t made_ns = 0; ///< when the connector has made the event; 0 if it does not say
  std::string transaction{}; ///< empty without metadata
  std::map<std::string, std::uint64_t> counts{}; ///< of an end: its events, by collection
  std::string problem{};                         ///< why it is unreadable, with the remedy
  advice problem_code = advice::unreadable_record;
  bool is_ours = false; ///< it has come from a chain

  /// Whether it has a position in the log of its database.
  bool is_in_log() const {
    return type == kind::create || type == kind::update || type == kind::remove
           || type == kind::truncate;
  }
  bool has_row() const {
    return type == kind::create || type == kind::update || type == kind::read;
  }
  bool is_marker_or_ignored() const {
    return type == kind::begin || type == kind::end || type == kind::ignored;
  }
  bool is_of_full_snapshot() const {
    return snapshot == snapshot_part::full || snapshot == snapshot_part::last;
  }
  bool is_untested() const { return table && table->is_untested(); }
};

/// A digest of 64 bits, which is not cryptographic. It is the same in each build, so the chain
/// can keep it. It is never 0, which stands for "none".
std::uint64_t short_digest(std::string_view text);
/// The same, for the names and values of these columns.
std::uint64_t short_digest(const value_map& columns);

class decoder {
public:
  decoder() = default;
  /// `placeholder`: that of the connector; empty for the default.
  explicit decoder(std::string_view placeholder) : placeholders_(placeholder) {}

  event decode(const record& received);

private:
  /// A key or a value, whose schema is only parsed when it changes.
  class envelope {
  public:
    /// Errors: unsupported, with the name of the encoding; malformed.
    result<void> parse(std::string_view text);
    /// The values of the object at this JSON pointer in the payload.
    value_map row_at(std::string_view pointer, std::span<const event_column> columns,
                     const placeholders& unavailable) const;

    json::value schema, payload;
    bool has_new_schema = false; ///< until its reader resets it

  private:
    std::string schema_text_;
    std::string_view payload_text_; ///< or all of the text
    bool has_whole_text_ = false;
  };

  result<void> read_key(const record& received, event& out);
  result<void> read_value(std::string_view text, event& out);
  void find_old_key(event& out) const;
  void read_old_row(event& out) const;

  placeholders placeholders_;
  envelope key_, value_;
  std::vector<event_column> key_columns_;
  std::shared_ptr<const table_description> table_;
};

} // namespace tallymesh::tally::sync::debezium
