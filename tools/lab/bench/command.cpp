// `tally bench`: repeats the measurements for all systems in turn, and reports their medians.
#include "tools/common/mesh.hpp"
#include "tools/lab/bench/history/history.hpp"
#include "tools/lab/bench/large/large.hpp"
#include "tools/lab/bench/workloads.hpp"
#include "tools/lab/chart.hpp"
#include "tools/lab/commands.hpp"

#include <algorithm>
#include <iomanip>
#include <iostream>
#include <set>
#include <sys/resource.h>

namespace tallymesh::tally::bench {

namespace {

struct options : settings {
  std::vector<std::string> workloads;
  std::string against, rates = "max", svg, cases;
  sync_options sync;
  bool skips_history = false;
  std::string tasks = all_large_tasks, indexed_field = "province";
  std::uint64_t runs = 1, years = 10;
};

struct system_result {
  std::string system;
  std::vector<figures> runs;
  figures median;
};

/// One workload at one rate. The first system is Tallymesh.
struct comparison {
  std::string workload, rate;
  std::vector<system_result> systems;
};

figures median_of(const std::vector<figures>& runs) {
  std::map<std::string, std::vector<double>> all;
  for (const auto& run : runs)
    for (const auto& [name, value] : run)
      all[name].push_back(value);
  figures out;
  for (auto& [name, values] : all) {
    std::ranges::sort(values);
    // With an odd number of runs, both indexes are the same.
    out[name] = (values[values.size() / 2] + values[(values.size() - 1) / 2]) / 2;
  }
  return out;
}

/// `saturated`: operations a second of each system; set by the rate `max`.
comparison compare(const options& parameters, const workload& workload, const std::string& rate,
                   std::map<std::string, double>& saturated) {
  comparison out{workload.name, rate};
  for (const auto& system : split("tallymesh," + parameters.against))
    if (supports(system, workload)) out.systems.push_back({system});
  if (workload.kind == request_kind::encrypted_store) out.systems.push_back({unencrypted_mesh});
  if (workload.kind == request_kind::upload) out.systems.push_back({unobserved_mesh});
  for (std::uint64_t run = 1; run <= parameters.runs; ++run)
    for (auto& each : out.systems) {
      // "max" gives 0, which stands for a closed loop.
      const auto per_s =
          std::atof(rate.c_str()) * (rate.ends_with('%') ? saturated.at(each.system) / 100 : 1);
      each.runs.push_back(measure(each.system, workload, parameters, per_s));
      std::cerr << workload.name << ", rate " << rate << ", run " << run << " of "
                << parameters.runs << ", " << each.system << ": "
                << rounded(each.runs.back()["operations_per_s"]) << " operations/s\n";
    }
  for (auto& system : out.systems) {
    system.median = median_of(system.runs);
    if (rate == "max") saturated[system.system] = system.median["operations_per_s"];
    auto& baseline = out.systems[0].median;
    if (&system.median == &baseline) continue;
    system.median["throughput_ratio"] =
        baseline["operations_per_s"] / system.median["operations_per_s"];
    if (workload.kind == request_kind::upload && system.median.contains("upload_bytes"))
      system.median["upload_ratio"] = baseline["upload_bytes"] / system.median["upload_bytes"];
    if (baseline.contains("p50_ms"))
      system.median["p50_ratio"] = baseline["p50_ms"] / system.median["p50_ms"];
  }
  return out;
}

comparison compare_sync(const options& parameters) {
  const bool is_debezium = parameters.against == "debezium";
  comparison out{"sync", "", {{"tallymesh"}, {is_debezium ? "debezium" : "postgres"}}};
  for (const auto& build : split(parameters.against))
    if (is_mesh(build)) out.systems.push_back({build});
  for (std::uint64_t run = 0; run < parameters.runs; ++run) {
    auto [ours, theirs] =
        is_debezium ? measure_against_debezium(parameters, parameters.sync)
                    : measure_sync(parameters, parameters.sync, /*has_baseline=*/true);
    // For comparison with the first load, `bulk` stores as many rows directly into an empty
    // table.
    settings load = parameters;
    load.operations = parameters.table_rows > 0 ? parameters.table_rows : sync_rows;
    load.table_rows = 0;
    const auto& bulk = *std::ranges::find(workloads, "bulk", &workload::name);
    if (!is_debezium)
      ours["bulk_load_s"] =
          load.operations / measure("tallymesh", bulk, load, 0)["operations_per_s"];
    out.systems[0].runs.push_back(std::move(ours));
    out.systems[1].runs.push_back(std::move(theirs));
    for (auto& build : std::span(out.systems).subspan(2)) {
      settings other = parameters;
      other.programs = fs::absolute(build.system);
      build.runs.push_back(measure_sync(other, parameters.sync, /*has_baseline=*/false).first);
    }
  }
  for (auto& each : out.systems)
    each.median = median_of(each.runs);
  return out;
}

void print(const comparison& measured) {
  constexpr std::pair<const char*, const char*> labels[] = {
      {"operations_per_s", "operations/s"},
      {"throughput_ratio", "  tallymesh / this"},
      {"p50_ms", "p50, ms"},
      {"p50_ratio", "  tallymesh / this"},
      {"p90_ms", "p90, ms"},
      {"p99_ms", "p99, ms"},
      {"p99.9_ms", "p99.9, ms"},
      {"max_gap_ms", "longest gap, ms"},
      {"steal_percent", "CPU stolen by the hypervisor, %"},
      {"peak_memory_mib", "peak memory of a process, MiB"},
      {"wire_bytes", "wire bytes/operation"},
      {"blocks", "blocks/operation"},
      {"messages", "messages to peers/operation/node"},
      {"message_bytes", "  their bytes"},
      {"upload_bytes", "bytes/operation from the first node"},
      {"upload_ratio", "  tallymesh / this"},
      {"disk_bytes", "disk bytes/operation/node"},
      {"written_bytes", "written bytes/operation/node"},
      {"syncs", "syncs/operation/node"},
      {"client_cpu_us", "client CPU µs/operation"},
      {"cpu_us", "CPU µs/operation/node"},
      {"paced_per_s", "  at changes/s"},
      {"single_per_s", "changes/s, 1 in a transaction"},
      {"grouped_per_s", "changes/s, 100 in a transaction"},
      {"scattered_inserts_per_s", "scattered inserts/s, from a backlog"},
      {"scattered_updates_per_s", "scattered updates/s, from a backlog"},
      {"scattered_deletes_per_s", "scattered deletes/s, from a backlog"},
      {"large_update_s", "one UPDATE of a fifth of the rows, s"},
      {"pgbench_per_s", "pgbench transactions/s"},
      {"pgbench_server_us", "  processor time of its server, µs"},
      {"pgbench_two_per_s", "  with two writers and triggers"},
      {"insert_us", "an insert of the application, µs"},
      {"capture_load_s", "first load to the chain, or first copy, s"},
      {"bulk_load_s", "  as many rows by `bulk`, s"},
      {"load_s", "first load of the target, or COPY, s"},
      {"load_memory_mib", "  peak memory, MiB"},
      {"whole_load_s", "from the start until all rows have arrived, s"},
      {"memory_sum_mib", "peak memory of all processes, MiB"},
      {"sync_memory_mib", "  without nodes or broker"}};
  std::vector<column> columns{
      {measured.workload + (measured.rate.empty() ? "" : ", rate " + measured.rate)}};
  std::set<std::string> figure_names;
  for (const auto& each : measured.systems) {
    columns.push_back({each.system, /*right=*/true});
    for (const auto& [name, value] : each.median)
      figure_names.insert(name);
  }
  std::vector<std::vector<cell>> lines;
  const auto add_line = [&](const std::string& name, const std::string& label) {
    lines.emplace_back(1, label);
    for (const auto& each : measured.systems)
      lines.back().push_back(each.median.contains(name) ? rounded(each.median.at(name)) : "-");
  };
  for (const auto& [name, label] : labels)
    if (figure_names.contains(name)) add_line(name, label);
  for (const auto& name : figure_names)
    if (name.starts_with("cpu_us.")) add_line(name, "  " + name.substr(name.find('.') + 1));
  print_table(std::cout, columns, lines);
  std::cout << std::endl;
}

json::object as_json(const figures& measurements) {
  json::object out;
  for (const auto& [name, value] : measurements)
    if (const auto whole = static_cast<std::int64_t>(value); whole == value)
      out[name] = whole;
    else
      out[name] = value;
  return out;
}

void add_json(json::array& out, const comparison& results) {
  for (const auto& each : results.systems) {
    json::array runs;
    for (const auto& run : each.runs)
      runs.push_back(as_json(run));
    out.push_back({{"workload", results.workload},
                   {"rate", results.rate},
                   {"system", each.system},
                   {"median", as_json(each.median)},
                   {"runs", runs}});
  }
}

/// Each system has two lines in its colour: p50, and p99 dashed. Each rate adds a point to
/// both.
void add_points(chart& to, const comparison& results) {
  if (!results.systems[0].median.contains("p50_ms")) return;
  to.lines.resize(2 * results.systems.size());
  for (std::size_t i = 0; i < to.lines.size(); ++i) {
    const auto& measured = results.systems[i / 2];
    const std::string percentile = i % 2 == 0 ? "p50" : "p99";
    auto points = std::move(to.lines[i].points);
    points.emplace_back(measured.median.at("operations_per_s"),
                        measured.median.at(percentile + "_ms"));
    std::ranges::sort(points);
    to.lines[i] = {measured.system + ", " + percentile, i / 2, i % 2 == 1, std::move(points)};
  }
}

const workload& workload_named(const std::string& name) {
  const auto found = std::ranges::find(workloads, name, &workload::name);
  if (found == workloads.end()) fail("unknown workload " + name + "; see tally bench --help");
  return *found;
}

void check_debezium_options(const options& parameters) {
  if (parameters.workloads != std::vector<std::string>{"sync"}
      || parameters.against != "debezium" || parameters.sync.uses_triggers)
    fail("--against debezium applies only by itself, and to the workload sync with the log");
  if (!fs::exists(fs::path(parameters.sync.kafka_home) / "plugins"))
    fail("--against debezium needs --kafka-home DIRECTORY; tests/end_to_end/kafka/install "
         "DIRECTORY fills it");
}

void check_options(const options& parameters) {
  for (const auto& name : parameters.workloads) {
    const bool is_mesh_only = name != "network" && name != "sync" && name != "large"
                              && workload_named(name).is_mesh_only;
    if ((name == "network" || is_mesh_only) && parameters.nodes < 4)
      fail(name + " needs four nodes");
  }
  if (parameters.delay_ms > 0
      && (!std::ranges::all_of(split(parameters.against), is_mesh)
          || std::ranges::count(parameters.workloads, "sync") > 0))
    fail("--delay-ms does not apply to postgres, etcd, lmdb and sync");
  if (std::ranges::count(split(parameters.against), "debezium") > 0)
    return check_debezium_options(parameters);
  for (const auto& system : split(parameters.against))
    if (is_mesh(system) && !fs::exists(fs::path(system) / "tallyd"))
      fail("--against " + system
           + ": expected postgres, etcd, lmdb or a directory with tallyd");
  for (const auto& rate : split(parameters.rates)) {
    char* end = nullptr;
    const bool is_positive = std::strtod(rate.c_str(), &end) > 0;
    const std::string_view unit = end;
    // A percentage refers to the rate `max`, which must be measured first.
    const bool has_valid_unit =
        unit.empty() || (unit == "%" && parameters.rates.starts_with("max"));
    if (rate != "max" && !(is_positive && has_valid_unit))
      fail("--rate " + rate + ": expected a list such as 1000,2000 or max,50%");
  }
}

void check_large_options(const options& parameters) {
  if (parameters.workloads.size() > 1 || parameters.rates != "max"
      || !std::ranges::all_of(
          split(parameters.against),
          [](const auto& name) { return is_mesh(name) || name == "postgres"; })
      || parameters.operations + parameters.clients + parameters.request_rows > 0
      || !parameters.svg.empty())
    fail("large runs alone, against postgres or other builds, and has the options --rows, "
         "--tasks, "
         "--index, --seconds, --nodes, --delay-ms, --runs and --programs");
  if (parameters.table_rows > 0 && parameters.table_rows < 100)
    fail("large needs at least 100 rows");
  if (parameters.indexed_field != "province" && parameters.indexed_field != "phone")
    fail("--index " + parameters.indexed_field + ": expected province or phone");
  for (const auto& task : split(parameters.tasks))
    if (std::ranges::count(split(all_large_tasks), task) == 0)
      fail("--tasks " + task + ": expected some of " + all_large_tasks);
}

/// Prints each line as soon as it is known; with JSON output, on stderr.
class line_table {
public:
  /// The name of a figure, and its heading.
  using label = std::pair<const char*, const char*>;

