// Running contracts: the functions of ctx, how a run ends, and that it leaves no state.
#include "tests/unit/contracts/memory_host.hpp"

#include <boost/test/unit_test.hpp>

namespace contract_program_tests {

using namespace tallymesh;
using namespace tallymesh::contracts;

namespace {

/// A contract with one action, `go`, of this body; it may use `ctx` and `p`.
std::string with_body(const std::string& body, const std::string& before = "",
                      const std::string& more = "") {
  return before + R"(
    return { contract = "orders", version = 1, tables = {
      orders = { key = {"id"}, fields = { id = text{max=8}, amount = optional(decimal{scale=2}),
                 state = optional(one_of{"new", "done"}), seal = optional(bytes{max=8}), count = optional(int64) },
                 index = { {"state"} } },
      years = { key = {"year", "month"}, fields = { year = int64, month = int64 } } },
      actions = { go = { may = {"anyone"}, params = { id = optional(text{max=200000}), n = optional(int64) },
        run = function(ctx, p) )"
         + body + " end } } " + more + " }";
}

struct ran {
  std::unique_ptr<program> code;
  std::unique_ptr<memory_host> host;
  run_outcome end;
};

std::unique_ptr<program> compiled(const std::string& source, const vm_limits& limits = {}) {
  auto compiled = program::make(source, "orders.lua", limits);
  BOOST_TEST_REQUIRE(compiled.has_value(), compiled.error().context);
  return std::move(*compiled);
}

ran run(const std::string& body, const value_map& params = {}, const std::string& before = "") {
  ran ran{.code = compiled(with_body(body, before)), .host = nullptr, .end = {}};
  ran.host = std::make_unique<memory_host>(ran.code->declared());
  ran.end = ran.code->run("go", params, *ran.host);
  return ran;
}

#define CHECK_DONE(x) BOOST_TEST((x).end.ok(), to_string((x).end.why) << ": " << (x).end.text)
#define CHECK_ENDS(x, expected, about)                                                         \
  do {                                                                                         \
    const auto& end_ = (x);                                                                    \
    BOOST_TEST((end_.why == (expected) && end_.detail == (about)),                             \
               to_string(end_.why) << " (" << end_.detail << "): " << end_.text);              \
  } while (false)

bool contains(const std::string& text, const std::string& part) {
  return text.find(part) != std::string::npos;
}

/// What `body` returns.
value returned(const std::string& body) {
  auto x = run(body);
  CHECK_DONE(x);
  return x.end.returned;
}
std::string text_returned(const std::string& body) {
  const auto x = returned(body);
  const auto* text = x.as<std::string>();
  return text == nullptr ? "(" + std::string(x.type_name()) + ")" : *text;
}

} // namespace

BOOST_AUTO_TEST_SUITE(contract_context)

BOOST_AUTO_TEST_CASE(an_action_stores_reads_changes_and_deletes_rows) {
  const auto ran = run(R"(
    ctx.store("orders", { id = "a", amount = decimal("12.50"), state = "new", seal = "\xFF\xFE" })
    local row = ctx.get("orders", "a")
    ctx.store("orders", { id = "a", amount = row.amount * 2, seal = none })
    ctx.store("years", { year = 2026, month = 3 })
    ctx.delete("years", 2026, 3)
    ctx.store("orders", { id = "b" })
    ctx.delete("orders", {"b"})
    return { missing = ctx.get("orders", "b") == nil, state = ctx.get("orders", {"a"}).state, seal = #row.seal })");
  CHECK_DONE(ran);
  BOOST_TEST(ran.host->rows["orders"].size() == 1u);
  BOOST_TEST(ran.host->rows["years"].empty());
  const auto& row = ran.host->rows["orders"].begin()->second;
  BOOST_TEST((*find(row, "amount") == value(decimal{2500, 2})));
  BOOST_TEST(find(row, "seal") == nullptr);
  value_map expected;
  put(expected, "missing", true);
  put(expected, "state", "new");
  put(expected, "seal", std::int64_t{2});
  BOOST_TEST((ran.end.returned == value(expected)));
}

BOOST_AUTO_TEST_CASE(rows_are_listed_by_index_and_by_key_in_order) {
  BOOST_TEST(text_returned(R"(
    for i = 9, 1, -1 do
      ctx.store("orders", { id = "o" .. i, state = i % 2 == 0 and "done" or "new" })
      ctx.store("years", { year = 2020 + i // 4, month = i })
    end
    local said = {}
    for _, row in ipairs(ctx.find("orders", { state = "done" })) do table.insert(said, row.id) end
    for _, row in ipairs(ctx.find("orders", { state = "new" }, { limit = 2, descending = true })) do
      table.insert(said, row.id)
    end
    for _, row in ipairs(ctx.range("years", 2021)) do table.insert(said, row.month) end
    for _, row in ipairs(ctx.range("years", {2020, 2}, 2021, { limit = 3 })) do table.insert(said, row.month) end
    return table.concat(said, " "))")
             == "o2 o4 o6 o8 o9 o7 4 5 6 7 8 9 2 3 4");
}

BOOST_AUTO_TEST_CASE(a_bound_with_names_is_an_error_and_not_the_whole_table) {
  const std::string list =
      "ctx.store('years', { year = 2025, month = 1 }) return #ctx.range('years', ";
  for (const auto* bound : {"{ year = 2026 }", "{ 2025, month = 2 }", "nil, { limit = 1 }"})
    BOOST_TEST(contains(run(list + bound + ")").end.text, "without names"), bound);
  BOOST_TEST(contains(run(list + "{ [2] = 1 })").end.text, "has holes"));
  for (const auto* bound : {"{}, {}", "{ 2025, 1 }", "{ [1] = 2025 }"})
    BOOST_TEST((returned(list + bound + ")") == value(std::int64_t{1})), bound);
}

BOOST_AUTO_TEST_CASE(a_text_has_no_byte_before_its_start) {
  for (const auto* position : {"0", "-3", "3"})
    BOOST_TEST(returned(std::string("return (('ab'):byte(") + position + "))").is_null(),
               position);
  BOOST_TEST((returned("return (('ab'):byte(-2))") == value(std::int64_t{97})));
}

BOOST_AUTO_TEST_CASE(a_list_without_a_limit_has_all_rows_or_fails) {
  const std::string fill =
      "for i = 1, p.n do ctx.store('orders', { id = 'o' .. i, state = 'new' }) end ";
  const auto rows_of = [&](std::int64_t count, const std::string& options) {
    return run(fill + "return #ctx.find('orders', { state = 'new' }" + options + ")",
               {{"n", count}});
  };
  BOOST_TEST((rows_of(1000, "").end.returned == value(std::int64_t{1000})));
  const auto many = rows_of(1001, "");
  CHECK_ENDS(many.end, outcome::contract_error, "line 8");
  BOOST_TEST(contains(many.end.text, "there are more than 1000 rows"));
  BOOST_TEST((rows_of(1001, ", { limit = 7 }").end.returned == value(std::int64_t{7})));
}

BOOST_AUTO_TEST_CASE(money_distribution_erasure_and_events_reach_the_host) {
  const auto ran = run(R"(
    ctx.store("orders", { id = "a" })
    ctx.settle{ from = ctx.author.party, to = "north", amount = decimal("1.25", 2), reference = "a" }
    ctx.distribute("orders", "a", { tier = "level3" })
    ctx.emit("accepted", { id = "a", times = { 1, 2 } })
    ctx.erase("orders", "a", "asked for by its subject"))");
  CHECK_DONE(ran);
  const std::vector<std::string> expected = {"store orders", "settle", "distribute orders",
                                             "erase orders because asked for by its subject"};
  BOOST_TEST(ran.host->effects == expected, boost::test_tools::per_element());
  BOOST_TEST((*find(ran.host->settled, "amount") == value(decimal{125, 2})));
  BOOST_TEST((*find(ran.host->settled, "from") == value("hq")));
  BOOST_TEST((*find(ran.host->recipients, "tier") == value("level3")));
  BOOST_TEST_REQUIRE(ran.host->events.size() == 1u);
  BOOST_TEST(ran.host->events[0].first == "accepted");
  BOOST_TEST((*find(ran.host->events[0].second, "times")
              == value(value_list{std::int64_t{1}, std::int64_t{2}})));
}

BOOST_AUTO_TEST_CASE(an_action_can_read_its_author_time_and_position) {
  BOOST_TEST(text_returned(R"(
    local a = ctx.author
    return a.account .. " " .. a.party .. " " .. a.tier .. " " .. a.name .. " " .. ctx.height .. " "
      .. ctx.time .. " " .. ctx.operation:sub(1, 4) .. " " .. tostring(ctx.caller))")
             == "clerk hq level1 clerk@hq 12 1700000000000 ab00 nil");
}

BOOST_AUTO_TEST_CASE(an_action_calls_another_contract_and_gets_its_answer) {
  const auto code = compiled(
      with_body("local got = ctx.call('money', 'pay', { to = 'north' }); return got.fee"));
  memory_host host(code->declared());
  host.on_call = [&](std::string_view contract, std::string_view action,
                     const value_map& params) -> result<value, refusal> {
    BOOST_TEST(contract == "money");
    BOOST_TEST(action == "pay");
    BOOST_TEST((*find(params, "to") == value("north")));
    BOOST_TEST(host.gas.used > 0u); // the gas until this call is charged before it
    return value(value_map{{"fee", std::int64_t{3}}});
  };
  BOOST_TEST((code->run("go", {}, host).returned == value(std::int64_t{3})));
}

BOOST_AUTO_TEST_CASE(require_ends_the_run_with_its_code_or_returns_the_condition) {
  BOOST_TEST(text_returned("return ctx.require('yes', 'never')") == "yes");
  CHECK_ENDS(run("ctx.require(p.id == 'a', 'not_a')").end, outcome::refused_by_contract,
             "not_a");
  const auto prose = run("ctx.require(false, 'this is no code')");
  CHECK_ENDS(prose.end, outcome::contract_error, "line 8");
}

BOOST_AUTO_TEST_CASE(a_mistake_is_reported_with_its_line_and_a_correction) {
  const auto missing = run("local o = ctx.get('orders', 'a')\n return o.state");
  CHECK_ENDS(missing.end, outcome::contract_error, "line 9");
  BOOST_TEST(contains(missing.end.text, "orders.lua:9: attempt to index a nil value"));
  BOOST_TEST(contains(run("ctx:get('orders', 'a')").end.text, "write ctx.get, not ctx:get"));
  BOOST_TEST(contains(run("ctx.put('orders', {})").end.text, "ctx has no \"put\""));
  BOOST_TEST(contains(run("error('stock is empty')").end.text, "orders.lua:8: stock is empty"));
}

BOOST_AUTO_TEST_CASE(a_misspelt_rounding_is_an_error_even_if_the_result_is_exact) {
  for (const auto* body : {"return decimal('1.00'):div(2, 2, 'halfup')",
                           "return decimal('1.00'):round(1, 'halfup')",
                           "return decimal('1.00'):round(3, 'halfup')"})
    BOOST_TEST(contains(run(body).end.text, "rounding is one of"), body);
}

BOOST_AUTO_TEST_CASE(forbidden_globals_in_an_action_are_rejected_when_the_file_is_loaded) {
  const auto complaint = [](const std::string& body) {
    const auto compiled = program::make(with_body(body), "orders.lua");
    return compiled ? std::string() : compiled.error().context;
  };
  BOOST_TEST(
      complaint("if p.n == 5 then return 1 end\nlocal at = os.time()")
      == "orders.lua:9: there is no \"os\"; write ctx.time, the block's time in milliseconds");
  BOOST_TEST(contains(complaint("local f = function() return function() print(1) end end"),
                      "orders.lua:8: there is no \"print\"; write error(text)"));
  BOOST_TEST(contains(complaint("return math.floor(3)"), "there is no \"math.floor\""));
  BOOST_TEST(contains(complaint("total = 1"), "write local before it"));
  // Local names are allowed, even if they equal forbidden globals.
  BOOST_TEST(complaint("local os = { time = 5 } return os.time") == "");
  BOOST_TEST(complaint("return p.os, math.max(1, 2), string.rep('a', 2)") == "");
}

BOOST_AUTO_TEST_CASE(only_valid_values_can_leave_the_contract) {
  for (const std::string bad :
       {"function() end", "ctx.get", "{ [1] = 1, a = 2 }", "{ [2] = 1, [1] = 2, [4] = 3 }",
        "{ [true] = 1 }", "text{max=3}"}) {
    const auto x = run("ctx.emit('x', { it = " + bad + " })");
    BOOST_TEST(to_string(x.end.why) == "contract_error", bad);
    BOOST_TEST(x.host->events.empty());
  }
  const auto endless = run("local t = {} t.t = t ctx.emit('x', t)");
  BOOST_TEST(contains(endless.end.text, "nest too deeply"));
  const auto wide = run("local t = {} for i = 1, 12 do t = { t, t, t, t, t } end return t");
  BOOST_TEST(contains(wide.end.text, "too much at once"));
}

// Values that leave the contract do not count as memory of the run, and there can be 16384 of
// them.
BOOST_AUTO_TEST_CASE(small_nested_tables_reserve_no_extra_memory) {
  const auto x = run("ctx.emit('x', { of = { {}, { a = 1 } } })");
  BOOST_TEST_REQUIRE(x.host->events.size() == 1u);
  const auto* list = find(x.host->events[0].second, "of")->as<value_list>();
  BOOST_TEST_REQUIRE((list != nullptr && list->size() == 2u));
  for (const auto& each : *list) {
    const auto* map = each.as<value_map>();
    BOOST_TEST_REQUIRE(map != nullptr);
    BOOST_TEST(map->capacity() == map->size());
  }
}

BOOST_AUTO_TEST_CASE(fractions_are_refused_wherever_they_come_from) {
  for (const std::string bad : {"1.5", "1/2", "2^3", "0x1p1", "p.n / 2", "3 // 2.0"}) {
    const auto compiled = program::make(with_body("return " + bad), "orders.lua");
    BOOST_TEST(!compiled.has_value(), bad);
    if (!compiled)
      BOOST_TEST(contains(compiled.error().context, "orders.lua:8:"), compiled.error().context);
  }
}

BOOST_AUTO_TEST_CASE(a_decimal_is_not_compared_with_a_constant_that_it_can_never_equal) {
  for (const std::string bad :
       {"return row.amount == 0", "return 100000 ~= row.amount", "return row.amount == '0.00'",
        "local rest = p.n - row.amount; ctx.require(rest >= 0, 'short'); return rest == 0",
        "local sum = 0; for _, r in ipairs({row}) do sum = sum + r.amount end; return sum ~= 0",
        "return (-row.amount * 2):round(0, 'up') == 1", "return decimal(p.id) == 0",
        "return (row and row.amount or 0) == 0",
        "local a = row.amount; if not a then return end; local b = a or 0; return b == 0"}) {
    const auto loaded =
        program::make(with_body("local row = ctx.get('orders', 'a'); " + bad), "orders.lua");
    BOOST_TEST(
        (!loaded && contains(loaded.error().context, "orders.lua:8: this value is a decimal")),
        bad);
  }
}

BOOST_AUTO_TEST_CASE(a_decimal_is_not_compared_with_a_variable_that_holds_an_integer) {
  const std::string constants = "local nothing, zero = 0, '0.00'; ";
  for (const std::string bad :
       {"return row.amount ~= nothing", "return nothing == row.amount",
        "return row.amount == zero", "local limit = 100000; return row.amount == limit",
        "return row.amount == #p.id",
        "local function is_free(r) return r.amount == nothing end; return is_free(row)"}) {
    const auto loaded = program::make(
        with_body("local row = ctx.get('orders', 'a'); " + bad, constants), "orders.lua");
    BOOST_TEST(
        (!loaded && contains(loaded.error().context, "orders.lua:8: this value is a decimal")),
        bad);
  }
}

BOOST_AUTO_TEST_CASE(a_decimal_can_be_compared_with_a_variable_that_may_hold_a_decimal) {
  const std::string constants = "local nothing = 0; ";
  const std::string read_row = "ctx.store('orders', { id = 'a', amount = '0.00', count = 0 }); "
                               "local row = ctx.get('orders', 'a'); ";
  for (
      const std::string good :
      {"return row.count == nothing", "return row.amount == decimal(nothing)",
       "return row.amount == (row.amount or nothing)",
       "local x = 0; if row.count == 0 then x = row.amount end; return row.amount == x",
       "local x = 0; for _ = 1, 2 do if row.amount == x then return true end; x = row.amount "
       "end",
       "local x = 0; while true do if row.amount == x then return true end; x = row.amount end",
       "local x = 0; local function set() x = row.amount end; set(); return row.amount == x"}) {
    const auto finished = run(read_row + good, {}, constants);
    CHECK_DONE(finished);
    BOOST_TEST((finished.end.returned == value(true)), good);
  }
}

BOOST_AUTO_TEST_CASE(comparisons_that_can_be_true_are_accepted_beside_decimals) {
  const std::string read_row = "ctx.store('orders', { id = 'a', amount = '0.00', count = 0 }); "
                               "local row = ctx.get('orders', 'a'); ";
  for (const std::string good :
       {"return decimal(row.amount) == decimal(0)", "return decimal(row.count) == decimal(0)",
        "return row.amount ~= nil and row.amount <= 0 and row.count == 0",
        "return row.amount:units() == 0", "return tostring(row.amount) == '0.00'",
        "local x = row.amount; x = row.count; return x == 0",
        "return (row.amount and 1 or 2) == 1", "return (row.amount and row.count) == 0",
        "local counts = { amount = 0 }; return counts.amount == 0",
        "local x = row.count; if x > 5 then x = row.amount else return x == 0 end",
        "local x = row.count; if x > 5 then x = row.amount; return x end; return x == 0",
        "do local a, b = 1, row.amount end; local a, b = select(1, 1, 2); return b == 2"}) {
    BOOST_TEST((returned(read_row + good) == value(true)), good);
  }
}

BOOST_AUTO_TEST_CASE(a_decimal_with_a_fraction_converts_to_nil) {
  BOOST_TEST((returned("return tostring(math.tointeger(decimal('1.50')))") == value("nil")));
  BOOST_TEST(
      (returned("return select('#', math.tointeger(decimal('1.50'))) == 1") == value(true)));
  BOOST_TEST((returned("return math.tointeger(decimal('-20.00')) == -20") == value(true)));
}

BOOST_AUTO_TEST_CASE(a_name_can_stand_for_a_decimal_in_one_table_and_an_integer_in_another) {
  compiled(R"(return { contract = "shop", version = 1, tables = {
    prices = { key = {"id"}, fields = { id = int64, amount = decimal{scale=2} } },
    stock = { key = {"id"}, fields = { id = int64, amount = int64 },
              check = function(row) return row.amount ~= 0 end } } })");
}

BOOST_AUTO_TEST_CASE(strings_are_never_converted_to_numbers) {
  for (const std::string bounds : {"'1', 2", "'0.1', 1", "1, '2'", "1, 2, '1'", "p.id, 2",
                                   "1, p.id", "'1e300', '2e300'"}) {
    const auto x = run("for i = " + bounds + " do return '' .. i end", {{"id", "1"}});
    CHECK_ENDS(x.end, outcome::contract_error, "line 8");
    BOOST_TEST(contains(x.end.text, "(number expected, got string); write tonumber(it)"),
               x.end.text);
  }
  BOOST_TEST(text_returned("for i = tonumber('1'), tonumber('2') do return '' .. i end")
             == "1");
  // Number literals in the file still work. Strings are not converted anywhere else.
  BOOST_TEST(text_returned("return 0x10 .. '|' .. 007") == "16|7");
  for (const std::string use : {"'1' + 1", "'10' // 2", "-'2'", "'3' | 1", "2 < '3'"})
    CHECK_ENDS(run("return " + use).end, outcome::contract_error, "line 8");
}

BOOST_AUTO_TEST_SUITE_END()

BOOST_AUTO_TEST_SUITE(contract_runs)

BOOST_AUTO_TEST_CASE(pcall_catches_errors_but_not_refusals) {
  BOOST_TEST(text_returned(R"(
    local fine, why = pcall(function() error("mistake", 2) end)
    local deep = pcall(function() local x = nil; return x.y end)
    return tostring(fine) .. " " .. tostring(why ~= nil) .. " " .. tostring(deep))")
             == "false true false");
  CHECK_ENDS(run("pcall(ctx.require, false, 'no') return 'went on'").end,
             outcome::refused_by_contract, "no");
  CHECK_ENDS(run("pcall(function() ctx.get('nowhere', 1) end) return 'went on'").end,
             outcome::unknown_table, "nowhere");
  CHECK_ENDS(run("pcall(ctx.store, 'orders', { id = 'a', amount = 'much' }) return 1").end,
             outcome::wrong_type, "amount");
  // This is also true inside callbacks of the library.
  CHECK_ENDS(
      run("pcall(table.sort, {2, 1}, function() ctx.require(false, 'no') end) return 1").end,
      outcome::refused_by_contract, "no");
  CHECK_ENDS(
      run("pcall(string.gsub, 'a', 'a', function() ctx.require(false, 'no') end) return 1").end,
      outcome::refused_by_contract, "no");
}

BOOST_AUTO_TEST_CASE(gas_ends_a_run_at_once_and_pcall_cannot_go_on) {
  for (const std::string body :
       {"while true do end", "pcall(function() while true do end end) ctx.emit('x')",
        "while true do pcall(function() while true do end end) end",
        "local function f() return f() end f()", "for i = 1, 1 << 60 do end",
        "local s = ('a'):rep(30) s:find(('.-'):rep(20) .. 'b')"}) {
    const auto x = run(body);
    CHECK_ENDS(x.end, outcome::out_of_gas, "");
    BOOST_TEST(x.host->gas.left() == 0u);
    BOOST_TEST(x.host->events.empty());
  }
}

BOOST_AUTO_TEST_CASE(memory_is_limited_and_pcall_cannot_go_on) {
  for (const std::string body :
       {"local t = {} for i = 1, 1 << 40 do t[i] = {i} end",
        "local s = 'x' while true do s = s .. s end",
        "pcall(function() local t = {} for i = 1, 1 << 40 do t[i] = { i } end end) "
        "ctx.emit('x')",
        "local t = {} while true do pcall(function() t = {t, {}, {}, {}, {}} end) end"}) {
    const auto x = run(body);
    CHECK_ENDS(x.end, outcome::out_of_memory, "");
    BOOST_TEST(x.host->events.empty());
  }
}

BOOST_AUTO_TEST_CASE(endless_recursion_is_too_deep) {
  for (const std::string body : {"local function f() return 1 + f() end f()",
                                 "local function f() return 1 + f() end pcall(f) ctx.emit('x')",
                                 "local function f(...) return f(1, ...) end f()"}) {
    const auto x = run(body);
    CHECK_ENDS(x.end, outcome::too_deep, "");
    BOOST_TEST(x.host->events.empty());
  }
  BOOST_TEST(
      (returned("local function f(n) return n == 0 and 0 or 1 + f(n - 1) end return f(400)")
       == value(std::int64_t{400})));
}

BOOST_AUTO_TEST_CASE(the_gas_of_a_run_does_not_depend_on_earlier_runs) {
  const std::string body = R"(
    local t = {}
    for i = 1, (p.n or 0) do t["key " .. i] = { i, tostring(i) } end
    local size = 0
    for k, v in pairs(t) do size = size + #k + v[1] end
    ctx.emit("size", { size = size })
    if p.id == "fail" then error("asked for") end
    if p.id == "eat" then while true do t = { t, ("x"):rep(1000) } end end
    return size)";
  const auto code = compiled(with_body(body));
  const auto cost_of = [&](program& target, const value_map& params) {
    memory_host host(target.declared());
    const auto end = target.run("go", params, host);
    return std::tuple(end.why, host.gas.used, host.events);
  };
  const value_map wanted = {{"n", std::int64_t{300}}};
  const auto first = cost_of(*code, wanted);
  for (std::int64_t n = 0; n < 40; ++n) {
    cost_of(*code, {{"n", n * 37}});
    cost_of(*code, {{"id", n % 2 == 0 ? "fail" : "eat"}, {"n", n}});
    BOOST_TEST((cost_of(*code, wanted) == first));
  }
  BOOST_TEST((cost_of(*compiled(with_body(body)), wanted) == first));
}

BOOST_AUTO_TEST_CASE(a_run_leaves_nothing_for_the_next_one) {
  // Functions that keep state are refused when the file is loaded.
  for (const std::string keep :
       {"local seen = 0", "local seen = {} local function add() seen = seen end"}) {
    const auto compiled =
        program::make(with_body("seen = (seen or 0)  return seen", keep), "orders.lua");
    BOOST_TEST(!compiled.has_value(), keep);
  }
  const auto frozen = run("seen.count = 1", {}, "local seen = { count = 0 }");
  BOOST_TEST(contains(frozen.end.text, "cannot change"));
  for (const std::string change :
       {"table.insert(seen, 1)", "table.sort(seen)", "table.remove(seen)", "seen[1] = 2",
        "ctx.left = 1", "string.left = 1", "math.max = nil", "ctx.author.left = 1"}) {
    const auto code =
        compiled(with_body("local before = ctx.author.left\n" + change + "\nreturn before",
                           "local seen = { 1, 2 }"));
    memory_host host(code->declared());
    code->run("go", {}, host);
    // Changes that a run makes to its own copy are discarded.
    BOOST_TEST(code->run("go", {}, host).returned.is_null());
  }
}

BOOST_AUTO_TEST_CASE(a_running_contract_cannot_be_called_again_but_its_checks_run) {
  const auto code = compiled(R"(return { contract = "orders", version = 1,
    tables = { orders = { key = {"id"}, fields = { id = text{max=8} },
      check = function(row) return row.id ~= "bad", "bad_id" end } },
    actions = { go = { may = {"anyone"}, params = { id = text{max=8} }, run = function(ctx, p)
      ctx.store("orders", { id = p.id })
      return ctx.call("other", "back", p) end } } })");
  memory_host host(code->declared());
  host.on_store = [&](std::string_view table, const value_map& row) -> result<void, refusal> {
    const auto end = code->run_check(table, row, host.gas);
    if (!end.ok()) return refusal{end.why, end.detail};
    return {};
  };
  host.on_call = [&](std::string_view, std::string_view, const value_map& params) {
    const auto end = code->run("go", params, host);
    return end.ok() ? result<value, refusal>(end.returned)
                    : result<value, refusal>(refusal{end.why, end.detail});
  };
  CHECK_ENDS(code->run("go", {{"id", "a"}}, host), outcome::too_deep, "orders");
  host.on_call = [](auto&&...) { return result<value, refusal>(value("fine")); };
  CHECK_ENDS(code->run("go", {{"id", "bad"}}, host), outcome::check_failed, "bad_id");
  BOOST_TEST((code->run("go", {{"id", "b"}}, host).returned == value("fine")));
}

BOOST_AUTO_TEST_CASE(a_check_accepts_or_refuses_rows_and_can_fail_itself) {
  const auto code = compiled(R"(return { contract = "orders", version = 1,
    tables = { orders = { key = {"id"}, fields = { id = text{max=8}, amount = optional(decimal{scale=2}) },
      check = function(row)
        if row.id == "loop" then while true do end end
        if row.id == "none" then return end
        return row.amount > decimal("0") end } } })");
  memory_gas gas;
  const auto judged = [&](const char* id, std::optional<decimal> amount) {
    value_map row;
    put(row, "id", id);
    if (amount) put(row, "amount", *amount);
    return code->run_check("orders", row, gas);
  };
  CHECK_ENDS(judged("a", decimal{1, 2}), outcome::done, "");
  CHECK_ENDS(judged("a", decimal{0, 2}), outcome::check_failed, "orders");
  CHECK_ENDS(judged("none", decimal{1, 2}), outcome::check_failed, "orders");
  CHECK_ENDS(judged("a", std::nullopt), outcome::contract_error, "line 6");
  CHECK_ENDS(judged("loop", std::nullopt), outcome::out_of_gas, "");
}

BOOST_AUTO_TEST_CASE(a_migration_runs_like_an_action) {
  const auto code = compiled(with_body("", "", R"(, migrate = function(ctx)
    for _, row in ipairs(ctx.range("orders")) do ctx.store("orders", { id = row.id, state = "new" }) end end)"));
  memory_host host(code->declared());
  BOOST_TEST_REQUIRE(host.store("orders", {{"id", "a"}}).has_value());
  CHECK_ENDS(code->run_migrate(host), outcome::done, "");
  BOOST_TEST((*find(host.rows["orders"].begin()->second, "state") == value("new")));
}

BOOST_AUTO_TEST_CASE(dates_are_texts_for_actions_and_checked_when_they_are_stored) {
  const auto code = compiled(R"(return { contract = "log", version = 1,
    tables = { log = { key = {"day"}, fields = { day = date, at = datetime } } },
    actions = { go = { params = { at = datetime, day = text{max=10} }, run = function(ctx, p)
      ctx.store("log", { day = p.day, at = p.at < datetime(ctx.time) and p.at or datetime(ctx.time) })
      return ctx.get("log", p.day).at end } } })");
  const auto& go = *code->declared().find_action("go");
  memory_host host(code->declared());
  const auto enter = [&](const char* at, const char* day) {
    const auto given = convert_params(go, {{"at", at}, {"day", day}});
    BOOST_TEST_REQUIRE(given.has_value());
    return code->run("go", *given, host);
  };
  BOOST_TEST((enter("2023-11-15T06:13:19+08:00", "2023-11-14").returned
              == value("2023-11-14T22:13:19.000000Z")));
  BOOST_TEST((enter("2023-11-15T06:13:21+08:00", "2023-11-14").returned
              == value("2023-11-14T22:13:20.000000Z"))); // ctx.time
  CHECK_ENDS(enter("2023-11-14T00:00:00Z", "2023-11-31"), outcome::wrong_type, "day");
  BOOST_TEST((convert_params(go, {{"at", "2023-11-14"}, {"day", "2023-11-14"}}).error()
              == refusal{outcome::wrong_type, "at"}));
  BOOST_TEST((returned("return pcall(datetime, 253402300800000)") == value(false)));
}

BOOST_AUTO_TEST_CASE(parameters_are_converted_or_refused) {
  const auto code = compiled(R"(return { contract = "orders", version = 1,
    tables = { orders = { key = {"id"}, fields = { id = text{max=8} } } },
    actions = { go = { params = { amount = decimal{scale=2}, note = optional(text{max=3}) },
                       run = function(ctx, p) return tostring(p.amount) .. type(p.note) end } } })");
  const auto& go = *code->declared().find_action("go");
  memory_host host(code->declared());
  const auto good = convert_params(go, {{"amount", "12.5"}, {"note", value()}});
  BOOST_TEST_REQUIRE(good.has_value());
  BOOST_TEST((code->run("go", *good, host).returned == value("12.50nil")));
  const auto why = [&](const value_map& given) { return convert_params(go, given).error(); };
  BOOST_TEST((why({}) == refusal{outcome::missing_field, "amount"}));
  BOOST_TEST((why({{"amount", true}}) == refusal{outcome::wrong_type, "amount"}));
  BOOST_TEST((why({{"amount", "1.255"}}).why == outcome::out_of_range));
  BOOST_TEST(
      (why({{"amount", "1"}, {"more", "x"}}) == refusal{outcome::unknown_field, "more"}));
  BOOST_TEST(
      (why({{"amount", "1"}, {"note", "long"}}) == refusal{outcome::out_of_range, "note"}));
  BOOST_TEST((why({{"note", "x"}, {"amount", "1"}}).why == outcome::malformed_arguments));
  CHECK_ENDS(code->run("leave", {}, host), outcome::unknown_action, "leave");
}

BOOST_AUTO_TEST_SUITE_END()

BOOST_AUTO_TEST_SUITE(contract_own_tests)

namespace {
constexpr char tested_source[] = R"(return { contract = "orders", version = 1,
  tables = { orders = { key = {"id"}, fields = { id = text{max=8}, state = one_of{"new", "done"} } } },
  actions = { finish = { may = {"anyone"}, params = { id = text{max=8} }, run = function(ctx, p)
    local o = ctx.require(ctx.get("orders", p.id), "no_such_order")
    ctx.require(o.state == "new", "not_new")
    ctx.store("orders", { id = p.id, state = "done" })
    return "finished" end } },
  tests = {
    ["an order is finished once"] = function(t)
      t.as("clerk@hq", "level1")
      t.at(1000)
      t.store("orders", { id = "a", state = "new" })
      t.equal(t.run("finish", { id = "a" }), "finished")
      t.refused("not_new", "finish", { id = "a" })
      t.refused("refused_by_contract", "finish", { id = "b" })
      t.equal(t.get("orders", "a"), { id = "a", state = "done" })
      t.equal(#t.range("orders"), 1)
      t.check(t.time() == 1000)
    end,
    ["expects too much"] = function(t)
      t.equal({ a = 1, b = { "x" } }, { a = 2 }, "the row")
    end,
    ["expects a refusal"] = function(t)
      t.store("orders", { id = "a", state = "new" })
      t.refused("not_new", "finish", { id = "a" })
    end,
    ["expects success"] = function(t) t.run("finish", { id = "a" }) end,
    ["never ends"] = function(t) while true do end end } })";
} // namespace

