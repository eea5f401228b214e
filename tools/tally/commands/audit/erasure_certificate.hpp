// `tally erase --certificate`: fetches the certificate of an erasure, verifies it and shows it.
// Main thread.
#pragma once

#include "tools/tally/certificates/trust.hpp"

namespace tallymesh::tally {

struct certificate_request {
  std::string operation;
  std::string table, key; ///< if they are given, the certificate must cover them
  std::string to;         ///< a file for it; can be empty
};

/// Exit codes: ok, complete; partial, complete except for some places; differs, waiting.
exit_code show_erasure(const certificate_request& request, const gateway_options& where,
                       const trust_anchor& anchor, const invocation& args);

} // namespace tallymesh::tally
