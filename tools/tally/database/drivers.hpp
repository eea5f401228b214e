// What the drivers of this folder share: settings, errors, and the forms of cells. Private to
// the folder. One thread for each connection.
#pragma once

#include "tools/tally/database/connection.hpp"

namespace tallymesh::tally::database {

// `settings`: what follows "NAME://" in the target. Errors: those of connect.
result<std::unique_ptr<connection>> connect_postgresql(std::string_view settings,
                                                       const std::string& password);
result<std::unique_ptr<connection>> connect_mariadb(std::string_view settings,
                                                    const std::string& password);
result<std::unique_ptr<connection>> connect_sqlite(std::string_view settings);
result<std::unique_ptr<connection>> connect_odbc(std::string_view settings,
                                                 const std::string& password);

template <auto release>
struct releaser {
  void operator()(auto* held) const { release(held); }
};
/// Owns a handle of a client library.
template <class T, auto release>
using handle = std::unique_ptr<T, releaser<release>>;

/// Whether the first word is SELECT or WITH, after parentheses and lines of comment.
bool begins_like_select(std::string_view sql);

/// `message`: of the client library.
error connection_failed(std::string_view message);
error query_failed(std::string_view message);
error not_a_select();
error password_in_target();

/// Unreadable unless it is UTF-8.
cell text_cell(std::string_view text);
cell bytes_cell(std::string_view raw);
/// Unreadable unless it is written like -12.50.
cell decimal_cell(std::string_view text);
/// The shortest decimal number that identifies the float, such as 0.1. If the float is too
/// coarse to determine the last digit of that, its exact value: 1234567.25, not 1234567.2.
cell float_cell(float number);
cell float_cell(double number);
/// `type`: date, local_datetime or datetime. `text`: "2026-11-05" or "2026-11-05 08:30:00.25".
/// Unreadable unless it is a day of the years 1 to 9999.
cell time_cell(cell_type type, std::string_view text);
/// A cell of a type that is not read. `type_name`: as the database calls it.
cell unsupported_cell(std::string_view type_name);

} // namespace tallymesh::tally::database
