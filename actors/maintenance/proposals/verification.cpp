#include "actors/maintenance/proposals/verification.hpp"

#include "actors/maintenance/proposals/replay.hpp"
#include "actors/runtime/tables/ledger_tables.hpp"
#include "contracts/execution/builtin_rows.hpp"
#include "contracts/execution/change_steps.hpp"
#include "contracts/execution/conversion.hpp"
#include "contracts/execution/engine.hpp"
#include "contracts/execution/rules_in_force.hpp"
#include "contracts/execution/test_runner.hpp"
#include "contracts/lua/loading/constructors.hpp"

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <set>

namespace tallymesh::maintenance {

using contract_executor::view_tables;

void findings::refuse(std::string why) {
  // The first reason to refuse goes before the notes; see `lines`.
  lines.insert(good ? lines.begin() : lines.end(), std::move(why));
  good = false;
}

std::string findings::text(std::size_t max_count) const {
  static constexpr std::string_view rest = "; and more findings";
  std::string all;
  for (const auto& each : lines) {
    const auto line = (all.empty() ? "" : "; ") + contracts::printable(each, 500);
    // Each line but the last must leave room for `rest`, in case the next one does not fit.
    const auto reserved = &each == &lines.back() ? 0 : rest.size();
    if (all.size() + line.size() + reserved > max_count)
      return all.empty() ? all : all.append(rest);
    all += line;
  }
  return all;
}

namespace {

/// Returns the value, or ends the process.
template <class T>
T value_or_fail(result<T> read, const verification_environment& env) {
  if (!read) {
    env.fail(read.error());
    std::abort();
  }
  if constexpr (!std::is_void_v<T>) return std::move(*read);
}

// --- tests

void run_tests(findings& into, const std::string& source, const contracts::contract_set& now,
               std::uint64_t& gas_left) {
  std::vector<contracts::contract_entry> others;
  for (const auto& [name, each] : now.contracts())
    others.push_back(each);
  auto tests = contracts::test_runner::make(source, "contract", others);
  if (!tests) return into.refuse(tests.error().context);
  auto left = std::min(gas_left, tests_gas);
  gas_left -= left;
  for (const auto& sentence : (*tests)->declared().tests) {
    const auto test_outcome = (*tests)->run(sentence, left);
    if (!test_outcome.ok() && left == 0)
      return into.refuse("its tests need more than " + std::to_string(tests_gas)
                         + " gas; the limit was reached in \"" + sentence + "\"");
    if (test_outcome.ok())
      ++into.tests;
    else
      into.refuse("test \"" + sentence + "\": " + test_outcome.text);
  }
  gas_left += left;
}

// --- existing rows

struct candidate {
  const std::string& source;
  contracts::actor proposer; ///< its migration runs with this account's rights
  bool reads_public_rows;    ///< and no others, so findings may contain texts from its code
  std::string contract;
};

/// Everyone can read the result of the verification. Keys, and texts that the contract has
/// chosen, may contain values of rows that are not public.
std::string public_text(const contracts::activation_refusal& why, const candidate& proposed) {
  // A refusal without a table and a cause is about the source itself, and not about rows.
  const bool of_source = why.cause.empty() && why.table.empty();
  if (proposed.reads_public_rows || of_source) return why.text;
  std::string text(to_string(why.why));
  for (const auto& part : {why.table, why.cause})
    if (!part.empty()) text += " " + part;
  const bool is_chosen_by_contract = why.cause == to_string(outcome::check_failed)
                                     || why.cause == to_string(outcome::refused_by_contract);
  return is_chosen_by_contract || why.detail.empty() ? text : text + " (" + why.detail + ")";
}

contracts::call_facts facts_at(const storage::ledger_head& head,
                               const contracts::actor& proposer, std::uint32_t epoch) {
  return {.author = proposer,
          .caller = {},
          .operation = {},
          .lane = 0,
          .position = 0,
          .height = head.height + 1,
          .time_ms = head.time_ms,
          .epoch = epoch};
}

/// True for a duplicate or a missing reference. Any account that may write can cause these at
/// any time, so they do not speak against the version. Its change waits until such rows are
/// corrected, unless the contract has a `migrate` of its own.
bool depends_on_other_rows(const contracts::activation_refusal& why) {
  return why.why == contracts::activation_fault::row_does_not_fit
         && (why.cause == to_string(outcome::not_unique)
             || why.cause == to_string(outcome::missing_reference));
}

void note_waiting(findings& into, const std::string& why) {
  into.note(why + "; after the last vote, it waits until such rows are corrected");
}

/// Activates the candidate in memory, in `over`, as the last vote would on the chain.
dry_run_activation activate(const candidate& proposed, const contracts::contract_set& now,
                            const storage::ledger_head& head, contracts::overlay& over,
                            const contracts::table_source& below, contracts::engine& code,
                            std::uint64_t& gas_left) {
  contracts::transaction tx(now, over, below,
                            facts_at(head, proposed.proposer, now.mesh().newest.epoch));
  tx.set_code_runner(&code);
  tx.limit_activation(gas_left);
  const contracts::transaction::migrating scope(tx, proposed.contract, 0, {},
                                                proposed.proposer); // for its gas
  auto why = contracts::activate(tx, proposed.source, proposed.proposer);
  gas_left -= std::min(gas_left, tx.gas_used());
  // `why` has an error if the operation as a whole is refused. Otherwise it has the reason why
  // the version cannot be activated, or nothing if it was activated.
  if (!why) return {std::string(to_string(why.error().why)) + " " + why.error().detail, {}};
  if (*why) return {public_text(**why, proposed), {}, depends_on_other_rows(**why)};
  return {std::nullopt, tx.new_rules()};
}

/// Runs the first step in each table, and estimates the duration of all steps from its rows.
void try_steps(findings& into, const candidate& proposed,
               const contracts::contract_entry& changing, contracts::transaction& tx,
               const storage::ledger_view& ledger, const verification_environment& env,
               std::uint64_t& gas_left) {
  using enum contracts::change_phase;
  // The factors are measured with `tally bench large`. A step takes the time to agree on a
  // block, plus the time to execute and store it, which is three times as long as the dry run
  // here. Rewriting a row takes a third longer than checking it.
  constexpr double agreement_s = 0.06, work_factor = 3, finishing_factor = 1.3;
  double all_s = 0;
  std::uint64_t checked_rows = 0;
  for (const auto& plan : contracts::plans_for(changing.change->before->declared,
                                               changing.change->after->declared)) {
    // How many rows a step takes. This is a guess from the price of an index entry, unless the
    // dry run below fills a whole step.
    auto step_rows = contracts::step_gas / contracts::step_entry_gas;
    std::chrono::duration<double> work{0};
    if (plan.has_work(building) && gas_left >= contracts::step_gas) {
      const auto used = tx.gas_used();
      const auto began = std::chrono::steady_clock::now();
      const auto step = run_step(tx, *changing.declared.find_table(plan.before->name), {});
      work = std::chrono::steady_clock::now() - began;
      gas_left -= std::min(gas_left, tx.gas_used() - used);
      if (step && !step->invalid_rows.empty()) {
        const auto bad = std::ranges::find_if_not(step->invalid_rows, depends_on_other_rows);
        if (bad != step->invalid_rows.end()) return into.refuse(public_text(*bad, proposed));
        note_waiting(into, public_text(step->invalid_rows.front(), proposed));
      }
      if (step) checked_rows += step->rows;
      if (step && !step->is_last && step->rows > 0) step_rows = step->rows;
    }
    const auto steps =
        static_cast<double>(value_or_fail(ledger.records(plan.before->full_name), env))
        / static_cast<double>(step_rows);
    const double passes =
        (plan.has_work(building) ? 1 : 0) + (plan.has_work(finishing) ? finishing_factor : 0);
    all_s += steps * (agreement_s + work_factor * work.count()) * passes;
  }
  into.seconds = static_cast<std::uint64_t>(all_s) + 1;
  into.note("it will be activated in steps, which take about " + std::to_string(*into.seconds)
            + " s; " + std::to_string(checked_rows) + " of " + std::to_string(into.rows)
            + " rows were tried, and no operations replayed");
}

/// Runs the migration on the first rows of each table, and notes the fields that lose values. A
/// migration that forgets an optional field is valid, so only its results show the mistake.
void note_removed_values(findings& into, const contracts::contract& before,
                         const contracts::contract_entry& after, contracts::engine& code,
                         const contracts::table_source& below, std::uint64_t& gas_left) {
  constexpr std::size_t max_rows = 10'000;
  // This takes at most half of the gas, so that some is left for the steps or the replay.
  auto left = std::min(gas_left / 2, 10 * contracts::step_gas);
  gas_left -= left;
  for (const auto& plan : contracts::plans_for(before, after.declared)) {
    if (!plan.migrates) continue;
    std::set<std::string> removed;
    std::size_t rows = 0;
    bool is_complete = true;
    below.rows(
        plan.before->full_name, {}, [&](bytes_view key, const contracts::held_row& held) {
          ++rows;
          if (rows > max_rows) {
            is_complete = false;
            return false;
          }
          if (!held.row) return true;
          left -= std::min(left, contracts::prices.value * held.row->size());
          const auto next =
              convert_row(&code, after, *plan.after, /*migrates=*/true, key, *held.row, left);
          if (!next) {
            is_complete = false;
            return false;
          }
          const auto migrated = contracts::stored_row(*next);
          for (const auto& [name, content] : contracts::stored_row(*held.row))
            if (plan.after->find_field(name) != nullptr && find(migrated, name) == nullptr)
              removed.insert(name);
          return true;
        });
    for (const auto& name : removed)
      into.note("the migration removes values of " + plan.after->full_name + "." + name);
    if (!is_complete)
      into.note("only the first rows of " + plan.after->full_name
                + " were checked for values that the migration removes");
  }
  gas_left += left;
}

/// Checks that the existing rows fit the candidate, by activating it in memory. If the tables
/// are so large that it changes them in steps, only the first step of each is tried.
void fit_rows(findings& into, const candidate& proposed, contracts::contract declared,
              const contracts::contract_set& now, const storage::ledger_view& ledger,
              const storage::ledger_head& head, const contracts::table_source& below,
              const verification_environment& env, std::uint64_t& gas_left) {
  contracts::engine code;
  if (const auto ready = code.prepare(now); !ready) return into.refuse(ready.error().context);
  if (const auto* before = now.find_contract(declared.name)) {
    contracts::assign_slots(*before, declared);
    for (const auto& plan : contracts::plans_for(*before, declared)) {
      if (plan.has_work())
        into.rows += value_or_fail(ledger.records(plan.before->full_name), env);
      if (plan.after && plan.after->migrates_from > 0 && !plan.migrates)
        into.note("the migrate of " + plan.after->full_name + " does not apply, since version "
                  + std::to_string(before->version) + " is in force");
    }
  }
  contracts::overlay over;
  over.begin_block(head.height + 1);
  auto tried = activate(proposed, now, head, over, below, code, gas_left);
  if (tried.can_wait && !declared.has_migrate) return note_waiting(into, *tried.why_not);
  if (tried.why_not) return into.refuse(std::move(*tried.why_not));
  const auto& entry = *tried.rules->find_entry(declared.name);
  if (const auto* before = now.find_contract(declared.name))
    note_removed_values(into, *before, entry.change ? *entry.change->after : entry, code, below,
                        gas_left);
  if (!entry.change) return;
  contracts::transaction tx(*tried.rules, over, below,
                            facts_at(head, proposed.proposer, now.mesh().newest.epoch));
  tx.set_code_runner(&code);
  try_steps(into, proposed, entry, tx, ledger, env, gas_left);
}

// --- replay

/// Lists the actions that the replay has not covered. Otherwise voters could take "no
/// differences" for a test of code that has never run.
void note_not_replayed(findings& into, const contracts::contract& before,
                       const contracts::contract& after,
                       const std::set<std::string, std::less<>>& replayed) {
  constexpr std::size_t max_names_bytes = 400; // of one line
  std::set<std::string> actions;
  for (const auto* version : {&before, &after}) {
    for (const auto& each : version->actions)
      actions.insert(each.name);
    for (const auto& each : version->tables)
      if (!each.storers.empty()) actions.insert("store");
  }
  std::vector<std::string> lines;
  for (const auto& name : actions) {
    if (replayed.contains(name)) continue;
    if (lines.empty() || lines.back().size() > max_names_bytes)
      lines.push_back("actions not replayed: " + name);
    else
      lines.back() += ", " + name;
  }
  into.lines.insert(into.lines.end(), lines.begin(), lines.end());
}

/// Tries the candidate on the rows and operations of the ledger. Returns as `replay` does.
std::set<std::string, std::less<>>
try_on_ledger(findings& into, const candidate& proposed, const contracts::contract& declared,
              const contracts::contract_set& now, const storage::ledger_view& ledger,
              const contracts::table_source& below, const verification_environment& env,
              std::uint64_t& gas_left) {
  // Nobody has approved this code yet. Whether rows fit would reveal something about them to
  // the proposer.
  auto hidden = contracts::beyond_rights(now, declared, proposed.proposer);
  // By settling, the code could measure the credit of any party. See transaction_host::settle.
  if (const auto* balances = now.find_table("settlement.accounts");
      !hidden && declared.has_code() && proposed.source.find("settle") != proposed.source.npos
      && !contracts::may_read(*balances, proposed.proposer))
    hidden = balances->full_name;
  if (hidden) {
    into.note("existing rows not checked, because its code could read " + *hidden + ", which "
              + full_name(proposed.proposer)
              + " may not read; they are checked when it is activated");
    return {};
  }
  const auto* present = now.find_entry(declared.name);
  if (present != nullptr && present->change) {
    into.note("existing rows not checked, because an earlier change is still running; they are "
              "checked when it is activated");
    return {};
  }
  const auto head = value_or_fail(ledger.head(), env);
  fit_rows(into, proposed, declared, now, ledger, head, below, env, gas_left);
  // Nothing is replayed for a new contract, or for a change in steps, which has `seconds`.
  if (!into.good || into.seconds || present == nullptr) return {};
  const auto activate_on = [&](contracts::overlay& over, const contracts::table_source& past,
                               contracts::engine& code) {
    return activate(proposed, now, head, over, past, code, gas_left);
  };
  return replay(into,
                {*present, activate_on, proposed.reads_public_rows ? described_differences : 0},
                {ledger, below, now, head.height, env.fail}, env, gas_left);
}

} // namespace

findings verify(const std::string& source, const std::string& proposer,
                const verification_environment& env,
                const std::optional<contracts::proposed_version>& proposed) {
  findings findings;
  auto gas_left = env.gas;
  const auto declared = contracts::parse(source, "contract");
  if (!declared) {
    findings.refuse(declared.error().context);
    return findings;
  }
  if (auto why = proposed ? contracts::mismatch(*proposed, *declared) : std::nullopt) {
    findings.refuse(std::move(*why));
    return findings;
  }
  contracts::contract_set_ptr now;
  const auto read_rules = [&](const contracts::table_source& below) {
    return value_or_fail(contracts::rules_in_force(env.executor.base(), below), env);
  };
  value_or_fail(env.ledger.with_view([&](const storage::ledger_view& seen) {
    now = read_rules(view_tables(seen, env.fail));
  }),
                env);
  // Outside the view of the ledger, because tests can take long.
  run_tests(findings, source, *now, gas_left);
  if (!findings.good) return findings;
  value_or_fail(env.ledger.with_view([&](const storage::ledger_view& seen) {
    const view_tables below(seen, env.fail);
    now = read_rules(below);
    const auto& mesh = now->mesh();
    const auto& first = mesh.parties.front();
    const candidate candidate{
        source,
        contracts::actor_named(mesh, proposer)
            .value_or(contracts::actor{contracts::node_account, first.name, first.at}),
        !contracts::beyond_rights(*now, *declared, contracts::the_public), declared->name};
    const auto replayed =
        try_on_ledger(findings, candidate, *declared, *now, seen, below, env, gas_left);
    if (const auto* before = now->find_contract(declared->name); before && findings.good)
      note_not_replayed(findings, *before, *declared, replayed);
  }),
                env);
  return findings;
}

} // namespace tallymesh::maintenance
