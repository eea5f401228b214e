#include "contracts/builtin/mesh/retention.hpp"

#include "contracts/builtin/distribution.hpp"
#include "contracts/builtin/mesh/checkpoints.hpp"
#include "contracts/builtin/settlement/settlement.hpp"
#include "contracts/execution/builtin_rows.hpp"
#include "contracts/execution/floors.hpp"
#include "contracts/model/table_change.hpp"
#include "contracts/rows/dates.hpp"

namespace tallymesh::contracts::retiring {

namespace {

std::string day_of(std::int64_t time_ms) {
  constexpr std::size_t date_bytes = 10; // 2026-11-05
  return datetime_text(std::clamp(time_ms, min_datetime_ms, max_datetime_ms))
      .substr(0, date_bytes);
}

/// One step of a pass. The date need not be the first field of the key, as in (province, day,
/// number). The fields before it are the prefix. At the first row of a prefix that is too new,
/// all further ones are too new as well, so the step jumps to the next prefix.
///
/// Rows that retire one after the other within a prefix are marked as one range (`retirement`).
/// A row that must stay ends the range.
///
/// The only table here without a `retire` rule is `deliveries_table` (see `due_floor`). The age
/// of its rows is in the field `distributed_ms`, and they form no ranges.
class retiring_step {
public:
  retiring_step(transaction& tx, const table& old, const value_map& progress)
      : tx_(tx), table_(old), floor_(text_in(progress, "floor")),
        previous_floor_(text_in(progress, "previous")),
        prefix_fields_(old.retire ? old.retire->key_position : 1) {}

  /// Returns the key for the next step; none at the end of the table.
  result<std::optional<bytes>, refusal> run(bytes from) {
    std::optional<bytes> next = std::move(from);
    for (const auto end_gas = tx_.gas_used() + step_gas; next && tx_.gas_used() < end_gas;) {
      TALLYMESH_TRY(auto rows, tx_.stored_rows(table_, std::move(*next), page_rows));
      next.reset(); // an empty page is the end of the table
      for (auto& each : rows) {
        TALLYMESH_CHECK(tx_.charge(prices.value * table_.key.size()));
        const auto prefix = prefix_of(each.key);
        if (prefix && !is_old(each)) {
          // All further keys of this prefix are too new, so we go on behind it. An empty end
          // means that no key can follow.
          next = keys_with(*prefix).to;
          if (next->empty()) next.reset();
          break;
        }
        // With a zero byte appended, it is the smallest key after this one.
        next.emplace(each.key).push_back(0);
        if (prefix) TALLYMESH_CHECK(retire(std::move(each), *prefix));
        if (!prefix) range_prefix_.reset();
        if (tx_.gas_used() >= end_gas) break;
      }
    }
    // The settlement rows that belong to the retired ones go last, because the changes of a
    // range must follow each other.
    for (auto& [owner, key] : settlement_rows_) {
      TALLYMESH_TRY(auto held, tx_.held(*owner, key));
      TALLYMESH_CHECK(
          tx_.retire(*owner, {std::move(key), std::move(held)}, retirement::transient));
    }
    return next;
  }

private:
  static constexpr std::size_t page_rows = 16;

  /// Within a prefix, the keys ascend with their date. None for a deleted key of an earlier
  /// table with this name.
  std::optional<bytes> prefix_of(const bytes& key) const {
    const auto values = decode_key(table_, table_.key, key);
    if (!values) return std::nullopt;
    return encode_key(table_, table_.key, std::span(*values).first(prefix_fields_));
  }

  bool is_old(const transaction::keyed_row& stored) const {
    if (table_.retire) return is_below_floor(table_, stored.key, floor_);
    // The row exists, because deliveries are never deleted, and a retired one leaves no key.
    return day_of(number_in(stored_row(*stored.held.row), "distributed_ms")) < floor_;
  }

