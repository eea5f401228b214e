// The frames on a link, inside TLS:
//   u32 length of the rest (little-endian) | u8 kind | body
// Value types; one thread at a time.
#pragma once

#include "actors/runtime/status/link_registry.hpp"
#include "messages/base/digest.hpp"
#include "messages/base/limits.hpp"
#include "messages/base/result.hpp"

#include <array>
#include <optional>

namespace tallymesh::peer_link {

enum class frame_kind : std::uint8_t {
  data = 0,  ///< body: a wire_message, at least one byte
  ping = 1,  ///< no body; answered with a pong
  pong = 2,  ///< body: i64 the sender's clock, milliseconds since 1970
  hello = 3, ///< body: see hello_frame; the first frame
  refusal =
      4,    ///< body: text, why the connection ends; allowed at any time, always the last frame
  twin = 5, ///< no body; another process uses the receiver's key, too
  links = 6, ///< body: for each link of the sender, u16 node | i32 round trip in microseconds
  vouch = 7, ///< no body; the sender's reports on its copies are current
};

constexpr std::size_t frame_header_bytes = 5;
constexpr std::size_t release_name_bytes = 32;
/// Later releases keep this part, and may add to it, up to `max_refusal_bytes` in all.
constexpr std::size_t hello_body_bytes = 2 + 2 + 32 + 32 + 8 + release_name_bytes;
constexpr std::size_t pong_body_bytes = 8;
constexpr std::size_t link_entry_bytes = 2 + 4;
constexpr std::size_t max_refusal_bytes = 200;

std::array<std::uint8_t, frame_header_bytes> frame_header(frame_kind kind,
                                                          std::size_t body_bytes);

struct hello {
  digest chain;
  std::uint64_t process = 0; ///< random; tells apart two processes with the same key
  digest plan = {};          ///< the block of the last accepted recovery; zero if there is none
  release runs = this_release();
};
bytes hello_frame(const hello& content);
/// Takes at least `hello_body_bytes`. The name of the release is printable ASCII.
hello hello_in(bytes_view hello_body);
/// The newest one that both speak. Errors: unsupported, with what to do.
result<mesh_version> common_protocol(const release& own, const release& other);

bytes pong_frame(std::int64_t clock_ms);
/// Limits the value, so that calculations with it cannot overflow.
std::int64_t clock_in(bytes_view pong_body);

bytes links_frame(const link_row& row);
/// Errors: malformed, unless the nodes ascend and each time is valid.
result<link_row> links_in(bytes_view links_body);

bytes refusal_frame(std::string_view why);
/// The text of a refusal as one line of printable ASCII, for the log.
std::string refusal_text(bytes_view body);

struct link_frame {
  frame_kind kind{};
  bytes body;
};

/// Splits a stream of bytes into frames. The first frame must be a hello or a refusal. The
/// length is checked before memory for the body is allocated.
class frame_reader {
public:
  /// Returns the next complete frame, or nothing if more bytes are needed, and removes the
  /// bytes it used from `in`. After an error the stream is unusable. Errors: malformed,
  /// too_large.
  result<std::optional<link_frame>> next(bytes_view& in);
  /// Sets the longest body of all later frames.
  void set_limit(std::size_t bytes) { limit_bytes_ = bytes; }

private:
  result<void> read_header();

  std::array<std::uint8_t, frame_header_bytes> header_{};
  std::size_t header_bytes_ = 0;
  std::size_t body_bytes_ = 0;
  link_frame frame_;
  bool had_hello_ = false;
  std::size_t limit_bytes_ = limits::max_frame_bytes;
};

} // namespace tallymesh::peer_link
