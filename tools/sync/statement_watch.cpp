#include "tools/sync/statement_watch.hpp"

#include <atomic>
#include <mutex>
#include <set>

namespace tallymesh::tally::sync {

namespace {

class watched_session final : public database::session {
public:
  explicit watched_session(std::unique_ptr<database::session> real) : real_(std::move(real)) {
    const std::lock_guard guard(lock_);
    all_.insert(this);
  }
  ~watched_session() override {
    const std::lock_guard guard(lock_);
    all_.erase(this);
  }

  database::product kind() const override { return real_->kind(); }

  result<std::uint64_t> execute(const database::sql_fragment& sql,
                                const row_visitor& visit) override {
    // The time that `visit` takes is ours, and must not count as silence of the database.
    const auto visit_without_waiting = [&](row found) {
      since_ = not_waiting;
      visit(found);
      since_ = clock::now();
    };
    return awaiting(sql.beginning(), [&] {
      return real_->execute(sql, visit ? row_visitor(visit_without_waiting) : row_visitor());
    });
  }
  result<void> execute_all(std::span<const database::sql_fragment> all) override {
    return awaiting(all.empty() ? std::string_view() : all.front().beginning(),
                    [&] { return real_->execute_all(all); });
  }
  result<void> copy(const database::sql_fragment& sql, std::string_view lines) override {
    return awaiting(sql.beginning(), [&] { return real_->copy(sql, lines); });
  }

  static std::optional<awaited_statement> longest() {
    const std::lock_guard guard(lock_);
    const auto now = clock::now();
    std::optional<awaited_statement> longest_wait;
    for (const auto* candidate : all_) {
      const auto since = candidate->since_.load();
      if (since > now) continue;
      const auto waited = std::chrono::floor<std::chrono::milliseconds>(now - since);
      if (!longest_wait || waited > longest_wait->waited)
        longest_wait = {candidate->beginning_, waited};
    }
    return longest_wait;
  }

private:
  using clock = std::chrono::steady_clock;
  static constexpr auto not_waiting = clock::time_point::max();

  template <class Work>
  std::invoke_result_t<Work> awaiting(std::string_view sql, const Work& work) {
    constexpr std::size_t max_bytes = 60;
    sql = sql.substr(0, max_bytes);
    {
      const std::lock_guard guard(lock_);
      // Reports show this text, so it ends before the first place where values can begin.
      beginning_ = sql.substr(0, sql.find_first_of("('\n"));
    }
    since_ = clock::now();
    auto done = work();
    since_ = not_waiting;
    return done;
  }

  static inline std::mutex lock_; ///< guards `all_`, and each `beginning_`
  static inline std::set<const watched_session*> all_;

  const std::unique_ptr<database::session> real_;
  std::string beginning_;
  std::atomic<clock::time_point> since_ = not_waiting;
};

} // namespace

std::unique_ptr<database::session> watched(std::unique_ptr<database::session> session) {
  return std::make_unique<watched_session>(std::move(session));
}

std::optional<awaited_statement> longest_awaited_statement() {
  return watched_session::longest();
}

} // namespace tallymesh::tally::sync
