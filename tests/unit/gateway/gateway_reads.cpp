// Reading through the gateway: access rights, content, and pages without gaps or duplicates.
#include "actors/gateway/backend/cursor.hpp"
#include "actors/gateway/rest/openapi.hpp"
#include "contracts/comparison/comparison.hpp"
#include "contracts/execution/builtin_rows.hpp"
#include "gateway_fixture.hpp"
#include "messages/base/ascii.hpp"
#include "messages/encoding/encoding.hpp"

#include <atomic>
#include <future>
#include <thread>

namespace gateway_reads_tests {

using namespace tallymesh;
using namespace tallymesh::gateway;
using namespace tallymesh::gateway::testing;

namespace {

std::string city_code(int i) { return std::to_string(1000 + i); }

/// `count` cities in three provinces, in several blocks.
void fill_cities(test_gateway& at, int count) {
  std::string lines;
  for (int i = 0; i < count; ++i) {
    lines += store_city(city_code(i), "city " + std::to_string(i), std::to_string(11 + i % 3))
             + "\n";
    if (i % 50 == 49 || i + 1 == count) {
      at.fill(lines);
      lines.clear();
    }
  }
}

/// All keys of a list, page by page.
std::vector<std::string> walk(test_gateway& at, const std::string& target) {
  std::vector<std::string> keys;
  std::string after;
  for (int pages = 0; pages < 1000; ++pages) {
    const auto page = at.get(target + after);
    BOOST_TEST_REQUIRE(page.get().status == 200u, page.get().body);
    const auto read = page.json();
    for (const auto& each : read.at("rows").as_array())
      keys.push_back(std::string(each.at("key").as_array().at(0).as_string()));
    if (read.at("next").is_null()) return keys;
    after = "&after=" + text_of(read, "next");
  }
  BOOST_FAIL("the list does not end");
  return keys;
}

/// `words` is not escaped.
std::string store_paper(const std::string& id, const std::string& words) {
  return R"({"contract":"divisions","action":"store","arguments":{"table":"papers","row":{"id":")"
         + id + R"(","shelf":"a","words":")" + words + "\"}}}";
}

constexpr std::size_t usual_page_bytes = std::size_t{4} << 20;
const std::string long_words(249'000, 'w');

/// All pages of a list. Checks that no page is much longer than the limit.
std::vector<json::value> pages_of(test_gateway& at, const std::string& target,
                                  const std::string& cursor) {
  std::vector<json::value> all;
  for (std::string next; all.size() < 100;) {
    const auto page = at.get(target + next);
    BOOST_TEST_REQUIRE(page.get().status == 200u, page.get().body.substr(0, 1000));
    BOOST_TEST(page.get().body.size() < usual_page_bytes + 3 * long_words.size());
    all.push_back(page.json());
    if (all.back().at("next").is_null()) return all;
    next = "&" + cursor + "=" + text_of(all.back(), "next");
  }
  BOOST_FAIL("the list does not end");
  return all;
}

std::vector<std::string> keys_of(const std::vector<json::value>& pages) {
  std::vector<std::string> keys;
  for (const auto& page : pages)
    for (const auto& each : page.at("rows").as_array())
      keys.push_back(std::string(each.at("key").as_array().at(0).as_string()));
  return keys;
}

const std::vector<std::string> both_lists{
    "/v1/tables/divisions.papers/rows?limit=1000",
    "/v1/tables/divisions.papers/rows?limit=1000&shelf=a"};

} // namespace

BOOST_AUTO_TEST_SUITE(gateway_reads)

BOOST_AUTO_TEST_CASE(schemas_are_shown_to_accounts_that_may_use_the_table) {
  test_gateway at;
  fill_cities(at, 3);
  const auto declared = [&](const std::string& token) {
    const auto listed = at.get("/v1/tables", token).json();
    std::vector<json::value> tables;
    for (const auto& each : listed.as_array())
      if (text_of(each, "table").starts_with("divisions.")) tables.push_back(each);
    return tables;
  };
  const auto all = declared(operator_token);
  BOOST_TEST_REQUIRE(all.size() == 7u);
  BOOST_TEST(text_of(all[0], "table") == "divisions.cities");
  BOOST_TEST(all[0].at("records").to_number<int>() == 3);
  BOOST_TEST(all[0].at("key").as_array().at(0).as_string() == "code");
  BOOST_TEST(text_of(all[0].at("fields"), "area") == "optional(decimal{scale=2})");
  BOOST_TEST(all[0].at("indexes").as_array().at(1).as_array().at(1).as_string() == "name");
  BOOST_TEST(declared(reader_token).size() == 6u);
}

BOOST_AUTO_TEST_CASE(a_row_is_read_by_its_key_with_its_last_change) {
  test_gateway at;
  at.fill(store_city("4301", "长沙市", "43",
                     R"(,"people":10,"area":"12.5","capital":true,"seal":"00ff")"));
  const auto read = at.get("/v1/tables/divisions.cities/rows/4301").json();
  const auto& row = read.at("row");
  BOOST_TEST(text_of(row, "name") == "长沙市");
  BOOST_TEST(text_of(row, "people") == "10");
  BOOST_TEST(text_of(row, "area") == "12.50");
  BOOST_TEST(row.at("capital").as_bool());
  BOOST_TEST(text_of(row, "seal") == "00ff");
  BOOST_TEST(read.at("last_change").at("height").to_number<int>() == 1);
  BOOST_TEST(at.get("/v1/tables/divisions.cities/rows/9999").get().status == 404u);
  BOOST_TEST(at.get("/v1/tables/divisions.cities/rows/4301,1").get().status == 400u);
  BOOST_TEST(at.get("/v1/tables/divisions.nothing/rows/1").get().status == 404u);
}

BOOST_AUTO_TEST_CASE(parts_of_a_key_may_hold_commas_slashes_and_negative_numbers) {
  test_gateway at;
  at.fill(
      R"({"contract":"divisions","action":"store","arguments":{"table":"pairs","row":{"a":"x,y/z","n":-3}}})");
  at.fill(
      R"({"contract":"divisions","action":"store","arguments":{"table":"papers","row":{"id":"","shelf":"a","words":"b"}}})");
  BOOST_TEST(at.get("/v1/tables/divisions.papers/rows/").get().status == 200u);
  BOOST_TEST(at.get("/v1/tables/divisions.papers/rows//history").get().status == 200u);
  const auto read = at.get("/v1/tables/divisions.pairs/rows/x%2Cy%2Fz,-3");
  BOOST_TEST(read.get().status == 200u);
  BOOST_TEST(read.json().at("key").as_array().at(1).as_string() == "-3");
  BOOST_TEST(at.get("/v1/tables/divisions.pairs/rows/x,y,-3").get().status == 400u);
  BOOST_TEST(at.get("/v1/tables/divisions.pairs/rows/x,many").get().status == 400u);
  BOOST_TEST(at.get("/v1/tables/divisions.pairs/rows/%zz,1").get().status == 400u);
}

BOOST_AUTO_TEST_CASE(pages_of_a_table_hold_each_row_once_in_key_order) {
  test_gateway at;
  fill_cities(at, 101);
  for (const auto* limit : {"1", "7", "50", "100", "101", "1000"}) {
    const auto keys = walk(at, std::string("/v1/tables/divisions.cities/rows?limit=") + limit);
    BOOST_TEST_REQUIRE(keys.size() == 101u);
    for (int i = 0; i < 101; ++i)
      BOOST_TEST_REQUIRE(keys[static_cast<std::size_t>(i)] == city_code(i));
  }
}

BOOST_AUTO_TEST_CASE(a_page_is_no_longer_than_asked_for) {
  test_gateway at;
  fill_cities(at, 20);
  for (const auto* query : {"?limit=6", "?limit=6&provinceCode=11"}) {
    const auto page = at.get(std::string("/v1/tables/divisions.cities/rows") + query).json();
    BOOST_TEST(page.at("rows").as_array().size() == 6u);
  }
}

BOOST_AUTO_TEST_CASE(pages_by_an_index_hold_exactly_the_matching_rows) {
  test_gateway at;
  fill_cities(at, 101);
  std::size_t all = 0;
  for (const auto* province : {"11", "12", "13"}) {
    const auto keys = walk(
        at, std::string("/v1/tables/divisions.cities/rows?limit=7&provinceCode=") + province);
    all += keys.size();
    for (const auto& key : keys)
      BOOST_TEST((std::stoi(key) - 1000) % 3 == std::stoi(province) - 11);
  }
  BOOST_TEST(all == 101u);
  BOOST_TEST(walk(at, "/v1/tables/divisions.cities/rows?name=city%205&provinceCode=13").size()
             == 1u);
  BOOST_TEST(walk(at, "/v1/tables/divisions.cities/rows?name=city+5&provinceCode=13").size()
             == 1u);
  BOOST_TEST(walk(at, "/v1/tables/divisions.cities/rows?provinceCode=99").empty());
}

BOOST_AUTO_TEST_CASE(rows_can_be_selected_by_the_first_fields_of_the_key) {
  test_gateway at;
  std::string lines;
  for (const std::string row : {R"("a":"w","n":1)", R"("a":"x","n":-3)", R"("a":"x","n":2)",
                                R"("a":"x","n":7)", R"("a":"xy","n":1)"})
    lines += R"({"contract":"divisions","action":"store","arguments":{"table":"pairs","row":{)"
             + row + "}}}\n";
  at.fill(lines);
  std::string numbers;
  for (std::string after;;) {
    const auto page = at.get("/v1/tables/divisions.pairs/rows?a=x&limit=2" + after).json();
    for (const auto& each : page.at("rows").as_array())
      numbers += text_of(each.at("row"), "n") + " ";
    if (page.at("next").is_null()) break;
    after = "&after=" + text_of(page, "next");
  }
  BOOST_TEST(numbers == "-3 2 7 ");
  BOOST_TEST(
      at.get("/v1/tables/divisions.pairs/rows?a=none").json().at("rows").as_array().empty());
  const auto whole = at.get("/v1/tables/divisions.pairs/rows?a=x&n=2").json();
  BOOST_TEST(whole.at("rows").as_array().size() == 1u);
}

BOOST_AUTO_TEST_CASE(the_field_after_the_equal_ones_can_have_a_range) {
  using keys = std::vector<std::string>;
  test_gateway at;
  fill_cities(at, 12);
  const std::string cities = "/v1/tables/divisions.cities/rows?limit=1&";
  BOOST_TEST(walk(at, cities + "code.gte=1003&code.lt=1005") == (keys{"1003", "1004"}));
  BOOST_TEST(walk(at, cities + "code.gt=1003&code.lte=1005") == (keys{"1004", "1005"}));
  BOOST_TEST(walk(at, cities + "code.gte=101") == (keys{"1010", "1011"}));
  BOOST_TEST(walk(at, cities + "code.gt=1005&code.lt=1003").empty());
  BOOST_TEST(walk(at, cities + "provinceCode=11&name.gt=city+0&name.lte=city+6")
             == (keys{"1003", "1006"}));
  BOOST_TEST(walk(at, cities + "provinceCode.eq=11&name.gte=city+6") == (keys{"1006", "1009"}));
  BOOST_TEST(at.get(cities + "name.gt=a").get().status == 422u);
  BOOST_TEST(at.get(cities + "provinceCode.gt=1&name.gt=a").get().status == 422u);
  BOOST_TEST(at.get(cities + "code.gt=" + std::string(600, 'x')).get().status == 422u);
  BOOST_TEST(at.get(cities + "code.like=1").get().status == 400u);
  BOOST_TEST(
      at.get("/v1/tables/divisions.staff/rows?team=a&pay.gt=5", reader_token).get().status
      == 403u);
}

BOOST_AUTO_TEST_CASE(rows_can_be_read_as_they_were_after_a_block) {
  test_gateway at;
  at.fill(store_city("4301", "old", "43"));
  at.fill(store_city("4301", "new", "43") + "\n" + store_city("4302", "later", "43"));
  const std::string cities = "/v1/tables/divisions.cities/rows";
  BOOST_TEST(text_of(at.get(cities + "/4301?at=1").json().at("row"), "name") == "old");
  BOOST_TEST(text_of(at.get(cities + "/4301?at=2").json().at("row"), "name") == "new");
  BOOST_TEST(at.get(cities + "/4302?at=1").get().status == 404u);
  BOOST_TEST(walk(at, cities + "?at=1").size() == 1u);
  BOOST_TEST(at.get(cities + "?at=1").json().at("height") == 1);
  BOOST_TEST(at.get(cities + "?at=1&provinceCode=43").get().status == 422u);
}

BOOST_AUTO_TEST_CASE(a_query_without_an_index_is_refused_and_names_the_indexes) {
  test_gateway at;
  const auto refused = at.get("/v1/tables/divisions.cities/rows?name=a");
  BOOST_TEST(refused.get().status == 422u);
  BOOST_TEST(text_of(refused.json(), "detail").find("[provinceCode, name]")
             != std::string::npos);
  BOOST_TEST(at.get("/v1/tables/divisions.cities/rows?mayor=a").get().status == 400u);
  BOOST_TEST(at.get("/v1/tables/divisions.cities/rows?limit=0").get().status == 400u);
  BOOST_TEST(at.get("/v1/tables/divisions.cities/rows?limit=1001").get().status == 400u);
  BOOST_TEST(at.get("/v1/tables/divisions.cities/rows?limit=1&limit=1").get().status == 400u);
}

BOOST_AUTO_TEST_CASE(a_cursor_is_refused_when_changed_or_on_another_list) {
  test_gateway at;
  fill_cities(at, 10);
  const auto next = text_of(at.get("/v1/tables/divisions.cities/rows?limit=3").json(), "next");
  const auto list = std::string("/v1/tables/divisions.cities/rows?limit=3&after=");
  BOOST_TEST(at.get(list + next).get().status == 200u);
  BOOST_TEST(at.get(list + next + "&provinceCode=11").get().status == 400u);
  BOOST_TEST(at.get("/v1/tables/divisions.pairs/rows?after=" + next).get().status == 400u);
  for (std::size_t i = 0; i < next.size(); ++i) {
    auto changed = next;
    changed[i] = changed[i] == 'A' ? 'B' : 'A';
    BOOST_TEST(at.get(list + changed).get().status == 400u);
    BOOST_TEST(at.get(list + next.substr(0, i)).get().status == 400u);
  }
}

BOOST_AUTO_TEST_CASE(a_cursor_reveals_no_key_and_works_only_for_its_account) {
  test_gateway at;
  fill_cities(at, 10);
  at.fill(with_id(store_city("9999", "a", "11"), std::string(32, 'a')));
  for (const std::string list : {"/v1/tables/divisions.cities/rows?limit=1",
                                 "/v1/tables/divisions.cities/rows?limit=1&provinceCode=11"}) {
    const auto next = text_of(at.get(list).json(), "next");
    const auto raw = from_base64url(next);
    BOOST_TEST_REQUIRE(raw.has_value());
    BOOST_TEST(std::string(raw->begin(), raw->end()).find("1000") == std::string::npos);
    BOOST_TEST(at.get(list + "&after=" + next).get().status == 200u);
    const auto refused = at.get(list + "&after=" + next, reader_token);
    BOOST_TEST(refused.get().status == 400u);
    BOOST_TEST(text_of(refused.json(), "detail").find("for this list or account")
               != std::string::npos);
  }
}

BOOST_AUTO_TEST_CASE(the_order_of_a_list_does_not_reveal_hidden_values) {
  test_gateway at;
  for (const auto* row :
       {R"({"id":"a","team":"x","pay":3})", R"({"id":"b","team":"x","pay":1})"})
    at.fill(R"({"contract":"divisions","action":"store","arguments":{"table":"staff","row":)"
            + std::string(row) + "}}");
  const std::string list = "/v1/tables/divisions.staff/rows?team=x";
  BOOST_TEST((walk(at, list) == std::vector<std::string>{"b", "a"}));
  const auto refused = at.get(list, reader_token);
  BOOST_TEST(refused.get().status == 422u);
  BOOST_TEST(text_of(refused.json(), "detail").find("pay") == std::string::npos);
}

BOOST_AUTO_TEST_CASE(a_page_of_long_rows_is_limited_in_bytes_and_loses_none) {
  test_gateway at;
  std::vector<std::string> stored;
  for (int i = 10; i < 46; ++i) {
    stored.push_back(std::to_string(i));
    at.fill(store_paper(stored.back(), long_words));
  }
  for (const auto& list : both_lists) {
    const auto pages = pages_of(at, list, "after");
    BOOST_TEST(pages.size() == 3u); // seventeen of these rows exceed 4 MiB
    BOOST_TEST((keys_of(pages) == stored));
  }
}

BOOST_AUTO_TEST_CASE(the_size_of_a_row_is_measured_as_json) {
  test_gateway at;
  std::string words; // JSON needs six characters for each byte
  for (int i = 0; i < 40'000; ++i)
    words += "\\u0001";
  std::vector<std::string> stored;
  for (int i = 10; i < 40; ++i) {
    stored.push_back(std::to_string(i));
    at.fill(store_paper(stored.back(), words));
  }
  for (const auto& list : both_lists) {
    const auto pages = pages_of(at, list, "after");
    BOOST_TEST(pages.size() == 2u);
    BOOST_TEST((keys_of(pages) == stored));
  }
}

BOOST_AUTO_TEST_CASE(a_row_longer_than_a_page_is_returned_alone) {
  test_gateway at({.page_bytes = 1});
  fill_cities(at, 12);
  for (const auto* query : {"?limit=5", "?limit=5&provinceCode=11"}) {
    const auto page = at.get(std::string("/v1/tables/divisions.cities/rows") + query).json();
    BOOST_TEST(page.at("rows").as_array().size() == 1u);
  }
}

BOOST_AUTO_TEST_CASE(pages_of_any_size_neither_lose_nor_repeat_rows) {
  std::vector<std::string> all, of_eleven;
  for (int i = 0; i < 12; ++i) {
    all.push_back(city_code(i));
    if (i % 3 == 0) of_eleven.push_back(city_code(i));
  }
  for (std::size_t bytes = 1; bytes < 1000; bytes += 33) {
    test_gateway at({.page_bytes = bytes});
    fill_cities(at, 12);
    for (const auto* limit : {"3", "1000"}) {
      const auto list = std::string("/v1/tables/divisions.cities/rows?limit=") + limit;
      BOOST_TEST((walk(at, list) == all), bytes);
      BOOST_TEST((walk(at, list + "&provinceCode=11") == of_eleven), bytes);
    }
  }
}

BOOST_AUTO_TEST_CASE(a_page_skips_a_limited_number_of_deleted_rows) {
  test_gateway at({.page_bytes = 1000});
  fill_cities(at, 50);
  std::string lines;
  for (int i = 0; i < 49; ++i)
    lines +=
        R"({"contract":"divisions","action":"delete","arguments":{"table":"cities","key":[")"
        + city_code(i) + "\"]}}\n";
  at.fill(lines);
  const std::string list = "/v1/tables/divisions.cities/rows?limit=1";
  const auto first = at.get(list).json();
  BOOST_TEST(first.at("rows").as_array().empty());
  BOOST_TEST(first.at("next").is_string());
  BOOST_TEST((walk(at, list) == std::vector{city_code(49)}));
}

BOOST_AUTO_TEST_CASE(a_page_of_history_is_limited_in_bytes_and_loses_no_change) {
  test_gateway at;
  constexpr int changes = 40;
  for (int i = 0; i < changes; ++i)
    at.fill(store_paper("1", long_words + std::to_string(i)));
  std::vector<std::int64_t> heights;
  const auto pages =
      pages_of(at, "/v1/tables/divisions.papers/rows/1/history?limit=1000", "before");
  BOOST_TEST(pages.size() > 4u); // with the row before and after, nine changes exceed 4 MiB
  for (const auto& page : pages)
    for (const auto& each : page.at("changes").as_array())
      heights.push_back(each.at("height").as_int64());
  BOOST_TEST_REQUIRE(heights.size() == static_cast<std::size_t>(changes));
  for (int i = 0; i < changes; ++i)
    BOOST_TEST(heights[static_cast<std::size_t>(i)] == changes - i);
}

BOOST_AUTO_TEST_CASE(history_lists_changes_newest_first_with_author_and_time) {
  test_gateway at;
  at.fill(store_city("4301", "old", "43"));
  at.fill(store_city("4301", "new", "43"));
  at.fill(
      R"({"contract":"divisions","action":"delete","arguments":{"table":"cities","key":["4301"]}})");
  const std::string path = "/v1/tables/divisions.cities/rows/4301/history";
  const auto all = at.get(path).json();
  const auto& changes = all.at("changes").as_array();
  BOOST_TEST_REQUIRE(changes.size() == 3u);
  BOOST_TEST(text_of(changes[0], "action") == "delete");
  BOOST_TEST(changes[0].at("after").is_null());
  BOOST_TEST(text_of(changes[0].at("before"), "name") == "new");
  BOOST_TEST(text_of(changes[1], "author") == "operator@hq");
  BOOST_TEST(text_of(changes[1].at("before"), "name") == "old");
  BOOST_TEST(changes[2].at("before").is_null());
  BOOST_TEST(changes[2].at("height").to_number<int>() == 1);
  BOOST_TEST(changes[2].at("time_ms").to_number<std::int64_t>() == at.node.begun_ms + 1);
  BOOST_TEST(all.at("next").is_null());
  // The same, page by page.
  std::vector<int> heights;
  std::string before;
  do {
    const auto page = at.get(path + "?limit=1" + before).json();
    heights.push_back(page.at("changes").as_array().at(0).at("height").to_number<int>());
    before = page.at("next").is_null() ? "" : "&before=" + text_of(page, "next");
  } while (!before.empty() && heights.size() < 10);
  BOOST_TEST((heights == std::vector<int>{3, 2, 1}));
  BOOST_TEST(at.get("/v1/tables/divisions.cities/rows/1111/history").get().status == 404u);
}

/// "store 1111 > 2222" for each change, newest first; "-" where nothing is shown.
std::vector<std::string> history_of(test_gateway& at, const std::string& row,
                                    const std::string& field, const std::string& token) {
  const auto answer = at.get("/v1/tables/divisions." + row + "/history", token);
  std::vector<std::string> found;
  if (answer.get().status != 200) return {std::to_string(answer.get().status)};
  const auto shown = [&](const json::value& side) -> std::string {
    if (!side.is_object() || !side.as_object().contains(field)) return "-";
    return text_of(side, field);
  };
  const auto read = answer.json();
  for (const auto& each : read.at("changes").as_array())
    found.push_back(text_of(each, "action") + " " + shown(each.at("before")) + " > "
                    + shown(each.at("after")));
  return found;
}

std::string store_in(const std::string& table, const std::string& field,
                     const std::string& held) {
  return R"({"contract":"divisions","action":"store","arguments":{"table":")" + table
         + R"(","row":{"id":"a",")" + field + R"(":")" + held + "\"}}}";
}
std::string delete_from(const std::string& table) {
  return R"({"contract":"divisions","action":"delete","arguments":{"table":")" + table
         + R"(","key":["a"]}})";
}

