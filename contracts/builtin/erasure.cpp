#include "contracts/builtin/erasure.hpp"

#include "contracts/builtin/copies.hpp"
#include "contracts/builtin/reconciliation.hpp"
#include "contracts/builtin/sources.hpp"
#include "contracts/execution/engine.hpp"
#include "contracts/execution/erased_rows.hpp"
#include "contracts/execution/members.hpp"
#include "contracts/execution/row_keys.hpp"
#include "messages/encoding/encoding.hpp"

#include <algorithm>

namespace tallymesh::contracts::erasure {

/// erasure.lua allows 1,000 characters, each of which can take four bytes.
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
  TALLYMESH_TRY(const auto earlier,
                tx.range(orders_table, {raw(facts.operation), std::string(facts.author.party)},
                         1, /*descending=*/true));
  return earlier.empty() ? 0 : number_in(earlier.front(), "number") + 1;
}

/// Other parties decide how much is attached to a row, and how often its key has changed. If
/// the operation paid for that, they could make a row too expensive to erase. So this work has
/// a separate budget, which all erasures of the operation share.
static transaction::separate_gas gas_for_work_of_others(transaction& tx) {
  return {tx, tx.gas_of_activation() - std::min(tx.gas_of_activation(), tx.gas_used())};
}

namespace {

enum class scope {
  named_row,
  deleted_rows, ///< also if the last row that had the key has a new one
};

/// Whether the author may erase under a key of these owners.
using owner_check = std::function<result<bool, refusal>(const value_map& owners)>;

/// What was asked for.
struct request {
  const contracts::table& table;
  value_list key;
  std::string_view reason;
  owner_check may_reach;
  scope rows = scope::named_row;
  std::vector<std::string> fields = {}; ///< ascending; none: the whole row goes
};

/// The keys of the erased rows, divided by the rights of the author.
struct divided_keys {
  std::vector<row_keys::entry> reached;
  std::vector<omitted_keys> omitted;
};

/// Writes the orders of one erasure: one for the named key, one for each other key that its
/// rows have had, and those for the values that parties have attached to these keys.
///
/// A row can move between owners, and the right to erase can depend on the owner. If an erasure
/// followed the row everywhere, a member could take over a row and erase the history of
/// another. So it leaves such keys out, and says so. Their owner erases them by naming the key
/// that the row has left.
class order_writer {
public:
  order_writer(transaction& tx, const request& asked, const digest& signers)
      : tx_(tx), asked_(asked), table_(asked.table), signers_(signers) {}

  result<void, refusal> run() {
    TALLYMESH_TRY(key_, key_of(table_, asked_.key));
    TALLYMESH_TRY(const auto held, tx_.held(table_, key_));
    TALLYMESH_CHECK(check_named_row(held));
    TALLYMESH_CHECK(tx_.charge(prices.walk));
    const auto budget = gas_for_work_of_others(tx_);
    TALLYMESH_TRY(const auto others, row_keys::moved_on(tx_, table_, key_));
    tx_.count(&effect_counts::erased);
    // The rows that have left this key for another one keep their history under it. But if the
    // key is free because such a row has left it, that row is the one that the author means.
    std::vector<change_place> spared;
    for (const auto& other : others) {
      const bool was_last_row = !held.row && other.departure >= held.last_change;
      if (was_last_row && asked_.rows == scope::named_row) {
        TALLYMESH_CHECK(erase_departed_row(other.created));
      }
      spared.push_back(other.created);
    }
    std::ranges::sort(spared);
    return erase_rows_ending_here(held, std::move(spared));
  }

private:
  result<void, refusal> check_named_row(const held_row& held) const {
    // A key without a history has never had a row, unless that row has retired (S42.5).
    if (held.last_change.height == 0 && !tx_.is_below_floor(table_, key_)) {
      // A discrepancy can have the values of a row that the table has never had.
      TALLYMESH_TRY(const auto attached, attachments_of(key_, 1));
      if (attached.empty()) return refuse(outcome::not_found, table_.name);
    }
    // A row that exists and is noted as erased was anonymised by this operation already.
    if (held.row && tx_.has_erased(table_, key_))
      return refuse(outcome::wrong_state, table_.name);
    if (held.row && asked_.rows == scope::deleted_rows)
      return refuse(outcome::conflict, table_.name);
    return {};
  }

