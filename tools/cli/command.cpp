#include "tools/cli/command.hpp"

#include "configs/document.hpp"
#include "configs/mapping/times.hpp"
#include "tools/cli/output.hpp"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <fcntl.h>
#include <iostream>
#include <unistd.h>

namespace tallymesh::cli {

struct command::state {
  std::unique_ptr<CLI::App> owned; ///< set for the top-level program only
  CLI::App* app = nullptr;
  std::vector<std::unique_ptr<command>> children;
  action handler;
  std::string output = "table";
  std::string heading = "Commands"; ///< of the next subcommand
};

namespace {

/// Shown below the options: the rest of the description, and the examples.
std::string footer(const std::string& more, const std::vector<std::string>& examples) {
  auto text = more;
  if (!text.empty() && !examples.empty()) text += "\n\n";
  if (!examples.empty()) text += "Examples:";
  for (const auto& each : examples)
    text += "\n  " + each;
  return text;
}

std::string with_default(const std::string& kind, const std::string& value) {
  return value.empty() ? kind : kind + " (default " + value + ")";
}

std::string nearest(std::string_view word, const std::vector<std::string>& known) {
  return std::string(
      configs::nearest(word, std::vector<std::string_view>(known.begin(), known.end())));
}

/// An empty value often comes from a variable that is not set. It would count as no option, and
/// the command would use another account, check less, or change more.
std::string check_not_empty(const std::string& input) {
  return input.empty() ? "its value is empty; give one, or leave it out" : "";
}

/// Whether the option is on the command line. CLI11's own count includes the environment.
bool is_on_command_line(const CLI::App& app, const std::string& name) {
  return std::ranges::any_of(
      app.parse_order(), [&](const CLI::Option* option) { return option->check_name(name); });
}

/// A token takes precedence over --as. But one from the environment must not replace the
/// account that the user has just named. With --url there are no saved tokens, so it is still
/// needed.
bool is_overridden_token(const CLI::App& app, const std::string& name) {
  return name == "--token" && !is_on_command_line(app, name) && is_on_command_line(app, "--as")
         && !is_on_command_line(app, "--url");
}

/// If we were started with a closed standard stream, the next file or socket would get its
/// number, and with it our output. So we open /dev/null, which gets that number because it is
/// the lowest free one. It is opened only for reading, so that writing still fails.
void occupy_closed_streams() {
  for (const int number : {STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO})
    if (::fcntl(number, F_GETFD) < 0) (void)::open("/dev/null", O_RDONLY);
}

} // namespace

command::command(std::unique_ptr<state> initial) : state_(std::move(initial)) {}

command::command(std::string name, std::string description, std::string version)
    : state_(std::make_unique<state>()) {
  state_->owned = std::make_unique<CLI::App>(description, name);
  state_->app = state_->owned.get();
#ifdef TALLYMESH_UNOPTIMISED
  version += unoptimised_mark;
#endif
  state_->app->set_version_flag("--version", version, "Print the version");
  state_->app->set_help_flag("-h,--help", "Print this help");
  state_->app->require_subcommand(0, 1);
  state_->app->get_formatter()->label("SUBCOMMAND", "COMMAND");
  state_->app->description(description + " `" + name
                           + " COMMAND --help` shows details and examples.");
  state_->app->footer("Exit codes: 0 success; 1 differs, refused or not found; 2 failed; 64 "
                      "invalid command line.");
}

command::~command() = default;

command& command::add(std::string name, std::string description,
                      std::vector<std::string> examples) {
  auto child = std::make_unique<state>();
  const auto end = std::min(description.find('\n'), description.size());
  child->app = state_->app->add_subcommand(name, description.substr(0, end));
  child->app->footer(
      footer(description.substr(std::min(end + 1, description.size())), examples));
  child->app->fallthrough(false);
  child->app->group(state_->heading);
  child->app->require_subcommand(0, 1);
  child->app->set_help_flag("-h,--help", "Print this help");
  state_->children.push_back(std::unique_ptr<command>(new command(std::move(child))));
  return *state_->children.back();
}

void command::heading(std::string title) {
  state_->heading = std::move(title);
  for (auto* option :
       state_->app->get_options()) // --help and --version need no lines of their own
    option->group("");
}

command& command::subcommand(std::string_view name) {
  const auto found = std::ranges::find(
      state_->children, name, [](const auto& child) { return child->state_->app->get_name(); });
  if (found == state_->children.end())
    throw std::logic_error("there is no command " + std::string(name));
  return **found;
}

void command::argument(std::string name, std::string& out, std::string help) {
  state_->app->add_option(name, out, help)->required()->option_text(" ");
}

void command::optional_argument(std::string name, std::string& out, std::string help) {
  auto* added = state_->app->add_option(name, out, help)->option_text(" ");
  // A key or a text is data, which can be empty. All other arguments select something.
  if (name != "KEY" && name != "TEXT") added->check(check_not_empty);
}

void command::arguments(std::string name, std::vector<std::string>& out, std::string help) {
  state_->app->add_option(name, out, help)->required()->option_text("...");
}

void command::optional_arguments(std::string name, std::vector<std::string>& out,
                                 std::string help) {
  state_->app->add_option(name, out, help)->option_text("...");
}

void command::option(std::string name, std::string& out, std::string help,
                     std::string environment) {
  // CLI11 applies environment variables to the options of all commands, also of those that are
  // not run. Some commands share `out`, so the variable could overwrite the value from the
  // command line. Therefore only the command that is run assigns it.
  const auto assign = [&out, name, app = state_->app](const std::string& input) {
    if (app->parsed() && !is_overridden_token(*app, name)) out = input;
  };
  auto* added = state_->app->add_option_function<std::string>(name, assign, help)
                    ->option_text(with_default("TEXT", out));
  // We refuse an empty value only if the option has no default, because only then would it look
  // the same as no option.
  if (out.empty()) added->check(check_not_empty);
  if (environment.empty()) return;
  added->envname(environment)
      ->option_text(with_default("TEXT", out) + " (or " + environment + ")");
}

void command::option(std::string name, std::optional<std::string>& out, std::string help) {
  // If the option is given without a value, CLI11 passes its default string. We make that a
  // text which no user can give, to tell `--option` from `--option ""`.
  static const std::string left_out(1, '\0'); // no argument can contain a NUL byte
  const auto assign = [&out, name](const std::string& input) {
    // The parser runs no check on an empty value that can be left out.
    if (input.empty()) throw CLI::ValidationError(name, check_not_empty(input));
    out = input == left_out ? "" : input;
  };
  state_->app->add_option_function<std::string>(name, assign, help)
      ->expected(0, 1)
      ->default_str(left_out)
      ->option_text("[TEXT]");
}

void command::required_option(std::string name, std::string& out, std::string help) {
  state_->app->add_option(name, out, help)->required()->option_text("TEXT (required)");
}

void command::option(std::string name, std::vector<std::string>& out, std::string help) {
  // One value per occurrence, so that the option does not consume later arguments.
  state_->app->add_option(name, out, help)
      ->expected(1)
      ->multi_option_policy(CLI::MultiOptionPolicy::TakeAll)
      ->check(check_not_empty)
      ->option_text("TEXT ...");
}

void command::option(std::string name, std::uint64_t& out, std::string help, std::uint64_t min,
                     std::uint64_t max) {
  state_->app->add_option(name, out, help)
      ->check(CLI::Range(min, max))
      ->option_text(with_default("N", std::to_string(out)));
}

void command::flag(std::string name, bool& out, std::string help) {
  state_->app->add_flag(name, out, help);
}

void command::timeout_option(std::uint64_t& out_s, std::string help, std::uint64_t min_s,
                             std::uint64_t max_s) {
  const std::map<std::string, std::uint64_t> units{{"s", 1}, {"min", 60}, {"h", 3600}};
  state_->app->add_option("--timeout", out_s, help)
      ->transform(CLI::AsNumberWithUnit(units))
      ->check(CLI::Range(min_s, max_s))
      ->option_text(with_default("TIME", std::to_string(out_s) + "s"));
}

void command::zone_option() {
  const auto assign = [app = state_->app](const std::string& input) {
    // CLI11 reads the environment also for commands that are not run.
    if (!app->parsed()) return;
    if (!configs::is_time_zone(input))
      throw CLI::ValidationError("--zone",
                                 "expected a name such as Asia/Shanghai or UTC, or an "
                                 "offset such as +08:00");
    set_zone(input);
  };
  state_->app
      ->add_option_function<std::string>("--zone", assign,
                                         "Time zone of the times that are shown, and of those "
                                         "in filters; default: this machine's")
      ->envname("TALLYMESH_ZONE")
      ->option_text("TEXT (or TALLYMESH_ZONE)");
}

void command::declare_output(const std::vector<std::string>& formats, const std::string& help) {
  state_->app->add_option("-o,--output", state_->output, "Output format: " + help)
      ->check(CLI::IsMember(formats))
      ->option_text(with_default("TEXT", state_->output));
}

void command::on_run(action handler) {
  declare_output({"table", "json"}, "table or json");
  state_->handler = std::move(handler);
}

void command::on_listing(action handler) {
  declare_output({"table", "json", "csv"}, "table, json, or csv for spreadsheets");
  state_->handler = std::move(handler);
}

void command::on_start(std::string footer, action handler) {
  state_->app->require_subcommand(0, 0);
  state_->app->footer(std::move(footer));
  state_->handler = std::move(handler);
}

void command::on_anything(action handler) {
  state_->app->prefix_command();
  state_->app->set_help_flag();
  state_->handler = std::move(handler);
}

const command* command::find(std::string_view name) const {
  for (const auto& child : state_->children)
    if (child->state_->app->get_name() == name) return child.get();
  return nullptr;
}

/// Without the hidden ones.
std::vector<std::string> command::names_of_subcommands() const {
  std::vector<std::string> names;
  for (const auto& child : state_->children)
    if (!child->state_->app->get_group().empty())
      names.push_back(child->state_->app->get_name());
  return names;
}

/// Suggests what the user may have meant by `word`. If groups have a subcommand of that name,
/// it lists them, such as "backup restore" for "restore". Otherwise it returns the subcommand
/// with the nearest spelling, or an empty text.
std::string command::similar_commands(std::string_view word) const {
  const auto names = names_of_subcommands();
  std::string in_groups;
  for (const auto& group : names)
    if (find(group)->find(word) != nullptr)
      in_groups += (in_groups.empty() ? "" : " or ") + group + " " + std::string(word);
  return in_groups.empty() ? nearest(word, names) : in_groups;
}

/// The lines that follow "error: " for an invalid command line. `problem` is the message of
/// CLI11. We walk through the arguments again, to find the subcommand whose help the user
/// needs, and the first misspelled option or command for which we have a suggestion.
std::string command::explain_mistake(int argc, const char* const* argv,
                                     const std::string& problem) const {
  const command* at = this;
  auto path = state_->app->get_name(), text = problem;
  std::string suggestion;
  for (int i = 1; i < argc && suggestion.empty(); ++i) {
    const std::string word = argv[i];
    if (word == "--") break;
    if (word.starts_with("--")) {
      std::vector<std::string> options;
      for (const auto* option : at->state_->app->get_options())
        for (const auto& name : option->get_lnames())
          options.push_back("--" + name);
      const auto name = word.substr(0, word.find('='));
      if (std::ranges::count(options, name) == 0) suggestion = nearest(name, options);
    } else if (const auto* child = at->find(word)) {
      at = child;
      path += " " + word;
    } else if (!at->state_->handler && !word.starts_with('-')) {
      text = path + " has no command " + configs::in_quotes(word);
      suggestion = at->similar_commands(word);
      if (suggestion.empty() && at != this)
        text += "; it has " + joined(at->names_of_subcommands());
      break;
    }
  }
  return printable(text) + (suggestion.empty() ? "" : "\nDid you mean " + suggestion + "?")
         + "\nSee `" + path + " --help`.";
}

int command::run(int argc, const char* const* argv) {
  occupy_closed_streams();
  terminal_filter output(std::cout, STDOUT_FILENO), errors(std::cerr, STDERR_FILENO);
  const int code = parse_and_run(argc, argv);
  // A result that did not reach standard output, for example on a full disk, must not look like
  // a success. A command that has failed anyway has printed its own error.
  if (std::cout.flush() || code == static_cast<int>(exit_code::failed)) return code;
  return static_cast<int>(report(make_error(
      errc::storage, "cannot write to standard output; the command was run, but its output is "
                     "incomplete")));
}

int command::parse_and_run(int argc, const char* const* argv) {
  try {
    state_->app->parse(argc, argv);
  } catch (const CLI::ParseError& failure) {
    if (failure.get_exit_code() == 0) return state_->app->exit(failure); // --help, --version
    std::cerr << state_->app->get_name()
              << ": error: " << explain_mistake(argc, argv, failure.what()) << '\n';
    return static_cast<int>(exit_code::usage);
  }
  const command* at = this;
  while (!at->state_->app->get_subcommands().empty())
    at = at->find(at->state_->app->get_subcommands().front()->get_name());
  if (!at->state_->handler) { // a group such as `contract` without a subcommand
    std::cerr << at->state_->app->help();
    return static_cast<int>(exit_code::usage);
  }
  invocation args;
  if (at->state_->output == "json") args.output = output_format::json;
  if (at->state_->output == "csv") args.output = output_format::csv;
  return static_cast<int>(at->state_->handler(args));
}

void report_waiting(const error& cause) {
  std::cerr << "waiting for the node: " << printable(cause.context) << '\n';
}

exit_code report(const error& failure) {
  const char* advice = "";
  if (failure.code == errc::unauthenticated)
    advice = "; check --token";
  else if (failure.reason == "stale" || failure.reason == "no_quorum")
    advice = ". To read old data, add --consistency local. A write needs a "
             "quorum; `tally shell --all -c why` says what is missing";
  else if (failure.reason == "tls_failed")
    advice = " (use --ca to name the certificate to trust)";
  std::cerr << "tally: error: " << printable(failure.context) << advice << '\n';
  return exit_code::failed;
}

exit_code report_absence(const error& failure) {
  report(failure);
  return failure.code == errc::not_found ? exit_code::differs : exit_code::failed;
}

} // namespace tallymesh::cli
