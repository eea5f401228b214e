// Which column of an application's table gets which field, and how they have grown apart.
#include "tools/sync/model/placeholder.hpp"
#include "tools/sync/planning/column_fit.hpp"
#include "tools/sync/planning/created_tables.hpp"
#include "tools/sync/planning/plan_builder.hpp"

namespace tallymesh::tally::sync {

namespace {

problem mapping_problem(advice code, std::string cause) {
  return {problem::kind::mapping, code, std::move(cause)};
}

/// Whether values arrive with their meaning, as they are or by a conversion of table_binding.
bool can_hold(column_kind column, contracts::field_kind field) {
  using enum contracts::field_kind;
  const bool is_time = field == datetime || field == local_datetime,
             is_text = field == text || field == one_of || field == json || field == uuid;
  switch (column) {
  case column_kind::dynamic:
    return true;
  case column_kind::bytes:
    return field == bytes;
  case column_kind::boolean:
    return field == boolean || field == int64;
  case column_kind::number:
  case column_kind::float4:
  case column_kind::float8:
    return !is_time && field != date && field != bytes && field != uuid;
  case column_kind::date:
    return is_text || field == date;
  case column_kind::local_datetime:
    return is_text || is_time || field == date;
  case column_kind::datetime:
    return is_text || is_time;
  default:
    return field != bytes;
  }
}

/// Finds the field of each shared column, by the names or by a mapping, and stops at the first
/// problem. If the catalog, the file and the contract have only grown apart, as by a new
/// column, the table goes on, and plan::schema_changes asks a person to decide.
class column_binder {
public:
  column_binder(plan_builder& builder, table_binding& binding, bool is_in_catalog)
      : builder_(builder), binding_(binding), declared_(*binding.declared),
        recorded_(recorded_columns(builder.state_of(binding), declared_)),
        is_created_(builder.state_of(binding).is_created), is_in_catalog_(is_in_catalog) {}

  first_problem run() {
    if (binding_.settings.map.empty() && binding_.settings.columns.empty())
      return mapping_problem(
          advice::no_shared_column,
          "the file shares no column; list them in `columns`, or name a `map` "
          "(see `tally map --help`)");
    auto rules = binding_.settings.map.empty() ? rules_by_name() : rules_of_map();
    if (!rules)
      return mapping_problem(advice_of(rules.error()).value_or(advice::invalid_mapping),
                             rules.error().context);
    std::ranges::sort(*rules, {}, &configs::field_rule::field);
    for (const auto& rule : *rules)
      if (auto failure = bind(rule)) return failure;
    if (auto failure = check_types()) return failure;
    if (auto failure = check_key()) return failure;
    record_catalog();
    list_inventory();
    return {};
  }

private:
  result<std::vector<configs::field_rule>> rules_of_map() const {
    TALLYMESH_TRY(auto rules, builder_.input.mappings.at(binding_.settings.local));
    for (auto& rule : rules)
      if (const auto* field = declared_.find_renamed(rule.field)) rule.field = field->name;
    return rules;
  }

  result<std::vector<configs::field_rule>> rules_by_name() {
    const auto match = match_columns(binding_.settings, binding_.table, declared_,
                                     builder_.account, builder_.state_of(binding_));
    std::vector<configs::field_rule> rules;
    for (const auto& [column, field] : match.shared)
      if (was_dropped(column, field))
        notice("the column " + column + " was dropped");
      else
        rules.push_back({.field = field, .column = column});
    for (const auto& column : match.fieldless) {
      if (!recorded_.contains(column))
        return advised_error(errc::bad_config, advice::column_without_field,
                             "no field is named like the column " + column
                                 + "; move it to local_columns, or use a `map`");
      builder_.note(binding_, "the column " + column
                                  + " is not shared, because the contract has lost its field");
    }
    notice_changed_columns(match);
    notice_missing_columns(match);
    return rules;
  }

  // --- Changes of schemas

  /// Whether a column that was shared has gone from the table. The other columns go on without
  /// it, unless it was part of the key.
  bool was_dropped(const std::string& column, const std::string& field) const {
    return binding_.table.find(column) == nullptr && recorded_.contains(column)
           && std::ranges::count(declared_.key,
                                 declared_.find_field(field) - declared_.fields.data())
                  == 0;
  }

