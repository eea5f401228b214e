#include "contracts/json/json_in.hpp"

#include "contracts/encryption/arguments.hpp"
#include "contracts/lua/loading/explain_access.hpp"
#include "contracts/rows/digests.hpp"
#include "contracts/rows/row.hpp"
#include "messages/base/json_keys.hpp"
#include "messages/encoding/encoding.hpp"
#include "messages/protocol/row_set.hpp"

#include <algorithm>
#include <array>
#include <boost/json.hpp>
#include <charconv>
#include <cmath>

namespace tallymesh::contracts {

namespace json = boost::json;

namespace {

constexpr std::size_t max_json_depth = 16;
constexpr std::size_t scratch_bytes = 32 * 1024;
/// An operation with a shorter text is not measured, unless it has sets of rows. The factor
/// allows for a list of one-digit numbers, in which "1," becomes nine bytes. Long decimals can
/// grow more than that, but the mempool checks the size again.
constexpr std::size_t surely_small_bytes = limits::max_operation_bytes / 8;
/// A longer text is refused without being parsed. JSON needs at most six characters for a byte
/// (\u001f), so its operation is too large, unless the text is padded, as with whitespace.
constexpr std::size_t max_operation_text_bytes = 6 * limits::max_operation_bytes;
/// Number of ids for which random bytes are generated at once.
constexpr std::size_t ids_per_draw = 64;

json::parse_options strict_options() {
  json::parse_options out;
  out.max_depth = max_json_depth;
  return out;
}

std::string in_quotes(std::string_view name) {
  return "'" + std::string(name.substr(0, 64)) + "'";
}

std::string_view kind_of(const json::value& input) {
  switch (input.kind()) {
  case json::kind::null:
    return "null";
  case json::kind::bool_:
    return "a bool";
  case json::kind::int64:
  case json::kind::uint64:
    return "an integer";
  case json::kind::double_:
    return "a number with a fraction or an exponent";
  case json::kind::string:
    return "a string";
  case json::kind::array:
    return "an array";
  case json::kind::object:
    return "an object";
  }
  return "unknown";
}

/// The number of strings in a JSON value, including the keys of its objects.
std::ptrdiff_t strings_in(const json::value& input) {
  std::ptrdiff_t count = input.is_string() ? 1 : 0;
  if (const auto* list = input.if_array())
    for (const auto& each : *list)
      count += strings_in(each);
  if (const auto* object = input.if_object())
    for (const auto& each : *object)
      count += 1 + strings_in(each.value());
  return count;
}

std::optional<std::int64_t> integer_of(const json::value& input) {
  if (const auto* number = input.if_int64()) return *number;
  return std::nullopt; // Boost.JSON uses uint64 only for numbers beyond int64
}

error within(const std::string& location, error failure) {
  failure.context.insert(0, location + ": ");
  return failure;
}

/// The elements of a list have no name.
std::string name_of(const contracts::field& field) {
  return field.name.empty() ? "the element" : "field " + in_quotes(field.name);
}

error wrong(const contracts::field& field, std::string_view got) {
  return make_refusal(outcome::wrong_type, name_of(field) + " must be " + field.type_text()
                                               + ", not " + std::string(got));
}

/// For an integer outside the range of an int64 field.
error beyond_range(const contracts::field& field, bool below) {
  return make_refusal(outcome::out_of_range,
                      name_of(field) + " must be " + field.type_text()
                          + ", but this number is too "
                          + (below ? "small; the smallest is " + std::to_string(field.min)
                                   : "large; the largest is " + std::to_string(field.max)));
}

/// Converts a string to the type of the field.
result<void> typed_string(const contracts::field& field, std::string_view text,
                          bool blank_is_missing, value& out) {
  if (text.empty() && field.takes_blank_as_null() && blank_is_missing) {
    out.data = std::monostate();
    return {};
  }
  if (field.kind == contracts::field_kind::text
      || field.kind == contracts::field_kind::one_of) {
    out.data = std::string(text);
    return {};
  }
  // The empty text does not mean null here. It is valid hexadecimal for zero bytes. For the
  // other types, the client has probably meant null, so the error says that.
  if (text.empty() && field.optional) {
    if (field.kind != contracts::field_kind::bytes) {
      auto refused = wrong(field, "an empty string");
      refused.context += "; use null for no value";
      return refused;
    }
    out.data = bytes();
    return {};
  }
  auto parsed = contracts::value_from_text(field, text);
  // `value_from_text` has the same error for a text that is no number, and for a number outside
  // the limits. We parse the text again to tell the client which limit it has exceeded.
  if (!parsed && field.kind == contracts::field_kind::int64) {
    std::int64_t number = 0;
    const auto [end, failed] = std::from_chars(text.data(), text.data() + text.size(), number);
    if (failed != std::errc::invalid_argument && end == text.data() + text.size())
      return beyond_range(field, failed == std::errc() ? number < field.min : text[0] == '-');
  }
  if (!parsed) return make_refusal(outcome::wrong_type, std::move(parsed.error().context));
  out = std::move(*parsed);
  return {};
}

/// Reads {"ciphertext": HEX}. It becomes a list with the bytes, because a clear value can be
/// bytes, too.
result<void> read_ciphertext(const contracts::field& field, const json::object& given,
                             value& out) {
  const auto* member = given.size() == 1 ? given.if_contains("ciphertext") : nullptr;
  if (member == nullptr) return wrong(field, "an object");
  auto raw =
      member->is_string() ? from_hex(std::string_view(member->get_string())) : std::nullopt;
  if (!raw || !is_ciphertext_size(field, raw->size()))
    return wrong(field, "this ciphertext, which has a wrong length");
  out = value_list{std::move(*raw)};
  return {};
}

result<void> typed_json(const contracts::field& field, const json::value& input,
                        bool blank_is_missing, value& out) {
  constexpr double beyond_int64 = 9223372036854775808.0;
  if (field.is_encrypted && input.is_object())
    return read_ciphertext(field, input.get_object(), out);
  switch (input.kind()) {
  case json::kind::string: {
    TALLYMESH_CHECK(typed_string(field, input.get_string(), blank_is_missing, out));
    break;
  }
  case json::kind::int64:
    out.data = input.get_int64();
    break;
  case json::kind::bool_:
    out.data = input.get_bool();
    break;
  case json::kind::null:
    out.data = std::monostate();
    break;
  case json::kind::double_:
  case json::kind::uint64: {
    // No field takes these. But Boost.JSON also reads an integer beyond int64 as one of them,
    // and that should be reported as too large or too small.
    const auto number = input.to_number<double>();
    if (field.kind == contracts::field_kind::int64 && std::abs(number) >= beyond_int64)
      return beyond_range(field, number < 0);
    auto refused = wrong(field, kind_of(input));
    if (field.kind != contracts::field_kind::int64
        && (field.is_exact_number() || field.is_float()))
      refused.context += "; write decimals as strings: \"12.50\"";
    return refused;
  }
  default:
    return wrong(field, std::string(kind_of(input))
                            + (field.kind == contracts::field_kind::json
                                   ? "; write its text as a string"
                                   : ""));
  }
  if (out.is_null() && field.optional) return {}; // removes the field
  const auto converted = contracts::convert_in_place(field, out);
  if (const auto* number = out.as<std::int64_t>();
      !converted && number != nullptr && field.kind == contracts::field_kind::int64)
    return beyond_range(field, *number < field.min);
  if (!converted)
    return make_refusal(converted.error().why, name_of(field) + " must be " + field.type_text()
                                                   + ", not this "
                                                   + std::string(out.type_name()));
  return {};
}

/// The field that a client may write under this name or alias. The caller keeps an alias in the
/// operation, so that the operation stays the same when it is sent again after a rename.
result<const contracts::field*> written_field(const contracts::table& table,
                                              std::string_view name) {
  if (const auto* field = table.find_field(name)) return field;
  const auto* renamed = table.find_renamed(name);
  if (table.aliases.contains(name)) return renamed;
  return make_refusal(outcome::unknown_field,
                      table.full_name + " has no field " + in_quotes(name)
                          + (renamed ? "; it is now " + in_quotes(renamed->name) : ""));
}

result<void> typed_fields(const contracts::table& table, const json::object& fields,
                          bool blank_is_missing, value_map& out) {
  boost::container::small_vector<
      std::pair<const contracts::field*, const json::key_value_pair*>, 24>
      given;
  for (const auto& member : fields) {
    TALLYMESH_TRY(const auto* field, written_field(table, member.key()));
    given.emplace_back(field, &member);
  }
  // A map must be sorted by name. The fields of a table are, so sorting by their addresses does
  // that. It also puts a field that is given under two names twice in a row.
  std::ranges::sort(given);
  out.clear();
  out.reserve(given.size());
  for (std::size_t i = 0; i < given.size(); ++i) {
    const auto& [field, member] = given[i];
    if (i > 0 && given[i - 1].first == field)
      return make_refusal(outcome::malformed_arguments,
                          name_of(*field) + " is also given under its old name");
    TALLYMESH_CHECK(typed_json(*field, member->value(), blank_is_missing,
                               out.emplace_back(member->key(), value()).second));
  }
  // `out` has the names as they were given, and an alias can sort elsewhere than its field.
  if (!table.aliases.empty()) std::ranges::sort(out, {}, &value_map::value_type::first);
  return {};
}

bool is_condition_word(const json::value& given) {
  return given == "absent" || given == "present" || given == "new" || given == "deleted"
         || given == "not_erased";
}

/// Converts the members of a condition, which are old values or digests of old values.
result<void> typed_expectations(const contracts::table& table, const json::object& given,
                                value_map& out) {
  const auto is_digest = [](const auto& member) {
    return contracts::digested_field(member.key()).has_value();
  };
  if (std::ranges::none_of(given, is_digest))
    return typed_fields(table, given, /*blank_is_missing=*/false, out);
  json::object values;
  for (const auto& member : given)
    if (!is_digest(member)) values.insert(member);
  TALLYMESH_CHECK(typed_fields(table, values, /*blank_is_missing=*/false, out));
  for (const auto& member : given) {
    if (!is_digest(member)) continue;
    TALLYMESH_TRY(const auto* field,
                  written_field(table, *contracts::digested_field(member.key())));
    const auto* hex = member.value().if_string();
    if (!has_digest(*field) || hex == nullptr || hex->size() != 64
        || hex->find_first_not_of("0123456789abcdef") != hex->npos)
      return make_refusal(
          outcome::wrong_type,
          "sha256(" + field->name
              + ") must be 64 lower-case hexadecimal digits, for a field of the "
                "type text, bytes or json that is not encrypted");
    put(out, std::string(member.key()), std::string(*hex));
  }
  return {};
}

result<void> typed_members(const std::vector<contracts::field>& members,
                           const std::string& owner, const json::object& given,
                           bool blank_is_missing, value_map& out);

result<void> typed_param(const contracts::field& type, const json::value& input,
                         bool blank_is_missing, value& out) {
  if (type.kind == contracts::field_kind::record && input.is_object())
    return typed_members(type.members, type.name.empty() ? "the record" : type.name,
                         input.get_object(), blank_is_missing, out.data.emplace<value_map>());
  if (type.kind != contracts::field_kind::list || !input.is_array())
    return typed_json(type, input, blank_is_missing, out);
  const auto& elements = input.get_array();
  if (std::ssize(elements) < type.min || std::ssize(elements) > type.max)
    return make_refusal(outcome::out_of_range,
                        in_quotes(type.name) + " must have " + std::to_string(type.min) + " to "
                            + std::to_string(type.max) + " elements, not "
                            + std::to_string(elements.size()));
  auto& list = out.data.emplace<value_list>();
  for (const auto& each : elements) {
    auto typed = typed_param(type.members.front(), each, blank_is_missing, list.emplace_back());
    if (!typed)
      return within(type.name + "[" + std::to_string(list.size()) + "]", typed.error());
  }
  return {};
}

result<void> typed_members(const std::vector<contracts::field>& members,
                           const std::string& owner, const json::object& given,
                           bool blank_is_missing, value_map& out) {
  for (const auto& member : given) {
    const auto* param = find_field(members, member.key());
    if (param == nullptr)
      return make_refusal(outcome::unknown_field,
                          owner + " has no parameter " + in_quotes(member.key()));
    value typed;
    TALLYMESH_CHECK(typed_param(*param, member.value(), blank_is_missing, typed));
    if (!typed.is_null()) put(out, param->name, std::move(typed));
  }
  for (const auto& param : members)
    if (!param.optional && find(out, param.name) == nullptr)
      return make_refusal(outcome::missing_field,
                          owner + " needs the parameter " + in_quotes(param.name));
  return {};
}

/// Reads contract, action and arguments of an operation, or of a step of a transaction.
class step_reader {
public:
  step_reader(const reading_rules& rules, operation& out) : rules_(rules), out_(out) {}

