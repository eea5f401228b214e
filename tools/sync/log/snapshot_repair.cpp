#include "tools/sync/log/snapshot_repair.hpp"

#include "contracts/execution/floors.hpp"
#include "tools/sync/log/changes.hpp"
#include "tools/sync/log/held_rows.hpp"
#include "tools/sync/model/row_digests.hpp"
#include "tools/tables/reconcile/table_snapshot.hpp"

#include <thread>

namespace tallymesh::tally::sync {

namespace {

using streaming::repair_kind;

/// What is repaired in one table.
struct table_scope {
  const table_binding* binding = nullptr;
  bool is_whole = false, is_load = false;
  std::map<row_key, stored_row> held{};   ///< its entries that end with the repair
  std::map<row_key, row_key> discarded{}; ///< with their origins; no repair deletes these rows
};

/// Sends the changes of a repair while further rows are read.
class repair_writer {
public:
  repair_writer(streamer_driver& sender, local_database& reader, const load_progress& progress)
      : sender_(sender), reader_(reader), progress_(progress) {}

  streaming::streamer& machine() { return sender_.machine(); }

  result<void> report(const table_scope& scope, std::uint64_t rows) {
    if (progress_.report(scope.binding->settings.local, rows, 0)) return yield_to_locks();
    return make_error(errc::expired, "the load was stopped");
  }

  /// Keeps a round on its way, as long as there is enough for one.
  result<void> send() {
    while (machine().has_enough(is_sending_ ? 2 : 1)) {
      TALLYMESH_CHECK(end_round());
      TALLYMESH_TRY(is_sending_, sender_.begin_round());
    }
    return {};
  }

  result<void> finish() {
    TALLYMESH_CHECK(end_round());
    machine().end_repair();
    do {
      TALLYMESH_TRY(is_sending_, sender_.begin_round());
      TALLYMESH_CHECK(end_round());
    } while (!machine().is_drained());
    return {};
  }

private:
  /// All queries of the application would wait behind an ALTER TABLE that waits for us.
  result<void> yield_to_locks() {
    TALLYMESH_TRY(const bool is_in_the_way, reader_.exists("blocks_a_lock"));
    if (!is_in_the_way) return {};
    return make_error(errc::overloaded,
                      "a statement needs a lock; the repair continues after it");
  }

  /// The snapshot holds up the database's maintenance, so it does not wait long for the mesh.
  result<void> end_round() {
    constexpr int max_delays = 6;
    if (!std::exchange(is_sending_, false)) return {};
    TALLYMESH_TRY(const auto delay, sender_.end_round());
    delays_ = delay.empty() ? 0 : delays_ + 1;
    if (delays_ > max_delays) return make_error(errc::unavailable, delay);
    if (!delay.empty())
      std::this_thread::sleep_for(std::chrono::milliseconds(100 << delays_)); // back-off
    return yield_to_locks();
  }

  streamer_driver& sender_;
  local_database& reader_;
  const load_progress& progress_;
  bool is_sending_ = false;
  int delays_ = 0;
};

class table_repairer {
public:
  table_repairer(const table_scope& scope, local_database& reader, chain_view& chain,
                 std::uint64_t height, repair_writer& writer)
      : scope_(scope), binding_(*scope.binding), declared_(*binding_.declared), reader_(reader),
        chain_(chain), height_(height), writer_(writer), counts_(binding_) {}

  /// Returns the number of local rows that it has read.
  result<std::uint64_t> run() {
    TALLYMESH_CHECK(scope_.is_whole ? read_chain() : read_held_from_chain());
    TALLYMESH_CHECK(read_erasures());
    TALLYMESH_TRY(floor_, may_retire(declared_) ? floor_at(chain_.node, declared_, height_)
                                                : std::string());
    if (binding_.rules.is_keyless) {
      TALLYMESH_CHECK(repair_without_key());
      return rows_;
    }
    std::set<row_key> moved;
    for (const auto& [key, row] : scope_.held)
      if (!row.held.origin.empty()) moved.insert(key);
    TALLYMESH_CHECK(read_keys(moved, &table_repairer::follow_move));
    std::set<row_key> keys;
    for (const auto& [key, row] : scope_.held)
      keys.insert(key);
    TALLYMESH_CHECK(scope_.is_whole ? read_local("true", &table_repairer::compare)
                                    : read_keys(keys, &table_repairer::compare));
    TALLYMESH_CHECK(delete_the_rest());
    return rows_;
  }

private:
  struct row_on_chain {
    digest content;
    bool is_ours = true;
  };
  using row_visitor = void (table_repairer::*)(row_image);