BOOST_AUTO_TEST_CASE(the_test_of_a_contract_runs_on_its_own_mesh) {
  const auto tests = compiled(tested_source), acting = compiled(tested_source);
  memory_mesh mesh(*acting);
  CHECK_ENDS(tests->run_test("an order is finished once", mesh), outcome::done, "");
  BOOST_TEST(mesh.account_name == "clerk@hq");
  BOOST_TEST((mesh.level == tier::level1));
}

BOOST_AUTO_TEST_CASE(a_failed_expectation_shows_the_actual_result) {
  const auto tests = compiled(tested_source), acting = compiled(tested_source);
  const auto failed = [&](const char* sentence, const std::string& line,
                          const std::string& text) {
    memory_mesh mesh(*acting);
    const auto end = tests->run_test(sentence, mesh);
    CHECK_ENDS(end, outcome::contract_error, line);
    BOOST_TEST(contains(end.text, text), end.text);
  };
  failed("expects too much", "line 21",
         "orders.lua:21: the row: expected { a = 2 }, got { a = 1, b = {\"x\"} }");
  failed("expects a refusal", "line 25", "expected finish to be refused as not_new, got done");
  failed("expects success", "line 27",
         "expected finish to succeed, got refused_by_contract (no_such_order)");
  memory_mesh mesh(*acting);
  CHECK_ENDS(tests->run_test("never ends", mesh), outcome::out_of_gas, "");
  CHECK_ENDS(tests->run_test("is not there", mesh), outcome::not_found, "is not there");
}

