#include "actors/history/joiner.hpp"

#include "actors/history/server.hpp"
#include "actors/runtime/log.hpp"
#include "actors/runtime/tables/ledger_tables.hpp"
#include "contracts/execution/conversion.hpp"
#include "contracts/execution/engine.hpp"
#include "contracts/execution/rules_in_force.hpp"

namespace tallymesh::history {

namespace {

/// S40.1: how long it waits for f+1 equal answers, if no voter serves a checkpoint, and if some
/// do.
constexpr std::int64_t silence_ms = 3000, disagreement_ms = 60'000;
/// The chunks are committed when this many bytes have arrived, or after this time.
constexpr std::size_t commit_bytes = 8 << 20;
constexpr std::int64_t commit_ms = 1000;
constexpr std::size_t run_entries = 100'000;

void joining_failed(const error& why) { node::end_process(why, "joining"); }
void check_step(const result<void>& done) {
  if (!done) joining_failed(done.error());
}

} // namespace

epoch_keys keys_of(const node::context& context, const storage::ledger& ledger) {
  const auto& mesh = context.genesis();
  return {mesh.chain, mesh.first_voter_set(), mesh.recoveries,
          node::value_or_end(ledger.blocks.handovers(), "ledger")};
}

std::size_t witnesses_of(const node::context& context) {
  return (context.epoch()->newest.voters.size() - 1) / 3 + 1;
}

joiner::joiner(node::context& context, download& chunks)
    : context_(context), download_(chunks),
      checkpoint_(storage::checkpoint_loader::begun(context.config.data_directory,
                                                    context.genesis().domain())) {}

void joiner::set_offer(node_index voter, std::vector<checkpoint_id> served) {
  if (context_.epoch()->newest.find(voter)) offers_.set(voter, std::move(served));
}

/// S40.1: whether the node should execute all blocks instead. That is so if too few voters are
/// left that could offer a checkpoint, if f + 1 have none and no other has offered one, or if
/// it has waited for too long. The time counts only while a link is up. A node that has loaded
/// a part of a checkpoint waits without a time limit.
bool joiner::gives_up(bool has_peer, std::int64_t now_ms) {
  const auto epoch = context_.epoch();
  const auto& voters = epoch->newest.voters;
  if (!has_peer)
    asking_since_ms_.reset();
  else if (!asking_since_ms_)
    asking_since_ms_ = now_ms;
  const auto others = voters.size() - (epoch->newest.find(context_.self()) ? 1 : 0);
  const auto witnesses = witnesses_of(context_);
  if (others - offers_.without_any() < witnesses) return true;
  if (checkpoint_) return false; // it continues, or begins with a newer one
  if (offers_.with_any() == 0 && offers_.without_any() >= witnesses) return true;
  const auto max_wait_ms = offers_.with_any() > 0 ? disagreement_ms : silence_ms;
  return asking_since_ms_ && now_ms - *asking_since_ms_ > max_wait_ms;
}

void joiner::begin(const checkpoint_id& checkpoint) {
  loader_.reset();
  loader_ = node::value_or_end(storage::checkpoint_loader::open(
                                   context_.config.data_directory, context_.genesis().domain(),
                                   checkpoint, context_.epoch()->newest.vm.number()),
                               "joining");
  checkpoint_ = checkpoint;
  const auto& progress = loader_->progress();
  spdlog::info("joins from the checkpoint at height {}; {} of {} chunks are here",
               checkpoint.height, progress.chunks, checkpoint.chunks);
  verifier_.emplace(progress.rest, keys_of(context_, loader_->loaded()));
  download_.begin({history_item::kind::chunk, checkpoint.height, progress.chunks},
                  checkpoint.chunks - progress.chunks, chunk_window);
  unstored_.clear();
  unstored_bytes_ = 0;
}

void joiner::store_chunks(std::int64_t now_ms) {
  const auto verify = [&](bytes_view copy) {
    unstored_bytes_ += copy.size();
    return verifier_->verify(copy);
  };
  while (download_.advance(verify, now_ms))
    unstored_.push_back(verifier_->take());
  if (!download_.is_done() && unstored_bytes_ < commit_bytes && now_ms < stored_ms_ + commit_ms)
    return;
  check_step(loader_->add(std::exchange(unstored_, {})));
  unstored_bytes_ = 0;
  stored_ms_ = now_ms;
  // Loading counts only up to 99 %, because the indexes must still be built.
  context_.joining.set({checkpoint_->height, static_cast<int>(99 * loader_->progress().chunks
                                                              / checkpoint_->chunks)});
}

/// Does one step of building the indexes: first it collects the entries of each table in runs,
/// then it merges the runs. No contract takes steps at a checkpoint (S39.1), so the rows alone
/// give the entries.
bool joiner::add_entries() {
  auto& loaded = loader_->loaded();
  if (!rules_) {
    rules_ = node::value_or_end(
        contracts::rules_in_force(context_.executor.base(),
                                  contract_executor::ledger_tables(loaded, joining_failed)),
        "joining");
    for (const auto& [name, entry] : rules_->contracts())
      for (const auto& table : entry.declared.tables)
        if (!table.indexes.empty() || table.change) unindexed_.push_back(&table);
  }
  if (unindexed_.empty()) return !node::value_or_end(loaded.merge_runs(run_entries), "joining");
  const auto& table = *unindexed_.back();
  std::vector<index_change> entries;
  std::optional<bytes> next_key;
  contracts::engine code;
  check_step(loaded.tables.walk_rows(
      table.full_name, {next_key_}, [&](bytes_view key, const storage::stored_row& stored) {
        if (entries.size() >= run_entries) {
          next_key = to_bytes(key);
          return false;
        }
        if (stored.row)
          contracts::append_all_entries(code, table, to_bytes(key), *stored.row, entries);
        return true;
      }));
  if (!entries.empty()) check_step(loader_->add_entries(entries));
  // If the walk has stopped early, the next step continues in this table at `next_key`.
  // Otherwise it begins the next table, for which the key is empty.
  next_key_ = next_key.value_or(bytes());
  if (!next_key) unindexed_.pop_back();
  return false;
}

joiner::stage joiner::work(bool has_peer, std::int64_t now_ms) {
  if (loader_ && download_.is_done()) {
    if (!add_entries()) return stage::has_more;
    check_step(loader_->finish());
    return stage::finished;
  }
  const auto witnesses = witnesses_of(context_);
  const auto chosen = offers_.choose(witnesses, checkpoint_);
  // After a restart, `checkpoint_` is known from the disk, but the loader is not open yet.
  if (chosen && (!loader_ || chosen != checkpoint_)) begin(*chosen);
  if (!loader_ && !gives_up(has_peer, now_ms)) return stage::waits;
  if (!loader_) {
    storage::checkpoint_loader::discard(context_.config.data_directory);
    return stage::unavailable;
  }
  download_.set_sources(offers_.sources_of(*checkpoint_), witnesses);
  store_chunks(now_ms);
  return download_.is_done() ? stage::has_more : stage::waits;
}

} // namespace tallymesh::history
