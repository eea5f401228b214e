// `tally node upgrade`: checks whether this release can take over the running nodes, and votes
// for its VM.
#include "actors/peer_link/framing.hpp"
#include "configs/tokens.hpp"
#include "contracts/lua/vm_version.hpp"
#include "storage/format.hpp"
#include "tools/admin/groups.hpp"
#include "tools/admin/membership/change.hpp"
#include "tools/common/operations.hpp"

#include <iostream>
#include <set>
#include <spdlog/fmt/fmt.h>

namespace tallymesh::tally::membership {

namespace {

constexpr auto oldest_vm = static_cast<std::uint64_t>(contracts::gas_table::oldest),
               newest_vm = static_cast<std::uint64_t>(contracts::gas_table::newest);

struct upgrade_options {
  change_options change;
  bool check = false;
  std::uint64_t vm = 0; ///< number of its gas table
};

/// Whether the running program of a node has this VM.
bool runs_vm(const api::status& status, const vm_id& vm) {
  return std::ranges::any_of(status.vms, [&](const api::status::vm& x) {
    return x.version == vm.version && x.prices == vm.prices.hex();
  });
}

// --- check

/// All of them, because a node that has lost its data executes the chain from genesis.
result<std::vector<std::string>> vms_of_chain(client::connection& client, const overview& now) {
  std::set<std::string> all{now.answer.vm, now.answer.next_vm.value_or("")};
  TALLYMESH_CHECK(client.each_row("mesh.epochs", {}, [&](const client::row& row) {
    all.insert(row.text("vm"));
    return true;
  }));
  all.erase("");
  return std::vector(all.begin(), all.end());
}

std::vector<std::string>
upgrade_failed_preconditions(const api::status& status,
                             const std::vector<std::string>& needed_vms) {
  std::vector<std::string> found;
  if (const auto format = status.store_format; format != storage::store_format)
    found.push_back(fmt::format("its stores have format {}, not {}, so it must start with an "
                                "empty data directory and catch up",
                                format, storage::store_format));
  for (const auto& each : needed_vms)
    if (std::ranges::count(contracts::carried_vms(), each, &vm_id::version) == 0)
      found.push_back("this release does not carry the VM \"" + each + "\"");
  return found;
}

result<void> check_node_files(const std::filesystem::path& directory) {
  TALLYMESH_TRY(const auto config, configs::load_node(directory / "node.toml"));
  TALLYMESH_CHECK(configs::load_keys(config));
  TALLYMESH_CHECK(configs::token_list::load(config.gateway.tokens_file));
  for (const auto& each : config.mesh.contracts)
    TALLYMESH_CHECK(contracts::parse(each.source, each.file.string()));
  return {};
}

json::object check_takeover(const gateway& node, const result<api::status>& status,
                            const std::vector<std::string>& vms) {
  if (!status)
    return {{"node", node.node},
            {"ready", false},
            {"finding", "unknown, because it does not answer: " + status.error().context}};
  auto found = upgrade_failed_preconditions(*status, vms);
  if (!node.directory.empty())
    if (const auto read = check_node_files(node.directory); !read)
      found.push_back(read.error().context);
  return {{"node", status->node},
          {"version", status->version},
          {"ready", found.empty()},
          {"finding", !found.empty()           ? fmt::format("no: {}", fmt::join(found, "; "))
                      : node.directory.empty() ? "yes, but its configuration was not checked"
                                               : "yes"}};
}

/// Nodes that do not vote come first: their restart costs no vote.
std::vector<std::string> restart_order(const overview& now) {
  std::vector<std::string> all;
  for (const bool votes : {false, true})
    for (const auto& each : now.nodes())
      if (each.role != "retired" && each.votes == votes) all.push_back(each.node);
  return all;
}

std::string restart_advice(const overview& now, bool same_protocol) {
  if (!same_protocol)
    return "The link protocol changes, so old and new nodes cannot connect. Restart all nodes "
           "at the same time; writes pause until a quorum runs the new program.";
  const auto order = joined(restart_order(now));
  if (now.alive() > now.answer.quorum)
    return "Restart one node at a time, and wait until `tally node list` shows that it is "
           "back: "
           + order + ".";
  if (now.missing().empty()) return "Writes pause while this node restarts: " + order + ".";
  return "A restart of a running voter would cost the quorum. First bring back "
         + joined(now.missing()) + ". Order: " + order + ".";
}

void print_takeover(const json::array& checked, const std::vector<std::string>& elsewhere,
                    const overview& now, const std::string& advice) {
  std::vector<std::vector<cell>> lines;
  for (const auto& each : checked) {
    lines.push_back(
        {text_at(each, "node"), text_at(each, "version", "-"),
         cell(text_at(each, "finding"), flag_at(each, "ready") ? colour::green : colour::red)});
  }
  for (const auto& each : elsewhere)
    lines.push_back({each, "-", "unknown: run this command on its host"});
  print_table(std::cout, {{"node"}, {"runs"}, {"can this release take over?"}}, lines);
  std::cout << '\n';
  if (!elsewhere.empty())
    std::cout << "Not checked: " << printable(joined(elsewhere))
              << ". Begin only when the check has passed on their hosts, too.\n";
  std::cout << printable(advice) << '\n';
  if (now.answer.vm != contracts::carried_vms().back().version)
    std::cout << "When all nodes run this release, select its VM: tally node upgrade --vm "
              << newest_vm << '\n';
}

result<exit_code> check_upgrade(const place& where, const invocation& args) {
  TALLYMESH_TRY(const auto answering, answering_gateways(where, {}));
  client::connection client(answering.front().target);
  TALLYMESH_TRY(const auto now, read_overview(client));
  TALLYMESH_TRY(const auto vms, vms_of_chain(client, now));
  TALLYMESH_TRY(const auto gateways, find_gateways(where));
  auto clients = clients_of(gateways);
  const auto statuses = ask_all(clients, &client::connection::status);
  json::array checked;
  bool ready = now.alive() > now.answer.quorum || now.missing().empty();
  bool same_protocol = true;
  for (std::size_t i = 0; i < gateways.size(); ++i) {
    checked.push_back(check_takeover(gateways[i], statuses[i], vms));
    ready &= flag_at(checked.back(), "ready");
    same_protocol &= !statuses[i] || statuses[i]->link_protocol == peer_link::protocol_version;
  }
  const auto advice = restart_advice(now, same_protocol);
  const auto order = restart_order(now);
  auto elsewhere = order;
  for (const auto& each : checked)
    std::erase(elsewhere, text_at(each, "node"));
  if (args.json())
    print_json({{"ready", ready},
                {"not_checked", json::array(elsewhere.begin(), elsewhere.end())},
                {"nodes", checked},
                {"order", json::array(order.begin(), order.end())},
                {"all_at_once", !same_protocol},
                {"advice", advice}});
  else
    print_takeover(checked, elsewhere, now, advice);
  return ready ? exit_code::ok : exit_code::differs;
}

// --- vote

struct vm_survey {
  std::vector<std::string> asked, lacking;
};

/// Of the nodes that this machine can ask.
result<vm_survey> survey_nodes(const vm_id& vm, const place& where) {
  TALLYMESH_TRY(const auto gateways, find_gateways(where));
  auto clients = clients_of(gateways);
  vm_survey out;
  for (const auto& each : ask_all(clients, &client::connection::status)) {
    if (!each) continue;
    out.asked.push_back(each->node);
    if (!runs_vm(*each, vm)) out.lacking.push_back(out.asked.back());
  }
  return out;
}

result<exit_code> select_vm(const upgrade_options& options, const invocation& args) {
  const auto& vm = contracts::carried_vms().at(options.vm - oldest_vm);
  node_change change(options.change, args);
  TALLYMESH_CHECK(change.connect());
  TALLYMESH_TRY(const auto survey, survey_nodes(vm, options.change.where));
  const auto& now = change.now();
  const auto make_plan = [&] {
    const auto unasked = now.members_besides(survey.asked);
    return plan{
        fmt::format(
            "run contracts with \"{}\" (now \"{}\"); a node without this VM will stop{}",
            vm.version, now.answer.vm,
            unasked.empty() ? "" : "; not checked from here: " + joined(unasked)),
        now.voters(), now.alive(),
        survey.lacking.empty() ? ""
                               : "install this release first on " + joined(survey.lacking)};
  };
  if (!change.show_plan(make_plan)) return change.code();
  if (now.answer.next_vm.value_or(now.answer.vm) != vm.version) {
    TALLYMESH_TRY(const auto decided, change.vote("upgrade_vm", {{"version", vm.version},
                                                                 {"prices", vm.prices.hex()}}));
    if (!decided) return change.code();
  }
  const auto awaited = [&] {
    return now.answer.vm != vm.version ? "a quorum of voters that carry this VM"
           : now.answer.sealed         ? "the next epoch to begin"
                                       : "";
  };
  if (change.wait(awaited))
    change.end("in_force", fmt::format("epoch {} runs contracts with \"{}\"", now.answer.epoch,
                                       vm.version));
  return change.code();
}

} // namespace

} // namespace tallymesh::tally::membership

