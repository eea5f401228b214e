#include "tools/sync/debezium/large_values.hpp"

namespace tallymesh::tally::sync::debezium {

namespace {

using encoding = event_column::encoding;

/// PostgreSQL moves the largest values out of a row, until it has at most 2,032 bytes. A
/// pointer of 18 bytes stays for each, so it never moves a value that is shorter than that.
constexpr std::size_t large_row_bytes = 1800, large_value_bytes = 256, pointer_bytes = 18;

/// About how many bytes the column's value takes in the database. An element of an array can
/// take 8 bytes for the two characters "1,", so its text counts four times. A placeholder
/// stands for a value that is large enough by itself.
std::size_t stored_bytes(const event_column& column, const value_map& row) {
  const auto* content = find(row, column.described.name);
  if (content == nullptr || *content == packed({})) return 0;
  if (*content == streaming::unavailable_value) return large_row_bytes;
  return std::max<std::size_t>(
      content->as<std::string>()->size() * (column.format == encoding::array ? 4 : 1), 8);
}

bool can_leave_values_out(const event& change) {
  return change.has_row() && change.table && change.table->family != database_family::mysql;
}

bool can_be_large(const event_column& column) {
  using enum event_column::encoding;
  static constexpr encoding formats[] = {text, padded_text, hstore, bytes, bit_text, array};
  return column.is_long_number
         || (std::ranges::count(formats, column.format) > 0 && column.described.type != "uuid");
}

/// The large columns of an update for which `is_suspect(column, value)` holds. None if the
/// event has the whole old row, because the connector then takes unchanged values from there.
std::vector<std::string> suspects_in(const event& change,
                                     const std::set<std::string>* large_columns,
                                     const auto& is_suspect) {
  std::vector<std::string> names;
  if (!can_leave_values_out(change) || change.is_before_whole
      || (change.type != event::kind::update && !change.changes_key))
    return names;
  for (const auto& column : change.table->columns) {
    const auto& name = column.described.name;
    const bool is_large = large_columns ? large_columns->contains(name)
                                        : can_be_large(column) && !find(change.key, name);
    const auto* content = is_large ? find(change.after, name) : nullptr;
    if (const auto cell = content ? unpacked(*content) : std::nullopt;
        cell && is_suspect(column, *cell))
      names.push_back(name);
  }
  return names;
}

} // namespace

void note_large_columns(const event& change, std::set<std::string>& large_columns) {
  if (!can_leave_values_out(change)) return;
  std::size_t row_bytes = 0, bytes_without_large_values = 0;
  for (const auto& column : change.table->columns) {
    const auto size = stored_bytes(column, change.after);
    row_bytes += size;
    bytes_without_large_values += size < large_value_bytes ? size : pointer_bytes;
  }
  // A *wide* row is still too large without its large values, so PostgreSQL also moves short
  // ones out of it.
  const bool is_wide = bytes_without_large_values >= large_row_bytes;
  for (const auto& column : change.table->columns) {
    const auto* content = find(change.after, column.described.name);
    // A number with too many digits is unreadable. Its cell has the reason instead of the
    // digits, so its size says nothing.
    const auto cell = content && column.is_long_number ? unpacked(*content) : std::nullopt;
    const bool is_too_long = cell && cell->type == database::cell_type::unreadable;
    const auto size = stored_bytes(column, change.after);
    if (is_too_long || (row_bytes >= large_row_bytes && size >= large_value_bytes)
        || (is_wide && size > pointer_bytes && can_be_large(column) && !column.is_long_number))
      large_columns.insert(column.described.name);
  }
}

std::vector<std::string> possible_placeholders(const event& change,
                                               const std::set<std::string>* large_columns) {
  return suspects_in(
      change, large_columns, [](const event_column& column, const database::cell& content) {
        return !column.is_long_number && content.type != database::cell_type::null
               && content.text.size() < large_value_bytes;
      });
}

std::vector<std::string> possibly_lost_numbers(const event& change,
                                               const std::set<std::string>* large_columns) {
  return suspects_in(
      change, large_columns, [](const event_column& column, const database::cell& content) {
        return column.is_long_number && content.type == database::cell_type::null;
      });
}

} // namespace tallymesh::tally::sync::debezium
