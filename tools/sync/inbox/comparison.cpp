#include "tools/sync/inbox/comparison.hpp"

#include "contracts/execution/floors.hpp"
#include "messages/base/clock.hpp"
#include "tools/sync/inbox/keyless.hpp"
#include "tools/sync/outbox/entries.hpp"
#include "tools/sync/outbox/maintenance.hpp"
#include "tools/sync/sources/held_store.hpp"
#include "tools/sync/sources/log/backlog.hpp"
#include "tools/sync/sources/topics/positions.hpp"
#include "tools/tables/reconcile/table_snapshot.hpp"

#include <unordered_map>

namespace tallymesh::tally::sync {

namespace {

class table_comparer {
public:
  table_comparer(const table_binding& binding, const plan& planned, local_database& local,
                 chain_view& chain, const comparison_options& options)
      : binding_(binding), plan_(planned), local_(local), chain_(chain),
        options_(options), out_{&binding} {}

  result<comparison> run() {
    const bool with_logged = binding_.sends_by_log && options_.with_logged;
    if (with_logged && !plan_.log.is_kafka)
      TALLYMESH_CHECK(backlog_.emplace(plan_, local_).open());
    TALLYMESH_TRY(head_, head_height(chain_.node, true));
    out_.height = head_;
    if (binding_.rules.is_keyless) return count_rows();
    TALLYMESH_CHECK(plan_.log.is_kafka
                        ? read_through_connection()
                        : local_.transaction([&] { return read_local(); }, "begin_snapshot"));
    if (backlog_) TALLYMESH_CHECK(skip_backlog());
    // L9: the rows that are sent can be ahead of those that are applied.
    if (with_logged) TALLYMESH_CHECK(read_chain(head_, true));
    if (binding_.receives || !binding_.sends_by_log)
      TALLYMESH_CHECK(read_chain(out_.height, false));
    TALLYMESH_CHECK(skip_retired());
    for (const auto& [hex, content] : digests_) {
      const row_key key{binding_.settings.chain, hex};
      out_.differences.push_back(
          {difference::kind::only_local, key, key_text(*binding_.declared, key)});
    }
    if (plan_.log.is_kafka) TALLYMESH_CHECK(skip_unsent_events());
    std::ranges::stable_sort(out_.differences, {}, &difference::key);
    std::erase_if(skipped_,
                  [&](const row_key& key) { return key.table != binding_.settings.chain; });
    out_.skipped = std::move(skipped_);
    return std::move(out_);
  }

private:
  result<void> read_chain(std::uint64_t height, bool are_logged) {
    TALLYMESH_CHECK(
        read_snapshot(chain_.node, binding_.settings.chain, height,
                      std::bind_front(&table_comparer::compare_page, this, are_logged),
                      !binding_.settings.is_mirror()));
    return {};
  }

  /// R1.6, for the rows that only the database has. An erased one stays a difference.
  result<void> skip_retired() {
    const auto& declared = *binding_.declared;
    if (digests_.empty() || !may_retire(declared)) return {};
    TALLYMESH_TRY(const auto floor, floor_at(chain_.node, declared, out_.height));
    std::set<std::string> ordered, erased;
    result<void> alive;
    std::size_t count = 0;
    const auto note = [&](const client::row& order) {
      if (digests_.contains(order.text("row_key"))) ordered.insert(order.text("row_key"));
      if (++count % 1000 == 0) alive = local_.execute("keep_alive");
      return alive.has_value();
    };
    TALLYMESH_CHECK(
        chain_.node.each_row("erasure.erasures", {{"table", declared.full_name}}, note));
    if (!alive) return alive;
    for (const auto& hex : ordered) { // the key can have got a new row since
      TALLYMESH_CHECK(local_.execute("keep_alive"));
      TALLYMESH_TRY(const auto last,
                    last_change_of(chain_.node, declared, {declared.full_name, hex}));
      if (last.state == chain_row::presence::erased) erased.insert(hex);
    }
    // The built-in tables have no floor, and lose rows in no other way.
    out_.retired = std::erase_if(digests_, [&](const auto& row) {
      return !erased.contains(row.first)
             && (!declared.retire || is_below_floor(declared, *from_hex(row.first), floor));
    });
    return {};
  }

