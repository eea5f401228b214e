#include "tools/sync/kafka/topic_catalog.hpp"

#include "tools/sync/debezium/decoder.hpp"

namespace tallymesh::tally::sync::kafka {

namespace {

using debezium::event;

/// The newest record of a topic that says something about its table.
struct newest_record {
  debezium::decoder decoder;
  std::optional<event> content;
  std::uint64_t written_ms = 0;
  std::size_t unreadable = 0;

  /// Returns whether its partition has been read far enough back.
  bool add(const record& received) {
    constexpr std::size_t max_unreadable = 1000;
    auto decoded = decoder.decode(received);
    const bool is_row = decoded.has_row() || decoded.type == event::kind::remove;
    // A record that is ours or unreadable is kept only until we find a row. Without one, it
    // says why the table cannot be shared.
    if (!is_row && (decoded.is_ours || decoded.type == event::kind::unreadable)) {
      if (!content) content = std::move(decoded);
      ++unreadable;
      return unreadable > max_unreadable;
    }
    if (is_row && received.written_ms >= written_ms) {
      content = std::move(decoded);
      written_ms = received.written_ms;
    }
    return is_row;
  }
};

local_table table_of(const std::string& name, const event& last, std::size_t partitions) {
  local_table table{name};
  if (last.is_ours || last.type == event::kind::unreadable) {
    // A table without columns would count as missing, so it gets a made-up one.
    table.columns.push_back({"record"});
    table.failed_precondition =
        last.is_ours ? advised_text{advice::events_from_chain,
                                    "its events have come from a chain, and are not sent back"}
                     : advised_text{last.problem_code, last.problem};
    return table;
  }
  table.sql_name = last.table->sql_name;
  table.is_postgresql = last.table->family == debezium::database_family::postgresql;
  table.key = last.key_order;
  for (const auto& column : last.table->columns)
    table.columns.push_back(column.described);
  if (!table.key.empty()) table.unique_keys = {table.key};
  if (table.key.empty() && partitions > 1) // K2
    table.failed_precondition = advised_text{
        advice::keyless_partitions,
        "it has no key, so a repeated event could hide in another partition. Create its topic "
        "with one partition, or name a key in the connector's message.key.columns"};
  return table;
}

json::value precondition_json(const std::optional<advised_text>& failed) {
  if (!failed) return nullptr;
  return json::object{{"code", name_of(failed->code)}, {"text", failed->text}};
}

std::optional<advised_text> precondition_of(const json::value& column) {
  const auto* failed = member(column, "failed_precondition");
  if (failed == nullptr || !failed->is_object()) return std::nullopt;
  return advised_text{
      enum_named<advice>(text_at(*failed, "code")).value_or(advice::unshareable_column),
      text_at(*failed, "text")};
}

} // namespace

result<topic_catalog> topic_catalog::open(const settings& file) {
  topic_catalog opened;
  opened.settings_ = *file.kafka;
  opened.connection_ = file.connection;
  opened.password_file_ = file.password_file;
  opened.path_ = file.path;
  opened.local_tables_ = file.local_tables;
  TALLYMESH_TRY(opened.brokers_, cluster::open(*file.kafka));
  return opened;
}

result<std::string> topic_catalog::refresh() {
  TALLYMESH_TRY(topics_, brokers_.topics());
  TALLYMESH_TRY(const auto names, tables());
  return joined(names) + std::to_string(schemas_seen_)
         + (partitions_of(settings_.transaction_topic).empty() ? "" : " markers");
}

const partition_list& topic_catalog::partitions_of(const std::string& topic) const {
  static const partition_list none;
  return topics_ && topics_->contains(topic) ? topics_->at(topic) : none;
}

result<std::vector<std::string>> topic_catalog::tables() {
  if (!topics_) {
    TALLYMESH_TRY(topics_, brokers_.topics());
  }
  const auto prefix = settings_.topic_of("");
  std::vector<std::string> names;
  for (const auto& [topic, partitions] : *topics_) {
    // Debezium's default for the markers is "SERVER.transaction". The pattern covers that topic
    // only if its prefix is just "SERVER.".
    const bool has_markers =
        topic == settings_.transaction_topic
        || (std::ranges::count(prefix, '.') == 1 && topic == prefix + "transaction");
    if (topic.starts_with(prefix) && topic != prefix && !has_markers)
      names.push_back(topic.substr(prefix.size()));
  }
  return names;
}

/// Describes these tables by their last events. It reads all topics together, because each
/// request can wait for the brokers.
result<void> topic_catalog::read_topics(const std::vector<std::string>& tables) {
  partition_list partitions;
  for (const auto& name : tables)
    append(partitions, partitions_of(settings_.topic_of(name)));
  std::map<std::string, newest_record> newest; // by topic
  TALLYMESH_CHECK(brokers_.read_ends(partitions, [&](std::size_t i, const record& received) {
    return newest[partitions[i].topic].add(received);
  }));
  for (const auto& name : tables) {
    const auto topic = settings_.topic_of(name);
    const auto& last = newest[topic].content;
    auto& described = described_[name];
    if ((!last || !last->table) && remembered_.contains(name)) {
      described = remembered_.at(name);
      continue;
    }
    described = {last ? table_of(name, *last, partitions_of(topic).size()) : local_table{name}};
    if (!last || !last->table) continue;
    described.server = last->table->server;
    described.collection = last->table->collection;
    described.time_ms = last->position.time_ms;
    if (last->is_untested()) described.untested_producer = last->table->producer;
    described.lacks_transaction =
        last->is_in_log() && last->transaction.empty() && !last->is_untested();
  }
  return {};
}

result<local_table> topic_catalog::describe(const std::string& table) {
  if (!described_.contains(table)) {
    // The other tables are likely to be asked for next, and reading their topics together is
    // faster.
    TALLYMESH_TRY(auto names, tables());
    std::erase_if(names, [&](const std::string& name) {
      return name == table || described_.contains(name)
             || std::ranges::count(local_tables_, name) > 0;
    });
    names.push_back(table);
    TALLYMESH_CHECK(read_topics(names));
  }
  auto description = described_.at(table).table;
  const auto& seen = observed_[table];
  description.has_shards = seen.has_shards;
  if (seen.placeholder == placeholder_evidence::may_be_another && settings_.placeholder.empty()
      && !description.failed_precondition)
    description.failed_precondition = advised_text{
        advice::unknown_placeholder,
        "it can have large values, and an update has a short one that could be the connector's "
        "placeholder for them. Copy its unavailable.value.placeholder to [kafka]; by default, "
        "that is: placeholder = \"__debezium_unavailable_value\""};
  return description;
}

result<local_table> topic_catalog::describe_anew(const std::string& table) {
  TALLYMESH_CHECK(read_topics({table}));
  return describe(table);
}

std::string topic_catalog::to_text() const {
  json::object all;
  const auto is_usable = [](const topic_table& described) {
    return !described.table.sql_name.empty() && !described.table.failed_precondition;
  };
  for (const auto& [name, now] : described_) {
    // What is known of a table must outlast the time in which it is blocked.
    const auto& described =
        is_usable(now) || !remembered_.contains(name) ? now : remembered_.at(name);
    if (!is_usable(described)) continue;
    const auto& table = described.table;
    json::array columns;
    for (const auto& column : table.columns)
      columns.push_back(
          {{"name", column.name},
           {"type", column.type.text()},
           {"kind", static_cast<int>(column.kind)},
           {"is_nullable", column.is_nullable},
           {"choices", json::array(column.choices.begin(), column.choices.end())},
           {"failed_precondition", precondition_json(column.failed_precondition)}});
    const auto seen = observed_.contains(name) ? observed_.at(name) : observations();
    json::object first_seen;
    for (const auto& [column, time_ms] : seen.first_seen_ms)
      first_seen[column] = time_ms;
    all[name] = {
        {"sql_name", table.sql_name.text()},
        {"has_shards", seen.has_shards},
        {"partition_records", seen.partition_records},
        {"large_columns", json::array(seen.large_columns.begin(), seen.large_columns.end())},
        {"placeholder", static_cast<int>(seen.placeholder)},
        {"rows", static_cast<int>(seen.rows)},
        {"first_seen_ms", std::move(first_seen)},
        {"doubted_through_ms", seen.doubted_through_ms},
        {"collection", described.collection},
        {"is_postgresql", table.is_postgresql},
        {"key", json::array(table.key.begin(), table.key.end())},
        {"columns", std::move(columns)}};
  }
  return json::serialize(all);
}

void topic_catalog::start_survey(const std::string& remembered) {
  topics_.reset();
  described_.clear();
  const auto all = parse_json(remembered);
  if (!all || !all->is_object()) return;
  for (const auto& [name, stored] : all->get_object()) {
    local_table table{std::string(name), trusted_sql(text_at(stored, "sql_name"))};
    table.is_postgresql = flag_at(stored, "is_postgresql");
    table.key = client::texts_of(list_at(stored, "key"));
    if (!table.key.empty()) table.unique_keys = {table.key};
    for (const auto& column : list_at(stored, "columns"))
      table.columns.push_back({.name = text_at(column, "name"),
                               .type = trusted_sql(text_at(column, "type")),
                               .kind = static_cast<column_kind>(number_at(column, "kind")),
                               .is_nullable = flag_at(column, "is_nullable"),
                               .base_type = trusted_sql(text_at(column, "type")),
                               .choices = client::texts_of(list_at(column, "choices")),
                               .failed_precondition = precondition_of(column)});
    const auto large_columns = client::texts_of(list_at(stored, "large_columns"));
    observations seen{flag_at(stored, "has_shards"),
                      number_at(stored, "partition_records"),
                      {large_columns.begin(), large_columns.end()},
                      static_cast<placeholder_evidence>(number_at(stored, "placeholder")),
                      static_cast<coverage>(number_at(stored, "rows"))};
    if (const auto* times = member(stored, "first_seen_ms"); times && times->is_object())
      for (const auto& column : times->get_object())
        seen.first_seen_ms[std::string(column.key())] = number_at(*times, column.key());
    seen.doubted_through_ms = number_at(stored, "doubted_through_ms");
    // Observations that we have already are kept, because the reader may have added to them.
    observed_.try_emplace(table.name, std::move(seen));
    remembered_[std::string(name)] = {std::move(table), "", text_at(stored, "collection")};
  }
}

std::string topic_catalog::collection_of(const std::string& table) const {
  return described_.at(table).collection;
}

std::uint64_t topic_catalog::described_ms(const std::string& table) const {
  return described_.at(table).time_ms;
}

std::string topic_catalog::usual_transaction_topic() const {
  for (const auto& [name, described] : described_)
    if (!described.server.empty()) return described.server + ".transaction";
  return {};
}

std::vector<std::string> topic_catalog::notes() const {
  std::vector<std::string> all;
  const auto& markers = settings_.transaction_topic;
  if (!topics_) return all;
  std::set<std::string> untested;
  for (const auto& [name, described] : described_)
    if (!described.untested_producer.empty()) untested.insert(described.untested_producer);
  for (const auto& producer : untested)
    all.push_back(
        "we have not tested the producer " + producer
        + ". Partners can see parts of its transactions, and a change twice. Its "
          "columns have the types that the events give them, so a number can be a "
          "text. After each change, its tables are unverified until they are compared");
  if (std::ranges::any_of(described_,
                          [](const auto& entry) { return entry.second.lacks_transaction; }))
    all.emplace_back("the events have no transaction metadata, so partners can see parts of a "
                     "transaction; set provide.transaction.metadata=true in the connector");
  else if (partitions_of(markers).empty() && untested.empty())
    all.push_back("Kafka has no transaction metadata"
                  + (markers.empty() ? "" : " in " + markers)
                  + " so far. Without it, partners can see parts of a transaction");
  if (connection_.empty())
    all.push_back("the tables are not verified, because [database] in " + path_
                  + " names no connection that can read them. So it is unknown whether the "
                    "database has changes that no event shows, as after a restore");
  return all;
}

result<void>
topic_catalog::each_row(const table_binding& binding,
                        const std::function<result<void>(value_map)>& visit) const {
  if (connection_.empty())
    return make_error(errc::bad_config,
                      "Kafka cannot show what the database has now. Add a connection that can "
                      "read it to [database] in "
                          + path_ + ", such as connection = \"odbc://DSN=erp\"");
  const auto& table = binding.table;
  const auto columns = binding.columns();
  const auto selected = [&](const field_binding* shared) {
    const auto& column = shared->column;
    // The first character of the table's name is the quote that its database uses.
    const auto name = debezium::quoted_name(column.name, table.sql_name.text().front());
    // Events also have ranges and types of extensions as texts. A cast would change an inet.
    if (table.is_postgresql && column.type == "longtext")
      return "case when " + name + " is not null then concat(" + name + ") end";
    // The connection refuses arrays, bits, NaN, and an hstore, which events have as JSON.
    const bool needs_text = column.type.text().ends_with("[]")
                            || column.type.text().starts_with("bit(") || column.type == "json"
                            || shared->field->is_float();
    return table.is_postgresql && needs_text ? "cast(" + name + " as text)" : name;
  };
  TALLYMESH_TRY(const auto password, database::password_in(password_file_));
  TALLYMESH_TRY(const auto link, database::connect(connection_, password));
  const auto query = "select " + join(columns, selected) + " from " + table.sql_name;
  TALLYMESH_CHECK(link->query(query.text()));
  for (std::vector<database::cell> row(columns.size());;) {
    TALLYMESH_TRY(const bool has_row, link->next(row));
    if (!has_row) return {};
    value_map cells;
    for (std::size_t i = 0; i < columns.size(); ++i) {
      if (columns[i]->column.type == "interval")
        row[i].text = debezium::interval_text(row[i].text);
      if (table.is_postgresql && columns[i]->column.type == "json"
          && row[i].type == database::cell_type::text)
        row[i].text = debezium::hstore_as_json(row[i].text);
      put(cells, columns[i]->column.name, debezium::packed(row[i]));
    }
    TALLYMESH_CHECK(visit(std::move(cells)));
  }
}

const value* value_for(const field_binding& shared, const value_map& columns) {
  const auto* content = find(columns, shared.column.name);
  for (const auto& former : shared.former_columns)
    if (content == nullptr) content = find(columns, former);
  return content;
}

row_image image_of(const table_binding& binding, const value_map& columns) {
  return binding.read_cells([&](const field_binding& shared) {
    const auto* content = value_for(shared, columns);
    return content ? debezium::unpacked(*content) : std::nullopt;
  });
}

} // namespace tallymesh::tally::sync::kafka
