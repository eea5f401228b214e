// A switch-over (section 9 of RULES.md). Two databases must never both take writes, and the new
// writer must have all that the former one has committed. The vote gives the order: `hand-over`
// writes the contract to vote on only when its database refuses writes and equals the chain,
// and `take-over` does nothing before that contract is in force.
//
// Neither command keeps a state. Each step rewrites the file, and then waits until `run` has
// followed it, so a command can be repeated after a crash at any point.
#include "tools/sync/commands/switch_over.hpp"

#include "tools/client/declaration.hpp"
#include "tools/common/contract/contract_files.hpp"
#include "tools/sync/adoption/contract_text.hpp"
#include "tools/sync/adoption/generators.hpp"
#include "tools/sync/commands/adoption.hpp"
#include "tools/sync/commands/process/process.hpp"
#include "tools/sync/commands/process/process_lock.hpp"
#include "tools/sync/commands/status/screens.hpp"
#include "tools/sync/planning/created_tables.hpp"
#include "tools/sync/sources/sources.hpp"
#include "tools/sync/verification/verification.hpp"

#include <iostream>
#include <thread>

namespace tallymesh::tally::sync {

namespace {

using namespace std::chrono_literals;
using steady = std::chrono::steady_clock;

/// Another process does the work, and only the database shows how far it is.
constexpr auto poll_interval = 200ms;

struct switch_options {
  gateway_options administrator;
  std::string successor, capture;
  bool allows_triggers = false, is_confirmed = false;
};

/// The contracts that a switch-over concerns, by name.
using contract_set = std::map<std::string, contract_ptr>;

bool concerns(const contract_set& contracts, const table_settings& table) {
  return !table.is_mirror() && contracts.contains(table.chain.substr(0, table.chain.find('.')));
}

/// The contracts of the file in which only this organisation writes.
result<contract_set> written_alone(const settings& file, chain_view& chain) {
  if (file.kafka)
    return make_error(errc::bad_config, "a database behind Kafka is only read, so it cannot "
                                        "take part in a switch-over");
  TALLYMESH_CHECK(head_height(chain.node, /*is_latest=*/true));
  TALLYMESH_CHECK(chain.refresh());
  const auto account = client::principal_of(chain.self);
  // A dropped table has no writers at all.
  const auto is_ours = [&](const contracts::table& declared) {
    return declared.is_dropped
           || (covered_in_part(declared.storers, account.actor())
               && !has_other_writers(declared, account.party));
  };
  contract_set found;
  for (const auto* names : {&file.adopted, &file.joined})
    for (const auto& name : *names) {
      TALLYMESH_TRY(const auto contract, chain.contract_of(name));
      if (contract && std::ranges::all_of(contract->tables, is_ours)) found[name] = contract;
    }
  return found;
}

/// Only the writer drafts new versions, so it counts as the adopter.
void move_contracts(const contract_set& contracts, name_list& from, name_list& to) {
  for (const auto& [name, contract] : contracts)
    if (std::erase(from, name) > 0) to.push_back(name);
}

result<settings> rewrite(const settings& present, const settings& next) {
  if (to_toml(next) == to_toml(present)) return present;
  if (present.text != to_toml(present)) // it has comments of a person
    TALLYMESH_CHECK(configs::replace_file(present.path + ".old", present.text));
  return write_file(next);
}

/// Plans for a file that is not written yet, with the scopes that its account can be granted.
struct rehearsal {
  both_sides sides;
  own_account account{};
  name_list obstacles{};

  static result<rehearsal> of(settings& file, const switch_options& options) {
    TALLYMESH_TRY(auto connected, both_sides::connect(file));
    rehearsal rehearsed{std::move(connected)};
    TALLYMESH_CHECK(rehearsed.sides.chain.refresh());
    // Where the options of the command name no node or mesh, those of the file apply.
    auto administrator = options.administrator;
    if (administrator.node.empty()) administrator.node = file.mesh.node;
    if (administrator.mesh == gateway_options().mesh) administrator.mesh = file.mesh.mesh;
    TALLYMESH_CHECK(rehearsed.account.prepare(administrator, {}, rehearsed.sides.chain));
    TALLYMESH_TRY(rehearsed.obstacles,
                  plan_with_triggers(file, rehearsed.sides, options.allows_triggers));
    for (const auto& grant : rehearsed.sides.planned.grants)
      rehearsed.obstacles.push_back("an administrator of the database must run: "
                                    + grant.text());
    return rehearsed;
  }

