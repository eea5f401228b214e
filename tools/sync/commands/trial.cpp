#include "tools/sync/commands/trial.hpp"

namespace tallymesh::tally::sync {

namespace {

using step_kind = set_up_step::kind;

class trial {
public:
  trial(const settings& file, local_database& local, plan& planned)
      : file_(file), local_(local), sql_(local.sql()), plan_(planned) {}

  /// MariaDB and MySQL cannot roll definitions back, so the steps cannot be tried. Each has
  /// probes in their place: statements without an effect, which are forbidden if the step is.
  /// Any other error of a probe means nothing.
  result<void> run_probes() {
    for (const auto& step : plan_.set_up)
      for (const auto& probe : step.probes)
        if (const auto done = local_.run(probe); !done && done.error().code == errc::forbidden)
          return note_refusal(step, done.error());
    return {};
  }

  /// Runs the steps that create tables, triggers or publications, within a transaction that the
  /// caller rolls back. New tables stay until its end, because later steps need them. Each
  /// other step is rolled back at once, which releases its locks on the application's tables.
  result<void> run_steps() {
    // Our publication can exist already, and refuse the writes of the application. The plan
    // then has that problem, and no step is tried.
    TALLYMESH_TRY(const bool may_write, lets_application_write());
    for (const auto& step : may_write ? plan_.set_up : std::vector<set_up_step>()) {
      const bool creates = step.action == step_kind::create_tables
                           || (step.action == step_kind::our_tables && !file_.has_state_file());
      if (!creates && step.action != step_kind::publish
          && step.action != step_kind::replace_triggers)
        continue;
      TALLYMESH_CHECK(local_.execute("begin_trial"));
      if (const auto done = local_.run_all(within_transaction(step.sql)); !done)
        return note_refusal(step, done.error());
      TALLYMESH_TRY(const bool still_may_write,
                    step.action == step_kind::publish ? lets_application_write() : true);
      if (!still_may_write) break;
      if (!creates) TALLYMESH_CHECK(local_.execute("end_trial"));
    }
    return {};
  }

private:
  /// Takes out the statements that begin and commit a transaction, because the step is to run
  /// within ours. These are all that `atomically` returns without work.
  statements within_transaction(statements all) const {
    for (const auto& statement : sql_.atomically({}))
      std::erase(all, statement);
    return all;
  }

  result<bool> lets_application_write() {
    if (!plan_.reads_log()) return true;
    const auto body = sql_.fill("try_deletes", {{"slot", sql_.quoted(plan_.log.slot)}});
    const auto done =
        local_.execute("try_application_writes", {{"body", sql_.quoted(body.text())}});
    if (done) return true;
    if (done.error().code == errc::overloaded) return done.error();
    plan_.problems.push_back(
        {problem::kind::log_unusable, advice::publication_refuses_writes,
         "with our publication, the server refuses updates and deletes of the application: "
             + done.error().context});
    return false;
  }

  result<void> note_refusal(const set_up_step& step, const error& failure) {
    if (failure.code == errc::overloaded) return failure;
    plan_.problems.push_back(
        {problem::kind::missing_right, advice::set_up_refused,
         "the server does not let us " + step.description + ": " + failure.context
             + "; an administrator can do the set-up with `tally sync check " + file_.path
             + " --sql`"});
    return {};
  }

  const settings& file_;
  local_database& local_;
  const dialect& sql_;
  plan& plan_;
};

} // namespace

result<void> try_set_up(const settings& file, local_database& local, plan& planned) {
  // While grants are missing, the plan says so already, and a trial would only be refused.
  if (file.kafka || !planned.grants.empty()) return {};
  trial attempt(file, local, planned);
  // Only PostgreSQL has a text for `begin_trial`. The other databases run probes, if they have
  // any.
  if (local.sql().fill("begin_trial").empty()) return attempt.run_probes();
  TALLYMESH_CHECK(local.execute("begin"));
  const auto done = attempt.run_steps();
  TALLYMESH_CHECK(local.run("rollback"));
  return done;
}

} // namespace tallymesh::tally::sync
