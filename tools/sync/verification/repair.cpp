#include "tools/sync/verification/repair.hpp"

#include "tools/sync/sources/held_store.hpp"
#include "tools/sync/sources/sources.hpp"
#include "tools/sync/targets/tables/row_writer.hpp"

namespace tallymesh::tally::sync {

namespace {

/// R1.2: a row that only the database has stays, unless the chain has deleted it.
result<void> add_from_chain(repair& out, const table_binding& binding, const difference& found,
                            chain_view& chain) {
  if (found.type == difference::kind::only_local) {
    TALLYMESH_TRY(const auto last, last_change_of(chain.node, *binding.declared, found.key));
    if (!binding.settings.is_mirror() && last.state < chain_row::presence::deleted) return {};
    ++out.deletes;
  }
  out.inbox.push_back({found.key, change_action::repair, binding.shared_fields()});
  return {};
}

/// An entry as an application would write it. It neither brings an erased row back, nor deletes
/// the row of another account.
result<void> add_from_local(repair& out, const table_binding& binding, const difference& found,
                            const plan& planned, local_database& local, chain_view& chain,
                            const std::set<row_key>& being_erased) {
  using presence = applying::local_row::presence;
  if (found.type == difference::kind::undecryptable) return {};
  // The local row is only behind: it has not got a change of the chain yet.
  TALLYMESH_TRY(const bool is_behind,
                local.exists("inbox_rows_of_keys",
                             {{"keys", local.sql().key_list(std::array{found.key})}}));
  if (is_behind) return {};
  auto row = read_local_row(local, binding, found.key, "");
  if (!row && row.error().code != errc::refused) return row.error();
  const bool is_delete = !row || row->state == presence::absent;
  const bool has_other_source =
      std::ranges::any_of(planned.tables, [&](const table_binding& other) {
        return &other != &binding && other.settings.sends()
               && other.settings.chain == binding.settings.chain;
      });
  if (is_delete ? !found.is_of_this_account || has_other_source
                : row->values.size() < binding.fields.size())
    return {};
  if (!found.on_chain) {
    TALLYMESH_TRY(const auto last, last_change_of(chain.node, *binding.declared, found.key));
    if (last.state == chain_row::presence::erased || being_erased.contains(found.key))
      return {};
  }
  TALLYMESH_TRY(auto values,
                is_delete ? key_values(*binding.declared, found.key) : row->values);
  const auto opaque = opaque_fields(*binding.declared, binding.account, values);
  std::erase_if(values, [&](const auto& field) {
    return binding.receives && field.second.is_null() && opaque.contains(field.first);
  });
  out.outbox.push_back(
      {text_or_null(binding.settings.chain),
       text_or_null(name_of(is_delete ? entry_action::remove : entry_action::store)),
       text_or_null(json_text(values)),
       text_or_null(found.on_chain ? json_text(*found.on_chain) : "absent"),
       text_or_null(found.key.to_text())});
  out.deletes += is_delete ? 1 : 0;
  return {};
}

} // namespace

result<repair> plan_repair(const comparison& compared, side source,
                           const std::set<row_key>& selected, const plan& planned,
                           local_database& local, chain_view& chain) {
  const auto& binding = *compared.binding;
  repair out;
  if (source == side::chain ? !binding.receives : !binding.settings.sends()) return out;
  TALLYMESH_TRY(const auto being_erased, ordered_erasures(chain.node));
  const bool takes_all = selected.empty() || selected.contains({binding.settings.chain, ""});
  for (const auto& found : compared.differences) {
    if (!takes_all && !selected.contains(found.key)) continue;
    const bool is_logged = binding.is_logged(found.key); // L9
    const bool needs_snapshot = binding.rules.is_keyless || found.key.empty();
    if (is_logged && source == side::local && (!needs_snapshot || has_snapshots(planned))) {
      out.logged.insert(
          {binding.settings.chain, binding.rules.is_keyless ? "" : found.key.hex});
      out.deletes +=
          found.type == difference::kind::only_chain && !binding.rules.is_keyless ? 1 : 0;
    }
    if (found.key.empty() || is_logged || (binding.sends_by_log && source == side::local))
      continue;
    TALLYMESH_CHECK(source == side::chain ? add_from_chain(out, binding, found, chain)
                                          : add_from_local(out, binding, found, planned, local,
                                                           chain, being_erased));
  }
  return out;
}

result<void> start_repair(const table_binding& binding, const repair& repairs,
                          const plan& planned, local_database& local) {
  if (repairs.rows() == 0) return {};
  auto& ours = local.ours();
  auto entries = repairs.outbox; // they are one transaction, so partners see no half of it
  const auto name = text_or_null("repair " + client::new_operation_id());
  for (auto& cells : entries)
    cells.push_back(name);
  return ours.transaction([&]() -> result<void> {
    TALLYMESH_CHECK(ours.append_to_inbox(repairs.inbox));
    TALLYMESH_CHECK(
        ours.sql().insert(ours.session(),
                          ours.sql().table("tally_outbox")
                              + " (target, action, arguments, expect, row_key, transaction_id)",
                          entries));
    TALLYMESH_CHECK(held_store(planned, local).add_compared(repairs.logged));
    return local.suspect(binding.settings.local, "it is being repaired");
  });
}

} // namespace tallymesh::tally::sync
