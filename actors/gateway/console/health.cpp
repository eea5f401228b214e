#include "actors/gateway/console/health.hpp"

#include "actors/gateway/api/json_forms.hpp"
#include "actors/gateway/backend/display_names.hpp"
#include "actors/machines/health/diagnosis.hpp"
#include "contracts/builtin/mesh/membership.hpp"
#include "messages/api/node.hpp"
#include "storage/ledger/ledger.hpp"

#include <algorithm>

namespace tallymesh::gateway::console {

namespace {

constexpr std::chrono::milliseconds report_lifetime{500};
/// Peers report their height about once a second, so newer blocks do not count as missing.
constexpr std::int64_t recent_ms = 3000;

/// A node as this node sees it.
struct partner {
  node::peer_status link;
  std::optional<std::int64_t> height, lag, differs_at;
  std::int64_t silent_ms = 0, epoch = 0;
  bool is_expected = false; ///< this node, or one that should be connected to it
  bool lacks_key = false;   ///< S27.3
  release runs;             ///< empty if unknown
};

class examination {
public:
  examination(const backend& node, const introspection::node_report& report)
      : node_(node), report_(report), tree_(report.tree), now_ms_(tree_.now_ms),
        rules_(node.rules()), mesh_(&rules_->mesh()), status_(node.status()),
        partners_(mesh_->parties.size()) {
    read_links();
    read_consensus();
    if (is_listening()) measure_lag();
    // Not every account may know of all copies, so they must not affect the state of a node.
    auto all_facts = facts();
    const bool has_moved = std::abs(now_ms_ - tree_.last_block_ms) < recent_ms;
    with_copies_ = health::diagnose(all_facts, has_moved, {});
    for (auto& node_facts : all_facts)
      node_facts.tree.copies.clear();
    without_copies_ = health::diagnose(all_facts, has_moved, {});
  }

  api::mesh_health mesh() const {
    api::mesh_health out{summary(), tree_.height, tree_.last_block_ms};
    for (const auto& seen : partners_)
      if (seen.is_expected)
        out.nodes.push_back({.node = seen.link.node,
                             .state = std::string(state_of(seen)),
                             .up = seen.link.up,
                             .voter = seen.link.is_voter,
                             .since_ms = if_set(seen.link.since_ms),
                             .height = seen.height,
                             .lag = seen.lag,
                             .differs_at = seen.differs_at,
                             .display_name = display_name_of(node_, seen.link.node),
                             .release = if_set(seen.runs.name)});
    out.mesh_version = status_.mesh_version;
    out.upgrade = upgrade();
    return out;
  }

  api::member_list nodes() const {
    api::member_list out{summary(), node_.chain.hex(), tree_.height, status_.epoch};
    out.sealed = mesh_->newest.epoch > status_.epoch;
    out.vm = mesh_->newest.vm.version;
    if (mesh_->next_vm) out.next_vm = mesh_->next_vm->version;
    for (node_index i = 0; i < partners_.size(); ++i)
      if (mesh_->parties[i].has_node()) out.nodes.push_back(member_at(i));
    out.vote_lifetime_ms = contracts::membership::vote_lifetime_ms;
    out.min_voters = contracts::membership::min_voters;
    const auto remaining_voters =
        std::ranges::count_if(out.nodes,
                              [](const auto& member) { return member.role == "voter"; })
        - 1;
    // The quorum of n voters is n - f, with f = (n - 1) / 3.
    out.quorum_after_removal = remaining_voters - (remaining_voters - 1) / 3;
    out.mesh_version = status_.mesh_version;
    out.upgrade = upgrade();
    const auto& history = report_.ledger.history;
    for (const auto& [node, first, last] : history.last_copies)
      if (const auto holder = std::ranges::find(out.nodes, node, &api::mesh_member::node);
          holder != out.nodes.end())
        holder->last_copy = api::block_range{first, last};
    if (history.scarce_last > 0 && history.copies == 0)
      out.lost_blocks = api::block_range{history.scarce_first, history.scarce_last};
    return out;
  }

