// Creates, verifies and restores the backup of one node (README.md). Shows progress on stderr.
// Errors of std::filesystem are thrown, and `main` reports them.
// Main thread.
//
// The node can keep running during a backup, so the files are copied at different times.
// `copy_files` and storage/snapshot.hpp choose an order in which they still fit together. The
// backup gets its name only when it is complete and on disk.
//
// A backup has no vote log. Suppose that a node is backed up, votes in view 7, and is then
// restored. With its old log and key it could vote differently in view 7, and would be a faulty
// node. So a restored node finds its votes lost, and votes again only with a new key (S16.2).
//
// A restore never overwrites a file. It also does not trust the paths in a backup: a forged
// node.toml could refer to a file of another node, or to any other file of the host.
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
/// Lists the files of a node. It finds them by parsing node.toml and noting each file that the
/// parser reads. `read` supplies the content, so that a restore can list files that exist only
/// in the backup. Errors: forbidden (root must not use the directory of another user), and
/// those of the configuration.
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
