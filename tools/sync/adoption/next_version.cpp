#include "tools/sync/adoption/next_version.hpp"

#include <algorithm>

namespace tallymesh::tally::sync {

namespace {

std::map<std::string, std::string> renames_in(const schema_choices& choices,
                                              const std::string& table) {
  std::map<std::string, std::string> renames;
  for (const auto& text : choices.renames)
    if (const auto equals = text.find('=', table.size());
        text.starts_with(table + ".") && equals != text.npos)
      renames[text.substr(table.size() + 1, equals - table.size() - 1)] =
          text.substr(equals + 1);
  return renames;
}

result<column_match> match_with_renames(const table_settings& table, const local_table& present,
                                        const contracts::table& declared,
                                        const contracts::principal& account,
                                        const sync_state& state,
                                        const schema_choices& choices) {
  const auto renames = renames_in(choices, table.local);
  auto match =
      match_columns(table, present, declared, account, state.table(table.local), renames);
  for (const auto& [old, now] : renames)
    if (!match.renamed.contains(old) && std::ranges::count(table.columns, now) == 0)
      return make_error(errc::bad_config, "--rename: " + table.local
                                              + " must have lost the shared column " + old
                                              + ", and have a new one called " + now);
  return match;
}

/// Gives a field the new name of its column. The old name stays as an alias, for partners that
/// have not migrated yet. Some fields keep their name, and the contract only records that of
/// the column: key fields and encrypted ones, because keys and ciphertexts depend on the name,
/// and those whose column has a name that the field cannot take.
void follow_rename(table_draft& table, const std::string field, const std::string& column) {
  auto& type = table.find(field)->type;
  const auto name = new_field_name(table, column);
  if (name != column || type.is_encrypted || std::ranges::count(table.key, field) > 0)
    return name_column(table, field, column);
  type.name = name;
  for (auto* lists : {&table.indexes, &table.unique})
    for (auto& index : *lists)
      std::ranges::replace(index, field, name);
  std::ranges::replace(table.counters, field, name);
  for (auto& amount : table.fields)
    if (amount.type.currency_in == field) amount.type.currency_in = name;
  for (auto* old_names : {&table.renamed, &table.aliases}) {
    for (auto& [old, present] : *old_names)
      if (present == field) present = name;
    (*old_names)[field] = name;
  }
  const auto old_labels = std::exchange(table.labels, {});
  for (const auto& [subject, label] : old_labels) {
    const bool is_of_field = subject.substr(0, subject.find('.')) == field;
    table.labels[is_of_field ? name + subject.substr(field.size()) : subject] = label;
  }
  table.sql.columns.erase(field);
  name_column(table, name, column);
}

struct version_drafter {
  const contracts::principal& account;
  const schema_choices& choices;
  const sync_state state;
  const catalog_view catalog;

