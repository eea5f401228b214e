#include "tools/lab/bench/workloads.hpp"

#include "tools/lab/bench/generator.hpp"

#include <algorithm>

namespace tallymesh::tally::bench {

const std::vector<workload> workloads = {
    {.name = "bulk", .kind = request_kind::store, .is_bulk = true, .uses_sets = true},
    {.name = "separate", .kind = request_kind::store, .is_bulk = true, .is_mesh_only = true},
    {.name = "random-ids", .kind = request_kind::store, .is_bulk = true, .is_mesh_only = true},
    {.name = "orders", .kind = request_kind::order, .is_mesh_only = true},
    {.name = "single", .kind = request_kind::store},
    {.name = "one", .kind = request_kind::store, .clients = 1},
    {.name = "random",
     .kind = request_kind::store,
     .is_bulk = true,
     .uses_sets = true,
     .table_rows = 1'000'000},
    {.name = "updates",
     .kind = request_kind::store,
     .is_bulk = true,
     .is_mesh_only = true,
     .uses_sets = true,
     .table_rows = 1'000'000},
    {.name = "reads", .kind = request_kind::read, .clients = 64, .table_rows = 100'000},
    {.name = "latest",
     .kind = request_kind::read,
     .is_mesh_only = true,
     .clients = 1,
     .table_rows = 100'000},
    {.name = "lua", .kind = request_kind::settle, .is_bulk = true, .is_mesh_only = true},
    {.name = "signed",
     .kind = request_kind::signed_store,
     .is_bulk = true,
     .is_mesh_only = true,
     .operations = 30'000},
    {.name = "encrypted",
     .kind = request_kind::encrypted_store,
     .is_bulk = true,
     .is_mesh_only = true},
    {.name = "observer",
     .kind = request_kind::observer_store,
     .is_bulk = true,
     .is_mesh_only = true},
    {.name = "upload",
     .kind = request_kind::upload,
     .is_bulk = true,
     .is_mesh_only = true,
     .uses_sets = true},
    {.name = "catch-up",
     .kind = request_kind::store,
     .is_bulk = true,
     .is_mesh_only = true,
     .operations = 1'000'000},
    {.name = "catch-up-erased",
     .kind = request_kind::store,
     .is_bulk = true,
     .is_mesh_only = true,
     .operations = 1'000'000},
    {.name = "leader-kill", .kind = request_kind::store, .is_mesh_only = true, .clients = 16},
};

namespace {

std::uint64_t or_else(std::uint64_t setting, std::uint64_t otherwise) {
  return setting > 0 ? setting : otherwise;
}

traffic default_traffic(const std::string& system, bool is_bulk) {
  if (is_bulk) return {.clients = 16, .request_rows = system == "etcd" ? 100u : 1000u};
  if (system == "postgres") return {.clients = 64};
  return {.clients = system == "etcd" ? 500u : 256u};
}

fs::path programs_of(const std::string& system, const settings& parameters) {
  return system == "tallymesh" || system == unobserved_mesh ? parameters.programs : system;
}

std::unique_ptr<database> start(const std::string& system, request_kind kind,
                                const settings& parameters) {
  if (system == "postgres") return start_postgres(parameters.nodes);
  // As many members as tolerate the same number of failures.
  if (system == "etcd") return start_etcd((parameters.nodes - 1) / 3 * 2 + 1);
  if (system == "lmdb") return start_lmdb(parameters.nodes);
  const auto line = line_with_delay(parameters.delay_ms);
  if (system == unencrypted_mesh)
    return start_mesh(parameters.programs, parameters.nodes, request_kind::store, line,
                      parameters.parties);
  return start_mesh(programs_of(system, parameters), parameters.nodes, kind, line,
                    parameters.parties);
}

void add_latencies(figures& out, load_result& done) {
  auto& times = done.latencies_s;
  if (times.empty()) return;
  std::ranges::sort(times);
  for (const auto& [name, per_mille] :
       {std::pair{"p50_ms", 500}, {"p90_ms", 900}, {"p99_ms", 990}, {"p99.9_ms", 999}})
    out[name] = 1000 * times[(times.size() * per_mille + 999) / 1000 - 1]; // nearest rank
  out["max_gap_ms"] = 1000 * done.max_gap_s;
}

/// `nodes`: how many share the costs.
figures observe(database& target, double nodes, const std::function<load_result()>& work) {
  auto before = target.used();
  const auto start_s = now_s();
  auto done = work();
  target.wait_for_replicas();
  const auto seconds = now_s() - start_s;
  const auto after = target.used();
  const double count = done.operations;
  figures out{{"operations", count},
              {"seconds", seconds},
              {"operations_per_s", count / seconds},
              {"client_cpu_us", (after.client_cpu_s - before.client_cpu_s) * 1e6 / count},
              {"wire_bytes", (after.loopback_bytes - before.loopback_bytes) / count},
              {"disk_bytes", (after.disk_bytes - before.disk_bytes) / count / nodes},
              {"written_bytes", (after.written_bytes - before.written_bytes) / count / nodes},
              {"steal_percent", (after.steal_s - before.steal_s) * 100 / seconds},
              {"peak_memory_mib", after.peak_memory_bytes / (1 << 20)}};
  // A counter that is still 0 is not measured for this system or workload.
  if (after.syncs > 0) out["syncs"] = (after.syncs - before.syncs) / count / nodes;
  if (after.messages > 0) {
    out["upload_bytes"] = (after.upload_bytes - before.upload_bytes) / count;
    out["blocks"] = (after.blocks - before.blocks) / count;
    out["messages"] = (after.messages - before.messages) / count / nodes;
    out["message_bytes"] = (after.message_bytes - before.message_bytes) / count / nodes;
  }
  for (const auto& [thread, cpu_s] : after.cpu_s) {
    const auto us = (cpu_s - before.cpu_s[thread]) * 1e6 / count / nodes;
    out["cpu_us"] += us;
    if (after.cpu_s.size() > 1) out["cpu_us." + thread] = us;
  }
  add_latencies(out, done);
  return out;
}

figures kill_leader(mesh_database& mesh, generator& load,
                    const std::function<load_result()>& work) {
  bool killed = false;
  load.while_loaded = [&] {
    if (killed || !mesh.last_node_leads()) return;
    mesh.kill_last_node();
    killed = true;
  };
  auto out = observe(mesh, mesh.nodes() - 1, work);
  if (!killed) fail("the run was too short for the last node to become the leader");
  // The CPU time and the written bytes of the killed node are lost.
  std::erase_if(out, [](const auto& each) { return each.first.starts_with("cpu_us"); });
  out.erase("written_bytes");
  return out;
}

figures catch_up(mesh_database& mesh, const traffic& shape, record_range records, bool erases) {
  mesh.kill_last_node();
  generator(mesh, shape).run("storing without one node", records);
  if (erases) mesh.erase(records.first);
  mesh.wait_for_replicas();
  // Only the restarted node works, so the costs are not divided. `observe` stops the clock when
  // this node has caught up.
  return observe(mesh, 1, [&] {
    mesh.restart_killed();
    return load_result{records.count};
  });
}

void check_rows(const std::string& system, database& target, std::uint64_t expected) {
  if (const auto rows = target.count_rows(); rows != expected)
    fail(system + " has " + std::to_string(rows) + " rows instead of "
         + std::to_string(expected));
}

void begin_fault(mesh_database& mesh, const network_case& tested, std::uint64_t delay_ms) {
  if (tested.fault == network_fault::dead_voter) mesh.kill_last_node();
  for (std::uint16_t from = 0; from < mesh.nodes(); ++from)
    for (std::uint16_t to = 0; to < mesh.nodes(); ++to)
      if (const auto line = tested.line_between(from, to, mesh.nodes(), delay_ms))
        mesh.network().set(from, to, *line);
      else
        mesh.network().cut(from, to);
}

} // namespace

bool is_mesh(const std::string& system) {
  return system != "postgres" && system != "etcd" && system != "lmdb" && system != "debezium";
}

bool supports(const std::string& system, const workload& workload) {
  if (system == "lmdb" && workload.kind == request_kind::read) return false;
  return is_mesh(system) || !workload.is_mesh_only;
}

figures measure(const std::string& system, const workload& workload, const settings& parameters,
                double rate) {
  const bool reads = workload.kind == request_kind::read;
  auto filling = default_traffic(system, /*is_bulk=*/true),
       shape = default_traffic(system, workload.is_bulk);
  filling.uses_sets = workload.kind == request_kind::store || reads;
  shape.uses_sets = workload.uses_sets;
  shape.has_random_ids = workload.name == "random-ids";
  // Each client has one order at a time. With too many, no order would reach its last step.
  if (workload.kind == request_kind::order && rate > 0)
    shape.clients = std::clamp<std::uint64_t>(2 * rate, 1, shape.clients);
  // These calls are deferred (S33), and a node refuses more than 2,048 of one account.
  if (workload.kind == request_kind::settle) shape.clients = parameters.nodes;
  shape.kind = workload.kind;
  const bool catches_up = workload.name.starts_with("catch-up"),
             erases = workload.name.ends_with("-erased");
  shape.avoids_last_node = catches_up || workload.name == "leader-kill";
  shape.reads_latest = workload.name == "latest";
  if (workload.is_bulk)
    shape.request_rows = or_else(parameters.request_rows, shape.request_rows);
  // A workload with one client keeps that number, whatever the settings say.
  shape.clients = workload.clients == 1
                      ? 1
                      : or_else(parameters.clients, or_else(workload.clients, shape.clients));
  const auto table_rows = or_else(parameters.table_rows, workload.table_rows);
  const auto operations = or_else(parameters.operations, workload.operations);
  const bool updates = workload.name == "updates";
  // A large prime reaches each row once, at places that are far apart.
  if (updates) {
    shape.cycle_rows = table_rows;
    shape.cycle_step = 2'654'435'761;
  }
  const double seconds = operations > 0 ? INFINITY : parameters.seconds;
  // The records are numbered: the table, then the warm-up, then the measured ones. `among`
  // makes reads and "random" use places within the table. Without a number of operations, the
  // count is so high that the time ends the run.
  const record_range warm_up{table_rows, shape.clients * shape.request_rows,
                             reads || workload.name == "random" ? table_rows : 0};
  const record_range records{warm_up.end(), or_else(operations, 500'000'000), warm_up.among};

  const auto target = start(system, workload.kind, parameters);
  auto* mesh = dynamic_cast<mesh_database*>(target.get());
  if (workload.kind == request_kind::signed_store) {
    mesh->sign({0, records.end()});
    filling.kind = workload.kind;
  }
  if (workload.kind == request_kind::upload && system != unobserved_mesh)
    mesh->add_observers(parameters.observers);
  if (workload.kind == request_kind::order) filling = shape;
  if (table_rows > 0) generator(*target, filling).run("filling the table", {0, table_rows});
  target->wait_for_replicas();
  sync_disk();
  generator load(*target, shape);
  load.run("warming up", warm_up);
  target->wait_for_replicas();

  // Only one node serves a read, so its costs are not divided among the nodes.
  const auto nodes = reads ? 1 : target->nodes();
  const auto work = [&] { return load.run(workload.name, records, seconds, rate); };
  figures out;
  if (workload.name == "leader-kill")
    out = kill_leader(*mesh, load, work);
  else if (catches_up)
    out = catch_up(*mesh, shape, records, erases);
  else
    out = observe(*target, nodes, work);
  const std::uint64_t rows = reads || updates ? table_rows : records.first + out["operations"];
  check_rows(system, *target, erases ? rows - 1 : rows);
  out.insert({{"rows", rows},
              {"nodes", target->nodes()},
              {"clients", shape.clients},
              {"request_rows", shape.request_rows}});
  return out;
}

figures measure_network(const std::string& system, const network_case& tested,
                        const settings& parameters) {
  constexpr std::uint64_t unlimited = 500'000'000;
  const bool is_steady = tested.load == network_load::steady;
  const auto rate = is_steady ? network_case::steady_per_s : 0;
  const traffic shape{.clients = is_steady ? or_else(parameters.clients, 256) : 1,
                      .avoids_last_node = tested.has_faulty_voter()};
  const auto delay_ms = or_else(parameters.delay_ms, network_case::default_delay_ms);
  const auto mesh = start_mesh(programs_of(system, parameters), parameters.nodes,
                               request_kind::store, tested.healthy_line(delay_ms));
  sync_disk();
  generator load(*mesh, shape);
  auto rows = load.run("warming up", {0, shape.clients}).operations;
  mesh->wait_for_replicas();
  begin_fault(*mesh, tested, delay_ms);
  rows += load.run("settling", {rows, unlimited}, network_case::settle_s, rate).operations;

  const record_range records{rows, or_else(parameters.operations, unlimited)};
  const double limit_s = parameters.operations > 0 ? INFINITY : parameters.seconds;
  const auto start_s = now_s();
  auto done = tested.load == network_load::import_rows
                  ? load_result{mesh->import_rows(records, limit_s)}
                  : load.run(tested.name, records, limit_s, rate);
  // The clock does not wait for the faulty node, because no client does.
  const auto seconds = now_s() - start_s;
  rows += done.operations;
  mesh->network().heal();
  mesh->wait_for_replicas();
  check_rows(system, *mesh, rows);
  figures out{{"operations", done.operations},
              {"seconds", seconds},
              {"operations_per_s", done.operations / seconds},
              {"rows", rows},
              {"nodes", mesh->nodes()}};
  add_latencies(out, done);
  return out;
}

} // namespace tallymesh::tally::bench
