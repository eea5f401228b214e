#include "tools/sync/plan.hpp"

#include "configs/mapping/mapping.hpp"
#include "messages/base/clock.hpp"
#include "tools/client/declaration.hpp"
#include "tools/sync/created_tables.hpp"

#include <algorithm>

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

bool may_see_some(const std::vector<contracts::grantee>& readers,
                  const contracts::principal& account) {
  return covered_in_part(readers, account.actor()) || covers_author(readers, account.actor());
}

bool is_always_hidden(const contracts::table& declared, const contracts::field& field,
                      const contracts::principal& account) {
  return std::ranges::any_of(declared.hidden, [&](const auto& hidden) {
    return &declared.fields[hidden.first] == &field && !may_see_some(hidden.second, account);
  });
}

bool is_never_decrypted(const contracts::table& declared, const contracts::field& field,
                        const contracts::principal& account) {
  const auto* encrypted = declared.find_encrypted(field.name);
  return encrypted != nullptr && !covered_in_part(encrypted->readers, account.actor());
}

/// All rows of tally_state about a table that has left the file.
statements forget_table(local_database& local, const sync_state& state,
                        const std::string& table) {
  using namespace state_key;
  statements all;
  for (const auto* prefix :
       {&mirror, &captured, &state_key::table, &receives, &snapshot, &missed, &fingerprint,
        &restored, &suspected, &comparing, &skipped, &differs, &accepted, &compared_ms})
    if (state.contains(*prefix + table))
      all.push_back(local.state_statement(*prefix + table, ""));
  return all;
}

class planner {
public:
  planner(const settings& file, local_database& local, chain_view& chain, sync_state state)
      : file_(file), local_(local), sql_(local.sql()), chain_(chain), state_(std::move(state)),
        account_(client::principal_of(chain.self)) {}

