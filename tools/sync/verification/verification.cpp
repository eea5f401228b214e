#include "tools/sync/verification/verification.hpp"

#include "messages/base/clock.hpp"
#include "tools/sync/outbox/maintenance.hpp"
#include "tools/sync/sources/sources.hpp"

namespace tallymesh::tally::sync {

namespace {

/// A short name for each difference, which changes with the contents of its rows. A table that
/// only sends does not get what others change, so without `with_others` these rows are left
/// out. A digest of values would confirm a guess of them. So it has a prefix by which an
/// erasure finds and removes it.
std::vector<std::string> marks_of(const comparison& compared, bool with_others) {
  std::vector<std::string> marks;
  for (const auto& found : compared.differences)
    if (with_others || compared.binding->receives || !found.on_chain
        || found.is_of_this_account)
      marks.push_back((found.contents.empty() ? "" : prefix_of_values(found.key))
                      + hash(digest_kind::record,
                             as_bytes(name_of(found.type) + found.row + found.contents))
                            .short_hex());
  return marks;
}

std::string mark_of_all(const std::vector<std::string>& marks) {
  return std::string(prefix_of_all)
         + hash(digest_kind::record, as_bytes(joined(marks))).short_hex();
}

/// For verification::accepted. Very many differences are accepted only as a whole. A later
/// comparison counts them with or without the rows of others, so both lists get a mark.
std::string accepted_text(const comparison& compared) {
  constexpr std::size_t max_marks = 2000;
  const auto all = marks_of(compared, /*with_others=*/true);
  return all.size() <= max_marks
             ? join(all, std::identity(), " ")
             : mark_of_all(all) + " " + mark_of_all(marks_of(compared, /*with_others=*/false));
}

std::uint64_t count_unaccepted(const std::vector<std::string>& marks,
                               const std::string& accepted) {
  if (accepted.find(mark_of_all(marks)) != accepted.npos) return 0;
  return std::ranges::count_if(
      marks, [&](const std::string& mark) { return accepted.find(mark) == accepted.npos; });
}

/// For verification::skipped: the rows that this comparison and the earlier ones have all
/// skipped. A busy table always has some rows with unsent changes, so no single comparison
/// reaches all. But a suspicion can end as soon as each row has been reached by one of them.
std::string still_skipped(const comparison& compared, const std::string& earlier) {
  constexpr std::size_t max_keys = 500;
  const std::string too_many = "*";
  std::vector<std::string> keys;
  // `earlier` is empty for the first comparison since the suspicion. After `too_many`, we do
  // not know which rows were skipped, so any can have been.
  for (const auto& key : compared.skipped)
    if (earlier.empty() || earlier == too_many
        || earlier.find("(" + key.hex + ")") != earlier.npos)
      keys.push_back("(" + key.hex + ")");
  return keys.size() > max_keys ? too_many : join(keys, std::identity(), "");
}

} // namespace

result<comparison> compare_and_record(const table_binding& binding, const plan& planned,
                                      local_database& local, chain_view& chain,
                                      comparison_options options) {
  const auto& name = binding.settings.local;
  TALLYMESH_TRY(const auto earlier, local.state());
  TALLYMESH_CHECK(local.change_table(
      name, table_events::comparison_began{earlier.table(name).verified.comparisons + 1}));
  TALLYMESH_TRY(const auto state, local.state());
  const auto& before = state.table(name).verified;
  TALLYMESH_TRY(const auto log, open_logged_table(binding, planned, local, chain));
  options.log = log.get();
  TALLYMESH_TRY(auto compared, compare(binding, planned, local, chain, options));
  // `comparison_began` has moved a suspicion into `comparing`. If no row differs,
  // `accepted_text` is empty, and so forgets what a person has accepted earlier.
  const bool is_suspected = !before.comparing.empty();
  table_events::comparison_ended ended{
      .accepted = options.accepts || compared.differences.empty()
                      ? std::optional(accepted_text(compared))
                      : std::nullopt,
      .skipped =
          !is_suspected || options.accepts ? "" : still_skipped(compared, before.skipped),
      .now_ms = static_cast<std::uint64_t>(wall_clock_ms()),
      .number = before.comparisons};
  TALLYMESH_TRY(const auto now, local.state()); // a person can have accepted rows meanwhile
  ended.differences =
      count_unaccepted(marks_of(compared, is_suspected || before.differences > 0),
                       ended.accepted.value_or(now.table(name).verified.accepted));
  const auto record = [&]() -> result<void> {
    // L5: a row that is sent from a log has one writer, so the database is right. If the
    // capture may have been bypassed, the differences are repaired without a person.
    if (binding.sends_by_log && has_snapshots(planned) && !binding.rules.is_keyless
        && ended.differences > 0 && before.comparing == bypass_suspicion)
      TALLYMESH_CHECK(local.change_table(name, table_events::repair_needed{}));
    // R4.9: an erased row can be among those that a person accepts, or has accepted before.
    const bool has_only_local_rows =
        std::ranges::count(compared.differences, difference::kind::only_local,
                           &difference::type)
        > 0;
    const bool accepts_now = options.accepts && !compared.differences.empty();
    const bool was_accepted = !options.accepts && ended.differences == 0 && has_only_local_rows;
    if (accepts_now || was_accepted)
      TALLYMESH_CHECK(give_up_erasures(local, name, erasure_stage::lost));
    // Behind Kafka, an order ends with the event of the application's delete. If that event was
    // missed, this comparison is the only other proof.
    if (planned.log.is_kafka)
      TALLYMESH_CHECK(erased_rows(planned, local, chain)
                          .set_stage(compared.erased, erasure_stage::deleted));
    return local.change_table(name, ended);
  };
  TALLYMESH_CHECK(local.ours().transaction(record));
  return compared;
}

result<void> give_up_erasures(local_database& local, const std::string& table,
                              erasure_stage stage) {
  auto& ours = local.ours();
  return ours.execute("accept_lost_erasures",
                      {{"table_name", ours.sql().text(table)}, {"stage", constant(stage)}});
}

std::string why_incomparable(const table_binding& binding) {
  if (!may_read_some(*binding.declared, binding.account)) return "this account may not read it";
  return binding.table.has_shards ? "its topic has the rows of several tables" : "";
}

std::vector<const table_binding*> tables_to_compare(const settings& file, const plan& planned,
                                                    const sync_state& state,
                                                    std::uint64_t retry_ms, bool is_stuck) {
  constexpr std::uint64_t hour_ms = 3'600'000;
  const auto now_ms = static_cast<std::uint64_t>(wall_clock_ms());
  std::vector<const table_binding*> due;
  if (file.connection.empty()) return due;
  for (const auto& binding : planned.tables) {
    if (!why_incomparable(binding).empty()) continue;
    if (binding.sends_by_log
        && state.table(binding.settings.local).sending != sending_phase::live)
      continue;
    const auto& table = state.table(binding.settings.local);
    const auto& verified = table.verified;
    const auto last_ms = verified.compared_ms > 0 ? verified.compared_ms : table.shared_ms;
    const bool is_time = now_ms >= last_ms + retry_ms;
    // A comparison that has skipped rows leaves its table in `comparing`, and is repeated at
    // once. But while changes are stuck, it would skip the same rows again, so it then waits
    // for `retry_ms`.
    const bool has_cause =
        !verified.suspicion.empty()
        || (!verified.comparing.empty() && (is_time || !is_stuck || verified.skipped.empty()))
        || (verified.differences > 0 && is_time);
    if (has_cause || (file.verify_hours > 0 && now_ms >= last_ms + file.verify_hours * hour_ms))
      due.push_back(&binding);
  }
  return due;
}

} // namespace tallymesh::tally::sync
