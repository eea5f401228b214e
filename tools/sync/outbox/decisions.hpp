// What people decide about entries of the outbox, and about deletes in the inbox. The running
// process carries it out. Errors are those of the database. One thread.
#pragma once

#include "tools/sync/local_database.hpp"

namespace tallymesh::tally::sync {

struct selection {
  std::vector<std::uint64_t> numbers; ///< each stands for its transaction
  bool all = false;                   ///< refused ones and conflicts
  bool only = false;                  ///< of a transaction, only the named entries
  bool local_deletes = false;         ///< paused entries of the outbox
  bool chain_deletes = false;         ///< deletes of the chain that wait for a person
  bool incomplete = false; ///< rows of the chain that wait for the end of their transaction
  std::string deletes_version{}; ///< if not empty, the deletes of its side must still have it
};

/// The deletes of one side that wait for a person. They are decided together, because their
/// transactions can span tables.
struct waiting_deletes {
  struct of_table {
    std::string name;
    std::uint64_t rows = 0, newest_number = 0;
  };
  std::vector<of_table> tables;
  bool has_referenced = false; ///< other local rows depend on some of them
  std::string version;         ///< changes with the set of deletes
};
result<waiting_deletes> read_waiting_deletes(local_database& local, bool are_local);

/// The rows that a decision would remove (R4.4).
struct removals {
  std::uint64_t on_chain = 0, local = 0;
  std::uint64_t referenced = 0; ///< of `local`: other rows depend on these

  bool operator==(const removals&) const = default;
};

/// Errors: also not_found, for a number that does not wait for a person.
result<removals> removals_by(local_database& local, const selection& entries, decision choice);

/// `choice`: retry, overwrite or discard. Returns the number of entries and deletes. Errors:
/// also not_found; conflict, if it would remove other numbers of rows than `confirmed`, or the
/// deletes have another version.
result<std::uint64_t> decide(local_database& local, const selection& entries, decision choice,
                             const std::optional<removals>& confirmed);

/// Names an entry as it is between two decisions. Also differs after a new set-up, when numbers
/// are used again.
std::string entry_version(const std::string& attempts, const std::string& operation_id);

/// Like `decide`, but only if the entry still has this version, so it is idempotent. Returns
/// whether it had.
result<bool> decide_version(local_database& local, std::uint64_t number,
                            const std::string& version, decision choice);

/// R4.6: the same for decision::replace; see entry::seen. The rest of its transaction is sent
/// again with its own conditions.
result<bool> replace_version(local_database& local, std::uint64_t number,
                             const std::string& version, const std::string& seen_json);

} // namespace tallymesh::tally::sync
