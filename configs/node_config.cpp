#include "configs/node_config.hpp"

#include "messages/base/ascii.hpp"
#include "messages/base/file_descriptor.hpp"
#include "messages/base/limits.hpp"

#include <memory>
#include <netdb.h>
#include <sys/socket.h>
#include <unistd.h>

namespace tallymesh::configs {

namespace {

constexpr std::int64_t mebibyte = 1024 * 1024;

const std::vector<std::pair<std::string_view, log_level>> log_levels = {
    {"trace", log_level::trace}, {"debug", log_level::debug},
    {"info", log_level::info},   {"warning", log_level::warning},
    {"error", log_level::error}, {"critical", log_level::critical}};
const std::vector<std::pair<std::string_view, log_format>> log_formats = {
    {"text", log_format::text}, {"json", log_format::json}};

void read_duration(section& section, std::string_view key, milliseconds& out, std::int64_t min,
                   std::int64_t max) {
  auto count = out.count();
  section.number(key, count, min, max);
  out = milliseconds(count);
}

void read_link(section section, link_config& out) {
  section.address("listen", out.listen, presence::optional);
  // The minimum is the time of two heartbeats.
  read_duration(section, "peer_timeout_ms", out.peer_timeout, 2000, 600'000);
  section.flag("admit_members", out.admit_members);
  // The largest frame must fit.
  section.number("queue_bytes", out.queue_bytes, limits::max_frame_bytes, 1024 * mebibyte);
}

std::string needs_tls_message(const endpoint& listen) {
  return "is " + in_quotes(listen.to_text())
         + ", expected a loopback address such as 127.0.0.1, because without tls_certificate "
           "and"
           " tls_key tokens would travel in plain text";
}

void read_webhook_targets(section& section, webhook_targets& out) {
  constexpr std::size_t max_targets = 256;
  std::vector<std::string> all;
  section.texts(out.setting, all, max_targets);
  for (auto& target : all) {
    (out.text += out.text.empty() ? "" : ", ") += target;
    if (const auto read = network::from_text(target)) {
      out.networks.push_back(*read);
      continue;
    }
    target = to_lower(target);
    // The port is added only so that `from_text` can check the name.
    if (target.find(':') != target.npos || !endpoint::from_text(target + ":443"))
      return section.fail(out.setting,
                          "has " + in_quotes(target)
                              + ", expected host names, addresses and networks such as "
                                "10.20.0.0/16");
    out.hosts.push_back(std::move(target));
  }
}

void read_hosts(section& section, std::vector<std::string>& out) {
  constexpr std::size_t max_hosts = 64;
  section.texts("hosts", out, max_hosts);
  // The port is added only so that `from_text` can check a name. It would also accept an IPv6
  // address in brackets, but here such an address is written without them.
  for (const auto& each : out)
    if (!ip_address_from_text(each)
        && (each.starts_with('[') || !endpoint::from_text(each + ":443")))
      return section.fail("hosts", "has " + in_quotes(each)
                                       + ", expected host names and addresses without a port");
}

void read_trusted_proxies(section& section, gateway_config& out) {
  constexpr std::size_t max_proxies = 64;
  std::vector<std::string> texts;
  section.texts("trusted_proxies", texts, max_proxies);
  for (const auto& each : texts) {
    const auto proxy = network::from_text(each);
    if (!proxy)
      return section.fail("trusted_proxies",
                          "has " + in_quotes(each)
                              + ", expected addresses and networks such as 10.20.0.0/16");
    (out.trusted_proxies_text += out.trusted_proxies.empty() ? "" : ", ") += each;
    out.trusted_proxies.push_back(*proxy);
  }
}

void read_gateway(section section, gateway_config& out) {
  section.address("listen", out.listen, presence::optional);
  section.path("tls_certificate", out.tls_certificate, presence::optional);
  section.path("tls_key", out.tls_key, presence::optional);
  section.flag("client_certificates", out.client_certificates);
  section.path("tokens_file", out.tokens_file, presence::required);
  section.number("max_connections", out.max_connections, 1, 65'536);
  section.number("max_request_bytes", out.max_request_bytes, 4096, 64 * mebibyte);
  read_duration(section, "max_staleness_ms", out.max_staleness, 0, 86'400'000);
  read_webhook_targets(section, out.webhook_targets);
  read_webhook_targets(section, out.hosted_webhook_targets);
  read_hosts(section, out.hosts);
  read_trusted_proxies(section, out);
  if (out.tls_certificate.empty() != out.tls_key.empty())
    section.fail(out.tls_key.empty() ? "tls_key" : "tls_certificate",
                 "is missing, expected both tls_certificate and tls_key or neither");
  if (out.client_certificates && !out.uses_tls())
    section.fail("client_certificates", "needs TLS, expected tls_certificate and tls_key");
  if (!out.uses_tls() && !out.listen.is_loopback())
    section.fail("listen", needs_tls_message(out.listen));
}

void read_mempool(section section, mempool_config& out) {
  section.number("queue_bytes", out.queue_bytes, mebibyte, 4096 * mebibyte);
  section.number("queue_operations", out.queue_operations, 1, 10'000'000);
}

void read_log(section section, log_config& out) {
  section.choice("level", out.level, presence::optional, log_levels);
  section.choice("format", out.format, presence::optional, log_formats);
  section.path("file", out.file, presence::optional);
}

void read_archive(section section, archive_config& out) {
  auto& location = out.place;
  section.number("live_days", out.live_days, 0, 36'500);
  section.number("segment_bytes", out.segment_bytes, 4096, 256 * mebibyte);
  section.text("url", location.url, presence::optional, 4096);
  if (location.is_bucket()) {
    section.text("endpoint", location.endpoint, presence::optional);
    section.text("region", location.region, presence::optional);
    section.path("credentials_file", location.credentials_file, presence::required);
    section.path("ca_file", location.ca_file, presence::optional);
    return;
  }
  if (location.url.find("://") != std::string::npos)
    section.fail("url", "expected a directory or s3://BUCKET/PREFIX");
  for (const auto* key : {"endpoint", "region", "credentials_file", "ca_file"})
    if (section.has(key))
      section.fail(key, "is only for a bucket; set url to s3://BUCKET/PREFIX");
  // The URL is a directory. We read it again as a path, so that a relative one starts from the
  // folder of the config file.
  std::filesystem::path directory;
  section.path("url", directory, presence::optional);
  location.url = directory.string();
}

void read_audit(section section, audit_config& out) {
  section.number("keep_days", out.keep_days, 1, 36'500);
  read_duration(section, "anchor_interval_ms", out.anchor_interval, 100, 86'400'000);
  section.number("account_bytes_per_day", out.account_bytes_per_day, 100'000,
                 mebibyte * mebibyte);
  section.path("syslog", out.syslog, presence::optional);
}

const std::vector<std::pair<std::string_view, introspection::role>> roles = {
    {"read", introspection::role::read}, {"control", introspection::role::control}};

/// An operator must not use the key of a node, so that it can never pass for that node.
void read_operators(const section& root, node_config& out) {
  constexpr std::size_t max_count = 64;
  for (auto& operator_section : root.tables("operator", max_count, {"name", "key", "role"})) {
    node_operator entry;
    std::string key;
    operator_section.name("name", entry.name);
    operator_section.text("key", key, presence::required, 64);
    operator_section.choice("role", entry.role, presence::required, roles);
    if (root.state().failure) return;
    const auto read = public_key::from_hex(key);
    if (!read)
      return operator_section.fail("key", "is " + in_quotes(key)
                                              + ", expected 64 hexadecimal characters");
    entry.key = *read;
    for (const auto& node : out.mesh.nodes)
      if (node.link_key == entry.key || node.vote_key == entry.key)
        return operator_section.fail("key", "is a key of the node " + node.name
                                                + ", expected a key that no node has");
    for (const auto& other : out.operators)
      if (other.key == entry.key || other.name == entry.name)
        return operator_section.fail(
            other.key == entry.key ? "key" : "name",
            "is that of another operator, expected names and keys that differ");
    out.operators.push_back(std::move(entry));
  }
}

void read_identity(section& root, node_config& out, const file_source& read) {
  root.name("node", out.node);
  root.path("genesis", out.genesis_file, presence::required);
  root.path("data_directory", out.data_directory, presence::required);
  root.path("link_key_file", out.link_key_file, presence::required);
  root.path("vote_key_file", out.vote_key_file, presence::required);
  if (root.state().failure) return;
  auto text = read(out.genesis_file);
  if (!text) return root.fail("genesis", text.error().context);
  auto mesh = parse_genesis(*text, out.genesis_file, read);
  if (!mesh) {
    // This error already names the line in the genesis file.
    root.state().failure = mesh.error();
    return;
  }
  out.mesh = std::move(*mesh);
  const auto self = out.mesh.index_of(out.node);
  if (root.has("number")) {
    out.has_genesis_keys = false;
    // A node of genesis keeps its number. Later nodes are numbered after those of genesis.
    root.number("number", out.self, self ? *self : out.mesh.nodes.size(),
                self ? *self : limits::max_members - 1);
    if (!self) return;
  }
  if (!self) {
    std::string names;
    for (const auto& each : out.mesh.nodes)
      (names += names.empty() ? "" : ", ") += each.name;
    return root.fail("node", "is " + in_quotes(out.node) + ", expected a node of "
                                 + out.genesis_file.string() + ": " + names.substr(0, 200)
                                 + "; other nodes need a number, see `tally node add --help`");
  }
  out.self = *self;
  out.link.listen = out.mesh.nodes[*self].address;
}

} // namespace

result<node_config> parse_node(std::string_view text, const std::filesystem::path& file,
                               const file_source& read) {
  TALLYMESH_TRY(const auto document, parse_toml(text, file.string()));
  reading state{file.string(), {}};
  section root(state, document, "", 1,
               {"node", "number", "genesis", "data_directory", "link_key_file", "vote_key_file",
                "link", "gateway", "mempool", "consensus", "log", "erasure", "operator", "xml",
                "login", "audit", "archive"});
  auto link = root.table("link", {"listen", "peer_timeout_ms", "queue_bytes", "admit_members"});
  auto gateway = root.table(
      "gateway", {"listen", "tls_certificate", "tls_key", "client_certificates", "tokens_file",
                  "max_connections", "max_request_bytes", "max_staleness_ms", "webhook_targets",
                  "hosted_webhook_targets", "hosts", "trusted_proxies"});
  auto mempool = root.table("mempool", {"queue_bytes", "queue_operations"});
  auto consensus = root.table("consensus", {"delta_ms"});
  auto log = root.table("log", {"level", "format", "file"});
  auto erasure = root.table("erasure", {"deadline_ms"});
  auto archive = root.table("archive", {"url", "endpoint", "region", "credentials_file",
                                        "ca_file", "live_days", "segment_bytes"});
  auto audit = root.table(
      "audit", {"keep_days", "anchor_interval_ms", "account_bytes_per_day", "syslog"});

  node_config out;
  out.file = file;
  read_identity(root, out, read);
  if (state.failure) return std::move(*state.failure);
  read_link(link, out.link);
  // The default of `listen` is the node's address in genesis. A node that has joined later has
  // none there, so it must set the key.
  if (out.self >= out.mesh.nodes.size())
    link.address("listen", out.link.listen, presence::required);
  read_gateway(gateway, out.gateway);
  out.login = read_login(root);
  read_mempool(mempool, out.mempool);
  read_duration(consensus, "delta_ms", out.consensus.delta, 10, 60'000);
  read_log(log, out.log);
  constexpr std::int64_t thirty_days_ms = 2'592'000'000;
  read_duration(erasure, "deadline_ms", out.erasure.deadline, 0, thirty_days_ms);
  read_archive(archive, out.archive);
  read_audit(audit, out.audit);
  read_operators(root, out);
  out.xml = read_xml(root, read);
  if (state.failure) return std::move(*state.failure);
  for (const auto& [key, line] : state.lines)
    out.origins[key] = file.filename().string() + ":" + std::to_string(line);
  return out;
}

result<node_config> load_node(const std::filesystem::path& file) {
  TALLYMESH_TRY(const auto text, read_file(file));
  return parse_node(text, file);
}

// --- overrides

static constexpr const char* from_command_line = "command line";

template <class E>
static result<void> set_choice(node_config& config, E& out, std::string_view name,
                               std::string_view text,
                               const std::vector<std::pair<std::string_view, E>>& choices) {
  std::string expected;
  for (const auto& [each, meaning] : choices) {
    if (each == text) {
      out = meaning;
      config.origins[std::string(name)] = from_command_line;
      return {};
    }
    (expected += expected.empty() ? "" : ", ") += each;
  }
  return make_error(errc::bad_config, std::string(name) + ": is " + in_quotes(text)
                                          + ", expected one of: " + expected);
}

static result<endpoint> parse_endpoint(std::string_view name, std::string_view text) {
  if (auto parsed = endpoint::from_text(text)) return std::move(*parsed);
  return make_error(errc::bad_config,
                    std::string(name) + ": is " + in_quotes(text)
                        + ", expected \"host:port\" with a port of 1 to 65535");
}

result<void> set_data_directory(node_config& out, std::string_view text) {
  if (text.empty() || text.size() > 4096)
    return make_error(errc::bad_config, "data_directory: expected a path of 1 to 4096 bytes");
  out.data_directory = text;
  out.origins["data_directory"] = from_command_line;
  return {};
}

result<void> set_link_listen(node_config& out, std::string_view text) {
  TALLYMESH_TRY(auto parsed, parse_endpoint("link.listen", text));
  out.link.listen = std::move(parsed);
  out.origins["link.listen"] = from_command_line;
  return {};
}

result<void> set_gateway_listen(node_config& out, std::string_view text) {
  TALLYMESH_TRY(auto parsed, parse_endpoint("gateway.listen", text));
  if (!out.gateway.uses_tls() && !parsed.is_loopback())
    return make_error(errc::bad_config, "gateway.listen: " + needs_tls_message(parsed));
  out.gateway.listen = std::move(parsed);
  out.origins["gateway.listen"] = from_command_line;
  return {};
}

static bool is_own_address(const addrinfo& address) {
  const file_descriptor probe(::socket(address.ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0));
  return probe && ::bind(probe.get(), address.ai_addr, address.ai_addrlen) == 0;
}

/// Resolves the host to a numeric address, IPv4 before IPv6. A name can have addresses of
/// several machines, so we prefer one to which a socket can be bound here. If there is none, we
/// return the first address.
static result<std::string> first_address(const endpoint& endpoint) {
  std::string why, foreign;
  for (const int family : {AF_INET, AF_INET6}) {
    addrinfo hints{}, *found = nullptr;
    hints.ai_family = family;
    hints.ai_socktype = SOCK_STREAM;
    hints.ai_flags = AI_PASSIVE;
    const int failed = ::getaddrinfo(endpoint.host.c_str(), nullptr, &hints, &found);
    if (failed != 0) {
      if (why.empty()) why = ::gai_strerror(failed);
      continue;
    }
    const std::unique_ptr<addrinfo, void (*)(addrinfo*)> all{found, &::freeaddrinfo};
    for (const auto* entry = found; entry != nullptr; entry = entry->ai_next) {
      char text[NI_MAXHOST];
      if (::getnameinfo(entry->ai_addr, entry->ai_addrlen, text, sizeof text, nullptr, 0,
                        NI_NUMERICHOST)
          != 0)
        continue;
      if (is_own_address(*entry)) return std::string(text);
      if (foreign.empty()) foreign = text;
    }
  }
  if (!foreign.empty()) return foreign;
  return make_error(errc::bad_config, "is " + in_quotes(endpoint.to_text()) + ", and "
                                          + in_quotes(endpoint.host) + " has no address here ("
                                          + why + "); write an IP address");
}

result<void> resolve_listening(node_config& config) {
  const auto fail = [&](const std::string& key, const std::string& message) {
    const auto found = config.origins.find(key);
    return make_error(errc::bad_config,
                      (found == config.origins.end() ? config.file.string() : found->second)
                          + ": " + key + ": " + message);
  };
  // For links we only check that the name resolves. Their listener resolves it again itself.
  if (const auto links = first_address(config.link.listen); !links)
    return fail("link.listen", links.error().context);
  auto clients = first_address(config.gateway.listen);
  if (!clients) return fail("gateway.listen", clients.error().context);
  // Browsers still use the name, so the console must know it.
  if (auto& hosts = config.gateway.hosts;
      *clients != config.gateway.listen.host
      && std::ranges::count(hosts, config.gateway.listen.host) == 0)
    hosts.push_back(config.gateway.listen.host);
  config.gateway.listen.host = std::move(*clients);
  // The earlier check saw only the name, and even "localhost" can resolve to another address.
  if (!config.gateway.uses_tls() && !config.gateway.listen.is_loopback())
    return fail("gateway.listen", needs_tls_message(config.gateway.listen));
  return {};
}

result<void> set_log_level(node_config& out, std::string_view text) {
  return set_choice(out, out.log.level, "log.level", text, log_levels);
}

result<void> set_log_format(node_config& out, std::string_view text) {
  return set_choice(out, out.log.format, "log.format", text, log_formats);
}

// --- keys

static result<signing_key> load_key(const std::filesystem::path& file,
                                    const public_key& expected, const node_config& node,
                                    std::string_view name) {
  auto key = signing_key::load(file);
  if (key && key->public_part() != expected)
    return make_error(errc::bad_config,
                      file.string() + ": its public key is " + key->public_part().hex()
                          + ", but " + node.genesis_file.string() + " expects " + expected.hex()
                          + " as " + node.node + "'s " + std::string(name));
  return key;
}

result<node_keys> load_keys(const node_config& node) {
  // Genesis does not name the keys of this node, so there is nothing to compare them with.
  if (!node.has_genesis_keys) {
    TALLYMESH_TRY(auto link, signing_key::load(node.link_key_file));
    return node_keys{std::move(link), std::nullopt};
  }
  const auto& self = node.mesh.nodes[node.self];
  TALLYMESH_TRY(auto link, load_key(node.link_key_file, self.link_key, node, "link_key"));
  // After the first start, the vote key of genesis can be missing: a later epoch may have
  // replaced it.
  if (std::error_code unknown;
      !exists(node.vote_key_file, unknown) && exists(node.starts_file(), unknown))
    return node_keys{std::move(link), std::nullopt};
  TALLYMESH_TRY(auto vote, load_key(node.vote_key_file, self.vote_key, node, "vote_key"));
  return node_keys{std::move(link), std::move(vote)};
}

result<std::vector<handover>> load_epochs(const std::filesystem::path& file,
                                          const genesis& mesh) {
  if (std::error_code unknown; !exists(file, unknown)) return std::vector<handover>();
  TALLYMESH_TRY(const auto text, read_bounded(file, std::size_t{1} << 30));
  auto all = read_handovers(text, mesh.first_voter_set(), mesh.chain, mesh.recoveries);
  if (all) return all;
  // The file disagrees with the recoveries in genesis.toml. That error has advice of its own.
  if (all.error().code == errc::forbidden)
    return make_error(errc::bad_config, file.string() + ": " + all.error().context);
  return make_error(errc::bad_config, file.string() + ": " + all.error().context
                                          + "; remove this file, or copy that of another node");
}

// --- current values

template <class E>
static std::string name_in(const std::vector<std::pair<std::string_view, E>>& choices,
                           E chosen) {
  for (const auto& [name, each] : choices)
    if (each == chosen) return std::string(name);
  return "?";
}

std::vector<config_value> values_of(const node_config& config) {
  std::vector<config_value> out;
  const auto add = [&](std::string key, std::string text, const char* otherwise = "default") {
    const auto found = config.origins.find(key);
    auto origin = found != config.origins.end() ? found->second : std::string(otherwise);
    out.push_back({std::move(key), std::move(text), std::move(origin)});
  };
  const auto number = [](auto n) { return std::to_string(n); };
  add("node", config.node);
  add("genesis", config.genesis_file.string());
  add("data_directory", config.data_directory.string());
  add("link_key_file", config.link_key_file.string());
  add("vote_key_file", config.vote_key_file.string());
  add("link.listen", config.link.listen.to_text(), "genesis");
  add("link.admit_members", config.link.admit_members ? "true" : "false");
  add("link.peer_timeout_ms", number(config.link.peer_timeout.count()));
  add("link.queue_bytes", number(config.link.queue_bytes));
  add("gateway.listen", config.gateway.listen.to_text());
  add("gateway.tls_certificate", config.gateway.tls_certificate.string());
  add("gateway.tls_key", config.gateway.tls_key.string());
  add("gateway.client_certificates", config.gateway.client_certificates ? "true" : "false");
  add("gateway.tokens_file", config.gateway.tokens_file.string());
  add("gateway.max_connections", number(config.gateway.max_connections));
  add("gateway.max_request_bytes", number(config.gateway.max_request_bytes));
  add("gateway.max_staleness_ms", number(config.gateway.max_staleness.count()));
  add("gateway.webhook_targets", config.gateway.webhook_targets.text);
  add("gateway.hosted_webhook_targets", config.gateway.hosted_webhook_targets.text);
  std::string hosts;
  for (const auto& each : config.gateway.hosts)
    (hosts += hosts.empty() ? "" : ", ") += each;
  add("gateway.hosts", hosts);
  add("gateway.trusted_proxies", config.gateway.trusted_proxies_text);
  add("login.idle_ms", number(config.login.idle.count()));
  add("login.lifetime_ms", number(config.login.lifetime.count()));
  add("login.accept_tokens", config.login.accepts_tokens ? "true" : "false");
  add("login.oidc.issuer", config.login.oidc.issuer);
  add("login.oidc.client_id", config.login.oidc.client_id);
  add("login.oidc.client_secret_file", config.login.oidc.client_secret_file.string());
  add("login.oidc.ca_file", config.login.oidc.ca_file.string());
  add("login.oidc.scope", config.login.oidc.scope);
  add("login.oidc.require_auth_time", config.login.oidc.requires_auth_time ? "true" : "false");
  add("login.oidc.trust_email", config.login.oidc.trusts_email ? "true" : "false");
  add("login.oidc.user_info", config.login.oidc.asks_user_info ? "true" : "false");
  add("mempool.queue_bytes", number(config.mempool.queue_bytes));
  add("mempool.queue_operations", number(config.mempool.queue_operations));
  add("consensus.delta_ms", number(config.consensus.delta.count()));
  add("log.level", name_in(log_levels, config.log.level));
  add("log.format", name_in(log_formats, config.log.format));
  add("log.file", config.log.file.empty() ? "standard error" : config.log.file.string());
  add("erasure.deadline_ms", number(config.erasure.deadline.count()));
  const auto& location = config.archive.place;
  add("archive.url",
      location.url.empty() ? (config.data_directory / "archive").string() : location.url);
  add("archive.endpoint", location.endpoint);
  add("archive.region", location.region);
  add("archive.credentials_file", location.credentials_file.string());
  add("archive.ca_file", location.ca_file.string());
  add("archive.live_days", number(config.archive.live_days));
  add("archive.segment_bytes", number(config.archive.segment_bytes));
  add("audit.keep_days", number(config.audit.keep_days));
  add("audit.anchor_interval_ms", number(config.audit.anchor_interval.count()));
  add("audit.account_bytes_per_day", number(config.audit.account_bytes_per_day));
  add("audit.syslog", config.audit.syslog.string());
  for (std::size_t i = 0; i < config.operators.size(); ++i) {
    const auto prefix = "operator[" + std::to_string(i) + "].";
    add(prefix + "name", config.operators[i].name);
    add(prefix + "key", config.operators[i].key.hex());
    add(prefix + "role", std::string(to_string(config.operators[i].role)));
  }
  for (std::size_t i = 0; i < config.xml.size(); ++i) {
    const auto prefix = "xml[" + std::to_string(i) + "].";
    add(prefix + "path", config.xml[i].path);
    add(prefix + "map", config.xml[i].map.string());
  }
  return out;
}

} // namespace tallymesh::configs
