#include "tools/lab/faults/real/ledgers.hpp"

#include "tools/common/mesh.hpp"

#include <thread>

namespace tallymesh::faults {

namespace {

result<void> each_block(client::connection& over, std::uint64_t from, const auto& visit) {
  for (;;) {
    const auto page = over.blocks({{"limit", 100}, {"from", from}});
    if (!page) return page.error();
    for (const auto& each : page->blocks)
      visit(each);
    const auto next = page->next.value_or(0);
    if (next <= from) return {};
    from = next;
  }
}

/// Adds the operations that changed this row to their blocks.
result<void> read_changes(client::connection& over, const std::string& key, ledger_copy& into) {
  const auto page = over.history("faults.entries", {key});
  if (!page) return page.error();
  for (const auto& each : page->changes) {
    const auto height = each.height;
    if (height == 0 || height > into.blocks.size())
      return make_error(errc::malformed, "row " + key + " was changed at height "
                                             + std::to_string(height)
                                             + ", which the node does not show");
    into.blocks[height - 1].operations.push_back(each.operation);
  }
  return {};
}

result<void> read_rows(client::connection& over, ledger_copy& into) {
  result<void> outcome;
  TALLYMESH_CHECK(over.each_row("faults.entries", {}, [&](const client::row& row) {
    outcome = row.key.empty() ? make_error(errc::malformed, "a row without a key")
                              : read_changes(over, row.key[0], into);
    return outcome.has_value();
  }));
  return outcome;
}

result<ledger_copy> read_one(const node_gateway& gateway) {
  client::connection over(gateway.at);
  ledger_copy copy;
  copy.node = gateway.node;
  TALLYMESH_CHECK(each_block(over, 1, [&](const auto& block) {
    copy.blocks.push_back({block.height, block.digest + " " + block.execution, {}});
  }));
  TALLYMESH_CHECK(read_rows(over, copy));
  return copy;
}

} // namespace

result<std::vector<ledger_copy>> read_ledgers(const std::vector<node_gateway>& gateways) {
  std::vector<result<ledger_copy>> read(gateways.size(),
                                        make_error(errc::unavailable, "not asked"));
  std::vector<std::thread> workers;
  for (std::size_t i = 0; i < gateways.size(); ++i)
    workers.emplace_back([&, i] { read[i] = read_one(gateways[i]); });
  for (auto& each : workers)
    each.join();
  std::vector<ledger_copy> copies;
  for (auto& each : read) {
    if (!each) return each.error();
    copies.push_back(std::move(*each));
  }
  return copies;
}

result<std::uint64_t> count_operations(const client::http_target& at,
                                       std::uint64_t from_height) {
  client::connection over(at);
  std::uint64_t count = 0;
  TALLYMESH_CHECK(
      each_block(over, from_height, [&](const auto& block) { count += block.operations; }));
  return count;
}

} // namespace tallymesh::faults
