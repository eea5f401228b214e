#include "tools/common/contract/differences.hpp"

#include "contracts/lua/loading/explain_access.hpp"
#include "messages/text/json_fields.hpp"
#include "tools/common/cli.hpp"
#include "tools/common/contract/encrypted_fields.hpp"

namespace tallymesh::tally {

namespace {

/// The value of each aspect and name. An aspect that has no value, such as "append_only", is
/// added by `operator[]` alone. The console has a text "diff.of.ASPECT" for each aspect.
using declarations = std::map<std::pair<std::string, std::string>, std::string>;
using difference_list = std::vector<contract_difference>;

std::string grantees_text(const std::vector<contracts::grantee>& list) {
  std::string text;
  for (const auto& each : list) {
    text += (text.empty() ? "" : ", ") + text_of(each);
    if (!each.parties) continue;
    std::vector<std::string> owners;
    for (const auto& [owned, node] : *each.parties)
      owners.push_back(owned + ": " + node);
    text += " {" + joined(owners) + "}";
  }
  return text.empty() ? "no one" : text;
}

std::string fields_text(const contracts::table& table,
                        const contracts::field_numbers& numbers) {
  std::string text;
  for (const auto number : numbers)
    text += (text.empty() ? "" : ", ") + table.fields[number].name;
  return "{" + text + "}";
}

declarations declared_by(const contracts::contract& contract) {
  declarations all;
  if (contract.version > 0) all[{"version", ""}] = std::to_string(contract.version);
  if (contract.author_signs) all[{"signatures of authors", ""}];
  if (contract.has_migrate) all[{"migrate", ""}];
  if (const auto& [step, nodes] = contract.serial_keys; step > 0)
    all[{"serial keys", ""}] = "step " + std::to_string(step) + " for " + joined(nodes);
  return all;
}

declarations declared_by(const contracts::table& table) {
  declarations all{{{"key", ""}, fields_text(table, table.key)}};
  for (const auto& each : table.fields) {
    all[{"field", each.name}] = each.type_text();
    if (!each.default_value.is_null())
      all[{"default of", each.name}] = text::json_quoted(each.default_value.to_text());
  }
  for (const auto number : table.counters)
    all[{"counter", table.fields[number].name}];
  for (const auto number : table.personal)
    all[{"personal field", table.fields[number].name}];
  for (const auto& [old, field] : table.renamed)
    all[{"rename of", old}] = field;
  for (const auto& [old, field] : table.aliases)
    all[{"alias", old}];
  for (const auto& [field, column] : table.sql.columns)
    all[{"column of", field}] = column;
  if (!table.sql.table.empty()) all[{"name in databases", ""}] = table.sql.table;
  if (!table.sql.serial.empty()) all[{"serial field", table.sql.serial}];
  if (table.sql.is_cleaned) all[{"cleaned", ""}];
  for (const auto& each : table.sql.references)
    all[{"foreign key", fields_text(table, each.fields) + " -> " + each.table}];
  if (table.is_append_only) all[{"append_only", ""}];
  if (const auto& rule = table.retire)
    all[{"retire", ""}] = "rows leave the table " + std::to_string(rule->days)
                          + " days after their "
                          + table.fields[table.key[rule->key_position]].name;
  if (table.is_dropped) all[{"dropped", ""}];
  for (const auto& each : table.indexes)
    all[{"index", fields_text(table, each)}];
  for (const auto each : table.unique)
    all[{"unique", fields_text(table, table.indexes[each])}];
  for (const auto& each : table.references)
    all[{"reference", fields_text(table, each.fields) + " -> " + each.table}];
  if (table.has_check) all[{"check", ""}];
  if (table.settles) all[{"settlement", ""}];
  if (table.migrates_from != 0)
    all[{"migration of all rows from version", std::to_string(table.migrates_from)}];
  all[{"read", ""}] = grantees_text(table.readers);
  all[{"store", ""}] = grantees_text(table.storers);
  all[{"delete", ""}] = grantees_text(table.deleters);
  all[{"erase", ""}] = grantees_text(table.erasers);
  all[{"distribute", ""}] = grantees_text(table.distributors);
  for (const auto& [number, readers] : table.hidden)
    all[{"hide", table.fields[number].name}] = grantees_text(readers);
  for (const auto& each : table.encrypted)
    all[{"decrypt", table.fields[each.number].name}] = grantees_text(each.readers);
  return all;
}

declarations declared_by(const contracts::action& action) {
  declarations all{{{"call it", ""}, grantees_text(action.may)}};
  for (const auto& each : action.params)
    all[{"parameter", each.name}] = each.type_text();
  return all;
}

void compare(difference_list& out, const std::string& subject, const declarations& before,
             const declarations& after) {
  for (const auto& [key, old_value] : before)
    if (!after.contains(key)) out.push_back({subject, key.first, key.second, old_value, {}});
  for (const auto& [key, new_value] : after) {
    const auto old_entry = before.find(key);
    // Each table declares all five rights. For a new table, we leave out those that nobody has.
    // But a field that is hidden from everyone is worth a line. We tell the two apart by
    // `key.second`, which has the name of that field.
    const bool is_unused_right = new_value == "no one" && key.second.empty();
    if (old_entry == before.end() && !is_unused_right)
      out.push_back({subject, key.first, key.second, {}, new_value});
    if (old_entry != before.end() && old_entry->second != new_value)
      out.push_back({subject, key.first, key.second, old_entry->second, new_value});
  }
}

/// Compares two lists of tables, or two lists of actions.
template <class Part>
void compare_all(difference_list& out, const std::string& prefix,
                 const std::vector<Part>& before, const std::vector<Part>& after) {
  // The last two members of a difference are `before` and `after`. In these, {} says that the
  // part does not exist, and "" that it does.
  for (const auto& each : before)
    if (std::ranges::count(after, each.name, &Part::name) == 0)
      out.push_back({prefix + each.name, "", "", "", {}});
  for (const auto& each : after) {
    const auto subject = prefix + each.name;
    const auto earlier = std::ranges::find(before, each.name, &Part::name);
    const bool is_new = earlier == before.end();
    if (is_new) out.push_back({subject, "", "", {}, ""});
    compare(out, subject, is_new ? declarations() : declared_by(*earlier), declared_by(each));
    if (!is_new && earlier->labels != each.labels)
      out.push_back({subject, "labels", "", "", ""});
  }
}

std::string line_of(const contract_difference& difference) {
  const auto& [subject, aspect, name, before, after] = difference;
  const auto heading = subject + (subject.empty() || aspect.empty() ? "" : ": ") + aspect
                       + (name.empty() ? "" : " " + name);
  if (!after) return heading + " removed";
  if (aspect == "rename of") return subject + ": field " + name + " renamed to " + *after;
  if (!before && aspect == "hide") return heading + " added: visible only to " + *after;
  if (!before) return heading + (after->empty() ? " added" : " added: " + *after);
  return heading + (after->empty() ? " changed" : ": " + *before + " -> " + *after);
}

} // namespace

difference_list declared_differences(const contracts::contract& before,
                                     const contracts::contract& after) {
  difference_list out;
  compare(out, "", declared_by(before), declared_by(after));
  compare_all(out, "table " + after.name + ".", before.tables, after.tables);
  compare_all(out, "action ", before.actions, after.actions);
  return out;
}

std::vector<std::string> differences_between(const contracts::contract& before,
                                             const contracts::contract& after) {
  std::vector<std::string> lines;
  const auto all = declared_differences(before, after);
  // A renamed field also shows as one that was removed. We drop that line, because it would
  // suggest that the values are lost.
  const auto is_renamed = [&](const contract_difference& field) {
    return !field.after && std::ranges::any_of(all, [&](const contract_difference& other) {
      return other.aspect == "rename of" && other.subject == field.subject
             && other.name == field.name && other.after;
    });
  };
  // `encryption_differences` says below who gains or loses the ability to decrypt.
  for (const auto& each : all)
    if (each.aspect != "decrypt" && !(each.aspect == "field" && is_renamed(each)))
      lines.push_back(line_of(each));
  for (auto& each : encryption_differences(before, after))
    lines.push_back(std::move(each));
  return lines;
}

} // namespace tallymesh::tally
