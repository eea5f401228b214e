#include "tools/common/contract/encrypted_fields.hpp"

#include "contracts/encryption/arguments.hpp"

namespace tallymesh::tally {

namespace {

/// A reader, and the field whose values select its rows. Without a field it has all rows.
using decrypting_node = std::pair<std::string, std::string>;
// For each reader, the values of that field in the rows that it can decrypt. The set is empty
// for a reader of all rows.
using decryption_rights = std::map<decrypting_node, std::set<std::string>>;

decryption_rights decryption_rights_of(const contracts::encrypted_field& field) {
  using kind = contracts::grantee::kind;
  decryption_rights rights;
  for (const auto& reader : field.readers) {
    if (reader.type == kind::tier)
      rights.try_emplace({"every party of " + std::string(to_string(reader.at)), ""});
    else if (reader.type != kind::party_in)
      rights.try_emplace({reader.name, ""});
    else if (!reader.parties)
      rights[{"a party", reader.name}].insert("its own name");
    else
      for (const auto& [owned, node] : *reader.parties)
        rights[{node, reader.name}].insert(owned);
  }
  return rights;
}

// The part of `rights` that `others` do not include. A reader that has all rows in `others` has
// nothing beyond them. Readers are compared by name only: that a party belongs to a tier is not
// known here.
decryption_rights rights_beyond(const decryption_rights& rights,
                                const decryption_rights& others) {
  decryption_rights rest;
  for (const auto& [reader, values] : rights) {
    if (others.contains({reader.first, ""})) continue;
    if (values.empty()) rest.try_emplace(reader);
    const auto same = others.find(reader);
    for (const auto& each : values)
      if (same == others.end() || !same->second.contains(each)) rest[reader].insert(each);
  }
  return rest;
}

std::string selected_rows_text(const std::string& field, const std::set<std::string>& values) {
  if (field.empty()) return "all rows";
  std::string listed;
  for (const auto& each : values)
    listed += (listed.empty() ? "" : " or ") + each;
  return "rows where " + field + " is " + listed;
}

void compare_decryption(std::vector<std::string>& lines, const std::string& name,
                        const contracts::encrypted_field& before,
                        const contracts::encrypted_field& after) {
  const auto old_rights = decryption_rights_of(before),
             new_rights = decryption_rights_of(after);
  const auto gained = rights_beyond(new_rights, old_rights),
             lost = rights_beyond(old_rights, new_rights);
  if (gained.empty() && lost.empty()) return;
  for (const auto& [reader, values] : gained)
    lines.push_back(reader.first + " gains the ability to decrypt new values of " + name
                    + " for " + selected_rows_text(reader.second, values));
  for (const auto& [reader, values] : lost)
    lines.push_back(reader.first + " is no longer named as a reader of " + name + " for "
                    + selected_rows_text(reader.second, values));
  lines.push_back("  afterwards, new values can be decrypted only by "
                  + decrypting_nodes_text(after));
  if (!gained.empty())
    lines.push_back("  a new reader gets earlier values only when another reader runs `tally "
                    "encryption share`");
  if (!lost.empty()) lines.push_back("  a former reader can still decrypt the earlier values");
}

} // namespace

std::string decrypting_nodes_text(const contracts::encrypted_field& field) {
  std::string listed;
  for (const auto& [reader, values] : decryption_rights_of(field))
    listed += (listed.empty() ? "" : "; ") + reader.first + " for "
              + selected_rows_text(reader.second, values);
  return listed.empty() ? "no node" : listed;
}

std::string decryptable_rows_text(const contracts::encrypted_field& field,
                                  std::string_view node, contracts::tier at) {
  if (field.has_reader(node, at)) return "all rows";
  std::map<std::string, std::set<std::string>> by_field;
  for (const auto& each : field.readers)
    for (auto& owned : contracts::own_values(each, {.account = {}, .party = node, .at = at}))
      by_field[each.name].insert(std::move(owned));
  std::string listed;
  for (const auto& [name, values] : by_field)
    listed += (listed.empty() ? "" : ", and ") + selected_rows_text(name, values);
  return listed;
}

std::vector<std::string> encryption_differences(const contracts::contract& before,
                                                const contracts::contract& after) {
  std::vector<std::string> lines;
  for (const auto& declared : after.tables) {
    const auto* earlier = before.find_table(declared.name);
    for (const auto& each : declared.encrypted) {
      const auto& field_name = declared.fields[each.number].name;
      const auto name = declared.full_name + "." + field_name;
      if (const auto* earlier_field = earlier ? earlier->find_encrypted(field_name) : nullptr)
        compare_decryption(lines, name, *earlier_field, each);
      else
        lines.push_back(name + " is encrypted, and can be decrypted by "
                        + decrypting_nodes_text(each));
    }
  }
  if (const auto failed_precondition =
          contracts::encryption::upgrade_failed_precondition(before, after))
    lines.push_back("warning: the mesh would refuse this upgrade: " + *failed_precondition);
  return lines;
}

} // namespace tallymesh::tally
