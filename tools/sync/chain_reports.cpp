#include "tools/sync/chain_reports.hpp"

#include "contracts/builtin/distribution.hpp"
#include "messages/base/clock.hpp"
#include "tools/common/operations.hpp"
#include "tools/sync/operation_text.hpp"

namespace tallymesh::tally::sync {

namespace {

using contracts::distribution::syncs_table, contracts::distribution::tables_text;

constexpr std::int64_t report_interval_ms = 600'000;

/// Those that it has adopted or joined, and sends to.
std::string written_contracts(const settings& file) {
  constexpr std::size_t max_contracts = 60;
  std::set<std::string> names;
  for (const auto& table : file.tables)
    if (auto name = table.chain.substr(0, table.chain.find('.'));
        table.sends() && names.size() < max_contracts
        && std::ranges::count(file.adopted, name) + std::ranges::count(file.joined, name) > 0)
      names.insert(std::move(name));
  return join(names, std::identity(), " ");
}

/// Those that it only sends, and those of earlier reports that have left the file.
std::set<std::string> kept_tables(const settings& file, const std::string& earlier_tables,
                                  const std::string& earlier_kept) {
  const auto received = received_tables(file);
  auto kept = words_in(earlier_tables);
  for (const auto& name : words_in(tables_text(received))) // also a contract for its tables
    kept.erase(name);
  kept.merge(words_in(earlier_kept));
  for (const auto& name : received)
    kept.erase(name);
  for (const auto& table : file.tables)
    if (table.sends() && !table.receives()) kept.insert(table.chain);
  return kept;
}

/// Any account can claim to write. Its tier and its roles are not known here.
bool could_write(const contracts::table& declared, const std::string& node,
                 const std::string& account) {
  using kind = contracts::grantee::kind;
  return std::ranges::any_of(declared.storers, [&](const contracts::grantee& writer) {
    return writer.type == kind::party ? writer.name == node
                                      : writer.type != kind::account || writer.name == account;
  });
}

} // namespace

std::set<std::string> received_tables(const settings& file) {
  std::set<std::string> tables;
  if (file.files) tables.insert(file.files->tables.begin(), file.files->tables.end());
  for (const auto& table : file.tables)
    if (table.receives()) tables.insert(table.chain);
  return tables;
}

result<void> chain_reporter::read_last_report(const settings& file, chain_view& chain) {
  const auto read = [&](const std::string& name) {
    return find_fields(chain.node, syncs_table,
                       {chain.self.home, chain.self.name, name_ = name});
  };
  const auto second_name = file.name.substr(0, 55) + "-" + derived_name(instance_).substr(6, 8);
  TALLYMESH_TRY(auto stored, read(second_name));
  if (!stored) {
    TALLYMESH_TRY(stored, read(file.name));
  }
  // One that only sends can take the place of another such one, since `kept` only grows then.
  if (stored && text_at(*stored, "instance") != instance_
      && !(text_at(*stored, "tables").empty() && received_tables(file).empty())) {
    name_ = second_name;
    stored.reset();
  }
  state_ = writer_state::removed;
  if (!stored) return {};
  const auto& row = *stored;
  state_ = enum_named<writer_state>(text_at(row, "state"));
  contracts_ = text_at(row, "contracts");
  tables_ = text_at(row, "tables");
  kept_ = text_at(row, "kept");
  is_signed_off_ = member(row, "signed_off_by") != nullptr;
  time_ms_ = number_at(row, "time_ms");
  erased_through_ = checked_through_ =
      static_cast<std::uint64_t>(number_at(row, "erased_through"));
  return {};
}

result<bool> chain_reporter::has_new_erasures(chain_view& chain, std::uint64_t through) {
  if (tables_.empty() || through <= checked_through_) return false;
  bool is_found = false;
  chain.node.read_after(through);
  TALLYMESH_CHECK(chain.node.each_row(
      "erasure.erasures", {{"height.gt", checked_through_}}, [&](const client::row& order) {
        if (std::cmp_greater(number_at(order.fields, "height"), through)) return false;
        is_found = contracts::distribution::reads_table(tables_, order.text("table"));
        return !is_found;
      }));
  if (!is_found) checked_through_ = through;
  return is_found;
}

result<void> chain_reporter::report(const settings& file, chain_view& chain,
                                    std::optional<writer_state> new_state,
                                    std::uint64_t erased_through) {
  if (!state_) TALLYMESH_CHECK(read_last_report(file, chain));
  const auto written = written_contracts(file),
             tables = has_dropped_rows_ ? "" : tables_text(received_tables(file)),
             kept = tables_text(kept_tables(file, tables_, kept_));
  const bool is_listed = state_ != writer_state::removed,
             has_rows = !tables.empty() || !kept.empty();
  if (!new_state && !has_rows) return {};
  auto state = new_state.value_or(is_listed ? *state_ : writer_state::running);
  // No partner depends on the state of one that does not write.
  if (written.empty() && state != writer_state::removed)
    state = has_rows ? writer_state::running : writer_state::removed;
  if (state == writer_state::removed && !is_listed) return {};
  const bool has_changed = state != state_ || written != contracts_ || tables != tables_
                           || kept != kept_ || is_signed_off_;
  const bool is_old =
      new_state && !written.empty() && wall_clock_ms() >= time_ms_ + report_interval_ms;
  TALLYMESH_TRY(const bool is_due,
                has_changed || is_old ? true : has_new_erasures(chain, erased_through));
  if (!is_due) return {};
  erased_through = std::max(erased_through, erased_through_);
  const step call{entry_action::call, "distribution.report_sync",
                  value_map{{"contracts", written},
                            {"erased_through", static_cast<std::int64_t>(erased_through)},
                            {"instance", instance_},
                            {"kept", kept},
                            {"name", name_},
                            {"state", name_of(state)},
                            {"tables", tables}}};
  TALLYMESH_TRY(const auto responses,
                submit_lines(chain.node, operation_text(client::new_operation_id(), {&call}), 1,
                             {{"wait", "finalized"}, {"timeout_ms", 2000}}));
  const auto receipt = receipt_in(responses.front());
  if (receipt.result == sending::receipt::outcome::unknown) return {};
  if (receipt.reason == "refused_by_contract")
    return make_error(
        errc::bad_config,
        "the account " + chain.self.account
            + " has 8 synchronisations on the chain already; use another one, or run "
              "`tally erase --sign-off ACCOUNT/NAME` for one that is gone");
  if (receipt.result == sending::receipt::outcome::refused && !tables.empty())
    return make_error(errc::bad_config,
                      "certificates of erasures could not name this synchronisation, because "
                      "the chain refuses its report: "
                          + receipt.detail);
  if (receipt.result != sending::receipt::outcome::done
      && receipt.result != sending::receipt::outcome::no_change)
    return {};
  state_ = state;
  kept_ = kept;
  is_signed_off_ = false;
  contracts_ = written;
  tables_ = tables;
  time_ms_ = wall_clock_ms();
  erased_through_ = checked_through_ = erased_through;
  return {};
}

result<void> chain_reporter::announce(const settings& file, chain_view& chain) {
  const auto done = report(file, chain, std::nullopt);
  return !done && done.error().code == errc::bad_config ? done : result<void>();
}

result<void> chain_reporter::report_removal(const settings& file, chain_view& chain,
                                            bool keeps_rows) {
  has_dropped_rows_ = !keeps_rows;
  return report(file, chain, writer_state::removed);
}

void report_removal(const settings& file, client::connection node, std::string instance,
                    bool keeps_rows) {
  std::ignore = node.remove_sync(file.name);
  if (chain_view chain(std::move(node)); chain.refresh())
    std::ignore = chain_reporter(std::move(instance)).report_removal(file, chain, keeps_rows);
}

result<std::map<std::string, std::string>> idle_writers(const plan& planned,
                                                        chain_view& chain) {
  constexpr std::size_t max_rows = 10'000;
  std::map<std::string, std::string> found;
  std::size_t rows = 0;
  if (planned.receivers.empty()) return found;
  TALLYMESH_CHECK(chain.node.each_row(syncs_table, {}, [&](const client::row& writer) {
    const auto node = writer.text("party"), account = writer.text("account") + "@" + node;
    const auto contracts = words_in(writer.text("contracts"));
    const bool is_ours = std::ranges::any_of(planned.tables, [&](const table_binding& binding) {
      return binding.receives && contracts.contains(binding.contract->name)
             && could_write(*binding.declared, node, account);
    });
    const auto age_ms =
        std::max<std::int64_t>(wall_clock_ms() - number_at(writer.fields, "time_ms"), 0);
    const auto state = enum_named<writer_state>(writer.text("state"));
    const auto age = duration_text(std::chrono::milliseconds(age_ms));
    if (is_ours && account != chain.self.account && state != writer_state::removed
        && writer.text("signed_off_by").empty()) {
      if (state == writer_state::stopped)
        found[account] = "has stopped; its last report is " + age + " old";
      else if (age_ms > 2 * report_interval_ms)
        found[account] = "has not reported for " + age;
      else if (state == writer_state::paused)
        found[account] = "has paused: changes wait for a person there";
    }
    return ++rows < max_rows;
  }));
  return found;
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
