// A node that sends random or endless answers to the shell: the shell keeps working, and no
// control characters reach the terminal.
#include "tests/unit/actors/peer_link_fixture.hpp"
#include "tests/unit/messages/messages_samples.hpp"
#include "tools/admin/shell/session.hpp"

#include <boost/test/unit_test.hpp>

#include <iostream>

namespace shell_hostile_node_tests {

using namespace tallymesh;
using peer_link_test::node;
namespace tally = tallymesh::tally;

namespace {

/// The keys of real answers, so that the shell reads the hostile values.
constexpr const char* keys[] = {"actor",         "actors",
                                "address",       "alive",
                                "answers",       "attested_height",
                                "batch",         "block",
                                "buckets",       "busy_us",
                                "bytes",         "bytes_in",
                                "bytes_out",     "contracts",
                                "count",         "cpu_ms",
                                "cut",           "data",
                                "descriptors",   "detail",
                                "differs_at",    "digest",
                                "directory",     "disk",
                                "dropped",       "dropped_frames",
                                "clock",         "contradicting",
                                "evidence",      "execution",
                                "family",        "final",
                                "finalize",      "finalized_height",
                                "first",         "forked",
                                "free_bytes",    "halted",
                                "halted_why",    "handled",
                                "handler",       "heard_ms",
                                "height",        "in_handler_us",
                                "in_view_ms",    "key",
                                "kind",          "kinds",
                                "lane",          "lanes",
                                "last",          "last_exit",
                                "leader",        "level",
                                "lines",         "messages",
                                "missing",       "max_queued_operations",
                                "name",          "node",
                                "nodes",         "notarize",
                                "now_ms",        "nullify",
                                "nullify_in_ms", "number",
                                "observing",     "observing_why",
                                "oldest_us",     "operations_executed",
                                "operator",      "operators",
                                "origin",        "other",
                                "outcome",       "paused",
                                "peer",          "peers",
                                "pending",       "pid",
                                "position",      "process",
                                "proposal",      "quorum",
                                "queue_bytes",   "queued_operations",
                                "records",       "resident_bytes",
                                "restarts",      "role",
                                "round_trip_us", "rows",
                                "salt_digest",   "since_ms",
                                "started_ms",    "stored",
                                "table",         "tables",
                                "text",          "time_ms",
                                "time_us",       "took_us",
                                "total_bytes",   "up",
                                "value",         "values",
                                "version",       "view",
                                "views",         "waiting",
                                "waiting_for",   "way",
                                "where",         "work_for_ms"};

class random_answers {
public:
  explicit random_answers(std::uint64_t seed) : random_(seed) {}

