#include "tools/sync/log/log_source.hpp"

#include "messages/base/clock.hpp"
#include "tools/sync/log/changes.hpp"
#include "tools/sync/log/held_rows.hpp"
#include "tools/sync/log/slot.hpp"
#include "tools/sync/log/snapshot_repair.hpp"
#include "tools/sync/outbox/maintenance.hpp"

#include <thread>

namespace tallymesh::tally::sync {

namespace {

using namespace std::chrono_literals;
using steady = std::chrono::steady_clock;

/// L8: while only other tables change, the position moves after this much time and log.
constexpr auto idle_interval = 60s;
constexpr std::uint64_t idle_bytes = 1 << 20, max_idle_bytes = 256 << 20;

/// A snapshot that is being exported with a new slot. That waits for all open transactions.
struct snapshot_export {
  std::unique_ptr<database::replication_link> link;
  std::optional<local_database> reader{}; ///< in a transaction with it, once it is there
  std::uint64_t lsn = 0;
};

/// Reads from one position of the chain on. After any error, a new one is needed.
class log_reader {
public:
  log_reader(const settings& file, const plan& planned, local_database& local,
             chain_view& chain)
      : file_(file), plan_(planned), local_(local), chain_(chain), changes_(planned) {}

  /// So that the server can remove its log, and the next start has nothing to skip.
  ~log_reader() {
    if (link_ && machine().position().lsn > confirmed_lsn_)
      std::ignore = link_->report(received_lsn_, machine().position().lsn, false);
  }

  result<void> open() {
    TALLYMESH_TRY(const auto start, examine_log(file_, plan_, local_, chain_));
    TALLYMESH_CHECK(local_.ours().run_all(local_.ours().sql().record_numbering()));

    has_slot_ = start.slot_lsn.has_value();
    TALLYMESH_TRY(const auto state, local_.state());
    const auto note_start = [&]() -> result<void> {
      for (const auto& [oid, name] : plan_.log.tables) { // L2
        if (start.position && !state.has_read_log)
          TALLYMESH_CHECK(local_.change_table(name, table_events::load_finished{}));
        if (!has_slot_ || !state.has_read_log)
          TALLYMESH_CHECK(local_.change_table(name, table_events::repair_needed{}));
      }
      return local_.set_state({{state_key::has_read_log, "yes"}});
    };
    TALLYMESH_CHECK(local_.ours().transaction(note_start));
    TALLYMESH_TRY(auto node, connect_gateway(file_));
    sender_.emplace(plan_, local_, std::move(node),
                    streaming::streamer(streamer_options(start.identity),
                                        start.position.value_or(log_position()),
                                        start.slot_lsn.value_or(UINT64_MAX), {},
                                        state.deletes_sent));
    TALLYMESH_CHECK(read_held());
    return look_for_repairs();
  }

  /// Reads what people, the planner and comparisons have asked for.
  result<void> look_for_repairs() {
    TALLYMESH_TRY(const auto state, local_.state());
    TALLYMESH_TRY(has_held_to_repair_, local_.ours().exists("has_rows_to_repair"));
    unloaded_.clear();
    for (const auto& binding : plan_.tables) {
      const auto phase = state.table(binding.settings.local).sending;
      if (binding.sends_by_log && phase != sending_phase::live) unloaded_.insert(&binding);
      if (phase == sending_phase::repairing) machine().expect_repair();
    }
    if (has_held_to_repair_ && !machine().position().open_transaction.empty())
      machine().expect_repair();
    return has_held_to_repair_ && !snapshot_ ? read_held() : result<void>();
  }

  result<sending::end_round> round(const load_progress& progress) {
    if (needs_repair()) TALLYMESH_CHECK(export_snapshot());
    const bool has_snapshot = snapshot_ && snapshot_->reader;
    if (has_slot_) {
      TALLYMESH_TRY(auto end, stream(has_snapshot ? snapshot_->lsn : UINT64_MAX));
      // A snapshot holds up the maintenance of the database.
      if (has_snapshot && !end.delay.empty() && steady::now() > last_operation_ + 60s)
        return make_error(errc::unavailable, end.delay);
      if (!has_reached_snapshot_ || !machine().is_drained()) return end;
    }
    if (!has_snapshot)
      return sending::end_round{
          false, "the snapshot waits for transactions that are open in the database"};
    TALLYMESH_CHECK(repair(progress));
    return sending::end_round{true};
  }

