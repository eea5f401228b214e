#include "storage/checkpoints/checkpoint_store.hpp"

#include "messages/encoding/encoding_archive.hpp"
#include "storage/checkpoints/checkpoint_records.hpp"
#include "storage/ledger/past_reader.hpp"

#include <set>

namespace tallymesh::storage {

using namespace ledger_records;

namespace {

// S39.3: all nodes must cut the state into the same chunks. So those with rows are limited by a
// count, not by bytes (see checkpoint_store.hpp).
constexpr std::size_t chunk_rows = 512, chunk_operations = 8192,
                      chunk_author_bytes = 256 * 1024;
/// What one transaction reads or writes.
constexpr std::size_t step_records = 8192, step_bytes = 1024 * 1024;
constexpr std::size_t step_chunks = 16;

enum part_index : std::uint8_t {
  handovers_part,
  header_part,
  batches_part,
  rows_part,
  operations_part,
  authors_part,
  end_of_parts
};
static_assert(end_of_parts == std::variant_size_v<checkpoint_part>);

/// Visits up to `step_records` records from `next` on, and moves it behind them. It is none at
/// the end. `visit` returns false to stop before a record.
void visit_step(const transaction& tx, database in, std::optional<bytes>& next,
                const auto& visit) {
  cursor at(tx, in);
  bool more = at.seek(*next);
  for (std::size_t i = 0; more && i < step_records && visit(at.key(), at.value()); ++i)
    more = at.next();
  next = more ? std::optional(to_bytes(at.key())) : std::nullopt;
}

} // namespace

void ledger_records::put_checkpoint_header(write_transaction& tx, const ledger_commit& commit) {
  const auto height = commit.result->height;
  checkpoint_header header{commit.block, commit.full_cut,  commit.execution, {},
                           {},           commit.id_horizon};
  std::erase_if(header.full_cut, [](const lane_tip& tip) { return tip.seq == 0; });
  for (const auto& [end, root] : log_edge(tx, height))
    header.log_edge.push_back(root);
  cursor at(tx, usage);
  for (bool more = at.seek({}); more; more = at.next())
    header.usage.push_back(decode_record<node_usage>(
        usage_kind, at.key(), open_record(usage_kind, at.key(), at.value())));
  put_checkpoint_record(tx, checkpoint_key(height, checkpoint_record::header), header);
}

// --- reading

result<std::vector<checkpoint_id>> checkpoint_store::list() const {
  return ledger_.files().file.read([](const read_transaction& tx) {
    std::vector<checkpoint_id> found;
    cursor at(tx, checkpoints);
    for (block_height next = 0; at.seek(height_key(next));) {
      const auto height = field_reader{at.key()}.integer<block_height>();
      next = height + 1;
      // A height without a header has the progress of joining, or a checkpoint that is partly
      // pruned.
      if (!tx.get(checkpoints, checkpoint_key(height, checkpoint_record::header))) continue;
      found.push_back(find_checkpoint_record<checkpoint_id>(
                          tx, checkpoint_key(height, checkpoint_record::digest))
                          .value_or(checkpoint_id{height}));
    }
    return found;
  });
}

checkpoint_header checkpoint_store::header_of(block_height height) const {
  return or_fail(ledger_.files().file.read([&](const read_transaction& tx) {
    auto header = find_checkpoint_record<checkpoint_header>(
        tx, checkpoint_key(height, checkpoint_record::header));
    if (!header) fail(errc::not_found, "no checkpoint has height " + std::to_string(height));
    return std::move(*header);
  }));
}

/// Reads up to `chunk_rows` rows of one table, in as many short transactions as that takes.
/// Tables that had no keys at `height` are skipped.
checkpoint_rows checkpoint_store::read_rows(block_height height, chunk_start& next) const {
  checkpoint_rows found;
  struct step {
    std::string table; ///< empty: there are no more
    std::vector<checkpoint_row> rows;
    std::optional<bytes> next_key;
  };
  const auto read_step = [&](const read_transaction& tx) {
    cursor at(tx, tables);
    if (!at.seek(as_bytes(next.table))) return step();
    step page{table_name_of(at.key()), {}, {}};
    past_reader past(tx, page.table, height);
    std::size_t read_bytes = 0;
    const auto from = page.table == next.table ? bytes_view(next.key) : bytes_view();
    walk_rows_since(tx, page.table, height, {from}, [&](bytes_view key, const stored_row& now) {
      // A step reads at least one row, so that it always advances.
      if (found.rows.size() + page.rows.size() == chunk_rows
          || (read_bytes > 0 && past.exceeds(read_bytes, step_bytes))) {
        page.next_key = to_bytes(key);
        return false;
      }
      auto then = past.row_or_digest(key, now);
      read_bytes += key.size() + (then.row ? then.row->size() : bytes_of_step);
      // A key that was first used after the checkpoint is left out. A deleted row is included,
      // because the next change of its key links to its last one.
      if (then.last.height != 0) page.rows.push_back(std::move(then));
      return true;
    });
    return page;
  };
  while (found.rows.size() < chunk_rows) {
    auto page = or_fail(archive_read(ledger_.files().old).run(ledger_.files().file, read_step));
    if (page.table.empty()) {
      next = {operations_part};
      break;
    }
    found.table = page.table;
    std::ranges::move(page.rows, std::back_inserter(found.rows));
    // At the end of a table, we continue with the smallest name after it.
    next.table = page.next_key ? page.table : page.table + '\0';
    next.key = page.next_key.value_or(bytes());
    // A chunk has rows of only one table, so it ends with that table.
    if (!page.next_key && !found.rows.empty()) break;
  }
  return found;
}

/// Reads the ids that were in use at the checkpoint. An id can have been used again since then
/// (S42.1), so its record lists several receipts, and we take the newest one up to that height.
checkpoint_operations checkpoint_store::read_operations(const checkpoint_header& header,
                                                        chunk_start& next) const {
  checkpoint_operations found;
  std::optional rest = next.key;
  const auto add = [&](bytes_view key, bytes_view value) {
    if (found.receipts.size() == chunk_operations) return false;
    field_reader in{value};
    auto place = take_place(in);
    while (in.ok && place.height > header.block->content.height)
      place = take_place(in);
    if (in.ok && place.height > header.id_horizon)
      found.receipts.emplace_back(to_bytes(key), place);
    return true;
  };
  while (rest && found.receipts.size() < chunk_operations)
    or_fail(ledger_.files().file.read(
        [&](const read_transaction& tx) { visit_step(tx, operations, rest, add); }));
  next =
      rest ? chunk_start{.part = operations_part, .key = *rest} : chunk_start{authors_part, 1};
  return found;
}

checkpoint_authors checkpoint_store::read_block_authors(block_height height,
                                                        chunk_start& next) const {
  return or_fail(ledger_.files().file.read([&](const read_transaction& tx) {
    checkpoint_authors found{next.number, {}};
    for (std::size_t size_bytes = 0; next.number <= height && size_bytes < chunk_author_bytes;
         ++next.number) {
      auto content = read_authors(tx, next.number);
      if (!content) fail_damaged(block_kind, height_key(next.number), "it lacks its authors");
      size_bytes += found.blocks.emplace_back(std::move(*content)).size();
    }
    if (next.number > height) next = {end_of_parts};
    return found;
  }));
}

/// Parts without records are left out. Otherwise a table or an id that was added after the
/// checkpoint could add an empty chunk, and change the digest.
std::optional<checkpoint_part> checkpoint_store::read_part(block_height height,
                                                           chunk_start& next) const {
  if (next.part == handovers_part) {
    auto ended = or_fail(ledger_.files().file.read([&](const read_transaction& tx) {
      cursor at(tx, epochs);
      if (!at.seek(height_key(next.number))) return std::optional<handover>();
      return std::optional(decode_record<handover>(
          handover_kind, at.key(), open_record(handover_kind, at.key(), at.value())));
    }));
    if (ended && ended->height() < height) {
      next.number = ended->height() + 1;
      return std::move(*ended);
    }
    // The header follows the last handover. No chunk begins at `header_part`, because we only
    // learn here that no handover is left.
    next = {batches_part};
    return header_of(height);
  }
  if (next.part == batches_part) {
    std::set<lane_tip> deferred;
    for (const auto& node : header_of(height).usage)
      for (const auto& each : node.backlog)
        deferred.insert(each.tip);
    if (next.number < deferred.size()) {
      const auto tip = *std::next(deferred.begin(), std::int64_t(next.number));
      ++next.number;
      return or_fail(batches_.get(tip));
    }
    next = {rows_part};
  }
  if (next.part == rows_part)
    if (auto found = read_rows(height, next); !found.rows.empty()) return found;
  if (next.part == operations_part)
    if (auto found = read_operations(header_of(height), next); !found.receipts.empty())
      return found;
  if (next.part == authors_part) return read_block_authors(height, next);
  return std::nullopt;
}

result<checkpoint_chunk> checkpoint_store::chunk(block_height height,
                                                 std::uint64_t number) const {
  return environment::guarded([&] {
    auto record = or_fail(ledger_.files().file.read([&](const read_transaction& tx) {
      return tx.get(checkpoints, checkpoint_key(height, checkpoint_record::digest))
                 ? find_checkpoint_record<chunk_record>(
                     tx, checkpoint_key(height, checkpoint_record::chunk, number))
                 : std::nullopt;
    }));
    auto part = record ? read_part(height, record->start) : std::nullopt;
    if (!part) fail(errc::not_found, "there is no such chunk of a checkpoint");
    return checkpoint_chunk{std::move(*part), record->rest};
  });
}

// --- hashing

/// A checkpoint has the authors of all its blocks. Archived blocks have their record in
/// `authors` already. This writes the next ones for blocks that are still live.
void checkpoint_store::add_authors(block_height height) {
  std::vector<std::pair<block_height, bytes>> added;
  auto next = hashing_.next_authors;
  or_fail(ledger_.files().file.read([&](const read_transaction& tx) {
    cursor at(tx, blocks);
    for (std::size_t read_bytes = 0; read_bytes < step_bytes && next <= height; ++next) {
      // The seek skips the blocks that are no longer live.
      if (!at.seek(height_key(next))) fail_damaged(block_kind, height_key(next), "no block");
      next = field_reader{at.key()}.integer<block_height>();
      read_bytes += bytes_of_step;
      if (next > height || tx.get(authors, height_key(next))) continue;
      const execution_view packed(next, block_record_at(tx, next, block_part::execution));
      read_bytes += packed.encoded_bytes();
      added.emplace_back(next, authors_of(decode_record<execution>(
                                   execution_kind, height_key(next), packed.encoded())));
    }
  }));
  if (!added.empty())
    or_fail(ledger_.files().file.write([&](write_transaction& tx) {
      for (const auto& [block, content] : added)
        put_authors(tx, block, content);
    }));
  hashing_.next_authors = next;
}

void checkpoint_store::add_chunks(block_height height) {
  std::vector<chunk_record> added;
  auto next = hashing_.next;
  while (added.size() < step_chunks && next.part != end_of_parts) {
    auto start = next;
    if (const auto part = read_part(height, next))
      added.push_back({std::move(start), part_digest(*part), {}});
  }
  or_fail(ledger_.files().file.write([&](write_transaction& tx) {
    for (std::size_t i = 0; i < added.size(); ++i)
      put_checkpoint_record(
          tx, checkpoint_key(height, checkpoint_record::chunk, hashing_.chunks + i), added[i]);
  }));
  hashing_.next = std::move(next);
  hashing_.chunks += added.size();
  hashing_.unlinked = hashing_.chunks;
}

/// The digest of a chunk covers that of the next one, so that a joining node can verify each
/// chunk as it arrives (S39.3). So we compute them from the last chunk to the first.
void checkpoint_store::link_chunks(block_height height) {
  const auto end = hashing_.unlinked - std::min<std::uint64_t>(hashing_.unlinked, step_records);
  digest rest;
  or_fail(ledger_.files().file.write([&](write_transaction& tx) {
    // The write runs again if the map was full, so `hashing_` changes only after it.
    rest = hashing_.rest;
    for (auto number = hashing_.unlinked; number-- > end;) {
      const auto key = checkpoint_key(height, checkpoint_record::chunk, number);
      auto record = find_checkpoint_record<chunk_record>(tx, key).value();
      record.rest = rest;
      rest = chunks_digest(record.part, record.rest);
      put_checkpoint_record(tx, key, record);
    }
    if (end == 0)
      put_checkpoint_record(tx, checkpoint_key(height, checkpoint_record::digest),
                            checkpoint_id{height, rest, hashing_.chunks});
  }));
  hashing_.rest = rest;
  hashing_.unlinked = end;
}

result<bool> checkpoint_store::hash_next(block_height height) {
  if (hashing_.height != height) hashing_ = {.height = height, .next_authors = 1};
  return environment::guarded([&] {
    if (hashing_.next_authors <= height) {
      add_authors(height);
    } else if (hashing_.next.part != end_of_parts) {
      add_chunks(height);
    } else {
      link_chunks(height);
      if (hashing_.unlinked == 0) hashing_.height = 0;
    }
    return hashing_.height == 0;
  });
}

// --- pruning

/// This and the next two functions each do one short step, and return true if nothing is left.
bool checkpoint_store::prune_checkpoints(block_height oldest) {
  const auto is_old = [&](cursor& at) {
    return at.seek({}) && field_reader{at.key()}.integer<block_height>() < oldest;
  };
  const bool has_old_records =
      or_fail(ledger_.files().file.read([&](const read_transaction& tx) {
        cursor at(tx, checkpoints);
        return is_old(at);
      }));
  if (!has_old_records) return true;
  or_fail(ledger_.files().file.write([&](write_transaction& tx) {
    cursor at(tx, checkpoints);
    for (std::size_t i = 0; i < step_records && is_old(at); ++i)
      at.erase();
  }));
  return false;
}

bool checkpoint_store::prune_operations(block_height horizon) {
  auto& next = pruning_.next_operation;
  if (!next || horizon == 0) return true;
  // A record begins with the height of its newest receipt.
  const auto is_old = [&](bytes_view value) { return field_reader{value}.varint() <= horizon; };
  std::vector<bytes> old;
  or_fail(ledger_.files().file.read([&](const read_transaction& tx) {
    visit_step(tx, operations, next, [&](bytes_view key, bytes_view value) {
      if (is_old(value)) old.push_back(to_bytes(key));
      return true;
    });
  }));
  if (old.empty()) return false;
  or_fail(ledger_.files().file.write([&](write_transaction& tx) {
    cursor at(tx, operations);
    for (const auto& key : old)
      if (at.find(key) && is_old(at.value())) at.erase(); // unless it was reused meanwhile
  }));
  return false;
}

/// Removes the transient ranges that have retired up to `through`. Without them, a read at an
/// earlier height would silently lack rows. So their table notes the height, and such reads
/// fail.
bool checkpoint_store::prune_retired(block_height through) {
  auto& next = pruning_.next_retired;
  if (!next) return true;
  std::vector<bytes> old;
  std::map<std::uint16_t, block_height> forgotten; // by table
  or_fail(ledger_.files().file.read([&](const read_transaction& tx) {
    // A live execution can lack the first values of a row that has retired since, and finds
    // them through the range. So we keep all ranges from the oldest live block on.
    if (cursor live(tx, blocks); live.seek({}))
      through = std::min(through, field_reader{live.key()}.integer<block_height>() - 1);
    visit_step(tx, retired, next, [&](bytes_view key, bytes_view value) {
      const auto range = to_retired_range(key, value);
      if (!range.is_transient || range.first.height > through) return true;
      old.push_back(to_bytes(key));
      auto& height = forgotten[field_reader{key}.integer<std::uint16_t>()];
      height = std::max(height, range.first.height);
      return true;
    });
  }));
  if (old.empty()) return false;
  or_fail(ledger_.files().file.write([&](write_transaction& tx) {
    for (const auto& key : old)
      tx.erase(retired, key);
    cursor at(tx, tables);
    for (bool more = at.seek({}); more; more = at.next()) {
      const auto name = to_bytes(at.key());
      auto record = to_table(name, at.value());
      const auto height = forgotten.find(record.number);
      if (height == forgotten.end() || height->second <= record.forgotten_height) continue;
      record.forgotten_height = height->second;
      at.put(name, to_value(name, record));
    }
  }));
  return false;
}

result<bool> checkpoint_store::prune_next(block_height oldest) {
  if (pruning_.oldest != oldest) pruning_ = {oldest, bytes(), bytes()};
  return environment::guarded([&] {
    return prune_checkpoints(oldest) && prune_operations(header_of(oldest).id_horizon)
           && prune_retired(oldest);
  });
}

} // namespace tallymesh::storage
