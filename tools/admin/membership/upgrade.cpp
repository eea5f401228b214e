// `tally node upgrade`: checks whether this release can take over the running nodes, and votes
// for its mesh version.
#include "configs/tokens.hpp"
#include "contracts/lua/vm_version.hpp"
#include "tools/admin/groups.hpp"
#include "tools/admin/membership/change.hpp"
#include "tools/common/operations.hpp"

#include <iostream>
#include <spdlog/fmt/fmt.h>

namespace tallymesh::tally::membership {

namespace {

struct upgrade_options {
  change_options change;
  bool check = false;
  std::uint64_t version = 0;
};

// --- check

/// Why this release cannot run a node of this mesh. Empty if it can.
std::string why_unsupported(const overview& now) {
  const auto& release = this_release();
  const auto& next = now.answer.upgrade;
  const auto in_force = now.answer.mesh_version;
  const auto selected = next && next->decided ? next->version : in_force;
  if (selected > release.newest)
    return fmt::format("it is too old for mesh version {}; use a newer release", selected);
  if (in_force < release.oldest_protocol)
    return fmt::format(
        "it is too new for mesh version {}; first upgrade the mesh to version {}", in_force,
        release.oldest_protocol);
  const auto& vms = contracts::carried_vms();
  for (const auto& each : {now.answer.vm, now.answer.next_vm.value_or(now.answer.vm)})
    if (std::ranges::count(vms, each, &vm_id::version) == 0)
      return "it does not carry the VM \"" + each + "\"";
  return {};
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
                            const overview& now) {
  if (!status)
    return {{"node", node.node},
            {"ready", false},
            {"finding", "unknown, because it does not answer: " + status.error().context}};
  std::vector<std::string> problems{why_unsupported(now)};
  std::erase(problems, "");
  if (!node.directory.empty())
    if (const auto read = check_node_files(node.directory); !read)
      problems.push_back(read.error().context);
  std::string finding = "yes";
  if (!problems.empty())
    finding = fmt::format("no: {}", fmt::join(problems, "; "));
  else if (node.directory.empty())
    finding = "yes, but its configuration was not checked";
  return {{"node", status->node},
          {"release", status->release},
          {"ready", problems.empty()},
          {"finding", finding}};
}

/// Nodes that do not vote come first: their restart costs no vote.
std::vector<std::string> restart_order(const overview& now) {
  std::vector<std::string> all;
  for (const bool votes : {false, true})
    for (const auto& each : now.nodes())
      if (each.role != "retired" && each.votes == votes) all.push_back(each.node);
  return all;
}

std::string restart_advice(const overview& now) {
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
        {text_at(each, "node"), text_at(each, "release", "-"),
         cell(text_at(each, "finding"), flag_at(each, "ready") ? colour::green : colour::red)});
  }
  for (const auto& each : elsewhere)
    lines.push_back(
        {each, now.node(each).release.value_or("-"), "unknown: run this command on its host"});
  print_table(std::cout, {{"node"}, {"runs"}, {"can this release take over?"}}, lines);
  std::cout << '\n';
  if (!elsewhere.empty())
    std::cout << "Not checked: " << printable(joined(elsewhere))
              << ". Begin only when the check has passed on their hosts, too.\n";
  std::cout << printable(advice) << '\n';
  if (now.answer.mesh_version < this_release().newest)
    std::cout << "When all nodes run this release, vote: tally node upgrade --to "
              << this_release().newest << "\nUntil then, each node can go back.\n";
}

result<exit_code> check_upgrade(const gateway_options& where, const invocation& args) {
  TALLYMESH_TRY(const auto answering, answering_gateways(where, {}));
  client::connection client(answering.front().target);
  TALLYMESH_TRY(const auto now, read_overview(client));
  TALLYMESH_TRY(const auto gateways, find_gateways(where));
  auto clients = clients_of(gateways);
  const auto statuses = ask_all(clients, &client::connection::status);
  json::array checked;
  // Nodes restart one at a time, so the mesh must be able to spare a voter. One with so few
  // voters that it never can is ready if all of them run; its writes then pause.
  bool ready = now.alive() > now.answer.quorum || now.missing().empty();
  for (std::size_t i = 0; i < gateways.size(); ++i) {
    checked.push_back(check_takeover(gateways[i], statuses[i], now));
    ready &= flag_at(checked.back(), "ready");
  }
  const auto advice = restart_advice(now);
  const auto order = restart_order(now);
  auto elsewhere = order;
  for (const auto& each : checked)
    std::erase(elsewhere, text_at(each, "node"));
  if (args.json())
    print_json({{"ready", ready},
                {"not_checked", json::array(elsewhere.begin(), elsewhere.end())},
                {"nodes", checked},
                {"order", json::array(order.begin(), order.end())},
                {"advice", advice}});
  else
    print_takeover(checked, elsewhere, now, advice);
  return ready ? exit_code::ok : exit_code::differs;
}

