// The vectors that the libraries in Java and Python pass, too: tests/clients/vectors.json.
#include "contracts/json/json_in.hpp"
#include "messages/encoding/encoding.hpp"
#include "tests/unit/client/server.hpp"
#include "tools/client/declaration.hpp"
#include "tools/client/request_signer.hpp"

#include <atomic>
#include <boost/json/parse.hpp>
#include <boost/json/serialize.hpp>
#include <boost/test/unit_test.hpp>
#include <fstream>

namespace vector_tests {

namespace json = boost::json;
namespace client = tallymesh::client;
namespace contracts = tallymesh::contracts;
namespace fixture = tallymesh::client::fixture;
using tallymesh::to_hex;
using tallymesh::text::text_at;

struct shared_vectors {
  static std::string read_file(const std::string& name) {
    std::ifstream in(CLIENTS_DIRECTORY "/" + name);
    return {std::istreambuf_iterator<char>(in), {}};
  }
  static std::array<std::uint8_t, 32> raw_of(const std::string& hex) {
    std::array<std::uint8_t, 32> raw{};
    std::ranges::copy(tallymesh::from_hex(hex).value(), raw.begin());
    return raw;
  }

  const json::value vectors = json::parse(read_file("vectors.json"));
  const std::string source = read_file("libraries/shop.lua");
  const contracts::contract shop = contracts::parse(source, "shop", {}, {}).value();
  const client::session self =
      tallymesh::api::from_json<client::session>(vectors.at("session")).value();
  const tallymesh::digest chain{raw_of(self.chain)};
  const tallymesh::signing_key key =
      tallymesh::signing_key::from_seed(raw_of(text_at(vectors, "seed")));

  const json::array& all(std::string_view name) const { return vectors.at(name).as_array(); }

  /// As request_signer reads it.
  tallymesh::result<tallymesh::operation> typed(const json::value& request) const {
    const auto author = client::principal_of(self);
    return contracts::operation_reader({.find_contract = [&](auto) { return &shop; },
                                        .author = author,
                                        .lane = author.home,
                                        .is_before_signing = true})
        .read_json(json::serialize(request))
        .content;
  }
};

BOOST_FIXTURE_TEST_SUITE(vectors_of_all_libraries, shared_vectors)

BOOST_AUTO_TEST_CASE(ids_have_one_spelling) {
  for (const auto& each : all("ids")) {
    const auto id = tallymesh::operation_id::from_hex(text_at(each, "given"));
    BOOST_TEST((id ? json::value(id->hex()) : json::value()) == each.at("id"));
  }
}

BOOST_AUTO_TEST_CASE(each_value_of_a_key_is_escaped) {
  fixture::server gateway([](const fixture::received_request& request) {
    return fixture::problem_answer(400, request.path);
  });
  for (const auto& each : all("keys"))
    BOOST_TEST(client::connection(gateway.target())
                   .find_row("shop.notes", client::texts_of(each.at("key")))
                   .error()
                   .reason
               == "/v1/tables/shop.notes/rows/" + text_at(each, "path"));
}

BOOST_AUTO_TEST_CASE(values_are_exact_or_refused) {
  for (const auto& each : all("values"))
    BOOST_TEST_CONTEXT(each) {
      const auto field = text_at(each, "field");
      const auto store = typed(json::parse(
          client::operation::store({"shop", "samples"}, {{"id", 1}, {field, each.at("given")}})
              .to_json()));
      BOOST_TEST(store.has_value() == !each.at("text").is_null());
      if (!store) continue;
      const auto arguments = store->arguments.decoded();
      const auto& row = *tallymesh::find(arguments, "row")->as<tallymesh::value_map>();
      BOOST_TEST(tallymesh::find(row, field)->to_text() == text_at(each, "text"));
      BOOST_TEST(to_hex(tallymesh::encode(*tallymesh::find(row, field)))
                 == text_at(each, "encoding"));
    }
}

/// Why `action` on a table with a hidden, renamed field is refused; empty if it is not.
static std::string refusal_on_staff(const std::string& action, const std::string& arguments) {
  const std::string staff = R"(return { contract = "staff", version = 1, tables = { people = {
    key = {"id"}, fields = { id = int64, pay = optional(int64) }, hide = { pay = {"hq"} },
    renamed = { wage = "pay" }, aliases = {"wage"},
    read = {"anyone"}, store = {"anyone"}, erase = {"anyone"} } } })";
  const contracts::contract declared = contracts::parse(staff, "staff", {}, {}).value();
  const contracts::principal author{
      .name = "clerk", .party = "coop", .scopes = contracts::scope_set::all()};
  const auto request = R"({"id":")" + std::string(32, '1')
                       + R"(","contract":"staff","action":")" + action
                       + R"(","arguments":{"table":"people",)" + arguments + "}}";
  const auto checked =
      contracts::operation_reader({.find_contract = [&](auto) { return &declared; },
                                   .author = author,
                                   .lane = author.home,
                                   .is_before_signing = true})
          .read_json(request)
          .content;
  return checked ? std::string() : checked.error().context;
}

