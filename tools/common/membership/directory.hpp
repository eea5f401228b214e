// Finds, creates and changes the files in the directory of a node, for `tally init`, `tally
// node` and `tally backup restore`. Errors: storage, unless noted. Main thread.
#pragma once

#include "tools/common/mesh.hpp"

namespace tallymesh::tally::membership {

namespace fs = std::filesystem;

constexpr const char* first_account = "admin";

/// Finds free TCP ports, and tries to reserve them for a minute against other calls, also of
/// other processes. Errors: unavailable.
result<std::vector<std::uint16_t>> find_free_ports(std::size_t count);
/// True if a process of this machine listens on the port.
bool is_listening(std::uint16_t port);
/// The largest file `epochs` in a mesh directory and its nodes. It may not exist.
fs::path newest_epochs_file(const fs::path& mesh);
/// Never overwrites a file.
result<void> write_file(const fs::path& file, std::string_view text, mode_t mode);
result<void> make_directory(const fs::path& directory, fs::perms mode);
/// Creates the tokens file, with a token for `first_account`.
result<void> make_token(const fs::path& directory);
/// Adds a token to that file, and keeps it in the directory for --as.
result<void> add_token(const fs::path& directory, const std::string& account);

std::string toml_quoted(std::string_view text);
std::string node_toml(const std::string& name, std::uint16_t gateway_port);
/// An entry for the end of `node_toml`.
std::string operator_toml(const std::string& name, const public_key& key, bool may_act);
/// Sets a key in a TOML text and keeps all other lines. `table` is empty for the top level.
std::string with_setting(std::string text, const std::string& table, const std::string& key,
                         const std::string& literal);
/// Makes the node listen for peers at this address. Errors: also bad_config.
result<void> listen_at(const fs::path& directory, configs::endpoint address);

/// S16.2: raises the count of starts above that of any vote log. So the node destroys its vote
/// keys at its next start, wherever its data is. `cause`: "restored" or "rekeyed", for its log.
result<void> reject_old_votes(const fs::path& starts_file, const std::string& cause);

} // namespace tallymesh::tally::membership
