// What `tally verify` needs from the commands that make certificates. Each function verifies
// the text of a file, and prints the result. Main thread.
#pragma once

#include "tools/tally/certificates/parts.hpp"

namespace tallymesh::tally {

exit_code verify_consistency(const std::string& text, const trust_anchor& anchor,
                             const invocation& args);
exit_code verify_erasure(const std::string& text, const trust_anchor& anchor,
                         const invocation& args);

} // namespace tallymesh::tally
