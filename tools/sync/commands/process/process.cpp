#include "tools/sync/commands/process/process.hpp"

#include "tools/sync/chain_reports.hpp"
#include "tools/sync/commands/process/console_entries.hpp"
#include "tools/sync/commands/process/origin.hpp"
#include "tools/sync/commands/process/process_lock.hpp"
#include "tools/sync/commands/process/supervision.hpp"
#include "tools/sync/commands/status/screens.hpp"
#include "tools/sync/commands/status/table_conditions.hpp"
#include "tools/sync/commands/trial.hpp"
#include "tools/sync/outbox/maintenance.hpp"
#include "tools/sync/sources/sources.hpp"
#include "tools/sync/targets/files/exporter.hpp"
#include "tools/sync/targets/tables/applier_driver.hpp"
#include "tools/sync/targets/tables/keyless.hpp"
#include "tools/sync/targets/tables/mirror_writer.hpp"
#include "tools/sync/targets/topics/publisher.hpp"
#include "tools/sync/verification/column_identity.hpp"
#include "tools/sync/verification/eraser.hpp"
#include "tools/sync/verification/verification.hpp"

#include <atomic>
#include <future>

namespace tallymesh::tally::sync {

namespace {

using namespace std::chrono_literals;
using steady = std::chrono::steady_clock;

constexpr auto maintenance_interval = 2s, max_retry_pause = 5s;
/// The outbox is polled, because only PostgreSQL has notifications, and they would make the
/// commits of the application wait for each other.
constexpr auto min_poll_pause = 2ms, max_poll_pause = 50ms;

/// After a round in which the mesh has not taken all operations.
constexpr auto resend_pause = 250ms;
/// After a deadlock or a lock timeout. No database says when the lock is free.
constexpr auto lock_retry_pause = 50ms;
/// Between two comparisons of a table that differs.
constexpr std::uint64_t compare_again_ms = 300'000;

result<local_database> open_watched(const settings& file) {
  TALLYMESH_TRY(auto local, local_database::open(file));
  if (file.has_state_file()) TALLYMESH_CHECK(local.keep_state_apart(file, /*creates=*/true));
  local.limit_idleness();
  return local;
}

result<void> without_exceptions(const std::function<result<void>()>& work) {
  try {
    return work();
  } catch (const std::exception& failure) {
    return make_error(errc::internal, failure.what());
  }
}

/// The new settings, if the file has changed. Nothing while it has an error, so that the
/// process goes on with the old ones.
std::optional<settings> changed_file(const settings& file) {
  const auto text = configs::read_file(file.path);
  if (!text || *text == file.text) return std::nullopt;
  auto now = parse_settings(*text, file.path);
  return now ? std::optional(std::move(*now)) : std::nullopt;
}

bool has_finished(const std::future<result<void>>& thread) {
  return thread.valid() && thread.wait_for(0s) == std::future_status::ready;
}

/// Everything that lasts as long as one plan and one connection.
class synchronisation {
public:
  synchronisation(const settings& file, local_database local, client::connection node,
                  bool is_once)
      : file_(file), is_once_(is_once), local_(std::move(local)), chain_(std::move(node)) {}

