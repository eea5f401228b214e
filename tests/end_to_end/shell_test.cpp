// Runs `tally shell` in a pseudo-terminal against four real nodes. With fewer than five
// commands it must find which node causes a problem, and why. The output is compared with a
// recording, except for numbers, digests and column widths. RECORD_SHELL=DIRECTORY writes new
// recordings.
#include "storage/record.hpp"
#include "tests/end_to_end/terminal.hpp"
#include "tools/admin/shell/client.hpp"
#include "tools/common/mesh.hpp"
#include "tools/common/processes.hpp"

#include <atomic>
#include <boost/json.hpp>
#include <boost/test/unit_test.hpp>
#include <fstream>
#include <lmdb.h>
#include <regex>
#include <sstream>
#include <sys/resource.h>
#include <thread>

using namespace tallymesh;
namespace tally = tallymesh::tally;
namespace fs = std::filesystem;
using end_to_end::terminal;

namespace {

struct command_outcome {
  int code = -1;
  std::string text;
};

command_outcome run(const std::string& line) {
  command_outcome out;
  auto* pipe = ::popen((line + " 2>&1").c_str(), "r");
  BOOST_REQUIRE(pipe != nullptr);
  char part[4096];
  while (const auto size = std::fread(part, 1, sizeof part, pipe))
    out.text.append(part, size);
  const int status = ::pclose(pipe);
  out.code = WIFEXITED(status) ? WEXITSTATUS(status) : -1;
  return out;
}

bool holds(const std::string& text, const std::string& part) {
  return text.find(part) != std::string::npos;
}

/// Connects to the first node with the operator's key.
struct operator_of_hq {
  configs::genesis genesis;
  std::unique_ptr<tally::mesh_client> client;

  explicit operator_of_hq(const fs::path& mesh)
      : genesis(configs::load_genesis(mesh / "genesis.toml").value()) {
    client = std::make_unique<tally::mesh_client>(
        genesis, signing_key::load(mesh / "operator.key").value(), std::vector<node_index>{0});
    client->wait_for({0}, std::chrono::seconds(10));
    BOOST_REQUIRE(client->is_up(0));
  }
};

/// Four running nodes with some streets.
struct running_mesh {
  fs::path scratch, mesh;

  running_mesh() {
    std::string name = fs::temp_directory_path() / "shell_test.XXXXXX";
    BOOST_REQUIRE(::mkdtemp(name.data()) != nullptr);
    scratch = name;
    mesh = scratch / "mesh";
    must("init " + mesh.string() + " --operator-may-act --contract " + CONTRACT_FILE);
    must("up " + mesh.string() + " --timeout 120");
    store(1, 20);
    must("compare --timeout 120 --mesh " + mesh.string()); // waits until all have the rows
  }
  ~running_mesh() {
    for (const auto* each : {"hq", "coop", "platform", "service"})
      signal(each, SIGCONT);
    (void)run(std::string(TALLY_PROGRAM) + " down " + mesh.string() + " --timeout 10 --force");
    std::error_code ignored;
    fs::remove_all(scratch, ignored);
  }
  running_mesh(const running_mesh&) = delete;
  running_mesh& operator=(const running_mesh&) = delete;

