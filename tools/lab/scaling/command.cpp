// `tally simulate scaling`: throughput and latency by number of nodes, and what bounds them.
#include "tools/common/mesh.hpp"
#include "tools/lab/chart.hpp"
#include "tools/lab/commands.hpp"
#include "tools/lab/scaling/orders.hpp"

#include <algorithm>
#include <cmath>
#include <iostream>
#include <sstream>

namespace tallymesh::tally::scaling {

namespace {

struct options : costs {
  std::uint64_t max_nodes = 100, rounds = 2;
  std::uint64_t seconds = 5, delay_ms = network_case::default_delay_ms;
  std::uint64_t voters = 41, observers = 200;
  std::string workload, cases, svg, rates = "12,58,81,290,400";

  mesh_size size() const {
    return {static_cast<std::uint16_t>(voters), static_cast<std::uint16_t>(observers)};
  }
};

using series = std::map<std::uint16_t, outcome>; ///< by number of nodes

const auto& busiest(const outcome& measured) {
  return *std::ranges::max_element(measured.busy, {},
                                   [](const auto& each) { return each.second; });
}

std::string percent(double share) { return grouped(std::lround(100 * share)) + " %"; }

/// What limits the throughput: a resource that is busy most of the time, or else waiting.
/// Requests wait either for room in their lane, before they are in a batch, or for the round
/// trips of consensus afterwards.
std::string bound_of(const outcome& measured) {
  const auto& [name, share] = busiest(measured);

  if (share > 0.6) return name;
  return measured.unsealed > 0.5 ? "lane window" : "round trips";
}

void print(const load& offered, const series& results) {
  std::vector<column> columns{{"nodes", /*right=*/true},
                              {"operations/s", /*right=*/true},
                              {"p50 ms", /*right=*/true},
                              {"p99 ms", /*right=*/true},
                              {"messages/op", /*right=*/true},
                              {"real µs/event", /*right=*/true},
                              {"bound by"}};
  for (const auto& [name, share] : results.begin()->second.busy)
    columns.push_back({name, /*right=*/true});
  std::vector<std::vector<cell>> lines;
  for (const auto& [nodes, measured] : results) {
    lines.push_back({grouped(nodes), rounded(measured.operations_per_s),
                     rounded(measured.p50_ms), rounded(measured.p99_ms),
                     rounded(measured.messages_per_operation), rounded(measured.real_event_us),
                     bound_of(measured)});
    for (const auto& [name, share] : measured.busy)
      lines.back().push_back(percent(share));
  }
  std::cout << offered.name << ": " << offered.clients << " in flight, "
            << grouped(offered.request_rows) << " per request\n";
  print_table(std::cout, columns, lines);
  std::cout << std::endl;
}

json::value as_json(const load& offered, std::uint16_t nodes, const outcome& measured) {
  return {{"workload", offered.name},
          {"nodes", nodes},
          {"operations_per_s", measured.operations_per_s},
          {"p50_ms", measured.p50_ms},
          {"p99_ms", measured.p99_ms},
          {"messages_per_operation", measured.messages_per_operation},
          {"real_event_us", measured.real_event_us},
          {"bound_by", bound_of(measured)},
          {"busy", json::value_from(measured.busy)}};
}

void add_line(chart& to, const load& offered, const series& results, double outcome::*figure) {
  chart::line line{offered.name + (", " + grouped(offered.clients)) + " in flight",
                   to.lines.size()};
  for (const auto& [nodes, measured] : results) {
    line.points.emplace_back(nodes, measured.*figure);
    line.notes.push_back(figure == &outcome::p50_ms ? rounded(measured.p50_ms)
                                                    : bound_of(measured));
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

std::vector<double> rates_in(const std::string& list) {
  std::vector<double> rates;
  std::istringstream items(list);
  for (std::string item; std::getline(items, item, ',');) {
    char* end = nullptr;
    const auto rate = rates.emplace_back(std::strtod(item.c_str(), &end));
    // The range is negated as a whole, so that it also refuses "nan".
    if (*end != '\0' || !(rate >= 0.1 && rate <= 10'000))
      throw std::runtime_error(
          "--rate " + item + ": expected orders a second from 0.1 to 10000, such as 10,100");
  }
  return rates;
}

exit_code run_orders(const options& parameters, const invocation& args) {
  constexpr double day_s = 86'400, min_steps = 100, max_seconds = 100;
  const auto rates = rates_in(parameters.rates);
  std::vector<std::vector<cell>> lines;
  json::array list;
  progress bar("orders", rates.size());
  for (const auto rate : rates) {
    const auto steps_per_s = rate * order_flow::steps_per_order;
    // At a low rate, the run gets longer, so that it has enough steps for percentiles.
    const auto seconds =
        std::max<double>(parameters.seconds, std::min(min_steps / steps_per_s, max_seconds));
    const auto measured = simulate_orders(parameters.size(), parameters, steps_per_s, seconds);
    const auto mbit = [&](double step_bytes) {
      return step_bytes * measured.operations_per_s * 8 / 1e6;
    };
    const auto reached = measured.operations_per_s / order_flow::steps_per_order;
    const auto disk_gb = measured.disk_bytes * measured.operations_per_s * day_s / 1e9;
    // An overloaded mesh gets no latencies in the table, because they would only grow with the
    // length of the run.
    const bool is_overloaded = reached < 0.95 * rate;
    const auto delay = [&](double ms) { return is_overloaded ? "overload" : rounded(ms); };
    lines.push_back({rounded(rate), rounded(reached), delay(measured.p50_ms),
                     delay(measured.p99_ms), rounded(measured.blocks),
                     rounded(mbit(measured.upload_bytes)),
                     rounded(mbit(measured.observer_download_bytes)), rounded(disk_gb),
                     busiest(measured).first + ", " + percent(busiest(measured).second)});
    auto entry = as_json({"orders"}, parameters.voters, measured).as_object();
    entry.insert({{"offered_orders_per_s", rate},
                  {"orders_per_s", reached},
                  {"blocks", measured.blocks},
                  {"disk_bytes", measured.disk_bytes},
                  {"disk_gb_per_day", disk_gb},
                  {"upload_mbit", mbit(measured.upload_bytes)},
                  {"download_mbit", mbit(measured.download_bytes)},
                  {"observer_download_mbit", mbit(measured.observer_download_bytes)}});
    if (is_overloaded) entry["p50_ms"] = entry["p99_ms"] = nullptr;
    list.push_back(std::move(entry));
    bar.update(list.size());
  }
  bar.finish();
  if (args.json()) {
    print_json(list);
    return exit_code::ok;
  }
  std::cout << parameters.voters << " voters and " << parameters.observers
            << " observers. Times and blocks are for a step; an order has five.\n";
  print_table(std::cout,
              {{"orders/s", /*right=*/true},
               {"reached", /*right=*/true},
               {"p50 ms", /*right=*/true},
               {"p99 ms", /*right=*/true},
               {"blocks", /*right=*/true},
               {"voter Mbit/s", /*right=*/true},
               {"observer Mbit/s", /*right=*/true},
               {"GB/day", /*right=*/true},
               {"busiest"}},
              lines);
  return exit_code::ok;
}

/// As `tally bench upload`, but with an operation for each row.
exit_code run_upload(const options& parameters, const invocation& args) {
  const load offered{.name = "upload",
                     .clients = 16,
                     .request_rows = 1000,
                     .requests = 32 * parameters.rounds,
                     .only_first_node = true};
  const auto size = parameters.size();
  const auto alone = simulate({size.voters}, parameters, offered);
  const auto followed = simulate(size, parameters, offered);
  std::vector<std::vector<cell>> lines;
  json::array list;
  for (const auto& [observers, measured] : {std::pair{0, alone}, {size.observers, followed}}) {
    const auto ratio = measured.upload_bytes / alone.upload_bytes;
    lines.push_back({grouped(observers), rounded(measured.operations_per_s),
                     rounded(measured.upload_bytes), rounded(ratio), bound_of(measured)});
    auto entry = as_json(offered, size.voters, measured).as_object();
    entry.insert({{"observers", observers},
                  {"upload_bytes", measured.upload_bytes},
                  {"upload_ratio", ratio}});
    list.push_back(std::move(entry));
  }
  if (args.json())
    print_json(list);
  else
    print_table(std::cout,
                {{"observers", /*right=*/true},
                 {"rows/s", /*right=*/true},
                 {"uploaded bytes/row", /*right=*/true},
                 {"ratio", /*right=*/true},
                 {"bound by"}},
                lines);
  return exit_code::ok;
}

exit_code run(const options& parameters, const invocation& args) {
  if (parameters.workload == "orders") return run_orders(parameters, args);
  if (parameters.workload == "upload") return run_upload(parameters, args);
  if (parameters.workload == "network") return run_network(parameters, args);
  if (!parameters.workload.empty())
    throw std::runtime_error("unknown workload " + parameters.workload
                             + "; expected orders, upload, network or none");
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
      results[nodes] = simulate({nodes}, parameters, offered);
      list.push_back(as_json(offered, nodes, results[nodes]));
      bar.update(results.size());
    }
    bar.finish();
    if (!args.json()) print(offered, results);
    // The throughput of one client is only the inverse of its latency.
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
                "tally simulate scaling orders --voters 41 --observers 200 --rate 10,100",
                "tally simulate scaling upload --uplink-mbit 100",
                "tally simulate scaling network --max-nodes 7"});
  added.optional_argument("WORKLOAD", parameters->workload,
                          "orders, upload or network: as in `tally bench`; none: stored rows");
  added.option("--voters", parameters->voters, "With orders and upload: their number", 4, 128);
  added.option("--observers", parameters->observers, "With orders and upload: their number", 0,
               1024);
  added.option("--rate", parameters->rates, "With orders: list of orders a second");
  added.option("--max-nodes", parameters->max_nodes, "Leave out larger meshes", 4, 100);
  added.option("--rounds", parameters->rounds, "Requests of each client", 1, 30);
  added.option("--operation-us", parameters->operation_us,
               "CPU time of an operation at each node", 0, 500);
  added.option("--step-us", parameters->step_us,
               "CPU time to execute and store a step of an order", 1, 100'000);
  added.option("--step-gas", parameters->step_gas,
               "Gas of a step, including the charge for written bytes", 10'000, 1'000'000);
  added.option("--step-disk-bytes", parameters->step_disk_bytes,
               "Disk space of a step, without its block", 0, 1'000'000);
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
  added.option("--seconds", parameters->seconds,
               "With orders and network: virtual duration of a case", 1, 120);
  added.option("--svg", parameters->svg, "Draw the results into this file");
  added.on_run(
      [parameters](const invocation& args) { return scaling::run(*parameters, args); });
}