  /// Calls `visit` with the changes of this table that are in the log, and not on the chain.
  result<void> each_unsent(const std::function<void(const pgoutput::begin&,
                                                    const streaming::logged_change&)>& visit) {
    bool is_unknown = false;
    TALLYMESH_CHECK(backlog_->read(chain_, head_, std::nullopt,
                                   [&](const log_backlog::unsent_change& unsent) {
                                     if (&unsent.binding != &binding_) return;
                                     is_unknown = is_unknown || !unsent.change;
                                     if (unsent.change)
                                       visit(unsent.transaction, *unsent.change);
                                   }));
    backlog_.reset();
    return is_unknown ? awaits_repair() : result<void>();
  }

  result<std::set<row_key>> read_held_keys() {
    const auto& table = binding_.settings.chain;
    TALLYMESH_TRY(auto keys, held_store(plan_, local_).keys_of(table));
    if (keys.contains(streaming::all_rows_of(table))) return awaits_repair();
    return keys;
  }

  error awaits_repair() const {
    return make_error(
        errc::conflict,
        binding_.settings.local
            + " was truncated or altered, and `tally sync run` has not repaired it yet");
  }

  result<void> skip_backlog() {
    TALLYMESH_CHECK(each_unsent([&](const auto&, const streaming::logged_change& change) {
      skipped_.insert({change.key, change.old_key});
    }));
    TALLYMESH_TRY(auto held, read_held_keys());
    skipped_.merge(held);
    for (const auto& key : skipped_)
      if (key.table == binding_.settings.chain) digests_.erase(key.hex);
    return {};
  }

  // --- Through Kafka, the database is only seen by a reading connection.

  result<void> each_connected_row(const std::function<void(row_image)>& visit) {
    return local_.topics().each_row(binding_, [&](const value_map& columns) {
      visit(kafka::image_of(binding_, columns));
      return report_progress(1);
    });
  }

  result<void> read_through_connection() {
    return each_connected_row([&](row_image row) { add_local(std::move(row)); });
  }

  result<void> skip_unsent_events() {
    std::set<row_key> differing;
    for (const auto& found : out_.differences)
      differing.insert(found.key);
    const auto skip = [&](const row_key& key) {
      if (!key.empty() && differing.erase(key) > 0) skipped_.insert(key);
      return !differing.empty();
    };
    TALLYMESH_TRY(const auto held, read_held_keys());
    for (const auto& key : held)
      skip(key);
    if (!differing.empty())
      TALLYMESH_CHECK(each_unsent_row(binding_, plan_, local_, chain_, head_,
                                      [&](const row_image& row) { return skip(row.key); }));
    std::erase_if(out_.differences,
                  [&](const difference& found) { return skipped_.contains(found.key); });
    return {};
  }

  result<sent_rows> read_connected_rows() {
    sent_rows rows{row_counts(binding_), {}, out_.height};
    TALLYMESH_CHECK(
        each_connected_row([&](const row_image& row) { rows.counts.add(row.values); }));
    return rows;
  }

  result<sent_rows> read_logged_rows() {
    sent_rows rows{row_counts(binding_), {}, out_.height};
    transaction_snapshot snapshot;
    const auto read = [&]() -> result<void> {
      TALLYMESH_TRY(snapshot, transaction_snapshot::read(local_));
      return local_.each_row(
          "read_rows", binding_.arguments(local_.sql()), [&](database::session::row row) {
            rows.counts.add(
                binding_.read(local_.sql().restored(row["row_json"].value_or(""))).values);
          });
    };
    TALLYMESH_CHECK(local_.transaction(read, "begin_snapshot"));
    TALLYMESH_CHECK(each_unsent(
        [&](const pgoutput::begin& transaction, const streaming::logged_change& change) {
          if (snapshot.sees(transaction.xid))
            rows.counts.take(*change.request.arguments.as<value_map>());
        }));
    return rows;
  }

