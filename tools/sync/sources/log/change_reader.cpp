#include "tools/sync/sources/log/change_reader.hpp"

namespace tallymesh::tally::sync {

using streaming::logged_change;

/// R3.1. A migration can give the name of a shared column to a private one, and the log has no
/// ids of columns, only their names in order. We take these for the columns of the plan only if
/// the plan can have come from them by adding columns at the end, or by renaming shared ones.
static bool has_same_columns(const table_binding& binding, std::vector<std::string> logged) {
  const auto& table = binding.table;
  std::erase_if(logged, [&](const std::string& name) {
    return table.find(name) != nullptr && table.find(name)->is_generated;
  });
  auto name = logged.begin();
  for (const auto& column : table.columns) {
    if (column.is_generated || name == logged.end()) continue;
    const auto had_name = [&](const field_binding& shared) {
      return shared.column.name == column.name
             && std::ranges::count(shared.former_columns, *name) > 0
             && table.find(*name) == nullptr;
    };
    if (*name != column.name && std::ranges::none_of(binding.fields, had_name)) return false;
    ++name;
  }
  return name == logged.end();
}

void change_reader::learn(const pgoutput::relation& described) {
  relations_.erase(described.oid);
  const auto* binding = columns_of(described.oid);
  // R6.1. A partition can come, get rows and go between two readings of the catalog, and the
  // log does not show its rows going. But the log describes a partition right after its table.
  // So an unknown relation after a partitioned table is such a partition.
  const auto parent_oid = std::exchange(last_described_, described.oid);
  if (const auto* parent = binding_of(parent_oid);
      binding == nullptr && parent != nullptr && parent->table.is_partitioned
      && std::ranges::count(parent->table.parts, std::to_string(described.oid)) == 0)
    with_lost_partitions_.insert(parent_oid);
  const auto& names = described.columns;
  if (binding == nullptr || !(binding->is_blocked || has_same_columns(*binding, names))) return;
  relation layout{names.size(), {}};
  for (const auto& shared : binding->fields) {
    auto column = std::ranges::find(names, shared.column.name);
    if (column == names.end())
      column = std::ranges::find_first_of(names, shared.former_columns);
    const auto index = column == names.end() ? SIZE_MAX : column - names.begin();
    // Rows without a key cannot be repaired, so they go without a column that the log lacks.
    const bool is_needed = !shared.column.name.empty() && !binding->rules.is_keyless;
    if (is_needed && index == SIZE_MAX) return;
    // We cannot tell which row an update or a delete means if the replica identity lacks a
    // column of the key. The exception is an owner's column with a single value, which `read`
    // assumes.
    if (is_needed && shared.column.is_key && !described.is_in_identity[index]) {
      if (&shared != binding->constant_owner() || binding->rules.key.size() == 1) return;
      layout.lacks_owner = true;
    }
    layout.columns.push_back(index);
  }
  relations_[described.oid] = std::move(layout);
}

void change_reader::learn(const pgoutput::logical_message& emitted) {
  const auto& mark = plan_.log.applier_mark;
  is_applied_ = is_applied_ || (!mark.empty() && emitted.content == mark);
}

const table_binding* change_reader::binding_of(std::uint32_t oid) const {
  const auto found = plan_.log.tables.find(oid);
  return found == plan_.log.tables.end() ? nullptr : plan_.of_local(found->second);
}

const table_binding* change_reader::columns_of(std::uint32_t oid) const {
  if (const auto* binding = binding_of(oid);
      binding != nullptr || !plan_.log.tables.contains(oid))
    return binding;
  const auto* blocked = plan_.blocked_table(plan_.log.tables.at(oid));
  return blocked->fields.empty() ? nullptr : blocked;
}

std::vector<const table_binding*> change_reader::blocked_as(std::uint32_t oid) const {
  const auto& names = plan_.log.tables;
  std::vector<const table_binding*> found;
  for (const auto& binding : plan_.blocked)
    if (binding.sends_by_log
        && (names.contains(oid) ? names.at(oid) == binding.settings.local
                                : binding.table.columns.empty()))
      found.push_back(&binding);
  return found;
}

std::optional<logged_change> change_reader::read(const pgoutput::change& change) {
  using enum pgoutput::column_value::kind;
  const auto described = relations_.find(change.oid);
  if (with_lost_partitions_.erase(change.oid) > 0 || described == relations_.end())
    return std::nullopt;
  const auto& [width, columns, lacks_owner] = described->second;
  const auto& binding = *columns_of(change.oid);
  // The old row lacks the owner's column, so we assume that it has our value.
  const auto* assumed = lacks_owner ? binding.constant_owner() : nullptr;
  const auto &old_row = change.old_row, &new_row = change.new_row;
  if ((!old_row.empty() && old_row.size() != width)
      || (!new_row.empty() && new_row.size() != width))
    return std::nullopt;
  const auto image_of = [&, &indexes = columns](bool is_old) {
    return binding.read_columns([&](std::size_t field) -> table_binding::column_text {
      const auto index = indexes[field];
      // Of an old row we need only the key. With a deferred key, all its values are needed for
      // `old_image` (R6.5).
      if (index == SIZE_MAX
          || (is_old && !binding.fields[field].column.is_key
              && !binding.rules.has_deferred_key))
        return std::nullopt;
      if (is_old && &binding.fields[field] == assumed)
        return std::optional<std::string_view>(binding.own_values.front());
      auto content = (is_old ? old_row : new_row)[index];
      // The new row lacks a long value that has not changed, but the old row can have it.
      if (content.type == unchanged && !old_row.empty() && old_row[index].type == text)
        content = old_row[index];
      if (content.type == unchanged) return std::nullopt;
      return content.type == text ? std::optional(content.text)
                                  : std::optional<std::string_view>();
    });
  };
  const auto before = old_row.empty() ? row_image() : image_of(/*is_old=*/true);
  // A row whose key cannot be read has never reached the chain. Only a repair shows whether
  // there are more.
  if (!old_row.empty() && before.key.empty()) return std::nullopt;
  logged_change logged;
  if (change.action == pgoutput::change::kind::remove) {
    logged = delete_of(binding, before.key, before.values);
    if (assumed != nullptr) logged.request.expect = "present"; // it can be another writer's
  } else {
    logged = store_of(binding, image_of(/*is_old=*/false),
                      change.action == pgoutput::change::kind::insert);
    if (!old_row.empty() && before.key != logged.key)
      logged = as_rekey(binding, std::move(logged), before.key);
  }
  if (binding.rules.has_deferred_key && !old_row.empty())
    logged.old_image = streaming::image_digest(before.values);
  return logged;
}

} // namespace tallymesh::tally::sync
