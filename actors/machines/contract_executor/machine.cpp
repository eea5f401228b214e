#include "actors/machines/contract_executor/machine.hpp"

#include "actors/machines/contract_executor/named_row.hpp"
#include "contracts/builtin/mesh/membership.hpp"
#include "contracts/builtin/open_transactions.hpp"
#include "contracts/builtin/settlement/zero_sum.hpp"
#include "contracts/execution/erased_rows.hpp"
#include "messages/protocol/row_set.hpp"
#include "messages/results/action_result.hpp"

#include <algorithm>

namespace tallymesh::contract_executor {

using contracts::refuse;

result<machine> machine::make(genesis_facts facts) {
  auto entries = contracts::builtin_entries();
  std::move(facts.contracts.begin(), facts.contracts.end(), std::back_inserter(entries));
  machine machine;
  machine.chain_ = facts.chain;
  TALLYMESH_TRY(auto base,
                contracts::contract_set::make(std::move(facts.mesh), std::move(entries)));
  machine.base_ = std::move(base);
  return machine;
}

/// The execution of one block.
class block_run {
public:
  block_run(const machine& rules, const sealed_block& block, const digest& previous,
            const tables& tables, const std::vector<batch_ptr>& in_order)
      : rules_(rules), tables_(tables), epoch_(block.content.epoch),
        closes_epoch_(block.content.closes.has_value()), in_force_(tables.rules) {
    execution_.height = block.content.height;
    execution_.block = block.id;
    execution_.time_ms = block.content.time_ms;
    execution_.previous = previous;
    execution_.salt = block.content.salt;
    tables_.newer.begin_block(execution_.height);
    std::size_t operations = block.content.is_recovery() ? 1 : 0;
    for (const auto& each : in_order)
      operations += each->content.operations.size();
    if (tables_.scheduler != nullptr) {
      tables_.scheduler->begin_block(execution_.height, execution_.time_ms,
                                     tables_.rules->mesh());
      operations += tables_.scheduler->max_resumed();
    }
    execution_.receipts.reserve(operations); // `seen_` refers to them
    seen_.reserve(operations);
  }

  /// Runs or defers the operations of one batch, and charges for its bytes (S34.2). An
  /// operation pays its part if it is not skipped and its account is known. The node of the
  /// lane pays the rest, `unpaid`, so that it cannot fill the disks with skipped operations for
  /// free.
  void run(const sealed_batch& sealed) {
    const auto& operations = sealed.content.operations;
    const auto lane = sealed.content.lane;
    const auto overhead =
        quotas::batch_overhead_bytes / std::max<std::size_t>(operations.size(), 1);
    std::uint64_t unpaid = sealed.full_bytes + quotas::batch_overhead_bytes;
    const public_key* origin_key =
        nullptr; // of the current forwarded batch, if its origin signature is valid
    for (std::uint32_t i = 0; i < operations.size(); ++i) {
      const auto& operation = operations[i];
      const auto position = position_++;
      auto author = author_of(operation, lane);
      if (!continues_forwarded_batch(operations, i))
        origin_key = verify_origin_signature(sealed, i);
      if (is_known(author, operation.id)
          || !is_authentic(operation, author.home, lane, origin_key))
        continue;
      auto answer = empty_receipt(operation, std::move(author), position, sealed.tip(),
                                  sealed.request_of(i));
      if (tables_.scheduler == nullptr) {
        perform(operation, answer);
      } else if (in_force_->mesh().find_account(answer.author.home, operation.author)
                 == nullptr) {
        perform(operation, answer);
        // An unknown account is refused before anything runs. It has no quota, so the lane pays
        // for the receipt.
        unpaid += quotas::receipt_bytes;
      } else {
        const quotas::ordered_operation ordered{sealed, i, origin_key};
        const auto size = ordered.size_bytes() + overhead;
        unpaid -= std::min<std::uint64_t>(unpaid, size);
        if (!run_or_defer(ordered, answer, size)) continue;
      }
      add_receipt(std::move(answer));
    }
    // If the batch has only answers, those who asked for them have prepaid its overhead
    // (S34.5).
    if (tables_.scheduler != nullptr && unpaid > 0)
      tables_.scheduler->charge_bytes({{}, lane}, unpaid,
                                      std::ranges::all_of(operations, quotas::is_answer));
  }

