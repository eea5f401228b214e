// What several handlers of the REST interface read from a URL or write into a response. Pure
// functions; any thread.
#pragma once

#include "actors/gateway/api/json_forms.hpp"
#include "actors/gateway/rest/handlers.hpp"

namespace tallymesh::gateway::rest {

/// The first variable segment of the path, and the query keys `author` and `height`. Errors:
/// malformed.
result<operation_name> operation_in(const call& handled);
/// The query key `author`, written account@party. Errors: malformed.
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

std::vector<std::string> texts_of(const auto& texts) { return {texts.begin(), texts.end()}; }

/// The label of a table or an action itself, and those of its parts.
std::optional<api::label_texts> label_of(const contracts::label_map& labels);
std::optional<api::named<api::label_texts>> part_labels_of(const contracts::label_map& labels);
/// The type of each field or parameter, in declared order.
api::named<std::string> types_of(const std::vector<contracts::field>& fields);

/// 200 with the receipt; otherwise the state of the operation, with `pending_status`.
callback<operation_status> sending_status(const call& handled, const responder& respond,
                                          unsigned pending_status = 202);
/// For an operation that is not refused.
api::operation_status published_status(const contracts::mesh_facts& mesh,
                                       const operation_status& status);

} // namespace tallymesh::gateway::rest
