#include "actors/gateway/encryption/author_keys.hpp"

#include "contracts/execution/members.hpp"
#include "contracts/json/json_in.hpp"
#include "messages/base/clock.hpp"

#include <algorithm>

namespace tallymesh::gateway {

namespace encryption = contracts::encryption;

namespace {

constexpr std::size_t max_scopes = 100'000, max_new_keys_per_hour = 10'000;

struct scope_readers {
  /// A key stays in use while this is the same. The names of the readers would not be enough: a
  /// party can become a reader, be given the key, and be removed again between two of our
  /// requests. So this also covers the positions of the last changes on the chain, which never
  /// repeat. Only a change of tier can bring an earlier value back, and `key_for` checks for
  /// that.
  digest state;
  std::vector<encryption::recipient> with_key;
  std::vector<node_index> without_key; ///< nodes
};

result<change_place> last_change(const query_context& context, std::string_view table,
                                 const std::string& name) {
  const auto key = *contracts::key_of(*context.rules->find_table(table), {name});
  TALLYMESH_TRY(const auto stored, context.node.ledger.tables.row(table, key));
  return stored.last;
}

result<scope_readers> readers_of(const query_context& context, node::key_directory& directory,
                                 const encryption::argument& value, bytes_view scope_key) {
  const auto name = value.table->full_name.substr(0, value.table->full_name.find('.'));
  TALLYMESH_TRY(const auto version, last_change(context, "mesh.contracts", name));
  auto state = context.rules->find_contract(name)->source.hex();
  const auto add = [&](const change_place& changed) {
    state += " " + std::to_string(changed.height) + "." + std::to_string(changed.index);
  };
  add(version);
  scope_readers readers;
  const auto& mesh = context.mesh();
  std::set<node_index> hosts;
  for (const auto number : directory.named_readers(*value.table, *value.column, scope_key)) {
    const auto& party = mesh.parties[number];
    const auto host = mesh.host_of(number);
    TALLYMESH_TRY(const auto* published, directory.published_by(host));
    // For a party, we take the height of its last move. The last change of its row would not
    // do, because a host can change the limits there at will, and each change would cost a new
    // key.
    state += " " + party.name + " " + std::to_string(party.moved_height);
    if (hosts.insert(host).second) {
      TALLYMESH_TRY(const auto membership,
                    last_change(context, contracts::members_table, mesh.parties[host].name));
      add(membership);
      add(published->changed);
    }
    state += published->valid.empty() ? "-" : "+";
    if (!published->valid.empty())
      readers.with_key.push_back({party.name, published->valid.front()});
    else if (mesh.parties[host].keeps_node())
      readers.without_key.push_back(host);
  }
  readers.state = hash(digest_kind::record, as_bytes(state));
  return readers;
}

error unreadable_scope(const encryption::scope& values, const scope_readers& readers) {
  const auto name = std::string(values.table) + "." + std::string(values.field);
  if (readers.with_key.empty() && readers.without_key.empty())
    return contracts::make_refusal(outcome::wrong_state,
                                   "the contract names no party that could decrypt " + name
                                       + " of this row, so the value would be lost");
  return make_error(errc::unavailable, "no reader of " + name
                                           + " has published a key yet; start one of them, and "
                                             "send the operation again");
}

} // namespace

operation sharing_operation(std::string author, value_map arguments) {
  const auto now_ms = wall_clock_ms();
  return {.id = contracts::make_operation_id(now_ms),
          .contract = "encryption",
          .action = "share",
          .arguments = std::move(arguments),
          .author = std::move(author),
          .valid_until_ms = now_ms + contracts::default_validity_ms,
          .author_signature = {}};
}

result<std::optional<author_key>> author_keys::key_for(const query_context& context,
                                                       node::key_directory& directory,
                                                       const encryption::argument& value,
                                                       const bytes& scope_key,
                                                       bool skips_readers) {
  const encryption::scope values{context.node.chain, value.table->full_name, value.type().name,
                                 scope_key};
  TALLYMESH_TRY(const auto readers, readers_of(context, directory, value, scope_key));
  const auto name = encoded(values);
  const std::lock_guard lock(mutex_);
  const auto current = by_scope_.find(name);
  if (current != by_scope_.end() && current->second.readers == readers.state) {
    // A party may have entered a tier of the readers, got the key, and left this tier again.
    const bool names_tier =
        std::ranges::count(value.column->readers, contracts::grantee::kind::tier,
                           &contracts::grantee::type)
        > 0;
    TALLYMESH_TRY(const bool is_exposed, names_tier ? directory.has_other_reader(
                                             current->second.content.key.id, readers.with_key)
                                                    : false);
    if (!is_exposed) return std::optional(current->second.content);
  }
  if (readers.with_key.size() > encryption::max_wraps)
    return contracts::make_refusal(outcome::wrong_state,
                                   "a value can have 1,200 readers, but the contract names "
                                       + std::to_string(readers.with_key.size()) + " for "
                                       + value.table->full_name + "." + value.type().name);
  // A reader that has published no key cannot be given the new one, so the caller should wait
  // for it. Once a request has waited in vain, no later one waits for that node again.
  if (skips_readers) skipped_.insert(readers.without_key.begin(), readers.without_key.end());
  if (!std::ranges::all_of(readers.without_key,
                           [&](auto each) { return skipped_.contains(each); }))
    return std::optional<author_key>();
  const auto key = encryption::data_key::generate(values);
  auto arguments = encryption::sharing(key, values, readers.with_key);
  if (!arguments) return unreadable_scope(values, readers);
  TALLYMESH_CHECK(count_new_key(context.reader.share_name()));
  // The node sends the operation, but the quotas charge it to the account that needs the key.
  put(*arguments, "payer", context.reader.full_name());
  // It is safe to forget keys: their scopes get new ones.
  if (std::max(by_scope_.size(), unshared_.size()) >= max_scopes) {
    by_scope_.clear();
    unshared_.clear();
  }
  const author_key created{
      key, sharing_operation(std::string(contracts::node_account), std::move(*arguments))};
  unshared_[created.sharing->id] = name;
  by_scope_[name] = {readers.state, created};
  return std::optional(created);
}

/// Each new key costs an operation of this node. An account of this node pays for it, but a
/// guest does not, so the number is limited.
result<void> author_keys::count_new_key(const std::string& account) {
  constexpr std::int64_t hour_ms = 3'600'000;
  if (const auto now_ms = wall_clock_ms(); std::abs(now_ms - counted_since_ms_) >= hour_ms) {
    counted_since_ms_ = now_ms;
    new_keys_.clear();
  }
  const auto count = ++new_keys_[account];
  if (count <= max_new_keys_per_hour) return {};
  return make_error(errc::overloaded,
                    "this account has caused 10,000 new data keys within an hour, one for each "
                    "encrypted field and value of party_in; try again later");
}

void author_keys::shared(const operation_id& sharing, bool is_done) {
  const std::lock_guard lock(mutex_);
  const auto waiting = unshared_.extract(sharing);
  const auto found = waiting ? by_scope_.find(waiting.mapped()) : by_scope_.end();
  if (found == by_scope_.end()) return;
  auto& pending = found->second.content.sharing;
  if (!pending || pending->id != sharing) return; // the key has been replaced
  if (is_done)
    pending.reset();
  else
    by_scope_.erase(found);
}

} // namespace tallymesh::gateway
