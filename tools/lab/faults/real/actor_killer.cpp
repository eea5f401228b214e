#include "tools/lab/faults/real/actor_killer.hpp"

#include <numeric>

namespace tallymesh::faults {

using introspection::actor_report, introspection::from_map, introspection::topic;
using std::chrono::milliseconds;

namespace {

/// Short, because the main thread waits, and acts that are due must wait too.
constexpr milliseconds for_link{3000}, for_answer{2000}, for_inspection{300};

std::vector<node_index> all_of(const configs::genesis& mesh) {
  std::vector<node_index> all(mesh.nodes.size());
  std::iota(all.begin(), all.end(), node_index{0});
  return all;
}

value_map named(const std::string& actor) {
  return to_map(introspection::actor_arguments{actor});
}

} // namespace

actor_killer::actor_killer(configs::genesis mesh, const signing_key& key)
    : mesh_(std::move(mesh)), client_(mesh_, key, all_of(mesh_)) {}

result<std::unique_ptr<actor_killer>> actor_killer::attach(const std::filesystem::path& mesh) {
  auto genesis = configs::load_genesis(mesh / "genesis.toml");
  if (!genesis) return genesis.error();
  const auto key = signing_key::load(mesh / "operator.key");
  if (!key) return key.error();
  std::unique_ptr<actor_killer> killer(new actor_killer(std::move(*genesis), *key));
  killer->client_.wait_for(all_of(killer->mesh_), for_link);
  return killer;
}

result<actor_killer::killed> actor_killer::kill(std::uint16_t node, const std::string& actor) {
  if (!client_.is_up(node)) client_.wait_for({node}, for_link); // it may have just started
  const auto before = client_.ask(node, topic::actor, named(actor), for_answer);
  if (!before) return before.error();
  const auto done = client_.ask(node, topic::kill, named(actor), for_answer);
  // If the killed actor owns this link, the answer may be lost. So only the restart shows that
  // the actor was killed.
  if (!done && client_.is_up(node)) return done.error();
  return killed{node, actor, from_map<actor_report>(*before).restarts};
}

result<void> actor_killer::pause(std::uint16_t node, const std::string& actor,
                                 milliseconds time) {
  if (!client_.is_up(node)) client_.wait_for({node}, for_link);
  const auto arguments = to_map(introspection::actor_arguments{actor, time.count()});
  TALLYMESH_CHECK(client_.ask(node, topic::pause, arguments, for_answer));
  return {};
}

bool actor_killer::runs_again(const killed& victim) {
  if (!client_.is_up(victim.node)) return false;
  const auto now = client_.ask(victim.node, topic::actor, named(victim.actor), for_inspection);
  if (!now) return false;
  const auto actor = from_map<actor_report>(*now);
  return actor.alive && actor.restarts > victim.starts_before;
}

} // namespace tallymesh::faults
