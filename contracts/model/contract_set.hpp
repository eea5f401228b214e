// All active contracts, built-in ones included, and the nodes and accounts of the mesh. An
// activation creates a new set. Immutable; any thread.
#pragma once

#include "contracts/model/by_name.hpp"
#include "contracts/model/mesh_facts.hpp"

namespace tallymesh::contracts {

struct builtin;
struct contract_change;

struct contract_entry {
  contract declared;
  std::string source;                                 ///< the contract file
  const builtin* native = nullptr;                    ///< null unless the contract is built in
  std::shared_ptr<const contract_change> change = {}; ///< null unless one runs in steps
};

class contract_set;
using contract_set_ptr = std::shared_ptr<const contract_set>;

/// What an activated `candidate` could read but `actor` may not: the first such table, hidden
/// field or action, for example "people.cards.pin". Nothing if there is none.
///
/// A contract reads with its own rights. So the results of trying a candidate on real rows
/// could show an account what the account itself may not read.
std::optional<std::string> beyond_rights(const contract_set& rules, const contract& candidate,
                                         const actor& actor);

class contract_set {
public:
  /// A reference, as seen from the table that it points to.
  struct referrer {
    const table* referring = nullptr;
    std::size_t reference = 0; ///< index into table::references
  };

  /// Errors: bad_config (duplicate names, invalid references, rights of unknown parties or
  /// accounts).
  static result<contract_set_ptr> make(mesh_facts mesh, std::vector<contract_entry> all);
  /// A copy with an additional contract or another version of one. Errors as above.
  result<contract_set_ptr> with(contract_entry next) const;
  // These copies share the contracts.
  /// A frozen contract refuses all actions. Its tables can be read.
  contract_set_ptr with_frozen(std::string_view name, bool frozen) const;
  /// `mesh` has at least the nodes and accounts of this set.
  contract_set_ptr with_mesh(mesh_facts mesh) const;

  const contract* find_contract(std::string_view name) const;
  /// By "contract.table".
  const table* find_table(std::string_view full_name) const;
  const contract_entry* find_entry(std::string_view name) const;
  /// The contract of the same name as that of `table`, which must exist.
  const contract_entry& owner_of(const table& table) const;
  bool is_frozen(std::string_view name) const { return frozen_.contains(name); }
  /// Includes the references of versions whose indexes are being built.
  const std::vector<referrer>& referrers(const table& to) const;
  const std::map<std::string, contract_entry, std::less<>>& contracts() const {
    return linked_->all;
  }
  const mesh_facts& mesh() const { return mesh_; }

private:
  struct linked_contracts {
    std::map<std::string, contract_entry, std::less<>> all;
    by_name<const table*> tables;                            ///< by full name
    std::map<const table*, std::vector<referrer>> referrers; ///< never iterated

    result<void> link(const table& table);
    void link_next_version(const table& table);
  };

  contract_set() = default;
  std::vector<contract_entry> entries() const;

  mesh_facts mesh_;
  std::set<std::string, std::less<>> frozen_;
  std::shared_ptr<const linked_contracts> linked_;
};

} // namespace tallymesh::contracts
