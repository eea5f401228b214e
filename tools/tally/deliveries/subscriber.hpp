// Receives deliveries from the inbox of a node: reads a page, writes new deliveries to a file,
// and acknowledges them. If it is stopped at any point, the next run loses nothing and writes
// nothing twice. Used by `tally delivery take`; one thread.
//
// A delivery is acknowledged only after it is on disk. In the other order, a crash between the
// two steps would lose it, because the node does not offer it again. In this order, the crash
// makes the node offer it twice, and `inbox_file` drops the second one by its number. Standard
// output has no such memory, so there a delivery can be repeated.
#pragma once

#include "tools/common/mesh.hpp"
#include "tools/tally/deliveries/inbox_file.hpp"

#include <chrono>

namespace tallymesh::tally {

struct subscription {
  std::string table; ///< empty: all tables
  std::string file;  ///< empty: standard output
  bool follow = false;
  std::chrono::seconds give_up{120}; ///< time limit for a node that does not answer
};

class subscriber {
public:
  subscriber(subscription subscription, client::http_target target);

  /// Runs until the inbox is empty, or with `follow` until an error. Errors: those of
  /// client::connection and inbox_file; forbidden if an acknowledgement is refused, or if
  /// deliveries stay open because a value was not decrypted. With `follow`, such deliveries
  /// are no error, and are tried again.
  result<void> run();

private:
  using clock = std::chrono::steady_clock;

  struct page {
    std::vector<inbox_file::delivery> deliveries;
    std::int64_t next = 0;
  };
  result<void> identify();
  result<void> write_deliveries(const std::vector<inbox_file::delivery>& all);
  result<void> acknowledge(const std::vector<inbox_file::delivery>& all);
  result<page> next_page();
  void leave_open(const api::delivery& delivery, const std::string& cause);
  result<void> outcome() const;

  subscription subscription_;
  client::connection client_;
  std::string account_;
  std::string inbox_; ///< "coop of 5f2c…": party and mesh
  std::optional<inbox_file> file_;
  std::optional<std::int64_t> after_; ///< none: start with the oldest open delivery

  // Deliveries with a value that was not decrypted:
  std::optional<std::int64_t> first_left_; ///< a retry begins with this one
  std::int64_t last_left_ = 0;
  std::uint64_t left_count_ = 0;
  std::string first_cause_;
  clock::time_point next_retry_;
};

} // namespace tallymesh::tally
