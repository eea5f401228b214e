// The steps that all changes of nodes and parties share: plan, votes, waiting, and the report.
// Each command can be repeated, and then continues where the mesh is. Main thread.
//
// A change is first *decided* by the votes of a quorum, which can take days, because each
// organisation runs the command itself. A node can decide its own move alone. A change is *in
// force* when it has taken effect; for new voters, that needs a new epoch. The command can time
// out or be interrupted between any two steps. So it does not remember its progress, but reads
// from the mesh which steps are done.
#pragma once

#include "tools/common/membership/overview.hpp"

namespace tallymesh::tally::membership {

struct change_options {
  gateway_options where;
  std::string name, address, invitation, fingerprint, voter_set, budget;
  std::string tier; ///< empty: that of the hosted party with this name, or else level3
  bool observer = false, rekey = false, dry_run = false, no_start = false, force = false;
  bool founder = false;
  std::uint64_t timeout_s = 600, gateway_port = 0;
};

struct plan {
  std::string title;
  std::int64_t voters = 0, alive = 0; ///< afterwards
  std::string refusal = {}, warning = {};
  std::vector<std::string> details = {}; ///< shown in place of the numbers of voters
};

/// Declares --dry-run, --timeout, and the options that choose the voters.
void declare_voting(command& to, change_options& options);

/// Each step returns true if the command goes on. If it returns false, it has printed why the
/// command ends, and `code` has the exit code.
class node_change {
public:
  node_change(const change_options& options, const invocation& args)
      : options_(options), args_(args) {}

  result<void> connect();
  const overview& now() const { return now_; }
  api::mesh_member subject() const { return now_.node(options_.name); }
  client::connection& client() { return *client_; }
  /// True if this machine has the tokens of enough voters to decide.
  bool can_decide() const;

  /// Prints the plan. The command ends here if the plan is refused, or with --dry-run.
  /// `encryption` returns what the change means for encrypted fields, one line each.
  bool show_plan(const std::function<plan()>& make,
                 const std::function<std::vector<std::string>()>& encryption = {});
  /// Votes with each voter of this machine, until the change is decided. `for_others`: what the
  /// other voters must run.
  result<bool> vote(std::string_view action, const json::object& arguments,
                    const std::string& for_others = "the same command");
  /// `awaited` names what is still missing, or returns an empty text.
  bool wait(const std::function<std::string()>& awaited);
  /// Prints `line`, or adds the field to the JSON result.
  void note(const char* field, const std::string& content, const std::string& line);
  /// Only adds the field to the JSON result.
  void record(const char* field, json::value content) { report_[field] = std::move(content); }
  /// Only prints the line.
  void say(const std::string& line) const;
  /// Removes the saved tokens of a party that has left this host, so that --as finds the new
  /// ones.
  void forget_tokens(const std::string& host, const std::string& party) const;
  /// Prints the result and sets the exit code. Always returns false, so that a step can end
  /// with `return end(...)`. `status`: in_force, planned, voting, waiting or refused.
  bool end(std::string_view status, const std::string& message);
  exit_code code() const { return code_; }

private:
  result<void> refresh();

  const change_options& options_;
  const invocation& args_;
  std::vector<gateway> gateways_;
  std::optional<client::connection> client_; ///< of the first gateway
  overview now_;
  json::object report_;
  exit_code code_ = exit_code::failed;
};

} // namespace tallymesh::tally::membership