  /// False if a step has no such member.
  result<bool> read_member(std::string_view name, const json::value& input) {
    if (name == "contract" || name == "action") {
      TALLYMESH_CHECK(read_name(name, input, name == "action" ? out_.action : out_.contract));
      return true;
    }
    if (name != "arguments") return false;
    arguments_ = input.if_object();
    if (arguments_) return true;
    return make_error(errc::malformed,
                      "\"arguments\" must be an object, not " + std::string(kind_of(input)));
  }

  bool is_empty() const { return out_.contract.empty() && out_.action.empty() && !arguments_; }

  result<void> check_complete() const {
    const auto missing = [](const std::string& name) {
      return make_error(errc::malformed, "an operation needs \"" + name + "\"");
    };
    if (out_.contract.empty()) return missing("contract");
    if (out_.action.empty()) return missing("action");
    if (!arguments_) return missing("arguments");
    return {};
  }

  bool is_set() const {
    if (out_.action == "store") return arguments_->contains("rows");
    return out_.action == "delete" && arguments_->contains("keys");
  }

  // `arguments`, `rows` and `contract` are valid only after `read_arguments` has succeeded.
  value_map& arguments() { return typed_; }
  /// The number of rows in a set; 1 for any other step.
  std::size_t rows() const {
    if (!is_set()) return 1;
    return find(typed_, out_.action == "store" ? "rows" : "keys")->as<value_list>()->size();
  }
  const contracts::contract& contract() const { return *contract_; }

