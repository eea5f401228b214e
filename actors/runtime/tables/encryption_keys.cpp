#include "actors/runtime/tables/encryption_keys.hpp"

#include "contracts/encryption/arguments.hpp"

#include <algorithm>

namespace tallymesh::node {

namespace encryption = contracts::encryption;

/// The keys of the rows in encryption.keys that begin with these values.
static contracts::key_range rows_with(const contracts::contract_set& rules,
                                      const value_list& first) {
  const auto& table = *rules.find_table(encryption::keys_table);
  return contracts::keys_with(contracts::encode_key(table, table.key, first));
}

result<const published_keys*> key_directory::published_by(node_index party) {
  const auto node = rules_.mesh().host_of(party);
  if (const auto known = published_.find(node); known != published_.end())
    return &known->second;
  const auto& member = rules_.mesh().parties.at(node);
  const auto& table = *rules_.find_table(encryption::readers_table);
  TALLYMESH_TRY(const auto stored,
                ledger_.tables.row(table.full_name, *contracts::key_of(table, {member.name})));
  auto& found = published_[node];
  if (stored.row) found.row = contracts::stored_row(*stored.row);
  found.changed = stored.last;
  found.valid = encryption::valid_keys(found.row, member);
  return &found;
}

result<std::optional<node_index>> key_directory::publisher_of(const public_key& key) {
  for (node_index i = 0; i < rules_.mesh().parties.size(); ++i) {
    if (!rules_.mesh().parties[i].keeps_node()) continue;
    TALLYMESH_TRY(const auto* published, published_by(i));
    if (std::ranges::count(published->valid, key) > 0) return std::optional(i);
  }
  return std::optional<node_index>();
}

std::vector<node_index> key_directory::named_readers(const contracts::table& table,
                                                     const contracts::encrypted_field& column,
                                                     bytes_view scope_key) const {
  const auto owners = encryption::owners_of_scope(table, scope_key);
  const auto& parties = rules_.mesh().parties;
  std::vector<node_index> named;
  for (node_index i = 0; i < parties.size(); ++i)
    if (column.has_reader(parties[i].name, parties[i].at, owners)) named.push_back(i);
  return named;
}

result<std::vector<encryption::wrapped_key>>
key_directory::wraps_for(std::string_view reader, const encryption::key_id& id) const {
  const auto range = rows_with(rules_, {to_bytes(id), std::string(reader)});
  std::vector<encryption::wrapped_key> wraps;
  TALLYMESH_CHECK(ledger_.tables.walk_rows(
      encryption::keys_table, {range.from, range.to}, [&](bytes_view, const auto& stored) {
        wraps.push_back(encryption::wrapped_key::from_row(contracts::stored_row(*stored.row)));
        return true;
      }));
  return wraps;
}

result<bool>
key_directory::has_other_reader(const encryption::key_id& id,
                                std::span<const encryption::recipient> readers) const {
  std::set<std::string_view> names;
  for (const auto& each : readers)
    names.insert(each.party);
  const auto range = rows_with(rules_, {to_bytes(id)});
  bool is_found = false;
  TALLYMESH_CHECK(ledger_.tables.walk_rows(
      encryption::keys_table, {range.from, range.to}, [&](bytes_view, const auto& stored) {
        is_found = !names.contains(contracts::row_view(*stored.row).text("reader"));
        return !is_found;
      }));
  return is_found;
}

result<bool> key_directory::was_given(std::string_view reader, const encryption::key_id& id,
                                      std::string_view sender) const {
  const auto range = rows_with(rules_, {to_bytes(id)});
  block_height first = UINT64_MAX, first_for_reader = UINT64_MAX;
  bool is_from_sender = false;
  TALLYMESH_CHECK(ledger_.tables.walk_rows(
      encryption::keys_table, {range.from, range.to}, [&](bytes_view, const auto& stored) {
        const contracts::row_view row(*stored.row);
        first = std::min(first, stored.created.height);
        if (row.text("reader") != reader) return true;
        first_for_reader = std::min(first_for_reader, stored.created.height);
        is_from_sender = row.text("sender") == sender;
        return !is_from_sender;
      }));
  return is_from_sender || (first != UINT64_MAX && first_for_reader == first);
}

result<std::vector<known_key>> key_directory::read_page(bytes& cursor, std::size_t max_ids) {
  constexpr std::size_t max_rows = 4096; // exceeded only to finish an id
  std::vector<encryption::wrapped_key> wraps;
  std::size_t ids = 0;
  bytes next;
  TALLYMESH_CHECK(ledger_.tables.walk_rows(
      encryption::keys_table, {cursor, {}}, [&](bytes_view key, const auto& stored) {
        auto each = encryption::wrapped_key::from_row(contracts::stored_row(*stored.row));
        // Rows are in the order of their ids, so all wraps of one data key are neighbours.
        const bool is_new = wraps.empty() || wraps.back().id != each.id;
        if (is_new) ++ids;
        if (is_new && (ids > max_ids || wraps.size() >= max_rows))
          next = to_bytes(key);
        else
          wraps.push_back(std::move(each));
        return next.empty();
      }));
  cursor = std::move(next);
  // A faulty node can store a wrap with the id of another key, but with another field or scope.
  // So wraps are grouped by all of these, and not by the id alone.
  std::map<std::tuple<encryption::key_id, std::string, std::string, std::string>,
           std::vector<encryption::wrapped_key>>
      groups;
  for (const auto& each : wraps)
    groups[{each.id, each.table, each.field, std::string(as_text(each.scope_key))}].push_back(
        each);
  std::vector<known_key> keys;
  for (auto& [name, group] : groups)
    TALLYMESH_CHECK(add_known(std::move(group), keys));
  return keys;
}

result<void> key_directory::add_known(std::vector<encryption::wrapped_key> wraps,
                                      std::vector<known_key>& out) {
  const auto* table = rules_.find_table(wraps.front().table);
  const auto* column = table ? table->find_encrypted(wraps.front().field) : nullptr;
  if (column == nullptr) return {};
  auto& key = out.emplace_back();
  const auto& mesh = rules_.mesh();
  key.readers = named_readers(*table, *column, wraps.front().scope_key);
  std::erase_if(key.readers,
                [&](node_index each) { return !mesh.parties[each].stays_member(); });
  for (const auto& each : wraps) {
    const auto party = mesh.index_of(each.to.party);
    if (!party) continue;
    TALLYMESH_TRY(const auto* published, published_by(*party));
    if (std::ranges::count(published->valid, each.to.key) > 0) {
      key.keepers.insert(mesh.host_of(*party));
      if (std::ranges::count(key.holders, *party) == 0) key.holders.push_back(*party);
    } else if (mesh.parties[*party].moved_height > 0) {
      // The party has moved, and the wrap can be for a key that its former host still
      // publishes.
      TALLYMESH_TRY(const auto former_host, publisher_of(each.to.key));
      if (former_host) key.keepers.insert(*former_host);
    }
  }
  key.wraps = std::move(wraps);
  return {};
}

key_survey::key_survey(contracts::contract_set_ptr rules) : rules_(std::move(rules)) {
  for (const auto& [name, entry] : rules_->contracts())
    for (const auto& table : entry.declared.tables)
      for (const auto& each : table.encrypted)
        // Creates the entry, so that a field without data keys is reported, too.
        fields_[table.full_name + "." + table.fields[each.number].name];
}

result<bool> key_survey::advance(const storage::ledger& ledger) {
  TALLYMESH_TRY(const auto keys, key_directory(ledger, *rules_).read_page(cursor_, SIZE_MAX));
  for (const auto& [wraps, holders, keepers, readers] : keys) {
    auto& field = fields_.at(wraps.front().table + "." + wraps.front().field);
    ++field.keys;
    if (keepers.empty()) {
      ++field.lost;
      continue;
    }
    if (keepers.size() == 1) ++field.nodes[*keepers.begin()].alone;
    for (const auto each : holders)
      ++field.nodes[each].held;
    for (const auto each : readers)
      if (std::ranges::count(holders, each) == 0) ++field.nodes[each].missing;
  }
  return !cursor_.empty();
}

std::vector<introspection::encrypted_field_report> key_survey::reports() const {
  std::vector<introspection::encrypted_field_report> all;
  for (const auto& [name, field] : fields_) {
    all.push_back({name, field.keys, field.lost, {}});
    for (const auto& [node, holder] : field.nodes) {
      auto& listed = all.back().nodes.emplace_back(holder);
      listed.node = rules_->mesh().parties[node].name;
    }
  }
  return all;
}

} // namespace tallymesh::node
