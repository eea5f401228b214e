#include "contracts/execution/transaction_host.hpp"

#include "contracts/lua/program_values.hpp"
#include "messages/encoding/encoding.hpp"
#include "messages/results/action_result.hpp"
#include <algorithm>

namespace tallymesh::contracts {

run_facts transaction_host::facts() const {
  const auto& facts = tx_.facts();
  return {.author = facts.author,
          .caller = caller_,
          .operation = facts.operation,
          .height = facts.height,
          .time_ms = facts.time_ms};
}

// --- tables

result<const table*, refusal> transaction_host::local_table(std::string_view name) const {
  const std::string_view own_name = running_.declared.name;
  if (name.starts_with(own_name) && name.substr(own_name.size()).starts_with('.'))
    name.remove_prefix(own_name.size() + 1);
  const auto* found = running_.declared.find_table(name);
  if (found == nullptr) return refuse(outcome::unknown_table, name);
  return found;
}

actor transaction_host::reading_actor() const {
  auto author = tx_.facts().author;
  if (reads_as_ == reader::contract) author.contract = running_.declared.name;
  return author;
}

/// Reading another contract's table needs a right of this contract. A right of the author is
/// not enough: the contract could copy what the author may read to a table that others can
/// read. But the author's scopes must allow the read, too.
result<const table*, refusal> transaction_host::readable_table(std::string_view name) const {
  if (name.find('.') == std::string_view::npos) return local_table(name);
  const auto* found = tx_.rules().find_table(name);
  if (found == nullptr) return refuse(outcome::unknown_table, name);

  TALLYMESH_CHECK(tx_.require(permission::read, found->contract_name()));
  if (!is_own(*found) && !may_read(*found, reading_actor()))
    return refuse(outcome::forbidden, found->full_name);
  return found;
}

/// Removes fields that another contract hides from this one.
result<std::vector<value_map>, refusal>
transaction_host::visible(const table& table, std::vector<value_map> rows) const {
  if (is_own(table)) return rows;
  TALLYMESH_CHECK(tx_.charge_hiding(table, rows.size()));
  for (auto& row : rows)
    hide_fields(table, row, reading_actor(), /*is_author=*/false);
  return rows;
}

// --- reads
//
// Lua cannot tell bytes from text, and a program knows only its own declarations. So what it
// gives for the tables and actions of other contracts is converted here (`as_declared`).

static void note_key_read(transaction& tx, const table& table,
                          const result<bytes, refusal>& key) {
  tx.note_read(table, key ? bytes_view(*key) : bytes_view());
}

static void note_rows_read(transaction& tx, const table& table,
                           const std::vector<value_map>& rows) {
  // A result cannot name so many rows, so it names their whole table (the empty key).
  if (rows.size() > max_source_rows) return tx.note_read(table, {});
  for (const auto& row : rows)
    note_key_read(tx, table, key_of(table, row));
}

result<std::optional<shared_bytes>, refusal> transaction_host::get(std::string_view table,
                                                                   const value_list& given) {
  TALLYMESH_TRY(const auto definition, readable_table(table));
  const auto key = as_declared(definition, given);
  auto found = tx_.get_encoded(*definition, key);
  if (found && *found) note_key_read(tx_, *definition, key_of(*definition, key));
  if (!found || !*found || definition->hidden.empty() || is_own(*definition)) return found;
  TALLYMESH_TRY(auto row, tx_.decoded(**found));
  TALLYMESH_CHECK(tx_.charge_hiding(*definition, 1));
  hide_fields(*definition, row, reading_actor(), /*is_author=*/false);
  return std::optional(shared_bytes(encode(row)));
}

/// The ledger keeps a table in sorted runs, and a range begins with a search in each. A table
/// with many scattered writes has about a dozen runs, and a search costs half a lookup. Gas
/// must be the same at nodes that have merged their runs, so each range of a contract pays for
/// that many.
static constexpr std::uint64_t run_searches_gas = 12 * prices.look_up / 2;

result<std::vector<value_map>, refusal>
transaction_host::find(std::string_view table, const value_map& where, page requested) {
  TALLYMESH_TRY(const auto definition, readable_table(table));
  const auto actor = reading_actor();
  TALLYMESH_TRY(const auto choice, index_for(*definition, as_declared(definition, where),
                                             is_own(*definition) ? nullptr : &actor));
  TALLYMESH_CHECK(tx_.charge(run_searches_gas));
  TALLYMESH_TRY(auto rows, choice.index
                               ? tx_.find(definition->full_name, *choice.index, choice.prefix,
                                          requested.limit, requested.descending)
                               : tx_.range(definition->full_name, choice.prefix,
                                           requested.limit, requested.descending));
  note_rows_read(tx_, *definition, rows);
  return visible(*definition, std::move(rows));
}

result<std::vector<value_map>, refusal> transaction_host::range(std::string_view table,
                                                                const value_list& from,
                                                                const value_list& to,
                                                                page requested) {
  TALLYMESH_TRY(const auto definition, readable_table(table));
  TALLYMESH_TRY(auto first, transaction::encode_prefix(*definition, definition->key,
                                                       as_declared(definition, from)));
  TALLYMESH_TRY(auto last, transaction::encode_prefix(*definition, definition->key,
                                                      as_declared(definition, to)));
  // `to` is inclusive, and can have only the first values of a key. So the range ends after the
  // last key that begins with it.
  const key_range run{std::move(first), keys_with(std::move(last)).to, requested.descending};
  TALLYMESH_CHECK(tx_.charge(run_searches_gas));
  TALLYMESH_TRY(auto rows, tx_.range(*definition, run, requested.limit));
  note_rows_read(tx_, *definition, rows);
  return visible(*definition, std::move(rows));
}

// --- encrypted values

result<void, refusal> transaction_host::take_ciphertexts(const action& called,
                                                         value_map& params) {
  if (called.encrypted.empty()) return {};
  TALLYMESH_CHECK(
      tx_.charge((prices.look_up + prices.comparison * max_fields) * called.encrypted.size()));
  ciphertexts_ = encryption::find_arguments([&](auto) { return &running_.declared; },
                                            running_.declared.name, called.name, params);
  // A calling contract cannot encrypt. It could only pass a ciphertext that was made for
  // another place, and would not open here.
  if (!caller_.empty() && !ciphertexts_.empty())
    return refuse(outcome::wrong_type, ciphertexts_.front().name);
  return {};
}

/// Refuses an encrypted value unless the row has it already, or it is a parameter that was
/// encrypted for this row and field. A ciphertext from any other place would not open here, so
/// nobody could read it.
result<value_map, refusal> transaction_host::with_ciphertexts(const table& to, value_map row) {
  TALLYMESH_TRY(const auto key, key_of(to, row));
  TALLYMESH_TRY(const auto held, tx_.held(to, key));
  const auto stored = held.row ? row_view(*held.row) : row_view();
  for (auto& [name, cell] : row) {
    const auto* declared = to.find_field(name);
    if (declared == nullptr || !declared->is_encrypted || cell.is_null()) continue;
    TALLYMESH_CHECK(
        tx_.charge(prices.value + prices.comparison * (ciphertexts_.size() + stored.size())));
    // Lua cannot tell bytes from text.
    if (const auto* text = cell.as<std::string>()) cell = to_bytes(as_bytes(*text));
    const auto is_given = [&, &content = cell](const encryption::argument& each) {
      return &each.type() == declared && each.row_key == key && *each.content == content;
    };
    if (std::ranges::none_of(ciphertexts_, is_given) && stored.value_of(name) != cell)
      return refuse(outcome::wrong_type, name);
  }
  return row;
}

// --- effects

result<void, refusal> transaction_host::store(std::string_view table, const value_map& row) {
  TALLYMESH_TRY(const auto to, local_table(table));
  if (to->encrypted.empty()) {
    TALLYMESH_CHECK(tx_.put(*to, row));
    return {};
  }
  TALLYMESH_TRY(const auto checked, with_ciphertexts(*to, row));
  TALLYMESH_CHECK(tx_.put(*to, checked));
  return {};
}

result<void, refusal> transaction_host::remove(std::string_view table, const value_list& key) {
  TALLYMESH_TRY(const auto definition, local_table(table));
  return tx_.remove(*definition, key);
}

result<void, refusal> transaction_host::erase(std::string_view table, const value_list& key,
                                              std::string_view reason) {
  TALLYMESH_TRY(const auto definition, local_table(table));
  if (native().erase_for == nullptr) return refuse(outcome::unknown_action, "erase");
  TALLYMESH_CHECK(tx_.require(permission::erase, running_.declared.name));
  const transaction::on_behalf_of scope(tx_, running_.declared.name);
  return native().erase_for(tx_, *definition, key, reason);
}

result<void, refusal> transaction_host::settle(const value_map& fields) {
  if (native().settle_for == nullptr) return refuse(outcome::unknown_action, "settle");
  TALLYMESH_CHECK(tx_.require(permission::settle, running_.declared.name));
  // Whether a settlement succeeds reveals something about a balance. So before nodes try a
  // proposed file, they must know whether it can settle. A file could hide that by computing
  // the name of the function. So only a file with the word "settle" in its source may settle.
  const auto word = running_.source.find("settle");
  TALLYMESH_CHECK(tx_.charge(prices.byte * std::min(word, running_.source.size())));
  if (word == std::string::npos) return refuse(outcome::forbidden, "settle");
  const transaction::on_behalf_of scope(tx_, running_.declared.name);
  const auto* name = tallymesh::find(fields, "table");
  const auto* text = name == nullptr ? nullptr : name->as<std::string>();
  const table* settled = nullptr;
  if (text != nullptr)
    if (const auto found = local_table(*text)) settled = *found;
  return native().settle_for(tx_, running_.declared.name,
                             row_arguments_as_declared(settled, fields));
}

result<void, refusal> transaction_host::distribute(std::string_view table,
                                                   const value_list& key, const value_map& to) {
  TALLYMESH_TRY(const auto definition, local_table(table));
  if (native().distribute_for == nullptr) return refuse(outcome::unknown_action, "distribute");
  const transaction::on_behalf_of scope(tx_, running_.declared.name);
  return native().distribute_for(tx_, *definition, key, to);
}

result<void, refusal> transaction_host::emit(std::string_view name, value_map fields) {
  return tx_.emit(name, std::move(fields));
}

result<value, refusal> transaction_host::call(std::string_view contract,
                                              std::string_view action,
                                              const value_map& params) {
  const transaction::on_behalf_of scope(tx_, running_.declared.name);
  return engine_.call(
      tx_, contract, action,
      arguments_as_declared(tx_.rules().find_contract(contract), action, params));
}

} // namespace tallymesh::contracts