BOOST_AUTO_TEST_CASE(recreating_a_deleted_row_gives_no_rights_on_the_old_one) {
  using lines = std::vector<std::string>;
  const std::string first(32, '1'), second(32, '2');
  test_gateway at;
  at.fill(with_id(store_in("safes", "pin", "1111"), first));
  at.fill(delete_from("safes"), reader_token);
  at.fill(with_id(store_in("safes", "pin", "2222"), second), reader_token);
  at.fill(store_in("safes", "pin", "3333")); // changing a row does not change its author
  BOOST_TEST((history_of(at, "safes/rows/a", "pin", operator_token)
              == lines{"store - > -", "store - > -", "delete 1111 > -", "store - > 1111"}));
  BOOST_TEST((history_of(at, "safes/rows/a", "pin", reader_token)
              == lines{"store 2222 > 3333", "store - > 2222", "delete - > -", "store - > -"}));
  const auto pin_for = [&](const std::string& token) -> std::string {
    const auto answer = at.get("/v1/tables/divisions.safes/rows/a", token).json();
    const auto& row = answer.at("row").as_object();
    return row.contains("pin") ? text_of(row, "pin") : "hidden";
  };
  BOOST_TEST(pin_for(operator_token) == "hidden");
  BOOST_TEST(pin_for(reader_token) == "3333");
  const auto traced = [&](const std::string& id, const std::string& token) {
    const auto trace = at.get("/v1/operations/" + id + "/trace", token).json();
    return trace.at("changes").at(0).at("after").as_object().contains("pin");
  };
  BOOST_TEST(traced(first, operator_token));
  BOOST_TEST(!traced(first, reader_token));
  BOOST_TEST(traced(second, reader_token));
  BOOST_TEST(!traced(second, operator_token));
}

