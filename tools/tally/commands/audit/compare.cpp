// `tally compare`. If the mesh directory has all members, it asks each for its digests.
// Otherwise it orders them through the chain, which needs only one node.
#include "tools/tally/commands/audit/compare.hpp"

#include "contracts/builtin/reconciliation.hpp"
#include "messages/base/limits.hpp"
#include "tools/common/operations.hpp"
#include "tools/tally/certificates/signature_wait.hpp"
#include "tools/tally/commands/settle/settle.hpp"
#include "tools/tally/groups.hpp"

#include <algorithm>
#include <iostream>
#include <mutex>
#include <numeric>
#include <set>

namespace tallymesh::tally {

namespace {

struct compare_options {
  gateway_options where;
  std::uint64_t timeout_s = 30;
};

/// With more tables, each one gets a line instead of a column.
constexpr std::size_t max_table_columns = 5;

std::string records_of(const node_digest& node, const std::string& table) {
  const auto found = node.tables.find(table);
  return found == node.tables.end() ? "-" : grouped(found->second.records);
}

/// One line for each table, one column for each node.
void print_tables(const std::vector<node_digest>& nodes, const std::set<std::string>& tables) {
  std::vector<column> columns = {{"table"}};
  for (const auto& each : nodes)
    columns.push_back({each.node, true});
  std::vector<std::vector<cell>> lines;
  for (const auto& name : tables) {
    auto& line = lines.emplace_back();
    line.emplace_back(name);
    for (const auto& each : nodes)
      line.emplace_back(records_of(each, name));
  }
  print_table(std::cout, columns, lines);
  std::cout << '\n';
}

void print_comparison(const std::vector<node_digest>& nodes, const node_comparison& verdict) {
  std::set<std::string> tables;
  for (const auto& each : nodes)
    for (const auto& [name, ignored] : each.tables)
      tables.insert(name);
  if (tables.size() > max_table_columns) {
    print_tables(nodes, tables);
    tables.clear();
  }
  std::vector<column> columns = {{"node"}, {"height", true}};
  for (const auto& each : tables)
    columns.push_back({each, true});
  columns.push_back({"records", true});
  columns.push_back({"execution"});
  std::vector<std::vector<cell>> lines;
  for (const auto& node : nodes) {
    auto& line = lines.emplace_back();
    line.emplace_back(node.node);
    line.emplace_back(node.failure ? "-" : grouped(node.height));
    for (const auto& name : tables)
      line.emplace_back(records_of(node, name));
    std::uint64_t sum = 0;
    for (const auto& [name, state] : node.tables)
      sum += state.records;
    line.emplace_back(node.failure ? "-" : grouped(sum));
    line.emplace_back(node.failure ? "-" : node.execution.substr(0, 12));
  }
  print_table(std::cout, columns, lines);
  std::cout << '\n';
  if (verdict.identical)
    std::cout << painted(colour::green, "identical") << '\n';
  else
    std::cout << painted(colour::red, verdict.complete ? "different" : "not compared") << '\n';
  for (const auto& each : verdict.differences)
    std::cout << "  " << printable(each) << '\n';
}

json::value as_json(const std::vector<node_digest>& nodes, const node_comparison& verdict) {
  json::array list;
  for (const auto& node : nodes) {
    json::array tables;
    for (const auto& [name, state] : node.tables)
      tables.push_back({{"table", name}, {"records", state.records}, {"digest", state.digest}});
    list.push_back({{"node", node.node},
                    {"height", node.height},
                    {"salt_digest", node.salt_digest},
                    {"execution", node.execution},
                    {"tables", std::move(tables)}});
    if (node.failure) list.back().get_object()["error"] = node.failure->context;
  }
  json::array differences;
  for (const auto& each : verdict.differences)
    differences.emplace_back(each);
  const char* outcome = verdict.complete ? "different" : "not compared";
  if (verdict.identical) outcome = "identical";
  return {{"verdict", outcome},
          {"nodes", std::move(list)},
          {"differences", std::move(differences)}};
}

/// One line for each currency whose balances on this node do not add up to zero. Nothing if the
/// account may not read all balances.
result<std::optional<std::vector<std::string>>> find_imbalances(const std::string& node,
                                                                client::connection& client) {
  std::optional<std::vector<std::string>> imbalances;
  const auto currencies = list_table(client, "settlement.currencies", {}, 1000);
  if (!currencies && currencies.error().reason == "missing_scope") return imbalances;
  if (!currencies) return currencies.error();
  if (!currencies->empty()) {
    TALLYMESH_TRY(const bool reads_all, reads_all_books(client));
    if (!reads_all) return imbalances;
  }
  imbalances.emplace();
  for (const auto& each : *currencies) {
    const auto name = text_at(each, "currency");
    const auto accounts =
        list_table(client, "settlement.accounts", {{"currency", name}}, limits::max_members);
    if (!accounts) return accounts.error();
    const auto sum = sum_of_balances(*accounts);
    if (sum != "0.0000")
      imbalances->push_back(node + ": the balances in " + name + " add up to "
                            + sum.value_or("an invalid number") + ", expected 0");
  }
  return imbalances;
}

/// `signature`: a row of reconciliation.signatures, for an order of this table. For an order of
/// all tables, its field "digests" has the whole answer. For one table, that field has only the
/// digest of the salt, and the result is in other fields.
result<api::table_digests> digests_in(const json::value& signature, std::string_view table) {
  if (table == contracts::reconciliation::all_tables)
    return api::parse<api::table_digests>(text_at(signature, "digests"));
  TALLYMESH_TRY(const auto salt, parse_json(text_at(signature, "digests")));
  api::table_digests digests;
  digests.salt_digest = text_at(salt, "salt_digest");
  auto& state = digests.tables.emplace_back();
  state.table = table;
  state.records = static_cast<std::uint64_t>(number_at(signature, "records"));
  state.digest = text_at(signature, "content");
  return digests;
}

/// Collects the digests of all members, and compares them. Digests are comparable only at the
/// same height, and the mesh keeps writing. `ask_each` therefore chooses a height, waits until
/// the nodes have it, and asks each for its digests at that height. `ask_through_chain` submits
/// an order instead, which all nodes answer for the same block.
///
/// A node that is slow or stopped is not a difference. The result is then "not compared".
class mesh_comparison {
public:
  mesh_comparison(gateway own, membership::overview members, std::chrono::seconds timeout)
      : gateway_(std::move(own)), client_(gateway_.target), overview_(std::move(members)),
        deadline_(std::chrono::steady_clock::now() + timeout) {}

