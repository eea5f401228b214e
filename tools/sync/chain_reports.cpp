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

result<void> chain_reporter::read_last_report(chain_view& chain) {
  TALLYMESH_TRY(const auto stored, find_fields(chain.node, syncs_table,
                                               {chain.self.home, chain.self.name, name_}));
  state_ = writer_state::removed;
  if (!stored) return {};
  state_ = enum_named<writer_state>(text_at(*stored, "state"));
  contracts_ = text_at(*stored, "contracts");
  tables_ = text_at(*stored, "tables");
  time_ms_ = number_at(*stored, "time_ms");
  return {};
}

result<void> chain_reporter::report(const settings& file, chain_view& chain,
                                    writer_state state) {
  if (!state_) TALLYMESH_CHECK(read_last_report(chain));
  const auto written = written_contracts(file), tables = tables_text(received_tables(file));
  // No partner depends on the state of one that does not write.
  if (written.empty() && state != writer_state::removed)
    state = tables.empty() ? writer_state::removed : writer_state::running;
  if (state == writer_state::removed && state_ == state) return {};
  const bool is_old = !written.empty() && wall_clock_ms() >= time_ms_ + report_interval_ms;
  if (state == state_ && written == contracts_ && tables == tables_ && !is_old) return {};
  const step call{entry_action::call, "distribution.report_sync",
                  value_map{{"contracts", written},
                            {"name", name_},
                            {"state", name_of(state)},
                            {"tables", tables}}};
  TALLYMESH_TRY(const auto responses,
                submit_lines(chain.node, operation_text(client::new_operation_id(), {&call}), 1,
                             {{"wait", "finalized"}, {"timeout_ms", 2000}}));
  const auto receipt = receipt_in(responses.front());
  if (receipt.result != sending::receipt::outcome::done
      && receipt.result != sending::receipt::outcome::no_change)
    return {};
  state_ = state;
  contracts_ = written;
  tables_ = tables;
  time_ms_ = wall_clock_ms();
  return {};
}

std::string report_removal(const settings& file, client::connection node,
                           const std::string& instance, remains left) {
  std::ignore = node.remove_sync(file.name);
  chain_view chain(std::move(node));
  const auto end = [&]() -> result<std::string> {
    TALLYMESH_CHECK(chain.refresh());
    TALLYMESH_TRY(const auto copy, copy_registration::find(file, chain, instance));
    if (copy)
      std::ignore = chain_reporter(copy->name()).report(file, chain, writer_state::removed);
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
    if (is_ours && account != chain.self.account) {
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
