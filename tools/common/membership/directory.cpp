#include "tools/common/membership/directory.hpp"

#include "configs/tokens.hpp"
#include "messages/base/clock.hpp"
#include "messages/base/file_descriptor.hpp"

#include <arpa/inet.h>
#include <cstring>
#include <fcntl.h>
#include <fstream>
#include <sstream>
#include <sys/socket.h>
#include <unistd.h>

namespace tallymesh::tally::membership {

namespace {

error failed_to(std::string_view action, const fs::path& file) {
  return make_error(errc::storage, "cannot " + std::string(action) + " " + file.string() + ": "
                                       + std::strerror(errno));
}

/// Finds free ports and keeps them bound until all are found. Avoids the range that the kernel
/// uses for outgoing connections. There, a connection to a stopped node can connect to itself,
/// or another connection can occupy the port of the node.
class free_ports {
public:
  free_ports() {
    std::ifstream in("/proc/sys/net/ipv4/ip_local_port_range");
    int first = 0;
    // We keep our default if the kernel's range begins so low that it would leave us 1,000
    // ports or fewer.
    if (in >> first && first > min_port_ + 1000 && first <= 65'536) end_port_ = first;
  }

  result<std::uint16_t> take() {
    constexpr int tries = 1000;
    for (int i = 0; i < tries; ++i)
      if (const auto port = try_bind(random_port())) return *port;
    // Nearly all are in use: let the kernel choose.
    if (const auto port = try_bind(0)) return *port;
    return make_error(errc::unavailable,
                      std::string("there is no free port: ") + std::strerror(errno));
  }

private:
  std::uint16_t random_port() const {
    std::array<std::uint8_t, 4> raw{};
    random_bytes(raw);
    std::uint32_t number = 0;
    std::memcpy(&number, raw.data(), raw.size());
    return static_cast<std::uint16_t>(
        min_port_
        + static_cast<int>(number % static_cast<std::uint32_t>(end_port_ - min_port_)));
  }
  std::optional<std::uint16_t> try_bind(std::uint16_t port) {
    file_descriptor probe(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
    if (!probe) return std::nullopt;
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_port = htons(port);
    address.sin_addr.s_addr = htonl(INADDR_ANY);
    socklen_t size = sizeof address;
    auto* const raw = reinterpret_cast<sockaddr*>(&address);
    if (::bind(probe.get(), raw, size) != 0 || ::getsockname(probe.get(), raw, &size) != 0)
      return std::nullopt;
    reserve(probe, address);
    sockets_.push_back(std::move(probe));
    return ntohs(address.sin_port);
  }

  /// Leaves a connection in TIME_WAIT. For a minute, no other search finds the port, but a
  /// server with SO_REUSEADDR can bind it. A failure only loses that protection.
  static void reserve(const file_descriptor& probe, sockaddr_in address) {
    const int yes = 1;
    ::setsockopt(probe.get(), SOL_SOCKET, SO_REUSEADDR, &yes, sizeof yes);
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    const file_descriptor client(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
    if (::listen(probe.get(), 1) != 0
        || ::connect(client.get(), reinterpret_cast<sockaddr*>(&address), sizeof address) != 0)
      return;
    // TIME_WAIT is kept by the side that closes first, which must be the side with our port.
    // This descriptor is declared after `client`, so it is closed before it.
    const file_descriptor closed_first(::accept4(probe.get(), nullptr, nullptr, SOCK_CLOEXEC));
  }

  static constexpr int min_port_ = 10'000;
  int end_port_ = 32'768; ///< first port that the kernel uses for outgoing connections
  std::vector<file_descriptor> sockets_;
};

} // namespace

result<std::vector<std::uint16_t>> find_free_ports(std::size_t count) {
  free_ports ports;
  std::vector<std::uint16_t> out(count);
  for (auto& each : out) {
    TALLYMESH_TRY(each, ports.take());
  }
  return out;
}

bool is_listening(std::uint16_t port) {
  const file_descriptor probe(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
  const int yes = 1;
  ::setsockopt(probe.get(), SOL_SOCKET, SO_REUSEADDR, &yes,
               sizeof yes); // ignores closed connections
  const sockaddr_in any{.sin_family = AF_INET, .sin_port = htons(port)};
  return ::bind(probe.get(), reinterpret_cast<const sockaddr*>(&any), sizeof any) != 0
         && errno == EADDRINUSE;
}

// Such a file has one line for each handover since genesis, so we take the largest for the
// newest.
fs::path newest_epochs_file(const fs::path& mesh) {
  const auto size_of = [](const fs::path& file) {
    std::error_code missing;
    const auto size = file_size(file, missing);
    return missing ? 0 : size;
  };
  auto newest = mesh / "epochs";
  const auto names = nodes_here(mesh);
  if (!names) return newest;
  for (const auto& name : *names)
    if (const auto config = configs::load_node(mesh / name / "node.toml");
        config && size_of(config->epochs_file()) > size_of(newest))
      newest = config->epochs_file();
  return newest;
}

result<void> write_file(const fs::path& file, std::string_view text, mode_t mode) {
  const file_descriptor output(
      ::open(file.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode));
  if (!output) return failed_to("create", file);
  bool written = true;
  while (written && !text.empty()) {
    const auto count = ::write(output.get(), text.data(), text.size());
    written = count > 0 || (count < 0 && errno == EINTR);
    text.remove_prefix(count > 0 ? static_cast<std::size_t>(count) : 0);
  }
  // These files may be the only copy of keys and genesis, so sync them.
  if (!written || ::fsync(output.get()) != 0) return failed_to("write", file);
  return {};
}

result<void> make_directory(const fs::path& directory, fs::perms mode) {
  std::error_code code;
  fs::create_directories(directory, code);
  if (!code) fs::permissions(directory, mode, code);
  if (code)
    return make_error(errc::storage, "cannot create the directory " + directory.string() + ": "
                                         + code.message());
  return {};
}

std::string toml_quoted(std::string_view text) {
  std::string out = "\"";
  for (const char c : text) {
    if (c == '"' || c == '\\') out += '\\';
    out += c;
  }
  return out += '"';
}

std::string node_toml(const std::string& name, std::uint16_t gateway_port) {
  return "# The node " + name
         + ". configs/README.md describes every key; paths are relative to this file.\n"
           "node = "
         + toml_quoted(name)
         + "\n"
           "genesis = \"../genesis.toml\"\n"
           "data_directory = \"data\"\n"
           "link_key_file = \"link.key\"\n"
           "vote_key_file = \"vote.key\"\n"
           "\n[gateway]\n"
           "listen = \"127.0.0.1:"
         + std::to_string(gateway_port)
         + "\"\ntokens_file = \"tokens\"\n\n[log]\nlevel = \"info\"\n\n# Operators can inspect "
           "this node with `tally shell` (role read), or also restart actors and cut links "
           "(role control).\n";
}

std::string operator_toml(const std::string& name, const public_key& key, bool may_act) {
  return "[[operator]]\nname = " + toml_quoted(name) + "\nkey = " + toml_quoted(key.hex())
         + "\nrole = " + toml_quoted(may_act ? "control" : "read") + "\n";
}

/// Only the token's hash is in the node's file. `tally` finds the token itself beside it.
result<void> make_token(const fs::path& directory) {
  TALLYMESH_CHECK(write_file(directory / "tokens",
                             "# account, hash of its token, perhaps the last day\n", 0600));
  return add_token(directory, first_account);
}

result<void> add_token(const fs::path& directory, const std::string& account) {
  TALLYMESH_TRY(const auto token,
                configs::renew_token(directory / "tokens", account, std::nullopt));
  return write_file(token_file(directory, account), token + "\n", 0600);
}

std::string with_setting(std::string text, const std::string& table, const std::string& key,
                         const std::string& literal) {
  if (!text.ends_with('\n')) text += '\n';
  const auto new_line = key + " = " + literal + "\n";
  // `insert_at` is npos until we find the header of the table. From there to the next header,
  // it is the end of the last setting, so that a new key goes before the comments that belong
  // to the next table.
  auto insert_at = table.empty() ? 0 : text.npos;
  for (std::size_t at = 0, end = 0; at < text.size(); at = end) {
    end = text.find('\n', at) + 1;
    auto line = text.substr(at, end - at);
    std::erase_if(line, [](unsigned char c) { return std::isspace(c); });
    if (insert_at == text.npos) {
      if (line.starts_with("[" + table + "]")) insert_at = end;
      continue;
    }
    if (line.starts_with('[')) break;
    if (line.starts_with(key + "=")) return text.replace(at, end - at, new_line);
    if (!line.empty() && !line.starts_with('#')) insert_at = end;
  }
  return insert_at == text.npos ? text + "\n[" + table + "]\n" + new_line
                                : text.insert(insert_at, new_line);
}

result<void> listen_at(const fs::path& directory, configs::endpoint address) {
  const auto file = directory / "node.toml";
  TALLYMESH_TRY(auto text, configs::read_bounded(file));
  TALLYMESH_TRY(const auto config, configs::parse_node(text, file));
  // A node that listens on all addresses keeps doing so, and only its port changes.
  if (const auto& host = config.link.listen.host; host == "0.0.0.0" || host == "::")
    address.host = host;
  text = with_setting(text, "link", "listen", toml_quoted(address.to_text()));
  // `with_setting` only edits lines, so we check the result before it replaces a valid file.
  TALLYMESH_CHECK(configs::parse_node(text, file));
  return configs::replace_file(file, text);
}

result<void> reject_old_votes(const fs::path& starts_file, const std::string& cause) {
  std::int64_t recorded_starts = 0;
  if (const auto text = configs::read_bounded(starts_file))
    std::istringstream(*text) >> recorded_starts;
  // After a restore, the file can be missing or old, so we do not know the count in the vote
  // log. No node has started once in each millisecond since 1970, so the time is above that
  // count.
  const std::int64_t now_ms = wall_clock_ms();
  return configs::replace_file(
      starts_file, std::to_string(std::max(recorded_starts, now_ms) + std::uint64_t{1}) + " "
                       + cause + "\nKeep this file, so that old vote keys are not used.\n");
}

} // namespace tallymesh::tally::membership
