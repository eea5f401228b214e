// Measures the processor time for executing an operation, without storage: storing a row, and
// actions in Lua. Usage: bench_contracts [ROWS]
#include "actors/machines/contract_executor/machine.hpp"
#include "contracts/rows/memory_source.hpp"
#include "messages/encoding/encoding.hpp"

#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <ctime>
#include <fstream>
#include <sstream>
#include <utility>

using namespace tallymesh;

namespace {

/// Processor time, which does not depend on other processes.
struct cpu_clock {
  using duration = std::chrono::nanoseconds;
  using time_point = std::chrono::time_point<cpu_clock, duration>;
  static time_point now() {
    timespec at{};
    clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &at);
    return time_point(std::chrono::seconds(at.tv_sec) + std::chrono::nanoseconds(at.tv_nsec));
  }
};

constexpr std::uint32_t rows_a_block = 5'000;
constexpr std::size_t calls_a_block = 1'000;
constexpr block_height blocks_ahead = 8; // executed but not yet stored

contract_executor::machine make_machine(const char* library) {
  std::ifstream file(library);
  std::ostringstream source;
  source << file.rdbuf();
  auto divisions = contracts::parse(source.str(), "divisions.lua");
  if (!divisions) {
    std::fprintf(stderr, "%s\n", divisions.error().context.c_str());
    std::exit(1);
  }
  contract_executor::genesis_facts facts;
  facts.mesh.parties = {{"hq", contracts::tier::level1}};
  facts.mesh.put_account(0, "importer", {.granted = contracts::scope_set::all()});
  facts.contracts = {{std::move(*divisions), source.str(), nullptr}};
  return *contract_executor::machine::make(std::move(facts));
}

operation village(std::uint32_t number, std::int64_t version) {
  const auto code = std::to_string(110'101'000'000 + number);
  value_map row;
  put(row, "code", code);
  put(row, "name", "多福巷社区居委会" + std::to_string(version));
  put(row, "streetCode", code.substr(0, 9));
  put(row, "areaCode", code.substr(0, 6));
  put(row, "cityCode", code.substr(0, 4));
  put(row, "provinceCode", code.substr(0, 2));
  operation operation{
      .contract = "divisions", .action = "store", .author = "importer", .valid_until_ms = 1};
  for (int i = 0; i < 4; ++i)
    operation.id.raw[static_cast<std::size_t>(i)] = static_cast<std::uint8_t>(number >> 8 * i);
  operation.id.raw[4] = static_cast<std::uint8_t>(version);
  put(operation.arguments, "table", "villages");
  put(operation.arguments, "row", std::move(row));
  return operation;
}

/// Stores `count` rows in blocks and applies them to `stored`.
void measure(const char* label, const contract_executor::machine& rules, std::uint32_t count,
             std::int64_t version, contracts::memory_source& stored) {
  using clock = cpu_clock;
  clock::duration executing{}, encoding{};
  std::size_t changes = 0, entries = 0;
  contracts::overlay newer;
  contracts::engine runs;
  const contract_executor::tables tables{
      newer, stored, [](const account_id&, const operation_id&) { return false; }, runs,
      rules.base()};
  for (std::uint32_t first = 0; first < count; first += rows_a_block) {
    sealed_batch batch;
    for (std::uint32_t i = first; i < std::min(count, first + rows_a_block); ++i)
      batch.content.operations.push_back(village(i, version));
    const std::vector in_order{std::make_shared<const sealed_batch>(std::move(batch))};
    sealed_block block;
    block.content.height = first / rows_a_block + 1;
    const auto start = clock::now();
    const auto outcome = rules.execute(block, {in_order.begin(), in_order.end()}, {}, tables);
    const auto executed = clock::now();
    const auto size = encode(outcome.result).size();
    executing += executed - start;
    encoding += clock::now() - executed;
    changes += size > 0 ? outcome.result.changes.size() : 0;
    entries += outcome.indexes.size();
    stored.apply(block.content.height, outcome.result.changes, outcome.indexes);
    if (block.content.height > blocks_ahead) newer.stored(block.content.height - blocks_ahead);
  }
  const auto each_us = [&](clock::duration elapsed) {
    return std::chrono::duration<double, std::micro>(elapsed).count() / count;
  };
  std::printf("%-14s %zu changes, %zu index entries: execute %.2f us, encode %.2f us a row\n",
              label, changes, entries, each_us(executing), each_us(encoding));
}

// --- actions

constexpr char trade_source[] = R"lua(return { contract = "trade", version = 1,
  tables = {
    goods = { key = {"id"}, fields = { id = text{max=8}, price = decimal{scale=2} }, store = {"hq"} },
    orders = { key = {"id"}, fields = { id = text{max=16}, goods = text{max=8},
               state = one_of{"new", "accepted"}, amount = optional(decimal{scale=2}) },
               index = { {"state"} }, store = {"hq"}, settles = true },
  },
  actions = {
    nothing = { may = {"anyone"}, params = { id = text{max=16} }, run = function(ctx, p) end },
    read_two_store_one = { may = {"anyone"}, params = { id = text{max=16} },
      run = function(ctx, p)
        local o = ctx.get("orders", p.id)
        ctx.require(o and o.state == "new", "not_new")
        local g = ctx.get("goods", o.goods)
        ctx.store("orders", { id = p.id, state = "accepted", amount = g.price })
      end },
    accept = { may = {"anyone"}, params = { id = text{max=16} },
      run = function(ctx, p)
        local o = ctx.get("orders", p.id)
        ctx.require(o and o.state == "new", "not_new")
        local g = ctx.get("goods", o.goods)
        ctx.store("orders", { id = p.id, state = "accepted", amount = g.price })
        ctx.settle{ from = "coop", to = "hq", amount = g.price, reference = p.id }
      end },
  } })lua";

