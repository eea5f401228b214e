#include "actors/gateway/routing/router.hpp"

#include "messages/base/ascii.hpp"
#include "messages/text/percent.hpp"

#include <algorithm>

namespace tallymesh::gateway {

namespace {

constexpr std::size_t max_query_keys = 32;

std::vector<std::string_view> split(std::string_view text, char separator) {
  std::vector<std::string_view> parts;
  parts.reserve(8);
  while (true) {
    const auto end = text.find(separator);
    parts.push_back(text.substr(0, end));
    if (end == text.npos) return parts;
    text.remove_prefix(end + 1);
  }
}

bool matches(std::string_view pattern, const std::vector<std::string_view>& path) {
  const auto whole = pattern;
  for (const auto segment : path) {
    const auto expected = pattern.substr(0, pattern.find('/'));
    pattern.remove_prefix(std::min(expected.size() + 1, pattern.size()));
    if (expected == "{key}") continue; // can be an empty text
    if (expected.starts_with('{') ? segment.empty() : expected != segment) return false;
  }
  // The loop does not notice if one of the two ends early, so we compare the numbers of
  // segments.
  return std::cmp_equal(std::ranges::count(whole, '/') + 1, path.size());
}

/// Servers must also accept the form for proxies, "http://host/path" (RFC 9112 section 3.2.2).
std::string_view without_origin(std::string_view target) {
  const auto scheme = target.substr(0, target.find("://"));
  if (!equals_ignoring_case(scheme, "http") && !equals_ignoring_case(scheme, "https"))
    return target;
  target.remove_prefix(std::min(scheme.size() + 3, target.size()));
  const auto path = target.find_first_of("/?");
  return path == target.npos ? "/" : target.substr(path);
}

result<std::string> decoded(std::string_view text, bool plus_is_space) {
  auto plain = text::percent_decoded(text, plus_is_space);
  if (plain && is_utf8(*plain)) return std::move(*plain);
  return make_error(errc::malformed, "the URL is not valid percent-encoded UTF-8");
}

result<void> check_query_key(const route& found, const std::string& name) {
  if (std::ranges::count(found.query, name) + std::ranges::count(found.query, "*") > 0)
    return {};
  std::string choices;
  for (const auto each : found.query)
    (choices += choices.empty() ? "" : ", ") += each;
  return make_error(errc::malformed, "unknown query key '" + name.substr(0, 64)
                                         + "'; this path has "
                                         + (choices.empty() ? "none" : choices));
}

result<url_parameters> read_parameters(const route& found,
                                       const std::vector<std::string_view>& path,
                                       std::string_view query) {
  url_parameters parameters;
  const auto pattern = split(found.path, '/');
  for (std::size_t i = 0; i < path.size(); ++i) {
    if (!pattern[i].starts_with('{')) continue;
    const bool is_key = pattern[i] == "{key}";
    // Split before decoding, because a value can contain an encoded comma.
    for (const auto part : is_key ? split(path[i], ',') : std::vector{path[i]}) {
      TALLYMESH_TRY((is_key ? parameters.key : parameters.path).emplace_back(),
                    decoded(part, /*plus_is_space=*/false));
    }
  }
  // Only the routes of [[xml]] in node.toml have no operation_id. They ignore their query.
  if (query.empty() || found.operation_id.empty()) return parameters;
  for (const auto pair : split(query, '&')) {
    if (parameters.query.size() >= max_query_keys)
      return make_error(errc::malformed, "more than 32 query keys");
    const auto equals = std::min(pair.find('='), pair.size());
    TALLYMESH_TRY(auto name, decoded(pair.substr(0, equals), /*plus_is_space=*/true));
    TALLYMESH_TRY(auto text, decoded(pair.substr(std::min(equals + 1, pair.size())),
                                     /*plus_is_space=*/true));
    if (parameters.find(name))
      return make_error(errc::malformed,
                        "the query key '" + name.substr(0, 64) + "' is given twice");
    TALLYMESH_CHECK(check_query_key(found, name));
    parameters.query.emplace_back(std::move(name), std::move(text));
  }
  return parameters;
}

} // namespace

route_match match_route(const std::vector<route>& routes, std::string_view method,
                        std::string_view target) {
  target = without_origin(target);
  if (!target.starts_with('/'))
    return {nullptr, make_error(errc::malformed, "the path must begin with '/'")};
  const auto question = std::min(target.find('?'), target.size());
  const auto path = split(target.substr(0, question), '/');
  std::string allowed;
  for (const auto& candidate : routes) {
    if (!matches(candidate.path, path)) continue;
    if (candidate.method == method || (candidate.method == "GET" && method == "HEAD")) {
      auto parameters = read_parameters(candidate, path,
                                        target.substr(std::min(question + 1, target.size())));
      return {parameters ? &candidate : nullptr, std::move(parameters)};
    }
    (allowed += allowed.empty() ? "" : ", ") +=
        candidate.method == "GET" ? "GET, HEAD" : candidate.method;
  }
  // With a plain not_found, a client would take an unknown path for a missing row.
  if (allowed.empty())
    return {nullptr, error{errc::not_found,
                           "unknown path; see /v1/openapi.json. A proxy must pass paths on "
                           "without decoding them",
                           "no_such_route"}};
  return {nullptr,
          make_error(errc::unsupported,
                     "this path does not support " + std::string(method.substr(0, 16))),
          std::move(allowed)};
}

} // namespace tallymesh::gateway
