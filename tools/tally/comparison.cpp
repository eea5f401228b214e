#include "tools/tally/comparison.hpp"

#include "messages/encoding/value.hpp"

#include <algorithm>
#include <set>

namespace tallymesh::tally {

node_digest node_digest::from(std::string node, const result<api::table_digests>& answer) {
  node_digest out;
  out.node = std::move(node);
  if (!answer) {
    out.failure = answer.error();
    return out;
  }
  out.height = answer->height;
  out.execution = answer->execution;
  out.salt_digest = answer->salt_digest;
  for (const auto& table : answer->tables)
    out.tables[table.table] = {table.records, table.digest};
  return out;
}

namespace {

/// Instead of a digest, from a node that cannot read the table.
constexpr std::string_view damaged = "damaged";

/// The most frequent value; the first one in case of a tie.
template <class T, class Of>
T most_common(const std::vector<node_digest>& nodes, Of key_of) {
  std::map<T, std::size_t> counts;
  for (const auto& each : nodes)
    ++counts[key_of(each)];
  T best = key_of(nodes.front());
  for (const auto& each : nodes)
    if (counts[key_of(each)] > counts[best]) best = key_of(each);
  return best;
}

std::optional<table_state> state_of(const node_digest& node, const std::string& table) {
  const auto found = node.tables.find(table);
  return found == node.tables.end() ? std::nullopt : std::optional(found->second);
}

std::string records_text(const std::optional<table_state>& state) {
  if (!state) return "no such table";
  if (state->digest == damaged) return "its stored rows are damaged";
  const auto digest = state->digest.empty() ? "" : ", digest " + state->digest.substr(0, 12);
  return std::to_string(state->records) + " records" + digest;
}

} // namespace

node_comparison compare(std::vector<node_digest> nodes) {
  node_comparison out;
  for (const auto& each : nodes)
    if (each.failure)
      out.differences.push_back(each.node + " did not answer: " + each.failure->context);
  if (nodes.size() == 1 && out.differences.empty())
    out.differences.push_back("there is no other node to compare " + nodes.front().node
                              + " with");
  std::erase_if(nodes, [](const auto& x) { return x.failure.has_value(); });
  if (nodes.empty()) return out;
  const auto height = most_common<std::uint64_t>(nodes, [](const auto& x) { return x.height; });
  for (const auto& each : nodes)
    if (each.height != height)
      out.differences.push_back(each.node + " is at height " + std::to_string(each.height)
                                + ", others at " + std::to_string(height));
  std::erase_if(nodes, [&](const auto& x) { return x.height != height; });
  // The lines so far name nodes that could not be compared. Only the lines from here to the
  // result are real differences.
  const auto not_compared = out.differences.size();
  // The digests of tables are salted with a signature of the last block, and a faulty leader
  // can sign that block twice. An honest node with the other signature has other digests for
  // the same rows. So we compare only its numbers of records, and do not call the nodes
  // identical.
  const auto salt =
      most_common<std::string>(nodes, [](const auto& x) { return x.salt_digest; });
  auto same_salt = nodes;
  std::erase_if(same_salt, [&](const auto& x) { return x.salt_digest != salt; });

  std::set<std::string> tables;
  for (const auto& each : nodes)
    for (const auto& [name, ignored] : each.tables)
      tables.insert(name);
  for (const auto& table : tables) {
    const auto usual = most_common<std::optional<table_state>>(
        same_salt, [&](const auto& x) { return state_of(x, table); });
    for (const auto& each : nodes) {
      auto actual = state_of(each, table), expected = usual;
      const bool is_damaged = actual && actual->digest == damaged;
      // For a node with another salt, we clear both digests, so that only the numbers of
      // records are compared. A damaged table counts as a difference even if most nodes have
      // the same damage.
      if (each.salt_digest != salt && actual && expected && !is_damaged)
        actual->digest = expected->digest = "";
      if (actual != expected || is_damaged)
        out.differences.push_back(each.node + " differs in " + table + ": "
                                  + records_text(actual) + ", others "
                                  + records_text(expected));
    }
  }
  const auto execution =
      most_common<std::string>(nodes, [](const auto& x) { return x.execution; });
  for (const auto& each : nodes)
    if (each.execution != execution)
      out.differences.push_back(each.node + " differs in its execution digest: "
                                + each.execution.substr(0, 12) + ", others "
                                + execution.substr(0, 12));
  out.identical = same_salt.size() == nodes.size() && out.differences.empty();
  out.complete = out.identical || out.differences.size() > not_compared;
  for (const auto& each : nodes)
    if (!out.complete && each.salt_digest != salt)
      out.differences.push_back(
          each.node + " has another signature of block " + std::to_string(height)
          + "; compare again after the next block, and suspect it if this stays");
  return out;
}

std::optional<std::string> sum_of_balances(const std::vector<json::value>& accounts) {
  constexpr std::uint8_t scale = 4; // of all amounts in the tables of `settlement`
  decimal sum{0, scale};
  for (const auto& each : accounts) {
    const auto balance = decimal::from_text(text_at(each, "balance"), scale);
    if (!balance || __builtin_add_overflow(sum.units, balance->units, &sum.units))
      return std::nullopt;
  }
  return sum.to_text();
}

} // namespace tallymesh::tally
