#include "actors/history/restorer.hpp"

#include "actors/archive/actors.hpp"
#include "actors/contract_executor/erasure_index.hpp"
#include "actors/history/joiner.hpp"
#include "actors/runtime/tables/ledger_tables.hpp"
#include "contracts/builtin/erasure.hpp"
#include "contracts/execution/erased_rows.hpp"
#include "contracts/execution/row_keys.hpp"

namespace tallymesh::history {

static constexpr std::int64_t patience_ms = 60'000;

static void restoring_failed(const error& why) { node::end_process(why, "history"); }

void restorer::begin_next(std::int64_t now_ms) {
  begun_ms_ = now_ms;
  verifier_.reset();
  download_.begin({}, 0);
  if (wanted_ == 0) return;
  const auto& ledger = *context_.ledger;
  auto missing = node::value_or_end(ledger.missing_from(next_), "ledger");
  if (!missing) return;
  item_ = {history_item::kind::blocks, missing->last, missing->first};
  if (!has_versions_) { // clients need these for new changes, too, so they are first
    const auto height =
        node::value_or_end(ledger.missing_change_of(archiving::kept_table), "ledger");
    has_versions_ = height == 0;
    if (height >= missing->first && height <= missing->last)
      item_ = {history_item::kind::execution, missing->last, height};
  }
  verifier_.emplace(item_, missing->log_root, std::move(missing->cut_before),
                    keys_of(context_, ledger));
  download_.begin(item_);
}

std::vector<bool> restorer::ordered_in(const execution& result) const {
  std::vector<bool> ordered(result.changes.size());
  const auto rules = context_.in_force.look();
  const auto done = context_.ledger->look([&](const storage::ledger_view& stored) {
    if (node::value_or_end(stored.records(contracts::erased_rows_table), "ledger") == 0) return;
    const contract_executor::view_tables tables(stored, restoring_failed);
    const contracts::overlay nothing;
    std::map<std::pair<std::string, bytes>, std::uint32_t> own_orders; // their positions
    for (const auto& order : contracts::erasure::orders_in(result))
      if (!order.only_row) own_orders[{order.table, order.key}] = order.position;
    for (std::size_t i = 0; i < ordered.size(); ++i) {
      const auto& each = result.changes[i];
      const auto height =
          contracts::erased_height(*rules, nothing, tables, each.table, each.key, true);
      const bool is_ordered =
          height > result.height
          || (height == result.height && each.position <= own_orders[{each.table, each.key}]);
      ordered[i] = contracts::row_keys::is_erased(*rules, tables, each).value_or(is_ordered);
    }
  });
  if (!done) restoring_failed(done.error());
  return ordered;
}

/// S41.5
bool restorer::lacks_only_ordered_rows() const {
  for (const auto& block : verifier_->gathered()) {
    const auto ordered = ordered_in(block.result);
    for (std::size_t i = 0; i < ordered.size(); ++i)
      if (const auto& each = block.result.changes[i];
          (each.before_erased || each.after_erased) && !ordered[i])
        return false;
  }
  return true;
}

/// S41.4: a peer can still have what this node has erased. So that nobody reads it until the
/// erasures are repeated, rows and events go at once.
void restorer::erase_ordered(execution& result) const {
  const auto ordered = ordered_in(result);
  for (std::size_t i = 0; i < ordered.size(); ++i) {
    if (!ordered[i]) continue;
    auto& each = result.changes[i];
    erase_rows(each);
    erase_events(
        *std::ranges::lower_bound(result.receipts, each.position, {}, &receipt::position));
  }
}

void restorer::store(std::vector<verified_block> blocks) {
  if (item_.type == history_item::kind::execution) {
    if (const auto kept = context_.ledger->keep(blocks.front().result); !kept)
      restoring_failed(kept.error());
    return;
  }
  const auto rules = context_.in_force.look();
  std::vector<storage::ledger_commit> commits;
  std::vector<batch_ptr> batches;
  for (auto& each : blocks) {
    erase_ordered(each.result);
    auto& commit = commits.emplace_back(
        storage::ledger_commit{each.block,
                               std::move(each.full_cut),
                               std::move(each.finalization),
                               std::make_shared<const execution>(std::move(each.result)),
                               each.result_digest,
                               {}});
    contract_executor::add_erasure_records(commit, each.batches, *rules);
    batches.insert(batches.end(), each.batches.begin(), each.batches.end());
  }
  auto done = context_.batches->put(batches);
  if (done) done = context_.ledger->restore(commits);
  if (!done) restoring_failed(done.error());
  next_ = std::min(item_.number + blocks.size(), item_.height);
}

void restorer::work(const std::set<node_index>& voters, std::int64_t now_ms) {
  download_.set_sources(voters, witnesses_of(context_));
  std::set<node_index> others;
  const auto epoch = context_.epoch();
  for (const auto& each : epoch->newest.voters)
    if (each.number != context_.self()) others.insert(each.number);
  download_.set_voters(std::move(others));
  const auto wanted = static_cast<block_height>(context_.archive.get().fetch_from);
  if (std::exchange(wanted_, wanted) != wanted) {
    next_ = wanted;
    const auto missing = node::value_or_end(context_.ledger->missing_from(wanted), "ledger");
    if (wanted == 0 || (missing && missing->last != item_.height)) verifier_.reset();
  }
  if (!verifier_) return begin_next(now_ms);
  if (!download_.advance(std::bind_front(&block_verifier::verify, &*verifier_), now_ms,
                         [this] { return lacks_only_ordered_rows(); }))
    return;
  store(verifier_->take());
  begin_next(now_ms);
}

block_height restorer::stuck_at(std::int64_t now_ms) const {
  return verifier_ && now_ms - begun_ms_ > patience_ms && !download_.is_receiving()
             ? item_.number
             : 0;
}

} // namespace tallymesh::history
