#include "actors/history/restorer.hpp"

#include "actors/contract_executor/erasure_index.hpp"
#include "actors/history/joiner.hpp"
#include "actors/history/ordered_erasures.hpp"
#include "actors/runtime/messaging/background.hpp"

#include <spdlog/spdlog.h>

namespace tallymesh::history {

// How long an item may take before `stuck_at` reports it, or a start is requested again.
static constexpr std::int64_t patience_ms = 60'000;

void restorer::stop() {
  verifier_.reset();
  start_.reset();
  download_.begin({}, /*count=*/0);
}

void restorer::begin_next(std::int64_t now_ms) {
  stop();
  // The archiver must keep up, or the stores would fill.
  if (next_ == 0 || stored_bytes_ > context_.config.archive.segment_bytes) return;
  const auto& ledger = *context_.ledger;
  auto missing = node::value_or_end(ledger.catalogue.missing_from(next_), "ledger");
  if (!missing) return;
  begun_ms_ = now_ms;
  item_ = {history_item::kind::blocks, missing->last, missing->first};
  verifier_.emplace(item_, missing->log_root, std::move(missing->cut_before),
                    keys_of(context_, ledger));
  download_.begin(item_);
}

void restorer::fetch_from(block_height first, std::int64_t now_ms) {
  next_ = first;
  stored_bytes_ = 0;
  const auto missing =
      node::value_or_end(context_.ledger->catalogue.missing_from(first), "ledger");
  // A new order must not restart the download of the blocks that are already under way.
  if (!verifier_ || !missing || missing->first != item_.number) begin_next(now_ms);
}

void restorer::give_up(height_range heights, std::int64_t now_ms) {
  stop();
  const auto& ledger = *context_.ledger;
  const auto missing =
      node::value_or_end(ledger.catalogue.missing_from(heights.first), "ledger");
  if (!missing) return;
  given_up_ = heights;
  begun_ms_ = now_ms;
  item_ = {history_item::kind::start, missing->last, heights.last + 1};
  start_.emplace(item_, missing->log_root, keys_of(context_, ledger), witnesses_of(context_));
  download_.begin(item_);
}

/// Stores fetched batches. If the store has one already, it keeps its own copy, which may still
/// have arguments that are erased in the fetched one. So these are erased there, too. Deferred
/// operations are spared, because they must still be executed.
result<void> restorer::put(const std::vector<batch_ptr>& batches) {
  std::vector<storage::batch_place> places;
  std::map<storage::batch_place, const batch*> fetched;
  for (const auto& each : batches)
    if (std::ranges::any_of(each->content.operations,
                            [](const operation& x) { return bool(x.erased); })) {
      places.emplace_back(each->content.lane, each->content.seq);
      fetched[places.back()] = &each->content;
    }
  TALLYMESH_TRY(const auto usage, context_.ledger->blocks.usage());
  const auto is_erased = [&](const batch& stored, const operation& each) {
    const auto index = static_cast<std::size_t>(&each - stored.operations.data());
    for (const auto& node : usage)
      for (const auto& waiting : node.backlog)
        if (waiting.tip.lane == stored.lane && waiting.tip.seq == stored.seq
            && waiting.contains(index))
          return false;
    const auto& copy = fetched.at({stored.lane, stored.seq})->operations;
    return index < copy.size() && copy[index].erased;
  };
  TALLYMESH_CHECK(context_.batches->put(batches));
  TALLYMESH_CHECK(
      context_.batches->erase(places, is_erased, /*max_bytes=*/SIZE_MAX, /*only_live=*/true));
  return {};
}

void restorer::store(std::vector<verified_block> blocks) {
  auto& catalogue = context_.ledger->catalogue;
  const auto restoring_lock = catalogue.lock_for_restoring();
  const auto missing = node::value_or_end(catalogue.missing_from(item_.number), "ledger");
  if (!missing || missing->first != item_.number) return; // given up meanwhile
  const auto rules = context_.in_force.current();
  std::vector<storage::ledger_commit> commits;
  for (auto& each : blocks) {
    // The order matters. The indexes also need what is about to be erased from the batches, so
    // their records are made first. But the result must be stored in its erased form, so the
    // commit only points to `each.result`, which `erase_ordered` changes below.
    commits.push_back({each.block,
                       std::move(each.full_cut),
                       std::move(each.finalization),
                       {std::shared_ptr<void>(), &each.result},
                       each.result_digest,
                       {}});
    contract_executor::add_erasure_records(commits.back(), each.batches, *rules);
  }
  erase_ordered(context_, blocks);
  for (std::size_t i = 0; i < blocks.size(); ++i)
    contract_executor::remove_erased_index_entries(commits[i], blocks[i].batches, *rules);
  std::vector<batch_ptr> batches;
  for (const auto& each : blocks) {
    stored_bytes_ += each.block->body.size();
    for (const auto& batch : each.batches) {
      batches.push_back(batch);
      stored_bytes_ += batch->body.size();
    }
  }
  auto done = put(batches);
  if (done) done = catalogue.restore(commits);
  if (!done) node::end_process(done.error(), "history");
  // `next_` must stay inside this segment, which ends at `item_.height`. After its last block,
  // `begin_next` then finds nothing missing, and we wait for the next order.
  next_ = std::min(item_.number + blocks.size(), item_.height);
  background::tell(context_, "archiver", background::blocks_fetched{});
}

void restorer::work(const std::set<node_index>& voters, std::int64_t now_ms) {
  // `start_verifier` itself counts how many voters have named the same cut. The download would
  // count any valid answers as witnesses, so SIZE_MAX keeps it from ending the item early.
  download_.set_sources(voters, start_ ? SIZE_MAX : witnesses_of(context_));
  std::set<node_index> others;
  const auto epoch = context_.epoch();
  for (const auto& each : epoch->newest.voters)
    if (each.number != context_.self()) others.insert(each.number);
  download_.set_voters(std::move(others));
  // All voters have answered, but no cut has won (see below). So we ask again after a while.
  if (start_ && download_.is_done() && now_ms - begun_ms_ > patience_ms)
    give_up(given_up_, now_ms);
  if (start_ && !download_.is_done()
      && download_.advance(std::bind_front(&start_verifier::verify, &*start_), now_ms,
                           [] { return true; })) {
    if (const auto cut = start_->cut()) {
      background::tell(context_, "archiver",
                       storage::given_up_blocks{given_up_, *cut, start_->log_edge()});
      stop();
    } else {
      spdlog::warn("history: the voters disagree on how block {} begins, so one is faulty",
                   item_.number);
    }
  }
  if (verifier_
      && download_.advance(
          std::bind_front(&block_verifier::verify, &*verifier_), now_ms,
          [this] { return lacks_only_ordered_rows(context_, verifier_->gathered()); })) {
    store(verifier_->take());
    begin_next(now_ms);
  }
}

block_height restorer::stuck_at(std::int64_t now_ms) const {
  const bool is_stuck =
      !download_.is_done() && now_ms - begun_ms_ > patience_ms && !download_.is_receiving();
  return is_stuck ? item_.number : 0;
}

} // namespace tallymesh::history
