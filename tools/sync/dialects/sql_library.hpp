// The named sections of the files in tools/sync/sql, whose README explains their format. A name
// without a section breaks an invariant. Pure; any thread.
#pragma once

#include <cstdint>
#include <map>
#include <span>
#include <string>
#include <vector>

namespace tallymesh::tally::sync {

using statements = std::vector<std::string>;

/// What a placeholder stands for. It is taken as SQL, so names and texts must be quoted.
struct sql_argument {
  sql_argument(std::string_view placeholder, std::string text)
      : name(placeholder), sql(std::move(text)) {}
  sql_argument(std::string_view placeholder, std::uint64_t number)
      : name(placeholder), sql(std::to_string(number)) {}

  std::string_view name;
  std::string sql;
};
using sql_arguments = std::vector<sql_argument>;

class sql_library {
public:
  /// The common sections, and those of one database.
  explicit sql_library(std::string_view folder);

  /// Adds a section whose text is not searched for placeholders.
  void define(const std::string& name, std::string sql) { constants_[name] = std::move(sql); }

  /// The section as one text.
  std::string fill(std::string_view name, const sql_arguments& arguments = {}) const;
  /// Its statements, without their semicolons. Empty ones are left out.
  statements script(std::string_view name, const sql_arguments& arguments = {}) const;

private:
  void read(std::string_view file);
  const std::string& section(std::string_view name) const;
  void expand(std::string_view text, const sql_arguments& arguments, std::string& out) const;

  std::map<std::string, std::string, std::less<>> sections_, constants_;
};

struct sql_file {
  std::string_view path, text;
};
/// The build writes this function.
std::span<const sql_file> sql_files();

} // namespace tallymesh::tally::sync
