#include "tools/sync/machines/streaming/streamer.hpp"

#include "messages/base/digest.hpp"

namespace tallymesh::tally::sync::streaming {

namespace {

using outcome = sending::receipt::outcome;

/// Whether the refusal is caused by a row, although it names no step. The gateway rejects such
/// rows before the operation is executed. We find the row by halving the operation.
bool concerns_one_row(const sending::receipt& receipt) {
  constexpr std::string_view reasons[] = {"wrong_type", "out_of_range", "missing_field",
                                          "key_too_long"};
  return receipt.result == outcome::too_large
         || std::ranges::count(reasons, receipt.reason) > 0;
}

summary summary_of(std::span<const logged_change> changes) {
  summary all;
  for (const auto& change : changes)
    all.add(change);
  return all;
}

/// R6.5. With a deferred key, a transaction can put a second row under a key before the first
/// one leaves it. Sent in that order, the store would overwrite the first row, and the delete
/// would then remove the second. Returns whether these changes can be such a case. The
/// transaction is then held, and a repair sends its net effect.
bool doubles_a_key(std::span<const logged_change> changes) {
  std::set<row_key> taken;
  return std::ranges::any_of(changes, [&](const logged_change& change) {
    const bool leaves = change.is_delete() || !change.old_key.empty();
    if (leaves && !change.old_image.empty() && taken.contains(change.former_key())) return true;
    if (change.is_insert || !change.old_key.empty()) taken.insert(change.key);
    return false;
  });
}

std::set<std::string> paused_by(const delete_limiter& deletes, table_changes tables,
                                std::uint64_t max_deletes, std::uint64_t time_ms,
                                const std::set<std::string>& empty_tables) {
  for (auto& [name, change] : tables)
    change.leaves_empty = empty_tables.contains(name);
  return deletes.tables_to_pause(tables, max_deletes, time_ms);
}

} // namespace

void summary::add(const logged_change& change) {
  const bool is_rekey = !change.old_key.empty();
  may_double_keys = may_double_keys
                    || ((change.is_delete() || is_rekey) && !change.old_image.empty()
                        && with_new_keys.contains(change.table));
  if (change.is_insert || is_rekey) with_new_keys.insert(change.table);
  if (change.is_erased() || change.treatment == treatment::skip
      || change.treatment == treatment::give_up)
    return;
  has_cause = has_cause || change.problem || change.treatment != treatment::send;
  if (change.table->is_cleaned) return;
  if (change.is_insert) ++tables[change.key.table].added;
  if (change.is_delete() && !change.is_confirmed) ++tables[change.key.table].removed;
}

std::map<std::string, std::uint64_t> summary::large_losses() const {
  std::map<std::string, std::uint64_t> losses;
  for (const auto& [name, change] : tables)
    if (change.lost() >= min_emptying_deletes) losses[name] = change.lost();
  return losses;
}

// --- The queue

void streamer::push(transaction added, summary all) {
  auto& last = queue_.emplace_back(queued{std::move(added), std::move(all)});
  last.count = last.changes.size();
  for (const auto& change : last.changes)
    last.size_bytes += change.size_bytes;
  queued_changes_ += last.count;
  queued_bytes_ += last.size_bytes;
}

/// The queued changes were screened before these rows were known, so they are screened now.
void streamer::watch(erasure_watch rows) {
  TALLYMESH_INVARIANT(sent_.empty());
  for (auto& next : queue_)
    if (!next.is_repair()) rows.screen(std::span(next.changes).subspan(next.sent));
  watched_.merge(std::move(rows));
}

void streamer::add(transaction whole) {
  if (!whole.is_repair()) watched_.screen(whole.changes);
  auto all = summary_of(whole.changes);
  all.has_cause = all.has_cause || (all.may_double_keys && doubles_a_key(whole.changes));
  push(std::move(whole), std::move(all));
}

void streamer::add_segment(transaction segment, const summary& all) {
  if (!segment.is_repair()) watched_.screen(segment.changes);
  if (segment.size == transaction::extent::last_segment)
    std::ranges::move(std::exchange(postponed_, {}), std::back_inserter(segment.changes));
  push(std::move(segment), all);
}

bool streamer::has_enough(std::size_t rounds) const {
  const auto operations = rounds * options_.max_operations;
  // Transactions without changes count too, or they could fill the queue without a limit.
  return std::max(queued_changes_, queue_.size()) >= operations * options_.max_changes
         || queued_bytes_ >= operations * options_.max_bytes;
}

std::set<std::string>
streamer::tables_to_pause(const summary& all, std::uint64_t time_ms,
                          const std::set<std::string>& empty_tables) const {
  return paused_by(deletes_, all.tables, options_.max_deletes, time_ms, empty_tables);
}

std::map<std::string, std::uint64_t> streamer::large_losses() const {
  if (queue_.empty() || queue_.front().size != transaction::extent::whole) return {};
  return queue_.front().all.large_losses();
}

/// Looks only a few operations ahead. A round ends with the first operation that holds
/// something, so the keys of the whole queue would mostly be read in vain.
std::set<row_key> streamer::keys_to_look_up(const link_reader& links) {
  std::set<row_key> keys;
  std::size_t count = 0;
  for (window_ = 0; window_ < queue_.size() && count < 4 * options_.max_changes; ++window_) {
    const auto& next = queue_[window_];
    if (next.is_repair()) continue;
    count += next.changes.size();
    for (const auto& change : next.changes)
      add_keys_of(change, links, keys);
  }
  return keys;
}

// --- Rounds

/// Plans one round: it walks along the queue, and cuts one operation at a time. It leaves the
/// queue as it is, and notes in an `extent` what each operation would change.
class streamer::cutter {
public:
  cutter(streamer& owner, holder& held, const std::set<std::string>& empty_tables,
         const std::string& seed)
      : owner_(owner), held_(held), empty_tables_(empty_tables), seed_(seed),
        end_(std::min(owner.queue_.size(), std::exchange(owner.window_, SIZE_MAX))),
        sent_(end_ == 0 ? 0 : owner.queue_.front().sent), open_id_(owner.open_id_),
        deletes_(owner.deletes_) {}

