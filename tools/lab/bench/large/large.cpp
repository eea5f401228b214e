#include "tools/lab/bench/large/large.hpp"

#include "tools/client/loader.hpp"
#include "tools/common/contract/proposals.hpp"
#include "tools/lab/bench/large/steady_writes.hpp"
#include "tools/lab/bench/large/subscribers.hpp"

#include <algorithm>
#include <atomic>
#include <cmath>
#include <future>
#include <iostream>

namespace tallymesh::tally::bench {

namespace {

using namespace std::chrono_literals;

const table_name subscriber_table{"crm", "subscribers"};
constexpr char subscriber_table_name[] = "crm.subscribers";
constexpr std::uint64_t sampled_rows = 1000;
constexpr double task_limit_s = 24 * 3600;
/// At each node: stores, index and migration, and a copy for an erasure or a backup.
constexpr std::uint64_t disk_bytes_per_row = 1100;
/// Up to this size, each account stays within its half of the default budget (S34.3).
constexpr std::uint64_t max_rows_in_default_budget = 10'000'000;

void check_free_space(const large_settings& parameters) {
  const auto directory = fs::temp_directory_path();
  const auto needed = parameters.rows * parameters.nodes * disk_bytes_per_row;
  if (const auto available = fs::space(directory).available; available < needed)
    fail(grouped(parameters.rows) + " rows need about " + cli::bytes_text(needed) + ", but "
         + directory.string() + " has " + cli::bytes_text(available)
         + "; set TMPDIR, or lower --rows");
}

client::receipt succeeded(client::connection& client, const client::operation& request) {
  auto receipt = value_of(client.submit(request));
  if (!receipt.ok) fail(request.action + " was refused: " + receipt.explanation());
  return receipt;
}

/// A mesh with the loaded table, under steady writes.
class large_mesh {
public:
  explicit large_mesh(const large_settings& parameters)
      : parameters_(parameters),
        mesh_(start_mesh(parameters.programs, parameters.nodes, request_kind::store,
                         line_with_delay(parameters.delay_ms))),
        gateways_(value_of(find_gateways({.mesh = mesh_->directory()}))),
        clients_(clients_of(gateways_, {.timeout = 120s})),
        readers_(clients_of(
            value_of(find_gateways({.mesh = mesh_->directory(), .consistency = "bounded"})))) {
    if (parameters.rows > max_rows_in_default_budget)
      run_tally("raising the budgets", {"node", "budget", "*", "1024GiB"});
    activate("installing the contract");
  }

  figures load() {
    const auto start_s = now_s();
    submit_all("loading", subscriber_table, /*calls=*/false, parameters_.rows,
               [](std::uint64_t number) { return subscriber(number).to_json(); });
    mesh_->wait_for_replicas();
    const auto seconds = now_s() - start_s;
    sync_disk();
    for (std::size_t i = 0; i < steady_writes::clients; ++i)
      writers_.emplace_back(gateways_[i % gateways_.size()].target);
    writes_.emplace(
        [this](std::size_t client, std::uint64_t number) { write(client, number); });
    return {{"seconds", seconds}, {"disk_mib", disk_mib()}};
  }

  /// The writes during the check count, too. So each write belongs to one task.
  figures measure(const std::string& task) {
    const auto start_s = now_s();
    auto out = run(task);
    out["seconds"] = now_s() - start_s;
    check(task);
    out.merge(writes_->take());
    out["disk_mib"] = disk_mib();
    return out;
  }

  void check_nodes() {
    writes_->stop();
    if (parameters_.nodes > 1)
      run_tally("checking the nodes", {"compare", "--timeout", "3600"});
    const auto expected = parameters_.rows + inserted_ - erased_.size();
    const auto tables = value_of(clients_[0].tables());
    std::uint64_t found = 0;
    for (const auto& each : tables)
      if (each.table == subscriber_table_name) found = each.records;
    if (found != expected)
      fail("the table has " + grouped(found) + " rows instead of " + grouped(expected));
  }

private:
  figures run(const std::string& task) {
    if (task == "idle") {
      const auto end_s = now_s() + parameters_.seconds;
      wait_until(
          "the time without a task", [&] { return now_s() >= end_s; }, INFINITY);
    }
    if (task == "updates" || task == "reads") return update_or_read(task == "updates");
    if (task == "erase") erase();
    if (task == "compare") run_tally(task, {"compare", "--timeout", "3600"});
    if (task == "backup")
      run_tally(task, {"backup", "create", "backup", "--node", gateways_[0].node});
    if (task != "field" && task != "index" && task != "migrate") return {};
    ++contract_.version;
    contract_.has_email |= task == "field";
    if (task == "index") contract_.indexed_field = parameters_.indexed_field;
    contract_.migrates = task == "migrate";
    return activate(task);
  }

  void check(const std::string& task) {
    if (task == "field") check_new_field();
    if (task == "migrate") check_migrated_rows();
    if ((task == "index" || task == "migrate") && !contract_.indexed_field.empty())
      check_index();
    if (task == "erase") check_erased_rows();
    if (task == "backup")
      run_tally("checking the backup", {"backup", "restore", "backup", "--check"});
  }

