#include "tools/lab/faults/real/real_mesh.hpp"

#include "configs/document.hpp"
#include "configs/node_config.hpp"
#include "messages/base/child_process.hpp"
#include "messages/base/file_descriptor.hpp"
#include "tools/common/mesh.hpp"
#include "tools/lab/faults/real/sockets.hpp"

#include <algorithm>
#include <csignal>
#include <cstring>
#include <fcntl.h>
#include <fstream>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

namespace tallymesh::faults {

namespace fs = std::filesystem;

namespace {

constexpr const char* preload_library = "libtallymesh_faults_preload.so";

/// A table with one row for each operation. The key is the ID of the operation. `add` changes
/// the row each time that it is executed.
constexpr const char* contract_text =
    R"(local everyone = { "level1", "level2", "level3", "service" }
return {
  contract = "faults", version = 1,
  tables = {
    entries = {
      key    = { "id" },
      fields = { id = text{max=32, min=32}, filler = text{max=4096}, times = optional(int64{}) },
      read = everyone, store = everyone, delete = everyone, erase = everyone,
    },
  },
  actions = {
    add = {
      may = everyone, params = { id = text{max=32, min=32}, filler = text{max=4096} },
      run = function(ctx, p)
        local held = ctx.get("entries", p.id)
        ctx.store("entries", { id = p.id, filler = p.filler, times = (held and held.times or 0) + 1 })
      end,
    },
  },
}
)";

error failed_to(const std::string& action, const fs::path& where) {
  return make_error(errc::storage,
                    "cannot " + action + " " + where.string() + ": " + std::strerror(errno));
}

result<void> write_text(const fs::path& file, const std::string& text) {
  std::ofstream out(file, std::ios::binary | std::ios::trunc);
  out << text;
  out.close();
  if (!out) return failed_to("write", file);
  return {};
}

result<std::string> read_text(const fs::path& file) { return configs::read_bounded(file); }

/// The text in quotes after the next `key = `. Empty if there is none.
std::string quoted_after(const std::string& text, const std::string& key, std::size_t at = 0) {
  const auto found = text.find(key + " = \"", at);
  if (found == text.npos) return {};
  const auto begin = found + key.size() + 4;
  return text.substr(begin, text.find('"', begin) - begin);
}

std::size_t find_node(const std::string& genesis, const std::string& node) {
  return genesis.find("[[node]]\nname = \"" + node + '"');
}

result<std::string> read_token(const fs::path& node_directory, const std::string& account) {
  TALLYMESH_TRY(const auto text, read_text(tally::token_file(node_directory, account)));
  return text.substr(0, text.find('\n'));
}

/// Each pair of nodes needs four sockets of this process: a listening one for each direction,
/// and the two ends of the proxy. So the usual soft limit of 1,024 files ends at about 20
/// nodes.
result<void> allow_sockets_for(std::uint16_t nodes) {
  constexpr rlim_t other_files = 512;
  const auto needed = 2 * rlim_t{nodes} * nodes + other_files;
  rlimit files{};
  ::getrlimit(RLIMIT_NOFILE, &files);
  files.rlim_cur = files.rlim_max;
  if (files.rlim_max >= needed && ::setrlimit(RLIMIT_NOFILE, &files) == 0) return {};
  return make_error(errc::unavailable,
                    std::to_string(nodes) + " nodes need " + std::to_string(needed)
                        + " open files; raise the limit that `ulimit -Hn` shows");
}

std::uint16_t port_of(const std::string& address) {
  const auto parsed = configs::endpoint::from_text(address);
  return parsed ? parsed->port : std::uint16_t{0};
}

} // namespace

result<std::string> run_tally(const fs::path& mesh, std::vector<std::string> arguments) {
  arguments.insert(arguments.begin(), program_directory() / "tally");
  auto ended =
      child_process(arguments, inherited_environment({"TALLYMESH_MESH=" + mesh.string()}),
                    {std::chrono::minutes(10), 1 << 20})
          .wait_for_end();
  if (ended.ending == child_end::way::exited && ended.code == 0) return std::move(ended.output);
  return make_error(errc::unavailable, "tally " + arguments[1] + " failed: " + ended.errors);
}