  bool has_more() const { return may_take_next() && !held_.has_update(); }

  operation cut() {
    operation_ = {};
    extent_ = {};
    changes_ = size_bytes_ = 0;
    while (may_take_next() && take(owner_.queue_[next_])) {
    }
    extent_.sent = sent_;
    extent_.is_part = !operation_.part_of.empty();
    extent_.open_id = operation_.open_id = open_id_;
    extent_.deletes = deletes_;
    owner_.sent_.push_back(std::move(extent_));
    return std::move(operation_);
  }

private:
  /// To judge a transaction that loses many rows, the delete limiter must know whether it
  /// empties a table. The owner finds that out only for the first transaction of a round, so
  /// such a one waits until it is the first.
  bool may_take_next() const {
    if (next_ == end_) return false;
    const auto& next = owner_.queue_[next_];
    return next_ == 0 || next.size != transaction::extent::whole
           || next.all.large_losses().empty();
  }

  /// Puts as much of the transaction into the operation as fits, or holds it. Returns whether
  /// the operation can have further transactions. A part of a large one has an operation to
  /// itself.
  bool take(queued& next) {
    const auto count = fitting_changes(next);
    const bool completes =
        sent_ + count == next.changes.size() && next.size != transaction::extent::segment;
    const bool is_part = !completes || !open_id_.empty() || !next.open_ids.empty();
    // The operation has transactions already, so this one joins only if it fits as a whole.
    if (extent_.transactions > 0 && (is_part || !fits(next))) return false;
    // A transaction is judged once in a round, before its first unsent change. The owner has
    // judged one that comes in segments.
    if (next.size == transaction::extent::whole && sent_ == next.sent && holds_whole(next))
      return true;
    send(next, count);
    if (is_part) mark_part(next, completes);
    if (completes) {
      deletes_.record(next.all.tables, next.time_ms);
      if (next.is_repair()) held_.release(next.released_group);
    }
    if (sent_ == next.changes.size()) leave(next);
    return !is_part;
  }

  bool fits(const queued& whole) const {
    return changes_ + whole.count <= owner_.max_changes_
           && size_bytes_ + whole.size_bytes <= owner_.options_.max_bytes;
  }

  /// How many of the unsent changes fit into an empty operation. At least one, unless none is
  /// left. It cuts before a change that is attached only if there is no other place.
  std::size_t fitting_changes(const queued& next) const {
    const auto rest = std::span(next.changes).subspan(sent_);
    std::size_t count = 0;
    for (std::size_t size = 0; count < std::min(rest.size(), owner_.max_changes_); ++count) {
      size += rest[count].size_bytes;
      if (size > owner_.options_.max_bytes && count > 0) break;
    }
    auto cut = count;
    while (cut > 0 && cut < rest.size() && rest[cut].is_attached)
      --cut;
    return cut > 0 ? cut : count;
  }

