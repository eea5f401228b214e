// The log of a database, as the driver of the streamer sees it: it yields transactions with
// their positions, and is told which position the chain has. For a repair, it shows rows as
// they are at one position. Errors are those of its servers; after one, it is opened anew. One
// thread.
#pragma once

#include "tools/sync/machines/streaming/held_rows.hpp"
#include "tools/sync/source.hpp"
#include "tools/sync/survey.hpp"

namespace tallymesh::tally::sync {

class transaction_sink {
public:
  virtual ~transaction_sink() = default;

  virtual result<void> add(streaming::logged_change change) = 0;
  /// Ends the transaction of the changes that were added. `end` describes that transaction, but
  /// has no `changes`.
  virtual result<void> commit(streaming::transaction end) = 0;
  /// The source must stop adding.
  virtual bool is_full() const = 0;
  /// The chain has passed all transactions that were committed.
  virtual bool is_drained() const = 0;
};

/// For change_source::is_emptied, if the database cannot be asked.
inline result<bool> is_emptied_on_chain(chain_view& chain, const table_binding& binding,
                                        std::uint64_t lost_rows) {
  if (!may_read_some(*binding.declared, binding.account)) return false;
  std::uint64_t rows = 0;
  TALLYMESH_CHECK(chain.node.each_row(
      binding.settings.chain, {}, [&](const client::row&) { return ++rows <= lost_rows; },
      std::min<std::size_t>(lost_rows + 1, client::connection::max_page_rows)));
  return rows <= lost_rows;
}

class change_source {
public:
  virtual ~change_source() = default;

  struct start {
    streaming::positions on_chain{}; ///< empty if nothing was sent yet
    bool is_in_transaction = false; ///< the next commit ends a transaction that has parts there
    bool has_lost_rows = false;     ///< L6: nobody knows any more which rows were held
    /// With `has_lost_rows`: the positions before these rows were held, unless the node has
    /// archived them.
    std::optional<streaming::positions> before_lost_rows{};
    std::uint64_t lost_since = 0; ///< the height of these positions
  };
  /// Returns the number of its streams. Errors: also bad_config, if a person must promote it.
  virtual result<std::size_t> open(const start& known_start) = 0;

  // --- Transactions

  /// Yields what has arrived, and does not wait. In the result, `has_progress` says that there
  /// can be more to read at once, and `delay` what the source is waiting for.
  virtual result<sending::end_round> read(transaction_sink& sink) = 0;
  /// Why the transactions that it has yielded may not be sent yet. Empty if they may.
  virtual result<std::string> obstacle() { return std::string(); }
  /// After each round, with the streams that have moved on the chain.
  virtual result<void> confirm(const streaming::positions& moved) = 0;
  virtual void wait(std::chrono::milliseconds pause) = 0;
  /// R4.3: whether the transaction after those of the chain leaves the table without rows.
  virtual result<bool> is_emptied(const table_binding& binding, std::uint64_t lost_rows) = 0;

  /// As in `source`. `queued`: the changes that it has yielded, and the chain has not passed.
  virtual source::backlog unsent(std::uint64_t queued) const = 0;
  virtual result<std::uint64_t> end_position() = 0;
  virtual result<bool> has_unsent(std::uint64_t position, bool is_drained) = 0;
  /// What is left of the changes that count as its initial load.
  virtual std::uint64_t changes_to_load() const { return 0; }
  /// Every few seconds.
  virtual result<void> maintain() = 0;
  /// After an error: whether it only needs to be opened again.
  virtual bool has_timed_out() const { return false; }

  // --- Repairs (L5)

  struct repair_point {
    streaming::positions reached{};
    std::uint64_t time_ms = 0;
    std::vector<const table_binding*> tables_to_load{};
  };
  /// Whether it has tables to load, or to repair.
  virtual bool needs_repair() const { return false; }
  /// A repair must read the rows exactly at the position that the stream has reached. Newer
  /// rows would send later transactions in part, and older ones would take changes back. So
  /// this returns nothing until the source has yielded all transactions before the rows that it
  /// can show. Then it yields none until `end_repair`.
  virtual result<std::optional<repair_point>> prepare_repair() = 0;
  /// For each of the keys that has a row in the database, a store of that row, in the form that
  /// an update would have.
  virtual result<std::map<row_key, streaming::logged_change>>
  read_held(const table_binding& binding, const streaming::held_rows& rows) = 0;
  /// All rows of the table, in pages. Those that are held may be left out.
  using page_visitor = std::function<result<void>(std::vector<row_image>)>;
  virtual result<void> read_table(const table_binding& binding, bool was_truncated,
                                  const page_visitor& visit) = 0;
  /// Often during a repair. Errors: also overloaded, if that is to begin again later.
  virtual result<void> check_repair() { return {}; }
  virtual result<void> end_repair() = 0;
};

} // namespace tallymesh::tally::sync
