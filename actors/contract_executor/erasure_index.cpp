#include "actors/contract_executor/erasure_index.hpp"

#include "contracts/builtin/erasure.hpp"
#include "contracts/rows/row.hpp"
#include "messages/protocol/row_set.hpp"
#include "storage/record.hpp"

#include <algorithm>
#include <set>

namespace tallymesh::contract_executor {

namespace {

enum class subject_kind : std::uint8_t {
  row,
  hashed_row,
  table,
  operation,
  refusals,
  batch_refusals
};

bytes make_subject(subject_kind kind, std::initializer_list<bytes_view> parts) {
  bytes subject{static_cast<std::uint8_t>(kind)};
  for (const auto part : parts)
    subject.insert(subject.end(), part.begin(), part.end());
  return subject;
}

/// The subject of a row, with its key as it is. Such entries sort like the rows, so importing a
/// file again changes few pages of the index.
bytes plain_row_subject(std::string_view table, bytes_view key) {
  const auto name = hash(digest_kind::table, as_bytes(table));
  return make_subject(subject_kind::row, {bytes_view(name.raw).first(4), key});
}

/// Goes through the operations of a block beside its receipts. Adds an index entry for each
/// operation that has not run, and for each row that an operation names but has not changed.
/// Erased operations get none.
class index_entry_finder {
public:
  index_entry_finder(storage::ledger_commit& commit, const contracts::contract_set& rules)
      : result_(*commit.result), rules_(rules), out_(commit.erasure_index_entries) {}

  /// For each batch of the block, in order.
  void add(const batch& batch) {
    for (const auto& operation : batch.operations) {
      const auto position = position_++;
      const auto& receipts = result_.receipts;
      // Each operation has a position, but only those that have run in their place have a
      // receipt with it. The receipts are in the order of their positions.
      const bool has_run = next_ < receipts.size() && receipts[next_].position == position;
      const auto* executed = has_run ? &receipts[next_] : nullptr;
      if (has_run) ++next_;
      if (operation.erased) continue;
      if (!has_run) // skipped or deferred
        out_.push_back({subject_of_operation(author_of(operation, batch.lane), operation.id),
                        batch.lane, batch.seq});
      const auto rows = rows_in(operation);
      const bool is_plain =
          !is_transaction(operation) && !is_attachment(operation.contract, operation.action);
      if (is_plain && has_run && has_changed_all(*executed, rows)) continue;
      const bool names_one_row = is_plain && rows == 1 && operation.action != "rekey";
      add_rows(batch, operation, position, names_one_row);
    }
  }

private:
  /// Whether a store has changed all its rows, so that none needs an entry. For a set, the
  /// number of changes proves this only if all are in one table: storing a row can also change
  /// a table of a built-in contract.
  bool has_changed_all(const receipt& executed, std::size_t rows) const {
    if (executed.changes < rows || rows == 1) return executed.changes >= rows;
    const auto& all = result_.changes;
    const std::span op_changes(
        std::ranges::lower_bound(all, executed.position, {}, &change::position),
        std::ranges::upper_bound(all, executed.position, {}, &change::position));
    return std::ranges::adjacent_find(op_changes, std::not_equal_to(), &change::table)
           == op_changes.end();
  }

  void add_rows(const batch& batch, const operation& operation, std::uint32_t position,
                bool names_one_row) {
    std::set<std::pair<std::string_view, std::string_view>> changed;
    const auto& changes = result_.changes;
    for (auto each = std::ranges::lower_bound(changes, position, {}, &change::position);
         each != changes.end() && each->position == position; ++each)
      changed.emplace(each->table, as_text(each->key));
    for (const auto& row : rows_named_by(operation, rules_)) {
      if (row.key && changed.contains({row.table, as_text(*row.key)})) continue;
      bytes subject;
      if (!row.key)
        subject = subject_of_table(row.table);
      else if (names_one_row)
        subject = plain_row_subject(row.table, *row.key);
      else
        subject = hashed_row_subject(row.table, *row.key);
      out_.push_back({std::move(subject), batch.lane, batch.seq});
    }
  }

  const execution& result_;
  const contracts::contract_set& rules_;
  std::vector<storage::erasure_index_entry>& out_;
  std::uint32_t position_ = 0; ///< of the next operation
  std::size_t next_ = 0;       ///< the next receipt
};

} // namespace

void add_erasure_records(storage::ledger_commit& commit, const std::vector<batch_ptr>& batches,
                         const contracts::contract_set& rules) {
  for (const auto& order : contracts::erasure::orders_in(*commit.result))
    commit.erasures.push_back(history_of(order));
  for (const auto& each : commit.result->receipts) {
    if (!is_erased_refusal(each)) continue;
    commit.erasure_index_entries.push_back({subject_of_refusals(), 0, each.height});
    commit.erasure_index_entries.push_back(
        {subject_of_refusals({each.lane, each.seq}), 0, each.height});
  }
  index_entry_finder finder(commit, rules);
  for (const auto& each : batches)
    finder.add(each->content);
}

void remove_erased_index_entries(storage::ledger_commit& commit,
                                 const std::vector<batch_ptr>& batches,
                                 const contracts::contract_set& rules) {
  if (std::ranges::none_of(batches, [](const batch_ptr& each) { return each->erased > 0; }))
    return;
  storage::ledger_commit without_erased;
  without_erased.result = commit.result;
  add_erasure_records(without_erased, batches, rules);
  const std::set needed(without_erased.erasure_index_entries.begin(),
                        without_erased.erasure_index_entries.end());
  std::erase_if(commit.erasure_index_entries, [&](const storage::erasure_index_entry& each) {
    return subject_kind{each.subject.front()} == subject_kind::hashed_row
           && !needed.contains(each);
  });
}

storage::history_cursor history_of(const erasure& order) {
  return {order.table, order.key, {order.height, order.position, order}};
}

bytes hashed_row_subject(std::string_view table, bytes_view key) {
  const auto name = hash(digest_kind::table, {as_bytes(table), key});
  return make_subject(subject_kind::hashed_row, {bytes_view(name.raw).first(16)});
}

std::array<bytes, 2> subjects_of_row(std::string_view table, bytes_view key) {
  return {plain_row_subject(table, key), hashed_row_subject(table, key)};
}

bytes subject_of_table(std::string_view table) {
  const auto name = hash(digest_kind::table, as_bytes(table));
  return make_subject(subject_kind::table, {bytes_view(name.raw).first(16)});
}

bytes subject_of_operation(const account_id& author, const operation_id& id) {
  const bytes home_and_length{static_cast<std::uint8_t>(author.home >> 8),
                              static_cast<std::uint8_t>(author.home),
                              static_cast<std::uint8_t>(author.name.size())};
  return make_subject(subject_kind::operation,
                      {id.raw, home_and_length, as_bytes(author.name)});
}

bytes subject_of_refusals() { return make_subject(subject_kind::refusals, {}); }

bytes subject_of_refusals(const storage::batch_place& place) {
  auto subject = make_subject(subject_kind::batch_refusals, {});
  storage::put_integer(subject, place.first);
  storage::put_integer(subject, place.second);
  return subject;
}

} // namespace tallymesh::contract_executor
