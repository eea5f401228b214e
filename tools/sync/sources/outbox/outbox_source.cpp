#include "tools/sync/sources/outbox/outbox_source.hpp"

#include "tools/sync/outbox/decisions.hpp"
#include "tools/sync/outbox/erasing.hpp"
#include "tools/sync/outbox/maintenance.hpp"
#include "tools/sync/sources/outbox/sender_driver.hpp"

namespace tallymesh::tally::sync {

namespace {

class outbox_source final : public source {
public:
  outbox_source(const settings& file, const plan& planned, local_database& local,
                chain_view& chain, const sync_state& state, std::uint64_t newest_height)
      : file_(file), plan_(planned), local_(local), chain_(chain),
        sender_(file, planned, local, chain, state), newest_height_(newest_height) {}

  result<void> load(const load_progress& progress) override {
    if (!plan_.can_send) return {};
    TALLYMESH_TRY(const auto total, local_.number("count_loading_entries"));
    for (bool has_more = total > 0; has_more && sender_.machine().is_loading();) {
      TALLYMESH_TRY(const auto round, sender_.round());
      has_more = progress.report("", sender_.machine().finished(), total) && round.has_progress;
    }
    return {};
  }

  result<sending::end_round> send() override {
    return plan_.can_send ? sender_.round() : sending::end_round();
  }
  result<std::uint64_t> end_position() override { return local_.number("newest_entry"); }
  result<bool> has_unsent(std::uint64_t position) override {
    return local_.exists("has_unsent_entries", {{"last", position}});
  }

  result<row_trail> follow(erased_row& row, whereabouts where) override {
    TALLYMESH_TRY(const row_trail trail, purge_outbox(local_, chain_, plan_, row, where));
    return trail;
  }

  result<void> maintain() override {
    TALLYMESH_CHECK(sender_.detect_truncates());
    // We remove only entries below a height that we read at least 30 seconds ago, so an entry
    // that this source has finished stays that long. The first call uses the height from the
    // opening of the source, or `run --once` would never remove anything. Comparisons do not
    // rely on the delay. They need only that the newest finished entry stays, with all at or
    // above its height (see `height_to_compare`).
    if (const auto now = std::chrono::steady_clock::now(); now >= next_settling_) {
      next_settling_ = now + std::chrono::seconds(30);
      settled_height_ = newest_height_;
      TALLYMESH_TRY(newest_height_, local_.number("newest_finished_height"));
    }
    return remove_old_entries(local_, plan_, file_.keep_days, settled_height_);
  }

private:
  const settings& file_;
  const plan& plan_;
  local_database& local_;
  chain_view& chain_;
  sender_driver sender_;
  /// The newest height in the outbox when we last read it, and the time before.
  std::uint64_t newest_height_, settled_height_ = 0;
  std::chrono::steady_clock::time_point next_settling_;
};

} // namespace

result<std::unique_ptr<source>> open_outbox(const settings& file, const plan& planned,
                                            local_database& local, chain_view& chain) {
  TALLYMESH_CHECK(local.run_all(local.sql().record_numbering()));
  TALLYMESH_CHECK(notice_restore(local, chain, planned, file.keep_days));
  // The cause of a wait can have ended with the new plan, as when a table is no longer blocked.
  // The next rounds hold those entries again that must still wait.
  TALLYMESH_CHECK(local.execute("release_waiting"));
  // This also creates the row of the last decision. Without it, the driver would take the
  // outbox for one in which nothing is stuck.
  TALLYMESH_CHECK(note_decision(local));
  TALLYMESH_TRY(const auto state, local.state());
  TALLYMESH_TRY(const auto newest_height, local.number("newest_finished_height"));
  return std::unique_ptr<source>(
      std::make_unique<outbox_source>(file, planned, local, chain, state, newest_height));
}

} // namespace tallymesh::tally::sync