  result<void> read_arguments() {
    contract_ = rules_.find_contract(out_.contract);
    if (contract_ == nullptr)
      return make_refusal(outcome::unknown_contract,
                          "there is no contract " + in_quotes(out_.contract));
    const auto needed = scope_of_action(out_.contract, out_.action);
    TALLYMESH_CHECK(rules_.author.require(needed.kind, needed.contract));
    if (is_set()) return read_set();
    if (out_.action == "store") return read_store();
    if (out_.action == "delete") return read_delete();
    if (out_.action == "rekey") return read_rekey();
    if (out_.action == "erase") return read_erase();
    if (out_.action == "distribute") return read_distribute();
    if (const auto* action = contract_->find_action(out_.action)) return read_call(*action);
    return make_refusal(
        outcome::unknown_action,
        "contract " + in_quotes(out_.contract) + " has no action " + in_quotes(out_.action)
            + "; every contract has store, delete, rekey, erase and distribute");
  }

private:
  static result<void> read_name(std::string_view name, const json::value& input,
                                std::string& out) {
    const auto* text = input.if_string();
    if (!text || text->empty() || text->size() > limits::max_name_bytes)
      return make_error(errc::malformed,
                        "\"" + std::string(name) + "\" must be a name of 1 to 64 bytes");
    out.assign(text->data(), text->size());
    return {};
  }

  /// With party_in, a right depends on values. So it is checked twice: with a null `row` before
  /// the values are read, for whether the author has it for any row, and then with these
  /// values.
  result<void> check_right(const std::vector<grantee>& list, std::string_view verb,
                           std::string_view name, const value_map* row) const {
    const auto account = rules_.author.actor();
    const bool has_right = row ? covered(list, account, *row) : covered_in_part(list, account);
    if (has_right) return {};
    auto text = rules_.author.full_name() + " may not " + std::string(verb) + " "
                + out_.contract + "." + std::string(name);
    if (const auto role = missing_role(list, account, row ? *row : value_map()); !role.empty())
      text += " without the role " + role;
    else if (const auto allowed_values = own_values_text(list, account);
             !allowed_values.empty())
      text += ", except where " + allowed_values;
    return make_refusal(outcome::forbidden, std::move(text));
  }

  result<void> read_call(const contracts::action& action) {
    TALLYMESH_CHECK(check_right(action.may, "call", action.name, nullptr));
    TALLYMESH_CHECK(typed_members(action.params, out_.contract + "." + action.name, *arguments_,
                                  rules_.blank_is_missing, typed_));
    // An encrypted parameter is meant for one row, whose key is in the other parameters (see
    // encrypted_param). `table_` is set because `bad_key` names it.
    for (const auto& each : action.encrypted) {
      table_ = contract_->find_table(each.table);
      if (const auto key = key_of(*table_, typed_); !key) return bad_key(key.error());
    }
    if (out_.contract == "reconciliation" && action.name == "attach")
      TALLYMESH_CHECK(check_attached_values());
    return check_right(action.may, "call", action.name, &typed_);
  }

  /// Every node stores attached values in clear, so they must not include an encrypted field.
  result<void> check_attached_values() const {
    const std::string_view subject = *find(typed_, "subject")->as<std::string>();
    // The subject can be "contract.table". Without a dot, the name of the table comes out
    // empty, and no table is found.
    const auto dot = std::min(subject.find('.'), subject.size() - 1);
    const auto* owner = rules_.find_contract(subject.substr(0, dot));
    const auto* table = owner ? owner->find_table(subject.substr(dot + 1)) : nullptr;
    if (table == nullptr || table->encrypted.empty()) return {};
    json::error_code failure;
    const auto values =
        json::parse(*find(typed_, "values")->as<std::string>(), failure, {}, strict_options());
    if (!values.is_object())
      return make_refusal(outcome::wrong_type, "\"values\" must be a JSON object");
    for (const auto& each : values.get_object())
      if (table->find_encrypted(each.key()) != nullptr)
        return make_refusal(outcome::forbidden,
                            table->full_name + "." + std::string(each.key())
                                + " is encrypted, so its values cannot be attached");
    return {};
  }

  /// Reads the argument "table", exactly these others, and perhaps "expect" and "add".
  result<void>
  read_table(std::initializer_list<std::pair<std::string_view, const json::value**>> others) {
    const auto expected = [&] {
      auto text = out_.action + " needs the arguments \"table\" (a string)";
      for (const auto& [other, to] : others)
        text += " and \"" + std::string(other) + "\"";
      return text;
    };
    const json::value* table = nullptr;
    for (const auto& member : *arguments_) {
      const std::string_view name = member.key();
      const auto at = std::find_if(others.begin(), others.end(),
                                   [&](const auto& x) { return x.first == name; });
      if (name == "table")
        table = &member.value();
      else if (name == "expect" && out_.action != "distribute")
        expect_ = &member.value();
      else if (name == "fields" && out_.action == "erase")
        continue; // see read_erased_fields
      else if (name == "add" && out_.action == "store" && !is_set())
        add_ = &member.value();
      else if (at != others.end())
        *at->second = &member.value();
      else if (!is_set() || (name != "atomic" && name != "independent"))
        return make_refusal(outcome::malformed_arguments,
                            expected() + ", not " + in_quotes(name));
    }
    const auto* name = table ? table->if_string() : nullptr;
    if (!name || std::any_of(others.begin(), others.end(), [](const auto& x) {
          return *x.second == nullptr;
        }))
      return make_refusal(outcome::malformed_arguments, expected());
    table_ = contract_->find_table(std::string_view(*name));
    if (!table_)
      return make_refusal(outcome::unknown_table, "contract " + in_quotes(out_.contract)
                                                      + " has no table "
                                                      + in_quotes(std::string_view(*name)));
    if (table_->is_dropped && out_.action != "erase")
      return make_refusal(outcome::unknown_table,
                          table_->full_name + " was dropped; its rows can only be erased");
    return {};
  }

