// What several handlers of the REST interface read from a URL or write into a response. Pure
// functions; any thread.
#pragma once

#include "actors/gateway/routing/json_response.hpp"

namespace tallymesh::gateway::rest {

/// The first variable segment of the path. Errors: malformed.
result<operation_id> operation_id_in(const call& handled);
/// The query key `author`, written account@node. Errors: malformed.
result<std::optional<account_id>> author_in(const call& handled);
/// The query key `limit`, and the one with the cursor. Errors: malformed.
result<page_request> page_in(const call& handled, std::string_view cursor_name,
                             std::size_t default_limit = default_page_rows);
row_name row_in(const call& handled);
/// Reads `at`.
result<std::optional<block_height>> height_in(const call& handled);
/// Errors: those of make_event_filter.
result<event_filter> event_filter_in(const call& handled);

struct operation_lines {
  std::vector<contracts::checked_operation> operations;
  std::vector<std::size_t> numbers; ///< of their lines, from 1
};
/// Removes up to `limit` operations from the start of `text`. `line`: the number of the last
/// line that was read; empty lines count, too.
operation_lines take_lines(contracts::operation_reader& reader, std::string_view& text,
                           std::size_t& line, std::size_t limit);

void write_texts(json_out& out, std::string_view name, const auto& texts) {
  out.key(name).begin_array();
  for (const auto& each : texts)
    out.text(each);
  out.end_array();
}

/// 200 with the receipt; otherwise the state of the operation, with `pending_status`.
callback<operation_status> sending_status(const call& handled, const responder& respond,
                                          unsigned pending_status = 202);
/// A receipt, or the state of an operation that is not refused.
/// Writes the members `label` and `labels`, if there are any.
json_out& write_labels(json_out& out, const contracts::label_map& labels);

void write_status(json_out& out, const contracts::mesh_facts& mesh,
                  const operation_status& status);

} // namespace tallymesh::gateway::rest