  line_table(const invocation& args, const char* title, int title_width,
             std::vector<label> labels)
      : out_(args.json() ? std::cerr : std::cout), title_width_(title_width),
        labels_(std::move(labels)) {
    print_line(title, [](const label& each) { return each.second; });
  }

  void add(const std::string& name, const figures& measured) {
    print_line(name, [&](const label& each) {
      return measured.contains(each.first) ? rounded(measured.at(each.first)) : "-";
    });
  }

  void add_heading(const std::string& text) { out_ << "== " << text << std::endl; }

private:
  void print_line(const std::string& name,
                  const std::function<std::string(const label&)>& text) {
    constexpr int figure_width = 13;
    out_ << std::left << std::setw(title_width_) << name << std::right;
    for (const auto& each : labels_)
      out_ << std::setw(figure_width) << text(each);
    out_ << std::endl;
  }

  std::ostream& out_;
  const int title_width_;
  const std::vector<label> labels_;
};

exit_code run_large(const options& parameters, const invocation& args) {
  check_large_options(parameters);
  large_settings large{
      parameters.programs, parameters.indexed_field,
      parameters.nodes,    parameters.table_rows > 0 ? parameters.table_rows : 1'000'000,
      parameters.seconds,  parameters.delay_ms};
  line_table table(args, "task", 8,
                   {{"seconds", "seconds"},
                    {"rows_per_s", "rows/s"},
                    {"in_force_s", "in force, s"},
                    {"estimated_s", "estimate, s"},
                    {"writes", "writes"},
                    {"refused", "refused"},
                    {"p99_ms", "p99, ms"},
                    {"max_ms", "longest, ms"},
                    {"disk_mib", "MiB/node"}});
  const auto systems = split("tallymesh," + parameters.against);
  std::map<std::pair<std::string, std::string>, std::vector<figures>>
      runs; // by system and task
  bool has_refused = false;
  for (std::uint64_t run = 1; run <= parameters.runs; ++run)
    for (const auto& system : systems) {
      if (systems.size() * parameters.runs > 1)
        table.add_heading("run " + std::to_string(run) + ", " + system);
      large.programs = system == systems.front() ? parameters.programs : system;
      const auto report = [&](const std::string& task, const figures& measured) {
        table.add(task, measured);
        has_refused |= measured.contains("refused") && measured.at("refused") > 0;
        runs[{system, task}].push_back(measured);
      };
      if (is_mesh(system))
        measure_large(large, split(parameters.tasks), report);
      else
        measure_large_postgres(large, split(parameters.tasks), report);
    }
  json::array results;
  for (const auto& system : systems) {
    if (parameters.runs > 1) table.add_heading("medians, " + system);
    for (const auto& task : split(std::string("load,") + all_large_tasks)) {
      if (!runs.contains({system, task})) continue;
      const auto median = median_of(runs.at({system, task}));
      if (parameters.runs > 1) table.add(task, median);
      auto entry = as_json(median);
      entry["system"] = system;
      entry["task"] = task;
      entry["rows"] = large.rows;
      results.push_back(std::move(entry));
    }
  }
  if (args.json()) print_json(results);
  return has_refused ? exit_code::differs : exit_code::ok;
}

/// Checks the options of `years` and `join`.
void check_history_options(const options& parameters) {
  if (parameters.workloads.size() > 1 || !parameters.against.empty()
      || parameters.rates != "max" || parameters.runs > 1 || parameters.nodes < 4
      || parameters.clients + parameters.request_rows + parameters.delay_ms > 0)
    fail("years and join run alone, with at least four nodes, and without --against, --rate, "
         "--runs, --clients, --request-rows and --delay-ms");
}

std::vector<chart> charts_of(const std::vector<figures>& years) {
  std::vector<chart> charts{{"Disk of a node", "year", "MiB"},
                            {"Time to join", "year", "seconds"},
                            {"Time of an erasure", "year", "seconds"}};
  const auto add_line = [&](chart& to, const std::string& figure, const std::string& name) {
    chart::line line{name, to.lines.size()};
    for (std::size_t i = 0; i < years.size(); ++i) {
      if (!years[i].contains(figure)) continue;
      line.points.emplace_back(i + 1, years[i].at(figure));
      // Only the first line of a chart shows its values.
      if (to.lines.empty()) line.notes.push_back(rounded(years[i].at(figure)));
    }
    to.lines.push_back(std::move(line));
  };
  add_line(charts[0], "live_mib", "live store");
  add_line(charts[0], "archive_mib", "archive");
  add_line(charts[1], "join_s", "until it serves clients");
  add_line(charts[1], "history_s", "history, in the background");
  add_line(charts[2], "erase_s", "a present row");
  add_line(charts[2], "erase_retired_s", "a retired row");
  for (auto& each : charts)
    for (std::size_t year = 1; year <= years.size(); ++year)
      each.x_ticks.push_back(year);
  return charts;
}

exit_code run_years(options parameters, const invocation& args) {
  check_history_options(parameters);
  if (parameters.operations > 0) fail("years has --years and --rows, but not --operations");
  if (parameters.table_rows == 0) parameters.table_rows = 200;
  line_table table(args, "year", 4,
                   {{"stored_rows", "rows so far"},
                    {"live_mib", "live, MiB"},
                    {"compact_mib", "compact, MiB"},
                    {"archive_mib", "archive, MiB"},
                    {"join_s", "join, s"},
                    {"history_s", "history, s"},
                    {"erase_s", "erase, s"},
                    {"erase_retired_s", "retired, s"}});
  std::vector<figures> years;
  json::array results;
  measure_years(parameters, parameters.years, [&](const auto& year, const figures& measured) {
    years.push_back(measured);
    table.add(year, measured);
    auto entry = as_json(measured);
    entry["year"] = years.size();
    results.push_back(std::move(entry));
  });
  if (args.json()) print_json(results);
  if (!parameters.svg.empty()) write_svg(parameters.svg, charts_of(years));
  return exit_code::ok;
}

exit_code run_join(options parameters, const invocation& args) {
  check_history_options(parameters);
  if (parameters.table_rows == 0) parameters.table_rows = 1'000'000;
  if (parameters.operations == 0) parameters.operations = 10 * parameters.table_rows;
  if (parameters.operations < parameters.table_rows || !parameters.svg.empty())
    fail("join needs at least as many --operations as --rows, and has no --svg");
  line_table table(args, "step", 10, {{"seconds", "seconds"}, {"speedup", "speedup"}});
  json::array results;
  measure_join(parameters, !parameters.skips_history,
               [&](const std::string& step, const figures& measured) {
                 table.add(step, measured);
                 auto entry = as_json(measured);
                 entry["step"] = step;
                 results.push_back(std::move(entry));
               });
  if (args.json()) print_json(results);
  return exit_code::ok;
}

/// Prints each line as soon as its case has ended; with JSON output, on stderr.
exit_code run_network(const options& parameters, const invocation& args) {
  const auto systems = split("tallymesh," + parameters.against);
  if (parameters.workloads.size() > 1 || !std::ranges::all_of(systems, is_mesh)
      || parameters.rates != "max" || parameters.table_rows + parameters.request_rows > 0
      || !parameters.svg.empty())
    fail("network runs alone or against other builds, and without --rate, --rows, "
         "--request-rows and --svg");
  const auto cases = network_cases(parameters.cases);
  network_table table(args.json() ? std::cerr : std::cout);
  json::array results;
  for (const auto& tested : cases) {
    comparison done{tested.name};
    for (const auto& system : systems)
      done.systems.push_back({system});
    for (std::uint64_t run = 0; run < parameters.runs; ++run)
      for (auto& each : done.systems)
        each.runs.push_back(measure_network(each.system, tested, parameters));
    for (auto& each : done.systems) {
      each.median = median_of(each.runs);
      table.add(tested, parameters.nodes, each.system, each.median);
    }
    add_json(results, done);
  }
  if (args.json()) print_json(results);
  return exit_code::ok;
}

std::string version_of(const fs::path& program) {
  workspace probe;
  probe.run({fs::absolute(program), "--version"});
  return read_text(probe / "log");
}

/// The figures of a build for development would mislead.
void require_optimised(const fs::path& programs) {
  if (version_of(programs / "tallyd").find(cli::unoptimised_mark) != std::string::npos)
    fail("the programs in " + programs.string()
         + " are not optimised; run tools/build, and then build/release/bin/tally bench");
}

exit_code run(options parameters, const invocation& args) {
  if (parameters.workloads.empty()) parameters.workloads = {"bulk", "single", "one"};
  if (parameters.programs.empty()) parameters.programs = program_directory();
  catch_interrupts();
  require_optimised(parameters.programs);
  for (const std::string name : {"large", "years", "join", "network", "sync"})
    if (parameters.parties > 0 && std::ranges::count(parameters.workloads, name) > 0)
      fail("--parties does not apply to " + name);
  if (std::ranges::count(parameters.workloads, "years") > 0) return run_years(parameters, args);
  if (std::ranges::count(parameters.workloads, "join") > 0) return run_join(parameters, args);
  check_options(parameters);
  for (const auto& system : split(parameters.against))
    if (is_mesh(system)) require_optimised(system);
  if (std::ranges::count(parameters.workloads, "large") > 0) return run_large(parameters, args);
  // Each client has a socket, and thousands of them exceed the usual limit. The nodes inherit
  // the new one.
  if (rlimit files{}; ::getrlimit(RLIMIT_NOFILE, &files) == 0) {
    files.rlim_cur = files.rlim_max;
    ::setrlimit(RLIMIT_NOFILE, &files);
  }
  if (std::ranges::count(parameters.workloads, "network") > 0)
    return run_network(parameters, args);
  json::array results;
  std::vector<chart> charts;
  for (const auto& name : parameters.workloads) {
    if (name == "sync") {
      const auto done = compare_sync(parameters);
      if (!args.json()) print(done);
      add_json(results, done);
      continue;
    }
    chart picture{name, "operations/s", "latency of a request, ms"};
    std::map<std::string, double> saturated;
    for (const auto& rate : split(parameters.rates)) {
      const auto done = compare(parameters, workload_named(name), rate, saturated);
      if (!args.json()) print(done);
      add_json(results, done);
      add_points(picture, done);
    }
    if (!picture.lines.empty()) charts.push_back(picture);
  }
  if (args.json()) print_json(results);
  if (!parameters.svg.empty()) write_svg(parameters.svg, charts);
  return exit_code::ok;
}

} // namespace

} // namespace tallymesh::tally::bench

