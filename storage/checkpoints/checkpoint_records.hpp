// The records of the ledger's database `checkpoints` (README.md). Internal to this folder; any
// thread.
#pragma once

#include "messages/history/history.hpp"
#include "storage/ledger/ledger_records.hpp"

namespace tallymesh::storage::ledger_records {

enum class checkpoint_record : std::uint8_t { header, digest, chunk, progress };
inline constexpr record_kind checkpoint_kind{"ledger", "checkpoint", hex_name};

inline bytes checkpoint_key(block_height height, checkpoint_record kind,
                            std::uint64_t chunk_number = 0) {
  auto key = height_key(height);
  key.push_back(static_cast<std::uint8_t>(kind));
  if (kind == checkpoint_record::chunk) put_integer(key, chunk_number);
  return key;
}

template <class T>
void put_checkpoint_record(write_transaction& tx, const bytes& key, const T& content) {
  tx.put(checkpoints, key, checksummed_record(checkpoint_kind, key, encode(content)));
}

template <class T>
std::optional<T> find_checkpoint_record(const transaction& tx, const bytes& key) {
  const auto value = tx.get(checkpoints, key);
  if (!value) return std::nullopt;
  return decode_record<T>(checkpoint_kind, key, open_record(checkpoint_kind, key, *value));
}

} // namespace tallymesh::storage::ledger_records
