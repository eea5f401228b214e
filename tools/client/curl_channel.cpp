// The `channel` that uses libcurl, with OpenSSL for TLS. A channel keeps the connection and the
// trusted certificates, and a `transfer` carries out one request.
#include "tools/client/channel.hpp"

#include <algorithm>
#include <arpa/inet.h>
#include <cstring>
#include <curl/curl.h>
#include <filesystem>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <unistd.h>
#include <utility>

namespace tallymesh::client {

namespace {

using namespace std::chrono_literals;
using std::chrono::milliseconds, std::chrono::steady_clock;

/// For the head of a response, with interim responses and trailers.
constexpr std::size_t max_header_bytes = 256 * 1024;
constexpr milliseconds max_connect_time = 5s;
/// libcurl counts the lookup of a name as time to connect. A resolver waits this long for a
/// name server that is down, before it asks the next one.
constexpr milliseconds lookup_time = 5s;

template <auto release>
struct released_by {
  void operator()(auto* object) const { release(object); }
};
template <class Object, auto release>
using owned = std::unique_ptr<Object, released_by<release>>;

/// The certificates that we accept from a gateway. We give them to OpenSSL ourselves, because
/// the options of libcurl mean something else: it pins keys instead of certificates, takes an
/// intermediate certificate for an authority, and ignores SSL_CERT_FILE and SSL_CERT_DIR.
struct tls_trust {
  owned<X509_STORE, X509_STORE_free> authorities;
  owned<X509, X509_free> pinned;

  static int is_pinned(X509_STORE_CTX* check, void* expected) {
    if (X509_cmp(X509_STORE_CTX_get0_cert(check), static_cast<X509*>(expected)) == 0) return 1;
    X509_STORE_CTX_set_error(check, X509_V_ERR_CERT_UNTRUSTED);
    return 0;
  }

  bool apply_to(SSL_CTX* tls) const {
    if (!pinned) return SSL_CTX_set1_verify_cert_store(tls, authorities.get()) == 1;
    SSL_CTX_set_cert_verify_callback(tls, is_pinned, pinned.get());
    return true;
  }
};

result<tls_trust> trust_of(const http_target& gateway) {
  tls_trust trust;
  if (!gateway.tls) return trust;
  trust.authorities.reset(X509_STORE_new());
  TALLYMESH_INVARIANT(trust.authorities);
  const bool pins = !gateway.pinned_certificate.empty();
  const auto& file = pins ? gateway.pinned_certificate : gateway.ca_file;
  if (file.empty()) { // if the system has no authorities, each connection fails and says why
    X509_STORE_set_default_paths(trust.authorities.get());
    return trust;
  }
  if (::access(file.c_str(), R_OK) != 0)
    return make_error(errc::bad_config,
                      file + ": cannot open the certificate: " + std::strerror(errno));
  // OpenSSL would wait forever for a FIFO, and read a device without end.
  if (std::error_code unknown; !std::filesystem::is_regular_file(file, unknown))
    return make_error(errc::bad_config, file + ": is not a regular file");
  if (pins) {
    const owned<BIO, BIO_free_all> pem(BIO_new_file(file.c_str(), "r"));
    if (pem) trust.pinned.reset(PEM_read_bio_X509(pem.get(), nullptr, nullptr, nullptr));
    if (trust.pinned) return trust;
  } else if (X509_STORE_load_file(trust.authorities.get(), file.c_str()) == 1) {
    return trust;
  }
  return make_error(errc::bad_config, file + ": expected a certificate in PEM format");
}

bool is_ip_address(const std::string& host) {
  in_addr ignored{};
  return host.find(':') != host.npos || ::inet_pton(AF_INET, host.c_str(), &ignored) == 1;
}

/// One request and its response.
///
/// We drive it through the multi interface, because a stream needs a deadline for each piece,
/// which libcurl does not have. It also lets us call `on_body` outside of libcurl, so that the
/// receiver can throw, take its time, or send another request.
class transfer {
public:
  transfer(CURLM* connections, const http_target& gateway, const tls_trust& trust,
           const http_request& request)
      : connections_(connections), gateway_(gateway), trust_(trust), request_(request) {}
  transfer(const transfer&) = delete;
  ~transfer() { curl_multi_remove_handle(connections_, handle_.get()); }

