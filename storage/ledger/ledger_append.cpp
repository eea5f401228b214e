// Writes blocks into the ledger: new ones for `ledger::append`, and fetched ones from the past
// for `catalogue_store::restore`.
#include "messages/results/prefetch.hpp"
#include "storage/archive/segment.hpp"
#include "storage/ledger/compact_row.hpp"
#include "storage/ledger/retired_keys.hpp"

#include <algorithm>
#include <map>
#include <random>
#include <set>

namespace tallymesh::storage {

using namespace ledger_records;

namespace {

/// Collects writes, to carry them out in key order: the fastest way to fill a B-tree.
template <class T>
class sorted_writes {
public:
  /// `put_key` appends the key to its argument.
  template <class PutKey>
  void add(const T& value, PutKey put_key) {
    const auto begin = keys_.size();
    put_key(keys_);
    entry added{{},
                begin,
                static_cast<std::uint32_t>(keys_.size() - begin),
                static_cast<std::uint32_t>(values_.size())};
    // Read as big-endian numbers and padded with zeros, the first bytes of two keys compare
    // like the keys themselves.
    std::memcpy(&added.prefix, &keys_[begin],
                std::min<std::size_t>(added.size, sizeof added.prefix));
    for (auto& word : added.prefix)
      word = be64toh(word);
    entries_.push_back(added);
    values_.push_back(value);
  }

  /// Calls `write(key, value, is_last)` in key order. Writes with the same key keep their
  /// order, and `is_last` is true for the last of them.
  template <class Write>
  void visit(Write write) {
    std::stable_sort(entries_.begin(), entries_.end(),
                     [this](const entry& a, const entry& b) { return is_before(a, b); });
    for (auto at = entries_.begin(); at != entries_.end(); ++at)
      write(key(*at), values_[at->value], at + 1 == entries_.end() || is_before(at[0], at[1]));
  }

private:
  struct entry {
    std::array<std::uint64_t, 3> prefix; ///< of the key; it decides most comparisons
    std::size_t begin;
    std::uint32_t size, value;
  };
  bytes_view key(const entry& listed) const { return {&keys_[listed.begin], listed.size}; }
  bool is_before(const entry& a, const entry& b) const {
    for (std::size_t i = 0; i < a.prefix.size(); ++i)
      if (a.prefix[i] != b.prefix[i]) return a.prefix[i] < b.prefix[i];
    return order_of(key(a), key(b)) < 0;
  }

  bytes keys_;
  std::vector<entry> entries_;
  std::vector<T> values_;
};

struct row_write {
  const change* row_change;
  change_place place;
  table_record* record;
};
struct operation_write {
  change_place receipt;
  block_height id_horizon;
};

/// Writes the blocks of one transaction. `append` stores the records of a block at once, but
/// only collects its ids, rows and index entries. `finish` writes these in key order, and each
/// row once, however often the blocks have changed it. Numbers and counters of tables are read
/// once and written at the end. It keeps pointers into the commits, which must outlive it.
class appender {
public:
  appender(write_transaction& tx, const ledger_head& genesis)
      : tx_(tx), head_(read_head(tx, genesis)) {}

  void append(const ledger_commit& commit, bytes_view packed);
  void restore(const ledger_commit& commit, bytes_view packed);
  void collect_entries(std::span<const index_change> entries);
  /// Returns whether it has added a sorted run.
  bool finish(const index_predicate& is_searched = {});

private:
  void check(const ledger_commit& commit) const;
  bytes block_value(const ledger_commit& commit) const;
  void put_block(const ledger_commit& commit, bytes_view packed);
  void put_retired(const execution& result, bool is_restored);
  void collect(const ledger_commit& commit);
  table_record& table(const std::string& name);
  void put_operations();
  void put_version(bytes_view row, change_place place);
  void put_rows();
  void drop_erased_copies();
  void put_indexes(const index_predicate& is_searched);
  void put_tables();
  void put_changed();

