#include "tools/sync/sources/stream.hpp"

#include "tools/sync/sources/repairs.hpp"

namespace tallymesh::tally::sync {

namespace {

class stream final : public source {
public:
  stream(const plan& planned, local_database& local, chain_view& chain,
         source_factory make_source, stream_options options,
         std::function<result<void>()> maintain)
      : plan_(planned), local_(local), chain_(chain), make_source_(std::move(make_source)),
        options_(std::move(options)), maintain_(std::move(maintain)), held_(planned, local) {}

  /// It returns early if the chain takes nothing now, or the repair must begin again. `send`
  /// then goes on with the load.
  result<void> load(const load_progress& progress) override {
    progress_ = progress;
    const auto done = when_open([&]() -> result<void> {
      const auto total = log_->changes_to_load();
      for (;;) {
        TALLYMESH_TRY(const auto end, round());
        const auto rest = log_->changes_to_load();
        if (rest == 0 || !end.delay.empty()) return {};
        if (!progress.report("", total - std::min(total, rest), total))
          return make_error(errc::expired, "the load was stopped");
        if (!end.has_progress) log_->wait({});
      }
    });
    return done || done.error().code == errc::overloaded ? result<void>() : done;
  }

  result<sending::end_round> send() override {
    return when_open([&] { return round(); });
  }
  void wait(std::chrono::milliseconds pause) override {
    if (sender_)
      log_->wait(pause);
    else
      source::wait(pause);
  }
  backlog unsent() const override {
    return sender_ ? log_->unsent(sender_->queued_changes()) : backlog();
  }
  result<std::uint64_t> end_position() override {
    return when_open([&] { return log_->end_position(); });
  }
  result<bool> has_unsent(std::uint64_t position) override {
    return when_open([&]() -> result<bool> {
      TALLYMESH_TRY(const bool has_more, log_->has_unsent(position, sender_->is_drained()));
      if (has_more) return true;
      TALLYMESH_CHECK(poll_repairs());
      return needs_repair();
    });
  }
  result<row_trail> follow(erased_row& row, whereabouts where) override {
    return when_open([&] { return sender_->follow(row, where); });
  }
  result<void> maintain() override {
    if (maintain_) TALLYMESH_CHECK(maintain_());
    return when_open([&]() -> result<void> {
      TALLYMESH_CHECK(log_->maintain());
      return poll_repairs();
    });
  }

private:
  using steady = std::chrono::steady_clock;

  /// Calls `work` with an open source and sender, and drops both after an error. A server can
  /// end a stream that is not read, as during a long load. We then open it again and repeat the
  /// work. If it ends again before the chain has got anything from it, the cause is a lasting
  /// one, and the error is reported.
  template <class Work>
  std::invoke_result_t<Work> when_open(const Work& work) {
    if (!plan_.can_send) return {};
    const bool was_open = sender_.has_value();
    const auto opened = was_open ? result<void>() : open();
    auto done = opened ? work() : std::invoke_result_t<Work>(opened.error());
    if (done) return done;
    sender_.reset();
    const bool has_timed_out = log_->has_timed_out();
    log_.reset();
    if (!was_open || !has_timed_out || has_reopened_) return done;
    has_reopened_ = true;
    return when_open(work);
  }

  result<void> open() {
    log_ = make_source_();
    point_.reset();
    has_asked_for_repair_ = false;
    last_operation_ = steady::now();
    sender_.emplace(plan_, local_, chain_, held_, *log_, options_, progress_);
    TALLYMESH_CHECK(sender_->open());
    return poll_repairs();
  }

  /// Also reads what people and comparisons have asked for.
  result<void> poll_repairs() {
    TALLYMESH_CHECK(sender_->refresh_held_rows());
    TALLYMESH_TRY(has_due_groups_, has_due_groups(plan_, local_));
    return {};
  }
  bool needs_repair() const {
    return has_due_groups_ || has_asked_for_repair_ || log_->needs_repair();
  }

  /// Once the source has been asked, it stops at the point of the repair, and only `end_repair`
  /// lets it go on. So the repair must take place even if its groups have got a new cause
  /// meanwhile, and are no longer due.
  result<void> prepare_repair() {
    if (point_ || !needs_repair()) return {};
    has_asked_for_repair_ = true;
    TALLYMESH_TRY(point_, log_->prepare_repair());
    return {};
  }

  result<sending::end_round> round() {
    TALLYMESH_CHECK(prepare_repair());
    TALLYMESH_TRY(auto end, log_->read(*sender_));
    end.is_reading = true;
    TALLYMESH_TRY(auto delay, log_->obstacle());
    TALLYMESH_TRY(const bool is_sending, delay.empty() ? sender_->begin_round() : false);
    // We read on while the receipts are on their way, so that the next round is ready.
    if (is_sending) {
      TALLYMESH_CHECK(log_->read(*sender_));
      end = {.has_progress = true, .is_reading = true};
    }
    TALLYMESH_TRY(const auto refusal, sender_->end_round());
    if (is_sending && refusal.empty()) has_reopened_ = false;
    if (delay.empty()) delay = refusal;
    if (delay.empty()) last_operation_ = steady::now();
    // While we wait to repair, a snapshot can be open, and that holds up the vacuum of the
    // database. If nothing can be sent for a minute, the error closes it.
    if (needs_repair() && steady::now() > last_operation_ + std::chrono::seconds(60))
      return make_error(errc::unavailable, delay);
    if (!delay.empty()) end.delay = delay;
    if (sender_->take_wish_for_repair()) TALLYMESH_CHECK(poll_repairs());

    // Ask again, because the source may have reached the point of the repair in this round.
    TALLYMESH_CHECK(prepare_repair());
    if (!point_ || !sender_->is_drained()) return end;
    TALLYMESH_CHECK(local_.while_idle([&] {
      return repair_rows(plan_, local_, chain_, held_, *log_, *sender_, *point_, progress_);
    }));
    TALLYMESH_CHECK(sender_->watch_erasures_anew());
    point_.reset();
    has_due_groups_ = has_asked_for_repair_ = false;
    TALLYMESH_CHECK(log_->end_repair());
    return sending::end_round{.has_progress = true, .is_reading = true};
  }

  const plan& plan_;
  local_database& local_;
  chain_view& chain_;
  const source_factory make_source_;
  const stream_options options_;
  const std::function<result<void>()> maintain_;
  held_store held_;
  load_progress progress_;
  bool has_reopened_ = false; ///< since the last operation

  // Until the next error:
  std::unique_ptr<change_source> log_;
  std::optional<stream_sender> sender_;
  std::optional<change_source::repair_point> point_;
  bool has_due_groups_ = false, has_asked_for_repair_ = false;
  steady::time_point last_operation_;
};

} // namespace

std::unique_ptr<source> open_stream(const plan& planned, local_database& local,
                                    chain_view& chain, source_factory make_source,
                                    stream_options options,
                                    std::function<result<void>()> maintain) {
  return std::make_unique<stream>(planned, local, chain, std::move(make_source),
                                  std::move(options), std::move(maintain));
}

} // namespace tallymesh::tally::sync