  result<void> check() const {
    if (obstacles.empty()) return {};
    return make_error(errc::bad_config, join(obstacles, std::identity(), "; "));
  }

  result<void> grant_scopes(settings& file, name_list& notes) {
    TALLYMESH_TRY(const auto state, sides.local.state());
    TALLYMESH_TRY(const auto added,
                  account.establish(file, sides.chain, state.instance, sides.planned.tables));
    append(notes, added);
    return {};
  }
};

// --- Waiting for `run`

enum class milestone {
  set_up,  ///< the database is as the file describes it
  in_sync, ///< and no change is on its way, in either direction
};

std::string see_status(const settings& file) {
  return "; see `tally sync status " + file.path + "`";
}

result<void> check_nothing_is_stuck(const settings& file, local_database& local) {
  TALLYMESH_TRY(const auto now, read_status(local, nullptr, /*with_finished=*/false));
  if (!now.is_stuck()) return {};
  return make_error(errc::conflict, "changes wait for a person" + see_status(file));
}

/// Empty if the milestone is reached.
result<std::string> what_is_missing(const settings& file, both_sides& sides, milestone goal,
                                    const process_view& process) {
  TALLYMESH_CHECK(sides.make_plan(file));
  auto& [local, chain, planned, assumed] = sides;
  if (const auto problem = planned.why_incomplete(file.path); !problem.empty())
    return make_error(errc::bad_config, problem);
  TALLYMESH_TRY(const auto state, local.state());
  if (!planned.is_loaded(state)) return std::string("the tables are not set up and loaded");
  if (goal == milestone::set_up) return std::string();
  TALLYMESH_CHECK(check_nothing_is_stuck(file, local));
  TALLYMESH_TRY(auto now, read_status(local, nullptr, /*with_finished=*/false));
  if (planned.reads_log()) {
    const auto unsent = read_log_backlog(planned, local, chain);
    if (!unsent) return unsent.error().context;
    now.add(*unsent);
  }
  if (const auto unsent = now.pending() + now.count(entry_status::waiting); unsent > 0)
    return "the chain lacks " + counted(unsent, "change", "changes");
  const auto height = now.height.value_or(0);
  if (!now.inbox.empty() || receiving_lag_ms(chain, process, planned.receivers, height) != 0)
    return "changes after the height " + std::to_string(height) + " have not been applied";
  return std::string();
}

/// Waits until the milestone is reached. If no process runs, it does that work itself. It gives
/// up after max_lag_seconds without progress.
result<both_sides> reach(const settings& file, milestone goal) {
  // The process changes the catalog while we read it, so one error proves nothing.
  constexpr int max_failures = 3;
  int failures = 0;
  std::string missing;
  for (auto last_progress = steady::now();; std::this_thread::sleep_for(poll_interval)) {
    TALLYMESH_TRY(auto sides, both_sides::connect(file));
    const auto process = observe_process(file, sides.chain.node).process;
    const auto now = what_is_missing(file, sides, goal, process);
    failures = now ? 0 : failures + 1;
    if (failures == max_failures) return now.error();
    if (!now) continue;
    if (now->empty()) return sides;
    // Progress is any change of what is missing. A load can take long without such a change, so
    // a process that is loading counts as progress too.
    if (*now != missing || process.state == process_state::loading)
      last_progress = steady::now();
    missing = *now;
    if (steady::now() - last_progress > std::chrono::seconds(file.max_lag_seconds) + 10s)
      return make_error(errc::unavailable, missing + see_status(file));
    TALLYMESH_TRY(const bool has_process, process_lock::is_taken(file, sides.local));
    const auto done = has_process ? result<status>(status()) : run_once(file);
    // A process gives up its lock for a moment when it makes a new plan.
    if (!done && done.error().code != errc::conflict) return done.error();
  }
}

/// An empty queue does not prove that the tables equal the chain. Changes can have bypassed the
/// capture, and a table that only receives has none. So they are compared.
result<void> check_equal(const settings& file, both_sides& sides,
                         const contract_set& contracts) {
  auto& [local, chain, planned, assumed] = sides;
  name_list differing;
  for (const auto& binding : planned.tables) {
    if (!concerns(contracts, binding.settings)) continue;
    progress bar("comparing " + binding.settings.local, 0);
    const auto report = [&](std::uint64_t rows) {
      bar.update(rows);
      return true;
    };
    TALLYMESH_TRY(const auto compared,
                  compare_and_record(binding, planned, local, chain,
                                     {.with_held = true, .report = report}));
    if (!compared.differences.empty()) differing.push_back(binding.settings.local);
  }
  if (differing.empty()) return {};
  return make_error(errc::conflict, "these tables differ from the chain: " + joined(differing)
                                        + "; `tally sync verify " + file.path
                                        + "` lists the rows, and how to repair them");
}

void print_outcome(const std::string& summary, const name_list& notes, const name_list& written,
                   const name_list& next, const invocation& args) {
  if (args.json())
    return print_json(
        json::object{{"notes", json_list(notes)}, {"written", json_list(written)}});
  std::cout << printable(summary) << '\n';
  if (!written.empty()) std::cout << "wrote " << printable(joined(written)) << '\n';
  print_lines("notes:", notes);
  print_lines("next:", next);
}

// --- hand-over

bool receives_all_tables(const api::copy_status& copy, const contract_set& contracts) {
  std::set<std::string> received;
  for (const auto& contract : copy.contracts)
    for (const auto& table : contract.tables)
      if (table.receives) received.insert(table.table);
  return std::ranges::all_of(contracts, [&](const auto& named) {
    return std::ranges::all_of(named.second->tables, [&](const auto& declared) {
      return declared.is_dropped || received.contains(declared.full_name);
    });
  });
}

/// The account of the partner's synchronisation. `name`: that account, or its node.
result<std::string> find_successor(const std::string& name, const contract_set& contracts,
                                   chain_view& chain) {
  // A node reports on a synchronisation some seconds after that has started.
  constexpr auto max_report_delay = 10s;
  std::set<std::string> accounts;
  result<api::copy_list> all;
  poll_until(max_report_delay, poll_interval, [&] {
    all = chain.node.copies();
    if (!all) return true;
    for (const auto& copy : all->copies)
      if ((copy.account == name || copy.party == name) && copy.account != chain.self.account
          && copy.kind == "database" && receives_all_tables(copy, contracts))
        accounts.insert(copy.account);
    return !accounts.empty();
  });
  if (!all) return all.error();
  if (accounts.size() == 1) return *accounts.begin();
  return make_error(
      errc::not_found,
      accounts.empty()
          ? "no synchronisation of " + name
                + " receives all tables; it must join, accept the new ones, and run"
          : "several synchronisations of " + name
                + " receive the tables; give --to one of these accounts: "
                + join(accounts, std::identity()));
}

/// By path, the next version of each contract.
result<std::map<std::string, std::string>> next_versions(const settings& file,
                                                         both_sides& sides,
                                                         const contract_set& contracts,
                                                         const std::string& successor) {
  std::map<std::string, std::string> sources;
  for (const auto& [name, contract] : contracts) {
    TALLYMESH_TRY(const auto generators, generators_of(sides.local, sides.planned, name));
    std::map<std::string, std::int64_t> last_keys;
    for (const auto& source : generators) {
      TALLYMESH_TRY(last_keys[source.name], last_key_of(sides.local, source));
    }
    TALLYMESH_TRY(const auto present, sides.chain.node.contract(name));
    const auto path = path_of_next_version(file, *contract);
    auto& source = sources[path];
    TALLYMESH_TRY(source, handed_over_text(present.source, *contract, successor, last_keys));
    TALLYMESH_TRY(const auto next, check_contract(source, path));
    for (const auto& declared : next.tables) {
      if (declared.is_dropped) continue;
      if (declared.storers.size() != 1
          || declared.storers.front().type != contracts::grantee::kind::account
          || declared.storers.front().name != successor)
        return make_error(errc::bad_config,
                          declared.full_name
                              + " has rights of its own; propose a version in "
                                "which it has `store = writers` again");
    }
    // An earlier hand-over to the same successor can have written this file, and we replace
    // that. Any other file may be the work of a person.
    const auto earlier = read_contract_file(path);
    if (earlier && !has_last_keys_for(*earlier, successor))
      return make_error(errc::conflict, path + " exists; remove it first");
  }
  return sources;
}

/// The file after the hand-over. If no table sends any more, it stops reading the log, which
/// the server would otherwise keep for the slot.
result<settings> as_receiver(settings file, const contract_set& contracts) {
  for (auto& table : file.tables)
    if (concerns(contracts, table)) {
      table.way = direction::receive;
      table.is_read_only = true;
    }
  move_contracts(contracts, file.adopted, file.joined);
  if (std::ranges::none_of(file.tables, &table_settings::sends)) {
    // `triggers` is the default, and creates none for tables that only receive.
    file.capture = capture_method::triggers;
    file.has_state_in_database = false;
  }
  // If other tables still send by the log, the state can be in a file beside the database. Such
  // settings only send, so we refuse to add tables that receive.
  if (!file.has_state_file()) return file;
  return make_error(errc::conflict, file.path
                                        + " only sends, and has tables of other "
                                          "contracts; move those to a file of their own");
}

/// Whether a table still has a column that was shared, and that the file no longer lists.
bool has_former_columns(const settings& file, const sync_state& state) {
  for (const auto& table : file.tables)
    for (const auto& [name, column] : state.table(table.local).columns)
      // The place of a shared column is 0 once it has been dropped.
      if (!column.field.empty() && column.recorded.place > 0
          && std::ranges::count(table.columns, name) == 0)
        return true;
  return false;
}

/// Removes what is left of the time when `file` read the log: the slot, the publications and
/// the file of the state. That file goes last, because it has the name of the slot.
result<void> remove_log(settings file) {
  std::error_code absent;
  // The file no longer says that it has read the log, so we restore these settings in our copy.
  // If there is a file of the state, the log had its state there.
  file.capture = capture_method::log;
  file.has_state_in_database = !std::filesystem::exists(file.state_path(), absent);
  TALLYMESH_TRY(auto sides, both_sides::connect(file));
  if (sides.local.session().kind() != database::product::postgresql) return {};
  TALLYMESH_TRY(const auto state, sides.local.state());
  const auto remove = [&]() -> result<void> {
    // A process can still work by the former file, and use the slot.
    TALLYMESH_TRY(const auto lock, file.has_state_file() ? process_lock::take(file, sides.local)
                                                         : process_lock());
    TALLYMESH_TRY(const auto catalog, survey_catalog(file, sides.local, state));
    for (const auto& step : plan_log_removal(sides.local.sql(), state, catalog.log)) {
      TALLYMESH_CHECK(sides.local.run_all(step.sql));
    }
    return {};
  };
  result<void> removed;
  poll_until(30s, poll_interval, [&] {
    removed = remove();
    return removed.has_value();
  });
  if (!removed || !file.has_state_file()) return removed;
  TALLYMESH_CHECK(sides.chain.refresh());
  // The database goes on as a new copy, whose state is in the database itself. The new copy
  // answers only for later erasures, and does not know what was shared earlier. If either
  // matters, certificates must go on naming the old copy.
  TALLYMESH_TRY(auto copy, copy_registration::find(file, sides.chain, state.instance));
  if (copy) {
    TALLYMESH_TRY(const bool is_needed, copy->is_needed_by_certificates(sides.chain));
    TALLYMESH_TRY(const auto left_behind, tables_left_behind(sides.local, state));
    const bool stays_named =
        is_needed || !left_behind.empty() || has_former_columns(file, state);
    TALLYMESH_TRY(const auto note, end_copy(file, sides.chain, state.instance,
                                            stays_named ? remains::rows : remains::nothing));
    if (!note.empty()) std::cerr << printable(note) << '\n';
  }
  // "-wal" and "-shm" are files of SQLite, and "-tally" is the file of the process lock.
  for (const auto* suffix : {"-wal", "-shm", "-tally", ""})
    std::filesystem::remove(file.state_path() += suffix, absent);
  return {};
}

/// R9.1, R9.2: the file changes twice. First the tables become read-only but still send, so
/// that their last changes reach the chain. Only when they equal it do they begin to receive.
/// The last keys of the sequences are read after that, when no insert can follow. Returns the
/// paths of the contracts.
result<name_list> stop_writing(settings file, const settings& receiver,
                               const contract_set& contracts, const std::string& successor) {
  auto guarded = file;
  for (auto& table : guarded.tables)
    table.is_read_only |= concerns(contracts, table);
  TALLYMESH_TRY(file, rewrite(file, guarded));
  TALLYMESH_TRY(auto sides, reach(file, milestone::in_sync));
  TALLYMESH_CHECK(check_equal(file, sides, contracts));

  TALLYMESH_TRY(file, rewrite(file, receiver));
  TALLYMESH_TRY(sides, reach(file, milestone::set_up));
  if (!file.reads_log()) TALLYMESH_CHECK(remove_log(file));
  TALLYMESH_TRY(const auto sources, next_versions(file, sides, contracts, successor));
  name_list paths;
  for (const auto& [path, source] : sources) {
    TALLYMESH_CHECK(configs::replace_file(paths.emplace_back(path), source));
  }
  return paths;
}

outcome hand_over(const settings& file, const switch_options& options, const invocation& args) {
  TALLYMESH_TRY(auto sides, both_sides::open(file));
  TALLYMESH_TRY(const auto contracts, written_alone(file, sides.chain));
  // After a hand-over and its vote, this database is no longer the writer of any contract, and
  // the tables are read-only. Repeating the command then is no error.
  if (contracts.empty() && std::ranges::none_of(file.tables, &table_settings::is_read_only))
    return make_error(errc::conflict, "this database is not the only writer of any contract in "
                                          + file.path + ", so it has nothing to hand over");
  if (contracts.empty()) {
    print_outcome("this database has handed over already", {}, {}, {}, args);
    return exit_code::ok;
  }

  // The application cannot write from `stop_writing` on, so a failure there is an outage. We
  // first try all that can be tried now, although some of it must be repeated then.
  TALLYMESH_TRY(const auto successor,
                find_successor(options.successor, contracts, sides.chain));
  TALLYMESH_CHECK(next_versions(file, sides, contracts, successor));
  TALLYMESH_CHECK(check_nothing_is_stuck(file, sides.local));
  TALLYMESH_TRY(const auto state, sides.local.state());
  // After an interrupted hand-over, the tables are read-only already. An early comparison would
  // then prevent no outage, and `stop_writing` compares them anyway.
  const bool is_writable = std::ranges::any_of(file.tables, [&](const table_settings& table) {
    return concerns(contracts, table) && !table.is_read_only;
  });
  if (sides.planned.is_loaded(state) && is_writable)
    TALLYMESH_CHECK(check_equal(file, sides, contracts));
  TALLYMESH_TRY(auto receiver, as_receiver(file, contracts));
  TALLYMESH_TRY(auto rehearsed, rehearsal::of(receiver, options));
  TALLYMESH_CHECK(rehearsed.check());
  TALLYMESH_CHECK(require_confirmation("this makes the shared tables read-only for your "
                                       "application, so that "
                                           + successor + " can write them",
                                       options.is_confirmed, args));
  name_list notes;
  TALLYMESH_CHECK(rehearsed.grant_scopes(receiver, notes));
  remedies needed;
  for (const auto& binding : rehearsed.sides.planned.tables)
    needed.add(rehearsed.sides.local.sql(), binding);
  append(notes, needed.obstacles);

  const auto resume = "tally sync take-over " + file.path;
  const auto paths = stop_writing(file, receiver, contracts, successor);
  if (!paths)
    return make_error(paths.error().code,
                      paths.error().context
                          + "\nThe tables may be read-only now. Repeat this command, or let `"
                          + resume + "` give them back to the application");
  name_list next;
  for (const auto& path : *paths)
    next.push_back("tally contract propose " + path);
  append(next, {"tally contract approve ID   # at a quorum of the nodes",
                "tally sync take-over FILE   # at " + successor,
                resume + "   # only instead of the vote: this database writes again"});
  print_outcome("the tables are read-only, and the chain has all their changes", notes, *paths,
                next, args);
  return exit_code::ok;
}

// --- take-over

/// Chooses the capture of the new writer as `adopt` does: the log, if it works at once.
result<rehearsal> choose_capture(settings& file, bool has_capture,
                                 const switch_options& options) {
  TALLYMESH_TRY(const auto chosen, options.capture.empty() ? capture_method::log
                                                           : choice_in<capture_method>(
                                                               "--capture", options.capture));
  if (has_capture && !options.capture.empty() && chosen != file.capture)
    return make_error(errc::bad_config, file.path + " has capture = \"" + name_of(file.capture)
                                            + "\" already; leave --capture out");
  if (has_capture || chosen == capture_method::triggers) return rehearsal::of(file, options);
  auto with_log = file;
  with_log.capture = capture_method::log;
  with_log.has_state_in_database = true;
  TALLYMESH_TRY(auto rehearsed, rehearsal::of(with_log, options));
  auto& local = rehearsed.sides.local;
  TALLYMESH_TRY(const auto log, local.sql().describe_log(local.session(), slot_name(""), {}));
  // The database is set up, so the plan does not check whether the server has room for a new
  // slot. We check that here.
  if (const auto why = why_log_is_unusable(log, /*is_set_up=*/false);
      rehearsed.obstacles.empty() && why)
    rehearsed.obstacles.push_back(why->text);
  // Unless a person has asked for the log, we fall back on triggers if anything is in its way.
  // A file that goes row by row needs triggers too.
  if (options.capture.empty() && !(rehearsed.obstacles.empty() && file.is_atomic))
    return rehearsal::of(file, options);
  file = std::move(with_log);
  return rehearsed;
}

/// R9.4. Returns the names of the free sequences for which no contract has a last key.
result<name_list> move_generators(both_sides& sides, const contract_set& contracts) {
  std::set<std::string> unknown;
  for (const auto& [name, contract] : contracts) {
    TALLYMESH_TRY(const auto present, sides.chain.node.contract(name));
    TALLYMESH_TRY(const auto generators, generators_of(sides.local, sides.planned, name));
    for (const auto& target : generators) {
      const auto key = last_key_in(present.source, target.name);
      if (key) TALLYMESH_CHECK(move_past(sides.local, target, *key));
      if (!key && target.binding == nullptr) unknown.insert(target.name);
    }
  }
  return name_list(unknown.begin(), unknown.end());
}

outcome take_over(const settings& file, const switch_options& options, const invocation& args) {
  TALLYMESH_TRY(auto sides, both_sides::connect(file));
  TALLYMESH_TRY(const auto contracts, written_alone(file, sides.chain));
  if (contracts.empty())
    return make_error(errc::conflict,
                      "no contract in " + file.path + " has " + sides.chain.self.account
                          + " as its only writer. The present writer must hand over first; "
                            "`tally contract status` shows whether the vote is still open");
  auto writer = file;
  for (auto& table : writer.tables)
    if (concerns(contracts, table)) {
      // The only writer has nothing to receive, except that tally_history is filled from the
      // chain. And the chain cannot win a conflict in a table that only sends.
      table.way = table.keeps_history ? direction::both : direction::capture;
      table.is_read_only = false;
      if (table.on_conflict == conflict_rule::chain) table.on_conflict = conflict_rule::wait;
    }
  move_contracts(contracts, writer.joined, writer.adopted);
  if (file.adopted.empty()) { // an adopter is asked about each table that its file lacks
    TALLYMESH_TRY(const auto others, unlisted_tables(file, sides.local));
    append(writer.local_tables, others);
  }
  TALLYMESH_TRY(auto rehearsed,
                choose_capture(writer, std::ranges::any_of(file.tables, &table_settings::sends),
                               options));
  TALLYMESH_CHECK(rehearsed.check());
  name_list notes;
  TALLYMESH_CHECK(rehearsed.grant_scopes(writer, notes));

  // R9.3. If the file has adopted the contracts already, this database sends, and has nothing
  // to catch up on. The command is then repeated, or cancels a hand-over that had only made the
  // tables read-only.
  if (writer.adopted != file.adopted) {
    TALLYMESH_TRY(sides, reach(file, milestone::in_sync));
    TALLYMESH_CHECK(check_equal(file, sides, contracts));
    if (!file.reads_log()) TALLYMESH_CHECK(remove_log(file)); // after an interrupted hand-over
    TALLYMESH_TRY(const auto unknown, move_generators(sides, contracts));
    if (!unknown.empty())
      notes.push_back("the former writer has named no last key for these; if the application "
                      "draws keys of shared rows from them, move them yourself: "
                      + joined(unknown));
  }
  TALLYMESH_TRY(const auto written, rewrite(file, writer));
  TALLYMESH_CHECK(reach(written, milestone::set_up));
  notes.push_back(written.reads_log() ? "the changes are read from the log"
                                      : "triggers capture the changes");
  for (const auto& [name, contract] : contracts)
    if (const auto path = path_of_next_version(file, *contract); read_contract_file(path))
      notes.push_back("if `hand-over` has written " + path
                      + ", remove it, and withdraw its proposal: it would stop this writer");
  print_outcome("this database is the writer now, and the application can use it", notes, {},
                {"tally sync run " + file.path + "   # a process that runs follows by itself"},
                args);
  return exit_code::ok;
}

command& add_side(command& parent, std::string name, std::string description,
                  std::vector<std::string> examples, decltype(hand_over)* work,
                  const std::shared_ptr<switch_options>& options) {
  auto& added = add_with_file(
      parent, std::move(name), std::move(description), std::move(examples),
      [=](const settings& file, const invocation& args) { return work(file, *options, args); });
  options->administrator.declare(added, /*with_node=*/true);
  return added;
}

} // namespace

void add_switch_over(command& parent) {
  const auto options = std::make_shared<switch_options>();
  auto& handing = add_side(
      parent, "hand-over",
      "Stop writing, so that a partner can become the writer.\nMakes the shared tables "
      "read-only, sends their last changes, lets them receive, and writes the contract for "
      "the vote. It can be repeated.",
      {"tally sync hand-over sync.toml --to coop"}, hand_over, options);
  handing.required_option("--to", options->successor,
                          "The partner's node, or the account of its synchronisation");
  handing.flag("--allow-triggers", options->allows_triggers,
               "Triggers that cannot be switched off may fire for changes of the chain");
  handing.flag("--yes", options->is_confirmed, "Do not ask");

  add_side(
      parent, "take-over",
      "Become the writer, after `hand-over` and the vote.\nApplies the last changes, "
      "compares the tables with the chain, moves the sequences ahead, and begins to send. "
      "At the former writer, it cancels a hand-over that was not voted on. It can be "
      "repeated.",
      {"tally sync take-over sync.toml", "tally sync take-over sync.toml --capture triggers"},
      take_over, options)
      .option("--capture", options->capture,
              "log or triggers (default: the log of PostgreSQL, if it can be read)");
}

} // namespace tallymesh::tally::sync
