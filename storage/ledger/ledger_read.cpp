// The reads of the ledger and of its parts. Those that can need an old block run in an
// `archive_read`, which may run their body several times. So such a body changes nothing
// outside itself.
#include "storage/ledger/compact_row.hpp"
#include "storage/ledger/past_reader.hpp"

#include <algorithm>
#include <map>

namespace tallymesh::storage {

using namespace ledger_records;

namespace ledger_records {

std::optional<bytes_view> find_block_record(const transaction& tx, block_height height,
                                            block_part part) {
  const auto key = part_key(height, part);
  // The order matters. An erasure writes its result to `blocks`, so a record there is newer
  // than its copies in `kept` and in the archive.
  for (const auto in : {blocks, kept})
    if (const auto value = tx.get(in, key)) return value;
  const auto entry = segment_at(tx, height);
  return entry ? archive_read::find(tx, *entry, archived_block_key(key)) : std::nullopt;
}

bytes_view block_record_at(const transaction& tx, block_height height, block_part part) {
  if (const auto value = find_block_record(tx, height, part)) return *value;
  fail(errc::not_found,
       "ledger: there is no block of height " + std::to_string(height) + " here");
}

bytes above(bytes prefix) {
  while (prefix.back() == 0xFF)
    prefix.pop_back();
  ++prefix.back();
  return prefix;
}

table_record to_table(bytes_view name, bytes_view value) {
  field_reader in{open_record(table_kind, name, value)};
  table_record table;
  table.number = in.integer<std::uint16_t>();
  table.records = in.integer<std::uint64_t>();
  table.retired_height = in.varint();
  table.forgotten_height = in.varint();
  table.names = to_bytes(in.rest);
  if (!in.ok) fail_damaged(table_kind, name, "too short");
  return table;
}

std::optional<table_record> find_table(const transaction& tx, std::string_view name) {
  constexpr std::size_t max_full_name_bytes = 2 * limits::max_name_bytes + 1; // contract.table
  // No table has such a name, and LMDB could refuse it as a key.
  if (name.empty() || name.size() > max_full_name_bytes) return std::nullopt;
  const auto value = tx.get(tables, as_bytes(name));
  if (!value) return std::nullopt;
  return to_table(as_bytes(name), *value);
}

row_links to_row_links(bytes_view key, bytes_view value) {
  field_reader in{open_record(row_kind, key, value)};
  row_links links;
  for (auto* place : {&links.last, &links.created, &links.second})
    *place = take_place(in);
  const auto form_and_count = in.integer<std::uint8_t>();
  if (!in.ok) fail_damaged(row_kind, key, "too short");
  links.form = static_cast<row_form>(form_and_count % (1U << row_form_bits));
  links.change_count = form_and_count >> row_form_bits;
  links.content = in.rest;
  return links;
}

static stored_row to_row(const table_record& table, bytes_view key, const row_links& links) {
  stored_row row{{}, links.last, links.created};
  if (links.form == row_form::encoded) row.row.emplace(links.content);
  if (links.form == row_form::compact) row.row = expand_row(links.content, table.names);
  if (links.form != row_form::none && !row.row)
    fail_damaged(row_kind, key, "its form is not one of a row");
  return row;
}

stored_row to_row(const table_record& table, bytes_view key, bytes_view value) {
  return to_row(table, key, to_row_links(key, value));
}

void first_values_reader::complete(std::span<change> packed) {
  std::map<change_place, change*> replaced; // in this order, each piece is decompressed once
  for (auto& each : packed)
    // No encoded row is empty, so an empty one shows that `pack` has left out the values. An
    // execution from the archive or from `catalogue_store::restore` has them already.
    if (has_first_values(each) && each.after->size() == 0)
      if (const auto second = complete_from_table(each); second.height != 0)
        replaced[second] = &each;
  for (const auto& [second, first] : replaced)
    complete_from_second(*first, second);
}

change_place first_values_reader::complete_from_table(change& packed) {
  if (!rows_ || packed.table != table_name_) {
    table_ = find_table(tx_, packed.table).value_or(table_record());
    table_name_ = packed.table;
    rows_.emplace(tx_, rows_of(table_));
  }
  const auto key = row_key(table_.number, packed.key);
  const auto value = rows_->get(key);
  // The key has had a change, so it lacks a record only if it has retired.
  if (!value) return second_change(packed, any_row(tx_, table_, packed.key).last);
  const auto links = to_row_links(key, *value);
  if (links.second.height == 0) packed.after = to_row(table_, key, links).row;
  if (!packed.after) fail_damaged(row_kind, key, "its first values are missing");
  return links.second;
}

/// Finds the second change of a retired row, which no longer has a record that names it. It
/// follows the history backwards, from the row's oldest entry in `versions`, or else from
/// `last`.
change_place first_values_reader::second_change(const change& first, change_place last) const {
  const auto key = row_key(table_.number, first.key);
  if (last.height == 0)
    fail_damaged(row_kind, key, "a change refers to it, but it does not exist");
  // A key in `versions` ends with the height of the change, and its value is the index of the
  // change in that block. All entries of this row begin with `row`.
  const auto oldest = version_key(key, 0);
  const auto row = bytes_view(oldest).first(oldest.size() - sizeof(block_height));
  if (cursor at(tx_, versions); at.seek(oldest) && starts_with(at.key(), row))
    last = {field_reader{at.key().subspan(row.size())}.integer<block_height>(),
            static_cast<std::uint32_t>(field_reader{at.value()}.varint())};
  const auto previous_of = [&](change_place place) {
    return execution_view(place.height,
                          block_record_at(tx_, place.height, block_part::execution))
        .change_at(place.index)
        .previous;
  };
  // `last` is the second change if the change before it has no predecessor.
  for (auto previous = previous_of(last); previous.height != 0 && previous < last;) {
    const auto earlier = previous_of(previous);
    if (earlier.height == 0) return last;
    last = previous;
    previous = earlier;
  }
  fail_damaged(row_kind, key, "its history lacks the first change");
}

void first_values_reader::complete_from_second(change& packed, change_place place) {
  if (!execution_ || height_ != place.height) {
    const auto value = find_block_record(tx_, place.height, block_part::execution);
    if (!value)
      fail_damaged(execution_kind, height_key(place.height),
                   "a row names it, but it does not exist");
    execution_.emplace(place.height, *value);
    height_ = place.height;
  }
  auto second = execution_->change_at(place.index);
  if (second.key != packed.key || (!second.before && !second.before_erased))
    fail_damaged(execution_kind, height_key(place.height),
                 "it lacks the first values of a row");
  packed.after = std::move(second.before);
  packed.after_erased = second.before_erased;
}

execution unpack(const transaction& tx, block_height height, const execution_view& packed) {
  auto whole = decode_record<execution>(execution_kind, height_key(height), packed.encoded());
  first_values_reader(tx).complete(whole.changes);
  return whole;
}

execution stored_execution(const transaction& tx, block_height height) {
  const auto key = height_key(height);
  const auto expected = to_block(key, block_record_at(tx, height, block_part::block)).execution;
  auto found = unpack(tx, height, {height, block_record_at(tx, height, block_part::execution)});
  if (execution_digest(found) != expected)
    fail_damaged(execution_kind, key, "it does not match its digest");
  return found;
}

stored_block to_block(bytes_view key, bytes_view value) {
  auto record =
      decode_record<block_record>(block_kind, key, open_record(block_kind, key, value));
  stored_block stored;
  if (!record.full_cut.empty())
    stored.full_cut = with_all_lanes(record.full_cut, record.full_cut.back().lane + 1);
  stored.execution = record.execution;
  stored.block = open_block_record(block_kind, key, std::move(record));
  return stored;
}

ledger_head read_head(const transaction& tx, const ledger_head& genesis) {
  cursor at(tx, blocks);
  // Of the three records of a height, that of the block sorts last.
  if (!at.last()) return genesis;
  auto stored =
      to_block(height_key(field_reader{at.key()}.integer<block_height>()), at.value());
  return head_of(*stored.block, std::move(stored.full_cut), stored.execution);
}

} // namespace ledger_records

namespace {

stored_block read_block(const transaction& tx, block_height height) {
  return to_block(height_key(height), block_record_at(tx, height, block_part::block));
}

std::optional<certificate> read_finalization(const transaction& tx, block_height height) {
  const auto key = height_key(height);
  // The last block of the gap is that of the checkpoint. The node has it and must be able to
  // read it, but it came without a finalization. A search in the archive would fail for the
  // gap.
  const auto value = height == last_of_gap(tx)
                         ? tx.get(blocks, part_key(height, block_part::finalization))
                         : find_block_record(tx, height, block_part::finalization);
  if (!value) return std::nullopt;
  return decode_record<certificate>(finalization_kind, key,
                                    open_record(finalization_kind, key, *value));
}

readable_execution view_execution(const transaction& tx, block_height height) {
  return {tx, height, block_record_at(tx, height, block_part::execution)};
}

constexpr block_height no_height = UINT64_MAX;

/// Of the first closing block at or above `from`.
block_height next_closing_height(const transaction& tx, block_height from) {
  cursor at(tx, epochs);
  return at.seek(height_key(from)) ? field_reader{at.key()}.integer<std::uint64_t>()
                                   : no_height;
}

handover to_handover(bytes_view key, bytes_view value) {
  return decode_record<handover>(handover_kind, key, open_record(handover_kind, key, value));
}

/// The last height of a range: see `block_store::range`.
block_height end_of_range(const transaction& tx, block_height from, std::size_t max_blocks,
                          std::size_t max_bytes) {
  const auto closing = next_closing_height(tx, from);
  auto end = no_height;
  std::size_t taken = 0;
  for (auto height = from; height <= closing; ++height) {
    const auto record = find_block_record(tx, height, block_part::block);
    if (!record) break;
    taken += record->size();
    // A peer can verify a range only from its end, which must be a block with a finalization or
    // a closing block. So the limits apply only after we have found one such block.
    if (end != no_height && (taken > max_bytes || height - from >= max_blocks)) break;
    if (height == closing || find_block_record(tx, height, block_part::finalization))
      end = height;
  }
  if (end == no_height)
    fail(errc::not_found,
         "ledger: no finalized block from height " + std::to_string(from) + " on");
  return end;
}

std::size_t bytes_of(const change& row_change) {
  return row_change.key.size() + (row_change.before ? row_change.before->size() : 0)
         + (row_change.after ? row_change.after->size() : 0);
}

/// The row of an index entry.
stored_row indexed_row(runs::keyspace_reader& table_rows, const table_record& table,
                       bytes_view key) {
  const auto whole = row_key(table.number, key);
  const auto value = table_rows.get(whole);
  if (!value) fail_damaged(row_kind, whole, "an index refers to it, but it does not exist");
  auto row = to_row(table, whole, *value);
  if (!row.row) fail_damaged(row_kind, whole, "an index refers to it, but it was deleted");
  return row;
}

/// The two keys of an entry, without the row.
index_entry to_index_entry(bytes_view key, bytes_view value) {
  field_reader in{value};
  const auto stored = in.integer<std::uint16_t>();
  const auto names = key.subspan(index_prefix_bytes);
  if (!in.ok || stored > names.size())
    fail(errc::damaged, "ledger: the index record of key " + to_hex(key) + " is damaged");
  index_entry entry;
  put_bytes(entry.index_key, names.first(stored));
  put_bytes(entry.index_key, in.rest);
  put_bytes(entry.row_key, names.subspan(stored));
  return entry;
}

/// The receipt to which a record in `operations` refers.
receipt receipt_named(const transaction& tx, bytes_view key, bytes_view value) {
  field_reader in{value};
  const auto [height, index] = take_place(in);
  if (!in.ok) fail_damaged(operation_kind, key, "too short");
  const auto all = view_execution(tx, height);
  if (index >= all.count(part_kind::receipt))
    fail_damaged(operation_kind, key, "it names no receipt");
  auto found = all.receipt_at(index);
  if (!std::ranges::equal(operation_key(found.id, found.author), key))
    fail_damaged(operation_kind, key, "it refers to the receipt of another operation");
  return found;
}

history_entry read_history(const transaction& tx, change_place place) {
  const auto all = view_execution(tx, place.height);
  if (place.index >= all.count(part_kind::change))
    fail(errc::not_found,
         "ledger: height " + std::to_string(place.height) + " has no such change");
  auto change = all.change_at(place.index);
  auto receipt = all.receipt_of(change.position);
  return {place, std::move(change), std::move(receipt), all.time_ms()};
}

stored_block whole_block(const transaction& tx, block_height height) {
  auto stored = read_block(tx, height);
  stored.finalization = read_finalization(tx, height);
  return stored;
}

execution whole_execution(const transaction& tx, block_height height) {
  auto found = stored_execution(tx, height);
  remove_unreadable(tx, found);
  return found;
}

stored_row one_row(const transaction& tx, std::string_view table, bytes_view key) {
  const auto record = find_table(tx, table);
  if (!record || key.size() > limits::max_row_key_bytes) return {};
  const auto whole = row_key(record->number, key);
  const auto value = runs::keyspace_reader(tx, rows_of(*record)).get(whole);
  return value ? to_row(*record, whole, *value) : stored_row{};
}

void walk_entries_of(
    const transaction& tx, std::string_view table, std::uint8_t index, const walk_range& range,
    const std::function<bool(bytes_view index_key, bytes_view row_key)>& visit) {
  const auto record = find_table(tx, table);
  if (!record) return;
  const auto is_below = [](bytes_view a, bytes_view b) {
    return std::lexicographical_compare(a.begin(), a.end(), b.begin(), b.end());
  };
  // If an index key continues in the value, the key alone does not show on which side of `to`
  // it is. So the walk includes all keys that start like `to`, and checks each.
  auto end = index_start(record->number, index, range.to);
  if (range.to.empty() || range.to.size() > max_stored_index_key_bytes)
    end = above(std::move(end));
  runs::keyspace_reader(tx, entries_of(*record, index))
      .walk(index_start(record->number, index, range.from), end, range.descending,
            [&](bytes_view key, bytes_view value) {
              const auto entry = to_index_entry(key, value);
              if (is_below(entry.index_key, range.from)
                  || (!range.to.empty() && !is_below(entry.index_key, range.to)))
                return true;
              return visit(entry.index_key, entry.row_key);
            });
}

} // namespace

ledger::ledger(std::unique_ptr<environment> env, std::unique_ptr<archive> old,
               const signing_domain& domain)
    : env_(std::move(env)), archive_(std::move(old)),
      genesis_(head_of(*genesis_block(domain), {}, genesis_execution(domain.chain))) {}
ledger::~ledger() = default;

result<std::unique_ptr<ledger>> ledger::open(const std::filesystem::path& directory,
                                             const signing_domain& domain,
                                             const objects::location& archive_at,
                                             mesh_version version) {
  environment::description about;
  about.version = version;
  about.store = "ledger";
  // In the order of the numbers in ledger_records.hpp.
  about.databases = {"blocks",     "operations", "rows",          "indexes",  "tables",
                     "hidden",     "erasing",    "changed",       "epochs",   "usage",
                     "heads",      "unreadable", "erasure_index", "versions", "runs",
                     "segments",   "discarded",  "kept",          "authors",  "retired",
                     "checkpoints"};
  about.chain = domain.chain;
  about.has_random_reads = true;
  TALLYMESH_TRY(auto env, environment::open(directory, std::move(about)));
  TALLYMESH_TRY(auto old, environment::guarded([&] {
                  return std::make_unique<archive>(directory, archive_at);
                }));
  std::unique_ptr<ledger> opened(new ledger(std::move(env), std::move(old), domain));
  // The head is read only so that a ledger whose last block is damaged fails to open.
  TALLYMESH_CHECK(opened->head());
  // Only a merge can read the runs that an earlier release has left in its own format.
  constexpr std::size_t entries_at_once = 50'000;
  for (bool more = opened->format() != opened->env_->formats().newest(); more;) {
    TALLYMESH_TRY(more, opened->merge_runs(entries_at_once));
  }
  return opened;
}

result<ledger_head> ledger::head() const {
  return env_->read([&](const read_transaction& tx) { return read_head(tx, genesis_); });
}

result<stored_block> block_store::at(block_height height) const {
  return archive_read(*archive_).run(
      *env_, [&](const read_transaction& tx) { return whole_block(tx, height); });
}

result<execution> block_store::execution_of(block_height height) const {
  return archive_read(*archive_).run(
      *env_, [&](const read_transaction& tx) { return whole_execution(tx, height); });
}

result<block_height> catalogue_store::archived_through() const {
  return env_->read(archived_height);
}

void catalogue_store::close_archive() {
  if (archive_->remote) archive_->remote->cancel();
}

result<std::uint32_t> block_store::operations_of(block_height height) const {
  return archive_read(*archive_).run(*env_, [&](const read_transaction& tx) {
    return view_execution(tx, height).count(part_kind::receipt);
  });
}

result<change_page> block_store::changes_of(block_height height, std::uint32_t position,
                                            std::uint32_t from, std::size_t max_bytes) const {
  return archive_read(*archive_).run(*env_, [&](const read_transaction& tx) {
    const auto all = view_execution(tx, height);
    change_page page;
    std::size_t page_bytes = 0;
    for (auto i = from; i < all.count(part_kind::change); ++i) {
      if (all.position_of(part_kind::change, i) != position) continue;
      if (page_bytes > max_bytes) {
        page.next = i;
        break;
      }
      page.changes.push_back(all.change_at(i));
      page_bytes += bytes_of(page.changes.back());
    }
    return page;
  });
}

result<fetched_range> block_store::range(block_height from, std::size_t max_blocks,
                                         std::size_t max_bytes) const {
  return archive_read(*archive_).run(*env_, [&](const read_transaction& tx) {
    // Height 0 is genesis, which is not stored.
    const auto first = std::max<block_height>(from, 1);
    const auto end = end_of_range(tx, first, max_blocks, max_bytes);
    fetched_range found;
    for (auto height = first; height <= end; ++height)
      found.blocks.push_back(read_block(tx, height).block);
    if (auto finalization = read_finalization(tx, end)) {
      found.finalization = std::move(*finalization);
      return found;
    }
    // S23: the range ends with a closing block that has no finalization of its own. Its
    // handover has a later block with one, which proves it.
    auto proof = to_handover(height_key(end), *tx.get(epochs, height_key(end))).proof;
    found.blocks.push_back(proof.blocks.back());
    found.finalization = std::move(proof.finalization);
    return found;
  });
}

result<std::vector<handover>> block_store::handovers() const {
  return env_->read([&](const read_transaction& tx) {
    std::vector<handover> all;
    cursor at(tx, epochs);
    for (bool more = at.seek({}); more; more = at.next())
      all.push_back(to_handover(at.key(), at.value()));
    return all;
  });
}

result<std::vector<node_usage>> block_store::usage() const {
  return env_->read([&](const read_transaction& tx) {
    std::vector<node_usage> all;
    cursor at(tx, ledger_records::usage);
    for (bool more = at.seek({}); more; more = at.next())
      all.push_back(decode_record<node_usage>(usage_kind, at.key(),
                                              open_record(usage_kind, at.key(), at.value())));
    return all;
  });
}

result<receipt> receipt_store::find(const operation_id& id, const account_id& author) const {
  return archive_read(*archive_).run(*env_, [&](const read_transaction& tx) {
    const auto key = operation_key(id, author);
    const auto value = tx.get(operations, key);
    if (!value)
      fail(errc::not_found, "ledger: the operation " + id.hex() + " has not been executed");
    return receipt_named(tx, key, *value);
  });
}

result<std::vector<receipt>> receipt_store::with_id(const operation_id& id,
                                                    std::size_t limit) const {
  return archive_read(*archive_).run(*env_, [&](const read_transaction& tx) {
    std::vector<tallymesh::receipt> found;
    cursor at(tx, operations);
    for (bool more = at.seek(id.raw);
         more && found.size() < limit && starts_with(at.key(), id.raw); more = at.next())
      found.push_back(receipt_named(tx, at.key(), at.value()));
    return found;
  });
}

result<block_height> receipt_store::height_of(const operation_id& id,
                                              const account_id& author) const {
  return env_->read([&](const read_transaction& tx) -> block_height {
    const auto value = tx.get(operations, operation_key(id, author));
    return value ? field_reader{*value}.varint() : 0;
  });
}

result<std::vector<bool>> receipt_store::executed(const account_id& author,
                                                  std::span<const operation_id> ids) const {
  return env_->read([&](const read_transaction& tx) {
    std::vector<bool> found;
    found.reserve(ids.size());
    cursor at(tx, operations); // ids of one request are often on the same page
    for (const auto& id : ids)
      found.push_back(at.find(operation_key(id, author)));
    return found;
  });
}

result<stored_row> table_store::row(std::string_view table, bytes_view key) const {
  return env_->read([&](const read_transaction& tx) { return one_row(tx, table, key); });
}

result<stored_row> table_store::row_at(std::string_view table, bytes_view key,
                                       block_height height) const {
  return archive_read(*archive_).run(*env_, [&](const read_transaction& tx) {
    past_reader past(tx, table, height);
    const auto record = find_table(tx, table);
    if (!record) return stored_row();
    // Searching the retired keys can need the archive, so we do it only if some row of the
    // table has retired after `height`.
    auto now =
        height < record->retired_height ? any_row(tx, *record, key) : one_row(tx, table, key);
    // A key without a trace may have retired after `height` in a range that we have forgotten.
    // We must not answer then that its row did not exist.
    if (now.last.height == 0) require_retired_keys(*record, height);
    auto then = past.row(key, std::move(now));
    // Only the history has the creation of a deleted row, and most reads do not need it.
    if (then.created.height == 0 && then.last.height > last_incomplete(tx))
      then.created = past.change_of(key, then.last).created;
    return then;
  });
}

result<std::vector<table_row>> table_store::rows(std::string_view table, bytes_view after_key,
                                                 std::size_t limit) const {
  return env_->read([&](const read_transaction& tx) {
    std::vector<table_row> found;
    if (after_key.size() > limits::max_row_key_bytes) return found;
    walk_rows_since(tx, table, no_height, {after_key}, [&](bytes_view key, stored_row row) {
      if (found.size() == limit) return false;
      if (row.row && (after_key.empty() || !std::ranges::equal(key, after_key)))
        found.push_back({to_bytes(key), std::move(*row.row), row.last, row.created});
      return true;
    });
    return found;
  });
}

result<row_page> table_store::rows_at(std::string_view table, block_height height,
                                      bytes_view after_key, std::size_t max_bytes,
                                      const walk_range& within, std::size_t limit) const {
  return archive_read(*archive_).run(*env_, [&](const read_transaction& tx) {
    row_page page;
    past_reader past(tx, table, height);
    std::size_t page_bytes = 0;
    bytes last;
    auto rest = within;
    if (!after_key.empty()) {
      auto& start = within.descending ? rest.to : rest.from;
      start = after_key;
    }
    walk_rows_since(tx, table, height, rest, [&](bytes_view key, const stored_row& now) {
      if (!after_key.empty() && std::ranges::equal(key, after_key)) return true;
      // Finding a retired key can load more of the archive than a page may use. A page must
      // still visit one key, or it would have no cursor, and look like the end of the table.
      const bool is_full = page_bytes > 0 && past.exceeds(page_bytes, max_bytes);
      auto then = is_full ? stored_row{} : past.row(key, now);
      // At `limit` we go on until we find one more row, so that the last page gets no cursor.
      // The cursor is the last key that we have visited, even if it had no row at that height.
      if (is_full || (then.row && page.rows.size() == limit)) {
        page.next = last;
        return false;
      }
      last.assign(key.begin(), key.end());
      if (!then.row) {
        page_bytes += bytes_of_step;
        return true;
      }
      page_bytes += key.size() + then.row->size();
      page.rows.push_back({last, std::move(*then.row), then.last, then.created});
      return true;
    });
    return page;
  });
}

result<void> table_store::walk_rows(
    std::string_view table, const walk_range& range,
    const std::function<bool(bytes_view key, const stored_row&)>& visit) const {
  return env_->read(
      [&](const read_transaction& tx) { walk_rows_since(tx, table, no_height, range, visit); });
}

result<void> table_store::walk_entries(
    std::string_view table, std::uint8_t index, const walk_range& range,
    const std::function<bool(bytes_view index_key, bytes_view row_key)>& visit) const {
  return env_->read(
      [&](const read_transaction& tx) { walk_entries_of(tx, table, index, range, visit); });
}

result<void> ledger::with_view(const std::function<void(const ledger_view&)>& use) const {
  is_in_ledger_view = true;
  auto done = env_->read([&](const read_transaction& tx) { use(ledger_view(tx, genesis_)); });
  is_in_ledger_view = false;
  return done;
}

result<index_page> table_store::index_scan(std::string_view table, std::uint8_t index,
                                           bytes_view prefix, bytes_view after,
                                           std::size_t limit, std::size_t max_bytes,
                                           bool descending) const {
  return env_->read([&](const read_transaction& tx) {
    index_page page;
    const auto record = find_table(tx, table);
    if (after.size() > max_stored_index_key_bytes + limits::max_row_key_bytes)
      fail(errc::malformed, "this cursor is not from an earlier page");
    if (!record || limit == 0) return page;
    const auto start = index_start(record->number, index, prefix);
    auto resume_key = index_start(record->number, index, {});
    put_bytes(resume_key, after);
    auto from = start, to = above(start);
    if (!after.empty() && descending) to = std::min(to, resume_key);
    if (!after.empty() && !descending) from = std::max(from, resume_key);
    std::size_t page_bytes = 0;
    runs::keyspace_reader table_rows(tx, rows_of(*record)),
        entries(tx, entries_of(*record, index));
    entries.walk(from, to, descending, [&](bytes_view key, bytes_view value) {
      if (!after.empty() && std::ranges::equal(key, resume_key)) return true;
      auto entry = to_index_entry(key, value);
      // A key in the range need not match. It has only the start of a long index key, and after
      // a short one, the row key can continue the prefix.
      if (!starts_with(entry.index_key, prefix)) return true;
      if (page.entries.size() == limit || page_bytes > max_bytes) {
        page.next = page.entries.back().place;
        return false;
      }
      auto row = indexed_row(table_rows, *record, entry.row_key);
      entry.row = std::move(*row.row);
      entry.last = row.last;
      entry.created = row.created;
      put_bytes(entry.place, key.subspan(index_prefix_bytes));
      page_bytes += entry.place.size() + entry.row.size();
      page.entries.push_back(std::move(entry));
      return true;
    });
    return page;
  });
}

result<history_page> table_store::history(std::string_view table, bytes_view key,
                                          change_place start, std::size_t limit,
                                          std::size_t max_bytes) const {
  return archive_read(*archive_).run(*env_, [&](const read_transaction& tx) {
    const auto record = find_table(tx, table);
    const auto fail_no_such_change = [&] {
      fail(errc::not_found, "ledger: no such change of a row of " + std::string(table));
    };
    auto next = start;
    if (start.height == 0) next = record ? any_row(tx, *record, key).last : change_place();
    if (next.height == 0) {
      // The row may have retired in a block that the node has not fetched yet.
      if (last_of_gap(tx) > 0) archive_read::require_no_gap(tx, 1);
      fail_no_such_change();
    }
    history_page page;
    std::size_t page_bytes = 0;
    for (; next.height != 0 && page.entries.size() < limit && page_bytes <= max_bytes
           && (page.entries.empty() || !archive_read::is_full(tx));
         next = page.entries.back().change.previous) {
      history_entry entry;
      const auto read = [&] { entry = read_history(tx, next); };
      // If the history leads into a block that the node lacks, we return the changes that we
      // have. Only a page that would begin with that block fails.
      if (page.entries.empty())
        read();
      else if (!unless_lacking(read))
        break; // the next page fails
      if (entry.change.table != table
          || !std::equal(entry.change.key.begin(), entry.change.key.end(), key.begin(),
                         key.end()))
        fail_no_such_change();
      if (!(entry.change.previous < next))
        fail_damaged(execution_kind, height_key(next.height), "a change that follows itself");
      page_bytes += bytes_of(entry.change);
      page.entries.push_back(std::move(entry));
    }
    page.next = next;
    return page;
  });
}

result<history_page> table_store::table_history(std::string_view table, change_place before,
                                                std::int64_t since_ms, std::size_t limit,
                                                std::size_t max_bytes) const {
  return archive_read(*archive_).run(*env_, [&](const read_transaction& tx) {
    history_page page;
    const auto record = find_table(tx, table);
    std::size_t page_bytes = 0;
    const auto visit = [&](bytes_view key, bytes_view) {
      field_reader in{key.subspan(sizeof record->number)};
      const auto height = in.integer<std::uint64_t>();
      if (time_at(tx, height) < since_ms) return false;
      const bool is_full = page_bytes > 0 && archive_read::is_full(tx);
      const auto all = view_execution(tx, height);
      auto index = all.count(part_kind::change);
      if (height == before.height) index = std::min(index, before.index);
      for (; index > 0; --index) {
        // The cursor is exclusive, like `before`. So if we stop here, the next page begins with
        // the change `index - 1`, which we have not returned yet.
        page.next = {height, index};
        if (is_full || page_bytes > max_bytes) return false;
        auto change = all.change_at(index - 1);
        page_bytes += bytes_of_step + bytes_of(change);
        if (change.table != table) continue;
        if (page.entries.size() == limit) return false;
        auto receipt = all.receipt_of(change.position);
        page.entries.push_back(
            {{height, index - 1}, std::move(change), std::move(receipt), all.time_ms()});
      }
      page.next = {};
      return true;
    };
    const auto gap_end = last_incomplete(tx); // `changed` is complete only above it
    if (record)
      walk(tx, changed, changed_key(record->number, gap_end + 1),
           before.height == 0 ? above(row_key(record->number, {}))
                              : changed_key(record->number, before.height + 1),
           /*descending=*/true, visit);
    // If the history continues in blocks that the node lacks, the page must not seem to be the
    // last one. We return what we have, with a cursor for which the next call fails.
    if (gap_end == 0 || page.next.height != 0 || time_at(tx, gap_end) < since_ms) return page;
    if (page.entries.empty()) archive_read::require_no_gap(tx, 1);
    page.next = {gap_end + 1, 0};
    return page;
  });
}

result<std::vector<table_count>> table_store::counts() const {
  return env_->read([&](const read_transaction& tx) {
    std::vector<table_count> found;
    cursor at(tx, ledger_records::tables);
    for (bool more = at.seek({}); more; more = at.next())
      found.push_back({table_name_of(at.key()), to_table(at.key(), at.value()).records});
    return found;
  });
}

result<void> table_store::add_rows_at(std::string_view table, block_height height,
                                      table_sum_at& total, std::size_t max_bytes,
                                      const walk_range& within) const {
  const auto add = [&](const read_transaction& tx) {
    // This body can run again, so `total` changes only when it has succeeded.
    auto sum = total;
    if (sum.last.empty()) sum.content = hash(digest_kind::table, as_bytes(table));
    past_reader past(tx, table, height);
    std::size_t page_bytes = 0;
    const auto after = sum.last;
    sum.done = true;
    walk_rows_since(tx, table, height,
                    {.from = after.empty() ? within.from : after, .to = within.to},
                    [&](bytes_view key, const stored_row& now) {
                      if (!after.empty() && std::ranges::equal(key, after)) return true;
                      // A step visits at least one key, so that it always advances.
                      if (page_bytes > 0 && past.exceeds(page_bytes, max_bytes)) {
                        sum.done = false;
                        return false;
                      }
                      sum.last.assign(key.begin(), key.end());
                      const auto then = past.row_or_digest(key, now);
                      const auto row = then.row ? row_digest(*then.row) : then.erased;
                      page_bytes += key.size() + (now.row ? now.row->size() : bytes_of_step);
                      if (!row) return true;
                      sum.content = hash(digest_kind::table, {sum.content.raw, key, row->raw});
                      ++sum.records;
                      return true;
                    });
    return sum;
  };
  TALLYMESH_TRY(total, archive_read(*archive_).run(*env_, add));
  return {};
}

// --- one state

/// A cursor finds a key near its last one without a search from the root.
struct ledger_view::memory {
  struct table {
    std::optional<table_record> record;
    std::optional<runs::keyspace_reader> rows;
  };
  cursor operations;
  authorship_reader authors;
  std::map<std::string, table, std::less<>> tables{};
  bytes key{}; ///< reused, to save allocations
};

ledger_view::ledger_view(const read_transaction& at, const ledger_head& genesis)
    : at_(at), genesis_(genesis), memory_(new memory{{at, operations}, authorship_reader(at)}) {
}

result<ledger_head> ledger_view::head() const {
  return environment::guarded([&] { return read_head(at_, genesis_); });
}

result<stored_block> ledger_view::block(block_height height) const {
  return environment::guarded([&] { return whole_block(at_, height); });
}

result<execution> ledger_view::execution_of(block_height height) const {
  return environment::guarded([&] { return whole_execution(at_, height); });
}

result<stored_row> ledger_view::row(std::string_view table, bytes_view key) const {
  return environment::guarded([&]() -> stored_row {
    auto cached = memory_->tables.find(table);
    if (cached == memory_->tables.end()) {
      auto found = find_table(at_, table);
      cached = memory_->tables.try_emplace(std::string(table)).first;
      cached->second.record = std::move(found);
    }
    auto& [record, table_rows] = cached->second;
    if (!record || key.size() > limits::max_row_key_bytes) return {};
    if (!table_rows) table_rows.emplace(at_, rows_of(*record));
    memory_->key.clear();
    put_row_key(memory_->key, record->number, key);
    const auto value = table_rows->get(memory_->key);
    return value ? to_row(*record, memory_->key, *value) : stored_row{};
  });
}

result<block_height> ledger_view::height_of(const operation_id& id,
                                            const account_id& author) const {
  return environment::guarded([&]() -> block_height {
    memory_->key.clear();
    put_operation_key(memory_->key, id, author);
    auto& at = memory_->operations;
    return at.find(memory_->key) ? field_reader{at.value()}.varint() : 0;
  });
}

result<authorship> ledger_view::authorship_of(change_place place) const {
  return environment::guarded([&] { return memory_->authors.read(place); });
}

result<block_height> ledger_view::last_change_of(std::string_view table,
                                                 block_height before) const {
  return environment::guarded([&]() -> block_height {
    if (before == 0) return 0;
    // `changed` is complete only above the blocks that the node lacks. So the last of these
    // counts as a change, unless we find a newer one.
    auto found = std::min<block_height>(last_incomplete(at_), before - 1);
    const auto record = find_table(at_, table);
    if (record && found + 1 < before)
      walk(at_, changed, changed_key(record->number, found + 1),
           changed_key(record->number, before), /*descending=*/true,
           [&](bytes_view key, bytes_view) {
             found = field_reader{key.subspan(sizeof record->number)}.integer<std::uint64_t>();
             return false;
           });
    return found;
  });
}

result<std::uint64_t> ledger_view::records(std::string_view table) const {
  return environment::guarded([&] {
    const auto found = find_table(at_, table);
    return found ? found->records : 0;
  });
}

result<void> ledger_view::walk_rows(
    std::string_view table, const walk_range& range,
    const std::function<bool(bytes_view key, const stored_row&)>& visit) const {
  return environment::guarded([&] { walk_rows_since(at_, table, no_height, range, visit); });
}

result<void> ledger_view::walk_entries(
    std::string_view table, std::uint8_t index, const walk_range& range,
    const std::function<bool(bytes_view index_key, bytes_view row_key)>& visit) const {
  return environment::guarded([&] { walk_entries_of(at_, table, index, range, visit); });
}

} // namespace tallymesh::storage
