// Webhooks without a network: signatures, pauses, targets, and what administrators can do.
// tests/end_to_end/webhooks delivers events.
#include "gateway_fixture.hpp"

#include <iterator>
#include <sodium.h>

namespace gateway_webhooks_tests {

using namespace tallymesh;
using namespace tallymesh::gateway;
using namespace tallymesh::gateway::testing;

namespace {

/// Checks a signature as a target does, with the text of a public key.
bool is_signed(const webhook_message& delivered_webhook, std::string_view signature,
               const std::string& key) {
  const auto text =
      delivered_webhook.id + "." + delivered_webhook.timestamp + "." + delivered_webhook.body;
  const auto raw = from_base64(signature.substr(4)).value(); // "v1a,"
  return crypto_sign_verify_detached(raw.data(), as_bytes(text).data(), text.size(),
                                     from_base64(key.substr(5))->data()) // "whpk_"
         == 0;
}

/// Why a webhook must not reach an address; "" if it may.
std::string refusal_of(const std::string& url, const std::string& address,
                       const configs::webhook_targets& allowed = {}) {
  return why_refused(*webhook_target::from_url(url), *configs::ip_address_from_text(address),
                     allowed);
}

struct webhook_gateway {
  storage::testing::temporary_directory folder;
  test_gateway at{{}, {folder / "webhooks", "test", {}}};

