// `tally contract status`, `show`, `history`, `diff` and `verify`.
#include "messages/protocol/operation.hpp"
#include "tools/common/cli.hpp"
#include "tools/common/contract/contract_files.hpp"
#include "tools/common/contract/differences.hpp"
#include "tools/common/contract/encrypted_fields.hpp"
#include "tools/common/contract/proposals.hpp"
#include "tools/common/contract/steps.hpp"
#include "tools/common/membership/overview.hpp"
#include "tools/tally/commands/contract/contract.hpp"

#include <algorithm>
#include <iostream>
#include <thread>

namespace tallymesh::tally {

namespace {

constexpr std::size_t max_listed = 10'000;

void print_proposals(const std::vector<json::value>& all) {
  std::vector<std::vector<cell>> lines;
  for (const auto& each : all)
    lines.push_back({text_at(each, "id"), proposal_line(each), text_at(each, "state"),
                     text_at(each, "proposer"), time_text(number_at(each, "time_ms")),
                     runs_steps(each)                   ? steps_text(each)
                     : text_at(each, "outcome").empty() ? "-"
                                                        : outcome_text(each)});
  if (lines.empty())
    std::cout << "no proposals\n";
  else
    print_table(std::cout, {{"proposal"}, {"what"}, {"state"}, {"by"}, {"at"}, {"outcome"}},
                lines);
}

result<std::string> source_of(client::connection& client, const std::string& digest) {
  TALLYMESH_TRY(const auto row, find_fields(client, "mesh.sources", {digest}));
  if (!row) return make_error(errc::not_found, "the mesh has no source " + digest);
  return text_at(*row, "source");
}

/// Compares an open proposal with the contract in force.
result<void> print_encryption_differences(client::connection& client,
                                          const json::value& proposal) {
  if (!is_open(proposal) || text_at(proposal, "digest").empty()) return {};
  const auto name = text_at(proposal, "contract");
  TALLYMESH_TRY(const auto source, source_of(client, text_at(proposal, "digest")));
  TALLYMESH_TRY(const auto proposed, check_contract(source, name));
  contracts::contract present;
  if (const auto in_force = client.contract(name)) {
    TALLYMESH_TRY(present, check_contract(in_force->source, name));
  } else if (in_force.error().code != errc::not_found) {
    return in_force.error();
  }
  const auto lines = encryption_differences(present, proposed);
  if (!lines.empty()) std::cout << "\nencrypted fields, if this is accepted:\n";
  for (const auto& each : lines)
    std::cout << "  " << printable(each) << '\n';
  return {};
}

/// Reads the proposal until it has ended. Reports on stderr when its phase changes, and every
/// five seconds while it runs steps.
result<json::value> follow_proposal(client::connection& client, const std::string& id) {
  using namespace std::chrono_literals;
  std::string last_stage;
  auto next_report = std::chrono::steady_clock::now();
  for (;; std::this_thread::sleep_for(250ms)) { // polling interval
    TALLYMESH_TRY(auto proposal, read_proposal(client, id));
    if (proposal_has_ended(proposal)) return proposal;
    const auto stage = progress_text(proposal) + phase_meaning(proposal);
    const auto now = std::chrono::steady_clock::now();
    if (stage == last_stage && (!runs_steps(proposal) || now < next_report)) continue;
    std::cerr << printable(proposal_line(proposal) + " " + state_text(proposal)) << '\n';
    last_stage = stage;
    next_report = now + 5s;
  }
}

exit_code show_proposal(const gateway& at, const contract_options& options,
                        const invocation& args) {
  // A long change outlasts a restart of the node.
  client::connection client(at.target,
                            {.retry_for = std::chrono::seconds(options.wait ? 120 : 0)});
  const auto details = options.wait ? follow_proposal(client, options.proposal)
                                    : read_proposal(client, options.proposal);
  if (!details) return report(details.error());
  const auto ended = options.wait && text_at(*details, "state") != "accepted"
                         ? exit_code::differs
                         : exit_code::ok;
  if (args.json()) {
    print_json(*details);
    return ended;
  }
  print_proposal(*details);
  // The verdicts already say if the file is invalid.
  if (const auto compared = print_encryption_differences(client, *details);
      !compared && compared.error().code != errc::bad_config)
    std::cerr << "tally: cannot compare the readers of encrypted fields: "
              << printable(compared.error().context) << '\n';
  print_next_steps(*details);
  return ended;
}

/// Reads the details of those proposals that run steps.
result<void> add_running_steps(client::connection& client,
                               std::vector<json::value>& proposals) {
  TALLYMESH_TRY(const auto changes, list_table(client, "mesh.progress", {}, max_listed));
  for (const auto& change : changes) {
    if (text_at(change, "phase") == "done") continue;
    for (auto& each : proposals) {
      if (text_at(each, "id") != text_at(change, "proposal")) continue;
      TALLYMESH_TRY(each, read_proposal(client, text_at(change, "proposal")));
    }
  }
  return {};
}

exit_code run_status(const contract_options& options, const invocation& args) {
  const auto at = find_gateway(options.where);
  if (!at) return report(at.error());
  if (operation_id::from_hex(options.proposal)) return show_proposal(*at, options, args);
  if (options.wait)
    return report(
        make_error(errc::bad_config,
                   "--follow needs the ID of a proposal; `tally contract status` lists them"));
  client::connection client(at->target);
  const client::parameters query{{"contract", unless_empty(options.proposal)}};
  auto all = list_table(client, "mesh.proposals", query, max_listed);
  if (!all) return report(all.error());
  if (const auto added = add_running_steps(client, *all); !added) return report(added.error());
  if (!options.all && options.proposal.empty()) std::erase_if(*all, proposal_has_ended);
  std::sort(all->begin(), all->end(), [](const json::value& a, const json::value& b) {
    const auto place = [](const json::value& x) {
      return std::pair(number_at(x, "height"), number_at(x, "position"));
    };
    return place(a) < place(b);
  });
  if (args.json())
    print_json(json::array(all->begin(), all->end()));
  else
    print_proposals(*all);
  return exit_code::ok;
}

exit_code run_history(const contract_options& options, const invocation& args) {
  const auto at = find_gateway(options.where);
  if (!at) return report(at.error());
  client::connection client(at->target);
  const client::parameters query{{"contract", options.name}};
  auto proposals = list_table(client, "mesh.proposals", query, max_listed);
  if (!proposals) return report(proposals.error());
  std::erase_if(*proposals,
                [](const json::value& x) { return text_at(x, "state") != "accepted"; });
  std::sort(proposals->begin(), proposals->end(),
            [](const json::value& a, const json::value& b) {
              return number_at(a, "decided_height") < number_at(b, "decided_height");
            });
  const auto versions = list_table(client, "mesh.versions", query, max_listed);
  if (!versions) return report(versions.error());
  json::array all;
  std::vector<std::vector<cell>> lines;
  for (const auto& each : *versions)
    if (text_at(each, "proposal").empty())
      lines.push_back({"0", "genesis: version " + std::to_string(number_at(each, "version")),
                       text_at(each, "digest").substr(0, 12), "-", "-"});
  for (const auto& proposal : *proposals) {
    const auto details = with_votes(client, proposal);
    if (!details) return report(details.error());
    std::string voters;
    for (const auto& vote : list_at(*details, "node_votes"))
      if (const auto* yes = member(vote, "approve"); yes != nullptr && *yes == true)
        voters += (voters.empty() ? "" : ", ") + text_at(vote, "account");
    lines.push_back({std::to_string(number_at(proposal, "decided_height")),
                     proposal_line(proposal), text_at(proposal, "digest", "-").substr(0, 12),
                     text_at(proposal, "proposer"), voters});
    all.push_back(*details);
  }
  if (lines.empty()) {
    const auto known = client.contract(options.name);
    if (!known) return report(known.error());
  }
  if (args.json())
    print_json(all);
  else if (lines.empty())
    std::cout << printable(options.name) << " is unchanged since genesis\n";
  else
    print_table(std::cout,
                {{"height", true}, {"what"}, {"digest"}, {"proposed by"}, {"approved by"}},
                lines);
  return exit_code::ok;
}

/// Reads a file or a contract of the mesh: NAME (in force), NAME@VERSION (earlier), or the id
/// of a proposal.
result<std::string> source_named(const contract_options& options,
                                 const std::string& name_or_file) {
  if (std::filesystem::exists(name_or_file)) return read_contract_file(name_or_file);
  TALLYMESH_TRY(const auto at, find_gateway(options.where));
  client::connection client(at.target);
  if (operation_id::from_hex(name_or_file)) {
    TALLYMESH_TRY(const auto row, find_fields(client, "mesh.proposals", {name_or_file}));
    if (!row || text_at(*row, "digest").empty())
      return make_error(errc::not_found, "there is no proposal of a contract " + name_or_file);
    return source_of(client, text_at(*row, "digest"));
  }
  const auto cut = name_or_file.find('@');
  const auto name = name_or_file.substr(0, cut);
  TALLYMESH_TRY(const auto in_force, client.contract(name));
  if (cut == name_or_file.npos
      || std::to_string(in_force.version) == name_or_file.substr(cut + 1))
    return in_force.source;
  TALLYMESH_TRY(const auto digest,
                digest_of_version(client, name, name_or_file.substr(cut + 1)));
  return source_of(client, digest);
}

exit_code run_show(const contract_options& options, const invocation& args) {
  const auto source = source_named(options, options.name);
  if (!source) return report(source.error());
  if (args.json())
    print_json({{"source", *source}});
  else
    std::cout << printable_lines(*source); // changes no valid source
  return exit_code::ok;
}

exit_code run_diff(const contract_options& options, const invocation& args) {
  const auto before = source_named(options, options.file);
  if (!before) return report(before.error());
  const auto after = source_named(options, options.other);
  if (!after) return report(after.error());
  const auto old_contract = check_contract(*before, options.file);
  if (!old_contract) return report_file(old_contract.error());
  const auto new_contract = check_contract(*after, options.other);
  if (!new_contract) return report_file(new_contract.error());
  auto differences = differences_between(*old_contract, *new_contract);
  if (old_contract->name != new_contract->name)
    differences.insert(differences.begin(), "different contracts: " + old_contract->name
                                                + " and " + new_contract->name);
  if (args.json()) {
    json::array lines;
    for (const auto& each : differences)
      lines.emplace_back(each);
    print_json({{"same_source", *before == *after}, {"differences", std::move(lines)}});
    return *before == *after ? exit_code::ok : exit_code::differs;
  }
  if (*before == *after) {
    std::cout << "identical\n";
    return exit_code::ok;
  }
  for (const auto& each : differences)
    std::cout << printable(each) << '\n';
  if (differences.empty()) std::cout << "tables, rights and actions are the same\n";
  std::cout << '\n' << text_difference(*before, options.file, *after, options.other);
  return exit_code::differs;
}

/// The proposal that brought the contract into force; null if it is from genesis.
result<json::value> proposal_in_force(client::connection& client, const std::string& contract) {
  TALLYMESH_TRY(const auto row, find_fields(client, "mesh.contracts", {contract}));
  const auto id = row ? text_at(*row, "proposal") : std::string();
  if (id.empty()) return json::value();
  TALLYMESH_TRY(const auto found, find_fields(client, "mesh.proposals", {id}));
  if (!found) return make_error(errc::not_found, "the mesh has no proposal " + id);
  return with_votes(client, *found);
}

/// The members of the mesh that are not among `gateways`.
result<std::vector<std::string>> unasked_members(const place& where,
                                                 const std::vector<gateway>& gateways) {
  TALLYMESH_TRY(const auto now, membership::find_overview(where));
  std::vector<std::string> asked{now.answer.node};
  for (const auto& each : gateways)
    asked.push_back(each.node);
  return now.members_besides(asked);
}

/// Asks all nodes, because a single node could be wrong.
exit_code run_verify(const contract_options& options, const invocation& args) {
  const auto source = read_contract_file(options.file);
  if (!source) return report(source.error());
  const auto file_digest = hash(digest_kind::contract, as_bytes(*source)).hex();
  const auto gateways = find_gateways(options.where);
  if (!gateways) return report(gateways.error());
  auto clients = clients_of(*gateways);
  const auto answers = ask_all(
      clients, [&](client::connection& client) { return client.contract(options.name); });
  std::size_t same = 0, other = 0;
  client::connection* knows = nullptr; // the contract
  json::array nodes;
  std::vector<std::vector<cell>> lines;
  for (std::size_t i = 0; i < answers.size(); ++i) {
    const auto reported = answers[i] ? answers[i]->digest : std::string();
    const bool match = reported == file_digest;
    if (match)
      ++same;
    else if (answers[i] || answers[i].error().code == errc::not_found)
      ++other;
    if (answers[i] && knows == nullptr) knows = &clients[i];
    const auto verdict = !answers[i] ? answers[i].error().context
                         : match     ? "this file"
                                     : "another";
    nodes.push_back({{"node", (*gateways)[i].node}, {"digest", reported}, {"same", match}});
    lines.push_back({(*gateways)[i].node,
                     answers[i] ? std::to_string(answers[i]->version) : "-",
                     reported.empty() ? "-" : reported.substr(0, 16),
                     cell(verdict, match ? colour::green : colour::red)});
  }
  const auto unasked = unasked_members(options.where, *gateways);
  if (!unasked) return report(unasked.error());
  const bool is_partial = same == answers.size() && !unasked->empty();
  const bool verified = same == answers.size() && !is_partial;
  const auto ended = verified     ? exit_code::ok
                     : is_partial ? exit_code::failed
                                  : exit_code::differs;
  const auto proposal =
      knows == nullptr ? json::value() : proposal_in_force(*knows, options.name);
  if (!proposal) return report(proposal.error());
  if (args.json()) {
    print_json({{"file_digest", file_digest},
                {"same", verified},
                {"nodes", nodes},
                {"not_asked", json::array(unasked->begin(), unasked->end())},
                {"proposal", *proposal}});
    return ended;
  }
  print_table(std::cout, {{"node"}, {"version", true}, {"digest in force"}, {"is"}}, lines);
  if (!proposal->is_null()) {
    std::cout << "\napproved by this proposal\n";
    print_proposal(*proposal);
  } else if (knows != nullptr) {
    std::cout << "\ninstalled by genesis\n";
  }
  std::cout << '\n'
            << (verified ? painted(colour::green, "verified")
                         : painted(colour::red, "not verified"))
            << ": ";
  const auto name = printable(options.name);
  if (verified)
    std::cout << name << " on all nodes is identical to this file\n";
  else if (is_partial)
    std::cout << printable(joined(*unasked)) << " cannot be asked from here; on the others, "
              << name << " is identical to this file. `tally compare` covers all nodes\n";
  else if (other > 0 || same == 0)
    std::cout << name << " is not identical to this file on all nodes\n";
  else
    std::cout << answers.size() - same << " of " << answers.size() << " nodes did not answer; "
              << name << " on the others is identical to this file\n";
  return ended;
}

} // namespace

void add_contract_queries(command& group) {
  const auto asking = std::make_shared<contract_options>();
  auto& status = add_contract_command(
      group, "status",
      "List open proposals, or show the verdicts, votes and progress of one.\nA change of "
      "large tables runs in steps after the last vote, and is listed until they have ended.",
      {"tally contract status", "tally contract status orders",
       "tally contract status 0193f2b04c8a7d6e5f40312233445566",
       "tally contract status 0193f2b04c8a7d6e5f40312233445566 --follow"},
      asking, run_status);
  status.optional_argument("WHICH", asking->proposal,
                           "ID of a proposal, or name of a contract");
  status.flag("--all", asking->all, "Include decided proposals");
  status.flag("--follow", asking->wait,
              "Follow the proposal to its end; the exit code is 1 unless it was accepted");

  const auto showing = std::make_shared<contract_options>();
  add_contract_command(group, "show", "Print the source of a contract in the mesh.",
                       {"tally contract show orders", "tally contract show orders@2"}, showing,
                       run_show)
      .argument("CONTRACT", showing->name,
                "NAME (in force), NAME@VERSION (earlier), or the ID of a proposal");

  const auto history = std::make_shared<contract_options>();
  add_contract_command(group, "history",
                       "Show all changes of a contract and who approved them.",
                       {"tally contract history orders"}, history, run_history)
      .argument("CONTRACT", history->name, "Name of the contract");

  const auto comparing = std::make_shared<contract_options>();
  auto& diff = add_contract_command(
      group, "diff",
      "Compare two contracts: tables, rights, actions and source.\nThe exit code is 1 if "
      "they differ.",
      {"tally contract diff orders orders.lua", "tally contract diff orders@1 orders@2"},
      comparing, run_diff);
  diff.argument("OLD", comparing->file,
                "File, NAME (in force), NAME@VERSION (earlier), or the ID of a proposal");
  diff.argument("NEW", comparing->other, "The same");

  const auto proving = std::make_shared<contract_options>();
  auto& verify = add_contract_command(
      group, "verify", "Check that all nodes run exactly this file, and show who approved it.",
      {"tally contract verify orders orders.lua"}, proving, run_verify);
  verify.argument("CONTRACT", proving->name, "Name of the contract");
  verify.argument("FILE", proving->file, "The file");
}

} // namespace tallymesh::tally
