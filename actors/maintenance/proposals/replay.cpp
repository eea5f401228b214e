// A mesh has many contracts, and the operations of one can be far apart. So the replay does not
// execute whole blocks. It finds the operations of the contract, restores its tables to their
// state before the oldest one, and executes them one by one. Each sees the tables of all other
// contracts as they really were at its time.
//
// An operation can end differently for reasons that have nothing to do with the proposal: its
// account was disabled since, or a contract that it calls has changed. So each one first runs
// under the present version. Only if that repeats the recorded result does it count, and the
// proposed version is compared with this run.
#include "actors/maintenance/proposals/replay.hpp"

#include <algorithm>

namespace tallymesh::maintenance {

namespace {

// --- finding operations

struct past_operation {
  block_ptr block;
  operation request; ///< as if it were in the lane of its origin
  node_index origin = 0;
  receipt result;
  std::vector<change> changes; ///< to the tables of the contract

  execution_point point() const { return {result.height, result.position}; }
};

bool names_contract(const operation& request, std::string_view contract) {
  return std::ranges::count(steps_of(request), contract, &operation_step::contract) > 0;
}

/// Finds the operations that the receipts of one block are for.
class request_finder {
public:
  request_finder(const storage::batch_store& batches, std::size_t& bytes_left)
      : batches_(batches), bytes_left_(bytes_left) {}

  /// Null if it is erased or archived, or if its batch exceeds the limit.
  const operation* find(const receipt& executed) {
    if (places_.emplace(executed.lane, executed.seq).second) open(executed);
    const auto found = requests_.find({executed.author, executed.id, executed.request});
    return found == requests_.end() ? nullptr : found->second;
  }

private:
  void open(const receipt& executed) {
    if (bytes_left_ == 0) return;
    const auto stored = batches_.all_at({executed.lane, executed.seq});
    if (!stored) return;
    for (const auto& batch : *stored) {
      bytes_left_ -= std::min(bytes_left_, batch->body.size());
      const auto& all = opened_.emplace_back(batch)->content.operations;
      for (std::size_t i = 0; i < all.size(); ++i)
        if (!all[i].erased)
          requests_.emplace(
              std::tuple(author_of(all[i], executed.lane), all[i].id, batch->request_of(i)),
              &all[i]);
    }
  }

  const storage::batch_store& batches_;
  std::size_t& bytes_left_;
  std::set<storage::batch_place> places_;
  std::vector<batch_ptr> opened_;
  std::map<std::tuple<account_id, operation_id, digest>, const operation*> requests_;
};

std::vector<change> changes_to(std::string_view contract, const execution& block,
                               std::uint32_t position) {
  std::vector<change> found;
  auto each = std::ranges::lower_bound(block.changes, position, {}, &change::position);
  for (; each != block.changes.end() && each->position == position; ++each)
    if (contract_of(each->table) == contract) found.push_back(*each);
  return found;
}

/// Collects operations, the newest first. Between the oldest one and the head, no other
/// operation has changed the tables of the contract.
class operation_search {
public:
  operation_search(const contracts::contract_entry& contract, const contract_history& history,
                   const storage::batch_store& batches)
      : contract_(contract), history_(history), batches_(batches) {}

  /// Returns them oldest first. It reads each of the newest blocks, and below these only the
  /// blocks that have changed the contract's tables. It stops at the first change that it
  /// cannot replay.
  std::vector<past_operation> run() && {
    const auto first = history_.first_height(contract_);
    auto searched_bytes = max_searched_bytes, changed_bytes = max_replayed_bytes;
    auto changed = history_.last_change(contract_.declared, history_.head + 1);
    for (auto height = history_.head; height >= first;) {
      const bool is_searched =
          history_.head - height < max_searched_blocks && searched_bytes > 0;
      if (height == changed) {
        if (!add_block(height, is_searched, changed_bytes)) break;
        changed = history_.last_change(contract_.declared, height);
      } else if (is_searched) {
        // This block has not changed our tables, so we can go on even if it cannot be read.
        add_block(height, /*with_all=*/true, searched_bytes);
      }
      height = is_searched ? height - 1 : changed;
    }
    std::ranges::reverse(found_);
    return std::move(found_);
  }

private:
  /// False if it had to leave out a change. `with_all`: also the operations without one.
  bool add_block(block_height height, bool with_all, std::size_t& bytes_left) {
    const auto done = history_.read(height, bytes_left);
    if (!done) return false;
    const auto stored = history_.ledger.block(height);
    if (!stored && !storage::is_archived(stored.error())) history_.fail(stored.error());
    if (!stored) return false;
    const auto& name = contract_.declared.name;
    request_finder requests(batches_, bytes_left);
    for (auto result = done->receipts.rbegin(); result != done->receipts.rend(); ++result) {
      if (found_.size() == max_replayed_operations) return false;
      auto changes = changes_to(name, *done, result->position);
      if (changes.empty() && !with_all) continue;
      const auto* request = requests.find(*result);
      // An operation of `mesh` changes these tables by an activation or a step of a migration.
      // That cannot be replayed, and neither can an operation that we do not find.
      if (!changes.empty() && (request == nullptr || request->contract == "mesh")) return false;
      if (changes.empty() && (request == nullptr || !names_contract(*request, name))) continue;
      found_.push_back({stored->block, *request, origin_of(*request, result->lane), *result,
                        std::move(changes)});
      found_.back().request.carried.reset(); // its signature is for a whole forwarded batch
    }
    return true;
  }

