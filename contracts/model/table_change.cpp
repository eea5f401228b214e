#include "contracts/model/table_change.hpp"

#include <algorithm>

namespace tallymesh::contracts {

std::string_view to_string(change_phase phase) {
  static constexpr std::string_view names[] = {"building", "finishing", "undoing"};
  return names[static_cast<std::size_t>(phase)];
}

bool table::enforces_constraint(std::size_t index) const {
  return std::ranges::count(unique, index) > 0
         || std::ranges::count(references, index, &reference::index) > 0;
}

bool table_plan::builds_in_runs() const {
  return std::ranges::none_of(added,
                              [&](auto index) { return after->enforces_constraint(index); });
}

bool table_plan::has_work(change_phase phase) const {
  if (phase == change_phase::finishing) return converts || !dropped.empty();
  if (phase == change_phase::undoing) return !added.empty();
  return after == nullptr || checks_values || checks_constraints || !added.empty();
}

bool table_change::has_other_entries(bytes_view key, change_place last) const {
  if (phase == change_phase::building) return true;
  if (last >= since) return false; // that write has removed them
  const auto& name = plan.before->full_name;
  const bool was_written_while_building = last >= built.since;
  if (phase == change_phase::finishing || was_written_while_building) return true;
  // Otherwise the row has entries only if a step has visited it.
  return name < built.table
         || (name == built.table && built.cursor && order_of(key, *built.cursor) <= 0);
}

// --- comparing declarations

/// Whether a value of `before` can be stored differently in `after`, in a row or in a key. A
/// long decimal or a float stays the same text if its field becomes a text, but its key
/// changes, because it no longer sorts as a number.
static bool is_encoded_anew(const field& before, const field& after) {
  return (after.kind == field_kind::decimal || after.has_canonical_text()
          || before.kind == field_kind::long_decimal || before.is_float())
         && (before.kind != after.kind || before.scale != after.scale);
}

/// Whether every value of `before` is a value of `after`.
static bool accepts_all_values(const field& before, const field& after) {
  if (before.optional && !after.optional) return false;
  if (before.is_encrypted != after.is_encrypted || before.scale != after.scale) return false;
  if (before.kind == field_kind::one_of && after.kind == field_kind::one_of) {
    const std::set<std::string_view> allowed(after.choices.begin(), after.choices.end());
    return std::ranges::all_of(before.choices,
                               [&](const auto& x) { return allowed.contains(x); });
  }
  return before.kind == after.kind && after.min <= before.min && after.max >= before.max;
}

/// Whether `new_field` of `after` gets the values that another field has in `before`.
static bool takes_over_values(const table& before, const table& after, const field& new_field) {
  return std::ranges::any_of(after.renamed, [&](const auto& each) {
    return each.second == new_field.name && before.find_field(each.first) != nullptr;
  });
}

/// Whether these fields give the same keys in both tables. `optional` matters, because it puts
/// a mark before the value in the key.
static bool has_same_keys(const table& before, const field_numbers& old_fields,
                          const table& after, const field_numbers& new_fields) {
  return std::ranges::equal(old_fields, new_fields, [&](field_number i, field_number k) {
    const auto &old_field = before.fields[i], &new_field = after.fields[k];
    return old_field.name == new_field.name && old_field.optional == new_field.optional
           && !is_encoded_anew(old_field, new_field)
           && !takes_over_values(before, after, new_field);
  });
}

static bool accepts_all_rows(const table& before, const table& after) {
  const auto is_accepted = [&](const field& old_field) {
    const auto* new_field = after.find_field(old_field.name);
    return new_field != nullptr && accepts_all_values(old_field, *new_field);
  };
  const auto is_present = [&](const field& new_field) {
    return new_field.optional || before.find_field(new_field.name);
  };
  return std::ranges::all_of(before.fields, is_accepted)
         && std::ranges::all_of(after.fields, is_present)
         && has_same_keys(before, before.key, after, after.key);
}

/// Whether `after` has a `unique`, a reference or a `check` that the rows of `before` have not
/// passed. Equal slots mean the same index. A `check` without a digest counts as new.
static bool has_new_constraints(const table& before, const table& after) {
  const auto was_unique = [&](std::uint8_t index) {
    return std::ranges::any_of(before.unique,
                               [&](auto i) { return before.slot(i) == after.slot(index); });
  };
  const auto was_reference = [&](const reference& new_reference) {
    return std::ranges::any_of(before.references, [&](const reference& old_reference) {
      return old_reference.table == new_reference.table
             && before.slot(old_reference.index) == after.slot(new_reference.index);
    });
  };
  return !std::ranges::all_of(after.unique, was_unique)
         || !std::ranges::all_of(after.references, was_reference)
         || (after.has_check && (!after.check_code || before.check_code != after.check_code));
}

/// The indexes of `owner` whose slots `other` does not use.
static std::vector<std::uint8_t> indexes_only_in(const table& owner, const table& other) {
  std::set<std::uint8_t> used;
  for (std::size_t i = 0; i < other.indexes.size(); ++i)
    used.insert(other.slot(i));
  std::vector<std::uint8_t> found;
  for (std::size_t i = 0; i < owner.indexes.size(); ++i)
    if (!used.contains(owner.slot(i))) found.push_back(static_cast<std::uint8_t>(i));
  return found;
}

// --- plans

static void assign_slots(const table& before, table& after, bool migrates) {
  std::set<std::uint8_t> used;
  for (std::size_t i = 0; i < before.indexes.size(); ++i)
    used.insert(before.slot(i));
  after.slots.clear();
  std::uint8_t free_slot = 0;
  for (const auto& index : after.indexes) {
    // A migration can change any value, so it keeps no index, not even one over the same
    // fields.
    const auto same = std::ranges::find_if(before.indexes, [&](const field_numbers& old) {
      return !migrates && has_same_keys(before, old, after, index);
    });
    if (same != before.indexes.end()) {
      after.slots.push_back(before.slot(same - before.indexes.begin()));
      continue;
    }
    while (used.contains(free_slot))
      ++free_slot;
    after.slots.push_back(free_slot++);
  }
}

/// Unlike `has_same_keys`, this is only about the primary key. It lets the kind of a field
/// change to a comparable one, and does not look at renamed fields.
bool has_same_key(const table& before, const table& after) {
  return std::ranges::equal(before.key, after.key, [&](field_number old, field_number next) {
    const auto &one = before.fields[old], &other = after.fields[next];
    return one.name == other.name && are_comparable(one.kind, other.kind)
           && one.scale == other.scale;
  });
}

void assign_slots(const contract& before, contract& after) {
  for (auto& each : after.tables)
    if (const auto* old = before.find_table(each.name))
      assign_slots(*old, each, each.migrates_from == before.version);
}

/// Whether a row of `before` can get other names, values or encodings in `after`.
static bool converts_rows(const table& before, const table& after) {
  const auto is_converted = [&](const field& old_field) {
    const auto* new_field = after.find_renamed(old_field.name);
    return new_field != nullptr
           && (new_field->name != old_field.name || is_encoded_anew(old_field, *new_field));
  };
  const auto gets_default = [&](const field& new_field) {
    const auto* old_field = before.find_field(new_field.name);
    return !new_field.optional && !new_field.default_value.is_null()
           && (old_field == nullptr || old_field->optional);
  };
  return std::ranges::any_of(before.fields, is_converted)
         || std::ranges::any_of(after.fields, gets_default);
}

static table_plan plan_for(const table& before, const table& after, bool migrates) {
  table_plan plan{&before, &after, migrates};
  plan.converts = migrates || converts_rows(before, after);
  plan.checks_values = plan.converts || !accepts_all_rows(before, after);
  // Even a `check` that stays the same has not seen the rows in their converted form.
  plan.checks_constraints =
      has_new_constraints(before, after) || (plan.converts && after.has_check);
  plan.added = indexes_only_in(after, before);
  plan.dropped = indexes_only_in(before, after);
  return plan;
}

std::vector<table_plan> plans_for(const contract& before, const contract& after) {
  std::vector<table_plan> plans;
  for (const auto& each : before.tables) {
    const auto* next = after.find_table(each.name);
    plans.push_back(next ? plan_for(each, *next, next->migrates_from == before.version)
                         : table_plan{&each});
  }
  return plans;
}

contract_entry version_during(const contract_change& change) {
  auto entry = change.phase == change_phase::finishing ? *change.after : *change.before;
  entry.change = std::make_shared<const contract_change>(change);
  for (auto& plan : plans_for(change.before->declared, change.after->declared)) {
    if (!plan.has_work(change.phase)) continue;
    // The table is always found: only `after` can lack it, and a removed table has no work in
    // the phase finishing, in which `after` is in force.
    auto& table = *std::ranges::find(entry.declared.tables, plan.before->name, &table::name);
    table.change = std::make_shared<const table_change>(table_change{change, std::move(plan)});
  }
  return entry;
}

contract_entry without_history(contract_entry entry) {
  entry.change = nullptr;
  for (auto& each : entry.declared.tables) {
    each.change = nullptr;
    each.conversion.reset();
  }
  return entry;
}

} // namespace tallymesh::contracts
