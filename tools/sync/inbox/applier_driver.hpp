// Brings the changes of the chain into the database: snapshots, and then whole blocks. It
// writes mirrors itself, and carries out the effects of the applier for all other tables.
// Errors are those of the database and the gateway. One thread.
#pragma once

#include "tools/sync/feed.hpp"
#include "tools/sync/inbox/acknowledger.hpp"
#include "tools/sync/inbox/large_transactions.hpp"
#include "tools/sync/inbox/mirror_writer.hpp"
#include "tools/sync/inbox/replica.hpp"

#include <deque>

namespace tallymesh::tally::sync {

class applier_driver final : public target {
public:
  /// Gets the number of rows so far. Returns false to stop.
  using progress_report = std::function<bool(std::uint64_t)>;

  /// `planned` must outlive it.
  applier_driver(const settings& file, const plan& planned, local_database local,
                 chain_view chain, const sync_state& state);
  applier_driver(const applier_driver&) = delete;

  /// Loads the tables again if contracts, rights or the file have changed.
  result<void> start(const progress_report& report);
  /// Applies the next blocks, and what waits in the inbox. Waits up to `wait` for a block.
  /// Errors: also expired, if a new plan is needed; conflict, if another process has moved the
  /// cursor.
  result<void> advance(std::chrono::milliseconds wait);
  /// Applies all of the inbox that can be applied.
  result<void> drain_inbox();
  /// Keeps its session open during long work in other sessions.
  result<void> while_idle(const std::function<result<void>()>& other_work) {
    return local_.while_idle(other_work);
  }

  /// It uses the connections of this object, and must not outlive it.
  acknowledger make_acknowledger(acknowledger::logger log) {
    return {plan_, local_, chain_, std::move(log)};
  }
  acknowledger::heights applied_heights() const { return {mirror_height_, local_height_}; }

  std::set<std::string> tables() const override;
  feed_cursor cursor() const override { return {position_, local_height_}; }
  result<void> take(std::span<const chain_event> events, const feed_cursor& end) override;

  /// Whether tables and history have this block.
  bool has_read(std::uint64_t height) const { return number_in(position_) > height; }

private:
  using clock = std::chrono::steady_clock;
  using work = std::function<result<void>()>;

  result<void> load(const sync_state& state, const progress_report& count);
  result<void> load_mirrors(const sync_state& state, std::uint64_t at,
                            const progress_report& count);
  result<void> load_mirror(const table_binding& binding, std::uint64_t at,
                           const progress_report& count);
  result<void> load_retired_rows(const table_binding& binding, std::uint64_t since,
                                 std::uint64_t at, const progress_report& count);
  result<void> advance_mirrors(const std::set<const table_binding*>& mirrors, std::uint64_t at,
                               const progress_report& count);

  result<void> load_local_tables(const sync_state& state, const progress_report& count);
  result<void> insert_missing_rows(const table_binding& binding, const progress_report& count);
  result<void> catch_up(const table_binding& binding, const progress_report& count);

  result<void> apply_page(std::chrono::milliseconds wait);
  result<void> check_for_new_rights(std::span<const chain_event> events);
  result<std::vector<row_change>> local_changes(std::span<const chain_event> events);
  result<std::map<std::string, std::set<row_key>>>
  own_operations(std::span<const chain_event> events);
  /// `at`: the height of the last block.
  result<void> write_mirrors(std::span<const chain_event> events,
                             const ended_transactions& ended, std::uint64_t at);
  using awaited_rows = std::map<row_key, std::set<std::string>>;
  result<awaited_rows> incomplete_among(const std::set<row_key>& keys);
  result<mirrored_row> fetch_mirrored(const table_binding& binding, const row_key& key,
                                      std::uint64_t at);
  result<void> suspect_unapplied(std::span<const chain_event> events);
  result<std::vector<row_change>> held_parents(const std::set<row_key>& keys);
  row_change inbox_change_in(const text_row& row) const;
  result<void> take_back_side_effects();
  result<void> keep_alive();

  result<std::size_t> retry_inbox(bool only_waiting);
  result<std::size_t> apply_untried();
  result<void> refresh_mirrored(const std::set<row_key>& keys);

  /// Returns the number of rows written. `at`: the height of the changes. `before_commit`: more
  /// work for the same transaction.
  result<std::size_t> apply(applying::batch_received batch, std::uint64_t at,
                            const work& before_commit = {});
  using answer = result<std::optional<applying::event>>;
  answer carry_out(const applying::read_inbox& request);
  answer carry_out(const applying::fetch_rows& request);
  answer carry_out(const applying::lock_rows& request);
  answer carry_out(const applying::write_rows& request);
  answer carry_out(const applying::roll_back&);
  answer carry_out(const applying::commit& request);
  result<chain_row> fetch_row(const applying::fetch_rows::request& request);
  result<std::optional<json::value>> row_at(const table_binding& binding, const row_key& key,
                                            std::uint64_t height);

  const plan& plan_;
  local_database local_;
  chain_view chain_;
  change_feed feed_{chain_};
  replica replica_{local_, plan_};
  applying::applier machine_;

  sync_state loaded_; ///< after the load
  std::uint64_t mirror_height_ = 0, local_height_ = 0;
  std::string position_; ///< of the last event that is applied. It is behind both heights while
                         ///< a history is filled
  waiting_rows waiting_rows_;
  std::deque<std::set<row_key>> untried_; ///< see applying::commit
  clock::time_point next_waiting_, next_retry_, last_sign_of_life_ = clock::now();
  clock::duration retry_time_{}; ///< of the last time that all of the inbox was tried

  struct batch_state {
    std::uint64_t height = 0;
    work before_commit{};
    bool is_in_transaction = false, was_locked = false;
    std::size_t written = 0;
  } batch_;
};

} // namespace tallymesh::tally::sync