  /// Creates what is missing, and does the initial loads in both directions.
  result<void> start() {
    TALLYMESH_TRY(lock_, process_lock::take(file_, local_));
    // R1.3: if the node itself bars the account, the mirrors lose their rows.
    if (const auto self = chain_.node.whoami();
        !self && self.error().code == errc::forbidden
        && is_absent_or_forbidden(self.error())
        // A removed account is an exception. Only a recovery removes one, and the mirrors can
        // then be the last copy.
        && self.error().reason != "unknown_account") {
      TALLYMESH_TRY(const bool has_emptied, empty_mirrors(local_.ours()));
      if (has_emptied) log_line("emptied the mirrors, because the account may no longer read");
    }
    TALLYMESH_CHECK(claim_origin());
    TALLYMESH_TRY(const auto recovered, notice_recovery(local_.ours(), chain_));
    if (recovered)
      log_line("the mesh was recovered after height " + std::to_string(recovered->kept_height)
               + (recovered->lossless ? ", without a loss" : "; sending lost changes again"));
    TALLYMESH_CHECK(set_up());
    TALLYMESH_TRY(const auto set_up_state, local_.state());
    TALLYMESH_TRY(copy_,
                  copy_registration::start(file_, chain_, set_up_state.instance,
                                           set_up_state.was_registered ? copy_start::again
                                                                       : copy_start::first));
    if (!set_up_state.was_registered && !file_.tables.empty())
      TALLYMESH_CHECK(local_.set_state({{state_key::was_registered, "yes"}}));
    TALLYMESH_CHECK(detect_lost_rows());

    newest_plan_ = plan_;
    TALLYMESH_CHECK(note_fingerprints(local_, plan_));
    TALLYMESH_TRY(source_, open_source(file_, plan_, local_, chain_));
    eraser_.emplace(plan_, local_, chain_, *source_, [this] { return open_watched(file_); });
    TALLYMESH_CHECK(eraser_->confirm(*copy_)); // it finds the orders that a new state lacks
    TALLYMESH_TRY(const auto state, local_.state());
    report_state(process_state::loading);
    TALLYMESH_CHECK(match_initial_loads(plan_, local_, chain_));

    TALLYMESH_CHECK(send_initial_load());
    return local_.while_idle([&] { return load_tables(state); });
  }

  /// Errors: expired, if a new plan is needed.
  result<void> run() {
    if (applier_)
      applying_ = std::async(std::launch::async, [&] {
        return without_exceptions([&] { return apply_blocks(); });
      });
    const auto sent = without_exceptions([&] { return send_entries(); });
    has_ended_ = true;
    if (comparing_.valid()) comparing_.wait();
    const auto applied = applying_.valid() ? applying_.get() : result<void>();
    return sent ? applied : sent;
  }

  /// For `run --once`: sends, applies, erases and compares, one after the other in this thread.
  result<status> run_until_in_sync() {
    TALLYMESH_CHECK(send_and_apply());
    TALLYMESH_CHECK(finish_erasures());
    TALLYMESH_TRY(const auto state, local_.state());
    for (const auto* binding : tables_to_compare(file_, plan_, state, 0, /*is_stuck=*/false)) {
      progress bar("comparing " + binding->settings.local, 0);
      const auto report = [&](std::uint64_t rows) {
        bar.update(rows);
        return !is_stopping();
      };
      TALLYMESH_CHECK(compare_and_record(*binding, plan_, local_, chain_, {.report = report}));
    }
    // A comparison can ask for a repair.
    TALLYMESH_TRY(const auto compared, local_.state());
    if (plan_.reads_log() && plan_.can_send && !plan_.is_loaded(compared))
      return make_error(errc::expired, "tables are to be repaired");
    TALLYMESH_CHECK(finish_erasures()); // some wait for a comparison
    if (!plan_.problems.empty())        // R2.9: the other tables have gone on
      return make_error(errc::bad_config, plan_.why_incomplete(file_.path));
    TALLYMESH_TRY(auto now, read_status(local_, &newest_plan_, /*with_finished=*/true));
    TALLYMESH_TRY(now.idle_writers, idle_writers(plan_, chain_));
    TALLYMESH_TRY(now.expired, expired_transactions(plan_, chain_));
    if (source_) now.skipped = source_->unsent().skipped;
    return now;
  }

