// What databases need from a contract: their column types, defaults, additions, renamed fields,
// and tables that are dropped or only appended to.
#include "contracts/access/read_rights.hpp"
#include "contracts/execution/activation.hpp"
#include "contracts/execution/builtin_rows.hpp"
#include "contracts/execution/engine.hpp"
#include "contracts/rows/canonical.hpp"
#include "contracts/rows/memory_source.hpp"
#include "messages/encoding/encoding.hpp"
#include "tests/unit/actors/five_nodes.hpp"

#include <boost/test/unit_test.hpp>

namespace contract_types_tests {

using namespace tallymesh;
using namespace tallymesh::contracts;

namespace {

using members = std::initializer_list<std::pair<std::string_view, value>>;
using texts = std::vector<std::string>;

const std::string nines(38, '9');

/// A contract whose table `items` has the key `id`, these other fields, and this rest.
std::string shop(int version, const std::string& fields, const std::string& rest = "") {
  return "return { contract = 'shop', version = " + std::to_string(version)
         + ", tables = { items = { key = {'id'}, fields = { id = int64, " + fields
         + " }, read = {'hq', 'coop'}, store = {'anyone'}, delete = {'hq'}, erase = {'hq'}, "
         + rest + " } } }";
}

table table_with(const std::string& type) {
  auto parsed = parse(shop(1, "x = " + type, "index = { {'x', 'id'} }"), "shop.lua");
  BOOST_TEST_REQUIRE(parsed.has_value(), parsed.error().context);
  return parsed->tables.front();
}

/// The stored text, or the outcome.
std::string stored_as(const std::string& type, value given) {
  const auto row =
      merge(table_with(type), make_row({{"id", 1L}, {"x", std::move(given)}}), std::nullopt);
  return row ? row_view(*row).value_of("x").to_text() : std::string(to_string(row.error().why));
}

void check_refused(const std::string& type, const texts& given, const std::string& outcome) {
  for (const auto& each : given)
    BOOST_TEST(stored_as(type, each) == outcome, type << " takes " << each);
}

/// Keys and index entries have this order, and give the texts back.
void check_ascending(const std::string& type, const texts& ascending) {
  auto items = table_with(type);
  items.key = items.indexes.front();
  bytes previous;
  for (const auto& each : ascending) {
    BOOST_TEST_CONTEXT(type << " " << each) {
      const auto row = make_row({{"id", 1L}, {"x", each}});
      const auto key = key_of(items, row).value();
      const auto stored = merge(items, row, std::nullopt).value();
      BOOST_TEST((previous < key));
      BOOST_TEST((index_key(items, items.indexes.front(), row_view(stored)) == key));
      BOOST_TEST(decode_key(items, items.key, key).value().front().to_text() == each);
      previous = key;
    }
  }
}

/// Unlike make_row, it keeps nulls.
value_map map_of(members given) {
  value_map map;
  for (const auto& [name, each] : given)
    put(map, std::string(name), each);
  return map;
}

/// "a=1 b=2"
std::string shown(const value_map& row) {
  std::string text;
  for (const auto& [name, each] : row)
    text += (text.empty() ? "" : " ") + name + "=" + each.to_text();
  return text;
}

struct unknown_origins final : row_origins {
  std::shared_ptr<const contract> earlier_version;

  std::optional<account_id> author_of(change_place) const override { return {}; }
  std::optional<change_place> creation_of(const table&, bytes_view,
                                          block_height) const override {
    return {};
  }
  std::vector<change_place> rows_erased_by(const erasure_reach&, const table&,
                                           bytes_view) const override {
    return {};
  }
  std::optional<block_height> activation_of(const std::string&) const override { return {}; }
  std::string book_readers() const override { return {}; }
  std::shared_ptr<const contract> version_at(const std::string&,
                                             const receipt&) const override {
    return earlier_version;
  }
  void note_row(const table&, bytes_view) const override {}
  value shown_value(const table&, const field&, bytes_view, const value&) const override {
    return {};
  }
};

struct shop_fixture {
  contract_set_ptr rules = contract_set::make(five_nodes(), builtin_entries()).value();
  memory_source stored;
  overlay newer;
  engine code;
  std::string node = "hq"; ///< of the author

