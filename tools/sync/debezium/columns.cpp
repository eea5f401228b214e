#include "tools/sync/debezium/columns.hpp"

#include "contracts/rows/canonical.hpp"
#include "contracts/rows/row.hpp"
#include "messages/base/ascii.hpp"
#include "tools/tables/database/cells.hpp"

#include <spdlog/fmt/fmt.h>

namespace tallymesh::tally::sync::debezium {

namespace {

using database::cell, database::cell_type;
using encoding = event_column::encoding;

/// The greatest precision of a NUMERIC that PostgreSQL lets a column declare. It also bounds
/// the scales that we read.
constexpr int max_numeric_digits = 1000;

// --- Types

/// What the schema says about one field.
class column_reader {
public:
  column_reader(const json::value& field, database_family family)
      : field_(field), family_(family), type_(text_at(field, "type")),
        semantic_type_(text_at(field, "name")),
        source_type_(to_lower(parameter("__debezium.source.column.type"))),
        length_(number_in(parameter("__debezium.source.column.length"))) {}

  event_column run() {
    auto& described = out_.described;
    described.name = text_at(field_, "field");
    described.is_nullable = flag_at(field_, "optional");
    if (type_ == "string")
      read_string();
    else if (semantic_type_.empty())
      read_plain_type();
    else
      read_semantic_type();
    if (out_.format != encoding::unsupported && lacks_placeholder())
      refuse(advice::unshareable_column,
             "has arrays that Debezium writes as NULL if they are large, and an update leaves "
             "them as they are");
    if (out_.format == encoding::unsupported && !described.failed_precondition)
      refuse(advice::unshareable_column, "has the type "
                                             + (semantic_type_.empty() ? type_ : semantic_type_)
                                             + ", which cannot be shared exactly");
    // A column has only one `inexactness`, so of the following cases the last that applies is
    // shown.
    const bool has_date = described.kind == column_kind::date
                          || described.kind == column_kind::local_datetime
                          || described.kind == column_kind::datetime;
    if (family_ == database_family::mysql && has_date)
      described.inexactness = "Debezium writes MySQL's 0000-00-00 as NULL, or as 1970-01-01";
    // A NUMERIC without a declared precision has a variable scale. In other encodings we know
    // it by its length, which is one that no column can declare.
    out_.is_long_number =
        out_.format == encoding::variable_decimal
        || (source_type_ == "numeric"
            && (length_ > max_numeric_digits || (length_ == 0 && type_ == "string")));
    if (family_ == database_family::postgresql && out_.is_long_number)
      described.inexactness = "Debezium writes a NUMERIC as NULL if it is NaN";
    if (source_type_.empty()
        && (type_ == "double" || (type_ == "array" && family_ == database_family::postgresql)
            || semantic_type_.starts_with("org.apache.kafka.connect.data.Time")))
      described.inexactness =
          "the connector may have rounded decimals or times, or lost large arrays; with "
          "column.propagate.source.type=.* the events show that";
    if (described.is_nullable && member(field_, "default") != nullptr)
      described.inexactness =
          "Kafka Connect writes the default instead of NULL, unless the connector "
          "has value.converter.replace.null.with.default=false";
    if (family_ == database_family::mysql && described.kind == column_kind::float4)
      described.inexactness = "Debezium's snapshot of MySQL rounds a FLOAT to six digits";
    return std::move(out_);
  }

private:
  std::string parameter(std::string_view name) const {
    const auto* all = member(field_, "parameters");
    // K11: the name of a type can mean something else in another database.
    const bool is_unknown =
        family_ == database_family::untested && name.starts_with("__debezium.source.");
    return all && !is_unknown ? text_at(*all, name) : "";
  }
  bool source_is(std::initializer_list<std::string_view> words) const {
    return std::ranges::any_of(
        words, [&](auto word) { return source_type_.find(word) != std::string::npos; });
  }
  /// K7: whether it is an array for which PostgreSQL's connector may write NULL instead of its
  /// placeholder. We could not tell that from a real NULL. Without the type of the column, only
  /// the size of the elements is known.
  bool lacks_placeholder() const {
    static constexpr std::string_view tested[] = {"_text", "_varchar", "_bpchar", "_int4",
                                                  "_int8"};
    if (family_ != database_family::postgresql) return false;
    if (out_.format != encoding::array)
      return source_type_.starts_with('_'); // include.unknown.datatypes
    // `tested` has integers of 4 and 8 bytes, but none of 2, so `int16` is never among them.
    return source_type_.empty() ? text_at(field_.at("items"), "type") == "int16"
                                : std::ranges::count(tested, source_type_) == 0;
  }
  void take(encoding format, column_kind kind, const std::string& type, int digits = 0) {
    out_.format = format;
    out_.digits = digits;
    out_.described.kind = kind;
    out_.described.type = out_.described.base_type = trusted_sql(type);
  }
  void refuse(advice code, std::string why) {
    out_.format = encoding::unsupported;
    out_.described.failed_precondition = advised_text{code, std::move(why)};
  }

