#include "actors/gateway/http/content.hpp"

#include "messages/base/ascii.hpp"
#include "messages/base/digest.hpp"
#include "messages/base/result.hpp"

#include <array>
#include <cctype>
#define ZLIB_CONST
#include <zlib.h>

namespace tallymesh::gateway {

namespace {

constexpr int gzip_window = 16 + MAX_WBITS; ///< in zlib, adding 16 selects the gzip format
/// Shorter bodies fit into one packet anyway.
constexpr std::size_t min_compressed_bytes = 1024;

std::shared_ptr<z_stream> new_stream(int (*end)(z_stream*)) {
  return {new z_stream{}, [end](z_stream* stream) {
            end(stream);
            delete stream;
          }};
}

/// Calls `step`, inflate or deflate, until it has no more output. Returns its last result.
int pump(z_stream& stream, int (*step)(z_stream*, int), int flush, std::string_view in,
         std::string& out) {
  std::array<std::uint8_t, 16 * 1024> buffer;
  stream.next_in = as_bytes(in).data();
  stream.avail_in = static_cast<uInt>(in.size());
  int status = Z_OK;
  do {
    stream.next_out = buffer.data();
    stream.avail_out = buffer.size();
    status = step(&stream, flush);
    out += as_text(bytes_view(buffer).first(buffer.size() - stream.avail_out));
  } while (status == Z_OK && stream.avail_out == 0);
  return status;
}

void compress_body(response& response) {
  const auto& type = response.content_type;
  // Scripts and style sheets are files of the console. They are compressed only once, so they
  // can have a slower level that compresses better.
  const int level = type.starts_with("text/javascript") || type.starts_with("text/css")
                        ? Z_DEFAULT_COMPRESSION
                        : Z_BEST_SPEED;
  constexpr int memory_level = 8; // the default of zlib
  const auto stream = new_stream(deflateEnd);
  TALLYMESH_INVARIANT(deflateInit2(stream.get(), level, Z_DEFLATED, gzip_window, memory_level,
                                   Z_DEFAULT_STRATEGY)
                      == Z_OK);
  const auto packed = [stream](std::string_view part, bool is_last) {
    std::string out;
    pump(*stream, deflate, is_last ? Z_FINISH : Z_SYNC_FLUSH, part, out);
    return out;
  };
  response.headers.emplace_back("Content-Encoding", "gzip");
  response.body = packed(response.body, !response.more);
  if (!response.more) return;
  // When the stream ends, gzip still has to write its trailer. So we send that as one more
  // part, and report the end at the next call.
  response.more = [packed, more = std::move(response.more),
                   has_ended = std::make_shared<bool>()](auto take) {
    if (*has_ended) return take(std::nullopt);
    more([packed, has_ended, take](const std::optional<std::string>& part) {
      *has_ended = !part;
      take(packed(part.value_or(""), !part));
    });
  };
}

/// Adds the ETag, and turns the response into 304 if If-None-Match (`known_etags`) lists it.
void validate(response& answer, const std::string& known_etags) {
  if (answer.etag.empty()) answer.etag = etag_of(answer.body);
  answer.headers.emplace_back("ETag", answer.etag);
  // The comparison is weak, so it leaves out "W/".
  if (known_etags != "*" && known_etags.find(answer.etag.substr(2)) == known_etags.npos) return;
  answer.status = 304;
  answer.body.clear();
}

} // namespace

bool accepts(std::string_view header, std::string_view name) {
  while (!header.empty()) {
    const auto end = std::min(header.find(','), header.size());
    std::string item;
    for (const unsigned char c : header.substr(0, end))
      if (!std::isspace(c)) item += to_lower(static_cast<char>(c));
    header.remove_prefix(std::min(end + 1, header.size()));
    if (item.substr(0, item.find(';')) != name) continue;
    const auto weight = item.find(";q=");
    // A weight that has only zeros, such as q=0.0, means "not acceptable".
    return weight == item.npos || item.find_first_not_of("0.", weight + 3) != item.npos;
  }
  return false;
}

std::string etag_of(std::string_view content) {
  return "W/\"" + hash(digest_kind::request, as_bytes(content)).hex().substr(0, 32) + '"';
}

answer_function negotiated(const request& request, answer_function answer) {
  const bool reads = request.method == "GET" || request.method == "HEAD";
  const bool takes_gzip = accepts(request.accept_encoding, "gzip");
  if (!reads && !takes_gzip) return answer;
  return [=, known = request.if_none_match, answer = std::move(answer)](response response) {
    if (reads && response.status == 200 && !response.more) validate(response, known);
    // A compressor for each idle stream of events would need too much memory.
    if (takes_gzip && response.content_type != "text/event-stream"
        && (response.more || response.body.size() >= min_compressed_bytes))
      compress_body(response);
    answer(std::move(response));
  };
}

gunzip::gunzip() : stream_(new_stream(inflateEnd)) {
  TALLYMESH_INVARIANT(inflateInit2(stream_.get(), gzip_window) == Z_OK);
}

bool gunzip::add(std::string_view piece, std::string& out) {
  while (!piece.empty()) {
    if (is_complete_) inflateReset(stream_.get()); // files can be concatenated
    const auto status = pump(*stream_, inflate, Z_NO_FLUSH, piece, out);
    is_complete_ = status == Z_STREAM_END;
    // Z_BUF_ERROR only says that zlib needs more input.
    if (!is_complete_) return status == Z_OK || status == Z_BUF_ERROR;
    piece.remove_prefix(piece.size() - stream_->avail_in);
  }
  return true;
}

} // namespace tallymesh::gateway