/// "1001 name" for each change of a table: key and the new value of `field`, page by page.
std::string changes_of(test_gateway& at, const std::string& table, const std::string& query,
                       const std::string& field, const std::string& token = operator_token) {
  std::string text, before;
  do {
    const auto page =
        at.get("/v1/tables/divisions." + table + "/changes?" + query + before, token);
    if (page.get().status != 200) return std::to_string(page.get().status);
    const auto read = page.json();
    for (const auto& each : read.at("changes").as_array()) {
      const auto& after = each.at("after");
      text += std::string(each.at("key").at(0).as_string()) + " ";
      text += after.is_object() && after.as_object().contains(field) ? text_of(after, field)
                                                                     : std::string("-");
      text += ", ";
    }
    before = read.at("next").is_null() ? "" : "&before=" + text_of(read, "next");
  } while (!before.empty() && text.size() < 1000);
  return text;
}

BOOST_AUTO_TEST_CASE(changes_of_a_table_can_be_selected) {
  test_gateway at;
  at.fill(store_city("1001", "a", "11") + "\n" + store_city("1002", "b", "11"));
  at.fill(store_city("1001", "c", "11"), reader_token);
  at.fill(store_city("1001", "c", "12"));
  at.fill(
      R"({"contract":"divisions","action":"delete","arguments":{"table":"cities","key":["1002"]}})");
  for (const auto* limit : {"limit=1", "limit=2", "limit=1000"}) {
    const auto listed = [&](const std::string& more) {
      return changes_of(at, "cities", limit + more, "name");
    };
    BOOST_TEST(listed("") == "1002 -, 1001 c, 1001 c, 1002 b, 1001 a, ");
    BOOST_TEST(listed("&author=reader@hq") == "1001 c, ");
    BOOST_TEST(listed("&field=name") == "1002 -, 1001 c, 1002 b, 1001 a, ");
    BOOST_TEST(listed("&field=provinceCode&author=operator@hq")
               == "1002 -, 1001 c, 1002 b, 1001 a, ");
    BOOST_TEST(listed("&since_ms=" + std::to_string(at.node.begun_ms + 3))
               == "1002 -, 1001 c, ");
  }
  for (const auto* wrong : {"field=mayor", "author=reader", "since_ms=today", "before=x"})
    BOOST_TEST(changes_of(at, "cities", wrong, "name") == "400");
}

