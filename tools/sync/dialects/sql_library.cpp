#include "tools/sync/dialects/sql_library.hpp"

#include "messages/base/ascii.hpp"
#include "messages/base/result.hpp"

#include <algorithm>

namespace tallymesh::tally::sync {

/// The name in "{name}" at the start; empty for other braces.
static std::string_view placeholder_at(std::string_view text) {
  const auto end = text.find_first_not_of("abcdefghijklmnopqrstuvwxyz_", 1);
  return end != text.npos && text[end] == '}' ? text.substr(1, end - 1) : "";
}

/// The length of the first statement, without its semicolon. Lines that are indented continue a
/// statement.
static std::size_t statement_length(std::string_view text) {
  auto end = text.find(";\n");
  while (end != text.npos && text.substr(end + 2).starts_with(' '))
    end = text.find(";\n", end + 2);
  return std::min(end, text.size() - (text.ends_with(';') ? 1 : 0));
}

/// The files of the database are read after the common ones, so their sections replace those
/// with the same name.
sql_library::sql_library(std::string_view folder) {
  for (const auto& [path, text] : sql_files())
    if (path.find('/') == path.npos) read(text);
  for (const auto& [path, text] : sql_files())
    if (path.starts_with(folder)) read(text);
}

void sql_library::read(std::string_view file) {
  constexpr std::string_view heading = "-- name: ";
  std::string* current = nullptr;
  while (!file.empty()) {
    const auto line = file.substr(0, file.find('\n'));
    file.remove_prefix(std::min(line.size() + 1, file.size()));
    if (line.starts_with(heading))
      current = &(sections_[std::string(line.substr(heading.size()))] = "");
    else if (current != nullptr && !line.empty() && !trim(line).starts_with("--"))
      current->append(current->empty() ? "" : "\n").append(line);
  }
}

const std::string& sql_library::section(std::string_view name) const {
  const auto found = sections_.find(name);
  TALLYMESH_INVARIANT(found != sections_.end());
  return found->second;
}

/// A placeholder stands for the first argument with its name, or else a constant, or else
/// another section. Only the text of a section is searched for further placeholders.
void sql_library::expand(std::string_view text, const sql_arguments& arguments,
                         sql_fragment& out) const {
  for (auto at = text.find('{'); at != text.npos; at = text.find('{')) {
    const auto name = placeholder_at(text.substr(at));
    out += trusted_sql(text.substr(0, name.empty() ? at + 1 : at));
    text.remove_prefix(at + (name.empty() ? 1 : name.size() + 2));
    if (name.empty()) continue;
    if (const auto argument = std::ranges::find(arguments, name, &sql_argument::name);
        argument != arguments.end())
      out += argument->sql;
    else if (const auto constant = constants_.find(name); constant != constants_.end())
      out += constant->second;
    else
      expand(section(name), arguments, out);
  }
  out += trusted_sql(text);
}

sql_fragment sql_library::fill(std::string_view name, const sql_arguments& arguments) const {
  sql_fragment sql;
  expand(section(name), arguments, sql);
  return sql;
}

statements sql_library::script(std::string_view name, const sql_arguments& arguments) const {
  statements all;
  for (std::string_view rest = section(name); !rest.empty();) {
    const auto length = statement_length(rest);
    expand(rest.substr(0, length), arguments, all.emplace_back());
    rest.remove_prefix(std::min(length + 2, rest.size()));
  }
  std::erase(all, sql_fragment());
  return all;
}

} // namespace tallymesh::tally::sync
