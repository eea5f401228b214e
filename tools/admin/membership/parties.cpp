// `tally party`: lists, admits, changes and removes the parties of a running mesh
// (OPERATIONS.md). Every change is a vote on a list. That list has only what differs from the
// present state, so voters reach the same list by a table, by a short form, or by its digest.
#include "contracts/builtin/mesh/parties.hpp"

#include "configs/tokens.hpp"
#include "contracts/builtin/mesh/membership.hpp"
#include "tools/admin/groups.hpp"
#include "tools/admin/membership/change.hpp"
#include "tools/admin/membership/party_list.hpp"
#include "tools/common/membership/directory.hpp"
#include "tools/common/operations.hpp"
#include "tools/common/public_key_file.hpp"

#include <iostream>
#include <spdlog/fmt/fmt.h>
#include <unistd.h>

namespace tallymesh::tally::membership {

namespace {

/// How many digits of a list's digest identify the list. With fewer digits, a voter could make
/// another list whose digest begins with the same ones.
constexpr std::size_t list_digits = 32;

using list_entry = api::party_change::entry;
using change_list = std::vector<list_entry>;

struct party_options {
  change_options change; ///< of the commands that vote
  gateway_options where; ///< of the others
  std::string file, list, name, tier, host, key_file, bytes_per_day, gas_per_second;
  std::vector<std::string> names;
  bool save = false;
};

/// Reads with `consistency::latest`. A node that lags would make a change look unnecessary, or
/// not know its new parties.
result<api::party_list> latest_parties(client::http_target node, const std::string& list = {}) {
  node.consistency = client::consistency::latest;
  return client::connection(std::move(node)).parties(list);
}

const api::party_summary* find_party(const api::party_list& all, std::string_view name) {
  const auto found = std::ranges::find(all.parties, name, &api::party_summary::party);
  return found == all.parties.end() ? nullptr : &*found;
}

result<const api::party_summary*> member_named(const api::party_list& all,
                                               const std::string& name) {
  const auto* party = find_party(all, name);
  if (party == nullptr)
    return make_error(errc::not_found, "there is no party " + configs::in_quotes(name)
                                           + "; see `tally party list`");
  if (party->state == "left") return make_error(errc::conflict, name + " has left the mesh");
  return party;
}

/// The digest on which the voters vote. `approve` gets a digest from the user and the list from
/// a node. It computes the digest itself, because a faulty node could show another list for it.
result<std::string> digest_of(const change_list& changes) {
  value_list entries;
  for (const auto& each : changes) {
    auto entry = contracts::make_row({{"name", each.name}});
    if (each.tier) put(entry, "tier", *each.tier);
    if (each.host) put(entry, "host", *each.host);
    if (each.leave) put(entry, "leave", *each.leave);
    if (each.force) put(entry, "force", *each.force);
    if (each.key) {
      TALLYMESH_TRY(const auto key, public_key::from_hex(*each.key));
      put(entry, "key", contracts::raw_value(key));
    }
    entries.emplace_back(std::move(entry));
  }
  return contracts::membership::arguments_digest_of(
             contracts::make_row({{"parties", std::move(entries)}}))
      .hex();
}

/// Such as "mall: tier level3 -> level2".
std::string describe(const list_entry& change, const api::party_list& present) {
  const auto* party = find_party(present, change.name);
  std::vector<std::string> parts;
  const auto add = [&](const char* field, const std::string& before,
                       const std::optional<std::string>& after) {
    if (after && *after != before)
      parts.push_back(field + (before.empty() ? " " : " " + before + " -> ") + *after);
  };
  if (party == nullptr) parts.emplace_back("new");
  add("tier", party ? party->tier : "", change.tier);
  add("host", party ? party->host.value_or("") : "", change.host);
  add("key", party ? party->key.value_or("") : "", change.key);
  if (change.leave.value_or(false))
    parts.emplace_back(change.force.value_or(false) ? "leaves for good, also if it has debts"
                                                    : "leaves for good");
  return change.name + ": " + (parts.empty() ? "no change" : joined(parts));
}

/// The part of `desired` that is not in force yet. Nothing if all of it is in force.
result<std::optional<list_entry>> difference(const party_entry& desired,
                                             const api::party_list& present) {
  const auto* party = find_party(present, desired.name);
  const auto& name = desired.name;
  if (party != nullptr && party->state == "left")
    return desired.invalid(name + " has left the mesh, and names are never used again");
  // Only a party with a node of its own can do without a host.
  if (desired.host.empty() && (party == nullptr || (party->host && party->state != "joining")))
    return desired.invalid(name + " has no node; name its host, or run `tally node add " + name
                           + "`");
  list_entry change{.name = name};
  if (const std::string tier(to_string(*desired.tier)); !party || party->tier != tier)
    change.tier = tier;
  if (!desired.host.empty() && (!party || party->host != desired.host))
    change.host = desired.host;
  if (desired.key && (!party || party->key != desired.key->hex()))
    change.key = desired.key->hex();
  return change.tier || change.host || change.key ? std::optional(change) : std::nullopt;
}

std::string open_list_text(const api::party_change& open, const api::party_list& present) {
  return fmt::format("List {} has {} of {} votes ({})", open.list.substr(0, list_digits),
                     open.votes.size(), present.quorum, joined(open.votes));
}

class party_command : public node_change {
public:
  party_command(const party_options& options, const invocation& args)
      : node_change(options.change, args), options_(options) {}

