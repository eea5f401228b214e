#include "tools/common/membership/overview.hpp"

#include "tools/common/operations.hpp"

#include <iostream>
#include <spdlog/fmt/fmt.h>

namespace tallymesh::tally::membership {

using namespace std::chrono_literals;

cell state_of(const api::mesh_member& node) {
  const auto state = node.state.value_or("");
  const auto& role = node.role;
  if (role == "retired") return node.up ? "still running" : "-";
  // The node that answers gives a state only for itself, the voters and its own peers. An
  // observer can be none of these, which says nothing about its health.
  if (role == "observer" && state.empty()) return "unknown here";
  if (state == "runs_twice") return {"runs twice", colour::red};
  if (!node.up) return {"not connected", colour::red};
  if (state.empty()) return {"joining", colour::yellow};
  if (state == "observing") return {"has no vote key", colour::yellow};
  if (state == "halted" || state == "silent" || state == "differs") return {state, colour::red};
  if (state != "ok") return {state == "catching_up" ? "catching up" : state, colour::yellow};
  if (!is_voter(node)) return {"observes", colour::green};
  return node.votes ? cell("votes", colour::green) : cell("catching up", colour::yellow);
}

api::mesh_member overview::node(const std::string& name) const {
  for (const auto& each : nodes())
    if (each.node == name) return each;
  return {.role = ""};
}

std::int64_t overview::voters() const {
  return std::ranges::count_if(nodes(), is_voter<api::mesh_member>);
}

std::int64_t overview::alive() const { return voters() - std::ssize(missing()); }

std::vector<std::string> overview::missing() const {
  std::vector<std::string> out;
  for (const auto& each : nodes())
    if (is_voter(each) && !each.votes)
      out.push_back(each.node + " (" + state_of(each).text + ")");
  return out;
}

std::vector<std::string> overview::members() const { return members_besides({}); }

std::vector<std::string>
overview::members_besides(const std::vector<std::string>& asked) const {
  std::vector<std::string> out;
  for (const auto& each : nodes())
    if (auto name = each.node;
        (is_voter(each) || each.role == "observer") && std::ranges::count(asked, name) == 0)
      out.push_back(std::move(name));
  return out;
}

std::vector<std::string> overview::twins() const {
  std::vector<std::string> out;
  for (const auto& each : nodes())
    if (each.state == "runs_twice") out.push_back(each.node);
  return out;
}

std::string overview::upgrade_text() const {
  if (!answer.upgrade) return {};
  const auto& [version, is_decided, waits_for] = *answer.upgrade;
  const auto in_force = fmt::format("Mesh version {} is in force. ", answer.mesh_version);
  if (!waits_for.empty())
    return in_force
           + fmt::format("Version {}{} waits for a newer release on {}.", version,
                         is_decided ? " is decided, and" : "", joined(waits_for));
  if (is_decided)
    return in_force + fmt::format("Version {} begins with the next epoch.", version);
  return in_force
         + fmt::format(
             "All nodes support version {0}; vote with `tally node upgrade --to {0}`.",
             version);
}

result<overview> read_overview(client::connection& client) {
  TALLYMESH_TRY(const auto status, client.status());
  result<api::member_list> answer;
  // The node repeats an answer for half a second, so this one can be from before our own
  // change. We wait for one that is as new as the status.
  poll_until(5s, 100ms, [&] {
    answer = client.nodes();
    return answer && std::cmp_greater_equal(answer->height, status.height);
  });
  if (!answer) return answer.error();
  return overview{std::move(*answer)};
}

result<std::string> read_epochs(client::connection& client) {
  std::string out;
  for (std::uint64_t after = 0; out.size() < std::size_t{1} << 30;) {
    TALLYMESH_TRY(const auto page, client.epochs(after));
    for (const auto& each : page.epochs)
      out += each.handover + "\n";
    // The last page has no `next`. We also stop if a faulty node does not advance.
    if (page.next.value_or(0) <= after || page.epochs.empty()) return out;
    after = *page.next;
  }
  return make_error(errc::too_large, client.target().url() + " reports too many epochs");
}

result<std::vector<gateway>> answering_gateways(const gateway_options& where,
                                                const std::string& subject) {
  std::vector<gateway> all(1), out;
  if (where.node.empty() && where.token.empty() && where.account == gateway_options().account) {
    TALLYMESH_TRY(all, find_gateways(where));
  } else {
    TALLYMESH_TRY(all[0], find_gateway(where));
  }
  auto clients = clients_of(all);
  const auto statuses = ask_all(clients, &client::connection::status);
  // Callers read the mesh at the first gateway. So voters come first; among them those that are
  // not the subject of the change, then running ones, then the highest. The keys ascend, so
  // each flag is false for the gateways that we prefer, and `~` reverses the order of the
  // heights.
  std::multimap<std::tuple<bool, bool, bool, std::uint64_t>, gateway> ranked;
  for (std::size_t i = 0; i < all.size(); ++i) {
    if (!statuses[i]) continue;
    const auto& status = *statuses[i];
    all[i].node = status.node;
    ranked.emplace(std::tuple(!is_voter(status), all[i].node == subject,
                              status.state != "running", ~status.height),
                   all[i]);
  }
  if (ranked.empty()) return statuses.front().error();
  for (const auto& each : ranked)
    out.push_back(each.second);
  return out;
}

result<overview> find_overview(const gateway_options& where) {
  TALLYMESH_TRY(const auto gateways, answering_gateways(where, ""));
  client::connection client(gateways.front().target);
  return read_overview(client);
}

std::string tolerance_text(std::int64_t voters, std::int64_t alive) {
  const auto quorum = voters - faulty_of(voters);
  std::string margin = "too few";
  if (alive == quorum) margin = "none may fail";
  if (alive > quorum) margin = std::to_string(alive - quorum) + " may fail";
  return fmt::format("voters n = {}, faults tolerated f = {}, quorum {}; {} alive, {}", voters,
                     faulty_of(voters), quorum, alive, margin);
}

json::value tolerance_json(std::int64_t voters, std::int64_t alive) {
  const auto quorum = voters - faulty_of(voters);
  return {{"voters", voters},
          {"faulty", faulty_of(voters)},
          {"quorum", quorum},
          {"alive", alive},
          {"may_fail", alive - quorum}};
}

/// Returns the fingerprint of the voter set; empty if there is no genesis file to start from.
/// Errors: those of read_handovers; conflict.
static result<std::string> verify_epochs(const gateway_options& where,
                                         client::connection& client, const overview& now) {
  const auto genesis =
      configs::load_genesis(std::filesystem::path(where.mesh) / "genesis.toml");
  if (!genesis || genesis->chain.hex() != now.answer.chain) return std::string();
  TALLYMESH_TRY(const auto text, read_epochs(client));
  const auto all =
      read_handovers(text, genesis->first_voter_set(), genesis->chain, genesis->recoveries);
  const auto wrong = client.target().url() + " reports voters that do not follow from genesis";
  if (!all) return make_error(all.error().code, wrong + ": " + all.error().context);
  const auto epoch = now.answer.epoch;
  auto proven = genesis->first_voter_set();
  for (const auto& each : *all)
    if (each.next.epoch == epoch) proven = each.next;
  const bool has_same_voters = std::ssize(proven.voters) == now.voters()
                               && std::ranges::all_of(proven.voters, [&](const auto& voter) {
                                    return is_voter(now.node(voter.name));
                                  });
  // Once the next voter set is sealed, the node reports the roles of the next epoch. The
  // handovers prove only the present one, so the voters need not be the same then.
  if (proven.epoch == epoch && (has_same_voters || now.answer.sealed))
    return proven.id().fingerprint();
  return make_error(errc::conflict, wrong + "; ask another node");
}

/// One entry for each change that has votes, with the nodes that have voted. Votes with
/// different arguments are for different changes. We leave out the rows of votes that no longer
/// count, because they have expired or their node is no longer a voter.
static result<json::array> open_votes(client::connection& client, const overview& now) {
  TALLYMESH_TRY(const auto rows, list_table(client, "mesh.node_votes"));
  std::map<std::array<std::string, 3>, json::array> proposals;
  for (const auto& row : rows)
    if (number_at(row, "time_ms") > now.answer.now_ms - now.answer.vote_lifetime_ms
        && is_voter(now.node(text_at(row, "node"))))
      proposals[{text_at(row, "action"), text_at(row, "subject"),
                 text_at(row, "arguments_digest")}]
          .emplace_back(text_at(row, "node"));
  json::array out;
  for (const auto& [proposal, supporters] : proposals)
    out.push_back({{"action", proposal[0]}, {"subject", proposal[1]}, {"nodes", supporters}});
  return out;
}

static void print_members(const overview& now) {
  const bool has_display_names = std::ranges::any_of(
      now.nodes(), [](const auto& x) { return x.display_name.has_value(); });
  std::vector<std::vector<cell>> lines;
  for (const auto& node : now.nodes()) {
    const auto if_known = [&](std::optional<std::int64_t> number) {
      return number && node.role != "retired" ? cell(grouped(*number)) : cell::missing();
    };
    lines.push_back({node.node, node.tier, node.role, state_of(node), if_known(node.height),
                     if_known(node.lag), node.address, node.link_key.substr(0, 12)});
    if (has_display_names) lines.back().emplace_back(printable(node.display_name.value_or("")));
  }
  std::vector<column> columns{{"node"},         {"tier"},      {"role"},    {"state"},
                              {"height", true}, {"lag", true}, {"address"}, {"link key"}};
  if (has_display_names) columns.push_back({"display name"});
  print_table(std::cout, columns, lines);
}

result<exit_code> list_nodes(const gateway_options& where, const invocation& args) {
  TALLYMESH_TRY(const auto gateways, answering_gateways(where, ""));
  client::connection client(gateways.front().target);
  TALLYMESH_TRY(const auto now, read_overview(client));
  TALLYMESH_TRY(const auto status, client.status());
  // The list must also work while the node catches up and its tables may be incomplete. We then
  // verify no epochs, and show no open votes.
  const bool has_tables = status.state != "catching_up";
  TALLYMESH_TRY(const auto voter_set,
                has_tables ? verify_epochs(where, client, now) : std::string());
  const bool verified = !voter_set.empty();
  TALLYMESH_TRY(const auto votes, has_tables ? open_votes(client, now) : json::array());
  const auto quorum = now.answer.quorum;
  const bool is_stuck = now.answer.verdict == "no_progress";
  const bool has_problem = now.alive() < quorum || is_stuck || !now.twins().empty();
  const auto code = has_problem ? exit_code::differs : exit_code::ok;
  if (args.json()) {
    auto out = json_tree(now.answer).as_object();
    out["tolerance"] = tolerance_json(now.voters(), now.alive());
    out["verified"] = verified;
    if (verified) out["voter_set"] = voter_set;
    out["open_votes"] = votes;
    print_json(out);
    return code;
  }
  print_members(now);
  const char* verification = ", not verified (--mesh has no genesis file of it)";
  if (verified)
    verification = ", verified from genesis";
  else if (!has_tables)
    verification = ", not verified (the node is catching up)";
  std::cout << "\nEpoch " << now.answer.epoch << verification
            << (now.answer.sealed ? ". The roles are those of the next one" : "") << ".\nAs "
            << printable(gateways.front().node)
            << " sees it: " << tolerance_text(now.voters(), now.alive()) << ".\n";
  if (verified) std::cout << "Voter set: " << voter_set << '\n';
  for (const auto& each : votes) {
    std::vector<std::string> supporters;
    for (const auto& name : list_at(each, "nodes"))
      supporters.push_back(shown(name));
    std::cout << printable(fmt::format("Open: {} {} has {} of {} votes ({}).",
                                       text_at(each, "action"), text_at(each, "subject"),
                                       supporters.size(), quorum, joined(supporters)))
              << '\n';
  }
  if (!now.twins().empty()) // its links come and go, so a quorum may only seem to be lost
    std::cout << "Runs twice: " << printable(joined(now.twins()))
              << ". Stop one of the two processes.\n";
  else if (now.alive() < quorum)
    std::cout
        << "\nThis node sees no quorum. Start the missing nodes, or repair the network.\n"
           "Only if they or their votes are lost for good, see `tally node recover --help`.\n";
  if (is_stuck)
    std::cout << "Operations are waiting, but no block becomes final; `tally shell --all -c "
                 "why` names the cause.\n";
  return code;
}

} // namespace tallymesh::tally::membership