  result<comparison> count_rows() {
    TALLYMESH_TRY(auto local, plan_.log.is_kafka ? read_connected_rows()
                              : backlog_         ? read_logged_rows()
                                         : read_sent_rows(binding_, local_, out_.height));
    out_.height = local.height;
    const auto count_page = [&](const table_page& page) -> result<void> {
      TALLYMESH_CHECK(report_progress(page.rows.size()));
      TALLYMESH_CHECK(local_.execute("keep_alive"));
      for (const auto& [encoded_key, encoded] : page.rows) {
        const row_key key{binding_.settings.chain, to_hex(encoded_key)};
        TALLYMESH_TRY(const auto row, decode<value_map>(encoded));
        if (local.open.contains(key)) continue;
        if (local.counts.take(row))
          ++out_.equal;
        else if (binding_.receives || is_of_this_account(row))
          out_.differences.push_back(
              {difference::kind::only_chain, key, key_text(*binding_.declared, key)});
        else
          ++out_.of_others;
      }
      return {};
    };
    TALLYMESH_CHECK(
        read_snapshot(chain_.node, binding_.settings.chain, out_.height, count_page, true));
    const auto take_unsent = [&](const row_image& row) {
      local.counts.take(row.values);
      return !local.counts.empty();
    };
    if (plan_.log.is_kafka && !local.counts.empty())
      TALLYMESH_CHECK(each_unsent_row(binding_, plan_, local_, chain_, head_, take_unsent));
    out_.differences.insert(out_.differences.end(), local.counts.size(),
                            {difference::kind::only_local,
                             {},
                             "one of " + grouped(local.counts.size()) + " without a key"});
    return std::move(out_);
  }

  bool is_of_this_account(const value_map& row) const {
    const auto* author = find(row, changed_by_field);
    return author != nullptr && author->to_text() == chain_.self.account;
  }

  result<void> read_local() {
    const auto& sql = local_.sql();
    TALLYMESH_TRY(const auto state, local_.state());
    if (binding_.receives)
      out_.height =
          binding_.settings.is_mirror() ? state.height : state.local_height.value_or(0);
    if (binding_.settings.sends() && !binding_.sends_by_log) {
      TALLYMESH_TRY(skipped_, all_unsent(local_, plan_, out_.height));
    }
    TALLYMESH_TRY(const auto waiting_rows, options_.with_held
                                               ? local_.ours().select("waiting_inbox_keys")
                                               : local_.ours().select("inbox_keys"));
    for (const auto& row : waiting_rows)
      skipped_.insert(row_key::from_text(row["row_key"]));
    TALLYMESH_CHECK(
        local_.each_row("read_rows", binding_.arguments(sql), [&](database::session::row row) {
          if (options_.report(++rows_))
            add_local(binding_.read(sql.restored(row["row_json"].value_or(""))));
        }));
    return report_progress(0); // after a stop, local rows are missing
  }

  result<void> report_progress(std::size_t more_rows) {
    if (options_.report(rows_ += more_rows)) return {};
    return make_error(errc::expired, "the comparison was stopped");
  }

  void add_local(row_image image) {
    if (image.key.empty())
      return void(
          out_.differences.push_back({difference::kind::unreadable, {}, image.problem}));
    if (skipped_.contains(image.key)
        || (!options_.with_logged && binding_.is_logged(image.key)))
      return;
    const auto content = image.problem.empty()
                             ? digest_of(comparable(binding_, std::move(image.values)))
                             : digest();
    if (!digests_.emplace(image.key.hex, content).second)
      out_.differences.push_back(
          {difference::kind::unreadable,
           {},
           "two rows have the key " + key_text(*binding_.declared, image.key)});
  }

  result<void> compare_page(bool are_logged, const table_page& page) {
    using enum difference::kind;
    TALLYMESH_CHECK(report_progress(page.rows.size()));
    TALLYMESH_CHECK(local_.execute("keep_alive"));
    for (const auto& [encoded_key, encoded] : page.rows) {
      const row_key key{binding_.settings.chain, to_hex(encoded_key)};
      if (binding_.is_logged(key) != are_logged) continue;
      TALLYMESH_TRY(const auto whole, decode<value_map>(encoded));
      if (skipped_.contains(key) || !binding_.has_constants(whole, false)) continue;
      auto row = comparable(binding_, binding_.project(whole));
      const bool is_ours = is_of_this_account(whole);
      const auto local = digests_.extract(key.hex);
      const auto content = digest_of(row);
      if (local && local.mapped() == content)
        ++out_.equal;
      else if (local || binding_.receives || is_ours)
        out_.differences.push_back(
            {!binding_.decryption_problem(whole).empty() ? undecryptable
             : local                                     ? different
                                                         : only_chain,
             key, key_text(*binding_.declared, key), std::move(row), is_ours,
             local ? local.mapped().short_hex() + content.short_hex() : ""});
      else
        ++out_.of_others;
    }
    return {};
  }

