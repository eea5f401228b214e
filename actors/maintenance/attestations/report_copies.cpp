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
      : context_(context), rules_(context.in_force.current()),
        tables_(*context.ledger, rules_) {}

  result<std::vector<health::copy_facts>> observe() {
    const auto& mesh = rules_->mesh();
    const auto last_comparisons = context_.comparisons.get();
    if (last_comparisons)
      for (auto& comparison : last_comparisons())
        comparisons_[comparison.id.party].push_back(std::move(comparison));
    knows_comparisons_ = last_comparisons != nullptr;
    TALLYMESH_CHECK(read_expired_transactions());
    for (node_index party = 0; party < mesh.parties.size(); ++party)
      if (mesh.host_of(party) == context_.self() && !mesh.parties[party].has_left())
        TALLYMESH_CHECK(observe_party(mesh.parties[party].name));
    std::vector<health::copy_facts> all;
    for (auto& [id, facts] : copies_) {
      // A comparison about which this node cannot tell anything keeps its report on the chain.
      if (id.source != copy_reports::source::sync && !facts.observed) continue;
      facts.id = id;
      // The contract refuses a report that names a table which has gone meanwhile.
      for (auto* report : {&facts.stored, &facts.observed})
        if (*report)
          std::erase_if((*report)->tables, [&](const copy_reports::table_report& table) {
            return rules_->find_table(table.table) == nullptr;
          });
      all.push_back(std::move(facts));
    }
    return all;
  }

