#include "tools/sync/planning/plan.hpp"

#include "configs/mapping/mapping.hpp"
#include "contracts/lua/loading/explain_access.hpp"
#include "messages/base/clock.hpp"
#include "tools/client/declaration.hpp"
#include "tools/sync/dialects/cascades.hpp"
#include "tools/sync/planning/created_tables.hpp"
#include "tools/sync/planning/formats.hpp"

#include <algorithm>
#include <sstream>

namespace tallymesh::tally::sync {

namespace {

using contracts::field_kind;

bool is_listed(const std::vector<std::string>& names, const std::string& name) {
  return std::ranges::count(names, name) > 0;
}

std::vector<std::string> names_in(const auto& items) {
  std::vector<std::string> names;
  for (const auto& item : items)
    names.push_back(item.name);
  return names;
}

/// All of the declaration that decides which rows and values an account gets.
std::string readable_part(const contracts::table& declared) {
  const auto grantees = [](const std::vector<contracts::grantee>& list) {
    return join(list, [](const contracts::grantee& grantee) {
      const auto pair = [](const auto& owner) { return owner.first + "=" + owner.second; };
      return contracts::text_of(grantee) + (grantee.nodes ? join(*grantee.nodes, pair) : "");
    });
  };
  auto text = grantees(declared.readers)
              + join(declared.key, [&](auto number) { return declared.fields[number].name; });
  for (const auto& field : declared.fields)
    text += field.name + field.type_text();
  for (const auto& [number, readers] : declared.hidden)
    text += "hidden " + declared.fields[number].name + grantees(readers);
  for (const auto& [number, readers] : declared.encrypted)
    text += "encrypted " + declared.fields[number].name + grantees(readers);
  return text;
}

/// The fields of these columns. Empty unless all are shared.
std::vector<std::string> fields_of(const table_binding& binding, const foreign_key& key,
                                   std::string foreign_key::part::*side) {
  std::vector<std::string> names;
  for (const auto& part : key.parts)
    for (const auto& shared : binding.fields)
      if (shared.column.name == part.*side) names.push_back(shared.field->name);
  return names.size() == key.parts.size() ? names : std::vector<std::string>();
}

void add_link(table_binding& child, std::vector<std::string> from, table_binding& parent,
              std::vector<std::string> to) {
  if (from.empty() || to.empty()) return;
  const auto target = parent.settings.chain + " " + joined(to);
  for (auto [links, added] : {std::pair(&child.parents, link{target, std::move(from)}),
                              {&parent.identities, {target, std::move(to)}}})
    if (std::ranges::count(*links, added) == 0) links->push_back(std::move(added));
}

/// All rows of tally_state about a table that has left the file.
statements forget_table(local_database& local, const sync_state& state,
                        const std::string& table) {
  using namespace state_key;
  statements all;
  for (const auto* prefix :
       {&mirror, &captured, &state_key::table, &receives, &snapshot, &missed, &fingerprint,
        &restored, &suspected, &comparing, &skipped, &differs, &accepted, &compared_ms, &loaded,
        &catalog, &unmatched, &unread, &first_load})
    if (state.contains(*prefix + table))
      all.push_back(local.state_statement(*prefix + table, ""));
  for (const auto& prefix : {backfill + table + ":", fill + table + ":"})
    for (const auto& [field, content] : state.below(prefix))
      all.push_back(local.state_statement(prefix + field, ""));
  return all;
}

class planner {
public:
  planner(const settings& file, local_database& local, chain_view& chain, sync_state state)
      : file_(file), local_(local), sql_(local.sql()), chain_(chain), state_(std::move(state)),
        account_(client::principal_of(chain.self)) {}

  result<plan> run() {
    TALLYMESH_TRY(out_.height, head_height(chain_.node, false));
    TALLYMESH_TRY(rights_, sql_.rights(local_.session()));
    TALLYMESH_TRY(out_.foreign_keys, sql_.foreign_keys(local_.session()));
    out_.acts_as_replica = rights_.may_act_as_replica;
    TALLYMESH_CHECK(plan_service_tables());
    plan_format_changes();
    for (const auto& table : file_.tables) {
      TALLYMESH_TRY(const auto* declared, chain_.table(table.chain));
      if (declared == nullptr || !declared->is_dropped || !table.sends())
        tables_.push_back(table);
      else
        out_.notes.push_back(
            table.local
            + " keeps its rows and is no longer shared, because the contract has dropped "
            + table.chain);
    }
    TALLYMESH_CHECK(plan_former_tables());
    for (const auto& table : tables_) {
      TALLYMESH_CHECK(plan_table(table));
    }
    if (out_.receivers.empty() && state_.contains(state_key::position)) plan_end_of_receiving();
    link_tables();
    plan_triggers();
    plan_initial_load();
    plan_backfills();
    plan_grants();
    TALLYMESH_CHECK(notice_new_tables());
    if (!rights_.limitation.empty()
        && std::ranges::any_of(file_.tables, &table_settings::sends))
      out_.notes.push_back(rights_.limitation);
    set_versions();
    if (!out_.with_load.empty()) // MySQL commits each of these steps
      set_state(state_key::loaded_for, "");
    return std::move(out_);
  }

private:
  void set_state(const std::string& name, const std::string& content) {
    if (state_.text(name) != content)
      out_.set_up.push_back({{}, {local_.state_statement(name, content)}});
  }
  void notice(const std::string& table, const std::string& text) {
    auto& changes = out_.schema_changes[table];
    changes += (changes.empty() ? "" : "; ") + text;
  }

  void note(const table_binding& binding, const std::string& text) {
    out_.notes.push_back(binding.settings.local + ": " + text);
  }

  result<void> plan_service_tables() {
    if (state_.is_set_up()) return {};
    TALLYMESH_TRY(const auto tables, create_service_tables(local_));
    const bool is_atomic = !sql_.words.commits_definitions;
    auto all = sql_.words.prepare;
    if (is_atomic) all.push_back(sql_.words.begin);
    append(all, tables);
    for (const auto& [name, content] :
         {std::pair(state_key::format, std::to_string(first_service_format)),
          {state_key::erased_through, std::to_string(out_.height)},
          {state_key::recoveries, std::to_string(chain_.self.recoveries.size())},
          {state_key::instance, client::new_operation_id().substr(26)},
          {state_key::chain, chain_.self.chain}})
      all.push_back(local_.state_statement(name, content));
    if (is_atomic) all.push_back("commit");
    out_.set_up.push_back({.description = "create " + joined(service_tables),
                           .sql = all,
                           .creates_tables = true});
    return {};
  }

