// SOAP 1.1 and 1.2: translates messages to the typed interface, and its results to messages.
// API.md describes them. Runs on a worker; `token_of` and `refuse` on any thread.
#pragma once

#include "actors/gateway/routing/route.hpp"
#include "actors/gateway/soap/published_contracts.hpp"

namespace tallymesh::gateway::soap {

/// The limit in bytes for a body that must be read to find the client's token.
inline constexpr std::size_t max_body_without_token = 64 * 1024;

/// The token where only SOAP clients put it: the password of HTTP Basic authentication, or of a
/// UsernameToken (WS-Security) in the body. Empty if there is none.
std::string token_of(const request& received);

/// A fault, in the version of SOAP that the client uses.
response refuse(const error& failure, const url_parameters& parameters, const request& received,
                const principal* sender);

class adapter {
public:
  result<response> get_wsdl(const call& handled);
  result<void> take_message(const call_ptr& handled, const responder& respond);

private:
  result<void> perform(const call_ptr& handled, const responder& respond);

  published_contracts published_;
};

} // namespace tallymesh::gateway::soap
