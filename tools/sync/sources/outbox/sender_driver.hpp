// Carries out the effects of the sender (machines/sending/sender.hpp), with the database and
// the gateway. Only the holder of the database's lock may use it. One thread.
//
// `round` gives the sender an event, carries out its effects, and gives it the answer, until
// the round ends. It can be interrupted anywhere: each `persist` is one transaction, and the
// next round begins with what the outbox has.
//
// The sender sees only its window. So the driver also finds out what the rest of the outbox
// means for it: which transactions go on behind the window, which held entries concern it, and
// what a split transaction does as a whole.
//
// It also decides when an id no longer protects us. Suppose that an operation was executed, but
// its receipt was lost, and the process then stayed off for six weeks. The chain has forgotten
// the id, and would execute the operation again. So an operation that old is only looked up
// (E5). The entries of a restored database are checked in a similar way (E6).
#pragma once

#include "tools/sync/machines/sending/sender.hpp"
#include "tools/sync/outbox/dependents.hpp"
#include "tools/sync/outbox/split_transactions.hpp"
#include "tools/sync/sources/outbox/truncate_watch.hpp"

namespace tallymesh::tally::sync {

class sender_driver {
public:
  /// The references must outlive it.
  sender_driver(const settings& file, const plan& planned, local_database& local,
                chain_view& chain, const sync_state& state);

  /// Errors: those of the database and the gateway.
  result<sending::end_round> round();

  /// Between two rounds.
  result<void> detect_truncates() { return truncates_.check(); }

  const sending::sender& machine() const { return machine_; }

private:
  using answer = result<std::optional<sending::event>>;
  answer carry_out(const sending::read_window& request);
  answer carry_out(const sending::inspect_chain& request);
  answer carry_out(const sending::persist& request);
  answer carry_out(const sending::submit& request);
  answer carry_out(const sending::end_round& end);

  result<void> read_entries(sending::window_read& window, const sql_fragment& condition,
                            const sending::read_window& request);
  result<bool> purge_erased_values(const std::vector<entry>& entries);
  result<void> check_definitions(std::span<const outbox_row> rows);
  result<void> read_turn(sending::window_read& window, const sending::read_window& request);
  result<void> sum_up(sending::split_transaction& whole);
  result<bool> is_behind_held();
  result<void> complete_overwrites(sending::window_read& window);
  result<void> find_unfinished_groups(sending::window_read& window, entry_status status);
  result<void> find_empty_tables(sending::window_read& window);
  result<std::vector<held_change>> find_held(const std::vector<entry>& entries,
                                             bool only_postponed = false);
  result<void> fold(const std::vector<std::pair<std::uint64_t, std::uint64_t>>& replaced);
  result<void> store(const sending::persist& request);
  result<void> yield_to_chain(const sending::persist& request);
  result<sending::store_effect> effect_by_reading(const row_key& key, const step& store,
                                                  const std::set<row_key>& being_erased);
  result<chain_row> newest_row(const row_key& key, const std::set<row_key>& being_erased);
  result<chain_row::origin> origin_of_counters(const row_key& key);
  bool may_be_forgotten(const sending::submit::operation& sent, std::uint64_t now_ms) const;
  result<bool> may_repeat(const unit& entries);
  result<bool> has_lost_change(const entry& change, const row_key& key);
  result<std::optional<api::result_line>> earlier_response(const unit& entries);
  result<sending::receipt> look_up(const sending::submit::operation& sent);
  result<sending::receipt> receipt_in(api::result_line response,
                                      const sending::submit::operation& sent);

  const plan& plan_;
  local_database& local_;
  chain_view& chain_;
  sending::sender machine_;
  truncate_watch truncates_;
  const std::string instance_;
  split_transactions splits_;
  delete_limiter deletes_; ///< as it is stored
  /// E5: by id, when this process has first sent an operation that has no outcome yet. It has
  /// only those whose entries were already old then; see `may_be_forgotten`.
  std::map<std::string, std::uint64_t> first_sent_ms_;
  std::set<row_key> refused_rows_; ///< see persist::anonymised; until the next round
  // Of this round:
  std::map<row_key, field_names> anonymised_; ///< the local row can still have these values
  std::optional<end_mark> split_;             ///< its window has the parts of this mark
  std::optional<std::string> last_decision_;  ///< none: nothing is stuck
  bool is_outdated_ = false;                  ///< a person has decided since it began
  sending::end_round end_;
};

} // namespace tallymesh::tally::sync
