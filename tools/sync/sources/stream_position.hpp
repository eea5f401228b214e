// The row of distribution.positions that each operation from a log moves (L1). Errors are those
// of the gateway. One thread.
#pragma once

#include "tools/sync/chain.hpp"

namespace tallymesh::tally::sync {

/// Besides the place in the log, it has all that a new process must know if its own state is
/// lost or old. `operations` counts up, so each operation changes the text, and no two can
/// succeed from the same position.
struct stream_position {
  std::uint64_t operations = 0;
  std::string held_digest{};      ///< L6: see held_store
  std::uint64_t held_since = 0;   ///< a height before the oldest of the held transactions
  std::uint64_t suspected_ms = 0; ///< L6: when a table has last become unverified
  std::string open_id{}; ///< R2.7: of the transaction that the last operation is a part of
  std::string of_source{};

  /// One line of words.
  std::string to_text() const;
  static std::optional<stream_position> from_text(const std::string& text);
};

/// Nothing if the chain has none. `height`: none for the newest block, which a quorum confirms.
/// Errors: also bad_config, if it is not ours.
result<std::optional<stream_position>>
position_on_chain(chain_view& chain, const std::string& stream,
                  std::optional<std::uint64_t> height = {});
error foreign_position(const chain_view& chain, const std::string& stream);

/// All positions of the account, by stream.
result<std::map<std::string, std::string>> positions_on_chain(chain_view& chain,
                                                              std::uint64_t height);

} // namespace tallymesh::tally::sync
