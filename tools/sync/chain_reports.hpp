// What synchronisations say about themselves on the chain: writers for the status of their
// partners, and readers for the certificates of erasures. Reports to a gateway would not reach
// other nodes. Errors are those of the gateway. One thread.
#pragma once

#include "tools/sync/survey.hpp"

namespace tallymesh::tally::sync {

enum class writer_state { running, paused, stopped, removed };
constexpr auto names_of(writer_state) {
  return std::array{"running", "paused", "stopped", "removed"};
}

/// For every kind of target. Each is "contract.table".
std::set<std::string> received_tables(const settings& file);

/// Writes to the chain only if something has changed; for a writer also every ten minutes.
class chain_reporter {
public:
  /// `instance`: of the database or the folder, since two can have files with the same name.
  explicit chain_reporter(std::string instance = {}) : instance_(std::move(instance)) {}

  /// Makes a reader known before it gets a row. It does not wait long for a mesh that is down.
  /// Errors: only bad_config, if the chain refuses to know it.
  result<void> announce(const settings& file, chain_view& chain);
  /// `erased_through`: the target has carried out all erasures up to this height. Without a
  /// state, it stays what it was.
  result<void> report(const settings& file, chain_view& chain,
                      std::optional<writer_state> state, std::uint64_t erased_through = 0);
  /// `keeps_rows`: the target still has those of the tables that it has received.
  result<void> report_removal(const settings& file, chain_view& chain, bool keeps_rows);

private:
  result<void> read_last_report(const settings& file, chain_view& chain);
  result<bool> has_new_erasures(chain_view& chain, std::uint64_t through);

  std::string instance_, name_;
  std::optional<writer_state> state_; ///< removed: the chain has no report of one that exists
  std::string contracts_, tables_, kept_;
  bool is_signed_off_ = false, has_dropped_rows_ = false;
  std::int64_t time_ms_ = 0;
  std::uint64_t erased_through_ = 0, checked_through_ = 0;
};

/// Tells the gateway and the chain, as far as they answer. `keeps_rows`: the target stays, so
/// erasures wait for it until an administrator signs it off.
void report_removal(const settings& file, client::connection node, std::string instance,
                    bool keeps_rows);

/// By account, what is wrong with the writers of the tables that receive.
result<std::map<std::string, std::string>> idle_writers(const plan& planned, chain_view& chain);

/// R2.7: a transaction in parts that has missed its deadline, so receivers show only some of
/// it.
struct expired_transaction {
  std::string account, id; ///< "erp@hq"
};
/// Those of this account, and those in contracts of which a table receives.
result<std::vector<expired_transaction>> expired_transactions(const plan& planned,
                                                              chain_view& chain);

} // namespace tallymesh::tally::sync
