// A synchronisation whose target is files: it reads the events of its tables, and decides when
// their writers commit. All of its state is in the manifests. Errors are those of the store and
// the node. One thread.
//
// The node filters events by the rights that the account has when they are read. If a right is
// taken away for a minute, the events of that minute lack rows, and the files would lack them
// for good. So the writers only buffer, and each commit first checks that the rules are still
// those of the start (F4). Otherwise the exporter ends with the error expired, and the next one
// decides what to write again. An erasure is confirmed only after all writers have committed
// its block.
#pragma once

#include "tools/sync/targets/export.hpp"
#include "tools/sync/targets/files/table_writer.hpp"

namespace tallymesh::tally::sync::files {

/// Also reports to the gateway. Errors: also bad_config; conflict, if another process writes;
/// expired, if it must be called again at once.
result<void> export_changes(const settings& file, const export_options& options);

/// The tables that have a manifest among these objects.
std::vector<std::string> tables_among(const std::vector<std::string>& names);

/// Whether the account can continue the files in the store. `names`: all its objects. Errors:
/// also bad_config.
result<void> check_target(const settings& file, chain_view& chain, objects::object_store& store,
                          const std::vector<std::string>& names);

} // namespace tallymesh::tally::sync::files
