#include "tools/sql/tables/table_reader.hpp"

#include "contracts/rows/canonical.hpp"
#include "contracts/rows/dates.hpp"

#include <map>

namespace tallymesh::tally::sql {

namespace {

using contracts::field_kind;

// What a request, and a row in JSON, cost compared with a row of a scan.
constexpr std::uint64_t request_cost = 500, json_row_cost = 4;
/// Even a small table gets a few requests.
constexpr std::uint64_t min_budget = 8 * request_cost;
/// An index is used only if the table has fewer changes than this since the height of the
/// query.
constexpr std::size_t max_recent_changes = 50;
constexpr std::size_t unused = SIZE_MAX;

// Rows from before a new version of the contract can hold other types than it declares. Such
// values keep their own type.

datum from_text(const contracts::field& field, std::string_view text) {
  if (field.kind == field_kind::date && contracts::is_date(text))
    return make_datum(kind::date, text);
  if (field.kind == field_kind::datetime)
    if (const auto us = contracts::microseconds_from_text(text))
      return make_datum(kind::time, contracts::microseconds_text(*us));
  if (field.kind == field_kind::local_datetime)
    if (const auto local = contracts::local_datetime_text(text))
      return make_datum(kind::local_time, *local);
  // A float is the decimal that is written for it.
  if (field.is_float() || field.kind == field_kind::long_decimal)
    if (const auto exact = number::from_text(text)) return make_datum(kind::decimal, *exact);
  if (field.is_float() && contracts::canonical_text(field, text))
    return make_datum(kind::extreme, text);
  return datum(text);
}

datum from_value(const contracts::field& field, const value& content) {
  if (const auto why = unreadable_cause(content); !why.empty())
    return make_datum(kind::hidden, why);
  if (const auto* text = content.as<std::string>()) return from_text(field, *text);
  if (const auto* whole = content.as<std::int64_t>())
    return make_datum(kind::integer, number{*whole});
  if (const auto* exact = content.as<decimal>())
    return make_datum(kind::decimal, number{exact->units, exact->scale});
  if (const auto* truth = content.as<bool>()) return make_boolean(*truth);
  // A page of a scan leaves out a missing value, so null there stands for a hidden one.
  return content.is_null() ? make_datum(kind::hidden)
                           : make_datum(kind::bytes, content.to_text());
}

datum from_json(const contracts::field& field, const json::value& content) {
  if (const auto why = unreadable_cause(content); !why.empty())
    return make_datum(kind::hidden, why);
  if (content.is_bool()) return make_boolean(content.get_bool());
  const auto text =
      content.is_string() ? std::string(content.get_string()) : json::serialize(content);
  if (field.kind == field_kind::bytes && from_hex(text)) return make_datum(kind::bytes, text);
  const bool is_integer = field.kind == field_kind::int64;
  if (is_integer || field.kind == field_kind::decimal)
    if (const auto exact = number::from_text(text))
      return make_datum(is_integer && exact->scale == 0 ? kind::integer : kind::decimal,
                        *exact);
  return from_text(field, text);
}

client::row_key key_of(const api::row_change& change) {
  return change.key ? client::texts_of(change.key->json) : client::row_key();
}

json::object attribution_of(std::int64_t time_ms, const std::string& author) {
  const auto ms = std::clamp(time_ms, contracts::min_datetime_ms, contracts::max_datetime_ms);
  return {{changed_at_column, contracts::datetime_text(ms)}, {changed_by_column, author}};
}

/// The row after a store, or before a delete or retirement. Null if it is erased.
const json::value& row_of_change(const api::row_change& change) {
  return change.action == "store" ? change.after.json : change.before.json;
}

const char* name_of_change(const api::row_change& change) {
  if (row_of_change(change).is_null()) return "erased";
  if (change.anonymises) return "anonymised";
  if (change.migration) return "migration";
  if (change.action == "retire") return "retired";
  if (change.action != "store") return "delete";
  return change.before.json.is_null() ? "insert" : "update";
}

bool is_temporary(const error& failure) {
  return failure.code == errc::unavailable || failure.code == errc::overloaded;
}

} // namespace

error interrupted_error() { return make_error(errc::refused, "the query was interrupted"); }

table_reader::table_reader(read_context& context, table_schema schema, bool may_select)
    : context_(context), schema_(std::move(schema)), may_select_(may_select),
      slots_(schema_.columns.size(), unused) {
  for (const auto column : schema_.identity) // SQLite reads these columns without saying so
    use_column(column);
}

void table_reader::use_column(std::size_t column) {
  if (slots_[column] != unused) return;
  slots_[column] = used_.size();
  used_.push_back(column);
  // Only a scan tells a hidden value from a missing one.
  if (!schema_.source.is_history && schema_.columns[column].readable_in != visibility::all_rows)
    may_select_ = false;
  if (const auto currency = schema_.columns[column].currency_column) use_column(*currency);
}

std::size_t table_reader::slot_of(std::size_t column) const {
  TALLYMESH_INVARIANT(slots_[column] != unused);
  return slots_[column];
}

result<void> table_reader::begin_request() {
  if (context_.is_interrupted) return interrupted_error();
  ++context_.requests;
  cost_ += request_cost;
  return {};
}

void table_reader::count_rows(std::size_t count) {
  context_.rows += count;
  context_.meter.update(context_.rows, schema_.source.name());
  cost_ += count * json_row_cost;
}

std::uint64_t table_reader::budget() const { return schema_.rows + min_budget; }

result<void> table_reader::scan(scan_position& position, row_block& rows) {
  if (schema_.source.is_history) {
    position.has_ended = true;
    return read_history({}, rows);
  }
  TALLYMESH_CHECK(begin_request());
  TALLYMESH_TRY(const auto answer,
                context_.client.snapshot_page(schema_.source.table,
                                              {{"at", context_.height},
                                               {"after", unless_empty(position.cursor)},
                                               last_change_parameter()}));
  TALLYMESH_TRY(const auto page, decode<table_page>(as_bytes(answer)));
  for (const auto& each : page.rows)
    TALLYMESH_CHECK(append_encoded(each, rows));
  count_rows(page.rows.size());
  position = {page.next, page.next.empty()};
  return {};
}

/// The parameter `last_change` makes the node look up the block of each row, so we set it only
/// if the query uses a column that needs it.
client::parameter table_reader::last_change_parameter() const {
  const bool is_used = std::ranges::any_of(
      used_, [&](std::size_t column) { return schema_.columns[column].name.starts_with('_'); });
  return {"last_change", unless_empty(is_used ? "true" : "")};
}

result<void> table_reader::append_encoded(const keyed_row& encoded, row_block& rows) const {
  TALLYMESH_TRY(const auto fields, decode<value_map>(encoded.row));
  for (const auto column : used_) {
    const auto& field = schema_.columns[column].field;
    std::string_view name = field.name;
    if (name == changed_at_column)
      name = changed_at_field;
    else if (name == changed_by_column)
      name = changed_by_field;
    const auto* field_value = find(fields, name);
    const bool is_withheld = schema_.columns[column].readable_in == visibility::no_rows;
    rows.push_back(field_value != nullptr
                       ? from_value(field, *field_value)
                       : make_datum(is_withheld ? kind::hidden : kind::null));
  }
  return {};
}

void table_reader::append_json(const json::value& fields, const json::value& extra,
                               row_block& rows) const {
  for (const auto column : used_) {
    const auto& declared = schema_.columns[column];
    const auto* field_value = member(extra, declared.name);
    if (field_value == nullptr) field_value = member(fields, declared.field.name);
    const bool is_readable = declared.readable_in == visibility::all_rows;
    rows.push_back(field_value != nullptr
                       ? from_json(declared.field, *field_value)
                       : make_datum(is_readable ? kind::null : kind::hidden));
  }
}

void table_reader::append_listed(const api::row_entry& entry, row_block& rows) const {
  const auto& last = entry.last_change;
  append_json(entry.row.json,
              last ? attribution_of(last->time_ms.value_or(0), last->author.value_or(""))
                   : json::object(),
              rows);
}

result<std::optional<row_block>>
table_reader::select(const std::vector<condition>& conditions) {
  const auto selected =
      may_select_ && cost_ < budget() ? best_selection(schema_, conditions) : std::nullopt;
  if (!selected) return std::optional<row_block>();
  auto rows = read_selection(*selected);
  if (rows || is_temporary(rows.error())) return rows;
  // Some accounts may read rows, but not search them. Other errors recur in the scan.
  may_select_ = false;
  return std::optional<row_block>();
}

/// Indexes hold only the present. So rows that have changed since the height are read again by
/// their key, whether the index has listed them or not.
result<std::optional<row_block>> table_reader::read_selection(const selection& selected) {
  row_block rows;
  if (schema_.source.is_history) {
    TALLYMESH_CHECK(read_history(selected.equal, rows));
    return std::optional(std::move(rows));
  }
  // Ranges of keys can be read at the height of the query, but an index only as it is now.
  TALLYMESH_TRY(const auto entries, list_rows(selected.query, !selected.uses_index));
  if (!entries) return std::optional<row_block>();
  // This must follow the index read, so that it also covers changes during that read.
  TALLYMESH_TRY(const auto changed,
                selected.uses_index ? keys_changed_since() : std::optional(changed_keys()));
  // Each changed row takes a request of its own, so with many of them a scan is cheaper.
  if (!changed || changed->size() * request_cost > budget()) return std::optional<row_block>();
  for (const auto& each : *entries)
    if (changed->empty() || !changed->contains(client::texts_of(each.key.json)))
      append_listed(each, rows);
  for (const auto& key : *changed)
    TALLYMESH_CHECK(read_row(key, rows));
  return std::optional(std::move(rows));
}

/// Nothing if the budget ends first.
result<std::optional<std::vector<api::row_entry>>>
table_reader::list_rows(client::parameters query, bool is_at_height) {
  if (is_at_height) query.emplace_back("at", context_.height);
  query.push_back(last_change_parameter());
  query.emplace_back("limit", client::connection::max_page_rows);
  // `cursor` refers to the value of this parameter, which is empty for the first page.
  auto& cursor = query.emplace_back("after", unless_empty({})).value;
  std::vector<api::row_entry> entries;
  while (cost_ < budget()) {
    TALLYMESH_CHECK(begin_request());
    TALLYMESH_TRY(auto page, context_.client.row_page(schema_.source.table, query));
    count_rows(page.rows.size());
    std::ranges::move(page.rows, std::back_inserter(entries));
    cursor = page.next;
    if (!cursor) return std::optional<std::vector<api::row_entry>>(std::move(entries));
  }
  return std::optional<std::vector<api::row_entry>>();
}

/// The keys of the rows that have changed since the height of the query. Nothing if there are
/// too many, or if the node lacks the history.
result<std::optional<table_reader::changed_keys>> table_reader::keys_changed_since() {
  TALLYMESH_CHECK(begin_request());
  const auto page =
      context_.client.changes(schema_.source.table, {{"limit", max_recent_changes}});
  // A scan needs no history, which a node lacks for a while after it has joined.
  if (!page && page.error().name() == "archived") return std::optional<changed_keys>();
  if (!page) return page.error();
  // The node lists the newest change first, so the first one up to our height ends the search.
  changed_keys keys;
  for (const auto& change : page->changes) {
    if (change.height <= context_.height) return std::optional(std::move(keys));
    keys.insert(key_of(change));
  }
  return page->next ? std::nullopt : std::optional(std::move(keys));
}

result<void> table_reader::read_row(const client::row_key& key, row_block& rows) {
  TALLYMESH_CHECK(begin_request());
  const auto entry = context_.client.row_details(
      schema_.source.table, key, {{"at", context_.height}, last_change_parameter()});
  // A row that did not exist at the height of the query is not found, which is no error.
  if (!entry) return entry.error().reason == "not_found" ? result<void>() : entry.error();
  count_rows(1);
  append_listed(*entry, rows);
  return {};
}

/// Appends the changes up to the height of the query. _version numbers the changes of each key
/// from 1, oldest first, but the node lists the newest first. So we note for each change how
/// many newer ones its key has, and subtract that from the key's total at the end.
result<void> table_reader::read_history(const client::row_key& key, row_block& rows) {
  const auto first = rows.size();
  std::vector<const std::int64_t*> totals; // of the key of each appended change
  std::vector<std::int64_t> newer;         // changes of the same key
  std::map<client::row_key, std::int64_t> counts;
  std::string cursor;
  do {
    TALLYMESH_TRY(auto page, read_changes(key, cursor));
    for (const auto& change : page.changes) {
      if (change.height > context_.height) continue;
      auto& count = counts[key_of(change)];
      totals.push_back(&count);
      newer.push_back(count++);
      append_change(change, key, rows);
    }
    cursor = page.next.value_or("");
  } while (!cursor.empty());
  const auto version_slot = slot_of(schema_.identity.front());
  for (std::size_t i = 0; i < newer.size(); ++i)
    rows[first + i * width() + version_slot] =
        make_datum(kind::integer, number{*totals[i] - newer[i]});
  return {};
}

result<api::change_page> table_reader::read_changes(const client::row_key& key,
                                                    const std::string& cursor) {
  TALLYMESH_CHECK(begin_request());
  client::parameters query{{"limit", client::connection::max_page_rows},
                           {"before", unless_empty(cursor)}};
  // By default, the node follows a row back to its earlier keys. We want the same changes that
  // a scan of the history has under this key.
  if (!key.empty()) query.emplace_back("follow", "false");
  auto page = key.empty() ? context_.client.changes(schema_.source.table, query)
                          : context_.client.history(schema_.source.table, key, query);
  if (!page && page.error().reason == "not_found") return api::change_page(); // no such key
  if (page) count_rows(page->changes.size());
  return page;
}

void table_reader::append_change(const api::row_change& change, const client::row_key& key,
                                 row_block& rows) const {
  auto extra = attribution_of(change.time_ms, change.author);
  extra[change_column] = name_of_change(change);
  extra[height_column] = change.height;
  extra[operation_column] = change.operation;
  // An erased change has no fields, so the key does not come from them.
  const auto parts = key.empty() ? key_of(change) : key;
  for (std::size_t i = 0; i < parts.size() && i < schema_.key.size(); ++i) {
    const auto& column = schema_.columns[schema_.key[i]];
    extra[column.name] = column.field.kind == field_kind::boolean
                             ? json::value(parts[i] == "true")
                             : json::value(parts[i]);
  }
  const auto first = rows.size();
  append_json(row_of_change(change), std::move(extra), rows);
  // If the change is of an earlier version of the contract, some fields may have had another
  // type or meaning. We hide their values, so that a query that uses one fails.
  const auto& earlier = change.action == "store" ? change.after_form : change.before_form;
  for (std::size_t i = 0; earlier && i < used_.size(); ++i)
    if (std::ranges::count(earlier->changed, schema_.columns[used_[i]].field.name) > 0)
      rows[first + i] = make_datum(kind::hidden, earlier_version_cause);
}

} // namespace tallymesh::tally::sql