BOOST_AUTO_TEST_CASE(changes_of_a_table_hide_what_its_rows_hide) {
  test_gateway at;
  at.fill(store_in("notes", "text", "mine"));
  at.fill(delete_from("notes"));
  at.fill(store_in("notes", "text", "yours"), reader_token);
  BOOST_TEST(changes_of(at, "notes", "limit=1", "text") == "a -, a mine, ");
  BOOST_TEST(changes_of(at, "notes", "limit=1", "text", reader_token) == "a yours, ");
  const auto page = at.get("/v1/tables/divisions.notes/changes?limit=1", reader_token).json();
  BOOST_TEST(page.at("next").is_null()); // although there are changes of another author
  at.fill(store_in("safes", "pin", "1111"));
  BOOST_TEST(changes_of(at, "safes", "field=pin", "pin") == "a 1111, ");
  BOOST_TEST(changes_of(at, "safes", "field=pin", "pin", reader_token) == "");
  for (const auto* pay : {"1", "2"})
    at.fill(R"({"contract":"divisions","action":"store","arguments":{"table":"staff","row":)"
            R"({"id":"a","team":"x","pay":)"
            + std::string(pay) + "}}}");
  BOOST_TEST(changes_of(at, "staff", "field=pay", "team", reader_token) == "403");
  BOOST_TEST(changes_of(at, "secret", "", "id") == "403");
}

