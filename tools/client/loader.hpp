// Sends many rows as operations through one or more gateways. It repeats requests with the same
// operation ids until each row has a receipt, so each row is stored exactly once. The caller's
// thread reads rows; one thread for each connection sends them.
//
// Each gateway has a `lane` (not a lane of the mempool). Rows collect in its `filling` chunk,
// and full chunks wait in its `queue`. A thread takes a chunk and sends it as one request, and
// then the unanswered rest, until nothing is left. At most `window` chunks of a lane are in
// flight. If the queue is full, the caller waits, which bounds the memory.
//
// A lost answer does not tell whether the node has executed the request. If we sent the rows
// with new ids, a call could be executed twice, and a store could overwrite a newer value. With
// the same ids, the node answers with the first receipts.
//
// Rows with the same key must be executed in their order, or the older value would remain:
// - Concurrent requests have no order. So a key is in at most one unfinished chunk
//   (`open_keys_`), and a later row waits until that chunk is finished.
// - Within a request, the node can postpone a row and execute the next one. `order_check` finds
//   this in the receipts, and the later row is executed once more, with a new id.
//
// The first permanent error sets `failure_`, and all threads stop. A refused row is no such
// error; it is only counted.
#pragma once

#include "tools/client/connection.hpp"

#include <boost/container/small_vector.hpp>
#include <condition_variable>
#include <deque>
#include <map>
#include <mutex>
#include <thread>
#include <unordered_map>

namespace tallymesh::client {

/// For programs that word the problem of a row themselves. Both can be empty.
struct row_fault {
  std::string code; ///< such as "not_a_number"
  std::string field;
};

struct input_row {
  std::size_t line = 0; ///< first line of the row, or its place in an array; from 1
  std::string object;  ///< the row as a JSON object; with a problem, its readable part or empty
  std::string problem; ///< why the row is invalid
  /// A hash of its key, or 0. Rows with the same one are executed in their order.
  std::uint64_t key_hash = 0;
  std::string expect{}; ///< the condition of its store, as JSON; empty: none
  bool is_line = false; ///< it belongs to load_settings::lines_table
  row_fault fault{};
};

struct refused_row {
  std::size_t line = 0;
  std::string why;
  std::string outcome{}; ///< of its receipt, if it has one
  bool is_line = false;
  bool is_cause = true; ///< false: another row of its transaction was refused
};

struct load_summary {
  std::uint64_t stored = 0, unchanged = 0, refused = 0;
  /// Of a dry run; then `stored` counts the rows that could not be tried. `returned`: the row
  /// was deleted or erased before.
  std::uint64_t created = 0, changed = 0, returned = 0;
  std::vector<refused_row> first_refused; ///< by line; all, or those with the lowest numbers
  std::uint64_t last_height = 0;          ///< highest height of all receipts
  std::uint64_t resent = 0;               ///< repeated requests
  std::vector<std::string> first_stored;  ///< ids of at most 100 operations
  std::chrono::milliseconds took{0};

  std::uint64_t all() const {
    return stored + unchanged + refused + created + changed + returned;
  }
};

struct load_settings {
  /// Concurrent requests for each gateway. 0: two, and up to 16 while large ones are answered
  /// within a second. With 1, a gateway gets the rows in their order.
  std::size_t window = 0;
  std::size_t request_rows = 1000;                  ///< in each request
  std::chrono::milliseconds give_up_after{120'000}; ///< time without any receipt from a gateway
  /// `table` names an action, and rows are its arguments.
  bool calls = false;
  /// Rows that the mesh already has are counted as unchanged, and not put on the chain. If a
  /// key can come twice, rows need a `key_hash`.
  bool skips_unchanged = false;
  bool is_dry_run = false;       ///< only asks what would happen
  table_name lines_table{};      ///< a second table, for rows of transactions
  std::size_t refused_kept = 10; ///< for load_summary::first_refused
  /// For CSV: an empty text means that an optional field is missing.
  bool blank_is_missing = false;
};

/// A set of rows (API.md) is cheaper than single operations, but the node can skip an unchanged
/// row only if it comes alone. So the loader begins with single rows, and sends sets after
/// 1,000 stored ones. An unchanged row begins this count again.
class loader {
public:
  loader(const std::vector<http_target>& gateways, table_name table, load_settings settings);
  ~loader();
  loader(const loader&) = delete;
  loader& operator=(const loader&) = delete;

