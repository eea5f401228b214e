// Founds a mesh whose secrets never leave their hosts (OPERATIONS.md, "Install"). The welcome
// file has no genesis. Each founder writes its own from the invitations and contracts, so
// nobody can hide an account, a limit or a path in it.
#include "contracts/execution/builtins.hpp"
#include "contracts/model/contract_set.hpp"
#include "messages/base/clock.hpp"
#include "messages/base/limits.hpp"
#include "tools/admin/founding.hpp"
#include "tools/admin/tls.hpp"
#include "tools/common/public_key_file.hpp"

#include <algorithm>
#include <ctime>
#include <iostream>
#include <map>
#include <set>
#include <spdlog/fmt/fmt.h>
#include <unistd.h>

namespace tallymesh::tally {

namespace fs = std::filesystem;

namespace {

constexpr std::size_t max_first_contracts = 256; // configs/README.md
constexpr int gateway_port_offset = 1300;

std::string now_text() {
  const std::time_t now = wall_clock_ms() / 1000;
  std::tm parts{};
  char text[32];
  ::gmtime_r(&now, &parts);
  return {text, std::strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%SZ", &parts)};
}

result<void> add_first_contract(mesh_plan& plan, const std::string& source,
                                const std::string& origin) {
  if (plan.contracts.size() == max_first_contracts)
    return make_error(errc::too_large, "a mesh can begin with at most 256 contracts");
  TALLYMESH_TRY(const auto parsed, contracts::parse(source, origin));
  if (std::ranges::count(plan.contracts, parsed.name, &configs::genesis_contract::name) > 0)
    return make_error(errc::conflict,
                      origin + ": the contract " + parsed.name + " is given twice");
  plan.contracts.push_back({parsed.name, "contracts/" + parsed.name + ".lua", source,
                            hash(digest_kind::contract, as_bytes(source))});
  return {};
}

/// What the founders agree on.
struct founding {
  mesh_plan plan;
  std::vector<membership::invitation> founders{}; ///< in the order of plan.nodes

  /// An entry without a host stands for a node, so an invitation must have its name and tier.
  result<void> add_party(const membership::party_entry& entry) {
    if (!entry.host.empty()) return add_hosted_party(plan, entry);
    const auto node = std::ranges::find(plan.nodes, entry.name, &configs::genesis_node::name);
    if (node == plan.nodes.end())
      return entry.invalid(entry.name + " has no host, so it needs an invitation");
    if (node->tier != entry.tier)
      return entry.invalid("the invitation of " + entry.name + " has another tier");
    return {};
  }

  result<void> add_founder(std::string_view text, const std::string& origin) {
    TALLYMESH_TRY(auto founder, membership::parse_invitation(text, origin));
    if (founder.purpose != "founder")
      return make_error(
          errc::conflict,
          origin + " is for a running mesh; ask for one that is prepared with --founder");
    TALLYMESH_CHECK(check_node_name(founder.node, founder.tier));
    const auto address = *configs::endpoint::from_text(founder.address);
    for (const auto& other : plan.nodes)
      if (other.name == founder.node || other.address == address)
        return make_error(errc::conflict,
                          origin + " has the "
                              + (other.name == founder.node ? "name" : "address")
                              + " of the node " + other.name + "; each node needs its own");
    plan.nodes.push_back({founder.node, *configs::tier_from_text(founder.tier), address,
                          founder.link_key, founder.vote_key});
    founders.push_back(std::move(founder));
    return {};
  }

  result<void> check_keys() const {
    std::map<public_key, std::string> owners;
    for (const auto& each : founders)
      for (const auto& key : {each.link_key, each.vote_key})
        if (const auto [other, is_new] = owners.emplace(key, each.node); !is_new)
          return make_error(errc::conflict,
                            "the invitations of " + other->second + " and " + each.node
                                + " have the same key; one of them has copied it");
    return {};
  }

  /// No node would start with a contract that names a missing node or table.
  result<void> check_contracts() const {
    contracts::mesh_facts mesh;
    for (const auto& each : plan.nodes)
      mesh.parties.push_back({.name = each.name});
    for (const auto& each : plan.parties)
      mesh.parties.push_back({.name = each.name,
                              .role = contracts::node_role::none,
                              .host = mesh.index_of(each.host)});
    // Rights can name the first account of a party, so these must exist, too.
    for (node_index number = 0; number < mesh.parties.size(); ++number)
      mesh.put_account(number, membership::first_account, {});
    auto entries = contracts::builtin_entries();
    for (const auto& each : plan.contracts) {
      TALLYMESH_TRY(auto parsed, contracts::parse(each.source, each.file.string()));
      entries.push_back({std::move(parsed), each.source});
    }
    TALLYMESH_CHECK(contracts::contract_set::make(std::move(mesh), std::move(entries)));
    return {};
  }

  /// Checks the keys, the contracts and the genesis, and returns the id of the chain.
  result<digest> chain() const {
    TALLYMESH_CHECK(check_keys());
    TALLYMESH_CHECK(check_contracts());
    const auto read = [&](const fs::path& file) -> result<std::string> {
      const auto found =
          std::ranges::find(plan.contracts, file, &configs::genesis_contract::file);
      if (found == plan.contracts.end()) return make_error(errc::not_found, file.string());
      return found->source;
    };
    TALLYMESH_TRY(const auto genesis,
                  configs::parse_genesis(genesis_text(plan), "genesis.toml", read));
    return genesis.chain;
  }

  /// What the founders compare by phone. It also covers the addresses, which the id of the
  /// chain does not. It has 192 bits instead of the usual 128, because the sender of the
  /// welcome could search for any two files with the same fingerprint, and give each to some of
  /// the founders. Such a search needs only about 2^(bits / 2) tries.
  std::string fingerprint(const digest& id) const {
    auto text = "tallymesh founding 1\n" + id.hex();
    for (const auto& each : founders)
      text += "\n" + plain_sha256(as_bytes(each.address)).hex();
    const auto sum = plain_sha256(as_bytes(text));
    auto groups = sum.fingerprint(); // the first 32 hexadecimal digits; the loop adds 16 more
    for (std::size_t at = 32; at < 48; at += 4)
      groups += "-" + sum.hex().substr(at, 4);
    return groups;
  }
};

result<void> check_founder_count(std::size_t count) {
  // Two or three voters would tolerate no fault (S19.3). A single one is for development.
  if (count == 1 || (count >= 4 && count <= limits::max_nodes)) return {};
  return make_error(
      errc::bad_config,
      fmt::format("there are {} invitations, but a mesh needs 4 to {} voters, or a single one. "
                  "Two or three organisations prepare more than one node; see \"Choose the "
                  "nodes\" in OPERATIONS.md",
                  count, limits::max_nodes));
}

json::array hosted_parties_json(const mesh_plan& plan) {
  json::array parties;
  for (const auto& each : plan.parties) {
    json::object party{
        {"party", each.name}, {"tier", to_string(each.tier)}, {"host", each.host}};
    if (each.key) party["key"] = std::string(public_label) + each.key->hex();
    parties.push_back(std::move(party));
  }
  return parties;
}

result<founding> read_founding(const json::value& welcome) {
  const auto text_of = [](const json::value& element) {
    return element.is_string()
               ? std::string(element.get_string().data(), element.get_string().size())
               : "";
  };
  founding out{{text_at(welcome, "mesh"), text_at(welcome, "created")}};
  if (!is_name(out.plan.name) || out.plan.created.size() > 64
      || out.plan.created.find_first_not_of("0123456789-:TZ") != std::string::npos)
    return make_error(errc::malformed, "expected a welcome file from `tally node found`");
  TALLYMESH_CHECK(check_founder_count(list_at(welcome, "founders").size()));
  for (const auto& each : list_at(welcome, "founders"))
    TALLYMESH_CHECK(
        out.add_founder(text_of(each), fmt::format("invitation {}", out.founders.size() + 1)));
  for (const auto& each : list_at(welcome, "parties")) {
    TALLYMESH_TRY(const auto entry, membership::make_party_entry(
                                        fmt::format("party {}", out.plan.parties.size() + 1),
                                        text_at(each, "party"), text_at(each, "tier"),
                                        text_at(each, "host"), text_at(each, "key")));
    TALLYMESH_CHECK(add_hosted_party(out.plan, entry));
  }
  for (const auto& each : list_at(welcome, "contracts"))
    TALLYMESH_CHECK(add_first_contract(
        out.plan, text_of(each), fmt::format("contract {}", out.plan.contracts.size() + 1)));
  return out;
}

/// The founders that are prepared in this directory. Each must be in the mesh, and unchanged.
result<std::vector<membership::invitation>> find_local_founders(const fs::path& mesh,
                                                                const founding& agreed) {
  std::vector<membership::invitation> local;
  std::error_code missing;
  for (const auto& entry : fs::directory_iterator(mesh, missing)) {
    const std::string name = entry.path().filename();
    if (!is_name(name) || !entry.is_directory(missing)
        || !membership::is_prepared(entry.path()))
      continue;
    TALLYMESH_TRY(const auto sent,
                  membership::read_invitation(membership::invitation_file(mesh, name)));
    if (sent.purpose != "founder")
      return make_error(errc::conflict, "it founds a new mesh, but " + name
                                            + " is prepared for a running one; use " + name
                                            + ".welcome from its voters");
    const auto received =
        std::ranges::find(agreed.founders, name, &membership::invitation::node);
    if (received == agreed.founders.end())
      return make_error(errc::conflict, "it lacks your node " + name
                                            + "; send its invitation and ask for "
                                              "a new file, or remove "
                                            + entry.path().string());
    if (received->fingerprint() != sent.fingerprint())
      return make_error(errc::conflict,
                        "it has other keys or settings for " + name + " than "
                            + membership::invitation_file(mesh, name).string()
                            + "; send that file again, because the other one is old or forged");
    local.push_back(sent);
  }
  std::ranges::sort(local, {}, &membership::invitation::node);
  if (!local.empty()) return local;
  return make_error(errc::conflict,
                    mesh.string()
                        + " has joined already, or no node was prepared there; check --mesh");
}

/// True if the file exists with this content. Errors: conflict if it has another, those of
/// reading.
result<bool> is_written(const fs::path& file, const std::string& text) {
  if (!exists(file)) return false;
  TALLYMESH_TRY(const auto present, configs::read_bounded(file));
  if (present == text) return true;
  return make_error(errc::conflict, file.string() + " exists with other content; move it away");
}

result<void> write_shared_file(const fs::path& file, const std::string& text) {
  TALLYMESH_TRY(const bool is_there, is_written(file, text));
  if (is_there) return {};
  TALLYMESH_CHECK(configs::replace_file(file, text));
  fs::permissions(file, fs::perms(0644)); // for the user of the node
  return {};
}

/// Each step can be repeated after an interruption.
result<void> finish_founder(const fs::path& mesh, const membership::invitation& founder) {
  const auto directory = mesh / founder.node, file = directory / "node.toml";
  const auto next = directory / membership::next_config;
  if (exists(next)) {
    TALLYMESH_TRY(const auto text, configs::read_bounded(next));
    TALLYMESH_CHECK(configs::parse_node(text, file));
    TALLYMESH_CHECK(configs::replace_file(file, text));
    fs::remove(next);
  }
  // This must be last. Without `next_key` the node no longer counts as prepared, so a repeated
  // `join` would skip it.
  fs::rename(directory / membership::next_key, directory / "link.key");
  return {};
}

void print_founding(const fs::path& mesh, const founding& agreed,
                    const std::vector<membership::invitation>& local_founders) {
  std::vector<std::vector<cell>> lines;
  for (const auto& each : agreed.founders) {
    const bool is_own =
        std::ranges::count(local_founders, each.node, &membership::invitation::node) > 0;
    lines.push_back(
        {each.node, each.tier, each.address, is_own ? "yours, unchanged" : "of another host"});
  }
  std::cout << "The mesh " << agreed.plan.name << ":\n\n";
  print_table(std::cout, {{"node"}, {"tier"}, {"address"}, {"keys"}}, lines);
  lines.clear();
  for (const auto& each : agreed.plan.parties)
    lines.push_back({each.name, std::string(to_string(each.tier)), each.host,
                     each.key ? cell(each.key->hex()) : cell::missing()});
  if (!lines.empty())
    print_table(std::cout << '\n', {{"hosted party"}, {"tier"}, {"host"}, {"key"}}, lines);
  const auto voters = agreed.founders.size(), faulty = (voters - 1) / 3;
  std::cout << fmt::format("\nVoters:      {}, of which {} decide and {} may fail\n", voters,
                           voters - faulty, faulty);
  for (const auto& each : agreed.plan.contracts)
    std::cout << "Contract:    " << (mesh / each.file).string()
              << " (read it before you agree)\n";
  if (agreed.plan.contracts.empty()) std::cout << "Contracts:   none yet\n";
}

bool founders_agree(const invocation& args) {
  if (args.json() || ::isatty(STDIN_FILENO) != 1) return false;
  std::cout
      << "\nCall the other founders. Do all have this fingerprint, and is each node one of "
         "theirs or yours? Type yes to join: "
      << std::flush;
  std::string answer;
  return std::getline(std::cin, answer) && answer == "yes";
}

struct found_options {
  std::vector<std::string> invitations, contracts;
  membership::first_parties parties;
  std::string name = "mesh";
};

result<void> write_welcome(const found_options& options, const invocation& args) {
  TALLYMESH_CHECK(check_founder_count(options.invitations.size()));
  TALLYMESH_TRY(auto plan, plan_mesh(options.name, options.contracts));
  founding agreed{std::move(plan)};
  json::array founders, sources;
  for (const auto& file : options.invitations) {
    TALLYMESH_TRY(const auto text,
                  configs::read_bounded(file, membership::max_invitation_bytes));
    TALLYMESH_CHECK(agreed.add_founder(text, file));
    founders.emplace_back(text);
  }
  TALLYMESH_TRY(const auto parties, options.parties.read());
  for (const auto& each : parties)
    TALLYMESH_CHECK(agreed.add_party(each));
  for (const auto& each : agreed.plan.contracts)
    sources.emplace_back(each.source);
  TALLYMESH_TRY(const auto chain, agreed.chain());
  const auto file = options.name + ".welcome";
  const json::value welcome{{"mesh", options.name},
                            {"created", agreed.plan.created},
                            {"chain", chain.hex()},
                            {"founders", founders},
                            {"parties", hosted_parties_json(agreed.plan)},
                            {"contracts", sources}};
  TALLYMESH_CHECK(configs::replace_file(file, json::serialize(welcome) + "\n"));
  fs::permissions(file, fs::perms(0644));
  if (args.json())
    print_json({{"welcome", file},
                {"chain", chain.hex()},
                {"fingerprint", agreed.fingerprint(chain)}});
  else
    std::cout << fmt::format(
        "Welcome:     {0} (contains no secrets)\nFingerprint: {1}\n\nNext:\n"
        "  1. Send the file to all founders.\n"
        "  2. Each runs on its host, and so do you: tally node join {0}\n",
        file, agreed.fingerprint(chain));
  return {};
}

} // namespace

result<mesh_plan> plan_mesh(const std::string& name,
                            const std::vector<std::string>& contract_files) {
  if (!is_name(name))
    return make_error(errc::bad_config,
                      "--name is " + configs::in_quotes(name)
                          + ", expected a-z, 0-9 and -, starting with a letter");
  mesh_plan plan{name, now_text()};
  for (const auto& file : contract_files) {
    TALLYMESH_TRY(const auto source, configs::read_bounded(file));
    TALLYMESH_CHECK(add_first_contract(plan, source, file));
  }
  return plan;
}

result<void> check_node_name(const std::string& name, std::string_view tier) {
  if (contracts::is_party_name(name) || name == tier) return {};
  return make_error(errc::conflict,
                    fmt::format("a node of the tier {} cannot be named {}, because rights use "
                                "that word; choose another name",
                                tier, name));
}

result<void> add_hosted_party(mesh_plan& plan, const membership::party_entry& entry) {
  const auto is_node = [&](const std::string& name) {
    return std::ranges::count(plan.nodes, name, &configs::genesis_node::name) > 0;
  };
  if (!contracts::is_party_name(entry.name))
    return entry.invalid("the name " + entry.name
                         + " has a meaning in the rights of contracts; choose another one");
  if (is_node(entry.name)
      || std::ranges::count(plan.parties, entry.name, &configs::genesis_party::name) > 0)
    return entry.invalid("another party or node has the name " + entry.name);
  if (!is_node(entry.host))
    return entry.invalid("the host " + entry.host + " is not a node of the mesh");
  // Nodes and parties share one list of numbers (S19.1), in which we leave room for the largest
  // set of voters.
  if (constexpr auto max = limits::max_members - limits::max_nodes; plan.parties.size() == max)
    return entry.invalid(fmt::format("a mesh can begin with at most {} hosted parties", max));
  plan.parties.push_back({entry.name, *entry.tier, entry.host, entry.key});
  return {};
}

result<void> write_contracts(const fs::path& mesh, const mesh_plan& plan) {
  if (!exists(mesh / "contracts"))
    TALLYMESH_CHECK(membership::make_directory(mesh / "contracts", fs::perms(0755)));
  for (const auto& each : plan.contracts)
    TALLYMESH_CHECK(write_shared_file(mesh / each.file, each.source));
  return {};
}

result<std::uint16_t> gateway_port_for(const membership::invitation& request,
                                       std::uint16_t chosen) {
  const auto link_port = configs::endpoint::from_text(request.address)->port;
  const int port = chosen != 0 ? chosen : link_port + gateway_port_offset;
  if (port == link_port || port > 65'535)
    return make_error(errc::bad_config, "choose another port for clients with --gateway-port");
  return static_cast<std::uint16_t>(port);
}

/// Empty if the setting is missing, or is no text.
static std::string setting_in(const configs::toml_table& settings, std::string_view table,
                              std::string_view key) {
  const auto section = std::ranges::find(settings, table, &configs::toml_entry::key);
  if (section == settings.end()) return "";
  const auto* entries = std::get_if<configs::toml_table>(&section->held.data);
  if (entries == nullptr) return "";
  const auto entry = std::ranges::find(*entries, key, &configs::toml_entry::key);
  if (entry == entries->end()) return "";
  const auto* text = std::get_if<std::string>(&entry->held.data);
  return text == nullptr ? "" : *text;
}

/// Makes gateway.pem and gateway.key, unless they are for this host already. Earlier files can
/// be the organisation's own, so they are renamed and not overwritten.
static result<void> provide_certificate(const fs::path& directory, const std::string& host) {
  const auto certificate = directory / "gateway.pem", key = directory / "gateway.key";
  if (const auto fits = certificate_names(certificate, host); fits && *fits && exists(key))
    return {};
  TALLYMESH_TRY(const auto tls, make_tls_identity(host));
  std::string suffix = ".old";
  while (fs::exists(certificate.string() + suffix) || fs::exists(key.string() + suffix))
    suffix += ".old";
  for (const auto& file : {certificate, key}) {
    if (!exists(file)) continue;
    fs::rename(file, file.string() + suffix);
    std::cerr << fmt::format(
        "warning: {} needs a new certificate; the earlier {} is now {}{}\n", host,
        file.filename().string(), file.string(), suffix);
  }
  TALLYMESH_CHECK(configs::replace_file(key, tls.key));
  return configs::replace_file(certificate, tls.certificate);
}

result<std::string> configure_gateway(const fs::path& directory,
                                      const membership::invitation& own,
                                      std::uint16_t chosen_port,
                                      const std::string& earlier_address) {
  using membership::toml_quoted;
  const auto address = *configs::endpoint::from_text(own.address);
  const auto file = directory / membership::next_config;
  TALLYMESH_TRY(const auto port, gateway_port_for(own, chosen_port));
  TALLYMESH_TRY(auto config, configs::read_bounded(file));
  TALLYMESH_TRY(const auto before, configs::parse_toml(config, file.string()));
  const auto set = [&](const char* table, const char* key, const std::string& literal) {
    config = membership::with_setting(std::move(config), table, key, literal);
  };
  auto certificate = setting_in(before, "gateway", "tls_certificate");
  const auto listened = configs::endpoint::from_text(setting_in(before, "gateway", "listen"));
  const bool has_link_address = !setting_in(before, "link", "listen").empty();
  // `earlier_address` comes from the invitation, but the call that wrote it may have failed
  // before it configured the gateway. So we take this call for a repetition only if link.listen
  // is set, too. A loopback address does not need that setting.
  const bool is_repeated =
      own.address == earlier_address && listened && (address.is_loopback() || has_link_address);

  configs::endpoint gateway{"127.0.0.1", port};
  if (is_repeated) {
    gateway = {listened->host, chosen_port != 0 ? chosen_port : listened->port};
  } else if (address.is_loopback()) {
    if (has_link_address) set("link", "listen", toml_quoted(own.address));
  } else {
    // The node listens on all addresses, because a host behind NAT does not have the address
    // that others use.
    gateway.host = address.host.find(':') != address.host.npos ? "::" : "0.0.0.0";
    set("link", "listen", toml_quoted(configs::endpoint{gateway.host, address.port}.to_text()));
    set("gateway", "hosts", "[" + toml_quoted(address.host) + "]");
    if (certificate.empty()) {
      certificate = "gateway.pem";
      set("gateway", "tls_certificate", toml_quoted(certificate));
      set("gateway", "tls_key", toml_quoted("gateway.key"));
    }
    // A certificate under another name is the operator's own, and we leave it alone.
    if (certificate == "gateway.pem") {
      TALLYMESH_CHECK(provide_certificate(directory, address.host));
    }
  }
  if (gateway != listened) set("gateway", "listen", toml_quoted(gateway.to_text()));
  TALLYMESH_CHECK(configs::replace_file(file, config));
  // The URL is for clients, which cannot connect to "all addresses".
  if (!address.is_loopback()) gateway.host = address.host;
  return (certificate.empty() ? "http://" : "https://") + gateway.to_text();
}

exit_code prepare_founder(const fs::path& mesh, const membership::invitation& request,
                          std::uint16_t gateway_port, const invocation& args) {
  if (const auto valid = request.check(); !valid) return report(valid.error());
  if (const auto valid = check_node_name(request.node, request.tier); !valid)
    return report(valid.error());
  if (const auto port = gateway_port_for(request, gateway_port); !port)
    return report(port.error());
  // Refuse the directory of an existing node, because its keys and settings would be replaced.
  // If the mesh directory has a genesis.toml, `prepare` refuses it.
  if (const auto directory = mesh / request.node;
      exists(directory / "node.toml") && !exists(mesh / "genesis.toml"))
    return report(
        make_error(errc::conflict,
                   directory.string()
                       + " has a node of another mesh; choose another name, or move it away"));
  const auto earlier =
      membership::read_invitation(membership::invitation_file(mesh, request.node));
  const auto own = membership::prepare(mesh, request);
  if (!own) return report(own.error());
  const auto url =
      configure_gateway(mesh / own->node, *own, gateway_port, earlier ? earlier->address : "");
  if (!url) return report(url.error());
  const auto file = membership::invitation_file(mesh, own->node).string();
  if (args.json())
    print_json({{"node", own->node}, {"invitation", file}, {"gateway", *url}});
  else
    std::cout << fmt::format(
        "Invitation: {0} (contains no secrets)\nLink:       {1} (open it for the other nodes)\n"
        "Gateway:    {2}\n\nNext:\n"
        "  1. Send the file to the founder who collects them.\n"
        "  2. That one runs: tally node found *.invitation\n"
        "  3. You get a file back. Run: tally node join FILE --mesh {3}\n",
        file, own->address, *url, mesh.string());
  return exit_code::ok;
}

result<exit_code> join_as_founder(const fs::path& mesh, const json::value& welcome,
                                  const std::string& fingerprint, const invocation& args) {
  TALLYMESH_TRY(const auto agreed, read_founding(welcome));
  TALLYMESH_TRY(const auto local_founders, find_local_founders(mesh, agreed));
  TALLYMESH_TRY(const auto chain, agreed.chain());
  if (chain.hex() != text_at(welcome, "chain"))
    return make_error(errc::conflict, "it was changed, or made by another release; all "
                                      "founders need the same `tally version`");
  const auto computed = agreed.fingerprint(chain);
  if (!fingerprint.empty() && fingerprint != computed)
    return make_error(
        errc::conflict,
        "it has another fingerprint; check it for typing errors, or ask for the file again");
  const auto genesis = genesis_text(agreed.plan);
  // Fail before we write or ask anything if the directory has another genesis.
  TALLYMESH_CHECK(is_written(mesh / "genesis.toml", genesis));
  // The contracts are written before the founder agrees, so that the founder can read them.
  TALLYMESH_CHECK(write_contracts(mesh, agreed.plan));
  if (!args.json()) {
    print_founding(mesh, agreed, local_founders);
    std::cout << "Fingerprint: " << computed << '\n';
  }
  const bool has_consent = !fingerprint.empty() || founders_agree(args);
  std::string services;
  if (has_consent) {
    TALLYMESH_CHECK(write_shared_file(mesh / "genesis.toml", genesis));
    for (const auto& each : local_founders) {
      TALLYMESH_CHECK(finish_founder(mesh, each));
      services += " tallyd@" + each.node;
    }
  }
  if (args.json()) {
    json::array nodes, contract_files;
    for (const auto& each : agreed.founders)
      nodes.push_back({{"node", each.node}, {"tier", each.tier}, {"address", each.address}});
    for (const auto& each : agreed.plan.contracts)
      contract_files.emplace_back((mesh / each.file).string());
    print_json({{"mesh", agreed.plan.name},
                {"chain", chain.hex()},
                {"fingerprint", computed},
                {"nodes", nodes},
                {"parties", hosted_parties_json(agreed.plan)},
                {"contracts", contract_files},
                {"joined", has_consent}});
  } else if (has_consent) {
    std::cout << fmt::format("\nJoined. Start with `tally up {}`, or with the package: "
                             "`systemctl enable --now{}`.\n",
                             mesh.string(), services);
  } else {
    std::cout << "\nNot joined yet. If all founders have this fingerprint, repeat the command "
                 "with --fingerprint.\n";
  }
  return has_consent ? exit_code::ok : exit_code::differs;
}

void add_found(command& node) {
  const auto options = std::make_shared<found_options>();
  auto& found = node.add(
      "found",
      "Found a mesh in which each organisation makes its own keys.\n"
      "  1. Each founder, on its host:  tally node prepare NAME --founder --address HOST:7400\n"
      "  2. One of them, anywhere:      tally node found *.invitation\n"
      "  3. Each founder, on its host:  tally node join mesh.welcome\n"
      "A mesh needs four voters or more, so two organisations prepare two nodes each.",
      {"tally node found *.invitation",
       "tally node found *.invitation --name group --contract orders.lua"});
  found.arguments("FILE", options->invitations,
                  "Invitations from `tally node prepare --founder`");
  found.option("--name", options->name, "Name of the mesh; the result is NAME.welcome");
  found.option("--contract", options->contracts, "Contract to install; can be repeated");
  found.option("--party", options->parties.listed,
               "NAME:TIER@HOST of a party without a node; can be repeated");
  found.option("--parties", options->parties.table,
               "CSV file with the columns name, tier, host and perhaps key");
  found.on_run([options](const invocation& args) {
    const auto written = write_welcome(*options, args);
    return written ? exit_code::ok : report(written.error());
  });
}

} // namespace tallymesh::tally
