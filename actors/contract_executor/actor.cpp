#include "actors/contract_executor/actor.hpp"

#include "actors/contract_executor/erased_blocks.hpp"
#include "actors/contract_executor/erasure_index.hpp"
#include "actors/contract_executor/execution_reader.hpp"
#include "actors/runtime/messaging/peer_handles.hpp"
#include "actors/runtime/tables/ledger_tables.hpp"
#include "contracts/builtin/mesh/checkpoints.hpp"
#include "contracts/builtin/settlement/zero_sum.hpp"
#include "contracts/execution/floors.hpp"
#include "contracts/execution/rules_in_force.hpp"

#include "actors/machines/contract_executor/fetch_window.hpp"
#include "actors/runtime/log.hpp"
#include <algorithm>

namespace tallymesh::contract_executor {

namespace {

/// How far execution may be ahead of the ledger, besides node::max_unstored_blocks.
constexpr std::size_t ahead_bytes = 16 * 1024 * 1024;
/// A further limit, on index entries that unstored blocks have removed. They are still on disk,
/// so range reads must skip them. That cannot cost gas, because their number depends on what
/// this node has stored already. So this limit bounds the work instead.
constexpr std::size_t ahead_gone_entries = 1024;
constexpr std::chrono::milliseconds fetch_retry{500};

using retry_atom = caf::atom_constant<caf::atom("retry")>;
/// To itself: the next request of a peer may be answered.
using serve_atom = caf::atom_constant<caf::atom("serve")>;

/// The operations of executed blocks that are not stored yet.
class unstored_ids {
public:
  void add(node::execution_ptr block, receipt_set ids) {
    blocks_.push_back({std::move(block), std::move(ids)});
  }
  void stored(block_height through) {
    while (!blocks_.empty() && blocks_.front().execution->height <= through)
      blocks_.pop_front();
  }
  bool contains(const account_id& author, const operation_id& id, block_height above) const {
    return std::ranges::any_of(blocks_, [&](const entry& x) {
      return x.execution->height > above && x.ids.contains(author, id);
    });
  }

private:
  struct entry {
    node::execution_ptr execution;
    receipt_set ids; ///< refers to `execution`
  };
  std::deque<entry> blocks_;
};

struct actor_state {
  static inline const char* name = "contract_executor";
  node::context_ptr context;
  node::wiring_ptr wired;
  node::epoch_ptr epoch;
  std::deque<consensus::deliver> waiting; ///< bounded by consensus' undelivered_blocks
  contracts::overlay ahead;
  unstored_ids ahead_ids;
  block_height height = 0; ///< of the last block executed
  digest execution;
  std::vector<lane_tip> cut;
  contracts::engine runs;
  std::optional<quotas::scheduler> scheduler; ///< none: not read from the ledger yet
  contracts::contract_set_ptr rules;          ///< in force after the last block executed
  block_height id_horizon = 0;                ///< after the last block executed (S42.1)
  bool is_held = false;                       ///< see context::may_join