private:
  /// Pairs the party's reports on the chain with what this node observes now. For each copy,
  /// `observed` ends up as a report, as a report without tables if the copy is gone, or as
  /// nothing if this node cannot tell.
  result<void> observe_party(const std::string& party) {
    std::map<std::string, std::string> ad_hoc_names; // by table
    TALLYMESH_TRY(const auto stored, tables_.rows(copy_reports::table_name, {party}));
    for (const auto& row : stored) {
      auto report = copy_reports::report::from_row(row);
      if (report.id.source == copy_reports::source::ad_hoc)
        ad_hoc_names[report.tables.front().table] = report.id.name;
      auto& facts = copies_[report.id];
      // A report without tables says that its copy is gone. The loops below replace it if they
      // find the copy. A comparison does not count as gone while the gateway has not read its
      // file, or while it has a problem that a former host has found.
      if (report.id.source == copy_reports::source::sync
          || (knows_comparisons_ && !is_inherited_problem(report, context_.config.node)))
        facts.observed = {.id = report.id, .account = report.account};
      facts.stored = std::move(report);
    }
    for (auto& comparison : comparisons_[party]) {
      const auto& table = comparison.tables.front().table;
      if (comparison.id.source == copy_reports::source::ad_hoc)
        comparison.id.name =
            ad_hoc_names.try_emplace(table, secret_name(party, table)).first->second;
      copies_[comparison.id].observed = comparison;
    }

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
    // The processes that are left have no active copy in the register.
    for (const auto& [name, ended] : processes)
      context_.observed_syncs.remove({.party = party, .name = name});
    return {};
  }

  /// The name for the report on an ad hoc comparison of a table. Administrators can read the
  /// keys of reports, so the name must not reveal the table. The prefix makes it a valid name,
  /// which begins with a letter.
  std::string secret_name(const std::string& party, const std::string& table) const {
    const auto subject = "ad hoc " + party + " " + table;
    return "file-"
           + hash(digest_kind::record, {as_bytes(subject), context_.link_key.seed()})
                 .short_hex();
  }

  /// A party that has moved here has left its comparisons at its former host. What these have
  /// found stays until they are repeated, or would have been forgotten there.
  static bool is_inherited_problem(const copy_reports::report& stored,
                                   const std::string& node) {
    constexpr std::int64_t lifetime_ms = 40LL * 24 * 3'600'000;
    const auto& table = stored.tables.front();
    return stored.node != node && table.why != copy_reports::cause::none
           && node::now().wall_ms - table.since_ms < lifetime_ms;
  }

  /// Builds the report on a synchronisation from what its process has said last, and from what
  /// only the node can see: silence, lag and expired transactions. None if its tables are not
  /// known.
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
      // The stored report only supplies the tables. Its causes are old, and are set anew below.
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
      // A table is unverified until it is loaded. Then "loading" is the more helpful cause.
      if (sync.process == phase::loading && table.why == cause::unverified)
        table.why = cause::none;
      if (sync.process == phase::loading) table.worsen(cause::loading);
      TALLYMESH_CHECK(add_lag(sync, table));
      if (has_expired_transaction(sync.account + "@" + id.party, table))
        table.worsen(cause::expired_transaction);
    }
    return std::optional(std::move(report));
  }

  /// Marks a table as behind if the process has not applied an old enough block, and the table
  /// has changed since the last block that it has applied. Missing blocks alone are no lag,
  /// because most can be about other tables.
  result<void> add_lag(const node::observed_sync& sync, copy_reports::table_report& table) {
    if (!table.receives || !sync.applied_height
        || *sync.applied_height >= context_.registry.height())
      return {};
    // The lag begins with the first block that the process has not applied. If its time cannot
    // be read, it counts as old.
    const auto missing_ms = context_.ledger->blocks.time_of(*sync.applied_height + 1);
    if (missing_ms && sync.reported_wall_ms - *missing_ms <= sync.max_lag_ms) return {};
    result<block_height> changed = block_height{0};
    TALLYMESH_CHECK(context_.ledger->with_view([&](const storage::ledger_view& view) {
      changed = view.last_change_of(table.table, context_.registry.height() + 1);
    }));
    if (!changed) return changed.error();
    if (*changed > *sync.applied_height)
      table.worsen(copy_reports::cause::receiving, missing_ms ? *missing_ms : 0);
    return {};
  }

  /// R2.7: finds the transactions in parts that have expired. Their senders have not finished
  /// them, so their receivers show only a part of each.
  result<void> read_expired_transactions() {
    TALLYMESH_TRY(const auto all, tables_.rows(contracts::open_transactions::table_name, {}));
    for (const auto& open : all)
      if (*find(open, "was_expired") == true)
        for (const auto& contract : contracts::names_listed_in(text_in(open, "contracts")))
          expired_senders_[contract].insert(text_in(open, "account") + "@"
                                            + text_in(open, "party"));
    return {};
  }

  bool has_expired_transaction(const std::string& account,
                               const copy_reports::table_report& table) const {
    const auto is_concerned = [&](const std::string& contract) {
      const auto senders = expired_senders_.find(contract);
      return senders != expired_senders_.end()
             && (table.receives || senders->second.contains(account));
    };
    // "*" stands for a transaction with too many contracts to list them.
    return is_concerned(table.table.substr(0, table.table.find('.'))) || is_concerned("*");
  }

  node::context& context_;
  const contracts::contract_set_ptr rules_;
  const node::erasure_reader tables_;
  bool knows_comparisons_ = false;
  std::map<std::string, std::vector<copy_reports::report>> comparisons_; ///< by party
  std::map<std::string, std::set<std::string>> expired_senders_; ///< by contract, or "*"
  std::map<copy_reports::copy_id, health::copy_facts> copies_;
};

} // namespace

task report_copies(node::context& context) {
  const auto run = [&context, reporter = health::copy_reporter(context.config.node)](
                       const node::context&,
                       std::size_t limit) mutable -> result<std::vector<pending_operation>> {
    TALLYMESH_TRY(const auto copies, copy_observer(context).observe());
    auto [operations, vouches] = reporter.step(copies, node::now());
    // A node that has halted keeps its links, and its copies seem to have all its blocks. So a
    // node does not vouch while its own ledger is stale.
    context.links->set_vouching(context.self(), vouches && !context.stale_for(),
                                std::chrono::steady_clock::now());
    if (operations.size() > limit) operations.resize(limit);
    return std::move(operations);
  };
  return {.name = "report the state of copies", .run = run, .rests = true, .is_polled = true};
}

} // namespace tallymesh::maintenance
