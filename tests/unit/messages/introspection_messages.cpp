// The messages between the shell and a node: encoding and limits.
#include "messages/introspection/reports.hpp"

#include <boost/test/unit_test.hpp>

using namespace tallymesh;
using namespace tallymesh::introspection;

namespace {

question some_question() {
  question x{7, topic::rows, {}};
  put(x.arguments, "table", "orders.lines");
  put(x.arguments, "limit", value(std::int64_t{100}));
  return x;
}

answer some_answer() {
  answer x{7, false, "", {}};
  put(x.body, "height", value(std::int64_t{12}));
  put(x.body, "rows", value_list{value_map{{"key", bytes{1, 2}}}});
  return x;
}

} // namespace

BOOST_AUTO_TEST_SUITE(introspection_messages)

BOOST_AUTO_TEST_CASE(a_question_is_decoded_as_it_was_encoded) {
  const auto asked = some_question();
  const auto read = open_question(make_frame(asked));
  BOOST_REQUIRE(read);
  BOOST_TEST(read->number == 7u);
  BOOST_TEST((read->about == topic::rows));
  BOOST_TEST((read->arguments == asked.arguments));
}

BOOST_AUTO_TEST_CASE(an_answer_is_decoded_as_it_was_encoded) {
  const auto given = some_answer();
  const auto read = open_answer(make_frame(given));
  BOOST_REQUIRE(read);
  BOOST_TEST(!read->last);
  BOOST_TEST((read->body == given.body));
}

BOOST_AUTO_TEST_CASE(the_head_of_an_answer_names_its_question) {
  for (const bool last : {false, true}) {
    const auto frame = make_frame(answer{0x01020304, last, "why not", {}});
    const auto head = head_of_answer(frame);
    BOOST_REQUIRE(head.has_value());
    BOOST_TEST(head->number == 0x01020304u);
    BOOST_TEST(head->last == last);
    BOOST_TEST(!head_of_answer(bytes_view(frame).first(4)).has_value());
  }
}

BOOST_AUTO_TEST_CASE(every_truncation_of_a_question_or_answer_is_refused) {
  const auto asked = make_frame(some_question()), given = make_frame(some_answer());
  for (std::size_t i = 0; i < asked.size(); ++i)
    BOOST_TEST(!open_question(bytes_view(asked).first(i)));
  for (std::size_t i = 0; i < given.size(); ++i)
    BOOST_TEST(!open_answer(bytes_view(given).first(i)));
}

BOOST_AUTO_TEST_CASE(an_unknown_topic_is_refused) {
  auto frame = make_frame(some_question());
  frame[4] = static_cast<std::uint8_t>(topic::fault) + 1;
  const auto read = open_question(frame);
  BOOST_REQUIRE(!read);
  BOOST_TEST((read.error().code == errc::malformed));
}

BOOST_AUTO_TEST_CASE(a_question_over_its_limit_is_refused_before_decoding) {
  auto asked = some_question();
  put(asked.arguments, "table", std::string(max_question_bytes, 'x'));
  const auto read = open_question(make_frame(asked));
  BOOST_REQUIRE(!read);
  BOOST_TEST((read.error().code == errc::too_large));
}

BOOST_AUTO_TEST_CASE(an_answer_over_its_limit_becomes_an_error_answer) {
  auto given = some_answer();
  put(given.body, "text", std::string(max_answer_bytes, 'x'));
  const auto frame = make_frame(given);
  BOOST_TEST(frame.size() <= max_answer_bytes);
  const auto read = open_answer(frame);
  BOOST_REQUIRE(read);
  BOOST_TEST(read->number == 7u);
  BOOST_TEST(read->last);
  BOOST_TEST(read->failure.find("larger than 256 KiB") != std::string::npos);
}

BOOST_AUTO_TEST_CASE(only_topics_that_change_something_need_the_control_role) {
  for (int i = 0; i <= static_cast<int>(topic::fault); ++i) {
    const auto about = static_cast<topic>(i);
    const auto name = to_string(about);
    const bool acts = name == "kill" || name == "restart" || name == "pause" || name == "resume"
                      || name == "log level" || name == "fault";
    BOOST_TEST(needs_control(about) == acts, name);
  }
}

BOOST_AUTO_TEST_CASE(the_keys_of_a_report_are_the_names_of_its_members) {
  const disk_report disk{.directory = "/data", .free_bytes = 5, .votes_bytes = 7};
  const value_map expected{
      {"archive_bytes", std::int64_t{0}}, {"audit_bytes", std::int64_t{0}},
      {"batches_bytes", std::int64_t{0}}, {"directory", "/data"},
      {"free_bytes", std::int64_t{5}},    {"ledger_bytes", std::int64_t{0}},
      {"votes_bytes", std::int64_t{7}}};
  BOOST_TEST((to_map(disk) == expected));
  BOOST_TEST((from_map<disk_report>(expected).free_bytes == 5));
  BOOST_TEST(!from_map<disk_report>(expected).total_bytes.has_value());
}

BOOST_AUTO_TEST_CASE(nested_and_inherited_members_are_read_as_they_were_written) {
  actor_details details{{.name = "mempool", .alive = true}};
  details.kinds = {{.kind = "vote", .buckets = {1, 2}}};
  const auto read = from_map<actor_details>(to_map(details));
  BOOST_TEST((read.name == "mempool" && read.alive));
  BOOST_TEST(read.kinds.at(0).buckets[1] == 2);
}

BOOST_AUTO_TEST_CASE(members_of_a_wrong_type_keep_their_default) {
  const auto arguments = from_map<logs_arguments>({{"level", true}, {"lines", "many"}});
  BOOST_TEST(arguments.lines == 20);
  BOOST_TEST(arguments.level == "trace");
  const auto tree = from_map<tree_report>(
      {{"actors", value_list{value(true), value_map{}}}, {"awaited_recovery", "soon"}});
  BOOST_TEST(tree.actors.size() == 1u);
  BOOST_TEST(!tree.awaited_recovery.has_value());
}

BOOST_AUTO_TEST_CASE(numbers_and_arrays_of_a_hostile_node_are_limited) {
  const auto kind = from_map<kind_report>(
      {{"buckets", value_list(1000, value(INT64_MAX))}, {"count", value(INT64_MIN)}});
  BOOST_TEST(kind.buckets.back() == max_number);
  BOOST_TEST(kind.count == -max_number);
}

BOOST_AUTO_TEST_SUITE_END()
