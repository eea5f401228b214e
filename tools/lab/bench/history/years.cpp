// Daily files that stay for a year. The clocks jump a month at a time.
#include "messages/protocol/row_set.hpp"
#include "tools/common/operations.hpp"
#include "tools/lab/bench/history/aging_mesh.hpp"
#include "tools/lab/bench/history/history.hpp"

namespace tallymesh::tally::bench {

namespace {

constexpr std::int64_t days_per_year = 365, months_per_year = 12;

constexpr auto daily_files_source = R"(
local everyone = { "level1" }
local number, money = text{max=11}, decimal{scale=2, min=0}
local one_year = { by = "day", after_days = 365 }
return {
  contract = "bench", version = 1,
  tables = {
    calls = { key = { "day", "id" }, index = { {"province"} }, retire = one_year,
              fields = { day = date, id = text{max=18}, province = text{max=2}, caller = number,
                         callee = number, seconds = int64{min=1}, place = text{max=64} },
              read = everyone, store = everyone, erase = everyone },
    invoices = { key = { "day" }, fields = { day = date, amount = money }, retire = one_year,
                 read = everyone, settles = true },
  },
  actions = {
    invoice = { may = everyone, params = { day = date, amount = money }, run = function(ctx, p)
      ctx.store("invoices", p)
      ctx.settle{ from = "n0", to = "n1", amount = p.amount, reference = p.day,
                  table = "invoices", key = p.day }
    end },
  },
}
)";

/// A segment has about a week, and an erasure does not pause after the one before.
std::string shortened_settings(std::uint64_t daily_rows) {
  const auto segment_bytes = std::clamp<std::uint64_t>(1000 * daily_rows, 4096, 64 << 20);
  return "\n[archive]\nsegment_bytes = " + std::to_string(segment_bytes)
         + "\n\n[erasure]\ndeadline_ms = 0\n";
}

class daily_files {
public:
  explicit daily_files(const settings& parameters)
      : daily_rows_(parameters.table_rows),
        mesh_(parameters, {daily_files_source, shortened_settings(daily_rows_)}) {
    mesh_.submit({"settlement",
                  "define_currency",
                  {{"currency", "CNY"}, {"decimals", 2}, {"limit", 1'000'000'000}}});
  }

  figures run_year() {
    for (auto left = months_per_year; left > 0; --left)
      run_month();
    figures out{{"stored_rows", today_ * daily_rows_},
                {"live_mib", live_mib()},
                {"archive_mib", mib_in("archive")}};
    out["erase_s"] = erase_row_of(today_ - 1);
    out["compact_mib"] = live_mib();
    // One of the oldest rows, but not of the first file, which is proven later.
    if (today_ > days_per_year) out["erase_retired_s"] = erase_row_of(today_ / days_per_year);
    out["join_s"] = mesh_.replace_last_node();
    out["history_s"] = seconds_of([&] { mesh_.wait_for_history(); });
    mesh_.wait_until_last_node_votes();
    return out;
  }

  void check_end() {
    const auto directory = mesh_.database().directory();
    mesh_.run_tally({"proof", "trust", "--to", "mesh.trust", "--mesh", directory});
    mesh_.run_tally({"proof", "operation", first_receipt_->id, "--height",
                     std::to_string(first_receipt_->height), "--to", "first.proof", "--mesh",
                     directory});
    mesh_.run_tally({"verify", "first.proof", "--trust", "mesh.trust"});
    const auto again = value_of(mesh_.client().submit(set_of(0, 0)));
    if (again.result != "retired")
      fail("the first file was not refused as retired: " + again.explanation());
    mesh_.run_tally({"compare", "--timeout", "3600", "--mesh", directory});
  }

private:
  /// A block is archived at the latest after so many months. The newest 65 blocks,
  /// `archive.live_days` and one segment together span less than that.
  static constexpr std::size_t max_live_months = 4;

  void run_month() {
    const auto first_day = today_;
    today_ = (std::ssize(month_ends_) + 1) * days_per_year / months_per_year;
    const auto first_height = value_of(mesh_.client().status()).executed_height + 1;
    mesh_.jump_to(today_);
    const auto period = mesh_.date_of(first_day);
    mesh_.submit({"settlement", "open_period", {{"period", period}}});
    std::vector<client::operation> invoices;
    for (auto day = first_day; day < today_; ++day) {
      store_file(day);
      invoices.push_back({"bench", "invoice", {{"day", mesh_.date_of(day)}, {"amount", 100}}});
    }
    mesh_.submit(client::operation::transaction(invoices));
    month_ends_.push_back(
        mesh_.submit({"settlement", "close_period", {{"period", period}}}).height);
    confirm_statement(period);
    wait_for_maintenance(first_height);
  }

  /// Settled rows retire only after both nodes have confirmed.
  void confirm_statement(const std::string& period) {
    const auto statement = value_of(
        find_fields(mesh_.client(), "settlement.statements", {period, "CNY", "n0", "n1"}));
    const auto revision = number_at(statement.value(), "revision");
    for (const std::size_t node : {0, 1})
      mesh_.submit(
          {"settlement",
           "confirm",
           {{"period", period}, {"with", node == 0 ? "n1" : "n0"}, {"revision", revision}}},
          node);
  }

  /// Waits for retention, a checkpoint and the archivers. In real time, the nodes would have a
  /// month for this work, but our clocks would jump again at once.
  void wait_for_maintenance(std::uint64_t first_height) {
    const std::uint64_t days = std::min(today_, days_per_year);
    // At the end of each year, a row of the last day is erased. It is missing from the count
    // during the next year, until its day retires at the end of that year.
    const bool lacks_row = today_ > days_per_year && today_ % days_per_year != 0;
    wait_for_rows("bench.calls", days * daily_rows_ - lacks_row);
    wait_for_rows("bench.invoices", days);
    mesh_.wait_for_metric("tallymesh_checkpoint_height", first_height);
    if (month_ends_.size() > max_live_months)
      mesh_.wait_for_metric("tallymesh_archive_height", month_ends_.rbegin()[max_live_months]);
    mesh_.database().wait_for_replicas();
  }

  void wait_for_rows(const std::string& table, std::uint64_t rows) {
    mesh_.wait_for("the retention of " + table, [&] {
      return std::ranges::any_of(value_of(mesh_.client().tables()), [&](const auto& each) {
        return each.table == table && each.records == rows;
      });
    });
  }

  void store_file(std::int64_t day) {
    for (std::uint64_t row = 0; row < daily_rows_; row += max_set_rows) {
      auto receipt = mesh_.submit(set_of(day, row));
      if (!first_receipt_) first_receipt_ = std::move(receipt);
    }
  }

  client::operation set_of(std::int64_t day, std::uint64_t first_row) const {
    const auto date = mesh_.date_of(day);
    json::array rows;
    for (auto i = first_row; i < daily_rows_ && rows.size() < max_set_rows; ++i) {
      const record call(day * daily_rows_ + i);
      // The unary plus turns an array of characters into a pointer, so that the text ends at
      // its null.
      rows.push_back(json::array{date, +call.id, +call.province, +call.caller, +call.callee,
                                 std::atoi(call.seconds), +call.place});
    }
    return client::operation::store_rows(
        {"bench", "calls"}, {"day", "id", "province", "caller", "callee", "seconds", "place"},
        std::move(rows));
  }

  /// Returns the seconds from the order until all nodes have confirmed.
  double erase_row_of(std::int64_t day) {
    const json::array key{mesh_.date_of(day), +record(day * daily_rows_).id};
    const client::operation order{
        "bench", "erase", {{"table", "calls"}, {"key", key}, {"reason", "benchmark"}}};
    const auto seconds = seconds_of([&] {
      mesh_.submit(order);
      mesh_.wait_for("the erasure", [&] {
        return value_of(list_table(mesh_.client(), "erasure.erasures", {{"state", "ordered"}}))
            .empty();
      });
    });
    mesh_.run_tally(
        {"erase", "--certificate", order.id, "--mesh", mesh_.database().directory()});
    return seconds;
  }

  double mib_in(const char* store) const {
    return allocated_bytes(mesh_.data_directory() / store) / (1 << 20);
  }
  double live_mib() const { return mib_in("ledger") + mib_in("batches"); }

  const std::uint64_t daily_rows_;
  aging_mesh mesh_;
  std::int64_t today_ = 0;                ///< all days before it have their file
  std::vector<std::uint64_t> month_ends_; ///< heights
  std::optional<client::receipt> first_receipt_;
};

} // namespace

void measure_years(const settings& parameters, std::uint64_t years,
                   const line_reporter& report) {
  daily_files mesh(parameters);
  for (std::uint64_t year = 1; year <= years; ++year)
    report(std::to_string(year), mesh.run_year());
  mesh.check_end();
}

} // namespace tallymesh::tally::bench