  void plan_format_changes() {
    const bool is_atomic = !sql_.words.commits_definitions;
    auto format = first_service_format;
    for (const auto& change : service_format_changes()) {
      if (++format <= state_.number(state_key::format)) continue;
      if (change.since > chain_.self.mesh_version) return;
      auto all = is_atomic ? statements{sql_.words.begin} : statements();
      append(all, change.make(sql_));
      all.push_back(local_.state_statement(state_key::format, std::to_string(format)));
      if (is_atomic) all.push_back("commit");
      out_.set_up.push_back(
          {"convert the tables tally_* to format " + std::to_string(format), all});
    }
  }

  result<void> plan_table(const table_settings& table) {
    table_binding binding{table};
    binding.account = account_;
    TALLYMESH_TRY(binding.contract, chain_.contract_of(table.chain));
    if (binding.contract)
      binding.declared =
          binding.contract->find_table(table_name::from_text(table.chain).value().table);
    TALLYMESH_TRY(binding.table, table.sends() ? local_.describe(table.local)
                                               : local_.describe_ours(table.local));
    binding.receives = table.receives() && binding.declared != nullptr
                       && may_see_some(binding.declared->readers, account_);
    if (table.receives()) out_.receivers.insert(table.chain);
    const auto loads = out_.with_load.size();
    TALLYMESH_TRY(const auto failed_precondition,
                  table.sends() ? plan_capture(binding) : plan_mirror(binding));
    // It misses changes meanwhile, or loses its values.
    if (!failed_precondition.empty() || !binding.receives || out_.with_load.size() > loads)
      set_state(state_key::loaded + table.local, "");
    if (failed_precondition.empty()) {
      if (!binding.fields.empty()) add(std::move(binding));
      return {};
    }
    out_.failed_preconditions.push_back(table.local + ": " + failed_precondition);
    out_.can_send = out_.can_send && !table.sends();
    if (state_.contains(state_key::receives + table.local)
        && !state_.contains(state_key::missed + table.local))
      set_state(state_key::missed + table.local,
                std::to_string(state_.number(state_key::local_height)));
    return {};
  }

  void add(table_binding binding) {
    if (const auto name = state_key::compared_ms + binding.settings.local;
        !state_.contains(name))
      set_state(name, std::to_string(wall_clock_ms()));
    const auto& declared = *binding.declared;
    auto& rules = binding.rules = {declared.full_name,
                                   {},
                                   binding.settings.on_conflict,
                                   binding.receives,
                                   covered_in_part(declared.readers, account_.actor()),
                                   !declared.references.empty() || !declared.unique.empty()};
    for (const auto number : declared.key)
      rules.key.push_back(declared.fields[number].name);
    rules.may_store = covered_in_part(declared.storers, account_.actor());
    rules.is_keyless = binding.settings.sends() && is_keyless(declared);
    rules.retires = declared.retire.has_value();
    for (const auto number : declared.counters)
      if (rules.may_read) rules.counters.insert(declared.fields[number].name);
    binding.instance = state_.text(state_key::instance);
    const auto shared = binding.shared_fields(), opaque = opaque_fields(declared, account_, {});
    for (const auto& field : declared.fields) {
      if (!shared.contains(field.name))
        rules.unmapped.insert(field.name);
      else if (opaque.contains(field.name))
        note(binding, "in rows where " + chain_.self.account + " cannot read the field "
                          + field.name + ", it is "
                          + (binding.receives ? "not received, and " : "")
                          + "neither verified nor checked for conflicts");
    }
    out_.tables.push_back(std::move(binding));
  }

  std::string unreadable(const table_binding& binding) const {
    return binding.declared == nullptr
               ? "the mesh has no table " + binding.settings.chain
                     + "; `tally tables` lists them"
               : chain_.self.account + " may not read " + binding.settings.chain
                     + "; see `tally account explain`";
  }

  /// R2.1. Returns the failed precondition.
  std::string check_triggers(table_binding& binding) {
    std::set<std::string> silent, firing, unlisted;
    bool can_be_silenced = !rights_.replica_grant.empty();
    for (const auto& trigger : binding.table.application_triggers) {
      const auto& [name, fires_on_replica, overwritten, failed_precondition, definition] =
          trigger;
      const bool is_allowed = is_listed(binding.settings.triggers, name),
                 is_enabled = is_allowed && !definition.empty();
      const bool fires = fires_on_replica || !rights_.may_act_as_replica || is_enabled;
      if (fires && !failed_precondition.empty())
        return "its trigger " + name + " " + failed_precondition;
      if (is_enabled) out_.enabled_triggers.push_back(trigger);
      (fires ? firing : silent).insert(name);
      if (fires && !is_allowed) {
        unlisted.insert(name);
        can_be_silenced = can_be_silenced && !fires_on_replica;
      }
      for (const auto* shared : binding.columns())
        if (fires && is_listed(overwritten, shared->column.name))
          return "its trigger " + name + " sets the column " + shared->column.name
                 + " in each update, so the value of the chain could not stay; move the column "
                   "to local_columns";
    }
    const auto names = [](const auto& triggers) { return join(triggers, std::identity()); };
    binding.fires_triggers = !firing.empty();
    if (!silent.empty())
      note(binding, "these triggers do not fire for changes of the chain: " + names(silent));
    if (unlisted.empty()) {
      if (!firing.empty())
        note(binding, "these triggers fire for changes of the chain: " + names(firing));
      return {};
    }
    out_.unlisted_triggers[binding.settings.local].assign(firing.begin(), firing.end());
    const auto consent =
        "add this to its [[table]]: triggers = [" + join(firing, text::json_quoted) + "]";
    if (!can_be_silenced)
      return "these triggers must fire for changes of the chain: " + names(unlisted)
             + ". If they may, " + consent;
    out_.grants.insert(rights_.replica_grant);
    note(binding, "the user cannot switch off the triggers " + names(unlisted)
                      + " yet. If they may fire instead, " + consent);
    return {};
  }

  // --- Mirrors

