// The names for people that administrators give to their node and its accounts. Every account
// may read them. Any thread.
#pragma once

#include "actors/gateway/backend/backend.hpp"

namespace tallymesh::gateway {

/// Nothing if it has none, or if the ledger cannot be read: the state of a node must be shown
/// even then.
std::optional<std::string> display_name_of(const backend& local, const std::string& node,
                                           std::string_view account = contracts::node_account);

} // namespace tallymesh::gateway