  void note_on_chain(std::string hex, const value_map& row, bool is_ours) {
    if (!binding_.has_constants(row, false)) return;
    if (binding_.rules.is_keyless) return counts_.add(row);
    on_chain_[std::move(hex)] = {digest_of(comparable(binding_, binding_.project(row))),
                                 is_ours};
  }

  result<void> read_chain() {
    std::uint64_t rows = 0;
    const auto note_page = [&](const table_page& page) -> result<void> {
      for (const auto& [key, encoded] : page.rows) {
        TALLYMESH_TRY(const auto row, decode<value_map>(encoded));
        if (auto hex = to_hex(key); is_in_scope({declared_.full_name, hex}))
          note_on_chain(std::move(hex), row, is_ours(find(row, changed_by_field)->to_text()));
      }
      return writer_.report(scope_, rows += page.rows.size());
    };
    TALLYMESH_CHECK(read_snapshot(chain_.node, declared_.full_name, height_, note_page, true));
    return {};
  }

  result<void> read_held_from_chain() {
    for (const auto& [key, held] : scope_.held) {
      const auto values = key_values(declared_, key);
      if (!values) continue; // of an earlier version
      const auto found =
          chain_.node.row_details(key.table, key_texts(declared_, *values), {{"at", height_}});
      if (!found && !is_absent_or_forbidden(found.error())) return found.error();
      TALLYMESH_CHECK(writer_.report(scope_, 0));
      if (!found) continue;
      TALLYMESH_TRY(const auto row, typed_row(declared_, found->row.json));
      note_on_chain(key.hex, row, true);
    }
    return {};
  }

  /// Where others may write too, only this account's rows are deleted.
  bool is_ours(const std::string& author) const {
    return author == chain_.self.account
           || (binding_.settings.on_conflict != conflict_rule::local
               && binding_.own_values.empty());
  }

  /// L9: the row of another writer is only looked at if the application has changed it.
  bool is_in_scope(const row_key& key) const {
    return (scope_.is_whole && binding_.is_logged(key)) || scope_.held.contains(key);
  }

  /// L7
  result<void> read_erasures() {
    TALLYMESH_TRY(const auto orders, erasure_heights(chain_.node, declared_.full_name));
    TALLYMESH_TRY(anonymised_, orders.empty()
                                   ? std::set<std::string>()
                                   : anonymised_keys(chain_.node, declared_.full_name));
    for (const auto& [hex, height] : orders) {
      const row_key key{declared_.full_name, hex};
      if (!hex.empty()) ever_erased_.insert(hex);
      if (hex.empty() || on_chain_.contains(hex)
          || !(scope_.is_whole || scope_.held.contains(key)))
        continue;
      TALLYMESH_TRY(const auto last, last_change_of(chain_.node, declared_, key));
      if (last.state != chain_row::presence::present && last.height <= height)
        erased_.insert(hex);
    }
    return {};
  }

  result<void> read_keys(const std::set<row_key>& keys, row_visitor visit) {
    constexpr std::size_t keys_at_once = 200;
    std::vector<std::string> conditions;
    for (const auto& key : keys)
      if (const auto values = key_values(declared_, key))
        conditions.push_back(
            reader_.sql().with_literals(binding_.key_condition(reader_.sql(), *values)));
    return in_parts(
        conditions,
        [&](const auto& part) {
          return read_local(join(part, std::identity(), " or "), visit);
        },
        keys_at_once);
  }

  result<void> read_local(const std::string& condition, row_visitor visit) {
    const auto& sql = reader_.sql();
    const auto columns = join(binding_.fields, [](const field_binding& shared) {
      return shared.column.name.empty() ? "null" : identifier(shared.column.name);
    });
    TALLYMESH_CHECK(reader_.execute(
        "open_cursor",
        {{"query", sql.fill("read_columns", {{"columns", columns},
                                             {"table", binding_.table.sql_name},
                                             {"condition", condition},
                                             {"order", load_order(sql, binding_)}})}}));
    for (auto earlier_rows = UINT64_MAX; std::exchange(earlier_rows, rows_) != rows_;) {
      TALLYMESH_CHECK(
          reader_.each_row("fetch_from_cursor", {}, [&](database::session::row row) {
            ++rows_;
            (this->*visit)(binding_.read_columns([&](std::size_t field) {
              return table_binding::column_text(row.values[field]);
            }));
          }));
      TALLYMESH_CHECK(writer_.send());
      TALLYMESH_CHECK(writer_.report(scope_, rows_));
    }
    return reader_.execute("close_cursor");
  }

