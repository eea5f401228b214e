#include "messages/text/json_out.hpp"

#include <algorithm>
#include <array>
#include <boost/json/serializer.hpp>

namespace tallymesh::text {

static bool needs_escapes(std::string_view text) {
  static constexpr auto escaped = [] {
    std::array<bool, 256> table{};
    std::fill_n(table.begin(), ' ', true);
    table['"'] = table['\\'] = true;
    return table;
  }();
  bool found = false;
  for (const unsigned char c : text)
    found |= escaped[c];
  return found;
}

static void append_quoted(std::string& out, std::string_view text) {
  if (!needs_escapes(text)) {
    ((out += '"') += text) += '"';
    return;
  }
  thread_local boost::json::serializer writer; // reused, because this is much faster
  char part[512];
  writer.reset(boost::json::string_view(text.data(), text.size()));
  while (!writer.done()) {
    const auto piece = writer.read(part);
    out.append(piece.data(), piece.size());
  }
}

/// Short texts are put together first, because each append has a fixed cost.
static void append_text(std::string& out, bool after_comma, std::string_view text,
                        bool is_key) {
  std::array<char, 128> buffer;
  constexpr std::size_t punctuation_bytes = 4; // a comma, two quotes and a colon
  if (text.size() + punctuation_bytes > buffer.size() || needs_escapes(text)) {
    if (after_comma) out += ',';
    append_quoted(out, text);
    if (is_key) out += ':';
    return;
  }
  // We always write ,"text": and then append only the part that is needed.
  buffer[0] = ',';
  buffer[1] = '"';
  auto* const end = std::copy_n(text.data(), text.size(), &buffer[2]);
  end[0] = '"';
  end[1] = ':';
  const char* const first = &buffer[after_comma ? 0 : 1];
  out.append(first, static_cast<std::size_t>(end + (is_key ? 2 : 1) - first));
}

json_out& json_out::key(std::string_view name) {
  append_text(out_, comma_, name, /*is_key=*/true);
  comma_ = false;
  return *this;
}

json_out& json_out::text(std::string_view content) {
  append_text(out_, comma_, content, /*is_key=*/false);
  comma_ = true;
  return *this;
}

namespace {

struct value_writer {
  json_out& out;
  void operator()(std::monostate) const { out.null(); }
  void operator()(bool x) const { out.boolean(x); }
  void operator()(std::int64_t x) const { out.text(std::to_string(x)); }
  void operator()(const decimal& x) const { out.text(x.to_text()); }
  void operator()(const std::string& x) const { out.text(x); }
  void operator()(const bytes& x) const { out.text(to_hex(x)); }
  void operator()(const value_list& list) const {
    out.begin_array();
    for (const auto& each : list)
      out.typed(each);
    out.end_array();
  }
  void operator()(const value_map& map) const { out.typed(map); }
};

} // namespace

json_out& json_out::typed(const value& source) {
  std::visit(value_writer{*this}, source.data);
  return *this;
}

json_out& json_out::typed(const value_map& map) {
  begin_object();
  for (const auto& [name, item] : map)
    key(name).typed(item);
  return end_object();
}

std::string text_of(const value& source) {
  if (!source.as<value_list>() && !source.as<value_map>()) return source.to_text();
  std::string json;
  json_out(json).typed(source);
  return json;
}

/// The most bytes that `c` takes in a JSON string.
static std::size_t json_escaped_bytes(unsigned char c) {
  if (c < ' ') return 6; // a backslash, "u" and four digits
  return c == '"' || c == '\\' ? 2 : 1;
}

std::size_t json_size(const value& value) {
  constexpr std::size_t number_bytes = 12;
  std::size_t size = 2;
  if (const auto* letters = value.as<std::string>())
    for (const unsigned char c : *letters)
      size += json_escaped_bytes(c);
  else if (const auto* raw = value.as<bytes>())
    size += 2 * raw->size();
  else if (const auto* list = value.as<value_list>())
    for (const auto& each : *list)
      size += json_size(each) + 1;
  else if (const auto* map = value.as<value_map>())
    size = json_size(*map);
  else
    size = number_bytes;
  return size;
}

std::size_t json_size(const value_map& map) {
  std::size_t size = 2;
  for (const auto& [name, each] : map)
    size += name.size() + json_size(each) + 4; // two quotes, a colon and a comma
  return size;
}

} // namespace tallymesh::text