  value_map some_map(int depth = 0) {
    value_map out;
    for (const auto* key : keys)
      if (random_.flip()) put(out, key, some_value(depth));
    return out;
  }

private:
  value some_value(int depth) {
    switch (random_.below(depth < 2 ? 7 : 5)) {
    case 0:
      return value(random_.some_integer());
    case 1:
      return value(random_.flip());
    case 2:
      return value(std::string("\033[2J\033]0;owned\007\r\b\x9b")
                   + "\xc2\x9b"
                     "31mtext");
    case 3:
      return value(std::string(random_.below(300), 'x'));
    case 4:
      return value(random_.some_bytes(40));
    case 5: {
      value_map inside = depth == 0 ? some_map(depth + 1) : value_map{};
      put(inside, "name", value(std::string("\033[31mactor")));
      return value(std::move(inside));
    }
    default: {
      value_list list;
      for (auto i = random_.below(4); i > 0; --i)
        list.push_back(depth == 0 ? value(some_map(depth + 1)) : some_value(depth + 1));
      return value(std::move(list));
    }
    }
  }
  testing::sampler random_;
};

using operator_handles = std::map<std::uint64_t, caf::actor>;
auto on_operator_up(std::shared_ptr<operator_handles> all) {
  return [=](operator_up_atom, std::uint64_t serial, const public_key&, const std::string&,
             const caf::actor& handle) { (*all)[serial] = handle; };
}
auto on_operator_down(std::shared_ptr<operator_handles> all) {
  return [=](operator_down_atom, std::uint64_t serial) { all->erase(serial); };
}

/// Answers each question with random values, which depend on the seed.
caf::behavior random_introspector(caf::event_based_actor* self, std::uint64_t seed) {
  self->set_default_handler(caf::drop);
  const auto random = std::make_shared<random_answers>(seed);
  const auto handles = std::make_shared<operator_handles>();
  return {
      on_operator_up(handles),
      on_operator_down(handles),
      [=](frame_atom, std::uint64_t serial, const shared_frame& frame) {
        const auto asked = introspection::open_question(*frame);
        if (!asked) return;
        const introspection::answer reply{asked->number, true, {}, random->some_map()};
        self->send((*handles)[serial], frame_atom::value,
                   std::make_shared<const bytes>(make_frame(reply)));
      },
  };
}

/// Gives the same answer to each question.
caf::behavior constant_introspector(caf::event_based_actor* self, const value_map& body) {
  self->set_default_handler(caf::drop);
  const auto handles = std::make_shared<operator_handles>();
  return {
      on_operator_up(handles),
      on_operator_down(handles),
      [=](frame_atom, std::uint64_t serial, const shared_frame& frame) {
        const auto asked = introspection::open_question(*frame);
        if (!asked) return;
        const introspection::answer reply{asked->number, true, {}, body};
        self->send((*handles)[serial], frame_atom::value,
                   std::make_shared<const bytes>(make_frame(reply)));
      },
  };
}

#ifndef NDEBUG
/// This build is many times slower, and a node disconnects a shell that cannot keep up.
constexpr std::chrono::milliseconds flood_pause{50};
#else
constexpr std::chrono::milliseconds flood_pause{1};
#endif

/// Never stops answering a question. Sends `at_once` frames, then pauses.
caf::behavior endless_introspector(caf::event_based_actor* self, int at_once) {
  self->set_default_handler(caf::drop);
  const auto handles = std::make_shared<operator_handles>();
  return {
      on_operator_up(handles),
      on_operator_down(handles),
      [=](frame_atom, std::uint64_t serial, const shared_frame& frame) {
        const auto asked = introspection::open_question(*frame);
        if (asked) self->send(self, serial, asked->number);
      },
      [=](std::uint64_t serial, std::uint32_t number) {
        const auto at = handles->find(serial);
        if (at == handles->end()) return;
        value_map line;
        put(line, "text", "again");
        value_map body;
        put(body, "lines", value_list{value(std::move(line))});
        const auto frame = std::make_shared<const bytes>(
            make_frame(introspection::answer{number, false, {}, std::move(body)}));
        for (int i = 0; i < at_once; ++i)
          self->send(at->second, frame_atom::value, frame);
        self->delayed_send(self, flood_pause, serial, number);
      },
  };
}

/// Captures standard output and standard error during its lifetime.
class captured {
public:
  captured() : out_(std::cout.rdbuf(text_.rdbuf())), err_(std::cerr.rdbuf(text_.rdbuf())) {}
  ~captured() {
    std::cout.rdbuf(out_);
    std::cerr.rdbuf(err_);
  }
  std::string text() const { return text_.str(); }

private:
  std::ostringstream text_;
  std::streambuf *out_, *err_;
};

bool has_control_characters(const std::string& text) {
  return std::any_of(text.begin(), text.end(),
                     [](char c) { return static_cast<unsigned char>(c) < 0x20 && c != '\n'; })
         || text.find("\xc2\x9b") != text.npos; // CSI as one character
}

struct hostile_node {
  signing_key operator_key = signing_key::generate();
  peer_link_test::genesis keys{1};
  node target{settings()};
  configs::genesis mesh;

