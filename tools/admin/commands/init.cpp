// `tally init`: creates genesis, keys, tokens and configs of a mesh in a new directory, for
// one machine. Also writes genesis for the founders of a mesh on several hosts.
#include "contracts/lua/program.hpp"
#include "messages/base/file_descriptor.hpp"
#include "tools/admin/founding.hpp"
#include "tools/admin/groups.hpp"
#include "tools/common/membership/directory.hpp"
#include "tools/common/mesh.hpp"

#include <algorithm>
#include <cerrno>
#include <fcntl.h>
#include <iostream>
#include <set>
#include <sys/file.h>

namespace tallymesh::tally {

namespace fs = std::filesystem;

namespace {

using membership::toml_quoted;

constexpr std::string_view default_nodes =
    "hq:level1,coop:level2,platform:level3,service:service";

struct init_options {
  std::string directory;
  std::string nodes;
  membership::first_parties parties;
  std::string host;
  std::string name;
  std::vector<std::string> contracts;
  bool operator_may_act = false;
};

struct planned_node {
  std::string name;
  configs::tier tier{};
  std::uint16_t link_port = 0, gateway_port = 0;
  std::string host;
};

/// The nodes to create: first the `parties` that have no host, then the nodes in `text`, which
/// is the value of --nodes.
result<std::vector<planned_node>>
planned_nodes(std::string_view text, const std::vector<membership::party_entry>& parties) {
  std::vector<planned_node> out;
  std::set<std::string> names;
  for (const auto& each : parties)
    if (each.host.empty()) {
      out.push_back({each.name, *each.tier, 0, 0, {}});
      names.insert(each.name);
    }
  const std::string origin = out.empty() ? "--nodes" : "--parties";
  if (out.empty() && text.empty()) text = default_nodes;
  while (!text.empty()) {
    const auto item = text.substr(0, text.find(','));
    text.remove_prefix(std::min(item.size() + 1, text.size()));
    const auto colon = item.find(':');
    planned_node node;
    node.name = item.substr(0, colon);
    const auto tier =
        configs::tier_from_text(colon == item.npos ? "level3" : item.substr(colon + 1));
    if (!is_name(node.name) || !tier || !names.insert(node.name).second)
      return make_error(errc::bad_config,
                        "--nodes has " + configs::in_quotes(item)
                            + ", expected NAME:TIER with a unique name (a-z, 0-9, -) and the "
                              "tier level1, level2, level3 or service");
    node.tier = *tier;
    out.push_back(std::move(node));
  }
  for (const auto& node : out)
    TALLYMESH_CHECK(check_node_name(node.name, to_string(node.tier)));
  if (out.size() == 1 || (out.size() >= 4 && out.size() <= limits::max_nodes)) return out;
  return make_error(errc::bad_config, origin + " has " + std::to_string(out.size())
                                          + " nodes, expected 1 (for development) or 4 to "
                                          + std::to_string(limits::max_nodes));
}

/// Creates the directory of a node.
result<configs::genesis_node> make_node(const fs::path& mesh, const init_options& options,
                                        const planned_node& node,
                                        const public_key& operator_key) {
  const auto directory = mesh / node.name;
  TALLYMESH_CHECK(membership::make_directory(directory, fs::perms::owner_all));
  const auto link = signing_key::generate(), vote = signing_key::generate();
  TALLYMESH_CHECK(link.save(directory / "link.key"));
  TALLYMESH_CHECK(vote.save(directory / "vote.key"));
  TALLYMESH_CHECK(membership::make_token(directory));
  TALLYMESH_CHECK(membership::write_file(
      directory / "node.toml",
      membership::node_toml(node.name, node.gateway_port)
          + membership::operator_toml("operator", operator_key, options.operator_may_act),
      0644));
  return configs::genesis_node{node.name,
                               node.tier,
                               {node.host, node.link_port},
                               link.public_part(),
                               vote.public_part()};
}

result<void> place_on_one_host(const init_options& options, std::vector<planned_node>& nodes) {
  const auto host = options.host.empty() ? "127.0.0.1" : options.host;
  if (host == "0.0.0.0" || host == "::")
    return make_error(errc::bad_config,
                      "--host has " + host
                          + ", expected an address at which the others reach the host");
  // Only a whole endpoint can be checked, so we add any port.
  if (!configs::endpoint::from_text(configs::endpoint{host, 1}.to_text()))
    return make_error(errc::bad_config,
                      "--host has " + configs::in_quotes(host)
                          + ", expected a host name or an address, without a port");
  // Each node needs a port for its link, and one for its gateway.
  TALLYMESH_TRY(auto ports, membership::find_free_ports(2 * nodes.size()));
  for (auto& each : nodes) {
    each.host = host;
    for (auto* port : {&each.link_port, &each.gateway_port}) {
      *port = ports.back();
      ports.pop_back();
    }
  }
  return {};
}

result<void> refuse_existing(const fs::path& directory) {
  std::error_code code;
  if (!fs::exists(directory, code)) return {};
  if (fs::is_directory(directory, code) && fs::is_empty(directory, code) && !code) return {};
  const bool has_mesh = fs::exists(directory / "genesis.toml", code);
  return make_error(errc::conflict,
                    directory.string()
                        + (has_mesh ? " already contains a mesh; " : " is not empty; ")
                        + "choose another directory or remove it first");
}

result<void> write_mesh(const fs::path& directory, const init_options& options,
                        const std::vector<membership::party_entry>& parties,
                        const std::vector<planned_node>& nodes, mesh_plan& plan) {
  TALLYMESH_CHECK(write_contracts(directory, plan));
  const auto operator_key = signing_key::generate();
  TALLYMESH_CHECK(operator_key.save(directory / "operator.key"));
  for (const auto& each : nodes) {
    TALLYMESH_TRY(auto node, make_node(directory, options, each, operator_key.public_part()));
    plan.nodes.push_back(std::move(node));
  }
  for (const auto& each : parties) {
    if (each.host.empty()) continue;
    TALLYMESH_CHECK(add_hosted_party(plan, each));
    TALLYMESH_CHECK(membership::add_token(directory / each.host,
                                          membership::first_account + ("@" + each.name)));
  }
  // Written last, so that a directory with a genesis.toml is complete.
  return membership::write_file(directory / "genesis.toml", genesis_text(plan), 0644);
}

/// Removes what a failed `init` has created. If the directory `existed`, it was empty
/// (`refuse_existing`), so all that is in it now is ours.
void remove_partial_mesh(const fs::path& directory, bool existed) {
  std::error_code ignored;
  if (!existed)
    fs::remove_all(directory, ignored);
  else
    for (const auto& each : fs::directory_iterator(directory, ignored))
      fs::remove_all(each.path(), ignored);
}

result<std::vector<planned_node>> make_mesh(const fs::path& directory,
                                            const init_options& options) {
  TALLYMESH_CHECK(refuse_existing(directory));
  TALLYMESH_TRY(const auto parties, options.parties.read());
  TALLYMESH_TRY(auto nodes, planned_nodes(options.nodes, parties));
  TALLYMESH_CHECK(place_on_one_host(options, nodes));
  TALLYMESH_TRY(auto plan, plan_mesh(options.name, options.contracts));
  std::error_code code;
  const bool existed = !fs::create_directories(directory, code);
  if (code)
    return make_error(errc::storage, "cannot create the directory " + directory.string() + ": "
                                         + code.message());
  // Another `init` can have found the directory free, too. After a failure we must not remove
  // its files, so we lock the directory, and check again.
  const file_descriptor lock(::open(directory.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (lock && ::flock(lock.get(), LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK)
    return make_error(errc::conflict, directory.string() + " is in use by another process");
  TALLYMESH_CHECK(refuse_existing(directory));
  if (const auto written = write_mesh(directory, options, parties, nodes, plan); !written) {
    remove_partial_mesh(directory, existed);
    return written.error();
  }
  return nodes;
}

void print_hosted_parties(const std::vector<configs::genesis_party>& parties) {
  constexpr std::size_t max_lines = 20;
  if (parties.size() > max_lines) {
    std::cout << '\n'
              << parties.size() << " hosted parties; act for one with --as admin@"
              << parties.front().name << '\n';
  } else if (!parties.empty()) {
    std::vector<std::vector<cell>> lines;
    for (const auto& each : parties)
      lines.push_back(
          {each.name, std::string(to_string(each.tier)), each.host, "--as admin@" + each.name});
    std::cout << '\n';
    print_table(std::cout, {{"hosted party"}, {"tier"}, {"host"}, {"act for it with"}}, lines);
  }
}

exit_code run_init(const init_options& options, const invocation& args) {
  // A path such as new/../mesh does not exist while `new` is missing, although `mesh` may. So
  // we check and write the directory that it will lead to.
  fs::path directory = options.directory;
  std::error_code code;
  const auto resolved = fs::weakly_canonical(directory, code);
  if (code)
    return report(make_error(errc::storage, "cannot create the directory " + options.directory
                                                + ": " + code.message()));
  if (!fs::exists(directory, code)
      && std::count(directory.begin(), directory.end(), fs::path("..")) > 0)
    directory = resolved;
  const auto nodes = make_mesh(directory, options);
  if (!nodes) return report(nodes.error());
  const auto mesh = configs::load_genesis(directory / "genesis.toml");
  if (!mesh) return report(mesh.error());
  if (args.json()) {
    json::array list, hosted;
    for (const auto& each : mesh->parties)
      hosted.push_back(
          {{"party", each.name}, {"tier", to_string(each.tier)}, {"host", each.host}});
    for (const auto& each : *nodes)
      list.push_back({{"node", each.name},
                      {"tier", to_string(each.tier)},
                      {"host", each.host},
                      {"mesh_directory", directory.string()},
                      {"link_port", each.link_port},
                      {"gateway_port", each.gateway_port}});
    print_json(json::value{{"mesh", options.name},
                           {"directory", directory.string()},
                           {"chain", mesh->chain.hex()},
                           {"nodes", std::move(list)},
                           {"parties", std::move(hosted)}});
    return exit_code::ok;
  }
  std::vector<std::vector<cell>> lines;
  for (const auto& each : *nodes)
    lines.push_back({each.name, std::string(to_string(each.tier)),
                     configs::endpoint{each.host, each.link_port}.to_text(),
                     "http://127.0.0.1:" + std::to_string(each.gateway_port)});
  print_table(std::cout, {{"node"}, {"tier"}, {"link"}, {"gateway"}}, lines);
  print_hosted_parties(mesh->parties);
  std::cout << "\nchain " << mesh->chain.hex() << "\n\nNext:\n";
  if (options.contracts.empty())
    std::cout << "  (this mesh has no tables yet: add a contract with `tally contract propose "
                 "FILE`)\n";
  std::cout << "  tally up " << directory.string() << "\n  tally status " << directory.string()
            << "\n  tally store FILE --table CONTRACT.TABLE --mesh " << directory.string()
            << '\n';
  return exit_code::ok;
}

} // namespace

std::string genesis_text(const mesh_plan& plan) {
  std::string genesis =
      "# Shared settings of the mesh, identical on all nodes. Do not change them in a running "
      "mesh.\n# configs/README.md describes every key.\nmesh = "
      + toml_quoted(plan.name) + "\nepoch = 1\ncreated = " + toml_quoted(plan.created)
      + "\ncrypto_suite = " + toml_quoted(configs::default_crypto_suite)
      + "\n\n[vm]\nversion = " + toml_quoted(contracts::vm_version())
      + "\ndigest = " + toml_quoted(contracts::vm_digest().hex()) + "\n";
  for (const auto& node : plan.nodes)
    genesis += "\n[[node]]\nname = " + toml_quoted(node.name)
               + "\ntier = " + toml_quoted(to_string(node.tier))
               + "\naddress = " + toml_quoted(node.address.to_text())
               + "\nlink_key = " + toml_quoted(node.link_key.hex())
               + "\nvote_key = " + toml_quoted(node.vote_key.hex())
               + "\n\n[[account]]\nname = " + toml_quoted(membership::first_account)
               + "\nnode = " + toml_quoted(node.name) + "\nrole = \"admin\"\n";
  for (const auto& party : plan.parties)
    genesis += "\n[[party]]\nname = " + toml_quoted(party.name) + "\ntier = "
               + toml_quoted(to_string(party.tier)) + "\nhost = " + toml_quoted(party.host)
               + "\n" + (party.key ? "key = " + toml_quoted(party.key->hex()) + "\n" : "");
  for (const auto& contract : plan.contracts)
    genesis += "\n[[contract]]\nname = " + toml_quoted(contract.name)
               + "\nfile = " + toml_quoted(contract.file.string())
               + "\ndigest = " + toml_quoted(contract.source_digest.hex()) + "\n";
  return genesis;
}

void add_init(command& program) {
  const auto options = std::make_shared<init_options>();
  auto& init = program.add(
      "init",
      "Create a mesh in a new directory.\nCreates genesis.toml, the key for `tally "
      "shell`, and for each node a directory with its config,\nkeys, and an access "
      "token for its first administrator, the account `admin`. Never overwrites files.\nAll "
      "secrets are on this machine. For several hosts or organisations, see `tally node found "
      "--help`.",
      {"tally init mesh --contract contracts/library/divisions.lua",
       "tally init dev --nodes solo:level1 --contract orders.lua",
       "tally init mesh --party billing:level2@service --party mall:level3@service",
       "tally init mesh --parties parties.csv"});
  init.argument("DIR", options->directory, "Directory to create");
  init.option("--nodes", options->nodes,
              "NAME:TIER of each node; tiers: level1, level2, level3, service (default: "
                  + std::string(default_nodes) + ")");
  init.option("--party", options->parties.listed,
              "NAME:TIER@HOST of a party without a node; can be repeated");
  init.option(
      "--parties", options->parties.table,
      "CSV file with the columns name, tier, host and perhaps key; a row without a host "
      "is a node");
  init.option(
      "--host", options->host,
      "Host name or address where the nodes connect to each other (default: 127.0.0.1)");
  init.option("--name", options->name, "Name of the mesh (default: mesh)");
  init.option("--contract", options->contracts, "Contract to install; can be repeated");
  init.flag("--operator-may-act", options->operator_may_act,
            "Let operator.key also restart actors and cut links, not only inspect");
  init.on_run([options](const invocation& args) {
    if (options->name.empty()) options->name = "mesh";
    return run_init(*options, args);
  });
}

} // namespace tallymesh::tally