  void read_string() {
    const auto is = [&](const char* name) { return semantic_type_.ends_with(name); };
    const bool is_mysql = family_ == database_family::mysql;
    if (is(".ZonedTimestamp"))
      return take(encoding::zoned_timestamp, column_kind::datetime, "timestamptz");
    if (is(".ZonedTime"))
      return refuse(advice::unshareable_column,
                    "has times whose zones the producer has replaced");
    if (is(".Uuid")) return take(encoding::text, column_kind::text, "uuid");
    if (is(".Json") && source_type_ == "hstore")
      return take(encoding::hstore, column_kind::text, "json");
    if (is(".Json"))
      return take(is_mysql && source_type_ != "longtext" ? encoding::compact_json
                                                         : encoding::text,
                  column_kind::text, "json");
    if (is(".Interval")) return take(encoding::interval, column_kind::other, "interval");
    if (semantic_type_.empty()
        && (source_type_ == "bytea" || source_is({"blob", "varbinary"})
            || source_type_ == "binary"))
      return refuse(advice::bytes_as_text,
                    "has bytes as a text; set binary.handling.mode=bytes in the connector");
    if (source_type_ == "numeric" || source_type_.starts_with("decimal"))
      return take(encoding::text, column_kind::number,
                  fmt::format("numeric({},{})", length_,
                              number_in(parameter("__debezium.source.column.scale"))));
    // PostgreSQL's driver reports INT32_MAX as the length of a column without a limit.
    const bool has_length = source_is({"char"}) && length_ > 0 && length_ < INT32_MAX;
    take(source_type_ == "bpchar" || source_type_ == "char" ? encoding::padded_text
                                                            : encoding::text,
         column_kind::text, has_length ? fmt::format("varchar({})", length_) : "longtext");
    // A list with a backslash can have a comma within a choice, so we do not split it.
    if (const auto allowed = parameter("allowed");
        is(".Enum") && allowed.find('\\') == allowed.npos) // it escapes a comma
      out_.described.choices = contracts::key_parts(allowed);
  }

  void read_plain_type() {
    static constexpr std::pair<std::string_view, const char*> integers[] = {
        {"int8", "tinyint"}, {"int16", "smallint"}, {"int32", "integer"}, {"int64", "bigint"}};
    const bool is_mysql_bigint = family_ == database_family::mysql && type_ == "int64";
    if (is_mysql_bigint && source_is({"bigint unsigned", "serial"}))
      return take(encoding::unsigned_integer, column_kind::number, "bigint unsigned");
    for (const auto& [name, sql_type] : integers)
      if (type_ == name)
        return take(is_mysql_bigint && source_type_.empty() ? encoding::untyped_integer
                                                            : encoding::integer,
                    column_kind::number, sql_type);
    if (type_ == "boolean") return take(encoding::boolean, column_kind::boolean, "boolean");
    if (type_ == "bytes") return take(encoding::bytes, column_kind::bytes, "longblob");
    if (type_ == "double" && source_is({"numeric", "decimal", "money"}))
      return refuse(advice::rounded_decimals,
                    "has rounded decimals; set decimal.handling.mode=precise in the connector");
    if (type_ == "float") return take(encoding::floating, column_kind::float4, "real");
    if (type_ == "double") return take(encoding::floating, column_kind::float8, "double");
    const auto* items = member(field_, "items");
    if (type_ != "array" || items == nullptr || member(*items, "name") != nullptr) return;
    const auto item = text_at(*items, "type");
    if (item != "string" && !item.starts_with("int")) return;
    take(encoding::array, column_kind::other, item == "string" ? "text[]" : "bigint[]");
  }

