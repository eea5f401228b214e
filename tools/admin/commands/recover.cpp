// tally node recover prepare, tally node recover accept.
#include "contracts/builtin/mesh/membership.hpp"
#include "messages/base/clock.hpp"
#include "tools/admin/backup/backup.hpp"
#include "tools/admin/groups.hpp"
#include "tools/admin/recovery/stopped_node.hpp"
#include "tools/common/membership/directory.hpp"

#include <iostream>
#include <sys/stat.h>
#include <unistd.h>

namespace tallymesh::tally {

namespace {

struct recover_options {
  std::string mesh = "./mesh", data, address, fingerprint;
  std::vector<std::string> nodes, statements, excluded;
  bool yes = false, dry_run = false, again = false, without_data = false;

  void declare(command& to) {
    to.option("--mesh", mesh, "Mesh directory", "TALLYMESH_MESH");
    to.option("--node", nodes, "Only this node of the mesh directory; can be repeated");
    to.option("--data", data, "Data directory, as for `tally backup restore`");
  }
};

result<std::vector<stopped_node>> open_stopped_nodes(const recover_options& options,
                                                     bool needs_data) {
  TALLYMESH_TRY(const auto here, nodes_here(options.mesh));
  const auto& names = options.nodes.empty() ? here : options.nodes;
  if (names.size() > 1 && !(options.data.empty() && options.address.empty()))
    return make_error(errc::bad_config, "choose one node with --node: " + joined(names));
  const backup::locations at{{},
                             backup::normalized(options.mesh),
                             options.data.empty() ? "" : backup::normalized(options.data)};
  std::vector<stopped_node> opened;
  for (const auto& name : names) {
    if (std::ranges::count(here, name) == 0)
      return make_error(errc::not_found, "--node: expected one of " + joined(here));
    TALLYMESH_TRY(auto files, backup::files_of(at, name, configs::read_file));
    if (std::error_code failed; needs_data && !exists(files.data / "ledger", failed))
      return make_error(errc::not_found,
                        name + " has no ledger in " + files.data.string()
                            + "; name its data directory with --data, or restore it. If it has "
                              "neither data nor a backup, add --without-data");
    files.config.data_directory = files.data;
    TALLYMESH_TRY(auto node, stopped_node::open(std::move(files.config)));
    opened.push_back(std::move(node));
  }
  return opened;
}

json::value statement_json(const statement& statement) {
  return {{"node", statement.author.name},
          {"epoch", statement.epoch},
          {"height", statement.height},
          {"intact", statement.is_intact},
          {"prepared_ms", statement.prepared_ms}};
}

const char* votes_text(const statement& statement) {
  return statement.is_intact ? "intact" : "lost";
}

/// The nodes that will write a statement. All are checked before the first one destroys its
/// key.
result<std::vector<stopped_node>> open_participants(const recover_options& options) {
  TALLYMESH_TRY(auto nodes, open_stopped_nodes(options, !options.without_data));
  if (options.nodes.empty())
    std::erase_if(nodes, [](const stopped_node& each) { return !each.is_voter(); });
  if (nodes.empty())
    return make_error(
        errc::forbidden,
        "only voters write statements; other nodes just run `tally node recover "
        "accept`. Name a node with --node if it has become a voter after its last "
        "block");
  for (const auto& node : nodes)
    if (const auto* plan = node.awaited_plan(); plan && !options.again)
      return make_error(errc::conflict,
                        node.config().node + " has already accepted the recovery "
                            + plan->fingerprint()
                            + "; start it. If all operators replace this plan, add --again");
  return nodes;
}

result<exit_code> prepare_recovery(const invocation& args, const recover_options& options) {
  const auto address = configs::endpoint::from_text(options.address);
  if (!options.address.empty() && !address)
    return make_error(errc::bad_config, "--address: expected host:port");
  TALLYMESH_TRY(auto nodes, open_participants(options));
  json::array written;
  for (auto& node : nodes) {
    if (address)
      TALLYMESH_CHECK(membership::listen_at(node.config().file.parent_path(), *address));
    TALLYMESH_TRY(const auto statement,
                  node.prepare(address ? address->to_text() : "", options.again));
    const auto file = tallymesh::node::statement_file(node.config()).string();
    written.emplace_back(statement_json(statement)).as_object()["file"] = file;
    if (!args.json())
      std::cout << "Wrote " << file << ": epoch " << statement.epoch << ", height "
                << grouped(statement.height) << ", votes " << votes_text(statement)
                << ". No old vote key remains in " << node.config().data_directory.string()
                << ".\n";
  }
  if (args.json())
    print_json({{"statements", written}});
  else
    std::cout << "Send each statement to all operators; it can contain recent operations. Then "
                 "everybody runs:\n  tally node recover accept STATEMENT...\n";
  return exit_code::ok;
}

/// The plan that follows from the statements, and what the operator must know about it.
class recovery_proposal {
public:
  result<void> compute(const recover_options& options, const configs::genesis& mesh) {
    const auto& files = options.statements;
    if (files.size() > limits::max_nodes)
      return make_error(errc::too_large, "expected at most 128 statements");
    for (const auto& file : files)
      TALLYMESH_CHECK(read(file));
    std::ranges::sort(statements_, {}, [](const auto& each) { return each.author.number; });
    TALLYMESH_TRY(history, recovery::max_history(statements_, mesh.first_voter_set(),
                                                 mesh.chain, mesh.recoveries));
    // Follow the handovers from genesis to the latest epoch, which is the one that the plan
    // ends.
    recovery::last_epoch last{mesh.first_voter_set(), genesis_block(mesh.domain()), {}, {}};
    for (const auto& each : history) {
      last.earlier.push_back(std::exchange(last.members, each.next));
      last.start = each.proof.blocks[0];
      if (last.start->content.is_recovery()) last.previous_recovery = last.start->id;
    }
    last.keys = last.members.verifier(mesh.chain);
    TALLYMESH_TRY(computed, recovery::make_plan(statements_, last, options.excluded));
    history.push_back(plan().as_handover());
    excluded_ = options.excluded;
    for (const auto& each : last.members.voters)
      if (std::ranges::count(excluded_, each.name) == 0) {
        auto& names = plan().terms.next.find(each.number) ? voters_ : absent_;
        names.push_back(each.name);
      }
    is_majority_ = 2 * voters_.size() > last.members.voters.size();
    // S30.4: the plan replaces earlier recoveries in genesis that are not on its chain.
    for (const auto& each : mesh.recoveries)
      if (each.block->id != plan().block->id && departs_from(history, *each.block))
        replaced_.push_back(each.fingerprint());
    return check_time();
  }

