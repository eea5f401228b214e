#include "tools/lab/faults/real/clients.hpp"

#include "tools/client/request_signer.hpp"
#include "tools/common/mesh.hpp"
#include "tools/lab/faults/real/calls.hpp"

#include <algorithm>
#include <set>

namespace tallymesh::faults {

constexpr std::size_t max_at_once = 100;
constexpr std::chrono::milliseconds answer_within{3000}, again_after{150};

std::string random_id(simulation::random_source& chance) {
  static constexpr char digits[] = "0123456789abcdef";
  std::string id;
  for (int i = 0; i < 32; ++i)
    id += digits[chance.below(16)];
  return id;
}

static std::string filler(std::uint64_t size_bytes) {
  return std::string(static_cast<std::size_t>(std::min(size_bytes, max_filler_bytes)), 'x');
}

std::string operation_line(const std::string& id, std::uint64_t size_bytes) {
  return R"({"id":")" + id
         + R"(","contract":"faults","action":"store","arguments":{"table":"entries","row":{"id":")"
         + id + R"(","filler":")" + filler(size_bytes) + "\"}}}\n";
}

/// A line that changes the row of this ID each time that it is executed. Signed, so that each
/// node which admits the account accepts it.
static std::string signed_line(const std::string& id, std::uint64_t size_bytes,
                               const client::http_target& at) {
  client::connection connection(at);
  const auto line = R"({"id":")" + id
                    + R"(","contract":"faults","action":"add","arguments":{"id":")" + id
                    + R"(","filler":")" + filler(size_bytes) + "\"}}\n";
  const auto signed_text = at.signer->sign(connection, line);
  return signed_text ? *signed_text : line; // the node is down
}

static bool is_temporary_refusal(std::string_view code) {
  return code == "overloaded" || code == "unavailable" || code == "archived";
}

clients::clients(const script& script, std::uint64_t seed,
                 std::vector<client::http_target> gateways, clock::time_point began,
                 const std::vector<account_gateways>& accounts)
    : script_(script), began_(began), chance_(simulation::mix(seed ^ 0x636C69656E74)) {
  // The script's parties begin with its nodes, so the number of a node is also the index of its
  // client.
  for (auto& each : gateways) {
    clients_.emplace_back();
    clients_.back().node = script.parties[clients_.size() - 1].node;
    clients_.back().target = std::move(each);
  }
  auto account = accounts.begin();
  for (const auto& each : script.statements)
    if (each.type == statement::kind::load)
      plan(each.puts,
           each.puts.is_shared ? add_clients(*account++) : std::vector<std::size_t>());
  const auto unreliable = script.byzantine();
  for (auto& each : clients_) {
    each.believes =
        std::find(unreliable.begin(), unreliable.end(), each.node) == unreliable.end();
    std::stable_sort(each.to_come.begin(), each.to_come.end(),
                     [](const auto& a, const auto& b) { return a.when < b.when; });
  }
  for (auto& each : clients_)
    each.worker = std::thread([this, &each] { work(each); });
}

clients::~clients() {
  {
    const std::scoped_lock lock(guard_);
    stopping_ = true;
  }
  changed_.notify_all();
  for (auto& each : clients_)
    each.worker.join();
}

/// Adds a client for each gateway of a shared account. Returns their indexes in `clients_`.
std::vector<std::size_t> clients::add_clients(const account_gateways& account) {
  std::vector<std::size_t> indexes;
  for (const auto& [node, target] : account) {
    indexes.push_back(clients_.size());
    clients_.emplace_back();
    clients_.back().node = node;
    clients_.back().target = target;
  }
  return indexes;
}

/// `sharing`: the clients that all submit each operation. If there are none, one node gets it.
void clients::plan(const load& load, const std::vector<std::size_t>& sharing) {
  const auto at = script_.nodes_of(load);
  const auto unreliable = script_.byzantine();
  const auto until = std::min(load.until.value_or(script_.heal), script_.heal);
  const auto gap_us = static_cast<std::int64_t>(1'000'000 / load.rate_per_s);
  // The gaps are random, and on average they give the rate.
  for (auto when = load.from; when < until;
       when +=
       duration(std::max<std::int64_t>(1, chance_.between(gap_us / 2, gap_us * 3 / 2)))) {
    if (load.makes_calls()) {
      clients_[load.calls.front().author].to_come.push_back(
          plan_call(load.calls, ++rounds_, when));
      continue;
    }
    const auto node = chance_.pick(at);
    planned next{when, random_id(chance_), {}};
    if (!sharing.empty()) {
      next.line = signed_line(next.id, load.size_bytes, clients_[sharing.front()].target);
      for (const auto each : sharing)
        clients_[each].to_come.push_back(next);
      continue;
    }
    next.line = operation_line(next.id, load.size_bytes);
    // Clients that use only Byzantine nodes have no guarantees.
    if (std::find(unreliable.begin(), unreliable.end(), node) == unreliable.end())
      clients_[node].to_come.push_back(std::move(next));
  }
}

clients::planned clients::plan_call(std::span<const call> calls, std::uint64_t round,
                                    duration when) {
  auto operation = operation_of(calls.front(), round);
  operation.id = random_id(chance_);
  return {when, operation.id, operation.to_json() + '\n', calls, round};
}

void clients::begin(submitter& self, planned operation) {
  const bool is_call = !operation.calls.empty();
  history_.submitted(operation.id, self.node, now(),
                     is_call ? describe_with_line(operation.calls.front(), script_) : "");
  if (is_call) self.calls.push_back(operation.id);
  self.unanswered.push_back(std::move(operation));
}

duration clients::now() const {
  return std::chrono::duration_cast<std::chrono::milliseconds>(clock::now() - began_);
}

client_history clients::history() const {
  const std::scoped_lock lock(guard_);
  return history_;
}

std::size_t clients::open() const {
  const std::scoped_lock lock(guard_);
  std::set<std::string> found;
  const auto add = [&](const planned& each) {
    if (!history_.is_acknowledged(each.id)) found.insert(each.id);
  };
  for (const auto& each : clients_) {
    std::for_each(each.to_come.begin(), each.to_come.end(), add);
    std::for_each(each.unanswered.begin(), each.unanswered.end(), add);
  }
  return found.size();
}

std::uint64_t clients::settled() const {
  const std::scoped_lock lock(guard_);
  return settled_;
}

std::vector<operation_name> clients::calls_of(std::size_t party) const {
  const std::scoped_lock lock(guard_);
  return clients_[party].calls;
}

void clients::work(submitter& self) {
  client::connection connection(self.target);
  std::unique_lock lock(guard_);
  while (!stopping_) {
    for (; !self.to_come.empty() && self.to_come.front().when <= now();
         self.to_come.pop_front())
      begin(self, std::move(self.to_come.front()));
    // Another node may have answered.
    std::erase_if(self.unanswered,
                  [&](const planned& each) { return history_.is_acknowledged(each.id); });
    if (self.unanswered.empty() && self.to_come.empty())
      changed_.wait(lock);
    else if (self.unanswered.empty())
      changed_.wait_until(lock,
                          began_ + self.to_come.front().when + std::chrono::milliseconds(1));
    else if (!hand_in(connection, self))
      changed_.wait_for(lock, again_after, [this] { return stopping_; });
  }
}

/// Submits the oldest unanswered operations. Called with the lock, which is released during the
/// request. Meanwhile, other threads only append to `self.unanswered`, so the line numbers in
/// the answer stay valid. False if no operation has got its final answer.
bool clients::hand_in(client::connection& connection, submitter& self) {
  std::string lines;
  std::size_t count = 0;
  for (const auto& each : self.unanswered) {
    if (count == max_at_once) break;
    ++count;
    lines += each.line;
  }
  guard_.unlock();
  const auto answer = connection.submit_lines(
      std::move(lines), {{"wait", "finalized"}, {"timeout_ms", answer_within.count()}},
      answer_within + std::chrono::seconds(2));
  guard_.lock();
  const auto before = history_.acknowledgements();
  if (answer && answer->status == 200 && self.believes) take_answers(self, answer->body);
  return history_.acknowledgements() > before;
}

void clients::take_answers(const submitter& self, const std::string& body) {
  for (std::size_t at = 0; at < body.size();) {
    const auto end = std::min(body.find('\n', at), body.size());
    const auto line = api::parse<api::result_line>(std::string_view(body).substr(at, end - at));
    at = end + 1;
    if (!line) continue;
    if (const auto* receipt = std::get_if<api::receipt>(&*line)) take_receipt(self, *receipt);
    // The runner's own operations are valid, so they are repeated whatever the gateway says. A
    // call can have a mistake, and then the author of the script should learn of it at once.
    const auto* refused = std::get_if<api::refused_line>(&*line);
    if (!refused || is_temporary_refusal(refused->code)) continue;
    if (refused->line == 0 || refused->line > self.unanswered.size()) continue;
    if (const auto& operation = self.unanswered[refused->line - 1]; !operation.calls.empty())
      history_.refused(operation.id, self.node, now(), refused->code + ": " + refused->detail);
  }
}

void clients::take_receipt(const submitter& self, const api::receipt& receipt) {
  if (history_.is_acknowledged(receipt.id)) return;
  if (!receipt.ok)
    return history_.refused(receipt.id, self.node, now(),
                            has_expired(receipt.result) ? receipt.result
                                                        : receipt.explanation());
  history_.acknowledged(receipt.id, self.node, now());
  settled_ += receipt.effects.settled;
  const auto done = std::ranges::find(self.unanswered, receipt.id, &planned::id);
  if (done == self.unanswered.end() || done->calls.size() < 2) return;
  auto next = plan_call(done->calls.subspan(1), done->round, now());
  auto& author = clients_[next.calls.front().author];
  begin(author, std::move(next));
  changed_.notify_all();
}

} // namespace tallymesh::faults