  /// On the thread of that client.
  void write(std::size_t client, std::uint64_t number) {
    const subscriber_write next(number, parameters_.rows);
    auto fields = next.is_insert ? value_of(parse_json(next.row.to_json())).as_object()
                                 : json::object{{"id", next.row.id},
                                                {"balance", std::stoll(next.row.balance)}};
    succeeded(writers_[client], client::operation::store(subscriber_table, std::move(fields)));
    inserted_ += next.is_insert;
  }

  /// Sends rows, or the arguments of an action, through all nodes.
  client::load_summary submit_all(const std::string& title, const table_name& target,
                                  bool calls, std::uint64_t count,
                                  const std::function<std::string(std::uint64_t)>& json_of) {
    const client::load_settings settings{.calls = calls};
    client::loader loader(targets_of(gateways_), target, settings);
    progress bar(title, count);
    const std::function<void()> show_progress = [&] {
      check_interrupt();
      bar.update(loader.done());
    };
    for (std::uint64_t i = 0; i < count; ++i) {
      if (i % settings.request_rows == 0) show_progress();
      // The rows of one request go to one node, and the nodes take turns.
      if (!loader.add(i / settings.request_rows % gateways_.size(), {i + 1, json_of(i)},
                      show_progress))
        break;
    }
    auto summary = value_of(loader.finish(show_progress));
    if (summary.refused > 0) fail(title + ": " + summary.first_refused.at(0).why);
    return summary;
  }

  /// Calls `state` until it returns nothing, and shows its text every five seconds.
  void follow(const std::string& title, std::chrono::milliseconds interval,
              const std::function<std::optional<std::string>()>& state) {
    const auto start_s = now_s();
    auto next_report_s = start_s + 5;
    for (; const auto text = state();
         std::this_thread::sleep_for(interval)) { // polling interval
      check_interrupt();
      if (now_s() > start_s + task_limit_s) fail(title + " does not end: " + *text);
      if (now_s() < next_report_s) continue;
      std::cerr << "  " << title << ", " << std::lround(now_s() - start_s)
                << " s: " << printable(*text) << '\n';
      next_report_s += 5;
    }
  }

  void run_tally(const std::string& title, std::vector<std::string> arguments) {
    arguments.insert(arguments.begin(), fs::absolute(parameters_.programs) / "tally");
    arguments.insert(arguments.end(), {"--mesh", mesh_->directory()});
    const auto child = space_.start(arguments);
    follow(title, 10ms, [&]() -> std::optional<std::string> {
      if (space_.has_succeeded(child, "tally " + arguments[1])) return std::nullopt;
      return "tally " + arguments[1] + " is running";
    });
  }

  /// Proposes `contract_`, approves it, and waits until its last step has run.
  figures activate(const std::string& title) {
    const auto start_s = now_s();
    const auto id = succeeded(clients_[0], {"mesh",
                                            "propose",
                                            {{"contract", "crm"},
                                             {"version", contract_.version},
                                             {"source", contract_.source()}}})
                        .event_text("proposal");
    figures out;
    std::size_t votes = 0;
    follow(title, 100ms, [&]() -> std::optional<std::string> {
      auto proposal = value_of(read_proposal(clients_[0], id));
      // The nodes approve one after the other, until the proposal has enough votes.
      for (; text_at(proposal, "state") == "voting";
           proposal = value_of(read_proposal(clients_[0], id))) {
        if (votes == clients_.size()) fail(title + ": the proposal " + state_text(proposal));
        succeeded(clients_[votes], {"mesh", "approve", {{"proposal", id}}});
        ++votes;
      }
      if (text_at(proposal, "state") == "refused")
        fail(title + ": the proposal " + state_text(proposal));
      // `emplace` keeps the time at which we first saw this state.
      if (text_at(proposal, "state") == "accepted")
        out.emplace("in_force_s", now_s() - start_s);
      if (const auto seconds = number_at(proposal, "estimated_seconds"))
        out["estimated_s"] = seconds;
      if (proposal_has_ended(proposal)) return std::nullopt;
      return "the proposal " + state_text(proposal);
    });
    mesh_->wait_for_replicas();
    mesh_->wait_for_indexes();
    return out;
  }

  figures update_or_read(bool updates) {
    std::vector<client::connection> clients;
    for (std::size_t i = 0; i < busy_clients; ++i)
      clients.emplace_back(gateways_[i % gateways_.size()].target);
    const auto read = [&](std::size_t client, std::uint64_t number) -> std::size_t {
      const auto key = key_to_read(number, parameters_.rows);
      if (!value_of(clients[client].find_row(subscriber_table_name, {key})))
        fail("row " + key + " is missing");
      return 1;
    };
    const auto update = [&](std::size_t client, std::uint64_t number) {
      json::array rows;
      for (const auto& key : keys_to_update(client, busy_clients, number, parameters_.rows))
        rows.push_back(json::array{key, number});
      succeeded(clients[client],
                client::operation::store_rows(subscriber_table, {"id", "balance"}, rows));
      return rows.size();
    };
    return rows_per_second(parameters_.seconds, updates ? busy_request(update) : read);
  }

