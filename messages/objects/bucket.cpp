// The object store for an S3 bucket. It sends the requests with libcurl, which also signs them.
#include "messages/base/ascii.hpp"
#include "messages/base/digest.hpp"
#include "messages/objects/backends.hpp"
#include "messages/text/xml.hpp"

#include <atomic>
#include <condition_variable>
#include <cstdlib>
#include <curl/curl.h>
#include <fstream>
#include <mutex>
#include <sodium.h>

namespace tallymesh::objects {

namespace {

constexpr long connect_timeout_ms = 3000, stall_timeout_s = 10, min_bytes_per_s = 1024;
constexpr std::size_t max_error_bytes = 64 << 10, max_listing_bytes = 4 << 20;
constexpr std::size_t max_listing_pages = 10'000, max_listing_total_bytes = 512 << 20;
constexpr std::size_t max_idle_connections = 8;
/// For requests that the server answers with "slow down". The pause doubles each time, so a
/// request waits at most about 6 s.
constexpr std::uint32_t max_repeats = 5, first_pause_ms = 100;

using curl_handle = std::unique_ptr<CURL, decltype(&curl_easy_cleanup)>;
using curl_headers = std::unique_ptr<curl_slist, decltype(&curl_slist_free_all)>;

/// libcurl 7.88 signs path and query as they are, so they must have the canonical form of
/// Signature Version 4. In particular, `=` is encoded.
std::string uri_encoded(std::string_view text, bool keeps_slashes) {
  constexpr std::string_view digits = "0123456789ABCDEF", unreserved = "0123456789-._~";
  std::string encoded;
  for (const char c : text) {
    const auto byte = static_cast<unsigned char>(c);
    if ((to_lower(c) >= 'a' && to_lower(c) <= 'z') || unreserved.find(c) != unreserved.npos
        || (c == '/' && keeps_slashes))
      encoded += c;
    else
      encoded += {'%', digits[byte / 16], digits[byte % 16]};
  }
  return encoded;
}

std::string child_text(const text::xml_element& parent, std::string_view name) {
  const auto* child = parent.child(name);
  return child == nullptr ? "" : child->text;
}

result<std::string> read_credentials(const std::filesystem::path& path) {
  std::ifstream file(path);
  if (!file) return make_error(errc::forbidden, "cannot read " + path.string());
  std::array<char, 1024> buffer{};
  file.getline(buffer.data(), buffer.size());
  const auto line = trim(buffer.data());
  const auto colon = line.find(':');
  if (!file || colon == line.npos || colon == 0 || colon + 1 == line.size()
      || std::ranges::any_of(line, [](char c) { return c < ' '; }))
    return make_error(errc::forbidden,
                      path.string() + " must have one line ACCESS_KEY:SECRET_KEY");
  return std::string(line);
}

struct s3_request {
  enum class verb { get, put, remove };

  verb method = verb::get;
  std::string name{};  ///< empty: the bucket itself
  std::string query{}; ///< encoded, sorted, and with `=` after each key
  std::string range{};
  bytes_view content{};
  std::size_t max_response_bytes = max_error_bytes;
};

struct s3_response {
  long status = 0;
  bytes body;
  bool is_truncated = false;

  bool is_success() const { return status / 100 == 2; }
  /// The code in the body of an error, such as NoSuchKey. The rest of the body is never shown,
  /// because it can quote the access key.
  std::string error_code() const {
    const auto root = text::parse_xml(as_text(body));
    const auto code = root ? child_text(*root, "Code") : "";
    // The code goes into our errors. `is_object_name` serves only to exclude unusual
    // characters.
    return code.size() <= 64 && is_object_name(code) ? code : "";
  }
  bool says_slow_down() const {
    return status == 429 || (status == 503 && error_code() == "SlowDown");
  }
  /// Some providers refuse the bucket in the path of the URL, and want it in the host name.
  /// These are the codes with which Alibaba OSS, Tencent COS and Huawei OBS say so.
  bool wants_bucket_in_host() const {
    const auto code = status / 100 == 4 ? error_code() : "";
    return code == "SecondLevelDomainForbidden" || code == "PathStyleDomainForbidden"
           || code == "VirtualHostDomainRequired";
  }
};

/// The state of libcurl's callbacks.
struct s3_transfer {
  CURL* handle;
  const s3_request& request;
  const std::atomic<bool>& is_cancelled;
  s3_response response{};

