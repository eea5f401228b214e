#include "messages/protocol/row_set.hpp"

#include <algorithm>

namespace tallymesh {

static std::string_view name_of_rows(std::string_view action) {
  return action == "store" ? "rows" : action == "delete" ? "keys" : "";
}

static bool is_short_list(bytes_view encoded) {
  return holds<value_list>(encoded) && length_of(encoded) > 0
         && length_of(encoded) <= max_set_rows;
}

static std::vector<bytes_view> elements_of(bytes_view list) {
  std::vector<bytes_view> elements(length_of(list));
  auto rest = content_of(list);
  for (auto& each : elements)
    each = take_value(rest);
  return elements;
}

bytes_view row_set::condition_of(std::size_t row) const {
  if (conditions.empty()) return {};
  const auto found = conditions[conditions.size() == 1 ? 0 : row];
  return holds<std::monostate>(found) ? bytes_view() : found;
}

std::size_t set_size(std::string_view action, const encoded_map& arguments) {
  constexpr std::size_t min_arguments = 4;
  const map_view given(arguments);
  if (given.size() < min_arguments || name_of_rows(action).empty()) return 0;
  // map_view::find would also search for the end of the rows.
  for (auto rest = arguments.encoding().subspan(4); !rest.empty(); take_value(rest)) {
    const auto name = rest.subspan(4, read_little_endian<std::uint32_t>(rest.data()));
    rest = rest.subspan(4 + name.size());
    if (as_text(name) == name_of_rows(action)) return is_short_list(rest) ? length_of(rest) : 0;
  }
  return 0;
}

std::size_t rows_in(const operation& operation) {
  return std::max<std::size_t>(set_size(operation.action, operation.arguments), 1);
}

std::optional<row_set> row_set_of(std::string_view action, const encoded_map& arguments) {
  if (set_size(action, arguments) == 0) return std::nullopt;
  map_view::cursor next{map_view(arguments)};
  const auto atomic = next.take("atomic"), expect = next.take("expect");
  const auto fields = action == "store" ? next.take("fields") : bytes_view();
  const auto independent = next.take("independent"), rows = next.take(name_of_rows(action)),
             table = next.take("table");
  if (next.at() != nullptr || !holds<bool>(atomic) || !holds<bool>(independent)
      || !holds<std::string>(table) || length_of(table) > limits::max_name_bytes
      || (action == "store" && !is_short_list(fields))
      || (holds<value_list>(expect) && length_of(expect) != length_of(rows)))
    return std::nullopt;
  row_set set{.table = as_text(content_of(table)),
              .rows = elements_of(rows),
              .is_atomic = flag_of(atomic),
              .is_independent = flag_of(independent)};
  // Values for all rows would be decoded for each, although the set pays for them once.
  if (holds<value_list>(expect))
    set.conditions = elements_of(expect);
  else if (holds<std::string>(expect) && length_of(expect) <= limits::max_name_bytes)
    set.conditions = {expect};
  else if (!expect.empty())
    return std::nullopt;
  for (const auto name : fields.empty() ? std::vector<bytes_view>() : elements_of(fields)) {
    if (!holds<std::string>(name) || length_of(name) > limits::max_name_bytes)
      return std::nullopt;
    set.fields.push_back(as_text(content_of(name)));
  }
  const auto is_valid = [&](bytes_view row) {
    return holds<value_map>(row)
           || (holds<value_list>(row)
               && (fields.empty() || length_of(row) == length_of(fields)));
  };
  return std::ranges::all_of(set.rows, is_valid) ? std::optional(std::move(set)) : std::nullopt;
}

void add_refused_row(value& returned, std::size_t row, std::string_view result,
                     std::string_view detail) {
  // With more groups, further details are left out. So the result stays below max_result_bytes.
  constexpr std::size_t max_detailed_groups = 32;
  if (returned.is_null()) returned = value_map{{"refused", value_list()}};
  auto& groups = *returned.as<value_map>()->front().second.as<value_list>();
  const auto find_group = [&] {
    return std::ranges::find_if(groups, [&](const value& each) {
      const auto& members = *each.as<value_map>();
      return *members[0].second.as<std::string>() == detail
             && *members[1].second.as<std::string>() == result;
    });
  };
  if (!is_utf8(detail)
      || (groups.size() >= max_detailed_groups && find_group() == groups.end()))
    detail = {};
  auto group = find_group();
  if (group == groups.end())
    group = groups.insert(group, value(value_map{{"detail", std::string(detail)},
                                                 {"result", std::string(result)},
                                                 {"rows", value_list()}}));
  group->as<value_map>()->back().second.as<value_list>()->emplace_back(
      static_cast<std::int64_t>(row));
}

std::vector<std::size_t> refused_rows(const value& returned) {
  std::vector<std::size_t> rows;
  if (returned.is_null()) return rows;
  for (const auto& group : *returned.as<value_map>()->front().second.as<value_list>())
    for (const auto& row : *group.as<value_map>()->back().second.as<value_list>())
      rows.push_back(static_cast<std::size_t>(*row.as<std::int64_t>()));
  std::ranges::sort(rows);
  return rows;
}

} // namespace tallymesh