  void erase() {
    for (const auto& key : keys_to_erase(parameters_.rows))
      erased_.push_back(key);
    const auto orders = submit_all("ordering erasures", {"crm", "erase"}, /*calls=*/true,
                                   erased_.size(), [&](std::uint64_t i) {
                                     return R"({"table":"subscribers","key":[")" + erased_[i]
                                            + R"("],"reason":"asked"})";
                                   });
    erasure_id_ = orders.first_stored.at(0);
    follow("erase", 100ms, [&]() -> std::optional<std::string> {
      if (value_of(list_table(clients_[0], "erasure.erasures", {{"state", "ordered"}}, 1))
              .empty())
        return std::nullopt;
      return "not all nodes have confirmed";
    });
  }

  /// Each call asks the next node, which answers from its own copy.
  std::optional<client::row> find(const std::string& id) {
    return value_of(readers_[reads_++ % readers_.size()].find_row(subscriber_table_name, {id}));
  }

  void check_new_field() {
    const auto id = subscriber(0).id, email = id + "@example.com";
    succeeded(clients_[0],
              client::operation::store(subscriber_table, {{"id", id}, {"email", email}}));
    mesh_->wait_for_replicas();
    if (const auto row = find(id); !row || row->text("email") != email)
      fail("the new field has lost its value");
  }

  void check_migrated_rows() {
    const auto count = std::min(sampled_rows, parameters_.rows / 10 + 1);
    for (std::uint64_t i = 0; i < count; ++i) {
      // The samples are spread evenly from the first row to the last.
      const subscriber loaded(i * (parameters_.rows - 1) / (count - 1));
      const auto row = find(loaded.id);
      if (!row || row->text("phone") != country_code + loaded.phone
          || row->text("plan") != loaded.plan)
        fail("row " + loaded.id + " was not migrated correctly");
    }
  }

  /// The index must have exactly those loaded rows that share the value of the middle row.
  void check_index() {
    const auto& field = contract_.indexed_field;
    const auto column = field == "phone" ? &subscriber::phone : &subscriber::province;
    auto value = subscriber(parameters_.rows / 2).*column;
    std::vector<std::string> expected, found;
    for (std::uint64_t number = 0; number < parameters_.rows; ++number)
      if (const subscriber row(number); row.*column == value) expected.push_back(row.id);
    if (field == "phone" && contract_.migrates) value = country_code + value;
    const auto listed = clients_.back().each_row(subscriber_table_name, {{field, value}},
                                                 [&](const client::row& row) {
                                                   if (!is_inserted_key(row.text("id")))
                                                     found.push_back(row.text("id"));
                                                   return true;
                                                 });
    if (!listed) fail(listed.error().context);
    if (found != expected)
      fail("the index has " + grouped(found.size()) + " rows with " + field + " " + value
           + ", which are not the " + grouped(expected.size()) + " that were loaded");
  }

  void check_erased_rows() {
    for (const auto& key : erased_)
      if (find(key)) fail("row " + key + " was not erased");
    run_tally("checking a certificate", {"erase", "--certificate", erasure_id_});
  }

  double disk_mib() { return mesh_->used().disk_bytes / gateways_.size() / (1 << 20); }

  const large_settings parameters_;
  const std::unique_ptr<mesh_database> mesh_;
  const std::vector<gateway> gateways_;
  std::vector<client::connection> clients_, readers_, writers_;
  workspace space_; ///< for commands and the backup
  subscriber_contract contract_;
  std::string erasure_id_;
  std::vector<std::string> erased_; ///< keys
  std::uint64_t reads_ = 0;
  std::atomic<std::uint64_t> inserted_ = 0;
  std::optional<steady_writes> writes_; ///< last, because its threads use the others
};

} // namespace

figures rows_per_second(double seconds, const busy_request& send) {
  const auto start_s = now_s();
  std::atomic<std::uint64_t> requests = 0, rows = 0;
  std::vector<std::future<void>> clients;
  for (std::size_t client = 0; client < busy_clients; ++client)
    clients.push_back(std::async(std::launch::async, [&, client] {
      while (now_s() < start_s + seconds)
        rows += send(client, requests++);
    }));
  for (auto& client : clients)
    client.get();
  return {{"rows_per_s", rows / (now_s() - start_s)}};
}

void measure_large(const large_settings& parameters, const std::vector<std::string>& tasks,
                   const task_report& report) {
  check_free_space(parameters);
  std::optional<large_mesh> mesh;
  for (const auto& task : split(all_large_tasks)) {
    if (std::ranges::count(tasks, task) == 0 || (task == "compare" && parameters.nodes == 1))
      continue;
    if (!mesh) report("load", mesh.emplace(parameters).load());
    report(task, mesh->measure(task));
  }
  if (mesh) mesh->check_nodes();
}

} // namespace tallymesh::tally::bench
