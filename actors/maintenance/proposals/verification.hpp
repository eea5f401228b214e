// Verifies a proposed contract: does it parse, do its tests pass, do existing rows fit, how
// long will the change take, and would recent operations have had different results? Changes
// nothing on disk. One thread.
//
// The verification runs code that nobody has approved, on real rows, and everyone can read its
// result. Without care, a member could propose a contract whose migration fails with the
// content of a secret row as its message, and then read that in the verdict. So rows are used
// only if the proposer may read all that the code can read. Texts that the code produces from
// them appear only if all these rows are public.
#pragma once

#include "actors/machines/contract_executor/machine.hpp"
#include "contracts/execution/activation.hpp"
#include "storage/batch_store.hpp"
#include "storage/ledger/ledger.hpp"

namespace tallymesh::maintenance {

/// The result, as the node submits it.
struct findings {
  bool good = true;
  std::vector<std::string> lines; ///< if not good, the first one is the reason
  std::uint64_t tests = 0;        ///< passed
  std::uint64_t rows = 0;         ///< of the tables that the change must visit
  std::uint64_t replayed = 0;     ///< recent operations of this contract
  std::uint64_t differing = 0;    ///< of these, operations with another outcome or other rows
  std::optional<std::uint64_t> seconds = {}; ///< the estimate for a change in steps

  void refuse(std::string why);
  void note(std::string text) { lines.push_back(std::move(text)); }
  /// The lines as one text of at most `max_count` bytes.
  std::string text(std::size_t max_count) const;
};

/// One gas budget for the whole verification. The tests may use only a part of it, so that
/// enough is left for the rows and the replay.
constexpr std::uint64_t verification_gas = 12'000'000'000;
constexpr std::uint64_t tests_gas = 2'000'000'000;

constexpr std::size_t described_differences = 5;

struct verification_environment {
  const contract_executor::machine& executor;
  const storage::ledger& ledger;
  const storage::batch_store& batches;
  /// Called if the ledger cannot be read. Must end the process.
  void (*fail)(const error&);
  std::uint64_t gas = verification_gas;
};

/// Always ends, because each part has a gas limit.
findings verify(const std::string& source, const std::string& proposer,
                const verification_environment& env,
                const std::optional<contracts::proposed_version>& proposed = {});

} // namespace tallymesh::maintenance
