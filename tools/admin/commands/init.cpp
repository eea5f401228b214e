// `tally init`: creates genesis, keys, tokens and configs of a mesh in a new directory:
// one mesh directory for all nodes, or with --hosts one for each host, called a bundle.
#include "contracts/lua/program.hpp"
#include "contracts/model/contract.hpp"
#include "messages/base/clock.hpp"
#include "tools/admin/groups.hpp"
#include "tools/admin/tls.hpp"
#include "tools/common/membership/directory.hpp"
#include "tools/common/mesh.hpp"

#include <cerrno>
#include <ctime>
#include <iostream>
#include <set>
#include <sstream>

namespace tallymesh::tally {

namespace fs = std::filesystem;

namespace {

using membership::toml_quoted;

struct init_options {
  std::string directory;
  std::string nodes = "hq:level1,coop:level2,platform:level3,service:service";
  std::string host, hosts;
  std::uint64_t link_port = 7400, gateway_port = 8700; ///< with `hosts`
  std::string name;
  std::vector<std::string> contracts;
  bool operator_may_act = false;
};

struct planned_node {
  std::string name;
  configs::tier tier{};
  std::uint16_t link_port = 0, gateway_port = 0;
  std::string host;
  fs::path mesh_directory;
  public_key operator_key; ///< of this mesh directory
};

result<std::vector<planned_node>> parsed_nodes(std::string_view text) {
  std::vector<planned_node> out;
  std::set<std::string> names;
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
  if (out.size() == 1 || (out.size() >= 4 && out.size() <= limits::max_nodes)) return out;
  return make_error(errc::bad_config, "--nodes has " + std::to_string(out.size())
                                          + " nodes, expected 1 (for development) or 4 to "
                                          + std::to_string(limits::max_nodes));
}

std::string now_text() {
  const std::time_t now = wall_clock_ms() / 1000;
  std::tm parts{};
  char text[32];
  ::gmtime_r(&now, &parts);
  return {text, std::strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%SZ", &parts)};
}

struct contract_entry {
  std::string name, file;
  digest source;
};

result<contract_entry> add_contract(const std::set<fs::path>& directories,
                                    const std::string& file) {
  TALLYMESH_TRY(const auto source, configs::read_bounded(file));
  TALLYMESH_TRY(const auto parsed, contracts::parse(source, file));
  contract_entry out{parsed.name, "contracts/" + parsed.name + ".lua",
                     hash(digest_kind::contract, as_bytes(source))};
  for (const auto& directory : directories) {
    const auto written = membership::write_file(directory / out.file, source, 0644);
    if (written) continue;
    if (errno == EEXIST)
      return make_error(errc::conflict,
                        file + ": the contract " + parsed.name + " is given twice");
    return written.error();
  }
  return out;
}

std::string genesis_entry(const planned_node& node, const public_key& link,
                          const public_key& vote) {
  const configs::endpoint address{node.host, node.link_port};
  return "\n[[node]]\nname = " + toml_quoted(node.name) + "\ntier = "
         + toml_quoted(to_string(node.tier)) + "\naddress = " + toml_quoted(address.to_text())
         + "\nlink_key = " + toml_quoted(link.hex()) + "\nvote_key = " + toml_quoted(vote.hex())
         + "\n\n[[account]]\nname = " + toml_quoted(membership::first_account)
         + "\nnode = " + toml_quoted(node.name) + "\nrole = \"admin\"\n";
}

/// Creates the certificate of the gateway, and returns `config` with the addresses of a host.
result<std::string> open_to_network(const planned_node& node, std::string config) {
  TALLYMESH_TRY(const auto tls, make_tls_identity(node.host));
  const auto directory = node.mesh_directory / node.name;
  TALLYMESH_CHECK(membership::write_file(directory / "gateway.pem", tls.certificate, 0644));
  TALLYMESH_CHECK(membership::write_file(directory / "gateway.key", tls.key, 0600));
  // On all addresses, because behind NAT a host does not have the one that others use.
  const auto listen = [&](std::uint16_t port) {
    const bool is_ipv6 = node.host.find(':') != node.host.npos;
    return toml_quoted(configs::endpoint{is_ipv6 ? "::" : "0.0.0.0", port}.to_text());
  };
  const std::array<std::string, 3> settings[] = {
      {"gateway", "listen", listen(node.gateway_port)},
      {"gateway", "hosts", "[" + toml_quoted(node.host) + "]"},
      {"gateway", "tls_certificate", toml_quoted("gateway.pem")},
      {"gateway", "tls_key", toml_quoted("gateway.key")},
      {"link", "listen", listen(node.link_port)}};
  for (const auto& [table, key, literal] : settings)
    config = membership::with_setting(std::move(config), table, key, literal);
  return config;
}

/// The operators of the other hosts may read, so that `why` can ask all nodes.
std::string operators_toml(const init_options& options, const planned_node& node,
                           const std::vector<planned_node>& all) {
  constexpr std::size_t max_operators = 64; // of node.toml
  auto text = membership::operator_toml(options.hosts.empty() ? "operator" : node.name,
                                        node.operator_key, options.operator_may_act);
  for (const auto& other : all)
    if (other.operator_key != node.operator_key && all.size() <= max_operators)
      text += "\n" + membership::operator_toml(other.name, other.operator_key, false);
  return text;
}

/// Creates the directory of a node. Returns its part of genesis.
result<std::string> make_node(const init_options& options, const planned_node& node,
                              const std::vector<planned_node>& all) {
  const auto directory = node.mesh_directory / node.name;
  TALLYMESH_CHECK(membership::make_directory(directory, fs::perms::owner_all));
  const auto link = signing_key::generate(), vote = signing_key::generate();
  TALLYMESH_CHECK(link.save(directory / "link.key"));
  TALLYMESH_CHECK(vote.save(directory / "vote.key"));
  TALLYMESH_CHECK(membership::make_token(directory));
  auto config =
      membership::node_toml(node.name, node.gateway_port) + operators_toml(options, node, all);
  if (!options.hosts.empty()) {
    TALLYMESH_TRY(config, open_to_network(node, std::move(config)));
  }
  TALLYMESH_CHECK(membership::write_file(directory / "node.toml", config, 0644));
  return genesis_entry(node, link.public_part(), vote.public_part());
}

result<void> check_host(const std::string& option, const std::string& host) {
  if (host == "0.0.0.0" || host == "::")
    return make_error(errc::bad_config,
                      option + " has " + host
                          + ", expected an address at which the others reach the host");
  if (configs::endpoint::from_text(configs::endpoint{host, 1}.to_text())) return {};
  return make_error(errc::bad_config,
                    option + " has " + configs::in_quotes(host)
                        + ", expected a host name or an address, without a port");
}

result<void> place_on_one_host(const init_options& options, std::vector<planned_node>& nodes) {
  const auto host = options.host.empty() ? "127.0.0.1" : options.host;
  TALLYMESH_CHECK(check_host("--host", host));
  TALLYMESH_TRY(auto ports, membership::find_free_ports(2 * nodes.size()));
  for (auto& each : nodes) {
    each.host = host;
    each.mesh_directory = options.directory;
    for (auto* port : {&each.link_port, &each.gateway_port}) {
      *port = ports.back();
      ports.pop_back();
    }
  }
  return {};
}

result<void> place_on_hosts(const init_options& options, std::vector<planned_node>& nodes) {
  if (!options.host.empty())
    return make_error(errc::bad_config, "expected --host or --hosts, not both");
  if (options.link_port == options.gateway_port)
    return make_error(errc::bad_config, "--link-port and --gateway-port must differ");
  if (std::ranges::count(options.hosts, ',') + 1 != std::ssize(nodes))
    return make_error(errc::bad_config,
                      "--hosts needs one host for each node, in the order of " + options.nodes);
  std::istringstream list(options.hosts);
  std::set<std::string> seen;
  for (auto& node : nodes) {
    std::getline(list, node.host, ',');
    TALLYMESH_CHECK(check_host("--hosts", node.host));
    if (!seen.insert(node.host).second)
      return make_error(errc::bad_config,
                        "--hosts has " + node.host
                            + " twice, expected a host of its own for each node");
    node.mesh_directory = fs::path(options.directory) / node.name;
    node.link_port = static_cast<std::uint16_t>(options.link_port);
    node.gateway_port = static_cast<std::uint16_t>(options.gateway_port);
  }
  return {};
}

/// Creates each mesh directory with its operator key, and returns them.
result<std::set<fs::path>> make_mesh_directories(std::vector<planned_node>& nodes) {
  std::set<fs::path> directories;
  public_key operator_key;
  for (auto& node : nodes) {
    if (directories.insert(node.mesh_directory).second) {
      TALLYMESH_CHECK(
          membership::make_directory(node.mesh_directory / "contracts", fs::perms(0755)));
      const auto key = signing_key::generate();
      TALLYMESH_CHECK(key.save(node.mesh_directory / "operator.key"));
      operator_key = key.public_part();
    }
    node.operator_key = operator_key;
  }
  return directories;
}

result<void> refuse_existing(const fs::path& directory) {
  std::error_code code;
  if (!fs::exists(directory, code)) return {};
  if (fs::is_directory(directory, code) && fs::is_empty(directory, code) && !code) return {};
  const bool mesh = fs::exists(directory / "genesis.toml", code);
  return make_error(errc::conflict,
                    directory.string()
                        + (mesh ? " already contains a mesh; " : " is not empty; ")
                        + "choose another directory or remove it first");
}

result<std::vector<planned_node>> make_mesh(const init_options& options) {
  const fs::path directory = options.directory;
  auto nodes = parsed_nodes(options.nodes);
  if (!nodes) return nodes.error();
  TALLYMESH_CHECK(options.hosts.empty() ? place_on_one_host(options, *nodes)
                                        : place_on_hosts(options, *nodes));
  if (!is_name(options.name))
    return make_error(errc::bad_config,
                      "--name is " + configs::in_quotes(options.name)
                          + ", expected a-z, 0-9 and -, starting with a letter");
  if (auto free = refuse_existing(directory); !free) return free.error();
  TALLYMESH_TRY(const auto directories, make_mesh_directories(*nodes));

  std::string genesis =
      "# Shared settings of the mesh, identical on all nodes. Do not change them in a running "
      "mesh.\n# configs/README.md describes every key.\nmesh = "
      + toml_quoted(options.name) + "\nepoch = 1\ncreated = " + toml_quoted(now_text())
      + "\n\n[vm]\nversion = " + toml_quoted(contracts::vm_version())
      + "\ndigest = " + toml_quoted(contracts::vm_digest().hex()) + "\n";
  for (const auto& each : *nodes) {
    TALLYMESH_TRY(const auto entry, make_node(options, each, *nodes));
    genesis += entry;
  }
  for (const auto& each : options.contracts) {
    TALLYMESH_TRY(const auto entry, add_contract(directories, each));
    genesis += "\n[[contract]]\nname = " + toml_quoted(entry.name)
               + "\nfile = " + toml_quoted(entry.file)
               + "\ndigest = " + toml_quoted(entry.source.hex()) + "\n";
  }
  // Written last, so that a directory with a genesis.toml is complete.
  for (const auto& each : directories)
    TALLYMESH_CHECK(membership::write_file(each / "genesis.toml", genesis, 0644));
  return nodes;
}

/// Removes what a failed `init` has created.
void take_back(const fs::path& directory, bool existed) {
  std::error_code ignored;
  if (!existed)
    fs::remove_all(directory, ignored);
  else
    for (const auto& each : fs::directory_iterator(directory, ignored))
      fs::remove_all(each.path(), ignored);
}

exit_code run_init(const init_options& options, const invocation& args) {
  const fs::path directory = options.directory;
  std::error_code ignored;
  const bool existed = fs::exists(directory, ignored);
  if (auto free = refuse_existing(directory); !free) return report(free.error());
  const auto nodes = make_mesh(options);
  if (!nodes) {
    take_back(directory, existed);
    return report(nodes.error());
  }
  const auto mesh = configs::load_genesis(nodes->front().mesh_directory / "genesis.toml");
  if (!mesh) return report(mesh.error());
  if (args.json()) {
    json::array list;
    for (const auto& each : *nodes)
      list.push_back({{"node", each.name},
                      {"tier", to_string(each.tier)},
                      {"host", each.host},
                      {"mesh_directory", each.mesh_directory.string()},
                      {"link_port", each.link_port},
                      {"gateway_port", each.gateway_port}});
    print_json(json::value{{"mesh", options.name},
                           {"directory", directory.string()},
                           {"chain", mesh->chain.hex()},
                           {"nodes", std::move(list)}});
    return exit_code::ok;
  }
  std::vector<std::vector<cell>> lines;
  for (const auto& each : *nodes)
    lines.push_back(
        {each.name, std::string(to_string(each.tier)),
         configs::endpoint{each.host, each.link_port}.to_text(),
         options.hosts.empty()
             ? "http://127.0.0.1:" + std::to_string(each.gateway_port)
             : "https://" + configs::endpoint{each.host, each.gateway_port}.to_text()});
  print_table(std::cout, {{"node"}, {"tier"}, {"link"}, {"gateway"}}, lines);
  std::cout << "\nchain " << mesh->chain.hex() << "\n\nNext:\n";
  if (options.contracts.empty())
    std::cout << "  (this mesh has no tables yet: add a contract with `tally contract propose "
                 "FILE`)\n";
  if (!options.hosts.empty()) {
    for (const auto& each : *nodes)
      std::cout << "  move " << each.mesh_directory.string() << " to " << each.host << '\n';
    std::cout
        << "  there, copy its content to /etc/tallymesh, give the node's directory to the "
           "user tallymesh,\n  and start tallyd@NODE\n";
    return exit_code::ok;
  }
  std::cout << "  tally up " << directory.string() << "\n  tally status " << directory.string()
            << "\n  tally store FILE --table CONTRACT.TABLE --mesh " << directory.string()
            << '\n';
  return exit_code::ok;
}

} // namespace

void add_init(command& program) {
  const auto options = std::make_shared<init_options>();
  auto& init = program.add(
      "init",
      "Create a mesh in a new directory.\nCreates genesis.toml, the key for `tally "
      "shell`, and for each node a directory with its config,\nkeys, and an access "
      "token for its first administrator, the account `admin`. Never overwrites files.\nWith "
      "--hosts, DIR gets one bundle for each host: a mesh directory with only its node, a "
      "TLS\ncertificate for the gateway, and an operator key of its own.",
      {"tally init mesh --contract contracts/library/divisions.lua",
       "tally init dev --nodes solo:level1 --contract orders.lua",
       "tally init bundles --nodes hq,east,west,shop --hosts "
       "10.0.0.5,10.0.1.5,10.0.2.5,shop.example"});
  init.argument("DIR", options->directory, "Directory to create");
  init.option("--nodes", options->nodes,
              "NAME:TIER of each node; tiers: level1, level2, level3, service");
  init.option(
      "--host", options->host,
      "Host name or address where the nodes connect to each other (default: 127.0.0.1)");
  init.option(
      "--hosts", options->hosts,
      "Host name or address of each node, in the order of --nodes, separated by commas");
  init.option("--link-port", options->link_port, "With --hosts: port for other nodes", 1,
              65'535);
  init.option("--gateway-port", options->gateway_port, "With --hosts: port for clients", 1,
              65'535);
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
