#include "storage/archive/archive.hpp"

#include "storage/ledger/ledger.hpp"

#include <algorithm>
#include <fcntl.h>
#include <sys/file.h>

namespace tallymesh::storage {

namespace {

constexpr std::size_t max_cache_bytes = 32 << 20, max_cached_chunks = 256;
constexpr std::size_t max_page_chunk_bytes = 16 << 20, max_page_chunks = 32;
/// The archiver ends an outage as soon as it reaches `remote` again. This limit is for the case
/// that the archiver is switched off.
constexpr std::chrono::seconds max_outage{60};
constexpr const char* archived_reason = "archived";
constexpr const char* given_up_reason = "given_up";

thread_local auto allowed_access = archive_access::none;

[[noreturn]] void fail_to_read(const segment& entry, const std::string& why,
                               error_tag tag = error_tag::none) {
  throw failure{{errc::unavailable,
                 "heights " + std::to_string(entry.first) + " to " + std::to_string(entry.last)
                     + " are in this node's archive, " + why + "; use another node",
                 archived_reason, tag}};
}

[[noreturn]] void fail_to_wait(const segment& entry) {
  fail_to_read(entry, "for which this request cannot wait", error_tag::would_wait);
}

[[noreturn]] void fail_lacking(block_height last, bool is_gap) {
  const auto height = std::to_string(last);
  throw lacking_block{{{errc::unavailable,
                        is_gap ? "this node has joined at height " + height
                                     + ", and is still fetching the history before it; use "
                                       "another node, or wait"
                               : "the voters have given up the history up to height " + height
                                     + "; read only later blocks",
                        is_gap ? archived_reason : given_up_reason}}};
}

} // namespace

void fail_archived(std::string why) {
  throw failure{{errc::unavailable, std::move(why), archived_reason}};
}

void allow_archive_reads(archive_access allowed) { allowed_access = allowed; }
bool is_archived(const error& failed) {
  return failed.reason == archived_reason || failed.reason == given_up_reason;
}

bool would_wait(const error& failed) { return failed.tag == error_tag::would_wait; }

archive::archive(const std::filesystem::path& ledger_directory, objects::location elsewhere)
    : directory(absolute(ledger_directory).parent_path() / "archive"),
      location(std::move(elsewhere)), local(or_fail(objects::open_object_store({directory}))),
      remote(location.url.empty() ? nullptr : or_fail(objects::open_object_store(location))),
      lock_file_(ledger_directory / "archive.lock") {}

bytes archive::read_part(const segment& entry, std::uint64_t offset, std::uint64_t size) {
  if (!entry.has_object()) fail_lacking(entry.last, entry.is_gap());
  // Even with a `remote`, a segment can still be in the data directory, until the archiver has
  // moved it (`archiver::move_local`).
  auto part = local->get_range(entry.name, offset, size);
  if (!part && part.error().code == errc::not_found && remote) {
    if (const auto cause = outage()) throw failure{*cause};
    part = remote->get_range(entry.name, offset, size);
    if (!part && part.error().code == errc::unavailable) set_outage(part.error());
  }
  if (!part && part.error().code == errc::not_found)
    fail(errc::damaged, "the segment " + entry.name + " is missing");
  return or_fail(std::move(part));
}

bytes archive::download(const segment& entry) {
  return read_part(entry, 0, entry.size_bytes());
}

result<chunk_ptr> archive::load(const segment& entry, std::size_t number) {
  return environment::guarded([&] {
    const auto& chunk = entry.chunks[number];
    auto records = std::make_shared<const segment_records>(
        decrypt_chunk(entry, number, read_part(entry, chunk.offset, chunk.size_bytes)));
    const std::lock_guard lock(mutex_);
    cache_bytes_ += chunk.size_bytes;
    while (!cache_.empty()
           && (cache_bytes_ > max_cache_bytes || cache_.size() >= max_cached_chunks)) {
      cache_bytes_ -= cache_.back().size_bytes;
      cache_.pop_back();
    }
    cache_.push_front({{entry.name, number}, records, chunk.size_bytes});
    return records;
  });
}

chunk_ptr archive::cached(const chunk_id& id) {
  const std::lock_guard lock(mutex_);
  const auto at = std::ranges::find(cache_, id, &cached_chunk::id);
  if (at == cache_.end()) return nullptr;
  cache_.splice(cache_.begin(), cache_, at);
  return at->records;
}

void archive::clear_cache() {
  const std::lock_guard lock(mutex_);
  cache_.clear();
  cache_bytes_ = 0;
}

std::optional<error> archive::outage() {
  const std::lock_guard lock(mutex_);
  return std::chrono::steady_clock::now() < outage_until_ ? outage_ : std::nullopt;
}

void archive::set_outage(std::optional<error> cause) {
  const std::lock_guard lock(mutex_);
  outage_ = std::move(cause);
  outage_until_ = std::chrono::steady_clock::now() + max_outage;
}

void archive::suspect(block_height last) {
  const std::lock_guard lock(mutex_);
  suspects_.insert(last);
}

std::set<block_height> archive::take_suspects() {
  const std::lock_guard lock(mutex_);
  return std::exchange(suspects_, {});
}

file_descriptor archive::lock(int operation) const {
  file_descriptor file(::open(lock_file_.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600));
  if (file && ::flock(file.get(), operation) == 0) return file;
  if (file && errno == EWOULDBLOCK) return {};
  fail(errc::storage, "cannot lock " + lock_file_.string() + ": " + text_for(errno));
}

// --- archive_read

std::optional<bytes_view> archive_read::find(const transaction& tx, const segment& entry,
                                             const bytes& key) {
  if (!entry.has_object()) fail_lacking(entry.last, entry.is_gap());
  if (tx.archived == nullptr || allowed_access == archive_access::none) fail_to_wait(entry);
  const auto& records = tx.archived->chunk(entry, entry.chunk_of(key));
  const auto at = records.find(key);
  return at == records.end() ? std::nullopt : std::optional<bytes_view>(at->second);
}

void archive_read::require_no_gap(const transaction& tx, block_height height) {
  if (const auto last = last_incomplete(tx); last >= height)
    fail_lacking(last, last == last_of_gap(tx));
}

bool archive_read::is_full(const transaction& tx) {
  return tx.archived != nullptr
         && (tx.archived->used_bytes_ > max_page_chunk_bytes
             || tx.archived->used_.size() > max_page_chunks);
}

const segment_records& archive_read::chunk(const segment& entry, std::size_t number) {
  const chunk_id id{entry.name, number};
  auto at = chunks_.find(id);
  if (at == chunks_.end()) {
    const auto cached = archive_.cached(id);
    if (!cached) {
      if (archive_.remote && allowed_access != archive_access::all) fail_to_wait(entry);
      // No caller sees the following error. It only ends the transaction, and `run` then loads
      // the chunk and tries again.
      missing_ = {entry, number};
      fail_to_read(entry, "which is being read");
    }
    at = chunks_.emplace(id, cached).first;
  }
  // A failed load is reported only here, in the next attempt. An erasure may have replaced the
  // segment during the load and removed its object; the new snapshot then names another chunk,
  // and we never get here. The cause is left out, because it would tell clients where the
  // archive is.
  if (!at->second) {
    archive_.suspect(entry.last);
    fail_to_read(entry, at->second.error().code == errc::damaged
                            ? "where they are damaged or missing"
                            : "which cannot be read now");
  }
  if (used_.insert(id).second) used_bytes_ += entry.chunks[number].size_bytes;
  return **at->second;
}

bool archive_read::load_missing() {
  if (!missing_) return false;
  const auto& [entry, number] = *missing_;
  chunks_.emplace(chunk_id{entry.name, number}, archive_.load(entry, number));
  missing_.reset();
  used_.clear();
  used_bytes_ = 0;
  return true;
}

} // namespace tallymesh::storage
