#include "actors/gateway/queries/context.hpp"

#include "actors/runtime/tables/encryption_keys.hpp"
#include "contracts/encryption/unreadable.hpp"
#include "contracts/execution/builtin_rows.hpp"
#include "contracts/execution/conversion.hpp"
#include "contracts/execution/erased_rows.hpp"
#include "contracts/execution/floors.hpp"
#include "contracts/execution/members.hpp"
#include "contracts/execution/row_keys.hpp"
#include "contracts/json/json_in.hpp"
#include "contracts/rows/row.hpp"
#include "messages/base/unicode.hpp"
#include "storage/ledger/ledger.hpp"

namespace tallymesh::gateway {

result<const contracts::contract_entry*>
query_context::contract(const std::string& name) const {
  if (const auto* found = rules->find_entry(name)) return found;
  return error{errc::not_found,
               "there is no contract '" + name.substr(0, limits::max_name_bytes) + "'",
               std::string(to_string(outcome::unknown_contract))};
}

result<const contracts::table*> query_context::table(const std::string& name) const {
  if (const auto* found = rules->find_table(name)) return found;
  return error{errc::not_found, "there is no table '" + name + "'",
               std::string(to_string(outcome::unknown_table))};
}

result<const contracts::table*> query_context::readable_table(const std::string& name) const {
  TALLYMESH_TRY(const auto* found, table(name));
  reader.trail->name_table(*found);
  if (rights.may_read_some(*found)) return found;
  TALLYMESH_CHECK(reader.require(contracts::permission::read, found->contract_name()));
  return make_error(errc::forbidden, reader.full_name() + " may not read " + name);
}

bytes query_context::cursor_binding(const contracts::table& declared, std::string_view list,
                                    bytes_view selected) const {
  const auto names =
      reader.full_name() + '\0' + declared.full_name + '\0' + std::string(list) + '\0';
  bytes binding(names.begin(), names.end());
  binding.insert(binding.end(), selected.begin(), selected.end());
  return binding;
}

std::string query_context::cursor_at(bytes_view position, bytes_view binding) const {
  return position.empty() ? std::string() : make_cursor(node.cursors, position, binding);
}

result<bytes> query_context::position_of(const std::optional<std::string>& cursor,
                                         bytes_view binding) const {
  return cursor ? read_cursor(node.cursors, *cursor, binding) : bytes();
}

result<storage::stored_row> query_context::row_at(const contracts::table& declared,
                                                  bytes_view key, block_height height) const {
  TALLYMESH_TRY(auto stored, node.ledger.tables.row_at(declared.full_name, key, height));
  if (stored.row) TALLYMESH_CHECK(convert(declared, key, *stored.row, stored.last, height));
  return stored;
}

/// We jump to the creation of the row, and from there to the row that had the key before. But a
/// row that has had other keys can have shared this one with other rows in turns. Then we go
/// back one change at a time.
result<change_place>
query_context::place_before_row(const storage::history_entry& entry) const {
  const auto& changed = entry.change;
  if (entry.place == changed.created) return changed.previous;
  TALLYMESH_TRY(const auto keys, node.ledger.tables.row(
                                     contracts::row_keys::table_name,
                                     contracts::row_keys::entry_key(
                                         *rules, changed.table, changed.key, changed.created)));
  return keys.row ? changed.previous : changed.created;
}

result<std::string> query_context::floor_of(const contracts::table& declared,
                                            block_height height) const {
  if (!declared.retire) return std::string();
  const auto& floors = *rules->find_table(contracts::floors_table);
  const auto key = *contracts::key_of(floors, value_list{declared.full_name});
  const auto stored = node.ledger.tables.row_at(floors.full_name, key, height);
  if (!stored && stored.error().code != errc::not_found) return stored.error();
  if (!stored || !stored->row) return std::string();
  return contracts::text_in(contracts::stored_row(*stored->row), "floor");
}

result<void> query_context::convert(const contracts::table& declared, bytes_view key,
                                    shared_bytes& row, change_place last,
                                    block_height height) const {
  if (!declared.conversion) return {};
  auto present =
      contracts::present_row(code_, *rules, declared, key, row, last, height, conversion_gas_);
  if (!present)
    return make_error(errc::damaged, "a row of " + declared.full_name
                                         + " cannot be converted to the version in force");
  row = std::move(*present);
  return {};
}

const std::optional<contracts::encryption::data_key>&
query_context::data_key_of(bytes_view ciphertext) const {
  const auto [entry, is_new] =
      data_keys_.try_emplace(contracts::encryption::key_id_of(ciphertext));
  if (!is_new) return entry->second;
  // A guest uses the keys of this node, but only those that were also given to its own party.
  // Otherwise a vote that makes the guest's node a reader would disclose earlier values.
  const bool is_guest = reader.standing == contracts::standing::guest;
  if (is_guest) {
    const auto is_given = node::key_directory(node.ledger, *rules)
                              .was_given(reader.party, entry->first, node.name);
    if (!is_given || !*is_given) return entry->second;
  }
  entry->second = node.keys->find(node.ledger, *rules, node.chain,
                                  is_guest ? node.name : reader.party, entry->first);
  return entry->second;
}

void query_context::note_row(const contracts::table& declared, bytes_view key) const {
  if (is_logged_) reader.trail->add_row(declared, key);
}

value query_context::decrypt(const contracts::table& declared, const contracts::field& type,
                             bytes_view key, const value& stored) const {
  auto clear = clear_value(declared, type, key, stored);
  if (contracts::encryption::unreadable_cause(clear).empty())
    reader.trail->add_decryption(declared, type.name, key);
  return clear;
}

value query_context::shown_value(const contracts::table& declared, const contracts::field& type,
                                 bytes_view key, const value& stored) const {
  using namespace contracts::encryption;
  if (shown_fields_ && std::ranges::count(*shown_fields_, type.name) == 0)
    return unreadable(masked);
  if (!reader.gets_masked_values) return decrypt(declared, type, key, stored);
  const auto clear = clear_value(declared, type, key, stored);
  if (!unreadable_cause(clear).empty()) return clear;
  return masked_value(type, clear);
}

value query_context::clear_value(const contracts::table& declared, const contracts::field& type,
                                 bytes_view key, const value& stored) const {
  using namespace contracts::encryption;
  // An earlier version can have had a clear field of this name.
  const auto* ciphertext = stored.as<bytes>();
  if (ciphertext == nullptr || !is_ciphertext_size(type, ciphertext->size()))
    return unreadable(invalid);
  const auto& found = data_key_of(*ciphertext);
  if (!found) return unreadable(no_key);
  const place where{node.chain, declared.full_name, type.name, key};
  auto clear = contracts::encryption::decrypt(value_key_of(*found, where, *ciphertext), where,
                                              type, *ciphertext);
  return clear ? std::move(*clear) : unreadable(invalid);
}

result<std::vector<std::string>> query_context::anonymised_in(const contracts::table& declared,
                                                              change_place identity,
                                                              bytes_view row) const {
  // Only personal fields can be anonymised. Most rows have all of them, and need no lookup.
  const auto has = [&](const std::string& name) { return contracts::row_view(row).has(name); };
  if (std::ranges::all_of(declared.personal,
                          [&](auto number) { return has(declared.fields[number].name); }))
    return std::vector<std::string>();
  TALLYMESH_TRY(const auto guard,
                node.ledger.tables.row(contracts::anonymised_rows_table,
                                       contracts::guard_key(*rules, identity)));
  if (!guard.row) return std::vector<std::string>();
  auto names = contracts::guarded_fields(declared, *guard.row);
  // An erasure leaves out the keys of owners for which its author has no right. Under such a
  // key, the row keeps its values.
  std::erase_if(names, has);
  return names;
}

std::optional<account_id> query_context::author_of(change_place change) const {
  auto found = node.ledger.receipts.authorship_of(change);
  return found ? std::optional(std::move(found->author)) : std::nullopt;
}

std::optional<change_place> query_context::creation_of(const contracts::table& declared,
                                                       bytes_view key,
                                                       block_height height) const {
  const auto stored = node.ledger.tables.row_at(declared.full_name, key, height);
  // Otherwise an answer would silently lack the row.
  if (!stored && storage::is_archived(stored.error())) throw request_failure{stored.error()};
  if (!stored) return std::nullopt;
  // We are done if the table knows the creation, or if the key was never used. A missing last
  // change proves the latter only if no rows retire, because a retired key leaves the table.
  if (stored->created.height != 0 || (!declared.retire && stored->last.height == 0))
    return stored->created;
  // The author must still learn of the erasure of a row that has retired, or that was deleted
  // before this node joined.
  const auto past = node.ledger.tables.history(declared.full_name, key, stored->last, 1);
  if (!past && storage::is_archived(past.error())) throw request_failure{past.error()};
  if (!past || past->entries.empty() || past->entries.front().place.height > height)
    return stored->created;
  return past->entries.front().change.created;
}

/// An order also covers deleted rows that had its key, and only the history of the key names
/// them. So we follow it backwards. We stop where the previous order for this key ends, because
/// that order has already erased all that is older.
std::vector<change_place> query_context::rows_erased_by(const erasure_reach& order,
                                                        const contracts::table& declared,
                                                        bytes_view key) const {
  const auto& tables = node.ledger.tables;
  const auto height = order.before.height;
  std::vector<change_place> rows;
  const auto collect = [&]() -> result<void> {
    const auto& last_orders = *rules->find_table(contracts::erased_rows_table);
    const auto id = *contracts::key_of(
        last_orders, value_list{contracts::erased_row_id(declared.full_name, key)});
    TALLYMESH_TRY(const auto previous, tables.row_at(last_orders.full_name, id, height - 1));
    const auto erased_before =
        previous.row ? contracts::place_in(contracts::stored_row(*previous.row), "before")
                     : change_place();
    TALLYMESH_TRY(const auto stored, tables.row_at(declared.full_name, key, height));
    auto next = stored.last; // height 0 if the row has retired: then from the newest change
    do {
      TALLYMESH_TRY(const auto past, tables.history(declared.full_name, key, next, 1));
      const auto& entry = past.entries.at(0);
      if (entry.place < erased_before) break;
      if (order.covers(entry.place, entry.change.created)) rows.push_back(entry.change.created);
      next = past.next;
      // One change from before the order decides whether the order covers its row, so we skip
      // the row's older changes. The order never covers a later change, so that decides
      // nothing.
      if (entry.place < order.before && !entry.change.is_retirement()) {
        TALLYMESH_TRY(next, place_before_row(entry));
      }
    } while (next.height != 0 && next >= erased_before);
    return {};
  };
  // Blocks that were given up never return, and must not stop the reader's events for ever.
  if (const auto done = collect();
      !done && done.error().code != errc::not_found && done.error().reason != "given_up")
    throw request_failure{done.error()};
  return rows;
}

std::optional<block_height> query_context::activation_of(const std::string& contract) const {
  const auto row_of = [&](const std::string& name, const value_list& key) -> result<value_map> {
    TALLYMESH_TRY(const auto* declared, table(name));
    TALLYMESH_TRY(const auto stored,
                  node.ledger.tables.row(name, *contracts::key_of(*declared, key)));
    return stored.row ? contracts::stored_row(*stored.row) : value_map();
  };
  const auto state = row_of("mesh.contracts", {contract});
  if (!state) return std::nullopt;
  if (state->empty()) return 0; // unchanged since genesis
  // `state` has a height too, but that also changes when the contract is frozen. So we take the
  // height from the row of the version.
  const auto version = row_of("mesh.versions", {contract, *find(*state, "digest")});
  if (!version || version->empty()) return std::nullopt;
  return contracts::number_in(*version, "height");
}

std::string query_context::book_readers() const {
  if (book_readers_) return *book_readers_;
  const auto& table = *rules->find_table("settlement.rules");
  const auto stored =
      node.ledger.tables.row(table.full_name, *contracts::key_of(table, value_list{"books"}));
  if (!stored) throw request_failure{stored.error()}; // an answer would silently lack rows
  return book_readers_.emplace(stored->row ? contracts::row_view(*stored->row).text("may")
                                           : "");
}

result<std::shared_ptr<const contracts::contract>>
query_context::version_of(const contracts::contract& present, const digest& source) const {
  if (source == present.source) return parsed_versions::version_ptr(rules, &present);
  if (auto cached = node.versions->find(source)) return cached;
  const auto& sources = *rules->find_table("mesh.sources");
  const auto key = *contracts::key_of(sources, value_list{value(to_bytes(source.raw))});
  TALLYMESH_TRY(const auto stored, node.ledger.tables.row(sources.full_name, key));
  if (!stored.row)
    return make_error(errc::damaged, "a version of " + present.name + " has no source");
  const auto row = contracts::stored_row(*stored.row);
  TALLYMESH_TRY(auto declared,
                contracts::parse(contracts::text_in(row, "source"), present.name));
  auto parsed = std::make_shared<const contracts::contract>(std::move(declared));
  node.versions->keep(parsed);
  return parsed;
}

/// The digest of the version that was in force when this operation ran. A contract without a
/// row in mesh.contracts at that time was as in the genesis file.
result<digest> query_context::source_at(const std::string& name,
                                        const receipt& executed) const {
  const auto& states = *rules->find_table("mesh.contracts");
  const auto key = *contracts::key_of(states, value_list{name});
  const auto& tables = node.ledger.tables;
  auto state = tables.row_at(states.full_name, key, executed.height);
  if (!state && state.error().code != errc::not_found) return state.error();
  // A later operation of the same block can have activated a version.
  while (state && state->last.height == executed.height) {
    TALLYMESH_TRY(const auto past, tables.history(states.full_name, key, state->last, 1));
    const auto& changed = past.entries.at(0).change;
    if (changed.position < executed.position) break;
    *state = {changed.before, changed.previous, {}};
  }
  if (state && state->row)
    return contracts::raw_in<digest>(contracts::stored_row(*state->row), "digest");
  const auto* first = node.first_rules ? node.first_rules->find_contract(name) : nullptr;
  if (first == nullptr) return make_error(errc::not_found, name + " did not exist yet");
  return first->source;
}

std::shared_ptr<const contracts::contract>
query_context::version_at(const std::string& name, const receipt& executed) const {
  const auto* present = rules->find_contract(name);
  if (present == nullptr) return nullptr;
  // In the block of the activation itself, the operation can have run under either version.
  // Then, and if the height of the activation is unknown, the history must decide.
  if (executed.height > activation_of(name).value_or(UINT64_MAX)) return {rules, present};
  const auto source = source_at(name, executed);
  // Otherwise an answer would silently lack the name of the action.
  if (!source && storage::is_archived(source.error())) throw request_failure{source.error()};
  if (!source) return nullptr;
  const auto version = version_of(*present, *source);
  return version ? *version : nullptr;
}

value masked_value(const contracts::field& type, const value& clear) {
  using namespace contracts::encryption;
  std::string hint = "****";
  // A part of a number, a date or a choice would give away too much.
  if (type.kind == contracts::field_kind::text) {
    const auto text = clear.to_text();
    // A long text of digits, such as a phone number, keeps its start and its end: 138****5678.
    // Any other text keeps its first character, unless that is all it has.
    constexpr std::size_t phone_digits = 11;
    if (text.size() >= phone_digits && text.find_first_not_of("0123456789+- Xx") == text.npos)
      hint = text.substr(0, 3) + hint + text.substr(text.size() - 4);
    else if (!text.empty() && first_code_point(text).size < text.size())
      hint = text.substr(0, first_code_point(text).size) + hint;
  }
  return value_map{{unreadable_member, std::string(masked)}, {"hint", std::move(hint)}};
}

result<bytes> encoded_key(const contracts::table& declared,
                          const std::vector<std::string>& parts) {
  if (parts.size() == declared.key.size())
    return contracts::key_from_text(declared, declared.key, parts);
  return make_error(errc::malformed,
                    "a key of " + declared.full_name + " has "
                        + std::to_string(declared.key.size())
                        + " parts, separated by commas (a comma inside one is %2C)");
}

result<value_list> decoded_key(const contracts::table& declared, bytes_view key) {
  if (auto values = contracts::decode_key(declared, declared.key, key)) return values;
  return make_error(errc::damaged, "a key of " + declared.full_name + " cannot be decoded");
}

error no_such_row(const contracts::table& declared) {
  return make_error(errc::not_found, declared.full_name + " has no such row");
}

} // namespace tallymesh::gateway
