// Remembers on disk which verifications have begun and not ended, in one file for each, with a
// byte for each attempt. Owned by the task `verify_proposals`; one thread.
//
// Suppose that a proposed contract crashes the process that verifies it. After the restart the
// proposal is still open, so every voter would crash again and again, and the mesh would stop.
// So an attempt is synced to disk before it begins, and the node gives up after a few.
#pragma once

#include "messages/base/result.hpp"

#include <filesystem>
#include <map>
#include <string>

namespace tallymesh::maintenance {

/// More than one, because a process can also end for other reasons, such as a power loss.
constexpr std::uintmax_t max_verification_attempts = 3;

class begun_verifications {
public:
  /// Creates the directory, and reads the files of an earlier process. Errors of all functions:
  /// storage.
  static result<begun_verifications> open(std::filesystem::path directory);

  /// True if the process ended during all attempts to verify this proposal.
  bool ended_the_node(const std::string& proposal) const;
  /// The unfinished attempts of earlier processes, by proposal. Call `forget` for those that
  /// are no longer open.
  const std::map<std::string, std::uintmax_t>& left() const { return left_; }

  result<void> begin(const std::string& proposal) const;
  result<void> finish(const std::string& proposal) const;
  result<void> forget(const std::string& proposal);

private:
  explicit begun_verifications(std::filesystem::path directory)
      : directory_(std::move(directory)) {}
  result<void> sync_directory() const;

  std::filesystem::path directory_;
  std::map<std::string, std::uintmax_t> left_;
};

} // namespace tallymesh::maintenance