  void must(const std::string& arguments) {
    const auto done = run(std::string(TALLY_PROGRAM) + " " + arguments);
    BOOST_REQUIRE_MESSAGE(done.code == 0, arguments + ": " + done.text);
  }
  fs::path rows(int first, int last) {
    const auto file = scratch / ("rows" + std::to_string(first) + ".csv");
    std::ofstream out(file);
    out << "code,name,areaCode,provinceCode,cityCode\n";
    for (int i = first; i <= last; ++i)
      out << 110101000 + i << ",street,110101,11,1101\n";
    return file;
  }
  void store(int first, int last) {
    must("store " + rows(first, last).string() + " --table divisions.streets --mesh "
         + mesh.string());
  }
  /// Starts all nodes and waits until they have the same blocks.
  void start_and_catch_up() {
    must("up " + mesh.string() + " --timeout 120");
    BOOST_TEST(tally::poll_until(std::chrono::seconds(30), std::chrono::milliseconds(100),
                                 [&] { return !holds(shell("mesh"), "down"); }));
    // A node that still fetches batches also has other tables.
    BOOST_TEST(tally::poll_until(std::chrono::seconds(30), std::chrono::milliseconds(100),
                                 [&] { return !holds(shell("why"), "is fetching"); }));
  }
  /// Gives operators the role `read`.
  void restrict_operators() {
    for (const auto* each : {"hq", "coop", "platform", "service"}) {
      const auto file = mesh / each / "node.toml";
      std::stringstream text;
      text << std::ifstream(file).rdbuf();
      std::ofstream(file, std::ios::trunc) << std::regex_replace(
          text.str(), std::regex("role = \"control\""), "role = \"read\"");
      signal(each, SIGHUP);
    }
  }
  void signal(const std::string& node, int number) {
    if (const auto process = tally::node_process::find(mesh / node)) process->send(number);
  }
  /// Ends a node with SIGTERM.
  void end(const std::string& node) {
    auto process = tally::node_process::find(mesh / node);
    BOOST_REQUIRE(process.has_value());
    BOOST_REQUIRE(process->send(SIGTERM));
    BOOST_REQUIRE(process->wait_for_end(std::chrono::seconds(30)));
  }
  std::string shell(const std::string& commands, const std::string& more = "") {
    return run(std::string(TALLY_PROGRAM) + " shell hq --mesh " + mesh.string() + " " + more
               + " -c '" + commands + "'")
        .text;
  }
};

/// Replaces everything that differs from run to run.
std::string structure_of(const std::string& text) {
  static const std::pair<std::regex, const char*> replacements[] = {
      // Any store can be the first to reach the end of the disk.
      {std::regex("(ledger|batch store|vote log): storage: [a-z_]+ at"), "STORE at"},
      {std::regex("/[^ ,:]*"), "PATH"},
      {std::regex("\\b[0-9a-f]{8,64}\\b"), "DIGEST"},
      {std::regex("\\b(up|down)\\b"), "#"}, // depends on when the link was last measured
      {std::regex("[0-9][0-9,.]*( (us|ms|s|min|h|B|KiB|MiB|GiB|TiB))*"), "#"},
      {std::regex("# #"), "#"},
      {std::regex(" +"), " "},
      {std::regex(" - "), " # "}};
  auto out = text;
  for (const auto& [pattern, with] : replacements)
    out = std::regex_replace(out, pattern, with);
  return out;
}

/// Types the commands and compares the output with the recording.
std::string converse(const running_mesh& mesh, const std::vector<std::string>& commands,
                     const std::string& recording) {
  BOOST_REQUIRE(commands.size() < 5u);
  terminal screen({TALLY_PROGRAM, "shell", "hq", "--mesh", mesh.mesh.string()});
  BOOST_REQUIRE(screen.started());
  const std::string prompt = "hq> ";
  auto all = screen.read_until(prompt);
  BOOST_REQUIRE_MESSAGE(!all.empty(), "no prompt");
  for (const auto& each : commands) {
    screen.type(each + "\n");
    const auto shown = screen.read_until(prompt);
    BOOST_REQUIRE_MESSAGE(!shown.empty(), each + ": no answer");
    all += shown;
  }
  screen.type("quit\n");
  BOOST_TEST(screen.wait_for_end() == 0);
  if (const auto* directory = std::getenv("RECORD_SHELL")) {
    auto kept = all + '\n';
    for (auto at = kept.find(mesh.mesh.string()); at != kept.npos;
         at = kept.find(mesh.mesh.string()))
      kept.replace(at, mesh.mesh.string().size(), "/srv/mesh");
    std::ofstream(fs::path(directory) / recording) << kept;
    return all;
  }
  std::ifstream in(fs::path(RECORDINGS) / recording);
  std::stringstream kept;
  kept << in.rdbuf();
  BOOST_TEST(structure_of(all + "\n") == structure_of(kept.str()));
  return all;
}

/// Changes records directly in the ledger of a node that does not run. `change` returns false
/// to leave a record as it is.
void change_records(const fs::path& ledger, const char* database_name,
                    const storage::record_kind& kind,
                    const std::function<bool(bytes& content)>& change) {
  MDB_env* environment = nullptr;
  BOOST_REQUIRE(mdb_env_create(&environment) == 0);
  mdb_env_set_maxdbs(environment, 32);
  mdb_env_set_mapsize(environment, std::size_t{64} << 20);
  BOOST_REQUIRE(mdb_env_open(environment, ledger.c_str(), 0, 0600) == 0);
  MDB_txn* transaction = nullptr;
  BOOST_REQUIRE(mdb_txn_begin(environment, nullptr, 0, &transaction) == 0);
  MDB_dbi database = 0;
  BOOST_REQUIRE(mdb_dbi_open(transaction, database_name, 0, &database) == 0);
  MDB_cursor* at = nullptr;
  BOOST_REQUIRE(mdb_cursor_open(transaction, database, &at) == 0);
  MDB_val key{}, held{};
  bool changed = false;
  while (mdb_cursor_get(at, &key, &held, MDB_NEXT) == 0) {
    const bytes key_bytes(static_cast<std::uint8_t*>(key.mv_data),
                          static_cast<std::uint8_t*>(key.mv_data) + key.mv_size);
    const bytes_view whole(static_cast<const std::uint8_t*>(held.mv_data), held.mv_size);
    auto content = to_bytes(whole.subspan(storage::checksum_bytes));
    // In `blocks`, the last byte of a key selects the part, and is not in the checksum.
    const bool has_part = database_name == std::string_view("blocks");
    if ((has_part && key_bytes.back() != 2) || !change(content)) continue;
    auto record = storage::checksummed_record(
        kind, bytes_view(key_bytes).first(key_bytes.size() - has_part), content);
    MDB_val now{record.size(), record.data()};
    MDB_val where{key_bytes.size(), const_cast<std::uint8_t*>(key_bytes.data())};
    BOOST_REQUIRE(mdb_cursor_put(at, &where, &now, MDB_CURRENT) == 0);
    changed = true;
  }
  mdb_cursor_close(at);
  BOOST_REQUIRE(mdb_txn_commit(transaction) == 0);
  mdb_env_close(environment);
  BOOST_REQUIRE(changed);
}

void change_a_row(const fs::path& ledger) {
  bool done = false;
  change_records(ledger, "rows", {"ledger", "row", storage::hex_name}, [&](bytes& content) {
    const auto name = as_text(content).find("street");
    if (done || name == std::string_view::npos) return false;
    content[name] = 'S';
    return done = true;
  });
}

void change_signatures_of_blocks(const fs::path& ledger) {
  change_records(ledger, "blocks", {"ledger", "block", storage::height_name},
                 [](bytes& content) {
                   auto block = decode<storage::block_record>(content).value();
                   block.signed_by.raw[0] ^= 1;
                   content = encode(block);
                   return true;
                 });
}

} // namespace

