// Creates, verifies and restores the backup of one node (README.md). Shows progress on stderr.
// Errors of std::filesystem are thrown, and `main` reports them.
// Main thread.
#pragma once

#include "configs/node_config.hpp"
#include "tools/admin/backup/manifest.hpp"

#include <set>

namespace tallymesh::tally::backup {

/// All paths are normalized.
struct locations {
  fs::path backup, mesh;
  fs::path data; ///< empty: the default

  /// The name of a configuration file in the backup.
  std::string name_of(const fs::path& file) const;
};

result<manifest> create(const locations& at, const std::string& node,
                        const recipient_key& recipient, bool with_archive);
/// Checks all files against the manifest.
result<manifest> verify(const fs::path& directory, const decryption_key& key);

struct restored {
  manifest origin;
  fs::path data;
  std::vector<std::string> notes; ///< about files that were not restored
};
result<restored> restore(const locations& at, const decryption_key& key);

// Shared by backup.cpp and restore.cpp.

struct node_files {
  configs::node_config config;
  fs::path data;
  std::set<fs::path> needed;   ///< node.toml and all configuration that it refers to
  fs::path vote_key_mark;      ///< vote.key.used
  std::set<fs::path> optional; ///< what else the node and its operator keep, if it exists
};
result<node_files> files_of(const locations& at, const std::string& node,
                            const configs::file_source& read);

/// What a backup has of the data directory, besides the stores.
inline constexpr const char* small_data_files[] = {"evidence.log", "token_history.json"};

/// Removes a directory with unfinished work.
struct work_directory {
  const fs::path path;
  ~work_directory() {
    std::error_code ignored;
    fs::remove_all(path, ignored);
  }
};

} // namespace tallymesh::tally::backup