  /// The next declaration of a table; nothing if it stays as it is. No field is removed,
  /// because old rows and partners still have it. The field of a dropped column becomes
  /// optional.
  ///
  /// Without ids of columns, a rename looks like one lost column and one new one. We do not
  /// guess, because the new one could be private, but return an error that asks.
  result<std::optional<table_draft>> next_of(const table_settings& listed,
                                             const local_table& present,
                                             const contracts::table& declared) const {
    TALLYMESH_TRY(auto match,
                  match_with_renames(listed, present, declared, account, state, choices));
    std::erase_if(match.unlisted,
                  [&](const auto& column) { return choices.except.has(listed.local, column); });
    const auto recorded = state.table(listed.local).catalog();
    auto table = draft_of(declared);
    bool has_changed = !match.unlisted.empty();
    const auto switch_on = [&has_changed](bool& flag) {
      if (!flag) has_changed = true;
      flag = true;
    };
    if (choices.cleaned.has(listed.local)) switch_on(table.sql.is_cleaned);
    for (const auto& [column, field] : match.shared) {
      const auto* now = present.find(column);
      auto& type = table.find(field)->type;
      // The listed column is gone, but the table has another one that is named like its field.
      // So the field need not change.
      if (now == nullptr
          && std::ranges::count(match.offered, field, &column_fields::value_type::second) > 0)
        continue;
      const bool may_be_renamed = now == nullptr && !choices.except.has(listed.local, column)
                                  && !match.unlisted.empty()
                                  && present.find(match.unlisted.front())->identity.empty();
      if (may_be_renamed)
        return make_error(
            errc::bad_config,
            listed.local + " has lost the column " + column + ", and has new ones: "
                + joined(match.unlisted) + ". If it was renamed, add --rename " + listed.local
                + "." + column + "=" + match.unlisted.front()
                + "; if it was dropped, add --except " + listed.local + "." + column);
      if (auto wider =
              now ? outgrown_type(type, *now, recorded, catalog.product) : std::nullopt) {
        if (!why_type_is_open(*now).empty()) {
          TALLYMESH_TRY(const auto chosen, chosen_type(listed.local, *now, choices));
          wider = widened(type, *chosen);
        }
        // The default is a value of the old kind, and would not fit the new one.
        if (wider->kind != type.kind) wider->default_value = {};
        type = std::move(*wider);
        has_changed = true;
      }
      if (choices.personal.has(listed.local, column)) switch_on(table.find(field)->is_personal);
      if (now == nullptr) switch_on(type.optional); // old rows keep their values
      if (now == nullptr || column == column_name_of(declared, *declared.find_field(field)))
        continue;
      follow_rename(table, field, column);
      has_changed = true;
    }
    // A dropped column can also be among the local ones. SQLite refuses to drop a column that a
    // trigger names, so a person first stops sharing it.
    for (const auto& field : declared.fields)
      if (const auto column = column_name_of(declared, field);
          std::ranges::count(listed.local_columns, column) > 0 && !present.find(column)
          && std::ranges::count(match.offered, field.name, &column_fields::value_type::second)
                 == 0)
        if (auto* lost = table.find(field.name)) switch_on(lost->type.optional);
    for (const auto& column : match.unlisted) {
      // Old rows get their values by the backfill, and not all writers have the column yet.
      TALLYMESH_TRY(auto* added,
                    add_field(table, present, *present.find(column), catalog, choices));
      auto& type = added->type;
      type.optional = true;
      type.default_value = {};
      name_column(table, type.name, column);
      choose_personal(table, *added, present, *present.find(column), catalog, choices);
    }
    return has_changed ? std::optional(std::move(table)) : std::nullopt;
  }
};

/// R7.10: the contract says which columns identify a row, also where no index does.
void declare_key(table_settings& table, const contracts::table& declared,
                 const local_table& present, const column_fields& fields) {
  name_list key;
  for (const auto number : declared.key)
    for (const auto& [column, field] : fields)
      if (field == declared.fields[number].name) key.push_back(column);
  if (key.size() == declared.key.size() && !present.is_unique_by(key)) table.key = key;
}

struct file_follower {
  const contracts::principal& account;
  const schema_choices& choices;
  local_database& local;
  const sync_state state;
  const bool reads_log;
  file_update update{};

  /// Updates the lists of columns of one table in the file. A column that the contract offers
  /// is shared, unless a person excepts it or it cannot be. A new column without a field stays
  /// undecided, unless it is excepted or the whole table is new.
  result<void> follow_table(table_settings& table, const contracts::table& declared,
                            bool is_new) {
    TALLYMESH_TRY(const auto present, local.describe(table.local));
    TALLYMESH_TRY(auto match,
                  match_with_renames(table, present, declared, account, state, choices));
    const bool is_created =
        (is_new && present.columns.empty()) || state.table(table.local).is_created;
    const auto note_change = [&](const std::string& text) {
      if (!is_new) update.changes.push_back(table.local + ": " + text);
    };
    const auto keep_local = [&](const std::string& column) {
      std::erase(table.columns, column);
      table.local_columns.push_back(column);
      note_change("do not share the column " + column);
    };
    const auto share = [&](const std::string& column, bool may_share) {
      if (choices.except.has(table.local, column) || !may_share) return keep_local(column);
      table.columns.push_back(column);
      note_change("share the column " + column);
    };
    for (const auto& [old, now] : match.renamed) {
      std::ranges::replace(table.columns, old, now);
      std::ranges::replace(table.key, old, now);
      if (match.shared.contains(now))
        update.renames.emplace_back(table.local,
                                    table_events::column_shared{now, match.shared.at(now)});
      note_change("call the column " + old + " " + now);
    }
    for (const auto& [column, field] : match.shared) {
      const bool is_lost =
          !present.columns.empty() && !is_created && present.find(column) == nullptr;
      if (choices.except.has(table.local, column) || is_lost) keep_local(column);
      // The field of a lost column also counts as missing, and must not be shared again below.
      if (is_lost)
        std::erase_if(match.missing, [&, &name = field](const auto* missing) {
          return missing->name == name;
        });
    }
    const auto receivable = receivable_fields(declared, account);
    for (const auto& column : present.columns) {
      if (const auto field = match.offered.find(column.name); field != match.offered.end())
        share(
            column.name,
            !column.is_generated
                && (!table.receives()
                    || std::ranges::count(receivable, declared.find_field(field->second)) > 0));
      else if (std::ranges::count(match.unlisted, column.name) > 0
               && (choices.except.has(table.local, column.name) || is_new))
        keep_local(column.name);
    }
    for (const auto* field : match.missing)
      if (const auto column = column_name_of(declared, *field);
          std::ranges::count(table.columns, column) == 0
          && (choices.except.has(table.local, column) || is_created))
        share(column, /*may_share=*/true);
    if (is_new && !is_created) declare_key(table, declared, present, match.offered);
    return {};
  }

