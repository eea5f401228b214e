#include "tools/sync/sources/log/slot.hpp"

#include "tools/sync/sources/stream_position.hpp"

#include <sstream>

namespace tallymesh::tally::sync {

namespace {

error needs_promotion(const settings& file, const std::string& why) {
  return advised_error(errc::bad_config, advice::other_log,
                       why
                           + ", so it sends nothing. If its rows are to replace those of the "
                             "chain and of all partners, run `tally sync promote "
                           + file.path + "`");
}

error older_log(const settings& file) {
  return needs_promotion(file, "this database lacks changes that the chain has got from it, as "
                               "after a restore or an asynchronous fail-over");
}

/// Each line of such a file has a timeline, the position at which it has ended, and a reason.
std::map<std::uint64_t, std::uint64_t> history_in(const std::string& file) {
  std::map<std::uint64_t, std::uint64_t> history;
  std::istringstream lines(file);
  for (std::string line; std::getline(lines, line);) {
    std::uint64_t timeline = 0;
    std::string lsn;
    if (std::istringstream(line) >> timeline >> lsn) history[timeline] = pgoutput::lsn_in(lsn);
  }
  return history;
}

result<log_facts> read_facts(const settings& file, const plan& planned, local_database& local) {
  const auto& sql = local.sql();
  TALLYMESH_TRY(const auto slot, read_slot(local, planned.log.slot));
  TALLYMESH_TRY(const auto link, connect_replication(file));
  TALLYMESH_TRY(const auto system, run_command(*link, sql.fill("identify_system")));
  // The row has the id of the cluster, its timeline, the end of its log, and the database.
  if (system.size() < 4)
    return make_error(errc::unavailable, "the server does not identify itself");
  log_facts facts{.identity = {derived_digits(system[0] + " " + system[3]),
                               number_in(system[1]), planned.log.version},
                  .current_lsn = pgoutput::lsn_in(system[2]),
                  .slot_lsn = slot.lsn};
  // The first timeline has no history file.
  if (facts.identity.timeline == 1) return facts;
  TALLYMESH_TRY(const auto history,
                run_command(*link, sql.fill("timeline_history",
                                            {{"timeline", facts.identity.timeline}})));
  if (history.size() == 2) facts.history = history_in(history[1]);
  return facts;
}

} // namespace

result<std::unique_ptr<database::replication_link>> connect_replication(const settings& file) {
  TALLYMESH_TRY(const auto password, database::password_in(file.password_file));
  return database::open_replication(file.connection, password);
}

result<std::vector<std::string>> run_command(database::replication_link& link,
                                             const sql_fragment& command) {
  TALLYMESH_CHECK(link.begin_command(command));
  TALLYMESH_TRY(auto row, link.end_command(std::chrono::seconds(30)));
  if (!row)
    return make_error(errc::unavailable, "the database does not answer " + command.text());
  return std::move(*row);
}

result<std::optional<log_position>> log_position_on_chain(chain_view& chain,
                                                          const std::string& slot,
                                                          std::optional<std::uint64_t> height) {
  TALLYMESH_TRY(const auto found, position_on_chain(chain, slot, height));
  if (!found) return std::nullopt;
  const auto position = log_position::from_text(found->of_source);
  if (!position) return foreign_position(chain, slot);
  return position;
}

result<slot_state> read_slot(local_database& local, const std::string& slot) {
  TALLYMESH_TRY(const auto rows,
                local.select("describe_slot", {{"slot", local.sql().text(slot)}}));
  if (rows.empty() || !rows.front().is_true("is_usable")) return slot_state();
  return slot_state{pgoutput::lsn_in(rows.front()["lsn"]),
                    rows.front().number("retained_bytes")};
}

result<std::uint64_t> flush_log(local_database& local) {
  TALLYMESH_CHECK(local.execute("flush_log"));
  TALLYMESH_TRY(const auto end, local.select("end_of_log"));
  return pgoutput::lsn_in(end.at(0)["lsn"]);
}

result<log_start> examine_log(const settings& file, const plan& planned, local_database& local,
                              chain_view& chain) {
  TALLYMESH_TRY(const auto state, local.state());
  // The slot is read before the position. A running process moves the position and then
  // confirms the slot, so in the other order the slot could seem to be ahead, which means a
  // gap.
  TALLYMESH_TRY(auto facts, read_facts(file, planned, local));
  log_start start{facts.identity};
  TALLYMESH_TRY(start.position, log_position_on_chain(chain, planned.log.slot));
  // A person has promoted this database for exactly this position. So it starts without one, as
  // if nothing had been sent.
  if (!start.position || start.position->to_text() == state.promoted_at) return start;
  if (start.position->to_text() == state.diverged_at) return older_log(file);
  // The end of the log was read before the position, which a running process can have moved
  // past it. The log would then seem to be older than the chain, so we read its end again.
  if (facts.identity.timeline == start.position->source.timeline) {
    TALLYMESH_TRY(const auto end, local.select("end_of_log"));
    facts.current_lsn = pgoutput::lsn_in(end.at(0)["lsn"]);
  }
  const auto verdict = judge_log(*start.position, facts);
  if (verdict == log_verdict::is_older) return note_older_log(file, local, *start.position);
  // R5.4: without its state, a clone cannot be told from a standby that has taken over.
  const bool is_unknown =
      facts.identity.timeline != start.position->source.timeline && !state.has_read_log;
  if (verdict == log_verdict::other_database || is_unknown)
    return needs_promotion(
        file,
        "the chain has got these tables from another database under the name " + file.name);
  if (verdict == log_verdict::continues) start.slot_lsn = facts.slot_lsn;
  return start;
}

error note_older_log(const settings& file, local_database& local,
                     const log_position& position) {
  const auto state = local.state();
  if (!state) return state.error();
  if (!state->is_set_up()) return older_log(file);
  const auto noted = local.set_state({{state_key::diverged_at, position.to_text()}});
  return noted ? older_log(file) : noted.error();
}

/// Its text is "xmin:xmax:xip,xip".
result<transaction_snapshot> transaction_snapshot::read(local_database& local) {
  TALLYMESH_TRY(const auto rows, local.select("visible_transactions"));
  auto text = rows.at(0)["snapshot"];
  std::ranges::replace_if(
      text, [](char c) { return c == ':' || c == ','; }, ' ');
  std::istringstream numbers(text);
  std::uint64_t xid = 0;
  numbers >> xid >> xid; // skips xmin
  transaction_snapshot snapshot;
  snapshot.next_ = static_cast<std::uint32_t>(xid);
  while (numbers >> xid)
    snapshot.running_.insert(static_cast<std::uint32_t>(xid));
  return snapshot;
}

bool transaction_snapshot::sees(std::uint32_t xid) const {
  // The log has only 32 bits of each id. These wrap around, so we compare their difference.
  return static_cast<std::int32_t>(xid - next_) < 0 && !running_.contains(xid);
}

} // namespace tallymesh::tally::sync
