// Creates and checks the TLS certificate of a gateway, for `tally node`. Any thread.
#pragma once

#include "messages/base/result.hpp"

#include <filesystem>
#include <string>

namespace tallymesh::tally {

struct tls_identity {
  std::string certificate, key; ///< PEM
};
/// A self-signed certificate for `host` (a name or an address) and for loopback. Errors:
/// bad_config.
result<tls_identity> make_tls_identity(const std::string& host);

/// Whether the first certificate in this PEM file names `host`, as a client demands that
/// connects there. Errors: bad_config, those of reading.
result<bool> certificate_names(const std::filesystem::path& file, const std::string& host);

} // namespace tallymesh::tally
