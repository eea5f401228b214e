#include "contracts/builtin/mesh/membership.hpp"

#include "contracts/builtin/distribution.hpp"
#include "contracts/builtin/mesh/accounts.hpp"
#include "contracts/builtin/mesh/lifecycle.hpp"
#include "contracts/builtin/mesh/parties.hpp"
#include "contracts/builtin/settlement/settlement_book.hpp"
#include "contracts/execution/floors.hpp"

#include <charconv>

namespace tallymesh::contracts::membership {

namespace {

using member = mesh_facts::party;

constexpr std::string_view votes_table = "mesh.node_votes";

refusal refused(std::string_view code) { return refuse(outcome::refused_by_contract, code); }

std::size_t count(const mesh_facts& mesh, node_role role) {
  return std::ranges::count(mesh.parties, role, &member::role);
}

/// False from the sealing to the closing block.
bool is_newest_epoch(const transaction& tx) {
  return tx.rules().mesh().newest.epoch == tx.facts().epoch;
}

/// Empty for an unchanged node of genesis.
result<value_map, refusal> row_of(transaction& tx, const std::string& node) {
  TALLYMESH_TRY(auto row, tx.get(members_table, {node}));
  return std::move(row).value_or(value_map());
}

/// For fields that mesh_facts does not have. Null removes the field.
result<void, refusal> set_field(transaction& tx, const std::string& node, const char* field,
                                value content) {
  auto row = make_row({{"name", node}});
  put(row, field, std::move(content));
  return tx.put(members_table, row);
}

/// Seals the next voter set if one is due and has enough offers. Decisions and offers can both
/// complete it, so both call this.
result<void, refusal> seal(transaction& tx) {
  const auto& now = tx.rules().mesh();
  if (!is_newest_epoch(tx) || !now.needs_epoch()) return {}; // S21.5
  TALLYMESH_CHECK(tx.charge(copying_gas(now)));
  auto next = now;
  if (!next.seal_if_ready()) return {};
  // A node that has offered gets a new vote key with this set, so its vote key is no longer
  // older than its link key.
  for (const auto& each : now.parties)
    if (each.offered) TALLYMESH_CHECK(set_field(tx, each.name, "rekeyed", {}));
  return set_mesh(tx, std::move(next));
}

// --- checks

result<public_key, refusal> unused_key(const mesh_facts& mesh, const value_map& arguments,
                                       std::string_view field) {
  const auto key = raw_in<public_key>(arguments, field);
  for (const auto& each : mesh.parties)
    if (each.has_node() && (each.link_key == key || each.offered == key))
      return refused("key_taken");
  for (const auto& each : mesh.newest.voters)
    if (each.link_key == key || each.vote_key == key) return refused("key_taken");
  return key;
}

result<member*, refusal> subject_of(mesh_facts& mesh, const value_map& arguments) {
  const auto number = mesh.index_of(text_in(arguments, "name"));
  if (!number || !mesh.parties[*number].has_node()) return refused("unknown_node");
  if (mesh.parties[*number].role == node_role::retired) return refused("retired");
  return &mesh.parties[*number];
}

/// S20.4: refuses a change after which an approval rule could no longer be met. Its contract,
/// and the rule itself, could never be changed again. `tx` has the change already. We cannot
/// know whether the candidates will start, so both cases are checked.
result<void, refusal> check_rules(transaction& tx, const mesh_facts& before) {
  for (const bool all_start : {false, true}) {
    TALLYMESH_CHECK(tx.charge(2 * copying_gas(before)));
    TALLYMESH_TRY(const auto breaks,
                  lifecycle::breaks_rules(tx, projected(before, all_start),
                                          projected(tx.rules().mesh(), all_start)));
    if (breaks) return refused("approval_rules");
  }
  return {};
}

/// The gas for the long checks of a vote that does not decide.
constexpr std::uint64_t dry_run_gas = default_operation_gas / 2;

/// S20.4: refuses if a party that leaves has not settled, or if nobody could change the rules
/// of `settlement` afterwards. Checking years of periods needs more than the gas of an
/// operation. Only a quorum may cause so much work. So an earlier vote stops checking at
/// `dry_run_gas`, and passes then.
result<void, refusal> check_money(transaction& tx, std::span<const std::string> leaving,
                                  const mesh_facts& after) {
  TALLYMESH_CHECK(tx.allow_long_work());
  const transaction::separate_gas budget(tx, tx.gas_of_activation());
  auto settled = settlement::check_change(tx, leaving, after);
  const bool gave_up = !settled && settled.error().why == outcome::out_of_gas
                       && tx.gas_of_activation() == dry_run_gas;
  return gave_up ? result<void, refusal>() : settled;
}

// --- decisions. Each gets a copy of the facts.

/// Drops the offer of the node, and its hourly limit (S21.4), so that it may offer again at
/// once.
result<void, refusal> clear_offer(transaction& tx, member& node) {
  if (!node.offered) return {};
  node.offered.reset();
  return set_field(tx, node.name, "asked_ms", {});
}

/// The voters offer keys for a change, and any offer makes an epoch due. So when a change is
/// taken back, its offers must go, too, unless another change still needs them.
result<void, refusal> clear_needless_offers(transaction& tx, mesh_facts& mesh) {
  if (mesh.next_vm || count(mesh, node_role::leaving) > 0) return {};
  for (const auto& each : mesh.parties) {
    if (!each.offered) continue;
    TALLYMESH_TRY(const auto row, row_of(tx, each.name));
    // An epoch is still needed if a candidate wants to join, or a rekeyed voter has offered its
    // new vote key.
    if (each.role == node_role::candidate || find(row, "rekeyed")) return {};
  }
  for (auto& each : mesh.parties)
    TALLYMESH_CHECK(clear_offer(tx, each));
  return {};
}

/// For a new party, or for a hosted one. Its host serves it until the node has started.
result<void, refusal> add_node(transaction& tx, mesh_facts mesh, const value_map& arguments) {
  const auto& name = text_in(arguments, "name");
  const auto existing = mesh.index_of(name);
  // An existing name is accepted only for a hosted party that has no node, or a retired one.
  if (existing && (!mesh.parties[*existing].host || mesh.parties[*existing].has_valid_keys()))
    return refused("name_taken"); // S19.1
  if (!is_party_name(name)) return refused("bad_name");
  TALLYMESH_TRY(const auto key, unused_key(mesh, arguments, "link_key"));
  const auto at = *tier_named(text_in(arguments, "tier"));
  auto& added =
      existing ? mesh.parties[*existing] : mesh.parties.emplace_back(member{name, at});
  if (added.at != at) return refused("other_tier");
  added.role = find(arguments, "observer") ? node_role::invited : node_role::candidate;
  added.address = text_in(arguments, "address");
  added.link_key = key;
  if (mesh.parties.size() > limits::max_members
      || mesh.voters() + count(mesh, node_role::candidate) > limits::max_nodes
      || count(mesh, node_role::observer) + count(mesh, node_role::invited)
             > limits::max_observers)
    return refused("too_many_nodes"); // S19.3
  TALLYMESH_CHECK(existing ? accounts::dismiss_all(tx, added)
                           : accounts::appoint_admin(tx, added));
  return set_mesh(tx, std::move(mesh));
}

result<void, refusal> remove_node(transaction& tx, mesh_facts mesh,
                                  const value_map& arguments) {
  TALLYMESH_TRY(const auto node, subject_of(mesh, arguments));
  if (node->role == node_role::leaving) return refused("already_leaving");
  // Only a voter, or a candidate that has offered a key, counts for the next voter set. A voter
  // stays until that set is sealed, while any other node retires at once.
  const bool in_next_voter_set = node->votes() || node->offered;
  node->role = node->votes() ? node_role::leaving : node_role::retired;
  node->offered.reset();
  if (in_next_voter_set) {
    // Without a leaving voter, the set does not shrink, and after a recovery it may stay small.
    if (count(mesh, node_role::leaving) > 0
        && projected(mesh, /*all_start=*/false).voters() < min_voters)
      return refused("too_few_voters"); // S19.3
    TALLYMESH_CHECK(clear_needless_offers(tx, mesh));
  }
  if (find(arguments, "force")) return set_mesh(tx, std::move(mesh));
  const auto number = mesh.index_of(node->name);
  if (std::ranges::count(mesh.parties, number, &member::host) > 0)
    return refused("hosts_parties");
  // If its node has never started, a hosted party stays where it is.
  if (!node->host) TALLYMESH_CHECK(check_money(tx, {&node->name, 1}, mesh));
  return set_mesh(tx, std::move(mesh));
}

result<void, refusal> keep_node(transaction& tx, mesh_facts mesh, const value_map& arguments) {
  TALLYMESH_TRY(const auto node, subject_of(mesh, arguments));
  if (node->role != node_role::leaving) return refused("not_leaving");
  node->role = node_role::voter;
  TALLYMESH_CHECK(clear_needless_offers(tx, mesh));
  return set_mesh(tx, std::move(mesh));
}

result<void, refusal> rekey_node(transaction& tx, mesh_facts mesh, const value_map& arguments) {
  TALLYMESH_TRY(const auto node, subject_of(mesh, arguments));
  TALLYMESH_TRY(node->link_key, unused_key(mesh, arguments, "link_key"));
  if (find(arguments, "address")) node->address = text_in(arguments, "address");
  node->offered.reset(); // it may be a thief's
  const bool has_vote_key = node->votes();
  node->rekeyed_epoch = mesh.newest.epoch;
  TALLYMESH_CHECK(set_mesh(tx, std::move(mesh)));
  const auto& name = text_in(arguments, "name");
  // Only a voter has a vote key and votes, which a thief could have used. `rekeyed` says that
  // the key must be replaced, and `rekeyed_ms` voids the earlier votes.
  if (!has_vote_key) return {};
  return tx.put(
      members_table,
      make_row({{"name", name}, {"rekeyed", true}, {"rekeyed_ms", tx.facts().time_ms}}));
}

result<void, refusal> move_node(transaction& tx, mesh_facts mesh, const value_map& arguments) {
  TALLYMESH_TRY(const auto node, subject_of(mesh, arguments));
  if (node->address == text_in(arguments, "address")) return refused("same_address");
  node->address = text_in(arguments, "address");
  return set_mesh(tx, std::move(mesh));
}

result<void, refusal> set_budget(transaction& tx, mesh_facts mesh, const value_map& arguments) {
  const auto bytes_per_day = static_cast<std::uint64_t>(number_in(arguments, "bytes_per_day"));
  std::span<member> subjects = mesh.parties;
  if (text_in(arguments, "name") != "*") {
    TALLYMESH_TRY(const auto subject, subject_of(mesh, arguments));
    subjects = {subject, 1};
  }
  bool changed = false;
  for (auto& each : subjects) {
    if (!each.has_valid_keys() || each.bytes_per_day == bytes_per_day) continue;
    each.bytes_per_day = bytes_per_day;
    changed = true;
  }
  if (!changed) return refused("same_budget");
  return set_mesh(tx, std::move(mesh));
}

result<void, refusal> set_parties(transaction& tx, mesh_facts mesh,
                                  const value_map& arguments) {
  TALLYMESH_TRY(const auto settling, parties::apply(tx, mesh, arguments));
  TALLYMESH_CHECK(check_money(tx, settling, mesh));
  return set_mesh(tx, std::move(mesh));
}

/// Selects the VM of the next epoch. It does not ask whether this program carries that VM,
/// because nodes with different releases must get the same result.
result<void, refusal> upgrade_vm(transaction& tx, mesh_facts mesh, const value_map& arguments) {
  const vm_id requested{text_in(arguments, "version"), raw_in<digest>(arguments, "prices")};
  if (requested == mesh.next_vm.value_or(mesh.newest.vm)) return refused("same_vm");
  // Naming the VM in force takes a selection back. Otherwise no version can be skipped.
  if (requested != mesh.newest.vm && requested.number() != mesh.newest.vm.number() + 1)
    return refused("not_next_version");
  mesh.next_vm = requested;
  if (requested == mesh.newest.vm) mesh.next_vm.reset();
  for (auto& each : mesh.parties) // their offers were made for another VM
    TALLYMESH_CHECK(clear_offer(tx, each));
  return set_mesh(tx, std::move(mesh));
}

/// S41.6: from now on, no node tries to fetch the blocks up to this height.
result<void, refusal> give_up_history(transaction& tx, mesh_facts, const value_map& arguments) {
  const auto height = number_in(arguments, "height");
  if (std::cmp_greater_equal(height, tx.facts().height)) return refused("no_such_block");
  TALLYMESH_TRY(const auto before, tx.get(horizon_table, {"history"}));
  if (before && number_in(*before, "height") >= height) return refused("given_up");
  return tx.put(horizon_table, make_row({{"name", "history"}, {"height", height}}));
}

using decision = result<void, refusal> (*)(transaction&, mesh_facts, const value_map&);
constexpr std::pair<std::string_view, decision> decisions[] = {
    {"add_node", add_node},      {"remove_node", remove_node},
    {"keep_node", keep_node},    {"rekey_node", rekey_node},
    {"move_node", move_node},    {"upgrade_vm", upgrade_vm},
    {"set_budget", set_budget},  {"give_up_history", give_up_history},
    {"set_parties", set_parties}};

// --- votes

/// A flag that is false means the same as none.
void remove_false_flags(value_map& arguments) {
  std::erase_if(arguments, [](const auto& each) { return each.second == value(false); });
}

struct vote_count {
  std::size_t votes = 0, needed = 0;
};

/// S20.1: counts the author's vote, and the equal ones among `rows` that are still valid.
result<vote_count, refusal> count_votes(transaction& tx, const std::vector<value_map>& rows,
                                        const digest& arguments_digest) {
  const auto& mesh = tx.rules().mesh();
  std::set<std::string_view> agree{tx.facts().author.party};
  for (const auto& each : rows) {
    const auto& node = text_in(each, "node");
    const auto cast_ms = number_in(each, "time_ms");
    if (raw_in<digest>(each, "arguments_digest") != arguments_digest || !is_voter(mesh, node)
        || tx.facts().time_ms > cast_ms + vote_lifetime_ms)
      continue;
    TALLYMESH_TRY(const auto voter, row_of(tx, node));
    // A vote from before the node was rekeyed may be that of a thief.
    if (cast_ms > number_in(voter, "rekeyed_ms")) agree.insert(node);
  }
  return vote_count{agree.size(), mesh.quorum()};
}

/// S20.5: a thief can write to the lane of a rekeyed node until the closing block.
result<void, refusal> check_not_rekeyed(transaction& tx) {
  TALLYMESH_TRY(const auto row, row_of(tx, std::string(tx.facts().author.party)));
  // The sealing clears `rekeyed` a few blocks before the new key is in force. In these blocks,
  // only `rekeyed_ms` is left, so each node that was ever rekeyed is refused.
  if (find(row, is_newest_epoch(tx) ? "rekeyed" : "rekeyed_ms")) return refused("rekeyed");
  return {};
}

/// Applies the change if this vote decides it. Otherwise the change is only tried and rewound,
/// and the vote is stored. Votes are kept by action and subject, so a later vote of a node
/// replaces its earlier one.
result<void, refusal> cast_vote(transaction& tx, const std::string& action, decision decide,
                                value_map arguments) {
  const auto& mesh = tx.rules().mesh();
  const auto& account = tx.facts().author;
  const bool alone =
      decide == move_node && text_in(arguments, "name") == account.party; // S20.2
  const auto* author = mesh.find_account(full_name(account));
  if (author == nullptr || !author->is_admin || !(alone || is_voter(mesh, account.party)))
    return refuse(outcome::forbidden, action);
  TALLYMESH_CHECK(tx.without_gas([&] { return check_not_rekeyed(tx); }));
  if (find(arguments, "address") && !is_address(text_in(arguments, "address")))
    return refused("bad_address");
  remove_false_flags(arguments);
  const auto arguments_digest = arguments_digest_of(arguments);
  const auto subject = [&]() -> std::string {
    if (decide == upgrade_vm) return "vm";
    if (decide == set_parties) return arguments_digest.hex();
    if (decide == give_up_history) return std::to_string(number_in(arguments, "height"));
    return text_in(arguments, "name");
  }();
  TALLYMESH_TRY(const auto rows, tx.range(votes_table, {action, subject}, limits::max_members));
  TALLYMESH_TRY(auto counted, count_votes(tx, rows, arguments_digest));
  if (alone) counted = {.votes = 1, .needed = 1};
  const bool decided = counted.votes >= counted.needed;
  // Each vote is tried as if it decided, so that already the first one gets a refusal.
  const auto before = tx.mark();
  if (!decided) tx.limit_activation(dry_run_gas);
  TALLYMESH_CHECK(tx.charge(copying_gas(mesh)));
  TALLYMESH_CHECK(decide(tx, mesh, arguments));
  // Only these decisions change who can propose and approve. `mesh` still refers to the facts
  // from before the change.
  if (decide == add_node || decide == remove_node || decide == keep_node
      || decide == set_parties)
    TALLYMESH_CHECK(check_rules(tx, mesh));
  if (decided) {
    for (const auto& each : rows)
      TALLYMESH_CHECK(tx.remove(votes_table, {action, subject, text_in(each, "node")}));
    if (decide == set_parties) TALLYMESH_CHECK(parties::unpublish(tx, subject));
    TALLYMESH_CHECK(seal(tx));
  } else {
    tx.rewind(before);
    // The subject is the digest of the list, so only the first vote for it has to publish it.
    if (decide == set_parties && rows.empty())
      TALLYMESH_CHECK(parties::publish(tx, subject, arguments));
    TALLYMESH_CHECK(
        tx.put(votes_table, make_row({{"action", action},
                                      {"arguments_digest", raw_value(arguments_digest)},
                                      {"node", std::string(account.party)},
                                      {"subject", subject},
                                      {"time_ms", tx.facts().time_ms}})));
  }
  return tx.emit("node_vote", make_row({{"decided", decided},
                                        {"needed", static_cast<std::int64_t>(counted.needed)},
                                        {"votes", static_cast<std::int64_t>(counted.votes)}}));
}

// --- actions of the nodes themselves. After wrong_state, the maintenance actor tries again.

/// The new vote key signs this, so that no other node can offer it. The link key signs it, so
/// that a thief of the old vote key cannot make offers through the node's lane.
digest offer_digest(const mesh_facts& mesh, std::string_view node, const public_key& key) {
  return hash(digest_kind::record,
              {as_bytes("offer"), mesh.newest.id().raw, key.raw, as_bytes(node)});
}

result<void, refusal> check_offer(transaction& tx, const member& self,
                                  const value_map& arguments) {
  const auto& mesh = tx.rules().mesh();
  if (!is_newest_epoch(tx) || number_in(arguments, "epoch") - 1 != tx.facts().epoch // S21.1
      || self.offered == raw_in<public_key>(arguments, "vote_key"))
    return refuse(outcome::no_change, "");
  if (self.role != node_role::voter && self.role != node_role::candidate)
    return refuse(outcome::wrong_state, "role");
  if (raw_in<digest>(arguments, "vm") != mesh.next_vm.value_or(mesh.newest.vm).prices)
    return refuse(outcome::wrong_state, "vm");
  if (number_in(arguments, "height")
      < static_cast<std::int64_t>(tx.facts().height) - max_blocks_behind)
    return refuse(outcome::wrong_state, "height"); // S21.2
  TALLYMESH_TRY(const auto key, unused_key(mesh, arguments, "vote_key"));
  TALLYMESH_CHECK(tx.charge(2 * prices.signature));
  const auto offer = offer_digest(mesh, self.name, key);
  if (!verify(key, offer.raw, raw_in<signature>(arguments, "vote_proof"))
      || !verify(self.link_key, offer.raw, raw_in<signature>(arguments, "link_proof")))
    return refused("bad_proof");
  return {};
}

result<void, refusal> ready(transaction& tx, node_index number, const value_map& arguments) {
  const auto& mesh = tx.rules().mesh();
  const auto& self = mesh.parties[number];
  TALLYMESH_CHECK(check_offer(tx, self, arguments));
  TALLYMESH_TRY(const auto row, row_of(tx, self.name));
  // `alone` means that this offer would cause an epoch that nothing else needs. S21.4 allows
  // that once an hour, but a rekeyed node must be able to replace its vote key at once.
  const bool alone = self.votes() && !mesh.needs_epoch() && !find(row, "rekeyed");
  if (alone && tx.facts().time_ms < may_ask_at_ms(row))
    return refuse(outcome::wrong_state, "too_soon"); // S21.4
  auto next = mesh;
  next.parties[number].offered = raw_in<public_key>(arguments, "vote_key");
  TALLYMESH_CHECK(set_mesh(tx, std::move(next)));
  if (alone) TALLYMESH_CHECK(set_field(tx, self.name, "asked_ms", tx.facts().time_ms));
  return seal(tx);
}

result<void, refusal> started(transaction& tx, node_index number) {
  if (tx.rules().mesh().parties[number].role != node_role::invited)
    return refuse(outcome::no_change, "");
  auto next = tx.rules().mesh();
  next.parties[number].role = node_role::observer;
  // A hosted party is served by its own node from now on.
  next.parties[number].host.reset();
  return set_mesh(tx, std::move(next));
}

} // namespace

result<void, refusal> perform(transaction& tx, std::string_view action,
                              const value_map& arguments) {
  const auto& mesh = tx.rules().mesh();
  const auto self = mesh.index_of(tx.facts().author.party);
  // A contract's own tests have no voter set.
  if (!self || mesh.newest.voters.empty()) return refuse(outcome::forbidden, action);
  for (const auto& [name, decide] : decisions)
    if (name == action) return cast_vote(tx, std::string(action), decide, arguments);
  if (tx.facts().author.account != node_account) return refuse(outcome::forbidden, action);
  if (action == "ready") return ready(tx, *self, arguments);
  if (action == "started") return started(tx, *self);
  return refuse(outcome::unknown_action, action);
}

std::vector<std::string_view> decision_names() {
  std::vector<std::string_view> names;
  for (const auto& [name, decide] : decisions)
    names.push_back(name);
  return names;
}

digest arguments_digest_of(value_map arguments) {
  remove_false_flags(arguments);
  return hash(digest_kind::record, encode(arguments));
}

result<void, refusal> recover(transaction& tx, const recovery_terms& terms) {
  const auto& next = terms.next;
  auto mesh = tx.rules().mesh();
  // A voter set for this epoch may have been sealed already. `set_mesh` never overwrites the
  // row of an epoch, so that row must go first.
  if (mesh.newest.epoch == next.epoch)
    TALLYMESH_CHECK(tx.remove(epochs_table, {std::int64_t{next.epoch}}));
  for (node_index i = 0; i < mesh.parties.size(); ++i) {
    auto& node = mesh.parties[i];
    TALLYMESH_CHECK(clear_offer(tx, node));
    if (std::ranges::count(terms.excluded, i) > 0 && node.has_valid_keys())
      node.role = node_role::leaving;
    // A voter of the recovered set has a new vote key. If it also has its present link key
    // there, its rekeying is complete.
    if (const auto* voter = next.find(i); voter && voter->link_key == node.link_key)
      if (const auto row = row_of(tx, node.name); row && find(*row, "rekeyed"))
        TALLYMESH_CHECK(set_field(tx, node.name, "rekeyed", {}));
  }
  mesh.recover(next);
  TALLYMESH_CHECK(distribution::skip_numbers(tx, terms.prepared_ms));
  return set_mesh(tx, std::move(mesh));
}

bool is_address(std::string_view text) {
  constexpr std::size_t max_address_bytes = 260; // as in lifecycle.lua
  const auto colon = text.rfind(':');
  if (colon == text.npos || colon == 0 || text.size() > max_address_bytes) return false;
  std::uint16_t port = 0;
  const auto* end = text.data() + text.size();
  if (std::from_chars(text.data() + colon + 1, end, port).ptr != end || port == 0) return false;
  const auto host = text.substr(0, colon);
  if (host.starts_with('['))
    return host.ends_with(']') && host.find(':') != host.npos
           && host.find_first_not_of("0123456789abcdefABCDEF:.", 1) == host.size() - 1;
  return host.find_first_not_of(
             "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-")
         == host.npos;
}

value_map offer(const mesh_facts& mesh, std::string_view node, block_height height,
                const signing_key& vote_key, const signing_key& link_key) {
  const auto offer = offer_digest(mesh, node, vote_key.public_part());
  return make_row({{"epoch", std::int64_t{mesh.newest.epoch} + 1},
                   {"height", static_cast<std::int64_t>(height)},
                   {"link_proof", raw_value(link_key.sign(offer.raw))},
                   {"vm", raw_value(mesh.next_vm.value_or(mesh.newest.vm).prices)},
                   {"vote_key", raw_value(vote_key.public_part())},
                   {"vote_proof", raw_value(vote_key.sign(offer.raw))}});
}

std::int64_t may_ask_at_ms(const value_map& row) {
  return find(row, "asked_ms") ? number_in(row, "asked_ms") + epoch_pause_ms : 0;
}

} // namespace tallymesh::contracts::membership
