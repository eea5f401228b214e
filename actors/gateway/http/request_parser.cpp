#include "actors/gateway/http/request_parser.hpp"

#include <algorithm>
#include <cstring>

namespace tallymesh::gateway {

namespace beast_http = boost::beast::http;

request_parser::request_parser(limits max_sizes)
    : limits_(max_sizes), line_bytes_(max_sizes.head_bytes), body_bytes_(max_sizes.body_bytes) {
  // We switch off Beast's own limits. `take` checks the size of the head, because Beast's check
  // depends on how the bytes are split. The limit of the body depends on the path, so it is
  // known only after the head.
  header_limit(UINT32_MAX);
  body_limit(UINT64_MAX);
}

void request_parser::limit_body(std::size_t body_bytes) {
  body_bytes_ = std::min(body_bytes_, body_bytes);
  if (content_length().value_or(0) > body_bytes_) refuse_size();
}

void request_parser::refuse_size() {
  failure_ = {413, "the body has more than " + std::to_string(body_bytes_)
                       + " bytes; split it into several requests"};
}

/// Besides parsing, this limits the framing: the head, the lines that begin chunks, and the
/// trailers. Beast does not report their size, so we count what it has consumed without passing
/// it to on_body_impl. An unfinished line counts, too, or a client could fill the memory with a
/// line that never ends.
std::size_t request_parser::take(std::string_view input) {
  constexpr std::size_t shortest_last_chunk = 5; // Beast asserts that there are as many bytes
  constexpr std::size_t plain_chunk_line = 20;   // not counted, so a body may have many chunks
  const auto input_bytes = input.size();
  const bool had_head = has_head();
  const auto uncounted_bytes = had_head ? plain_chunk_line : 0;
  while (!failure_ && !is_done() && !has_part() && has_head() == had_head
         && input.size() >= (had_head && chunked() ? shortest_last_chunk : 1)) {
    // RFC 9112 section 2.2: empty lines before a request are ignored.
    const auto skipped =
        got_some() ? 0 : std::min(input.find_first_not_of("\r\n"), input.size());
    const auto received_before = received_bytes_;
    error_code why;
    const auto taken = skipped + put(boost::asio::buffer(input.substr(skipped)), why);
    input.remove_prefix(taken);
    const auto framing_bytes = taken - (received_bytes_ - received_before);
    const bool is_waiting = why == beast_http::error::need_more;
    if (framing_bytes + (is_waiting ? input.size() : 0) > line_bytes_ + uncounted_bytes) {
      failure_ = {431, "the header, or chunk extensions and trailers, have more than "
                           + std::to_string(limits_.head_bytes) + " bytes"};
      break;
    }
    line_bytes_ -= framing_bytes - std::min(framing_bytes, uncounted_bytes);
    if (is_waiting) break;
    if (why == beast_http::error::body_limit)
      refuse_size();
    else if (why && !failure_)
      failure_ = {400, "not a valid HTTP/1.1 request: " + why.message()};
  }
  return input_bytes - input.size();
}

void request_parser::on_request_impl(beast_http::verb, text method, text target, int version,
                                     error_code&) {
  request_.method = method;
  request_.target = target;
  is_http_1_1_ = version == 11;
}

void request_parser::on_field_impl(field which, text name, text value, error_code& why) {
  if (has_head()) return; // trailers are ignored
  // We refuse a header that is folded over several lines. Beast does not report folding, but
  // joins the lines in a buffer of its own. So the header was folded if its value does not lie
  // directly behind the colon and the spaces.
  const auto* after_colon = name.data() + name.size() + 1;
  if (value.data() != after_colon + std::strspn(after_colon, " \t"))
    why = beast_http::error::bad_obs_fold;
  if (which == field::authorization) request_.authorization = value;
  if (which == field::content_type) request_.content_type = value;
  if (boost::beast::iequals(name, "Last-Event-ID")) request_.last_event_id = value;
  if (which == field::accept) request_.accept = value;
  if (which == field::accept_encoding) request_.accept_encoding = value;
  if (which == field::if_none_match) request_.if_none_match = value;
  if (which == field::origin) request_.origin = value;
  if (which == field::cookie) request_.cookie.append(value.data(), value.size()) += ';';
  if (boost::beast::iequals(name, "Sec-Fetch-Site")) request_.fetch_site = value;
  if (boost::beast::iequals(name, "Tallymesh-Proof")) request_.proof = value;
  if (boost::beast::iequals(name, "Tallymesh-Purpose")) request_.purpose = value;
  if (boost::beast::iequals(name, "Tallymesh-Reveal")) request_.reveals = value == "true";
  // Each proxy appends the protocol by which it was reached, so the first value is the one that
  // the client has used.
  if (boost::beast::iequals(name, "X-Forwarded-Proto") && !is_forwarded_secure_)
    is_forwarded_secure_ =
        boost::beast::iequals(value.substr(0, value.find_first_of(", \t")), "https");
  // We take the last address, which our proxy has appended. The client could have forged those
  // before it. If there is no separator, npos + 1 is 0.
  if (boost::beast::iequals(name, "X-Forwarded-For"))
    forwarded_for_ = std::string_view(value.substr(value.find_last_of(", \t") + 1));
  // We ignore a Content-Encoding other than gzip, because old clients name their character set
  // in this header.
  if (which == field::content_encoding && !unzip_ && boost::beast::iequals(value, "gzip"))
    unzip_.emplace();
  if (which == field::host) request_.host = value;
  if (which == field::expect)
    expects_continue_ = is_http_1_1_ && boost::beast::iequals(value, "100-continue");
  // Beast would accept a list of lengths, and ignore transfer encodings other than chunked. A
  // proxy could then see the end of the body elsewhere than we do, so we refuse both.
  if (which == field::content_length && value.find_first_not_of("0123456789") != text::npos)
    why = beast_http::error::bad_content_length;
  if (which == field::transfer_encoding
      && (!is_http_1_1_ || !boost::beast::iequals(value, "chunked")))
    why = beast_http::error::bad_transfer_encoding;
  constexpr field once[] = {field::authorization, field::content_length, field::content_type,
                            field::expect, field::host};
  if (std::count(std::begin(once), std::end(once), which) == 0) return;
  if (std::count(seen_.begin(), seen_.end(), which) > 0) {
    failure_ = {400, "the header " + std::string(name) + " occurs twice"};
    why = beast_http::error::bad_field;
  }
  seen_.push_back(which);
}

void request_parser::on_header_impl(error_code& why) {
  if (!is_done() && (request_.method == "GET" || request_.method == "HEAD"))
    why = beast_http::error::unexpected_body;
}

std::size_t request_parser::on_body_impl(text part, error_code& why) {
  // Gzip can grow a thousandfold, and we check the size only afterwards. So we take little at a
  // time; `take` passes the rest again.
  if (unzip_) part = part.substr(0, 256);
  received_bytes_ += part.size();
  if (!unzip_)
    request_.body.append(part.data(), part.size());
  else if (!unzip_->add(part, request_.body))
    failure_ = {400, "the body is not valid gzip"};
  if (std::max(received_bytes_, request_.body.size()) > body_bytes_) {
    request_.body.clear();
    why = beast_http::error::body_limit;
  }
  return part.size();
}

void request_parser::on_finish_impl(error_code&) {
  if (unzip_ && received_bytes_ > 0 && !unzip_->is_complete() && !failure_)
    failure_ = {400, "the gzip data of the body is incomplete"};
}

void request_parser::on_chunk_header_impl(std::uint64_t size, text extensions,
                                          error_code& why) {
  if (size > body_bytes_ - received_bytes_) why = beast_http::error::body_limit;
  // Some proxies treat a bare LF as the end of the line, even within quotes.
  if (extensions.find('\n') != text::npos) why = beast_http::error::bad_chunk_extension;
}

} // namespace tallymesh::gateway
