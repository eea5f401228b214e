#include "contracts/execution/engine.hpp"

#include "contracts/execution/builtin_rows.hpp"
#include "contracts/execution/erased_rows.hpp"
#include "contracts/execution/transaction_host.hpp"
#include "contracts/model/table_change.hpp"
#include "contracts/rows/digests.hpp"

#include <algorithm>
#include <set>

namespace tallymesh::contracts {

actor acting(const call_facts& facts) {
  auto author = facts.author;
  author.contract = facts.caller;
  return author;
}

// --- the price of arguments

/// The price of decoding a list or a map. `rest` begins with the number of its elements, and
/// they are taken from it. Nobody has paid for this work yet, so it visits each byte at most
/// once.
static std::uint64_t decoding_gas(bytes_view& rest, bool has_names) {
  const auto take_length = [&] {
    const auto length = read_little_endian<std::uint32_t>(rest.data());
    rest = rest.subspan(sizeof length);
    return length;
  };
  std::uint64_t gas = 0;
  for (auto count = take_length(); count > 0; --count) {
    const auto name_bytes = has_names ? take_length() : 0;
    const auto kind = kind_of(rest.subspan(name_bytes));
    rest = rest.subspan(name_bytes + 1);
    gas += prices.byte * name_bytes + prices.value;
    // The kinds are numbered in this order: those of a fixed size, text and bytes, list and
    // map.
    if (kind < std::size(scalar_bytes)) {
      rest = rest.subspan(scalar_bytes[kind]);
    } else if (kind < value_kind<value_list>) {
      const auto size = take_length();
      rest = rest.subspan(size);
      gas += 3 * prices.byte * size; // they are copied, checked and hashed
    } else {
      gas += decoding_gas(rest, kind == value_kind<value_map>);
    }
  }
  return gas;
}

// --- programs

result<program*> engine::program_of(const contract_entry& entry) {
  const auto found = programs_.find(entry.declared.source);
  if (found != programs_.end()) return found->second.get();
  TALLYMESH_TRY(auto program, program::make(entry.source, entry.declared.name, limits_));
  has_more_ = true;
  return programs_.emplace(entry.declared.source, std::move(program)).first->second.get();
}

result<void> engine::compile(const contract_entry& entry) {
  if (entry.native != nullptr || !entry.declared.has_code()) return {};
  TALLYMESH_CHECK(program_of(entry));
  return {};
}

result<void> engine::prepare(const contract_set& rules) {
  std::set<digest> needed;
  for (const auto& [name, entry] : rules.contracts()) {
    needed.insert(entry.declared.source);
    TALLYMESH_CHECK(compile(entry));
    // The next version is not in force, but its `check` and `migrate` run during the change.
    if (entry.change) needed.insert(entry.change->after->declared.source);
  }
  std::erase_if(programs_, [&](const auto& each) { return !needed.contains(each.first); });
  has_more_ = false;
  return {};
}

// --- native actions

namespace {

/// The arguments of native store and delete: the table, a row or key, and perhaps `expect` and
/// `add`.
struct subject {
  const table& where;
  bytes_view content, expected, added; ///< encoded; the last two can be empty
};

/// `T`: the type of the argument `first`.
template <class T>
result<subject, refusal> subject_of(const contract& contract, map_view arguments,
                                    std::string_view first) {
  // The members of a map ascend by name, and `take` looks only at the next one. So they must be
  // taken in this order, and a member that is left over is unknown.
  map_view::cursor next(arguments);
  const auto added = first == "row" ? next.take("add") : bytes_view();
  const auto expected = next.take("expect"), content = next.take(first),
             table = next.take("table");
  if (content.empty() || table.empty() || next.at() != nullptr)
    return refuse(outcome::malformed_arguments, "");
  if (!holds<T>(content)) return refuse(outcome::malformed_arguments, first);
  if (!holds<std::string>(table)) return refuse(outcome::malformed_arguments, "table");
  const auto table_name = as_text(content_of(table));
  const auto* found = contract.find_table(table_name);
  if (found == nullptr) return refuse(outcome::unknown_table, table_name);
  return subject{*found, content, expected, added};
}

/// This can fail, because a calling contract can pass a value that has no valid encoding.
result<value, refusal> decode_argument(bytes_view encoded, std::string_view name) {
  auto decoded = decode<value>(encoded);
  if (!decoded) return refuse(outcome::malformed_arguments, name);
  return std::move(*decoded);
}

/// The values of a given row that decide rights.
value_map owners_among(const table& table, map_view row) {
  value_map owners;
  for (const auto number : std::span(table.key).first(table.owner_fields))
    if (auto owner = decode<value>(row.find(table.fields[number].name)))
      put(owners, table.fields[number].name, std::move(*owner));
  return owners;
}

/// The first of `fields` that `actor` may not see in a row of these owners, or null.
const field* first_hidden(const table& table, given_row fields, const actor& actor,
                          const value_map& owners) {
  for (const auto& [number, readers] : table.hidden)
    if (find_given(fields, table.fields[number].name) != nullptr
        && !covered(readers, actor, owners))
      return &table.fields[number];
  return nullptr;
}

/// The expected values in the form in which they are stored.
result<value_map, refusal> convert_expected(const table& table, const value_map& given) {
  value_map converted;
  for (const auto& [name, expected] : given) {
    const auto* declared = table.find_field(name);
    if (declared == nullptr) return refuse(outcome::unknown_field, name);
    converted.emplace_back(name, value());
    if (expected.is_null() && declared->optional) continue;
    TALLYMESH_TRY(converted.back().second, convert_stored(*declared, expected));
  }
  return converted;
}

/// Refuses unless the author may read these fields of the row. A condition or an addition reads
/// them, so its outcome would confirm a guess of their values.
result<void, refusal> check_may_see(transaction& tx, const table& table,
                                    const value_map& fields, const value_map& owners) {
  const auto actor = acting(tx.facts());
  TALLYMESH_CHECK(tx.charge_rights(table.readers));
  TALLYMESH_CHECK(tx.charge_hiding(table, 1));
  if (!may_read(table, actor, owners)) return refuse(outcome::forbidden, table.name);
  if (const auto* hidden = first_hidden(table, given_fields(fields), actor, owners))
    return refuse(outcome::forbidden, hidden->name);
  return tx.charge_validation(table.fields);
}

/// A condition on an encrypted field needs the scope `decrypt`. If the expected value is right,
/// the gateway replaces it by the stored ciphertext. So the outcome would confirm a guess.
result<void, refusal> check_may_compare(transaction& tx, const table& table,
                                        const value_map& expected) {
  for (const auto& each : table.encrypted)
    if (const auto* guess = find(expected, table.fields[each.number].name);
        guess && !guess->is_null())
      return tx.require(permission::decrypt, table.contract_name());
  return {};
}

/// Gives fields their present names. Each name that is replaced moves the fields behind it, so
/// the price is the product of both counts.
result<void, refusal> replace_aliases(transaction& tx, const table& table, value_map& fields) {
  const auto names = std::min(fields.size(), table.aliases.size());
  TALLYMESH_CHECK(tx.charge(prices.comparison * fields.size() * names));
  rename_fields(table.aliases, fields);
  return {};
}

/// Takes the members "sha256(FIELD)" out of a condition, and returns them by field.
result<value_map, refusal> take_digests(transaction& tx, const table& table,
                                        value_map& expected, const value_map& owners) {
  value_map digests;
  for (const auto& [name, content] : expected)
    if (const auto field = digested_field(name)) digests.emplace_back(*field, content);
  if (digests.empty()) return digests;
  std::erase_if(expected,
                [](const auto& member) { return digested_field(member.first).has_value(); });
  std::ranges::sort(digests, {}, &value_map::value_type::first);
  TALLYMESH_CHECK(replace_aliases(tx, table, digests));
  TALLYMESH_CHECK(check_may_see(tx, table, digests, owners));
  for (const auto& [name, content] : digests) {
    const auto* declared = table.find_field(name);
    if (declared == nullptr) return refuse(outcome::unknown_field, name);
    if (!has_digest(*declared) || content.as<std::string>() == nullptr)
      return refuse(outcome::wrong_type, name);
  }
  return digests;
}

result<void, refusal> check_digests(transaction& tx, const value_map& row,
                                    const value_map& digests) {
  constexpr std::uint64_t copies_per_sha256 = 4; // what hashing a byte costs
  for (const auto& [name, expected] : digests) {
    const auto* stored = find(row, name);
    const auto content = stored != nullptr ? digested_bytes(*stored) : std::nullopt;
    if (!content) return refuse(outcome::conflict, name);
    // SHA-256 works on blocks of 64 bytes, so even an empty value costs one block.
    TALLYMESH_CHECK(tx.charge(copies_per_sha256 * prices.byte * (64 + content->size())));
    if (plain_sha256(*content).hex() != *expected.as<std::string>())
      return refuse(outcome::conflict, name);
  }
  return {};
}

/// The condition "not_erased": refuses if the row is absent, and an erasure was the last thing
/// that happened to it. It needs no right to read, because erasures are public, and any store
/// shows whether its row exists.
result<void, refusal> check_not_erased(transaction& tx, const table& table, const bytes& key) {
  TALLYMESH_TRY(const auto present, tx.held(table, key));
  if (present.row) return {};
  TALLYMESH_TRY(const auto erasure,
                tx.get(erased_rows_table, {erased_row_id(table.full_name, key)}));
  if (erasure
      && std::cmp_greater_equal(number_in(*erasure, "height"), present.last_change.height))
    return refuse(outcome::conflict, table.name);
  return {};
}

/// Checks the argument `expect`. It is a map of old values and their digests, for which the row
/// must exist, or one of these words:
/// - present, absent: the row exists, or does not.
/// - new: the table has no trace of this key, not even of a deleted row.
/// - deleted: the row has existed, and was deleted but not erased.
/// - not_erased: see `check_not_erased`.
///
/// `key`: a row or the values of a key.
template <class Key>
result<void, refusal> check_expected(transaction& tx, const table& table, bytes_view expect,
                                     const Key& key, const value_map& owners) {
  value_map no_fields;
  TALLYMESH_TRY(auto expected, decode_argument(expect, "expect"));
  const auto* word = expected.as<std::string>();
  if (word != nullptr && *word == "not_erased") {
    TALLYMESH_TRY(const auto encoded, key_of(table, key));
    return check_not_erased(tx, table, encoded);
  }
  // Each other word passes through the same checks as an empty map of old values, so it needs
  // the right to read the row.
  auto* fields = word != nullptr ? &no_fields : expected.as<value_map>();
  if (fields == nullptr
      || (word != nullptr && *word != "absent" && *word != "present" && *word != "new"
          && *word != "deleted"))
    return refuse(outcome::malformed_arguments, "expect");
  TALLYMESH_TRY(const auto digests, take_digests(tx, table, *fields, owners));
  TALLYMESH_CHECK(replace_aliases(tx, table, *fields));
  TALLYMESH_CHECK(check_may_see(tx, table, *fields, owners));
  TALLYMESH_CHECK(check_may_compare(tx, table, *fields));
  TALLYMESH_CHECK(check_may_compare(tx, table, digests));
  TALLYMESH_TRY(const auto values, convert_expected(table, *fields));
  TALLYMESH_TRY(const auto encoded, key_of(table, key));
  TALLYMESH_TRY(const auto present, tx.held(table, encoded));
  const bool must_exist = word == nullptr || *word == "present";
  const bool is_reused = word != nullptr && *word == "new" && present.last_change.height != 0;
  if (!present.row && must_exist && tx.is_below_floor(table, encoded)) // S42.2
    return refuse(outcome::retired, table.name);
  if (present.row.has_value() != must_exist || is_reused)
    return refuse(outcome::conflict, table.name);
  // A key that never had a row has no last change, so it does not count as deleted.
  if (word != nullptr && *word == "deleted")
    return present.last_change.height != 0 ? check_not_erased(tx, table, encoded)
                                           : refuse(outcome::conflict, table.name);
  if (values.empty() && digests.empty()) return {};
  TALLYMESH_TRY(const auto row, tx.decoded(*present.row));
  for (const auto& [name, old_value] : values) {
    const auto* stored = find(row, name);
    const bool differs = stored != nullptr ? *stored != old_value : !old_value.is_null();
    if (differs) return refuse(outcome::conflict, name);
  }
  return check_digests(tx, row, digests);
}

/// Puts the sums of the stored values and those of `add` into `row`.
result<void, refusal> add_numbers(transaction& tx, const table& table, bytes_view add,
                                  const value_map& owners, value_map& row) {
  TALLYMESH_TRY(auto decoded, decode_argument(add, "add"));
  auto* addends = decoded.as<value_map>();
  if (addends == nullptr) return refuse(outcome::malformed_arguments, "add");
  TALLYMESH_CHECK(replace_aliases(tx, table, *addends));
  TALLYMESH_CHECK(check_may_see(tx, table, *addends, owners));
  TALLYMESH_TRY(const auto key, key_of(table, row));
  TALLYMESH_TRY(const auto present, tx.held(table, key));
  const auto stored = present.row ? row_view(*present.row) : row_view();
  for (const auto& [name, given] : *addends) {
    const auto* declared = table.find_field(name);
    if (declared == nullptr) return refuse(outcome::unknown_field, name);
    if (!declared->is_exact_number() || declared->is_encrypted)
      return refuse(outcome::wrong_type, name);
    if (find(row, name) != nullptr) return refuse(outcome::malformed_arguments, name);
    TALLYMESH_CHECK(
        tx.charge(prices.visited + prices.comparison * (row.size() + stored.size())));
    TALLYMESH_TRY(const auto addend, convert(addend_of(*declared), given));
    // A new row starts from the default of the field.
    auto sum = sum_of(*declared, present.row ? stored.value_of(name) : declared->default_value,
                      addend);
    if (!sum) return refuse(outcome::out_of_range, name);
    put(row, name, std::move(*sum));
  }
  return {};
}

result<void, refusal> check_may_store(transaction& tx, const table& table,
                                      const value_map& owners) {
  TALLYMESH_CHECK(tx.charge_rights(table.storers));
  if (may_store(table, acting(tx.facts()), owners)) return {};
  return refuse(outcome::forbidden, table.name);
}

result<void, refusal> check_may_delete(transaction& tx, const table& table,
                                       const value_map& owners) {
  TALLYMESH_CHECK(tx.charge_rights(table.deleters));
  if (may_delete(table, acting(tx.facts()), owners)) return {};
  return refuse(outcome::forbidden, table.name);
}

/// A store of the values that a row has already ends with `no_change`. That would confirm a
/// guess to an author who may not read these values, so for such an author the row is written
/// again.
result<transaction::same_values, refusal> rule_for_same_values(transaction& tx,
                                                               const table& table,
                                                               given_row row,
                                                               const value_map& owners) {
  using enum transaction::same_values;
  const auto actor = acting(tx.facts());
  TALLYMESH_CHECK(tx.charge_rights(table.readers));
  TALLYMESH_CHECK(tx.charge_hiding(table, 1));
  const bool sees_values =
      may_read(table, actor, owners) && !first_hidden(table, row, actor, owners);
  return sees_values ? keep : write_again;
}

result<value, refusal> store_row(transaction& tx, const contract& contract,
                                 map_view arguments) {
  TALLYMESH_TRY(const auto about, subject_of<value_map>(contract, arguments, "row"));
  const auto& table = about.where;
  const map_view encoded_row(entries_of(about.content));
  const auto owners = owners_among(table, encoded_row);
  TALLYMESH_CHECK(check_may_store(tx, table, owners));
  value decoded; // most rows are used as they are encoded
  if (!about.added.empty() || !table.aliases.empty()) {
    TALLYMESH_TRY(decoded, decode_argument(about.content, "row"));
    TALLYMESH_CHECK(replace_aliases(tx, table, *decoded.as<value_map>()));
  }
  if (!about.added.empty())
    TALLYMESH_CHECK(add_numbers(tx, table, about.added, owners, *decoded.as<value_map>()));
  const auto fields =
      decoded.is_null() ? given_fields(encoded_row) : given_fields(*decoded.as<value_map>());
  const given_row row = fields;
  // A calling contract may store no encrypted value. It could only pass a ciphertext from
  // another row or field, which would not open here.
  if (!tx.facts().caller.empty())
    for (const auto& each : table.encrypted)
      if (const auto* content = find_given(row, table.fields[each.number].name);
          content && !content->is_null())
        return refuse(outcome::wrong_type, table.fields[each.number].name);
  if (!about.expected.empty())
    TALLYMESH_CHECK(check_expected(tx, table, about.expected, row, owners));
  TALLYMESH_TRY(const auto if_same, rule_for_same_values(tx, table, row, owners));
  TALLYMESH_TRY(const auto written, tx.put(table, row, if_same));
  // The author of an operation learns that nothing has changed. For a calling contract that is
  // a success, because a refusal would end its action.
  if (!written && tx.facts().caller.empty()) return refuse(outcome::no_change, "");
  return value();
}

result<void, refusal> delete_key(transaction& tx, const table& table, bytes_view encoded_key,
                                 bytes_view expected) {
  TALLYMESH_TRY(const auto decoded_key, decode_argument(encoded_key, "key"));
  const auto& key = *decoded_key.as<value_list>();
  const auto owners = owners_in(table, key);
  TALLYMESH_CHECK(check_may_delete(tx, table, owners));
  if (!expected.empty()) TALLYMESH_CHECK(check_expected(tx, table, expected, key, owners));
  TALLYMESH_CHECK(tx.remove(table, key));
  // A row may wait for this key (transaction::rekey). A delete by a calling contract does not
  // admit it: the contract could take its delete back, and the waiting row would be lost.
  return tx.facts().caller.empty() ? tx.admit(table, key_of(table, key).value())
                                   : result<void, refusal>();
}

result<value, refusal> delete_row(transaction& tx, const contract& contract,
                                  map_view arguments) {
  TALLYMESH_TRY(const auto about, subject_of<value_list>(contract, arguments, "key"));
  TALLYMESH_CHECK(delete_key(tx, about.where, about.content, about.expected));
  return value();
}

/// A row keeps the fields that a rekey does not give. If the new key has other owners, the
/// author might read them there. So it must have the right to see them under the old key.
result<void, refusal> check_may_carry(transaction& tx, const table& table, const value_map& row,
                                      const value_map& owners) {
  value_map carried;
  for (const auto& field : table.fields)
    if (find(row, field.name) == nullptr) carried.emplace_back(field.name, value());
  return carried.empty() ? result<void, refusal>() : check_may_see(tx, table, carried, owners);
}

result<value, refusal> rekey_row(transaction& tx, const contract& contract,
                                 map_view arguments) {
  map_view::cursor next(arguments);
  const auto expected = next.take("expect"), encoded_key = next.take("key"),
             encoded_row = next.take("row"), name = next.take("table");
  if (!holds<value_list>(encoded_key) || !holds<value_map>(encoded_row)
      || !holds<std::string>(name) || next.at() != nullptr)
    return refuse(outcome::malformed_arguments, "");
  const auto* table = contract.find_table(as_text(content_of(name)));
  if (table == nullptr) return refuse(outcome::unknown_table, as_text(content_of(name)));
  TALLYMESH_TRY(const auto decoded_key, decode_argument(encoded_key, "key"));
  TALLYMESH_TRY(auto decoded_row, decode_argument(encoded_row, "row"));
  const auto& key = *decoded_key.as<value_list>();
  auto& row = *decoded_row.as<value_map>();
  const auto owners = owners_in(*table, key),
             new_owners = owners_among(*table, map_view(entries_of(encoded_row)));
  TALLYMESH_CHECK(check_may_delete(tx, *table, owners));
  TALLYMESH_CHECK(check_may_store(tx, *table, new_owners));
  TALLYMESH_CHECK(replace_aliases(tx, *table, row));
  if (owners != new_owners) TALLYMESH_CHECK(check_may_carry(tx, *table, row, owners));
  if (!expected.empty()) TALLYMESH_CHECK(check_expected(tx, *table, expected, key, owners));
  TALLYMESH_CHECK(tx.rekey(*table, key, std::move(row)));
  return value();
}

/// Writes the rows of a set. Names are resolved once, and rights once for each run of rows with
/// the same owners.
///
/// An atomic set is refused with its first bad row. Any other set takes that row back, lists it
/// in its result, and goes on. Three causes end it anyway: no gas, a full block, and an erasure
/// while the operation was deferred (S33.8).
class set_writer {
public:
  set_writer(transaction& tx, const table& table, row_set set)
      : tx_(tx), table_(table), set_(std::move(set)) {}