  write_transaction& tx_;
  ledger_head head_;
  std::map<std::string, table_record> tables_;
  std::size_t new_tables_ = 0;
  std::pair<const std::string, table_record>* last_table_ = nullptr;
  sorted_writes<operation_write> operations_;
  sorted_writes<row_write> rows_;
  sorted_writes<const index_change*> indexes_;
  std::vector<const history_cursor*> erasures_;
  bool has_added_run_ = false;
  std::set<std::pair<std::uint16_t, block_height>> changed_; ///< tables and blocks
};

[[noreturn]] void refuse(const ledger_commit& commit, const std::string& why) {
  fail(errc::conflict, "ledger: the block of height "
                           + std::to_string(commit.block->content.height) + " " + why
                           + "; nothing was stored");
}

void appender::check(const ledger_commit& commit) const {
  const auto& header = commit.block->content;
  if (header.height != head_.height + 1)
    refuse(commit, "does not follow the head at " + std::to_string(head_.height));
  if (header.parent != head_.block || header.parent_view != head_.view)
    refuse(commit, "has another parent than the head");
  if (header.time_ms < head_.time_ms) refuse(commit, "is older than its parent");
  if (commit.result->height != header.height || commit.result->block != commit.block->id)
    refuse(commit, "has the result of another block");
  if (commit.result->previous != head_.execution)
    refuse(commit, "was executed on other tables");
  if (commit.finalization
      && (commit.finalization->kind != item_kind::finalize
          || commit.finalization->view != header.view
          || commit.finalization->block != commit.block->id))
    refuse(commit, "has the certificate of another block");
  if (header.closes.has_value() != commit.handover.has_value()
      || (header.closes && header.closes->next != commit.handover->next.id()))
    refuse(commit, "does not name the voters that this node expects for the next epoch");
}

bytes appender::block_value(const ledger_commit& commit) const {
  const auto height = commit.block->content.height;
  auto record = record_of(*commit.block);
  // Observers have numbers between those of voters, and their empty lanes are left out. The
  // last lane stays even if it is empty, because `to_block` learns from it how many lanes to
  // restore.
  for (const auto& tip : commit.full_cut)
    if (tip.seq > 0 || &tip == &commit.full_cut.back()) record.full_cut.push_back(tip);
  record.execution = commit.execution;
  record.subtrees = new_subtrees(tx_, height, commit.execution);
  return checksummed_record(block_kind, height_key(height), encode(record));
}

void appender::put_block(const ledger_commit& commit, bytes_view packed) {
  const auto height = commit.block->content.height;
  const auto key = height_key(height);
  const auto block = block_value(commit);
  // `append` needs ascending keys, so the parts are written in the order of `block_part`.
  cursor at(tx_, blocks);
  at.append(part_key(height, block_part::execution), packed);
  if (commit.finalization)
    at.append(part_key(height, block_part::finalization),
              checksummed_record(finalization_kind, key, encode(*commit.finalization)));
  at.append(part_key(height, block_part::block), block);
  if (commit.handover)
    tx_.put(epochs, key, checksummed_record(handover_kind, key, encode(*commit.handover)));
  for (const auto& each : commit.result->usage) {
    bytes node;
    put_integer(node, each.node);
    tx_.put(usage, node, checksummed_record(usage_kind, node, encode(each)));
  }
}

table_record& appender::table(const std::string& name) {
  if (last_table_ && last_table_->first == name) return last_table_->second;
  if (const auto cached = tables_.find(name); cached != tables_.end()) {
    last_table_ = &*cached;
    return cached->second;
  }
  auto found = find_table(tx_, name);
  if (!found) {
    found = new_table(tx_, new_tables_);
    ++new_tables_;
  }
  return tables_.emplace(name, *found).first->second;
}

void appender::collect(const ledger_commit& commit) {
  const auto height = commit.block->content.height;
  for (std::size_t i = 0; i < commit.result->receipts.size(); ++i) {
    prefetch_after(commit.result->receipts, i);
    const auto& each = commit.result->receipts[i];
    if (each.author.name.size() > limits::max_name_bytes)
      refuse(commit, "has an operation whose author's name is too long");
    operations_.add({{height, static_cast<std::uint32_t>(i)}, commit.id_horizon},
                    [&](bytes& key) { put_operation_key(key, each.id, each.author); });
  }
  const table_record* last_changed = nullptr;
  for (std::size_t i = 0; i < commit.result->changes.size(); ++i) {
    prefetch_after(commit.result->changes, i);
    const auto& changed = commit.result->changes[i];
    auto& record = table(changed.table);
    if (changed.key.size() > limits::max_row_key_bytes)
      refuse(commit, "changes a row whose key is too long");
    // A row counts also if this node has only its digest, so that all nodes get the same
    // number.
    const bool existed = changed.before || changed.before_erased,
               exists = changed.after || changed.after_erased;
    if (exists && !existed) ++record.records;
    if (existed && !exists) --record.records;
    if (last_changed != &record) changed_.insert({record.number, height});
    last_changed = &record;
    rows_.add({&changed, {height, static_cast<std::uint32_t>(i)}, &record},
              [&](bytes& key) { put_row_key(key, record.number, changed.key); });
  }
  for (const auto& each : commit.indexes)
    if (each.row_key.size() > limits::max_row_key_bytes)
      refuse(commit, "indexes a row whose key is too long");
  collect_entries(commit.indexes);
}

void appender::collect_entries(std::span<const index_change> entries) {
  for (const auto& each : entries) {
    indexes_.add(&each, [&](bytes& key) {
      put_index_start(key, table(each.table).number, each.index, each.index_key);
      put_bytes(key, each.row_key);
    });
  }
}

/// Enters each range of retirements in `retired`. A transient range of a fetched block is not
/// entered; its table only notes that reads below this height must fail.
void appender::put_retired(const execution& result, bool is_restored) {
  const std::span changes(result.changes);
  for (std::uint32_t first = 0, end = 0; first < changes.size(); first = end) {
    for (end = first + 1;
         end < changes.size() && changes[end].retires == retirement::continues_range;)
      ++end;
    if (!changes[first].is_retirement()) continue;
    auto& record = table(changes[first].table);
    record.retired_height = std::max(record.retired_height, result.height);
    if (is_restored && changes[first].retires == retirement::transient)
      record.forgotten_height = std::max(record.forgotten_height, result.height);
    else
      put_retired_range(tx_, record, {result.height, first},
                        changes.subspan(first, end - first));
  }
}

void appender::append(const ledger_commit& commit, bytes_view packed) {
  check(commit);
  put_block(commit, packed);
  put_erasure_index_entries(tx_, commit);
  put_erasure_orders(tx_, commit);
  for (const auto& order : commit.erasures)
    erasures_.push_back(&order);
  collect(commit);
  put_retired(*commit.result, /*is_restored=*/false);
  if (commit.is_checkpoint) put_checkpoint_header(tx_, commit);
  head_ = head_of(*commit.block, commit.full_cut, commit.execution);
}

/// Stores a fetched block below the head. The present rows and ids already include its effects,
/// so we write only the block and the indexes of the history. If the ledger has a live
/// execution of this height, that one stays: an erasure has written it, and the fetched one
/// could undo that.
void appender::restore(const ledger_commit& commit, bytes_view packed) {
  const auto& result = *commit.result;
  const auto height = result.height;
  const auto block = block_value(commit);
  cursor(tx_, blocks).insert(part_key(height, block_part::execution), packed);
  if (commit.finalization)
    tx_.put(blocks, part_key(height, block_part::finalization),
            checksummed_record(finalization_kind, height_key(height),
                               encode(*commit.finalization)));
  tx_.put(blocks, part_key(height, block_part::block), block);
  put_erasure_index_entries(tx_, commit);
  note_restored(tx_, height);
  // A block above the gap replaces one of a damaged segment. The ledger has had it before, so
  // its entries in the indexes below are still there.
  if (height > last_of_gap(tx_)) return;
  put_retired(result, /*is_restored=*/true);
  // `versions` should have every 16th change of a row, but we do not know how many came before
  // this one. So we select one change in 16 at random, with the block's salt as the seed.
  std::seed_seq seed(result.salt.raw.begin(), result.salt.raw.end());
  std::minstd_rand random(seed);
  for (std::uint32_t i = 0; i < result.changes.size(); ++i) {
    const auto& each = result.changes[i];
    const auto number = table(each.table).number;
    changed_.insert({number, height});
    if (each.previous.height != 0 && !each.is_retirement() && random() % version_interval == 0)
      put_version(row_key(number, each.key), {height, i});
  }
}

void appender::put_operations() {
  cursor at(tx_, operations);
  bytes value;
  operations_.visit([&](bytes_view key, const operation_write& each, bool) {
    value.clear();
    put_place(value, each.receipt);
    if (at.insert(key, value)) return;
    const auto earlier = *tx_.get(operations, key);
    if (field_reader{earlier}.varint() > each.id_horizon)
      fail(errc::conflict, "ledger: the operation " + hex_name(key)
                               + " was executed before; nothing was stored");
    // The id is used again after the horizon. Its earlier receipts stay in the record, because
    // a checkpoint that we still serve can include them.
    put_bytes(value, earlier);
    at.put(key, value);
  });
}

/// A row has at most one entry for a block. If it has one already, that stays.
void appender::put_version(bytes_view row, change_place place) {
  bytes value;
  put_varint(value, place.index);
  cursor(tx_, versions).insert(version_key(row, place.height), value);
}

/// The writes come sorted by key, and those of one key in the order of their changes. Each of
/// them advances the links of the row, but only the last one stores its record.
void appender::put_rows() {
  const bool has_hidden_rows = tx_.entries(hidden) > 0;
  std::optional<runs::keyspace_writer> writer;
  const table_record* record = nullptr; // of the writer's table
  const auto finish_table = [&] {
    if (writer && writer->finish(record->records, /*may_add_run=*/[] { return true; }))
      has_added_run_ = true;
  };
  bytes content, value;
  row_links links; // of the current row
  auto& count = links.change_count;
  bool is_first = true; // whether the next write is the first one of its row
  rows_.visit([&](bytes_view key, const row_write& write, bool is_last) {
    if (write.record != record) {
      finish_table();
      record = write.record;
      writer.emplace(tx_, rows_of(*record));
    }
    if (write.row_change->is_retirement()) { // a retired key never changes again
      writer->erase(key);
      if (has_hidden_rows) tx_.erase(hidden, key);
      is_first = is_last;
      return;
    }
    // The first change of a key begins a new history. A later change continues the links, which
    // are in the stored record unless an earlier write of this transaction has set them.
    if (write.row_change->previous.height == 0) {
      links = {};
    } else {
      if (is_first) {
        const auto stored = writer->get(key);
        links = stored ? to_row_links(key, *stored) : row_links();
      }
      if (links.second.height == 0) links.second = write.place;
      count = (count + 1) % version_interval;
      if (count == 0u) put_version(key, write.place);
    }
    is_first = is_last;
    if (!is_last) return;
    links.last = write.place;
    links.created = write.row_change->created;
    content.clear();
    put_row(content, links, write.row_change->after, write.record->names);
    value.clear();
    put_checksummed(value, row_kind, key, content);
    writer->put(key, value);
    // The row exists, but we have received only its digest, because a later block erases it. It
    // is hidden until its next change.
    if (write.row_change->after_erased)
      tx_.put(hidden, key, {});
    else if (has_hidden_rows)
      tx_.erase(hidden, key);
  });
  finish_table();
}

/// A row can have older copies in sorted runs and in the tree, with values that must be erased.
/// This removes them. It runs after `put_rows`, because the operation that orders an erasure
/// also changes its row, and so can turn the present copy into an old one.
void appender::drop_erased_copies() {
  for (const auto* order : erasures_)
    if (const auto record = find_table(tx_, order->table);
        record && order->key.size() <= limits::max_row_key_bytes) {
      runs::keyspace_writer writer(tx_, rows_of(*record));
      writer.drop_old_copies(row_key(record->number, order->key));
      writer.finish(record->records, /*may_add_run=*/[] { return false; });
    }
}

void appender::put_indexes(const index_predicate& is_searched) {
  std::optional<runs::keyspace_writer> writer;
  const index_change* first = nullptr; // of the writer's index
  const auto finish_index = [&] {
    const auto may_add_run = [&] {
      return !is_searched || !is_searched(first->table, first->index);
    };
    if (writer && writer->finish(table(first->table).records, may_add_run))
      has_added_run_ = true;
  };
  bytes value;
  indexes_.visit([&](bytes_view key, const index_change* entry, bool is_last) {
    if (!is_last) return;
    if (!writer || !writer->covers(key)) {
      finish_index();
      first = entry;
      writer.emplace(tx_, entries_of(table(entry->table), entry->index));
    }
    if (!entry->add) return writer->erase(key);
    const auto stored = std::min(entry->index_key.size(), max_stored_index_key_bytes);
    // Of a long index key, only the start is in the key, and the rest is in the value. So this
    // entry can replace one with another rest. If it went into a run, the old rest would stay
    // in the tree, where it could outlast an erasure. So we remove all copies first.
    if (stored == max_stored_index_key_bytes) writer->erase(key);
    value.clear();
    put_integer(value, static_cast<std::uint16_t>(stored));
    put_bytes(value, bytes_view(entry->index_key).subspan(stored));
    writer->put(key, value);
  });
  finish_index();
}

void appender::put_tables() {
  for (const auto& [name, record] : tables_)
    tx_.put(tables, as_bytes(name), to_value(as_bytes(name), record));
}

void appender::put_changed() {
  for (const auto& [number, height] : changed_)
    tx_.put(changed, changed_key(number, height), {});
}

bool appender::finish(const index_predicate& is_searched) {
  put_operations();
  put_rows();
  put_indexes(is_searched);
  put_tables();
  put_changed();
  drop_erased_copies();
  return has_added_run_;
}

/// Removes the lowest entries of indexes that are being dropped. The steps of the change would
/// remove them in the order of their rows, which changes a page for each entry. In key order,
/// many entries share a page, and the steps then find little left to change.
void shrink_indexes(write_transaction& tx, std::span<const index_name> dropped) {
  std::size_t entries_left = 6'000;
  for (const auto& each : dropped) {
    const auto table = find_table(tx, each.table);
    if (!table) continue;
    const auto prefix = index_start(table->number, each.slot, {});
    cursor at(tx, indexes);
    for (bool more = at.seek(prefix); more && entries_left > 0 && starts_with(at.key(), prefix);
         more = at.next(), --entries_left)
      at.erase();
  }
}

} // namespace

namespace ledger_records {

std::string table_name_of(bytes_view key) { return std::string(as_text(key)); }

bytes to_value(bytes_view name, const table_record& table) {
  bytes content;
  put_integer(content, table.number);
  put_integer(content, table.records);
  put_varint(content, table.retired_height);
  put_varint(content, table.forgotten_height);
  put_bytes(content, table.names);
  return checksummed_record(table_kind, name, content);
}

table_record new_table(const transaction& tx, std::size_t added) {
  // Numbers begin at 1. No record of a table is ever removed, so the next one is free.
  const auto number = tx.entries(tables) + added + 1;
  // The number FFFF is not used, because `above` needs a key after all those of a table.
  if (number >= UINT16_MAX) fail(errc::too_large, "ledger: more than 65534 tables");
  return {static_cast<std::uint16_t>(number)};
}

void put_row(bytes& out, const row_links& links, const std::optional<shared_bytes>& row,
             bytes& names) {
  for (const auto& place : {links.last, links.created, links.second})
    put_place(out, place);
  const auto with_count = [&](row_form form) {
    return static_cast<std::uint8_t>(links.change_count << row_form_bits
                                     | static_cast<unsigned>(form));
  };
  out.push_back(with_count(row ? row_form::compact : row_form::none));
  if (!row || compact_row(*row, names, out)) return;
  out.back() = with_count(row_form::encoded);
  put_bytes(out, *row);
}

void put_index_entries(write_transaction& tx, std::span<const index_change> entries) {
  appender writer(tx, {});
  writer.collect_entries(entries);
  writer.finish();
}

void put_row_key(bytes& out, std::uint16_t table, bytes_view key) {
  put_integer(out, table);
  put_bytes(out, key);
}

bytes row_key(std::uint16_t table, bytes_view key) {
  bytes whole;
  whole.reserve(2 + key.size());
  put_row_key(whole, table, key);
  return whole;
}

void put_index_start(bytes& out, std::uint16_t table, std::uint8_t index,
                     bytes_view index_key) {
  put_integer(out, table);
  put_integer(out, index);
  put_bytes(out, index_key.first(std::min(index_key.size(), max_stored_index_key_bytes)));
}

bytes index_start(std::uint16_t table, std::uint8_t index, bytes_view index_key) {
  bytes key;
  key.reserve(index_prefix_bytes + index_key.size() + 32);
  put_index_start(key, table, index, index_key);
  return key;
}

bytes version_key(bytes_view row, block_height height) {
  auto key = to_bytes(row);
  // With the length, the entries of a row are neighbours even if another key starts with its
  // own.
  constexpr int table_number_bytes = 2;
  key.insert(key.begin() + table_number_bytes,
             static_cast<std::uint8_t>(row.size() - table_number_bytes));
  put_integer(key, height);
  return key;
}

bytes changed_key(std::uint16_t table, block_height height) {
  bytes key;
  put_integer(key, table);
  put_integer(key, height);
  return key;
}

ledger_head head_of(const sealed_block& sealed, std::vector<lane_tip> full_cut,
                    const digest& execution) {
  return {sealed.content.height,  sealed.content.view, sealed.id,
          sealed.content.time_ms, std::move(full_cut), execution};
}

} // namespace ledger_records

result<bool> ledger::append(std::span<const ledger_commit> commits,
                            const index_predicate& is_searched,
                            std::span<const index_name> dropped) {
  if (commits.empty()) return false;
  bool has_added_run = false;
  // We compress before the transaction begins, so that other writes do not wait for it.
  std::vector<bytes> packed;
  packed.reserve(commits.size());
  for (const auto& each : commits) {
    TALLYMESH_INVARIANT(each.block && each.result);
    packed.push_back(pack(*each.result));
  }
  TALLYMESH_CHECK(env_->write([&](write_transaction& tx) {
    shrink_indexes(tx, dropped);
    appender writer(tx, genesis_);
    for (std::size_t i = 0; i < commits.size(); ++i)
      writer.append(commits[i], packed[i]);
    has_added_run = writer.finish(is_searched);
    // Runs from before a restart have no filters, and slow down each read by key. `merge_runs`
    // would remove them, but the ledger is never idle while any table adds runs. So such an
    // append also merges a part of them.
    constexpr std::size_t drained_entries = 4000;
    if (const auto space =
            has_added_run ? runs::first_without_filters(tx, run_pages) : std::nullopt)
      runs::keyspace_writer(tx, *space).drain(drained_entries);
  }));
  // S24: the node destroys its old vote key next, so a power loss must not take the closing
  // block back. The commit has synced it already, like every write of the ledger, so this
  // second sync is only a safeguard.
  if (commits.back().handover) TALLYMESH_CHECK(sync());
  return has_added_run;
}

result<bool> ledger::merge_runs(std::size_t max_entries) {
  TALLYMESH_TRY(const auto space, env_->read([](const read_transaction& tx) {
    return runs::first_with_runs(tx, run_pages);
  }));
  if (!space) return false;
  TALLYMESH_CHECK(env_->write(
      [&](write_transaction& tx) { runs::keyspace_writer(tx, *space).drain(max_entries); }));
  return true;
}

result<std::uint64_t> ledger::unmerged_entries() const {
  return env_->read(
      [](const read_transaction& tx) { return runs::count_entries(tx, run_pages); });
}

result<void> catalogue_store::restore(std::span<const ledger_commit> commits) {
  std::vector<bytes> packed;
  for (const auto& each : commits)
    packed.push_back(pack(*each.result, first_values::included));
  return env_->write([&](write_transaction& tx) {
    appender writer(tx, {});
    for (std::size_t i = 0; i < commits.size(); ++i)
      writer.restore(commits[i], packed[i]);
    writer.finish();
  });
}

} // namespace tallymesh::storage
