#include "contracts/encryption/arguments.hpp"

#include "contracts/rows/row.hpp"

#include <algorithm>

namespace tallymesh::contracts::encryption {

namespace {

value* member_of(value_map& map, std::string_view name) {
  return const_cast<value*>(find(map, name));
}

template <class T>
T* member_as(value_map& map, std::string_view name) {
  auto* found = member_of(map, name);
  return found ? found->as<T>() : nullptr;
}

struct argument_finder {
  std::vector<argument> found;
  std::size_t step = 0, set_row = 0;

  void add_step(const contract* declared, std::string_view action_name, value_map& arguments) {
    if (declared == nullptr) return;
    if (action_name == "store" || action_name == "delete")
      return add_native(*declared, action_name == "store", arguments);
    if (action_name == "rekey") return add_rekey(*declared, arguments);
    const auto* action = declared->find_action(action_name);
    if (action == nullptr) return;
    for (const auto& parameter : action->encrypted) {
      auto* argument = member_of(arguments, parameter.param);
      if (argument == nullptr || argument->is_null()) continue;
      const auto& to = *declared->find_table(parameter.table);
      // An encrypted parameter is meant for the row whose key is in the other arguments.
      if (auto key = key_of(to, arguments))
        found.push_back({&to,
                         to.find_encrypted(parameter.field),
                         std::move(*key),
                         argument,
                         {},
                         parameter.param,
                         step});
    }
  }

  void add_native(const contract& declared, bool is_store, value_map& arguments) {
    const auto* name = member_as<std::string>(arguments, "table");
    const auto* to = name ? declared.find_table(*name) : nullptr;
    if (to == nullptr || to->encrypted.empty()) return;
    if (auto* rows = member_as<value_list>(arguments, is_store ? "rows" : "keys"))
      return add_set(*to, member_as<value_list>(arguments, "fields"), *rows,
                     member_as<value_list>(arguments, "expect"));
    auto* row = is_store ? member_as<value_map>(arguments, "row") : nullptr;
    const auto* values = is_store ? nullptr : member_as<value_list>(arguments, "key");
    if (row == nullptr && values == nullptr) return;
    const auto key = row ? key_of(*to, *row) : key_of(*to, *values);
    if (!key) return;
    add_fields(*to, *key, "expect", member_as<value_map>(arguments, "expect"));
    add_fields(*to, *key, "row", row);
  }

  void add_rekey(const contract& declared, value_map& arguments) {
    const auto* name = member_as<std::string>(arguments, "table");
    const auto* to = name ? declared.find_table(*name) : nullptr;
    const auto* values = member_as<value_list>(arguments, "key");
    auto* row = member_as<value_map>(arguments, "row");
    if (to == nullptr || values == nullptr || row == nullptr) return;
    const auto old_key = key_of(*to, *values), new_key = key_of(*to, *row);
    if (old_key) add_fields(*to, *old_key, "expect", member_as<value_map>(arguments, "expect"));
    if (new_key) add_fields(*to, *new_key, "row", row);
  }

  /// `fields`: null for keys.
  void add_set(const table& to, const value_list* fields, value_list& rows,
               value_list* conditions) {
    std::vector<given_field> row;
    std::vector<const encrypted_field*> columns;
    for (const auto& name : fields ? std::span(*fields) : std::span<const value>()) {
      if (!name.as<std::string>()) return;
      row.push_back({*name.as<std::string>(), {}});
      columns.push_back(to.find_encrypted(row.back().name));
    }
    for (std::size_t i = 0; i < rows.size(); ++i) {
      auto* values = rows[i].as<value_list>();
      if (values == nullptr || (fields && values->size() != row.size())) continue;
      for (std::size_t k = 0; k < row.size(); ++k)
        row[k].content = (*values)[k];
      const auto key = fields ? key_of(to, given_row(row)) : key_of(to, *values);
      if (!key) continue;
      set_row = i + 1;
      if (conditions && i < conditions->size())
        add_fields(to, *key, "expect", (*conditions)[i].as<value_map>());
      for (std::size_t k = 0; k < row.size(); ++k)
        if (auto& cell = (*values)[k]; columns[k] && !cell.is_null())
          found.push_back({&to, columns[k], *key, &cell, "row",
                           to.fields[columns[k]->number].name, step, set_row, k + 1});
    }
  }

