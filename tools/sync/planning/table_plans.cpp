// What one table of the file needs: a mirror, or a table of the application.
#include "contracts/rows/digests.hpp"
#include "tools/sync/planning/created_tables.hpp"
#include "tools/sync/planning/plan_builder.hpp"

namespace tallymesh::tally::sync {

namespace {

/// Checks one table, and stops at its first problem. A table without one goes into
/// plan::tables, except for a mirror that the account may no longer read, which is only
/// emptied. Otherwise the problem goes into plan::problems, and a table of the application into
/// plan::blocked. Steps and grants that were planned before the problem was found stay.
class table_planner {
public:
  table_planner(plan_builder& builder, const table_settings& table)
      : builder_(builder), out_(builder.out), sql_(builder.sql), name_(table.local),
        catalog_(builder.input.catalog), binding_{table} {
    binding_.account = builder.account;
    binding_.contract = builder.input.chain.contract_of(table.chain);
    binding_.declared = builder.input.chain.table(table.chain);
    binding_.table =
        (table.is_mirror() ? catalog_.own_tables : catalog_.application_tables).at(name_);
    binding_.receives = table.receives() && binding_.declared != nullptr
                        && may_read_some(*binding_.declared, builder.account);
    binding_.sends_by_log = table.sends() && builder.file.reads_log();
    if (binding_.sends_by_log && binding_.declared != nullptr)
      binding_.own_values = owned_values(*binding_.declared, builder.account.party);
  }

  void run() {
    const auto& table = binding_.settings;
    if (table.receives()) out_.receivers.insert(table.chain);
    const auto earlier_steps = out_.with_load.size();
    auto failure = table.is_mirror() ? plan_mirror() : plan_application_table();
    if (!failure && binding_.needs_decrypting())
      failure = check_scope(contracts::permission::decrypt);
    if (failure) return block(std::move(*failure));
    // A table that does not receive misses changes, and a mirror that is altered loses values.
    // Either must be loaded before it follows the chain again.
    if (!binding_.receives || out_.with_load.size() > earlier_steps)
      builder_.record(name_, table_events::invalidated{});
    if (binding_.receives && state().receiving == receiving_phase::none)
      builder_.require_load();
    // Only a mirror that the account may no longer read has no fields here.
    if (binding_.fields.empty()) return;
    set_rules();
    out_.tables.push_back(std::move(binding_));
  }

private:
  using enum problem::kind;

  const table_state& state() const { return builder_.state_of(binding_); }
  /// Whether its initial load has been queued. For a table that only receives: whether it has
  /// begun to follow this table of the chain.
  bool was_loaded() const {
    return binding_.settings.sends()
               ? builder_.is_loaded(binding_)
               : state().receives_from && state().chain == binding_.settings.chain;
  }
  const std::string& account_name() const { return builder_.input.chain.self.account; }
  void note(const std::string& text) { builder_.note(binding_, text); }

  void register_as(table_role role) {
    builder_.record(name_, table_events::registered{
                               role, binding_.settings.chain, binding_.table.sql_name.text(),
                               builder_.input.now_ms, binding_.settings.sends()});
  }

  /// R2.9: blocks the table. If it has followed the chain until now, it goes on receiving: its
  /// changes wait in the inbox, which needs only keys and names of fields. A mirror, a table
  /// with a mapping, and one that is still being loaded miss the changes instead. They are
  /// loaded or catch up afterwards (R1.5).
  void block(problem failure) {
    const auto& table = binding_.settings;
    binding_.receives = binding_.receives && !table.is_mirror() && table.map.empty()
                        && was_loaded() && state().receiving == receiving_phase::live;
    if (!binding_.receives)
      builder_.record(name_, table_events::blocked{builder_.state.local_height.value_or(0)});
    failure.table = name_;
    out_.problems.push_back(std::move(failure));
    if (table.is_mirror()) return;
    // No real fingerprint equals "blocked". So the table seems changed when it goes on, and is
    // unverified until a comparison.
    if (!state().verified.fingerprint.empty()) // R6.1
      builder_.record(name_, table_events::catalog_seen{"blocked"});
    binding_.is_blocked = true;
    binding_.fields.clear();
    binding_.rules.chain = table.chain;
    if (binding_.declared != nullptr) {
      bind_recorded_columns();
      set_rules();
    }
    out_.blocked.push_back(std::move(binding_));
  }

