#include "messages/text/duration.hpp"

#include <cstdio>

namespace tallymesh::text {

std::string duration_text(std::chrono::milliseconds duration) {
  const auto ms = duration.count();
  char text[64];
  if (ms < 1000)
    std::snprintf(text, sizeof text, "%lld ms", static_cast<long long>(ms));
  else if (ms < 60'000)
    std::snprintf(text, sizeof text, "%.1f s", static_cast<double>(ms) / 1000);
  else if (ms < 3'600'000)
    std::snprintf(text, sizeof text, "%lld min %lld s", static_cast<long long>(ms / 60'000),
                  static_cast<long long>(ms / 1000 % 60));
  else if (ms < 48 * 3'600'000)
    std::snprintf(text, sizeof text, "%lld h %lld min", static_cast<long long>(ms / 3'600'000),
                  static_cast<long long>(ms / 60'000 % 60));
  else // half a day is added in order to round to the nearest day
    std::snprintf(text, sizeof text, "%lld days",
                  static_cast<long long>((ms + 43'200'000) / 86'400'000));
  return text;
}

} // namespace tallymesh::text
