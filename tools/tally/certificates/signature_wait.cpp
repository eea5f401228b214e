#include "tools/tally/certificates/signature_wait.hpp"

namespace tallymesh::tally {

void await_signatures(
    client::connection& client, std::chrono::milliseconds within,
    const std::function<signature_state(const api::status& status)>& check_status) {
  using clock = std::chrono::steady_clock;
  constexpr std::chrono::days longest_wait{7};
  const auto began = clock::now();
  auto deadline = began + within;
  std::optional<std::int64_t> counter; // the last `certified_bytes`, which a restart resets
  std::uint64_t read_bytes = 0;
  api::status status;
  progress bar("MiB read", 0);
  // The real time limit is `deadline`. That can move, and `poll_until` takes only a fixed
  // limit, so it gets a very long one.
  poll_until(longest_wait, std::chrono::milliseconds(100), [&] {
    if (auto newest = client.status()) status = std::move(*newest);
    const auto state = check_status(status);
    const auto now = clock::now();
    const auto latest =
        std::max<std::int64_t>(0, static_cast<std::int64_t>(status.certified_bytes));
    const auto new_bytes = latest - counter.value_or(latest);
    counter = latest;
    // Our node is still reading rows, so the other nodes probably are, too. They can be slower,
    // so they get as much time again as has passed so far. The counter also grows for other
    // orders, so we ignore it once our node has signed.
    if (new_bytes > 0 && !state.has_own) {
      read_bytes += static_cast<std::uint64_t>(new_bytes);
      deadline = now + (now - began) + within;
    }
    bar.update(read_bytes >> 20, state.has_own ? "waiting for the other nodes" : "");
    return state.is_complete || now >= deadline;
  });
}

} // namespace tallymesh::tally