  /// The catalog of a blocked table cannot be trusted, but its entries and keys must still be
  /// decoded. So it gets the columns that the state has recorded.
  void bind_recorded_columns() {
    const auto& declared = *binding_.declared;
    for (const auto& [name, field_name] : recorded_columns(state(), declared)) {
      const auto* field = declared.find_field(field_name);
      if (field == nullptr || !is_listed(binding_.settings.columns, name)
          || binding_.column_of(field_name) != nullptr)
        continue;
      auto shared = with_new_column(sql_, declared, *field);
      if (const auto* present = binding_.table.find(name)) shared.column.kind = present->kind;
      shared.column.name = shared.rule.column = name;
      // The fields of a table are in a vector that is sorted by name, so their addresses have
      // this order too.
      const auto position =
          std::ranges::upper_bound(binding_.fields, field, {}, &field_binding::field);
      binding_.fields.insert(position, std::move(shared));
    }
  }

  problem unreadable() const {
    const auto& chain = binding_.settings.chain;
    if (binding_.declared == nullptr)
      return {missing_table, advice::no_chain_table,
              "the mesh has no table " + chain + "; `tally tables` lists them"};
    if (const auto allowed = builder_.account.require(contracts::permission::read,
                                                      binding_.declared->contract_name());
        !allowed)
      return {missing_right, advice::missing_scope, allowed.error().context};
    return {missing_right, advice::may_not_read,
            account_name() + " may not read " + chain + "; see `tally account explain`"};
  }

  /// R7.10: whether only the file says that the key is unique, and no index enforces it.
  bool has_declared_key() const {
    return !binding_.settings.key.empty() && !is_keyless(*binding_.declared)
           && !binding_.table.is_unique_by(key_columns(binding_));
  }

  /// R6.5: whether two rows can have the same key in the middle of a transaction.
  bool has_deferred_key() const {
    if (has_declared_key()) return true;
    const auto is_in_key = std::bind_front(is_listed, key_columns(binding_));
    const auto is_immediate_key = [&](const local_index& index) {
      return index.is_unique && std::ranges::all_of(index.columns, is_in_key);
    };
    return !binding_.table.deferred_constraints.empty()
           && std::ranges::none_of(binding_.table.all_indexes, is_immediate_key);
  }

  /// Sets what the machines must know about the table.
  void set_rules() {
    const auto& declared = *binding_.declared;
    const auto actor = builder_.account.actor();
    auto& rules = binding_.rules;
    rules = {.chain = declared.full_name,
             .on_conflict = binding_.settings.on_conflict,
             .receives = binding_.receives,
             .may_read = covered_in_part(declared.readers, actor),
             .has_constraints = !declared.references.empty() || !declared.unique.empty(),
             .may_store = binding_.settings.sends() && covered_in_part(declared.storers, actor),
             .is_keyless = !binding_.settings.is_mirror() && is_keyless(declared),
             .retires = declared.retire.has_value(),
             .has_deferred_key = has_deferred_key(),
             .is_cleaned = declared.sql.is_cleaned,
             .has_declared_key = has_declared_key()};
    for (const auto number : declared.key)
      rules.key.push_back(declared.fields[number].name);
    // The chain refuses an addition by an account that may not read the field. Such an account
    // sends counters like other fields.
    for (const auto number : declared.counters)
      if (rules.may_read) rules.counters.insert(declared.fields[number].name);
    binding_.instance = builder_.state.instance;
    binding_.recorded_fields = recorded_columns(state(), declared);
    const auto shared = binding_.shared_fields(),
               opaque = opaque_fields(declared, builder_.account, {});
    for (const auto& field : declared.fields) {
      if (has_digest(field)) rules.with_digest.insert(field.name);
      if (field.is_encrypted) rules.encrypted.insert(field.name);
      if (!shared.contains(field.name))
        rules.unmapped.insert(field.name);
      else if (opaque.contains(field.name))
        note("in rows where " + account_name() + " cannot read the field " + field.name
             + ", it is " + (binding_.receives ? "not received, and " : "")
             + "neither verified nor checked for conflicts");
    }
  }