  result<value, refusal> run() {
    TALLYMESH_CHECK(sort_fields());
    value returned;
    for (std::size_t i = 0; i < set_.rows.size(); ++i) {
      const auto step = static_cast<std::uint16_t>(i + 1);
      const auto before = tx_.mark();
      tx_.defer_constraints(step);
      auto done = write(i);
      if (!set_.is_atomic) {
        // This runs after a refusal, too, so that no deferred check is left for the next row.
        auto related = tx_.check_deferred();
        if (done) done = std::move(related);
      }
      if (done) continue;
      const auto& cause = done.error();
      if (set_.is_atomic || cause.why == outcome::out_of_gas || cause.why == outcome::block_full
          || tx_.refusal_by_erasure())
        return refusal{cause.why, cause.detail, step};
      tx_.rewind(before);
      TALLYMESH_CHECK(tx_.charge(prices.operation));
      add_refused_row(returned, step, to_string(cause.why), cause.detail);
    }
    // A set with refused rows succeeds even without a change, so that its receipt lists them.
    if (tx_.changes() == 0 && returned.is_null()) return refuse(outcome::no_change, "");
    return returned;
  }

  /// Writes one row, for a transaction with an `order`. Deleting a missing row is no error
  /// here, because a user's database may delete a row that the chain has refused or retired.
  result<void, refusal> write_next() {
    if (next_ == 0) TALLYMESH_CHECK(sort_fields());
    const auto done = write(next_++);
    const bool was_absent =
        !done && set_.fields.empty() && done.error().why == outcome::not_found;
    return was_absent ? result<void, refusal>() : done;
  }

private:
  result<void, refusal> sort_fields() {
    TALLYMESH_CHECK(tx_.charge(prices.visited * set_.fields.size()));
    std::vector<std::pair<std::string_view, std::size_t>> names;
    for (const auto name : set_.fields) {
      const auto* declared =
          table_.aliases.contains(name) ? table_.find_renamed(name) : table_.find_field(name);
      if (declared == nullptr) return refuse(outcome::unknown_field, name);
      names.emplace_back(declared->name, names.size());
    }
    std::ranges::sort(names);
    places_.resize(names.size());
    for (const auto& [name, column] : names) {
      places_[column] = row_.size();
      row_.push_back({name, {}});
    }
    return in_order(row_) ? result<void, refusal>()
                          : refuse(outcome::malformed_arguments, "fields");
  }