// --- vote

plan plan_upgrade(const overview& now, const vm_id& vm, bool force) {
  const auto version = vm.number();
  const auto in_force = now.answer.mesh_version;
  plan out{fmt::format("keep mesh version {}", version), now.voters(), now.alive()};
  if (version == in_force) return out;
  out.title = fmt::format("change from mesh version {} to {}; then the nodes convert their "
                          "stores, and cannot go back to an earlier release",
                          in_force, version);
  const auto& next = now.answer.upgrade;
  // The mesh reports an upgrade as soon as one node supports the next version. Without that
  // report, all nodes lack it.
  const auto lacking = next ? next->waits_for : now.members();
  if (version != in_force + 1)
    out.refusal = fmt::format("after version {}, only {} can follow", in_force, in_force + 1);
  else if (!lacking.empty() && !force)
    out.refusal = "install this release first on " + joined(lacking)
                  + ". With --force, a node without it stops until it is upgraded";
  else
    for (const auto& name : lacking)
      out.alive -= now.node(name).votes;
  if (out.refusal.empty() && out.alive < now.answer.quorum)
    out.refusal = "too few voters run this release; install it on " + joined(lacking);
  return out;
}

result<exit_code> select_version(const upgrade_options& options, const invocation& args) {
  const auto& release = this_release();
  if (options.version > release.newest)
    return make_error(errc::bad_config,
                      fmt::format("--to is {}, but release {} supports mesh versions up to {}; "
                                  "run the tally of the new release",
                                  options.version, release.name, release.newest));
  // Mesh versions count from 1.
  const auto& vm = contracts::carried_vms().at(options.version - 1);
  node_change change(options.change, args);
  TALLYMESH_CHECK(change.connect());
  const auto& now = change.now();
  if (!change.show_plan([&] { return plan_upgrade(now, vm, options.change.force); }))
    return change.code();
  // `mesh_version` is that of the present epoch, but `vm` changes as soon as the next epoch is
  // sealed. So if only `vm` differs, the user asks too late to keep the present version.
  if (now.answer.vm != vm.version && now.answer.mesh_version == vm.number()) {
    change.end("refused", "the next version is sealed, and can no longer be taken back");
    return change.code();
  }
  // A repeated command does not vote if the mesh has selected this version already.
  if (now.answer.next_vm.value_or(now.answer.vm) != vm.version) {
    TALLYMESH_TRY(const auto decided, change.vote("upgrade_vm", {{"version", vm.version},
                                                                 {"prices", vm.prices.hex()}}));
    if (!decided) return change.code();
  }
  const auto awaited = [&] {
    if (now.answer.vm != vm.version) return "a quorum of voters that support this version";
    if (now.answer.sealed) return "the next epoch to begin";
    return "";
  };
  if (change.wait(awaited))
    change.end("in_force",
               fmt::format("epoch {} has mesh version {}", now.answer.epoch, vm.number()));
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
      "Check a new release, or vote for its mesh version.\nRun --check with the `tally` of the "
      "new release, before you install it. When all nodes run\nthe new release, the voters "
      "select its mesh version. Until then, each node can go back.",
      {"tally node upgrade --check", "tally node upgrade --to 2 --dry-run"});
  subcommand.flag("--check", options->check,
                  "Check the running nodes, and print the order of restarts");
  subcommand.option("--to", options->version,
                    "Vote for this mesh version; the present one takes a decision back", 1,
                    UINT16_MAX);
  subcommand.flag("--force", options->change.force,
                  "Vote although some nodes lack the version, and will stop");
  subcommand.flag("--dry-run", options->change.dry_run, "Only print the plan");
  subcommand.timeout_option(options->change.timeout_s,
                            "How long to wait until the version is in force", 1, 86'400);
  options->change.where.declare_for_nodes(subcommand, /*with_node=*/false);
  subcommand.option("--node", options->change.where.node,
                    "Vote only for this node (default: all in the mesh directory)");
  subcommand.on_run([options](const invocation& args) {
    if (options->check == (options->version != 0))
      return report(make_error(errc::bad_config, "expected --check or --to"));
    const auto code = options->check ? check_upgrade(options->change.where, args)
                                     : select_version(*options, args);
    return code ? *code : report(code.error());
  });
}

} // namespace tallymesh::tally
