#include "configs/xml/documents.hpp"

#include "messages/base/ascii.hpp"
#include "messages/text/percent.hpp"

#include <algorithm>

namespace tallymesh::configs::xml {

namespace {

constexpr text::xml_limits limits{.bytes = 2 * 1024 * 1024, .depth = 24, .nodes = 20'000};
constexpr std::size_t max_documents = 8;

struct part {
  std::string charset;
  result<std::string> content; ///< an error concerns only this part
};

std::string_view without_leading_whitespace(std::string_view text) {
  const auto start = std::min(text.find_first_not_of(" \t\r\n"), text.size());
  return text.substr(start);
}

error malformed(std::string_view problem) {
  return make_error(errc::malformed, std::string(problem));
}

/// Some senders percent-encode a part once more than its form requires. Such a part begins with
/// "%3C", the encoded "<", and is decoded here.
result<std::string> decoded(std::string_view text) {
  text = without_leading_whitespace(text);
  if (!to_lower(text.substr(0, 3)).starts_with("%3c")) return std::string(text);
  auto plain = text::percent_decoded(text, /*plus_is_space=*/true);
  if (!plain) return malformed("a part of the message is not valid percent-encoded text");
  return std::move(*plain);
}

result<std::vector<part>> parts_of_form(std::string_view body) {
  std::vector<part> out;
  // We read one field more than the limit, so that `read_documents` sees that it is exceeded.
  while (!body.empty() && out.size() <= max_documents) {
    const auto field = body.substr(0, body.find('&'));
    body.remove_prefix(std::min(field.size() + 1, body.size()));
    // A field without "=" is a value as a whole, because npos + 1 is 0.
    const auto value = field.substr(std::min(field.find('=') + 1, field.size()));
    const auto plain = text::percent_decoded(value, /*plus_is_space=*/true);
    if (!plain) return malformed("the form is not valid percent-encoded text");
    out.push_back({{}, decoded(*plain)});
  }
  return out;
}

/// The first line of the body repeats the boundary that the header names.
result<std::vector<part>> parts_of_multipart(std::string_view body) {
  std::vector<part> out;
  body = without_leading_whitespace(body);
  const auto line = body.substr(0, body.find_first_of("\r\n"));
  if (!line.starts_with("--") || line.size() < 3 || line.size() > 100)
    return malformed("the form has no boundary in its first line");
  const auto boundary = "\n" + std::string(line);
  body.remove_prefix(line.size());
  while (out.size() <= max_documents) {
    const auto end = body.find(boundary);
    if (end == body.npos) return malformed("the last boundary of the form is missing");
    const auto whole = body.substr(0, end);
    // An empty line ends the headers of the part. We accept both kinds of line end.
    const auto crlf = whole.find("\r\n\r\n"), lf = whole.find("\n\n");
    const auto head = std::min(crlf, lf);
    if (head == whole.npos) return malformed("a part of the form has no content");
    out.push_back({charset_in(whole.substr(0, head)),
                   decoded(whole.substr(head + (head == crlf ? 4 : 2)))});
    body.remove_prefix(end + boundary.size());
    if (body.starts_with("--")) return out;
  }
  return out;
}

result<std::vector<part>> parts_of(std::string_view content_type, std::string_view body) {
  const auto type = to_lower(content_type);
  if (type.starts_with("multipart/")) return parts_of_multipart(body);
  if (type.starts_with("application/x-www-form-urlencoded")) {
    auto parts = parts_of_form(body);
    if (parts)
      for (auto& each : *parts)
        each.charset = charset_in(content_type);
    return parts;
  }
  return std::vector<part>{{charset_in(content_type), decoded(body)}};
}

} // namespace

std::string charset_in(std::string_view headers) {
  constexpr std::string_view key = "charset=";
  const auto at = to_lower(headers).find(key);
  if (at == std::string::npos) return {};
  const auto value = headers.substr(at + key.size());
  const auto start = std::min(value.find_first_not_of("\"'"), value.size());
  return std::string(value.substr(start, value.find_first_of("\"'; \r\n", start) - start));
}

documents read_documents(std::string_view content_type, std::string_view body) {
  documents out;
  const auto parts = parts_of(content_type, body);
  if (!parts) {
    out.problem = parts.error();
    return out;
  }
  if (parts->size() > max_documents) {
    out.problem = make_error(errc::too_large, "the form has more than 8 fields");
    return out;
  }
  for (const auto& each : *parts) {
    if (!each.content) {
      out.problem = each.content.error();
      return out;
    }
    if (each.content->find('<') == std::string::npos) continue; // a field of another kind
    auto root = text::parse_xml(*each.content, each.charset, limits);
    if (!root) {
      out.problem = root.error();
      return out;
    }
    out.roots.push_back(std::move(*root));
  }
  return out;
}

result<text::xml_element> read_inner_document(std::string_view text) {
  // It has been converted together with the outer document, whatever it declares.
  return text::parse_xml(without_leading_whitespace(text), "UTF-8", limits);
}

} // namespace tallymesh::configs::xml
