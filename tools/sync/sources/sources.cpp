#include "tools/sync/sources/sources.hpp"

#include "messages/base/clock.hpp"
#include "tools/sync/outbox/maintenance.hpp"
#include "tools/sync/sources/log/backlog.hpp"
#include "tools/sync/sources/log/log_source.hpp"
#include "tools/sync/sources/outbox/outbox_source.hpp"
#include "tools/sync/sources/stream.hpp"
#include "tools/sync/sources/topics/positions.hpp"
#include "tools/sync/sources/topics/topic_source.hpp"

namespace tallymesh::tally::sync {

static bool reads_slot(const plan& planned) {
  return planned.reads_log() && !planned.log.is_kafka;
}

bool has_snapshots(const plan& planned) { return reads_slot(planned); }

result<std::unique_ptr<logged_table>> open_logged_table(const table_binding& binding,
                                                        const plan& planned,
                                                        local_database& local,
                                                        chain_view& chain) {
  if (!binding.sends_by_log) return std::unique_ptr<logged_table>();
  if (reads_slot(planned)) return open_table_in_log(binding, planned, local, chain);
  return open_table_in_topic(binding, planned, local, chain);
}

result<std::unique_ptr<source>> open_source(const settings& file, const plan& planned,
                                            local_database& local, chain_view& chain) {
  if (!file.reads_log()) return open_outbox(file, planned, local, chain);
  const auto make_source = [&] {
    return (file.kafka ? make_topic_source : make_log_source)(file, planned, local, chain);
  };
  const auto maintain_copies = [&]() -> result<void> {
    if (!file.has_state_in_database) return {};
    return remove_old_copies(local, file.keep_days);
  };
  return open_stream(planned, local, chain, make_source,
                     {.limits = {.max_deletes = file.max_deletes},
                      .spool_folder = file.state_path().parent_path(),
                      .connect = [&file] { return connect_gateway(file); }},
                     maintain_copies);
}

/// L6: whether tally_held belongs to the position on the chain. A running process can change
/// both between our reads. So we read the table before and after the position, and report
/// nothing if it has changed.
static result<void> check_held_rows(const plan& planned, local_database& local,
                                    chain_view& chain) {
  held_store held(planned, local);
  TALLYMESH_TRY(const auto before, held.read_header());
  TALLYMESH_TRY(const auto position, position_on_chain(chain, planned.log.slot));
  TALLYMESH_TRY(const auto after, held.read_header());
  if (!position || before != after) return {};
  const auto& digest = position->held_digest;
  if ((digest == after.digest || digest == after.staged_digest)
      && position->suspected_ms <= after.suspected_ms)
    return {};
  return make_error(
      errc::conflict,
      "the state is older than the position on the chain, or of another host, so "
      "it does not know what waits or may differ; `tally sync run` finds that out");
}

result<source::backlog> read_log_backlog(const plan& planned, local_database& local,
                                         chain_view& chain) {
  constexpr std::uint64_t max_messages = 300'000;
  TALLYMESH_CHECK(check_held_rows(planned, local, chain));
  if (!reads_slot(planned)) return read_topic_backlog(planned, local, chain);
  const auto now_ms = static_cast<std::uint64_t>(wall_clock_ms());
  log_backlog log(planned, local);
  TALLYMESH_CHECK(log.open());
  TALLYMESH_TRY(const auto height, head_height(chain.node, /*is_latest=*/true));
  source::backlog pending;
  TALLYMESH_CHECK(
      log.read(chain, height, max_messages, [&](const log_backlog::unsent_change& unsent) {
        if (pending.changes == 0)
          pending.oldest_ms = now_ms - std::min(now_ms, unsent.transaction.commit.time_ms());
        ++pending.changes;
      }));
  // The unread rest of the log can have changes. They are no older than the last commit read.
  if (const auto cut_ms = log.cut_at_ms(); cut_ms && pending.changes == 0)
    pending = {1, now_ms - std::min(now_ms, *cut_ms)};
  return pending;
}

result<std::optional<std::uint64_t>> retained_log_bytes(const plan& planned,
                                                        local_database& local) {
  if (!reads_slot(planned)) return std::nullopt;
  TALLYMESH_TRY(const auto slot, read_slot(local, planned.log.slot));
  return slot.retained_bytes;
}

result<void> check_log_is_original(const settings& file, const plan& planned,
                                   local_database& local, chain_view& chain) {
  // While grants are missing, the account may not be able to examine the log.
  if (reads_slot(planned) && planned.can_send && planned.grants.empty())
    TALLYMESH_CHECK(examine_log(file, planned, local, chain));
  return {};
}

} // namespace tallymesh::tally::sync