  const contracts::contract_entry& contract_;
  const contract_history& history_;
  const storage::batch_store& batches_;
  std::vector<past_operation> found_;
};

// --- executing them

/// One version of the contract with its own copy of the contract's tables. What its operations
/// write to other contracts is not kept, because `others` has what was really written.
class version_run final : public contracts::table_source {
public:
  version_run(const std::string& contract, const table_source& at_start,
              const table_source& others, const contracts::contract_set& rules)
      : contract_(contract), own_(at_start), others_(others) {
    set_rules(rules);
  }

  /// Activates the proposed version on this copy of the tables. Returns why that is not
  /// possible, or nothing if it has worked.
  std::optional<std::string> activate(const replay_request& request, block_height height) {
    contracts::overlay over;
    over.begin_block(height);
    const auto tried = request.activate(over, *this, code_);
    if (tried.why_not) return tried.why_not;
    if (tried.rules->find_entry(contract_)->change) return "its tables were too large";
    set_rules(*tried.rules);
    auto written = over.end_block();
    keep(written.changes, std::move(written.indexes), height, {});
    return std::nullopt;
  }

  /// The result has no receipt if the operation is ignored.
  contract_executor::executed_block execute(const past_operation& past,
                                            const contract_executor::machine& executor,
                                            std::uint64_t& gas_left) {
    auto alone = std::make_shared<sealed_batch>();
    alone->content.lane = past.origin;
    alone->content.operations = {past.request};
    contracts::overlay over;
    // The ledger has this id, so the executor would skip the operation if it asked there.
    const auto is_executed = [](const account_id&, const operation_id&) { return false; };
    return executor.execute(*past.block, {alone}, {},
                            {over, *this, is_executed, code_, rules_, &gas_left});
  }

  /// Applies the changes of one run to this copy of the contract's tables. They get a
  /// `change_place` that the ledger never uses, by which `authorship_of` finds their author.
  void keep(const std::vector<change>& changes, std::vector<index_change> entries,
            block_height height, const account_id& author) {
    const change_place place{height, first_replayed_index
                                         + static_cast<std::uint32_t>(authors_.size())};
    authors_.push_back(author);
    for (const auto& each : changes) {
      if (!is_own(each.table)) continue;
      const auto before = own_.row(each.table, each.key);
      own_.put(*rules_->find_table(each.table), each.key,
               {each.after, place, before.row ? before.created : place});
    }
    std::erase_if(entries, [&](const index_change& each) { return !is_own(each.table); });
    own_.change_entries(std::move(entries));
  }

  contracts::held_row row(std::string_view table, bytes_view key) const override {
    return source_of(table).row(table, key);
  }
  void rows(std::string_view table, const contracts::key_range& range,
            const row_visitor& visit) const override {
    source_of(table).rows(table, range, visit);
  }
  void entries(std::string_view table, std::uint8_t index, const contracts::key_range& range,
               const entry_visitor& visit) const override {
    source_of(table).entries(table, index, range, visit);
  }
  authorship authorship_of(change_place place) const override {
    if (place.index < first_replayed_index) return others_.authorship_of(place);
    return {authors_.at(place.index - first_replayed_index), place};
  }

private:
  /// The ledger has no changes at such places.
  static constexpr std::uint32_t first_replayed_index = 1u << 31;

  /// A contract is often frozen until its correction is in force, and would refuse every
  /// replayed operation. So the replay runs it unfrozen.
  void set_rules(const contracts::contract_set& rules) {
    rules_ = rules.with_frozen(contract_, /*frozen=*/false);
    const auto ready = code_.prepare(*rules_);
    TALLYMESH_INVARIANT(ready.has_value()); // each was compiled when it was activated
  }
  bool is_own(std::string_view table) const { return contract_of(table) == contract_; }
  const table_source& source_of(std::string_view table) const {
    return is_own(table) ? static_cast<const table_source&>(own_) : others_;
  }