  void bind_all_fields(table_binding& binding) {
    const auto& declared = *binding.declared;
    for (const auto& field : declared.fields) {
      if (is_never_decrypted(declared, field, account_)) {
        note(binding,
             "the field " + field.name + " is encrypted for other nodes, so it is left out");
      } else if (is_always_hidden(declared, field, account_)) {
        note(binding, "the field " + field.name + " is hidden, so it is left out");
      } else if (const auto& added =
                     binding.fields.emplace_back(with_new_column(sql_, declared, field));
                 added.column.name != field.name) {
        note(binding, "the field " + field.name + " has the column " + added.column.name);
      }
    }
  }

  /// Returns the failed precondition.
  std::string plan_mirror(table_binding& binding) {
    const auto& name = binding.settings.local;
    const auto& sql_name = binding.table.sql_name;
    const bool is_ours = state_.contains(state_key::mirror + name),
               exists = !binding.table.columns.empty();
    if (exists && (!is_ours || !binding.table.has_mark || binding.table.is_foreign))
      return "this table exists, and a mirror would replace its rows; choose another name, or "
             "direction = \"both\"";
    for (const auto& key : out_.foreign_keys)
      if (key.parent_table == sql_name)
        return "the foreign key " + key.name
               + " refers to it, and a mirror loses rows without asking; drop that key";
    if (auto failed_precondition = check_triggers(binding); !failed_precondition.empty())
      return failed_precondition;
    if (!binding.receives && !is_ours) return unreadable(binding);
    if (!binding.receives) {
      out_.notes.push_back(name + " is empty: " + unreadable(binding));
      if (exists)
        out_.emptied.push_back(sql_.for_application("delete from " + sql_name)); // R1.3
      return {};
    }
    bind_all_fields(binding);
    if (key_columns(binding).size() != binding.declared->key.size())
      return "a field of its key is hidden";
    set_state(state_key::mirror + name, binding.settings.chain);
    const auto has_type = [&](const field_binding& shared) {
      const auto* present = binding.table.find(shared.column.name);
      return !shared.column.is_key
             || (present != nullptr && present->type == shared.column.type);
    };
    const bool keeps_key = binding.table.key == key_columns(binding)
                           && std::ranges::all_of(binding.fields, has_type);
    for (const auto& shared : binding.fields)
      if (const auto* present = binding.table.find(shared.column.name);
          present != nullptr && present->is_in_view
          && (!keeps_key || present->type != shared.column.type)) {
        out_.emptied.push_back(sql_.for_application("delete from " + sql_name));
        return "a view keeps its column " + present->name
               + " from following the contract; drop the view, and create it again afterwards";
      }
    if (keeps_key) {
      plan_mirror_columns(sql_, binding, out_);
    } else {
      if (exists)
        out_.with_load.push_back(
            {"drop " + name + ", whose key has changed", {"drop table " + sql_name}});
      out_.with_load.push_back(create_table(sql_, binding));
    }
    plan_indexes(sql_, binding, out_);
    return {};
  }

  // --- Tables of the application

  column_fields recorded_columns(const table_binding& binding) const {
    return sync::recorded_columns(state_, binding.settings.local, *binding.declared);
  }

  /// A table that goes both ways is created if it is missing, and then gets the columns that
  /// the file lists.
  result<void> plan_created_table(table_binding& binding) {
    const auto& name = binding.settings.local;
    const auto match =
        match_columns(binding.settings, binding.table, *binding.declared, account_, state_);
    for (const auto& [column, field] : match.shared)
      if (binding.table.find(column) == nullptr) {
        if (column.size() > 63 && local_.session().kind() == database::product::postgresql)
          return make_error(errc::bad_config,
                            name + ": PostgreSQL would shorten the name of the column " + column
                                + "; create the table yourself, with a column named " + field);
        auto& added = binding.fields.emplace_back(
            with_adopted_column(sql_, *binding.declared, *binding.declared->find_field(field)));
        added.column.name = column;
      }
    std::ranges::sort(binding.fields, {}, &field_binding::field);
    const auto first = out_.set_up.size();
    set_state(state_key::created + name, binding.settings.chain);
    if (binding.table.columns.empty()) {
      TALLYMESH_TRY(auto schema, sql_.create_schema(local_.session(), name));
      if (!schema.empty()) out_.set_up.push_back({{}, std::move(schema)});
      out_.set_up.push_back(create_table(sql_, binding));
      for (auto& step : std::span(out_.set_up).subspan(first))
        step.creates_tables = true;
    } else {
      for (const auto& added : binding.fields) {
        out_.set_up.push_back({"add the column " + added.column.name + " to " + name,
                               {add_column(sql_, binding.table, added.column)}});
        binding.table.columns.push_back(added.column);
      }
    }
    binding.fields.clear();
    return {};
  }

  /// R3.1. Errors: bad_config, not_found.
  result<std::vector<configs::field_rule>> rules_of(const table_binding& binding) {
    const auto& table = binding.settings;
    std::vector<configs::field_rule> rules;
    if (!table.map.empty()) {
      TALLYMESH_TRY(const auto map, configs::mapping::open(table.map));
      for (const auto& mapped : map.rules())
        if (const auto* field =
                binding.declared->find_renamed(rules.emplace_back(mapped.rule).field))
          rules.back().field = field->name;
      return rules;
    }
    const auto match = match_columns(table, binding.table, *binding.declared, account_, state_);
    for (const auto& [column, field] : match.shared)
      rules.push_back({.field = field, .column = column});
    for (const auto& column : match.fieldless) {
      if (!recorded_columns(binding).contains(column))
        return make_error(errc::bad_config, "no field is named like the column " + column
                                                + "; move it to local_columns, or use a `map`");
      note(binding,
           "the column " + column + " is not shared, because the contract has lost its field");
    }
    notice_columns(binding, match);
    return rules;
  }

  // --- Changes of schemas