  /// S33.4: runs deferred operations while their nodes have credit and the block has gas. One
  /// that finds the block full stays first in its queue.
  void run_deferred() {
    while (const auto* next = tables_.scheduler->next()) {
      const auto op = decode<operation>(next->encoded);
      TALLYMESH_INVARIANT(op.has_value()); // it was decoded as a part of its batch
      if (!is_still_authentic(*op, *next)) {
        tables_.scheduler->remove(*next, /*gas=*/0);
        continue;
      }
      auto answer = empty_receipt(*op, next->author, position_++, next->batch, next->request);
      if (!run_metered(*op, answer, {contracts::default_operation_gas, next->is_reserved},
                       next->size_bytes, next->height))
        return;
      tables_.scheduler->remove(*next, answer.gas);
      add_receipt(std::move(answer));
    }
  }

  /// S30.6: applies the plan of a recovery block, which replaces the voters. Every change needs
  /// a receipt, so this counts as an operation of the node that is the plan's source.
  void recover(const sealed_block& block) {
    const auto plan = recovery_plan::open(block.body);
    if (!plan || tables_.purse != nullptr)
      return; // the ledger refuses it; a dry run needs no voter set
    const auto source = plan->terms.source;
    receipt answer{.height = execution_.height,
                   .lane = source,
                   .author = {std::string(contracts::node_account), source},
                   .request = block.id,
                   .detail = "recovery"};
    // No client has chosen an id for this operation, so it is taken from the block's digest.
    std::copy_n(block.id.raw.begin(), answer.id.raw.size(), answer.id.raw.begin());
    const auto& node = in_force_->mesh().parties.at(source);
    answer.author_party = node.name;
    contracts::transaction work(*in_force_, tables_.newer, tables_.below,
                                {.author = {contracts::node_account, node.name, node.at},
                                 .caller = {},
                                 .operation = answer.id,
                                 .lane = source,
                                 .position = position_++,
                                 .height = execution_.height,
                                 .time_ms = execution_.time_ms,
                                 .epoch = epoch_},
                                INT64_MAX);
    const auto done = contracts::membership::recover(work, plan->terms);
    TALLYMESH_INVARIANT(done.has_value());
    answer.changes = work.changes();
    in_force_ = work.new_rules();
    add_receipt(std::move(answer));
  }

  executed_block finish() {
    if (tables_.scheduler != nullptr) {
      if (!closes_epoch_) run_deferred();
      tables_.scheduler->end_block(execution_, in_force_->mesh());
    }
    auto written = tables_.newer.end_block();
    execution_.changes = std::move(written.changes);
    TALLYMESH_INVARIANT(
        !contracts::unbalanced_currency(execution_.changes)); // before it is stored or sent
    return {std::move(execution_), std::move(written.indexes), std::move(in_force_),
            std::move(seen_)};
  }

private:
  /// Whether an operation with this author and id was executed or is deferred.
  bool is_known(const account_id& author, const operation_id& id) const {
    return seen_.contains(author, id) || tables_.executed(author, id)
           || (tables_.scheduler != nullptr && tables_.scheduler->is_deferred(author, id));
  }

  receipt empty_receipt(const operation& operation, account_id author, std::uint32_t position,
                        const lane_tip& batch, const digest& request) const {
    const auto& parties = in_force_->mesh().parties;
    auto party = author.home < parties.size() ? parties[author.home].name : std::string();
    return {.id = operation.id,
            .height = execution_.height,
            .position = position,
            .lane = batch.lane,
            .seq = batch.seq,
            .author = std::move(author),
            .request = request,
            .author_party = std::move(party)};
  }

  /// `seen_` points into the list of receipts, so the list must never be reallocated.
  void add_receipt(receipt answer) {
    TALLYMESH_INVARIANT(execution_.receipts.size() < execution_.receipts.capacity());
    seen_.add(execution_.receipts.emplace_back(std::move(answer)));
  }

