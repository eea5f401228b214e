#include "actors/gateway/soap/translation.hpp"

#include "actors/gateway/routing/route.hpp"
#include "actors/gateway/soap/schema_values.hpp"
#include "messages/base/ascii.hpp"

#include <algorithm>

namespace tallymesh::gateway::soap {

namespace {

using contracts::field_kind;
using contracts::make_refusal;

/// In rpc/encoded, a short message can refer to one long value many times, and so expand to any
/// size. We stop at the size at which the reader of JSON refuses an operation, too
/// (max_operation_text_bytes in json_in.cpp).
constexpr std::size_t max_value_bytes = 6 * limits::max_operation_bytes;
constexpr std::size_t max_selecting_fields = 32;

/// For an unknown field, any type will do, because the query refuses that field later.
contracts::field type_of(const contracts::table& table, std::string_view name) {
  const auto* found = table.find_field(name);
  return found == nullptr ? contracts::field() : *found;
}

bool is_nil(const text::xml_element& element) { return has_flag(element, "nil"); }

/// What is left of the size of an operation, while its values are collected.
class size_budget {
public:
  result<void> take(const text::xml_element& element) {
    constexpr std::size_t element_bytes = 6;
    used_ += element_bytes + element.text.size();
    if (used_ <= max_value_bytes) return {};
    return make_error(errc::too_large,
                      "with all references, the operation is larger than 256 KiB");
  }

private:
  std::size_t used_ = 0;
};

class translator {
public:
  /// `operation`: the first element of the body, or that of a step.
  translator(const message& received, const text::xml_element& operation,
             const contracts::contract& contract, size_budget& budget)
      : message_(received), operation_(operation), contract_(contract), budget_(budget) {}

  result<translation> translate(const contracts::contract_set& rules) const {
    if (const auto* table = table_after(get_prefix)) return get(*table);
    if (const auto* table = table_after(list_prefix)) return list(*table);
    TALLYMESH_TRY(auto written,
                  operation_.name == transaction_operation ? transaction(rules) : write());
    return translation(std::move(written));
  }

private:
  using unchecked = contracts::unchecked_operation;

  const contracts::table* table_after(std::string_view prefix) const {
    const std::string_view name = operation_.name;
    return name.starts_with(prefix) ? contract_.find_table(name.substr(prefix.size()))
                                    : nullptr;
  }

  result<unchecked> write() const {
    if (const auto* action = contract_.find_action(operation_.name)) {
      TALLYMESH_TRY(auto arguments, fields_in(operation_, action->params));
      return unchecked{message_.id(), contract_.name, action->name, std::move(arguments)};
    }
    if (const auto* table = table_after(store_prefix)) return store(*table);
    if (const auto* table = table_after(delete_prefix)) return remove(*table);
    return make_refusal(outcome::unknown_action,
                        "contract '" + contract_.name + "' has no operation '"
                            + operation_.name.substr(0, 64) + "'; its WSDL has all operations");
  }

  /// The namespace of the step's element names its contract.
  result<unchecked> step(const text::xml_element& wrapper,
                         const contracts::contract_set& rules) const {
    const auto& content = message_.target(wrapper);
    if (wrapper.name != "step" || content.children.size() != 1)
      return make_error(errc::malformed, "expected an element step with one operation in it");
    const auto& element = content.children.front();
    const auto* contract = &contract_;
    if (const auto prefix = space_of("");
        element.space.starts_with(prefix) && element.space != space_of(contract_.name))
      contract = rules.find_contract(element.space.substr(prefix.size()));
    if (contract == nullptr)
      return make_refusal(outcome::unknown_contract,
                          "there is no contract " + element.space.substr(0, 100));
    return translator(message_, element, *contract, budget_).write();
  }