  /// The named row, and the deleted or retired ones whose last key this is.
  result<void, refusal> erase_rows_ending_here(const held_row& held,
                                               std::vector<change_place> spared) const {
    TALLYMESH_TRY(auto all_keys, row_keys::keys_of_rows_ending_at(tx_, table_, key_));
    TALLYMESH_TRY(auto keys, divide(std::move(all_keys)));
    erasure_reach reach{.spared = std::move(spared), .omitted = std::move(keys.omitted)};
    if (held.row) reach.identity = held.created;
    std::optional<transaction::cleared_row> cleared;
    if (!asked_.fields.empty()) {
      if (!held.row) return refuse(outcome::not_found, table_.name);
      TALLYMESH_TRY(reach.fields, extend_guard(held));
      TALLYMESH_TRY(cleared, tx_.begin_anonymising(table_, key_, reach.fields));
    } else if (held.row) {
      TALLYMESH_CHECK(tx_.remove(table_, asked_.key));
    }
    tx_.note_erased(table_, key_);
    reach.before = tx_.next_place();
    TALLYMESH_CHECK(order(key_, reach));
    // Only the first order for a row lists the omitted keys.
    reach.omitted.clear();
    TALLYMESH_CHECK(order_keys(keys.reached, std::move(reach)));
    // The anonymised row comes back only after the orders. So subscribers get these first, and
    // can apply them to all that they have received until then.
    return cleared ? tx_.end_anonymising(table_, std::move(*cleared)) : result<void, refusal>();
  }

  /// The named key is free because its last row has moved away. This erases the history of that
  /// row under the keys that the author may reach. It is for the part that an erasure under the
  /// row's last key has left out, or would leave out, because it has another owner.
  ///
  /// The order for the deleted rows of the key still spares this row. Otherwise a copy that
  /// lags would take that order for the end of the row.
  result<void, refusal> erase_departed_row(change_place identity) const {
    TALLYMESH_TRY(auto all_keys, row_keys::keys_of(tx_, identity));
    const auto has_last_key = std::ranges::any_of(all_keys, &row_keys::entry::is_last);
    TALLYMESH_TRY(auto keys, divide(std::move(all_keys)));
    // If the author may erase under the last key, it must name that one. Otherwise the row
    // would live on, although its erasure seems to be done.
    if (!has_last_key || std::ranges::any_of(keys.reached, &row_keys::entry::is_last))
      return refuse(outcome::wrong_state, "the row has a new key; see its history");
    if (!asked_.fields.empty())
      return refuse(outcome::wrong_state,
                    "the row has left this key; erase it here without fields");
    // The named key goes first, because only the first order lists the omitted keys.
    std::stable_partition(keys.reached.begin(), keys.reached.end(),
                          [&](const auto& each) { return each.key == key_; });
    return order_keys(keys.reached,
                      {.before = tx_.next_place(), .omitted = std::move(keys.omitted)});
  }