  const recovery_plan& plan() const { return computed.plan; }

  /// Adds the warnings about a node of this host.
  void examine_node(const stopped_node& node) {
    const auto& name = node.config().node;
    if (node.is_voter() && !plan().terms.next.find(node.config().self))
      node_warnings_.push_back("This node (" + name
                               + ") is not in the plan. It loses its vote, and "
                               + joined(voters_) + " will decide alone.");
    if (node.config().mesh.has_accepted(plan()) && !node.has_key_for(plan()))
      node_warnings_.push_back(
          "This node (" + name
          + ") no longer has its vote key of the plan. It gets a new one if the "
            "others have a quorum; otherwise all must prepare and accept again.");
  }

  json::object to_json() const {
    json::array statements;
    for (const auto& each : statements_)
      statements.push_back(statement_json(each));
    const auto all = warnings();
    return {{"fingerprint", plan().fingerprint()},
            {"epoch", plan().terms.next.epoch},
            {"base_height", plan().base_height()},
            {"base_time_ms", plan().block->content.time_ms},
            {"lossless", plan().terms.is_lossless},
            {"source", plan().source_name()},
            {"certified_height", plan().terms.certified_height},
            {"excluded", json::array(excluded_.begin(), excluded_.end())},
            {"statements", std::move(statements)},
            {"absent", json::array(absent_.begin(), absent_.end())},
            {"warnings", json::array(all.begin(), all.end())}};
  }

  void print() const {
    std::vector<std::vector<cell>> lines;
    for (const auto& each : statements_) {
      const auto& address = plan().terms.next.find(each.author.number)->address;
      lines.push_back({each.author.name, std::to_string(each.epoch), grouped(each.height),
                       votes_text(each), time_text(each.prepared_ms),
                       address.empty() ? "as in genesis" : address});
    }
    print_table(
        std::cout,
        {{"node"}, {"epoch", true}, {"height", true}, {"votes"}, {"prepared"}, {"address"}},
        lines);
    std::cout << "\nEpoch " << plan().terms.next.epoch << " continues after height "
              << grouped(plan().base_height()) << ". Voters: " << joined(voters_)
              << ". Source of the blocks: " << plan().source_name() << ".\n";
    for (const auto& each : warnings())
      std::cout << each << '\n';
    std::cout << "\nFingerprint: " << plan().fingerprint() << '\n';
  }

  recovery::computed_plan computed;
  std::vector<handover> history; ///< from genesis, with that of the plan

private:
  result<void> read(const std::string& file) {
    TALLYMESH_TRY(const auto content, configs::read_bounded(file, max_statement_bytes));
    auto opened = open_statement(as_bytes(content));
    if (!opened) return make_error(opened.error().code, file + ": " + opened.error().context);
    const auto& [number, name, address, link_key, vote_key] = opened->author;
    if (!is_name(name) || !(address.empty() || contracts::membership::is_address(address)))
      return make_error(errc::malformed, file + ": has an invalid name or address");
    statements_.push_back(std::move(*opened));
    return {};
  }

