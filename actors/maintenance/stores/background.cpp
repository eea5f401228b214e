#include "actors/maintenance/stores/background.hpp"

#include "actors/contract_executor/erasure_index.hpp"
#include "actors/maintenance/stores/erasure_confirmations.hpp"
#include "actors/maintenance/stores/erasure_round.hpp"
#include "actors/runtime/log.hpp"
#include "actors/runtime/messaging/background.hpp"
#include "contracts/builtin/erasure.hpp"
#include "contracts/execution/floors.hpp"
#include "contracts/execution/members.hpp"

namespace tallymesh::maintenance {

namespace {

std::int64_t monotonic_ms() { return node::now().monotonic_ms; }

class background_driver {
public:
  // The machine's first ticket must be above those that it had before a restart of this actor,
  // so it is taken from the monotonic clock.
  explicit background_driver(node::context& context)
      : context_(context),
        machine_(context.config.erasure.deadline.count(),
                 static_cast<std::uint64_t>(
                     std::chrono::steady_clock::now().time_since_epoch().count())) {}

  void receive(const background::event& happened) {
    if (const auto done = handle(happened); !done) node::end_process(done.error(), "ledger");
  }

  /// One short turn of each kind of work. It then rests as long as it has worked.
  result<std::vector<pending_operation>> run(const node::context&, std::size_t limit) {
    const auto began_ms = monotonic_ms();
    resume_at_ms_ = rest_until_ms_;
    if (began_ms < rest_until_ms_) return std::vector<pending_operation>{};
    TALLYMESH_CHECK(read_stores());
    if (is_erasing_) TALLYMESH_CHECK(erase_for_a_turn());
    TALLYMESH_CHECK(rewrite_for_a_turn());
    TALLYMESH_CHECK(publish());
    const auto cleared_through = machine_.cleared_through();
    TALLYMESH_TRY(auto due, confirmations_.due(context_, cleared_through, limit));

    const auto ended_ms = monotonic_ms();
    rest_until_ms_ = ended_ms + (ended_ms - began_ms) + 1;
    resume_at_ms_.reset();
    if (const auto at_ms = machine_.wake_at_ms()) resume_by(*at_ms);
    if (is_erasing_) resume_by(0);
    if (rewrite_) resume_by(progress_.now == stage::awaits_backup ? began_ms + poll_ms : 0);
    if (limit > 0 && due.empty() && confirmations_.is_searching(cleared_through)) resume_by(0);
    if (limit > 0 && confirmations_.has_postponed()) resume_by(began_ms + postponed_retry_ms);
    // The stores may have to be converted when the epoch of a new version begins. No table
    // changes then, so nothing would start this task, and it must poll.
    if (context_.mesh()->newest.vm.number() > context_.version_in_force())
      resume_by(began_ms + poll_ms);
    return due;
  }
  std::optional<std::int64_t> resume_at_ms() const { return resume_at_ms_; }

private:
  using stage = storage::rewrite_progress::stage;
  using store = background::store;
  /// A turn ends with the step that exceeds this.
  static constexpr std::int64_t turn_ms = 25;
  static constexpr std::int64_t poll_ms = 250, postponed_retry_ms = 1000;
  /// A rewrite copies and syncs this much at once. The syncs of all stores on the disk can have
  /// to wait for it.
  static constexpr std::size_t rewrite_step_bytes = std::size_t{2} << 20;

  /// Asks for the next turn at this time, unless an earlier one is asked for. No turn begins
  /// during the rest, so 0 means as soon as the rest is over.
  void resume_by(std::int64_t at_ms) {
    resume_at_ms_ = std::max(std::min(resume_at_ms_.value_or(at_ms), at_ms), rest_until_ms_);
  }

  result<void> handle(const background::event& happened) {
    for (const auto& effect : machine_.handle(happened)) {
      TALLYMESH_CHECK(std::visit([this](const auto& each) { return carry_out(each); }, effect));
    }
    return {};
  }

