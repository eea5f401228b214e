#include "tools/sync/outbox/maintenance.hpp"

#include "tools/sync/outbox/entries.hpp"

#include <algorithm>

namespace tallymesh::tally::sync {

namespace {

constexpr std::uint64_t day_ms = 86'400'000;
const std::string empty_mark = " empty";

struct erasure {
  row_key key;
  std::uint64_t height = 0;
  std::string operation;

  /// A row that was stored under the same key afterwards is another row.
  std::string is_earlier() const { return "coalesce(height, 0) <= " + std::to_string(height); }
};

/// Also the calls that have changed the row, which only its history knows.
result<std::string> entries_of_erased(local_database& local, chain_view& chain,
                                      const erasure& order) {
  std::set<std::string> operations{order.operation};
  TALLYMESH_TRY(const auto* declared, chain.table(order.key.table));
  if (declared != nullptr) {
    TALLYMESH_CHECK(each_change(chain.node, *declared, order.key, order.height,
                                [&](const api::row_change& change) {
                                  if (change.author == chain.self.account)
                                    operations.insert(change.operation);
                                  return true;
                                }));
  }
  const auto key = local.sql().text(order.key.to_text());
  return order.is_earlier() + " and (row_key = " + key + " or old_key = " + key
         + " or action = " + constant(entry_action::call) + " and operation_id in "
         + local.text_list(operations) + ")";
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
    using enum entry_status;
    TALLYMESH_CHECK(each_captured(
        local, planned, status_in(refused, conflict, waiting) + " and (" + condition + ")",
        give_up));
    TALLYMESH_CHECK(local.append_to_inbox(requests));
    for (const auto& table : tables) {
      TALLYMESH_CHECK(local.suspect(table, "changes of erased rows were discarded"));
    }
    return purge_entries(local, condition);
  });
}

/// The sender does not look at a paused outbox, so it would not notice these.
result<void> purge_while_paused(local_database& local, const plan& planned,
                                const std::vector<erasure>& orders) {
  const auto& outbox = local.sql().outbox;
  TALLYMESH_TRY(const bool is_paused,
                local.has(outbox + " where " + status_in(entry_status::paused)));
  if (!is_paused) return {};
  std::set<row_key> erased;
  for (const auto& order : orders)
    erased.insert(order.key);
  std::vector<std::uint64_t> numbers;
  TALLYMESH_CHECK(each_captured(local, planned,
                                status_in(entry_status::paused, entry_status::pending)
                                    + " and operation_id is null",
                                [&](const entry& change) {
                                  if (change.is_new_row() || !change.old_key.empty())
                                    erased.erase(change.key); // another row
                                  if (erased.contains(change.key))
                                    numbers.push_back(change.number);
                                }));
  return in_parts(numbers, [&](const auto& part) {
    return local.transaction([&]() -> result<void> {
      TALLYMESH_CHECK(local.run("update " + outbox
                                + " set status = " + constant(entry_status::discarded)
                                + " where number in " + number_list(part)));
      return purge_entries(local, "number in " + number_list(part));
    });
  });
}

std::string fingerprint_text(const table_binding& binding) {
  return binding.fingerprint() + (binding.table.is_empty ? empty_mark : "");
}

/// Returns the number up to which the first rows of this SELECT are old.
result<std::uint64_t> last_old(local_database& local, const std::string& source,
                               const std::string& is_old) {
  return local.number("select max(number) from (select number, created_at from " + source
                      + ") oldest where " + is_old);
}

} // namespace

std::string pending_again() {
  return "status = " + constant(entry_status::pending)
         + ", reason = null, detail = null, chain_row = null";
}

result<void> release_waiting(local_database& local) {
  return local.run_all({"update " + local.sql().outbox + " set " + pending_again() + " where "
                        + status_in(entry_status::waiting)});
}

result<void> purge_entries(local_database& local, const std::string& condition) {
  using enum entry_status;
  TALLYMESH_CHECK(local.run(
      "update " + local.sql().outbox
      + " set arguments = null, expect = null, request = null, chain_row = null, detail = null,"
        " links = null, reason = 'erased', status = case when "
      + status_in(done) + " then status else " + constant(discarded) + " end where not "
      + status_in(pending, loading, paused) + " and coalesce(reason, '') <> 'erased' and ("
      + condition + ")"));
  return release_waiting(local);
}

