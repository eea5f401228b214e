#include "actors/gateway/encryption/encryptor.hpp"

#include "contracts/encryption/unreadable.hpp"

#include <algorithm>

namespace tallymesh::gateway {

namespace encryption = contracts::encryption;

namespace {

/// Encryption makes even a short value 112 bytes long, far more than it takes in the request.
/// So we also limit the number of values.
constexpr std::size_t max_request_values = 200'000;
/// Of the stored rows that a request reads to compare its values.
constexpr std::size_t max_compared_bytes = std::size_t{64} << 20;
/// For each field of a row. We keep the first value, which is the stored one if we know that,
/// and the newest ones of the request.
constexpr std::size_t max_known_values = 4;

std::vector<encryption::argument> arguments_of(const query_context& context,
                                               const operation& request, value_map& decoded) {
  return encryption::find_arguments(
      [&](std::string_view name) { return context.rules->find_contract(name); },
      request.contract, request.action, decoded);
}

bool may_know(const query_context& context, const encryption::argument& argument) {
  return context.rights.may_know(*argument.table, argument.column->number,
                                 contracts::owners_in(*argument.table, argument.row_key));
}

} // namespace

bool has_clear_values(const contracts::checked_operation& checked) {
  return checked.content && checked.encrypted_values > 0 && !checked.content->author_signature;
}

digest clear_request_digest(const query_context& context, operation request, bool is_encrypted,
                            bool* lacks_key) {
  auto arguments = request.arguments.decoded();
  for (const auto& argument : arguments_of(context, request, arguments)) {
    const bool is_known = may_know(context, argument);
    if (is_known && !is_encrypted) continue;
    auto shown = is_known ? context.decrypt(*argument.table, argument.type(), argument.row_key,
                                            *argument.content)
                          : encryption::unreadable(encryption::not_a_reader);
    if (lacks_key && encryption::unreadable_cause(shown) == encryption::no_key)
      *lacks_key = true;
    *argument.content = std::move(shown);
  }
  request.arguments = arguments;
  return unsalted_request_digest(request);
}

result<encryptor::refusals> encryptor::add(std::span<contracts::checked_operation> operations) {
  refusals refused;
  std::vector<decoded_request> accepted;
  for (std::size_t i = 0; i < operations.size(); ++i) {
    if (!has_clear_values(operations[i])) continue;
    auto& request = *operations[i].content;
    decoded_request decoded{i, &request, request.arguments.decoded()};
    if (auto read = read_stored(decoded, operations[i].encrypted_values))
      accepted.push_back(std::move(decoded));
    else
      refused.emplace(i, std::move(read).error());
  }
  // The first pass has decrypted the stored values, and the second one compares them with those
  // of the client. A comparison can confirm a guess, so the audit log must have the decryptions
  // before.
  TALLYMESH_CHECK(context_.reader.trail->commit());
  for (auto& each : accepted)
    if (auto added = add_values(each); !added)
      refused.emplace(each.index, std::move(added).error());
  return refused;
}

result<void> encryptor::read_stored(decoded_request& decoded, std::size_t encrypted_values) {
  decoded.targets = arguments_of(context_, *decoded.request, decoded.arguments);
  // The values were counted when the operation was checked. If the contract has changed since,
  // we could miss one now, and it would leave the gateway unencrypted.
  if (decoded.targets.size() != encrypted_values)
    return make_error(errc::unavailable,
                      "the contract has changed meanwhile; send the operation again");
  if (values_ + encrypted_values > max_request_values)
    return make_error(errc::too_large, "a request has at most 200,000 encrypted values; send "
                                       "the rest in another one");
  values_ += encrypted_values;
  // The first call of `known_at` decrypts the stored value. `add_value` uses it later.
  for (const auto& each : decoded.targets)
    TALLYMESH_CHECK(known_at(each));
  return {};
}

result<void> encryptor::add_values(decoded_request& decoded) {
  const auto first = replacements_.size();
  for (auto& each : decoded.targets)
    if (auto added = add_value(*decoded.request, std::move(each)); !added) {
      replacements_.resize(first);
      return added;
    }
  requests_.emplace_back(decoded.request, std::move(decoded.arguments));
  return {};
}

/// Chooses the ciphertext for one value. The executor compares only bytes, so a value that
/// equals a known one gets the same ciphertext again.
result<void> encryptor::add_value(const operation& request, encryption::argument argument) {
  // To encrypt a value, this node must see it. A guest may show it only to a node that could
  // decrypt it anyway.
  const auto& self = context_.mesh().parties.at(context_.node.lane);
  if (!context_.reader.is_at_home()
      && !argument.column->has_reader(self.name, self.at,
                                      contracts::owners_in(*argument.table, argument.row_key)))
    return make_error(
        errc::forbidden,
        self.name + " is no reader of " + argument.table->full_name + "." + argument.type().name
            + ", so it must not see this value; use "
            + party_name(context_.mesh(), context_.mesh().host_of(context_.reader.home)));
  // The contract may have changed since the value was checked.
  if (!contracts::convert(argument.type(), *argument.content))
    return contracts::make_refusal(outcome::wrong_type, "field '" + argument.type().name
                                                            + "' must be "
                                                            + argument.type().type_text());
  TALLYMESH_TRY(auto* known, known_at(argument));
  auto equal = std::ranges::find(*known, *argument.content, &known_value::clear);
  if (equal == known->end()) {
    TALLYMESH_TRY(const auto key, key_for(argument));
    if (argument.member == "expect") expects_other_value_ = true;
    if (known->size() == max_known_values) known->erase(known->begin() + 1);
    known->push_back(
        {*argument.content,
         encryption::encrypt(key, argument.place_on(context_.node.chain), *argument.content),
         key});
    equal = known->end() - 1;
  }
  replacements_.push_back({&request, std::move(argument), equal->ciphertext, equal->key});
  return {};
}

/// The values of this field and row whose ciphertexts can be reused. The first call reads and
/// decrypts the stored one.
result<encryptor::known_values*> encryptor::known_at(const encryption::argument& argument) {
  place_name place{argument.column, std::string(as_text(argument.row_key))};
  if (const auto entry = known_.find(place); entry != known_.end()) return &entry->second;
  if (last_row_.table != argument.table || last_row_.key != argument.row_key) {
    if (compared_bytes_ > max_compared_bytes)
      return make_error(errc::overloaded, "the request replaces more than 64 MiB of rows with "
                                          "encrypted fields; send this operation again");
    TALLYMESH_TRY(auto stored,
                  context_.node.ledger.tables.row(argument.table->full_name, argument.row_key));
    last_row_ = {argument.table, argument.row_key, std::move(stored.row)};
    if (last_row_.content) compared_bytes_ += last_row_.content->size();
  }
  // The entry is made only after the row was read. If an error left an empty one, the next
  // operation on this row would find it, and skip the limit and the stored value.
  auto* const known = &known_[std::move(place)];
  // An account that may not know the stored value always gets a new ciphertext. Otherwise
  // `no_change` would confirm a guess.
  if (!last_row_.content || !may_know(context_, argument)) return known;
  const auto stored = contracts::row_view(*last_row_.content).value_of(argument.type().name);
  if (stored.is_null()) return known;
  auto clear = context_.decrypt(*argument.table, argument.type(), argument.row_key, stored);
  if (encryption::unreadable_cause(clear).empty())
    known->push_back(
        {std::move(clear), *stored.as<bytes>(), *context_.data_key_of(*stored.as<bytes>())});
  return known;
}

/// If the key must wait for a reader or be shared first, this notes it and still returns a key.
/// `add` then goes on, and finds all missing keys in one attempt.
result<encryption::data_key> encryptor::key_for(const encryption::argument& argument) {
  if (keys_ == nullptr) return encryption::data_key();
  const auto scope_key = encryption::scope_key_of(*argument.table, argument.row_key);
  const auto [entry, is_new] =
      keys_by_scope_.try_emplace({argument.column, std::string(as_text(scope_key))});
  auto& key = entry->second;
  if (!is_new) return key;
  auto found = keys_->key_for(context_, directory_, argument, scope_key, skips_readers_);
  if (!found) {
    key = found.error();
    return key;
  }
  if (!*found) {
    // `key` is still the blank one from `try_emplace`. Its ciphertexts are never used, because
    // `apply` must not be called while a reader is awaited.
    awaits_reader_ = true;
    return key;
  }
  if (auto& sharing = (*found)->sharing) sharings_.push_back(std::move(*sharing));
  key = (*found)->key;
  return key;
}

void encryptor::apply(std::map<const operation*, std::vector<prepared_value>>* prepared) {
  TALLYMESH_INVARIANT(!awaits_reader_ && sharings_.empty());
  for (auto& [request, target, ciphertext, key] : replacements_) {
    if (prepared != nullptr)
      (*prepared)[request].push_back(
          {target.pointer(), ciphertext,
           encryption::value_key_of(key, target.place_on(context_.node.chain), ciphertext)});
    *target.content = std::move(ciphertext);
  }
  for (const auto& [request, arguments] : requests_)
    request->arguments = arguments;
}

result<std::vector<contracts::checked_operation>>
encrypted_for_dry_run(const query_context& context,
                      std::vector<contracts::checked_operation> operations) {
  encryptor dry_run(context, /*keys=*/nullptr, /*skips_readers=*/true);
  if (std::ranges::none_of(operations, has_clear_values)) return operations;
  TALLYMESH_TRY(auto refusals, dry_run.add(operations));
  for (auto& [index, refusal] : refusals)
    operations[index].content = std::move(refusal);
  dry_run.apply();
  return operations;
}

} // namespace tallymesh::gateway