  static std::size_t on_write(char* data, std::size_t, std::size_t size, void* state) {
    auto& self = *static_cast<s3_transfer*>(state);
    auto& response = self.response;
    curl_easy_getinfo(self.handle, CURLINFO_RESPONSE_CODE, &response.status);
    const auto limit =
        response.is_success() ? self.request.max_response_bytes : max_error_bytes;
    response.is_truncated = response.body.size() + size > limit;
    // Returning 0 makes libcurl abort the transfer.
    if (response.is_truncated) return 0;
    response.body.insert(response.body.end(), data, data + size);
    return size;
  }

  static int on_progress(void* state, curl_off_t, curl_off_t, curl_off_t, curl_off_t) {
    return static_cast<s3_transfer*>(state)->is_cancelled ? 1 : 0;
  }

  CURLcode perform() {
    // S3 requires this header, and libcurl 7.88 does not add it. The server checks the content.
    const auto checksum = "x-amz-content-sha256: " + plain_sha256(request.content).hex();
    const curl_headers headers(curl_slist_append(nullptr, checksum.c_str()),
                               curl_slist_free_all);
    curl_easy_setopt(handle, CURLOPT_HTTPHEADER, headers.get());
    curl_easy_setopt(handle, CURLOPT_WRITEFUNCTION, on_write);
    curl_easy_setopt(handle, CURLOPT_XFERINFOFUNCTION, on_progress);
    curl_easy_setopt(handle, CURLOPT_NOPROGRESS, 0L);
    for (const auto option : {CURLOPT_WRITEDATA, CURLOPT_XFERINFODATA})
      curl_easy_setopt(handle, option, this);
    if (!request.range.empty()) curl_easy_setopt(handle, CURLOPT_RANGE, request.range.c_str());
    if (request.method == s3_request::verb::remove)
      curl_easy_setopt(handle, CURLOPT_CUSTOMREQUEST, "DELETE");
    if (request.method == s3_request::verb::put) {
      curl_slist_append(headers.get(), "Content-Type: application/octet-stream");
      curl_easy_setopt(handle, CURLOPT_CUSTOMREQUEST, "PUT");
      // Empty content can have a null pointer, for which libcurl would read standard input.
      curl_easy_setopt(handle, CURLOPT_POSTFIELDS,
                       request.content.empty() ? "" : as_text(request.content).data());
      curl_easy_setopt(handle, CURLOPT_POSTFIELDSIZE_LARGE,
                       static_cast<curl_off_t>(request.content.size()));
    }
    const auto code = is_cancelled ? CURLE_ABORTED_BY_CALLBACK : curl_easy_perform(handle);
    curl_easy_getinfo(handle, CURLINFO_RESPONSE_CODE, &response.status);
    curl_easy_reset(handle); // keeps the connection
    // If `on_write` has aborted the transfer, the network has not failed. The caller gets the
    // response, and decides what its length means.
    return response.is_truncated ? CURLE_OK : code;
  }
};

class bucket_store final : public object_store {
public:
  /// `prefix` is empty or ends with a slash.
  bucket_store(location where, std::string bucket, std::string prefix)
      : where_(std::move(where)), bucket_(std::move(bucket)), prefix_(std::move(prefix)) {}

  result<void> put(const std::string& name, bytes_view content) override {
    TALLYMESH_CHECK(check_object_name(name));
    TALLYMESH_TRY(const auto response,
                  send({.method = s3_request::verb::put, .name = name, .content = content}));
    if (!response.is_success()) return error_in(response, name);
    return {};
  }

