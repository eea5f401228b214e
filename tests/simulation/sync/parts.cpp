// The only writer of a run. Its transactions reach the chain in parts, as those of a log do, so
// that the appliers meet them. ../sync_drivers has the real code that sends a log.
#include "tests/simulation/sync/model.hpp"

namespace tallymesh::sync_simulation {

static step step_of(const database& db, const local_write& write) {
  if (!write.after) return {entry_action::remove, {}, value_list{std::int64_t{write.from}}};
  step request{.arguments = fields_of(write.to, *write.after, db.listed)};
  if (write.from == write.to) request.expect = "not_erased";
  if (write.before && write.from != write.to) {
    request.action = entry_action::rekey;
    request.old_key = value_list{std::int64_t{write.from}};
  }
  return request;
}

void world::append_to_log(database& db, const transaction& ended) {
  constexpr std::size_t part_size = 2;
  const auto count = ended.entries.size();
  for (std::size_t i = 0; i < count; ++i) {
    const auto& write = ended.entries[i].write;
    note(db.name, "logs", write.from, write.before, "->", write.to, write.after);
    if (i % part_size == 0)
      db.log->push_back({count > part_size
                             ? "large " + std::to_string(ended.entries.front().write.serial)
                             : "",
                         count > part_size && i + part_size >= count});
    db.log->back().steps.push_back(step_of(db, write));
  }
}

/// It leaves out what the chain refuses.
void world::send_part(database& db) {
  if (db.log->empty()) return;
  auto& request = db.log->front();
  const auto known = chain_.log.size();
  if (const auto receipt = chain_.execute(request); receipt.step > 0) {
    request.steps.erase(request.steps.begin() + static_cast<std::ptrdiff_t>(receipt.step - 1));
    return;
  }
  for (const auto& change : std::span(chain_.log).subspan(known))
    note("chain", "changes", change.row, "to", change.after, "at", chain_.height, "in",
         change.operation);
  if (request.ends_part_of) note(db.name, "ends a transaction in parts", request.part_of);
  db.log->pop_front();
}

} // namespace tallymesh::sync_simulation
