// `tally job`: what a node runs for the console. A job reads a request and perhaps a file, and
// prints its progress and its result as lines of JSON. README.md describes the requests. Main
// thread.
#pragma once

#include "tools/common/mesh.hpp"

namespace tallymesh::tally::job {

/// The uploaded file in the working directory, where the job can also create files.
inline constexpr const char* uploaded_file = "file";

struct input {
  json::value request;   ///< an object, from the browser
  gateway_options where; ///< the gateway and the token of this job
};

/// The browser gets an error as {"code": error::name(), "detail": error::context}.
using handler = result<json::value>(const input&);

handler diff, run_sql;

/// A file for the browser to save: {"name", "base64"}. Errors: storage, too_large.
result<json::value> download_of(const std::filesystem::path& file, std::string_view name);

} // namespace tallymesh::tally::job

namespace tallymesh::tally {

void add_job(command& program);

} // namespace tallymesh::tally
