// A node with the real gateway, executor and ledger, without consensus, sockets or threads.
// Each request with operations makes a block. One thread.
#pragma once

#include "tools/client/connection.hpp"

#include <memory>

namespace tallymesh::gateway::testing {
class test_gateway;
}

namespace tallymesh::sync_drivers {

enum class fault { none, request_lost, answer_lost, block_late };

class mesh {
public:
  /// The names of the accounts begin with "guest-".
  mesh(const std::string& contract, const std::vector<std::string>& accounts);
  ~mesh();

  /// `before_request` can do other work, and says what happens to the request.
  client::connection connect(const std::string& account,
                             std::function<fault()> before_request = {});
  /// Of the operations that were late. Returns the height.
  std::uint64_t make_block();

  /// If set, it sees each response before its client does. It can change it, or do other work.
  std::function<void(const client::http_request&, client::http_response&)> on_response;

private:
  result<client::http_response> answer(const std::string& account,
                                       const client::http_request& request, fault planned);

  std::unique_ptr<gateway::testing::test_gateway> gateway_;
};

} // namespace tallymesh::sync_drivers
