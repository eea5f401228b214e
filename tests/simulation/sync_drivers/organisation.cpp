#include "tests/simulation/sync_drivers/organisation.hpp"

#include "tools/sync/outbox/maintenance.hpp"
#include "tools/sync/sources/outbox/outbox_source.hpp"
#include "tools/sync/targets/tables/comparison.hpp"
#include "tools/sync/verification/eraser.hpp"

#include <boost/test/unit_test.hpp>
#include <sqlite3.h>

namespace tallymesh::sync_drivers {

namespace {

using tally::database::session;

/// Loses its connection when it is told to, before or after a statement.
class faulty_session final : public session {
public:
  faulty_session(std::unique_ptr<session> real, std::function<fault()> between,
                 int& open_transactions)
      : real_(std::move(real)), between_(std::move(between)),
        open_transactions_(open_transactions) {}
  ~faulty_session() override { disconnect(); }

  tally::database::product kind() const override { return tally::database::product::sqlite; }

  result<std::uint64_t> execute(const sql_fragment& sql, const row_visitor& visit) override {
    const auto planned = real_ ? between_() : fault::request_lost;
    if (planned == fault::request_lost) return disconnect();
    auto done = real_->execute(sql, visit);
    if (sql.beginning().starts_with("begin") || sql == "commit" || sql == "rollback")
      set_in_transaction(done && sql.beginning().starts_with("begin"));
    return planned == fault::answer_lost ? disconnect() : done;
  }

private:
  void set_in_transaction(bool is_in) {
    open_transactions_ += is_in - std::exchange(is_in_transaction_, is_in);
  }
  error disconnect() {
    real_.reset();
    set_in_transaction(false);
    return make_error(errc::unavailable, "planted fault");
  }

