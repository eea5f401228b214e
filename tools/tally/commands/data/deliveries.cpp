// `tally delivery send` sends a row to recipients; `tally delivery list` shows who has received
// it.
#include "contracts/builtin/distribution.hpp"
#include "contracts/model/contract.hpp"
#include "messages/base/clock.hpp"
#include "tools/common/operations.hpp"
#include "tools/tables/source/rows.hpp"
#include "tools/tally/groups.hpp"

#include <algorithm>
#include <iostream>
#include <map>
#include <set>

namespace tallymesh::tally {

namespace {

struct delivery_options {
  gateway_options where;
  std::string table, recipient;
  bool late = false;
  std::uint64_t limit = 1000;
};

/// With more recipients, the table shows counts instead of a column for each.
constexpr std::size_t max_columns = 8;

struct delivery {
  std::string state;
  std::int64_t number = 0, deadline_ms = 0, ended_ms = 0;

  /// Handed over after the deadline, or still open after it.
  bool late(std::int64_t now) const {
    if (deadline_ms == 0 || state == "superseded" || state == "party_left") return false;
    return (state == "handed_over" ? ended_ms : now) > deadline_ms;
  }
};

struct record {
  std::string table, row;
  auto operator<=>(const record&) const = default;
};

using by_recipient = std::map<std::string, delivery>;

std::string recipient_of(const json::value& row) {
  const auto account = text_at(row, "account");
  return (account.empty() ? "" : account + "@") + text_at(row, "party");
}

/// The newest delivery of each row to each recipient. Keeps only the rows that were distributed
/// last.
class delivery_matrix {
public:
  explicit delivery_matrix(const delivery_options& options) : options_(options) {}

  /// Nobody waits for an open delivery to a party that has left.
  std::string state_of(const json::value& row) const {
    const auto state = text_at(row, "state"), party = text_at(row, "party");
    if (state != "handed_over" && departed.contains(party)) return "party_left";
    const auto inbox = applied.find(party);
    return contracts::distribution::state_of(state, number_at(row, "number"),
                                             inbox == applied.end() ? 0 : inbox->second);
  }
  void add(const json::value& row) {
    const auto to = recipient_of(row);
    if (!options_.recipient.empty() && options_.recipient != to
        && options_.recipient != text_at(row, "party"))
      return;
    if (!options_.table.empty() && options_.table != text_at(row, "table")) return;
    // The key is missing if this account cannot read the row.
    const auto unnamed =
        "hidden, " + text_at(row, "party") + " " + std::to_string(number_at(row, "number"));
    const record subject{text_at(row, "table"), text_at(row, "row", unnamed)};
    if (!takes_new_rows && !all_.contains(subject)) return;
    auto& [height, deliveries] = all_[subject];
    height = std::max(height, number_at(row, "height"));
    auto& newest = deliveries[to];
    if (number_at(row, "number") >= newest.number)
      newest = {state_of(row), number_at(row, "number"), number_at(row, "deadline_ms"),
                number_at(row, "handed_over_ms")};
    // This bounds the memory. We let the map grow to twice the limit, so that the cost of
    // `keep_newest` is spread over many rows.
    if (all_.size() > 2 * options_.limit) keep_newest();
  }
  void finish() {
    if (all_.size() > options_.limit) keep_newest();
    for (const auto& [row, entry] : all_) {
      records[row] = entry.second;
      for (const auto& [to, ignored] : entry.second)
        recipients.insert(to);
    }
  }

  std::map<record, by_recipient> records;
  std::set<std::string> recipients;
  std::set<std::string> departed;              ///< parties that have left
  std::map<std::string, std::int64_t> applied; ///< of each inbox
  bool is_truncated = false;                   ///< some rows were left out
  bool takes_new_rows = true; ///< if not, `add` only completes the rows that are kept

private:
  void keep_newest() {
    is_truncated = true;
    std::vector<std::int64_t> heights;
    for (const auto& [row, entry] : all_)
      heights.push_back(entry.first);
    const auto last_kept = heights.begin() + static_cast<std::ptrdiff_t>(options_.limit - 1);
    std::nth_element(heights.begin(), last_kept, heights.end(), std::greater<>());
    const auto lowest = *last_kept;
    std::erase_if(all_, [&](const auto& each) { return each.second.first < lowest; });
    // Several rows can have the lowest height: remove the surplus.
    for (auto at = all_.begin(); at != all_.end() && all_.size() > options_.limit;)
      at = at->second.first == lowest ? all_.erase(at) : std::next(at);
  }

