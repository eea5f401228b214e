// Erasing rows from the history: see README.md, "Erasing".
#include "messages/encoding/encoding.hpp"
#include "messages/results/action_result.hpp"
#include "storage/archive/archive.hpp"
#include "storage/ledger/retired_keys.hpp"

#include <algorithm>
#include <map>

namespace tallymesh::storage {

using namespace ledger_records;

namespace {

/// The keys of `erasing`. Each has a height. `through`: all orders up to it are carried out.
/// `ordered`: the last block with an order. `restored`: the lowest block that was fetched since
/// the last `repeat_erasures`.
constexpr std::string_view through_key = "through", ordered_key = "ordered",
                           restored_key = "restored";

block_height read_erasing_height(const transaction& tx, std::string_view key) {
  const auto value = tx.get(erasing, as_bytes(key));
  if (!value) return 0;
  field_reader in{*value};
  const auto height = in.integer<std::uint64_t>();
  if (!in.ok || !in.rest.empty())
    fail(errc::damaged, "ledger: the record of the erased height is damaged");
  return height;
}

constexpr record_kind unreadable_kind{"ledger", "unreadable row", hex_name};

bytes unreadable_key(std::string_view table, bytes_view key) {
  return result_source(table, key);
}

/// The orders for a key that are not carried out yet, the oldest first.
std::vector<erase_bound> find_unreadable(const transaction& tx, bytes_view key) {
  std::vector<erase_bound> orders;
  const auto value = tx.get(unreadable, key);
  for (field_reader in{value ? open_record(unreadable_kind, key, *value) : bytes_view()};
       in.ok && !in.rest.empty();) {
    orders.push_back({in.integer<std::uint64_t>(), in.integer<std::uint32_t>()});
    const auto size = std::min<std::size_t>(in.integer<std::uint32_t>(), in.rest.size());
    auto reach = decode<erasure_reach>(in.rest.first(size));
    if (!reach) fail_damaged(unreadable_kind, key, "an order cannot be decoded");
    orders.back().reach = std::move(*reach);
    in.rest = in.rest.subspan(size);
  }
  return orders;
}

void put_unreadable(write_transaction& tx, bytes_view key,
                    std::span<const erase_bound> orders) {
  if (orders.empty()) return void(tx.erase(unreadable, key));
  bytes content;
  for (const auto& [height, position, reach] : orders) {
    put_integer(content, height);
    put_integer(content, position);
    const auto encoded = encode(reach);
    put_integer(content, static_cast<std::uint32_t>(encoded.size()));
    put_bytes(content, encoded);
  }
  tx.put(unreadable, key, checksummed_record(unreadable_kind, key, content));
}

bool is_within(const receipt& executed, const erase_bound& through) {
  return std::pair(executed.height, executed.position)
         <= std::pair(through.height, through.position);
}

bool is_unreadable(const transaction& tx, change_place place, const change& change) {
  return std::ranges::any_of(
      find_unreadable(tx, unreadable_key(change.table, change.key)),
      [&](const erase_bound& order) { return order.covers(place, change); });
}

/// Whether the erasure of a row that the operation has read was ordered since.
bool has_unreadable_source(const transaction& tx, const receipt& executed) {
  for (const auto source : sources_of_result(executed.events)) {
    cursor at(tx, unreadable); // its keys have the form of sources
    // A source for a whole table is a prefix of the keys of all its rows. For each key, the
    // newest order is enough, because it covers more operations than the earlier ones.
    for (bool more = at.seek(source); more && starts_with(at.key(), source); more = at.next())
      if (is_within(executed, find_unreadable(tx, at.key()).back())) return true;
  }
  return false;
}

/// A *source* is a row or table that an operation has read before it returned a result. To find
/// such results, `erasure_index` has keys of this prefix, a height and a position. They cannot
/// be confused with its other keys, because no subject begins with the byte FF.
bytes source_prefix(bytes_view source) {
  bytes prefix{0xFF};
  put_bytes(prefix, bytes_view(hash(digest_kind::table, source).raw).first(16));
  return prefix;
}

/// The keys in `erasure_index` for the sources of this receipt's result.
void append_source_keys(const receipt& executed, std::vector<bytes>& keys) {
  for (const auto source : sources_of_result(executed.events)) {
    auto& key = keys.emplace_back(source_prefix(source));
    put_integer(key, executed.height);
    put_integer(key, executed.position);
  }
}

bytes erasure_index_key(const erasure_index_entry& entry) {
  auto key = entry.subject;
  put_integer(key, entry.lane);
  put_integer(key, entry.seq);
  return key;
}

/// What one step of an erasure writes.
struct ledger_edits {
  std::map<block_height, bytes> executions; ///< packed
  /// Keys to remove from `erasure_index`. They include the other sources of an erased receipt,
  /// because the key of another row that the operation has read can be an erased value.
  std::vector<bytes> source_keys;
};

/// The execution that is being erased. It can contain several changes of the row.
///
/// A block can have thousands of changes, and an erasure usually concerns one. So only the
/// parts that it asks for are decoded, hashed and encoded again. The others keep their bytes,
/// which the checksums of their pieces have guarded. The block's digest stays, because an
/// erased part has the digests of what it has lost.
class execution_editor {
public:
  execution_editor(const transaction& tx, ledger_edits& out) : tx_(tx), out_(out) {}