  result<void> read_expect(const value_map& row) {
    TALLYMESH_TRY(auto condition, typed_condition(expect_, row));
    if (!condition.is_null()) put(typed_, "expect", std::move(condition));
    return {};
  }

  /// Returns the condition on one row, or null if there is none. `row` has the values that
  /// decide rights. Even with `blank_is_missing`, an expected empty text stays a text, because
  /// it must be equal to what is stored.
  result<value> typed_condition(const json::value* expect, const value_map& row) const {
    if (expect == nullptr || expect->is_null()) return value();
    // Whether a condition holds tells the author something about the row. So it needs the right
    // to read, also for each hidden field that it names. Only "not_erased" is open to all
    // writers.
    if (*expect != "not_erased")
      TALLYMESH_CHECK(check_right(table_->readers, "use expect, which needs the right to read",
                                  table_->name, &row));
    if (is_condition_word(*expect)) return value(std::string(expect->get_string()));
    if (!expect->is_object())
      return make_refusal(
          outcome::malformed_arguments,
          R"("expect" must be an object with old values, "absent", "present", "new", "deleted" or "not_erased")");
    value_map values;
    if (const auto typed = typed_expectations(*table_, expect->get_object(), values); !typed)
      return within("expect", typed.error());
    const auto has_name = [&](const std::string& name) {
      return find(values, name) != nullptr || find(values, "sha256(" + name + ")") != nullptr;
    };
    const auto has_alias_of = [&](const std::string& name) {
      return std::ranges::any_of(table_->aliases, [&](const auto& alias) {
        return alias.second == name && has_name(alias.first);
      });
    };
    for (const auto& [number, readers] : table_->hidden)
      if (const auto& name = table_->fields[number].name; has_name(name) || has_alias_of(name))
        TALLYMESH_CHECK(check_right(readers, "expect a value of the hidden field",
                                    table_->name + "." + name, &row));
    return value(std::move(values));
  }

  result<void> read_add(const value_map& row) {
    if (add_ == nullptr || add_->is_null()) return {};
    TALLYMESH_CHECK(check_right(table_->readers, "use add, which needs the right to read",
                                table_->name, &row));
    if (!add_->is_object())
      return make_refusal(
          outcome::malformed_arguments,
          R"("add" must be an object with numbers, such as {"balance": "-12.50"})");
    value_map addends;
    for (const auto& member : add_->get_object()) {
      TALLYMESH_TRY(const auto* field, written_field(*table_, member.key()));
      if (!field->is_exact_number() || field->is_encrypted)
        return make_refusal(outcome::wrong_type, "add: " + name_of(*field) + " is "
                                                     + field->type_text()
                                                     + ", not an int64 or a decimal in clear");
      if (find(row, member.key()) != nullptr)
        return make_refusal(outcome::malformed_arguments,
                            "add: " + name_of(*field) + " is also in \"row\"; take one out");
      value addend;
      if (const auto typed =
              typed_json(addend_of(*field), member.value(), /*blank_is_missing=*/false, addend);
          !typed)
        return within("add", typed.error());
      put(addends, std::string(member.key()), std::move(addend));
    }
    put(typed_, "add", std::move(addends));
    return {};
  }

  error bad_key(const contracts::refusal& why) const {
    return make_refusal(why.why, "the key of " + table_->full_name + ": "
                                     + std::string(describe(why.why)) + " (" + why.detail
                                     + ")");
  }

  result<void> read_store() {
    const json::value* input = nullptr;
    TALLYMESH_CHECK(read_table({{"row", &input}}));
    TALLYMESH_TRY(auto row, typed_row(*input));
    TALLYMESH_CHECK(read_expect(row));
    TALLYMESH_CHECK(read_add(row));
    typed_.reserve(2);
    put(typed_, "row", std::move(row));
    put(typed_, "table", table_->name);
    return {};
  }

  result<void> read_rekey() {
    const json::value *key = nullptr, *input = nullptr;
    TALLYMESH_CHECK(read_table({{"key", &key}, {"row", &input}}));
    TALLYMESH_CHECK(read_key(*key, table_->deleters, "delete from"));
    TALLYMESH_TRY(auto row, typed_row(*input));
    if (*key_of(*table_, row) == *key_of(*table_, *find(typed_, "key")->as<value_list>()))
      return make_refusal(
          outcome::malformed_arguments,
          "\"row\" must have the new key, and \"key\" the old one; they are the same");
    put(typed_, "row", std::move(row));
    return {};
  }

  /// Converts a row to the declared types, and checks its key and the right to store it.
  result<value_map> typed_row(const json::value& input) const {
    TALLYMESH_CHECK(check_right(table_->storers, "store into", table_->name, nullptr));
    const auto* fields = input.if_object();
    if (!fields)
      return make_refusal(outcome::malformed_arguments,
                          "\"row\" must be an object, not " + std::string(kind_of(input)));
    value_map row;
    TALLYMESH_CHECK(typed_fields(*table_, *fields, rules_.blank_is_missing, row));
    if (auto key = contracts::key_of(*table_, row); !key) return bad_key(key.error());
    TALLYMESH_CHECK(check_right(table_->storers, "store into", table_->name, &row));
    return row;
  }

  result<void> read_set() {
    const bool is_store = out_.action == "store";
    const json::value *fields = nullptr, *input = nullptr;
    TALLYMESH_CHECK(is_store ? read_table({{"fields", &fields}, {"rows", &input}})
                             : read_table({{"keys", &input}}));
    TALLYMESH_CHECK(check_set_right(nullptr));
    const auto* rows = input->if_array();
    if (!rows || rows->empty() || rows->size() > max_set_rows)
      return make_refusal(outcome::malformed_arguments,
                          "a set must be an array of 1 to 1000 rows or keys");
    if (expect_ && !expect_->is_null() && !is_condition_word(*expect_)
        && !(expect_->is_array() && expect_->get_array().size() == rows->size()))
      return make_refusal(
          outcome::malformed_arguments,
          R"("expect" must be "absent", "present", "new", "deleted", "not_erased", or an array with a condition for each row)");
    TALLYMESH_TRY(const bool is_atomic, read_flag("atomic", /*otherwise=*/true));
    // We do not need this value. `read_flag` checks it, and puts it into the arguments.
    TALLYMESH_CHECK(read_flag("independent", !is_atomic));
    TALLYMESH_CHECK(read_columns(fields));
    put(typed_, "table", table_->name);
    // A signing client must find all clear values of encrypted fields, and would miss those of
    // an invalid row. So for such a client, one invalid row refuses the whole set.
    return read_set_rows(*rows,
                         is_atomic || (rules_.is_before_signing && !table_->encrypted.empty()));
  }

  result<void> check_set_right(const value_map* owners) const {
    return out_.action == "store"
               ? check_right(table_->storers, "store into", table_->name, owners)
               : check_right(table_->deleters, "delete from", table_->name, owners);
  }

