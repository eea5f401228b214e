#include "configs/mapping/answer_template.hpp"

#include <algorithm>

namespace tallymesh::configs {

namespace {

constexpr std::string_view cdata = "<![CDATA[", cdata_end = "]]>";

/// The first character of valid UTF-8, which is removed from the text.
std::uint32_t take_character(std::string_view& text) {
  const auto first = static_cast<unsigned char>(text.front());
  std::size_t size = 1;
  if (first >= 0x80) size = 2;
  if (first >= 0xE0) size = 3;
  if (first >= 0xF0) size = 4;
  std::uint32_t code = size == 1 ? first : first & (0xFFu >> (size + 1));
  for (std::size_t i = 1; i < std::min(size, text.size()); ++i)
    code = code << 6 | (static_cast<unsigned char>(text[i]) & 0x3Fu);
  text.remove_prefix(std::min(size, text.size()));
  return code;
}

/// Appends a value as ASCII, escaped for the position at which `out` ends: in a text, or in an
/// attribute.
void append_escaped(std::string& out, std::string_view text) {
  constexpr std::uint32_t replacement = 0xFFFD; // for control characters, which XML forbids
  // In an attribute, parsers turn a line break into a space, and an apostrophe can end the
  // value. So these must be escaped there, too. We are in an attribute if the last tag is still
  // open; "<!" opens a comment or CDATA, which is no tag.
  const auto bracket = out.find_last_of("<>");
  const bool in_attribute =
      bracket != out.npos && out[bracket] == '<' && out[bracket + 1] != '!';
  while (!text.empty()) {
    const auto c = take_character(text);
    const bool is_plain =
        (c >= ' ' && c < 0x7F && c != '<' && c != '>' && c != '&' && c != '"') || c == '\n';
    const bool is_forbidden = c < ' ' && c != '\r' && c != '\n' && c != '\t';
    if (is_plain && !(in_attribute && (c == '\n' || c == '\'')))
      out += static_cast<char>(c);
    else
      out += "&#" + std::to_string(is_forbidden ? replacement : c) + ";";
  }
}

bool is_plain_cdata(std::string_view text) {
  return text.find(cdata_end) == text.npos && std::all_of(text.begin(), text.end(), [](char c) {
           return (c >= ' ' && c < '\x7F') || c == '\n' || c == '\t';
         });
}

bool is_placeholder_name(std::string_view text) {
  return !text.empty() && text.find_first_of("<>!? \t\r\n=\"'{") == text.npos;
}

/// If `text` ends with a start tag without attributes, sets `name`, and returns where the tag
/// begins. The whitespace before the tag counts as a part of it, so that an element which is
/// left out leaves no empty line.
std::optional<std::size_t> start_of_tag(std::string_view text, std::string_view& name) {
  if (!text.ends_with('>')) return std::nullopt;
  const auto start = text.rfind('<');
  if (start == text.npos) return std::nullopt;
  name = text.substr(start + 1, text.size() - start - 2);
  if (!is_placeholder_name(name) || name.find('/') != name.npos) return std::nullopt;
  return start == 0 ? 0 : text.find_last_not_of(" \t\r\n", start - 1) + 1;
}

error wrong(std::string_view message) {
  return make_error(errc::bad_config, "the template " + std::string(message));
}

} // namespace

result<answer_template> answer_template::parse(std::string_view text) {
  if (!std::all_of(text.begin(), text.end(), [](char c) { return c > 0; }))
    return wrong("has characters other than ASCII; write such texts in `codes`, from where all "
                 "senders can read them");
  answer_template out;
  std::string before;
  while (!text.empty()) {
    const auto open = std::min(text.find('{'), text.size());
    before += text.substr(0, open);
    text.remove_prefix(open);
    std::vector<placeholder> run;
    while (text.starts_with('{')) {
      const auto end = text.find('}');
      // Without a closing brace, the name is empty, which is refused below.
      const auto whole = text.substr(1, end == text.npos ? 0 : end - 1);
      const auto colon = std::min(whole.find(':'), whole.size());
      if (!is_placeholder_name(whole.substr(0, colon)) || whole.size() > 128)
        return wrong(
            "has a brace without a name, expected such as {TransIDO}; write &#123; for a "
            "brace");
      run.push_back({std::string(whole.substr(0, colon)),
                     std::string(whole.substr(std::min(colon + 1, whole.size())))});
      text.remove_prefix(end + 1);
    }
    if (!run.empty()) out.add_run(before, std::move(run), text);
  }
  out.parts_.push_back(
      {{{std::move(before), std::nullopt, /*in_cdata=*/false}}, /*is_element=*/false});
  return out;
}

/// Adds placeholders that have nothing between them. `before`: the literal text since the last
/// ones, which it consumes. `after`: the rest of the template. If the placeholders are the
/// whole content of an element, that element with its tags becomes a part of its own, so that
/// `fill` can leave it out. Its end tag is then taken from `after`.
void answer_template::add_run(std::string& before, std::vector<placeholder> run,
                              std::string_view& after) {
  std::string_view head = before, tail = after, name;
  const bool in_cdata = head.ends_with(cdata) && tail.starts_with(cdata_end);
  if (in_cdata) {
    head.remove_suffix(cdata.size());
    tail.remove_prefix(cdata_end.size());
  }
  part added;
  const auto start = start_of_tag(head, name);
  const auto end_tag = "</" + std::string(name) + ">";
  added.is_element = start && tail.starts_with(end_tag);
  if (added.is_element) {
    parts_.push_back(
        {{{before.substr(0, *start), std::nullopt, /*in_cdata=*/false}}, /*is_element=*/false});
    before.erase(0, *start);
  }
  // Only the first placeholder has literal text before it.
  for (auto& each : run)
    added.pieces.push_back({std::exchange(before, {}), std::move(each), in_cdata});
  if (added.is_element) {
    const auto size = (in_cdata ? cdata_end.size() : 0) + end_tag.size();
    added.pieces.push_back(
        {std::string(after.substr(0, size)), std::nullopt, /*in_cdata=*/false});
    after.remove_prefix(size);
  }
  parts_.push_back(std::move(added));
}

std::string answer_template::fill(const lookup& values) const {
  std::string out;
  for (const auto& each_part : parts_) {
    const auto start = out.size();
    bool is_complete = true;
    for (const auto& each : each_part.pieces) {
      out += each.literal;
      if (!each.value) continue;
      const auto value = values(*each.value);
      if (!value) {
        is_complete = false;
      } else if (!each.in_cdata) {
        append_escaped(out, *value);
      } else if (is_plain_cdata(*value) && !out.ends_with(']')) {
        // After a "]", this value could complete a "]]>" that the one before has begun.
        out += *value;
      } else {
        // CDATA has no escapes. So we end the section, write the value as text, and begin a new
        // one.
        out += cdata_end;
        append_escaped(out, *value);
        out += cdata;
      }
    }
    if (each_part.is_element && !is_complete) out.resize(start);
  }
  return out;
}

std::vector<placeholder> answer_template::placeholders() const {
  std::vector<placeholder> out;
  for (const auto& each_part : parts_)
    for (const auto& each : each_part.pieces)
      if (each.value) out.push_back(*each.value);
  return out;
}

} // namespace tallymesh::configs
