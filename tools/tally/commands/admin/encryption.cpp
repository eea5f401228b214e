// `tally encryption`: the keys of encrypted fields, and disclosures of single values.
#include "configs/document.hpp"
#include "contracts/rows/dates.hpp"
#include "tools/cli/question.hpp"
#include "tools/common/mesh.hpp"
#include "tools/tables/source/rows.hpp"
#include "tools/tally/groups.hpp"

#include <iostream>

namespace tallymesh::tally {

namespace {

struct encryption_options {
  gateway_options where;
  std::string reader, table, key, field, file;
  std::uint64_t height = 0;
  bool all = false, yes = false;
};

std::string short_key(const std::string& hex) { return printable(hex.substr(0, 16)); }

void print_key_status(const api::key_survey& status) {
  if (status.fields.empty()) {
    std::cout << "No contract has encrypted fields.\n";
    return;
  }
  const auto warning = [](std::int64_t count) {
    return count > 0 ? cell(grouped(count), colour::yellow) : cell("0");
  };
  std::vector<std::vector<cell>> lines;
  std::set<std::string> advice;
  for (const auto& field : status.fields) {
    const auto name = printable(field.field);
    lines.push_back({name, grouped(field.keys), "", ""});
    if (const auto lost = field.lost; lost > 0)
      lines.push_back(
          {cell("  no node", colour::red), cell(grouped(lost), colour::red), "", ""});
    for (const auto& each : field.nodes) {
      const auto node = printable(each.node);
      lines.push_back(
          {"  " + node, grouped(each.held), warning(each.missing), warning(each.alone)});
      if (each.missing > 0)
        advice.insert(
            node + " lacks keys. At a node that has them, run: tally encryption share " + node);
    }
  }
  print_table(std::cout,
              {{"field, node"}, {"data keys", true}, {"missing", true}, {"only copy", true}},
              lines);
  lines.clear();
  for (const auto& each : status.nodes) {
    const auto key = each.key.value_or("");
    lines.push_back({printable(each.node), key.empty()
                                               ? cell("not published yet", colour::yellow)
                                               : cell(short_key(key))});
  }
  std::cout << '\n';
  print_table(std::cout, {{"node"}, {"public key"}}, lines);
  for (const auto& each : advice)
    std::cout << each << '\n';
}

/// The data keys that a reader lacks, by field and scope.
struct share_plan {
  struct counts {
    std::int64_t here = 0, elsewhere = 0;
  };
  std::string reader_key;
  std::map<std::pair<std::string, std::string>, counts> scopes;
  counts all;

  void add(const api::share_page& page) {
    reader_key = page.reader_key;
    for (const auto& each : page.keys) {
      std::string rows;
      for (const auto& owner : each.scope.json.get_object())
        rows +=
            (rows.empty() ? "" : ", ") + std::string(owner.key()) + " " + shown(owner.value());
      // `count` selects the same member in both sums: that of the scope, and that of all keys.
      const auto count = each.can_share ? &counts::here : &counts::elsewhere;
      ++(scopes[{each.field, rows.empty() ? "all" : rows}].*count);
      ++(all.*count);
    }
  }

  void print(const std::string& reader) const {
    std::cout << reader << " (public key " << short_key(reader_key) << ") lacks "
              << (scopes.empty() ? "no data keys.\n" : "these data keys:\n");
    std::vector<std::vector<cell>> lines;
    for (const auto& [scope, keys] : scopes)
      lines.push_back({printable(scope.first), printable(scope.second), grouped(keys.here),
                       grouped(keys.elsewhere)});
    if (!lines.empty())
      print_table(std::cout,
                  {{"field"}, {"rows"}, {"to share", true}, {"not at this node", true}}, lines);
    if (all.here > 0)
      std::cout << "With them, " << reader
                << " can read all earlier values of these rows. This cannot be taken back.\n";
  }

