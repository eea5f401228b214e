// Reads the records that have moved into segments (README.md, "Reading"). Owned by the ledger.
// Internal to storage/; any thread.
//
// A segment can be in a bucket, where a request can take seconds or hang. Suppose that a reader
// waited for it inside a transaction of the ledger. A write that must grow the map would wait
// for that reader, and all new readers for the write: an outage of the bucket would stop the
// node. So `archive_read` loads chunks only between transactions, and only on threads that have
// called `allow_archive_reads`.
#pragma once

#include "messages/base/file_descriptor.hpp"
#include "messages/objects/object_store.hpp"
#include "storage/archive/segment.hpp"

#include <atomic>
#include <list>
#include <set>

namespace tallymesh::storage {

/// The name of a segment, and the number of a chunk.
using chunk_id = std::pair<std::string, std::size_t>;
using chunk_ptr = std::shared_ptr<const segment_records>;

class archive {
public:
  /// Segments are in `archive` beside the ledger, or `elsewhere`, if that has a URL. Touches
  /// neither. Fails with bad_config.
  archive(const std::filesystem::path& ledger_directory, objects::location elsewhere);

  /// The whole object. Fails with damaged, or with the errors of object_store.
  bytes download(const segment& entry);
  /// Reads and decrypts one chunk, and adds it to the cache. Returns the errors of `download`
  /// instead of throwing them.
  result<chunk_ptr> load(const segment& entry, std::size_t number);
  chunk_ptr cached(const chunk_id& id); ///< null if it must be loaded
  void clear_cache();

  /// After a request to `remote` has found it unavailable, reads fail at once, so that each
  /// does not wait for its own timeout. Returns the error of that request; none if there is no
  /// outage.
  std::optional<error> outage();
  void set_outage(std::optional<error> cause);
  /// A read that cannot load a chunk names its segment here, by the last height. The archiver
  /// takes these segments and checks them.
  void suspect(block_height last);
  std::set<block_height> take_suspects();

  /// `flock`: shared during a backup, exclusive while the archiver writes or drops a segment.
  /// The result is empty if `operation` has LOCK_NB, and the other side holds the lock. Fails
  /// with storage.
  file_descriptor lock(int operation) const;

  const std::filesystem::path directory;                      ///< of `local`
  const objects::location location;                           ///< of `remote`
  const std::unique_ptr<objects::object_store> local, remote; ///< `remote` can be null

  std::atomic<bool> is_writing = false; ///< the archiver has a draft; see archiver::is_current
  std::mutex restoring;                 ///< see catalogue_store::lock_for_restoring

private:
  bytes read_part(const segment& entry, std::uint64_t offset, std::uint64_t size);

  struct cached_chunk {
    chunk_id id;
    chunk_ptr records;
    std::size_t size_bytes;
  };
  const std::filesystem::path lock_file_;
  std::mutex mutex_;              // guards all below
  std::list<cached_chunk> cache_; ///< the last used one first
  std::size_t cache_bytes_ = 0;
  std::optional<error> outage_;
  std::chrono::steady_clock::time_point outage_until_;
  std::set<block_height> suspects_;
};

/// One read of the ledger that may need the archive. When `find` lacks a chunk, it notes which,
/// and throws. That ends the transaction. `run` then loads the chunk and begins again, with a
/// new snapshot. The chunks stay in this object, so the next attempt finds them even if the
/// cache has dropped them.
class archive_read {
public:
  explicit archive_read(archive& source) : archive_(source) {}

  /// As environment::read, but `body` can run several times.
  template <class F>
  auto run(const environment& ledger, const F& body) {
    for (;;) {
      auto found = environment::guarded([&] {
        read_transaction tx(ledger);
        tx.archived = this;
        return body(tx);
      });
      if (found || !load_missing()) return found;
    }
  }

  /// Valid until `run` returns. Fails with an error for which is_archived holds.
  static std::optional<bytes_view> find(const transaction& tx, const segment& entry,
                                        const bytes& key);
  /// Fails in the same way unless the history is complete from this height on.
  static void require_no_gap(const transaction& tx, block_height height);
  /// True if a paged read should end its page, because it holds many chunks in memory.
  static bool is_full(const transaction& tx);

private:
  const segment_records& chunk(const segment& entry, std::size_t number);
  bool load_missing();

  archive& archive_;
  std::map<chunk_id, result<chunk_ptr>> chunks_;
  // Of the current attempt.
  std::optional<std::pair<segment, std::size_t>> missing_;
  std::set<chunk_id> used_;
  std::size_t used_bytes_ = 0;
};

/// Fails with an error for which is_archived holds.
[[noreturn]] void fail_archived(std::string why);

/// Such an error, for a block that is in the gap or was given up.
struct lacking_block : failure {};

/// Calls `read`. Returns false instead of failing if it needs a block that the node lacks.
bool unless_lacking(const auto& read) {
  try {
    read();
    return true;
  } catch (const lacking_block&) {
    return false;
  }
}

/// Set during ledger::with_view, in which no second transaction of the ledger may begin.
inline thread_local bool is_in_ledger_view = false;

/// Throws the error, as the internal functions of storage/ do.
template <class T>
T or_fail(result<T> outcome) {
  if (!outcome) throw failure{outcome.error()};
  if constexpr (!std::is_void_v<T>) return std::move(*outcome);
}

} // namespace tallymesh::storage
