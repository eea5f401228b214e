#include "contracts/execution/transaction.hpp"

#include "contracts/execution/erased_rows.hpp"
#include "contracts/execution/floors.hpp"
#include "contracts/execution/row_keys.hpp"
#include "contracts/rows/index_change.hpp"
#include "messages/encoding/encoding.hpp"
#include "messages/results/action_result.hpp"

#include <algorithm>
#include <utility>

namespace tallymesh::contracts {

static std::array<std::uint64_t, 2> words_of(const std::uint8_t* salt) {
  return {read_little_endian<std::uint64_t>(salt), read_little_endian<std::uint64_t>(salt + 8)};
}

transaction::transaction(const contract_set& rules, overlay& over, const table_source& below,
                         call_facts facts, std::uint64_t gas_limit)
    : rules_(rules), over_(over), below_(below), facts_(facts),
      secret_(words_of(facts.salt.data())),
      gas_limit_(gas_limit), start_{over.mark(), 0, 0, {}, 0} {}

// --- gas, events, rollback

result<void, refusal> transaction::charge(std::uint64_t gas) {
  if (gas > gas_limit_ - gas_used_) {
    gas_used_ = gas_limit_;
    return refuse(outcome::out_of_gas, "");
  }
  gas_used_ += gas;
  return {};
}

result<void, refusal> transaction::charge_validation(const std::vector<field>& fields) {
  constexpr std::size_t conversion_steps = 60;
  std::size_t steps = 0;
  for (const auto& each : fields) {
    steps += 4 + each.choices.size();
    if (each.has_canonical_text()) steps += conversion_steps;
    if (!each.default_value.is_null()) steps += conversion_steps;
  }
  return charge(prices.comparison * steps);
}

/// A role or party_in takes searches in sets and maps.
static std::size_t search_steps(const std::vector<grantee>& list) {
  return 32 * std::ranges::count_if(list, [](const grantee& each) {
           return !each.role.empty() || each.type == grantee::kind::party_in;
         });
}

result<void, refusal> transaction::charge_rights(const std::vector<grantee>& list) {
  return charge(prices.comparison * search_steps(list));
}

result<void, refusal> transaction::charge_hiding(const table& table, std::size_t rows) {
  std::size_t steps = 0;
  for (const auto& [field, grantees] : table.hidden)
    steps += table.fields.size() + grantees.size() + search_steps(grantees);
  return charge(prices.comparison * steps * rows);
}

result<void, refusal> transaction::emit(std::string_view name, value_map fields) {
  if (name.empty() || name.size() > limits::max_name_bytes || !is_utf8(name))
    return refuse(outcome::malformed_arguments, "event");
  if (events_.size() == limits::max_operation_events)
    return refuse(outcome::out_of_range, "events");
  const auto encoded = encode(fields);
  const auto size = name.size() + encoded.size();
  // It is encoded and decoded. A value can be as short as one byte.
  TALLYMESH_CHECK(charge(prices.event + 8 * prices.byte * size));
  // An event that cannot be decoded would make the whole block unreadable.
  if (!decode<value_map>(encoded)) return refuse(outcome::malformed_arguments, name);
  if (event_bytes_ + size > limits::max_operation_event_bytes)
    return refuse(outcome::too_large, name);
  if (over_.change_bytes() + size > limits::max_block_change_bytes)
    return refuse(outcome::block_full, name);
  over_.add_bytes(size);
  event_bytes_ += size;
  events_.push_back({std::string(name), std::move(fields)});
  return {};
}

result<void, refusal> transaction::require(permission kind, std::string_view contract) const {
  if (facts_.author.scopes->allows(kind, contract)) return {};
  return refuse(outcome::missing_scope, account_scope{kind, std::string(contract)}.to_text());
}

void transaction::expect_answer(node_index node, std::uint64_t size_bytes) {
  if (node >= answers_.size()) answers_.resize(node + 1);
  ++answers_[node].count;
  answers_[node].size_bytes += size_bytes;
}

result<void, refusal> transaction::expect_answers(bool (mesh_facts::party::*is_asked)() const,
                                                  std::uint64_t size_bytes) {
  const auto& nodes = rules().mesh().parties;
  TALLYMESH_CHECK(charge(prices.visited * nodes.size()));
  for (node_index i = 0; i < nodes.size(); ++i)
    if ((nodes[i].*is_asked)()) expect_answer(i, size_bytes);
  return {};
}

void transaction::note_read(const table& table, bytes_view key) {
  sources_.insert(
      result_source(table.full_name, sources_.size() < max_source_rows ? key : bytes_view()));
}

result<void, refusal> transaction::charge_result(const value& returned) {
  constexpr std::size_t framing_bytes = 64; // of the event, and of each entry in the index
  if (returned.is_null()) return {};
  const auto encoded = encode(value_map{{"value", returned}});
  auto size = framing_bytes + encoded.size();
  for (const auto& each : sources_)
    size += framing_bytes + each.size();
  TALLYMESH_CHECK(
      charge(prices.event + prices.index * sources_.size() + 8 * prices.byte * size));
  // It can be nested too deeply for the decoder.
  if (encoded.size() > max_result_bytes || !decode<value_map>(encoded))
    return refuse(outcome::too_large, "returned");
  if (over_.change_bytes() + size > limits::max_block_change_bytes)
    return refuse(outcome::block_full, "returned");
  over_.add_bytes(size);
  return {};
}

void transaction::set_rules(contract_set_ptr next) { new_rules_.push_back(std::move(next)); }

transaction::mark_t transaction::mark() const {
  return {over_.mark(), events_.size(), event_bytes_, effects_, new_rules_.size()};
}

void transaction::rewind(const mark_t& to) {
  new_rules_.resize(to.rules);
  over_.rewind(to.writes);
  events_.resize(to.events);
  event_bytes_ = to.event_bytes;
  effects_ = to.effects;
}

std::uint32_t transaction::changes() const {
  return static_cast<std::uint32_t>(over_.mark().writes - start_.writes.writes);
}

// --- salts

/// Mixes the salt of a row into the secret for `salt_for`. `found` must be as it is stored,
/// with the salt at its end. We add, because a row that is read twice would cancel out of a
/// XOR.
void transaction::add_to_secret(const held_row& found) {
  if (!found.row || found.row->size() < sizeof(content_salt)) return;
  const auto [low, high] = words_of(found.row->end() - sizeof(content_salt));
  secret_[0] += low;
  secret_[1] += high;
}

content_salt transaction::salt_for(bytes_view purpose) const {
  content_salt salt;
  write_little_endian(&salt[0], secret_[0]);
  write_little_endian(&salt[8], secret_[1]);
  const auto derived = hash(digest_kind::salt, {salt, purpose});
  std::copy_n(derived.raw.begin(), salt.size(), salt.begin());
  return salt;
}

/// Appends the salt for the next change. It depends on the place of that change, so each write
/// gets another one.
shared_bytes transaction::salted(bytes_view row) const {
  std::array<std::uint8_t, 8 + 4> place;
  write_little_endian(&place[0], next_place().height);
  write_little_endian(&place[8], next_place().index);
  const auto salt = salt_for(place);
  return shared_bytes::filled(row.size() + salt.size(), [&](std::uint8_t* to) {
    std::copy(salt.begin(), salt.end(), std::copy_n(row.data(), row.size(), to));
  });
}

// --- reads

result<const table*, refusal> transaction::table_named(std::string_view full_name) const {
  const auto* found = rules().find_table(full_name);
  if (found == nullptr) return refuse(outcome::unknown_table, full_name);
  return found;
}

result<void, refusal> transaction::charge_size(const held_row& found) {
  return found.row ? charge(prices.byte * found.row->size()) : result<void, refusal>();
}

/// A row that exists can have been anonymised only if its table has personal fields. A missing
/// one can have been erased only if its key has a history, or is below the floor.
void transaction::note_if_erasable(const table& table, const bytes& key,
                                   const held_row& found) {
  if (found.row) {
    if (table.personal.empty()) return;
  } else if (found.last_change.height == 0 && !is_below_floor(table, key)) {
    return;
  }
  sought_.emplace_back(table.full_name, key);
}

bool transaction::has_sought_erased_row() const {
  return std::ranges::any_of(sought_, [&](const auto& row) {
    return has_lost_values(rules(), over_, below_, row.first, row.second);
  });
}

result<void, refusal> transaction::check_not_erased(const table& table, bytes_view key) {
  if (facts_.deferred_since == 0
      || erased_height(rules(), over_, below_, table.full_name, key) < facts_.deferred_since)
    return {};
  refusal_by_erasure_ = refuse(outcome::wrong_state, table.name);
  return *refusal_by_erasure_;
}

result<value_map, refusal> transaction::decoded(bytes_view row) {
  TALLYMESH_CHECK(charge(prices.value * row_view(row).size()));
  return stored_row(row);
}

result<held_row, refusal> transaction::held(const table& table, const bytes& key) {
  TALLYMESH_CHECK(charge(prices.look_up));
  auto found = over_.row(table.full_name, key, below_);
  note_if_erasable(table, key, found);
  add_to_secret(found);
  TALLYMESH_CHECK(charge_size(found));
  if (table.change) TALLYMESH_CHECK(make_present(table, key, found));
  return found;
}

result<std::optional<value_map>, refusal> transaction::get(std::string_view table,
                                                           std::span<const value> key) {
  TALLYMESH_TRY(const auto definition, table_named(table));
  return get(*definition, key);
}

result<std::optional<value_map>, refusal> transaction::get(const table& table,
                                                           std::span<const value> key) {
  TALLYMESH_TRY(const auto found, get_encoded(table, key));
  if (!found) return std::optional<value_map>();
  TALLYMESH_TRY(auto row, decoded(*found));
  return std::optional(std::move(row));
}

result<std::optional<shared_bytes>, refusal>
transaction::get_encoded(const table& table, std::span<const value> key) {
  TALLYMESH_TRY(const auto encoded, key_of(table, key));
  TALLYMESH_TRY(auto found, held(table, encoded));
  return std::move(found.row);
}

result<transaction::opened_row, refusal> transaction::opened(const table& table, bytes key) {
  TALLYMESH_CHECK(charge(prices.look_up));
  opened_row row{&table, std::move(key), {}, {}};
  row.before = over_.locate_row(table.full_name, row.key, below_, row.at);
  note_if_erasable(table, row.key, row.before);
  add_to_secret(row.before);
  TALLYMESH_CHECK(charge_size(row.before));
  if (table.change) TALLYMESH_CHECK(make_present(table, row.key, row.before));
  return row;
}

result<transaction::opened_row, refusal>
transaction::open(std::string_view table, std::initializer_list<given_value> key) {
  TALLYMESH_TRY(const auto definition, table_named(table));
  TALLYMESH_TRY(auto encoded, key_of(*definition, key));
  return opened(*definition, std::move(encoded));
}

result<bytes, refusal> transaction::encode_prefix(const table& table,
                                                  const field_numbers& fields,
                                                  const value_list& values) {
  if (values.size() > fields.size()) return refuse(outcome::malformed_arguments, table.name);
  value_list converted;
  converted.reserve(values.size());
  for (std::size_t i = 0; i < values.size(); ++i) {
    const auto& declared = table.fields[fields[i]];
    if (values[i].is_null()) {
      if (!declared.optional) return refuse(outcome::wrong_type, declared.name);
      converted.emplace_back();
      continue;
    }
    TALLYMESH_TRY(auto exact, convert(declared, values[i]));
    converted.push_back(std::move(exact));
  }
  return encode_key(table, fields, converted);
}

result<std::vector<transaction::keyed_row>, refusal>
transaction::scan(const table& table, const key_range& range, std::size_t limit) {
  std::vector<keyed_row> found;
  if (limit == 0) return found;
  result<void, refusal> paid;
  over_.rows(table.full_name, range, below_, [&](bytes_view key, const held_row& held) {
    const auto size = held.row ? held.row->size() : 0;
    paid = charge(prices.visited + prices.byte * size);
    if (!paid) return false;
    add_to_secret(held);
    if (held.row) found.push_back({to_bytes(key), held});
    return found.size() < limit;
  });
  TALLYMESH_CHECK(std::move(paid));
  if (table.change)
    for (auto& [key, held] : found)
      TALLYMESH_CHECK(make_present(table, key, held));
  return found;
}

result<std::vector<value_map>, refusal> transaction::range(std::string_view table,
                                                           const value_list& prefix,
                                                           std::size_t limit, bool descending) {
  TALLYMESH_TRY(const auto definition, table_named(table));
  TALLYMESH_TRY(auto start, encode_prefix(*definition, definition->key, prefix));
  return range(*definition, keys_with(std::move(start), descending), limit);
}

result<std::vector<value_map>, refusal>
transaction::range(const table& table, const key_range& range, std::size_t limit) {
  TALLYMESH_CHECK(charge(prices.walk));
  TALLYMESH_TRY(const auto found, scan(table, range, limit));
  std::vector<value_map> rows;
  rows.reserve(found.size());
  for (const auto& each : found) {
    TALLYMESH_TRY(auto row, decoded(*each.held.row));
    rows.push_back(std::move(row));
  }
  return rows;
}

result<void, refusal> transaction::walk_index(const table& table, std::uint8_t index,
                                              const key_range& range,
                                              const table_source::entry_visitor& visit) {
  TALLYMESH_CHECK(charge(prices.walk));
  result<void, refusal> paid;
  over_.entries(table.full_name, table.slot(index), range, below_, visit,
                [&](std::size_t skipped) {
                  paid = charge(prices.visited * skipped);
                  return paid.has_value();
                });
  return paid;
}

result<std::vector<bytes>, refusal>
transaction::keys_in_index(const table& table, std::uint8_t index, const value_list& prefix,
                           std::size_t limit, bool descending) {
  if (index >= table.indexes.size()) return refuse(outcome::malformed_arguments, table.name);
  TALLYMESH_TRY(auto start, encode_prefix(table, table.indexes[index], prefix));
  result<void, refusal> paid;
  std::vector<bytes> keys;
  TALLYMESH_CHECK(walk_index(table, index, keys_with(std::move(start), descending),
                             [&](bytes_view, bytes_view row_key) {
                               // The test at the end would come too late for a limit of 0.
                               if (keys.size() == limit) return false;
                               paid = charge(prices.visited);
                               if (!paid) return false;
                               keys.push_back(to_bytes(row_key));
                               return keys.size() < limit;
                             }));
  TALLYMESH_CHECK(std::move(paid));
  return keys;
}

result<std::size_t, refusal> transaction::count_entries(std::string_view table,
                                                        std::uint8_t index,
                                                        const value_list& prefix,
                                                        std::size_t limit) {
  TALLYMESH_TRY(const auto definition, table_named(table));
  TALLYMESH_TRY(const auto keys,
                keys_in_index(*definition, index, prefix, limit, /*descending=*/false));
  return keys.size();
}

result<std::vector<value_map>, refusal> transaction::find(std::string_view table,
                                                          std::uint8_t index,
                                                          const value_list& prefix,
                                                          std::size_t limit, bool descending) {
  TALLYMESH_TRY(const auto definition, table_named(table));
  TALLYMESH_TRY(const auto keys, keys_in_index(*definition, index, prefix, limit, descending));
  std::vector<value_map> rows;
  rows.reserve(keys.size());
  for (const auto& key : keys) {
    TALLYMESH_TRY(const auto found, held(*definition, key));
    TALLYMESH_INVARIANT(found.row.has_value()); // deleted rows have no index entries
    TALLYMESH_TRY(auto row, decoded(*found.row));
    rows.push_back(std::move(row));
  }
  return rows;
}

// --- constraints

result<void, refusal> transaction::may_change(const table& table, const bytes& key) {
  for (const auto& each : builtins())
    if (each.guard != nullptr) TALLYMESH_CHECK(each.guard(*this, table, key));
  return {};
}

static bool has_all(const table& table, const field_numbers& fields, const row_view& row) {
  return std::all_of(fields.begin(), fields.end(),
                     [&](field_number number) { return row.has(table.fields[number].name); });
}

result<std::optional<transaction::duplicate_row>, refusal>
transaction::find_duplicate(const table& table, const bytes& key, const row_view& row) {
  std::optional<duplicate_row> found;
  for (const auto index : table.unique) {
    const auto& fields = table.indexes[index];
    // As in SQL, a row that lacks one of the unique values is no duplicate of any other.
    if (!has_all(table, fields, row)) continue;
    TALLYMESH_CHECK(walk_index(
        table, index, keys_with(index_key(table, fields, row)),
        [&](bytes_view, bytes_view row_key) {
          if (order_of(row_key, key) == 0) return true;
          found = duplicate_row{to_bytes(row_key), table.fields[fields.front()].name};
          return false;
        }));
    if (found) break;
  }
  return found;
}

/// Values of `row` converted to the types of another table's fields; nothing if they do not
/// fit.
static std::optional<value_list> values_for(const table& referrer,
                                            const field_numbers& from_fields,
                                            const row_view& row, const table& to,
                                            const field_numbers& to_fields) {
  value_list values;
  for (std::size_t i = 0; i < from_fields.size(); ++i) {
    const auto cell = row.value_of(referrer.fields[from_fields[i]].name);
    if (cell.is_null()) return std::nullopt;
    auto converted = convert(to.fields[to_fields[i]], cell);
    if (!converted) return std::nullopt;
    values.push_back(std::move(*converted));
  }
  return values;
}

result<void, refusal> transaction::check_references(const table& table, const row_view& row) {
  for (const auto& reference : table.references) {
    // A row that lacks one of the values refers to nothing.
    if (!has_all(table, reference.fields, row)) continue;
    const auto missing = [&] {
      return refuse(outcome::missing_reference, table.fields[reference.fields.front()].name);
    };
    // A version that is not in force yet can refer to a table that it adds or replaces.
    const auto* referenced = rules().find_table(reference.table);
    if (referenced == nullptr || referenced->key.size() != reference.fields.size())
      return missing();
    const auto& to = *referenced;
    const auto values = values_for(table, reference.fields, row, to, to.key);
    if (!values) return missing();
    TALLYMESH_TRY(const auto found, held(to, encode_key(to, to.key, *values)));
    if (!found.row) return missing();
  }
  return {};
}

result<std::optional<transaction::referring_row>, refusal>
transaction::find_referrer(const table& table, const row_view& row, const bytes* own_key) {
  std::optional<referring_row> found;
  for (const auto& each : rules().referrers(table)) {
    const auto& referrer = *each.referring;
    const auto& reference = referrer.references[each.reference];
    const auto values = values_for(table, table.key, row, referrer, reference.fields);
    if (!values) continue; // no row of that table can contain this key
    TALLYMESH_CHECK(walk_index(
        referrer, reference.index, keys_with(encode_key(referrer, reference.fields, *values)),
        [&](bytes_view, bytes_view key) {
          if (own_key && referrer.full_name == table.full_name && order_of(key, *own_key) == 0)
            return true;
          found = referring_row{&referrer, to_bytes(key)};
          return false;
        }));
    if (found) break;
  }
  return found;
}

result<void, refusal> transaction::check_referrers(const table& table, const row_view& row) {
  TALLYMESH_TRY(const auto referrer, find_referrer(table, row));
  if (referrer) return refuse(outcome::referenced, referrer->definition->name);
  return {};
}

result<void, refusal> transaction::check_relations(const table& table, const bytes& key,
                                                   const row_view& row) {
  TALLYMESH_TRY(const auto other, find_duplicate(table, key, row));
  if (other) return refuse(outcome::not_unique, other->field);
  return check_references(table, row);
}

/// A transaction may store a row before the one that it refers to, so a broken constraint
/// counts only if it is still broken at the end. Each violation begins with a write that sees
/// it. So we remember these writes, and `check_deferred` need not check any others.
result<void, refusal> transaction::refuse_or_defer(refusal broken, deferred_check later) {
  // Running out of gas is no broken constraint, and no later write can mend it.
  if (!deferring_step_ || broken.why == outcome::out_of_gas) return broken;
  later.step = *deferring_step_;
  deferred_.push_back(std::move(later));
  return {};
}

result<void, refusal> transaction::check_again(const deferred_check& written) {
  TALLYMESH_TRY(const auto definition, table_named(written.table));
  TALLYMESH_TRY(const auto now, held(*definition, written.key));
  if (now.row.has_value() == written.deleted.has_value()) return {}; // a later write undid it
  if (written.deleted) return check_referrers(*definition, row_view(*written.deleted));
  TALLYMESH_CHECK(check_relations(*definition, written.key, row_view(*now.row)));
  // Only for its check that the row fits the next version. The entries are written already.
  if (definition->change)
    TALLYMESH_CHECK(other_entries_moved(*definition->change, written.key, {}, now.row));
  return {};
}

result<void, refusal> transaction::check_deferred() {
  deferring_step_.reset();
  first_change_ = over_.changes();
  // A row that still waits in `moving_` has a new key that no later write has freed.
  if (!moving_.empty()) {
    const auto& [target, moving] = *moving_.begin();
    return refusal{outcome::conflict, rules().find_table(target.first)->name, moving.step};
  }
  for (const auto& written : std::exchange(deferred_, {}))
    if (const auto met = check_again(written); !met)
      return refusal{met.error().why, met.error().detail, written.step};
  return {};
}

result<void, refusal> transaction::check_constraints(const table& table, const bytes& key,
                                                     bytes_view row) {
  if (const auto related = check_relations(table, key, row_view(row)); !related)
    TALLYMESH_CHECK(refuse_or_defer(related.error(), {table.full_name, key}));
  if (!table.has_check) return {};
  if (runner_ == nullptr) return refuse(outcome::contract_error, table.name);
  TALLYMESH_TRY(const auto values, decoded(row));
  return runner_->check_row(*this, table, values);
}

// --- writes

transaction::migrating::migrating(transaction& tx, std::string contract_name,
                                  std::uint32_t version, std::string proposal,
                                  const actor& proposer)
    : tx_(tx) {
  tx.migration_ = std::make_unique<migration_facts>(
      migration_facts{std::move(contract_name), version, std::move(proposal)});
  tx.migration_->values.author = {std::string(proposer.account), tx.home_of(proposer)};
}

node_index transaction::home_of(const actor& account) const {
  const auto& mesh = rules().mesh();
  // Most operations are in the lane of their author's node.
  if (facts_.lane < mesh.parties.size() && mesh.parties[facts_.lane].name == account.party)
    return facts_.lane;
  return mesh.index_of(account.party).value_or(0);
}

result<migration_facts, refusal>
transaction::migration_of(const table& table, change_place previous, bool keeps_row) {
  auto migration = *migration_;
  migration.values.place = next_place();
  if (keeps_row && table.full_name.starts_with(migration.contract + '.')) {
    TALLYMESH_CHECK(charge(authorship_gas));
    migration.values = over_.authorship_of(previous, below_);
  }
  migration.author_party = rules().mesh().parties.at(migration.values.author.home).name;
  return migration;
}

result<void, refusal> transaction::write(const table& table, bytes key, held_row before,
                                         std::optional<shared_bytes> after,
                                         std::span<index_change> indexes,
                                         const overlay::spot& at) {
  std::vector<index_change> of_other_version;
  if (table.change) {
    // The caller may have read a converted row, but the history has rows as they were stored.
    before = over_.row(table.full_name, key, below_);
    TALLYMESH_TRY(of_other_version, other_entries_moved(*table.change, key, before, after));
  }
  if (after) after = salted(*after);
  const auto size =
      key.size() + (before.row ? before.row->size() : 0) + (after ? after->size() : 0);
  TALLYMESH_CHECK(
      charge(prices.write + prices.index * table.indexes.size() + prices.byte * size));
  if (over_.change_bytes() + size > limits::max_block_change_bytes)
    return refuse(outcome::block_full, table.name);
  std::optional<migration_facts> migration;
  if (migration_) {
    TALLYMESH_TRY(migration, migration_of(table, before.last_change, before.row && after));
  }
  over_.write(table, std::move(key), std::move(before), std::move(after), facts_.position, at);
  if (migration)
    over_.attribute_write(std::move(*migration));
  else
    over_.attribute_write(facts_.author.account, home_of(facts_.author));
  over_.change_entries(indexes);
  over_.change_entries(of_other_version);
  return {};
}

result<void, refusal> transaction::put(std::string_view table, const value_map& row) {
  TALLYMESH_TRY(const auto to, table_named(table));
  TALLYMESH_CHECK(put(*to, row));
  return {};
}

result<bool, refusal> transaction::put(const table& to, const value_map& row,
                                       same_values then) {
  return put(to, given_fields(row), then);
}

result<bool, refusal> transaction::put(const table& to, given_row row, same_values then) {
  if (!in_order(row)) return refuse(outcome::malformed_arguments, to.name);
  TALLYMESH_TRY(auto key, key_of(to, row));
  TALLYMESH_TRY(auto at, opened(to, std::move(key)));
  return put(std::move(at), row, then);
}

/// Databases replace a row by a delete and an insert. The lost fields of an anonymised row are
/// recorded under its identity. If the insert made a new row, it could fill these fields again.
/// So a row that is deleted and stored within one transaction stays the same row.
///
/// That does not hold if the row has left for a new key, and took its identity along.
std::optional<change_place> transaction::identity_at(const held_row& found) const {
  if (found.row) return found.created;
  const auto [height, index] = found.last_change;
  // A replay executes each operation alone, so the rest of its block is not in the overlay.
  if (height == 0 || height != over_.height() || index < first_change_
      || index >= over_.changes() || departures_.contains(index))
    return std::nullopt;
  return over_.change_at(index).created;
}

/// `row` with null for the anonymised fields, so that none gets its default. An empty text is
/// how files and some databases write the missing value. Refusals: wrong_state.
static result<std::vector<given_field>, refusal>
without_anonymised(given_row row, const std::vector<std::string>& anonymised) {
  std::vector<given_field> fields;
  for (const auto& each : row) {
    const auto* text = each.content.as<std::string_view>();
    if (!std::ranges::binary_search(anonymised, each.name, std::less<>()))
      fields.push_back(each);
    else if (!each.content.is_null() && !(text && text->empty()))
      return refuse(outcome::wrong_state, each.name);
  }
  for (const auto& name : anonymised)
    fields.push_back({name, {}});
  std::ranges::sort(fields, {}, &given_field::name);
  return fields;
}

/// Only anonymising takes the value of a required personal field away.
static result<void, refusal> check_required(const table& table, const held_row& before,
                                            const row_view& after,
                                            const std::vector<std::string>& anonymised) {
  for (const auto number : table.personal) {
    const auto& field = table.fields[number];
    if (!field.is_required || after.has(field.name)) continue;
    const bool was_missing = before.row && !row_view(*before.row).has(field.name);
    if (!was_missing && !std::ranges::binary_search(anonymised, field.name))
      return refuse(outcome::missing_field, field.name);
  }
  return {};
}

result<bool, refusal> transaction::put(opened_row at, given_row row, same_values then) {
  const auto identity = identity_at(at.before);
  return put_as(identity, std::move(at), row, then);
}

result<bool, refusal> transaction::put_as(std::optional<change_place> identity, opened_row at,
                                          given_row row, same_values then) {
  const auto& to = *at.definition;
  if (to.is_dropped) return refuse(outcome::unknown_table, to.name);
  if (!erased_.empty() && erased_.contains({&to, at.key}))
    return refuse(outcome::wrong_state, to.name);
  // Only a key with a history can have had a row that was erased. A retired key has lost its
  // history, but the next test refuses it.
  if (at.before.last_change.height != 0) TALLYMESH_CHECK(check_not_erased(to, at.key));
  if (!at.exists() && is_below_floor(to, at.key)) // S42.2
    return refuse(outcome::retired, to.name);
  TALLYMESH_CHECK(charge_validation(to.fields));
  const auto anonymised = identity ? anonymised_fields(rules(), over_, below_, to, *identity)
                                   : std::vector<std::string>();
  std::vector<given_field> cleared;
  if (!anonymised.empty()) {
    TALLYMESH_TRY(cleared, without_anonymised(row, anonymised));
    row = cleared;
  }
  row_merge merged(to);
  TALLYMESH_CHECK(merged.apply(row, at.before.row));
  const auto& after = merged.after();
  if (!to.personal.empty()) {
    TALLYMESH_CHECK(charge(prices.comparison * to.personal.size() * to.fields.size()));
    TALLYMESH_CHECK(check_required(to, at.before, row_view(after), anonymised));
  }
  if (then == same_values::keep && at.exists() && has_same_fields(*at.before.row, after))
    return false;
  // With `write_again`, this also refuses a row that has these values already. That mode is for
  // authors who must not learn whether it has.
  if (to.is_append_only && at.exists()) return refuse(outcome::wrong_state, to.name);
  if (after.size() > limits::max_row_bytes) return refuse(outcome::too_large, to.name);
  TALLYMESH_CHECK(may_change(to, at.key));
  TALLYMESH_CHECK(check_constraints(to, at.key, after));
  auto moved = merged.entries_moved(at.key);
  TALLYMESH_CHECK(
      write(to, std::move(at.key), std::move(at.before), merged.take(), moved, at.at));
  // `write` takes a row under a free key for a new one. A row that has moved here, or was
  // deleted earlier in this transaction, must keep its identity (see `identity_at`).
  if (identity) over_.continue_row(*identity);
  ++effects_.stored;
  return true;
}

result<void, refusal> transaction::remove(std::string_view table, std::span<const value> key) {
  TALLYMESH_TRY(const auto definition, table_named(table));
  return remove(*definition, key);
}

result<void, refusal> transaction::remove(const table& table, std::span<const value> key) {
  TALLYMESH_TRY(auto encoded, key_of(table, key));
  TALLYMESH_TRY(auto at, opened(table, std::move(encoded)));
  if (!at.exists()) return refuse(outcome::not_found, table.name);
  TALLYMESH_CHECK(may_change(table, at.key));
  if (const auto unreferenced = check_referrers(table, at.row()); !unreferenced)
    TALLYMESH_CHECK(
        refuse_or_defer(unreferenced.error(), {table.full_name, at.key, at.before.row}));
  return write_deletion(std::move(at));
}

result<transaction::cleared_row, refusal>
transaction::begin_anonymising(const table& table, const bytes& key,
                               std::span<const std::string> fields) {
  TALLYMESH_TRY(auto at, opened(table, key));
  TALLYMESH_CHECK(may_change(table, key));
  TALLYMESH_TRY(auto rest, decoded(*at.before.row));
  std::erase_if(
      rest, [&](const auto& cell) { return std::ranges::binary_search(fields, cell.first); });
  TALLYMESH_CHECK(write_deletion(std::move(at)));
  --effects_.deleted; // the receipt counts anonymising as one store, and no delete
  return cleared_row{key, std::move(rest), over_.changes() - 1};
}

result<void, refusal> transaction::end_anonymising(const table& table, cleared_row row) {
  TALLYMESH_TRY(auto at, opened(table, std::move(row.key)));
  const shared_bytes after(encode(row.rest));
  std::vector<index_change> moved;
  append_index_changes(table, {.table = table.full_name, .key = at.key, .after = after}, moved);
  TALLYMESH_CHECK(write(table, std::move(at.key), std::move(at.before), after, moved, at.at));
  over_.link_write(row.departure);
  ++effects_.stored;
  return {};
}

change_place transaction::erased_before(const table& table, bytes_view key) const {
  return contracts::erased_before(rules(), over_, below_, table.full_name, key);
}

std::vector<std::string> transaction::anonymised_fields_of(const table& table,
                                                           const held_row& stored) const {
  if (!stored.row) return {};
  return anonymised_fields(rules(), over_, below_, table, stored.created);
}

result<node_index, refusal> transaction::creator_of(const held_row& stored) {
  TALLYMESH_CHECK(charge(authorship_gas));
  return over_.authorship_of(stored.created, below_).author.home;
}

result<void, refusal> transaction::remove_last_referrer(const table& table, bytes key,
                                                        node_index creator) {
  constexpr int max_depth = 1000;
  referring_row next{&table, std::move(key)};
  for (int depth = 0; depth < max_depth; ++depth) {
    // A referrer can be the table of a version that is not in force yet.
    const auto& in_force = *rules().find_table(next.definition->full_name);
    TALLYMESH_TRY(auto at, opened(in_force, std::move(next.key)));
    TALLYMESH_TRY(const auto created_by, creator_of(at.before));
    const bool is_frozen = in_force.contract_name() != table.contract_name()
                           && rules().is_frozen(in_force.contract_name());
    if (created_by != creator || is_frozen) break;
    TALLYMESH_TRY(auto referrer, find_referrer(in_force, at.row(), &at.key));
    if (!referrer) return write_deletion(std::move(at));
    next = std::move(*referrer);
  }
  return refuse(outcome::forbidden, table.name);
}

result<void, refusal> transaction::write_deletion(opened_row at) {
  const auto& table = *at.definition;
  std::vector<index_change> moved;
  append_index_changes(
      table, {.table = table.full_name, .key = at.key, .before = at.before.row}, moved);
  TALLYMESH_CHECK(
      write(table, std::move(at.key), std::move(at.before), std::nullopt, moved, at.at));
  ++effects_.deleted;
  return {};
}

/// A change of the key is a delete and a store, which `link_write` joins. To swap the keys A
/// and B, the first call deletes A, finds B taken, and leaves its row in `moving_`. The second
/// one deletes B, admits the waiting row there, and stores its own row under A.
result<void, refusal> transaction::rekey(const table& table, std::span<const value> key,
                                         value_map row) {
  TALLYMESH_TRY(const auto old_key, key_of(table, key));
  TALLYMESH_TRY(const auto new_key, key_of(table, row));
  if (new_key == old_key) return refuse(outcome::malformed_arguments, "key");
  TALLYMESH_TRY(const auto before, held(table, old_key));
  if (!before.row) return refuse(outcome::not_found, table.name);
  if (table.is_append_only) return refuse(outcome::wrong_state, table.name);
  TALLYMESH_CHECK(check_not_erased(table, old_key)); // S33.8
  TALLYMESH_TRY(const auto old_row, decoded(*before.row));
  TALLYMESH_CHECK(charge(prices.comparison * table.fields.size() * row.size()));
  for (const auto& field : table.fields) {
    if (tallymesh::find(row, field.name) != nullptr) continue;
    const auto* old = tallymesh::find(old_row, field.name);
    if (old != nullptr && field.is_encrypted) return refuse(outcome::missing_field, field.name);
    tallymesh::put(row, field.name, old != nullptr ? *old : value()); // null: not its default
  }
  TALLYMESH_CHECK(remove(table, key));
  // The delete is the last change so far, so its index is `changes() - 1`.
  departures_.insert(over_.changes() - 1);
  moving_row moving{std::move(row), before.created, over_.changes() - 1, 0,
                    deferring_step_.value_or(0)};
  TALLYMESH_TRY(moving.keys, row_keys::note_departure(*this, table, old_key, before.created,
                                                      {over_.height(), moving.departure}));
  // The old key is free now, so a row that waits for it can come in. Our own row then waits for
  // its new key, and is admitted at once if that is free. Only one row can wait for a key.
  TALLYMESH_CHECK(admit(table, old_key));
  if (!moving_.try_emplace({table.full_name, new_key}, std::move(moving)).second)
    return refuse(outcome::conflict, table.name);
  TALLYMESH_TRY(const auto occupant, held(table, new_key));
  return occupant.row ? result<void, refusal>() : admit(table, new_key);
}

result<void, refusal> transaction::admit(const table& table, const bytes& key) {
  if (moving_.empty()) return {};
  const auto waiting = moving_.extract({table.full_name, key});
  if (!waiting) return {};
  const auto& moving = waiting.mapped();
  TALLYMESH_TRY(auto at, opened(table, key));
  const given_fields row(moving.row);
  TALLYMESH_CHECK(put_as(moving.created, std::move(at), row, same_values::keep));
  over_.link_write(moving.departure);
  return row_keys::note_arrival(*this, table, key, moving.created, moving.keys);
}

// --- retention

bool transaction::is_below_floor(const table& table, bytes_view key) {
  if (!table.retire) return false;
  auto floor = floors_.find(&table);
  if (floor == floors_.end())
    floor = floors_.emplace(&table, floor_of(rules(), over_, below_, table.full_name)).first;
  return contracts::is_below_floor(table, key, floor->second);
}

result<void, refusal> transaction::retire(const table& table, keyed_row stored,
                                          retirement kind) {
  auto& [key, before] = stored;
  std::vector<index_change> moved;
  // A deleted key retires, too. It has neither referrers nor index entries.
  if (before.row) {
    TALLYMESH_CHECK(check_referrers(table, row_view(*before.row)));
    append_index_changes(table, {.table = table.full_name, .key = key, .before = before.row},
                         moved);
  }
  TALLYMESH_CHECK(write(table, std::move(key), std::move(before), std::nullopt, moved));
  over_.retire_write(kind);
  return {};
}

} // namespace tallymesh::contracts
