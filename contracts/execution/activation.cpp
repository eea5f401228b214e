#include "contracts/execution/activation.hpp"

#include "contracts/encryption/arguments.hpp"
#include "contracts/execution/conversion.hpp"
#include "contracts/lua/loading/reading.hpp"
#include "contracts/lua/vm_gas.hpp"
#include "messages/encoding/encoding.hpp"

#include <algorithm>
#include <numeric>

namespace tallymesh::contracts {

std::string_view to_string(activation_fault why) {
  static constexpr std::string_view names[] = {
      "not_parsed",        "other_contract",     "built_in",         "cannot_run",
      "closed_rows",       "contradicts_others", "table_has_rows",   "row_does_not_fit",
      "key_would_change",  "too_much_work",      "migration_failed", "encryption_changed",
      "needs_two_versions"};
  return names[static_cast<std::size_t>(why)];
}

namespace {

using fault = std::optional<activation_refusal>; ///< nothing: no fault
using outcome_of_row = result<void, refusal>;

/// The values of the row's key, for people to read: "2026,17".
std::string key_of_row(const table& table, const value_map& row) {
  std::string text;
  for (const auto number : table.key) {
    const auto* cell = find(row, table.fields[number].name);
    append_key_part(text, number == table.key.front(), cell == nullptr ? "?" : cell->to_text());
  }
  return text;
}

std::string text_of(const refusal& cause) {
  const auto about = cause.detail.empty() ? "" : " (" + cause.detail + ")";
  return std::string(to_string(cause.why)) + about;
}

fault refused(activation_fault why, std::string text) {
  return activation_refusal{.why = why, .text = std::move(text)};
}

fault refused(activation_fault why, const refusal& cause, const std::string& text) {
  return activation_refusal{.why = why,
                            .cause = std::string(to_string(cause.why)),
                            .detail = cause.detail,
                            .text = text + ": " + text_of(cause)};
}

/// Refuses a row whose key in one of the indexes is too long. Such entries are not ordered, so
/// a range in the migration would skip them without paying for it.
result<void, refusal> check_key_lengths(const table& table, bytes_view row) {
  for (const auto& index : table.indexes)
    if (index_key(table, index, row_view(row)).size() > limits::max_ordered_index_key_bytes)
      return refuse(outcome::key_too_long, table.fields[index.front()].name);
  return {};
}

/// The indexes of the table, for append_entries.
std::vector<std::uint8_t> all_indexes(const table& table) {
  std::vector<std::uint8_t> all(table.indexes.size());
  std::iota(all.begin(), all.end(), 0);
  return all;
}

/// Whether `after` has a `unique` or a reference that `before` lacks. Names decide, because a
/// table's migration gives all indexes new slots.
bool adds_relation(const table& before, const table& after) {
  const auto relations = [&](const table& declared) {
    std::set<std::vector<std::string>> all;
    const auto add = [&](const std::string& parent, const field_numbers& fields) {
      std::vector names{parent};
      for (const auto number : fields) {
        const auto* present = after.find_renamed(declared.fields[number].name);
        names.push_back(present != nullptr ? present->name : "");
      }
      all.insert(std::move(names));
    };
    for (const auto index : declared.unique)
      add("", declared.indexes[index]);
    for (const auto& reference : declared.references)
      add(reference.table, reference.fields);
    return all;
  };
  return !std::ranges::includes(relations(before), relations(after));
}

/// Refuses a version that has `migrate`, and adds `unique` or a reference. Such a version
/// cannot wait until rows are corrected. So any writer could defeat the vote with one
/// duplicate.
fault check_relations(const contract& before, const contract& after) {
  for (const auto& next : after.tables)
    if (const auto* old = before.find_table(next.name); old && adds_relation(*old, next))
      return refused(activation_fault::needs_two_versions,
                     "a version with migrate cannot add unique or references to "
                         + next.full_name
                         + "; migrate first, and add them in the next version");
  return std::nullopt;
}

/// The gas for copying all contracts into a new set, which checks every grantee.
std::uint64_t linking_gas(const contract_set& rules, const contract& next) {
  const auto declaration =
      vm_prices.declaration + prices.comparison * rules.mesh().parties.size();
  auto gas = declaration * count_declarations(next);
  for (const auto& [name, entry] : rules.contracts())
    gas += declaration * count_declarations(entry.declared) + prices.byte * entry.source.size();
  return gas;
}

/// One activation. Each step returns the first fault that it finds.
class activation {
public:
  activation(transaction& tx, on_invalid_row then) : tx_(tx), on_invalid_row_(then) {}

