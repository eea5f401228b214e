#include "tools/sync/commands/common.hpp"

#include "messages/base/ascii.hpp"
#include "tools/cli/question.hpp"
#include "tools/sync/commands/process/origin.hpp"
#include "tools/sync/sources/sources.hpp"

namespace tallymesh::tally::sync {

command& add_with_file(command& parent, std::string name, std::string description,
                       std::vector<std::string> examples,
                       std::function<outcome(const settings&, const invocation&)> work) {
  const auto path = std::make_shared<std::string>();
  auto& added = parent.add(std::move(name), std::move(description), std::move(examples));
  added.argument("FILE", *path, "The file that adopt, join, init or files has written");
  added.on_run([path, work = std::move(work)](const invocation& args) {
    const auto file = load_settings(*path);
    const auto done = file ? work(*file, args) : file.error();
    return done ? *done : report(done.error());
  });
  return added;
}

result<both_sides> both_sides::connect(const settings& file) {
  TALLYMESH_TRY(auto node, connect_gateway(file));
  TALLYMESH_TRY(auto database, local_database::open(file));
  return both_sides{std::move(database), chain_view(std::move(node))};
}
result<both_sides> both_sides::open(const settings& file) {
  TALLYMESH_TRY(auto sides, connect(file));
  TALLYMESH_CHECK(head_height(sides.chain.node, /*is_latest=*/true));
  TALLYMESH_CHECK(sides.make_plan(file));
  return sides;
}
result<both_sides> both_sides::open_ready(const settings& file) {
  TALLYMESH_TRY(auto sides, open(file));
  // A problem of single tables stops the command only if no other table is left (R2.9).
  if (const auto& planned = sides.planned; planned.is_stopped() || planned.tables.empty())
    if (const auto problem = planned.why_incomplete(file.path); !problem.empty())
      return make_error(errc::bad_config, problem);
  TALLYMESH_TRY(const auto state, sides.local.state());
  if (!sides.planned.is_loaded(state))
    return make_error(errc::conflict,
                      "the tables are not loaded yet; first run `tally sync run " + file.path
                          + " --once`");
  return sides;
}

result<void> both_sides::make_plan(const settings& file) {
  TALLYMESH_TRY(planned, survey_and_plan(file, local, chain, assumed));
  TALLYMESH_TRY(const auto check, origin_check::open(file, local, chain.node));
  auto is_original = check.verify_origin();
  if (is_original) is_original = check_log_is_original(file, planned, local, chain);
  // `bad_config` means that this database is a copy. That becomes a problem of the plan, so
  // that `check` and `status` can show it.
  if (!is_original && is_original.error().code != errc::bad_config) return is_original.error();
  if (!is_original)
    planned.problems.push_back(
        {problem::kind::copy, advice_of(is_original.error()).value_or(advice::database_is_copy),
         is_original.error().context});
  return {};
}

result<void> require_confirmation(const std::string& consequence, bool is_confirmed,
                                  const invocation& args) {
  if (is_confirmed || (!args.json() && cli::agrees(printable(consequence) + ". Go on?")))
    return {};
  return make_error(errc::refused,
                    consequence + "; nothing was changed. To confirm it, add --yes");
}

std::pair<std::string, std::string> split_at_equals(const std::string& text) {
  const auto at = std::min(text.find('='), text.size());
  return {text.substr(0, at), text.substr(std::min(at + 1, text.size()))};
}

std::string absolute_or_empty(const std::string& path) {
  return path.empty() ? path : std::filesystem::absolute(path).lexically_normal().string();
}

/// The path of an SQLite database becomes absolute.
static std::string absolute_connection(std::string connection) {
  constexpr std::string_view separator = "://";
  const auto scheme_end = connection.find(separator);
  if (!connection.starts_with("sqlite") || scheme_end == connection.npos) return connection;
  const auto start = scheme_end + separator.size();
  connection.replace(start, connection.npos, absolute_or_empty(connection.substr(start)));
  return connection;
}

void file_options::declare(command& to) {
  to.required_option("--db", file.connection,
                     "The database: postgresql://..., mysql://... or sqlite3://FILE");
  to.option("--db-password-file", password_file,
            "File with its password (default: TALLY_DB_PASSWORD)");
  declare_acknowledging(to);
  declare_mesh(to);
}

void file_options::declare_with_kafka(command& to) {
  to.option("--db", file.connection,
            "The database: postgresql://..., mysql://... or sqlite3://FILE. With --kafka it is "
            "optional, only read by `verify`, and can be odbc://...");
  to.option("--db-password-file", password_file,
            "File with its password (default: TALLY_DB_PASSWORD)");
  to.option("--kafka", kafka.brokers, "HOST:PORT of Kafka's brokers, instead of a database");
  to.option("--topics", kafka.topics,
            "With --kafka: such as 'erp.shop.*'; the star is a table");
  to.option("--kafka-properties", kafka_properties,
            "File with properties of librdkafka, for TLS and SASL");
  to.flag("--trust-producer", trusts_producer,
          "With --kafka: go on although the producer is untested, or its events may not have "
          "the exact rows");
  declare_acknowledging(to);
  declare_mesh(to);
}

void file_options::declare_acknowledging(command& to) {
  to.flag("--acknowledge-deliveries", file.acknowledges_deliveries,
          "Acknowledge a delivery when its row is in the database");
}

void file_options::declare_mesh(command& to) {
  file.mesh.declare(to, /*with_node=*/true);
  to.flag("--keep-account", keeps_account,
          "Run with the administrator's account, and add none for the synchronisation");
}

result<void> file_options::prepare_account(const std::string& subject, chain_view& chain) {
  if (keeps_account || !file.mesh.key_file.empty())
    return {}; // the key belongs to this account
  return account.prepare(file.mesh, file.name == "sync" ? subject : file.name, chain);
}

result<void> file_options::complete() {
  const auto stem = to_lower(std::filesystem::path(file.path).stem().string());
  file.name = is_name(stem, /*underscores=*/true) ? stem : "sync";
  if (!kafka.brokers.empty()) {
    if (const auto why = why_topics_are_invalid(kafka.topics); !why.empty())
      return make_error(errc::bad_config, "--topics: " + why);
    if (file.acknowledges_deliveries)
      return make_error(errc::bad_config, "--acknowledge-deliveries does not apply to Kafka");
    kafka.properties_file = absolute_or_empty(kafka_properties);
    file.kafka = kafka;
    if (std::ranges::none_of(file.tables, &table_settings::is_mirror))
      file.capture = capture_method::log;
  } else if (!file.files && (file.connection.empty() || !kafka.topics.empty())) {
    return make_error(errc::bad_config,
                      "name a database with --db, or Kafka with --kafka and --topics");
  }
  file.password_file = password_file;
  file.connection = absolute_connection(file.connection);
  TALLYMESH_TRY(const auto gateway, find_gateway(file.mesh));
  if (file.mesh.url.empty()) file.mesh.node = gateway.node;
  return {};
}

result<settings> write_file(settings file) {
  file.connection = absolute_connection(file.connection);
  for (auto* path : {&file.mesh.mesh, &file.mesh.ca, &file.mesh.key_file})
    *path = absolute_or_empty(*path);
  for (auto* path : {&file.password_file, &file.token_file, &file.state_file})
    *path = absolute_or_empty(*path);
  for (auto& table : file.tables)
    table.map = absolute_or_empty(table.map);
  // The token's file is named relative to the settings. Parsing the text checks it before
  // anything is written, and gives us the path of that file.
  if (!file.mesh.token.empty())
    file.token_file = std::filesystem::path(file.path).filename().replace_extension(".token");
  if (file.kafka) file.kafka->properties_file = absolute_or_empty(file.kafka->properties_file);
  const auto text = to_toml(file);
  TALLYMESH_TRY(auto written, parse_settings(text, file.path));
  if (!file.mesh.token.empty()) {
    TALLYMESH_CHECK(configs::replace_file(written.token_file, file.mesh.token + "\n"));
  }
  TALLYMESH_CHECK(configs::replace_file(file.path, text));
  return written;
}

} // namespace tallymesh::tally::sync
