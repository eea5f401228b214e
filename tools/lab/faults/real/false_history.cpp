#include "tools/lab/faults/real/false_history.hpp"

#include "messages/history/history.hpp"

namespace tallymesh::faults {

/// Pretends that all rows in the answer were erased. All digests stay valid, so the receiver
/// cannot notice it from this answer alone. False if the answer has nothing to withhold.
static bool withhold_rows(fetched_history& answer) {
  if (answer.item.type == history_item::kind::chunk) {
    auto chunk = decode<checkpoint_chunk>(answer.part);
    auto* run = chunk ? std::get_if<checkpoint_rows>(&chunk->part) : nullptr;
    if (run == nullptr) return false;
    for (auto& each : run->rows)
      if (const auto row = std::exchange(each.row, std::nullopt))
        each.erased = row_digest(*row);
    answer.part = encode(*chunk);
  } else {
    auto proven = decode<proven_blocks>(answer.part);
    if (!proven) return false;
    for (auto& block : proven->blocks) {
      auto executed = decode<execution>(block.execution).value();
      for (auto& each : executed.changes)
        erase_rows(each);
      block.execution = encode(executed);
    }
    answer.part = encode(*proven);
  }
  answer.total_bytes = answer.part.size();
  return true;
}

bool history_falsifier::concerns(const wire_message& message) {
  return std::holds_alternative<fetched_checkpoints>(message)
         || std::holds_alternative<fetched_history>(message);
}

/// Offers an invented checkpoint, or none at all. Beside the invented one it offers the true
/// one, because only then is the node asked for chunks.
void history_falsifier::falsify_offer(std::vector<checkpoint_id>& served) {
  // Chances are per mille.
  if (served.empty() || chance_.chance(100)) return served.clear();
  auto invented = served.back();
  if (chance_.chance(500))
    ++invented.height;
  else
    ++invented.chunks;
  served = {served.back(), invented};
}

std::optional<wire_message> history_falsifier::falsify(wire_message answer) {
  if (auto* offer = std::get_if<fetched_checkpoints>(&answer)) {
    falsify_offer(offer->checkpoints);
    return answer;
  }
  auto& fetched = std::get<fetched_history>(answer);
  // Withholding rows is the most frequent lie, because the receiver stops asking after any
  // other.
  if (fetched.part.empty() || (chance_.chance(700) && withhold_rows(fetched))) return answer;
  if (chance_.chance(200)) return std::nullopt;
  fetched.part[chance_.below(fetched.part.size())] ^= 1;
  return answer;
}

} // namespace tallymesh::faults
