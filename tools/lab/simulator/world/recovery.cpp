// The part of `world` that plays the operators in a recovery (S30).
#include "actors/machines/recovery/plan.hpp"
#include "tools/lab/simulator/checker/rule_names.hpp"
#include "tools/lab/simulator/quick_credentials.hpp"
#include "tools/lab/simulator/world/world.hpp"

namespace tallymesh::simulation {

/// At a random time, some honest voters are restored from backups of different ages, and some
/// are absent.
void world::plan_recovery() {
  const auto when_us = plan_.between(0, heal_us_ * 9 / 10);
  std::vector<node_index> honest;
  for (const auto each : nodes_.voters)
    if (!is_faulty(each)) honest.push_back(each);
  plan_.shuffle(honest);
  const auto restored_per_mille = plan_.pick(std::vector<std::uint64_t>{0, 0, 300, 1000});
  const auto backups = std::make_shared<std::map<node_index, model_disk>>();
  for (const auto each : honest)
    if (plan_.chance(restored_per_mille))
      after(plan_.between(0, when_us),
            [=, this] { backups->emplace(each, by_node_[each].front()->disk()); });
  // The remaining nodes are the participants. A plan needs more than f of them (S30.2).
  honest.resize(plan_.between(nodes_.faulty() + 1, std::ssize(honest)));
  // The hard case is a recovery while some blocks are not final at all nodes yet. Such blocks
  // exist only shortly after operations. So we submit some, and recover within a dozen message
  // delays.
  after(when_us, [this] { plan_work(work_.between(1, 8), 100'000); });
  after(when_us + plan_.between(0, 12 * line_.max_us + 100'000), [=, this] {
    if (healed_) return;
    for (const auto& [node, backup] : *backups) {
      by_node_[node].front()->crash();
      by_node_[node].front()->put_back(backup, /*with_votes=*/false);
    }
    recover(honest);
  });
}

void world::recover(const std::vector<node_index>& participants) {
  count(fault::recovery);
  auto& last = eras_.back();
  std::vector<statement> statements;
  for (const auto& each : processes_)
    if (each->honest()) each->crash();
  for (const auto each : participants) {
    statements.push_back(by_node_[each].front()->prepare_recovery());
    // A statement with an older time would be refused as stale if its ledger is still in an
    // earlier epoch (S30.2).
    statements.back().prepared_ms = last.start->content.time_ms;
  }
  const auto computed = recovery::make_plan(
      statements,
      {last.voters, last.start, quick_credentials(0, {}, last.voters, domain_.chain), {}});
  if (!computed)
    return checker_.report(whole_mesh, "honest statements give a plan",
                           computed.error().context);
  const auto& plan = computed->plan;
  note(nullptr, [&] { return "recovery after h" + std::to_string(plan.base_height()); });

  // Whether a ledger that ends at `head` can reach the block of the plan without going back. A
  // ledger of an earlier epoch always can.
  const auto continues = [&](const sealed_block& head) {
    return head.content.epoch < last.voters.epoch || computed->continues(head);
  };
  if (plan.terms.is_lossless && last_final_ && !continues(*last_final_))
    return checker_.report(whole_mesh, "a lossless recovery keeps all receipts",
                           describe(last_final_->content) + " is lost");
  const std::size_t intact = std::ranges::count_if(statements, [&](const statement& each) {
    return each.is_intact && each.epoch == last.voters.epoch;
  });
  // Since f is (n - 1) / 3, this compares `intact` with f. Once a voter set is sealed, a
  // statement can have a closing block, and then the plan need not be lossless (S30.8).
  if (!plan.terms.is_lossless && 3 * intact > last.voters.voters.size() - 1 && !last.is_sealed)
    return checker_.report(whole_mesh, "more than f intact voters lose nothing",
                           "the plan may lose");
  if (plan.terms.is_lossless && plan.terms.certified_height != plan.base_height())
    return checker_.report(whole_mesh, "a lossless plan is certified",
                           "its base has no certificate");
  last.checks.end_by(plan);
  // The plan may have dropped final blocks, so later reads and plans need not contain them.
  last_final_ = nullptr;
  last_write_ = 0;

  for (const auto& process : processes_) {
    if (!process->honest()) { // an old copy that lies in its hello, until it is switched off
      after(plan_.between(0, 3'000'000), [target = process.get()] {
        target->dormant = true;
        target->crash();
      });
      continue;
    }
    if (!continues(*process->disk().ledger().back().block)) { // S30.7: its data is moved away
      if (plan.terms.next.find(process->node()))
        return checker_.report(process->node(), rule_name::participants_do_not_rewind,
                               "refuses the plan");
      process->put_back(empty_disk(), /*with_votes=*/false);
    }
    process->accept_recovery(*computed);
    // Without a script, `crashed` has already scheduled the restart.
    if (options_.directed && plan.terms.next.find(process->node())) start(*process);
  }
}

} // namespace tallymesh::simulation
