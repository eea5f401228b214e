#include "contracts/model/contract.hpp"

#include "messages/encoding/value.hpp"

#include <algorithm>
#include <limits>

namespace tallymesh::contracts {

static constexpr std::string_view tier_names[] = {"level1", "level2", "level3", "service"};

std::string_view to_string(tier level) { return tier_names[static_cast<std::size_t>(level)]; }

std::optional<tier> tier_named(std::string_view name) {
  const auto at = std::find(std::begin(tier_names), std::end(tier_names), name);
  if (at == std::end(tier_names)) return std::nullopt;
  return static_cast<tier>(at - std::begin(tier_names));
}

template <class T>
static const T* find_named(const std::vector<T>& sorted, std::string_view sought) {
  const auto at =
      std::lower_bound(sorted.begin(), sorted.end(), sought,
                       [](const T& x, std::string_view name) { return x.name < name; });
  return at != sorted.end() && at->name == sought ? &*at : nullptr;
}

const field* find_field(const std::vector<field>& fields, std::string_view name) {
  return find_named(fields, name);
}

std::vector<const field*> in_declared_order(const std::vector<field>& fields) {
  std::vector<const field*> ordered;
  for (const auto& each : fields)
    ordered.push_back(&each);
  std::ranges::stable_sort(ordered, {}, &field::place);
  return ordered;
}

const field* table::find_field(std::string_view sought) const {
  return find_named(fields, sought);
}
const field* table::find_renamed(std::string_view sought) const {
  const auto found = renamed.find(sought);
  return find_field(found == renamed.end() ? sought : found->second);
}

const encrypted_field* table::find_encrypted(std::string_view sought) const {
  const auto found = std::ranges::find_if(
      encrypted, [&](const auto& each) { return fields[each.number].name == sought; });
  return found == encrypted.end() ? nullptr : &*found;
}
const table* contract::find_table(std::string_view sought) const {
  return find_named(tables, sought);
}

/// When a contract acts, `actor` can still have the roles of the author. They do not count
/// then.
static bool has_needed_role(const grantee& grantee, const actor& actor) {
  return grantee.role.empty() || (actor.contract.empty() && actor.has_role(grantee.role));
}

static bool names_party(const grantee& grantee, const value_map& row, std::string_view party) {
  const auto* cell = find(row, grantee.name);
  if (cell == nullptr) return false;
  const auto is_party = [&](std::string_view text) {
    if (!grantee.parties) return text == party;
    const auto mapped = grantee.parties->find(text);
    return mapped != grantee.parties->end() && mapped->second == party;
  };
  if (const auto* text = cell->as<std::string>()) return is_party(*text);
  return cell->as<std::int64_t>() != nullptr && is_party(cell->to_text());
}

bool covers(const grantee& grantee, const actor& actor, const value_map& row) {
  using kind = grantee::kind;
  if (!has_needed_role(grantee, actor)) return false;
  if (!actor.contract.empty() && grantee.type != kind::anyone && grantee.type != kind::contract)
    return false;
  switch (grantee.type) {
  case grantee::kind::anyone:
    return true;
  case grantee::kind::author:
    return false;
  case grantee::kind::contract:
    return grantee.name == actor.contract;
  case grantee::kind::tier:
    return grantee.at == actor.at;
  case grantee::kind::party:
    return grantee.name == actor.party;
  case grantee::kind::party_in:
    return names_party(grantee, row, actor.party);
  case grantee::kind::account: {
    const std::string_view name = grantee.name;
    return name.size() == actor.account.size() + 1 + actor.party.size()
           && name.starts_with(actor.account) && name[actor.account.size()] == '@'
           && name.ends_with(actor.party);
  }
  }
  return false;
}

bool covered(const std::vector<grantee>& list, const actor& actor, const value_map& row) {
  return std::ranges::any_of(list, [&](const grantee& x) { return covers(x, actor, row); });
}

bool encrypted_field::has_reader(std::string_view party, tier at, const value_map& row) const {
  return covered(readers, {.account = {}, .party = party, .at = at}, row);
}

std::vector<std::string> own_values(const grantee& grantee, const actor& actor) {
  if (grantee.type != grantee::kind::party_in || !actor.contract.empty()
      || !has_needed_role(grantee, actor))
    return {};
  if (!grantee.parties) return {std::string(actor.party)};
  std::vector<std::string> texts;
  for (const auto& [text, party] : *grantee.parties)
    if (party == actor.party) texts.push_back(text);
  return texts;
}

bool covered_in_part(const std::vector<grantee>& list, const actor& actor) {
  return std::ranges::any_of(list, [&](const grantee& x) {
    return covers(x, actor) || !own_values(x, actor).empty();
  });
}

bool covers_author(const std::vector<grantee>& list, const actor& actor) {
  return std::ranges::any_of(list, [&](const grantee& x) {
    return x.type == grantee::kind::author && has_needed_role(x, actor);
  });
}

bool may_read(const table& table, const actor& actor, const value_map& row) {
  return covered(table.readers, actor, row)
         && actor.scopes->allows(permission::read, table.contract_name());
}

bool may_store(const table& table, const actor& actor, const value_map& row) {
  return covered(table.storers, actor, row);
}

bool may_delete(const table& table, const actor& actor, const value_map& row) {
  return covered(table.deleters, actor, row);
}

bool may_distribute(const table& table, const actor& actor, const value_map& row) {
  return covered(table.distributors, actor, row);
}

bool may_erase(const table& table, const actor& actor, const value_map& row) {
  return covered(table.erasers, actor, row);
}

bool may_call(const action& action, const actor& actor, const value_map& arguments) {
  return covered(action.may, actor, arguments);
}

bool is_hidden(const table& table, field_number field, const actor& actor, bool is_author,
               const value_map& row) {
  const auto at = std::find_if(table.hidden.begin(), table.hidden.end(),
                               [&](const auto& each) { return each.first == field; });
  if (at == table.hidden.end()) return false;
  return !covered(at->second, actor, row) && !(is_author && covers_author(at->second, actor));
}

void hide_fields(const table& table, value_map& fields, const actor& actor, bool is_author,
                 const value_map& row) {
  for (const auto& each : table.hidden) {
    if (!is_hidden(table, each.first, actor, is_author, row)) continue;
    const auto& name = table.fields[each.first].name;
    std::erase_if(fields, [&](const auto& cell) { return cell.first == name; });
  }
}

bool sees_everything(const table& table, const actor& actor, const value_map& row) {
  return may_read(table, actor, row)
         && std::ranges::all_of(
             table.hidden, [&](const auto& each) { return covered(each.second, actor, row); });
}

value_map owners_in(const table& table, std::span<const value> key) {
  value_map owners;
  for (std::size_t i = 0; i < std::min<std::size_t>(table.owner_fields, key.size()); ++i)
    put(owners, table.fields[table.key[i]].name, key[i]);
  return owners;
}

void for_each_rights(
    const contract& declared,
    const std::function<void(const std::string& subject, const std::vector<grantee>&)>& visit) {
  for (const auto& table : declared.tables) {
    const auto subject = "table " + table.name;
    for (const auto* list :
         {&table.readers, &table.storers, &table.deleters, &table.erasers, &table.distributors})
      visit(subject, *list);
    for (const auto& [field, list] : table.hidden)
      visit(subject, list);
    for (const auto& each : table.encrypted)
      visit(subject, each.readers);
  }
  for (const auto& action : declared.actions)
    visit("action " + action.name, action.may);
}

const action* contract::find_action(std::string_view sought) const {
  return find_named(actions, sought);
}
bool contract::has_code() const {
  return !actions.empty() || has_migrate || !tests.empty()
         || std::any_of(tables.begin(), tables.end(),
                        [](const table& x) { return x.has_check || x.migrates_from > 0; });
}

bool contract::has_encrypted_fields() const {
  return std::ranges::any_of(tables, [](const table& x) { return !x.encrypted.empty(); });
}

/// Whether a text is stored as it is given. A datetime is not: it is converted, so a text with
/// another offset would name the same row.
static bool is_plain_text(field_kind kind) {
  return kind == field_kind::text || kind == field_kind::one_of || kind == field_kind::date;
}

bool are_comparable(field_kind a, field_kind b) {
  return a == b || (is_plain_text(a) && is_plain_text(b));
}

field decimal_field(int precision, int scale) {
  field type{.kind = field_kind::long_decimal,
             .scale = static_cast<std::uint8_t>(scale),
             .max = precision};
  if (precision > max_short_digits) return type;
  type.kind = field_kind::decimal;
  for (type.max = 0; precision > 0; --precision)
    type.max = type.max * 10 + 9;
  type.min = -type.max;
  return type;
}

/// The number of digits of a decimal whose limits are -99…9 and 99…9, so that it can be written
/// with `precision`. 0 for any other type, and if there are fewer digits than decimals, which
/// `precision` does not allow.
static std::size_t precision_of(const field& type) {
  const auto digits = std::to_string(type.max);
  const bool is_precision_limit = type.kind == field_kind::decimal
                                  && digits.find_first_not_of('9') == digits.npos
                                  && type.min == -type.max && digits.size() >= type.scale;
  return is_precision_limit ? digits.size() : 0;
}

static std::string options_text(const field& field) {
  std::string options;
  const auto add = [&](std::string_view name, const std::string& text) {
    options += (options.empty() ? "" : ", ") + std::string(name) + "=" + text;
  };
  switch (field.kind) {
  case field_kind::record:
    for (const auto* member : in_declared_order(field.members))
      add(member->name, member->type_text());
    break;
  case field_kind::list:
    options = field.members.front().type_text();
    [[fallthrough]];
  case field_kind::text:
  case field_kind::json:
  case field_kind::bytes:
    add("max", std::to_string(field.max));
    if (field.min > 0) add("min", std::to_string(field.min));
    break;
  case field_kind::int64:
  case field_kind::decimal: {
    const auto limit = [&](std::int64_t units) {
      const auto text = decimal{units, field.scale}.to_text();
      return field.scale == 0 ? text : '"' + text + '"';
    };
    const auto precision = precision_of(field);
    if (precision > 0) add("precision", std::to_string(precision));
    if (field.kind == field_kind::decimal) add("scale", std::to_string(field.scale));
    if (precision > 0) break;
    if (field.min != std::numeric_limits<std::int64_t>::min()) add("min", limit(field.min));
    if (field.max != std::numeric_limits<std::int64_t>::max()) add("max", limit(field.max));
    break;
  }
  case field_kind::one_of:
    for (const auto& choice : field.choices)
      options += (options.empty() ? "\"" : ", \"") + choice + '"';
    break;
  case field_kind::long_decimal:
    add("precision", std::to_string(field.max));
    add("scale", std::to_string(field.scale));
    break;
  case field_kind::datetime:
  case field_kind::boolean:
  case field_kind::date:
  case field_kind::local_datetime:
  case field_kind::float32:
  case field_kind::float64:
  case field_kind::uuid:
    break;
  }
  if (!field.currency.empty()) add("currency", '"' + field.currency + '"');
  if (!field.currency_in.empty()) add("currency_in", '"' + field.currency_in + '"');
  return options;
}

std::string field::type_text() const {
  // In the order of field_kind. A contract file writes a long decimal as "decimal", too.
  static constexpr std::string_view names[] = {
      "text",           "int64",   "decimal", "bool",    "bytes", "one_of", "date", "datetime",
      "local_datetime", "decimal", "float32", "float64", "uuid",  "json",   "list", "record"};
  auto text =
      std::string(names[static_cast<std::size_t>(kind)]) + "{" + options_text(*this) + "}";
  if (is_encrypted) text = "encrypted(" + text + ")";
  return needs_value() ? text : "optional(" + text + ")";
}

} // namespace tallymesh::contracts
