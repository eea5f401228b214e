// Finds the gateways that a command talks to, by a mesh directory or by URL.
// Main thread; a gateway may be moved to another.
#pragma once

#include "configs/node_config.hpp"
#include "contracts/encryption/unreadable.hpp"
#include "tools/client/connection.hpp"
#include "tools/common/cli.hpp"

#include <boost/json.hpp>
#include <filesystem>

namespace tallymesh::tally {

namespace json = boost::json;
using client::table_name, client::unless_empty;
using text::flag_at, text::list_at, text::list_of, text::member, text::number_at,
    text::parse_json, text::text_at;

/// The options --mesh, --node, --url, --as, --token, --sign-with, --ca, --zone and
/// --consistency.
struct gateway_options {
  std::string mesh = "./mesh";
  std::string node, url, token, ca, key_file;
  std::string account = "admin"; ///< whose token in the mesh directory to use
  /// Empty: latest, so that a command sees what earlier ones did at any node.
  std::string consistency{};

  /// `with_node`: adds --node, for commands that talk to one node.
  void declare(command& to, bool with_node);
  /// For commands that look at the nodes themselves, and must work without a quorum. They read
  /// what each node has, and have no --consistency.
  void declare_for_nodes(command& to, bool with_node);
  bool is_about_nodes = false;
  bool needs_token = true; ///< false: no saved token is read
};

struct gateway {
  std::string node; ///< the URL if the name is not known
  client::http_target target;
  std::filesystem::path directory; ///< of the node; empty if only the URL is known
};

enum class with_retired : bool { no, yes };
/// The nodes that have a directory in a mesh directory: those of genesis in its order, then the
/// others by name. In production, this is one. If all are retired, they are returned even with
/// `with_retired::no`. Errors: not_found, bad_config.
result<std::vector<std::string>> nodes_here(const std::filesystem::path& directory,
                                            with_retired all = with_retired::no);
/// The gateways of these nodes, or the one of --url. For an account such as admin@mall, only
/// those that keep its token.
result<std::vector<gateway>> find_gateways(const gateway_options& where,
                                           with_retired all = with_retired::no);
/// The gateway of --url or --node. Otherwise the first one where the account has a token; for
/// an account such as li-na@hq, another node than hq is preferred.
result<gateway> find_gateway(const gateway_options& where);

/// Where a mesh directory keeps the token of an account, for --as. Accounts of the node's own
/// party can be named with or without it.
std::filesystem::path token_file(const std::filesystem::path& node_directory,
                                 std::string_view account);
/// Exists if `tally node remove` has seen the node leave.
std::filesystem::path retired_file(const std::filesystem::path& node_directory);
/// The pid file and the log of a node.
std::filesystem::path pid_file(const std::filesystem::path& node_directory);
std::filesystem::path log_file(const std::filesystem::path& node_directory);

std::vector<client::http_target> targets_of(const std::vector<gateway>& gateways);
/// One connection for each gateway.
std::vector<client::connection> clients_of(const std::vector<gateway>& gateways,
                                           const client::connection_options& options = {});
/// Calls `work` with each number below `count`, each on a thread of its own.
void in_parallel(std::size_t count, const std::function<void(std::size_t)>& work);

void print_json(const json::value& x);
/// For a struct of messages/api, or a list of them.
template <class Body>
requires described_struct<Body> || is_instance_of<Body, std::vector> json::value
json_tree(const Body& body) {
  return json::parse(api::to_json(body), {}, {.max_depth = 64});
}
void print_json(const described_struct auto& body) { print_json(json_tree(body)); }
template <described_struct Body>
void print_json(const std::vector<Body>& list) {
  print_json(json_tree(list));
}

// In the following functions, `ask` takes a connection and returns a result.

/// Asks all gateways in parallel; answers in the same order.
template <class Ask, class Answer = std::invoke_result_t<Ask, client::connection&>>
std::vector<Answer> ask_all(std::vector<client::connection>& clients, Ask ask) {
  std::vector<Answer> answers(clients.size(), make_error(errc::unavailable, "was not asked"));
  in_parallel(clients.size(),
              [&](std::size_t i) { answers[i] = std::invoke(ask, clients[i]); });
  return answers;
}
/// Asks the gateway of `where`.
template <class Ask>
std::invoke_result_t<Ask, client::connection&> ask_one(const gateway_options& where, Ask ask) {
  TALLYMESH_TRY(const auto at, find_gateway(where));
  client::connection client(at.target);
  return std::invoke(ask, client);
}
/// The body of a simple command: asks one gateway, and prints the answer as JSON or with
/// `print`.
template <class Ask, class Print>
exit_code print_answer(const gateway_options& where, const invocation& args, Ask ask,
                       Print print, exit_code (*on_error)(const error&) = report) {
  const auto at = find_gateway(where);
  if (!at) return report(at.error());
  client::connection client(at->target);
  const auto answer = std::invoke(ask, client);
  if (!answer) return on_error(answer.error());
  if (args.json())
    print_json(*answer);
  else
    print(*answer);
  return exit_code::ok;
}

using contracts::encryption::unreadable_cause;
/// The same for a field of a row in JSON.
std::string_view unreadable_cause(const json::value& field);
/// "(encrypted)" if the value is masked or for other readers. Otherwise the text has the cause,
/// such as "(encrypted: no key)".
std::string unreadable_text(std::string_view why);

/// Text without quotes, "-" for null, `unreadable_text` for an unreadable value, anything else
/// as JSON.
std::string shown(const json::value& x);

/// Calls `done` every `interval` until it returns true or the time limit is reached.
bool poll_until(std::chrono::milliseconds limit, std::chrono::milliseconds interval,
                const std::function<bool()>& done);

} // namespace tallymesh::tally
