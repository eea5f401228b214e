#include "tools/sync/machines/applying/batch_order.hpp"

#include "messages/base/digest.hpp"

namespace tallymesh::tally::sync::applying {

batch_order::transaction_id batch_order::add(std::string name, bool is_stored) {
  TALLYMESH_INVARIANT(!is_stored || transactions_.empty() || transactions_.back().is_stored);
  transactions_.push_back({std::move(name), is_stored});
  return transactions_.size() - 1;
}

void batch_order::tie(transaction_id earlier, transaction_id later) {
  if (earlier < later) transactions_[later].tied.push_back(earlier);
}

void batch_order::hold(transaction_id id) {
  if (waits(id)) return;
  transactions_[id].waits = true;
  has_new_holds_ = true;
}

/// Holds spread forward through common rows, and backward through ties, and each change of
/// direction costs a pass over the batch. A writer could build a batch that needs a pass for
/// each transaction. So after a few passes we hold all that is connected with a waiting
/// transaction. That can hold more than necessary, but never less.
bool batch_order::hold_dependents() {
  constexpr int max_exact_turns = 8;
  if (!has_new_holds_) return false;
  hold_later_ones();
  for (int turn = 1; hold_tied_ones(); ++turn) {
    if (turn == max_exact_turns) {
      holds connected;
      std::set<transaction_id> held_groups;
      for (transaction_id id = 0; id < transactions_.size(); ++id)
        connected.hold(id, transactions_[id].changes);
      for (transaction_id id = 0; id < transactions_.size(); ++id)
        if (waits(id)) held_groups.insert(connected.group_of(id));
      for (transaction_id id = 0; id < transactions_.size(); ++id)
        if (held_groups.contains(connected.group_of(id))) hold(id);
    }
    hold_later_ones();
  }
  name_groups();
  has_new_holds_ = false;
  return true;
}

void batch_order::hold_later_ones() {
  holds_ = {};
  for (transaction_id id = 0; id < transactions_.size(); ++id) {
    auto& next = transactions_[id];
    next.waits = next.waits || !holds_.blockers_of(next.changes).empty();
    if (next.waits) holds_.hold(id, next.changes);
  }
}

bool batch_order::hold_tied_ones() {
  bool has_held = false;
  // Backwards, so that one pass follows a whole sequence of ties.
  for (auto id = transactions_.size(); id-- > 0;)
    for (const auto earlier : transactions_[id].tied)
      if (waits(id) && !waits(earlier)) {
        transactions_[earlier].waits = true;
        has_held = true;
      }
  return has_held;
}

/// A group keeps the first name that it has in the inbox, so that few rows are renamed. A new
/// one is named by a digest of a transaction and a row. Transactions that all change the same
/// single row need no name, because the key keeps them together.
void batch_order::name_groups() {
  constexpr std::size_t name_digits = 32;
  names_.clear();
  for (transaction_id id = 0; id < transactions_.size(); ++id) {
    if (!waits(id)) continue;
    const auto& member = transactions_[id];
    const auto group = holds_.group_of(id);
    const auto& first_rows = transactions_[group].changes.rows;
    const bool is_one_row =
        member.changes.rows.size() == 1 && member.changes.rows == first_rows;
    if (member.is_stored) {
      if (!member.name.empty()) names_.try_emplace(group, member.name);
    } else if (!is_one_row && !member.changes.rows.empty()) {
      const auto seed = member.name + member.changes.rows.begin()->to_text();
      names_.try_emplace(
          group, hash(digest_kind::record, as_bytes(seed)).hex().substr(0, name_digits));
    }
  }
}

std::string batch_order::group_of(transaction_id id) const {
  TALLYMESH_INVARIANT(!has_new_holds_); // or the names would be outdated
  const auto named = names_.find(holds_.group_of(id));
  return named == names_.end() ? "" : named->second;
}

std::map<std::string, std::string> batch_order::merged_groups() const {
  TALLYMESH_INVARIANT(!has_new_holds_);
  std::map<std::string, std::string> merged;
  for (transaction_id id = 0; id < transactions_.size(); ++id)
    if (const auto& member = transactions_[id];
        member.waits && member.is_stored && !member.name.empty() && group_of(id) != member.name)
      merged[member.name] = group_of(id);
  return merged;
}

} // namespace tallymesh::tally::sync::applying
