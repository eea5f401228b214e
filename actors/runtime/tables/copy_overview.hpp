// Which copies are in sync, as one account may see it: for GET /v1/copies, the metrics and
// `why`. It joins the register of copies with the reports of their nodes
// (machines/health/copy_reporter.hpp). Errors are those of the ledger. Any thread.
#pragma once

#include "actors/runtime/status/link_registry.hpp"
#include "contracts/access/principal.hpp"
#include "contracts/model/contract_set.hpp"
#include "messages/api/copies.hpp"

#include <functional>

namespace tallymesh::storage {
class ledger;
}

namespace tallymesh::node {

struct copy_query {
  const storage::ledger& ledger;
  contracts::contract_set_ptr rules;
  const peer_link::link_registry& links;
  /// Whether this node's tables may be out of date. It then knows the state of no copy.
  bool is_stale = false;

  const contracts::principal& viewer;
  /// Whether the viewer may read all rows of a table.
  std::function<bool(const contracts::table&)> reads_all = [this](const auto& table) {
    return contracts::may_read(table, viewer.actor());
  };
};

/// The viewer gets a table of a copy if it may read all its rows, or if it is the copy's
/// account or administrator. If it may read only some rows, it gets the copies of its own
/// party, and those that may write all rows, because its data comes from them; but no counts.
/// The members `node`, `height` and `now_ms` are left to the caller.
result<api::copy_list> list_copies(const copy_query& query);

} // namespace tallymesh::node
