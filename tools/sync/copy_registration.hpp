// A file of `tally sync` as a copy in the chain's register (contracts/builtin/copies.hpp): how
// it gets there and leaves, and the erasures that it must confirm. Errors are also those of the
// gateway. One thread.
//
// An erasure is complete only when each registered copy has confirmed it. If a database could
// get rows before it is registered, an erasure in between would be certified while the database
// keeps the values. So `start` comes before the first row. From then on, the copy answers for
// all orders in its tables, also while it is stopped.
#pragma once

#include "tools/sync/chain.hpp"

namespace tallymesh::tally::sync {

/// One operation that has ordered erasures in tables of this copy.
struct open_erasure {
  std::uint64_t height = 0;
  std::uint32_t position = 0;
  /// Rows of erasure.erasures, only of this copy's tables. `row_key` can be hidden.
  std::vector<json::value> orders{};
};

enum class erasure_outcome { erased, kept };
struct erasure_result {
  std::uint64_t height = 0;
  std::uint32_t position = 0;
  erasure_outcome outcome = erasure_outcome::erased;
  std::string why{}; ///< if it is kept; certificates show its first 100 bytes
};

/// The instance of a copy in files or topics, which tells it from other copies. A database has
/// sync_state::instance.
std::string instance_of_export(const settings& file);

/// Registers the copy for the contracts of the file, if that is needed. It acts as
/// `administrator`, or else as the file's account or the saved one of its node, if that is an
/// administrator. Returns a note for the user. If no administrator was found, the note has the
/// command that one must run. `instance`: empty if the database is not set up.
result<std::string> register_copy(const settings& file, chain_view& chain,
                                  const std::string& instance,
                                  std::optional<client::http_target> administrator = {});

/// What `tally sync remove` has left of the rows.
enum class remains { rows, nothing };
/// Ends the copy, with an administrator as above. Returns a note for the user, or nothing.
result<std::string> end_copy(const settings& file, chain_view& chain,
                             const std::string& instance, remains left);

/// Whether the database, files or topics show that the copy has started before.
enum class copy_start { first, again };

class copy_registration {
public:
  /// Makes erasures in the tables of the file wait for this copy. It must succeed before a row
  /// is read or sent. Errors: bad_config, if the copy is not registered for them.
  static result<copy_registration> start(const settings& file, chain_view& chain,
                                         const std::string& instance, copy_start kind);
  /// Changes nothing. Nothing if this instance has never started.
  static result<std::optional<copy_registration>> find(const settings& file, chain_view& chain,
                                                       const std::string& instance);

  const std::string& name() const { return name_; }
  /// Whether an order at this height waits for it until it confirms.
  bool answers_for(const std::string& table, std::uint64_t height) const {
    const auto since = since_.find(table);
    return since != since_.end() && since->second <= height;
  }

  /// The unconfirmed erasures, oldest first. Only the first call reads old orders.
  /// Errors: expired, if the copy has left the register; it must start again.
  result<std::vector<open_erasure>> open_erasures(chain_view& chain);
  /// Whether the nodes are still to attest an erasure that it has not confirmed, or whose row
  /// it has kept.
  result<bool> is_needed_by_certificates(chain_view& chain);
  /// What does not reach the chain stays open. An erasure in a table that has left the file
  /// counts as kept.
  result<void> confirm(chain_view& chain, std::span<const erasure_result> results);
  /// For a target that carries out erasures in their order: confirms all up to this height.
  result<void> confirm_through(chain_view& chain, std::uint64_t height);

private:
  using operation_position = std::pair<std::uint64_t, std::uint32_t>; ///< height and position

  copy_registration(const settings& file, const json::value& row);
  result<void> read_orders(chain_view& chain);
  json::object confirmation_of(const open_erasure& open, erasure_result done) const;

  std::string name_, instance_, state_;
  std::set<std::string> file_tables_;
  std::map<std::string, std::uint64_t, std::less<>> since_; ///< by table
  std::map<operation_position, open_erasure> open_;
  std::optional<std::uint64_t> read_through_; ///< `open_` has the orders up to this height
};

} // namespace tallymesh::tally::sync
