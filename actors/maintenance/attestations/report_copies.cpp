#include "actors/maintenance/attestations/report_copies.hpp"

#include "actors/machines/health/copy_reporter.hpp"
#include "actors/runtime/tables/erasure_reader.hpp"
#include "contracts/builtin/open_transactions.hpp"
#include "contracts/execution/builtin_rows.hpp"
#include "contracts/execution/erased_rows.hpp"

namespace tallymesh::maintenance {

namespace {

namespace copy_reports = contracts::copy_reports;
using contracts::text_in;

/// Turns what the processes have said into the reports that the chain should have.
class copy_observer {
public:
  explicit copy_observer(node::context& context)
      : context_(context), rules_(context.in_force.look()), tables_(*context.ledger, rules_) {}

  result<std::vector<health::copy_facts>> observe() {
    const auto& mesh = rules_->mesh();
    const auto last_comparisons = context_.comparisons.get();
    if (last_comparisons)
      for (auto& comparison : last_comparisons())
        comparisons_[comparison.id.party].push_back(std::move(comparison));
    knows_comparisons_ = last_comparisons != nullptr;
    for (node_index party = 0; party < mesh.parties.size(); ++party)
      if (mesh.host_of(party) == context_.self() && !mesh.parties[party].has_left())
        TALLYMESH_CHECK(observe_party(mesh.parties[party].name));
    std::vector<health::copy_facts> all;
    for (auto& [id, facts] : copies_) {
      facts.id = id;
      all.push_back(std::move(facts));
    }
    return all;
  }

private:
  result<void> observe_party(const std::string& party) {
    // A stored report counts as gone, unless its copy is found below.
    TALLYMESH_TRY(const auto stored, tables_.rows(copy_reports::table_name, {party}));
    for (const auto& row : stored) {
      auto report = copy_reports::report::from_row(row);
      auto& facts = copies_[report.id];
      if (knows_comparisons_ || report.id.source == copy_reports::source::sync)
        facts.observed = {.id = report.id, .account = report.account};
      facts.stored = std::move(report);
    }
    for (auto& comparison : comparisons_[party])
      copies_[comparison.id].observed = comparison;

    auto processes = context_.observed_syncs.of(party);
    TALLYMESH_TRY(const auto copies, tables_.rows(contracts::erasure::copies_table, {party}));
    for (const auto& row : copies) {
      if (text_in(row, "state") != "active") continue;
      const copy_reports::copy_id id{.party = party, .name = text_in(row, "name")};
      auto& facts = copies_[id];
      facts.observed.reset();
      const auto process = processes.extract(id.name);
      if (!process) continue;
      TALLYMESH_TRY(facts.observed, assess(id, process.mapped(), facts.stored));
    }
    for (const auto& [name, ended] : processes)
      context_.observed_syncs.remove({.party = party, .name = name});
    return {};
  }

  /// Nothing if its tables are not known.
  result<std::optional<copy_reports::report>>
  assess(const copy_reports::copy_id& id, const node::observed_sync& sync,
         const std::optional<copy_reports::report>& stored) {
    using copy_reports::cause;
    using phase = node::observed_sync::phase;
    copy_reports::report report{.id = id,
                                .account = sync.account,
                                .is_running = sync.process != phase::stopped,
                                .tables = sync.tables};
    if (report.tables.empty()) {
      // This node has restarted, and the process cannot read its database.
      if (!stored || sync.process == phase::working) return std::optional<decltype(report)>();
      report.tables = stored->tables;
      health::mark_all(report, cause::none, 0);
    }
    if (report.is_running
        && std::chrono::steady_clock::now() - sync.reported
               > std::chrono::milliseconds(health::copy_reporter::silence_ms)) {
      report.is_running = false;
      health::mark_all(report, cause::silent, sync.reported_wall_ms);
      return std::optional(std::move(report));
    }
    for (auto& table : report.tables) {
      if (sync.process == phase::failing) table.worsen(cause::failing);
      if (sync.process == phase::stopped) table.worsen(cause::stopped, sync.reported_wall_ms);
      // Its tables are unverified for the same reason, and that would hide the load.
      if (sync.process == phase::loading && table.why == cause::unverified)
        table.why = cause::none;
      if (sync.process == phase::loading) table.worsen(cause::loading);
      TALLYMESH_CHECK(add_lag(sync, table));
      TALLYMESH_CHECK(add_expired_transactions(sync.account + "@" + id.party, table));
    }
    return std::optional(std::move(report));
  }

  /// Blocks alone are no lag, because most can be about other tables.
  result<void> add_lag(const node::observed_sync& sync, copy_reports::table_report& table) {
    if (!table.receives || !sync.applied_height
        || *sync.applied_height >= context_.registry.height())
      return {};
    // A block whose time cannot be read is in the archive, and so is old.
    const auto missing_ms = context_.ledger->blocks.time_of(*sync.applied_height + 1);
    if (missing_ms && sync.reported_wall_ms - *missing_ms <= sync.max_lag_ms) return {};
    result<block_height> changed = block_height{0};
    TALLYMESH_CHECK(context_.ledger->look([&](const storage::ledger_view& view) {
      changed = view.last_change_of(table.table, context_.registry.height() + 1);
    }));
    if (!changed) return changed.error();
    if (*changed > *sync.applied_height)
      table.worsen(copy_reports::cause::receiving, missing_ms ? *missing_ms : 0);
    return {};
  }

  /// R2.7: its sender has not finished it, and its receivers show only a part of it.
  result<void> add_expired_transactions(const std::string& account,
                                        copy_reports::table_report& table) {
    if (!expired_) {
      TALLYMESH_TRY(expired_, tables_.rows(contracts::open_transactions::table_name, {}));
      std::erase_if(*expired_,
                    [](const value_map& open) { return *find(open, "was_expired") != true; });
    }
    const auto contract = table.table.substr(0, table.table.find('.'));
    for (const auto& open : *expired_) {
      const auto names = contracts::names_listed_in(text_in(open, "contracts"));
      if ((table.receives || account == text_in(open, "account") + "@" + text_in(open, "party"))
          && std::ranges::any_of(
              names, [&](const std::string& name) { return name == contract || name == "*"; }))
        table.worsen(copy_reports::cause::expired_transaction);
    }
    return {};
  }

  node::context& context_;
  const contracts::contract_set_ptr rules_;
  const node::erasure_reader tables_;
  bool knows_comparisons_ = false;
  std::map<std::string, std::vector<copy_reports::report>> comparisons_; ///< by party
  std::optional<std::vector<value_map>> expired_;
  std::map<copy_reports::copy_id, health::copy_facts> copies_;
};

} // namespace

duty report_copies(node::context& context) {
  const auto look = [&context, reporter = health::copy_reporter(context.config.node)](
                        const node::context&,
                        std::size_t limit) mutable -> result<std::vector<owed>> {
    TALLYMESH_TRY(const auto copies, copy_observer(context).observe());
    auto [operations, vouches] = reporter.step(copies, node::now());
    context.links->set_vouching(context.self(), vouches, std::chrono::steady_clock::now());
    if (operations.size() > limit) operations.resize(limit);
    return std::move(operations);
  };
  return {.name = "report the state of copies", .look = look, .rests = true, .is_polled = true};
}

} // namespace tallymesh::maintenance
