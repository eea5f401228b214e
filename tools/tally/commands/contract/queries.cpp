// `tally contract status`, `show`, `history`, `diff` and `verify`.
#include "messages/protocol/operation.hpp"
#include "tools/common/cli.hpp"
#include "tools/common/contract/contract_files.hpp"
#include "tools/common/contract/differences.hpp"
#include "tools/common/contract/encrypted_fields.hpp"
#include "tools/common/contract/proposals.hpp"
#include "tools/common/contract/steps.hpp"
#include "tools/tally/commands/audit/compare.hpp"
#include "tools/tally/commands/contract/contract.hpp"

#include <algorithm>
#include <iostream>
#include <thread>

namespace tallymesh::tally {

namespace {

constexpr std::size_t max_listed = 10'000;

void print_proposals(const std::vector<json::value>& all) {
  const auto progress_or_outcome = [](const json::value& proposal) -> std::string {
    if (runs_steps(proposal)) return steps_text(proposal);
    return text_at(proposal, "outcome").empty() ? "-" : outcome_text(proposal);
  };
  std::vector<std::vector<cell>> lines;
  for (const auto& each : all)
    lines.push_back({text_at(each, "id"), proposal_line(each), text_at(each, "state"),
                     text_at(each, "proposer"), time_text(number_at(each, "time_ms")),
                     progress_or_outcome(each)});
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
  const auto code = options.wait && text_at(*details, "state") != "accepted"
                        ? exit_code::differs
                        : exit_code::ok;
  if (args.json()) {
    print_json(*details);
    return code;
  }
  print_proposal(*details);
  // The error bad_config means that a source is not a valid contract. We do not report it,
  // because the verdicts above already say if the proposed file is invalid.
  if (const auto compared = print_encryption_differences(client, *details);
      !compared && compared.error().code != errc::bad_config)
    std::cerr << "tally: cannot compare the readers of encrypted fields: "
              << printable(compared.error().context) << '\n';
  print_next_steps(*details);
  return code;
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
  // The argument is either the id of a proposal or the name of a contract.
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
    const auto chain_position = [](const json::value& entry) {
      return std::pair(number_at(entry, "height"), number_at(entry, "position"));
    };
    return chain_position(a) < chain_position(b);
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
  // Without any line, the contract may not exist at all. We ask for it only to get that error.
  if (lines.empty()) {
    const auto in_force = client.contract(options.name);
    if (!in_force) return report(in_force.error());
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

/// The version that a node has in force.
struct node_version {
  std::string node;
  std::string version = {}, digest = {}; ///< empty if it has none, or if they are not known
  std::string problem = {};              ///< why they are empty
  bool has_answered = true;
};

/// A node that says that it has no such contract has answered, so it counts as different and
/// not as silent.
node_version version_in(std::string node, const auto& answer) {
  if (answer) return {std::move(node), std::to_string(answer->version), answer->digest};
  return {.node = std::move(node),
          .problem = answer.error().context,
          .has_answered = answer.error().code == errc::not_found};
}

/// For an account with a token of only one node. The table mesh.contracts has the digest of
/// each version that has replaced one of genesis, and all nodes have the same genesis. So a
/// node with the same table as `own` has the same version.
result<std::vector<node_version>> versions_through_chain(const contract_options& options,
                                                         const gateway& own,
                                                         const membership::overview& now) {
  client::connection client(own.target);
  const auto first = version_in(now.answer.node, client.contract(options.name));
  std::vector versions{first};
  if (first.digest.empty()) return versions;
  TALLYMESH_TRY(const auto digests,
                digests_through_chain(own, now, "mesh.contracts",
                                      std::chrono::seconds(options.timeout_s)));
  // The digests are from a later height than `first`. They confirm that version only if it is
  // still in force.
  if (version_in(first.node, client.contract(options.name)).digest != first.digest)
    return make_error(errc::conflict, options.name + " has just changed; verify it again");
  const auto ours = std::ranges::find(digests, first.node, &node_digest::node);
  if (ours == digests.end() || ours->failure)
    return make_error(errc::unavailable, first.node + " has not reported its own digest");
  for (const auto& each : digests) {
    if (each.node == first.node) continue;
    if (each.failure)
      versions.push_back(
          {.node = each.node, .problem = each.failure->context, .has_answered = false});
    else if (each.salt_digest != ours->salt_digest)
      versions.push_back({.node = each.node,
                          .problem = "its digest has another salt; verify again",
                          .has_answered = false});
    else if (each.tables != ours->tables)
      versions.push_back({each.node, {}, {}, "has other contracts than " + first.node});
    else
      versions.push_back({each.node, first.version, first.digest});
  }
  return versions;
}

result<std::vector<node_version>> versions_of_all(const contract_options& options,
                                                  const gateway& own) {
  client::connection client(own.target);
  TALLYMESH_TRY(const auto now, membership::read_overview(client));
  const auto gateways = gateways_of_all(options.where, now);
  if (gateways.empty()) return versions_through_chain(options, own, now);
  auto clients = clients_of(gateways);
  const auto answers =
      ask_all(clients, [&](client::connection& each) { return each.contract(options.name); });
  std::vector<node_version> versions;
  for (std::size_t i = 0; i < answers.size(); ++i)
    versions.push_back(version_in(gateways[i].node, answers[i]));
  return versions;
}

void print_versions(const std::vector<node_version>& versions, const std::string& file_digest) {
  std::vector<std::vector<cell>> lines;
  for (const auto& each : versions) {
    const bool is_known = !each.digest.empty(), is_same = each.digest == file_digest;
    std::string match = is_known ? "another" : each.problem;
    if (is_same) match = "this file";
    lines.push_back({each.node, is_known ? each.version : "-",
                     is_known ? each.digest.substr(0, 16) : "-",
                     cell(match, is_same ? colour::green : colour::red)});
  }
  print_table(std::cout, {{"node"}, {"version", true}, {"digest in force"}, {"is"}}, lines);
}

/// Asks all nodes, because a single node could be wrong.
exit_code run_verify(const contract_options& options, const invocation& args) {
  const auto source = read_contract_file(options.file);
  if (!source) return report(source.error());
  const auto file_digest = hash(digest_kind::contract, as_bytes(*source)).hex();
  const auto answering = membership::answering_gateways(options.where, "");
  if (!answering) return report(answering.error());
  const auto versions = versions_of_all(options, answering->front());
  if (!versions) return report(versions.error());
  const auto all = std::ssize(*versions),
             same = std::ranges::count(*versions, file_digest, &node_version::digest),
             silent = std::ranges::count(*versions, false, &node_version::has_answered);
  // If each node that has answered runs this file, but some are silent, we know neither result.
  // That is a failure, and not a difference.
  auto code = exit_code::differs;
  if (same == all)
    code = exit_code::ok;
  else if (same + silent == all)
    code = exit_code::failed;
  const bool exists = std::ranges::count(*versions, "", &node_version::digest) < all;
  client::connection client(answering->front().target);
  const auto proposal = exists ? proposal_in_force(client, options.name) : json::value();
  if (!proposal) return report(proposal.error());
  if (args.json()) {
    json::array nodes;
    for (const auto& each : *versions)
      nodes.push_back({{"node", each.node},
                       {"answered", each.has_answered},
                       {"digest", each.digest},
                       {"same", each.digest == file_digest}});
    print_json({{"file_digest", file_digest},
                {"same", same == all},
                {"nodes", nodes},
                {"proposal", *proposal}});
    return code;
  }
  print_versions(*versions, file_digest);
  if (!proposal->is_null()) {
    std::cout << "\napproved by this proposal\n";
    print_proposal(*proposal);
  } else if (exists) {
    std::cout << "\ninstalled by genesis\n";
  }
  std::cout << '\n'
            << (same == all ? painted(colour::green, "verified")
                            : painted(colour::red, "not verified"))
            << ": ";
  const auto name = printable(options.name);
  if (same == all)
    std::cout << name << " on all nodes is identical to this file\n";
  else if (code == exit_code::differs)
    std::cout << name << " is not identical to this file on all nodes\n";
  else
    std::cout << silent << " of " << all << " nodes did not answer"
              << (same > 0 ? "; " + name + " on the others is identical to this file" : "")
              << '\n';
  return code;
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
      group, "verify",
      "Check that all nodes run exactly this file, and show who approved it.\n"
      "One account at one node is enough. The exit code is 1 if a node runs another file,\n"
      "and 2 if a node did not answer.",
      {"tally contract verify orders orders.lua"}, proving, run_verify);
  verify.argument("CONTRACT", proving->name, "Name of the contract");
  verify.argument("FILE", proving->file, "The file");
  verify.timeout_option(proving->timeout_s, "How long to wait for the other nodes", 0, 3600);
}

} // namespace tallymesh::tally
