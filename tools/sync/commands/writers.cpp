#include "tools/sync/commands/writers.hpp"

#include "messages/base/clock.hpp"
#include "tools/sync/operation_text.hpp"

namespace tallymesh::tally::sync {

namespace {

constexpr char writers_table[] = "distribution.writers";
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
    return writer.type == kind::node ? writer.name == node
                                     : writer.type != kind::account || writer.name == account;
  });
}

} // namespace

result<void> writer_reporter::report(const settings& file, chain_view& chain,
                                     writer_state state) {
  const auto contracts = written_contracts(file);
  if (contracts.empty()) return {};
  if (!state_) {
    const auto stored = chain.node.row_details(
        writers_table, {chain.self.home, chain.self.name, file.name}, {});
    if (!stored && !is_absent_or_forbidden(stored.error())) return stored.error();
    state_ = stored ? enum_named<writer_state>(text_at(stored->row.json, "state"))
                    : writer_state::removed;
    time_ms_ = stored && text_at(stored->row.json, "contracts") == contracts
                   ? number_at(stored->row.json, "time_ms")
                   : 0;
  }
  if (state == state_
      && (state == writer_state::removed || wall_clock_ms() < time_ms_ + report_interval_ms))
    return {};
  const step call{
      entry_action::call, "distribution.report_writer",
      value_map{{"contracts", contracts}, {"name", file.name}, {"state", name_of(state)}}};
  TALLYMESH_TRY(const auto responses,
                submit_lines(chain.node, operation_text(client::new_operation_id(), {&call}), 1,
                             {{"wait", "finalized"}, {"timeout_ms", 2000}}));
  if (receipt_in(responses.front()).result == sending::receipt::outcome::unknown) return {};
  state_ = state;
  time_ms_ = wall_clock_ms();
  return {};
}

result<std::map<std::string, std::string>> idle_writers(const plan& planned,
                                                        chain_view& chain) {
  constexpr std::size_t max_rows = 10'000;
  std::map<std::string, std::string> found;
  std::size_t rows = 0;
  if (planned.receivers.empty()) return found;
  TALLYMESH_CHECK(chain.node.each_row(writers_table, {}, [&](const client::row& writer) {
    const auto node = writer.text("node"), account = writer.text("account") + "@" + node;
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

} // namespace tallymesh::tally::sync