  result<unchecked> transaction(const contracts::contract_set& rules) const {
    value_list steps;
    for (const auto& each : operation_.children) {
      auto read = step(each, rules);
      if (!read) {
        auto failure = read.error();
        failure.context.insert(0, "step " + std::to_string(steps.size() + 1) + ": ");
        return failure;
      }
      steps.emplace_back(value_map{{"action", std::move(read->action)},
                                   {"arguments", std::move(read->arguments)},
                                   {"contract", std::move(read->contract)}});
    }
    return unchecked{message_.id(), "", "", {{"steps", std::move(steps)}}};
  }

  /// All values stay texts, which are converted exactly later. An unknown field is refused
  /// later.
  result<value> value_of(const text::xml_element& element, const contracts::field* type) const {
    const auto& content = message_.target(element);
    TALLYMESH_CHECK(budget_.take(content));
    if (is_nil(element) || is_nil(content)) return value();
    if (type != nullptr && type->kind == field_kind::record) {
      TALLYMESH_TRY(auto members, fields_in(content, type->members));
      return value(std::move(members));
    }
    if (!content.children.empty()) return value(value_map()); // refused with the field's name
    return value(type ? plain_text(*type, content) : content.text);
  }

  /// A list is its element, repeated.
  result<value_map> fields_in(const text::xml_element& parent,
                              const std::vector<contracts::field>& declared,
                              std::string_view ignored = {}) const {
    value_map fields;
    std::map<std::string, value_list> lists;
    for (const auto& child : parent.children) {
      if (!ignored.empty() && child.name == ignored) {
        TALLYMESH_CHECK(budget_.take(child));
        continue;
      }
      const auto* type = find_field(declared, child.name);
      if (type != nullptr && type->kind == field_kind::list) {
        TALLYMESH_TRY(lists[child.name].emplace_back(),
                      value_of(child, &type->members.front()));
        continue;
      }
      if (find(fields, child.name))
        return make_error(errc::malformed,
                          "the key '" + child.name.substr(0, 64) + "' is given twice");
      TALLYMESH_TRY(auto content, value_of(child, type));
      put(fields, child.name, std::move(content));
    }
    // XML cannot tell an empty list from a missing one. So a required list without elements is
    // empty, and an optional one has no value.
    for (const auto& each : declared)
      if (each.kind == field_kind::list && (!each.optional || lists.contains(each.name))) {
        TALLYMESH_CHECK(budget_.take({}));
        put(fields, each.name, std::move(lists[each.name]));
      }
    return fields;
  }

  /// Turns the element expect or expect_row into the argument `expect`. Returns the number of
  /// these elements, so that the caller can refuse unknown ones. `key_is_beside`: the fields of
  /// the key are their siblings, as in a delete. If the table has a field with such a name, the
  /// element then means that field.
  result<std::size_t> add_expect(const contracts::table& table, bool key_is_beside,
                                 value_map& arguments) const {
    std::size_t count = 0;
    for (const auto& child : operation_.children) {
      if ((child.name != expect_element && child.name != expect_row_element)
          || (key_is_beside && table.find_field(child.name) != nullptr))
        continue;
      ++count;
      const auto& content = message_.target(child);
      if (is_nil(child) || is_nil(content)) continue;
      if (find(arguments, "expect") != nullptr)
        return make_error(errc::malformed, "give either expect or expect_row, and only once");
      value expected = std::string(trim(content.text));
      if (child.name == expect_element) {
        // The element expect has only children. A text in it is probably meant for expect_row.
        if (expected != "")
          return make_error(errc::malformed, "expect has an element for each old value; absent "
                                             "and present belong in expect_row");
        TALLYMESH_TRY(expected, fields_in(content, table.fields));
      }
      put(arguments, "expect", std::move(expected));
    }
    return count;
  }