  void ask_each(const std::vector<gateway>& gateways) {
    auto clients = clients_of(gateways);
    // An attempt returns true if no further one is needed: it has a result, or fewer than two
    // nodes have answered, so that there is nothing to compare.
    const auto attempt = [&] {
      const auto answers = read_digests(clients, await_height(clients));
      nodes.clear();
      for (std::size_t i = 0; i < answers.size(); ++i)
        nodes.push_back(node_digest::from(gateways[i].node, answers[i]));
      verdict = compare(nodes);
      return verdict.complete || count_of(answers) < 2;
    };
    // --timeout does not include the time for reading the tables. We add that of the first
    // attempt only; if each attempt moved the deadline, the attempts might never end.
    if (!attempt() && clock::now() < deadline_ + reading_time_) {
      deadline_ += reading_time_;
      poll_until(time_left(), std::chrono::milliseconds(200), attempt);
    }
    for (std::size_t i = 0; verdict.complete && i < clients.size(); ++i)
      if (!nodes[i].failure) check_books(gateways[i].node, clients[i]);
  }

  result<void> ask_through_chain() {
    TALLYMESH_TRY(const auto not_ordered,
                  read_through_chain(contracts::reconciliation::all_tables));
    verdict = compare(nodes);
    if (not_ordered) { // nobody was asked
      verdict.differences = {*not_ordered};
      for (const auto& name : overview_.missing())
        verdict.differences.push_back(name + ": " + state_of(name));
    }
    add_attested_differences();
    if (!not_ordered && verdict.complete) check_books(gateway_.node, client_);
    return {};
  }

  /// Fills `nodes`. If the digests could not be ordered, it returns why.
  result<std::optional<std::string>> read_through_chain(std::string_view table) {
    result<std::string> id = std::string();
    repeat([&] {
      id = order(table);
      return id || id.error().code != errc::overloaded;
    });
    if (!id) {
      for (const auto& name : overview_.members())
        nodes.push_back(node_digest::from(name, make_error(errc::unavailable, state_of(name))));
      return std::optional(id.error().context);
    }
    result<bool> is_done = true;
    // An error of `collect` also ends the wait.
    await_signatures(client_, time_left(), [&](const api::status&) {
      is_done = collect(*id, table);
      return signature_state{.is_complete = !is_done || *is_done,
                             .has_own = has_answered(gateway_.node)};
    });
    if (!is_done) return is_done.error();
    return std::optional<std::string>();
  }

  std::vector<node_digest> nodes;
  node_comparison verdict;
  bool has_added_balances = false; ///< at one node at least; the digests cover the others

private:
  using clock = std::chrono::steady_clock;

  static std::ptrdiff_t count_of(const auto& answers) {
    return std::ranges::count_if(answers,
                                 [](const auto& answer) { return answer.has_value(); });
  }

