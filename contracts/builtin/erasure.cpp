#include "contracts/builtin/erasure.hpp"

#include "contracts/builtin/copies.hpp"
#include "contracts/builtin/reconciliation.hpp"
#include "contracts/builtin/sources.hpp"
#include "contracts/execution/engine.hpp"
#include "contracts/execution/erased_rows.hpp"
#include "contracts/execution/members.hpp"
#include "contracts/execution/row_keys.hpp"
#include "contracts/rows/placeholder.hpp"
#include "messages/encoding/encoding.hpp"

#include <algorithm>

namespace tallymesh::contracts::erasure {

static constexpr std::size_t max_reason_bytes = 4000;

static const bytes& bytes_in(const value_map& row, std::string_view field) {
  const auto* found = find(row, field);
  TALLYMESH_INVARIANT(found != nullptr && found->as<bytes>() != nullptr);
  return *found->as<bytes>();
}

static bytes raw(const operation_id& id) { return {id.raw.begin(), id.raw.end()}; }

// --- orders

/// Numbers the rows that one operation erases.
static result<std::int64_t, refusal> next_number(transaction& tx) {
  const auto& facts = tx.facts();
  TALLYMESH_TRY(
      const auto earlier,
      tx.range(orders_table, {raw(facts.operation), std::string(facts.author.party)}, 1, true));
  return earlier.empty() ? 0 : number_in(earlier.front(), "number") + 1;
}

/// Others decide how much is attached to a row, and how often keys have changed. So this must
/// not use up the gas of the operation. All its erasures share the budget.
static transaction::separate_gas gas_for_work_of_others(transaction& tx) {
  return {tx, tx.gas_of_activation() - std::min(tx.gas_of_activation(), tx.gas_used())};
}

static bool has_rights_of_author(const table& table) {
  const auto names_author = [](const std::vector<grantee>& list) {
    return std::ranges::count(list, grantee::kind::author, &grantee::type) > 0;
  };
  return names_author(table.readers)
         || std::ranges::any_of(
             table.hidden, [&](const auto& hidden) { return names_author(hidden.second); });
}

static value anonymised_value(const table& table, const field& declared, const bytes& key) {
  if (declared.optional) return {};
  if (declared.is_encrypted) return placeholder_ciphertext();
  const auto number = static_cast<field_number>(&declared - table.fields.data());
  const bool is_unique = std::ranges::any_of(table.unique, [&](std::uint8_t index) {
    return std::ranges::count(table.indexes[index], number) > 0;
  });
  return placeholder_of(declared, is_unique ? std::optional(hash(digest_kind::record, key))
                                            : std::nullopt);
}

/// Replaces the row by one without these fields. As a new row, it has none of the history.
/// Returns its place. `fields` gets those that the row had lost before.
static result<change_place, refusal> anonymise(transaction& tx, const table& table,
                                               const bytes& key, const held_row& held,
                                               std::set<std::string>& fields) {
  if (!held.row) return refuse(outcome::not_found, table.name);
  if (has_rights_of_author(table)) { // they pass to the author of the new row
    TALLYMESH_TRY(const bool is_creator, tx.is_creator_of(held));
    if (!is_creator) return refuse(outcome::forbidden, "author");
  }
  for (auto& name : tx.anonymised_fields_of(table, held))
    fields.insert(std::move(name));
  TALLYMESH_TRY(const auto old_row, tx.decoded(*held.row));
  value_map row;
  for (const auto& declared : table.fields) {
    const auto* old = find(old_row, declared.name);
    row.emplace_back(declared.name, fields.contains(declared.name)
                                        ? anonymised_value(table, declared, key)
                                    : old ? *old
                                          : value()); // null: not its default
  }
  return tx.replace(table, key, row);
}

namespace {

enum class scope {
  named_row,
  deleted_rows, ///< also if the last row that had the key has a new one
};

/// Writes the orders of one erasure.
struct order_writer {
  transaction& tx;
  std::string_view reason;
  digest signers;
  std::set<std::string> fields = {}; ///< the named row stays without these; none: it goes