  result<void, refusal> write(std::size_t index) {
    const auto encoded = set_.rows[index], expected = set_.condition_of(index);
    // A valid row is a list, so a map stands for an invalid one. A set without fields has only
    // keys, and deletes their rows.
    if (holds<value_map>(encoded)) return refusal_by_gateway(map_view(entries_of(encoded)));
    if (set_.fields.empty()) return delete_key(tx_, table_, encoded, expected);
    auto rest = content_of(encoded);
    for (const auto place : places_)
      row_[place].content = given_value::from_encoding(take_value(rest));
    const given_row row = row_;
    // `if_same_` is empty until the first row has passed these checks. After that, they are
    // repeated only when the owners change.
    if (auto owners = owners_of_row(); !if_same_ || owners != owners_) {
      TALLYMESH_CHECK(check_may_store(tx_, table_, owners));
      TALLYMESH_TRY(if_same_, rule_for_same_values(tx_, table_, row, owners));
      owners_ = std::move(owners);
    }
    if (!expected.empty()) TALLYMESH_CHECK(check_expected(tx_, table_, expected, row, owners_));
    TALLYMESH_CHECK(tx_.put(table_, row, *if_same_));
    return {};
  }

  /// Like `owners_among`, for the row in `row_`. It leaves out values other than texts and
  /// integers, because `party_in` takes only these.
  value_map owners_of_row() const {
    value_map owners;
    for (const auto number : std::span(table_.key).first(table_.owner_fields)) {
      const auto& name = table_.fields[number].name;
      const auto* owner = find_given(row_, name);
      if (owner == nullptr) continue;
      if (const auto* text = owner->as<std::string_view>())
        put(owners, name, std::string(*text));
      if (const auto* code = owner->as<std::int64_t>()) put(owners, name, *code);
    }
    return owners;
  }