  std::chrono::milliseconds time_left() const {
    return std::chrono::ceil<std::chrono::milliseconds>(deadline_ - clock::now());
  }

  void repeat(const std::function<bool()>& is_done) {
    progress bar("asked", 0);
    std::uint64_t asked = 0;
    poll_until(time_left(), std::chrono::milliseconds(200), [&] {
      bar.update(++asked, "waiting for all nodes");
      return is_done();
    });
  }

  struct common_height {
    std::uint64_t height = 0;
    std::vector<result<api::status>> states; ///< errors for the nodes that have not reached it
  };

  /// Chooses the newest block of any node, and waits until all have it. It chooses again only
  /// when more nodes answer, so that writes do not move the goal.
  common_height await_height(std::vector<client::connection>& clients) {
    common_height out;
    std::ptrdiff_t max_answered = 0;
    repeat([&] {
      out.states = ask_all(clients, &client::connection::status);
      const auto answered = count_of(out.states);
      const bool more_nodes_answer = answered > max_answered;
      max_answered = std::max(max_answered, answered);
      for (const auto& each : out.states)
        if (each && more_nodes_answer) out.height = std::max(out.height, each->height);
      for (auto& each : out.states)
        if (each && each->height < out.height)
          each =
              make_error(errc::unavailable, "it is at height " + std::to_string(each->height)
                                                + ", others at " + std::to_string(out.height));
      return count_of(out.states) == std::ssize(clients) || answered < 2;
    });
    return out;
  }

  /// All nodes read their rows at the same time, however long that takes.
  std::vector<result<api::table_digests>> read_digests(std::vector<client::connection>& clients,
                                                       const common_height& at) {
    const auto began = clock::now();
    std::mutex mutex;
    std::optional<progress> bar;
    std::vector<std::uint64_t> rows_read(clients.size());
    const auto answers =
        ask_all(clients, [&](client::connection& client) -> result<api::table_digests> {
          // `ask_all` passes references into `clients`, so the address gives us the index.
          const auto number = static_cast<std::size_t>(&client - clients.data());
          if (!at.states[number]) return at.states[number].error();
          return client.digests_at(at.height, [&](const api::digest_page& page) {
            const std::lock_guard lock(mutex);
            if (!bar) bar.emplace("rows read", page.rows_stored * count_of(at.states));
            rows_read[number] = page.rows_read;
            bar->update(std::reduce(rows_read.begin(), rows_read.end()));
          });
        });
    reading_time_ = clock::now() - began;
    return answers;
  }

  bool has_answered(const std::string& name) const {
    const auto found = std::ranges::find(nodes, name, &node_digest::node);
    return found != nodes.end() && !found->failure;
  }

  std::string state_of(const std::string& name) const {
    return gateway_.node + " sees it as \"" + membership::state_of(overview_.node(name)).text
           + "\"";
  }

  /// Returns the id of the order. Errors: overloaded if a later attempt can succeed.
  result<std::string> order(std::string_view table) {
    TALLYMESH_TRY(overview_, membership::read_overview(client_));
    if (overview_.alive() < overview_.answer.quorum)
      return make_error(errc::overloaded, "the others cannot be asked, because " + gateway_.node
                                              + " sees no quorum");
    // The order needs a salt, and we pass zeros. It need not be random, because the nodes add a
    // secret salt of their own.
    TALLYMESH_TRY(const auto receipt, perform(client_, {"reconciliation",
                                                        "certify",
                                                        {{"table", std::string(table)},
                                                         {"salt", digest().hex()}}}));
    if (receipt.ok) return receipt.event_text("certificate");
    if (receipt.detail == "busy")
      return make_error(errc::overloaded,
                        "the nodes are still working on this account's last order");
    if (receipt.detail == "too_often")
      return make_error(errc::conflict,
                        "this account or its node has ordered too many comparisons and "
                        "certificates within an hour; try again later");
    return make_error(errc::conflict, "the order was refused: " + receipt.explanation());
  }

  /// True if all members have answered.
  result<bool> collect(const std::string& id, std::string_view table) {
    TALLYMESH_TRY(
        const auto rows,
        list_table(client_, contracts::reconciliation::signatures_table, {{"id", id}}));
    TALLYMESH_TRY(overview_, membership::read_overview(client_));
    nodes.clear();
    bool have_all_answered = true;
    for (const auto& name : overview_.members()) {
      const auto row =
          std::ranges::find(rows, name, [](const auto& x) { return text_at(x, "by"); });
      have_all_answered &= row != rows.end();
      nodes.push_back(node_digest::from(
          name, row == rows.end() ? make_error(errc::unavailable, state_of(name))
                                  : digests_in(*row, table)));
    }
    return have_all_answered;
  }

