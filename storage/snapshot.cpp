#include "storage/snapshot.hpp"

#include "storage/archive/archive.hpp"
#include "storage/batch_store.hpp"
#include "storage/ledger/ledger.hpp"
#include "storage/lmdb/journal.hpp"
#include "storage/lmdb/store_dump.hpp"

#include <fstream>
#include <sstream>
#include <sys/file.h>

namespace tallymesh::storage {

namespace {

namespace fs = std::filesystem;

constexpr const char *ledger_dump = "ledger.dump", *batches_dump = "batches.dump";

/// Offers a dump as a stream. A stream does not pass exceptions on, so after an error it just
/// ends, and the caller must check `last_part`.
class dump_buffer : public std::streambuf {
public:
  explicit dump_buffer(store_dump& dump) : dump_(dump) {}
  const result<bytes>& last_part() const { return part_; }

private:
  int_type underflow() override {
    while (part_ && !dump_.is_done()) {
      part_ = environment::guarded([&] { return dump_.next(); });
      if (!part_ || part_->empty()) continue;
      auto* begin = reinterpret_cast<char*>(part_->data());
      setg(begin, begin, begin + part_->size());
      return traits_type::to_int_type(*begin);
    }
    setg(nullptr, nullptr, nullptr);
    return traits_type::eof();
  }

  store_dump& dump_;
  result<bytes> part_ = bytes();
};

void pass_dump(store_dump& dump, const char* name, const snapshot_reader& read) {
  dump_buffer buffer(dump);
  std::istream content(&buffer);
  or_fail(read(name, content));
  if (!buffer.last_part()) throw failure{buffer.last_part().error()};
  TALLYMESH_INVARIANT(dump.is_done());
}

/// Empty before the first batch.
std::string read_journal(const fs::path& file) {
  const auto read = [&] {
    if (!fs::exists(file) || fs::is_empty(file)) return std::string();
    std::string all(journal::max_entries * journal::page_bytes, '\0');
    if (!std::ifstream(file, std::ios::binary).read(all.data(), std::ssize(all)))
      fail(errc::storage, "cannot read " + file.string() + "; start the backup again");
    return all;
  };
  // The node may be writing an entry, and we could see a part of it. So we read until two reads
  // are equal.
  auto content = read();
  for (auto again = read(); again != content; again = read())
    content = again;
  return content;
}

block_height pass_ledger(const fs::path& directory, const snapshot_reader& read,
                         std::vector<segment>& catalogue) {
  const data_file_lock no_rebuild(directory, LOCK_SH);
  store_dump dump(directory);
  pass_dump(dump, ledger_dump, read);
  dump.walk("ledger", "segments", [&](bytes_view key, bytes_view value) {
    catalogue.push_back(to_segment(key, value));
  });
  const auto last_block = dump.last_key("ledger", "blocks");
  // The keys of `blocks` begin with the height. An empty ledger has no key, which reads as 0.
  return field_reader{last_block}.integer<block_height>();
}

/// Batches move from the journal to data.mdb, so the journal is copied first. In the other
/// order, a batch that moves in between would be in neither copy.
void pass_batches(const fs::path& directory, const snapshot_reader& read) {
  const data_file_lock no_rebuild(directory, LOCK_SH);
  std::istringstream entries(read_journal(directory / "journal"));
  or_fail(read("batches/journal", entries));
  store_dump dump(directory);
  pass_dump(dump, batches_dump, read);
}

void pass_segment(archive& source, const segment& entry, const snapshot_reader& read) {
  auto object = environment::guarded([&] {
    const auto stored = source.download(entry);
    decrypt_segment(entry, stored); // a backup must not look complete if it is damaged
    return std::string(as_text(stored));
  });
  if (!object)
    fail(object.error().code, object.error().context + "; --without-archive backs up the rest");
  std::istringstream content(std::move(*object));
  or_fail(read(fs::path("archive") / entry.name, content));
}

} // namespace

result<block_height> take_snapshot(const fs::path& from, const snapshot_reader& read,
                                   const std::optional<objects::location>& archive_at) {
  return environment::guarded([&] {
    archive old(from / "ledger", archive_at.value_or(objects::location()));
    const auto no_moves = old.lock(LOCK_SH);
    std::vector<segment> catalogue;
    const auto height = pass_ledger(from / "ledger", read, catalogue);
    pass_batches(from / "batches", read);
    if (!archive_at) return height;
    for (const auto& entry : catalogue)
      if (!entry.is_given_up()) pass_segment(old, entry, read);
    return height;
  });
}

bool is_dump(const fs::path& name) { return name == ledger_dump || name == batches_dump; }

result<void> load_dump(const fs::path& to, const fs::path& name, const digest& chain,
                       const snapshot_source& source) {
  TALLYMESH_INVARIANT(is_dump(name));
  environment::description about;
  about.store = name == ledger_dump ? "ledger" : "batch_store";
  about.chain = chain;
  store_loader loader(to / name.stem(), std::move(about));
  const auto add = [&](bytes_view piece) {
    return environment::guarded([&] { loader.add(piece); });
  };
  TALLYMESH_CHECK(source(add));
  return environment::guarded([&] { loader.finish(); });
}

result<block_height> check_snapshot(const fs::path& directory, const signing_domain& domain) {
  TALLYMESH_CHECK(environment::guarded([&] {
    const auto file = directory / "batches/journal"; // empty if copied before the first batch
    if (fs::exists(file) && fs::is_empty(file)) journal("batch_store", file).create();
  }));
  TALLYMESH_TRY(auto chain, ledger::open(directory / "ledger", domain));
  TALLYMESH_TRY(auto store, batch_store::open(directory / "batches", domain, chain.get()));
  TALLYMESH_TRY(const auto head, chain->head());
  // We do not need the headers. The call moves the journal into data.mdb, and fails if a batch
  // above the cut cannot be read.
  TALLYMESH_CHECK(store->headers_after(head.full_cut));
  for (const auto& tip : head.full_cut) {
    TALLYMESH_TRY(const bool found, store->contains(tip));
    // A lane without any batch has the number 0 in the cut.
    if (tip.seq > 0 && !found)
      return make_error(errc::damaged, directory.string() + ": batch " + std::to_string(tip.seq)
                                           + " of lane " + std::to_string(tip.lane)
                                           + " is in the ledger, but not in the batch store");
  }
  return head.height;
}

} // namespace tallymesh::storage