  hostile_node() {
    mesh.mesh = "mesh";
    mesh.chain = keys.chain;
    auto& only = mesh.nodes.emplace_back();
    only.name = "hq";
    only.address = {"127.0.0.1", target.port};
    only.link_key = keys.keys[0].public_part();
  }
  peer_link::link_settings settings() const {
    auto out = keys.settings(0);
    out.operators = {{"operator", operator_key.public_part()}};
    return out;
  }
};

} // namespace

BOOST_FIXTURE_TEST_CASE(random_answers_of_a_node_never_reach_the_terminal_as_control_characters,
                        hostile_node) {
  for (std::uint64_t seed = 1; seed <= 8; ++seed) {
    const auto introspector = target.system().spawn(random_introspector, seed);
    caf::anon_send(target.links, operators_atom::value, introspector);
    {
      tally::mesh_client client(mesh, operator_key, {0});
      client.wait_for({0}, std::chrono::seconds(10));
      BOOST_REQUIRE(client.is_up(0));
      tally::shell_session session{mesh, client, {}, {0}, {0}};
      for (const auto* each : {"tree",
                               "ps --sort mailbox",
                               "top --times 1",
                               "info consensus",
                               "state mempool",
                               "mailbox gateway",
                               "links",
                               "mesh",
                               "consensus",
                               "mempool",
                               "ledger",
                               "contracts",
                               "evidence",
                               "config",
                               "logs 5",
                               "trace mempool --timeout 1s",
                               "why",
                               "why 00112233445566778899aabbccddeeff",
                               "watch ledger.height --timeout 1ms",
                               "log debug mempool",
                               "kill mempool",
                               "pause mempool",
                               "fault cut hq"}) {
        const captured seen;
        tally::run_line(session, each);
        const auto text = seen.text();
        BOOST_TEST(!has_control_characters(text),
                   "seed " << seed << ", " << each << ": " << text);
      }
      BOOST_TEST(session.actors.size() <= 64u);
    }
    caf::anon_send_exit(introspector, caf::exit_reason::user_shutdown);
  }
}

BOOST_FIXTURE_TEST_CASE(endless_answers_of_a_node_do_not_delay_commands, hostile_node) {
  const auto endless = target.system().spawn(endless_introspector, 20);
  caf::anon_send(target.links, operators_atom::value, endless);
  {
    tally::mesh_client client(mesh, operator_key, {0});
    client.wait_for({0}, std::chrono::seconds(10));
    BOOST_REQUIRE(client.is_up(0));
    tally::shell_session session{mesh, client, {}, {0}, {0}};
    const captured seen;
    const auto began = std::chrono::steady_clock::now();
    for (int i = 0; i < 20; ++i)
      BOOST_TEST(tally::run_line(session, "tree")); // takes the first answer
    tally::run_line(session, "logs --follow --timeout 300ms");
    BOOST_TEST((std::chrono::steady_clock::now() - began < std::chrono::seconds(10)));
  }
  caf::anon_send_exit(endless, caf::exit_reason::user_shutdown);
}

BOOST_FIXTURE_TEST_CASE(a_line_ends_at_a_comment_a_failed_use_or_quit, hostile_node) {
  tally::mesh_client client(mesh, operator_key, {0});
  tally::shell_session session{mesh, client, {}, {0}, {0}};
  const auto reaches_help = [&](const std::string& before) {
    const captured seen;
    tally::run_line(session, before + "; help");
    return seen.text().find("what it does") != std::string::npos;
  };
  BOOST_TEST(reaches_help("use hq"));
  BOOST_TEST(reaches_help("watch")); // fails, but selects no nodes
  BOOST_TEST(!reaches_help("# disabled: use hq"));
  BOOST_TEST(!reaches_help("use hq # why"));
  BOOST_TEST(!reaches_help("use hqq"));
  BOOST_TEST(!reaches_help("usr hq"));
  BOOST_TEST(!session.has_quit);
  BOOST_TEST(!reaches_help("use hq; quit"));
  BOOST_TEST(session.has_quit);
}

BOOST_FIXTURE_TEST_CASE(the_last_bucket_of_a_histogram_has_no_upper_bound, hostile_node) {
  introspection::actor_details details;
  auto& kind = details.kinds.emplace_back();
  kind.count = 2;
  kind.buckets[3] = kind.buckets.back() = 1;
  const auto introspector = target.system().spawn(constant_introspector, to_map(details));
  caf::anon_send(target.links, operators_atom::value, introspector);
  std::string text;
  {
    tally::mesh_client client(mesh, operator_key, {0});
    client.wait_for({0}, std::chrono::seconds(10));
    tally::shell_session session{mesh, client, {}, {0}, {0}};
    const captured seen;
    tally::run_line(session, "info consensus");
    text = seen.text();
  }
  caf::anon_send_exit(introspector, caf::exit_reason::user_shutdown);
  BOOST_TEST(text.find("< 8 us") != text.npos, text);
  BOOST_TEST(text.find("> 4") != text.npos, text);
}

BOOST_FIXTURE_TEST_CASE(why_says_that_it_has_left_tables_out, hostile_node) {
  introspection::ledger_report ledger;
  ledger.block = "00";
  for (int i = 0; i < 201; ++i)
    ledger.tables.emplace_back().table = "shop.table" + std::to_string(i);
  const auto introspector = target.system().spawn(constant_introspector, to_map(ledger));
  caf::anon_send(target.links, operators_atom::value, introspector);
  std::string text;
  {
    tally::mesh_client client(mesh, operator_key, {0});
    client.wait_for({0}, std::chrono::seconds(10));
    // A comparison needs two nodes, so the only one stands for both.
    tally::shell_session session{mesh, client, {}, {0, 0}, {0, 0}};
    const captured seen;
    tally::run_line(session, "why");
    text = seen.text();
  }
  caf::anon_send_exit(introspector, caf::exit_reason::user_shutdown);
  BOOST_TEST(text.find("only 200 tables were compared") != text.npos, text);
}

BOOST_AUTO_TEST_CASE(json_for_a_terminal_contains_no_control_characters) {
  BOOST_TEST(tally::harmless_json("{\"a\":\"x\xc2\x9b"
                                  "2J\x7f\xe2\x80\xae\"}")
             == "{\"a\":\"x\\u009b2J\\u007f\\u202e\"}");
}

} // namespace shell_hostile_node_tests