  result<bytes> get(const std::string& name, std::size_t max_bytes) override {
    TALLYMESH_CHECK(check_object_name(name));
    TALLYMESH_TRY(auto response, send({.name = name, .max_response_bytes = max_bytes}));
    if (response.status != 200) return read_error_in(response, name);
    if (response.is_truncated)
      return failure(errc::too_large, name,
                     "more than " + std::to_string(max_bytes) + " bytes");
    return std::move(response.body);
  }

  result<bytes> get_range(const std::string& name, std::uint64_t offset,
                          std::size_t size) override {
    TALLYMESH_CHECK(check_object_name(name));
    if (size == 0) return bytes(); // HTTP has no empty range
    const auto range = std::to_string(offset) + "-" + std::to_string(offset + size - 1);
    TALLYMESH_TRY(auto response,
                  send({.name = name, .range = range, .max_response_bytes = size}));
    constexpr long partial_content = 206, range_not_satisfiable = 416;
    if (!response.is_success() && response.status != range_not_satisfiable)
      return read_error_in(response, name);
    if (response.status == range_not_satisfiable
        || (!response.is_truncated && response.body.size() < size))
      return failure(errc::damaged, name, "the object is too short");
    // A server without ranges sends the whole object. We accept that only if the range is the
    // whole object, too.
    if (response.is_truncated || (response.status != partial_content && offset > 0))
      return failure(errc::storage, name, "the server does not support ranges");
    return std::move(response.body);
  }

  result<void> remove(const std::string& name) override {
    TALLYMESH_CHECK(check_object_name(name));
    TALLYMESH_TRY(const auto response, send({s3_request::verb::remove, name}));
    if (response.is_success() || response.error_code() == "NoSuchKey") return {};
    return error_in(response, name);
  }

  result<std::vector<std::string>> list(const std::string& prefix) override {
    std::vector<std::string> names;
    std::string token;
    for (std::size_t pages = 0, total_bytes = 0;
         pages < max_listing_pages && total_bytes < max_listing_total_bytes; ++pages) {
      TALLYMESH_TRY(const auto page, list_page(prefix, token));
      // Only the children <Contents> have a key. For the others it is empty, which is no name.
      for (const auto& entry : page.children) {
        const auto key = child_text(entry, "Key");
        total_bytes += sizeof key + key.size();
        if (key.starts_with(prefix_ + prefix) && is_object_name(key))
          names.push_back(key.substr(prefix_.size()));
      }
      if (child_text(page, "IsTruncated") != "true") {
        std::ranges::sort(names);
        return names;
      }
      const auto previous = std::exchange(token, child_text(page, "NextContinuationToken"));
      if (token.empty() || token == previous) break;
    }
    return failure(errc::storage, prefix, "the listing does not end");
  }

  result<void> prepare() override {
    TALLYMESH_TRY(const auto response, send({.query = "versioning="}));
    if (response.error_code() == "NoSuchBucket")
      return failure(errc::bad_config, "", "the bucket does not exist; create it first");
    if (response.status == 501) return {}; // this server has no versioning
    TALLYMESH_TRY(const auto versioning, document_in(response, "VersioningConfiguration", ""));
    // A bucket whose versioning is suspended still has the old versions.
    if (const auto status = child_text(versioning, "Status");
        status == "Enabled" || status == "Suspended")
      return failure(errc::bad_config, "",
                     "the bucket keeps old versions of objects, so nothing could be erased; "
                     "use a bucket without versioning");
    return {};
  }

  void cancel() override {
    const std::lock_guard lock(mutex_);
    is_cancelled_ = true;
    cancelled_.notify_all();
  }

private:
  error failure(errc code, const std::string& name, const std::string& problem) const {
    return make_error(code, "s3://" + bucket_ + "/" + prefix_ + name + ": " + problem);
  }

  error error_in(const s3_response& response, const std::string& name) const {
    const auto status = response.status;
    const auto code = response.error_code();
    const auto problem = where_.endpoint + " answered " + std::to_string(status)
                         + (code.empty() ? "" : " " + code);
    if (code == "RequestTimeTooSkewed")
      return failure(errc::unavailable, name,
                     problem + "; the clock of this host differs from the server's, so set it");
    if (status == 401 || status == 403)
      return failure(errc::forbidden, name,
                     problem + "; check the keys in " + where_.credentials_file.string()
                         + " and their rights");
    if (status >= 500 || status == 408 || status == 409 || status == 429
        || code == "RequestTimeout")
      return failure(errc::unavailable, name, problem);
    return failure(errc::storage, name, problem + "; check bucket, endpoint and region");
  }