  /// A report that fails is left out: the gateway notices the silence. A clone of the database
  /// (origin.hpp) sends none, because it would replace that of the original.
  void report_state(process_state state, std::string_view problem = {}) {
    if (!origin_) return;
    const auto started = steady::now();
    auto now = read_status(local_, &newest_plan_, /*with_finished=*/false);
    bool has_read_all = now.has_value();
    if (now) last_status_ = std::move(*now);
    if (now && source_) last_status_.add(source_->unsent());
    // An emptied row counts among the paused deletes, but nothing waits for it.
    if (state == process_state::running
        && last_status_.paused_deletes() > last_status_.referenced.emptied)
      state = process_state::paused;
    const auto head = head_height(chain_.node, /*is_latest=*/false);
    auto report = report_of(last_status_, state, problem, head ? *head : 0);
    // The node keeps the last report. Entries have values of rows, which could be erased while
    // we are stopped.
    if (state != process_state::stopped)
      report.entries =
          entries_.describe(last_status_, local_.ours(), {plan_, chain_}, head ? *head : 0);
    report.decisions = outcomes_;
    if (now && copy_) {
      auto progress = read_copy_progress(file_, copy_->name(), local_, last_status_);
      if (progress) progress->is_once = is_once_;
      if (progress) report.copy = std::move(*progress);
      has_read_all = progress.has_value();
    }
    // Without new facts, the node would go on showing the tables as they were last reported.
    if (!has_read_all && state != process_state::stopped)
      report.state = name_of(process_state::failing);
    // If we cannot read our database, it may have failed over. A report without our identity
    // lets the successor take over at once.
    if (now) origin_->add_identity(report);
    const auto response = heartbeat_.send(chain_.node, report);
    if (response) outcomes_.clear();
    requests_ = response ? *response : api::sync_requests();
    // Many tables or a long outbox make reports and maintenance slow. So we wait a hundred
    // times as long as these have taken, within limits.
    next_maintenance_ =
        steady::now()
        + std::clamp<steady::duration>(100 * (steady::now() - started + maintenance_time_),
                                       maintenance_interval, 10s);
  }

  /// After an error, which can leave a transaction or locked tables behind.
  void report_failure(const error& failure) {
    std::ignore = local_.run("rollback");
    report_state(process_state::failing, failure.context);
  }

private:
  result<void> claim_origin() {
    give_up_origin();
    TALLYMESH_TRY(auto check, origin_check::open(file_, local_, chain_.node));
    TALLYMESH_CHECK(check.claim(is_stopping));
    origin_ = std::move(check);
    auto report = report_of({}, process_state::loading, "", 0);
    origin_->add_identity(report);
    heartbeat_.prepare(std::move(report));
    return {};
  }

  void give_up_origin() {
    origin_.reset();
    heartbeat_.prepare(std::nullopt);
  }

  /// R3.1: the values of a load later count as proof of what a column had. So the load must not
  /// have read other columns, after a migration since the plan. No table can be altered while
  /// the transaction that has read it is open, so the definitions are checked just before its
  /// commit.
  result<void> carry_out(set_up_step step) {
    if (step.action != set_up_step::kind::read_rows) return local_.carry_out(step);
    TALLYMESH_INVARIANT(step.sql.back() == "commit");
    step.sql.pop_back();
    auto done = local_.carry_out(step);
    if (done) done = check_shapes(plan_, local_);
    if (done) return local_.run_all({"commit"});
    std::ignore = local_.run("rollback");
    return done;
  }