/// With a fixed secret, so that answers can be compared.
static test_gateway::pending_answer compare_staff(test_gateway& at, const std::string& token,
                                                  const comparison::question& asked) {
  const auto raw = encode(asked);
  return at.ask("POST", "/v1/tables/divisions.staff/comparison", {raw.begin(), raw.end()},
                "application/octet-stream", token);
}

BOOST_AUTO_TEST_CASE(comparing_a_table_does_not_reveal_hidden_values) {
  test_gateway at;
  const auto store = [&](int pay) {
    at.fill(R"({"contract":"divisions","action":"store","arguments":{"table":"staff","row":)"
            R"({"id":"li","team":"a","pay":)"
            + std::to_string(pay) + "}}}");
  };
  comparison::question asked{{{}, {"id", "pay", "team"}, {}}, 0, 0, 8, {}, {}};
  const auto seen_by = [&](const std::string& token) {
    return decode<comparison::answer>(as_bytes(compare_staff(at, token, asked).get().body))
        ->all.sum;
  };
  store(100);
  const auto reader_sees = seen_by(reader_token), operator_sees = seen_by(operator_token);
  store(200);
  BOOST_TEST((seen_by(reader_token) == reader_sees));
  BOOST_TEST((seen_by(operator_token) != operator_sees));
  asked.height = 1;
  BOOST_TEST((seen_by(operator_token) == operator_sees));
  asked.subject.where = {{"pay", std::int64_t{100}}};
  BOOST_TEST((seen_by(reader_token) == comparison::fingerprint()));
}

BOOST_AUTO_TEST_CASE(a_repeated_comparison_does_not_have_erased_rows) {
  test_gateway at;
  at.fill(R"({"contract":"divisions","action":"store","arguments":{"table":"staff","row":)"
          R"({"id":"li","team":"a","pay":1}}})");
  at.fill(R"({"contract":"divisions","action":"store","arguments":{"table":"staff","row":)"
          R"({"id":"li","pay":2}}})");
  const comparison::question asked{{{}, {"id", "pay", "team"}, {}}, 1, 0, 8, {}, {}};
  const auto rows = [&] {
    const auto answer = compare_staff(at, operator_token, asked);
    return decode<comparison::answer>(as_bytes(answer.get().body))->all.rows;
  };
  BOOST_TEST(rows() == 1u);
  at.node.erase("divisions.staff", at.node.ledger->blocks.execution_of(1)->changes.at(0).key);
  BOOST_TEST(rows() == 0u);
}

BOOST_AUTO_TEST_CASE(a_comparison_gets_its_wanted_rows_although_others_were_stored_meanwhile) {
  test_gateway at;
  at.fill(store_city("9000", "last", "43"));
  comparison::question asked{{{}, {"code", "name"}, {}}, 1, 0, 0, {}, {}, true};
  const auto ask = [&] {
    const auto raw = encode(asked);
    const auto response =
        at.ask("POST", "/v1/tables/divisions.cities/comparison", {raw.begin(), raw.end()},
               "application/octet-stream", operator_token);
    BOOST_TEST_REQUIRE(response.get().status == 200u);
    return *decode<comparison::answer>(as_bytes(response.get().body));
  };
  const auto first = ask();
  BOOST_TEST_REQUIRE(first.fingerprints.size() == 1u);
  fill_cities(at, 500); // lower keys, and more than one read skips
  asked.wants_fingerprints = false;
  asked.wanted = {first.fingerprints[0].high};
  const auto second = ask();
  BOOST_TEST(second.rows.size() == 1u);
  BOOST_TEST(second.next.empty());
}

