#include "tools/sync/machines/log_position.hpp"

#include <sstream>

namespace tallymesh::tally::sync {

std::string log_position::to_text() const {
  using pgoutput::lsn_text;
  std::ostringstream text;
  text << lsn_text(lsn) << ' ' << changes << ' ' << lsn_text(last_commit.lsn) << ' '
       << last_commit.time_us << ' ' << lsn_text(snapshot_lsn) << ' ' << operations << ' '
       << source.database << ' ' << source.timeline << ' ' << source.publications
       << (open_transaction.empty() ? "" : " ") << open_transaction;
  return text.str();
}

std::optional<log_position> log_position::from_text(const std::string& text) {
  log_position found;
  std::string lsn, commit_lsn, snapshot_lsn;
  std::istringstream(text) >> lsn >> found.changes >> commit_lsn >> found.last_commit.time_us
      >> snapshot_lsn >> found.operations >> found.source.database >> found.source.timeline
      >> found.source.publications >> found.open_transaction;
  found.lsn = pgoutput::lsn_in(lsn);
  found.last_commit.lsn = pgoutput::lsn_in(commit_lsn);
  found.snapshot_lsn = pgoutput::lsn_in(snapshot_lsn);
  return found.to_text() == text ? std::optional(found) : std::nullopt;
}

log_verdict judge_log(const log_position& on_chain, const log_facts& here) {
  if (on_chain.source.database != here.identity.database) return log_verdict::other_database;
  const bool is_same_timeline = on_chain.source.timeline == here.identity.timeline;
  const auto left_at = here.history.find(on_chain.source.timeline);
  const auto common_end = is_same_timeline                ? here.current_lsn
                          : left_at == here.history.end() ? 0
                                                          : left_at->second;
  if (common_end <= on_chain.last_commit.lsn || common_end < on_chain.snapshot_lsn)
    return log_verdict::is_older;
  const bool continues = here.slot_lsn && *here.slot_lsn <= on_chain.lsn
                         && on_chain.lsn <= common_end
                         && on_chain.source.publications == here.identity.publications;
  return continues ? log_verdict::continues : log_verdict::has_gap;
}

} // namespace tallymesh::tally::sync
