#include "tools/sync/log/streamer_driver.hpp"

#include "messages/base/clock.hpp"
#include "tools/sync/log/held_rows.hpp"
#include "tools/sync/operation_text.hpp"

namespace tallymesh::tally::sync {

step position_step(const std::string& stream, const std::string& expected_position,
                   const std::string& new_position) {
  value_map positions{{"stream", stream}, {"to", new_position}};
  if (!expected_position.empty()) put(positions, "from", expected_position);
  return {entry_action::call, "distribution.move_position", std::move(positions)};
}

/// L1
std::string streamer_driver::text_of(const streaming::operation& operation) const {
  const auto further = further_steps_ ? further_steps_(operation) : std::vector<step>();
  const step move = position_step(plan_.log.slot,
                                  operation.from.operations > 0 ? operation.from.to_text() : "",
                                  operation.to.to_text()),
             end{entry_action::call, "distribution.end_transaction",
                 value_map{{"id", operation.part_of}}};
  auto transactions = operation.transactions;
  if (transactions.empty()) transactions.emplace_back();
  transactions.front().insert(transactions.front().begin(), &move);
  for (const auto& last : further)
    transactions.back().push_back(&last);
  if (operation.ends_part_of) transactions.back().push_back(&end);
  return ordered_text(client::new_operation_id(), transactions, operation.part_of);
}

result<void> streamer_driver::store_notes() {
  const auto notes = machine_.take_notes();
  if (notes.rows.empty() && !notes.deletes) return {};
  return local_.ours().transaction([&]() -> result<void> {
    TALLYMESH_CHECK(store_held_rows(local_, plan_, notes.rows));
    return notes.deletes
               ? local_.set_state({{state_key::deletes_sent, meter_text(*notes.deletes)}})
               : result<void>();
  });
}

result<bool> streamer_driver::begin_round(bool moves_position) {
  if (lines_.empty()) {
    std::set<const captured_table*> empty_tables;
    for (const auto* table : machine_.tables_that_may_be_empty()) {
      if (plan_.log.is_kafka) break; // it cannot tell
      const auto& binding = *plan_.sender_of(table->chain);
      TALLYMESH_TRY(const bool has_rows,
                    local_.exists("has_matching_rows",
                                  {{"table", binding.table.sql_name},
                                   {"condition", binding.logged_condition(local_.sql())}}));
      if (!has_rows) empty_tables.insert(table);
    }
    const auto round = machine_.next_round(static_cast<std::uint64_t>(wall_clock_ms()),
                                           empty_tables, moves_position);
    for (const auto& operation : round)
      lines_ += text_of(operation);
    operations_ = round.size();
    TALLYMESH_CHECK(store_notes());
  }
  if (lines_.empty()) return false;
  responses_ = std::async(std::launch::async, [this] {
    return submit_lines(node_, lines_, operations_,
                        {{"wait", "finalized"}, {"timeout_ms", 5000}});
  });
  return true;
}

result<std::string> streamer_driver::end_round() {
  using outcome = sending::receipt::outcome;
  if (!responses_.valid()) return std::string();
  TALLYMESH_TRY(const auto responses, responses_.get());
  std::vector<sending::receipt> receipts;
  for (const auto& response : responses)
    receipts.push_back(receipt_in(response));
  const auto first_open = std::ranges::find_if(
      receipts, [](const auto& receipt) { return receipt.result != outcome::done; });
  if (first_open != receipts.end() && first_open->result == outcome::unknown)
    return first_open->detail;
  lines_.clear();
  TALLYMESH_TRY(auto delay, machine_.finish_round(receipts));
  TALLYMESH_CHECK(store_notes());
  return delay;
}

} // namespace tallymesh::tally::sync
