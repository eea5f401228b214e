#include "tools/sync/sources/stream_position.hpp"

#include <sstream>

namespace tallymesh::tally::sync {

std::string stream_position::to_text() const {
  return std::to_string(operations) + " " + held_digest + " " + std::to_string(held_since) + " "
         + std::to_string(suspected_ms) + " " + (open_id.empty() ? "-" : open_id) + " "
         + of_source;
}

std::optional<stream_position> stream_position::from_text(const std::string& text) {
  stream_position found;
  std::istringstream words(text);
  words >> found.operations >> found.held_digest >> found.held_since >> found.suspected_ms
      >> found.open_id >> std::ws;
  std::getline(words, found.of_source);
  if (found.open_id == "-") found.open_id.clear();
  // The parsing above ignores errors, so we accept only a text that we would write ourselves.
  return found.to_text() == text ? std::optional(found) : std::nullopt;
}

result<std::optional<stream_position>> position_on_chain(chain_view& chain,
                                                         const std::string& stream,
                                                         std::optional<std::uint64_t> height) {
  const auto found = chain.node.row_details(
      "distribution.positions", {chain.self.home, chain.self.name, stream},
      height ? client::parameters{{"at", *height}}
             : client::parameters{{"consistency", "latest"}});
  if (!found && is_absent_or_forbidden(found.error())) return std::nullopt;
  if (!found) return found.error();
  const auto position = stream_position::from_text(text_at(found->row.json, "position"));
  if (!position) return foreign_position(chain, stream);
  return position;
}

error foreign_position(const chain_view& chain, const std::string& stream) {
  return advised_error(
      errc::bad_config, advice::foreign_position,
      "another program has written the position " + stream + " of " + chain.self.account
          + "; run `tally sync remove --force` for this file, and give it another name");
}

result<std::map<std::string, std::string>> positions_on_chain(chain_view& chain,
                                                              std::uint64_t height) {
  std::map<std::string, std::string> texts;
  TALLYMESH_CHECK(chain.node.each_row(
      "distribution.positions",
      {{"party", chain.self.home}, {"account", chain.self.name}, {"at", height}},
      [&](const client::row& row) {
        texts[row.text("stream")] = row.text("position");
        return true;
      }));
  return texts;
}

} // namespace tallymesh::tally::sync
