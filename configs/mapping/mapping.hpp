// A mapping: a TOML file that says what the files and messages of other systems mean. DATA.md
// describes it. One thread.
#pragma once

#include "configs/mapping/file_form.hpp"
#include "configs/mapping/message_mapping.hpp"
#include "messages/text/csv.hpp"

namespace tallymesh::configs {

/// A field and the column that it is read from.
struct bound_rule {
  field_rule rule;
  std::size_t column = 0;
};

constexpr std::size_t max_footer_rows = 20;

/// What a file with names of columns has besides its values.
struct table_layout {
  std::string comment;         ///< begins a line that is no record; empty: none does
  std::string mark;            ///< can stand before each value
  std::size_t footer_rows = 0; ///< at the end, and before each repeated header

  std::string_view unmarked(std::string_view cell) const {
    return cell.substr(cell.starts_with(mark) ? mark.size() : 0);
  }
};

class mapping {
public:
  /// Errors: not_found, too_large, bad_config (with file and line).
  static result<mapping> open(const std::filesystem::path& file);
  static result<mapping> parse(std::string_view text, const std::string& file,
                               const file_source& read = read_file);

  /// If [[file]] describes files with this name: uses its fields from now on.
  const file_form* use_for(std::string_view file_name);
  /// Finds the columns. Errors: bad_config if one is missing, or is neither used nor ignored.
  result<void> bind(const std::vector<std::string>& columns);

  const std::vector<bound_rule>& rules() const { return rules_; }
  const table_layout& layout() const { return layout_; }
  /// Null if it has no [message].
  const std::shared_ptr<const message_mapping>& messages() const { return messages_; }

private:
  std::string file_;
  std::vector<bound_rule> rules_;
  std::vector<std::string> ignored_;
  table_layout layout_;
  std::vector<file_form> files_;
  std::shared_ptr<const message_mapping> messages_;
};

} // namespace tallymesh::configs
