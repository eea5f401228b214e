// What the mempool stores of a lane (S32), and what it accepts from accounts (S34).
#include "tests/unit/actors/mempool_fixture.hpp"

namespace mempool_quotas_tests {

using namespace mempool_test;

namespace {

constexpr std::uint64_t mebibyte = 1 << 20;
constexpr std::uint64_t budget = 86'400'000; ///< a byte in each millisecond

/// Four nodes with the accounts `clerk` and `colleague` at the first one.
std::shared_ptr<contracts::mesh_facts> facts() {
  auto mesh = std::make_shared<contracts::mesh_facts>();
  mesh->parties.resize(4);
  for (auto& each : mesh->parties)
    each.bytes_per_day = budget;
  contracts::account admin;
  admin.is_admin = true;
  mesh->put_account(0, "clerk", admin);
  mesh->put_account(0, "colleague", {});
  return mesh;
}

node_usage usage_of(node_index node, std::uint64_t budget_used,
                    std::uint64_t reserve_used = 0) {
  node_usage usage;
  usage.node = node;
  usage.time_ms = 1000;
  usage.budget_used_bytes = budget_used;
  usage.reserve_used_bytes = reserve_used;
  return usage;
}

node_usage with_backlog(node_index node, std::uint32_t operations) {
  auto usage = usage_of(node, 0);
  usage.accounts = {{.name = "clerk", .deferred = operations}};
  usage.backlog = {{{node, 1, {}}, {}, operations, 1000}};
  return usage;
}

std::vector<effect> learn(subject& node, node_usage usage,
                          std::shared_ptr<contracts::mesh_facts> mesh = facts()) {
  return node.handle(cut_finalized{empty_cut(4), {std::move(usage)}, std::move(mesh)});
}

std::vector<operation> many(std::uint32_t first, std::uint32_t count,
                            const char* author = "clerk") {
  std::vector<operation> operations;
  for (auto i = first; i < first + count; ++i)
    operations.emplace_back(operation_of(i)).author = author;
  return operations;
}

/// Waits for the batch, if there is one.
admission verdict_on(subject& node, operation operation) {
  auto effects = node.submit({std::move(operation)});
  std::ranges::move(node.wait(10), std::back_inserter(effects));
  return node.verdicts(effects).at(0);
}

operation vote(std::uint32_t number) {
  auto operation = operation_of(number);
  operation.contract = "mesh";
  operation.action = "set_budget";
  return operation;
}

std::size_t batched(const subject& node, const std::string& author) {
  std::size_t count = 0;
  for (const auto& [tip, batch] : node.disk)
    count += std::ranges::count(batch->content.operations, author, &operation::author);
  return count;
}

} // namespace

BOOST_AUTO_TEST_SUITE(mempool_quotas)

BOOST_AUTO_TEST_CASE(s32_1_a_batch_beyond_the_window_waits_until_earlier_ones_are_executed) {
  subject node(4);
  const auto first = seal(keys_of(1), {1, 1, 1, {}, many(0, 8000)});
  const auto second = seal(keys_of(1), {1, 1, 2, first->id, many(8000, 200)});
  node.hear_batch(first);
  node.hear_batch(second);
  node.hear(1, have_message{{second->tip()}});
  BOOST_TEST(sent<fetch_batches>(node.wait(5000)).empty(), "it has the batch in memory");
  BOOST_TEST(node.has(first));
  BOOST_TEST(!node.has(second));

  auto cut = empty_cut(4);
  cut[1] = first->tip();
  node.handle(cut_finalized{cut});
  BOOST_TEST(node.has(second));
}

BOOST_AUTO_TEST_CASE(s32_1_a_wider_window_admits_more_of_each_lane) {
  subject node(4);
  const auto batch = seal(keys_of(1), {1, 1, 1, {}, many(0, 9000)});
  node.hear_batch(batch);
  for (const std::uint32_t first : {0, 5000}) {
    node.submit(many(first, 5000));
    node.wait(100);
  }
  const auto before = batched(node, "clerk");
  BOOST_TEST(!node.has(batch));

  node.handle(pace_changed{.window_percent = 300});
  BOOST_TEST(node.has(batch));
  BOOST_TEST(batched(node, "clerk") > before);
}

BOOST_AUTO_TEST_CASE(s32_3_witnesses_widen_the_window_at_most_fourfold) {
  subject node(4, 0, [](settings& config) { config.window_weight = 10; });
  const auto first = seal(keys_of(1), {1, 1, 1, {}, many(0, 40)});
  const auto second = seal(keys_of(1), {1, 1, 2, first->id, many(40, 1)});
  node.hear_batch(first);
  node.hear_batch(second);
  for (const node_index peer : {1, 2, 3})
    node.hear(peer, have_message{{second->tip()}});
  BOOST_TEST(node.has(first));
  BOOST_TEST(!node.has(second));
}

BOOST_AUTO_TEST_CASE(s32_1_signatures_count_for_the_window) {
  subject node(4);
  auto operations = many(0, 2000);
  for (auto& each : operations)
    each.author_signature = signature();
  const auto batch = seal(keys_of(1), {1, 1, 1, {}, operations});
  node.hear_batch(batch);
  BOOST_TEST(!node.has(batch));
}

BOOST_AUTO_TEST_CASE(s32_1_each_row_of_a_set_counts_for_the_window) {
  subject node(4);
  auto sets = many(0, 9);
  for (auto& each : sets) {
    each.action = "delete";
    each.arguments = value_map{
        {"atomic", true}, {"independent", true}, {"keys", value_list(1000)}, {"table", "t"}};
  }
  const auto batch = seal(keys_of(1), {1, 1, 1, {}, sets});
  node.hear_batch(batch);
  BOOST_TEST(!node.has(batch));
  node.submit(sets);
  node.wait(100);
  BOOST_TEST(batched(node, "clerk") == 8u);
}

BOOST_AUTO_TEST_CASE(s32_1_an_owner_stays_within_the_window) {
  subject node(4);
  auto operations = many(0, 5000);
  for (auto& each : operations)
    each.author_signature = signature();
  node.submit(operations);
  node.wait(100);
  BOOST_TEST(batched(node, "clerk") > 0u);
  BOOST_TEST(weight_of(1, 1) * batched(node, "clerk") <= settings().window_weight);
}

BOOST_AUTO_TEST_CASE(s32_2_a_batch_beyond_budget_and_reserve_is_stored_after_the_refill) {
  subject node(4);
  learn(node, usage_of(1, budget, quotas::reserve_bytes));
  const auto batch = batch_of(1, 1, {}, 0, 10'000);
  node.hear_batch(batch);
  node.wait(10'000);
  BOOST_TEST(!node.has(batch));
  node.wait(10'000);
  BOOST_TEST(node.has(batch));
}

BOOST_AUTO_TEST_CASE(s32_2_a_backlog_narrows_the_window_and_finally_closes_it) {
  for (const auto& [deferred, stored] : {std::pair(10u, 2u), std::pair(70'000u, 0u)}) {
    subject node(4);
    learn(node, with_backlog(1, deferred));
    for (const auto& each : lane_of(1, 5))
      node.hear_batch(each);
    BOOST_TEST(node.disk.size() == stored);
  }
}

BOOST_AUTO_TEST_CASE(s32_3_a_batch_that_an_honest_peer_has_stored_is_stored_too) {
  subject node(4);
  learn(node, usage_of(1, 2 * budget, 2 * quotas::reserve_bytes));
  const auto batch = batch_of(1, 1, {});
  node.hear_batch(batch);
  node.hear(1, have_message{{batch->tip()}});
  BOOST_TEST(!node.has(batch));
  node.hear(2, have_message{{batch->tip()}});
  BOOST_TEST(node.has(batch));
}

BOOST_AUTO_TEST_CASE(s32_3_a_certified_batch_is_stored_whatever_its_lane_has_used) {
  subject node(4);
  learn(node, usage_of(1, 2 * budget, 2 * quotas::reserve_bytes));
  const auto batch = seal(keys_of(1), {1, 1, 1, {}, many(0, 9000)});
  node.hear_batch(batch);
  auto cut = empty_cut(4);
  cut[1] = batch->tip();
  BOOST_TEST(all<batches_ready>(node.handle(batches_wanted{{}, empty_cut(4), cut, true})).size()
             == 1u);
}

BOOST_AUTO_TEST_CASE(s34_without_a_budget_only_reserved_operations_are_accepted) {
  subject node(4);
  learn(node, usage_of(0, budget + mebibyte));
  BOOST_TEST((verdict_on(node, operation_of(1)) == admission::over_budget));
  BOOST_TEST((verdict_on(node, vote(2)) == admission::accepted));
  auto pretended = vote(3);
  pretended.author = "colleague";
  BOOST_TEST((verdict_on(node, pretended) == admission::over_budget));
  node.wait(2 * mebibyte);
  BOOST_TEST((verdict_on(node, operation_of(1)) == admission::accepted));
}

BOOST_AUTO_TEST_CASE(s34_an_account_leaves_half_of_the_budget_to_its_colleagues) {
  subject node(4);
  auto usage = usage_of(0, budget / 2 + mebibyte);
  usage.accounts = {{.name = "clerk", .used_bytes = budget / 2 + mebibyte}};
  learn(node, usage);
  BOOST_TEST((verdict_on(node, operation_of(1)) == admission::over_share));
  BOOST_TEST((verdict_on(node, many(2, 1, "colleague")[0]) == admission::accepted));
}

BOOST_AUTO_TEST_CASE(an_account_beyond_its_limit_must_wait) {
  subject node(4);
  const auto mesh = facts();
  contracts::account limited;
  limited.limits.gas_per_second = 1000;
  mesh->put_account(0, "clerk", limited);
  auto usage = usage_of(0, 0);
  usage.accounts = {{"clerk", 5000, 0}};
  learn(node, usage, mesh);
  node.wait(3000);
  BOOST_TEST((verdict_on(node, operation_of(1)) == admission::over_limit));
  node.wait(1000);
  BOOST_TEST((verdict_on(node, operation_of(1)) == admission::accepted));
}

BOOST_AUTO_TEST_CASE(an_account_with_a_backlog_does_not_fill_the_lane) {
  subject node(4);
  learn(node, with_backlog(0, 1000));
  node.submit(many(0, 1000));
  node.submit(many(2000, 5, "colleague"));
  node.wait(100);
  BOOST_TEST(batched(node, "clerk") == 24u);
  BOOST_TEST(batched(node, "colleague") == 5u);
  node.submit(many(1000, 48));
  BOOST_TEST((verdict_on(node, operation_of(5000)) == admission::deferred));

  learn(node, usage_of(0, 0));
  node.wait(100);
  BOOST_TEST(node.here->take_snapshot().queued_operations == 0u);
}

BOOST_AUTO_TEST_CASE(an_account_with_a_backlog_does_not_fill_a_forwarded_batch) {
  subject observer(4, 9);
  const auto mesh = facts();
  mesh->parties.resize(10, mesh->parties.front());
  auto usage = with_backlog(9, 1000);
  usage.backlog[0].tip.lane = 0;
  learn(observer, usage, mesh);
  const auto forwarded = sent<carry_request>(observer.submit(many(0, 1000))).at(0).second;
  BOOST_TEST(forwarded.operations.size() == 24u);
}

BOOST_AUTO_TEST_CASE(what_a_voter_carries_cannot_close_its_lane) {
  for (const char* action : {"store", "ready"}) {
    subject node(4);
    auto usage = with_backlog(1, 20);
    usage.backlog[0].tip.lane = 0;
    usage.accounts[0].deferred_bytes = usage.backlog[0].size_bytes = 9 * mebibyte;
    learn(node, usage);
    auto carried = operation_of(1);
    carried.contract = "mesh";
    carried.action = action;
    carried.author = "node";
    node.hear(1, forwarded_batch_of(1, {carried}));
    BOOST_TEST((verdict_on(node, operation_of(2)) == admission::accepted));
    BOOST_TEST(batched(node, "node") == 0u);
    BOOST_TEST(node.here->take_snapshot().queued_operations == 0u);
  }
}

BOOST_AUTO_TEST_CASE(one_account_does_not_use_up_what_voters_carry_for_its_node) {
  quota_tracker limits(0);
  auto usage = with_backlog(0, 20);
  usage.backlog[0].tip.lane = 1;
  usage.accounts[0].deferred_bytes = 3 * mebibyte;
  limits.update(facts(), {usage}, true);
  BOOST_TEST(limits.max_in_lane({{"clerk", 0}}) == 0u);
  BOOST_TEST(limits.max_in_lane({{"colleague", 0}}) > 0u);
}

BOOST_AUTO_TEST_CASE(s6_5_a_lane_that_voters_may_throttle_is_not_named_early) {
  const auto is_early = [](const node_usage& usage) {
    subject node(4);
    learn(node, usage);
    const auto batch = batch_of(1, 1, {});
    const auto effects = node.hear_batch(batch);
    BOOST_TEST_REQUIRE(node.has(batch));
    return !all<work_changed>(effects).empty();
  };
  BOOST_TEST(is_early(usage_of(1, 0)));
  BOOST_TEST(!is_early(with_backlog(1, 1)));
  BOOST_TEST(!is_early(usage_of(1, budget, 15 * mebibyte)));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace mempool_quotas_tests
