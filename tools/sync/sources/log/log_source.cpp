#include "tools/sync/sources/log/log_source.hpp"

#include "messages/base/clock.hpp"
#include "tools/sync/sources/log/change_reader.hpp"
#include "tools/sync/sources/log/slot.hpp"
#include "tools/sync/sources/log/snapshot.hpp"

#include <thread>

namespace tallymesh::tally::sync {

namespace {

using namespace std::chrono_literals;
using steady = std::chrono::steady_clock;

/// L8: while only other tables change, the position moves after this much time and log.
constexpr auto idle_interval = 60s;
constexpr std::uint64_t idle_bytes = 1 << 20, max_idle_bytes = 256 << 20;

/// A snapshot that is being exported with a new slot. The server does that only when all
/// transactions that are open now have ended.
struct snapshot_export {
  std::unique_ptr<database::replication_link> link;
  std::optional<log_snapshot> rows{}; ///< once it is there
  std::uint64_t lsn = 0;
  bool is_reached = false; ///< all transactions before it were yielded
  std::chrono::steady_clock::time_point requested = std::chrono::steady_clock::now();
};

class log_source final : public change_source {
public:
  log_source(const settings& file, const plan& planned, local_database& local,
             chain_view& chain)
      : file_(file), plan_(planned), local_(local), chain_(chain), changes_(planned) {}

  /// So that the server can remove its log, and the next start has nothing to skip.
  ~log_source() override {
    if (link_ && chain_lsn_ > confirmed_lsn_)
      std::ignore = link_->report(received_lsn_, chain_lsn_, /*wants_keepalive=*/false);
  }

  result<std::size_t> open(const start& known_start) override {
    TALLYMESH_TRY(const auto examined_log, examine_log(file_, plan_, local_, chain_));
    // The caller has read the position earlier. An operation of the last process can have been
    // executed since then.
    const auto expected = known_start.on_chain.find(streaming::main_stream);
    if ((examined_log.position ? examined_log.position->to_text() : "")
        != (expected == known_start.on_chain.end() ? "" : expected->second))
      return make_error(errc::expired, "another operation has moved the position in the log");
    TALLYMESH_CHECK(local_.ours().run_all(local_.ours().sql().record_numbering()));

    has_slot_ = examined_log.slot_lsn.has_value();
    TALLYMESH_TRY(const auto state, local_.state());
    // R3.1: with a new file of the state, only the chain knows which columns were shared.
    const bool has_other_columns = examined_log.position && !state.has_read_log
                                   && examined_log.position->columns != plan_.log.columns;
    const auto note_start = [&]() -> result<void> {
      for (const auto& binding : plan_.tables)
        if (has_other_columns && !binding.local_columns(binding.table).empty())
          TALLYMESH_CHECK(local_.change_table(
              binding.settings.local,
              table_events::columns_doubted{
                  "the state is new, and the chain has last got other columns"}));
      for (const auto& [oid, name] : plan_.log.tables) { // L2, L6
        // The chain has a position, so the table needs a repair, and no initial load. But a new
        // state has it as not loaded, and `repair_needed` applies only to a loaded table.
        if (examined_log.position && (!state.has_read_log || known_start.has_lost_rows))
          TALLYMESH_CHECK(local_.change_table(name, table_events::load_finished{}));
        if (!has_slot_ || !state.has_read_log || known_start.has_lost_rows)
          TALLYMESH_CHECK(local_.change_table(name, table_events::repair_needed{}));
      }
      return local_.set_state({{state_key::has_read_log, "yes"}});
    };
    TALLYMESH_CHECK(local_.ours().transaction(note_start));
    // This error leads to a new plan, which blocks the tables whose columns are in doubt.
    if (has_other_columns) return make_error(errc::expired, "columns have changed");
    start_of_stream_ = examined_log.position.value_or(log_position());
    auto position = start_of_stream_;
    position.columns = plan_.log.columns;
    position.source = examined_log.identity;
    chain_lsn_ = has_slot_ ? position.lsn : 0;
    cursor_.emplace(std::move(position), examined_log.slot_lsn.value_or(0));
    TALLYMESH_CHECK(maintain());
    // A log of PostgreSQL has only the main stream.
    return 1;
  }

  /// Reads what the planner and comparisons have asked for.
  result<void> maintain() override {
    TALLYMESH_TRY(const auto state, local_.state());
    for (const auto& binding : plan_.tables) {
      const auto phase = state.table(binding.settings.local).sending;
      if (!binding.sends_by_log || phase == sending_phase::live) continue;
      if (phase != sending_phase::repairing)
        unloaded_.insert(&binding);
      else if (!repaired_.contains(&binding))
        with_gaps_.insert(&binding);
    }
    return {};
  }

