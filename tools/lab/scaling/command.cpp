// `tally simulate scaling`: throughput and latency by number of nodes, and what bounds them.
#include "tools/common/mesh.hpp"
#include "tools/lab/chart.hpp"
#include "tools/lab/commands.hpp"
#include "tools/lab/scaling/model.hpp"

#include <algorithm>
#include <cmath>
#include <iostream>

namespace tallymesh::tally::scaling {

namespace {

struct options : costs {
  std::uint64_t max_nodes = 100, rounds = 2;
  std::uint64_t seconds = 5, delay_ms = network_case::default_delay_ms;
  std::string workload, cases, svg;
};

using series = std::map<std::uint16_t, outcome>; ///< by number of nodes

std::string bound_of(const outcome& x) {
  const auto& [name, share] =
      *std::ranges::max_element(x.busy, {}, [](const auto& each) { return each.second; });
  if (share > 0.6) return name;
  return x.unsealed > 0.5 ? "lane window" : "round trips";
}

void print(const load& offered, const series& results) {
  std::vector<column> columns{{"nodes", true},  {"operations/s", true}, {"p50 ms", true},
                              {"p99 ms", true}, {"messages/op", true},  {"real µs/event", true},
                              {"bound by"}};
  for (const auto& [name, share] : results.begin()->second.busy)
    columns.push_back({name, true});
  std::vector<std::vector<cell>> lines;
  for (const auto& [nodes, measured] : results) {
    lines.push_back({grouped(nodes), rounded(measured.operations_per_s),
                     rounded(measured.p50_ms), rounded(measured.p99_ms),
                     rounded(measured.messages_per_operation), rounded(measured.real_event_us),
                     bound_of(measured)});
    for (const auto& [name, share] : measured.busy)
      lines.back().push_back(grouped(std::lround(100 * share)) + " %");
  }
  std::cout << offered.name << ": " << offered.clients << " in flight, "
            << grouped(offered.request_rows) << " per request\n";
  print_table(std::cout, columns, lines);
  std::cout << std::endl;
}

json::value as_json(const load& offered, std::uint16_t nodes, const outcome& x) {
  return {{"workload", offered.name},
          {"nodes", nodes},
          {"operations_per_s", x.operations_per_s},
          {"p50_ms", x.p50_ms},
          {"p99_ms", x.p99_ms},
          {"messages_per_operation", x.messages_per_operation},
          {"real_event_us", x.real_event_us},
          {"bound_by", bound_of(x)},
          {"busy", json::value_from(x.busy)}};
}

void add_line(chart& to, const load& offered, const series& results, double outcome::*figure) {
  chart::line line{offered.name + (", " + grouped(offered.clients)) + " in flight",
                   to.lines.size()};
  for (const auto& [nodes, x] : results) {
    line.points.emplace_back(nodes, x.*figure);
    line.notes.push_back(figure == &outcome::p50_ms ? rounded(x.p50_ms) : bound_of(x));
  }
  to.lines.push_back(line);
}

/// Prints each line as soon as its case has ended; with JSON output, on stderr.
exit_code run_network(const options& parameters, const invocation& args) {
  auto cases = network_cases(parameters.cases);
  const auto imports = std::erase_if(
      cases, [](const network_case& each) { return each.load == network_load::import_rows; });
  if (imports > 0 && !parameters.cases.empty())
    throw std::runtime_error("the model has no gateway; use tally bench network for imports");
  std::vector<std::uint16_t> sizes{4, 7, 31};
  std::erase_if(sizes, [&](std::uint16_t size) { return size > parameters.max_nodes; });
  network_table table(args.json() ? std::cerr : std::cout);
  json::array list;
  for (const auto nodes : sizes)
    for (const auto& tested : cases) {
      auto measured =
          simulate(nodes, parameters, tested, parameters.delay_ms, parameters.seconds);
      table.add(tested, nodes, "model", measured);
      json::object entry{{"workload", tested.name}, {"nodes", nodes}};
      for (const auto& [name, value] : measured)
        entry[name] = value;
      list.push_back(std::move(entry));
    }
  if (args.json()) print_json(list);
  return exit_code::ok;
}

exit_code run(const options& parameters, const invocation& args) {
  if (parameters.workload == "network") return run_network(parameters, args);
  if (!parameters.workload.empty())
    throw std::runtime_error("unknown workload " + parameters.workload
                             + "; expected network or none");
  std::vector<double> sizes{4, 7, 16, 31, 64, 100};
  std::erase_if(sizes, [&](double x) { return x > parameters.max_nodes; });
  chart throughput{
      "Throughput and what bounds it (simulated)", "nodes", "operations/s", {}, sizes};
  chart latency{"Latency (simulated)", "nodes", "median of requests, ms", {}, sizes};
  json::array list;
  for (const auto& offered : {load{"bulk", 64, 2000, 64 * parameters.rounds},
                              load{"single", 128, 1, 128 * parameters.rounds},
                              load{"one", 1, 1, 8 * parameters.rounds}}) {
    series results;
    progress bar(offered.name, sizes.size());
    for (const std::uint16_t nodes : sizes) {
      results[nodes] = simulate(nodes, parameters, offered);
      list.push_back(as_json(offered, nodes, results[nodes]));
      bar.update(results.size());
    }
    bar.finish();
    if (!args.json()) print(offered, results);
    if (offered.clients > 1) add_line(throughput, offered, results, &outcome::operations_per_s);
    add_line(latency, offered, results, &outcome::p50_ms);
  }
  if (args.json()) print_json(list);
  if (!parameters.svg.empty()) write_svg(parameters.svg, {throughput, latency});
  return exit_code::ok;
}

} // namespace

} // namespace tallymesh::tally::scaling

