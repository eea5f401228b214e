// The part of applier_driver that tries what waits in the inbox.
#include "tools/sync/targets/tables/applier_driver.hpp"

namespace tallymesh::tally::sync {

// In these limits, a wide row counts as several; see row_change::weight.

/// A larger group is written in pages of so many rows.
constexpr std::size_t max_page_rows = 1000;
/// A batch of single rows and small groups ends when it has this many rows. The limit is high
/// because the rows of a load can refer to each other in circles, and then pass only in one
/// batch.
constexpr std::size_t max_batch_rows = 20'000;
/// The most rows in the last page of a large group, which takes all that no other page could
/// apply.
constexpr std::size_t max_interdependent_rows = 100'000;

result<void> applier_driver::drain_inbox() {
  for (std::size_t written = 1; written > 0;) {
    TALLYMESH_TRY(written, retry_inbox(/*only_waiting=*/false));
    TALLYMESH_TRY(const auto more, retry_inbox(/*only_waiting=*/true));
    written += more;
  }
  return {};
}

/// R2.7. The chain ends each transaction within ten minutes. But writers can take turns, and
/// open the next one on a row before the last one has ended. Then the chain never has a state
/// with only whole transactions, and the group would wait forever. So it waits for ends only
/// twice that long. This is the time of the chain, because our own outage must not shorten the
/// wait. An open transaction then leaves the group, but keeps its row until it is applied to
/// its end. As long as that row exists, `status` fails, and mirrors claim no height.
result<void> applier_driver::end_overdue_groups() {
  constexpr std::uint64_t max_wait_ms = 20 * 60'000;
  if (newest_change_ms_ < max_wait_ms) return {};
  const auto& sql = local_.sql();
  // The keys of open transactions are hexadecimal, so all of them sort before "g".
  TALLYMESH_TRY(
      const auto groups,
      local_.select("overdue_groups", {{"first_key", sql.text(transaction_ends_table + ":")},
                                       {"last_key", sql.text(transaction_ends_table + ":g")},
                                       {"before_ms", newest_change_ms_ - max_wait_ms}}));
  for (const auto& group : groups) {
    TALLYMESH_CHECK(local_.execute("detach_open_transactions",
                                   {{"group", sql.text(group["transaction_id"])}}));
  }
  return {};
}

/// Tries the single rows and small groups in shared batches, and then each large group by
/// itself. After a batch with too many violations, each goes alone, so that a bad one cannot
/// keep the others waiting. Returns the number of rows written.
result<std::size_t> applier_driver::retry_inbox(bool only_waiting) {
  const auto& sql = local_.sql();
  // `has_untried_`: a batch had too many violations. With a size of 1, each row or group goes
  // alone.
  const auto batch_rows = only_waiting && has_untried_ ? 1 : max_batch_rows;
  if (only_waiting) has_untried_ = false;
  TALLYMESH_TRY(const bool has_work,
                only_waiting ? local_.exists("has_inbox_rows_with_status",
                                             {{"status", constant(inbox_status::waiting)}})
                             : local_.exists("has_inbox_rows"));
  if (!has_work) return 0;
  if (!only_waiting) TALLYMESH_CHECK(end_overdue_groups());
  // A group can have rows of mirrors and of other tables, and needs them at one height.
  TALLYMESH_TRY(
      const auto groups,
      local_height_ < mirror_height_
          ? std::vector<text_row>()
          : local_.select(
              "releasable_groups",
              {{"condition", only_waiting ? sql.fill("is_in_waiting_group") : "true"}}));
  std::size_t written = 0, rows = 0;
  std::vector<std::string> small_groups;
  std::set<row_key> single_rows;
  const auto flush = [&]() -> result<void> {
    rows = 0;
    TALLYMESH_TRY(const auto more,
                  release(std::exchange(small_groups, {}), std::exchange(single_rows, {})));
    written += more;
    return {};
  };
  const auto alone =
      sql.fill("is_tried_alone") + (only_waiting ? " and " + sql.fill("is_waiting") : "");
  // Each page first sends the one before it. So the last page is still open afterwards, and the
  // small groups can join its batch.
  const auto add_page = [&](std::set<row_key> keys) -> result<bool> {
    TALLYMESH_CHECK(flush());
    rows = keys.size();
    single_rows = std::move(keys);
    return true;
  };
  TALLYMESH_CHECK(each_inbox_page(alone, batch_rows, add_page));
  for (const auto& group : groups) {
    if (group.number("weight") > max_page_rows) continue;
    if (rows >= batch_rows) TALLYMESH_CHECK(flush());
    small_groups.push_back(group["transaction_id"]);
    rows += group.number("weight");
  }
  TALLYMESH_CHECK(flush());
  for (const auto& group : groups)
    if (group.number("weight") > max_page_rows) {
      TALLYMESH_TRY(const auto more, release_in_pages(group["transaction_id"]));
      written += more;
    }
  return written;
}

/// R4.5: the chain's rows must not replace those that mirrors keep.
bool applier_driver::may_release(const row_key& key) const {
  return !plan_.keeps_lost_rows || !is_mirror(key.table);
}

/// Visits the keys of the inbox that meet the condition, in pages. `visit` returns whether to
/// go on. It can store a held row again under a new number, so the rows that are added
/// meanwhile are left out. Otherwise this might never end.
result<void> applier_driver::each_inbox_page(const sql_fragment& condition,
                                             std::size_t page_rows, const page_visitor& visit) {
  TALLYMESH_TRY(const auto last, local_.number("last_inbox_row", {{"condition", condition}}));
  for (std::uint64_t after = 0; after < last;) {
    TALLYMESH_TRY(const auto rows, local_.select("page_of_inbox", {{"condition", condition},
                                                                   {"after", after},
                                                                   {"last", last},
                                                                   {"count", page_rows}}));
    if (rows.empty()) break;
    std::set<row_key> keys;
    std::size_t weight = 0;
    for (auto row = rows.begin(); row != rows.end() && weight < page_rows; ++row) {
      weight += row->number("weight");
      after = row->number("number");
      if (auto key = row_key::from_text((*row)["row_key"]); may_release(key))
        keys.insert(std::move(key));
    }
    TALLYMESH_TRY(const bool goes_on, visit(std::move(keys)));
    if (!goes_on) break;
  }
  return {};
}

result<std::size_t> applier_driver::release(const std::vector<std::string>& groups,
                                            std::set<row_key> keys) {
  applying::batch_received batch{.inbox_keys = std::move(keys),
                                 .groups = {groups.begin(), groups.end()}};
  TALLYMESH_CHECK(in_parts(groups, [&](const auto& part) -> result<void> {
    TALLYMESH_TRY(const auto rows,
                  local_.select("keys_of_groups", {{"groups", local_.sql().text_list(part)}}));
    for (const auto& row : rows)
      if (auto key = row_key::from_text(row["row_key"]); may_release(key))
        batch.inbox_keys.insert(std::move(key));
      else
        batch.groups.erase(row["transaction_id"]);
    return {};
  }));
  if (batch.inbox_keys.empty()) return 0;
  TALLYMESH_TRY(const auto done, apply(std::move(batch), at_cursor()));
  return done.written;
}

// --- Large groups
//
// Memory must not grow with a transaction, and readers must see all of it or nothing. So its
// pages are written within one transaction of the database. A page checks its constraints by
// itself, and can violate one that a later page would satisfy. Such rows stay in the inbox for
// a second pass, and what is left after that is tried as one page. If a row is still left, the
// transaction is rolled back, and only the causes are noted.

struct applier_driver::paged_release {
  std::size_t written = 0;
  table_changes uncounted;
  bool must_wait = false;         ///< for a lock or a local change, so that no other page helps
  std::vector<row_change> causes; ///< of the last pass, at most max_interdependent_rows
};

/// `stored`: the rows of the inbox for one key, to which a row moves. Returns whether the only
/// other change is that the former row moves away from this key.
static bool only_moves(const std::vector<text_row>& stored) {
  const auto& row = stored.front();
  return stored.size() == 1 && row["action"] == name_of(change_action::refresh)
         && row.is_true("has_left") && !row.is_true("was_erased");
}

/// Returns whether all rows of the page are applied.
result<bool> applier_driver::apply_page_of_group(applying::batch_received page,
                                                 paged_release& progress) {
  auto settings = at_cursor();
  settings.is_nested = true;
  page.is_page = true;
  TALLYMESH_TRY(auto done, apply(std::move(page), settings));
  progress.written += done.written;
  for (const auto& [table, change] : done.uncounted) {
    progress.uncounted[table].added += change.added;
    progress.uncounted[table].removed += change.removed;
  }
  for (auto& change : done.held) {
    // We keep only the causes. A row without a group, one that is behind another, or one that
    // was not tried is no cause.
    if (change.transaction.empty() || change.status == inbox_status::behind) continue;
    if (change.status == inbox_status::waiting && done.has_untried) continue;
    progress.must_wait = progress.must_wait || change.status == inbox_status::waiting;
    if (progress.causes.size() < max_interdependent_rows)
      progress.causes.push_back(std::move(change));
  }
  return done.held.empty();
}

/// R6.3: a page has both keys of each row that moves. If each row takes the key of the next, as
/// after `set id = id + 1`, that would be all of them. So such a path is walked back from its
/// end, where the key is free, and is cut when the page is full. That leaves a key empty until
/// the next page. If a constraint objects to this, the later passes take the rest as it is.
result<void> applier_driver::apply_paths(const sql_fragment& condition,
                                         paged_release& progress) {
  std::set<row_key> page;
  std::size_t weight = 0;
  const auto flush = [&](row_key vacated) -> result<bool> {
    weight = 0;
    return apply_page_of_group(
        {.inbox_keys = std::exchange(page, {}), .vacated = std::move(vacated)}, progress);
  };
  const auto walk = [&](const std::set<row_key>& ends) -> result<bool> {
    for (auto key : ends)
      while (!key.empty() && page.insert(key).second) {
        TALLYMESH_TRY(const auto stored,
                      local_.select("inbox_rows_of_keys",
                                    {{"keys", local_.sql().key_list(std::array{key})}}));
        row_key origin;
        for (const auto& row : stored) {
          weight += row.number("weight");
          if (!row["origin_key"].empty()) origin = row_key::from_text(row["origin_key"]);
        }
        // Cut the full page here. Unless the path begins at this key, its row leaves with this
        // page, and the next row arrives with the next page. So the key is in both.
        if (weight > max_page_rows && !ends.contains(key)
            && (origin.empty() || only_moves(stored))) {
          TALLYMESH_TRY(const bool goes_on, flush(origin.empty() ? row_key() : key));
          if (!goes_on) return false;
          if (!origin.empty()) page.insert(key);
        }
        key = origin;
      }
    return page.empty() ? true : flush({});
  };
  return each_inbox_page(condition + " and " + local_.sql().fill("is_end_of_path"),
                         max_page_rows, walk);
}

result<void> applier_driver::apply_pass(const sql_fragment& condition, std::size_t page_rows,
                                        paged_release& progress) {
  progress.causes.clear();
  return each_inbox_page(condition, page_rows, [&](std::set<row_key> keys) -> result<bool> {
    TALLYMESH_CHECK(apply_page_of_group({.inbox_keys = std::move(keys)}, progress));
    return !progress.must_wait;
  });
}

/// Returns whether all rows are applied.
result<bool> applier_driver::apply_pages(const std::string& group, paged_release& progress) {
  const auto& sql = local_.sql();
  const sql_arguments named{{"group", sql.text(group)}};
  const auto all = sql.fill("is_in_inbox_group", named);
  TALLYMESH_CHECK(apply_paths(all, progress));
  // What has stopped the last attempt goes first, so that it stops this one early.
  if (!progress.must_wait)
    TALLYMESH_CHECK(
        apply_pass(all + " and " + sql.fill("is_waiting"), max_page_rows, progress));
  constexpr int last_pass = 3; // it takes all rows that are left as one page
  for (int pass = 1; !progress.must_wait; ++pass) {
    TALLYMESH_TRY(const auto left, local_.number("weight_of_group", named));
    if (left == 0) return true;
    if (pass > last_pass || (pass == last_pass && left > max_interdependent_rows)) break;
    TALLYMESH_CHECK(apply_pass(all, pass == last_pass ? left : max_page_rows, progress));
  }
  return false;
}

/// Applies a large group in one transaction, or not at all. The delete limiter (R4.3) judges it
/// at the end, when its losses are known. The rollback also takes back what the pages have
/// noted in the inbox, so a second transaction stores why the group waits.
result<std::size_t> applier_driver::release_in_pages(const std::string& group) {
  const auto& sql = local_.sql();
  paged_release progress;
  std::set<std::string> paused;
  uncommitted_deletes_ = deletes_;
  const auto applied = [&]() -> result<bool> {
    TALLYMESH_CHECK(replica_.begin_batch());
    TALLYMESH_TRY(const bool is_complete, apply_pages(group, progress));
    if (!is_complete) return false;
    std::erase_if(progress.uncounted,
                  [](const auto& table) { return table.second.removed == 0; });
    for (auto& [table, change] : progress.uncounted) {
      TALLYMESH_TRY(
          const bool has_rows,
          local_.exists("has_rows", {{"table", plan_.receiver_of(table)->table.sql_name}}));
      change.leaves_empty = !has_rows;
    }
    paused = uncommitted_deletes_.tables_to_pause(progress.uncounted, options_.max_deletes,
                                                  time_ms_);
    if (!paused.empty()) return false;
    uncommitted_deletes_.record(progress.uncounted, time_ms_);
    TALLYMESH_CHECK(commit_transaction(at_cursor()));
    return true;
  }();
  if (applied && *applied) return progress.written;
  const auto undone = local_.run("rollback");
  if (!applied) return applied.error();
  if (!undone) return undone.error();
  const auto note_causes = [&]() -> result<void> {
    const auto name = sql.text(group);
    // This attempt replaces the earlier causes. But if a lock or a local change has ended it
    // early, it has not tried all rows, so the rejections stay.
    std::vector refuted{name_of(inbox_status::waiting)};
    if (!progress.must_wait)
      refuted.insert(refuted.end(),
                     {name_of(inbox_status::rejected), name_of(inbox_status::referenced)});
    TALLYMESH_CHECK(local_.execute("forget_causes",
                                   {{"group", name}, {"statuses", sql.text_list(refuted)}}));
    if (!paused.empty()) {
      const sql_arguments arguments{{"group", name}, {"targets", sql.text_list(paused)}};
      TALLYMESH_TRY(const auto count, local_.run(sql.fill("pause_lost_rows", arguments)));
      // If no plain delete was found, the table loses rows only because others take their keys,
      // or through requests that turn out to be deletes. Then all of these pause.
      return count > 0 ? result<void>() : local_.execute("pause_group", arguments);
    }
    for (const auto& cause : progress.causes) {
      TALLYMESH_CHECK(local_.execute(
          "note_cause", {{"group", name},
                         {"key", sql.text(cause.key.to_text())},
                         {"status", constant(cause.status)},
                         {"problem", sql.text(sql.portable(cause.problem))},
                         {"confirmed", constant(cause.confirmed)},
                         {"is_beyond_retry", sql_number(cause.is_beyond_retry ? 1 : 0)}}));
    }
    return {};
  };
  TALLYMESH_CHECK(local_.transaction(note_causes));
  return 0;
}

} // namespace tallymesh::tally::sync