BOOST_AUTO_TEST_SUITE_END()

BOOST_AUTO_TEST_SUITE(contract_vm)

BOOST_AUTO_TEST_CASE(the_linked_lua_has_the_version_that_the_vm_needs) {
  const auto fit = check_lua();
  BOOST_TEST(fit.has_value(), fit.error().context);
  BOOST_TEST(vm_version() == "mesh version 1, Lua 5.4.4");
}

BOOST_AUTO_TEST_CASE(the_digest_of_the_gas_table_is_fixed) {
  // Genesis files contain this digest. If it changes, add a mesh version, and
  // then update the digest here and in configs/examples.
  BOOST_TEST(vm_digest().hex()
             == "ccf13ee28a5f0d34ca7ba7875651b5e7252c624760c314d96339ccb9f5d13fcc");
}

BOOST_AUTO_TEST_CASE(a_mesh_with_another_vm_is_refused_and_both_versions_are_named) {
  BOOST_TEST(check_vm(vm_version(), vm_digest()).has_value());
  for (const auto& [version, prices] :
       {std::pair{std::string("Lua 5.4.4, gas table 0"), vm_digest()},
        {vm_version(), digest{}}}) {
    const auto refused = check_vm(version, prices);
    BOOST_TEST_REQUIRE(!refused.has_value());
    BOOST_TEST((refused.error().code == errc::unsupported));
    BOOST_TEST(refused.error().context.find('"' + version + '"') != std::string::npos);
    BOOST_TEST(refused.error().context.find('"' + vm_version() + '"') != std::string::npos);
  }
}

BOOST_AUTO_TEST_CASE(a_release_that_is_too_old_for_the_mesh_says_what_to_do) {
  const auto refused = check_vm("mesh version 99, Lua 5.4.4", vm_digest());
  BOOST_TEST_REQUIRE(!refused.has_value());
  BOOST_TEST(refused.error().context.find("too old") != std::string::npos);
  BOOST_TEST(refused.error().context.find("install a newer release") != std::string::npos);
}

BOOST_AUTO_TEST_CASE(changing_a_limit_changes_the_digest_of_the_vm) {
  vm_limits other;
  other.run_bytes *= 2;
  BOOST_TEST((vm_digest() == vm_digest(vm_limits{})));
  BOOST_TEST((vm_digest(other) != vm_digest()));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace contract_program_tests
