// Compares a table of the database with the chain, while both are in use. It keeps a digest of
// each local row in memory. Errors are those of the database and the gateway. One thread.
//
// A row whose change is on its way differs for a good reason, and must not be reported. So we
// read the rows together with the height that the database has applied, and with the keys in
// its outbox and inbox. The chain is read at that height, or at its head for rows that are only
// sent. Rows with unfinished changes are `skipped`: nothing is known about them, and a later
// comparison must reach them.
#pragma once

#include "tools/sync/logged_table.hpp"
#include "tools/sync/survey.hpp"

namespace tallymesh::tally::sync {

struct difference {
  enum class kind { different, only_local, only_chain, unreadable, undecryptable };
  kind type = kind::different;
  row_key key;                         ///< empty if it is unreadable
  std::string row;                     ///< its key, or why it cannot be read
  std::optional<value_map> on_chain{}; ///< the values that can be compared
  bool is_of_this_account = false;     ///< it has changed the row on the chain last
  std::string contents{};              ///< digests of both rows, if both exist
};
constexpr auto names_of(difference::kind) {
  return std::array{"different", "only_local", "only_chain", "unreadable", "undecryptable"};
}

struct comparison {
  const table_binding* binding = nullptr;
  std::uint64_t height = 0, equal = 0;
  std::set<row_key> skipped{}; ///< because their changes are not final
  /// The rows of a captured table that only the chain has, from other accounts.
  std::uint64_t of_others = 0;
  std::uint64_t retired = 0; ///< local rows that are too old for the chain (R1.6)
  std::vector<difference> differences{};
  std::optional<row_counts> only_local{}; ///< of a table without a key
  /// R4.9: open orders whose rows it has found without values, while no other row differs.
  std::vector<std::uint64_t> erased{};
  std::uint64_t to_erase = 0; ///< R4.8: those among `skipped` that a person must erase
};

struct comparison_options {
  bool with_held = false; ///< also compares rows that wait for a person in the inbox
  bool accepts = false;   ///< the differences that it finds are not reported any more
  /// Must be set. Gets the number of rows so far. Returns false to stop, with the error
  /// expired.
  std::function<bool(std::uint64_t)> report{};
  logged_table* log = nullptr; ///< null leaves out the rows that are sent from a log
};

result<comparison> compare(const table_binding& binding, const plan& planned,
                           local_database& local, chain_view& chain,
                           const comparison_options& options);

} // namespace tallymesh::tally::sync
