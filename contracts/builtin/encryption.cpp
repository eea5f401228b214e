#include "contracts/builtin/encryption.hpp"

#include "contracts/builtin/sources.hpp"
#include "contracts/encryption/arguments.hpp"
#include "contracts/execution/members.hpp"

#include <algorithm>

namespace tallymesh::contracts::encryption {

namespace {

constexpr std::int64_t hour_ms = 3'600'000, max_changes_per_hour = 4;
constexpr std::size_t max_published_keys = 64; // as in encryption.lua

const bytes& bytes_in(const value_map& row, std::string_view field) {
  return *find(row, field)->as<bytes>();
}

bool is_current(const value_map& row, const mesh_facts::party& node) {
  return !row.empty() && raw_in<public_key>(row, "link_key") == node.link_key;
}

digest publication_digest(std::string_view node, bytes_view keys) {
  return hash(digest_kind::record, {as_bytes("encryption keys"), as_bytes(node), keys});
}

result<value_map, refusal> published_by(transaction& tx, const std::string& node) {
  TALLYMESH_TRY(auto row, tx.get(readers_table, {node}));
  return std::move(row).value_or(value_map());
}

/// The signature locks out a thief who can still write to the node's lane after `rekey_node`.
result<void, refusal> publish(transaction& tx, const mesh_facts::party& self,
                              const value_map& arguments) {
  const auto& keys = bytes_in(arguments, "keys");
  if (keys.size() % sizeof(public_key) != 0) return refuse(outcome::out_of_range, "keys");
  TALLYMESH_CHECK(tx.charge(prices.signature + prices.byte * 4 * keys.size()));
  if (!verify(self.link_key, publication_digest(self.name, keys).raw,
              raw_in<signature>(arguments, "link_proof")))
    return refuse(outcome::refused_by_contract, "bad_proof");
  TALLYMESH_TRY(const auto row, published_by(tx, self.name));
  if (is_current(row, self) && bytes_in(row, "keys") == keys)
    return refuse(outcome::no_change, "");
  const auto now_ms = tx.facts().time_ms;
  if (now_ms < may_publish_at_ms(row, self)) return refuse(outcome::wrong_state, "too_soon");
  const bool is_same_hour =
      is_current(row, self) && now_ms < number_in(row, "since_ms") + hour_ms;
  return tx.put(readers_table,
                make_row({{"node", self.name},
                          {"keys", keys},
                          {"link_key", raw_value(self.link_key)},
                          {"changes", is_same_hour ? number_in(row, "changes") + 1 : 1},
                          {"since_ms", is_same_hour ? number_in(row, "since_ms") : now_ms}}));
}

/// Stores a data key, wrapped for each of its readers. Only a reader can open its wrap, so the
/// content cannot be checked here; the reader checks it against the id. The first wrap of a
/// sender stays, so that it cannot take a key back.
result<void, refusal> share(transaction& tx, const mesh_facts::party& self,
                            const value_map& arguments) {
  const auto& mesh = tx.rules().mesh();
  const auto* table = tx.rules().find_table(text_in(arguments, "table"));
  if (table == nullptr) return refuse(outcome::unknown_table, text_in(arguments, "table"));
  const auto* column = table->find_encrypted(text_in(arguments, "field"));
  if (column == nullptr) return refuse(outcome::unknown_field, text_in(arguments, "field"));
  const auto owners = owners_of_scope(*table, bytes_in(arguments, "scope"));
  // The arguments that all rows share. `payer` is not stored; only the quotas read it.
  auto common = arguments;
  std::erase_if(
      common, [](const auto& each) { return each.first == "wraps" || each.first == "payer"; });
  put(common, "sender", self.name);
  for (const auto& each : *find(arguments, "wraps")->as<value_list>()) {
    const auto& wrapped = *each.as<value_map>();
    const auto& reader = text_in(wrapped, "reader");
    TALLYMESH_CHECK(tx.charge_party_searches(1));
    TALLYMESH_CHECK(tx.charge_rights(column->readers));
    TALLYMESH_CHECK(tx.charge(prices.comparison * column->readers.size()));
    const auto number = mesh.index_of(reader);
    if (!number || !column->has_reader(reader, mesh.parties[*number].at, owners))
      return refuse(outcome::wrong_state, "reader");
    // A hosted party has no key of its own, so its wrap is for its host. It must be for the
    // present key of that node, which comes first.
    const auto& host = mesh.parties[mesh.host_of(*number)];
    TALLYMESH_TRY(const auto published, published_by(tx, host.name));
    const auto keys = valid_keys(published, host);
    if (keys.empty() || keys.front() != raw_in<public_key>(wrapped, "reader_key"))
      return refuse(outcome::wrong_state, "reader_key");
    TALLYMESH_TRY(const auto earlier, tx.get(keys_table, {*find(arguments, "id"), reader,
                                                          raw_value(keys.front()), self.name}));
    if (earlier) continue;
    auto row = common;
    for (const auto& [name, content] : wrapped)
      put(row, name, content);
    TALLYMESH_CHECK(tx.put(keys_table, row));
  }
  return {};
}

result<void, refusal> perform(transaction& tx, std::string_view action,
                              const value_map& arguments) {
  const auto& facts = tx.facts();
  const auto& mesh = tx.rules().mesh();
  const auto self = mesh.index_of(facts.author.party);
  const bool is_allowed =
      facts.author.account == node_account || (action == "share" && facts.author.is_admin);
  if (!self || !mesh.parties[*self].runs_node() || !is_allowed || !facts.caller.empty())
    return refuse(outcome::forbidden, action);
  if (action == "share") return share(tx, mesh.parties[*self], arguments);
  return publish(tx, mesh.parties[*self], arguments);
}

} // namespace

std::vector<public_key> valid_keys(const value_map& row, const mesh_facts::party& node) {
  if (!node.keeps_node() || !is_current(row, node)) return {};
  const auto& raw = bytes_in(row, "keys");
  std::vector<public_key> keys(raw.size() / sizeof(public_key));
  for (std::size_t i = 0; i < keys.size(); ++i)
    std::copy_n(&raw[i * sizeof(public_key)], sizeof(public_key), keys[i].raw.begin());
  return keys;
}

std::int64_t may_publish_at_ms(const value_map& row, const mesh_facts::party& node) {
  if (!is_current(row, node) || number_in(row, "changes") < max_changes_per_hour) return 0;
  return number_in(row, "since_ms") + hour_ms;
}

value_map publication(std::string_view node, const keyring& keys, const signing_key& link_key) {
  bytes joined;
  for (const auto& each : std::span(keys).first(std::min(keys.size(), max_published_keys)))
    joined.insert(joined.end(), each.public_part().raw.begin(), each.public_part().raw.end());
  return make_row(
      {{"link_proof", raw_value(link_key.sign(publication_digest(node, joined).raw))},
       {"keys", joined}});
}

std::optional<value_map> sharing(const data_key& key, const scope& values,
                                 std::span<const recipient> recipients) {
  value_list wraps;
  for (const auto& each : recipients)
    if (auto wrapped = wrap(key, values, each.party, each.key))
      wraps.emplace_back(make_row({{"reader", each.party},
                                   {"reader_key", raw_value(each.key)},
                                   {"wrap", std::move(*wrapped)}}));
  if (wraps.empty()) return std::nullopt;
  return make_row({{"id", to_bytes(key.id)},
                   {"table", std::string(values.table)},
                   {"field", std::string(values.field)},
                   {"scope", to_bytes(values.key)},
                   {"wraps", std::move(wraps)}});
}

wrapped_key wrapped_key::from_row(const value_map& row) {
  return {key_id_of(bytes_in(row, "id")),
          {text_in(row, "reader"), raw_in<public_key>(row, "reader_key")},
          text_in(row, "sender"),
          text_in(row, "table"),
          text_in(row, "field"),
          bytes_in(row, "scope"),
          bytes_in(row, "wrap")};
}

std::optional<data_key> wrapped_key::unwrap(const keyring& keys, const digest& chain) const {
  const auto matching = std::ranges::find(keys, to.key, &node_key::public_part);
  return matching == keys.end() ? std::nullopt
                                : matching->unwrap(wrapped, scope_on(chain), to.party, id);
}

builtin contract_of_keys() {
  return {.name = "encryption", .source = encryption_source, .perform = perform};
}

} // namespace tallymesh::contracts::encryption