  // --- Triggers of the application (R2.1)

  first_problem check_firing(const application_trigger& trigger) const {
    const auto subject = "its trigger " + trigger.name + " ";
    if (const auto& why = trigger.failed_precondition)
      return problem{unsafe_trigger, why->code, subject + why->text};
    for (const auto* shared : binding_.columns())
      if (is_listed(trigger.overwritten, shared->column.name))
        return problem{
            overwritten_column, advice::trigger_sets_column,
            subject + "sets the column " + shared->column.name
                + " in each update, so the value of the chain could not stay; move the column "
                  "to local_columns"};
    return {};
  }

  /// R2.1: a trigger of the application has done its work at the writer, so firing it again for
  /// a change of the chain can do that work twice. Each trigger is either *silent*, because our
  /// session switches it off, or it fires, and then the file must list it. If a grant would
  /// silence all unlisted ones, we ask for that instead of reporting a problem.
  first_problem check_triggers() {
    const auto& rights = catalog_.rights;
    std::set<std::string> silent, firing, unlisted;
    bool can_be_silenced = !rights.replica_grant.empty();
    for (const auto& trigger : binding_.table.application_triggers) {
      // A trigger has a `definition` only where we can switch it on for our own session. We do
      // that for those that the file lists.
      const bool is_allowed = is_listed(binding_.settings.triggers, trigger.name),
                 is_enabled = is_allowed && !trigger.definition.empty();
      if (!trigger.fires_on_replica && rights.may_act_as_replica && !is_enabled) {
        silent.insert(trigger.name);
        continue;
      }
      if (auto failure = check_firing(trigger)) return failure;
      firing.insert(trigger.name);
      if (is_enabled) out_.enabled_triggers.push_back(trigger);
      if (is_allowed) continue;
      unlisted.insert(trigger.name);
      can_be_silenced = can_be_silenced && !trigger.fires_on_replica;
    }
    const auto names = [](const auto& triggers) { return join(triggers, std::identity()); };
    binding_.fires_triggers = !firing.empty();
    if (!silent.empty())
      note("these triggers do not fire for changes of the chain: " + names(silent));
    const bool needs_grant = !rights.may_act_as_replica && !rights.replica_grant.empty();
    if (builder_.file.reads_log() && !firing.empty()) // L9
      return problem{
          log_unusable, needs_grant ? advice::triggers_need_grant : advice::replica_triggers,
          "these triggers would fire for changes of the chain, and the log cannot "
          "take back what they do: "
              + names(firing)
              + (!needs_grant ? ". Enable them without ALWAYS or REPLICA, or use triggers "
                                "for the capture"
                              : ". An administrator can switch them off for us: "
                                    + rights.replica_grant.text())};
    if (unlisted.empty()) {
      if (!firing.empty())
        note("these triggers fire for changes of the chain: " + names(firing));
      return {};
    }
    out_.unlisted_triggers[name_].assign(firing.begin(), firing.end());
    const auto consent = "triggers = [" + join(firing, text::json_quoted) + "]";
    if (!can_be_silenced)
      return problem{unlisted_triggers, advice::unlisted_triggers,
                     "these triggers must fire for changes of the chain: " + names(unlisted)
                         + ". If they may, ",
                     consent};
    out_.grants.insert(rights.replica_grant);
    note("the user cannot switch off the triggers " + names(unlisted)
         + " yet. If they may fire instead, add this to its [[table]]: " + consent);
    return {};
  }

  // --- A mirror

  /// R1.3: a mirror must not keep rows that it can no longer follow, or that the account may no
  /// longer read.
  void empty_mirror() {
    append(out_.emptied, sql_.for_application(sql_.script(
                             "delete_all_rows", {{"table", binding_.table.sql_name}})));
  }

  void bind_all_fields() {
    const auto& declared = *binding_.declared;
    for (const auto& field : declared.fields) {
      if (is_never_decrypted(declared, field, builder_.account)) {
        note("the field " + field.name + " is encrypted for other nodes, so it is left out");
      } else if (is_always_hidden(declared, field, builder_.account)) {
        note("the field " + field.name + " is hidden, so it is left out");
      } else {
        const auto& added =
            binding_.fields.emplace_back(with_new_column(sql_, declared, field));
        if (added.column.name != field.name)
          note("the field " + field.name + " has the column " + added.column.name);
      }
    }
  }

