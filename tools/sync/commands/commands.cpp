#include "tools/sync/commands/commands.hpp"

#include "tools/sync/chain_reports.hpp"
#include "tools/sync/commands/adoption.hpp"
#include "tools/sync/commands/file_target.hpp"
#include "tools/sync/commands/process/origin.hpp"
#include "tools/sync/commands/process/process.hpp"
#include "tools/sync/commands/process/process_lock.hpp"
#include "tools/sync/commands/status/held_decisions.hpp"
#include "tools/sync/commands/status/screens.hpp"
#include "tools/sync/commands/switch_over.hpp"
#include "tools/sync/commands/topic_target.hpp"
#include "tools/sync/commands/trial.hpp"
#include "tools/sync/feed.hpp"
#include "tools/sync/kafka/topic_samples.hpp"
#include "tools/sync/outbox/decisions.hpp"
#include "tools/sync/outbox/maintenance.hpp"
#include "tools/sync/sources/sources.hpp"
#include "tools/sync/sources/stream_position.hpp"
#include "tools/sync/targets/tables/row_writer.hpp"
#include "tools/sync/verification/column_identity.hpp"

#include <iostream>

namespace tallymesh::tally::sync {

namespace {

std::string dependents_text(std::uint64_t count) {
  return counted(count, "later transaction that builds", "later transactions that build")
         + " on it";
}

result<void> confirm_deletes(const removals& rows, std::uint64_t dependents, bool is_confirmed,
                             const invocation& args) {
  std::vector<std::string> parts;
  if (rows.on_chain > 0)
    parts.push_back(counted(rows.on_chain, "row", "rows")
                    + " on the chain, for all organisations");
  if (rows.local > 0)
    parts.push_back(counted(rows.local, "row", "rows") + " in this database"
                    + (dependents > 0
                           ? ", and deletes or changes "
                                 + counted(dependents, "row that depends", "rows that depend")
                                 + " on them"
                           : ""));
  if (rows.added_rows > 0)
    parts.push_back("up to " + counted(rows.added_rows, "row", "rows")
                    + " that the discarded changes have added to this database");
  std::vector<std::string> effects;
  if (rows.omitted > 0)
    effects.push_back("gives up only " + counted(rows.omitted, "change", "changes")
                      + " of a large transaction and sends all its others, because the chain "
                        "already has parts that cannot be taken back");
  if (rows.released > 0)
    effects.push_back("lets " + counted(rows.released, "other change", "other changes")
                      + " of the same transactions go on without the deletes");
  if (rows.dependents > 0)
    effects.push_back("also discards " + dependents_text(rows.dependents));
  if (rows.sent_parts > 0)
    effects.push_back("takes back " + counted(rows.sent_parts, "change", "changes")
                      + " that the chain already has");
  if (!parts.empty()) effects.push_back("deletes " + join(parts, std::identity(), ", and "));
  return effects.empty()
             ? result<void>()
             : require_confirmation("this " + join(effects, std::identity(), ", and "),
                                    is_confirmed, args);
}

result<std::vector<std::uint64_t>> numbers_in(const std::vector<std::string>& texts) {
  std::vector<std::uint64_t> numbers;
  for (const auto& text : texts) {
    if (!configs::is_digits(text))
      return make_error(errc::bad_config, text + " is not a number");
    numbers.push_back(number_in(text));
  }
  return numbers;
}

outcome check(const settings& file, const invocation& args, bool as_sql) {
  if (file.files && as_sql)
    return make_error(errc::bad_config, "--sql is for a database; `run` writes the SQL for "
                                        "files into the folder of each table");
  if (file.kafka && as_sql)
    return make_error(errc::bad_config, "--sql is for a database; Kafka needs none");
  if (file.files) return check_files(file, args);
  if (file.writes_kafka()) return check_topics(file, args);
  TALLYMESH_TRY(auto sides, both_sides::open(file));
  auto& planned = sides.planned;
  if (!as_sql) {
    TALLYMESH_CHECK(try_set_up(file, sides.local, planned));
    print_plan(file, planned, args);
    return planned.why_incomplete(file.path).empty() ? exit_code::ok : exit_code::differs;
  }
  // A missing grant is no reason to refuse the script, because the script has that grant.
  std::erase_if(planned.problems, [](const problem& found) {
    return found.type == problem::kind::missing_grant;
  });
  if (!planned.problems.empty())
    return make_error(errc::bad_config, join(planned.problems, &problem::text, "; "));
  TALLYMESH_TRY(const auto script, script_of(sides.local.sql(), planned));
  std::cout << script;
  return exit_code::ok;
}

// --- init

struct init_options : file_options {
  std::string on_conflict = "wait";
  std::vector<std::string> mirrors, captures, both_ways, receivers, maps, triggers;
  std::string column_zone;
  bool keeps_history = false, reads_log = false;
};

result<std::vector<table_settings>> tables_of(const init_options& options) {
  std::vector<table_settings> tables;
  for (const auto& text : options.mirrors) {
    auto [chain, local] = split_at_equals(text);
    auto derived = chain;
    std::ranges::replace(derived, '.', '_');
    tables.push_back({.chain = chain,
                      .local = local.empty() ? usable_name(derived) : local,
                      .keeps_history = options.keeps_history});
  }
  TALLYMESH_TRY(const auto rule,
                choice_in<conflict_rule>("--on-conflict", options.on_conflict));
  for (const auto& [list, way] : {std::pair(&options.captures, direction::capture),
                                  std::pair(&options.both_ways, direction::both),
                                  std::pair(&options.receivers, direction::receive)})
    for (const auto& text : *list) {
      const auto [local, chain] = split_at_equals(text);
      if (chain.empty())
        return make_error(errc::bad_config,
                          text
                              + ": expected LOCAL=CONTRACT.TABLE, such as orders=trade.orders");
      tables.push_back({.chain = chain,
                        .local = local,
                        .way = way,
                        .on_conflict = rule,
                        .keeps_history = options.keeps_history && way != direction::capture,
                        .zone = options.column_zone});
    }
  for (const auto* list : {&options.maps, &options.triggers})
    for (const auto& text : *list) {
      const auto [local, name] = split_at_equals(text);
      const auto table = std::ranges::find(tables, local, &table_settings::local);
      if (table == tables.end() || name.empty())
        return make_error(
            errc::bad_config,
            text + ": expected LOCAL=NAME, for a table of --capture or --both-ways");
      if (list == &options.maps)
        table->map = absolute_or_empty(name);
      else
        table->triggers.push_back(name);
    }
  return tables;
}

outcome init(init_options options, const invocation& args) {
  auto& file = options.file;
  if (std::filesystem::exists(file.path))
    return make_error(errc::conflict, file.path + " exists; edit it, or remove it first");
  TALLYMESH_TRY(file.tables, tables_of(options));
  // The names are checked now, so that no account is added for a file that is invalid.
  for (const auto& table : file.tables)
    TALLYMESH_CHECK(table_name::from_text(table.chain));
  if (options.reads_log) file.capture = capture_method::log;
  file.has_state_in_database =
      options.reads_log && std::ranges::any_of(file.tables, &table_settings::receives);
  TALLYMESH_CHECK(options.complete());
  if (file.writes_kafka()) return init_topics(options, args);
  // We connect first. That refuses a connection with a password, which must not get into the
  // file.
  TALLYMESH_TRY(auto sides, both_sides::connect(file));
  if (file.kafka) {
    TALLYMESH_TRY(const auto objections, kafka::objections_to(sides.local.topics(), file.tables,
                                                              options.trusts_producer));
    if (!objections.empty())
      return make_error(errc::bad_config, join(objections, std::identity(), "\n"));
  }
  TALLYMESH_CHECK(sides.chain.refresh());
  TALLYMESH_CHECK(options.prepare_account(file.name, sides.chain));
  for (auto& table : file.tables) {
    TALLYMESH_CHECK(propose_columns(table, sides.local, sides.chain));
  }
  if (file.kafka)
    file.kafka->transaction_topic = sides.local.topics().usual_transaction_topic();
  TALLYMESH_TRY(const auto state, sides.local.state());
  TALLYMESH_TRY(const auto notes, options.account.establish(file, sides.chain, state.instance));
  for (const auto& note : args.json() ? std::vector<std::string>() : notes)
    std::cout << printable(note) << '\n';
  TALLYMESH_TRY(const auto written, write_file(file));
  if (!args.json()) std::cout << "wrote " << printable(file.path) << "\n\n";
  TALLYMESH_TRY(const auto ready, both_sides::open(written));
  const auto& planned = ready.planned;
  print_plan(written, planned, args);
  const char* next_step = "\nnext: tally sync run ";
  if (!planned.problems.empty())
    next_step = "\ncorrect this, then: tally sync check ";
  else if (!planned.grants.empty())
    next_step = "\nnext, for an administrator of the database: tally sync check --sql ";
  if (!args.json()) std::cout << next_step << printable(file.path) << '\n';
  return planned.problems.empty() ? exit_code::ok : exit_code::differs;
}

void add_init(command& parent) {
  const auto options = std::make_shared<init_options>();
  auto& added = parent.add(
      "init",
      "Write the file of a synchronisation, and check it.\nThe database is not changed yet.",
      {"tally sync init sync.toml --db sqlite3://erp.db --mirror divisions.areas",
       "tally sync init sync.toml --db \"mysql://host=db db=erp user=tally\" --capture "
       "orders=trade.orders",
       "tally sync init sync.toml --db postgresql://tally@db/erp --both-ways "
       "orders=trade.orders --on-conflict chain",
       "tally sync init topics.toml --kafka broker:9092 --topics 'mesh.*' --mirror "
       "trade.orders"});
  added.argument("FILE", options->file.path, "The file to write");
  options->declare_with_kafka(added);
  added.option("--mirror", options->mirrors,
               "CONTRACT.TABLE[=LOCAL]: create a table or topic that follows the chain");
  added.option("--capture", options->captures,
               "LOCAL=CONTRACT.TABLE: send the changes of an existing table");
  added.option("--both-ways", options->both_ways,
               "LOCAL=CONTRACT.TABLE: send and receive; a missing table is created");
  added.option(
      "--receive", options->receivers,
      "LOCAL=CONTRACT.TABLE: only receive, without triggers; a missing table is created");
  added.flag("--log", options->reads_log,
             "Read the log of PostgreSQL for --capture, instead of using triggers");
  added.option("--map", options->maps,
               "LOCAL=FILE: a mapping, if the columns are not named like the fields");
  added.option(
      "--allow-trigger", options->triggers,
      "LOCAL=TRIGGER: this trigger of the application may fire for changes of the chain");
  added.option("--column-zone", options->column_zone,
               "Time zone of columns that have none, such as Asia/Shanghai");
  added.option("--on-conflict", options->on_conflict,
               "wait for a person, or who wins: chain, local");
  added.flag("--history", options->keeps_history,
             "Also keep all changes from the chain in tally_history");

  added.on_run([options](const invocation& args) {
    const auto done = init(*options, args);
    return done ? *done : report(done.error());
  });
}

// --- The others

void add_check(command& parent) {
  const auto as_sql = std::make_shared<bool>();
  add_with_file(parent, "check",
                "Show what `run` would create, and what stands in the way.\nExit code 1 if "
                "something does.",
                {"tally sync check sync.toml",
                 "tally sync check sync.toml --sql > for-the-administrator.sql"},
                [as_sql](const settings& file, const invocation& args) {
                  return check(file, args, *as_sql);
                })
      .flag("--sql", *as_sql, "Print the statements, for an administrator who runs them");
}

/// The node notices a crash only after a minute, but the lock ends with the process. So a
/// process that claims to run must have its lock. We wait a little, because it also gives that
/// up when it makes a new plan. With Kafka, each host has its own lock, which proves nothing.
result<void> notice_crash(const settings& file, both_sides& sides, process_view& process) {
  using namespace std::chrono_literals;
  if (file.kafka || !process.claims_to_run()) return {};
  result<bool> is_taken = false;
  poll_until(3s, 50ms, [&] {
    is_taken = process_lock::is_taken(file, sides.local);
    return !is_taken || *is_taken;
  });
  if (!is_taken) return is_taken.error();
  if (*is_taken) return {};
  process = observe_process(file, sides.chain.node).process; // it may have stopped meanwhile
  if (process.claims_to_run()) process = {process_state::silent, "", process.head};
  return {};
}

/// A database that was restored, or has the lost blocks of a recovery, looks as if it were in
/// sync. A process finds that out when it starts. While none runs, `status` must do the same
/// checks, or it would exit with 0 (R6.7).
result<void> notice_unexamined_events(const settings& file, both_sides& sides,
                                      const sync_state& state, status& now) {
  auto& [local, chain, planned, assumed] = sides;
  const std::string not_yet = ", and `tally sync run` has not examined that yet";
  TALLYMESH_TRY(const auto recovery, unseen_recovery(chain.self, state.recoveries));
  for (const auto& binding : planned.tables)
    if (recovery && !recovery->lossless)
      now.unverified.try_emplace(binding.settings.local, "the mesh was recovered" + not_yet);
  TALLYMESH_TRY(const auto restored, file.reads_log()
                                         ? lost_operations()
                                         : find_restore(local, chain, planned, file.keep_days));
  for (const auto& [binding, operation] : restored)
    now.unverified.try_emplace(binding->settings.local,
                               "the database was restored from an older copy" + not_yet);
  return {};
}

/// Looks at the catalog and the log itself, so it is right also while no process runs.
result<status> examine_database(const settings& file, both_sides& sides,
                                health_evidence& evidence) {
  auto& [local, chain, planned, assumed] = sides;
  auto& process = evidence.process;
  TALLYMESH_CHECK(notice_crash(file, sides, process));
  // `head` is set only if the node answers. Without it, we skip all that needs the chain.
  if (process.head) TALLYMESH_CHECK(sides.make_plan(file));
  TALLYMESH_TRY(auto now, read_status(local, &planned, /*with_finished=*/true));
  TALLYMESH_TRY(const auto state, local.state());
  now.is_loaded = planned.is_loaded(state);
  for (const auto& binding : planned.tables)
    if (!now.is_loaded)
      now.unverified.try_emplace(binding.settings.local,
                                 "`tally sync run` has not yet set up and loaded all that the "
                                 "file and the contracts ask for");
  now.failed_preconditions = planned.failed_preconditions(file.path);
  const auto problem = planned.why_incomplete(file.path);
  if (!problem.empty()) process = {process_state::failing, problem, process.head};
  if (process.head) {
    TALLYMESH_TRY(now.idle_writers, idle_writers(planned, chain));
    TALLYMESH_TRY(now.expired, expired_transactions(planned, chain));
  }

  if (process.head && process.state == process_state::stopped && now.is_loaded)
    TALLYMESH_CHECK(notice_unexamined_events(file, sides, state, now));
  if (process.head && file.has_state_file()) {
    TALLYMESH_TRY(const auto check, origin_check::open(file, local, chain.node));
    TALLYMESH_TRY(now.waiting_at_other_host, check.waiting_at_other_host());
  }

  // An outbox knows what the chain lacks. For a log, only the chain knows.
  bool knows_backlog = state.is_set_up() && !file.reads_log();
  if (planned.reads_log() && now.is_loaded && problem.empty()) {
    const auto unsent = read_log_backlog(planned, local, chain);
    if (unsent) now.add(*unsent);
    if (!unsent && process.state != process_state::failing)
      process = {process_state::failing, unsent.error().context, process.head};
    if (const auto code = unsent ? std::nullopt : advice_of(unsent.error()))
      now.failed_preconditions.push_back({*code, unsent.error().context});
    knows_backlog = unsent.has_value();
  }
  if (knows_backlog || std::ranges::none_of(file.tables, &table_settings::sends))
    evidence.sending_lag_ms = now.oldest_pending_ms;
  return now;
}

/// `now`: the status that `run --once` has just found. Without it, the database is examined.
outcome show_status(const settings& file, std::optional<status> now, const invocation& args) {
  TALLYMESH_TRY(auto node, connect_gateway(file));
  auto evidence = observe_process(file, node);
  auto& view = evidence.process;
  // `run --once` has already reported the state `stopped` to the node. We know more than that:
  // it has finished its work.
  if (now) view = {process_state::finished, {}, view.head};
  if (file.files || file.writes_kafka()) {
    evidence.sending_lag_ms = 0;
    return (file.files ? show_files_status
                       : show_topics_status)(file, chain_view(std::move(node)), evidence, args);
  }
  TALLYMESH_TRY(auto local, local_database::open(file));
  both_sides sides{std::move(local), chain_view(std::move(node))};
  if (now) {
    evidence.sending_lag_ms = now->oldest_pending_ms;
  } else {
    TALLYMESH_TRY(now, examine_database(file, sides, evidence));
  }
  // If tables receive but the database has no height yet, the lag stays unknown.
  if (const auto tables = received_tables(file); now->height || tables.empty())
    evidence.receiving_lag_ms =
        receiving_lag_ms(sides.chain, view, tables, now->height.value_or(0));
  evidence.waits = now->waits();
  evidence.has_unsent_changes = now->pending() > 0;
  for (auto* rows : {&now->stuck_rows, &now->erased_rows})
    for (auto& stuck : *rows)
      if (const auto declared = view.head ? sides.chain.table(stuck.key.table) : nullptr;
          declared && *declared != nullptr)
        stuck.name = stuck.key.table + " " + key_text(**declared, stuck.key);
  print_status(file, *now, evidence, args);
  return exit_code_of(evidence);
}

void add_run(command& parent) {
  const auto once = std::make_shared<bool>();
  add_with_file(parent, "run",
                "Create what is missing, and keep both sides in sync.\nIt outlasts failures of "
                "the database and the mesh. "
                "A second process waits until the first has ended.",
                {"tally sync run sync.toml", "tally sync run sync.toml --once"},
                [once](const settings& file, const invocation& args) -> outcome {
                  if (*once) {
                    TALLYMESH_TRY(const auto now, run_once(file));
                    return show_status(file, now, args);
                  }
                  TALLYMESH_CHECK(run_continuously(file));
                  return exit_code::ok;
                })
      .flag("--once", *once, "End when both sides are in sync, and show the status");
}

void add_status(command& parent) {
  add_with_file(
      parent, "status",
      "Show lag, pending changes, refusals and conflicts.\nExit code 0 only if the process "
      "runs "
      "or was stopped, the node answers, nothing waits for a person, and no change has waited "
      "longer than max_lag_seconds.",
      {"tally sync status sync.toml"}, [](const settings& file, const invocation& args) {
        return show_status(file, std::nullopt, args);
      });
}

struct decision_options {
  std::vector<std::string> numbers, rows;
  std::string side;
  bool all = false, deletes = false, overwrites = false, keeps_local = false,
       is_corrected = false, lost = false, is_confirmed = false;
};

/// "CONTRACT.TABLE", or with "=KEY" as `status` shows keys.
result<row_key> row_named(const std::string& text, chain_view& chain) {
  const auto [table, key] = split_at_equals(text);
  TALLYMESH_TRY(const auto* declared, chain.table(table));
  if (declared == nullptr)
    return make_error(errc::not_found, "the chain has no table " + table);
  if (table == text) return row_key{table, ""};
  json::array parts;
  std::string_view rest = key;
  for (std::size_t i = 1; i <= declared->key.size(); ++i) { // the last value can have commas
    const auto part = i < declared->key.size() ? rest.substr(0, rest.find(',')) : rest;
    parts.emplace_back(json::string(part));
    rest.remove_prefix(std::min(part.size() + 1, rest.size()));
  }
  TALLYMESH_TRY(const auto values, typed_key(*declared, parts));
  return row_key_of(*declared, values);
}

result<selection> selection_of(const decision_options& options) {
  const int selectors = options.all + !options.numbers.empty() + !options.rows.empty();
  if (selectors > 1 || (selectors == 0 && !options.deletes))
    return make_error(
        errc::bad_config,
        "name entries, or use --row, --all or --deletes; `tally sync status` lists them");
  if (!options.rows.empty() && options.deletes)
    return make_error(errc::bad_config,
                      "--row also selects paused deletes; leave --deletes out");
  TALLYMESH_TRY(auto numbers, numbers_in(options.numbers));
  selection entries{.numbers = std::move(numbers),
                    .all = options.all,
                    .local_deletes = options.deletes,
                    .chain_deletes = options.deletes};
  if (options.side.empty()) return entries;
  if (!options.deletes)
    return make_error(errc::bad_config, "--from names the side of --deletes; use both");
  TALLYMESH_TRY(const auto source, choice_in<side>("--from", options.side));
  // `--from` keeps only the deletes of that side.
  (source == side::chain ? entries.local_deletes : entries.chain_deletes) = false;
  return entries;
}

/// R4.5: a person gives up what a target has kept of the blocks that a recovery has lost. For
/// mirrors, this only changes the state, and `run` loads them again.
outcome discard_lost(const settings& file, const decision_options& options,
                     const invocation& args) {
  if (options.all || options.deletes || !options.numbers.empty() || !options.rows.empty())
    return make_error(errc::bad_config, "use --lost by itself");
  if (file.files) return discard_lost_files(file, options.is_confirmed, args);
  if (file.writes_kafka()) return discard_lost_events(file, options.is_confirmed, args);
  TALLYMESH_TRY(auto local, local_database::open(file));
  TALLYMESH_TRY(const auto state, local.state());
  if (state.keeps_lost_rows) {
    TALLYMESH_CHECK(require_confirmation(
        "this replaces the rows of all mirrors, and their history, by those of the chain",
        options.is_confirmed, args));
    const auto give_up = [&]() -> result<void> {
      for (const auto& [name, table] : state.tables)
        if (table.role == table_role::mirror) {
          TALLYMESH_CHECK(local.change_table(name, table_events::invalidated{}));
        }
      return local.set_state({{state_key::keeps_lost_rows, ""},
                              {state_key::history_for, ""},
                              {state_key::loaded_for, ""}});
    };
    TALLYMESH_CHECK(local.transaction(give_up));
  }
  if (args.json())
    print_json(json::object{{"discarded", state.keeps_lost_rows}});
  else
    std::cout << (state.keeps_lost_rows ? "`tally sync run` will load the mirrors again\n"
                                        : "no rows of lost blocks are kept\n");
  return exit_code::ok;
}

/// R4.6: the values of the chain that `status` shows become the condition.
result<std::uint64_t> keep_local_values(local_database& local, const decision_options& options,
                                        const selection& entries) {
  if (options.overwrites || options.numbers.empty() || options.deletes)
    return make_error(errc::bad_config, "use --keep-local only with the numbers of entries");
  TALLYMESH_TRY(const auto now, read_status(local, nullptr, /*with_finished=*/false));
  std::vector<const status::stuck_entry*> conflicts;
  for (const auto number : entries.numbers) {
    const auto stuck = std::ranges::find(now.stuck, number, &status::stuck_entry::number);
    if (stuck == now.stuck.end() || stuck->state != entry_status::conflict
        || !stuck->on_chain.is_object())
      return make_error(errc::refused,
                        "`tally sync status` shows no values of the chain for entry "
                            + std::to_string(number) + "; --overwrite sends its whole row");
    conflicts.push_back(&*stuck);
  }
  std::uint64_t count = 0;
  for (const auto* stuck : conflicts) {
    TALLYMESH_TRY(const bool is_decided,
                  replace_version(local.ours(), stuck->number, stuck->version,
                                  json::serialize(stuck->on_chain)));
    count += is_decided ? 1 : 0;
  }
  return count;
}

/// Decides about the selected rows of tally_held, and takes their numbers out of `rows`. The
/// keys stay, because they can also name deletes that wait in the inbox (L9). Returns how many
/// rows it has decided.
result<std::uint64_t> decide_held_rows(local_database& ours, selection& rows,
                                       const decision_options& options, decision choice,
                                       const invocation& args) {
  TALLYMESH_TRY(const bool has_causes, has_held_causes(ours));
  if (!has_causes || options.keeps_local) return 0;
  std::optional<std::uint64_t> deletes;
  if (!options.is_confirmed) {
    TALLYMESH_TRY(deletes, held_deletes_sent_by(ours, rows, choice));
    TALLYMESH_TRY(const auto released, choice == decision::discard && rows.local_deletes
                                           ? ours.number("count_changes_with_paused_rows")
                                           : 0);
    TALLYMESH_CHECK(confirm_deletes({.on_chain = *deletes, .released = released}, 0,
                                    /*is_confirmed=*/false, args));
  }
  const auto count =
      decide_held(ours, rows, options.overwrites ? decision::overwrite : choice, deletes);
  rows.numbers.clear();
  return count;
}

outcome send_corrected(const settings& file, const decision_options& options,
                       const invocation& args) {
  if (options.overwrites || options.keeps_local || options.deletes
      || options.numbers.size() != 1)
    return make_error(errc::bad_config, "use --corrected only with the number of one entry");
  if (file.reads_log())
    return make_error(
        errc::bad_config,
        "--corrected is for triggers; from a log, a corrected row goes on by itself");
  TALLYMESH_TRY(const auto entries, selection_of(options));
  TALLYMESH_TRY(auto sides, both_sides::open(file));
  TALLYMESH_TRY(const auto done,
                retry_corrected(sides.local, {sides.planned, sides.chain}, entries));
  const auto later = done.removed.dependents;
  if (args.json())
    print_json(json::object{{"entries", done.changes}, {"dependents", later}});
  else
    std::cout << "`tally sync run` will retry " << counted(done.changes, "change", "changes")
              << (later > 0 ? ", together with " + dependents_text(later) : "") << '\n';
  return exit_code::ok;
}

/// `retry` and `discard`. They only change our own tables (tally_held, the outbox, the inbox or
/// the state), and `run` does the rest. Without --yes, the command first counts what would be
/// lost, and asks (R4.4). More can arrive while the question is open, so the confirmed numbers
/// are checked again when the rows are marked. Held rows are decided first, with a question of
/// their own.
outcome carry_out(const settings& file, const decision_options& options, decision choice,
                  const invocation& args) {
  if (options.lost) return discard_lost(file, options, args);
  if (options.is_corrected) return send_corrected(file, options, args);
  TALLYMESH_TRY(auto entries, selection_of(options));
  TALLYMESH_TRY(auto local, local_database::open(file));
  // Only a discard from the outbox and `--row` need the contracts. All other decisions also
  // work while the node cannot be reached.
  const bool needs_plan = choice == decision::discard && !file.reads_log();
  std::optional<both_sides> sides;
  if (needs_plan || !options.rows.empty()) {
    TALLYMESH_TRY(sides, both_sides::open(file));
  }
  for (const auto& text : options.rows) {
    TALLYMESH_TRY(entries.rows.emplace_back(), row_named(text, sides->chain));
  }
  TALLYMESH_TRY(const auto held,
                decide_held_rows(local.ours(), entries, options, choice, args));
  const auto outbox =
      needs_plan ? std::optional(entry_decoder{sides->planned, sides->chain}) : std::nullopt;
  const auto* decoder = outbox ? &*outbox : nullptr;
  std::optional<removals> confirmed;
  if (!options.is_confirmed) {
    TALLYMESH_TRY(confirmed, removals_by(local.ours(), decoder, entries, choice));
    std::uint64_t dependents = 0;
    if (confirmed->referenced > 0) {
      TALLYMESH_TRY(auto present, both_sides::open(file));
      TALLYMESH_TRY(dependents, count_dependents(present.local, present.planned));
    }
    TALLYMESH_CHECK(confirm_deletes(*confirmed, dependents, /*is_confirmed=*/false, args));
  }
  decided done;
  if (options.keeps_local) {
    TALLYMESH_TRY(done.changes, keep_local_values(local, options, entries));
  } else {
    TALLYMESH_TRY(done, decide(local.ours(), decoder, entries,
                               options.overwrites ? decision::overwrite : choice, confirmed));
  }
  const auto count = done.changes + held, later = done.removed.dependents;
  // A decision about the chain's deletes does not apply to every row that others refer to
  // (R2.5). If it has changed nothing, we say why such a row still waits.
  if (count == 0 && entries.chain_deletes && !entries.all) {
    TALLYMESH_TRY(const auto now, read_status(local, nullptr, /*with_finished=*/false));
    for (const auto& stuck : now.stuck_rows)
      if (stuck.state == inbox_status::referenced)
        return make_error(errc::refused, "this changes nothing for the deleted row of "
                                             + stuck.key.table + ": " + stuck.problem
                                             + "; see `tally sync status " + file.path + "`");
  }
  if (args.json())
    print_json(json::object{{"entries", count}, {"dependents", later}});
  else
    std::cout << "`tally sync run` will " << name_of(choice) << ' '
              << counted(count, "change", "changes")
              << (later > 0 ? ", including those of " + dependents_text(later) : "")
              << (done.removed.omitted > 0 ? ", and send the rest of the transaction, whose "
                                             "first parts cannot be taken back"
                                           : "")
              << '\n';
  return exit_code::ok;
}

void add_decision(command& parent, decision choice, std::string description,
                  std::vector<std::string> examples) {
  const auto options = std::make_shared<decision_options>();
  auto& added =
      add_with_file(parent, name_of(choice), std::move(description), std::move(examples),
                    [=](const settings& file, const invocation& args) {
                      return carry_out(file, *options, choice, args);
                    });
  added.optional_arguments("NUMBER", options->numbers,
                           "Entries of the outbox, each with the rest of its transaction");
  added.flag("--all", options->all, "All refused entries and conflicts");
  added.flag("--deletes", options->deletes, "The deletes that wait for a person");
  added.option("--from", options->side,
               "With --deletes: only those of one side, local or chain");
  added.option("--row", options->rows,
               "CONTRACT.TABLE[=KEY]: what has failed or is paused, and changes these rows");
  if (choice == decision::discard)
    added.flag(
        "--lost", options->lost,
        "What mirrors, files or topics have kept of the blocks that a recovery has lost");
  if (choice == decision::retry) {
    added.flag("--corrected", options->is_corrected,
               "The application has corrected the row: send its newest values, in one "
               "transaction with all that wait behind it");
    added.flag("--keep-local", options->keeps_local,
               "In a conflict, let the changed fields win; the chain keeps the other fields");
    added.flag("--overwrite", options->overwrites,
               "Send the whole rows, also over the partners' changes of other fields");
  }
  added.flag("--yes", options->is_confirmed,
             "Do not ask before rows or later changes are lost");
}

struct undo_options {
  std::vector<std::string> numbers;
  std::string table;
  std::uint64_t since = 0;
  bool all = false, is_confirmed = false;
};

/// The question before many copies are restored. It warns that they are not only those of a
/// mistake, but also of deletes and decisions that were intended. `copies`: the newest first.
std::string consequence_of_restoring(const std::vector<stored_copy>& copies) {
  const auto deletes =
      std::ranges::count(copies, undo_copy::kind::remove,
                         [](const stored_copy& stored) { return stored.copy.action; });
  return "this takes back " + counted(deletes, "delete", "deletes") + " and "
         + counted(copies.size() - deletes, "update", "updates") + " since "
         + time_text(static_cast<std::int64_t>(copies.back().created_ms))
         + ", also intended ones (--since selects fewer)";
}

outcome undo(const settings& file, const undo_options& options, const invocation& args) {
  constexpr std::size_t max_listed = 30;
  TALLYMESH_TRY(const auto numbers, numbers_in(options.numbers));
  const bool has_numbers = !numbers.empty() || options.since > 0;
  if (!has_numbers && options.table.empty() && !options.all) {
    TALLYMESH_TRY(auto local, local_database::open(file));
    TALLYMESH_TRY(const auto now, read_status(local, nullptr, /*with_finished=*/true));
    TALLYMESH_TRY(
        const auto copies,
        now.copies == 0
            ? std::vector<stored_copy>()
            : read_copies(local, {.max_copies = args.json() ? SIZE_MAX : max_listed}));
    print_copies(file, copies, now.copies, args);
    return exit_code::ok;
  }
  TALLYMESH_TRY(auto sides, both_sides::open(file));
  // Restoring writes to the tables, so it could fire a trigger that has no consent. That would
  // be among the problems of the plan.
  if (const auto problem = sides.planned.why_incomplete(file.path); !problem.empty())
    return make_error(errc::bad_config, problem);
  TALLYMESH_TRY(auto copies, read_copies(sides.local, {.numbers = numbers,
                                                       .table = options.table,
                                                       .with_undone = !numbers.empty()}));
  std::erase_if(copies,
                [&](const stored_copy& stored) { return stored.number < options.since; });
  if (!has_numbers && copies.size() > 1)
    TALLYMESH_CHECK(
        require_confirmation(consequence_of_restoring(copies), options.is_confirmed, args));
  TALLYMESH_TRY(const auto restored, restore(sides.local, sides.planned, copies));
  print_restored(file, restored, args);
  return restored.skipped.empty() ? exit_code::ok : exit_code::differs;
}

void add_undo(command& parent) {
  const auto options = std::make_shared<undo_options>();
  auto& added =
      add_with_file(parent, "undo",
                    "List and restore local rows that were deleted or overwritten.\nWithout a "
                    "selection it only lists them. Restored rows are not sent.",
                    {"tally sync undo sync.toml", "tally sync undo sync.toml 17 18",
                     "tally sync undo sync.toml --since 17 --table orders"},
                    [options](const settings& file, const invocation& args) {
                      return undo(file, *options, args);
                    });
  added.optional_arguments("COPY", options->numbers, "Restore these copies");
  added.option("--since", options->since,
               "Restore the copy with this number, and all newer ones", 1, INT64_MAX);
  added.option("--table", options->table, "Restore the copies of this local table");
  added.flag("--all", options->all, "Restore all copies");
  added.flag("--yes", options->is_confirmed,
             "Do not ask before copies of any age are restored");
}

struct verify_options {
  std::string source;
  std::vector<std::string> rows;
  bool accepts = false, is_confirmed = false;
};

/// Records a comparison that has found nothing, for a table that cannot be compared. Its open
/// erasures can no longer be proven either, and so count as kept (R4.9), unless the row is
/// known to be deleted or replaced.
result<void> end_suspicion(local_database& local, const std::string& table) {
  TALLYMESH_CHECK(give_up_erasures(local, table, erasure_stage::present));
  TALLYMESH_CHECK(local.change_table(table, table_events::comparison_began{}));
  return local.change_table(table, table_events::comparison_ended{});
}

/// For a table that cannot be compared. Returns whether `status` still reports it.
result<bool> skip_comparison(const settings& file, local_database& local,
                             const table_binding& binding, bool accepts) {
  const auto& table = binding.settings.local;
  if (accepts) TALLYMESH_CHECK(end_suspicion(local, table));
  TALLYMESH_TRY(const auto state, local.state());
  const auto& verified = state.table(table).verified;
  const bool is_suspected = !verified.suspicion.empty() || !verified.comparing.empty();
  std::cerr << printable(table) << " is not compared, because " << why_incomparable(binding)
            << (is_suspected
                    ? "; `tally sync verify " + file.path + " --accept` stops its report"
                    : "")
            << '\n';
  return is_suspected;
}

/// `verify --accept` for Kafka without a connection to the database, so nothing is compared.
outcome accept_unverified(const settings& file, const invocation& args) {
  TALLYMESH_TRY(auto local, local_database::open(file));
  TALLYMESH_TRY(const auto state, local.state());
  for (const auto& table : state.tables_with(table_role::application)) {
    TALLYMESH_CHECK(end_suspicion(local, table));
  }
  if (args.json())
    print_json(json::array());
  else
    std::cout
        << "nothing was compared; `tally sync status` no longer reports the present doubts\n";
  return exit_code::ok;
}

/// First compares all tables, and plans their repairs. So a person is asked once, about all
/// deletes, and no repair has begun if the answer is no.
outcome verify(const settings& file, const verify_options& options, const invocation& args) {
  auto mode = verify_mode::compare;
  if (options.accepts)
    mode = verify_mode::accept;
  else if (!options.source.empty())
    mode = verify_mode::repair;
  if (options.accepts && !options.source.empty())
    return make_error(errc::bad_config, "use either --accept or --repair-from");
  if (!options.rows.empty() && mode != verify_mode::repair)
    return make_error(errc::bad_config, "--row selects what --repair-from repairs");
  TALLYMESH_TRY(const auto source, mode == verify_mode::repair
                                       ? choice_in<side>("--repair-from", options.source)
                                       : side::chain);
  if (file.reads_kafka() && file.connection.empty() && options.accepts)
    return accept_unverified(file, args);
  if (file.reads_kafka() && mode == verify_mode::repair && source == side::chain)
    return make_error(errc::bad_config,
                      "the database behind Kafka is only read; use --repair-from local");
  TALLYMESH_TRY(auto sides, both_sides::open_ready(file));
  auto& [local, chain, planned, assumed] = sides;
  TALLYMESH_CHECK(note_fingerprints(local, planned));
  std::set<row_key> selected;
  for (const auto& text : options.rows) {
    TALLYMESH_TRY(auto row, row_named(text, chain));
    selected.insert(std::move(row));
  }
  std::vector<verified_table> tables;
  removals removed;
  bool has_doubts = !planned.problems.empty();
  for (const auto& found : planned.problems)
    std::cerr << "not compared: " << printable(found.text()) << '\n';
  for (const auto& binding : planned.tables) {
    if (!why_incomparable(binding).empty()) {
      TALLYMESH_TRY(const bool is_suspected,
                    skip_comparison(file, local, binding, options.accepts));
      has_doubts |= is_suspected;
      continue;
    }
    progress bar("comparing " + binding.settings.local, 0);
    const auto report = [&](std::uint64_t rows) {
      bar.update(rows);
      return true;
    };
    auto compared =
        compare_and_record(binding, planned, local, chain,
                           {.with_held = true, .accepts = options.accepts, .report = report});
    if (!compared && compared.error().code == errc::conflict && !options.accepts) { // R2.9
      std::cerr << "not compared: " << printable(compared.error().context) << '\n';
      has_doubts = true;
      continue;
    }
    auto& table = tables.emplace_back();
    TALLYMESH_TRY(table.compared, std::move(compared));
    if (const auto rows = table.compared.to_erase; rows > 0) {
      std::cerr << printable(binding.settings.local) << " still has "
                << counted(rows, "row that is", "rows that are")
                << " erased on the chain; see `tally sync status`\n";
      has_doubts = true;
    }
    if (mode != verify_mode::repair) continue;
    TALLYMESH_TRY(table.repaired,
                  plan_repair(table.compared, source, selected, planned, local, chain));
    (source == side::chain ? removed.local : removed.on_chain) += table.repaired.deletes;
  }
  TALLYMESH_CHECK(confirm_deletes(removed, 0, options.is_confirmed, args));
  for (auto& [compared, repaired] : tables) {
    const auto confirmed_deletes = repaired.deletes;
    if (confirmed_deletes == 0 || options.is_confirmed) continue;
    // The application went on while the question was open.
    TALLYMESH_TRY(repaired, plan_repair(compared, source, selected, planned, local, chain));
    if (repaired.deletes > confirmed_deletes)
      return make_error(errc::conflict, "more rows of " + compared.binding->settings.local
                                            + " would be deleted now; nothing was changed. "
                                              "Run the command again");
  }
  std::map<const table_binding*, repair> repairs;
  for (const auto& [compared, repaired] : tables)
    if (repaired.rows() > 0) repairs[compared.binding] = repaired;
  if (source == side::local && !repairs.empty()) { // R3.1: `run` may not have seen a migration
    TALLYMESH_CHECK(check_shapes(planned, local));
    TALLYMESH_CHECK(
        confirm_definitions(planned, local, chain, [](std::uint64_t) { return true; }));
  }
  TALLYMESH_CHECK(start_repairs(std::move(repairs), planned, local));
  print_comparisons(file, tables, mode, args);
  const auto differs = [](const verified_table& table) {
    return !table.compared.differences.empty();
  };
  const bool may_differ = has_doubts || std::ranges::any_of(tables, differs);
  return may_differ && !options.accepts ? exit_code::differs : exit_code::ok;
}

void add_verify(command& parent) {
  const auto options = std::make_shared<verify_options>();
  auto& added = add_with_file(
      parent, "verify",
      "Compare the tables of the database with the chain.\nExit code 1 if rows differ. Both "
      "sides can be in use.",
      {"tally sync verify sync.toml", "tally sync verify sync.toml --repair-from chain"},
      [options](const settings& file, const invocation& args) {
        return verify(file, *options, args);
      });
  added.option("--repair-from", options->source, "The side that is right: chain or local");
  added.option("--row", options->rows,
               "Repair only this row, or this table: CONTRACT.TABLE[=KEY]");
  added.flag("--accept", options->accepts, "Stop reporting the present differences");
  added.flag("--yes", options->is_confirmed, "Do not ask before rows are deleted");
}

/// The file of the state is not part of the database, so a copy that is promoted may lack it.
result<void> create_state_file(const settings& file, both_sides& sides) {
  TALLYMESH_CHECK(sides.local.keep_state_apart(file, /*creates=*/true));
  TALLYMESH_TRY(const auto planned, survey_and_plan(file, sides.local, sides.chain));
  for (const auto& step : planned.set_up)
    if (step.action == set_up_step::kind::our_tables) {
      TALLYMESH_CHECK(sides.local.carry_out(step));
    }
  return {};
}

outcome promote(const settings& file, bool is_confirmed, const invocation& args) {
  TALLYMESH_TRY(auto sides, both_sides::connect(file));
  if (file.has_state_file()) TALLYMESH_CHECK(create_state_file(file, sides));
  TALLYMESH_TRY(auto check, origin_check::open(file, sides.local, sides.chain.node));
  TALLYMESH_TRY(const auto now, read_status(sides.local, nullptr, /*with_finished=*/false));
  TALLYMESH_CHECK(require_confirmation(
      file.reads_log()
          ? "the rows of this database will replace those of the chain, and of all partners"
          : "this database will send "
                + counted(now.pending(), "pending change", "pending changes")
                + " and all later ones to the chain, in place of the original",
      is_confirmed, args));
  TALLYMESH_CHECK(check.check_promotion());
  TALLYMESH_TRY(const auto state, sides.local.state());
  for (const auto& table : state.tables_with(table_role::application)) {
    TALLYMESH_CHECK(sides.local.suspect(table, "the database was promoted"));
  }
  if (file.reads_log()) {
    // R4.9: the copy can be older than erasures that its original has confirmed, so it carries
    // out all orders again.
    TALLYMESH_CHECK(sides.local.set_state({{state_key::erased_through, "0"}}));
    // The position on the chain still names the original, so `run` would refuse this database
    // (L3). It skips that check while the position is the one that we store here.
    TALLYMESH_TRY(const auto position,
                  position_on_chain(sides.chain, slot_name(state.instance)));
    TALLYMESH_CHECK(
        sides.local.set_state({{state_key::promoted_at, position ? position->of_source : ""}}));
  }
  // This is last, so that an interrupted command leaves a copy, and not an original whose
  // tables count as verified.
  TALLYMESH_CHECK(check.promote());
  if (args.json())
    print_json(json::object{{"pending", now.pending()}});
  else
    std::cout << "this database is the original now\nnext: tally sync run "
              << printable(file.path) << '\n';
  return exit_code::ok;
}

void add_promote(command& parent) {
  const auto is_confirmed = std::make_shared<bool>();
  add_with_file(parent, "promote",
                "Let a copy of the database send, in place of the original.\nFor a database "
                "that has moved to another name or server. Never use it on a test system.",
                {"tally sync promote sync.toml"},
                [is_confirmed](const settings& file, const invocation& args) {
                  return promote(file, *is_confirmed, args);
                })
      .flag("--yes", *is_confirmed, "Do not ask");
}

struct remove_options {
  bool with_mirrors = false, is_forced = false, is_confirmed = false;
};

result<void> confirm_removal(const settings& file, local_database& local,
                             const remove_options& options, const invocation& args) {
  TALLYMESH_TRY(const auto state, local.state());
  if (options.is_forced || !state.is_set_up()) return {};
  TALLYMESH_TRY(const bool has_changes, local.exists("has_unfinished_entries"));
  TALLYMESH_TRY(const bool has_held_rows, local.exists("has_unsent_held_rows"));
  TALLYMESH_TRY(const auto copy_count, local.number("count_copies"));
  if (has_changes || has_held_rows)
    return make_error(
        errc::refused,
        "the outbox has changes that are not on the chain; see `tally sync status " + file.path
            + "`, or use --force");
  std::uint64_t mirrored = 0;
  for (const auto& name : state.tables_with(table_role::mirror))
    if (const auto count = local.number("count_rows", {{"table", local.sql().table(name)}});
        count && options.with_mirrors)
      mirrored += *count;
  if (mirrored + copy_count == 0) return {};
  return require_confirmation("this drops " + counted(mirrored, "row", "rows")
                                  + " of mirrors, and " + counted(copy_count, "copy", "copies")
                                  + " for undo",
                              options.is_confirmed, args);
}

result<void> check_log_is_sent(const settings& file) {
  TALLYMESH_TRY(auto sides, both_sides::open(file));
  TALLYMESH_TRY(const auto state, sides.local.state());
  if (!state.is_set_up() || !sides.planned.reads_log()) return {};
  const auto unsent = read_log_backlog(sides.planned, sides.local, sides.chain);
  if (unsent && unsent->changes == 0) return {};
  return make_error(
      errc::refused,
      (unsent ? "the log has changes that are not on the chain" : unsent.error().context)
          + "; see `tally sync status " + file.path + "`, or use --force");
}

/// The instance of a log follows from the settings. So without the file of the state, a clone
/// or a standby cannot be told from the original that has lost this file, and we must not end a
/// copy that has run. Returns a note if the register can have one, and otherwise an empty text.
std::string note_on_unproven_copy(client::connection& node, const std::string& instance) {
  std::string name;
  const auto listed = node.each_row("erasure.copies", {}, [&](const client::row& copy) {
    if (text_at(copy.fields, "instance") == instance
        && text_at(copy.fields, "state") == "active")
      name = text_at(copy.fields, "party") + "/" + text_at(copy.fields, "name");
    return name.empty();
  });
  if (listed && name.empty()) return {};
  return "without the file of the state, this can be a clone or a standby, so the chain was "
         "not told. If the original is gone, erasures wait for it until an administrator runs: "
         "tally copy end "
         + (name.empty() ? "NAME" : name);
}

/// Whether this copy still has rows of the chain after its mirrors are dropped. If it has none,
/// certificates of erasures no longer name it. The file alone does not show what remains:
/// tables that it had earlier keep their rows, and a mirror without our mark is not dropped.
result<remains> remains_without_mirrors(const settings& file, local_database& local,
                                        const sync_state& state,
                                        const catalog_snapshot& catalog) {
  if (!std::ranges::all_of(file.tables, &table_settings::is_mirror)
      || !state.tables_with(table_role::application).empty())
    return remains::rows;
  for (const auto& name : state.tables_with(table_role::mirror))
    if (const auto& table = catalog.own_tables.at(name);
        !table.columns.empty() && !table.has_mark)
      return remains::rows;
  TALLYMESH_TRY(const auto left_behind, tables_left_behind(local, state));
  return left_behind.empty() ? remains::nothing : remains::rows;
}

outcome remove(const settings& file, const remove_options& options, const invocation& args) {
  if (file.files) return remove_files(file, options.is_confirmed || options.is_forced, args);
  if (file.writes_kafka()) return remove_topics(file, args);
  TALLYMESH_TRY(auto local, local_database::open(file));
  TALLYMESH_TRY(const auto lock, process_lock::take(file, local));
  TALLYMESH_CHECK(confirm_removal(file, local.ours(), options, args));
  if (file.reads_log() && !options.is_forced) TALLYMESH_CHECK(check_log_is_sent(file));
  // A copy of a database has the instance of its original. Removing the set-up from the copy
  // must not tell the mesh that the original has gone.
  auto node = connect_gateway(file);
  const auto check = node ? origin_check::open(file, local, *node) : node.error();
  const auto is_original = check ? check->verify_origin() : check.error();
  TALLYMESH_TRY(auto state, local.state());
  // The slot can have outlived the file of the state. Its name follows from the instance, which
  // can be derived again for a log.
  std::string note;
  if (file.reads_log() && !state.is_set_up()) {
    TALLYMESH_TRY(const auto self, node ? node->whoami() : node.error());
    state.instance = new_instance(file, self);
    note = note_on_unproven_copy(*node, state.instance);
  }
  TALLYMESH_TRY(const auto catalog,
                file.kafka ? catalog_snapshot() : survey_catalog(file, local, state));
  TALLYMESH_TRY(const auto left, options.with_mirrors
                                     ? remains_without_mirrors(file, local, state, catalog)
                                     : remains::rows);
  std::vector<set_up_step> steps;
  if (file.kafka)
    steps.push_back({.description = "remove " + file.state_path().string()
                                    + "; the offsets stay on the chain"});
  else if (file.reads_log())
    steps = plan_log_removal(local.sql(), state, catalog.log);
  // Without tables, this plans to remove all triggers that make tables read-only.
  append(steps, plan_write_guards(local.sql(), catalog, {}));
  if (!file.has_state_file())
    append(steps, plan_removal(file, local.sql(), state, catalog, options.with_mirrors));
  if (steps.empty() && !args.json())
    std::cout << "this database is not set up, so nothing was removed\n";
  json::array done;
  for (const auto& step : steps) {
    TALLYMESH_CHECK(local.run_all(step.sql));
    if (step.description.empty()) continue;
    done.emplace_back(step.description);
    if (!args.json()) std::cout << printable(step.description) << '\n';
  }
  std::error_code absent;
  // "-wal" and "-shm" are files of SQLite, and "-tally" is the file of the process lock.
  for (const auto* suffix : {"", "-wal", "-shm", "-tally"})
    if (file.has_state_file()) std::filesystem::remove(file.state_path() += suffix, absent);
  if (is_original && note.empty())
    note = report_removal(file, std::move(*node), state.instance, left);
  else if (!is_original && state.is_set_up() && !state.is_copy
           && advice_of(is_original.error()) != advice::database_is_copy)
    note = "unless this database is a clone of another one, erasures wait for it until an "
           "administrator runs `tally copy end`, because the chain was not told: "
           + is_original.error().context;
  if (!args.json() && !note.empty()) std::cout << printable(note) << '\n';
  if (args.json())
    print_json(json::object{
        {"steps", done},
        {"notes", note.empty() ? json::array() : json::array(1, json::value(note))}});
  return exit_code::ok;
}

void add_remove(command& parent) {
  const auto options = std::make_shared<remove_options>();
  auto& added = add_with_file(
      parent, "remove",
      "Remove the triggers and the tables tally_* from the database, or the slot and the "
      "publications.\nYour own tables and the chain stay as they are. With "
      "a target of files, it deletes those.",
      {"tally sync remove sync.toml --mirrors"},
      [options](const settings& file, const invocation& args) {
        return remove(file, *options, args);
      });
  added.flag("--mirrors", options->with_mirrors, "Also drop the mirror tables");
  added.flag("--yes", options->is_confirmed, "Do not ask before rows are dropped");
  added.flag("--force", options->is_forced,
             "The same, even if the outbox has changes that are not on the chain");
}

} // namespace

} // namespace tallymesh::tally::sync

