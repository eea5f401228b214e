#include "tools/lab/faults/real/clients.hpp"

#include "tools/client/request_signer.hpp"
#include "tools/common/mesh.hpp"

#include <algorithm>
#include <set>

namespace tallymesh::faults {

constexpr std::size_t max_at_once = 100;
constexpr std::uint64_t max_filler = 4000; ///< limit of the field in the contract
constexpr std::chrono::milliseconds answer_within{3000}, again_after{150}, idle_poll{20};

std::string random_id(simulation::random_source& chance) {
  static constexpr char digits[] = "0123456789abcdef";
  std::string id;
  for (int i = 0; i < 32; ++i)
    id += digits[chance.below(16)];
  return id;
}

static std::string filler(std::uint64_t size_bytes) {
  return std::string(static_cast<std::size_t>(std::min(size_bytes, max_filler)), 'x');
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
  client::connection over(at);
  const auto line = R"({"id":")" + id
                    + R"(","contract":"faults","action":"add","arguments":{"id":")" + id
                    + R"(","filler":")" + filler(size_bytes) + "\"}}\n";
  const auto signed_text = at.signer->sign(over, line);
  return signed_text ? *signed_text : line; // the node is down
}

clients::clients(const script& script, std::uint64_t seed,
                 std::vector<client::http_target> nodes, clock::time_point began,
                 const std::vector<account_gateways>& accounts)
    : began_(began) {
  simulation::random_source chance(simulation::mix(seed ^ 0x636C69656E74));
  for (auto& each : nodes) {
    clients_.emplace_back();
    clients_.back().node = static_cast<std::uint16_t>(clients_.size() - 1);
    clients_.back().target = std::move(each);
  }
  auto account = accounts.begin();
  for (const auto& each : script.statements)
    if (each.type == statement::kind::load)
      plan(each.puts, script,
           each.puts.is_shared ? add_clients(*account++) : std::vector<std::size_t>(), chance);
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
  stopped_.notify_all();
  for (auto& each : clients_)
    each.worker.join();
}

/// Returns their places in `clients_`.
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
void clients::plan(const load& load, const script& script,
                   const std::vector<std::size_t>& sharing, simulation::random_source& chance) {
  const auto at = script.nodes_of(load);
  const auto unreliable = script.byzantine();
  const auto until = std::min(load.until.value_or(script.heal), script.heal);
  const auto gap_us = static_cast<std::int64_t>(1'000'000 / load.rate_per_s);
  for (auto when = load.from; when < until;
       when +=
       duration(std::max<std::int64_t>(1, chance.between(gap_us / 2, gap_us * 3 / 2)))) {
    const auto node = chance.pick(at);
    planned next{when, random_id(chance), {}};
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

void clients::work(submitter& self) {
  client::connection over(self.target);
  std::unique_lock lock(guard_);
  while (!stopping_) {
    for (; !self.to_come.empty() && self.to_come.front().when <= now();
         self.to_come.pop_front()) {
      history_.submitted(self.to_come.front().id, self.node, now());
      self.unanswered.push_back(std::move(self.to_come.front()));
    }
    // Another node may have answered.
    std::erase_if(self.unanswered,
                  [&](const planned& each) { return history_.is_acknowledged(each.id); });
    if (self.unanswered.empty()) {
      if (self.to_come.empty()) return;
      stopped_.wait_for(lock, idle_poll);
      continue;
    }
    if (!hand_in(over, self)) stopped_.wait_for(lock, again_after);
  }
}

/// Submits the open operations. Called with the lock, which is released during the request.
/// False if there was no answer.
bool clients::hand_in(client::connection& over, submitter& self) {
  std::string lines;
  std::size_t count = 0;
  for (const auto& each : self.unanswered) {
    if (count++ == max_at_once) break;
    lines += each.line;
  }
  guard_.unlock();
  const auto answer = over.submit_lines(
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
    const auto line = api::parse<api::receipt>(std::string_view(body).substr(at, end - at));
    at = end + 1;
    if (!line) continue;
    const auto id = line->id;
    // For example, an operation that expired because the clock of the node is wrong.
    if (!line->ok)
      history_.refused(id, self.node, now(), line->result);
    else
      history_.acknowledged(id, self.node, now());
  }
}

} // namespace tallymesh::faults