  first_problem plan_mirror() {
    const auto& table = binding_.table;
    const bool is_ours = state().role == table_role::mirror, exists = !table.columns.empty();
    if (exists && (!is_ours || !table.has_mark || table.is_foreign))
      return problem{foreign_table, advice::mirror_name_taken,
                     "this table exists, and a mirror would replace its rows; "
                     "choose another name, or direction = \"both\""};
    for (const auto& reference : catalog_.foreign_keys)
      if (reference.parent_table == table.sql_name)
        return problem{
            dependent_object, advice::mirror_is_referenced,
            "the foreign key " + reference.name
                + " refers to it, and a mirror loses rows without asking; drop that key"};
    if (auto failure = check_triggers()) return failure;
    if (!binding_.receives && !is_ours) return unreadable();
    if (!binding_.receives) {
      out_.notes.push_back(name_ + " is empty: " + unreadable().cause);
      if (exists) empty_mirror();
      return {};
    }
    bind_all_fields();
    if (key_columns(binding_).size() != binding_.declared->key.size())
      return problem{key, advice::hidden_key, "a field of its key is hidden"};
    register_as(table_role::mirror);
    return plan_mirror_definition();
  }

  first_problem plan_mirror_definition() {
    const auto& table = binding_.table;
    const auto keeps_type = [&](const field_binding& shared) {
      const auto* present = table.find(shared.column.name);
      return present != nullptr && present->type == shared.column.type;
    };
    const bool keeps_key =
        table.key == key_columns(binding_)
        && std::ranges::all_of(binding_.fields, [&](const field_binding& shared) {
             return !shared.column.is_key || keeps_type(shared);
           });
    for (const auto& shared : binding_.fields)
      if (const auto* present = table.find(shared.column.name);
          present != nullptr && present->is_in_view && !(keeps_key && keeps_type(shared))) {
        empty_mirror();
        return problem{dependent_object, advice::mirror_in_view,
                       "a view keeps its column " + present->name
                           + " from following the contract; drop the view, "
                             "and create it again afterwards"};
      }
    if (keeps_key) {
      plan_mirror_columns(sql_, binding_, out_);
    } else {
      if (!table.columns.empty())
        out_.with_load.push_back({set_up_step::kind::drop_tables,
                                  "drop " + name_ + ", whose key has changed",
                                  sql_.script("drop_table", {{"table", table.sql_name}})});
      out_.with_load.push_back(create_table(sql_, binding_));
    }
    plan_indexes(sql_, binding_, out_);
    return {};
  }

  // --- A table of the application

  first_problem plan_application_table() {
    const bool exists = !binding_.table.columns.empty();
    if (binding_.declared == nullptr) return unreadable();
    if (auto failure = check_rights()) return failure;
    // We create a missing table only if the chain can fill it, and the file lists its columns.
    // A table that was loaded before is not created again.
    if (!exists && (!binding_.receives || binding_.settings.columns.empty() || was_loaded()))
      return problem{missing_table, advice::no_local_table,
                     builder_.file.kafka
                         ? "Kafka has no event in " + builder_.file.kafka->topic_of(name_)
                         : "there is no such table"};
    if (auto failure = check_table()) return failure;
    if (auto failure = check_columns()) return failure;
    if (auto failure = !exists || state().is_created ? plan_created_table() : std::nullopt)
      return failure;
    if (auto failure = bind_columns(builder_, binding_, exists)) return failure;
    for (const auto* shared : binding_.columns())
      if (const auto& why = shared->column.failed_precondition)
        return problem{type, why->code,
                       "its column " + shared->column.name + " " + why->text
                           + ". Or do not share it"};
    if (auto failure = binding_.is_written() ? check_triggers() : std::nullopt) return failure;
    if (binding_.sends_by_log && has_declared_key()) // R7.10
      return problem{log_unusable, advice::unenforced_key,
                     "no index enforces its key, and only triggers let us find "
                     "two rows with the same one"};
    if (auto failure = binding_.sends_by_log ? check_for_log(builder_, binding_) : std::nullopt)
      return failure;
    if (auto failure = builder_.file.has_state_file() ? std::nullopt : plan_serials())
      return failure;
    if (state().is_created) plan_indexes(sql_, binding_, out_);
    // The next two calls change the state on which `was_loaded` depends.
    const bool was_loaded_before = was_loaded();
    record_receiving();
    register_as(table_role::application);
    record_columns(was_loaded_before);
    // R3.1: from its load on, the values must confirm a new definition.
    if (binding_.can_expose_columns() && !was_loaded_before)
      builder_.record(name_, table_events::definition_recorded{binding_.table.definition});
    return {};
  }