  std::unique_ptr<session> real_;
  const std::function<fault()> between_;
  int& open_transactions_;
  bool is_in_transaction_ = false;
};

void copy(sqlite3* from, sqlite3* to) {
  auto* copying = sqlite3_backup_init(to, "main", from, "main");
  BOOST_TEST_REQUIRE(sqlite3_backup_step(copying, -1) == SQLITE_DONE);
  sqlite3_backup_finish(copying);
}

} // namespace

struct organisation::process {
  local_database local;
  chain_view chain, followed;
  plan planned{};
  std::unique_ptr<source> outbox{};
  std::optional<eraser> erasures{};
  std::optional<applier_driver> applier{};
  change_feed feed{followed};
};

void organisation::closer::operator()(sqlite3* open) const { sqlite3_close(open); }

organisation::organisation(mesh& chain, std::string account, settings file,
                           std::function<fault()> between)
    : name(std::move(account)), chain_(chain), file_(std::move(file)),
      between_(std::move(between)), address_("file:/" + name + "?vfs=memdb"),
      keeper_(connect()) {}

organisation::~organisation() = default;

organisation::connection organisation::connect() const {
  sqlite3* opened = nullptr;
  BOOST_TEST_REQUIRE(sqlite3_open(address_.c_str(), &opened) == SQLITE_OK);
  return connection(opened);
}

bool organisation::commit(const std::string& statements) {
  const auto sql = "pragma foreign_keys = on; begin; " + statements + "; commit";
  const auto application = connect();
  const auto code = sqlite3_exec(application.get(), sql.c_str(), nullptr, nullptr, nullptr);
  BOOST_TEST_REQUIRE((code == SQLITE_OK || code == SQLITE_CONSTRAINT),
                     sqlite3_errmsg(application.get()));
  return code == SQLITE_OK;
}

std::vector<std::string> organisation::query(const std::string& sql) {
  std::vector<std::string> rows;
  const auto add = [](void* to, int count, char** values, char**) {
    static_cast<decltype(rows)*>(to)->push_back(join(
        std::span(values, count), [](const char* text) { return text ? text : "null"; }, " "));
    return 0;
  };
  BOOST_TEST_REQUIRE(sqlite3_exec(keeper_.get(), sql.c_str(), add, &rows, nullptr) == SQLITE_OK,
                     sqlite3_errmsg(keeper_.get()));
  return rows;
}

result<local_database> organisation::open_session(bool has_faults) {
  TALLYMESH_TRY(auto opened, tally::database::open_session("sqlite3://" + address_, ""));
  if (has_faults)
    opened = std::make_unique<faulty_session>(std::move(opened), between_, open_transactions_);
  return local_database::open(std::move(opened));
}

result<void> organisation::start() {
  TALLYMESH_TRY(auto session, open_session(true));
  process_.reset(new process{std::move(session), chain_view(chain_.connect(name, between_)),
                             chain_view(chain_.connect(name, between_))});
  auto& local = process_->local;
  auto& planned = process_->planned;
  TALLYMESH_TRY(planned, survey_and_plan(file_, local, process_->chain));
  for (int round = 0; round < 2 && !planned.set_up.empty(); ++round) {
    for (const auto& step : planned.set_up) {
      TALLYMESH_CHECK(local.run_all(step.sql));
    }
    TALLYMESH_TRY(planned, survey_and_plan(file_, local, process_->chain));
  }
  BOOST_TEST_REQUIRE(planned.why_incomplete("") == "");
  TALLYMESH_CHECK(note_fingerprints(local, planned));
  TALLYMESH_TRY(process_->outbox, open_source
                                      ? open_source(planned, local, process_->chain)
                                      : open_outbox(file_, planned, local, process_->chain));
  process_->erasures.emplace(planned, local, process_->chain, *process_->outbox,
                             [this] { return open_session(true); });
  TALLYMESH_CHECK(process_->outbox->load({[](auto&&...) { return true; }, [](auto&&...) {}}));
  TALLYMESH_TRY(const auto state, local.state());
  TALLYMESH_TRY(auto second, open_session(true));
  chain_view chain(chain_.connect(name, between_));
  chain.self = process_->chain.self;
  process_->applier.emplace(file_, planned, std::move(second), std::move(chain), state);
  return process_->applier->start([](std::uint64_t) { return true; });
}

void organisation::step(bool& is_busy, const std::function<result<void>()>& work) {
  if (is_busy || is_starting_ || has_failed_ || is_locked()) return;
  ++steps_;
  is_busy = true;
  is_starting_ = !process_;
  auto done = is_starting_ ? start() : result<void>();
  is_starting_ = false;
  if (done) done = work();
  is_busy = false;
  // A block that was late can move the position, and then a real process starts again too.
  BOOST_TEST_REQUIRE(
      (done || done.error().context.find("planted fault") != std::string::npos
       || (done.error().code == errc::expired
           && done.error().context.find("the position in the log") != std::string::npos)),
      name << ": " << (done ? "" : done.error().context));
  has_failed_ = has_failed_ || !done;
  if (--steps_ == 0 && has_failed_) crash();
}

void organisation::send() {
  step(is_sending_, [&]() -> result<void> {
    TALLYMESH_CHECK(process_->outbox->send());
    return {};
  });
}

void organisation::maintain() {
  step(is_sending_, [&]() -> result<void> {
    TALLYMESH_CHECK(process_->outbox->maintain());
    TALLYMESH_CHECK(process_->erasures->advance(std::chrono::hours(1)));
    return {};
  });
}

/// Not applier_driver::advance, which asks the clock whether the inbox is due.
void organisation::apply() {
  step(is_applying_,
       [&] { return process_->feed.deliver(std::array<target*, 1>{&*process_->applier}, {}); });
}

void organisation::retry_inbox() {
  step(is_applying_, [&] { return process_->applier->drain_inbox(); });
}

void organisation::crash() {
  process_.reset();
  has_failed_ = false;
}

void organisation::back_up() {
  sqlite3* opened = nullptr;
  sqlite3_open(":memory:", &opened);
  backup_.reset(opened);
  copy(keeper_.get(), backup_.get());
}

bool organisation::restore() {
  if (!backup_) return false;
  crash();
  copy(backup_.get(), keeper_.get());
  return true;
}

local_database& organisation::administrator() {
  if (!administrator_) administrator_ = open_session(false).value();
  return *administrator_;
}

result<std::uint64_t> organisation::decide(const selection& entries, decision choice) {
  chain_view chain(chain_.connect(name));
  if (!administrator_plan_ && choice == decision::discard) {
    TALLYMESH_TRY(administrator_plan_, survey_and_plan(file_, administrator(), chain));
  }
  const auto decoder = administrator_plan_
                           ? std::optional(entry_decoder{*administrator_plan_, chain})
                           : std::nullopt;
  TALLYMESH_TRY(const auto done,
                tally::sync::decide(administrator(), decoder ? &*decoder : nullptr, entries,
                                    choice, std::nullopt));
  if (done.removed.dependents > 0) ++discards_with_dependents;
  return done.changes;
}

std::size_t organisation::count_differences() {
  std::size_t count = 0;
  for (const auto& binding : process_->planned.tables) {
    const auto compared = compare(binding, process_->planned, administrator(), process_->chain,
                                  {.report = [](std::uint64_t) { return true; }});
    count += compared.value().differences.size();
  }
  return count;
}

} // namespace tallymesh::sync_drivers
