// Parses one HTTP/1.1 request with Beast. Also refuses requests that a proxy might interpret
// differently (request smuggling, RFC 9112 section 11.2). Pure; owned by one connection.
#pragma once

#include "actors/gateway/http/content.hpp"

#include <algorithm>
#include <boost/beast/http/basic_parser.hpp>

namespace tallymesh::gateway {

class request_parser : boost::beast::http::basic_parser<true> {
public:
  struct limits {
    std::size_t head_bytes; ///< also of chunk extensions and trailers together
    std::size_t body_bytes;
  };
  struct failure {
    unsigned status;
    std::string detail;
  };

  explicit request_parser(limits max_sizes);

  /// Parses `input` and returns the number of bytes it used; pass the rest again with the next
  /// call. Stops after the head, so that the caller can refuse the request.
  std::size_t take(std::string_view input);

  /// Can lower the limit of the body. Call it once `has_head()`; fails if the head announces
  /// more.
  void limit_body(std::size_t body_bytes);
  /// Allows a body of any length. `take` then also stops at `has_part()`.
  void read_in_parts() { body_bytes_ = SIZE_MAX; }
  /// True if the caller must remove the body from `result()` before it continues.
  bool has_part() const {
    return body_bytes_ == SIZE_MAX && request_.body.size() >= part_bytes;
  }

  bool has_head() const { return is_header_done(); }
  /// True if `take` decompresses its input, which can take milliseconds.
  bool has_gzip_body() const { return has_head() && unzip_; }
  using basic_parser::is_done;
  using basic_parser::keep_alive; ///< once `has_head()`
  /// Set if the request is invalid: send this and close the connection.
  const std::optional<failure>& failed() const { return failure_; }

  /// Complete but for the body once `has_head()`, and with it once `is_done()`.
  request& result() { return request_; }
  bool expects_continue() const { return expects_continue_; }
  /// Whether the client understands a chunked response.
  bool takes_chunks() const { return is_http_1_1_; }
  /// True if the header X-Forwarded-Proto says https; none without this header.
  std::optional<bool> is_forwarded_secure() const { return is_forwarded_secure_; }
  /// The last entry of X-Forwarded-For; empty without this header.
  const std::string& forwarded_for() const { return forwarded_for_; }

private:
  static constexpr std::size_t part_bytes = 256 * 1024;
  using error_code = boost::beast::error_code;
  using text = boost::beast::string_view;
  using field = boost::beast::http::field;

  void on_request_impl(boost::beast::http::verb, text method, text target, int version,
                       error_code&) override;
  void on_field_impl(field, text name, text value, error_code&) override;
  void on_header_impl(error_code&) override;
  std::size_t on_body_impl(text, error_code&) override;
  void on_chunk_header_impl(std::uint64_t, text extensions, error_code&) override;
  std::size_t on_chunk_body_impl(std::uint64_t, text part, error_code& why) override {
    return on_body_impl(part, why);
  }
  void on_response_impl(int, text, int, error_code&) override {}
  void on_body_init_impl(const boost::optional<std::uint64_t>&, error_code&) override {}
  void on_finish_impl(error_code&) override;
  void refuse_size();

  const limits limits_;
  std::size_t line_bytes_;         ///< left for the head, chunk extensions and trailers
  std::size_t body_bytes_;         ///< the limit of the body, both compressed and not
  std::size_t received_bytes_ = 0; ///< of the body
  std::optional<gunzip> unzip_;
  std::optional<failure> failure_;
  std::vector<field> seen_; ///< headers that may occur only once
  request request_;
  std::optional<bool> is_forwarded_secure_;
  std::string forwarded_for_;
  bool is_http_1_1_ = false, expects_continue_ = false;
};

} // namespace tallymesh::gateway