  api::diagnosis why() const {
    api::diagnosis out{summary()};
    out.healthy = with_copies_.healthy;
    for (const auto& finding : with_copies_.findings) {
      out.findings.push_back({.weight = to_string(finding.severity),
                              .node = finding.node,
                              .code = std::string(finding.code),
                              .what = valid_utf8(finding.summary),
                              .advice = finding.advice});
      for (const auto& [name, parameter] : finding.parameters)
        out.findings.back().parameters.emplace_back(name, valid_utf8(parameter.to_text()));
    }
    return out;
  }

private:
  api::mesh_member member_at(node_index number) const {
    const auto& node = mesh_->parties[number];
    const auto& seen = partners_[number];
    const auto& first = node_.first_addresses;
    const auto state = state_of(seen);
    const bool is_in_epoch = seen.link.up && seen.height && seen.epoch == status_.epoch;
    const bool is_faulty = state == "silent" || state == "halted" || state == "differs";
    const bool is_behind = seen.lag.value_or(0) > health::behind_blocks;
    return {.node = node.name,
            .number = number,
            .tier = std::string(to_string(node.at)),
            .role = to_string(node.role),
            .address =
                node.address.empty() && number < first.size() ? first[number] : node.address,
            .link_key = node.link_key.hex(),
            .last_epoch = if_set(node.last_epoch),
            .state = if_set(std::string(seen.is_expected ? state : "")),
            .up = seen.link.up,
            .voter = node.votes(),
            .votes = node.votes() && is_in_epoch && !seen.lacks_key && !is_faulty && !is_behind,
            .epoch = if_set(seen.epoch),
            .height = seen.height,
            .lag = seen.lag,
            .display_name = display_name_of(node_, node.name),
            .release = if_set(seen.runs.name)};
  }

  /// The upgrade to the mesh version that the voters have selected, or else to the next one.
  /// None until it has begun, that is, until it is decided or some node runs a release that has
  /// this version.
  std::optional<api::upgrade> upgrade() const {
    const auto selected = mesh_->next_vm.value_or(mesh_->newest.vm).number();
    api::upgrade out{std::max<std::int64_t>(selected, status_.mesh_version + 1),
                     selected > status_.mesh_version};
    bool has_begun = out.decided;
    for (const auto& seen : partners_)
      if (seen.is_expected && seen.runs.newest >= out.version)
        has_begun = true;
      else if (seen.is_expected)
        out.waits_for.push_back(seen.link.node);
    return has_begun ? std::optional(out) : std::nullopt;
  }

  void read_links() {
    for (std::size_t i = 0; i < partners_.size(); ++i) {
      const auto& member = mesh_->parties[i];
      const auto peer = std::ranges::find(status_.peers, member.name, &node::peer_status::node);
      auto& seen = partners_[i];
      seen.link.node = member.name;
      if (peer != status_.peers.end()) seen.link = *peer;
      if (i == node_.lane) seen.link = {member.name, true, tree_.started_ms};
      seen.link.is_voter = member.votes();
      seen.is_expected = i == node_.lane || member.votes()
                         || (member.runs_node() && peer != status_.peers.end());
    }
    for (const auto& [number, runs] : node_.links->releases())
      if (number < partners_.size()) partners_[number].runs = runs;
    partners_[node_.lane].runs = this_release();
  }

  void read_consensus() {
    const auto& consensus = report_.consensus;
    partners_[node_.lane].height = consensus ? consensus->finalized_height : tree_.height;
    partners_[node_.lane].epoch = status_.epoch;
    partners_[node_.lane].lacks_key = tree_.observing;
    if (!consensus) return;
    for (const auto& peer : consensus->peers) {
      const auto number = static_cast<std::size_t>(peer.node);
      if (number >= partners_.size()) continue; // this node is catching up
      auto& partner = partners_[number];
      if (!partner.is_expected) partner.link.up = peer.up;
      partner.differs_at = peer.differs_at;
      if (!is_listening()) continue;
      partner.epoch = peer.epoch;
      // The view is still 0 if the peer has not reported its status. Then `votes` says nothing.
      partner.lacks_key =
          peer.voter && partner.epoch == status_.epoch && peer.view > 0 && !peer.votes;
      if (peer.view > 0 || peer.finalized_height > 0)
        partner.height = std::max<std::int64_t>(peer.finalized_height, 0);
      partner.silent_ms = peer.heard_ms.value_or(0);
    }
  }

  /// False if this node's own consensus does not read what the peers report, because it is
  /// paused, late or halted. The peers would then seem silent and behind, although the fault is
  /// here.
  bool is_listening() const {
    constexpr std::int64_t late_us = 1'000'000;
    for (const auto& each : tree_.actors)
      if ((each.name == "consensus" || each.name == "switchboard")
          && (each.paused || each.oldest_us > late_us))
        return false;
    return tree_.halted.empty();
  }

  void measure_lag() {
    std::vector<std::int64_t> claims;
    for (const auto& each : partners_)
      if (each.link.is_voter) claims.push_back(each.height.value_or(0));
    // A faulty node can claim any height, and all others would seem to lag. So we take the
    // highest height that f + 1 voters claim, or our own.
    std::ranges::sort(claims, std::greater());
    highest_ = std::max(claims[(claims.size() - 1) / 3], *partners_[node_.lane].height);
    for (auto& each : partners_) {
      if (!each.height || !each.link.up) continue;
      each.lag = std::max<std::int64_t>(highest_ - *each.height, 0);
      if (each.lag == 0 || each.link.node == node_.name) continue;
      // The peer does not lag if the first block that it lacks is so new that it could not have
      // reported it yet.
      const auto next_ms =
          node_.ledger.blocks.time_of(static_cast<block_height>(*each.height) + 1);
      if (!next_ms || now_ms_ - *next_ms < recent_ms) each.lag = 0;
    }
  }