  result<raw_response> run(const http_headers& headers) {
    if (!set_connection_options() || !set_request_options(headers) || !set_callbacks()
        || curl_multi_add_handle(connections_, handle_.get()) != CURLM_OK)
      return make_error(errc::unsupported,
                        std::string("cannot use this libcurl; expected 7.88 or later, with "
                                    "OpenSSL, but it is ")
                            + curl_version());
    for (;;) {
      if (const auto code = advance(); code != CURLM_OK)
        return failure(curl_multi_strerror(code));
      while (is_streaming() && !body_.empty()) {
        if (!request_.on_body(std::exchange(body_, {}))) return failure("it was cancelled");
        deadline_ = steady_clock::now() + request_.timeout;
      }
      if (outcome_) return response(*outcome_);
      const auto left = std::chrono::ceil<milliseconds>(deadline_ - steady_clock::now());
      if (left <= 0ms) return response(CURLE_OPERATION_TIMEDOUT);
      const auto wait_ms = static_cast<int>(std::min(left, 1000ms).count());
      curl_multi_poll(connections_, nullptr, 0, wait_ms, nullptr);
    }
  }

private:
  /// If a kept connection is closed before any answer, libcurl sends the request again over a
  /// new one. The stage stays `sent` then. An error must not say "cannot connect", because the
  /// gateway may have executed the first request.
  enum class stage { connecting, handshake, sent };

  bool set(CURLoption option, auto setting) {
    return curl_easy_setopt(handle_.get(), option, setting) == CURLE_OK;
  }

  /// By default, libcurl follows no redirects and reads no .netrc. But it would take a proxy
  /// from the environment, which must not get the token. It need not load any authorities,
  /// because `on_handshake` sets ours. The name in a pinned certificate is not checked.
  bool set_connection_options() {
    const auto connect_time = std::clamp(request_.timeout, 1ms, max_connect_time)
                              + (is_ip_address(gateway_.host) ? 0ms : lookup_time);
    const char* const none = nullptr;
    return set(CURLOPT_URL, gateway_.url().c_str()) && set(CURLOPT_PROXY, "")
           && set(CURLOPT_HTTP_VERSION, long{CURL_HTTP_VERSION_1_1})
           && set(CURLOPT_CONNECTTIMEOUT_MS, static_cast<long>(connect_time.count()))
           && set(CURLOPT_DNS_CACHE_TIMEOUT, 0L) // a gateway can move to another address
           && set(CURLOPT_QUICK_EXIT, 1L)        // a timeout does not wait for the resolver
           && set(CURLOPT_NOSIGNAL, 1L)
           && set(CURLOPT_FRESH_CONNECT, long{!request_.is_repeatable})
           && set(CURLOPT_SSLVERSION, long{CURL_SSLVERSION_TLSv1_2})
           && set(CURLOPT_SSL_VERIFYHOST, trust_.pinned ? 0L : 2L) && set(CURLOPT_CAINFO, none)
           && set(CURLOPT_CAPATH, none);
  }