  /// Makes the plan, carries out its steps, and plans again, so that `plan_` describes the
  /// database as it is now. A first set-up is tried out beforehand, and does not begin while
  /// there is any problem.
  result<void> set_up(bool is_repeated = false) {
    if (!is_repeated) {
      TALLYMESH_TRY(plan_, survey_and_plan(file_, local_, chain_));
    }
    TALLYMESH_TRY(const auto state, local_.state());
    // A database that is set up goes on in spite of problems, as far as it can (R2.9). Only
    // `run --once` gives up if one concerns the whole database.
    if (!plan_.grants.empty() || (!state.is_set_up() && !plan_.problems.empty())
        || (is_once_ && plan_.is_stopped()))
      return make_error(errc::bad_config, plan_.why_incomplete(file_.path));
    const auto report = [&](std::uint64_t) {
      if (state.is_set_up()) report_if_due(process_state::loading);
      return !is_stopping();
    };
    TALLYMESH_CHECK(confirm_definitions(plan_, local_, chain_, report));
    if (plan_.set_up.empty()) return {};
    if (!state.is_set_up()) TALLYMESH_CHECK(try_set_up(file_, local_, plan_));
    if (!state.is_set_up() && !plan_.problems.empty())
      return make_error(errc::bad_config, plan_.why_incomplete(file_.path));
    for (const auto& step : plan_.set_up) {
      if (!step.description.empty()) log_line(step.description);
      auto done = carry_out(step);
      if (!done
          && (done.error().code == errc::unavailable || done.error().code == errc::forbidden))
        return advised_error(
            errc::unavailable, advice::set_up_refused,
            done.error().context
                + "; an administrator can do the set-up with `tally sync check " + file_.path
                + " --sql`");
      if (!done) return done;
      if (step.action == set_up_step::kind::our_tables)
        TALLYMESH_CHECK(process_lock::extend_to_tables(file_, local_));
    }
    // A first set-up has only now stored the instance, which the claim needs.
    TALLYMESH_CHECK(claim_origin());
    TALLYMESH_TRY(plan_, survey_and_plan(file_, local_, chain_));
    // The steps can have created a table. Only a second plan sees that, and records it and sets
    // up its sequence.
    return is_repeated ? confirm_definitions(plan_, local_, chain_, report)
                       : set_up(/*is_repeated=*/true);
  }

  /// R4.5: after a recovery that has lost blocks, the mirrors are frozen in case they are the
  /// last copy. This finds out whether they really have anything that the chain lacks. Errors:
  /// also expired, if nothing is lost after all, so that the next plan lets them go on.
  result<void> detect_lost_rows() {
    TALLYMESH_TRY(const auto state, local_.state());
    if (!plan_.keeps_lost_rows) return {};
    if (!plan_.with_load.empty())
      return advised_error(
          errc::conflict, advice::mirrors_with_lost_rows,
          "mirrors must be changed, but can have rows that a recovery has lost; save "
          "them, and run `tally sync discard "
              + file_.path + " --lost`");
    if (state.has_found_lost_rows) return {};
    TALLYMESH_TRY(bool has_lost_rows,
                  local_.exists("has_history_above", {{"height", state.height}}));
    for (const auto& binding : plan_.tables) {
      if (has_lost_rows || !binding.settings.is_mirror()) continue;
      TALLYMESH_TRY(const auto compared,
                    compare(binding, plan_, local_, chain_,
                            {.report = [](std::uint64_t) { return !is_stopping(); }}));
      has_lost_rows = !compared.differences.empty();
    }
    TALLYMESH_CHECK(
        local_.set_state({{state_key::keeps_lost_rows, has_lost_rows ? "found" : ""}}));
    if (has_lost_rows) return {};
    return make_error(errc::expired, "no mirror has a row of the lost blocks");
  }

  /// Returns whether an order should be examined again after the next changes.
  result<bool> erase(std::chrono::milliseconds time) {
    TALLYMESH_TRY(const bool has_work, eraser_->advance(time));
    TALLYMESH_CHECK(eraser_->confirm(*copy_));
    return has_work;
  }

  /// Each pass can follow a row one step further: through the log, to its new key, and through
  /// our own change of it.
  result<void> finish_erasures() {
    constexpr int max_passes = 8;
    for (int pass = 0; pass < max_passes; ++pass) {
      bool has_work = false;
      TALLYMESH_CHECK(while_applier_waits([&]() -> result<void> {
        TALLYMESH_TRY(has_work, erase(10s));
        return {};
      }));
      if (!has_work) break;
      TALLYMESH_CHECK(send_and_apply());
    }
    return {};
  }

  void report_if_due(process_state state) {
    if (steady::now() >= next_maintenance_) report_state(state);
  }

