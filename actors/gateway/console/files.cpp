#include "actors/gateway/console/files.hpp"

#include "actors/gateway/console/embedded.hpp"
#include "actors/gateway/http/content.hpp"

#include <map>

namespace tallymesh::gateway::console {

namespace {

constexpr const char* content_policy = "default-src 'none'; script-src 'self'; style-src "
                                       "'self'; img-src 'self'; connect-src 'self'; "
                                       "base-uri 'none'; form-action 'none'; frame-ancestors "
                                       "'none'; require-trusted-types-for 'script'";

const char* media_type(std::string_view name) {
  if (name.ends_with(".js")) return "text/javascript; charset=utf-8";
  if (name.ends_with(".css")) return "text/css; charset=utf-8";
  return name.ends_with(".svg") ? "image/svg+xml" : "text/html; charset=utf-8";
}

/// The responses for all files, by path. `negotiated` compresses them as it would for a request
/// that accepts this encoding.
auto prepare_files(const char* encoding) {
  std::map<std::string, response, std::less<>> all;
  request probe;
  probe.accept_encoding = encoding;
  for (const auto& each : embedded_files()) {
    const std::string name = each.name;
    response file;
    file.content_type = media_type(name);
    file.body = each.text;
    file.headers = {{"Content-Security-Policy", content_policy},
                    {"Cross-Origin-Opener-Policy", "same-origin"},
                    {"Referrer-Policy", "same-origin"}};
    auto& prepared = all[name == "index.html" ? "/" : "/console/" + name];
    negotiated(probe,
               [&](response response) { prepared = std::move(response); })(std::move(file));
  }
  return all;
}

} // namespace

response file_at(std::string_view path, bool gzip) {
  static const auto as_written = prepare_files(""), compressed = prepare_files("gzip");
  const auto& all = gzip ? compressed : as_written;
  const auto found = all.find(path);
  return found == all.end() ? problem(404, "not_found", "no such file; the console is at /")
                            : found->second;
}

} // namespace tallymesh::gateway::console