void tallymesh::tally::add_bench(command& program) {
  const auto parameters = std::make_shared<bench::options>();
  auto& added = program.add(
      "bench",
      "Measure a new mesh, and other databases beside it.\nEach measurement starts "
      "its own nodes on this machine, with their data in TMPDIR.",
      {"tally bench --against postgres,etcd --runs 5",
       "tally bench single --rate max,25%,50%,75% --svg single.svg",
       "tally bench random --against lmdb", "tally bench network --cases steady,dead,far",
       "tally bench orders --nodes 32 --rate 1,100,max", "tally bench large --rows 10000000",
       "tally bench sync --own-table --against ../other/build/release/bin",
       "tally bench large --tasks index --index phone --against postgres -o json",
       "tally bench years --svg years.svg", "tally bench join --rows 100000"});
  added.optional_arguments(
      "WORKLOAD", parameters->workloads,
      "bulk, single, one (these three by default), separate, random-ids, random, updates, "
      "reads, lua, "
      "orders, "
      "latest, signed, encrypted, observer, upload, catch-up, catch-up-erased, leader-kill, "
      "sync, "
      "large, network, years, join");
  added.option(
      "--against", parameters->against,
      "List of postgres, etcd, lmdb, and directories of other builds; for sync, debezium");
  added.option("--kafka-home", parameters->sync.kafka_home,
               "For debezium: the directory with Kafka and the connectors");
  added.option("--programs", parameters->programs,
               "Directory of tally and tallyd (default: this build)");
  added.option("--nodes", parameters->nodes, "Number of nodes", 1, 128);
  added.option("--parties", parameters->parties, "Idle parties that the nodes host besides", 0,
               1000);
  added.option("--observers", parameters->observers, "With upload: their number", 1, 1024);
  added.option("--runs", parameters->runs, "Repetitions; the median is reported", 1, 100);
  added.option("--seconds", parameters->seconds, "Duration of a measurement", 1, 3600);
  added.option("--operations", parameters->operations,
               "Number of operations, instead of --seconds", 0, 100'000'000);
  added.option("--rate", parameters->rates,
               "List of max (closed loop), operations a second, or percentages of max");
  added.option("--rows", parameters->table_rows,
               "Rows to store first; with years: of a day; 0: by workload", 0, 100'000'000);
  added.option("--clients", parameters->clients,
               "Requests in flight; 0: by workload and system", 0, 4096);
  added.option("--request-rows", parameters->request_rows,
               "Rows in a bulk request; 0: by system", 0, 10'000);
  added.option("--delay-ms", parameters->delay_ms,
               "One-way delay between nodes; 0: 20 with network, otherwise none", 0, 300);
  added.flag("--own-table", parameters->sync.has_own_table,
             "sync: into a table of the application, as after `join`, instead of a mirror");
  added.flag("--mariadb", parameters->sync.targets_mariadb,
             "sync: into a table of the application in MariaDB, whose triggers keep a log");
  added.flag("--triggers", parameters->sync.uses_triggers,
             "For sync: capture with triggers, instead of reading the log");
  added.flag("--no-pgbench", parameters->sync.skips_pgbench,
             "With sync: leave out its longest part");
  added.flag("--no-history", parameters->skips_history,
             "With join: do not wait for the history");
  added.option("--cases", parameters->cases, "With network: list of cases (default: all)");
  added.option("--tasks", parameters->tasks, "With large: what to do under steady writes");
  added.option("--index", parameters->indexed_field,
               "With large: the field to index, province or phone");
  added.option("--years", parameters->years, "With years: their number", 2, 100);
  added.option("--svg", parameters->svg,
               "Draw latency against throughput, or the years, into this file");
  added.on_run([parameters](const invocation& args) { return bench::run(*parameters, args); });
}
