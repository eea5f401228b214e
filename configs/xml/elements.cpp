#include "configs/xml/elements.hpp"

#include "messages/base/ascii.hpp"

namespace tallymesh::configs::xml {

void elements::add(const text::xml_element& root) { add(root, 0); }

void elements::add(const text::xml_element& element, std::size_t parent) {
  by_name_[element.name].push_back(all_.size());
  all_.push_back({&element, parent});
  // This is the index of the element plus 1, as `node::parent` needs it.
  const auto parent_of_children = all_.size();
  for (const auto& each : element.children)
    add(each, parent_of_children);
}

/// Whether the nearest ancestors of an element have the names in `path`, such as
/// "Head/Routing". The path need not begin at the root, and does not include the element
/// itself.
bool elements::is_at(std::size_t index, std::string_view path) const {
  auto parent = all_[index].parent;
  while (!path.empty()) {
    const auto slash = path.rfind('/');
    const auto name = path.substr(slash + 1); // npos + 1 is 0
    if (parent == 0 || all_[parent - 1].element->name != name) return false;
    parent = all_[parent - 1].parent;
    path = path.substr(0, slash == path.npos ? 0 : slash);
  }
  return true;
}

result<std::optional<std::string_view>> elements::find(std::string_view path) const {
  const auto slash = path.rfind('/');
  const auto around = path.substr(0, slash == path.npos ? 0 : slash);
  std::optional<std::string_view> out;
  const auto found = by_name_.find(path.substr(slash + 1));
  if (found == by_name_.end()) return out;
  for (const auto index : found->second) {
    if (!is_at(index, around)) continue;
    const auto text = trim(all_[index].element->text);
    if (out && *out != text)
      return make_error(errc::conflict, "there are several elements " + std::string(path)
                                            + " with different texts");
    out = text;
  }
  return out;
}

std::vector<std::string_view> elements::leaves() const {
  std::vector<std::string_view> out;
  for (const auto& [name, indexes] : by_name_)
    if (all_[indexes.front()].element->children.empty()) out.push_back(name);
  return out;
}

} // namespace tallymesh::configs::xml