  /// Hands the row to gateway `to`; waits while its queue is full, calling `while_waiting` now
  /// and then. False once a gateway has been given up: the caller stops.
  bool add(std::size_t to, input_row row, const std::function<void()>& while_waiting);
  /// The same for rows that are stored together or not at all. Transactions have no order.
  bool add_transaction(std::size_t to, const std::vector<input_row>& rows,
                       const std::function<void()>& while_waiting);

  /// Sends what is left and waits for all receipts. Errors: those of a gateway given up.
  result<load_summary> finish(const std::function<void()>& while_waiting);
  std::uint64_t done() const;

private:
  using clock = std::chrono::steady_clock;
  struct row_place {
    std::size_t line = 0;
    bool is_line = false;
  };

  struct pending {
    std::string id;
    boost::container::small_vector<row_place, 1> rows; ///< one for each step
    std::string text;                                  ///< the operation's line of the request
    std::uint64_t key_hash = 0;
    std::optional<input_row> row = {};   ///< of a single row, until it has an id and a text
    std::vector<input_row> members = {}; ///< of a set
  };
  using chunk = std::vector<pending>;
  struct lane {
    http_target gateway;
    chunk filling;
    std::size_t filling_bytes = 0;
    std::uint64_t filling_number = 0; ///< unique among the chunks of all lanes
    std::deque<chunk> queue;
    std::size_t busy = 0;   ///< chunks being sent
    std::size_t window = 0; ///< the limit of `busy`
    std::size_t threads = 0;
    clock::time_point last_receipt;
    std::string postponed_because; ///< the last temporary refusal since then
  };

  pending single(const input_row& row) const;
  chunk make_operations(chunk rows, std::size_t set_rows) const;
  void count_stored(const std::string& id, std::uint64_t stored, std::uint64_t unchanged);
  void count_set(const pending& set, const receipt* executed, std::string_view code,
                 chunk& again);
  void append_step(std::string& text, const input_row& row) const;
  bool enqueue(lane& gateway_lane, pending entry, const std::function<void()>& while_waiting);
  void set_window(lane& gateway_lane, std::size_t window);
  void adapt_window(lane& gateway_lane, std::size_t rows, std::size_t size_bytes,
                    bool was_quick);
  void work(lane& gateway_lane);
  bool send(lane& gateway_lane, connection& node, chunk& rows);
  result<http_response> post(connection& node, const chunk& rows, bool is_first) const;
  /// Counts the lines of an answer, one for each operation in `rows`. Keeps in `rows` what must
  /// be sent again. False if that needs a pause, because the node has left operations
  /// unfinished.
  bool account(lane& gateway_lane, chunk& rows, std::string_view answer);
  bool wait_before_resend(lane& gateway_lane, std::chrono::milliseconds pause,
                          const error& why);
  /// `step`: from 1; 0 if no single row is the cause.
  void refuse(const pending& entry, std::size_t step, std::string why,
              std::string outcome = {});
  void count_receipt(const pending& entry, const receipt& executed);
  /// Moves the lane's `filling` chunk to its queue, even if it is not full.
  void close(lane& gateway_lane);

  table_name table_;
  load_settings settings_;
  clock::time_point started_ = clock::now();
  std::vector<std::unique_ptr<lane>> lanes_;
  mutable std::mutex mutex_; ///< guards all below, and each lane's queue and time
  std::condition_variable changed_;
  bool closing_ = false;
  std::optional<error> failure_;
  std::uint64_t chunks_ = 0;
  std::uint64_t stored_in_a_row_ = 0; ///< rows since the last unchanged one
  std::size_t set_rows_ = SIZE_MAX;   ///< halved when a set was too large
  /// The keys of the chunks that are not finished, with the number of their chunk.
  std::unordered_map<std::uint64_t, std::uint64_t> open_keys_;
  load_summary summary_;
  std::multimap<std::size_t, refused_row> refused_; ///< by line, at most refused_kept
  std::vector<std::thread> threads_;
};

} // namespace tallymesh::client
