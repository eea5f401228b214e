// Answers from counters, config and stores, for which no other actor is asked. On the
// introspector's thread.
#pragma once

#include "actors/runtime/context.hpp"
#include "messages/introspection/reports.hpp"

#include <array>

namespace tallymesh::introspector {

introspection::hello_report hello(const node::context& context,
                                  const configs::node_operator& identity);
introspection::tree_report tree(const node::context& context);
/// Errors: not_found; the context then lists all actors.
result<introspection::actor_details> one_actor(const node::context& context,
                                               const std::string& name);
introspection::actor_report describe_child(const node::child& child);
result<node::child> find_child(const node::context& context, const std::string& name);

result<introspection::ledger_report> ledger(const node::context& context);
/// The end of a page whose keys are hidden. The operator needs it to ask for the next page, but
/// gets only `name`, a salted digest of the key.
struct hidden_place {
  bytes name, key;
};
/// The last two pages that a connection has read of a table.
struct hidden_places {
  std::string table;
  std::array<hidden_place, 2> known;
};

/// A digest of a page of a table; pages of the same height can be compared. Never shows
/// content, because only contracts grant the right to read. With `hidden`, shows no keys
/// either, and the digest is salted with a signature that operators do not know, so that nobody
/// can guess rows from it.
result<introspection::rows_report> rows(const node::context& context,
                                        const introspection::rows_arguments& arguments,
                                        hidden_places* hidden);
introspection::contracts_report contracts(const node::context& context);
introspection::evidence_report evidence(const node::context& context, std::int64_t limit);
introspection::config_report config(const node::context& context);
/// Finds an operation on the chain or in stored batches. `where` is empty if it is in
/// neither. Errors: storage.
result<introspection::operation_report> find_operation(const node::context& context,
                                                       const operation_id& id);

} // namespace tallymesh::introspector