  void notice_columns(const table_binding& binding, const column_match& match) {
    const auto& name = binding.settings.local;
    auto undecided = match.unlisted;
    for (const auto& [column, field] : match.offered)
      undecided.push_back(column);
    if (!undecided.empty())
      notice(name, "the file has these columns neither in columns nor in local_columns: "
                       + joined(undecided));
    auto recorded = catalog_in(state_, name);
    for (const auto& [before, now] : match.renamed)
      notice(name, "the column " + before + " is now called " + now);
    const bool is_adopted = is_listed(file_.adopted, binding.contract->name);
    for (const auto& [column, field] : match.shared) {
      const auto* present = binding.table.find(column);
      if (present == nullptr) continue;
      if (is_adopted
          && outgrown_type(*binding.declared->find_field(field), *present, recorded,
                           local_.session().kind()))
        notice(name, "the column " + column + " takes values that its field does not");
      else if (!created_.contains(name)) // the catalog does not have it yet
        recorded[column] = record_of(*present);
    }
    if (!recorded.empty()) set_state(state_key::catalog + name, catalog_text(recorded));
    if (match.missing.empty()
        || !(is_adopted || is_listed(file_.joined, binding.contract->name)))
      return;
    notice(name, "it has no column for these fields: "
                     + join(match.missing, &contracts::field::name));
    for (const auto* field : match.missing) // R5.1: a person pastes these into a client
      if (!is_created(binding)
          && sql_.is_safe_in_script(column_name_of(*binding.declared, *field) + name)) {
        std::istringstream start(out_.missing_columns.empty() && sql_.words.commits_definitions
                                     ? sql_.words.script_start
                                     : "");
        for (std::string line; std::getline(start >> std::ws, line, ';');)
          out_.missing_columns.push_back(line);
        out_.missing_columns.push_back(add_column(
            sql_, binding.table, with_adopted_column(sql_, *binding.declared, *field).column));
      }
  }

  result<void> notice_new_tables() {
    TALLYMESH_TRY(const auto names, file_.adopted.empty() ? std::vector<std::string>()
                                                          : unlisted_tables(file_, local_));
    for (const auto& name : names)
      notice(name, "the file has this table neither as a [[table]] nor in local_tables");
    for (const auto& name : file_.joined) {
      TALLYMESH_TRY(const auto contract, chain_.contract_of(name));
      for (const auto* declared : contract ? unlisted_tables(file_, *contract, account_)
                                           : std::vector<const contracts::table*>())
        notice(local_name_of(*declared), "the contract " + name + " has this new table");
    }
    return {};
  }

  // --- Columns

  std::string bind_rule(table_binding& binding, configs::field_rule rule) const {
    const auto& declared = *binding.declared;
    const auto* field = declared.find_field(rule.field);
    if (field == nullptr)
      return binding.settings.chain + " has no field " + rule.field
             + "; remove it from the mapping";
    field_binding shared{field, std::move(rule), {}};
    if (!shared.rule.column.empty()) {
      const auto similar = match_by_name(names_in(binding.table.columns), {shared.rule.column});
      // R3.1: a column that is lost is not replaced by a similar one.
      const auto recorded = recorded_columns(binding);
      const auto is_new = [&](const std::string& column) {
        return !recorded.contains(column)
               && std::ranges::count(recorded, field->name, &column_fields::value_type::second)
                      > 0;
      };
      if (similar.empty()
          || (similar.begin()->first != shared.rule.column
              && (binding.settings.map.empty() || is_new(similar.begin()->first))))
        return "there is no column " + shared.rule.column + "; correct the file or the mapping";
      shared.column = *binding.table.find(similar.begin()->first);
    }
    auto& column = shared.column;
    column.is_key = std::ranges::count(declared.key, field - declared.fields.data()) > 0;
    for (const auto& [former, meaning] : recorded_columns(binding))
      if (meaning == field->name) shared.former_columns.push_back(former);
    if (shared.rule.zone.empty()) shared.rule.zone = binding.settings.zone;
    const bool needs_zone = column.kind == column_kind::local_datetime
                            && field->kind == field_kind::datetime && shared.rule.zone.empty();
    if (needs_zone && !is_created(binding))
      return "the column " + column.name
             + " has no time zone; add one to its [[table]], such as zone = \"Asia/Shanghai\"";
    if (needs_zone) shared.rule.zone = "Z";
    if (auto failed_precondition = check_field(binding, shared); !failed_precondition.empty())
      return failed_precondition;
    binding.fields.push_back(std::move(shared));
    return {};
  }

  std::string check_field(const table_binding& binding, const field_binding& shared) const {
    const auto& [field, rule, column, former] = shared;
    const std::string leave_out = "; do not share it";

    const bool is_write_only = is_never_decrypted(*binding.declared, *field, account_);
    if (binding.receives && is_write_only)
      return "the field " + field->name + " is encrypted, and " + account_.node
             + " is no reader" + leave_out + ", or set direction = \"capture\"";
    if (binding.receives && field->is_encrypted && column.name.empty())
      return "the field " + field->name
             + " is encrypted, so a constant cannot select rows by it; correct the mapping";
    if (!is_write_only && is_always_hidden(*binding.declared, *field, account_)
        && (binding.receives || binding.settings.on_conflict != conflict_rule::local))
      return "the field " + field->name + " is hidden from " + chain_.self.account + leave_out;
    if (column.name.empty() || !(binding.receives || column.is_key)) return {};
    auto why = irreversibility(shared); // R3.2
    for (const auto& other : binding.fields)
      if (binding.receives && other.column.name == column.name) why = "it has two fields";
    if (why.empty()) return {};
    return "the mapping of the column " + column.name + " cannot be reversed, because " + why
           + (column.is_key ? "; correct it" : "; correct it, or set direction = \"capture\"");
  }

  std::string bind_columns(table_binding& binding) {
    if (binding.settings.map.empty() && binding.settings.columns.empty())
      return "the file shares no column; list them in `columns`, or name a `map` (see `tally "
             "map --help`)";
    auto rules = rules_of(binding);
    if (!rules) return rules.error().context;
    std::ranges::sort(*rules, {}, &configs::field_rule::field);
    for (const auto& rule : *rules)
      if (auto failed_precondition = bind_rule(binding, rule); !failed_precondition.empty())
        return failed_precondition;
    const auto shared = binding.shared_fields();
    const bool has_key = !is_keyless(*binding.declared);
    if (!has_key && shared.contains(row_id_field))
      return "no column can have the field " + row_id_field + "; remove it from the mapping";
    for (const auto number : binding.declared->key)
      if (const auto& name = binding.declared->fields[number].name;
          has_key && !shared.contains(name))
        return "no column has the key field " + name
               + "; name one in `columns`, or in a `map` (see `tally map --help`)";
    const auto key = key_columns(binding);
    const auto is_within_key = [&](const auto& columns) {
      return std::ranges::all_of(columns, std::bind_front(is_listed, key));
    };
    if (has_key && std::ranges::none_of(binding.table.unique_keys, is_within_key)) // R6.4
      return "two rows could have the same key on the chain; create a unique index on ("
             + joined(key) + ")";

    std::vector<std::string> unbound;
    for (const auto& field : binding.declared->fields)
      if (!shared.contains(field.name) && (has_key || field.name != row_id_field))
        unbound.push_back(field.name
                          + (field.optional || !field.default_value.is_null()
                                 ? ""
                                 : " (needed for new rows)"));
    const auto columns = names_in(binding.capture().columns);
    auto unshared = names_in(binding.table.columns);
    std::erase_if(unshared, std::bind_front(is_listed, columns));
    for (const auto& [title, names] : {std::pair("shared columns", columns),
                                       {"columns that stay in the database", unshared},
                                       {"fields without a column", unbound}})
      if (!names.empty())
        out_.inventory.push_back(binding.settings.local + ": " + title + ": " + joined(names));
    return {};
  }