  void wait(std::chrono::milliseconds pause) {
    // The stream is the event. But each commit of other tables causes a keepalive, so after one
    // it pauses.
    if (snapshot_ && snapshot_->link && needs_repair())
      snapshot_->link->wait(link_ ? pause : 500ms);
    else if (link_ && !std::exchange(has_keepalive_, false) && !needs_repair())
      link_->wait(500ms);
    else
      std::this_thread::sleep_for(pause);
  }

  bool needs_repair() const {
    return !unloaded_.empty() || has_held_to_repair_ || sender_->machine().expects_repair();
  }

  /// Asks the server how far it is, if the answer is yes.
  result<bool> has_unsent(std::uint64_t lsn) {
    if (has_slot_
        && (machine().position().lsn >= lsn
            || (machine().is_drained() && machine().passed_lsn() >= lsn))) {
      TALLYMESH_CHECK(look_for_repairs());
      return needs_repair();
    }
    TALLYMESH_CHECK(link_ ? note_loss(link_->report(received_lsn_, 0, true)) : result<void>());
    return true;
  }

  bool has_lost_stream() const { return has_lost_stream_; }

  source::backlog unsent() const {
    const auto now_ms = static_cast<std::uint64_t>(wall_clock_ms());
    return {sender_->machine().queued_changes(),
            behind_since_ms_ == 0 ? 0 : now_ms - std::min(now_ms, behind_since_ms_)};
  }

private:
  streaming::streamer& machine() { return sender_->machine(); }

  streaming::options streamer_options(log_identity identity) const {
    const auto identities_of = [&planned = plan_](const row_key& key) {
      const auto& binding = *planned.sender_of(key.table);
      const auto values = key_values(*binding.declared, key);
      return values ? ids_of(binding.identities, *values) : link_ids();
    };
    const auto parents_of = [&planned = plan_](const streaming::logged_change& change) {
      return ids_of(planned.sender_of(change.key.table)->parents,
                    *change.request.arguments.as<value_map>());
    };
    return {.source = std::move(identity),
            .max_deletes = file_.max_deletes,
            .identities_of = identities_of,
            .parents_of = parents_of};
  }

  // --- Repairs

  /// Also carries out discards, which need no snapshot.
  result<void> read_held() {
    TALLYMESH_TRY(const auto entries, read_held_rows(local_));
    streaming::held_rows held;
    std::vector<std::uint64_t> discarded, unshared;
    std::set<std::string> tables;
    std::vector<row_change> restored;
    for (const auto& [key, row] : entries) {
      const auto* binding = plan_.sender_of(key.table);
      if (binding == nullptr) {
        unshared.push_back(row.number);
      } else if (row.decision == decision::discard) {
        discarded.push_back(row.number);
        tables.insert(binding->settings.local);
        if (!binding->is_logged(key)) // R1.4
          restored.push_back({key, change_action::repair, binding->shared_fields()});
        held[key] = {.status = entry_status::discarded,
                     .origin = row.held.origin,
                     .is_blocking = !row.held.origin.empty(),
                     .lsn = row.held.lsn};
      } else {
        held[key] = row.held;
      }
    }
    machine().set_held(std::move(held));
    auto& ours = local_.ours();
    return ours.transaction([&]() -> result<void> {
      for (const auto& table : tables) {
        TALLYMESH_CHECK(local_.suspect(table, "changes of it were discarded"));
      }
      TALLYMESH_CHECK(ours.append_to_inbox(restored));
      TALLYMESH_CHECK(in_parts(unshared, [&](const auto& part) {
        return ours.execute("delete_entries", {{"numbers", number_list(part)}});
      }));
      return in_parts(discarded, [&](const auto& part) {
        return ours.execute("keep_discarded_rows", {{"numbers", number_list(part)}});
      });
    });
  }

