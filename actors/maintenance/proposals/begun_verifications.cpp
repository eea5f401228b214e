#include "actors/maintenance/proposals/begun_verifications.hpp"

#include <cerrno>
#include <cstring>
#include <fcntl.h>
#include <unistd.h>

namespace tallymesh::maintenance {

static error failed(const std::filesystem::path& file) {
  return make_error(errc::storage, file.string() + ": " + std::strerror(errno));
}

static result<void> sync(const std::filesystem::path& file, int flags,
                         std::string_view text = {}) {
  const int opened = ::open(file.c_str(), flags | O_CLOEXEC, 0600);
  if (opened < 0) return failed(file);
  const bool synced =
      (text.empty() || ::write(opened, text.data(), text.size()) > 0) && ::fsync(opened) == 0;
  // The error is built before `close`, which can change errno.
  const auto why = failed(file);
  ::close(opened);
  if (!synced) return why;
  return {};
}

result<begun_verifications> begun_verifications::open(std::filesystem::path directory) {
  std::error_code why;
  std::filesystem::create_directories(directory, why);
  if (why) return make_error(errc::storage, directory.string() + ": " + why.message());
  begun_verifications begun(std::move(directory));
  for (std::filesystem::directory_iterator at(begun.directory_, why), end; !why && at != end;
       at.increment(why)) {
    begun.left_[at->path().filename().string()] = at->file_size(why);
    if (why) break;
  }
  if (why) return make_error(errc::storage, begun.directory_.string() + ": " + why.message());
  return begun;
}

bool begun_verifications::ended_the_node(const std::string& proposal) const {
  const auto found = left_.find(proposal);
  return found != left_.end() && found->second >= max_verification_attempts;
}

result<void> begun_verifications::sync_directory() const {
  return sync(directory_, O_RDONLY | O_DIRECTORY);
}

result<void> begun_verifications::begin(const std::string& proposal) const {
  // Synced, so that it survives a power loss.
  TALLYMESH_CHECK(sync(directory_ / proposal, O_WRONLY | O_CREAT | O_APPEND, "."));
  return sync_directory();
}

result<void> begun_verifications::finish(const std::string& proposal) const {
  const auto file = directory_ / proposal;
  if (::unlink(file.c_str()) != 0 && errno != ENOENT) return failed(file);
  return sync_directory();
}

result<void> begun_verifications::forget(const std::string& proposal) {
  left_.erase(proposal);
  return finish(proposal);
}

} // namespace tallymesh::maintenance
