#include "tools/sync/targets/files/data_file.hpp"

#include <ctime>

#define ZLIB_CONST
#include <zlib.h>

namespace tallymesh::tally::sync::files {

namespace {

// For zlib, 16 more window bits mean the format gzip.
constexpr int gzip_window_bits = 16 + MAX_WBITS, gzip_level = 3, gzip_memory_level = 8;
constexpr std::size_t day_bytes = 10;

std::string zero_padded(std::uint64_t number, std::size_t width) {
  const auto digits = std::to_string(number);
  return std::string(width - std::min(width, digits.size()), '0') + digits;
}

std::string utc_text(std::int64_t time_ms) {
  const std::time_t seconds = time_ms / 1000;
  std::tm parts{};
  ::gmtime_r(&seconds, &parts);
  std::array<char, 48> text{};
  std::strftime(text.data(), text.size(), "%FT%T.", &parts);
  return text.data() + zero_padded(time_ms % 1000, 3) + "Z";
}

/// Decimals stay strings, because some engines read JSON numbers as doubles.
void write_value(text::json_out& out, const contracts::field& field, const std::string& text) {
  if (field.kind == contracts::field_kind::int64
      || field.kind == contracts::field_kind::boolean)
    out.literal(text);
  else if (field.is_float() && text != "NaN" && !text.ends_with("Infinity"))
    out.literal(text.find_first_of(".eE") == text.npos ? text + ".0" : text);
  else
    out.text(text);
}

std::string plain_text(const json::value& content) {
  return content.is_string() ? std::string(content.get_string()) : json::serialize(content);
}

void write_key(text::json_out& out, const table_schema& schema, const json::array& key) {
  out.begin_object();
  for (std::size_t i = 0; i < key.size(); ++i)
    write_value(out.key(schema.columns[i].name), *schema.fields[i], plain_text(key[i]));
}

/// The text of a value for its column. Nothing if the value cannot be decrypted, which the node
/// shows by an object in its place. Also nothing if it is of an earlier version, and does not
/// fit the column.
std::optional<std::string> column_text(const contracts::field& field, const file_column& column,
                                       const json::value& content, bool is_earlier_form) {
  if (content.is_object()) return std::nullopt;
  auto text = plain_text(content);
  if (!is_earlier_form || column.type == "string") return text;
  auto type = field;
  if (type.kind == contracts::field_kind::int64
      || type.kind == contracts::field_kind::decimal) {
    type.min = INT64_MIN; // the column has no limits
    type.max = INT64_MAX;
  }
  const auto converted = typed_value(type, text);
  return converted ? std::optional(converted->to_text()) : std::nullopt;
}

void write_values(text::json_out& out, const table_schema& schema, const json::value& row,
                  bool is_earlier_form) {
  json::object omitted;
  for (auto i = schema.declared->key.size(); i < schema.fields.size(); ++i) {
    const auto& field = *schema.fields[i];
    const auto* content = member(row, field.name);
    if (content == nullptr || content->is_null()) continue;
    if (const auto text = column_text(field, schema.columns[i], *content, is_earlier_form))
      write_value(out.key(schema.columns[i].name), field, *text);
    else
      omitted[field.name] = *content;
  }
  if (!omitted.empty()) out.field("_omitted", json::serialize(omitted));
}

/// As in history(TABLE) of `tally sql`, except that a delete by a migration is a delete.
const char* kind_of(const chain_event& change) {
  if (change.after.json.is_null()) return change.erased.value_or(false) ? "erased" : "delete";
  if (change.migration) return "migration";
  return change.before.json.is_null() && !change.anonymises ? "insert" : "update";
}

} // namespace

std::string day_of(std::int64_t time_ms) { return utc_text(time_ms).substr(0, day_bytes); }

std::string data_file_name(std::string_view day, event_place first) {
  return partition_column + "=" + std::string(day) + "/" + zero_padded(first.height, 12) + "-"
         + zero_padded(first.number, 7) + ".json.gz";
}

std::optional<data_file> parse_data_file_name(std::string_view name) {
  data_file file{std::string(name.substr(name.find('=') + 1, day_bytes)),
                 event_place::from_id(name.substr(name.find('/') + 1))};
  // The parts were taken without any check. The name is valid if they give the same name again.
  if (data_file_name(file.day, file.first) != name) return std::nullopt;
  return file;
}

std::string lost_file_name(std::size_t recovery, event_place first) {
  const auto name = data_file_name("", first);
  return lost_folder + "recovery-" + std::to_string(recovery) + name.substr(name.find('/'));
}

std::string key_prefix(const table_schema& schema, const json::array& key) {
  std::string prefix;
  text::json_out out(prefix);
  write_key(out, schema, key);
  return prefix;
}

std::string line_of(const table_schema& schema, const chain_event& change) {
  const auto [height, number] = change.place();
  std::string line;
  text::json_out out(line);
  write_key(out, schema, list_of(change.key.json));
  out.field("_height", height).field("_number", number);
  out.field("_changed_at", utc_text(change.time_ms)).field("_changed_by", change.author);
  out.field("_operation", change.operation)
      .field("_identity", change.identity)
      .field("_change", kind_of(change));
  // The line of a delete has the last values of the row, unless they are erased.
  if (!change.after.json.is_null())
    write_values(out, schema, change.after.json, change.after_form.has_value());
  else if (!change.erased.value_or(false))
    write_values(out, schema, change.before.json, change.before_form.has_value());
  out.end_object().end_line();
  return line;
}

namespace {

struct change_line {
  std::string_view text;          ///< with its end
  std::string_view key, metadata; ///< both begin with the line
  event_place place;

