// `adopt`, `join`, `draft` and `accept`. The commands that write the file first change it in
// memory, and plan as `run` would. `adopt` even plans with a contract that is not on the chain
// yet. So a person learns of an obstacle before the nodes vote. `adopt` and `join` write
// nothing while `findings::obstacles` has one.
//
// Only such a plan shows for certain whether the log can be read. So if the user has chosen no
// capture, `adopt` and `join` first plan with the log. If that would not work at once, they
// start again with their original options and `--capture triggers`.
#include "tools/sync/commands/adoption.hpp"

#include "messages/encoding/encoding.hpp"
#include "tools/client/declaration.hpp"
#include "tools/common/contract/contract_files.hpp"
#include "tools/common/contract/differences.hpp"
#include "tools/sync/adoption/generators.hpp"
#include "tools/sync/adoption/next_version.hpp"
#include "tools/sync/commands/status/screens.hpp"
#include "tools/sync/copy_registration.hpp"
#include "tools/sync/kafka/topic_samples.hpp"
#include "tools/sync/planning/column_fit.hpp"
#include "tools/sync/planning/created_tables.hpp"

#include <iostream>

namespace tallymesh::tally::sync {

namespace {

/// What a command has found, and what follows from it.
struct findings {
  std::vector<std::string> notes;
  std::vector<std::string> obstacles;        ///< a person must decide about each of them
  std::vector<std::string> written;          ///< paths of files
  std::vector<std::string> next;             ///< the commands to run next
  std::vector<std::string> effects;          ///< on the application (R8.6)
  statements remedies;                       ///< for columns
  std::map<std::string, std::uint64_t> rows; ///< by local table, if they were counted
  bool has_recorded = false;                 ///< `accept` has stored changes in the state
};

void print_findings(const plan& planned, findings found, const invocation& args) {
  append(found.notes, planned.notes);
  append(found.notes, planned.inexact_columns);
  const auto grants = texts_of({planned.grants.begin(), planned.grants.end()});
  if (args.json())
    return print_json(json::object{{"tables", planned.tables.size()},
                                   {"notes", json_list(found.notes)},
                                   {"effects", json_list(found.effects)},
                                   {"decisions", json_list(found.obstacles)},
                                   {"grants", json_list(grants)},
                                   {"statements", json_list(texts_of(found.remedies))},
                                   {"written", json_list(found.written)}});
  std::vector<column> columns{
      {"database"}, {""}, {"chain"}, {"key"}, {"columns", /*right=*/true}};
  if (!found.rows.empty()) columns.push_back({"rows", /*right=*/true});
  std::vector<std::vector<cell>> lines;
  for (const auto& binding : planned.tables) {
    const auto& name = binding.settings.local;
    const char* arrow = "->";
    if (binding.receives)
      arrow = binding.settings.sends() && binding.rules.may_store ? "<->" : "<-";
    auto& line = lines.emplace_back(std::vector<cell>{
        name, arrow, binding.settings.chain,
        binding.rules.is_keyless ? "(only inserts)" : joined(binding.rules.key),
        std::to_string(binding.columns().size())});
    if (!found.rows.empty())
      line.emplace_back(found.rows.contains(name) ? grouped(found.rows.at(name)) : "");
  }
  if (!lines.empty()) print_table(std::cout, columns, lines);
  print_lines("notes:", found.notes);
  print_lines("your application can notice this:", found.effects);
  print_statements(found.remedies);
  print_lines("an administrator of the database must run:", grants);
  print_lines(painted(colour::red, "to be decided:"), found.obstacles);
  if (!found.written.empty())
    std::cout << "\nwrote " << printable(joined(found.written)) << '\n';
  else if (found.has_recorded)
    std::cout << "\naccepted this; the file needs no change\n";
  else
    std::cout << "\nnothing was written\n";
  print_lines("next:", found.next);
}

/// The end of a problem's text, which names the option that solves it. Empty if there is none.
const char* option_hint_for(problem::kind kind) {
  switch (kind) {
  case problem::kind::unlisted_functions:
    return "add --allow-functions";
  case problem::kind::unlisted_triggers:
    return "add --allow-triggers";
  case problem::kind::unlimited_log:
    return ", with --allow-unlimited-log";
  case problem::kind::time_zone:
    return "add --column-zone, such as Asia/Shanghai";
  case problem::kind::type:
  case problem::kind::overwritten_column:
    return ", with --except TABLE.COLUMN";
  default:
    return "";
  }
}

/// Lets code of the application run while changes are captured or applied (R2.1, R5.1).
struct consents {
  bool triggers = false, functions = false;

  void declare(command& to) {
    to.flag("--allow-triggers", triggers,
            "Triggers that cannot be switched off may fire for changes of the chain");
    to.flag("--allow-functions", functions,
            "Functions of other users of PostgreSQL may run with our rights");
  }

  /// Plans with these consents, and notes what is still in the way. A plan shows only the first
  /// problem of each table, so it repeats until the file needs no more consents.
  result<void> plan_with(settings& file, both_sides& sides, findings& found) const {
    const auto& planned = sides.planned;
    for (bool has_changed = true; has_changed;) {
      has_changed = false;
      TALLYMESH_CHECK(sides.make_plan(file));
      for (auto& table : file.tables)
        for (const auto& [is_given, unlisted, listed] :
             {std::tuple(triggers, &planned.unlisted_triggers, &table.triggers),
              {functions, &planned.unlisted_functions, &table.functions}})
          if (is_given && unlisted->contains(table.local)
              && *listed != unlisted->at(table.local)) {
            *listed = unlisted->at(table.local);
            has_changed = true;
          }
    }
    for (auto obstacle : planned.problems) {
      obstacle.consent.clear(); // there is no file yet
      found.obstacles.push_back(obstacle.text() + option_hint_for(obstacle.type));
    }
    return {};
  }
};

void declare_columns(command& to, column_choices& choices) {
  to.option("--except", choices.except.given, "TABLE or TABLE.COLUMN: keep it local");
  to.option("--encrypt", choices.encrypted.given,
            "TABLE.COLUMN: only readers and writers can decrypt it");
  to.option("--counters", choices.counters.given,
            "TABLE.COLUMN: send its differences, so that additions never conflict");
  to.option("--personal", choices.personal.given,
            "TABLE.COLUMN, or none: it can be anonymised (default: as the names suggest)");
  to.option("--cleaned", choices.cleaned.given,
            "TABLE: the application deletes many of its rows regularly, so that never pauses");
  to.option("--as-text", choices.as_text.given,
            "TABLE.COLUMN: share the database's text of its values, whatever its type");
  to.option("--type", choices.types.given,
            "TABLE.COLUMN=int64, float64 or decimal:SCALE, if its type leaves that open; "
            "numeric=decimal:4 applies to all such columns");
  to.option("--key", choices.keys,
            "TABLE=COLUMN,COLUMN: these identify a row of a table without a key, so its "
            "updates and deletes are shared");
  to.option("--owner", choices.owner,
            "In tables with this column, its value says which party writes the row");
}

/// The options of adopt and join.
struct first_options : file_options {
  consents allowed;
  name_option tables;
  schema_choices choices;
  bool allows_unlimited_log = false, allows_refused_rows = false, goes_row_by_row = false;
  std::string capture;        ///< empty: the log where it can be read
  std::string why_triggers{}; ///< what a first attempt with the log has found

  void declare(command& to, bool takes_kafka) {
    file.path = "sync.toml";
    if (takes_kafka)
      declare_with_kafka(to);
    else
      file_options::declare(to);
    to.option("--file", file.path, "The file to write, or to add the tables to");
    to.option("--tables", tables.given, "Only these tables");
    allowed.declare(to);
    to.option("--capture", capture,
              "log or triggers (default: the log of PostgreSQL, if it can be read)");
    to.flag(
        "--row-by-row", goes_row_by_row,
        "Use triggers, and send each row alone, so partners can see parts of a transaction");
    to.flag("--allow-unlimited-log", allows_unlimited_log,
            "Go on although the server has no max_slot_wal_keep_size");
  }

