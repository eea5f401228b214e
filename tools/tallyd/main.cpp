// tallyd runs one node of a mesh. It reads the config, opens the stores, starts the supervisor
// and waits for signals: TERM and INT stop the node, HUP reloads log level, operators
// and certificates.
#include "actors/gateway/routes.hpp"
#include "actors/machines/health/fatal_line.hpp"
#include "actors/node/supervisor.hpp"
#include "actors/runtime/inspection/log_tap.hpp"
#include "actors/runtime/wiring.hpp"
#include "tools/cli/command.hpp"
#include "tools/cli/output.hpp"

#include "actors/runtime/log.hpp"
#include "messages/base/child_process.hpp"
#include <caf/all.hpp>
#include <caf/io/middleman.hpp>
#include <csignal>
#include <iostream>
#include <spdlog/pattern_formatter.h>
#include <spdlog/sinks/basic_file_sink.h>
#include <spdlog/sinks/stdout_color_sinks.h>
#include <sys/resource.h>
#include <systemd/sd-daemon.h>
#include <unistd.h>

/// Options of jemalloc. Without its background thread, memory that was freed by a thread which
/// is now idle would never be returned to the system.
extern "C" const char* const malloc_conf = "background_thread:true,max_background_threads:1";

namespace tallymesh {

namespace {

constexpr int exit_software = 70, exit_config = 78;
constexpr auto drain_deadline =
    std::chrono::milliseconds(4500); // leaves time to stop within 5 s

/// Sent by the node to itself when it has loaded a checkpoint.
constexpr int joined_signal = SIGUSR2;

struct arguments {
  char** all = nullptr;
  std::string config;
  bool check_only = false;
  std::string log_level, log_format, data, link_listen, gateway_listen;
};

int config_error(const error& failure) {
  std::cerr << "tallyd: " << failure.context << '\n';
  return exit_config;
}

spdlog::level::level_enum level_of(configs::log_level level) {
  switch (level) {
  case configs::log_level::trace:
    return spdlog::level::trace;
  case configs::log_level::debug:
    return spdlog::level::debug;
  case configs::log_level::info:
    return spdlog::level::info;
  case configs::log_level::warning:
    return spdlog::level::warn;
  case configs::log_level::error:
    return spdlog::level::err;
  case configs::log_level::critical:
    return spdlog::level::critical;
  }
  return spdlog::level::info;
}

/// Messages can quote the chain, peers and clients, which must not control a terminal or forge
/// lines of the log.
class escaped_message : public spdlog::custom_flag_formatter {
public:
  explicit escaped_message(bool is_json) : is_json_(is_json) {}
  void format(const spdlog::details::log_msg& message, const std::tm&,
              spdlog::memory_buf_t& out) override {
    for (const char c : cli::printable({message.payload.data(), message.payload.size()})) {
      if (is_json_ && (c == '"' || c == '\\')) out.push_back('\\');
      out.push_back(c);
    }
  }
  std::unique_ptr<custom_flag_formatter> clone() const override {
    return std::make_unique<escaped_message>(is_json_);
  }

private:
  bool is_json_;
};

result<void> start_logging(const configs::node_config& config) try {
  spdlog::sink_ptr sink;
  if (config.log.file.empty())
    sink = std::make_shared<spdlog::sinks::stderr_color_sink_mt>();
  else
    sink = std::make_shared<spdlog::sinks::basic_file_sink_mt>(config.log.file.string());
  // All lines pass through the tap, from which `logs` of `tally shell` reads.
  const auto tap = std::make_shared<introspector::log_tap>(std::move(sink));
  introspector::install_log_tap(tap);
  auto logger = std::make_shared<spdlog::logger>(config.node, tap);
  const bool is_json = config.log.format == configs::log_format::json;
  auto formatter = std::make_unique<spdlog::pattern_formatter>();
  formatter->add_flag<escaped_message>('*', is_json);
  formatter->set_pattern(
      is_json
          ? R"({"time":"%Y-%m-%dT%H:%M:%S.%e%z","node":"%n","level":"%l","thread":%t,"message":"%*"})"
          : "%Y-%m-%d %H:%M:%S.%e %^%l%$ [%n] %*");
  logger->set_formatter(std::move(formatter));
  tap->set_general(level_of(config.log.level));
  logger->set_level(level_of(config.log.level));
  logger->flush_on(spdlog::level::trace);
  spdlog::set_default_logger(std::move(logger));
  return {};
} catch (const spdlog::spdlog_ex& raised) {
  return make_error(errc::bad_config, config.file.string() + ": log.file: " + raised.what());
}

/// S40.6: refuses to start if this release has neither the VM of genesis, nor that of the last
/// epoch that the node knows. This only finds a wrong release early: the executor checks each
/// epoch that it runs.
result<void> check_vm(const configs::node_config& config) {
  const auto& first = config.mesh.vm;
  const auto supported = contracts::check_vm(first.version, first.prices);
  if (supported) return {};
  const auto epochs = configs::load_epochs(config.epochs_file(), config.mesh);
  if (epochs && !epochs->empty()
      && contracts::check_vm(epochs->back().next.vm.version, epochs->back().next.vm.prices))
    return {};
  return make_error(supported.error().code,
                    config.genesis_file.string() + ": " + supported.error().context);
}

result<configs::node_config> read_config(const arguments& options) {
  auto config = configs::load_node(options.config);
  if (!config) return config;
  TALLYMESH_CHECK(check_vm(*config));
  TALLYMESH_CHECK(gateway::check_message_paths(config->xml));
  using setter = result<void> (*)(configs::node_config&, std::string_view);
  const std::pair<const std::string&, setter> overrides[] = {
      {options.log_level, configs::set_log_level},
      {options.log_format, configs::set_log_format},
      {options.data, configs::set_data_directory},
      {options.link_listen, configs::set_link_listen},
      {options.gateway_listen, configs::set_gateway_listen}};
  for (const auto& [text, set] : overrides)
    if (!text.empty()) TALLYMESH_CHECK(set(*config, text));
  return config;
}

/// Checks all files without opening stores or ports.
int check(const configs::node_config& config) {
  const auto keys = configs::load_keys(config);
  if (!keys) return config_error(keys.error());
  for (const auto& each : config.mesh.contracts)
    if (const auto parsed = contracts::parse(each.source, each.file.string()); !parsed)
      return config_error(parsed.error());
  const auto tokens = configs::token_list::load(config.gateway.tokens_file);
  if (!tokens) return config_error(tokens.error());
  if (const auto& file = config.login.oidc.client_secret_file; !file.empty())
    if (const auto read = configs::read_private(file); !read) return config_error(read.error());
  for (const auto& file :
       {config.gateway.tls_certificate, config.gateway.tls_key, config.login.oidc.ca_file})
    if (!file.empty())
      if (const auto read = configs::read_bounded(file); !read)
        return config_error(read.error());
  std::cout << config.file.string() << ": valid; node " << config.node << " of mesh "
            << config.mesh.mesh << ", " << config.mesh.nodes.size() << " nodes, chain "
            << config.mesh.chain.short_hex() << '\n';
  return 0;
}

void reload(const arguments& options, const caf::actor& node) try {
  const auto config = read_config(options);
  if (!config)
    return spdlog::error("reload failed, keeping the old settings: {}", config.error().context);
  introspector::set_log_level(level_of(config->log.level));
  caf::anon_send(node, node::reload_atom::value, // operators and certificates
                 std::make_shared<const configs::node_config>(*config));
  spdlog::info("reloaded: log level, operators and certificates");
} catch (const std::exception& raised) {
  spdlog::error("reload failed, keeping the old settings: {}", raised.what());
}

/// The message to systemd when the node is ready.
std::string ready_message(const node::context& context) {
  return "READY=1\nSTATUS=clients at " + context.config.gateway.listen.to_text()
         + ", started at height " + std::to_string(context.registry.current().height);
}

/// Connects the supervisor with systemd.
node::host host_of(const node::context& context) {
  return {.job_program = program_directory() / "tally-job",
          .listening = [&context] { sd_notify(0, ready_message(context).c_str()); },
          .responsive =
              [is_watched = sd_watchdog_enabled(0, nullptr) > 0] {
                if (is_watched) sd_notify(0, "WATCHDOG=1");
              },
          .joined = [] { ::kill(::getpid(), joined_signal); }};
}

/// Returns when the node must stop; true if it must start again.
bool wait_for_signals(const sigset_t& signals, const arguments& options,
                      const caf::actor& node) {
  for (;;) {
    const int signal_number = sigwaitinfo(&signals, nullptr);
    if (signal_number == SIGTERM || signal_number == SIGINT || signal_number == joined_signal)
      return signal_number == joined_signal;
    if (signal_number == SIGHUP) reload(options, node);
  }
}

/// S40.5: after the node has loaded a checkpoint, all its parts must begin with the new ledger.
/// So the process executes tallyd again. It keeps its id, so systemd and the pid file still
/// find it.
[[noreturn]] void start_again(const arguments& options) {
  const auto failure = replace_process(program_directory() / "tallyd", options.all);
  spdlog::critical("cannot start again: {}; the next start installs the checkpoint",
                   failure.context);
  ::_exit(exit_software);
}

/// Two threads are enough, because the busy actors are detached.
class system_config : public caf::actor_system_config {
public:
  system_config() {
    load<caf::io::middleman>();
    set("scheduler.policy", caf::atom("sharing"));
    set("scheduler.max-threads", std::size_t{2});
    // Limits how long one peer can occupy the middleman's thread.
    set("middleman.max-consecutive-reads", std::size_t{4});
  }
};

int run(configs::node_config config, const arguments& options) {
  // The usual soft limit of 1,024 is too low for the links to many observers.
  if (rlimit files{}; ::getrlimit(RLIMIT_NOFILE, &files) == 0) {
    files.rlim_cur = files.rlim_max;
    ::setrlimit(RLIMIT_NOFILE, &files);
  }
  sigset_t signals;
  sigemptyset(&signals);
  for (const int each : {SIGTERM, SIGINT, SIGHUP, joined_signal})
    sigaddset(&signals, each);
  pthread_sigmask(SIG_BLOCK, &signals,
                  nullptr); // inherited by all threads, so that only this one handles signals
  std::signal(SIGPIPE, SIG_IGN);
  std::signal(SIGXFSZ,
              SIG_IGN); // report a file size limit as an error, like a full disk

  std::error_code failed;
  std::filesystem::create_directories(config.data_directory, failed);
  if (failed)
    return config_error(make_error(errc::storage, "cannot create "
                                                      + config.data_directory.string() + ": "
                                                      + failed.message()));
  if (const auto started = start_logging(config); !started)
    return config_error(started.error());
  const auto name = config.node;
  auto context = node::open_context(std::move(config));
  if (!context) {
    spdlog::critical("{}", health::fatal_line("start", context.error()));
    return context.error().code == errc::bad_config ? exit_config : exit_software;
  }
  spdlog::info("starting node {} of mesh {}: version {}, chain {}, height {}", name,
               (*context)->genesis().mesh, this_release().name,
               (*context)->genesis().chain.short_hex(), (*context)->registry.current().height);
  system_config caf_config;
  caf::actor_system system(caf_config);
  caf::scoped_actor self(system);
  auto node = node::spawn_node(system, *context, node::tcp_links, host_of(**context));
  const bool has_joined = wait_for_signals(signals, options, node);
  // After loading a checkpoint, the process goes on as a new tallyd (`start_again`). So systemd
  // must not be told that the service stops.
  if (!has_joined) sd_notify(0, "STOPPING=1");
  spdlog::info(has_joined ? "the checkpoint is loaded; starting again"
                          : "stopping: answering waiting clients first");
  self->monitor(node);
  self->send_exit(node, caf::exit_reason::user_shutdown);
  bool stopped = false;
  self->receive(
      [&](const caf::down_msg& down) {
        stopped = down.reason == caf::exit_reason::user_shutdown;
      },
      caf::after(drain_deadline) >> [] {});
  spdlog::info(stopped ? "stopped"
                       : "stopped before all actors had finished; no stored data is lost");
  spdlog::default_logger()->flush();
  if (has_joined) start_again(options);
  if (!stopped) ::_exit(0); // a thread hangs; everything acknowledged is on disk
  node = nullptr;
  return 0;
}

int start(const arguments& options) {
  initialise_crypto();
  auto config = read_config(options);
  if (!config) return config_error(config.error());
  if (const auto resolved = configs::resolve_listening(*config); !resolved) {
    config_error(resolved.error());
    // DNS may work later, so a service manager should try again.
    return options.check_only ? exit_config : exit_software;
  }
  return options.check_only ? check(*config) : run(std::move(*config), options);
}

} // namespace

} // namespace tallymesh

