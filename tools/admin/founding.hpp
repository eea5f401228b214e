// The beginning of a mesh: on one machine by `tally init`, or by founders who each keep their
// own keys. Their invitations go to one of them, and one welcome file comes back to all. Both
// files can be hostile. Implemented in commands/init.cpp and commands/found.cpp. Main thread.
#pragma once

#include "tools/admin/membership/party_list.hpp"
#include "tools/common/membership/invitation.hpp"

namespace tallymesh::tally {

/// All that can be chosen of a new genesis.
struct mesh_plan {
  std::string name, created;
  std::vector<configs::genesis_node> nodes{};
  std::vector<configs::genesis_party> parties{};
  std::vector<configs::genesis_contract> contracts{}; ///< files relative to the mesh directory
};

/// Without nodes yet. Errors: bad_config, conflict, those of reading and parsing a contract.
result<mesh_plan> plan_mesh(const std::string& name,
                            const std::vector<std::string>& contract_files);
/// Refuses the words that have a meaning in lists of rights, such as "anyone" or the name of
/// another tier: a right for that node would go to others. Errors: conflict.
result<void> check_node_name(const std::string& name, std::string_view tier);
/// Adds an entry that has a host, after all nodes. Errors: bad_config.
result<void> add_hosted_party(mesh_plan& plan, const membership::party_entry& entry);
/// Never changes a file. Errors: conflict, storage.
result<void> write_contracts(const std::filesystem::path& mesh, const mesh_plan& plan);
std::string genesis_text(const mesh_plan& plan);

/// `chosen`, or the default if that is 0. The request must have an address. Errors: bad_config.
result<std::uint16_t> gateway_port_for(const membership::invitation& request,
                                       std::uint16_t chosen);
/// Sets up the gateway of a prepared node: other hosts reach it with TLS, unless the node's
/// address is one of loopback. An operator may have edited the settings and installed a
/// certificate since an earlier call, so this changes only what a new address or port needs.
/// `chosen_port`: 0 for the default. `earlier_address`: of the last call, if any. Returns the
/// gateway's URL. Errors: bad_config, storage.
result<std::string> configure_gateway(const std::filesystem::path& directory,
                                      const membership::invitation& own,
                                      std::uint16_t chosen_port,
                                      const std::string& earlier_address);

/// `tally node prepare --founder`. `gateway_port` can be 0, for the default.
exit_code prepare_founder(const std::filesystem::path& mesh,
                          const membership::invitation& request, std::uint16_t gateway_port,
                          const invocation& args);
/// `tally node found`.
void add_found(command& node);
/// `tally node join`, for all founders in the mesh directory. Asks if `fingerprint` is empty.
result<exit_code> join_as_founder(const std::filesystem::path& mesh, const json::value& welcome,
                                  const std::string& fingerprint, const invocation& args);

} // namespace tallymesh::tally
