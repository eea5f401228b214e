// Comparing own rows with those of a table: no false "equal", no false "different", and causes
// in the user's terms.
#include "contracts/rows/row.hpp"
#include "messages/base/keys.hpp"
#include "messages/encoding/encoding.hpp"
#include "tools/tables/reconcile/causes.hpp"
#include "tools/tables/reconcile/cell_encoder.hpp"
#include "tools/tables/reconcile/table_difference.hpp"

#include <boost/test/unit_test.hpp>

namespace tallymesh::tally {
static std::ostream& operator<<(std::ostream& out, cause difference_cause) {
  return out << to_string(difference_cause);
}
} // namespace tallymesh::tally

namespace reconcile_tests {

using namespace tallymesh;
using namespace tallymesh::tally;

namespace {

const contracts::contract shop = *contracts::parse(R"(return { contract = "shop", version = 1,
  tables = { t = { key = {"id"}, fields = { id = text{max=9}, a = optional(text{max=9}),
    b = optional(text{max=9}), n = optional(decimal{scale=2}) } } } })",
                                                   "shop.lua");
const contracts::table& table = *shop.find_table("t");
const std::vector<std::string> all_fields{"a", "b", "id", "n"}; // sorted

using fields = std::initializer_list<std::pair<const char*, value>>;
value_map row(const std::string& id, fields others) {
  value_map row{{"id", id}};
  for (const auto& [name, held] : others)
    put(row, name, held);
  return row;
}

/// A table as a node answers about it.
struct node {
  std::vector<keyed_row> rows;
  std::size_t questions = 0, answered_bytes = 0, read = 0;

  explicit node(const std::vector<value_map>& content) {
    for (const auto& each : content) {
      const auto stored = *contracts::merge(table, each, std::nullopt);
      rows.push_back({*contracts::key_of(table, each), {stored.begin(), stored.end()}});
    }
  }
  remote_table remote() {
    return {[this](const comparison::question& asked) -> result<comparison::answer> {
              comparison::responder out(asked);
              for (const auto& each : rows)
                out.add(each.key, each.row);
              auto answer = out.finish(7, "");
              ++questions, answered_bytes += encode(answer).size();
              return answer;
            },
            [this](block_height, const auto& visit) -> result<void> {
              for (const auto& each : rows)
                ++read, visit(each);
              return {};
            }};
  }
};

struct found {
  std::size_t equal = 0;
  std::vector<std::size_t> only_local, repeated;
  std::set<bytes> only_chain; ///< keys
};
/// The first own row is in line 2, after a header.
found match(const std::vector<value_map>& own, node& chain,
            const std::vector<std::string>& compared = all_fields) {
  const comparison::terms terms{{}, compared, {}}; // a fixed secret: the test is repeatable
  const auto question = first_question(terms, std::nullopt);
  local_rows mine(table, question.subject);
  for (std::size_t i = 0; i < own.size(); ++i)
    BOOST_REQUIRE(mine.add(i + 2, own[i]));
  mine.finish();
  const auto remote = chain.remote();
  const auto difference =
      find_difference(mine, remote, question, *ask_about_all(remote, question));
  BOOST_REQUIRE(difference);
  found out{
      mine.size() - difference->only_local.size(), difference->only_local, mine.repeated(), {}};
  for (const auto& each : difference->only_chain)
    out.only_chain.insert(each.key);
  return out;
}
found match(const std::vector<value_map>& own, const std::vector<value_map>& chain,
            const std::vector<std::string>& compared = all_fields) {
  node difference(chain);
  return match(own, difference, compared);
}

} // namespace

BOOST_AUTO_TEST_SUITE(reconciliation)

BOOST_AUTO_TEST_CASE(equal_rows_are_equal_in_any_order) {
  const auto one = row("1", {{"a", "x"}}), two = row("2", {{"n", decimal{1250, 2}}});
  const auto found = match({one, two}, {two, one});
  BOOST_TEST(found.equal == 2u);
  BOOST_TEST(found.only_chain.empty());
  BOOST_TEST(found.only_local.empty());
}