  result<void> send_initial_load() {
    const auto report = [this](const std::string& table, std::uint64_t rows,
                               std::uint64_t total) {
      if (!load_bar_ || loading_ != table)
        load_bar_.emplace("sending " + (table.empty() ? "rows" : table), total);
      loading_ = table;
      load_bar_->update(total == 0 ? rows : std::min(rows, total));
      report_if_due(process_state::loading);
      return !is_stopping();
    };
    const auto on_loaded = [this](const std::string& table, std::uint64_t rows) {
      load_bar_.reset();
      if (rows > 0) log_line("the chain has " + counted(rows, "row", "rows") + " of " + table);
    };
    const auto done = source_->load({report, on_loaded});
    load_bar_.reset();
    return done;
  }

  /// Sends until the chain has all that was committed at the call, or the rest waits for a
  /// person. Errors: also unavailable, if the mesh delays the rounds for 20 seconds.
  result<void> send_present_entries() {
    TALLYMESH_TRY(const auto newest, source_->end_position());
    for (auto last_change = steady::now(); !is_stopping();) {
      TALLYMESH_TRY(const auto round, source_->send());
      TALLYMESH_TRY(const bool has_more, source_->has_unsent(newest));
      // A source can keep the callbacks of `send_initial_load` and go on loading in `send`,
      // which opens the bar again.
      load_bar_.reset();
      // A round without progress ends the loop, unless it was delayed, or the source is still
      // reading.
      const bool is_idle = !round.has_progress && round.delay.empty();
      if (!has_more || (is_idle && !round.is_reading)) break;
      if (is_idle) source_->wait(min_poll_pause);
      if (round.delay.empty()) last_change = steady::now();
      if (steady::now() - last_change > 20s) return make_error(errc::unavailable, round.delay);
      if (!round.delay.empty()) std::this_thread::sleep_for(resend_pause);
      report_if_due(process_state::running);
    }
    return {};
  }

  result<void> while_applier_waits(const std::function<result<void>()>& work) {
    return applier_ ? applier_->while_idle(work) : work();
  }

  /// Two sessions work in turn, and the server must not end the one that waits.
  result<void> send_and_apply() {
    std::uint64_t head = 0;
    const auto send = [&]() -> result<void> {
      TALLYMESH_CHECK(send_present_entries());
      TALLYMESH_TRY(head, head_height(chain_.node, /*is_latest=*/true));
      return maintain_tables();
    };
    TALLYMESH_CHECK(while_applier_waits(send));
    return local_.while_idle([&] { return apply_up_to(head); });
  }

  result<void> apply_up_to(std::uint64_t head) {
    while (applier_ && !applier_->has_read(head) && !is_stopping()) {
      TALLYMESH_CHECK(applier_->advance(100ms));
      report_if_due(process_state::running);
    }
    if (is_stopping()) return make_error(errc::unavailable, "stopped by a signal");
    if (!applier_) return {};
    TALLYMESH_CHECK(applier_->drain_inbox());
    if (!acknowledger_) return {};
    return acknowledger_->drain(applier_->applied_heights(), is_stopping);
  }

  /// For another thread.
  result<std::pair<local_database, chain_view>> connect() const {
    TALLYMESH_TRY(auto local, open_watched(file_));
    TALLYMESH_TRY(auto node, connect_gateway(file_));
    chain_view chain(std::move(node));
    chain.self = account_;
    return std::pair(std::move(local), std::move(chain));
  }

  result<void> load_tables(const sync_state& state) {
    // The other threads copy `account_`, because this thread can refresh `chain_` at any time.
    account_ = chain_.self;
    if (plan_.with_load.empty() && std::ranges::none_of(plan_.tables, &table_binding::receives))
      return {};
    for (const auto& step : plan_.with_load)
      log_line(step.description);
    TALLYMESH_TRY(auto connections, connect());
    applier_.emplace(file_, plan_, std::move(connections.first), std::move(connections.second),
                     state);
    if (file_.acknowledges_deliveries)
      acknowledger_.emplace(applier_->make_acknowledger(log_line));
    progress bar("loading rows", 0);
    return applier_->start([&](std::uint64_t rows) {
      bar.update(rows);
      report_if_due(process_state::loading);
      return !is_stopping();
    });
  }