  /// Connects to both sides. If the file exists, its settings replace those of the options, and
  /// the contract is added to it.
  result<both_sides> open(const std::string& contract) {
    TALLYMESH_CHECK(complete());
    // The settings of an existing file have the account of the synchronisation. To grant that
    // more scopes, we need the account that the options name.
    const auto caller = file.mesh;
    const bool has_file = std::filesystem::exists(file.path);
    if (has_file) {
      TALLYMESH_TRY(auto earlier, load_settings(file.path));
      const bool is_for_other_database = earlier.connection != file.connection
                                         || earlier.kafka.has_value() != file.kafka.has_value()
                                         || (file.kafka
                                             && (earlier.kafka->brokers != kafka.brokers
                                                 || earlier.kafka->topics != kafka.topics));
      if (is_for_other_database)
        return make_error(errc::conflict,
                          file.path + " is for another database; name a new file with --file");
      if (std::ranges::count(earlier.adopted, contract)
              + std::ranges::count(earlier.joined, contract)
          > 0)
        return make_error(
            errc::conflict,
            file.path + " has " + contract
                + " already. After a change of the schema, see `tally sync status " + file.path
                + "`; to begin again, remove the file");
      earlier.acknowledges_deliveries |= file.acknowledges_deliveries;
      file = std::move(earlier);
    }
    TALLYMESH_TRY(auto sides, both_sides::connect(file));
    TALLYMESH_CHECK(head_height(sides.chain.node, /*is_latest=*/true));
    TALLYMESH_CHECK(sides.chain.refresh());
    TALLYMESH_CHECK(has_file ? account.prepare(caller, {}, sides.chain)
                             : prepare_account(contract, sides.chain));
    return sides;
  }

  result<void> write(both_sides& sides, findings& found) {
    TALLYMESH_TRY(const auto state, sides.local.state());
    TALLYMESH_TRY(const auto notes,
                  account.establish(file, sides.chain, state.instance, sides.planned.tables));
    append(found.notes, notes);
    // R3.1: until the first run records the columns of a table, only the file can show that it
    // was altered. So the file gets a digest of the present definition.
    for (auto& table : file.tables)
      if (const auto* binding = sides.planned.of_local(table.local);
          binding != nullptr && state.table(table.local).columns.empty()) {
        table.definition = definition_digest(table, binding->table);
        if (!table.definition.empty())
          TALLYMESH_CHECK(sides.local.settle_definition(binding->table));
      }
    TALLYMESH_CHECK(write_file(file));
    found.written.push_back(file.path);
    return {};
  }
};

void add_run_steps(const settings& file, const plan& planned, findings& found) {
  if (!planned.grants.empty())
    found.next.push_back("tally sync check " + file.path + " --sql   # for that administrator");
  found.next.push_back("tally sync run " + file.path);
}

result<void> write_contract(const std::string& path, const std::string& source,
                            findings& found) {
  if (std::filesystem::exists(path)) {
    TALLYMESH_TRY(const auto earlier, read_contract_file(path));
    if (earlier != source) return make_error(errc::conflict, path + " exists; remove it first");
  }
  found.written.push_back(path);
  found.next = {"tally contract propose " + path,
                "tally contract approve ID   # at a quorum of the nodes"};
  return configs::replace_file(path, source);
}

result<void> note_free_sequences(local_database& local, findings& found) {
  TALLYMESH_TRY(const auto sequences, free_sequences(local));
  if (!sequences.empty())
    found.notes.push_back(
        "these are no column's default, so they do not follow a partner's keys, and several "
        "writers would draw the same ones; only a switch-over moves them ahead: "
        + join(sequences, &generator::name));
  return {};
}

// --- Log or triggers

/// Sets `capture` in the file. `why_not`: what the caller knows against the log. `is_new`: no
/// table of the file has been shared before.
result<void> choose_capture(first_options& options, std::string why_not, bool is_new,
                            bool receives, both_sides& sides, findings& found) {
  auto& file = options.file;
  if (options.goes_row_by_row) {
    if (file.reads_log() || options.capture == name_of(capture_method::log))
      return make_error(errc::bad_config, "--row-by-row needs triggers");
    options.capture = name_of(capture_method::triggers);
    file.is_atomic = false;
  }
  if (file.reads_log() && options.capture.empty())
    options.capture = name_of(capture_method::log);
  TALLYMESH_TRY(const auto chosen, options.capture.empty() ? capture_method::log
                                                           : choice_in<capture_method>(
                                                               "--capture", options.capture));
  if (chosen == capture_method::log) {
    // Without an instance and tables, this only reads the settings of the server.
    TALLYMESH_TRY(const auto log,
                  sides.local.sql().describe_log(sides.local.session(), slot_name(""), {}));
    if (why_not.empty() && !is_new && !file.reads_log())
      why_not = file.path + " has tables with triggers";
    const auto unusable = why_log_is_unusable(log, file.reads_log());
    options.why_triggers = why_not.empty() && unusable ? unusable->text : why_not;
  }
  if (options.capture == name_of(capture_method::log) && !options.why_triggers.empty())
    return make_error(errc::bad_config, "the log cannot be read: " + options.why_triggers);
  if (chosen == capture_method::triggers || !options.why_triggers.empty()) {
    if (file.reads_log())
      return make_error(errc::conflict,
                        file.path + " reads the log; name a new file with --file");
    found.effects = sides.local.sql().visible_effects();
    if (!options.why_triggers.empty()
        && sides.local.session().kind() == database::product::postgresql)
      found.notes.push_back(
          "triggers will capture the changes. Reading the log costs the application less, but "
          + options.why_triggers);
    return {};
  }
  // The applier must commit its cursor together with the rows (E4). So a database that receives
  // needs our tables, while one that only sends can keep its state in a file.
  if (is_new) file.has_state_in_database = receives;
  file.capture = capture_method::log;
  file.allows_unlimited_log |= options.allows_unlimited_log;
  found.notes.push_back(
      "the changes will be read from the log. The database gets a slot and publications, and "
      + (file.has_state_file() ? file.state_path().string() + " has all else"
                               : "tables tally_* for what it receives"));
  found.notes.emplace_back("a role with REPLICATION can read all tables through the log; if "
                           "that is too much, use --capture triggers");
  found.effects = {"PostgreSQL refuses updates and deletes of a published table while it has "
                   "no primary key, as within some migrations"};
  if (!file.has_state_file()) return {};
  if (!receives) return sides.local.keep_state_apart(file, /*creates=*/false);
  return make_error(errc::conflict, file.path + " only sends; name a new file with --file");
}

/// Whether the log was only tried, and would not work at once. Then `retry` gets the reason.
bool needs_triggers(const first_options& tried, const plan& planned, first_options& retry) {
  if (!tried.file.reads_log() || tried.file.kafka || !tried.capture.empty()) return false;
  const auto unusable =
      std::ranges::find(planned.problems, problem::kind::log_unusable, &problem::type);
  if (unusable == planned.problems.end() && !planned.log.needs_grants) return false;
  retry.capture = name_of(capture_method::triggers);
  retry.why_triggers =
      unusable != planned.problems.end()
          ? unusable->text()
          : "an administrator would have to grant more; --capture log shows what";
  return true;
}

// --- adopt

struct adopt_options : first_options {
  std::string contract;
  name_option writers, readers, erasers;
  bool erases_here = false;
};

std::string contract_name_for(local_database& local) {
  if (local.has_topics()) { // "erp.shop.*" gives shop, and "erp.public.*" erp
    auto prefix = local.topics().kafka().topic_of("");
    while (prefix.ends_with('.') || prefix.ends_with(".public"))
      prefix.resize(prefix.rfind('.'));
    const auto name = lower_name_for(prefix.substr(prefix.rfind('.') + 1));
    return name.empty() ? "shared" : name;
  }
  const auto identity = local.sql().identity(local.session());
  const auto name =
      identity ? lower_name_for(std::filesystem::path(identity->name).stem()) : "";
  return name.empty() ? "shared" : name;
}

/// `node` always writes. It may write the rows of all owners unless --writers names it. A
/// writer that --writers names may do so if it has no `=VALUE` there, while another writer has
/// one. If the readers are limited, they include all writers.
rights_draft rights_of(const adopt_options& options, const std::string& node) {
  rights_draft rights{options.erasers.all(), options.readers.all(), {node}};
  const auto add = [](name_list& names, const std::string& name) {
    if (std::ranges::count(names, name) == 0) names.push_back(name);
  };
  bool is_named = false;
  for (const auto& text : options.writers.all()) {
    const auto [writer, owned] = split_at_equals(text);
    add(rights.writers, writer);
    is_named = is_named || writer == node;
    if (owned.empty())
      add(rights.unlimited, writer);
    else
      rights.owners[owned] = writer;
  }
  if (rights.owners.empty()) rights.unlimited.clear();
  if (!is_named) add(rights.unlimited, node);
  for (const auto& writer : rights.readers.empty() ? name_list() : rights.writers)
    add(rights.readers, writer);
  return rights;
}

/// The beginning of a note. The caller appends the names of the columns.
std::string exposure_text(const std::string& content) {
  return "every party could read these " + content
         + ". No later version can encrypt them, so consider --encrypt or --except for";
}

/// What concerns many tables is said once.
class table_notes {
public:
  table_notes(const catalog_view& catalog, const rights_draft& rights,
              const column_choices& choices, bool reads_log)
      : catalog_(catalog), has_partners_(rights.writers.size() > 1), reads_log_(reads_log),
        choices_(choices) {}

