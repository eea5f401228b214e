// The manifest of a backup, and the checked copying of the files that it lists. README.md
// describes the format. Errors of std::filesystem are thrown, and `main` reports them.
// Main thread.
#pragma once

#include "tools/admin/backup/encryption.hpp"

#include <filesystem>
#include <functional>
#include <map>

namespace tallymesh::tally::backup {

namespace fs = std::filesystem;

/// Both are empty for a backup that is not encrypted.
using recipient_key = std::optional<public_key>;
using decryption_key = std::optional<signing_key>;
using progress_handler = std::function<void(std::size_t more_bytes)>;

/// The size and hash of a file's clear text.
struct checksum {
  std::uint64_t size_bytes = 0;
  std::string blake2b; ///< as `b2sum -l 256` prints it
  bool operator==(const checksum&) const = default;
};

struct manifest {
  std::string node, chain;
  std::uint64_t height = 0;
  std::int64_t created_ms = 0;
  std::map<std::string, checksum> files; ///< by their path in the backup

  std::uint64_t size_bytes() const;
};

result<void> write_manifest(const fs::path& directory, const manifest& contents,
                            const recipient_key& recipient);
/// Also checks that all listed files are regular files inside `directory`, and the sizes of
/// unencrypted ones. Errors: not_found, damaged, unsupported, forbidden (no key or another
/// one), conflict (a key for a backup that is not encrypted).
result<manifest> read_manifest(const fs::path& directory, const decryption_key& key);

/// Passes the clear text of a file to `on_piece`. Errors: storage, and those of `decrypt` and
/// `on_piece`.
result<checksum> read_clear(const fs::path& file, const decryption_key& key,
                            const piece_handler& on_piece);
/// Reads a file, and writes its clear text to `copy` unless that is empty. Errors: storage, and
/// those of `decrypt`.
result<checksum> checksum_of(const fs::path& file, const fs::path& copy,
                             const progress_handler& on_progress,
                             const decryption_key& key = {});
/// The clear text. Errors: those of `configs::read_bounded` and `decrypt`.
result<std::string> read_small_file(const fs::path& file, const decryption_key& key);
/// Creates `file` and its directory. Errors: storage, and those of `encrypt`.
result<checksum> write_file(std::istream& content, const fs::path& file,
                            const recipient_key& recipient,
                            const progress_handler& on_progress);
error damaged_file(const fs::path& file, std::string_view problem);

/// Makes all writes to the file system of this directory durable. Errors: storage.
result<void> sync_file_system(const fs::path& directory);

/// An absolute path without ".", ".." and a final slash.
fs::path normalized(const fs::path& path);
/// Both paths must be normalized.
bool is_inside(const fs::path& path, const fs::path& directory);

} // namespace tallymesh::tally::backup
