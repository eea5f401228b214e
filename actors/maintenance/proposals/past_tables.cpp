#include "actors/maintenance/proposals/past_tables.hpp"

#include "contracts/execution/builtin_rows.hpp"
#include "contracts/rows/index_change.hpp"
#include "contracts/rows/row.hpp"

#include <algorithm>

namespace tallymesh::maintenance {

// --- table_layer

void table_layer::put(const contracts::table& table, const bytes& key,
                      contracts::held_row held) {
  // The overlay gets only the key, so that range reads visit it. The row is in `rows_`.
  over_.write(table, key, {}, std::nullopt, 0);
  rows_[table.full_name].insert_or_assign(key, std::move(held));
}

const contracts::held_row* table_layer::find(std::string_view table, bytes_view key) const {
  const auto changed = rows_.find(table);
  if (changed == rows_.end()) return nullptr;
  const auto found = changed->second.find(key);
  return found == changed->second.end() ? nullptr : &found->second;
}

contracts::held_row table_layer::row(std::string_view table, bytes_view key) const {
  const auto* held = find(table, key);
  return held != nullptr ? *held : below_.row(table, key);
}

void table_layer::rows(std::string_view table, const contracts::key_range& range,
                       const row_visitor& visit) const {
  over_.rows(table, range, below_, [&](bytes_view key, const contracts::held_row& stored) {
    const auto* held = find(table, key);
    if (held == nullptr) return visit(key, stored);
    return held->last_change.height == 0 || visit(key, *held); // 0: the key is unused
  });
}

void table_layer::entries(std::string_view table, std::uint8_t index,
                          const contracts::key_range& range, const entry_visitor& visit) const {
  over_.entries(table, index, range, below_, visit, [](std::size_t) { return true; });
}

// --- contract_history

block_height contract_history::first_height(const contracts::contract_entry& contract) const {
  // While the contract is changing in steps, no block qualifies.
  if (contract.change) return head + 1;
  const auto& declared = contract.declared;
  const auto& versions = *rules.find_table("mesh.versions");
  const value_list key{declared.name, value(to_bytes(declared.source.raw))};
  const auto version = present.row(versions.full_name, *contracts::key_of(versions, key));
  block_height last = 0; // a version from genesis needs no row
  if (version.row) last = contracts::number_in(contracts::stored_row(*version.row), "height");
  for (const auto& each : declared.tables)
    if (each.conversion) last = std::max(last, each.conversion->until);
  return std::min(last, head) + 1;
}

block_height contract_history::last_change(const contracts::contract& contract,
                                           block_height before) const {
  block_height newest = 0;
  for (const auto& each : contract.tables) {
    const auto found = ledger.last_change_of(each.full_name, before);
    if (!found) fail(found.error());
    newest = std::max(newest, *found);
  }
  return newest;
}

std::optional<execution> contract_history::read(block_height height,
                                                std::size_t& bytes_left) const {
  constexpr std::size_t block_bytes = 1024, entry_bytes = 200; // besides keys and rows
  if (bytes_left == 0) return std::nullopt;
  auto done = ledger.execution_of(height);
  if (!done && !storage::is_archived(done.error())) fail(done.error());
  if (!done) return std::nullopt;
  auto size = block_bytes + entry_bytes * (done->receipts.size() + done->changes.size());
  for (const auto& each : done->changes)
    size += each.key.size() + (each.before ? each.before->size() : 0)
            + (each.after ? each.after->size() : 0);
  const bool fits = size <= bytes_left;
  bytes_left -= std::min(size, bytes_left);
  return fits ? std::optional(std::move(*done)) : std::nullopt;
}

// --- past_tables

/// Restores the tables of a contract to `point_`. It undoes whole blocks, the newest first, and
/// then applies the changes before `point_` in the oldest block again. It stops above a block
/// that it cannot read, or that has an erased change of this contract.
past_tables::undone_contract past_tables::undo(std::string_view contract) const {
  const auto* entry = history_.rules.find_entry(contract);
  if (entry == nullptr) return {};
  undone_contract undone{history_.first_height(*entry), {}};
  const auto is_own = [&](const change& each) { return contract_of(each.table) == contract; };
  const auto is_erased = [&](const change& each) {
    return (each.before_erased || each.after_erased) && is_own(each);
  };
  // This contract takes its share out of the common budget, and returns the rest below.
  auto left = std::min(bytes_left_, max_contract_bytes);
  bytes_left_ -= left;
  for (auto height = history_.last_change(entry->declared, history_.head + 1);
       height >= std::max(undone.known_from, point_.height);
       height = history_.last_change(entry->declared, height)) {
    auto block = history_.read(height, left);
    if (!block || std::ranges::any_of(block->changes, is_erased)) {
      undone.known_from = height + 1;
      break;
    }
    for (auto index = static_cast<std::uint32_t>(block->changes.size()); index-- > 0;) {
      auto& changed = block->changes[index];
      if (!is_own(changed)) continue;
      const auto& table = *history_.rules.find_table(changed.table);
      auto reversed = changed;
      std::swap(reversed.before, reversed.after);
      layer_.change_entries(contracts::index_changes(table, reversed));
      layer_.put(table, changed.key,
                 {changed.before, changed.previous,
                  changed.before ? changed.created : change_place()});
      undone.changes.emplace_back(change_place{height, index}, std::move(changed));
    }
  }
  bytes_left_ += left;
  redo(undone);
  return undone;
}

/// Applies the undone changes that come before `point_` again, the oldest first.
void past_tables::redo(undone_contract& undone) const {
  for (auto& changes = undone.changes; !changes.empty(); changes.pop_back()) {
    const auto& [place, changed] = changes.back();
    if (execution_point{place.height, changed.position} >= point_) return;
    const auto& table = *history_.rules.find_table(changed.table);
    layer_.change_entries(contracts::index_changes(table, changed));
    layer_.put(table, changed.key,
               changed.is_retirement()
                   ? contracts::held_row()
                   : contracts::held_row{changed.after, place, changed.created});
  }
}

void past_tables::move_to(execution_point point) {
  TALLYMESH_INVARIANT(point >= point_);
  point_ = point;
  is_exact_ = true;
  for (auto& [name, undone] : contracts_)
    redo(undone);
}

block_height past_tables::known_from(std::string_view contract) const {
  auto found = contracts_.find(contract);
  if (found == contracts_.end()) found = contracts_.emplace(contract, undo(contract)).first;
  return found->second.known_from;
}

const contracts::table_source& past_tables::source_of(std::string_view table) const {
  if (known_from(contract_of(table)) > point_.height) is_exact_ = false;
  return layer_;
}

contracts::held_row past_tables::row(std::string_view table, bytes_view key) const {
  return source_of(table).row(table, key);
}

void past_tables::rows(std::string_view table, const contracts::key_range& range,
                       const row_visitor& visit) const {
  source_of(table).rows(table, range, visit);
}

void past_tables::entries(std::string_view table, std::uint8_t index,
                          const contracts::key_range& range, const entry_visitor& visit) const {
  source_of(table).entries(table, index, range, visit);
}

} // namespace tallymesh::maintenance
