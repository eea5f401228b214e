// Searches for the worst ratio of processor time to gas: in every built-in action, in
// activations, and in hostile Lua code. `--log_level=message` prints the ratios.
#include "contracts/builtin/copy_reports.hpp"
#include "contracts/builtin/distribution.hpp"
#include "contracts/builtin/encryption.hpp"
#include "contracts/builtin/mesh/parties.hpp"
#include "tests/unit/contracts/priced_mesh.hpp"

namespace price_tests {

namespace {

// --- judging

/// The aim is 3. The rest is for machines with other caches than that of the reference.
constexpr double max_ratio = 6;

std::string contract_with(const std::string& body, const std::string& top = "",
                          const std::string& table = "fields = { id = int64 }") {
  return top + R"( return { contract = "attack", version = 1,
    tables = { rows = { key = {"id"}, store = {"anyone"}, )"
         + table + R"( } },
    actions = { go = { may = {"anyone"}, run = function(ctx, p) )"
         + body + " end } } }";
}

/// How much slower than one gas per nanosecond this machine is now, for ordinary work.
double slowness() {
  static priced_mesh mesh({}, {contract_with(R"(for i = 1, 300 do
    ctx.store("rows", { id = i }) local x = ctx.get("rows", i).id
    for k = 1, 20 do x = x + #tostring(k) end end)")});
  return std::max(1.0, mesh.measure(0, mesh.make("attack.go", {}), 3).ns_per_gas);
}

/// Checks the ratio. A high one is measured again, since a disturbance only adds time.
measurement check_price(priced_mesh& mesh, std::size_t node, const operation& operation,
                        const std::string& label, double limit = max_ratio) {
  auto measured = mesh.measure(node, operation, 1);
  for (int i = 0; i < 6 && measured.ns_per_gas >= (i == 0 ? limit / 2 : limit); ++i) {
    const auto again = mesh.measure(node, operation, 2);
    BOOST_TEST(again.result.gas == measured.result.gas, label << ": the gas has changed");
    measured.ns_per_gas = std::min(measured.ns_per_gas, again.ns_per_gas / slowness());
  }
  BOOST_TEST(measured.ns_per_gas < limit,
             label << ": " << measured.ns_per_gas << " ns per gas, " << measured.result.gas
                   << " gas, " << to_string(measured.result.result));
  return measured;
}

void report(const std::string& label, const measurement& worst) {
  BOOST_TEST_MESSAGE("ratio " << worst.ns_per_gas << " (" << worst.result.gas << " gas, "
                              << to_string(worst.result.result)
                              << "): " << label.substr(0, 110));
}

// --- built-in actions

/// An operation that succeeds. The search begins here.
struct example {
  value_map arguments;
  std::string author = "admin";
  std::size_t node = 0;
};
using examples = std::multimap<std::string, example>;

void add(examples& all, const std::string& action, fields arguments,
         std::string author = "admin") {
  all.emplace(action, example{make_row(arguments), std::move(author)});
}

value_map verdict_on(const std::string& proposal) {
  return make_row({{"proposal", proposal},
                   {"good", true},
                   {"tests", n(0)},
                   {"rows", n(0)},
                   {"replayed", n(0)},
                   {"differing", n(0)}});
}

/// The id of the proposal, discrepancy or certificate that the operation has created.
std::string created_id(const receipt& receipt) {
  return *receipt.events.at(0).fields.back().second.as<std::string>();
}

/// Proposes, and lets all vote except the first node, whose vote will decide.
std::string nearly_accepted(priced_mesh& mesh, const std::string& action, fields arguments) {
  const auto id = created_id(mesh.apply(1, mesh.make(action, make_row(arguments))));
  const auto quorum = mesh.rules().mesh().quorum();
  for (std::size_t i = 1; i <= quorum; ++i)
    mesh.apply(i, mesh.make("mesh.verdict", verdict_on(id), "node"));
  for (std::size_t i = 1; i < quorum; ++i)
    mesh.act(i, "mesh.approve", {{"proposal", id}});
  return id;
}

void add_lifecycle(priced_mesh& mesh, examples& all) {
  const auto parties = repeated("service,", 240) + "admins";
  const auto rules = [&](const char* contract) {
    return make_row({{"contract", contract},
                     {"propose", parties},
                     {"approve", parties},
                     {"approvals", n(0)},
                     {"verdicts", n(0)}});
  };
  const auto accept = [&](const std::string& action, fields arguments) {
    mesh.act(0, "mesh.approve", {{"proposal", nearly_accepted(mesh, action, arguments)}});
  };
  const auto first = mesh.rules().find_contract("shop")->source;
  accept("mesh.propose", {{"contract", "shop"}, {"version", n(2)}, {"source", shop_source(2)}});
  accept("mesh.propose_freeze", {{"contract", "attack"}});
  accept("mesh.propose_rules", {{"contract", "shop"},
                                {"propose", parties},
                                {"approve", parties},
                                {"approvals", n(0)},
                                {"verdicts", n(0)}});
  auto indexed = shop_source(3);
  indexed.insert(indexed.find("read ="),
                 R"(index = { {"note"} }, check = function() return true end, )");
  const auto install = nearly_accepted(
      mesh, "mesh.propose", {{"contract", "shop"}, {"version", n(3)}, {"source", indexed}});
  const auto freeze = nearly_accepted(mesh, "mesh.propose_freeze", {{"contract", "shop"}});
  const auto own = created_id(mesh.apply(0, mesh.make("mesh.propose_rules", rules("other"))));
  add(all, "mesh.propose",
      {{"contract", "shop"}, {"version", n(4)}, {"source", shop_source(4)}});
  add(all, "mesh.roll_back", {{"contract", "shop"}, {"digest", raw_value(first)}});
  add(all, "mesh.propose_freeze", {{"contract", "shop"}});
  add(all, "mesh.propose_unfreeze", {{"contract", "attack"}});
  all.emplace("mesh.propose_rules", example{rules("shop")});
  all.emplace("mesh.verdict", example{verdict_on(install), "node"});
  all.emplace("mesh.void_token", example{make_row({{"digest", bytes(32, 1)}}), "node"});
  const auto sum = make_row({{"time", "2026-11-05T08:30:00.000000Z"},
                             {"account", "admin@hq"},
                             {"subject", "shop.items"},
                             {"kind", "read"},
                             {"requests", n(1)},
                             {"rows", n(1)},
                             {"decrypted", n(1)}});
  add(all, "audit.anchor",
      {{"file", "20261105T083000000Z.jsonl"},
       {"start", n(0)},
       {"size_bytes", n(1)},
       {"lines", n(1)},
       {"sha256", bytes(32)},
       {"keep_days", n(1)},
       {"activity", value_list(200, sum)}},
      "node");
  for (const auto& proposal : {install, freeze, own})
    add(all, "mesh.approve", {{"proposal", proposal}});
  add(all, "mesh.reject", {{"proposal", install}});
  add(all, "mesh.withdraw", {{"proposal", own}});
  add(all, "mesh.add_account", {{"name", "new"}});
  add(all, "mesh.change_account", {{"name", "admin"}, {"admit", node_name(1)}});
}

void add_membership(priced_mesh& mesh, examples& all) {
  const auto facts = mesh.rules().mesh();
  const auto leaving = node_name(facts.voters() - 1);
  const auto key = raw_value(key_named("new").public_part());
  for (std::size_t i = 0; i < facts.quorum(); ++i)
    mesh.act(i, "mesh.remove_node", {{"name", leaving}, {"force", true}});
  for (std::size_t i = 1; i < facts.quorum(); ++i)
    mesh.act(i, "mesh.keep_node", {{"name", leaving}});
  add(all, "mesh.add_node",
      {{"name", "new"},
       {"tier", "service"},
       {"address", "host:1"},
       {"link_key", key},
       {"observer", true}});
  add(all, "mesh.remove_node", {{"name", facts.parties.back().name}});
  add(all, "mesh.keep_node", {{"name", leaving}});
  add(all, "mesh.rekey_node", {{"name", node_name(1)}, {"link_key", key}});
  add(all, "mesh.set_display_name", {{"name", "admin"}, {"display_name", "Head office"}});
  add(all, "mesh.move_node", {{"name", node_name(0)}, {"address", "host:1"}});
  add(all, "mesh.set_budget", {{"name", "*"}, {"bytes_per_day", n(1 << 20)}});
  add(all, "mesh.give_up_history", {{"height", n(1)}});
  add(all, "mesh.upgrade_vm", {{"version", "mesh version 2"}, {"prices", bytes(32)}});
  all.emplace("mesh.ready",
              example{membership::offer(facts, node_name(0), mesh.height(), key_named("new"),
                                        key_named(node_name(0))),
                      "node"});
  all.emplace("mesh.started", example{{}, "node", facts.parties.size() - 1});
}

/// Last, because the other examples take the last party for a node.
void add_parties(priced_mesh& mesh, examples& all) {
  const auto list = [](const std::string& prefix, std::size_t count) {
    value_list entries;
    for (std::size_t i = 0; i < count; ++i)
      entries.emplace_back(make_row({{"name", prefix + std::to_string(1000 + i)},
                                     {"tier", "level3"},
                                     {"host", node_name(0)}}));
    return entries;
  };
  const auto quorum = mesh.rules().mesh().quorum();
  for (std::size_t i = 0; i < quorum; ++i)
    mesh.act(i, "mesh.set_parties", {{"parties", list("hosted-", 10)}});
  const auto decided = list("decided-", parties::max_at_once);
  for (std::size_t i = 1; i < quorum; ++i)
    mesh.act(i, "mesh.set_parties", {{"parties", decided}});
  add(all, "mesh.set_parties", {{"parties", decided}});
  add(all, "mesh.set_parties", {{"parties", list("proposed-", parties::max_at_once)}});
  add(all, "mesh.limit_party", {{"name", "hosted-1000"}, {"bytes_per_day", n(1)}});
}

void add_settlement(priced_mesh& mesh, examples& all) {
  const auto nodes = mesh.rules().mesh().parties.size() - 1;
  const auto me = node_name(0), other = node_name(1);
  mesh.act(0, "settlement.set_rule",
           {{"rule", "transfers"}, {"may", repeated("service,", 120) + "anyone"}});
  mesh.act(0, "settlement.define_currency",
           {{"currency", "EUR"}, {"decimals", n(2)}, {"limit", n(1'000'000)}});
  for (const auto* period : {"old", "now"}) {
    mesh.act(0, "settlement.open_period", {{"period", period}});
    for (std::size_t i = 0; i < nodes; ++i)
      mesh.act(i, "settlement.transfer",
               {{"to", node_name((i + 1) % nodes)}, {"amount", n(10 * (i + 1))}});
  }
  mesh.act(2, "settlement.transfer", {{"to", me}, {"amount", n(1)}, {"period", "old"}});
  mesh.act(0, "settlement.close_period", {{"period", "old"}});
  mesh.act(0, "settlement.dispute",
           {{"payer", node_name(2)}, {"number", n(3)}, {"reason", "?"}});
  add(all, "settlement.set_rule",
      {{"rule", "disputes"}, {"may", repeated(node_name(nodes) + ",", 70)}});
  add(all, "settlement.define_currency",
      {{"currency", "USD"}, {"decimals", n(2)}, {"limit", n(1)}});
  add(all, "settlement.set_limit", {{"party", other}, {"limit", n(1)}});
  add(all, "settlement.transfer", {{"to", node_name(nodes - 2)}, {"amount", n(1)}});
  add(all, "settlement.open_period", {{"period", "next"}});
  add(all, "settlement.close_period", {{"period", "now"}});
  add(all, "settlement.confirm", {{"period", "old"}, {"with", other}, {"revision", n(1)}});
  add(all, "settlement.dispute", {{"payer", me}, {"number", n(1)}, {"reason", "?"}});
  add(all, "settlement.withdraw", {{"payer", node_name(2)}, {"number", n(3)}});
  add(all, "settlement.cancel", {{"payer", node_name(2)}, {"number", n(3)}});
  add(all, "settlement.paid", {{"period", "old"}, {"from", other}, {"amount", n(1)}});
}

void store_items(priced_mesh& mesh, std::size_t count) {
  for (std::size_t id = 1; id <= count; ++id)
    mesh.act(0, "shop.store", {{"table", "items"}, {"row", make_row({{"id", n(id)}})}});
}

/// Native actions, and the contracts `distribution` and `erasure`.
void add_rows(priced_mesh& mesh, examples& all) {
  constexpr std::size_t items = 200;
  const auto me = node_name(0);
  store_items(mesh, items);
  for (std::size_t id = 1; id <= items; ++id)
    mesh.act(
        0, "shop.distribute",
        {{"table", "items"}, {"key", value_list{n(id)}}, {"to", make_row({{"party", me}})}});
  const auto erased = raw_value(mesh.act(
      0, "shop.erase", {{"table", "items"}, {"key", value_list{n(items)}}, {"reason", "?"}}));
  for (auto i = mesh.rules().mesh().parties.size() - 1; i-- > 0;)
    mesh.act(i, "erasure.attest",
             {{"id", erased}, {"node", me}, {"number", n(0)}, {"signature", bytes(64)}},
             "node");
  const value key = value_list{n(1)};
  for (const auto& note : {std::string(), repeated("\U0001F600", 60'000)})
    add(all, "shop.store",
        {{"table", "items"}, {"row", make_row({{"id", n(1)}, {"note", note}})}});
  add(all, "shop.delete", {{"table", "items"}, {"key", key}});
  add(all, "shop.rekey",
      {{"table", "items"}, {"key", key}, {"row", make_row({{"id", n(999)}})}});
  add(all, "shop.erase", {{"table", "items"}, {"key", key}, {"reason", "?"}});
  add(all, "shop.distribute",
      {{"table", "items"},
       {"key", key},
       {"to", make_row({{"tier", value_list(64, "level3")}})}});
  add(all, "distribution.confirm",
      {{"inboxes",
        value_list(distribution::max_at_once, make_row({{"party", me}, {"last", n(1)}}))}},
      "node");
  add(all, "distribution.hand_over", {{"first", n(1)}, {"last", n(999)}});
  add(all, "distribution.move_position", {{"stream", "log"}, {"to", "1"}});
  copy_reports::report report{.id = {.party = me, .name = "erp"}, .account = "admin"};
  for (const auto& [name, entry] : mesh.rules().contracts())
    for (const auto& table : entry.declared.tables)
      report.tables.push_back({.table = table.full_name, .compared_ms = 1});
  std::ranges::sort(report.tables, {}, &copy_reports::table_report::table);
  all.emplace("distribution.report_copy", example{report.to_arguments(0), "node"});
  add(all, "distribution.end_transaction", {{"id", bytes(16)}});
  add(all, "distribution.expire_transaction",
      {{"party", me}, {"account", "admin"}, {"slot", n(0)}, {"deadline_ms", n(1)}}, "node");
  add(all, "distribution.set_transaction_deadline", {{"seconds", n(5)}});
  add(all, "erasure.attest",
      {{"id", erased}, {"node", me}, {"number", n(0)}, {"signature", bytes(64, 1)}}, "node");
  std::string tables = "shop.items";
  for (int i = 0; i < 2000; ++i)
    tables += " shop.table" + std::to_string(i);
  const fields copy{
      {"name", "erp"}, {"account", "admin"}, {"kind", "database"}, {"contracts", "shop"}};
  const fields start{{"name", "erp"}, {"instance", "1"}, {"tables", tables}};
  mesh.act(0, "erasure.register_copy", copy);
  mesh.act(0, "erasure.start_copy", start);
  add(all, "erasure.register_copy", copy);
  add(all, "erasure.start_copy", start);
  add(all, "erasure.end_copy", {{"name", "erp"}, {"state", "ended"}});
  const auto confirmed =
      make_row({{"id", erased}, {"node", me}, {"number", n(0)}, {"result", "erased"}});
  add(all, "erasure.confirm",
      {{"name", "erp"}, {"instance", "1"}, {"erasures", value_list(200, confirmed)}});
}

value_map discrepancy_with(std::size_t node) {
  return make_row({{"subject", "shop.items"},
                   {"height", n(1)},
                   {"cause", "?"},
                   {"rows", n(1)},
                   {"to", node_name(node)},
                   {"keys", repeated("\U0001F600", 2000)}});
}

value_map attachment(const priced_mesh& mesh, const std::string& discrepancy,
                     std::size_t item) {
  return make_row(
      {{"id", discrepancy},
       {"subject", "shop.items"},
       {"row_key", key_of(*mesh.rules().find_table("shop.items"), value_list{n(item)}).value()},
       {"values", repeated("\U0001F600", 4000)}});
}

void add_reconciliation(priced_mesh& mesh, examples& all) {
  const auto open = [&](std::size_t node, std::size_t asked) {
    return created_id(
        mesh.apply(node, mesh.make("reconciliation.open", discrepancy_with(asked))));
  };
  for (int i = 0; i < 100; ++i)
    open(0, 1);
  const auto own = open(0, 1), asked = open(1, 0);
  mesh.act(1, "reconciliation.answer", {{"id", own}, {"answer", "explained"}});
  mesh.apply(1, mesh.make("reconciliation.attach", attachment(mesh, asked, 1)));
  const auto order =
      created_id(mesh.apply(0, mesh.make("reconciliation.certify",
                                         make_row({{"table", "*.*"}, {"salt", bytes(32)}}))));
  const auto attestation = make_row(
      {{"id", order}, {"records", n(1)}, {"content", bytes(32)}, {"signature", bytes(64)}});
  for (std::size_t i = 1; i + 1 < mesh.rules().mesh().parties.size(); ++i)
    mesh.apply(i, mesh.make("reconciliation.attest", attestation, "node"));
  all.emplace("reconciliation.open", example{discrepancy_with(1)});
  all.emplace("reconciliation.attach", example{attachment(mesh, own, 1)});
  all.emplace("reconciliation.attest", example{attestation, "node"});
  add(all, "reconciliation.certify", {{"table", "shop.items"}, {"salt", bytes(32)}});
  add(all, "reconciliation.take", {{"id", asked}});
  add(all, "reconciliation.answer", {{"id", asked}, {"answer", "explained"}});
  add(all, "reconciliation.link", {{"id", own}, {"operations", bytes(16)}});
  add(all, "reconciliation.withdraw", {{"id", own}});
  add(all, "reconciliation.close", {{"id", own}});
}

constexpr char diary_source[] = R"(local function daily() return {
  key = {"id", "day"}, fields = { id = int64, day = date, size = int64 }, index = { {"size"} },
  retire = { by = "day", after_days = 1 }, store = {"anyone"} } end
  return { contract = "diary", version = 1, tables = { old = daily(), new = daily() } })";

/// Checkpoints, and steps that retire all rows or skip them.
void add_history(priced_mesh& mesh, examples& all) {
  mesh.act(1, "mesh.checkpoint", {});
  const auto vote = make_row({{"height", n(mesh.height())}, {"digest", bytes(32)}});
  for (std::size_t i = 1; i < mesh.rules().mesh().quorum(); ++i)
    mesh.apply(i, mesh.make("mesh.confirm_checkpoint", vote, "node"));
  add(all, "mesh.checkpoint", {});
  all.emplace("mesh.confirm_checkpoint", example{vote, "node"});
  for (const std::string table : {"old", "new"}) {
    const auto* day = table == "old" ? "1900-01-01" : "2900-01-01";
    for (std::size_t id = 0; id < 300; ++id)
      mesh.act(0, "diary.store",
               {{"table", table},
                {"row", make_row({{"id", n(id)}, {"day", day}, {"size", n(id)}})}});
    add(all, "mesh.retire", {{"table", "diary." + table}, {"step", n(0)}}, "node");
  }
}

constexpr char vault_source[] = R"(return { contract = "vault", version = 1, tables = { rows = {
  key = {"id"}, fields = { id = int64, pin = encrypted(int64, {"level1", "level3"}) } } } })";

void add_encryption(priced_mesh& mesh, examples& all) {
  const encryption::node_key key({1});
  const auto publication = [&](std::size_t node, std::size_t keys) {
    return encryption::publication(node_name(node), encryption::keyring(keys, key),
                                   key_named(node_name(node)));
  };
  std::vector<encryption::recipient> readers;
  for (std::size_t i = 1; i < mesh.rules().mesh().parties.size(); ++i)
    if (mesh.rules().mesh().parties[i].keeps_node()) {
      mesh.apply(i, mesh.make("encryption.publish", publication(i, 64), "node"));
      readers.push_back({node_name(i), key.public_part()});
    }
  all.emplace("encryption.publish", example{publication(0, 64), "node"});
  all.emplace("encryption.share",
              example{*encryption::sharing({}, {{}, "vault.rows", "pin", {}}, readers)});
}

/// The largest values of a parameter, in several shapes.
std::vector<value> extremes(const field& param) {
  const auto max = static_cast<std::size_t>(param.max);
  if (param.kind == field_kind::bytes) return {bytes(max, 0), bytes(max, 0xFF)};
  if (param.kind == field_kind::int64) return {param.min, param.max};
  if (param.kind == field_kind::boolean) return {true, false};
  if (param.kind != field_kind::text) return {};
  std::vector<value> all;
  for (const std::string part : {"x", "a,", "level3,", "\\u{0", "\u7F51"})
    all.emplace_back(repeated(part, max / part.size()));
  return all;
}

/// The example itself, by other accounts, and with each parameter at its extremes.
std::vector<example> variants(const example& original, const action* declared) {
  std::vector<example> all{original};
  for (const auto* author : {"admin", "guest", "node"})
    if (author != original.author) all.push_back({original.arguments, author, original.node});
  if (declared == nullptr) return all;
  for (const auto& param : declared->params)
    for (auto& extreme : extremes(param))
      put(all.emplace_back(original).arguments, param.name, std::move(extreme));
  return all;
}

void search_built_in_actions(mesh_size size) {
  priced_mesh mesh(size, {contract_with(""), diary_source, vault_source});
  examples all;
  for (const auto prepare : {add_rows, add_settlement, add_reconciliation, add_history,
                             add_lifecycle, add_membership, add_encryption, add_parties})
    prepare(mesh, all);
  for (const auto& entry : builtin_entries())
    for (const auto& action : entry.declared.actions)
      BOOST_TEST((all.contains(entry.declared.name + "." + action.name)
                  || action.name == "advance"), // see of_steps
                 "add an example of " << entry.declared.name << "." << action.name);
  for (const auto& [name, original] : all) {
    const auto first = mesh.make(name, original.arguments, original.author);
    const auto result = mesh.measure(original.node, first, 0).result;
    BOOST_TEST((result.result == outcome::done),
               name << ": " << to_string(result.result) << " " << result.detail);
    const auto* declared =
        mesh.rules().find_contract(first.contract)->find_action(first.action);
    measurement worst;
    for (const auto& each : variants(original, declared)) {
      const auto measured =
          check_price(mesh, each.node, mesh.make(name, each.arguments, each.author),
                      name + " by " + each.author);
      if (measured.ns_per_gas > worst.ns_per_gas) worst = measured;
    }
    report(name, worst);
  }
}

// --- hostile files

const std::string compares_strings = R"(
  local a = ("x"):rep(32000) .. "a" local b = a:sub(1, 32000) .. "b"
  for i = 1, 9000 do local less = a < b or b < a or a < b end )";

/// Code that fills `made` with 512 strings whose hashes are equal.
std::string colliding_strings() {
  constexpr std::uint32_t parts = 9, part_bytes = 4, seed = 0x74616C6C;
  std::string code = "local made = { '' } for _, pair in ipairs({";
  auto state = seed ^ (parts * part_bytes);
  for (std::uint32_t part = 0; part < parts; ++part) {
    std::map<std::uint32_t, std::string> seen;
    for (std::uint32_t i = 0;; ++i) {
      std::string text;
      auto next = state;
      for (auto rest = i; text.size() < part_bytes; rest /= 43) { // Lua begins at the end
        text.insert(text.begin(), static_cast<char>('0' + rest % 43));
        next ^= (next << 5) + (next >> 2) + text.front();
      }
      const auto [other, is_new] = seen.emplace(next, text);
      if (is_new) continue;
      code += "{'" + other->second + "', '" + text + "'},";
      state = next;
      break;
    }
  }
  return code + R"(}) do for i = 1, #made do
    made[#made + 1] = pair[2] .. made[i] made[i] = pair[1] .. made[i] end end)";
}

std::string wide_table(const std::string& type) {
  return "fields = (function() local type, all = " + type
         + ", { id = int64 } for i = 100, 354 do all['f' .. i] = type end return all end)()";
}
const std::string wide_row =
    "local row = { id = 1 } for i = 100, 354 do row['f' .. i] = true end ";

} // namespace

BOOST_AUTO_TEST_SUITE(gas_bounds_time)

BOOST_AUTO_TEST_CASE(of_built_in_actions_in_a_small_mesh) { search_built_in_actions({}); }

// The largest mesh whose payments are netted exactly.
BOOST_AUTO_TEST_CASE(of_built_in_actions_with_14_nodes) { search_built_in_actions({14}); }

BOOST_AUTO_TEST_CASE(of_built_in_actions_in_a_large_mesh) {
  search_built_in_actions({32, 300, 4000});
}

BOOST_AUTO_TEST_CASE(of_a_proposal_whose_file_is_slow_and_invalid) {
  priced_mesh mesh;
  const auto arguments =
      make_row({{"contract", "attack"}, {"version", n(1)}, {"source", compares_strings}});
  report("proposal", check_price(mesh, 0, mesh.make("mesh.propose", arguments), "proposal"));
  const auto refused =
      check_price(mesh, 0, mesh.make("mesh.propose", arguments, "guest"), "guest");
  BOOST_TEST((refused.result.result == outcome::forbidden));
  BOOST_TEST(refused.result.gas < 10'000u);
}

BOOST_AUTO_TEST_CASE(of_large_arguments) {
  priced_mesh mesh;
  for (const value& note : {value(repeated("\u7F51", 80'000)), value(value_list(250'000)),
                            value(value_list(40'000, ""))}) {
    const auto row = make_row({{"id", n(1)}, {"note", note}});
    const auto store = mesh.make("shop.store", make_row({{"table", "items"}, {"row", row}}));
    report("large argument", check_price(mesh, 0, store, "large argument"));
  }
}

BOOST_AUTO_TEST_CASE(of_transactions_with_long_rights_and_nested_parameters) {
  priced_mesh mesh({}, {R"(local rights, members = {}, {}
    for i = 1, 255 do rights[i] = i % 2 == 0 and party_in("id") or role("r" .. i, "anyone")
                      members["m" .. i] = optional(int64) end
    rights[256] = "anyone"
    return { contract = "attack", version = 1, tables = {
      plain = { key = {"id"}, fields = { id = text{max=8} }, store = {"anyone"}, read = {"anyone"} },
      rows = { key = {"id"}, fields = { id = text{max=8} }, store = rights, read = rights } },
      actions = { go = { may = {"anyone"}, params = { l = list{ record(members), max=10000 } },
                         run = function() end } } })"});
  for (const auto* table : {"plain", "rows"}) {
    value_list steps;
    for (int i = 0; i < 1000; ++i)
      steps.push_back(make_step("attack", "store",
                                make_row({{"expect", "absent"},
                                          {"row", make_row({{"id", std::to_string(i)}})},
                                          {"table", table}})));
    const auto transaction = mesh.make(".transaction", make_row({{"steps", steps}}));
    report(table, check_price(mesh, 0, transaction, table));
    value_list valid, refused;
    for (int i = 0; i < 1000; ++i) {
      valid.emplace_back(value_list{std::to_string(i)});
      refused.emplace_back(make_row({{"detail", repeated("x", 60) + std::to_string(i)}}));
    }
    for (const auto& rows : {valid, refused}) {
      const auto set = mesh.make("attack.store", make_row({{"atomic", false},
                                                           {"fields", value_list{"id"}},
                                                           {"independent", true},
                                                           {"rows", rows},
                                                           {"table", table}}));
      const auto measured = check_price(mesh, 0, set, "set");
      // Each row has another owner, so it pays for all rights again.
      const bool is_expensive = rows == valid && table == std::string_view("rows");
      BOOST_TEST(to_string(measured.result.result) == (is_expensive ? "out_of_gas" : "done"));
      report("set", measured);
    }
    value_list sets;
    std::vector<ordered_row> order;
    for (std::uint16_t i = 0; i < 1000; ++i) {
      sets.push_back(make_step(
          "attack", "store",
          make_row({{"atomic", true},
                    {"fields", value_list{"id"}},
                    {"independent", false},
                    {"rows", value_list(1, value(value_list{"o" + std::to_string(i)}))},
                    {"table", table}})));
      order.push_back({i, true});
    }
    const auto ordered = check_price(
        mesh, 0,
        mesh.make(".transaction", make_row({{"order", encode_order(order)}, {"steps", sets}})),
        "order");
    BOOST_TEST(to_string(ordered.result.result)
               == (table == std::string_view("rows") ? "out_of_gas" : "done"));
    report("order", ordered);
  }
  const auto call = mesh.make("attack.go", make_row({{"l", value_list(10'000, value_map())}}));
  report("records", check_price(mesh, 0, call, "records"));
}

BOOST_AUTO_TEST_CASE(and_ordinary_operations_stay_cheap) {
  priced_mesh mesh({}, {contract_with(R"(ctx.get("rows", 1) ctx.get("rows", 2)
    ctx.store("rows", { id = 3, name = "a name", city = "a city" }))",
                                      "", R"(
    fields = { id = int64, name = text{max=20}, city = text{max=20} }, index = { {"name"}, {"city"} })")});
  BOOST_TEST(mesh.apply(0, mesh.make("attack.go", {})).gas < 16'000u);
}

BOOST_AUTO_TEST_CASE(of_activations) {
  const std::string check = "fields = { id = int64 }, check = function() return true end";
  const std::string many =
      "local many = {} for i = 1, 256 do many[i] = 'level' .. i % 3 + 1 end ";
  for (const auto& source : {
           contract_with(""),
           contract_with("", compares_strings, check),
           contract_with(repeated("p = p.a + 1 ", 15'000), "", check),
           contract_with("return " + repeated("p or ", 4000) + "p", "", check),
           contract_with("return t", "local t = {} for i = 1, 3000 do t[i] = { {}, {} } end",
                         check),
           contract_with("", "for i = 1, 200 do local s = ('x'):rep(60000) end", check),
           contract_with("", "for i = 1, 20000 do optional(bool) end", check),
           contract_with("",
                         many + "local hide = {} for i = 100, 354 do hide['f' .. i] = many end",
                         wide_table("bool") + ", hide = hide"),
       }) {
    priced_mesh mesh;
    const auto id = nearly_accepted(
        mesh, "mesh.propose", {{"contract", "attack"}, {"version", n(1)}, {"source", source}});
    const auto last_vote = mesh.make("mesh.approve", make_row({{"proposal", id}}));
    report(source, check_price(mesh, 0, last_vote, source.substr(0, 200)));
    mesh.apply(0, last_vote);
    BOOST_TEST(mesh.rules().find_contract("attack") != nullptr, source.substr(0, 200));
  }
}

BOOST_AUTO_TEST_CASE(of_steps) {
  const std::string fields = "fields = { id = int64, note = text{max=30} }, ";
  const auto fill = contract_with(
      R"(local last = ctx.range("rows", {}, {}, { limit = 1, descending = true })[1]
    for i = 1, 3000 do ctx.store("rows", { id = (last and last.id or 0) + i, note = "n" .. i * 7919 % 3001 }) end)",
      "", fields);
  for (const std::string change :
       {"unique = { {'note', 'id'} }", "check = function(row) return row.id > 0 end",
        "migrate = { from = 1, row = function(old) return { id = old.id, note = '' } end }"}) {
    priced_mesh mesh({}, {fill});
    for (int i = 0; i < 12; ++i)
      mesh.act(0, "attack.go", {});
    auto source = contract_with("", "", fields + change);
    source.replace(source.find("version = 1"), 11, "version = 2");
    const auto id = nearly_accepted(
        mesh, "mesh.propose", {{"contract", "attack"}, {"version", n(2)}, {"source", source}});
    mesh.act(0, "mesh.approve", {{"proposal", id}});
    const auto ask = [&](std::int64_t step) {
      return mesh.make("mesh.advance", make_row({{"proposal", id}, {"step", step}}), "node");
    };
    std::int64_t step = 0;
    for (std::size_t turn = 0; mesh.rules().find_entry("attack")->change; ++turn) {
      const auto node = turn % mesh.rules().mesh().quorum();
      const bool is_step = mesh.measure(node, ask(step), 0).result.gas > min_gas_for_long_work;
      if (is_step && step % 8 == 0) report(change, check_price(mesh, node, ask(step), change));
      BOOST_TEST_REQUIRE((mesh.apply(node, ask(step)).result == outcome::done));
      step += is_step;
    }
    BOOST_TEST(step > 1, change);
  }
}

BOOST_AUTO_TEST_CASE(of_lua_actions) {
  const auto search = [](const std::string& setup, const std::string& step,
                         const std::string& table, double limit = max_ratio) {
    priced_mesh mesh({}, {contract_with(setup + " while true do " + step + " end", "", table)});
    mesh.gas_limit = 20'000'000;
    const auto label = step.substr(0, 50) + " after " + setup;
    report(label, check_price(mesh, 0, mesh.make("attack.go", {}), label, limit));
  };
  const auto strings = [](const char* size) {
    return std::string("local a = ('x'):rep(") + size
           + ") local b = a .. 'x' local c = a .. 'y'";
  };
  const auto colliding = [](std::size_t slots) {
    return "local t, m, x = {}, " + std::to_string(slots - 1)
           + " for i = 1, m do t[i * m + (m << 30)] = 1 end local k = m << 31";
  };
  const std::pair<std::string, std::string> loops[] = {
      {"local x = 7", "x = x // 3 % 5 + 1000003"},
      {strings("900"), repeated("if b < c then end ", 20)},
      {strings("30000"), repeated("if b < c then end ", 20)},
      {strings("900000"), repeated("if b < c then end ", 20)},
      {strings("900"), "a:upper():reverse()"},
      {strings("900"), "utf8.len(a) tonumber(a)"},
      {strings("900"), "a:find('.-y')"},
      {strings("900"), "a:gsub('x', '')"},
      {"", "local s = ('x'):rep(60000)"},
      {strings("100000"), "local s = a .. b"},
      {"local x", repeated("x = 1234567890123 .. '' ", 20)},
      {"", "local t = { {}, {}, {}, {} }"},
      {"", "('%5d %s'):format(1, 'x')"},
      {strings("900000"), "('%.1s%.1s%.1s%.1s'):format(a, b, c, a)"},
      {"local d = decimal('1.25')", "d:div(3, 4, 'half_up') tostring(d)"},
      {"", "datetime(1700000000000)"},
      {"", "pcall(error)"},
      {"", "pcall(string.rep)"},
      {"local function f(n) if n == 0 then error() end ('x'):gsub('x', function() f(n - 1) "
       "end) end",
       "pcall(f, 40)"},
      {"local function f(n) if n == 0 then error() end for _ in f, n - 1 do end end",
       "pcall(f, 150)"},
      {colliding_strings() + " local head, tail = made[1]:sub(1, 19), made[1]:sub(20)",
       repeated("made[1] = head .. tail ", 20)},
      {"local t = {} for i = 1, 100 do t['k' .. i] = i end", "pairs(t)"},
      {"local t = {} for i = 1, 100 do t[i] = i * 37 % 101 end",
       "table.sort(t) table.concat(t)"},
      {"local t = {} for i = 1, 4000 do t[i] = i end",
       "pcall(ctx.get, 'rows', t, t) ctx.emit('e', { t = {} })"},
      {"local i = 0", "i = i + 1 ctx.store('rows', { id = i * 7919 % 100003 })"},
      {"for i = 1, 500 do ctx.store('rows', { id = i }) end",
       "ctx.range('rows', nil, nil, { limit = 500 })"},
      {"", "ctx.call('shop', 'store', { table = 'items', row = { id = 1 } })"},
  };
  for (const auto& [setup, step] : loops)
    search(setup, step, "fields = { id = int64 }");
  // Collisions in a table are estimated from its size, and small tables are free.
  for (const std::size_t slots : {32, 128, 1024})
    search(colliding(slots), repeated("x = t[k] ", 20), "fields = { id = int64 }",
           2 * max_ratio);
  for (const auto* step : {"ctx.store('rows', row)", "ctx.store('rows', { id = 1 })",
                           "ctx.get('rows', 1)", "ctx.range('rows')"})
    search(wide_row + "ctx.store('rows', row)", step, wide_table("bool"));
}

BOOST_AUTO_TEST_CASE(attached_values_cannot_make_an_erasure_run_out_of_gas) {
  constexpr std::size_t items = 700;
  priced_mesh mesh;
  store_items(mesh, items);
  const auto id =
      created_id(mesh.apply(1, mesh.make("reconciliation.open", discrepancy_with(0))));
  for (std::size_t item = 1; item <= items; ++item)
    mesh.apply(1, mesh.make("reconciliation.attach", attachment(mesh, id, item)));
  const auto erased = check_price(
      mesh, 0, mesh.make("shop.erase_all", make_row({{"last", n(items)}})), "erasure");
  BOOST_TEST(to_string(erased.result.result) == "done");
  BOOST_TEST(erased.result.effects.erased == 2 * items);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace price_tests