  result<bool> read_flag(const char* name, bool otherwise) {
    const auto* given = arguments_->if_contains(name);
    if (given && !given->is_bool() && !given->is_null())
      return make_refusal(outcome::malformed_arguments,
                          in_quotes(name) + " must be true or false");
    const bool flag = given && given->is_bool() ? given->get_bool() : otherwise;
    put(typed_, name, flag);
    return flag;
  }

  /// Finds the field of each column of a set. `names` is the argument "fields" of a store. It
  /// is null for a delete, whose columns are the fields of the key.
  result<void> read_columns(const json::value* names) {
    if (names == nullptr) {
      for (const auto number : table_->key) {
        key_columns_.push_back(columns_.size());
        columns_.push_back(&table_->fields[number]);
      }
      return {};
    }
    if (!names->is_array() || !std::ranges::all_of(names->get_array(), &json::value::is_string))
      return make_refusal(outcome::malformed_arguments, "\"fields\" must be an array of names");
    value_list given;
    for (const auto& name : names->get_array()) {
      TALLYMESH_TRY(const auto* field, written_field(*table_, name.get_string()));
      if (std::ranges::count(columns_, field) > 0)
        return make_refusal(outcome::malformed_arguments, name_of(*field) + " is given twice");
      columns_.push_back(field);
      given.emplace_back(std::string(name.get_string()));
    }
    for (const auto number : table_->key) {
      const auto& name = table_->fields[number].name;
      // A field of the key cannot be renamed, so we need not look for its aliases.
      key_columns_.push_back(std::ranges::find(given, value(name)) - given.begin());
      if (key_columns_.back() == given.size())
        return bad_key(refuse(outcome::missing_field, name));
    }
    put(typed_, "fields", std::move(given));
    return {};
  }

  /// Without `needs_all`, an invalid row does not refuse the set. It is replaced by a map with
  /// the reason, and the engine lists it among the refused rows. But the whole set is refused
  /// for a missing right, and if more than ten rows, and more than a tenth, are invalid.
  result<void> read_set_rows(const json::array& input, bool needs_all) {
    const auto* own_conditions = expect_ ? expect_->if_array() : nullptr;
    value_list rows(input.size()), conditions(input.size());
    // The limit is there because a refusal takes more space than a short row.
    const auto max_invalid = std::max<std::size_t>(10, rows.size() / 10);
    std::size_t invalid = 0;
    for (std::size_t i = 0; i < rows.size(); ++i) {
      auto& row = rows[i].data.emplace<value_list>();
      auto condition =
          read_set_row(input[i], own_conditions ? &(*own_conditions)[i] : expect_, row);
      if (condition) {
        conditions[i] = std::move(*condition);
        continue;
      }
      ++invalid;
      // A missing right must fail the request, so that it reaches the audit log.
      if (needs_all || invalid > max_invalid || condition.error().code == errc::forbidden)
        return within("row " + std::to_string(i + 1), condition.error());
      // `row` ends before the value that was wrong, so its size is the column to blame. It is
      // complete if the key or the condition was wrong, and a row with a wrong number of values
      // is malformed as a whole. In these cases, the detail names the table.
      const bool names_field =
          row.size() < columns_.size()
          && condition.error().name() != to_string(outcome::malformed_arguments);
      rows[i] = value_map{{"detail", names_field ? columns_[row.size()]->name : table_->name},
                          {"result", std::string(condition.error().name())}};
    }
    put(typed_, out_.action == "store" ? "rows" : "keys", std::move(rows));
    if (own_conditions) put(typed_, "expect", std::move(conditions));
    if (expect_ && expect_->is_string())
      put(typed_, "expect", std::string(expect_->get_string()));
    return {};
  }

  /// Converts one row of a set into `row`, and returns the condition on it. After an error,
  /// `row` has the values before the wrong one.
  result<value> read_set_row(const json::value& input, const json::value* expect,
                             value_list& row) const {
    if (!input.is_array() || input.get_array().size() != columns_.size())
      return make_refusal(outcome::malformed_arguments, "expected an array of "
                                                            + std::to_string(columns_.size())
                                                            + " values");
    row.reserve(columns_.size());
    for (const auto& each : input.get_array()) {
      value typed;
      TALLYMESH_CHECK(typed_json(*columns_[row.size()], each, rules_.blank_is_missing, typed));
      row.push_back(std::move(typed));
    }
    boost::container::small_vector<given_field, 8> key;
    value_map owners;
    for (const auto column : key_columns_) {
      if (key.size() < table_->owner_fields) put(owners, columns_[column]->name, row[column]);
      key.push_back({columns_[column]->name, row[column]});
    }
    if (const auto whole = key_of(*table_, given_row(key.data(), key.size())); !whole)
      return bad_key(whole.error());
    TALLYMESH_CHECK(check_set_right(&owners));
    return typed_condition(expect, owners);
  }

  result<void> read_delete() {
    const json::value* key = nullptr;
    TALLYMESH_CHECK(read_table({{"key", &key}}));
    return read_key(*key, table_->deleters, "delete from");
  }

  result<void> read_erase() {
    const json::value *key = nullptr, *reason = nullptr;
    TALLYMESH_CHECK(read_table({{"key", &key}, {"reason", &reason}}));
    // An erasure has its own kind of condition, so `read_key` must not read it.
    const auto* expect = std::exchange(expect_, nullptr);
    if (expect != nullptr && expect->is_null()) expect = nullptr;
    TALLYMESH_CHECK(read_key(*key, table_->erasers, "erase from"));
    if (expect != nullptr && *expect != "absent")
      return make_refusal(outcome::malformed_arguments,
                          R"(an erasure can only expect "absent")");
    if (expect != nullptr) put(typed_, "expect", "absent");
    const auto* text = reason->if_string();
    if (!text || text->empty())
      return make_refusal(outcome::malformed_arguments,
                          "\"reason\" must be a text of 1 to 1000 characters");
    put(typed_, "reason", std::string(std::string_view(*text)));
    const auto* fields = arguments_->if_contains("fields");
    return fields != nullptr ? read_erased_fields(*fields) : result<void>();
  }

