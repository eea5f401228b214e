#include "tests/simulation/sync_drivers/mesh.hpp"

#include "tests/unit/gateway/gateway_fixture.hpp"

namespace tallymesh::sync_drivers {

mesh::mesh(const std::string& contract, const std::vector<std::string>& accounts)
    : gateway_(std::make_unique<gateway::testing::test_gateway>(
        gateway::api_limits(), gateway::webhook_settings(), std::vector{contract}, accounts)) {
  gateway_->node.follows_orders = true;
  gateway_->executed(gateway_->node.make_block());
}

mesh::~mesh() = default;

client::connection mesh::connect(const std::string& account,
                                 std::function<fault()> before_request) {
  client::http_target target{.host = "simulated", .token = account};
  target.transport = [=, this](const client::http_request& request) {
    return answer(account, request, before_request ? before_request() : fault::none);
  };
  return client::connection(std::move(target));
}

std::uint64_t mesh::make_block() {
  if (gateway_->node.pending_count() > 0) gateway_->executed(gateway_->node.make_block());
  return gateway_->node.ledger->head()->height;
}

result<client::http_response> mesh::answer(const std::string& account,
                                           const client::http_request& request, fault planned) {
  const auto lost = make_error(errc::unavailable, "planted fault");
  if (planned == fault::request_lost) return lost;
  const bool is_post = request.method == client::http_method::post;
  const auto answered = gateway_->ask(is_post ? "POST" : "GET", request.path, request.body,
                                      request.content_type, account);
  while (!gateway_->rounds.empty())
    for (const auto round : std::exchange(gateway_->rounds, {}))
      gateway_->subscriptions.round_ended(round);
  if (!answered.arrived() && is_post && planned != fault::block_late) make_block();
  if (!answered.arrived()) gateway_->expire(std::chrono::steady_clock::time_point::max());
  if (planned == fault::answer_lost) return lost;
  const auto& given = answered.get();
  client::http_response response{given.status, given.content_type, given.body, {}};
  if (on_response) on_response(request, response);
  return response;
}

} // namespace tallymesh::sync_drivers
