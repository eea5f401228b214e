// An XML text with placeholders such as {TransIDO} or {$time:%Y%m%d}, from a mapping. Value
// types; any thread.
#pragma once

#include "messages/base/result.hpp"

#include <functional>
#include <optional>
#include <vector>

namespace tallymesh::configs {

struct placeholder {
  std::string name;
  std::string form; ///< after a colon; empty if there is none
};

class answer_template {
public:
  using lookup = std::function<std::optional<std::string>(const placeholder&)>;

  /// Errors: bad_config, without file and line.
  static result<answer_template> parse(std::string_view text);

  /// Values cannot change the structure of the XML. The result is ASCII, so that it means the
  /// same in every encoding by which a sender may read it. An element that contains only
  /// placeholders is left out if one of them has no value.
  std::string fill(const lookup& values) const;
  std::vector<placeholder> placeholders() const;

private:
  struct piece {
    std::string literal;              ///< before the placeholder
    std::optional<placeholder> value; ///< none at the end
    bool in_cdata = false;            ///< in a CDATA section that has only placeholders
  };
  struct part {
    std::vector<piece> pieces;
    bool is_element = false; ///< with nothing but placeholders
  };
  void add_run(std::string& before, std::vector<placeholder> run, std::string_view& after);

  std::vector<part> parts_;
};

} // namespace tallymesh::configs