  /// Separates the keys under which the author may erase from the others, which are only
  /// counted, by owner. Keys that are erased already are dropped.
  result<divided_keys, refusal> divide(std::vector<row_keys::entry> all_keys) const {
    constexpr std::size_t max_named_owners = 16;
    divided_keys keys;
    std::map<std::string, std::uint32_t> omitted; // by owner
    for (auto& each : all_keys) {
      if (each.is_closed) continue;
      const auto owners = owners_in(table_, each.key);
      TALLYMESH_TRY(const bool is_allowed, asked_.may_reach(owners));
      if (is_allowed) {
        keys.reached.push_back(std::move(each));
        continue;
      }
      std::string name;
      for (const auto& owner : owners)
        append_key_part(name, &owner == owners.data(), owner.second.to_text());
      // Owners beyond the limit are counted together, under the empty name.
      if (!omitted.contains(name) && omitted.size() >= max_named_owners) name.clear();
      ++omitted[name];
    }
    for (const auto& [owner, count] : omitted)
      keys.omitted.push_back({owner, count});
    return keys;
  }

  /// Adds the fields to those that the row must never get again (erased_rows.hpp). Returns all
  /// fields that the row has lost then.
  result<std::vector<std::string>, refusal> extend_guard(const held_row& held) const {
    std::vector<std::string> fields;
    std::ranges::set_union(tx_.anonymised_fields_of(table_, held), asked_.fields,
                           std::back_inserter(fields));
    auto guard = make_row({{"fields", listed(fields)}});
    put_place(guard, "created", held.created);
    TALLYMESH_CHECK(tx_.put(anonymised_rows_table, guard));
    return fields;
  }

  /// Writes an order for each earlier key of these rows. It writes none for a last key, which
  /// the caller orders itself if the author may reach it.
  result<void, refusal> order_keys(const std::vector<row_keys::entry>& keys,
                                   erasure_reach reach) const {
    reach.is_earlier_key = true;
    reach.spared.clear();
    for (const auto& each : keys) {
      TALLYMESH_CHECK(row_keys::note_order(tx_, table_, each, reach));
      if (each.is_last()) continue;
      reach.identity = each.created;
      TALLYMESH_CHECK(order(each.key, reach));
      reach.omitted.clear();
    }
    return {};
  }

  result<void, refusal> order(const bytes& key, const erasure_reach& reach) const {
    const auto& facts = tx_.facts();
    const auto height = static_cast<std::int64_t>(facts.height);
    auto last_order =
        make_row({{"row", erased_row_id(table_.full_name, key)}, {"height", height}});
    // `before` covers all rows of the key that have never moved. An order for an earlier key is
    // about one row that has moved, so it leaves `before` as it is.
    if (!reach.is_earlier_key) put_place(last_order, "before", reach.before);
    TALLYMESH_CHECK(tx_.put(erased_rows_table, last_order));
    TALLYMESH_TRY(const auto number, next_number(tx_));
    auto row = make_row({{"id", raw(facts.operation)},
                         {"node", std::string(facts.author.party)},
                         {"number", number},
                         {"author", std::string(facts.author.account)},
                         {"table", table_.full_name},
                         {"row_key", key},
                         {"reason", std::string(asked_.reason)},
                         {"height", height},
                         {"position", static_cast<std::int64_t>(facts.position)},
                         {"ordered_ms", facts.time_ms},
                         {"signers", raw_value(signers_)},
                         {"reach", encode(reach)},
                         {"state", "ordered"}});
    if (!reach.fields.empty()) put(row, "fields", listed(reach.fields));
    // The last attestation also rewrites the order.
    constexpr std::size_t attestation_bytes = 1024;
    TALLYMESH_CHECK(tx_.expect_answers(&mesh_facts::party::runs_node,
                                       attestation_bytes + 2 * encode(row).size()));
    TALLYMESH_CHECK(tx_.put(orders_table, row));
    return erase_attachments(key);
  }

  /// The values that parties have attached to the key in discrepancies.
  result<std::vector<value_map>, refusal> attachments_of(const bytes& key,
                                                         std::size_t limit) const {
    return tx_.range(reconciliation::attachments_table,
                     {table_.full_name, reconciliation::attached_row(key)}, limit);
  }