  result<void> read_erased_fields(const json::value& given) {
    const auto* names = given.if_array();
    if (!names || names->size() > table_->fields.size() || find(typed_, "expect")
        || !std::ranges::all_of(*names, &json::value::is_string))
      return make_refusal(outcome::malformed_arguments,
                          R"("fields" must be a list of names, and cannot have "expect")");
    if (table_->personal.empty())
      return make_refusal(outcome::forbidden,
                          table_->full_name
                              + " has no field that can be anonymised; its contract must list "
                                "them in `personal`");
    value_list fields;
    for (const auto& entry : *names) {
      const std::string name(std::string_view(entry.get_string()));
      const auto* declared = table_->find_field(name);
      if (declared == nullptr)
        return make_refusal(outcome::unknown_field,
                            table_->full_name + " has no field " + in_quotes(name));
      if (std::ranges::count(table_->key, declared - table_->fields.data()) > 0)
        return make_refusal(outcome::malformed_arguments,
                            in_quotes(name) + " is in the key, which stays on the chain");
      if (!declared->is_personal)
        return make_refusal(outcome::forbidden,
                            in_quotes(name)
                                + " cannot be anonymised, because the contract does "
                                  "not list it in `personal` of "
                                + table_->full_name);
      fields.emplace_back(name);
    }
    put(typed_, "fields", std::move(fields));
    return {};
  }

  /// {"table": .., "key": [..], "to": {"tier": "level3", "within_s": 3600}}
  result<void> read_distribute() {
    const json::value *key = nullptr, *to = nullptr;
    TALLYMESH_CHECK(read_table({{"key", &key}, {"to", &to}}));
    TALLYMESH_CHECK(read_key(*key, table_->distributors, "distribute rows of"));
    const auto* recipients = to->if_object();
    if (!recipients)
      return make_refusal(outcome::malformed_arguments,
                          "\"to\" must be an object, not " + std::string(kind_of(*to)));
    value_map named;
    for (const auto& member : *recipients) {
      value plain;
      TALLYMESH_CHECK(read_plain(member.key(), member.value(), plain));
      put(named, std::string(member.key()), std::move(plain));
    }
    put(typed_, "to", std::move(named));
    return {};
  }

  /// Reads a string, an integer, or a list of strings.
  static result<void> read_plain(std::string_view name, const json::value& input, value& out) {
    if (const auto* text = input.if_string()) {
      out.data = std::string(std::string_view(*text));
    } else if (const auto number = integer_of(input)) {
      out.data = *number;
    } else if (const auto* list = input.if_array()) {
      value_list all;
      for (const auto& each : *list) {
        const auto* one = each.if_string();
        if (!one)
          return make_refusal(outcome::wrong_type, in_quotes(name) + " must list strings, not "
                                                       + std::string(kind_of(each)));
        all.emplace_back(std::string(std::string_view(*one)));
      }
      out.data = std::move(all);
    } else {
      return make_refusal(outcome::wrong_type,
                          in_quotes(name)
                              + " must be a string, a list of strings or an "
                                "integer, not "
                              + std::string(kind_of(input)));
    }
    return {};
  }

  result<void> read_key(const json::value& input, const std::vector<grantee>& entitled,
                        std::string_view verb) {
    TALLYMESH_CHECK(check_right(entitled, verb, table_->name, nullptr));
    const auto* parts = input.if_array();
    if (!parts || parts->size() != table_->key.size())
      return make_refusal(outcome::malformed_arguments, "\"key\" must be an array with the "
                                                            + std::to_string(table_->key.size())
                                                            + " values of the key");
    value_list key;
    for (std::size_t i = 0; i < parts->size(); ++i) {
      value typed;
      TALLYMESH_CHECK(typed_json(table_->fields[table_->key[i]], (*parts)[i],
                                 /*blank_is_missing=*/false, typed));
      key.push_back(std::move(typed));
    }
    if (auto whole = contracts::key_of(*table_, key); !whole) return bad_key(whole.error());
    const auto owners = owners_in(*table_, key);
    TALLYMESH_CHECK(check_right(entitled, verb, table_->name, &owners));
    TALLYMESH_CHECK(read_expect(owners));
    put(typed_, "key", std::move(key));
    put(typed_, "table", table_->name);
    return {};
  }

  const reading_rules& rules_;
  operation& out_;
  value_map typed_;
  const json::object* arguments_ = nullptr;
  const json::value *expect_ = nullptr, *add_ = nullptr;
  const contracts::contract* contract_ = nullptr;
  const contracts::table* table_ = nullptr;
  std::vector<const contracts::field*> columns_; ///< of a set
  std::vector<std::size_t> key_columns_;         ///< in the order of the key
};

/// Reads the members of one operation. Stops at the first error.
class draft {
public:
  draft(const reading_rules& rules, checked_operation& out)
      : rules_(rules), out_(*out.content), client_id_(out.client_id),
        encrypted_values_(out.encrypted_values), refused_step_(out.refused_step) {}

  result<void> read(const json::object& object) {
    // The id is read first, so that `client_id` is set even if another member is refused.
    TALLYMESH_CHECK(read_id(object));
    for (const auto& member : object) {
      TALLYMESH_CHECK(read_member(member.key(), member.value()));
    }
    if (!steps_) TALLYMESH_CHECK(only_step_.check_complete());
    if ((part_of_ || order_) && !steps_)
      return make_error(errc::malformed, "\"part_of\" and \"order\" need \"steps\"");
    out_.author = rules_.author.name;
    if (rules_.author.home != rules_.lane) out_.home = rules_.author.home;
    TALLYMESH_CHECK(check_validity());
    TALLYMESH_CHECK(steps_ ? read_steps() : read_arguments(only_step_));
    if (has_encrypted_fields_) TALLYMESH_CHECK(check_encrypted_values());
    out_.arguments = only_step_.arguments();
    return check_signature();
  }

private:
  result<void> read_id(const json::object& object) {
    const auto* given = object.if_contains("id");
    if (!given || given->is_null()) return {};
    const auto* text = given->if_string();
    const auto id = text ? operation_id::from_hex(std::string_view(*text)) : std::nullopt;
    if (!id)
      return make_error(errc::malformed,
                        "\"id\" must have 32 hexadecimal characters, or be a UUID");
    out_.id = *id;
    client_id_ = id;
    return {};
  }

  result<void> read_member(std::string_view name, const json::value& input) {
    if (name == "id") return {};
    TALLYMESH_TRY(const bool is_of_step, only_step_.read_member(name, input));
    if (is_of_step) return {};
    if (name == "steps" || name == "order") {
      (name == "steps" ? steps_ : order_) = &input;
      return {};
    }
    if (name == "part_of") {
      const auto* text = input.if_string();
      part_of_ = text ? operation_id::from_hex(std::string_view(*text)) : std::nullopt;
      if (part_of_) return {};
      return make_error(errc::malformed, "\"part_of\" must have 32 hexadecimal characters");
    }
    if (name == "valid_until") {
      const auto number = integer_of(input);
      if (!number)
        return make_error(errc::malformed,
                          "\"valid_until\" must be an integer: milliseconds since 1970");
      out_.valid_until_ms = *number;
      given_validity_ = true;
      return {};
    }
    if (name == "signature") {
      const auto* text = input.if_string();
      const auto raw = text ? from_hex(std::string_view(*text)) : std::nullopt;
      if (!raw || raw->size() != sizeof(signature::raw))
        return make_error(errc::malformed,
                          "\"signature\" must have 128 hexadecimal characters");
      std::copy(raw->begin(), raw->end(), out_.author_signature.emplace().raw.begin());
      return {};
    }
    return make_error(errc::malformed,
                      "an operation has no member " + in_quotes(name)
                          + "; its members are id, contract, action, arguments, steps, "
                            "order, part_of, valid_until and signature");
  }