  /// In a set that is not atomic, the gateway replaces an invalid row by a map with the reason,
  /// so that the receipt lists it with the other refused rows. Only the reasons that a gateway
  /// can have are accepted.
  static refusal refusal_by_gateway(map_view refused) {
    using enum outcome;
    const auto text_named = [&](std::string_view name) {
      const auto found = refused.find(name);
      return holds<std::string>(found) ? as_text(content_of(found)) : "";
    };
    const auto name = text_named("result"), detail = text_named("detail");
    for (const auto why :
         {unknown_field, missing_field, wrong_type, out_of_range, key_too_long})
      if (name == to_string(why)) return refuse(why, detail);
    return refuse(malformed_arguments, detail);
  }

  transaction& tx_;
  const table& table_;
  const row_set set_;
  std::size_t next_ = 0;
  std::vector<given_field> row_;    ///< sorted by name
  std::vector<std::size_t> places_; ///< in `row_`, for each field of the set
  value_map owners_;                ///< of the last row that the author may store
  std::optional<transaction::same_values> if_same_;
};

/// For checking the elements and members of a parameter, before that work is done.
result<void, refusal> charge_nested(transaction& tx, const field& type, const value* argument) {
  if (argument == nullptr || !type.is_nested()) return {};
  if (const auto* list = argument->as<value_list>(); list && type.kind == field_kind::list)
    for (const auto& each : *list) {
      TALLYMESH_CHECK(tx.charge_validation(type.members));
      TALLYMESH_CHECK(charge_nested(tx, type.members.front(), &each));
    }
  if (const auto* map = argument->as<value_map>(); map && type.kind == field_kind::record) {
    TALLYMESH_CHECK(tx.charge_validation(type.members));
    TALLYMESH_CHECK(tx.charge(2 * prices.visited * map->size())); // its members are copied
    for (const auto& member : type.members)
      if (member.is_nested())
        TALLYMESH_CHECK(charge_nested(tx, member, find(*map, member.name)));
  }
  return {};
}

using native_function = result<void, refusal> (*)(transaction&, const contract&,
                                                  const value_map&);

result<value, refusal> by_native(native_function perform, transaction& tx,
                                 const contract& contract, std::string_view action,
                                 const value_map& arguments) {
  if (perform == nullptr) return refuse(outcome::unknown_action, action);
  TALLYMESH_CHECK(perform(tx, contract, arguments));
  return value();
}

} // namespace

// --- actions

static refusal refusal_of(run_outcome ended) { return {ended.why, std::move(ended.detail)}; }

result<value, refusal> engine::perform(transaction& tx, std::string_view contract_name,
                                       std::string_view action_name,
                                       const encoded_map& arguments) {
  auto encoding = arguments.encoding();
  TALLYMESH_CHECK(tx.charge(decoding_gas(encoding, /*has_names=*/true)));
  // An activation must learn at once whether a row breaks a constraint, so `mesh` defers none.
  if (contract_name != "mesh") tx.defer_constraints();
  auto returned = [&]() -> result<value, refusal> {
    if (auto set = row_set_of(action_name, arguments))
      return perform_set(tx, contract_name, std::move(*set));
    if (contract_name.empty() && action_name == transaction_action)
      return perform_steps(tx, arguments);
    return perform_step(tx, contract_name, action_name, arguments);
  }();
  if (!returned) return returned;
  TALLYMESH_CHECK(tx.check_deferred());
  TALLYMESH_CHECK(tx.charge_result(*returned));
  return returned;
}

result<const table*, refusal> engine::table_of(transaction& tx, std::string_view contract_name,
                                               const row_set& set) {
  // A store and a delete need the same scope, so "store" also serves for a set of deletes.
  TALLYMESH_TRY(const auto* entry, enter(tx, contract_name, "store"));
  const auto* table = entry->declared.find_table(set.table);
  if (table == nullptr) return refuse(outcome::unknown_table, set.table);
  return table;
}

result<value, refusal> engine::perform_set(transaction& tx, std::string_view contract_name,
                                           row_set set) {
  TALLYMESH_TRY(const auto* table, table_of(tx, contract_name, set));
  return set_writer(tx, *table, std::move(set)).run();
}

/// `long_work_gas`: the separate budget for long work, such as closing a period. All steps
/// share it, so each gets only what the operation has not used yet.
result<value, refusal> engine::perform_one_of_many(transaction& tx, const operation_step& step,
                                                   std::uint64_t long_work_gas) {
  TALLYMESH_CHECK(tx.charge(prices.operation));
  // An action of `mesh` cannot be a step, because it changes the accounts and contracts under
  // which the steps were admitted.
  if (step.contract == "mesh") return refuse(outcome::forbidden, step.contract);
  tx.limit_activation(long_work_gas - std::min(long_work_gas, tx.gas_used()));
  return perform_step(tx, step.contract, step.action, step.arguments);
}

result<value, refusal> engine::perform_in_order(transaction& tx,
                                                std::span<const operation_step> steps,
                                                std::span<const ordered_row> order) {
  const auto long_work_gas = tx.gas_of_activation();
  // The rows of different sets can alternate, so each set keeps a writer that knows its next
  // row.
  std::vector<std::optional<set_writer>> writers(steps.size());
  const auto perform_next = [&](std::size_t index) -> result<void, refusal> {
    auto& writer = writers[index];
    if (writer) return writer->write_next();
    const auto& step = steps[index];
    auto set = row_set_of(step.action, step.arguments);
    if (!set) {
      const auto done = perform_one_of_many(tx, step, long_work_gas);
      if (done || done.error().why == outcome::no_change) return {};
      return done.error();
    }
    TALLYMESH_CHECK(tx.charge(prices.operation));
    // A user's transaction is applied as a whole, so no set may refuse single rows.
    if (!set->is_atomic || set->is_independent)
      return refuse(outcome::malformed_arguments, "atomic");
    TALLYMESH_TRY(const auto* table, table_of(tx, step.contract, *set));
    return writer.emplace(tx, *table, std::move(*set)).write_next();
  };
  bytes ends;
  for (std::size_t i = 0; i < order.size(); ++i) {
    const auto row_number = static_cast<std::uint16_t>(i + 1);
    tx.defer_constraints(row_number);
    if (const auto done = perform_next(order[i].step); !done)
      return refusal{done.error().why, done.error().detail, row_number};
    if (!order[i].ends_transaction) continue;
    TALLYMESH_CHECK(tx.check_deferred());
    if (tx.changes() > 0) mark_end(ends, tx.changes() - 1);
  }
  if (tx.changes() == 0) return refuse(outcome::no_change, "");
  return value(value_map{{"ends", std::move(ends)}});
}

result<value, refusal> engine::perform_steps(transaction& tx, const encoded_map& arguments) {
  const auto steps = transaction_steps(arguments);
  if (steps.empty()) return refuse(outcome::malformed_arguments, "steps");
  if (order_size(arguments) > 0) {
    const auto order = order_of(arguments, steps);
    if (order.empty()) return refuse(outcome::malformed_arguments, "order");
    return perform_in_order(tx, steps, order);
  }
  const auto long_work_gas = tx.gas_of_activation();
  std::size_t unchanged = 0;
  value_list returned; // empty until a step returns something
  for (std::size_t i = 0; i < steps.size(); ++i) {
    tx.defer_constraints(static_cast<std::uint16_t>(i + 1));
    auto done = perform_one_of_many(tx, steps[i], long_work_gas);
    if (done && !done->is_null()) {
      returned.resize(steps.size());
      returned[i] = std::move(*done);
    }
    if (done) continue;
    if (done.error().why == outcome::no_change) {
      ++unchanged;
      continue;
    }
    auto refused = std::move(done).error();
    refused.step = static_cast<std::uint16_t>(i + 1);
    return refused;
  }
  if (unchanged == steps.size()) return refuse(outcome::no_change, "");
  return returned.empty() ? value() : value(std::move(returned));
}

result<value, refusal> engine::perform_step(transaction& tx, std::string_view contract_name,
                                            std::string_view action_name,
                                            const encoded_map& arguments) {
  TALLYMESH_TRY(const auto* entry, enter(tx, contract_name, action_name));
  if (action_name == "store") return store_row(tx, entry->declared, arguments);
  if (action_name == "delete") return delete_row(tx, entry->declared, arguments);
  if (action_name == "rekey") return rekey_row(tx, entry->declared, arguments);
  const auto decoded = decode<value_map>(arguments.encoding()); // a test can pass anything
  if (!decoded) return refuse(outcome::malformed_arguments, "");
  return run_action(tx, *entry, action_name, *decoded);
}

result<value, refusal> engine::call(transaction& tx, std::string_view contract_name,
                                    std::string_view action_name, const value_map& arguments) {
  if (action_name == "store" || action_name == "delete")
    return perform_step(tx, contract_name, action_name, arguments);
  TALLYMESH_TRY(const auto* entry, enter(tx, contract_name, action_name));
  return run_action(tx, *entry, action_name, arguments);
}

result<const contract_entry*, refusal>
engine::enter(transaction& tx, std::string_view contract_name, std::string_view action_name) {
  const auto* entry = tx.rules().find_entry(contract_name);
  if (entry == nullptr) return refuse(outcome::unknown_contract, contract_name);
  const auto& contract = entry->declared;
  const auto needed = scope_of_action(contract_name, action_name);
  TALLYMESH_CHECK(tx.require(needed.kind, needed.contract));
  if (tx.rules().is_frozen(contract.name)) return refuse(outcome::frozen, contract.name);
  if (tx.facts().lacks_signature && is_signed_by_keyed_parties(contract.name))
    return refuse(outcome::unsigned_operation, contract.name);
  // A contract that needs the author's signature must not be reached through one that needs
  // none. So we remember whether the contract that the author has called directly needs one.
  if (tx.facts().caller.empty())
    author_signed_ = contract.author_signs;
  else if (contract.author_signs && !author_signed_)
    return refuse(outcome::unsigned_operation, contract.name);
  return entry;
}

result<value, refusal> engine::run_action(transaction& tx, const contract_entry& entry,
                                          std::string_view action_name,
                                          const value_map& arguments) {
  const auto& contract = entry.declared;
  if (action_name == "erase")
    return by_native(native().erase, tx, contract, action_name, arguments);
  if (action_name == "distribute")
    return by_native(native().distribute, tx, contract, action_name, arguments);
  const auto* declared = contract.find_action(action_name);
  if (declared == nullptr) return refuse(outcome::unknown_action, action_name);
  return run_declared(tx, entry, *declared, arguments);
}

result<value, refusal> engine::run_declared(transaction& tx, const contract_entry& contract,
                                            const action& action, const value_map& arguments) {
  TALLYMESH_CHECK(tx.charge_rights(action.may));
  if (!may_call(action, acting(tx.facts()), arguments))
    return refuse(outcome::forbidden, action.name);
  TALLYMESH_CHECK(tx.charge_validation(action.params));
  for (const auto& each : action.params)
    if (each.is_nested()) TALLYMESH_CHECK(charge_nested(tx, each, find(arguments, each.name)));
  TALLYMESH_TRY(auto params, convert_params(action, arguments));
  if (depth_ == max_call_depth) return refuse(outcome::too_deep, contract.declared.name);
  struct depth_guard {
    int& depth;
    explicit depth_guard(int& counter) : depth(counter) { ++depth; }
    ~depth_guard() { --depth; }
  };
  const depth_guard nesting(depth_);
  TALLYMESH_CHECK(tx.charge(prices.call));
  if (contract.native != nullptr) {
    // The action looks up the author's party, and one in the arguments.
    TALLYMESH_CHECK(tx.charge_party_searches(2));
    TALLYMESH_CHECK(contract.native->perform(tx, action.name, params));
    return value();
  }
  const auto code = program_of(contract);
  if (!code) return refuse(outcome::contract_error, contract.declared.name);
  transaction_host host(*this, tx, contract);
  TALLYMESH_CHECK(host.take_ciphertexts(action, params));
  auto ended = (*code)->run(action.name, params, host);
  if (!ended.ok()) return refusal_of(std::move(ended));
  return std::move(ended.returned);
}

result<void, refusal> engine::migrate(transaction& tx, const contract_entry& to) {
  const auto code = program_of(to);
  if (!code) return refuse(outcome::contract_error, to.declared.name);
  transaction_host host(*this, tx, to);
  auto ended = (*code)->run_migrate(host);
  if (!ended.ok()) return refusal_of(std::move(ended));
  return {};
}

namespace {

/// Counts down a budget.
class budget_meter : public gas_meter {
public:
  explicit budget_meter(std::uint64_t& gas_left) : left_(gas_left) {}
  std::uint64_t left() const override { return left_; }
  result<void, refusal> charge(std::uint64_t gas) override {
    const bool is_enough = gas <= left_;
    left_ -= std::min(gas, left_);
    return is_enough ? result<void, refusal>() : refuse(outcome::out_of_gas, "");
  }

private:
  std::uint64_t& left_;
};

} // namespace

result<void, refusal> engine::check_row(transaction& tx, const table& where,
                                        const value_map& row) {
  const auto* entry = &tx.rules().owner_of(where);
  // While a change is building, rows are also checked against the next version. Its `check` is
  // in the program of that version.
  if (entry->change && entry->change->after->declared.find_table(where.name) == &where)
    entry = entry->change->after.get();
  const auto code = program_of(*entry);
  if (!code) return refuse(outcome::contract_error, entry->declared.name);
  const auto granted = tx.gas_limit() - tx.gas_used();
  auto left = granted;
  budget_meter gas(left);
  auto ended = (*code)->run_check(where.name, row, gas);
  TALLYMESH_CHECK(tx.charge(granted - left));
  if (!ended.ok()) return refusal_of(std::move(ended));
  return {};
}

result<value_map, refusal> engine::migrate_row(const contract_entry& version, const table& to,
                                               const value_map& row, std::uint64_t& gas_left) {
  const auto code = program_of(version);
  if (!code) return refuse(outcome::contract_error, version.declared.name);
  budget_meter gas(gas_left);
  auto ended = (*code)->run_migrate_row(to.name, row, gas);
  if (!ended.ok()) return refusal_of(std::move(ended));
  return *ended.returned.as<value_map>();
}

} // namespace tallymesh::contracts
