// The release of this program, and the mesh versions that it supports. A mesh version stands
// for one VM, one link protocol and one format of the stores; the voters select it for each
// epoch (OPERATIONS.md, "Upgrade"). Value types; any thread.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>

namespace tallymesh {

using mesh_version = std::uint16_t; ///< from 1

struct release {
  std::string name; ///< "0.9.0"
  /// It speaks the link protocols of these versions. It has the VMs and reads the stores of all
  /// versions up to the newest.
  mesh_version oldest_protocol = 0, newest = 0;

  /// The newest one that both speak.
  std::optional<mesh_version> protocol_with(const release& other) const {
    const auto both = std::min(newest, other.newest);
    if (both < std::max(oldest_protocol, other.oldest_protocol)) return std::nullopt;
    return both;
  }
};

const release& this_release();

} // namespace tallymesh