BOOST_AUTO_TEST_CASE(unreasonable_comparisons_are_refused) {
  test_gateway at;
  const comparison::question usual{{{}, {"id", "team"}, {}}, 0, 0, 8, {}, {}};
  const auto status_of = [&](auto change) {
    auto asked = usual;
    change(asked);
    return compare_staff(at, operator_token, asked).get().status;
  };
  BOOST_TEST(status_of([](auto&) {}) == 200u);
  BOOST_TEST(status_of([](auto& altered_request) { altered_request.count = 4'000'000'000; })
             == 413u);
  BOOST_TEST(status_of([](auto& altered_request) { altered_request.wanted.resize(50'001); })
             == 413u);
  BOOST_TEST(status_of([](auto& altered_request) { altered_request.height = 99; }) == 400u);
  BOOST_TEST(status_of([](auto& altered_request) { altered_request.after = "x"; }) == 400u);
  BOOST_TEST(
      status_of([](auto& altered_request) { altered_request.subject.fields = {"salary"}; })
      == 422u);
  BOOST_TEST(status_of([](auto& altered_request) {
               altered_request.subject.fields = {"id", "team", "team"};
             })
             == 400u);
  BOOST_TEST(status_of([](auto& altered_request) {
               altered_request.subject.where = {{"salary", "1"}};
             })
             == 422u);
  BOOST_TEST(at.ask("POST", "/v1/tables/divisions.staff/comparison", "x").get().status == 400u);
  BOOST_TEST(at.ask("POST", "/v1/tables/divisions.secret/comparison", "x").get().status
             == 403u);
}

BOOST_AUTO_TEST_CASE(a_private_row_stays_hidden_from_the_next_author_of_its_key) {
  using lines = std::vector<std::string>;
  test_gateway at;
  at.fill(store_in("notes", "text", "mine"));
  BOOST_TEST((history_of(at, "notes/rows/a", "text", reader_token) == lines{"404"}));
  at.fill(delete_from("notes"));
  at.fill(store_in("notes", "text", "yours"), reader_token);
  at.fill(store_in("notes", "text", "still yours"), reader_token);
  BOOST_TEST((history_of(at, "notes/rows/a", "text", reader_token)
              == lines{"store yours > still yours", "store - > yours"}));
  BOOST_TEST((history_of(at, "notes/rows/a", "text", operator_token)
              == lines{"delete mine > -", "store - > mine"}));
  BOOST_TEST(at.get("/v1/tables/divisions.notes/rows/a").get().status == 404u);
  BOOST_TEST(at.get("/v1/tables/divisions.notes/rows").json().at("rows").as_array().empty());
  const auto listed = at.get("/v1/tables/divisions.notes/rows", reader_token).json();
  BOOST_TEST(listed.at("rows").as_array().size() == 1u);
}

BOOST_AUTO_TEST_CASE(a_page_does_not_reveal_rows_of_other_authors) {
  test_gateway at;
  const auto store = [&](const std::string& id, const std::string& token) {
    at.fill(
        R"({"contract":"divisions","action":"store","arguments":{"table":"notes","row":{"id":")"
            + id + R"(","text":"x"}}})",
        token);
  };
  const std::string notes = "/v1/tables/divisions.notes/rows";
  for (const auto* id : {"a", "c", "e"})
    store(id, operator_token);
  store("b", reader_token);
  const auto listed = at.get(notes + "?limit=1", reader_token).json();
  BOOST_TEST_REQUIRE(listed.at("rows").as_array().size() == 1u); // after "a"
  BOOST_TEST(listed.at("next").is_null());                       // before "c"
  BOOST_TEST((walk(at, notes + "?limit=1") == std::vector<std::string>{"a", "c", "e"}));
  BOOST_TEST((walk(at, notes + "?limit=2") == std::vector<std::string>{"a", "c", "e"}));

  at.fill(delete_from("notes"));
  store("a", reader_token);
  const auto past = at.get(notes + "/a/history?limit=1", reader_token).json();
  BOOST_TEST(past.at("changes").as_array().size() == 1u);
  BOOST_TEST(past.at("next").is_null());
}

BOOST_AUTO_TEST_CASE(every_read_of_a_table_without_the_right_is_403) {
  test_gateway at;
  at.fill(
      R"({"contract":"divisions","action":"store","arguments":{"table":"secret","row":{"id":"a"}}})");
  for (const auto* path : {"/rows", "/rows/a", "/rows/a/history"})
    BOOST_TEST(at.get(std::string("/v1/tables/divisions.secret") + path).get().status == 403u);
}

BOOST_AUTO_TEST_CASE(blocks_are_read_singly_or_in_ranges) {
  test_gateway at;
  fill_cities(at, 120); // three blocks
  const auto one = at.get("/v1/blocks/2").json();
  BOOST_TEST(one.at("operations").to_number<int>() == 50);
  BOOST_TEST(text_of(one, "leader") == "hq");
  BOOST_TEST(text_of(one.at("cut").as_array().at(0), "lane") == "hq");
  BOOST_TEST(text_of(one, "parent") == text_of(at.get("/v1/blocks/1").json(), "digest"));
  const auto many = at.get("/v1/blocks?from=1&limit=2").json();
  BOOST_TEST(many.at("blocks").as_array().size() == 2u);
  BOOST_TEST(many.at("next").to_number<int>() == 3);
  BOOST_TEST(at.get("/v1/blocks").json().at("next").is_null());
  BOOST_TEST(at.get("/v1/blocks/99").get().status == 404u);
  BOOST_TEST(at.get("/v1/blocks/abc").get().status == 400u);
  BOOST_TEST(at.get("/v1/blocks?limit=101").get().status == 400u);
  BOOST_TEST(at.get("/v1/blocks?from=9223372036854775807&limit=100").get().status == 200u);
}

/// With it, an account could test guesses of hidden and erased values.
BOOST_AUTO_TEST_CASE(a_block_does_not_show_the_digests_of_its_batches) {
  test_gateway at;
  fill_cities(at, 1);
  const auto batch = at.node.ledger->blocks.at(1).value().block->content.cut.at(0).batch;
  BOOST_TEST(at.get("/v1/blocks/1").get().body.find(batch.hex()) == std::string::npos);
}

BOOST_AUTO_TEST_CASE(the_digest_covers_every_table_at_one_height) {
  test_gateway at;
  fill_cities(at, 5);
  const auto before = at.get("/v1/digest").json();
  BOOST_TEST(before.at("height").to_number<int>() == 1);
  BOOST_TEST(text_of(before, "execution").size() == 64u);
  BOOST_TEST(text_of(before.at("tables").as_array().at(0), "table") == "divisions.cities");
  BOOST_TEST(before.at("tables").as_array().at(0).at("records").to_number<int>() == 5);
  // An account could test guesses of hidden values if it could compute the digest from the
  // content and what /v1/blocks shows.
  const auto reported = text_of(before.at("tables").as_array().at(0), "digest");
  const auto head = at.node.ledger->head().value();
  storage::table_sum_at sum;
  BOOST_TEST(
      at.node.ledger->tables.add_rows_at("divisions.cities", 1, sum, 1 << 20).has_value());
  const auto& content = sum.content;
  BOOST_TEST(reported != content.hex());
  for (const auto& salt : {digest{}, head.block, head.execution})
    BOOST_TEST(reported != hash(digest_kind::table, {salt.raw, content.raw}).hex());
  at.fill(store_city("1000", "changed", "11"));
  BOOST_TEST(text_of(at.get("/v1/digest").json().at("tables").as_array().at(0), "digest")
             != text_of(before.at("tables").as_array().at(0), "digest"));
}