BOOST_FIXTURE_TEST_SUITE(shell, running_mesh)

BOOST_AUTO_TEST_CASE(two_stopped_nodes_are_found) {
  signal("coop", SIGSTOP);
  signal("platform", SIGSTOP);
  const auto seen = converse(*this, {"why", "mesh"}, "stopped_peers.txt");
  BOOST_TEST(holds(seen, "does not finalize: 2 of 4 nodes take part, 3 are needed"));
  BOOST_TEST(holds(seen, "coop: its process is stopped (SIGSTOP)"));
  BOOST_TEST(holds(seen, "platform: its process is stopped (SIGSTOP)"));
}

BOOST_AUTO_TEST_CASE(a_full_disk_is_found) {
  const auto process = tally::node_process::find(mesh / "service");
  BOOST_REQUIRE(process);
  const rlimit full{16 * 1024, RLIM_INFINITY};
  BOOST_REQUIRE(::prlimit(process->pid(), RLIMIT_FSIZE, &full, nullptr) == 0);
  store(21, 40);
  BOOST_REQUIRE(process->wait_for_end(std::chrono::seconds(60)));
  const auto seen = converse(*this, {"why"}, "full_disk.txt");
  BOOST_TEST(holds(seen, "service: stopped because its disk is full or failed"));
  BOOST_TEST(holds(seen, "File too large"));
}