BOOST_AUTO_TEST_CASE(a_condition_on_a_hidden_field_is_refused_under_its_alias) {
  BOOST_TEST(refusal_on_staff("store", R"("row":{"id":1},"expect":"present")") == "");
  BOOST_TEST(refusal_on_staff("store", R"("row":{"id":1},"expect":{"wage":5})")
                 .ends_with("hidden field staff.people.pay"));
}

BOOST_AUTO_TEST_CASE(null_is_no_condition_of_an_erasure) {
  BOOST_TEST(refusal_on_staff("erase", R"("key":[1],"reason":"asked","expect":null)") == "");
}

BOOST_AUTO_TEST_CASE(operations_have_these_encodings_digests_and_signatures) {
  fixture::server gateway([&](const fixture::received_request& request) {
    tallymesh::api::contract_with_source declared;
    declared.state = "active";
    declared.source = source;
    return fixture::server_answer{200, request.path == "/v1/session"
                                           ? tallymesh::api::to_json(self)
                                           : tallymesh::api::to_json(declared)};
  });
  client::connection node(gateway.target());
  client::request_signer signer(key);
  for (const auto& each : all("operations"))
    BOOST_TEST_CONTEXT(each.at("name")) {
      auto request = typed(each.at("operation")).value();
      const auto digest_until = [&](const json::value& parent) {
        request.valid_until_ms = parent.at("valid_until").as_int64();
        return tallymesh::author_signing_digest(chain, self.home_index, request);
      };
      BOOST_TEST(to_hex(request.arguments.encoding()) == text_at(each, "encoding"));
      BOOST_TEST(digest_until(vectors).hex() == text_at(each, "digest"));
      BOOST_TEST(to_hex(key.sign(digest_until(vectors).raw).raw) == text_at(each, "signature"));
      // The signer takes the time from the clock.
      const auto sent =
          json::parse(signer.sign(node, json::serialize(each.at("operation"))).value());
      BOOST_TEST(to_hex(key.sign(digest_until(sent).raw).raw) == text_at(sent, "signature"));
    }
}

BOOST_AUTO_TEST_CASE(streams_continue_after_their_last_whole_event) {
  for (const auto& each : all("streams"))
    BOOST_TEST_CONTEXT(each.at("name")) {
      std::atomic<int> requests = 0;
      fixture::server gateway([&](const fixture::received_request& request) {
        return requests++ == 0 ? fixture::server_answer{200, text_at(each, "text")}
                               : fixture::problem_answer(403, request.path);
      });
      json::array seen;
      const auto note = [&](const client::event& event) {
        if (event.kind != "behind") seen.push_back(json::parse(tallymesh::api::to_json(event)));
        return true;
      };
      const auto ended = client::connection(gateway.target()).follow({.after = "0-0"}, note);
      BOOST_TEST(seen == each.at("events").as_array());
      BOOST_TEST(ended.error().reason == "/v1/events?after=" + text_at(each, "last_id"));
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace vector_tests
