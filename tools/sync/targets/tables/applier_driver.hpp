// Brings the changes of the chain into the database: snapshots, and then whole blocks. It
// carries out the effects of the applier. loads.cpp has the part that reads snapshots, and
// releases.cpp the one that tries what waits in the inbox. Errors are those of the database and
// the gateway. One thread.
//
// `start` loads the tables that are new or have changed. After that, each `advance` applies the
// next blocks, and then tries the inbox if that is due. The applier
// (machines/applying/applier.hpp) decides what is written and what waits. This class turns
// events into its changes, and its effects into SQL and requests to the node.
//
// Invariants:
// - The cursor moves in the transaction that writes the rows and the inbox, and only from the
//   value that we expect (E4). If it moved earlier, a crash in between would lose these blocks.
//   If it moved later, they would be applied twice.
// - The members for the cursor and the delete limiter change only after that commit. So after
//   an error, the same call can be repeated.
// - Rows are fetched at the height of their batch, and not at the head of the chain. Newer
//   values would show a part of a transaction whose other rows have not arrived.
// - No group is released while `local_height_` is below `mirror_height_`. That happens because
//   a load takes the mirrors to the head, while the application's tables must still get each
//   event since their own height. Until they have caught up, the mirrors skip these events.
#pragma once

#include "tools/sync/feed.hpp"
#include "tools/sync/targets/tables/acknowledger.hpp"
#include "tools/sync/targets/tables/chain_changes.hpp"
#include "tools/sync/targets/tables/mirror_writer.hpp"
#include "tools/sync/targets/tables/replica.hpp"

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
  struct batch_settings {
    std::uint64_t height = 0, mirror_height = 0; ///< after the batch
    work before_commit{};                        ///< more work for the same transaction
    bool is_nested = false; ///< the caller has begun a transaction, and ends it
  };

  static bool is_local(const table_binding* binding);
  static value_map fitting_values(const contracts::table& declared, const json::value& row);

  // loads.cpp
  result<void> load(const sync_state& state, const progress_report& count);
  result<void> load_mirrors(const sync_state& state, std::uint64_t snapshot_height,
                            bool reads_blocks_again, const progress_report& count);
  result<void> load_mirror(const table_binding& binding, std::uint64_t snapshot_height,
                           const progress_report& count);
  result<void> load_retired_rows(const table_binding& binding, std::uint64_t since,
                                 std::uint64_t snapshot_height, const progress_report& count);
  result<void> advance_mirrors(const std::set<const table_binding*>& mirrors,
                               std::uint64_t snapshot_height, bool reads_blocks_again,
                               const progress_report& count);
  result<void> load_local_tables(const sync_state& state, const progress_report& count);
  result<void> insert_missing_rows(const table_binding& binding, const progress_report& count);
  result<void> catch_up(const table_binding& binding, const progress_report& count);

  result<void> apply_page(std::chrono::milliseconds wait);
  result<void> check_for_new_rights(std::span<const chain_event> events);
  /// An operation that has carried entries of our outbox.
  struct own_operation {
    std::set<row_key> inserted;
    bool is_overwrite = false;
  };
  /// By author and operation.
  using own_operation_map = std::map<std::string, own_operation>;
  result<own_operation_map> own_operations(std::span<const chain_event> events);
  std::vector<row_change> changes_in(std::span<const chain_event> events,
                                     const own_operation_map& own) const;
  void add_mirrored(std::vector<row_change>& changes, const chain_event& event) const;
  result<bool> write_only_mirrors(std::span<const chain_event> events,
                                  const batch_settings& settings);
  result<void> apply_events(std::span<const chain_event> events, batch_settings settings);
  result<void> suspect_unapplied(std::span<const chain_event> events);
  std::optional<row_change> inbox_change_in(const text_row& row) const;
  bool is_mirror(const std::string& table) const;
  result<void> take_back_side_effects();
  result<void> keep_alive();

  // releases.cpp
  result<void> end_overdue_groups();
  result<std::size_t> retry_inbox(bool only_waiting);
  result<std::size_t> release(const std::vector<std::string>& groups, std::set<row_key> keys);
  struct paged_release;
  result<std::size_t> release_in_pages(const std::string& group);
  result<bool> apply_pages(const std::string& group, paged_release& progress);
  result<bool> apply_page_of_group(applying::batch_received page, paged_release& progress);
  result<void> apply_paths(const sql_fragment& condition, paged_release& progress);
  result<void> apply_pass(const sql_fragment& condition, std::size_t page_rows,
                          paged_release& progress);
  using page_visitor = std::function<result<bool>(std::set<row_key>)>;
  result<void> each_inbox_page(const sql_fragment& condition, std::size_t page_rows,
                               const page_visitor& visit);
  bool may_release(const row_key& key) const;

  batch_settings at_cursor() const { return {local_height_, mirror_height_}; }
  /// Returns what it has committed.
  result<applying::commit> apply(applying::batch_received batch, batch_settings settings);
  result<void> begin_batch();
  result<void> commit_transaction(const batch_settings& settings);
  using answer = result<std::optional<applying::event>>;
  answer carry_out(const applying::read_inbox& request);
  answer carry_out(const applying::fetch_rows& request);
  answer carry_out(const applying::lock_rows& request);
  answer carry_out(applying::write_rows& request);
  answer carry_out(const applying::roll_back&);
  answer carry_out(const applying::commit& request);
  result<void> add_unsent_entries(std::map<row_key, applying::local_row>& rows);
  result<void> fetch_together(const table_binding& binding, std::vector<row_key> keys,
                              std::map<row_key, chain_row>& rows);
  result<chain_row> fetch_row(const applying::fetch_rows::request& request);
  std::uint64_t height_of(const table_binding& binding) const;
  result<std::optional<api::row_entry>> row_at(const table_binding& binding, const row_key& key,
                                               std::uint64_t height);

  const plan& plan_;
  const applying::options options_;
  local_database local_;
  chain_view chain_;
  change_feed feed_{chain_, change_feed::reading::ahead};
  replica replica_{local_, plan_};
  applying::applier machine_{options_};
  /// `uncommitted_deletes_` includes the open transaction, and replaces `deletes_` at its
  /// commit.
  delete_limiter deletes_, uncommitted_deletes_;
  std::uint64_t newest_change_ms_ = 0;
  std::uint64_t time_ms_ = 0; ///< of the last change, or of now if no more have come

  sync_state loaded_; ///< after the load
  std::uint64_t mirror_height_ = 0, local_height_ = 0;
  std::string position_; ///< of the last event that is applied. It is behind both heights while
                         ///< a history is filled
  /// E3: operations of our outbox whose entries may still lack their outcome, with the height
  /// at which the chain has executed them. The height is 0 for those that were sent before our
  /// start, because we cannot tell it. An operation that lacks its outcome and is not listed
  /// here is in no block up to the cursor.
  std::map<std::string, std::uint64_t> in_flight_;
  bool has_untried_ = false; ///< see applying::commit
  clock::time_point next_waiting_, next_retry_, last_sign_of_life_ = clock::now();
  row_key busy_row_;             ///< the last one that was found locked
  clock::duration retry_time_{}; ///< of the last time that all of the inbox was tried

  struct batch_state : batch_settings {
    bool is_in_transaction = false, was_locked = false;
  } batch_;
};

} // namespace tallymesh::tally::sync
