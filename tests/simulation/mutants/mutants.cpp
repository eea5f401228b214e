#include "tests/simulation/mutants/mutants.hpp"

#include "tools/lab/faults/director.hpp"
#include "tools/lab/faults/language/parser.hpp"

#include <algorithm>
#include <csignal>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <iomanip>
#include <istream>
#include <sstream>
#include <stdexcept>
#include <sys/mman.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <unistd.h>

namespace tallymesh::simulation {

namespace {

constexpr named_rule rules[] = {
    {rule::s1_announced_below_a_fork, "s1_announced_below_a_fork"},
    {rule::s1_announced_is_fetched, "s1_announced_is_fetched"},
    {rule::s1_available_at_a_quorum, "s1_available_at_a_quorum"},
    {rule::s1_available_below_a_fork, "s1_available_below_a_fork"},
    {rule::s1_below_a_fork_is_work, "s1_below_a_fork_is_work"},
    {rule::s1_certified_forks_are_followed, "s1_certified_forks_are_followed"},
    {rule::s1_certified_forks_are_stored, "s1_certified_forks_are_stored"},
    {rule::s1_cuts_do_not_hide_claims, "s1_cuts_do_not_hide_claims"},
    {rule::s1_forks_are_no_work, "s1_forks_are_no_work"},
    {rule::s1_evidence_is_sent, "s1_evidence_is_sent"},
    {rule::s1_fetched_at_once, "s1_fetched_at_once"},
    {rule::s1_gaps_are_fetched, "s1_gaps_are_fetched"},
    {rule::s1_false_claims_are_ignored, "s1_false_claims_are_ignored"},
    {rule::s1_on_its_chain, "s1_on_its_chain"},
    {rule::s1_other_branch_is_sent, "s1_other_branch_is_sent"},
    {rule::s1_evidence_again_on_link_up, "s1_evidence_again_on_link_up"},
    {rule::s1_signed, "s1_signed"},
    {rule::s2_limits_of_a_cut, "s2_limits_of_a_cut"},
    {rule::s2_on_the_parents_cut, "s2_on_the_parents_cut"},
    {rule::s2_obsolete_cuts_are_dropped, "s2_obsolete_cuts_are_dropped"},
    {rule::s4_certificates_are_verified, "s4_certificates_are_verified"},
    {rule::s4_late_votes_are_compared, "s4_late_votes_are_compared"},
    {rule::s4_late_votes_are_verified, "s4_late_votes_are_verified"},
    {rule::s5_finalization_clears, "s5_finalization_clears"},
    {rule::s5_never_jump, "s5_never_jump"},
    {rule::s6_best_parent, "s6_best_parent"},
    {rule::s6_early_has_room, "s6_early_has_room"},
    {rule::s6_early_is_excused, "s6_early_is_excused"},
    {rule::s6_early_is_small, "s6_early_is_small"},
    {rule::s6_early_is_suspended, "s6_early_is_suspended"},
    {rule::s6_early_not_after_failure, "s6_early_not_after_failure"},
    {rule::s6_early_not_forked, "s6_early_not_forked"},
    {rule::s6_justification, "s6_justification"},
    {rule::s6_not_after_nullify, "s6_not_after_nullify"},
    {rule::s6_one_proposal, "s6_one_proposal"},
    {rule::s7_1_current_view, "s7_1_current_view"},
    {rule::s7_2_first_proposal, "s7_2_first_proposal"},
    {rule::s7_2_signed_by_leader, "s7_2_signed_by_leader"},
    {rule::s7_3_not_after_nullify, "s7_3_not_after_nullify"},
    {rule::s7_3_one_notarize, "s7_3_one_notarize"},
    {rule::s7_4_certified_parent, "s7_4_certified_parent"},
    {rule::s7_5_gap, "s7_5_gap"},
    {rule::s7_6_bytes_of_others_cuts, "s7_6_bytes_of_others_cuts"},
    {rule::s7_6_cut_descends, "s7_6_cut_descends"},
    {rule::s7_6_cut_grows, "s7_6_cut_grows"},
    {rule::s7_6_evidence, "s7_6_evidence"},
    {rule::s7_6_executed_below, "s7_6_executed_below"},
    {rule::s7_6_execution, "s7_6_execution"},
    {rule::s7_6_height, "s7_6_height"},
    {rule::s7_6_limits, "s7_6_limits"},
    {rule::s7_6_limits_of_others_cuts, "s7_6_limits_of_others_cuts"},
    {rule::s7_6_time, "s7_6_time"},
    {rule::s7_7_batches, "s7_7_batches"},
    {rule::s7_7_fetched, "s7_7_fetched"},
    {rule::s7_7_fetched_elsewhere, "s7_7_fetched_elsewhere"},
    {rule::s7_blocks_fetched, "s7_blocks_fetched"},
    {rule::s7_blocks_fetched_elsewhere, "s7_blocks_fetched_elsewhere"},
    {rule::s8_absent_nodes_count, "s8_absent_nodes_count"},
    {rule::s8_ahead_not_after_finalize, "s8_ahead_not_after_finalize"},
    {rule::s8_current_view, "s8_current_view"},
    {rule::s8_invalid_proposal, "s8_invalid_proposal"},
    {rule::s8_leader_gave_up, "s8_leader_gave_up"},
    {rule::s8_not_after_finalize, "s8_not_after_finalize"},
    {rule::s8_others_gave_up, "s8_others_gave_up"},
    {rule::s8_skips_ahead, "s8_skips_ahead"},
    {rule::s8_timer, "s8_timer"},
    {rule::s9_above_finalized, "s9_above_finalized"},
    {rule::s9_batches, "s9_batches"},
    {rule::s9_not_after_nullify, "s9_not_after_nullify"},
    {rule::s9_not_beside_another, "s9_not_beside_another"},
    {rule::s9_notarization, "s9_notarization"},
    {rule::s9_once, "s9_once"},
    {rule::s10_batches, "s10_batches"},
    {rule::s10_halts, "s10_halts"},
    {rule::s10_prune_after_executing, "s10_prune_after_executing"},
    {rule::s11_empty_is_no_work, "s11_empty_is_no_work"},
    {rule::s11_new_batches, "s11_new_batches"},
    {rule::s11_open_suffix, "s11_open_suffix"},
    {rule::s11_timers_need_work, "s11_timers_need_work"},
    {rule::s12_backoff, "s12_backoff"},
    {rule::s12_bound, "s12_bound"},
    {rule::s12_late_notarizations_count, "s12_late_notarizations_count"},
    {rule::s12_reset, "s12_reset"},
    {rule::s13_declines, "s13_declines"},
    {rule::s13_pause_ends, "s13_pause_ends"},
    {rule::s13_quorum_is_heard, "s13_quorum_is_heard"},
    {rule::s13_relay, "s13_relay"},
    {rule::s13_slower_than_a_quorum, "s13_slower_than_a_quorum"},
    {rule::s13_witnesses, "s13_witnesses"},
    {rule::s13_skips_the_silent, "s13_skips_the_silent"},
    {rule::s14_announced_again, "s14_announced_again"},
    {rule::s14_certificates, "s14_certificates"},
    {rule::s14_finalization, "s14_finalization"},
    {rule::s14_have_on_link_up, "s14_have_on_link_up"},
    {rule::s14_idle_gets_no_votes, "s14_idle_gets_no_votes"},
    {rule::s14_no_work, "s14_no_work"},
    {rule::s14_nullify_again, "s14_nullify_again"},
    {rule::s14_one_push_a_delta, "s14_one_push_a_delta"},
    {rule::s14_own_proposal, "s14_own_proposal"},
    {rule::s14_own_votes, "s14_own_votes"},
    {rule::s14_pushes, "s14_pushes"},
    {rule::s14_status, "s14_status"},
    {rule::s14_status_on_link_up, "s14_status_on_link_up"},
    {rule::s14_work, "s14_work"},
    {rule::s15_accepted_when_stored, "s15_accepted_when_stored"},
    {rule::s15_batches, "s15_batches"},
    {rule::s15_batches_before_sending, "s15_batches_before_sending"},
    {rule::s15_before_sending, "s15_before_sending"},
    {rule::s15_block, "s15_block"},
    {rule::s15_certificate, "s15_certificate"},
    {rule::s15_proposal, "s15_proposal"},
    {rule::s15_vote, "s15_vote"},
    {rule::s16_certificates, "s16_certificates"},
    {rule::s16_first_proposal, "s16_first_proposal"},
    {rule::s16_forks, "s16_forks"},
    {rule::s16_frontier, "s16_frontier"},
    {rule::s16_observe_only, "s16_observe_only"},
    {rule::s16_own_hole_is_filled, "s16_own_hole_is_filled"},
    {rule::s16_own_lane, "s16_own_lane"},
    {rule::s16_own_lane_in_doubt, "s16_own_lane_in_doubt"},
    {rule::s16_own_log, "s16_own_log"},
    {rule::s16_own_number_is_known, "s16_own_number_is_known"},
    {rule::s16_own_votes_count, "s16_own_votes_count"},
    {rule::s16_peers_send_own_votes, "s16_peers_send_own_votes"},
    {rule::s16_proposal, "s16_proposal"},
    {rule::s16_votes, "s16_votes"},
    {rule::s17_7_forgets, "s17_7_forgets"},
    {rule::s17_7_keeps_stored_blocks, "s17_7_keeps_stored_blocks"},
    {rule::s17_8_any_depth, "s17_8_any_depth"},
    {rule::s17_8_needs_a_quorum, "s17_8_needs_a_quorum"},
    {rule::s17_asks_again, "s17_asks_again"},
    {rule::s17_batches_link, "s17_batches_link"},
    {rule::s17_batches_signed, "s17_batches_signed"},
    {rule::s17_blocks_by_leaders, "s17_blocks_by_leaders"},
    {rule::s17_certificate, "s17_certificate"},
    {rule::s17_silent_peers_are_skipped, "s17_silent_peers_are_skipped"},
    {rule::s17_links, "s17_links"},
    {rule::s17_not_before_it_serves, "s17_not_before_it_serves"},
    {rule::s17_ranges, "s17_ranges"},
    {rule::s17_ranges_by_leaders, "s17_ranges_by_leaders"},
    {rule::s18_forks_contradict, "s18_forks_contradict"},
    {rule::s18_forks_signed, "s18_forks_signed"},
    {rule::s18_in_blocks, "s18_in_blocks"},
    {rule::s18_once, "s18_once"},
    {rule::s18_once_on_a_chain, "s18_once_on_a_chain"},
    {rule::s18_reported, "s18_reported"},
    {rule::s18_two_batches, "s18_two_batches"},
    {rule::s18_two_proposals, "s18_two_proposals"},
    {rule::s18_votes_of_certificates, "s18_votes_of_certificates"},
    {rule::s22_no_batches, "s22_no_batches"},
    {rule::s22_not_before_sealing, "s22_not_before_sealing"},
    {rule::s22_open_closing_is_work, "s22_open_closing_is_work"},
    {rule::s22_same_voter_set, "s22_same_voter_set"},
    {rule::s22_sealed_after_restart, "s22_sealed_after_restart"},
    {rule::s22_sealed_is_work, "s22_sealed_is_work"},
    {rule::s22_waits_for_execution, "s22_waits_for_execution"},
    {rule::s23_flush_is_not_delivered, "s23_flush_is_not_delivered"},
    {rule::s23_names_the_closing_block, "s23_names_the_closing_block"},
    {rule::s23_only_flush_blocks, "s23_only_flush_blocks"},
    {rule::s23_proof, "s23_proof"},
    {rule::s23_ranges_skip_flush_blocks, "s23_ranges_skip_flush_blocks"},
    {rule::s24_old_finalization, "s24_old_finalization"},
    {rule::s24_only_voters, "s24_only_voters"},
    {rule::s25_old_evidence, "s25_old_evidence"},
    {rule::s25_queue_is_taken_over, "s25_queue_is_taken_over"},
    {rule::s25_resealed, "s25_resealed"},
    {rule::s25_retired_lane_in_blocks, "s25_retired_lane_in_blocks"},
    {rule::s25_retired_lane_in_cuts, "s25_retired_lane_in_cuts"},
    {rule::s25_void_batches, "s25_void_batches"},
    {rule::s26_batches_across_epochs, "s26_batches_across_epochs"},
    {rule::s26_consensus_greets, "s26_consensus_greets"},
    {rule::s26_heights, "s26_heights"},
    {rule::s26_mempool_greets, "s26_mempool_greets"},
    {rule::s26_other_epochs, "s26_other_epochs"},
    {rule::s28_retired_asks_nothing, "s28_retired_asks_nothing"},
    {rule::s30_available_base, "s30_available_base"},
    {rule::s30_certificates, "s30_certificates"},
    {rule::s30_consent, "s30_consent"},
    {rule::s30_intact, "s30_intact"},
    {rule::s30_lost_part, "s30_lost_part"},
    {rule::s30_more_than_f, "s30_more_than_f"},
    {rule::s30_notarized_base, "s30_notarized_base"},
    {rule::s31_accepted_when_final, "s31_accepted_when_final"},
    {rule::s31_next_voter, "s31_next_voter"},
    {rule::s31_own_origin_signatures, "s31_own_origin_signatures"},
    {rule::s31_share_of_the_queue, "s31_share_of_the_queue"},
    {rule::s31_unchanged, "s31_unchanged"},
    {rule::s11_deferred_is_work, "s11_deferred_is_work"},
    {rule::s32_max_window, "s32_max_window"},
    {rule::s32_window, "s32_window"},
    {rule::s32_budget, "s32_budget"},
    {rule::s32_witnesses, "s32_witnesses"},
    {rule::s35_above_frontier, "s35_above_frontier"},
    {rule::s35_asks, "s35_asks"},
    {rule::s35_backlog, "s35_backlog"},
    {rule::s35_covered, "s35_covered"},
    {rule::s35_empty_blocks, "s35_empty_blocks"},
    {rule::s35_notarized, "s35_notarized"},
    {rule::s35_repeat, "s35_repeat"},
    {rule::s35_round, "s35_round"},
    {rule::s35_silent, "s35_silent"},
    {rule::s35_unknown_backlog, "s35_unknown_backlog"},
    {rule::s40_digest, "s40_digest"},
    {rule::s40_equal_time, "s40_equal_time"},
    {rule::s40_erased_at_witnesses, "s40_erased_at_witnesses"},
    {rule::s40_full_parts, "s40_full_parts"},
    {rule::s40_offered_by_witnesses, "s40_offered_by_witnesses"},
    {rule::s40_signatures, "s40_signatures"},
    {rule::s40_timeout, "s40_timeout"},
    {rule::s41_batches, "s41_batches"},
    {rule::s41_batches_signed, "s41_batches_signed"},
    {rule::s41_block, "s41_block"},
    {rule::s41_finalization, "s41_finalization"},
    {rule::s41_leader, "s41_leader"},
    {rule::s41_proof, "s41_proof"},
};

constexpr bool as_declared() {
  for (std::size_t i = 0; i < std::size(rules); ++i)
    if (rules[i].id != static_cast<rule>(i + 1)) return false; // 0 is `none`
  return std::size(rules) + 1 == rule_count;
}
static_assert(as_declared(), "each rule stands here once, in the order of rules.hpp");

/// Processor time for a seed, as much as thousands of normal runs. Some mutants never end.
constexpr time_t max_run_s = 5;
/// Others end late: s9_notarization can need more than 5 s on a slow machine.
constexpr time_t max_mutant_run_s = 15;

/// Shared with the searching process, which can end at any time.
struct shared_note {
  std::uint64_t seed = 0;
  bool found = false;
  char check[64] = {};
  char text[256] = {};
};

template <std::size_t N>
void copy(char (&to)[N], const std::string& text) {
  const auto size = std::min(text.size(), N - 1);
  std::memcpy(to, text.data(), size);
  to[size] = 0;
}

class shared_memory {
public:
  shared_memory() {
    void* at = mmap(nullptr, sizeof(shared_note), PROT_READ | PROT_WRITE,
                    MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (at == MAP_FAILED) throw std::runtime_error("no shared memory for a hunt");
    note_ = new (at) shared_note;
  }
  ~shared_memory() { munmap(note_, sizeof(shared_note)); }
  shared_memory(const shared_memory&) = delete;
  shared_memory& operator=(const shared_memory&) = delete;
  shared_note& operator*() { return *note_; }
  shared_note* operator->() { return note_; }

private:
  shared_note* note_;
};

faults::script read_script(const std::string& name) {
  std::ifstream file(std::filesystem::path(FAULT_SCRIPTS) / name);
  std::ostringstream text;
  if (!file || !(text << file.rdbuf())) throw std::runtime_error(name + " cannot be read");
  auto script = faults::parse_script(text.str(), name);
  if (!script) throw std::runtime_error(script.error().context);
  return std::move(*script);
}

outcome run_script(const faults::script& script, options chosen) {
  faults::director directing(script, chosen.seed);
  chosen.nodes = script.nodes;
  chosen.directed = directing.direction();
  return run(chosen);
}

[[noreturn]] void hunt_here(const hunt& hunt, const std::optional<faults::script>& script,
                            shared_note& note) {
  // Hides the message about the broken invariant.
  if (!std::freopen("/dev/null", "w", stderr)) _exit(3);
  left_out = hunt.without; // of this process
  options chosen;
  chosen.nodes = hunt.nodes;
  chosen.check_order = hunt.check_order;
  chosen.strategies = hunt.strategies;
  const auto limit_s = rules_of(hunt.without).empty() ? max_run_s : max_mutant_run_s;
  for (std::uint64_t i = 0; i < hunt.seeds; ++i) {
    note.seed = chosen.seed = hunt.first_seed + i;
    const itimerval limit{{0, 0}, {limit_s, 0}};
    setitimer(ITIMER_PROF, &limit, nullptr);
    const auto one = script ? run_script(*script, chosen) : run(chosen);
    if (one.passed()) continue;
    copy(note.check, one.violations.front().rule);
    copy(note.text, one.violations.front().text);
    note.found = true;
    break;
  }
  _exit(0);
}

} // namespace

std::span<const named_rule> all_rules() { return rules; }

std::string_view to_string(rule rule_id) {
  for (const auto& each : rules)
    if (each.id == rule_id) return each.name;
  return "none";
}

std::optional<rule> rule_named(std::string_view name) {
  if (name == "none") return rule::none;
  for (const auto& each : rules)
    if (each.name == name) return each.id;
  return std::nullopt;
}

std::vector<rule> rules_of(const rule_set& rule_ids) {
  std::vector<rule> found;
  for (const auto& each : rules)
    if (rule_ids.contains(each.id)) found.push_back(each.id);
  return found;
}

std::vector<rule_set> fewer_than(const rule_set& rule_ids) {
  std::vector<rule_set> sets{rule::none};
  const auto broken = rules_of(rule_ids);
  for (std::size_t kept = 0; kept < broken.size() && broken.size() > 1; ++kept) {
    auto& rest = sets.emplace_back();
    for (std::size_t i = 0; i < broken.size(); ++i)
      if (i != kept) rest.add(broken[i]);
  }
  return sets;
}

std::string to_string(const rule_set& rule_ids) {
  std::string names;
  for (const auto each : rules_of(rule_ids))
    (names += names.empty() ? "" : "+") += to_string(each);
  return names.empty() ? "none" : names;
}

std::optional<rule_set> rules_named(std::string_view names) {
  rule_set found;
  for (bool more = true; more;) {
    const auto end = names.find('+');
    const auto one = rule_named(names.substr(0, end));
    if (!one) return std::nullopt;
    found.add(*one);
    more = end != names.npos;
    if (more) names.remove_prefix(end + 1);
  }
  return found;
}

std::optional<catch_of> go(const hunt& hunt) {
  std::optional<faults::script> script;
  if (!hunt.script.empty()) script = read_script(hunt.script);
  shared_memory note;
  const auto child = fork();
  if (child < 0) throw std::runtime_error("cannot start a process");
  if (child == 0) hunt_here(hunt, script, *note);
  int status = 0;
  if (waitpid(child, &status, 0) != child) throw std::runtime_error("lost a process");
  if (WIFSIGNALED(status))
    return catch_of{note->seed, WTERMSIG(status) == SIGPROF ? "endless run" : "invariant",
                    strsignal(WTERMSIG(status))};
  if (!WIFEXITED(status) || WEXITSTATUS(status) != 0)
    throw std::runtime_error("a search failed");
  if (!note->found) return std::nullopt;
  return catch_of{note->seed, note->check, note->text};
}

std::string line_of(const caught& detection) {
  std::ostringstream out;
  out << std::left << std::setw(34) << to_string(detection.where.without) << ' ';
  if (detection.where.script.empty())
    out << std::right << std::setw(2) << detection.where.nodes << ' ' << std::setw(6);
  else
    out << "script " << detection.where.script << ' ';
  out << detection.where.first_seed << ' ';
  if (detection.where.strategies != strategy::all)
    out << strategy::names_of(detection.where.strategies) << ' ';
  out << (detection.where.check_order ? "order " : "effect") << ' ' << detection.check;
  return out.str();
}

std::vector<std::string> all_scripts() {
  namespace files = std::filesystem;
  std::vector<std::string> found;
  for (const auto& each : files::recursive_directory_iterator(FAULT_SCRIPTS))
    if (each.path().extension() == ".fault")
      found.push_back(each.path().lexically_relative(FAULT_SCRIPTS).string());
  std::sort(found.begin(), found.end());
  return found;
}

namespace {

bool read_unseen(std::istream& words, mutant_list& list) {
  std::string mark, name, why, test;
  words >> mark >> name >> why;
  const auto rule = words ? rule_named(name) : std::nullopt;
  if (!rule || (why != "unit" && why != "open")) return false;
  if (why == "unit" && !(words >> test)) return false;
  list.unseen.insert(*rule);
  if (why == "unit") list.by_test.push_back({*rule, test});
  return true;
}

std::optional<caught> read_caught(std::istream& words) {
  std::string name, nodes, order;
  caught one;
  words >> name >> nodes;
  if (nodes == "script")
    words >> one.where.script;
  else
    one.where.nodes = static_cast<std::uint16_t>(std::strtoul(nodes.c_str(), nullptr, 10));
  words >> one.where.first_seed >> order;
  if (const auto strategies = strategy::named(order)) {
    one.where.strategies = *strategies;
    words >> order;
  }
  words >> std::ws;
  std::getline(words, one.check);
  const auto mutant = rules_named(name);
  if (!mutant || one.where.nodes == 0 || one.check.empty()
      || (order != "order" && order != "effect"))
    return std::nullopt;
  one.where.without = *mutant;
  one.where.check_order = order == "order";
  return one;
}

} // namespace

mutant_list read_list(std::istream& input) {
  mutant_list list;
  std::string line;
  for (std::size_t number = 1; std::getline(input, line); ++number) {
    if (line.empty() || line.front() == '#') continue;
    std::istringstream words(line);
    if (line.front() == '!') {
      if (read_unseen(words, list)) continue;
    } else if (auto one = read_caught(words)) {
      list.seen.push_back(std::move(*one));
      continue;
    }
    throw std::runtime_error("line " + std::to_string(number)
                             + ": see README.md for the format");
  }
  return list;
}

} // namespace tallymesh::simulation
