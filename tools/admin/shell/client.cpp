#include "tools/admin/shell/client.hpp"

#include "actors/peer_link/links.hpp"

#include "actors/runtime/log.hpp"
#include "messages/protocol/wire.hpp"
#include <caf/all.hpp>
#include <caf/io/middleman.hpp>
#include <condition_variable>
#include <mutex>
#include <set>

namespace tallymesh::tally {

namespace {

using introspection::answer;

const std::string no_link = "no link: ";

caf::actor_system_config& quiet(caf::actor_system_config& config) {
  config.load<caf::io::middleman>();
  config.set("scheduler.policy", caf::atom("sharing"))
      .set("scheduler.max-threads", std::size_t{1});
  return config;
}

} // namespace

/// Written by the actor that receives from the links, read by the main thread.
struct mesh_client::shared_state {
  struct node {
    std::string name;
    caf::actor handle; ///< of the node's introspector, while connected
    std::optional<peer_link::link_failure> failure; ///< the last one since it was connected
    bool was_up = false;

    std::string trouble() const { return failure ? failure->text : "still connecting"; }
  };
  /// Answers wait as frames, and are decoded when they are read. We limit their number for each
  /// question, and their bytes in total. If a node sends faster than we read, some are dropped.
  static constexpr std::size_t max_waiting = 64, max_waiting_bytes = 4 * 1024 * 1024;
  struct open_question {
    node_index node = 0;
    bool is_stream = false; ///< a stream; other questions have one answer
  };
  struct waiting {
    shared_frame frame; ///< none: the failure is ours, not the node's
    answer content;
    bool is_link_lost = false;
  };
  mutable std::mutex lock;
  mutable std::condition_variable changed;
  std::map<node_index, node> nodes;
  std::map<std::uint32_t, open_question> open; ///< questions that are not fully answered yet
  std::map<std::uint32_t, std::deque<waiting>> answers;
  std::size_t waiting_bytes = 0;
  std::vector<std::string> notices;
  std::uint32_t last_number = 0;

  void up(node_index index, const caf::actor& handle) {
    const std::lock_guard guard(lock);
    auto& link = nodes[index];
    link.handle = handle;
    link.failure.reset();
    if (link.was_up) notices.push_back(link.name + " is back");
    link.was_up = true;
    changed.notify_all();
  }
  void down(node_index index) {
    const std::lock_guard guard(lock);
    auto& link = nodes[index];
    link.handle = nullptr;
    fail_all(index, no_link + "it was lost", /*is_link_lost=*/true);
  }
  /// Fails all open questions to this node.
  void fail_all(node_index index, const std::string& why, bool is_link_lost) {
    for (auto at = open.begin(); at != open.end();)
      if (at->second.node == index) {
        answers[at->first].push_back(
            {nullptr, {at->first, /*last=*/true, why, {}}, is_link_lost});
        at = open.erase(at);
      } else {
        ++at;
      }
    changed.notify_all();
  }
  void frame(node_index sender, const shared_frame& raw) {
    const auto head = introspection::head_of_answer(*raw);
    const std::lock_guard guard(lock);
    if (!head) // the number of the question is unknown
      return fail_all(sender, "invalid answer: " + head.error().context,
                      /*is_link_lost=*/false);
    const auto at = open.find(head->number);
    if (at == open.end() || at->second.node != sender) return;
    // A question that is no stream ends with its first answer, whatever the node says.
    const bool last = head->last || !at->second.is_stream;
    auto& queue = answers[head->number];
    const bool has_room =
        queue.size() < max_waiting && waiting_bytes + raw->size() <= max_waiting_bytes;
    // Without room, an answer in the middle of a stream is dropped. The last one is replaced by
    // a failure, because the reader must learn that the question has ended.
    if (!has_room && !last) return;
    if (has_room) {
      waiting_bytes += raw->size();
      queue.push_back({raw, {}});
    } else {
      queue.push_back(
          {nullptr,
           {head->number, /*last=*/true, "the node sends faster than the shell can read", {}}});
    }
    if (last) open.erase(at);
    changed.notify_all();
  }
  void forget(std::uint32_t number) {
    open.erase(number);
    const auto at = answers.find(number);
    if (at == answers.end()) return;
    for (const auto& each : at->second)
      if (each.frame) waiting_bytes -= each.frame->size();
    answers.erase(at);
  }
  void failed(node_index index, const peer_link::link_failure& failure) {
    const std::lock_guard guard(lock);
    auto& link = nodes[index];
    link.failure = failure;
    if (failure.type == peer_link::link_failure::kind::lost)
      notices.push_back(link.name + " is lost: " + failure.text + "; trying again");
    changed.notify_all();
  }
};

struct mesh_client::running_system {
  caf::actor_system_config config;
  caf::actor_system system{quiet(config)};
  caf::actor sink, links;