  const std::string& contract_;
  table_layer own_;
  const table_source& others_;
  contracts::contract_set_ptr rules_;
  contracts::engine code_;
  std::vector<account_id> authors_; ///< one for each call of `keep`
};

// --- comparing

std::string outcome_text(const receipt& result) {
  std::string text(to_string(result.result));
  return result.detail.empty() ? text : text + " (" + result.detail + ")";
}

bool has_outcome(const execution& run, const receipt& expected) {
  return std::ranges::any_of(run.receipts, [&](const receipt& each) {
    return each.result == expected.result && each.detail == expected.detail
           && each.step == expected.step;
  });
}

bool have_same_rows(const std::vector<change>& left, const std::vector<change>& right) {
  // Rows are compared without their salts. A salt depends on all that the operation has read,
  // so it can differ although the fields are the same.
  const auto fields_of = [](const change& changed) {
    return changed.after ? as_text(without_salt(*changed.after)) : "";
  };
  return std::ranges::equal(left, right, [&](const change& one, const change& other) {
    return one.table == other.table && one.key == other.key
           && fields_of(one) == fields_of(other);
  });
}

/// Counts and describes the operations that would have had another result.
class comparison {
public:
  comparison(findings& into, const replay_request& request)
      : into_(into), contract_(request.present.declared.name), described_(request.described) {}

  void add(const past_operation& past, const execution& present_run,
           const execution& proposed_run) {
    // Operations of other contracts are replayed for their writes to our tables, but are not
    // reported: their results could reveal the rows of those contracts.
    if (!names_contract(past.request, contract_)) return;
    ++into_.replayed;
    for (const auto& step : steps_of(past.request))
      if (past.result.ok() && step.contract == contract_) actions_.emplace(step.action);
    const bool has_same_outcome = has_outcome(proposed_run, past.result);
    if (has_same_outcome && have_same_rows(present_run.changes, proposed_run.changes)) return;
    ++into_.differing;
    if (into_.differing > described_) return;
    // We leave out the detail of the new outcome. The proposed contract has chosen that text,
    // and could reveal in it the arguments of other accounts' operations.
    into_.note(past.request.action + " " + past.request.id.hex() + " of height "
               + std::to_string(past.result.height) + " was " + outcome_text(past.result)
               + ", would be " + std::string(to_string(proposed_run.receipts.at(0).result))
               + (has_same_outcome ? " with other rows" : ""));
  }

  std::set<std::string, std::less<>> finish() {
    if (described_ == 0 && into_.differing > 0)
      into_.note("the differences are not described, because the rows are not public");
    if (described_ > 0 && into_.differing > described_)
      into_.note("and " + std::to_string(into_.differing - described_)
                 + " more operations would have had a different result");
    return std::move(actions_);
  }

private:
  findings& into_;
  const std::string& contract_;
  const std::size_t described_;
  std::set<std::string, std::less<>> actions_;
};

} // namespace

std::set<std::string, std::less<>> replay(findings& into, const replay_request& request,
                                          const contract_history& history,
                                          const verification_environment& env,
                                          std::uint64_t& gas_left) {
  const auto& name = request.present.declared.name;
  auto found = operation_search(request.present, history, env.batches).run();
  if (found.empty()) return {};
  // We need two views of the past. `at_start` stays before the first replayed operation, and
  // each version writes its own copy of the contract's tables on top of it. `others` moves on
  // with each operation, and supplies the tables of all other contracts.
  past_tables at_start(history, found.front().point()), others(history, found.front().point());
  std::erase_if(found, [known_from = at_start.known_from(name)](const past_operation& each) {
    return each.result.height < known_from;
  });
  if (found.empty()) return {};

  // The proposed version may not fit the rows of that time, although they were corrected later.
  // Then we try again with the newer half of the operations, and so on.
  std::span<const past_operation> operations = found;
  version_run present(name, at_start, others, history.rules),
      proposed(name, at_start, others, history.rules);
  for (;; operations = operations.last(operations.size() / 2)) {
    const auto start = operations.front().point();
    at_start.move_to(start);
    others.move_to(start);
    const auto why_not = proposed.activate(request, start.height);
    if (!why_not) break;
    if (operations.size() > 1) continue;
    into.note("not replayed, because it could not have been activated at height "
              + std::to_string(start.height) + ": " + *why_not);
    return {};
  }

  comparison compared(into, request);
  for (const auto& past : operations) {
    others.move_to(past.point());
    auto present_run = present.execute(past, env.executor, gas_left);
    // The operation has run alone in its block, so its changes have the position 0.
    const bool is_repeated =
        has_outcome(present_run.result, past.result)
        && have_same_rows(changes_to(name, present_run.result, 0), past.changes);
    auto proposed_run = is_repeated ? proposed.execute(past, env.executor, gas_left)
                                    : contract_executor::executed_block();
    if (gas_left == 0) {
      into.note("not replayed from height " + std::to_string(past.result.height)
                + " on, because it needs too much gas");
      break;
    }
    if (!is_repeated) continue;
    // If the operation has read a table that cannot be restored so far back, the comparison
    // would not be reliable. Its writes are kept anyway, because later operations build on
    // them.
    if (others.is_exact()) compared.add(past, present_run.result, proposed_run.result);
    const auto& [height, author] = std::tie(past.result.height, past.result.author);
    present.keep(present_run.result.changes, std::move(present_run.indexes), height, author);
    proposed.keep(proposed_run.result.changes, std::move(proposed_run.indexes), height, author);
  }
  return compared.finish();
}

} // namespace tallymesh::maintenance
