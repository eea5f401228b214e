#include "messages/text/xml.hpp"

#include "messages/base/bytes.hpp"
#include "messages/text/converter.hpp"
#include "messages/text/xml_parser.hpp"

#include <algorithm>
#include <optional>

namespace tallymesh::text {

namespace {

constexpr std::size_t block_bytes = 4 * 1024;

struct known_encoding {
  std::string_view name;
  const char* of_iconv; ///< null: nothing to convert
};
/// The sender chooses the name. iconv knows hundreds of encodings, and we expose only these to
/// input from outside.
constexpr known_encoding known_encodings[] = {
    {"UTF-8", nullptr},     {"UTF8", nullptr},        {"US-ASCII", nullptr},
    {"UTF-16", "UTF-16LE"}, {"UTF-16LE", "UTF-16LE"}, {"UTF-16BE", "UTF-16BE"},
    {"GB18030", "GB18030"}, {"GBK", "GB18030"},       {"GB2312", "GB18030"},
    {"CP936", "GB18030"},   {"BIG5", "BIG5"},         {"ISO-8859-1", "ISO-8859-1"},
};

/// The encoding that the document declares: <?xml version="1.0" encoding="GBK"?>
std::string_view declared_encoding(std::string_view document) {
  if (!document.starts_with("<?xml")) return {};
  document = document.substr(0, std::min(document.find("?>"), std::size_t{256}));
  constexpr std::string_view key = "encoding";
  auto at = document.find(key);
  if (at == document.npos) return {};
  at = document.find_first_of("\"'", at + key.size());
  if (at == document.npos) return {};
  const auto end = document.find(document[at], at + 1);
  return end == document.npos ? std::string_view() : document.substr(at + 1, end - at - 1);
}

/// Removes a byte order mark.
std::string_view encoding_of(std::string_view& document, std::string_view charset) {
  constexpr std::pair<std::string_view, std::string_view> marks[] = {
      {"\xEF\xBB\xBF", "UTF-8"}, {"\xFF\xFE", "UTF-16LE"}, {"\xFE\xFF", "UTF-16BE"}};
  for (const auto& [mark, name] : marks)
    if (document.starts_with(mark)) {
      document.remove_prefix(mark.size());
      return name;
    }
  // Without a mark, UTF-16 shows in the zero byte beside the "<" with which a document begins.
  if (document.starts_with(std::string_view("<\0", 2))) return "UTF-16LE";
  if (document.starts_with(std::string_view("\0<", 2))) return "UTF-16BE";
  if (!charset.empty()) return charset;
  const auto declared = declared_encoding(document);
  return declared.empty() ? "UTF-8" : declared;
}

/// `converted` keeps the text if it had to be converted.
result<std::string_view> to_utf8(std::string_view document, std::string_view charset,
                                 std::string& converted) {
  std::string name(encoding_of(document, charset).substr(0, 40));
  for (auto& c : name)
    if (c >= 'a' && c <= 'z') c = static_cast<char>(c - 'a' + 'A');
  const auto* known = std::find_if(std::begin(known_encodings), std::end(known_encodings),
                                   [&](const auto& x) { return x.name == name; });
  if (known == std::end(known_encodings))
    return make_error(errc::unsupported, "unknown encoding; use UTF-8, UTF-16 or GB18030");
  if (known->of_iconv == nullptr) return document;
  TALLYMESH_TRY(auto to, converter::from(known->of_iconv));
  // In blocks, because the converter is slow if much of its input is invalid.
  for (std::size_t at = 0; at < document.size();) {
    const auto block = document.substr(at, block_bytes);
    at += to.convert(block, at + block.size() == document.size(), converted);
    if (to.invalid_bytes() > 0)
      return make_error(errc::malformed, "the text is not valid " + name);
  }
  return std::string_view(converted);
}

class tree_builder {
public:
  explicit tree_builder(const xml_limits& limits) : limits_(limits) {}