/// Sums of row checksums would call all of these equal.
BOOST_AUTO_TEST_CASE(changes_that_would_cancel_are_found) {
  const auto a = row("1", {{"a", "ab"}, {"b", "c"}}), b = row("1", {{"a", "a"}, {"b", "bc"}});
  BOOST_TEST(match({a}, {b}).only_chain.size() == 1u);
  const auto first = row("1", {{"a", "x"}}), second = row("2", {{"a", "y"}});
  const auto swapped_1 = row("1", {{"a", "y"}}), swapped_2 = row("2", {{"a", "x"}});
  BOOST_TEST(match({first, second}, {swapped_1, swapped_2}).equal == 0u);
  std::vector<value_map> old_rows, new_rows;
  for (int i = 0; i < 1000; ++i) {
    old_rows.push_back(row(std::to_string(i), {{"a", "old"}}));
    new_rows.push_back(row(std::to_string(i), {{"a", "new"}}));
  }
  BOOST_TEST(match(old_rows, new_rows).only_chain.size() == 1000u);
}

BOOST_AUTO_TEST_CASE(missing_empty_and_the_word_null_are_three_values) {
  const std::vector<value_map> kinds{row("1", {}), row("1", {{"a", ""}}),
                                     row("1", {{"a", "NULL"}}), row("1", {{"a", "<null>"}})};
  for (const auto& own : kinds)
    for (const auto& chain : kinds)
      BOOST_TEST(match({own}, {chain}).equal == (own == chain));
}

BOOST_AUTO_TEST_CASE(rows_without_a_partner_and_repeated_keys_are_named) {
  const auto one = row("1", {}), two = row("2", {}), three = row("3", {});
  const auto found = match({one, two, one}, {one, three});
  BOOST_TEST(found.equal == 1u);
  BOOST_TEST((found.only_local == std::vector<std::size_t>{3}));
  BOOST_TEST((found.repeated == std::vector<std::size_t>{4}));
  BOOST_TEST((found.only_chain == std::set<bytes>{*contracts::key_of(table, three)}));
}

BOOST_AUTO_TEST_CASE(only_the_fields_of_the_file_are_compared) {
  const auto own = row("1", {{"a", "x"}}), chain = row("1", {{"a", "x"}, {"b", "more"}});
  BOOST_TEST((match({own}, {chain}, {"a", "id"}).equal == 1u));
  BOOST_TEST(match({own}, {chain}).equal == 0u);
}

