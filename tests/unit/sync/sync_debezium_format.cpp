// The values of Debezium's events are exact or refused, in both directions.
#include "tools/sync/debezium/encoder.hpp"
#include "tools/sync/model/binding.hpp"

#include <boost/test/unit_test.hpp>

namespace sync_debezium_format_tests {

using namespace tallymesh;
using namespace tallymesh::tally;
using namespace tallymesh::tally::sync::debezium;
using tallymesh::tally::sync::debezium::event;

/// An insert into a table with the one column v.
event insert_with(const std::string& schema, const std::string& content,
                  const std::string& connector = "postgresql",
                  const std::string& placeholder = "") {
  const auto text = R"({"schema":{"fields":[{"field":"after","fields":[{"field":"v",)" + schema
                    + R"(}]}]},"payload":{"op":"c","after":{"v":)" + content
                    + R"(},"source":{"connector":")" + connector
                    + R"(","file":"b.1","pos":4,"sequence":"[\"1\",\"2\"]","lsn":2}}})";
  return decoder(placeholder).decode({.value = text});
}

/// "!" for one that cannot be read.
std::string text_of(const std::string& schema, const std::string& content,
                    const std::string& connector = "postgresql") {
  const auto cell = unpacked(insert_with(schema, content, connector).after.at(0).second);
  return !cell ? "(unavailable)" : text::is_unreadable(cell->type) ? "!" : cell->text;
}

std::string semantic(const std::string& type, const std::string& name,
                     const std::string& parameters = "") {
  return R"("type":")" + type + R"(","name":")" + name + R"(","parameters":{)" + parameters
         + "}";
}
std::string decimal_with(int scale) {
  return semantic("bytes", "org.apache.kafka.connect.data.Decimal",
                  R"("scale":")" + std::to_string(scale) + '"');
}
std::string source_type(const std::string& type, const std::string& name) {
  return semantic(type, "", R"("__debezium.source.column.type":")" + name + '"');
}

BOOST_AUTO_TEST_CASE(decimals_keep_all_digits) {
  BOOST_TEST(text_of(decimal_with(10), R"("9rZPCQ/9zOw7tm+xM5i66w==")")
             == "-1234567890123456789012345678.0123456789");
  BOOST_TEST(text_of(decimal_with(2), R"("gA==")") == "-1.28");
  BOOST_TEST(text_of(decimal_with(3), R"("AA==")") == "0.000");
  BOOST_TEST(text_of(decimal_with(-2), R"("BQ==")") == "500");
  // With decimal.format=NUMERIC. As a text, the first one would also be Base64.
  BOOST_TEST(text_of(decimal_with(0), "1234") == "1234");
  BOOST_TEST(text_of(decimal_with(2), "12345678901234567890.12") == "12345678901234567890.12");
  BOOST_TEST(text_of(R"("type":"double")", "0.30000000000000004") == "0.30000000000000004");
}

BOOST_AUTO_TEST_CASE(times_before_1970_are_exact_and_infinity_is_refused) {
  const auto timestamp = semantic("int64", "io.debezium.time.MicroTimestamp");
  BOOST_TEST(text_of(timestamp, "-1") == "1969-12-31T23:59:59.999999");
  BOOST_TEST(text_of(timestamp, "9223372036854775807") == "!");
  BOOST_TEST(text_of(semantic("int32", "io.debezium.time.Date"), "-719162") == "0001-01-01");
  BOOST_TEST(text_of(semantic("int32", "io.debezium.time.Date"), "2146033979") == "!");
  BOOST_TEST(text_of(semantic("int64", "io.debezium.time.MicroTime"), "-3020398500000", "mysql")
             == "-838:59:58.5");
}

BOOST_AUTO_TEST_CASE(intervals_have_the_text_of_postgresql) {
  BOOST_TEST(interval_text("P0Y1M-2DT0H0M0.5S") == "1 mon -2 days +00:00:00.5");
  BOOST_TEST(interval_text("P2Y0M0DT-100H-2M0S") == "2 years -100:02:00");
  BOOST_TEST(interval_text("PT0S") == "00:00:00");
}

BOOST_AUTO_TEST_CASE(a_negative_bigint_of_mysql_needs_the_type_of_its_column) {
  BOOST_TEST(text_of(source_type("int64", "BIGINT UNSIGNED"), "-1", "mysql")
             == "18446744073709551615");
  BOOST_TEST(text_of(source_type("int64", "BIGINT"), "-1", "mysql") == "-1");
  BOOST_TEST(text_of(R"("type":"int64")", "-1", "mysql") == "!");
}

BOOST_AUTO_TEST_CASE(types_that_the_producer_has_rounded_are_refused) {
  for (const auto& schema :
       {source_type("double", "NUMERIC"), semantic("int64", "io.debezium.time.MicroDuration"),
        semantic("int64", "org.apache.kafka.connect.data.Timestamp",
                 R"("__debezium.source.column.scale":"6")")})
    BOOST_TEST(text_of(schema, "1") == "!", schema);
}

