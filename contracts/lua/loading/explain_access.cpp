#include "contracts/lua/loading/explain_access.hpp"

#include "contracts/lua/loading/source_map.hpp"

#include <algorithm>
#include <utility>

namespace tallymesh::contracts {

static std::string text_without_role(const grantee& entry) {
  switch (entry.type) {
  case grantee::kind::anyone:
    return "anyone";
  case grantee::kind::author:
    return "author";
  case grantee::kind::tier:
    return std::string(to_string(entry.at));
  case grantee::kind::contract:
    return "contract:" + entry.name;
  case grantee::kind::party_in:
    return "party_in(" + entry.name + ")";
  case grantee::kind::party:
  case grantee::kind::account:
    break;
  }
  return entry.name;
}

std::string text_of(const grantee& entry) {
  const auto text = text_without_role(entry);
  return entry.role.empty() ? text : "role(" + entry.role + ", " + text + ")";
}

/// Whether the entry depends on a value that `row` does not have.
static bool is_open(const grantee& entry, const value_map& row) {
  return entry.type == grantee::kind::party_in && find(row, entry.name) == nullptr;
}

static values_by_field own_values_by_field(const std::vector<grantee>& list,
                                           const actor& actor) {
  values_by_field by_field;
  for (const auto& each : list)
    for (auto& text : own_values(each, actor))
      by_field[each.name].insert(std::move(text));
  return by_field;
}

std::string own_values_text(const std::vector<grantee>& list, const actor& actor) {
  std::string text;
  for (const auto& [name, values] : own_values_by_field(list, actor)) {
    text += (text.empty() ? "" : ", or ") + name;
    const char* separator = " is ";
    for (const auto& each : values) {
      text += separator + each;
      separator = " or ";
    }
  }
  return text;
}

std::string missing_role(const std::vector<grantee>& list, const actor& actor,
                         const value_map& row) {
  for (const auto& entry : list) {
    if (entry.role.empty()) continue;
    auto without_role = entry;
    without_role.role.clear();
    const bool would_cover = is_open(entry, row) ? covered_in_part({without_role}, actor)
                                                 : covers(without_role, actor, row);
    if (would_cover) return entry.role;
  }
  return {};
}

namespace {

class explanation {
public:
  explanation(const contract_entry& contract, const actor& actor, bool is_author)
      : lines_(contract.source), actor_(actor), is_author_(is_author) {}

  void add(std::string right, const std::string& path, const std::vector<grantee>& list,
           const value_map& row, const account_scope& needed) {
    explained_right explained{.right = std::move(right), .line = lines_.line_of(path)};
    if (const auto* entry = granting(list, row)) {
      explained.given = actor_.scopes->allows(needed.kind, needed.contract);
      if (!explained.given) explained.needs_scope = needed.to_text();
      explained.granted_by = text_of(*entry);
      explained.line = lines_.line_of(path + "[" + std::to_string(entry->place + 1) + "]");
      if (is_open(*entry, row)) {
        auto open = list;
        std::erase_if(open, [&](const grantee& each) { return !is_open(each, row); });
        explained.only_where = own_values_text(open, actor_);
        explained.only_values = own_values_by_field(open, actor_);
      }
    } else {
      explained.needs_role = missing_role(list, actor_, row);
    }
    all_.push_back(std::move(explained));
  }

  std::vector<explained_right> take() { return std::move(all_); }

private:
  /// The entry that gives the right, or null. One that gives it outright is preferred to one
  /// that gives it only for some values, or only to the author.
  const grantee* granting(const std::vector<grantee>& list, const value_map& row) const {
    for (const auto& each : list)
      if (covers(each, actor_, row)) return &each;
    for (const auto& each : list)
      if ((is_open(each, row) && !own_values(each, actor_).empty())
          || (is_author_ && covers_author({each}, actor_)))
        return &each;
    return nullptr;
  }

  source_map lines_;
  const actor& actor_;
  bool is_author_;
  std::vector<explained_right> all_;
};

} // namespace

std::vector<explained_right> explain_access(const contract_entry& contract, const table& about,
                                            const actor& actor, bool is_author,
                                            const value_map& key) {
  explanation explained(contract, actor, is_author);
  const auto& name = contract.declared.name;
  const account_scope reading{permission::read, name};
  const auto path = "tables." + about.name + ".";
  explained.add("read", path + "read", about.readers, key, reading);
  explained.add("store", path + "store", about.storers, key, scope_of_action(name, "store"));
  explained.add("delete", path + "delete", about.deleters, key,
                scope_of_action(name, "delete"));
  explained.add("erase", path + "erase", about.erasers, key, scope_of_action(name, "erase"));
  explained.add("distribute", path + "distribute", about.distributors, key,
                scope_of_action(name, "distribute"));
  for (const auto& [field, list] : about.hidden) {
    const auto& hidden = about.fields[field].name;
    explained.add("see " + hidden, path + "hide." + hidden, list, key, reading);
  }
  for (const auto& each : contract.declared.actions) {
    const bool names_row = std::ranges::all_of(
        key, [&](const auto& part) { return find_field(each.params, part.first) != nullptr; });
    explained.add("call " + each.name, "actions." + each.name + ".may", each.may,
                  names_row ? key : value_map(), scope_of_action(name, each.name));
  }
  return explained.take();
}

} // namespace tallymesh::contracts