/// From no difference to nothing in common: what is found is exact, and few bytes are sent.
BOOST_AUTO_TEST_CASE(exactly_the_differing_rows_are_found) {
  constexpr int rows = 30'000;
  std::vector<value_map> chain;
  for (int i = 0; i < rows; ++i)
    chain.push_back(row(std::to_string(i), {{"a", "x"}}));
  for (const int differing : {0, 1, 17, 300, 1000, 12'000, rows}) {
    node remote(chain);
    auto own = chain;
    std::vector<std::size_t> lines;
    std::set<bytes> keys;
    for (int i = 0; i < differing; ++i) {
      const auto at = static_cast<std::size_t>(i) * (rows / differing);
      put(own[at], "a", i % 2 == 0 ? "y" : "z");
      lines.push_back(at + 2);
      keys.insert(remote.rows[at].key);
    }
    const auto found = match(own, remote);
    BOOST_TEST((found.only_local == lines));
    BOOST_TEST((found.only_chain == keys));
    BOOST_TEST((remote.read == 0) == (differing <= rows / 2), differing);
    if (differing <= 1000)
      BOOST_TEST(remote.answered_bytes < 2000u + differing * 150u,
                 differing << " differences: " << remote.answered_bytes << " bytes");
  }
}

/// A node can lie about its table, but not keep the client busy for ever.
BOOST_AUTO_TEST_CASE(nonsense_from_a_node_ends_in_reading_its_fingerprints) {
  const auto one = row("1", {{"a", "x"}});
  node chain({one});
  auto remote = chain.remote();
  const auto honest = remote.ask;
  remote.ask = [&](const comparison::question& asked) {
    auto answer = honest(asked);
    for (auto& each : answer->symbols)
      random_bytes({reinterpret_cast<std::uint8_t*>(&each.sum), sizeof each.sum}),
          each.count = 1;
    ++answer->all.sum.low;
    return answer;
  };
  const auto question = first_question({{}, all_fields, {}}, std::nullopt);
  local_rows mine(table, question.subject);
  BOOST_REQUIRE(mine.add(2, one));
  mine.finish();
  const auto difference =
      find_difference(mine, remote, question, *ask_about_all(remote, question));
  BOOST_REQUIRE(difference);
  BOOST_TEST(chain.read == 0u);
  BOOST_TEST(difference->only_local.empty());
}

BOOST_AUTO_TEST_CASE(a_differing_row_that_the_node_does_not_send_is_an_error) {
  node chain({row("1", {{"a", "x"}}), row("2", {{"a", "y"}})});
  const auto remote = chain.remote();
  const auto question = first_question({{}, all_fields, {}}, std::nullopt);
  local_rows mine(table, question.subject);
  BOOST_REQUIRE(mine.add(2, row("1", {{"a", "other"}})));
  mine.finish();
  const auto first = *ask_about_all(remote, question);
  chain.rows.pop_back();
  const auto difference = find_difference(mine, remote, question, first);
  BOOST_REQUIRE(!difference);
  BOOST_TEST((difference.error().code == errc::unavailable));
}

BOOST_AUTO_TEST_CASE(causes_are_named) {
  const std::tuple<value, value, cause> cases[] = {
      {{}, "x", cause::missing_in_yours},
      {"x", {}, cause::missing_on_chain},
      {"通州区 ", "通州区", cause::whitespace},
      {"\u3000x", "x", cause::whitespace},
      {"ABC", "abc", cause::letter_case},
      {"ＡＢＣ１", "ABC1", cause::width},
      {"e\u0301", "\u00E9", cause::composition},
      {"Ａ b", "ab", cause::spelling},
      {"007", "7", cause::leading_zeros},
      {"x", "y", cause::other_value},
      {std::int64_t{1}, std::int64_t{2}, cause::other_value},
  };
  for (const auto& [yours, chain, expected] : cases)
    BOOST_TEST(cause_of(yours, chain) == expected,
               yours.to_text() << " and " << chain.to_text() << ": " << cause_of(yours, chain));
}

BOOST_AUTO_TEST_SUITE_END()

BOOST_AUTO_TEST_CASE(an_empty_cell_of_a_required_personal_text_is_not_encoded_as_missing) {
  const auto people = contracts::parse(R"(return { contract = "people", version = 1,
    tables = { t = { key = {"id"}, fields = { id = text{max=9}, name = text{max=9} },
      personal = {"name"}, erase = {"anyone"} } } })",
                                       "people.lua");
  BOOST_REQUIRE(people.has_value());
  const std::string csv = "id,name\n1,Ann\n2,\n";
  auto stream = text::text_stream::open("f", text::bytes_of(csv), "UTF-8");
  auto cells = open_table(std::move(*stream), row_format::csv);
  auto reader = row_reader::open(std::move(*cells));
  const auto& persons = *people->find_table("t");
  cell_encoder encoder(persons, *reader);

  BOOST_REQUIRE(reader->next_cells().value());
  BOOST_TEST(encoder(reader->cells()).has_value());
  BOOST_REQUIRE(reader->next_cells().value());
  const auto encoded = encoder(reader->cells());

  // The encoder may leave a row to `row_reader`, but must not give another result.
  const auto stored = *contracts::merge(persons, row("2", {{"name", ""}}), std::nullopt);
  BOOST_TEST(
      (!encoded
       || std::equal(stored.begin(), stored.end(), encoded->row.begin(), encoded->row.end())));
}

} // namespace reconcile_tests