  result<void> read_parties() {
    TALLYMESH_TRY(present_, latest_parties(client().target(), options_.list));
    return {};
  }

  result<bool> set() {
    TALLYMESH_TRY(const auto entries, read_party_table(options_.file));
    change_list changes;
    for (const auto& entry : entries) {
      TALLYMESH_TRY(auto change, difference(entry, present_));
      if (change) changes.push_back(std::move(*change));
    }
    return propose(std::move(changes));
  }

  result<bool> add() {
    TALLYMESH_TRY(auto entry, make_party_entry("cannot add it", options_.name, options_.tier,
                                               options_.host, ""));
    if (!options_.key_file.empty()) {
      TALLYMESH_TRY(entry.key, public_key_in(options_.key_file));
    }
    TALLYMESH_TRY(const auto change, difference(entry, present_));
    // A party that exists exactly as given is no error, so the command can be repeated.
    if (change && find_party(present_, entry.name) != nullptr)
      return end("refused", "the name " + entry.name + " is taken; see `tally party list`");
    return propose(change ? change_list{*change} : change_list());
  }

  result<bool> change_tier() {
    TALLYMESH_CHECK(parse_tier(options_.tier));
    TALLYMESH_TRY(const auto* party, member_named(present_, options_.name));
    if (party->tier == options_.tier) return propose({});
    return propose({{.name = party->party, .tier = options_.tier}});
  }

  result<bool> move() {
    TALLYMESH_TRY(const auto* party, member_named(present_, options_.name));
    if (party->host == options_.host) return propose({});
    return propose({{.name = party->party, .host = options_.host}});
  }

  result<bool> rekey() {
    TALLYMESH_TRY(const auto key, public_key_in(options_.key_file));
    TALLYMESH_TRY(const auto* party, member_named(present_, options_.name));
    if (party->key == key.hex()) return propose({});
    return propose({{.name = party->party, .key = key.hex()}});
  }

  result<bool> remove() {
    change_list changes;
    for (const auto& name : std::set(options_.names.begin(), options_.names.end())) {
      if (const auto* party = find_party(present_, name); party && party->state == "left")
        continue;
      TALLYMESH_CHECK(member_named(present_, name));
      changes.push_back({.name = name, .leave = true});
      if (options_.change.force) changes.back().force = true;
    }
    return propose(std::move(changes));
  }

