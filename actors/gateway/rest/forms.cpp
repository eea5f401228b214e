#include "actors/gateway/rest/forms.hpp"

#include <boost/unordered/unordered_flat_set.hpp>

namespace tallymesh::gateway::rest {

result<operation_name> operation_in(const call& handled) {
  const auto id = operation_id::from_hex(handled.path[0]);
  if (!id)
    return make_error(errc::malformed, "an operation's id has 32 hexadecimal characters");
  operation_name name{*id};
  TALLYMESH_TRY(name.author, author_in(handled));
  if (handled.find("height")) {
    TALLYMESH_TRY(name.height, handled.number("height", 0, 1, INT64_MAX));
  }
  return name;
}

result<std::optional<account_id>> author_in(const call& handled) {
  const auto text = handled.find("author");
  if (!text) return std::optional<account_id>();
  const auto separator = std::min(text->find('@'), text->size());
  const auto home =
      handled.api.node.rules()->mesh().index_of(text->substr(separator).erase(0, 1));
  if (separator == 0 || !home)
    return make_error(errc::malformed, "author must be an account, written account@party");
  return std::optional(account_id{text->substr(0, separator), *home});
}

result<page_request> page_in(const call& handled, std::string_view cursor_name,
                             std::size_t default_limit) {
  TALLYMESH_TRY(const auto limit, handled.number("limit", default_limit, 1, max_page_rows));
  return page_request{limit, handled.find(cursor_name)};
}

result<std::optional<block_height>> height_in(const call& handled) {
  if (!handled.find("at")) return std::optional<block_height>();
  TALLYMESH_TRY(const auto height, handled.number("at", 0, 0, INT64_MAX));
  return std::optional(height);
}

row_name row_in(const call& handled) { return {handled.path[0], handled.key}; }

result<event_filter> event_filter_in(const call& handled) {
  return make_event_filter(handled.context(), {handled.find("kinds"), handled.find("contract"),
                                               handled.find("table"), handled.find("record")});
}

operation_lines take_lines(contracts::operation_reader& reader, std::string_view& text,
                           std::size_t& line, std::size_t limit) {
  constexpr std::size_t usual_line_bytes = 128;
  const auto expected = std::min(text.size() / usual_line_bytes, limit);
  operation_lines taken;
  taken.operations.reserve(expected);
  boost::unordered_flat_set<operation_id, id_hash> client_ids(expected);
  while (!text.empty()) {
    const auto end = std::min(text.find('\n'), text.size());
    // The line without trailing spaces and CR. For a blank line, npos + 1 is 0.
    const auto content = text.substr(0, text.substr(0, end).find_last_not_of("\r ") + 1);
    // At the limit we still remove blank lines, so that `text` is empty unless it has another
    // operation.
    if (!content.empty() && taken.numbers.size() == limit) break;
    text.remove_prefix(std::min(end + 1, text.size()));
    ++line;
    if (content.empty()) continue;
    taken.numbers.push_back(line);
    auto& read = taken.operations.emplace_back(reader.read_json(content));
    if (read.content && read.client_id && !client_ids.insert(*read.client_id).second)
      read.content =
          make_error(errc::conflict, "an earlier line of this request has the same id");
  }
  return taken;
}

callback<operation_status> sending_status(const call& handled, const responder& respond,
                                          unsigned pending_status) {
  return respond.after<operation_status>(
      [&node = handled.api.node, pending_status](const operation_status& status) {
        return json_response(published_status(node.rules()->mesh(), status),
                             status.receipt ? 200 : pending_status);
      });
}

std::optional<api::label_texts> label_of(const contracts::label_map& labels) {
  const auto found = labels.find("");
  if (found == labels.end()) return std::nullopt;
  return api::label_texts(found->second.begin(), found->second.end());
}

std::optional<api::named<api::label_texts>> part_labels_of(const contracts::label_map& labels) {
  api::named<api::label_texts> parts;
  for (const auto& [path, texts] : labels)
    if (!path.empty()) parts.emplace_back(path, api::label_texts(texts.begin(), texts.end()));
  return if_set(std::move(parts));
}

api::named<std::string> types_of(const std::vector<contracts::field>& fields) {
  api::named<std::string> types;
  for (const auto* field : in_declared_order(fields))
    types.emplace_back(field->name, field->type_text());
  return types;
}

api::operation_status published_status(const contracts::mesh_facts& mesh,
                                       const operation_status& status) {
  if (status.receipt)
    return published(*status.receipt, party_name(mesh, status.receipt->lane),
                     status.events_left_out);
  return api::operation_state{
      status.id->hex(), status.state == operation_state::accepted ? "accepted" : "pending"};
}

} // namespace tallymesh::gateway::rest