  shop_fixture() { newer.begin_block(1); }

  transaction begin_operation() {
    return {*rules, newer, stored, {.author = {"clerk", node, tier::level1}, .height = 1}};
  }
  const table& items() const { return *rules->find_table("shop.items"); }

  /// Empty if the version is in force, otherwise the reason for the refusal.
  std::string try_version(const std::string& source) {
    auto tx = begin_operation();
    if (const auto why = activate(tx, source, tx.facts().author).value()) return why->text;
    rules = tx.new_rules();
    return {};
  }
  void install(const std::string& source) { BOOST_TEST_REQUIRE(try_version(source) == ""); }

  /// Returns the outcome with its detail.
  std::string perform(std::string_view action, members given) {
    auto arguments = make_row(given);
    put(arguments, "table", "items");
    auto tx = begin_operation();
    const auto done = code.perform(tx, "shop", action, arguments);
    if (done) return "done";
    tx.rewind();
    return std::string(to_string(done.error().why)) + " " + done.error().detail;
  }
  std::string store(members row) { return perform("store", {{"row", map_of(row)}}); }
  std::string add(members addends, members row = {{"id", 1L}}) {
    return perform("store", {{"add", map_of(addends)}, {"row", map_of(row)}});
  }
  std::string row(std::int64_t id = 1) {
    return shown(
        begin_operation().get("shop.items", {value(id)}).value().value_or(value_map()));
  }

