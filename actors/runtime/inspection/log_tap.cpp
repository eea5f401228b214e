#include "actors/runtime/inspection/log_tap.hpp"

#include "actors/runtime/inspection/running.hpp"

#include "actors/runtime/log.hpp"

#include <map>

namespace tallymesh::introspector {

namespace {

std::mutex tap_lock;
std::shared_ptr<log_tap> tap;                 // by tap_lock
std::map<const meter*, int> actor_log_levels; // by tap_lock; the keys are only compared

} // namespace

std::shared_ptr<log_tap> the_log_tap() {
  const std::lock_guard guard(tap_lock);
  return tap;
}

void install_log_tap(std::shared_ptr<log_tap> new_tap) {
  const std::lock_guard guard(tap_lock);
  tap = std::move(new_tap);
}

void log_tap::log(const spdlog::details::log_msg& message) {
  const auto actor_level = running_meter != nullptr ? running_meter->log_level.load() : -1;
  if (message.level < (actor_level >= 0 ? actor_level : general_.load())) return;
  inner_->log(message);
  using namespace std::chrono;
  log_line line;
  line.wall_ms = duration_cast<milliseconds>(message.time.time_since_epoch()).count();
  line.level = message.level;
  const std::string_view text(message.payload.data(), message.payload.size());
  auto size = std::min(text.size(), max_line_bytes);
  // A cut inside a character would make the line invalid UTF-8, which operators are not shown.
  while (size > 0 && size < text.size() && (text[size] & 0xC0) == 0x80)
    --size;
  line.text = text.substr(0, size);
  const std::lock_guard guard(lock_);
  line.number = ++last_;
  lines_.push_back(std::move(line));
  if (lines_.size() > max_lines) lines_.pop_front();
}

std::vector<log_line> log_tap::after(std::uint64_t number, std::size_t max_count,
                                     int level) const {
  const std::lock_guard guard(lock_);
  std::vector<log_line> out;
  for (auto at = lines_.rbegin(); at != lines_.rend() && at->number > number; ++at) {
    if (out.size() == max_count) break;
    if (at->level >= level) out.push_back(*at);
  }
  std::reverse(out.begin(), out.end());
  return out;
}

std::vector<log_line> log_tap::follow(std::uint64_t& last_seen, std::size_t max_count,
                                      int level) const {
  const std::lock_guard guard(lock_);
  std::vector<log_line> out;
  const auto dropped = last_ - lines_.size();
  if (last_seen < dropped) {
    out.push_back(
        {dropped, lines_.front().wall_ms, spdlog::level::warn,
         std::to_string(dropped - last_seen)
             + " lines were skipped here, because they came too fast; see the node's log"});
    last_seen = dropped;
  }
  for (; last_seen < last_ && out.size() < max_count; ++last_seen)
    if (const auto& line = lines_[last_seen - dropped]; line.level >= level)
      out.push_back(line);
  return out;
}

void set_log_level(int level) {
  if (const auto installed = the_log_tap()) installed->set_general(level);
  const std::lock_guard guard(tap_lock);
  for (const auto& each : actor_log_levels)
    if (each.second >= 0) level = std::min(level, each.second);
  spdlog::set_level(static_cast<spdlog::level::level_enum>(level));
}

void set_log_level(meter& meter, int level) {
  const std::lock_guard guard(tap_lock);
  meter.log_level = level;
  actor_log_levels[&meter] = level;
  // spdlog filters before the tap does, so it must let this level pass for all actors.
  if (level >= 0 && level < spdlog::get_level())
    spdlog::set_level(static_cast<spdlog::level::level_enum>(level));
}

} // namespace tallymesh::introspector
