#include "tests/simulation/sync_drivers/scripted_log.hpp"

#include "tools/sync/sources/changes.hpp"

#include <sstream>

namespace tallymesh::sync_drivers::logs {

using namespace tally::sync;

namespace {

value_map columns_of(const line& row) {
  return {{"code", row.code == 0 ? value() : value(std::to_string(row.code))},
          {"grade", std::to_string(row.grade)},
          {"id", std::to_string(row.id)},
          {"serial", std::to_string(row.serial)}};
}

class scripted_log final : public change_source {
public:
  scripted_log(scripted_database& database, const table_binding& binding)
      : database_(database), binding_(binding),
        stream_(database.keeps_rows ? streaming::main_stream : "scripted/partition") {}

  result<std::size_t> open(const start& from) override {
    TALLYMESH_INVARIANT(database_.keeps_rows || !from.has_lost_rows);
    if (from.on_chain.contains(stream_))
      std::istringstream(from.on_chain.at(stream_)) >> next_ >> sent_;
    database_.confirmed = next_;
    database_.has_gap = database_.has_gap || from.has_lost_rows;
    return database_.keeps_rows ? 1 : 2;
  }

  result<sending::end_round> read(transaction_sink& sink) override {
    while (!sink.is_full() && !has_reached_point()) {
      if (database_.has_gap && sent_ == 0 && !std::exchange(has_yielded_gap_, true)) {
        TALLYMESH_CHECK(sink.add(change_of_all_rows(binding_, false)));
        TALLYMESH_CHECK(sink.commit({}));
      }
      if (next_ == database_.transactions.size() || sink.is_full()) break;
      const auto& writes = database_.transactions[next_];
      for (std::size_t i = 0; i < writes.size(); ++i) {
        auto change = change_of(writes[i]);
        if (i < sent_)
          change.treatment = streaming::treatment::skip;
        else
          change.reached = position(next_, i + 1);
        TALLYMESH_CHECK(sink.add(std::move(change)));
      }
      sent_ = 0;
      TALLYMESH_CHECK(sink.commit({.reached = position(++next_, 0)}));
    }
    return sending::end_round();
  }

  result<void> confirm(const streaming::positions& moved) override {
    if (moved.contains(stream_)) database_.confirmed = std::stoull(moved.at(stream_));
    return {};
  }
  void wait(std::chrono::milliseconds) override {}
  result<bool> is_emptied(const table_binding&, std::uint64_t) override { return false; }
  source::backlog unsent(std::uint64_t queued) const override { return {queued}; }
  result<std::uint64_t> end_position() override { return database_.transactions.size(); }
  result<bool> has_unsent(std::uint64_t end, bool) override {
    return database_.confirmed < end;
  }
  result<void> maintain() override { return {}; }

  result<std::optional<repair_point>> prepare_repair() override {
    if (!point_)
      point_ = database_.keeps_rows ? database_.transactions.size() : next_ + (sent_ > 0);
    if (!has_reached_point()) return std::nullopt;
    snapshot_.clear();
    for (const auto& writes : std::span(database_.transactions).first(next_))
      snapshot_ = after_transaction(snapshot_, writes);
    return repair_point();
  }

  result<std::map<row_key, streaming::logged_change>>
  read_held(const table_binding&, const streaming::held_rows& rows) override {
    std::map<row_key, streaming::logged_change> found;
    const auto add = [&](const value_map& columns) {
      if (auto store = store_with(columns, false); rows.contains(store.key))
        found[store.key] = store;
    };
    for (const auto& [id, row] : database_.keeps_rows ? snapshot_ : lines())
      add(columns_of(row));
    for (const auto& [key, row] : rows)
      if (!database_.keeps_rows && row.version() != nullptr) add(row.version()->columns);
    return found;
  }

  result<void> read_table(const table_binding&, bool, const page_visitor& visit) override {
    std::vector<row_image> page;
    for (const auto& [id, row] : database_.keeps_rows ? snapshot_ : lines())
      page.push_back(image_of(columns_of(row)));
    return visit(std::move(page));
  }

  result<void> end_repair() override {
    point_.reset();
    if (has_yielded_gap_) database_.has_gap = false;
    return {};
  }

private:
  bool has_reached_point() const {
    return point_ && next_ >= *point_ && (!database_.has_gap || has_yielded_gap_);
  }

  streaming::positions position(std::size_t transactions, std::size_t changes) const {
    streaming::positions reached{{streaming::main_stream, "cluster"}};
    reached[stream_] = std::to_string(transactions) + " " + std::to_string(changes);
    return reached;
  }

  row_image image_of(const value_map& columns) const {
    return binding_.read_columns([&](std::size_t field) -> table_binding::column_text {
      const auto* text = find(columns, binding_.fields[field].column.name)->as<std::string>();
      return text ? std::optional<std::string_view>(*text) : std::optional<std::string_view>();
    });
  }

  streaming::logged_change store_with(const value_map& columns, bool is_insert) const {
    auto store = store_of(binding_, image_of(columns), is_insert);
    if (!database_.keeps_rows) store.columns = columns;
    return store;
  }

  streaming::logged_change change_of(const row_write& write) const {
    if (!write.before)
      return write.after ? store_with(columns_of(*write.after), true)
                         : change_of_all_rows(binding_, true);
    const auto old = image_of(columns_of(*write.before));
    auto change = write.after ? store_with(columns_of(*write.after), false)
                              : delete_of(binding_, old.key, old.values);
    if (change.key != old.key) change = as_rekey(binding_, std::move(change), old.key);
    if (write.is_deferred) change.old_image = streaming::image_digest(old.values);
    return change;
  }

  scripted_database& database_;
  const table_binding& binding_;
  const std::string stream_;
  std::size_t next_ = 0, sent_ = 0; ///< a transaction, and of its changes
  std::optional<std::size_t> point_;
  lines snapshot_;
  bool has_yielded_gap_ = false;
};

} // namespace

std::unique_ptr<change_source> make_scripted_log(scripted_database& database,
                                                 const table_binding& binding) {
  return std::make_unique<scripted_log>(database, binding);
}

lines after_transaction(const lines& rows, const std::vector<row_write>& writes) {
  std::vector<line> all;
  for (const auto& [id, row] : rows)
    all.push_back(row);
  for (const auto& write : writes) {
    if (!write.before && !write.after) all.clear();
    if (write.before) all.erase(std::ranges::find(all, *write.before));
    if (write.after) all.push_back(*write.after);
  }
  lines after;
  for (const auto& row : all)
    after[row.id] = row;
  return after;
}

std::set<int> ids_in(const lines& rows, const std::vector<row_write>& writes) {
  std::set<int> ids;
  for (const auto& write : writes) {
    for (const auto& [id, row] : write.before || write.after ? lines() : rows)
      ids.insert(id);
    for (const auto& row : {write.before, write.after})
      if (row) ids.insert(row->id);
  }
  return ids;
}

std::string to_text(const std::vector<row_write>& writes) {
  return join(writes, [](const row_write& write) {
    std::ostringstream text;
    text << (write.before ? write.before->id : 0) << "->";
    if (const auto& row = write.after)
      text << row->id << '@' << row->serial << (row->grade > 9 ? "!" : "") << '#' << row->code;
    return text.str();
  });
}

} // namespace tallymesh::sync_drivers::logs