  result<void> apply_blocks() {
    while (!has_ended_) {
      auto done = applier_->advance(acknowledger_ && acknowledger_->is_behind() ? 0ms : 250ms);
      if (done && acknowledger_) done = acknowledger_->advance(applier_->applied_heights());
      // `overloaded` is a deadlock or a lock timeout. It needs no new attempt, only a retry.
      if (!done && done.error().code != errc::overloaded) return done;
      if (!done) std::this_thread::sleep_for(lock_retry_pause);
    }
    return {};
  }

  result<void> send_entries() {
    next_maintenance_ = {};
    for (auto pause = min_poll_pause; !is_stopping() && !has_finished(applying_);) {
      const auto round = steady::now() >= next_maintenance_ ? maintain() : source_->send();
      if (!round && round.error().code != errc::overloaded) return round.error();
      // The round can have opened the bar again, as in `send_present_entries`.
      load_bar_.reset();
      if (round) delay_ = round->delay;
      const bool is_busy = round && round->has_progress;
      pause = is_busy ? min_poll_pause : std::min(pause + 1ms, max_poll_pause);
      if (!delay_.empty())
        std::this_thread::sleep_for(resend_pause);
      else if (!is_busy)
        source_->wait(pause);
    }
    return {};
  }

  /// The catalog is read again if its version has changed, and otherwise every ten minutes.
  /// Where the version does not cover the catalog, the interval is fifty times as long as the
  /// last survey took. Errors: also expired, if a new plan is needed.
  result<void> survey_if_due() {
    TALLYMESH_TRY(auto version, survey_version(local_, chain_));
    const auto started = steady::now();
    if (surveyed_version_ == version.digest && started < next_survey_) return {};
    surveyed_version_ = version.digest;
    TALLYMESH_TRY(newest_plan_, survey_and_plan(file_, local_, chain_));
    next_survey_ =
        version.covers_catalog ? started + 10min : started + 50 * (steady::now() - started);
    // Only `start` carries out the steps of a plan. So a plan with steps needs a new attempt,
    // even if its version is the same.
    if (newest_plan_.version != plan_.version || !newest_plan_.set_up.empty())
      return make_error(errc::expired, "contracts, rights or tables have changed");
    // R8.4: a role that has lost its right to a shared table must lose that to our tables too.
    TALLYMESH_CHECK(
        local_.run_all(file_.has_state_file() ? statements() : local_.sql().limit_readers()));
    return note_fingerprints(local_, newest_plan_);
  }

  /// Errors: also expired, if a new plan is needed.
  result<void> maintain_tables() {
    if (changed_file(file_)) return make_error(errc::expired, file_.path + " has changed");
    if (plan_.keeps_lost_rows) {
      TALLYMESH_TRY(const auto state, local_.state());
      if (!state.keeps_lost_rows)
        return make_error(errc::expired, "the lost rows are given up");
    }
    if (const auto surveyed = survey_if_due(); !surveyed) {
      // The version is noted already, so without this the next call would skip the survey.
      next_survey_ = {};
      return surveyed;
    }
    const auto started = steady::now();
    const auto done = source_->maintain();
    maintenance_time_ = steady::now() - started;
    return done;
  }

  /// Compares one table at a time. After a comparison, it waits ten times as long as that took.
  result<void> start_comparison() {
    if (has_finished(comparing_)) {
      if (const auto done = comparing_.get(); !done)
        log_line("a comparison has failed: " + done.error().context);
    }
    if (comparing_.valid() || steady::now() < next_comparison_) return {};
    TALLYMESH_TRY(const auto state, local_.state());
    const auto due =
        tables_to_compare(file_, plan_, state, compare_again_ms, last_status_.is_stuck());
    if (due.empty()) return {};
    const auto last_compared = [&](const table_binding* binding) {
      return state.table(binding->settings.local).verified.compared_ms;
    };
    comparing_ = std::async(
        std::launch::async, [this, binding = std::ranges::min(due, {}, last_compared)] {
          const auto started = steady::now();
          const auto done = without_exceptions([&]() -> result<void> {
            TALLYMESH_TRY(auto connections, connect());
            TALLYMESH_CHECK(
                compare_and_record(*binding, plan_, connections.first, connections.second,
                                   {.report = [&](std::uint64_t) { return !has_ended_; }}));
            return {};
          });
          next_comparison_ = steady::now() + 10 * (steady::now() - started) + (done ? 0s : 10s);
          return done;
        });
    return {};
  }