void tallymesh::tally::add_sync(command& program) {
  auto& parent = program.add(
      "sync",
      "Keep a database of your own in sync with the chain.\nFor PostgreSQL, "
      "MariaDB, MySQL and SQLite, and for others through Kafka and Debezium. "
      "Applications need only SQL. It also writes files for Spark, Trino and DuckDB.",
      {"tally sync adopt --db postgresql://tally@db/shop",
       "tally sync join shop --db mysql://tally@db/shop", "tally sync run sync.toml"});
  sync::add_adoption(parent);
  sync::add_init(parent);
  sync::add_files(parent);
  sync::add_check(parent);
  sync::add_run(parent);
  sync::add_status(parent);
  sync::add_decision(parent, sync::decision::retry,
                     "Send refused changes or conflicts again, or confirm deletes that wait.",
                     {"tally sync retry sync.toml --all",
                      "tally sync retry sync.toml 17 --keep-local",
                      "tally sync retry sync.toml --deletes"});
  sync::add_decision(
      parent, sync::decision::discard,
      "Give up transactions and those that build on them, or deletes that wait.\nA table that "
      "goes both ways gets the values of the chain back, and loses the rows that they have "
      "added.",
      {"tally sync discard sync.toml 17", "tally sync discard sync.toml --deletes"});
  sync::add_schema_changes(parent);
  sync::add_undo(parent);
  sync::add_verify(parent);
  sync::add_switch_over(parent);
  sync::add_promote(parent);
  sync::add_remove(parent);
}