BOOST_AUTO_TEST_CASE(a_changed_record_is_found) {
  end("platform");
  change_a_row(mesh / "platform" / "data" / "ledger");
  start_and_catch_up();
  const auto seen =
      converse(*this, {"why", "use platform; ledger; use hq"}, "changed_record.txt");
  BOOST_TEST(holds(seen, "platform: differs from the others in table divisions.streets"));
  const auto compared = run(std::string(TALLY_PROGRAM)
                            + " compare --node hq --timeout 120 --mesh " + mesh.string());
  BOOST_TEST(compared.code == 1);
  BOOST_TEST(holds(compared.text, "platform differs in divisions.streets"), compared.text);
  // The role `read` sees the node and the table, but not the key of the row.
  restrict_operators();
  std::string hidden;
  BOOST_TEST(tally::poll_until(std::chrono::seconds(20), std::chrono::milliseconds(200),
                               [&] {
                                 hidden = shell("why");
                                 return holds(hidden, "shown to the role control only");
                               }),
             hidden);
  BOOST_TEST(holds(hidden, "platform: differs from the others in table divisions.streets"),
             hidden);
  BOOST_TEST(!holds(hidden, "1101010"), hidden);
}

BOOST_AUTO_TEST_CASE(another_signature_of_the_same_block_is_not_a_difference) {
  end("platform");
  change_signatures_of_blocks(mesh / "platform" / "data" / "ledger");
  start_and_catch_up();
  const auto compare =
      std::string(TALLY_PROGRAM) + " compare --mesh " + mesh.string() + " --timeout 1";
  const auto compared = run(compare);
  BOOST_TEST(holds(compared.text, "platform has another signature of block"), compared.text);
  BOOST_TEST(!holds(compared.text, "differs in"), compared.text);

  restrict_operators();
  std::string why;
  BOOST_TEST(tally::poll_until(std::chrono::seconds(20), std::chrono::milliseconds(200),
                               [&] {
                                 why = shell("why");
                                 return holds(why, "different signatures of the last block");
                               }),
             why);
  BOOST_TEST(!holds(why, "differs from the others"), why);

  store(21, 40); // in a new block
  BOOST_TEST(run(compare).code == 0);
}

BOOST_AUTO_TEST_CASE(a_loaded_mesh_is_not_reported_as_different) {
  std::atomic<bool> stop = false;
  std::thread load([&] {
    for (int first = 1000; !stop; first += 500) {
      const auto file = rows(first, first + 499);
      (void)run(std::string(TALLY_PROGRAM) + " store " + file.string()
                + " --table divisions.streets --mesh " + mesh.string());
    }
  });
  for (int i = 0; i < 5; ++i) {
    const auto output = shell("why");
    BOOST_TEST(holds(output, "4 of 4 nodes take part"), output);
    BOOST_TEST(!holds(output, "differs"), output);
  }
  stop = true;
  load.join();
}

BOOST_AUTO_TEST_CASE(operators_with_the_role_read_cannot_change_anything) {
  const auto key = scratch / "reader.key";
  const auto outcome = run(std::string(TALLY_PROGRAM) + " node operator-key " + key.string()
                           + " --name reader --role read");
  BOOST_REQUIRE(outcome.code == 0);
  end("hq");
  std::ofstream(mesh / "hq" / "node.toml", std::ios::app)
      << outcome.text.substr(outcome.text.find("[[operator]]"));
  must("up " + mesh.string() + " --timeout 120");
  const auto as_reader = "--key " + key.string();
  BOOST_TEST(holds(shell("tree", as_reader), "consensus"));
  for (const auto* each :
       {"kill mempool", "restart mempool", "pause mempool", "log debug", "fault cut coop"})
    BOOST_TEST(holds(shell(each, as_reader), "may only read"), each);
  BOOST_TEST(
      holds(run("grep 'needs the role control' " + (mesh / "hq/tallyd.log").string()).text,
            "operator reader"));
  // Refused commands cannot fill the log.
  std::string flood;
  for (int i = 0; i < 100; ++i)
    flood += "kill mempool; ";
  shell(flood, as_reader);
  const auto lines =
      run("grep -c 'needs the role control' " + (mesh / "hq/tallyd.log").string()).text;
  BOOST_TEST(std::stoi(lines) <= 5);
  // A node that does not have the key in its config.
  BOOST_TEST(holds(shell("use coop; tree", as_reader), "refused us"));
}

