// Object stores. The suite any_store uses a directory, or the S3 server of end_to_end/buckets.
#include "messages/objects/object_store.hpp"

#include "messages/base/file_descriptor.hpp"

#include <arpa/inet.h>
#include <boost/test/unit_test.hpp>
#include <fstream>
#include <future>
#include <poll.h>

using namespace tallymesh;
using namespace tallymesh::objects;

namespace {

using names = std::vector<std::string>;

std::string_view code_of(const auto& outcome) {
  return outcome ? "ok" : to_string(outcome.error().code);
}

struct store_fixture {
  std::string directory = std::filesystem::temp_directory_path() / "objects-XXXXXX";
  location where;
  std::unique_ptr<object_store> store;

  store_fixture() {
    BOOST_REQUIRE(::mkdtemp(directory.data()) != nullptr);
    std::ofstream(directory + "/keys") << "test-access:wrong-secret\n";
    where.url = directory + "/new/store/";
    if (const auto* endpoint = std::getenv("TALLYMESH_TEST_S3"),
        *keys = std::getenv("TALLYMESH_TEST_S3_KEYS");
        endpoint != nullptr && keys != nullptr)
      where = {.url = "s3://objects" + directory.substr(directory.rfind('/')),
               .endpoint = endpoint,
               .credentials_file = keys};
    reopen();
    store->prepare().value();
  }
  ~store_fixture() { std::filesystem::remove_all(directory); }

  void reopen() { store = open_object_store(where).value(); }
};

/// A server whose answers the test writes.
struct server_fixture : store_fixture {
  file_descriptor listener{::socket(AF_INET, SOCK_STREAM, 0)}, connection;
  std::future<result<bytes>> pending;

