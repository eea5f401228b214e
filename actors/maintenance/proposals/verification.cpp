#include "actors/maintenance/proposals/verification.hpp"

#include "actors/runtime/tables/ledger_tables.hpp"
#include "contracts/execution/builtin_rows.hpp"
#include "contracts/execution/change_steps.hpp"
#include "contracts/execution/conversion.hpp"
#include "contracts/execution/engine.hpp"
#include "contracts/execution/rules_in_force.hpp"
#include "contracts/execution/test_runner.hpp"
#include "contracts/lua/loading/constructors.hpp"
#include "contracts/rows/index_change.hpp"

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <map>
#include <set>

namespace tallymesh::maintenance {

using contract_executor::view_tables;

void findings::refuse(std::string why) {
  lines.insert(good ? lines.begin() : lines.end(), std::move(why));
  good = false;
}

std::string findings::text(std::size_t max_count) const {
  std::string all;
  for (const auto& each : lines) {
    const auto line = contracts::printable(each, 500);
    if (all.size() + line.size() + 2 > max_count) break;
    all += (all.empty() ? "" : "; ") + line;
  }
  return all;
}

namespace {

/// Returns the value, or ends the process.
template <class T>
T sure(result<T> read, const surroundings& at) {
  if (!read) {
    at.fail(read.error());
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
    const auto came = (*tests)->run(sentence, left);
    if (!came.ok() && left == 0)
      return into.refuse("its tests need more than " + std::to_string(tests_gas)
                         + " gas; the limit was reached in \"" + sentence + "\"");
    if (came.ok())
      ++into.tests;
    else
      into.refuse("test \"" + sentence + "\": " + came.text);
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
std::string public_text(const contracts::activation_refusal& why, const candidate& x) {
  const bool of_source = why.cause.empty() && why.table.empty();
  if (x.reads_public_rows || of_source) return why.text;
  std::string text(to_string(why.why));
  for (const auto& part : {why.table, why.cause})
    if (!part.empty()) text += " " + part;
  const bool chosen = why.cause == to_string(outcome::check_failed)
                      || why.cause == to_string(outcome::refused_by_contract);
  return chosen || why.detail.empty() ? text : text + " (" + why.detail + ")";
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

/// Any account that may write can cause these at any time, so they do not speak against the
/// version. Its change waits for such rows.
bool depends_on_other_rows(const contracts::activation_refusal& why) {
  return why.why == contracts::activation_fault::row_does_not_fit
         && (why.cause == to_string(outcome::not_unique)
             || why.cause == to_string(outcome::missing_reference));
}

void note_waiting(findings& into, const std::string& why) {
  into.note(why + "; after the last vote, it waits until such rows are corrected");
}

/// The contracts that would be in force, or why the proposed one cannot be activated.
struct dry_run_activation {
  std::optional<std::string> why_not;
  contracts::contract_set_ptr rules;
  bool can_wait = false; ///< see depends_on_other_rows
};
dry_run_activation activate(const candidate& x, const contracts::contract_set& now,
                            const storage::ledger_head& head, contracts::overlay& over,
                            const contracts::table_source& below, contracts::engine& code,
                            std::uint64_t& gas_left) {
  contracts::transaction tx(now, over, below,
                            facts_at(head, x.proposer, now.mesh().newest.epoch));
  tx.set_code_runner(&code);
  tx.limit_activation(gas_left);
  const contracts::transaction::migrating scope(tx, x.contract, 0, {},
                                                x.proposer); // for its gas
  auto why = contracts::activate(tx, x.source, x.proposer);
  gas_left -= std::min(gas_left, tx.gas_used());
  if (!why) return {std::string(to_string(why.error().why)) + " " + why.error().detail, {}};
  if (*why) return {public_text(**why, x), {}, depends_on_other_rows(**why)};
  return {std::nullopt, tx.new_rules()};
}

/// Runs the first step in each table, and estimates the duration of all steps from its rows.
void try_steps(findings& into, const candidate& x, const contracts::contract_entry& changing,
               contracts::transaction& tx, const storage::ledger_view& ledger,
               const surroundings& at, std::uint64_t& gas_left) {
  using enum contracts::change_phase;
  // As `tally bench large` has measured it: a step takes a round of agreement, and three times
  // its execution with storing. Rewriting a row takes a third longer than checking it.
  constexpr double agreement_s = 0.1, work_factor = 3, finishing_factor = 1.3;
  double all_s = 0;
  std::uint64_t checked_rows = 0;
  for (const auto& plan : contracts::plans_for(changing.change->before->declared,
                                               changing.change->after->declared)) {
    auto step_rows = contracts::step_gas / contracts::step_entry_gas;
    std::chrono::duration<double> work{0};
    if (plan.has_work(building) && gas_left >= contracts::step_gas) {
      const auto used = tx.gas_used();
      const auto began = std::chrono::steady_clock::now();
      const auto step = run_step(tx, *changing.declared.find_table(plan.before->name), {});
      work = std::chrono::steady_clock::now() - began;
      gas_left -= std::min(gas_left, tx.gas_used() - used);
      if (step && !step->misfits.empty()) {
        const auto bad = std::ranges::find_if_not(step->misfits, depends_on_other_rows);
        if (bad != step->misfits.end()) return into.refuse(public_text(*bad, x));
        note_waiting(into, public_text(step->misfits.front(), x));
      }
      if (step) checked_rows += step->rows;
      if (step && !step->is_last && step->rows > 0) step_rows = step->rows;
    }
    const auto steps = static_cast<double>(sure(ledger.records(plan.before->full_name), at))
                       / static_cast<double>(step_rows);
    all_s += steps * (agreement_s + work_factor * work.count())
             * (plan.has_work(building) + finishing_factor * plan.has_work(finishing));
  }
  into.seconds = static_cast<std::uint64_t>(all_s) + 1;
  into.note("it will be activated in steps, which take about " + std::to_string(*into.seconds)
            + " s; " + std::to_string(checked_rows) + " of " + std::to_string(into.rows)
            + " rows were tried, and no operations replayed");
}

/// A migration that forgets an optional field is valid, so only its results show the mistake.
void note_removed_values(findings& into, const contracts::contract& before,
                         const contracts::contract_entry& after, contracts::engine& code,
                         const contracts::table_source& below, std::uint64_t& gas_left) {
  constexpr std::size_t max_rows = 10'000;
  auto left = std::min(gas_left / 2, 10 * contracts::step_gas);
  gas_left -= left;
  for (const auto& plan : contracts::plans_for(before, after.declared)) {
    if (!plan.migrates) continue;
    std::set<std::string> removed;
    std::size_t rows = 0;
    bool is_complete = true;
    below.rows(
        plan.before->full_name, {}, [&](bytes_view key, const contracts::held_row& held) {
          if (++rows > max_rows) return is_complete = false;
          if (!held.row) return true;
          left -= std::min(left, contracts::prices.value * held.row->size());
          const auto next = convert_row(&code, after, *plan.after, true, key, *held.row, left);
          if (!next) return is_complete = false;
          const auto kept = contracts::stored_row(*next);
          for (const auto& [name, content] : contracts::stored_row(*held.row))
            if (plan.after->find_field(name) != nullptr && find(kept, name) == nullptr)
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

void fit_rows(findings& into, const candidate& x, contracts::contract declared,
              const contracts::contract_set& now, const storage::ledger_view& ledger,
              const storage::ledger_head& head, const contracts::table_source& below,
              const surroundings& at, std::uint64_t& gas_left) {
  contracts::engine code;
  if (const auto ready = code.prepare(now); !ready) return into.refuse(ready.error().context);
  if (const auto* before = now.find_contract(declared.name)) {
    contracts::assign_slots(*before, declared);
    for (const auto& plan : contracts::plans_for(*before, declared)) {
      if (plan.has_work()) into.rows += sure(ledger.records(plan.before->full_name), at);
      if (plan.after && plan.after->migrates_from > 0 && !plan.migrates)
        into.note("the migrate of " + plan.after->full_name + " does not apply, since version "
                  + std::to_string(before->version) + " is in force");
    }
  }
  contracts::overlay over;
  over.begin_block(head.height + 1);
  auto tried = activate(x, now, head, over, below, code, gas_left);
  if (tried.can_wait && !declared.has_migrate) return note_waiting(into, *tried.why_not);
  if (tried.why_not) return into.refuse(std::move(*tried.why_not));
  const auto& entry = *tried.rules->find_entry(declared.name);
  if (const auto* before = now.find_contract(declared.name))
    note_removed_values(into, *before, entry.change ? *entry.change->after : entry, code, below,
                        gas_left);
  if (!entry.change) return;
  contracts::transaction tx(*tried.rules, over, below,
                            facts_at(head, x.proposer, now.mesh().newest.epoch));
  tx.set_code_runner(&code);
  try_steps(into, x, entry, tx, ledger, at, gas_left);
}

// --- replay

struct past_block {
  block_ptr block;
  std::vector<batch_ptr> batches;
  execution result;
};

bool changed_rules(const execution& x) {
  return std::any_of(x.changes.begin(), x.changes.end(), [](const change& each) {
    // A proposal adds a source, which changes nothing yet.
    return each.table != "mesh.sources"
           && std::ranges::count(contracts::rules_tables, each.table) > 0;
  });
}

/// None if a batch is no longer stored.
std::optional<std::vector<batch_ptr>> batches_of(const storage::stored_block& x,
                                                 const std::vector<lane_tip>& cut_before,
                                                 const surroundings& at) {
  std::vector<batch_ptr> in_order;
  for (const auto& tip : x.block->content.cut) {
    const auto seq_before = tip.lane < cut_before.size() ? cut_before[tip.lane].seq : 0;
    const auto lane = at.batches.descend(tip, seq_before, SIZE_MAX, SIZE_MAX);
    if (!lane || lane->size() != tip.seq - seq_before) return std::nullopt;
    in_order.insert(in_order.end(), lane->rbegin(), lane->rend());
  }
  return in_order;
}

std::size_t size_of(const execution& x) {
  std::size_t size = 0;
  for (const auto& each : x.changes)
    size += each.key.size() + (each.before ? each.before->size() : 0)
            + (each.after ? each.after->size() : 0);
  return size;
}

bool lacks_payloads(const past_block& x) {
  return erased_parts(x.result) > 0
         || std::any_of(x.batches.begin(), x.batches.end(),
                        [](const batch_ptr& each) { return each->erased > 0; });
}

/// Such a block has not run its operations in their order (S33).
bool has_deferred(const past_block& x) {
  std::size_t ordered = 0;
  for (const auto& each : x.batches)
    ordered += each->content.operations.size();
  const auto& receipts = x.result.receipts;
  return (!receipts.empty() && receipts.back().position >= ordered)
         || std::ranges::any_of(x.result.usage,
                                [](const auto& each) { return !each.backlog.empty(); });
}

/// Oldest first. Ends at the last change of contracts, accounts or nodes, since older blocks
/// were executed under other rules, and at the last block with erased content, which cannot be
/// executed again.
std::vector<past_block> recent_blocks(const storage::ledger_view& ledger,
                                      const storage::ledger_head& head,
                                      const surroundings& at) {
  std::vector<past_block> found;
  std::size_t operations = 0, size = 0;
  auto here = head.height == 0 ? storage::stored_block{} : sure(ledger.block(head.height), at);
  for (auto height = head.height; height > 0 && found.size() < replayed_blocks; --height) {
    auto stored = ledger.execution_of(height);
    auto previous = height == 1 ? storage::stored_block{} : ledger.block(height - 1);
    if ((!stored && storage::is_archived(stored.error()))
        || (!previous && storage::is_archived(previous.error())))
      break; // the node has just joined
    auto done = sure(std::move(stored), at);
    size += size_of(done);
    if (changed_rules(done) || size > replayed_bytes
        || std::ranges::any_of(done.changes, &change::is_retirement))
      break;
    auto before = sure(std::move(previous), at);
    auto batches = batches_of(here, before.full_cut, at);
    if (!batches) break;
    for (const auto& each : *batches) {
      operations += each->content.operations.size();
      size += each->body.size();
    }
    if (operations > replayed_operations || size > replayed_bytes) break;
    past_block past{here.block, std::move(*batches), std::move(done)};
    if (lacks_payloads(past) || has_deferred(past)) break;
    found.push_back(std::move(past));
    here = std::move(before);
  }
  std::reverse(found.begin(), found.end());
  return found;
}

/// Restores the tables to their state before these blocks.
void undo(const std::vector<past_block>& blocks, const contracts::contract_set& rules,
          contracts::overlay& over, const contracts::table_source& below) {
  for (auto block = blocks.rbegin(); block != blocks.rend(); ++block)
    for (auto each = block->result.changes.rbegin(); each != block->result.changes.rend();
         ++each)
      if (const auto* table = rules.find_table(each->table)) {
        auto back = *each;
        std::swap(back.before, back.after);
        auto moved = contracts::index_changes(*table, back);
        over.write(*table, back.key, over.row(back.table, back.key, below), back.after, 0);
        over.change_entries(moved);
      }
}

std::string outcome_text(const receipt& x) {
  std::string text(to_string(x.result));
  return x.detail.empty() ? text : text + " (" + x.detail + ")";
}

/// The rows that an operation changed.
std::vector<const change*> rows_of(const execution& in, std::uint32_t position) {
  std::vector<const change*> rows;
  auto at = std::ranges::lower_bound(in.changes, position, {}, &change::position);
  for (; at != in.changes.end() && at->position == position; ++at)
    rows.push_back(&*at);
  return rows;
}

/// The salt of a row depends on all that the operation has read.
std::string_view fields_of(const std::optional<shared_bytes>& row) {
  return row ? as_text(without_salt(*row)) : "";
}

bool same_rows(const execution& a, const execution& b, std::uint32_t position) {
  const auto left = rows_of(a, position), right = rows_of(b, position);
  return std::equal(left.begin(), left.end(), right.begin(), right.end(),
                    [](const change* x, const change* y) {
                      return x->table == y->table && x->key == y->key
                             && fields_of(x->after) == fields_of(y->after);
                    });
}

/// Compares the results of operations with those under the proposed contract.
class comparison {
public:
  /// `described`: number of differences that are described; the others are only counted.
  comparison(findings& into, const std::string& contract, std::size_t described)
      : into_(into), contract_(contract), described_(described) {}

  void add(const past_block& was, const execution& would) {
    std::map<std::uint32_t, const operation*> operations; // by their place in the block
    std::uint32_t position = 0;
    for (const auto& each : was.batches)
      for (const auto& operation : each->content.operations)
        operations.emplace(position++, &operation);
    for (std::size_t i = 0; i < std::min(was.result.receipts.size(), would.receipts.size());
         ++i)
      compare(was.result, was.result.receipts[i], would, would.receipts[i],
              *operations.at(was.result.receipts[i].position));
  }

  void finish() {
    if (described_ == 0 && into_.differing > 0)
      into_.note("the differences are not described, because the rows are not public");
    if (described_ > 0 && into_.differing > described_)
      into_.note("and " + std::to_string(into_.differing - described_)
                 + " more operations would have had a different result");
  }

private:
  void compare(const execution& before, const receipt& was, const execution& after,
               const receipt& would, const operation& operation) {
    if (std::ranges::count(steps_of(operation), contract_, &operation_step::contract) == 0)
      return;
    ++into_.replayed;
    const bool same_outcome =
        was.result == would.result && was.detail == would.detail && was.step == would.step;
    if (same_outcome && same_rows(before, after, was.position)) return;
    if (++into_.differing > described_) return;
    // Without the new detail: the proposed contract has chosen it, and could reveal arguments
    // of other accounts' operations.
    into_.note(operation.action + " " + operation.id.hex() + " of height "
               + std::to_string(was.height) + " was " + outcome_text(was) + ", would be "
               + std::string(to_string(would.result))
               + (same_outcome ? " with other rows" : ""));
  }

  findings& into_;
  const std::string& contract_;
  std::size_t described_;
};

/// Executes the recent blocks again with the proposed contract.
void replay(findings& into, const candidate& candidate, const contracts::contract& declared,
            const contracts::contract_set& now, const storage::ledger_view& ledger,
            const storage::ledger_head& head, const contracts::table_source& below,
            const surroundings& at, std::uint64_t& gas_left) {
  const auto blocks = recent_blocks(ledger, head, at);
  if (blocks.empty() || now.find_contract(declared.name) == nullptr) return;
  // Undone rows would count as converted.
  if (std::ranges::any_of(now.contracts(),
                          [](const auto& each) { return !!each.second.change; }))
    return into.note("not replayed, because a contract is changing in steps");
  contracts::engine code;
  if (const auto ready = code.prepare(now); !ready) return into.refuse(ready.error().context);
  contracts::overlay over;
  over.begin_block(blocks.front().result.height - 1);
  undo(blocks, now, over, below);
  auto tried = activate(candidate, now, head, over, below, code, gas_left);
  over.end_block();
  if (tried.rules && tried.rules->find_entry(declared.name)->change)
    tried.why_not = "its tables were too large";
  if (tried.why_not)
    return into.note("not replayed, because it could not have been activated at height "
                     + std::to_string(blocks.front().result.height - 1) + ": "
                     + *tried.why_not);
  std::set<std::pair<account_id, operation_id>> known; // operations that had receipts
  for (const auto& each : blocks)
    for (const auto& receipt : each.result.receipts)
      known.emplace(receipt.author, receipt.id);
  const auto executed = [&](const account_id& author, const operation_id& id) {
    return !known.contains({author, id});
  };
  contract_executor::tables tables{over, below, executed, code, tried.rules, &gas_left};
  comparison compared(into, declared.name,
                      candidate.reads_public_rows ? described_differences : 0);
  for (const auto& block : blocks) {
    const auto would =
        at.executor.execute(*block.block, block.batches, block.result.previous, tables);
    if (gas_left == 0) {
      into.note("not replayed from height " + std::to_string(block.result.height)
                + " on, because it needs too much gas");
      break;
    }
    compared.add(block, would.result);
    tables.rules = would.rules;
  }
  compared.finish();
}

} // namespace

findings verify(const std::string& source, const std::string& proposer, const surroundings& at,
                const std::optional<contracts::proposed_version>& proposed) {
  findings findings;
  auto gas_left = at.gas;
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
    return sure(contracts::rules_in_force(at.executor.base(), below), at);
  };
  sure(at.ledger.look([&](const storage::ledger_view& seen) {
    now = read_rules(view_tables(seen, at.fail));
  }),
       at);
  // Outside the view of the ledger, because tests can take long.
  run_tests(findings, source, *now, gas_left);
  if (!findings.good) return findings;
  sure(at.ledger.look([&](const storage::ledger_view& seen) {
    const view_tables below(seen, at.fail);
    const auto head = sure(seen.head(), at);
    now = read_rules(below);
    const auto& mesh = now->mesh();
    const auto& first = mesh.parties.front();
    const candidate candidate{
        source,
        contracts::actor_named(mesh, proposer)
            .value_or(contracts::actor{contracts::node_account, first.name, first.at}),
        !contracts::beyond_rights(*now, *declared, contracts::the_public), declared->name};
    // Nobody has approved this code yet. Whether rows fit would reveal something about them to
    // the proposer.
    if (const auto hidden = contracts::beyond_rights(*now, *declared, candidate.proposer))
      return findings.note("existing rows not checked, because its code could read " + *hidden
                           + ", which " + proposer
                           + " may not read; they are checked when it is activated");
    if (const auto* entry = now->find_entry(declared->name); entry && entry->change)
      return findings.note("existing rows not checked, because an earlier change is still "
                           "running; they are checked when it is activated");
    fit_rows(findings, candidate, *declared, *now, seen, head, below, at, gas_left);
    if (findings.good && !findings.seconds)
      replay(findings, candidate, *declared, *now, seen, head, below, at, gas_left);
  }),
       at);
  return findings;
}

} // namespace tallymesh::maintenance
