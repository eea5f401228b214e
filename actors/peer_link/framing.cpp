#include "actors/peer_link/framing.hpp"

#include "messages/base/little_endian.hpp"

#include <algorithm>

namespace tallymesh::peer_link {

std::array<std::uint8_t, frame_header_bytes> frame_header(frame_kind kind,
                                                          std::size_t body_bytes) {
  // The length includes the byte of the kind.
  const auto length = static_cast<std::uint32_t>(body_bytes + 1);
  return {static_cast<std::uint8_t>(length), static_cast<std::uint8_t>(length >> 8),
          static_cast<std::uint8_t>(length >> 16), static_cast<std::uint8_t>(length >> 24),
          static_cast<std::uint8_t>(kind)};
}

// The offsets in the body of a hello. It begins with the oldest protocol that the sender
// speaks.
static constexpr std::size_t hello_newest_offset = 2, hello_chain_offset = 4,
                             hello_plan_offset = 36, hello_process_offset = 68,
                             hello_release_offset = 76;

bytes hello_frame(const hello& content) {
  const auto header = frame_header(frame_kind::hello, hello_body_bytes);
  bytes out(header.begin(), header.end());
  out.resize(header.size() + hello_body_bytes);
  auto* body = out.data() + header.size();
  write_little_endian(body, content.runs.oldest_protocol);
  write_little_endian(body + hello_newest_offset, content.runs.newest);
  std::ranges::copy(content.chain.raw, body + hello_chain_offset);
  std::ranges::copy(content.plan.raw, body + hello_plan_offset);
  write_little_endian(body + hello_process_offset, content.process);
  std::ranges::copy(content.runs.name.substr(0, release_name_bytes),
                    body + hello_release_offset);
  return out;
}

hello hello_in(bytes_view hello_body) {
  const auto* body = hello_body.data();
  hello out;
  out.runs.oldest_protocol = read_little_endian<mesh_version>(body);
  out.runs.newest = read_little_endian<mesh_version>(body + hello_newest_offset);
  std::copy_n(body + hello_chain_offset, out.chain.raw.size(), out.chain.raw.begin());
  std::copy_n(body + hello_plan_offset, out.plan.raw.size(), out.plan.raw.begin());
  out.process = read_little_endian<std::uint64_t>(body + hello_process_offset);
  const auto name = hello_body.subspan(hello_release_offset, release_name_bytes);
  // The name is padded with zeros. It comes from outside, so it is made printable in the same
  // way as a refusal.
  out.runs.name = refusal_text({name.begin(), std::ranges::find(name, 0)});
  return out;
}

result<mesh_version> common_protocol(const release& own, const release& other) {
  if (const auto both = own.protocol_with(other)) return *both;
  const bool is_older = own.newest < other.newest;
  return make_error(errc::unsupported,
                    "it runs release " + other.name + ", for which release " + own.name
                        + " of this node is too " + (is_older ? "old" : "new")
                        + "; unless that node is alone with it, "
                        + (is_older ? "install the next release"
                                    : "go back one release, until the mesh has upgraded"));
}

bytes pong_frame(std::int64_t clock_ms) {
  const auto header = frame_header(frame_kind::pong, pong_body_bytes);
  bytes out(header.begin(), header.end());
  out.resize(header.size() + pong_body_bytes);
  write_little_endian(out.data() + header.size(), static_cast<std::uint64_t>(clock_ms));
  return out;
}

std::int64_t clock_in(bytes_view pong_body) {
  constexpr std::uint64_t latest_ms = std::uint64_t{1} << 50;
  return static_cast<std::int64_t>(
      std::min(read_little_endian<std::uint64_t>(pong_body.data()), latest_ms));
}

bytes links_frame(const link_row& row) {
  const auto header = frame_header(frame_kind::links, row.size() * link_entry_bytes);
  bytes out(header.begin(), header.end());
  out.resize(header.size() + row.size() * link_entry_bytes);
  auto* entry = out.data() + header.size();
  for (const auto& each : row) {
    write_little_endian(entry, each.to);
    write_little_endian(entry + 2, static_cast<std::uint32_t>(each.round_trip_us));
    entry += link_entry_bytes;
  }
  return out;
}

result<link_row> links_in(bytes_view links_body) {
  link_row row;
  for (; links_body.size() >= link_entry_bytes;
       links_body = links_body.subspan(link_entry_bytes)) {
    const measured_link link{
        read_little_endian<node_index>(links_body.data()),
        static_cast<std::int32_t>(read_little_endian<std::uint32_t>(links_body.data() + 2))};
    if (link.round_trip_us < measured_link::down || (!row.empty() && link.to <= row.back().to))
      return make_error(errc::malformed, "an invalid report of links");
    row.push_back(link);
  }
  return row;
}

bytes refusal_frame(std::string_view why) {
  why = why.substr(0, max_refusal_bytes);
  const auto header = frame_header(frame_kind::refusal, why.size());
  bytes out(header.begin(), header.end());
  for (const auto each : why)
    out.push_back(static_cast<std::uint8_t>(each));
  return out;
}

std::string refusal_text(bytes_view body) {
  std::string text;
  for (const auto each : body.first(std::min(body.size(), max_refusal_bytes)))
    text.push_back(each >= 0x20 && each < 0x7f ? static_cast<char>(each) : '?');
  return text;
}

result<std::optional<link_frame>> frame_reader::next(bytes_view& in) {
  while (header_bytes_ < frame_header_bytes) {
    if (in.empty()) return std::nullopt;
    header_[header_bytes_++] = in.front();
    in = in.subspan(1);
    if (header_bytes_ < sizeof(std::uint32_t)) continue; // the length is not complete yet
    TALLYMESH_CHECK(read_header());
  }
  const auto part = in.first(std::min(in.size(), body_bytes_ - frame_.body.size()));
  frame_.body.insert(frame_.body.end(), part.begin(), part.end());
  in = in.subspan(part.size());
  if (frame_.body.size() < body_bytes_) return std::nullopt;
  header_bytes_ = 0;
  return std::optional{std::exchange(frame_, {})};
}

/// Called when the length is complete, and again when the kind is.
result<void> frame_reader::read_header() {
  const std::uint32_t length = header_[0] | header_[1] << 8 | header_[2] << 16
                               | static_cast<std::uint32_t>(header_[3]) << 24;
  if (length == 0) return make_error(errc::malformed, "an empty frame");
  body_bytes_ = length - 1;
  const auto limit = had_hello_ ? limit_bytes_ : max_refusal_bytes;
  if (body_bytes_ > limit)
    return make_error(errc::too_large, "a frame of " + std::to_string(body_bytes_)
                                           + " bytes, more than " + std::to_string(limit));
  if (header_bytes_ < frame_header_bytes) return {};
  frame_.kind = static_cast<frame_kind>(header_[4]);
  const bool is_control =
      (frame_.kind == frame_kind::ping && body_bytes_ == 0)
      || (frame_.kind == frame_kind::twin && body_bytes_ == 0)
      || (frame_.kind == frame_kind::vouch && body_bytes_ == 0)
      || (frame_.kind == frame_kind::pong && body_bytes_ == pong_body_bytes)
      || (frame_.kind == frame_kind::links && body_bytes_ % link_entry_bytes == 0
          && body_bytes_ <= max_row_links * link_entry_bytes);
  const bool is_refusal =
      frame_.kind == frame_kind::refusal && body_bytes_ > 0 && body_bytes_ <= max_refusal_bytes;
  const bool is_data = frame_.kind == frame_kind::data && body_bytes_ > 0;
  const bool is_hello = frame_.kind == frame_kind::hello && body_bytes_ >= hello_body_bytes;
  const bool is_allowed = is_refusal || (had_hello_ ? is_control || is_data : is_hello);
  if (!is_allowed)
    return make_error(errc::malformed, "an invalid frame of kind " + std::to_string(header_[4])
                                           + " with " + std::to_string(body_bytes_) + " bytes");
  had_hello_ = true;
  frame_.body.reserve(body_bytes_);
  return {};
}

} // namespace tallymesh::peer_link
