#include "actors/maintenance/stores/converting.hpp"

#include "contracts/execution/members.hpp"

#include "actors/runtime/log.hpp"

namespace tallymesh::maintenance {

namespace {

class store_converter {
public:
  explicit store_converter(node::context& context) : context_(context) { publish(); }

  /// Does one step, and then rests as long as it has worked.
  result<std::vector<owed>> look() {
    const auto began_ms = node::now().monotonic_ms;
    if (resume_at_ms_ > began_ms) return std::vector<owed>{};
    auto pause_ms = rewrite_ ? advance() : begin();
    if (!pause_ms) rewrite_.reset(); // removes the copy, which may be what is damaged
    if (!pause_ms && pause_ms.error().code != errc::too_large) return pause_ms.error();
    if (!pause_ms) pause_ms = wait_for_space(pause_ms.error());
    resume_at_ms_.reset();
    if (*pause_ms) resume_at_ms_ = 2 * node::now().monotonic_ms - began_ms + **pause_ms;
    publish();
    return std::vector<owed>{};
  }
  std::optional<std::int64_t> resume_at_ms() const { return resume_at_ms_; }

private:
  using pause = std::optional<std::int64_t>; ///< in milliseconds; none if nothing is left
  using stage = storage::rewrite_progress::stage;
  static constexpr std::size_t step_bytes = std::size_t{2} << 20;
  static constexpr std::int64_t poll_ms = 250, no_space_ms = 5000;

  result<pause> begin() {
    const auto sealed = context_.mesh()->newest.vm.number();
    const auto version = context_.version_in_force();
    if (context_.unconverted_stores(version) == 0) // no table changes when an epoch begins
      return context_.unconverted_stores(sealed) > 0 ? pause(poll_ms) : std::nullopt;
    if (context_.erasures.get().is_rewriting) return poll_ms;
    const auto format = storage::released_formats().of(version);
    TALLYMESH_TRY(rewrite_, context_.votes->format() < format
                                ? context_.votes->begin_rewrite(version)
                            : context_.ledger->format() < format
                                ? context_.ledger->begin_rewrite(version)
                                : context_.batches->begin_rewrite(version));
    report_.lack_of_space.clear();
    is_first_step_ = true;
    return 0;
  }

  result<pause> advance() {
    const auto version = context_.version_in_force();
    const auto files = context_.unconverted_stores(version);
    TALLYMESH_TRY(const auto progress, rewrite_->advance(step_bytes));
    const bool is_replaced = progress.now == stage::freeing || progress.now == stage::done;
    report_.converted_percent = is_replaced ? 0 : progress.copied_percent;
    if (std::exchange(is_first_step_, false))
      spdlog::info("converting the stores for mesh version {}: {} % of a file, {} left",
                   version, progress.copied_percent, files);
    if (progress.now != stage::done) return progress.now == stage::awaits_backup ? poll_ms : 0;
    rewrite_.reset();
    if (files == 0) spdlog::info("converted the stores for mesh version {}", version);
    return 0;
  }

  pause wait_for_space(const error& why) {
    if (report_.lack_of_space.empty())
      spdlog::warn("converting: {}; free some space, and it continues by itself", why.context);
    report_ = {.lack_of_space = why.context};
    return no_space_ms;
  }

  void publish() {
    report_.is_converting = rewrite_ != nullptr;
    context_.conversion.set(report_);
  }

  node::context& context_;
  std::unique_ptr<storage::rewrite> rewrite_;
  bool is_first_step_ = false;
  introspection::upgrade_report report_;
  std::optional<std::int64_t> resume_at_ms_; ///< monotonic
};

} // namespace

duty converting(node::context& context) {
  const auto state = std::make_shared<store_converter>(context);
  return {.name = "converting",
          .tables = {std::string(contracts::epochs_table)},
          .look = [state](const node::context&, std::size_t) { return state->look(); },
          .resume_at_ms = std::bind_front(&store_converter::resume_at_ms, state),
          .has_local_work = true};
}

} // namespace tallymesh::maintenance