  // A block with erased arguments: its result is fetched from peers, and stored before the next
  // block is executed.
  block_height stored = 0;
  bool fetched_unstored = false; ///< the last block was fetched and is not stored yet
  bool hides_rows = false;       ///< of some rows only the digest is known
  std::optional<fetch_window> fetch;
  std::optional<node_index> only_witness; ///< whose answer is enough for `fetch` (S30.5)
  std::uint64_t fetch_steps = 0;          ///< grows with each useful answer
  node::peer_handles peers;
  serving_queue requests;
  execution_reader reader;
  bool serves_later = false; ///< serve_atom is on its way
};
value_map describe(const actor_state& state) {
  value_map out;
  put(out, "executed_height", value(static_cast<std::int64_t>(state.height)));
  put(out, "execution", state.execution.hex());
  put(out, "blocks_waiting", value(static_cast<std::int64_t>(state.waiting.size())));
  put(out, "blocks_not_stored_yet", value(static_cast<std::int64_t>(state.ahead.blocks())));
  put(out, "bytes_not_stored_yet", value(static_cast<std::int64_t>(state.ahead.size_bytes())));
  return out;
}
using self_ptr = introspector::inspected_actor<actor_state>*;

void ledger_failed(const error& why) { node::end_process(why, "ledger"); }

/// The block's batches, lane by lane, each lane's by sequence number.
std::vector<batch_ptr> gather(const actor_state& state, const consensus::deliver& final_block) {
  std::vector<batch_ptr> in_order;
  for (const auto& tip : final_block.block->content.cut) {
    auto lane = node::value_or_end(state.context->batches->descend(tip, state.cut[tip.lane].seq,
                                                                   /*max_bytes=*/SIZE_MAX,
                                                                   /*max_count=*/SIZE_MAX),
                                   "batch store");
    // Consensus delivers a block only when its batches are stored (S10.2).
    TALLYMESH_INVARIANT(lane.size() == tip.seq - state.cut[tip.lane].seq);
    in_order.insert(in_order.end(), lane.rbegin(), lane.rend());
  }
  return in_order;
}

/// Ends the process if the settlement accounts of a currency do not add up to zero. The ledger
/// is damaged then, and the node must not settle anything on top of it.
void check_books(const storage::ledger& ledger) {
  if (const auto currency =
          contracts::unbalanced_currency(ledger_tables(ledger, ledger_failed)))
    node::end_process(make_error(errc::damaged, "the accounts in " + *currency
                                                    + " do not add up to zero; remove the "
                                                      "data directory to catch up again"),
                      "ledger");
}

/// Sets how many peers must agree on a fetched result: f+1, or the peer `only` alone.
void choose_witnesses(actor_state& state, std::optional<node_index> only) {
  state.only_witness = only;
  // The voters of an old epoch may be gone, so the newest ones vouch for erased blocks.
  const auto faulty = (state.epoch->newest.voters.size() - 1) / 3;
  state.fetch.emplace(only ? 1 : faulty + 1);
}

/// S30.5: the source of a recovery, if the plan makes it the only witness of this height.
std::optional<node_index> only_witness_of(const actor_state& state, block_height height) {
  // Only the plan that has begun the newest epoch counts, and only at its other participants.
  // The source is the witness of the heights from above `shared_height` up to the recovery
  // block.
  const auto* plan =
      find_plan(state.context->genesis().recoveries, state.epoch->newest.epoch - 1);
  if (!plan || !plan->terms.next.find(state.context->self())
      || plan->terms.source == state.context->self())
    return std::nullopt;
  const bool is_above_shared = plan->terms.shared_height && height > *plan->terms.shared_height;
  if (!is_above_shared || height > plan->block->content.height) return std::nullopt;
  return plan->terms.source;
}

void begin_epoch(actor_state& state) {
  state.epoch = state.context->epoch();
  const auto& members = state.epoch->members;
  // This program must have the VM of the epoch. But a node that is held may join from a
  // checkpoint, and then does not need the VM of genesis (S40.6). If it does not join,
  // `execute_atom` repeats the check.
  if (const auto carried = contracts::check_vm(members.vm.version, members.vm.prices);
      !carried && !state.is_held)
    node::end_process(carried.error(), "epoch " + std::to_string(members.epoch));
  state.cut = with_all_lanes(state.cut, state.epoch->nodes.lanes);
  choose_witnesses(state, std::nullopt);
}

/// Builds the scheduler from the ledger when it is first needed, and again after a fetched
/// block. At both times all blocks are stored, so the ledger has the newest usage records.
quotas::scheduler& scheduler_of(actor_state& state) {
  const auto& context = *state.context;
  if (!state.scheduler)
    state.scheduler.emplace(
        node::value_or_end(context.ledger->blocks.usage(), "ledger"), [&](const lane_tip& tip) {
          return node::value_or_end(context.batches->get(tip), "batch store");
        });
  return *state.scheduler;
}

void read_horizon(actor_state& state, const contracts::table_source& stored) {
  state.id_horizon = contracts::id_horizon(*state.rules, state.ahead, stored);
}

void begin(actor_state& state) {
  const auto& ledger = *state.context->ledger;
  check_books(ledger);
  auto head = node::value_or_end(ledger.head(), "ledger");
  state.height = state.stored = head.height;
  state.execution = head.execution;
  state.cut = std::move(head.full_cut);
  state.is_held = state.context->may_join;
  begin_epoch(state);
  state.hides_rows = node::value_or_end(ledger.erasures.hides_rows(), "ledger");
  state.rules =
      node::value_or_end(contracts::rules_in_force(state.context->executor.base(),
                                                   ledger_tables(ledger, ledger_failed)),
                         "contracts");
  if (const auto checked = state.runs.prepare(*state.rules); !checked)
    node::end_process(checked.error(), "contracts");
  state.context->in_force.begin(state.rules);
  read_horizon(state, ledger_tables(ledger, ledger_failed));
}

/// Whether this id has a receipt above the horizon (S42.1), in a stored or an unstored block.
/// `stored`: the receipts of the ledger, or a view of it.
bool was_executed(const actor_state& state, const auto& stored, const account_id& author,
                  const operation_id& id) {
  return state.ahead_ids.contains(author, id, state.id_horizon)
         || node::value_or_end(stored.height_of(id, author), "ledger") > state.id_horizon;
}

bool begins_checkpoint(const change& changed) {
  return !changed.before && changed.table == contracts::checkpoints::checkpoints_table;
}

/// Sends the result to the ledger writer. The next block is executed on top of it.
void commit_block(self_ptr self, consensus::deliver final_block, executed_block finished,
                  const std::vector<batch_ptr>& batches) {
  auto& state = self->state;
  const auto outcome = std::make_shared<const execution>(std::move(finished.result));
  auto commit = std::make_shared<storage::ledger_commit>();
  commit->block = std::move(final_block.block);
  commit->full_cut = final_block.full_cut;
  commit->finalization = std::move(final_block.finalization);
  if (final_block.proof)
    commit->handover = {state.rules->mesh().newest, std::move(*final_block.proof)};
  commit->result = outcome;
  commit->execution = execution_digest(*outcome);
  commit->indexes = std::move(finished.indexes);
  commit->id_horizon = state.id_horizon;
  commit->is_checkpoint = std::ranges::any_of(outcome->changes, begins_checkpoint);
  add_erasure_records(*commit, batches, *state.rules);
  // The id horizon moves only with a checkpoint (S42.1). If this block was fetched, the overlay
  // lacks it, and we read the old horizon. `learn_stored` then reads it again before anything
  // is executed.
  if (commit->is_checkpoint)
    read_horizon(state, ledger_tables(*state.context->ledger, ledger_failed));
  state.height = outcome->height;
  state.execution = commit->execution;
  state.cut = std::move(final_block.full_cut);
  state.ahead_ids.add(outcome, std::move(finished.ids));
  self->send(state.wired->core.ledger_writer, std::move(commit));
}

void execute(self_ptr self, const std::vector<batch_ptr>& batches) {
  auto& state = self->state;
  auto final_block = std::move(state.waiting.front());
  state.waiting.pop_front();
  executed_block executed;
  std::exception_ptr raised; // `with_view` would report it as an error of the disk
  const auto read = state.context->ledger->with_view([&](const storage::ledger_view& stored) {
    const view_tables below(stored, ledger_failed);
    const tables tables{state.ahead,
                        below,
                        [&](const account_id& author, const operation_id& id) {
                          return was_executed(state, stored, author, id);
                        },
                        state.runs,
                        state.rules,
                        /*purse=*/nullptr,
                        &*state.scheduler};
    try {
      executed =
          state.context->executor.execute(*final_block.block, batches, state.execution, tables);
    } catch (...) {
      raised = std::current_exception();
    }
  });
  if (raised) std::rethrow_exception(raised);
  if (!read) ledger_failed(read.error());
  if (executed.rules != state.rules) {
    state.rules = std::move(executed.rules);
    state.context->in_force.change(final_block.block->content.height, state.rules);
  }
  commit_block(self, std::move(final_block), std::move(executed), batches);
}

// --- blocks that cannot be executed here

/// False if arguments are missing, or if the block could read rows of which only the digest is
/// known.
///
/// Missing arguments do no harm if their operation is a copy of an executed one: it is skipped.
bool can_execute(const actor_state& state, const std::vector<batch_ptr>& batches) {
  if (state.fetched_unstored || state.hides_rows) return false;
  return std::all_of(batches.begin(), batches.end(), [&](const batch_ptr& each) {
    const auto& operations = each->content.operations;
    return each->erased == 0
           || std::all_of(
               operations.begin(), operations.end(), [&](const operation& operation) {
                 return !operation.erased
                        || was_executed(state, state.context->ledger->receipts,
                                        author_of(operation, each->content.lane), operation.id);
               });
  });
}

void ask(self_ptr self, const std::vector<question>& all) {
  auto& state = self->state;
  for (const auto& each : all)
    if (each.to)
      state.peers.send(self, *each.to, each.request);
    else
      for (const auto& voter : state.epoch->newest.voters)
        state.peers.send(self, voter.number, each.request);
}

/// Sets the timer for a retry. A timer cannot be cancelled, so it carries the height and the
/// progress of the fetch, and `retry` ignores it if either has changed.
void ask_later(self_ptr self) {
  self->delayed_send(self, fetch_retry, retry_atom::value, self->state.fetch->height(),
                     self->state.fetch_steps);
}

void begin_fetch(self_ptr self, block_height height) {
  auto& state = self->state;
  spdlog::debug("height {}: arguments were erased; fetching the result from peers", height);
  if (const auto only = only_witness_of(state, height); only != state.only_witness)
    choose_witnesses(state, only);
  // While a row is hidden, the blocks that wait behind this one must probably be fetched, too.
  const auto last_height = state.hides_rows ? state.height + state.waiting.size() : height;
  ask(self, state.fetch->begin(height, last_height));
  ask_later(self);
}

/// Commits a fetched result in place of executing the next block. `execution` comes from the
/// witnesses that `choose_witnesses` requires.
void take_over(self_ptr self, execution execution) {
  auto& state = self->state;
  auto final_block = std::move(state.waiting.front());
  state.waiting.pop_front();
  if (const auto checked = may_follow(execution, final_block.block->id, state.execution);
      !checked)
    node::end_process(checked.error(), "executor");
  auto [rules, indexes] = consequences_of(execution, *state.context, state.rules, state.runs);
  if (rules != state.rules) {
    state.rules = std::move(rules);
    if (const auto checked = state.runs.prepare(*state.rules); !checked)
      node::end_process(checked.error(), "contracts");
    state.context->in_force.change(execution.height, state.rules);
  }
  state.fetched_unstored = true;
  state.scheduler.reset();
  const auto batches = gather(state, final_block);
  executed_block fetched{std::move(execution), std::move(indexes), state.rules};
  for (const auto& each : fetched.result.receipts)
    fetched.ids.add(each);
  commit_block(self, std::move(final_block), std::move(fetched), batches);
}

/// Executes the next block, or begins to fetch its result. False if the block after it has to
/// wait.
bool execute_next(self_ptr self) {
  auto& state = self->state;
  const auto& next = state.waiting.front();
  const auto batches = gather(state, next);
  if (can_execute(state, batches) && !scheduler_of(state).has_erased()) {
    state.fetch->clear();
    execute(self, batches);
    self->counts()->step();
    return true;
  }
  // A fetched result is applied to the ledger alone, without the overlay. So all earlier blocks
  // must be stored first; `learn_stored` then tries again.
  if (state.stored != state.height) return false;
  begin_fetch(self, state.height + 1);
  // The result may have been fetched in advance.
  if (auto found = state.fetch->found()) take_over(self, std::move(*found));
  return false;
}

void execute_waiting(self_ptr self) {
  auto& state = self->state;
  while (!state.waiting.empty() && !state.is_held && !state.fetch->under_way()
         && state.ahead.blocks() < node::max_unstored_blocks
         && state.ahead.size_bytes() < ahead_bytes
         && state.ahead.gone_entries() < ahead_gone_entries)
    if (!execute_next(self)) return;
}

void learn_stored(self_ptr self, block_height height) {
  auto& state = self->state;
  state.ahead.stored(height);
  state.ahead_ids.stored(height);
  state.stored = height;
  if (state.fetched_unstored && state.stored == state.height) {
    state.fetched_unstored = false;
    state.hides_rows =
        node::value_or_end(state.context->ledger->erasures.hides_rows(), "ledger");
    read_horizon(state, ledger_tables(*state.context->ledger, ledger_failed));
  }
  execute_waiting(self);
}

// --- peers

/// One request at a time, so that blocks which arrive meanwhile are executed first.
void serve(self_ptr self) {
  auto& state = self->state;
  const auto clock_us = [] { return node::now().monotonic_ms * 1000; };
  if (const auto next = state.requests.next(clock_us())) {
    const auto began_us = node::processor_us();
    const auto& [peer, request] = *next;
    if (auto answer = state.reader.read(*state.context->ledger, request))
      state.peers.send(self, peer, std::move(*answer));
    else
      node::serve_from_archive(self, peer, request, answer.error());
    state.requests.spent(node::processor_us() - began_us, clock_us());
  }
  const auto wait_us = state.requests.wait_us(clock_us());
  if (!wait_us || state.serves_later) return;
  state.serves_later = true;
  self->delayed_send(self, std::chrono::microseconds(*wait_us), serve_atom::value);
}

void take_answer(self_ptr self, node_index sender, const fetched_execution& answer) {
  auto& state = self->state;
  // Only voters count as witnesses, because any number of observers can be faulty. If there is
  // a single witness, only that one counts.
  if (!state.epoch->newest.find(sender) || sender != state.only_witness.value_or(sender))
    return;
  const auto questions = state.fetch->take(sender, answer);
  ask(self, questions);
  // The fetch that we wait for has sent a new request, so its timer starts again.
  if (!questions.empty() && answer.height == state.fetch->height()) {
    ++state.fetch_steps;
    ask_later(self);
  }
  if (auto found = state.fetch->found()) {
    take_over(self, std::move(*found));
    execute_waiting(self);
  }
}

void take_frame(self_ptr self, node_index sender, const shared_frame& frame) {
  static const auto answer_kind = wire_message(fetched_execution()).index();
  auto& state = self->state;
  if (!state.wired) return;
  // Do not decode answers that were not requested.
  if (!state.fetch->expects_answers() && !frame->empty() && frame->front() == answer_kind)
    return;
  state.peers.dispatch(self, sender, frame);
}

void retry(self_ptr self, block_height height, std::uint64_t step) {
  auto& state = self->state;
  if (state.fetch->height() != height || state.fetch_steps != step) return;
  ask(self, state.fetch->retry());
  ask_later(self);
}

caf::behavior behaviour(self_ptr self, node::context_ptr context) {
  self->state.context = std::move(context);
  node::prepare_for_wiring(self);
  return {
      [=](node::wired_atom, const node::wiring_ptr& wired) {
        auto& state = self->state;
        const bool is_first_wiring = !state.wired;
        state.wired = wired;
        if (is_first_wiring) begin(state);
      },
      [=](node::execute_atom) {
        if (!self->state.is_held) return;
        self->state.is_held = false;
        begin_epoch(self->state);
        execute_waiting(self);
      },
      [=](consensus::deliver& delivery) {
        auto& state = self->state;
        TALLYMESH_INVARIANT(delivery.block->content.height
                            == state.height + state.waiting.size() + 1);
        state.waiting.push_back(std::move(delivery));
        execute_waiting(self);
      },
      [=](node::epoch_atom) { begin_epoch(self->state); },
      [=](node::stored_atom, block_height height) { learn_stored(self, height); },
      [=](frame_atom, node_index sender, const shared_frame& frame) {
        take_frame(self, sender, frame);
      },
      [=](const fetch_execution& request, node::epoch_number) {
        if (const auto peer = self->state.peers.current_peer(self)) {
          self->state.requests.ask(*peer, request);
          serve(self);
        }
      },
      [=](const fetched_execution& answer, node::epoch_number) {
        if (const auto peer = self->state.peers.current_peer(self))
          take_answer(self, *peer, answer);
      },
      [=](node::archive_answer& answer) {
        self->state.peers.send(self, answer.peer, std::move(answer.content));
      },
      [=](up_atom, node_index peer, const caf::actor& handle) {
        self->state.peers.up(peer, handle);
      },
      [=](down_atom, node_index peer) {
        self->state.peers.down(peer);
        self->state.requests.forget(peer);
      },
      [=](retry_atom, block_height height, std::uint64_t step) { retry(self, height, step); },
      [=](serve_atom) {
        self->state.serves_later = false;
        serve(self);
      },
  };
}

} // namespace

caf::actor spawn_contract_executor(caf::actor_system& system, node::context_ptr context) {
  return system.spawn<caf::detached>(behaviour, std::move(context));
}

} // namespace tallymesh::contract_executor
