// The access tokens of a running node. A change of the file counts from the next request on, so
// nobody has to restart the node or to send it a signal. Any thread.
//
// Users call `refresh` before each use. It costs one stat() unless the file has changed. A list
// is never modified, only replaced, so a request can go on with the one that it has got.
#pragma once

#include "actors/gateway/login/token_history.hpp"
#include "configs/tokens.hpp"

#include <chrono>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <sys/stat.h>

namespace tallymesh::gateway {

class live_tokens {
public:
  /// `on_void_tokens` is called after a file with void tokens was read. It must not block.
  live_tokens(std::filesystem::path file, std::filesystem::path history_file,
              std::function<void()> on_void_tokens)
      : history(std::move(history_file)), file_(std::move(file)),
        on_void_tokens_(std::move(on_void_tokens)) {}

  /// Like `refresh`, but reads the file even if it has not changed, and so repeats an error.
  result<void> load();
  /// Reads the file if it has changed. If it cannot be read, the former tokens stay valid, and
  /// the error is returned once. Errors: those of token_list::load.
  result<void> refresh();
  std::shared_ptr<const configs::token_list> current() const;
  /// As in configs::renew_token.
  result<std::string> renew(std::string_view account,
                            std::optional<configs::token_day> last_day,
                            configs::renewed_by renewer, std::size_t max_bytes);

  login::token_history history;

private:
  const std::filesystem::path file_;
  const std::function<void()> on_void_tokens_;
  mutable std::mutex lock_; ///< guards all below
  std::shared_ptr<const configs::token_list> tokens_ =
      std::make_shared<const configs::token_list>();
  std::optional<struct stat> seen_; ///< all zero if the file was missing
  std::optional<std::chrono::steady_clock::time_point> retry_at_; ///< after an error
};

} // namespace tallymesh::gateway