  /// L4: holds the transaction if it has a cause of its own, depends on a held one, or is
  /// paused by the delete limiter. Returns whether it is held. The delete limiter is not asked
  /// again once parts are on the chain, because it has judged the transaction before the first
  /// one.
  bool holds_whole(const queued& whole) {
    const bool has_begun = !open_id_.empty();
    const bool waits =
        whole.all.has_cause || (!whole.is_repair() && held_.blocks(whole.changes));
    // A repair replaces its whole group, so it holds all its changes again, also the sent ones.
    holder::context context{.is_repair = whole.is_repair(),
                            .sent = whole.is_repair() ? 0 : sent_};
    // The delete limiter judges a waiting transaction of the log only later, in its repair.
    if (!has_begun && (!waits || whole.is_repair()))
      context.paused_tables = paused_by(deletes_, whole.all.tables, owner_.options_.max_deletes,
                                        whole.time_ms, empty_tables_);
    if (!waits && context.paused_tables.empty()) return false;
    held_.hold(context, whole.changes);
    held_.end(context, whole, std::exchange(open_id_, {}));
    // The position passes a held transaction too.
    for (const auto& change : std::span(whole.changes).subspan(sent_))
      advance(operation_.reached, change.reached);
    leave(whole);
    return true;
  }

  void send(queued& next, std::size_t count) {
    holder::context context{.is_repair = next.is_repair()};
    bool begins = true;
    for (const auto end = sent_ + count; sent_ < end; ++sent_) {
      const auto& change = next.changes[sent_];
      advance(operation_.reached, change.reached);
      ++changes_;
      size_bytes_ += change.size_bytes;
      if (held_.holds_apart(context, change) || change.treatment == treatment::skip) continue;
      if (begins) operation_.transactions.emplace_back();
      begins = false;
      operation_.transactions.back().push_back(&change.request);
      extent_.rows.emplace_back(&next, sent_);
    }
  }

  /// R2.7: names the transaction that this operation is a part of, so that partners wait for
  /// its end mark, which goes with the last part. After a crash, a repair does not go on where
  /// it was, but begins again. It must still end the parts that it has sent, so its group
  /// remembers the id.
  void mark_part(const queued& next, bool completes) {
    const bool begins = open_id_.empty();
    if (begins)
      open_id_ = !next.open_ids.empty()
                     ? *next.open_ids.begin()
                     : hash(digest_kind::record, as_bytes(seed_ + std::to_string(next_)))
                           .hex()
                           .substr(0, 32);
    operation_.part_of = open_id_;
    if (completes) {
      operation_.ends = next.open_ids;
      operation_.ends.insert(std::exchange(open_id_, {}));
    } else if (begins && next.is_repair()) {
      held_.keep_open(next.released_group, open_id_);
    }
  }

  void leave(const queued& done) {
    advance(operation_.reached, done.reached);
    ++extent_.transactions;
    ++next_;
    sent_ = 0;
  }

