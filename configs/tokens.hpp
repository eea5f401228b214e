// The tokens file of a node: which access token belongs to which account. configs/README.md
// describes the format. The file can have a token or its hash. A `token_list` keeps only
// hashes, so that a memory dump shows no token. Value types and functions; any thread.
//
// A token that is replaced must not become valid again, for example when an old copy of the
// file is restored. So the file keeps a *void* line for it, which the node records on the
// chain.
#pragma once

#include "configs/document.hpp"

#include <array>
#include <chrono>
#include <map>

namespace tallymesh::configs {

using token_day = std::chrono::year_month_day;
/// Reads "2027-01-31".
std::optional<token_day> day_from_text(std::string_view text);
std::string text_of(const token_day& day);

/// What a client shows: a token, or the SHA-256 of its TLS certificate in hexadecimal.
enum class credential : std::uint8_t { token, certificate };

using token_hash = std::array<std::uint8_t, 32>;
token_hash hash_token(std::string_view token);
/// Stands for a replaced token in the file and on the chain. It reveals neither the token nor
/// its hash.
token_hash void_digest(const token_hash& hash);

/// The file keeps this many replaced tokens of an account, and the account itself can
/// replace this many a day.
constexpr std::size_t max_void_tokens = 5;

struct void_token {
  std::string account;
  token_hash fingerprint; ///< its void_digest
  token_day day;          ///< when it was replaced
};

/// By party: the height at which it last got another host.
using party_moves = std::map<std::string, std::uint64_t, std::less<>>;

/// Like read_bounded, for a file with secrets. Further errors: forbidden, if others can read
/// it.
result<std::string> read_private(const std::filesystem::path& file,
                                 std::size_t max_bytes = max_config_bytes);

class token_list {
public:
  struct entry {
    std::string account;
    token_hash hash;
    std::optional<token_day> last_day;
    credential kind;
  };

  /// Errors: not_found, forbidden (the file can be read by others), bad_config, too_large.
  static result<token_list> load(const std::filesystem::path& file);
  static result<token_list> parse(std::string_view text, const std::string& file);

  /// The account as it is written in the file: "li-na", or "li-na@hq" for an account of another
  /// party. Nothing for an unknown token, and for one whose last day (UTC) is over.
  std::optional<std::string> account_of(std::string_view token,
                                        std::chrono::system_clock::time_point now,
                                        credential kind = credential::token) const;
  std::optional<std::string> account_of(const token_hash& hash,
                                        std::chrono::system_clock::time_point now,
                                        credential kind) const;
  std::size_t size() const { return entries_.size(); }
  const std::vector<entry>& entries() const { return entries_; }
  /// Last day and account of the entries that have a last day, earliest first.
  std::vector<std::pair<token_day, std::string>> last_days() const;
  /// Oldest first. The node records them on the chain.
  const std::vector<void_token>& void_tokens() const { return void_; }
  /// The height of the party's last move to another host that `note_moves` has noted, or 0.
  /// The tokens that the party had before were removed from the file then.
  std::uint64_t moved_height_of(std::string_view party) const;

private:
  static result<entry> parse_line(std::string_view line);
  static result<void_token> parse_void_line(std::string_view line);

  std::vector<entry> entries_;
  std::vector<void_token> void_;
  party_moves moves_;
};

enum class renewed_by {
  administrator,
  owner, ///< the new token ends no later than the former one
};
/// Gives the account a new token; its former ones become void. Only the caller gets to see the
/// token. Creates the file if there is none. Errors: forbidden; too_large, if the file would
/// exceed `max_bytes`; those of token_list::load and replace_file. Then the file is unchanged,
/// unless only the last sync of its folder has failed.
result<std::string> renew_token(const std::filesystem::path& file, std::string_view account,
                                std::optional<token_day> last_day,
                                renewed_by renewer = renewed_by::administrator,
                                std::size_t max_bytes = max_config_bytes);
/// Notes the moves that the file does not have yet, and removes all lines of these parties'
/// accounts. Errors as above.
result<void> note_moves(const std::filesystem::path& file, party_moves moves);
/// Lists another secret of the account as void, and leaves its tokens. Errors as above.
result<void> add_void(const std::filesystem::path& file, std::string_view account,
                      const token_hash& hash);

} // namespace tallymesh::configs