std::uint16_t link_port_in(const std::string& genesis, const std::string& node) {
  return port_of(quoted_after(genesis, "address", find_node(genesis, node)));
}

result<void> redirect_links(const fs::path& mesh, const std::string& name, std::string genesis,
                            const std::map<std::string, std::uint16_t>& ports) {
  for (const auto& [peer, port] : ports) {
    const auto at = genesis.find("address = ", find_node(genesis, peer));
    const auto end = genesis.find('\n', at);
    genesis.replace(at, end - at, "address = \"127.0.0.1:" + std::to_string(port) + "\"");
  }
  const auto file = "genesis-" + name + ".toml";
  TALLYMESH_CHECK(write_text(mesh / file, genesis));
  TALLYMESH_TRY(auto config, read_text(mesh / name / "node.toml"));
  constexpr std::string_view shared = "../genesis.toml";
  const auto at = config.find(shared);
  if (at == config.npos)
    return make_error(errc::unavailable, "tally init names no genesis in " + name);
  return write_text(mesh / name / "node.toml", config.replace(at, shared.size(), "../" + file));
}

result<std::unique_ptr<real_mesh>>
real_mesh::make(std::uint16_t nodes, const fs::path& directory, const mesh_plan& plan) {
  std::unique_ptr<real_mesh> mesh(new real_mesh(directory, plan));
  if (auto done = mesh->set_up(nodes); !done) return done.error();
  return mesh;
}

real_mesh::~real_mesh() {
  for (auto& each : twins_)
    if (each.process) {
      each.process->send(SIGKILL);
      each.process->wait_for_end(std::chrono::seconds(10));
    }
  for (std::uint16_t i = 0; i < size(); ++i) {
    auto& member = nodes_[i];
    if (member.process) {
      member.process->send(SIGKILL);
      member.process->wait_for_end(std::chrono::seconds(10));
    }
    if (member.control) ::munmap(member.control, sizeof(preload_control));
  }
}

result<void> real_mesh::run_init(std::uint16_t nodes) {
  const fs::path contract = directory_.string() + ".lua";
  TALLYMESH_CHECK(write_text(contract, contract_text));
  std::vector<std::string> command{"init", directory_, "--operator-may-act", "--contract",
                                   contract};
  for (const auto& each : plan_.contracts)
    command.insert(command.end(), {"--contract", each});
  std::string list;
  for (std::size_t i = 0; i < plan_.parties.size(); ++i) {
    const auto& [name, tier, node] = plan_.parties[i];
    if (i < nodes)
      list += (i ? "," : "") + name + ':' + tier;
    else
      command.insert(command.end(), {"--party", name + ':' + tier + '@' + name_of(node)});
  }
  command.insert(command.end(), {"--nodes", list});
  TALLYMESH_CHECK(run_tally(directory_, std::move(command)));
  fs::remove(contract);
  return {};
}

result<std::vector<client::http_target>> real_mesh::gateways_of_parties() const {
  std::vector<client::http_target> gateways;
  for (const auto& each : plan_.parties) {
    auto& target = gateways.emplace_back(gateway(each.node));
    // The first parties are the nodes, whose gateways have the right token already.
    if (gateways.size() <= size()) continue;
    TALLYMESH_TRY(target.token, read_token(directory_of(each.node), "admin@" + each.name));
  }
  return gateways;
}

result<void> real_mesh::set_up(std::uint16_t nodes) {
  TALLYMESH_CHECK(allow_sockets_for(nodes));
  TALLYMESH_CHECK(run_init(nodes));
  auto genesis = read_text(directory_ / "genesis.toml");
  if (!genesis) return genesis.error();
  genesis_ = std::move(*genesis);
  nodes_.resize(nodes);
  for (std::uint16_t i = 0; i < nodes; ++i)
    if (auto done = read_addresses(i); !done) return done.error();
  // `tally init` has made folders and keys for all nodes. Newcomers are cut out of genesis,
  // each from its [[node]] to the end of the [[account]] that follows.
  for (const auto each : plan_.newcomers) {
    const auto from = find_node(genesis_, name_of(each));
    const auto account = genesis_.find("[[account]]", from);
    genesis_.erase(from, genesis_.find("\n[", account) - from);
    TALLYMESH_CHECK(write_number(each));
  }
  TALLYMESH_CHECK(write_text(directory_ / "genesis.toml", genesis_));
  if (auto done = prepare_byzantine_nodes(); !done) return done;
  for (std::uint16_t i = 0; i < nodes; ++i) {
    auto ports = redirect(i, name_of(i), /*open=*/true);
    if (!ports) return ports.error();
    nodes_[i].line_ports = std::move(*ports);
    if (auto done = map_control(i); !done) return done.error();
  }
  for (const auto each : plan_.twins)
    if (auto done = prepare_twin(each); !done) return done;
  if (byzantine_nodes_)
    if (auto done = byzantine_nodes_->start(); !done) return done;
  return lines_.start();
}