  const table_binding& binding_;
  const plan& plan_;
  local_database& local_;
  chain_view& chain_;
  const comparison_options& options_;
  comparison out_;
  std::uint64_t head_ = 0, rows_ = 0;
  std::optional<log_backlog> backlog_;
  std::set<row_key> skipped_;
  std::unordered_map<std::string, digest> digests_; ///< by key
};

/// A short name for each difference. A table that is only captured does not get what others
/// change, so `with_others` can leave that out.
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

/// For verification::accepted. Very many differences are accepted only as a whole.
std::string accepted_text(const comparison& compared) {
  constexpr std::size_t max_marks = 2000;
  const auto all = marks_of(compared, true);
  return all.size() <= max_marks
             ? join(all, std::identity(), " ")
             : mark_of_all(all) + " " + mark_of_all(marks_of(compared, false));
}

std::uint64_t count_unaccepted(const std::vector<std::string>& marks,
                               const std::string& accepted) {
  if (accepted.find(mark_of_all(marks)) != accepted.npos) return 0;
  return std::ranges::count_if(
      marks, [&](const std::string& mark) { return accepted.find(mark) == accepted.npos; });
}

/// For verification::skipped: the rows that this comparison and the earlier ones have all
/// skipped.
std::string still_skipped(const comparison& compared, const std::string& earlier) {
  constexpr std::size_t max_keys = 500;
  const std::string too_many = "*";
  std::vector<std::string> keys;
  for (const auto& key : compared.skipped)
    if (earlier.empty() || earlier == too_many
        || earlier.find("(" + key.hex + ")") != earlier.npos)
      keys.push_back("(" + key.hex + ")");
  return keys.size() > max_keys ? too_many : join(keys, std::identity(), "");
}

} // namespace

result<comparison> compare(const table_binding& binding, const plan& planned,
                           local_database& local, chain_view& chain,
                           const comparison_options& options) {
  return table_comparer(binding, planned, local, chain, options).run();
}

result<comparison> compare_and_record(const table_binding& binding, const plan& planned,
                                      local_database& local, chain_view& chain,
                                      const comparison_options& options) {
  const auto& name = binding.settings.local;
  TALLYMESH_CHECK(local.change_table(name, table_events::comparison_began{}));
  TALLYMESH_TRY(const auto state, local.state());
  const auto& before = state.table(name).verified;
  TALLYMESH_TRY(auto compared, compare(binding, planned, local, chain, options));
  const bool is_suspected = !before.comparing.empty();
  table_events::comparison_ended ended{
      .accepted = options.accepts || compared.differences.empty()
                      ? std::optional(accepted_text(compared))
                      : std::nullopt,
      .skipped =
          !is_suspected || options.accepts ? "" : still_skipped(compared, before.skipped),
      .now_ms = static_cast<std::uint64_t>(wall_clock_ms())};
  ended.differences =
      count_unaccepted(marks_of(compared, is_suspected || before.differences > 0),
                       ended.accepted.value_or(before.accepted));
  const auto record = [&]() -> result<void> {
    // L5: with one writer, the database is right.
    if (binding.sends_by_log && !planned.log.is_kafka && !binding.rules.is_keyless
        && ended.differences > 0 && before.comparing == bypass_cause)
      TALLYMESH_CHECK(local.change_table(name, table_events::repair_needed{}));
    return local.change_table(name, ended);
  };
  TALLYMESH_CHECK(local.ours().transaction(record));
  return compared;
}

std::vector<const table_binding*> tables_to_compare(const settings& file, const plan& planned,
                                                    const sync_state& state,
                                                    std::uint64_t retry_ms, bool is_stuck) {
  constexpr std::uint64_t hour_ms = 3'600'000;
  const auto now_ms = static_cast<std::uint64_t>(wall_clock_ms());
  std::vector<const table_binding*> due;
  if (file.connection.empty()) return due;
  for (const auto& binding : planned.tables) {
    if (!may_read_some(*binding.declared, binding.account)) continue;
    if (binding.sends_by_log
        && state.table(binding.settings.local).sending != sending_phase::live)
      continue;
    const auto& verified = state.table(binding.settings.local).verified;
    const auto last_ms = verified.compared_ms;
    const bool is_time = now_ms >= last_ms + retry_ms;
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