  first_problem check_scope(contracts::permission needed) const {
    const auto allowed = builder_.account.require(needed, binding_.declared->contract_name());
    return allowed ? first_problem()
                   : problem{missing_right, advice::missing_scope, allowed.error().context};
  }

  first_problem check_rights() {
    const auto& declared = *binding_.declared;
    const auto actor = builder_.account.actor();
    const bool writes = binding_.settings.sends() && covered_in_part(declared.storers, actor);
    if (auto failure =
            check_scope(writes ? contracts::permission::write : contracts::permission::read))
      return failure;
    if (binding_.settings.sends() && !covered_in_part(declared.storers, actor)) {
      const auto text = account_name() + " may not store in " + binding_.settings.chain;
      if (!binding_.receives)
        return problem{missing_right, advice::may_not_store,
                       text + "; see `tally account explain`"};
      out_.inventory.push_back(name_ + ": " + text
                               + ", so changes of the application are refused");
    }
    if (binding_.settings.receives() && !binding_.receives) return unreadable();
    if (binding_.settings.on_conflict != conflict_rule::local
        && !covered_in_part(declared.readers, actor))
      return problem{missing_right, advice::unchecked_conflicts,
                     unreadable().cause
                         + ". Without this right, old values cannot be checked: "
                           "set on_conflict = \"local\""};
    if (const auto& why = catalog_.rights.failed_precondition; why && binding_.is_written())
      return problem{missing_right, why->code, why->text};
    if (!catalog_.rights.hidden_constraints.empty())
      return problem{missing_right, advice::hidden_constraints,
                     catalog_.rights.hidden_constraints};
    return {};
  }

  first_problem check_table() {
    const auto& table = binding_.table;
    // For a topic, K11 applies instead of this check.
    if (const auto& recorded_name = state().sql_name; !builder_.file.kafka
                                                      && !recorded_name.empty()
                                                      && recorded_name != table.sql_name.text())
      return problem{foreign_table, advice::name_changed_meaning,
                     "this name meant " + recorded_name + ", and now means "
                         + table.sql_name.text() + "; rename one of them"};
    // `plan_grants` puts a missing right into plan::grants, which stops the whole database.
    // That suits a table that is new, or that now begins to receive. But a table that was
    // running has lost its right, and this blocks only that table.
    if (const auto& grant = binding_.is_written() ? table.write_grant : table.read_grant;
        !grant.empty() && was_loaded() && (!binding_.receives || state().receives_from)) {
      out_.later_grants.insert(grant);
      return problem{missing_grant, advice::lost_grant,
                     "the user of the database has lost a right; an administrator can run: "
                         + grant.text()};
    }
    if (const auto& why = table.failed_precondition)
      return problem{unsupported_table, why->code, why->text};
    if (const auto& functions = table.foreign_functions; // R5.1
        !std::ranges::all_of(functions,
                             std::bind_front(is_listed, binding_.settings.functions))) {
      out_.unlisted_functions[name_] = functions;
      return problem{unlisted_functions, advice::unlisted_functions,
                     "it uses functions of another user, who could act as this account through "
                     "them. If you trust that user, ",
                     "functions = [" + join(functions, text::json_quoted) + "]"};
    }
    const auto is_captured = [&](const sql_fragment& sql_name) {
      return std::ranges::any_of(builder_.tables, [&](const auto& other) {
        return other.sends() && sql_.table(other.local) == sql_name;
      });
    };
    for (const auto& reference : catalog_.foreign_keys) // R7.6
      if (binding_.settings.sends() && !sql_.traits.captures_cascades
          && reference.child_table == table.sql_name && reference.acts()
          && !is_captured(reference.parent_table))
        return problem{dependent_object, advice::uncaptured_cascade,
                       "its foreign key " + reference.name
                           + " changes rows without firing triggers; share "
                           + reference.parent_table.text()
                           + " too, or use RESTRICT instead of CASCADE or SET NULL"};
    return {};
  }

