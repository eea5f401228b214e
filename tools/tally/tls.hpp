// TLS certificates of gateways: creates one for `tally init`, and lets a client trust exactly
// one. Any thread.
#pragma once

#include "messages/base/result.hpp"

#include <openssl/types.h>
#include <string>

namespace tallymesh::tally {

struct tls_identity {
  std::string certificate, key; ///< PEM
};
/// A self-signed certificate for `host` (a name or an address) and for loopback. Errors:
/// bad_config.
result<tls_identity> make_tls_identity(const std::string& host);

/// Makes `client` accept only the first certificate of this PEM file, whatever its names and
/// dates are. Errors: those of configs::read_bounded.
result<void> pin_certificate(SSL_CTX& client, const std::string& file);

} // namespace tallymesh::tally
