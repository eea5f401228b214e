// Lists of parties as people write them: a CSV table, or NAME:TIER@HOST on the command line.
// `tally init`, `tally node found` and `tally party` read them. Value types; main thread.
#pragma once

#include "configs/genesis.hpp"

namespace tallymesh::tally::membership {

struct party_entry {
  std::string name;
  std::optional<configs::tier> tier = {};
  std::string host = {};              ///< empty: the party has a node of its own
  std::optional<public_key> key = {}; ///< of its account `admin`
  std::string origin = {};            ///< such as "table.csv:7", for messages

  error invalid(const std::string& problem) const {
    return make_error(errc::bad_config, origin + ": " + problem);
  }
};

/// `key` is empty, or the line of a public key file. Errors: bad_config.
result<party_entry> make_party_entry(std::string origin, std::string_view name,
                                     std::string_view tier, std::string_view host,
                                     std::string_view key);
/// Reads the columns name, tier, host and, if it is there, key. Each entry has a tier, and no
/// name occurs twice. Errors: not_found, malformed, too_large, bad_config.
result<std::vector<party_entry>> read_party_table(const std::string& file);
/// Errors: bad_config.
result<party_entry> parse_hosted_party(std::string_view text);
/// Errors: bad_config.
result<configs::tier> parse_tier(std::string_view text);

/// The options --party and --parties of the commands that found a mesh.
struct first_parties {
  std::vector<std::string> listed;
  std::string table;

  result<std::vector<party_entry>> read() const;
};

} // namespace tallymesh::tally::membership
