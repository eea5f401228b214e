// A client uses two nodes, which are killed at random. It sends an operation again to the other
// node if one does not answer. Each operation must be executed exactly once.
//
//   FAIL_OVER_KILLS=100 FAIL_OVER_COUNTS=20000 build/release/bin/end_to_end_fail_over
#include "tests/end_to_end/made_mesh.hpp"

#include "tools/client/request_signer.hpp"
#include "tools/common/mesh.hpp"
#include "tools/common/processes.hpp"

#include <atomic>
#include <csignal>
#include <cstdio>
#include <fstream>
#include <numeric>
#include <random>
#include <thread>

using namespace tallymesh;
using namespace std::chrono_literals;
namespace tally = tallymesh::tally;

namespace {

constexpr auto counter = R"lua(return { contract = "counter", version = 1,
  tables = { counts = { key = {"name"}, fields = { name = text{max=8}, count = int64 }, read = {"anyone"} } },
  actions = { add = { may = {"anyone"}, params = { name = text{max=8} }, run = function(ctx, p)
    local held = ctx.get("counts", p.name)
    ctx.store("counts", { name = p.name, count = (held and held.count or 0) + 1 })
  end } } })lua";

std::size_t setting(const char* name, std::size_t otherwise) {
  const auto* text = std::getenv(name);
  return text == nullptr ? otherwise : std::stoul(text);
}

/// The output of `tally`, which must succeed.
std::string tally_says(const made_mesh& files, const std::string& arguments) {
  const auto file = files.directory / "output";
  const auto command = std::string(TALLY_PROGRAM) + " " + arguments + " --mesh "
                       + (files.directory / "mesh").string() + " > " + file.string();
  BOOST_REQUIRE_MESSAGE(std::system(command.c_str()) == 0, command);
  std::ifstream in(file);
  return {std::istreambuf_iterator<char>(in), {}};
}

std::string counter_file() {
  const auto file = std::filesystem::temp_directory_path()
                    / ("counter." + std::to_string(::getpid()) + ".lua");
  std::ofstream(file) << counter;
  return file;
}

/// The two gateways that li-na@hq may use.
std::vector<client::http_target> gateways_of_li_na(const made_mesh& files) {
  tally::gateway_options where;
  where.mesh = files.directory / "mesh";
  where.account = "li-na@hq";
  where.key_file = files.directory / "li-na.key";
  std::vector<client::http_target> gateways;
  for (const auto* node : {"hq", "coop"}) {
    where.node = node;
    where.token = tally_says(files, "account token li-na@hq --node " + std::string(node));
    where.token.pop_back(); // the end of the line
    gateways.push_back(tally::find_gateway(where).value().target);
  }
  return gateways;
}

/// Kills one of the two nodes, or both, and starts them again.
void kill_one(const std::filesystem::path& mesh, std::mt19937& random) {
  const auto which = random() % 3;
  for (std::size_t i = 0; i < 2; ++i) {
    if (which != i && which != 2) continue;
    const auto directory = mesh / (i == 0 ? "hq" : "coop");
    const auto running = tally::node_process::find(directory);
    BOOST_REQUIRE(running);
    running->send(SIGKILL);
    BOOST_REQUIRE(running->wait_for_end(10s));
  }
}

} // namespace

