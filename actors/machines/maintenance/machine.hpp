// Decides when the maintenance actor submits an operation of the node itself, and with which
// id. Pure; owned by the maintenance actor.
//
// A task reads the tables and returns the operations that are due, again and again
// until the tables show their effect. The node keeps no queue on disk. Suppose that it submits
// an operation, restarts, and finds it still due. With a random id it would be executed twice.
// So the id is computed from the purpose of the operation, and the chain executes each id once.
//
// But a refusal uses up the id, too. So the id also has the number of the attempt, which the
// machine finds from the receipts of the earlier ones. An operation is in one of these states:
// - under way: submitted, or pausing before its next attempt, until the time in `under_way_`;
// - done: an attempt has a receipt without an error;
// - given up: an attempt was refused for a reason that does not pass.
//
// At most `at_once` operations are under way.
#pragma once

#include "actors/machines/mempool/machine.hpp"
#include "messages/results/receipt.hpp"

#include <functional>
#include <map>
#include <set>

namespace tallymesh::maintenance {

/// An operation that this node must submit in the name of its account `node`.
struct pending_operation {
  std::string contract, action;
  value_map arguments;
  /// Unique for this contract and action, for example "erasure 0a…" or "row 17".
  std::string purpose;
  std::int64_t not_before_ms = 0; ///< since 1970
};

/// The id of one attempt, counted from 0. There is another attempt only if the previous one was
/// refused for a temporary reason. The number of attempts is not limited, but each pause is
/// twice as long as the last one, up to `max_rest_ms`.
operation_id id_of(const digest& chain, node_index self, const pending_operation& pending,
                   std::uint32_t attempt);

struct settings {
  digest chain;
  node_index self = 0;
  std::string account;             ///< the author
  std::int64_t valid_ms = 600'000; ///< for each operation
  std::int64_t retry_ms = 2'000;   ///< after a refusal by the mempool; also the first pause
  std::int64_t patience_ms =
      30'000; ///< an operation that is not final after this time is submitted again
  std::int64_t max_rest_ms = 300'000; ///< between two attempts
  std::size_t at_once = 256;          ///< operations under way, also those that pause
};

/// Returns the receipt of an operation of this node, if it was executed.
using fate = std::function<std::optional<receipt>(const operation_id&)>;

class machine {
public:
  explicit machine(settings configuration) : settings_(std::move(configuration)) {}

  /// `all`: the operations of one task that are due. Returns those to submit now.
  std::vector<operation> take(const std::vector<pending_operation>& all,
                              const fate& find_receipt, std::int64_t now_ms);
  /// The mempool's answer to operations that `take` returned.
  void answered(const std::vector<operation_id>& ids,
                const std::vector<mempool::admission>& verdicts, std::int64_t now_ms);
  /// Takes a stored block. True if the block has refused an operation that was under way. The
  /// owner must then run the tasks again. Usually a changed table starts them, but a refusal
  /// changes none.
  bool executed(const execution& block);
  /// Replaces `executed` for blocks that the maintenance actor did not get. All tasks must run
  /// again.
  void missed_blocks(const fate& find_receipt);

  /// Forgets operations that are not due any more. Call it only when all tasks have just run:
  /// an entry whose time has passed and that `take` has not renewed is then no longer wanted.
  void forget_stale(std::int64_t now_ms);

  std::size_t under_way() const { return under_way_.size(); }
  /// When the tasks must run again; none: when the tables change.
  std::optional<std::int64_t> next_run_ms() const;
  /// Operations that were refused for good, with their receipts. Returns each one once.
  std::vector<std::pair<std::string, receipt>> take_given_up();

private:
  /// The id of the next attempt; none if no attempt is due.
  std::optional<operation_id> next_id(const pending_operation& pending,
                                      const fate& find_receipt, std::int64_t now_ms);
  std::int64_t rest_after(std::uint32_t attempt) const;

  settings settings_;
  std::map<operation_id, std::int64_t> under_way_; ///< by id, when to submit it again
  std::optional<std::int64_t> postponed_ms_;       ///< the earliest `not_before_ms`
  std::set<operation_id> refused_for_good_;
  std::vector<std::pair<std::string, receipt>> given_up_;
};

} // namespace tallymesh::maintenance
