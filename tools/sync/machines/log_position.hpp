// How far the chain has the log of a database, and what follows from it when the process starts
// (L1 to L3 in RULES.md). Pure; any thread.
#pragma once

#include "tools/sync/machines/pgoutput.hpp"

#include <map>
#include <optional>

namespace tallymesh::tally::sync {

/// Which log it is. The first and the last are digests.
struct log_identity {
  std::string database; ///< its name, and the cluster that it descends from
  std::uint64_t timeline = 0;
  std::string publications;

  bool operator==(const log_identity&) const = default;
};

struct log_position {
  log_identity source{};
  std::uint64_t lsn = 0;               ///< the chain has all transactions that commit before it
  std::uint64_t changes = 0;           ///< and so many changes of the one that commits there
  pgoutput::commit_mark last_commit{}; ///< of the last of them that has changed a shared table
  std::uint64_t snapshot_lsn = 0;      ///< of the last repair
  std::uint64_t operations = 0;        ///< so each operation moves it, also within a repair
  std::string open_transaction{};      ///< R2.7: its id, if parts lack their end mark

  /// One line of words, which begins with the LSN.
  std::string to_text() const;
  static std::optional<log_position> from_text(const std::string& text);
  bool operator==(const log_position&) const = default;
};

/// What the server says.
struct log_facts {
  log_identity identity{};
  std::uint64_t current_lsn = 0;
  /// By earlier timeline, where this server has left it.
  std::map<std::uint64_t, std::uint64_t> history{};
  std::optional<std::uint64_t> slot_lsn{}; ///< confirmed; none if the slot is missing or lost
};

enum class log_verdict {
  continues,
  has_gap,  ///< it needs a new slot, and a repair of all tables
  is_older, ///< the database lacks transactions that the chain has
  other_database,
};
log_verdict judge_log(const log_position& on_chain, const log_facts& here);

} // namespace tallymesh::tally::sync