  json::value to_json(bool is_shared) const {
    json::array list;
    for (const auto& [scope, keys] : scopes)
      list.push_back({{"field", scope.first},
                      {"rows", scope.second},
                      {"keys", keys.here},
                      {"not_here", keys.elsewhere}});
    return {{"reader_key", reader_key},
            {"shared", is_shared},
            {"keys", all.here},
            {"not_here", all.elsewhere},
            {"scopes", std::move(list)}};
  }
};

/// Reads which keys the reader lacks. If `approved_key` is not empty, it also shares them,
/// provided that the reader still has this public key.
result<share_plan> read_plan(client::connection& node, const encryption_options& options,
                             const std::string& approved_key) {
  share_plan plan;
  std::string after;
  do {
    TALLYMESH_TRY(const auto page,
                  node.share_keys(options.reader,
                                  {{"all", unless_empty(options.all ? "true" : "")},
                                   {"after", unless_empty(after)},
                                   {"reader_key", unless_empty(approved_key)}},
                                  !approved_key.empty()));
    plan.add(page);
    after = page.next.value_or("");
  } while (!after.empty());
  return plan;
}

exit_code run_share(const encryption_options& options, const invocation& args) {
  const auto gateway = find_gateway(options.where);
  if (!gateway) return report(gateway.error());
  client::connection node(gateway->target);
  auto plan = read_plan(node, options, {});
  if (!plan) return report(plan.error());
  if (!args.json()) plan->print(printable(options.reader));
  const bool shares =
      plan->all.here > 0 && (options.yes || (!args.json() && cli::agrees("Share them?")));
  // The second pass shares the keys. It names the public key that the user has seen in the
  // plan, so that they cannot go to a key that has replaced it meanwhile.
  if (shares) plan = read_plan(node, options, plan->reader_key);
  if (!plan) return report(plan.error());
  if (args.json()) {
    print_json(plan->to_json(shares));
  } else {
    if (shares)
      std::cout << "Shared data keys: " << grouped(plan->all.here) << ".\n";
    else if (plan->all.here > 0)
      std::cout << "Nothing was shared. Add --yes to do it.\n";
    if (plan->all.elsewhere > 0)
      std::cout << "For the keys that this node lacks, run this command at another reader; "
                   "`tally encryption status` names them.\n";
  }
  const bool reader_has_all_keys = plan->all.elsewhere == 0 && (shares || plan->all.here == 0);
  return reader_has_all_keys ? exit_code::ok : exit_code::differs;
}

void print_disclosed(const api::disclosure& disclosure) {
  std::string key;
  for (const auto& each : disclosure.key)
    key += (key.empty() ? "" : ",") + each;
  std::cout << printable(disclosure.table + " " + key + " had " + disclosure.field + " = "
                         + shown(disclosure.value.json))
            << " after block " << disclosure.height << " of "
            << contracts::datetime_text(std::clamp(
                   disclosure.time_ms, contracts::min_datetime_ms, contracts::max_datetime_ms))
            << ".\n";
}

exit_code run_disclose(const encryption_options& options, const invocation& args) {
  const auto ask = [&](client::connection& node) -> result<api::disclosure> {
    client::parameters query{{"field", options.field}};
    if (options.height > 0) query.emplace_back("at", options.height);
    TALLYMESH_TRY(auto disclosed, node.disclose(options.table, key_parts(options.key), query));
    TALLYMESH_CHECK(configs::replace_file(options.file, api::to_json(disclosed) + "\n"));
    return disclosed;
  };
  const auto print = [&](const api::disclosure& disclosed) {
    print_disclosed(disclosed);
    std::cout << "Whoever gets " << options.file
              << " can read this value, and no other. To check it: tally encryption verify "
              << options.file << '\n';
  };
  return print_answer(options.where, args, ask, print, report_absence);
}

exit_code run_verify_disclosure(const encryption_options& options, const invocation& args) {
  const auto ask = [&](client::connection& node) -> result<api::disclosure> {
    TALLYMESH_TRY(const auto text,
                  configs::read_bounded(options.file, api::disclosure::max_bytes));
    const auto claimed = api::parse<api::disclosure>(text);
    if (!claimed)
      return make_error(errc::malformed,
                        options.file + " is no disclosure: " + claimed.error().context);
    TALLYMESH_TRY(auto opened, node.check_disclosure(*claimed));
    // The node answers with the value and the time that the chain has. A person reads those in
    // the file, so they must be the same.
    const bool has_value = claimed->value.json == opened.value.json;
    if (!has_value || claimed->time_ms != opened.time_ms)
      return make_error(errc::not_found, options.file + " has been changed: its "
                                             + (has_value ? "time_ms" : "value")
                                             + " is not the one on the chain");
    return opened;
  };
  const auto print = [](const api::disclosure& opened) {
    std::cout << "The chain confirms it: ";
    print_disclosed(opened);
  };
  return print_answer(options.where, args, ask, print, report_absence);
}

} // namespace

void add_encryption(command& program) {
  const auto options = std::make_shared<encryption_options>();
  auto& group = program.add("encryption", "Look after the keys of encrypted fields.",
                            {"tally encryption status", "tally encryption share north"});
  auto& status =
      group.add("status", "Show which parties have the data keys of each encrypted field.",
                {"tally encryption status"});
  options->where.declare(status, /*with_node=*/true);
  status.on_run([options](const invocation& args) {
    return print_answer(options->where, args, &client::connection::encryption,
                        print_key_status);
  });

  auto& share = group.add(
      "share",
      "Let a reader that is new, has moved or has lost its key read earlier values.\n"
      "Run it as an administrator of a node that has the keys: a reader, or the present or\n"
      "former host of one. It prints its plan first, and shares only keys of rows for which\n"
      "the contract names READER. Exit code 1: READER still lacks keys.",
      {"tally encryption share north", "tally encryption share north --node hq --yes"});
  share.argument("READER", options->reader, "The party that gets the keys");
  share.flag("--all", options->all, "Also keys that another node claims to have given it");
  share.flag("--yes", options->yes, "Do not ask");
  options->where.declare(share, /*with_node=*/true);
  share.on_run([options](const invocation& args) { return run_share(*options, args); });

  auto& disclose =
      group.add("disclose", "Write a file with which an arbiter can check one encrypted value.",
                {"tally encryption disclose crm.customers 37,c-17 phone --to phone.json"});
  disclose.argument("TABLE", options->table, "contract.table");
  disclose.argument("KEY", options->key, "Key of the row; separate its parts by commas");
  disclose.argument("FIELD", options->field, "An encrypted field");
  disclose.required_option("--to", options->file, "The file to write");
  disclose.option("--at", options->height, "The value after this block", 1, INT64_MAX);
  options->where.declare(disclose, /*with_node=*/true);
  disclose.on_run([options](const invocation& args) { return run_disclose(*options, args); });

  auto& verify =
      group.add("verify",
                "Check a disclosed value against the chain.\nAny account can, at any "
                "node. This node learns the value, so use one that you trust.",
                {"tally encryption verify phone.json --node service"});
  verify.argument("FILE", options->file, "From `tally encryption disclose`");
  options->where.declare(verify, /*with_node=*/true);
  verify.on_run(
      [options](const invocation& args) { return run_verify_disclosure(*options, args); });
}

} // namespace tallymesh::tally