  /// R3.1: blocks the table if a private column may have taken the name of a shared one. Where
  /// changes are captured by name, they can have private values even after the migration is
  /// taken back. So there the doubt is stored, and stays until a person accepts the columns.
  first_problem check_columns() {
    const auto cause =
        why_columns_are_doubted(binding_.settings, binding_.table, *binding_.declared, state());
    if (cause.empty()) return {};
    // SQLite has no ids of columns either, but its triggers follow a column that is renamed.
    const bool is_by_name = builder_.file.kafka
                            || (sql_.traits.product != database::product::sqlite
                                && !has_recorded_ids(binding_.table, state().catalog()));
    if (builder_.state.is_set_up() && binding_.settings.sends() && is_by_name)
      builder_.record(name_, table_events::columns_doubted{cause});
    builder_.note_schema_change(name_, cause);
    return problem{doubted_columns, advice::doubted_columns,
                   cause + ", so it waits for `tally sync accept " + builder_.file.path + "`"};
  }

  /// A table that goes both ways is created if it is missing, and later gets the columns that
  /// the file lists.
  first_problem plan_created_table() {
    constexpr std::size_t max_postgresql_name_bytes = 63;
    const auto& declared = *binding_.declared;
    auto& table = binding_.table;
    const auto match =
        match_columns(binding_.settings, table, declared, builder_.account, state());
    auto added = binding_;
    for (const auto& [column, field] : match.shared) {
      if (table.find(column) != nullptr) continue;
      if (column.size() > max_postgresql_name_bytes
          && sql_.traits.product == database::product::postgresql)
        return problem{mapping, advice::long_column_name,
                       "PostgreSQL would shorten the name of the column " + column
                           + "; create the table yourself, with a column named " + field
                           + ", or with a shorter name and a `map`"};
      added.fields.push_back(with_adopted_column(sql_, declared, *declared.find_field(field)));
      added.fields.back().column.name = column;
    }
    std::ranges::sort(added.fields, {}, &field_binding::field);
    if (!table.columns.empty()) {
      // The table exists. `table` gets each new column at once, so that `bind_columns` finds
      // it.
      for (const auto& shared : added.fields)
        out_.set_up.push_back(
            {set_up_step::kind::alter_table,
             "add the column " + shared.column.name + " to " + name_,
             {add_column(sql_, table, table.columns.emplace_back(shared.column))}});
      return {};
    }
    // The state changes first within the step. MySQL commits a CREATE TABLE at once, so a crash
    // after it would otherwise leave a table that is not known as one that we have created.
    auto all = builder_.change_table(name_, table_events::created{});
    if (!table.missing_schema.empty())
      append(all, sql_.script("create_schema", {{"schema", table.missing_schema}}));
    auto& step = out_.set_up.emplace_back(create_table(sql_, added));
    step.sql.insert(step.sql.begin(), all.begin(), all.end());
    table = std::move(added.table);
    return {};
  }