  /// R3.1: a person confirms that the present columns are the ones to share, which ends any
  /// doubt about them. `before`: the table as the file had it.
  ///
  /// Suppose that a private column has taken a shared name, the table was blocked, and another
  /// migration has changed it again. The person sees only the last columns, but the triggers
  /// may have captured the private values in between. Such a table is `distrusted`, and its
  /// waiting changes are not sent.
  result<void> accept_columns(const table_settings& before, table_settings& table,
                              const contracts::table& declared) {
    TALLYMESH_TRY(const auto present, local.describe(table.local));
    if (present.columns.empty()) return {};
    const auto& recorded = state.table(table.local);
    const auto cause = why_columns_are_doubted(before, present, declared, recorded);
    if (!cause.empty()) {
      update.changes.push_back(
          table.local + ": share what is now called "
          + (table.map.empty() ? joined(table.columns) : "as in its mapping") + ", although "
          + cause);
      update.accepted.emplace_back(table.local,
                                   table_events::definition_recorded{present.definition});
    }
    if (!table.definition.empty() && (!cause.empty() || table.columns != before.columns))
      table.definition = definition_digest(table, present);
    // The state has the doubt for which the table was blocked. With a copy of the state that
    // lacks it, we get the doubt that the columns raise now. If both that doubt and the
    // definition differ from the recorded ones, the table was changed again.
    auto undoubted = recorded;
    undoubted.doubted_columns.clear();
    if (!recorded.doubted_columns.empty() && !reads_log
        && recorded.definition != present.definition
        && recorded.doubted_columns
               != why_columns_are_doubted(before, present, declared, undoubted)) {
      update.distrusted.push_back(table.local);
      update.changes.push_back(
          table.local
          + ": other columns can have had these names meanwhile, so send none of its "
            "waiting changes; `status` will ask for a repair");
    }
    for (const auto& name : lost_local_columns(table, present, declared))
      std::erase(table.local_columns, name);
    auto catalog = catalog_of(present);
    // Until `run` replaces them, the triggers find a renamed column by its old record.
    for (const auto& [name, was] : recorded.catalog())
      if (!was.identity.empty())
        catalog.try_emplace(name, recorded_column{was.identity, was.type});
    update.accepted.emplace_back(table.local,
                                 table_events::columns_accepted{std::move(catalog)});
    return {};
  }
};

} // namespace

result<std::vector<table_draft>>
draft_changes(const settings& file, const contracts::contract& contract,
              const contracts::principal& account, local_database& local,
              const schema_choices& choices, bool takes_new_tables) {
  TALLYMESH_TRY(auto state, local.state());
  TALLYMESH_TRY(auto keys, local.sql().foreign_keys(local.session()));
  const bool has_several_writers =
      std::ranges::any_of(contract.tables, [&](const auto& declared) {
        return has_other_writers(declared, account.party);
      });
  const version_drafter drafter{account,
                                choices,
                                std::move(state),
                                {local.session().kind(), std::move(keys), has_several_writers}};
  std::vector<table_draft> tables, unchanged;
  name_list taken;  // the names of the contract's tables
  name_list owners; // the columns that say who writes a row
  if (!choices.owner.empty()) owners.push_back(choices.owner);
  TALLYMESH_TRY(auto new_tables, unlisted_tables(file, local));
  for (const auto& declared : contract.tables) {
    taken.push_back(declared.name);
    if (declared.is_dropped) continue;
    for (const auto& writer : declared.storers)
      if (writer.type == contracts::grantee::kind::party_in)
        owners.push_back(column_name_of(declared, *declared.find_field(writer.name)));
    const auto listed =
        std::ranges::find(file.tables, declared.full_name, &table_settings::chain);
    const bool is_listed = listed != file.tables.end();
    TALLYMESH_TRY(const auto present,
                  local.describe(is_listed ? listed->local : local_name_of(declared)));
    std::erase(new_tables, present.name);
    // A table that the file knows, and that the database no longer has, was dropped. If the
    // file does not know the table, this database may simply never have had it.
    if (present.columns.empty()
        && (is_listed || std::ranges::count(file.local_tables, present.name) > 0))
      tables.emplace_back(draft_of(declared)).is_dropped = true;
    if (present.columns.empty() || !is_listed || !listed->sends() || !listed->map.empty())
      continue;
    TALLYMESH_TRY(auto next, drafter.next_of(*listed, present, declared));
    if (next)
      tables.emplace_back(std::move(*next)).source = present.sql_name;
    else
      unchanged.emplace_back(draft_of(declared)).source = present.sql_name;
  }
  for (const auto& name : new_tables) {
    if (choices.except.has(name) || !takes_new_tables) continue;
    TALLYMESH_TRY(const auto present, local.describe(name));
    const auto owner = std::ranges::find_if(
        owners, [&](const auto& column) { return present.find(column) != nullptr; });
    auto table = draft_table(present, taken, drafter.catalog, choices,
                             owner == owners.end() ? "" : *owner);
    if (table && !table->has_owner && !owners.empty() && file.reads_log())
      table = make_error(
          errc::bad_config,
          "with the log, each row needs one writer, so it needs a key and the column "
              + owners.back() + ", or another one with --owner");
    if (table && file.reads_log() && !choices.key_of(name).empty()) // R7.10
      table = make_error(errc::bad_config, "with the log, its key needs a unique index");
    if (!table)
      return make_error(errc::bad_config, name + " cannot be shared: " + table.error().context
                                              + ". To keep it local, add --except " + name);
    taken.push_back(tables.emplace_back(std::move(*table)).name);
  }
  // A table that does not change can be the parent of one that does.
  auto parents = tables;
  append(parents, std::move(unchanged));
  draft_references(tables, parents, drafter.catalog);
  return tables;
}

result<file_update> follow_contract(settings& file, const contracts::contract& contract,
                                    const contracts::principal& account, local_database& local,
                                    const schema_choices& choices) {
  TALLYMESH_TRY(auto state, local.state());
  file_follower follower{account, choices, local, std::move(state), file.reads_log()};
  auto& changes = follower.update.changes;
  const bool is_adopted = std::ranges::count(file.adopted, contract.name) > 0;
  auto new_tables = unlisted_tables(file, contract, account);
  if (!is_adopted && std::ranges::count(file.joined, contract.name) == 0) new_tables.clear();
  // R3.4: `run` would create a missing table, and the application's migration would then fail.
  const bool may_create = is_adopted || choices.creates
                          || std::ranges::all_of(file.tables, [&](const table_settings& table) {
                               return !table.chain.starts_with(contract.name + ".")
                                      || table.is_mirror()
                                      || follower.state.table(table.local).is_created;
                             });
  for (const auto* declared : new_tables) {
    const auto name = local_name_of(*declared);
    TALLYMESH_TRY(const auto present, local.describe(name));
    if (may_create || !present.columns.empty() || choices.except.has(name))
      file.tables.push_back({.chain = declared->full_name,
                             .local = name,
                             .way = is_adopted ? direction::capture : direction::receive});
  }
  for (auto& table : std::exchange(file.tables, {})) {
    const auto* declared =
        table.chain.starts_with(contract.name + ".") && !table.is_mirror()
            ? contract.find_table(table.chain.substr(contract.name.size() + 1))
            : nullptr;
    if (declared != nullptr && (choices.except.has(table.local) || declared->is_dropped)) {
      file.local_tables.push_back(table.local);
      changes.push_back(table.local + ": do not share it; it keeps its rows");
      continue;
    }
    const auto before = table;
    if (declared != nullptr && table.map.empty()) {
      const bool is_new = std::ranges::count(new_tables, declared) > 0;
      // The contract lets this account write a table that only receives, so it sends too.
      if (table.way == direction::receive
          && covered_in_part(declared->storers, account.actor())) {
        table.way = direction::both;
        if (!is_new) changes.push_back(table.local + ": send the changes of the application");
      }
      if (is_adopted && !file.has_state_file() && has_other_writers(*declared, account.party)) {
        if (table.way != direction::both && !is_new)
          changes.push_back(table.local + ": receive the changes of other nodes");
        table.way = direction::both;
      }
      TALLYMESH_CHECK(follower.follow_table(table, *declared, is_new));
      if (is_new)
        changes.push_back(table.local + ": share it, with the columns "
                          + joined(table.columns));
    }
    if (declared != nullptr) TALLYMESH_CHECK(follower.accept_columns(before, table, *declared));
    file.tables.push_back(std::move(table));
  }
  if (const auto range = range_of(contract, account.party);
      range && range->step > 1 && file.range != *range) {
    file.range = *range;
    changes.push_back("generate only keys that are " + std::to_string(range->offset)
                      + " plus a multiple of " + std::to_string(range->step));
  }
  return std::move(follower.update);
}

} // namespace tallymesh::tally::sync
