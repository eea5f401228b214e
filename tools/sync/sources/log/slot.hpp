// The replication slot of a synchronisation, and its position on the chain. Errors are those of
// the database and the gateway. One thread.
#pragma once

#include "tools/sync/machines/streaming/log_position.hpp"
#include "tools/sync/survey.hpp"
#include "tools/tables/database/replication.hpp"

namespace tallymesh::tally::sync {

result<std::unique_ptr<database::replication_link>> connect_replication(const settings& file);
/// Waits for its first row.
result<std::vector<std::string>> run_command(database::replication_link& link,
                                             const sql_fragment& command);

/// Nothing if the chain has none. `height`: none for the newest block, which a quorum confirms.
result<std::optional<log_position>>
log_position_on_chain(chain_view& chain, const std::string& slot,
                      std::optional<std::uint64_t> height = {});

struct slot_state {
  std::optional<std::uint64_t> lsn{}; ///< confirmed; none if it is missing or lost
  std::uint64_t retained_bytes = 0;
};
result<slot_state> read_slot(local_database& local, const std::string& slot);

/// The end of the log, after all commits so far.
result<std::uint64_t> flush_log(local_database& local);

/// Where the log is to be read from.
struct log_start {
  log_identity identity{};
  std::optional<log_position> position{};
  std::optional<std::uint64_t> slot_lsn{}; ///< none: there is a gap, or nothing was sent yet
};
/// L2, L3. It changes nothing, except by `note_older_log`. Errors: also bad_config, if a person
/// must promote this database.
result<log_start> examine_log(const settings& file, const plan& planned, local_database& local,
                              chain_view& chain);
/// L3: stores that this log lacks what the chain has. The log of a restored server soon passes
/// the old position, and a later start could no longer tell. Returns the error of
/// `examine_log`.
error note_older_log(const settings& file, local_database& local, const log_position& position);

/// Which transactions a snapshot sees.
class transaction_snapshot {
public:
  /// Within a transaction, that of the transaction.
  static result<transaction_snapshot> read(local_database& local);
  /// `xid`: of a transaction that has committed within the last two billion.
  bool sees(std::uint32_t xid) const;

private:
  std::uint32_t next_ = 0;
  std::set<std::uint32_t> running_;
};

} // namespace tallymesh::tally::sync