  /// S33.2: tries an operation of this block with the gas that the scheduler grants. False if
  /// it is deferred. Its own bytes are charged in both cases, because it is on the chain.
  bool run_or_defer(const quotas::ordered_operation& ordered, receipt& answer,
                    std::uint64_t size_bytes) {
    const auto payer = payer_for(ordered.get_operation(), answer);
    const auto granted = tables_.scheduler->grant_for(payer, ordered.get_operation());
    const bool has_run =
        granted.gas > 0
        && run_metered(ordered.get_operation(), answer, granted, ordered.size_bytes());
    // The first charge can use up the budget, and later ones go to the reserve. So the
    // operation's own bytes come last, and its rows are paid from the budget that has allowed
    // it to run.
    charge_bytes(ordered.get_operation(), answer, size_bytes);
    if (!has_run) tables_.scheduler->defer(payer, ordered, granted.is_reserved);
    return has_run;
  }

  account_id payer_for(const operation& operation, const receipt& answer) const {
    return quotas::quota_account(answer.author, origin_of(operation, answer.lane),
                                 in_force_->mesh());
  }

  void charge_bytes(const operation& operation, const receipt& answer, std::uint64_t bytes) {
    tables_.scheduler->charge_bytes(
        quotas::payer_of(operation, payer_for(operation, answer), in_force_->mesh()), bytes,
        quotas::is_answer(operation));
  }

  /// S34.5. Returns the price of the answers that the last operation has asked for.
  std::uint64_t prepay_answers() {
    std::uint64_t price = 0;
    for (node_index i = 0; i < expected_answers_.size(); ++i)
      if (const auto [count, size_bytes] = expected_answers_[i]; count > 0)
        price += tables_.scheduler->prepay(i, count, size_bytes);
    return price;
  }

  /// Performs an operation, and charges its gas and the bytes that it has written.
  /// `size_bytes`: of the operation. `deferred_since`: see call_facts.
  ///
  /// False if it should be tried again later, because it has failed only for lack of granted
  /// gas or of room in this block. It has then changed nothing, but its gas is charged. If the
  /// block was nearly empty, a later one would not help, so `block_full` is final then.
  bool run_metered(const operation& operation, receipt& answer, quotas::grant granted,
                   std::uint64_t size_bytes, block_height deferred_since = 0) {
    const bool is_limited = granted.gas < contracts::default_operation_gas;
    const auto bytes_before = tables_.newer.change_bytes();
    const auto entries_before = tables_.newer.mark().entries;
    const auto written = [&] { return tables_.newer.change_bytes() - bytes_before; };
    perform(operation, answer, granted.gas, deferred_since, [&](std::uint64_t gas) {
      return !is_limited
             || gas + quotas::storing_gas(written(), size_bytes, granted.rows) <= granted.gas;
    });
    const auto answer_bytes = prepay_answers();
    // A step of a contract's change or of retention is work for the whole mesh, so the voter
    // whose request runs it is charged only the base gas. Steps pace themselves (S33.7, S42.3).
    if (operation.contract == "mesh" && answer.changes > 0
        && (operation.action == "advance" || operation.action == "retire")) {
      tables_.scheduler->charge_gas(payer_for(operation, answer), quotas::base_gas, granted);
      return true;
    }
    // Rows of a set that were not written still cause work: each is looked up and noted in the
    // erasure index. So they are charged, too.
    const std::uint64_t more_rows = rows_in(operation) - 1;
    const auto unwritten_rows = more_rows - std::min<std::uint64_t>(more_rows, answer.changes);
    const auto total_gas = answer.gas + unwritten_rows * contracts::prices.operation
                           + quotas::storing_gas(written(), size_bytes, granted.rows);
    // An operation of `mesh` can activate a contract, whose migration may use more gas than an
    // operation normally has. The node's credit is charged at most the normal limit.
    const auto paced_gas =
        std::min(total_gas,
                 operation.contract == "mesh" ? contracts::default_operation_gas : UINT64_MAX);
    tables_.scheduler->charge_gas(payer_for(operation, answer), paced_gas, granted);
    const bool lacked_granted_gas = answer.result == outcome::out_of_gas && is_limited;
    const bool lacked_room = answer.result == outcome::block_full
                             && bytes_before > limits::max_block_change_bytes / 8;
    if (lacked_granted_gas || lacked_room) return false;
    const auto entry_bytes =
        tables_.newer.added_entry_bytes(entries_before, quotas::entry_overhead_bytes);
    auto row_bytes = answer.changes * quotas::change_overhead_bytes + written()
                     + quotas::entry_factor * entry_bytes;
    // S34.6: the last vote or verdict activates a version, but others have chosen the rows.
    if (operation.contract == "mesh"
        && (operation.action == "approve" || operation.action == "verdict"))
      row_bytes =
          std::min<std::uint64_t>(row_bytes, 2 * size_bytes + quotas::batch_overhead_bytes);
    charge_bytes(operation, answer,
                 (1 + unwritten_rows) * quotas::receipt_bytes + row_bytes + answer_bytes);
    return true;
  }

