#include "actors/gateway/actors/live_tokens.hpp"

#include "messages/base/clock.hpp"

namespace tallymesh::gateway {

static bool same_file(const struct stat& a, const struct stat& b) {
  return a.st_ino == b.st_ino && a.st_size == b.st_size && a.st_mode == b.st_mode
         && a.st_ctim.tv_sec == b.st_ctim.tv_sec && a.st_ctim.tv_nsec == b.st_ctim.tv_nsec;
}

result<void> live_tokens::load() {
  {
    const std::lock_guard guard(lock_);
    seen_.reset();
  }
  return refresh();
}

result<void> live_tokens::refresh() {
  struct stat now {};
  ::stat(file_.c_str(), &now); // if it fails, token_list::load below says why
  const std::lock_guard guard(lock_);
  const bool has_changed = !seen_ || !same_file(now, *seen_);
  if (!has_changed && (!retry_at_ || std::chrono::steady_clock::now() < *retry_at_)) return {};
  seen_ = now;
  auto read = configs::token_list::load(file_);
  if (!read) {
    // The cause can pass without a change of the file, such as a lack of file descriptors.
    retry_at_ = std::chrono::steady_clock::now() + std::chrono::seconds(1);
    if (has_changed) return read.error();
    return {};
  }
  retry_at_.reset();
  tokens_ = std::make_shared<const configs::token_list>(std::move(*read));
  history.follow(*tokens_, wall_clock_ms());
  if (!tokens_->void_tokens().empty()) on_void_tokens_();
  return {};
}

std::shared_ptr<const configs::token_list> live_tokens::current() const {
  const std::lock_guard guard(lock_);
  return tokens_;
}

result<std::string> live_tokens::renew(std::string_view account,
                                       std::optional<configs::token_day> last_day,
                                       configs::renewed_by renewer, std::size_t max_bytes) {
  return configs::renew_token(file_, account, last_day, renewer, max_bytes);
}

} // namespace tallymesh::gateway