  result<bool> approve() {
    if (options_.list.empty()) return show_open_lists();
    for (const auto& open : present_.changes) {
      TALLYMESH_TRY(const auto digest, digest_of(open.parties));
      if (digest.starts_with(options_.list)) return decide(open.parties);
      // The node labels this list with the digest that the user has named, but its entries have
      // another one.
      if (open.list.starts_with(options_.list))
        return make_error(errc::damaged, now().answer.node
                                             + " shows other changes than those of this list; "
                                               "ask another node");
    }
    return end("refused", "no such list is open. It may be decided already, see `tally party "
                          "list`, or its votes have lapsed");
  }

private:
  result<bool> propose(change_list changes) {
    if (changes.empty())
      return end("in_force", "the parties are as given, so no vote is needed");
    if (changes.size() > contracts::parties::max_at_once)
      return make_error(
          errc::too_large,
          fmt::format("{} parties would change, but one vote can change {}; split "
                      "them, and vote on each part",
                      changes.size(), contracts::parties::max_at_once));
    // The contract demands this order, so that the same changes always have the same digest.
    std::ranges::sort(changes, {}, &list_entry::name);
    return decide(changes);
  }

  result<bool> decide(const change_list& changes) {
    TALLYMESH_TRY(const auto digest, digest_of(changes));
    const auto list = digest.substr(0, list_digits);
    const auto counted = changes.size() == 1 ? "1 party" : grouped(changes.size()) + " parties";
    plan planned{"change " + counted + " (list " + list + ")", now().voters(), now().alive()};
    for (const auto& each : changes)
      planned.details.push_back(describe(each, present_));
    record("list", json::string(digest));
    record("parties", json_tree(changes));
    if (!show_plan([&] { return planned; })) return false;
    TALLYMESH_TRY(const bool decided, vote("set_parties", {{"parties", json_tree(changes)}},
                                           "`tally party approve " + list + "`"));
    if (!decided) return false;
    bool needs_tokens = false;
    for (const auto& change : changes) {
      const auto* party = find_party(present_, change.name);
      const bool arrives = change.host && (party == nullptr || party->host != change.host);
      needs_tokens = needs_tokens || arrives;
      if (party && party->host && (arrives || change.leave.value_or(false)))
        forget_tokens(*party->host, change.name);
    }
    return end("in_force",
               counted + " changed"
                   + (needs_tokens
                          ? ". The host creates the first token with `tally party token`"
                          : ""));
  }

  bool show_open_lists() {
    record("lists", json_tree(present_.changes));
    for (const auto& open : present_.changes) {
      say(open_list_text(open, present_) + ":");
      for (const auto& each : open.parties)
        say("  " + describe(each, present_));
    }
    if (!present_.complete) say("Older lists are not shown.");
    return end("planned",
               present_.changes.empty()
                   ? "No list waits for votes"
                   : "Nothing was voted for. To vote, run `tally party approve LIST`");
  }

