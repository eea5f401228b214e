// A command of a program: name, description, examples, options and a function to run. Only
// command.cpp includes CLI11. Main thread only.
#pragma once

#include "messages/base/result.hpp"
#include "tools/cli/output.hpp"

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace tallymesh::cli {

enum class exit_code : int {
  ok = 0,
  differs = 1, ///< copies differ, the mesh refused something, or there is no such row
  failed = 2,  ///< the command could not be completed; stderr says why
  partial = 3, ///< an erasure is complete, except for places that it cannot reach
  usage = 64,  ///< invalid command line
};

/// Options that all commands have.
struct invocation {
  output_format output = output_format::table;
  bool json() const { return output == output_format::json; }
};

/// `--version` adds this to the version of a program that was compiled without optimisation.
constexpr std::string_view unoptimised_mark = " (not optimised)";

class command {
public:
  using action = std::function<exit_code(const invocation&)>;

  /// The top-level program.
  command(std::string name, std::string description, std::string version);
  ~command();
  command(const command&) = delete;
  command& operator=(const command&) = delete;

  /// Adds a subcommand. The first line of the description is the summary; `examples` are shell
  /// commands shown by --help. The result lives as long as this object.
  command& add(std::string name, std::string description, std::vector<std::string> examples);
  /// The help lists the subcommands that are added next under this title. Empty: it hides them.
  void heading(std::string title);
  /// A subcommand that was added before, to add more to it.
  command& subcommand(std::string_view name);

  // Arguments and options. The variables hold the defaults and must outlive `run`: keep them in
  // a shared_ptr that the action captures.
  void argument(std::string name, std::string& out, std::string help);
  void optional_argument(std::string name, std::string& out, std::string help);
  void arguments(std::string name, std::vector<std::string>& out, std::string help);
  void optional_arguments(std::string name, std::vector<std::string>& out, std::string help);
  void option(std::string name, std::string& out, std::string help,
              std::string environment = "");
  /// Its value can be left out; `out` is then an empty text.
  void option(std::string name, std::optional<std::string>& out, std::string help);
  void required_option(std::string name, std::string& out, std::string help);
  void option(std::string name, std::vector<std::string>& out, std::string help);
  /// Values out of range are usage errors.
  void option(std::string name, std::uint64_t& out, std::string help, std::uint64_t min,
              std::uint64_t max);
  void flag(std::string name, bool& out, std::string help);

  /// Declares --timeout, which takes seconds, or a number with s, min or h.
  void timeout_option(std::uint64_t& out_s, std::string help, std::uint64_t min_s,
                      std::uint64_t max_s);
  /// Declares --zone, for a command that shows times.
  void zone_option();

  void on_run(action handler);
  /// For a command whose result is one table: it can be written as CSV, too.
  void on_listing(action handler);
  /// For a command that another program runs. Accepts any arguments.
  void on_anything(action handler);

  /// For a program without subcommands. `footer` ends its help.
  void on_start(std::string footer, action handler);

  /// Parses the command line and runs the command. Prints help, version and usage errors. Fails
  /// if standard output could not be written. Only for the top-level program.
  int run(int argc, const char* const* argv);

private:
  struct state;
  void declare_output(const std::vector<std::string>& formats, const std::string& help);
  explicit command(std::unique_ptr<state> initial);
  int parse_and_run(int argc, const char* const* argv);
  const command* find(std::string_view name) const;
  std::vector<std::string> names_of_subcommands() const;
  std::string similar_commands(std::string_view word) const;
  std::string explain_mistake(int argc, const char* const* argv,
                              const std::string& problem) const;
  std::unique_ptr<state> state_;
};

/// Prints "tally: error: ..." to stderr.
exit_code report(const error& failure);
/// The same, but returns exit_code::differs for errc::not_found.
exit_code report_absence(const error& failure);
/// For connection_options::on_waiting.
void report_waiting(const error& cause);

} // namespace tallymesh::cli
