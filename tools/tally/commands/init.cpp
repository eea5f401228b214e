// `tally init`: creates genesis, keys, tokens and configs of a mesh in a new directory.
#include "contracts/lua/program.hpp"
#include "contracts/model/contract.hpp"
#include "tools/tally/membership/directory.hpp"
#include "tools/tally/mesh.hpp"
#include "tools/tally/output.hpp"

#include <cerrno>
#include <ctime>
#include <iostream>
#include <set>

namespace tallymesh::tally {

namespace fs = std::filesystem;

namespace {

using membership::toml_quoted;

struct init_options {
  std::string directory;
  std::string nodes = "hq:level1,coop:level2,platform:level3,service:service";
  std::string host = "127.0.0.1";
  std::string name;
  std::vector<std::string> contracts;
  bool operator_may_act = false;
};

struct planned_node {
  std::string name;
  configs::tier tier{};
  std::uint16_t link_port = 0, gateway_port = 0;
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
  const auto now = std::time(nullptr);
  std::tm parts{};
  char text[32];
  ::gmtime_r(&now, &parts);
  return {text, std::strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%SZ", &parts)};
}

struct contract_entry {
  std::string name, file;
  digest source;
};

result<contract_entry> add_contract(const fs::path& directory, const std::string& file) {
  TALLYMESH_TRY(const auto source, configs::read_bounded(file));
  TALLYMESH_TRY(const auto parsed, contracts::parse(source, file));
  contract_entry out{parsed.name, "contracts/" + parsed.name + ".lua",
                     hash(digest_kind::contract, as_bytes(source))};
  if (auto written = membership::write_file(directory / out.file, source, 0644); !written) {
    if (errno == EEXIST)
      return make_error(errc::conflict,
                        file + ": the contract " + parsed.name + " is given twice");
    return written.error();
  }
  return out;
}

std::string genesis_entry(const init_options& options, const planned_node& node,
                          const public_key& link, const public_key& vote) {
  const configs::endpoint address{options.host, node.link_port};
  return "\n[[node]]\nname = " + toml_quoted(node.name) + "\ntier = "
         + toml_quoted(to_string(node.tier)) + "\naddress = " + toml_quoted(address.to_text())
         + "\nlink_key = " + toml_quoted(link.hex()) + "\nvote_key = " + toml_quoted(vote.hex())
         + "\n\n[[account]]\nname = " + toml_quoted(membership::first_account)
         + "\nnode = " + toml_quoted(node.name) + "\nrole = \"admin\"\n";
}

/// Creates the directory of a node. Returns its part of genesis.
result<std::string> make_node(const init_options& options, const planned_node& node,
                              const public_key& operator_key) {
  const auto directory = fs::path(options.directory) / node.name;
  TALLYMESH_CHECK(membership::make_directory(directory, fs::perms::owner_all));
  const auto link = signing_key::generate(), vote = signing_key::generate();
  TALLYMESH_CHECK(link.save(directory / "link.key"));
  TALLYMESH_CHECK(vote.save(directory / "vote.key"));
  TALLYMESH_CHECK(membership::make_token(directory));
  if (auto saved =
          membership::write_file(directory / "node.toml",
                                 membership::node_toml(node.name, node.gateway_port,
                                                       operator_key, options.operator_may_act),
                                 0644);
      !saved)
    return saved.error();
  return genesis_entry(options, node, link.public_part(), vote.public_part());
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
  if (!configs::endpoint::from_text(configs::endpoint{options.host, 1}.to_text()))
    return make_error(errc::bad_config, "--host is " + configs::in_quotes(options.host)
                                            + ", expected a host name or an address");
  if (!is_name(options.name))
    return make_error(errc::bad_config,
                      "--name is " + configs::in_quotes(options.name)
                          + ", expected a-z, 0-9 and -, starting with a letter");
  if (auto free = refuse_existing(directory); !free) return free.error();
  TALLYMESH_TRY(auto ports, membership::find_free_ports(2 * nodes->size()));
  for (auto& each : *nodes)
    for (auto* port : {&each.link_port, &each.gateway_port}) {
      *port = ports.back();
      ports.pop_back();
    }
  if (auto made = membership::make_directory(
          directory / "contracts", fs::perms::owner_all | fs::perms::group_read
                                       | fs::perms::group_exec | fs::perms::others_read
                                       | fs::perms::others_exec);
      !made)
    return made.error();

  std::string genesis =
      "# Shared settings of the mesh, identical on all nodes. Do not change them in a running "
      "mesh.\n# configs/README.md describes every key.\nmesh = "
      + toml_quoted(options.name) + "\nepoch = 1\ncreated = " + toml_quoted(now_text())
      + "\n\n[vm]\nversion = " + toml_quoted(contracts::vm_version())
      + "\ndigest = " + toml_quoted(contracts::vm_digest().hex()) + "\n";
  const auto operator_key = signing_key::generate();
  if (auto saved = operator_key.save(directory / "operator.key"); !saved) return saved.error();
  for (const auto& each : *nodes) {
    TALLYMESH_TRY(const auto entry, make_node(options, each, operator_key.public_part()));
    genesis += entry;
  }
  for (const auto& each : options.contracts) {
    TALLYMESH_TRY(const auto entry, add_contract(directory, each));
    genesis += "\n[[contract]]\nname = " + toml_quoted(entry.name)
               + "\nfile = " + toml_quoted(entry.file)
               + "\ndigest = " + toml_quoted(entry.source.hex()) + "\n";
  }
  // Written last, so that a directory with a genesis.toml is complete.
  TALLYMESH_CHECK(membership::write_file(directory / "genesis.toml", genesis, 0644));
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
  const auto mesh = configs::load_genesis(directory / "genesis.toml");
  if (!mesh) return report(mesh.error());
  if (args.json()) {
    json::array list;
    for (const auto& each : *nodes)
      list.push_back({{"node", each.name},
                      {"tier", to_string(each.tier)},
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
    lines.push_back({each.name, std::string(to_string(each.tier)),
                     options.host + ":" + std::to_string(each.link_port),
                     "http://127.0.0.1:" + std::to_string(each.gateway_port)});
  print_table(std::cout, {{"node"}, {"tier"}, {"link"}, {"gateway"}}, lines);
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

void add_init(command& program) {
  const auto options = std::make_shared<init_options>();
  auto& init = program.add(
      "init",
      "Create a mesh in a new directory.\nCreates genesis.toml, the key for `tally "
      "shell`, and for each node a directory with its config,\nkeys, and an access "
      "token for its first administrator, the account `admin`. Never overwrites files.",
      {"tally init mesh --contract contracts/library/divisions.lua",
       "tally init dev --nodes solo:level1 --contract orders.lua",
       "tally init mesh --nodes "
       "hq:level1,east:level2,west:level2,shop:level3 --host 10.0.0.5"});
  init.argument("DIR", options->directory, "Directory to create");
  init.option("--nodes", options->nodes,
              "NAME:TIER of each node; tiers: level1, level2, level3, service");
  init.option("--host", options->host,
              "Host name or address where the nodes connect to each other");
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