  void add(const local_table& present, const table_draft& table) {
    const auto& name = present.name;
    if (table.is_append_only)
      lists_["these have no key, so only their inserts are shared. If some columns identify a "
             "row, name them with --key TABLE=COLUMN,COLUMN"]
          .push_back(name);
    if (const auto content = local_content_of(present); !content.empty())
      lists_["these look like " + content + ". Consider keeping them local with --except"]
          .push_back(name);
    if (present.is_partitioned && reads_log_)
      lists_["the log shows a row that moves to another partition as a delete and an insert, "
             "so a partner loses its unshared columns"]
          .push_back(name);
    if (!table.sql.serial.empty() && !has_partners_)
      lists_["these generate keys. A partner's sequences follow; if partners insert too, use "
             "--writers"]
          .push_back(name);
    if (const auto* key = present.key.size() == 1 ? present.find(present.key.front()) : nullptr;
        has_partners_ && key != nullptr && key->kind == column_kind::number && !key->is_serial
        && !key->default_sql.empty() && !constant_default(*key))
      lists_["a default computes the keys of these, and serial_keys has no effect on it; make "
             "sure that two writers never get the same"]
          .push_back(name);
    for (const auto& column : present.columns)
      if (has_partners_ && choices_.except.has(name, column.name) && needs_value(column))
        lists_
            ["the new rows of partners would be rejected, because these columns are not shared "
             "and need a value; give them a default"]
                .push_back(name + "." + column.name);
    if (has_partners_ && table.has_owner
        && std::ranges::any_of(catalog_.foreign_keys, [&](const auto& key) {
             return key.child_table == present.sql_name && key.acts()
                    && std::ranges::count(key.parts, choices_.owner, &foreign_key::part::child)
                           == 0;
           }))
      lists_["a cascade is refused if it reaches a row of another writer in these"].push_back(
          name);
    if (has_partners_ && !table.has_owner)
      lists_["each writer may change every row here, which can conflict; --owner gives each "
             "row one writer"]
          .push_back(name);
    if (!has_partners_ && !present.application_triggers.empty())
      lists_["what their triggers write is shared, so these must not fire again at a partner; "
             "`join` checks that"]
          .push_back(name);
    const bool is_mariadb_or_mysql = catalog_.product == database::product::mariadb
                                     || catalog_.product == database::product::mysql;
    if (is_mariadb_or_mysql && std::ranges::any_of(catalog_.foreign_keys, [&](const auto& key) {
          return key.parent_table == present.sql_name && key.acts();
        }))
      lists_["cascades fire no trigger, so these get triggers that capture them, and lock "
             "their children"]
          .push_back(name);
    for (const auto& column : present.columns)
      add_column(name, column);
    for (const auto& field : table.fields)
      if (field.is_personal)
        lists_["these are personal, so they can be anonymised (see --personal)"].push_back(
            name + "." + field.type.name);
  }

  void append_to(std::vector<std::string>& notes) const {
    for (const auto& [text, names] : lists_)
      notes.push_back(text + ": " + joined(names));
  }

private:
  void add_column(const std::string& table, const local_column& column) {
    const auto name = table + "." + column.name;
    if (column.is_generated)
      lists_["generated columns are left to each database"].push_back(name);

    if (column.is_generated || choices_.except.has(name) || choices_.encrypted.has(name)
        || choices_.counters.has(name))
      return;
    if (const auto content = private_content_of(column); !content.empty())
      lists_[exposure_text(content)].push_back(name);
    const auto is_called = [&](std::string_view word) {
      return lower_name_for(column.name).find(word) != std::string::npos;
    };
    if (has_partners_ && field_for(catalog_.product, column).is_exact_number()
        && (is_called("balance") || is_called("stock")
            || lower_name_for(column.name).ends_with("_count")))
      lists_["if several writers add to these, use --counters for"].push_back(name);
  }

