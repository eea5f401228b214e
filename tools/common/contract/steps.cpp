#include "tools/common/contract/steps.hpp"

#include <algorithm>

namespace tallymesh::tally {

namespace {

/// The median of `field` over the verdicts that report it, or 0 if none does. We take the
/// median because a faulty node can report any number.
std::int64_t median_verdict(const json::value& proposal, std::string_view field) {
  std::vector<std::int64_t> all;
  for (const auto& each : list_at(proposal, "node_verdicts"))
    if (const auto figure = number_at(each, field); figure > 0) all.push_back(figure);
  std::sort(all.begin(), all.end());
  return all.empty() ? 0 : all[all.size() / 2];
}

/// Adds the total and an estimate of the remaining time, from the speed of the phase so far.
/// `total_rows` was counted when the proposal was verified, and tables can have grown since. So
/// a phase can pass this number, and we then add neither.
void add_remainder(json::value& progress, std::int64_t total_rows) {
  constexpr double max_remaining_ms = 1e12;
  const auto phase = text_at(progress, "phase");
  const auto rows = number_at(progress, "rows");
  if ((phase != "building" && phase != "finishing") || rows >= total_rows) return;
  progress.as_object()["total_rows"] = total_rows;
  const auto elapsed_ms = number_at(progress, "time_ms") - number_at(progress, "phase_ms");
  if (rows <= 0 || elapsed_ms <= 0) return;
  progress.as_object()["remaining_ms"] = static_cast<std::int64_t>(
      std::min(max_remaining_ms, static_cast<double>(total_rows - rows) * elapsed_ms / rows));
}

} // namespace

result<void> add_steps(client::connection& client, json::value& proposal) {
  const auto id = text_at(proposal, "id");
  if (const auto seconds = median_verdict(proposal, "seconds"); seconds > 0)
    proposal.as_object()["estimated_seconds"] = seconds;
  TALLYMESH_TRY(auto progress, find_fields(client, "mesh.progress", {id}));
  if (progress && progress->is_object()) {
    add_remainder(*progress, median_verdict(proposal, "rows"));
    proposal.as_object()["progress"] = std::move(*progress);
  }
  // We look for invalid rows only if the outcome names a table, or if the steps wait for rows.
  if (text_at(proposal, "outcome_table").empty() && !waits_for_rows(proposal)) return {};
  constexpr std::size_t max_invalid_rows = 100;
  TALLYMESH_TRY(const auto invalid_rows,
                list_table(client, "mesh.invalid_rows", {{"proposal", id}}, max_invalid_rows));
  proposal.as_object()["invalid_rows"] = json::array(invalid_rows.begin(), invalid_rows.end());
  return {};
}

bool waits_for_rows(const json::value& proposal) {
  const auto* progress = member(proposal, "progress");
  return progress != nullptr && text_at(*progress, "phase") == "waiting";
}

bool runs_steps(const json::value& proposal) {
  const auto* progress = member(proposal, "progress");
  return progress != nullptr && text_at(*progress, "phase") != "done";
}

std::string steps_text(const json::value& proposal) {
  if (!runs_steps(proposal)) return {};
  const auto& progress = *member(proposal, "progress");
  if (waits_for_rows(proposal))
    return "waiting for rows that do not fit: "
           + grouped(static_cast<std::uint64_t>(number_at(progress, "invalid_rows")));
  const auto rows = static_cast<std::uint64_t>(number_at(progress, "rows"));
  const auto total = static_cast<std::uint64_t>(number_at(progress, "total_rows"));
  auto text =
      text_at(progress, "phase") + " " + text_at(progress, "table") + ": " + grouped(rows);
  if (total == 0) return text + " rows";
  text += " of " + grouped(total) + " rows, " + std::to_string(100 * rows / total) + " %";
  if (const auto remaining_ms = number_at(progress, "remaining_ms"); remaining_ms > 0)
    text += ", about " + duration_text(std::chrono::milliseconds(remaining_ms)) + " left";
  return text;
}

std::string phase_meaning(const json::value& proposal) {
  if (!runs_steps(proposal)) return {};
  const auto phase = text_at(*member(proposal, "progress"), "phase");
  if (phase == "building" || phase == "waiting")
    return "the old version applies, and writes must fit both versions";
  if (phase == "finishing")
    return "the new version applies; the nodes rewrite rows and remove old index entries";
  return "the old version applies; the nodes remove what they have built";
}

} // namespace tallymesh::tally