  /// It waits only briefly, so that a long transaction does not stop the stream.
  result<void> export_snapshot() {
    const auto& sql = local_.sql();
    const bool is_new = !snapshot_;
    if (is_new) {
      TALLYMESH_TRY(auto link, connect_replication(file_));
      if (!has_slot_)
        TALLYMESH_CHECK(local_.execute(
            "drop_slot", {{"slot", sql.text(plan_.log.slot)}, {"condition", "true"}}));
      const auto name = has_slot_ ? plan_.log.slot + "_" + client::new_operation_id().substr(24)
                                  : plan_.log.slot;
      TALLYMESH_CHECK(link->begin_command(sql.fill(
          "create_slot", {{"name", name}, {"lifetime", has_slot_ ? "TEMPORARY" : ""}})));
      snapshot_ = {std::move(link)};
    }
    if (snapshot_->reader) return {};
    TALLYMESH_TRY(const auto slot,
                  snapshot_->link->end_command(is_new || !has_slot_ ? 1000ms : 0ms));
    if (!slot) return {};
    snapshot_->lsn = pgoutput::lsn_in(slot->at(1));
    if (has_slot_ && machine().passed_lsn() + is_in_transaction_ > snapshot_->lsn) {
      snapshot_.reset(); // the stream has overtaken it
      return {};
    }
    TALLYMESH_TRY(snapshot_->reader, local_database::open(file_));
    TALLYMESH_CHECK(
        snapshot_->reader->execute("import_snapshot", {{"snapshot", sql.quoted(slot->at(2))}}));
    snapshot_->link.reset();
    return {};
  }

  result<void> repair(const load_progress& progress) {
    link_.reset(); // the server would end a stream that is not read
    TALLYMESH_CHECK(read_held());
    TALLYMESH_CHECK(local_.while_idle([&] {
      return repair_from_snapshot(plan_, local_, *snapshot_->reader, chain_, *sender_,
                                  snapshot_->lsn, progress);
    }));
    snapshot_.reset();
    has_slot_ = true;
    has_reached_snapshot_ = is_in_transaction_ = false;
    TALLYMESH_CHECK(
        local_.set_state({{state_key::promoted_at, ""}, {state_key::diverged_at, ""}}));
    return look_for_repairs();
  }

  /// Its changes are ignored until then.
  result<void> require_repair(const table_binding& binding) {
    if (!unloaded_.insert(&binding).second) return {};
    machine().expect_repair();
    return local_.change_table(binding.settings.local, table_events::repair_needed{});
  }

  // --- The stream

  /// Sends a round of the transactions that commit before `limit`.
  result<sending::end_round> stream(std::uint64_t limit) {
    if (!link_) TALLYMESH_CHECK(start_stream());
    if (const auto done = read_messages(limit); !done)
      return done.error().code == errc::conflict
                 ? note_older_log(file_, local_, machine().position())
                 : done.error();
    TALLYMESH_TRY(const bool are_visible, wait_until_visible());
    sending::end_round end{
        false, are_visible ? "" : "a commit waits for the synchronous standby", true};
    if (are_visible) {
      const auto idle =
          machine().passed_lsn() - std::min(machine().passed_lsn(), machine().position().lsn);
      const bool is_due =
          idle >= max_idle_bytes
          || (idle >= idle_bytes && steady::now() >= last_operation_ + idle_interval);
      TALLYMESH_TRY(end.has_progress, sender_->begin_round(is_due));
      TALLYMESH_TRY(end.delay, sender_->end_round());
    }
    if (end.has_progress && end.delay.empty()) last_operation_ = steady::now();
    if (machine().is_drained() && !is_behind_) behind_since_ms_ = 0;
    TALLYMESH_CHECK(report_to_server(limit != UINT64_MAX && !has_reached_snapshot_));
    return end;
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
        {{"name", plan_.log.slot},
         {"options", plan_.log.applier_mark.empty() ? "" : sql.fill("stream_messages")},
         {"publications", sql.quoted(join(plan_.log.publications, std::identity(), ","))}});
    // The server notices the end of an earlier stream a moment later.
    result<std::vector<std::string>> started;
    TALLYMESH_TRY(auto link, connect_replication(file_));
    poll_until(2s, 20ms, [&] { return (started = run_command(*link, command)).has_value(); });
    if (!started) return started.error();
    link_ = std::move(link);
    return {};
  }