  bool set_request_options(const http_headers& headers) {
    // A name without a value removes a header that libcurl would add.
    std::vector<std::string> lines{"Accept:", "Expect:"};
    for (const auto& [name, text] : headers)
      lines.push_back(name + ": " + text);
    for (const auto& line : lines) {
      headers_.reset(curl_slist_append(headers_.release(), line.c_str()));
      TALLYMESH_INVARIANT(headers_);
    }
    if (request_.method == http_method::post
        && !(set(CURLOPT_POSTFIELDSIZE_LARGE, static_cast<curl_off_t>(request_.body.size()))
             && set(CURLOPT_POSTFIELDS, request_.body.data())))
      return false;
    // The path is no part of the URL, where libcurl would resolve a key such as "..".
    return set(CURLOPT_REQUEST_TARGET, request_.path.c_str())
           && set(CURLOPT_CUSTOMREQUEST, to_string(request_.method))
           && set(CURLOPT_HTTPHEADER, headers_.get())
           && set(CURLOPT_MAXFILESIZE_LARGE,
                  static_cast<curl_off_t>(request_.on_body ? 0 : max_answer_bytes));
  }

  bool set_callbacks() {
    return set(CURLOPT_PRIVATE, this) && set(CURLOPT_ERRORBUFFER, +problem_)
           && set(CURLOPT_PREREQFUNCTION, on_connected) && set(CURLOPT_PREREQDATA, this)
           && set(CURLOPT_HEADERFUNCTION, on_header) && set(CURLOPT_HEADERDATA, this)
           && set(CURLOPT_WRITEFUNCTION, on_data) && set(CURLOPT_WRITEDATA, this)
           && (!gateway_.tls
               || (set(CURLOPT_SSL_CTX_FUNCTION, on_handshake)
                   && set(CURLOPT_SSL_CTX_DATA, this)));
  }

  static CURLcode on_handshake(CURL*, void* tls, void* state) {
    auto& self = *static_cast<transfer*>(state);
    if (self.stage_ == stage::connecting) self.stage_ = stage::handshake;
    return self.trust_.apply_to(static_cast<SSL_CTX*>(tls)) ? CURLE_OK : CURLE_OUT_OF_MEMORY;
  }

  static int on_connected(void* state, char*, char*, int, int) {
    auto& self = *static_cast<transfer*>(state);
    self.stage_ = stage::sent;
    self.deadline_ = steady_clock::now() + self.request_.timeout;
    return CURL_PREREQFUNC_OK;
  }

  static std::size_t on_header(char* data, std::size_t, std::size_t size, void* state) {
    auto& self = *static_cast<transfer*>(state);
    self.header_bytes_ += size;
    if (self.header_bytes_ > max_header_bytes) return CURL_WRITEFUNC_ERROR;
    const std::string_view line(data, size);
    // An empty line ends a head. A status below 200 belongs to an interim response, which the
    // final one will follow.
    if (line != "\r\n" && line != "\n") return size;
    if (const auto status = self.number(CURLINFO_RESPONSE_CODE); status >= 200)
      self.status_ = static_cast<unsigned>(status);
    if (self.is_streaming()) self.deadline_ = steady_clock::now() + self.request_.timeout;
    return size;
  }

  static std::size_t on_data(char* data, std::size_t, std::size_t size, void* state) {
    auto& body = static_cast<transfer*>(state)->body_;
    body.append(data, size);
    return body.size() > max_answer_bytes ? CURL_WRITEFUNC_ERROR : size;
  }

  /// Lets libcurl work on all transfers of the channel. There are two if the `on_body` of a
  /// stream has sent this request. The stream can end meanwhile, so each outcome goes to its
  /// own transfer.
  CURLMcode advance() {
    int count = 0;
    const auto code = curl_multi_perform(connections_, &count);
    while (const auto* ended = curl_multi_info_read(connections_, &count)) {
      void* owner = nullptr;
      curl_easy_getinfo(ended->easy_handle, CURLINFO_PRIVATE, &owner);
      static_cast<transfer*>(owner)->outcome_ = ended->data.result;
    }
    return code;
  }

  bool is_streaming() const { return request_.on_body && status_ == 200; }

  long number(CURLINFO which) const {
    long found = 0;
    curl_easy_getinfo(handle_.get(), which, &found);
    return found;
  }

