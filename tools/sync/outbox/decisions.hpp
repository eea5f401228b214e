// What people decide about entries of the outbox, and about deletes in the inbox. Errors are
// those of the database. One thread.
//
// A command such as `tally sync discard` runs beside `tally sync run`, and sends nothing
// itself. It only marks the entries with the decision, and makes them pending again. The
// running process carries that out in its next round.
//
// More rows can come to wait while a person reads the question. So `decide` counts again in its
// transaction, and does nothing if it would remove other numbers of rows than the person has
// confirmed (R4.4).
#pragma once

#include "tools/sync/outbox/dependents.hpp"

namespace tallymesh::tally::sync {

struct selection {
  std::vector<std::uint64_t> numbers; ///< each stands for its transaction
  bool all = false;                   ///< refused ones and conflicts
  bool local_deletes = false;         ///< paused entries of the outbox
  bool chain_deletes = false;         ///< deletes of the chain that wait for a person
  std::string deletes_version{}; ///< if not empty, the deletes of its side must still have it
  /// The refused, conflicting and paused transactions that change one of these. An empty `hex`
  /// stands for all rows of the table.
  std::vector<row_key> rows{};
  std::uint64_t max_dependents = UINT64_MAX; ///< a discard must not take more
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
/// `are_local`: the paused deletes of the outbox. Otherwise those of the chain, in the inbox.
result<waiting_deletes> read_waiting_deletes(local_database& local, bool are_local);

/// The rows that a decision would remove (R4.4).
struct removals {
  std::uint64_t on_chain = 0, local = 0;
  std::uint64_t referenced = 0; ///< of `local`: other rows depend on these
  // Of a discard; see unfinished_transactions:
  std::uint64_t dependents = 0, added_rows = 0, sent_parts = 0, omitted = 0;
  /// Changes that go on without the deletes that a discard gives up.
  std::uint64_t released = 0;

  bool operator==(const removals&) const = default;
};

/// `decoder`: see `decide`. Errors: also not_found, for a number that does not wait for a
/// person.
result<removals> removals_by(local_database& local, const entry_decoder* decoder,
                             const selection& entries, decision choice);

struct decided {
  std::uint64_t changes = 0; ///< entries and deletes
  removals removed;
};
/// `choice`: retry, overwrite or discard. `decoder`: a discard needs it, unless the log is
/// read. Errors: also not_found; conflict, if it would remove other numbers of rows than
/// `confirmed`, or the selection is out of date.
result<decided> decide(local_database& local, const entry_decoder* decoder,
                       const selection& entries, decision choice,
                       const std::optional<removals>& confirmed);
/// Retries the failed transactions together with their corrections; see corrections.hpp. In the
/// result, `dependents` are the later transactions that go along.
result<decided> retry_corrected(local_database& local, const entry_decoder& decoder,
                                const selection& entries);
/// Tells the sender that the outbox has changed under it. A round that began while entries were
/// stuck then stores nothing more, because it may have read them without the decision. Call it
/// first in the transaction of a decision, so that such a round waits for the commit.
result<void> note_decision(local_database& local);

/// The version of a failed entry, which changes with each decision about it. A decision from
/// the console names the version that was shown, so it cannot hit a later failure. The version
/// also differs after a new set-up, when numbers are used again.
std::string entry_version(const std::string& attempts, const std::string& operation_id);

/// Like `decide`, but only if the entry still has this version, so it is idempotent. Returns
/// whether it had. Errors: also refused, if the rest of its transaction would go on (R2.8).
result<bool> decide_version(local_database& local, const entry_decoder* decoder,
                            std::uint64_t number, const std::string& version, decision choice,
                            std::uint64_t max_dependents);

/// R4.6: the same for decision::replace; see entry::seen. The rest of its transaction is sent
/// again with its own conditions.
result<bool> replace_version(local_database& local, std::uint64_t number,
                             const std::string& version, const std::string& seen_json);

} // namespace tallymesh::tally::sync
