// What a new version of a contract means for the stored rows of its tables, and the state of a
// change that runs in steps (CONTRACTS.md, "Large tables"). Value types; any thread.
#pragma once

#include "contracts/model/contract_set.hpp"

namespace tallymesh::contracts {

enum class change_phase : std::uint8_t {
  building,  ///< the old version is in force; rows are checked, and new indexes built
  finishing, ///< the new one is in force; rows are rewritten, and old index entries removed
  undoing,   ///< the old one stays in force; new index entries are removed
};
std::string_view to_string(change_phase phase);

/// The work for the rows of one table.
struct table_plan {
  const table* before = nullptr;
  const table* after = nullptr;      ///< null: the table is removed, so it must be empty
  bool migrates = false;             ///< the function in `migrate` applies
  bool converts = false;             ///< rows can get other values or another encoding
  bool checks_values = false;        ///< a row can break the new types, limits or key
  bool checks_constraints = false;   ///< or `unique`, `references` or `check`
  std::vector<std::uint8_t> added;   ///< indexes of `after` that must be built
  std::vector<std::uint8_t> dropped; ///< indexes of `before` that must be removed

  /// Whether the ledger can collect the new entries in sorted runs. It cannot if a new index is
  /// unique or belongs to a reference, because writes search such an index.
  bool builds_in_runs() const;
  /// Whether this phase must visit every row.
  bool has_work(change_phase phase) const;
  bool has_work() const {
    return has_work(change_phase::building) || has_work(change_phase::finishing);
  }
};

/// Whether the keys have the same fields, with the same encoding.
bool has_same_key(const table& before, const table& after);

/// Gives each index of `after` the slot of the same index in `before`, or else a free one.
///
/// Entries are stored under the slot of their index, not under its position in the file.
/// Otherwise, a new index at the top of the list would make all others need a rebuild. A new
/// index never gets a slot of `before`, because both versions have entries during a change in
/// steps.
void assign_slots(const contract& before, contract& after);
/// One plan for each table of `before`, which refers to both arguments. Call assign_slots
/// first.
std::vector<table_plan> plans_for(const contract& before, const contract& after);

/// How far the phase building had come when it was given up.
struct build_extent {
  change_place since;          ///< of that phase
  std::string table;           ///< full name; the tables before it were complete
  std::optional<bytes> cursor; ///< the last key that was visited in it
};

struct contract_change {
  change_phase phase{};
  change_place since; ///< rows with an earlier last change were not written in this phase
  std::shared_ptr<const contract_entry> before, after; ///< these have no `change`
  build_extent built = {};                             ///< while undoing
};

struct table_change : contract_change {
  table_plan plan; ///< refers to `before` and `after`

  /// Whether a row with this last change can have entries in the version that is not in force.
  ///
  /// While building, any row can. Later, a write removes such entries, so a row that was
  /// written in the present phase has none. While undoing, a row has some only if building has
  /// reached it: by a write, or by a step.
  bool has_other_entries(bytes_view key, change_place last) const;
};

/// The version that is in force in this phase, with `change` set in it and in the tables that
/// the phase must visit.
contract_entry version_during(const contract_change& change);
/// The same contract for tables that start empty: without a change and without conversions.
contract_entry without_history(contract_entry entry);

} // namespace tallymesh::contracts
