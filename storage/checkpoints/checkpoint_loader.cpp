#include "storage/checkpoints/checkpoint_loader.hpp"

#include "messages/base/overload.hpp"
#include "messages/encoding/encoding_archive.hpp"
#include "storage/archive/archive.hpp"
#include "storage/checkpoints/checkpoint_records.hpp"

#include <bit>

namespace tallymesh::storage {

using namespace ledger_records;

namespace {

/// In the data directory. The second one replaces the first when it is complete.
constexpr const char *joining_name = "joining", *joined_name = "joined";

bytes progress_key() { return checkpoint_key(0, checkpoint_record::progress); }

/// Makes the checkpoint's block the head of the ledger, and enters all heights up to it as the
/// gap.
void load_header(write_transaction& tx, const checkpoint_header& header) {
  const auto height = header.block->content.height;
  const auto key = height_key(height);
  auto record = record_of(*header.block);
  record.full_cut = header.full_cut;
  record.execution = header.execution;
  tx.put(blocks, part_key(height, block_part::block),
         checksummed_record(block_kind, key, encode(record)));
  put_log_edge(tx, height, header.log_edge);
  for (const auto& each : header.usage) {
    bytes node;
    put_integer(node, each.node);
    tx.put(usage, node, checksummed_record(usage_kind, node, encode(each)));
  }
  put_segment(tx, {.first = 1, .last = height, .cut = header.full_cut});
  put_erased_through(tx, height); // the state has nothing that was erased until then
  put_checkpoint_record(tx, checkpoint_key(height, checkpoint_record::header), header);
}

void load_rows(write_transaction& tx, const checkpoint_rows& run) {
  auto table = find_table(tx, run.table);
  if (!table) table = new_table(tx);
  cursor at(tx, rows);
  bytes key, content, value;
  for (const auto& each : run.rows) {
    for (auto* buffer : {&key, &content, &value})
      buffer->clear();
    put_row_key(key, table->number, each.key);
    const bool exists = each.row || each.erased;
    put_row(content, {each.last, each.created}, each.row, table->names);
    put_checksummed(value, row_kind, key, content);
    at.append(key, value);
    // S40.4: the peers had only the digest, because a later block has erased the row.
    if (each.erased) tx.put(hidden, key, {});
    if (exists) ++table->records;
  }
  tx.put(tables, as_bytes(run.table), to_value(as_bytes(run.table), *table));
}

void load_part(write_transaction& tx, const checkpoint_part& part) {
  std::visit(
      overload{[&](const handover& ended) {
                 const auto key = height_key(ended.height());
                 tx.put(epochs, key, checksummed_record(handover_kind, key, encode(ended)));
               },
               [&](const checkpoint_header& header) { load_header(tx, header); },
               [](const batch_ptr&) {}, [&](const checkpoint_rows& run) { load_rows(tx, run); },
               [&](const checkpoint_operations& run) {
                 cursor at(tx, operations);
                 for (const auto& [key, receipt] : run.receipts) {
                   bytes value;
                   put_place(value, receipt);
                   at.append(key, value);
                 }
               },
               [&](const checkpoint_authors& run) {
                 for (std::size_t i = 0; i < run.blocks.size(); ++i)
                   put_authors(tx, run.first + i, run.blocks[i]);
               }},
      part);
}

} // namespace

std::optional<checkpoint_id> checkpoint_loader::begun(const std::filesystem::path& data,
                                                      const signing_domain& domain) {
  std::error_code ignored;
  if (!exists(data / joining_name, ignored)) return std::nullopt;
  const auto opened = ledger::open(data / joining_name / "ledger", domain);
  if (!opened) return std::nullopt;
  const auto progress = (*opened)->files().file.read([](const read_transaction& tx) {
    return find_checkpoint_record<join_progress>(tx, progress_key());
  });
  return progress && *progress ? std::optional((*progress)->checkpoint) : std::nullopt;
}

void checkpoint_loader::discard(const std::filesystem::path& data) {
  std::error_code ignored; // a later `open` reports what cannot be removed
  remove_all(data / joining_name, ignored);
  remove_all(data / joined_name, ignored);
}

result<std::unique_ptr<checkpoint_loader>>
checkpoint_loader::open(const std::filesystem::path& data, const signing_domain& domain,
                        const checkpoint_id& checkpoint, mesh_version version) {
  if (begun(data, domain) != checkpoint) discard(data);
  std::unique_ptr<checkpoint_loader> loader(new checkpoint_loader());
  loader->directory_ = data / joining_name;
  TALLYMESH_CHECK(environment::guarded([&] { create_directories(loader->directory_); }));
  TALLYMESH_TRY(loader->batches_,
                batch_store::open(loader->directory_ / "batches", domain, nullptr, version));
  TALLYMESH_TRY(loader->ledger_,
                ledger::open(loader->directory_ / "ledger", domain, {}, version));
  TALLYMESH_TRY(loader->progress_,
                loader->ledger_->files().file.read([&](const read_transaction& tx) {
                  return find_checkpoint_record<join_progress>(tx, progress_key())
                      .value_or(join_progress{checkpoint, 0, checkpoint.state});
                }));
  TALLYMESH_CHECK(environment::guarded([&] {
    sync_directory(loader->directory_);
    sync_directory(data);
  }));
  return loader;
}

result<void> checkpoint_loader::add(std::span<const checkpoint_chunk> chunks) {
  if (chunks.empty()) return {};
  // Deferred batches go to another store, so `load_part` skips them. They are stored before the
  // progress, because a restart would not fetch their chunks again.
  for (const auto& each : chunks)
    if (const auto* deferred = std::get_if<batch_ptr>(&each.part))
      TALLYMESH_CHECK(batches_->put({deferred, 1}));
  const join_progress next{progress_.checkpoint, progress_.chunks + chunks.size(),
                           chunks.back().rest};
  TALLYMESH_CHECK(ledger_->files().file.write([&](write_transaction& tx) {
    for (const auto& each : chunks)
      load_part(tx, each.part);
    put_checkpoint_record(tx, progress_key(), next);
  }));
  progress_ = next;
  return {};
}

result<void> checkpoint_loader::add_entries(std::span<const index_change> entries) {
  return ledger_->files().file.write(
      [&](write_transaction& tx) { put_index_entries(tx, entries); });
}

result<void> checkpoint_loader::finish() {
  TALLYMESH_CHECK(ledger_->sync());
  ledger_.reset();
  batches_.reset();
  return environment::guarded([&] {
    rename(directory_, directory_.parent_path() / joined_name);
    sync_directory(directory_.parent_path());
  });
}

/// The ledger is replaced, but the batch store is only edited. The node may have announced
/// batches above the checkpoint, and peers rely on it to keep them (S15).
result<bool> checkpoint_loader::install(const std::filesystem::path& data,
                                        const signing_domain& domain) {
  return environment::guarded([&] {
    const auto joined = data / joined_name;
    if (!exists(joined)) return false;
    if (exists(joined / "ledger")) {
      const auto loaded = or_fail(ledger::open(joined / "ledger", domain));
      const auto deferred = or_fail(batch_store::open(joined / "batches", domain));
      std::vector<batch_ptr> needed;
      for (const auto& node : or_fail(loaded->blocks.usage()))
        for (const auto& each : node.backlog)
          needed.push_back(or_fail(deferred->get(each.tip)));
      const auto own_batches = or_fail(batch_store::open(data / "batches", domain));
      or_fail(own_batches->replace_through(or_fail(loaded->head()).full_cut, needed));
    }
    // The stores that were opened above are closed again, so the new ledger can move now.
    if (exists(joined / "ledger")) {
      remove_all(data / "ledger");
      rename(joined / "ledger", data / "ledger");
    }
    sync_directory(data);
    sync_directory(joined);
    return true;
  });
}

} // namespace tallymesh::storage