  result<unchecked> store(const contracts::table& table) const {
    const auto* row = operation_.child("row");
    if (row == nullptr)
      return make_refusal(outcome::missing_field, operation_.name + " needs the element row");
    // A client can send a row back as it has read it. Unreadable values then stay as they are.
    const auto ignored = table.encrypted.empty() ? std::string() : encrypted_element(table);
    TALLYMESH_TRY(auto fields, fields_in(message_.target(*row), table.fields, ignored));
    value_map arguments{{"row", std::move(fields)}, {"table", table.name}};
    TALLYMESH_TRY(const auto others, add_expect(table, /*key_is_beside=*/false, arguments));
    // Any further element could be a misspelt `expect`. If we ignored it, the row would be
    // stored without the condition.
    if (operation_.children.size() != 1 + others)
      return make_error(errc::malformed,
                        operation_.name + " has only the elements row, expect and expect_row");
    return unchecked{message_.id(), contract_.name, "store", std::move(arguments)};
  }

  result<unchecked> remove(const contracts::table& table) const {
    value_map arguments{{"table", table.name}};
    TALLYMESH_TRY(const auto others, add_expect(table, /*key_is_beside=*/true, arguments));
    TALLYMESH_TRY(const auto key, key_of(table, others));
    for (const auto& each : operation_.children)
      TALLYMESH_CHECK(budget_.take(message_.target(each)));
    put(arguments, "key", value_list(key.begin(), key.end()));
    return unchecked{message_.id(), contract_.name, "delete", std::move(arguments)};
  }

  result<translation> get(const contracts::table& table) const {
    const auto others = std::ranges::count_if(operation_.children, [&](const auto& each) {
      return is_freshness_element(table, each.name);
    });
    TALLYMESH_TRY(auto key, key_of(table, static_cast<std::size_t>(others)));
    return translation(row_name{table.full_name, std::move(key)});
  }

  result<translation> list(const contracts::table& table) const {
    url_parameters parameters;
    row_query query{table.full_name};
    for (const auto& child : operation_.children) {
      const auto& content = message_.target(child);
      if (is_nil(content) || content.text.empty() || is_freshness_element(table, child.name))
        continue;
      if ((child.name == last_change_element || child.name == descending_element)
          && table.find_field(child.name) == nullptr) {
        const auto flag = plain_text({.kind = field_kind::boolean}, content);
        if (flag != "true" && flag != "false")
          return make_error(errc::malformed, child.name + " must be true or false");
        (child.name == last_change_element ? query.with_last_change : query.is_descending) =
            flag == "true";
        continue;
      }
      if (parameters.query.size() >= max_selecting_fields || parameters.find(child.name))
        return make_error(errc::malformed, "too many elements, or '" + child.name.substr(0, 64)
                                               + "' is given twice");
      const auto text =
          plain_text(child.name == "limit" ? contracts::field{.kind = field_kind::int64}
                                           : type_of(table, child.name),
                     content);
      parameters.query.emplace_back(child.name, text);
      if (child.name != "limit" && child.name != "after")
        query.conditions.push_back(condition::from_text(child.name, text));
    }
    TALLYMESH_TRY(query.page.limit,
                  parameters.number("limit", default_page_rows, 1, max_page_rows));
    query.page.cursor = parameters.find("after");
    return translation(std::move(query));
  }

  /// The values of the key, in its order. `others`: the number of further elements.
  result<std::vector<std::string>> key_of(const contracts::table& table,
                                          std::size_t others) const {
    std::vector<std::string> key;
    std::string names;
    for (const auto number : table.key) {
      const auto& field = table.fields[number];
      names += (names.empty() ? "" : ", ") + field.name;
      if (const auto* element = operation_.child(field.name);
          element && !is_nil(message_.target(*element)))
        key.push_back(plain_text(field, message_.target(*element)));
    }
    if (key.size() == table.key.size() && operation_.children.size() == key.size() + others)
      return key;
    return make_refusal(outcome::missing_field,
                        operation_.name + " needs exactly the elements of the key: " + names);
  }

  const message& message_;
  const text::xml_element& operation_;
  const contracts::contract& contract_;
  size_budget& budget_;
};

} // namespace

result<translation> translate(const message& received, const contracts::contract& contract,
                              const contracts::contract_set& rules) {
  size_budget budget;
  return translator(received, received.operation(), contract, budget).translate(rules);
}

} // namespace tallymesh::gateway::soap