  /// Finishes the present block and loads this one, unless it is loaded. False if the node
  /// lacks the block.
  bool can_load(block_height height) {
    if (height == height_) return true;
    finish();
    return unless_lacking([&] { load(height); });
  }
  block_height height() const { return height_; }
  bool has_loaded(std::size_t max_bytes) const {
    return loaded_bytes_ > max_bytes || archive_read::is_full(tx_);
  }
  /// As it was loaded.
  const execution_view& packed() const { return *packed_; }

  /// The index of the row's last change in this block, if it has one. The first call decodes
  /// all changes and keeps their keys, because a search can ask the same block for thousands of
  /// rows.
  std::optional<std::uint32_t> last_change_of(const history_cursor& row) {
    if (last_changes_.empty())
      for (std::uint32_t index = 0; index < packed_->count(part_kind::change); ++index) {
        auto found = packed_->change_at(index);
        last_changes_[{std::move(found.table), std::move(found.key)}] = index;
      }
    const auto found = last_changes_.find({row.table, row.key});
    return found == last_changes_.end() ? std::nullopt : std::optional(found->second);
  }

  /// Erases the values of this change, and the events of its operation, which can have the same
  /// data. Returns the receipt of that operation.
  const receipt& erase_change(std::uint32_t index) {
    auto erased = packed_->change_at(index);
    // The first values of a key are read from its second change, so they seem erased as soon as
    // that one is. We count this change as edited all the same, because free pages can still
    // have the values.
    const bool had_first_values = has_first_values(erased);
    first_values_reader(tx_).complete({&erased, 1});
    auto& origin = receipt_to_erase(erased.position);
    const bool erased_rows = erase_rows(erased), erased_events = erase_events(origin);
    changes_[index] = std::move(erased);
    has_changed_ = has_changed_ || erased_rows || erased_events || had_first_values;
    return origin;
  }
  void conceal_result_at(std::uint32_t position) {
    if (conceal_result(receipt_to_erase(position).events)) has_changed_ = true;
  }

  void finish() {
    if (has_changed_) {
      has_changed_ = false;
      out_.executions[height_] = packed_->with_parts(receipts_, changes_);
    }
    receipts_.clear();
    changes_.clear();
    last_changes_.clear();
    height_ = 0;
  }

private:
  void load(block_height height) {
    const auto value = find_block_record(tx_, height, block_part::execution);
    if (!value)
      fail_damaged(execution_kind, height_key(height), "a change names it and it is not there");
    loaded_bytes_ += packed_.emplace(height, *value).encoded_bytes();
    height_ = height;
  }

