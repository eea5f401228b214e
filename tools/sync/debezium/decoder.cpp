#include "tools/sync/debezium/decoder.hpp"

namespace tallymesh::tally::sync::debezium {

namespace {

using event_kind = event::kind;

error other_encoding(const std::string& name) {
  return advised_error(
      errc::unsupported, advice::record_encoding,
      "its records are " + name
          + "; let the producer write JSON with schemas, in Kafka Connect with "
            "JsonConverter and schemas.enable=true for keys and values");
}

error not_json(std::string_view text) {
  // Each of these formats begins with magic bytes.
  if (text.starts_with('\0'))
    return other_encoding("in the format of a schema registry, such as Avro or Protobuf");
  if (text.starts_with("Obj\1") || text.starts_with("\xC3\x01")) return other_encoding("Avro");
  return other_encoding(text.starts_with('{') ? "invalid JSON" : "not JSON");
}

/// Whether the schema has few enough columns, and no two with one name. Otherwise a record
/// could make us convert one large value many times.
bool is_bounded(const json::value& schema) {
  constexpr std::size_t max_columns = 4096;
  std::set<std::string> names;
  const auto& fields = list_at(schema, "fields");
  return fields.size() <= max_columns
         && std::ranges::all_of(fields, [&](const json::value& field) {
              return names.insert(text_at(field, "field")).second && is_bounded(field);
            });
}

std::uint64_t count_at(const json::value& object, std::string_view key) {
  return static_cast<std::uint64_t>(std::max<std::int64_t>(number_at(object, key), 0));
}

/// K11. Other products use the names of Debezium's connectors too. We tell them apart by the
/// version: Debezium's releases are named like "3.0.0.Final". An event without a version counts
/// as Debezium's.
database_family family_of(const json::value& source) {
  const auto connector = text_at(source, "connector");
  if (text_at(source, "version", ".Final").find(".Final") == std::string::npos)
    return database_family::untested;
  if (connector == "mysql") return database_family::mysql;
  if (connector == "postgresql") return database_family::postgresql;
  return database_family::untested;
}

std::string producer_in(const json::value& source) {
  constexpr std::size_t max_bytes = 60;
  const auto version = text_at(source, "version");
  return valid_utf8(
      (text_at(source, "connector", "unnamed") + (version.empty() ? "" : " " + version))
          .substr(0, max_bytes));
}

std::string origin_in(const json::value& source) {
  const auto schema = text_at(source, "schema");
  return text_at(source, "name") + ":" + text_at(source, "db") + "."
         + (schema.empty() ? "" : schema + ".") + text_at(source, "table");
}

/// The id of the transaction. PostgreSQL's connector writes "number:LSN", with another LSN in
/// each event, so there only the number counts.
std::string transaction_in(const json::value& block) {
  auto id = text_at(block, "id");
  const auto number = id.substr(0, id.find(':'));
  return configs::is_digits(number) ? number : id;
}

/// Errors: unsupported.
result<void> read_position(const json::value& source, event& out) {
  auto& position = out.position;
  const auto sequence = text_at(source, "sequence"), file = text_at(source, "file");
  auto log = text_at(source, "connector") + " " + text_at(source, "name") + " ";
  // A changed key comes as a delete and a create at one position, and the create is the later.
  position.row = out.type == event_kind::create ? 1 : 0;
  if (out.table->family == database_family::postgresql && sequence.starts_with('[')) {
    // ["the last commit before it", "its LSN"]. The rows of a COPY share both. We skip the
    // bracket and the quote. If the first is null, the number is 0.
    position.major =
        number_in(std::string_view(sequence).substr(std::min(sequence.size(), 2ul)));
    position.minor = count_at(source, "lsn");
    out.can_share_position = out.type == event_kind::create && !out.changes_key;
    log += text_at(source, "db");
  } else if (out.table->family == database_family::mysql && !file.empty()) {
    // The statements of a compressed transaction share all three, and no event shows that.
    position.major = number_in(file.substr(file.rfind('.') + 1));
    position.minor = count_at(source, "pos");
    // Doubled, because the lowest bit tells a create from the delete of the same row.
    position.row += 2 * count_at(source, "row");
    out.can_share_position = true;
    if (const auto gtid = text_at(source, "gtid"); !gtid.empty())
      position.gtid = {short_digest(gtid.substr(0, gtid.rfind(':'))),
                       number_in(gtid.substr(gtid.rfind(':') + 1))};
    log +=
        file.substr(0, file.rfind('.')) + " " + std::to_string(count_at(source, "server_id"));
  }
  position.log = short_digest(log);
  if (position.major != 0 || position.minor != 0 || out.type == event_kind::read) return {};
  return advised_error(errc::unsupported, advice::events_without_position,
                       "its events have no position that would reveal a repeat. "
                       "Their source needs sequence and lsn, or file and pos");
}

event::snapshot_part snapshot_part_in(const json::value& source) {
  using enum event::snapshot_part;
  const auto mark = text_at(source, "snapshot");
  if (mark == "incremental") return incremental;
  return mark.starts_with("last") ? last : full;
}

table_description table_in(const json::value& schema, const json::value& source) {
  const auto name = text_at(source, "table"),
             parent = text_at(source, "schema", text_at(source, "db"));
  table_description table{family_of(source), text_at(source, "name"), parent + "." + name, {}};
  table.name = name;
  table.producer = producer_in(source);
  // MySQL has no schemas within a database, and quotes names with backticks.
  const char quote = text_at(source, "schema").empty() ? '`' : '"';
  table.sql_name = quoted_name(parent, quote) + "." + quoted_name(name, quote);
  for (const auto& part : list_at(schema, "fields"))
    if (text_at(part, "field") == "after")
      for (const auto& field : list_at(part, "fields"))
        table.columns.push_back(column_of(field, table.family));
  return table;
}

void read_marker(const json::value& payload, event& out) {
  out.type = text_at(payload, "status") == "END" ? event_kind::end : event_kind::begin;
  out.transaction = transaction_in(payload);
  out.position.time_ms = count_at(payload, "ts_ms");
  for (const auto& collection : list_at(payload, "data_collections"))
    out.counts[text_at(collection, "data_collection")] = count_at(collection, "event_count");
}

} // namespace

sql_fragment quoted_name(std::string_view name, char quote) {
  return quote == '`' ? database::backtick_identifier(name) : identifier(name);
}

std::uint64_t short_digest(std::string_view text) {
  std::uint64_t state = 0xCBF29CE484222325; // FNV-1a
  for (const unsigned char byte : text)
    state = (state ^ byte) * 0x100000001B3;
  return std::max<std::uint64_t>(state, 1);
}

std::uint64_t short_digest(const value_map& columns) {
  std::string digests;
  for (const auto& [name, content] : columns) {
    const auto* text = content.as<std::string>();
    digests +=
        name + '=' + std::to_string(short_digest(text ? *text : content.to_text())) + ' ';
  }
  return short_digest(digests);
}

/// The schema is most of a record, and the same in nearly all. So if the text begins like the
/// last one up to its payload, only the payload is parsed.
result<void> decoder::envelope::parse(std::string_view text) {
  constexpr std::string_view start = R"({"schema":)", separator = R"(,"payload":)";
  constexpr std::size_t max_bytes = 64 << 20;
  if (text.size() > max_bytes) return make_error(errc::malformed, "a record has over 64 MiB");
  if (!schema_text_.empty() && text.starts_with(schema_text_) && text.ends_with('}')) {
    payload_text_ = text.substr(schema_text_.size(), text.size() - schema_text_.size() - 1);
    if (auto parsed = parse_json(payload_text_)) {
      payload = std::move(*parsed);
      has_whole_text_ = false;
      return {};
    }
  }
  auto whole = parse_json(text);
  if (!whole) return not_json(text);
  const auto* described = member(*whole, "schema");
  if (described == nullptr || !described->is_object() || member(*whole, "payload") == nullptr)
    return other_encoding(member(*whole, "specversion") ? "CloudEvents"
                                                        : "JSON without schemas");
  if (!is_bounded(*described))
    return make_error(errc::malformed, "a schema has over 4,096 columns, or two with one name");
  has_new_schema = has_new_schema || schema != *described;
  schema = *described;
  payload = std::move(whole->at("payload"));
  has_whole_text_ = true;
  payload_text_ = text;
  // The separator can also occur within the schema. The text before it is the whole schema only
  // if it is valid JSON.
  const auto end = text.find(separator);
  const bool begins_with_schema = text.starts_with(start) && end != text.npos
                                  && parse_json(text.substr(start.size(), end - start.size()));
  schema_text_ = begins_with_schema ? text.substr(0, end + separator.size()) : "";
  return {};
}

value_map decoder::envelope::row_at(std::string_view pointer,
                                    std::span<const event_column> columns,
                                    const placeholders& unavailable) const {
  json::error_code absent;
  const auto* row = payload.find_pointer(pointer, absent);
  value_map values;
  if (row == nullptr) return values;
  bool has_exact = false;
  json::value exact; // the parser rounds floats, and this has their texts
  for (const auto& column : columns) {
    const auto& name = column.described.name;
    const auto* content = member(*row, name);
    if (content == nullptr) continue;
    const bool is_rounded = content->is_number() && !content->is_int64();
    if (is_rounded && !has_exact) {
      has_exact = true;
      if (const auto parsed = parse_exactly(payload_text_))
        if (const auto* same = parsed->find_pointer(
                (has_whole_text_ ? "/payload" : "") + std::string(pointer), absent))
          exact = *same;
    }
    put(values, name,
        unavailable.contains(*content)
            ? streaming::unavailable_value
            : packed(cell_of(column, *content, is_rounded ? text_at(exact, name) : "")));
  }
  return values;
}

result<void> decoder::read_key(const record& received, event& out) {
  if (received.key.empty()) return {};
  TALLYMESH_CHECK(key_.parse(received.key));
  if (key_.has_new_schema) {
    key_.has_new_schema = false;
    key_columns_.clear();
    for (const auto& field : list_at(key_.schema, "fields"))
      key_columns_.push_back(
          column_of(field, table_ ? table_->family : database_family::postgresql));
  }
  out.key = key_.row_at("", key_columns_, placeholders_);
  if (out.changes_key) {
    constexpr std::size_t max_header_bytes = 1 << 16;
    out.own_key = key_.payload;
    if (auto other = parse_json(received.other_key->substr(0, max_header_bytes)))
      out.other_key = std::move(*other);
  }
  for (const auto& column : key_columns_)
    out.key_order.push_back(column.described.name);
  return {};
}

result<void> decoder::read_value(std::string_view text, event& out) {
  static constexpr std::pair<std::string_view, event_kind> operations[] = {
      {"c", event_kind::create},   {"u", event_kind::update}, {"d", event_kind::remove},
      {"t", event_kind::truncate}, {"r", event_kind::read},   {"m", event_kind::ignored}};
  TALLYMESH_CHECK(value_.parse(text));
  const auto& payload = value_.payload;
  const auto* source = member(payload, "source");
  if (const auto status = text_at(payload, "status");
      (status == "BEGIN" || status == "END") && member(payload, "data_collections")) {
    read_marker(payload, out);
    return {};
  }
  const auto* operation = std::ranges::find(operations, text_at(payload, "op"),
                                            &std::pair<std::string_view, event_kind>::first);
  if (source == nullptr || operation == std::end(operations))
    return advised_error(errc::unsupported, advice::no_change_events,
                         "its records are no change events with op, source and after; remove "
                         "transformations such as ExtractNewRecordState from the connector");
  out.is_ours = text_at(*source, "connector") == own_connector;
  out.type = out.is_ours ? event_kind::ignored : operation->second;
  if (out.type == event_kind::ignored) return {};
  if (value_.has_new_schema || !table_ || table_->producer != producer_in(*source)
      || table_->family != family_of(*source)) {
    value_.has_new_schema = false;
    table_ = std::make_shared<const table_description>(table_in(value_.schema, *source));
    key_ = {}; // its columns depend on the database
  }
  out.table = table_;
  out.position.time_ms = count_at(*source, "ts_ms");
  out.origin = origin_in(*source);
  out.after = value_.row_at("/after", table_->columns, placeholders_);
  if (table_->is_untested()) {
    out.can_share_position = true;
    return {};
  }
  if (const auto* block = member(payload, "transaction"); block && out.is_in_log()) {
    out.transaction = transaction_in(*block);
    out.position.order = count_at(*block, "total_order");
  }
  out.made_ns = count_at(payload, "ts_ns");
  if (out.made_ns == 0)
    out.made_ns = count_at(payload, "ts_ms") * 1'000'000; // Debezium before 2.6
  if (out.type == event_kind::read) out.snapshot = snapshot_part_in(*source);
  return read_position(*source, out);
}

/// For an update that changes the key. Debezium sends a delete and a create instead, but other
/// producers may not.
void decoder::find_old_key(event& out) const {
  auto before = value_.row_at("/before", key_columns_, placeholders_);
  const auto is_missing = [](const auto& column) { return column.second == packed({}); };
  if (before.size() == out.key.size() && std::ranges::none_of(before, is_missing)
      && before != value_.row_at("/after", key_columns_, placeholders_))
    out.old_key = std::move(before);
}

/// R6.5: reads the old row, and finds out whether it is real. If the log has only the old key,
/// Debezium fills in the other columns: with their defaults, with NULL, or else with a zero of
/// their type. So the row is real if it has one value that is none of these.
void decoder::read_old_row(event& out) const {
  const auto* before = member(value_.payload, "before");
  if (before == nullptr || !before->is_object() || table_->family == database_family::mysql)
    return;
  out.before = value_.row_at("/before", table_->columns, placeholders_);
  const auto is_real = [&](const json::value& column) {
    const auto name = text_at(column, "field");
    const auto *content = member(*before, name), *usual = member(column, "default");
    if (content == nullptr || content->is_null() || find(out.key, name) != nullptr
        || (usual != nullptr && *usual == *content))
      return false;
    const bool is_text = text_at(column, "type") == "string" && !member(column, "name");
    return flag_at(column, "optional") || *content == json::value(true)
           || (content->is_int64() && content->get_int64() != 0)
           || (is_text && *content != json::value(""));
  };
  out.is_before_whole =
      std::ranges::any_of(list_at(value_.schema, "fields"), [&](const json::value& part) {
        return text_at(part, "field") == "after"
               && std::ranges::any_of(list_at(part, "fields"), is_real);
      });
}

event decoder::decode(const record& received) {
  event out{event_kind::tombstone, received.offset};
  out.changes_key = received.other_key.has_value();
  // K9: the record has come from a chain. The event gets the type `ignored`.
  if (!received.owner.empty()) return {.is_ours = true};
  auto done = received.value ? read_value(*received.value, out) : result<void>();
  if (out.is_marker_or_ignored()) return out;
  // The key is also read if the value is unreadable, but the first error counts.
  const auto has_key = read_key(received, out);
  if (done) done = has_key;
  if (done && out.type == event_kind::update) find_old_key(out);
  if (done && out.is_in_log()) read_old_row(out);
  if (done && out.after.empty() && out.has_row())
    done = make_error(errc::malformed, "an event lacks its row");
  if (done) return out;
  out.type = event_kind::unreadable;
  out.problem = done.error().context;
  out.problem_code = advice_of(done.error()).value_or(advice::unreadable_record);
  return out;
}

} // namespace tallymesh::tally::sync::debezium