  const catalog_view& catalog_;
  const bool has_partners_, reads_log_;
  const column_choices& choices_;
  std::map<std::string, name_list> lists_;
};

/// Why the chain would refuse the row; empty if it would not.
std::string why_invalid(const table_binding& binding, const row_image& row) {
  constexpr std::size_t operation_overhead_bytes = 512, ciphertext_bytes = 112;
  if (!row.problem.empty() && row.unreadable.empty()) return row.problem; // of its key
  if (!row.problem.empty()) return row.problem + " (--as-text or --except can help)";
  if (!may_store(*binding.declared, binding.account.actor(), row.values))
    return "it belongs to no value that --writers gives this party";
  const auto size =
      encode(row.values).size() + ciphertext_bytes * binding.declared->encrypted.size();
  if (size + operation_overhead_bytes <= limits::max_operation_bytes) return {};
  const auto largest = std::ranges::max_element(
      row.values, {}, [](const auto& field) { return encode(field.second).size(); });
  return "it has " + bytes_text(size)
         + ", and an operation at most 256 KiB; its largest column is "
         + binding.column_of(largest->first)->column.name + " (--except can help)";
}

/// The key and the cause can quote values, so neither is shown if one of those is a secret.
std::string invalid_row_text(const table_binding& binding, const row_image& row,
                             const std::string& row_json, const std::string& why) {
  const auto key = row.key.empty() ? "" : key_text(*binding.declared, row.key);
  const auto cells = parse_exactly(row_json);
  const auto is_secret = [&](const std::string& field) {
    const auto* shared = binding.column_of(field);
    const auto* content = cells && shared ? member(*cells, shared->column.name) : nullptr;
    return content != nullptr && !secret_in(shown(*content)).empty();
  };
  if (std::ranges::any_of(binding.rules.key, is_secret)
      || std::ranges::any_of(row.unreadable, is_secret))
    return "a row that is not shown, because it seems to have a secret";
  return (key.empty() ? "a row" : "row " + key) + ": " + why;
}

/// Adds to `secrets` the columns whose values look like secrets, each with the kind of secret.
/// It leaves out columns whose names already suggest private content, because `table_notes`
/// names these.
void note_secrets(const table_binding& binding, const row_image& row,
                  std::map<std::string, std::string>& secrets) {
  for (const auto& [name, content] : row.values) {
    const auto* shared = binding.column_of(name);
    std::string_view text;
    if (content.as<bytes>())
      text = as_text(*content.as<bytes>());
    else if (content.as<std::string>())
      text = *content.as<std::string>();
    if (shared == nullptr || shared->field->is_encrypted) continue;
    if (auto secret = secret_in(text);
        !secret.empty() && private_content_of(shared->column).empty())
      secrets.emplace(shared->column.name, std::move(secret));
  }
}

/// `unmarked`: by column that is not personal, what its values look like.
void note_personal_data(const table_binding& binding, const row_image& row,
                        std::map<std::string, std::string>& unmarked) {
  for (const auto& [name, content] : row.values)
    if (const auto* shared = binding.column_of(name);
        shared && !shared->field->is_personal && content.as<std::string>()
        && std::ranges::count(binding.rules.key, name) == 0)
      if (auto data = personal_data_in(*content.as<std::string>()); !data.empty())
        unmarked.emplace(shared->column.name, std::move(data));
}

/// Reads all rows, to name those that the first load would refuse, and the columns with
/// secrets.
result<void> check_rows(const table_binding& binding, local_database& local,
                        std::vector<std::string>& invalid_rows, findings& found) {
  constexpr std::uint64_t max_named = 3, sampled_rows = 10'000;
  const auto& table = binding.settings.local;
  auto& rows = found.rows[table];
  std::uint64_t refused = 0, large = 0;
  std::set<std::string> keys; // R7.10
  std::map<std::string, std::string> secrets, unmarked;
  progress bar("reading " + table, 0);
  TALLYMESH_CHECK(local.each_row(
      "read_rows", binding.arguments(local.sql()), [&](database::session::row values) {
        ++rows;
        bar.update(rows);
        const auto text = local.sql().restored(values["row_json"].value_or(""));
        const auto row = binding.read(text);
        if (rows <= sampled_rows) note_secrets(binding, row, secrets);
        if (rows <= sampled_rows) note_personal_data(binding, row, unmarked);
        auto why = why_invalid(binding, row);
        if (why.empty() && binding.rules.has_declared_key && !keys.insert(row.key.hex).second)
          why = "another row has the same key; both would be refused";
        // An update can have the old and the new values, and so twice the size of the row.
        if (why.empty() && !binding.declared->encrypted.empty())
          large += 2 * encode(row.values).size() > limits::max_operation_bytes ? 1 : 0;
        if (why.empty()) return;
        ++refused;
        if (refused <= max_named)
          invalid_rows.push_back(table + ", " + invalid_row_text(binding, row, text, why));
      }));
  for (const auto& [column, content] : secrets)
    found.notes.push_back(exposure_text(content) + ": " + table + "." + column);
  for (const auto& [column, content] : unmarked)
    found.notes.push_back(table + "." + column + " seems to have " + content
                          + ", and cannot be anonymised unless --personal names it");
  if (refused > max_named)
    invalid_rows.push_back(table + ": "
                           + counted(refused - max_named, "more row", "more rows"));
  if (large > 0)
    found.notes.push_back(
        table + ": " + counted(large, "row has", "rows have")
        + " more than 128 KiB. An update sends old and new encrypted values, and may "
          "not fit into an operation");
  return {};
}

/// Adds the tables to the file, and returns the text of their contract; none if each table
/// waits for a decision.
result<std::string> draft_adoption(adopt_options& options, both_sides& sides, findings& found) {
  auto& file = options.file;
  auto& local = sides.local;
  const auto& choices = options.choices;
  auto rights = rights_of(options, sides.chain.self.home);
  // The log needs one writer for each row. Without an owner's column, only the account of this
  // synchronisation may write.
  if (file.reads_log() && choices.owner.empty()) rights.only_account = sides.chain.self.account;
  if (!rights.owners.empty() && choices.owner.empty())
    return make_error(errc::bad_config,
                      "--writers has values, so name their column with --owner");
  if (std::ranges::count(rights.erasers, row_owners) > 0 && choices.owner.empty())
    return make_error(errc::bad_config,
                      "--erasers has owners, so name their column with --owner");
  TALLYMESH_TRY(auto keys, local.sql().foreign_keys(local.session()));
  const catalog_view catalog{local.session().kind(), std::move(keys),
                             rights.writers.size() > 1};
  std::erase_if(file.local_tables, [&](const auto& name) { return options.tables.has(name); });
  TALLYMESH_TRY(const auto names, unlisted_tables(file, local));
  table_notes notes(catalog, rights, choices, file.reads_log());
  std::vector<table_draft> tables;
  name_list taken;
  for (const auto& name : names) {
    // Each table is first listed as local, so that every `continue` below can leave it there.
    // It is taken out again if it gets shared, or is to stay undecided.
    file.local_tables.push_back(name);
    if (choices.except.has(name) || !(options.tables.given.empty() || options.tables.has(name)))
      continue;
    TALLYMESH_TRY(const auto present, local.describe(name));
    if (file.kafka && present.columns.empty()) {
      found.notes.push_back(name + " has no event yet; with the first one, `draft` can add it");
      file.local_tables.pop_back();
      continue;
    }
    auto table = draft_table(present, taken, catalog, choices, choices.owner);
    if (!table) {
      found.obstacles.push_back(name + ": " + table.error().context
                                + ". To keep it local, add --except " + name);
      continue;
    }
    file.local_tables.pop_back();
    auto& listed = file.tables.emplace_back(
        table_settings{options.contract + "." + table->name, name,
                       rights.writers.size() > 1 ? direction::both : direction::capture});
    for (const auto& column : present.columns)
      (column.is_generated || choices.except.has(name, column.name) ? listed.local_columns
                                                                    : listed.columns)
          .push_back(column.name);
    listed.erases = options.erases_here;
    listed.key = choices.key_of(name);
    notes.add(present, *table);
    taken.push_back(tables.emplace_back(std::move(*table)).name);
  }
  draft_references(tables, tables, catalog);
  TALLYMESH_CHECK(options.tables.check_used("--tables"));
  // The choices for a table that waits for a decision may not have been looked at.
  TALLYMESH_CHECK(found.obstacles.empty() ? choices.check_used() : result<void>());
  if (tables.empty() && !found.obstacles.empty()) return std::string();
  if (tables.empty())
    return make_error(
        errc::bad_config,
        file.kafka ? "no topic " + file.kafka->topics
                         + " has events of a table; let the connector take its snapshot first"
                   : "the database has no table that could be shared");
  if (!choices.owner.empty() && found.obstacles.empty()
      && std::ranges::none_of(tables, &table_draft::has_owner))
    return make_error(errc::bad_config,
                      "--owner: no table with a key has the column " + choices.owner);
  found.notes.push_back(
      (rights.readers.empty() ? "every account of the mesh may read (see --readers)"
                              : "only these may read: " + joined(rights.readers))
      + "; only " + (rights.only_account.empty() ? joined(rights.writers) : rights.only_account)
      + " may write");
  found.notes.push_back(rights.erasers.empty()
                            ? "no one may erase or anonymise rows (see --erasers)"
                            : "these may erase and anonymise rows: " + joined(rights.erasers));
  notes.append_to(found.notes);

  if (file.kafka && file.kafka->transaction_topic.empty())
    file.kafka->transaction_topic = local.topics().usual_transaction_topic();
  contracts::serial_ranges ranges;
  if (rights.writers.size() > 1 && std::ranges::any_of(tables, [](const auto& table) {
        return !table.sql.serial.empty();
      })) {
    // The step leaves room for writers that come later. This node is the first of the writers,
    // and so has the offset 1.
    ranges = {rights.writers.size() <= 10 ? 10u : 100u, rights.writers};
    file.range = {ranges.step, 1};
    found.notes.push_back("each writer generates every " + std::to_string(ranges.step)
                          + "th key, so keys run out that much sooner. In PostgreSQL, `run` "
                            "alters the sequences");
  }
  file.adopted.push_back(options.contract);
  return contract_text(options.contract, tables, rights, ranges);
}

/// Empty if the writers allow the log.
std::string why_writers_need_triggers(const adopt_options& options,
                                      const rights_draft& rights) {
  if (options.choices.owner.empty())
    return rights.writers.size() > 1 ? "several organisations write each row; see --owner" : "";
  if (rights.unlimited.empty()) return {};
  return joined(rights.unlimited) + " may write all rows; give each of --writers a value";
}

/// Only one database writes the topics.
result<void> check_kafka_options(const adopt_options& options) {
  if (options.writers.given.empty() && options.choices.owner.empty()
      && options.choices.counters.given.empty() && options.capture.empty()
      && options.choices.keys.empty())
    return {};
  return make_error(errc::bad_config,
                    "through Kafka, a table has one writer, so --writers, "
                    "--owner, --counters and --capture do not apply; nor does "
                    "--key, because the events have the key");
}

outcome adopt(adopt_options options, const invocation& args) {
  // Planning changes the options, so a second attempt needs a copy of the original ones.
  auto with_triggers = options;
  auto& file = options.file;
  if (options.contract.empty()) {
    TALLYMESH_CHECK(options.complete());
    TALLYMESH_TRY(auto local, local_database::open(file));
    options.contract = contract_name_for(local);
  }
  TALLYMESH_TRY(auto sides, options.open(options.contract));
  TALLYMESH_TRY(const auto namesake, sides.chain.contract_of(options.contract));
  if (namesake)
    return make_error(
        errc::conflict,
        "the mesh has a contract " + options.contract
            + " already; choose another name with --contract, or run `tally sync "
            + (file.kafka ? "init` with --capture" : "join " + options.contract + "`"));
  findings found;
  const auto rights = rights_of(options, sides.chain.self.home);
  TALLYMESH_CHECK(file.kafka ? check_kafka_options(options)
                             : choose_capture(
                                 options, why_writers_need_triggers(options, rights),
                                 file.tables.empty(), rights.writers.size() > 1, sides, found));
  const auto earlier_tables = file.tables.size();
  TALLYMESH_TRY(const auto source, draft_adoption(options, sides, found));
  if (source.empty()) {
    print_findings({}, found, args);
    return exit_code::differs;
  }
  const auto path =
      (std::filesystem::path(file.path).parent_path() / (options.contract + ".lua")).string();
  auto contract = check_contract(source, path);
  if (!contract)
    return make_error(errc::bad_config,
                      "the contract would be invalid: " + contract.error().context
                          + "\nIf it is too large, adopt some tables with --tables, and then "
                            "the others with another --contract");
  sides.chain.assume(std::make_shared<const contracts::contract>(std::move(*contract)));
  TALLYMESH_CHECK(options.allowed.plan_with(file, sides, found));
  if (needs_triggers(options, sides.planned, with_triggers))
    return adopt(std::move(with_triggers), args);
  std::vector<std::string> invalid_rows;
  // A `read_grant` means that we may not read the table yet.
  for (const auto& binding : sides.planned.tables)
    if (!file.kafka && binding.contract->name == options.contract
        && binding.table.read_grant.empty()) {
      TALLYMESH_CHECK(check_rows(binding, sides.local, invalid_rows, found));
    }
  if (file.kafka) {
    append(found.notes, sides.local.topics().notes());
    const auto is_postgresql = [](const auto& binding) { return binding.table.is_postgresql; };
    if (file.kafka->placeholder.empty()
        && std::ranges::any_of(sides.planned.tables, is_postgresql))
      found.notes.push_back(
          "we assume that the connector's unavailable.value.placeholder is "
          "__debezium_unavailable_value. Confirm it, or name another one, with placeholder = "
          "\"TEXT\" under [kafka] in "
          + file.path + ". Until then, a table waits if an update could have another one");
    TALLYMESH_TRY(const auto objections,
                  kafka::objections_to(sides.local.topics(),
                                       std::span(file.tables).subspan(earlier_tables),
                                       options.trusts_producer));
    append(found.obstacles, objections);
  }
  TALLYMESH_CHECK(note_free_sequences(sides.local, found));
  if (!options.trusts_producer && !sides.planned.inexact_columns.empty()) {
    append(found.obstacles, std::exchange(sides.planned.inexact_columns, {}));
    found.obstacles.emplace_back(
        "no event shows whether this has happened. If you have ruled it out, or accept it, add "
        "--trust-producer; `verify` finds such values");
  }
  if (!invalid_rows.empty())
    invalid_rows.emplace_back(
        options.allows_refused_rows
            ? "these rows will be refused"
            : "these rows would be refused; to share the others nevertheless, "
              "add --allow-refused-rows");
  append(options.allows_refused_rows ? found.notes : found.obstacles, invalid_rows);
  if (found.obstacles.empty()) {
    TALLYMESH_CHECK(write_contract(path, source, found));
    TALLYMESH_CHECK(options.write(sides, found));
    add_run_steps(file, sides.planned, found);
    found.next.push_back("tally sync join " + options.contract
                         + " --db CONNECTION   # at each partner");
  }
  print_findings(sides.planned, found, args);
  return found.obstacles.empty() ? exit_code::ok : exit_code::differs;
}

// --- join

struct join_options : first_options {
  std::string contract, on_conflict = "wait", column_zone;
};

/// A field for times does not say which fractions of a second its writer has. The first rows on
/// the chain do. Returns the fields whose columns would round one of them.
result<field_names> finer_times(const dialect& sql, const table_binding& binding,
                                chain_view& chain) {
  // `sizeof` counts the final zero byte, which stands for the point before the fraction.
  constexpr std::size_t sampled_rows = 1000, seconds_end = sizeof "2026-11-05T16:30:00";
  auto rounding = binding.columns();
  std::erase_if(rounding, [&](auto* shared) {
    return second_digits(sql, shared->column) == microsecond_digits;
  });
  field_names found;
  if (rounding.empty()) return found;
  std::size_t count = 0;
  TALLYMESH_CHECK(chain.node.each_row(binding.settings.chain, {}, [&](const client::row& row) {
    for (const auto* shared : rounding)
      if (shared->field->has_canonical_text()
          && row.text(shared->field->name)
                     .find_first_of("123456789",
                                    seconds_end + second_digits(sql, shared->column))
                 != std::string::npos)
        found.insert(shared->field->name);
    return ++count < sampled_rows;
  }));
  return found;
}

/// Adds the statements that let the tables take all rows of the contract. Returns the columns
/// whose types are too narrow, and has no note for these.
result<name_list> check_columns(both_sides& sides, bool with_additions, findings& found) {
  const auto& sql = sides.local.sql();
  remedies needed{.additions = sides.planned.missing_columns};
  name_list like_writer;
  for (const auto& binding : sides.planned.tables) {
    if (!binding.receives || binding.settings.is_mirror()) continue;
    const bool is_mapped = !binding.settings.map.empty();
    TALLYMESH_TRY(const auto finer,
                  is_mapped ? field_names() : finer_times(sql, binding, sides.chain));
    needed.add(sql, binding, finer);
    for (const auto* shared : binding.columns())
      if (!is_mapped && fit_of(sql, *shared) == column_fit::like_writer)
        like_writer.push_back(binding.settings.local + "." + shared->column.name);
  }
  const std::set narrow(needed.narrow_columns.begin(), needed.narrow_columns.end());
  for (const auto& obstacle : needed.obstacles)
    if (!narrow.contains(obstacle)) found.notes.push_back(obstacle);
  found.remedies = needed.script(sql, with_additions);
  if (with_additions && !needed.additions.empty())
    found.notes.emplace_back(
        "a migration of your application fails if it adds a column or a "
        "label that these statements have added, so run such a one instead");
  if (!like_writer.empty())
    found.notes.push_back(
        "these columns have limits that their fields do not show, such as whole "
        "seconds or a character set. Rows can wait unless the writers have the same types: "
        + joined(like_writer));
  return std::move(needed.narrow_columns);
}

/// R2.3: a trigger of the application that fires for the applier can change any shared table.
/// Only our capture shows that, and a table that only receives has none. So if any trigger
/// fires, these tables get the direction `both`. Then this plans again, and notes what is in
/// the way.
result<void> watch_firing_triggers(settings& file, both_sides& sides, const consents& allowed,
                                   findings& found) {
  const auto only_receives = [](const table_settings& table) {
    return table.way == direction::receive;
  };
  // The first plan only shows which triggers fire. We ignore its obstacles, because the second
  // plan finds them again.
  findings first;
  TALLYMESH_CHECK(allowed.plan_with(file, sides, first));
  if (std::ranges::any_of(sides.planned.tables, &table_binding::fires_triggers)
      && std::ranges::any_of(file.tables, only_receives)) {
    for (auto& table : file.tables)
      if (only_receives(table)) table.way = direction::both;
    found.notes.emplace_back("your triggers fire for changes of the chain, so all tables get "
                             "triggers of ours, which take back what yours do to shared rows");
  }
  return allowed.plan_with(file, sides, found);
}

/// What becomes of the rows that a table has already.
result<void> check_table(const table_binding& binding, local_database& local,
                         name_list& tables_with_rows, findings& found) {
  const auto& name = binding.settings.local;
  TALLYMESH_TRY(const bool has_rows, binding.table.read_grant.empty() ? local.exists(
                                         "has_rows", binding.arguments(local.sql()))
                                                                      : false);
  if (has_rows && binding.settings.sends() && !binding.sends_by_log)
    tables_with_rows.push_back(name);
  if (has_rows && binding.sends_by_log)
    found.notes.push_back(name
                          + ": it has rows. Those of this party are sent, and `status` will "
                            "name the others if they differ");
  if (has_rows && !binding.settings.sends())
    found.notes.push_back(name
                          + ": it has rows. `status` will name those that differ, and `verify "
                            "--repair-from chain` replaces their values");
  return {};
}

/// Empty if the contract and its rows allow the log. Each row needs one writer, and the chain
/// must have none of ours yet. With the log, our own rows are never applied, so the database
/// would lack them, and the initial load would delete them on the chain (L5, L9).
result<std::string> why_contract_needs_triggers(std::span<const table_settings> tables,
                                                chain_view& chain) {
  for (const auto& table : tables) {
    TALLYMESH_TRY(const auto* declared, chain.table(table.chain));
    if (!table.sends() || declared == nullptr) continue;
    const auto values = owned_values(*declared, chain.self.home);
    if (values.empty()) return "several organisations write the rows of " + table.chain;
    for (const auto& owner : values) {
      bool has_rows = false;
      TALLYMESH_CHECK(chain.node.each_row(
          table.chain, {{declared->fields[declared->key.front()].name, owner}},
          [&](const client::row&) {
            has_rows = true;
            return false;
          }));
      if (has_rows)
        return table.chain
               + " has rows of this party already, which only triggers can bring into this "
                 "database";
    }
  }
  return std::string();
}

outcome join_contract(join_options options, const invocation& args) {
  // Planning changes the options, so a second attempt needs a copy of the original ones.
  auto with_triggers = options;
  auto& file = options.file;
  TALLYMESH_TRY(const auto rule,
                choice_in<conflict_rule>("--on-conflict", options.on_conflict));
  if (!options.column_zone.empty() && !configs::is_time_zone(options.column_zone))
    return make_error(errc::bad_config,
                      "--column-zone is " + options.column_zone
                          + ", expected a zone such as Asia/Shanghai, +08:00 or Z");
  TALLYMESH_TRY(auto sides, options.open(options.contract));
  TALLYMESH_TRY(const auto contract, sides.chain.contract_of(options.contract));
  if (!contract)
    return make_error(errc::not_found,
                      "the mesh has no contract " + options.contract
                          + "; `tally contract status` shows whether the vote is still open");
  const auto account = client::principal_of(sides.chain.self);
  for (const auto* declared : unlisted_tables(file, *contract, account))
    if (!options.tables.given.empty() && !options.tables.has(local_name_of(*declared)))
      file.local_tables.push_back(local_name_of(*declared));
  file.joined.push_back(contract->name);
  const auto earlier_tables = file.tables.size();
  const auto earlier_range = file.range;
  // `join` creates the tables that are missing, and does not wait for a migration.
  options.choices.creates = true;
  TALLYMESH_CHECK(follow_contract(file, *contract, account, sides.local, options.choices));
  TALLYMESH_CHECK(options.tables.check_used("--tables"));
  TALLYMESH_CHECK(options.choices.check_used());
  if (file.tables.size() <= earlier_tables)
    return make_error(errc::forbidden, sides.chain.self.account + " may read no table of "
                                           + contract->name + " that " + file.path
                                           + " lacks; see `tally account explain`");
  for (auto& table : std::span(file.tables).subspan(earlier_tables))
    std::tie(table.on_conflict, table.zone) = std::tie(rule, options.column_zone);
  findings found;
  const auto added = std::span(file.tables).subspan(earlier_tables);
  if (file.reads_log() || std::ranges::any_of(added, &table_settings::sends)) {
    TALLYMESH_TRY(auto why_not, why_contract_needs_triggers(added, sides.chain));
    TALLYMESH_CHECK(choose_capture(options, std::move(why_not), earlier_tables == 0,
                                   /*receives=*/true, sides, found));
  }
  if (file.range != earlier_range)
    found.notes.push_back("this database will generate only keys that are "
                          + std::to_string(file.range.offset) + " plus a multiple of "
                          + std::to_string(file.range.step)
                          + ", so keys run out sooner. In PostgreSQL, `run` alters the "
                            "sequences");
  TALLYMESH_CHECK(watch_firing_triggers(file, sides, options.allowed, found));
  const auto& planned = sides.planned;
  if (needs_triggers(options, planned, with_triggers))
    return join_contract(std::move(with_triggers), args);
  TALLYMESH_TRY(auto narrow, check_columns(sides, /*with_additions=*/true, found));
  if (!narrow.empty() && !options.allows_refused_rows)
    narrow.emplace_back(
        "change these columns, keep them local with --except, or add --allow-refused-rows");
  append(options.allows_refused_rows ? found.notes : found.obstacles, narrow);
  TALLYMESH_CHECK(note_free_sequences(sides.local, found));
  if (!file.reads_log() && std::ranges::any_of(file.tables, &table_settings::sends))
    found.effects = sides.local.sql().visible_effects();
  name_list tables_with_rows, created;
  for (const auto& binding : planned.tables) {
    TALLYMESH_TRY(const auto present, sides.local.describe(binding.settings.local));
    if (present.columns.empty()) created.push_back(present.name);
    if (present.columns.empty() || binding.contract->name != contract->name) continue;
    TALLYMESH_CHECK(check_table(binding, sides.local, tables_with_rows, found));
  }
  if (std::ranges::any_of(planned.tables, [](const table_binding& binding) {
        return binding.settings.sends() && !binding.rules.may_store;
      }))
    found.notes.emplace_back(
        "your application's changes of tables with <- are refused, and `status` lists them");
  else if (!std::ranges::all_of(file.tables, &table_settings::sends))
    found.notes.emplace_back(
        "tables with <- get no triggers. If your application changes them, the daily "
        "comparison reports it, or the chain overwrites it, and `undo` has the value");
  if (!tables_with_rows.empty())
    found.notes.push_back("these have rows. Those that the chain lacks are sent, and those "
                          "that differ are conflicts (see --on-conflict): "
                          + joined(tables_with_rows));
  if (found.obstacles.empty()) {
    TALLYMESH_CHECK(options.write(sides, found));
    add_run_steps(file, planned, found);
    // `join` creates the missing tables itself, and also the tables tally_*. All other steps of
    // the set-up are left to `run`.
    if (!created.empty() && planned.grants.empty()) {
      for (const auto& step : planned.set_up) {
        const bool creates_tables = step.action == set_up_step::kind::create_tables
                                    || step.action == set_up_step::kind::our_tables;
        if (!creates_tables) continue;
        if (const auto done = sides.local.run_all(step.sql); !done)
          return make_error(
              done.error().code,
              done.error().context + "; " + file.path
                  + " is written, and an administrator can go on with `tally sync check "
                  + file.path + " --sql`");
      }
      found.notes.push_back("created these tables: " + joined(created));
      found.notes.push_back("they have no foreign keys, checks or computed defaults; if your "
                            "application needs these, drop the tables and "
                            + file.path + ", create the schema, and join again");
    }
  }
  print_findings(planned, found, args);
  return found.obstacles.empty() && planned.missing_columns.empty() ? exit_code::ok
                                                                    : exit_code::differs;
}

// --- draft and accept

/// Notes the new tables that --except names in the file, so that they are not asked about
/// again.
result<void> keep_new_tables_local(settings& file, local_database& local,
                                   const name_option& except,
                                   std::vector<std::string>& changes) {
  TALLYMESH_TRY(const auto names, unlisted_tables(file, local));
  for (const auto& name : names)
    if (except.has(name))
      changes.push_back(file.local_tables.emplace_back(name) + ": do not share it");
  return {};
}

result<void> check_renames(const settings& file, const schema_choices& choices) {
  for (const auto& text : choices.renames)
    if (text.find('=') == text.npos
        || std::ranges::none_of(file.tables, [&](const auto& table) {
             return text.starts_with(table.local + ".");
           }))
      return make_error(errc::bad_config,
                        "--rename is " + text
                            + ", expected TABLE.OLD=NEW for a table of the file");
  return {};
}

outcome draft(const settings& file, const schema_choices& choices, const invocation& args) {
  if (file.adopted.empty())
    return make_error(errc::bad_config,
                      "no contract follows this catalog; the organisation that has run `tally "
                      "sync adopt` drafts the next version");
  TALLYMESH_CHECK(check_renames(file, choices));
  TALLYMESH_TRY(auto sides, both_sides::connect(file));
  TALLYMESH_CHECK(head_height(sides.chain.node, /*is_latest=*/true));
  TALLYMESH_CHECK(sides.chain.refresh());
  std::map<std::string, std::string> sources;
  std::vector<std::string> differences;
  for (const auto& name : file.adopted) {
    TALLYMESH_TRY(const auto contract, sides.chain.contract_of(name));
    if (!contract)
      return make_error(errc::not_found,
                        "the contract " + name
                            + " is not in force yet; see `tally contract status`");
    // New tables of the database go into the contract that was adopted last.
    TALLYMESH_TRY(const auto tables,
                  draft_changes(file, *contract, client::principal_of(sides.chain.self),
                                sides.local, choices, name == file.adopted.back()));
    if (tables.empty()) continue;
    TALLYMESH_TRY(const auto present, sides.chain.node.contract(name));
    const auto path = path_of_next_version(file, *contract);
    TALLYMESH_TRY(sources[path], next_version_text(present.source, *contract, tables));
    const auto next = check_contract(sources[path], path);
    append(differences, next ? differences_between(*contract, *next)
                             : name_list{"correct this by hand: " + next.error().context});
  }
  TALLYMESH_CHECK(choices.check_used());
  findings found;
  for (const auto& [path, source] : sources) {
    TALLYMESH_CHECK(write_contract(path, source, found));
  }
  const auto repeated_option = [](const std::string& option, const name_list& values) {
    return join(
        values, [&](const auto& text) { return " " + option + " " + text; }, "");
  };
  found.next.push_back("tally sync accept " + file.path
                       + repeated_option("--except", choices.except.given)
                       + repeated_option("--rename", choices.renames)
                       + (sources.empty() ? "" : "   # then partners accept too"));
  if (args.json()) {
    print_json(json::object{{"changes", json_list(differences)},
                            {"written", json_list(found.written)}});
    return exit_code::ok;
  }
  std::cout << (sources.empty() ? "the contract needs no change"
                                : "wrote " + printable(joined(found.written)))
            << '\n';
  print_lines("changes:", differences);
  print_lines("next:", found.next);
  return exit_code::ok;
}

struct accept_options {
  schema_choices choices;
  consents allowed;
  bool is_confirmed = false;
};

/// R2.9: a table that is blocked anyway must not keep the others from being accepted. So a
/// problem is an obstacle only if the `present` file lacks it, or it concerns the whole
/// database.
bool has_new_problem(both_sides& sides, const settings& present) {
  if (sides.planned.problems.empty()) return false;
  const auto earlier = survey_and_plan(present, sides.local, sides.chain);
  const auto is_old = [&](const problem& found) {
    return !found.table.empty()
           && std::ranges::any_of(earlier->problems, [&](const problem& old) {
                return old.table == found.table && old.type == found.type;
              });
  };
  return !earlier || !std::ranges::all_of(sides.planned.problems, is_old);
}

/// Nothing changes unless a plan that assumes all changes has no new problem. The file and the
/// state cannot change in one transaction, so the order must be safe after a crash at any
/// point:
/// 1. Renames are recorded, so that a column has its field under the new name too. Entries that
///    may have private values lose them.
/// 2. The file is written.
/// 3. The columns are recorded as accepted, which lets a blocked table go on.
outcome accept(settings file, const accept_options& options, const invocation& args) {
  TALLYMESH_CHECK(check_renames(file, options.choices));
  TALLYMESH_TRY(auto sides, both_sides::connect(file));
  TALLYMESH_CHECK(head_height(sides.chain.node, /*is_latest=*/true));
  TALLYMESH_CHECK(sides.chain.refresh());
  const auto before = file;
  std::set<std::string> names(file.joined.begin(), file.joined.end());
  names.insert(file.adopted.begin(), file.adopted.end());
  for (const auto& table : file.tables)
    names.insert(table.chain.substr(0, table.chain.find('.')));
  file_update update;
  for (const auto& name : names) {
    TALLYMESH_TRY(const auto contract, sides.chain.contract_of(name));
    if (!contract)
      return make_error(errc::not_found, "the contract " + name
                                             + " is not in force; see `tally contract status`");
    TALLYMESH_TRY(const auto more,
                  follow_contract(file, *contract, client::principal_of(sides.chain.self),
                                  sides.local, options.choices));
    append(update.changes, more.changes);
    append(update.renames, more.renames);
    append(update.accepted, more.accepted);
    append(update.distrusted, more.distrusted);
  }
  TALLYMESH_CHECK(
      keep_new_tables_local(file, sides.local, options.choices.except, update.changes));
  TALLYMESH_CHECK(options.choices.check_used());
  if (!args.json() && !update.changes.empty()) {
    print_lines(file.path + " will:", update.changes);
    std::cout << '\n';
  }
  if (!update.changes.empty()) {
    TALLYMESH_CHECK(require_confirmation("this changes what the database shares",
                                         options.is_confirmed, args));
  }
  TALLYMESH_TRY(const auto state, sides.local.state());
  findings found;
  const auto write = [&]() -> result<void> {
    if (to_toml(file) == to_toml(before)) return {};
    // The new file is written from the settings, so a person's comments stay only in this copy.
    TALLYMESH_CHECK(
        configs::replace_file(file.path + ".old", before.text)); // it can have comments
    TALLYMESH_CHECK(write_file(file));
    found.written = {file.path};
    TALLYMESH_TRY(const auto note, register_copy(file, sides.chain, state.instance));
    if (!note.empty()) found.notes.push_back(note);
    return {};
  };
  const auto record = [&](const auto& events) -> result<void> {
    for (const auto& [table, event] : events)
      if (state.is_set_up()) {
        TALLYMESH_CHECK(sides.local.change_table(table, event));
      }
    return {};
  };
  if (state.is_set_up()) sides.assumed = update.renames;
  append(sides.assumed, update.accepted);
  TALLYMESH_CHECK(watch_firing_triggers(file, sides, options.allowed, found));
  if (!has_new_problem(sides, before)) {
    TALLYMESH_CHECK(record(update.renames));
    for (const auto& table : update.distrusted) {
      TALLYMESH_CHECK(sides.local.execute("forget_unsent_rows",
                                          {{"table_name", sides.local.sql().text(table)}}));
    }
    TALLYMESH_CHECK(write());
    TALLYMESH_CHECK(record(update.accepted));
    found.has_recorded = state.is_set_up() && !update.changes.empty();
  }
  TALLYMESH_CHECK(sides.make_plan(file));
  TALLYMESH_TRY(const auto narrow, check_columns(sides, options.choices.creates, found));
  append(found.notes, narrow);
  auto planned = sides.planned;
  // `print_findings` is to show only what is new, and not all tables and their notes again.
  planned.tables.clear();
  planned.notes.clear();
  for (const auto& [table, changes] : planned.schema_changes)
    found.notes.push_back(table + ": " + changes);
  const auto accept_again = "tally sync accept " + file.path;
  if (options.choices.creates && !planned.missing_columns.empty())
    found.next.push_back(accept_again + "   # after these statements");
  if (!options.choices.creates && !planned.schema_changes.empty() && !file.joined.empty())
    append(found.next,
           {accept_again + "   # after your application's migration",
            accept_again + " --create   # only if no migration will add what is missing"});
  if (!found.written.empty()) add_run_steps(file, planned, found);
  if (!found.written.empty()) found.next.back() += "   # a process that runs follows by itself";
  print_findings(planned, found, args);
  return found.obstacles.empty() && planned.schema_changes.empty() ? exit_code::ok
                                                                   : exit_code::differs;
}

exit_code exit_code_of(const outcome& done) { return done ? *done : report(done.error()); }

} // namespace

result<std::vector<std::string>> plan_with_triggers(settings& file, both_sides& sides,
                                                    bool allows_triggers) {
  findings found;
  TALLYMESH_CHECK(watch_firing_triggers(file, sides, {.triggers = allows_triggers}, found));
  return found.obstacles;
}

std::string path_of_next_version(const settings& file, const contracts::contract& present) {
  return (std::filesystem::path(file.path).parent_path()
          / (present.name + "-" + std::to_string(present.version + 1) + ".lua"))
      .string();
}

void add_adoption(command& parent) {
  const auto adopting = std::make_shared<adopt_options>();
  auto& adopt_command = parent.add(
      "adopt",
      "Share the tables of an existing database.\nWrites a contract and a file from its "
      "catalog, and adds an account. The database stays as it is. Exit code 1 if something is "
      "to be decided first.",
      {"tally sync adopt --db postgresql://tally@db/shop",
       ("tally sync adopt --db sqlite3://shop.db --tables orders,customers --readers sd,js "
        "--encrypt customers.phone"),
       ("tally sync adopt --db postgresql://tally@db/shop --owner province --writers "
        "hq=0,sd=37,js=32"),
       ("tally sync adopt --db postgresql://tally@db/bank --writers sd --counters "
        "accounts.balance"),
       "tally sync adopt --db sqlite3://trac.db --key permission=username,action",
       "tally sync adopt --kafka broker:9092 --topics 'erp.shop.*'"});
  adopting->declare(adopt_command, /*takes_kafka=*/true);
  adopt_command.option("--contract", adopting->contract,
                       "Its name (default: that of the database)");
  adopt_command.option("--readers", adopting->readers.given,
                       "Nodes or tiers that may read (default: anyone)");
  adopt_command.option(
      "--writers", adopting->writers.given,
      "PARTY, or PARTY=VALUE of --owner: it may write too (default: only yours)");
  adopt_command.option("--erasers", adopting->erasers.given,
                       "Parties, accounts or tiers that may erase and anonymise rows; with "
                       "--owner, `owners` lets each erase its own (default: no one)");
  declare_columns(adopt_command, adopting->choices);
  adopt_command.flag("--erase-here", adopting->erases_here,
                     "Let erasures delete or clear rows in this database too");
  adopt_command.flag("--allow-refused-rows", adopting->allows_refused_rows,
                     "Go on although the chain will refuse some rows");
  adopt_command.on_run(
      [adopting](const invocation& args) { return exit_code_of(adopt(*adopting, args)); });

  const auto joining = std::make_shared<join_options>();
  auto& join_command = parent.add(
      "join",
      "Take part in a contract with a database of your own.\nChecks the tables that exist, "
      "creates the others, and writes a file. Exit code 1 if something is to be decided first.",
      {"tally sync join shop --db postgresql://tally@db/shop",
       "tally sync join shop --db \"mysql://host=db db=shop user=tally\" --allow-triggers "
       "--on-conflict chain"});
  join_command.argument("CONTRACT", joining->contract, "A contract in force");
  joining->declare(join_command, /*takes_kafka=*/false);
  join_command.option("--except", joining->choices.except.given,
                      "TABLE or TABLE.COLUMN: keep it local");
  join_command.option("--column-zone", joining->column_zone,
                      "Time zone of columns and fields that have none, such as Asia/Shanghai");
  join_command.flag("--allow-refused-rows", joining->allows_refused_rows,
                    "Go on although columns cannot hold all values; such rows will wait");
  join_command.option("--on-conflict", joining->on_conflict,
                      "wait for a person, or who wins: chain, local");
  join_command.on_run([joining](const invocation& args) {
    return exit_code_of(join_contract(*joining, args));
  });
}

void add_schema_changes(command& parent) {
  const std::string rename_help =
      "TABLE.OLD=NEW: this column was renamed; PostgreSQL shows that by itself";
  const auto choices = std::make_shared<schema_choices>();
  auto& draft_command = add_with_file(
      parent, "draft",
      "Write the next version of an adopted contract, after the schema has changed.\nIt takes "
      "new tables and columns, wider types, renamed columns and dropped tables.",
      {"tally sync draft sync.toml",
       "tally sync draft sync.toml --rename orders.note=remark --except orders.cost"},
      [choices](const settings& file, const invocation& args) {
        return draft(file, *choices, args);
      });
  draft_command.option("--rename", choices->renames, rename_help);
  declare_columns(draft_command, *choices);

  const auto options = std::make_shared<accept_options>();
  auto& accept_command = add_with_file(
      parent, "accept",
      "Share the new tables and columns of a contract.\nRewrites the file, and shows the "
      "statements for columns that would reject rows. Old rows are backfilled. Missing tables "
      "and "
      "columns are left to the application's migration.",
      {"tally sync accept sync.toml", "tally sync accept sync.toml --except orders.cost --yes"},
      [options](const settings& file, const invocation& args) {
        return accept(file, *options, args);
      });
  accept_command.option("--except", options->choices.except.given,
                        "TABLE or TABLE.COLUMN: keep it local");
  accept_command.option("--rename", options->choices.renames, rename_help);
  accept_command.flag("--create", options->choices.creates,
                      "No migration will add what is missing: create new tables, and show the "
                      "statements for new columns");
  options->allowed.declare(accept_command);
  accept_command.flag("--yes", options->is_confirmed, "Do not ask");
}

} // namespace tallymesh::tally::sync
