#include "tools/admin/membership/change.hpp"

#include "tools/common/operations.hpp"

#include <iostream>
#include <spdlog/fmt/fmt.h>

namespace tallymesh::tally::membership {

using namespace std::chrono_literals;

void declare_voting(command& to, change_options& options) {
  to.flag("--dry-run", options.dry_run, "Only print the plan");
  to.timeout_option(options.timeout_s, "How long to wait until the change is in force", 1,
                    86'400);
  options.where.declare_for_nodes(to, /*with_node=*/false);
  to.option("--node", options.where.node,
            "Vote only for this node (default: all in the mesh directory)");
}

result<void> node_change::connect() {
  TALLYMESH_TRY(gateways_, answering_gateways(options_.where, options_.name));
  client_.emplace(gateways_.front().target);
  return refresh();
}

result<void> node_change::refresh() {
  TALLYMESH_TRY(now_, read_overview(*client_));
  return {};
}

bool node_change::can_decide() const {
  return std::ranges::count_if(gateways_,
                               [&](const gateway& candidate) {
                                 return !candidate.directory.empty()
                                        && is_voter(now_.node(candidate.node));
                               })
         >= now_.answer.quorum;
}

void node_change::say(const std::string& line) const {
  if (!args_.json()) std::cout << printable(line) << std::endl;
}

void node_change::note(const char* field, const std::string& content, const std::string& line) {
  report_[field] = content;
  say(line);
}

void node_change::forget_tokens(const std::string& host, const std::string& party) const {
  if (!options_.where.url.empty() || !is_name(host)) return;
  // If a file cannot be removed, that is no error, because its token is no longer valid.
  std::error_code ignored;
  for (const auto& file : std::filesystem::directory_iterator(
           std::filesystem::path(options_.where.mesh) / host, ignored))
    if (file.path().string().ends_with("@" + party + ".token")) remove(file.path(), ignored);
}

bool node_change::end(std::string_view status, const std::string& message) {
  code_ = status == "in_force" || status == "planned" ? exit_code::ok : exit_code::differs;
  if (!options_.name.empty()) report_["node"] = options_.name;
  report_["status"] = status;
  report_["epoch"] = now_.answer.epoch;
  const char* prefix = "";
  if (status == "refused") prefix = "Refused: ";
  if (status == "in_force") prefix = "In force: ";
  note("message", message, prefix + message + ".");
  if (args_.json()) print_json(report_);
  return false;
}

bool node_change::show_plan(const std::function<plan()>& make,
                            const std::function<std::vector<std::string>()>& encryption) {
  plan plan;
  // After a start or a new epoch, peers count as missing until they have reported. That alone
  // can refuse the plan, so we try again briefly while a voter is missing.
  poll_until(3s, 200ms, [&] {
    plan = make();
    if (now_.alive() < now_.answer.quorum)
      plan.refusal =
          "the mesh has no quorum, so it cannot decide anything; see `tally node list`";
    return plan.refusal.empty() || now_.missing().empty() || !refresh();
  });
  say("Plan: " + plan.title);
  for (const auto& line : plan.details)
    say("  " + line);
  if (plan.details.empty()) {
    say("  now:        " + tolerance_text(now_.voters(), now_.alive()));
    if (!now_.missing().empty()) say("  missing:    " + joined(now_.missing()));
    say("  afterwards: " + tolerance_text(plan.voters, plan.alive));
    report_["before"] = tolerance_json(now_.voters(), now_.alive());
    report_["after"] = tolerance_json(plan.voters, plan.alive);
  }
  if (!plan.refusal.empty()) return end("refused", plan.refusal);
  if (!plan.warning.empty()) note("warning", plan.warning, "  warning:    " + plan.warning);
  if (const auto lines = encryption ? encryption() : std::vector<std::string>();
      !lines.empty()) {
    for (const auto& each : lines)
      say((&each == &lines.front() ? "  encryption: " : "              ") + each);
    report_["encryption"] = json::array(lines.begin(), lines.end());
  }
  if (options_.dry_run) return end("planned", "Dry run: nothing was changed");
  return true;
}

/// The event with the count of votes.
static json::value count_in(const client::receipt& receipt) {
  for (const auto& each : receipt.events)
    if (each.name == "node_vote") return each.what.json;
  return nullptr;
}

/// Explains why set_parties was refused. `detail` is a code, perhaps followed by the name of a
/// party. Returns an empty text for an unknown code.
static std::string party_refusal_in(const std::string& detail) {
  static const std::map<std::string, std::string> reasons = {
      {"bad_name", "the name {} has a meaning in the rights of contracts; choose another one"},
      {"name_taken", "{} has left the mesh, and names are never used again"},
      {"unknown_party", "there is no party {}; a new one needs a tier and a host"},
      {"unknown_host", "the host of {} must be a voter or an observer that stays; see `tally "
                       "node list`"},
      {"has_node",
       "{} has a node, so only its tier can change this way; see `tally node --help`"},
      {"too_many_parties", "with {}, the mesh would have too many parties"},
      {"set_parties", "only the administrator of a voter can vote"},
      {"same_parties", "the parties are as in this list already"},
      {"settlement_rules", "no party could change the rules of settlement any more; give this "
                           "right to another one first"},
      {"unsettled_money", "a party that would leave has unsettled money; see `tally settle "
                          "--help`, or propose its removal with --force"}};
  const auto space = detail.find(' ');
  const auto reason = reasons.find(detail.substr(0, space));
  if (reason == reasons.end()) return {};
  return fmt::format(fmt::runtime(reason->second), detail.substr(space + 1));
}

static std::string refusal_in(std::string_view action, const client::receipt& receipt) {
  if (action == "set_parties")
    if (auto text = party_refusal_in(receipt.detail); !text.empty()) return text;
  static const std::map<std::string, std::string> reasons = {
      {"bad_name", "this name has a meaning in the rights of contracts; choose another one"},
      {"settlement_rules", "only this node may change the rules of settlement; give this right "
                           "to another one first"},
      {"rekeyed", "a rekeyed node can vote again when its new vote key is in force"},
      {"key_taken", "a node already has this key"},
      {"unsettled_money", "the node has unsettled money; see `tally settle --help`, or let all "
                          "voters use --force"},
      {"hosts_parties",
       "the node hosts parties; move them first with `tally party move`, or let "
       "all voters use --force, which suspends them until they move"},
      {"other_tier",
       "a party keeps its tier when it gets a node; use the one that `tally party "
       "list` shows"},
      {"too_many_nodes", "the mesh cannot have more nodes of this kind"},
      {"approval_rules", "the voters could no longer meet the rules for approving contracts; "
                         "change them first with `tally contract rules`"}};
  const auto reason = reasons.find(receipt.detail);
  return reason == reasons.end() ? receipt.explanation() : reason->second;
}

result<bool> node_change::vote(std::string_view action, const json::object& arguments,
                               const std::string& for_others) {
  const auto decides_alone = [&](const gateway& candidate) {
    return action == "move_node" && candidate.node == options_.name;
  };
  auto voters = gateways_;
  std::erase_if(voters, [&](const gateway& candidate) {
    return !decides_alone(candidate) && !is_voter(now_.node(candidate.node));
  });
  if (voters.empty()) return end("refused", "only the administrator of a voter can vote");
  // A node that may decide alone comes first, because no other vote is needed then. But a node
  // that is cut off cannot send operations, so it comes last.
  std::stable_partition(voters.begin(), voters.end(), decides_alone);
  std::stable_partition(voters.begin(), voters.end(),
                        [&](const gateway& x) { return now_.node(x.node).up; });
  for (const auto& voter_gateway : voters) {
    client::connection voter(voter_gateway.target);
    TALLYMESH_TRY(const auto receipt, perform(voter, {"mesh", std::string(action), arguments}));
    // These two refusals say that the mesh has decided the same already, so the change is in
    // force.
    if (receipt.detail == "same_budget" || receipt.detail == "given_up") return true;
    if (!receipt.ok) return end("refused", refusal_in(action, receipt));
    const auto count = count_in(receipt);
    report_["votes"] = number_at(count, "votes");
    report_["needed"] = number_at(count, "needed");
    say(fmt::format("{} has voted: {} of {} votes.", voter_gateway.node,
                    number_at(count, "votes"), number_at(count, "needed")));
    // The next steps read the mesh at the first gateway, which can be behind this voter.
    if (flag_at(count, "decided"))
      return wait([&] {
        return now_.answer.height >= static_cast<std::int64_t>(receipt.height)
                   ? ""
                   : gateways_.front().node + " to execute the decision";
      });
  }
  return end("voting", "Not decided yet. Administrators of other voters must run " + for_others
                           + " within 7 days");
}

bool node_change::wait(const std::function<std::string()>& awaited) {
  std::string waits_for, shown_last;
  auto next_line = std::chrono::steady_clock::now() + 2s;
  const bool done = poll_until(std::chrono::seconds(options_.timeout_s), 100ms, [&] {
    const auto asked = refresh();
    waits_for = asked ? awaited() : "an answer from " + asked.error().context;
    if (const auto at = std::chrono::steady_clock::now();
        !waits_for.empty() && waits_for != shown_last && at >= next_line) {
      shown_last = waits_for;
      std::cerr << "Waiting for " << printable(waits_for) << " ...\n";
      next_line = at + 2s;
    }
    return waits_for.empty();
  });
  if (done) return true;
  return end("waiting", "Decided, but not in force: still waiting for " + waits_for
                            + ". Repeat this command to wait longer");
}

} // namespace tallymesh::tally::membership
