#include "tools/sync/outbox/maintenance.hpp"

#include "tools/sync/feed.hpp"
#include "tools/sync/outbox/anonymising.hpp"

#include <algorithm>

namespace tallymesh::tally::sync {

namespace {

constexpr std::uint64_t day_ms = 86'400'000;
const std::string empty_mark = " empty";

struct erasure {
  row_key key;
  std::uint64_t height = 0;
  std::set<std::string> operations; ///< own ones that have changed the row, and the order

  bool is_earlier_key = false;
  field_names anonymised{};   ///< the row stays without these
  bool has_other_row = false; ///< the local row with this key has come after the erased one
  bool may_remain = false;    ///< see sync_state::reused_keys
  std::uint64_t first = 0, last = height; ///< the blocks in which the erased row had the key

  // Only of an anonymised row:
  bool is_applied = false;     ///< no later entry gets the old values from the local row
  bool is_erased_here = false; ///< the local row is an earlier one, and goes as a whole
  bool is_deleted = false;     ///< on the chain, since then
  bool is_gone = false;        ///< here too, so the unfinished entries are of another row
};

/// Whether the applier has not reached this height, or a row still waits to leave the table
/// under this key.
result<bool> may_have_moved_row(local_database& local, const plan& planned,
                                const sync_state& state, const row_key& key,
                                std::uint64_t height) {
  const auto receives =
      [&](const table_binding& binding) { // also while the account may not read
        const auto& table = binding.settings;
        return table.chain == key.table && table.receives() && !table.is_mirror();
      };
  if (std::ranges::none_of(planned.tables, receives)
      && std::ranges::none_of(planned.blocked, receives))
    return false;
  if (state.local_height < height) return true;
  return local.exists("has_leaving_row", {{"key", local.sql().text(key.to_text())}});
}

/// Only the history knows the calls that have changed the row, and when it had an earlier key.
result<void> read_history(local_database& local, chain_view& chain, const plan& planned,
                          erasure& order) {
  TALLYMESH_TRY(const auto* declared, chain.table(order.key.table));
  if (declared == nullptr) return {};
  std::optional<bool> is_newest_erased;
  std::set<std::uint64_t> heights;
  TALLYMESH_CHECK(each_change(chain.node, *declared, order.key, order.height,
                              [&](const api::row_change& change) {
                                const bool is_erased = change.erased.value_or(false);
                                is_newest_erased = is_newest_erased.value_or(is_erased);
                                if (is_erased) heights.insert(change.height);
                                if (is_erased && change.author == chain.self.account)
                                  order.operations.insert(change.operation);
                                return true;
                              }));
  if (!order.is_earlier_key || is_newest_erased.value_or(true) || heights.empty()) return {};
  TALLYMESH_TRY(const auto state, local.state());
  TALLYMESH_TRY(order.may_remain,
                may_have_moved_row(local, planned, state, order.key, order.height));
  TALLYMESH_TRY(
      const bool is_held,
      local.exists("has_unmoved_row", {{"key", local.sql().text(order.key.to_text())}}));
  if (is_held
      || (planned.follower_of(order.key.table) != nullptr
          && state.local_height < *heights.rbegin()))
    return {};
  order.has_other_row = true;
  order.first = *heights.begin();
  order.last = *heights.rbegin();
  return {};
}

/// `state` must have been read before, because the applier moves its height with the inbox.
result<void> look_at_anonymised_row(local_database& local, chain_view& chain,
                                    const plan& planned, const sync_state& state,
                                    erasure& order) {
  TALLYMESH_TRY(const auto* declared, chain.table(order.key.table));
  std::uint64_t deleted_at = 0;
  if (declared != nullptr) {
    order.anonymised = present_names(*declared, order.anonymised);
    TALLYMESH_CHECK(each_change(chain.node, *declared, order.key, UINT64_MAX,
                                [&](const api::row_change& change) {
                                  if (change.height <= order.height) return false;
                                  if (change.action == "delete") deleted_at = change.height;
                                  return true;
                                }));
  }
  TALLYMESH_TRY(
      const auto inbox,
      local.select("local_row_in_inbox", {{"key", local.sql().text(order.key.to_text())}}));
  const auto* receiver = planned.follower_of(order.key.table);
  const bool goes_both_ways = receiver != nullptr && receiver->settings.sends();
  order.is_erased_here = inbox.at(0).is_true("is_to_erase");
  order.is_applied = !goes_both_ways
                     || (state.local_height >= order.height && !order.is_erased_here
                         && !inbox.at(0).is_true("is_to_anonymise"));
  order.is_deleted = deleted_at > 0;
  order.is_gone = order.is_deleted && goes_both_ways && state.local_height >= deleted_at
                  && !inbox.at(0).is_true("is_to_delete");
  return {};
}

/// Within a transaction. Returns whether the row needs no other look.
result<bool> anonymise_entries(local_database& local, const plan& planned, const erasure& order,
                               std::span<const stored_entry> entries) {
  bool is_complete = true;
  const table_binding* changed = nullptr;
  for (const bool are_captured : {true, false}) {
    const auto followed = follow_row(entries, order.height, are_captured);
    is_complete = is_complete && followed.local != applying::local_row::identity::unknown;
    for (const auto* row : followed.unfinished) {
      // E1: what may have been sent stays. A new store of a deleted row creates another one.
      if (row->status <= entry_status::loading
          && (!row->change.operation.empty() || (!are_captured && order.is_deleted)))
        continue;
      TALLYMESH_TRY(const auto removed, remove_fields(local, planned, *row, order.anonymised));
      if (removed.were_changed) changed = planned.of_local(row->stored.local_table);
      is_complete = is_complete && !removed.is_retried;
    }
  }
  if (changed == nullptr) return is_complete;
  const auto& binding = *changed;
  if (!binding.receives) {
    TALLYMESH_CHECK(
        local.suspect(binding.settings.local, "changes of anonymised fields were discarded"));
    return is_complete;
  }
  // The application may have written the values after the applier had removed them.
  row_change request{.key = order.key, .anonymised = order.anonymised};
  std::erase_if(request.anonymised, [&](const auto& name) { return !binding.column_of(name); });
  request.fields = request.anonymised;
  TALLYMESH_CHECK(local.append_to_inbox({&request, 1}));
  return false;
}

/// The same for all anonymised rows among these.
result<bool> anonymise_outbox(local_database& local, chain_view& chain, const plan& planned,
                              const auto& orders) {
  std::map<std::string, std::vector<const erasure*>> by_table;
  bool is_complete = true;
  for (const auto& order : orders) {
    if (order.anonymised.empty() || order.is_gone) continue;
    is_complete = is_complete && order.is_applied;
    if (order.is_applied) by_table[order.key.table].push_back(&order);
  }
  for (const auto& [table, applied] : by_table) {
    std::map<row_key, const erasure*> newest; // it has the fields of the earlier ones too
    std::set<row_key> keys;
    for (const auto* order : applied) {
      newest[order->key] = order;
      keys.insert(order->key);
    }
    TALLYMESH_TRY(const auto contract, chain.contract_of(table));
    TALLYMESH_TRY(const auto found, read_entries_of_rows(local, planned, contract.get(), keys,
                                                         applied.front()->height));
    for (const auto& row : found) {
      TALLYMESH_CHECK(local.transaction([&]() -> result<void> {
        TALLYMESH_TRY(const bool is_done,
                      anonymise_entries(local, planned, *newest.at(row.first), row.second));
        is_complete = is_complete && is_done;
        return {};
      }));
    }
  }
  return is_complete;
}

/// R1.4: a row that one of these entries has moved stays, whatever delete waits for its key.
result<void> give_up_and_purge(local_database& local, const plan& planned,
                               const std::string& condition) {
  std::vector<row_change> requests;
  std::set<std::string> tables;
  const auto give_up = [&](const entry& change) {
    for (const auto& binding : planned.tables) {
      if (!binding.settings.sends() || binding.settings.chain != change.key.table) continue;
      tables.insert(binding.settings.local);
      if (binding.receives && !change.old_key.empty())
        requests.push_back({change.key, change_action::keep});
    }
  };
  return local.transaction([&]() -> result<void> {
    const sql_arguments arguments{{"condition", condition}};
    TALLYMESH_CHECK(
        each_captured(local, planned, local.sql().fill("is_stuck_among", arguments), give_up));
    TALLYMESH_CHECK(local.append_to_inbox(requests));
    for (const auto& table : tables) {
      TALLYMESH_CHECK(local.suspect(table, "changes of erased rows were discarded"));
    }
    return local.execute("purge_entries", arguments);
  });
}

/// Without a binding, nothing says which columns had the fields of an anonymised row.
result<void> purge_copies(local_database& local, const plan& planned, const auto& orders) {
  const auto& sql = local.sql();
  std::vector<std::string> conditions;
  for (const auto& order : orders) {
    const auto* binding = planned.follower_of(order.key.table);
    if (!order.anonymised.empty() && binding != nullptr && !binding->settings.is_mirror()) {
      TALLYMESH_CHECK(
          anonymise_copies(local, *binding, order.key, order.anonymised, order.last));
      continue;
    }
    conditions.push_back(
        sql.fill("is_copy_of_erased_row", {{"key", sql.text(order.key.to_text())},
                                           {"first", order.first},
                                           {"last", order.last}}));
  }
  if (conditions.empty()) return {};
  return local.execute("delete_copies",
                       {{"condition", join(conditions, std::identity(), " or ")}});
}

/// The operation of the newest such change that this account has made above a height. Empty if
/// there is none among the first thousands that the node can read now.
result<std::string>
newest_own_change(chain_view& chain, const std::string& table, std::uint64_t above,
                  const std::function<result<bool>(const api::row_change&)>& is_such) {
  std::optional<std::string> before;
  std::string last;
  for (std::int64_t limit = 1, max_limit = 1000, left = 3001; left > 0; limit = max_limit) {
    const auto page = chain.node.changes(
        table, {{"author", chain.self.account}, {"limit", limit}, {"before", before}});
    // A page fails as a whole where it reaches the archive.
    if (!page && needs_archive(page.error()) && std::exchange(max_limit, 1) > 1) continue;
    if (!page && (needs_archive(page.error()) || is_absent_or_forbidden(page.error()))) break;
    if (!page) return page.error();
    left -= limit;
    for (const auto& change : page->changes) {
      if (change.height <= above) return std::string();
      if (std::exchange(last, change.operation) == change.operation) continue;
      TALLYMESH_TRY(const bool is_found, is_such(change));
      if (is_found) return last;
    }
    if (!(before = page->next)) break;
  }
  return std::string();
}

std::string fingerprint_text(const table_binding& binding) {
  return binding.fingerprint() + (binding.table.is_empty ? empty_mark : "");
}

result<void> rewind(local_database& local, const client::session& session,
                    const api::recovery& recovered) {
  const auto height = recovered.kept_height;
  TALLYMESH_CHECK(local.execute("rewind_to_height", {{"height", height}}));
  TALLYMESH_TRY(const auto state, local.state());
  state_values values{{state_key::recoveries, std::to_string(session.recoveries.size())}};
  if (recovered.lossless && state.height <= height && state.erased_through <= height)
    return local.set_state(values);
  for (const auto& [key, present] : {std::pair(state_key::erased_through, state.erased_through),
                                     {state_key::height, state.height},
                                     {state_key::local_height, state.local_height.value_or(0)}})
    if (present > height) values[key] = std::to_string(height);
  if (number_in(state.position) > height)
    values[state_key::position] = id_after(session, height);
  if (state.height > height && !state.keeps_lost_rows)
    values[state_key::keeps_lost_rows] = "suspected";
  values[state_key::loaded_for] = values[state_key::claimed_height] = "";
  // R2.7: if the parts of a transaction were lost, no end will come for them.
  TALLYMESH_CHECK(
      local.execute("release_inbox_rows", {{"status", constant(inbox_status::incomplete)}}));
  for (const auto& [name, table] : state.tables) {
    TALLYMESH_CHECK(local.change_table(name, table_events::mesh_recovered{height}));
  }
  return local.set_state(values);
}

constexpr std::size_t max_removed_rows = 20'000;

result<void> remove_old(local_database& local, std::uint64_t days, const char* table,
                        const char* find, const char* remove, sql_arguments arguments) {
  arguments.insert(arguments.end(), {{"table", local.sql().table(table)},
                                     {"keep_ms", days * day_ms},
                                     {"count", max_removed_rows}});
  TALLYMESH_TRY(const bool has_old_rows, local.exists("is_first_row_old", arguments));
  TALLYMESH_TRY(const auto last, has_old_rows ? local.number(find, arguments) : 0);
  arguments.emplace_back("last", last);
  return last == 0 ? result<void>() : local.execute(remove, arguments);
}

result<void> forget_accepted_differences(local_database& local, const plan& planned,
                                         const sync_state& state,
                                         std::span<const erasure> orders) {
  for (const auto& binding : planned.tables) {
    const auto& name = binding.settings.local;
    if (state.table(name).verified.accepted.empty()) continue;
    for (const auto& order : orders)
      if (order.key.table == binding.settings.chain) {
        TALLYMESH_CHECK(local.ours().transaction(
            [&] { return local.change_table(name, table_events::row_erased{order.key}); }));
      }
  }
  return {};
}

result<void> store_reused_keys(local_database& local, const std::set<std::string>& keys) {
  return local.set_state({{state_key::reused_keys, join(keys, std::identity(), " ")}});
}

/// R4.2: when the row under such a key has gone, its copy goes too, and the erasure is
/// complete.
result<void> release_reused_keys(local_database& local, const plan& planned) {
  TALLYMESH_TRY(const auto state, local.state());
  const auto keys = words_in(state.reused_keys);
  auto remaining = keys;
  for (const auto& key : keys) {
    TALLYMESH_TRY(const bool may_remain,
                  may_have_moved_row(local, planned, state, row_key::from_text(key),
                                     state.erased_through));
    if (may_remain) continue;
    TALLYMESH_CHECK(
        local.execute("delete_copies_of_moved_rows", {{"key", local.sql().text(key)}}));
    remaining.erase(key);
  }
  return remaining == keys ? result<void>() : store_reused_keys(local, remaining);
}

} // namespace

result<bool> apply_erasures(local_database& local, chain_view& chain, const plan& planned) {
  constexpr std::size_t orders_at_once = 200;
  const auto& sql = local.sql();
  TALLYMESH_CHECK(release_reused_keys(local, planned));
  TALLYMESH_TRY(const auto state, local.state());
  std::vector<erasure> orders;
  std::uint64_t through = 0;
  TALLYMESH_CHECK(chain.node.each_row(
      "erasure.erasures", {{"height.gt", state.erased_through}}, [&](const client::row& order) {
        const auto height = static_cast<std::uint64_t>(number_at(order.fields, "height"));
        if (orders.size() >= 50 * orders_at_once && height > through) return false;
        through = height;
        if (!order.text("row_key").empty())
          orders.push_back({{order.text("table"), order.text("row_key")},
                            height,
                            {order.text("id")},
                            member(order.fields, "created_height") != nullptr,
                            words_in(order.text("fields"))});
        return true;
      }));
  if (through == 0) return true;
  for (auto& order : orders) {
    TALLYMESH_CHECK(local.execute("keep_alive"));
    TALLYMESH_CHECK(read_history(local, chain, planned, order));
    if (!order.anonymised.empty())
      TALLYMESH_CHECK(look_at_anonymised_row(local, chain, planned, state, order));
  }
  // These get their outcome later, so the erasures must be applied again then.
  TALLYMESH_TRY(bool is_incomplete,
                planned.reads_log() ? false : local.exists("has_open_outcomes"));
  for (const auto& binding : planned.blocked) // R2.9: its entries cannot be read yet
    for (const auto& order : orders)
      is_incomplete = is_incomplete || binding.settings.chain == order.key.table;
  TALLYMESH_CHECK(local.execute("forget_trigger_values"));
  const auto purge_entries = [&](const auto& part) -> result<void> {
    const auto is_entry = [&](const erasure& order) {
      const sql_arguments arguments{
          {"key", sql.text(order.key.to_text())},
          {"height", order.is_erased_here ? std::uint64_t{INT64_MAX} : order.height},
          {"last", order.last}};
      if (order.is_gone) return sql.fill("is_finished_of_row", arguments);
      if (!order.anonymised.empty() && !order.is_erased_here)
        return sql.fill("is_of_anonymised_row", arguments);
      return sql.fill(order.has_other_row ? "is_of_earlier_row" : "is_of_erased_row",
                      arguments);
    };
    TALLYMESH_CHECK(give_up_and_purge(local, planned, join(part, is_entry, " or ")));
    std::set<std::string> operations;
    for (const auto& order : part)
      operations.insert(order.operations.begin(), order.operations.end());
    return in_parts(operations, [&](const auto& ids) {
      return give_up_and_purge(local, planned,
                               sql.fill("is_call_among", {{"operations", sql.text_list(ids)}}));
    });
  };
  const auto purge = [&](const auto& part) -> result<void> {
    if (!planned.reads_log()) { // it has no outbox
      TALLYMESH_CHECK(purge_entries(part));
      TALLYMESH_TRY(const bool is_complete, anonymise_outbox(local, chain, planned, part));
      is_incomplete = is_incomplete || !is_complete;
    }
    return purge_copies(local, planned, part);
  };
  TALLYMESH_CHECK(in_parts(orders, purge, orders_at_once));
  TALLYMESH_CHECK(forget_accepted_differences(local, planned, state, orders));
  if (is_incomplete) return false;
  auto reused_keys = words_in(state.reused_keys);
  for (const auto& order : orders)
    if (order.may_remain) reused_keys.insert(order.key.to_text());
  TALLYMESH_CHECK(store_reused_keys(local, reused_keys));
  TALLYMESH_CHECK(local.set_state({{state_key::erased_through, std::to_string(through)}}));
  return true;
}

result<std::optional<api::recovery>> notice_recovery(local_database& local, chain_view& chain) {
  TALLYMESH_CHECK(chain.refresh());
  TALLYMESH_TRY(const auto state, local.state());
  if (state.chain != chain.self.chain) return std::optional<api::recovery>();
  TALLYMESH_TRY(auto recovered, unseen_recovery(chain.self, state.recoveries));
  if (recovered)
    TALLYMESH_CHECK(local.transaction([&] { return rewind(local, chain.self, *recovered); }));
  return recovered;
}

result<lost_operations> find_restore(local_database& local, chain_view& chain,
                                     const plan& planned, std::uint64_t keep_days) {
  TALLYMESH_TRY(const auto state, local.state());
  TALLYMESH_TRY(const auto now_ms, local.number("read_clock"));
  TALLYMESH_TRY(const auto known_height, local.number("newest_height"));
  lost_operations found;
  for (const auto& binding : planned.tables) {
    const auto& table = binding.settings;
    if (!table.sends()) continue;
    const auto is_lost = [&](const api::row_change& change) -> result<bool> {
      const auto created_ms = created_ms_of(change.operation, state.instance);
      // The outbox no longer has old entries. If it is empty, it has no height either.
      if (!created_ms || (known_height == 0 && *created_ms + keep_days * day_ms <= now_ms))
        return false;
      TALLYMESH_TRY(const bool is_known,
                    knows_operation(local, change.operation, change.height));
      return !is_known;
    };
    TALLYMESH_TRY(const auto lost,
                  newest_own_change(chain, table.chain, known_height, is_lost));
    if (!lost.empty() && lost != state.table(table.local).verified.restore_seen)
      found[&binding] = lost;
  }
  return found;
}

result<void> notice_restore(local_database& local, chain_view& chain, const plan& planned,
                            std::uint64_t keep_days) {
  TALLYMESH_TRY(const auto found, find_restore(local, chain, planned, keep_days));
  const auto note = [&]() -> result<void> {
    for (const auto& [binding, lost] : found) {
      TALLYMESH_CHECK(local.change_table(
          binding->settings.local, table_events::restore_noticed{lost, binding->receives}));
    }
    return local.execute("doubt_entries");
  };
  return found.empty() ? result<void>() : local.transaction(note);
}

std::vector<std::string> bypassed_tables(const sync_state& state, const plan& planned) {
  std::vector<std::string> names;
  for (const auto& binding : planned.tables) {
    if (binding.settings.is_mirror()) continue;
    const auto& known = state.table(binding.settings.local).verified.fingerprint;
    const auto now = fingerprint_text(binding);
    if (!known.empty() && known != now && known != now + empty_mark)
      names.push_back(binding.settings.local);
  }
  return names;
}

result<void> note_fingerprints(local_database& local, const plan& planned) {
  TALLYMESH_TRY(const auto state, local.state());
  for (const auto& name : bypassed_tables(state, planned)) {
    TALLYMESH_CHECK(local.suspect(name, bypass_cause));
  }
  for (const auto& binding : planned.tables) {
    const auto& name = binding.settings.local;
    if (auto now = fingerprint_text(binding);
        !binding.settings.is_mirror() && state.table(name).verified.fingerprint != now) {
      TALLYMESH_CHECK(local.change_table(name, table_events::catalog_seen{std::move(now)}));
    }
  }
  return {};
}

result<void> remove_old_entries(local_database& local, const plan& planned, std::uint64_t days,
                                std::uint64_t settled_height) {

  TALLYMESH_TRY(const auto state, local.state());
  const std::uint64_t applied = std::ranges::any_of(planned.tables, &table_binding::receives)
                                    ? state.local_height.value_or(0)
                                    : INT64_MAX;
  const auto height = std::min(applied + 1, settled_height);
  // The parts that were sent hold their rows, and may have to be taken back.
  TALLYMESH_TRY(const bool has_parts, local.exists("has_split_transactions"));
  const std::string removable = has_parts ? "is_split = 0" : "true";
  TALLYMESH_TRY(const auto last,
                local.number("height_after_first_entries", {{"height", height},
                                                            {"removable", removable},
                                                            {"count", 5 * max_removed_rows}}));
  TALLYMESH_CHECK(
      local.execute("delete_finished_entries",
                    {{"height", last == 0 ? height : last + 1}, {"removable", removable}}));
  for (const auto status : {entry_status::done, entry_status::discarded}) {
    TALLYMESH_CHECK(remove_old(
        local, days, "tally_outbox", "last_old_entry", "delete_old_entries",
        {{"status", constant(status)}, {"height", applied}, {"removable", removable}}));
  }
  return remove_old_copies(local, days);
}

result<void> remove_old_copies(local_database& local, std::uint64_t days) {
  return remove_old(local, days, "tally_undo", "last_old_copy", "delete_old_copies", {});
}

} // namespace tallymesh::tally::sync