  std::string identity() const {
    constexpr std::string_view name = R"(,"_identity":")";
    const auto found = metadata.find(name);
    const auto rest =
        metadata.substr(found == metadata.npos ? metadata.size() : found + name.size());
    return std::string(rest.substr(0, rest.find('"')));
  }
};

/// Removes the first line from `lines`, and returns it. Errors: damaged.
result<change_line> take_line(std::string_view& lines) {
  // No value contains these, because JSON escapes the quotes in a string.
  constexpr std::string_view height_key = R"(,"_height":)", number_key = R"(,"_number":)",
                             change_key = R"(,"_change":)";
  // Without a line end, the sum wraps to 0, and the empty line is reported as damaged.
  const auto line = lines.substr(0, lines.find('\n') + 1);
  lines.remove_prefix(line.size());
  const auto height_at = line.find(height_key), number_at = line.find(number_key, height_at),
             change_at = line.find(change_key, number_at);
  if (change_at == line.npos) return make_error(errc::damaged, "a line is not a change");
  return change_line{line,
                     line.substr(0, height_at),
                     line.substr(0, change_at + change_key.size()),
                     {number_in(line.substr(height_at + height_key.size())),
                      number_in(line.substr(number_at + number_key.size()))}};
}

} // namespace

result<std::pair<std::string_view, std::string_view>> split_after(std::string_view lines,
                                                                  event_place through) {
  std::size_t size = 0;
  for (auto rest = lines; !rest.empty();) {
    TALLYMESH_TRY(const auto line, take_line(rest));
    if (line.place > through) break;
    size += line.text.size();
  }
  return std::pair(lines.substr(0, size), lines.substr(size));
}

result<std::string> without_erased(std::string_view lines, const erasures& erased) {
  std::string rewritten;
  rewritten.reserve(lines.size());
  while (!lines.empty()) {
    TALLYMESH_TRY(const auto line, take_line(lines));
    const auto orders = erased.find(line.key);
    const auto covers_line = [&](const erasure_order& order) {
      return line.place < order.place && order.scope.covers(line.identity());
    };
    if (orders == erased.end() || std::ranges::none_of(orders->second, covers_line))
      rewritten += line.text;
    else
      // `metadata` ends with the name "_change", so this sets that member and drops all values.
      rewritten.append(line.metadata).append("\"erased\"}\n");
  }
  return rewritten;
}

bytes gzip(std::string_view text) {
  z_stream stream{.next_in = as_bytes(text).data(), .avail_in = static_cast<uInt>(text.size())};
  const auto started = deflateInit2(&stream, gzip_level, Z_DEFLATED, gzip_window_bits,
                                    gzip_memory_level, Z_DEFAULT_STRATEGY);
  TALLYMESH_INVARIANT(started == Z_OK);
  bytes compressed;
  std::array<std::uint8_t, 65536> buffer{};
  auto status = Z_OK;
  while (status == Z_OK) {
    stream.next_out = buffer.data();
    stream.avail_out = buffer.size();
    status = deflate(&stream, Z_FINISH);
    compressed.insert(compressed.end(), buffer.data(), stream.next_out);
  }
  deflateEnd(&stream);
  TALLYMESH_INVARIANT(status == Z_STREAM_END);
  return compressed;
}

result<std::string> gunzip(bytes_view compressed, std::size_t max_bytes) {
  z_stream stream{.next_in = compressed.data(),
                  .avail_in = static_cast<uInt>(compressed.size())};
  auto status = inflateInit2(&stream, gzip_window_bits);
  TALLYMESH_INVARIANT(status == Z_OK);
  std::string text;
  std::array<std::uint8_t, 65536> buffer{};
  while (status == Z_OK && text.size() <= max_bytes) {
    stream.next_out = buffer.data();
    stream.avail_out = buffer.size();
    status = inflate(&stream, Z_NO_FLUSH);
    text += as_text({buffer.data(), stream.next_out});
  }
  inflateEnd(&stream);
  if (status == Z_STREAM_END && stream.avail_in == 0 && text.size() <= max_bytes) return text;
  return make_error(errc::damaged, "it cannot be decompressed");
}

} // namespace tallymesh::tally::sync::files
