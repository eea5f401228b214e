#include "actors/maintenance/keys/taking_part.hpp"

#include "contracts/builtin/mesh/membership.hpp"

#include "actors/runtime/log.hpp"

namespace tallymesh::maintenance {

namespace {

class participant {
public:
  explicit participant(node::context& context) : context_(context) {}

  result<std::vector<pending_operation>> run() {
    const auto epoch = context_.epoch();
    const auto rules = context_.in_force.current();
    const auto& self = rules->mesh().parties[context_.self()];
    std::vector<pending_operation> all;
    if (self.role == role::invited) all.push_back({"mesh", "started", {}, self.link_key.hex()});
    // If the tables already have the next voter set, it is sealed, and an offer must wait until
    // its epoch has begun.
    if (rules->mesh().newest.epoch != epoch->members.epoch) return all; // S21.5
    if (self.role == role::voter || self.role == role::candidate)
      TALLYMESH_CHECK(add_offer(all, *rules, epoch->has_key));
    return all;
  }

private:
  using role = contracts::node_role;

  /// Whether this release supports the VM. If not, it warns once.
  bool carries(const vm_id& vm) {
    if (contracts::carries(vm)) return true;
    if (reported_ == vm) return false;
    reported_ = vm;
    spdlog::warn("the mesh has selected \"{}\", which release {} does not support; install a "
                 "newer release, or this node stops when the next epoch begins",
                 vm.version, this_release().name);
    return false;
  }

  /// Offers a vote key for the next epoch if the mesh waits for one, or if this node is a
  /// candidate, was rekeyed, or has no key that it may use. It offers none for an epoch whose
  /// VM it cannot run.
  result<void> add_offer(std::vector<pending_operation>& all,
                         const contracts::contract_set& rules, bool has_key) {
    const auto& mesh = rules.mesh();
    const auto& self = mesh.parties[context_.self()];
    const auto& members = *rules.find_table(contracts::members_table);
    TALLYMESH_TRY(const auto stored_member,
                  context_.ledger->tables.row(
                      members.full_name, *contracts::key_of(members, value_list{self.name})));
    const auto row =
        stored_member.row ? contracts::stored_row(*stored_member.row) : value_map();
    const bool is_due =
        mesh.needs_epoch() || self.role == role::candidate || find(row, "rekeyed");
    if ((!is_due && has_key) || (mesh.next_vm && !carries(*mesh.next_vm))) return {};
    const auto epoch = mesh.newest.epoch + 1;
    TALLYMESH_TRY(const auto key, context_.keys.offer(epoch));
    // Nothing is due if the chain already has this offer.
    if (find(row, "offered")
        && contracts::raw_in<public_key>(row, "offered") == key.public_part())
      return {};
    // A decision of the voters can clear the offer, and the same key must then be offered
    // again. That needs a new id, so the purpose has the height of the row's last change.
    all.push_back(
        {"mesh", "ready",
         contracts::membership::offer(mesh, self.name, context_.registry.current().height, key,
                                      context_.link_key),
         fmt::format("key {} of epoch {} after height {}", key.public_part().hex(), epoch,
                     stored_member.last.height),
         is_due ? 0 : contracts::membership::may_ask_at_ms(row)});
    return {};
  }

  node::context& context_;
  vm_id reported_; ///< the last unsupported VM about which it has warned
};

} // namespace

task taking_part(node::context& context) {
  return {
      .name = "membership",
      .tables = {std::string(contracts::members_table), std::string(contracts::next_vm_table)},
      .run = [state = participant(context)](const node::context&,
                                            std::size_t) mutable { return state.run(); },
      .is_for = [](const contracts::mesh_facts::party&) { return true; }};
}

} // namespace tallymesh::maintenance
