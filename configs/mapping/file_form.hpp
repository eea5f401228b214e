// Files without names of columns, as a mapping describes them in [[file]]. Value types; any
// thread.
#pragma once

#include "configs/mapping/field_rule.hpp"

namespace tallymesh::configs {

/// A text with parts of fixed width, such as "USE{day:8}{province:3}.txt".
class fixed_form {
public:
  struct part {
    std::string text;      ///< the literal, or the name of a part
    std::size_t width = 0; ///< 0: a literal
  };

  /// Nothing if braces or widths are wrong.
  static std::optional<fixed_form> parse(std::string_view text);
  /// The parts by name, without those called "_"; nothing if the text has another form.
  std::optional<translation> match(std::string_view text) const;
  bool has(std::string_view name) const;
  const std::vector<part>& parts() const { return parts_; }

private:
  std::vector<part> parts_;
};

struct file_form {
  fixed_form name;
  std::optional<fixed_form> header, trailer; ///< first and last line
  std::string separator;                     ///< of fields
  std::optional<fixed_form> record;          ///< in place of a separator
  std::vector<std::string> columns;          ///< those that are not needed are "#0", "#1", ...
  translation where;                         ///< field = part of the file's name
  std::vector<field_rule> fields;

  /// The rows of the table that a file with this name is about, as FIELD and VALUE. Errors:
  /// malformed (a part of the name cannot be read).
  result<std::vector<std::pair<std::string, std::string>>>
  conditions(std::string_view file_name) const;
};

/// The part of a header or trailer that counts the lines between them.
constexpr std::string_view lines_part = "lines";

} // namespace tallymesh::configs