  // --- The stream

  result<sending::end_round> read(transaction_sink& sink) override {
    sending::end_round end;
    constexpr char wait[] = "the snapshot waits for transactions that are open in the database";
    if (!has_slot_ && !(snapshot_ && snapshot_->rows)) return sending::end_round{.delay = wait};
    if (snapshot_ && !snapshot_->rows
        && std::chrono::steady_clock::now() > snapshot_->requested + 5s)
      end.delay = wait;
    if (sink.is_full() || has_reached_snapshot()) return end;
    // The new slot begins at its snapshot, so there is nothing to read before the repair.
    if (!has_slot_) {
      cursor_->jump_to_snapshot(snapshot_->lsn);
      snapshot_->is_reached = end.has_progress = true;
      TALLYMESH_CHECK(yield_gaps(sink, reached()));
      return end;
    }
    if (!link_) TALLYMESH_CHECK(start_stream());
    // A conflict comes from the cursor: this is not the log that the chain was fed from (L3).
    if (const auto done = read_messages(sink, end.has_progress); !done)
      return done.error().code == errc::conflict
                 ? note_older_log(file_, local_, start_of_stream_)
                 : done.error();
    if (!sink.is_drained()) return end;
    if (!is_behind_) behind_since_ms_ = 0;
    // L8: the bytes of log that had nothing for us, and that the server keeps until we move on.
    const auto idle = cursor_->passed_lsn() - std::min(cursor_->passed_lsn(), chain_lsn_);
    const bool is_due = idle >= max_idle_bytes
                        || (idle >= idle_bytes && steady::now() >= last_move_ + idle_interval);
    if (is_due && cursor_->catch_up()) TALLYMESH_CHECK(sink.commit({.reached = reached()}));
    return end;
  }

  /// L3. The log has a commit before a synchronous standby does. If we sent it at once and the
  /// server failed, partners would have a change that the new primary lacks. The commit becomes
  /// visible only when the standby has it, so we wait for that. No event says when, so we poll.
  result<std::string> obstacle() override {
    for (auto pause = 0ms; !unconfirmed_xids_.empty() && pause < 200ms;
         pause = 2 * pause + 1ms) {
      std::this_thread::sleep_for(pause); // polling interval
      TALLYMESH_TRY(const auto visible, transaction_snapshot::read(local_));
      std::erase_if(unconfirmed_xids_, [&](auto xid) { return visible.sees(xid); });
    }
    return std::string(
        unconfirmed_xids_.empty() ? "" : "a commit waits for the synchronous standby");
  }

  /// L8: confirms the chain's position to the slot, and keeps the connection alive. A server
  /// cannot shut down while our last report confirms less than it has sent. So each such report
  /// is followed by one that confirms nothing.
  result<void> confirm(const streaming::positions& moved) override {
    const auto now = steady::now();
    if (const auto found = moved.find(streaming::main_stream); found != moved.end()) {
      chain_lsn_ = log_position::from_text(found->second).value().lsn;
      last_move_ = now;
    }
    // The stream may have no further transaction. Then only a keepalive shows that it has
    // passed the position of the snapshot.
    const bool wants_keepalive = snapshot_ && snapshot_->rows && !snapshot_->is_reached;
    const bool confirms = chain_lsn_ > confirmed_lsn_ && now >= last_report_ + 100ms;
    if (!link_ || (!confirms && !wants_keepalive && !must_report_ && now < last_report_ + 5s))
      return {};
    if (confirms) {
      confirmed_lsn_ = chain_lsn_;
      TALLYMESH_CHECK(
          note_loss(link_->report(received_lsn_, confirmed_lsn_, /*wants_keepalive=*/false)));
    }
    must_report_ = false;
    last_report_ = now;
    return note_loss(link_->report(received_lsn_, 0, wants_keepalive));
  }

  void wait(std::chrono::milliseconds pause) override {
    // Normally we wait for data on the stream. But each commit in other tables can cause a
    // keepalive, which would wake us for nothing. So after a keepalive, we sleep instead.
    if (snapshot_ && snapshot_->link)
      snapshot_->link->wait(link_ ? pause : 500ms);
    else if (link_ && !std::exchange(has_keepalive_, false) && !snapshot_)
      link_->wait(500ms);
    else
      std::this_thread::sleep_for(pause);
  }