  bool is_adopted() const { return is_listed(builder_.file.adopted, binding_.contract->name); }
  void notice(const std::string& text) {
    builder_.note_schema_change(binding_.settings.local, text);
  }

  void notice_changed_columns(const column_match& match) {
    auto undecided = match.unlisted;
    for (const auto& [column, field] : match.offered)
      undecided.push_back(column);
    if (!undecided.empty())
      notice("the file has these columns neither in columns nor in local_columns: "
             + joined(undecided));
    for (const auto& [before, now] : match.renamed)
      notice("the column " + before + " is now called " + now);
  }

  /// Stores the columns as they are now. Later plans compare the catalog with this record, to
  /// find columns that were renamed, replaced or widened (R3.1).
  void record_catalog() {
    const auto before = builder_.state_of(binding_).catalog();
    auto catalog = catalog_of(binding_.table);
    for (const auto* shared : binding_.columns())
      if (const auto& name = shared->column.name;
          is_adopted() && binding_.settings.map.empty()
          && outgrown_type(*shared->field, shared->column, before,
                           builder_.sql.traits.product)) {
        notice("the column " + name + " takes values that its field does not");
        catalog[name].type = before.at(name).type; // so it is reported until a person decides
      }
    // A shared column that has gone keeps its record. The triggers and the file still have its
    // name, so we must notice if another column takes it.
    for (const auto& [name, old_column] : before)
      if (is_listed(binding_.settings.columns, name))
        catalog.try_emplace(name, recorded_column{old_column.identity, old_column.type});
    if (is_in_catalog_)
      builder_.record(binding_.settings.local,
                      table_events::catalog_recorded{std::move(catalog)});
  }

  void notice_missing_columns(const column_match& match) {
    const auto& sql = builder_.sql;
    if (match.missing.empty()
        || !(is_adopted() || is_listed(builder_.file.joined, binding_.contract->name)))
      return;
    notice("it has no column for these fields: "
           + join(match.missing, &contracts::field::name));
    for (const auto* field : match.missing) {
      const auto column = with_adopted_column(sql, declared_, *field).column;
      // A table that we have created needs no statement, because the plan adds each column that
      // the file lists. R5.1: a person pastes the statements into a client, so we print none
      // with a name that the client could misread.
      if (is_created_ || !sql.is_safe_in_script(column.name + binding_.settings.local))
        continue;
      builder_.out.missing_columns.push_back(add_column(sql, binding_.table, column));
    }
  }

  // --- Fields

  bool was_shared(const std::string& field) const {
    return std::ranges::count(recorded_, field, &column_fields::value_type::second) > 0;
  }

  /// The column that the rule names, or null. Only a mapping may name it loosely, as
  /// `match_by_name` allows. R3.1: if the column of a shared field has gone, another column
  /// with a similar name does not replace it.
  const local_column* column_for(const configs::field_rule& rule) const {
    const auto similar = match_by_name(names_in(binding_.table.columns), {rule.column});
    if (similar.empty()) return nullptr;
    const auto& name = similar.begin()->first;
    const bool is_replacement = !recorded_.contains(name) && was_shared(rule.field);
    if (name != rule.column && (binding_.settings.map.empty() || is_replacement))
      return nullptr;
    return binding_.table.find(name);
  }

  first_problem bind(const configs::field_rule& rule) {
    const auto* field = declared_.find_field(rule.field);
    if (field == nullptr)
      return mapping_problem(advice::no_such_field, binding_.settings.chain + " has no field "
                                                        + rule.field
                                                        + "; remove it from the mapping");
    field_binding shared{field, rule, {}};
    if (!rule.column.empty()) {
      const auto* column = column_for(rule);
      if (column == nullptr)
        return mapping_problem(advice::no_such_column,
                               "there is no column " + rule.column
                                   + "; correct the file or the mapping");
      shared.column = *column;
    }
    shared.column.is_key =
        std::ranges::count(declared_.key, field - declared_.fields.data()) > 0;
    for (const auto& [former, recorded_field] : recorded_)
      if (recorded_field == field->name) shared.former_columns.push_back(former);
    if (auto failure = choose_zone(shared)) return failure;
    if (auto failure = check_rights(shared)) return failure;
    if (auto failure = check_reversible(shared)) return failure;
    if (auto failure = check_erasable(shared)) return failure;
    binding_.fields.push_back(std::move(shared));
    return {};
  }