  /// R6.3
  void follow_move(row_image row) {
    const auto held = scope_.held.find(row.key);
    if (held == scope_.held.end() || !row.problem.empty() || on_chain_.contains(row.key.hex))
      return;
    const auto& origin = held->second.held.origin;
    // Once the old key has been sent again or erased, the chain can have another row there.
    if (!scope_.held.contains(origin) || ever_erased_.contains(origin.hex)
        || erased_.contains(row.key.hex) || on_chain_.erase(origin.hex) == 0)
      return;
    moved_.insert(row.key.hex);
    writer_.machine().add(
        rekey_of(binding_, std::move(row), origin, key_values(declared_, origin).value()));
  }

  void compare(row_image row) {
    // The database can take two keys for equal.
    if (moved_.contains(row.key.hex) || !is_in_scope(row.key)) return;
    const auto found = scope_.held.find(row.key);
    const auto* held = found == scope_.held.end() ? nullptr : &found->second;
    const auto theirs = on_chain_.extract(row.key.hex);
    if (theirs && row.problem.empty() && row.opaque.empty()
        && theirs.mapped().content == digest_of(row.values))
      return;
    if (!theirs && !floor_.empty() && !row.key.empty()
        && is_below_floor(declared_, *from_hex(row.key.hex), floor_))
      return; // R1.6
    const bool is_new =
        held != nullptr && (held->held.is_inserted || held->decision == decision::overwrite);
    const auto origin = held != nullptr                      ? held->held.origin
                        : scope_.discarded.contains(row.key) ? scope_.discarded.at(row.key)
                                                             : row_key();
    if (!is_new && (erased_.contains(row.key.hex) || ever_erased_.contains(origin.hex)))
      return writer_.machine().hold(row.key, streaming::erased_row(origin));
    if (theirs && held == nullptr && anonymised_.contains(row.key.hex))
      return writer_.machine().hold(row.key, streaming::anonymised_row());
    auto change = store_of(binding_, std::move(row), is_new);
    // Only a row that the chain has can be erased meanwhile, so the others need no condition.
    if (!theirs && origin.empty()) change.request.expect = {};
    writer_.machine().add(std::move(change));
  }

  /// R7.5. A row that the chain lacks can also be one that was updated here, or erased there.
  result<void> repair_without_key() {
    const row_key any{declared_.full_name, ""};
    const auto held = scope_.held.find(any);
    const bool is_forced =
        held != scope_.held.end() && held->second.decision == decision::overwrite;
    if (!is_forced && (counts_.size() > 0 || !erased_.empty())) {
      auto all = counts_;
      TALLYMESH_CHECK(read_local("true", &table_repairer::count_missing));
      if (missing_ == 0) return {};
      if (std::exchange(counts_, std::move(all)).size() > 0 || !erased_.empty()) {
        writer_.machine().hold(any, {entry_status::refused, "no_key",
                                     "the chain lacks " + grouped(missing_)
                                         + " rows of this table, which has no key. They can be "
                                           "rows that were updated here or erased there; if "
                                           "they are new, send them with `retry --overwrite`"});
        return {};
      }
      rows_ = 0;
    }
    return read_local("true", &table_repairer::send_missing);
  }
  bool is_missing(const row_image& row) {
    return !row.problem.empty() || !counts_.take(row.values);
  }
  void count_missing(row_image row) { missing_ += is_missing(row) ? 1 : 0; }
  void send_missing(row_image row) {
    if (is_missing(row)) writer_.machine().add(store_of(binding_, std::move(row), true));
  }

  result<void> delete_the_rest() {
    std::set<row_key> keys;
    for (const auto& [hex, row] : on_chain_)
      if (row.is_ours) keys.insert({declared_.full_name, hex});
    for (const auto& key : keys) {
      if (scope_.discarded.contains(key)) continue;
      const auto held = scope_.held.find(key);
      if (held != scope_.held.end() && held->second.held.status == entry_status::paused) {
        writer_.machine().hold(key, held->second.held);
        continue;
      }
      auto change = delete_of(binding_, key, key_values(declared_, key).value());
      change.is_confirmed =
          held != scope_.held.end() && held->second.decision == decision::confirm;
      writer_.machine().add(std::move(change));
      TALLYMESH_CHECK(writer_.send());
    }
    return {};
  }