  result<bool> is_emptied(const table_binding& binding, std::uint64_t lost_rows) override {
    const auto has_rows = local_.exists(
        "has_matching_rows", {{"table", binding.table.sql_name},
                              {"condition", binding.logged_condition(local_.sql())}});
    if (has_rows) return !*has_rows;
    // A lock, such as that of VACUUM FULL, must not stop the other tables.
    return has_rows.error().code == errc::overloaded
               ? is_emptied_on_chain(chain_, binding, lost_rows)
               : has_rows.error();
  }

  source::backlog unsent(std::uint64_t queued) const override {
    const auto now_ms = static_cast<std::uint64_t>(wall_clock_ms());
    return {queued, behind_since_ms_ == 0 ? 0 : now_ms - std::min(now_ms, behind_since_ms_)};
  }

  result<std::uint64_t> end_position() override { return flush_log(local_); }

  /// The log up to `lsn` may have no change for us, and only a keepalive shows that the server
  /// is past it. So as long as the answer is yes, this asks for one.
  result<bool> has_unsent(std::uint64_t lsn, bool is_drained) override {
    if (has_slot_ && (chain_lsn_ >= lsn || (is_drained && cursor_->passed_lsn() >= lsn))) {
      TALLYMESH_CHECK(maintain());
      return false;
    }
    TALLYMESH_CHECK(link_ ? note_loss(link_->report(received_lsn_, 0, /*wants_keepalive=*/true))
                          : result<void>());
    return true;
  }

  bool has_timed_out() const override { return has_lost_stream_; }

  // --- Repairs

  bool needs_repair() const override {
    return !has_slot_ || !unloaded_.empty() || !with_gaps_.empty() || !repaired_.empty();
  }

  result<std::optional<repair_point>> prepare_repair() override {
    TALLYMESH_CHECK(export_snapshot());
    if (!has_reached_snapshot()) return std::nullopt;
    link_.reset(); // the server would end a stream that is not read
    cursor_->jump_to_snapshot(snapshot_->lsn);
    return repair_point{reached(),
                        static_cast<std::uint64_t>(wall_clock_ms()),
                        {unloaded_.begin(), unloaded_.end()}};
  }

  result<std::map<row_key, streaming::logged_change>>
  read_held(const table_binding& binding, const streaming::held_rows& rows) override {
    return snapshot_->rows->read_held(binding, rows);
  }
  result<void> read_table(const table_binding& binding, bool,
                          const page_visitor& visit) override {
    return snapshot_->rows->read_table(binding, visit);
  }
  result<void> check_repair() override { return snapshot_->rows->yield_to_locks(); }

  result<void> end_repair() override {
    snapshot_.reset();
    has_slot_ = true;
    unloaded_.clear();
    for (const auto* binding : std::exchange(repaired_, {})) {
      TALLYMESH_CHECK(
          local_.change_table(binding->settings.local, table_events::load_finished{}));
    }
    // L3: these two notes are about a position that the chain had before the repair.
    TALLYMESH_CHECK(
        local_.set_state({{state_key::promoted_at, ""}, {state_key::diverged_at, ""}}));
    return maintain();
  }

private:
  bool has_reached_snapshot() const { return snapshot_ && snapshot_->is_reached; }
  streaming::positions reached() const {
    return {{streaming::main_stream, cursor_->position().to_text()}};
  }

  /// Begins the export of a snapshot, or sees whether it has ended. It waits only briefly, so
  /// that a long transaction in the database does not stop the stream.
  result<void> export_snapshot() {
    const auto& sql = local_.sql();
    const bool is_new = !snapshot_;
    if (is_new) {
      TALLYMESH_TRY(auto link, connect_replication(file_));
      if (!has_slot_)
        TALLYMESH_CHECK(local_.execute(
            "drop_slot", {{"slot", sql.text(plan_.log.slot)}, {"condition", "true"}}));
      // A temporary slot needs a name of its own. The last eight digits of an id are random.
      const auto name = has_slot_ ? plan_.log.slot + "_" + client::new_operation_id().substr(24)
                                  : plan_.log.slot;
      TALLYMESH_CHECK(link->begin_command(
          sql.fill("create_slot", {{"name", bare_identifier(name)},
                                   {"lifetime", has_slot_ ? "TEMPORARY" : sql_fragment()}})));
      snapshot_ = {std::move(link)};
    }
    if (snapshot_->rows) return {};
    // We wait for the answer only the first time, or if there is no slot and so no stream to
    // read. Otherwise each round would hold up the stream.
    TALLYMESH_TRY(const auto slot,
                  snapshot_->link->end_command(is_new || !has_slot_ ? 1000ms : 0ms));
    if (!slot) return {};
    // The row has the name of the slot, its position, and the name of its snapshot.
    snapshot_->lsn = pgoutput::lsn_in(slot->at(1));
    // The stream has run on meanwhile. If it has begun a transaction that the snapshot lacks,
    // the snapshot would take that back, so we need a newer one.
    const auto passed = cursor_->passed_lsn();
    const bool is_overtaken =
        passed > snapshot_->lsn || (passed == snapshot_->lsn && cursor_->is_in_transaction());
    if (has_slot_ && is_overtaken) {
      snapshot_.reset();
      return {};
    }
    TALLYMESH_TRY(snapshot_->rows, log_snapshot::import(file_, plan_, slot->at(2)));
    // The exporting session had to last until the import. Its end also drops a temporary slot.
    snapshot_->link.reset();
    return {};
  }

