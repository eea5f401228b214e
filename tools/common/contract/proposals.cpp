#include "tools/common/contract/proposals.hpp"

#include "messages/base/limits.hpp"
#include "tools/common/cli.hpp"
#include "tools/common/contract/steps.hpp"

#include <algorithm>
#include <iostream>

namespace tallymesh::tally {

namespace {

constexpr std::size_t max_versions = 10'000;

/// A proposal with all its votes waits while an earlier change of its contract runs steps.
result<void> add_predecessor(client::connection& client, json::value& details) {
  const auto& votes = details.at("votes_progress");
  if (text_at(details, "state") != "voting"
      || number_at(votes, "have") < number_at(votes, "needed"))
    return {};
  TALLYMESH_TRY(const auto changes, list_table(client, "mesh.progress", {}, max_versions));
  for (const auto& each : changes)
    if (text_at(each, "contract") == text_at(details, "contract")
        && text_at(each, "phase") != "done")
      details.as_object()["waits_for"] = text_at(each, "proposal");
  return {};
}

std::string seconds_text(std::int64_t seconds) {
  // A faulty node can report any number, which must not overflow in a finer unit.
  return duration_text(std::chrono::seconds(std::min<std::int64_t>(seconds, INT32_MAX)));
}

/// Adds the numbers of votes and good verdicts that an open proposal has and needs.
result<void> add_progress(client::connection& client, json::value& details) {
  const auto status = client.status();
  if (!status) return status.error();
  const std::int64_t nodes = status->voters, faulty = (nodes - 1) / 3;
  // The rules of the contract apply if it has any, otherwise those for all contracts ("*").
  std::optional<json::value> rules;
  for (const auto& name : {text_at(details, "contract"), std::string("*")}) {
    if (rules) break;
    TALLYMESH_TRY(auto found, find_fields(client, "mesh.rules", {name}));
    rules = std::move(found);
  }
  // This repeats `threshold` in contracts/builtin/mesh/lifecycle.cpp: 0 asks for a quorum, and
  // no rule can ask for fewer than f + 1 nodes.
  const auto progress = [&](const char* votes, const char* yes, const char* rule) {
    const auto& all = list_at(details, votes);
    const auto required = rules ? number_at(*rules, rule) : 0;
    return json::value{
        {"have",
         std::count_if(all.begin(), all.end(), [&](const auto& x) { return flag_at(x, yes); })},
        {"needed", required == 0 ? nodes - faulty : std::max(required, faulty + 1)}};
  };
  auto verdicts = progress("node_verdicts", "good", "verdicts");
  auto votes = progress("node_votes", "approve", "approvals");
  details.as_object()["verdicts_progress"] = std::move(verdicts);
  details.as_object()["votes_progress"] = std::move(votes);
  return add_predecessor(client, details);
}

/// The key of the row that has prevented the version; empty if the account may not read it.
std::string invalid_row_key(const json::value& proposal) {
  const auto& invalid_rows = list_at(proposal, "invalid_rows");
  return invalid_rows.empty() || waits_for_rows(proposal)
             ? text_at(proposal, "outcome_row")
             : text_at(invalid_rows.front(), "row");
}

void print_invalid_rows(const json::value& proposal) {
  std::vector<std::vector<cell>> lines;
  for (const auto& each : list_at(proposal, "invalid_rows")) {
    const auto detail = text_at(each, "detail");
    lines.push_back({text_at(each, "table"), text_at(each, "row"), text_at(each, "creator"),
                     text_at(each, "cause") + (detail.empty() ? "" : " (" + detail + ")")});
  }
  std::cout << "\nrows that do not fit the new version\n";
  if (!lines.empty())
    print_table(std::cout, {{"table"}, {"key"}, {"created by"}, {"cause"}}, lines);
  if (std::ssize(lines) < number_at(proposal.at("progress"), "invalid_rows"))
    std::cout << "not all are shown; each account gets those that it may read with\n"
              << "  tally list mesh.invalid_rows --where proposal="
              << printable(text_at(proposal, "id")) << '\n';
  const auto decided = text_at(proposal.at("progress"), "deletes_invalid_rows");
  if (!decided.empty())
    std::cout << "the voters have decided to delete those of " << printable(decided)
              << ". One stays if a row of another node refers to it,\nor of a frozen contract, "
                 "or if references form a cycle or are 1,000 deep\n";
  std::cout << "correct or delete them; the change then continues without a new vote\n"
            << "if a node does not, the voters can delete its rows, with its rows that refer "
               "to them:\n"
            << "  tally contract approve " << printable(text_at(proposal, "id"))
            << " --delete-invalid-rows NODE\n";
}

} // namespace

result<json::value> with_votes(client::connection& client, const json::value& proposal) {
  const client::parameters query{{"proposal", text_at(proposal, "id")}};
  auto verdicts = list_table(client, "mesh.verdicts", query, limits::max_nodes);
  if (!verdicts) return verdicts.error();
  TALLYMESH_TRY(auto votes, list_table(client, "mesh.approvals", query, limits::max_nodes));
  json::object all = proposal.is_object() ? proposal.get_object() : json::object();
  all["node_verdicts"] = json::array(verdicts->begin(), verdicts->end());
  all["node_votes"] = json::array(votes.begin(), votes.end());
  return json::value(std::move(all));
}

std::string proposal_line(const json::value& proposal) {
  auto text = text_at(proposal, "kind") + " " + text_at(proposal, "contract");
  if (const auto version = number_at(proposal, "version"); version > 0)
    text += " version " + std::to_string(version);
  return text;
}

bool is_open(const json::value& proposal) {
  const auto state = text_at(proposal, "state");
  return state == "verifying" || state == "voting";
}

bool proposal_has_ended(const json::value& proposal) {
  return !is_open(proposal) && text_at(proposal, "state") != "activating"
         && !runs_steps(proposal);
}

std::string progress_text(const json::value& details) {
  if (!is_open(details)) return {};
  const auto count = [&](const char* key, const char* suffix) {
    const auto* found = member(details, key);
    if (found == nullptr) return std::string();
    return std::to_string(number_at(*found, "have")) + " of "
           + std::to_string(number_at(*found, "needed")) + suffix;
  };
  const auto votes = count("votes_progress", " votes");
  if (const auto earlier = text_at(details, "waits_for"); !earlier.empty())
    return votes + ", and waits for the end of the change " + earlier;
  if (text_at(details, "state") != "verifying") return votes;
  return votes + " and " + count("verdicts_progress", " good verdicts");
}

std::string outcome_text(const json::value& proposal) {
  static constexpr std::pair<std::string_view, std::string_view> words[] = {
      {"in_force", "in force"},
      {"withdrawn", "by its proposer"},
      {"timed_out", "expired"},
      {"voted_against", "too many nodes voted against it"},
      {"cancelled", "cancelled by votes"},
      {"verification_failed", "too many nodes rejected it in verification, first"},
      {"outdated", "another version came into force in the meantime; propose it again"},
      {"same_state", "the contract was already in this state"},
      {"not_parsed", "the source is not a valid contract"},
      {"other_contract", "the source declares another name or version than the proposal"},
      {"built_in", "a built-in contract has this name"},
      {"cannot_run", "the code cannot run"},
      {"closed_rows", "settled or retired rows would become changeable"},
      {"contradicts_others",
       "it refers to something that does not exist in other contracts or in the mesh"},
      {"table_has_rows", "it removes a table that has rows:"},
      {"row_does_not_fit", "does not fit the new version:"},
      {"key_would_change", "the key would change in"},
      {"too_much_work", "too many rows to migrate:"},
      {"migration_failed", "the migration failed:"},
      {"needs_two_versions", "a version with migrate cannot add unique or references"},
      {"encryption_changed",
       "it encrypts, decrypts or narrows an existing field or parameter"}};
  auto text = text_at(proposal, "outcome");
  for (const auto& [code, wording] : words)
    if (text == code) {
      text = wording;
      break;
    }
  for (const auto* field : {"outcome_node", "outcome_table"})
    if (const auto part = text_at(proposal, field); !part.empty()) text += " " + part;
  if (const auto row = invalid_row_key(proposal); !row.empty()) text += " row " + row;
  if (const auto cause = text_at(proposal, "outcome_cause"); !cause.empty()) {
    const auto detail = text_at(proposal, "outcome_detail");
    text += " " + cause + (detail.empty() ? "" : " (" + detail + ")");
  }
  return text;
}

std::string state_text(const json::value& proposal) {
  if (is_open(proposal)) return "has " + progress_text(proposal);
  auto text = "is " + text_at(proposal, "state");
  if (const auto outcome = outcome_text(proposal); !outcome.empty()) text += ": " + outcome;
  if (runs_steps(proposal)) text += "; " + steps_text(proposal);
  return text;
}

void print_next_steps(const json::value& proposal) {
  const auto id = printable(text_at(proposal, "id"));
  if (waits_for_rows(proposal)) print_invalid_rows(proposal);
  if (runs_steps(proposal) || member(proposal, "waits_for") != nullptr)
    std::cout << "next: tally contract status " << id << " --follow\n";
  if (text_at(proposal, "state") == "activating")
    std::cout << "      tally contract reject " << id << "   (a vote to cancel it)\n";
  const auto outcome = text_at(proposal, "outcome");
  if (outcome != "row_does_not_fit" && outcome != "key_would_change"
      && outcome != "migration_failed")
    return;
  std::cout << "next: correct the rows or the contract, and propose it again; the old version "
               "has all its data\n";
  if (!text_at(proposal, "outcome_table").empty() && invalid_row_key(proposal).empty())
    std::cout << "      only accounts that may read a row see its key here\n";
}

void print_proposal(const json::value& proposal) {
  std::vector<std::vector<cell>> lines = {
      {"proposal", text_at(proposal, "id")},
      {"what", proposal_line(proposal)},
      {"by", text_at(proposal, "proposer")},
      {"at", time_text(number_at(proposal, "time_ms"))},
      {"open until", time_text(number_at(proposal, "until_ms"))}};
  if (text_at(proposal, "kind") == "rules") {
    const auto count = [&](const char* field) {
      const auto required = number_at(proposal, field);
      return required == 0 ? std::string("a quorum") : std::to_string(required);
    };
    lines.push_back({"can propose", text_at(proposal, "propose")});
    lines.push_back({"can approve", text_at(proposal, "approve")});
    lines.push_back({"approvals needed", count("approvals")});
    lines.push_back({"verdicts needed", count("verdicts")});
  }
  if (const auto why = text_at(proposal, "reason"); !why.empty())
    lines.push_back({"reason", why});
  auto state = text_at(proposal, "state");
  if (const auto outcome = outcome_text(proposal); !outcome.empty()) state += ": " + outcome;
  auto state_colour = colour::yellow;
  if (text_at(proposal, "state") == "refused") state_colour = colour::red;
  if (text_at(proposal, "state") == "accepted") state_colour = colour::green;
  lines.push_back({"state", cell(state, state_colour)});
  if (const auto progress = progress_text(proposal); !progress.empty())
    lines.push_back({"progress", progress});
  if (runs_steps(proposal)) {
    lines.push_back({"progress", steps_text(proposal)});
    lines.push_back({"meanwhile", phase_meaning(proposal)});
  }
  if (const auto seconds = number_at(proposal, "estimated_seconds");
      seconds > 0 && !proposal_has_ended(proposal))
    lines.push_back({"estimate", "runs in steps for about " + seconds_text(seconds)
                                     + " after the last vote"});
  print_table(std::cout, {{"what"}, {"value"}}, lines);
  lines.clear();
  for (const auto& verdict : list_at(proposal, "node_verdicts")) {
    const bool good = flag_at(verdict, "good");
    lines.push_back(
        {text_at(verdict, "node"),
         good ? cell("good", colour::green) : cell("bad", colour::red),
         grouped(static_cast<std::uint64_t>(number_at(verdict, "tests"))),
         grouped(static_cast<std::uint64_t>(number_at(verdict, "rows"))),
         member(verdict, "seconds") ? seconds_text(number_at(verdict, "seconds")) : "-",
         grouped(static_cast<std::uint64_t>(number_at(verdict, "replayed"))),
         grouped(static_cast<std::uint64_t>(number_at(verdict, "differing"))),
         text_at(verdict, "findings", "-")});
  }
  if (!lines.empty()) {
    std::cout << "\nverification by each node\n";
    print_table(std::cout,
                {{"node"},
                 {"verdict"},
                 {"tests", true},
                 {"rows", true},
                 {"estimate", true},
                 {"replayed", true},
                 {"differing", true},
                 {"findings"}},
                lines);
  }
  lines.clear();
  for (const auto& each : list_at(proposal, "node_votes"))
    lines.push_back({text_at(each, "node"),
                     flag_at(each, "approve") ? cell("approve", colour::green)
                                              : cell("reject", colour::red),
                     text_at(each, "account"), time_text(number_at(each, "time_ms")),
                     text_at(each, "reason", "-")});
  if (lines.empty()) return;
  std::cout << "\nvotes\n";
  print_table(std::cout, {{"node"}, {"vote"}, {"account"}, {"at"}, {"reason"}}, lines);
}

result<json::value> read_proposal(client::connection& client, const std::string& id) {
  TALLYMESH_TRY(const auto row, find_fields(client, "mesh.proposals", {id}));
  if (!row)
    return make_error(errc::not_found,
                      "there is no proposal " + id + "; tally contract status lists them");
  TALLYMESH_TRY(auto details, with_votes(client, *row));
  TALLYMESH_CHECK(add_steps(client, details));
  if (is_open(details)) TALLYMESH_CHECK(add_progress(client, details));
  return details;
}

result<std::string> select_version(const std::vector<json::value>& versions,
                                   const std::string& name, const std::string& version) {
  std::vector<std::string> digests;
  for (const auto& each : versions)
    if (std::to_string(number_at(each, "version")) == version)
      digests.push_back(text_at(each, "digest"));
  // Digests can begin with decimal digits too. A short number must not select one, or a
  // mistyped version would find another version instead of an error.
  constexpr std::size_t min_numeric_prefix = 8;
  const bool is_only_number = version.size() < min_numeric_prefix
                              && version.find_first_not_of("0123456789") == version.npos;
  if (digests.empty() && !is_only_number)
    for (const auto& each : versions)
      if (text_at(each, "digest").starts_with(version))
        digests.push_back(text_at(each, "digest"));
  if (digests.size() == 1) return digests.front();
  const auto problem = digests.empty() ? " never had a version " + version + " in force"
                                       : " has had several versions that match " + version
                                             + ", so give more of the digest";
  return make_error(errc::not_found,
                    name + problem + "; see `tally contract history " + name + "`");
}

result<std::string> digest_of_version(client::connection& client, const std::string& name,
                                      const std::string& version) {
  TALLYMESH_TRY(const auto versions,
                list_table(client, "mesh.versions", {{"contract", name}}, max_versions));
  return select_version(versions, name, version);
}

} // namespace tallymesh::tally
