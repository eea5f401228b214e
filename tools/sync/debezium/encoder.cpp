#include "tools/sync/debezium/encoder.hpp"

#include "configs/mapping/times.hpp"
#include "contracts/rows/canonical.hpp"
#include "messages/base/clock.hpp"
#include "messages/protocol/release.hpp"
#include "messages/text/json_out.hpp"

namespace tallymesh::tally::sync::debezium {

namespace {

using contracts::field_kind;

json::object field_schema(std::string_view name, const char* type, bool is_optional) {
  return {{"type", type}, {"optional", is_optional}, {"field", name}};
}

/// The literal type, and the semantic one.
std::pair<const char*, const char*> types_of(field_kind kind) {
  switch (kind) {
  case field_kind::int64:
    return {"int64", nullptr};
  case field_kind::decimal:
  case field_kind::long_decimal:
    return {"bytes", "org.apache.kafka.connect.data.Decimal"};
  case field_kind::boolean:
    return {"boolean", nullptr};
  case field_kind::bytes:
    return {"bytes", nullptr};
  case field_kind::date:
    return {"int32", "io.debezium.time.Date"};
  case field_kind::datetime:
    return {"string", "io.debezium.time.ZonedTimestamp"};
  case field_kind::local_datetime:
    return {"int64", "io.debezium.time.MicroTimestamp"};
  case field_kind::float32:
    return {"float", nullptr};
  case field_kind::float64:
    return {"double", nullptr};
  case field_kind::uuid:
    return {"string", "io.debezium.data.Uuid"};
  case field_kind::json:
    return {"string", "io.debezium.data.Json"};
  default:
    return {"string", nullptr};
  }
}

/// Only the key is required, because the delete of an erased row has nothing else.
json::object row_schema(const std::string& name,
                        std::span<const contracts::field* const> fields, std::size_t key_fields,
                        bool is_optional) {
  json::array all;
  for (const auto* field : fields) {
    const auto [literal, semantic] = types_of(field->kind);
    auto schema = field_schema(field->name, literal, all.size() >= key_fields);
    if (semantic != nullptr) schema.insert({{"name", semantic}, {"version", 1}});
    if (field->is_exact_number() && field->kind != field_kind::int64)
      schema["parameters"] = {
          {"scale", std::to_string(field->scale)},
          {"connect.decimal.precision", field->kind == field_kind::decimal ? "19" : "38"}};
    all.push_back(std::move(schema));
  }
  return {{"type", "struct"}, {"fields", all}, {"optional", is_optional}, {"name", name}};
}

json::object source_schema() {
  json::array all;
  for (const auto* name : {"version", "connector", "name", "snapshot", "db", "table"})
    all.push_back(field_schema(name, "string", /*is_optional=*/false));
  for (const auto* name : {"ts_ms", "height", "number"})
    all.push_back(field_schema(name, "int64", /*is_optional=*/false));
  for (const auto* name : {"author", "operation", "omitted"})
    all.push_back(field_schema(name, "string", /*is_optional=*/true));
  all.push_back(field_schema("erased", "boolean", /*is_optional=*/false));
  return {{"type", "struct"},
          {"fields", all},
          {"optional", false},
          {"name", "tallymesh.Source"},
          {"field", "source"}};
}

/// The shortest two's complement, big-endian.
bytes units_bytes(contracts::int128 units) {
  bytes raw;
  do {
    raw.insert(raw.begin(), static_cast<std::uint8_t>(units));
    units >>= 8;
  } while (units != (raw.front() >= 0x80 ? -1 : 0));
  return raw;
}

/// The value as JSON, in the encoding of `types_of`. Empty if it cannot be written in that.
std::string literal_of(const contracts::field& field, const value& content) {
  const auto text = content.to_text();
  if (!unreadable_cause(content).empty()) return {};
  switch (field.kind) {
  case field_kind::int64:
    return content.as<std::int64_t>() ? text : "";
  case field_kind::boolean:
    return content.as<bool>() ? text : "";
  case field_kind::bytes:
    return content.as<bytes>() ? '"' + to_base64(*content.as<bytes>()) + '"' : "";
  case field_kind::decimal:
  case field_kind::long_decimal: {
    const auto units = contracts::units_from_text(text, field.scale);
    return units ? '"' + to_base64(units_bytes(*units)) + '"' : "";
  }
  case field_kind::date:
  case field_kind::local_datetime: {
    const auto parsed = configs::parse_time(text, configs::day_order::ymd);
    if (!parsed) return {};
    const auto& time = parsed->civil;
    const std::int64_t days =
        std::chrono::sys_days(std::chrono::year(time.year) / time.month / time.day)
            .time_since_epoch()
            .count();
    const auto seconds = ((days * 24 + time.hour) * 60 + time.minute) * 60 + time.second;
    return std::to_string(
        field.kind == field_kind::date ? days : seconds * 1'000'000 + time.microsecond);
  }
  case field_kind::float32:
  case field_kind::float64:
    // A reader of JSON takes -0 for an integer, which has no negative zero. So we write it with
    // a fraction. We leave out NaN and the infinities; JsonConverter would read "NaN" as 0.
    if (text == "-0") return "-0.0";
    return contracts::is_json(text) ? text : "";
  default:
    return text::json_quoted(text);
  }
}

void write_row(text::json_out& out, std::span<const contracts::field* const> fields,
               const value_map* row, field_names& omitted) {
  if (row == nullptr) return void(out.null());
  out.begin_object();
  for (const auto* field : fields) {
    const auto* content = find(*row, field->name);
    const bool is_null = content == nullptr || content->is_null();
    const auto literal = is_null ? "null" : literal_of(*field, *content);
    if (literal.empty()) omitted.insert(field->name);
    out.key(field->name).literal(literal.empty() ? "null" : literal);
  }
  out.end_object();
}

std::string start_with(const json::object& schema) {
  return R"({"schema":)" + json::serialize(schema) + R"(,"payload":)";
}

} // namespace

encoder::encoder(std::string chain, const std::string& topic, const contracts::table& declared,
                 std::vector<const contracts::field*> fields)
    : chain_(std::move(chain)), declared_(declared), fields_(std::move(fields)) {
  const auto key_fields = declared.key.size();
  key_start_ = start_with(row_schema(topic + ".Key", std::span(fields_).first(key_fields),
                                     key_fields, /*is_optional=*/false));
  json::array parts;
  for (const auto* side : {"before", "after"})
    parts.emplace_back(row_schema(topic + ".Value", fields_, key_fields, /*is_optional=*/true))
        .as_object()["field"] = side;
  parts.push_back(source_schema());
  parts.push_back(field_schema("op", "string", /*is_optional=*/false));
  parts.push_back(field_schema("ts_ms", "int64", /*is_optional=*/true));
  value_start_ = start_with({{"type", "struct"},
                             {"fields", parts},
                             {"optional", false},
                             {"name", topic + ".Envelope"}});
}

std::string encoder::key_of(const value_map& row) const {
  auto text = key_start_;
  text::json_out out(text);
  field_names omitted;
  write_row(out, std::span(fields_).first(declared_.key.size()), &row, omitted);
  return text += '}';
}

std::string encoder::event_of(char operation, const value_map* before, const value_map* after,
                              const event_origin& origin) const {
  auto text = value_start_;
  text::json_out out(text);
  field_names omitted;
  out.begin_object();
  write_row(out.key("before"), fields_, before, omitted);
  write_row(out.key("after"), fields_, after, omitted);
  out.key("source").begin_object();
  out.field("version", this_release().name).field("connector", own_connector);
  out.field("name", chain_).field("snapshot", operation == 'r' ? "true" : "false");
  out.field("db", declared_.contract_name()).field("table", declared_.name);
  out.field("ts_ms", origin.time_ms).field("height", origin.height);
  out.field("number", origin.number).field("erased", origin.is_erasure);
  for (const auto& [name, content] : {std::pair("author", origin.author),
                                      {"operation", origin.operation},
                                      {"omitted", join(omitted, std::identity(), ",")}})
    if (content.empty())
      out.key(name).null();
    else
      out.field(name, content);
  out.end_object();
  out.field("op", std::string_view(&operation, 1)).field("ts_ms", wall_clock_ms());
  out.end_object();
  return text += '}';
}

} // namespace tallymesh::tally::sync::debezium
