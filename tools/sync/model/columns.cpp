#include "tools/sync/model/columns.hpp"

#include "messages/base/ascii.hpp"

#include <algorithm>

namespace tallymesh::tally::sync {

bool is_keyless(const contracts::table& declared) {
  const auto& first = declared.fields[declared.key.front()];
  return declared.is_append_only && declared.key.size() == 1 && first.name == row_id_field
         && first.kind == contracts::field_kind::uuid;
}

std::string local_name_of(const contracts::table& declared) {
  return declared.sql.table.empty() ? declared.name : declared.sql.table;
}

std::string column_name_of(const contracts::table& declared, const contracts::field& field) {
  const auto named = declared.sql.columns.find(field.name);
  return named != declared.sql.columns.end() ? named->second
                                             : usable_name(field.name, declared.fields);
}

std::string usable_name(const std::string& name, const std::vector<contracts::field>& others) {
  constexpr std::size_t max_name_bytes = 63; // of PostgreSQL
  constexpr std::string_view system_columns[] = {
      "tableoid", "xmin",      "xmax",      "cmin",        "cmax",
      "ctid",     "db_row_id", "db_trx_id", "db_roll_ptr", "fts_doc_id"};
  const auto lower = to_lower(name);
  // Of names that differ only in case, the one in lower case stays as it is.
  const bool is_ambiguous =
      lower != name && std::ranges::any_of(others, [&](const auto& other) {
        return other.name != name && equals_ignoring_case(other.name, name);
      });
  if (!is_ambiguous && name.size() <= max_name_bytes
      && std::ranges::count(system_columns, lower) == 0)
    return name;
  // No field has a $ in its name, so the result cannot collide with one.
  const auto suffix = "$" + derived_name(name).substr(std::string_view("tally_").size());
  return name.substr(0, max_name_bytes - suffix.size()) + suffix;
}

static bool may_see_some(const std::vector<contracts::grantee>& readers,
                         const contracts::principal& account) {
  return covered_in_part(readers, account.actor()) || covers_author(readers, account.actor());
}

bool may_read_some(const contracts::table& declared, const contracts::principal& account) {
  return account.scopes.allows(contracts::permission::read, declared.contract_name())
         && may_see_some(declared.readers, account);
}

bool is_always_hidden(const contracts::table& declared, const contracts::field& field,
                      const contracts::principal& account) {
  return std::ranges::any_of(declared.hidden, [&](const auto& hidden) {
    return &declared.fields[hidden.first] == &field && !may_see_some(hidden.second, account);
  });
}

bool is_never_decrypted(const contracts::table& declared, const contracts::field& field,
                        const contracts::principal& account) {
  const auto* encrypted = declared.find_encrypted(field.name);
  return encrypted != nullptr && !covered_in_part(encrypted->readers, account.actor());
}

bool has_other_writers(const contracts::table& declared, const std::string& node) {
  return std::ranges::any_of(declared.storers, [&](const contracts::grantee& writer) {
    return !(writer.type == contracts::grantee::kind::party && writer.name == node)
           && !(writer.type == contracts::grantee::kind::account
                && writer.name.ends_with("@" + node));
  });
}

std::vector<std::string> owned_values(const contracts::table& declared,
                                      const std::string& node) {
  if (declared.storers.size() != 1) return {};
  const auto& writer = declared.storers.front();
  if (writer.type != contracts::grantee::kind::party_in
      || writer.name != declared.fields[declared.key.front()].name)
    return {};
  if (!writer.parties) return {node};
  std::vector<std::string> values;
  for (const auto& [content, owner] : *writer.parties)
    if (owner == node) values.push_back(content);
  return values;
}

std::vector<const contracts::field*> receivable_fields(const contracts::table& declared,
                                                       const contracts::principal& account) {
  auto fields = in_declared_order(declared.fields);
  std::erase_if(fields, [&](const auto* field) {
    return is_never_decrypted(declared, *field, account)
           || is_always_hidden(declared, *field, account)
           || (is_keyless(declared) && field->name == row_id_field);
  });
  return fields;
}

std::optional<serial_range> range_of(const contracts::contract& contract,
                                     const std::string& node) {
  const auto& [step, nodes] = contract.serial_keys;
  if (step == 0) return serial_range();
  const auto found = std::ranges::find(nodes, node);
  if (found == nodes.end()) return std::nullopt;
  return serial_range{step, found - nodes.begin() + 1};
}

column_fields recorded_columns(const table_state& state, const contracts::table& declared) {
  column_fields recorded;
  for (const auto& [name, column] : state.columns) {
    const auto* present = declared.find_renamed(column.field);
    if (!column.field.empty())
      recorded[name] = present != nullptr ? present->name : column.field;
  }
  return recorded;
}

static std::string type_digest(const local_column& column) {
  return derived_name(column.base_type.text() + joined(column.choices)
                      + (column.is_nullable ? "?" : ""));
}

recorded_catalog catalog_of(const local_table& table) {
  recorded_catalog all;
  for (const auto& column : table.columns)
    all[column.name] = {column.identity, type_digest(column), all.size() + 1};
  return all;
}

std::vector<std::string> lost_local_columns(const table_settings& table,
                                            const local_table& present,
                                            const contracts::table& declared) {
  auto names = table.local_columns;
  std::erase_if(names, [&](const std::string& name) {
    return present.find(name) != nullptr || declared.find_renamed(name) != nullptr
           || std::ranges::any_of(declared.fields, [&](const auto& field) {
                return column_name_of(declared, field) == name;
              });
  });
  return names;
}

/// The digest covers the table's definition, and the name and the id or place of each shared
/// column.
std::string definition_digest(const table_settings& table, const local_table& present) {
  auto described = present.definition;
  bool has_local_columns = false;
  for (const auto& [name, column] : catalog_of(present))
    if (std::ranges::count(table.columns, name) > 0)
      described += joined(
          {name, column.identity.empty() ? std::to_string(column.place) : column.identity});
    else
      has_local_columns |= !present.find(name)->is_generated;
  return table.sends() && table.map.empty() && has_local_columns ? derived_name(described) : "";
}

bool has_recorded_ids(const local_table& present, const recorded_catalog& before) {
  // The id of a column is "CLUSTER TABLE NUMBER", so without its last word it names the table.
  const auto table_in = [](const std::string& id) { return id.substr(0, id.rfind(' ')); };
  const auto table = present.columns.empty() ? "" : table_in(present.columns.front().identity);
  return !table.empty() && std::ranges::any_of(before, [&](const auto& column) {
    return table_in(column.second.identity) == table;
  });
}

/// PostgreSQL gives each column an id, which is proof as long as the table is the same one.
/// Otherwise we have only the names and their order, and must tell from them what has happened.
/// New columns are harmless. So is the loss of a shared one, unless there is a new column,
/// which can be the same under another name. If a local column has gone, it may have taken a
/// shared name. If the order has changed, or a shared name is further back than before, two
/// columns may have swapped their names.
std::string why_columns_are_doubted(const table_settings& table, const local_table& present,
                                    const contracts::table& declared,
                                    const table_state& state) {
  if (!state.doubted_columns.empty() || present.columns.empty()) return state.doubted_columns;
  const auto before = state.catalog(), now = catalog_of(present);
  const auto has_gone = [](const std::string& name) {
    return "the column " + name + " has gone, and may have got the name of a shared one";
  };
  // Before the first run, the state has no record of the columns. The file is then all that
  // shows what a person has chosen.
  if (before.empty()) {
    const auto lost = lost_local_columns(table, present, declared);
    if (!lost.empty()) return has_gone(lost.front());
    const auto digest = definition_digest(table, present);
    const bool is_altered =
        !table.definition.empty() && !digest.empty() && digest != table.definition;
    return is_altered ? "it was altered after its columns were chosen" : "";
  }
  const auto is_shared = [&](const std::string& name) {
    return table.map.empty()
               ? std::ranges::count(table.columns, name) > 0
               : state.columns.contains(name) && !state.columns.at(name).field.empty();
  };
  const bool is_proven = has_recorded_ids(present, before);
  const auto is_new = [&](const local_column& column) { return !before.contains(column.name); };
  const auto added = std::ranges::find_if(present.columns, is_new);
  std::map<std::uint64_t, std::uint64_t> positions; // the former and the present one
  bool has_moved_back = false;
  for (const auto& [name, former] : before) {
    const auto found = now.find(name);
    // A former place of 0 means that the column had been dropped, so one that has its name now
    // is another one.
    if (found != now.end()) {
      if (is_shared(name)
          && (former.place == 0 || (is_proven && found->second.identity != former.identity)))
        return "the column " + name + " is another one than before";
      if (!is_proven && former.place > 0) positions[former.place] = found->second.place;
      has_moved_back = has_moved_back
                       || (!is_proven && is_shared(name) && found->second.place > former.place);
    } else if (!is_proven && former.place > 0) {
      if (!is_shared(name)) return has_gone(name);
      if (added != present.columns.end())
        return "the column " + name + " has gone, and may be called " + added->name + " now";
    }
  }
  // If all columns were shared, no swap of their names can have exposed a private one.
  const bool had_local_columns =
      !std::ranges::all_of(before, is_shared, &recorded_catalog::value_type::first);
  if (!had_local_columns
      || (!has_moved_back
          && std::ranges::is_sorted(positions, {}, &decltype(positions)::value_type::second)))
    return {};
  return "its columns have another order, so they may have swapped their names";
}

/// By column, the field that it has had, or that the contract names for it.
static column_fields known_columns(const table_state& state, const contracts::table& declared) {
  auto field_by_column = recorded_columns(state, declared);
  for (const auto& field : declared.fields)
    if (const auto column = column_name_of(declared, field); column != field.name)
      field_by_column.try_emplace(column, field.name);
  field_by_column.insert(declared.renamed.begin(), declared.renamed.end());
  return field_by_column;
}

/// A listed column that the table lacks may have been renamed. It then keeps its field, if an
/// unlisted column has its id, or a person has named one. The fields that are left go to the
/// unlisted columns, as offers, and then to the local ones. What still has no column is
/// `missing`.
column_match match_columns(const table_settings& table, const local_table& present,
                           const contracts::table& declared,
                           const contracts::principal& account, const table_state& state,
                           std::map<std::string, std::string> renamed) {
  std::vector<std::string> others, fields;
  for (const auto& column : present.columns)
    if (std::ranges::count(table.columns, column.name)
            + std::ranges::count(table.local_columns, column.name)
        == 0)
      others.push_back(column.name);
  for (const auto& field : declared.fields)
    if (!is_keyless(declared) || field.name != row_id_field) fields.push_back(field.name);
  auto field_by_column = known_columns(state, declared);
  auto listed = table.columns;
  const auto recorded = state.catalog();
  const auto shared_before = shared_columns(listed, fields, field_by_column);
  column_match match;
  for (auto& column : listed) {
    if (present.find(column) != nullptr) continue;
    const auto identity = recorded.contains(column) ? recorded.at(column).identity : "";
    const auto same = std::ranges::find_if(others, [&](const std::string& other) {
      if (renamed.contains(column)) return renamed.at(column) == other;
      return !identity.empty() && present.find(other)->identity == identity;
    });
    if (same == others.end()) continue;
    if (shared_before.contains(column)) field_by_column[*same] = shared_before.at(column);
    match.renamed[column] = *same;
    column = *same;
    others.erase(same);
  }
  match.shared = shared_columns(listed, fields, field_by_column);
  std::ranges::copy_if(listed, std::back_inserter(match.fieldless),
                       [&](const auto& column) { return !match.shared.contains(column); });
  for (const auto& [column, field] : match.shared)
    if (present.find(column) != nullptr) std::erase(fields, field);
  match.offered = shared_columns(others, fields, field_by_column);
  std::ranges::copy_if(others, std::back_inserter(match.unlisted), [&](const auto& column) {
    return !match.offered.contains(column) && !present.find(column)->is_generated;
  });
  for (const auto& columns :
       {match.offered, shared_columns(table.local_columns, fields, field_by_column)})
    for (const auto& [column, field] : columns)
      std::erase(fields, field);
  for (const auto* field : receivable_fields(declared, account))
    if (std::ranges::count(fields, field->name) > 0) match.missing.push_back(field);
  return match;
}

std::vector<std::string> unlisted_tables(const settings& file, std::vector<std::string> names) {
  std::erase_if(names, [&](const std::string& name) {
    return to_lower(name).starts_with("tally_") || name.find(".tally_") != name.npos
           || std::ranges::count(file.local_tables, name) > 0
           || std::ranges::count(file.tables, name, &table_settings::local) > 0;
  });
  return names;
}

std::vector<const contracts::table*> unlisted_tables(const settings& file,
                                                     const contracts::contract& contract,
                                                     const contracts::principal& account) {
  std::vector<const contracts::table*> tables;
  for (const auto& declared : contract.tables)
    if (may_read_some(declared, account)
        && std::ranges::count(file.local_tables, local_name_of(declared)) == 0
        && std::ranges::count(file.tables, declared.full_name, &table_settings::chain) == 0)
      tables.push_back(&declared);
  return tables;
}

contracts::field widened(contracts::field type, const contracts::field& other) {
  type.optional = type.optional || other.optional;
  if (type.kind != other.kind || type.scale != other.scale)
    std::tie(type.kind, type.scale, type.min, type.max, type.choices) =
        std::tie(other.kind, other.scale, other.min, other.max, other.choices);
  type.min = std::min(type.min, other.min);
  type.max = std::max(type.max, other.max);
  for (const auto& choice : other.choices)
    if (std::ranges::count(type.choices, choice) == 0) type.choices.push_back(choice);
  return type;
}

std::optional<contracts::field> outgrown_type(const contracts::field& field,
                                              const local_column& column,
                                              const recorded_catalog& recorded,
                                              database::product product) {
  const auto before = recorded.find(column.name);
  if (before == recorded.end() || before->second.type == type_digest(column))
    return std::nullopt;
  auto needed =
      widened(field, field_for(product, column, field.kind == contracts::field_kind::int64));
  return needed.type_text() == field.type_text() ? std::nullopt
                                                 : std::optional(std::move(needed));
}

} // namespace tallymesh::tally::sync
