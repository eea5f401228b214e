// XML messages with the mapping that configs/examples ships.
#include "configs/mapping/answer_template.hpp"
#include "configs/mapping/mapping.hpp"
#include "configs/xml/exchange.hpp"
#include "messages/results/action_result.hpp"
#include "messages/text/xml.hpp"

#include <boost/json.hpp>
#include <boost/test/unit_test.hpp>

using namespace tallymesh;
namespace xml = configs::xml;

namespace {

const std::string folder = TALLYMESH_SOURCE_DIR "/configs/examples/messages/";

xml::exchange::mapping_ptr example() {
  static const auto parsed = configs::mapping::open(folder + "interboss.toml");
  BOOST_TEST_REQUIRE(parsed.has_value(), parsed.error().context);
  return parsed->messages();
}

std::string replaced(std::string text, std::string_view needle, std::string_view with) {
  const auto at = text.find(needle);
  BOOST_TEST_REQUIRE(at != text.npos);
  return text.replace(at, needle.size(), with);
}

/// A flat message: its content is not a document of its own.
const std::string flat = R"(<?xml version="1.0"?>
<m><TestFlag>0</TestFlag><BIPCode>BIP9T001</BIPCode><ActivityCode>T9000001</ActivityCode>
<TransIDO>7</TransIDO><RecordID>R1</RecordID><Day>20261105</Day><FromProv>100</FromProv>
<ToProv>250</ToProv><Service>01</Service><Quantity>5</Quantity></m>)";

xml::exchange sent(std::string body, std::string type = "application/xml",
                   std::string_view sender = "boss250") {
  return {example(), sender, type, body};
}

std::string json_of(const xml::exchange& given) {
  return boost::json::serialize(contracts::to_json(given.operation()));
}

/// The operation without its id, or the answer's code and description.
std::string meaning(const xml::exchange& given) {
  if (!given.refused()) return json_of(given).substr(json_of(given).find("\"contract\""));
  const auto answer = text::parse_xml(given.answer(*given.refused()).text);
  BOOST_TEST_REQUIRE(answer.has_value(), answer.error().context);
  const auto* response = answer->child("Response");
  return response->child("RspCode")->text + " " + response->child("RspDesc")->text;
}

const std::string expected =
    R"("contract":"interconnect","action":"report","arguments":{"day":"2026-11-05",)"
    R"("from_province":"11","quantity":"5","record_id":"R1","service":"voice","to_province":"32"}})";

std::string id_of(const xml::exchange& given) { return json_of(given).substr(0, 41); }

} // namespace

BOOST_AUTO_TEST_SUITE(xml_messages)

BOOST_AUTO_TEST_CASE(a_message_means_the_same_in_every_form) {
  BOOST_TEST(meaning(sent(flat)) == expected);
  std::string encoded;
  for (const char c : flat)
    encoded += "%" + to_hex(as_bytes(std::string_view(&c, 1)));
  BOOST_TEST(meaning(sent("xml=" + encoded, "application/x-www-form-urlencoded")) == expected);
  BOOST_TEST(meaning(sent("--b\r\nContent-Type: text/xml\r\n\r\n" + encoded + "\r\n--b--\r\n",
                          "multipart/form-data; boundary=b"))
             == expected);
  const auto named = replaced(flat, "R1", "\xB3\xA4"); // 长 in GBK
  BOOST_TEST(meaning(sent(named, "text/xml; charset=GBK")) == replaced(expected, "R1", "长"));
  BOOST_TEST(meaning(sent(named, "text/xml; charset=UTF-8")).starts_with("0105 "));
}

BOOST_AUTO_TEST_CASE(a_part_with_a_bad_escape_is_not_skipped) {
  const std::string start = "--b\r\nContent-Type: text/xml\r\n\r\n";
  const auto answer = meaning(sent(start + flat + "\r\n" + start + "%3Ca%zz\r\n--b--\r\n",
                                   "multipart/form-data; boundary=b"));
  BOOST_TEST(answer.find("not valid percent-encoded text") != answer.npos, answer);
}

BOOST_AUTO_TEST_CASE(a_row_that_is_stored_again_counts_as_done) {
  receipt unchanged;
  unchanged.result = outcome::no_change;
  BOOST_TEST(xml::verdict_of(unchanged).outcome == "done");
}

