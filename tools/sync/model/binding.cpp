#include "tools/sync/model/binding.hpp"

#include "contracts/execution/builtins.hpp"
#include "contracts/rows/canonical.hpp"
#include "contracts/rows/row.hpp"
#include "messages/base/ascii.hpp"
#include "messages/text/json_out.hpp"
#include "tools/common/decryption.hpp"
#include "tools/sync/model/placeholder.hpp"
#include "tools/tables/database/cells.hpp"
#include "tools/tables/source/cells.hpp"

#include <algorithm>
#include <charconv>

namespace tallymesh::tally::sync {

namespace {

using contracts::field_kind;
using database::cell_type;

/// Whether the rule takes a text as it is, and does not parse it as a number or a time.
bool reads_as_text(const configs::field_rule& rule) {
  return rule.as == configs::reading_as::automatic || rule.as == configs::reading_as::text;
}

/// Reads a value of SQLite, where each value has a type of its own. Our JSON marks floats and
/// bytes, and also texts in columns without a type.
database::cell dynamic_cell(const field_binding& binding, const json::value& input) {
  if (member(input, "hex")) return {cell_type::bytes, to_lower(text_at(input, "hex"))};
  const auto kind = binding.field->kind;
  // A column without a type can have the text '5' or the float 5.0. Both would pass as the
  // integer 5, and the partner would get another value than ours. A suffix makes the field
  // refuse them.
  if (binding.column.type.empty() && reads_as_text(binding.rule) && !binding.rule.values) {
    if (member(input, "text") && (kind == field_kind::int64 || binding.field->is_float()))
      return database::text_cell(text_at(input, "text") + " (text)");
    if (member(input, "float") && kind == field_kind::int64)
      return database::text_cell(text_at(input, "float") + " (real)");
  }
  if (member(input, "float") && binding.field->is_float()) {
    auto text = text_at(input, "float");
    // SQLite can write infinity as a number that is too large for a double.
    if (text.ends_with("e+999")) text = text.starts_with('-') ? "-Inf" : "Inf";
    return database::text_cell(text);
  }
  if (member(input, "float"))
    return database::float_cell(text_at(input, "float"), /*is_double=*/true);
  const auto text = member(input, "text") ? text_at(input, "text") : shown(input);
  if (kind == field_kind::int64 || kind == field_kind::decimal || kind == field_kind::boolean)
    if (auto number = database::decimal_cell(text); number.type == cell_type::number)
      return number;
  // If the rule has a zone, `cell_for` writes the local time of that zone, without an offset.
  // So we read it back as such a time.
  if (kind == field_kind::datetime && !binding.rule.zone.empty() && reads_as_text(binding.rule)
      && !binding.rule.values)
    if (auto time = database::time_cell(cell_type::local_datetime, text);
        time.type == cell_type::local_datetime)
      return time;
  return database::text_cell(text);
}

/// Whether the field takes the database's own text, also for NaN, infinity and 0000-00-00.
bool is_verbatim(const field_binding& binding) {
  const auto& [field, rule, column, former] = binding;
  if (!reads_as_text(rule) || rule.values) return false;
  if (column.kind == column_kind::float4 || column.kind == column_kind::float8)
    return field->is_float();
  return field->kind == field_kind::text
         && (column.kind == column_kind::number || column.is_time());
}

/// MySQL and SQLite do not read every short text as the nearest float. So they get 20 digits of
/// the exact value.
database::cell float_literal(const std::string& text, bool is_single, bool is_sqlite) {
  if (text.ends_with("Infinity") && is_sqlite)
    return {cell_type::number, text.starts_with('-') ? "-9e999" : "9e999"};
  float single = 0;
  double number = 0;
  std::from_chars(text.data(), text.data() + text.size(), single);
  std::from_chars(text.data(), text.data() + text.size(), number);
  if (text.ends_with("Infinity") || text == "NaN" || (!is_single && !is_sqlite))
    return {cell_type::text, text};
  char digits[32];
  return {is_sqlite ? cell_type::number : cell_type::text,
          {digits, std::to_chars(digits, std::end(digits), is_single ? single : number,
                                 std::chars_format::scientific, 19)
                       .ptr}};
}

/// "2026-11-05 16:30:00.000" in the zone; UTC if there is none.
std::string wall_time(const std::string& utc, const std::string& zone) {
  auto text = utc.substr(0, utc.size() - 1);
  if (!zone.empty() && zone != "Z")
    if (const auto parsed = configs::parse_time(utc, configs::day_order::ymd))
      text = configs::from_utc(parsed->civil, zone).civil.text();
  std::ranges::replace(text, 'T', ' ');
  return text;
}

/// The reverse. A time that the clocks of the zone skip or repeat has no single instant, and is
/// left as it is. Its row is rejected if it then reads back as another value (R2.3).
std::string utc_time(const std::string& wall, const std::string& zone) {
  const auto parsed = configs::parse_time(wall, configs::day_order::ymd);
  const auto utc = parsed ? configs::to_utc(*parsed, zone) : parsed.error();
  return wall_time((utc ? utc->text() : wall) + "Z", "");
}

/// Whether the field has the time on a clock, and the column an instant.
bool shows_wall_time(const field_binding& binding) {
  return binding.field->kind == field_kind::local_datetime && !binding.rule.zone.empty()
         && binding.column.kind == column_kind::datetime;
}

/// Reads the text that the database writes for a value of the column.
database::cell cell_in(const field_binding& binding, std::string_view text) {
  // Our triggers in MySQL write a float of four bytes with the digits of a double, so we
  // shorten it again.
  if (is_verbatim(binding) && binding.column.kind == column_kind::float4)
    return database::text_cell(contracts::canonical_text({.kind = field_kind::float32}, text)
                                   .value_or(std::string(text)));
  if (is_verbatim(binding)) return database::text_cell(text);
  if (binding.column.base_type == "money" && binding.field->kind != field_kind::text) {
    std::string amount(text); // "-$1,234.50", in the locale C
    std::erase_if(amount, [](char c) { return c == '$' || c == ','; });
    return database::decimal_cell(amount);
  }
  switch (binding.column.kind) {
  case column_kind::boolean:
    if (binding.field->kind == field_kind::int64 && !binding.rule.values)
      return number_cell(text == "t" ? 1 : 0);
    return {cell_type::boolean, text == "t" ? "true" : "false"};
  case column_kind::padded_text:
    return database::text_cell(text.substr(0, text.find_last_not_of(' ') + 1));
  case column_kind::number:
    return database::decimal_cell(text);
  case column_kind::float4:
  case column_kind::float8:
    return database::float_cell(text, binding.column.kind == column_kind::float8);
  case column_kind::bytes:
    return {cell_type::bytes, to_lower(text.substr(text.starts_with("\\x") ? 2 : 0))};
  case column_kind::date:
    return database::time_cell(cell_type::date, text);
  case column_kind::local_datetime:
    return database::time_cell(cell_type::local_datetime, text);
  case column_kind::datetime:
    if (text.ends_with("+00")) text.remove_suffix(3);
    if (shows_wall_time(binding))
      return database::time_cell(cell_type::local_datetime,
                                 wall_time(std::string(text) + "Z", binding.rule.zone));
    return database::time_cell(cell_type::datetime, text);
  default:
    return database::text_cell(text);
  }
}

database::cell captured_cell(const field_binding& binding, const json::value& input) {
  if (input.is_null()) return {};
  return binding.column.kind == column_kind::dynamic ? dynamic_cell(binding, input)
                                                     : cell_in(binding, shown(input));
}

result<value> read_field(const field_binding& binding, const database::cell& local) {
  // In SQLite, the text 'true' counts as false in a condition. If we read it as a boolean, a
  // partner would get 1, which means the opposite.
  if (binding.column.kind == column_kind::dynamic && binding.field->kind == field_kind::boolean
      && !binding.rule.values && local.type == cell_type::text && local.text != "0"
      && local.text != "1")
    return make_error(errc::malformed,
                      "it has a text, expected 0 or 1; `values` in a mapping can translate it");
  const auto& rule = binding.rule;
  // Most values need no rule.
  if (local.type == cell_type::text && !rule.column.empty() && reads_as_text(rule)
      && !rule.values && !rule.trim && rule.blank != configs::blank_as::missing)
    return typed_value(*binding.field, local.text);
  text::text_row row;
  row.cells = {local.text};
  row.types = {local.type};
  TALLYMESH_TRY(const auto text, read_cell({rule, 0}, binding.field->kind, row));
  return text ? typed_value(*binding.field, *text) : value();
}

/// The field's value in a row from dialect::row_json. Nothing if its column is not there.
std::optional<result<value>> read_member(const field_binding& binding, const json::value& row) {
  if (binding.column.name.empty()) return read_field(binding, {});
  if (const auto* content = member(row, binding.column.name))
    return read_field(binding, captured_cell(binding, *content));
  // An old entry can have a former name of the column. And a value that could not be captured
  // has a mark before its name, so the present name is tried again too.
  auto names = binding.former_columns;
  names.push_back(binding.column.name);
  for (const auto& name : names) {
    if (const auto* content = member(row, name))
      return read_field(binding, captured_cell(binding, *content));
    if (member(row, no_unicode_mark + name))
      return make_error(errc::malformed, "it has a character without a Unicode value");
    if (member(row, too_long_mark + name))
      return make_error(errc::malformed, "it has more than 1 MiB, and a row at most 256 KiB");
  }
  return std::nullopt;
}

/// Reverses the translation and the implied decimals of a rule.
std::string local_text(const configs::field_rule& rule, const value& content) {
  auto text = content.to_text();
  if (rule.values)
    for (const auto& [local, meaning] : *rule.values)
      if (meaning == text) return local;
  if (rule.decimals == 0) return text;
  const auto scaled = decimal::from_text(text, static_cast<std::uint8_t>(rule.decimals));
  return scaled ? std::to_string(scaled->units) : text;
}

/// `value_of` gets indexes of the fields, and returns what `read_member` does.
row_image image_of(const table_binding& table, const auto& value_of) {
  row_image image;
  image.values.reserve(table.fields.size());
  for (std::size_t i = 0; i < table.fields.size(); ++i) {
    const auto& binding = table.fields[i];
    auto found = value_of(i);
    if (!found) continue;
    auto& typed = *found;
    if (typed) {
      image.values.emplace_back(binding.field->name, std::move(*typed));
      continue;
    }
    image.unreadable.insert(binding.field->name);
    if (image.problem.empty())
      image.problem = "column " + binding.column.name + ": " + typed.error().context;
  }
  if (table.rules.is_keyless) return image;
  if (auto key = row_key_of(*table.declared, image.values)) {
    image.key = std::move(*key);
    image.opaque = opaque_fields(*table.declared, table.account, image.values);
    std::erase_if(image.opaque,
                  [&](const auto& name) { return table.rules.unmapped.contains(name); });
  } else if (image.problem.empty()) {
    image.problem = key.error().context;
  }
  return image;
}

/// R7.1: notes what an update has added to each counter. A counter that is NULL, or whose value
/// on the chain we cannot know, is sent like any other field.
void add_differences(const table_binding& binding, entry& change) {
  if (!change.before || !change.after || change.before->key != change.after->key) return;
  for (const auto& name : binding.rules.counters) {
    const auto *old = find(change.before->values, name),
               *now = find(change.after->values, name);
    if (!old || !now || old->is_null() || now->is_null() || *old == *now
        || change.after->opaque.contains(name) || change.after->unchecked.contains(name))
      continue;
    if (auto difference =
            contracts::sum_of(*binding.declared->find_field(name), *now, *old, -1))
      change.differences.emplace_back(name, std::move(*difference));
  }
}

} // namespace

bool field_binding::is_blank(const value& content) const {
  const bool is_text = content.as<std::string>() != nullptr && field->kind == field_kind::text;
  return content.is_null() || (is_text && content.as<std::string>()->empty())
         || ((is_text || !column.is_nullable) && is_placeholder(*field, content));
}

database::cell cell_for(const field_binding& binding, const value_map& row) {
  const auto* content = find(row, binding.field->name);
  if (content == nullptr || content->is_null() || !unreadable_cause(*content).empty())
    return {};
  const auto column = binding.column.kind;
  // A translation yields the local code, which is a text whatever the kind of the field.
  const auto kind = binding.rule.values ? field_kind::text : binding.field->kind;
  auto text = local_text(binding.rule, *content);
  const bool is_dynamic = column == column_kind::dynamic;
  // We test the value and not the kind of the field, because a row can be of a newer version
  // than the field. A cell of bytes is not escaped, so it must have only hexadecimal digits.
  if (content->as<bytes>() != nullptr && !binding.rule.values
      && (is_dynamic || column == column_kind::bytes))
    return {cell_type::bytes, std::move(text)};
  if (kind == field_kind::boolean && (is_dynamic || column == column_kind::number))
    return number_cell(text == "true" ? 1 : 0);
  if (binding.field->is_float() && !binding.rule.values
      && (is_dynamic || column == column_kind::float4))
    return float_literal(text, binding.field->kind == field_kind::float32 && !is_dynamic,
                         is_dynamic);
  if (kind == field_kind::local_datetime && column == column_kind::local_datetime)
    std::ranges::replace(text, 'T', ' ');
  if (shows_wall_time(binding)) return {cell_type::text, utc_time(text, binding.rule.zone)};
  if (kind == field_kind::datetime && column == column_kind::datetime)
    return {cell_type::text, wall_time(text, "")};
  if (kind == field_kind::datetime
      && (column == column_kind::local_datetime || (is_dynamic && !binding.rule.zone.empty())))
    return {cell_type::text, wall_time(text, binding.rule.zone)};
  // A number is not passed as a text, because MySQL would then compare it with the column as a
  // float.
  if (column == column_kind::number || (is_dynamic && kind == field_kind::int64))
    if (auto number = database::decimal_cell(text); number.type == cell_type::number)
      return number;
  return {cell_type::text, std::move(text)};
}

std::string irreversibility(const field_binding& binding) {
  const auto& rule = binding.rule;
  std::set<std::string> meanings;
  if (rule.values)
    for (const auto& [code, meaning] : *rule.values)
      if (!meanings.insert(meaning).second)
        return "several of its values mean " + configs::in_quotes(meaning);
  if (rule.trim) return "`trim` loses whitespace";
  if (rule.blank == configs::blank_as::missing) return "`blank` takes an empty text for NULL";
  const auto& column = binding.column;
  const auto is_declared = [&](std::string_view word) {
    return column.type.text().find(word) != std::string::npos;
  };
  // `as` takes several notations of one number or time, and we write only one of them back.
  // That changes the value only if the column keeps the text as it was written.
  const bool holds_text =
      column.kind == column_kind::other || column.kind == column_kind::text
      || column.kind == column_kind::padded_text
      || (column.kind == column_kind::dynamic
          && (is_declared("char") || is_declared("text") || rule.decimal_comma
              || rule.order != configs::day_order::ymd));
  if (holds_text && !reads_as_text(rule) && !rule.values)
    return "`as` reads many notations of the same value";
  return {};
}

field_names opaque_fields(const contracts::table& declared, const contracts::principal& account,
                          const value_map& key) {
  field_names opaque;
  for (const auto& encrypted : declared.encrypted)
    if (!encrypted.has_reader(account.party, account.tier, key))
      opaque.insert(declared.fields[encrypted.number].name);
  for (const auto& [number, readers] : declared.hidden)
    if (!covered(readers, account.actor(), key)) opaque.insert(declared.fields[number].name);
  return opaque;
}

field_names present_names(const contracts::table& declared, const field_names& names) {
  field_names present;
  for (const auto& name : names) {
    const auto* field = declared.find_renamed(name);
    present.insert(field != nullptr ? field->name : name);
  }
  return present;
}

row_image table_binding::read(std::string_view row_json) const {
  const auto local = parse_exactly(row_json);
  if (!local) return {.problem = local.error().context};
  return image_of(*this, [&](std::size_t field) { return read_member(fields[field], *local); });
}

row_image
table_binding::read_columns(const std::function<column_text(std::size_t)>& text_of) const {
  return image_of(*this, [&](std::size_t field) -> std::optional<result<value>> {
    const auto& binding = fields[field];
    const auto text = binding.column.name.empty() ? column_text(std::in_place) : text_of(field);
    if (!text) return std::nullopt;
    return read_field(binding, *text ? cell_in(binding, **text) : database::cell());
  });
}

row_image table_binding::read_cells(
    const std::function<std::optional<database::cell>(const field_binding&)>& cell_of) const {
  return image_of(*this, [&](std::size_t field) -> std::optional<result<value>> {
    const auto& binding = fields[field];
    const auto cell = binding.column.name.empty() ? database::cell() : cell_of(binding);
    if (!cell) return std::nullopt;
    return read_field(binding, *cell);
  });
}

std::string row_id_from(const std::string& operation_id) {
  // A UUID has its version ("7") after the twelve digits of the time, and then its variant
  // ("8").
  auto id = operation_id.substr(0, 12) + "7" + operation_id.substr(12, 3) + "8"
            + operation_id.substr(15, 15);
  for (const int hyphen_at : {20, 16, 12, 8})
    id.insert(hyphen_at, 1, '-');
  return id;
}

link_ids ids_of(const std::vector<link>& links, const value_map& row) {
  link_ids ids;
  for (const auto& [target, fields] : links) {
    auto name = target;
    const auto append = [&](const std::string& field) {
      const auto* content = find(row, field);
      if (content != nullptr) name += '\0' + content->to_text();
      return content != nullptr && !content->is_null();
    };
    if (std::ranges::all_of(fields, append))
      ids.insert(hash(digest_kind::record, as_bytes(name)).short_hex());
  }
  return ids;
}

void table_binding::complete(entry& change) const {
  change.table = &rules;
  if (rules.is_keyless && change.before) {
    change.problem = make_error(
        errc::malformed,
        settings.local + " has no key, so only its inserts are shared; discard this change");
  } else if (rules.is_keyless) {
    // R7.5: the `row_id` is derived from the entry. A restored database that sends it again
    // derives the same one, and so adds no second row.
    const auto id =
        operation_id_of({.number = change.number, .created_ms = change.created_ms}, instance);
    put(change.after->values, row_id_field, row_id_from(id));
    change.after->key = row_key_of(*declared, change.after->values).value();
  }
  for (auto* image : {&change.before, &change.after}) {
    if (!*image) continue;
    (*image)->identities = ids_of(identities, (*image)->values);
    (*image)->parents = ids_of(parents, (*image)->values);
    // R3.3: until its backfill, the chain lacks the old value of a field. So for an earlier
    // entry, that value can be no condition.
    for (const auto& [field, last_entry] : backfills)
      if (change.number <= last_entry && change.action != entry_action::backfill)
        (*image)->unchecked.insert(field);
  }
  // We may not store the row of another organisation, which sends the new field itself. With
  // only its key left, the entry has no step.
  if (change.action == entry_action::backfill
      && !may_store(*declared, account.actor(), change.after->values))
    std::erase_if(change.after->values, [&](const auto& field) {
      return std::ranges::count(rules.key, field.first) == 0;
    });
  add_differences(*this, change);
  change.derive_keys();
  if (!change.before || !change.after || change.overwrites() || !change.old_key.empty()) return;
  // An update sends only what it has changed, so the texts that stay do not count for its size.
  // The size has each of them twice, from the old row and from the new one.
  for (const auto& [name, content] : change.after->values) {
    const auto* text = content.as<std::string>();
    if (text == nullptr) continue;
    const auto* old = find(change.before->values, name);
    if (old != nullptr && *old == content && std::ranges::count(rules.key, name) == 0)
      change.size_bytes -= std::min<std::uint64_t>(change.size_bytes, 2 * text->size());
  }
}

value_map table_binding::project(const value_map& row) const {
  const auto opaque = opaque_fields(*declared, account, row);
  value_map shared;
  shared.reserve(fields.size());
  for (const auto& binding : fields) {
    const auto& name = binding.field->name;
    const auto* content = find(row, name);
    const bool has_value = content != nullptr && !content->is_null();
    // A missing value means NULL only if the account could have seen one.
    const bool is_readable =
        has_value ? unreadable_cause(*content).empty() : !opaque.contains(name);
    if (is_readable) shared.emplace_back(name, has_value ? *content : value());
  }
  return shared;
}

bool table_binding::needs_decrypting() const {
  return std::ranges::any_of(fields, [&](const field_binding& shared) {
    const auto* encrypted = declared->find_encrypted(shared.field->name);
    return encrypted != nullptr && covered_in_part(encrypted->readers, account.actor());
  });
}

std::vector<contracts::account_scope>
scopes_to_acknowledge(const contracts::table& declared, const contracts::principal& account) {
  const std::string contract(declared.contract_name());
  if (contracts::find_builtin(contract) != nullptr) return {};
  std::vector<contracts::account_scope> needed{{contracts::permission::write, contract}};
  if (std::ranges::any_of(declared.encrypted, [&](const auto& field) {
        return covered_in_part(field.readers, account.actor());
      }))
    needed.push_back({contracts::permission::decrypt, contract});
  return needed;
}

std::string table_binding::decryption_problem(const value_map& row) const {
  for (const auto& binding : fields) {
    const auto* content =
        binding.field->is_encrypted ? find(row, binding.field->name) : nullptr;
    const auto cause = content ? unreadable_cause(*content) : std::string_view();
    if (cause.empty()) continue;
    auto why =
        why_undecrypted(account.full_name(), declared->full_name, binding.field->name, cause);
    if (!why.empty()) return why;
  }
  return {};
}

bool table_binding::has_constants(const value_map& row, bool only_key) const {
  return std::ranges::all_of(fields, [&](const field_binding& binding) {
    if (!binding.column.name.empty() || (only_key && !binding.column.is_key)) return true;
    const auto constant = read_field(binding, {});
    const auto* content = find(row, binding.field->name);
    return constant && content != nullptr
           && (*content == *constant || !unreadable_cause(*content).empty());
  });
}

const field_binding* table_binding::column_of(std::string_view field) const {
  const auto found = std::ranges::find(
      fields, field, [](const field_binding& binding) -> auto& { return binding.field->name; });
  return found == fields.end() || found->column.name.empty() ? nullptr : &*found;
}

field_names table_binding::shared_fields() const {
  field_names names;
  for (const auto& binding : fields)
    names.insert(binding.field->name);
  return names;
}

std::set<std::string> table_binding::column_names_of(const field_names& names) const {
  std::set<std::string> found;
  for (const auto& name : names)
    if (const auto* shared = column_of(name)) found.insert(shared->column.name);
  for (const auto& [column, field] : recorded_fields)
    if (names.contains(field)) found.insert(column);
  return found;
}

std::vector<const field_binding*> table_binding::columns() const {
  std::vector<const field_binding*> all;
  for (const auto& binding : fields)
    if (!binding.column.name.empty()) all.push_back(&binding);
  std::stable_partition(all.begin(), all.end(),
                        [](const auto* binding) { return binding->column.is_key; });
  return all;
}

std::vector<std::string> table_binding::local_columns(const local_table& described) const {
  std::vector<std::string> names;
  for (const auto& column : described.columns)
    if (!column.is_generated && std::ranges::none_of(fields, [&](const auto& shared) {
          return shared.column.name == column.name;
        }))
      names.push_back(column.name);
  return names;
}

capture table_binding::capture() const {
  sync::capture source{table, settings.chain, {}};
  for (const auto* binding : columns())
    source.columns.push_back(binding->column);
  source.omits_long_values = !rules.is_keyless && !source.key().columns.empty()
                             && !rules.has_deferred_key
                             && rules.on_conflict != conflict_rule::local;
  return source;
}

sql_arguments table_binding::arguments(const dialect& sql, sql_arguments more) const {
  more.insert(more.end(), {{"table", table.sql_name},
                           {"table_name", sql.quoted(settings.local)},
                           {"target", sql.quoted(settings.chain)},
                           {"row", sql.row_json(capture(), "tally_row")}});
  return more;
}

std::string table_binding::fingerprint() const {
  auto described = table.fingerprint;
  for (const auto& [field, rule, column, former] : fields) {
    described += joined({field->name, column.name, column.type.text(), column.position,
                         rule.constant, rule.zone, std::to_string(rule.decimals)});
    if (rule.values)
      for (const auto& [code, meaning] : *rule.values)
        described += code + "=" + meaning;
  }
  return derived_name(described);
}

sql_fragment table_binding::key_condition(const dialect& sql, const value_map& key) const {
  if (rules.is_keyless) return "false";
  sql_fragment all;
  for (const auto& binding : fields)
    if (binding.column.is_key && !binding.column.name.empty())
      all += (all.empty() ? sql_fragment() : " and ") + identifier(binding.column.name) + " "
             + binding.column.equals + " " + sql.parameter(cell_for(binding, key));
  // If the whole key consists of constants, no column is left to compare.
  return all.empty() ? "true" : all;
}

bool table_binding::is_logged(const row_key& key) const {
  if (!sends_by_log || !receives) return sends_by_log;
  const auto values = key_values(*declared, key);
  // A key that we cannot decode counts as sent, so the applier leaves its row alone.
  return !values || may_store(*declared, account.actor(), *values);
}

sql_fragment table_binding::logged_condition(const dialect& sql) const {
  // A table that only sends has all its rows sent. In one that also receives, the first field
  // of the key names the writer of a row.
  const auto* owner = receives ? column_of(rules.key.front()) : nullptr;
  if (owner == nullptr) return "true";
  const auto has_value = [&](const std::string& text) {
    const auto typed = typed_value(*owner->field, text);
    const value_map row{{owner->field->name, typed ? *typed : value()}};
    return identifier(owner->column.name) + " " + owner->column.equals + " "
           + sql.parameter(cell_for(*owner, row));
  };
  return sql.with_literals(join(own_values, has_value, " or "));
}

const field_binding* table_binding::constant_owner() const {
  // The reader of the log takes our value for the text of the missing column. That would be
  // wrong with a mapping, which can translate it, and for a boolean, which PostgreSQL writes as
  // "t" or "f".
  if (own_values.size() != 1 || !settings.map.empty()) return nullptr;
  const auto* owner = column_of(declared->fields[declared->key.front()].name);
  return owner != nullptr && owner->field->kind != field_kind::boolean ? owner : nullptr;
}

result<value> typed_value(const contracts::field& field, std::string_view text) {
  if (!text.empty()) return contracts::value_from_text(field, text);
  // For an optional field, `value_from_text` would take the empty text for NULL.
  auto required = field;
  required.optional = false;
  return contracts::value_from_text(required, text);
}

static result<void> put_typed(value_map& row, const contracts::field& field,
                              const json::value* input) {
  if (input == nullptr || input->is_null()) return {};
  if (const auto why = unreadable_cause(*input); !why.empty()) {
    put(row, field.name, contracts::encryption::unreadable(why));
    return {};
  }
  TALLYMESH_TRY(auto typed, typed_value(field, shown(*input)));
  put(row, field.name, std::move(typed));
  return {};
}

result<value_map> typed_row(const contracts::table& declared, const json::value& row) {
  value_map typed;
  for (const auto& field : declared.fields) {
    TALLYMESH_CHECK(put_typed(typed, field, member(row, field.name)));
  }
  return typed;
}

result<value_map> typed_key(const contracts::table& declared, const json::value& key) {
  const auto& parts = list_of(key);
  if (parts.size() != declared.key.size())
    return make_error(errc::malformed, "a key of " + declared.full_name + " has "
                                           + std::to_string(declared.key.size()) + " values");
  value_map typed;
  for (std::size_t i = 0; i < parts.size(); ++i) {
    TALLYMESH_CHECK(put_typed(typed, declared.fields[declared.key[i]], &parts[i]));
  }
  return typed;
}

result<json::value> parse_exactly(std::string_view text) {
  std::string quoted;
  std::size_t copied = 0;
  for (std::size_t at = 0; at < text.size(); ++at) {
    if (text[at] == '"') {
      for (++at; at < text.size() && text[at] != '"'; ++at) // skips the string
        if (text[at] == '\\') ++at;
    } else if (text[at] == '-' || configs::is_digit(text[at])) {
      const auto end = std::min(text.find_first_not_of("0123456789+-.eE", at), text.size());
      quoted.append(text.substr(copied, at - copied)) += '"';
      quoted.append(text.substr(at, end - at)) += '"';
      copied = end;
      at = end - 1;
    }
  }
  return parse_json(quoted.append(text.substr(copied)));
}

std::string json_text(const value& content) {
  std::string text;
  text::json_out(text).typed(content);
  return text;
}

result<row_key> row_key_of(const contracts::table& declared, const value_map& row) {
  const auto key = contracts::key_of(declared, row);
  if (key) return row_key{declared.full_name, to_hex(*key)};
  const auto& [why, detail, step] = key.error();
  return error{errc::malformed, std::string(describe(why)) + " (" + detail + ")",
               std::string(to_string(why))};
}

std::optional<row_key> key_of(const table_binding& binding, const json::value& key) {
  const auto values = typed_key(*binding.declared, key);
  auto encoded = values ? row_key_of(*binding.declared, *values) : values.error();
  return encoded ? std::optional(std::move(*encoded)) : std::nullopt;
}

result<value_map> key_values(const contracts::table& declared, const row_key& key) {
  const auto encoded = from_hex(key.hex).value_or(bytes());
  TALLYMESH_TRY(auto values, contracts::decode_key(declared, declared.key, encoded));
  if (values.size() != declared.key.size())
    return make_error(errc::malformed, "the key is too short");
  value_map named;
  for (std::size_t i = 0; i < values.size(); ++i)
    put(named, declared.fields[declared.key[i]].name, std::move(values[i]));
  return named;
}

std::string key_text(const contracts::table& declared, const row_key& key) {
  const auto values = key_values(declared, key);
  return values ? join(key_texts(declared, *values), std::identity(), ",") : key.hex;
}

client::row_key key_texts(const contracts::table& declared, const value_map& row) {
  client::row_key texts;
  for (const auto number : declared.key)
    if (const auto* part = find(row, declared.fields[number].name))
      texts.push_back(part->to_text());
  return texts;
}

} // namespace tallymesh::tally::sync
