// The changes in the log that the chain lacks, for the status and for comparisons. It reads a
// copy of the slot, so it works beside the process that sends them. Errors are those of the
// database and the gateway. One thread.
#pragma once

#include "tools/sync/logged_table.hpp"
#include "tools/sync/sources/log/change_reader.hpp"
#include "tools/sync/sources/log/slot.hpp"

namespace tallymesh::tally::sync {

class log_backlog {
public:
  /// The references must outlive it.
  log_backlog(const plan& planned, local_database& local) : plan_(planned), local_(local) {}
  ~log_backlog();
  log_backlog(const log_backlog&) = delete;
  log_backlog& operator=(const log_backlog&) = delete;

  /// Copies the slot. Call it before the height for `read` is chosen: the running process goes
  /// on confirming the slot, and a later copy could begin after the position at that height.
  /// Errors: also conflict, if there is no slot.
  result<void> open();

  struct unsent_change {
    const table_binding& binding;
    const pgoutput::begin& transaction;
    std::optional<streaming::logged_change> change; ///< none: any row can have changed
  };
  /// Those that the chain did not have after this block. It reads whole transactions, until it
  /// has seen about `max_messages`. Errors: also conflict, if the log has a gap.
  result<void> read(chain_view& chain, std::uint64_t height,
                    std::optional<std::uint64_t> max_messages,
                    const std::function<void(unsent_change)>& visit);
  /// If `read` has stopped before the end of the log: the time of the last commit that it saw.
  std::optional<std::uint64_t> cut_at_ms() const { return cut_at_ms_; }

private:
  const plan& plan_;
  local_database& local_;
  std::string copy_;
  std::optional<std::uint64_t> cut_at_ms_;
};

/// The references must outlive it. Errors: those of log_backlog::open.
result<std::unique_ptr<logged_table>> open_table_in_log(const table_binding& binding,
                                                        const plan& planned,
                                                        local_database& local,
                                                        chain_view& chain);

} // namespace tallymesh::tally::sync