namespace tallymesh::tally {

void add_upgrade(command& program) {
  using namespace membership;
  const auto options = std::make_shared<upgrade_options>();
  auto& subcommand = program.subcommand("node").add(
      "upgrade",
      "Check a new release, or vote for its VM.\nRun --check with the `tally` of the new "
      "release, before you install it. When all nodes run\nthe new release, the voters select "
      "its VM, the code that executes contracts.",
      {"tally node upgrade --check",
       fmt::format("tally node upgrade --vm {} --dry-run", newest_vm)});
  subcommand.flag("--check", options->check,
                  "Check the running nodes, and print the order of restarts");
  subcommand.option("--vm", options->vm, "Vote for the VM with this gas table", oldest_vm,
                    newest_vm);
  subcommand.flag("--dry-run", options->change.dry_run, "Only print the plan");
  subcommand.timeout_option(options->change.timeout_s,
                            "How long to wait until the VM is in force", 1, 86'400);
  options->change.where.declare_for_nodes(subcommand, false);
  subcommand.option("--node", options->change.where.node,
                    "Vote only for this node (default: all in the mesh directory)");
  subcommand.on_run([options](const invocation& args) {
    if (options->check == (options->vm != 0))
      return report(make_error(errc::bad_config, "expected --check or --vm"));
    const auto code =
        options->check ? check_upgrade(options->change.where, args) : select_vm(*options, args);
    return code ? *code : report(code.error());
  });
}

} // namespace tallymesh::tally