  ~running_system() {
    caf::anon_send_exit(links, caf::exit_reason::user_shutdown);
    caf::anon_send_exit(sink, caf::exit_reason::user_shutdown);
  }
};

mesh_client::mesh_client(const configs::genesis& mesh, const signing_key& key,
                         const std::vector<node_index>& nodes,
                         std::optional<signing_key> member_key)
    : state_(std::make_shared<shared_state>()) {
  peer_link::link_settings settings{.own_index = 0, .link_key = key, .chain = mesh.chain};
  settings.as_operator = true;
  settings.member_key = std::move(member_key);
  settings.timing.handshake_deadline = milliseconds(2000); // a user is waiting
  for (const auto index : nodes) {
    const auto& each = mesh.nodes[index];
    state_->nodes[index].name = each.name;
    settings.peers.push_back(
        {index, each.name, each.address.host, each.address.port, each.link_key});
  }
  settings.on_failure = std::bind_front(&shared_state::failed, state_);
  spdlog::default_logger()->set_level(
      spdlog::level::off); // the links would write to the screen
  running_ = std::make_unique<running_system>();
  running_->sink = running_->system.spawn(
      [](caf::event_based_actor* self, std::shared_ptr<shared_state> state) -> caf::behavior {
        self->set_default_handler(caf::drop);
        return {
            [=](up_atom, node_index index, const caf::actor& handle) {
              state->up(index, handle);
            },
            [=](down_atom, node_index index) { state->down(index); },
            [=](frame_atom, node_index sender, const shared_frame& frame) {
              state->frame(sender, frame);
            },
        };
      },
      state_);
  running_->links = peer_link::spawn_links(running_->system, settings, running_->sink);
}

mesh_client::~mesh_client() {
  {
    const std::lock_guard guard(state_->lock);
    for (auto& [index, each] : state_->nodes)
      each.handle = nullptr;
  }
  running_.reset();
}

bool mesh_client::is_up(node_index node) const {
  const std::lock_guard guard(state_->lock);
  const auto at = state_->nodes.find(node);
  return at != state_->nodes.end() && at->second.handle != nullptr;
}

void mesh_client::wait_for(const std::vector<node_index>& nodes, milliseconds limit) const {
  std::unique_lock guard(state_->lock);
  state_->changed.wait_for(guard, limit, [&] {
    return std::all_of(nodes.begin(), nodes.end(), [&](node_index each) {
      const auto& link = state_->nodes[each];
      return link.handle != nullptr || link.failure.has_value();
    });
  });
}

std::string mesh_client::trouble(node_index node) const {
  const std::lock_guard guard(state_->lock);
  return state_->nodes[node].trouble();
}

bool mesh_client::refuses_key(node_index node) const {
  const std::lock_guard guard(state_->lock);
  const auto& failure = state_->nodes[node].failure;
  return failure && failure->type == peer_link::link_failure::kind::key_refused;
}

std::vector<std::string> mesh_client::take_notices() {
  const std::lock_guard guard(state_->lock);
  return std::exchange(state_->notices, {});
}

std::uint32_t mesh_client::begin(node_index node, introspection::topic about,
                                 value_map arguments) {
  return send(node, about, std::move(arguments), /*is_stream=*/true);
}

std::uint32_t mesh_client::send(node_index node, introspection::topic about,
                                value_map arguments, bool is_stream) {
  caf::actor handle;
  std::uint32_t number = 0;
  {
    const std::lock_guard guard(state_->lock);
    number = ++state_->last_number;
    auto& link = state_->nodes[node];
    handle = link.handle;
    if (!handle) {
      state_->answers[number].push_back({nullptr,
                                         {number, /*last=*/true, no_link + link.trouble(), {}},
                                         /*is_link_lost=*/true});
      return number;
    }
    state_->open[number] = {node, is_stream};
  }
  caf::anon_send(handle, frame_atom::value,
                 std::make_shared<const bytes>(introspection::make_frame(
                     introspection::question{number, about, std::move(arguments)})));
  return number;
}

std::optional<received_answer> mesh_client::next(std::uint32_t number, milliseconds limit) {
  std::unique_lock guard(state_->lock);
  auto& waiting = state_->answers[number];
  if (!state_->changed.wait_for(guard, limit, [&] { return !waiting.empty(); }))
    return std::nullopt;
  auto first = std::move(waiting.front());
  waiting.pop_front();
  if (first.frame) state_->waiting_bytes -= first.frame->size();
  const bool ended = waiting.empty() && !state_->open.contains(number);
  if (ended) state_->answers.erase(number);
  guard.unlock();
  if (!first.frame) return received_answer{std::move(first.content), first.is_link_lost};
  auto read = introspection::open_answer(*first.frame);
  if (!read)
    return received_answer{{number, ended, "invalid answer: " + read.error().context, {}}};
  // We decide which answer is the last, not the node. A reader that trusted the node's flag
  // could wait for an answer that `frame` will never queue.
  read->last = ended;
  return received_answer{std::move(*read)};
}

void mesh_client::end(node_index node, std::uint32_t number) {
  bool is_open = false;
  {
    const std::lock_guard guard(state_->lock);
    is_open = state_->open.contains(number);
    state_->forget(number);
  }
  if (!is_open) return;
  (void)ask(node, introspection::topic::stop, to_map(introspection::stop_arguments{number}));
}

// A failure while the link is `up` counts as a refusal by the node.
static result<value_map> outcome(std::optional<received_answer> response, bool up) {
  if (!response)
    return make_error(errc::unavailable, "timeout: the node hangs or is overloaded");
  if (!response->failure.empty())
    return make_error(up ? errc::forbidden : errc::unavailable, response->failure);
  return std::move(response->body);
}

result<value_map> mesh_client::ask(node_index node, introspection::topic about,
                                   value_map arguments, milliseconds limit) {
  const auto number = send(node, about, std::move(arguments), /*is_stream=*/false);
  auto first = next(number, limit);
  {
    const std::lock_guard guard(state_->lock);
    state_->forget(number);
  }
  return outcome(std::move(first), is_up(node));
}

std::vector<result<value_map>> mesh_client::ask_all(const std::vector<node_index>& nodes,
                                                    introspection::topic about,
                                                    const value_map& arguments,
                                                    milliseconds limit) {
  const auto end = std::chrono::steady_clock::now() + limit;
  std::vector<std::uint32_t> numbers;
  for (const auto each : nodes)
    numbers.push_back(send(each, about, arguments, /*is_stream=*/false));
  std::vector<result<value_map>> out;
  for (std::size_t i = 0; i < nodes.size(); ++i) {
    const auto left =
        std::chrono::duration_cast<milliseconds>(end - std::chrono::steady_clock::now());
    auto first = next(numbers[i], std::max(left, milliseconds(0)));
    {
      const std::lock_guard guard(state_->lock);
      state_->forget(numbers[i]);
    }
    out.push_back(outcome(std::move(first), is_up(nodes[i])));
  }
  return out;
}

} // namespace tallymesh::tally