  /// L2: yields the gaps as one transaction that may have changed any row of their tables.
  result<void> yield_gaps(transaction_sink& sink, streaming::positions after) {
    for (const auto* binding : std::exchange(with_gaps_, {})) {
      TALLYMESH_CHECK(sink.add(change_of_all_rows(*binding, /*is_truncate=*/false)));
      repaired_.insert(binding);
    }
    return sink.commit({.reached = std::move(after)});
  }

  template <class T>
  result<T> note_loss(result<T> of_link) {
    if (!of_link) has_lost_stream_ = true;
    return of_link;
  }

  result<void> start_stream() {
    const auto& sql = local_.sql();
    const auto command = sql.fill(
        "start_stream",
        {{"name", bare_identifier(plan_.log.slot)},
         {"options", plan_.log.applier_mark.empty() ? "" : sql.fill("stream_messages")},
         {"publications", sql.quoted(join(plan_.log.publications, std::identity(), ","))}});
    // The slot can still be in use, because the server notices the end of an earlier stream a
    // little later. So we try for two seconds.
    result<std::vector<std::string>> started;
    TALLYMESH_TRY(auto link, connect_replication(file_));
    poll_until(2s, 20ms, [&] {
      started = run_command(*link, command);
      return started.has_value();
    });
    if (!started) return started.error();
    link_ = std::move(link);
    return {};
  }

  result<void> read_messages(transaction_sink& sink, bool& has_more) {
    constexpr int max_messages = 50'000;
    const auto limit = snapshot_ && snapshot_->rows ? snapshot_->lsn : UINT64_MAX;
    is_behind_ = true;
    for (int count = 0; !has_reached_snapshot() && !sink.is_full(); ++count) {
      has_more = count == max_messages;
      if (has_more) return {};
      // The gaps are a transaction of their own. So they must not come inside another one, or
      // before the rest of one whose first parts are on the chain.
      if (!with_gaps_.empty() && !cursor_->is_in_transaction()
          && cursor_->position().changes == 0)
        TALLYMESH_CHECK(yield_gaps(sink, {}));
      TALLYMESH_TRY(const auto received, note_loss(link_->receive()));
      if (!received) {
        is_behind_ = false;
        return {};
      }
      // A message without content is a keepalive.
      TALLYMESH_TRY(const auto message, received->content.empty()
                                            ? pgoutput::message()
                                            : pgoutput::decode(received->content));
      const auto* begun = std::get_if<pgoutput::begin>(&message);
      if (received->content.empty()) {
        has_keepalive_ = true;
        must_report_ |= received->wants_report;
        received_lsn_ = std::max(received_lsn_, received->server_lsn);
      }
      // Find the position before which the server has sent all commits. A begin names its own
      // commit, and a message between transactions has the server's position. A transaction
      // that commits at `limit` or later is not in the snapshot, so it is left for after the
      // repair.
      std::uint64_t lsn = 0;
      if (begun)
        lsn = begun->commit.lsn;
      else if (!cursor_->is_in_transaction())
        lsn = received->server_lsn;
      if (lsn > 0) {
        TALLYMESH_CHECK(cursor_->pass(std::min(lsn, limit)));
        if (lsn >= limit) snapshot_->is_reached = true;
      }
      if (!has_reached_snapshot())
        TALLYMESH_CHECK(
            std::visit([&](const auto& content) { return take(content, sink); }, message));
    }
    return {};
  }