  std::string missing_right(const table_binding& binding) {
    const auto account = account_.actor();
    if (!covered_in_part(binding.declared->storers, account)) {
      const auto text = chain_.self.account + " may not store in " + binding.settings.chain;
      if (!binding.receives) return text + "; see `tally account explain`";
      out_.inventory.push_back(binding.settings.local + ": " + text
                               + ", so changes of the application are refused");
    }
    if (binding.settings.receives() && !binding.receives) return unreadable(binding);
    if (binding.settings.on_conflict != conflict_rule::local
        && !covered_in_part(binding.declared->readers, account))
      return unreadable(binding)
             + ". Without this right, old values cannot be checked: set on_conflict = "
               "\"local\"";
    return binding.receives ? rights_.failed_precondition : "";
  }

  std::string table_failed_precondition(const local_table& table,
                                        const std::vector<std::string>& allowed) {
    if (!table.failed_precondition.empty()) return table.failed_precondition;
    if (const auto& functions = table.foreign_functions;
        !std::ranges::all_of(functions, std::bind_front(is_listed, allowed))) { // R5.1
      out_.unlisted_functions[table.name] = functions;
      return "it uses functions of another user, who could act as this account through them. "
             "If you trust that user, add this to its [[table]]: functions = ["
             + join(functions, text::json_quoted) + "]";
    }
    const auto is_captured = [&](const std::string& sql_name) {
      return std::ranges::any_of(tables_, [&](const auto& other) {
        return other.sends() && sql_.table(other.local) == sql_name;
      });
    };
    for (const auto& key : out_.foreign_keys) // R7.6
      if (!sql_.words.captures_cascades && key.child_table == table.sql_name && key.acts()
          && !is_captured(key.parent_table))
        return "its foreign key " + key.name + " changes rows without firing triggers; share "
               + key.parent_table + " too, or use RESTRICT instead of CASCADE or SET NULL";
    return {};
  }

  /// R7.4. Returns the failed precondition.
  result<std::string> plan_serials(table_binding& binding) {
    const auto& declared = *binding.declared;
    const bool is_contested = covered_in_part(declared.storers, account_.actor())
                              && has_other_writers(declared, account_.node);
    const auto agreed = is_contested && !declared.sql.serial.empty()
                            ? range_of(*binding.contract, account_.node)
                            : serial_range();
    binding.range = agreed;
    for (const auto* shared : binding.columns()) {
      const auto& column = shared->column;
      if (!column.is_serial) continue;
      if (!agreed)
        return "it generates keys, and serial_keys in the contract has no range for "
               + account_.node + "; propose a version with one";
      if (agreed->step > 1 && agreed != file_.range)
        return "the contract gives this database a range of keys; to agree, run `tally sync "
               "accept "
               + file_.path
               + "`, or add this to [database]: serial_step = " + std::to_string(agreed->step)
               + ", serial_offset = " + std::to_string(agreed->offset);
      if (is_contested && agreed->step == 1 && binding.receives && column.is_key)
        note(binding,
             "other organisations can generate the same keys, which would be conflicts; "
             "see serial_keys in CONTRACTS.md");
      if (!binding.receives && agreed->step == 1) continue;
      TALLYMESH_TRY(auto serial, sql_.plan_serial(local_.session(), column, *agreed));
      if (!serial.failed_precondition.empty()) return serial.failed_precondition;
      if (!serial.grant.empty()) {
        (state_.contains(state_key::captured + binding.settings.local) ? out_.later_grants
                                                                       : out_.grants)
            .insert(serial.grant);
        binding.range.reset();
      }
      if (serial.set_up.empty()) continue;
      if (serial.needs_administrator)
        out_.grants.insert(join(serial.set_up, std::identity(), "; "));
      else
        out_.set_up.push_back(
            {"let " + binding.settings.local
                 + " generate only keys of its range: " + std::to_string(agreed->offset)
                 + " plus a multiple of " + std::to_string(agreed->step),
             std::move(serial.set_up)});
    }
    return std::string();
  }

  bool is_created(const table_binding& binding) const {
    return created_.contains(binding.settings.local)
           || state_.contains(state_key::created + binding.settings.local);
  }
  bool is_loaded(const table_binding& binding) const {
    return state_.text(state_key::captured + binding.settings.local) == binding.settings.chain;
  }

  /// Returns the failed precondition.
  result<std::string> plan_capture(table_binding& binding) {
    const auto& name = binding.settings.local;
    if (binding.declared == nullptr) return unreadable(binding);
    if (auto failed_precondition = missing_right(binding); !failed_precondition.empty())
      return failed_precondition;
    if (binding.table.columns.empty()) {
      if (!binding.receives || binding.settings.columns.empty() || is_loaded(binding))
        return std::string("there is no such table");
      created_.insert(name);
    }
    if (const auto known = state_.text(state_key::table + name);
        !known.empty() && known != binding.table.sql_name)
      return "this name meant " + known + ", and now means " + binding.table.sql_name
             + "; rename one of them";
    if (auto failed_precondition =
            table_failed_precondition(binding.table, binding.settings.functions);
        !failed_precondition.empty())
      return failed_precondition;
    if (is_created(binding)) {
      TALLYMESH_CHECK(plan_created_table(binding));
    }
    if (auto failed_precondition = bind_columns(binding); !failed_precondition.empty())
      return failed_precondition;
    if (auto failed_precondition = binding.receives ? check_triggers(binding) : "";
        !failed_precondition.empty())
      return failed_precondition;
    if (auto failed_precondition = plan_serials(binding);
        !failed_precondition || !failed_precondition->empty())
      return failed_precondition;
    if (is_created(binding)) plan_indexes(sql_, binding, out_);

    set_state(state_key::table + name, binding.table.sql_name);
    note_new_fields(binding);

    for (const auto* shared : binding.columns())
      set_state(state_key::column + name + ":" + shared->column.name, shared->field->name);
    if (!binding.receives)
      set_state(state_key::receives + name, "");
    else if (!is_loaded(binding) || !state_.contains(state_key::receives + name))
      plan_first_snapshot(binding);
    return std::string();
  }