  result<xml_element> parse(std::string_view document) {
    // In blocks, so that a long tag is noticed before expat copies its parts.
    for (std::size_t at = 0;; at += block_bytes) {
      const auto block = document.substr(std::min(at, document.size()), block_bytes);
      const bool at_end = at + block_bytes >= document.size();
      const bool is_parsed = parser_.feed(block, at_end);
      if (refusal_) return *refusal_;
      if (!is_parsed) return at_line(errc::malformed, parser_.problem());
      if (at_end) return std::move(root_);
      // expat holds back a tag or a comment until it has seen its end. So what we have fed, and
      // it has not parsed yet, is the beginning of one.
      if (at + block.size() > parser_.parsed_bytes() + max_tag_bytes)
        return at_line(errc::too_large, "a tag or a comment is longer than 16 KiB");
    }
  }

private:
  error at_line(errc code, std::string_view message) const {
    return make_error(code, "line " + std::to_string(parser_.line())
                                + " of the XML: " + std::string(message));
  }
  void stop(errc code, std::string_view message) {
    if (!refusal_) refusal_ = at_line(code, message);
    parser_.stop();
  }

  /// False if the name is too long.
  static bool split(std::string_view whole, std::string& space, std::string& name) {
    if (whole.size() > max_xml_name_bytes) return false;
    const auto bar = whole.rfind(xml_parser::separator);
    if (bar != whole.npos) space = whole.substr(0, bar);
    name = whole.substr(bar + 1); // npos + 1 is 0
    return true;
  }

  void start(std::string_view name, const char** attributes) {
    if (refusal_) return;
    if (open_.size() >= limits_.depth)
      return stop(errc::too_large, "elements are nested too deeply");
    auto& element = open_.emplace_back();
    ++nodes_;
    bool names_fit = split(name, element.space, element.name);
    for (; names_fit && *attributes != nullptr && nodes_ <= limits_.nodes;
         attributes += 2, ++nodes_) {
      auto& each = element.attributes.emplace_back();
      names_fit = split(attributes[0], each.space, each.name);
      each.value = attributes[1];
    }
    if (!names_fit) stop(errc::too_large, "a name is longer than 512 bytes");
    if (nodes_ > limits_.nodes) stop(errc::too_large, "too many elements and attributes");
  }

  void add_text(std::string_view piece) {
    if (!open_.empty()) open_.back().text += piece;
  }

  void end() {
    if (refusal_) return;
    auto done = std::move(open_.back());
    open_.pop_back();
    if (open_.empty())
      root_ = std::move(done);
    else
      open_.back().children.push_back(std::move(done));
  }

  const xml_limits& limits_;
  xml_parser parser_{
      "UTF-8",
      {.on_start = [this](std::string_view name,
                          const char** attributes) { start(name, attributes); },
       .on_end = [this](std::string_view) { end(); },
       .on_text = [this](std::string_view piece) { add_text(piece); },
       .on_doctype = [this] { stop(errc::malformed, "a DOCTYPE is not allowed here"); }}};
  std::vector<xml_element> open_;
  xml_element root_;
  std::size_t nodes_ = 0;
  std::optional<error> refusal_; ///< set if the document is refused
};

} // namespace

const xml_element* xml_element::child(std::string_view wanted) const {
  const auto at = std::find_if(children.begin(), children.end(),
                               [&](const auto& x) { return x.name == wanted; });
  return at == children.end() ? nullptr : &*at;
}

const std::string* xml_element::attribute(std::string_view wanted) const {
  const auto at = std::find_if(attributes.begin(), attributes.end(),
                               [&](const auto& x) { return x.name == wanted; });
  return at == attributes.end() ? nullptr : &at->value;
}

result<xml_element> parse_xml(std::string_view document, std::string_view charset,
                              const xml_limits& limits) {
  if (document.size() > limits.bytes)
    return make_error(errc::too_large,
                      "the XML has more than " + std::to_string(limits.bytes) + " bytes");
  std::string converted_text;
  TALLYMESH_TRY(const auto converted, to_utf8(document, charset, converted_text));
  // If one of these bytes is among the first two, expat reads the text as UTF-16, although we
  // name UTF-8. It would then accept unpaired surrogates. No document in UTF-8 begins like
  // that.
  if (converted.substr(0, 2).find_first_of(std::string_view("\0\xFE\xFF", 3)) != converted.npos)
    return make_error(errc::malformed, "the XML is not in the encoding that it names");
  return tree_builder(limits).parse(converted);
}

} // namespace tallymesh::text
