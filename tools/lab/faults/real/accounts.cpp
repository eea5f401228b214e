#include "tools/lab/faults/real/accounts.hpp"

#include "tools/common/mesh.hpp"

#include <cstdio>
#include <sys/wait.h>

namespace tallymesh::faults {

namespace {

constexpr std::chrono::milliseconds known_within{20'000}, ask_again{50};

/// Runs `tally account` and returns its output.
result<tally::json::value> account_command(const real_mesh& mesh,
                                           std::vector<std::string> arguments) {
  arguments.insert(arguments.begin(), "account");
  arguments.insert(arguments.end(), {"-o", "json"});
  TALLYMESH_TRY(const auto output, run_tally(mesh.directory(), std::move(arguments)));
  return tally::parse_json(output);
}

/// Creates a token at a node, which may not know yet that the account is admitted.
result<std::string> token_at(const real_mesh& mesh, const std::string& account,
                             const std::string& node) {
  result<tally::json::value> answer = make_error(errc::unavailable, "not asked");
  tally::poll_until(known_within, ask_again, [&] {
    answer = account_command(mesh, {"token", account, "--node", node});
    return answer.has_value();
  });
  if (!answer) return answer.error();
  return tally::text_at(*answer, "token");
}

result<account_gateways> add_shared_account(const real_mesh& mesh, const std::string& name,
                                            std::uint16_t home,
                                            const std::vector<std::uint16_t>& nodes) {
  const auto key = (mesh.directory() / (name + ".key")).string();
  const auto home_name = mesh.name_of(home), account = name + "@" + home_name;
  TALLYMESH_CHECK(account_command(mesh, {"key", key}));
  TALLYMESH_CHECK(account_command(
      mesh, {"add", account, "--key", key + ".pub", "--scope", "write,decrypt,settle,erase"}));
  account_gateways gateways;
  for (const auto node : nodes) {
    tally::gateway_options where;
    where.is_about_nodes = true;
    where.mesh = mesh.directory().string();
    where.node = mesh.name_of(node);
    where.key_file = key;
    if (node != home)
      TALLYMESH_CHECK(account_command(mesh, {"admit", account, "--node", where.node}));
    TALLYMESH_TRY(where.token, token_at(mesh, account, where.node));
    TALLYMESH_TRY(auto found, tally::find_gateway(where));
    gateways.emplace(node, std::move(found.target));
  }
  return gateways;
}

} // namespace

result<std::vector<account_gateways>> add_accounts(const real_mesh& mesh,
                                                   const script& script) {
  std::vector<account_gateways> gateways;
  for (const auto& each : script.statements) {
    if (each.type != statement::kind::load || !each.puts.is_shared) continue;
    TALLYMESH_TRY(auto account,
                  add_shared_account(mesh, "shared" + std::to_string(gateways.size() + 1),
                                     *script.home_of(each.puts), script.nodes_of(each.puts)));
    gateways.push_back(std::move(account));
  }
  return gateways;
}

} // namespace tallymesh::faults
