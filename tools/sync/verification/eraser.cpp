#include "tools/sync/verification/eraser.hpp"

#include "tools/sync/targets/tables/row_writer.hpp"

namespace tallymesh::tally::sync {

namespace {

using applying::local_row, applying::row_write;
using finding = row_trail::finding;

/// Notes why the values are not gone yet. Returns false, so that a function of the eraser can
/// return it.
bool stays(erased_row& row, erasure_stage stage, std::string problem = {}) {
  row.stage = stage;
  row.problem = std::move(problem);
  return false;
}

std::string request_to_application(const erased_row& row, const table_binding& binding) {
  std::vector<std::string> columns;
  for (const auto& name : present_names(*binding.declared, row.scope.fields))
    if (const auto* shared = binding.column_of(name)) columns.push_back(shared->column.name);
  return row.is_whole()
             ? "delete it from " + binding.settings.local
             : "set " + joined(columns) + " in " + binding.settings.local + " to NULL or ''";
}

/// Whether the account can have sent rows that it may not read. Orders hide the keys of such
/// rows from it, so it cannot find them.
bool may_store_unreadable_rows(const table_binding& binding) {
  const auto& declared = *binding.declared;
  const auto actor = binding.account.actor();
  if (may_read(declared, actor)) return false;
  return std::ranges::any_of(declared.storers, [&](const contracts::grantee& storer) {
    const auto is_unreadable = [&](const std::string& owner) {
      return !may_read(declared, actor, {{storer.name, owner}});
    };
    return contracts::covers(storer, actor, {})
           || std::ranges::any_of(own_values(storer, actor), is_unreadable);
  });
}

} // namespace

result<bool> eraser::advance(std::chrono::milliseconds time) {
  const auto deadline = std::chrono::steady_clock::now() + time;
  TALLYMESH_CHECK(rows_.read_new_orders());
  TALLYMESH_TRY(auto open, rows_.read(ours_.sql().fill("is_open_erasure")));
  if (open.empty()) return false;
  TALLYMESH_TRY(const auto state, local_.state());
  // Orders that wait for a person can be many, and must not delay the others, so they go last.
  // Within both groups, we begin after the order at which the last call ran out of time.
  std::ranges::stable_sort(open, {}, [&](const erased_row& row) {
    return std::pair(!row.problem.empty(), row.number <= last_examined_);
  });
  bool has_work = false;
  std::vector<erased_row> purged;
  for (auto& row : open) {
    last_examined_ = row.number;
    const auto before = std::tuple(row.stage, row.local_key, row.problem);
    row.problem.clear();
    const auto examined = examine(row, state);
    // After `overloaded`, such as from a lock, the order stays open for the next call.
    if (!examined && examined.error().code != errc::overloaded) return examined.error();
    const bool is_gone = examined && *examined;
    TALLYMESH_CHECK(purge_undo(row, plan_.of_local(row.local_table)));
    if (is_gone || row.stage == erasure_stage::kept) TALLYMESH_CHECK(purge_records(row));
    // The digest of the old values would confirm a guess of them, so it goes as soon as they
    // are gone.
    if ((is_gone || !row.is_open()) && !row.old_values.empty()) {
      row.old_values.clear();
      TALLYMESH_CHECK(rows_.save(row));
    }
    if (is_gone)
      purged.push_back(row);
    else if (!row.problem.empty() || before != std::tie(row.stage, row.local_key, row.problem))
      TALLYMESH_CHECK(rows_.save(row));
    // An order that still has the same problem waits for a person, so another pass would not
    // help it. Any other order has moved on, or can do so by itself.
    has_work = has_work || row.problem.empty() || row.problem != std::get<2>(before);
    if (std::chrono::steady_clock::now() > deadline) break;
  }
  writer_.reset();
  if (purged.empty()) return has_work;
  TALLYMESH_TRY(const bool is_clean, purge_old_pages());
  const auto save_purged = [&]() -> result<void> {
    for (auto& row : purged) {
      if (is_clean) row.stage = erasure_stage::erased;
      row.problem = is_clean ? ""
                             : "the write-ahead log can still have its values; end the long "
                               "transaction that reads the database";
      observations_.erase(row.number);
      TALLYMESH_CHECK(rows_.save(row));
    }
    return {};
  };
  TALLYMESH_CHECK(ours_.transaction(save_purged));
  return has_work;
}

result<bool> eraser::examine(erased_row& row, const sync_state& state) {
  using enum erasure_stage;
  const auto* binding = plan_.of_local(row.local_table);
  // A table that has a problem has no binding either, but its rows are still there.
  if (binding == nullptr && !row.local_table.empty()
      && std::ranges::count(plan_.problems, row.local_table, &problem::table) > 0)
    return stays(row, row.stage, row.local_table + " is blocked; see `tally sync check`");
  // The table has left the file, but may only have been renamed. Each order is read once, so a
  // table that shares the chain's table by now would never get it. It takes the order over.
  for (const auto* bindings : {&plan_.tables, &plan_.blocked})
    for (const auto& successor : *bindings)
      if (binding == nullptr && successor.settings.chain == row.key.table) {
        TALLYMESH_CHECK(ours_.execute(
            "copy_erasure", {{"number", row.number},
                             {"table_name", ours_.sql().text(successor.settings.local)}}));
      }
  // Without a table, or without a key in it, there is no local row to look for. The source must
  // purge its own stores all the same.
  if (binding == nullptr || binding->rules.is_keyless) {
    TALLYMESH_TRY(const auto trail, source_.follow(row, whereabouts::here));
    if (trail.state == finding::unsettled) return false;
    return binding == nullptr || stays(row, kept, "its table has no key");
  }
  // Unsent changes can have moved the row, and they get no outcome while nothing can be sent.
  // So the order waits.
  if (binding->settings.sends() && !plan_.can_send) return false;
  // Until the applier has passed the order, it can still write the values again. Its position
  // counts too, because tally_history follows that.
  const bool is_mirror = binding->settings.is_mirror();
  if (binding->receives
      && (state.loaded_for != plan_.load_version || number_in(state.position) < row.height
          || (is_mirror ? state.height : state.local_height.value_or(0)) < row.height))
    return false;
  if (row.key.hex.empty()) {
    // The order hides its key from an account that may not read the row. The table can still
    // have that row if it has sent it, or has kept it from a time with other rights. A
    // comparison shows such a row, unless a person has accepted it.
    const bool may_have_row =
        (binding->settings.sends()
         && (!binding->rules.may_read || may_store_unreadable_rows(*binding)))
        || !state.table(row.local_table).verified.accepted.empty();
    if (may_have_row && !is_mirror)
      return stays(row, kept, "its account may not see which row is meant");
    return is_mirror ? true : examine_absence(row, *binding);
  }
  if (!key_values(*binding->declared, row.key))
    return is_mirror || stays(row, kept, "its key is of an earlier version of the table");
  return is_mirror ? examine_mirror(row, *binding) : examine_table(row, *binding);
}

/// Reads the local row under the order's present key, and returns those of its values that must
/// go.
result<eraser::observation> eraser::inspect_row(const erased_row& row,
                                                const table_binding& binding,
                                                local_database& local,
                                                const sql_fragment& lock) {
  const auto found = read_local_row(local, binding, row.local_key, lock);
  // `refused` means that the key does not fit its columns, and `ambiguous` that the database
  // has found a row with another key. In both cases, no row has this key.
  if (!found && found.error().code != errc::refused) return found.error();
  observation seen{row.local_key};
  if (!found || found->state == local_row::presence::absent
      || found->state == local_row::presence::ambiguous)
    return seen;
  auto values = found->values;
  // A value that does not fit its field is missing in `values`, but must go too. A dummy stands
  // for it.
  for (const auto* shared : binding.columns())
    if (find(values, shared->field->name) == nullptr)
      put(values, shared->field->name, value_list{true});
  seen.values = row.erased_values(binding, values);
  // If a table shares only its key, the existence of the row is what must be erased. So the key
  // counts among its values.
  if (row.is_whole() && binding.columns().size() == binding.rules.key.size())
    seen.values = values;
  return seen;
}

/// A mirror has the chain's row, unless that waits, or a recovery has lost blocks (R4.5).
result<bool> eraser::examine_mirror(erased_row& row, const table_binding& binding) {
  TALLYMESH_TRY(const auto trail, source_.follow(row, whereabouts::here));
  if (trail.state == finding::unsettled) return false;
  TALLYMESH_TRY(const auto seen, inspect_row(row, binding, local_));
  if (!seen.values || (!row.is_whole() && seen.values->empty())) return true;
  TALLYMESH_TRY(const auto where, rows_.locate(row, binding));
  // If `locate` has found a new key, the row must be read there, which the next call does.
  if (row.local_key != seen.key) return false;
  // If the chain has another row under this key, the local one normally is that row, and stays.
  // But a mirror that keeps the rows of lost blocks gets only erasures, so it can still have
  // the erased row. We purge it then, unless the order is for an earlier key.
  if (where == whereabouts::elsewhere && (!plan_.keeps_lost_rows || row.scope.is_earlier_key))
    return true;
  return purge_table(row, binding, seen);
}

/// The application can move, delete or insert the row while we search for it. Say that we first
/// asked the source and then read the table: a new key in between would make the row seem gone.
/// So the row is read first, and whatever has happened to it before is among the changes that
/// the source then shows. If these give it another key, we read again.
///
/// A log shows changes only later. So there the row is remembered in `observations_`, and
/// counts only if it is the same when the log has been sent up to that position.
result<bool> eraser::examine_table(erased_row& row, const table_binding& binding) {
  using enum erasure_stage;
  const auto earlier = observations_.extract(row.number);
  if (earlier) {
    TALLYMESH_TRY(const bool is_unread, source_.has_unsent(earlier.mapped().position));
    if (is_unread) {
      observations_[row.number] = earlier.mapped();
      return false;
    }
  }
  observation seen;
  auto where = whereabouts::here;
  row_trail trail;
  constexpr int max_moves = 3;
  for (int moves = 0; moves == 0 || seen.key != row.local_key; ++moves) {
    if (moves == max_moves) return false;
    TALLYMESH_TRY(seen, plan_.log.is_kafka ? observation{row.local_key}
                                           : inspect_row(row, binding, local_));
    TALLYMESH_TRY(where, rows_.locate(row, binding));
    TALLYMESH_TRY(trail, source_.follow(row, where));
    where = trail.where.value_or(where);
  }
  if (trail.state == finding::unsettled || !row.is_open()) return false;
  if (trail.state == finding::given_up)
    return stays(row, kept, "a person has kept a row that may be the erased one");
  const bool is_in_table =
      seen.values && where != whereabouts::elsewhere && row.stage != replaced;
  // A declared key (R7.10) can have had two rows, and a delete does not show which one has
  // gone.
  if (row.stage == deleted && binding.rules.has_declared_key && is_in_table
      && (row.is_whole() || !seen.values->empty()))
    return stays(row, deleted, request_to_application(row, binding));
  // Behind Kafka we cannot read the table. A dummy stands for the values that its events show.
  if (plan_.log.is_kafka && trail.has_values) seen.values = value_map{{"", true}};
  const bool is_logged = binding.is_logged(row.local_key);
  // In the following cases, the local row is not the erased one, so its values do not matter.
  // After a delete, that holds only if the outbox or Kafka's events would have shown the row's
  // return. With the log of a database, we still look at the values of a row under that key.
  if (where == whereabouts::elsewhere || row.stage == replaced
      || (row.stage == deleted && (!is_logged || plan_.log.is_kafka)))
    seen.values.reset();
  const bool may_write = (binding.settings.erases || (binding.receives && !is_logged))
                         && trail.state == finding::followed;
  const bool has_values = seen.values && !seen.values->empty();
  if (trail.state == finding::lost)
    return stays(row, row.stage == deleted ? deleted : lost,
                 "it can be one of the rows that wait; first resolve what is refused");
  if (trail.state == finding::in_doubt && has_values)
    return stays(row, present,
                 "the row with this key can be a new one; first resolve what is refused");
  if (has_values && !may_write) // advice::erasure_without_event; only its text is stored
    return stays(
        row, present,
        request_to_application(row, binding)
            + (plan_.log.is_kafka ? "; if that is done, run `tally sync verify`" : ""));
  // The log can still bring a change of the row, so what we have seen counts only if a later
  // call sees the same.
  if (is_logged
      && (!earlier || earlier.mapped().key != seen.key
          || earlier.mapped().values != seen.values)) {
    TALLYMESH_TRY(seen.position, source_.end_position());
    observations_[row.number] = std::move(seen);
    return false;
  }
  // If we may write the table, a row that is erased as a whole is deleted even if all its
  // values are blank.
  if (has_values || (seen.values && row.is_whole() && may_write)) {
    TALLYMESH_TRY(const bool is_purged, purge_table(row, binding, seen));
    if (!is_purged) return false;
  }
  if (is_in_table) return examine_unshared_columns(row, binding);
  // The values are gone if we have seen the row without them, or know how it has left its key.
  // What remains is a row that is simply missing.
  if (seen.values || where != whereabouts::here || row.stage == replaced
      || row.stage == deleted)
    return true;
  return examine_absence(row, binding);
}

/// R4.9: nothing shows how the row has gone. If changes can have bypassed the capture, it may
/// only have got another key.
result<bool> eraser::examine_absence(erased_row& row, const table_binding& binding) {
  using enum erasure_stage;
  TALLYMESH_TRY(const auto state, local_.state());
  const auto& table = state.table(binding.settings.local);
  const auto& verified = table.verified;
  if (verified.differences > 0)
    return stays(row, lost,
                 "it can be among the rows of " + binding.settings.local
                     + " that differ from the chain; see `tally sync verify`");
  // A row under another key would show as a difference. So we wait for the comparison of a
  // suspected table, and for the initial load.
  if (!verified.suspicion.empty() || (!verified.comparing.empty() && verified.skipped.empty())
      || (binding.settings.sends() && table.sending != sending_phase::live))
    return stays(row, lost);
  return true;
}

/// R4.9: a column that is no longer shared still has the values of that time. But the
/// application can have written its own ones there since, and the chain no longer has the
/// erased values to tell them apart. So we do not clear it, and the row counts as kept unless
/// we can read the column and it is blank.
result<bool> eraser::examine_unshared_columns(erased_row& row, const table_binding& binding) {
  const auto erased = present_names(*binding.declared, row.scope.fields);
  for (const auto& column : binding.local_columns(binding.table)) {
    const auto recorded = binding.recorded_fields.find(column);
    if (recorded == binding.recorded_fields.end()) continue;
    const auto& name = recorded->second;
    if (!row.is_whole() && !erased.contains(name)) continue;
    TALLYMESH_TRY(const auto key, key_values(*binding.declared, row.local_key));
    const auto rows = local_.select("read_matching_columns",
                                    {{"table", binding.table.sql_name},
                                     {"columns", identifier(column) + " as content"},
                                     {"condition", binding.key_condition(local_.sql(), key)},
                                     {"lock", sql_fragment()}});
    if (!rows && rows.error().code != errc::forbidden) return rows.error();
    const auto* field = binding.declared->find_field(name);
    const auto is_blank = [&](const text_row& found) {
      const auto& text = found["content"];
      if (text.empty() || field == nullptr) return text.empty();
      const auto content = typed_value(*field, text);
      return content
             && field_binding{field, {}, *binding.table.find(column)}.is_blank(*content);
    };
    if (!rows || !std::ranges::all_of(*rows, is_blank))
      return stays(row, erasure_stage::kept, "it no longer synchronises the field " + name);
  }
  return true;
}

/// R4.8: deletes the row, or blanks its anonymised fields. If other rows refer to it, it is
/// cleared instead of deleted. The row was `seen` without a lock, so it is locked and read
/// again, and nothing changes unless it still has these values.
result<bool> eraser::purge_table(erased_row& row, const table_binding& binding,
                                 const observation& seen) {
  // If other rows refer to the row, the applier has tried to erase it already, and the inbox
  // has the outcome. An emptied row has no shared value any more, and counts as erased (R4.2).
  if (binding.receives) {
    TALLYMESH_TRY(const auto inbox,
                  ours_.select("inbox_rows_of_keys",
                               {{"keys", ours_.sql().key_list(std::array{seen.key})}}));
    for (const auto& waiting : inbox)
      if (waiting["action"] == name_of(change_action::erase)
          && waiting["status"] == name_of(inbox_status::referenced))
        return waiting.is_true("is_emptied")
               || stays(row, erasure_stage::present, "other rows refer to it");
  }
  if (!writer_) {
    TALLYMESH_TRY(writer_, connect_());
  }
  replica transaction(*writer_, plan_);
  row_write write{seen.key, row.is_whole() ? row_write::kind::erase : row_write::kind::update};
  for (const auto& [name, content] : row.is_whole() ? value_map() : *seen.values)
    write.values.emplace_back(name, value());
  write.anonymised = present_names(*binding.declared, row.scope.fields);
  applying::rows_written written;
  const auto attempt = [&]() -> result<bool> {
    TALLYMESH_CHECK(transaction.begin());
    TALLYMESH_TRY(const auto now,
                  inspect_row(row, binding, *writer_, writer_->sql().fill("lock_for_delete")));
    if (now.values != seen.values) return false;
    TALLYMESH_TRY(written, write_local_rows(transaction, plan_, {&write, 1}, 0, &binding));
    if (!written.violations.empty()) return false;
    TALLYMESH_CHECK(writer_->execute("commit_batch"));
    return true;
  };
  for (;;) {
    written = {};
    const auto is_written = attempt();
    if (is_written && *is_written) break;
    std::ignore = writer_->run("rollback");
    if (written.violations.empty()) return is_written;
    const auto& found = written.violations.begin()->second;
    if (found.cause == applying::violation::kind::locked) return false;
    // Other rows refer to the row, and a delete could cascade into rows that are not shared. So
    // we try again, and only clear its values.
    if (found.is_referenced() && write.action == row_write::kind::erase)
      write.action = row_write::kind::clear;
    else // the message of a constraint can quote the values
      return stays(row, erasure_stage::present,
                   "the database does not let us erase it; "
                       + request_to_application(row, binding));
  }
  if (!written.not_cleared.empty())
    return stays(row, erasure_stage::present,
                 "other rows refer to it, and these columns take no other value: "
                     + written.not_cleared.begin()->second);
  if (!binding.is_logged(seen.key)) return true;
  // We have written a row that this database sends, so the log will bring our change, which
  // takes the place of a held one. An anonymised row is examined again after that.
  if (!row.is_whole()) return false;
  TALLYMESH_CHECK(
      ours_.execute("release_erased_row", {{"key", ours_.sql().text(seen.key.to_text())}}));
  return true;
}

/// Removes the erased values from the row's copies in tally_undo.
///
/// Without a binding, nothing says which columns had the fields, so whole copies go.
result<void> eraser::purge_undo(const erased_row& row, const table_binding* binding) {
  const auto& sql = ours_.sql();
  TALLYMESH_TRY(const auto copies,
                ours_.select("copies_of_keys",
                             {{"keys", sql.key_list(std::set{row.key, row.local_key})}}));
  for (const auto& copy : copies) {
    TALLYMESH_TRY(const bool is_covered, covers(chain_, row, copy["row_identity"]));
    if (!is_covered) continue;
    sql_arguments arguments{{"number", copy.number("number")}};
    auto values = exact_row_in(copy["old_row"]); // a damaged copy goes as a whole
    const bool removes_single_values = !row.is_whole() && binding != nullptr && values;
    if (removes_single_values) {
      if (copy["local_table"] != binding->settings.local) continue; // a child of the row
      std::size_t removed = 0;
      for (const auto& name :
           binding->column_names_of(present_names(*binding->declared, row.scope.fields)))
        removed += values->erase(name);
      if (removed == 0) continue;
      arguments.emplace_back("old_row", sql.text(exact_json(*values)));
    }
    TALLYMESH_CHECK(removes_single_values && !values->empty()
                        ? ours_.execute("replace_copy_values", arguments)
                        : ours_.execute("delete_copy", arguments));
  }
  return {};
}

/// The inbox and the accepted differences have no values, but digests of them.
result<void> eraser::purge_records(const erased_row& row) {
  const std::set keys{row.key, row.local_key};
  TALLYMESH_CHECK(ours_.execute("forget_inbox_values", {{"keys", ours_.sql().key_list(keys)}}));
  if (plan_.of_local(row.local_table) == nullptr) return {};
  return ours_.transaction([&]() -> result<void> {
    for (const auto& key : keys) {
      TALLYMESH_CHECK(local_.change_table(row.local_table, table_events::row_erased{key}));
    }
    return {};
  });
}

/// SQLite overwrites what we delete, but its write-ahead log has the earlier pages. False if a
/// reader still needs them.
result<bool> eraser::purge_old_pages() {
  // SQLite's triggers keep old rows in tally_replaced; with a log, no trigger fills that table.
  // For the other databases, the SQL of both statements below is empty.
  if (!plan_.reads_log()) TALLYMESH_CHECK(ours_.execute("forget_trigger_values"));
  if (ours_.sql().fill("forget_old_pages").empty()) return true;
  const auto done = ours_.select("forget_old_pages");
  if (!done && done.error().code != errc::overloaded) return done.error();
  return done && !done->at(0).is_true("busy");
}

/// The chain takes one confirmation for all orders of an operation. So it is sent when none of
/// them is open, and says `kept` if the row of any order was kept.
result<void> eraser::confirm(copy_registration& copy) {
  // Behind Kafka, an order ends with an event, which is read only once. A state file that is
  // new or was restored would wait in vain for the events of orders that this copy has
  // confirmed. So an order up to `settled_height` is forgotten if the register no longer awaits
  // it. We read that height first, so that `awaited` covers all these orders.
  TALLYMESH_TRY(const auto settled_height, plan_.log.is_kafka ? rows_.read_new_orders() : 0);
  TALLYMESH_TRY(const auto awaited, copy.open_erasures(chain_));
  if (!awaited.empty()) TALLYMESH_CHECK(rows_.read_new_orders());
  TALLYMESH_TRY(const auto state, awaited.empty() ? sync_state() : local_.state());
  TALLYMESH_TRY(const auto left_behind, tables_left_behind(local_, state));
  TALLYMESH_TRY(const auto rows, rows_.read("true"));
  using operation_position = std::pair<std::uint64_t, std::uint64_t>;
  std::map<operation_position, std::vector<const erased_row*>> by_operation;
  for (const auto& row : rows)
    if (row.position) by_operation[{row.height, *row.position}].push_back(&row);
  std::vector<erasure_result> results;
  std::set<operation_position> unconfirmed;
  for (const auto& operation : awaited) {
    const operation_position at{operation.height, operation.position};
    unconfirmed.insert(at);
    const auto& orders = by_operation[at];
    if (orders.empty()) // the file of the state is new
      TALLYMESH_CHECK(ours_.transaction([&] { return rows_.add(operation.orders); }));
    if (orders.empty() || std::ranges::any_of(orders, &erased_row::is_open)) continue;
    auto& done = results.emplace_back(erasure_result{operation.height, operation.position});
    for (const auto* order : orders)
      if (order->stage == erasure_stage::kept)
        done = {done.height, done.position, erasure_outcome::kept, order->problem};
      else if (left_behind.contains(order->key.table))
        done = {done.height, done.position, erasure_outcome::kept,
                "it no longer synchronises a table that has rows of " + order->key.table};
    unconfirmed.erase(at);
  }
  // A row that is kept stays in the application's table, but need not stay in our files.
  if (std::ranges::count(results, erasure_outcome::kept, &erasure_result::outcome) > 0)
    TALLYMESH_CHECK(purge_old_pages());
  TALLYMESH_CHECK(copy.confirm(chain_, results));
  // We forget the orders that have ended and whose operation is not among the unconfirmed. An
  // order of a block that is newer than `awaited` is not among them either. But it is still
  // open, so it is not forgotten before its confirmation.
  std::vector<std::uint64_t> finished;
  for (const auto& row : rows) {
    if (row.position && unconfirmed.contains({row.height, *row.position})) continue;
    const bool is_settled = row.position && row.height <= settled_height
                            && copy.answers_for(row.key.table, row.height);
    if (!row.is_open() || is_settled) finished.push_back(row.number);
  }
  return in_parts(finished, [&](const auto& part) {
    return ours_.execute("delete_erasures", {{"numbers", number_list(part)}});
  });
}

} // namespace tallymesh::tally::sync
