#include "tools/sync/sources/outbox/sender_driver.hpp"

#include "contracts/builtin/mesh/checkpoints.hpp"
#include "messages/base/clock.hpp"
#include "tools/client/declaration.hpp"
#include "tools/sync/outbox/declared_keys.hpp"
#include "tools/sync/outbox/erasing.hpp"
#include "tools/sync/outbox/maintenance.hpp"

#include <algorithm>

namespace tallymesh::tally::sync {

namespace {

constexpr std::size_t max_window_bytes = 32 << 20;
/// E5. One day is left for the clocks, and for the way into a block.
constexpr std::uint64_t max_resend_ms =
    (contracts::checkpoints::id_days - 1) * contracts::checkpoints::day_ms;

sending::store_effect effect_named(std::string_view name) {
  using enum sending::store_effect;
  if (name == "new") return created;
  if (name == "changed") return changed;
  if (name == "unchanged") return unchanged;
  if (name == "returned") return undeleted;
  return unknown;
}

cell_row outbox_cells(const dialect& sql, const sending::entry_update& update) {
  const auto& change = *update.changed;
  const bool is_stuck =
      update.status == entry_status::paused || update.status == entry_status::waiting
      || update.status == entry_status::refused || update.status == entry_status::conflict;
  // `find_held` reads the links only of stuck entries and of parts, so no others store them.
  const bool holds_others = change.is_split || is_stuck;
  // R4.6: `chain_row` also keeps the values that a person has seen and agreed to replace. They
  // must stay there until the entry has an outcome of its own. The reason "transaction" means
  // that another entry has caused the outcome.
  const auto& on_chain =
      update.reason.empty() || update.reason == "transaction" ? change.seen : update.on_chain;
  // R4.3: what waits for a blocked table reaches the delete limiter only when that goes on.
  const bool is_judged = change.is_judged || update.reason != blocked_table_reason;
  return {number_cell(change.number),
          text_or_null(name_of(update.status)),
          text_or_null(update.reason),
          text_or_null(sql.portable(update.detail)),
          update.height > 0 ? number_cell(update.height) : database::cell(),
          text_or_null(on_chain ? sql.portable(json_text(*on_chain)) : ""),
          text_or_null(change.transaction),
          text_or_null(change.operation),
          text_or_null(sql.portable(steps_text(change.steps))),
          text_or_null(stored_key(change)),
          text_or_null(change.old_key.to_text()),
          number_cell(change.attempts),
          number_cell(is_judged ? 1 : 0),
          text_or_null(holds_others ? join(change.provides, std::identity(), " ") : "")};
}

/// R2.9, R4.3. The delete limiter counts a split transaction only once, and only its pending
/// parts. So if one part is in a blocked table, also in another window, the `entries` of this
/// window wait for that table too, and are not counted before it goes on.
result<void> wait_for_tables_of_parts(local_database& local, const plan& planned,
                                      const sql_fragment& parts, std::vector<entry>& entries) {
  if (planned.blocked.empty()) return {};
  TALLYMESH_TRY(const auto tables, local.select("tables_of_parts", {{"parts", parts}}));
  for (const auto& row : tables) {
    const auto* blocked = planned.blocked_table(row["local_table"]);
    if (blocked == nullptr || !blocked->settings.sends()) continue;
    for (auto& change : entries)
      if (change.operation.empty() && !change.waits_for_table())
        change.problem = error{errc::bad_config,
                               blocked->settings.local + " has a problem, which `status` names",
                               blocked_table_reason};
  }
  return {};
}

} // namespace

sender_driver::sender_driver(const settings& file, const plan& planned, local_database& local,
                             chain_view& chain, const sync_state& state)
    : plan_(planned), local_(local), chain_(chain),
      machine_({state.instance, file.is_atomic, file.max_deletes,
                local.sql().traits.knows_transactions}),
      truncates_(planned, local, chain, state), instance_(state.instance),
      splits_(local, planned, state.instance), deletes_(state.sender_deletes) {}

result<sending::end_round> sender_driver::round() {
  end_ = {.has_progress = true};     // if entries are folded, the round ends there
  TALLYMESH_CHECK(splits_.finish()); // the last round may have been interrupted
  TALLYMESH_TRY(const auto decided, local_.select("last_decision"));
  last_decision_ = decided.empty() ? std::nullopt : std::optional(decided.front()["value"]);
  is_outdated_ = false;
  for (std::optional<sending::event> next = sending::round_started{}; next;)
    for (const auto& effect : machine_.handle(std::move(*next))) {
      TALLYMESH_TRY(
          next, std::visit([&](const auto& request) { return carry_out(request); }, effect));
      if (is_outdated_) return end_;
    }
  TALLYMESH_TRY(const bool has_ended, splits_.finish());
  end_.has_progress |= has_ended;
  return end_;
}

sender_driver::answer sender_driver::carry_out(const sending::end_round& end) {
  end_ = end;
  return std::nullopt;
}

/// Reads the window, and all that the sender must know about it. Two steps can rewrite entries:
/// the purge of erased values, and the folding of a REPLACE. What we have read is then out of
/// date, so the round ends without an answer, and the next one reads again.
sender_driver::answer sender_driver::carry_out(const sending::read_window& request) {
  sending::window_read window{.deletes = deletes_};
  TALLYMESH_CHECK(read_turn(window, request));
  if (window.entries.empty()) return window;
  TALLYMESH_CHECK(truncates_.see(window.entries));
  TALLYMESH_TRY(const bool has_changed, purge_erased_values(window.entries));
  if (has_changed) return std::nullopt;
  if (const auto replaced = replaced_rows(window.entries);
      local_.sql().traits.knows_transactions && !replaced.empty()) {
    TALLYMESH_CHECK(local_.transaction([&] { return fold(replaced); }));
    return std::nullopt;
  }
  TALLYMESH_CHECK(complete_overwrites(window));
  TALLYMESH_CHECK(find_unfinished_groups(window, request.status));
  TALLYMESH_TRY(window.held, find_held(window.entries, window.split.has_value()));
  if (window.split && window.split->stage == sending::split_stage::queued) {
    TALLYMESH_CHECK(
        wait_for_tables_of_parts(local_, plan_, splits_.is_part_of(*split_), window.entries));
  }
  // Parts that are to be discarded need no judgement of their transaction.
  if (window.split && !window.entries.front().is_given_up())
    TALLYMESH_CHECK(sum_up(*window.split));
  if (window.split && std::ranges::any_of(window.entries, &entry::is_keyless)) {
    TALLYMESH_TRY(window.split->has_keyed_parts, splits_.has_unfinished_keyed_parts(*split_));
  }
  TALLYMESH_CHECK(find_empty_tables(window));
  TALLYMESH_CHECK(refuse_duplicates(local_, plan_, window));
  return window;
}

/// R4.8: takes the values of erased rows out of the entries before they are sent. We cannot
/// leave that to the chain, which takes an erased row that is deleted and inserted again for a
/// new one. So the orders are read before each round. Returns whether entries have changed.
result<bool> sender_driver::purge_erased_values(const std::vector<entry>& entries) {
  anonymised_.clear();
  erased_rows orders(plan_, local_, chain_);
  if (!orders.can_concern_sender() && refused_rows_.empty()) return false;
  TALLYMESH_CHECK(orders.read_new_orders());
  for (const auto& key : refused_rows_) {
    TALLYMESH_CHECK(orders.reopen(key));
  }
  std::set<row_key> keys;
  for (const auto& change : entries)
    each_key(change, [&](const row_key& key) { keys.insert(key); });
  TALLYMESH_TRY(auto rows, orders.open_under(keys));
  bool has_changed = false;
  for (auto& row : rows) {
    const auto* binding = plan_.of_local(row.local_table);
    // The table is blocked, so we cannot read its entries now. They are not sent either (R2.9).
    if (binding == nullptr && plan_.blocked_table(row.local_table) != nullptr) continue;
    TALLYMESH_TRY(const auto where,
                  binding != nullptr ? orders.locate(row, *binding) : whereabouts::here);
    TALLYMESH_TRY(const auto trail, purge_outbox(local_, chain_, plan_, row, where));
    has_changed = has_changed || trail.has_changed_entries;
    if (binding != nullptr && where != whereabouts::elsewhere
        && row.stage != erasure_stage::replaced)
      anonymised_[row.local_key].merge(present_names(*binding->declared, row.scope.fields));
  }
  // If entries have changed, the round ends here, so the next one must still find these rows.
  if (!has_changed) refused_rows_.clear();
  return has_changed;
}

result<void> sender_driver::read_entries(sending::window_read& window,
                                         const sql_fragment& condition,
                                         const sending::read_window& request) {
  std::vector<outbox_row> rows;
  std::size_t size = 0;
  // An operation is sent again with all its entries, so these are read whatever their size.
  const auto max_bytes = request.operation.empty() ? max_window_bytes : SIZE_MAX;
  TALLYMESH_CHECK(local_.each_row(
      "read_window",
      {{"condition", condition},
       {"operation_condition",
        request.operation.empty()
            ? "true"
            : local_.sql().fill(
                "is_in_operations",
                {{"operations", local_.sql().text_list(std::array{request.operation})}})},
       {"status", constant(request.status)},
       {"count", request.max_entries}},
      [&](database::session::row values) {
        // `each_row` cannot be stopped, so the remaining rows are dropped.
        if (size >= max_bytes) return;
        const auto& row = rows.emplace_back(outbox_row::from(local_.sql(), values));
        size += row.arguments.size() + row.expect.size() + row.request.size();
      }));
  window.is_cut = rows.size() == request.max_entries || size >= max_bytes;
  window.size_bytes = size;
  window.entries.reserve(rows.size());
  const entry_decoder decoder{plan_, chain_};
  for (const auto& row : rows) {
    TALLYMESH_TRY(auto change, decoder.decode(row));
    change.is_frozen = chain_.is_frozen(row.target);
    window.entries.push_back(std::move(change));
  }
  return check_definitions(rows);
}

/// R3.1, R6.1. A migration can give the name of a shared column to a private one, and triggers
/// that capture by name then copy private values. The plan can be some seconds old, and would
/// not show that. But a definition is committed before the changes that follow it. So if the
/// catalog is unchanged after we have read the entries, they fit the plan.
///
/// It also makes a table unverified if an entry shows that the capture has missed something.
/// Errors: also expired.
result<void> sender_driver::check_definitions(std::span<const outbox_row> rows) {
  const bool is_by_name = local_.sql().traits.captures_by_name;
  const bool has_column_ids = local_.sql().traits.product == database::product::postgresql;
  std::set<const table_binding*> seen, checked;
  std::map<const table_binding*, const char*> suspected; // R6.1
  for (const auto& row : rows) {
    const std::string_view image = row.arguments;
    const bool is_in_partition = image.starts_with(partition_mark);
    // PostgreSQL captures by the ids of columns, so there only entries of partitions need a
    // check.
    const auto* binding =
        !has_column_ids || is_in_partition ? plan_.of_local(row.local_table) : nullptr;
    if (binding == nullptr) continue;
    const auto& table = binding->table;
    const auto is_its_partition = [&](const std::string& oid) {
      return image.substr(partition_mark.size()).starts_with(oid + '"');
    };
    if (is_in_partition && std::ranges::none_of(table.parts, is_its_partition))
      suspected[binding] = "a partition with new rows has gone";
    if (is_by_name && image.find('"' + incomplete_mark + '"') != image.npos)
      suspected[binding] = "its triggers have missed a column";
    // R3.1: the table must still have the shape of the plan. Without ids of columns, we check
    // each table that could expose a local column. We also check before we suspect a table,
    // because an outdated plan can be the only cause.
    if (suspected.contains(binding)
        || (!has_column_ids && seen.insert(binding).second && binding->can_expose_columns()))
      checked.insert(binding);
  }
  for (const auto* binding : checked) {
    TALLYMESH_CHECK(local_.check_shape(binding->table));
  }
  for (const auto& [binding, cause] : suspected) {
    TALLYMESH_CHECK(local_.suspect(binding->settings.local, cause));
  }
  return {};
}

/// Chooses what the window has while split transactions are open (R2.8), and reads it:
///
/// - A released end mark comes first, because partners wait for it.
/// - If the next split transaction has not started, the ordinary entries are read, with its
///   last part as the barrier. The sender asks to pass that when nothing is left before it.
/// - Otherwise its parts are read. That is also so if it is stuck, so that its remaining parts
///   get held or paused too.
result<void> sender_driver::read_turn(sending::window_read& window,
                                      const sending::read_window& request) {
  split_.reset();
  TALLYMESH_TRY(const auto marks, splits_.marks());
  if (marks.empty() || request.status != entry_status::pending)
    return read_entries(window, "true", request);
  if (const auto released = std::ranges::find_if(marks, &end_mark::is_released);
      released != marks.end()) {
    splits_.forget();
    return read_entries(window, "number = " + sql_number(released->number), request);
  }
  TALLYMESH_TRY(const auto next, splits_.next());
  if (!next) return read_entries(window, "is_split = 0", request);
  const auto parts = splits_.is_part_of(*next);
  sending::split_transaction whole{next->stage};
  TALLYMESH_TRY(const auto stuck, local_.select("stuck_parts", {{"parts", parts}}));
  for (const auto& row : stuck)
    if (row["status"] == name_of(entry_status::paused))
      whole.is_paused = true;
    else
      whole.is_blocked = true;
  if (stuck.empty() && whole.stage != sending::split_stage::started
      && !request.passes_barrier) {
    window.barrier = next->last_part;
    return read_entries(window, "is_split = 0", request);
  }
  split_ = next;
  window.split = whole;
  return read_entries(window, parts, request);
}

/// A split transaction is judged as a whole before its first part is sent, but the window has
/// only some parts. This adds what all of them show: whether one is behind a held transaction
/// or in a blocked table, and how many rows the tables gain and lose.
result<void> sender_driver::sum_up(sending::split_transaction& whole) {
  if (whole.stage == sending::split_stage::started || whole.is_paused) return {};
  // Without `last_decision_`, no entry is stuck, so there is nothing to wait behind.
  if (!whole.is_blocked && last_decision_) {
    TALLYMESH_TRY(whole.is_blocked, is_behind_held());
  }
  const bool is_queued = whole.stage == sending::split_stage::queued;
  // The delete limiter counts the transaction only once. Afterwards, the parts matter only if
  // they can be in a blocked table.
  if (!is_queued && plan_.blocked.empty()) return {};
  TALLYMESH_TRY(const auto kinds,
                local_.select("balance_of_parts", {{"parts", splits_.is_part_of(*split_)}}));
  for (const auto& row : kinds) {
    const auto* binding = plan_.of_local(row["local_table"]);
    whole.is_blocked = whole.is_blocked || plan_.blocked_table(row["local_table"]) != nullptr;
    if (is_queued)
      whole.balance.add(
          {.action = enum_named<entry_action>(row["action"]).value_or(entry_action::store),
           .table = binding != nullptr ? &binding->rules : nullptr,
           .key = {row["target"], ""},
           .decision = enum_named<decision>(row["decision"]).value_or(decision::none),
           .is_judged = row.is_true("is_judged")},
          row.number("entries"));
  }
  return {};
}

/// Whether any part of the split transaction depends on an earlier one that is held. It reads
/// the parts page by page.
result<bool> sender_driver::is_behind_held() {
  for (std::uint64_t after = 0;;) {
    sending::window_read page;
    TALLYMESH_CHECK(
        read_entries(page, splits_.is_part_of(*split_) + " and number > " + sql_number(after),
                     {entry_status::pending, sending::options().max_window}));
    TALLYMESH_TRY(const auto held, find_held(page.entries));
    holds earlier;
    for (const auto& [number, changes] : held)
      if (number < split_->last_part) earlier.hold(number, changes);
    for (const auto& change : page.entries)
      if (!earlier.blockers_of(footprint_of(change)).empty()) return true;
    if (!page.is_cut) return false;
    after = page.entries.back().number;
  }
}

/// R7.8. The entry of an update leaves out long values that it does not change, but an
/// overwrite must send the whole row. We take the missing values from the row's other entries
/// in the window, and otherwise from the table. Anonymised fields stay out, although the table
/// can still have their values.
result<void> sender_driver::complete_overwrites(sending::window_read& window) {
  unit entries;
  for (auto& change : window.entries)
    entries.push_back(&change);
  for (std::size_t i = 0; i < entries.size(); ++i) {
    auto& change = *entries[i];
    if (change.table == nullptr || change.action != entry_action::update || !change.after
        || !change.overwrites() || !change.operation.empty())
      continue;
    const auto& binding = *std::ranges::find(
        plan_.tables, change.table, [](const table_binding& table) { return &table.rules; });
    const auto is_whole = [&] { return change.after->values.size() == binding.fields.size(); };
    if (!is_whole()) add_unchanged(entries, i);
    if (is_whole() || !change.after->problem.empty()) continue;
    TALLYMESH_TRY(auto row, read_local_row(local_, binding, change.key, ""));
    std::erase_if(row.values, [&](const auto& field) {
      return anonymised_[change.key].contains(field.first);
    });
    add_unchanged(change, row.values);
  }
  return {};
}

/// Fills `unfinished`: the operations and transactions of the window that have more entries
/// after its end.
result<void> sender_driver::find_unfinished_groups(sending::window_read& window,
                                                   entry_status status) {
  std::set<std::string> names;
  for (const auto& change : window.entries)
    // Unsent parts are left out, because they are sent in pieces anyway.
    if (window.is_cut && !(change.is_split && change.operation.empty()))
      names.insert(change.operation.empty() ? change.transaction : change.operation);
  names.erase("");
  if (names.empty()) return {};
  const sql_arguments arguments{{"last", window.entries.back().number},
                                {"status", constant(status)},
                                {"count", sending::options().max_window},
                                {"names", local_.sql().text_list(names)}};
  TALLYMESH_TRY(const auto found, status == entry_status::loading
                                      ? local_.select("loads_behind_window", arguments)
                                      : local_.select("groups_behind_window", arguments));
  for (const auto& row : found)
    window.unfinished.insert(row["name"]);
  return {};
}

/// R4.3: fills `empty_tables`. It asks only about the tables from which the window, or its
/// split transaction, deletes enough rows to pause for that.
result<void> sender_driver::find_empty_tables(sending::window_read& window) {
  auto balance = window.split ? window.split->balance : sending::row_balance();
  for (const auto& change : window.entries)
    if (!window.split && change.is_delete()) balance.add(change);
  for (const auto& [name, change] : balance.tables) {
    const auto* binding = plan_.sender_of(name);
    if (binding == nullptr || change.removed < min_emptying_deletes) continue;
    TALLYMESH_TRY(const bool has_rows,
                  local_.exists("has_rows", {{"table", binding->table.sql_name}}));
    if (!has_rows) window.empty_tables.insert(name);
  }
  return {};
}

/// The held changes that share a row with these entries, or provide what they need.
///
/// `only_postponed`: the entries are parts of `split_`. `sum_up` has compared that transaction
/// with the other held ones, so only its own postponed parts count here. Otherwise the sent
/// parts of open transactions count as held too, because a discard can take them back (R2.8).
result<std::vector<held_change>> sender_driver::find_held(const std::vector<entry>& entries,
                                                          bool only_postponed) {
  std::vector<held_change> held;
  if (!last_decision_) return held;
  const auto& sql = local_.sql();
  TALLYMESH_TRY(const auto marks, splits_.marks());
  const auto condition =
      only_postponed
          ? splits_.is_awaited_part_of(*split_)
          : sql.fill("is_held",
                     {{"sent_parts", marks.empty() ? "false" : sql.fill("is_sent_part")}});
  std::set<row_key> keys;
  link_ids needed;
  for (const auto& change : entries) {
    each_key(change, [&](const row_key& key) { keys.insert(key); });
    needed.insert(change.needs.begin(), change.needs.end());
  }
  TALLYMESH_CHECK(in_parts(keys, [&](const auto& part) {
    return local_.each_row("held_keys", {{"keys", sql.key_list(part)}, {"held", condition}},
                           [&](database::session::row row) {
                             held.push_back(
                                 {number_in(*row["first_entry"]),
                                  {{row_key::from_text(row["row_key"].value_or("")),
                                    row_key::from_text(row["old_key"].value_or(""))}}});
                           });
  }));
  if (needed.empty()) return held;
  std::map<link_id, std::uint64_t> providers; // the first of each
  TALLYMESH_CHECK(
      local_.each_row("held_links", {{"held", condition}}, [&](database::session::row row) {
        for (const auto& link : words_in(*row["links"])) {
          if (!needed.contains(link)) continue;
          auto& first = providers.try_emplace(link, UINT64_MAX).first->second;
          first = std::min(first, number_in(*row["number"]));
        }
      }));
  for (const auto& [link, number] : providers)
    held.push_back({number, {.provides = {link}}});
  return held;
}

/// R7.9: turns the delete and the insert of each REPLACE into one update, so that counters send
/// their difference. Within a transaction. A pair stays if its delete was paused meanwhile.
result<void>
sender_driver::fold(const std::vector<std::pair<std::uint64_t, std::uint64_t>>& replaced) {
  for (const auto& [earlier, later] : replaced) {
    const sql_arguments arguments{{"earlier", earlier}, {"later", later}};
    TALLYMESH_TRY(const auto ended,
                  local_.run(local_.sql().fill("end_replaced_entry", arguments)));
    TALLYMESH_CHECK(ended == 0 ? result<void>()
                               : local_.execute("take_over_old_row", arguments));
  }
  return {};
}

/// The node's answer to a dry run is not always enough. It may refuse the dry run, and it does
/// not say whether a deleted row was erased. In both cases we read the row.
sender_driver::answer sender_driver::carry_out(const sending::inspect_chain& request) {
  constexpr std::size_t dry_runs_at_once = 10'000;
  sending::chain_inspected inspected;

  TALLYMESH_CHECK(in_parts(
      request.dry_runs,
      [&](const auto& part) -> result<void> {
        std::string lines;
        for (const auto& [key, store] : part)
          lines += operation_text(client::new_operation_id(), {&store});
        TALLYMESH_TRY(const auto responses,
                      submit_lines(chain_.node, std::move(lines), part.size(),
                                   {{"dry_run", "true"}, {"consistency", "latest"}}));
        for (const auto& response : responses) {
          const auto* tried = std::get_if<api::tried_line>(&response);
          const auto* refused = std::get_if<api::refused_line>(&response);
          inspected.effects.push_back(refused && refused->code == "retired"
                                          ? sending::store_effect::retired
                                          : effect_named(tried ? tried->effect.c_str() : ""));
        }
        return {};
      },
      dry_runs_at_once));
  // Dry runs have asked for the latest state already. Without any, this request must do that.
  TALLYMESH_TRY(inspected.height, head_height(chain_.node, request.dry_runs.empty()));
  TALLYMESH_TRY(const auto being_erased, ordered_erasures(chain_.node));
  for (std::size_t i = 0; i < inspected.effects.size(); ++i) {
    if (const auto& [key, store] = request.dry_runs[i];
        inspected.effects[i] == sending::store_effect::unknown) {
      TALLYMESH_TRY(inspected.effects[i], effect_by_reading(key, store, being_erased));
    }
    if (inspected.effects[i] != sending::store_effect::undeleted) continue;
    TALLYMESH_TRY(const auto row, newest_row(request.dry_runs[i].first, being_erased));
    if (row.state == chain_row::presence::erased)
      inspected.effects[i] = sending::store_effect::unerased;
  }
  for (const auto& key : request.rows) {
    TALLYMESH_TRY(inspected.rows[key], newest_row(key, being_erased));
  }
  for (const auto& key : request.counted)
    if (auto& row = inspected.rows.at(key); row.state == chain_row::presence::present) {
      TALLYMESH_TRY(row.counted, origin_of_counters(key));
    }
  return inspected;
}

/// R7.9: whether the counters of the chain's row can already include what our insert gives
/// them. If only other writers have had the row, we must add to their sums. If this database
/// has had it, the application is inserting the whole sum again, and adding would count it
/// twice. It has had the row if this account has changed it since its creation, or the applier
/// has written it to the local table.
result<chain_row::origin> sender_driver::origin_of_counters(const row_key& key) {
  constexpr std::size_t max_changes = 20'000;
  using enum chain_row::origin;
  TALLYMESH_TRY(const auto* declared, chain_.table(key.table));
  auto history = unknown;
  std::uint64_t created_at = 0, count = 0;
  // We go back from the newest change, until one is of this account or has created the row.
  TALLYMESH_CHECK(
      each_change(chain_.node, *declared, key, UINT64_MAX, [&](const api::row_change& change) {
        if (change.author == chain_.self.account)
          history = also_here;
        else if (change.before.json.is_null())
          history = only_others;
        created_at = change.height;
        return history == unknown && ++count < max_changes;
      }));
  const auto* binding = plan_.receiver_of(key.table);
  if (history != only_others || binding == nullptr || !binding->settings.sends())
    return history;
  // The height is read before the inbox. The applier puts a row into the inbox in the
  // transaction that moves its height, so in the other order we could miss both.
  TALLYMESH_TRY(const auto state, local_.state());
  // The applier has not reached the block that has created the row, so our table never had it.
  if (created_at > state.local_height.value_or(0)) return only_others;
  TALLYMESH_TRY(
      const auto held,
      local_.select("inbox_rows_of_keys", {{"keys", local_.sql().key_list(std::set{key})}}));
  const bool is_on_its_way = std::ranges::any_of(held, [&](const text_row& row) {
    // The inbox has an insert of the row if the key is among its changed fields.
    return words_in(row["fields"]).contains(binding->rules.key.front());
  });
  return is_on_its_way ? only_others : also_here;
}

/// For a dry run that was refused: a partner can have a copy of rows that it may not store.
result<sending::store_effect>
sender_driver::effect_by_reading(const row_key& key, const step& store,
                                 const std::set<row_key>& being_erased) {
  using enum sending::store_effect;
  TALLYMESH_TRY(const auto row, newest_row(key, being_erased));
  if (row.state == chain_row::presence::retired) return retired;
  if (row.state != chain_row::presence::present)
    return row.state == chain_row::presence::unknown ? unknown : undeleted;
  return has_values(row, *store.arguments.as<value_map>()) ? unchanged : changed;
}

result<chain_row> sender_driver::newest_row(const row_key& key,
                                            const std::set<row_key>& being_erased) {
  TALLYMESH_TRY(const auto* declared, chain_.table(key.table));
  if (declared == nullptr) return chain_row();
  TALLYMESH_TRY(const auto last, last_change_of(chain_.node, *declared, key));
  chain_row row{.state = last.state, .is_of_this_account = last.author == chain_.self.account};
  // For a short time after the order of an erasure, the history still shows a plain delete.
  if (last.state == chain_row::presence::deleted && being_erased.contains(key))
    row.state = chain_row::presence::erased;
  if (last.state != chain_row::presence::present) return row;
  row.anonymised = last.anonymised;
  auto values = typed_row(*declared, last.row);
  if (!values) return chain_row{.state = last.state, .problem = values.error().context};
  row.opaque = opaque_fields(*declared, client::principal_of(chain_.self), *values);
  for (auto& [name, content] : *values) {
    if (unreadable_cause(content).empty())
      row.values.emplace_back(name, std::move(content));
    else
      row.opaque.insert(name);
  }
  return row;
}

/// Sends the operations in one request, and waits up to five seconds for their blocks. An
/// operation that could take effect a second time is not sent (E5, E6). It gets its old receipt
/// if the node has one, and otherwise waits for a person.
sender_driver::answer sender_driver::carry_out(const sending::submit& request) {
  const auto now_ms = static_cast<std::uint64_t>(wall_clock_ms());
  sending::receipts_received received;
  received.receipts.resize(request.operations.size());
  std::string lines;
  std::vector<std::size_t> sent;
  for (std::size_t i = 0; i < request.operations.size(); ++i) {
    const auto& operation = request.operations[i];
    TALLYMESH_TRY(const bool is_doubtful, may_repeat(operation.entries));
    if (is_doubtful) {
      received.receipts[i] = {
          sending::receipt::outcome::forgotten, "outcome_unknown",
          "the database was restored, and it may have taken effect after the "
          "backup; see `tally history`, then discard or retry it"};
      continue;
    }
    // An old entry that was never sent is safe. We note the time, so that its operation can be
    // sent again if it gets no outcome.
    if (may_be_forgotten(operation, now_ms)) {
      if (operation.is_resent) {
        TALLYMESH_TRY(received.receipts[i], look_up(operation));
        continue;
      }
      first_sent_ms_[operation.entries.front()->operation] = now_ms;
    }
    lines += operation_text(operation.entries, instance_);
    sent.push_back(i);
  }
  if (sent.empty()) return received;
  TALLYMESH_TRY(auto responses, submit_lines(chain_.node, std::move(lines), sent.size(),
                                             {{"wait", "finalized"}, {"timeout_ms", 5000}}));
  for (std::size_t i = 0; i < sent.size(); ++i) {
    const auto& operation = request.operations[sent[i]];
    auto& receipt = received.receipts[sent[i]];
    TALLYMESH_TRY(receipt, receipt_in(std::move(responses[i]), operation));
    if (receipt.result != sending::receipt::outcome::unknown)
      first_sent_ms_.erase(operation.entries.front()->operation);
  }
  return received;
}

/// E6. A restored database has entries as pending that were sent after its backup. If the chain
/// knows the id of this operation, sending it again does no harm. But they can have gone under
/// another id, as in a merged operation. Returns whether the history of their rows allows that.
result<bool> sender_driver::may_repeat(const unit& entries) {
  if (std::ranges::none_of(entries, &entry::is_in_doubt)) return false;
  TALLYMESH_TRY(const auto response, earlier_response(entries));
  if (response) return false;
  for (const auto* change : entries)
    for (const auto& key : {change->key, change->old_key}) {
      TALLYMESH_TRY(const bool is_lost, key.empty() ? false : has_lost_change(*change, key));
      if (is_lost) return true;
    }
  return false;
}

/// Whether the chain has a change of this row that came from our outbox after the entry was
/// captured, and whose operation the outbox does not know.
result<bool> sender_driver::has_lost_change(const entry& change, const row_key& key) {
  TALLYMESH_TRY(const auto* declared, chain_.table(key.table));
  std::map<std::string, std::uint64_t> operations; // with their heights
  const auto collect = [&](const api::row_change& past) {
    // The changes come from the newest, so all further ones are older than the entry too.
    if (past.time_ms + max_clock_skew_ms < static_cast<std::int64_t>(change.created_ms))
      return false;
    if (past.author == chain_.self.account && created_ms_of(past.operation, instance_))
      operations[past.operation] = past.height;
    return true;
  };
  if (declared != nullptr)
    TALLYMESH_CHECK(each_change(chain_.node, *declared, key, UINT64_MAX, collect));
  for (const auto& [id, height] : operations) {
    TALLYMESH_TRY(const bool is_known, knows_operation(local_, id, height));
    if (!is_known) return true;
  }
  return false;
}

/// E5: whether the operation may have been sent so long ago that the chain has forgotten its
/// id. The outbox does not say when an entry was first sent, so we assume the worst: when it
/// was created. Only if this process has sent it first do we know better.
bool sender_driver::may_be_forgotten(const sending::submit::operation& sent,
                                     std::uint64_t now_ms) const {
  const auto& first = *sent.entries.front();
  const auto recorded = first_sent_ms_.find(first.operation);
  const auto sent_ms = recorded == first_sent_ms_.end() ? first.created_ms : recorded->second;
  return sent_ms + max_resend_ms < now_ms;
}

/// What the node would answer to the operation of these entries. Nothing if it does not know
/// the id.
result<std::optional<api::result_line>> sender_driver::earlier_response(const unit& entries) {
  using response = std::optional<api::result_line>;
  auto status = chain_.node.operation_status(entries.front()->operation);
  if (status)
    return std::visit([](auto& found) { return response(std::move(found)); }, *status);
  if (is_absent_or_forbidden(status.error())) return response();
  // E5: the operation was in a block that the mesh has given up. The status request reports
  // that as an error, and a submission as a refused line.
  if (status.error().reason != "given_up") return status.error();
  api::refused_line lost;
  lost.code = status.error().reason;
  return response(std::move(lost));
}

result<sending::receipt> sender_driver::look_up(const sending::submit::operation& sent) {
  TALLYMESH_TRY(auto earlier, earlier_response(sent.entries));
  if (!earlier)
    return sending::receipt{sending::receipt::outcome::forgotten, "outcome_unknown",
                            "it may have taken effect so long ago that the chain has forgotten "
                            "its id; see `tally history`, then discard or retry it"};
  return receipt_in(std::move(*earlier), sent);
}

result<sending::receipt> sender_driver::receipt_in(api::result_line response,
                                                   const sending::submit::operation& sent) {
  if (const auto* refused = std::get_if<api::refused_line>(&response);
      sent.is_resent && refused && refused->code != "conflict") {
    // The gateway can refuse an operation that was executed earlier, if contract or rights have
    // changed since. Then the first receipt counts.
    TALLYMESH_TRY(auto earlier, earlier_response(sent.entries));
    if (earlier) response = std::move(*earlier);
  }
  const auto receipt = sync::receipt_in(response);
  // Our next requests, such as for the row of a conflict, must see the block of this receipt.
  if (receipt.height > 0) chain_.node.read_after(receipt.height);
  for (const auto* change : sent.entries)
    if (receipt.reason == "frozen" && !change->steps.empty())
      chain_.note_frozen(change->steps.front().target);
  return receipt;
}

/// A person can decide while a round runs, which makes stuck entries pending. Suppose that this
/// happens after the window was read, but before the held entries were. The round has then seen
/// them in neither, and would let later changes overtake them. If it happens after both, the
/// round would hold entries behind one that no longer waits, and nothing would release them. So
/// a round that finds a new decision stores nothing more, and ends. That is as safe as a crash
/// at this point.
sender_driver::answer sender_driver::carry_out(const sending::persist& request) {
  refused_rows_.insert(request.anonymised.begin(), request.anonymised.end());
  TALLYMESH_CHECK(local_.transaction([&]() -> result<void> {
    if (last_decision_) {
      TALLYMESH_TRY(const auto now, local_.select("lock_last_decision"));
      is_outdated_ = !now.empty() && now.front()["value"] != *last_decision_;
    }
    return is_outdated_ ? result<void>() : store(request);
  }));
  if (request.deletes && !is_outdated_) deletes_ = *request.deletes;
  return std::nullopt;
}

/// Within a transaction.
result<void> sender_driver::store(const sending::persist& request) {
  static const std::string columns[] = {
      "number",    "status",         "reason",       "detail",  "height",
      "chain_row", "transaction_id", "operation_id", "request", "row_key",
      "old_key",   "attempts",       "is_judged",    "links"};
  const auto& sql = local_.sql();
  std::vector<cell_row> rows;
  // Most entries are simply done. These need only one statement for each height.
  std::map<std::uint64_t, std::vector<std::uint64_t>> executed_at;
  std::vector<std::uint64_t> erased;
  std::set<const captured_table*> discarded, loaded_late, doubled;
  for (const auto& update : request.updates) {
    const auto& change = *update.changed;
    if (update.status == entry_status::discarded || change.is_reversal)
      discarded.insert(change.table);
    if (update.status == entry_status::done && change.action == entry_action::load
        && change.decision != decision::none)
      loaded_late.insert(change.table);
    if (change.is_split && change.overwrites() && change.table != nullptr
        && change.table->has_deferred_key && (change.is_delete() || !change.old_key.empty()))
      doubled.insert(change.table);
    if (update.is_erased) erased.push_back(change.number);
    if (update.status == entry_status::done && update.reason == name_of(entry_status::done))
      executed_at[update.height].push_back(change.number);
    else
      rows.push_back(outbox_cells(sql, update));
  }
  TALLYMESH_CHECK(sql.update_entries(local_.session(), columns, rows));
  for (const auto& [height, numbers] : executed_at) {
    TALLYMESH_CHECK(local_.execute(
        "finish_entries", {{"height", height}, {"condition", sql.has_number(numbers)}}));
  }
  for (const auto* first : request.splits) {
    TALLYMESH_CHECK(splits_.split(*first));
  }
  if (request.stage) TALLYMESH_CHECK(splits_.set_stage(*split_, *request.stage));
  TALLYMESH_CHECK(local_.append_to_inbox(request.inbox));
  // A split transaction is discarded after some of its parts were sent. The rows of the unsent
  // parts could be restored now, but those of the sent parts come back only with their
  // reversals. Local readers must not see half of that, so the inbox holds the former until the
  // transaction has ended.
  if (const auto given_up = std::ranges::find_if(
          request.inbox, [](const row_change& change) { return !change.transaction.empty(); });
      given_up != request.inbox.end() && split_
      && split_->stage == sending::split_stage::started) {
    const auto open = open_transaction(
        chain_.self.account, whole_of({.transaction = split_->transaction}, instance_),
        given_up->transaction, inbox_status::incomplete,
        static_cast<std::uint64_t>(wall_clock_ms()));
    TALLYMESH_CHECK(local_.append_to_inbox({&open, 1}));
  }
  for (const auto& binding : plan_.tables) {
    // A discarded change stays in the local table, which then differs from the chain. Where the
    // table receives and has a key, the applier takes it back, or notices that it cannot.
    if ((!binding.receives || binding.rules.is_keyless) && discarded.contains(&binding.rules))
      TALLYMESH_CHECK(local_.suspect(binding.settings.local, "changes of it were discarded"));
    // A row of the load was held, and is sent only now. A change that ran beside the load can
    // have a lower number, and has then not waited for that row.
    if (loaded_late.contains(&binding.rules))
      TALLYMESH_CHECK(
          local_.suspect(binding.settings.local, "rows of its initial load were sent later"));
    // R6.5: if two rows with one key are in different parts, only their conditions tell them
    // apart, and an overwrite has none.
    if (doubled.contains(&binding.rules))
      TALLYMESH_CHECK(
          local_.suspect(binding.settings.local,
                         "a large transaction has overwritten rows with a deferred key"));
  }
  if (request.deletes)
    TALLYMESH_CHECK(
        local_.set_state({{state_key::sender_deletes, request.deletes->to_text()}}));
  if (!erased.empty())
    TALLYMESH_CHECK(local_.execute(
        "purge_entries",
        {{"condition", sql.fill("has_numbers", {{"numbers", number_list(erased)}})}}));
  if (request.releases_waiting) TALLYMESH_CHECK(local_.execute("release_waiting"));
  return yield_to_chain(request);
}

/// R1.4: for on_conflict = "chain", discards the transactions that have just got a conflict,
/// where no person must be asked.
result<void> sender_driver::yield_to_chain(const sending::persist& request) {
  std::set<std::string> operations;
  for (const auto& update : request.updates)
    if (const auto* table = update.changed->table;
        update.status == entry_status::conflict && table != nullptr
        && table->on_conflict == conflict_rule::chain)
      operations.insert(update.changed->operation);
  if (operations.empty()) return {};
  const auto& sql = local_.sql();
  TALLYMESH_TRY(const auto open, unfinished_transactions::read(
                                     local_, {plan_, chain_},
                                     sql.fill("is_failed_in_operations",
                                              {{"operations", sql.text_list(operations)}})));
  return open.discard(local_, open.yielding(), decision::yield);
}

} // namespace tallymesh::tally::sync
