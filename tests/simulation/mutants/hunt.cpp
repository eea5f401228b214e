// Searches for a seed that shows each missing check, and prints lines for mutants.txt.
//
//   hunt_mutants > found.txt
//   hunt_mutants --seeds 20000 s7_5_gap s9_batches   # these only, and how far
//   hunt_mutants --scripts --seeds 100 s12_reset     # in all scripts of tests/faults
//   hunt_mutants far_apart.fault s12_reset           # in this one
//   hunt_mutants --strategies all+forge s17_links    # with these attackers only
//   hunt_mutants --again mutants.txt                 # those whose line no longer holds
#include "tests/simulation/mutants/mutants.hpp"

#include <cstdlib>
#include <fstream>
#include <iostream>
#include <sstream>

using namespace tallymesh;
using namespace tallymesh::simulation;

namespace {

constexpr std::uint64_t at_once = 500; ///< before the next size of mesh is tried
constexpr std::uint64_t at_once_of_a_script = 10;

using found = std::pair<hunt, catch_of>;

bool is_conclusive(const hunt& one) {
  for (const auto& each : fewer_than(one.without)) {
    auto other = one;
    other.without = each;
    const auto failed = go(other);
    if (!failed) continue;
    if (each == rule::none)
      std::cout << "# seed " << one.first_seed << " of "
                << (one.script.empty() ? std::to_string(one.nodes) + " nodes" : one.script)
                << " fails with all checks: [" << failed->check << "] " << failed->text
                << std::endl;
    return false;
  }
  return true;
}

/// The first seed that fails without the rules and passes with any of them.
std::optional<found> search_here(hunt here) {
  const auto end = here.first_seed + here.seeds;
  while (const auto failed = go(here)) {
    auto one = here;
    one.first_seed = failed->seed;
    one.seeds = 1;
    if (is_conclusive(one)) return found{one, *failed};
    here.first_seed = failed->seed + 1;
    here.seeds = end - here.first_seed;
  }
  return std::nullopt;
}

/// Either scripts, or seeds with one set of strategies after the other.
struct search_space {
  std::vector<std::string> scripts;
  std::vector<std::uint32_t> strategies{strategy::all,
                                        strategy::forge,
                                        strategy::overreach,
                                        strategy::treason,
                                        strategy::all | strategy::forge | strategy::overreach
                                            | strategy::flood,
                                        strategy::all | strategy::accuse,
                                        strategy::all | strategy::epochs,
                                        strategy::all | strategy::reads,
                                        strategy::all | strategy::quotas | strategy::reads};
};

/// Meshes of four, seven and one node in turn, or the scripts.
std::vector<hunt> places(const rule_set& rules, bool check_order,
                         const std::vector<std::string>& scripts, std::uint32_t strategies) {
  std::vector<hunt> hunts;
  for (const auto& each : scripts)
    hunts.push_back({rules, 0, 1, at_once_of_a_script, check_order, each});
  if (scripts.empty())
    for (const std::uint16_t nodes : {4, 7, 1})
      hunts.push_back({rules, nodes, 1, at_once, check_order, {}, strategies});
  return hunts;
}

std::optional<found> search(std::vector<hunt> here, std::uint64_t seeds) {
  for (const auto step = here.front().seeds; here.front().first_seed <= seeds;)
    for (auto& each : here) {
      each.seeds = std::min(step, seeds + 1 - each.first_seed);
      if (auto x = search_here(each)) return x;
      each.first_seed += step;
    }
  return std::nullopt;
}

void report(const rule_set& rules, bool check_order, std::uint64_t seeds,
            const search_space& where) {
  std::size_t examined = 0;
  for (const auto each : where.strategies) {
    const auto here = places(rules, check_order, where.scripts, each);
    if (const auto x = search(here, seeds)) {
      std::cout << line_of({x->first, x->second.check}) << std::endl;
      return;
    }
    examined += here.size();
    if (!where.scripts.empty()) break; // scripts select the attacks
  }
  std::cout << "! " << to_string(rules) << " open (not in " << examined << " x " << seeds
            << " seeds" << (check_order ? "" : " with the order unchecked") << ")" << std::endl;
}

bool holds(const caught& detection) {
  const auto now = go(detection.where);
  return now && now->check == detection.check && is_conclusive(detection.where);
}

/// Prints the list again. Only lines that no longer hold are searched again.
void renew(std::istream& list, std::uint64_t seeds) {
  for (std::string line; std::getline(list, line);) {
    std::istringstream alone(line);
    const auto read = read_list(alone);
    if (read.seen.empty() || holds(read.seen.front())) {
      std::cout << line << std::endl;
      continue;
    }
    const auto& where = read.seen.front().where;
    search_space same{{}, {where.strategies}};
    if (!where.script.empty()) same.scripts.push_back(where.script);
    report(where.without, where.check_order, seeds, same);
  }
}

} // namespace

int main(int count, char** words) try {
  std::uint64_t seeds = 20'000;
  std::vector<rule_set> wanted;
  search_space where;
  for (int i = 1; i < count; ++i) {
    const std::string word = words[i];
    const auto rules = rules_named(word);
    if (word == "--seeds" && i + 1 < count) {
      seeds = std::strtoull(words[++i], nullptr, 10);
    } else if (word == "--scripts") {
      where.scripts = all_scripts();
    } else if (word.ends_with(".fault")) {
      where.scripts.push_back(word);
    } else if (word == "--strategies" && i + 1 < count) {
      const auto strategies = strategy::named(words[++i]);
      if (!strategies) throw std::runtime_error(std::string(words[i]) + ": unknown strategies");
      where.strategies = {*strategies};
    } else if (word == "--again" && i + 1 < count) {
      std::ifstream list(words[++i]);
      if (!list) throw std::runtime_error(std::string(words[i]) + " cannot be read");
      renew(list, seeds);
      return 0;
    } else if (rules) {
      wanted.push_back(*rules);
    } else {
      throw std::runtime_error(
          word
          + ": unknown check; usage: hunt_mutants [--seeds N] [--strategies NAMES | --scripts "
            "| "
            "FILE.fault...] [CHECK...], or: hunt_mutants [--seeds N] --again LIST");
    }
  }
  if (wanted.empty())
    for (const auto& each : all_rules())
      wanted.push_back(each.id);
  std::cout << "# check, nodes or script, seed, strategies if not the default, order|effect, "
               "violation\n";
  for (const auto each : wanted) {
    report(each, true, seeds, where);
    if (to_string(each).starts_with("s15_")) report(each, false, seeds, where);
  }
} catch (const std::runtime_error& wrong) {
  std::cerr << "hunt_mutants: " << wrong.what() << '\n';
  return 2;
}