BOOST_AUTO_TEST_CASE(a_killed_actor_restarts_and_the_log_names_the_operator) {
  BOOST_TEST(holds(shell("kill mempool"), "is being restarted with all core actors"));
  std::string tree;
  BOOST_TEST(tally::poll_until(std::chrono::seconds(30), std::chrono::milliseconds(200), [&] {
    tree = shell("state consensus; tree");
    return holds(tree, "killed");
  }));
  BOOST_TEST(holds(run("grep 'kill mempool' " + (mesh / "hq/tallyd.log").string()).text,
                   "operator operator from 127.0.0.1"));
  store(41, 60); // the mesh still works
}

BOOST_AUTO_TEST_CASE(commands_can_be_an_argument_or_a_script_and_answers_json) {
  const auto at_hq = std::string(TALLY_PROGRAM) + " shell hq --mesh " + mesh.string();
  const auto script = run("printf '# what is it\\nledger\\nfrobnicate\\ntree\\n' | " + at_hq);
  BOOST_TEST(script.code == 2);
  BOOST_TEST(holds(script.text, "divisions.streets"));
  BOOST_TEST(holds(script.text, "unknown command frobnicate"));
  BOOST_TEST(!holds(script.text, "peer_links")); // it stops at the first error

  const auto as_json =
      boost::json::parse(run(at_hq + " -o json -c consensus").text).as_object();
  BOOST_TEST(as_json.at("hq").as_object().at("quorum").to_number<int>() == 3);
  const auto all =
      boost::json::parse(run(std::string(TALLY_PROGRAM) + " shell --all -o json --mesh "
                             + mesh.string() + " -c ledger")
                             .text);
  BOOST_TEST(all.as_object().size() == 4u);

  const auto file = (scratch / "report.json").string();
  BOOST_TEST(holds(shell("dump " + file), "contains no keys, tokens or rows"));
  std::stringstream report;
  report << std::ifstream(file).rdbuf();
  const auto dumped = boost::json::parse(report.str()).as_object();
  for (const auto* each : {"hq", "coop", "platform", "service"})
    BOOST_TEST(dumped.at(each).as_object().contains("actor consensus"));

  // A trace also shows the messages to other nodes.
  const auto sent = shell("trace consensus --limit 40 --timeout 5s");
  BOOST_TEST(holds(sent, "status"));
  for (const auto* each : {"coop", "platform", "service"})
    BOOST_TEST(holds(sent, each), each);
  const auto traced = shell("trace peer_links --limit 5 --timeout 5s");
  BOOST_TEST(holds(traced, "\n5 messages\n"), traced);
  const auto watched = shell("watch ledger.height --timeout 100ms");
  BOOST_TEST(std::regex_search(watched, std::regex("\\d\\d:\\d\\d:\\d\\d\\.\\d+ \\d+\n")),
             watched);
}

BOOST_AUTO_TEST_CASE(a_lost_node_is_reported_and_connected_again) {
  terminal screen({TALLY_PROGRAM, "shell", "hq", "--mesh", mesh.string()});
  BOOST_REQUIRE(!screen.read_until("hq> ").empty());
  end("hq");
  std::string shown;
  BOOST_TEST(tally::poll_until(std::chrono::seconds(20), std::chrono::milliseconds(100), [&] {
    screen.type("\n");
    shown += screen.read_until("> ");
    return holds(shown, "hq (lost)> ");
  }));
  BOOST_TEST(holds(shown, "* hq is lost: "), shown);
  must("up " + mesh.string() + " --timeout 120");
  BOOST_TEST(tally::poll_until(std::chrono::seconds(30), std::chrono::milliseconds(100), [&] {
    screen.type("\n");
    shown = screen.read_until("> ");
    return holds(shown, "hq> ");
  }));
  BOOST_TEST(holds(shown, "* hq is back"), shown);
  screen.type("quit\n");
  BOOST_TEST(screen.wait_for_end() == 0);
}

