// XML of unknown senders. What is accepted keeps its limits, and means the same when it is
// written again.
#include "messages/base/bytes.hpp"
#include "messages/text/xml.hpp"
#include "messages/text/xml_out.hpp"

using namespace tallymesh::text;

namespace {

constexpr xml_limits limits{.bytes = 8192, .depth = 8, .nodes = 64};

void write(xml_out& out, const xml_element& element) {
  // This namespace always has the prefix xml.
  if (element.space == "http://www.w3.org/XML/1998/namespace")
    out.open("xml:" + element.name);
  else
    out.open(element.name).attribute("xmlns", element.space);
  for (const auto& each : element.attributes)
    if (each.space.empty()) out.attribute(each.name, each.value);
  out.text(element.text);
  for (const auto& each : element.children)
    write(out, each);
  out.close();
}

/// Returns the number of elements and attributes.
std::size_t check(const xml_element& element, std::size_t depth) {
  TALLYMESH_INVARIANT(depth <= limits.depth && tallymesh::is_utf8(element.text)
                      && !element.name.empty());
  std::size_t nodes = 1 + element.attributes.size();
  for (const auto& each : element.children)
    nodes += check(each, depth + 1);
  return nodes;
}

bool same(const xml_element& a, const xml_element& b) {
  return a.space == b.space && a.name == b.name && a.text == b.text
         && std::equal(a.children.begin(), a.children.end(), b.children.begin(),
                       b.children.end(), same);
}

} // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const auto root = parse_xml({reinterpret_cast<const char*>(data), size}, {}, limits);
  if (!root) {
    TALLYMESH_INVARIANT(!root.error().context.empty());
    return 0;
  }
  TALLYMESH_INVARIANT(check(*root, 1) <= limits.nodes);
  std::string text;
  xml_out out(text);
  write(out, *root);
  const auto again = parse_xml(text);
  TALLYMESH_INVARIANT(again.has_value() && same(*root, *again));
  return 0;
}
