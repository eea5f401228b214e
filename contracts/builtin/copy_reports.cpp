#include "contracts/builtin/copy_reports.hpp"

#include "contracts/builtin/copies.hpp"
#include "contracts/execution/builtin_rows.hpp"
#include "contracts/execution/members.hpp"
#include "messages/encoding/encoding.hpp"

#include <algorithm>

namespace tallymesh::contracts::copy_reports {

namespace {

struct cause_facts {
  cause why;
  std::string_view name;
  state condition;
  bool needs_person;
};

/// The worst comes first.
constexpr cause_facts all_causes[] = {
    {cause::rows_differ, "rows_differ", state::differing, true},
    {cause::conflict, "conflict", state::waiting, true},
    {cause::refused, "refused", state::waiting, true},
    {cause::rejected, "rejected", state::waiting, true},
    {cause::paused_deletes, "paused_deletes", state::waiting, true},
    {cause::erasure, "erasure", state::waiting, true},
    {cause::lost_rows, "lost_rows", state::waiting, true},
    {cause::expired_transaction, "expired_transaction", state::waiting, true},
    {cause::failing, "failing", state::waiting, true},
    {cause::schema_change, "schema_change", state::waiting, true},
    {cause::silent, "silent", state::unknown, true},
    {cause::flapping, "flapping", state::unknown, true},
    {cause::comparison_failed, "comparison_failed", state::unknown, true},
    {cause::comparison_old, "comparison_old", state::unknown, true},
    {cause::node_silent, "node_silent", state::unknown, false},
    {cause::not_started, "not_started", state::unknown, false},
    {cause::stopped, "stopped", state::unknown, false},
    {cause::unverified, "unverified", state::unknown, false},
    {cause::loading, "loading", state::behind, false},
    {cause::sending, "sending", state::behind, false},
    {cause::receiving, "receiving", state::behind, false},
    {cause::none, "none", state::in_sync, false},
};

const cause_facts* facts_of(cause why) {
  const auto* facts = std::ranges::find(all_causes, why, &cause_facts::why);
  TALLYMESH_INVARIANT(facts != std::end(all_causes));
  return facts;
}

constexpr std::pair<source, std::string_view> source_names[] = {
    {source::sync, "sync"}, {source::recorded, "recorded"}, {source::ad_hoc, "ad_hoc"}};

std::string name_of_source(source origin) {
  return std::string(
      std::ranges::find(source_names, origin, [](auto named) { return named.first; })->second);
}

source source_named(std::string_view name) {
  return std::ranges::find(source_names, name, [](auto named) { return named.second; })->first;
}

bool flag_in(const value_map& row, std::string_view field) {
  return *find(row, field)->as<bool>();
}

value unless_zero(std::int64_t number) { return number == 0 ? value() : value(number); }

/// Everybody reads all reports, so a member must not be able to invent large ones.
result<void, refusal> check_content(transaction& tx, const value_map& arguments) {
  const auto& tables = *find(arguments, "tables")->as<value_list>();
  const bool is_sync = source_named(text_in(arguments, "source")) == source::sync;
  if (!is_name(text_in(arguments, "name"), /*underscores=*/true))
    return refuse(outcome::out_of_range, "name");
  if (!is_name(text_in(arguments, "account"), /*underscores=*/true))
    return refuse(outcome::out_of_range, "account");
  // A report that is not of `tally sync` is of a comparison, which is about one table.
  if (!is_sync && tables.size() > 1) return refuse(outcome::out_of_range, "tables");
  // Finding a table by its name costs as much as finding a party.
  TALLYMESH_CHECK(tx.charge_party_searches(tables.size()));
  std::string_view previous;
  for (const auto& table : tables) {
    const auto& name = text_in(*table.as<value_map>(), "table");
    if (previous >= name) return refuse(outcome::out_of_range, "tables");
    previous = name;
    if (tx.rules().find_table(name) == nullptr) return refuse(outcome::not_found, "tables");
  }
  if (!is_sync) return {};
  TALLYMESH_TRY(const auto copy, tx.get(erasure::copies_table, {text_in(arguments, "party"),
                                                                text_in(arguments, "name")}));
  return copy ? result<void, refusal>() : refuse(outcome::not_found, "copies");
}

} // namespace

std::string_view to_string(state condition) {
  switch (condition) {
  case state::differing:
    return "differing";
  case state::waiting:
    return "waiting";
  case state::unknown:
    return "unknown";
  case state::behind:
    return "behind";
  case state::in_sync:
    break;
  }
  return "in_sync";
}

std::string_view to_string(cause why) { return facts_of(why)->name; }
state state_of(cause why) { return facts_of(why)->condition; }
bool needs_person(cause why) { return facts_of(why)->needs_person; }
bool is_worse(cause why, cause than) { return facts_of(why) < facts_of(than); }

std::optional<cause> cause_named(std::string_view name) {
  const auto* facts = std::ranges::find(all_causes, name, &cause_facts::name);
  return facts == std::end(all_causes) ? std::nullopt : std::optional(facts->why);
}

void table_report::worsen(cause other, std::int64_t other_since_ms, std::int64_t other_count) {
  if (!is_worse(other, why)) return;
  why = other;
  since_ms = other_since_ms;
  count = other_count;
}

value_list copy_id::key() const { return {party, name_of_source(source), name}; }

report report::from_row(const value_map& row) {
  report stored{
      .id = {text_in(row, "party"), source_named(text_in(row, "source")), text_in(row, "name")},
      .node = text_in(row, "node"),
      .account = text_in(row, "account"),
      .is_running = flag_in(row, "is_running"),
      .height = number_in(row, "height")};
  const auto listed = decode<value>(*find(row, "tables")->as<bytes>());
  TALLYMESH_INVARIANT(listed.has_value());
  for (const auto& element : *listed->as<value_list>()) {
    const auto& table = *element.as<value_map>();
    stored.tables.push_back({.table = text_in(table, "table"),
                             .sends = flag_in(table, "sends"),
                             .receives = flag_in(table, "receives"),
                             .why = cause_named(text_in(table, "cause")).value(),
                             .since_ms = number_in(table, "since_ms"),
                             .count = number_in(table, "count"),
                             .compared_ms = number_in(table, "compared_ms")});
  }
  return stored;
}

value_map report::to_arguments(std::int64_t previous_height) const {
  value_list listed;
  for (const auto& table : tables)
    listed.emplace_back(make_row({{"table", table.table},
                                  {"sends", table.sends},
                                  {"receives", table.receives},
                                  {"cause", std::string(to_string(table.why))},
                                  {"since_ms", unless_zero(table.since_ms)},
                                  {"count", unless_zero(table.count)},
                                  {"compared_ms", unless_zero(table.compared_ms)}}));
  return make_row({{"party", id.party},
                   {"source", name_of_source(id.source)},
                   {"name", id.name},
                   {"account", account},
                   {"is_running", is_running},
                   {"tables", std::move(listed)},
                   {"previous_height", previous_height}});
}

result<void, refusal> store(transaction& tx, const value_map& arguments) {
  constexpr std::size_t max_reports = 1024; // of a party
  constexpr std::uint8_t by_party = 0;      // the index
  const auto& facts = tx.facts();
  const auto& mesh = tx.rules().mesh();
  const auto& party = text_in(arguments, "party");
  const auto home = mesh.index_of(party);
  if (facts.author.account != node_account || !facts.caller.empty() || !home
      || mesh.parties[mesh.host_of(*home)].name != facts.author.party)
    return refuse(outcome::forbidden, "report_copy");
  const value_list key{party, text_in(arguments, "source"), text_in(arguments, "name")};
  TALLYMESH_TRY(const auto previous, tx.get(table_name, key));
  const auto stored_height = previous ? number_in(*previous, "height") : 0;
  if (stored_height != number_in(arguments, "previous_height")) return {}; // it was delayed
  if (find(arguments, "tables")->as<value_list>()->empty())
    return previous ? tx.remove(table_name, key) : result<void, refusal>();
  TALLYMESH_CHECK(check_content(tx, arguments));
  if (!previous) {
    TALLYMESH_TRY(const auto count,
                  tx.count_entries(table_name, by_party, {party}, max_reports));
    if (count == max_reports) return refuse(outcome::refused_by_contract, "too_many");
  }
  auto row = arguments;
  std::erase_if(row, [](const auto& field) { return field.first == "previous_height"; });
  put(row, "tables", encode(*find(arguments, "tables")));
  put(row, "node", std::string(facts.author.party));
  put(row, "height", static_cast<std::int64_t>(facts.height));
  return tx.put(table_name, row);
}

} // namespace tallymesh::contracts::copy_reports