  result<void, refusal> erase_attachments(const bytes& key) const {
    // Attached values have no attachments of their own, so the recursion ends here.
    if (table_.full_name == reconciliation::attachments_table) return {};
    const auto& attachments = *tx_.rules().find_table(reconciliation::attachments_table);
    TALLYMESH_TRY(const auto attached, attachments_of(key, tx_.rules().mesh().parties.size()));
    for (const auto& each : attached) {
      const request whole{
          attachments,
          {table_.full_name, reconciliation::attached_row(key), text_in(each, "party")},
          asked_.reason,
          asked_.may_reach};
      TALLYMESH_CHECK(order_writer(tx_, whole, signers_).run());
    }
    return {};
  }

  static std::string listed(const std::vector<std::string>& names) {
    std::string text;
    for (const auto& name : names)
      text += (text.empty() ? "" : " ") + name;
    return text;
  }

  transaction& tx_;
  const request& asked_;
  const table& table_;
  const digest signers_;
  bytes key_; ///< encoded
};

} // namespace

static result<void, refusal> write_orders(transaction& tx, const request& asked) {
  TALLYMESH_TRY(const auto signers, record_signers(tx));
  TALLYMESH_CHECK(tx.allow_long_work());
  return order_writer(tx, asked, signers).run();
}

static result<void, refusal> erase_or_rewind(transaction& tx, const request& asked) {
  if (asked.reason.empty() || asked.reason.size() > max_reason_bytes)
    return refuse(outcome::out_of_range, "reason");
  const auto before = tx.mark();
  auto done = write_orders(tx, asked);
  if (!done) tx.rewind(before); // the calling action may continue
  return done;
}

result<void, refusal> erase(transaction& tx, const table& table, const value_list& key,
                            std::string_view reason) {
  TALLYMESH_TRY(const auto encoded, key_of(table, key));
  const auto is_same_owner =
      [named = owners_in(table, encoded)](const value_map& owners) -> result<bool, refusal> {
    return owners == named;
  };
  return erase_or_rewind(tx, {table, key, reason, is_same_owner});
}

/// The personal fields that the argument `fields` names, ascending; all of them if it is empty.
static result<std::vector<std::string>, refusal> fields_named(const table& table,
                                                              const value& given) {
  const auto* names = given.as<value_list>();
  if (names == nullptr || names->size() > table.fields.size())
    return refuse(outcome::malformed_arguments, "fields");
  std::set<std::string> fields;
  for (const auto& name : *names) {
    const auto* text = name.as<std::string>();
    if (text == nullptr) return refuse(outcome::malformed_arguments, "fields");
    const auto* declared = table.find_field(*text);
    if (declared == nullptr) return refuse(outcome::unknown_field, *text);
    if (!declared->is_personal) return refuse(outcome::forbidden, *text);
    fields.insert(*text);
  }
  if (names->empty())
    for (const auto number : table.personal)
      fields.insert(table.fields[number].name);
  if (fields.empty()) return refuse(outcome::forbidden, "personal");
  return std::vector(fields.begin(), fields.end());
}

result<void, refusal> perform(transaction& tx, const contracts::contract& contract,
                              const value_map& all_arguments) {
  // The arguments are sorted by name, so `expect` or `fields` comes before the required ones.
  const bool expects_absent = !all_arguments.empty() && all_arguments[0].first == "expect"
                              && all_arguments[0].second == value("absent");
  const bool has_fields = !all_arguments.empty() && all_arguments[0].first == "fields";
  const auto arguments = std::span(all_arguments).subspan(expects_absent || has_fields ? 1 : 0);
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
  const auto may_reach = [&](const value_map& owners) -> result<bool, refusal> {
    TALLYMESH_CHECK(tx.charge_rights(table->erasers));
    return may_erase(*table, acting(tx.facts()), owners);
  };
  TALLYMESH_TRY(const bool is_allowed, may_reach(owners_in(*table, *key)));
  if (!is_allowed) return refuse(outcome::forbidden, table->name);
  request asked{*table, *key, *reason, may_reach,
                expects_absent ? scope::deleted_rows : scope::named_row};
  if (has_fields) {
    TALLYMESH_TRY(asked.fields, fields_named(*table, all_arguments[0].second));
  }
  return erase_or_rewind(tx, asked);
}

