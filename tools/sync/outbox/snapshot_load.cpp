#include "tools/sync/outbox/snapshot_load.hpp"

#include "tools/sync/outbox/entries.hpp"

#include <deque>
#include <future>

namespace tallymesh::tally::sync {

namespace {

constexpr std::size_t max_set_entries = 1000, max_set_bytes = 224 * 1024, sets_in_flight = 8;

struct loaded_row {
  std::string json;
  std::optional<step> store; ///< none: it is not to be sent
  bool is_on_chain = false;
};

struct loaded_set {
  std::vector<loaded_row> rows;
  bool lacks_answer = false;
};

/// Leaves only the stores of rows that the chain never had.
result<void> keep_new_rows(client::connection& node, const table_binding& binding,
                           std::vector<loaded_row>& rows) {
  std::string lines;
  std::vector<loaded_row*> tried;
  for (auto& row : rows) {
    if (!row.store) continue;
    auto store =
        *row.store; // an earlier attempt has not sent the fields that were shared since
    std::erase_if(*store.arguments.as<value_map>(),
                  [&](const auto& field) { return binding.backfills.contains(field.first); });
    lines += operation_text(client::new_operation_id(), {&store});
    tried.push_back(&row);
  }
  if (tried.empty()) return {};
  TALLYMESH_TRY(const auto answers,
                submit_lines(node, std::move(lines), tried.size(),
                             {{"dry_run", "true"}, {"consistency", "latest"}}));
  for (std::size_t i = 0; i < tried.size(); ++i) {
    const auto* answer = std::get_if<api::tried_line>(&answers[i]);
    tried[i]->is_on_chain = answer != nullptr && answer->effect == "unchanged";
    if (answer == nullptr || answer->effect != "new") tried[i]->store.reset();
  }
  return {};
}

/// With its condition, the set does no harm if it is executed after the outbox has got its
/// rows.
loaded_set send_set(client::connection& node, const table_binding& binding,
                    std::vector<loaded_row> rows, bool needs_dry_run) {
  if (needs_dry_run && !keep_new_rows(node, binding, rows)) return {std::move(rows), true};
  std::vector<const step*> steps;
  for (auto& row : rows) {
    if (!row.store) continue;
    row.store->expect = "new";
    steps.push_back(&*row.store);
  }
  if (steps.empty()) return {std::move(rows)};
  const auto sent = submit_lines(node, operation_text(client::new_operation_id(), steps, true),
                                 1, {{"wait", "finalized"}, {"timeout_ms", 20'000}});
  if (!sent) return {std::move(rows), true};
  const auto* receipt = std::get_if<api::receipt>(&sent->front());
  for (auto& row : rows)
    if (row.store) row.is_on_chain = receipt != nullptr && receipt->ok;
  return {std::move(rows),
          !receipt && !std::holds_alternative<api::refused_line>(sent->front())};
}

/// Reads a table as it was when its entries were reserved, by undoing the pending changes. So
/// these follow the load exactly, however often it is interrupted.
class original_rows {
public:
  using visitor = std::function<result<void>(std::string row_json, row_image image)>;

  original_rows(const table_binding& binding, local_database& local)
      : binding_(binding), local_(local) {}

  /// Within a transaction.
  result<void> read(const visitor& visit) {
    const auto& sql = local_.sql();
    const auto arguments = binding_.arguments(sql, {{"order", load_order(sql, binding_)}});
    const auto changes = sql.fill("changes_since_reservation", arguments);
    const auto count_change = [&](const text_row& row) -> result<void> {
      if (!row["expect"].empty()) ++copies_[binding_.read(row["expect"]).key.hex];
      if (!row["arguments"].empty()) --copies_[binding_.read(row["arguments"]).key.hex];
      return {};
    };
    const auto visit_unchanged = [&](const text_row& row) -> result<void> {
      auto image = binding_.read(row["row_json"]);
      const auto changed = copies_.find(image.key.hex);
      if (changed == copies_.end()) return visit(row["row_json"], std::move(image));
      ++changed->second;
      return {};
    };
    const auto visit_first_old_row = [&](const text_row& row) -> result<void> {
      auto image = binding_.read(row["expect"]);
      const auto changed = copies_.extract(image.key.hex);
      if (changed.empty() || changed.mapped() <= 0) return {};
      return visit(row["expect"], std::move(image));
    };
    TALLYMESH_CHECK(each_row(changes, count_change));
    copies_.erase(""); // keys that cannot be read
    TALLYMESH_CHECK(each_row(sql.fill("read_rows_in_order", arguments), visit_unchanged));
    return each_row(changes, visit_first_old_row);
  }

private:
  /// With a cursor, so that `visit` can use the session.
  result<void> each_row(const std::string& query,
                        const std::function<result<void>(const text_row&)>& visit) {
    TALLYMESH_CHECK(local_.execute("open_cursor", {{"query", query}}));
    for (;;) {
      TALLYMESH_TRY(const auto page, local_.select("fetch_from_cursor"));
      if (page.empty()) return local_.execute("close_cursor");
      for (const auto& row : page) {
        TALLYMESH_CHECK(visit(row));
      }
    }
  }

  const table_binding& binding_;
  local_database& local_;
  /// For each key that has changed: how many rows had it at first.
  std::map<std::string, std::int64_t> copies_;
};

/// Gives each row to the chain, or else to the outbox.
class load_writer {
public:
  load_writer(const settings& file, const table_binding& binding, local_database& local)
      : file_(file), binding_(binding), local_(local) {}

  result<void> start(const plan& planned, const sync_state& state) {
    const auto& sql = local_.sql();
    numbers_ = state.table(binding_.settings.local).reserved;
    TALLYMESH_TRY(
        const auto others,
        local_.select("entries_between", {{"first", numbers_.first}, {"last", numbers_.last}}));
    for (const auto& row : others)
      taken_.insert(row.number("number"));
    sends_ = can_load_from_snapshot(binding_);
    for (const auto& parent : planned.tables) { // R7.2
      if (!refers_to(binding_, parent)) continue;
      TALLYMESH_TRY(const bool waits,
                    local_.exists("has_waiting_parents",
                                  {{"table_name", sql.text(parent.settings.local)}}));
      sends_ = sends_ && !waits
               && state.table(parent.settings.local).sending != sending_phase::snapshot;
    }
    if (!sends_) return {};
    TALLYMESH_TRY(nodes_.front(), connect_gateway(file_));
    const auto page = nodes_.front()->changes(binding_.settings.chain,
                                              {{"limit", 1}, {"consistency", "latest"}});
    needs_dry_run_ = !page || !page->changes.empty() || page->next;
    return {};
  }

  result<void> add(std::string row_json, row_image image) {
    if (open_.size() == max_set_entries || open_bytes_ + row_json.size() > max_set_bytes) {
      TALLYMESH_CHECK(close_set());
    }
    open_bytes_ += row_json.size();
    auto& row = open_.emplace_back(loaded_row{std::move(row_json), {}});
    // After an interruption, values that the account cannot read could not be recognised.
    if (image.problem.empty() && image.opaque.empty())
      row.store = {entry_action::store, binding_.rules.chain, std::move(image.values)};
    return {};
  }

  /// Returns how many rows the chain has now.
  result<std::uint64_t> finish() {
    TALLYMESH_CHECK(close_set());
    while (!in_flight_.empty()) {
      TALLYMESH_CHECK(finish_oldest());
    }
    return stored_;
  }

private:
  result<void> close_set() {
    if (in_flight_.size() == sets_in_flight) {
      TALLYMESH_CHECK(finish_oldest());
    }
    open_bytes_ = 0;
    if (!sends_) return append_to_outbox(std::exchange(open_, {}));
    auto& node = nodes_[sent_sets_++ % sets_in_flight];
    if (!node) {
      TALLYMESH_TRY(node, connect_gateway(file_));
    }
    in_flight_.push_back(std::async(std::launch::async, send_set, std::ref(*node),
                                    std::cref(binding_), std::exchange(open_, {}),
                                    needs_dry_run_));
    return {};
  }

  result<void> finish_oldest() {
    auto [rows, lacks_answer] = in_flight_.front().get();
    in_flight_.pop_front();
    // The snapshot holds up the database's maintenance, so it does not wait for the mesh.
    if (lacks_answer) sends_ = false;
    stored_ += std::erase_if(rows, [](const loaded_row& row) { return row.is_on_chain; });
    if (rows.empty()) return {};
    needs_dry_run_ = true; // so that one bad row does not take its set along
    return append_to_outbox(std::move(rows));
  }

  /// There are more rows than numbers only if changes have bypassed the capture.
  result<void> append_to_outbox(std::vector<loaded_row> rows) {
    std::vector<cell_row> numbered, others;
    for (auto& row : rows) {
      while (taken_.contains(numbers_.first))
        ++numbers_.first;
      const bool has_number = numbers_.rows > 0 && numbers_.first <= numbers_.last;
      auto& cells = (has_number ? numbered : others).emplace_back();
      cells = {text_or_null(binding_.settings.local), text_or_null(binding_.settings.chain),
               text_or_null(name_of(entry_action::load)),
               text_or_null(name_of(entry_status::loading)), text_or_null(std::move(row.json))};
      if (has_number) cells.push_back(number_cell(numbers_.first++));
    }
    const auto& sql = local_.sql();
    const auto into =
        sql.table("tally_outbox") + " (local_table, target, action, status, arguments";
    TALLYMESH_CHECK(sql.load(local_.session(), into + ", number)", numbered));
    return sql.insert(local_.session(), into + ")", others);
  }

  const settings& file_;
  const table_binding& binding_;
  local_database& local_;
  reserved_entries numbers_; ///< `first` is the next one
  std::set<std::uint64_t> taken_;
  bool sends_ = false, needs_dry_run_ = true;
  std::uint64_t sent_sets_ = 0, stored_ = 0;
  std::array<std::optional<client::connection>, sets_in_flight> nodes_;
  std::vector<loaded_row> open_;
  std::size_t open_bytes_ = 0;
  std::deque<std::future<loaded_set>> in_flight_; ///< their threads use `nodes_`
};

/// All queries of the application would wait behind an ALTER TABLE that waits for the load.
result<void> yield_to_locks(const table_binding& binding, local_database& local) {
  TALLYMESH_TRY(const bool is_in_the_way, local.exists("blocks_a_lock"));
  if (!is_in_the_way) return {};
  return make_error(errc::expired, "a statement needs a lock on " + binding.settings.local
                                       + "; the load continues after it");
}

} // namespace

result<std::uint64_t> load_from_snapshot(const settings& file, const plan& planned,
                                         const table_binding& binding, local_database& local,
                                         const std::function<bool(std::uint64_t)>& report) {
  load_writer writer(file, binding, local);
  std::uint64_t read = 0, stored = 0;
  const auto write = [&](std::string row_json, row_image image) -> result<void> {
    if (!report(++read)) return make_error(errc::expired, "the load was stopped");
    if (read % max_set_entries == 0) {
      TALLYMESH_CHECK(yield_to_locks(binding, local));
    }
    return writer.add(std::move(row_json), std::move(image));
  };
  const auto load = [&]() -> result<void> {
    const auto& name = binding.settings.local;
    TALLYMESH_CHECK(local.execute("lock_for_load", {{"table", binding.table.sql_name}}));
    TALLYMESH_TRY(const auto state, local.state());
    if (state.table(name).sending != sending_phase::snapshot) return {};
    // A second process would wait here.
    TALLYMESH_CHECK(local.change_table(name, table_events::load_finished{}));
    TALLYMESH_CHECK(writer.start(planned, state));
    TALLYMESH_CHECK(original_rows(binding, local).read(write));
    TALLYMESH_TRY(stored, writer.finish());
    return {};
  };
  TALLYMESH_CHECK(local.transaction(load, "begin_load"));
  return stored;
}

} // namespace tallymesh::tally::sync
