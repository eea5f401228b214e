// Reads, searches and verifies the files of an audit log, for its node and for whoever has a
// copy. actors/audit/README.md describes the format. Any thread; the functions wait for the
// disk.
#pragma once

#include "messages/api/audit.hpp"
#include "messages/base/result.hpp"

#include <filesystem>

namespace tallymesh::audit {

/// The most that one anchor covers, and that one read returns. No line is that long.
inline constexpr std::size_t max_span_bytes = std::size_t{4} << 20;
inline constexpr std::int64_t day_ms = 86'400'000;
/// Verification counts an entry as late if it was not anchored within this time.
inline constexpr std::int64_t max_anchor_delay_ms = 2 * day_ms;

/// "20261105T083000123Z.jsonl". The order of names is that of their times.
std::string file_name_at(std::int64_t time_ms);
bool is_file_name(std::string_view name);

/// Oldest first; none if there is no such directory. Errors: storage.
result<std::vector<api::audit_file>> list_files(const std::filesystem::path& directory);
/// Returns fewer bytes if the file ends before. Errors: not_found, storage.
result<std::string> read_span(const std::filesystem::path& directory, std::string_view name,
                              std::uint64_t start, std::size_t max_bytes = max_span_bytes);
/// Removes the first line from `text`. Nothing if it has no end yet.
std::optional<std::string_view> take_line(std::string_view& text);
/// Errors: malformed.
result<api::audit_entry> parse_entry(std::string_view line);

/// Empty members select all entries.
struct filter {
  std::optional<std::string> table{}, account{}, kind{};
  std::optional<std::string> key{}; ///< that was decrypted; the entries then list only this one
  std::int64_t since_ms = 0, until_ms = INT64_MAX; ///< the second one is excluded
  std::optional<std::string> party{};              ///< of the account
};
/// A page ends after about 64 MiB have been read. `before`: `next` of the previous page.
/// Errors: malformed; storage; not_found, if a file is removed during the search.
result<api::audit_page> search(const std::filesystem::path& directory, const filter& criteria,
                               const std::optional<std::string>& before, std::size_t limit);

/// A row of audit.anchors: the hash of a part of a file, recorded on the chain so that the node
/// cannot change that part unnoticed. Another node may have written it.
struct anchor {
  std::string file;
  std::uint64_t start = 0, size_bytes = 0, first_line = 0, lines = 0;
  std::string sha256; ///< in hexadecimal
  std::int64_t keep_days = 0;
  std::int64_t recorded_ms = 0; ///< the time of its block, in whole seconds

  /// `row`: as in JSON, with texts for all values.
  static anchor from_row(const boost::json::value& row);
};
/// Adds to `report` whether the log has the bytes that the anchor names. Errors: storage.
result<void> verify(const std::filesystem::path& directory, const anchor& expected,
                    std::int64_t now_ms, api::audit_verification& report);
/// Keeps only the first mismatch of a file, because a removed line shifts all later ones.
void add_mismatch(api::audit_verification& report, api::audit_verification::mismatch found);

} // namespace tallymesh::audit