  const delivery_options& options_;
  std::map<record, std::pair<std::int64_t, by_recipient>> all_; ///< with the highest height
};

using contracts::distribution::deliveries_table;

result<void> read_recipients(client::connection& client, delivery_matrix& into) {
  TALLYMESH_TRY(const auto inboxes, list_table(client, contracts::distribution::inboxes_table));
  for (const auto& inbox : inboxes)
    into.applied[text_at(inbox, "party")] = number_at(inbox, "applied");
  TALLYMESH_TRY(const auto all, client.parties());
  for (const auto& each : all.parties)
    if (each.state == "left") into.departed.insert(each.party);
  return {};
}

/// Reads deliveries by party or by table if an index allows it, otherwise all.
result<void> read_all(client::connection& client, const delivery_options& options,
                      delivery_matrix& into) {
  TALLYMESH_CHECK(read_recipients(client, into));
  client::parameters conditions;
  if (!options.recipient.empty())
    // The recipient is "party" or "account@party". Without an @, `npos + 1` is 0, which gives
    // the whole text.
    conditions.emplace_back("party", options.recipient.substr(options.recipient.find('@') + 1));
  else if (!options.table.empty())
    conditions.emplace_back("table", options.table);
  return client.each_row(deliveries_table, conditions, [&](const client::row& row) {
    into.add(row.fields);
    return true;
  });
}

/// Reads late deliveries by indexes, so the time does not depend on the total number.
result<void> read_late(client::connection& client, std::int64_t now, delivery_matrix& into) {
  TALLYMESH_CHECK(read_recipients(client, into));
  const auto add_if_late = [&](const client::row& stored) {
    const auto& row = stored.fields;
    const delivery candidate{into.state_of(row), number_at(row, "number"),
                             number_at(row, "deadline_ms"), number_at(row, "handed_over_ms")};
    if (candidate.late(now)) into.add(row);
    return true;
  };
  // The chain marks a delivery as late only when it is handed over. Those that are still open
  // after their deadline have no mark, so we also read the open ones of each party that has an
  // inbox.
  TALLYMESH_CHECK(client.each_row(deliveries_table, {{"late", "true"}}, add_if_late));
  for (const auto& [party, applied] : into.applied)
    TALLYMESH_CHECK(
        client.each_row(deliveries_table, {{"party", party}, {"state", "open"}}, add_if_late));
  return {};
}

/// Deliveries come party by party. So the matrix can drop a row as old, and get it back with a
/// new delivery to a later party, but without the earlier ones. A second reading adds these.
result<void> read_matrix(client::connection& client, const delivery_options& options,
                         std::int64_t now, delivery_matrix& into) {
  const auto read = [&] {
    return options.late ? read_late(client, now, into) : read_all(client, options, into);
  };
  TALLYMESH_CHECK(read());
  if (!into.is_truncated) return {};
  into.takes_new_rows = false;
  return read();
}

/// A misspelt table or party matches no delivery, and must not look as if nothing were late.
result<void> check_delivery_filters(client::connection& client,
                                    const delivery_options& options) {
  if (!options.table.empty()) {
    // We ask for the rights to the table only to get the error for an unknown one.
    const auto rights = client.access(options.table, {}, {});
    if (!rights && rights.error().code != errc::forbidden) return rights.error();
  }
  if (options.recipient.empty()) return {};
  const auto party = options.recipient.substr(options.recipient.find('@') + 1);
  TALLYMESH_TRY(const auto known, client.parties());
  if (std::ranges::count(known.parties, party, &api::party_summary::party) > 0) return {};
  return make_error(errc::not_found, "--recipient: there is no party " + printable(party)
                                         + "; expected a party or account@party");
}

cell cell_of(const delivery& delivery, std::int64_t now) {
  static const std::map<std::string, std::string> words = {{"handed_over", "handed over"},
                                                           {"party_left", "party left"}};
  const auto found = words.find(delivery.state);
  auto text = found == words.end() ? delivery.state : found->second;
  if (delivery.late(now)) return {text + ", late", colour::red};
  return {text, delivery.state == "handed_over" ? colour::green : colour::none};
}

void print_columns(const delivery_matrix& all, std::int64_t now) {
  std::vector<column> columns = {{"table"}, {"record"}};
  for (const auto& each : all.recipients)
    columns.push_back({each});
  std::vector<std::vector<cell>> lines;
  for (const auto& [subject, deliveries] : all.records) {
    auto& line = lines.emplace_back();
    line = {subject.table, subject.row};
    for (const auto& each : all.recipients) {
      const auto found = deliveries.find(each);
      line.push_back(found == deliveries.end() ? cell("-") : cell_of(found->second, now));
    }
  }
  print_table(std::cout, columns, lines);
}

/// One line for each row: the number of deliveries in each state, and the late recipients.
void print_counts(const delivery_matrix& all, std::int64_t now) {
  std::vector<std::vector<cell>> lines;
  for (const auto& [subject, deliveries] : all.records) {
    std::map<std::string, std::size_t> count;
    std::string late;
    for (const auto& [to, each] : deliveries) {
      ++count[each.state];
      if (each.late(now)) late += (late.empty() ? "" : ", ") + to;
    }
    lines.push_back(
        {subject.table, subject.row, std::to_string(deliveries.size()),
         std::to_string(count["pending"]), std::to_string(count["applied"]),
         std::to_string(count["handed_over"]),
         cell(late.empty() ? "-" : late, late.empty() ? colour::none : colour::red)});
  }
  print_table(std::cout,
              {{"table"},
               {"record"},
               {"recipients", true},
               {"pending", true},
               {"applied", true},
               {"handed over", true},
               {"late"}},
              lines);
}

json::array as_json(const delivery_matrix& all, std::int64_t now) {
  json::array out;
  for (const auto& [subject, deliveries] : all.records)
    for (const auto& [to, each] : deliveries)
      out.push_back(json::object{{"table", subject.table},
                                 {"row", subject.row},
                                 {"recipient", to},
                                 {"number", each.number},
                                 {"state", each.state},
                                 {"deadline_ms", each.deadline_ms},
                                 {"late", each.late(now)}});
  return out;
}

exit_code run_deliveries(const delivery_options& options, const invocation& args) {
  const auto at = find_gateway(options.where);
  if (!at) return report(at.error());
  client::connection client(at->target);
  const auto now = wall_clock_ms();
  delivery_matrix all(options);
  const auto read = read_matrix(client, options, now, all);
  if (!read) return report(read.error());
  all.finish();
  if (all.records.empty())
    if (const auto checked = check_delivery_filters(client, options); !checked)
      return report(checked.error());
  if (args.json())
    print_json(as_json(all, now));
  else if (all.records.empty())
    std::cout << (options.late ? "nothing is late\n" : "nothing was distributed\n");
  else if (all.recipients.size() <= max_columns)
    print_columns(all, now);
  else
    print_counts(all, now);
  if (all.is_truncated)
    std::cerr << "showing only the " << options.limit
              << " rows that were distributed last; use --table, --recipient or --late to "
                 "select, or a higher --limit\n";
  return options.late && !all.records.empty() ? exit_code::differs : exit_code::ok;
}

struct distribute_options {
  gateway_options where;
  std::string table, key;
  std::vector<std::string> recipients;
  std::uint64_t deadline_s = 0;
};

/// Sorts the recipients into tiers, parties and accounts.
json::object recipients_of(const distribute_options& options) {
  json::object to;
  const auto add = [&](const char* kind, const std::string& name) {
    if (!to.contains(kind)) to[kind] = json::array();
    to[kind].get_array().emplace_back(name);
  };
  for (const auto& each : options.recipients)
    if (each.find('@') != each.npos)
      add("account", each);
    else if (contracts::tier_named(each))
      add("tier", each);
    else
      add("party", each);
  if (options.deadline_s > 0) to["within_s"] = static_cast<std::int64_t>(options.deadline_s);
  return to;
}

exit_code run_distribute(const distribute_options& options, const invocation& args) {
  const auto table = table_name::from_text(options.table);
  if (!table) return report(table.error());
  json::array key;
  for (auto& each : key_parts(options.key))
    key.emplace_back(std::move(each));
  return act(options.where, table->contract, "distribute",
             {{"table", table->table}, {"key", std::move(key)}, {"to", recipients_of(options)}},
             args);
}

} // namespace

void add_deliveries(command& program) {
  auto& group = program.add("delivery", "Distribute rows, and follow who has received them.",
                            {"tally delivery send orders.orders sd,mall,A-17 --to level3",
                             "tally delivery list --late"});
  const auto sending = std::make_shared<distribute_options>();
  auto& distribute = group.add(
      "send",
      "Distribute a row to tiers, parties or accounts.\n`tally delivery list` shows who "
      "has received it. Separate the parts of a key by commas; write \\, for\na "
      "comma inside a part.",
      {"tally delivery send orders.orders sd,mall,A-17 --to level3 --deadline 3600",
       "tally delivery send orders.orders sd,mall,A-17 --to coop --to clerk@hq"});
  distribute.argument("TABLE", sending->table, "contract.table");
  distribute.argument("KEY", sending->key, "Key of the row");
  distribute.option("--to", sending->recipients,
                    "Recipient: a tier, a party, or account@party; can be repeated");
  constexpr std::uint64_t ten_years_s = 315'360'000;
  distribute.option("--deadline", sending->deadline_s, "Deadline in seconds; 0 for none", 0,
                    ten_years_s);
  sending->where.declare(distribute, /*with_node=*/true);
  distribute.on_run(
      [sending](const invocation& args) { return run_distribute(*sending, args); });

  const auto options = std::make_shared<delivery_options>();
  auto& deliveries = group.add(
      "list",
      "Show the state of each distributed row for each recipient.\nStates: pending, "
      "applied (stored by the recipient's node or host), handed over (to a subscriber).\nWith "
      "--late the exit code is 1 if there are late deliveries.",
      {"tally delivery list", "tally delivery list --table orders.orders",
       "tally delivery list --late -o json"});
  deliveries.option("--table", options->table, "Only rows of this table: contract.table");
  deliveries.option("--recipient", options->recipient, "Only this party or account@party");
  deliveries.flag("--late", options->late, "Only deliveries past their deadline");
  deliveries.option("--limit", options->limit,
                    "Maximum number of rows; the last distributed ones are shown", 1,
                    1'000'000);
  options->where.declare(deliveries, /*with_node=*/true);
  deliveries.on_run(
      [options](const invocation& args) { return run_deliveries(*options, args); });
}

} // namespace tallymesh::tally
