// The reports of `tally sync` and the decisions on their entries, which stay at this node.
#include "actors/gateway/rest/forms.hpp"
#include "contracts/execution/erased_rows.hpp"
#include "contracts/execution/members.hpp"
#include "contracts/rows/row.hpp"
#include "messages/text/json_fields.hpp"
#include "storage/ledger/ledger.hpp"

namespace tallymesh::gateway::rest {

namespace {

result<node::sync_decision> sync_decision_of(const api::sync_choice& choice) {
  if (!is_name(choice.version, /*underscores=*/true))
    return make_error(errc::malformed, "/version must be that of an entry");
  return node::sync_decision{choice.number, choice.version, choice.action};
}

api::sync_choice choice_of(const node::sync_decision& decision) {
  return {decision.number, decision.version, decision.action};
}

std::string name_or_empty(const std::string& text) {
  return is_name(text, /*underscores=*/true) ? text : "";
}

result<bool> is_erased(const query_context& context, const contracts::table& table,
                       const value_map& row) {
  const auto key = contracts::key_of(table, row);
  if (!key) return false;
  const auto& erased_rows = *context.rules->find_table(contracts::erased_rows_table);
  const auto id = contracts::key_of(
      erased_rows, value_list{contracts::erased_row_id(table.full_name, *key)});
  TALLYMESH_TRY(const auto erasure, context.node.ledger.tables.row(erased_rows.full_name, *id));
  return erasure.row.has_value();
}

/// The fields that the row with this key has lost.
result<std::vector<std::string>> anonymised_fields(const query_context& context,
                                                   const contracts::table& table,
                                                   const value_map& row) {
  const auto key = contracts::key_of(table, row);
  if (!key) return std::vector<std::string>();
  TALLYMESH_TRY(const auto stored, context.node.ledger.tables.row(table.full_name, *key));
  if (!stored.row) return std::vector<std::string>();
  return context.anonymised_in(table, stored.created, *stored.row);
}

/// An empty map stands for a value that the process has left out, or that does not fit its
/// field. A key has only real values.
value_map reported_values(const contracts::table& table, const boost::json::value& row) {
  value_map values;
  for (contracts::field_number i = 0; i < table.fields.size(); ++i) {
    const auto& field = table.fields[i];
    const auto* cell = row.is_object() ? row.get_object().if_contains(field.name) : nullptr;
    if (cell == nullptr) continue;
    if (cell->is_string() && cell->get_string().empty()
        && field.kind == contracts::field_kind::text) {
      put(values, field.name, std::string());
      continue;
    }
    if (cell->is_string())
      if (auto typed = contracts::value_from_text(field, cell->get_string())) {
        put(values, field.name, std::move(*typed));
        continue;
      }
    if (std::ranges::count(table.key, i) == 0)
      put(values, field.name, cell->is_null() ? value() : value(value_map()));
  }
  return values;
}

/// An entry of a report quotes a row of the organisation's database, and the node keeps it to
/// show it to administrators. It must not bring back what the chain has erased. So the entry
/// loses all its values if the row was erased, and those of the anonymised fields otherwise.
result<node::sync_state::stuck_entry> stuck_entry_of(const query_context& context,
                                                     const api::sync_entry& reported) {
  node::sync_state::stuck_entry entry{.number = reported.number,
                                      .status = name_or_empty(reported.status),
                                      .reason = name_or_empty(reported.reason),
                                      .version = name_or_empty(reported.version),
                                      .action = name_or_empty(reported.action.value_or("")),
                                      .time_ms = reported.time_ms.value_or(0),
                                      .rows = reported.rows.value_or(0)};
  const auto* table = context.rules->find_table(reported.table);
  if (table == nullptr) return entry;
  entry.table = table->full_name;
  auto row = reported_values(*table, reported.row.json);
  auto before = reported.before ? reported_values(*table, reported.before->json) : value_map();
  // Rights and erasures go by the key, which `before` has only if the entry changes it.
  for (const auto number : table->key)
    if (const auto& name = table->fields[number].name;
        !before.empty() && find(before, name) == nullptr && find(row, name) != nullptr)
      put(before, name, *find(row, name));
  // A process can report a row before it has learnt of its erasure. An anonymised row also
  // counts as erased, so only one without anonymised fields was erased as a whole.
  std::vector<std::string> lost_fields;
  for (const auto* values : {&row, &before}) {
    TALLYMESH_TRY(const bool was_erased, is_erased(context, *table, *values));
    TALLYMESH_TRY(const auto names, anonymised_fields(context, *table, *values));
    if (was_erased && names.empty()) return entry;
    lost_fields.insert(lost_fields.end(), names.begin(), names.end());
  }
  for (const auto& name : lost_fields)
    if (const auto* field = table->find_renamed(name))
      for (auto* values : {&row, &before})
        std::erase_if(*values, [&](const auto& cell) { return cell.first == field->name; });
  if (contracts::key_of(*table, before)) entry.before = std::move(before);
  entry.row = std::move(row);
  return entry;
}

result<node::sync_state> sync_state_of(const call& handled, const api::sync_report& report) {
  if (!is_name(handled.path[0], /*underscores=*/true))
    return make_error(errc::malformed, "the name must have up to 64 of a-z, 0-9, - and _");
  node::sync_state state{.name = handled.path[0],
                         .account = handled.caller.full_name(),
                         .state = report.state,
                         .problem = report.problem,
                         .lag_blocks = report.lag_blocks,
                         .pending = report.pending,
                         .oldest_pending_ms = report.oldest_pending_ms,
                         .refused = report.refused,
                         .conflicts = report.conflicts,
                         .rejected = report.rejected,
                         .unverified = report.unverified,
                         .retained_log_bytes = report.retained_log_bytes,
                         .instance = name_or_empty(report.instance),
                         .location = name_or_empty(report.location)};
  if (handled.caller.is_hosted()) state.hosted_party = handled.caller.party;
  if (report.copy) state.applied_height = report.copy->height;
  const auto context = handled.context();
  for (const auto& entry : report.entries) {
    if (state.entries.size() == node::sync_state::max_entries) break;
    TALLYMESH_TRY(state.entries.emplace_back(), stuck_entry_of(context, entry));
  }
  for (const auto& outcome : report.decisions) {
    TALLYMESH_TRY(auto decision, sync_decision_of(outcome));
    decision.state = outcome.state;
    if (state.decisions.size() < node::sync_state::max_entries)
      state.decisions.push_back(std::move(decision));
  }
  return state;
}

/// The fields that the reader may see. Encrypted ones are always masked.
std::optional<value_map> visible_values(const query_context& context,
                                        const contracts::table& table, const value_map& row) {
  if (row.empty() || !context.rights.may_read_all(table, row)) return std::nullopt;
  value_map visible;
  for (contracts::field_number i = 0; i < table.fields.size(); ++i) {
    const auto& field = table.fields[i];
    const auto* cell = find(row, field.name);
    if (cell == nullptr || !context.rights.may_know(table, i, row)) continue;
    put(visible, field.name,
        table.find_encrypted(field.name) && !cell->is_null()
            ? masked_value(field, cell->as<std::string>() ? *cell : value(std::string()))
            : *cell);
  }
  return visible;
}

api::sync_entry published_entry(const query_context& context,
                                const node::sync_state::stuck_entry& entry, bool is_reporter) {
  api::sync_entry out{.number = entry.number,
                      .status = entry.status,
                      .reason = entry.reason,
                      .table = entry.table,
                      .version = entry.version};
  if (!entry.action.empty()) out.action = entry.action;
  if (entry.time_ms > 0) out.time_ms = entry.time_ms;
  if (entry.rows > 0) out.rows = entry.rows;
  const auto* table = context.rules->find_table(entry.table);
  auto row = table ? visible_values(context, *table, entry.row) : std::nullopt;
  if (!row) return out; // also after an erasure
  out.row = {std::move(row)};
  if (auto before = visible_values(context, *table, entry.before))
    out.before = api::row_or_null{std::move(before)};
  // The reporter only gets back what it has sent, so that is not logged as a read. The audit
  // log uses the key only to count distinct rows, so the number of the entry can stand for it.
  if (!is_reporter) context.note_row(*table, as_bytes(std::to_string(entry.number)));
  return out;
}

api::sync_status published_sync(const query_context& context, const node::sync_state& sync) {
  api::sync_status out{{.lag_blocks = sync.lag_blocks,
                        .pending = sync.pending,
                        .oldest_pending_ms = sync.oldest_pending_ms,
                        .refused = sync.refused,
                        .conflicts = sync.conflicts,
                        .rejected = sync.rejected,
                        .unverified = sync.unverified,
                        .retained_log_bytes = sync.retained_log_bytes,
                        .instance = sync.instance,
                        .location = sync.location},
                       sync.name,
                       sync.account};
  out.state = sync.is_silent() && sync.state != "stopped" ? "silent" : sync.state;
  // The chain goes on without a process that has ended, so its last lag is out of date.
  if (const auto head = context.node.height();
      sync.applied_height && (sync.is_silent() || sync.state == "stopped"))
    out.lag_blocks = head - std::min(head, *sync.applied_height);
  const bool is_reporter = sync.account == context.reader.full_name();
  if (is_reporter) out.problem = sync.problem;
  out.age_ms = sync.age().count();
  for (const auto& entry : sync.entries)
    out.entries.push_back(published_entry(context, entry, is_reporter));
  for (const auto& decision : sync.decisions) {
    const auto age = std::chrono::steady_clock::now() - decision.requested;
    out.decisions.push_back({choice_of(decision), decision.state, decision.author,
                             std::chrono::floor<std::chrono::milliseconds>(age).count()});
  }
  return out;
}

} // namespace

result<api::sync_list> get_syncs(const call& handled) {
  const auto context = handled.context();
  const auto& viewer = handled.caller;
  api::sync_list list;
  for (const auto& sync : context.node.syncs->all())
    if (viewer.manages(sync.hosted_party.empty() ? context.node.name : sync.hosted_party)
        || sync.account == viewer.full_name())
      list.push_back(published_sync(context, sync));
  return list;
}

result<api::sync_requests> post_sync(const call& handled, api::sync_report report) {
  TALLYMESH_TRY(auto state, sync_state_of(handled, report));
  const auto& node = handled.api.node;
  // We must ask before `state` is moved, but can save only after the registry has it.
  const bool is_due = node.saved_syncs->is_due(state);
  const auto pending = node.syncs->set(std::move(state));
  if (!pending)
    return make_error(errc::too_large, "an account or a hosted party can report 8 "
                                       "synchronisations, and a node keeps 256 of its own");
  TALLYMESH_CHECK(observe_copy(handled, report));
  if (is_due) std::ignore = node.saved_syncs->save(); // decisions must go on with a full disk
  api::sync_requests requests;
  for (const auto& decision : *pending)
    requests.decisions.push_back({choice_of(decision), decision.author});
  return requests;
}

result<response> post_sync_decision(const call& handled, api::sync_decision_request request) {
  const auto& node = handled.api.node;
  TALLYMESH_TRY(auto decision, sync_decision_of(request));
  const auto account = qualified(request.account, handled.caller.party);
  if (!handled.caller.manages(party_of(account)))
    return make_error(errc::forbidden,
                      "account must be one of your party, such as erp@" + handled.caller.party
                          + "; for others, use `tally sync retry` or `discard`");
  decision.author = handled.caller.full_name();
  TALLYMESH_CHECK(node.syncs->decide(account, handled.path[0], std::move(decision)));
  return json_response(api::nothing(), 202);
}

result<api::nothing> delete_sync(const call& handled) {
  const auto& node = handled.api.node;
  const auto& caller = handled.caller;
  auto named = node.syncs->all();
  std::erase_if(named, [&](const auto& sync) { return sync.name != handled.path[0]; });
  // A synchronisation whose account or database is gone stays silent for ever, so an
  // administrator can remove the silent ones with this name. But if the caller has one of its
  // own with this name, the request may come from its `tally sync remove`. Then we remove only
  // that one, so that the alarms of the others stay.
  const bool has_own =
      std::ranges::count(named, caller.full_name(), &node::sync_state::account) > 0;
  const auto is_in_charge = [&](std::string_view party) { // also of one that has moved away
    return caller.manages(party) || (caller.manages(node.name) && !node.hosts(party));
  };
  for (const auto& sync : named)
    if (has_own ? sync.account == caller.full_name()
                : sync.is_silent() && is_in_charge(party_of(sync.account)))
      node.syncs->remove(sync.account, sync.name);
  TALLYMESH_CHECK(node.saved_syncs->save());
  return api::nothing();
}

} // namespace tallymesh::gateway::rest