  result<plan> run() {
    TALLYMESH_TRY(head_, head_height(chain_.node, false));
    TALLYMESH_TRY(rights_, sql_.rights(local_.session()));
    TALLYMESH_TRY(out_.foreign_keys, sql_.foreign_keys(local_.session()));
    out_.acts_as_replica = rights_.may_act_as_replica;
    TALLYMESH_CHECK(plan_service_tables());
    TALLYMESH_CHECK(plan_former_tables());
    for (const auto& table : file_.tables) {
      TALLYMESH_CHECK(plan_table(table));
    }
    if (out_.receivers.empty() && state_.contains(state_key::position)) plan_end_of_receiving();
    plan_initial_load();
    plan_grants();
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
  void note(const binding& bound, const std::string& text) {
    out_.notes.push_back(bound.settings.local + ": " + text);
  }

  result<void> plan_service_tables() {
    if (state_.is_set_up()) return {};
    TALLYMESH_TRY(const auto tables, create_service_tables(local_));
    const bool is_atomic = !sql_.words.commits_definitions;
    auto all = sql_.words.prepare;
    if (is_atomic) all.push_back(sql_.words.begin);
    append(all, tables);
    for (const auto& [name, content] :
         {std::pair(state_key::format, service_format),
          {state_key::erased_through, std::to_string(head_)},
          {state_key::recoveries, std::to_string(chain_.self.recoveries.size())},
          {state_key::instance, client::new_operation_id().substr(26)},
          {state_key::chain, chain_.self.chain}})
      all.push_back(local_.state_statement(name, content));
    if (is_atomic) all.push_back("commit");
    out_.set_up.push_back({"create " + joined(service_tables), all});
    return {};
  }

  result<void> plan_table(const table_settings& table) {
    binding bound{table};
    bound.account = account_;
    TALLYMESH_TRY(bound.contract, chain_.contract_of(table.chain));
    if (bound.contract)
      bound.declared =
          bound.contract->find_table(table_name::from_text(table.chain).value().table);
    TALLYMESH_TRY(bound.table, table.sends() ? local_.describe(table.local)
                                             : local_.describe_ours(table.local));
    bound.receives = table.receives() && bound.declared != nullptr
                     && may_see_some(bound.declared->readers, account_);
    if (table.receives()) out_.receivers.insert(table.chain);
    const auto failed_precondition = table.sends() ? plan_capture(bound) : plan_mirror(bound);
    if (failed_precondition.empty()) {
      if (!bound.fields.empty()) add(std::move(bound));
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

  void add(binding bound) {
    if (const auto name = state_key::compared_ms + bound.settings.local; !state_.contains(name))
      set_state(name, std::to_string(wall_clock_ms()));
    const auto& declared = *bound.declared;
    auto& rules = bound.rules = {declared.full_name,
                                 {},
                                 bound.settings.on_conflict,
                                 bound.receives,
                                 covered_in_part(declared.readers, account_.actor()),
                                 !declared.references.empty() || !declared.unique.empty()};
    for (const auto number : declared.key)
      rules.key.push_back(declared.fields[number].name);
    const auto shared = bound.shared_fields(), opaque = opaque_fields(declared, account_, {});
    for (const auto& field : declared.fields) {
      if (!shared.contains(field.name))
        rules.unmapped.insert(field.name);
      else if (opaque.contains(field.name))
        note(bound, "in rows where " + chain_.self.account + " cannot read the field "
                        + field.name + ", it is " + (bound.receives ? "not received, and " : "")
                        + "neither verified nor checked for conflicts");
    }
    out_.tables.push_back(std::move(bound));
  }

  std::string unreadable(const binding& bound) const {
    return bound.declared == nullptr
               ? "the mesh has no table " + bound.settings.chain + "; `tally tables` lists them"
               : chain_.self.account + " may not read " + bound.settings.chain
                     + "; see `tally account explain`";
  }

  /// R2.1. Returns the failed precondition.
  std::string check_triggers(binding& bound) {
    std::set<std::string> silent, firing, unlisted;
    bool can_be_silenced = !rights_.replica_grant.empty();
    for (const auto& trigger : bound.table.application_triggers) {
      const auto& [name, fires_on_replica, overwritten, failed_precondition, definition] =
          trigger;
      const bool is_allowed = is_listed(bound.settings.triggers, name),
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
      for (const auto* shared : bound.columns())
        if (fires && is_listed(overwritten, shared->column.name))
          return "its trigger " + name + " sets the column " + shared->column.name
                 + " in each update, so the value of the chain could not stay; move the column "
                   "to local_columns";
    }
    const auto names = [](const auto& triggers) { return join(triggers, std::identity()); };
    bound.fires_triggers = !firing.empty();
    if (!silent.empty())
      note(bound, "these triggers do not fire for changes of the chain: " + names(silent));
    if (unlisted.empty()) {
      if (!firing.empty())
        note(bound, "these triggers fire for changes of the chain: " + names(firing));
      return {};
    }
    const auto consent =
        "add this to its [[table]]: triggers = [" + join(firing, text::json_quoted) + "]";
    if (!can_be_silenced)
      return "these triggers must fire for changes of the chain: " + names(unlisted)
             + ". If they may, " + consent;
    out_.grants.insert(rights_.replica_grant);
    note(bound, "the user cannot switch off the triggers " + names(unlisted)
                    + " yet. If they may fire instead, " + consent);
    return {};
  }

  // --- Mirrors

  void bind_all_fields(binding& bound) {
    const auto& declared = *bound.declared;
    for (const auto& field : declared.fields) {
      if (is_never_decrypted(declared, field, account_)) {
        note(bound,
             "the field " + field.name + " is encrypted for other nodes, so it is left out");
      } else if (is_always_hidden(declared, field, account_)) {
        note(bound, "the field " + field.name + " is hidden, so it is left out");
      } else if (const auto& added =
                     bound.fields.emplace_back(with_new_column(sql_, declared, field));
                 added.column.name != field.name) {
        note(bound, "the field " + field.name + " has the column " + added.column.name);
      }
    }
  }

  /// Returns the failed precondition.
  std::string plan_mirror(binding& bound) {
    const auto& name = bound.settings.local;
    const auto& sql_name = bound.table.sql_name;
    const bool is_ours = state_.contains(state_key::mirror + name),
               exists = !bound.table.columns.empty();
    if (exists && (!is_ours || !bound.table.has_mark || bound.table.is_foreign))
      return "this table exists, and a mirror would replace its rows; choose another name, or "
             "direction = \"both\"";
    for (const auto& key : out_.foreign_keys)
      if (key.parent_table == sql_name)
        return "the foreign key " + key.name
               + " refers to it, and a mirror loses rows without asking; drop that key";
    if (auto failed_precondition = check_triggers(bound); !failed_precondition.empty())
      return failed_precondition;
    if (!bound.receives && !is_ours) return unreadable(bound);
    if (!bound.receives) {
      out_.notes.push_back(name + " is empty: " + unreadable(bound));
      if (exists)
        out_.emptied.push_back(sql_.for_application("delete from " + sql_name)); // R1.3
      return {};
    }
    bind_all_fields(bound);
    if (key_columns(bound).size() != bound.declared->key.size())
      return "a field of its key is hidden";
    set_state(state_key::mirror + name, bound.settings.chain);
    const auto has_type = [&](const bound_field& shared) {
      const auto* present = bound.table.find(shared.column.name);
      return !shared.column.is_key
             || (present != nullptr && present->type == shared.column.type);
    };
    const bool keeps_key =
        bound.table.key == key_columns(bound) && std::ranges::all_of(bound.fields, has_type);
    for (const auto& shared : bound.fields)
      if (const auto* present = bound.table.find(shared.column.name);
          present != nullptr && present->is_in_view
          && (!keeps_key || present->type != shared.column.type)) {
        out_.emptied.push_back(sql_.for_application("delete from " + sql_name));
        return "a view keeps its column " + present->name
               + " from following the contract; drop the view, and create it again afterwards";
      }
    if (keeps_key) {
      plan_mirror_columns(sql_, bound, out_);
    } else {
      if (exists)
        out_.with_load.push_back(
            {"drop " + name + ", whose key has changed", {"drop table " + sql_name}});
      out_.with_load.push_back(create_table(sql_, bound));
    }
    plan_indexes(sql_, bound, out_);
    return {};
  }

  // --- Tables of the application

  column_fields recorded_columns(const binding& bound) const {
    return state_.below(state_key::column + bound.settings.local + ":");
  }

  /// A table that goes both ways is created if it is missing, and then gets the columns that
  /// the file lists.
  void plan_created_table(binding& bound) {
    const auto& name = bound.settings.local;
    for (const auto& field : bound.declared->fields)
      if (auto added = with_new_column(sql_, *bound.declared, field);
          is_listed(bound.settings.columns, added.column.name)
          && bound.table.find(added.column.name) == nullptr)
        bound.fields.push_back(std::move(added));
    set_state(state_key::created + name, bound.settings.chain);
    if (bound.table.columns.empty()) {
      out_.set_up.push_back(create_table(sql_, bound));
    } else {
      for (const auto& added : bound.fields) {
        out_.set_up.push_back({"add the column " + added.column.name + " to " + name,
                               {"alter table " + bound.table.sql_name + " add column "
                                + sql_.definition(added.column)}});
        bound.table.columns.push_back(added.column);
      }
    }
    bound.fields.clear();
  }

  /// R3.1. Errors: bad_config, not_found.
  result<std::vector<configs::field_rule>> rules_of(const binding& bound) {
    const auto& table = bound.settings;
    std::vector<configs::field_rule> rules;
    if (!table.map.empty()) {
      TALLYMESH_TRY(const auto map, configs::mapping::open(table.map));
      for (const auto& mapped : map.rules())
        rules.push_back(mapped.rule);
      return rules;
    }
    auto recorded = recorded_columns(bound);
    for (const auto& field : bound.declared->fields)
      if (const auto column = usable_name(field.name, bound.declared->fields);
          column != field.name)
        recorded.try_emplace(column, field.name);
    auto fields = names_in(bound.declared->fields);
    const auto shared = shared_columns(table.columns, fields, recorded);
    for (const auto& column : table.columns) {
      if (shared.contains(column))
        rules.push_back({.field = shared.at(column), .column = column});
      else if (recorded.contains(column))
        note(bound, "the column " + column
                        + " is not shared, because the contract has lost its field");
      else
        return make_error(errc::bad_config, "no field is named like the column " + column
                                                + "; move it to local_columns, or use a `map`");
    }
    for (const auto& rule : rules)
      std::erase(fields, rule.field);
    auto others = names_in(bound.table.columns);
    std::erase_if(others, [&](const auto& column) {
      return is_listed(table.columns, column) || is_listed(table.local_columns, column);
    });
    for (const auto& [column, field] : match_by_name(others, fields))
      out_.undecided[table.local].push_back(column);
    return rules;
  }

  std::string bind_rule(binding& bound, configs::field_rule rule) const {
    const auto& declared = *bound.declared;
    const auto* field = declared.find_field(rule.field);
    if (field == nullptr)
      return bound.settings.chain + " has no field " + rule.field
             + "; remove it from the mapping";
    bound_field shared{field, std::move(rule), {}};
    if (!shared.rule.column.empty()) {
      const auto similar = match_by_name(names_in(bound.table.columns), {shared.rule.column});
      // R3.1: a column that is lost is not replaced by a similar one.
      const auto recorded = recorded_columns(bound);
      const auto is_new = [&](const std::string& column) {
        return !recorded.contains(column)
               && std::ranges::count(recorded, field->name, &column_fields::value_type::second)
                      > 0;
      };
      if (similar.empty()
          || (similar.begin()->first != shared.rule.column
              && (bound.settings.map.empty() || is_new(similar.begin()->first))))
        return "there is no column " + shared.rule.column + "; correct the file or the mapping";
      shared.column = *bound.table.find(similar.begin()->first);
    }
    auto& column = shared.column;
    column.is_key = std::ranges::count(declared.key, field - declared.fields.data()) > 0;
    for (const auto& [former, meaning] : recorded_columns(bound))
      if (meaning == field->name) shared.former_columns.push_back(former);
    if (shared.rule.zone.empty()) shared.rule.zone = bound.settings.zone;
    const bool needs_zone = column.kind == column_kind::local_datetime
                            && field->kind == field_kind::datetime && shared.rule.zone.empty();
    if (needs_zone && !is_created(bound))
      return "the column " + column.name
             + " has no time zone; add one to its [[table]], such as zone = \"Asia/Shanghai\"";
    if (needs_zone) shared.rule.zone = "Z";
    if (auto failed_precondition = check_field(bound, shared); !failed_precondition.empty())
      return failed_precondition;
    bound.fields.push_back(std::move(shared));
    return {};
  }

  std::string check_field(const binding& bound, const bound_field& shared) const {
    const auto& [field, rule, column, former] = shared;
    const std::string leave_out = "; do not share it";
    if (!column.name.empty() && column.kind == column_kind::unsupported)
      return "the column " + column.name + " has the type " + column.type
             + ", which is not supported" + leave_out;
    const bool is_write_only = is_never_decrypted(*bound.declared, *field, account_);
    if (bound.receives && is_write_only)
      return "the field " + field->name + " is encrypted, and " + account_.node
             + " is no reader" + leave_out + ", or set direction = \"capture\"";
    if (bound.receives && field->is_encrypted && column.name.empty())
      return "the field " + field->name
             + " is encrypted, so a constant cannot select rows by it; correct the mapping";
    if (!is_write_only && is_always_hidden(*bound.declared, *field, account_)
        && (bound.receives || bound.settings.on_conflict != conflict_rule::local))
      return "the field " + field->name + " is hidden from " + chain_.self.account + leave_out;
    if (column.name.empty() || !(bound.receives || column.is_key)) return {};
    auto why = irreversibility(shared); // R3.2
    for (const auto& other : bound.fields)
      if (bound.receives && other.column.name == column.name) why = "it has two fields";
    if (why.empty()) return {};
    return "the mapping of the column " + column.name + " cannot be reversed, because " + why
           + (column.is_key ? "; correct it" : "; correct it, or set direction = \"capture\"");
  }

  std::string bind_columns(binding& bound) {
    if (bound.settings.map.empty() && bound.settings.columns.empty())
      return "the file shares no column; list them in `columns`, or name a `map` (see `tally "
             "map --help`)";
    auto rules = rules_of(bound);
    if (!rules) return rules.error().context;
    std::ranges::sort(*rules, {}, &configs::field_rule::field);
    for (const auto& rule : *rules)
      if (auto failed_precondition = bind_rule(bound, rule); !failed_precondition.empty())
        return failed_precondition;
    const auto shared = bound.shared_fields();
    for (const auto number : bound.declared->key)
      if (const auto& name = bound.declared->fields[number].name; !shared.contains(name))
        return "no column has the key field " + name
               + "; name one in `columns`, or in a `map` (see `tally map --help`)";
    const auto key = key_columns(bound);
    const auto is_within_key = [&](const auto& columns) {
      return std::ranges::all_of(columns, std::bind_front(is_listed, key));
    };
    if (std::ranges::none_of(bound.table.unique_keys, is_within_key)) // R6.4
      return "two rows could have the same key on the chain; create a unique index on ("
             + joined(key) + ")";

    std::vector<std::string> unbound;
    for (const auto& field : bound.declared->fields)
      if (!shared.contains(field.name))
        unbound.push_back(field.name + (field.optional ? "" : " (needed for new rows)"));
    const auto columns = names_in(bound.capture().columns);
    auto unshared = names_in(bound.table.columns);
    std::erase_if(unshared, std::bind_front(is_listed, columns));
    note(bound, "shared columns: " + joined(columns));
    if (!unshared.empty())
      note(bound, "columns that stay in the database: " + joined(unshared));
    if (!unbound.empty()) note(bound, "fields without a column: " + joined(unbound));
    return {};
  }

  std::string missing_right(const binding& bound) const {
    const auto account = account_.actor();
    if (!covered_in_part(bound.declared->storers, account))
      return chain_.self.account + " may not store in " + bound.settings.chain
             + "; see `tally account explain`";
    if (bound.settings.receives() && !bound.receives) return unreadable(bound);
    if (bound.settings.on_conflict != conflict_rule::local
        && !covered_in_part(bound.declared->readers, account))
      return unreadable(bound)
             + ". Without this right, old values cannot be checked: set on_conflict = "
               "\"local\"";
    return bound.receives ? rights_.failed_precondition : "";
  }

  std::string table_failed_precondition(const local_table& table,
                                        const std::vector<std::string>& allowed) const {
    if (!table.failed_precondition.empty()) return table.failed_precondition;
    if (const auto& functions = table.foreign_functions;
        !std::ranges::all_of(functions, std::bind_front(is_listed, allowed))) // R5.1
      return "it uses functions of another user, who could act as this account through them. "
             "If you trust that user, add this to its [[table]]: functions = ["
             + join(functions, text::json_quoted) + "]";
    for (const auto& key : out_.foreign_keys)
      if (!sql_.words.captures_cascades && key.child_table == table.sql_name
          && (key.on_delete != foreign_key::action::none || key.acts_on_update))
        return "its foreign key " + key.name
               + " changes rows without firing triggers; use RESTRICT instead of CASCADE or "
                 "SET NULL";
    return {};
  }

  bool is_created(const binding& bound) const {
    return created_.contains(bound.settings.local)
           || state_.contains(state_key::created + bound.settings.local);
  }
  bool is_loaded(const binding& bound) const {
    return state_.text(state_key::captured + bound.settings.local) == bound.settings.chain;
  }

  /// Returns the failed precondition.
  std::string plan_capture(binding& bound) {
    const auto& name = bound.settings.local;
    if (bound.declared == nullptr) return unreadable(bound);
    if (auto failed_precondition = missing_right(bound); !failed_precondition.empty())
      return failed_precondition;
    if (bound.table.columns.empty()) {
      if (!bound.receives || bound.settings.columns.empty() || is_loaded(bound))
        return "there is no such table";
      created_.insert(name);
    }
    if (const auto known = state_.text(state_key::table + name);
        !known.empty() && known != bound.table.sql_name)
      return "this name meant " + known + ", and now means " + bound.table.sql_name
             + "; rename one of them";
    if (auto failed_precondition =
            table_failed_precondition(bound.table, bound.settings.functions);
        !failed_precondition.empty())
      return failed_precondition;
    if (is_created(bound)) plan_created_table(bound);
    if (auto failed_precondition = bind_columns(bound); !failed_precondition.empty())
      return failed_precondition;
    if (auto failed_precondition = bound.receives ? check_triggers(bound) : "";
        !failed_precondition.empty())
      return failed_precondition;
    if (is_created(bound)) plan_indexes(sql_, bound, out_);

    set_state(state_key::table + name, bound.table.sql_name);

    for (const auto* shared : bound.columns())
      set_state(state_key::column + name + ":" + shared->column.name, shared->field->name);
    if (!bound.receives)
      set_state(state_key::receives + name, "");
    else if (!is_loaded(bound) || !state_.contains(state_key::receives + name))
      plan_first_snapshot(bound);
    auto source = bound.capture();
    source.is_atomic = file_.is_atomic;

    const auto needed = sql_.triggers(source);
    if (!std::ranges::is_permutation(needed.names, bound.table.triggers)) {
      if (!is_loaded(bound)) set_state(state_key::captured + name, "(loading)");
      out_.set_up.push_back({"create triggers on " + name,
                             sql_.replace_triggers(bound.table, needed),
                             sql_.trigger_grants(bound.table)});
    }
    return {};
  }

  void plan_first_snapshot(const binding& bound) {
    const auto& name = bound.settings.local;
    set_state(state_key::receives + name, std::to_string(head_));
    set_state(state_key::loaded_for, "");
    if (is_loaded(bound)) set_state(state_key::missed + name, std::to_string(head_));
  }

  /// Copies all new tables in one snapshot, which includes the changes captured before it.
  void plan_initial_load() {
    std::vector<const binding*> left;
    for (const auto& bound : out_.tables)
      if (bound.settings.sends() && !is_loaded(bound)) left.push_back(&bound);
    if (left.empty()) return;
    const auto names = join(left, [](const auto* bound) { return bound->settings.local; });
    const auto refers_to = [](const binding& child, const binding& parent) {
      return std::ranges::count(child.declared->references, parent.settings.chain,
                                &contracts::reference::table)
             > 0;
    };
    auto all = sql_.words.begin_load;
    for (const auto* bound : parents_first(left, refers_to)) {
      const auto local = sql_.text(bound->settings.local);
      all.push_back("insert into " + sql_.outbox
                    + " (local_table, target, action, status, arguments)\nselect " + local
                    + ", " + sql_.text(bound->settings.chain) + ", "
                    + constant(entry_action::load) + ", " + constant(entry_status::loading)
                    + ", " + bound->rows_as_json(sql_));
      all.push_back("delete from " + sql_.outbox + " where " + status_in(entry_status::pending)
                    + " and operation_id is null and local_table = " + local
                    + " and target = " + sql_.text(bound->settings.chain));
      all.push_back(local_.state_statement(state_key::captured + bound->settings.local,
                                           bound->settings.chain));
    }
    all.push_back("commit");
    out_.set_up.push_back({"put the rows of " + names + " into the outbox", all, {}, true});
  }

  result<void> plan_former_tables() {
    const auto is_now = [&](const std::string& name, bool sends) {
      return std::ranges::any_of(file_.tables, [&](const auto& table) {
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
    for (const auto* name : {&state_key::loaded_for, &state_key::height,
                             &state_key::local_height, &state_key::position})
      set_state(*name, "");
  }

  /// To check the constraints of a table, we read the tables that it is tied to (R2.4).
  void plan_grants() {
    const bool is_replica = out_.acts_as_replica || !out_.grants.empty();
    auto& for_keys = state_.is_set_up() ? out_.later_grants : out_.grants;
    for (const auto& bound : out_.tables) {
      out_.grants.insert(bound.receives ? bound.table.write_grant : bound.table.read_grant);
      if (!bound.receives || !bound.settings.sends()) continue;
      if (rights_.is_superuser && bound.table.is_foreign)
        note(bound, "its owner could run code as this superuser, by a default or a constraint; "
                    "use an ordinary user");
      for (const auto& key : out_.foreign_keys) {
        if (key.parent_table == bound.table.sql_name) for_keys.insert(key.read_child_grant);
        if (key.child_table != bound.table.sql_name || !(is_replica || key.is_deferrable))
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
    for (const auto& [table, columns] : out_.undecided)
      all += joined(columns);
    for (const auto& bound : out_.tables) {
      auto described = bound.contract->source.hex() + bound.settings.chain
                       + bound.settings.local + (bound.settings.keeps_history ? "+" : "");
      for (const auto& [field, rule, column, former] : bound.fields)
        described += joined({field->name, column.name, column.type, rule.constant, rule.zone});
      (bound.receives ? loaded : all) += described;
      if (!bound.receives || !bound.settings.sends()) continue;
      for (const auto& column : bound.table.columns)
        all += column.name
               + std::to_string(column.is_nullable + 2 * column.is_unique
                                + 4 * column.updates_itself);
      all += joined(names_in(bound.table.deferred_constraints))
             + (bound.fires_triggers ? "triggers" : "");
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
  std::uint64_t head_ = 0;
  session_rights rights_;

  std::set<std::string> created_; ///< by this plan

  plan out_;
};

} // namespace

const binding* plan::of_local(std::string_view local) const {
  const auto found = std::ranges::find(
      tables, local, [](const binding& bound) -> auto& { return bound.settings.local; });
  return found == tables.end() ? nullptr : &*found;
}

const binding* plan::receiver_of(std::string_view chain) const {
  const auto found = std::ranges::find_if(tables, [&](const binding& bound) {
    return bound.receives && bound.settings.chain == chain;
  });
  return found == tables.end() ? nullptr : &*found;
}

bool plan::is_loaded(const sync_state& state) const {
  return set_up.empty() && state.below(state_key::snapshot).empty()
         && (std::ranges::none_of(tables, &binding::receives)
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

std::vector<const binding*>
parents_first(std::vector<const binding*> tables,
              const std::function<bool(const binding&, const binding&)>& refers_to) {
  for (auto next = tables.begin(); next != tables.end(); ++next) {
    const auto free = std::find_if(next, tables.end(), [&](const binding* child) {
      return std::none_of(next, tables.end(), [&](const binding* parent) {
        return parent != child && refers_to(*child, *parent);
      });
    });
    if (free != tables.end()) std::rotate(next, free, free + 1); // or they refer to each other
  }
  return tables;
}

result<plan> make_plan(const settings& file, local_database& local, chain_view& chain) {
  TALLYMESH_CHECK(chain.refresh());
  TALLYMESH_TRY(auto state, local.state());
  const auto start_again = "start again with `tally sync remove " + file.path + " --mirrors`";
  if (state.is_set_up() && state.text(state_key::format) != service_format)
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
    for (const auto* field : in_declared_order(declared->fields))
      if (!is_never_decrypted(*declared, *field, account)
          && !is_always_hidden(*declared, *field, account))
        table.columns.push_back(usable_name(field->name, declared->fields));
  const auto matched = match_by_name(names_in(present.columns), names_in(declared->fields));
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
  const bool is_earlier_format = state.text(state_key::format) != service_format;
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
  if (is_earlier_format)
    steps.push_back({"drop tally_held", {"drop table if exists " + sql.table("tally_held")}});
  steps.push_back({{}, sql.words.clean_up});
  for (const auto& name : service_tables)
    steps.push_back({"drop " + name, {"drop table if exists " + sql.table(name)}});
  return steps;
}

result<std::string> script_of(const dialect& sql, const plan& planned) {
  for (const auto& bound : planned.tables)
    for (const auto& name : names_in(bound.table.columns))
      if (!sql.is_safe_in_script(name + bound.table.name)) // R5.1
        return make_error(errc::bad_config,
                          "the client of the database could misread the name "
                              + configs::in_quotes(name) + " of " + bound.table.name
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