  /// A node that computes other results halts, so it never answers our order, and would only
  /// count as not compared. But it has signed its execution digest before, and that shows the
  /// difference.
  void add_attested_differences() {
    for (const auto& each : nodes)
      if (each.failure && overview_.node(each.node).state == "differs")
        add_difference(each.node + " has signed another execution digest than "
                       + gateway_.node);
  }

  void check_books(const std::string& node, client::connection& client) {
    const auto imbalances = find_imbalances(node, client);
    // A node can have stopped just after it gave its digests. That is no difference, so
    // "identical" becomes "not compared", and a difference that was found stays.
    if (!imbalances) {
      verdict.differences.push_back(
          node + ": cannot read the accounts: " + imbalances.error().context);
      if (verdict.identical) verdict.identical = verdict.complete = false;
      return;
    }
    if (!*imbalances) return;
    has_added_balances = true;
    for (const auto& each : **imbalances)
      add_difference(each);
  }

  void add_difference(std::string line) {
    verdict.differences.push_back(std::move(line));
    verdict.identical = false;
    verdict.complete = true;
  }

  const gateway gateway_;
  client::connection client_;
  membership::overview overview_;
  clock::time_point deadline_;
  clock::duration reading_time_{}; ///< of the last attempt
};

result<exit_code> run_compare(const compare_options& options, const invocation& args) {
  TALLYMESH_TRY(const auto answering, membership::answering_gateways(options.where, ""));
  client::connection client(answering.front().target);
  TALLYMESH_TRY(const auto now, membership::read_overview(client));
  mesh_comparison job(answering.front(), now, std::chrono::seconds(options.timeout_s));
  if (const auto all = gateways_of_all(options.where, now); !all.empty())
    job.ask_each(all);
  else
    TALLYMESH_CHECK(job.ask_through_chain());
  if (args.json()) {
    auto answer = as_json(job.nodes, job.verdict);
    answer.get_object()["balances_checked"] = job.has_added_balances;
    print_json(answer);
  } else {
    print_comparison(job.nodes, job.verdict);
    if (job.verdict.identical && !job.has_added_balances)
      std::cerr << "the balances were compared but not added up, because this account may not "
                   "read all of them\n";
  }
  if (job.verdict.complete) return job.verdict.identical ? exit_code::ok : exit_code::differs;
  if (job.nodes.size() < 2) return make_error(errc::unavailable, "the mesh has only one node");
  return make_error(
      errc::unavailable,
      "not all nodes could be compared within " + std::to_string(options.timeout_s)
          + " s. Check `tally status` for a stopped node, or use a higher --timeout");
}

} // namespace

std::vector<gateway> gateways_of_all(const gateway_options& where,
                                     const membership::overview& now) {
  if (!where.url.empty() || !where.token.empty() || !where.node.empty()) return {};
  auto gateways = find_gateways(where);
  if (!gateways) return {};
  std::vector<std::string> names;
  for (const auto& each : *gateways)
    names.push_back(each.node);
  return now.members_besides(names).empty() ? std::move(*gateways) : std::vector<gateway>();
}

result<std::vector<node_digest>> digests_through_chain(const gateway& own,
                                                       const membership::overview& now,
                                                       const std::string& table,
                                                       std::chrono::seconds timeout) {
  mesh_comparison job(own, now, timeout);
  TALLYMESH_TRY(const auto not_ordered, job.read_through_chain(table));
  if (not_ordered) return make_error(errc::unavailable, *not_ordered);
  return std::move(job.nodes);
}

void add_compare(command& program) {
  const auto options = std::make_shared<compare_options>();
  auto& compared = program.add(
      "compare",
      "Check that all nodes have identical data.\nCompares all tables of all voters and "
      "observers, and the digest of the complete history, at\none height, and checks that the "
      "balances add up to zero, if you may read them all.\nOne account at one node is enough. "
      "Prints `identical`; or "
      "`different` with the nodes and tables that differ (exit code 1); or\n`not compared` "
      "with the nodes that did not answer (exit code 2).",
      {"tally compare", "tally compare --mesh mesh --timeout 60 -o json",
       "tally compare --url https://hq.example.com:8700 --token TOKEN"});
  compared.timeout_option(
      options->timeout_s,
      "How long to wait for all nodes, besides the time for reading the tables", 0, 3600);
  options->where.declare_for_nodes(compared, /*with_node=*/true);
  compared.on_run([options](const invocation& args) {
    const auto code = run_compare(*options, args);
    return code ? *code : report(code.error());
  });
}

} // namespace tallymesh::tally
