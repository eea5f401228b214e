// What the writers of adopted contracts say about themselves on the chain, for the status of
// their partners. Reports to a gateway would not reach other nodes. Errors are those of the
// gateway. One thread.
#pragma once

#include "tools/sync/survey.hpp"

namespace tallymesh::tally::sync {

enum class writer_state { running, paused, stopped, removed };
constexpr auto names_of(writer_state) {
  return std::array{"running", "paused", "stopped", "removed"};
}

/// Writes to the chain only if the state has changed, or every ten minutes.
class writer_reporter {
public:
  result<void> report(const settings& file, chain_view& chain, writer_state state);

private:
  std::optional<writer_state> state_;
  std::int64_t time_ms_ = 0;
};

/// By account, what is wrong with the writers of the tables that receive.
result<std::map<std::string, std::string>> idle_writers(const plan& planned, chain_view& chain);

} // namespace tallymesh::tally::sync
