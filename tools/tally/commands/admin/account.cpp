// `tally account ...`: the accounts of a party, their tokens and their keys.
#include "configs/tokens.hpp"
#include "contracts/execution/builtin_rows.hpp"
#include "messages/base/clock.hpp"
#include "tools/common/operations.hpp"
#include "tools/common/public_key_file.hpp"
#include "tools/tally/groups.hpp"

#include <algorithm>
#include <iostream>
#include <unistd.h>

namespace tallymesh::tally {

namespace {

struct account_options {
  gateway_options where;
  std::string name, key_file, other_node, tokens_file, display_name;
  std::uint64_t days = 0; ///< 0: the token does not end
  std::string bytes_per_day, gas_per_second;
  std::vector<std::string> roles, named_roles, scopes;
  bool admin = false, save = false;
};
using options_ptr = std::shared_ptr<account_options>;

/// Explains the codes of the contract `mesh` (contracts/builtin/mesh/accounts.hpp).
std::string_view advice_on(std::string_view code) {
  static constexpr std::pair<std::string_view, std::string_view> explanations[] = {
      {"accounts", "only an administrator of the party can change its accounts"},
      {"bad_name", "a name is a lower-case letter, then letters, digits and -"},
      {"name_taken", "this name is in use, or was: names are never reused, because a successor "
                     "would inherit rights and rows"},
      {"too_many_accounts", "the party has as many accounts as it can have"},
      {"bad_role", "a role is a lower-case letter, then letters, digits and -; only "
                   "administrators have the role admin"},
      {"bad_display_name",
       "a display name has no @, no invisible characters, and no space at either end"},
      {"too_many_roles", "an account can have 32 roles"},
      {"no_such_role",
       "the account does not have this role; `tally account list` shows its roles"},
      {"bad_scope", "a scope is metrics, read, decrypt, write, settle or erase; the last five "
                    "can name a contract, as in write:crm"},
      {"too_many_scopes", "an account can have 64 scopes"},
      {"no_such_scope",
       "the account does not have this scope; `tally account list` shows its scopes"},
      {"scope_is_included",
       "the account would keep this scope, because it is an administrator, or has a wider "
       "scope; `tally account list` shows its scopes"},
      {"last_administrator", "the party would have no administrator left"},
      {"unknown_node", "there is no such other node"},
      {"moving", "the party's own node is starting; admit the account elsewhere when it runs"},
      {"hosted",
       "the accounts of a hosted party have no limits of their own; its host can limit "
       "the whole party"},
      {"no_key",
       "another node accepts only signed operations, so the account needs a key first: "
       "tally account rekey NAME --key FILE.pub"},
  };
  for (const auto& [name, meaning] : explanations)
    if (name == code) return meaning;
  return {};
}

/// An account of the caller's party, and the gateway at which the caller changes it.
struct managed_account {
  gateway at;
  std::string name, party;

