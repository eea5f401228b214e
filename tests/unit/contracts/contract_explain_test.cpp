// Explaining access rights: each right, the entry that gives it, and its line.
#include "contracts/lua/loading/explain_access.hpp"

#include <boost/test/unit_test.hpp>

namespace contract_explain_tests {

using namespace tallymesh;
using namespace tallymesh::contracts;

namespace {

constexpr char source[] = R"lua(return {
  contract = "orders", version = 3,
  tables = {
    orders = {
      key    = { "id" },
      fields = { id = text{max=8}, amount = decimal{scale=2} },
      read   = { "level1",
                 "author" },
      hide   = { amount = { "hq", "author" } },
      store  = { "level2", "clerk@hq" },
      delete = { "hq" },
    },
  },
  actions = {
    accept = {
      may = { "contract:desk", "level3" },
      run = function(ctx) end,
    },
  },
})lua";

std::string explained(const actor& actor, bool is_author = false) {
  auto declared = parse(source, "orders.lua");
  BOOST_TEST_REQUIRE(declared.has_value(), declared.error().context);
  const contract_entry entry{std::move(*declared), source, nullptr};
  std::string text;
  for (const auto& each :
       explain_access(entry, entry.declared.tables.front(), actor, is_author))
    text += each.right + (each.given ? " by " + each.granted_by : " not") + " at "
            + std::to_string(each.line) + "\n";
  return text;
}

} // namespace

BOOST_AUTO_TEST_SUITE(contract_explain_access)

BOOST_AUTO_TEST_CASE(each_right_is_explained_with_its_entry_and_line) {
  BOOST_TEST(explained({"clerk", "hq", tier::level1})
             == "read by level1 at 7\nstore by clerk@hq at 10\ndelete by hq at 11\n"
                "erase not at 4\ndistribute not at 4\nsee amount by hq at 9\n"
                "call accept not at 16\n");
}

BOOST_AUTO_TEST_CASE(the_author_of_a_row_has_the_rights_given_to_authors) {
  const actor courier{"courier", "south", tier::level3};
  BOOST_TEST(explained(courier).starts_with("read not at 7\n"));
  BOOST_TEST(explained(courier, true).starts_with("read by author at 8\n"));
  BOOST_TEST(explained(courier, true).find("see amount by author at 9") != std::string::npos);
  BOOST_TEST(explained(courier).find("call accept by level3 at 16") != std::string::npos);
}

BOOST_AUTO_TEST_CASE(the_key_of_a_row_decides_the_actions_that_take_it) {
  const std::string shop = R"lua(local name = text{max=8}
    local function action(may, params) return { may = may, params = params, run = function() end } end
    return { contract = "shop", version = 1,
      tables = { items = { key = {"owner", "id"}, fields = { owner = name, id = name } } },
      actions = {
        create  = action({ party_in("owner") }, { owner = name }),
        hand    = action({ party_in("owner"), party_in("to") }, { owner = name, id = name, to = name }),
        receive = action({ party_in("owner") }, { owner = name, id = name }) } })lua";
  const contract_entry entry{parse(shop, "shop.lua").value(), shop, nullptr};
  const auto calls_on = [&](const std::string& owner) {
    std::string text;
    for (const auto& each :
         explain_access(entry, entry.declared.tables.front(), {"clerk", "hq", tier::level1},
                        false, {{"id", value("a")}, {"owner", value(owner)}}))
      if (each.given) text += each.right + " (" + each.only_where + ")\n";
    return text;
  };

  BOOST_TEST(calls_on("sd") == "call create (owner is hq)\ncall hand (to is hq)\n");
  BOOST_TEST(calls_on("hq") == "call create (owner is hq)\ncall hand ()\ncall receive ()\n");
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace contract_explain_tests
