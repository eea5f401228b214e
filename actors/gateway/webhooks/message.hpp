// An event as the target of a webhook gets it: a CloudEvent 1.0 in JSON, signed as Standard
// Webhooks 1.0 describes it. Pure functions; any thread.
#pragma once

#include "actors/gateway/webhooks/webhook.hpp"

namespace tallymesh::gateway {

struct webhook_message {
  std::string id;
  std::string timestamp; ///< seconds since 1970
  std::string signatures;
  std::string body;
};

/// "whpk_" and the key in Base64.
std::string public_text(const webhook_key& key);
/// "whsec_" and the secret of the v1 signatures in Base64. It is derived from the key.
std::string secret_text(const webhook_key& key);

/// `source`: a URI that names mesh and node.
webhook_message make_message(const webhook& hook, std::string_view source,
                             const chain_event& event, std::int64_t now_ms,
                             std::span<const recovery_plan> recoveries = {});

} // namespace tallymesh::gateway