  result<void> take(std::monostate, transaction_sink&) { return {}; }
  /// The log describes a table again after its definition has changed, so the plan may be
  /// outdated.
  result<void> take(const pgoutput::relation& described, transaction_sink&) {
    changes_.learn(described);
    const auto* binding = changes_.binding_of(described.oid);
    return binding == nullptr ? result<void>() : local_.check_shape(binding->table);
  }
  result<void> take(const pgoutput::logical_message& emitted, transaction_sink&) {
    changes_.learn(emitted);
    return {};
  }
  result<void> take(const pgoutput::begin& begun, transaction_sink& sink) {
    changes_.learn(begun);
    unconfirmed_xids_.push_back(begun.xid);
    if (behind_since_ms_ == 0 || sink.is_drained()) behind_since_ms_ = begun.commit.time_ms();
    return cursor_->begin(begun.commit);
  }
  result<void> take(const pgoutput::commit& committed, transaction_sink& sink) {
    last_deleted_ = {};
    if (!cursor_->commit(committed.end_lsn)) return {};
    return sink.commit(
        {.reached = reached(), .time_ms = cursor_->position().last_commit.time_ms()});
  }
  result<void> take(const pgoutput::change& change, transaction_sink& sink) {
    if (changes_.is_applied()) return {};
    TALLYMESH_TRY(const auto state, cursor_->count_change());
    const auto deleted = std::exchange(last_deleted_, {});
    const auto* binding = loaded_binding(change.oid, state);
    auto logged = changes_.read(change);
    if (binding == nullptr)
      return yield_blocked(
          change.oid, {entry_action::load, {}, logged ? logged->request.arguments : value()},
          state, sink);
    if (!logged) return yield(change_of_all_rows(*binding, /*is_truncate=*/false), state, sink);
    // A row that moves to another partition shows as a delete and an insert with another key.
    if (logged->is_delete() && binding->table.is_partitioned) last_deleted_ = logged->key;
    logged->is_attached =
        logged->is_insert && logged->key.table == deleted.table && logged->key != deleted;
    return yield(std::move(*logged), state, sink);
  }
  result<void> take(const pgoutput::truncate& truncated, transaction_sink& sink) {
    if (changes_.is_applied()) return {};
    TALLYMESH_TRY(const auto state, cursor_->count_change());
    for (const auto oid : truncated.oids) {
      const auto* binding = loaded_binding(oid, state);
      TALLYMESH_CHECK(
          binding == nullptr
              ? yield_blocked(oid, {entry_action::truncate}, state, sink)
              : yield(change_of_all_rows(*binding, /*is_truncate=*/true), state, sink));
    }
    return {};
  }

  /// R2.9: the transaction waits for a repair of the whole table. The row in `request` only
  /// tells what refers to it (R7.2).
  result<void> yield_blocked(std::uint32_t oid, const step& request,
                             log_cursor::change_state state, transaction_sink& sink) {
    if (state == log_cursor::change_state::repeated) return {};
    for (const auto* binding : changes_.blocked_as(oid)) {
      auto change = change_of_all_rows(*binding, /*is_truncate=*/false);
      change.request = request;
      TALLYMESH_CHECK(yield(std::move(change), state, sink));
    }
    return {};
  }

  /// Null if the change is not sent itself: it is repeated, or its table is not shared, blocked
  /// or unloaded. A snapshot will replace the changes of an unloaded table. Callers then use
  /// `yield_blocked`, which yields something only for a blocked table.
  const table_binding* loaded_binding(std::uint32_t oid, log_cursor::change_state state) const {
    const auto* binding = changes_.binding_of(oid);
    return state == log_cursor::change_state::repeated || unloaded_.contains(binding) ? nullptr
                                                                                      : binding;
  }

  result<void> yield(streaming::logged_change change, log_cursor::change_state state,
                     transaction_sink& sink) {
    if (state == log_cursor::change_state::sent)
      change.treatment = streaming::treatment::skip;
    else
      change.reached[streaming::main_stream] = cursor_->text_after_change();
    return sink.add(std::move(change));
  }

  const settings& file_;
  const plan& plan_;
  local_database& local_;
  chain_view& chain_;
  change_reader changes_;
  std::optional<log_cursor> cursor_;
  log_position start_of_stream_; ///< as the chain had it

  std::set<const table_binding*> unloaded_;
  std::set<const table_binding*> with_gaps_, repaired_; ///< before and after `yield_gaps`
  std::optional<snapshot_export> snapshot_;
  bool has_slot_ = false;

  std::unique_ptr<database::replication_link> link_;
  bool is_behind_ = false, has_keepalive_ = false, must_report_ = false,
       has_lost_stream_ = false;
  row_key last_deleted_; ///< by the change before
  std::vector<std::uint32_t> unconfirmed_xids_;
  std::uint64_t received_lsn_ = 0, chain_lsn_ = 0, confirmed_lsn_ = 0, behind_since_ms_ = 0;
  steady::time_point last_report_, last_move_;
};

} // namespace

std::unique_ptr<change_source> make_log_source(const settings& file, const plan& planned,
                                               local_database& local, chain_view& chain) {
  return std::make_unique<log_source>(file, planned, local, chain);
}

} // namespace tallymesh::tally::sync