  server_fixture() {
    sockaddr_in address{.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    socklen_t size = sizeof address;
    BOOST_REQUIRE(::bind(listener.get(), reinterpret_cast<sockaddr*>(&address), size) == 0);
    ::listen(listener.get(), 1);
    ::getsockname(listener.get(), reinterpret_cast<sockaddr*>(&address), &size);
    ::setenv("no_proxy", "*", 1);
    where = {.url = "s3://bucket",
             .endpoint = "http://127.0.0.1:" + std::to_string(ntohs(address.sin_port)),
             .credentials_file = directory + "/keys"};
    reopen();
  }

  void receive_request() {
    pending = std::async(std::launch::async, [&] { return store->get_range("a", 2, 3); });
    next_request();
  }

  std::string next_request() {
    pollfd waiting{listener.get(), POLLIN, 0};
    BOOST_REQUIRE(::poll(&waiting, 1, 60'000) == 1);
    connection = file_descriptor(::accept(listener.get(), nullptr, nullptr));
    std::array<char, 4096> request{};
    BOOST_REQUIRE(::read(connection.get(), request.data(), request.size() - 1) > 0);
    return request.data();
  }

  void answer(const std::string& head, const std::string& body) {
    const auto response = "HTTP/1.1 " + head + "\r\nConnection: close\r\n\r\n" + body;
    ::send(connection.get(), response.data(), response.size(), MSG_NOSIGNAL);
    connection.close();
  }

  result<bytes> answered(const std::string& head, const std::string& body) {
    receive_request();
    answer(head, body);
    return pending.get();
  }
};

} // namespace

BOOST_FIXTURE_TEST_SUITE(any_store, store_fixture)

BOOST_AUTO_TEST_CASE(an_object_is_replaced_and_removed) {
  for (const auto& content : {bytes(9'000'000, 7), bytes(), bytes{1, 2}}) {
    store->put("t/day=1/a.gz", content).value();
    BOOST_CHECK(store->get("t/day=1/a.gz", content.size()).value() == content);
  }
  BOOST_TEST(code_of(store->get("t/day=1/a.gz", 1)) == "too_large");
  store->remove("t/day=1/a.gz").value();
  BOOST_TEST(code_of(store->get("t/day=1/a.gz", 2)) == "not_found");
  BOOST_TEST(code_of(store->remove("never/stored")) == "ok");
}

BOOST_AUTO_TEST_CASE(a_range_is_whole_or_refused) {
  store->put("a", as_bytes("012345")).value();
  BOOST_TEST(as_text(store->get_range("a", 2, 4).value()) == "2345");
  BOOST_TEST(code_of(store->get_range("a", 2, 5)) == "damaged");
  BOOST_TEST(code_of(store->get_range("a", 9, 1)) == "damaged");
  BOOST_TEST(code_of(store->get_range("b", 0, 1)) == "not_found");
}

BOOST_AUTO_TEST_CASE(a_listing_has_the_sorted_names_with_a_prefix) {
  for (const auto* name : {"t/d=2/a", "t/d=1/b", "t/e", "u"})
    store->put(name, as_bytes("x")).value();
  BOOST_TEST(store->list("t/d=").value() == (names{"t/d=1/b", "t/d=2/a"}));
  BOOST_TEST(store->list("").value().size() == 4);
  BOOST_TEST(store->list("v/").value().empty());
}

BOOST_AUTO_TEST_CASE(a_name_cannot_leave_the_store) {
  for (const auto* name : {"../a", "a/../../b", "a//b", "a?acl", ""})
    BOOST_TEST(code_of(store->put(name, {})) == "storage");
  BOOST_TEST(store->list("../../").value().empty());
}

BOOST_AUTO_TEST_SUITE_END()

BOOST_FIXTURE_TEST_CASE(prepare_removes_only_interrupted_writes, store_fixture) {
  store->put("t/a", {}).value();
  std::ofstream(where.url + "t/.tally-tmp-1-1") << "part";
  std::ofstream(where.url + "t/.other") << "kept";
  BOOST_TEST(store->list("").value() == names{"t/a"});
  store->prepare().value();
  BOOST_TEST(!std::filesystem::exists(where.url + "t/.tally-tmp-1-1"));
  BOOST_TEST(std::filesystem::exists(where.url + "t/.other"));
}

BOOST_AUTO_TEST_CASE(a_malformed_location_is_refused_without_showing_secrets) {
  for (const auto& where :
       std::vector<location>{{""},
                             {"https://bucket"},
                             {"s3://bucket"},
                             {"directory", "http://host"},
                             {"s3://key:secret@bucket", "", "r", "keys"},
                             {"s3://b", "http://key:secret@host", "r", "keys"}}) {
    const auto store = open_object_store(where);
    BOOST_TEST_REQUIRE(code_of(store) == "bad_config");
    BOOST_TEST(store.error().context.find("secret") == std::string::npos);
  }
}

BOOST_FIXTURE_TEST_CASE(an_unusual_answer_is_neither_data_nor_a_missing_object,
                        server_fixture) {
  BOOST_TEST(code_of(answered("206 OK", "234")) == "ok");
  BOOST_TEST(code_of(answered("200 OK", "012")) == "storage");
  BOOST_TEST(code_of(answered("206 OK\r\nContent-Length: 3", "2")) == "unavailable");
  BOOST_TEST(code_of(answered("404 Not Found", "<html>proxy</html>")) == "storage");
  BOOST_TEST(code_of(answered("307 Moved\r\nLocation: /b", "")) == "storage");
  BOOST_TEST(code_of(answered("503 Slow Down", "")) == "unavailable");
  const auto refused = answered("403 No", "<Error><Message>test-access</Message></Error>");
  BOOST_TEST(refused.error().context.find("test-access") == std::string::npos);
}

BOOST_FIXTURE_TEST_CASE(cancel_ends_a_request_to_a_silent_server, server_fixture) {
  receive_request();
  store->cancel();
  BOOST_CHECK(pending.wait_for(std::chrono::seconds(5)) == std::future_status::ready);
  BOOST_TEST(code_of(pending.get()) == "unavailable");
}

BOOST_FIXTURE_TEST_SUITE(real_bucket, store_fixture, *boost::unit_test::disabled())

BOOST_FIXTURE_TEST_CASE(a_request_is_repeated_after_slow_down, server_fixture) {
  receive_request();
  answer("503 Slow Down", "<Error><Code>SlowDown</Code></Error>");
  next_request();
  answer("206 Partial Content", "abc");
  BOOST_TEST(code_of(pending.get()) == "ok");
}

BOOST_FIXTURE_TEST_CASE(the_bucket_moves_into_the_host_name_if_the_server_demands_it,
                        server_fixture) {
  where.endpoint.replace(where.endpoint.find("127.0.0.1"), 9, "localhost");
  reopen();
  receive_request();
  answer("403 Forbidden", "<Error><Code>SecondLevelDomainForbidden</Code></Error>");
  BOOST_TEST(next_request().starts_with("GET /a HTTP/1.1\r\nHost: bucket.localhost:"));
  answer("206 Partial Content", "abc");
  BOOST_TEST(code_of(pending.get()) == "ok");
}

BOOST_FIXTURE_TEST_CASE(a_wrong_clock_is_not_reported_as_wrong_keys, server_fixture) {
  const auto found =
      answered("403 Forbidden", "<Error><Code>RequestTimeTooSkewed</Code></Error>");
  BOOST_TEST(found.error().context.find("the clock of this host") != std::string::npos);
}

BOOST_AUTO_TEST_CASE(a_listing_of_several_pages_has_what_several_threads_wrote) {
  const auto write = [&](const std::string& prefix) {
    for (int i = 0; i < 550; ++i)
      store->put(prefix + std::to_string(i), as_bytes("x")).value();
  };
  auto other = std::async(std::launch::async, write, "d=1/");
  write("d=2/");
  other.get();
  BOOST_TEST(store->list("d=").value().size() == 1100);
}

BOOST_AUTO_TEST_CASE(keys_are_read_for_each_request) {
  const auto right_keys = std::exchange(where.credentials_file, directory + "/keys");
  reopen();
  BOOST_TEST(code_of(store->put("a", {})) == "forbidden");
  std::ofstream(where.credentials_file) << std::ifstream(right_keys).rdbuf();
  BOOST_TEST(code_of(store->put("a", {})) == "ok");
}

BOOST_AUTO_TEST_CASE(a_versioned_or_missing_bucket_is_refused) {
  for (const auto* url : {"s3://versioned", "s3://missing"}) {
    where.url = url;
    reopen();
    BOOST_TEST(code_of(store->prepare()) == "bad_config");
  }
  BOOST_TEST(code_of(store->get("a", 1)) == "storage");
}

BOOST_FIXTURE_TEST_CASE(a_request_to_a_silent_server_times_out, server_fixture) {
  receive_request();
  BOOST_CHECK(pending.wait_for(std::chrono::seconds(20)) == std::future_status::ready);
  store->cancel();
  BOOST_TEST(code_of(pending.get()) == "unavailable");
}

BOOST_AUTO_TEST_SUITE_END()
