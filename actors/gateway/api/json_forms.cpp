#include "actors/gateway/api/json_forms.hpp"

#include "messages/base/overload.hpp"

namespace tallymesh::gateway {

void write_receipt(json_out& out, const receipt& executed, std::string_view lane,
                   std::size_t events_left_out) {
  out.begin_object().field("id", executed.id.hex()).field("status", "finalized");
  out.field("height", executed.height).field("position", executed.position);
  out.field("lane", lane).field("seq", executed.seq);
  out.field("result", to_string(executed.result)).field("ok", executed.ok());
  out.field("detail", valid_utf8(executed.detail)); // it can be shortened
  if (executed.step > 0) out.field("step", executed.step);
  out.field("description", describe(executed.result));
  out.field("changes", executed.changes).field("gas", executed.gas);
  const auto& counts = executed.effects;
  out.key("effects").begin_object().field("stored", counts.stored);
  out.field("deleted", counts.deleted).field("erased", counts.erased);
  out.field("settled", counts.settled).field("distributed", counts.distributed).end_object();
  out.key("events").begin_array();
  for (const auto& each : executed.events)
    out.begin_object().field("name", each.name).key("what").typed(each.fields).end_object();
  out.end_array();
  if (executed.events_erased) out.field("events_erased", true);
  if (events_left_out > 0) out.field("events_left_out", events_left_out);
  out.end_object();
}

void write_rows_of(json_out& out, const visible_change& changed) {
  out.row("before", changed.before).row("after", changed.after);
  if (changed.is_erased) out.field("erased", true);
}

void write_event(json_out& out, const chain_event& event) {
  out.begin_object();
  std::visit(
      overload{
          [](std::monostate) {},
          [&](const attributed_change& changed) {
            out.field("table", changed.table).key("key").typed(changed.key);
            out.field("action", changed.is_store ? "store" : "delete");
            write_rows_of(out, changed);
            out.field("author", changed.author).field("operation", changed.operation.hex());
            out.field("time_ms", event.time_ms);
          },
          [&](const erase_event& erased) {
            out.field("table", erased.table).key("key").typed(erased.key);
            out.field("reason", erased.reason).field("author", erased.author);
            out.field("operation", erased.operation.hex()).field("time_ms", event.time_ms);
          },
          [&](const delivery_event& delivery) {
            out.field("number", delivery.number).field("table", delivery.table);
            out.key("key").typed(delivery.key).field("author", delivery.author);
          },
          [&](const contract_event& installed) {
            out.field("contract", installed.contract).field("version", installed.version);
            out.field("digest", installed.digest).field("time_ms", event.time_ms);
          },
          [&](const receipt_event& own) {
            write_receipt(out.key("receipt"), own.receipt, own.lane);
          },
          [&](const block_event& block) {
            out.field("height", event.at.height).field("time_ms", event.time_ms);
            out.field("operations", block.operations).field("changes", block.changes);
          }},
      event.data);
  out.end_object();
}

} // namespace tallymesh::gateway