  /// Refuses statements from the future. The time of the base becomes the block time, and the
  /// numbers of deliveries are computed from the time of the newest statement. Neither can ever
  /// go back, and a faulty node can make up both.
  result<void> check_time() const {
    constexpr int max_clock_skew_ms = 60'000;
    const auto latest_ms = wall_clock_ms() + max_clock_skew_ms;
    for (const auto& each : statements_)
      if (each.prepared_ms > latest_ms
          || (each.author.number == plan().terms.source
              && plan().block->content.time_ms > latest_ms))
        return make_error(errc::conflict, "the statement of " + each.author.name
                                              + " is from the future; check the clocks of both "
                                                "hosts, or leave it out");
    return {};
  }

  /// Adds the warnings about what the other nodes must accept from one node without proof.
  void warn_of_trust(std::vector<std::string>& out) const {
    const auto& terms = plan().terms;
    const auto& source = plan().source_name();
    if (terms.certified_height < plan().base_height())
      out.push_back("Heights " + grouped(terms.certified_height + 1) + " to "
                    + grouped(plan().base_height()) + " have no certificate and rest on "
                    + source
                    + " alone, which could have made them up. A backup can end like this.");
    if (terms.shared_height)
      out.push_back(
          source + " can set any data after height " + grouped(*terms.shared_height)
          + ", and the others cannot check it: they take the results of operations that "
            "it calls erased from "
          + source + " alone. If you do not trust it, leave its statement out.");
    if (voters_.size() == 2 || voters_.size() == 3)
      out.push_back(
          "With fewer than 4 voters, none may fail or lie: each can stop the mesh, and "
          "can set any data at a node that catches up, by calling operations erased.");
  }

  std::vector<std::string> warnings() const {
    const auto& terms = plan().terms;
    std::vector<std::string> out;
    if (terms.is_lossless)
      out.push_back("No operation with a receipt is lost, unless a node with intact votes is "
                    "faulty or was set back by a machine snapshot.");
    else
      out.push_back("Everything after height " + grouped(plan().base_height()) + ", time "
                    + time_text(plan().block->content.time_ms)
                    + ", may be lost. Repeat the erasures, the removals and new keys of nodes, "
                      "and the changes of accounts and contracts since then. Clients can send "
                      "their operations again, with the same ids. If an observer or an absent "
                      "voter has a greater height, keep its blocks before any voter starts.");
    if (!std::ranges::all_of(statements_, &statement::is_intact))
      out.push_back("A restored node has the access tokens of its backup: revoke again those "
                    "that were revoked after this height.");
    warn_of_trust(out);
    if (!absent_.empty())
      out.push_back(
          "Absent: " + joined(absent_)
          + ". Their accounts have no rights until they return. Whoever has the keys of such a "
            "node can return as a voter without your consent; to prevent it, add --without "
            "NAME.");
    if (!excluded_.empty())
      out.push_back("Removed for good, with their accounts: " + joined(excluded_) + ".");
    if (!is_majority_)
      out.push_back("The voters are no majority. Make sure that the absent ones do not recover "
                    "by themselves: two plans split the mesh.");
    if (!replaced_.empty())
      out.push_back("This plan replaces the recovery " + joined(replaced_)
                    + " in genesis.toml, and gives up everything after it.");
    out.insert(out.end(), node_warnings_.begin(), node_warnings_.end());
    return out;
  }

