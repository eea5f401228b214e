#include "contracts/model/mesh_facts.hpp"

#include <algorithm>

namespace tallymesh::contracts {

std::string_view to_string(node_role role) {
  static constexpr std::string_view names[] = {"voter",    "leaving", "candidate", "invited",
                                               "observer", "retired", "none"};
  return names[static_cast<std::size_t>(role)];
}

bool is_party_name(std::string_view name) {
  return is_name(name) && !tier_named(name) && name != "anyone" && name != "admins"
         && name != "author";
}

std::size_t mesh_facts::voters() const { return std::ranges::count_if(parties, &party::votes); }

bool mesh_facts::needs_epoch() const {
  return next_vm || std::ranges::any_of(parties, [](const party& x) {
           return x.offered || x.role == node_role::leaving;
         });
}

bool mesh_facts::seal_if_ready() {
  voter_set next{newest.epoch + 1, next_vm.value_or(newest.vm), newest.lanes, {}};
  std::size_t absent = 0;
  for (node_index i = 0; i < parties.size(); ++i) {
    const auto& member = parties[i];
    // A candidate joins only with an offer. One that never starts would count as a faulty
    // voter.
    const bool joins = member.role == node_role::candidate && member.offered; // S21.2
    if (member.role != node_role::voter && !joins) continue;
    if (!member.offered) ++absent;
    next.voters.push_back({i, member.name, member.address, member.link_key,
                           member.offered ? *member.offered : newest.find(i)->vote_key});
    next.lanes = std::max<std::uint16_t>(next.lanes, i + 1);
  }
  const auto size = next.voters.size();
  constexpr std::size_t min_fault_tolerant_voters = 4;
  // S19.3: a set needs four voters, with two exceptions. A single voter can stay alone. Two or
  // three, as a recovery can leave them, can stay as many or grow one by one.
  const bool may_be_few = voters() == 1 ? size == 1 : size >= voters();
  if ((size < min_fault_tolerant_voters && !may_be_few) || size > limits::max_nodes)
    return false;
  // S21.3: a voter without an offer keeps its old key, and may be down. With more such voters
  // than the new set tolerates, its epoch could begin without a quorum. With more than the old
  // set tolerates, a quorum of old keys could survive, and be stolen later.
  if (absent > std::min(faulty(), (size - 1) / 3)) return false;
  for (node_index i = 0; i < parties.size(); ++i) {
    auto& member = parties[i];
    if (member.role == node_role::leaving) {
      member.role = node_role::retired;
      member.last_epoch = newest.epoch;
    }
    if (next.find(i)) {
      member.role = node_role::voter;
      member.host.reset();
    }
    member.offered.reset();
  }
  newest = std::move(next);
  next_vm.reset();
  return true;
}

void mesh_facts::recover(const voter_set& next) {
  for (node_index i = 0; i < parties.size(); ++i) {
    auto& member = parties[i];
    const auto* voter = next.find(i);
    member.offered.reset();
    if (voter && !voter->address.empty()) member.address = voter->address;
    if (voter && member.role == node_role::retired) { // by a sealing that is void now
      member.role = node_role::leaving;
    } else if (!voter && member.role == node_role::leaving) {
      member.role = node_role::retired;
      member.last_epoch = next.epoch - 1;
    } else if (!voter && member.role == node_role::voter) {
      member.role = node_role::candidate;
    }
  }
  // `newest` may have been sealed with a new VM, and never have come into force. The decision
  // for that VM must not be lost with it. So it is pending again, unless `next` has this VM.
  if (!next_vm) next_vm = newest.vm;
  if (next_vm == next.vm) next_vm.reset();
  newest = next;
}

std::optional<node_index> mesh_facts::index_of(std::string_view party_name) const {
  if (names)
    if (const auto at = names->numbers.find(party_name); at != names->numbers.end())
      return at->second;
  // Parties that were added after `index_names` are not in the index.
  for (auto i = names ? names->parties : 0; i < parties.size(); ++i)
    if (parties[i].name == party_name) return static_cast<node_index>(i);
  return std::nullopt;
}

void mesh_facts::index_names() {
  if (names && names->parties == parties.size()) return;
  name_index index{.numbers = {}, .parties = parties.size()};
  for (node_index i = 0; i < parties.size(); ++i)
    index.numbers.emplace(parties[i].name, i);
  names = std::make_shared<const name_index>(std::move(index));
}

const account* mesh_facts::find_account(node_index home, std::string_view name) const {
  static const account of_software{.granted = scope_set::all()};
  if (home >= parties.size()) return nullptr;
  if (name == node_account) return parties[home].has_node() ? &of_software : nullptr;
  const auto& accounts = *parties[home].accounts;
  const auto found = accounts.find(name);
  return found == accounts.end() ? nullptr : &found->second;
}

const account* mesh_facts::find_account(std::string_view account_at_party) const {
  const auto at = account_at_party.find('@');
  if (at == account_at_party.npos) return nullptr;
  const auto home = index_of(account_at_party.substr(at + 1));
  return home ? find_account(*home, account_at_party.substr(0, at)) : nullptr;
}

void mesh_facts::put_account(node_index home, std::string name, account content) {
  auto next = std::make_shared<account_map>(*parties.at(home).accounts);
  next->insert_or_assign(std::move(name), std::move(content));
  parties[home].accounts = std::move(next);
}

} // namespace tallymesh::contracts
