// Checks operations of clients, and converts their values to the types that the contract
// declares. Numbers with a fraction or an exponent are refused, because they could be rounded.
// Nesting and size are limited.
//
// The engine checks form, types and rights again, because it cannot trust other nodes. But an
// operation that is refused there stays on the chain, and its receipt has only a code. Here a
// mistake costs no block, and the client gets a sentence that says what to change. So an error
// has the outcome that the engine would give, where there is one.
#pragma once

#include "contracts/access/principal.hpp"
#include "messages/results/receipt.hpp"

#include <functional>
#include <memory>

namespace boost::json {
class object;
}

namespace tallymesh::contracts {

/// An error whose `reason` is the outcome that the operation would have had.
error make_refusal(outcome reason, std::string context);

struct reading_rules {
  /// Returns null if there is no such contract.
  std::function<const contract*(std::string_view name)> find_contract;
  const principal& author;
  node_index lane = 0; ///< of this node
  digest chain;
  std::int64_t now_ms = 0;
  /// For optional fields, treat an empty string as no value, like an empty cell in a CSV file.
  bool blank_is_missing = false;
  /// What is wrong with the clock of `now_ms`, if anything. Added to errors about times.
  std::function<std::string()> clock_problem = [] { return std::string(); };
  /// The operations will be signed later, so they need no signature yet.
  bool is_before_signing = false;
};

constexpr std::int64_t default_validity_ms = 3'600'000;
constexpr std::int64_t max_validity_ms = 86'400'000;

/// An operation whose values are still texts, as XML has them. The arguments of a transaction
/// have its "steps" as JSON has them: maps with contract, action and arguments.
struct unchecked_operation {
  std::optional<operation_id> id;
  std::string contract, action;
  value_map arguments;
};

struct checked_operation {
  result<operation> content;
  /// The id that the client has chosen, if any. Without one, `content` gets a new id.
  std::optional<operation_id> client_id{};
  /// The number of its values for encrypted fields. Unless `content` is signed they are still
  /// clear, and it must not leave the gateway like this.
  std::size_t encrypted_values = 0;
  /// If one step of a transaction has caused the error in `content`: its number, from 1.
  std::optional<std::uint64_t> refused_step{};
};

/// Checks everything that needs no table: form, names, types, rights and size. Reuses its
/// memory for several operations. One thread.
class operation_reader {
public:
  explicit operation_reader(reading_rules rules);
  ~operation_reader();

  checked_operation read_json(std::string_view text);
  checked_operation check(const boost::json::object& members) const;
  checked_operation check(const unchecked_operation& unchecked) const;

private:
  struct scratch;
  reading_rules rules_;
  std::unique_ptr<scratch> scratch_;
};

/// The operation in the form that POST /v1/operations takes.
boost::json::object to_json(const unchecked_operation& unchecked);

/// Reads the fields of a row from a JSON object and converts them to the declared types. Fields
/// may be missing. `out` becomes sorted by name.
result<void> read_fields(const table& declared, std::string_view object, bool blank_is_missing,
                         value_map& out);

/// Six bytes of time, then ten random ones. With the time first, new ids are close together in
/// the index.
operation_id make_operation_id(std::int64_t now_ms);

} // namespace tallymesh::contracts