BOOST_AUTO_TEST_CASE(each_form_of_the_placeholder_is_unavailable) {
  const std::string placeholder = "__debezium_unavailable_value";
  std::string numbers;
  for (const char c : placeholder)
    numbers += (numbers.empty() ? "[" : ",") + std::to_string(c);
  for (const auto& [schema, content] : std::map<std::string, std::string>{
           {R"("type":"string")", '"' + placeholder + '"'},
           {R"("type":"bytes")", '"' + to_base64(as_bytes(placeholder)) + '"'},
           {R"("type":"array","items":{"type":"string"})", "[\"" + placeholder + "\"]"},
           {source_type("string", "HSTORE"), json::serialize(json::value(json::serialize(
                                                 json::object{{placeholder, placeholder}})))},
           {R"("type":"map")", json::serialize(json::object{{placeholder, placeholder}})},
           {source_type("string", "A_DOMAIN"), '"' + to_hex(as_bytes(placeholder)) + '"'},
           {source_type("array", "_UUID"), R"(["b68a35a7-17ad-35b3-af2a-ae46edb4545a"])"},
           {R"("type":"array","items":{"type":"int32"})", numbers + "]"}})
    BOOST_TEST(text_of(schema, content) == "(unavailable)", schema);
}

BOOST_AUTO_TEST_CASE(a_configured_placeholder_has_the_same_forms) {
  for (const auto* configured : {"n/a", "hex:6E2F61"})
    for (const auto* content :
         {R"("n/a")", R"("bi9h")", R"(["n/a"])", "[110,47,97]", R"("{\"n/a\": \"n/a\"}")"})
      BOOST_TEST(!unpacked(insert_with(R"("type":"string")", content, "postgresql", configured)
                               .after.at(0)
                               .second),
                 content);
}

BOOST_AUTO_TEST_CASE(an_hstore_has_one_text_in_events_and_in_the_database) {
  const std::string expected = R"({"aa":null,"b":"x\"\\, y"})";
  BOOST_TEST(text_of(semantic("string", "io.debezium.data.Json",
                              R"("__debezium.source.column.type":"HSTORE")"),
                     json::serialize(json::value(R"({"b":"x\"\\, y","aa":null})")))
             == expected);
  BOOST_TEST(hstore_as_json(R"("b"=>"x\"\\, y", "aa"=>NULL)") == expected);
  BOOST_TEST(hstore_as_json("") == "{}");
  for (const auto* other : {R"("a=>b")", R"({"b": 1, "a": 2})"})
    BOOST_TEST(hstore_as_json(other) == other);
}

BOOST_AUTO_TEST_CASE(a_text_that_mentions_the_placeholder_is_a_value) {
  BOOST_TEST(text_of(R"("type":"string")", R"("see __debezium_unavailable_value")")
             == "see __debezium_unavailable_value");
}

BOOST_AUTO_TEST_CASE(arrays_that_have_no_placeholder_are_refused) {
  const auto array_of = [](const std::string& type) {
    return source_type("array", type) + R"(,"items":{"type":"string"})";
  };
  BOOST_TEST(text_of(array_of("_TEXT"), R"(["a"])") == "{a}");
  BOOST_TEST(text_of(array_of("_INET"), R"(["10.0.0.1"])") == "!");
  BOOST_TEST(text_of(array_of("_TEXT"), "[null,null]") == "!");
}

BOOST_AUTO_TEST_CASE(a_schema_cannot_make_one_value_count_many_times) {
  BOOST_TEST((insert_with(R"("type":"string"},{"field":"v","type":"string")", R"("x")").type
              == event::kind::unreadable));
}

BOOST_AUTO_TEST_CASE(an_untested_producer_has_neither_positions_nor_types_of_its_database) {
  const auto padded = source_type("string", "CHAR");
  BOOST_TEST(text_of(padded, R"("a ")") == "a");
  for (const auto* connector : {"mariadb", R"(postgresql","version":"fork.1)"}) {
    BOOST_TEST(text_of(padded, R"("a ")", connector) == "a ");
    BOOST_TEST((insert_with(padded, "null", connector).position == source_position()));
  }
}

BOOST_AUTO_TEST_CASE(our_events_have_the_values_of_the_chain_and_are_not_read_back) {
  const auto contract =
      contracts::parse(R"(return { contract = "c", version = 1, tables = { t = {
      key = { "k" }, fields = { k = int64, a = decimal{precision=38, scale=10}, b = local_datetime,
      c = date, d = float64, e = bytes{max=4}, f = datetime } } } })",
                       "c.lua")
          .value();
  const auto& declared = contract.tables.front();
  const std::map<std::string, std::string> texts{
      {"a", "-1234567890123456789012345678.0123456789"},
      {"b", "1969-12-31T23:59:59.999999"},
      {"c", "0001-01-01"},
      {"d", "1e-310"},
      {"e", "00ff"},
      {"f", "2026-11-05T08:30:00.000001Z"},
      {"k", "-9223372036854775808"}};
  value_map row;
  for (const auto& [name, text] : texts)
    put(row, name, sync::typed_value(*declared.find_field(name), text).value());
  const encoder writer("chain", "topic", declared,
                       contracts::in_declared_order(declared.fields));
  auto text = writer.event_of('r', nullptr, &row, {});
  BOOST_TEST(decoder().decode({.value = text}).is_ours);

  const std::string connector = R"("connector":"tallymesh")";
  text.replace(text.find(connector), connector.size(), R"("connector":"other")");
  const auto decoded = decoder().decode({.key = writer.key_of(row), .value = text});
  for (const auto& [name, content] : row)
    BOOST_TEST((sync::typed_value(*declared.find_field(name),
                                  unpacked(*find(decoded.after, name))->text)
                    .value()
                == content),
               name);

  put(row, "d", "NaN"); // a consumer would read it as 0
  BOOST_TEST(writer.event_of('c', nullptr, &row, {}).find(R"("omitted":"d")") != text.npos);
}

} // namespace sync_debezium_format_tests
