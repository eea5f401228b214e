#include "tools/sync/machines/delete_limiter.hpp"

#include <sstream>

namespace tallymesh::tally::sync {

std::set<std::string> delete_limiter::tables_to_pause(const table_changes& transaction,
                                                      std::uint64_t max_deletes,
                                                      std::uint64_t time_ms) const {
  const auto loses_rows = [](const auto& table) { return table.second.lost() > 0; };
  if (std::ranges::none_of(transaction, loses_rows)) return {};
  auto after = *this;
  after.record(transaction, time_ms);
  std::uint64_t total = 0;
  for (const auto& [table, lost] : after.tables_)
    total += lost.current + lost.previous;
  // The largest losses pause first. A person who then keeps the paused rows should not have to
  // keep the few that the same transaction deletes from other tables.
  std::multimap<std::uint64_t, const table_changes::value_type*, std::greater<>> by_loss;
  for (const auto& table : transaction)
    if (loses_rows(table)) by_loss.emplace(table.second.lost(), &table);
  std::set<std::string> paused;
  for (const auto& [lost, table] : by_loss) {
    const bool empties_table = lost >= min_emptying_deletes && table->second.leaves_empty;
    if (total <= max_deletes && !empties_table) continue;
    paused.insert(table->first);
    total -= lost;
  }
  return paused;
}

void delete_limiter::record(const table_changes& transaction, std::uint64_t time_ms) {
  advance_to(time_ms);
  for (const auto& [table, change] : transaction) {
    if (change.lost() > 0) {
      tables_[table].current += change.lost();
    } else if (const auto lost = tables_.find(table); lost != tables_.end()) {
      // The new rows make up for earlier losses, first for those of the current interval.
      auto gained = change.added - change.removed;
      for (auto* count : {&lost->second.current, &lost->second.previous}) {
        const auto regained = std::min(gained, *count);
        *count -= regained;
        gained -= regained;
      }
      if (lost->second == losses{}) tables_.erase(lost);
    }
  }
}

void delete_limiter::advance_to(std::uint64_t time_ms) {
  const auto interval = time_ms / interval_ms;
  // Times can go back. Such a transaction counts in the current interval.
  if (interval <= interval_) return;
  for (auto& [table, lost] : tables_)
    lost = {0, interval == interval_ + 1 ? lost.current : 0};
  std::erase_if(tables_, [](const auto& table) { return table.second == losses{}; });
  interval_ = interval;
}

std::string delete_limiter::to_text() const {
  std::ostringstream text;
  text << interval_;
  for (const auto& [table, lost] : tables_)
    text << ' ' << table << ' ' << lost.current << ' ' << lost.previous;
  return text.str();
}

delete_limiter delete_limiter::from_text(const std::string& text) {
  delete_limiter restored;
  std::istringstream words(text);
  words >> restored.interval_;
  std::string table;
  for (losses lost; words >> table >> lost.current >> lost.previous;)
    restored.tables_[table] = lost;
  return restored;
}

} // namespace tallymesh::tally::sync
