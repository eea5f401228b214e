// A mesh with default settings. Clients are spread over the gateways of all running nodes.
#include "messages/protocol/row_set.hpp"
#include "tools/client/request_signer.hpp"
#include "tools/common/operations.hpp"
#include "tools/lab/bench/database.hpp"
#include "tools/lab/faults/real/real_mesh.hpp"

#include <cstring>
#include <fstream>
#include <poll.h>
#include <sstream>
#include <sys/socket.h>
#include <thread>
#include <unistd.h>

namespace tallymesh::tally::bench {

namespace {

constexpr auto contract_source = R"(
local everyone = { "level1" }
local function call(number)
  return { id = text{max=18}, province = text{max=2}, caller = number, callee = number,
           seconds = int64{min=1}, place = text{max=64} }
end
local number = text{max=11}
local stored_number = is_encrypted and encrypted(number, everyone) or number
return {
  contract = "bench", version = 1, signed = is_signed,
  tables = {
    calls = { key = { "id" }, fields = call(stored_number), index = { {"province"} },
              read = everyone, store = everyone, delete = everyone, erase = everyone },
  },
  actions = {
    charge = { may = everyone, params = call(number), run = function(ctx, p)
      ctx.require(not ctx.get("calls", p.id), "charged_before")
      ctx.store("calls", p)
      ctx.settle{ from = ctx.author.party, to = ctx.author.party == "n0" and "n1" or "n0",
                  amount = p.seconds * decimal("0.01", 2), currency = "CNY", reference = p.id }
    end },
  },
}
)";

constexpr auto orders_source =
#include <orders.lua.inc>
    ;

/// Up to ten nodes are level 1, the next one is level 2, and the others are provinces. Each
/// province is its own platform.
struct order_step {
  const char *action, *arguments;
  std::size_t party; ///< the level, from 0
};
constexpr std::size_t order_parties = 3;
std::size_t level2_node(std::size_t nodes) { return std::clamp<std::size_t>(nodes, 3, 12) - 2; }
constexpr order_step order_flow[] = {{"start", R"("subject":"SIM cards","quantity":200)", 0},
                                     {"process", R"("note":"packed")", 1},
                                     {"receive", R"("note":"arrived")", 2},
                                     {"answer", R"("note":"handed out","result":"done")", 2},
                                     {"file", R"("note":"checked")", 0}};

void insert_after(const fs::path& file, const std::string& mark, const std::string& added) {
  auto text = read_text(file);
  const auto at = text.find(mark);
  if (at == text.npos) fail(file.string() + " does not contain " + mark);
  std::ofstream(file) << text.insert(at + mark.size(), added);
}

std::size_t occurrences(std::string_view text, std::string_view word) {
  std::size_t count = 0;
  while (const void* at = ::memmem(text.data(), text.size(), word.data(), word.size())) {
    text.remove_prefix(static_cast<const char*>(at) - text.data() + word.size());
    ++count;
  }
  return count;
}

bool is_whole_response(const std::string& text) {
  const auto head = text.find("\r\n\r\n");
  return head != text.npos && text.size() >= head + 4 + number_after(text, "Content-Length:");
}

std::string http_chunk(const std::string& content) {
  std::ostringstream out;
  out << std::hex << content.size() << "\r\n" << content << "\r\n";
  return out.str();
}

class local_mesh : public mesh_database {
public:
  local_mesh(const fs::path& programs, std::size_t count, request_kind kind,
             const std::optional<faults::line_quality>& line, mesh_setup setup = {})
      : programs_(programs), setup_(std::move(setup)), has_orders_(kind == request_kind::order),
        counts_messages_(has_orders_ || kind == request_kind::upload) {
    configure(count, kind);
    if (line) add_lines(*line);
    // No node has a process yet, so this starts all of them.
    restart_killed();
    for (auto& each : nodes_)
      wait_until("the links of " + each.name, [&] {
        const auto status = each.http.status();
        return status && status->peers_up == status->peers_total && each.http.is_ready();
      });
    if (kind == request_kind::observer_store) local_mesh::add_observers(1);
    if (has_orders_) {
      json::array routes;
      for (const auto& province : std::span(nodes_).subspan(level2_node(count) + 1))
        routes.push_back(
            json::array{province.name, province.name, nodes_[level2_node(count)].name});
      call(client::operation::store_rows({"orders", "routes"},
                                         {"province", "platform", "system"}, routes));
    }
    if (kind != request_kind::settle) return;
    call({"settlement",
          "define_currency",
          {{"currency", "CNY"}, {"decimals", 2}, {"limit", 1'000'000'000}}});
    call({"settlement", "open_period", {{"period", "2026-11"}}});
  }

  ~local_mesh() override { disconnect(); }

  std::vector<int> connect(const traffic& shape) override {
    disconnect();
    shape_ = shape;
    orders_.assign(shape.clients, {});
    std::vector<int> sockets;
    // `i` also counts the turns of the last node, which may be skipped.
    for (std::size_t i = 0; sockets.size() < shape.clients * sockets_per_client(); ++i) {
      const auto& to = node_of_socket(i);
      if (shape.avoids_last_node && &to == &nodes_.back()) continue;
      sockets.push_back(connect_to(to.http.target().port));
      connections_.push_back({sockets.back(), headers_for(to)});
    }
    return sockets;
  }

  void send(std::size_t client, record_range records) override {
    // With orders, a client has a connection to each of its three parties, and uses that of the
    // party whose step is next.
    auto& to = connections_[has_orders_ ? client * order_parties
                                              + order_flow[orders_[client].step].party
                                        : client];
    to.expected = records.count;
    body_.clear();
    if (shape_.kind == request_kind::read) {
      request_.assign("GET /v1/tables/bench.calls/rows/")
          .append(record(records.first).id)
          .append(shape_.reads_latest ? "?consistency=latest" : "")
          .append(to.headers);
    } else {
      const std::uint64_t rows = shape_.uses_sets ? max_set_rows : 1;
      to.expected = 0;
      for (auto i = records.first; i < records.end(); i += rows, ++to.expected) {
        if (has_orders_)
          append_order_step(client, i);
        else if (shape_.uses_sets)
          append_set({i, std::min(rows, records.end() - i), records.among});
        else if (shape_.kind == request_kind::signed_store)
          body_ += signed_.at(i - first_signed_);
        else
          append_operation(body_, i, records.among);
        body_ += '\n';
      }
      request_.assign("POST /v1/operations?wait=finalized").append(to.headers);
      request_.append("\r\nContent-Type: application/")
          .append(records.count > 1 ? "x-ndjson" : "json");
      request_.append("\r\nContent-Length: ").append(std::to_string(body_.size()));
    }
    write_all(to.socket, request_.append("\r\n\r\n").append(body_));
  }

  void receive(std::size_t index, std::vector<std::size_t>& finished) override {
    auto& link = connections_[index];
    auto& text = link.response;
    text += read_some(link.socket);
    if (!is_whole_response(text)) return;
    const auto ok =
        occurrences(text, shape_.kind == request_kind::read ? R"("row":{)" : R"("ok":true)");
    if (!text.starts_with("HTTP/1.1 200") || ok != link.expected)
      // The message quotes the last line of the response, which has a line for each operation.
      fail(std::to_string(ok) + " of " + std::to_string(link.expected)
           + " operations succeeded: " + text.substr(text.rfind('\n', text.size() - 2) + 1));
    text.clear();
    finished.push_back(index / sockets_per_client());
  }

  void wait_for_replicas() override {
    const auto height_of = [](node& target) {
      const auto status = target.http.status();
      // A node that does not answer is behind every height.
      return status ? static_cast<std::int64_t>(status->executed_height) : -1;
    };
    std::int64_t highest = 0;
    for (auto& each : nodes_)
      if (each.pid != 0) highest = std::max(highest, height_of(each));
    for (auto& each : nodes_)
      if (each.pid != 0)
        wait_until(
            "the blocks of " + each.name, [&] { return height_of(each) >= highest; },
            long_wait_s);
  }

  std::uint64_t count_rows() override {
    std::int64_t lowest = INT64_MAX;
    for (auto& each : nodes_) {
      if (each.pid == 0) continue;
      const auto tables = value_of(each.http.tables());
      for (const auto& table : tables)
        if (table.table == (has_orders_ ? "orders.steps" : "bench.calls"))
          lowest = std::min<std::int64_t>(lowest, table.records);
    }
    return lowest;
  }

  std::size_t nodes() const override { return nodes_.size(); }

  usage used() override {
    auto totals = space_.used();
    if (!counts_messages_) return totals;
    totals.blocks = static_cast<double>(value_of(nodes_.front().http.status()).executed_height);
    space_.run({"sh", "-c",
                R"("$0" shell --mesh mesh --all --timeout 60s -c links -o json > links.json)",
                programs_ / "tally"});
    const auto reports = value_of(parse_json(read_text(space_ / "links.json")));
    for (const auto& report : reports.as_object())
      for (const auto& link : list_at(report.value(), "peers")) {
        totals.messages += number_at(link, "frames_out");
        totals.message_bytes += number_at(link, "bytes_out");
        if (report.key() == nodes_.front().name)
          totals.upload_bytes += number_at(link, "bytes_out");
      }
    return totals;
  }

  void wait_for_indexes() override {
    for (auto& each : nodes_) {
      const auto is_merged = [&] {
        std::this_thread::sleep_for(std::chrono::milliseconds(20)); // polling interval
        return number_after(metrics_of(each), "\ntallymesh_unmerged_entries") == 0;
      };
      wait_until("the indexes of " + each.name, is_merged, 3600);
    }
  }

  void erase(std::uint64_t record_number) override {
    call({"bench",
          "erase",
          {{"table", "calls"},
           {"key", json::array{std::string(record(record_number).id)}},
           {"reason", "benchmark"}}});
    // Each running node adds one attestation when it has erased the row.
    const auto running = std::ssize(nodes_) - std::ranges::count(nodes_, 0, &node::pid);
    wait_until(
        "the erasure",
        [&] {
          return std::ranges::any_of(value_of(nodes_[0].http.tables()), [&](const auto& table) {
            return table.table == "erasure.attestations"
                   && std::cmp_equal(table.records, running);
          });
        },
        long_wait_s);
  }

  void sign(record_range records) override {
    client::request_signer signer(key_);
    first_signed_ = records.first;
    signed_.clear();
    for (auto i = records.first; i < records.end(); ++i) {
      check_interrupt();
      std::string text;
      append_operation(text, i, records.among);
      signed_.push_back(signer.sign(nodes_[0].http, text).value());
    }
  }

  fs::path directory() const override { return space_ / "mesh"; }

  std::string metrics(std::size_t index) override { return metrics_of(nodes_.at(index)); }

  void check_processes() override {
    for (const auto& each : nodes_)
      if (each.pid != 0 && space_.has_succeeded(each.pid, each.name))
        fail(each.name + " has stopped");
  }

  void add_observers(std::size_t count) override {
    for (auto left = count; left > 0; --left) {
      const auto name = "n" + std::to_string(nodes_.size());
      // With --no-start, the command does not start the node, because the workspace must own
      // the process. It then ends with the exit code 1, since the node does not run yet. So 1
      // is what we expect.
      space_.run({"sh", "-c", R"("$@"; test $? -eq 1)", "sh", programs_ / "tally", "node",
                  "add", name, "--observer", "--tier", "level1", "--no-start", "--mesh",
                  directory()});
      const auto found =
          value_of(find_gateway({.mesh = directory(), .node = name, .consistency = "bounded"}));
      insert_after(found.directory / "node.toml", "[gateway]\n", "max_connections = 16384\n");
      nodes_.push_back({name, client::connection(found.target)});
      restart_killed();
    }
    for (auto& each : std::span(nodes_).last(count))
      wait_until("the observer " + each.name, [&] {
        const auto status = each.http.status();
        return status && status->role == "observer" && status->peers_up == status->peers_total
               && each.http.is_ready();
      });
  }

  bool last_node_leads() override {
    return value_of(nodes_[0].http.status()).leader == nodes_.back().name;
  }

  void kill_last_node() override {
    if (const auto pid = std::exchange(nodes_.back().pid, 0)) space_.stop(pid);
  }

  void restart_killed() override {
    for (auto& each : nodes_)
      if (each.pid == 0)
        each.pid = space_.start(
            {programs_ / "tallyd", "--config", space_ / "mesh" / each.name / "node.toml"},
            setup_.environment);
  }

  faults::lines& network() override { return lines_; }

  std::uint64_t import_rows(record_range records, double seconds) override {
    constexpr std::uint64_t chunk_rows = 1000;
    const auto end_s = now_s() + seconds;
    // The default traffic has one client, at the first node.
    const int socket = connect({}).front();
    // We keep the send buffer small, because the rows that still wait in it at the end make the
    // import longer than `seconds`.
    constexpr int buffer_bytes = 256 * 1024;
    ::setsockopt(socket, SOL_SOCKET, SO_SNDBUF, &buffer_bytes, sizeof buffer_bytes);
    write_all(socket, "POST /v1/import" + connections_[0].headers
                          + "\r\nContent-Type: application/x-ndjson"
                            "\r\nTransfer-Encoding: chunked\r\n\r\n");
    std::uint64_t sent = 0, sets = 0;
    while (sent < records.count && now_s() < end_s) {
      check_interrupt();
      body_.clear();
      const auto rows = std::min(chunk_rows, records.count - sent);
      append_set({records.first + sent, rows, records.among});
      body_ += '\n';
      write_all(socket, http_chunk(body_));
      sent += rows;
      ++sets;
    }
    write_all(socket, http_chunk(""));
    std::string response;
    const auto has_response = [&] {
      if (pollfd readable{socket, POLLIN, 0}; ::poll(&readable, 1, 100) > 0)
        response += read_some(socket);
      return is_whole_response(response);
    };
    wait_until("the end of the import", has_response, long_wait_s);
    // The summary of an import counts operations, and each set is one.
    if (!response.starts_with("HTTP/1.1 200") || number_after(response, R"("ok":)") != sets)
      fail("an import of " + std::to_string(sent)
           + " rows failed: " + response.substr(0, 1000));
    return sent;
  }

private:
  struct node {
    std::string name;
    client::connection http;
    pid_t pid = 0; ///< 0: not running
  };
  struct connection {
    int socket;
    std::string headers, response;
    std::size_t expected = 0;
  };

  struct open_order {
    std::uint64_t number = 0;
    std::size_t step = 0; ///< the next one
  };

  static std::string headers_for(const node& to) {
    return " HTTP/1.1\r\nHost: 127.0.0.1\r\nAuthorization: Bearer " + to.http.target().token;
  }

  static std::string metrics_of(const node& asked) {
    const int socket = connect_to(asked.http.target().port);
    write_all(socket, "GET /metrics" + headers_for(asked) + "\r\n\r\n");
    std::string response;
    while (!is_whole_response(response))
      response += read_some(socket);
    ::close(socket);
    if (!response.starts_with("HTTP/1.1 200")) fail("/metrics: " + response);
    return response;
  }

  std::size_t sockets_per_client() const { return has_orders_ ? order_parties : 1; }

  node& party_of(std::size_t client, std::size_t party) {
    const auto level2 = level2_node(nodes_.size());
    if (party == 0) return nodes_[client % level2];
    if (party == 1) return nodes_[level2];
    return nodes_[level2 + 1 + client % (nodes_.size() - level2 - 1)];
  }

  node& node_of_socket(std::size_t index) {
    // A signature is valid for one account, and only the first node has it.
    if (shape_.kind == request_kind::signed_store || shape_.kind == request_kind::upload)
      return nodes_.front();
    if (shape_.kind == request_kind::observer_store) return nodes_.back();
    if (has_orders_) return party_of(index / order_parties, index % order_parties);
    return nodes_[index % nodes_.size()];
  }

  void configure(std::size_t count, request_kind kind) {
    const bool is_signed = kind == request_kind::signed_store;
    // Another build is compared with the contract that belongs to it.
    const auto own_orders = programs_ / "../../../contracts/library/orders.lua";
    const auto orders =
        has_orders_ && exists(own_orders) ? read_text(own_orders) : orders_source;
    const char* const usual_source = has_orders_ ? orders.c_str() : contract_source;
    std::ofstream(space_ / "bench.lua")
        << "local is_signed = " << std::boolalpha << is_signed
        << "\nlocal is_encrypted = " << (kind == request_kind::encrypted_store) << "\n"
        << (setup_.contract.empty() ? usual_source : setup_.contract.c_str());
    std::string names = "n0:level1";
    const auto tier_of = [&](std::size_t index) {
      if (!has_orders_ || index < level2_node(count)) return ":level1";
      return index == level2_node(count) ? ":level2" : ":level3";
    };
    for (std::size_t i = 1; i < count; ++i)
      names += ",n" + std::to_string(i) + tier_of(i);
    std::vector<std::string> init{programs_ / "tally", "init",     "mesh", "--nodes", names,
                                  "--contract",        "bench.lua"};
    for (std::size_t i = 0; i < setup_.hosted_parties; ++i)
      init.push_back("--party=p" + std::to_string(i) + ":level3@n" + std::to_string(i % count));
    space_.run(init);
    if (is_signed)
      insert_after(space_ / "mesh/genesis.toml", "[[account]]\n",
                   "key = \"" + to_hex(key_.public_part().raw) + "\"\n");
    for (const auto& each :
         value_of(find_gateways({.mesh = space_ / "mesh", .consistency = "bounded"}))) {
      insert_after(each.directory / "node.toml", "[gateway]\n", "max_connections = 16384\n");
      std::ofstream(each.directory / "node.toml", std::ios::app) << setup_.node_settings;
      nodes_.push_back({each.node, client::connection(each.target)});
    }
  }

  void add_lines(const faults::line_quality& quality) {
    const auto genesis = read_text(directory() / "genesis.toml");
    for (std::uint16_t from = 0; from < nodes_.size(); ++from) {
      std::map<std::string, std::uint16_t> ports;
      for (std::uint16_t to = 0; to < nodes_.size(); ++to) {
        if (to == from) continue;
        const auto& peer = nodes_[to].name;
        ports[peer] = value_of(lines_.add(from, to, faults::link_port_in(genesis, peer)));
        lines_.set(from, to, quality);
      }
      const auto done = faults::redirect_links(directory(), nodes_[from].name, genesis, ports);
      if (!done) fail(done.error().context);
    }
    if (const auto started = lines_.start(); !started) fail(started.error().context);
  }

  void call(const client::operation& request) {
    client::connection writer(nodes_[0].http.target());
    const auto receipt = value_of(perform(writer, request));
    if (!receipt.ok) fail(receipt.explanation());
  }

  void append_operation(std::string& out, std::uint64_t number, std::uint64_t among) const {
    const bool settles = shape_.kind == request_kind::settle;
    out += R"({"id":")";
    append_operation_id(out, number, shape_.has_random_ids);
    out += R"(","contract":"bench","action":)";
    out +=
        settles ? R"("charge","arguments":)" : R"("store","arguments":{"table":"calls","row":)";
    record(number, among).append_json(out);
    out += settles ? "}" : "}}";
  }

  void append_set(record_range records) {
    body_ += R"({"id":")";
    append_operation_id(body_, records.first);
    body_ += R"(","contract":"bench","action":"store","arguments":{"table":"calls","fields":)";
    body_.append(record::field_names) += R"(,"rows":)";
    for (auto i = records.first; i < records.end(); ++i) {
      record row(i, records.among);
      if (shape_.cycle_rows > 0)
        row.make_change_of(record(i * shape_.cycle_step % shape_.cycle_rows));
      body_ += i == records.first ? '[' : ',';
      row.append_values(body_);
    }
    body_ += "]}}";
  }

  void append_order_step(std::size_t client, std::uint64_t number) {
    auto& order = orders_[client];
    if (order.step == 0) order.number = number;
    const auto& step = order_flow[order.step];
    order.step = (order.step + 1) % std::size(order_flow);
    body_ += R"({"id":")";
    append_operation_id(body_, number);
    body_.append(R"(","contract":"orders","action":")").append(step.action);
    body_.append(R"(","arguments":{"province":")").append(party_of(client, 2).name);
    body_.append(R"(","platform":")").append(party_of(client, 2).name);
    body_.append(R"(","order_id":")").append(record(order.number).id).append("\",");
    body_.append(step.arguments) += "}}";
  }

  void disconnect() {
    for (const auto& each : connections_)
      ::close(each.socket);
    connections_.clear();
  }

  faults::lines lines_;
  workspace space_;
  fs::path programs_;
  const mesh_setup setup_;
  const bool has_orders_, counts_messages_;
  signing_key key_ = signing_key::generate();
  std::vector<node> nodes_;
  std::vector<connection> connections_;
  traffic shape_;
  std::vector<open_order> orders_; ///< by client
  std::string request_, body_;     ///< kept for their memory
  std::vector<std::string> signed_;
  std::uint64_t first_signed_ = 0;
};

} // namespace

std::unique_ptr<mesh_database> start_mesh(const fs::path& programs, std::size_t nodes,
                                          request_kind kind,
                                          const std::optional<faults::line_quality>& line,
                                          std::size_t parties) {
  return std::make_unique<local_mesh>(fs::absolute(programs), nodes, kind, line,
                                      mesh_setup{.hosted_parties = parties});
}

std::unique_ptr<mesh_database> start_mesh(const fs::path& programs, std::size_t nodes,
                                          const mesh_setup& setup) {
  return std::make_unique<local_mesh>(fs::absolute(programs), nodes, request_kind::store,
                                      std::nullopt, setup);
}

} // namespace tallymesh::tally::bench
