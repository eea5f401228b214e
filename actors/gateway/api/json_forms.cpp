#include "actors/gateway/api/json_forms.hpp"

#include "messages/base/overload.hpp"
#include "messages/results/action_result.hpp"

namespace tallymesh::gateway {

api::key_or_null published_key(value key) {
  auto* parts = key.as<value_list>();
  return parts == nullptr ? api::key_or_null() : api::key_or_null{std::move(*parts)};
}

api::receipt published(const receipt& executed, std::string_view lane,
                       std::size_t events_left_out) {
  const auto& counts = executed.effects;
  api::receipt out{.id = executed.id.hex(),
                   .height = executed.height,
                   .position = executed.position,
                   .lane = std::string(lane),
                   .seq = executed.seq,
                   .result = std::string(to_string(executed.result)),
                   .ok = executed.ok(),
                   .detail = valid_utf8(executed.detail), // it can be shortened
                   .step = if_set(executed.step),
                   .description = std::string(describe(executed.result)),
                   .changes = executed.changes,
                   .gas = executed.gas,
                   .effects = {counts.stored, counts.deleted, counts.erased, counts.settled,
                               counts.distributed},
                   .events_erased = if_set(executed.events_erased.has_value()),
                   .events_left_out = if_set(events_left_out)};
  if (executed.result == outcome::missing_scope)
    out.description = contracts::missing_scope_text(
        executed.author.name + "@" + executed.author_party, out.detail);
  // No gateway can know beforehand whether an action will settle.
  if (executed.result == outcome::unsigned_operation && out.detail == "settlement")
    out.description =
        executed.author_party
        + " was admitted with a key, so its accounts must sign actions that "
          "settle; send it again "
          "with a new id, signed with the account's key (`tally` with --sign-with)";
  // A successful receipt has a step only if some rows of a set were refused.
  if (out.ok && out.step) { // a client that checks only `ok` must not miss this
    out.ok = false;
    out.result = "rows_refused";
    out.description = "some rows of the set were refused; the others have taken effect";
  }
  for (const auto& emitted : emitted_events(executed.events))
    out.events.push_back({emitted.name, {emitted.fields}});
  if (const auto* returned = result_among(executed.events))
    out.returned = api::any_value{*returned};
  out.returned_erased = if_set(has_concealed_result(executed.events));
  return out;
}

static api::erase_event published(const erase_event& erased, std::int64_t time_ms) {
  // An order can name a key that the row has left, and that another row may have now. We
  // publish it as `earlier_key`, so that a client that knows only `key` does not erase the
  // wrong row.
  const auto& reach = erased.reach;
  api::erase_event out{.table = erased.table,
                       .key = published_key(reach.is_earlier_key ? value() : erased.key),
                       .reason = erased.reason,
                       .author = erased.author,
                       .operation = erased.operation.hex(),
                       .time_ms = time_ms,
                       .anonymised = if_any(reach.fields)};
  if (const auto* key = erased.key.as<value_list>(); key && reach.is_earlier_key)
    out.earlier_key = api::key_values{*key};
  if (reach.identity) out.identity = to_text(*reach.identity);
  std::vector<std::string> spared;
  for (const auto row : reach.spared)
    spared.push_back(to_text(row));
  out.spared = if_any(std::move(spared));
  std::vector<api::erase_event::omitted_keys> omitted;
  for (const auto& [owner, count] : reach.omitted)
    omitted.push_back({owner, count});
  out.omitted = if_any(std::move(omitted));
  return out;
}

api::event_data published(chain_event event) {
  using data = api::event_data;
  return std::visit(
      overload{
          [](std::monostate) -> data {
            invariant_broken("a test event has no data", __FILE__, __LINE__);
          },
          [&](attributed_change& changed) -> data {
            return api::change_event{.table = std::move(changed.table),
                                     .key = published_key(std::move(changed.key)),
                                     .action = changed.is_store ? "store" : "delete",
                                     .before = {std::move(changed.before)},
                                     .after = {std::move(changed.after)},
                                     .erased = if_set(changed.is_erased),
                                     .author = std::move(changed.author),
                                     .operation = changed.operation.hex(),
                                     .time_ms = event.time_ms,
                                     .migration = std::move(changed.migration),
                                     .before_form = std::move(changed.before_form),
                                     .after_form = std::move(changed.after_form),
                                     .independent = if_set(changed.is_independent),
                                     .part_of = if_set(changed.part_of),
                                     .transaction = if_set(std::uint64_t{changed.transaction}),
                                     .old_key = changed.old_key(),
                                     .new_key = changed.new_key(),
                                     .identity = to_text(changed.identity),
                                     .anonymised = if_any(std::move(changed.anonymised)),
                                     .anonymises = if_set(changed.anonymises)};
          },
          [&](const erase_event& erased) -> data { return published(erased, event.time_ms); },
          [](const delivery_event& delivery) -> data {
            return api::delivery_event{.number = delivery.number,
                                       .table = delivery.table,
                                       .key = published_key(delivery.key),
                                       .author = delivery.author};
          },
          [&](const contract_event& installed) -> data {
            return api::contract_event{.contract = installed.contract,
                                       .version = installed.version,
                                       .digest = installed.digest,
                                       .time_ms = event.time_ms};
          },
          [](const receipt_event& executed) -> data {
            return api::receipt_event{published(executed.receipt, executed.lane)};
          },
          [&](const recovery_event& plan) -> data {
            return api::recovery_event{.kept_height = event.at.height - 1,
                                       .fingerprint = plan.fingerprint,
                                       .lossless = plan.is_lossless,
                                       .time_ms = event.time_ms};
          },
          [&](const block_event& block) -> data {
            return api::block_event{.height = event.at.height,
                                    .time_ms = event.time_ms,
                                    .operations = block.operations,
                                    .changes = block.changes};
          }},
      event.data);
}

} // namespace tallymesh::gateway