  /// R3.3
  void note_new_fields(table_binding& binding) {
    const auto& name = binding.settings.local;
    const auto recorded = recorded_columns(binding);
    for (const auto* shared : binding.columns()) {
      const auto& field = shared->field->name;
      const auto key = state_key::backfill + name + ":" + field;
      const bool is_new =
          is_loaded(binding) && !is_keyless(*binding.declared)
          && std::ranges::count(recorded, field, &column_fields::value_type::second) == 0;
      if (is_new) set_state(key, "pending");
      if (is_new && binding.receives)
        set_state(state_key::fill + name + ":" + field, "pending");
      if (is_new || state_.contains(key))
        binding.backfills[field] =
            is_new || state_.text(key) == "pending" ? UINT64_MAX : state_.number(key);
    }
  }

  /// It needs no locks, because the changes around it have no condition on the field.
  void plan_backfills() {
    for (const auto& binding : out_.tables)
      for (const auto& [field, last_entry] : binding.backfills) {
        if (last_entry != UINT64_MAX) continue;
        const auto& name = binding.settings.local;
        const auto& column = binding.column_of(field)->column.name;
        auto source = binding.capture();
        std::erase_if(source.columns,
                      [&](const auto& other) { return !other.is_key && other.name != column; });
        statements all{sql_.words.begin};
        if (binding.rules.may_store)
          all.push_back("insert into " + sql_.outbox
                        + " (local_table, target, action, arguments)\nselect " + sql_.text(name)
                        + ", " + sql_.text(binding.settings.chain) + ", "
                        + constant(entry_action::backfill) + ", "
                        + sql_.row_json(source, "tally_row") + " from " + binding.table.sql_name
                        + " tally_row where not (" + identifier(column) + " is null)");
        append(all,
               {"update " + sql_.state + " set value = (select coalesce(max(number), 0) from "
                    + sql_.outbox
                    + ") where name = " + sql_.text(state_key::backfill + name + ":" + field),
                "commit"});
        out_.set_up.push_back({binding.rules.may_store ? "put the values of " + name + "."
                                                             + column + " into the outbox"
                                                       : "",
                               all,
                               {},
                               true});
      }
  }

  /// R7.2: by the foreign keys of the database, and the references of the contract.
  void link_tables() {
    std::map<std::string, table_binding*> by_sql_name, by_chain;
    for (auto& binding : out_.tables)
      if (binding.settings.sends())
        by_sql_name[binding.table.sql_name] = by_chain[binding.settings.chain] = &binding;
    for (const auto& key : out_.foreign_keys)
      if (by_sql_name.contains(key.child_table) && by_sql_name.contains(key.parent_table)) {
        auto &child = *by_sql_name.at(key.child_table),
             &parent = *by_sql_name.at(key.parent_table);
        add_link(child, fields_of(child, key, &foreign_key::part::child), parent,
                 fields_of(parent, key, &foreign_key::part::parent));
      }
    for (const auto& [name, child] : by_sql_name)
      for (const auto& reference : child->declared->references) {
        if (!by_chain.contains(reference.table)) continue;
        std::vector<std::string> from;
        for (const auto number : reference.fields)
          from.push_back(child->declared->fields[number].name);
        auto& parent = *by_chain.at(reference.table);
        add_link(*child, std::move(from), parent, parent.rules.key);
      }
  }

  void plan_triggers() {
    std::vector<capture> sources;
    for (const auto& binding : out_.tables)
      if (binding.settings.sends()) sources.push_back(binding.capture());
    for (auto& source : sources) {
      source.is_atomic = file_.is_atomic;
      if (sql_.words.captures_cascades) continue;
      source.others = sources;
      source.foreign_keys = out_.foreign_keys;
    }
    std::map<std::string, std::string>
        of_parents; // R6.1: their triggers capture changes of a child
    for (const auto& source : sources) {
      const auto& binding = *out_.of_local(source.table.name);
      for (const bool is_delete : {false, true})
        for (const auto& path : cascade_paths(source, is_delete))
          of_parents[path.reached->table.name] += joined(binding.table.triggers);
      const auto needed = sql_.triggers(source);
      if (std::ranges::is_permutation(needed.names, binding.table.triggers)) continue;
      if (!is_loaded(binding)) set_state(state_key::captured + source.table.name, "(loading)");
      out_.set_up.push_back({"create triggers on " + source.table.name,
                             sql_.replace_triggers(binding.table, needed),
                             sql_.trigger_grants(binding.table)});
      // R7.6: the old ones may have followed a foreign key that no longer deletes.
      if (std::ranges::any_of(binding.table.triggers, [](const auto& name) {
            return name.ends_with("_before_delete");
          }))
        out_.set_up.back().sql.push_back(
            "update " + sql_.outbox + " set status = " + constant(entry_status::paused)
            + " where " + status_in(entry_status::pending) + " and "
            + is_in("action", entry_action::remove)
            + " and decision is null and operation_id is null and local_table <> "
            + sql_.text(source.table.name));
    }
    for (auto& binding : out_.tables)
      binding.table.fingerprint += of_parents[binding.settings.local];
  }

  void plan_first_snapshot(const table_binding& binding) {
    const auto& name = binding.settings.local;
    set_state(state_key::receives + name, std::to_string(out_.height));
    set_state(state_key::loaded + name, "");
    set_state(state_key::loaded_for, "");
    if (is_loaded(binding)) set_state(state_key::missed + name, std::to_string(out_.height));
  }

  /// Gives each row an entry in the outbox, or only reserves one (R7.8).
  std::string load_statement(const table_binding& binding) const {
    if (!sql_.words.next_number.empty() && can_load_from_snapshot(binding))
      return "insert into " + sql_.state + "\nselect "
             + sql_.text(state_key::unread + binding.settings.local)
             + ", concat_ws(' ', count(*), min(number), max(number)) from (select "
             + sql_.words.next_number + " as number from " + binding.table.sql_name
             + ") reserved having count(*) > 0";
    return "insert into " + sql_.outbox
           + " (local_table, target, action, status, arguments)\nselect "
           + sql_.text(binding.settings.local) + ", " + sql_.text(binding.settings.chain) + ", "
           + constant(entry_action::load) + ", " + constant(entry_status::loading) + ", "
           + binding.rows_as_json(sql_) + load_order(sql_, binding);
  }

