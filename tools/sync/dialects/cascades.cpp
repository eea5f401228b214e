#include "tools/sync/dialects/cascades.hpp"

#include <algorithm>

namespace tallymesh::tally::sync {

namespace {

constexpr std::size_t max_depth = 15;  // of InnoDB
constexpr std::size_t max_joins = 300; // each statement on the root opens them all

/// A way, with the parts from which its SELECT is built. `updated` has the tables that it
/// updates.
struct route {
  cascade_path path;
  std::vector<sql_fragment> tables{}, indexed_tables{}, conditions{};
  std::vector<const capture*> updated{};
};

/// Extends a route by one foreign key. Only ON DELETE CASCADE passes a delete on; all else
/// updates the child. An update goes on only if it changes a column that the key refers to.
/// Nothing if the key does not act on what `from` does to its parent.
std::optional<route> follow_foreign_key(const route& from, const foreign_key& key,
                                        const capture& child) {
  using enum foreign_key::action;
  const auto& parent = from.path;
  const auto action = parent.deletes ? key.on_delete : key.on_update;
  // InnoDB refuses an update that comes back to a table.
  if (action == none || std::ranges::count(from.updated, child.table.sql_name, [](auto* table) {
                          return table->table.sql_name;
                        }) > 0)
    return std::nullopt;
  auto next = from;
  auto& path = next.path;
  path = {&child,
          "tally_" + sql_number(from.tables.size() + 1),
          {},
          {},
          /*deletes=*/parent.deletes && action == cascade};
  std::vector<sql_fragment> changes;
  std::vector<std::string> columns;
  // For each column of the key, we join the child to the old value of the parent. If the
  // parent's column is assigned, `changes` tests whether it really changes: `binary` also sees
  // a difference that the collation ignores, and `<=>` compares NULL too. The child then gets
  // NULL or the parent's new value.
  for (const auto& part : key.parts) {
    columns.push_back(part.child);
    const auto old = parent.alias + "." + identifier(part.parent);
    const auto assigned = parent.assigned.find(part.parent);
    next.conditions.push_back(path.alias + "." + identifier(part.child) + " = " + old);
    if (assigned != parent.assigned.end())
      changes.push_back("not (binary " + old + " <=> binary " + assigned->second + ")");
    if (action == set_null || assigned != parent.assigned.end())
      path.assigned[part.child] = action == set_null ? "null" : assigned->second;
  }
  if (!parent.deletes && changes.empty()) return std::nullopt;
  if (!parent.deletes)
    next.conditions.push_back("(" + join(changes, std::identity(), " or ") + ")");
  if (!path.deletes) next.updated.push_back(&child);
  next.tables.push_back(child.table.sql_name + " " + path.alias);
  next.indexed_tables.push_back(next.tables.back() + index_hint(child.table, columns));
  const auto source = [&](const auto& tables) {
    return " from " + join(tables, std::identity(), " straight_join ") + " where "
           + join(next.conditions, std::identity(), " and ");
  };
  path.source = source(next.tables);
  path.indexed_source = source(next.indexed_tables);
  // We cannot tell what SET DEFAULT or an unknown rule does, and an entry cannot name a row
  // without a key.
  path.is_incomplete =
      action == other || std::ranges::none_of(child.columns, &local_column::is_key);
  return next;
}

} // namespace

sql_fragment index_hint(const local_table& table, const std::vector<std::string>& columns) {
  // The best index is one that finds a single row, and otherwise the one that can use most of
  // the columns. An index can use only its leading ones.
  const auto rank = [&](const local_index& index) {
    const auto rest = std::ranges::find_if(index.columns, [&](const auto& name) {
      return std::ranges::count(columns, name) == 0;
    });
    return std::pair(index.is_plain && index.is_unique && rest == index.columns.end(),
                     index.is_plain ? rest - index.columns.begin() : 0);
  };
  const auto best = std::ranges::max_element(table.all_indexes, {}, rank);
  if (best == table.all_indexes.end() || rank(*best).second == 0) return {};
  return " force index (" + identifier(best->name) + ")";
}

/// A breadth-first search, with `routes` as its queue. A table can be reached in several ways,
/// or by a cycle. So the depth is limited, and beyond `max_joins` a way is only marked as
/// incomplete, except for the direct children.
std::vector<cascade_path> cascade_paths(const capture& root, bool is_delete) {
  std::vector<route> routes{{{&root, "old", {}, {}, is_delete}}};
  // The trigger serves every update, so any column of the root can get a new value. A delete
  // assigns none.
  if (!is_delete) routes.front().updated = {&root};
  for (const auto& column : is_delete ? std::span<const local_column>() : root.table.columns)
    routes.front().path.assigned[column.name] = "new." + identifier(column.name);
  std::size_t joins = 0;
  for (std::size_t i = 0; i < routes.size(); ++i)
    for (const auto& key : root.foreign_keys) {
      const auto child =
          std::ranges::find(root.others, key.child_table,
                            [](const capture& other) { return other.table.sql_name; });
      if (key.parent_table != routes[i].path.reached->table.sql_name
          || child == root.others.end() || routes[i].path.is_incomplete
          || routes[i].tables.size() == max_depth)
        continue;
      auto next = follow_foreign_key(routes[i], key, *child);
      if (!next) continue;
      joins += next->tables.size();
      if (joins > max_joins && i > 0) next->path.is_incomplete = true;
      routes.push_back(std::move(*next));
    }
  std::vector<cascade_path> paths;
  // The first route is the root itself.
  for (auto& found : std::span(routes).subspan(1))
    paths.push_back(std::move(found.path));
  return paths;
}

} // namespace tallymesh::tally::sync