  result<void> read_messages(std::uint64_t limit) {
    for (is_behind_ = true; !has_reached_snapshot_ && !machine().has_enough();) {
      TALLYMESH_TRY(const auto received, note_loss(link_->receive()));
      if (!received) {
        is_behind_ = false;
        return {};
      }
      TALLYMESH_TRY(const auto message, received->content.empty()
                                            ? pgoutput::message()
                                            : pgoutput::decode(received->content));
      const auto* begun = std::get_if<pgoutput::begin>(&message);
      if (received->content.empty()) {
        has_keepalive_ = true;
        must_report_ |= received->wants_report;
        received_lsn_ = std::max(received_lsn_, received->server_lsn);
      }
      if (const auto lsn = begun                ? begun->commit.lsn
                           : is_in_transaction_ ? 0
                                                : received->server_lsn;
          lsn > 0) {
        TALLYMESH_CHECK(machine().pass(std::min(lsn, limit)));
        has_reached_snapshot_ = lsn >= limit;
      }
      if (!has_reached_snapshot_)
        TALLYMESH_CHECK(
            std::visit([&](const auto& content) { return take(content); }, message));
    }
    return {};
  }

  result<void> take(std::monostate) { return {}; }
  result<void> take(const pgoutput::relation& described) {
    changes_.learn(described);
    return {};
  }
  result<void> take(const pgoutput::logical_message& emitted) {
    changes_.learn(emitted);
    return {};
  }
  result<void> take(const pgoutput::begin& begun) {
    changes_.learn(begun);
    is_in_transaction_ = true;
    unconfirmed_xids_.push_back(begun.xid);
    if (behind_since_ms_ == 0 || machine().is_drained())
      behind_since_ms_ = begun.commit.time_ms();
    return machine().begin(begun.commit);
  }
  result<void> take(const pgoutput::commit& committed) {
    is_in_transaction_ = false;
    last_deleted_ = {};
    with_new_keys_.clear();
    machine().commit(committed.end_lsn);
    return {};
  }
  result<void> take(const pgoutput::change& change) {
    if (changes_.is_applied()) return {};
    TALLYMESH_TRY(const bool is_new, machine().count_change());
    const auto* binding = changes_.binding_of(change.oid);
    const auto deleted = std::exchange(last_deleted_, {});
    if (!is_new || binding == nullptr) return {};
    auto logged = changes_.read(change);
    if (!logged) return require_repair(*binding);
    // R6.5: two rows can have one key for a moment, so the order of the changes proves nothing.
    const bool is_rekey = !logged->old_key.empty();
    if ((logged->is_delete() || is_rekey) && with_new_keys_.contains(binding))
      TALLYMESH_CHECK(require_repair(*binding));
    if (binding->rules.has_deferred_key && (logged->is_insert || is_rekey))
      with_new_keys_.insert(binding);
    logged->awaits_repair = unloaded_.contains(binding);
    if (logged->is_delete() && binding->table.is_partitioned) last_deleted_ = logged->key;
    if (logged->is_insert && logged->key.table == deleted.table && logged->key != deleted)
      logged->follows_delete_of = deleted;
    machine().add(std::move(*logged));
    return {};
  }
  result<void> take(const pgoutput::truncate& truncated) {
    if (changes_.is_applied()) return {};
    TALLYMESH_TRY(const bool is_new, machine().count_change());
    for (const auto oid : truncated.oids)
      if (const auto* binding = changes_.binding_of(oid); binding != nullptr && is_new) {
        TALLYMESH_CHECK(require_repair(*binding));
      }
    return {};
  }

  /// L3: the log has a commit before a synchronous standby does, and only then does it become
  /// visible. No event says when.
  result<bool> wait_until_visible() {
    for (auto pause = 0ms; !unconfirmed_xids_.empty() && pause < 200ms;
         pause = 2 * pause + 1ms) {
      std::this_thread::sleep_for(pause); // polling interval
      TALLYMESH_TRY(const auto visible, transaction_snapshot::read(local_));
      std::erase_if(unconfirmed_xids_, [&](auto xid) { return visible.sees(xid); });
    }
    return unconfirmed_xids_.empty();
  }

