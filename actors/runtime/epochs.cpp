#include "actors/runtime/epochs.hpp"

#include "actors/runtime/context.hpp"
#include "messages/base/overload.hpp"

#include "actors/runtime/log.hpp"

namespace tallymesh::node {

using contracts::node_role;

static constexpr std::uint32_t retired_link_epochs = 8; // S28.3

/// S30.1: removes the files that `tally node recover prepare` has written. A node that votes
/// again no longer needs them, and its statement can contain erased data.
static result<void> forget_statement(const context& node) {
  std::error_code failed;
  for (const auto& file : {node.keys.intact_file(), node.keys.prepared_key_file()})
    if (std::filesystem::remove(file, failed); failed)
      return make_error(errc::storage,
                        "cannot remove " + file.string() + ": " + failed.message());
  const auto file = statement_file(node.config);
  if (exists(file, failed) && !std::filesystem::remove(file, failed))
    spdlog::warn("remove {}, which is no longer used: {}", file.string(), failed.message());
  return {};
}

/// S27.2: gives `state` the vote key that its voter set names, if this node has it, and
/// destroys the older ones. That includes the file with the key of genesis. If an accepted
/// recovery ends the epoch, the node gets no key, because it must sign nothing more in it
/// (S30.5).
static result<void> take_key(epoch_state& state, context& node) {
  const auto& recoveries = node.genesis().recoveries;
  const bool is_ended = // S30.5
      !recoveries.empty() && state.members.epoch < recoveries.back().terms.next.epoch;
  if (is_ended)
    spdlog::warn("waits for the blocks up to height {} of the recovery {}; their source is {}",
                 recoveries.back().base_height(), recoveries.back().fingerprint(),
                 recoveries.back().source_name());
  const auto* local_member = is_ended ? nullptr : state.members.find(node.self());
  TALLYMESH_TRY(
      const auto key,
      node.keys.keep_only(local_member ? std::optional(local_member->vote_key) : std::nullopt,
                          state.members.epoch));
  state.has_key = key.has_value();
  if (key) TALLYMESH_CHECK(forget_statement(node));
  if (key)
    state.keys.sign = [secret = *key](bytes_view message) { return secret.sign(message); };
  const auto& config = node.config;
  const auto& founders = config.mesh.nodes;
  std::error_code failed;
  // The key of genesis is removed only if the file of starts exists. Without that file, the
  // next start would count as the first one, and fail for the missing key (`load_keys`).
  if (config.self < founders.size()
      && (!local_member || local_member->vote_key != founders[config.self].vote_key)
      && exists(config.starts_file(), failed))
    std::filesystem::remove(config.vote_key_file, failed);
  if (failed)
    spdlog::warn("cannot remove {}, which is no longer used: {}", config.vote_key_file.string(),
                 failed.message());
  node.registry.observes(local_member && !key ? "its vote key was lost together with its votes"
                                              : "");
  return {};
}

result<void> check_trusted(const context& node, const epoch_state& epoch,
                           const sealed_block& block) {
  if (departs_from(node.genesis().recoveries, block)) // S30.7
    return make_error(
        errc::conflict,
        fmt::format("this node's block at height {} contradicts the recoveries in "
                    "{}; `tally node recover accept` with the last statements says why",
                    block.content.height, node.config.genesis_file.string()));
  if (!departs_from(epoch.trusted, block)) return {};
  return make_error(errc::conflict,
                    fmt::format("{} ends epoch {} differently than this node's chain at height "
                                "{}; compare both with those of other nodes",
                                node.config.epochs_file().string(), block.content.epoch,
                                block.content.height));
}

/// Reads the file of epochs, and compares the ledger with it.
static result<void> load_trusted(epoch_state& state, const context& node,
                                 const std::vector<handover>& ended) {
  TALLYMESH_TRY(state.trusted, configs::load_epochs(node.config.epochs_file(), node.genesis()));
  state.newest =
      state.trusted.empty() ? node.genesis().first_voter_set() : state.trusted.back().next;
  for (const auto& each : ended)
    TALLYMESH_CHECK(check_trusted(node, state, *each.proof.blocks.front()));
  TALLYMESH_TRY(const auto head, node.ledger->head());
  if (head.height == 0) return {};
  TALLYMESH_TRY(const auto last, node.ledger->blocks.at(head.height));
  return check_trusted(node, state, *last.block);
}

result<void> enter_epoch(context& node) {
  const std::lock_guard guard(node.epochs.changing);
  const auto& mesh = node.genesis();
  TALLYMESH_TRY(const auto ended, node.ledger->blocks.handovers());
  epoch_state state;
  state.members = ended.empty() ? mesh.first_voter_set() : ended.back().next;
  for (const auto& each : ended)
    state.ends[each.next.epoch - 1] = each.height();
  state.nodes = state.members.validators(mesh.chain);
  state.keys = state.members.verifier(mesh.chain);
  state.keys.self = node.self();
  state.first_own_epoch =
      first_epoch_of(node.self(), node.link_key.public_part(), mesh.first_voter_set(), ended);
  state.retired =
      !state.nodes.votes(node.self()) && node.role_of(node.self()) == node_role::retired;
  TALLYMESH_CHECK(take_key(state, node));
  // The file of epochs is read only at the start. Later epochs take over what it has said.
  if (const auto before = node.epoch()) {
    state.newest = before->newest;
    state.trusted = before->trusted;
  } else {
    TALLYMESH_CHECK(load_trusted(state, node, ended));
  }
  if (state.newest.epoch <= state.members.epoch) state.trusted.clear();
  if (state.newest.epoch < state.members.epoch) {
    state.newest = state.members;
    if (const auto written =
            configs::replace_file(node.config.epochs_file(), write_handovers(ended));
        !written)
      spdlog::warn("{}. A node that has lost its data needs this file to find its peers",
                   written.error().context);
  }
  node.registry.voters(state.nodes.voters);
  node.epochs.set(std::move(state));
  return {};
}

result<void> give_up_vote(context& node, const std::string& why) {
  const std::lock_guard guard(node.epochs.changing);
  TALLYMESH_CHECK(node.keys.destroy_all());
  auto state = *node.epoch();
  state.has_key = false;
  state.keys.sign = nullptr;
  node.epochs.set(std::move(state));
  node.registry.observes(why);
  return {};
}

std::vector<linked_node> linked_nodes(const context& node) {
  std::vector<linked_node> out;
  const auto add = [&](node_index number, const auto& peer, node_role role) {
    const auto& founders = node.genesis().nodes;
    // An empty address stands for the one in the genesis file.
    const auto address =
        peer.address.empty() && number < founders.size()
            ? founders[number].address
            : configs::endpoint::from_text(peer.address).value_or(configs::endpoint());
    if (number != node.self()) out.push_back({number, peer.name, address, peer.link_key, role});
  };
  const auto epoch = node.epoch();
  const auto rules = node.in_force.current();
  const auto& mesh = rules->mesh();
  if (epoch->newest.epoch > mesh.newest.epoch) { // the tables name former keys and addresses
    for (const auto& each : epoch->newest.voters)
      add(each.number, each, node_role::voter);
    return out;
  }
  for (node_index i = 0; i < mesh.parties.size(); ++i) {
    const auto& member = mesh.parties[i];
    if (!member.has_node()) continue;
    const bool votes = member.votes() || epoch->nodes.votes(i);
    const bool has_voted_lately =
        member.last_epoch != 0
        && member.last_epoch + retired_link_epochs >= epoch->members.epoch;
    if (!votes && member.role == node_role::retired && !has_voted_lately) continue;
    // S28.2: a link needs a voter or a candidate at one of its ends. A candidate is linked like
    // a voter, so that its links are up when it begins to vote.
    const auto local_role = node.role_of(node.self());
    if (votes || member.role == node_role::candidate || local_role == node_role::candidate
        || local_role == node_role::voter || epoch->nodes.votes(node.self()))
      add(i, member, member.role);
  }
  return out;
}

bool may_receive(const contracts::mesh_facts::party& peer, const wire_message& message,
                 const epoch_state& now) {
  const auto last = peer.last_epoch;
  // In its last epoch, a retired voter still takes part.
  if (peer.role != node_role::retired || last >= now.members.epoch) return true;
  const auto is_old = [&](const auto& each) { return each->content.epoch <= last; };
  return std::visit(
      overload{
          [](const status&) { return true; },
          [&](const fetched_range& y) { return std::ranges::all_of(y.blocks, is_old); },
          [&](const fetched_batches& y) { return std::ranges::all_of(y.batches, is_old); },
          [&](const fetched_execution& y) { return last > 0 && y.height <= now.ends.at(last); },
          [](const auto&) { return false; }},
      message);
}

} // namespace tallymesh::node
