// A mesh of five nodes, of every tier, with four administrators and a guest each.
#pragma once

#include "contracts/model/contract_set.hpp"

namespace tallymesh::contracts {

inline mesh_facts five_nodes() {
  mesh_facts mesh;
  mesh.parties = {{"hq", tier::level1},
                  {"coop", tier::level2},
                  {"east", tier::level3},
                  {"west", tier::level3},
                  {"desk", tier::service}};
  for (node_index home = 0; home < mesh.parties.size(); ++home)
    for (const auto* account : {"clerk", "second", "third", "fourth", "guest"})
      mesh.put_account(home, account,
                       {.is_admin = account != std::string_view("guest"),
                        .granted = contracts::scope_set::all()});
  return mesh;
}

} // namespace tallymesh::contracts