  void perform(const operation& operation, receipt& answer) {
    perform(operation, answer, operation_gas_limit(), /*deferred_since=*/0,
            [](std::uint64_t) { return true; });
  }

  /// Runs an operation as one transaction, and fills in its receipt. If it is refused, all its
  /// writes are rolled back. `is_affordable` gets the gas of a successful run, and can still
  /// turn it into `out_of_gas`.
  template <class Predicate>
  void perform(const operation& operation, receipt& answer, std::uint64_t gas_limit,
               block_height deferred_since, Predicate is_affordable) {
    const auto refused = [&](const contracts::refusal& why, const contracts::transaction* tx) {
      answer.result = why.why;
      answer.detail = why.detail;
      answer.step = why.step;
      // A refused operation has no events. Marking them as erased tells all nodes to erase its
      // arguments, also those that only fetch this result (`is_erased_refusal`).
      if (!answer.ok() && concerns_erased_row(operation, tx)) // S33.8
        answer.events_erased = events_digest({});
    };
    expected_answers_.clear();
    const auto admitted = admit(operation, answer);
    if (!admitted) return refused(admitted.error(), nullptr);
    // The account `node` has no key. It needs none, because no host can vouch for it.
    const bool must_sign = operation.author != contracts::node_account
                           && in_force_->mesh().parties[answer.author.home].must_sign();
    // S33.8 refuses a deferred operation that writes a row which was erased meanwhile, because
    // it would bring erased values back. Operations of `mesh` are exempt, because the rows that
    // a migration writes do not come from their arguments. The rule does apply to
    // `set_display_name`.
    if (operation.contract == "mesh" && operation.action != "set_display_name")
      deferred_since = 0;
    contracts::transaction work(*in_force_, tables_.newer, tables_.below,
                                {.author = *admitted,
                                 .caller = {},
                                 .operation = operation.id,
                                 .lane = answer.lane,
                                 .position = answer.position,
                                 .height = execution_.height,
                                 .time_ms = execution_.time_ms,
                                 .epoch = epoch_,
                                 .deferred_since = deferred_since,
                                 .salt = operation.salt,
                                 .lacks_signature = must_sign && !answer.author_key},
                                gas_limit);
    if (tables_.purse != nullptr) work.limit_activation(*tables_.purse);
    work.set_code_runner(&tables_.runs);
    auto verdict = work.charge(contracts::prices.operation);
    value returned;
    if (verdict) {
      auto done =
          tables_.runs.perform(work, operation.contract, operation.action, operation.arguments);
      if (done && is_transaction(operation))
        if (const auto noted =
                contracts::open_transactions::note_part(work, operation.arguments);
            !noted)
          done = noted.error();
      if (!done)
        verdict = done.error();
      else if (work.refusal_by_erasure())
        verdict = *work.refusal_by_erasure();
      else if (!is_affordable(work.gas_used()))
        verdict = refuse(outcome::out_of_gas, "");
      else
        returned = std::move(*done);
    }
    if (verdict) verdict = describe_set(operation, returned, answer);
    if (verdict && is_transaction(operation)) {
      if (const auto whole = part_of(operation.arguments); !whole.empty())
        answer.detail = std::string(part_detail) + to_hex(whole);
      else if (order_size(operation.arguments) > 0)
        answer.detail = ordered_detail;
    }
    if (!verdict) {
      returned = {};
      work.rewind();
      refused(verdict.error(), &work);
    }
    if (verdict) expected_answers_ = work.answers();
    answer.changes = work.changes();
    answer.gas = work.gas_used();
    if (tables_.purse != nullptr) *tables_.purse -= std::min(*tables_.purse, answer.gas);
    answer.effects = work.effects();
    answer.events = work.take_events();
    if (!answer.events.empty()) answer.events.front().salt = work.salt_for(as_bytes("events"));
    // The block's salt goes in as well, so that proofs hide the result even if the operation
    // has no salt.
    if (!returned.is_null())
      add_result(
          answer, std::move(returned), work.sources(),
          hash(digest_kind::salt, {execution_.salt.raw, work.salt_for(as_bytes("result"))}));
    // A new version of a contract is in force from the next operation on.
    auto changed = work.new_rules();
    // A block can propose many contracts, and each is compiled. To bound memory, we keep only
    // the programs of those in force.
    const bool prepare = changed != nullptr || tables_.runs.has_more();
    if (changed != nullptr) in_force_ = std::move(changed);
    if (prepare) drop_unused_programs();
  }

