// `tally console`: prints the address of a node's console, and a link that logs in. Also the
// commands of `tally account` that manage logins.
#include "messages/base/clock.hpp"
#include "tools/common/mesh.hpp"
#include "tools/tally/groups.hpp"

#include <iostream>

namespace tallymesh::tally {

/// The URL of the gateway for a browser. We reach a node that listens on all addresses by a
/// loopback address, but the browser is usually on another machine. So we take the first host
/// name from the node's configuration, if it has one.
static std::string browser_url(const gateway& at) {
  if (at.directory.empty()) return at.target.url();
  auto target = at.target;
  if (const auto config = configs::load_node(at.directory / "node.toml");
      config && !config->gateway.listen.is_loopback() && !config->gateway.hosts.empty())
    target.host = config->gateway.hosts.front();
  return target.url();
}

static exit_code run_console(const gateway_options& where, const invocation& args) {
  const auto at = find_gateway(where);
  if (!at) return report(at.error());
  client::connection client(at->target);
  const auto answer = client.new_login_link();
  if (!answer) return report(answer.error());
  const auto url = browser_url(*at), link = url + answer->path;
  if (args.json())
    print_json(json::value{{"console", url + "/"}, {"link", link}});
  else
    std::cout << "The console is at " << url << "/\nThis link logs in as "
              << printable(answer->account) << ". It works once, within "
              << answer->valid_s / 60 << " minutes:\n\n  " << printable(link) << '\n';
  return exit_code::ok;
}

namespace {

struct login_options {
  gateway_options where;
  std::string account;
};

exit_code run_invite(const login_options& options, const invocation& args) {
  const auto at = find_gateway(options.where);
  if (!at) return report(at.error());
  const auto answer = client::connection(at->target).invite(options.account);
  if (!answer) return report(answer.error());
  const auto link = browser_url(*at) + answer->path;
  if (args.json())
    print_json(json::value{{"account", answer->account}, {"link", link}});
  else
    std::cout << "This link sets the password of " << printable(answer->account)
              << ". It works once, within " << answer->valid_s / 3600 << " hours:\n\n  "
              << printable(link) << '\n';
  return exit_code::ok;
}

exit_code run_reset_login(const login_options& options, const invocation& args) {
  return print_answer(
      options.where, args,
      [&](client::connection& client) { return client.reset_login(options.account); },
      [&](const api::nothing&) {
        std::cout << "ended the password, the invitation and the sessions of "
                  << options.account << '\n';
      });
}

void print_credentials(const api::credential_list& credentials) {
  constexpr int ms_per_day = 86'400'000;
  const auto time_cell = [](const std::optional<std::int64_t>& ms) {
    return ms ? cell(time_text(*ms)) : cell::missing();
  };
  std::vector<std::vector<cell>> lines;
  for (const auto& credential : credentials)
    lines.push_back(
        {printable(credential.account), printable(credential.kind),
         std::to_string(wall_clock_ms() / ms_per_day - credential.created_ms / ms_per_day),
         time_cell(credential.last_used_ms), time_cell(credential.expires_ms),
         credential.invited_by ? printable(*credential.invited_by) : cell::missing(),
         credential.stale || credential.locked_until_ms
             ? cell(credential.stale ? "stale" : "locked", colour::yellow)
             : cell("ok")});
  print_table(std::cout,
              {{"account"},
               {"kind"},
               {"days old"},
               {"last used"},
               {"expires"},
               {"invited by"},
               {"state"}},
              lines);
}

exit_code run_credentials(const login_options& options, const invocation& args) {
  return print_answer(options.where, args, &client::connection::credentials, print_credentials);
}

} // namespace

void add_logins(command& accounts) {
  const auto add = [&](const std::string& name, const char* help, bool takes_account,
                       auto run) {
    const auto options = std::make_shared<login_options>();
    auto& added =
        accounts.add(name, help, {"tally account " + name + (takes_account ? " li-na" : "")});
    if (takes_account) added.argument("NAME", options->account, "Name of the account");
    options->where.declare(added, /*with_node=*/true);
    added.on_run([options, run](const invocation& args) { return run(*options, args); });
  };
  add("invite",
      "Print a link that sets a password for the console.\nThe former password and the "
      "sessions of the account end at once.",
      /*takes_account=*/true, run_invite);
  add("reset-login",
      "End the password, invitation and sessions of an account.\nIts token stays valid.",
      /*takes_account=*/true, run_reset_login);
  add("credentials", "List tokens and passwords, with their age and last use.",
      /*takes_account=*/false, run_credentials);
}

void add_console(command& program) {
  const auto where = std::make_shared<gateway_options>();
  auto& console = program.add(
      "console", "Print a link that logs in to the console in a browser.\nThe link works once.",
      {"tally console", "tally console --node coop --as chen-jie"});
  where->declare_for_nodes(console, /*with_node=*/true);
  console.on_run([where](const invocation& args) { return run_console(*where, args); });
}

} // namespace tallymesh::tally