  /// Tells the machine what the stores say now, and carries out what it decides.
  result<void> read_stores() {
    const auto& ledger = *context_.ledger;
    background::stores_read stores{monotonic_ms()};
    TALLYMESH_TRY(stores.erased_through, ledger.erasures.erased_through());
    TALLYMESH_TRY(
        const auto refused,
        next_refusals(ledger, contract_executor::subject_of_refusals(), stores.erased_through));
    TALLYMESH_TRY(stores.has_orders, refused != no_height
                                         ? result<bool>(true)
                                         : has_orders_after(context_, stores.erased_through));
    TALLYMESH_TRY(stores.is_awaited,
                  confirmations_.has_postponed()
                      ? result<bool>(true)
                      : has_orders_after(context_, machine_.cleared_through()));
    TALLYMESH_TRY(stores.is_archive_current,
                  storage::archiver::is_current(ledger, *context_.batches));
    TALLYMESH_TRY(stores.has_fetched_blocks, ledger.erasures.has_fetched_blocks());
    TALLYMESH_TRY(stores.given_up, context_.horizon("history"));
    if (ledger.holds_erased()) stores.with_erased.insert(store::ledger);
    if (context_.batches->holds_erased()) stores.with_erased.insert(store::batches);
    const auto format = storage::released_formats().of(context_.version_in_force());
    if (context_.votes->format() < format) stores.unconverted.insert(store::votes);
    if (ledger.format() < format) stores.unconverted.insert(store::ledger);
    if (context_.batches->format() < format) stores.unconverted.insert(store::batches);
    return handle(stores);
  }

  // --- effects

  result<void> carry_out(const background::erase_round&) {
    is_erasing_ = true;
    if (round_) return {};
    TALLYMESH_TRY(round_, begin_erasure_round(context_));
    return {};
  }

  result<void> carry_out(const background::repeat_erasures&) {
    round_ = {};
    return context_.ledger->erasures.repeat_erasures();
  }

  result<void> carry_out(const background::rewrite_store& order) {
    converts_ = order.converts;
    const auto version = converts_ ? std::optional(context_.version_in_force()) : std::nullopt;
    auto begun = [&] {
      if (order.file == store::votes) return context_.votes->begin_rewrite(version.value());
      if (order.file == store::ledger) return context_.ledger->begin_rewrite(version);
      return context_.batches->begin_rewrite(version);
    }();
    if (!begun) return end_rewrite(begun.error());
    rewrite_ = std::move(*begun);
    lack_of_space().clear();
    is_first_step_ = true;
    rewrite_began_ms_ = monotonic_ms();
    return {};
  }

  result<void> carry_out(const background::update_archive& order) const {
    background::tell(context_, "archiver", order);
    return {};
  }

  result<void> carry_out(const background::fetch_blocks& order) const {
    background::tell(context_, "history", order);
    return {};
  }

  result<void> carry_out(const background::give_up_blocks& order) const {
    if (order.are_more_missing)
      background::tell(context_, "history", order);
    else
      background::tell(context_, "archiver", storage::given_up_blocks{order.heights});
    return {};
  }

  // --- work in turns

  /// If the archive fails, the round ends for the machine, but `round_` stays, so that the next
  /// `erase_round` continues where this one has stopped.
  result<void> erase_for_a_turn() {
    const auto end_ms = monotonic_ms() + turn_ms;
    result<bool> is_done = false;
    do {
      is_done = round_();
    } while (is_done && !*is_done && monotonic_ms() < end_ms);
    if (!is_done && !storage::is_archived(is_done.error())) return is_done.error();
    if (is_done && !*is_done) return {};
    if (is_done) round_ = {};
    is_erasing_ = false;
    TALLYMESH_CHECK(handle(background::round_ended{.needs_archive = !is_done}));
    return read_stores();
  }

  result<void> rewrite_for_a_turn() {
    for (const auto end_ms = monotonic_ms() + turn_ms; rewrite_ && monotonic_ms() < end_ms;) {
      const auto files = unconverted_files(); // read first: one step can finish a small file
      const auto progress = rewrite_->advance(rewrite_step_bytes);
      if (!progress) return end_rewrite(progress.error());
      progress_ = *progress;
      const bool was_first_step = std::exchange(is_first_step_, false);
      if (was_first_step && converts_)
        spdlog::info("converting the stores for mesh version {}: {} % of a file, {} left",
                     context_.version_in_force(), progress_.copied_percent, files);
      if (progress_.now == stage::awaits_backup) break;
      if (progress_.now == stage::done) TALLYMESH_CHECK(end_rewrite({}));
    }
    return {};
  }

