// `tally copy`: the register of the databases, files and topics that erasures must reach.
#include "contracts/builtin/copies.hpp"
#include "contracts/execution/erased_rows.hpp"
#include "tools/common/operations.hpp"
#include "tools/tally/groups.hpp"

#include <iostream>

namespace tallymesh::tally {

namespace {

struct copy_options {
  gateway_options where;
  std::string name, account, kind = "database", contracts;
  bool is_destroyed = false;
};

/// `name`: NAME or PARTY/NAME.
json::object arguments_for_copy(const std::string& name) {
  const auto slash = name.find('/');
  if (slash == std::string::npos) return {{"name", name}};
  return {{"party", name.substr(0, slash)}, {"name", name.substr(slash + 1)}};
}

cell state_of_copy(const json::value& row) {
  if (text_at(row, "state") != "active")
    return {"ended by " + text_at(row, "ended_by"), colour::yellow};
  return member(row, "instance") == nullptr ? cell("has not run yet")
                                            : cell("active", colour::green);
}

exit_code list_copies(const copy_options& options, const invocation& args) {
  const auto rows = ask_one(options.where, [](client::connection& client) {
    return list_table(client, contracts::erasure::copies_table);
  });
  if (!rows) return report(rows.error());
  json::array all;
  std::vector<std::vector<cell>> lines;
  for (const auto& row : *rows) {
    const auto name = text_at(row, "party") + "/" + text_at(row, "name");
    const auto listed = contracts::names_listed_in(text_at(row, "contracts"));
    json::object entry{{"name", name},
                       {"account", text_at(row, "account") + "@" + text_at(row, "party")},
                       {"kind", text_at(row, "kind")},
                       {"contracts", json::value_from(listed)},
                       {"tables", json::object()},
                       {"state", text_at(row, "state")}};
    for (const auto& [table, since] :
         contracts::erasure::table_heights_in(text_at(row, "tables")))
      entry["tables"].get_object()[table] = since;
    if (member(row, "ended_by") != nullptr) entry["ended_by"] = text_at(row, "ended_by");
    all.push_back(std::move(entry));
    lines.push_back({name, text_at(row, "kind"), text_at(row, "account"), joined(listed),
                     state_of_copy(row)});
  }
  if (args.json())
    print_json(all);
  else if (lines.empty())
    std::cout << "no copy is registered; `tally sync adopt`, `join` and `init` register one\n";
  else
    print_table(std::cout, {{"copy"}, {"kind"}, {"account"}, {"contracts"}, {"state"}}, lines);
  return exit_code::ok;
}

exit_code register_copy(const copy_options& options, const invocation& args) {
  auto arguments = arguments_for_copy(options.name);
  auto names = options.contracts;
  // The contract expects the names with spaces between them.
  std::ranges::replace(names, ',', ' ');
  arguments["account"] = options.account.substr(0, options.account.find('@'));
  arguments["kind"] = options.kind;
  arguments["contracts"] = names;
  return act(options.where, "erasure", "register_copy", std::move(arguments), args);
}

exit_code end_copy(const copy_options& options, const invocation& args) {
  auto arguments = arguments_for_copy(options.name);
  arguments["state"] = options.is_destroyed ? "destroyed" : "ended";
  const auto done = act(options.where, "erasure", "end_copy", std::move(arguments), args);
  if (done == exit_code::ok && !args.json() && !options.is_destroyed)
    std::cout << "no erasure waits for it any more, and certificates name it as an exception. "
                 "When its data is gone, repeat this with --destroyed\n";
  return done;
}

} // namespace

void add_copy(command& program) {
  auto& group = program.add(
      "copy",
      "List, register and end the copies that erasures must reach.\nA copy is one file of "
      "`tally sync`, with its database, files or topics. The certificate\nof an erasure waits "
      "for each copy that has the table.",
      {"tally copy list", "tally copy end sd/erp --destroyed"});
  const auto options = std::make_shared<copy_options>();
  const auto add = [&](const char* name, const char* description, const char* example,
                       auto run) -> command& {
    auto& added = group.add(name, description, {example});
    options->where.declare(added, /*with_node=*/true);
    added.on_run([options, run](const invocation& args) { return run(*options, args); });
    return added;
  };
  const auto* name_help = "NAME, or PARTY/NAME as `tally copy list` shows it";
  add("list", "List the copies of all parties.", "tally copy list", list_copies);
  auto& registering =
      add("register",
          "Register a copy, as an administrator of its party or of the host.\n`tally sync` "
          "does this, or prints the command. A copy that exists gets this\naccount and these "
          "contracts too, and is active again.",
          "tally copy register erp --account sync-erp --contracts shop,billing", register_copy);
  registering.argument("COPY", options->name, name_help);
  registering.required_option("--account", options->account,
                              "The account with which `tally sync` runs");
  registering.required_option("--contracts", options->contracts,
                              "Those whose rows it may have, separated by commas");
  registering.option("--kind", options->kind, "database, files or topics");
  auto& ending = add("end",
                     "End a copy that is gone, as an administrator of its party or of the "
                     "host.\nErasures no longer wait for it, and their certificates name it.",
                     "tally copy end sd/erp", end_copy);
  ending.argument("COPY", options->name, name_help);
  ending.flag("--destroyed", options->is_destroyed,
              "Declare that its data is gone, so that certificates need not name it");
}

} // namespace tallymesh::tally
