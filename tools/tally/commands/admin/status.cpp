// `tally status`.
#include "tools/common/cli.hpp"
#include "tools/common/membership/overview.hpp"
#include "tools/tally/groups.hpp"

#include <algorithm>
#include <iostream>

namespace tallymesh::tally {

namespace {

using std::chrono::milliseconds;

struct status_options {
  gateway_options where;
  std::string directory;
};

colour colour_of(const std::string& state) {
  if (state == "running") return colour::green;
  return state == "halted" ? colour::red : colour::yellow;
}

std::uint64_t records_in(const api::table_list& tables) {
  std::uint64_t sum = 0;
  for (const auto& table : tables)
    sum += table.records;
  return sum;
}

std::vector<cell> status_line(const std::string& node, const result<api::status>& status,
                              const result<api::table_list>& tables) {
  if (!status) return {node, {"unreachable", colour::red}};
  const auto& state = status->state;
  const auto& age_ms = status->last_block_age_ms;
  return {
      status->node,
      status->tier,
      {status->role == "voter" ? state : state + " (" + status->role + ")", colour_of(state)},
      grouped(status->height),
      std::to_string(status->view),
      {std::to_string(status->peers_up) + "/" + std::to_string(status->peers_total),
       status->peers_up == status->peers_total ? colour::none : colour::yellow},
      std::to_string(status->pending_operations),
      status->height > 0 && age_ms ? duration_text(milliseconds(*age_ms)) : "-",
      tables ? grouped(records_in(*tables)) : "-",
      status->release};
}

/// The members that have no directory here, as the most advanced node that has answered sees
/// them.
struct other_members {
  std::string seen_by;
  std::vector<api::mesh_member> nodes;
  std::vector<std::string> twins; ///< of all members
  std::string upgrade;            ///< see overview::upgrade_text
  std::optional<api::upgrade> next;
};

result<other_members> find_other_members(const std::vector<gateway>& gateways,
                                         std::vector<client::connection>& clients,
                                         const std::vector<result<api::status>>& statuses) {
  // We add 1 so that a node that has answered with height 0 ranks above one that has not
  // answered.
  const auto best = std::ranges::max_element(
      statuses, {}, [](const auto& x) { return x ? x->height + 1 : 0; });
  if (!*best) return other_members{};
  TALLYMESH_TRY(const auto now, membership::read_overview(clients[best - statuses.begin()]));
  other_members out{(*best)->node, {}, now.twins(), now.upgrade_text(), now.answer.upgrade};
  std::vector<std::string> asked{out.seen_by};
  for (const auto& each : gateways)
    asked.push_back(each.node);
  for (const auto& name : now.members_besides(asked))
    out.nodes.push_back(now.node(name));
  return out;
}

/// The copies as the account sees them at one node: the first one that is running, or else the
/// first one that has answered.
result<api::copy_list> read_copies(std::vector<client::connection>& clients,
                                   const std::vector<result<api::status>>& statuses) {
  const auto rank = [](const result<api::status>& status) {
    if (!status) return 0;
    return status->state == "running" ? 2 : 1;
  };
  const auto best = std::ranges::max_element(statuses, {}, rank);
  return *best ? clients[best - statuses.begin()].copies() : api::copy_list();
}

void print_copies(const api::copy_list& list) {
  if (list.total == 0) return;
  std::cout << '\n'
            << painted(list.in_sync == list.total ? colour::green : colour::bold,
                       grouped(list.in_sync) + " of " + grouped(list.total)
                           + (list.total == 1 ? " copy in sync" : " copies in sync"))
            << (list.not_compared == 0
                    ? ""
                    : " (" + grouped(list.not_compared) + " of them not compared yet)")
            << ", says " << printable(list.node) << '\n';
  const auto age = [&](std::optional<std::int64_t> time_ms) {
    return time_ms
               ? duration_text(milliseconds(std::max<std::int64_t>(list.now_ms - *time_ms, 0)))
               : "-";
  };
  std::vector<std::vector<cell>> lines;
  for (const auto& copy : list.copies) {
    if (copy.state == "in_sync") continue;
    std::vector<std::string> contracts;
    for (const auto& contract : copy.contracts)
      if (contract.state != "in_sync") contracts.push_back(contract.contract);
    lines.push_back({copy.party + "/" + copy.name,
                     std::string(copy.kind),
                     joined(contracts),
                     {copy.state, copy.needs_person ? colour::red : colour::yellow},
                     copy.cause,
                     copy.count ? grouped(*copy.count) : "-",
                     age(copy.since_ms),
                     copy.compared_ms ? age(copy.compared_ms) + " ago" : "never"});
  }
  if (lines.empty()) return;
  print_table(std::cout,
              {{"copy"},
               {"kind"},
               {"contracts"},
               {"state"},
               {"cause"},
               {"rows", true},
               {"for", true},
               {"compared", true}},
              lines);
}

exit_code run_status(status_options options, const invocation& args) {
  if (!options.directory.empty()) options.where.mesh = options.directory;
  const auto gateways = find_gateways(options.where);
  if (!gateways) return report(gateways.error());
  auto clients = clients_of(*gateways, {.timeout = milliseconds(3000)});
  const auto statuses = ask_all(clients, &client::connection::status);
  const auto tables = ask_all(clients, &client::connection::tables);
  const auto others = find_other_members(*gateways, clients, statuses);
  const auto copies = read_copies(clients, statuses);
  const auto awaited =
      others && others->next ? others->next->waits_for : std::vector<std::string>();
  bool all_healthy = true;
  json::array list;
  std::vector<std::vector<cell>> lines;
  for (std::size_t i = 0; i < gateways->size(); ++i) {
    const auto& name = (*gateways)[i].node;
    all_healthy &= statuses[i] && statuses[i]->state != "halted";
    lines.push_back(status_line(name, statuses[i], tables[i]));
    if (!statuses[i]) {
      list.push_back(
          {{"node", name}, {"state", "unreachable"}, {"error", statuses[i].error().context}});
      continue;
    }
    auto& item = list.emplace_back(json_tree(*statuses[i]));
    if (tables[i]) item.get_object()["records"] = records_in(*tables[i]);
  }
  for (const auto& each : others ? others->nodes : std::vector<api::mesh_member>()) {
    auto state = membership::state_of(each);
    all_healthy &= state.with != colour::red;
    list.push_back(
        {{"node", each.node}, {"seen_by", others->seen_by}, {"seen_as", state.text}});
    state.text += ", says " + others->seen_by;
    if (each.release) list.back().get_object()["release"] = *each.release;
    lines.push_back({each.node, each.tier, state, each.height ? grouped(*each.height) : "-", "",
                     "", "", "", "", each.release.value_or("-")});
  }
  for (auto& each : list)
    if (std::ranges::count(awaited, text_at(each, "node")) > 0)
      each.get_object()["holds_up_upgrade"] = true;
  for (auto& each : list)
    if (copies && copies->total > 0 && text_at(each, "node") == copies->node)
      each.get_object()["copies"] = json_tree(*copies);
  if (args.json())
    print_json(list);
  else {
    print_table(std::cout,
                {{"node"},
                 {"tier"},
                 {"state"},
                 {"height", true},
                 {"view", true},
                 {"peers up", true},
                 {"pending", true},
                 {"last block", true},
                 {"records", true},
                 {"release"}},
                lines);
    if (others && !others->upgrade.empty())
      std::cout << '\n' << printable(others->upgrade) << '\n';
    for (const auto& each : statuses)
      if (each && each->unconverted_files > 0)
        std::cout << printable(each->node)
                  << " converts its stores: " << each->converted_percent << " % of a file, "
                  << each->unconverted_files << " left.\n";
    if (copies) print_copies(*copies);
    for (std::size_t i = 0; i < statuses.size(); ++i)
      if (!statuses[i])
        std::cerr << "  " << (*gateways)[i].node << ": "
                  << printable(statuses[i].error().context) << '\n';
  }
  // These errors are reported last, so that the user still gets the state of the nodes.
  if (!others)
    return report(make_error(others.error().code,
                             "cannot list the other members: " + others.error().context));
  if (!copies && copies.error().code != errc::forbidden) // a monitor may not read them
    return report(
        make_error(copies.error().code, "cannot list the copies: " + copies.error().context));
  for (const auto& each : others->twins)
    std::cerr << "  " << printable(each) << " runs twice; stop one of the two processes\n";
  return all_healthy && others->twins.empty() ? exit_code::ok : exit_code::differs;
}

} // namespace

void add_status(command& program) {
  const auto status_settings = std::make_shared<status_options>();
  auto& status = program.add("status",
                             "Show the state of all nodes, and which copies are in "
                             "step.\nNodes on other hosts are shown as a node here sees them. "
                             "The exit code is 1 if a node\nis unreachable, is not connected, "
                             "has halted or runs twice.",
                             {"tally status mesh", "tally status mesh -o json",
                              "tally status --url http://127.0.0.1:8700 --token TOKEN"});
  status.optional_argument("DIR", status_settings->directory,
                           "Mesh directory (default: --mesh)");
  status_settings->where.declare_for_nodes(status, /*with_node=*/false);
  status.on_run(
      [status_settings](const invocation& args) { return run_status(*status_settings, args); });
}

} // namespace tallymesh::tally