int main(int argc, char** argv) {
  using namespace tallymesh;
  arguments options{argv};
  cli::command program("tallyd", "Run one node of a Tallymesh mesh.",
                       "tallyd " + this_release().name);
  program.required_option("--config", options.config, "Config file of the node");
  program.flag("--check-config", options.check_only,
               "Only check config, genesis, keys, contracts and tokens");
  program.option("--log-level", options.log_level,
                 "Log level: trace, debug, info, warning, error or critical");
  program.option("--log-format", options.log_format, "Log format: text or json");
  program.option("--data", options.data, "Data directory");
  program.option("--link-listen", options.link_listen,
                 "Address for connections from other nodes, host:port");
  program.option("--gateway-listen", options.gateway_listen,
                 "Address of the REST interface, host:port");
  const auto footer = R"(Signals:
  TERM, INT   Answer waiting clients, then stop, within 5 s
  HUP         Reload log level, operators and certificates, or keep them if something is invalid;
              start actors that were switched off

Exit codes:
  0           Stopped by a signal
  64          Invalid command line
  70          Could not start, usually because of a store
  74          A disk failed or is full, or essential actors failed repeatedly, for example because a port is in use
  78          Invalid config, genesis, key or contract

Examples:
  tallyd --config mesh/hq/node.toml)";
  program.on_start(footer, [&](const cli::invocation&) {
    return static_cast<cli::exit_code>(start(options));
  });
  return program.run(argc, argv);
}
