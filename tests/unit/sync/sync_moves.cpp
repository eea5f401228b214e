// The steps of transactions that change keys (R6.3).
#include "tools/sync/machines/entry.hpp"

#include <boost/test/unit_test.hpp>

namespace sync_moves_tests {

using namespace tallymesh;
using namespace tallymesh::tally::sync;

std::string text_of(const value_map& row, const char* name) {
  const auto* field = find(row, name);
  return field != nullptr ? field->to_text() : "";
}

/// Rows have a key `id`, a column `name`, and a field `extra` without a column.
struct moves {
  captured_table table{.chain = "t", .key = {"id"}, .unmapped = {"extra"}};
  std::map<row_key, chain_row> on_chain;
  std::vector<entry> entries;

  void chain_has(const char* id, const char* name, const char* extra) {
    on_chain[{"t", id}] = {chain_row::presence::present,
                           {{"extra", extra}, {"id", id}, {"name", name}}};
  }

  void update(const char* id, const char* name, const char* new_id, const char* new_name) {
    entries.push_back({entries.size() + 1, entry_action::update, true, &table,
                       row_image{{"t", id}, {{"id", id}, {"name", name}}},
                       row_image{{"t", new_id}, {{"id", new_id}, {"name", new_name}}}});
    entries.back().derive_keys();
  }
  void insert(const char* id, const char* name) {
    entries.push_back({entries.size() + 1, entry_action::insert, true, &table, std::nullopt,
                       row_image{{"t", id}, {{"id", id}, {"name", name}}}});
    entries.back().derive_keys();
  }
  void remove(const char* id, const char* name) {
    entries.push_back({entries.size() + 1, entry_action::remove, true, &table,
                       row_image{{"t", id}, {{"id", id}, {"name", name}}}});
    entries.back().derive_keys();
  }
  void move(const char* name, const char* id, const char* new_id) {
    update(id, name, new_id, name);
  }

  /// "-1" deletes a row, "+2ax" stores one with id, name and extra, and "1>2a" is a rekey.
  /// "!": without a condition.
  std::string steps() {
    unit all;
    for (auto& change : entries)
      all.push_back(&change);
    if (build_steps(all, on_chain)) return "refused";
    std::string text;
    for (const auto& change : entries)
      for (const auto& sent : change.steps) {
        if (!text.empty()) text += ' ';
        const auto* old_key = sent.old_key.as<value_list>();
        if (const auto* row = sent.arguments.as<value_map>())
          text += (old_key ? old_key->front().to_text() + ">" : "+") + text_of(*row, "id")
                  + text_of(*row, "name") + text_of(*row, "extra");
        else
          text += "-" + sent.arguments.as<value_list>()->front().to_text();
        if (sent.expect.is_null()) text += '!';
      }
    return text;
  }
};

BOOST_FIXTURE_TEST_CASE(a_new_key_leaves_the_fields_without_a_column_to_the_chain, moves) {
  chain_has("1", "a", "x");
  move("a", "1", "2");
  BOOST_TEST(steps() == "1>2a");
}

BOOST_FIXTURE_TEST_CASE(a_deferred_key_keeps_the_row_that_was_inserted_first, moves) {
  table.has_deferred_key = true;
  chain_has("1", "a", "x");
  chain_has("2", "same", "y");
  insert("1", "b");
  insert("2", "same");
  insert("3", "passing");
  remove("1", "a");
  remove("2", "same");
  remove("3", "passing");
  BOOST_TEST(steps() == "-1 +1b -2 +2same");
}

BOOST_FIXTURE_TEST_CASE(equal_rows_can_shift_their_keys, moves) {
  chain_has("1", "a", "x");
  chain_has("2", "a", "y");
  move("a", "1", "2");
  move("a", "2", "3");
  BOOST_TEST(steps() == "1>2a 2>3a");
}

BOOST_FIXTURE_TEST_CASE(rows_can_swap_their_keys, moves) {
  chain_has("1", "a", "x");
  chain_has("2", "b", "y");
  move("a", "1", "2");
  move("b", "2", "1");
  BOOST_TEST(steps() == "1>2a 2>1b");
}

BOOST_FIXTURE_TEST_CASE(a_temporary_key_is_not_sent, moves) {
  chain_has("1", "a", "x");
  chain_has("2", "b", "y");
  move("a", "1", "9");
  move("b", "2", "1");
  move("a", "9", "2");
  BOOST_TEST(steps() == "1>2a 2>1b");
}

BOOST_FIXTURE_TEST_CASE(an_encrypted_field_without_a_column_is_sent_again, moves) {
  chain_has("1", "a", "x");
  table.encrypted = {"extra"};
  move("a", "1", "2");
  BOOST_TEST(steps() == "1>2ax");
}

BOOST_FIXTURE_TEST_CASE(an_overwrite_does_not_take_a_hidden_row_for_a_missing_one, moves) {
  table.on_conflict = conflict_rule::local;
  move("a", "1", "2");
  BOOST_TEST(steps() == "1>2a");
}

BOOST_FIXTURE_TEST_CASE(an_update_after_a_move_does_not_delete_the_row_of_another_member,
                        moves) {
  chain_has("1", "a", "x");
  chain_has("2", "theirs", "y");
  move("a", "1", "2");
  update("2", "a", "2", "b");
  BOOST_TEST(steps() == "1>2b");
}

BOOST_FIXTURE_TEST_CASE(an_overwrite_does_not_delete_the_row_at_a_temporary_key, moves) {
  table.on_conflict = conflict_rule::local;
  table.unmapped = {};
  chain_has("1", "a", "x");
  chain_has("9", "theirs", "y");
  move("a", "1", "9");
  move("a", "9", "2");
  BOOST_TEST(steps() == "1>9a 9>2a");
}

BOOST_FIXTURE_TEST_CASE(the_rest_of_a_partly_discarded_swap_is_refused, moves) {
  chain_has("1", "a", "x");
  chain_has("2", "b", "y");
  move("a", "1", "3");
  move("b", "2", "3");
  BOOST_TEST(steps() == "refused");
}

} // namespace sync_moves_tests