BOOST_AUTO_TEST_CASE(removing_a_key_from_the_config_ends_its_connection_at_reload) {
  const operator_of_hq connected(mesh);
  auto& client = *connected.client;
  BOOST_REQUIRE(client.is_up(0));
  const auto config = mesh / "hq" / "node.toml";
  std::stringstream text;
  text << std::ifstream(config).rdbuf();
  std::ofstream(config, std::ios::trunc)
      << text.str().substr(0, text.str().find("[[operator]]"));
  signal("hq", SIGHUP);
  BOOST_TEST(tally::poll_until(std::chrono::seconds(20), std::chrono::milliseconds(50),
                               [&] { return !client.is_up(0); }));
  BOOST_TEST(!tally::poll_until(std::chrono::seconds(2), std::chrono::milliseconds(50),
                                [&] { return client.is_up(0); }));
  std::ofstream(config, std::ios::trunc) << text.str();
  signal("hq", SIGHUP);
  BOOST_TEST(tally::poll_until(std::chrono::seconds(20), std::chrono::milliseconds(50),
                               [&] { return client.is_up(0); }));
}

BOOST_AUTO_TEST_CASE(at_the_connection_limit_the_error_says_what_to_do) {
  std::vector<std::unique_ptr<operator_of_hq>> inside;
  for (int i = 0; i < 4; ++i)
    inside.push_back(std::make_unique<operator_of_hq>(mesh));
  for (const auto& each : inside)
    BOOST_REQUIRE(each->client->is_up(0));
  const auto output = shell("tree");
  BOOST_TEST(holds(output, "has 4 connections, which is the maximum"), output);
  BOOST_TEST(holds(output, "close one of its shells"), output);
  inside.clear();
  BOOST_TEST(tally::poll_until(std::chrono::seconds(20), std::chrono::milliseconds(100),
                               [&] { return holds(shell("tree"), "consensus"); }));
}

BOOST_AUTO_TEST_CASE(the_most_requests_allowed_use_a_tenth_of_a_core) {
  using introspection::topic;
  const operator_of_hq connected(mesh);
  auto& client = *connected.client;
  const auto of_introspector = to_map(introspection::actor_arguments{"introspector"});
  const auto of_unknown = to_map(introspection::operation_arguments{std::string(32, '7')});
  const auto busy_us = [&] {
    const auto answer = client.ask(0, topic::actor, of_introspector, std::chrono::seconds(20));
    BOOST_REQUIRE_MESSAGE(answer.has_value(),
                          (answer ? std::string() : answer.error().context));
    return introspection::from_map<introspection::actor_report>(*answer).busy_us;
  };
  const auto before_us = busy_us();
  const auto began = std::chrono::steady_clock::now();
  std::size_t answered = 0;
  std::deque<std::uint32_t> open;
  // Just below the rate limit, without waiting for answers.
  constexpr auto every = std::chrono::milliseconds(25);
  for (auto next = began; next - began < std::chrono::seconds(3); next += every) {
    std::this_thread::sleep_until(next);
    for (const auto about : {topic::tree, topic::ledger, topic::operation, topic::consensus})
      open.push_back(
          client.begin(0, about, about == topic::operation ? of_unknown : value_map{}));
  }
  for (const auto each : open) {
    const auto got = client.next(each, std::chrono::seconds(20));
    BOOST_REQUIRE(got.has_value());
    answered += got->failure.empty();
  }
  const auto spent_us = busy_us() - before_us;
  const auto took = std::chrono::steady_clock::now() - began;
  const auto took_us = std::chrono::duration_cast<std::chrono::microseconds>(took).count();
  BOOST_TEST_MESSAGE(answered << " answers took " << spent_us << " us of " << took_us);
  BOOST_TEST(answered > 100u);
  BOOST_TEST(spent_us < took_us / 10 + 400'000); // plus the first burst and refused requests
}

BOOST_AUTO_TEST_SUITE_END()
