#include "messages/api/json.hpp"

#include <boost/json/serialize.hpp>
#include <cmath>

namespace tallymesh::api {

void write_tree(text::json_out& out, const boost::json::value& tree) {
  if (const auto* members = tree.if_object()) {
    out.begin_object();
    for (const auto& member : *members)
      write_tree(out.key(member.key()), member.value());
    out.end_object();
  } else if (const auto* elements = tree.if_array()) {
    out.begin_array();
    for (const auto& element : *elements)
      write_tree(out, element);
    out.end_array();
  } else if (tree.is_string()) {
    out.text(tree.get_string());
  } else if (tree.is_double() && !std::isfinite(tree.get_double())) {
    out.null(); // the parser reads 1e999, but not the Infinity that it becomes
  } else {
    out.literal(boost::json::serialize(tree));
  }
}

error reader::failure() const {
  return make_error(errc::malformed, pointer_ + (pointer_.empty() ? "" : " ") + problem_);
}

bool reader::check_choice(std::string_view found, std::span<const std::string_view> choices) {
  if (std::ranges::count(choices, found) > 0) return true;
  std::string list;
  for (const auto& choice : choices) {
    if (!list.empty()) list += &choice == &choices.back() ? " or " : ", ";
    list += choice;
  }
  return expected(list);
}

bool reader::check_digits(std::string_view found, std::size_t digits) {
  return (found.size() == digits
          && found.find_first_not_of("0123456789abcdefABCDEF") == found.npos)
         || expected(std::to_string(digits) + " hexadecimal characters");
}

bool reader::expected(std::string_view description) {
  problem_ = "must be " + std::string(description);
  return false;
}

bool reader::expected_number(bool is_signed, std::size_t size_bytes) {
  return expected(std::string(is_signed ? "an" : "an unsigned") + " integer of "
                  + std::to_string(8 * size_bytes) + " bits");
}

bool reader::missing(std::string_view key) {
  problem_ = "is missing";
  return inside(key);
}

/// While a failure returns through the nested calls of `read`, each of them puts its key in
/// front. That builds the JSON pointer only if it is needed.
bool reader::inside(std::string_view key) {
  constexpr std::size_t max_key_bytes = 64;
  pointer_.insert(0, "/" + valid_utf8(key.substr(0, max_key_bytes)));
  return false;
}

} // namespace tallymesh::api