  /// R7.4: if several databases insert, their sequences would generate the same keys. The
  /// contract gives each writer a range. That changes the keys which the application gets, so a
  /// vote alone does not apply it: the file must have the same range.
  first_problem plan_serials() {
    const auto& declared = *binding_.declared;
    const auto& node = builder_.account.party;
    const bool is_contested = binding_.settings.sends()
                              && covered_in_part(declared.storers, builder_.account.actor())
                              && has_other_writers(declared, node);
    // The default range has all keys. `agreed` is empty only if this database needs a range of
    // its own, and the contract has none for it.
    const auto agreed = is_contested && !declared.sql.serial.empty()
                            ? range_of(*binding_.contract, node)
                            : serial_range();
    binding_.range = agreed;
    for (const auto* shared : binding_.columns()) {
      const auto& column = shared->column;
      if (!column.is_serial) continue;
      if (!agreed)
        return problem{serial_keys, advice::no_key_range,
                       "it generates keys, and serial_keys in the contract has no "
                       "range for "
                           + node + "; propose a version with one"};
      if (agreed->step > 1 && agreed != builder_.file.range)
        return problem{serial_keys, advice::unaccepted_key_range,
                       "the contract gives this database a range of keys; to agree, run `tally "
                       "sync accept "
                           + builder_.file.path + "`, or add this to [database]: serial_step = "
                           + std::to_string(agreed->step)
                           + ", serial_offset = " + std::to_string(agreed->offset)};
      if (is_contested && agreed->step == 1 && binding_.receives && column.is_key)
        note("other organisations can generate the same keys, which would be conflicts; "
             "see serial_keys in CONTRACTS.md");
      // If no keys arrive and all keys are ours, we never have to change the generator.
      if (!binding_.receives && agreed->step == 1) continue;
      if (auto failure = plan_generator(column, *agreed)) return failure;
    }
    return {};
  }

  first_problem plan_generator(const local_column& column, serial_range range) {
    auto serial = sql_.plan_serial(column, range);
    if (const auto& why = serial.failed_precondition)
      return problem{serial_keys, why->code, why->text};
    if (!serial.grant.empty()) { // a table that is running goes on without it
      (state().role != table_role::none ? out_.later_grants : out_.grants).insert(serial.grant);
      binding_.range.reset();
    }
    if (serial.set_up.empty()) return {};
    if (serial.needs_administrator)
      out_.grants.insert(join(serial.set_up, std::identity(), "; "));
    else
      out_.set_up.push_back(
          {set_up_step::kind::alter_table,
           "let " + name_ + " generate only keys of its range: " + std::to_string(range.offset)
               + " plus a multiple of " + std::to_string(range.step),
           std::move(serial.set_up)});
    return {};
  }

  void record_receiving() {
    const bool is_loaded = was_loaded();
    if (!binding_.receives) return builder_.record(name_, table_events::receiving_ended{});
    if (is_loaded && state().receives_from) return;
    builder_.require_load();
    builder_.record(name_, table_events::receiving_began{out_.height, is_loaded});
    // Without an initial load, only a comparison finds the rows that the chain lacks.
    if (!binding_.settings.sends() || binding_.sends_by_log)
      builder_.record(name_,
                      table_events::suspected{"it may have had rows before it was shared"});
  }

  /// R3.1, R3.3: records the field of each column, and that a field which is new in a loaded
  /// table needs a backfill. A column that feeds several fields is recorded with the first.
  /// Until a backfill is queued, its last entry is unknown, and counts as the greatest number.
  void record_columns(bool was_loaded_before) {
    const auto& declared = *binding_.declared;
    const auto recorded = recorded_columns(state(), declared);
    std::set<std::string> seen;
    for (const auto* shared : binding_.columns()) {
      if (!seen.insert(shared->column.name).second) continue;
      const auto& field = shared->field->name;
      const bool needs_backfill =
          was_loaded_before && !is_keyless(declared)
          && std::ranges::count(recorded, field, &column_fields::value_type::second) == 0;
      builder_.record(name_,
                      table_events::column_shared{shared->column.name, field, needs_backfill});
    }
    for (const auto& [name, field] : recorded_columns(state(), declared)) {
      const auto& column = state().columns.at(name);
      if (column.backfill == backfill_phase::none || binding_.column_of(field) == nullptr)
        continue;
      auto& last_entry = binding_.backfills[field];
      last_entry = std::max(last_entry, column.backfill == backfill_phase::pending
                                            ? UINT64_MAX
                                            : column.last_backfilled);
    }
  }

  plan_builder& builder_;
  plan& out_;
  const dialect& sql_;
  const std::string name_;
  const catalog_snapshot& catalog_;
  table_binding binding_;
};

} // namespace

void plan_table(plan_builder& builder, const table_settings& table) {
  table_planner(builder, table).run();
}

} // namespace tallymesh::tally::sync
