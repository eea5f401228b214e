// `tally delivery take`: the file that it writes, also after a crash, and its acknowledgements.
#include "tests/unit/client/server.hpp"
#include "tools/tally/deliveries/inbox_file.hpp"
#include "tools/tally/deliveries/subscriber.hpp"

#include <boost/test/unit_test.hpp>
#include <filesystem>
#include <fstream>
#include <sstream>
#include <unistd.h>

namespace cli_inbox_tests {

using namespace tallymesh;
using namespace tallymesh::tally;

namespace {

using deliveries = std::vector<inbox_file::delivery>;

struct inbox_on_disk {
  std::string path = (std::filesystem::temp_directory_path()
                      / ("tallymesh-inbox-" + std::to_string(::getpid())))
                         .string();
  inbox_on_disk() { std::filesystem::remove(path); }
  ~inbox_on_disk() { std::filesystem::remove(path); }

  void write(const std::string& text) const { std::ofstream(path) << text; }
  std::string read() const {
    std::ostringstream text;
    text << std::ifstream(path).rdbuf();
    return text.str();
  }
  /// The deliveries 1 to 9 that the file contains, or the error when it is opened.
  std::string held(std::string_view inbox = "coop of 17") const {
    const auto opened = inbox_file::open(path, inbox);
    if (!opened) return std::string(to_string(opened.error().code));
    std::string text;
    for (int i = 1; i < 10; ++i)
      if (opened->has(i)) text += std::to_string(i);
    return text;
  }
};

std::string line(int number, const std::string& more = "") {
  return "{\"number\":" + std::to_string(number) + ",\"inbox\":\"coop of 17\",\"row\":\"" + more
         + "\"}";
}
inbox_file::delivery delivery(int number) { return {number, ",\"row\":\"\"}"}; }

} // namespace

BOOST_FIXTURE_TEST_SUITE(tally_inbox, inbox_on_disk)

BOOST_AUTO_TEST_CASE(a_delivery_is_written_once) {
  BOOST_TEST(held() == "");
  {
    auto inbox = inbox_file::open(path, "coop of 17");
    BOOST_TEST_REQUIRE(inbox.has_value());
    BOOST_TEST(inbox->append({delivery(3), delivery(4)}).has_value());
    BOOST_TEST(inbox->append({delivery(4), delivery(9)}).has_value());
    BOOST_TEST(inbox->append({delivery(2)}).has_value()); // skipped before
  }
  BOOST_TEST(held() == "2349");
  BOOST_TEST(read() == line(3) + "\n" + line(4) + "\n" + line(9) + "\n" + line(2) + "\n");
  auto again = inbox_file::open(path, "coop of 17");
  BOOST_TEST(again->append({delivery(2), delivery(3), delivery(5)}).has_value());
  BOOST_TEST(read().ends_with(line(2) + "\n" + line(5) + "\n"));
}

BOOST_AUTO_TEST_CASE(a_number_set_contains_exactly_the_added_numbers) {
  number_set all;
  for (const auto each : {5, 3, 4, 9, 1, 2, 2})
    all.add(each);
  for (int i = 0; i < 12; ++i)
    BOOST_TEST(all.has(i) == ((i >= 1 && i <= 5) || i == 9), i);
}

BOOST_AUTO_TEST_CASE(an_incomplete_last_line_is_removed) {
  write(line(7) + "\n" + line(8).substr(0, 9));
  BOOST_TEST(held() == "7");
  BOOST_TEST(read() == line(7) + "\n");
  write(line(8).substr(0, 9));
  BOOST_TEST(held() == "");
  BOOST_TEST(read() == "");
}

BOOST_AUTO_TEST_CASE(long_lines_are_read_too) {
  const std::string much(400'000, 'x');
  write(line(1, much) + "\n" + line(2, much) + "\n" + line(3, much).substr(0, 350'000));
  BOOST_TEST(held() == "12");
  BOOST_TEST(read() == line(1, much) + "\n" + line(2, much) + "\n");
}

BOOST_AUTO_TEST_CASE(a_file_that_is_not_an_inbox_is_not_changed) {
  for (const std::string text :
       {"some notes\n", "{\"row\":1}\n", "\n", "{\"number\":-1,\"inbox\":\"coop of 17\"}\n",
        "{\"number\":1}\n", "some notes", "{\"number\":1,\"street\":\"Main\"}"}) {
    write(text);
    BOOST_TEST(held() == "damaged");
    BOOST_TEST(read() == text);
  }
}

BOOST_AUTO_TEST_CASE(a_file_belongs_to_one_inbox) {
  write(line(7) + "\n");
  BOOST_TEST(held("coop of 18") == "conflict");
  BOOST_TEST(held("coop of 1") == "conflict");
  BOOST_TEST(held() == "7");
}

BOOST_AUTO_TEST_CASE(two_processes_cannot_write_to_one_file) {
  const auto inbox = inbox_file::open(path, "coop of 17");
  BOOST_TEST(held() == "conflict");
}

namespace {

/// The inbox of a node behind a gateway: open and acknowledged deliveries.
struct node_inbox {
  std::mutex mutex;
  std::map<int, std::string> open;       ///< table by delivery number
  std::map<int, std::string> unreadable; ///< by number, why its phone is not decrypted
  std::vector<int> acknowledged;
  std::function<std::optional<client::fixture::server_answer>(const std::vector<int>&)> on_ack;

  std::optional<client::fixture::server_answer>
  answer(const client::fixture::received_request& received_request) {
    const std::lock_guard lock(mutex);
    if (received_request.path == "/v1/session")
      return client::fixture::server_answer{
          200,
          api::to_json(api::session{
              .account = "erp@coop", .home = "coop", .node = "host", .chain = "17"}),
          {}};
    if (received_request.path.starts_with("/v1/deliveries?"))
      return client::fixture::server_answer{200, page(received_request.path), {}};
    std::vector<int> numbers;
    const auto body = *parse_json(received_request.body);
    for (const auto& each : list_at(body, "numbers"))
      numbers.push_back(each.to_number<int>());
    if (on_ack)
      if (const auto other = on_ack(numbers)) return other;
    for (const auto each : numbers) {
      open.erase(each);
      acknowledged.push_back(each);
    }
    return client::fixture::server_answer{200, api::to_json(api::receipt{.ok = true}), {}};
  }

private:
  static std::string parameter(const std::string& path, const std::string& name) {
    const auto at = path.find(name + "=");
    return at == path.npos
               ? ""
               : path.substr(at + name.size() + 1, path.find('&', at) - at - name.size() - 1);
  }
  /// A page has at most two deliveries.
  std::string page(const std::string& path) {
    const auto table = parameter(path, "table"), after = parameter(path, "after");
    api::delivery_page found{.next = after.empty() ? 0 : std::stoi(after)};
    for (const auto& [number, of_table] : open) {
      if (number <= found.next || (!table.empty() && table != of_table)) continue;
      if (found.deliveries.size() == 2) break;
      found.deliveries.push_back({.number = number});
      if (unreadable.contains(number)) {
        found.deliveries.back().table = of_table;
        found.deliveries.back().row.json =
            json::object{{"phone", json::object{{"encrypted", unreadable.at(number)}}}};
      }
      found.next = number;
    }
    return api::to_json(found);
  }
};

/// The line for a delivery of node_inbox.
std::string delivered(int number) {
  auto text = api::to_json(api::delivery{.number = number});
  return text.insert(text.find(','), R"(,"inbox":"coop of 17")");
}

struct subscribed : inbox_on_disk {
  node_inbox node;
  client::fixture::server gateway{
      [this](const client::fixture::received_request& x) { return node.answer(x); }};

  result<void> take(const std::string& table = {}) {
    return subscriber({.table = table,
                       .file = path,
                       .follow = false,
                       .give_up = std::chrono::seconds(0)},
                      gateway.target())
        .run();
  }
};

} // namespace

BOOST_FIXTURE_TEST_CASE(deliveries_are_written_before_they_are_acknowledged, subscribed) {
  node.open = {{1, "a"}, {2, "a"}, {4, "a"}};
  std::string missing;
  node.on_ack =
      [&](const std::vector<int>& numbers) -> std::optional<client::fixture::server_answer> {
    for (const auto each : numbers)
      if (read().find(delivered(each) + "\n") == std::string::npos)
        missing += std::to_string(each);
    return std::nullopt;
  };
  BOOST_TEST(take().has_value());
  BOOST_TEST(missing == "");
  BOOST_TEST(node.open.empty());
  BOOST_TEST(read() == delivered(1) + "\n" + delivered(2) + "\n" + delivered(4) + "\n");
}

BOOST_FIXTURE_TEST_CASE(after_a_failed_acknowledgement_the_next_run_writes_nothing_twice,
                        subscribed) {
  node.open = {{1, "a"}, {2, "a"}, {3, "a"}};
  node.on_ack = [](const std::vector<int>&) {
    return client::fixture::server_answer{400, "{}", {}};
  };
  BOOST_TEST(!take().has_value());
  BOOST_TEST(read() == delivered(1) + "\n" + delivered(2) + "\n");
  node.on_ack = nullptr;
  BOOST_TEST(take().has_value());
  BOOST_TEST(read() == delivered(1) + "\n" + delivered(2) + "\n" + delivered(3) + "\n");
  BOOST_TEST((node.acknowledged == std::vector{1, 2, 3}));
}

BOOST_FIXTURE_TEST_CASE(
    deliveries_that_an_earlier_run_skipped_are_neither_lost_nor_acknowledged, subscribed) {
  node.open = {{1, "other"}, {2, "orders"}, {3, "other"}, {4, "orders"}};
  BOOST_TEST(take("orders").has_value());
  BOOST_TEST((node.acknowledged == std::vector{2, 4}));
  BOOST_TEST(take().has_value());
  BOOST_TEST((node.acknowledged == std::vector{2, 4, 1, 3}));
  BOOST_TEST(held() == "1234");
}

BOOST_FIXTURE_TEST_CASE(a_delivery_stays_open_until_its_value_is_decrypted, subscribed) {
  node.open = {{1, "crm.a"}, {2, "crm.a"}, {3, "crm.a"}, {4, "crm.a"}, {5, "crm.a"}};
  node.unreadable = {{1, "no_scope"}, {2, "no_key"}, {3, "invalid"}, {4, "not_a_reader"}};
  const auto first = take();
  BOOST_TEST_REQUIRE(!first.has_value());
  BOOST_TEST(first.error().context.find("erp@coop lacks the scope decrypt:crm")
             != std::string::npos);
  BOOST_TEST((node.acknowledged == std::vector{4, 5}));
  BOOST_TEST(held() == "45");
  node.unreadable.clear();
  BOOST_TEST(take().has_value());
  BOOST_TEST(node.open.empty());
  BOOST_TEST(held() == "12345");
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace cli_inbox_tests
