// One writer with an outbox, in situations that no seed brings: old blocks that cannot be read,
// and a restart during a comparison.
#include "tests/simulation/sync_drivers/organisation.hpp"
#include "tools/sync/survey.hpp"
#include "tools/sync/targets/tables/comparison.hpp"

#include <boost/test/unit_test.hpp>

namespace tallymesh::sync_drivers::outbox_tests {

constexpr char stock_contract[] = R"(
return { contract = "shop", version = 1, tables = {
  stock = { key = {"id"}, fields = { id = int64, total = int64 }, counters = {"total"},
            read = { "anyone" }, store = { "anyone" } },
} })";

bool asks_for(const client::http_request& request, std::string_view part) {
  return request.path.find(part) != std::string::npos;
}

void fail_with(client::http_response& response, const std::string& code) {
  response.status = 503;
  response.body =
      R"({"type":"","title":"","status":503,"detail":"planted fault","code":")" + code + "\"}";
}

/// The chain has the row 1.
struct stock_writer {
  stock_writer() {
    writer.commit("create table stock (id integer primary key, total integer not null);"
                  "insert into stock values (1, 0)");
    writer.send();
  }

  static settings stock_file() {
    settings captured;
    captured.tables = {{"shop.stock", "stock", direction::capture}};
    captured.tables[0].columns = {"id", "total"};
    return captured;
  }
  void add_and_send() {
    writer.commit("update stock set total = total + 1");
    writer.send();
  }
  void lose_a_change_by_a_restore() {
    writer.back_up();
    add_and_send();
    writer.restore();
  }
  bool has_noticed_restore() {
    return !writer.query("select 1 from tally_tables where suspicion like '%restored%'")
                .empty();
  }
  std::string last_entry() {
    return writer.query("select status, reason from tally_outbox order by number desc").at(0);
  }

  mesh chain{stock_contract, {"guest-writer"}};
  organisation writer{chain, "guest-writer", stock_file(), [] { return fault::none; }};
};

BOOST_FIXTURE_TEST_CASE(nothing_is_sent_while_the_archive_can_hide_a_restore, stock_writer) {
  lose_a_change_by_a_restore();
  chain.on_response = [](const auto& request, auto& response) {
    if (asks_for(request, "/changes")) fail_with(response, "archived");
  };

  add_and_send();
  BOOST_TEST(last_entry() == "pending null");

  chain.on_response = {};
  writer.send();
  BOOST_TEST(has_noticed_restore());
}

BOOST_FIXTURE_TEST_CASE(a_restore_is_noticed_without_the_blocks_before_its_backup,
                        stock_writer) {
  lose_a_change_by_a_restore();
  chain.on_response = [](const auto& request, auto& response) {
    if (asks_for(request, "/changes") && !asks_for(request, "since_ms"))
      fail_with(response, "archived");
  };

  writer.send();

  BOOST_TEST(has_noticed_restore());
}

BOOST_FIXTURE_TEST_CASE(an_entry_whose_block_is_given_up_has_an_unknown_outcome, stock_writer) {
  chain.on_response = [](const auto& request, auto& response) {
    if (asks_for(request, "/v1/operations")) fail_with(response, "unavailable");
  };
  add_and_send();
  chain.on_response = [](const auto& request, auto& response) {
    if (asks_for(request, "/v1/operations/"))
      fail_with(response, "given_up");
    else if (asks_for(request, "/v1/operations"))
      response.body =
          R"({"id":null,"status":"refused","code":"given_up","detail":"","line":1})";
  };

  writer.send();

  BOOST_TEST(last_entry() == "refused outcome_unknown");
}

BOOST_FIXTURE_TEST_CASE(a_restart_during_a_comparison_shows_no_difference, stock_writer) {
  chain_view view(chain.connect("guest-writer"));
  const auto planned = survey_and_plan(stock_file(), writer.administrator(), view).value();
  bool has_restarted = false;
  chain.on_response = [&](const auto&, auto&) { // the comparison has asked for the height
    if (std::exchange(has_restarted, true)) return;
    add_and_send();
    writer.commit("insert into stock values (2, 0)");
    writer.send();
    writer.crash();
    writer.maintain();
  };

  const auto compared = compare(planned.tables.at(0), planned, writer.administrator(), view,
                                {.report = [](std::uint64_t) { return true; }});

  BOOST_TEST(compared.value().differences.size() == 0u);
}

} // namespace tallymesh::sync_drivers::outbox_tests
