#include "tools/sync/machines/guards.hpp"

#include "messages/base/ascii.hpp"

#include <algorithm>

namespace tallymesh::tally::sync {

static std::string plain_name(const std::string& name) {
  auto plain = to_lower(name);
  std::erase(plain, '_');
  return plain;
}

column_fields match_by_name(const std::vector<std::string>& columns,
                            const std::vector<std::string>& fields) {
  column_fields matched;
  // By plain name, the columns and the fields that have no exact match.
  std::map<std::string, std::pair<std::vector<std::string>, std::vector<std::string>>> similar;
  for (const auto& column : columns) {
    if (std::ranges::count(fields, column) > 0)
      matched[column] = column;
    else
      similar[plain_name(column)].first.push_back(column);
  }
  for (const auto& field : fields)
    if (!matched.contains(field)) similar[plain_name(field)].second.push_back(field);
  for (const auto& [name, candidates] : similar)
    if (candidates.first.size() == 1 && candidates.second.size() == 1)
      matched[candidates.first.front()] = candidates.second.front();
  return matched;
}

column_fields shared_columns(const std::vector<std::string>& listed,
                             const std::vector<std::string>& fields,
                             const column_fields& recorded) {
  column_fields shared;
  std::vector<std::string> new_columns;
  auto free_fields = fields;
  for (const auto& column : listed) {
    const auto earlier = recorded.find(column);
    if (earlier == recorded.end())
      new_columns.push_back(column);
    else if (std::erase(free_fields, earlier->second) > 0)
      shared.insert(*earlier);
  }
  shared.merge(match_by_name(new_columns, free_fields));
  return shared;
}

origin origin_of(const database_identity& recorded, const database_identity& here,
                 const std::optional<last_sender>& reported, identity_store store) {
  if (recorded.name != here.name) return origin::copy;
  const bool has_rival = reported && reported->location != here.location;
  if (recorded.location == here.location) {
    if (!has_rival) return origin::original;
    // We have not moved, but the last report is from elsewhere. A process on another host that
    // used this database would have recorded its location here. So another database has taken
    // over from this one, or claims to have. That does not follow if each host has its own
    // state file. But then the source is a log, and its position refuses a database that was
    // left behind (L3).
    if (store == identity_store::database) return origin::copy;
  } else if (here.lineage.empty() || recorded.lineage != here.lineage) {
    return origin::copy;
  }
  if (!has_rival || reported->state == last_sender::activity::ended) return origin::successor;
  return reported->state == last_sender::activity::running ? origin::copy : origin::undecided;
}

} // namespace tallymesh::tally::sync