BOOST_AUTO_TEST_CASE(operations_count_once_while_a_client_changes_between_two_nodes) {
  const auto kills = setting("FAIL_OVER_KILLS", 10);
  const auto counts = setting("FAIL_OVER_COUNTS", 2000);
  constexpr std::size_t at_once = 25;
  const auto contract = counter_file();
  const made_mesh files(four_names, contract);
  std::filesystem::remove(contract);
  const auto mesh = files.directory / "mesh";
  const auto key = (files.directory / "li-na.key").string();
  // The nodes stop when this pipe closes, so also if the test fails or aborts.
  const auto stop = "cat; " + std::string(TALLY_PROGRAM) + " down --timeout 10 --force --mesh "
                    + mesh.string() + " > /dev/null";
  const std::unique_ptr<FILE, int (*)(FILE*)> stopper(::popen(stop.c_str(), "we"), &::pclose);
  BOOST_REQUIRE(stopper != nullptr);
  tally_says(files, "up --timeout 60");
  BOOST_REQUIRE(
      std::system((std::string(TALLY_PROGRAM) + " account key " + key + " > /dev/null").c_str())
      == 0);
  tally_says(files, "account add li-na --scope write --key " + key + ".pub");
  tally_says(files, "account admit li-na@hq --node coop");
  BOOST_REQUIRE(tally::poll_until(std::chrono::seconds(30), std::chrono::milliseconds(20), [&] {
    return tally_says(files, "list mesh.accounts --node coop --where party=hq").find("coop")
           != std::string::npos;
  }));
  const auto gateways = gateways_of_li_na(files);
  std::atomic<std::size_t> begun{0}, counted{0}, changes{0};
  std::vector<std::jthread> counting;
  for (std::size_t i = 0; i < at_once; ++i)
    counting.emplace_back([&] {
      client::connection li_na(gateways, {.retry_for = 120s});
      while (begun++ < counts) {
        const auto before = li_na.target().node;
        counted += li_na.submit({"counter", "add", {{"name", "all"}}}).value().ok;
        changes += li_na.target().node != before;
      }
    });
  std::vector<std::int64_t> followed;
  std::jthread following([&] {
    const auto note = [&](const client::event& change) {
      if (change.kind == "change")
        followed.push_back(text::number_at(change.data.json.at("after"), "count"));
      return followed.size() < counts;
    };
    client::connection(gateways, {.retry_for = 120s})
        .follow({.table = "counter.counts", .after = "0-0"}, note)
        .value();
  });
  std::mt19937 random(7);
  for (std::size_t i = 0; i < kills; ++i) {
    const auto before = counted.load();
    kill_one(mesh, random);
    tally_says(files, "up --timeout 60");
    // Each kill hits a client that is at work.
    BOOST_REQUIRE(
        tally::poll_until(60s, 5ms, [&] { return counted >= counts || counted != before; }));
  }
  counting.clear();
  BOOST_TEST_REQUIRE(counted == counts);
  following.join();
  std::vector<std::int64_t> each_once(counts);
  std::iota(each_once.begin(), each_once.end(), 1);
  BOOST_TEST(followed == each_once);
  const auto row = tally_says(files, "get counter.counts all -o json");
  const auto held = tally::parse_json(row);
  BOOST_REQUIRE(held);
  const auto* values = tally::member(*held, "row");
  BOOST_REQUIRE(values != nullptr);
  BOOST_TEST(tally::number_at(*values, "count") == static_cast<std::int64_t>(counted.load()));
  BOOST_TEST_MESSAGE(counted << " operations, " << kills << " kills, " << changes
                             << " changes between the nodes");
  BOOST_TEST(changes > 0u);
}

// The client in C++ of the script client_kills, which describes it. It is here to save a
// program.
BOOST_AUTO_TEST_CASE(worker, *boost::unit_test::disabled()) {
  const auto& suite = boost::unit_test::framework::master_test_suite();
  const std::vector<std::string> arguments(suite.argv + 1, suite.argv + suite.argc);
  std::vector<client::http_target> gateways;
  for (const auto& each : std::span(arguments).subspan(2)) {
    gateways.push_back(client::http_target::from_url(each.substr(0, each.find('='))).value());
    gateways.back().token = each.substr(each.find('=') + 1);
  }
  gateways.front().signer =
      std::make_shared<client::request_signer>(signing_key::load(arguments[0]).value());
  const auto say = [](const char* what, std::int64_t number) {
    std::printf("%s %s\n", what, std::to_string(number).c_str());
    std::fflush(stdout);
  };
  std::atomic<std::int64_t> written{0};
  std::atomic<std::uint64_t> height{0};
  std::atomic<bool> done{false};
  const std::jthread listing([&] {
    client::connection mesh(gateways, {.retry_for = 120s});
    while (!done) {
      const auto at_least = written.load();
      mesh.read_after(height);
      std::int64_t listed = 0;
      const auto check = [&](const client::row& row) {
        TALLYMESH_INVARIANT(row.text("number") == std::to_string(++listed));
        std::this_thread::sleep_for(2ms); // limits the load
        return true;
      };
      // This library reports a list that has moved to another node, instead of continuing it.
      const auto node = mesh.target().url();
      const auto ended = mesh.each_row("shop.entries", {{"client", "cpp"}}, check, 2);
      TALLYMESH_INVARIANT(ended ? listed >= at_least : mesh.target().url() != node);
      if (ended) say("listed", listed);
    }
  });
  const std::jthread following([&] {
    const auto note = [&](const client::event& change) {
      if (change.kind != "change") return true;
      const auto& row = change.data.json.at("after");
      if (row.at("client") != "cpp") return true;
      say("event", text::number_at(row, "count"));
      return !row.at("done").as_bool();
    };
    client::connection(gateways, {.retry_for = 120s})
        .follow({.table = "shop.counts", .after = "0-0"}, note)
        .value();
  });
  for (client::connection mesh(gateways, {.retry_for = 120s}); !done;) {
    const bool is_last = std::filesystem::exists(arguments[1]);
    const auto receipt =
        mesh.submit({"shop", "count", {{"client", "cpp"}, {"done", is_last}}}).value();
    height = receipt.height;
    ++written;
    done = is_last;
    const auto row = mesh.find_row("shop.counts", {"cpp"}).value();
    TALLYMESH_INVARIANT(receipt.ok && row && row->text("count") == std::to_string(written));
    say("wrote", written);
  }
}
