#include "actors/runtime/status/evidence_log.hpp"

#include "messages/encoding/encoding.hpp"

#include <fstream>

namespace tallymesh::node {

evidence_log::evidence_log(std::filesystem::path file, writer write)
    : file_(std::move(file)), log_(std::chrono::minutes{1}, std::move(write)) {}

void evidence_log::keep(time_point now, const std::string& culprit, const evidence& proof,
                        const public_key& link_key) {
  const std::string first(to_string(proof.first.kind)), second(to_string(proof.second.kind));
  {
    const std::lock_guard guard(log_lock_);
    culprits_[culprit] = link_key;
    log_.note(now, first, culprit,
              "evidence: node " + culprit + " signed contradicting items (" + first + ", "
                  + second + ") at " + std::to_string(proof.first.position));
  }
  const std::lock_guard guard(file_lock_);
  std::error_code absent;
  if (std::filesystem::file_size(file_, absent) > max_bytes && !absent) return;
  std::ofstream(file_, std::ios::app) << culprit << ' ' << to_hex(encode(proof)) << '\n';
}

void evidence_log::flush(time_point now) {
  const std::lock_guard guard(log_lock_);
  log_.flush(now);
}

std::map<std::string, public_key> evidence_log::culprits() const {
  const std::lock_guard guard(log_lock_);
  return culprits_;
}

std::deque<std::string> evidence_log::newest(std::size_t max_count) const {
  std::deque<std::string> lines;
  const std::lock_guard guard(file_lock_);
  std::ifstream in(file_);
  for (std::string line; std::getline(in, line);) {
    lines.push_back(std::move(line));
    if (lines.size() > max_count) lines.pop_front();
  }
  return lines;
}

} // namespace tallymesh::node