  void read_semantic_type() {
    const auto name = semantic_type_.substr(semantic_type_.rfind('.') + 1);
    int digits = 3; // of a second
    if (name.starts_with("Micro")) digits = 6;
    if (name.starts_with("Nano")) digits = 9;
    const bool is_mysql = family_ == database_family::mysql;
    // The digits of a second that the database keeps. They are the length of the column in
    // MySQL, and its scale in PostgreSQL.
    const auto source_digits =
        is_mysql ? length_ : number_in(parameter("__debezium.source.column.scale"));
    if (name == "Decimal") return read_decimal();
    if (name == "VariableScaleDecimal")
      return take(encoding::variable_decimal, column_kind::number, "numeric");
    if (name == "Year") return take(encoding::integer, column_kind::number, "year");
    if (name == "Date") return take(encoding::date, column_kind::date, "date");
    if (name == "MicroDuration")
      return refuse(advice::inexact_intervals,
                    "has intervals whose months and days are lost; set "
                    "interval.handling.mode=string in the connector");
    if (const auto bits = number_in(parameter("length"));
        name == "Bits" && bits <= 64 && source_type_ != "varbit")
      return take(is_mysql ? encoding::bit_number : encoding::bit_text,
                  is_mysql ? column_kind::number : column_kind::other,
                  fmt::format("bit({})", bits), static_cast<int>(bits));
    if (!name.ends_with("Time") && !name.ends_with("Timestamp")) return;
    if (std::cmp_greater(source_digits, digits))
      return refuse(advice::rounded_times,
                    "has times with fewer digits than the database; remove "
                    "time.precision.mode from the connector");
    if (name.ends_with("Timestamp"))
      return take(encoding::timestamp, column_kind::local_datetime, "timestamp", digits);
    take(encoding::time, column_kind::other, "time", digits);
    out_.min_shown_digits = is_mysql ? static_cast<int>(source_digits) : 0;
  }

  void read_decimal() {
    const auto* parameters = member(field_, "parameters");
    const auto scale = parameters ? number_at(*parameters, "scale", INT64_MAX) : INT64_MAX;
    // With such a scale, or without any, the column stays unsupported.
    if (scale < -max_numeric_digits || scale > max_numeric_digits) return;
    take(encoding::decimal, column_kind::number,
         fmt::format(
             "numeric({},{})",
             number_at(*parameters, "connect.decimal.precision", contracts::max_long_digits),
             scale),
         static_cast<int>(scale));
  }