  /// Refuses columns that cannot hold the values of their fields. Two cases are not checked,
  /// because a person may mean another reading of the values: a table with a mapping, and one
  /// that only sends and was not joined.
  first_problem check_types() const {
    if (!binding_.settings.map.empty()
        || !(binding_.receives || is_listed(builder_.file.joined, binding_.contract->name)))
      return {};
    std::vector<std::string> causes;
    for (const auto& shared : binding_.fields)
      if (!can_hold(shared.column.kind, shared.field->kind))
        causes.push_back(unsuitable_column_text(shared));
      else if (binding_.receives && fit_of(builder_.sql, shared) == column_fit::narrow)
        builder_.out.inventory.push_back(narrow_column_text(binding_, shared));
    if (causes.empty()) return {};
    return problem{problem::kind::type, advice::unsuitable_type,
                   join(causes, std::identity(), "; ")};
  }

  std::string unsuitable_column_text(const field_binding& shared) const {
    return "the column " + shared.column.name + " (" + shared.column.type.text()
           + ") cannot hold the values of " + shared.field->type_text() + "; give it the type "
           + builder_.sql.column_for(declared_, *shared.field).type.text()
           + ", or do not share it";
  }

  /// If only one of column and field has a time zone, the conversion needs one from a person. A
  /// guess would shift all times by hours without any error. Only a table that we have created
  /// gets UTC by default.
  first_problem choose_zone(field_binding& shared) const {
    using contracts::field_kind;
    auto& zone = shared.rule.zone;
    if (zone.empty()) zone = binding_.settings.zone;
    const auto& name = shared.column.name;
    const bool column_lacks_zone = shared.column.kind == column_kind::local_datetime
                                   && shared.field->kind == field_kind::datetime,
               field_lacks_zone = shared.column.kind == column_kind::datetime
                                  && shared.field->kind == field_kind::local_datetime;
    if (!zone.empty() || !(column_lacks_zone || field_lacks_zone)) return {};
    if (is_created_ && column_lacks_zone) {
      zone = "Z";
      builder_.note(binding_, "the column " + name
                                  + " has times in UTC, which the application must "
                                    "write too; for another zone, join with --column-zone, or "
                                    "set `zone` before the first row arrives");
      return {};
    }
    return problem{problem::kind::time_zone, advice::missing_time_zone,
                   (column_lacks_zone ? "the column " + name + " has no time zone"
                                      : "the column " + name
                                            + " has instants, but its field has no time zone")
                       + ". For that of these times, ",
                   "zone = \"Asia/Shanghai\""};
  }

  first_problem check_rights(const field_binding& shared) const {
    const auto& field = *shared.field;
    const auto refusal = [&](advice code, const std::string& cause) {
      return problem{problem::kind::missing_right, code, "the field " + field.name + cause};
    };
    const bool is_write_only = is_never_decrypted(declared_, field, builder_.account);
    if (binding_.receives && is_write_only)
      return refusal(advice::undecryptable_field,
                     " is encrypted, and " + builder_.account.party
                         + " is no reader; do not share it, or set direction = \"capture\"");
    if (binding_.receives && field.is_encrypted && shared.column.name.empty())
      return refusal(
          advice::encrypted_constant,
          " is encrypted, so a constant cannot select rows by it; correct the mapping");
    // A hidden field can be neither received nor checked for conflicts. So it can only be sent,
    // and only with on_conflict = "local". An encrypted field that the node cannot read is
    // exempt, because it is always sent without a condition.
    if (!is_write_only && is_always_hidden(declared_, field, builder_.account)
        && (binding_.receives || binding_.settings.on_conflict != conflict_rule::local))
      return refusal(advice::hidden_field, " is hidden from "
                                               + builder_.input.chain.self.account
                                               + "; do not share it");
    return {};
  }

  /// R4.7: anonymising must always be possible. A column that cannot be NULL gets a
  /// placeholder. If it is also unique, each row needs another one, which not all types have.
  first_problem check_erasable(const field_binding& shared) const {
    const auto& field = *shared.field;
    if (field.is_personal && shared.column.name.empty())
      return mapping_problem(
          advice::personal_constant,
          "the field " + field.name
              + " is personal, so it cannot have a constant; correct the mapping");
    if (!binding_.is_written() || !shared.needs_placeholder() || !shared.column.is_unique
        || has_distinct_placeholders(field))
      return {};
    return problem{problem::kind::type, advice::unerasable_column,
                   "the column " + shared.column.name
                       + " is personal, unique and NOT NULL, so it could "
                         "not be anonymised; let it take NULL"};
  }