  std::string header(const char* name) const {
    curl_header* found = nullptr;
    const auto code = curl_easy_header(handle_.get(), name, 0, CURLH_HEADER, -1, &found);
    return code == CURLHE_OK ? found->value : "";
  }

  result<raw_response> response(CURLcode code) {
    if (code == CURLE_FILESIZE_EXCEEDED || body_.size() > max_answer_bytes)
      return answer_too_large();
    if (header_bytes_ > max_header_bytes) return failure("its header is larger than 256 KiB");
    if (code == CURLE_COULDNT_RESOLVE_HOST && stage_ == stage::connecting)
      return make_error(errc::unavailable, "cannot find the host");
    if (code == CURLE_OPERATION_TIMEDOUT) return failure("no answer in time");
    if (const auto cause = number(CURLINFO_OS_ERRNO);
        code == CURLE_COULDNT_CONNECT && cause != 0)
      return failure(std::strerror(static_cast<int>(cause)));
    if (code != CURLE_OK) return failure(*problem_ ? problem_ : curl_easy_strerror(code));
    // libcurl takes a head that breaks off for a whole response without a body.
    if (status_ == 0) return failure("the connection was closed");
    return raw_response{status_, header("Content-Type"), header("Retry-After"),
                        header("Tallymesh-Stale"), std::move(body_)};
  }

  error failure(const std::string& cause) const {
    if (stage_ == stage::connecting)
      return {errc::unavailable, "cannot connect: " + cause, "", error_tag::not_sent};
    if (stage_ == stage::sent)
      return make_error(
          errc::unavailable,
          "cannot get an answer: " + cause
              + (request_.is_repeatable ? "" : "; the request may have been executed"));
    const auto problem = "cannot establish TLS: " + cause;
    if (!trust_.pinned) return {errc::unavailable, problem, "tls_failed", error_tag::not_sent};
    return {errc::unavailable,
            problem + " (expected " + gateway_.pinned_certificate
                + "; if that file is new, send HUP to tallyd)",
            "", error_tag::not_sent};
  }

  CURLM* const connections_;
  const http_target& gateway_;
  const tls_trust& trust_;
  const http_request& request_;
  stage stage_ = stage::connecting;
  /// Until the request is sent, the time limit is that of libcurl.
  steady_clock::time_point deadline_ = steady_clock::time_point::max();
  std::size_t header_bytes_ = 0;
  unsigned status_ = 0; ///< 0 until the head of the final response is complete
  std::string body_;
  std::optional<CURLcode> outcome_;
  char problem_[CURL_ERROR_SIZE]{};
  owned<curl_slist, curl_slist_free_all> headers_;
  const owned<CURL, curl_easy_cleanup> handle_{curl_easy_init()};
};

class curl_channel final : public channel {
public:
  curl_channel(http_target gateway, tls_trust trust)
      : gateway_(std::move(gateway)), trust_(std::move(trust)) {}

  result<raw_response> exchange(const http_request& request,
                                const http_headers& headers) override {
    static const auto initialised = curl_global_init(CURL_GLOBAL_DEFAULT);
    if (!connections_ && initialised == CURLE_OK) connections_.reset(curl_multi_init());
    if (!connections_) return make_error(errc::unavailable, "cannot start libcurl");
    curl_multi_setopt(connections_.get(), CURLMOPT_MAXCONNECTS, 1L); // that are kept while idle
    return transfer(connections_.get(), gateway_, trust_, request).run(headers);
  }

private:
  const http_target gateway_;
  const tls_trust trust_;
  owned<CURLM, curl_multi_cleanup> connections_;
};

} // namespace

result<std::unique_ptr<channel>> open_channel(const http_target& gateway) {
  TALLYMESH_TRY(auto trust, trust_of(gateway));
  return std::unique_ptr<channel>(std::make_unique<curl_channel>(gateway, std::move(trust)));
}

} // namespace tallymesh::client