  error wrong_time(outcome reason, const std::string& problem) const {
    const auto clock = rules_.clock_problem();
    return make_refusal(reason,
                        "\"valid_until\" " + problem + (clock.empty() ? "" : "; " + clock));
  }

  result<void> check_validity() {
    if (!given_validity_) {
      out_.valid_until_ms = rules_.now_ms + default_validity_ms;
      return {};
    }
    if (out_.valid_until_ms <= rules_.now_ms)
      return wrong_time(outcome::expired, "is in the past");
    if (out_.valid_until_ms - rules_.now_ms > max_validity_ms)
      return wrong_time(outcome::out_of_range, "is more than 24 hours ahead");
    return {};
  }

  result<void> read_step(const json::value& input, value_list& steps) {
    const auto* members = input.if_object();
    if (members == nullptr)
      return make_error(errc::malformed,
                        "a step must be an object, not " + std::string(kind_of(input)));
    operation step;
    step_reader reader(rules_, step);
    for (const auto& member : *members) {
      TALLYMESH_TRY(const bool is_known, reader.read_member(member.key(), member.value()));
      if (!is_known)
        return make_error(errc::malformed,
                          "a step has no member " + in_quotes(member.key())
                              + "; its members are contract, action and arguments");
    }
    TALLYMESH_CHECK(reader.check_complete());
    if (step.contract == "mesh")
      return make_refusal(outcome::forbidden,
                          "actions of the contract mesh cannot be part of a transaction");
    if (reader.is_set() && !order_)
      return make_refusal(outcome::malformed_arguments,
                          "a set of rows can be a step only with \"order\"; add that, or give "
                          "each row a step of its own");
    TALLYMESH_CHECK(read_arguments(reader));
    if (reader.is_set()
        && (*find(reader.arguments(), "atomic") != value(true)
            || *find(reader.arguments(), "independent") != value(false)))
      return make_refusal(outcome::malformed_arguments,
                          "a set that is a step must be atomic, and not independent");
    step_rows_.push_back(reader.rows());
    steps.push_back(make_step(std::move(step.contract), std::move(step.action),
                              std::move(reader.arguments())));
    return {};
  }

  result<void> read_steps() {
    const auto* step_list = steps_->if_array();
    if (!step_list || step_list->empty() || step_list->size() > limits::max_transaction_steps)
      return make_error(errc::malformed, "\"steps\" must be an array of 1 to 1000 steps");
    if (!only_step_.is_empty())
      return make_error(errc::malformed,
                        "an operation has either \"steps\", or contract, action and arguments");
    value_list steps;
    for (const auto& each : *step_list)
      if (const auto read = read_step(each, steps); !read) {
        refused_step_ = steps.size() + 1;
        return within("step " + std::to_string(*refused_step_), read.error());
      }
    out_.action = transaction_action;
    put(only_step_.arguments(), "steps", std::move(steps));
    if (part_of_) put(only_step_.arguments(), "part_of", to_bytes(part_of_->raw));
    return order_ ? read_order() : result<void>();
  }

  result<void> read_order() {
    const auto malformed = make_error(
        errc::malformed,
        "\"order\" must be an array of transactions such as [[1, 2], [1]]. It names each step, "
        "from 1, once for each of its rows, and has at most 1000 numbers");
    std::vector<ordered_row> order;
    if (!order_->is_array()) return malformed;
    for (const auto& transaction : order_->get_array()) {
      if (!transaction.is_array() || transaction.get_array().empty()) return malformed;
      for (const auto& entry : transaction.get_array()) {
        const auto step = integer_of(entry).value_or(0);
        if (step < 1 || step > std::ssize(step_rows_)) return malformed;
        auto& rows_left = step_rows_[step - 1];
        if (rows_left == 0 || order.size() == max_set_rows) return malformed;
        --rows_left;
        order.push_back({static_cast<std::uint16_t>(step - 1)});
      }
      order.back().ends_transaction = true;
    }
    // The order must have named every row of every step.
    if (std::ranges::max(step_rows_) > 0) return malformed;
    put(only_step_.arguments(), "order", encode_order(order));
    return {};
  }

  result<void> read_arguments(step_reader& reader) {
    TALLYMESH_CHECK(reader.read_arguments());
    if (reader.contract().author_signs
        || (rules_.author.party_must_sign
            && is_signed_by_keyed_parties(reader.contract().name)))
      signed_contract_ = &reader.contract();
    has_encrypted_fields_ = has_encrypted_fields_ || reader.contract().has_encrypted_fields();
    return {};
  }

  /// The gateway encrypts the clear values of an unsigned operation afterwards. That would
  /// break a signature, so a signed operation must have ciphertexts already.
  result<void> check_encrypted_values() {
    const auto& author = rules_.author;
    for (const auto& argument : encryption::find_arguments(
             rules_.find_contract, out_.contract, out_.action, only_step_.arguments())) {
      const auto name = [&] { return argument.table->full_name + "." + argument.type().name; };
      if (argument.member == "expect"
          && !argument.column->has_reader(author.party, author.tier,
                                          owners_in(*argument.table, argument.row_key)))
        return make_refusal(outcome::forbidden,
                            author.full_name() + " may not expect a value of " + name()
                                + ", because " + author.party + " cannot decrypt it");
      if (argument.member == "expect")
        TALLYMESH_CHECK(author.require(permission::decrypt, argument.table->contract_name()));
      // `read_ciphertext` has wrapped each ciphertext in a list, which is removed below.
      auto* ciphertext = argument.content->as<value_list>();
      if ((ciphertext != nullptr) != out_.author_signature.has_value())
        return make_refusal(outcome::wrong_type,
                            name()
                                + (ciphertext
                                       ? " needs a clear value, unless the operation is signed"
                                       : " needs a ciphertext, because the signature must "
                                         "cover it; get one with prepare=true"));
      if (ciphertext != nullptr) *argument.content = value(std::move(ciphertext->front()));
      ++encrypted_values_;
    }
    return {};
  }

