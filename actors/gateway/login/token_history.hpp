// When the node first saw each token, and when it was last used. Only for display, so a lost or
// damaged file just starts the history again. Any thread.
#pragma once

#include "configs/tokens.hpp"

#include <boost/describe/class.hpp>
#include <mutex>

namespace tallymesh::gateway::login {

struct token_times {
  std::int64_t first_seen_ms = 0;
  std::optional<std::int64_t> last_used_ms{};
};
BOOST_DESCRIBE_STRUCT(token_times, (), (first_seen_ms, last_used_ms))

class token_history {
public:
  explicit token_history(std::filesystem::path file);

  /// Adds the new tokens of the list, and forgets all that it lacks.
  void follow(const configs::token_list& tokens, std::int64_t now_ms);
  /// Never waits for the disk.
  void note_use(const configs::token_hash& token, std::int64_t now_ms);
  std::optional<token_times> times_of(const configs::token_hash& token) const;
  /// Writes the file if a token is new or was used. Errors: storage.
  result<void> save();

private:
  const std::filesystem::path file_;
  std::mutex writing_;
  mutable std::mutex mutex_; // guards the two below
  std::map<configs::token_hash, token_times> times_;
  bool is_unsaved_ = false;
};

} // namespace tallymesh::gateway::login
