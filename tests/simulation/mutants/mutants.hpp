// Searches for seeds that fail when a check is removed. Each search runs in a process of its
// own, because a machine with a broken invariant ends its process.
#pragma once

#include "tests/simulation/mutants/rules.hpp"
#include "tools/lab/simulator/simulation.hpp"

#include <iosfwd>
#include <set>

namespace tallymesh::simulation {

struct named_rule {
  rule id;
  std::string_view name;
};
std::span<const named_rule> all_rules();
std::string_view to_string(rule rule_id);
std::optional<rule> rule_named(std::string_view name);
/// With `+` between the names; `none` if there are none.
std::string to_string(const rule_set& rule_ids);
std::optional<rule_set> rules_named(std::string_view names);
std::vector<rule> rules_of(const rule_set& rule_ids);
/// With these removed instead of `rule_ids`, the same seed must pass: none, or for several, all
/// but one.
std::vector<rule_set> fewer_than(const rule_set& rule_ids);

/// Which seeds to try, with which options.
struct hunt {
  rule_set without;
  std::uint16_t nodes = 4;
  std::uint64_t first_seed = 1, seeds = 1;
  /// See options::check_order.
  bool check_order = true;
  /// A script in tests/faults that decides about nodes and faults. Empty: the seed decides.
  std::string script = {};
  std::uint32_t strategies = strategy::all; ///< from which the seed selects
};
struct catch_of {
  std::uint64_t seed = 0;
  /// The violation, or `invariant` if a machine ended its process.
  std::string check;
  std::string text;
};
/// The first seed that fails.
std::optional<catch_of> go(const hunt& hunt);
/// All of tests/faults, as hunt::script names them.
std::vector<std::string> all_scripts();

/// A line of mutants.txt: rule or rules, nodes or `script` and its file, seed, strategies if
/// others than `all`, whether the order is checked, check.
struct caught {
  hunt where; ///< of one seed
  std::string check;
};
std::string line_of(const caught& detection);

/// A line `! rule unit test`: a test of unit_mutants shows it, and no seed.
struct shown_by_test {
  rule without = rule::none;
  std::string test;
};

/// The content of mutants.txt. A line `! rule open` means that nothing shows it.
struct mutant_list {
  std::vector<caught> seen;
  std::vector<shown_by_test> by_test;
  std::set<rule> unseen; ///< not shown by a seed, including those in by_test
};
mutant_list read_list(std::istream& input); ///< throws std::runtime_error that names the line

} // namespace tallymesh::simulation
