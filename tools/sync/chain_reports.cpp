#include "tools/sync/chain_reports.hpp"

#include "contracts/builtin/copy_reports.hpp"
#include "tools/common/operations.hpp"

namespace tallymesh::tally::sync {

namespace {

/// Any account can report that it sends a table, so we check that against the contract. We do
/// not know the tier and the roles of another account, so a right that depends on more than its
/// name or its party counts as given.
bool could_write(const contracts::table& declared, const std::string& node,
                 const std::string& account) {
  using kind = contracts::grantee::kind;
  return std::ranges::any_of(declared.storers, [&](const contracts::grantee& writer) {
    return writer.type == kind::party ? writer.name == node
                                      : writer.type != kind::account || writer.name == account;
  });
}

/// Why the changes of a writer do not arrive. Empty if they are on their way.
std::string problem_of_writer(const api::copy_condition& writer, std::int64_t now_ms) {
  const auto age = duration_text(std::chrono::milliseconds(
      std::max<std::int64_t>(now_ms - writer.since_ms.value_or(now_ms), 0)));
  using enum contracts::copy_reports::cause;
  switch (contracts::copy_reports::cause_named(writer.cause).value_or(none)) {
  case conflict:
  case refused:
  case paused_deletes:
  case failing:
  case schema_change:
    return "has paused: changes wait for a person there";
  case stopped:
    return "has stopped";
  case silent:
    return "has not reported for " + age;
  case sending:
    return "has changes that have waited for " + age;
  case node_silent:
    return "is at a node that does not report";
  default:
    return writer.needs_person ? "needs a person: " + writer.cause : "";
  }
}

} // namespace

std::set<std::string> received_tables(const settings& file) {
  std::set<std::string> tables;
  if (file.files) tables.insert(file.files->tables.begin(), file.files->tables.end());
  for (const auto& table : file.tables)
    if (table.receives()) tables.insert(table.chain);
  return tables;
}

api::sync_report::copy_progress progress_of_export(const settings& file,
                                                   const copy_registration& copy,
                                                   std::uint64_t height, bool is_once) {
  // Files get their changes only every `flush_seconds`, so that much lag is normal.
  const auto max_lag_seconds =
      file.max_lag_seconds + (file.files ? file.files->flush_seconds : 0);
  api::sync_report::copy_progress progress{.name = copy.name(),
                                           .height = height,
                                           .max_lag_ms = max_lag_seconds * 1000,
                                           .is_once = is_once};
  for (const auto& table : received_tables(file))
    progress.tables.push_back({.table = table, .receives = true});
  return progress;
}

std::string report_removal(const settings& file, client::connection node,
                           const std::string& instance, remains left) {
  std::ignore = node.remove_sync(file.name);
  chain_view chain(std::move(node));
  const auto end = [&]() -> result<std::string> {
    TALLYMESH_CHECK(chain.refresh());
    return end_copy(file, chain, instance, left);
  };
  const auto note = end();
  return note ? *note
              : "erasures wait for this copy until an administrator runs `tally copy end`, "
                "because the chain was not told: "
                    + note.error().context;
}

result<std::map<std::string, std::string>> idle_writers(const plan& planned,
                                                        chain_view& chain) {
  std::map<std::string, std::string> problems;
  if (planned.receivers.empty()) return problems;
  TALLYMESH_TRY(const auto all, chain.node.copies());
  for (const auto& copy : all.copies) {
    if (copy.account == chain.self.account) continue;
    for (const auto& contract : copy.contracts)
      for (const auto& table : contract.tables) {
        const auto is_ours = [&](const table_binding& binding) {
          return binding.receives && binding.settings.chain == table.table
                 && could_write(*binding.declared, copy.party, copy.account);
        };
        if (!table.sends || std::ranges::none_of(planned.tables, is_ours)) continue;
        if (auto problem = problem_of_writer(table, all.now_ms); !problem.empty())
          problems.emplace(copy.account, std::move(problem));
      }
  }
  return problems;
}

result<std::vector<expired_transaction>> expired_transactions(const plan& planned,
                                                              chain_view& chain) {
  constexpr std::size_t max_found = 100;
  std::vector<expired_transaction> found;
  TALLYMESH_CHECK(
      chain.node.each_row("distribution.open_transactions", {}, [&](const client::row& open) {
        const auto account = open.text("account") + "@" + open.text("party");
        const auto contracts = words_in(open.text("contracts"));
        const auto* was_expired = member(open.fields, "was_expired");
        // The chain stores "*" in place of a list of contracts that is too long.
        const auto is_concerned = [&](const table_binding& binding) {
          return (binding.receives || account == chain.self.account)
                 && (contracts.contains(binding.contract->name) || contracts.contains("*"));
        };
        if (was_expired != nullptr && *was_expired == true
            && std::ranges::any_of(planned.tables, is_concerned))
          found.push_back({account, open.text("id")});
        return found.size() < max_found;
      }));
  return found;
}

} // namespace tallymesh::tally::sync
