// SOAP messages of the kinds that Axis 1, Delphi and .NET send, and attacks on them.
#include "actors/gateway/soap/schema_values.hpp"
#include "contracts/rows/dates.hpp"
#include "gateway_fixture.hpp"
#include "messages/text/xml.hpp"

namespace gateway_soap_tests {

using namespace tallymesh;
using namespace tallymesh::gateway;
using namespace tallymesh::gateway::testing;

namespace {

constexpr auto* space_1_1 = "http://schemas.xmlsoap.org/soap/envelope/";
constexpr auto* space_1_2 = "http://www.w3.org/2003/05/soap-envelope";

std::string envelope(const std::string& body, const std::string& header = "",
                     const std::string& space = space_1_1) {
  return "<s:Envelope xmlns:s='" + space + "'><s:Header>" + header + "</s:Header><s:Body>"
         + body + "</s:Body></s:Envelope>";
}

std::string with_token(const std::string& token) {
  return "<w:Security xmlns:w='http://docs.oasis-open.org/wss/2004/01/"
         "oasis-200401-wss-wssecurity-secext-1.0.xsd' s:mustUnderstand='1'><w:UsernameToken>"
         "<w:Username>operator</w:Username><w:Password>"
         + token + "</w:Password></w:UsernameToken></w:Security>";
}

std::string store_city_call(const std::string& fields) {
  return "<Store_cities xmlns='urn:tallymesh:divisions'><row>" + fields
         + "</row></Store_cities>";
}
const std::string changsha =
    "<code>4301</code><name>长沙市</name><provinceCode>43</provinceCode>";

struct soap_client : test_gateway {
  pending_answer send(const std::string& message, const std::string& query = "",
                      const std::string& type = "text/xml; charset=utf-8",
                      const std::string& token = operator_token) {
    return ask("POST", "/soap/divisions" + query, message, type, token);
  }
  /// Sends an operation and executes it.
  text::xml_element execute(const std::string& message) {
    const auto answer = send(message);
    if (!answer.arrived()) executed(node.make_block());
    return content(answer);
  }
  /// What is in the body of the answer.
  static text::xml_element content(const pending_answer& answer) {
    const auto read = text::parse_xml(answer.get().body);
    BOOST_TEST_REQUIRE(read.has_value(), answer.get().body);
    return read->child("Body")->children.at(0);
  }
};

/// The text at "detail/Refused/code"; "-" if there is no such element.
std::string at(const text::xml_element& element, std::string_view path) {
  const auto* x = &element;
  while (!path.empty() && x != nullptr) {
    const auto end = std::min(path.find('/'), path.size());
    x = x->child(path.substr(0, end));
    path.remove_prefix(std::min(end + 1, path.size()));
  }
  return x == nullptr ? "-" : x->text;
}

json::value stored(test_gateway& gateway, const std::string& code) {
  return gateway.get("/v1/tables/divisions.cities/rows/" + code).json().at("row");
}

} // namespace

BOOST_AUTO_TEST_SUITE(gateway_soap)

BOOST_AUTO_TEST_CASE(encoded_messages_of_axis_1_are_understood) {
  soap_client client;
  const auto answer = client.execute(R"(<?xml version="1.0" encoding="UTF-8"?>
<soapenv:Envelope xmlns:soapenv="http://schemas.xmlsoap.org/soap/envelope/"
    xmlns:xsd="http://www.w3.org/2001/XMLSchema" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance">
 <soapenv:Body>
  <ns1:Store_cities soapenv:encodingStyle="http://schemas.xmlsoap.org/soap/encoding/" xmlns:ns1="urn:tallymesh:divisions">
   <row href="#id0"/>
  </ns1:Store_cities>
  <multiRef id="id0" soapenc:root="0" xsi:type="ns2:Row_cities"
      xmlns:soapenc="http://schemas.xmlsoap.org/soap/encoding/" xmlns:ns2="urn:tallymesh:divisions">
   <code xsi:type="soapenc:string">4301</code><name xsi:type="soapenc:string">长沙市</name>
   <provinceCode xsi:type="soapenc:string">43</provinceCode>
   <people href="#id1"/><area href="#id2"/><capital xsi:nil="true"/>
  </multiRef>
  <multiRef id="id1" soapenc:root="0" xsi:type="xsd:long" xmlns:soapenc="http://schemas.xmlsoap.org/soap/encoding/">9223372036854775807</multiRef>
  <multiRef id="id2" soapenc:root="0" xsi:type="xsd:decimal" xmlns:soapenc="http://schemas.xmlsoap.org/soap/encoding/">11819.50</multiRef>
 </soapenv:Body>
</soapenv:Envelope>)");
  BOOST_TEST(answer.name == "Store_citiesResponse");
  BOOST_TEST(at(answer, "return").size() == 32u); // one value, as such clients expect
  const auto row = stored(client, "4301");
  BOOST_TEST(text_of(row, "name") == "长沙市");
  BOOST_TEST(json::serialize(row.at("people")).find("9223372036854775807")
             != std::string::npos);
  BOOST_TEST(text_of(row, "area") == "11819.50");
}

BOOST_AUTO_TEST_CASE(messages_of_delphi_and_dotnet_are_understood) {
  soap_client client;
  client.execute(R"(<?xml version="1.0"?>
<SOAP-ENV:Envelope xmlns:SOAP-ENV="http://schemas.xmlsoap.org/soap/envelope/"><SOAP-ENV:Body
 SOAP-ENV:encodingStyle="http://schemas.xmlsoap.org/soap/encoding/"><NS1:Store_cities xmlns:NS1="urn:tallymesh:divisions"
 ><row href="#1"/></NS1:Store_cities><NS2:Row_cities id="1" xmlns:NS2="urn:tallymesh:divisions"><code>4302</code><name>株洲市</name
 ><provinceCode>43</provinceCode><founded>1951-05-01+08:00</founded></NS2:Row_cities></SOAP-ENV:Body></SOAP-ENV:Envelope>)");
  BOOST_TEST(text_of(stored(client, "4302"), "founded") == "1951-05-01");
  client.execute(R"(<s:Envelope xmlns:s="http://schemas.xmlsoap.org/soap/envelope/"><s:Body>
 <Store_cities xmlns="urn:tallymesh:divisions" xmlns:i="http://www.w3.org/2001/XMLSchema-instance"><row><capital>1</capital
 ><code>4303</code><counted>2026-11-05T08:30:00.1234567+08:00</counted><name>湘潭市</name><people i:nil="true"/><provinceCode>43</provinceCode
 ></row></Store_cities></s:Body></s:Envelope>)");
  const auto row = stored(client, "4303");
  BOOST_TEST(text_of(row, "counted") == "2026-11-05T00:30:00.123456Z");
  BOOST_TEST(row.at("capital").as_bool());
}

BOOST_AUTO_TEST_CASE(a_body_with_two_operations_is_refused) {
  soap_client client;
  const auto fault =
      client.execute(envelope(store_city_call(changsha) + store_city_call(changsha)));
  BOOST_TEST(at(fault, "detail/Refused/reason").find("Transaction") != std::string::npos);
  BOOST_TEST(client.get("/v1/tables/divisions.cities/rows/4301").get().status == 404u);
}

BOOST_AUTO_TEST_CASE(a_reference_to_no_value_does_not_clear_a_field) {
  soap_client client;
  client.execute(envelope(store_city_call(changsha + "<area>1.00</area>")));
  for (const auto* area : {"<area href='#7'/>", "<area href='cid:7'/>", "<area ref='7'/>",
                           "<area id='7' href='#7'/>"}) {
    const auto fault = client.execute(envelope(store_city_call(changsha + area)));
    BOOST_TEST(at(fault, "detail/Refused/reason").find("area refers") != std::string::npos,
               area);
  }
  BOOST_TEST(text_of(stored(client, "4301"), "area") == "1.00");
}

BOOST_AUTO_TEST_CASE(a_local_datetime_can_have_the_forms_of_xml_schema) {
  const auto read = [](const std::string& written) {
    const auto element = *text::parse_xml("<t>" + written + "</t>");
    const auto plain =
        soap::plain_text({.kind = contracts::field_kind::local_datetime}, element);
    return contracts::local_datetime_text(plain).value_or("invalid");
  };
  BOOST_TEST(read("2026-12-31T24:00:00") == "2027-01-01T00:00:00.000000");
  BOOST_TEST(read("2026-12-31T24:00:00.000") == "2027-01-01T00:00:00.000000");
  BOOST_TEST(read("2026-12-31T08:30:00.1234567") == "2026-12-31T08:30:00.123456");
  BOOST_TEST(read("2026-12-31T24:00:00Z") == "invalid");
  BOOST_TEST(read("2026-12-31T24:00:01") == "invalid");
}

BOOST_AUTO_TEST_CASE(faults_name_code_field_and_reason) {
  soap_client client;
  const auto wrong = envelope(store_city_call(changsha + "<people>many</people>"));
  const auto refused = client.send(wrong);
  BOOST_TEST(refused.get().status == 500u); // WS-I Basic Profile
  BOOST_TEST(refused.get().content_type == "text/xml; charset=utf-8");
  const auto fault = client.content(refused);
  BOOST_TEST(at(fault, "faultcode") == "soap:Client");
  BOOST_TEST(at(fault, "detail/Refused/code") == "wrong_type");
  BOOST_TEST(at(fault, "detail/Refused/reason").find("people") != std::string::npos);

  const auto newer =
      client.send(envelope(store_city_call("<x/>"), "", space_1_2), "", "application/soap+xml");
  BOOST_TEST(newer.get().status == 400u);
  BOOST_TEST(newer.get().content_type == "application/soap+xml; charset=utf-8");
  BOOST_TEST(at(client.content(newer), "Code/Value") == "soap:Sender");
  BOOST_TEST(at(client.content(newer), "Detail/Refused/code") == "unknown_field");

  const auto unknown =
      client.send(envelope("<x/>", "<t:Lock xmlns:t='urn:t' s:mustUnderstand='1'/>"));
  BOOST_TEST(at(client.content(unknown), "faultcode") == "soap:MustUnderstand");
  // A page of another site can send this type in the name of a browser's user.
  for (const auto* type : {"text/plain", "text/plain; x=xml"}) {
    const auto plain = client.send(envelope(store_city_call(changsha)), "", type);
    BOOST_TEST_REQUIRE(client.node.pending_count() == 0u);
    BOOST_TEST(at(client.content(plain), "detail/Refused/code") == "unsupported");
  }
}

BOOST_AUTO_TEST_CASE(a_receipt_is_in_the_version_of_the_envelope) {
  soap_client client;
  const auto unused_namespace = "<t:Note xmlns:t='" + std::string(space_1_2) + "'/>";
  const auto answer = client.send(envelope(store_city_call(changsha), unused_namespace));
  client.executed(client.node.make_block());
  BOOST_TEST(answer.get().content_type == "text/xml; charset=utf-8");
}

BOOST_AUTO_TEST_CASE(an_operation_that_is_refused_when_executed_is_a_fault) {
  soap_client client;
  const auto missing =
      client.execute(envelope("<Delete_cities><code>9999</code></Delete_cities>"));
  BOOST_TEST(missing.name == "Fault");
  BOOST_TEST(at(missing, "detail/Refused/height") == "1");
  BOOST_TEST(at(missing, "detail/Refused/id").size() == 32u);
}

BOOST_AUTO_TEST_CASE(a_message_that_is_sent_again_counts_once) {
  soap_client client;
  const std::string id = "<a:MessageID xmlns:a='http://www.w3.org/2005/08/addressing'>"
                         "urn:uuid:6B29FC40-CA47-1067-B31D-00DD010662DA</a:MessageID>";
  const auto first = client.execute(envelope(store_city_call(changsha), id));
  BOOST_TEST(at(first, "receipt/id") == "6b29fc40ca471067b31d00dd010662da");
  const auto again = client.execute(envelope(store_city_call(changsha), id));
  BOOST_TEST(at(again, "receipt/height") == at(first, "receipt/height"));
  const auto other =
      client.execute(envelope(store_city_call(changsha + "<people>1</people>"), id));
  BOOST_TEST(at(other, "detail/Refused/code") == "conflict");
}

BOOST_AUTO_TEST_CASE(a_message_id_need_not_be_a_uuid) {
  soap_client client;
  const auto receipt_id = [&](const std::string& id, const std::string& code) {
    const auto answer = client.execute(
        envelope(store_city_call("<code>" + code
                                 + "</code><name>a</name><provinceCode>43</provinceCode>"),
                 "<a:MessageID xmlns:a='http://www.w3.org/2005/08/addressing'>" + id
                     + "</a:MessageID>"));
    BOOST_TEST(answer.name == "Store_citiesResponse");
    return at(answer, "receipt/id");
  };
  const auto first = receipt_id("urn:order:4711", "4301");
  BOOST_TEST(receipt_id("urn:order:4711", "4301") == first);
  BOOST_TEST(receipt_id("urn:invoice:4711", "4302") != first);
  const auto without_id = receipt_id("", "4303");
  BOOST_TEST(receipt_id("", "4304") != without_id);
}

BOOST_AUTO_TEST_CASE(rows_are_read_by_key_and_by_index) {
  soap_client client;
  client.execute(envelope(store_city_call(changsha + "<area>11819.5</area>")));
  const auto row = client.execute(envelope("<Get_cities><code>4301</code></Get_cities>"));
  BOOST_TEST(at(row, "row/area") == "11819.50");
  BOOST_TEST(at(row, "row/people") == "-");
  const auto page =
      client.execute(envelope("<List_cities><provinceCode>43</provinceCode></List_cities>"));
  BOOST_TEST(at(page, "page/row/name") == "长沙市");
  const auto none = client.execute(envelope("<Get_cities><code>4399</code></Get_cities>"));
  BOOST_TEST(at(none, "detail/Refused/code") == "not_found");
}

BOOST_AUTO_TEST_CASE(an_invalid_flag_of_a_list_is_a_fault) {
  soap_client client;
  for (const auto* flag : {"<last_change>yes</last_change>", "<descending>yes</descending>"}) {
    const auto fault =
        client.execute(envelope("<List_cities>" + std::string(flag) + "</List_cities>"));
    BOOST_TEST(at(fault, "detail/Refused/reason").find("true or false") != std::string::npos,
               flag);
  }
}

BOOST_AUTO_TEST_CASE(a_token_can_be_in_the_message_or_in_basic_authentication) {
  soap_client client;
  const auto list = "<List_cities/>";
  const auto ask = [&](const std::string& token) {
    return client.send(envelope(list, with_token(token)), "", "text/xml", "").get().status;
  };
  BOOST_TEST(ask(operator_token) == 200u);
  request request{.method = "POST", .target = "/soap/divisions", .content_type = "text/xml"};
  request.authorization =
      "Basic bGktbmE6dG9rZW4tb2Ytb3BlcmF0b3ItMDAwMQ=="; // li-na:token-of-operator-0001
  request.body = envelope(list);
  client.handle(request, [](const response& response) { BOOST_TEST(response.status == 200u); });

  // Wrong tokens are limited for each address. Then the body is not even read.
  for (unsigned i = 0; i < failure_limiter::burst; ++i)
    BOOST_TEST(ask("wrong") == 401u);
  request.authorization.clear();
  request.address = "192.0.2.1";
  BOOST_TEST(client.dispatcher.screen(request).refused.has_value());
  BOOST_TEST(client.send(envelope(list)).get().status == 200u);
}

BOOST_AUTO_TEST_CASE(the_wsdl_describes_actions_and_tables_in_one_document) {
  soap_client client;
  const auto answer = client.get("/soap/divisions?wsdl");
  const auto whole = text::parse_xml(answer.get().body);
  BOOST_TEST_REQUIRE(whole.has_value());
  std::vector<std::string> names;
  for (const auto& each : whole->child("portType")->children)
    names.push_back(*each.attribute("name"));
  for (const auto* name :
       {"copy", "Store_cities", "Delete_cities", "Get_cities", "List_cities"})
    BOOST_TEST((std::find(names.begin(), names.end(), name) != names.end()), name);
  // Nobody may delete papers.
  BOOST_TEST((std::find(names.begin(), names.end(), "Delete_papers") == names.end()));
  BOOST_TEST(answer.get().body.find("import") == std::string::npos);
  BOOST_TEST(client.get("/soap/nothing?wsdl").get().status == 404u);
}

BOOST_AUTO_TEST_CASE(a_client_of_a_former_version_gets_the_fields_that_it_knows) {
  soap_client client;
  client.execute(envelope(store_city_call(changsha + "<area>1.00</area>")));
  auto former = std::string(divisions_source);
  const std::string_view field = "area = optional(decimal{scale=2}), ";
  former.erase(former.find(field), field.size());
  const auto parsed = contracts::parse(former, "divisions.lua");
  BOOST_TEST_REQUIRE(parsed.has_value());
  client.node.direct_changes = [&](contracts::transaction& work) {
    const auto& raw = parsed->source.raw;
    value_map row;
    put(row, "digest", bytes(raw.begin(), raw.end()));
    put(row, "source", former);
    BOOST_TEST(work.put("mesh.sources", row).has_value());
    const value_map version{{"contract", "divisions"},
                            {"digest", bytes(raw.begin(), raw.end())},
                            {"height", std::int64_t{0}},
                            {"version", std::int64_t{1}}};
    BOOST_TEST(work.put("mesh.versions", version).has_value());
  };
  client.executed(client.node.make_block());
  const auto get = envelope("<Get_cities><code>4301</code></Get_cities>");
  BOOST_TEST(at(client.content(client.send(get)), "row/area") == "1.00");
  const auto older = client.content(client.send(get, "?digest=" + parsed->source.hex()));
  BOOST_TEST(at(older, "row/area") == "-");
  BOOST_TEST(at(older, "row/name") == "长沙市");
}

/// Half a character in a message made the response unreadable and ended the node.
BOOST_AUTO_TEST_CASE(long_names_are_shortened_in_faults) {
  soap_client client;
  const auto name = std::string(63, 'a') + "中";
  const auto fault = client.content(client.send(envelope("<" + name + "/>")));
  BOOST_TEST(at(fault, "faultstring").find(std::string(63, 'a') + "?") != std::string::npos);
  const auto wrong =
      client.post(R"({"contract":"divisions","action":")" + name + R"(","arguments":{}})");
  BOOST_TEST(is_utf8(wrong.get().body));
}

BOOST_AUTO_TEST_CASE(attacks_are_refused_early) {
  soap_client client;
  const auto is_refused = [&](const std::string& message, std::string_view why) {
    const auto fault = client.content(client.send(message));
    return at(fault, "detail/Refused/reason").find(why) != std::string::npos;
  };
  BOOST_TEST(is_refused("<!DOCTYPE x [<!ENTITY a 'b'>]>" + envelope("<x>&a;</x>"), "DOCTYPE"));
  BOOST_TEST(is_refused("<x/>", "not an envelope"));
  // A thousand references to one long text: a gigabyte, if they were followed.
  std::string fields;
  for (int i = 0; i < 1000; ++i)
    fields += "<f" + std::to_string(i) + " href='#1'/>";
  const auto value = "<v id='1'>" + std::string(1'000'000, 'x') + "</v>";
  BOOST_TEST(is_refused(envelope(store_city_call(fields) + value), "with all references"));
  const auto refers_to_itself = "<code id='1' href='#1'/>";
  BOOST_TEST(is_refused(envelope(store_city_call(refers_to_itself)), "code"));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace gateway_soap_tests