  receipt& receipt_to_erase(std::uint32_t position) {
    const auto index = packed_->receipt_index_of(position);
    if (!receipts_.contains(index)) {
      receipts_[index] = packed_->receipt_at(index);
      append_source_keys(receipts_.at(index), out_.source_keys);
    }
    return receipts_.at(index);
  }

  const transaction& tx_;
  ledger_edits& out_;
  block_height height_ = 0; ///< none is loaded
  std::optional<execution_view> packed_;
  std::map<std::uint32_t, receipt> receipts_; ///< by index
  std::map<std::uint32_t, change> changes_;
  std::map<std::pair<std::string, bytes>, std::uint32_t> last_changes_; ///< by table and key
  std::size_t loaded_bytes_ = 0;
  bool has_changed_ = false;
};

receipt& receipt_of(execution& executed, std::uint32_t position) {
  const auto at = std::ranges::lower_bound(executed.receipts, position, {}, &receipt::position);
  if (at == executed.receipts.end() || at->position != position)
    fail_damaged(execution_kind, height_key(executed.height),
                 "a change without the receipt of its operation");
  return *at;
}

/// As the index of a place: the last change of the row in that block, if it has one.
constexpr std::uint32_t any_change = UINT32_MAX;

/// S41.4: only a change leads to the one before it. So below a block that the node lacks, each
/// block that has changed the table must be searched. Returns the next one; height 0 if there
/// is none.
change_place search_before(const transaction& tx, std::string_view table, block_height height) {
  const auto number = find_table(tx, table).value().number;
  cursor at(tx, changed);
  if (!at.seek_before(changed_key(number, height))
      || !starts_with(at.key(), row_key(number, {})))
    return {};
  return {field_reader{at.key().subspan(sizeof number)}.integer<block_height>(), any_change};
}

std::optional<change_place> change_in(execution_editor& block, const history_cursor& row,
                                      change_place place) {
  if (place.index != any_change) return place;
  const auto index = block.last_change_of(row);
  return index ? std::optional(change_place{place.height, *index}) : std::nullopt;
}

/// Where the walk through a row's history begins; height 0 if there is nothing to search. The
/// row need not exist, because an order can name any key below the floor of a table (S42.5).
change_place last_change(const transaction& tx, const history_cursor& row) {
  const auto table = find_table(tx, row.table);
  change_place last;
  if (!table) return last;
  unless_lacking([&] { last = any_row(tx, *table, row.key).last; });
  // It may have retired in a block that the node lacks.
  return last.height != 0 ? last : search_before(tx, row.table, last_incomplete(tx) + 1);
}

/// Erases the change at `place` if the order covers it. Returns the place of the previous
/// change.
change_place erase_change(execution_editor& editor, const history_cursor& row,
                          change_place place, erased_page& page) {
  const auto found = editor.packed().change_at(place.index);
  if (found.table != row.table || found.key != row.key || !(found.previous < place))
    fail_damaged(execution_kind, height_key(place.height),
                 "the history of a row leads to another row");
  if (!row.through.covers(place, found)) return found.previous;
  const auto& origin = editor.erase_change(place.index);
  page.origins.push_back(
      {place.height, found.position, origin.lane, origin.seq, origin.author, origin.id});
  return found.previous;
}

/// Follows the histories of all rows backwards at once. `pending` has the next change of each
/// row, the newest first, so each block is loaded and packed only once. It stops between two
/// blocks, and returns what is pending as the cursors for the next call.
erased_page erase_changes(const transaction& tx, std::span<const history_cursor> histories,
                          std::size_t max_bytes, ledger_edits& edited) {
  std::multimap<change_place, const history_cursor*, std::greater<>> pending;
  for (const auto& row : histories)
    if (const auto next = row.next.height == 0 ? last_change(tx, row) : row.next;
        next.height != 0)
      pending.emplace(next, &row);
  erased_page page;
  execution_editor editor(tx, edited);
  while (!pending.empty()) {
    const auto [place, row] = *pending.begin();
    if (place.height != editor.height() && editor.has_loaded(max_bytes)) break;
    pending.erase(pending.begin());
    const auto found =
        editor.can_load(place.height) ? change_in(editor, *row, place) : std::nullopt;
    // Nothing is found if the node lacks this block, or if a search has led to a block that has
    // changed only other rows. No link leads further back then, so we search.
    const auto previous = found ? erase_change(editor, *row, *found, page)
                                : search_before(tx, row->table, place.height);
    const auto& reach = row->through.reach;
    // Under an earlier key, only one row is erased, and it has no change before its creation.
    if (previous.height != 0 && (!reach.is_earlier_key || previous >= reach.identity))
      pending.emplace(previous, row);
  }
  editor.finish();
  page.changed = !edited.executions.empty();
  for (const auto& [place, row] : pending)
    page.rest.push_back({row->table, row->key, row->through, place});
  return page;
}

/// Conceals the results of operations that have read the rows or their tables before the order,
/// because a result can repeat erased values. It needs no cursor: the keys that lead to these
/// results are removed with each step. Returns false if there were none left.
bool conceal_results(const transaction& tx, std::span<const history_cursor> rows_read,
                     std::size_t max_bytes, ledger_edits& edited) {
  constexpr std::size_t max_results = 10'000;
  std::map<bytes, erase_bound> last_orders; // by prefix
  for (const auto& row : rows_read)
    // The empty key stands for operations that have read the table as a whole.
    for (const auto key : {bytes_view(row.key), bytes_view()}) {
      auto& last = last_orders[source_prefix(result_source(row.table, key))];
      if (std::pair(last.height, last.position)
          < std::pair(row.through.height, row.through.position))
        last = row.through;
    }
  std::multimap<std::pair<block_height, std::uint32_t>, bytes> pending;
  cursor at(tx, erasure_index);
  for (const auto& [prefix, through] : last_orders)
    for (bool more = at.seek(prefix);
         more && starts_with(at.key(), prefix) && pending.size() < max_results;
         more = at.next()) {
      field_reader in{at.key().subspan(prefix.size())};
      const std::pair place{in.integer<block_height>(), in.integer<std::uint32_t>()};
      if (place > std::pair(through.height, through.position)) break;
      pending.emplace(place, to_bytes(at.key()));
    }
  execution_editor editor(tx, edited);
  for (auto& [place, key] : pending) {
    if (place.first != editor.height() && editor.has_loaded(max_bytes)) break;
    edited.source_keys.push_back(std::move(key));
    if (editor.can_load(place.first)) editor.conceal_result_at(place.second);
  }
  editor.finish();
  return !pending.empty();
}

} // namespace

namespace ledger_records {

void put_erasure_index_entries(write_transaction& tx, const ledger_commit& commit) {
  for (const auto& each : commit.erasure_index_entries)
    tx.put(erasure_index, erasure_index_key(each), {});
  std::vector<bytes> source_keys;
  for (const auto& each : commit.result->receipts)
    append_source_keys(each, source_keys);
  for (const auto& key : source_keys)
    tx.put(erasure_index, key, {});
}

void put_erased_through(write_transaction& tx, block_height height) {
  tx.put(erasing, as_bytes(through_key), height_key(height));
}

void note_restored(write_transaction& tx, block_height height) {
  const auto lowest = read_erasing_height(tx, restored_key);
  if (lowest == 0 || height < lowest)
    tx.put(erasing, as_bytes(restored_key), height_key(height));
}

void put_erasure_orders(write_transaction& tx, const ledger_commit& commit) {
  for (const auto& each : commit.erasures) {
    const auto key = unreadable_key(each.table, each.key);
    auto orders = each.through.covers_earlier_orders() ? std::vector<erase_bound>()
                                                       : find_unreadable(tx, key);
    orders.push_back(each.through);
    put_unreadable(tx, key, orders);
  }
  if (!commit.erasures.empty())
    tx.put(erasing, as_bytes(ordered_key), height_key(commit.result->height));
}

change readable_execution::change_at(std::uint32_t index) const {
  auto stored = execution_view::change_at(index);
  first_values_.complete({&stored, 1});
  if (tx_.entries(unreadable) > 0 && is_unreadable(tx_, {block_, index}, stored))
    erase_rows(stored);
  return stored;
}

receipt readable_execution::receipt_at(std::uint32_t index) const {
  return readable(execution_view::receipt_at(index));
}

receipt readable_execution::receipt_of(std::uint32_t position) const {
  return readable(execution_view::receipt_of(position));
}

/// Events can repeat the values of rows. So they are erased if the operation has changed a row
/// that is ordered to be erased, and its result is concealed if it has read one.
receipt readable_execution::readable(receipt stored) const {
  if (stored.events.empty() || tx_.entries(unreadable) == 0) return stored;
  if (has_unreadable_source(tx_, stored)) conceal_result(stored.events);
  const auto end = count(part_kind::change);
  std::uint32_t first = 0;
  for (auto last = end; first < last;) { // changes are in the order of positions
    const auto middle = first + (last - first) / 2;
    if (position_of(part_kind::change, middle) < stored.position)
      first = middle + 1;
    else
      last = middle;
  }
  for (; first < end && position_of(part_kind::change, first) == stored.position; ++first)
    if (is_unreadable(tx_, {block_, first}, execution_view::change_at(first))) {
      erase_events(stored);
      break;
    }
  return stored;
}

void remove_unreadable(const transaction& tx, execution& stored) {
  if (tx.entries(unreadable) == 0) return;
  for (auto& each : stored.receipts)
    if (has_unreadable_source(tx, each)) conceal_result(each.events);
  for (std::uint32_t index = 0; index < stored.changes.size(); ++index) {
    auto& each = stored.changes[index];
    if (!is_unreadable(tx, {stored.height, index}, each)) continue;
    erase_rows(each);
    erase_events(receipt_of(stored, each.position));
  }
}

} // namespace ledger_records

result<erased_page> erasure_store::erase_histories(std::span<const history_cursor> histories,
                                                   std::size_t max_bytes) {
  // Blocks that are being restored may have been checked against the orders before this one. We
  // wait until they are stored, so that we find them (see `lock_for_restoring`).
  std::ignore = std::unique_lock(archive_->restoring).owns_lock();
  // Most of the work happens in a read, so appends need not wait for it. That is safe because
  // appends never change a stored execution. An archived one becomes live again, until the
  // archiver has written its segment anew.
  ledger_edits edited;
  TALLYMESH_TRY(auto page, archive_read(*archive_).run(*env_, [&](const read_transaction& tx) {
    edited = {};
    // Results come first. As long as a step finds any, it returns the cursors unchanged, so
    // that the caller comes again.
    if (!conceal_results(tx, histories, max_bytes, edited))
      return erase_changes(tx, histories, max_bytes, edited);
    return erased_page{{}, !edited.executions.empty(), {histories.begin(), histories.end()}};
  }));
  if (edited.executions.empty() && edited.source_keys.empty()) return page;
  TALLYMESH_CHECK(env_->write([&](write_transaction& tx) {
    for (const auto& key : edited.source_keys)
      tx.erase(erasure_index, key);
    for (const auto& [height, packed] : edited.executions)
      tx.put(blocks, part_key(height, block_part::execution), packed);
    tx.note_erased();
  }));
  return page;
}

result<block_height> erasure_store::erased_through() const {
  return env_->read(
      [](const read_transaction& tx) { return read_erasing_height(tx, through_key); });
}

result<void> erasure_store::set_erased_through(block_height height,
                                               std::span<const history_cursor> erased) {
  return env_->write([&](write_transaction& tx) {
    put_erased_through(tx, height);
    // With an archive, a rewrite is due even if no execution was edited. A segment can have
    // been written with first values that were already erased, while free pages still have
    // them.
    if (!erased.empty() && archived_height(tx) > 0) tx.note_erased();
    for (const auto& each : erased) {
      const auto key = unreadable_key(each.table, each.key);
      auto orders = find_unreadable(tx, key);
      const auto removed = std::erase_if(
          orders, [&](const erase_bound& order) { return order.height <= height; });
      if (removed > 0) put_unreadable(tx, key, orders);
    }
  });
}

result<bool> erasure_store::has_fetched_blocks() const {
  return env_->read(
      [](const read_transaction& tx) { return read_erasing_height(tx, restored_key) > 0; });
}

result<void> erasure_store::repeat_erasures() {
  return env_->write([&](write_transaction& tx) {
    if (const auto first = read_erasing_height(tx, restored_key); first > 0)
      put_erased_through(tx, std::min(read_erasing_height(tx, through_key), first - 1));
    tx.erase(erasing, as_bytes(restored_key));
  });
}

result<block_height> erasure_store::unreadable_through() const {
  return env_->read([](const read_transaction& tx) {
    // `ordered` alone is not enough: a node that has joined from a checkpoint has not appended
    // the earlier orders, and has only `through`.
    return std::max(read_erasing_height(tx, ordered_key), read_erasing_height(tx, through_key));
  });
}

result<std::uint64_t> erasure_store::rows_to_erase() const {
  return env_->read([](const read_transaction& tx) { return tx.entries(unreadable); });
}

result<void>
erasure_store::remove_index_entries(std::span<const erasure_index_entry> unwanted) {
  // The write makes a rewrite of the whole file due, so we avoid it if there is nothing to
  // remove.
  TALLYMESH_TRY(const bool has_any, env_->read([&](const read_transaction& tx) {
    return std::ranges::any_of(unwanted, [&](const erasure_index_entry& each) {
      return tx.get(erasure_index, erasure_index_key(each)).has_value();
    });
  }));
  if (!has_any) return {};
  return env_->write([&](write_transaction& tx) {
    for (const auto& each : unwanted)
      tx.erase(erasure_index, erasure_index_key(each));
    tx.note_erased();
  });
}

result<std::vector<erasure_index_entry>>
erasure_store::index_entries_after(const erasure_index_entry& after, std::size_t limit) const {
  return env_->read([&](const read_transaction& tx) {
    std::vector<erasure_index_entry> found;
    const auto start = erasure_index_key({after.subject, after.lane, after.seq + 1});
    cursor at(tx, erasure_index);
    for (bool more = at.seek(start);
         more && found.size() < limit && starts_with(at.key(), after.subject);
         more = at.next()) {
      field_reader in{at.key().subspan(after.subject.size())};
      const auto lane = in.integer<node_index>();
      const auto seq = in.integer<std::uint64_t>();
      // A key of another length belongs to another subject that begins with the same bytes.
      if (in.ok && in.rest.empty()) found.push_back({after.subject, lane, seq});
    }
    return found;
  });
}

result<bool> erasure_store::hides_rows() const {
  return env_->read([&](const read_transaction& tx) { return tx.entries(hidden) > 0; });
}

result<std::unique_ptr<rewrite>> ledger::begin_rewrite(std::optional<mesh_version> version) {
  return rewrite::begin(*env_, version);
}
std::uint32_t ledger::format() const { return env_->format(); }
bool ledger::holds_erased() const { return env_->holds_erased(); }
result<void> ledger::sync() { return env_->sync(); }
std::size_t ledger::used_bytes() const { return env_->used_bytes(); }

} // namespace tallymesh::storage
