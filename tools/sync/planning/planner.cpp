#include "tools/sync/planning/planner.hpp"

#include "contracts/lua/loading/explain_access.hpp"
#include "tools/client/declaration.hpp"
#include "tools/sync/dialects/cascades.hpp"
#include "tools/sync/planning/created_tables.hpp"
#include "tools/sync/planning/formats.hpp"
#include "tools/sync/planning/plan_builder.hpp"

namespace tallymesh::tally::sync {

namespace {

using step_kind = set_up_step::kind;

// --- Our own tables

result<void> plan_service_tables(plan_builder& builder) {
  const auto& [catalog, chain, state, mappings, now_ms, new_secret] = builder.input;
  const auto& sql = builder.state_sql;

  TALLYMESH_TRY(auto tables, create_service_tables(sql, catalog.own_tables));
  // A new copy has exchanged no row yet, so the erasures and recoveries up to now do not
  // concern it. It records them as dealt with.
  append(tables, store_state(sql, {{state_key::chain, chain.self.chain},
                                   {state_key::instance, state.instance},
                                   {state_key::format, std::to_string(first_service_format)},
                                   {state_key::erased_through, std::to_string(chain.height)},
                                   {state_key::recoveries,
                                    std::to_string(chain.self.recoveries.size())}}));
  auto all = sql.script("prepare_database");
  append(all, sql.atomically(tables));
  const auto probes = sql.script("probe_for_new_table", {{"table", sql.table("tally_state")}});
  statements grants;
  for (const auto& name : service_tables)
    append(grants, sql.script("grant_for_new_table",
                              {{"table", catalog.own_tables.at(name).sql_name}}));
  builder.out.set_up.push_back(
      {step_kind::our_tables,
       "create "
           + (builder.file.has_state_file() ? builder.file.state_path().string()
                                            : joined(service_tables)),
       all, grants, probes});
  return {};
}

void plan_format_changes(plan_builder& builder) {
  auto format = first_service_format;
  for (const auto& change : service_format_changes()) {
    ++format;
    if (format <= builder.state.format) continue;
    if (change.since > builder.input.chain.self.mesh_version) return;
    auto all = change.make(builder.state_sql);
    append(all, store_state(builder.state_sql, {{state_key::format, std::to_string(format)}}));
    builder.out.set_up.push_back(
        {step_kind::our_tables,
         "convert the tables tally_* to format " + std::to_string(format),
         builder.state_sql.atomically(all)});
  }
}

// --- Tables that come and go

/// Leaves out the application's tables whose table the contract has dropped. A mirror of such a
/// table stays in the list, because it must be emptied (R1.3).
void select_tables(plan_builder& builder) {
  for (const auto& table : builder.file.tables) {
    const auto* declared = builder.input.chain.table(table.chain);
    if (declared == nullptr || !declared->is_dropped || table.is_mirror())
      builder.tables.push_back(table);
    else
      builder.out.notes.push_back(
          table.local
          + " keeps its rows and is no longer shared, because the contract has dropped "
          + table.chain);
  }
}

/// R8.7: a sequence that has generated only every n-th key cannot simply return to the
/// increment 1, because it could then generate keys that other writers have used. So the step
/// leaves the sequence as it is, and tells a person what to run.
set_up_step remove_triggers(const settings& file, const dialect& sql,
                            const catalog_snapshot& catalog, const std::string& name) {
  const auto& table = catalog.application_tables.at(name);
  set_up_step step{step_kind::replace_triggers, "remove the triggers of " + name,
                   sql.replace_triggers(table, {})};
  for (const auto& column : table.columns)
    if (!column.sequence.empty() && file.range.step > 1
        && column.generator.increment == file.range.step)
      step.description +=
          ", and leave its sequence with the increment " + std::to_string(file.range.step)
          + ". To change that, run: alter sequence " + column.sequence.text()
          + " increment by 1; select setval(" + sql.quoted(column.sequence.text()).text()
          + ", max(" + identifier(column.name).text() + ")) from " + table.sql_name.text();
  return step;
}

/// For the tables that the state knows, and that the file no longer has in the same role. Their
/// rows stay.
void plan_former_tables(plan_builder& builder) {
  for (const auto role : {table_role::application, table_role::mirror})
    for (const auto& name : builder.state.tables_with(role)) {
      const bool is_mirror = role == table_role::mirror;
      if (std::ranges::any_of(builder.tables, [&](const auto& table) {
            return table.local == name && table.is_mirror() == is_mirror;
          }))
        continue;
      auto& step = builder.out.set_up.emplace_back(
          !is_mirror && !builder.file.reads_log()
              ? remove_triggers(builder.file, builder.sql, builder.input.catalog, name)
              : set_up_step{step_kind::record,
                            is_mirror ? "leave " + name + " as it is; it is no longer a mirror"
                                      : "",
                            {}});
      append(step.sql, builder.change_table(name, table_events::left_file{}));
    }
}

void plan_end_of_receiving(plan_builder& builder) {
  using enum state_key;
  auto all = builder.sql.script("stop_receiving");
  append(all, store_state(builder.sql, {{loaded_for, ""},
                                        {history_for, ""},
                                        {height, ""},
                                        {local_height, ""},
                                        {position, ""}}));
  builder.out.set_up.push_back({step_kind::record, {}, std::move(all)});
}

void notice_new_tables(plan_builder& builder) {
  for (const auto& name : unlisted_tables(builder.file, builder.input.catalog.table_names))
    builder.note_schema_change(
        name, "the file has this table neither as a [[table]] nor in local_tables");
  for (const auto& name : builder.file.joined)
    if (const auto contract = builder.input.chain.contract_of(name))
      for (const auto* declared : unlisted_tables(builder.file, *contract, builder.account))
        builder.note_schema_change(local_name_of(*declared),
                                   "the contract " + name + " has this new table");
}

// --- References between tables (R7.2)

/// The fields of the columns on one `side` of the foreign key. Empty unless all these columns
/// are shared.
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

/// Sets `parents` and `identities` of each table, from the foreign keys of the database and the
/// references of the contract. Blocked tables count too, because a change must also wait if it
/// refers to a waiting row of such a table. A mirror is linked only to other mirrors.
void link_tables(plan& planned) {
  std::map<sql_fragment, table_binding*> by_sql_name;
  std::map<std::string, table_binding*> by_chain, mirrors;
  std::vector<table_binding*> all;
  for (auto* tables : {&planned.blocked, &planned.tables})
    for (auto& binding : *tables)
      if (binding.declared != nullptr) all.push_back(&binding);
  for (auto* binding : all)
    if (binding->settings.is_mirror())
      mirrors[binding->settings.chain] = binding;
    else
      by_sql_name[binding->table.sql_name] = by_chain[binding->settings.chain] = binding;
  for (const auto& key : planned.foreign_keys)
    if (by_sql_name.contains(key.child_table) && by_sql_name.contains(key.parent_table)) {
      auto &child = *by_sql_name.at(key.child_table),
           &parent = *by_sql_name.at(key.parent_table);
      add_link(child, fields_of(child, key, &foreign_key::part::child), parent,
               fields_of(parent, key, &foreign_key::part::parent));
    }
  for (auto* child : all)
    for (const auto& reference : child->declared->references) {
      const auto& parents = child->settings.is_mirror() ? mirrors : by_chain;
      if (!parents.contains(reference.table)) continue;
      std::vector<std::string> from;
      for (const auto number : reference.fields)
        from.push_back(child->declared->fields[number].name);
      auto& parent = *parents.at(reference.table);
      add_link(*child, std::move(from), parent, parent.rules.key);
    }
}

// --- The capture

/// The name of a trigger has a digest of its definition. So the triggers are up to date exactly
/// if the table has the expected names.
void plan_triggers(plan_builder& builder, const capture& source) {
  const auto& sql = builder.sql;
  const auto& binding = *builder.out.of_local(source.table.name);
  const auto& present = binding.table.triggers;
  const auto needed = sql.triggers(source);
  if (std::ranges::is_permutation(needed.names, present)) return;
  if (!builder.is_loaded(binding))
    builder.record(source.table.name, table_events::capture_began{});
  auto& step = builder.out.set_up.emplace_back(
      set_up_step{step_kind::replace_triggers, "create triggers on " + source.table.name,
                  sql.replace_triggers(binding.table, needed),
                  sql.script("grant_for_triggers", binding.arguments(sql)),
                  sql.script("probe_for_triggers", binding.arguments(sql))});
  if (!builder.is_loaded(binding)) {
    // R8.4: our tables are about to get rows of one more table. Whoever may not read that table
    // must lose the right to read ours before the triggers exist.
    const auto revokes = sql.limit_readers();
    step.sql.insert(step.sql.begin(), revokes.begin(), revokes.end());
  }
  // R7.6: the old triggers have captured cascades, perhaps along a foreign key that no longer
  // deletes. So the pending deletes of other tables pause.
  if (std::ranges::any_of(present,
                          [](const auto& name) { return name.ends_with("_before_delete"); })
      && !sql.traits.captures_cascades)
    step.sql.push_back(sql.fill("pause_cascaded_deletes", binding.arguments(sql)));
}

void plan_end_of_sending(plan_builder& builder, const std::string& table) {
  auto& step = builder.out.set_up.emplace_back(
      remove_triggers(builder.file, builder.sql, builder.input.catalog, table));
  append(step.sql, builder.change_table(table, table_events::sending_ended{}));
}

/// R7.6: where cascades fire no trigger, the triggers of a parent capture them. A blocked table
/// is not in the plan, so new triggers of its ancestors would miss the cascades in it. These
/// tables keep their present triggers. Returns their SQL names, with those of the blocked
/// tables.
std::set<sql_fragment> ancestors_of_blocked_tables(const plan& planned) {
  std::set<sql_fragment> ancestors;
  for (const auto& binding : planned.blocked)
    if (binding.settings.sends()) ancestors.insert(binding.table.sql_name);
  for (std::size_t earlier_size = 0; earlier_size < ancestors.size();) {
    earlier_size = ancestors.size();
    for (const auto& key : planned.foreign_keys)
      if (key.acts() && ancestors.contains(key.child_table)) ancestors.insert(key.parent_table);
  }
  return ancestors;
}

void plan_all_triggers(plan_builder& builder) {
  auto& tables = builder.out.tables;
  std::vector<capture> sources;
  for (const auto& binding : tables)
    if (binding.settings.sends())
      sources.push_back(binding.capture());
    else if (!binding.settings.is_mirror()
             && builder.state_of(binding).sending != sending_phase::none)
      plan_end_of_sending(builder, binding.settings.local);
  for (auto& source : sources) {
    source.is_atomic = builder.file.is_atomic;
    if (builder.sql.traits.captures_cascades) continue;
    source.others = sources;
    source.foreign_keys = builder.out.foreign_keys;
  }
  // R6.1: the triggers of a parent capture changes of its children. If they are replaced or
  // dropped, a child can have missed changes, so they become part of its fingerprint.
  std::map<std::string, std::string> triggers_of_parents;
  const auto with_unchanged_triggers = builder.sql.traits.captures_cascades
                                           ? std::set<sql_fragment>()
                                           : ancestors_of_blocked_tables(builder.out);
  for (const auto& source : sources) {
    for (const bool is_delete : {false, true})
      for (const auto& path : cascade_paths(source, is_delete))
        triggers_of_parents[path.reached->table.name] += joined(source.table.triggers);
    // A table without triggers has none to keep, and would capture nothing. So it gets them
    // even if it is an ancestor of a blocked table.
    if (source.table.triggers.empty()
        || !with_unchanged_triggers.contains(source.table.sql_name))
      plan_triggers(builder, source);
  }
  for (auto& binding : tables)
    binding.table.fingerprint += triggers_of_parents[binding.settings.local];
}

/// Each row gets an entry in the outbox.
statements queue_rows(const dialect& sql, const std::vector<const table_binding*>& tables) {
  if (sql.traits.loads_in_one_statement) {
    const auto rows = [&](const auto* binding) {
      return sql.fill("rows_to_load", binding->arguments(sql));
    };
    const auto names = [&](const auto* binding) {
      return sql.text_list(std::array{binding->settings.local, binding->settings.chain});
    };
    return sql.script("load_in_one_statement",
                      {{"rows_of_tables", join(tables, rows, "\n  union all ")},
                       {"targets", join(tables, names)}});
  }
  statements all;
  for (const auto* binding : tables) {
    const auto arguments = binding->arguments(sql, {{"order", load_order(sql, *binding)}});
    all.push_back(sql.fill("load_into_outbox", arguments));
    all.push_back(sql.fill("drop_loaded_changes", arguments));
  }
  return all;
}

/// Puts the present rows of all new tables into the outbox, parents first. They come from one
/// snapshot, so that their references agree. That snapshot includes the changes that the
/// triggers have captured before it, so these are not sent separately.
void plan_initial_load(plan_builder& builder) {
  const auto& sql = builder.sql;
  std::vector<const table_binding*> tables;
  for (const auto& binding : builder.out.tables)
    if (binding.settings.sends() && !builder.is_loaded(binding)) tables.push_back(&binding);
  if (tables.empty()) return;
  auto all = sql.traits.loads_in_one_statement ? sql.script("begin") : sql.script("begin_load");
  for (const auto* binding : tables) {
    const auto next = binding->rules.is_keyless ? sending_phase::matching : sending_phase::live;
    append(all, builder.change_table(binding->settings.local,
                                     table_events::load_queued{binding->settings.chain, next}));
  }
  append(all, queue_rows(sql, parents_first(tables)));
  all.push_back("commit");
  const auto names = join(tables, [](const auto* binding) { return binding->settings.local; });
  builder.out.set_up.push_back(
      {step_kind::read_rows, "begin the initial load of " + names, all});
}

/// R3.3: puts the present values of a column that has become shared into the outbox. It needs
/// no locks, because the changes around it have no condition on the field. `recorded`: the
/// column whose state has the backfill; it may have been renamed since.
void plan_backfill(plan_builder& builder, const table_binding& binding,
                   const std::string& recorded, const local_column& column) {
  const auto& sql = builder.sql;
  const auto& name = binding.settings.local;
  auto source = binding.capture();
  std::erase_if(source.columns,
                [&](const auto& other) { return !other.is_key && other.name != column.name; });
  // If this database has joined the contract, its migration has filled the new column with the
  // default. A backfill replaces no value of the chain, so if that default came first, it would
  // keep out the adopter's real value. So we do not send the default.
  const auto default_value = constant_default(column);
  // To leave out the default, the statement compares with `<>`. JSON, and the types that we
  // only pass on as text, may have no such comparison.
  const bool skips_default =
      default_value && is_listed(builder.file.joined, binding.contract->name)
      && column.kind != column_kind::other && !column.base_type.text().starts_with("json");
  const auto exception =
      skips_default ? sql.fill("is_not_default", {{"column", identifier(column.name)},
                                                  {"default", sql.text(*default_value)}})
                    : "";
  const auto arguments = binding.arguments(sql, {{"row", sql.row_json(source, "tally_row")},
                                                 {"exception", exception},
                                                 {"column", identifier(column.name)},
                                                 {"column_name", sql.text(recorded)}});
  set_up_step step{step_kind::read_rows, {}, sql.script("begin")};
  if (binding.rules.may_store) {
    step.description = "put the values of " + name + "." + column.name + " into the outbox";
    append(step.sql, sql.script("backfill_column", arguments));
  }
  append(step.sql, builder.change_table(name, table_events::backfill_queued{recorded}));
  append(step.sql, {sql.fill("note_last_backfilled", arguments), "commit"});
  builder.out.set_up.push_back(std::move(step));
}

void plan_backfills(plan_builder& builder) {
  for (const auto& binding : builder.out.tables)
    for (const auto& [name, field] :
         recorded_columns(builder.state_of(binding), *binding.declared))
      if (binding.settings.sends() && binding.backfills.contains(field)
          && builder.state_of(binding).columns.at(name).backfill == backfill_phase::pending)
        plan_backfill(builder, binding, name, binding.column_of(field)->column);
}

// --- Rights and versions

/// To check the constraints of a table, we read the tables that it is tied to (R2.4). Before
/// the set-up, these rights are required. Afterwards, a new foreign key must not stop the whole
/// database, so they go into `later_grants`.
void plan_grants(plan_builder& builder) {
  auto& planned = builder.out;
  const auto& rights = builder.input.catalog.rights;
  // The grants so far can include the one that lets us act as a replica (see `check_triggers`
  // in table_plans.cpp). So we already ask for the rights that a replica needs.
  const bool is_replica = planned.acts_as_replica || !planned.grants.empty();
  auto& for_keys = builder.state.is_set_up() ? planned.later_grants : planned.grants;
  for (const auto& binding : planned.tables) {
    planned.grants.insert(binding.is_written() ? binding.table.write_grant
                                               : binding.table.read_grant);
    if (!binding.is_written() || binding.settings.is_mirror()) continue;
    if (rights.is_superuser && binding.table.is_foreign)
      builder.note(binding,
                   "its owner could run code as this superuser, by a default or a constraint; "
                   "use an ordinary user");
    for (const auto& key : planned.foreign_keys) {
      // For a parent, we look for the rows that a write would orphan (R2.5). For a child, we
      // look for its parent row, but only if the database does not check the key at once. A
      // replica must also lock that row.
      if (key.parent_table == binding.table.sql_name) for_keys.insert(key.read_child_grant);
      if (key.child_table != binding.table.sql_name || !(is_replica || key.is_deferrable))
        continue;
      for_keys.insert(
          {key.read_child_grant, is_replica ? key.lock_parent_grant : key.read_parent_grant});
    }
  }
  // The statement for a right that we have already is empty.
  planned.grants.erase("");
  for_keys.erase("");
  for (const auto& grant : planned.later_grants)
    planned.notes.push_back("some changes of the chain wait until an administrator runs: "
                            + grant.text());
  if (!rights.limitation.empty()
      && !std::ranges::all_of(builder.file.tables, &table_settings::is_mirror))
    planned.notes.push_back(rights.limitation);
}

/// Partners normally get each of our transactions whole. If they can see parts of one, the plan
/// says so in a note, with the cause.
void plan_transactions(plan_builder& builder) {
  auto& planned = builder.out;
  planned.is_atomic = builder.file.is_atomic;
  const auto& grant = builder.input.catalog.rights.transactions_grant;
  std::vector<std::string> names;
  for (const auto& table : builder.file.tables)
    if (table.sends()) names.push_back(table.local);
  if (names.empty() || builder.file.reads_log() || (planned.is_atomic && grant.empty())) return;
  planned.without_transactions =
      "partners can see parts of a transaction in " + join(names, std::identity())
      + (planned.is_atomic
             ? ": they go statement by statement, until an administrator runs: " + grant.text()
             : ": they go row by row, because the file has atomic = false");
  planned.notes.push_back(planned.without_transactions);
}

/// All of the declaration that decides which rows and values an account gets.
std::string readable_part(const contracts::table& declared) {
  const auto grantees = [](const std::vector<contracts::grantee>& list) {
    return join(list, [](const contracts::grantee& grantee) {
      const auto pair = [](const auto& owner) { return owner.first + "=" + owner.second; };
      return contracts::text_of(grantee)
             + (grantee.parties ? join(*grantee.parties, pair) : "");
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

/// D3: reports the scopes that the account lacks to acknowledge deliveries. The rows arrive
/// without them, so the problems name no table, and block none.
void check_acknowledging(plan& planned) {
  std::set<std::string> causes;
  for (const auto& binding : planned.tables) {
    if (!binding.receives) continue;
    for (const auto& scope : scopes_to_acknowledge(*binding.declared, binding.account))
      if (const auto allowed = binding.account.require(scope.kind, binding.contract->name);
          !allowed)
        causes.insert(allowed.error().context);
  }
  for (const auto& cause : causes)
    planned.problems.push_back({problem::kind::missing_right, advice::unacknowledged_deliveries,
                                "deliveries are not acknowledged, because " + cause});
}

/// Sets three kinds of digests. Whatever is missing from one can change unnoticed.
/// - A table's `load_version` covers what decides its rows and values: the account, its rights,
///   the fields and their columns.
/// - The plan's `load_version` covers those of all tables that receive.
/// - The plan's `version` also covers what a running process relies on, but needs no load.
void set_versions(plan& planned, const client::session& session) {
  // A load does not refill the mirrors while they have lost rows (R4.5). A person can give
  // these rows up during such a load, and the mirrors then need another one. So the two loads
  // must have different versions.
  const auto account = account_identity(session) + (planned.keeps_lost_rows ? " lost" : "");
  auto loaded = account + join(planned.emptied, &sql_fragment::text);
  auto all = planned.why_incomplete({}) + (planned.acts_as_replica ? "replica" : "")
             + std::to_string(session.recoveries.size());
  all +=
      planned.log.version + planned.log.applier_mark
      + join(planned.log.tables, [](const auto& table) { return std::to_string(table.first); });
  all += join(planned.enabled_triggers, &application_trigger::definition);
  for (auto& binding : planned.tables) {
    auto described = account + readable_part(*binding.declared) + binding.settings.chain
                     + binding.settings.local + (binding.settings.keeps_history ? "+" : "")
                     + joined(binding.own_values);
    for (const auto& [field, rule, column, former] : binding.fields)
      described +=
          joined({field->name, column.name, column.type.text(), rule.constant, rule.zone});
    binding.load_version = derived_name(described);
    // `loaded` becomes the plan's `load_version`, so only a table that receives goes into it.
    // The others go into `all`, which changes only the plan's `version`.
    (binding.receives ? loaded : all) += binding.load_version;
    all += binding.contract->source.hex() + (binding.range ? "serial" : "")
           + (binding.rules.has_deferred_key ? "deferred" : "")
           + (binding.rules.has_declared_key ? "declared" : "")
           + (binding.table.hides_truncate ? "watched" : "")
           + (binding.can_expose_columns() ? binding.table.definition : "");
    if (!binding.is_written() || binding.settings.is_mirror()) continue;
    for (const auto& column : binding.table.columns)
      all += column.name + (column.is_nullable ? " nullable" : "")
             + (column.is_unique ? " unique" : "") + (column.updates_itself ? " updated" : "")
             + (column.is_always_numbered ? " numbered" : "") + ",";
    all += joined(names_in(binding.table.deferred_constraints))
           + (binding.fires_triggers ? "triggers" : "");
  }
  planned.load_version = derived_name(loaded);
  planned.version = derived_name(loaded + all + joined(names_in(planned.foreign_keys)));
}

} // namespace

contract_ptr chain_snapshot::contract_of(const std::string& target) const {
  const auto found = contracts.find(target.substr(0, target.find('.')));
  return found == contracts.end() ? nullptr : found->second;
}

const contracts::table* chain_snapshot::table(const std::string& target) const {
  const auto contract = contract_of(target);
  const auto name = table_name::from_text(target);
  return contract && name ? contract->find_table(name->table) : nullptr;
}

std::string account_identity(const client::session& self) {
  return joined({self.chain, self.account, self.tier, self.admin ? "admin" : "",
                 joined(self.roles), joined(self.scopes)});
}

result<plan> make_plan(const settings& file, const dialect& sql, const plan_input& input) {
  const auto& state = input.state;
  if (state.is_set_up() && state.chain != input.chain.self.chain)
    return advised_error(errc::bad_config, advice::other_mesh,
                         "this database was synchronised with another mesh; correct [mesh] in "
                             + file.path + ", or start again with `tally sync remove "
                             + file.path + " --mirrors`");
  static const auto file_sql = sqlite_dialect();
  plan_builder builder{file, sql, file.has_state_file() ? *file_sql : sql, input,
                       client::principal_of(input.chain.self)};
  auto& planned = builder.out;
  planned.height = input.chain.height;
  planned.log.has_state_file = file.has_state_file();
  planned.foreign_keys = input.catalog.foreign_keys;
  planned.acts_as_replica = input.catalog.rights.may_act_as_replica;
  if (!state.is_set_up()) {
    TALLYMESH_CHECK(plan_service_tables(builder));
  }
  plan_format_changes(builder);
  select_tables(builder);
  plan_former_tables(builder);
  for (const auto& table : builder.tables)
    plan_table(builder, table);
  if (planned.receivers.empty() && !state.position.empty()) plan_end_of_receiving(builder);
  link_tables(planned);
  const auto sends = [](const table_binding& binding) { return binding.settings.sends(); };
  planned.can_send = std::ranges::none_of(planned.blocked, sends)
                     || std::ranges::any_of(planned.tables, sends);
  if (file.reads_kafka()) {
    plan_topics(builder);
  } else if (file.reads_log()) {
    plan_log(builder);
  } else {
    plan_all_triggers(builder);
    plan_initial_load(builder);
    plan_backfills(builder);
  }
  // A table becomes writable only after its capture is set up, which must see the first write.
  append(planned.set_up, plan_write_guards(sql, input.catalog, builder.tables));
  plan_grants(builder);
  plan_transactions(builder);
  planned.untested_server = input.catalog.rights.untested_server;
  if (!planned.untested_server.empty()) planned.notes.push_back(planned.untested_server);
  notice_new_tables(builder);
  if (file.acknowledges_deliveries) check_acknowledging(planned);
  planned.keeps_lost_rows = state.keeps_lost_rows;
  set_versions(planned, input.chain.self);
  // This step has no SQL, because each load runs `emptied` by itself. The step describes that
  // to a person, and makes the load happen even if no table receives any more.
  if (!planned.emptied.empty() && state.loaded_for != planned.load_version)
    planned.with_load.push_back(
        {step_kind::alter_table, "empty the mirrors that cannot follow the chain", {}});
  // MySQL commits each of these steps, so a load that was interrupted must not count as done.
  if (!planned.with_load.empty()) builder.require_load();
  return std::move(planned);
}

std::vector<set_up_step> plan_write_guards(const dialect& sql, const catalog_snapshot& catalog,
                                           std::span<const table_settings> tables) {
  std::vector<set_up_step> steps;
  for (const auto& [name, table] : catalog.application_tables) {
    const auto listed = std::ranges::find(tables, name, &table_settings::local);
    const bool is_needed = listed != tables.end() && listed->is_read_only;
    const auto guard = write_guard_name(name);
    bool is_complete = true;
    for (const auto* event : {"_insert", "_update", "_delete"})
      is_complete = is_complete && is_listed(table.write_guards, guard + event);
    const bool is_up_to_date = is_needed ? is_complete : table.write_guards.empty();
    // A table without columns does not exist.
    if (table.columns.empty() || is_up_to_date) continue;
    const sql_arguments arguments{{"guard", bare_identifier(guard)},
                                  {"function", sql.table(guard)},
                                  {"table", table.sql_name}};
    auto all = sql.script("drop_write_guard", arguments);
    if (is_needed) append(all, sql.script("create_write_guard", arguments));
    steps.push_back({step_kind::replace_triggers,
                     "make " + name + (is_needed ? " read-only" : " writable"),
                     sql.atomically(all), sql.script("grant_for_triggers", arguments)});
  }
  return steps;
}

std::vector<set_up_step> plan_removal(const settings& file, const dialect& sql,
                                      const sync_state& state, const catalog_snapshot& catalog,
                                      bool with_mirrors) {
  std::vector<set_up_step> steps;
  if (!state.is_set_up()) return steps; // tables with our names can be the application's
  const auto drop = [&](const std::string& name, const sql_fragment& sql_name) {
    steps.push_back({step_kind::drop_tables, "drop " + name,
                     sql.script("drop_table", {{"table", sql_name}})});
  };
  for (const auto& name : state.tables_with(table_role::application))
    if (state.table(name).sending != sending_phase::none && !file.reads_log())
      steps.push_back(remove_triggers(file, sql, catalog, name));
  for (const auto& [name, table] : state.tables)
    if (table.is_created)
      steps.push_back(
          {step_kind::record, "leave " + name + ", which was created for the application", {}});
  if (sql.traits.product == database::product::sqlite)
    steps.push_back(
        {step_kind::record,
         "leave the file in WAL mode. To change that, run: pragma journal_mode = delete",
         {}});
  for (const auto& name : state.tables_with(table_role::mirror)) {
    const auto& table = catalog.own_tables.at(name);
    if (!with_mirrors || table.columns.empty()) continue;
    if (table.has_mark)
      drop(name, table.sql_name);
    else
      steps.push_back(
          {step_kind::record, "leave " + name + ", which may belong to the application", {}});
  }
  // Our tables go together, because the command cannot be repeated with only some of them.
  auto all = sql.script("clean_up_database");
  append(all, sql.script("drop_service_tables"));
  steps.push_back(
      {step_kind::drop_tables, "drop " + joined(service_tables), sql.atomically(all)});
  return steps;
}

} // namespace tallymesh::tally::sync
