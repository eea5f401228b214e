// A log sink that keeps the last lines for operators and allows a log level for each actor.
// Wraps the sink that writes the log; one a process. Any thread.
#pragma once

#include "actors/runtime/inspection/meter.hpp"

#include <deque>
#include <mutex>
#include <spdlog/sinks/sink.h>

namespace tallymesh::introspector {

struct log_line {
  std::uint64_t number = 0; ///< counts from 1
  std::int64_t wall_ms = 0;
  int level = 0; ///< spdlog's
  std::string text;
};

class log_tap : public spdlog::sinks::sink {
public:
  static constexpr std::size_t max_lines = 2000, max_line_bytes = 1024;

  explicit log_tap(spdlog::sink_ptr inner) : inner_(std::move(inner)) {}

  void log(const spdlog::details::log_msg& message) override;
  void flush() override { inner_->flush(); }
  void set_pattern(const std::string& pattern) override { inner_->set_pattern(pattern); }
  void set_formatter(std::unique_ptr<spdlog::formatter> formatter) override {
    inner_->set_formatter(std::move(formatter));
  }

  void set_general(int level) { general_ = level; }
  /// The newest `max_count` lines after line `number` with at least this level.
  std::vector<log_line> after(std::uint64_t number, std::size_t max_count, int level) const;
  /// The oldest `max_count` lines after line `last_seen` with at least this level. Advances
  /// `last_seen`. If lines after it are no longer kept, a warning about them comes first.
  std::vector<log_line> follow(std::uint64_t& last_seen, std::size_t max_count,
                               int level) const;

private:
  const spdlog::sink_ptr inner_;
  std::atomic<int> general_ = 0;
  mutable std::mutex lock_;
  std::deque<log_line> lines_;
  std::uint64_t last_ = 0;
};

/// Null before `install_log_tap`, and in tests.
std::shared_ptr<log_tap> the_log_tap();
void install_log_tap(std::shared_ptr<log_tap> new_tap);

/// Sets the level of all actors that have none of their own.
void set_log_level(int level);
/// Sets the level of one actor. Below 0: the general level.
void set_log_level(meter& meter, int level);

} // namespace tallymesh::introspector
