// Tables, rows, their changes and the rights on them.
#include "actors/gateway/http/content.hpp"
#include "actors/gateway/rest/forms.hpp"
#include "contracts/access/key_ranges.hpp"
#include "messages/encoding/encoding.hpp"
#include "storage/ledger/ledger.hpp"

namespace tallymesh::gateway::rest {

namespace {

constexpr std::size_t stream_part_bytes = 128 * 1024;

result<row_query> row_query_in(const call& handled) {
  row_query query{handled.path[0]};
  TALLYMESH_TRY(query.page, page_in(handled, "after"));
  TALLYMESH_TRY(query.height, height_in(handled));
  TALLYMESH_TRY(query.with_last_change, handled.flag("last_change"));
  TALLYMESH_TRY(query.is_descending, handled.flag("descending"));
  for (const auto& [name, text] : handled.query)
    if (name != "limit" && name != "after" && name != "at" && name != "last_change"
        && name != "descending" && std::ranges::count(freshness_keys, name) == 0)
      query.conditions.push_back(condition::from_text(name, text));
  return query;
}

api::row_entry published_row(visible_row row) {
  api::row_entry entry{.key = {std::move(row.key)},
                       .row = {std::move(row.fields)},
                       .identity = to_text(row.identity),
                       .anonymised = if_any(std::move(row.anonymised))};
  auto& [place, time_ms, author] = row.last_change;
  // Lists fill in `last_change` only on request. A single row always has its place, but time
  // and author only on request.
  if (place.height == 0) return entry;
  entry.last_change =
      api::row_entry::change_summary{.height = place.height, .index = place.index};
  if (author.empty()) return entry;
  entry.last_change->time_ms = time_ms;
  entry.last_change->author = std::move(author);
  return entry;
}

result<row_form> form_at(const query_context& context, const std::string& table,
                         std::optional<block_height> height) {
  if (!height) return row_form();
  TALLYMESH_TRY(const auto* declared, context.table(table));
  return table_versions(context, *declared).form_at(*height);
}

/// All rows of a list as NDJSON. Only one part is in memory.
struct row_stream {
  node_api& api;
  const requester caller;
  const std::string token;
  row_query query;
  bool has_ended = false;