  /// The status 404 alone can also mean a missing bucket, or come from a proxy. Callers take
  /// not_found for a lost object, so only the code NoSuchKey yields it.
  error read_error_in(const s3_response& response, const std::string& name) const {
    if (response.status == 404 && response.error_code() == "NoSuchKey")
      return failure(errc::not_found, name, "the object does not exist");
    return error_in(response, name);
  }

  result<text::xml_element> document_in(const s3_response& response,
                                        const std::string& root_name,
                                        const std::string& name) const {
    if (!response.is_success()) return error_in(response, name);
    auto root = text::parse_xml(as_text(response.body));
    if (root && root->name == root_name) return root;
    return failure(errc::storage, name,
                   where_.endpoint + " did not answer with a " + root_name);
  }

  result<text::xml_element> list_page(const std::string& prefix, const std::string& token) {
    const std::string continuation =
        token.empty()
            ? ""
            : "continuation-token=" + uri_encoded(token, /*keeps_slashes=*/false) + "&";
    const auto query = continuation + "list-type=2&max-keys=1000&prefix="
                       + uri_encoded(prefix_ + prefix, /*keeps_slashes=*/false);
    TALLYMESH_TRY(const auto response,
                  send({.query = query, .max_response_bytes = max_listing_bytes}));
    return document_in(response, "ListBucketResult", prefix);
  }

  curl_handle take_handle() {
    static const auto initialised = curl_global_init(CURL_GLOBAL_DEFAULT);
    const std::lock_guard lock(mutex_);
    if (idle_.empty())
      return {initialised == CURLE_OK ? curl_easy_init() : nullptr, curl_easy_cleanup};
    auto handle = std::move(idle_.back());
    idle_.pop_back();
    return handle;
  }

  void configure(CURL* handle, const s3_request& request, const std::string& credentials,
                 bool in_host) const {
    auto url = where_.endpoint;
    if (in_host)
      url.insert(url.find("://") + 3, bucket_ + ".");
    else
      url.append("/" + bucket_);
    if (in_host && request.name.empty()) url += "/";
    if (!request.name.empty())
      url += "/" + uri_encoded(prefix_ + request.name, /*keeps_slashes=*/true);
    if (!request.query.empty()) url += "?" + request.query;
    curl_easy_setopt(handle, CURLOPT_URL, url.c_str());
    curl_easy_setopt(handle, CURLOPT_USERPWD, credentials.c_str());
    curl_easy_setopt(handle, CURLOPT_AWS_SIGV4, ("aws:amz:" + where_.region + ":s3").c_str());
    curl_easy_setopt(handle, CURLOPT_HTTP_VERSION, long{CURL_HTTP_VERSION_1_1});
    curl_easy_setopt(handle, CURLOPT_NOSIGNAL, 1L);
    // Without this, a request that has timed out would still wait for the resolver.
    curl_easy_setopt(handle, CURLOPT_QUICK_EXIT, 1L);
    curl_easy_setopt(handle, CURLOPT_CONNECTTIMEOUT_MS, connect_timeout_ms);
    curl_easy_setopt(handle, CURLOPT_LOW_SPEED_LIMIT, min_bytes_per_s);
    curl_easy_setopt(handle, CURLOPT_LOW_SPEED_TIME, stall_timeout_s);
    // We honour SSL_CERT_FILE, as OpenSSL does. By itself, libcurl looks only where Debian has
    // the authorities.
    const char* const authorities =
        where_.ca_file.empty() ? std::getenv("SSL_CERT_FILE") : where_.ca_file.c_str();
    if (authorities == nullptr) return;
    curl_easy_setopt(handle, CURLOPT_CAINFO, authorities);
    curl_easy_setopt(handle, CURLOPT_CAPATH, static_cast<const char*>(nullptr));
  }

