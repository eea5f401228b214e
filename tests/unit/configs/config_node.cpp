// Node files, token files, keys, overrides and the shipped examples.
#include "configs/tokens.hpp"
#include "tests/unit/configs/config_fixture.hpp"

#include <boost/test/unit_test.hpp>
#include <fstream>
#include <sys/stat.h>
#include <thread>

namespace config_node_tests {

using namespace tallymesh;
using namespace tallymesh::configs;
using namespace tallymesh::configs::fixture;

namespace {

result<node_config> parsed(const std::string& text) {
  return parse_node(text, "mesh/n2/node.toml", files({{"mesh/genesis.toml", genesis_text()}}));
}

std::string problem_of(const std::string& text) {
  const auto read = parsed(text);
  return read ? "accepted" : read.error().context;
}

struct bad_node {
  const char* description;
  std::string text;
  std::string expected; ///< the error begins with this, after the file's name
};

std::vector<bad_node> bad_files() {
  const auto good = node_text();
  return {
      {"a name that genesis does not have", replaced(good, "\"n2\"", "\"n7\""),
       ":1: node: is \"n7\", expected a node of mesh/genesis.toml: n1, n2, n3, n4"},
      {"no genesis", replaced(good, "../genesis.toml", "nowhere.toml"),
       ":2: genesis: mesh/n2/nowhere.toml: cannot be read"},
      {"a provider without TLS", good + "[login.oidc]\nclient_id = 'c'\nissuer = 'http://a:80'",
       ":10: login.oidc.issuer: is"},
      {"one account for all users",
       good
           + "[login.oidc]\nclient_id = 'c'\nissuer = 'https://a'\n"
             "rule = [{claim = 'sub', value = '*', account = 'admin'}]",
       ":11: login.oidc.rule[0].account: expected one *"},
      {"no tokens", replaced(good, "tokens_file = \"tokens\"\n", ""),
       ":6: gateway.tokens_file: is missing"},
      {"an unknown section", good + "[gatway]\n",
       ":8: gatway: unknown key, did you mean \"gateway\"?"},
      {"a number out of range", good + "max_connections = 0\n",
       ":8: gateway.max_connections: is 0, expected a whole number from 1 to 65536"},
      {"text for a number", good + "max_connections = \"many\"\n",
       ":8: gateway.max_connections: is \"many\", expected a whole number"},
      {"a public address in plain text", good + "listen = \"0.0.0.0:80\"\n",
       ":8: gateway.listen: is \"0.0.0.0:80\", expected a loopback address"},
      {"a certificate without its key", good + "tls_certificate = \"a.pem\"\n",
       ":6: gateway.tls_key: is missing, expected both"},
      {"a network of more bits than an address", good + "webhook_targets = [\"10.0.0.0/33\"]\n",
       ":8: gateway.webhook_targets: has \"10.0.0.0/33\", expected host names, addresses"},
      {"a host with a port", good + "hosts = [\"hq.example:8700\"]\n",
       ":8: gateway.hosts: has \"hq.example:8700\", expected host names"},
      {"one text for a list", good + "webhook_targets = \"10.0.0.0/8\"\n",
       ":8: gateway.webhook_targets: is \"10.0.0.0/8\", expected a list"},

      {"a negative delay", good + "[consensus]\ndelta_ms = -1\n",
       ":9: consensus.delta_ms: is -1, expected"},
      {"a delta out of range", good + "[consensus]\ndelta_ms = 5\n",
       ":9: consensus.delta_ms: is 5, expected a whole number from 10 to 60000"},
      {"a timeout below the heartbeat", good + "[link]\npeer_timeout_ms = 1500\n",
       ":9: link.peer_timeout_ms: is 1500, expected a whole number from 2000 to 600000"},
      {"an unknown level", good + "[log]\nlevel = \"loud\"\n",
       ":9: log.level: is \"loud\", expected one of: \"trace\""},
      {"a negative deadline", good + "[erasure]\ndeadline_ms = -1\n",
       ":9: erasure.deadline_ms: "},
      {"a section that is a number", "link = 1\n" + good,
       ":1: link: is 1, expected a table [link]"},
      {"a path that is a list", replaced(good, "\"data\"", "[\"data\"]"),
       ":3: data_directory: is a list, expected text"},
      {"a path with a line end", replaced(good, "\"data\"", "\"a\\nb\""),
       ":3: data_directory: is \"a b\", expected text"},
  };
}

struct temporary_folder {
  std::filesystem::path path;
  temporary_folder() {
    char name[] = "/tmp/tallymesh-config-XXXXXX";
    path = ::mkdtemp(name);
  }
  ~temporary_folder() { std::filesystem::remove_all(path); }
};

const std::string token(32, 'a');

std::string token_problem(const std::string& text) {
  const auto read = token_list::parse(text, "tokens");
  return read ? "accepted" : read.error().context;
}

} // namespace

BOOST_AUTO_TEST_SUITE(node_files)

BOOST_AUTO_TEST_CASE(a_file_that_is_wrong_gets_an_error_with_line_and_key) {
  for (const auto& each : bad_files()) {
    const auto problem = problem_of(each.text), expected = "mesh/n2/node.toml" + each.expected;
    BOOST_TEST(problem.substr(0, expected.size()) == expected,
               each.description << ": " << problem);
    BOOST_TEST(problem.find('\n') == std::string::npos,
               each.description << " takes more than one line");
  }
}

BOOST_AUTO_TEST_CASE(an_error_in_genesis_names_the_line_in_genesis) {
  const auto read = parse_node(node_text(), "mesh/n2/node.toml",
                               files({{"mesh/genesis.toml", "mesh = 1\n"}}));
  BOOST_REQUIRE(!read.has_value());
  BOOST_TEST(read.error().context.find("mesh/genesis.toml:1: mesh: ") == 0u);
}

BOOST_AUTO_TEST_CASE(omitted_settings_get_their_defaults) {
  const auto read = parsed(node_text());
  BOOST_REQUIRE(read.has_value());
  BOOST_TEST(read->self == 1u);
  BOOST_TEST(read->data_directory.string() == "mesh/n2/data");
  BOOST_TEST(read->link.listen.to_text() == "127.0.0.1:7012");
  BOOST_TEST(read->consensus.delta.count() == 500);
  BOOST_TEST(!read->gateway.uses_tls());
}

BOOST_AUTO_TEST_CASE(a_public_address_is_allowed_with_tls) {
  const auto read =
      parsed(node_text()
             + "listen = \"0.0.0.0:443\"\ntls_certificate = \"c.pem\"\ntls_key = \"/k.pem\"\n");
  BOOST_REQUIRE(read.has_value());
  BOOST_TEST(read->gateway.uses_tls());
  BOOST_TEST(read->gateway.tls_certificate.string() == "mesh/n2/c.pem");
  BOOST_TEST(read->gateway.tls_key.string() == "/k.pem");
}

BOOST_AUTO_TEST_CASE(an_override_is_checked_like_the_file) {
  auto config = *parsed(node_text());
  BOOST_TEST(set_gateway_listen(config, "127.0.0.1:9").has_value());
  BOOST_TEST(config.gateway.listen.port == 9u);
  BOOST_TEST(!set_gateway_listen(config, "10.0.0.1:9").has_value());
  BOOST_TEST(config.gateway.listen.host == "127.0.0.1");
  BOOST_TEST(set_link_listen(config, "0.0.0.0:9").has_value());
  BOOST_TEST(!set_log_level(config, "loud").has_value());
  BOOST_TEST(set_log_level(config, "debug").has_value());
  BOOST_TEST((config.log.level == log_level::debug));
  BOOST_TEST(set_log_format(config, "json").has_value());
}

BOOST_AUTO_TEST_CASE(a_host_name_to_listen_on_is_resolved_or_refused) {
  auto config = *parsed(node_text() + "listen = \"localhost:8700\"\n");
  BOOST_TEST(resolve_listening(config).has_value());
  BOOST_TEST(config.gateway.listen.to_text() == "127.0.0.1:8700");
  BOOST_TEST(
      (config.gateway.hosts == std::vector<std::string>{"localhost"})); // for the console
  for (const auto set : {set_link_listen, set_gateway_listen}) {
    auto nowhere = *parsed(node_text() + "tls_certificate = \"c\"\ntls_key = \"k\"\n");
    BOOST_TEST_REQUIRE(set(nowhere, "no-such-host.invalid:9").has_value());
    const auto refused = resolve_listening(nowhere);
    BOOST_TEST_REQUIRE(!refused.has_value());
    BOOST_TEST(
        refused.error().context.find(
            ".listen: is \"no-such-host.invalid:9\", and \"no-such-host.invalid\" has no "
            "address here")
            != std::string::npos,
        refused.error().context);
  }
}

BOOST_AUTO_TEST_CASE(a_key_that_genesis_does_not_name_is_refused) {
  const temporary_folder at;
  auto config = *parsed(node_text());
  const auto link = signing_key::generate(), vote = signing_key::generate();
  config.link_key_file = at.path / "link.key";
  config.vote_key_file = at.path / "vote.key";
  BOOST_REQUIRE(link.save(config.link_key_file).has_value());
  BOOST_REQUIRE(vote.save(config.vote_key_file).has_value());
  BOOST_TEST((load_keys(config).error().code == errc::bad_config));
  config.mesh.nodes[config.self].link_key = link.public_part();
  BOOST_TEST(load_keys(config).error().context.find("n2's vote_key") != std::string::npos);
  config.mesh.nodes[config.self].vote_key = vote.public_part();
  BOOST_TEST(load_keys(config).has_value());
}

BOOST_AUTO_TEST_CASE(the_shipped_examples_are_valid) {
  const auto examples = std::filesystem::path(TALLYMESH_SOURCE_DIR) / "configs" / "examples";
  std::size_t nodes = 0;
  for (const auto& [folder, size] :
       {std::pair{"single", 1u}, {"four", 4u}, {"provincial", 7u}}) {
    const auto mesh = load_genesis(examples / folder / "genesis.toml");
    BOOST_REQUIRE_MESSAGE(mesh.has_value(), (mesh.has_value() ? "" : mesh.error().context));
    BOOST_TEST(mesh->nodes.size() == size);
    for (const auto& entry : std::filesystem::directory_iterator(examples / folder)) {
      if (entry.path().filename() == "genesis.toml" || entry.path().extension() != ".toml")
        continue;
      const auto node = load_node(entry.path());
      BOOST_TEST(node.has_value(), (node.has_value() ? "" : node.error().context));
      ++nodes;
    }
  }
  BOOST_TEST(nodes == 4u);
}

BOOST_AUTO_TEST_SUITE_END()

BOOST_AUTO_TEST_SUITE(token_files)

const auto new_year = std::chrono::sys_days(std::chrono::year(2027) / 1 / 1);

BOOST_AUTO_TEST_CASE(a_plain_or_hashed_token_identifies_its_account) {
  // printf %s bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb | b2sum -l 256
  const std::string hashed =
      "blake2b:4902b7a0707c01e546b48ed6f93036616e26dedcbe3fb627e93162f55f6af11f";
  const auto read = token_list::parse(
      "# ours\n\nclerk " + token + "\r\nli-na@hq\t" + hashed + "\n", "tokens");
  BOOST_REQUIRE_MESSAGE(read.has_value(), (read.has_value() ? "" : read.error().context));
  BOOST_TEST(read->size() == 2u);
  BOOST_TEST(*read->account_of(token, new_year) == "clerk");
  BOOST_TEST(*read->account_of(std::string(32, 'b'), new_year) == "li-na@hq");
  for (const auto& wrong :
       {std::string(), std::string(32, 'c'), token.substr(1), token + "a", hashed})
    BOOST_TEST(!read->account_of(wrong, new_year), wrong);
}

BOOST_AUTO_TEST_CASE(a_token_ends_with_its_last_day) {
  const auto read = token_list::parse("clerk " + token + " 2026-12-31\n", "tokens");
  BOOST_REQUIRE(read.has_value());
  BOOST_TEST(read->account_of(token, new_year - std::chrono::seconds(1)).has_value());
  BOOST_TEST(!read->account_of(token, new_year).has_value());
}

BOOST_AUTO_TEST_CASE(an_error_names_the_line_but_does_not_show_the_token) {
  const std::pair<std::string, std::string> wrong[] = {
      {"clerk short-secret\n", "tokens:1: token: expected 32 to 512 printable"},
      {"\nNobody " + token + "\n", "tokens:2: account: is \"Nobody\", expected a name"},
      {"node " + token, "tokens:1: account: `node` belongs to the node's own software"},
      {"node@hq certificate:" + std::string(64, '0'), "tokens:1: account: `node` belongs"},
      {"clerk\n", "tokens:1: expected an account, a token, and perhaps a last day"},
      {"clerk " + token + " 2026-02-30\n", "tokens:1: last day: expected a date"},
      {"clerk " + token + " 2026-1x-05\n", "tokens:1: last day: expected a date"},
      {"0" + token + " clerk\n", "tokens:1: account: is a long text, expected a name"},
      {"clerk " + token + " 2026-02-28 more\n", "tokens:1: expected an account, a token"},
      {"clerk blake2b:12\n",
       "tokens:1: token: expected blake2b: and 64 hexadecimal characters"},
      {"clerk " + token + "\nclerk " + token, "tokens:2: token: is in the file twice"},
  };
  for (const auto& [text, expected] : wrong) {
    const auto problem = token_problem(text);
    BOOST_TEST(problem.substr(0, expected.size()) == expected, problem);
    BOOST_TEST(problem.find("secret") == std::string::npos);
    BOOST_TEST(problem.find(token) == std::string::npos);
  }
}

BOOST_AUTO_TEST_CASE(a_new_token_replaces_those_of_its_account_only) {
  const temporary_folder at;
  const auto file = at.path / "tokens";
  std::ofstream(file) << "# ours\nclerk " << token << "\nguard " << std::string(32, 'b')
                      << '\n';
  ::chmod(file.c_str(), 0600);
  const auto fresh = renew_token(file, "clerk", std::chrono::year(2027) / 1 / 31);
  BOOST_REQUIRE(fresh.has_value());
  const auto read = token_list::load(file);
  BOOST_REQUIRE(read.has_value());
  BOOST_TEST(!read->account_of(token, new_year));
  BOOST_TEST(*read->account_of(*fresh, new_year) == "clerk");
  BOOST_TEST(!read->account_of(*fresh, new_year + std::chrono::days(31)));
  BOOST_TEST(*read->account_of(std::string(32, 'b'), new_year) == "guard");
  const auto text = read_bounded(file);
  BOOST_TEST(text->starts_with("# ours\n"));
  BOOST_TEST(text->find(*fresh) == std::string::npos, "only its hash is stored");
}

BOOST_AUTO_TEST_CASE(an_account_cannot_extend_its_own_token) {
  const temporary_folder at;
  const auto file = at.path / "tokens";
  const token_day january = std::chrono::year(2027) / 1 / 31;
  const token_day february = std::chrono::year(2027) / 2 / 28;
  /// The last day of the second token.
  const auto renewed = [&](std::optional<token_day> first, std::optional<token_day> second,
                           renewed_by renewer) {
    std::filesystem::remove(file);
    BOOST_REQUIRE(renew_token(file, "clerk", first));
    BOOST_REQUIRE(renew_token(file, "clerk", second, renewer));
    const auto rest = read_bounded(file)->substr(std::string("clerk blake2b:").size() + 64);
    return rest.substr(0, rest.find('\n') + 1);
  };
  BOOST_TEST(renewed(january, std::nullopt, renewed_by::owner) == " 2027-01-31\n");
  BOOST_TEST(renewed(january, february, renewed_by::owner) == " 2027-01-31\n");
  BOOST_TEST(renewed(february, january, renewed_by::owner) == " 2027-01-31\n");
  BOOST_TEST(renewed(std::nullopt, january, renewed_by::owner) == " 2027-01-31\n");
  BOOST_TEST(renewed(std::nullopt, std::nullopt, renewed_by::owner) == "\n");
  BOOST_TEST(renewed(january, std::nullopt, renewed_by::administrator) == "\n");
}

BOOST_AUTO_TEST_CASE(the_file_lists_the_last_replaced_tokens_and_limits_their_owner) {
  const temporary_folder at;
  const auto file = at.path / "tokens";
  auto former = renew_token(file, "clerk", std::nullopt).value();
  for (std::size_t count = 1; count <= max_void_tokens + 1; ++count) {
    const auto next = renew_token(file, "clerk", std::nullopt).value();
    const auto listed = token_list::load(file).value().void_tokens();
    BOOST_TEST_REQUIRE(listed.size() == std::min(count, max_void_tokens));
    BOOST_TEST((listed.back().fingerprint == void_digest(hash_token(former))));
    former = next;
  }
  const auto refused = renew_token(file, "clerk", std::nullopt, renewed_by::owner);
  BOOST_TEST((!refused && refused.error().code == errc::forbidden));
}

BOOST_AUTO_TEST_CASE(a_new_token_never_makes_the_file_invalid) {
  const temporary_folder at;
  const auto file = at.path / "tokens";
  BOOST_REQUIRE(renew_token(file, "clerk", std::nullopt));
  const auto before = *read_bounded(file);
  for (const auto* wrong : {"Li Na", "", "#clerk", "clerk@hq@hq", "clerk\nguard"})
    BOOST_TEST(!renew_token(file, wrong, std::nullopt), wrong);
  BOOST_TEST(*read_bounded(file) == before);
  ::chmod(file.c_str(), 0644);
  BOOST_TEST((renew_token(file, "clerk", std::nullopt).error().code == errc::forbidden));
}

BOOST_AUTO_TEST_CASE(new_tokens_that_are_made_at_the_same_time_are_all_valid) {
  const temporary_folder at;
  const auto file = at.path / "tokens", link = at.path / "link";
  std::ofstream(file) << "# ours\n";
  ::chmod(file.c_str(), 0600);
  std::filesystem::create_symlink(file, link);
  std::vector<std::string> tokens(8);
  std::vector<std::thread> threads;
  for (std::size_t i = 0; i < tokens.size(); ++i)
    threads.emplace_back([&, i] {
      for (int round = 0; round < 10; ++round)
        if (auto renewed = renew_token(i % 2 == 0 ? file : link, "a" + std::to_string(i), {}))
          tokens[i] = std::move(*renewed);
    });
  for (auto& each : threads)
    each.join();
  const auto read = token_list::load(file);
  BOOST_REQUIRE(read.has_value());
  BOOST_TEST(read->size() == tokens.size());
  for (std::size_t i = 0; i < tokens.size(); ++i)
    BOOST_TEST(read->account_of(tokens[i], new_year).value_or("") == "a" + std::to_string(i));
  BOOST_TEST(std::filesystem::is_symlink(link));
}

BOOST_AUTO_TEST_CASE(a_file_that_others_can_read_is_refused) {
  const temporary_folder at;
  const auto file = at.path / "tokens";
  std::ofstream(file) << "clerk " << token << '\n';
  ::chmod(file.c_str(), 0640);
  const auto open = token_list::load(file);
  BOOST_REQUIRE(!open.has_value());
  BOOST_TEST((open.error().code == errc::forbidden));
  BOOST_TEST(open.error().context.find("chmod 600") != std::string::npos);
  ::chmod(file.c_str(), 0600);
  BOOST_TEST(token_list::load(file).has_value());
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace config_node_tests