BOOST_AUTO_TEST_CASE(the_id_belongs_to_one_system_and_one_number) {
  const auto first = id_of(sent(flat));
  BOOST_TEST(id_of(sent(replaced(flat, "<Quantity>5", "<Quantity>6"))) == first);
  BOOST_TEST(id_of(sent(replaced(flat, "<TransIDO>7", "<TransIDO>8"))) != first);
  BOOST_TEST(id_of(sent(flat, "text/xml", "boss531")) != first);
  BOOST_TEST(meaning(sent(replaced(flat, "<m>", "<m><MsgSender>5311</MsgSender>")))
             == R"(0105 MsgSender is "5311", expected "2501")");
  BOOST_TEST(
      meaning(sent(flat, "text/xml", "reader")).starts_with("0105 the mapping does not"));
}

BOOST_AUTO_TEST_CASE(mistakes_are_answered_with_the_senders_codes) {
  const auto answer_with = [](std::string_view needle, std::string_view with) {
    return meaning(sent(replaced(flat, needle, with)));
  };
  BOOST_TEST(answer_with("<TransIDO>7</TransIDO>", "")
             == "0105 TransIDO is missing; it names the transaction");
  BOOST_TEST(answer_with("<TestFlag>0", "<TestFlag>1")
             == R"(0105 TestFlag is "1", expected "0")");
  BOOST_TEST(answer_with("BIP9T001", "BIP9T002").starts_with("0126 "));
  BOOST_TEST(answer_with("20261105", "soon") == R"(0106 Day: "soon" is not a date)");
  BOOST_TEST(answer_with("<Day>", "<Day>20261106</Day><Day>")
             == "0106 there are several elements Day with different texts");
}