BOOST_AUTO_TEST_CASE(pages_of_digests_stay_at_their_height_while_rows_change) {
  test_gateway at({.page_bytes = 1});
  fill_cities(at, 50);
  const auto digest_at_first_block = [&](bool with_writes) {
    std::size_t pages = 0;
    for (std::string after;; ++pages) {
      const auto page = at.get("/v1/digest?at=1" + after).json();
      if (!page.as_object().contains("next")) {
        BOOST_TEST(pages > 1u);
        BOOST_TEST(page.at("rows_read").to_number<int>() == 50);
        return text_of(page.at("tables").as_array().at(0), "digest");
      }
      after = "&after=" + text_of(page, "next");
      BOOST_TEST(at.get("/v1/digest?at=0" + after).get().status == 400u);
      if (with_writes) at.fill(store_city(city_code(49), "v" + std::to_string(pages), "11"));
    }
  };
  const auto undisturbed = digest_at_first_block(false);
  BOOST_TEST(digest_at_first_block(true) == undisturbed);
}

BOOST_AUTO_TEST_CASE(concurrent_requests_for_digests_succeed) {
  test_gateway at;
  fill_cities(at, 500);
  std::atomic<int> refused = 0;
  std::vector<std::thread> clients;
  for (int i = 0; i < 4; ++i)
    clients.emplace_back([&] {
      for (int turn = 0; turn < 50; ++turn) {
        std::promise<unsigned> status;
        at.handle({.method = "GET",
                   .target = "/v1/digest",
                   .authorization = std::string("Bearer ") + operator_token},
                  [&](const response& response) { status.set_value(response.status); });
        if (status.get_future().get() != 200) ++refused;
      }
    });
  for (auto& each : clients)
    each.join();
  BOOST_TEST(refused == 0);
}

BOOST_AUTO_TEST_CASE(status_health_and_metrics) {
  test_gateway at;
  const auto status = at.get("/v1/status").json();
  BOOST_TEST(text_of(status, "state") == "running");
  BOOST_TEST(status.at("peers_up").to_number<int>() == 1);
  BOOST_TEST(status.at("last_block_ms").is_null());
  BOOST_TEST(at.get("/livez", "").get().status == 200u);
  BOOST_TEST(at.get("/readyz", "").get().status == 200u);
  at.node.state = node::node_status::phase::observing;
  BOOST_TEST(at.get("/readyz", "").get().status == 200u);
  BOOST_TEST(at.get("/readyz", "").get().body.find("does not vote") != std::string::npos);
  at.node.ready = false;
  BOOST_TEST(at.get("/readyz", "").get().status == 503u);
  at.fill(store_city("4301", "a", "43"));
  ++at.api.counters.responses[404];
  const auto text = at.get("/metrics").get().body;
  for (const auto* line :
       {"tallymesh_operations_total{result=\"done\"} 1\n", "tallymesh_mempool_bytes 17\n",
        "tallymesh_http_requests_total{code=\"404\"} 1\n",
        "# TYPE tallymesh_cpu_seconds_total counter\n"})
    BOOST_TEST(text.find(line) != std::string::npos, line);
  BOOST_TEST(text.find("\ntallymesh_resident_bytes ") != std::string::npos);
  BOOST_TEST(text.find("tallymesh_resident_bytes 0\n") == std::string::npos);
}

BOOST_AUTO_TEST_CASE(everything_but_the_health_of_the_node_needs_a_token) {
  test_gateway at;
  for (const auto* path :
       {"/v1/status", "/v1/tables", "/metrics", "/v1/openapi.json", "/nothing", "/"}) {
    BOOST_TEST(at.get(path, "").get().status == 401u);
    const auto wrong = at.get(path, "token-of-operator-0002");
    BOOST_TEST((wrong.get().status == 401u || wrong.get().status == 429u));
  }
  test_gateway other;
  BOOST_TEST(other.get("/v1/status", "").get().headers.at(0).first == "WWW-Authenticate");
  BOOST_TEST(other.ask("POST", "/v1/operations", "{}", "application/json", "x").get().status
             == 401u);
}

