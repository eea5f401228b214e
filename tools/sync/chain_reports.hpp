// What synchronisations say about themselves on the chain, for the status of their partners and
// for a hand-over. Reports to a gateway would not reach other nodes. Errors are those of the
// gateway. One thread.
#pragma once

#include "tools/sync/copy_registration.hpp"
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
  /// `name`: of the copy, since two databases can have files with the same name.
  explicit chain_reporter(std::string name) : name_(std::move(name)) {}

  /// It does not wait long for a mesh that is down.
  result<void> report(const settings& file, chain_view& chain, writer_state state);

private:
  result<void> read_last_report(chain_view& chain);

  std::string name_;
  std::optional<writer_state> state_; ///< removed: the chain has no report
  std::string contracts_, tables_;
  std::int64_t time_ms_ = 0;
};

/// Tells the gateway and the chain, and ends the copy. Returns a note for the user, or nothing.
std::string report_removal(const settings& file, client::connection node,
                           const std::string& instance, remains left);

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