  result<std::string> next_part() {
    // If one of the following steps fails, the stream has ended.
    has_ended = true;
    TALLYMESH_TRY(auto reader, api.reauthenticate(token));
    const query_context context(api.node, caller.with_rights(std::move(reader)),
                                stream_part_bytes);
    TALLYMESH_TRY(auto page, list_rows(context, query));
    TALLYMESH_TRY(const auto form, form_at(context, query.table, query.height));
    has_ended = page.next.empty();
    query.page.cursor = page.next;
    // All later parts read at the height of the first, so the stream is one snapshot. A list by
    // an index has no height, and reads the present rows.
    query.height = page.height;
    std::string lines;
    text::json_out out(lines);
    for (auto& row : page.rows) {
      auto entry = published_row(std::move(row));
      entry.form = form;
      api::write(out, entry);
      out.end_line();
    }
    return lines;
  }
};

result<response> stream_rows(const call& handled) {
  if (handled.find("limit"))
    return make_error(errc::malformed,
                      "a stream has all rows; leave out limit, or ask for application/json");
  TALLYMESH_TRY(auto query, row_query_in(handled));
  handled.caller.trail->state_purpose("export");
  query.page.limit = max_page_rows;
  const auto stream = std::make_shared<row_stream>(
      row_stream{handled.api, handled.caller, handled.token, std::move(query)});
  response first{200, ndjson_type};
  TALLYMESH_TRY(first.body, stream->next_part());
  if (stream->query.height)
    first.headers.emplace_back("Tallymesh-Height", std::to_string(*stream->query.height));
  if (stream->has_ended) return first;
  first.more = [stream](auto take) {
    if (stream->has_ended) return take(std::nullopt);
    // The status is already sent, so a problem becomes the last line.
    const callback<std::string> send = [stream, take](result<std::string> part) {
      if (!part) stream->has_ended = true;
      take(part ? std::move(*part) : problem(part.error()).body + '\n');
    };
    stream->api.run(workload::page, stream->caller.share_name(), send, [stream, send] {
      stream->api.read(stream->caller.share_name(), send, [stream, send]() -> result<void> {
        TALLYMESH_TRY(auto part, stream->next_part());
        send(std::move(part));
        return {};
      });
    });
  };
  return first;
}

api::change_page change_list(change_page page, bool with_keys) {
  api::change_page out{.next = if_set(page.next)};
  for (auto& change : page.changes) {
    const char* const store_or_delete = change.is_store ? "store" : "delete";
    out.changes.push_back({.height = change.height,
                           .time_ms = change.time_ms,
                           .operation = change.operation.hex(),
                           .author = std::move(change.author),
                           .action = change.is_retirement ? "retire" : store_or_delete,
                           .call = if_set(change.call),
                           .before = {std::move(change.before)},
                           .after = {std::move(change.after)},
                           .erased = if_set(change.is_erased),
                           .migration = std::move(change.migration),
                           .before_form = std::move(change.before_form),
                           .after_form = std::move(change.after_form),
                           .old_key = change.old_key(),
                           .new_key = change.new_key(),
                           .identity = to_text(change.identity),
                           .anonymised = if_any(std::move(change.anonymised)),
                           .anonymises = if_set(change.anonymises)});
    if (auto* key = change.key.as<value_list>();
        key != nullptr && (with_keys || change.has_earlier_key))
      out.changes.back().key = api::key_values{std::move(*key)};
  }
  return out;
}

/// The fields that are hidden in all or in some of the rows that the reader sees. Rows do not
/// say whether a field is hidden or has no value.
void add_hidden(api::table_summary& summary, const contracts::read_rights& rights,
                const contracts::table& table) {
  const auto reader = rights.reader.actor();
  const auto own_rows = own_rows_of(table, table.readers, reader);
  for (const auto& hidden : table.hidden) {
    const auto sees = [&](const value_map& row) {
      return rights.may_select_by(table, hidden.first, row);
    };
    // The field is not listed if the reader sees it in every row of the table, which `sees({})`
    // asks. It is not listed either if the reader sees only its own rows, by party or as their
    // author, and sees the field in all of these.
    const bool sees_own =
        std::ranges::all_of(own_rows, sees)
        && (!rights.depends_on_author(table) || covers_author(hidden.second, reader));
    if (sees({}) || (sees_own && !rights.may_read_all(table))) continue;
    summary.hidden.emplace_back(table.fields[hidden.first].name,
                                rights.may_follow(table, hidden.first) ? "some" : "all");
  }
}

std::optional<api::named<std::string>> defaults_of(const contracts::table& table) {
  api::named<std::string> texts;
  for (const auto& field : table.fields)
    if (!field.default_value.is_null())
      texts.emplace_back(field.name, field.default_value.to_text());
  if (texts.empty()) return std::nullopt;
  return texts;
}

std::optional<api::named<std::vector<std::string>>>
only_values_of(const contracts::explained_right& right) {
  if (right.only_values.empty()) return std::nullopt;
  api::named<std::vector<std::string>> by_field;
  for (const auto& [name, values] : right.only_values)
    by_field.emplace_back(name, texts_of(values));
  return by_field;
}

response binary(const bytes& encoded) {
  return {200, "application/octet-stream", {encoded.begin(), encoded.end()}};
}

} // namespace

result<api::table_list> get_tables(const call& handled) {
  const auto context = handled.context();
  TALLYMESH_TRY(const auto summaries, list_tables(context));
  api::table_list list;
  for (const auto& summary : summaries) {
    const auto& table = *summary.declared;
    const auto names_of = [&](const contracts::field_numbers& fields) {
      std::vector<std::string> names;
      for (const auto number : fields)
        names.push_back(table.fields[number].name);
      return names;
    };
    list.push_back({.table = table.full_name,
                    .readable = summary.is_readable,
                    .all_rows = summary.has_all_rows,
                    .records = summary.rows,
                    .key = names_of(table.key),
                    .fields = types_of(table.fields),
                    .defaults = defaults_of(table),
                    .label = label_of(table.labels),
                    .labels = part_labels_of(table.labels),
                    .personal = if_any(names_of(table.personal))});
    for (const auto& index : table.indexes)
      list.back().indexes.push_back(names_of(index));
    for (const auto* references : {&table.references, &table.sql.references})
      for (const auto& reference : *references) {
        if (!list.back().references) list.back().references.emplace();
        list.back().references->push_back({names_of(reference.fields), reference.table});
      }
    if (table.retire)
      list.back().retire = {list.back().key[table.retire->key_position], table.retire->days,
                            if_set(summary.floor)};
    add_hidden(list.back(), context.rights, table);
  }
  return list;
}

result<response> get_rows(const call& handled) {
  const auto& accepted = handled.request.accept;
  if (accepts(accepted, ndjson_type) && !accepts(accepted, "application/json"))
    return stream_rows(handled);
  TALLYMESH_TRY(const auto query, row_query_in(handled));
  const auto context = handled.context();
  TALLYMESH_TRY(auto page, list_rows(context, query));
  api::row_page out{.next = if_set(page.next), .height = page.height};
  TALLYMESH_TRY(out.form, form_at(context, query.table, query.height));
  out.rows.reserve(page.rows.size());
  for (auto& row : page.rows)
    out.rows.push_back(published_row(std::move(row)));
  auto finished = json_response(out);
  // The ETag should change only with the rows, but cursor and height change even if the rows do
  // not. They are the last members of the body. So the ETag covers the body up to the first
  // byte of the cursor, which says whether there is one: a quote, or the n of null.
  constexpr std::string_view next_key = R"("next":)";
  const std::string_view body = finished.body;
  finished.etag = etag_of(body.substr(0, body.rfind(next_key) + next_key.size() + 1));
  return finished;
}

result<api::row_entry> get_one_row(const call& handled) {
  TALLYMESH_TRY(const auto height, height_in(handled));
  TALLYMESH_TRY(const bool with_last_change, handled.flag("last_change"));
  const auto context = handled.context();
  TALLYMESH_TRY(auto row, get_row(context, row_in(handled), height));
  if (with_last_change) {
    TALLYMESH_TRY(row.last_change, attribute(context, row.last_change.place));
  }
  // A single row has null for each anonymised field, whereas lists leave these fields out
  // (api::row_entry::anonymised).
  for (const auto& name : row.anonymised)
    put(row.fields, name, value());
  auto entry = published_row(std::move(row));
  TALLYMESH_TRY(entry.form, form_at(context, handled.path[0], height));
  return entry;
}

result<api::access_report> get_access(const call& handled) {
  const auto context = handled.context();
  TALLYMESH_TRY(const auto report,
                explain_access(context, row_in(handled), handled.find("account")));
  api::access_report out{.account = report.account,
                         .active = report.is_active,
                         .tier = std::string(to_string(report.tier)),
                         .table = handled.path[0],
                         .contract = report.contract->name,
                         .version = report.contract->version,
                         .source = report.contract->source.hex(),
                         .author = report.is_author,
                         .roles = texts_of(report.roles)};
  for (const auto& right : report.rights)
    out.rights.push_back({.right = right.right,
                          .given = right.given,
                          .only_where = if_set(right.only_where),
                          .only_values = only_values_of(right),
                          .needs_role = if_set(right.needs_role),
                          .needs_scope = if_set(right.needs_scope),
                          .by = if_set(right.granted_by),
                          .line = right.line});
  return out;
}

result<api::change_page> get_history(const call& handled) {
  TALLYMESH_TRY(const auto request, page_in(handled, "before"));
  TALLYMESH_TRY(auto page, row_history(handled.context(), row_in(handled), request,
                                       {.with_calls = handled.find("calls") == "true",
                                        .follows_row = handled.find("follow") != "false"}));
  return change_list(std::move(page), /*with_keys=*/false);
}

result<api::change_page> get_changes(const call& handled) {
  change_query query;
  query.table = handled.path[0];
  query.field = handled.find("field");
  query.with_calls = handled.find("calls") == "true";
  TALLYMESH_TRY(query.page, page_in(handled, "before"));
  TALLYMESH_TRY(query.since_ms, handled.number("since_ms", 0, 0, INT64_MAX));
  TALLYMESH_TRY(query.author, author_in(handled));
  TALLYMESH_TRY(auto page, list_changes(handled.context(), query));
  return change_list(std::move(page), /*with_keys=*/true);
}

result<response> get_snapshot(const call& handled) {
  TALLYMESH_TRY(const auto head, handled.api.node.ledger.head());
  TALLYMESH_TRY(const auto height, handled.number("at", head.height, 0, head.height));
  TALLYMESH_TRY(const bool with_last_change, handled.flag("last_change"));
  std::vector<bytes> keys;
  const auto selected = handled.find("keys").value_or("");
  for (std::size_t start = 0, end = 0; start < selected.size(); start = end + 1) {
    end = std::min(selected.find('.', start), selected.size());
    auto key = from_hex(std::string_view(selected).substr(start, end - start));
    if (!key || key->empty() || key->size() > limits::max_row_key_bytes)
      return make_error(errc::malformed,
                        "keys must be encoded keys in hexadecimal, with dots between them");
    keys.push_back(std::move(*key));
  }
  TALLYMESH_TRY(const auto page,
                read_snapshot(handled.context(), handled.path[0], height, handled.find("after"),
                              with_last_change, std::move(keys)));
  return binary(encode(page));
}

result<response> compare_table(const call& handled) {
  TALLYMESH_TRY(const auto answer,
                compare_rows(handled.context(), handled.path[0], as_bytes(handled.request.body),
                             handled.api.hashed));
  return binary(answer);
}

result<api::digest_page> get_digests(const call& handled) {
  TALLYMESH_TRY(const auto head, handled.api.node.ledger.head());
  TALLYMESH_TRY(const auto height, handled.number("at", head.height, 0, head.height));
  TALLYMESH_TRY(const auto digests,
                digest_tables(handled.context(), height, handled.find("after")));
  api::digest_page page{{.height = digests.height,
                         .salt_digest = digests.salt.hex(),
                         .execution = digests.execution.hex()},
                        digests.rows_read,
                        digests.rows_stored,
                        if_set(digests.next)};
  for (const auto& table : digests.tables)
    page.tables.push_back({table.name, table.rows, table.salted.hex()});
  return page;
}

result<api::search_result> get_search(const call& handled) {
  const auto context = handled.context();
  TALLYMESH_TRY(const auto hits, search(context, handled.find("q").value_or("")));
  api::search_result out{.accounts = hits.accounts, .tables = hits.tables};
  for (const auto& row : hits.rows)
    out.rows.push_back({published_row(row), row.table, row.is_exact});
  for (const auto& executed : hits.operations)
    out.operations.push_back(
        {executed.id.hex(), executed.height, account_name(context.mesh(), executed.author)});
  if (hits.block) out.blocks.push_back(*hits.block);
  return out;
}

} // namespace tallymesh::gateway::rest