  test_gateway::pending_answer add(const std::string& query = "",
                                   const std::string& token = operator_token) {
    return at.ask("POST", "/v1/webhooks?url=https://erp.example.com/events" + query, {}, {},
                  token);
  }
};

} // namespace

BOOST_AUTO_TEST_SUITE(gateway_webhooks)

BOOST_AUTO_TEST_CASE(both_keys_sign_during_a_rotation) {
  webhook to;
  to.keys = {{signing_key::generate()}, {signing_key::generate()}};
  to.former_key_until_ms = 2000;
  const chain_event event{{75, 1}, 1'700'000'000'123, block_event{2, 3}};
  const auto during = make_message(to, "tallymesh://test/hq", event, 1999);
  const auto signatures_in = [](const webhook_message& message) {
    std::istringstream words(message.signatures); // v1 and v1a of each key
    return std::vector<std::string>(std::istream_iterator<std::string>(words), {});
  };
  const auto both = signatures_in(during);
  BOOST_TEST_REQUIRE(both.size() == 4u);
  BOOST_TEST(is_signed(during, both[1], public_text(to.keys[0])));
  BOOST_TEST(is_signed(during, both[3], public_text(to.keys[1])));
  const auto later = make_message(to, "tallymesh://test/hq", event, 2000);
  BOOST_TEST_REQUIRE(signatures_in(later).size() == 2u);
  BOOST_TEST(is_signed(later, signatures_in(later)[1], public_text(to.keys[0])));
  BOOST_TEST(later.id == "75-1");
  BOOST_TEST(json::parse(later.body)
             == json::parse(R"({"specversion":"1.0","id":"75-1","source":"tallymesh://test/hq",
                  "type":"tallymesh.block","time":"2023-11-14T22:13:20.123Z",
                  "datacontenttype":"application/json",
                  "data":{"height":75,"time_ms":1700000000123,"operations":2,"changes":3}})"));
}

BOOST_AUTO_TEST_CASE(pauses_grow_to_an_hour_and_end_after_75_hours) {
  for (const double jitter : {0.0, 0.5, 1.0}) {
    retry_count count;
    std::chrono::milliseconds total{0};
    while (const auto pause = count.failed(jitter, {})) {
      BOOST_TEST(pause->count() <= 72 * 60 * 1000);
      total += *pause;
    }
    BOOST_TEST((total == std::chrono::hours(75)));
    BOOST_TEST(count.failures < 110u);
  }
  retry_count asked;
  BOOST_TEST((asked.failed(0.5, std::chrono::hours(2)) == std::chrono::hours(2)));
  BOOST_TEST((asked.failed(0.5, std::chrono::hours(1000)) == std::chrono::hours(73)));
  BOOST_TEST(!asked.failed(0.5, {}));
  constexpr std::int64_t new_year_ms = 1'798'761'600'000;
  BOOST_TEST((retry_after_in("120", 0) == std::chrono::seconds(120)));
  BOOST_TEST((retry_after_in("Fri, 01 Jan 2027 00:00:30 GMT", new_year_ms)
              == std::chrono::seconds(30)));
  BOOST_TEST(!retry_after_in("soon", 0));
}

BOOST_AUTO_TEST_CASE(private_addresses_and_plain_http_need_permission) {
  for (const auto* address :
       {"127.0.0.1", "10.1.2.3", "172.31.0.1", "192.168.1.1", "169.254.169.254", "100.64.0.1",
        "0.0.0.0", "224.0.0.1", "255.255.255.255", "::1", "::", "fe80::1", "fd00::1",
        "::ffff:127.0.0.1", "64:ff9b::7f00:1", "2002:7f00:1::", "::127.0.0.1"})
    BOOST_TEST(!refusal_of("https://a.example", address).empty(), address);
  for (const auto* address : {"93.184.216.34", "172.32.0.1", "2606:2800:220:1::1"}) {
    BOOST_TEST(refusal_of("https://a.example", address).empty(), address);
    BOOST_TEST(!refusal_of("http://a.example", address).empty(), address);
  }
  const configs::webhook_targets allowed{
      {"erp.example"}, {*configs::network::from_text("10.1.0.0/20")}, {}};
  BOOST_TEST(refusal_of("http://ERP.example", "127.0.0.1", allowed).empty());
  BOOST_TEST(refusal_of("http://a.example", "10.1.15.255", allowed).empty());
  BOOST_TEST(!refusal_of("http://a.example", "10.1.16.0", allowed).empty());
  BOOST_TEST(!refusal_of("https://erp.example.evil.example", "10.2.0.1", allowed).empty());
}

BOOST_AUTO_TEST_CASE(only_plain_urls_are_accepted) {
  const auto target = webhook_target::from_url("https://[2001:db8::1]:8443?a=b");
  BOOST_TEST_REQUIRE(target.has_value());
  BOOST_TEST(target->address.to_text() == "[2001:db8::1]:8443");
  BOOST_TEST(target->path == "/?a=b");
  BOOST_TEST(webhook_target::from_url("http://a.example/x")->address.port == 80u);
  BOOST_TEST(webhook_target::from_url("http://a.example/e?tags[]=a|b")->path
             == "/e?tags[]=a|b");
  for (const auto* url :
       {"", "ftp://a.example/", "https://", "https:///x", "https://me@a.example/",
        "https://a.example:0/", "https://a.example:x/", "https://a.example/#b",
        "https://a.example/\r\nx: y", "https://a.example\\@b.example/", "//a.example"})
    BOOST_TEST(!webhook_target::from_url(url).has_value(), url);
}

BOOST_AUTO_TEST_CASE(webhooks_survive_a_restart) {
  webhook_gateway one;
  const auto added = one.add("&table=divisions.cities&record=1001&kinds=change&after=7-2");
  BOOST_TEST_REQUIRE(added.get().status == 201u, added.get().body);
  const auto id = text_of(added.json(), "id");
  auto rotated = one.at.ask("POST", "/v1/webhooks/" + id + "/rotation").json();
  BOOST_TEST(rotated.at("secret") != added.json().at("secret"));
  rotated.as_object().erase("secret"); // lists do not show it
  BOOST_TEST(rotated.at("public_keys").as_array().size() == 2u);
  BOOST_TEST(rotated.at("public_keys").at(1) == added.json().at("public_keys").at(0));

  test_gateway next{{}, {one.folder / "webhooks", "test", {}}};
  BOOST_TEST_REQUIRE(next.webhooks.start().has_value());
  const auto all = next.get("/v1/webhooks").json();
  BOOST_TEST_REQUIRE(all.as_array().size() == 1u);
  BOOST_TEST(all.at(0) == rotated);
  BOOST_TEST(next.ask("DELETE", "/v1/webhooks/" + id).get().status == 200u);
  BOOST_TEST(next.get("/v1/webhooks").json().as_array().empty());
  BOOST_TEST(next.ask("DELETE", "/v1/webhooks/" + id).get().status == 404u);
}

BOOST_AUTO_TEST_CASE(a_webhook_goes_back_to_a_recovery_once) {
  sealed_block base;
  base.content.height = 9;
  const std::vector plans{recovery_plan::make(base, {})};
  const event_place early{5, 1}, lost{12, 3}, recovery{10, 0};
  BOOST_TEST((early.kept_by(plans, {}) == early));
  BOOST_TEST((lost.kept_by(plans, {}) == recovery));
  BOOST_TEST((lost.kept_by(plans, plans[0].block->id) == lost));
  base.content.height = 6;
  const std::vector replaced{plans[0], recovery_plan::make(base, {})};
  BOOST_TEST(lost.kept_by(replaced, {}).height == 7u);
}

BOOST_AUTO_TEST_CASE(only_administrators_change_webhooks) {
  webhook_gateway one;
  BOOST_TEST(one.add("", reader_token).get().status == 403u);
  BOOST_TEST(one.at.get("/v1/webhooks", reader_token).get().status == 403u);
  BOOST_TEST(one.add("&table=divisions.nothing").get().status == 404u);
  BOOST_TEST(one.add("&table=divisions.secret").get().status == 403u);
  BOOST_TEST(one.at.ask("POST", "/v1/webhooks?url=https://127.0.0.1/").get().status == 403u);
  BOOST_TEST(one.at.ask("POST", "/v1/webhooks").get().status == 400u);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace gateway_webhooks_tests