/// A mesh of two nodes with orders that wait to be accepted.
class market {
public:
  explicit market(std::uint32_t orders) : rules_(make()) {
    settle("define_currency", {{"currency", "CNY"},
                               {"decimals", std::int64_t{2}},
                               {"limit", decimal{1'000'000'000'000'000, 4}}});
    settle("open_period", {{"period", "2026-11"}});
    std::vector<operation> operations{call(
        "trade", "store",
        {{"row", value_map{{"id", "salt"}, {"price", decimal{1250, 2}}}}, {"table", "goods"}})};
    for (std::uint32_t i = 0; i < orders; ++i)
      operations.push_back(call(
          "trade", "store",
          {{"row", value_map{{"goods", "salt"}, {"id", std::to_string(i)}, {"state", "new"}}},
           {"table", "orders"}}));
    run(std::move(operations));
  }

  /// Average processor time of an action in microseconds, with the block size of a loaded mesh.
  double each_us(const char* action, std::uint32_t first, std::uint32_t count) {
    double took = 0;
    std::vector<operation> operations;
    for (std::uint32_t i = first; i < first + count; ++i) {
      operations.push_back(call("trade", action, {{"id", std::to_string(i)}}));
      if (operations.size() == calls_a_block || i + 1 == first + count)
        took += run(std::exchange(operations, {}));
    }
    return took / count;
  }

private:
  static contract_executor::machine make() {
    auto trade = contracts::parse(trade_source, "trade.lua");
    contract_executor::genesis_facts facts;
    facts.mesh.parties = {{"hq", contracts::tier::level1}, {"coop", contracts::tier::level2}};
    facts.mesh.put_account(0, "clerk", {.granted = contracts::scope_set::all()});
    facts.contracts = {{std::move(*trade), trade_source, nullptr}};
    return *contract_executor::machine::make(std::move(facts));
  }
  /// Runs an action of the settlement contract in a separate block.
  void settle(const char* action, const value_map& arguments) {
    newer_.begin_block(++height_);
    contracts::transaction work(*rules_.base(), newer_, stored_,
                                {.author = {"clerk", "hq", contracts::tier::level1},
                                 .height = height_,
                                 .time_ms = 1'000'000});
    const auto done =
        rules_.base()->find_entry("settlement")->native->perform(work, action, arguments);
    if (!done) {
      std::fprintf(stderr, "settlement was refused: %s\n", done.error().detail.c_str());
      std::exit(1);
    }
    const auto written = newer_.end_block();
    stored_.apply(height_, written.changes, written.indexes);
    newer_.stored(height_);
  }
  operation call(const char* contract, const char* action, value_map arguments) {
    operation operation{.contract = contract, .action = action, .author = "clerk"};
    operation.arguments = std::move(arguments);
    operation.valid_until_ms = 1'000'000;
    ++next_id_;
    for (int i = 0; i < 4; ++i)
      operation.id.raw[static_cast<std::size_t>(i)] =
          static_cast<std::uint8_t>(next_id_ >> 8 * i);
    return operation;
  }
  double run(std::vector<operation> operations) {
    sealed_batch batch;
    batch.content.operations = std::move(operations);
    const std::vector in_order{std::make_shared<const sealed_batch>(std::move(batch))};
    sealed_block block;
    block.content.height = ++height_;
    block.content.time_ms = 1'000'000;
    const contract_executor::tables tables{
        newer_, stored_, [](const account_id&, const operation_id&) { return false; }, runs_,
        rules_.base()};
    const auto start = cpu_clock::now();
    const auto executed = rules_.execute(block, {in_order.begin(), in_order.end()}, {}, tables);
    const auto took = cpu_clock::now() - start;
    stored_.apply(height_, executed.result.changes, executed.indexes);
    newer_.stored(height_);
    for (const auto& each : executed.result.receipts)
      if (!each.ok()) {
        std::fprintf(stderr, "an operation was refused: %s %s\n",
                     std::string(to_string(each.result)).c_str(), each.detail.c_str());
        std::exit(1);
      }
    return std::chrono::duration<double, std::micro>(took).count();
  }

  contract_executor::machine rules_;
  contracts::memory_source stored_;
  contracts::overlay newer_;
  contracts::engine runs_;
  block_height height_ = 0;
  std::uint32_t next_id_ = 0;
};

void measure_actions(std::uint32_t count) {
  market mesh(2 * count);
  mesh.each_us("nothing", 0, count); // warm-up
  std::printf("an empty action:                       %.2f us\n",
              mesh.each_us("nothing", 0, count));
  std::printf("an action, two reads, one store:       %.2f us\n",
              mesh.each_us("read_two_store_one", 0, count));
  std::printf("an action, two reads, store, settle:   %.2f us\n",
              mesh.each_us("accept", count, count));
}

} // namespace

int main(int argc, char** argv) {
  const auto count =
      argc > 1 ? static_cast<std::uint32_t>(std::strtoul(argv[1], nullptr, 10)) : 100'000;
  if (count == 0) {
    std::fprintf(stderr, "usage: bench_contracts [ROWS]\n");
    return 64;
  }
  const auto rules = make_machine(TALLYMESH_CONTRACT_LIBRARY "/divisions.lua");
  contracts::memory_source stored;
  measure("new rows:", rules, count, 1, stored);
  measure("changed rows:", rules, count, 2, stored);
  measure_actions(std::min(count, 20'000u));
  return 0;
}
