#include "tools/common/mesh.hpp"

#include "tools/client/request_signer.hpp"

#include <algorithm>
#include <atomic>
#include <iostream>
#include <sys/stat.h>
#include <thread>

namespace tallymesh::tally {

namespace {

result<std::string> read_saved_token(const std::filesystem::path& directory,
                                     const std::string& account) {
  const auto file = token_file(directory, account);
  auto text = configs::read_bounded(file);
  if (!text && text.error().code != errc::not_found) return text.error();
  if (!text)
    return make_error(errc::not_found,
                      "no token of " + account + " is kept in " + directory.string()
                          + "; use --token, or create one with: tally account token " + account
                          + " --save --node " + directory.filename().string());
  text->erase(std::min(text->find('\n'), text->size()));
  return std::move(*text);
}

bool has_saved_token(const gateway_options& where, const std::string& node) {
  std::error_code ignored;
  return exists(token_file(std::filesystem::path(where.mesh) / node, where.account), ignored);
}

/// Whether --as is one account, such as admin@mall, and not the one of that name at each node.
bool names_party(const gateway_options& where) {
  return where.token.empty() && where.account.find('@') != std::string::npos;
}

result<std::shared_ptr<client::request_signer>> signer_of(const gateway_options& where) {
  if (where.key_file.empty()) return std::shared_ptr<client::request_signer>();
  TALLYMESH_TRY(auto key, signing_key::load(where.key_file));
  return std::make_shared<client::request_signer>(std::move(key));
}

result<void> set_consistency(client::http_target& target, const gateway_options& where) {
  using enum client::consistency;
  const auto& level = where.consistency;
  if (!level.empty() && level != "latest" && level != "bounded" && level != "local")
    return make_error(errc::bad_config,
                      "--consistency is " + level + ", expected latest, bounded or local");
  if (where.is_about_nodes || level == "local")
    target.consistency = local;
  else
    target.consistency = level == "bounded" ? bounded : latest;
  if (where.is_about_nodes) return {};
  target.on_stale = [](std::chrono::seconds age) {
    static std::atomic_flag has_warned;
    if (!has_warned.test_and_set())
      std::cerr << "warning: this answer may be old: the node has been cut off or behind for "
                << age.count() << " s\n";
  };
  return {};
}

result<gateway> gateway_of(const std::filesystem::path& directory,
                           const gateway_options& where) {
  TALLYMESH_TRY(const auto config, configs::load_node(directory / "node.toml"));
  gateway out{config.node, {}, directory};
  out.target.node = config.node;
  out.target.host = config.gateway.listen.host;
  // A gateway that listens on all addresses is reached over loopback.
  if (out.target.host == "0.0.0.0") out.target.host = "127.0.0.1";
  if (out.target.host == "::") out.target.host = "::1";
  out.target.port = config.gateway.listen.port;
  out.target.tls = config.gateway.uses_tls();
  // The certificate need not name the address at which this machine reaches its own node. So we
  // do not check its names, and accept exactly the certificate in the node's file.
  out.target.pinned_certificate = config.gateway.tls_certificate;
  TALLYMESH_TRY(auto signer, signer_of(where));
  out.target.signer = std::move(signer);
  out.target.token = where.token;
  TALLYMESH_CHECK(set_consistency(out.target, where));
  if (!out.target.token.empty() || !where.needs_token) return out;
  TALLYMESH_TRY(auto token, read_saved_token(directory, where.account));
  out.target.token = std::move(token);
  return out;
}

} // namespace

void gateway_options::declare_for_nodes(command& to, bool with_node) {
  is_about_nodes = true;
  declare(to, with_node);
}

void gateway_options::declare(command& to, bool with_node) {
  to.option("--mesh", mesh, "Mesh directory created by `tally init`", "TALLYMESH_MESH");
  if (with_node) to.option("--node", node, "Node to connect to (default: the first)");
  to.option("--url", url, "URL of a gateway, instead of --mesh");
  to.option(
      "--as", account,
      "Account to act as, such as li-na or admin@mall, if its token is in the mesh directory",
      "TALLYMESH_AS");
  to.option("--token", token, "Access token, instead of --as", "TALLYMESH_TOKEN");
  to.option(
      "--sign-with", key_file,
      "Key file of the account, to sign operations. Needed by guests, and by parties that "
      "were admitted with a key",
      "TALLYMESH_KEY");
  to.option("--ca", ca, "CA certificate file for --url with https");
  to.zone_option();
  if (!is_about_nodes)
    to.option(
        "--consistency", consistency,
        "latest (default): a quorum confirms that reads are up to date; bounded: the node "
        "has had a quorum lately; local: whatever it has",
        "TALLYMESH_CONSISTENCY");
}

result<std::vector<std::string>> nodes_here(const std::filesystem::path& directory,
                                            with_retired all) {
  const auto mesh = configs::load_genesis(directory / "genesis.toml");
  if (!mesh && mesh.error().code == errc::not_found)
    return make_error(errc::not_found, "there is no mesh in " + directory.string()
                                           + " (no genesis.toml); create one with `tally init "
                                           + directory.string()
                                           + "` or use --mesh, TALLYMESH_MESH or --url");
  if (!mesh) return mesh.error();
  std::vector<std::string> names;
  std::error_code ignored;
  for (const auto& each : mesh->nodes)
    names.push_back(each.name);
  for (const auto& each : std::filesystem::directory_iterator(directory, ignored))
    // Nodes that have joined later are not in genesis, so we find them by their directories.
    if (const std::string name = each.path().filename();
        is_name(name) && !mesh->index_of(name)) {
      // A copy of a node's directory is not another node; its node.toml has the name of the
      // original. A node whose node.toml cannot be loaded stays in the list, so that the
      // command reports that error. Directories without a node.toml are removed below.
      const auto config = configs::load_node(each.path() / "node.toml");
      if (!config || config->node == name) names.push_back(name);
    }
  std::sort(names.begin() + std::ssize(mesh->nodes), names.end());
  std::erase_if(names,
                [&](const auto& x) { return !exists(directory / x / "node.toml", ignored); });
  const auto has_left = [&](const auto& node_name) {
    return exists(retired_file(directory / node_name), ignored);
  };
  if (all == with_retired::no && !std::ranges::all_of(names, has_left))
    std::erase_if(names, has_left);
  if (!names.empty()) return names;
  return make_error(errc::not_found,
                    directory.string() + " has no subdirectory with a node.toml");
}

static result<gateway> gateway_at_url(const gateway_options& where) {
  TALLYMESH_TRY(auto target, client::http_target::from_url(where.url));
  if (where.token.empty())
    return make_error(errc::bad_config, "--url needs --token or TALLYMESH_TOKEN");
  TALLYMESH_TRY(auto signer, signer_of(where));
  target.signer = std::move(signer);
  target.token = where.token;
  target.ca_file = where.ca;
  TALLYMESH_CHECK(set_consistency(target, where));
  return gateway{where.url, std::move(target), {}};
}

result<std::vector<gateway>> find_gateways(const gateway_options& where, with_retired all) {
  std::vector<gateway> out;
  if (!where.url.empty()) {
    TALLYMESH_TRY(auto found, gateway_at_url(where));
    out.push_back(std::move(found));
    return out;
  }
  TALLYMESH_TRY(auto names, nodes_here(where.mesh, all));
  if (names_party(where)) {
    TALLYMESH_CHECK(find_gateway(where)); // its error says how to get a token
    std::erase_if(names, [&](const auto& node) { return !has_saved_token(where, node); });
  }
  for (const auto& each : names) {
    TALLYMESH_TRY(auto found, gateway_of(std::filesystem::path(where.mesh) / each, where));
    out.push_back(std::move(found));
  }
  return out;
}

result<gateway> find_gateway(const gateway_options& where) {
  if (!where.url.empty()) return gateway_at_url(where);
  const std::filesystem::path mesh = where.mesh;
  TALLYMESH_TRY(const auto names,
                nodes_here(mesh, where.node.empty() ? with_retired::no : with_retired::yes));
  const auto has_token = std::bind_front(has_saved_token, where);
  auto selected = std::find(names.begin(), names.end(), where.node);
  if (!where.node.empty() && selected == names.end())
    return make_error(errc::not_found,
                      "there is no node " + where.node + "; known nodes: " + joined(names));
  if (where.node.empty()) {
    // A token at another node than the account's own was saved on purpose, so it comes first.
    const auto is_elsewhere = [&](const std::string& node) {
      return !where.account.ends_with("@" + node) && has_token(node);
    };
    selected = std::ranges::find_if(names, is_elsewhere);
    if (selected == names.end()) selected = std::ranges::find_if(names, has_token);
    if (selected == names.end() && names_party(where))
      return make_error(errc::not_found,
                        "no token of " + where.account + " is kept in " + mesh.string()
                            + "; use --token, or let an administrator create one with: tally "
                              "account token "
                            + where.account + " --save --node HOST");
  }
  // If no node has a saved token, we take the first node. `gateway_of` then uses --token, or
  // says how to get a token.
  return gateway_of(mesh / (selected == names.end() ? names.front() : *selected), where);
}

std::filesystem::path token_file(const std::filesystem::path& node_directory,
                                 std::string_view account) {
  if (const auto suffix = "@" + node_directory.filename().string(); account.ends_with(suffix))
    account.remove_suffix(suffix.size());
  return node_directory / (std::string(account) + ".token");
}

std::filesystem::path retired_file(const std::filesystem::path& node_directory) {
  return node_directory / "retired";
}

std::filesystem::path pid_file(const std::filesystem::path& node_directory) {
  return node_directory / "tallyd.pid";
}

std::filesystem::path log_file(const std::filesystem::path& node_directory) {
  return node_directory / "tallyd.log";
}

std::vector<client::http_target> targets_of(const std::vector<gateway>& gateways) {
  std::vector<client::http_target> out;
  for (const auto& each : gateways)
    out.push_back(each.target);
  return out;
}

std::vector<client::connection> clients_of(const std::vector<gateway>& gateways,
                                           const client::connection_options& options) {
  std::vector<client::connection> out;
  for (const auto& each : gateways)
    out.emplace_back(each.target, options);
  return out;
}

void in_parallel(std::size_t count, const std::function<void(std::size_t)>& work) {
  std::vector<std::jthread> threads;
  for (std::size_t i = 0; i < count; ++i)
    threads.emplace_back(work, i);
}

std::string_view unreadable_cause(const json::value& field) {
  const auto* map = field.if_object();
  // An unreadable value is an object with one member for the cause, and perhaps a hint.
  if (map == nullptr || map->size() != 1 + map->count("hint")) return {};
  const auto* why = map->if_contains(contracts::encryption::unreadable_member);
  if (why == nullptr || !why->is_string()) return {};
  return {why->get_string().data(), why->get_string().size()};
}

std::string unreadable_text(std::string_view why) {
  if (why == contracts::encryption::not_a_reader || why == contracts::encryption::masked)
    return "(encrypted)";
  if (why == contracts::encryption::no_scope) return "(encrypted: needs the scope decrypt)";
  return why == contracts::encryption::no_key ? "(encrypted: no key)" : "(encrypted: invalid)";
}

std::string shown(const json::value& x) {
  if (const auto why = unreadable_cause(x); !why.empty()) return unreadable_text(why);
  if (const auto* text = x.if_string()) return {text->data(), text->size()};
  if (x.is_null()) return "-";
  return json::serialize(x);
}

void print_json(const json::value& x) {
  std::cout << harmless_json(json::serialize(x)) << '\n';
}

bool poll_until(std::chrono::milliseconds limit, std::chrono::milliseconds interval,
                const std::function<bool()>& done) {
  const auto end = std::chrono::steady_clock::now() + limit;
  while (!done()) {
    if (std::chrono::steady_clock::now() >= end) return false;
    std::this_thread::sleep_for(interval);
  }
  return true;
}

} // namespace tallymesh::tally