  const party_options& options_;
  api::party_list present_;
};

// --- without a vote

void print_parties(const api::party_list& all, output_format format) {
  const bool has_display_names = std::ranges::any_of(
      all.parties, [](const auto& x) { return x.display_name.has_value(); });
  std::vector<std::vector<cell>> lines;
  for (const auto& party : all.parties) {
    const auto text = [](const std::optional<std::string>& attribute) {
      return attribute ? cell(printable(*attribute)) : cell::missing();
    };
    const std::string state = party.state;
    lines.push_back({printable(party.party), printable(party.tier), text(party.host),
                     text(party.role),
                     cell(state, state == "suspended" ? colour::red : colour::none),
                     party.key ? text(party.key->substr(0, 12)) : cell::missing(),
                     limits_text(party.bytes_per_day, party.gas_per_second)});
    if (has_display_names)
      lines.back().emplace_back(printable(party.display_name.value_or("")));
  }
  std::vector<column> columns{{"party"}, {"tier"}, {"host"},  {"own node"},
                              {"state"}, {"key"},  {"limits"}};
  if (has_display_names) columns.push_back({"display name"});
  print_table(std::cout, columns, lines, format);
  if (format != output_format::table || all.changes.empty()) return;
  std::cout << '\n';
  for (const auto& open : all.changes)
    std::cout << printable(open_list_text(open, all)) << ".\n";
  std::cout << "`tally party approve` shows what they would change.\n";
}

result<api::party_list> ask_for_parties(const gateway_options& where) {
  TALLYMESH_TRY(const auto gateways, answering_gateways(where, ""));
  return client::connection(gateways.front().target).parties();
}

/// The gateway at which the host's administrator acts for a hosted party.
result<gateway> gateway_of_host(gateway_options where, const api::party_list& all,
                                const std::string& name) {
  TALLYMESH_TRY(const auto* party, member_named(all, name));
  if (!party->host)
    return make_error(errc::conflict, name
                                          + " has no host, because it runs a node; see `tally "
                                            "node budget` and `tally account token`");
  if (!where.node.empty() && where.node != party->host)
    return make_error(errc::forbidden, "the host of " + name + " is " + *party->host);
  // Each node has its own saved token of `admin`, and we need that of the host. A token from
  // --token is used at the node that the user has chosen.
  if (where.token.empty()) where.node = *party->host;
  auto host = find_gateway(where);
  if (!host)
    return make_error(host.error().code, "only an administrator of the host " + *party->host
                                             + " can do this, but " + host.error().context);
  return host;
}

result<exit_code> limit_party(const party_options& options, const invocation& args) {
  TALLYMESH_TRY(auto arguments, limit_arguments(options.bytes_per_day, options.gas_per_second));
  arguments["name"] = options.name;
  TALLYMESH_TRY(const auto all, ask_for_parties(options.where));
  TALLYMESH_TRY(const auto host, gateway_of_host(options.where, all, options.name));
  client::connection client(host.target);
  return act(client, {"mesh", "limit_party", std::move(arguments)}, args);
}

std::string admin_of(const std::string& party) { return first_account + ("@" + party); }

/// The parties that nodes of the mesh directory host, and whose `admin` has no token there.
result<std::vector<std::string>> parties_without_token(const gateway_options& where,
                                                       const api::party_list& all) {
  if (!where.url.empty())
    return make_error(errc::bad_config, "with --url, name the parties that get a token");
  TALLYMESH_TRY(const auto hosts, nodes_here(where.mesh));
  std::vector<std::string> names;
  for (const auto& host : hosts) {
    if (!where.node.empty() && where.node != host) continue;
    TALLYMESH_TRY(const auto config,
                  configs::load_node(fs::path(where.mesh) / host / "node.toml"));
    TALLYMESH_TRY(const auto tokens, configs::token_list::load(config.gateway.tokens_file));
    for (const auto& party : all.parties)
      if (party.host == host
          && std::ranges::count(tokens.entries(), admin_of(party.party),
                                &configs::token_list::entry::account)
                 == 0)
        names.push_back(party.party);
  }
  return names;
}

/// Creates the token of the party's `admin`. This makes the former token invalid. So if that
/// one is saved in the mesh directory, we replace the file even without --save.
result<api::new_token> create_token(const gateway& host, const std::string& party, bool save) {
  if (save && (host.directory.empty() || ::access(host.directory.c_str(), W_OK) != 0))
    return make_error(errc::bad_config, "--save needs a mesh directory that you can write");
  TALLYMESH_TRY(auto created, client::connection(host.target).new_token(admin_of(party), {}));
  const auto file = token_file(host.directory, admin_of(party));
  if (save || (!host.directory.empty() && ::access(file.c_str(), W_OK) == 0))
    TALLYMESH_CHECK(configs::replace_file(file, created.token + "\n"));
  return created;
}

result<exit_code> create_tokens(const party_options& options, const invocation& args) {
  const auto& where = options.where;
  TALLYMESH_TRY(const auto all, ask_for_parties(where));
  TALLYMESH_TRY(const auto names,
                options.names.empty() ? parties_without_token(where, all) : options.names);
  json::array listed;
  std::vector<std::vector<cell>> lines;
  std::optional<error> failure; // the tokens so far must still be shown
  std::set<std::string> caught_up_hosts;
  for (const auto& name : names) {
    auto host = gateway_of_host(where, all, name);
    // A host that lags may not know a new party yet. A fresh read waits until it has caught up.
    if (host && caught_up_hosts.insert(host->node).second)
      if (const auto latest = latest_parties(host->target); !latest) host = latest.error();
    const auto created = host ? create_token(*host, name, options.save) : host.error();
    if (!created) {
      failure = created.error();
      break;
    }
    listed.push_back(
        {{"account", admin_of(name)}, {"node", host->node}, {"token", created->token}});
    lines.push_back({admin_of(name), host->node,
                     options.save ? "saved for --as " + admin_of(name) : created->token});
  }
  if (args.json())
    print_json(listed);
  else if (!lines.empty())
    print_table(std::cout, {{"account"}, {"host"}, {"token"}}, lines, args.output);
  else if (!failure)
    std::cerr
        << "Each party that is hosted here has a token. To replace one, name the party.\n";
  if (failure) return *failure;
  return exit_code::ok;
}

using party_options_ptr = std::shared_ptr<party_options>;

command& declare_vote(command& to, const party_options_ptr& options,
                      result<bool> (party_command::*run)()) {
  declare_voting(to, options->change);
  to.on_run([options, run](const invocation& args) {
    if (!options->list.empty()
        && (options->list.size() < list_digits || !from_hex(options->list)))
      return report(make_error(
          errc::bad_config, fmt::format("LIST has at least {} hexadecimal digits; `tally party "
                                        "approve` shows the open lists",
                                        list_digits)));
    party_command change(*options, args);
    if (const auto connected = change.connect(); !connected) return report(connected.error());
    if (const auto read = change.read_parties(); !read) return report(read.error());
    const auto done = (change.*run)();
    return done ? change.code() : report(done.error());
  });
  return to;
}

void add_votes(command& party, const party_options_ptr& options) {
  const auto with_name = [&](command& to) -> command& {
    to.argument("NAME", options->name, "Name of the party");
    return to;
  };
  declare_vote(
      party.add(
          "set",
          "Vote to admit or change the parties of a table, all or none.\nIt has the columns "
          "name, tier, host and perhaps key, as for `tally init --parties`.\nUp to 500 rows "
          "can differ from the mesh. Parties that it does not name stay as they are.",
          {"tally party set platforms.csv --dry-run", "tally party set platforms.csv"}),
      options, &party_command::set)
      .argument("FILE", options->file, "CSV file");
  declare_vote(party.add("approve",
                         "Vote for a list that another voter has proposed.\nWithout LIST, only "
                         "shows the open lists and what they would change.",
                         {"tally party approve",
                          "tally party approve 6f1c0e52a9b34d7788c1e0f4b25a9d36"}),
               options, &party_command::approve)
      .optional_argument("LIST", options->list, "Digest of the list");

  auto& add = with_name(declare_vote(
      party.add("add",
                "Vote to admit one party.\nWith --key, its host cannot change its accounts or "
                "spend its money.",
                {"tally party add mall --tier level3 --host service",
                 "tally party add bank --tier level2 --host hq --key bank.key.pub"}),
      options, &party_command::add));
  add.required_option("--tier", options->tier, "level1, level2, level3 or service");
  add.required_option("--host", options->host, "The node that serves it");
  add.option("--key", options->key_file,
             "Public key of its account `admin`, made by `tally account key`");

  with_name(declare_vote(
                party.add("tier", "Vote to change the tier of a party, with or without a node.",
                          {"tally party tier mall level2"}),
                options, &party_command::change_tier))
      .argument("TIER", options->tier, "level1, level2, level3 or service");
  with_name(declare_vote(
                party.add("move",
                          "Vote to move a party to another host.\nIt keeps its name, accounts, "
                          "rows and balance, and needs new tokens, logins and webhooks.\nFor a "
                          "node of its own, run `tally node add` with its name.",
                          {"tally party move mall coop"}),
                options, &party_command::move))
      .argument("HOST", options->host, "The node that serves it from now on");
  with_name(declare_vote(party.add("rekey",
                                   "Vote to set or replace the key of a hosted party's account "
                                   "`admin`.\nThe keys of its other accounts end.",
                                   {"tally party rekey bank --key bank.key.pub"}),
                         options, &party_command::rekey))
      .required_option("--key", options->key_file, "The new public key");

  auto& remove = declare_vote(
      party.add(
          "remove",
          "Vote that hosted parties leave for good.\nTheir rows stay, and their names are "
          "never used again.",
          {"tally party remove mall --dry-run", "tally party remove mall"}),
      options, &party_command::remove);
  remove.arguments("NAME", options->names, "Names of the parties");
  remove.flag("--force", options->change.force,
              "Also with unsettled money, which stays in the books");
}

void add_commands_of_hosts(command& party, const party_options_ptr& options) {
  const auto running = [options](auto run) {
    return [options, run](const invocation& args) {
      const auto code = run(*options, args);
      return code ? *code : report(code.error());
    };
  };
  auto& token = party.add(
      "token",
      "As a host, create the token of a party's account `admin`.\nA former one ends at once. "
      "Without NAME: for each party here that has none yet.",
      {"tally party token mall", "tally party token --save",
       "tally party token -o csv > tokens.csv"});
  token.optional_arguments("NAME", options->names, "Names of the parties");
  token.flag("--save", options->save, "Keep the tokens in the mesh directory, for --as");
  options->where.declare(token, /*with_node=*/true);
  token.on_listing(running(create_tokens));

  auto& limit = party.add(
      "limit",
      "As a host, limit what a party can use of your node's quotas.\nThe limit is for all its "
      "accounts together. `tally node usage` shows the party as @NAME.",
      {"tally party limit mall --bytes-per-day 500MiB",
       "tally party limit mall --gas-per-second none"});
  limit.argument("NAME", options->name, "Name of the party");
  limit.option("--bytes-per-day", options->bytes_per_day, "A size such as 500MiB, or none");
  limit.option("--gas-per-second", options->gas_per_second,
               "1000000 gas is about a millisecond of execution; or none");
  options->where.declare(limit, /*with_node=*/true);
  limit.on_run(running(limit_party));
}

} // namespace

} // namespace tallymesh::tally::membership

namespace tallymesh::tally {

void add_party(command& program) {
  const auto options = std::make_shared<membership::party_options>();
  auto& party = program.add(
      "party",
      "List, admit, move and remove parties that have no node.\nA party has a name, a tier, "
      "accounts, rights, deliveries and a balance. Each node is a party, and\ncan host others. "
      "A quorum of voters decides on changes. The exit code is 0 when the change is\n"
      "in force, and 1 if it is refused or needs more votes.",
      {"tally party list", "tally party set platforms.csv",
       "tally party add mall --tier level3 --host service"});
  auto& list = party.add("list", "List all parties, and the changes that wait for votes.",
                         {"tally party list", "tally party list -o json"});
  options->where.declare(list, /*with_node=*/true);
  list.on_listing([options](const invocation& args) {
    const auto all = membership::ask_for_parties(options->where);
    if (!all) return report(all.error());
    if (args.json())
      print_json(*all);
    else
      membership::print_parties(*all, args.output);
    return exit_code::ok;
  });
  membership::add_votes(party, options);
  membership::add_commands_of_hosts(party, options);
}

} // namespace tallymesh::tally
