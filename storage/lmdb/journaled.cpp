#include "storage/lmdb/journaled.hpp"

namespace tallymesh::storage {

namespace {

constexpr std::string_view generation_key = "generation";
constexpr record_kind generation_kind{"journal", "generation", hex_name};

/// 0 if there is no journal yet.
std::uint64_t read_generation(const transaction& tx) {
  const auto key = as_bytes(generation_key);
  const auto value = tx.get(journaled::generations, key);
  return value
             ? field_reader{open_record(generation_kind, key, *value)}.integer<std::uint64_t>()
             : 0;
}

} // namespace

std::optional<bytes_view> journaled::snapshot::get(const bytes& key) const {
  // A commit clears `newest` only after its transaction, which may have replaced a record. In
  // between, both have the key, and LMDB has the newer value.
  if (const auto value = committed.get(records, key)) return value;
  const auto at = newest.find(key);
  return at == newest.end() ? std::nullopt : std::optional<bytes_view>(at->second);
}

void journaled::load() const {
  if (const std::shared_lock lock(mutex_); newest_) return;
  const std::lock_guard lock(mutex_);
  if (newest_) return;
  record_map found;
  if (const auto generation = read_generation(read_transaction(env_)); generation > 0)
    for (const auto& entry : file_.read(generation)) {
      field_reader in{entry};
      const auto format = in.integer<std::uint16_t>();
      while (!in.rest.empty()) {
        const auto key = in.take(in.varint()), value = in.take(in.varint());
        if (!in.ok)
          fail(errc::damaged, env_.where() + ": an entry of the journal is too short");
        const auto newer = env_.convert(records, key, value, format, env_.formats().newest());
        found.emplace(env_.convert_key(records, key, format, env_.formats().newest())
                          .value_or(to_bytes(key)),
                      newer ? bytes_view(*newer) : value);
      }
    }
  newest_ = std::move(found);
}

result<void> journaled::add(const record_map& fresh, const change_function& also) {
  // Entries have the format of the file, so that the previous release can still read them.
  const auto append = [&] {
    const auto format = env_.format();
    bytes entry;
    put_integer(entry, static_cast<std::uint16_t>(format));
    for (const auto& [key, value] : fresh) {
      const auto older = env_.convert(records, key, value, env_.formats().newest(), format);
      const auto older_key = env_.convert_key(records, key, env_.formats().newest(), format);
      for (const auto part : {bytes_view(older_key ? *older_key : key),
                              older ? bytes_view(*older) : bytes_view(value)}) {
        put_varint(entry, part.size());
        // A longer part need not be copied whole, because the journal refuses the entry anyway.
        put_bytes(entry, part.first(std::min(part.size(), journal::page_bytes)));
      }
    }
    return file_.append(entry);
  };
  TALLYMESH_TRY(const bool fits, environment::guarded(append));
  if (!fits)
    return commit([&](write_transaction& tx) {
      for (const auto& [key, value] : fresh)
        tx.put(records, key, value);
      if (also) also(tx);
    });
  const std::lock_guard lock(mutex_);
  newest_->insert(fresh.begin(), fresh.end());
  return {};
}

result<void> journaled::commit(const change_function& also) {
  TALLYMESH_CHECK(environment::guarded([&] { load(); }));
  // A generation that we have begun and not written to can stay. In all other cases, and so
  // after each start, we need a new one. An earlier process may have left half an entry, whose
  // sectors would mix with those of our next entry if both had the same generation.
  const bool renew = !file_.is_unused();
  std::uint64_t generation = 0;
  file_.end(); // after an error it is unknown which generation is on disk
  TALLYMESH_CHECK(env_.write([&](write_transaction& tx) {
    for (const auto& [key, value] : *newest_)
      tx.put(records, key, value);
    if (also) also(tx);
    generation = read_generation(tx);
    if (!renew) return;
    ++generation;
    // The file must be on disk before the first generation is, because `load` takes a missing
    // file for damage from then on.
    if (generation == 1) file_.create();
    const auto key = as_bytes(generation_key);
    tx.put(generations, key, checksummed_record(generation_kind, key, height_key(generation)));
  }));
  const std::lock_guard lock(mutex_);
  newest_->clear();
  file_.begin(generation);
  return {};
}

result<void> journaled::wipe() {
  TALLYMESH_CHECK(commit());
  return environment::guarded([&] { file_.create(); });
}

} // namespace tallymesh::storage
