// The elements of XML documents by name. Refers to the documents; one thread.
#pragma once

#include "messages/text/xml.hpp"

#include <map>
#include <optional>

namespace tallymesh::configs::xml {

class elements {
public:
  void add(const text::xml_element& root);

  /// The text of an element, without whitespace around it. `path`: its name, or also the names
  /// of elements around it: "TransInfo/TransIDO". Errors: conflict, if there are several with
  /// different texts.
  result<std::optional<std::string_view>> find(std::string_view path) const;
  /// Names of elements without children.
  std::vector<std::string_view> leaves() const;

private:
  struct node {
    const text::xml_element* element = nullptr;
    std::size_t parent = 0; ///< index + 1; 0: a root
  };
  void add(const text::xml_element& element, std::size_t parent);
  bool is_at(std::size_t index, std::string_view path) const;

  std::vector<node> all_;
  std::map<std::string_view, std::vector<std::size_t>> by_name_;
};

} // namespace tallymesh::configs::xml