  /// Carries out what administrators of the node have decided. The node repeats a request until
  /// a report has its outcome.
  result<void> take_decisions() {
    constexpr std::size_t max_outcomes = 20;
    for (const auto& request : std::exchange(requests_, {}).decisions) {
      if (outcomes_.size() >= max_outcomes) break;
      const auto taken = take_decision(request, last_status_, local_.ours(), {plan_, chain_});
      if (!taken && taken.error().code == errc::overloaded) return taken.error();
      const auto asked = request.author + " asks to " + std::string(request.action) + " "
                         + subject_of(request) + ": ";
      if (!taken) {
        log_line(asked + taken.error().context);
        outcomes_.push_back({request, "failed"});
      } else {
        log_line(asked + (*taken ? "done" : "it has changed meanwhile"));
        outcomes_.push_back({request, *taken ? "done" : "changed"});
      }
      next_maintenance_ =
          steady::now() + resend_pause; // the administrator waits for the outcome
    }
    return {};
  }

  /// The periodic work of the main thread, in place of a round of the sender.
  result<sending::end_round> maintain() {
    next_maintenance_ = steady::now() + maintenance_interval;
    if (auto is_alone = origin_->watch(); !is_alone) {
      if (origin_->has_met_rival()) give_up_origin();
      return is_alone.error();
    }
    TALLYMESH_CHECK(maintain_tables());
    // While the mesh has no quorum, a confirmation fails as unavailable. The sender is then
    // delayed too, and the report names that, so this is no reason to end the attempt.
    if (const auto erased = erase(500ms);
        !erased && (erased.error().code != errc::unavailable || delay_.empty()))
      return erased.error();
    TALLYMESH_CHECK(start_comparison());
    const auto failed_preconditions = plan_.why_incomplete(file_.path);
    auto problem = delay_;
    if (!failed_preconditions.empty())
      problem = (plan_.can_send ? "" : "nothing is sent: ") + failed_preconditions;
    report_state(failed_preconditions.empty() ? process_state::running : process_state::failing,
                 problem);
    TALLYMESH_CHECK(take_decisions());
    const auto see_status = "; see `tally sync status " + file_.path + "`";
    const bool needs_decision = last_status_.is_stuck() || last_status_.keeps_lost_rows
                                || last_status_.stuck_erasures > 0
                                || !last_status_.schema_changes.empty();
    std::string news = "running";
    if (!problem.empty())
      news = problem;
    else if (needs_decision)
      news = "a decision is needed" + see_status;
    else if (!last_status_.unverified.empty())
      news = "tables are unverified" + see_status;
    if (news != last_news_) log_line(news);
    last_news_ = news;
    // Claiming progress lets the next round begin without a pause.
    return sending::end_round{.has_progress = true, .delay = delay_};
  }

