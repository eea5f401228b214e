// `tally console`: prints the address of a node's console, and a link that logs in.
#include "tools/common/mesh.hpp"
#include "tools/tally/groups.hpp"

#include <iostream>

namespace tallymesh::tally {

/// A browser is usually on another machine than a node that listens on all addresses.
static std::string browser_url(const gateway& at) {
  if (at.directory.empty()) return at.target.url();
  auto target = at.target;
  if (const auto config = configs::load_node(at.directory / "node.toml");
      config && !config->gateway.listen.is_loopback() && !config->gateway.hosts.empty())
    target.host = config->gateway.hosts.front();
  return target.url();
}

static exit_code run_console(const place& where, const invocation& args) {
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

void add_console(command& program) {
  const auto where = std::make_shared<place>();
  auto& console = program.add(
      "console", "Print a link that logs in to the console in a browser.\nThe link works once.",
      {"tally console", "tally console --node coop --as chen-jie"});
  where->declare_for_nodes(console, true);
  console.on_run([where](const invocation& args) { return run_console(*where, args); });
}

} // namespace tallymesh::tally
