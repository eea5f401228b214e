#include "messages/api/operations.hpp"

#include "messages/text/json_fields.hpp"

namespace tallymesh::api {

std::string receipt::explanation() const {
  return result + (detail.empty() ? "" : " (" + detail + ")")
         + (step ? " in step " + std::to_string(*step) : "")
         + (description.empty() ? "" : ": " + description);
}

std::string receipt::event_text(std::string_view field) const {
  for (const auto& emitted : events)
    if (text::member(emitted.what.json, field) != nullptr)
      return text::text_at(emitted.what.json, field);
  return {};
}

} // namespace tallymesh::api
