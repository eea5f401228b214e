// Writes XML directly into a string, without building a tree. One thread.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace tallymesh::text {

/// False if XML 1.0 cannot carry the text: it is not UTF-8, or has U+FFFE, U+FFFF or a control
/// character other than tab and line ends.
bool is_xml_text(std::string_view text);
/// With U+FFFD for such characters. For messages to people, never for values.
std::string printable_in_xml(std::string_view text);

class xml_out {
public:
  /// `out` gets the declaration of UTF-8 first.
  explicit xml_out(std::string& out);

  xml_out& open(std::string_view name);
  /// Only between `open` and what the element contains.
  xml_out& attribute(std::string_view name, std::string_view value);
  xml_out& text(std::string_view content);
  xml_out& close();
  xml_out& element(std::string_view name, std::string_view content) {
    return open(name).text(content).close();
  }

  /// The first element that got a text which XML cannot carry; empty if there is none.
  /// If there is one, the document lacks that text, and must not be used.
  const std::string& failed_element() const { return failed_element_; }

private:
  void end_tag();
  void escape(std::string_view text, bool in_attribute);

  std::string& out_;
  std::vector<std::string> open_;
  std::string failed_element_;
  bool in_tag_ = false;
};

} // namespace tallymesh::text
