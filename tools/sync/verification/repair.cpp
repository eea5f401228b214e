#include "tools/sync/verification/repair.hpp"

#include "tools/sync/sources/held_store.hpp"
#include "tools/sync/sources/sources.hpp"
#include "tools/sync/targets/tables/row_writer.hpp"

namespace tallymesh::tally::sync {

namespace {

using repairing::remedy;
using presence = chain_row::presence;

result<void> add_from_chain(repair& out, const table_binding& binding,
                            const difference& differing, chain_view& chain) {
  auto state = presence::present;
  if (differing.type == difference::kind::only_local) {
    TALLYMESH_TRY(const auto last,
                  last_change_of(chain.node, *binding.declared, differing.key));
    // A row that the chain has, but the comparison has not seen, may not be meant for us.
    state = last.state == presence::present ? presence::unknown : last.state;
  }
  const auto action =
      repairing::remedy_from_chain({.on_chain = state}, binding.settings.is_mirror());
  if (action == remedy::none) return {};
  out.deletes += action == remedy::remove ? 1 : 0;
  out.inbox.push_back({differing.key, change_action::repair, binding.shared_fields()});
  return {};
}

result<repairing::inbox_state> read_inbox_state(local_database& local, const row_key& key) {
  TALLYMESH_TRY(
      const auto rows,
      local.select("inbox_rows_of_keys", {{"keys", local.sql().key_list(std::array{key})}}));
  auto state = repairing::inbox_state::empty;
  // The key can have several rows in the inbox. One that is rejected decides.
  for (const auto& row : rows)
    if (state != repairing::inbox_state::rejected) state = inbox_state_in(row);
  return state;
}

/// Adds an entry as an application would write it, with the compared row of the chain as its
/// condition.
result<void> add_from_local(repair& out, const table_binding& binding,
                            const difference& differing, const plan& planned,
                            local_database& local, chain_view& chain,
                            const std::set<row_key>& being_erased, bool is_named) {
  if (differing.type == difference::kind::undecryptable) return {};
  repairing::differing_row facts{.on_chain = presence::present,
                                 .is_ours = differing.is_of_this_account,
                                 .is_named = is_named};
  TALLYMESH_TRY(facts.inbox, read_inbox_state(local, differing.key));
  auto row = read_local_row(local, binding, differing.key, "");
  // `refused` means that the key does not fit its columns, so the table has no such row.
  if (!row && row.error().code != errc::refused) return row.error();
  facts.is_local = row && row->state != applying::local_row::presence::absent;
  const bool has_other_source =
      std::ranges::any_of(planned.tables, [&](const table_binding& other) {
        return &other != &binding && other.settings.sends()
               && other.settings.chain == binding.settings.chain;
      });
  // A local row with a value that does not fit its field cannot be sent. If a second local
  // table sends to the same table of the chain, a row that this one lacks may come from there,
  // and must not be deleted.
  if (facts.is_local && row->values.size() < binding.fields.size()) return {};
  if (!facts.is_local && has_other_source) return {};
  if (!differing.on_chain) {
    TALLYMESH_TRY(const auto last,
                  last_change_of(chain.node, *binding.declared, differing.key));
    const bool is_erased =
        last.state == presence::erased || being_erased.contains(differing.key);
    facts.on_chain = is_erased ? presence::erased : presence::unknown;
  }
  const auto action = repairing::remedy_from_local(facts);
  if (action == remedy::none || action == remedy::withhold) return {};
  const bool is_delete = action == remedy::remove;
  TALLYMESH_TRY(auto values,
                is_delete ? key_values(*binding.declared, differing.key) : row->values);
  // A table that receives has NULL in a field that the account cannot read. To send that would
  // destroy the value on the chain.
  const auto opaque = opaque_fields(*binding.declared, binding.account, values);
  std::erase_if(values, [&](const auto& field) {
    return binding.receives && field.second.is_null() && opaque.contains(field.first);
  });
  out.outbox.push_back(
      {text_or_null(binding.settings.chain),
       text_or_null(name_of(is_delete ? entry_action::remove : entry_action::store)),
       text_or_null(local.sql().portable(json_text(values))),
       text_or_null(differing.on_chain ? local.sql().portable(json_text(*differing.on_chain))
                                       : "absent"),
       text_or_null(differing.key.to_text())});
  out.deletes += is_delete ? 1 : 0;
  return {};
}

/// R7.5. A row that the chain lacks can be one that was changed or deleted there, and partners
/// would then have it twice. So only those are sent whose insert was discarded.
result<void> add_rows_without_key(repair& out, const comparison& compared,
                                  local_database& local) {
  const auto& binding = *compared.binding;
  auto missing = *compared.only_local;
  return local.each_row(
      "discarded_inserts", binding.arguments(local.sql()), [&](database::session::row row) {
        if (missing.take(binding.read(local.sql().restored(*row["arguments"])).values))
          out.discarded_inserts.push_back(number_in(*row["number"]));
      });
}

/// R4.9: unless an open order has found its row, any local row that differs can be that one
/// under another key. A repair would send the erased values again, so it is refused. The
/// process examines its orders only every few seconds. So an order without a problem may be
/// about to end, and the person is then told to wait, and not to delete a row.
result<void> check_no_erased_row_is_sent(std::span<const erased_row> open,
                                         const table_binding& binding) {
  const auto lacks_row = [](const erased_row& order) {
    return order.stage != erasure_stage::present;
  };
  if (std::ranges::none_of(open, lacks_row)) return {};
  const bool needs_person = std::ranges::any_of(open, [&](const erased_row& order) {
    return lacks_row(order) && !order.problem.empty();
  });
  return make_error(errc::conflict,
                    "an erasure is open in " + binding.settings.local
                        + ", and its row can be among those that differ; "
                        + (needs_person
                               ? "delete that row and let `tally sync run` confirm it, "
                                 "or give that up with `verify --accept`"
                               : "let `tally sync run` finish it, and try again"));
}

} // namespace

repairing::inbox_state inbox_state_in(const text_row& row) {
  return repairing::inbox_state_of(row["status"] == name_of(inbox_status::rejected),
                                   !row["origin_key"].empty() || row.is_true("has_left"));
}

result<repair> plan_repair(const comparison& compared, side source,
                           const std::set<row_key>& selected, const plan& planned,
                           local_database& local, chain_view& chain) {
  const auto& binding = *compared.binding;
  repair out;
  if (source == side::chain ? !binding.receives : !binding.settings.sends()) return out;
  TALLYMESH_TRY(const auto being_erased, ordered_erasures(chain.node));
  const bool takes_all = selected.empty() || selected.contains({binding.settings.chain, ""});
  if (source == side::local && takes_all && compared.only_local && !binding.sends_by_log) {
    TALLYMESH_CHECK(add_rows_without_key(out, compared, local));
    if (out.rows() > 0) return out;
  }
  TALLYMESH_TRY(const auto erasures, source == side::local
                                         ? erased_rows(planned, local, chain).open_in(binding)
                                         : std::vector<erased_row>());
  for (const auto& differing : compared.differences) {
    if (!takes_all && !selected.contains(differing.key)) continue;
    if (differing.type != difference::kind::only_chain)
      TALLYMESH_CHECK(check_no_erased_row_is_sent(erasures, binding));
    // L9: only the log may send a logged row. So the repair gets no entry, and only names the
    // row in `logged`. A table without a key is named as a whole, by an empty `hex`, and can be
    // sent only from a snapshot.
    const bool is_logged = binding.is_logged(differing.key);
    const bool needs_snapshot = binding.rules.is_keyless || differing.key.empty();
    if (is_logged && source == side::local && (!needs_snapshot || has_snapshots(planned))) {
      out.logged.insert(
          {binding.settings.chain, binding.rules.is_keyless ? "" : differing.key.hex});
      out.deletes +=
          differing.type == difference::kind::only_chain && !binding.rules.is_keyless ? 1 : 0;
    }
    if (differing.key.empty() || is_logged || (binding.sends_by_log && source == side::local))
      continue;
    TALLYMESH_CHECK(source == side::chain
                        ? add_from_chain(out, binding, differing, chain)
                        : add_from_local(out, binding, differing, planned, local, chain,
                                         being_erased, selected.contains(differing.key)));
  }
  return out;
}

result<void> start_repairs(std::map<const table_binding*, repair> repairs, const plan& planned,
                           local_database& local) {
  if (repairs.empty()) return {};
  const auto name = "repair " + client::new_operation_id();
  std::vector<const table_binding*> tables;
  for (const auto& [binding, rows] : repairs)
    tables.push_back(binding);
  repair all;
  for (const auto* binding : parents_first(tables)) {
    auto& rows = repairs.at(binding);
    for (auto& change : rows.inbox)
      all.inbox.emplace_back(std::move(change)).transaction = name;
    for (auto& cells : rows.outbox)
      all.outbox.emplace_back(std::move(cells)).push_back(text_or_null(name));
    all.logged.merge(rows.logged);
    append(all.discarded_inserts, rows.discarded_inserts);
  }
  auto& ours = local.ours();
  return ours.transaction([&]() -> result<void> {
    TALLYMESH_CHECK(ours.append_to_inbox(all.inbox));
    TALLYMESH_CHECK(
        ours.sql().insert(ours.session(),
                          ours.sql().table("tally_outbox")
                              + " (target, action, arguments, expect, row_key, transaction_id)",
                          all.outbox));
    TALLYMESH_CHECK(in_parts(all.discarded_inserts, [&](const auto& part) {
      return ours.execute("insert_again",
                          {{"numbers", number_list(part)},
                           {"transaction", ours.sql().text(name + " without keys")}});
    }));
    TALLYMESH_CHECK(held_store(planned, local).add_compared(all.logged));
    for (const auto* binding : tables) {
      TALLYMESH_CHECK(local.suspect(binding->settings.local, "it is being repaired"));
    }
    return {};
  });
}

} // namespace tallymesh::tally::sync