  /// S42.4: retires the row, unless it is an open delivery, its settlement is not final, or
  /// another row refers to it.
  result<void, refusal> retire(transaction::keyed_row stored, const bytes& prefix) {
    auto kind = retirement::transient;
    if (table_.retire)
      kind = range_prefix_ == prefix ? retirement::continues_range : retirement::begins_range;
    range_prefix_.reset();
    // Ranges must not overlap. A row below the previous floor had to stay in an earlier pass,
    // and a range of that pass can begin right after it. So this row ends our range.
    const bool ends_range = is_below_floor(table_, stored.key, previous_floor_);
    if (!table_.retire && distribution::is_open(stored_row(*stored.held.row))) return {};
    // No list means that the row must stay, because its settlement is not final.
    TALLYMESH_TRY(const auto books, settlement::rows_to_retire(tx_, table_, stored.key));
    if (!books) return {};
    if (auto done = tx_.retire(table_, std::move(stored), kind); !done)
      return done.error().why == outcome::referenced ? result<void, refusal>() : done;
    settlement_rows_.insert(settlement_rows_.end(), books->begin(), books->end());
    if (!ends_range) range_prefix_ = prefix;
    return {};
  }

  transaction& tx_;
  const table& table_;
  const std::string floor_, previous_floor_;
  const std::size_t prefix_fields_;
  std::optional<bytes> range_prefix_; ///< of the range that the next row can continue
  settlement::row_list settlement_rows_;
};

} // namespace

std::string due_floor(const contract_set& rules, const table& table, std::int64_t time_ms) {
  if (!table.retire && table.full_name != deliveries_table) return {};
  const auto& owner = rules.owner_of(table);
  // Nothing retires while a change of the contract is finishing or undoing. Building does not
  // hold it up, because that phase can wait without a time limit for rows that do not fit.
  const bool is_rewritten = owner.change && owner.change->phase != change_phase::building;
  if (is_rewritten || rules.is_frozen(owner.declared.name)) return {};
  const auto days = table.retire ? table.retire->days : checkpoints::id_days;
  return day_of(time_ms - days * checkpoints::day_ms);
}

result<void, refusal> step(transaction& tx, const value_map& arguments) {
  if (!checkpoints::is_by_voter(tx)) return refuse(outcome::forbidden, "retire");
  const auto& name = text_in(arguments, "table");
  const auto* table = tx.rules().find_table(name);
  if (table == nullptr) return refuse(outcome::unknown_table, name);
  TALLYMESH_TRY(const auto stored, tx.get(floors_table, {name}));
  auto progress = stored.value_or(make_row({{"table", name}}));
  const auto number = number_in(progress, "step");
  if (number_in(arguments, "step") < number) return {}; // another voter was first
  const auto height = static_cast<std::int64_t>(tx.facts().height);
  const auto due = due_floor(tx.rules(), *table, tx.facts().time_ms);
  const auto* cursor = find(progress, "cursor");
  // The step is refused if nothing may retire, if the voter is ahead of the chain, if this
  // block has a step for the table already, or if no pass is running and the floor need not
  // rise.
  if (due.empty() || number_in(arguments, "step") > number
      || number_in(progress, "height") == height
      || (cursor == nullptr && due <= text_in(progress, "floor")))
    return refuse(outcome::wrong_state, "step");
  auto from = cursor == nullptr ? bytes() : *cursor->as<bytes>();
  if (cursor == nullptr) { // S42.2: a new pass begins, and raises the floor
    if (stored) put(progress, "previous", text_in(*stored, "floor"));
    put(progress, "floor", due);
  }
  TALLYMESH_CHECK(tx.allow_long_work());
  const transaction::separate_gas budget(tx, tx.gas_of_activation());
  TALLYMESH_CHECK(tx.expect_answers(&mesh_facts::party::votes, 0)); // all ask for each step
  TALLYMESH_TRY(const auto next, retiring_step(tx, *table, progress).run(std::move(from)));
  put(progress, "cursor", next ? value(*next) : value());
  put(progress, "height", height);
  put(progress, "step", number + 1);
  return tx.put(floors_table, progress);
}

result<void> check_upgrade(const contract& now, const contract& candidate) {
  for (const auto& before : now.tables) {
    if (!before.retire) continue;
    const auto* after = candidate.find_table(before.name);
    if (after == nullptr || !after->retire || !has_same_key(before, *after)
        || after->retire->key_position != before.retire->key_position)
      return make_error(
          errc::bad_config,
          "table " + before.full_name
              + " has retired rows, which must not come back; keep the table, its "
                "key and retire.by. after_days can be up to 36500");
  }
  return {};
}

} // namespace tallymesh::contracts::retiring
