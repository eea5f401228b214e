#include "actors/gateway/encryption/key_management.hpp"

#include "actors/gateway/encryption/author_keys.hpp"
#include "contracts/encryption/unreadable.hpp"

#include <algorithm>

namespace tallymesh::gateway {

namespace encryption = contracts::encryption;

namespace {

constexpr std::size_t shared_keys_per_page = 200;

/// The data key, if this node can open one of its wraps: those for itself, and those for the
/// parties that it hosts or has hosted. Someone could copy a wrap into another scope, so that
/// we give its key to the readers there. But the id of a key covers its scope, so such a wrap
/// is not passed on.
std::optional<encryption::data_key> own_key(const backend& node, const node::known_key& key) {
  for (const auto& each : key.wraps)
    if (const auto found = each.unwrap(node.keys->own, node.chain)) return found;
  return std::nullopt;
}

/// The ciphertext of an encrypted field after a block.
struct stored_value {
  const contracts::table* table;
  const contracts::field* type;
  bytes key, ciphertext = {}; ///< empty if there is none
  std::int64_t time_ms = 0;

  encryption::place place_on(const digest& chain) const {
    return {chain, table->full_name, type->name, key};
  }
};

result<stored_value> read_stored(const query_context& context, const disclosure& named) {
  TALLYMESH_TRY(const auto* table, context.table(named.row.table));
  if (table->find_encrypted(named.field) == nullptr)
    return contracts::make_refusal(outcome::unknown_field,
                                   table->full_name + " has no encrypted field '"
                                       + valid_utf8(named.field.substr(0, 64)) + "'");
  TALLYMESH_TRY(auto key, encoded_key(*table, named.row.key));
  stored_value found{table, table->find_field(named.field), std::move(key)};
  TALLYMESH_TRY(found.time_ms, context.node.ledger.blocks.time_of(named.height));
  const auto stored =
      context.node.ledger.tables.row_at(table->full_name, found.key, named.height);
  if (!stored && stored.error().code != errc::not_found) return stored.error();
  if (!stored || !stored->row) return found;
  const auto content = contracts::row_view(*stored->row).value_of(named.field);
  if (const auto* raw = content.as<bytes>();
      raw && is_ciphertext_size(*found.type, raw->size()))
    found.ciphertext = *raw;
  return found;
}

} // namespace

result<share_page> plan_sharing(const query_context& context, const share_query& query) {
  const auto& node = context.node;
  const auto reader = context.mesh().index_of(query.reader);
  if (!reader || !context.mesh().parties[*reader].stays_member())
    return make_error(errc::not_found,
                      "there is no party '" + valid_utf8(query.reader.substr(0, 64)) + "'");
  node::key_directory directory(node.ledger, *context.rules);
  TALLYMESH_TRY(const auto* published, directory.published_by(*reader));
  if (published->valid.empty())
    return make_error(errc::conflict,
                      party_name(context.mesh(), context.mesh().host_of(*reader))
                          + " has not published a key yet; it does so by itself "
                            "when it runs and has caught up");
  const encryption::recipient to{query.reader, published->valid.front()};
  const auto binding =
      context.cursor_binding(*context.rules->find_table(encryption::keys_table), "shares", {});
  TALLYMESH_TRY(auto position, context.position_of(query.cursor, binding));
  TALLYMESH_TRY(const auto keys, directory.read_page(position, shared_keys_per_page));
  share_page page{to.key, {}, {}, context.cursor_at(position, binding)};
  for (const auto& data_key : keys) {
    // `is_given`: this node has wrapped the key for the reader's present public key. `is_held`:
    // some node claims to have done so. Only the reader can check that claim, so with `repeats`
    // we give it the key again.
    const bool is_given = std::ranges::any_of(data_key.wraps, [&](const auto& wrap) {
      return wrap.to.key == to.key && wrap.to.party == to.party && wrap.sender == node.name;
    });
    const bool is_held = std::ranges::count(data_key.holders, *reader) > 0;
    const bool is_entitled = std::ranges::count(data_key.readers, *reader) > 0;
    if (!is_entitled || is_given || (is_held && !query.repeats)) continue;
    const auto& first = data_key.wraps.front();
    const auto key = own_key(node, data_key);
    auto arguments =
        key ? encryption::sharing(*key, first.scope_on(node.chain), {&to, 1}) : std::nullopt;
    // This node lacks the key, but another one claims to have given it to the reader. So we do
    // not report it as missing.
    if (!arguments && is_held) continue;
    page.keys.push_back(
        {first.table + "." + first.field,
         encryption::owners_of_scope(*context.rules->find_table(first.table), first.scope_key),
         arguments.has_value()});
    if (arguments)
      page.operations.push_back(sharing_operation(context.reader.name, std::move(*arguments)));
  }
  return page;
}

result<disclosure> disclose_value(const query_context& context, const row_name& row,
                                  const std::string& field,
                                  std::optional<block_height> height) {
  TALLYMESH_TRY(const auto head, context.node.ledger.head());
  disclosure disclosed{row, field, height.value_or(head.height)};
  TALLYMESH_TRY(const auto visible,
                get_row(context.for_fields({field}), row, disclosed.height));
  TALLYMESH_TRY(const auto stored, read_stored(context, disclosed));
  const auto* shown = find(visible.fields, field);
  if (shown == nullptr || stored.ciphertext.empty())
    return make_error(errc::not_found, "this row has no " + field + " that "
                                           + context.reader.full_name() + " may see");
  TALLYMESH_CHECK(context.reader.require(
      contracts::permission::decrypt, context.rules->find_table(row.table)->contract_name()));
  if (const auto cause = encryption::unreadable_cause(*shown); !cause.empty())
    return make_error(cause == encryption::not_a_reader ? errc::forbidden : errc::conflict,
                      context.reader.full_name()
                          + " cannot read this value: " + std::string(cause));
  disclosed.value_key =
      encryption::value_key_of(*context.data_key_of(stored.ciphertext),
                               stored.place_on(context.node.chain), stored.ciphertext);
  disclosed.clear = *shown;
  disclosed.time_ms = stored.time_ms;
  return disclosed;
}

result<disclosure> open_disclosure(const query_context& context, disclosure claimed) {
  TALLYMESH_TRY(const auto stored, read_stored(context, claimed));
  auto clear = stored.ciphertext.empty()
                   ? std::nullopt
                   : encryption::decrypt(claimed.value_key, stored.place_on(context.node.chain),
                                         *stored.type, stored.ciphertext);
  if (!clear)
    return error{
        errc::not_found,
        "this key opens no value at this place and height; the disclosure is wrong, or "
        "the row has been erased",
        "mismatch"};
  context.reader.trail->add_decryption(*stored.table, claimed.field, stored.key);
  claimed.clear = std::move(*clear);
  claimed.time_ms = stored.time_ms;
  return claimed;
}

} // namespace tallymesh::gateway