  result<void> check_signature() const {
    if (!out_.author_signature) {
      if (rules_.is_before_signing) return {};
      if (rules_.author.standing == standing::guest)
        return make_refusal(
            outcome::unsigned_operation,
            rules_.author.full_name()
                + " is an account of another node, so it must sign its operations "
                  "here");
      if (signed_contract_ == nullptr) return {};
      if (!signed_contract_->author_signs)
        return make_refusal(
            outcome::unsigned_operation,
            rules_.author.party + " was admitted with a key, so its accounts must sign in "
                + in_quotes(signed_contract_->name)
                + "; use `tally` with --sign-with, or a client library with the "
                  "account's key");
      return make_refusal(outcome::unsigned_operation,
                          "contract " + in_quotes(signed_contract_->name)
                              + " requires the author's signature");
    }
    if (!client_id_ || !given_validity_)
      return make_error(errc::malformed,
                        "a signed operation needs id and valid_until, because the "
                        "signature covers them");
    const auto signed_digest = author_signing_digest(rules_.chain, rules_.author.home, out_);
    if (!rules_.author.key
        || !verify(*rules_.author.key, signed_digest.raw, *out_.author_signature))
      return make_refusal(outcome::unsigned_operation,
                          "the signature of " + rules_.author.full_name() + " is invalid");
    return {};
  }

  const reading_rules& rules_;
  operation& out_;
  std::optional<operation_id>& client_id_;
  std::size_t& encrypted_values_;
  std::optional<std::uint64_t>& refused_step_;
  bool given_validity_ = false, has_encrypted_fields_ = false;
  /// Reads an operation that is no transaction. For a transaction, it only holds the arguments.
  step_reader only_step_{rules_, out_};
  const json::value *steps_ = nullptr, *order_ = nullptr;
  std::vector<std::size_t> step_rows_; ///< that the order has still to name
  std::optional<operation_id> part_of_;
  const contracts::contract* signed_contract_ = nullptr; ///< one that needs a signature
};

error oversized() {
  return make_error(errc::too_large, "the operation is larger than 256 KiB");
}

/// `can_be_too_large`: false saves measuring the operation. Sets of rows are measured anyway,
/// because they can outgrow their text, as when a short invalid row is replaced by its refusal.
checked_operation check_members(const reading_rules& rules, const json::object& members,
                                bool can_be_too_large) {
  checked_operation checked;
  auto& content = *checked.content;
  if (auto valid = draft(rules, checked).read(members); !valid)
    checked.content = std::move(valid).error();
  else if ((can_be_too_large || is_row_set(content) || rows_in(content) > 1)
           && encoded_size(content) > limits::max_operation_bytes)
    checked.content = oversized();
  else if (!checked.client_id)
    content.id = make_operation_id(rules.now_ms);
  return checked;
}

json::value json_of(const value& content) {
  if (content.is_null()) return nullptr;
  if (const auto* list = content.as<value_list>()) {
    json::array elements;
    for (const auto& each : *list)
      elements.push_back(json_of(each));
    return elements;
  }
  const auto* map = content.as<value_map>();
  if (map == nullptr) return json::string(content.to_text());
  json::object members;
  for (const auto& [name, each] : *map)
    members[name] = json_of(each);
  return members;
}

} // namespace

struct operation_reader::scratch {
  std::array<unsigned char, scratch_bytes> block;
  json::parser parser{json::storage_ptr(), strict_options()};
};

operation_reader::operation_reader(reading_rules rules)
    : rules_(std::move(rules)), scratch_(std::make_unique_for_overwrite<scratch>()) {}
operation_reader::~operation_reader() = default;

checked_operation operation_reader::read_json(std::string_view text) {
  if (text.size() > max_operation_text_bytes) return {oversized()};
  // The tree of most operations fits into this block.
  json::monotonic_resource memory(scratch_->block.data(), scratch_->block.size());
  auto& parser = scratch_->parser;
  parser.reset(&memory);
  json::error_code failure;
  const auto used = parser.write(text.data(), text.size(), failure);
  if (failure) {
    parser.reset(); // releases the tree before its memory
    return {make_error(errc::malformed, "invalid JSON at byte " + std::to_string(used + 1)
                                            + ": " + failure.message())};
  }
  const auto tree = parser.release();
  // Boost.JSON silently drops a repeated key. Then the text has more than two quotes for each
  // string of the tree. Counting is faster than searching, so we search only if there are too
  // many, which an escaped quote also causes.
  if (std::ranges::count(text, '"') != 2 * strings_in(tree))
    if (const auto key = repeated_key(text))
      return {make_error(errc::malformed, "the key " + in_quotes(*key) + " is given twice")};
  const auto* members = tree.if_object();
  if (!members)
    return {make_error(errc::malformed, "an operation must be a JSON object, not "
                                            + std::string(kind_of(tree)))};
  return check_members(rules_, *members, text.size() > surely_small_bytes);
}

checked_operation operation_reader::check(const json::object& members) const {
  return check_members(rules_, members, /*can_be_too_large=*/true);
}

checked_operation operation_reader::check(const unchecked_operation& unchecked) const {
  return check(to_json(unchecked));
}

json::object to_json(const unchecked_operation& unchecked) {
  json::object members;
  if (unchecked.id) members["id"] = unchecked.id->hex();
  if (unchecked.contract.empty()) { // a transaction
    members["steps"] = json_of(*find(unchecked.arguments, "steps"));
    return members;
  }
  members["contract"] = unchecked.contract;
  members["action"] = unchecked.action;
  members["arguments"] = json_of(unchecked.arguments);
  return members;
}

result<void> read_fields(const contracts::table& table, std::string_view object,
                         bool blank_is_missing, value_map& out) {
  json::error_code failure;
  const auto tree = json::parse({object.data(), object.size()}, failure, {}, strict_options());
  const auto* fields = tree.if_object();
  if (failure || !fields) return make_error(errc::malformed, "expected a JSON object");
  TALLYMESH_CHECK(typed_fields(table, *fields, blank_is_missing, out));
  rename_fields(table.aliases, out);
  // `read_ciphertext` returns a list. Here all values must be clear.
  for (const auto& [name, each] : out)
    if (each.as<value_list>()) return wrong(*table.find_field(name), "a ciphertext");
  return {};
}

operation_id make_operation_id(std::int64_t now_ms) {
  constexpr std::size_t time_part = 6, random_part = 10;
  thread_local std::array<std::uint8_t, ids_per_draw * random_part> drawn;
  thread_local std::size_t left = 0;
  if (left == 0) {
    random_bytes(drawn);
    left = ids_per_draw;
  }
  operation_id id;
  for (std::size_t i = 0; i < time_part; ++i)
    id.raw[i] = static_cast<std::uint8_t>(static_cast<std::uint64_t>(now_ms)
                                          >> 8 * (time_part - 1 - i));
  --left;
  std::copy_n(drawn.begin() + static_cast<std::ptrdiff_t>(left * random_part), random_part,
              id.raw.begin() + time_part);
  return id;
}

error make_refusal(outcome reason, std::string context) {
  return {reason == outcome::forbidden ? errc::forbidden : errc::refused, std::move(context),
          std::string(to_string(reason))};
}

} // namespace tallymesh::contracts
