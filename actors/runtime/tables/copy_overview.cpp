#include "actors/runtime/tables/copy_overview.hpp"

#include "actors/machines/health/copy_reporter.hpp"
#include "actors/runtime/tables/erasure_reader.hpp"
#include "contracts/execution/builtin_rows.hpp"
#include "contracts/execution/erased_rows.hpp"

namespace tallymesh::node {

namespace {

namespace copy_reports = contracts::copy_reports;
using contracts::text_in;
using copy_reports::cause;

/// How many tables are listed for one party. A party can register many copies with many tables,
/// and must neither make the response too large for everybody, nor crowd out the tables of
/// others.
constexpr std::size_t max_listed_tables = 4000;

cause cause_of(const api::copy_condition& condition) {
  return copy_reports::cause_named(condition.cause).value();
}

std::optional<std::int64_t> if_positive(std::int64_t number) {
  return number > 0 ? std::optional(number) : std::nullopt;
}

/// The worst cause of the parts, with its earliest time and the sum of its counts.
template <class Part>
api::copy_condition worst_of(const std::vector<Part>& parts) {
  const auto& worst = *std::ranges::min_element(parts, copy_reports::is_worse, cause_of);
  api::copy_condition sum = worst;
  for (const auto& part : parts) {
    sum.sends |= part.sends;
    sum.receives |= part.receives;
    sum.compared_ms = std::min(sum.compared_ms, part.compared_ms); // "never" is the least
    if (&part == &worst || part.cause != worst.cause) continue;
    if (sum.since_ms && part.since_ms) sum.since_ms = std::min(sum.since_ms, part.since_ms);
    // A sum that lacks a part would look exact.
    sum.count =
        sum.count && part.count ? std::optional(*sum.count + *part.count) : std::nullopt;
  }
  return sum;
}

class copy_lister {
public:
  explicit copy_lister(const copy_query& query)
      : query_(query), mesh_(query.rules->mesh()), viewer_(query.viewer.actor()) {}

  result<api::copy_list> list() {
    const erasure_reader tables(query_.ledger, query_.rules);
    TALLYMESH_TRY(const auto report_rows, tables.rows(copy_reports::table_name, {}));
    std::map<copy_reports::copy_id, copy_reports::report> of_syncs;
    for (const auto& row : report_rows) {
      auto report = copy_reports::report::from_row(row);
      if (report.id.source == copy_reports::source::sync)
        of_syncs[report.id] = std::move(report);
      else
        add_comparison(std::move(report));
    }
    TALLYMESH_TRY(const auto registered, tables.rows(contracts::erasure::copies_table, {}));
    for (const auto& row : registered) {
      if (text_in(row, "state") != "active") continue;
      const copy_reports::copy_id id{.party = text_in(row, "party"),
                                     .name = text_in(row, "name")};
      const auto reported = of_syncs.find(id);
      auto report = reported == of_syncs.end() ? unreported(id, text_in(row, "contracts"))
                                               : std::move(reported->second);
      report.account = text_in(row, "account");
      add(std::move(report), text_in(row, "kind"));
    }
    return finish();
  }

private:
  enum class access { nothing, state, counts };

  /// Makes up a report for a registered copy that has none. We do not know its tables, so we
  /// assume all tables of the contracts for which it is registered.
  copy_reports::report unreported(const copy_reports::copy_id& id,
                                  const std::string& contract_names) const {
    copy_reports::report assumed{.id = id};
    for (const auto& name : contracts::names_listed_in(contract_names))
      if (const auto* entry = query_.rules->find_entry(name))
        for (const auto& table : entry->declared.tables)
          assumed.tables.push_back({.table = table.full_name, .why = cause::not_started});
    return assumed;
  }