  /// Tells the machine that a rewrite is over. Lack of space (`too_large`) is no error: the
  /// machine tries again later.
  result<void> end_rewrite(const result<void>& outcome) {
    rewrite_.reset(); // also removes a copy that is damaged
    progress_ = {};
    if (!outcome && outcome.error().code != errc::too_large) return outcome;
    if (!outcome) {
      if (lack_of_space().empty())
        spdlog::warn("{}: {}; free some space, and it continues by itself",
                     converts_ ? "converting" : "erasing", outcome.error().context);
      lack_of_space() = outcome.error().context;
    }
    if (outcome && !converts_)
      spdlog::info("removed erased data from a file in {} ms",
                   monotonic_ms() - rewrite_began_ms_);
    if (outcome && converts_ && unconverted_files() == 0)
      spdlog::info("converted the stores for mesh version {}", context_.version_in_force());
    TALLYMESH_CHECK(handle(background::rewrite_ended{.lacked_space = !outcome}));
    return read_stores();
  }

  std::string& lack_of_space() {
    return converts_ ? converting_lacks_space_ : erasing_lacks_space_;
  }

  int unconverted_files() const {
    return context_.unconverted_stores(context_.version_in_force());
  }

  result<void> publish() {
    TALLYMESH_TRY(const auto rows, context_.ledger->erasures.rows_to_erase());
    const bool erases = rewrite_ && !converts_;
    const bool is_replaced = progress_.now == stage::freeing;
    const int files =
        (context_.ledger->holds_erased() ? 1 : 0) + (context_.batches->holds_erased() ? 1 : 0);
    context_.reports.erasures.set(
        {.rows = static_cast<std::int64_t>(rows),
         .files = std::max<std::int64_t>(files, erases ? 1 : 0),
         .is_rewriting = erases,
         .awaits_backup = erases && progress_.now == stage::awaits_backup,
         .awaits_archive = machine_.awaits_archive(),
         .copied_percent = erases ? progress_.copied_percent : 0,
         .lack_of_space = files > 0 ? erasing_lacks_space_ : ""});
    context_.reports.conversion.set(
        {.is_converting = rewrite_ && converts_,
         .converted_percent = converts_ && !is_replaced ? progress_.copied_percent : 0,
         .lack_of_space = converting_lacks_space_});
    return {};
  }

  node::context& context_;
  background::machine machine_;
  erasure_confirmations confirmations_;
  std::int64_t rest_until_ms_ = 0; ///< monotonic
  std::optional<std::int64_t> resume_at_ms_;

  erasure_step round_; ///< also while it waits for the archive
  bool is_erasing_ = false;

  std::unique_ptr<storage::rewrite> rewrite_;
  storage::rewrite_progress progress_;
  bool converts_ = false, is_first_step_ = false;
  std::int64_t rewrite_began_ms_ = 0;
  /// The errors; empty if there is room.
  std::string erasing_lacks_space_, converting_lacks_space_;
};

} // namespace

task background_work(node::context& context) {
  namespace erasure = contracts::erasure;
  const auto state = std::make_shared<background_driver>(context);
  return {
      .name = "stores",
      .tables = {std::string(erasure::orders_table), std::string(erasure::attestations_table),
                 std::string(contracts::members_table), std::string(contracts::epochs_table),
                 std::string(contracts::parties_table), std::string(contracts::horizon_table),
                 std::string(erasure::copies_table),
                 std::string(erasure::confirmation_counts_table)},
      .run = std::bind_front(&background_driver::run, state),
      .resume_at_ms = std::bind_front(&background_driver::resume_at_ms, state),
      .has_local_work = true,
      .has_work_in =
          [](const execution& block) {
            return std::ranges::any_of(block.receipts, contract_executor::is_erased_refusal);
          },
      .receive = std::bind_front(&background_driver::receive, state)};
}

} // namespace tallymesh::maintenance
