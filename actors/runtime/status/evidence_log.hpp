// Stores evidence of misbehaving nodes in evidence.log, one pair of contradicting signed items
// a line, and reports it in the node's log (S18). Both are limited, because a malicious node
// can produce any amount of evidence. Owned by the node; any thread.
#pragma once

#include "actors/runtime/status/limited_log.hpp"
#include "messages/protocol/signed_item.hpp"

#include <deque>
#include <filesystem>
#include <map>
#include <mutex>

namespace tallymesh::node {

class evidence_log {
public:
  using time_point = limited_log::time_point;
  using writer = limited_log::writer;

  static constexpr std::size_t max_bytes = 4 * 1024 * 1024;

  evidence_log(std::filesystem::path file, writer write);

  /// `link_key`: the one that the culprit has now; zero if it is unknown.
  void keep(time_point now, const std::string& culprit, const evidence& proof,
            const public_key& link_key = {});
  /// See limited_log. Call it regularly.
  void flush(time_point now);

  /// Nodes whose evidence was found since the start, with their link keys at that time.
  std::map<std::string, public_key> culprits() const;

  /// The newest `max_count` lines of the file, oldest first.
  std::deque<std::string> newest(std::size_t max_count) const;
  const std::filesystem::path& file() const { return file_; }

private:
  const std::filesystem::path file_;
  mutable std::mutex file_lock_, log_lock_;
  limited_log log_;                            // by log_lock_
  std::map<std::string, public_key> culprits_; // by log_lock_
};

} // namespace tallymesh::node