  /// All new tables start from one snapshot, which includes the changes captured before it.
  void plan_initial_load() {
    std::vector<const table_binding*> left;
    for (const auto& binding : out_.tables)
      if (binding.settings.sends() && !is_loaded(binding)) left.push_back(&binding);
    if (left.empty()) return;
    const auto names = join(left, [](const auto* binding) { return binding->settings.local; });
    auto all = sql_.words.begin_load;
    for (const auto* binding : parents_first(left)) {
      const auto local = sql_.text(binding->settings.local);
      all.push_back(local_.state_statement(state_key::unread + binding->settings.local, ""));
      all.push_back(load_statement(*binding));
      all.push_back("delete from " + sql_.outbox + " where " + status_in(entry_status::pending)
                    + " and operation_id is null and local_table = " + local
                    + " and target = " + sql_.text(binding->settings.chain));
      if (binding->rules.is_keyless)
        all.push_back(
            local_.state_statement(state_key::unmatched + binding->settings.local, "pending"));
      all.push_back(local_.state_statement(state_key::captured + binding->settings.local,
                                           binding->settings.chain));
    }
    all.push_back("commit");
    out_.set_up.push_back({"begin the initial load of " + names, all, {}, true});
  }

  result<void> plan_former_tables() {
    const auto is_now = [&](const std::string& name, bool sends) {
      return std::ranges::any_of(tables_, [&](const auto& table) {
        return table.local == name && table.sends() == sends;
      });
    };
    for (const auto& [name, chain] : state_.below(state_key::captured)) {
      if (is_now(name, true)) continue;
      TALLYMESH_TRY(const auto table, local_.describe(name));
      auto all = sql_.replace_triggers(table, {});
      append(all, forget_table(local_, state_, name));
      out_.set_up.push_back({"remove the triggers of " + name, all});
    }
    for (const auto& [name, chain] : state_.below(state_key::mirror))
      if (!is_now(name, false))
        out_.set_up.push_back({"leave " + name + " as it is; it is no longer a mirror",
                               forget_table(local_, state_, name)});
    return {};
  }

  void plan_end_of_receiving() {
    out_.set_up.push_back({{}, {"delete from " + sql_.inbox, "delete from " + sql_.history}});
    for (const auto* name :
         {&state_key::loaded_for, &state_key::history_for, &state_key::height,
          &state_key::local_height, &state_key::position})
      set_state(*name, "");
  }

  /// To check the constraints of a table, we read the tables that it is tied to (R2.4).
  void plan_grants() {
    const bool is_replica = out_.acts_as_replica || !out_.grants.empty();
    auto& for_keys = state_.is_set_up() ? out_.later_grants : out_.grants;
    for (const auto& binding : out_.tables) {
      out_.grants.insert(binding.receives ? binding.table.write_grant
                                          : binding.table.read_grant);
      if (!binding.receives || !binding.settings.sends()) continue;
      if (rights_.is_superuser && binding.table.is_foreign)
        note(binding,
             "its owner could run code as this superuser, by a default or a constraint; "
             "use an ordinary user");
      for (const auto& key : out_.foreign_keys) {
        if (key.parent_table == binding.table.sql_name) for_keys.insert(key.read_child_grant);
        if (key.child_table != binding.table.sql_name || !(is_replica || key.is_deferrable))
          continue;
        for_keys.insert(
            {key.read_child_grant, is_replica ? key.lock_parent_grant : key.read_parent_grant});
      }
    }
    out_.grants.erase("");
    for_keys.erase("");
    for (const auto& grant : out_.later_grants)
      out_.notes.push_back("some changes of the chain wait until an administrator runs: "
                           + grant);
  }

  void set_versions() {
    auto loaded = chain_.identity() + joined(out_.emptied);
    auto all = out_.problem({}) + (out_.acts_as_replica ? "replica" : "");
    all += join(out_.enabled_triggers, &application_trigger::definition);
    for (auto& binding : out_.tables) {
      auto described = chain_.identity() + readable_part(*binding.declared)
                       + binding.settings.chain + binding.settings.local
                       + (binding.settings.keeps_history ? "+" : "");
      for (const auto& [field, rule, column, former] : binding.fields)
        described += joined({field->name, column.name, column.type, rule.constant, rule.zone});
      binding.load_version = derived_name(described);
      (binding.receives ? loaded : all) += binding.load_version;
      all += binding.contract->source.hex() + (binding.range ? "serial" : "");
      if (!binding.receives || !binding.settings.sends()) continue;
      for (const auto& column : binding.table.columns)
        all += column.name
               + std::to_string(column.is_nullable + 2 * column.is_unique
                                + 4 * column.updates_itself);
      all += joined(names_in(binding.table.deferred_constraints))
             + (binding.fires_triggers ? "triggers" : "");
    }
    out_.load_version = derived_name(loaded);
    out_.version = derived_name(loaded + all + joined(names_in(out_.foreign_keys)));
    if (!out_.emptied.empty() && state_.text(state_key::loaded_for) != out_.load_version)
      out_.with_load.push_back({"empty the mirrors that cannot follow the chain", {}});
  }

  const settings& file_;
  local_database& local_;
  const dialect& sql_;
  chain_view& chain_;
  const sync_state state_;
  const contracts::principal account_;
  session_rights rights_;

  std::set<std::string> created_;      ///< by this plan
  std::vector<table_settings> tables_; ///< of the file, without dropped ones