  /// L8. A server cannot shut down while the last report confirms less than it has sent, so one
  /// that confirms nothing follows.
  result<void> report_to_server(bool wants_keepalive) {
    const auto now = steady::now();
    const auto lsn = machine().position().lsn;
    const bool confirms = lsn > confirmed_lsn_ && now >= last_report_ + 100ms;
    if (!confirms && !wants_keepalive && !must_report_ && now < last_report_ + 5s) return {};
    if (confirms)
      TALLYMESH_CHECK(note_loss(link_->report(received_lsn_, confirmed_lsn_ = lsn, false)));
    must_report_ = false;
    last_report_ = now;
    return note_loss(link_->report(received_lsn_, 0, wants_keepalive));
  }

  const settings& file_;
  const plan& plan_;
  local_database& local_;
  chain_view& chain_;
  change_reader changes_;

  std::optional<streamer_driver> sender_;

  std::set<const table_binding*> unloaded_; ///< a snapshot will replace their changes
  std::optional<snapshot_export> snapshot_;
  bool has_slot_ = false, has_held_to_repair_ = false, has_reached_snapshot_ = false;

  std::unique_ptr<database::replication_link> link_;
  bool is_in_transaction_ = false, is_behind_ = false, has_keepalive_ = false,
       must_report_ = false, has_lost_stream_ = false;
  row_key last_deleted_;                         ///< by the change before
  std::set<const table_binding*> with_new_keys_; ///< deferred ones, in this transaction
  std::vector<std::uint32_t> unconfirmed_xids_;
  std::uint64_t received_lsn_ = 0, confirmed_lsn_ = 0, behind_since_ms_ = 0;
  steady::time_point last_report_, last_operation_;
};

/// Begins again at the position of the chain after each error.
class log_source final : public source {
public:
  log_source(const settings& file, const plan& planned, local_database& local,
             chain_view& chain)
      : file_(file), plan_(planned), local_(local), chain_(chain) {}

  /// A load is a repair, and `send` goes on with it if its snapshot takes longer.
  result<void> load(const load_progress& progress) override {
    progress_ = progress;
    const auto round = send();
    return round || round.error().code == errc::overloaded ? result<void>() : round.error();
  }

  result<sending::end_round> send() override {
    return plan_.can_send ? with_reader([&] { return reader_->round(progress_); })
                          : sending::end_round();
  }
  void wait(std::chrono::milliseconds pause) override {
    reader_ ? reader_->wait(pause) : source::wait(pause);
  }
  result<std::uint64_t> end_position() override { return flush_log(local_); }
  result<bool> has_unsent(std::uint64_t position) override {
    return plan_.can_send ? with_reader([&] { return reader_->has_unsent(position); }) : false;
  }
  backlog unsent() const override { return reader_ ? reader_->unsent() : backlog(); }
  result<void> maintain() override {
    if (file_.has_state_in_database) {
      TALLYMESH_CHECK(apply_erasures(local_, chain_, plan_));
      TALLYMESH_CHECK(remove_old_copies(local_, file_.keep_days));
    }
    return plan_.can_send ? with_reader([&] { return reader_->look_for_repairs(); })
                          : result<void>();
  }

private:
  /// The server ends a stream that is not read, as during a long load. It is reopened only
  /// once, so that a lasting error is reported.
  template <class Work>
  std::invoke_result_t<Work> with_reader(const Work& work) {
    if (reader_ && !has_reopened_) {
      auto done = work();
      if (done || !std::exchange(reader_, nullptr)->has_lost_stream()) return done;
      has_reopened_ = true;
    }
    return with_open(reader_, work, file_, plan_, local_, chain_);
  }

  const settings& file_;
  const plan& plan_;
  local_database& local_;
  chain_view& chain_;
  load_progress progress_;
  std::unique_ptr<log_reader> reader_;
  bool has_reopened_ = false;
};

} // namespace

std::unique_ptr<source> open_log(const settings& file, const plan& planned,
                                 local_database& local, chain_view& chain) {
  return std::make_unique<log_source>(file, planned, local, chain);
}

} // namespace tallymesh::tally::sync