BOOST_AUTO_TEST_CASE(attacks_are_refused_in_the_senders_envelope) {
  std::string deep;
  for (int i = 0; i < 100'000; ++i)
    deep += "<a>";
  for (const auto& each :
       {std::string("<!DOCTYPE a [<!ENTITY b 'bb'>]><a>&b;</a>"), deep, std::string(),
        std::string("--"),
        replaced(flat, "<TransIDO>7", "<TransIDO>" + std::string(1'000'000, '7'))})
    BOOST_TEST(meaning(sent(each)).starts_with("0105 "));
  BOOST_TEST(meaning(sent("--b\r\n", "multipart/form-data; boundary=b")).starts_with("0105 "));
}

BOOST_AUTO_TEST_CASE(texts_of_a_message_cannot_change_the_answer) {
  const auto given = sent(replaced(flat, "<TransIDO>7", "<TransIDO>]]&gt;&lt;RspCode&gt;长"));
  xml::verdict refused;
  refused.code = configs::answer_code::refused;
  refused.outcome = "other";
  refused.reason = "]]><RspCode>0000</RspCode>";
  const auto body = given.answer(refused).text;
  BOOST_TEST(body.find("长") == body.npos); // readable in every encoding
  const auto answer = text::parse_xml(body);
  BOOST_TEST_REQUIRE(answer.has_value(), answer.error().context);
  BOOST_TEST(answer->child("TransInfo")->child("TransIDO")->text == "]]><RspCode>长");
  BOOST_TEST(answer->child("TransInfo")->child("TransIDH") == nullptr); // was not executed
  const auto content = text::parse_xml(answer->child("SvcCont")->text);
  BOOST_TEST_REQUIRE(content.has_value(), content.error().context);
  BOOST_TEST(content->child("RspCode")->text == "2A99");
  BOOST_TEST(content->child("RspInfo")->text == refused.reason);
}

BOOST_AUTO_TEST_CASE(two_values_together_cannot_end_a_cdata_section) {
  const auto form = configs::answer_template::parse("<a><![CDATA[{A}{B}]]></a>");
  BOOST_TEST_REQUIRE(form.has_value());
  const std::string both = "]]><b/><![CDATA[";
  for (const std::size_t split : {1u, 2u}) {
    const auto answer = text::parse_xml(form->fill([&](const configs::placeholder& asked) {
      return std::optional(asked.name == "A" ? both.substr(0, split) : both.substr(split));
    }));
    BOOST_TEST_REQUIRE(answer.has_value());
    BOOST_TEST(answer->children.empty());
    BOOST_TEST(answer->text == both);
  }
}

BOOST_AUTO_TEST_CASE(a_value_in_an_answer_is_exact_or_a_fault) {
  const auto parsed = configs::mapping::parse(
      replaced(*configs::read_file(folder + "interboss.toml"), "<Response>",
               "<Name is='{$event.said.name}'>{$event.said.name}</Name><Response>"),
      folder + "m.toml");
  BOOST_TEST_REQUIRE(parsed.has_value(), parsed.error().context);
  const xml::exchange given(parsed->messages(), "boss250", "", flat);
  xml::verdict done;
  done.code = configs::answer_code::done;
  const auto& name = done.events["said.name"] = "it's\r\n\ta";
  const auto exact = text::parse_xml(given.answer(done).text);
  BOOST_TEST_REQUIRE(exact.has_value(), exact.error().context);
  BOOST_TEST(exact->child("Name")->text == name);
  BOOST_TEST(*exact->child("Name")->attribute("is") == name);
  for (const auto* unwritable : {"a\x01", "\xEF\xBF\xBF"}) {
    done.events["said.name"] = unwritable;
    const auto fault = given.answer(done);
    BOOST_TEST(!fault.is_complete);
    BOOST_TEST(text::parse_xml(fault.text).has_value());
  }
}

BOOST_AUTO_TEST_CASE(the_answer_of_a_transaction_can_repeat_an_element_of_the_message) {
  const auto parsed =
      configs::mapping::parse(replaced(*configs::read_file(folder + "interboss.toml"),
                                       "<RspInfo>", "<Day>{Day}</Day><RspInfo>"),
                              folder + "m.toml");
  BOOST_TEST_REQUIRE(parsed.has_value(), parsed.error().context);
  const xml::exchange given(parsed->messages(), "boss250", "", flat);
  const auto answer = text::parse_xml(given.answer(xml::verdict_of(receipt{})).text);
  BOOST_TEST_REQUIRE(answer.has_value(), answer.error().context);
  BOOST_TEST(answer->child("SvcCont")->text.find("<Day>20261105</Day>") != std::string::npos);
}

BOOST_AUTO_TEST_CASE(an_answer_has_what_the_action_has_returned) {
  const auto parsed =
      configs::mapping::parse(replaced(*configs::read_file(folder + "interboss.toml"),
                                       "<Response>", "<Name>{$returned.name}</Name><Response>"),
                              folder + "m.toml");
  BOOST_TEST_REQUIRE(parsed.has_value(), parsed.error().context);
  const xml::exchange given(parsed->messages(), "boss250", "", flat);
  const auto answer_with = [&](const char* name) {
    receipt executed;
    add_result(executed, value_map{{"name", name}}, {}, {});
    return given.answer(xml::verdict_of(executed));
  };
  BOOST_TEST(answer_with("Ann").text.find("<Name>Ann</Name>") != std::string::npos);
  const auto incomplete = answer_with("a\x01");
  BOOST_TEST(!incomplete.is_complete);
  BOOST_TEST(incomplete.text.find("<Name>") == std::string::npos);
  const auto code_in = [](const xml::answer_document& answer) {
    return text::parse_xml(answer.text).value().child("Response")->child("RspCode")->text;
  };
  BOOST_TEST(code_in(incomplete) == code_in(answer_with("Ann"))); // the change was made
}

BOOST_AUTO_TEST_CASE(a_mistake_in_the_mapping_is_named_with_its_line) {
  const auto text = *configs::read_file(folder + "interboss.toml");
  const auto fault = [&](std::string_view needle, std::string_view with) {
    const auto changed = replaced(text, needle, with);
    const auto parsed = configs::mapping::parse(changed, folder + "m.toml");
    BOOST_TEST_REQUIRE(!parsed.has_value());
    const auto line =
        1
        + std::count(changed.begin(),
                     changed.begin() + static_cast<std::ptrdiff_t>(changed.find(with)), '\n');
    const auto start = folder + "m.toml:" + std::to_string(line) + ": ";
    BOOST_TEST(parsed.error().context.starts_with(start), parsed.error().context);
    return parsed.error().context.substr(std::min(start.size(), parsed.error().context.size()));
  };
  BOOST_TEST(fault("wait_ms = 2500", "wait_ms = 0").starts_with("message.wait_ms: "));
  BOOST_TEST(
      fault("busy      = { RspType", "busy      = { RspTyp").starts_with("message.codes.busy"));
  BOOST_TEST(fault("\"interconnect.report\"", "\"report\"").find("action: ")
             != std::string::npos);
  BOOST_TEST(fault("table = \"province\"", "table = \"provinces\"")
                 .starts_with("transaction.arguments.from_province"));
  const auto broken =
      configs::mapping::parse(replaced(text, "</BIPType>", "</BIPTyp>"), folder + "m.toml");
  BOOST_TEST(broken.error().context.find("message.answer: is not a well-formed")
             != std::string::npos);
}

BOOST_AUTO_TEST_SUITE_END()
