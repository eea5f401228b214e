#include "contracts/builtin/open_transactions.hpp"

#include "contracts/execution/builtin_rows.hpp"
#include "contracts/execution/erased_rows.hpp"
#include "messages/protocol/operation.hpp"

#include <algorithm>

namespace tallymesh::contracts::open_transactions {

static constexpr std::string_view ends_table = "distribution.transaction_ends",
                                  deadlines_table = "distribution.transaction_deadlines";
/// A deleted row leaves its key behind, and a search pays for it. With the id in the key, each
/// transaction would make the next search more expensive. So the rows of an account use the
/// same few numbered slots again.
static constexpr std::size_t max_slots = 16;
static constexpr std::int64_t default_seconds = 600;

static bool has_id(const value_map& row, const value& id) { return *find(row, "id") == id; }

/// Receivers take this change for the end of all parts that have come before it.
static result<void, refusal> announce_end(transaction& tx, const value& party,
                                          const value& account, const value& id,
                                          bool has_expired) {
  return tx.put(ends_table, make_row({{"party", party},
                                      {"account", account},
                                      {"id", id},
                                      {"expired", has_expired},
                                      {"operation", to_bytes(tx.facts().operation.raw)}}));
}

/// A last part can end its transaction itself. That counts only if no change follows the end.
static result<bool, refusal> has_just_ended(transaction& tx, const value& party,
                                            const value& account, const value& id) {
  const auto& ends = *tx.rules().find_table(ends_table);
  TALLYMESH_TRY(const auto key, key_of(ends, value_list{party, account}));
  TALLYMESH_TRY(const auto last, tx.held(ends, key));
  const auto next = tx.next_place();
  return last.row && tx.changes() > 0
         && last.last_change == change_place{next.height, next.index - 1}
         && has_id(stored_row(*last.row), id);
}

/// Adds the contracts of the steps to a list of names. "*" stands for a list that is too long.
/// If the transaction expires, the list tells which copies can show only a part of it.
static std::string with_contracts_of(const std::vector<operation_step>& steps,
                                     std::string listed) {
  constexpr std::size_t max_bytes = 1024; // distribution.lua
  const auto listed_names = names_listed_in(listed);
  std::set<std::string_view> names(listed_names.begin(), listed_names.end());
  // We treat "distribution" as listed already, so that it is never added to the list.
  names.insert("distribution");
  for (const auto& step : steps)
    if (names.insert(step.contract).second)
      listed += (listed.empty() ? "" : " ") + std::string(step.contract);
  return names.contains("*") || listed.size() > max_bytes ? "*" : listed;
}

/// The author pays for the operations with which the voters would end the transaction.
static result<void, refusal> begin_deadline(transaction& tx, value_map& row) {
  constexpr std::uint64_t expiry_bytes = 1024;
  TALLYMESH_CHECK(tx.expect_answers(&mesh_facts::party::votes, expiry_bytes));
  TALLYMESH_TRY(const auto setting, tx.get(deadlines_table, {text_in(row, "party")}));
  const auto seconds = setting ? number_in(*setting, "seconds") : default_seconds;
  put(row, "state", "open");
  put(row, "deadline_ms", tx.facts().time_ms + 1000 * seconds);
  return {};
}

result<void, refusal> note_part(transaction& tx, const encoded_map& arguments) {
  if (part_of(arguments).empty()) return {};
  const value id = to_bytes(part_of(arguments)), party = std::string(tx.facts().author.party),
              account = std::string(tx.facts().author.account);
  TALLYMESH_TRY(const bool has_ended, has_just_ended(tx, party, account, id));
  if (has_ended) return {};
  TALLYMESH_TRY(const auto rows, tx.range(table_name, {party, account}, max_slots));
  const auto found =
      std::ranges::find_if(rows, [&](const value_map& row) { return has_id(row, id); });
  if (found == rows.end() && rows.size() == max_slots)
    return refuse(outcome::refused_by_contract, "too_many_open_transactions");
  // The rows come in the order of their slots, so this finds the lowest free one.
  std::int64_t free_slot = 0;
  for (const auto& row : rows)
    if (number_in(row, "slot") == free_slot) ++free_slot;
  auto row = found != rows.end() ? *found
                                 : make_row({{"party", party},
                                             {"account", account},
                                             {"slot", free_slot},
                                             {"id", id},
                                             {"was_expired", false}});
  if (text_in(row, "state") != "open") TALLYMESH_CHECK(begin_deadline(tx, row));
  TALLYMESH_CHECK(tx.charge(names_gas(text_in(row, "contracts"))));
  put(row, "contracts",
      with_contracts_of(transaction_steps(arguments), text_in(row, "contracts")));
  if (found != rows.end() && row == *found) return {};
  return tx.put(table_name, row);
}

result<void, refusal> end(transaction& tx, const value_map& arguments) {
  const auto& facts = tx.facts();
  const auto* other = find(arguments, "account");
  if (!facts.caller.empty() || (other != nullptr && !facts.author.is_admin))
    return refuse(outcome::forbidden, "end_transaction");
  const value party = std::string(facts.author.party),
              account = other != nullptr ? *other : std::string(facts.author.account);
  const auto& id = *find(arguments, "id");
  TALLYMESH_TRY(const auto rows, tx.range(table_name, {party, account}, max_slots));
  const auto found =
      std::ranges::find_if(rows, [&](const value_map& row) { return has_id(row, id); });
  // `note_part` runs after the steps, so a first part that ends its own transaction finds no
  // row yet. The author's end is therefore announced even without one.
  if (found != rows.end()) {
    TALLYMESH_CHECK(tx.remove(table_name, {party, account, *find(*found, "slot")}));
  } else if (other != nullptr) {
    return refuse(outcome::not_found, "open_transactions");
  }
  return announce_end(tx, party, account, id, /*has_expired=*/false);
}

/// Anyone may call it, because the time of the block decides. Each voter does, so all calls but
/// the first find nothing to do.
result<void, refusal> expire(transaction& tx, const value_map& arguments) {
  if (!tx.facts().caller.empty()) return refuse(outcome::forbidden, "expire_transaction");
  const auto &party = *find(arguments, "party"), &account = *find(arguments, "account");
  TALLYMESH_TRY(auto row, tx.get(table_name, {party, account, *find(arguments, "slot")}));
  const auto deadline_ms = number_in(arguments, "deadline_ms");
  if (!row || text_in(*row, "state") != "open" || number_in(*row, "deadline_ms") != deadline_ms)
    return {};
  if (tx.facts().time_ms < deadline_ms) return refuse(outcome::wrong_state, "deadline_ms");
  put(*row, "state", "expired");
  put(*row, "was_expired", true);
  TALLYMESH_CHECK(tx.put(table_name, *row));
  return announce_end(tx, party, account, *find(*row, "id"), /*has_expired=*/true);
}

result<void, refusal> set_deadline(transaction& tx, const value_map& arguments) {
  const auto& facts = tx.facts();
  if (!facts.caller.empty() || !facts.author.is_admin)
    return refuse(outcome::forbidden, "set_transaction_deadline");
  return tx.put(deadlines_table, make_row({{"party", std::string(facts.author.party)},
                                           {"seconds", *find(arguments, "seconds")}}));
}

} // namespace tallymesh::contracts::open_transactions
