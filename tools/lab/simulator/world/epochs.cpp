// The part of `world` that changes the voters, and injects faults around the handovers.
#include "tools/lab/simulator/quick_credentials.hpp"
#include "tools/lab/simulator/world/world.hpp"

namespace tallymesh::simulation {

world::era::era(world& home, const model_disk& at)
    : voters(at.voters()), start(at.ledger().back().block),
      checks(home.options_, voters.validators(home.domain_.chain),
             quick_credentials(0, {}, voters, home.domain_.chain), epoch_ms, at.ledger().back(),
             home.size_),
      enemy(home.environment_of_adversary(at),
            random_source(mix(home.seed() ^ 0x6576696C) + voters.epoch - home.domain_.epoch)) {}

adversary_environment world::environment_of_adversary(const model_disk& at) {
  adversary_environment hooks;
  hooks.nodes = at.voters().validators(domain_.chain);
  hooks.all_nodes = size_;
  hooks.base = at.ledger().back().block;
  hooks.base_cut = at.ledger().back().cut;
  hooks.after = [this](std::int64_t delay_us, action callback) {
    after(delay_us, std::move(callback));
  };
  hooks.post = [this, epoch = hooks.nodes.epoch](node_index from, node_index to,
                                                 const packet_ptr& packet, bool promptly) {
    const auto newest = eras_.back().voters.epoch;
    // An attacker of a past epoch sometimes labels its message with the newest epoch. The
    // signature is still made with the old key, so honest nodes must reject it.
    const bool pretends = epoch < newest && (adversary_.strategies_of(from) & strategy::epochs)
                          && net_.chance(300);
    if (pretends) count(fault::old_key);
    // This only counts the votes that a node sends in the epoch after its retirement.
    if (const auto* voted = std::get_if<vote>(&packet->content);
        voted && epoch > domain_.epoch && voted->signer == from
        && !era_of(epoch).voters.find(from) && era_of(epoch - 1).voters.find(from))
      count(fault::retired_signer);
    post(from, to, packet, pretends ? newest : epoch, promptly);
  };
  hooks.count = [this](fault fault) { count(fault); };
  hooks.wall_ms = [this] { return epoch_ms + now_ms(); };
  hooks.note = [this](const std::function<std::string()>& text) { note(nullptr, text); };
  return hooks;
}

/// Called when any node has stored a block. The first node with a closing block begins the next
/// era. The first one with a sealed voter set starts the faults of this handover.
void world::block_stored(const model_disk& at) {
  if (const auto& stored = at.ledger().back().block;
      stored->content.epoch == eras_.back().voters.epoch && !eras_.back().checks.is_ended()
      && (!last_final_ || stored->content.height > last_final_->content.height)) {
    last_final_ = stored;
    read_after(at);
  }
  if (at.voters().epoch > eras_.back().voters.epoch) return begin_era(at);
  if (!at.sealed()) return;
  auto& sealed_era = era_of(at.voters().epoch);
  if (sealed_era.is_sealed) return;
  sealed_era.is_sealed = true;
  if (!(options_.strategies & strategy::epochs)) return;
  plan_work(work_.between(0, 5), 300'000);
  if (options_.handover_crash_at > 0) {
    if (eras_.size() > 1) return;
    eras_.back().loses_finalize = plan_.chance(300);
    commits_until_crash_ = options_.handover_crash_at;
    return work_until_crash();
  }
  if (!options_.benign_faults) return;
  eras_.back().loses_finalize = plan_.chance(300);
  // From the sealing to its first vote in the next epoch, a node makes about ten commits. With
  // 14 for each voter, the crash can come at any step of the handover, or shortly after it.
  if (plan_.chance(400)) commits_until_crash_ = 1 + plan_.below(14 * at.voters().voters.size());
}

/// Submits operations until the planned crash has happened. An idle mesh would not vote in the
/// new epoch, and so never make the commit after which it should crash.
void world::work_until_crash() {
  if (commits_until_crash_ == 0) return;
  if (eras_.size() > 1) plan_work(1, 0);
  after(300'000, [this] { work_until_crash(); });
}

/// Loses the `finalize` votes for closing blocks and for some flush blocks. Then a later block
/// must be the proof, or only one node learns that the epoch has ended.
bool world::hides_closing(era& in, node_index to, const wire_message& message) {
  if (!in.loses_finalize) return false;
  if (const auto* proposed = std::get_if<proposal>(&message);
      proposed && proposed->block->content.closes)
    // The digest of the block serves as the dice, so that all copies of a message get the same
    // answer. Here it selects about 40 % of the flush blocks.
    if (!proposed->block->content.is_flush() || proposed->block->id.raw[0] < 100)
      in.hidden.insert(proposed->block->id);
  const auto* voted = std::get_if<vote>(&message);
  // One node is exempt and gets the votes. For about half of the blocks, its number is beyond
  // the last node, so that nobody gets them.
  return voted && voted->kind == item_kind::finalize && in.hidden.contains(voted->subject)
         && to != voted->subject.raw[1] % (2 * size_);
}

void world::commit_happened() {
  if (commits_until_crash_ == 0) return;
  --commits_until_crash_;
  if (commits_until_crash_ > 0) return;
  count(fault::handover_crash);
  if (eras_.size() > 1 && !eras_.back().is_sealed
      && std::ranges::all_of(reliable_voters(), [this](auto i) {
           return by_node_[i].front()->voted_epoch() == eras_.back().voters.epoch;
         }))
    count(situation::crash_after_first_votes);
  crash_all();
}

/// `at`: the first disk with the closing block.
void world::begin_era(const model_disk& at) {
  const auto& before = eras_.back();
  auto& now = eras_.emplace_back(*this, at);
  now.checks.follow(checker_);
  const auto& proof = *at.ledger().back().proof;
  count(situation::epoch);
  if (proof.blocks.size() > 1) count(situation::flush_proof);
  std::size_t old_keys = 0;
  for (node_index i = 0; i < size_; ++i) {
    const auto *old_voter = before.voters.find(i), *new_voter = now.voters.find(i);
    if (old_voter && new_voter && old_voter->vote_key == new_voter->vote_key) ++old_keys;
    if (new_voter && !old_voter) count(situation::voter_added);
    if (new_voter && !old_voter && !by_node_[i].front()->disk().has_key(i, now.voters))
      count(situation::unready_voter);
    if (old_voter && !new_voter) count(situation::voter_removed);
    if (adversary_.has(i)) {
      auto keys = quick_credentials(i, new_voter ? new_voter->vote_key : public_key{},
                                    now.voters, domain_.chain);
      if (!new_voter) keys.sign = before.enemy.keys_of(i).sign; // it has kept its last key
      now.enemy.enlist(i, adversary_.strategies_of(i), std::move(keys));
    } else if (old_voter && !new_voter && !before.checks.is_ended() && !options_.directed
               && plan_.chance(500)) {
      after(0, [this, i] { switch_off_when_safe(*by_node_[i].front()); });
    }
  }
  // At most min(f, f′) voters may keep their keys, which is less than a third of the smaller
  // voter set.
  if (3 * old_keys >= std::min(before.voters.voters.size(), now.voters.voters.size()))
    checker_.report(whole_mesh, "few old keys",
                    std::to_string(old_keys) + " voters keep theirs"); // S21.3
  if (adversary_.active())
    now.enemy.start();
  else
    now.enemy.stop();
  if (sleeper_ && now.voters.epoch >= sleeper_->disk().voters().epoch + 2)
    after(0, [this, process = std::exchange(sleeper_, nullptr)] { start(*process); });
}

/// S28.4: a retired voter may be the only node with the finalization of the closing block. So
/// it runs until a quorum of the new voters has entered the epoch.
void world::switch_off_when_safe(process& process) {
  const auto epoch = eras_.back().voters.epoch;
  if (!eras_.back().voters.validators(domain_.chain).has_quorum([&](node_index i) {
        return adversary_.has(i) || by_node_[i].front()->disk().voters().epoch == epoch;
      }))
    return after(20'000, [this, &process] { switch_off_when_safe(process); });
  count(situation::switched_off);
  process.dormant = true;
  process.crash();
}

// --- decisions

const model_disk& world::longest_ledger() const {
  return (*std::ranges::max_element(
              processes_, {},
              [](const auto& x) { return x->honest() ? x->disk().ledger().size() : 0; }))
      ->disk();
}

void world::plan_changes() {
  changes_left_ = options_.handover_crash_at > 0 ? 1 : plan_.between(1, 5);
  const auto first_us = plan_.between(0, heal_us_ / (changes_left_ + 1));
  after(first_us, [this] {
    // The sleeper stays down for two epochs, so it needs at least two changes.
    if (changes_left_ >= 2 && plan_.chance(300)) sleeper_ = pick_running();
    if (sleeper_) sleeper_->crash();
    change_members();
  });
}

/// Some decisions are made while the last change is still under way.
void world::change_members() {
  if (changes_left_ == 0) return;
  if (decisions_.empty() && (why_members_change().empty() || plan_.chance(50)))
    decide(choose_change());
  after(plan_.between(10'000, 600'000), [this] { change_members(); });
}

/// True if at least four voters stay after `change`, and at most f are faulty, whichever
/// candidates join. The worst case is that all faulty candidates join and no honest one does,
/// so `joining` counts only the faulty ones.
bool world::tolerates(const model_members& all, const member_change& change) const {
  std::size_t staying = 0, joining = 0, faulty = 0;
  for (node_index i = 0; i < size_; ++i) {
    if (i == change.node && change.kind == change_kind::remove) continue;
    if (all.is(i, node_role::voter)) {
      ++staying;
      if (is_faulty(i) || !by_node_[i].front()->disk().has_key(i)) ++faulty;
    } else if (i == change.node || all.is(i, node_role::candidate)) {
      if (is_faulty(i)) ++joining;
    }
  }
  return staying >= 4 && staying + joining > 3 * (faulty + joining);
}

/// Draws changes until one is allowed. Of 30 lots, 1 adds an observer, 2 rekey a voter, 9 add a
/// voter and 18 remove one. A lot that is not allowed goes to the next kind, or is drawn again.
member_change world::choose_change() {
  const auto& all = longest_ledger().members();
  const auto newcomer = static_cast<node_index>(all.facts.parties.size());
  for (;;) {
    const auto voter = plan_.pick(all.facts.newest.voters).number;
    if (!all.is(voter, node_role::voter)) continue;
    const auto lot = plan_.below(30);
    if (lot == 0 && newcomer < size_) return {change_kind::add_observer, newcomer};
    if (lot < 3 && !is_faulty(voter)) return {change_kind::rekey, voter};
    const auto change = lot < 12 ? member_change{change_kind::add, newcomer}
                                 : member_change{change_kind::remove, voter};
    if (change.node < size_ && tolerates(all, change)) return change;
  }
}

void world::decide(member_change change) {
  change.serial = ++decided_;
  note(nullptr, [&] {
    static constexpr const char* names[] = {"add", "add observer", "remove", "rekey"};
    return std::string("decision: ") + names[static_cast<int>(change.kind)] + " n"
           + std::to_string(change.node);
  });
  decisions_.push_back(change);
  if (decisions_.size() == 1) submit_decision(0);
}

/// Repeated until the oldest decision is executed. Then a new node starts.
void world::submit_decision(int attempt) {
  const auto decision = decisions_.front();
  if (const auto operation = decision.as_operation();
      !longest_ledger().executed(operation.id)) {
    // We look every 50 ms, but submit only once a second.
    if (auto* process = attempt % 20 == 0 ? pick_running() : nullptr;
        process && !frozen_.contains(process))
      process->submit(operation);
    return after(50'000, [=, this] { submit_decision(attempt + 1); });
  }
  decisions_.pop_front();
  if (!decisions_.empty()) submit_decision(0);
  if (decision.kind == change_kind::add && !options_.directed && plan_.chance(100))
    return count(situation::absent_candidate);
  if (decision.kind == change_kind::rekey) count(situation::rekeyed);
  // An observer does not change the voters, and a faulty candidate may never join. So neither
  // counts as one of the planned changes.
  if (decision.kind == change_kind::add_observer)
    count(situation::observer_added);
  else if (changes_left_ > 0
           && (decision.kind != change_kind::add || !is_faulty(decision.node)))
    --changes_left_;
  if (decision.kind != change_kind::add && decision.kind != change_kind::add_observer) return;
  by_node_[decision.node].front()->dormant = false;
  start(*by_node_[decision.node].front());
}

/// Empty if no change is under way.
std::string world::why_members_change() const {
  const auto& ledger = longest_ledger();
  if (!decisions_.empty()) return "a decision is not executed";
  if (options_.handover_crash_at > 0 && commits_until_crash_ > 0) return "a crash is planned";
  if (ledger.sealed()) return "the next voter set is sealed, but the epoch does not end";
  if (ledger.members().facts.needs_epoch()) return "the next voter set is not sealed";
  for (const auto& each : processes_)
    if (each->honest() && each->running() && each->must_offer())
      return "the chain has no new vote key of n" + std::to_string(each->node());
  return {};
}

// --- lost votes

void world::lose_vote_log(process& process) {
  count(fault::lost_vote_log);
  process.lose_vote_log();
  for (auto& each : eras_)
    each.checks.lost_vote_log(process.node());
}

/// The voters of the newest epoch that are not faulty and have their keys. Ascending.
std::vector<node_index> world::reliable_voters() const {
  const auto& newest = eras_.back().voters;
  std::vector<node_index> found;
  for (const auto& each : newest.voters)
    if (const auto i = each.number;
        !is_faulty(i) && by_node_[i].front()->disk().has_key(i, newest))
      found.push_back(i);
  return found;
}

} // namespace tallymesh::simulation
