// The named sections of the files in tools/sync/sql, whose README explains their format. A name
// without a section breaks an invariant. Pure; any thread.
#pragma once

#include "tools/tables/database/sql_fragment.hpp"

#include <cstdint>
#include <map>
#include <span>
#include <string>
#include <vector>

namespace tallymesh::tally::sync {

using database::bare_identifier, database::identifier, database::sql_boolean,
    database::sql_fragment, database::sql_number, database::text_literal, database::trusted_sql;

using statements = std::vector<sql_fragment>;

/// What a placeholder stands for.
struct sql_argument {
  sql_argument(std::string_view placeholder, sql_fragment fragment)
      : name(placeholder), sql(std::move(fragment)) {}
  sql_argument(std::string_view placeholder, std::uint64_t number)
      : name(placeholder), sql(sql_number(number)) {}

  std::string_view name;
  sql_fragment sql;
};
using sql_arguments = std::vector<sql_argument>;

class sql_library {
public:
  /// The common sections, and those of one database.
  explicit sql_library(std::string_view folder);

  /// Adds a section whose text is not searched for placeholders.
  void define(const std::string& name, sql_fragment sql) { constants_[name] = std::move(sql); }

  /// The section as one fragment.
  sql_fragment fill(std::string_view name, const sql_arguments& arguments = {}) const;
  /// Its statements, without their semicolons. Empty ones are left out.
  statements script(std::string_view name, const sql_arguments& arguments = {}) const;

private:
  void read(std::string_view file);
  const std::string& section(std::string_view name) const;
  void expand(std::string_view text, const sql_arguments& arguments, sql_fragment& out) const;

  std::map<std::string, std::string, std::less<>> sections_;
  std::map<std::string, sql_fragment, std::less<>> constants_;
};

struct sql_file {
  std::string_view path, text;
};
/// The build writes this function.
std::span<const sql_file> sql_files();

} // namespace tallymesh::tally::sync
