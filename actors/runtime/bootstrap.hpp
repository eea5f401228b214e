// A node *bootstraps* from its first start, or from a loss of data, until its peers confirm
// that it has caught up (S16.7). Meanwhile its tables may lack what clients were told. A file
// in the data directory keeps this state across restarts. Any thread.
//
// Without it, a node that was restored from last week's backup would answer at once with last
// week's rows. It would also let in accounts that were disabled since, and show rows that were
// erased.
#pragma once

#include "configs/node_config.hpp"
#include "messages/protocol/block.hpp"

namespace tallymesh::node {

struct context;

/// Call it before the ledger is opened. True if the ledger is missing, or if the node has not
/// caught up before it stopped. Errors of all functions: those of the disk.
result<bool> must_bootstrap(const configs::node_config& config);
/// For a node that does not run.
result<void> require_bootstrap(const configs::node_config& config);
result<void> begin_bootstrap(context& node);
/// Call it when peers confirm the node's height. Does nothing while rows remain to be erased:
/// the node may have confirmed their erasure before it lost its data. The first call sets
/// `caught_up_height`. It does not wait for erasures that are ordered above this height,
/// because new ones may never stop coming.
result<void> try_end_bootstrap(context& node, std::optional<block_height>& caught_up_height);

} // namespace tallymesh::node
