#include "tools/sync/model/settings.hpp"

#include "configs/mapping/field_rule.hpp"
#include "messages/base/ascii.hpp"

namespace tallymesh::tally::sync {

namespace {

using configs::presence, configs::section;

constexpr std::size_t max_synced_tables = 4096, max_listed_names = 10'000;

template <class Enum>
std::vector<std::pair<std::string_view, Enum>> choices() {
  std::vector<std::pair<std::string_view, Enum>> all;
  for (const auto* name : names_of(Enum()))
    all.emplace_back(name, static_cast<Enum>(all.size()));
  return all;
}

void read_mesh(section entries, settings& out) {
  std::filesystem::path directory, ca, key;
  entries.path("directory", directory, presence::optional);
  entries.text("node", out.mesh.node, presence::optional);
  entries.text("account", out.mesh.account, presence::optional);
  entries.text("url", out.mesh.url, presence::optional);
  entries.path("token_file", out.token_file, presence::optional);
  entries.path("ca_file", ca, presence::optional);
  entries.path("key_file", key, presence::optional);
  if (directory.empty() == out.mesh.url.empty())
    entries.fail("url", "expected either url and token_file, or directory");
  if (!out.mesh.url.empty() && out.token_file.empty())
    entries.fail("token_file", "expected a file with the token of an account");
  out.mesh.mesh = directory;
  out.mesh.ca = ca;
  out.mesh.key_file = key;
  out.mesh.consistency = "bounded";
}

table_settings read_table(section& entries, const settings& file) {
  table_settings out;
  entries.text("chain", out.chain, presence::required);
  entries.text("local", out.local, presence::required, 128);
  entries.choice("direction", out.way, presence::required, choices<direction>());
  entries.choice("on_conflict", out.on_conflict, presence::optional, choices<conflict_rule>());
  entries.flag("history", out.keeps_history);
  entries.flag("erase", out.erases);
  entries.flag("read_only", out.is_read_only);
  entries.path("map", out.map, presence::optional);
  entries.texts("columns", out.columns, max_listed_names);
  entries.texts("local_columns", out.local_columns, max_listed_names);
  entries.text("definition", out.definition, presence::optional);
  entries.texts("key", out.key, max_listed_names);
  entries.texts("triggers", out.triggers, max_listed_names);
  entries.texts("functions", out.functions, max_listed_names);
  configs::read_zone(entries, out.zone);
  if (const auto name = table_name::from_text(out.chain); !name)
    entries.fail("chain", name.error().context);
  if (to_lower(out.local).starts_with("tally_") || out.local.find(".tally_") != out.local.npos
      || out.local.find('\0') != out.local.npos)
    entries.fail("local", "names that begin with tally_ are reserved; choose another one");
  for (const auto* key : {"map", "zone", "on_conflict", "columns", "local_columns",
                          "definition", "key", "read_only", "erase"})
    if (out.is_mirror() && entries.has(key))
      entries.fail(key, "a mirror does not have this key");
  if (!out.map.empty() && (entries.has("columns") || entries.has("local_columns")))
    entries.fail("map",
                 "a mapping lists the shared columns itself; remove columns and local_columns");
  for (const auto& column : out.columns)
    if (std::ranges::count(out.columns, column) + std::ranges::count(out.local_columns, column)
        > 1)
      entries.fail("columns", column + " is listed twice");
  if (out.way == direction::capture && out.on_conflict == conflict_rule::chain)
    entries.fail("on_conflict", "the chain can win only with direction = \"both\"");
  if (out.is_read_only && file.kafka) entries.fail("read_only", "does not apply to Kafka");
  if (out.erases && file.kafka)
    entries.fail("erase", "behind Kafka, only the application can erase its rows");
  if (out.keeps_history && !out.receives())
    entries.fail("history", "needs the direction \"mirror\", \"receive\" or \"both\"");
  if (file.has_state_file() && out.receives())
    entries.fail("direction", "with capture = \"log\", a table can receive only if [database] "
                              "has state_in_database = true; or give it a file of its own");
  for (const auto& other : file.tables) {
    if (other.local == out.local) entries.fail("local", out.local + " is named twice");
    // Several local tables may use one table of the chain. But at most one of them may receive,
    // none may go both ways, and the changes must not come from a log.
    if (other.chain != out.chain) continue;
    if ((other.receives() && out.receives()) || other.way == direction::both
        || out.way == direction::both)
      entries.fail("chain", out.chain + " already goes into a table, or both ways");
    else if (file.reads_log())
      entries.fail(
          "chain",
          out.chain
              + " has a local table already, and with capture = \"log\" it can have only one");
  }
  return out;
}

files_settings read_files(const section& root) {
  for (const auto* key : {"database", "kafka", "table", "adopted", "joined"})
    if (root.has(key)) root.fail(key, "is for a database; give [files] a file of its own");
  auto entries = root.table("files", {"url", "endpoint", "region", "credentials_file",
                                      "ca_file", "tables", "flush_seconds", "file_bytes"});
  files_settings out;
  auto& location = out.location;
  entries.text("url", location.url, presence::required, 4096);
  if (location.url.find("://") == std::string::npos) {
    std::filesystem::path directory;
    entries.path("url", directory, presence::required);
    std::error_code ignored; // an empty path is refused later
    location.url = std::filesystem::absolute(directory, ignored);
  }
  entries.text("endpoint", location.endpoint, presence::optional);
  entries.text("region", location.region, presence::optional);
  entries.path("credentials_file", location.credentials_file, presence::optional);
  entries.path("ca_file", location.ca_file, presence::optional);
  entries.number("flush_seconds", out.flush_seconds, 1, 86'400);
  entries.number("file_bytes", out.file_bytes, 1024, files_settings::max_file_bytes);
  entries.texts("tables", out.tables, max_synced_tables);
  if (out.tables.empty()) entries.fail("tables", "expected a list such as [\"trade.orders\"]");
  for (const auto& table : out.tables) {
    if (const auto name = table_name::from_text(table); !name)
      entries.fail("tables", name.error().context);
    if (std::ranges::count(out.tables, table) > 1)
      entries.fail("tables", table + " is listed twice");
  }
  return out;
}

/// Its tables say in which direction it is used.
void read_kafka(const section& root, settings& out) {
  auto entries = root.table(
      "kafka", {"brokers", "properties_file", "topics", "transaction_topic", "placeholder"});
  auto& kafka = out.kafka.emplace();
  entries.text("brokers", kafka.brokers, presence::required, 4096);
  entries.path("properties_file", kafka.properties_file, presence::optional);
  entries.text("topics", kafka.topics, presence::required);
  entries.text("transaction_topic", kafka.transaction_topic, presence::optional);
  entries.text("placeholder", kafka.placeholder, presence::optional);
  if (const auto why = why_topics_are_invalid(kafka.topics); !why.empty())
    entries.fail("topics", why);
}

void check_topic(section& entries, const table_settings& table, const settings& file) {
  const auto first = file.tables.empty() ? table.way : file.tables.front().way;
  if (table.way != first || (first != direction::capture && first != direction::mirror))
    entries.fail("direction",
                 "with [kafka], all tables have \"capture\", or all have \"mirror\"");
  if (table.keeps_history) entries.fail("history", "a topic is a history already");
  // The star lets us use the check of patterns for the characters of a name.
  if (!why_topics_are_invalid(table.local + "*").empty())
    entries.fail("local", "the name of a topic has only letters, digits, dots, - and _");
}

/// Nothing for an empty text.
std::string toml_line(std::string_view key, std::string_view text,
                      std::string_view comment = {}) {
  if (text.empty()) return {};
  return std::string(key) + " = " + text::json_quoted(text)
         + (comment.empty() ? "" : " # " + std::string(comment)) + "\n";
}

std::string toml_list(std::string_view key, const std::vector<std::string>& texts,
                      std::string_view comment) {
  std::vector<std::string> quoted;
  for (const auto& item : texts)
    quoted.push_back(text::json_quoted(item));
  return std::string(key) + " = [" + joined(quoted) + "] # " + std::string(comment) + "\n";
}

std::string files_section(const files_settings& target) {
  const auto& location = target.location;
  return "\n[files]\n" + toml_line("url", location.url)
         + toml_line("endpoint", location.endpoint)
         + toml_line("region", location.is_bucket() ? location.region : "")
         + toml_line("credentials_file", location.credentials_file.string())
         + toml_line("ca_file", location.ca_file.string())
         + toml_list("tables", target.tables, "each gets a folder")
         + "flush_seconds = " + std::to_string(target.flush_seconds) + " # between two writes\n"
         + "file_bytes = " + std::to_string(target.file_bytes) + " # before compression\n";
}

std::string kafka_section(const kafka_settings& kafka) {
  return "\n[kafka]\n" + toml_line("brokers", kafka.brokers)
         + toml_line("properties_file", kafka.properties_file.string(), "of librdkafka")
         + toml_line("topics", kafka.topics, "the star stands for `local` of a table")
         + toml_line("transaction_topic", kafka.transaction_topic,
                     "it keeps transactions whole")
         + toml_line("placeholder", kafka.placeholder, "of the connector, for large values");
}

std::string database_section(const settings& file) {
  const auto days = "keep_days = " + std::to_string(file.keep_days)
                    + " # finished entries of the outbox, and copies for undo\n";
  return std::string("\n[database]\n")
         + (file.kafka && file.connection.empty()
                ? "# connection = \"odbc://DSN=erp\" # only read, to verify the tables\n"
                : "")
         + toml_line("connection", file.connection)
         + toml_line("password_file", file.password_file.string())
         + toml_line("capture", file.reads_log() && !file.kafka ? name_of(file.capture) : "",
                     "or triggers")
         + toml_line("state_file", file.state_file.string())
         + (file.has_state_in_database ? "state_in_database = true # since it also receives\n"
                                       : "")
         + (file.allows_unlimited_log ? "unlimited_log = true\n" : "")
         + (file.acknowledges_deliveries
                ? "acknowledge_deliveries = true # when their rows are in the database\n"
                : "")
         + "max_deletes = " + std::to_string(file.max_deletes)
         + " # more within ten minutes wait for a person\n" + (file.kafka ? "" : days);
}

} // namespace

std::string why_topics_are_invalid(const std::string& pattern) {
  const auto is_in_name = [](unsigned char c) {
    return std::isalnum(c) != 0 || c == '.' || c == '-' || c == '_';
  };
  if (pattern.ends_with('*') && std::all_of(pattern.begin(), pattern.end() - 1, is_in_name))
    return {};
  return "expected the common beginning of the topics and then a star, such as 'erp.shop.*'";
}

result<settings> parse_settings(std::string_view text, const std::string& path) {
  TALLYMESH_TRY(const auto document, configs::parse_toml(text, path));
  configs::reading state{path, {}};
  section root(state, document, "", 1,
               {"name", "max_lag_seconds", "adopted", "joined", "mesh", "database", "table",
                "files", "kafka"});
  settings out{path};
  out.text = text;
  root.name("name", out.name, /*underscores=*/true);
  root.number("max_lag_seconds", out.max_lag_seconds, 1, 1'000'000'000);
  root.texts("adopted", out.adopted, max_listed_names);
  root.texts("joined", out.joined, max_listed_names);
  read_mesh(root.table("mesh", {"directory", "node", "account", "url", "token_file", "ca_file",
                                "key_file"}),
            out);
  if (root.has("files")) {
    out.files = read_files(root);
    if (state.failure) return *state.failure;
    return out;
  }
  auto database = root.table(
      "database", {"connection", "password_file", "capture", "state_file", "state_in_database",
                   "unlimited_log", "atomic", "max_deletes", "keep_days", "verify_hours",
                   "serial_step", "serial_offset", "local_tables", "acknowledge_deliveries"});
  if (root.has("kafka")) read_kafka(root, out);
  for (const auto* key :
       {"capture", "state_in_database", "unlimited_log", "atomic", "acknowledge_deliveries"})
    if (out.kafka && database.has(key)) database.fail(key, "does not apply to Kafka");
  database.text("connection", out.connection,
                out.kafka ? presence::optional : presence::required, 4096);
  database.path("password_file", out.password_file, presence::optional);
  database.choice("capture", out.capture, presence::optional, choices<capture_method>());
  database.path("state_file", out.state_file, presence::optional);
  database.flag("state_in_database", out.has_state_in_database);
  database.flag("unlimited_log", out.allows_unlimited_log);
  database.flag("acknowledge_deliveries", out.acknowledges_deliveries);
  database.flag("atomic", out.is_atomic);
  database.number("max_deletes", out.max_deletes, 0, 1'000'000'000);
  database.number("keep_days", out.keep_days, 0, 36'500);
  database.number("verify_hours", out.verify_hours, 0, 100'000);
  database.number("serial_step", out.range.step, 1, 1000);
  database.number("serial_offset", out.range.offset, 1, out.range.step);
  database.texts("local_tables", out.local_tables, max_listed_names);
  for (auto& table : root.tables("table", max_synced_tables,
                                 {"chain", "local", "direction", "on_conflict", "history",
                                  "map", "zone", "columns", "local_columns", "definition",
                                  "key", "triggers", "functions", "read_only", "erase"})) {
    auto listed = read_table(table, out);
    if (out.kafka) check_topic(table, listed, out);
    out.tables.push_back(std::move(listed));
  }
  // Kafka as a source counts as a log. That is how `reads_kafka` and `writes_kafka` tell the
  // two directions apart.
  if (out.kafka && std::ranges::none_of(out.tables, &table_settings::is_mirror))
    out.capture = capture_method::log;
  if (state.failure) return *state.failure;
  if (out.connection.starts_with("sqlite")) { // like other paths, from the folder of the file
    // `start` is behind "://", or at the end of the text if that is missing.
    const auto start = std::min(out.connection.find("://"), out.connection.size() - 3) + 3;
    out.connection.replace(start, out.connection.npos,
                           std::filesystem::path(path).parent_path()
                               / out.connection.substr(start));
  }
  return out;
}

result<settings> load_settings(const std::string& path) {
  TALLYMESH_TRY(const auto text, configs::read_file(path));
  return parse_settings(text, path);
}

std::filesystem::path settings::state_path() const {
  if (!state_file.empty()) return state_file;
  auto beside = std::filesystem::path(path).replace_extension(".state");
  std::error_code unknown;
  const auto folder =
      std::filesystem::absolute(beside, unknown).lexically_normal().parent_path();
  return folder == "/etc/tally-sync" ? "/var/lib/tally-sync" / beside.filename() : beside;
}

std::string to_toml(const settings& file) {
  const auto& mesh = file.mesh;
  const char* destination = "a database";
  if (file.files)
    destination = "files";
  else if (file.kafka)
    destination = "topics of Kafka";
  auto text = std::string("# Keeps ") + destination
              + " in sync with the chain. See `tally sync --help`.\n"
              + toml_line("name", file.name, "in metrics and in `why`");
  if (file.max_lag_seconds != settings().max_lag_seconds)
    text += "max_lag_seconds = " + std::to_string(file.max_lag_seconds) + "\n";
  if (!file.adopted.empty())
    text += toml_list("adopted", file.adopted,
                      "these contracts follow the catalog of this database");
  if (!file.joined.empty())
    text +=
        toml_list("joined", file.joined, "status says when these have new tables or fields");
  text += "\n[mesh]\n";
  if (mesh.url.empty())
    text += toml_line("directory", mesh.mesh) + toml_line("node", mesh.node)
            + toml_line("account", file.token_file.empty() ? mesh.account : "");
  text += toml_line("url", mesh.url) + toml_line("token_file", file.token_file.string())
          + toml_line("ca_file", mesh.ca) + toml_line("key_file", mesh.key_file);
  if (file.files) return text + files_section(*file.files);
  if (file.kafka) text += kafka_section(*file.kafka);
  if (!file.writes_kafka()) text += database_section(file);
  // The keys from here to the tables continue [database]. A target of Kafka is written without
  // that section, so for it they must have their defaults.
  if (!file.is_atomic) text += "atomic = false\n";
  if (file.verify_hours != settings().verify_hours)
    text += "verify_hours = " + std::to_string(file.verify_hours) + "\n";
  if (file.range.step > 1)
    text += "serial_step = " + std::to_string(file.range.step) + "\nserial_offset = "
            + std::to_string(file.range.offset) + " # which keys this database generates\n";
  if (!file.local_tables.empty())
    text += toml_list("local_tables", file.local_tables, "these are not shared");
  for (const auto& table : file.tables) {
    text += "\n[[table]]\n" + toml_line("chain", table.chain) + toml_line("local", table.local)
            + toml_line("direction", name_of(table.way), "mirror, receive, capture or both")
            + toml_line("map", table.map.string()) + toml_line("zone", table.zone);
    if (!table.is_mirror() && table.map.empty())
      text += toml_list("columns", table.columns, "only these are shared")
              + toml_list("local_columns", table.local_columns, "these stay in the database");
    text +=
        toml_line("definition", table.definition, "the first run notices a migration by it");
    if (!table.key.empty())
      text +=
          toml_list("key", table.key, "these identify a row, although no index enforces it");
    if (!table.triggers.empty())
      text += toml_list("triggers", table.triggers, "these may fire for changes of the chain");
    if (!table.functions.empty())
      text += toml_list("functions", table.functions,
                        "of other users: these may run with our rights");
    if (table.sends() && (!file.reads_log() || table.on_conflict != conflict_rule::wait))
      text += toml_line("on_conflict", name_of(table.on_conflict),
                        "wait for a person, or who wins: chain, local");
    if (table.keeps_history) text += "history = true\n";
    if (table.erases) text += "erase = true # erasures delete or clear its rows here too\n";
    if (table.is_read_only) text += "read_only = true # the application cannot write it\n";
  }
  return text;
}

result<client::connection> connect_gateway(const settings& file) {
  auto where = file.mesh;
  if (!file.token_file.empty()) {
    TALLYMESH_TRY(const auto token, configs::read_bounded(file.token_file, 4096));
    where.token = trim(token);
  }
  TALLYMESH_TRY(auto found, find_gateway(where));
  // By default, an answer that may be old prints a warning, which is meant for a single
  // command.
  found.target.on_stale = {};
  return client::connection(std::move(found.target));
}

} // namespace tallymesh::tally::sync
