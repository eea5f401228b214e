#include "tools/client/event_parser.hpp"

namespace tallymesh::client {

void event_parser::read_field(std::string_view line) {
  const auto name = line.substr(0, line.find(':'));
  auto content = line.substr(std::min(name.size() + 1, line.size()));
  if (content.starts_with(' ')) content.remove_prefix(1);
  if (name == "id") id_ = content;
  if (name == "event") kind_ = content;
  if (name == "data") data_.append(content) += '\n';
}

result<std::vector<event>> event_parser::feed(std::string_view piece) {
  std::vector<event> events;
  for (;;) {
    const auto end = piece.find('\n');
    line_ += piece.substr(0, end);
    if (line_.size() + data_.size() > max_event_bytes)
      return make_error(errc::too_large, "an event is larger than 16 MiB");
    if (end == piece.npos) return events;
    piece.remove_prefix(end + 1);
    if (line_.ends_with('\r')) line_.pop_back();
    if (!line_.empty()) {
      read_field(std::exchange(line_, {}));
      continue;
    }
    // An empty line ends an event. One without a kind has no data to parse.
    auto data = kind_.empty() ? json::value() : text::parse_json(data_);
    if (!data)
      return make_error(errc::malformed, "the data of an event " + data.error().context);
    data_.clear();
    if (!id_.empty() || !kind_.empty())
      events.push_back(
          {std::exchange(id_, {}), std::exchange(kind_, {}), {.json = std::move(*data)}});
  }
}

} // namespace tallymesh::client
