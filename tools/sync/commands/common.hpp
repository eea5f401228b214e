// What the subcommands of `tally sync` share. Main thread.
#pragma once

#include "tools/sync/commands/own_account.hpp"
#include "tools/sync/survey.hpp"

namespace tallymesh::tally::sync {

using outcome = result<exit_code>;

/// A subcommand whose first argument is the file. `work` gets its content.
command& add_with_file(command& parent, std::string name, std::string description,
                       std::vector<std::string> examples,
                       std::function<outcome(const settings&, const invocation&)> work);

/// The connections to the database and to the chain, and the plan that was made from them.
struct both_sides {
  local_database local;
  chain_view chain;
  plan planned{};
  table_event_list assumed{}; ///< see survey_and_plan

  /// Only connects. `open` also makes the plan, for which the node must have a quorum.
  static result<both_sides> connect(const settings& file);
  static result<both_sides> open(const settings& file);
  /// For commands that need the tables loaded. Some of them can be blocked.
  static result<both_sides> open_ready(const settings& file);

  result<void> make_plan(const settings& file);
};

/// The options of a command that writes a new file.
struct file_options {
  settings file;
  std::string password_file;
  kafka_settings kafka;
  std::string kafka_properties;
  bool keeps_account = false, trusts_producer = false;
  own_account account{};

  void declare(command& to);
  /// `--db` is then optional.
  void declare_with_kafka(command& to);
  void declare_acknowledging(command& to);
  void declare_mesh(command& to);
  /// Derives the rest of `file` from the options: its name, its Kafka and its node. Errors:
  /// bad_config, and those of find_gateway.
  result<void> complete();
  /// For a new file. `subject`: what it shares, for the name of its account.
  result<void> prepare_account(const std::string& subject, chain_view& chain);
};

/// Also writes the token beside it, if `file` has one that is in no file. Returns what it has
/// written. Errors: bad_config, storage.
result<settings> write_file(settings file);

/// R4.4. `consequence`: "this deletes 3 rows". Errors: refused.
result<void> require_confirmation(const std::string& consequence, bool is_confirmed,
                                  const invocation& args);

/// The enumerator that the value of an option names. "own" also means "local", because other
/// commands call that side so.
template <class Enum>
result<Enum> choice_in(const std::string& option, const std::string& text) {
  if (const auto named = enum_named<Enum>(text == "own" ? "local" : text)) return *named;
  return make_error(errc::bad_config, option + " is " + text + ", expected "
                                          + join(names_of(Enum()), std::identity(), " or "));
}

std::pair<std::string, std::string> split_at_equals(const std::string& text);
std::string absolute_or_empty(const std::string& path);

} // namespace tallymesh::tally::sync
