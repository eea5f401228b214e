// What is decided before sender and applier start: which columns are shared, and whether this
// database may send (RULES.md). Pure; any thread.
#pragma once

#include "tools/sync/machines/rows.hpp"

namespace tallymesh::tally::sync {

/// By column, its field.
using column_fields = std::map<std::string, std::string>;

/// The field that is named like each column. Case and underscores are ignored if that leaves
/// only one choice.
column_fields match_by_name(const std::vector<std::string>& columns,
                            const std::vector<std::string>& fields);

/// R3.1: the fields of the columns that the file lists. `recorded`: what earlier calls have
/// returned. A column keeps its field, and has none if the contract has lost it.
column_fields shared_columns(const std::vector<std::string>& listed,
                             const std::vector<std::string>& fields,
                             const column_fields& recorded);

/// Tells a database from its copies.
struct database_identity {
  std::string name;     ///< of the database and its schema, or the path of its file
  std::string lineage;  ///< a standby has the same, a dump has not; empty if it is not known
  std::string location; ///< the server, and the way to it

  bool operator==(const database_identity&) const = default;
};

/// What the node has last heard from a database with the same history.
struct last_sender {
  enum class activity {
    ended,
    recent,  ///< it may still run
    running, ///< it has reported again while we waited
  };
  std::string location;
  activity state = activity::ended;
};

/// What this database is, compared with the one that has sent so far.
enum class origin {
  original,
  successor, ///< it takes over, such as after a fail-over
  undecided, ///< ask the node again
  copy,      ///< it sends nothing until a person promotes it
};

/// Where `recorded` is kept.
enum class identity_store {
  database,
  host, ///< in a file of the state, of which each standby of the process has its own
};

/// R5.4: decides whether this database may send. A copy for tests must not, but a standby must
/// go on after a fail-over without a person. Both have the outbox and the account of the
/// original. So a database with another name is a copy. One at another location is a successor
/// only if it has the same lineage, and the earlier process no longer reports.
///
/// `recorded`: where this database was when it last ran. `reported`: see last_sender.
origin origin_of(const database_identity& recorded, const database_identity& here,
                 const std::optional<last_sender>& reported,
                 identity_store store = identity_store::database);

} // namespace tallymesh::tally::sync
