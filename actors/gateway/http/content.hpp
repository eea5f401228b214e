// Compressed bodies (gzip, by zlib) and conditional requests (ETag), as in RFC 9110. Pure; any
// thread.
#pragma once

#include "actors/gateway/http/message.hpp"

#include <memory>

struct z_stream_s;

namespace tallymesh::gateway {

/// True if a header such as Accept-Encoding lists `name`, and not with q=0.
bool accepts(std::string_view header, std::string_view name);

/// A weak validator, because it is the same with and without compression.
std::string etag_of(std::string_view content);

/// Passes responses on with an ETag, as 304, or compressed, as the headers of `request` allow.
answer_function negotiated(const request& request, answer_function answer);

/// Decompresses a body that arrives in pieces.
class gunzip {
public:
  gunzip();
  /// Appends up to 1,032 times the size of `piece` to `out`. False if it is not gzip.
  bool add(std::string_view piece, std::string& out);
  bool is_complete() const { return is_complete_; }

private:
  std::shared_ptr<z_stream_s> stream_;
  bool is_complete_ = false;
};

} // namespace tallymesh::gateway