  const settings& file_;
  const bool is_once_;
  process_lock lock_;
  heartbeat heartbeat_{file_};
  local_database local_;
  chain_view chain_;
  client::session account_;            ///< as the plan has seen it; other threads read it
  plan plan_;                          ///< all threads read it
  plan newest_plan_;                   ///< the same, with the newest fingerprints
  std::optional<origin_check> origin_; ///< only while this database may send
  std::unique_ptr<source> source_;
  std::optional<eraser> eraser_;
  std::optional<applier_driver> applier_;
  std::optional<acknowledger> acknowledger_;
  status last_status_;
  console_entries entries_;
  api::sync_requests requests_;                     ///< from the last response
  std::vector<api::sync_report::outcome> outcomes_; ///< for the next report
  std::optional<progress> load_bar_;
  std::string loading_, delay_, last_news_;
  std::optional<copy_registration> copy_;
  std::string surveyed_version_;
  steady::duration maintenance_time_{};
  steady::time_point next_maintenance_, next_survey_, next_comparison_;
  std::atomic<bool> has_ended_ = false;
  std::future<result<void>> applying_, comparing_;
};

/// Runs `work` with new connections, and tells the gateway how it has ended.
result<void> with_synchronisation(const settings& file, bool is_once,
                                  const std::function<result<void>(synchronisation&)>& work) {
  TALLYMESH_TRY(auto node, connect_gateway(file));
  auto local = open_watched(file);
  if (!local) {
    std::ignore = node.report_sync(
        file.name, report_of({}, process_state::failing, local.error().context, 0));
    return local.error();
  }
  synchronisation running(file, std::move(*local), std::move(node), is_once);
  const auto done = work(running);
  // `expired` is no failure: it only asks for another attempt with a new plan.
  if (done || is_stopping())
    running.report_state(process_state::stopped);
  else if (done.error().code != errc::expired)
    running.report_failure(done.error());
  return done;
}

bool has_database(const settings& file) { return !file.files && !file.writes_kafka(); }

/// Exports the changes of the chain to files or topics.
result<void> export_to(const settings& file, bool is_once, std::function<void()> on_started) {
  heartbeat reports(file);
  return (file.files ? files::export_changes : publishing::publish_changes)(
      file, {.is_once = is_once,
             .is_stopping = is_stopping,
             .has_file_changed = [&] { return changed_file(file).has_value(); },
             .on_started = std::move(on_started),
             .log = log_line,
             .report = std::bind_front(&heartbeat::send, &reports)});
}

} // namespace

result<void> run_continuously(settings file) {
  stop_on_signals(exit_code::ok);
  std::string last_failure;
  bool has_started = false;
  for (std::chrono::milliseconds pause = 50ms; !is_stopping();) {
    if (auto changed = changed_file(file)) file = std::move(*changed);
    const auto started = steady::now();
    const auto on_started = [&] {
      has_started = true;
      last_failure.clear();
    };
    const auto work = [&](synchronisation& running) -> result<void> {
      TALLYMESH_CHECK(running.start());
      on_started();
      return running.run();
    };
    const auto done = has_database(file) ? with_synchronisation(file, /*is_once=*/false, work)
                                         : export_to(file, /*is_once=*/false, on_started);
    if (done || is_stopping()) break;
    const auto code = done.error().code;
    const auto& text = done.error().context;
    if (!has_started && (code == errc::bad_config || code == errc::not_found)) return done;
    if (text != last_failure) log_line(text + (code == errc::expired ? "" : "; trying again"));
    last_failure = text;
    // The pause doubles while attempts fail quickly, and begins anew after one that has lasted.
    // If the attempt has ended only for a new plan, we wait a tenth of the pause.
    pause = steady::now() - started > 2 * max_retry_pause
                ? 50ms
                : std::min<std::chrono::milliseconds>(2 * pause, max_retry_pause);
    poll_until(code == errc::expired ? pause / 10 : pause, 20ms, is_stopping);
  }
  return {};
}

result<status> run_once(settings file) {
  constexpr int max_attempts = 10;
  stop_on_signals(exit_code::failed);
  status last;
  for (int attempt = 1;; ++attempt) {
    if (auto changed = changed_file(file)) file = std::move(*changed);
    const auto work = [&](synchronisation& running) -> result<void> {
      TALLYMESH_CHECK(running.start());
      TALLYMESH_TRY(last, running.run_until_in_sync());
      return {};
    };
    const auto done = has_database(file) ? with_synchronisation(file, /*is_once=*/true, work)
                                         : export_to(file, /*is_once=*/true, [] {});
    if (done) return last;
    const bool is_transient =
        done.error().code == errc::expired || done.error().code == errc::overloaded;
    if (!is_transient || is_stopping() || attempt == max_attempts) return done.error();
    if (!has_database(file)) log_line(done.error().context);
  }
}

} // namespace tallymesh::tally::sync
