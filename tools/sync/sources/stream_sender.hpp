// Carries out the rounds of the streamer (machines/streaming/streamer.hpp): it takes the
// transactions of a source, keeps large ones on disk, stages what is held, and submits the
// operations. Errors are those of the state, the source and the gateway; after one, it must not
// be used again. One thread, and a second one that waits for the receipts.
//
// `begin_round` plans the operations, stages their update of tally_held, and submits them.
// `end_round` takes the receipts, keeps or drops that update, and only then confirms the
// position to the source. If we confirmed earlier and crashed, the server could remove log that
// the chain has never got. While a receipt is unknown, the same lines are sent again, with the
// same ids, and nothing new is planned.
//
// A transaction that is too large for memory grows in a `spool`. After its commit, the source
// must add nothing until it has gone through these phases:
//
//   unjudged  It waits until the chain has all earlier ones. Then we find out if it must wait.
//   sending   The streamer gets it in segments. If the chain refuses one, it goes to `holding`.
//   holding   All its rows are staged, and one operation moves the position past it.
#pragma once

#include "tools/sync/machines/streaming/streamer.hpp"
#include "tools/sync/sources/change_source.hpp"
#include "tools/sync/sources/held_store.hpp"
#include "tools/sync/sources/spool.hpp"
#include "tools/sync/sources/stream_position.hpp"

#include <future>

namespace tallymesh::tally::sync {

struct stream_options {
  streaming::options limits{};
  std::filesystem::path spool_folder{};
  std::function<result<client::connection>()> connect{}; ///< for the second thread
  std::launch launch = std::launch::async;               ///< of that thread
};

class stream_sender final : public transaction_sink {
public:
  /// The references must outlive it.
  stream_sender(const plan& planned, local_database& local, chain_view& chain, held_store& held,
                change_source& log, const stream_options& options,
                const load_progress& progress);

  /// Opens the source at the position of the chain.
  result<void> open();

  result<void> add(streaming::logged_change change) override;
  result<void> commit(streaming::transaction end) override;
  bool is_full() const override { return large_ || machine_->has_enough(is_sending() ? 2 : 1); }
  bool is_drained() const override { return !large_ && machine_->is_drained(); }

  /// Sends the next round, or again the one that lacks receipts, and does not wait. Returns
  /// whether there was one.
  result<bool> begin_round();
  bool is_sending() const { return responses_.valid(); }
  /// Waits for its receipts. Returns why nothing can be sent now; empty if it can.
  result<std::string> end_round();

  const streaming::options& limits() const { return machine_->limits(); }
  std::uint64_t queued_changes() const;
  /// Whether it has begun to hold rows since the last call. A repair can be due at once.
  bool take_wish_for_repair() { return std::exchange(wishes_repair_, false); }
  /// After others have written to the held rows.
  result<void> refresh_held_rows();
  /// After a repair, which can have moved erased rows. The sender must be drained.
  result<void> watch_erasures_anew();
  /// See source::follow.
  result<row_trail> follow(erased_row& row, whereabouts where);

private:
  struct large_transaction {
    enum class phase { unjudged, sending, holding };
    spool changes;
    streaming::summary all{};
    std::uint64_t count = 0; ///< of the changes that the streamer has not got
    streaming::transaction end{};
    phase state = phase::unjudged;
    std::set<std::string> paused_tables{};
    std::optional<streaming::streamer::refused_segment> refused{};
  };

  result<void> drop_staged_rows_for_good();
  result<void> watch_erasures();
  result<void> note_erased_values();
  result<void> reopen_erasures(const std::map<row_key, value_map>& refused);
  result<void> spill();
  result<streaming::holder> holder_for(const std::set<row_key>& keys, bool is_repair);
  result<streaming::holder> holder_for(std::span<const streaming::logged_change> changes,
                                       bool is_repair);
  result<std::set<std::string>> emptied_by(const std::map<std::string, std::uint64_t>& losses);
  result<std::string> stage(const streaming::holder& held, std::size_t operations);
  result<bool> must_wait(large_transaction& large);
  result<void> advance(large_transaction& large);
  result<void> hold(large_transaction& large);
  result<void> plan_round();
  void write_round(const std::vector<streaming::operation>& round, const std::string& digest);
  void submit();

  const plan& plan_;
  local_database& local_;
  chain_view& chain_;
  held_store& held_;
  change_source& log_;
  const stream_options& options_;
  const load_progress& progress_;
  const streaming::link_reader links_;

  std::optional<streaming::streamer> machine_;
  stream_position position_;
  streaming::positions on_chain_;  ///< of the other streams
  std::uint64_t suspected_ms_ = 0; ///< of the state, after the last change that is planned
  std::uint64_t last_watched_ = 0; ///< see erased_row::number
  bool has_held_rows_ = false, wishes_repair_ = false;

  std::vector<streaming::logged_change> incoming_; ///< since the last commit or spill
  std::size_t incoming_bytes_ = 0;
  std::uint64_t incoming_count_ = 0;
  std::optional<large_transaction> growing_, large_; ///< before and after its commit

  // The round that has not ended:
  std::string lines_;
  std::vector<std::pair<stream_position, streaming::positions>> targets_; ///< by operation
  bool has_staged_ = false;
  std::uint64_t staged_at_ = 0; ///< a height
  std::optional<client::connection> node_;
  std::future<result<std::vector<api::result_line>>> responses_; ///< its thread uses `node_`
};

} // namespace tallymesh::tally::sync