/// A node needs its number and address in its configuration if genesis does not have its keys.
result<void> real_mesh::write_number(std::uint16_t node) {
  const auto file = directory_of(node) / "node.toml";
  TALLYMESH_TRY(const auto config, read_text(file));
  // A newcomer, or a node that has changed its key before, has the number already.
  if (config.starts_with("number")) return {};
  return write_text(file, "number = " + std::to_string(node) + '\n' + config
                              + "\n[link]\nlisten = \"127.0.0.1:"
                              + std::to_string(link_port(node)) + "\"\n");
}

result<std::string> real_mesh::prepare_decision(verb verb, std::uint16_t node) {
  tally::json::object arguments{{"name", name_of(node)}};
  if (verb == verb::remove) return tally::json::serialize(arguments);
  const auto file = directory_of(node) / (verb == verb::add ? "link.key" : "new.key");
  if (!exists(file)) TALLYMESH_CHECK(signing_key::generate().save(file));
  TALLYMESH_TRY(const auto key, signing_key::load(file));
  arguments["link_key"] = key.public_part().hex();
  if (verb == verb::add) {
    arguments["tier"] = plan_.parties[node].tier;
    arguments["address"] = "127.0.0.1:" + std::to_string(link_port(node));
  }
  return tally::json::serialize(arguments);
}

result<void> real_mesh::use_new_key(std::uint16_t node) {
  end(node);
  std::error_code code;
  fs::rename(directory_of(node) / "new.key", directory_of(node) / "link.key", code);
  if (code) return failed_to("replace the key in", directory_of(node));
  return write_number(node);
}

result<void> real_mesh::prepare_byzantine_nodes() {
  if (plan_.byzantine_nodes.empty()) return {};
  std::vector<byzantine_nodes::member> members;
  signing_domain domain;
  for (std::uint16_t i = 0; i < size(); ++i) {
    const auto config = configs::load_node(directory_of(i) / "node.toml");
    if (!config) return config.error();
    auto keys = configs::load_keys(*config);
    if (!keys) return keys.error();
    domain = config->mesh.domain();
    members.push_back({keys->link, *keys->vote});
  }
  byzantine_nodes_ = std::make_unique<byzantine_nodes>(domain, std::move(members),
                                                       plan_.byzantine_nodes, plan_.seed);
  return {};
}

bool real_mesh::honest(std::uint16_t node) const {
  const auto& found = plan_.byzantine_nodes;
  return std::find(found.begin(), found.end(), node) == found.end();
}

/// Creates a line and returns its port. Between a Byzantine and an honest node,
/// `byzantine_nodes_` is in the middle.
result<std::uint16_t> real_mesh::join(std::uint16_t from, std::uint16_t to,
                                      std::uint16_t target) {
  if (target != 0 && honest(from) != honest(to)) {
    const auto between = byzantine_nodes_->intercept(from, to, target);
    if (!between) return between.error();
    target = *between;
  }
  return lines_.add(from, to, target);
}

result<void> real_mesh::read_addresses(std::uint16_t node) {
  auto& member = nodes_[node];
  member.link_port = link_port_in(genesis_, name_of(node));
  const auto config = read_text(directory_of(node) / "node.toml");
  if (!config) return config.error();
  member.gateway.host = "127.0.0.1";
  member.gateway.port = port_of(quoted_after(*config, "listen"));
  if (member.link_port == 0 || member.gateway.port == 0)
    return make_error(errc::unavailable,
                      "tally init made something unexpected in " + directory_of(node).string());
  TALLYMESH_TRY(member.gateway.token, read_token(directory_of(node), "admin"));
  return {};
}

