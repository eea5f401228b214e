#include "tools/sync/targets/tables/replica.hpp"

#include "messages/base/ascii.hpp"
#include "tools/tables/database/cells.hpp"

#include <algorithm>

namespace tallymesh::tally::sync {

namespace {

using database::cell_type;

/// This limit keeps the number of parameters in a statement below what each database allows.
constexpr std::size_t max_collected_bytes = 64 * 1024;

/// See dialect::tagged_value.
database::cell untagged(std::optional<std::string_view> tagged) {
  if (!tagged || tagged->empty()) return {};
  const auto content = tagged->substr(1);
  if (tagged->front() == 'x') return {cell_type::bytes, to_lower(content)};
  return {tagged->front() == 'n' ? cell_type::number : cell_type::untyped,
          std::string(content)};
}

/// "parent.a = child.b and …"
sql_fragment joining(const foreign_key& key) {
  return join(
      key.parts,
      [](const auto& part) {
        return "tally_parent." + identifier(part.parent) + " " + part.equals + " tally_child."
               + identifier(part.child);
      },
      " and ");
}

std::string orphan_text(const foreign_key& key) {
  return "it refers to a row that " + key.parent.text() + " does not have (foreign key "
         + key.name + ")";
}

/// `more`, with the placeholders that name the key: child, parent and joining.
sql_arguments arguments_of(const foreign_key& key, sql_arguments more) {
  more.insert(more.end(),
              {{"child", key.child}, {"parent", key.parent}, {"joining", joining(key)}});
  return more;
}

} // namespace

sql_fragment matching(const dialect& sql, const local_table& table, const exact_row& row) {
  return join(
      row,
      [&](const auto& column) {
        const auto* described = table.find(column.first);
        return identifier(column.first) + " " + (described ? described->equals : "=") + " "
               + sql.parameter(column.second);
      },
      " and ");
}

exact_row part_of(const exact_row& row, const std::vector<std::string>& columns) {
  exact_row part;
  for (const auto& column : columns)
    if (const auto found = row.find(column); found != row.end()) part.insert(*found);
  return part;
}

std::string exact_json(const exact_row& row) {
  json::object all;
  for (const auto& [name, content] : row) {
    if (content.type == cell_type::null)
      all[name] = nullptr;
    else if (content.type == cell_type::number || content.type == cell_type::bytes)
      all[name] =
          json::object{{content.type == cell_type::number ? "number" : "hex", content.text}};
    else if (is_utf8(content.text))
      all[name] = content.text;
    else
      all[name] = json::object{{"text_hex", to_hex(as_bytes(content.text))}};
  }
  return json::serialize(all);
}

result<exact_row> exact_row_in(std::string_view json) {
  TALLYMESH_TRY(const auto parsed, parse_json(json));
  const auto damaged = make_error(errc::malformed, "the copy is damaged");
  if (!parsed.is_object()) return damaged;
  exact_row row;
  for (const auto& [name, content] : parsed.get_object()) {
    auto& restored = row[name];
    // "?" is no hexadecimal text, so `raw` is empty unless one of the two members is there.
    const auto number = text_at(content, "number");
    const auto raw =
        from_hex(text_at(content, member(content, "hex") ? "hex" : "text_hex", "?"));
    if (content.is_string())
      restored = {cell_type::untyped, std::string(content.get_string())};
    else if (!number.empty() && number.find_first_not_of("0123456789+-.eE") == number.npos
             && number.find("--") == number.npos)
      restored = {cell_type::number, number};
    else if (raw && member(content, "hex"))
      restored = {cell_type::bytes, to_hex(*raw)};
    else if (raw)
      restored = {cell_type::untyped, std::string(raw->begin(), raw->end())};
    else if (!content.is_null())
      return damaged;
  }
  return row;
}

result<void> replica::begin() {
  outbox_ = outbox_state::unused;
  TALLYMESH_CHECK(begin_as_applier());
  const auto sends = [](const table_binding& binding) { return binding.settings.sends(); };
  // A blocked table keeps its capture, and triggers of other tables can write it (R2.2).
  const auto is_captured = [](const table_binding& binding) {
    return binding.settings.sends() && !binding.sends_by_log;
  };
  if (plan_.reads_log()
      || (std::ranges::none_of(plan_.tables, sends)
          && std::ranges::none_of(plan_.blocked, is_captured)))
    return {};
  // If this query fails, the state stays `locked`, which tells `begin_batch` where it has
  // failed.
  outbox_ = outbox_state::locked;
  TALLYMESH_TRY(last_entry_, local.number("newest_entry"));
  outbox_ = outbox_state::open;
  return {};
}

/// In MySQL, LOCK TABLES on a captured table also locks the outbox, because its triggers write
/// that. No captured table can be written then, but the others need not wait. They do wait if
/// our writes fire triggers of the application, because only the outbox shows what these do to
/// captured tables (R2.2).
result<void> replica::begin_batch() {
  const auto begun = begin();
  if (begun || outbox_ != outbox_state::locked || begun.error().code != errc::overloaded
      || std::ranges::any_of(plan_.tables, &table_binding::fires_triggers))
    return begun;
  TALLYMESH_CHECK(local.run("rollback"));
  return begin_as_applier();
}

result<void> replica::begin_as_applier() {
  fresh_tables_.clear();
  has_fresh_keys_ = false;
  skips_foreign_keys_ = plan_.acts_as_replica;
  // The triggers are switched on for the whole session, so once is enough.
  if (!has_triggers_) {
    TALLYMESH_TRY(const auto switches,
                  local.sql().enable_triggers(local.session(), plan_.enabled_triggers));
    TALLYMESH_CHECK(local.run_all(switches));
    has_triggers_ = true;
  }
  TALLYMESH_CHECK(local.execute("begin"));
  TALLYMESH_CHECK(local.execute("begin_applying"));
  // L9: the log has our writes too. The mark lets the stream skip them.
  if (const auto& mark = plan_.log.applier_mark; !mark.empty())
    TALLYMESH_CHECK(local.execute("mark_as_applied", {{"mark", local.sql().text(mark)}}));
  if (plan_.acts_as_replica) {
    TALLYMESH_CHECK(local.execute("act_as_replica"));
  }
  return {};
}

result<void> replica::with_limited_waits(const std::function<result<void>()>& work) {
  const bool waits = may_wait();
  if (!waits) TALLYMESH_CHECK(local.execute("refuse_locks"));
  on_lock_ = waits ? lock_policy::wait : lock_policy::refuse;
  const auto done = work();
  // `attempt` switches to `refuse` if a wait runs out during `work`.
  const bool has_refused_locks = on_lock_ != lock_policy::wait;
  on_lock_ = lock_policy::fail;
  if (!has_refused_locks) return done;
  const auto restored = local.execute("wait_for_locks");
  return done ? restored : done;
}

/// A lock timeout normally fails the whole transaction. Within `with_limited_waits`, it becomes
/// the refusal of this one attempt, so that only the row that has met the lock waits. After the
/// first timeout, these attempts wait for no lock for 30 seconds.
result<std::optional<applying::violation>>
replica::attempt(const std::function<result<void>()>& work) {
  using applying::violation;
  constexpr std::chrono::seconds pause(30);
  const auto began = clock::now();
  std::optional<error> lock;
  auto reason = local.attempt([&]() -> result<void> {
    auto done = work();
    if (done || on_lock_ == lock_policy::fail || done.error().code != errc::overloaded)
      return done;
    lock = done.error();
    return make_error(errc::refused, locked_problem);
  });
  if (lock && !reason) return *lock; // in MySQL, a deadlock ends the whole transaction
  if (!reason) return reason.error();
  std::optional<violation> failure;
  if (*reason)
    failure = violation{lock ? violation::kind::locked : violation::kind::rejected,
                        std::move(**reason)};
  if (!lock || on_lock_ != lock_policy::wait) return failure;
  lost_time_ += clock::now() - began;
  next_wait_ = clock::now() + pause;
  on_lock_ = lock_policy::refuse;
  TALLYMESH_CHECK(local.execute("refuse_locks"));
  return failure;
}

result<bool> replica::is_locked(const table_binding& binding) {
  const auto& table = binding.table;
  if (binding.is_blocked
      || (outbox_ == outbox_state::locked
          && (binding.settings.sends() || !table.all_triggers.empty())))
    return true;
  const auto lock = local.sql().fill("lock_for_writing", {{"table", table.sql_name}});
  if (lock.empty()) return false;
  bool has_met_lock = false;
  TALLYMESH_CHECK(local.attempt([&]() -> result<void> {
    const auto done = local.run_all({lock});
    has_met_lock = !done && done.error().code == errc::overloaded;
    return has_met_lock ? make_error(errc::refused, locked_problem) : done;
  }));
  return has_met_lock;
}

/// An earlier page can have switched foreign keys off, or made deferred constraints immediate.
/// So each page restores the settings with which the transaction began.
result<void> replica::begin_page() {
  skips_foreign_keys_ = plan_.acts_as_replica;
  TALLYMESH_CHECK(local.execute("begin_applying"));
  return local.run_all({"savepoint tally_page"});
}

result<void> replica::end_page(bool is_kept) {
  if (!is_kept) TALLYMESH_CHECK(local.run("rollback to savepoint tally_page"));
  return local.run_all({"release savepoint tally_page"});
}

result<const local_table*> replica::describe(const std::string& name) {
  if (!fresh_tables_.contains(name)) {
    TALLYMESH_TRY(auto table, local.describe(name));
    fresh_tables_.emplace(name, std::move(table));
  }
  return &fresh_tables_.at(name);
}

result<void> replica::read_catalog(const std::set<const table_binding*>& tables) {
  for (const auto* binding : tables) {
    TALLYMESH_CHECK(describe(binding->settings.local));
  }
  if (tables.empty() || has_fresh_keys_) return {};
  has_fresh_keys_ = true;
  return refresh_foreign_keys(/*is_needed=*/true);
}

result<void> replica::refresh_foreign_keys(bool is_needed) {
  const auto query = local.sql().fill("keys_version");
  TALLYMESH_TRY(auto version,
                query.empty() ? std::vector<text_row>() : rows_of(local.session(), query));
  const bool must_read = query.empty() ? is_needed : version != keys_version_;
  if (!must_read) return {};
  TALLYMESH_TRY(keys_, local.sql().foreign_keys(local.session()));
  keys_version_ = std::move(version);
  return {};
}

result<void> replica::check_triggers(const table_binding& binding) {
  const auto query = local.sql().fill("triggers_version",
                                      {{"table_name", local.sql().text(binding.table.name)}});
  if (query.empty()) return {};
  TALLYMESH_TRY(auto version, rows_of(local.session(), query));
  if (triggers_versions_.contains(&binding) && triggers_versions_.at(&binding) == version)
    return {};
  TALLYMESH_TRY(const auto table, local.describe(binding.settings.local));
  if (table.application_triggers != binding.table.application_triggers)
    return make_error(errc::expired,
                      "the triggers of " + binding.settings.local + " have changed");
  triggers_versions_[&binding] = std::move(version);
  return {};
}

const local_table& replica::table_of(const table_binding& binding) const {
  const auto fresh = fresh_tables_.find(binding.settings.local);
  return fresh != fresh_tables_.end() && fresh->second.sql_name == binding.table.sql_name
             ? fresh->second
             : binding.table;
}

result<void> replica::skip_foreign_keys() {
  skips_foreign_keys_ = skips_foreign_keys_ || local.sql().traits.can_skip_foreign_keys;
  return local.execute("skip_foreign_keys");
}

result<std::vector<exact_row>> replica::read(const local_table& table,
                                             const sql_fragment& condition) {
  const auto& sql = local.sql();
  std::vector<exact_row> rows;
  bool is_too_large = false;
  const auto tagged =
      join(table.columns, [&](const auto& column) { return sql.tagged_value(column); });
  TALLYMESH_CHECK(
      local.each_row("read_whole_rows",
                     {{"values", tagged}, {"table", table.sql_name}, {"condition", condition}},
                     [&](database::session::row found) {
                       const auto values = found.values;
                       // A value that is too large comes as "!" (dialect::tagged_value).
                       is_too_large = is_too_large || std::ranges::count(values, "!") > 0;
                       auto& row = rows.emplace_back();
                       for (std::size_t i = 0; i < values.size(); ++i)
                         row[table.columns[i].name] = untagged(values[i]);
                     }));
  if (is_too_large)
    return make_error(errc::refused,
                      "a value of " + table.name
                          + " is too large to be copied; raise max_allowed_packet");
  return rows;
}

result<void> replica::collect_writes(bool is_on) {
  if (is_on && !collected_) collected_ = collected_writes();
  return is_on || !collected_ ? result<void>() : send_collected();
}

result<void> replica::send_collected() {
  const auto all = std::exchange(collected_, {})->all;
  return all.empty() ? result<void>()
                     : local.session().execute_all(local.sql().for_application(all));
}

result<void> replica::write(sql_fragment statement) {
  if (!collected_)
    return local.session().execute_all(local.sql().for_application({std::move(statement)}));
  if (collected_->size_bytes + statement.size() > max_collected_bytes) {
    TALLYMESH_CHECK(send_collected());
    collected_ = collected_writes();
  }
  collected_->size_bytes += statement.size();
  collected_->inserts_into = {};
  collected_->all.push_back(std::move(statement));
  return {};
}

result<void> replica::insert(const local_table& table, const exact_row& row) {
  const auto& sql = local.sql();
  std::vector<sql_fragment> names, values;
  for (const auto& column : table.columns)
    if (const auto found = row.find(column.name); found != row.end() && !column.is_generated) {
      names.push_back(identifier(column.name));
      values.push_back(sql.parameter(found->second));
    }
  const auto columns = join(names, std::identity()), row_text = join(values, std::identity());
  // If the last statement inserts into the same columns, this row joins its list of values.
  if (collected_ && collected_->inserts_into == table.sql_name + columns
      && collected_->size_bytes + row_text.size() <= max_collected_bytes) {
    collected_->size_bytes += row_text.size() + std::string_view(", ()").size();
    collected_->all.back() += ", (" + row_text + ")";
    return {};
  }
  TALLYMESH_CHECK(write(sql.fill("insert_row", {{"conflict_clause", table.conflict_clause},
                                                {"table", table.sql_name},
                                                {"columns", columns},
                                                {"values", row_text}})));
  if (collected_) collected_->inserts_into = table.sql_name + columns;
  return {};
}

result<void> replica::update(const local_table& table, const exact_row& values,
                             const sql_fragment& condition) {
  const auto value_of = [&](const std::string& column) {
    return local.sql().parameter(values.at(column));
  };
  return update_to(table, values, value_of, condition);
}

/// A join with a list of values would be shorter, but needs the types and collations of the
/// columns. In a CASE, the server reads each value as it would in an assignment.
result<void> replica::update_each(const local_table& table, std::span<const row_update> rows,
                                  const sql_fragment& condition) {
  const auto choice_for = [&](const std::string& column) {
    sql_fragment choice = "case";
    for (const auto& row : rows)
      choice +=
          " when " + row.condition + " then " + local.sql().parameter(row.values.at(column));
    return choice + " else " + identifier(column) + " end";
  };
  return update_to(table, rows.front().values, choice_for, condition);
}

result<void>
replica::update_to(const local_table& table, const exact_row& values,
                   const std::function<sql_fragment(const std::string&)>& expression_for,
                   const sql_fragment& condition) {
  const auto& sql = local.sql();
  std::vector<sql_fragment> assignments, unchanged;
  for (const auto& column : table.columns) {
    const auto name = identifier(column.name);
    if (values.contains(column.name) && !column.is_generated)
      assignments.push_back(name + " = " + expression_for(column.name));
    else if (column.updates_itself) // R1.1: assigning it keeps the database from changing it
      unchanged.push_back(name + " = " + name);
  }
  if (assignments.empty()) return {};
  append(assignments, unchanged);
  return write(sql.fill("update_rows", {{"conflict_clause", table.conflict_clause},
                                        {"table", table.sql_name},
                                        {"assignments", join(assignments, std::identity())},
                                        {"condition", condition}}));
}

result<void> replica::set_defaults(const local_table& table,
                                   std::span<const std::string> columns,
                                   const sql_fragment& condition) {
  if (columns.empty()) return {};
  const auto assignment = [](const std::string& name) {
    return identifier(name) + " = default";
  };
  return write(local.sql().fill("update_rows", {{"conflict_clause", table.conflict_clause},
                                                {"table", table.sql_name},
                                                {"assignments", join(columns, assignment)},
                                                {"condition", condition}}));
}

result<void> replica::remove(const local_table& table, const sql_fragment& condition) {
  return local.write_rows("delete_rows", {{"table", table.sql_name}, {"condition", condition}});
}

result<void> replica::probe_removal(const local_table& table, const sql_fragment& condition) {
  if (skips_foreign_keys_ || !local.sql().traits.can_skip_foreign_keys) return {};
  TALLYMESH_CHECK(local.run("savepoint tally_probe"));
  TALLYMESH_CHECK(remove(table, condition));
  return local.run_all({"rollback to savepoint tally_probe"});
}

result<void> replica::remove_alone(const local_table& table, const sql_fragment& condition) {
  if (skips_foreign_keys_ || !local.sql().traits.can_skip_foreign_keys)
    return remove(table, condition);
  TALLYMESH_CHECK(local.execute("skip_foreign_keys"));
  // `begin_applying` switches the foreign keys on again, also if the delete has failed.
  const auto removed = remove(table, condition);
  TALLYMESH_CHECK(local.execute("begin_applying"));
  return removed;
}

result<void> replica::keep(std::span<const undo_copy> copies) {
  std::vector<cell_row> rows;
  for (const auto& copy : copies)
    rows.push_back({text_or_null(copy.table), text_or_null(name_of(copy.action)),
                    text_or_null(exact_json(copy.id)), text_or_null(exact_json(copy.values)),
                    number_cell(copy.height), text_or_null(copy.cause.to_text()),
                    text_or_null(copy.identity)});
  return local.sql().load(
      local.session(),
      local.sql().table("tally_undo")
          + " (local_table, action, row_id, old_row, height, row_key, row_identity)",
      rows);
}

/// While foreign keys are off, nothing keeps another session from deleting a parent that we
/// have found. So the query that finds it also locks it until our commit.
sql_fragment replica::parent_lock() const {
  return skips_foreign_keys_ ? local.sql().fill("lock_parent") : "";
}

bool replica::is_unchecked(const foreign_key& key, const local_table& table) const {
  return key.child_table == table.sql_name && (skips_foreign_keys_ || key.is_deferrable);
}

bool replica::has_unchecked_constraints(const local_table& table) const {
  return !table.deferred_constraints.empty()
         || std::ranges::any_of(keys_,
                                [&](const auto& key) { return is_unchecked(key, table); });
}

result<std::string> replica::violated_constraint(const local_table& table,
                                                 const sql_fragment& condition,
                                                 const exact_row* changed) {
  for (const auto& key : foreign_keys()) {
    const auto is_changed = [&](const auto& part) {
      return changed == nullptr || changed->contains(part.child);
    };
    if (!is_unchecked(key, table) || std::ranges::none_of(key.parts, is_changed)) continue;
    // A row with NULL in the foreign key needs no parent. With MATCH FULL, that holds only if
    // all its columns are NULL.
    const auto has_value = [](const auto& part) {
      return identifier(part.child) + " is not null";
    };
    TALLYMESH_TRY(
        const bool is_orphan,
        local.exists(
            "has_orphans",
            arguments_of(
                key, {{"condition", condition},
                      {"has_values", join(key.parts, has_value,
                                          key.matches_full ? sql_fragment(" or ") : " and ")},
                      {"lock", parent_lock()}})));
    if (is_orphan) return orphan_text(key);
  }
  for (const auto& [name, values, conflict, predicate] : table.deferred_constraints) {
    TALLYMESH_TRY(const bool has_conflict,
                  local.exists("violates_deferred_constraint", {{"table", table.sql_name},
                                                                {"condition", condition},
                                                                {"values", values},
                                                                {"conflict", conflict},
                                                                {"predicate", predicate}}));
    if (has_conflict) return "another row has the same values (constraint " + name + ")";
  }
  return std::string();
}

result<std::string> replica::missing_parent(const local_table& table, const exact_row& row) {
  const auto has_value = [&](const auto& part) {
    return row.contains(part.child) && row.at(part.child).type != cell_type::null;
  };
  const auto is_parent = [&](const auto& part) {
    return identifier(part.parent) + " " + part.equals + " "
           + local.sql().parameter(row.at(part.child));
  };
  for (const auto& key : foreign_keys()) {
    if (!is_unchecked(key, table) || !std::ranges::all_of(key.parts, has_value)) continue;
    TALLYMESH_TRY(
        const bool has_parent,
        local.exists("find_parent", {{"parent", key.parent},
                                     {"condition", join(key.parts, is_parent, " and ")},
                                     {"lock", parent_lock()}}));
    if (!has_parent) return orphan_text(key);
  }
  return std::string();
}

/// R5.1: the owner of a table can make even a SELECT run code, so its effects are rolled back.
result<void> replica::read_others(std::string_view section, const sql_arguments& arguments,
                                  const database::session::row_visitor& visit) {
  TALLYMESH_CHECK(local.run("savepoint tally_read"));
  TALLYMESH_CHECK(local.each_row(section, arguments, visit));
  return local.run_all({"rollback to savepoint tally_read", "release savepoint tally_read"});
}

result<std::uint64_t> replica::count_children(const foreign_key& key,
                                              const sql_fragment& condition) {
  std::uint64_t count = 0;
  TALLYMESH_CHECK(read_others(
      "count_children", arguments_of(key, {{"condition", condition}}),
      [&](database::session::row values) { count = number_in(*values.values.front()); }));
  return count;
}

/// The children are found by a join with the parent, because the columns of the two can differ
/// in type and collation.
result<replica::referrers>
replica::referrers_of(const foreign_key& key, const local_table& parent, const exact_row& row) {
  const auto& sql = local.sql();
  std::vector<sql_fragment> is_parent, columns, tagged;
  for (const auto& part : key.parts) {
    if (!row.contains(part.parent) || row.at(part.parent).type == cell_type::null)
      return referrers();
    is_parent.push_back("tally_parent." + matching(sql, parent, part_of(row, {part.parent})));
    columns.push_back("tally_child." + identifier(part.child));
    // We have no description of the child, so its column is read with the type of the parent's.
    auto column = *parent.find(part.parent);
    column.name = part.child;
    tagged.push_back(sql.tagged_value(column));
  }
  referrers children;
  const auto arguments = arguments_of(
      key,
      {{"values", join(tagged, std::identity())},
       {"child_columns", join(columns, std::identity())},
       {"condition", join(is_parent, std::identity(), " and ")},
       {"columns", join(key.parts, [](const auto& part) { return identifier(part.child); })}});
  TALLYMESH_CHECK(
      read_others("referring_values", arguments, [&](database::session::row values) {
        // Each row of the result is one spelling of the parent's values, such as 'a' or 'A'.
        // Its first column is the count, so the values begin at 1.
        if (children.count > 0) children.condition += " or ";
        children.count += number_in(*values["row_count"]);
        for (std::size_t i = 0; i < key.parts.size(); ++i)
          children.condition += (i > 0 ? " and " : sql_fragment())
                                + identifier(key.parts[i].child) + " " + key.parts[i].equals
                                + " " + sql.parameter(untagged(values.values[i + 1]));
      }));
  children.condition = "(" + children.condition + ")";
  return children;
}

result<std::uint64_t> replica::count_orphans(const foreign_key& key,
                                             const referrers& children) {
  return count_children(
      key, children.condition + " and "
               + local.sql().fill("lacks_parent", arguments_of(key, {{"lock", ""}})));
}

result<std::vector<entry>> replica::take_captured() {
  std::vector<entry> captured;
  if (outbox_ != outbox_state::open) return captured;
  std::vector<std::uint64_t> numbers;
  TALLYMESH_CHECK(each_captured(local, plan_,
                                local.sql().fill("is_captured_since", {{"last", last_entry_}}),
                                [&](const entry& change) {
                                  numbers.push_back(change.number);
                                  if (change.table != nullptr) captured.push_back(change);
                                }));
  TALLYMESH_CHECK(in_parts(numbers, [&](const auto& part) {
    return local.execute("delete_entries", {{"numbers", number_list(part)}});
  }));
  return captured;
}

result<std::vector<applying::violation>>
in_passes(replica& transaction, std::vector<std::size_t>& items,
          const std::function<result<void>(std::size_t)>& write) {
  constexpr int max_passes = 12;
  std::vector<applying::violation> reasons;
  for (int pass = 1; !items.empty(); ++pass) {
    const auto tried = std::exchange(items, {});
    reasons.clear();
    for (const auto item : tried) {
      TALLYMESH_TRY(auto reason, transaction.attempt([&] { return write(item); }));
      if (!reason) continue;
      items.push_back(item);
      reasons.push_back(std::move(*reason));
    }
    if (items.size() == tried.size() || pass == max_passes) break;
    std::ranges::reverse(items); // a chain of rows in the wrong order then needs one pass
  }
  return reasons;
}

} // namespace tallymesh::tally::sync
