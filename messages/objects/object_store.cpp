#include "messages/objects/object_store.hpp"

#include "messages/base/ascii.hpp"
#include "messages/objects/backends.hpp"

namespace tallymesh::objects {

bool is_object_name(std::string_view name) {
  char previous = '/';
  for (const char c : to_lower(name)) {
    const bool is_allowed = (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '_'
                            || c == '-' || c == '='
                            || ((c == '.' || c == '/') && previous != '/');
    if (!is_allowed) return false;
    previous = c;
  }
  return previous != '/';
}

result<void> check_object_name(const std::string& name) {
  if (is_object_name(name)) return {};
  return make_error(errc::storage, "'" + name + "' is not a valid name of an object");
}

result<std::unique_ptr<object_store>> open_object_store(const location& where) {
  if (where.is_bucket()) return open_bucket(where);
  if (where.url.empty() || where.url.find("://") != std::string::npos)
    return make_error(errc::bad_config, "expected a directory or s3://BUCKET/PREFIX");
  if (!where.endpoint.empty() || !where.credentials_file.empty() || !where.ca_file.empty())
    return make_error(errc::bad_config,
                      where.url
                          + " is a directory, so it has no endpoint, credentials_file or "
                            "ca_file; write a bucket as s3://BUCKET/PREFIX");
  return open_directory(where.url);
}

} // namespace tallymesh::objects