  /// What the author sees of a row in the history.
  std::string seen(members old_row) {
    const unknown_origins origins;
    const principal reader{
        .name = "clerk", .party = node, .tier = tier::level1, .scopes = scope_set::all()};
    const auto content = make_row(old_row);
    const auto key = key_of(items(), content).value();
    const auto visible =
        visible_rows({*rules, origins, reader}, items()).fields({key, {}}, encode(content));
    return visible ? shown(*visible) : "nothing";
  }
};

} // namespace

BOOST_AUTO_TEST_SUITE(contract_types)

BOOST_AUTO_TEST_CASE(a_type_is_shown_as_it_is_declared) {
  for (const auto* type :
       {"local_datetime{}", "datetime{}", "decimal{precision=18, scale=2}",
        "decimal{precision=38, scale=38}", "float32{}", "float64{}", "uuid{}", "json{max=9}",
        "int64{min=0, currency=\"JPY\"}", "decimal{precision=30, scale=2, currency=\"CNY\"}"})
    BOOST_TEST(table_with(type).find_field("x")->type_text() == type);
}

BOOST_AUTO_TEST_CASE(times_keep_their_microseconds) {
  const std::string fine = "datetime";
  BOOST_TEST(stored_as(fine, "2026-11-05T16:30:00.000001+08:00")
             == "2026-11-05T08:30:00.000001Z");
  BOOST_TEST(stored_as(fine, "2026-11-05T08:30:00Z") == "2026-11-05T08:30:00.000000Z");
  BOOST_TEST(stored_as("local_datetime", "2026-11-05 16:30:00.5")
             == "2026-11-05T16:30:00.500000");
  check_refused(fine, {"2026-11-05T08:30:00.0000001Z", "2026-11-05T08:30:00"}, "wrong_type");
  check_refused("local_datetime",
                {"2026-11-05T08:30:00Z", "2026-11-05T08:30:00+08:00", "2026-11-05", ""},
                "wrong_type");
  check_ascending(fine, {"0001-01-01T00:00:00.000000Z", "1969-12-31T23:59:59.999999Z",
                         "1970-01-01T00:00:00.000000Z", "9999-12-31T23:59:59.999999Z"});
  check_ascending("local_datetime",
                  {"0001-01-01T00:00:00.000001", "9999-12-31T23:59:59.999999"});
}

BOOST_AUTO_TEST_CASE(a_decimal_has_up_to_38_digits_and_is_never_rounded) {
  const std::string wide = "decimal{precision=20, scale=2}";
  BOOST_TEST(stored_as(wide, "+007.5") == "7.50");
  BOOST_TEST(stored_as(wide, "-0.000") == "0.00");
  BOOST_TEST(stored_as(wide, -3L) == "-3.00");
  BOOST_TEST(stored_as(wide, decimal{125, 1}) == "12.50");
  BOOST_TEST(stored_as("decimal{precision=38, scale=38}", "0." + nines) == "0." + nines);
  check_refused(wide, {"0.001", "1000000000000000000", "-1000000000000000000", nines + nines},
                "out_of_range");
  check_refused(wide, {"", "-", ".5", "5.", "1e3", "1,5", "NaN"}, "wrong_type");
  check_refused("decimal{precision=4, scale=2}", {"100", "-100"}, "out_of_range");
  check_ascending("decimal{precision=38, scale=0}",
                  {"-" + nines, "-10", "-9", "0", "9", "10", "18446744073709551616", nines});
}

BOOST_AUTO_TEST_CASE(a_float_has_one_text_and_sorts_as_a_number) {
  BOOST_TEST(stored_as("float64", "+1.50E0") == "1.5");
  BOOST_TEST(stored_as("float64", "0.30000000000000004441") == "0.30000000000000004");
  BOOST_TEST(stored_as("float64", "-nan") == "NaN");
  BOOST_TEST(stored_as("float64", "-INF") == "-Infinity");
  BOOST_TEST(stored_as("float64", decimal{250, 2}) == "2.5");
  BOOST_TEST(stored_as("float32", "16777217") == "16777216");
  check_refused("float64", {"", " 1", "+-1", "0x10", "nan(1)", "1e400", "1e-400"},
                "wrong_type");
  check_refused("float32", {"1e39", "1e-46"}, "wrong_type");
  check_ascending("float64",
                  {"-Infinity", "-1.7976931348623157e+308", "-10", "-9", "-0", "0", "5e-324",
                   "0.1", "9", "10", "1.7976931348623157e+308", "Infinity", "NaN"});
  check_ascending("float32", {"-3.4028235e+38", "1e-45", "0.1", "9", "10", "Infinity", "NaN"});
}

BOOST_AUTO_TEST_CASE(bytes_that_no_value_has_are_no_key) {
  for (const auto* type : {"float32", "float64", "decimal{precision=38, scale=0}"}) {
    const auto items = table_with(type);
    const bytes key(16, 0xFF);
    bytes_view whole(key), too_short = whole.first(7);
    BOOST_TEST(!take_ordered_number(*items.find_field("x"), whole), type);
    BOOST_TEST(!take_ordered_number(*items.find_field("x"), too_short), type);
  }
}

BOOST_AUTO_TEST_CASE(a_uuid_is_stored_in_lower_case) {
  const std::string id = "019a5f3c-7e40-7b1d-8c55-2f6d9e0a4b17";
  BOOST_TEST(stored_as("uuid", "019A5F3C-7E40-7B1D-8C55-2F6D9E0A4B17") == id);
  check_refused(
      "uuid",
      {"", id + "0", "{" + id + "}", "g" + id.substr(1), "019a5f3c7e407b1d8c552f6d9e0a4b17"},
      "wrong_type");
  check_ascending("uuid", {id, "9" + id.substr(1), "a" + id.substr(1)});
}

BOOST_AUTO_TEST_CASE(json_is_checked_and_stays_as_it_is_given) {
  const std::string type = "json{max=40}";
  for (const auto* good : {R"( {"b": 1.10, "a": [], "b": {}} )", "null", "-0.0e+999",
                           R"("北\u00e9\n\ud800")", "[[true],false]"})
    BOOST_TEST(stored_as(type, good) == good);
  check_refused(type, {"",      " ",      "[",        "[]]",         "[}",    "[1,]",
                       "[1 2]", "{1:2}",  R"({"a"})", R"({"a":1,})", "01",    "1.",
                       "-",     "+1",     "1e",       "NaN",         "nulls", "'a'",
                       "\"a",   "\"\t\"", R"("\x")",  R"("\u12")"},
                "wrong_type");
  check_refused(type, {std::string(41, '1'), "\"\xFF\""}, "out_of_range");
  BOOST_TEST(stored_as(type, 1L) == "wrong_type");
  BOOST_TEST(is_json(std::string(100'000, '[') + std::string(100'000, ']')));
  check_ascending(type, {"10", "9", "[]"});
}

BOOST_AUTO_TEST_CASE(a_wrong_declaration_is_explained) {
  const std::string plain = "x = int64", secret = "x = encrypted(int64, {'hq'})";
  const std::tuple<std::string, std::string, std::string> cases[] = {
      {"x = decimal{precision=39, scale=0}", "", "from 1 to 38"},
      {"x = decimal{precision=4, scale=5}", "", "a scale from 0 to 4"},
      {"x = decimal{precision=19, scale=0, min=0}", "", "has no min and max"},
      {"x = decimal{scale=2, currency='¥'}", "", "write currency=\"CNY\""},
      {"x = int64{currency='CNY', currency_in='y'}", "", "either currency or currency_in"},
      {"x = int64{currency_in='y'}", "", "must name a text or a one_of"},
      {"x = int64{currency_in='x'}", "", "must name a text or a one_of"},
      {"x = int64{currency_in='y'}, y = text{max=3}", "hide = { y = {'hq'} }",
       "cannot be hidden"},
      {"x = int64{currency_in='y'}, y = encrypted(text{max=3}, {'hq'})", "", "or encrypted"},
      {"x = json{}", "", "write json{max=1000}"},
      {plain, "defaults = { x = 'one' }", "is no value of int64{}"},
      {plain, "defaults = { y = 1 }", "there is no field \"y\""},
      {plain, "defaults = { id = 1 }", "it is in the key"},
      {secret, "defaults = { x = 1 }", "it is encrypted"},
      {"x = text{max=999}", "defaults = { x = '" + std::string(257, 'a') + "' }", "256 bytes"},
      {"x = float64", "counters = {'x'}", "neither an int64 nor a decimal"},
      {plain, "renamed = { id = 'x' }", "a name that no field has any more"},
      {plain, "renamed = { old = 'id' }", "it is in the key"},
      {secret, "renamed = { old = 'x' }", "it is encrypted"},
      {plain, "aliases = {'old'}", "is not in renamed"},
      {plain, "dropped = true, settles = true", "cannot be dropped"},
      {"x = uuid", "sql = { serial = 'x' }", "must name an int64"},
      {plain, "sql = { columns = { x = 'a\\nb' } }", "a name is one line"}};
  for (const auto& [fields, rest, part] : cases) {
    const auto parsed = parse(shop(1, fields, rest), "shop.lua");
    const auto message = parsed ? "" : parsed.error().context;
    BOOST_TEST(message.find(part) != message.npos,
               "'" << message << "' lacks '" << part << "'");
  }
}

BOOST_AUTO_TEST_SUITE_END()

BOOST_FIXTURE_TEST_SUITE(contract_table_options, shop_fixture)

BOOST_AUTO_TEST_CASE(only_a_new_row_gets_the_defaults_of_the_fields_that_it_leaves_out) {
  install(shop(1, "price = decimal{scale=2}, note = optional(text{max=9}), paid = bool",
               "defaults = { price = '0.5', note = 'new', paid = false }"));

  BOOST_TEST(store({{"id", 1L}}) == "done");
  BOOST_TEST(store({{"id", 2L}, {"note", value()}, {"price", 3L}}) == "done");
  BOOST_TEST(store({{"id", 2L}, {"paid", true}}) == "done");

  BOOST_TEST(row(1) == "id=1 note=new paid=false price=0.50");
  BOOST_TEST(row(2) == "id=2 paid=true price=3.00");
  BOOST_TEST(store({{"id", 3L}, {"price", value()}}) == "missing_field price");
}

BOOST_AUTO_TEST_CASE(old_rows_get_the_default_of_a_new_field_only_if_it_is_required) {
  install(shop(1, ""));
  store({{"id", 1L}});

  install(shop(2, "a = int64, b = optional(int64)",
               "defaults = { a = 7, b = 8 }, index = { {'a'} }"));

  BOOST_TEST(row() == "a=7 id=1");
  BOOST_TEST(begin_operation().find("shop.items", 0, {7L}, 9).value().size() == 1u);
}

BOOST_AUTO_TEST_CASE(additions_are_exact_and_start_from_the_default_or_zero) {
  install(shop(1, "n = int64, price = decimal{scale=2}, wide = decimal{precision=38, scale=1}",
               "defaults = { n = 10 }"));

  BOOST_TEST(add({{"n", 1L}, {"price", "0.1"}, {"wide", "99999999999999999999.9"}}) == "done");
  BOOST_TEST(add({{"n", -20L}, {"price", decimal{2, 1}}, {"wide", "0.1"}}) == "done");

  BOOST_TEST(row() == "id=1 n=-9 price=0.30 wide=100000000000000000000.0");
  BOOST_TEST(add({{"n", 0L}}) == "no_change ");
  BOOST_TEST(add({{"price", "0.001"}}) == "out_of_range price");
}

BOOST_AUTO_TEST_CASE(a_sum_beyond_the_limits_of_its_field_changes_nothing) {
  install(shop(1, "n = int64, stock = int64{min=0}, wide = decimal{precision=38, scale=0}"));
  store({{"id", 1L}, {"n", INT64_MAX}, {"stock", 5L}, {"wide", nines}});
  const auto before = row();

  BOOST_TEST(add({{"n", 1L}}) == "out_of_range n");
  BOOST_TEST(add({{"n", -1L}, {"stock", -6L}}) == "out_of_range stock");
  BOOST_TEST(add({{"wide", 1L}}) == "out_of_range wide");
  BOOST_TEST(add({{"wide", nines}}) == "out_of_range wide"); // beyond 128 bits

  BOOST_TEST(row() == before);
  BOOST_TEST(add({{"n", INT64_MIN}, {"stock", -5L}, {"wide", "-" + nines}}) == "done");
  BOOST_TEST(row() == "id=1 n=-1 stock=0 wide=0");
}

BOOST_AUTO_TEST_CASE(only_exact_numbers_that_the_row_does_not_give_can_be_added_to) {
  install(shop(1, "n = int64, weight = optional(float64)"));

  BOOST_TEST(add({{"weight", 1L}}) == "wrong_type weight");
  BOOST_TEST(add({{"n", value()}}) == "wrong_type n");
  BOOST_TEST(add({{"other", 1L}}) == "unknown_field other");
  BOOST_TEST(add({{"id", 1L}}) == "malformed_arguments id");
  BOOST_TEST(add({{"n", 1L}}, {{"id", 1L}, {"n", 1L}}) == "malformed_arguments n");
  BOOST_TEST(perform("store", {{"add", 1L}, {"row", make_row({{"id", 1L}})}})
             == "malformed_arguments add");
  BOOST_TEST(perform("delete", {{"add", value_map()}, {"key", value_list{1L}}})
             == "malformed_arguments ");
}

BOOST_AUTO_TEST_CASE(adding_and_expecting_need_the_right_to_see_the_field_under_any_name) {
  install(shop(1, "n = int64, pay = int64",
               "hide = { pay = {'hq'} }, renamed = { wage = 'pay' }, aliases = {'wage'}"));
  store({{"id", 1L}, {"n", 0L}, {"pay", 5L}});

  node = "east";
  BOOST_TEST(add({{"n", 1L}}) == "forbidden items");
  node = "coop";
  BOOST_TEST(add({{"n", 1L}}) == "done");
  for (const auto* name : {"pay", "wage"}) {
    BOOST_TEST(add({{name, 1L}}) == "forbidden pay");
    BOOST_TEST(
        perform("store", {{"expect", make_row({{name, 5L}})}, {"row", make_row({{"id", 1L}})}})
        == "forbidden pay");
    BOOST_TEST(store({{"id", 1L}, {name, 5L}}) == "done"); // no_change would confirm the guess
  }
}

BOOST_AUTO_TEST_CASE(a_digest_stands_for_an_old_value_and_needs_the_same_right) {
  install(shop(1, "n = int64, memo = optional(text{max=9})", "hide = { memo = {'hq'} }"));
  const auto replace = [&](const char* name, std::string_view old) {
    return perform("store", {{"expect", make_row({{name, plain_sha256(as_bytes(old)).hex()}})},
                             {"row", make_row({{"id", 1L}, {"memo", "new"}})}});
  };
  store({{"id", 1L}, {"n", 0L}});
  BOOST_TEST(replace("sha256(memo)", "") == "conflict memo"); // it has no value
  store({{"id", 1L}, {"memo", "old"}});

  BOOST_TEST(replace("sha256(memo)", "other") == "conflict memo");
  BOOST_TEST(replace("sha256(n)", "0") == "wrong_type n");
  BOOST_TEST(replace("sha256(memo)", "old") == "done");
  node = "coop";
  BOOST_TEST(replace("sha256(memo)", "new") == "forbidden memo");
}

BOOST_AUTO_TEST_CASE(a_store_can_refuse_to_bring_an_erased_row_back_without_the_right_to_read) {
  install(shop(1, "n = int64"));
  const auto overwrite = [&](std::int64_t n) {
    node = "east";
    const auto done =
        perform("store", {{"expect", "not_erased"}, {"row", make_row({{"id", 1L}, {"n", n}})}});
    node = "hq";
    return done;
  };
  BOOST_TEST(overwrite(1) == "done");
  BOOST_TEST(perform("delete", {{"key", value_list{1L}}}) == "done");
  BOOST_TEST(overwrite(2) == "done");

  BOOST_TEST(perform("erase", {{"key", value_list{1L}}, {"reason", "asked"}}) == "done");
  BOOST_TEST(overwrite(3) == "conflict items");

  store({{"id", 1L}, {"n", 4L}});
  BOOST_TEST(overwrite(5) == "done");
}

BOOST_AUTO_TEST_CASE(a_store_can_bring_back_only_a_deleted_row) {
  install(shop(1, "n = int64"));
  const auto restore = [&] {
    return perform("store",
                   {{"expect", "deleted"}, {"row", make_row({{"id", 1L}, {"n", 1L}})}});
  };
  BOOST_TEST(restore() == "conflict items");
  store({{"id", 1L}, {"n", 4L}});
  BOOST_TEST(restore() == "conflict items");
  BOOST_TEST(perform("delete", {{"key", value_list{1L}}}) == "done");
  BOOST_TEST(restore() == "done");
  BOOST_TEST(perform("erase", {{"key", value_list{1L}}, {"reason", "asked"}}) == "done");
  BOOST_TEST(restore() == "conflict items");
}

BOOST_AUTO_TEST_CASE(a_renamed_field_keeps_its_values_and_its_alias_until_that_is_removed) {
  const std::string renamed = "index = { {'pay'} }, renamed = { wage = 'pay' }";
  install(shop(1, "wage = int64", "index = { {'wage'} }"));
  store({{"id", 1L}, {"wage", 5L}});

  install(shop(2, "pay = int64", renamed + ", aliases = {'wage'}"));

  BOOST_TEST(row() == "id=1 pay=5");
  BOOST_TEST(begin_operation().find("shop.items", 0, {5L}, 9).value().size() == 1u);
  BOOST_TEST(store({{"id", 1L}, {"wage", 6L}}) == "done");
  BOOST_TEST(add({{"wage", 1L}}) == "done");
  BOOST_TEST(row() == "id=1 pay=7");
  BOOST_TEST(store({{"id", 1L}, {"pay", 1L}, {"wage", 2L}}) == "unknown_field wage");
  BOOST_TEST(add({{"pay", 1L}}, {{"id", 1L}, {"wage", 2L}}) == "malformed_arguments pay");
  install(shop(3, "pay = int64", renamed));
  BOOST_TEST(store({{"id", 1L}, {"wage", 6L}}) == "unknown_field wage");
}

BOOST_AUTO_TEST_CASE(the_history_has_the_new_name_of_a_field_and_hides_it_like_the_field) {
  install(shop(1, "pay = int64", "hide = { pay = {'hq'} }, renamed = { wage = 'pay' }"));

  BOOST_TEST(seen({{"id", 1L}, {"wage", 5L}}) == "id=1 pay=5");
  node = "coop";
  BOOST_TEST(seen({{"id", 1L}, {"wage", 5L}}) == "id=1");
  BOOST_TEST(seen({{"id", 1L}, {"pay", 4L}, {"wage", 5L}}) == "id=1");
}

BOOST_AUTO_TEST_CASE(a_field_that_takes_the_values_of_another_is_checked_for_duplicates) {
  install(shop(1, "a = optional(int64), b = optional(int64)", "unique = { {'b'} }"));
  store({{"a", 5L}, {"id", 1L}});
  store({{"b", 5L}, {"id", 2L}});

  BOOST_TEST(
      try_version(shop(2, "b = optional(int64)", "unique = { {'b'} }, renamed = { a = 'b' }"))
      == "shop.items row 1 does not fit: not_unique (b)");
}

BOOST_AUTO_TEST_CASE(a_text_that_becomes_a_number_is_indexed_as_one) {
  install(shop(1, "x = text{max=9}", "index = { {'x'} }"));
  store({{"id", 1L}, {"x", "10.0"}});
  store({{"id", 2L}, {"x", "9"}});

  install(shop(2, "x = float64", "index = { {'x'} }"));

  const auto found = begin_operation().find("shop.items", 0, {}, 9).value();
  BOOST_TEST_REQUIRE(found.size() == 2u);
  BOOST_TEST(shown(found[0]) + ", " + shown(found[1]) == "id=2 x=9, id=1 x=10");
}

BOOST_AUTO_TEST_CASE(the_rows_of_a_dropped_table_can_only_be_erased) {
  install(shop(1, "n = int64"));
  store({{"id", 1L}, {"n", 5L}});

  install(shop(2, "n = int64", "dropped = true"));

  BOOST_TEST(seen({{"id", 1L}, {"n", 5L}}) == "nothing");
  BOOST_TEST(store({{"id", 2L}, {"n", 5L}}) == "forbidden items");
  BOOST_TEST(perform("delete", {{"key", value_list{1L}}}) == "forbidden items");
  BOOST_TEST(!begin_operation().put(items(), make_row({{"id", 2L}, {"n", 5L}})));
  BOOST_TEST(perform("erase", {{"key", value_list{1L}}, {"reason", "asked"}}) == "done");
  BOOST_TEST(row() == "");
}

BOOST_AUTO_TEST_CASE(a_row_that_was_appended_cannot_change) {
  install(shop(1, "n = int64", "append_only = true"));

  BOOST_TEST(store({{"id", 1L}, {"n", 5L}}) == "done");

  BOOST_TEST(store({{"id", 1L}, {"n", 5L}}) == "no_change ");
  BOOST_TEST(store({{"id", 1L}, {"n", 6L}}) == "wrong_state items");
  BOOST_TEST(add({{"n", 1L}}) == "wrong_state items");
  BOOST_TEST(row() == "id=1 n=5");
}

BOOST_AUTO_TEST_CASE(appending_a_row_again_does_not_confirm_a_guess) {
  install(shop(1, "pin = int64", "append_only = true, hide = { pin = {'hq'} }"));
  store({{"id", 1L}, {"pin", 5L}});

  for (const auto* guessing : {"coop", "east"}) {
    node = guessing;
    BOOST_TEST(store({{"id", 1L}, {"pin", 5L}}) == store({{"id", 1L}, {"pin", 6L}}));
  }
}

BOOST_AUTO_TEST_CASE(
    an_old_action_is_named_unless_its_version_or_the_present_one_hides_a_field) {
  const auto version = [](const std::string& rights, const std::string& more_tables = "") {
    return parse("return { contract = 'desk', version = 1, tables = { " + more_tables
                     + "files = { key = {'id'}, fields = { id = int64, state = int64 }, "
                       "read = {'anyone'}, "
                     + rights + " } } }",
                 "desk.lua")
        .value();
  };
  const auto is_named = [](contract then, contract now) {
    const auto in_force =
        contract_set::make(five_nodes(), {{std::move(now), "", nullptr}}).value();
    unknown_origins origins;
    origins.earlier_version = std::make_shared<const contract>(std::move(then));
    const principal reader{
        .name = "clerk", .party = "coop", .tier = tier::level2, .scopes = scope_set::all()};
    return read_rights{*in_force, origins, reader}.may_know_action(
        {.contract = "desk", .action = "reject"}, {.author = {"other", 0}});
  };
  const std::string hides = "hide = { state = {'hq'} }";

  BOOST_TEST(
      is_named(version(""), version("", "log = { key = {'id'}, fields = { id = int64 } }, ")));
  BOOST_TEST(!is_named(version(hides), version("")));
  BOOST_TEST(!is_named(version(""), version(hides)));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace contract_types_tests