  fault run(std::string_view source, const actor& proposer,
            const std::optional<proposed_version>& proposed) {
    std::uint64_t load_gas = 0;
    auto declared = parse_metered(source, load_gas);
    if (auto why = charge(load_gas)) return why;
    if (!declared) return refused(activation_fault::not_parsed, declared.error().context);
    if (proposed)
      if (auto text = mismatch(*proposed, *declared))
        return refused(activation_fault::other_contract, std::move(*text));
    // A program loads the file up to twice. A cached one costs the same, as on other nodes.
    const auto program_gas = declared->has_code() ? 2 * load_gas : 0;
    if (auto why = charge(program_gas + linking_gas(tx_.rules(), *declared))) return why;
    return install({std::move(*declared), std::string(source), nullptr}, proposer);
  }

private:
  fault charge(std::uint64_t gas) {
    const auto paid = tx_.charge(gas);
    if (paid) return std::nullopt;
    return refused(activation_fault::too_much_work, paid.error(), "it cannot be loaded");
  }

  /// Checks the declarations, puts the version in force, and tries to convert all rows at once.
  /// Only that attempt shows whether the gas is enough. If steps are needed, it is rewound.
  fault install(contract_entry next, const actor& proposer) {
    const auto name = next.declared.name;
    if (auto why = check_code(next)) return why;
    const auto now = tx_.rules().find_entry(name);
    const contract none;
    const auto& before = now == nullptr ? none : now->declared;
    for (const auto& each : builtins())
      if (each.check_upgrade != nullptr)
        if (const auto checked = each.check_upgrade(before, next.declared); !checked)
          return refused(activation_fault::closed_rows, checked.error().context);
    if (auto failed_precondition =
            encryption::upgrade_failed_precondition(before, next.declared))
      return refused(activation_fault::encryption_changed, std::move(*failed_precondition));
    const auto migrates = runs_migrate(tx_, next.declared);
    if (!migrates)
      return refused(activation_fault::too_much_work, migrates.error(), "it cannot be loaded");
    runs_migrate_ = *migrates;
    if (runs_migrate_)
      if (auto why = check_relations(before, next.declared)) return why;
    assign_slots(before, next.declared);
    auto rules = tx_.rules().with(std::move(next));
    if (!rules) return refused(activation_fault::contradicts_others, rules.error().context);
    const auto& after = *(*rules)->find_entry(name);
    const auto start = tx_.mark();
    tx_.set_rules(*rules);
    auto why = convert(plans_for(before, after.declared), after, proposer);
    // Steps cannot run the contract's own `migrate`, so with one, each fault is final. Without
    // one, we go on in steps if the gas was not enough, or if the caller wants to wait for the
    // rows that do not fit.
    if (!why || runs_migrate_) return why;
    if (why->why != activation_fault::too_much_work
        && on_invalid_row_ == on_invalid_row::refuse)
      return why;
    tx_.rewind(start);
    // `now` exists, because a new contract has no rows that could have caused a fault.
    begin_steps(*now, after);
    return std::nullopt;
  }

  void begin_steps(const contract_entry& before, const contract_entry& after) {
    auto rules = tx_.rules().with(version_during({change_phase::building, tx_.next_place(),
                                                  std::make_shared<contract_entry>(before),
                                                  std::make_shared<contract_entry>(after)}));
    TALLYMESH_INVARIANT(rules.has_value()); // it declares what is in force
    tx_.set_rules(std::move(*rules));
  }

  fault check_code(const contract_entry& next) {
    if (find_builtin(next.declared.name) != nullptr)
      return refused(activation_fault::built_in,
                     next.declared.name + " is built into the program");
    if (!next.declared.has_code()) return std::nullopt;
    TALLYMESH_INVARIANT(tx_.runner() != nullptr);
    if (const auto compiled = tx_.runner()->compile(next); !compiled)
      return refused(activation_fault::cannot_run, compiled.error().context);
    return std::nullopt;
  }

