#include "tools/sync/survey.hpp"

#include "configs/mapping/mapping.hpp"
#include "messages/base/clock.hpp"
#include "tools/client/declaration.hpp"

namespace tallymesh::tally::sync {

namespace {

result<std::vector<configs::field_rule>> rules_in(const std::filesystem::path& path) {
  TALLYMESH_TRY(const auto map, configs::mapping::open(path));
  std::vector<configs::field_rule> rules;
  for (const auto& mapped : map.rules())
    rules.push_back(mapped.rule);
  return rules;
}

result<chain_snapshot> survey_chain(const settings& file, chain_view& chain) {
  TALLYMESH_CHECK(chain.refresh());
  chain_snapshot snapshot;
  TALLYMESH_TRY(snapshot.height, head_height(chain.node, /*is_latest=*/false));
  std::set<std::string> names(file.joined.begin(), file.joined.end());
  for (const auto& table : file.tables)
    names.insert(table.chain.substr(0, table.chain.find('.')));
  for (const auto& name : names) {
    TALLYMESH_TRY(snapshot.contracts[name], chain.contract_of(name));
  }
  snapshot.self = chain.self;
  return snapshot;
}

/// `needs_generators`: also reads the sequences of its serial columns, for R7.4.
result<local_table> survey_table(local_database& local, const std::string& name,
                                 bool needs_generators) {
  TALLYMESH_TRY(auto table, local.describe(name));
  for (auto& column : table.columns)
    if (column.is_serial && needs_generators) {
      TALLYMESH_TRY(column.generator, local.sql().generator_of(local.session(), column));
    }
  return table;
}

} // namespace

result<input_version> survey_version(local_database& local, chain_view& chain) {
  TALLYMESH_CHECK(chain.refresh());
  // The query is empty if the database has no cheap way to notice changes of its catalog.
  const auto query = local.has_topics() ? "" : local.sql().fill("catalog_version");
  TALLYMESH_TRY(auto catalog, query.empty() ? std::vector<std::string>()
                                            : first_column_of(local.session(), query));
  if (local.has_topics()) {
    TALLYMESH_TRY(catalog.emplace_back(), local.topics().refresh());
  }
  return input_version{derived_name(joined(catalog) + account_identity(chain.self)
                                    + std::to_string(chain.self.recoveries.size())
                                    + std::to_string(chain.self.mesh_version)
                                    + chain.contract_digests()),
                       local.has_topics() ? local.topics().is_followed() : !query.empty()};
}

std::string new_instance(const settings& file, const client::session& self) {
  constexpr std::size_t instance_digits = 6;
  // An operation id begins with the time, so its random digits are the last ones.
  const auto last_digits = [&](const std::string& text) {
    return text.substr(text.size() - instance_digits);
  };
  if (!file.reads_log() || file.tables.empty()) return last_digits(client::new_operation_id());
  const auto& first = file.tables.front().chain;
  return last_digits(derived_name(
      joined({self.chain, self.account, file.name, first.substr(0, first.find('.'))})));
}

result<catalog_snapshot> survey_catalog(const settings& file, local_database& local,
                                        const sync_state& state) {
  const auto& sql = local.sql();
  catalog_snapshot catalog;
  if (local.has_topics()) local.topics().start_survey(state.topic_schemas);
  TALLYMESH_TRY(catalog.rights, sql.rights(local.session()));
  TALLYMESH_TRY(catalog.foreign_keys, sql.foreign_keys(local.session()));
  if (!file.adopted.empty()) {
    TALLYMESH_TRY(catalog.table_names, local.table_names());
  }
  std::set<std::string> of_application, written_by_us, ours;
  for (const auto& table : file.tables) {
    (table.is_mirror() ? ours : of_application).insert(table.local);
    if (table.receives() || table.erases) written_by_us.insert(table.local);
  }
  for (const auto& [name, table] : state.tables)
    if (table.role != table_role::none)
      (table.role == table_role::application ? of_application : ours).insert(name);
  if (!state.is_set_up()) ours.insert(service_tables.begin(), service_tables.end());
  for (const auto& name : of_application) {
    TALLYMESH_TRY(
        catalog.application_tables[name],
        survey_table(local, name, written_by_us.contains(name) || file.range.step > 1));
  }
  for (const auto& name : ours) {
    TALLYMESH_TRY(catalog.own_tables[name], local.ours().describe_ours(name));
  }
  if (!file.reads_log() || file.kafka) return catalog;
  std::vector<sql_fragment> sql_names;
  for (const auto& [name, table] : catalog.application_tables)
    sql_names.push_back(table.sql_name);
  TALLYMESH_TRY(catalog.log,
                sql.describe_log(local.session(), slot_name(state.instance), sql_names));
  return catalog;
}

result<plan> survey_and_plan(const settings& file, local_database& local, chain_view& chain,
                             const table_event_list& assumed) {
  plan_input input{.now_ms = static_cast<std::uint64_t>(wall_clock_ms()),
                   .new_secret = client::new_operation_id()};
  TALLYMESH_TRY(input.chain, survey_chain(file, chain));
  TALLYMESH_TRY(input.state, local.state());
  for (const auto& [name, event] : assumed)
    input.state.tables[name] = transition(input.state.table(name), event);
  // The plan needs the instance already for the set-up, which stores it.
  if (!input.state.is_set_up()) input.state.instance = new_instance(file, chain.self);
  TALLYMESH_TRY(input.catalog, survey_catalog(file, local, input.state));
  for (const auto& table : file.tables)
    if (!table.map.empty()) input.mappings.emplace(table.local, rules_in(table.map));
  return make_plan(file, local.sql(), input);
}

result<std::vector<std::string>> unlisted_tables(const settings& file, local_database& local) {
  TALLYMESH_TRY(auto names, local.table_names());
  return unlisted_tables(file, std::move(names));
}

result<std::set<std::string>> tables_left_behind(local_database& local,
                                                 const sync_state& state) {
  std::set<std::string> found;
  // Behind Kafka, we cannot look for such tables. That does no harm, because certificates
  // always name a copy of the kind "topics" as an exception.
  if (local.has_topics()) return found;
  for (const auto& [name, table] : state.tables) {
    if (table.role != table_role::none || table.chain.empty()) continue;
    TALLYMESH_TRY(const auto of_application, local.describe(name));
    TALLYMESH_TRY(const auto mirror, local.describe_ours(name));
    if (!of_application.columns.empty() || !mirror.columns.empty()) found.insert(table.chain);
  }
  return found;
}

result<void> propose_columns(table_settings& table, local_database& local, chain_view& chain) {
  if (table.is_mirror() || !table.map.empty()) return {};
  TALLYMESH_TRY(const auto present, local.describe(table.local));
  TALLYMESH_TRY(const auto* declared, chain.table(table.chain));
  if (declared == nullptr) return {};
  const auto account = client::principal_of(chain.self);
  // A missing table that receives will be created, with a column for each field that it can
  // get.
  if (present.columns.empty() && table.receives())
    for (const auto* field : receivable_fields(*declared, account))
      table.columns.push_back(column_name_of(*declared, *field));
  const auto matched = match_columns({}, present, *declared, account, {}).offered;
  for (const auto& column : present.columns)
    (matched.contains(column.name) ? table.columns : table.local_columns)
        .push_back(column.name);
  return {};
}

} // namespace tallymesh::tally::sync
