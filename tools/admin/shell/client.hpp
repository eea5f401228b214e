// Connects to the introspectors of the nodes with an operator's key, and asks them questions.
// Reconnects automatically. Main thread, except where noted.
//
// Each question gets a number, which its answers repeat. The links run in an actor system of
// their own, whose actor queues the answers by number until the main thread takes them. When a
// link is lost, each open question to that node gets a last answer that says so; nothing is
// asked again.
#pragma once

#include "configs/genesis.hpp"
#include "messages/introspection/reports.hpp"

#include <chrono>
#include <memory>

namespace tallymesh::tally {

using std::chrono::milliseconds;

struct received_answer : introspection::answer {
  bool is_link_lost = false; ///< then this is not an answer of the node
};

class mesh_client {
public:
  /// Starts connecting to `nodes` (indexes in `mesh.nodes`). `member_key`: the link key of a
  /// member, for nodes that do not list `key`.
  mesh_client(const configs::genesis& mesh, const signing_key& key,
              const std::vector<node_index>& nodes, std::optional<signing_key> member_key = {});
  ~mesh_client();
  mesh_client(const mesh_client&) = delete;
  mesh_client& operator=(const mesh_client&) = delete;

  bool is_up(node_index node) const;
  /// Waits until the link to each node is up or has failed, or until the timeout.
  void wait_for(const std::vector<node_index>& nodes, milliseconds limit) const;
  /// Why a node is not connected, in one line.
  std::string trouble(node_index node) const;
  /// Whether it is not connected because it does not admit our key.
  bool refuses_key(node_index node) const;
  /// Changes since the last call, such as "link to hq lost: ..." or "hq is back".
  std::vector<std::string> take_notices();

  /// Errors: unavailable (no connection or timeout), forbidden (the node has refused, with its
  /// reason, or its answer is invalid).
  result<value_map> ask(node_index node, introspection::topic about, value_map arguments = {},
                        milliseconds limit = milliseconds(3000));
  /// Asks all nodes in parallel; answers in the same order.
  std::vector<result<value_map>> ask_all(const std::vector<node_index>& nodes,
                                         introspection::topic about,
                                         const value_map& arguments = {},
                                         milliseconds limit = milliseconds(3000));
  /// The same for the topic of `Report`, and with its type.
  template <class Report>
  std::vector<result<Report>> ask_all(const std::vector<node_index>& nodes,
                                      const value_map& arguments = {},
                                      milliseconds limit = milliseconds(3000)) {
    std::vector<result<Report>> reports;
    for (const auto& body : ask_all(nodes, Report::subject, arguments, limit))
      if (body)
        reports.emplace_back(introspection::from_map<Report>(*body));
      else
        reports.emplace_back(body.error());
    return reports;
  }

  /// Starts a question with several answers.
  std::uint32_t begin(node_index node, introspection::topic about, value_map arguments);
  /// The next answer, or nothing after the timeout.
  std::optional<received_answer> next(std::uint32_t number, milliseconds limit);
  /// Tells the node to stop, and discards the remaining answers.
  void end(node_index node, std::uint32_t number);

private:
  std::uint32_t send(node_index node, introspection::topic about, value_map arguments,
                     bool is_stream);

  struct shared_state;
  struct running_system;
  std::shared_ptr<shared_state> state_;
  std::unique_ptr<running_system> running_;
};

} // namespace tallymesh::tally