  /// Brings all rows into the form of the new version. Indexes and the tables' own migrations
  /// come first, so that the contract's `migrate` can use the new indexes. Constraints, and the
  /// values of the other tables, are checked after it, so that it can correct rows.
  fault convert(const std::vector<table_plan>& plans, const contract_entry& after,
                const actor& proposer) {
    // Without `migrate`, steps can take over, so the attempt is given up early. With it, there
    // is no other way, and the attempt gets all the gas that is left.
    const auto left = tx_.gas_limit() - tx_.gas_used();
    const transaction::separate_gas budget(tx_,
                                           runs_migrate_ ? left : std::min(left, at_once_gas));
    for (const auto& plan : plans)
      if (plan.after == nullptr)
        if (auto why = check_empty(plan)) return why;
    for (const auto& plan : plans) {
      auto why =
          plan.migrates ? convert_rows(plan, after, /*migrates=*/true) : update_indexes(plan);
      if (why) return why;
    }
    if (runs_migrate_)
      if (auto why = migrate(after, proposer)) return why;
    for (const auto& plan : plans)
      if (plan.checks_values && !plan.migrates)
        if (auto why = convert_rows(plan, after, /*migrates=*/false)) return why;
    // Constraints can depend on other rows, so all rows are converted before.
    for (const auto& plan : plans)
      if (plan.checks_constraints)
        if (auto why = check_rows(plan)) return why;
    return std::nullopt;
  }

  fault migrate(const contract_entry& to, const actor& proposer) {
    const transaction::on_behalf_of scope(tx_, proposer);
    const auto done = tx_.runner()->migrate(tx_, to);
    if (done) return std::nullopt;
    return refused(activation_fault::migration_failed, done.error(), "its migration failed");
  }

  /// Also charges for what the visitors do: they decode, check and index each row.
  result<std::vector<transaction::keyed_row>, refusal>
  scan(const table& table, const key_range& range, std::size_t limit) {
    TALLYMESH_TRY(auto page, tx_.scan(table, range, limit));
    for (const auto& [key, held] : page) {
      TALLYMESH_CHECK(tx_.charge_validation(table.fields));
      TALLYMESH_CHECK(tx_.charge(prices.value * row_view(*held.row).size()
                                 * (1 + table.indexes.size() / 2)));
    }
    return page;
  }

  /// Calls `visit` with each row of the table, until it returns why a row does not fit. The
  /// rows are read in pages, since the visitor may write to the table.
  template <class F>
  fault for_each_row(const table_plan& plan, F visit) {
    constexpr std::size_t page_rows = 256;
    const auto& table = plan.after ? *plan.after : *plan.before;
    const auto too_much_work = [&](const refusal& cause) {
      auto why = refused(activation_fault::too_much_work, cause,
                         table.full_name + " has too many rows for a version with migrate; "
                             + "change it in a version without");
      why->table = table.full_name;
      return why;
    };
    key_range rest;
    for (;;) {
      const auto page = scan(table, rest, page_rows);
      if (!page) return too_much_work(page.error());
      for (const auto& [key, stored] : *page) {
        const outcome_of_row done = visit(key, stored);
        if (done) continue;
        // Lack of gas, or of room in the block, is not the fault of this row.
        if (tx_.gas_used() == tx_.gas_limit() || done.error().why == outcome::block_full)
          return too_much_work(done.error());
        return invalid_row_refusal(plan, key, *stored.row, done.error());
      }
      if (page->size() < page_rows) return std::nullopt;
      rest.from = page->back().key;
      rest.from.push_back(0); // the smallest key after it
    }
  }

  fault check_empty(const table_plan& plan) {
    return for_each_row(plan, [&](const bytes&, const held_row&) {
      return refuse(outcome::unknown_table, plan.before->name);
    });
  }