  streamer& owner_;
  holder& held_;
  const std::set<std::string>& empty_tables_;
  const std::string& seed_;
  const std::size_t end_;
  std::size_t next_ = 0, sent_; ///< a transaction of the queue, and of its changes
  std::string open_id_;
  delete_limiter deletes_;
  operation operation_{};
  extent extent_{};
  std::size_t changes_ = 0, size_bytes_ = 0;
};

std::vector<operation> streamer::next_round(holder& held,
                                            const std::set<std::string>& empty_tables,
                                            const std::string& seed) {
  TALLYMESH_INVARIANT(sent_.empty());
  // While we search for a size that the chain takes, the first operation is likely to fail, and
  // all later ones would fail with it. So we send only one.
  const auto max_operations = max_changes_ < options_.max_changes ? 1 : options_.max_operations;
  std::vector<operation> operations;
  for (cutter planner(*this, held, empty_tables, seed);
       operations.size() < max_operations && planner.has_more();)
    operations.push_back(planner.cut());
  return operations;
}

result<streamer::round_outcome>
streamer::finish_round(std::span<const sending::receipt> receipts) {
  const auto sent = std::exchange(sent_, {});
  TALLYMESH_INVARIANT(receipts.size() == sent.size());
  round_outcome out;
  for (; out.done < sent.size() && receipts[out.done].result == outcome::done; ++out.done) {
    const auto& done = sent[out.done];
    TALLYMESH_INVARIANT(done.transactions + (done.sent > 0 ? 1 : 0) <= queue_.size());
    for (std::size_t i = 0; i < done.transactions; ++i) {
      queued_changes_ -= queue_.front().count;
      queued_bytes_ -= queue_.front().size_bytes;
      queue_.pop_front();
    }
    if (done.sent > 0) queue_.front().sent = done.sent;
    open_id_ = done.open_id;
    deletes_ = done.deletes;
    // `judge` may have lowered the limit. Each success raises it again by a quarter.
    max_changes_ = std::min(options_.max_changes, max_changes_ + max_changes_ / 4 + 1);
  }
  TALLYMESH_INVARIANT(!queue_.empty() || (queued_changes_ == 0 && queued_bytes_ == 0));
  // L1: only the first failure says anything. The later operations have failed because the
  // position was not the one that they expected.
  if (out.done < sent.size()) TALLYMESH_CHECK(judge(sent[out.done], receipts[out.done], out));
  return out;
}

/// Finds the change that has made the operation fail, and notes in it what the next round does
/// with it. If the receipt blames no change, the stream waits, or tries a smaller operation. A
/// change of an erased row is set apart, and one with anonymised fields loses them (L7); the
/// rest of the transaction goes on. In a part of a repair, a change that needs another row is
/// first tried again at the end (`postpone`). Otherwise the whole transaction is held.
result<void> streamer::judge(const extent& failed, const sending::receipt& receipt,
                             round_outcome& out) {
  // To plan anew while the operation can still be executed would lose track of the position.
  TALLYMESH_INVARIANT(receipt.result != outcome::unknown);
  // The first step is the one that moves the position.
  if (receipt.step == 1 && receipt.result == outcome::conflict)
    return make_error(errc::expired, "another operation has moved the position in the log");
  const auto& rows = failed.rows;
  // Steps count from 1, and the first one moves the position. An operation that has run out of
  // gas names the step at which that happened, which is not to blame.
  constexpr std::size_t first_row_step = 2;
  const bool names_row = receipt.step >= first_row_step
                         && receipt.step - first_row_step < rows.size()
                         && receipt.reason != "out_of_gas";
  if (receipt.result == outcome::postponed || rows.empty()
      || !(names_row || concerns_one_row(receipt))) {
    out.delay = receipt.detail;
    return {};
  }
  if (!names_row && rows.size() > 1) {
    max_changes_ = rows.size() / 2;
    return {};
  }
  const auto [refused, index] = rows[names_row ? receipt.step - first_row_step : 0];
  auto& cause = refused->changes[index];
  // The condition has failed, so the chain has erased this row.
  if (receipt.result == outcome::conflict && cause.request.expect == value("not_erased")) {
    cause.erased = {cause.key};
    return {};
  }
  // L7: the chain refuses a value for an anonymised field as "wrong_state", and names the
  // field. An append-only table gives the same reason, but with the name of the table. Then
  // there is nothing to clear, and it is an ordinary refusal.
  if (receipt.reason == "wrong_state")
    if (auto cleared = clear_fields(cause, {receipt.subject}); !cleared.empty()) {
      out.anonymised[cause.is_insert ? cause.key : cause.former_key()] = std::move(cleared);
      return {};
    }
  const bool needs_order = receipt.result == outcome::needs_other_row;
  // A rekey cannot be postponed, because another row may take its old key.
  constexpr std::size_t max_postponed = 10'000;
  if (refused->is_repair() && needs_order && failed.is_part && !cause.is_postponed
      && cause.old_key.empty() && postponed_.size() < max_postponed) {
    postpone(*refused, index);
    return {};
  }
  // The chain may lack this row, or another one that it needs. A repair sends whole rows as
  // they are by then, so it may succeed. If the repair is refused too, the row becomes a cause.
  const bool lacks_row = receipt.result == outcome::conflict
                         || receipt.result == outcome::not_found
                         || (receipt.reason == "missing_field" && !cause.old_key.empty());
  if (!refused->is_repair() && (lacks_row || needs_order))
    cause.treatment = treatment::repair; // only a repair knows why
  else
    cause.problem = error{errc::refused, receipt.detail, receipt.reason};
  refused->all.has_cause = true;
  // A whole transaction is held by the next round. Of a larger one we have only some segments,
  // so we drop them, and the owner holds it from its file.
  if (refused->size == transaction::extent::whole) return {};
  out.refused = {cause, refused->is_repair() ? 0 : refused->changes[refused->sent].number};
  queue_.clear();
  postponed_.clear();
  queued_changes_ = queued_bytes_ = 0;
  return {};
}

/// Moves a change to the end of its repair. A repair sends the net effect of several
/// transactions, which has no natural order, but the chain checks references and unique values
/// at the end of each part. So a row can be refused only because it comes before one that it
/// needs.
void streamer::postpone(queued& repair, std::size_t index) {
  const auto found = repair.changes.begin() + static_cast<std::ptrdiff_t>(index);
  auto moved = std::move(*found);
  repair.changes.erase(found);
  moved.is_postponed = true;
  auto& last = repair.size == transaction::extent::whole ? repair : queue_.back();
  (last.size == transaction::extent::segment ? postponed_ : last.changes)
      .push_back(std::move(moved));
}

} // namespace tallymesh::tally::sync::streaming
