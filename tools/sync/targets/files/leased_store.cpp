#include "tools/sync/targets/files/leased_store.hpp"

#include "messages/base/clock.hpp"

#include <fcntl.h>
#include <fstream>
#include <sys/file.h>
#include <sys/stat.h>
#include <thread>

namespace tallymesh::tally::sync::files {

namespace {

constexpr char lease_name[] = "_lease.json";
constexpr std::int64_t lease_ms = 120'000;
constexpr std::chrono::seconds renewal_interval{20};
/// Not all S3 servers have conditional writes. Of two processes that write the lease at once,
/// the last one wins, and the other sees this after the pause (Fischer's mutual exclusion).
constexpr std::chrono::seconds contention_pause{1};

struct lease {
  std::string owner;
  std::int64_t expires_ms = 0;
};
BOOST_DESCRIBE_STRUCT(lease, (), (owner, expires_ms))

result<lease> read_lease(objects::object_store& store) {
  constexpr std::size_t max_lease_bytes = 4096;
  const auto content = store.get(lease_name, max_lease_bytes);
  if (!content && content.error().code != errc::not_found) return content.error();
  const auto parsed = api::parse<lease>(content ? as_text(*content) : "");
  return parsed ? *parsed : lease();
}

} // namespace

result<std::unique_ptr<objects::object_store>> open_store(const settings& file) {
  auto store = objects::open_object_store(file.files->location);
  if (!store) return make_error(errc::bad_config, file.path + ": " + store.error().context);
  return store;
}

leased_store::~leased_store() {
  if (renewed_ && check_lease()) std::ignore = store_->remove(lease_name);
}

error leased_store::other_writer() const {
  return make_error(errc::conflict, "another process of `tally sync` writes to " + url_);
}

result<void> leased_store::lock_locally(const std::string& path) {
  lock_ = file_descriptor(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
  struct stat status {};
  if (!lock_ || ::flock(lock_.get(), LOCK_EX | LOCK_NB) != 0
      || ::fstat(lock_.get(), &status) != 0) {
    const auto cause = std::error_code(errno, std::generic_category());
    if (cause == std::errc::operation_would_block) return other_writer();
    return make_error(errc::storage, "cannot lock " + path + ": " + cause.message());
  }
  // The owner of the lease is the locked file: this boot of the machine, the device and the
  // inode. Whoever gets the same lock later knows that its former holder has ended, and need
  // not wait for the lease. Without an id of the boot, the owner is unique to this process.
  if (!(std::ifstream("/proc/sys/kernel/random/boot_id") >> owner_))
    owner_ = client::new_operation_id();
  owner_ += " " + std::to_string(status.st_dev) + " " + std::to_string(status.st_ino);
  return {};
}

result<void> leased_store::acquire(const settings& file) {
  const bool is_bucket = file.files->location.is_bucket();
  url_ = file.files->location.url;
  TALLYMESH_TRY(store_, open_store(file));
  // `prepare` must create a missing directory before we can lock it. But in one that exists, it
  // would remove the temporary file of another writer, so there it runs only after the checks.
  const bool prepares_first = is_bucket || ::access(url_.c_str(), F_OK) != 0;
  if (prepares_first) TALLYMESH_CHECK(store_->prepare());
  // A bucket has no local directory to lock, so we lock the file with its settings.
  TALLYMESH_CHECK(lock_locally(is_bucket ? file.path : url_));
  TALLYMESH_TRY(const auto stored, read_lease(*store_));
  if (stored.owner != owner_ && stored.expires_ms > wall_clock_ms())
    return make_error(errc::conflict,
                      other_writer().context
                          + "; if it was killed, its lease ends within two minutes");
  if (!prepares_first) TALLYMESH_CHECK(store_->prepare());
  TALLYMESH_CHECK(write_lease());
  if (is_bucket) std::this_thread::sleep_for(contention_pause);
  return check_lease();
}

result<void> leased_store::check_lease() {
  TALLYMESH_TRY(const auto stored, read_lease(*store_));
  if (stored.owner == owner_) return {};
  return make_error(errc::conflict, "this process has lost its lease on " + url_);
}

result<void> leased_store::write_lease() {
  TALLYMESH_CHECK(store_->put(
      lease_name, as_bytes(api::to_json(lease{owner_, wall_clock_ms() + lease_ms}))));
  renewed_ = std::chrono::steady_clock::now();
  return {};
}

result<void> leased_store::keep_alive() {
  if (on_heartbeat_) TALLYMESH_CHECK(on_heartbeat_());
  if (renewed_ > std::chrono::steady_clock::now() - renewal_interval) return {};
  TALLYMESH_CHECK(check_lease());
  return write_lease();
}

result<void> leased_store::put(const std::string& name, bytes_view content) {
  TALLYMESH_CHECK(keep_alive());
  TALLYMESH_CHECK(check_lease());
  return store_->put(name, content);
}

result<void> leased_store::remove(const std::string& name) {
  TALLYMESH_CHECK(keep_alive());
  TALLYMESH_CHECK(check_lease());
  return store_->remove(name);
}

} // namespace tallymesh::tally::sync::files