  fault update_indexes(const table_plan& plan) {
    if (plan.added.empty() && plan.dropped.empty()) return std::nullopt;
    return for_each_row(plan, [&](const bytes& key, const held_row& stored) -> outcome_of_row {
      TALLYMESH_CHECK(check_key_lengths(*plan.after, *stored.row));
      std::vector<index_change> moved;
      append_entries(*plan.before, plan.dropped, key, *stored.row, /*add=*/false, moved);
      append_entries(*plan.after, plan.added, key, *stored.row, /*add=*/true, moved);
      // The change tells nodes that do not execute this block which rows have new entries.
      return tx_.write(*plan.after, key, stored, shared_bytes(without_salt(*stored.row)),
                       moved);
    });
  }

  /// With `migrates`, the rows still have their entries in the old indexes. Otherwise,
  /// `update_indexes` has moved these to the new indexes already.
  fault convert_rows(const table_plan& plan, const contract_entry& version, bool migrates) {
    const auto &indexed = migrates ? *plan.before : *plan.after, &table = *plan.after;
    const auto old_indexes = all_indexes(indexed), new_indexes = all_indexes(table);
    return for_each_row(plan, [&](const bytes& key, const held_row& stored) -> outcome_of_row {
      TALLYMESH_TRY(auto row, tx_.converted(version, table, migrates, key, *stored.row,
                                            max_migrated_row_gas));
      // A table's migration gives all indexes new slots. So even an unchanged row is written
      // then, to move its entries.
      if (has_same_fields(*stored.row, row) && !migrates) return {};
      std::vector<index_change> moved;
      append_entries(indexed, old_indexes, key, *stored.row, /*add=*/false, moved);
      append_entries(table, new_indexes, key, row, /*add=*/true, moved);
      return tx_.write(table, key, stored, std::move(row), moved);
    });
  }

  fault check_rows(const table_plan& plan) {
    return for_each_row(plan, [&](const bytes& key, const held_row& stored) {
      return tx_.check_constraints(*plan.after, key, *stored.row);
    });
  }

  transaction& tx_;
  const on_invalid_row on_invalid_row_;
  bool runs_migrate_ = false;
};

} // namespace

activation_refusal invalid_row_refusal(const table_plan& plan, const bytes& key, bytes_view row,
                                       const refusal& cause) {
  const auto& table = *plan.before;
  activation_refusal why{.table = table.full_name, .row = key_of_row(table, stored_row(row))};
  why.row_key = key;
  why.text = why.table + " row " + why.row;
  if (plan.after == nullptr) {
    why.why = activation_fault::table_has_rows;
    why.text = "it no longer declares " + why.table + ", and " + why.text + " is there";
  } else if (cause == changed_key()) {
    why.why = activation_fault::key_would_change;
    why.text += " does not fit: its key would change";
  } else {
    why.why = activation_fault::row_does_not_fit;
    why.cause = to_string(cause.why);
    why.detail = cause.detail;
    why.text += " does not fit: " + text_of(cause);
  }
  return why;
}

std::optional<std::string> mismatch(const proposed_version& proposed,
                                    const contract& declared) {
  if (declared.name == proposed.contract && declared.version == proposed.version)
    return std::nullopt;
  return "the file declares " + declared.name + " version " + std::to_string(declared.version)
         + ", but was proposed as " + proposed.contract + " version "
         + std::to_string(proposed.version);
}

result<bool, refusal> runs_migrate(transaction& tx, const contract& version) {
  if (!version.has_migrate) return false;
  if (tx.rules().find_table("mesh.versions") == nullptr) return true; // a set without built-ins
  TALLYMESH_TRY(
      const auto earlier,
      tx.get("mesh.versions", value_list{version.name, value(to_bytes(version.source.raw))}));
  return !earlier.has_value();
}

result<fault, refusal> activate(transaction& tx, std::string_view source, const actor& proposer,
                                const std::optional<proposed_version>& proposed,
                                on_invalid_row then) {
  const auto before = tx.mark();
  fault why;
  {
    const transaction::separate_gas budget(tx, std::min(tx.gas_of_activation(), migration_gas));
    why = activation(tx, then).run(source, proposer, proposed);
  }
  if (!why) return why;
  tx.rewind(before);
  // If earlier operations have filled more than half of the block, the version need not be at
  // fault. So we refuse only this operation, and not the version.
  if (before.writes.bytes > limits::max_block_change_bytes / 2
      && why->cause == to_string(outcome::block_full))
    return refuse(outcome::block_full, "");
  return why;
}

} // namespace tallymesh::contracts
