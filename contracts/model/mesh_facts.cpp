#include "contracts/model/mesh_facts.hpp"

#include <algorithm>

namespace tallymesh::contracts {

std::string_view to_string(node_role x) {
  static constexpr std::string_view names[] = {"voter",   "leaving",  "candidate",
                                               "invited", "observer", "retired"};
  return names[static_cast<std::size_t>(x)];
}

std::size_t mesh_facts::voters() const { return std::ranges::count_if(nodes, &node::votes); }

bool mesh_facts::needs_epoch() const {
  return next_vm || std::ranges::any_of(nodes, [](const node& x) {
           return x.offered || x.role == node_role::leaving;
         });
}

bool mesh_facts::seal_if_ready() {
  voter_set next{newest.epoch + 1, next_vm.value_or(newest.vm), newest.lanes, {}};
  std::size_t absent = 0;
  for (node_index i = 0; i < nodes.size(); ++i) {
    const auto& member = nodes[i];
    const bool joins = member.role == node_role::candidate && member.offered; // S21.2
    if (member.role != node_role::voter && !joins) continue;
    if (!member.offered) ++absent;
    next.voters.push_back({i, member.name, member.address, member.link_key,
                           member.offered ? *member.offered : newest.find(i)->vote_key});
    next.lanes = std::max<std::uint16_t>(next.lanes, i + 1);
  }
  const auto size = next.voters.size();
  // S19.3: after a recovery, two or three voters can stay as many, or grow one by one.
  const bool may_be_few = voters() == 1 ? size == 1 : size >= voters();
  if ((size < 4 && !may_be_few) || size > limits::max_nodes) return false;
  if (absent > std::min(faulty(), (size - 1) / 3)) return false; // S21.3
  for (node_index i = 0; i < nodes.size(); ++i) {
    auto& member = nodes[i];
    if (member.role == node_role::leaving) {
      member.role = node_role::retired;
      member.last_epoch = newest.epoch;
    }
    if (next.find(i)) member.role = node_role::voter;
    member.offered.reset();
  }
  newest = std::move(next);
  next_vm.reset();
  return true;
}

void mesh_facts::recover(const voter_set& next) {
  for (node_index i = 0; i < nodes.size(); ++i) {
    auto& member = nodes[i];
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
  if (!next_vm) next_vm = newest.vm;
  if (next_vm == next.vm) next_vm.reset();
  newest = next;
}

std::optional<node_index> mesh_facts::index_of(std::string_view node_name) const {
  const auto at = std::find_if(nodes.begin(), nodes.end(),
                               [&](const auto& each) { return each.name == node_name; });
  if (at == nodes.end()) return std::nullopt;
  return static_cast<node_index>(at - nodes.begin());
}

const account* mesh_facts::find_account(node_index home, std::string_view name) const {
  static const account of_software{.granted = scope_set::all()};
  if (home >= nodes.size()) return nullptr;
  if (name == node_account) return &of_software;
  const auto& accounts = *nodes[home].accounts;
  const auto found = accounts.find(name);
  return found == accounts.end() ? nullptr : &found->second;
}

const account* mesh_facts::find_account(std::string_view account_at_node) const {
  const auto at = account_at_node.find('@');
  if (at == account_at_node.npos) return nullptr;
  const auto home = index_of(account_at_node.substr(at + 1));
  return home ? find_account(*home, account_at_node.substr(0, at)) : nullptr;
}

void mesh_facts::put_account(node_index home, std::string name, account x) {
  auto next = std::make_shared<account_map>(*nodes.at(home).accounts);
  next->insert_or_assign(std::move(name), std::move(x));
  nodes[home].accounts = std::move(next);
}

} // namespace tallymesh::contracts
