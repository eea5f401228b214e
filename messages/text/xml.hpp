// Reads XML documents of unknown senders into a small tree, with expat. A document type
// declaration is refused, so entities cannot expand; size, depth and memory are limited. Value
// types; any thread.
#pragma once

#include "messages/base/result.hpp"

#include <vector>

namespace tallymesh::text {

struct xml_attribute {
  std::string space, name, value;
};

struct xml_element {
  std::string space; ///< the namespace, not the prefix; empty if it has none
  std::string name;  ///< without a prefix
  std::string text;  ///< its own, without that of its children
  std::vector<xml_attribute> attributes;
  std::vector<xml_element> children;

  /// The first child with this name, in any namespace.
  const xml_element* child(std::string_view wanted) const;
  /// The value of the first attribute with this name, in any namespace.
  const std::string* attribute(std::string_view wanted) const;
};

struct xml_limits {
  std::size_t bytes = 8 * 1024 * 1024;
  std::size_t depth = 32;
  std::size_t nodes = 20'000; ///< elements and attributes together
};
/// A tag or a comment. It limits how often one tag can repeat the name of a namespace.
inline constexpr std::size_t max_tag_bytes = 16 * 1024;
/// A namespace and a name together.
inline constexpr std::size_t max_xml_name_bytes = 512;

/// Returns the root element. `charset`: the encoding that the sender named outside the
/// document, for example in a header; empty if it did not. A byte order mark takes precedence
/// over it, and the document's own declaration counts only without both.
/// Reads UTF-8, UTF-16, GB18030 (with GBK and GB2312), Big5 and ISO-8859-1.
/// Errors: malformed, too_large, unsupported (another encoding). Those of the parser name the
/// line.
result<xml_element> parse_xml(std::string_view document, std::string_view charset = {},
                              const xml_limits& limits = {});

} // namespace tallymesh::text
