// The object store for a directory. An object is a file, which is written under a temporary
// name, synced, and then renamed, so that readers never see a part of it.
#include "messages/base/file_descriptor.hpp"
#include "messages/objects/backends.hpp"

#include <algorithm>
#include <atomic>
#include <fcntl.h>
#include <set>
#include <sys/stat.h>

namespace tallymesh::objects {

namespace {

namespace fs = std::filesystem;

/// For files that are being written. Query engines skip names that begin with a dot, so they
/// never read half a file.
constexpr std::string_view temporary_prefix = ".tally-tmp-";

error file_error(const char* action, const fs::path& path, int number = errno) {
  return make_error(number == EACCES || number == EPERM ? errc::forbidden : errc::storage,
                    std::string("cannot ") + action + " " + path.string() + ": "
                        + std::generic_category().message(number));
}

result<void> sync_directory(const fs::path& path) {
  const file_descriptor directory(
      ::open(path.empty() ? "." : path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (!directory || ::fsync(directory.get()) != 0) return file_error("sync", path);
  return {};
}

result<void> create_durably(const fs::path& directory) {
  if (directory.empty() || ::access(directory.c_str(), F_OK) == 0) return {};
  TALLYMESH_CHECK(create_durably(directory.parent_path()));
  if (::mkdir(directory.c_str(), 0777) != 0 && errno != EEXIST)
    return file_error("create", directory);
  return sync_directory(directory.parent_path());
}

result<void> write_and_rename(const fs::path& temporary, const fs::path& path,
                              bytes_view content) {
  const file_descriptor file(
      ::open(temporary.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0666));
  if (!file) return file_error("create", path);
  while (!content.empty()) {
    const auto written = ::write(file.get(), content.data(), content.size());
    if (written < 0 && errno != EINTR) return file_error("write", path);
    if (written > 0) content = content.subspan(static_cast<std::size_t>(written));
  }
  if (::fsync(file.get()) != 0) return file_error("sync", path);
  if (::rename(temporary.c_str(), path.c_str()) != 0) return file_error("replace", path);
  return {};
}

result<void> remove_durably(const fs::path& path) {
  if (::unlink(path.c_str()) != 0 && errno != ENOENT) return file_error("remove", path);
  // We sync the directory even if the file was absent, because an earlier process may have
  // removed it and ended before its sync. Only a missing directory cannot be synced.
  if (::access(path.parent_path().c_str(), F_OK) != 0) return {};
  return sync_directory(path.parent_path());
}

result<std::vector<fs::path>> files_below(const fs::path& directory) {
  std::vector<fs::path> files;
  std::error_code failure, vanished;
  fs::recursive_directory_iterator entry(directory, failure);
  if (failure == std::errc::no_such_file_or_directory) return files;
  for (; !failure && entry != fs::end(entry); entry.increment(failure)) {
    if (entry->is_regular_file(vanished))
      files.push_back(entry->path());
    else if (!is_object_name(entry->path().filename().string())) // such as lost+found
      entry.disable_recursion_pending();
  }
  if (failure) return file_error("list", directory, failure.value());
  return files;
}

struct opened_file {
  fs::path path;
  file_descriptor descriptor;
  std::uint64_t size_bytes = 0;

  result<bytes> read(std::uint64_t offset, std::size_t size) const {
    const auto too_short = make_error(errc::damaged, path.string() + " is too short");
    if (offset > size_bytes || size > size_bytes - offset) return too_short;
    bytes content(size);
    for (std::size_t done = 0; done < size;) {
      const auto count = ::pread(descriptor.get(), content.data() + done, size - done,
                                 static_cast<off_t>(offset + done));
      if (count < 0 && errno != EINTR) return file_error("read", path);
      if (count == 0) return too_short;
      if (count > 0) done += static_cast<std::size_t>(count);
    }
    return content;
  }
};

class directory_store final : public object_store {
public:
  explicit directory_store(fs::path root) : root_(std::move(root)) {}

  result<void> put(const std::string& name, bytes_view content) override {
    static std::atomic<std::uint64_t> counter = 0;
    TALLYMESH_CHECK(check_object_name(name));
    const auto path = root_ / name;
    TALLYMESH_CHECK(create_durably(path.parent_path()));
    const auto temporary = path.parent_path()
                           / (std::string(temporary_prefix) + std::to_string(::getpid()) + "-"
                              + std::to_string(++counter));
    if (auto written = write_and_rename(temporary, path, content); !written) {
      ::unlink(temporary.c_str());
      return written;
    }
    // We sync all directories up to the root. Another thread may have just created one of them,
    // and not have synced its parent yet.
    for (fs::path part = name; !part.empty(); part = part.parent_path()) {
      TALLYMESH_CHECK(sync_directory(root_ / part.parent_path()));
    }
    return {};
  }

  result<bytes> get(const std::string& name, std::size_t max_bytes) override {
    TALLYMESH_TRY(const auto file, open(name));
    if (file.size_bytes <= max_bytes) return file.read(0, file.size_bytes);
    return make_error(errc::too_large, file.path.string() + " has more than "
                                           + std::to_string(max_bytes) + " bytes");
  }

  result<bytes> get_range(const std::string& name, std::uint64_t offset,
                          std::size_t size) override {
    TALLYMESH_TRY(const auto file, open(name));
    return file.read(offset, size);
  }

  result<void> remove(const std::string& name) override {
    TALLYMESH_CHECK(check_object_name(name));
    return remove_durably(root_ / name);
  }

  result<std::vector<std::string>> list(const std::string& prefix) override {
    std::vector<std::string> names;
    // A prefix may be empty or end with a slash. It is valid if some name can begin with it.
    if (!is_object_name(prefix + "x")) return names;
    TALLYMESH_TRY(const auto files, files_below(root_ / fs::path(prefix).parent_path()));
    for (const auto& path : files)
      if (auto name = path.lexically_relative(root_).string();
          name.starts_with(prefix) && is_object_name(name))
        names.push_back(std::move(name));
    std::ranges::sort(names);
    return names;
  }

  result<void> prepare() override {
    TALLYMESH_CHECK(create_durably(root_));
    TALLYMESH_TRY(const auto files, files_below(root_));
    std::set<fs::path> synced;
    for (const auto& path : files) {
      if (path.filename().string().starts_with(temporary_prefix))
        TALLYMESH_CHECK(remove_durably(path));
      // An interrupted `put` can be visible, but not durable yet.
      if (synced.insert(path.parent_path()).second)
        TALLYMESH_CHECK(sync_directory(path.parent_path()));
    }
    return {};
  }

private:
  result<opened_file> open(const std::string& name) const {
    TALLYMESH_CHECK(check_object_name(name));
    const auto path = root_ / name;
    file_descriptor file(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
    if (!file && errno == ENOENT)
      return make_error(errc::not_found, path.string() + " does not exist");
    struct stat status {};
    if (!file || ::fstat(file.get(), &status) != 0) return file_error("open", path);
    return opened_file{path, std::move(file), static_cast<std::uint64_t>(status.st_size)};
  }

  fs::path root_;
};

} // namespace

std::unique_ptr<object_store> open_directory(const std::filesystem::path& root) {
  return std::make_unique<directory_store>(root);
}

} // namespace tallymesh::objects
