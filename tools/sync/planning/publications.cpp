// What a database needs whose log is read: settings, replica identities and publications.
#include "tools/sync/planning/created_tables.hpp"
#include "tools/sync/planning/plan_builder.hpp"

namespace tallymesh::tally::sync {

namespace {

/// Plans the statements as a step. If our user may not run them, they become a grant, which an
/// administrator must run.
void publish(plan_builder& builder, bool is_allowed, std::string description, statements all) {
  if (is_allowed)
    builder.out.set_up.push_back(
        {set_up_step::kind::publish, std::move(description), std::move(all)});
  else
    builder.out.grants.insert(join(all, std::identity(), "; "));
  builder.out.log.needs_grants |= !is_allowed;
}

/// A table that `run` creates is published by the next plan.
bool is_publishable(const plan_builder& builder, const table_binding& binding) {
  return binding.sends_by_log
         && builder.input.catalog.log.tables.contains(binding.table.sql_name);
}

/// Whether the server would refuse updates and deletes of the table while it is published.
bool would_refuse_writes(const log_catalog::table& table) {
  return table.has_virtual_identity
         || std::ranges::any_of(table.identities, &std::vector<std::string>::empty);
}

/// L9: the log has no old values, so it cannot find a conflict. Each row must have one writer,
/// or a person must agree that we overwrite the changes of others.
first_problem check_writers(const table_binding& binding) {
  using enum problem::kind;
  if (!binding.own_values.empty()) {
    if (binding.settings.on_conflict == conflict_rule::wait) return {};
    return problem{log_unusable, advice::needless_conflict_rule,
                   "each row has one writer, so there are no conflicts; remove on_conflict"};
  }
  if (binding.receives)
    return problem{log_unusable, advice::several_writers,
                   "it sends and receives, so the contract must give each row one writer, as "
                   "`adopt --owner` does if every writer has a value"};
  if (has_other_writers(*binding.declared, binding.account.party)
      && binding.settings.on_conflict != conflict_rule::local)
    return problem{log_unusable, advice::overwrites_other_writers,
                   "other nodes may write its rows, and the log has no old values to find "
                   "conflicts with. To overwrite their changes, ",
                   "on_conflict = \"local\""};
  return {};
}

/// L9: what the applier writes is in the log too, and must not be sent back. So it marks its
/// transactions with a logical message. That is a secret, so that no other user of the database
/// can hide changes with it.
void plan_applier_mark(plan_builder& builder) {
  auto& planned = builder.out;
  if (!builder.input.catalog.log.has_messages)
    planned.problems.push_back({problem::kind::log_unusable, advice::no_logical_messages,
                                "a database that also receives needs PostgreSQL 14"});
  planned.log.applier_mark = builder.state.applier_mark;
  if (planned.log.applier_mark.empty())
    planned.set_up.push_back(
        {set_up_step::kind::record,
         {},
         store_state(builder.sql, {{state_key::applier_mark, builder.input.new_secret}})});
}

/// Makes a publication have the tables of the plan. There are two publications, because
/// PostgreSQL would refuse the updates of a published table without a replica identity. So the
/// one `is_for_inserts` has the tables without a key, and publishes nothing else.
///
/// The log lacks the changes of a table from before it was added, so that table needs a repair.
void plan_publication(plan_builder& builder, const std::string& name, bool is_for_inserts) {
  const auto& sql = builder.sql;
  const auto& log = builder.input.catalog.log;
  const auto* present = log.publications.contains(name) ? &log.publications.at(name) : nullptr;
  const bool is_usable = present != nullptr && present->is_intact;
  std::vector<sql_fragment> added;
  // It begins with all members of the publication. The loop takes out those that stay.
  auto dropped = is_usable ? present->tables : decltype(present->tables)();
  bool is_allowed = (present == nullptr || present->may_alter) && (is_usable || log.may_create);
  for (auto& binding : builder.out.tables) {
    if (!is_publishable(builder, binding) || binding.rules.is_keyless != is_for_inserts)
      continue;
    const auto& table = binding.table.sql_name;
    if (const auto member = dropped.extract(table)) {
      binding.table.fingerprint += " published " + member.mapped(); // R6.1
      continue;
    }
    builder.record(binding.settings.local, table_events::repair_needed{});
    added.push_back(table);
    is_allowed = is_allowed && log.tables.at(table).may_publish;
  }
  // A blocked table is not in the plan, so it is still in `dropped`. But the log must go on
  // showing its changes, or their transactions could not be held (R2.9). So while there is any
  // problem, a table leaves only if being published would stop the application (R8.8).
  std::erase_if(dropped, [&](const auto& table) {
    return !builder.out.problems.empty()
           && (is_for_inserts || !log.tables.contains(table.first)
               || !would_refuse_writes(log.tables.at(table.first)));
  });
  const auto fill = [&](const char* section, const sql_fragment& tables) {
    return sql.fill(
        section,
        {{"publication", identifier(name)},
         {"tables", tables},
         {"options", log.publishes_generated_columns ? sql.fill("with_generated_columns") : ""},
         {"actions",
          sql.quoted(is_for_inserts ? "insert" : "insert, update, delete, truncate")}});
  };
  const auto former = join(dropped, [](const auto& table) { return table.first; });
  if (!dropped.empty())
    publish(builder, present->may_alter, "stop publishing " + former.text(),
            {fill("drop_from_publication", former)});
  if (is_usable || !added.empty()) builder.out.log.publications.push_back(name);
  if (added.empty()) return;
  const auto names = join(added, std::identity());
  statements all{fill(is_usable ? "add_to_publication" : "create_publication", names)};
  if (present != nullptr && !is_usable) all.insert(all.begin(), fill("drop_publication", ""));
  publish(builder, is_allowed, "publish the changes of " + names.text() + " as " + name,
          std::move(all));
}

} // namespace

std::string slot_name(const std::string& instance) { return "tally_" + instance; }

std::optional<advised_text> why_log_is_unusable(const log_catalog& log, bool is_set_up) {
  if (log.wal_level.empty())
    return advised_text{advice::no_log, "only PostgreSQL has a log that can be read"};
  if (log.encoding != "UTF8" && log.encoding != "LATIN1")
    return advised_text{
        advice::log_encoding,
        "in the encoding " + log.encoding
            + ", one character that UTF-8 lacks would stop the log for all tables"};
  if (log.is_standby)
    return advised_text{advice::standby_server,
                        "this server is a standby; connect to the primary"};
  if (log.wal_level != "logical")
    return advised_text{
        advice::wal_level,
        "the server needs wal_level = logical in postgresql.conf, and a restart"};
  if (log.would_be_synchronous)
    return advised_text{
        advice::synchronous_standbys,
        "with its synchronous_standby_names, the server could take the reader of its log "
        "for a standby; list the names of the standbys there"};
  // After the set-up, our own slot and connection take up some of that room.
  if (!log.has_room && !is_set_up)
    return advised_text{
        advice::no_room_for_slot,
        "the server needs room for two more of max_replication_slots and max_wal_senders"};
  return {};
}

first_problem check_for_log(plan_builder& builder, const table_binding& binding) {
  using enum problem::kind;
  const auto& log = builder.input.catalog.log;
  if (auto found = check_writers(binding)) return found;
  // The catalog lacks a table that is in Kafka, or is still to be created.
  if (!log.tables.contains(binding.table.sql_name)) return {};
  const auto& table = log.tables.at(binding.table.sql_name);
  if (!binding.table.all_triggers.empty())
    return problem{log_unusable, advice::capture_triggers,
                   "it still has triggers of `tally sync`; run `tally sync "
                   "remove` with capture = \"triggers\" first"};
  if (!table.is_logged)
    return problem{log_unusable, advice::unlogged_table,
                   "it is unlogged, or a partition, or has a foreign table as a partition"};
  if (!covered_in_part(binding.declared->readers, builder.account.actor()))
    return problem{missing_right, advice::unreadable_gaps,
                   builder.input.chain.self.account + " may not read " + binding.settings.chain
                       + ", so no gap in the log could be repaired"};
  for (const auto* shared : binding.columns())
    if (shared->column.is_generated)
      return problem{log_unusable, advice::generated_column,
                     "the log lacks its generated column " + shared->column.name
                         + "; move that to local_columns"};
  if (is_keyless(*binding.declared)) return {};
  if (table.has_virtual_identity)
    return problem{
        log_unusable, advice::virtual_identity,
        "it has REPLICA IDENTITY FULL and a virtual generated column, so the server would "
        "refuse its updates while it is published; use REPLICA IDENTITY DEFAULT"};
  if (binding.table.is_partitioned && binding.table.key.empty())
    return problem{log_unusable, advice::partitions_without_key,
                   "it has no primary key, so a new partition would have no "
                   "replica identity, and refuse updates"};
  auto columns = key_columns(binding);
  // The replica identity need not have the owner's column if we know its value without the log.
  if (const auto* owner = binding.constant_owner(); owner != nullptr && columns.size() > 1)
    std::erase(columns, owner->column.name);
  const auto has_key = [&](const auto& identity) {
    return std::ranges::all_of(columns, std::bind_front(is_listed, identity));
  };
  if (std::ranges::all_of(table.identities, has_key)) return {};
  return problem{log_unusable, advice::identity_lacks_key,
                 "its replica identity lacks the key (" + joined(columns)
                     + "); give it that primary key, or use REPLICA IDENTITY USING INDEX"};
}

/// We cannot read the database behind Kafka. The producer sends the first rows, so a table
/// needs no load of ours. Only a new snapshot has the old values of a new column, so that table
/// becomes unverified instead of being backfilled.
void plan_topics(plan_builder& builder) {
  builder.out.log.is_kafka = true;
  builder.out.log.slot = slot_name(builder.state.instance);
  std::map<std::string, std::vector<std::string>> inexact_columns;
  for (const auto& binding : builder.out.tables) {
    const auto& name = binding.settings.local;
    for (const auto* shared : binding.columns())
      if (!shared->column.inexactness.empty())
        inexact_columns[shared->column.inexactness].push_back(name + "." + shared->column.name);
    if (!builder.is_loaded(binding))
      builder.record(name, table_events::load_queued{binding.settings.chain});
    // The loop reads a copy, because `record` replaces the state of the table.
    for (const auto& [column, state] : table_state(builder.state_of(binding)).columns)
      if (state.backfill == backfill_phase::pending) { // R3.3
        builder.record(name,
                       table_events::suspected{"older rows can lack its new column " + column});
        builder.record(name, table_events::backfill_queued{column});
      }
  }
  for (const auto& [text, columns] : inexact_columns)
    builder.out.inexact_columns.push_back(text + ". This concerns " + joined(columns));
}

void plan_log(plan_builder& builder) {
  const auto& log = builder.input.catalog.log;
  auto& planned = builder.out;
  if (auto why = why_log_is_unusable(log, builder.state.is_set_up())) {
    planned.problems.push_back({problem::kind::log_unusable, why->code, std::move(why->text)});
    planned.can_send = false;
    return;
  }
  if (log.is_unlimited && !builder.file.allows_unlimited_log)
    planned.problems.push_back(
        {problem::kind::unlimited_log, advice::unlimited_log,
         "while nothing is sent, the server would keep its log until its disk is full. Limit "
         "that, such as with: alter system set max_slot_wal_keep_size = '20GB'; select "
         "pg_reload_conf(). Or accept it: unlimited_log = true in [database]"});
  if (!log.may_replicate) planned.grants.insert(builder.sql.fill("grant_replication"));
  planned.log.needs_grants =
      !log.may_replicate || (!log.may_create && log.publications.empty());
  if (builder.file.has_state_in_database) plan_applier_mark(builder);
  planned.log.slot = slot_name(builder.state.instance);
  for (const auto& binding : planned.tables) {
    if (!is_publishable(builder, binding)) continue;
    const auto& name = binding.settings.local;
    planned.log.tables[log.tables.at(binding.table.sql_name).oid] = name;
    if (!builder.is_loaded(binding))
      builder.record(
          name, table_events::load_queued{binding.settings.chain, sending_phase::snapshot});
    // The loop reads a copy, because `record` replaces the state of the table.
    for (const auto& [column, state] : table_state(builder.state_of(binding)).columns)
      if (state.backfill == backfill_phase::pending) { // R3.3
        builder.record(name, table_events::repair_needed{});
        builder.record(name, table_events::backfill_queued{column});
      }
  }
  std::string ids;
  for (const auto& binding : planned.tables)
    if (!binding.local_columns(binding.table).empty())
      ids +=
          join(binding.columns(), [](const auto* shared) { return shared->column.identity; });
  planned.log.columns = derived_digits(ids);
  for (const auto& binding : planned.blocked)
    if (is_publishable(builder, binding))
      planned.log.tables[log.tables.at(binding.table.sql_name).oid] = binding.settings.local;
  plan_publication(builder, planned.log.slot, /*is_for_inserts=*/false);
  plan_publication(builder, planned.log.slot + "_inserts", /*is_for_inserts=*/true);
  // A publication that is added later has not existed at the slot's earlier positions. So the
  // position on the chain has this version, and another one means a gap (L2).
  planned.log.version = derived_digits(join(planned.log.publications, [&](const auto& name) {
    return log.publications.contains(name) ? log.publications.at(name).version : "";
  }));
}

std::vector<set_up_step> plan_log_removal(const dialect& sql, const sync_state& state,
                                          const log_catalog& log) {
  const auto slot = slot_name(state.instance);
  std::vector<set_up_step> steps{
      {set_up_step::kind::publish, "drop the slot " + slot,
       sql.script("drop_slot", {{"slot", sql.quoted(slot)},
                                {"condition", sql.fill("is_slot_of_this_database")}})}};
  for (const auto& [name, publication] : log.publications) {
    const auto drop = sql.fill("drop_publication", {{"publication", identifier(name)}});
    if (publication.may_alter)
      steps.push_back({set_up_step::kind::publish, "drop the publication " + name, {drop}});
    else
      steps.push_back({set_up_step::kind::record,
                       "leave the publication " + name + ". Its owner can run: " + drop.text(),
                       {}});
  }
  return steps;
}

} // namespace tallymesh::tally::sync
