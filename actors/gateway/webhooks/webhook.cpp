#include "actors/gateway/webhooks/webhook.hpp"

#include "actors/gateway/webhooks/target.hpp"
#include "configs/document.hpp"
#include "messages/encoding/encoding_archive.hpp"

#include <algorithm>

namespace tallymesh::gateway {

namespace {

constexpr std::uint8_t file_format = 4;
constexpr std::size_t max_file_bytes = 64 << 20;

struct webhook_file {
  std::uint8_t format = file_format;
  std::vector<webhook> all;
  template <class Archive>
  void serialize(Archive& a) {
    a(format, all);
  }
};

} // namespace

std::optional<std::chrono::milliseconds>
retry_count::failed(double jitter, std::optional<std::chrono::seconds> asked_for) {
  using std::chrono::milliseconds;
  constexpr std::uint32_t max_doublings = 20;
  const milliseconds usual = std::min<milliseconds>(
      max_pause, std::chrono::seconds(1) * (1U << std::min(failures, max_doublings)));
  ++failures;
  const milliseconds left = milliseconds(give_up) - milliseconds(waited_ms);
  if (left <= milliseconds(0)) return std::nullopt;
  auto pause = milliseconds(
      static_cast<std::int64_t>(static_cast<double>(usual.count()) * (0.8 + 0.4 * jitter)));
  if (asked_for) pause = std::max<milliseconds>(pause, *asked_for);
  pause = std::min(pause, left);
  waited_ms += pause.count();
  return pause;
}

result<std::vector<webhook>> load_webhooks(const std::filesystem::path& file) {
  if (!std::filesystem::exists(file)) return std::vector<webhook>{};
  TALLYMESH_TRY(const auto raw, configs::read_bounded(file, max_file_bytes));
  auto read = decode<webhook_file>(as_bytes(raw));
  const auto is_usable = [](const webhook& each) {
    return webhook_target::from_url(each.url) && !each.keys.empty();
  };
  if (!read || read->format != file_format || !std::ranges::all_of(read->all, is_usable))
    return make_error(errc::damaged, file.string()
                                         + ": is damaged or of another version; remove it and "
                                           "add the webhooks again");
  return std::move(read->all);
}

result<void> save_webhooks(const std::filesystem::path& file, const std::vector<webhook>& all) {
  const auto raw = encode(webhook_file{file_format, all});
  return configs::replace_file(file, as_text(raw));
}

} // namespace tallymesh::gateway