BOOST_AUTO_TEST_CASE(failed_authentication_is_limited_per_address) {
  test_gateway at;
  unsigned last = 0;
  for (int i = 0; i < 30; ++i)
    last = at.get("/v1/status", "wrong-token-wrong").get().status;
  BOOST_TEST(last == 429u);
  BOOST_TEST(at.get("/v1/status").get().status == 200u);
  failure_limiter limiter;
  const auto now = std::chrono::steady_clock::now();
  for (unsigned i = 0; i < failure_limiter::burst; ++i)
    BOOST_TEST(limiter.allow("a", now));
  BOOST_TEST(!limiter.allow("a", now));
  BOOST_TEST(limiter.allow("b", now));
  BOOST_TEST(limiter.allow("a", now + std::chrono::seconds(1)));
  BOOST_TEST(!limiter.allow("a", now + std::chrono::seconds(1)));
  for (int i = 0; i < 20'000; ++i)
    limiter.allow(std::to_string(i), now);
}

BOOST_AUTO_TEST_CASE(unknown_paths_methods_and_query_keys_have_different_errors) {
  test_gateway at;
  BOOST_TEST(at.get("/v1/nothing").get().status == 404u);
  BOOST_TEST(at.get("/v1/tables/x/rows/INV/2026/7").json().at("code") == "no_such_route");
  BOOST_TEST(at.get("/v1/tables/").get().status == 404u);
  BOOST_TEST(at.get("/v1/tables/x/rows/").get().status == 404u);
  const auto wrong = at.ask("DELETE", "/v1/operations");
  BOOST_TEST(wrong.get().status == 405u);
  BOOST_TEST(
      (wrong.get().headers.at(0) == std::pair<std::string, std::string>("Allow", "POST")));
  BOOST_TEST(at.ask("POST", "/v1/status").get().headers.at(0).second == "GET, HEAD");
  BOOST_TEST(at.get("/v1/status?verbose=1").get().status == 400u);
  BOOST_TEST(at.get("http://x/v1/status").get().status == 200u);
  BOOST_TEST(at.post(store_city("4301", "a", "43"), "?wait=never").get().status == 400u);
  BOOST_TEST(at.post(store_city("4301", "a", "43"), "?timeout_ms=0").get().status == 400u);
}

BOOST_AUTO_TEST_CASE(base64url_has_one_text_for_each_byte_string) {
  for (std::size_t size = 0; size < 40; ++size) {
    bytes raw(size);
    if (size > 0) random_bytes(raw);
    BOOST_TEST((from_base64url(to_base64url(raw)) == raw));
  }
  for (const auto* bad : {"A", "AB", "AAB", "A=", "A+", "A/", "AAAAA"})
    BOOST_TEST(!from_base64url(bad));
}

BOOST_AUTO_TEST_CASE(a_contract_is_shown_with_its_source_and_state) {
  test_gateway at;
  const auto one = at.get("/v1/contracts/divisions", reader_token).json();
  BOOST_TEST(one.at("source").as_string() == divisions_source);
  BOOST_TEST(one.at("version").as_int64() == 1);
  BOOST_TEST(
      one.at("digest").as_string()
      == hash(digest_kind::contract, as_bytes(std::string_view(divisions_source))).hex());
  BOOST_TEST(one.at("state").as_string() == "active");
  BOOST_TEST(one.at("tables").as_array().front().as_string() == "divisions.cities");
  const auto all = at.get("/v1/contracts").json().as_array();
  BOOST_TEST(
      std::count_if(all.begin(), all.end(),
                    [](const auto& x) { return x.at("contract").as_string() == "divisions"; })
      == 1);
  const auto frozen = at.node.executor->base()->with_frozen("divisions", true);
  at.node.rules = frozen;
  BOOST_TEST(at.get("/v1/contracts/divisions").json().at("state").as_string() == "frozen");
  BOOST_TEST(at.get("/v1/contracts/nothing").get().status == 404u);
}

BOOST_AUTO_TEST_CASE(the_openapi_description_agrees_with_the_routes) {
  test_gateway at;
  const auto described = at.get("/v1/openapi.json").json();
  auto details = json::parse(rest::openapi_details()).at("x-operations").as_object();
  for (const auto& each : make_routes(nullptr, {})) {
    const auto& operation = described.at("paths").at(each.path).at(to_lower(each.method));
    for (const auto& parameter : operation.at("parameters").as_array())
      if (parameter.at("in") == "query" && std::ranges::count(each.query, "*") == 0)
        BOOST_TEST(std::ranges::count(each.query, text_of(parameter, "name")) == 1, each.path);
    details.erase(each.operation_id);
  }
  BOOST_TEST(details.empty(), "details without a route: " << details);
}

BOOST_AUTO_TEST_CASE(an_exception_fails_only_its_request) {
  test_gateway at;
  BOOST_TEST(at.get("/v1/status", "throws").get().status == 500u);
  at.node.on_usage = [] { throw std::runtime_error("planted"); };
  BOOST_TEST(at.get("/v1/usage").json().at("code") == "internal");
  BOOST_TEST(at.get("/v1/tables").get().status == 200u);
}

BOOST_AUTO_TEST_CASE(a_contract_is_described_with_its_types) {
  test_gateway at;
  const auto described = at.get("/v1/openapi.json?contract=divisions").json();
  const auto& schemas = described.at("components").at("schemas");
  const auto& city = schemas.at("cities_row");
  BOOST_TEST(city.at("required") == json::parse(R"(["code","name","provinceCode"])"));
  BOOST_TEST(city.at("properties").at("founded").at("format") == "date");
  BOOST_TEST(schemas.at("call_tell").at("properties").at("arguments").at("required")
             == json::parse(R"(["words"])"));
  const auto& rows = described.at("paths").at("/v1/tables/divisions.cities/rows").at("get");
  BOOST_TEST(rows.at("operationId") == "listRows_cities");
  BOOST_TEST(json::serialize(rows).find("/cities_row_page\"") != std::string::npos);
  BOOST_TEST(schemas.at_pointer("/cities_row_page/properties/rows/items/$ref")
             == "#/components/schemas/cities_row_entry");
  BOOST_TEST(schemas.at_pointer("/cities_row_entry/properties/row/$ref")
             == "#/components/schemas/cities_row");
  BOOST_TEST(at.get("/v1/openapi.json?contract=nothing").get().status == 404u);
}

BOOST_AUTO_TEST_CASE(removing_a_hidden_field_does_not_reveal_its_old_values) {
  test_gateway at;
  at.fill(
      R"({"contract":"divisions","action":"store","arguments":{"table":"safes","row":{"id":"k1","pin":"unseen"}}})");
  const auto read_without_field = [&](const std::string& path) {
    at.node.redeclare([](contracts::contract& changed) {
      auto& safes = *std::ranges::find(changed.tables, "safes", &contracts::table::name);
      safes.hidden.clear();
      std::erase_if(safes.fields, [](const auto& each) { return each.name == "pin"; });
    });
    const auto body = at.get("/v1/tables/divisions.safes/" + path, reader_token).get().body;
    BOOST_TEST(body.find("k1") != std::string::npos, path);
    BOOST_TEST(body.find("unseen") == std::string::npos, path);
  };
  read_without_field("changes");
  at.node.direct_changes = [](contracts::transaction& tx) {
    auto row = contracts::make_row({{"contract", "divisions"},
                                    {"digest", bytes(32)},
                                    {"height", std::int64_t{2}},
                                    {"version", std::int64_t{2}}});
    BOOST_TEST_REQUIRE(tx.put("mesh.versions", row).has_value());
    put(row, "state", "active");
    BOOST_TEST_REQUIRE(tx.put("mesh.contracts", row).has_value());
  };
  at.node.make_block();
  read_without_field("snapshot?at=1");
}

BOOST_AUTO_TEST_CASE(costly_conversions_end_a_page_early_and_lose_no_row) {
  // Each row needs about 4,000,000 gas.
  const std::string source = R"(return { contract = "slow", version = 2, tables = { items = {
    key = {"id"}, fields = { id = text{max=8}, shelf = text{max=8} }, index = { {"shelf"} },
    read = {"level1"}, store = {"level1"},
    migrate = { from = 1, row = function(old)
      for i = 1, 400000 do end
      return { id = old.id, shelf = old.shelf }
    end } } } })";
  test_gateway at({}, {}, {source});
  std::vector<std::string> keys;
  std::string lines;
  for (int i = 10; i < 30; ++i)
    lines += R"({"contract":"slow","action":"store","arguments":{"table":"items","row":{"id":")"
             + keys.emplace_back(std::to_string(i)) + R"(","shelf":"a"}}})" + "\n";
  at.fill(lines);
  auto entry = *at.node.rules->find_entry("slow");
  entry.declared.tables.at(0).conversion =
      contracts::row_conversion{.since = {1, UINT32_MAX}, .migrates = true};
  at.node.rules = at.node.rules->with(std::move(entry)).value();

  for (const std::string filter : {"", "&shelf=a"}) {
    const auto pages = pages_of(at, "/v1/tables/slow.items/rows?limit=1000" + filter, "after");
    BOOST_TEST(pages.size() > 1u, "filter: " << filter);
    BOOST_TEST(keys_of(pages) == keys, boost::test_tools::per_element());
  }
}

BOOST_AUTO_TEST_CASE(a_row_has_no_proof_until_a_new_version_has_rewritten_it) {
  test_gateway at;
  fill_cities(at, 1);
  at.node.redeclare([](contracts::contract& changed) {
    std::ranges::find(changed.tables, "cities", &contracts::table::name)->conversion =
        contracts::row_conversion{.since = {1, UINT32_MAX}};
  });

  const auto answer = at.get("/v1/tables/divisions.cities/rows/1000/proof");

  BOOST_TEST(answer.get().status == 503u);
  BOOST_TEST(answer.get().body.find("not rewritten") != std::string::npos, answer.get().body);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace gateway_reads_tests