  void add_fields(const table& to, const bytes& key, std::string_view member,
                  value_map* fields) {
    if (fields == nullptr) return;
    for (const auto& column : to.encrypted) {
      const auto& name = to.fields[column.number].name;
      if (auto* cell = member_of(*fields, name); cell && !cell->is_null())
        found.push_back({&to, &column, key, cell, member, name, step, set_row});
    }
  }
};

/// Whether each value of `now` is one of `next`.
bool accepts_all(const field& next, const field& now) {
  return next.kind == now.kind && next.scale == now.scale && next.min <= now.min
         && next.max >= now.max && std::ranges::all_of(now.choices, [&](const auto& each) {
              return std::ranges::count(next.choices, each) > 0;
            });
}

std::optional<std::string> changed_encryption(const std::string& owner,
                                              const std::vector<field>& now,
                                              const std::vector<field>& next,
                                              const table* renaming = nullptr) {
  for (const auto& before : now) {
    const auto* after =
        renaming ? renaming->find_renamed(before.name) : find_field(next, before.name);
    if (after == nullptr || (!before.is_encrypted && !after->is_encrypted)) continue;
    if (before.is_encrypted != after->is_encrypted || !accepts_all(*after, before))
      return owner + "." + before.name + " cannot change from " + before.type_text() + " to "
             + after->type_text()
             + ", because no node can convert encrypted values; declare it under a new name";
  }
  return std::nullopt;
}

} // namespace

const bytes* argument::ciphertext() const {
  const auto* raw = content->as<bytes>();
  return raw && is_ciphertext_size(type(), raw->size()) ? raw : nullptr;
}

std::string argument::pointer() const {
  // `step`, `set_row` and `set_column` count from 1, because 0 means none. JSON counts from 0.
  const auto arguments = (step > 0 ? "/steps/" + std::to_string(step - 1) : "") + "/arguments/";
  if (set_column > 0)
    return arguments + "rows/" + std::to_string(set_row - 1) + "/"
           + std::to_string(set_column - 1);
  if (set_row > 0)
    return arguments + "expect/" + std::to_string(set_row - 1) + "/" + std::string(name);
  return arguments + (member.empty() ? "" : std::string(member) + "/") + std::string(name);
}

std::vector<argument> find_arguments(const contract_finder& find_contract,
                                     std::string_view contract, std::string_view action,
                                     value_map& arguments) {
  argument_finder finder;
  if (!contract.empty() || action != transaction_action) {
    finder.add_step(find_contract(contract), action, arguments);
    return std::move(finder.found);
  }
  auto* steps = member_as<value_list>(arguments, "steps");
  for (auto& each : steps ? std::span(*steps) : std::span<value>()) {
    ++finder.step;
    finder.set_row = 0;
    auto* parts = each.as<value_list>();
    if (parts == nullptr || parts->size() != 3) continue; // contract, action and arguments
    if (auto* step_arguments = parts->back().as<value_map>())
      finder.add_step(find_contract((*parts)[0].to_text()), (*parts)[1].to_text(),
                      *step_arguments);
  }
  return std::move(finder.found);
}

bytes scope_key_of(const table& declared, bytes_view row_key) {
  if (declared.owner_fields == 0) return {};
  const auto values = decode_key(declared, declared.key, row_key);
  TALLYMESH_INVARIANT(values.has_value());
  return encode_key(declared, declared.key, std::span(*values).first(declared.owner_fields));
}

value_map owners_of_scope(const table& declared, bytes_view scope_key) {
  // We do not know how many fields the scope has, so we try each count.
  for (std::size_t count = 1; count <= std::min(declared.key.size(), max_owner_fields); ++count)
    if (const auto values =
            decode_key(declared, std::span(declared.key).first(count), scope_key))
      return owners_in(declared, *values);
  return {};
}

std::optional<std::string> upgrade_failed_precondition(const contract& now,
                                                       const contract& next) {
  for (const auto& before : now.tables)
    if (const auto* after = next.find_table(before.name))
      if (auto failed_precondition =
              changed_encryption(before.full_name, before.fields, after->fields, after))
        return failed_precondition;
  for (const auto& before : now.actions)
    if (const auto* after = next.find_action(before.name))
      if (auto failed_precondition =
              changed_encryption(now.name + "." + before.name, before.params, after->params))
        return failed_precondition;
  return std::nullopt;
}

} // namespace tallymesh::contracts::encryption