  /// For the rows whose last key this is. They may have been deleted or retired before. Returns
  /// the key, encoded.
  result<bytes, refusal> order_key(const table& table, const value_list& key,
                                   scope rows = scope::named_row) const {
    TALLYMESH_TRY(auto row_key, key_of(table, key));
    TALLYMESH_TRY(const auto held, tx.held(table, row_key));
    if (held.last_change.height == 0 && !tx.is_below_floor(table, row_key)) {
      // A discrepancy can have the values of a row that the table has never had.
      TALLYMESH_TRY(const auto attached,
                    tx.range(reconciliation::attachments_table,
                             {table.full_name, reconciliation::attached_row(row_key)}, 1));
      if (attached.empty()) return refuse(outcome::not_found, table.name);
    }
    // The order that has spared this row would contradict a second one.
    if (held.row && tx.has_erased(table, row_key))
      return refuse(outcome::wrong_state, table.name);
    if (held.row && rows == scope::deleted_rows) return refuse(outcome::conflict, table.name);
    TALLYMESH_TRY(const auto others, moved_on(table, row_key));
    std::vector<change_place> spared;
    for (const auto& other : others) {
      // The row would live on, although its erasure seems to be done.
      if (!held.row && other.departure >= held.last_change && rows == scope::named_row)
        return refuse(outcome::wrong_state, "the row has a new key; see its history");
      spared.push_back(other.created);
    }
    std::ranges::sort(spared);
    value_map more;
    if (!fields.empty()) {
      TALLYMESH_TRY(more, keep_anonymised(table, row_key, held, spared));
    } else if (held.row) {
      TALLYMESH_CHECK(tx.remove(table, key));
    }
    if (!spared.empty()) put(more, "spared", encode(spared));
    tx.note_erased(table, row_key);
    TALLYMESH_CHECK(
        tx.put(erased_rows_table, make_row({{"row", erased_row_id(table.full_name, row_key)},
                                            {"height", height()},
                                            {"whole_height", height()}})));
    tx.count(&effect_counts::erased);
    TALLYMESH_CHECK(order(table, row_key, more));
    return row_key;
  }

  result<void, refusal> order_earlier_key(const table& table,
                                          const row_keys::earlier_key& earlier) const {
    TALLYMESH_CHECK(tx.put(erased_rows_table,
                           make_row({{"row", erased_row_id(table.full_name, earlier.key)},
                                     {"height", height()}})));
    return order(
        table, earlier.key,
        make_row({{"created_height", static_cast<std::int64_t>(earlier.created.height)},
                  {"created_index", std::int64_t{earlier.created.index}}}));
  }

  /// For the values that parties have attached to the row in discrepancies.
  result<void, refusal> order_attachments(const table& subject, const bytes& key) const {
    const auto& attachments = *tx.rules().find_table(reconciliation::attachments_table);
    const auto row = reconciliation::attached_row(key);
    TALLYMESH_TRY(const auto attached, tx.range(attachments.full_name, {subject.full_name, row},
                                                tx.rules().mesh().parties.size()));
    const order_writer whole_rows{tx, reason, signers};
    for (const auto& each : attached)
      TALLYMESH_CHECK(
          whole_rows.order_key(attachments, {subject.full_name, row, text_in(each, "party")}));
    return {};
  }

private:
  /// Adds the new row to `spared`, and returns what the order says about it.
  result<value_map, refusal> keep_anonymised(const table& table, const bytes& key,
                                             const held_row& held,
                                             std::vector<change_place>& spared) const {
    auto all_fields = fields;
    TALLYMESH_TRY(const auto created, anonymise(tx, table, key, held, all_fields));
    spared.push_back(created);
    std::string names;
    for (const auto& name : all_fields)
      names += (names.empty() ? "" : " ") + name;
    TALLYMESH_CHECK(
        tx.put(anonymised_rows_table, make_row({{"created_height", height()},
                                                {"created_index", std::int64_t{created.index}},
                                                {"fields", names}})));
    return make_row({{"fields", names}});
  }

  result<std::vector<row_keys::earlier_key>, refusal> moved_on(const table& table,
                                                               const bytes& key) const {
    const auto budget = gas_for_work_of_others(tx);
    return row_keys::moved_on(tx, table, key);
  }

  std::int64_t height() const { return static_cast<std::int64_t>(tx.facts().height); }

