// Records what clients submitted and were told, and compares it with the ledgers of the nodes.
// Does not depend on the code of the nodes: a ledger is a list of blocks with their operations,
// as a client can read it. Values; one thread.
#pragma once

#include "messages/encoding/value.hpp"
#include "tools/lab/faults/language/script.hpp"

#include <map>

namespace tallymesh::faults {

using operation_name = std::string; ///< its ID as text

class client_history {
public:
  struct entry {
    std::uint16_t node = 0; ///< that answered, or that it was first submitted to
    duration submitted{0};
    std::optional<duration> acknowledged; ///< when the client was told that it is final
    std::string refusal;                  ///< why it is final but without effect, or empty
    /// Describes a call of the script; otherwise empty. The rights of its contract may hide its
    /// rows from other nodes, so only the ledger of its own node must show it.
    std::string call;
  };

  void submitted(const operation_name& name, std::uint16_t node, duration when,
                 std::string call = {});
  /// Later calls for the same operation are ignored.
  void acknowledged(const operation_name& name, std::uint16_t node, duration when);
  /// The operation is final, but its receipt says that it had no effect, and why.
  void refused(const operation_name& name, std::uint16_t node, duration when, std::string why);
  const std::map<operation_name, entry>& entries() const { return entries_; }
  std::size_t acknowledgements() const { return acknowledgements_; }
  bool is_acknowledged(const operation_name& name) const;
  /// True if an operation that was submitted after `since` was acknowledged before `until`.
  bool was_live(duration since, duration until) const;

private:
  std::map<operation_name, entry> entries_;
  std::size_t acknowledgements_ = 0;
};

struct block_copy {
  std::uint64_t height = 0;
  std::string name;                       ///< digests of block and result
  std::vector<operation_name> operations; ///< in the order of execution
};
struct ledger_copy {
  std::uint16_t node = 0;
  std::vector<block_copy> blocks; ///< by height
};

struct finding {
  std::optional<check> violated; ///< none: the error belongs to no check
  std::string text;
  std::string rule = {}; ///< of the simulator, such as "live within 5s"
};
/// The check, if there is one, and the text.
std::string to_string(const finding& found);

/// Whether this result of an operation can be caused by a wrong clock.
bool has_expired(std::string_view result);

struct balance {
  std::string currency, party;
  decimal amount; ///< with the same scale in all balances
};
/// The tables of `settlement` at one node.
struct settlement_copy {
  std::uint16_t node = 0;
  std::vector<balance> balances;
  std::uint64_t transfers = 0; ///< number of entries of this kind
};
/// Checks balances_zero. `settled`: how many transfers the receipts have reported.
std::vector<finding> judge_balances(const settlement_copy& copy, std::uint64_t settled);

/// Checks no_divergence, no_lost_ack, exactly_once, converged and all_acked_final after
/// healing.
std::vector<finding> judge(const client_history& clients,
                           const std::vector<ledger_copy>& ledgers);

} // namespace tallymesh::faults