result<void> index_paused_entries(local_database& local, const plan& planned) {
  static const std::string columns[] = {"number", "row_key", "old_key"};
  TALLYMESH_TRY(const bool is_paused,
                local.has(local.sql().outbox + " where " + status_in(entry_status::paused)));
  if (!is_paused) return {};
  std::vector<cell_row> rows;
  TALLYMESH_CHECK(each_captured(
      local, planned,
      status_in(entry_status::paused, entry_status::pending) + " and row_key is null",
      [&](const entry& change) {
        rows.push_back({number_cell(change.number), text_or_null(stored_key(change)),
                        text_or_null(change.old_key.to_text())});
      }));
  return local.upsert(local.sql().outbox, columns, 1, rows);
}

result<void> apply_erasures(local_database& local, chain_view& chain, const plan& planned) {
  constexpr std::size_t orders_at_once = 200;
  const auto& sql = local.sql();
  TALLYMESH_TRY(const auto state, local.state());
  std::vector<erasure> orders;
  std::uint64_t through = 0;
  TALLYMESH_CHECK(chain.node.each_row(
      "erasure.erasures", {{"height.gt", state.number(state_key::erased_through)}},
      [&](const client::row& order) {
        const auto height = static_cast<std::uint64_t>(number_at(order.fields, "height"));
        if (orders.size() >= 50 * orders_at_once && height > through) return false;
        through = height;
        if (!order.text("row_key").empty())
          orders.push_back(
              {{order.text("table"), order.text("row_key")}, height, order.text("id")});
        return true;
      }));
  if (through == 0) return {};
  TALLYMESH_CHECK(purge_while_paused(local, planned, orders));
  // These get their outcome later, so the erasures must be applied again then.
  TALLYMESH_TRY(const bool is_incomplete,
                local.has(sql.outbox + " where " + is_unsent()
                          + " and (operation_id is not null or decision is not null)"));
  TALLYMESH_CHECK(local.run_all(sql.words.forget_values));
  const auto purge = [&](const auto& part) -> result<void> {
    std::vector<std::string> conditions;
    for (const auto& order : part) {
      TALLYMESH_TRY(conditions.emplace_back(), entries_of_erased(local, chain, order));
    }
    TALLYMESH_CHECK(
        give_up_and_purge(local, planned, join(conditions, std::identity(), " or ")));
    const auto is_copy = [&](const erasure& order) {
      return "row_key = " + sql.text(order.key.to_text()) + " and " + order.is_earlier();
    };
    return local.run_all({"delete from " + sql.undo + " where " + join(part, is_copy, " or ")});
  };
  TALLYMESH_CHECK(in_parts(orders, purge, orders_at_once));
  return is_incomplete ? result<void>()
                       : local.set_state(state_key::erased_through, std::to_string(through));
}

result<bool> notice_recovery(local_database& local, chain_view& chain, const plan& planned) {
  const auto& sql = local.sql();
  TALLYMESH_TRY(const auto state, local.state());
  const std::span all(chain.self.recoveries);
  const auto known = state.number(state_key::recoveries);
  if (known > all.size())
    return make_error(errc::unavailable,
                      "this node has not accepted the last recovery of the mesh");
  if (known == all.size()) return false;
  const auto base = std::ranges::min(all.subspan(known));
  const auto lost = " where height > " + std::to_string(base);
  statements work{"update " + sql.outbox + " set " + pending_again() + ", height = null" + lost
                      + " and " + status_in(entry_status::done)
                      + " and reason = " + constant(entry_status::done),
                  "update " + sql.outbox + " set height = " + std::to_string(base) + lost,
                  "update " + sql.undo + " set height = " + std::to_string(base) + lost,
                  // A delete that waits may have been lost too, so the node is asked again.
                  "update " + sql.inbox + " set action = " + constant(change_action::repair)
                      + ", status = " + constant(inbox_status::waiting)
                      + " where action = " + constant(change_action::remove),
                  local.state_statement(state_key::recoveries, std::to_string(all.size()))};
  for (const auto& [name, content] : state)
    if ((name == state_key::erased_through || name == state_key::height
         || name == state_key::local_height || name.starts_with(state_key::receives)
         || name.starts_with(state_key::missed) || name.starts_with(state_key::first_load))
        && number_in(content) > base)
      work.push_back(local.state_statement(name, std::to_string(base)));
  for (const auto& binding : planned.tables)
    if (binding.settings.sends())
      work.push_back(local.state_statement(state_key::suspected + binding.settings.local,
                                           "the mesh was recovered"));
  TALLYMESH_CHECK(local.transaction([&] { return local.run_all(work); }));
  return true;
}