  plan out_;
};

} // namespace

const table_binding* plan::of_local(std::string_view local) const {
  const auto found = std::ranges::find(
      tables, local,
      [](const table_binding& binding) -> auto& { return binding.settings.local; });
  return found == tables.end() ? nullptr : &*found;
}

const table_binding* plan::receiver_of(std::string_view chain) const {
  const auto found = std::ranges::find_if(tables, [&](const table_binding& binding) {
    return binding.receives && binding.settings.chain == chain;
  });
  return found == tables.end() ? nullptr : &*found;
}

bool plan::is_loaded(const sync_state& state) const {
  return set_up.empty() && state.below(state_key::snapshot).empty()
         && state.below(state_key::unread).empty()
         && (std::ranges::none_of(tables, &table_binding::receives)
             || state.text(state_key::loaded_for) == load_version);
}

std::string plan::problem(const std::string& file) const {
  auto all = failed_preconditions;
  if (!grants.empty())
    all.push_back("the user of the database lacks rights; an administrator can grant them with "
                  "`tally sync check "
                  + file + " --sql`");
  return join(all, std::identity(), "; ");
}

bool refers_to(const table_binding& child, const table_binding& parent) {
  return std::ranges::any_of(child.parents, [&](const link& reference) {
    return std::ranges::count(parent.identities, reference.target, &link::target) > 0;
  });
}

bool can_load_from_snapshot(const table_binding& binding) {
  return !binding.settings.receives() && binding.rules.may_read && !binding.rules.is_keyless
         && binding.rules.on_conflict != conflict_rule::local && !refers_to(binding, binding);
}

std::string load_order(const dialect& sql, const table_binding& binding) {
  if (refers_to(binding, binding)) return {};
  std::vector<std::string> parts;
  for (const auto& field : binding.rules.key)
    if (const auto* shared = binding.column_of(field))
      parts.push_back(sql.sort_key(shared->column, "tally_row"));
  std::erase(parts, "");
  return parts.empty() ? "" : " order by " + join(parts, std::identity());
}

/// A table has fewer ancestors than its children, and as many as the tables of its cycle.
std::vector<const table_binding*> parents_first(std::vector<const table_binding*> tables) {
  std::map<const table_binding*, std::vector<const table_binding*>> parents;
  for (const auto* child : tables)
    std::ranges::copy_if(tables, std::back_inserter(parents[child]),
                         [&](const auto* parent) { return refers_to(*child, *parent); });
  std::map<const table_binding*, std::size_t> depths;
  for (const auto* table : tables) {
    std::vector ancestors{table};
    for (std::size_t i = 0; i < ancestors.size(); ++i)
      for (const auto* parent : parents[ancestors[i]])
        if (std::ranges::count(ancestors, parent) == 0) ancestors.push_back(parent);
    depths[table] = ancestors.size();
  }
  std::ranges::stable_sort(tables, {},
                           [&](const table_binding* table) { return depths.at(table); });
  return tables;
}

static result<void> check_not_later(const sync_state& state) {
  if (state.number(state_key::format) <= first_service_format + service_format_changes().size())
    return {};
  return make_error(errc::bad_config, "a later release than " + this_release().name
                                          + " has converted the tables tally_* of this "
                                            "database; install that release again");
}

result<plan> make_plan(const settings& file, local_database& local, chain_view& chain) {
  TALLYMESH_CHECK(chain.refresh());
  TALLYMESH_TRY(auto state, local.state());
  const auto start_again = "start again with `tally sync remove " + file.path + " --mirrors`";
  TALLYMESH_CHECK(check_not_later(state));
  if (state.is_set_up() && state.number(state_key::format) < first_service_format)
    return make_error(
        errc::bad_config,
        "an earlier version has set this database up; let it send its outbox, and "
            + start_again);
  if (state.is_set_up() && state.text(state_key::chain) != chain.self.chain)
    return make_error(errc::bad_config,
                      "this database was synchronised with another mesh; correct [mesh] in "
                          + file.path + ", or " + start_again);
  return planner(file, local, chain, std::move(state)).run();
}

result<void> propose_columns(table_settings& table, local_database& local, chain_view& chain) {
  if (!table.sends() || !table.map.empty()) return {};
  TALLYMESH_TRY(const auto present, local.describe(table.local));
  TALLYMESH_TRY(const auto* declared, chain.table(table.chain));
  if (declared == nullptr) return {};
  const auto account = client::principal_of(chain.self);
  if (present.columns.empty() && table.receives())
    for (const auto* field : receivable_fields(*declared, account))
      table.columns.push_back(column_name_of(*declared, *field));
  const auto matched = match_columns({}, present, *declared, account, {}).offered;
  for (const auto& column : present.columns)
    (matched.contains(column.name) ? table.columns : table.local_columns)
        .push_back(column.name);
  return {};
}

result<std::vector<set_up_step>> plan_removal(local_database& local, bool with_mirrors) {
  const auto& sql = local.sql();
  TALLYMESH_TRY(const auto state, local.state());
  std::vector<set_up_step> steps;
  if (!state.is_set_up()) return steps; // tables with our names can be the application's
  TALLYMESH_CHECK(check_not_later(state));
  for (const auto& [name, chain] : state.below(state_key::captured)) {
    TALLYMESH_TRY(const auto table, local.describe(name));
    steps.push_back({"remove the triggers of " + name, sql.replace_triggers(table, {})});
  }
  for (const auto& [name, chain] : state.below(state_key::mirror)) {
    TALLYMESH_TRY(const auto table, local.describe_ours(name));
    if (!with_mirrors || table.columns.empty()) continue;
    if (table.has_mark)
      steps.push_back({"drop " + name, {"drop table if exists " + table.sql_name}});
    else
      steps.push_back({"leave " + name + ", which may belong to the application", {}});
  }
  if (state.number(state_key::format) < first_service_format)
    steps.push_back({"drop tally_held", {"drop table if exists " + sql.table("tally_held")}});
  steps.push_back({{}, sql.words.clean_up});
  for (const auto& name : service_tables)
    steps.push_back({"drop " + name, {"drop table if exists " + sql.table(name)}});
  return steps;
}

result<std::string> script_of(const dialect& sql, const plan& planned) {
  for (const auto& binding : planned.tables)
    for (const auto& name : names_in(binding.table.columns))
      if (!sql.is_safe_in_script(name + binding.table.name)) // R5.1
        return make_error(errc::bad_config,
                          "the client of the database could misread the name "
                              + configs::in_quotes(name) + " of " + binding.table.name
                              + " in a script; let `tally sync run` do the set-up");
  auto script = sql.words.script_start;
  const auto add = [&](const set_up_step& step) {
    if (step.reads_rows) return;
    if (!step.description.empty()) script += "\n-- " + printable(step.description) + "\n";
    for (const auto* part : {&step.grants, &step.sql})
      for (const auto& statement : *part)
        script += sql.in_script(statement);
  };
  for (const auto* grants : {&planned.grants, &planned.later_grants})
    if (!grants->empty())
      add({"rights for the user of `tally sync`", {grants->begin(), grants->end()}});
  for (const auto* steps : {&planned.set_up, &planned.with_load, &planned.after_load})
    std::ranges::for_each(*steps, add);
  return script;
}

} // namespace tallymesh::tally::sync