  std::string full_name() const { return name + "@" + party; }
};

/// "li-na@hq" names the party; otherwise it is that of --as, or of --node.
result<managed_account> find_account(const account_options& options) {
  auto where = options.where;
  const auto separator = options.name.find('@');
  const auto party = separator == std::string::npos ? "" : options.name.substr(separator + 1);
  // The name has a party, but neither --url nor --as says whose administrator we are. If the
  // party has a node in the mesh directory, we ask that node. Otherwise we act as an account of
  // that party, such as admin@mall, and `find_gateway` looks for the node that keeps its token.
  if (!party.empty() && where.url.empty() && where.account.find('@') == std::string::npos) {
    TALLYMESH_TRY(const auto nodes, nodes_here(where.mesh, with_retired::yes));
    if (std::ranges::count(nodes, party) > 0)
      where.node = party;
    else
      where.account += "@" + party;
  }
  TALLYMESH_TRY(auto at, find_gateway(where));
  TALLYMESH_TRY(const auto caller, client::connection(at.target).whoami());
  if (!party.empty() && party != caller.home)
    return make_error(errc::forbidden, "only an administrator of " + party
                                           + " can change its accounts, not " + caller.account);
  at.node = caller.node;
  return managed_account{std::move(at), options.name.substr(0, separator), caller.home};
}

/// Calls an action of `mesh`. Prints why it was refused.
std::optional<client::receipt> change(client::connection& client, std::string_view action,
                                      json::object arguments) {
  const auto receipt = perform(client, {"mesh", std::string(action), std::move(arguments)});
  if (!receipt) {
    report(receipt.error());
    return std::nullopt;
  }
  if (receipt->ok) return *receipt;
  const auto meaning = advice_on(receipt->detail);
  std::cerr << "tally: refused: "
            << (meaning.empty() ? printable(receipt->explanation()) : std::string(meaning))
            << '\n';
  return std::nullopt;
}

// --- keys

exit_code run_key(const account_options& options, const invocation& args) {
  const auto key = signing_key::generate();
  const auto file = options.key_file, shared = file + ".pub";
  if (const auto saved = key.save(file); !saved) return report(saved.error());
  const auto text = std::string(public_label) + key.public_part().hex() + "\n";
  if (const auto saved = configs::replace_file(shared, text); !saved)
    return report(saved.error());
  if (args.json())
    print_json(json::value{{"private", file}, {"public", shared}});
  else
    std::cout
        << "private key " << file
        << ": keep it secret. It is for --sign-with, or --decrypt-with of a backup"
        << "\npublic key  " << shared
        << ": an administrator needs it for --key of an account, or --encrypt-to of a backup\n";
  return exit_code::ok;
}

// --- tokens

/// Returns the name of an account as the tokens file of `node` has it: "li-na" for an account
/// of the node's own party, and "li-na@mall" for all others. `party` is assumed if `account`
/// names none.
std::string name_at_node(const std::string& account, const std::string& party,
                         const std::string& node) {
  const auto full = account.find('@') == std::string::npos ? account + "@" + party : account;
  return full.ends_with("@" + node) ? full.substr(0, full.find('@')) : full;
}

std::optional<configs::token_day> last_day_of(const account_options& options) {
  if (options.days == 0) return std::nullopt;
  const auto today = std::chrono::floor<std::chrono::days>(wall_clock());
  return configs::token_day(today + std::chrono::days(options.days));
}

/// Checks that --save can write. Call it before creating the token, because a new token ends
/// the former one.
result<void> check_saving(const account_options& options, const gateway& at) {
  if (!options.save) return {};
  if (at.directory.empty())
    return make_error(errc::bad_config, "--save needs a mesh directory, not --url");
  if (::access(at.directory.c_str(), W_OK) == 0) return {};
  return make_error(errc::storage, "--save cannot write in " + at.directory.string());
}

error lost_token(const account_options& options, const std::string& cause) {
  return make_error(errc::storage,
                    cause + ", so the new token of " + options.name
                        + " is lost, and no former one is valid. An administrator creates "
                          "another with `tally account token "
                        + options.name + "`, if necessary with --file");
}

/// Call it after printing a token. It fails if the output was lost and the token was not saved.
exit_code confirm_output(const account_options& options) {
  // With --file, --save has no effect, so the output is the only copy of the token.
  if (std::cout.flush() || (options.save && options.tokens_file.empty())) return exit_code::ok;
  return report(lost_token(options, "cannot write to standard output"));
}

result<std::string> new_token(const account_options& options, const gateway& at,
                              client::connection& client) {
  client::parameters query;
  if (const auto day = last_day_of(options))
    query.emplace_back("last_day", configs::text_of(*day));
  TALLYMESH_TRY(const auto answer, client.new_token(options.name, query));
  auto token = answer.token;
  if (answer.unrecorded.value_or(false))
    std::cerr
        << "warning: the former token has ended, but the chain has not recorded this yet. "
           "The node keeps trying;\nuntil then, a restored backup would accept that token\n";
  const auto file = token_file(at.directory, options.name);
  // Even without --save, we replace a token that was saved earlier. It has just ended, and
  // would lock its user out. If that fails, it is no error, because the new token is printed.
  if (!options.save && (at.directory.empty() || ::access(file.c_str(), W_OK) != 0))
    return token;
  const auto saved = configs::replace_file(file, token + "\n");
  if (!saved && options.save) return lost_token(options, saved.error().context);
  return token;
}

void print_token(const account_options& options, const gateway& at, const std::string& token) {
  if (options.save) {
    std::cout << "token saved in " << token_file(at.directory, options.name).string()
              << "; use it with --as " << options.name << '\n';
    return;
  }
  std::cerr << "The token of " << options.name << " at " << at.node
            << ". It is shown once; use it as TALLYMESH_TOKEN or --token:\n";
  std::cout << token << '\n';
}

/// Warns of the passwords that were set by invitations of the account `name`. Whoever has
/// stolen an administrator's token can have set passwords with it, and a new token does not end
/// these.
void name_invited_accounts(client::connection& client, const std::string& name) {
  const auto credentials = client.credentials();
  if (!credentials) return; // only administrators see them
  std::vector<std::string> accounts;
  for (const auto& credential : *credentials)
    if (const auto inviter = credential.invited_by.value_or("");
        credential.kind == "password" && (inviter == name || inviter.starts_with(name + "@")))
      accounts.push_back(credential.account);
  if (!accounts.empty())
    std::cerr << "passwords that were set by invitations of " << name
              << " stay valid: " << printable(joined(accounts))
              << "\nafter a theft, end them with `tally account reset-login`\n";
}

exit_code run_token(const account_options& command_line, const invocation& args) {
  auto options = command_line;
  if (!options.tokens_file.empty()) {
    const auto token =
        configs::renew_token(options.tokens_file, options.name, last_day_of(options));
    if (!token) return report(token.error());
    std::cout << *token << '\n';
    return confirm_output(options);
  }
  const auto at = find_gateway(options.where);
  if (!at) return report(at.error());
  if (const auto possible = check_saving(options, *at); !possible)
    return report(possible.error());
  client::connection client(at->target);
  const auto caller = client.whoami();
  if (!caller) return report(caller.error());
  options.name = name_at_node(options.name, caller->home, caller->node);
  // This must come first. If the caller replaces its own token, `client` can ask nothing
  // afterwards.
  name_invited_accounts(client, options.name);
  const auto token = new_token(options, *at, client);
  if (!token) return report(token.error());
  if (args.json())
    print_json(json::value{{"account", options.name}, {"node", at->node}, {"token", *token}});
  else
    print_token(options, *at, *token);
  return confirm_output(options);
}

// --- accounts

json::array roles_of(const account_options& options) {
  return json::array(options.roles.begin(), options.roles.end());
}

/// Each --scope can have several, separated by commas.
json::array scopes_of(const account_options& options) {
  json::array scopes;
  for (const auto& scope_list : options.scopes)
    for (const auto name : contracts::names_in(scope_list))
      scopes.emplace_back(name);
  return scopes;
}

/// Only a warning, because an account can get its scopes before the contract is approved.
void warn_of_unknown_contracts(const account_options& options, client::connection& client) {
  if (options.scopes.empty()) return;
  const auto listed_contracts = client.contracts();
  for (const auto& text : scopes_of(options))
    if (const auto scope = contracts::account_scope::from_text(text.get_string());
        listed_contracts && scope && !scope->contract.empty()
        && std::ranges::none_of(*listed_contracts, [&](const auto& each) {
             return each.contract == scope->contract;
           }))
      std::cerr << "warning: the mesh has no contract " << scope->contract << " yet\n";
}

exit_code run_add(const account_options& command_line, const invocation& args) {
  if (command_line.admin && !command_line.scopes.empty())
    return report(make_error(errc::bad_config,
                             "an administrator has all scopes; leave out --admin or --scope"));
  auto options = command_line;
  const auto account = find_account(command_line);
  if (!account) return report(account.error());
  const auto* at = &account->at;
  options.name = name_at_node(account->name, account->party, at->node);
  if (const auto possible = check_saving(options, *at); !possible)
    return report(possible.error());
  json::object arguments{
      {"name", account->name}, {"admin", options.admin}, {"roles", roles_of(options)}};
  if (!options.scopes.empty()) arguments["scopes"] = scopes_of(options);
  if (!options.key_file.empty()) {
    const auto key = public_key_in(options.key_file);
    if (!key) return report(key.error());
    arguments["key"] = key->hex();
  }
  client::connection client(at->target);
  warn_of_unknown_contracts(options, client);
  const auto receipt = change(client, "add_account", std::move(arguments));
  if (!receipt) return exit_code::differs;
  const auto token = new_token(options, *at, client);
  if (!token) {
    report(token.error());
    std::cerr << "The account was added. Create its token with: tally account token "
              << options.name << '\n';
    return exit_code::failed;
  }
  if (args.json()) {
    print_json(json::value{
        {"account", account->full_name()}, {"height", receipt->height}, {"token", *token}});
    return confirm_output(options);
  }
  std::cout << "added " << account->full_name() << " at height " << receipt->height << '\n';
  if (!options.admin && options.scopes.empty())
    std::cerr << "It can only read, without decrypting. For more, see `tally account grant "
                 "--help`.\n";
  print_token(options, *at, *token);
  return confirm_output(options);
}

/// Changes one thing and prints `done`, such as "disabled li-na@hq at height 17".
exit_code run_change(const account_options& options, const invocation& args,
                     json::object fields, const std::string& done,
                     std::string_view action = "change_account") {
  const auto account = find_account(options);
  if (!account) return report(account.error());
  client::connection client(account->at.target);
  fields["name"] = account->name;
  warn_of_unknown_contracts(options, client);
  const auto receipt = change(client, action, std::move(fields));
  if (!receipt) return exit_code::differs;
  if (args.json())
    print_json(*receipt);
  else
    std::cout << done << ' ' << account->full_name() << " at height " << receipt->height
              << '\n';
  return exit_code::ok;
}

/// `action`: grant or revoke.
exit_code run_rights(const account_options& command_line, const invocation& args,
                     const std::string& action) {
  auto options = command_line;
  options.roles.insert(options.roles.end(), command_line.named_roles.begin(),
                       command_line.named_roles.end());
  auto names = options.roles;
  for (const auto& scope : options.scopes)
    names.push_back("the scope " + scope);
  if (names.empty())
    return report(
        make_error(errc::bad_config, "name a role, or a scope such as --scope write:crm"));
  return run_change(options, args,
                    {{action, roles_of(options)}, {action + "_scopes", scopes_of(options)}},
                    action == "grant" ? "gave " + printable(joined(names)) + " to"
                                      : "took " + printable(joined(names)) + " from");
}

exit_code run_display_name(const account_options& options, const invocation& args) {
  json::object fields;
  if (!options.display_name.empty()) fields["display_name"] = options.display_name;
  return run_change(options, args, std::move(fields), "changed the display name of",
                    "set_display_name");
}

exit_code run_rekey(const account_options& options, const invocation& args) {
  const auto key = public_key_in(options.key_file);
  if (!key) return report(key.error());
  return run_change(options, args, {{"key", key->hex()}}, "replaced the key of");
}

exit_code run_admit(const account_options& options, const invocation& args) {
  const auto code = run_change(options, args, {{"admit", options.other_node}},
                               "admitted at " + options.other_node + ":");
  if (code == exit_code::ok && !args.json())
    std::cout << "next: an administrator of " << options.other_node
              << " creates a token there: tally account token " << options.name << " --node "
              << options.other_node << '\n';
  return code;
}

exit_code run_limit(const account_options& options, const invocation& args) {
  auto limits = limit_arguments(options.bytes_per_day, options.gas_per_second);
  if (!limits) return report(limits.error());
  return run_change(options, args, std::move(*limits), "changed the limits of");
}

/// Highlights the scopes if they let the account erase or move money.
cell scopes_cell(const api::account_summary& account) {
  using enum contracts::permission;
  const auto scopes = contracts::scope_set::from_texts(account.scopes);
  const auto text =
      account.admin ? "all, also settle and erase" : printable(joined(account.scopes));
  if (text.empty()) return cell::missing();
  return scopes.allows(settle) || scopes.allows(erase) ? cell(text, colour::yellow)
                                                       : cell(text);
}

void print_accounts(const api::account_list& accounts) {
  const bool has_display_names =
      std::ranges::any_of(accounts, [](const auto& x) { return x.display_name.has_value(); });
  std::vector<std::vector<cell>> lines;
  for (const auto& account : accounts) {
    auto roles = account.roles;
    if (account.admin) roles.insert(roles.begin(), "admin");
    lines.push_back({printable(account.account),
                     roles.empty() ? cell::missing() : printable(joined(roles)),
                     scopes_cell(account),
                     account.active ? cell("active") : cell("disabled", colour::yellow),
                     account.key ? "yes" : "no", printable(joined(account.admitted)),
                     limits_text(account.bytes_per_day, account.gas_per_second)});
    if (has_display_names)
      lines.back().emplace_back(printable(account.display_name.value_or("")));
  }
  std::vector<column> columns{{"account"},          {"roles"}, {"scopes"}, {"state"}, {"key"},
                              {"also admitted at"}, {"limits"}};
  if (has_display_names) columns.push_back({"display name"});
  print_table(std::cout, columns, lines);
}

exit_code run_list(const account_options& options, const invocation& args) {
  return print_answer(options.where, args, &client::connection::accounts, print_accounts);
}

} // namespace

void add_account(command& program) {
  auto& group = program.add(
      "account",
      "Add, change and list the accounts of a party.\nChanges are in force from the "
      "next operation on, in the whole mesh, without a restart.",
      {"tally account add li-na", "tally account list", "tally account disable li-na"});
  const auto sub = [&](const char* name, const char* help, std::vector<std::string> examples,
                       exit_code (*run)(const account_options&, const invocation&)) {
    const auto options = std::make_shared<account_options>();
    auto& subcommand = group.add(name, help, std::move(examples));
    subcommand.on_run([options, run](const invocation& args) { return run(*options, args); });
    return std::pair<command&, options_ptr>(subcommand, options);
  };
  static constexpr const char* scope_help =
      "metrics, read, decrypt, write, settle or erase; write:crm is for one contract";
  const auto of_account = [&](auto& command_and_options) {
    command_and_options.first.argument("NAME", command_and_options.second->name,
                                       "Name of the account, such as li-na or li-na@hq");
  };
  {
    auto add = sub("add",
                   "Add an account to your party and print its token.\nWithout --scope, it can "
                   "only read, and not decrypt.",
                   {"tally account add li-na --role clerk --scope write:crm,decrypt:crm",
                    "tally account add prometheus --scope metrics",
                    "tally account add importer --scope write --node coop --save",
                    "tally account add erp --scope write --as admin@mall --save",
                    "tally account add li-na --key li-na.key.pub"},
                   run_add);
    of_account(add);
    add.first.flag("--admin", add.second->admin,
                   "Let it change the accounts of the party; it has all scopes");
    add.first.option("--scope", add.second->scopes, scope_help);
    add.first.option("--role", add.second->roles,
                     "A role that contracts name; can be repeated");
    add.first.option("--key", add.second->key_file,
                     "Its public key, made by `tally account key`");
    add.first.option("--days", add.second->days, "Days until the token ends", 1, 3650);
    add.first.flag("--save", add.second->save,
                   "Keep the token in the mesh directory, for --as");
    add.second->where.declare(add.first, /*with_node=*/true);
  }
  {
    auto list = sub("list", "List the accounts of your party.",
                    {"tally account list --node coop"}, run_list);
    list.second->where.declare(list.first, /*with_node=*/true);
  }
  {
    auto grant =
        sub("grant",
            "Give roles or scopes to an account.\nContracts give rights to roles, and scopes "
            "cap these rights:\n"
            "  metrics  see the state of the node\n  read     read rows; each scope below "
            "includes this\n  decrypt  see and compare encrypted fields\n"
            "  write    store, delete and distribute rows, and call actions\n  settle   move "
            "money, also by an action\n  erase    erase rows with their history, also by an "
            "action\n"
            "`tally account explain` shows what a table needs.",
            {"tally account grant li-na clerk", "tally account grant li-na --scope write:crm"},
            [](const account_options& options, const invocation& args) {
              return run_rights(options, args, "grant");
            });
    auto revoke =
        sub("revoke", "Take roles or scopes from an account.",
            {"tally account revoke li-na clerk", "tally account revoke li-na --scope erase"},
            [](const account_options& options, const invocation& args) {
              return run_rights(options, args, "revoke");
            });
    for (auto* each : {&grant, &revoke}) {
      of_account(*each);
      each->first.optional_arguments("ROLE", each->second->roles, "Names of the roles");
      each->first.option("--role", each->second->named_roles, "The same as ROLE");
      each->first.option("--scope", each->second->scopes, scope_help);
      each->second->where.declare(each->first, /*with_node=*/true);
    }
  }
  {
    auto naming = sub("display-name",
                      "Give an account a name for people, which lists show beside its own.",
                      {"tally account display-name li-na 'Li Na'"}, run_display_name);
    of_account(naming);
    naming.first.optional_argument("TEXT", naming.second->display_name,
                                   "Up to 64 characters; without it, the name is removed");
    naming.second->where.declare(naming.first, /*with_node=*/true);
  }
  {
    auto disable =
        sub("disable", "Take all rights from an account. Its rows and its history stay.",
            {"tally account disable li-na"},
            [](const account_options& options, const invocation& args) {
              return run_change(options, args, {{"active", false}}, "disabled");
            });
    of_account(disable);
    disable.second->where.declare(disable.first, /*with_node=*/true);
  }
  {
    auto enable = sub("enable", "Give a disabled account its rights back.",
                      {"tally account enable li-na"},
                      [](const account_options& options, const invocation& args) {
                        return run_change(options, args, {{"active", true}}, "enabled");
                      });
    of_account(enable);
    enable.second->where.declare(enable.first, /*with_node=*/true);
  }
  {
    auto limit = sub("limit",
                     "Limit what an account can use of its node's quotas.\nBeyond a limit, its "
                     "operations get the status 429. Without one, an account can use\nhalf of "
                     "what is left of the node's budget. See also `tally node usage`.",
                     {"tally account limit importer --bytes-per-day 500MiB",
                      "tally account limit importer --gas-per-second 10000000",
                      "tally account limit importer --bytes-per-day none"},
                     run_limit);
    of_account(limit);
    limit.first.option("--bytes-per-day", limit.second->bytes_per_day,
                       "A size such as 500MiB, or none");
    limit.first.option("--gas-per-second", limit.second->gas_per_second,
                       "1000000 gas is about a millisecond of execution; or none");
    limit.second->where.declare(limit.first, /*with_node=*/true);
  }
  {
    auto token =
        sub("token",
            "Create a new token. The former one ends at once.\nWho can write the files of a "
            "node can "
            "also use --file, for example if the last administrator has lost the token.",
            {"tally account token li-na --days 90", "tally account token li-na@hq --node coop",
             "tally account token admin@mall --node service --save",
             "tally account token admin --file /etc/tallymesh/hq/tokens"},
            run_token);
    of_account(token);
    token.first.option("--days", token.second->days, "Days until the token ends", 1, 3650);
    token.first.flag("--save", token.second->save,
                     "Keep the token in the mesh directory, for --as");
    token.first.option("--file", token.second->tokens_file,
                       "Change this tokens file of a node directly");
    token.second->where.declare(token.first, /*with_node=*/true);
  }
  add_logins(group);
  {
    auto key = sub(
        "key", "Create a pair of keys, for an account that signs, or for encrypted backups.",
        {"tally account key li-na.key"}, run_key);
    key.first.argument("FILE", key.second->key_file, "Private key file to create");
  }
  {
    auto rekey = sub("rekey", "Replace the public key of an account.",
                     {"tally account rekey li-na --key li-na.key.pub"}, run_rekey);
    of_account(rekey);
    rekey.first.required_option("--key", rekey.second->key_file, "The new public key");
    rekey.second->where.declare(rekey.first, /*with_node=*/true);
  }
  {
    auto admit = sub("admit",
                     "Let an account use the gateway of a second node.\nThere it must sign its "
                     "operations, so that node cannot write for it. Its rights stay the same,\n"
                     "and that node's administrators can read with them.",
                     {"tally account admit li-na@hq --node coop"}, run_admit);
    of_account(admit);
    admit.first.required_option("--node", admit.second->other_node, "The second node");
    admit.second->where.declare(admit.first, /*with_node=*/false);
  }
  {
    auto dismiss = sub("dismiss", "Let an account no longer use the gateway of a second node.",
                       {"tally account dismiss li-na@hq --node coop"},
                       [](const account_options& options, const invocation& args) {
                         return run_change(options, args, {{"dismiss", options.other_node}},
                                           "dismissed from " + options.other_node + ":");
                       });
    of_account(dismiss);
    dismiss.first.required_option("--node", dismiss.second->other_node, "The second node");
    dismiss.second->where.declare(dismiss.first, /*with_node=*/false);
  }
}

} // namespace tallymesh::tally