  const table_scope& scope_;
  const table_binding& binding_;
  const contracts::table& declared_;
  local_database& reader_;
  chain_view& chain_;
  const std::uint64_t height_;
  repair_writer& writer_;
  std::unordered_map<std::string, row_on_chain>
      on_chain_; ///< by key; without those that are matched
  row_counts counts_;
  std::set<std::string> erased_; ///< absent rows whose last change is an erasure
  std::set<std::string> ever_erased_, anonymised_, moved_;
  std::string floor_;
  std::uint64_t rows_ = 0, missing_ = 0;
};

/// Takes the entries that end with this repair away from the streamer.
result<std::vector<table_scope>> choose_scopes(const plan& planned, local_database& local,
                                               streaming::streamer& machine) {
  TALLYMESH_TRY(const auto state, local.state());
  TALLYMESH_TRY(const auto entries, read_held_rows(local));
  std::vector<const table_binding*> tables;
  for (const auto& binding : planned.tables)
    if (binding.sends_by_log) tables.push_back(&binding);
  std::vector<table_scope> scopes;
  streaming::held_rows remaining;
  for (const auto* binding : parents_first(tables)) {
    const auto phase = state.table(binding->settings.local).sending;
    table_scope scope{binding, phase != sending_phase::live, phase == sending_phase::snapshot};
    const part_of_range<decltype(entries.begin())> own{
        entries.lower_bound({binding->settings.chain, ""}),
        entries.lower_bound({binding->settings.chain + '\0', ""})};
    const auto is_due = [](const stored_row& row) {
      return row.held.status == entry_status::pending
             || row.held.status == entry_status::waiting;
    };
    for (const auto& [key, row] : own) // an entry without a key stands for any row
      scope.is_whole = scope.is_whole || (key.hex.empty() && is_due(row));
    for (const auto& [key, row] : own) {
      if (row.held.status == entry_status::discarded) scope.discarded[key] = row.held.origin;
      if (row.held.status != entry_status::discarded && (scope.is_whole || is_due(row)))
        scope.held[key] = row;
      else
        remaining[key] = row.held;
    }
    if (scope.is_whole || !scope.held.empty()) scopes.push_back(std::move(scope));
  }
  machine.set_held(std::move(remaining));
  return scopes;
}

result<void> lock_table(const plan& planned, const table_binding& binding,
                        local_database& reader) {
  TALLYMESH_CHECK(reader.execute("lock_for_load", {{"table", binding.table.sql_name}}));
  const auto oid = std::ranges::find(planned.log.tables, binding.settings.local,
                                     &decltype(planned.log.tables)::value_type::second)
                       ->first;
  TALLYMESH_TRY(const bool was_rewritten, reader.exists("was_rewritten", {{"oid", oid}}));
  if (!was_rewritten) return {};
  return make_error(errc::overloaded,
                    binding.settings.local + " was rewritten; it is read again");
}

result<void> record_end(local_database& local, const table_scope& scope) {
  std::vector<std::uint64_t> numbers;
  for (const auto& [key, row] : scope.held)
    numbers.push_back(row.number);
  TALLYMESH_CHECK(in_parts(numbers, [&](const auto& part) {
    return local.ours().execute("delete_entries", {{"numbers", number_list(part)}});
  }));
  const auto& name = scope.binding->settings.local;
  if (scope.binding->receives) // L9
    TALLYMESH_CHECK(local.suspect(name, "it was repaired"));
  return scope.is_whole ? local.change_table(name, table_events::load_finished{})
                        : result<void>();
}

} // namespace

result<void> repair_from_snapshot(const plan& planned, local_database& local,
                                  local_database& reader, chain_view& chain,
                                  streamer_driver& sender, std::uint64_t snapshot_lsn,
                                  const load_progress& progress) {
  TALLYMESH_TRY(const auto scopes, choose_scopes(planned, local, sender.machine()));
  for (const auto& scope : scopes) {
    TALLYMESH_CHECK(lock_table(planned, *scope.binding, reader));
  }
  TALLYMESH_TRY(const auto height, head_height(chain.node, true));
  repair_writer writer(sender, reader, progress);
  const auto repair = [&](const std::vector<const table_scope*>& together,
                          repair_kind kind) -> result<void> {
    std::vector<std::uint64_t> rows;
    writer.machine().begin_repair(kind, snapshot_lsn);
    for (const auto* scope : together) {
      TALLYMESH_TRY(rows.emplace_back(),
                    table_repairer(*scope, reader, chain, height, writer).run());
    }
    TALLYMESH_CHECK(writer.finish());
    for (std::size_t i = 0; i < together.size(); ++i) {
      TALLYMESH_CHECK(
          local.ours().transaction([&] { return record_end(local, *together[i]); }));
      if (together[i]->is_whole)
        progress.on_loaded(together[i]->binding->settings.local, rows[i]);
    }
    return {};
  };
  std::vector<const table_scope*> repaired;
  for (const auto& scope : scopes)
    if (!scope.is_load) repaired.push_back(&scope);
  if (!repaired.empty() || writer.machine().expects_repair())
    TALLYMESH_CHECK(repair(repaired, repair_kind::whole));
  for (const auto& scope : scopes)
    if (scope.is_load) {
      TALLYMESH_CHECK(repair({&scope}, repair_kind::load));
    }
  return {};
}

} // namespace tallymesh::tally::sync