result<void> notice_restore(local_database& local, chain_view& chain, const plan& planned,
                            std::uint64_t keep_days) {
  TALLYMESH_TRY(const auto state, local.state());
  TALLYMESH_TRY(const auto now_ms, local.number("select " + local.sql().words.now_ms));
  for (const auto& binding : planned.tables) {
    if (binding.settings.way != direction::capture)
      continue; // the others get their changes back
    const auto page = chain.node.changes(binding.settings.chain,
                                         {{"author", chain.self.account}, {"limit", 1}});
    if (!page && !is_absent_or_forbidden(page.error())) return page.error();
    if (!page || page->changes.empty()) continue;
    const auto& newest = page->changes.front();
    const auto id = newest.operation, noticed = state_key::restored + binding.settings.local;
    const auto created_ms = created_ms_of(id, state.text(state_key::instance));
    if (!created_ms || *created_ms + keep_days * day_ms <= now_ms || id == state.text(noticed))
      continue;
    TALLYMESH_TRY(const bool is_known,
                  local.has(local.sql().outbox + " where operation_id = " + local.sql().text(id)
                            + " and (" + is_unsent()
                            + " or height = " + std::to_string(newest.height) + ")"));
    if (is_known) continue;
    TALLYMESH_CHECK(
        local.suspect(binding.settings.local, "the database was restored from an older copy"));
    TALLYMESH_CHECK(local.set_state(noticed, id));
  }
  return {};
}

std::vector<std::string> bypassed_tables(const sync_state& state, const plan& planned) {
  std::vector<std::string> names;
  for (const auto& binding : planned.tables) {
    const auto known = state.text(state_key::fingerprint + binding.settings.local),
               now = fingerprint_text(binding);
    if (binding.settings.sends() && !known.empty() && known != now && known != now + empty_mark)
      names.push_back(binding.settings.local);
  }
  return names;
}

result<void> note_fingerprints(local_database& local, const plan& planned) {
  TALLYMESH_TRY(const auto state, local.state());
  for (const auto& name : bypassed_tables(state, planned)) {
    TALLYMESH_CHECK(local.suspect(name, bypass_cause));
  }
  for (const auto& binding : planned.tables)
    if (const auto name = state_key::fingerprint + binding.settings.local;
        binding.settings.sends() && state.text(name) != fingerprint_text(binding)) {
      TALLYMESH_CHECK(local.set_state(name, fingerprint_text(binding)));
    }
  return {};
}

result<void> remove_old_entries(local_database& local, const plan& planned,
                                std::uint64_t days) {
  constexpr std::size_t rows_at_once = 20'000;
  const auto& sql = local.sql();
  const auto is_old = sql.words.age_ms() + " >= " + std::to_string(days * day_ms);
  const auto remove_old = [&](const std::string& table, const std::string& oldest,
                              const std::string& condition) -> result<void> {
    TALLYMESH_TRY(const auto first,
                  last_old(local, table + " order by number limit 1", is_old));
    TALLYMESH_TRY(const auto last, first == 0 ? 0 : last_old(local, table + oldest, is_old));
    if (last == 0) return {};
    return local.run_all(
        {"delete from " + table + " where number <= " + std::to_string(last) + condition});
  };
  TALLYMESH_TRY(const auto state, local.state());
  // The applier knows its own changes by their entries.
  const auto is_applied = std::ranges::none_of(planned.tables, &table_binding::receives)
                              ? ""
                              : " and coalesce(height, 0) <= "
                                    + std::to_string(state.number(state_key::local_height));
  for (const auto status : {entry_status::done, entry_status::discarded}) {
    TALLYMESH_CHECK(remove_old(sql.outbox, " where " + oldest_with(status, rows_at_once),
                               " and " + status_in(status) + is_applied));
  }
  return remove_old(sql.undo, " order by number limit " + std::to_string(rows_at_once), "");
}

} // namespace tallymesh::tally::sync
