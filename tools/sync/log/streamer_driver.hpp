// Carries out the rounds of the streamer: it stores what is held back, and submits the
// operations. Errors are those of the database and the gateway; after one, it must not be used
// again. One thread, and a second one that waits for the receipts.
#pragma once

#include "tools/sync/machines/streamer.hpp"
#include "tools/sync/survey.hpp"

#include <future>

namespace tallymesh::tally::sync {

class streamer_driver {
public:
  /// The references must outlive it.
  streamer_driver(const plan& planned, local_database& local, client::connection node,
                  streaming::streamer machine)
      : plan_(planned), local_(local), node_(std::move(node)), machine_(std::move(machine)) {}

  streaming::streamer& machine() { return machine_; }
  const streaming::streamer& machine() const { return machine_; }

  /// Sends the next round, or again the one that lacks receipts, and does not wait. Returns
  /// whether there was one.
  result<bool> begin_round(bool moves_position = false);
  /// Waits for its receipts. Returns why nothing can be sent now; empty if it can.
  result<std::string> end_round();

private:
  std::string text_of(const streaming::operation& operation) const;
  result<void> store_notes();

  const plan& plan_;
  local_database& local_;
  client::connection node_;
  streaming::streamer machine_;

  std::string lines_; ///< of the round that has not ended
  std::size_t operations_ = 0;
  std::future<result<std::vector<api::result_line>>> responses_; ///< its thread uses `node_`
};

} // namespace tallymesh::tally::sync
