#include "actors/gateway/queries/tables/selection.hpp"

#include "contracts/access/key_ranges.hpp"
#include "contracts/rows/row.hpp"

#include <algorithm>
#include <map>

namespace tallymesh::gateway {

namespace {

using relation = condition::relation;

struct typed_conditions {
  std::map<contracts::field_number, value> equal;
  std::optional<contracts::field_number> ranged;
  std::vector<std::pair<relation, value>> bounds; ///< of `ranged`

  /// What all selected rows have.
  value_map equal_values(const contracts::table& table) const {
    value_map row;
    for (const auto& [number, each] : equal)
      row.emplace_back(table.fields[number].name, each);
    return row;
  }
};

error unanswerable(errc reason, std::string context) {
  return {errc::refused, std::move(context), std::string(to_string(reason))};
}

std::string list_indexes(const contracts::read_rights& rights, const contracts::table& table,
                         const value_map& row) {
  std::string out;
  for (const auto& index : table.indexes) {
    if (!rights.may_use_index(table, index, row)) continue;
    out += out.empty() ? "[" : ", [";
    for (std::size_t i = 0; i < index.size(); ++i)
      (out += i > 0 ? ", " : "") += table.fields[index[i]].name;
    out += "]";
  }
  return out.empty() ? "none" : out;
}

result<void> add_condition(typed_conditions& out, const contracts::table& table,
                           const condition& added) {
  const auto* field = table.find_field(added.field);
  if (!field)
    return make_error(
        errc::malformed,
        "unknown query key '" + added.field.substr(0, 64)
            + "'; known are limit, after, at, descending, last_change and the fields of "
            + table.full_name + ", also with .eq, .gt, .gte, .lt or .lte");
  const auto number = static_cast<contracts::field_number>(field - table.fields.data());
  const bool is_bound = added.is != relation::eq;
  // A bound can be shorter than a valid text: code.gte=43.
  auto typed_value = is_bound && field->kind == contracts::field_kind::text
                         ? result<value>(value(added.text))
                         : contracts::value_from_text(*field, added.text);
  if (!typed_value) return unanswerable(typed_value.error().code, typed_value.error().context);
  if (!is_bound) {
    if (out.equal.emplace(number, std::move(*typed_value)).second) return {};
    return make_error(errc::malformed, field->name + " is given twice");
  }
  if (out.ranged.value_or(number) != number)
    return unanswerable(errc::unsupported, "only one field can have a range");
  out.ranged = number;
  out.bounds.emplace_back(added.is, std::move(*typed_value));
  return {};
}

/// True if `fields` begin with those that must be equal, in any order, and then the ranged one.
bool can_answer(const contracts::field_numbers& fields, const typed_conditions& conditions) {
  const auto count = conditions.equal.size();
  return count + (conditions.ranged ? 1 : 0) <= fields.size()
         && std::ranges::all_of(std::span(fields).first(count),
                                [&](auto field) { return conditions.equal.contains(field); })
         && (!conditions.ranged || fields[count] == *conditions.ranged);
}

/// The first key after all that start with `prefix`.
bytes successor(bytes prefix) {
  while (!prefix.empty() && prefix.back() == 0xFF)
    prefix.pop_back();
  if (prefix.empty()) return bytes(limits::max_row_key_bytes + 1, 0xFF);
  ++prefix.back();
  return prefix;
}

result<selection> select_by(const contracts::table& table, const typed_conditions& conditions,
                            std::optional<std::uint8_t> index) {
  const auto& fields = index ? table.indexes[*index] : table.key;
  value_list values;
  for (const auto each : std::span(fields).first(conditions.equal.size()))
    values.push_back(conditions.equal.at(each));
  const auto prefix = contracts::encode_key(table, fields, values);
  selection out{index, prefix, prefix, successor(prefix)};
  auto bounds = conditions.bounds;
  // As in SQL, a missing value is in no range. It sorts before all others, so we add the bound
  // "greater than null".
  if (conditions.ranged && table.fields[*conditions.ranged].optional)
    bounds.emplace_back(relation::gt, value());
  values.emplace_back();
  for (const auto& [is, bound] : bounds) {
    values.back() = bound;
    auto key = contracts::encode_key(table, fields, values);
    if (key.size() > limits::max_ordered_index_key_bytes)
      return unanswerable(errc::too_large, "the values of a range have more than 253 bytes");
    // The selection is [from, to), and many keys can begin with the values of a bound. For >
    // and <=, the border lies behind all of these keys.
    if (is == relation::gt || is == relation::lte) key = successor(std::move(key));
    if (is == relation::gt || is == relation::gte)
      out.from = std::max(out.from, key);
    else
      out.to = std::min(out.to, key);
  }
  return out;
}

/// Chooses the key or an index, and refuses conditions that would leak. Rows that are skipped
/// decide whether a page has a successor, and how long it takes. So a reader that could set
/// bounds on rows or fields that it may not see could find their values by bisection.
result<selection> select_visible(const contracts::read_rights& rights,
                                 const contracts::table& table,
                                 const typed_conditions& conditions, bool is_in_past) {
  const auto row = conditions.equal_values(table);
  auto named = conditions.equal;
  if (conditions.ranged) named.try_emplace(*conditions.ranged);
  for (const auto& [number, ignored] : named)
    if (!rights.may_select_by(table, number, row))
      return make_error(errc::forbidden, rights.reader.full_name() + " may not see "
                                             + table.fields[number].name + " of "
                                             + table.full_name);
  const bool skips_nothing = rights.may_read_all(table, row);
  const bool by_author = rights.depends_on_author(table);
  if (conditions.ranged && by_author && !skips_nothing)
    return make_error(errc::forbidden,
                      "a range needs the right to read all rows of " + table.full_name);
  if (can_answer(table.key, conditions)) return select_by(table, conditions, std::nullopt);
  if (is_in_past)
    return unanswerable(errc::unsupported, "with `at`, rows can be selected only by their key, "
                                           "because indexes hold only the present");
  // A scan by key can jump over the rows of other owners (row_scan), but in an index they lie
  // between those of the reader. So the conditions must name an owner whose rows it may read.
  if (!skips_nothing && !by_author)
    return make_error(errc::forbidden,
                      rights.reader.full_name() + " may use an index of " + table.full_name
                          + " only with the condition that "
                          + own_values_text(table.readers, rights.reader.actor()));
  for (std::size_t i = 0; i < table.indexes.size(); ++i)
    if (can_answer(table.indexes[i], conditions)
        && rights.may_use_index(table, table.indexes[i], row))
      return select_by(table, conditions, static_cast<std::uint8_t>(i));
  return unanswerable(errc::unsupported,
                      "rows of " + table.full_name
                          + " can be selected by the first fields of its key or of an index, "
                            "the last of them with a range; its indexes: "
                          + list_indexes(rights, table, row));
}

} // namespace

condition condition::from_text(std::string_view name, std::string text) {
  constexpr std::pair<std::string_view, relation> suffixes[] = {{".eq", relation::eq},
                                                                {".gt", relation::gt},
                                                                {".gte", relation::gte},
                                                                {".lt", relation::lt},
                                                                {".lte", relation::lte}};
  for (const auto& [suffix, named] : suffixes)
    if (name.ends_with(suffix))
      return {std::string(name.substr(0, name.size() - suffix.size())), named, std::move(text)};
  return {std::string(name), relation::eq, std::move(text)};
}

result<selection> select_rows(const contracts::read_rights& rights,
                              const contracts::table& table, const row_query& query) {
  typed_conditions conditions;
  for (const auto& each : query.conditions) {
    TALLYMESH_CHECK(add_condition(conditions, table, each));
  }
  const auto selected = select_visible(rights, table, conditions, query.height.has_value());
  if (selected || rights.may_read_all(table) || rights.depends_on_author(table))
    return selected;
  // The reader sees only some rows, and an index needs a condition on their owner. If all these
  // rows have the same owner, we add this condition and try again.
  const auto reader_rows = own_rows_of(table, table.readers, rights.reader.actor());
  if (reader_rows.size() != 1) return selected;
  const auto& [name, owner] = reader_rows.front().front();
  const auto number =
      static_cast<contracts::field_number>(table.find_field(name) - table.fields.data());
  if (conditions.ranged == number || !conditions.equal.emplace(number, owner).second)
    return selected;
  return select_visible(rights, table, conditions, query.height.has_value());
}

} // namespace tallymesh::gateway
