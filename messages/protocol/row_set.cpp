#include "messages/protocol/row_set.hpp"

#include <algorithm>

namespace tallymesh {

/// An encoded map begins with the number of its entries, and a name with its length. Each has
/// this size.
static constexpr std::size_t length_prefix_bytes = 4;

static std::string_view name_of_rows(std::string_view action) {
  if (action == "store") return "rows";
  if (action == "delete") return "keys";
  return "";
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
  // The smallest set is a delete, with "atomic", "independent", "keys" and "table".
  constexpr std::size_t min_arguments = 4;
  const map_view entries(arguments);
  if (entries.size() < min_arguments || name_of_rows(action).empty()) return 0;
  // We need only the length of the list. map_view::find would also walk through all rows to
  // find its end.
  for (auto rest = arguments.encoding().subspan(length_prefix_bytes); !rest.empty();
       take_value(rest)) {
    const auto name =
        rest.subspan(length_prefix_bytes, read_little_endian<std::uint32_t>(rest.data()));
    rest = rest.subspan(length_prefix_bytes + name.size());
    if (as_text(name) == name_of_rows(action)) return is_short_list(rest) ? length_of(rest) : 0;
  }
  return 0;
}

std::size_t rows_in(const operation& operation) {
  return std::max<std::size_t>(is_transaction(operation)
                                   ? order_size(operation.arguments)
                                   : set_size(operation.action, operation.arguments),
                               1);
}

// An entry has 16 bits, of which the highest ends a transaction.
constexpr std::uint16_t end_bit = 0x8000;

bytes encode_order(std::span<const ordered_row> order) {
  bytes encoded(2 * order.size());
  for (std::size_t i = 0; i < order.size(); ++i)
    write_little_endian<std::uint16_t>(
        &encoded[2 * i], order[i].step | (order[i].ends_transaction ? end_bit : 0));
  return encoded;
}

/// The content of the argument "order"; empty if there is no valid one. Its name sorts before
/// those of the other arguments, so we read only the first entry, and need not walk through the
/// steps.
static bytes_view encoded_order(const encoded_map& arguments) {
  constexpr std::string_view name = "order";
  const auto first = arguments.encoding().subspan(length_prefix_bytes);
  if (first.empty() || read_little_endian<std::uint32_t>(first.data()) != name.size()
      || as_text(first.subspan(length_prefix_bytes, name.size())) != name)
    return {};
  const auto content = first.subspan(length_prefix_bytes + name.size());
  if (!holds<bytes>(content) || length_of(content) % 2 != 0
      || length_of(content) > 2 * max_set_rows)
    return {};
  return content_of(content).first(length_of(content));
}

std::size_t order_size(const encoded_map& arguments) {
  return encoded_order(arguments).size() / 2;
}

std::vector<ordered_row> order_of(const encoded_map& arguments,
                                  std::span<const operation_step> steps) {
  std::vector<ordered_row> order;
  auto rest = encoded_order(arguments);
  if (rest.empty()) return order;
  std::vector<std::size_t> rows(steps.size());
  for (; !rest.empty(); rest = rest.subspan(2)) {
    const auto entry = read_little_endian<std::uint16_t>(rest.data());
    const auto& added = order.emplace_back(
        ordered_row{static_cast<std::uint16_t>(entry & ~end_bit), (entry & end_bit) != 0});
    if (added.step >= steps.size()) return {};
    ++rows[added.step];
  }
  // The order must name a set once for each of its rows, and any other step once.
  for (std::size_t i = 0; i < steps.size(); ++i)
    if (rows[i] != std::max<std::size_t>(set_size(steps[i].action, steps[i].arguments), 1))
      return {};
  return order.back().ends_transaction ? order : std::vector<ordered_row>();
}

void mark_end(bytes& ends, std::size_t change) {
  ends.resize(std::max(ends.size(), change / 8 + 1));
  ends[change / 8] |= 1 << change % 8;
}

bool is_end(bytes_view ends, std::size_t change) {
  return change / 8 < ends.size() && (ends[change / 8] >> change % 8 & 1) != 0;
}

std::optional<row_set> row_set_of(std::string_view action, const encoded_map& arguments) {
  if (set_size(action, arguments) == 0) return std::nullopt;
  // The cursor only moves forward, so we must take the arguments in the order of their names.
  map_view::cursor next{map_view(arguments)};
  const auto atomic = next.take("atomic"), expect = next.take("expect");
  const auto fields = action == "store" ? next.take("fields") : bytes_view();
  const auto independent = next.take("independent"), rows = next.take(name_of_rows(action)),
             table = next.take("table");
  const bool has_unknown_argument = next.at() != nullptr;
  if (has_unknown_argument || !holds<bool>(atomic) || !holds<bool>(independent))
    return std::nullopt;
  if (!holds<std::string>(table) || length_of(table) > limits::max_name_bytes)
    return std::nullopt;
  if (action == "store" && !is_short_list(fields)) return std::nullopt;
  if (holds<value_list>(expect) && length_of(expect) != length_of(rows)) return std::nullopt;
  row_set set{.table = as_text(content_of(table)),
              .rows = elements_of(rows),
              .is_atomic = flag_of(atomic),
              .is_independent = flag_of(independent)};
  // One condition for all rows may only be a short text. A map of values would be decoded for
  // each row, although the set pays for its bytes only once.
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
  // A map stands for a row that the gateway has refused. A delete has no `fields`, so the
  // length of its keys is not checked here.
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
  // A map is sorted by name, so the members of a group are "detail", "result" and "rows".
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
