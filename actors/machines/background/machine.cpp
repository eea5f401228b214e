#include "actors/machines/background/machine.hpp"

#include <algorithm>

namespace tallymesh::background {

static constexpr std::int64_t round_pause_ms = 250; ///< collects orders for the next round
static constexpr std::int64_t archive_retry_ms = 500, space_retry_ms = 5000;
/// While orders keep coming, a rewrite waits for this many rounds, so that it covers a burst.
static constexpr int max_rounds_before_rewrite = 3;
/// The pause after a pass is `pause_factor` times the pass's length beyond `cheap_pass_ms`, and
/// at least `cheap_pass_ms`. So a small mesh confirms quickly.
static constexpr std::int64_t pause_factor = 20, cheap_pass_ms = 1000;

/// `files` must not be empty.
static store first_to_rewrite(const std::set<store>& files) {
  if (files.contains(store::votes)) return store::votes;
  return files.contains(store::ledger) ? store::ledger : store::batches;
}

std::vector<effect> machine::handle(const event& happened) {
  std::visit([this](const auto& each) { on(each); }, happened);
  return std::exchange(out_, {});
}

bool machine::is_due(std::int64_t at_ms) {
  if (at_ms > now_ms_) wake_at_ms_ = std::min(wake_at_ms_.value_or(at_ms), at_ms);
  return at_ms <= now_ms_;
}

void machine::on(const stores_read& stores) {
  now_ms_ = stores.now_ms;
  wake_at_ms_.reset();
  if (given_up_ != stores.given_up) {
    given_up_ = stores.given_up;
    order_history();
  }
  if (repeat(stores)) return;
  follow_archive(stores);
  rewrite(stores);
  if (is_erasing_ || !stores.has_orders || !is_due(round_at_ms_)) return;
  is_erasing_ = true;
  out_.emplace_back(erase_round{});
}

void machine::on(const round_ended& ended) {
  is_erasing_ = false;
  is_round_stuck_ = ended.needs_archive;
  rounds_ += ended.needs_archive ? 0 : 1;
  round_at_ms_ = now_ms_ + (ended.needs_archive ? archive_retry_ms : round_pause_ms);
}

void machine::on(const rewrite_ended& ended) {
  const auto [file, converts] = *std::exchange(rewriting_, std::nullopt);
  auto& retry_at_ms = converts ? convert_at_ms_ : rewrite_at_ms_;
  if (ended.lacked_space)
    retry_at_ms = now_ms_ + space_retry_ms;
  else if (!converts) // a conversion can have begun before the pass
    pass_->left.erase(file);
}

void machine::on(const archive_changed& archive) {
  if (update_ && update_->ticket == archive.updated) {
    archived_through_ = std::max(archived_through_, update_->covers);
    update_.reset();
  }
  const bool wants_others = !archive_ || archive_->wanted != archive.wanted;
  archive_ = archive;
  if (wants_others) order_history();
}

void machine::on(const actors_restarted&) {
  // A new archiver knows nothing of the update that we wait for, so we order it again.
  if (update_) out_.emplace_back(update_archive{update_->ticket});
  order_history();
}

/// Orders `history` to fetch the blocks that the archiver wants next, unless the voters have
/// given them up.
void machine::order_history() {
  if (!archive_) return;
  const auto [first, last] = archive_->wanted;
  const bool is_given_up = first != 0 && first <= given_up_; // S41.6
  out_.emplace_back(fetch_blocks{is_given_up ? 0 : first});
  if (is_given_up)
    out_.emplace_back(give_up_blocks{{first, std::min(last, given_up_)}, given_up_ < last});
}

/// S41.4: fetched blocks can have data that this node has erased elsewhere, so all erasures are
/// carried out again. That takes as long as all of them together, so it waits until no block is
/// missing, and no round or pass runs. True if it has ordered this.
bool machine::repeat(const stores_read& stores) {
  if (!stores.has_fetched_blocks || !archive_ || !archive_->is_whole || is_erasing_ || pass_)
    return false;
  update_.reset();
  archived_through_ = cleared_through_ = 0;
  is_round_stuck_ = false;
  wake_at_ms_ = now_ms_;
  out_.emplace_back(repeat_erasures{});
  return true;
}

/// Asks the archiver to catch up with the erasures. An update covers only what was erased when
/// it was ordered, so `update_` remembers that height until the archiver names the ticket.
void machine::follow_archive(const stores_read& stores) {
  if (stores.is_archive_current) archived_through_ = stores.erased_through;
  if (update_ || archived_through_ >= stores.erased_through) return;
  update_ = update{next_ticket_++, stores.erased_through};
  out_.emplace_back(update_archive{update_->ticket});
}

/// Ends a pass that is complete, begins one that is due, and orders the next rewrite. One file
/// at a time, because each needs room for a copy.
void machine::rewrite(const stores_read& stores) {
  if (rewriting_) return;
  // Conversions come first, because any other rewrite would discard the copy of an interrupted
  // conversion.
  if (!stores.unconverted.empty() && is_due(convert_at_ms_)) {
    rewriting_ = rewrite_store{.file = first_to_rewrite(stores.unconverted), .converts = true};
    out_.emplace_back(*rewriting_);
    return;
  }
  const auto cleared_before = cleared_through_;
  if (pass_)
    std::erase_if(pass_->left, [&](store x) { return !stores.with_erased.contains(x); });
  if (pass_ && pass_->left.empty()) end_pass();
  // If no file has erased data, no pass is needed.
  if (stores.with_erased.empty()) cleared_through_ = archived_through_;
  if (cleared_through_ != cleared_before) rounds_ = 0;
  // The archive comes first, because the ledger's file has the keys of replaced segments.
  awaits_archive_ = !pass_ && archived_through_ == cleared_through_
                    && cleared_through_ < stores.erased_through;
  if (!pass_ && may_begin_pass(stores))
    pass_ = pass{archived_through_, now_ms_, stores.with_erased};
  if (pass_ && is_due(rewrite_at_ms_)) {
    rewriting_ = rewrite_store{first_to_rewrite(pass_->left)};
    out_.emplace_back(*rewriting_);
  }
}

bool machine::may_begin_pass(const stores_read& stores) {
  if (stores.with_erased.empty() || awaits_archive_ || is_erasing_) return false;
  // More rounds are to come, and one pass should cover them all. But a round that waits for the
  // archive may take very long, so it does not hold up the pass.
  if (stores.has_orders && !is_round_stuck_ && rounds_ < max_rounds_before_rewrite)
    return false;
  return is_due(stores.is_awaited ? awaited_pass_at_ms_ : idle_pass_at_ms_);
}

/// A pass copies the whole files, whether one row was erased or a million. With a large ledger
/// and an erasure every minute, a node would never stop copying. So each pass must be paid for
/// with a pause, in which erasures gather for the next one. One pass can be had on credit: a
/// lone erasure then waits for nothing, and neither does the rest of a burst that the first
/// pass has just missed.
///
/// The erasures that this pass has missed were ordered from about its beginning on. So the
/// pause also ends when their deadline still leaves time for two passes of this length.
void machine::end_pass() {
  const auto began_ms = pass_->began_ms, took_ms = now_ms_ - began_ms;
  // This uses the old `paid_at_ms_`, without the pause for this pass. That is the credit.
  awaited_pass_at_ms_ = std::min(paid_at_ms_, began_ms + deadline_ms_ - 2 * took_ms);
  // The pause for this pass, plus what was left of earlier pauses when it began.
  paid_at_ms_ = now_ms_ + std::max(cheap_pass_ms, pause_factor * (took_ms - cheap_pass_ms))
                + std::clamp<std::int64_t>(paid_at_ms_ - began_ms, 0, deadline_ms_);
  // A pass that no confirmation waits for gets no credit, because any writer can cause one by
  // an operation that is refused (S33.8).
  idle_pass_at_ms_ = std::max(paid_at_ms_, now_ms_ + pause_factor * took_ms);
  cleared_through_ = pass_->covers;
  pass_.reset();
  wake_at_ms_ = now_ms_;
}

} // namespace tallymesh::background
