// Creates the TLS certificate of a gateway, for `tally node prepare`. Any thread.
#pragma once

#include "messages/base/result.hpp"

#include <string>

namespace tallymesh::tally {

struct tls_identity {
  std::string certificate, key; ///< PEM
};
/// A self-signed certificate for `host` (a name or an address) and for loopback. Errors:
/// bad_config.
result<tls_identity> make_tls_identity(const std::string& host);

} // namespace tallymesh::tally
