#include "contracts/access/read_rights.hpp"

#include "contracts/access/key_ranges.hpp"
#include "contracts/builtin/copies.hpp"
#include "contracts/builtin/distribution.hpp"
#include "contracts/builtin/reconciliation.hpp"
#include "contracts/builtin/settlement/settlement.hpp"
#include "contracts/encryption/unreadable.hpp"
#include "contracts/execution/builtin_rows.hpp"
#include "contracts/lua/host.hpp"
#include "contracts/model/table_change.hpp"
#include "contracts/rows/row.hpp"
#include "messages/encoding/encoding.hpp"
#include "messages/results/action_result.hpp"

#include <algorithm>

namespace tallymesh::contracts {

static constexpr std::string_view invalid_rows_table = "mesh.invalid_rows";

bool read_rights::is_in_scope(const table& declared) const {
  return reader.scopes.allows(permission::read, declared.contract_name());
}

bool read_rights::may_read_some(const table& declared) const {
  return is_in_scope(declared)
         && (covered_in_part(declared.readers, reader.actor())
             || covers_author(declared.readers, reader.actor()));
}

bool read_rights::may_read_all(const table& declared, const value_map& row) const {
  return may_read(declared, reader.actor(), row) || is_book_reader(declared, reader.actor());
}

bool read_rights::depends_on_author(const table& declared) const {
  return is_in_scope(declared) && covers_author(declared.readers, reader.actor())
         && !may_read_all(declared);
}

bool read_rights::may_read_as_node(const table& declared) const {
  if (!is_in_scope(declared)) return false;
  const auto account = reader.actor();
  // With party_in, a party may see only some rows. Then it is enough that no other account
  // of the party can see more: not as an author, not by its name, and not by a role.
  const auto sees_most_of_party = [&](const std::vector<grantee>& list) {
    return covered(list, account) || std::ranges::all_of(list, [&](grantee each) {
             if (each.type == grantee::kind::author) return false;
             if (each.type == grantee::kind::account)
               return !each.name.ends_with("@" + reader.party);
             // Another account of the party may have the role, so we test the entry without it.
             // It must not give all rows then, and the reader must see each row that it does
             // give.
             each.role.clear();
             return !covers(each, account)
                    && std::ranges::all_of(
                        own_rows_of(declared, {each}, account),
                        [&](const auto& row) { return covered(list, account, row); });
           });
  };
  return sees_everything(declared, account)
         || (declared.owner_fields > 0 && covered_in_part(declared.readers, account)
             && sees_most_of_party(declared.readers)
             && std::ranges::all_of(declared.hidden, [&](const auto& each) {
                  return sees_most_of_party(each.second);
                }));
}

bool read_rights::may_see_declaration(const table& declared) const {
  if (!is_in_scope(declared)) return false;
  return may_read_some(declared) || covered_in_part(declared.storers, reader.actor())
         || covered_in_part(declared.deleters, reader.actor());
}

bool read_rights::may_select_by(const table& declared, field_number field,
                                const value_map& row) const {
  return !is_hidden(declared, field, reader.actor(), /*is_author=*/false, row);
}

bool read_rights::may_use_index(const table& declared, const field_numbers& index,
                                const value_map& row) const {
  return hidden_field_of(declared, index, reader.actor(), row) == nullptr;
}

bool read_rights::may_know(const table& declared, field_number field,
                           const value_map& row) const {
  const auto* column = declared.find_encrypted(declared.fields[field].name);
  return may_read_all(declared, row) && may_select_by(declared, field, row)
         && (column == nullptr
             || (reader.may_decrypt(declared)
                 && column->has_reader(reader.party, reader.tier, row)));
}

bool read_rights::may_follow(const table& declared, field_number field) const {
  return std::ranges::all_of(declared.hidden, [&](const auto& each) {
    return each.first != field || covered_in_part(each.second, reader.actor())
           || covers_author(each.second, reader.actor());
  });
}

bool read_rights::may_take(const value_map& delivery) const {
  return distribution::may_take(rules.find_table(text_in(delivery, "table")), delivery,
                                reader.actor());
}

bool read_rights::may_know_action(const operation& executed, const receipt& result) const {
  if (result.author == reader.id()) return true;
  const auto* entry = rules.find_entry(executed.contract);
  if (entry == nullptr || !reader.scopes.allows(permission::read, executed.contract))
    return false;
  if (entry->native != nullptr) return true;
  // The action has written to the tables of its own version. Their past rows are read with the
  // present rights, but that version may have hidden fields which no longer exist.
  const auto executed_version = origins.version_at(executed.contract, result);
  return executed_version != nullptr
         && std::ranges::all_of(executed_version->tables, [&](const table& past) {
              const auto* present = entry->declared.find_table(past.name);
              return sees_everything(past, reader.actor())
                     && (present == nullptr || sees_everything(*present, reader.actor()));
            });
}

bool read_rights::may_read_arguments(const operation& executed, const receipt& result,
                                     bool sees_all_changes) const {
  if (result.author == reader.id()) return true;
  // Others may see the arguments only if the changes show the same: a plain store of one row
  // that has succeeded, and whose changes the reader sees in full.
  return executed.action == "store" && map_view(executed.arguments).has("row")
         && !map_view(executed.arguments).has("expect")
         && !map_view(executed.arguments).has("add") && result.result == outcome::done
         && result.changes > 0 && sees_all_changes;
}

bool read_rights::may_try(const table& declared, const value_map& row, bool row_exists) const {
  const auto is_given = [&](field_number field) {
    return find(row, declared.fields[field].name) != nullptr;
  };
  const auto keeps_unknown_value = [&](field_number field) {
    return row_exists && !may_select_by(declared, field, row) && !is_given(field);
  };
  // The given values of `fields`, under the names that they have in the table `other`.
  const auto values_in = [&](const field_numbers& fields, const table& other,
                             const field_numbers& other_fields) {
    value_map values;
    for (std::size_t i = 0; i < fields.size(); ++i)
      if (const auto* given = find(row, declared.fields[fields[i]].name))
        put(values, other.fields[other_fields[i]].name, *given);
    return values;
  };
  using std::ranges::any_of;
  if (!may_read_all(declared, row)) return false;
  // The next version can refuse the row for any of these reasons, too.
  if (const auto& change = declared.change;
      change && change->phase == change_phase::building
      && (change->plan.checks_values || change->plan.checks_constraints))
    return false;
  // The table's `check` sees the whole row, so its outcome could reveal a hidden value that the
  // row keeps.
  if (declared.has_check && any_of(declared.hidden, [&](const auto& each) {
        return keeps_unknown_value(each.first);
      }))
    return false;
  // A refusal as `not_unique` reveals that another row has these values.
  for (const auto number : declared.unique) {
    const auto& index = declared.indexes[number];
    const auto shared = values_in(index, declared, index);
    if (!shared.empty()
        && !(may_read_all(declared, shared) && may_use_index(declared, index, shared)))
      return false;
  }
  // A refusal as `missing_reference` reveals whether the other table has a row with these
  // values.
  return std::ranges::none_of(declared.references, [&](const reference& each) {
    const auto& other = *rules.find_table(each.table);
    return any_of(each.fields, is_given)
           && (any_of(each.fields, keeps_unknown_value)
               || !may_read_all(other, values_in(each.fields, other, other.key)));
  });
}

bool read_rights::is_author(change_place change, const actor& account) const {
  const auto author = origins.author_of(change);
  return author && author->name == account.account
         && party_name(rules.mesh(), author->home) == account.party;
}

bool read_rights::is_book_reader(const table& declared, const actor& account) const {
  return settlement::is_book(declared)
         && account.scopes->allows(permission::read, declared.contract_name())
         && is_named(origins.book_readers(), account, account.is_admin);
}

bool may_read_details(const principal& reader, const receipt& executed) {
  return executed.author == reader.id() || reader.scopes.includes({permission::read});
}

void withhold_from(const principal& reader, receipt& executed) {
  if (executed.author == reader.id()) return;
  remove_result(executed);
  if (may_read_details(reader, executed)) return;
  executed.events.clear();
  executed.detail.clear();
}

visible_rows::visible_rows(const read_rights& rights, const contracts::table& declared)
    : rights_(rights), table_(declared), reader_(rights.reader.actor()),
      is_book_(settlement::is_book(declared)), has_all_(rights.may_read_all(declared)),
      has_own_(rights.depends_on_author(declared)),
      author_matters_(has_own_), for_all_keys_{
                                     {}, {}, has_all_, sees_everything(declared, reader_)} {
  // Even a reader of all rows can have hidden fields that it sees only as their author.
  for (const auto& [field, readers] : declared.hidden)
    if (!covered(readers, reader_) && covers_author(readers, reader_)) author_matters_ = true;
}

visible_rows::visible_rows(const read_rights& rights, const contracts::table& declared,
                           block_height height)
    : visible_rows(rights, declared) {
  // An activation checks all rows against the new version. So from its height on, no row has a
  // field that this version lacks.
  const auto activation =
      rights.origins.activation_of(declared.full_name.substr(0, declared.full_name.find('.')));
  has_present_fields_ = activation && height >= *activation;
}

const visible_rows::key_rights& visible_rows::rights_on(bytes_view key) {
  if (table_.owner_fields == 0 || for_all_keys_.has_all_fields) return for_all_keys_;
  // Scans go in the order of the keys, so the next key often has the same owners.
  if (last_key_ && as_text(key).starts_with(as_text(last_key_->prefix))) return *last_key_;
  const auto values = decode_key(table_, table_.key, key);
  if (!values) return for_all_keys_;
  const auto first = std::span(*values).first(table_.owner_fields);
  const auto owners = owners_in(table_, first);
  return last_key_.emplace(key_rights{encode_key(table_, table_.key, first), owners,
                                      may_read(table_, reader_, owners),
                                      sees_everything(table_, reader_, owners)});
}

const visible_rows::key_rights& visible_rows::rights_on(bytes_view key, const value_map& row) {
  const auto& by_key = rights_on(key);
  const bool agrees = std::ranges::all_of(by_key.owners, [&](const auto& owner) {
    const auto* cell = find(row, owner.first);
    return cell != nullptr && *cell == owner.second;
  });
  return agrees || row.empty() ? by_key : for_all_keys_;
}

bool visible_rows::is_own(change_place created) {
  // The author of a record in this table has only sent the last vote or a step. The record is
  // about the data of others, so its author gets no right to it.
  if (table_.full_name == invalid_rows_table) return false;
  if (last_own_.first != created) last_own_ = {created, rights_.is_author(created, reader_)};
  return last_own_.second;
}

/// Whether the reader has created a row that the order erases.
///
/// An order names only the last row of its key, but also erases the deleted rows that had the
/// key before. Their authors must see the order too, or their copies would keep the values and
/// confirm the erasure all the same. Each sees only the order that has erased its row, and so
/// learns nothing of what becomes of the key afterwards.
static bool erases_own_row(const read_rights& rights, const value_map& order,
                           const table& subject, bytes_view key) {
  const auto is_own = [&](change_place created) {
    return rights.is_author(created, rights.reader.actor());
  };
  const auto reach = decode<erasure_reach>(*find(order, "reach")->as<bytes>()).value();
  // After an erasure, another account can create a row with the same key.
  const auto last = reach.identity
                        ? reach.identity
                        : rights.origins.creation_of(subject, key, reach.before.height);
  if (last && is_own(*last)) return true;
  return !reach.is_earlier_key
         && std::ranges::any_of(rights.origins.rows_erased_by(reach, subject, key), is_own);
}

bool visible_rows::concerns_reader(const value_map& row) const {
  const auto& name = table_.full_name;
  if (is_book_ && settlement::names_party(row, reader_.party)) return true;
  if (name == reconciliation::discrepancies_table)
    return text_in(row, "from") == reader_.party || text_in(row, "to") == reader_.party;
  if (name == erasure::copies_table)
    return text_in(row, "party") == reader_.party && text_in(row, "account") == reader_.account;
  if (name == reconciliation::signatures_table) {
    // The account that has ordered a certificate counts as the author of its signatures. It has
    // created the row of the certificate, which has the same id.
    const auto& orders = *rights_.rules.find_table(reconciliation::certificates_table);
    const auto key = key_of(orders, {text_in(row, "id")});
    const auto created =
        key ? rights_.origins.creation_of(orders, *key, UINT64_MAX) : std::nullopt;
    return created && rights_.is_author(*created, reader_);
  }
  const bool is_delivery = name == distribution::deliveries_table;
  const bool is_entry = name == "settlement.entries";
  const bool is_erasure = name == "erasure.erasures";
  if (!is_delivery && !is_entry && !is_erasure && name != invalid_rows_table) return false;
  const auto& recipient = text_in(row, "account");
  if (is_delivery && text_in(row, "party") == reader_.party
      && (recipient.empty() || recipient == reader_.account)) {
    const std::string_view delivered = text_in(row, "table");
    return reader_.scopes->allows(permission::read, delivered.substr(0, delivered.find('.')));
  }
  // An entry refers to the row as "contract.table key".
  const std::string_view subject_name = text_in(row, is_entry ? "row" : "table");
  const auto* subject =
      rights_.rules.find_table(subject_name.substr(0, subject_name.find(' ')));
  const auto* key = find(row, "row_key");
  if (subject_name == reconciliation::attachments_table && key != nullptr) {
    // Attached values are erased with a row of the table that their key begins with.
    const auto parts = decode_key(*subject, subject->key, *key->as<bytes>());
    subject = parts ? rights_.rules.find_table(parts->front().to_text()) : nullptr;
    // The attachment has only a digest of that row's key, so rights by key or as author cannot
    // be tested. Only a reader of the whole table remains.
    key = nullptr;
  }
  if (subject == nullptr) return false;
  if (rights_.may_read_all(*subject)) return true;
  if (key == nullptr) return false;
  if (rights_.may_read_all(*subject, owners_in(*subject, *key->as<bytes>()))) return true;
  if (!rights_.depends_on_author(*subject)) return false;
  if (is_erasure) return erases_own_row(rights_, row, *subject, *key->as<bytes>());
  const auto created = rights_.origins.creation_of(*subject, *key->as<bytes>(), UINT64_MAX);
  return created && rights_.is_author(*created, reader_);
}

bool visible_rows::has(row_identity row) {
  // In the books, "author" stands for the parties that a row names. That takes the values of
  // the row, so only `peek` can decide it.
  return has_key(row.key) || (has_own_ && !is_book_ && is_own(row.created));
}

bool visible_rows::has(const change& changed) {
  const row_identity row{changed.key, changed.created};
  // If rights depend on the owners in the key, the values of the row must agree with them (see
  // `rights_on`). The key alone then decides only for a change that has no values.
  const bool needs_values =
      !has_all_ && table_.owner_fields > 0 && (changed.after || changed.before);
  return (!needs_values && has(row)) || (changed.after && peek(row, *changed.after))
         || (changed.before && peek(row, *changed.before));
}

bool visible_rows::has_whole(const change& changed) {
  if (changed.before_erased || changed.after_erased) return false;
  if (!changed.after) return has(changed);
  const row_identity row{changed.key, changed.created};
  const auto visible = peek(row, *changed.after);
  // That a hidden field has no value is hidden, too.
  return visible && visible->size() == stored_row(*changed.after).size()
         && hidden_fields(row, *changed.after).empty();
}

std::optional<value_map> visible_rows::peek(row_identity row, bytes_view content) {
  if (!may_have(row.key)) return std::nullopt;
  auto visible = stored_row(content);
  rename_fields(table_.renamed, visible);
  // An action can settle between two other parties, so to have caused a row gives no right.
  if (is_book_ && !has_all_ && !settlement::names_party(visible, reader_.party))
    return std::nullopt;
  const bool is_owner = author_matters_ && (concerns_reader(visible) || is_own(row.created));
  const auto& granted = rights_on(row.key, visible);
  if (!granted.may_read && !is_owner) return std::nullopt;
  if (!has_present_fields_) // a removed field may have been hidden
    std::erase_if(visible,
                  [&](const auto& each) { return table_.find_field(each.first) == nullptr; });
  hide_fields(table_, visible, reader_, is_owner, granted.owners);
  if (table_.full_name == reconciliation::discrepancies_table) {
    // Keys can be confidential, too.
    const auto* subject = rights_.rules.find_table(text_in(visible, "subject"));
    if (subject == nullptr || !rights_.may_read_all(*subject))
      std::erase_if(visible, [](const auto& each) { return each.first == "keys"; });
  }
  return visible;
}

std::optional<value_map> visible_rows::fields(row_identity row, bytes_view content) {
  auto visible = peek(row, content);
  if (!visible) return visible;
  rights_.origins.note_row(table_, row.key);
  for (const auto& each : table_.encrypted) {
    const auto& type = table_.fields[each.number];
    const auto* stored = find(*visible, type.name);
    if (stored == nullptr) continue;
    value shown;
    if (!each.has_reader(reader_.party, reader_.at, owners_in(table_, row.key)))
      shown = encryption::unreadable(encryption::not_a_reader);
    else if (!rights_.reader.may_decrypt(table_))
      shown = encryption::unreadable(encryption::no_scope);
    else
      shown = rights_.origins.shown_value(table_, type, row.key, *stored);
    put(*visible, type.name, std::move(shown));
  }
  return visible;
}

std::optional<value_map>
visible_rows::fields_if_any(row_identity row, const std::optional<shared_bytes>& content) {
  return content ? fields(row, *content) : std::nullopt;
}

std::optional<shared_bytes> visible_rows::encoded(row_identity row,
                                                  const shared_bytes& content) {
  // If nothing has to be removed or decrypted, the stored bytes serve without being decoded.
  if (has_present_fields_ && table_.encrypted.empty() && rights_on(row.key).has_all_fields) {
    rights_.origins.note_row(table_, row.key);
    return content.slice(without_salt(content));
  }
  auto visible = fields(row, content);
  if (!visible) return std::nullopt;
  for (const auto& name : hidden_fields(row, content))
    put(*visible, name, value());
  return shared_bytes(encode(*visible));
}

std::vector<std::string> visible_rows::hidden_fields(row_identity row, bytes_view content) {
  const bool is_owner =
      author_matters_ && (is_own(row.created) || concerns_reader(stored_row(content)));
  std::vector<std::string> names;
  for (const auto& [field, readers] : table_.hidden)
    if (is_hidden(table_, field, reader_, is_owner, rights_on(row.key).owners))
      names.push_back(table_.fields[field].name);
  return names;
}

} // namespace tallymesh::contracts