/// Creates the lines of one process. `open`: false if they refuse connections.
result<std::vector<std::uint16_t>> real_mesh::redirect(std::uint16_t node,
                                                       const std::string& name, bool open) {
  std::vector<std::uint16_t> ports(size());
  std::map<std::string, std::uint16_t> by_name;
  // Newcomers have the last numbers. Genesis has no address of theirs to replace, so they get
  // no lines.
  for (std::uint16_t peer = 0; peer < size() - plan_.newcomers.size(); ++peer) {
    if (peer == node) continue;
    const auto port =
        open ? join(node, peer, nodes_[peer].link_port) : lines_.add(node, peer, 0);
    if (!port) return port.error();
    by_name[name_of(peer)] = ports[peer] = *port;
  }
  TALLYMESH_CHECK(redirect_links(directory_, name, genesis_, by_name));
  return ports;
}

/// The twin has the keys and tokens of the first process, but its own ports and data. Its lines
/// refuse connections until it starts.
result<void> real_mesh::prepare_twin(std::uint16_t node) {
  twin added;
  added.node = node;
  const auto name = name_of(node) + "-twin", first = name_of(node);
  std::error_code code;
  fs::copy(directory_ / first, directory_ / name, fs::copy_options::recursive, code);
  if (code) return failed_to("copy", directory_ / first);
  const auto link = free_port(), gateway = free_port();
  if (!link) return link.error();
  if (!gateway) return gateway.error();
  added.link_port = *link;
  added.gateway_port = *gateway;
  auto config = read_text(directory_ / name / "node.toml");
  if (!config) return config.error();
  const auto old = "127.0.0.1:" + std::to_string(nodes_[node].gateway.port);
  if (const auto at = config->find(old); at != config->npos)
    config->replace(at, old.size(), "127.0.0.1:" + std::to_string(*gateway));
  // The copied configuration names the genesis of the first process. `redirect_links` expects
  // the shared one, and replaces it by that of the twin.
  const auto mine = "../genesis-" + first + ".toml";
  if (const auto at = config->find(mine); at != config->npos)
    config->replace(at, mine.size(), "../genesis.toml");
  *config += "\n[link]\nlisten = \"127.0.0.1:" + std::to_string(*link) + "\"\n";
  if (auto done = write_text(directory_ / name / "node.toml", *config); !done) return done;
  auto ports = redirect(node, name, /*open=*/false);
  if (!ports) return ports.error();
  added.line_ports = std::move(*ports);
  twins_.push_back(std::move(added));
  return {};
}

result<void> real_mesh::make_byzantine(std::uint16_t node, byzantine_habit habit) {
  if (habit != byzantine_habit::twin) {
    byzantine_nodes_->add_habit(node, habit);
    return {};
  }
  for (auto& each : twins_)
    if (each.node == node && !each.process) return start_twin(each);
  return {};
}

/// Connects every second one of the other nodes to the twin instead of the first process.
result<void> real_mesh::start_twin(twin& copy) {
  const auto directory = directory_ / (name_of(copy.node) + "-twin");
  if (auto copied = copy_disk(copy.node, directory / "data"); !copied) return copied;

  for (std::uint16_t peer = 0; peer < size(); peer += 2) {
    if (peer == copy.node) continue;
    lines_.lead_to(nodes_[copy.node].line_ports[peer], 0);
    lines_.lead_to(copy.line_ports[peer], nodes_[peer].link_port);
    lines_.lead_to(nodes_[peer].line_ports[copy.node], copy.link_port);
  }
  const auto library = "LD_PRELOAD=" + (program_directory() / preload_library).string();
  auto started =
      tally::node_process::start(directory, {library, std::string(leash_variable) + "=1"});
  if (!started) return started.error();
  copy.process.emplace(std::move(*started));
  return {};
}

void real_mesh::end_byzantine_nodes() {
  for (auto& each : twins_)
    if (each.process) {
      each.process->send(SIGKILL);
      each.process->wait_for_end(std::chrono::seconds(30));
      each.process.reset();
    }
  for (const auto each : plan_.byzantine_nodes)
    end(each);
}

