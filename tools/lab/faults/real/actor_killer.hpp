// Kills or pauses single actors in running nodes, and checks that their supervisor restarts the
// killed ones. Connects with the operator's key, like `tally shell`. Main thread.
#pragma once

#include "configs/genesis.hpp"
#include "tools/admin/shell/client.hpp"

#include <filesystem>

namespace tallymesh::faults {

class actor_killer {
public:
  /// `mesh`: a folder that `tally init` created.
  static result<std::unique_ptr<actor_killer>> attach(const std::filesystem::path& mesh);

  struct killed {
    std::uint16_t node = 0;
    std::string actor;
    std::int64_t starts_before = 0;
  };
  /// Errors: those of the link, or the reason why the node refuses.
  result<killed> kill(std::uint16_t node, const std::string& actor);
  /// The node ends the pause by itself. Errors: as above.
  result<void> pause(std::uint16_t node, const std::string& actor,
                     std::chrono::milliseconds time);
  /// True if the actor was restarted and runs. False if the node does not answer.
  bool runs_again(const killed& victim);

private:
  actor_killer(configs::genesis mesh, const signing_key& key);

  configs::genesis mesh_;
  tally::mesh_client client_;
};

} // namespace tallymesh::faults
