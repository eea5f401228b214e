#include "contracts/builtin/distribution.hpp"

#include "contracts/builtin/copy_reports.hpp"
#include "contracts/builtin/open_transactions.hpp"
#include "contracts/builtin/sources.hpp"
#include "contracts/execution/engine.hpp"
#include "contracts/execution/members.hpp"

#include <algorithm>
#include <set>

namespace tallymesh::contracts::distribution {

// --- recipients

static constexpr std::size_t max_names = 64;
/// Adds a text, or a list of texts.
static result<void, refusal> add_names(const value& names, std::string_view field,
                                       std::vector<std::string>& to) {
  const auto add = [&](const value& each) -> result<void, refusal> {
    const auto* name = each.as<std::string>();
    if (name == nullptr) return refuse(outcome::wrong_type, field);
    // The field decides what a name means, since a party could be named like a tier.
    const bool is_tier = tier_named(*name).has_value();
    const bool is_account = name->find('@') != name->npos;
    if ((field == "tier" && !is_tier) || name->starts_with('@')
        || (field == "account") != is_account)
      return refuse(outcome::not_found, *name);
    if (to.size() == max_names) return refuse(outcome::out_of_range, field);
    // Such a party gets an at sign in front, so that `recipients_of` does not take it for the
    // tier.
    to.push_back(field == "party" && is_tier ? '@' + *name : *name);
    return {};
  };
  const auto* list = names.as<value_list>();
  if (list == nullptr) return add(names);
  for (const auto& each : *list)
    TALLYMESH_CHECK(add(each));
  return {};
}

result<request, refusal> request_from(std::string_view contract_name,
                                      std::string_view table_name, const value_list& key,
                                      const value_map& to, std::int64_t block_time_ms) {
  request request{.table = std::string(table_name), .key = key, .recipients = {}};
  if (request.table.find('.') == request.table.npos)
    request.table.insert(0, std::string(contract_name) + ".");
  for (const auto& [name, field_value] : to) {
    if (field_value.is_null()) continue;
    if (name == "tier" || name == "party" || name == "account") {
      TALLYMESH_CHECK(add_names(field_value, name, request.recipients));
    } else if (name == "deadline_ms" || name == "within_s") {
      const auto* number = field_value.as<std::int64_t>();
      if (number == nullptr) return refuse(outcome::wrong_type, name);
      // That is 10,000 years in milliseconds. Even as seconds, it cannot overflow the sum
      // below.
      constexpr std::int64_t max_number = 315'360'000'000'000;
      if (*number <= 0 || *number > max_number) return refuse(outcome::out_of_range, name);
      if (request.deadline_ms != 0) return refuse(outcome::malformed_arguments, name);
      request.deadline_ms = name == "within_s" ? block_time_ms + *number * 1000 : *number;
    } else {
      return refuse(outcome::malformed_arguments, name);
    }
  }
  if (request.recipients.empty()) return refuse(outcome::malformed_arguments, "to");
  return request;
}

namespace {

struct recipient {
  std::string party, account; ///< no account: any account of the party
  auto operator<=>(const recipient&) const = default;
};

} // namespace

/// Sorted, so that deliveries are numbered alike on all nodes. A party that has left the mesh
/// is left out if there are others, because a row can name it for ever.
static result<std::set<recipient>, refusal> recipients_of(const request& request,
                                                          const mesh_facts& mesh) {
  std::set<recipient> all;
  std::optional<std::string> departed;
  for (const auto& name : request.recipients) {
    if (const auto level = tier_named(name)) {
      for (const auto& party : mesh.parties)
        if (party.is_member() && party.at == *level) all.insert({party.name, {}});
      continue;
    }
    // The name is "hq", "clerk@hq", or "@service" for a party that is named like a tier.
    const auto at = name.find('@');
    const bool is_account = at != name.npos && at > 0;
    const auto party = at == name.npos ? name : name.substr(at + 1);
    const auto& shown = is_account ? name : party;
    const auto number = mesh.index_of(party);
    if (number && mesh.parties[*number].has_left()) {
      departed = shown;
      continue;
    }
    const auto* account = is_account ? mesh.find_account(name) : nullptr;
    if (!is_member(mesh, party) || (is_account && (account == nullptr || !account->is_active)))
      return refuse(outcome::not_found, shown);
    all.insert({party, is_account ? name.substr(0, at) : std::string()});
  }
  if (all.empty() && departed) return refuse(outcome::not_found, *departed);
  return all;
}

// --- distribute

bool is_open(const value_map& delivery) { return text_in(delivery, "state") == "open"; }

std::string state_of(std::string stored, std::int64_t number, std::int64_t applied) {
  if (stored != "open") return stored;
  return number <= applied ? "applied" : "pending";
}

static result<std::int64_t, refusal> next_number(transaction& tx, const std::string& party) {
  TALLYMESH_TRY(auto inbox, tx.open(inboxes_table, {party}));
  const auto number = inbox.row().number("last") + 1;
  TALLYMESH_CHECK(tx.put(std::move(inbox), {{"last", number}, {"party", party}}));
  return number;
}

result<void, refusal> skip_numbers(transaction& tx, std::int64_t recovered_ms) {
  constexpr std::int64_t min_gap = 1'000'000; // if clocks have gone back
  for (const auto& party : tx.rules().mesh().parties) {
    TALLYMESH_TRY(const auto inbox, tx.get(inboxes_table, {party.name}));
    const auto last =
        std::max((inbox ? number_in(*inbox, "last") : 0) + min_gap, recovered_ms * 1000);
    TALLYMESH_CHECK(tx.put(inboxes_table, make_row({{"party", party.name}, {"last", last}})));
  }
  return {};
}

namespace {

/// The distributed row.
struct subject {
  std::string table, text;
  bytes record, key;
};

} // namespace

/// Closes an open delivery of an older version of the row to the same recipient.
static result<void, refusal> supersede(transaction& tx, const subject& row, const recipient& to,
                                       std::int64_t successor) {
  constexpr std::uint8_t by_row_and_recipient = 0; // the index
  // Only the newest delivery can be open, because each one has superseded the one before it.
  TALLYMESH_TRY(const auto before, tx.find(deliveries_table, by_row_and_recipient,
                                           {row.table, row.record, to.party,
                                            to.account.empty() ? value() : value(to.account)},
                                           1, /*descending=*/true));
  if (before.empty() || !is_open(before.front())) return {};
  const auto number = number_in(before.front(), "number");
  TALLYMESH_TRY(auto older, tx.open(deliveries_table, {to.party, number}));
  TALLYMESH_CHECK(tx.put(std::move(older), {{"number", number},
                                            {"party", to.party},
                                            {"state", "superseded"},
                                            {"superseded_by", successor}}));
  return {};
}

static result<void, refusal> deliver(transaction& tx, const subject& row, const recipient& to,
                                     std::int64_t deadline_ms) {
  TALLYMESH_TRY(const auto number, next_number(tx, to.party));
  TALLYMESH_CHECK(supersede(tx, row, to, number));
  tx.count(&effect_counts::distributed);
  // The recipient's node may need a whole operation to confirm only this delivery.
  constexpr std::size_t confirmation_bytes = 1024;
  TALLYMESH_CHECK(tx.charge_party_searches(1));
  const auto& mesh = tx.rules().mesh();
  tx.expect_answer(mesh.host_of(*mesh.index_of(to.party)), confirmation_bytes);
  TALLYMESH_TRY(auto added, tx.open(deliveries_table, {to.party, number}));
  const auto& facts = tx.facts();
  TALLYMESH_CHECK(
      tx.put(std::move(added), {{"account", to.account.empty() ? given_value() : to.account},
                                {"author", full_name(facts.author)},
                                {"deadline_ms", deadline_ms == 0 ? given_value() : deadline_ms},
                                {"distributed_ms", facts.time_ms},
                                {"height", static_cast<std::int64_t>(facts.height)},
                                {"number", number},
                                {"party", to.party},
                                {"record", row.record},
                                {"row", row.text},
                                {"row_key", row.key},
                                {"state", "open"},
                                {"table", row.table}}));
  return {};
}

static result<subject, refusal> subject_of(transaction& tx, const request& request) {
  const auto* table = tx.rules().find_table(request.table);
  if (table == nullptr) return refuse(outcome::unknown_table, request.table);
  TALLYMESH_TRY(auto key, key_of(*table, request.key));
  TALLYMESH_TRY(const auto row, tx.held(*table, key));
  if (!row.row) return refuse(outcome::not_found, request.table);
  const auto id = hash(digest_kind::record, {as_bytes(table->full_name), key});
  return subject{table->full_name, key_text(request.key), bytes(id.raw.begin(), id.raw.end()),
                 std::move(key)};
}

static result<void, refusal> distribute_or_stop(transaction& tx, const request& request) {
  TALLYMESH_TRY(const auto row, subject_of(tx, request));
  // For a tier, all parties are visited, and can be inserted into a set.
  for (const auto& name : request.recipients)
    TALLYMESH_CHECK(tier_named(name)
                        ? tx.charge(20 * prices.comparison * tx.rules().mesh().parties.size())
                        : tx.charge_party_searches(8));
  TALLYMESH_TRY(const auto all, recipients_of(request, tx.rules().mesh()));
  for (const auto& each : all)
    TALLYMESH_CHECK(deliver(tx, row, each, request.deadline_ms));
  return {};
}

result<void, refusal> distribute(transaction& tx, const request& request) {
  const auto before = tx.mark();
  auto done = distribute_or_stop(tx, request);
  if (!done) tx.rewind(before); // the calling action may continue
  return done;
}

result<void, refusal> distribute_for(transaction& tx, const table& table, const value_list& key,
                                     const value_map& to) {
  // The full name of the table includes its contract, so no name of a contract is needed.
  TALLYMESH_TRY(const auto request,
                request_from({}, table.full_name, key, to, tx.facts().time_ms));
  return distribute(tx, request);
}

result<void, refusal> distribute_by_operation(transaction& tx,
                                              const contracts::contract& contract,
                                              const value_map& arguments) {
  // The arguments are sorted by name.
  if (arguments.size() != 3 || arguments[0].first != "key" || arguments[1].first != "table"
      || arguments[2].first != "to")
    return refuse(outcome::malformed_arguments, "");
  const auto* key = arguments[0].second.as<value_list>();
  if (key == nullptr) return refuse(outcome::malformed_arguments, "key");
  const auto* name = arguments[1].second.as<std::string>();
  if (name == nullptr) return refuse(outcome::malformed_arguments, "table");
  const auto* to = arguments[2].second.as<value_map>();
  if (to == nullptr) return refuse(outcome::malformed_arguments, "to");
  const auto* table = contract.find_table(*name);
  if (table == nullptr) return refuse(outcome::unknown_table, *name);
  TALLYMESH_CHECK(tx.charge_rights(table->distributors));
  if (!may_distribute(*table, acting(tx.facts()), owners_in(*table, *key)))
    return refuse(outcome::forbidden, table->name);
  return distribute_for(tx, *table, *key, *to);
}

// --- confirmations

static result<void, refusal> confirm(transaction& tx, const value_map& arguments) {
  const auto& author = tx.facts().author;
  if (author.account != node_account || !tx.facts().caller.empty())
    return refuse(outcome::forbidden, "confirm");
  const auto& mesh = tx.rules().mesh();
  for (const auto& each : *find(arguments, "inboxes")->as<value_list>()) {
    const auto& party = text_in(*each.as<value_map>(), "party");
    const auto last = number_in(*each.as<value_map>(), "last");
    TALLYMESH_CHECK(tx.charge_party_searches(1));
    // The party can have moved to another host meanwhile. A refusal would also delay the
    // confirmations of the other parties.
    const auto home = mesh.index_of(party);
    if (!home || mesh.parties[mesh.host_of(*home)].name != author.party) continue;
    TALLYMESH_TRY(const auto inbox, tx.get(inboxes_table, {party}));
    if (!inbox || last > number_in(*inbox, "last"))
      return refuse(outcome::out_of_range, "last");
    if (last <= number_in(*inbox, "applied")) continue;
    TALLYMESH_CHECK(tx.put(
        inboxes_table,
        make_row({{"party", party}, {"applied", last}, {"applied_ms", tx.facts().time_ms}})));
  }
  return {};
}

/// `only` is a bitmap of deliveries counted from the first one; none: all.
static bool is_selected(const value* only, std::int64_t offset) {
  if (only == nullptr || only->is_null()) return true;
  const auto& bits = *only->as<bytes>();
  const auto at = static_cast<std::size_t>(offset / 8);
  return at < bits.size() && (bits[at] >> (offset % 8) & 1) != 0;
}

static result<void, refusal> hand_over(transaction& tx, const value_map& arguments) {
  if (!tx.facts().caller.empty()) return refuse(outcome::forbidden, "hand_over");
  const auto& author = tx.facts().author;
  const auto& of_table = text_in(arguments, "table");
  const auto* only = find(arguments, "only");
  const auto first = number_in(arguments, "first"), last = number_in(arguments, "last");
  if (last < first || last - first >= max_at_once) return refuse(outcome::out_of_range, "last");
  const std::string party(author.party);
  for (std::int64_t i = 0; i <= last - first; ++i) { // `last` + 1 could overflow
    TALLYMESH_TRY(const auto delivery, tx.get(deliveries_table, {party, first + i}));
    if (!delivery || !is_open(*delivery)) continue;
    const auto& table = text_in(*delivery, "table");
    const auto* declared = tx.rules().find_table(table);
    if (declared != nullptr) {
      TALLYMESH_CHECK(tx.charge(prices.comparison * declared->readers.size()));
      TALLYMESH_CHECK(tx.charge_rights(declared->readers));
    }
    if (!may_take(declared, *delivery, author) || (!of_table.empty() && of_table != table)
        || !is_selected(only, i))
      continue;
    // `declared` is not null here, because `may_take` refuses a table that no longer exists.
    TALLYMESH_CHECK(tx.require(permission::write, declared->contract_name()));
    auto row = make_row({{"party", party},
                         {"number", first + i},
                         {"state", "handed_over"},
                         {"handed_over_ms", tx.facts().time_ms},
                         {"handed_over_to", full_name(author)}});
    const auto* deadline = find(*delivery, "deadline_ms");
    if (deadline != nullptr && tx.facts().time_ms > *deadline->as<std::int64_t>())
      put(row, "late", true);
    TALLYMESH_CHECK(tx.put(deliveries_table, row));
  }
  return {};
}

bool may_take(const table* table, const value_map& delivery, const actor& actor) {
  if (table == nullptr || actor.party != text_in(delivery, "party")) return false;
  const auto& account = text_in(delivery, "account");
  if (!account.empty() && account != actor.account) return false;
  // The first test is for a right to all rows, and saves decoding the key.
  return may_read(*table, actor)
         || may_read(*table, actor, owners_in(*table, *find(delivery, "row_key")->as<bytes>()));
}

/// A compare-and-swap: it sets the position of the stream only if that is still `from`.
static result<void, refusal> move_position(transaction& tx, const value_map& arguments) {
  constexpr std::string_view table = "distribution.positions";
  const auto& facts = tx.facts();
  if (!facts.caller.empty()) return refuse(outcome::forbidden, "move_position");
  const value party = std::string(facts.author.party),
              account = std::string(facts.author.account);
  const auto& stream = *find(arguments, "stream");
  TALLYMESH_TRY(const auto present, tx.get(table, {party, account, stream}));
  const auto* from = find(arguments, "from");
  if ((present ? *find(*present, "position") : value()) != (from ? *from : value()))
    return refuse(outcome::conflict, "position");
  return tx.put(table, make_row({{"party", party},
                                 {"account", account},
                                 {"stream", stream},
                                 {"position", *find(arguments, "to")}}));
}

static result<void, refusal> perform(transaction& tx, std::string_view action,
                                     const value_map& arguments) {
  if (action == "confirm") return confirm(tx, arguments);
  if (action == "hand_over") return hand_over(tx, arguments);
  if (action == "end_transaction") return open_transactions::end(tx, arguments);
  if (action == "expire_transaction") return open_transactions::expire(tx, arguments);
  if (action == "set_transaction_deadline")
    return open_transactions::set_deadline(tx, arguments);
  if (action == "move_position") return move_position(tx, arguments);
  if (action == "report_copy") return copy_reports::store(tx, arguments);
  return refuse(outcome::unknown_action, action);
}

builtin contract() {
  return {.name = "distribution", .source = distribution_source, .perform = perform};
}

} // namespace tallymesh::contracts::distribution
