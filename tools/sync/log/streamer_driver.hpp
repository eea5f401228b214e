// Carries out the rounds of the streamer: it stores what is held back, and submits the
// operations. Errors are those of the database and the gateway; after one, it must not be used
// again. One thread, and a second one that waits for the receipts.
#pragma once

#include "tools/sync/machines/streamer.hpp"
#include "tools/sync/survey.hpp"

#include <future>

namespace tallymesh::tally::sync {

/// L1: the call of distribution.move_position. `expected_position`: empty if there is none yet.
step position_step(const std::string& stream, const std::string& expected_position,
                   const std::string& new_position);

class streamer_driver {
public:
  /// They follow the rows of the operation.
  using further_steps = std::function<std::vector<step>(const streaming::operation&)>;

  /// The references must outlive it.
  streamer_driver(const plan& planned, local_database& local, client::connection node,
                  streaming::streamer machine, further_steps more = {})
      : plan_(planned), local_(local), node_(std::move(node)), machine_(std::move(machine)),
        further_steps_(std::move(more)) {}

  streaming::streamer& machine() { return machine_; }
  const streaming::streamer& machine() const { return machine_; }

  /// Sends the next round, or again the one that lacks receipts, and does not wait. Returns
  /// whether there was one.
  result<bool> begin_round(bool moves_position = false);
  /// Waits for its receipts. Returns why nothing can be sent now; empty if it can.
  result<std::string> end_round();

  /// Writes the rows that the streamer has held since the last call. Each round does.
  result<void> store_notes();

private:
  std::string text_of(const streaming::operation& operation) const;

  const plan& plan_;
  local_database& local_;
  client::connection node_;
  streaming::streamer machine_;
  further_steps further_steps_;

  std::string lines_; ///< of the round that has not ended
  std::size_t operations_ = 0;
  std::future<result<std::vector<api::result_line>>> responses_; ///< its thread uses `node_`
};

} // namespace tallymesh::tally::sync
