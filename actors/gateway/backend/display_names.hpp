// The display names that administrators give to their party and its accounts. Every account may
// read them. Any thread.
#pragma once

#include "actors/gateway/backend/backend.hpp"

namespace tallymesh::gateway {

/// `node`: any party, also one without a node. Nothing if there is no display name, or if the
/// ledger cannot be read: the state of a node must be shown even then.
std::optional<std::string> display_name_of(const backend& local, const std::string& node,
                                           std::string_view account = contracts::node_account);

} // namespace tallymesh::gateway