  std::vector<statement> statements_;
  std::vector<std::string> voters_, absent_, excluded_;
  std::vector<std::string> replaced_; ///< fingerprints
  std::vector<std::string> node_warnings_;
  bool is_majority_ = false;
};

/// S30.4: nobody signs a plan. Only the operator's consent makes it final at this node, because
/// otherwise f + 1 voters could take over a healthy mesh.
result<bool> has_consent(const invocation& args, const recover_options& options,
                         const recovery_plan& plan) {
  if (!options.fingerprint.empty() && options.fingerprint != plan.fingerprint())
    return make_error(errc::conflict,
                      "these statements give a plan with another fingerprint; "
                      "all operators need the same files, and the same --without");
  if (options.dry_run) return false;
  if (options.yes || !options.fingerprint.empty()) return true;
  if (args.json() || ::isatty(STDIN_FILENO) != 1) return false;
  std::cout << "Call the other operators. Do all have this fingerprint? Type yes to accept: "
            << std::flush;
  std::string answer;
  return std::getline(std::cin, answer) && answer == "yes";
}

result<exit_code> accept_recovery(const invocation& args, const recover_options& options) {
  const auto genesis_file = std::filesystem::path(options.mesh) / "genesis.toml";
  TALLYMESH_TRY(const auto mesh, configs::load_genesis(genesis_file));
  // An auditor has only genesis.
  const bool has_nodes = !options.nodes.empty() || nodes_here(options.mesh);
  TALLYMESH_TRY(auto nodes, has_nodes ? open_stopped_nodes(options, /*needs_data=*/false)
                                      : std::vector<stopped_node>());
  recovery_proposal proposed;
  TALLYMESH_CHECK(proposed.compute(options, mesh));
  for (const auto& node : nodes)
    proposed.examine_node(node);
  const auto& plan = proposed.plan();
  if (!args.json()) proposed.print();
  // Only the last accepted plan can be accepted again. An earlier one would take the nodes back
  // behind the later recovery.
  if (mesh.has_accepted(plan) && mesh.accepted_plans.back() != plan.block->id)
    return make_error(errc::conflict, genesis_file.string()
                                          + " already has this plan and a later one; use the "
                                            "statements of the last recovery");
  for (const auto& node : nodes)
    TALLYMESH_CHECK(node.check(proposed.computed, proposed.history));
  TALLYMESH_TRY(const bool is_accepted, has_consent(args, options, plan));
  if (is_accepted) {
    for (auto& node : nodes)
      TALLYMESH_CHECK(node.install(proposed.computed, proposed.history));
    TALLYMESH_CHECK(configs::add_recovery(genesis_file, plan));
    for (const auto& node : nodes) {
      // A node.toml can name another copy of genesis than that of the mesh directory.
      TALLYMESH_CHECK(configs::add_recovery(node.config().genesis_file, plan));
      TALLYMESH_CHECK(node.finish());
    }
  }
  if (args.json()) {
    auto out = proposed.to_json();
    out["accepted"] = is_accepted;
    print_json(out);
  } else if (is_accepted) {
    std::cout
        << "Accepted in " << genesis_file.string()
        << (has_nodes
                ? ". Switch off all old copies of the nodes, start those of this host, and "
                  "take a new backup.\n"
                : ".\n");
  } else {
    std::cout << "Not accepted. When all operators have this fingerprint, repeat the command "
                 "with --fingerprint.\n";
  }
  return is_accepted || options.dry_run ? exit_code::ok : exit_code::differs;
}

} // namespace

void add_recover(command& program) {
  const auto options = std::make_shared<recover_options>();
  const auto running = [options](auto step) {
    return [options, step](const invocation& args) {
      ::umask(077);
      const auto done = step(args, *options);
      return done ? *done : report(done.error());
    };
  };
  auto& recover = program.subcommand("node").add(
      "recover",
      "Continue a mesh that has lost its quorum for good.\n"
      "For a third of the voters or more that are gone, or restored from backups. Never use it "
      "for a network failure. Each operator stops the node, runs both commands, and starts it.",
      {"tally node recover prepare", "tally node recover accept hq.statement coop.statement"});

  auto& prepare = recover.add(
      "prepare",
      "Destroy the node's vote key, and write its statement for the other operators.\n"
      "More than a third of the voters must do this. It can be repeated until `accept`.",
      {"tally node recover prepare --node hq",
       "tally node recover prepare --mesh /etc/tallymesh --address hq2.example:7400"});
  options->declare(prepare);
  prepare.option("--address", options->address, "The node's new host:port, if it has moved");
  prepare.flag("--again", options->again,
               "Make a new statement, also if the node has accepted a plan");
  prepare.flag("--without-data", options->without_data,
               "The node has lost its data directory, and has no backup");
  prepare.on_run(running(prepare_recovery));

  auto& accept = recover.add(
      "accept",
      "Show the plan that follows from the statements, and add it to genesis.toml.\n"
      "All operators need the same statements, also those of observers and absent voters. It "
      "asks you to compare the plan's fingerprint with them, and can be repeated.",
      {"tally node recover accept hq.statement coop.statement",
       "tally node recover accept *.statement --fingerprint 3f2a-..."});
  accept.arguments("statement", options->statements,
                   "The statement of each participating voter");
  options->declare(accept);
  accept.option("--without", options->excluded,
                "Remove this absent voter for good, so that it cannot return; can be repeated");
  accept.option("--fingerprint", options->fingerprint,
                "Accept without asking if the plan has this fingerprint");
  accept.flag("--yes", options->yes, "Accept without asking, whatever the fingerprint is");
  accept.flag("--dry-run", options->dry_run, "Only show the plan");
  accept.on_run(running(accept_recovery));
}

} // namespace tallymesh::tally
