#include "actors/gateway/api/answers.hpp"

#include <algorithm>
#include <sodium.h>

namespace tallymesh::gateway {

response problem(const refusal& why) { return problem(why.status, why.code, why.detail); }

response problem(const error& why) { return problem(refuse_as(why.code, why.context)); }

response too_busy() {
  return problem(503, "overloaded", "too many requests are waiting; try again");
}

response json_answer(std::string body, unsigned status) {
  response out;
  out.status = status;
  out.body = std::move(body);
  return out;
}

void write_receipt(json_out& out, const receipt& x, std::string_view lane_name,
                   std::size_t events_left_out) {
  out.begin_object().field("id", x.id.hex()).field("status", "finalized");
  out.field("height", x.height).field("position", x.position);
  out.field("lane", lane_name).field("seq", x.seq);
  out.field("result", to_string(x.result))
      .field("ok", x.ok())
      .field("detail", valid_utf8(x.detail)); // it can be shortened
  out.field("description", describe(x.result)).field("changes", x.changes).field("gas", x.gas);
  const auto& counts = x.effects;
  out.key("effects").begin_object().field("stored", counts.stored);
  out.field("deleted", counts.deleted).field("erased", counts.erased);
  out.field("settled", counts.settled).field("distributed", counts.distributed).end_object();
  out.key("events").begin_array();
  for (const auto& each : x.events)
    out.begin_object().field("name", each.name).key("what").typed(each.what).end_object();
  out.end_array();
  if (x.events_erased) out.field("events_erased", true);
  if (events_left_out > 0) out.field("events_left_out", events_left_out);
  out.end_object();
}

std::string name_of(const node_source& nodes, node_index which) {
  const auto mesh = nodes();
  return which < mesh->nodes.size() ? mesh->nodes[which].name : "unknown";
}

std::string account_text(const node_source& nodes, const account_id& x) {
  return (x.name + '@').append(name_of(nodes, x.home));
}

std::variant<account_id, refusal> author_asked_about(const call& from, const node_source& nodes,
                                                     account_id self) {
  const auto* text = from.find("author");
  if (text == nullptr) return self;
  const auto at = std::min(text->find('@'), text->size());
  const auto home = nodes()->index_of(text->substr(at).erase(0, 1));
  if (at == 0 || !home)
    return refuse_as(errc::malformed, "author must be an account, written account@node");
  return account_id{text->substr(0, at), *home};
}

static constexpr int base64_variant = sodium_base64_VARIANT_URLSAFE_NO_PADDING;

std::string to_base64url(bytes_view raw) {
  std::string out(sodium_base64_encoded_len(raw.size(), base64_variant), '\0');
  sodium_bin2base64(out.data(), out.size(), raw.data(), raw.size(), base64_variant);
  out.pop_back(); // the terminating zero
  return out;
}

std::optional<bytes> from_base64url(std::string_view text) {
  bytes out(text.size() / 4 * 3 + 3);
  std::size_t size = 0;
  if (sodium_base642bin(out.data(), out.size(), text.data(), text.size(), nullptr, &size,
                        nullptr, base64_variant)
      != 0)
    return std::nullopt;
  out.resize(size);
  if (to_base64url(out) != text) return std::nullopt; // libsodium accepts some bytes above 127
  return out;
}

} // namespace tallymesh::gateway