result<void> real_mesh::map_control(std::uint16_t node) {
  const auto file = directory_of(node) / "faults";
  const int number = ::open(file.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600);
  if (number < 0 || ::ftruncate(number, sizeof(preload_control)) != 0)
    return failed_to("make", file);
  void* at =
      ::mmap(nullptr, sizeof(preload_control), PROT_READ | PROT_WRITE, MAP_SHARED, number, 0);
  ::close(number);
  if (at == MAP_FAILED) return failed_to("map", file);
  nodes_[node].control = new (at) preload_control;
  nodes_[node].control->gateway_port = nodes_[node].gateway.port;
  return {};
}

std::vector<std::string> real_mesh::environment_of(std::uint16_t node,
                                                   const fs::path& programs) const {
  const auto here = fs::weakly_canonical(directory_of(node));
  std::vector<std::string> environment{
      "LD_PRELOAD=" + (programs / preload_library).string(),
      std::string(control_variable) + "=" + (here / "faults").string(),
      std::string(data_variable) + "=" + (here / "data").string(),
      std::string(leash_variable) + "=1"};
  if (const auto& file = nodes_[node].record; !file.empty())
    environment.push_back(std::string(record_variable) + "=" + file.string());
  return environment;
}

result<void> real_mesh::start(std::uint16_t node) {
  auto& member = nodes_[node];
  if (running(node)) return {};

  auto started =
      tally::node_process::start(directory_of(node), environment_of(node, program_directory()));
  if (!started) return started.error();
  member.process.emplace(std::move(*started));
  member.stopped = false;
  return {};
}

bool real_mesh::running(std::uint16_t node) {
  auto& member = nodes_[node];
  if (!member.process) return false;
  // The memory of a process cannot be read after its end, so each call notes the peak so far.
  peak_memory(node);
  if (!member.process->wait_for_end(std::chrono::milliseconds(0))) return true;
  member.process.reset();
  member.stopped = false;
  return false;
}

void real_mesh::kill(std::uint16_t node) {
  if (!running(node)) return;
  // A kill between a change and its record would leave an incomplete log. So if the node
  // records, we first take the lock of its log. A stopped node may hold that lock, and must
  // continue to release it.
  const file_descriptor log(::open(nodes_[node].record.c_str(), O_RDONLY | O_CLOEXEC));
  if (log) {
    resume(node);
    ::flock(log.get(), LOCK_EX);
  }
  end(node);
  ++kills_;
}

void real_mesh::end(std::uint16_t node) {
  auto& member = nodes_[node];
  if (!member.process) return;
  member.process->send(SIGKILL);
  member.process->wait_for_end(std::chrono::seconds(30));
  member.process.reset();
  member.stopped = false;
}

void real_mesh::stop(std::uint16_t node) {
  if (running(node)) nodes_[node].stopped = nodes_[node].process->send(SIGSTOP);
}

void real_mesh::resume(std::uint16_t node) {
  if (!running(node)) return;
  nodes_[node].process->send(SIGCONT);
  nodes_[node].stopped = false;
}

void real_mesh::lose_vote_log(std::uint16_t node) {
  kill(node);
  std::error_code ignored;
  fs::remove_all(directory_of(node) / "data" / "votes", ignored);
}

result<void> real_mesh::copy_disk(std::uint16_t node, const fs::path& to) {
  const bool ran = running(node) && !stopped(node);
  if (ran) stop(node); // so that the copy is consistent
  std::error_code code;
  fs::remove_all(to, code);
  fs::copy(directory_of(node) / "data", to, fs::copy_options::recursive, code);
  if (ran) resume(node);
  if (code) return failed_to("copy", to);
  return {};
}

result<void> real_mesh::restore(std::uint16_t node, const fs::path& from, bool with_votes) {
  kill(node);
  const auto data = directory_of(node) / "data";
  std::error_code code;
  fs::remove_all(data, code);
  fs::copy(from, data, fs::copy_options::recursive, code);
  if (code) return failed_to("copy", data);
  if (!with_votes) fs::remove_all(data / "votes", code);
  return {};
}

std::uint64_t real_mesh::peak_memory(std::uint16_t node) {
  auto& member = nodes_[node];
  if (member.process)
    if (const auto used = tally::usage_of(member.process->pid()))
      member.peak_memory = std::max(member.peak_memory, used->peak_memory_bytes);
  return member.peak_memory;
}

} // namespace tallymesh::faults