void tallymesh::tally::add_scaling(command& program) {
  const auto parameters = std::make_shared<scaling::options>();
  auto& added =
      program.subcommand("simulate")
          .add("scaling",
               "Simulate throughput and latency by number of nodes.\nPlaces 4 to 100 nodes in "
               "the "
               "provincial capitals of China. Percentages show how busy a resource is.",
               {"tally simulate scaling --svg scaling.svg",
                "tally simulate scaling --max-nodes 31 --uplink-mbit 100",
                "tally simulate scaling network --max-nodes 7"});
  added.optional_argument("WORKLOAD", parameters->workload,
                          "network: the cases of `tally bench network`, for 4, 7 and 31 nodes");
  added.option("--max-nodes", parameters->max_nodes, "Leave out larger meshes", 4, 100);
  added.option("--rounds", parameters->rounds, "Requests of each client", 1, 30);
  added.option("--operation-us", parameters->operation_us,
               "CPU time of an operation at each node", 0, 500);
  added.option("--sign-us", parameters->sign_us, "CPU time to sign", 0, 10'000);
  added.option("--verify-us", parameters->verify_us, "CPU time to verify a signature", 0,
               10'000);
  added.option("--message-us", parameters->message_us, "CPU time to send or receive a message",
               0, 1000);
  added.option("--event-us", parameters->event_us,
               "CPU time of an event in consensus or mempool", 1, 1000);
  added.option("--sync-us", parameters->sync_us, "Duration of a sync", 0, 100'000);
  added.option("--uplink-mbit", parameters->uplink_mbit, "Outgoing Mbit/s of each node", 10,
               1'000'000);
  added.option("--km-ns", parameters->km_ns, "Delay for each kilometre of distance", 0,
               100'000);
  added.option("--hop-us", parameters->hop_us, "Delay within a city", 0, 100'000);
  added.option("--cases", parameters->cases, "With network: list of cases (default: all)");
  added.option("--delay-ms", parameters->delay_ms,
               "With network: one-way delay between all nodes", 1, 300);
  added.option("--seconds", parameters->seconds, "With network: virtual duration of a case", 1,
               120);
  added.option("--svg", parameters->svg, "Draw the results into this file");
  added.on_run(
      [parameters](const invocation& args) { return scaling::run(*parameters, args); });
}