  access access_to(const copy_reports::report& copy,
                   const copy_reports::table_report& reported) const {
    const auto& viewer = query_.viewer;
    const auto* table = query_.rules->find_table(reported.table);
    if (table == nullptr || table->is_dropped
        || !viewer.scopes.allows(contracts::permission::read, table->contract_name()))
      return access::nothing;
    const bool is_of_own_party = copy.id.party == viewer.party;
    if (query_.reads_all(*table)
        || (is_of_own_party && (viewer.is_admin || copy.account == viewer.name)))
      return access::counts;
    if (!contracts::covered_in_part(table->readers, viewer_)
        && !contracts::covers_author(table->readers, viewer_))
      return access::nothing;
    if (is_of_own_party) return access::state;
    const auto account = copy.account + "@" + copy.id.party;
    const auto writer = contracts::actor_named(mesh_, account);
    const bool may_write_all =
        reported.sends && writer && contracts::covered(table->storers, *writer);
    return may_write_all ? access::state : access::nothing;
  }

  void add_comparison(copy_reports::report report) {
    if (report.id.source == copy_reports::source::ad_hoc)
      report.id.name = report.tables.front().table;
    add(std::move(report), "comparison");
  }

  void add(copy_reports::report copy, const std::string& kind) {
    const auto home = mesh_.index_of(copy.id.party); // the ledger can be ahead of the rules
    if (!home || mesh_.parties[*home].has_left()) return;
    const auto host = mesh_.host_of(*home);
    // A report that `unreported` has made up has no height.
    const bool is_stored = copy.height > 0;
    // The chain has only the last report, which stays when its node dies. So it counts only
    // while the party's present host has made it, and vouches for it over a link.
    if (query_.is_stale || !query_.links.vouches_for_copies(host, now_)
        || (is_stored && copy.node != mesh_.parties[host].name))
      health::mark_all(copy, cause::node_silent, 0);

    std::map<std::string, std::vector<api::copied_table>> by_contract;
    for (const auto& table : copy.tables) {
      const auto granted = access_to(copy, table);
      if (granted == access::nothing) continue;
      const api::copy_condition condition{
          .state = to_string(state_of(table.why)),
          .cause = std::string(to_string(table.why)),
          // An ad hoc comparison can be a mere trial, so it raises no alarm.
          .needs_person =
              needs_person(table.why) && copy.id.source != copy_reports::source::ad_hoc,
          .sends = table.sends,
          .receives = table.receives,
          .since_ms = if_positive(table.since_ms),
          .count = granted == access::counts ? if_positive(table.count) : std::nullopt,
          .compared_ms = if_positive(table.compared_ms)};
      by_contract[table.table.substr(0, table.table.find('.'))].push_back(
          {condition, table.table});
    }
    if (by_contract.empty()) return;
    std::vector<api::copied_contract> contracts;
    for (auto& [name, tables] : by_contract) {
      contracts.push_back({worst_of(tables), name});
      // The tables of a made-up report are only a guess, so they are not listed.
      if (is_stored) contracts.back().tables = std::move(tables);
    }
    const auto condition = worst_of(contracts);
    list_.copies.push_back({condition, copy.id.party, mesh_.parties[host].name, copy.id.name,
                            copy.account + "@" + copy.id.party, kind, std::move(contracts)});
  }

  api::copy_list finish() {
    std::ranges::sort(list_.copies, [](const auto& left, const auto& right) {
      if (left.cause != right.cause)
        return copy_reports::is_worse(cause_of(left), cause_of(right));
      return std::tie(left.since_ms, left.party, left.kind, left.name)
             < std::tie(right.since_ms, right.party, right.kind, right.name);
    });
    std::map<std::string, std::size_t> listed_tables; // by party
    for (auto& copy : list_.copies) {
      ++list_.total;
      if (cause_of(copy) == cause::none) ++list_.in_sync;
      if (cause_of(copy) == cause::none && !copy.compared_ms) ++list_.not_compared;
      for (auto& contract : copy.contracts) {
        auto& listed = listed_tables[copy.party];
        listed += contract.tables.size();
        if (listed > max_listed_tables) contract.tables.clear();
      }
    }
    return std::move(list_);
  }

  const copy_query& query_;
  const contracts::mesh_facts& mesh_;
  const contracts::actor viewer_;
  const std::chrono::steady_clock::time_point now_ = std::chrono::steady_clock::now();
  api::copy_list list_;
};

} // namespace

result<api::copy_list> list_copies(const copy_query& query) {
  return copy_lister(query).list();
}

} // namespace tallymesh::node
