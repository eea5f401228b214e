// What the chain says about the synchronisations of partners, and what it is told when one is
// removed. Errors are those of the gateway. One thread.
#pragma once

#include "tools/sync/copy_registration.hpp"
#include "tools/sync/survey.hpp"

namespace tallymesh::tally::sync {

/// For every kind of target. Each is "contract.table".
std::set<std::string> received_tables(const settings& file);

/// For the report of a target that only receives, and has no state for each table. `height`: it
/// has the blocks up to this one.
api::sync_report::copy_progress progress_of_export(const settings& file,
                                                   const copy_registration& copy,
                                                   std::uint64_t height, bool is_once);

/// Tells the gateway, and ends the copy. Returns a note for the user, or nothing.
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
