#include "contracts/model/table_change.hpp"

#include <algorithm>

namespace tallymesh::contracts {

std::string_view to_string(change_phase x) {
  static constexpr std::string_view names[] = {"building", "finishing", "undoing"};
  return names[static_cast<std::size_t>(x)];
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
  return phase == change_phase::finishing || last >= built.since || name < built.table
         || (name == built.table && built.cursor && order_of(key, *built.cursor) <= 0);
}

// --- comparing declarations

/// Whether a value of `a` can be stored differently in `b`.
static bool is_encoded_anew(const field& a, const field& b) {
  return (b.kind == field_kind::decimal || b.has_canonical_text()
          || a.kind == field_kind::long_decimal || a.is_float())
         && (a.kind != b.kind || a.scale != b.scale);
}

/// Whether every value of `a` is a value of `b`.
static bool accepts_all_values(const field& a, const field& b) {
  if (a.optional && !b.optional) return false;
  if (a.is_encrypted != b.is_encrypted || a.scale != b.scale) return false;
  if (a.kind == field_kind::one_of && b.kind == field_kind::one_of) {
    const std::set<std::string_view> allowed(b.choices.begin(), b.choices.end());
    return std::ranges::all_of(a.choices, [&](const auto& x) { return allowed.contains(x); });
  }
  return a.kind == b.kind && b.min <= a.min && b.max >= a.max;
}

/// Whether `y` of `b` gets the values that another field has in `a`.
static bool takes_over_values(const table& a, const table& b, const field& y) {
  return std::ranges::any_of(b.renamed, [&](const auto& each) {
    return each.second == y.name && a.find_field(each.first) != nullptr;
  });
}

/// Whether these fields give the same keys in both tables.
static bool has_same_keys(const table& a, const field_numbers& in_a, const table& b,
                          const field_numbers& in_b) {
  return std::ranges::equal(in_a, in_b, [&](field_number i, field_number k) {
    const auto &x = a.fields[i], &y = b.fields[k];
    return x.name == y.name && x.optional == y.optional && !is_encoded_anew(x, y)
           && !takes_over_values(a, b, y);
  });
}

static bool accepts_all_rows(const table& a, const table& b) {
  const auto is_accepted = [&](const field& x) {
    const auto* y = b.find_field(x.name);
    return y != nullptr && accepts_all_values(x, *y);
  };
  const auto is_present = [&](const field& y) { return y.optional || a.find_field(y.name); };
  return std::ranges::all_of(a.fields, is_accepted) && std::ranges::all_of(b.fields, is_present)
         && has_same_keys(a, a.key, b, b.key);
}

/// Whether `b` has a `unique`, a reference or a `check` that the rows of `a` have not passed.
/// Equal slots mean the same index. A `check` without a digest counts as new.
static bool has_new_constraints(const table& a, const table& b) {
  const auto was_unique = [&](std::uint8_t index) {
    return std::ranges::any_of(a.unique, [&](auto i) { return a.slot(i) == b.slot(index); });
  };
  const auto was_reference = [&](const reference& y) {
    return std::ranges::any_of(a.references, [&](const reference& x) {
      return x.table == y.table && a.slot(x.index) == b.slot(y.index);
    });
  };
  return !std::ranges::all_of(b.unique, was_unique)
         || !std::ranges::all_of(b.references, was_reference)
         || (b.has_check && (!b.check_code || a.check_code != b.check_code));
}

/// The indexes of `a` whose slots `b` does not use.
static std::vector<std::uint8_t> indexes_only_in(const table& a, const table& b) {
  std::set<std::uint8_t> used;
  for (std::size_t i = 0; i < b.indexes.size(); ++i)
    used.insert(b.slot(i));
  std::vector<std::uint8_t> found;
  for (std::size_t i = 0; i < a.indexes.size(); ++i)
    if (!used.contains(a.slot(i))) found.push_back(static_cast<std::uint8_t>(i));
  return found;
}

// --- plans

static void assign_slots(const table& before, table& after, bool migrates) {
  std::set<std::uint8_t> used;
  for (std::size_t i = 0; i < before.indexes.size(); ++i)
    used.insert(before.slot(i));
  after.slots.clear();
  std::uint8_t free = 0;
  for (const auto& index : after.indexes) {
    const auto same = std::ranges::find_if(before.indexes, [&](const field_numbers& old) {
      return !migrates && has_same_keys(before, old, after, index);
    });
    if (same != before.indexes.end()) {
      after.slots.push_back(before.slot(same - before.indexes.begin()));
      continue;
    }
    while (used.contains(free))
      ++free;
    after.slots.push_back(free++);
  }
}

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

/// Whether a row of `a` can get other names, values or encodings in `b`.
static bool converts_rows(const table& a, const table& b) {
  const auto is_converted = [&](const field& x) {
    const auto* y = b.find_renamed(x.name);
    return y != nullptr && (y->name != x.name || is_encoded_anew(x, *y));
  };
  const auto gets_default = [&](const field& y) {
    const auto* x = a.find_field(y.name);
    return !y.optional && !y.default_value.is_null() && (x == nullptr || x->optional);
  };
  return std::ranges::any_of(a.fields, is_converted)
         || std::ranges::any_of(b.fields, gets_default);
}

static table_plan plan_for(const table& before, const table& after, bool migrates) {
  table_plan plan{&before, &after, migrates};
  plan.converts = migrates || converts_rows(before, after);
  plan.checks_values = plan.converts || !accepts_all_rows(before, after);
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
