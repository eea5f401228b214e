#include "tools/sync/sources/stream_sender.hpp"

#include "tools/sync/operation_text.hpp"
#include "tools/sync/sources/changes.hpp"

namespace tallymesh::tally::sync {

namespace {

using streaming::logged_change;

/// The step that moves the position of `stream` on the chain. `from`: empty if the stream has
/// no position yet.
step position_step(const std::string& stream, const std::string& from, const std::string& to) {
  value_map arguments{{"stream", stream}, {"to", to}};
  if (!from.empty()) put(arguments, "from", from);
  return {entry_action::call, "distribution.move_position", std::move(arguments)};
}

bool is_done(const sending::receipt& receipt) {
  return receipt.result == sending::receipt::outcome::done;
}

} // namespace

stream_sender::stream_sender(const plan& planned, local_database& local, chain_view& chain,
                             held_store& held, change_source& log,
                             const stream_options& options, const load_progress& progress)
    : plan_(planned), local_(local), chain_(chain), held_(held), log_(log), options_(options),
      progress_(progress), links_(links_in(planned)) {}

/// L6: the digest in the position says what the last process has left in tally_held. If it is
/// the staged one, that operation was executed, and its rows are kept. If it is the stored one,
/// any staged rows are dropped. If it is neither, the held rows are lost, and the source must
/// find them again.
result<void> stream_sender::open() {
  // The room that the step for the position of one stream needs in an operation.
  constexpr std::size_t move_bytes = 300;
  TALLYMESH_TRY(node_, options_.connect());
  TALLYMESH_TRY(const auto height, head_height(chain_.node, /*is_latest=*/true));
  TALLYMESH_TRY(const auto position, position_on_chain(chain_, plan_.log.slot, height));
  TALLYMESH_TRY(on_chain_, positions_on_chain(chain_, height));
  position_ = position.value_or(stream_position{.held_digest = nothing_held});
  TALLYMESH_TRY(const auto stored, held_.read_header());
  const auto& digest = position_.held_digest;
  const bool is_ours = stored.digest == digest || stored.staged_digest == digest;
  if (!is_ours) TALLYMESH_CHECK(held_.start_over(digest != nothing_held));
  if (is_ours && stored.digest != digest) TALLYMESH_CHECK(held_.keep_staged(height));
  const auto suspect_all = [&]() -> result<void> {
    for (const auto& binding : plan_.tables)
      if (binding.sends_by_log)
        TALLYMESH_CHECK(
            held_.suspect(binding.settings.local,
                          "the state is older than the last time that a table was unverified",
                          position_.suspected_ms));
    return {};
  };
  if (stored.suspected_ms < position_.suspected_ms)
    TALLYMESH_CHECK(local_.ours().transaction(suspect_all));
  // The chain can have the first parts of a transaction. If that is of the log, the source goes
  // on within it. If it is a repair, its group has the id, and the next repair ends it.
  TALLYMESH_TRY(const auto repairs,
                held_.look_up({{streaming::open_table, position_.open_id}}));

  change_source::start known_start{.on_chain = on_chain_,
                                   .is_in_transaction =
                                       !position_.open_id.empty() && repairs.empty(),
                                   .has_lost_rows = !is_ours && digest != nothing_held};
  if (position) known_start.on_chain[streaming::main_stream] = position_.of_source;
  if (known_start.has_lost_rows) {
    auto earlier = positions_on_chain(chain_, position_.held_since);
    if (!earlier && !needs_archive(earlier.error())) return earlier.error();
    if (earlier) known_start.before_lost_rows = std::move(*earlier);
    known_start.lost_since = position_.held_since;
  }
  TALLYMESH_TRY(const auto streams, log_.open(known_start));
  // This moves the position, so it comes after `log_.open`, which refuses a database that must
  // not send (L3).
  if (stored.digest == digest && !stored.staged_digest.empty())
    TALLYMESH_CHECK(drop_staged_rows_for_good());

  // Each stream but the main one can add a step to an operation (`write_round`), so the
  // streamer must leave room for these.
  auto limits = options_.limits;
  limits.max_changes -= streams - 1;
  limits.max_bytes -= move_bytes * (streams - 1);
  TALLYMESH_TRY(const auto state, local_.state());
  machine_.emplace(limits, known_start.is_in_transaction ? position_.open_id : "",
                   state.sender_deletes);
  return refresh_held_rows();
}

/// Rows are staged, and the chain does not have their operation. But it can still be on its way
/// from the earlier process. If it were executed after we had dropped the rows, they would be
/// lost. So we first move the position with an empty operation, which makes the other one fail.
result<void> stream_sender::drop_staged_rows_for_good() {
  if (position_.operations > 0) {
    write_round({{.open_id = position_.open_id}}, {});
    submit();
    TALLYMESH_TRY(const auto responses, responses_.get());
    if (const auto receipt = receipt_in(responses.at(0)); !is_done(receipt))
      return make_error(errc::expired,
                        "the position in the log is in doubt: " + receipt.detail);
    position_ = targets_.front().first;
    lines_.clear();
  }
  return held_.drop_staged();
}

result<void> stream_sender::refresh_held_rows() {
  // While rows are staged, tally_held is not settled. `end_round` updates `has_held_rows_` once
  // it has kept or dropped them.
  if (has_staged_) return {};
  TALLYMESH_TRY(has_held_rows_, held_.has_rows());
  // The streamer takes new erasures only between rounds.
  if (!lines_.empty()) return {};
  TALLYMESH_CHECK(watch_erasures());
  TALLYMESH_TRY(
      const auto open,
      erased_rows(plan_, local_, chain_).read(local_.ours().sql().fill("is_open_erasure")));
  std::set<std::uint64_t> orders;
  for (const auto& row : open) {
    orders.insert(row.number);
    if (has_held_rows_) TALLYMESH_CHECK(held_.purge(row, chain_));
  }
  machine_->watched().keep_only(orders);
  return {};
}

// --- Erasures (L7)

/// Gives the streamer the rows of new orders, under the keys that they have after the held
/// changes. No round may be on its way.
result<void> stream_sender::watch_erasures() {
  erased_rows orders(plan_, local_, chain_);
  TALLYMESH_CHECK(orders.read_new_orders());
  TALLYMESH_TRY(auto rows, orders.read(local_.ours().sql().fill("is_erasure_after",
                                                                {{"number", last_watched_}})));
  streaming::erasure_watch watch;
  for (auto& row : rows) {
    last_watched_ = row.number;
    const auto* binding = plan_.of_local(row.local_table);
    if (binding == nullptr || row.key.hex.empty() || !binding->is_logged(row.local_key))
      continue;
    TALLYMESH_TRY(const auto on_chain, orders.locate(row, *binding));
    TALLYMESH_TRY(const auto held, held_.follow(row, on_chain));
    const auto where = held.where.value_or(on_chain);
    if (where == whereabouts::elsewhere || where == whereabouts::deleted) continue;
    if (held.where == whereabouts::deleted_since) // see `note_erased_values`
      TALLYMESH_CHECK(orders.set_stage({row.number}, erasure_stage::deleted));
    watch.add(row.local_key,
              {row.number, row.key, present_names(*binding->declared, row.scope.fields),
               [row, binding](const value_map& values) {
                 return !row.erased_values(*binding, values).empty();
               },
               where == whereabouts::here && row.stage != erasure_stage::deleted});
  }
  machine_->watch(std::move(watch));
  return {};
}

result<void> stream_sender::watch_erasures_anew() {
  TALLYMESH_CHECK(note_erased_values());
  machine_->watched() = {};
  last_watched_ = 0;
  return watch_erasures();
}

result<row_trail> stream_sender::follow(erased_row& row, whereabouts where) {
  // The changes of the open round can have moved the row, and have no outcome yet.
  if (has_staged_ || !lines_.empty()) return row_trail{row_trail::finding::unsettled};
  if (row.number > last_watched_) TALLYMESH_CHECK(watch_erasures());
  const auto* binding = plan_.of_local(row.local_table);
  if (binding == nullptr || !binding->sends_by_log) return row_trail();
  TALLYMESH_CHECK(held_.purge(row, chain_));
  TALLYMESH_TRY(auto trail, held_.follow(row, where));
  const auto* watched = machine_->watched().find(row.number);
  trail.has_values =
      watched != nullptr ? watched->has_values : trail.where == whereabouts::here;
  return trail;
}

/// Stores what the watch has seen of erased rows. That a row is missing does not prove that the
/// application has erased it, because it can have got another key. Only the change in the log
/// proves that, and the chain does not show this change. So we must store it before the
/// position passes it, after which we never read it again.
result<void> stream_sender::note_erased_values() {
  for (const auto& [order, has_values] : machine_->watched().take_news()) {
    const auto stage = has_values ? erasure_stage::open : erasure_stage::deleted;
    TALLYMESH_CHECK(erased_rows(plan_, local_, chain_).set_stage({order}, stage));
  }
  return {};
}

/// R4.7: the chain has refused values for anonymised fields, so the application has filled
/// these in again, and the order must erase them again. The chain also refuses a placeholder,
/// but that needs no erasure.
result<void> stream_sender::reopen_erasures(const std::map<row_key, value_map>& refused) {
  for (const auto& [key, values] : refused)
    for (const auto& [name, content] : values)
      if (const auto* shared = plan_.sender_of(key.table)->column_of(name);
          shared != nullptr && !shared->is_blank(content))
        TALLYMESH_CHECK(erased_rows(plan_, local_, chain_).reopen(key));
  return {};
}

// --- Transactions come in

result<void> stream_sender::add(logged_change change) {
  const auto& limits = options_.limits;
  change.number = incoming_count_++;
  incoming_bytes_ += change.size_bytes;
  // A segment is about half of a round. It never ends before an attached change, which must
  // stay in the operation of the change before it.
  const bool is_segment = incoming_.size() >= limits.max_operations * limits.max_changes / 2
                          || incoming_bytes_ >= limits.max_operations * limits.max_bytes / 2;
  if (is_segment && !change.is_attached && !incoming_.empty()) TALLYMESH_CHECK(spill());
  incoming_.push_back(std::move(change));
  return {};
}

result<void> stream_sender::spill() {
  if (!growing_) {
    TALLYMESH_TRY(auto file, spool::create(options_.spool_folder));
    growing_ = large_transaction{std::move(file)};
  }
  for (const auto& change : incoming_)
    growing_->all.add(change);
  growing_->count = incoming_count_;
  incoming_bytes_ = 0;
  return growing_->changes.append(std::exchange(incoming_, {}));
}

result<void> stream_sender::commit(streaming::transaction end) {
  TALLYMESH_INVARIANT(!large_);
  if (growing_) {
    TALLYMESH_CHECK(spill());
    large_ = std::exchange(growing_, std::nullopt);
    large_->end = std::move(end);
  } else {
    end.changes = std::exchange(incoming_, {});
    machine_->add(std::move(end));
  }
  incoming_bytes_ = incoming_count_ = 0;
  return {};
}

std::uint64_t stream_sender::queued_changes() const {
  return incoming_count_ + machine_->queued_changes() + (large_ ? large_->count : 0);
}

// --- What is held

result<streaming::holder> stream_sender::holder_for(const std::set<row_key>& keys,
                                                    bool is_repair) {
  TALLYMESH_TRY(auto stored_rows, held_.look_up(keys, is_repair));
  TALLYMESH_TRY(const auto stored, held_.read_header());
  suspected_ms_ = stored.suspected_ms;
  return streaming::holder(std::move(stored_rows), stored.last_number, links_);
}

result<streaming::holder> stream_sender::holder_for(std::span<const logged_change> changes,
                                                    bool is_repair) {
  std::set<row_key> keys;
  for (const auto& change : changes)
    streaming::add_keys_of(change, links_, keys);
  return holder_for(keys, is_repair);
}

result<std::set<std::string>>
stream_sender::emptied_by(const std::map<std::string, std::uint64_t>& losses) {
  std::set<std::string> emptied;
  for (const auto& [table, lost] : losses) {
    TALLYMESH_TRY(const bool is_empty, log_.is_emptied(*plan_.sender_of(table), lost));
    if (is_empty) emptied.insert(table);
  }
  return emptied;
}

/// Stages the update of `held`, for the last of the next `operations`. Returns its digest.
result<std::string> stream_sender::stage(const streaming::holder& held,
                                         std::size_t operations) {
  const auto update = held.update();
  // What is held can be due for a repair at once. We ask for that only if nothing was held
  // before, and not for a repair's own rows. A busy row could otherwise cause one repair after
  // the other. Later groups are found by the maintenance, every few seconds.
  wishes_repair_ = wishes_repair_ || (update.released.empty() && !has_held_rows_);
  TALLYMESH_TRY(staged_at_, head_height(chain_.node, /*is_latest=*/false));
  has_staged_ = true;
  return held_.stage(update, position_.operations + operations, staged_at_);
}

// --- A large transaction is read from its file up to three times: to find out whether it must
// wait, to send it, and to hold it.

result<bool> stream_sender::must_wait(large_transaction& large) {
  const bool is_repair = large.end.is_repair();
  // `doubles_a_key` needs all changes in memory. So here the mere possibility is enough to
  // wait.
  bool waits = large.all.has_cause || large.all.may_double_keys;
  TALLYMESH_CHECK(large.changes.rewind());
  while (!waits && has_held_rows_ && !is_repair && large.changes.has_more()) {
    TALLYMESH_TRY(const auto segment, large.changes.next_segment());
    TALLYMESH_TRY(const auto held, holder_for(segment, /*is_repair=*/false));
    waits = held.blocks(segment);
  }
  // The delete limiter judges a waiting transaction of the log later, in its repair. If the
  // chain has parts of the transaction, it was judged before the first one.
  if ((waits && !is_repair) || !machine_->open_id().empty()) return waits;
  TALLYMESH_TRY(const auto empty_tables, emptied_by(large.all.large_losses()));
  large.paused_tables = machine_->tables_to_pause(large.all, large.end.time_ms, empty_tables);
  return waits || !large.paused_tables.empty();
}

result<void> stream_sender::advance(large_transaction& large) {
  using enum large_transaction::phase;
  using extent = streaming::transaction::extent;
  if (large.state == unjudged) {
    if (!machine_->is_drained()) return {};
    TALLYMESH_TRY(const bool waits, must_wait(large));
    large.state = waits ? holding : sending;
    TALLYMESH_CHECK(large.changes.rewind());
  }
  if (large.state == holding) return hold(large);
  while (large.changes.has_more() && !machine_->has_enough(1)) {
    auto segment = large.end;
    TALLYMESH_TRY(segment.changes, large.changes.next_segment());
    segment.size = large.changes.has_more() ? extent::segment : extent::last_segment;
    // The position of the commit goes only with the last segment.
    if (large.changes.has_more()) segment.reached.clear();
    large.count -= segment.changes.size();
    machine_->add_segment(std::move(segment), large.all);
  }
  return {};
}

/// Stages all changes of the transaction as held, segment by segment, and writes the one
/// operation that moves the position past it.
result<void> stream_sender::hold(large_transaction& large) {
  const auto& end = large.end;
  streaming::holder::context context{end.is_repair(), large.paused_tables,
                                     large.refused ? large.refused->sent : 0};
  streaming::operation passing;
  std::string digest;
  TALLYMESH_CHECK(large.changes.rewind());
  while (large.changes.has_more()) {
    TALLYMESH_TRY(auto segment, large.changes.next_segment());
    // L7: these changes come from the file and not from the streamer, so we must mark those of
    // erased rows ourselves.
    if (!end.is_repair()) machine_->watched().screen(segment);
    for (auto& change : segment) {
      // The file has the refused change as it was read, so it lacks the cause of the refusal.
      if (large.refused && change.number == large.refused->cause.number)
        change = large.refused->cause;
      // The changes before `sent` are on the chain, and have moved their positions already.
      if (change.number >= context.sent) streaming::advance(passing.reached, change.reached);
    }
    TALLYMESH_TRY(auto held, holder_for(segment, end.is_repair()));
    held.hold(context, segment);
    if (!large.changes.has_more()) held.end(context, end, machine_->open_id());
    TALLYMESH_TRY(digest, stage(held, 1));
    if (progress_.report && !progress_.report({}, segment.back().number, 0))
      return make_error(errc::expired, "stopped by a signal");
  }
  streaming::advance(passing.reached, end.reached);
  write_round({passing}, digest);
  return {};
}

// --- Rounds

result<void> stream_sender::plan_round() {
  if (!is_drained() && erased_rows(plan_, local_, chain_).can_concern_sender())
    TALLYMESH_CHECK(watch_erasures());
  if (large_) TALLYMESH_CHECK(advance(*large_));
  TALLYMESH_CHECK(note_erased_values());
  if (!lines_.empty() || machine_->is_drained()) return {};
  TALLYMESH_TRY(auto held, holder_for(has_held_rows_ ? machine_->keys_to_look_up(links_)
                                                     : std::set<row_key>(),
                                      /*is_repair=*/false));
  TALLYMESH_TRY(const auto empty_tables, emptied_by(machine_->large_losses()));
  const auto round = machine_->next_round(held, empty_tables, client::new_operation_id());
  TALLYMESH_TRY(const auto digest,
                held.has_update() ? stage(held, round.size()) : std::string());
  write_round(round, digest);
  return {};
}

/// L1: writes the operations as lines for the gateway. The first step of each moves the
/// position from where the operation before it has left it, so after one failure all later ones
/// fail too. The positions of other streams and the end marks follow the rows. `digest`: of the
/// held rows after the last operation; empty if they stay.
void stream_sender::write_round(const std::vector<streaming::operation>& round,
                                const std::string& digest) {
  auto position = position_;
  auto streams = on_chain_;
  targets_.clear();
  for (const auto& operation : round) {
    const auto from = position.operations > 0 ? position.to_text() : "";
    ++position.operations;
    position.open_id = operation.open_id;
    position.suspected_ms = std::max(position.suspected_ms, suspected_ms_);
    if (&operation == &round.back() && !digest.empty()) {
      // These are the first held rows. If they get lost, they are looked for from this height
      // (L6).
      if (position.held_digest == nothing_held) position.held_since = staged_at_;
      position.held_digest = digest;
    }
    std::vector<step> calls;
    for (const auto& [stream, to] : operation.reached)
      if (stream == streaming::main_stream) {
        position.of_source = to;
      } else {
        calls.push_back(position_step(stream, streams[stream], to));
        streams[stream] = to;
      }
    for (const auto& id : operation.ends)
      calls.push_back(
          {entry_action::call, "distribution.end_transaction", value_map{{"id", id}}});
    const auto move = position_step(plan_.log.slot, from, position.to_text());
    auto transactions = operation.transactions;
    if (transactions.empty()) transactions.emplace_back();
    transactions.front().insert(transactions.front().begin(), &move);
    for (const auto& call : calls)
      transactions.back().push_back(&call);
    lines_ += ordered_text(client::new_operation_id(), transactions, operation.part_of);
    targets_.emplace_back(position, operation.reached);
  }
}

void stream_sender::submit() {
  responses_ = std::async(options_.launch, [this] {
    return submit_lines(*node_, lines_, targets_.size(),
                        {{"wait", "finalized"}, {"timeout_ms", 5000}});
  });
}

result<bool> stream_sender::begin_round() {
  if (lines_.empty()) TALLYMESH_CHECK(plan_round());
  if (!lines_.empty()) submit();
  return !lines_.empty();
}

result<std::string> stream_sender::end_round() {
  using phase = large_transaction::phase;
  if (!is_sending()) {
    // Nothing has moved, but the source needs this call anyway. For example, the reader of a
    // log sends its regular reports to the server there.
    TALLYMESH_CHECK(log_.confirm({}));
    return std::string();
  }
  TALLYMESH_TRY(const auto responses, responses_.get());
  std::vector<sending::receipt> receipts;
  for (const auto& response : responses)
    receipts.push_back(receipt_in(response));
  const auto failed = std::ranges::find_if_not(receipts, is_done);
  // The operation can still be executed, so `lines_` stays, and `begin_round` sends it again.
  if (failed != receipts.end() && failed->result == sending::receipt::outcome::unknown) {
    TALLYMESH_CHECK(log_.confirm({}));
    return failed->detail;
  }
  lines_.clear();

  const auto deletes = machine_->deletes();
  // The one operation that passes a large held transaction is ours, and not the streamer's.
  streaming::streamer::round_outcome outcome{.done = 1};
  if (!large_ || large_->state != phase::holding) {
    TALLYMESH_TRY(outcome, machine_->finish_round(receipts));
  } else if (failed != receipts.end()) {
    return make_error(errc::expired,
                      "the position in the log has not moved: " + failed->detail);
  } else {
    machine_->forget_open_id();
    large_.reset();
  }
  if (outcome.refused) {
    large_->state = phase::holding;
    large_->refused = std::move(outcome.refused);
  } else if (large_ && large_->state == phase::sending && !large_->changes.has_more()
             && machine_->is_drained()) {
    large_.reset();
  }

  streaming::positions moved;
  for (const auto& [position, reached] : std::span(targets_).first(outcome.done)) {
    position_ = position;
    streaming::advance(moved, reached);
  }
  streaming::advance(on_chain_, moved);
  if (has_staged_) {
    has_staged_ = false;
    // The staged rows belong to the last operation, which is done only if all are.
    TALLYMESH_CHECK(failed == receipts.end() ? held_.keep_staged(receipts.back().height)
                                             : held_.drop_staged());
    TALLYMESH_TRY(has_held_rows_, held_.has_rows());
  }
  if (machine_->deletes() != deletes)
    TALLYMESH_CHECK(
        local_.set_state({{state_key::sender_deletes, machine_->deletes().to_text()}}));
  TALLYMESH_CHECK(reopen_erasures(outcome.anonymised));
  TALLYMESH_CHECK(log_.confirm(moved));
  return outcome.delay;
}

} // namespace tallymesh::tally::sync