  /// Completes the receipt of a set of rows that has run.
  ///
  /// S33.8: a set can succeed although some of its rows are refused. If such a row was erased,
  /// its values would stay in the arguments, because only refused operations lose these later.
  /// So then the whole set is refused.
  result<void, contracts::refusal> describe_set(const operation& operation,
                                                const value& returned, receipt& answer) const {
    const auto set = row_set_of(operation.action, operation.arguments);
    if (!set) return {};
    if (set->is_independent) answer.detail = independent_rows;
    const auto refused = refused_rows(returned);
    if (refused.empty()) return {};
    // `refused` is ascending, and numbers the rows from 1, as `row.step` does.
    answer.step = static_cast<std::uint16_t>(refused.front());
    for (const auto& row : rows_named_by(operation, *in_force_))
      if (std::ranges::binary_search(refused, row.step) && is_erased(row))
        return contracts::refusal{outcome::wrong_state, std::string(set->table),
                                  static_cast<std::uint16_t>(row.step)};
    return {};
  }

  bool is_erased(const named_row& row) const {
    return row.key
           && contracts::has_lost_values(*in_force_, tables_.newer, tables_.below, row.table,
                                         *row.key);
  }

  /// Whether the arguments of a refused operation can have values of a row that was erased. If
  /// so, they are erased, too (S33.8). The rows of an action are known only from its run. `tx`:
  /// null if the operation has not run.
  bool concerns_erased_row(const operation& operation, const contracts::transaction* tx) const {
    if (tx != nullptr && tx->refusal_by_erasure()) return true;
    for (const auto& row : rows_named_by(operation, *in_force_))
      if (is_erased(row)) return true;
    bool has_call = false;
    for (const auto& step : steps_of(operation)) {
      const auto* contract = in_force_->find_contract(step.contract);
      has_call =
          has_call || (contract != nullptr && contract->find_action(step.action) != nullptr);
    }
    return has_call && tx != nullptr && tx->has_sought_erased_row();
  }

  std::uint64_t operation_gas_limit() const {
    return tables_.purse == nullptr
               ? contracts::default_operation_gas
               : std::min(*tables_.purse, contracts::default_operation_gas);
  }

  void drop_unused_programs() const {
    const auto prepared = tables_.runs.prepare(*in_force_);
    TALLYMESH_INVARIANT(prepared.has_value()); // each was compiled before it came into force
  }

  /// All nodes must report the same reason, so the order of these checks is fixed
  /// (CONTRACTS.md). Sets `answer.author_key`.
  result<contracts::actor, contracts::refusal> admit(const operation& operation,
                                                     receipt& answer) const {
    if (execution_.time_ms > operation.valid_until_ms) return refuse(outcome::expired, "");
    if (operation.valid_until_ms > execution_.time_ms + limits::max_validity_ms)
      return refuse(outcome::valid_too_long, "");
    const auto home = answer.author.home;
    const auto& mesh = in_force_->mesh();
    const auto* author = mesh.find_account(home, operation.author);
    if (author == nullptr || !author->is_active || !may_act(mesh, home, operation))
      return refuse(outcome::unknown_account, operation.author);
    if (signed_by(*author, home, operation)) answer.author_key = author->key;
    const auto* contract = in_force_->find_contract(operation.contract);
    if (contract == nullptr && !is_transaction(operation))
      return refuse(outcome::unknown_contract, operation.contract);
    const bool needs_signature = contract ? contract->author_signs : has_signed_step(operation);
    if (needs_signature && !answer.author_key)
      return refuse(outcome::unsigned_operation, operation.author);
    return mesh.parties[home].acting(operation.author, *author);
  }

