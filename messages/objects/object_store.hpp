// Named, whole files in a directory or an S3 bucket: the segments of an archive, and the files
// that `tally sync` writes for analysis. All calls block. Threads: any, also at the same time.
#pragma once

#include "messages/base/bytes.hpp"
#include "messages/base/result.hpp"

#include <filesystem>
#include <memory>

namespace tallymesh::objects {

struct location {
  std::string url{};      ///< a directory, or s3://BUCKET/PREFIX; the rest is only for buckets
  std::string endpoint{}; ///< such as https://s3.example.net:9000; empty: Amazon S3
  std::string region = "us-east-1";
  /// One line ACCESS_KEY:SECRET_KEY. It is read for each request, so the keys can change.
  std::filesystem::path credentials_file{};
  std::filesystem::path ca_file{}; ///< PEM; empty: the authorities of the system

  bool is_bucket() const { return url.starts_with("s3://"); }
};

/// Names consist of letters, digits and `._-=`, with `/` between their parts. No part is empty
/// or begins with a dot, so a name cannot contain `..` as a part, or name a temporary file.
/// Errors of all calls: unavailable (try again later), forbidden, storage. They name the
/// object.
class object_store {
public:
  virtual ~object_store() = default;

  /// Creates or replaces the object. Atomic, and durable when it returns. If a crash
  /// interrupts it, the next `prepare` removes what was partly written.
  virtual result<void> put(const std::string& name, bytes_view content) = 0;
  /// Errors: also not_found, too_large.
  virtual result<bytes> get(const std::string& name, std::size_t max_bytes) = 0;
  /// Exactly `size` bytes. Errors: also not_found, damaged (the object is shorter).
  virtual result<bytes> get_range(const std::string& name, std::uint64_t offset,
                                  std::size_t size) = 0;
  /// Durable. It is no error if the object does not exist.
  virtual result<void> remove(const std::string& name) = 0;
  /// The sorted names that begin with `prefix`.
  virtual result<std::vector<std::string>> list(const std::string& prefix) = 0;
  /// For the only writer, before it writes: creates the directory, and removes interrupted
  /// writes. Errors: also bad_config, if there is no such bucket, or if it keeps old versions
  /// of objects, so that nothing could be erased.
  virtual result<void> prepare() = 0;
  /// Current and later requests to a bucket fail within about a second. For shutting down.
  virtual void cancel() {}
};

/// Checks only the form of `where`, and touches neither disk nor network. Errors: bad_config.
result<std::unique_ptr<object_store>> open_object_store(const location& where);

} // namespace tallymesh::objects