  /// The input of health::diagnose, which expects a report of each node. We have only our own,
  /// so those of the others hold just what we know from their links and from consensus.
  std::vector<health::node_facts> facts() const {
    std::vector<health::node_facts> all(partners_.size());
    auto& local = all[node_.lane];
    local.tree = tree_;
    if (report_.consensus) local.consensus = *report_.consensus;
    local.mempool = report_.mempool;
    local.ledger = report_.ledger;
    local.links.twins = report_.twins;
    for (std::size_t i = 0; i < all.size(); ++i) {
      all[i].name = partners_[i].link.node;
      all[i].number = static_cast<std::int64_t>(i);
      all[i].is_voter = partners_[i].link.is_voter;
      if (i != node_.lane && partners_[i].lacks_key) {
        all[i].tree.observing = true;
        all[i].tree.observing_why = "it reports that it has no vote key";
      }
      all[i].reachable = partners_[i].link.up;
      all[i].silent_ms = partners_[i].silent_ms;
      all[i].tree.height = highest_ - partners_[i].lag.value_or(0);
    }
    std::erase_if(all, [&](const auto& x) { return !partners_[*x.number].is_expected; });
    return all;
  }

  /// The code of the most serious finding about a node. Every account can see it, but what
  /// happens inside this node is only for its administrators. So most findings about this node
  /// become "impaired".
  std::string_view state_of(const partner& seen) const {
    if (seen.differs_at) return "differs";
    // "differs" and "waiting" are filed under the node that has noticed them, which need not be
    // at fault.
    for (const auto& finding : without_copies_.findings) {
      if (finding.node != seen.link.node || finding.severity == health::weight::note
          || finding.code == "differs" || finding.code == "waiting")
        continue;
      if (finding.code == "bootstrapping") return "catching_up";
      const bool is_public = finding.node != node_.name || finding.code == "halted"
                             || finding.code == "observing" || finding.code == "behind"
                             || finding.code == "catching_up" || finding.code == "runs_twice";
      return is_public ? finding.code : "impaired";
    }
    return "ok";
  }

  api::health summary() const {
    return {.node = node_.name,
            .now_ms = now_ms_,
            .verdict = std::string(without_copies_.code),
            .healthy = without_copies_.healthy,
            .taking_part = static_cast<std::int64_t>(without_copies_.taking_part),
            .quorum = static_cast<std::int64_t>(without_copies_.quorum)};
  }

  const backend& node_;
  const introspection::node_report& report_;
  const introspection::tree_report& tree_;
  const std::int64_t now_ms_;
  const contracts::contract_set_ptr rules_;
  const contracts::mesh_facts* const mesh_;
  const node::node_status status_;
  std::vector<partner> partners_; ///< by number
  std::int64_t highest_ = 0;
  health::diagnosis without_copies_, with_copies_;
};

} // namespace

result<void> health_reports::get(part selected_part, const call_ptr& handled,
                                 const responder& respond) {
  {
    std::unique_lock lock(mutex_);
    if (std::chrono::steady_clock::now() < valid_until_) {
      TALLYMESH_TRY(auto recent,
                    last_ ? result<response>((*last_).*selected_part) : last_.error());
      lock.unlock();
      respond(std::move(recent));
      return {};
    }
    waiting_.emplace_back(selected_part, respond);
    // The first request in `waiting_` has already asked the introspector.
    if (waiting_.size() > 1) return {};
  }
  auto& api = handled->api;
  const callback<health_responses> examined =
      std::bind_front(&health_reports::finish, shared_from_this());
  api.node.inspect([&api, examined](result<report_ptr> report) {
    if (!report) return examined(report.error());
    api.run(workload::quick, "(health)", examined, [&api, examined, state = *report] {
      const examination seen(api.node, *state);
      examined(health_responses{json_response(seen.mesh()), json_response(seen.nodes()),
                                json_response(seen.why())});
    });
  });
  return {};
}

void health_reports::finish(const result<health_responses>& examined) {
  std::unique_lock lock(mutex_);
  last_ = examined;
  valid_until_ = std::chrono::steady_clock::now() + report_lifetime;
  const auto answered = std::exchange(waiting_, {});
  lock.unlock();
  for (const auto& [requested_part, respond] : answered)
    examined ? respond((*examined).*requested_part) : respond(examined.error());
}

} // namespace tallymesh::gateway::console
