// Who has made the changes of a block. Rights and migrations need this for present rows, so it
// stays in the ledger when the block is archived (README.md, "Authors").
#include "storage/ledger/ledger_records.hpp"

#include <algorithm>

namespace tallymesh::storage {

using namespace ledger_records;

namespace {

constexpr record_kind authors_kind{"ledger", "authors", height_name};
constexpr std::size_t authors_piece_bytes = 128 * 1024;

} // namespace

namespace ledger_records {

std::optional<bytes> read_authors(const transaction& tx, block_height height) {
  const auto key = height_key(height);
  const auto value = tx.get(authors, key);
  if (!value) return std::nullopt;
  const compressed_view content(authors_kind, key, *value);
  return content.read(0, content.size());
}

void put_authors(write_transaction& tx, block_height height, bytes_view content) {
  const auto key = height_key(height);
  bytes value;
  put_compressed(value, authors_kind, key, content, authors_piece_bytes);
  tx.put(authors, key, value);
}

std::int64_t time_at(const transaction& tx, block_height height) {
  if (const auto content = read_authors(tx, height))
    return static_cast<std::int64_t>(field_reader{*content}.varint());
  return execution_view(height, block_record_at(tx, height, block_part::execution)).time_ms();
}

authorship author_run::at(std::uint32_t index) const {
  auto found = first_values;
  found.place.index += index - first_index;
  return found;
}

/// The content of a block's record in `authors`: its time, and an `author_run` wherever a
/// change does not continue the previous one.
bytes authors_of(const execution& whole) {
  bytes content;
  put_varint(content, static_cast<std::uint64_t>(whole.time_ms));
  std::optional<author_run> run;
  for (std::uint32_t i = 0; i < whole.changes.size(); ++i) {
    const auto& each = whole.changes[i];
    const auto origin =
        std::ranges::lower_bound(whole.receipts, each.position, {}, &receipt::position);
    TALLYMESH_INVARIANT(origin != whole.receipts.end());
    const auto values =
        each.migration ? each.migration->values : authorship{origin->author, {whole.height, i}};
    if (run && run->first_values.author == values.author && run->at(i).place == values.place)
      continue;
    run = {i, values};
    for (const auto number : std::initializer_list<std::uint64_t>{
             i, whole.height - values.place.height, values.place.index, values.author.home,
             values.author.name.size()})
      put_varint(content, number);
    put_bytes(content, as_bytes(values.author.name));
  }
  return content;
}

authorship_reader::known_block authorship_reader::load(block_height height) const {
  known_block block;
  const auto content = read_authors(tx_, height);
  if (!content) {
    block.live.emplace(height, block_record_at(tx_, height, block_part::execution));
    return block;
  }
  field_reader in{*content};
  in.varint(); // skips the time of the block
  while (in.ok && !in.rest.empty()) {
    auto& [first_index, values] = block.runs.emplace_back();
    first_index = static_cast<std::uint32_t>(in.varint());
    values.place.height = height - in.varint();
    values.place.index = static_cast<std::uint32_t>(in.varint());
    values.author.home = static_cast<node_index>(in.varint());
    values.author.name = as_text(in.take(in.varint()));
  }
  if (!in.ok || block.runs.empty() || block.runs.front().first_index != 0)
    fail_damaged(authors_kind, height_key(height), "it lacks a change");
  return block;
}

authorship authorship_reader::read(change_place place) {
  constexpr std::size_t max_blocks = 16;
  auto block = blocks_.find(place.height);
  if (block == blocks_.end()) {
    if (blocks_.size() == max_blocks) blocks_.clear();
    block = blocks_.emplace(place.height, load(place.height)).first;
  }
  auto& [live, last, archived] = block->second;
  // The change belongs to the last run that does not begin after it. There is one, because
  // `load` has checked that the first run begins at index 0.
  if (!live)
    return std::prev(
               std::ranges::upper_bound(archived, place.index, {}, &author_run::first_index))
        ->at(place.index);
  const auto found = live->change_at(place.index); // erasures keep the author
  if (found.migration) return found.migration->values;
  if (!last || last->position != found.position) last = live->receipt_of(found.position);
  return {last->author, place};
}

} // namespace ledger_records

result<authorship> receipt_store::authorship_of(change_place place) const {
  return env_->read(
      [&](const read_transaction& tx) { return authorship_reader(tx).read(place); });
}

result<std::int64_t> block_store::time_of(block_height height) const {
  return env_->read([&](const read_transaction& tx) { return time_at(tx, height); });
}

} // namespace tallymesh::storage
