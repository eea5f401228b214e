// Encrypted fields without a gateway: the format, the declarations, and what the executor
// accepts.
#include "contracts/builtin/encryption.hpp"
#include "contracts/encryption/arguments.hpp"
#include "contracts/execution/members.hpp"
#include "contracts/execution/test_runner.hpp"
#include "tests/unit/contracts/priced_mesh.hpp"

namespace encryption_tests {

using namespace tallymesh;
using namespace tallymesh::contracts;
using price_tests::key_named, price_tests::node_name;

namespace {

const digest mesh_chain{{7}};
const bytes first_row{1}, second_row{2};
const encryption::place phone_place{mesh_chain, "crm.customers", "phone", first_row};
const encryption::scope phone_scope{mesh_chain, "crm.customers", "phone", {}};
const field phone_type{.name = "phone", .kind = field_kind::text, .max = 40};

std::optional<value> opened(const encryption::data_key& key, const encryption::place& where,
                            const field& type, const bytes& ciphertext) {
  return decrypt(value_key_of(key, where, ciphertext), where, type, ciphertext);
}

std::string crm_with(const std::string& phone, const std::string& table = "",
                     const std::string& rest = "") {
  return R"(local own = party_in("owner")
    return { contract = "crm", version = 1, tables = { customers = { key = {"owner", "id"},
      read = {"anyone"}, store = {"anyone"}, )"
         + table + " fields = { owner = text{max=20}, id = int64, phone = " + phone + " } } }, "
         + rest + " }";
}

std::string parse_error(const std::string& source) {
  const auto parsed = parse(source, "crm.lua");
  return parsed ? "" : parsed.error().context;
}

} // namespace

BOOST_AUTO_TEST_SUITE(encrypted_fields)

BOOST_AUTO_TEST_CASE(a_value_opens_only_at_its_place_and_only_unchanged) {
  const auto key = encryption::data_key::generate(phone_scope);
  const auto ciphertext = encrypt(key, phone_place, "13805310017");
  BOOST_TEST(ciphertext.size() == 112u);
  BOOST_TEST((opened(key, phone_place, phone_type, ciphertext) == value("13805310017")));
  BOOST_TEST((encrypt(key, phone_place, "13805310017") != ciphertext));
  const digest other_chain{{8}};
  for (const auto& other : {encryption::place{other_chain, "crm.customers", "phone", first_row},
                            {mesh_chain, "crm.customer", "sphone", first_row},
                            {mesh_chain, "crm.customers", "fax", first_row},
                            {mesh_chain, "crm.customers", "phone", second_row}})
    BOOST_TEST(!opened(key, other, phone_type, ciphertext));
  BOOST_TEST(!opened(encryption::data_key::generate(phone_scope), phone_place, phone_type,
                     ciphertext));
  for (std::size_t i = 0; i < ciphertext.size(); ++i) {
    auto changed = ciphertext;
    changed[i] ^= 1;
    BOOST_TEST(!opened(key, phone_place, phone_type, changed), "byte " << i);
  }
}

BOOST_AUTO_TEST_CASE(only_values_of_the_declared_type_come_out) {
  const auto key = encryption::data_key::generate(phone_scope);
  const auto round_trip = [&](const field& type, const value& clear) {
    const auto ciphertext = encrypt(key, phone_place, clear);
    return is_ciphertext_size(type, ciphertext.size())
               ? opened(key, phone_place, type, ciphertext)
               : std::nullopt;
  };
  const field amount{.kind = field_kind::decimal, .scale = 2, .min = INT64_MIN, .max = 9999};
  const field raw{.kind = field_kind::bytes, .optional = true, .max = 32};
  for (const auto& [type, clear] : std::vector<std::pair<field, value>>{
           {phone_type, ""},
           {phone_type, price_tests::repeated("😀", 40)},
           {amount, decimal{INT64_MIN + 1, 2}},
           {raw, bytes()},
           {raw, bytes(32, 0x80)},
           {{.kind = field_kind::boolean}, false},
           {{.kind = field_kind::datetime}, "2026-11-05T08:30:00.000000Z"}})
    BOOST_TEST((round_trip(type, clear) == clear), type.type_text());
  BOOST_TEST(!round_trip(phone_type, std::string(41, 'x')));
  BOOST_TEST(!round_trip(phone_type, bytes{0xff}));
  BOOST_TEST(!round_trip(amount, "100.00"));
  BOOST_TEST(!round_trip(amount, "1.5"));
}

BOOST_AUTO_TEST_CASE(a_wrap_holds_one_key_of_one_scope_for_one_party_at_one_node) {
  const encryption::node_key reader({0, 1}), other({0, 2});
  const auto key = encryption::data_key::generate(phone_scope);
  const auto wrapped = *wrap(key, phone_scope, "mall", reader.public_part());
  BOOST_TEST((reader.unwrap(wrapped, phone_scope, "mall", key.id).value().raw == key.raw));
  BOOST_TEST(!reader.unwrap(wrapped, phone_scope, "shop", key.id));
  BOOST_TEST(!other.unwrap(wrapped, phone_scope, "mall", key.id));
  BOOST_TEST(!reader.unwrap(wrapped, phone_place, "mall", key.id));
  const auto of_other_key = *wrap(encryption::data_key::generate(phone_scope), phone_scope,
                                  "mall", reader.public_part());
  BOOST_TEST(!reader.unwrap(of_other_key, phone_scope, "mall", key.id));
  BOOST_TEST(!wrap(key, phone_scope, "mall", public_key()));
}

BOOST_AUTO_TEST_CASE(declarations_that_cannot_work_are_refused) {
  const std::string phone = R"(encrypted(text{max=20}, {"level1", own}))";
  const auto with_params = [&](const std::string& params) {
    return crm_with(
        phone, "", "actions = { set = { params = { " + params + " }, run = function() end } }");
  };
  BOOST_TEST(parse_error(crm_with("optional(" + phone + ")")) == "");
  for (const auto& [source, advice] : std::vector<std::pair<std::string, std::string>>{
           {crm_with(phone, R"(index = {{"phone"}},)"), "cannot be in a key, an index"},
           {crm_with(phone, R"(unique = {{"owner", "phone"}},)"),
            "cannot be in a key, an index"},
           {crm_with("encrypted(text{max=20}, {})"), "accounts have no keys"},
           {crm_with(R"(encrypted(text{max=20}, {"li-na@hq"}))"), "accounts have no keys"},
           {crm_with(R"(encrypted(text{max=20}, {role("clerk", "hq")}))"),
            "accounts have no keys"},
           {crm_with("encrypted(text{max=20})"), "encrypted takes a type"},
           {crm_with(R"(encrypted_for("customers", "phone"))"), "only for parameters"},
           {with_params("p = " + phone), "write encrypted_for"},
           {with_params(R"(p = encrypted_for("customers", "id"))"), "with an encrypted field"},
           {with_params(R"(id = int64, p = encrypted_for("customers", "phone"))"),
            "add owner = "}})
    BOOST_TEST(parse_error(source).find(advice) != std::string::npos,
               advice << ": " << parse_error(source));
}

BOOST_AUTO_TEST_CASE(an_optional_parameter_for_a_required_personal_field_needs_no_value) {
  const auto parsed = parse(crm_with(R"(encrypted(text{max=20}, {own}))",
                                     R"(personal = {"phone"}, erase = {"hq"},)", R"(
    actions = { set = { may = {"anyone"}, run = function() end, params = {
      owner = text{max=20}, id = int64, phone = optional(encrypted_for("customers", "phone")) } } })"),
                            "crm.lua");
  BOOST_TEST_REQUIRE(parsed.has_value(), parsed.error().context);
  const auto& params = parsed->actions.at(0).params;
  const auto phone = std::ranges::find(params, "phone", &field::name);
  BOOST_TEST_REQUIRE((phone != params.end()));
  BOOST_TEST(!phone->needs_value());
  BOOST_TEST(phone->takes_blank_as_null());
}

BOOST_AUTO_TEST_CASE(a_new_version_can_only_widen_an_encrypted_field) {
  const auto failed_precondition = [](const std::string& now, const std::string& next) {
    return encryption::upgrade_failed_precondition(parse(crm_with(now), "a").value(),
                                                   parse(crm_with(next), "b").value())
        .has_value();
  };
  const std::string phone = R"(encrypted(text{max=20}, {"level1"}))";
  BOOST_TEST(
      !failed_precondition(phone, R"(optional(encrypted(text{max=30}, {"level2", own})))"));
  BOOST_TEST(failed_precondition(phone, R"(encrypted(text{max=19}, {"level1"}))"));
  BOOST_TEST(failed_precondition(phone, R"(encrypted(bytes{max=20}, {"level1"}))"));
  BOOST_TEST(failed_precondition(phone, "text{max=20}"));
  BOOST_TEST(failed_precondition("text{max=20}", phone));
}

BOOST_AUTO_TEST_CASE(an_encrypted_field_cannot_be_renamed_to_a_plain_one) {
  const auto now = parse(crm_with(R"(encrypted(bytes{max=20}, {"level1"}))"), "a").value();
  const auto is_refused = [&](const std::string& renamed) {
    auto source = crm_with("optional(bytes{max=200})", renamed);
    source.replace(source.rfind("phone"), 5, "picture");
    return encryption::upgrade_failed_precondition(now, parse(source, "b").value()).has_value();
  };
  BOOST_TEST(is_refused("renamed = { phone = 'picture' },"));
  BOOST_TEST(!is_refused(""));
}

BOOST_AUTO_TEST_CASE(lua_can_store_a_value_only_at_its_place) {
  const auto source = crm_with(R"(optional(encrypted(text{max=20}, {own})))", "", R"(
    actions = {
      set = { may = {"anyone"}, params = { owner = text{max=20}, id = int64, to = int64,
                                           phone = encrypted_for("customers", "phone") },
        run = function(ctx, p)
          ctx.require(p.phone ~= "110", "lua_reads_it")
          ctx.store("customers", { owner = p.owner, id = p.to, phone = p.phone }) end },
      copy = { may = {"anyone"}, params = { to = int64 }, run = function(ctx, p)
        local row = ctx.get("customers", "north", 1)
        row.id = p.to
        ctx.store("customers", row) end },
      invent = { may = {"anyone"}, run = function(ctx)
        ctx.store("customers", { owner = "north", id = 1, phone = string.rep("x", 112) }) end } },
    tests = { all = function(t)
      t.as("clerk@north", "level2")
      t.run("set", { owner = "north", id = 1, to = 1, phone = "110" })
      t.equal(t.get("customers", "north", 1).phone, "110", "tests get clear values")
      t.refused("wrong_type", "set", { owner = "north", id = 1, to = 2, phone = "110" })
      t.run("copy", { to = 1 })
      t.refused("wrong_type", "copy", { to = 2 })
      t.refused("wrong_type", "invent", {})
      t.store("customers", { owner = "north", id = 1, phone = "120" }, { phone = "110" })
      t.as("clerk@south", "level2")
      t.equal(t.visible("customers", "north", 1).phone.encrypted, "not_a_reader", "others")
    end })");
  const auto outcome = test_runner::make(source, "crm.lua").value()->run("all");
  BOOST_TEST(outcome.ok(), outcome.text << " " << outcome.detail);
}

BOOST_AUTO_TEST_CASE(the_chain_takes_only_keys_and_ciphertexts_that_fit) {
  price_tests::priced_mesh mesh({}, {crm_with(R"(encrypted(text{max=20}, {"level1"}))")});
  const auto outcome_of = [&](std::size_t node, const char* action, value_map arguments,
                              const char* author = "node") {
    const auto done = mesh.apply(node, mesh.make(action, std::move(arguments), author));
    return std::string(to_string(done.result)) + " " + done.detail;
  };
  const auto publish = [&](std::size_t node, std::uint8_t key, std::size_t signer) {
    return outcome_of(node, "encryption.publish",
                      encryption::publication(node_name(node), {encryption::node_key({0, key})},
                                              key_named(node_name(signer))));
  };
  BOOST_TEST(publish(0, 1, 1) == "refused_by_contract bad_proof");
  for (std::uint8_t key = 1; key <= 4; ++key)
    BOOST_TEST(publish(0, key, 0) == "done ");
  BOOST_TEST(publish(0, 5, 0) == "wrong_state too_soon");
  BOOST_TEST(publish(1, 1, 1) == "done ");

  const auto data = encryption::data_key::generate(phone_scope);
  const auto sharing = [&](std::size_t reader, std::uint8_t key) {
    const encryption::recipient to{node_name(reader),
                                   encryption::node_key({0, key}).public_part()};
    return *encryption::sharing(data, phone_scope, {&to, 1});
  };
  BOOST_TEST(outcome_of(2, "encryption.share", sharing(0, 4), "guest") == "forbidden share");
  BOOST_TEST(outcome_of(2, "encryption.share", sharing(1, 1)) == "wrong_state reader");
  BOOST_TEST(outcome_of(2, "encryption.share", sharing(0, 3)) == "wrong_state reader_key");
  BOOST_TEST(mesh.apply(2, mesh.make("encryption.share", sharing(0, 4), "node")).changes == 1u);
  BOOST_TEST(mesh.apply(2, mesh.make("encryption.share", sharing(0, 4), "node")).changes == 0u);

  const auto store = [&](const value& phone) {
    return outcome_of(
        2, "crm.store",
        make_row(
            {{"table", "customers"},
             {"row", make_row({{"owner", "x"}, {"id", std::int64_t{1}}, {"phone", phone}})}}),
        "admin");
  };
  BOOST_TEST(store(bytes(112)) == "done ");
  for (const auto& wrong :
       {value("13805310017"), value(bytes(80)), value(bytes(113)), value(bytes(208))})
    BOOST_TEST(store(wrong) == "wrong_type phone");
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace encryption_tests