  /// Repeats the request if the server wants the bucket in the host name, or asks to slow down;
  /// each of our requests can be repeated without harm. Any other status is returned as a
  /// response, not as an error.
  result<s3_response> send(const s3_request& request) {
    for (std::uint32_t repeats = 0;; ++repeats) {
      const bool in_host = is_in_host_;
      TALLYMESH_TRY(auto response, send_once(request, in_host));
      if (!in_host && response.wants_bucket_in_host()) {
        is_in_host_ = true;
        continue;
      }
      if (!response.says_slow_down() || repeats >= max_repeats) return response;
      const auto min_pause_ms = first_pause_ms << repeats;
      const std::chrono::milliseconds pause(min_pause_ms + randombytes_uniform(min_pause_ms));
      std::unique_lock lock(mutex_);
      cancelled_.wait_for(lock, pause, [&] { return is_cancelled_.load(); });
    }
  }

  result<s3_response> send_once(const s3_request& request, bool in_host) {
    const auto credentials = read_credentials(where_.credentials_file);
    if (!credentials)
      return failure(errc::forbidden, request.name, credentials.error().context);
    auto handle = take_handle();
    if (!handle) return failure(errc::unavailable, request.name, "cannot start libcurl");
    configure(handle.get(), request, *credentials, in_host);
    s3_transfer transfer{handle.get(), request, is_cancelled_};
    if (const auto code = transfer.perform(); code != CURLE_OK)
      return failure(errc::unavailable, request.name,
                     is_cancelled_ ? "the request was cancelled"
                                   : where_.endpoint + ": " + curl_easy_strerror(code));
    const std::lock_guard lock(mutex_);
    if (idle_.size() < max_idle_connections) idle_.push_back(std::move(handle));
    return std::move(transfer.response);
  }

  const location where_;
  const std::string bucket_, prefix_;
  std::atomic<bool> is_cancelled_ = false;
  std::atomic<bool> is_in_host_ = false; ///< the server has refused the bucket in the path
  std::mutex mutex_;
  std::condition_variable cancelled_;
  std::vector<curl_handle> idle_; ///< each keeps its connection
};

/// Allows only a scheme, a host and a port. Errors show the endpoint, so it must not contain a
/// user and a password.
bool is_endpoint(std::string_view url) {
  if (!url.starts_with("http://") && !url.starts_with("https://")) return false;
  const auto host = to_lower(url.substr(url.find("://") + 3));
  return !host.empty()
         && host.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789.-_:[]") == host.npos;
}

} // namespace

result<std::unique_ptr<object_store>> open_bucket(const location& where) {
  auto path = where.url.substr(std::string_view("s3://").size());
  if (path.ends_with('/')) path.pop_back();
  if (!is_object_name(path))
    return make_error(
        errc::bad_config,
        "expected s3://BUCKET/PREFIX, with letters, digits and ._-= in each part");
  if (!is_object_name(where.region) || where.region.find('/') != std::string::npos)
    return make_error(errc::bad_config, "expected a region such as us-east-1");
  if (where.credentials_file.empty())
    return make_error(errc::bad_config,
                      "a bucket needs a credentials_file with one line ACCESS_KEY:SECRET_KEY");
  auto completed = where;
  if (completed.endpoint.empty())
    completed.endpoint = "https://s3." + where.region + ".amazonaws.com"
                         + (where.region.starts_with("cn-") ? ".cn" : "");
  if (completed.endpoint.ends_with('/')) completed.endpoint.pop_back();
  if (!is_endpoint(completed.endpoint))
    return make_error(errc::bad_config,
                      "expected an endpoint such as "
                      "https://s3.example.net:9000, without a user or a path");
  path += '/';
  const auto slash = path.find('/');
  return std::unique_ptr<object_store>(std::make_unique<bucket_store>(
      std::move(completed), path.substr(0, slash), path.substr(slash + 1)));
}

} // namespace tallymesh::objects
