#include "messages/text/percent.hpp"

#include "messages/base/bytes.hpp"

namespace tallymesh::text {

std::optional<std::string> percent_decoded(std::string_view text, bool plus_is_space) {
  std::string out;
  out.reserve(text.size());
  for (std::size_t i = 0; i < text.size(); ++i) {
    if (text[i] == '%') {
      const auto raw = from_hex(text.substr(i + 1, 2));
      if (!raw || raw->size() != 1) return std::nullopt;
      out += static_cast<char>((*raw)[0]);
      i += 2;
    } else {
      out += text[i] == '+' && plus_is_space ? ' ' : text[i];
    }
  }
  return out;
}

} // namespace tallymesh::text
