#include "tools/sync/machines/streaming/log_position.hpp"

#include <sstream>

namespace tallymesh::tally::sync {

std::string log_position::to_text() const {
  using pgoutput::lsn_text;
  using std::to_string;
  constexpr std::size_t usual_bytes = 128;
  std::string text;
  text.reserve(usual_bytes);
  const auto add = [&](const auto&... words) { ((text.append(words) += ' '), ...); };
  add(lsn_text(lsn), to_string(changes), lsn_text(last_commit.lsn),
      to_string(last_commit.time_us), lsn_text(snapshot_lsn), source.database,
      to_string(source.timeline), source.publications);
  text += columns;
  return text;
}

std::optional<log_position> log_position::from_text(const std::string& text) {
  log_position parsed;
  std::string lsn, commit_lsn, snapshot_lsn;
  std::istringstream(text) >> lsn >> parsed.changes >> commit_lsn >> parsed.last_commit.time_us
      >> snapshot_lsn >> parsed.source.database >> parsed.source.timeline
      >> parsed.source.publications >> parsed.columns;
  parsed.lsn = pgoutput::lsn_in(lsn);
  parsed.last_commit.lsn = pgoutput::lsn_in(commit_lsn);
  parsed.snapshot_lsn = pgoutput::lsn_in(snapshot_lsn);
  // The parsing above ignores errors, so we accept only a text that we would write ourselves.
  return parsed.to_text() == text ? std::optional(parsed) : std::nullopt;
}

log_verdict judge_log(const log_position& on_chain, const log_facts& here) {
  if (on_chain.source.database != here.identity.database) return log_verdict::other_database;
  const bool is_same_timeline = on_chain.source.timeline == here.identity.timeline;
  const auto left_at = here.history.find(on_chain.source.timeline);
  // Up to here, this server has the log that the chain was fed from. After a fail-over, that is
  // where it has left the old timeline.
  std::uint64_t common_end = 0;
  if (is_same_timeline)
    common_end = here.current_lsn;
  else if (left_at != here.history.end())
    common_end = left_at->second;
  // `last_commit.lsn` is where that record begins, so the log must go beyond it.
  if (common_end <= on_chain.last_commit.lsn || common_end < on_chain.snapshot_lsn)
    return log_verdict::is_older;
  // L2: the slot must not have skipped anything that the chain lacks.
  const bool continues = here.slot_lsn && *here.slot_lsn <= on_chain.lsn
                         && on_chain.lsn <= common_end
                         && on_chain.source.publications == here.identity.publications;
  return continues ? log_verdict::continues : log_verdict::has_gap;
}

static error diverged() {
  return make_error(errc::conflict,
                    "the log has other transactions than the chain has got from it");
}

log_cursor::log_cursor(log_position position, std::uint64_t slot_lsn)
    : position_(std::move(position)), passed_lsn_(slot_lsn),
      awaits_last_commit_(position_.last_commit.lsn != 0
                          && slot_lsn <= position_.last_commit.lsn) {}

result<void> log_cursor::pass(std::uint64_t lsn) {
  if (is_in_transaction()) return {};
  if (awaits_last_commit_ && lsn > position_.last_commit.lsn) return diverged();
  passed_lsn_ = std::max(passed_lsn_, lsn);
  return {};
}

result<void> log_cursor::begin(pgoutput::commit_mark commit) {
  TALLYMESH_CHECK(pass(commit.lsn));
  reading_ = commit;
  counted_ = 0;
  first_text_.clear();
  return {};
}

result<log_cursor::change_state> log_cursor::count_change() {
  const auto& last = position_.last_commit;
  if (reading_ == last) awaits_last_commit_ = false;
  ++counted_;
  const bool is_on_chain =
      std::pair(reading_.lsn, counted_) <= std::pair(position_.lsn, position_.changes);
  // L3: the chain has no transaction after its last commit, and that commit must come before
  // any later one. Another transaction in either place shows that this is another log.
  if ((is_on_chain || awaits_last_commit_) && reading_.lsn >= last.lsn && reading_ != last)
    return diverged();
  if (!is_on_chain) return change_state::unsent;
  return reading_.lsn < position_.lsn ? change_state::repeated : change_state::sent;
}

bool log_cursor::commit(std::uint64_t end_lsn) {
  const auto ended = std::exchange(reading_, {});
  passed_lsn_ = std::max(passed_lsn_, end_lsn);
  // A transaction without changes for us is not worth an operation; `catch_up` passes it later.
  // A repeated one must not move the position back.
  if (counted_ == 0 || ended.lsn < position_.lsn) return false;
  position_ = {position_.source, end_lsn, 0, ended, position_.snapshot_lsn, position_.columns};
  return true;
}

bool log_cursor::catch_up() {
  if (is_in_transaction() || awaits_last_commit_ || position_.changes > 0
      || passed_lsn_ <= position_.lsn)
    return false;
  position_.lsn = passed_lsn_;
  return true;
}

void log_cursor::jump_to_snapshot(std::uint64_t lsn) {
  passed_lsn_ = position_.lsn = position_.snapshot_lsn = lsn;
  position_.changes = 0;
  if (position_.last_commit.lsn >= lsn) position_.last_commit = {}; // an older one was promoted
  awaits_last_commit_ = false;
}

/// Each change needs this text, and within a transaction only the count of changes differs. So
/// the text is built once, and then only that word is replaced.
std::string log_cursor::text_after_change() {
  if (first_text_.empty())
    first_text_ = log_position{position_.source, reading_.lsn,           0,
                               reading_,         position_.snapshot_lsn, position_.columns}
                      .to_text();
  auto text = first_text_;
  return text.replace(text.find(' ') + 1, 1, std::to_string(counted_));
}

} // namespace tallymesh::tally::sync