  bool has_signed_step(const operation& operation) const {
    return std::ranges::any_of(steps_of(operation), [&](const operation_step& step) {
      const auto* contract = in_force_->find_contract(step.contract);
      return contract != nullptr && contract->author_signs;
    });
  }

  /// Whether the author's party may submit operations now. S19.2: a node that is not yet a
  /// voter or an observer can only report that it has started or caught up.
  static bool may_act(const contracts::mesh_facts& mesh, node_index home,
                      const operation& operation) {
    if (operation.author != contracts::node_account) return mesh.can_act(home);
    const auto& node = mesh.parties[home];
    return node.runs_node()
           || (node.has_valid_keys() && operation.contract == "mesh"
               && (operation.action == "ready" || operation.action == "started"));
  }

  /// A node vouches for its own accounts, and for those of the parties that it hosts now.
  /// Others get no receipt, or any node could use up their ids.
  bool is_authentic(const operation& operation, node_index home, node_index lane,
                    const public_key* origin_key) const {
    const auto origin = origin_of(operation, lane);
    if (operation.carried && !(origin_key && is_link_key(origin, *origin_key)))
      return false; // S31.3
    const bool is_of_node = operation.author == contracts::node_account;
    const auto vouching_node = is_of_node ? home : in_force_->mesh().host_of(home);
    return vouching_node == origin || may_forward(origin, home, operation);
  }

  /// S33.6: checks a deferred operation again before it runs. A thief of a node's keys could
  /// otherwise leave operations behind that run after the keys are replaced.
  ///
  /// For a carried operation, `is_authentic` compares the link key. Any other one depends on
  /// the vote key that has signed its batch, so the batch must be of an epoch after the node
  /// was last rekeyed.
  bool is_still_authentic(const operation& operation,
                          const quotas::deferred_operation& deferred) const {
    const auto lane = deferred.batch.lane;
    return is_authentic(operation, deferred.author.home, lane, &deferred.origin_key)
           && (operation.carried
               || deferred.epoch > in_force_->mesh().parties.at(lane).rekeyed_epoch);
  }

  bool is_link_key(node_index node, const public_key& key) const {
    const auto& nodes = in_force_->mesh().parties;
    return node < nodes.size() && nodes[node].has_valid_keys() && nodes[node].link_key == key;
  }

  /// The key that has signed the forwarded batch which begins at `index`. Null if there is no
  /// valid origin signature.
  const public_key* verify_origin_signature(const sealed_batch& sealed,
                                            std::size_t index) const {
    const auto& first = sealed.content.operations[index];
    if (!first.has_origin_signature()) return nullptr;
    const auto& [key, signature] = *first.carried->origin;
    const bool is_valid =
        is_link_key(first.carried->node, key)
        && verify(key, sealed.origin_digest_at(rules_.chain_, index).raw, signature);
    return is_valid ? &key : nullptr;
  }

  /// Another node can forward the signed operations of an admitted account, but not speak for
  /// it.
  bool may_forward(node_index origin, node_index home, const operation& operation) const {
    const auto& mesh = in_force_->mesh();
    const auto* author = mesh.find_account(home, operation.author);
    return author != nullptr && author->admitted.contains(mesh.parties.at(origin).name)
           && signed_by(*author, home, operation);
  }

  bool signed_by(const contracts::account& author, node_index home,
                 const operation& operation) const {
    return author.key && operation.author_signature
           && verify(*author.key, author_signing_digest(rules_.chain_, home, operation).raw,
                     *operation.author_signature);
  }

  const machine& rules_;
  const tables& tables_;
  const std::uint32_t epoch_;
  /// The signature and the salt of a block that closes its epoch are public, and cannot hide
  /// anything. So no deferred operation runs in it (S33.4).
  const bool closes_epoch_;
  contracts::contract_set_ptr in_force_;
  execution execution_;
  std::uint32_t position_ = 0;
  receipt_set seen_;
  std::vector<contracts::transaction::expected_answers>
      expected_answers_; ///< that the last operation has asked for, by node
};

executed_block machine::execute(const sealed_block& block,
                                const std::vector<batch_ptr>& in_order, const digest& previous,
                                const tables& tables) const {
  block_run run(*this, block, previous, tables, in_order);
  for (const auto& each : in_order)
    run.run(*each);
  if (block.content.is_recovery()) run.recover(block);
  return run.finish();
}

} // namespace tallymesh::contract_executor
