#include "tools/lab/faults/real/ledgers.hpp"

#include "tools/common/mesh.hpp"

#include <algorithm>
#include <thread>

namespace tallymesh::faults {

namespace {

result<void> each_block(client::connection& connection, std::uint64_t from, const auto& visit) {
  for (;;) {
    const auto page = connection.blocks({{"limit", 100}, {"from", from}});
    if (!page) return page.error();
    for (const auto& each : page->blocks)
      visit(each);
    const auto next = page->next.value_or(0);
    if (next <= from) return {};
    from = next;
  }
}

/// Adds the operations that changed this row to their blocks.
result<void> read_changes(client::connection& connection, const std::string& key,
                          ledger_copy& into) {
  const auto page = connection.history("faults.entries", {key});
  if (!page) return page.error();
  for (const auto& each : page->changes) {
    const auto height = each.height;
    if (height == 0 || height > into.blocks.size())
      return make_error(errc::malformed, "row " + key + " was changed at height "
                                             + std::to_string(height)
                                             + ", which the node does not show");
    // The copy has all blocks from height 1 on.
    into.blocks[height - 1].operations.push_back(each.operation);
  }
  return {};
}

result<void> read_rows(client::connection& connection, ledger_copy& into) {
  result<void> outcome;
  TALLYMESH_CHECK(connection.each_row("faults.entries", {}, [&](const client::row& row) {
    outcome = row.key.empty() ? make_error(errc::malformed, "a row without a key")
                              : read_changes(connection, row.key[0], into);
    return outcome.has_value();
  }));
  return outcome;
}

/// A call changes many rows, so it is added only once to each block.
result<void> add_call(const operation_name& id, std::uint64_t height, ledger_copy& into) {
  if (height == 0 || height > into.blocks.size())
    return make_error(errc::malformed, "operation " + id + " ran at height "
                                           + std::to_string(height)
                                           + ", which the node does not show");
  auto& operations = into.blocks[height - 1].operations;
  if (std::ranges::count(operations, id) == 0) operations.push_back(id);
  return {};
}

result<void> read_receipts(const node_gateway::author& author, ledger_copy& into) {
  client::connection connection(author.at);
  for (const auto& id : author.calls) {
    const auto status = connection.operation_status(id);
    if (!status && status.error().code == errc::not_found) continue; // for judge() to report
    if (!status) return status.error();
    if (const auto* receipt = std::get_if<api::receipt>(&*status); receipt && receipt->ok)
      TALLYMESH_CHECK(add_call(id, receipt->height, into));
  }
  return {};
}

result<void> read_table_changes(client::connection& connection, const std::string& table,
                                ledger_copy& into) {
  for (std::optional<std::string> before;;) {
    TALLYMESH_TRY(const auto page,
                  connection.changes(table, {{"limit", 100}, {"before", before}}));
    for (const auto& each : page.changes)
      // Retirements and migrations are made by the chain, and not by a call.
      if (each.action != "retire" && !each.migration)
        TALLYMESH_CHECK(add_call(each.operation, each.height, into));
    if (!page.next) return {};
    before = *page.next;
  }
}

result<void> read_calls(client::connection& connection, const std::set<std::string>& contracts,
                        ledger_copy& into) {
  if (contracts.empty()) return {};
  TALLYMESH_TRY(const auto tables, connection.tables());
  for (const auto& each : tables)
    if (each.readable && contracts.contains(each.table.substr(0, each.table.find('.'))))
      TALLYMESH_CHECK(read_table_changes(connection, each.table, into));
  return {};
}

result<ledger_copy> read_one(const node_gateway& gateway,
                             const std::set<std::string>& called_contracts) {
  client::connection connection(gateway.at);
  ledger_copy copy;
  copy.node = gateway.node;
  TALLYMESH_CHECK(each_block(connection, 1, [&](const auto& block) {
    copy.blocks.push_back({block.height, block.digest + " " + block.execution, {}});
  }));
  TALLYMESH_CHECK(read_rows(connection, copy));
  TALLYMESH_CHECK(read_calls(connection, called_contracts, copy));
  for (const auto& each : gateway.authors)
    TALLYMESH_CHECK(read_receipts(each, copy));
  return copy;
}

} // namespace

result<std::vector<ledger_copy>> read_ledgers(const std::vector<node_gateway>& gateways,
                                              const std::set<std::string>& called_contracts) {
  std::vector<result<ledger_copy>> read(gateways.size(),
                                        make_error(errc::unavailable, "not asked"));
  std::vector<std::thread> workers;
  for (std::size_t i = 0; i < gateways.size(); ++i)
    workers.emplace_back([&, i] { read[i] = read_one(gateways[i], called_contracts); });
  for (auto& each : workers)
    each.join();
  std::vector<ledger_copy> copies;
  for (auto& each : read) {
    if (!each) return each.error();
    copies.push_back(std::move(*each));
  }
  return copies;
}

result<settlement_copy> read_settlement(const node_gateway& gateway) {
  constexpr std::uint8_t money_scale = 4;
  client::connection connection(gateway.at);
  settlement_copy copy{.node = gateway.node};
  bool is_valid = true;
  TALLYMESH_CHECK(connection.each_row("settlement.accounts", {}, [&](const client::row& row) {
    const auto amount = decimal::from_text(row.text("balance"), money_scale);
    is_valid = amount && row.key.size() == 2;
    if (is_valid) copy.balances.push_back({row.key[0], row.key[1], *amount});
    return is_valid;
  }));
  if (!is_valid)
    return make_error(errc::malformed, "a row of settlement.accounts has no balance");
  TALLYMESH_CHECK(connection.each_row("settlement.entries", {}, [&](const client::row& row) {
    if (row.text("kind") == "transfer") ++copy.transfers;
    return true;
  }));
  return copy;
}

result<std::uint64_t> count_operations(const client::http_target& at,
                                       std::uint64_t from_height) {
  client::connection connection(at);
  std::uint64_t count = 0;
  TALLYMESH_CHECK(each_block(connection, from_height,
                             [&](const auto& block) { count += block.operations; }));
  return count;
}

} // namespace tallymesh::faults
