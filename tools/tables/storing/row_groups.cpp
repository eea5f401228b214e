#include "tools/tables/storing/row_groups.hpp"

#include "contracts/rows/row.hpp"
#include "tools/common/mesh.hpp"

#include <set>

namespace tallymesh::tally {

result<std::string> group_field_of(const contracts::table& lines, const contracts::table* heads,
                                   const std::string& field) {
  std::set<std::string> names;
  // The fields of a reference correspond, in their order, to the key of the other table.
  for (const auto& each : lines.references)
    for (std::size_t i = 0; heads && each.table == heads->full_name && i < each.fields.size();
         ++i)
      if (heads->fields[heads->key[i]].name == field)
        names.insert(lines.fields[each.fields[i]].name);
  if (names.size() > 1)
    return make_error(errc::bad_config,
                      "several fields of " + lines.full_name + " refer to " + field
                          + ", so the head of a line is not known; use --atomic");
  return names.empty() ? field : *names.begin();
}

result<std::string> group_of(const client::input_row& row, const std::string& field,
                             const std::vector<contracts::field>& fields) {
  if (field.empty()) return std::string();
  const auto* declared = find_field(fields, field);
  if (declared == nullptr)
    return make_error(errc::bad_config, "--group-by names " + field + ", which is no field");
  const auto parsed = parse_json(row.object);
  const auto* content = parsed ? member(*parsed, field) : nullptr;
  const auto typed = contracts::value_from_text(*declared, content ? shown(*content) : "");
  if (content && !content->is_null() && typed && !typed->to_text().empty())
    return typed->to_text();
  return make_error(errc::bad_config,
                    "line " + std::to_string(row.line) + " has no valid " + field
                        + (row.problem.empty() ? "" : " (" + row.problem + ")")
                        + ", so its transaction is not known; nothing was stored");
}

result<bool> row_groups::add(const std::string& value, client::input_row row) {
  const auto number = by_value_.try_emplace(value, groups_.size()).first->second;
  if (number == groups_.size()) groups_.emplace_back();
  // A `key_hash` of 0 means that the key of the row is not known.
  if (row.key_hash != 0) {
    const row_place place{number, groups_[number].size()};
    if (const auto [entry, is_new] = by_key_.try_emplace(row.key_hash, place); !is_new) {
      const auto& earlier = groups_[entry->second.group][entry->second.row];
      if (entry->second.group != number)
        return make_error(errc::bad_config, "lines " + std::to_string(earlier.line) + " and "
                                                + std::to_string(row.line)
                                                + " have the same key, but another " + field_
                                                + "; nothing was stored");
      if (row.problem.empty() && earlier.object == row.object) return false;
      entry->second = place;
    }
  }
  groups_[number].push_back(std::move(row));
  return true;
}

} // namespace tallymesh::tally
