// The table tally_held, which has the rows of the transactions that wait in a log (L4, L6);
// machines/streaming/held_rows.hpp says what they mean. Errors are those of the database that
// has our tables. One thread.
//
// The table must change together with the position on the chain, but the two share no
// transaction. Suppose that the position passed a refused transaction, and we crashed before we
// had stored its rows. Nothing would ever send them. To store them first is not enough either:
// if the operation fails, the transaction is read again, and would be added to them twice. So
// an update has two steps:
//
//   stage         Before the operation is sent, new rows are written as 'added', and those
//                 that are to go are marked as 'removed'.
//   keep or drop  When the outcome is known, the marks take effect or are taken back.
//
// The operation writes a digest of all updates into the position. So after a crash, the digest
// on the chain tells whether to keep or drop what is staged. If it is neither the stored nor
// the staged one, this table belongs to another position: its file is old, or of another host.
#pragma once

#include "tools/sync/erasure/erased_rows.hpp"
#include "tools/sync/machines/streaming/held_rows.hpp"
#include "tools/sync/survey.hpp"

namespace tallymesh::tally::sync {

/// The reason of a held row that a comparison has found to differ. No event has its values, so
/// they are read from the database.
inline const std::string compared_reason = "compared";
/// The digest while no row is held.
inline const std::string nothing_held = "-";

class held_store {
public:
  /// The references must outlive it.
  held_store(const plan& planned, local_database& local)
      : plan_(planned), ours_(local.ours()) {}

  struct header {
    std::string digest = nothing_held;
    std::string staged_digest{}; ///< empty if nothing is staged
    std::uint64_t last_number = 0;
    std::uint64_t suspected_ms = 0; ///< see stream_position

    bool operator==(const header&) const = default;
  };
  result<header> read_header();
  /// Whether it has rows that later changes must know of.
  result<bool> has_rows() { return ours_.exists("has_held_rows"); }

  /// As they will be when the staged ones are kept.
  result<streaming::held_rows> look_up(const std::set<row_key>& keys, bool only_staged = false);
  using page_visitor = std::function<result<void>(streaming::held_rows)>;
  /// The rows of a table of the chain. `group`: none for all. `condition`: a section.
  result<void> each_page(const std::string& table, std::optional<std::uint64_t> group,
                         std::string_view condition, const page_visitor& visit);
  /// The rows of a table that wait. Errors: also conflict, if all its rows do.
  result<std::set<row_key>> keys_of(const table_binding& binding);

  /// Can be repeated for one operation. `height`: of the chain now. Returns the staged digest.
  result<std::string> stage(const streaming::held_update& update, std::uint64_t operation,
                            std::uint64_t height);
  /// `height`: one at which the chain has the operation, but no operation of a later repair. It
  /// becomes the `moved_since` of the rows that have got a new key.
  result<void> keep_staged(std::uint64_t height);
  result<void> drop_staged();
  /// L6: gives up the rows, because they are those of another position. With `has_lost_rows`,
  /// the rows that are marked as erased stay, and the table matches no position until an update
  /// is kept.
  result<void> start_over(bool has_lost_rows);

  /// L6: makes a table unverified because of something that the log lacks. Only our state
  /// records that, so an old copy of the state would call the table verified. Therefore the
  /// time also goes into the position, and a start with an older time makes all tables
  /// unverified. Call it before the position passes the cause. `seen_ms`:
  /// stream_position::suspected_ms, if the clock of another host may be ahead.
  result<void> suspect(const std::string& table, const std::string& cause,
                       std::uint64_t seen_ms = 0);

  /// R6.3: at this height, the chain has the row of `key` under `origin` instead of `former`.
  /// `origin` is empty if the chain has deleted it.
  result<void> correct_origin(const row_key& key, const row_key& former, const row_key& origin,
                              std::uint64_t height);

  /// Within a transaction. These rows differ, and the next repair sends them together.
  result<void> add_compared(const std::set<row_key>& keys);

  /// L7: removes the values of a row that the chain has erased or anonymised. Nothing may be
  /// staged.
  result<void> purge(const erased_row& order, chain_view& chain);
  /// R4.9: whether its table has held changes among which the erased row can be under any key,
  /// because we have missed its changes of key; see streaming::lost_rows_of.
  result<bool> has_lost_track_of(const erased_row& order);
  /// R4.9: the held row can be that of any order up to this height, so it loses its values
  /// here.
  result<void> mark_in_doubt(const row_key& key, std::uint64_t height);
  /// Follows an erased row through the held changes, from where erased_rows::locate has found
  /// it. It can change `local_key`.
  result<row_trail> follow(erased_row& row, whereabouts where);

private:
  result<void> insert(const streaming::held_rows& rows, const std::string& stage,
                      std::uint64_t height);

  const plan& plan_;
  local_database& ours_;
};

/// For a comparison: any row of the table can differ.
error awaits_repair(const table_binding& binding);

/// For the section is_of_table.
sql_arguments key_range_of(const dialect& sql, const std::string& table);

} // namespace tallymesh::tally::sync