  result<void, refusal> order(const table& table, const bytes& key,
                              const value_map& more) const {
    TALLYMESH_TRY(const auto number, next_number(tx));
    const auto& facts = tx.facts();
    auto row = make_row({{"id", raw(facts.operation)},
                         {"node", std::string(facts.author.party)},
                         {"number", number},
                         {"author", std::string(facts.author.account)},
                         {"table", table.full_name},
                         {"row_key", key},
                         {"reason", std::string(reason)},
                         {"height", height()},
                         {"position", static_cast<std::int64_t>(facts.position)},
                         {"ordered_ms", facts.time_ms},
                         {"signers", raw_value(signers)},
                         {"state", "ordered"}});
    for (const auto& [name, content] : more)
      put(row, name, content);
    // The last attestation also rewrites the order.
    constexpr std::size_t attestation_bytes = 1024;
    TALLYMESH_CHECK(tx.expect_answers(&mesh_facts::party::runs_node,
                                      attestation_bytes + 2 * encode(row).size()));
    return tx.put(orders_table, row);
  }
};

} // namespace

static result<void, refusal> erase_under_all_keys(transaction& tx, const table& table,
                                                  const value_list& key,
                                                  std::string_view reason, scope rows,
                                                  const std::set<std::string>& fields) {
  TALLYMESH_TRY(const auto signers, record_signers(tx));
  const order_writer orders{tx, reason, signers, fields};
  TALLYMESH_CHECK(tx.allow_long_work());
  TALLYMESH_TRY(const auto row_key, orders.order_key(table, key, rows));
  TALLYMESH_CHECK(tx.charge(prices.walk));
  const auto budget = gas_for_work_of_others(tx);

  TALLYMESH_CHECK(orders.order_attachments(table, row_key));
  TALLYMESH_TRY(const auto earlier_keys, row_keys::erase(tx, table, row_key));
  for (const auto& earlier : earlier_keys) {
    TALLYMESH_CHECK(orders.order_earlier_key(table, earlier));
    TALLYMESH_CHECK(orders.order_attachments(table, earlier.key));
  }
  return {};
}

static result<void, refusal> erase_or_rewind(transaction& tx, const table& table,
                                             const value_list& key, std::string_view reason,
                                             scope rows,
                                             const std::set<std::string>& fields = {}) {
  if (reason.empty() || reason.size() > max_reason_bytes)
    return refuse(outcome::out_of_range, "reason");
  const auto before = tx.mark();
  auto done = erase_under_all_keys(tx, table, key, reason, rows, fields);
  if (!done) tx.rewind(before); // the calling action may continue
  return done;
}

result<void, refusal> erase(transaction& tx, const table& table, const value_list& key,
                            std::string_view reason) {
  return erase_or_rewind(tx, table, key, reason, scope::named_row);
}

static result<std::set<std::string>, refusal> fields_named(const table& table,
                                                           const value& given) {
  const auto* names = given.as<value_list>();
  if (names == nullptr || names->empty() || names->size() > table.fields.size())
    return refuse(outcome::malformed_arguments, "fields");
  std::set<std::string> fields;
  for (const auto& name : *names) {
    const auto* text = name.as<std::string>();
    if (text == nullptr) return refuse(outcome::malformed_arguments, "fields");
    const auto* declared = table.find_field(*text);
    if (declared == nullptr) return refuse(outcome::unknown_field, *text);
    if (std::ranges::count(table.key, declared - table.fields.data()) > 0)
      return refuse(outcome::malformed_arguments, *text);
    fields.insert(*text);
  }
  return fields;
}

result<void, refusal> perform(transaction& tx, const contracts::contract& contract,
                              const value_map& given) {
  const bool expects_absent =
      !given.empty() && given[0].first == "expect" && given[0].second == value("absent");
  const bool has_fields = !given.empty() && given[0].first == "fields";
  const auto arguments = std::span(given).subspan(expects_absent || has_fields ? 1 : 0);
  if (arguments.size() != 3 || arguments[0].first != "key" || arguments[1].first != "reason"
      || arguments[2].first != "table")
    return refuse(outcome::malformed_arguments, "");
  const auto* key = arguments[0].second.as<value_list>();
  if (key == nullptr) return refuse(outcome::malformed_arguments, "key");
  const auto* reason = arguments[1].second.as<std::string>();
  if (reason == nullptr) return refuse(outcome::malformed_arguments, "reason");
  const auto* name = arguments[2].second.as<std::string>();
  if (name == nullptr) return refuse(outcome::malformed_arguments, "table");
  const auto* table = contract.find_table(*name);
  if (table == nullptr) return refuse(outcome::unknown_table, *name);
  TALLYMESH_CHECK(tx.charge_rights(table->erasers));
  if (!may_erase(*table, acting(tx.facts()), owners_in(*table, *key)))
    return refuse(outcome::forbidden, table->name);
  TALLYMESH_TRY(const auto fields,
                has_fields ? fields_named(*table, given[0].second) : std::set<std::string>());
  return erase_or_rewind(tx, *table, *key, *reason,
                         expects_absent ? scope::deleted_rows : scope::named_row, fields);
}

tallymesh::erasure order_of(const value_map& row) {
  tallymesh::erasure x;
  const auto& id = bytes_in(row, "id");
  TALLYMESH_INVARIANT(id.size() == x.id.raw.size());
  std::copy(id.begin(), id.end(), x.id.raw.begin());
  x.node = text_in(row, "node");
  x.author = text_in(row, "author");
  x.table = text_in(row, "table");
  x.key = bytes_in(row, "row_key");
  x.reason = text_in(row, "reason");
  x.height = static_cast<block_height>(number_in(row, "height"));
  x.position = static_cast<std::uint32_t>(number_in(row, "position"));
  x.time_ms = number_in(row, "ordered_ms");
  if (find(row, "created_height") != nullptr)
    x.only_row = {static_cast<block_height>(number_in(row, "created_height")),
                  static_cast<std::uint32_t>(number_in(row, "created_index"))};
  if (find(row, "spared") != nullptr)
    x.spared = decode<std::vector<change_place>>(bytes_in(row, "spared")).value();
  return x;
}

std::vector<tallymesh::erasure> orders_in(const execution& block) {
  std::vector<tallymesh::erasure> orders;
  for (const auto& each : block.changes)
    if (each.table == orders_table && !each.before && each.after)
      orders.push_back(order_of(stored_row(*each.after)));
  return orders;
}

// --- confirmation by the nodes

block_height last_order_awaited_by_all(const mesh_facts& mesh, node_index party) {
  return mesh.can_act(party) ? mesh.parties[party].moved_height : UINT64_MAX;
}

std::int64_t removed_nodes(const mesh_facts& mesh) {
  return std::ranges::count(mesh.parties, node_role::retired, &mesh_facts::party::role);
}

/// A removed node may have been the only one that waited for some copies, and the certificate
/// must name it. So attestations from before its removal do not end an order.
static result<bool, refusal> have_all_attested(transaction& tx, const value_list& order) {
  const auto& mesh = tx.rules().mesh();
  const auto removed = removed_nodes(mesh);
  for (const auto& each : mesh.parties) {
    if (!each.runs_node()) continue;
    TALLYMESH_TRY(const auto attested,
                  tx.get(attestations_table, {order[0], order[1], order[2], each.name}));
    if (!attested || number_in(*attested, "removed_nodes") != removed) return false;
  }
  return true;
}

/// The signature is not verified here, but by whoever checks the erasure certificate.
static result<void, refusal> store_attestation(transaction& tx, value_map row) {
  const auto& facts = tx.facts();
  if (facts.author.account != node_account || !facts.caller.empty())
    return refuse(outcome::forbidden, "attest");
  const value_list key{*find(row, "id"), *find(row, "node"), *find(row, "number")};
  TALLYMESH_TRY(const auto ordered, tx.get(orders_table, key));
  if (!ordered) return refuse(outcome::not_found, "erasures");
  if (text_in(*ordered, "state") == "done") return {}; // its certificate is final
  if (find(row, "places") == nullptr) put(row, "places", value());
  put(row, "removed_nodes", number_in(row, "removed_nodes"));
  put(row, "by", std::string(facts.author.party));
  put(row, "attested_ms", facts.time_ms);
  TALLYMESH_CHECK(tx.put(attestations_table, row));
  TALLYMESH_TRY(const bool is_done, have_all_attested(tx, key));
  if (!is_done) return {};
  return tx.put(
      orders_table,
      make_row({{"id", key[0]}, {"node", key[1]}, {"number", key[2]}, {"state", "done"}}));
}

static result<void, refusal> act(transaction& tx, std::string_view action,
                                 const value_map& arguments) {
  return action == "attest" ? store_attestation(tx, arguments)
                            : act_on_copy(tx, action, arguments);
}

builtin contract() { return {.name = "erasure", .source = erasure_source, .perform = act}; }

} // namespace tallymesh::contracts::erasure