/// The guard of an anonymised row names its fields as they were called at the time of the
/// order. If a version dropped such a field from `personal`, or forgot its old name, the guard
/// would no longer apply, and the erased value could be stored again.
static result<void> check_stays_personal(const table& before, const table& after) {
  for (const auto number : before.personal) {
    const auto& name = before.fields[number].name;
    const auto* next = after.find_renamed(name);
    if (next == nullptr) continue;
    if (!next->is_personal)
      return make_error(errc::bad_config, after.full_name + " can have anonymised rows, so "
                                              + next->name + " must stay in `personal`");
    for (const auto& [old_name, field] : before.renamed)
      if (field == name && after.find_renamed(old_name) != next)
        return make_error(errc::bad_config, after.full_name
                                                + " can have rows that were anonymised when "
                                                + name + " had another name; keep " + old_name
                                                + " = \"" + next->name + "\" in `renamed`");
  }
  return {};
}

/// The conversion of a row does not know its guard, so it fills no personal field that has no
/// value. A version that relies on that is refused, because it would silently lack the values.
static result<void> check_needs_no_filling(const table& before, const table& after,
                                           bool migrates) {
  std::map<const field*, const field*> earlier; // by field of `after`
  for (const auto& old : before.fields)
    earlier[after.find_renamed(old.name)] = &old;
  for (const auto number : after.personal) {
    const auto& field = after.fields[number];
    const auto* old = earlier[&field];
    // If the old field always had a value, there is nothing to fill.
    if (old != nullptr && old->needs_value()) continue;
    if (field.is_required || (migrates && (old == nullptr || !old->is_personal)))
      return make_error(errc::bad_config,
                        "neither a default nor a migration fills the personal field "
                            + field.name + " of " + after.full_name
                            + (old != nullptr && old->is_personal
                                   ? "; keep it optional"
                                   : "; add it to `personal` in the version after this one"));
  }
  return {};
}

result<void> check_upgrade(const contracts::contract& now,
                           const contracts::contract& candidate) {
  for (const auto& before : now.tables)
    if (const auto* after = candidate.find_table(before.name)) {
      TALLYMESH_CHECK(check_stays_personal(before, *after));
      TALLYMESH_CHECK(
          check_needs_no_filling(before, *after, after->migrates_from == now.version));
    }
  return {};
}

tallymesh::erasure order_of(const value_map& row) {
  tallymesh::erasure order;
  const auto& id = bytes_in(row, "id");
  TALLYMESH_INVARIANT(id.size() == order.id.raw.size());
  std::copy(id.begin(), id.end(), order.id.raw.begin());
  order.node = text_in(row, "node");
  order.author = text_in(row, "author");
  order.table = text_in(row, "table");
  order.key = bytes_in(row, "row_key");
  order.reason = text_in(row, "reason");
  order.height = static_cast<block_height>(number_in(row, "height"));
  order.position = static_cast<std::uint32_t>(number_in(row, "position"));
  order.time_ms = number_in(row, "ordered_ms");
  static_cast<erasure_reach&>(order) = decode<erasure_reach>(bytes_in(row, "reach")).value();
  return order;
}

std::vector<tallymesh::erasure> orders_in(const execution& block) {
  std::vector<tallymesh::erasure> orders;
  for (const auto& each : block.changes)
    // A change of an existing row only marks an order as done.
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
  // Both arguments are optional. A node can attest again, and `tx.put` merges, so null and 0
  // must replace the values of its earlier attestation.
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

builtin contract() {
  return {.name = "erasure",
          .source = erasure_source,
          .perform = act,
          .check_upgrade = check_upgrade};
}

} // namespace tallymesh::contracts::erasure
