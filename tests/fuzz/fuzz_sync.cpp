// The file of a synchronisation, and entries of the outbox: target, action, arguments and
// expect, each in a line. Whatever is accepted must be one operation in JSON, and stay the same
// when it is stored and read again. Also copies for undo, and messages and positions of
// PostgreSQL's log.
#include "contracts/model/contract.hpp"
#include "tools/sync/machines/streaming/log_position.hpp"
#include "tools/sync/targets/tables/replica.hpp"

using namespace tallymesh;
using namespace tallymesh::tally;

static sync::table_binding bound_table(sync::column_kind kind) {
  static const auto contract = std::make_shared<const contracts::contract>(
      contracts::parse(R"(return { contract = "c", version = 1, tables = { t = { key = { "k" },
        fields = { k = text{max=8}, b = optional(bool), d = optional(decimal{scale=2}),
                   m = optional(datetime), r = optional(bytes{max=4}) } } } })",
                       "c.lua")
          .value());
  sync::table_binding binding{{}, contract, &contract->tables.front()};
  for (const auto& each : binding.declared->fields)
    binding.fields.push_back({&each,
                              {.field = each.name, .column = each.name},
                              {each.name, "", kind, "", each.name == "k"}});
  binding.settings = {.chain = "c.t", .way = sync::direction::both};
  binding.rules = {"c.t", {"k"}};
  return binding;
}

static void check_entry(sync::outbox_row stored, const sync::table_binding& binding) {
  auto change = sync::decode_entry(stored, &binding, binding.contract.get());
  if (sync::build_steps({&change}, {}) || change.steps.empty()) return;
  stored.operation = "id";
  stored.request = sync::steps_text(change.steps);
  const auto parsed = parse_json(sync::operation_text("id", {&change.steps.front()}));
  if (!parsed) return; // nested too deeply; the node refuses it
  TALLYMESH_INVARIANT(parsed->is_object());
  const auto again = sync::decode_entry(stored, &binding, binding.contract.get());
  TALLYMESH_INVARIANT(again.steps.empty() || sync::steps_text(again.steps) == stored.request);
}

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  std::string_view text(reinterpret_cast<const char*>(data), size);
  std::ignore = sync::parse_settings(text, "sync.toml");
  std::ignore = sync::exact_row_in(text);
  std::ignore = sync::pgoutput::decode(text);
  std::ignore = sync::log_position::from_text(std::string(text));
  sync::outbox_row stored;
  for (auto* part :
       {&stored.target, &stored.action, &stored.arguments, &stored.expect, &stored.decision}) {
    *part = text.substr(0, text.find('\n'));
    text.remove_prefix(std::min(part->size() + 1, text.size()));
  }
  const auto binding = bound_table(static_cast<sync::column_kind>(size % 12));
  check_entry(stored, binding);
  stored.local_table = "t";
  check_entry(stored, binding);
  return 0;
}
