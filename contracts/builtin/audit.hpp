// The built-in contract `audit`, in which each node anchors its audit log. audit.lua declares
// it. Any thread.
#pragma once

#include "contracts/execution/builtins.hpp"

namespace tallymesh::contracts::audit {

constexpr char anchors_table[] = "audit.anchors", activity_table[] = "audit.activity";
/// The most rows of `activity_table` that one anchor can add, as in audit.lua.
constexpr std::size_t max_activity_rows = 200;
/// Accounts with this role read the audit log of their node.
constexpr std::string_view auditor_role = "auditor";

builtin contract();

} // namespace tallymesh::contracts::audit