  /// R3.2: the applier must compute the column from its field, and we must find a local row by
  /// its key on the chain. Neither works if the mapping loses information.
  first_problem check_reversible(const field_binding& shared) const {
    const auto& column = shared.column;
    if (column.name.empty() || !(binding_.receives || column.is_key)) return {};
    auto why = irreversibility(shared);
    for (const auto& other : binding_.fields)
      if (binding_.receives && other.column.name == column.name) why = "it has two fields";
    if (why.empty()) return {};
    return mapping_problem(
        advice::irreversible_mapping,
        "the mapping of the column " + column.name + " cannot be reversed, because " + why
            + (column.is_key ? "; correct it"
                             : "; correct it, or set direction = \"capture\""));
  }

  /// R6.4: two local rows with the same key on the chain would overwrite each other there. So a
  /// unique index must cover the key, or a person must declare it in the file (R7.10).
  first_problem check_key() const {
    const auto shared = binding_.shared_fields();
    if (is_keyless(declared_)) {
      if (!shared.contains(row_id_field)) return {};
      return mapping_problem(advice::mapped_row_id, "no column can have the field "
                                                        + row_id_field
                                                        + "; remove it from the mapping");
    }
    for (const auto number : declared_.key)
      if (const auto& name = declared_.fields[number].name; !shared.contains(name))
        return problem{problem::kind::key, advice::unmapped_key,
                       "no column has the key field " + name
                           + "; name one in `columns`, or in a `map` (see `tally map --help`)"};
    const auto key = key_columns(binding_);
    if (binding_.table.is_unique_by(key)) return {};
    const auto& declared = binding_.settings.key;
    if (declared.empty() || !std::ranges::all_of(declared, std::bind_front(is_listed, key)))
      return problem{problem::kind::key, advice::key_not_unique,
                     "two rows could have the same key on the chain; create a unique index on ("
                         + joined(key) + "). If the application keeps them apart, ",
                     "key = [" + join(key, text::json_quoted) + "]"};
    for (const auto* part : binding_.columns()) // R7.10
      if (part->column.is_key
          && (part->column.kind == column_kind::other || part->field->is_float()
              || part->column.base_type.text().starts_with("json")))
        return problem{problem::kind::key, advice::inexact_key,
                       "its column " + part->column.name
                           + " has a type without exact equality, so it cannot be in `key`"};
    builder_.note(
        binding_,
        "no index enforces its key, so rows are refused if they share it or have NULL "
        "in it"
            + (has_index_on_key(binding_)
                   ? ""
                   : ". Each change reads the whole table, until it has an index on ("
                         + joined(key) + ")"));
    return {};
  }

  void list_inventory() {
    const auto shared = binding_.shared_fields();
    std::vector<std::string> unbound;
    for (const auto& field : declared_.fields) {
      const bool is_needed = !field.optional && field.default_value.is_null();
      if (!shared.contains(field.name)
          && !(is_keyless(declared_) && field.name == row_id_field))
        unbound.push_back(field.name + (is_needed ? " (needed for new rows)" : ""));
    }
    const auto columns = names_in(binding_.capture().columns);
    auto unshared = names_in(binding_.table.columns);
    std::erase_if(unshared, std::bind_front(is_listed, columns));
    for (const auto& [title, names] : {std::pair("shared columns", columns),
                                       {"columns that stay in the database", unshared},
                                       {"fields without a column", unbound}})
      if (!names.empty())
        builder_.out.inventory.push_back(binding_.settings.local + ": " + title + ": "
                                         + joined(names));
  }

  plan_builder& builder_;
  table_binding& binding_;
  const contracts::table& declared_;
  const column_fields recorded_;
  const bool is_created_, is_in_catalog_;
};

} // namespace

first_problem bind_columns(plan_builder& builder, table_binding& binding, bool is_in_catalog) {
  return column_binder(builder, binding, is_in_catalog).run();
}

} // namespace tallymesh::tally::sync