  const json::value& field_;
  const database_family family_;
  const std::string type_, semantic_type_;
  const std::string source_type_; ///< empty without column.propagate.source.type
  const std::uint64_t length_;
  event_column out_;
};

// --- Values

cell unreadable(std::string why) { return {cell_type::unreadable, std::move(why)}; }

/// `raw`: the units in two's complement, big-endian.
cell decimal_in(bytes raw, std::int64_t scale) {
  constexpr std::size_t max_bytes = 512;
  if (raw.empty() || raw.size() > max_bytes || scale < -max_numeric_digits
      || scale > max_numeric_digits)
    return unreadable("it is no decimal of up to 1,000 digits");
  const bool is_negative = raw.front() >= 0x80;
  if (is_negative) { // inverts the bits and adds 1, which gives the magnitude
    unsigned carry = 1;
    for (auto byte = raw.rbegin(); byte != raw.rend(); ++byte) {
      carry += *byte ^ 0xFFu;
      *byte = static_cast<std::uint8_t>(carry);
      carry >>= 8;
    }
  }
  // Each pass divides `raw` by ten, and the remainder is the next digit.
  std::string text; // backwards
  while (std::ranges::any_of(raw, std::identity()) || std::ssize(text) <= scale) {
    unsigned rest = 0;
    for (auto& byte : raw) {
      rest = rest << 8 | byte;
      byte = static_cast<std::uint8_t>(rest / 10);
      rest %= 10;
    }
    text += static_cast<char>('0' + rest);
  }
  if (scale > 0) text.insert(static_cast<std::size_t>(scale), ".");
  // A negative scale stands for zeros after the digits. The number 0 has no digit so far.
  if (scale < 0) text.insert(0, text.empty() ? 1 : static_cast<std::size_t>(-scale), '0');
  if (is_negative) text += '-';
  return {cell_type::number, {text.rbegin(), text.rend()}};
}

std::int64_t per_second(int digits) {
  if (digits == 3) return 1'000;
  return digits == 6 ? 1'000'000 : 1'000'000'000;
}

/// "08:30:00.5", or with more than 24 hours.
std::string clock_text(std::uint64_t units, int digits, int min_digits) {
  const auto seconds = units / per_second(digits);
  auto text = fmt::format("{:02}:{:02}:{:02}.{:0{}}", seconds / 3600, seconds / 60 % 60,
                          seconds % 60, units % per_second(digits), digits);
  for (; digits > min_digits && text.back() == '0'; --digits)
    text.pop_back();
  if (digits == 0) text.pop_back();
  return text;
}

/// `clock`: empty for a date.
cell time_in(std::int64_t days, const std::string& clock) {
  constexpr std::int64_t first_day = -719'162, last_day = 2'932'896;
  if (days < first_day || days > last_day)
    return unreadable("it is not in the years 1 to 9999");
  const std::chrono::year_month_day day{std::chrono::sys_days(std::chrono::days(days))};
  const auto date = fmt::format("{:04}-{:02}-{:02}", int(day.year()), unsigned(day.month()),
                                unsigned(day.day()));
  return clock.empty() ? cell{cell_type::date, date}
                       : cell{cell_type::local_datetime, date + "T" + clock};
}

std::optional<cell> integer_in(const event_column& column, std::int64_t number) {
  const auto magnitude = static_cast<std::uint64_t>(number);
  switch (column.format) {
  case encoding::untyped_integer:
    if (number < 0)
      return unreadable("it is negative, or a large BIGINT UNSIGNED; set "
                        "column.propagate.source.type=.* in the connector");
    [[fallthrough]];
  case encoding::integer:
  case encoding::decimal:
    return cell{cell_type::number, std::to_string(number)};
  case encoding::unsigned_integer:
    return cell{cell_type::number, std::to_string(magnitude)};
  case encoding::floating:
    return cell{cell_type::text, std::to_string(number)};
  case encoding::date:
    return time_in(number, "");
  case encoding::time:
    return cell{cell_type::text, (number < 0 ? "-" : "")
                                     + clock_text(number < 0 ? -magnitude : magnitude,
                                                  column.digits, column.min_shown_digits)};
  case encoding::timestamp: {
    const auto per_day = 86'400 * per_second(column.digits), rest = number % per_day;
    // Division rounds towards zero, but a time before 1970 belongs to the day before.
    return time_in(number / per_day - (rest < 0 ? 1 : 0),
                   clock_text(rest < 0 ? rest + per_day : rest, column.digits, 0));
  }
  default:
    return std::nullopt;
  }
}

/// The JSON with the spaces that MySQL writes: one after each comma and colon.
std::string spaced_json(std::string_view text) {
  std::string spaced;
  bool is_in_string = false, is_escaped = false;
  for (const char c : text) {
    if (is_in_string || c != ' ') spaced += c;
    if (!is_in_string && (c == ',' || c == ':')) spaced += ' ';
    if (c == '"' && !is_escaped) is_in_string = !is_in_string;
    is_escaped = c == '\\' && !is_escaped;
  }
  return spaced;
}

/// The JSON with its keys in order, so that equal values have equal texts.
std::string sorted_json(const json::object& pairs) {
  std::map<std::string_view, const json::value*> in_order;
  for (const auto& pair : pairs)
    in_order[pair.key()] = &pair.value();
  json::object sorted;
  for (const auto& [key, content] : in_order)
    sorted[key] = *content;
  return json::serialize(sorted);
}

/// `raw`: little-endian.
cell bits_in(const event_column& column, const bytes& raw) {
  std::uint64_t number = 0;
  for (auto byte = raw.rbegin(); byte != raw.rend(); ++byte)
    number = number << 8 | *byte;
  if (raw.size() > sizeof number) return unreadable("it has more than 64 bits");
  return column.format == encoding::bit_number
             ? cell{cell_type::number, std::to_string(number)}
             : cell{cell_type::text, fmt::format("{:0{}b}", number, column.digits)};
}

std::optional<cell> string_in(const event_column& column, std::string_view text) {
  switch (column.format) {
  case encoding::floating: // NaN and Infinity
  case encoding::text:
    return database::text_cell(text);
  case encoding::padded_text:
    return database::text_cell(text.substr(0, text.find_last_not_of(' ') + 1));
  case encoding::compact_json:
    return database::text_cell(spaced_json(text));
  case encoding::hstore:
    if (const auto pairs = parse_json(text); pairs && pairs->is_object())
      return database::text_cell(sorted_json(pairs->get_object()));
    return std::nullopt;
  case encoding::interval:
    return database::text_cell(interval_text(text));
  case encoding::zoned_timestamp:
    return text.ends_with('Z')
               ? database::time_cell(cell_type::datetime, text.substr(0, text.size() - 1))
               : database::text_cell(text);
  default:
    break;
  }
  auto raw = from_base64(text);
  if (!raw) return std::nullopt;
  if (column.format == encoding::bytes) return database::bytes_cell(as_text(*raw));
  if (column.format == encoding::decimal) return decimal_in(std::move(*raw), column.digits);
  if (column.format == encoding::bit_number || column.format == encoding::bit_text)
    return bits_in(column, *raw);
  return std::nullopt;
}

/// An element of an array, quoted as PostgreSQL does it.
std::string array_element(const json::value& element) {
  if (!element.is_string()) return element.is_null() ? "NULL" : json::serialize(element);
  const auto text = shown(element);
  if (!text.empty() && to_lower(text) != "null"
      && text.find_first_of("{}\",\\ \t\n\r\v\f") == text.npos)
    return text;
  std::string quoted = "\"";
  for (const char c : text) {
    if (c == '"' || c == '\\') quoted += '\\';
    quoted += c;
  }
  return quoted + '"';
}

/// Reads a text in quotes from the start of `rest`.
std::optional<std::string> take_quoted(std::string_view& rest) {
  if (!rest.starts_with('"')) return std::nullopt;
  std::string text;
  for (std::size_t i = 1; i < rest.size(); ++i) {
    if (rest[i] == '"') {
      rest.remove_prefix(i + 1);
      return text;
    }
    if (rest[i] == '\\' && i + 1 < rest.size()) ++i;
    text += rest[i];
  }
  return std::nullopt;
}

} // namespace

placeholders::placeholders(std::string_view configured) {
  constexpr std::string_view usual = "__debezium_unavailable_value", hex_prefix = "hex:";
  const auto raw_of = [](std::string_view text) { return bytes(text.begin(), text.end()); };
  add(raw_of(usual));
  // For an array of UUIDs, the connector derives a UUID from the text.
  forms_.push_back(json::array(1, json::value("b68a35a7-17ad-35b3-af2a-ae46edb4545a")));
  if (configured.empty()) return;
  const auto decoded = configured.starts_with(hex_prefix)
                           ? from_hex(to_lower(configured.substr(hex_prefix.size())))
                           : std::nullopt;
  add(decoded ? *decoded : raw_of(configured));
}

void placeholders::add(const bytes& raw) {
  const auto word = as_text(raw);
  const json::value text(word), base64(to_base64(raw));
  json::array numbers; // Java's bytes have a sign
  for (const auto byte : raw)
    numbers.emplace_back(static_cast<std::int64_t>(static_cast<std::int8_t>(byte)));
  for (const auto& form : {text, base64}) {
    forms_.push_back(form);
    forms_.push_back(json::array(1, form));
  }
  forms_.emplace_back(to_hex(raw));
  forms_.push_back(json::object{{word, word}}); // an hstore
  forms_.push_back(std::move(numbers));
  // As JSON, the placeholder of an hstore has the word twice. The rest is room for escapes,
  // punctuation and spaces.
  max_json_bytes_ = std::max(max_json_bytes_, 4 * raw.size() + 16);
}

bool placeholders::contains(const json::value& content) const {
  if (std::ranges::find(forms_, content) != forms_.end()) return true;
  const auto* text = content.if_string(); // JSON with other spaces
  if (text == nullptr || !text->starts_with('{') || text->size() > max_json_bytes_)
    return false;
  const auto parsed = parse_json(*text);
  return parsed && contains(*parsed);
}

event_column column_of(const json::value& field, database_family family) {
  return column_reader(field, family).run();
}

cell cell_of(const event_column& column, const json::value& content, std::string_view digits) {
  if (content.is_null()) return cell();
  const auto format = column.format;
  if (format == encoding::unsupported)
    return unreadable("it " + column.described.failed_precondition->text);
  std::optional<cell> converted;
  if (content.is_int64()) {
    converted = integer_in(column, content.get_int64());
  } else if (content.is_string()) {
    converted = string_in(column, content.get_string());
  } else if (content.is_bool() && format == encoding::boolean) {
    converted = {cell_type::boolean, content.get_bool() ? "true" : "false"};
  } else if (content.is_number() && format == encoding::floating) {
    converted = database::text_cell(digits);
  } else if (content.is_number()
             && (format == encoding::decimal || format == encoding::unsigned_integer)) {
    converted = database::decimal_cell(digits);
  } else if (content.is_array() && format == encoding::array) {
    const auto& elements = content.get_array();
    if (!elements.empty() && std::ranges::all_of(elements, &json::value::is_null))
      return unreadable("it has only NULLs, which Debezium also writes for an array of arrays");
    converted = database::text_cell("{" + join(elements, array_element, ",") + "}");
  } else if (format == encoding::variable_decimal) {
    converted = decimal_in(from_base64(text_at(content, "value")).value_or(bytes()),
                           number_at(content, "scale", INT64_MAX));
  }
  return converted ? std::move(*converted)
                   : unreadable("it is no value of the type " + column.described.type.text());
}

std::string interval_text(std::string_view iso) {
  if (!iso.starts_with('P')) return std::string(iso);
  std::map<std::string, std::string> amounts; // by unit; those of the time begin with T
  std::string number, part;
  for (const char c : iso.substr(1))
    if (c == 'T')
      part = "T";
    else if (c >= 'A' && c <= 'Z')
      amounts[part + c] = std::exchange(number, {});
    else
      number += c;
  std::vector<std::string> words;
  // PostgreSQL writes a plus sign before a positive part that follows a negative one, as in
  // "-1 days +02:00:00".
  bool follows_negative = false;
  for (const auto& [unit, word] : {std::pair("Y", " year"), {"M", " mon"}, {"D", " day"}}) {
    const auto& amount = amounts[unit];
    if (amount.empty() || amount == "0") continue;
    const bool is_negative = amount.starts_with('-');
    words.push_back((follows_negative && !is_negative ? "+" : "") + amount + word
                    + (amount == "1" ? "" : "s"));
    follows_negative = is_negative;
  }
  // The amount without its sign, and with at least two digits before the point.
  const auto digits = [&](const char* unit) {
    auto amount = amounts[unit].substr(amounts[unit].starts_with('-') ? 1 : 0);
    return amount.insert(0, 2 - std::min({amount.find('.'), amount.size(), std::size_t(2)}),
                         '0');
  };
  const auto clock = digits("TH") + ":" + digits("TM") + ":" + digits("TS");
  const bool is_negative = iso.find('-', iso.find('T')) != iso.npos;
  const char* sign = follows_negative ? "+" : "";
  if (is_negative) sign = "-";
  if (clock != "00:00:00" || words.empty()) words.push_back(sign + clock);
  return join(words, std::identity(), " ");
}

std::string hstore_as_json(std::string_view text) {
  auto rest = text;
  const auto skip = [&](std::string_view word) {
    const bool is_there = rest.starts_with(word);
    if (is_there) rest.remove_prefix(word.size());
    return is_there;
  };
  json::object pairs;
  while (!rest.empty()) {
    const auto key = pairs.empty() || skip(", ") ? take_quoted(rest) : std::nullopt;
    if (!key || !skip("=>")) return std::string(text);
    const auto content = take_quoted(rest);
    if (!content && !skip("NULL")) return std::string(text);
    pairs[*key] = content ? json::value(*content) : json::value();
  }
  return sorted_json(pairs);
}

value packed(const cell& content) {
  return static_cast<char>('a' + static_cast<int>(content.type)) + content.text;
}

std::optional<cell> unpacked(const value& content) {
  const auto* text = content.as<std::string>();
  if (text == nullptr || text->empty()) return std::nullopt;
  return cell{static_cast<cell_type>(text->front() - 'a'), text->substr(1)};
}

} // namespace tallymesh::tally::sync::debezium
