#include "contracts/builtin/settlement/settlement.hpp"

#include "contracts/builtin/settlement/settlement_book.hpp"
#include "contracts/builtin/sources.hpp"
#include "contracts/model/table_change.hpp"

#include <algorithm>

namespace tallymesh::contracts::settlement {

// --- arguments of ctx.settle

static const field& amount_field() {
  static const field amount_type{.name = "amount",
                                 .kind = field_kind::decimal,
                                 .scale = amount_scale,
                                 .min = std::numeric_limits<std::int64_t>::min(),
                                 .max = std::numeric_limits<std::int64_t>::max()};
  return amount_type;
}

/// Null if no text of a transfer has this name.
static std::string* text_member(transfer& transfer, std::string_view name) {
  if (name == "from") return &transfer.from;
  if (name == "to") return &transfer.to;
  if (name == "currency") return &transfer.currency;
  if (name == "period") return &transfer.period;
  if (name == "reference") return &transfer.reference;
  if (name == "table") return &transfer.table;
  return nullptr;
}

result<transfer, refusal> transfer_from(const value_map& params,
                                        std::string_view calling_contract) {
  transfer transfer;
  for (const auto& [name, field_value] : params) {
    if (field_value.is_null()) continue;
    if (name == "amount") {
      TALLYMESH_TRY(const auto exact, convert(amount_field(), field_value));
      transfer.amount = *exact.as<decimal>();
    } else if (name == "key") {
      // A key with one value can be given without a list.
      if (const auto* list = field_value.as<value_list>())
        transfer.key = *list;
      else
        transfer.key = {field_value};
    } else {
      std::string* const into = text_member(transfer, name);
      if (into == nullptr) return refuse(outcome::malformed_arguments, name);
      if (field_value.as<std::string>() == nullptr) return refuse(outcome::wrong_type, name);
      *into = *field_value.as<std::string>();
    }
  }
  for (const auto& [text, name] : {std::pair{&transfer.from, "from"}, {&transfer.to, "to"}})
    if (text->empty()) return refuse(outcome::malformed_arguments, name);
  if (transfer.amount.scale != amount_scale) // no amount was given
    return refuse(outcome::malformed_arguments, "amount");
  if (transfer.table.empty() != transfer.key.empty())
    return refuse(outcome::malformed_arguments, "key");
  if (!transfer.table.empty() && transfer.table.find('.') == transfer.table.npos)
    transfer.table.insert(0, std::string(calling_contract) + ".");
  return transfer;
}

// --- settled rows

static bytes record_of(const table& where, const bytes& row_key) {
  const auto id = hash(digest_kind::record, {as_bytes(where.full_name), row_key});
  return bytes(id.raw.begin(), id.raw.end());
}

namespace {

/// The row that an entry settles.
struct settled_row {
  bytes record;                      ///< empty: the entry settles no row
  std::string text;                  ///< "orders.orders A-17"
  std::optional<value_map> disputed; ///< the entry that settled it before
};

} // namespace

/// Settling locks a row. So only its own contract may do it, or an account that may store the
/// row. Otherwise anybody could lock other parties' rows by settling a cent.
static bool may_close(transaction& tx, const table& where, const value_list& key) {
  const auto caller = tx.facts().caller;
  if (caller.empty()) return may_store(where, tx.facts().author, owners_in(where, key));
  return where.full_name.starts_with(caller) && where.full_name[caller.size()] == '.';
}

static result<value_map, refusal> entry_named(transaction& tx, const std::string& currency,
                                              const std::string& payer, std::int64_t number) {
  TALLYMESH_TRY(auto row, tx.get("settlement.entries", {currency, payer, number}));
  if (!row) return refuse(outcome::not_found, "entry");
  return std::move(*row);
}

static result<settled_row, refusal> row_to_settle(transaction& tx, const transfer& transfer,
                                                  const currency& currency) {
  if (transfer.table.empty()) return settled_row{};
  const auto* where = tx.rules().find_table(transfer.table);
  if (where == nullptr) return refuse(outcome::unknown_table, transfer.table);
  TALLYMESH_CHECK(tx.require(permission::read, where->contract_name()));
  TALLYMESH_CHECK(tx.charge_rights(where->storers));
  if (!where->settles || !may_close(tx, *where, transfer.key))
    return refuse(outcome::forbidden, transfer.table);
  TALLYMESH_TRY(const auto key, key_of(*where, transfer.key));
  TALLYMESH_TRY(const auto stored, tx.get(*where, transfer.key));
  if (!stored) return refuse(outcome::not_found, transfer.table);
  settled_row row{record_of(*where, key), where->full_name + " " + key_text(transfer.key), {}};
  TALLYMESH_TRY(const auto closed, tx.get("settlement.closed_rows", {row.record}));
  if (!closed) return row;
  if (text_in(*closed, "state") == "closed") return refuse(outcome::settled, where->name);
  // The row is open because its entry is disputed. The new entry replaces that one.
  if (text_in(*closed, "currency") != currency.name)
    return refuse(outcome::wrong_state, "currency");
  TALLYMESH_TRY(auto entry, entry_named(tx, currency.name, text_in(*closed, "payer"),
                                        number_in(*closed, "number")));
  row.disputed = std::move(entry);
  return row;
}

result<void, refusal> guard(transaction& tx, const table& where, const bytes& row_key) {
  if (!where.settles) return {};
  const auto record = record_of(where, row_key);
  TALLYMESH_TRY(auto closed, tx.open("settlement.closed_rows", {record}));
  if (!closed.exists()) return {};
  const auto state = closed.row().text("state");
  if (state == "closed") return refuse(outcome::settled, where.name);
  // The entry is disputed, so the row may change. Only the first change has to be recorded.
  if (state == "changed") return {};
  TALLYMESH_CHECK(tx.put(std::move(closed), {{"record", record}, {"state", "changed"}}));
  return {};
}

result<std::optional<row_list>, refusal> rows_to_retire(transaction& tx, const table& where,
                                                        const bytes& row_key) {
  if (!where.settles) return std::optional(row_list());
  const value record(record_of(where, row_key));
  const auto& closed_rows = *tx.rules().find_table("settlement.closed_rows");
  TALLYMESH_TRY(const auto closed, tx.get(closed_rows, std::span(&record, 1)));
  if (!closed) return std::optional(row_list());
  const value_list entry_key{*find(*closed, "currency"), *find(*closed, "payer"),
                             *find(*closed, "number")};
  const auto& entries = *tx.rules().find_table("settlement.entries");
  TALLYMESH_TRY(const auto entry, tx.get(entries, entry_key));
  const auto [a, b] = std::minmax(text_in(*entry, "payer"), text_in(*entry, "payee"));
  TALLYMESH_TRY(const auto statement,
                tx.get("settlement.statements", {*find(*entry, "period"), entry_key[0], a, b}));
  if (!is_agreed(*statement)) return std::optional<row_list>();
  return std::optional(row_list{{&closed_rows, *key_of(closed_rows, std::span(&record, 1))},
                                {&entries, *key_of(entries, entry_key)}});
}

result<void> check_upgrade(const contracts::contract& now,
                           const contracts::contract& candidate) {
  for (const auto& before : now.tables) {
    if (!before.settles) continue;
    const auto refuse_it = [&](std::string_view message) {
      return make_error(errc::bad_config, "table " + before.full_name
                                              + " has rows that are closed once they are "
                                                "settled; "
                                              + std::string(message));
    };
    const auto* after = candidate.find_table(before.name);
    if (after == nullptr) return refuse_it("keep the table");
    if (!after->settles) return refuse_it("keep settles = true");
    if (!has_same_key(before, *after)) return refuse_it("keep its key");
  }
  return {};
}

// --- entries

/// A correction belongs to the period of the corrected entry. Other entries need an open
/// period.
static result<std::string, refusal> choose_period(transaction& tx, const transfer& transfer,
                                                  const currency& currency,
                                                  const std::optional<value_map>& corrected) {
  if (corrected) return text_in(*corrected, "period");
  if (transfer.period.empty() || transfer.period == currency.period) {
    if (currency.period.empty()) return refuse(outcome::period_closed, "");
    return currency.period;
  }
  TALLYMESH_TRY(const auto row, tx.get("settlement.periods", {transfer.period}));
  if (!row) return refuse(outcome::not_found, "period");
  if (text_in(*row, "state") != "open") return refuse(outcome::period_closed, transfer.period);
  return transfer.period;
}

/// Reverses the disputed entry that a new one replaces.
static result<void, refusal> replace(transaction& tx, postings& books, const value_map& entry) {
  const auto &payer = text_in(entry, "payer"), &payee = text_in(entry, "payee");
  TALLYMESH_CHECK(books.move(payee, payer, units_in(entry, "amount")));
  TALLYMESH_CHECK(
      tx.put("settlement.entries", make_row({{"currency", text_in(entry, "currency")},
                                             {"payer", payer},
                                             {"number", number_in(entry, "number")},
                                             {"state", "replaced"}})));
  // The dispute has taken the amount and the entry out of the statement already.
  return change_statement(tx, {.period = text_in(entry, "period"),
                               .currency = text_in(entry, "currency"),
                               .payer = payer,
                               .payee = payee,
                               .disputed = -1});
}

template <class T>
static given_value unless_empty(const T& content) {
  return content.empty() ? given_value() : given_value(content);
}

namespace {

struct new_entry {
  const currency& in;
  const std::string &from, &to;
  money units;
  std::string period;
  std::string_view kind, reference;
  settled_row row;
  std::optional<std::int64_t> corrects;
};

} // namespace

static result<void, refusal> write_entry(transaction& tx, postings& books,
                                         const new_entry& added) {
  TALLYMESH_CHECK(books.move(added.from, added.to, added.units));
  TALLYMESH_TRY(const auto number, books.next_number(added.from));
  TALLYMESH_CHECK(books.commit());
  const auto& facts = tx.facts();
  TALLYMESH_TRY(auto entry, tx.open("settlement.entries", {added.in.name, added.from, number}));
  TALLYMESH_CHECK(
      tx.put(std::move(entry),
             {{"amount", exact(added.units)},
              {"author", full_name(facts.author)},
              {"contract", unless_empty(facts.caller)},
              {"corrects", added.corrects ? given_value(*added.corrects) : given_value()},
              {"currency", added.in.name},
              {"height", static_cast<std::int64_t>(facts.height)},
              {"kind", added.kind},
              {"number", number},
              {"payee", added.to},
              {"payer", added.from},
              {"period", added.period},
              {"record", unless_empty(added.row.record)},
              {"reference", unless_empty(added.reference)},
              {"row", unless_empty(std::string_view(added.row.text))},
              {"state", "settled"},
              {"time_ms", facts.time_ms}}));
  tx.count(&effect_counts::settled);
  if (!added.row.record.empty()) {
    TALLYMESH_TRY(auto closed, tx.open("settlement.closed_rows", {added.row.record}));
    TALLYMESH_CHECK(tx.put(std::move(closed), {{"currency", added.in.name},
                                               {"number", number},
                                               {"payer", added.from},
                                               {"record", added.row.record},
                                               {"state", "closed"}}));
  }
  return change_statement(tx, {.period = added.period,
                               .currency = added.in.name,
                               .payer = added.from,
                               .payee = added.to,
                               .units = added.units,
                               .entries = 1,
                               .in_open_period = added.in.period == added.period});
}

static result<void, refusal> make_entry(transaction& tx, const transfer& transfer,
                                        const currency& currency, settled_row row) {
  if (transfer.from == transfer.to) return refuse(outcome::out_of_range, "to");
  TALLYMESH_CHECK(check_amount(currency, transfer.amount.units));
  TALLYMESH_TRY(auto period, choose_period(tx, transfer, currency, row.disputed));
  postings books(tx, currency);
  std::optional<std::int64_t> corrects;
  if (row.disputed) {
    corrects = number_in(*row.disputed, "number");
    TALLYMESH_CHECK(replace(tx, books, *row.disputed));
  }
  return write_entry(tx, books,
                     {currency, transfer.from, transfer.to, transfer.amount.units,
                      std::move(period), "transfer", transfer.reference, std::move(row),
                      corrects});
}

static result<void, refusal> settle_row(transaction& tx, const transfer& transfer) {
  TALLYMESH_TRY(const auto currency, read_currency(tx, transfer.currency));
  TALLYMESH_TRY(auto row, row_to_settle(tx, transfer, currency));
  return make_entry(tx, transfer, currency, std::move(row));
}

result<void, refusal> settle(transaction& tx, const transfer& transfer) {
  const auto before = tx.mark();
  auto done = settle_row(tx, transfer);
  if (!done) tx.rewind(before); // the calling action may continue
  return done;
}

result<void, refusal> settle_for(transaction& tx, std::string_view calling_contract,
                                 const value_map& fields) {
  if (tx.facts().lacks_signature) return refuse(outcome::unsigned_operation, "settlement");
  TALLYMESH_TRY(const auto asked, transfer_from(fields, calling_contract));
  return settle(tx, asked);
}

// --- actions of the parties

/// Parses a key whose values are separated by commas. As in `key_parts`, a backslash escapes a
/// comma or a backslash. The last value can also contain plain commas.
static result<value_list, refusal> key_from(const table& where, std::string_view text) {
  value_list key;
  for (const auto number : where.key) {
    const bool last = key.size() + 1 == where.key.size();
    std::string part;
    for (; !text.empty() && (last || text.front() != ','); text.remove_prefix(1)) {
      if (text.starts_with("\\,") || text.starts_with("\\\\")) text.remove_prefix(1);
      part += text.front();
    }
    const auto parsed = value_from_text(where.fields[number], part);
    if (!parsed) return refuse(outcome::malformed_arguments, "key");
    key.push_back(*parsed);
    if (!text.empty()) text.remove_prefix(1);
  }
  return key;
}

/// Unless the payee itself disputed the entry, the payer's correction must not reduce the
/// amount. Corrections by a contract are not limited.
static result<void, refusal> may_correct(const value_map& disputed,
                                         const transfer& correction) {
  const auto &payer = text_in(disputed, "payer"), &payee = text_in(disputed, "payee");
  if (payer != correction.from) return refuse(outcome::forbidden, correction.table);
  if (text_in(disputed, "disputed_by") == payee) return {};
  if (correction.to != payee) return refuse(outcome::forbidden, "to");
  if (correction.amount.units < units_in(disputed, "amount"))
    return refuse(outcome::forbidden, "amount");
  return {};
}

static result<void, refusal> transfer_by_party(transaction& tx, arguments params) {
  TALLYMESH_CHECK(require_right(tx, "transfers"));
  transfer transfer{.from = std::string(tx.facts().author.party),
                    .to = text_in(params, "to"),
                    .amount = {units_in(params, "amount"), amount_scale},
                    .currency = text_in(params, "currency"),
                    .period = text_in(params, "period"),
                    .reference = text_in(params, "reference"),
                    .table = text_in(params, "table")};
  const auto& key = text_in(params, "key");
  if (transfer.table.empty() != key.empty()) return refuse(outcome::malformed_arguments, "key");
  if (!key.empty()) {
    const auto* where = tx.rules().find_table(transfer.table);
    if (where == nullptr) return refuse(outcome::unknown_table, transfer.table);
    TALLYMESH_TRY(auto values, key_from(*where, key));
    transfer.key = std::move(values);
  }
  TALLYMESH_TRY(const auto currency, read_currency(tx, transfer.currency));
  TALLYMESH_TRY(auto row, row_to_settle(tx, transfer, currency));
  const auto* corrects = find(params, "corrects");
  if (corrects != nullptr && !corrects->is_null()) {
    // `corrects` is only for entries without a row. An entry with a row is corrected by
    // settling that row again, which also locks it again.
    if (!row.record.empty()) return refuse(outcome::malformed_arguments, "corrects");
    TALLYMESH_TRY(auto entry,
                  entry_named(tx, currency.name, transfer.from, number_in(params, "corrects")));
    if (text_in(entry, "state") != "disputed" || find(entry, "record") != nullptr)
      return refuse(outcome::wrong_state, "corrects");
    row.disputed = std::move(entry);
  }
  if (row.disputed) TALLYMESH_CHECK(may_correct(*row.disputed, transfer));
  return make_entry(tx, transfer, currency, std::move(row));
}

// --- actions that need a right by settlement.rules

static result<void, refusal> set_rule(transaction& tx, arguments params) {
  TALLYMESH_CHECK(require_right(tx, "rules"));
  const auto& may = text_in(params, "may");
  TALLYMESH_TRY(const auto unknown, unknown_name(tx, may));
  if (unknown) return refuse(outcome::not_found, *unknown);
  return tx.put("settlement.rules",
                make_row({{"rule", text_in(params, "rule")}, {"may", may}}));
}

static result<void, refusal> define_currency(transaction& tx, arguments params) {
  TALLYMESH_CHECK(require_right(tx, "currencies"));
  const auto& name = text_in(params, "currency");
  TALLYMESH_TRY(const auto existing, tx.get("settlement.currencies", {name}));
  // Existing amounts could have too many decimals.
  if (existing && number_in(*existing, "decimals") != number_in(params, "decimals"))
    return refuse(outcome::wrong_state, "decimals");
  TALLYMESH_TRY(const auto all, tx.range("settlement.currencies", {}, max_currencies));
  if (!existing && all.size() == max_currencies)
    return refuse(outcome::out_of_range, "currency");
  // A new currency starts in the open period that was opened last.
  TALLYMESH_TRY(const auto open, tx.find("settlement.periods", periods_by_state, {"open"}, 1,
                                         /*descending=*/true));
  auto row = make_row({{"currency", name},
                       {"decimals", number_in(params, "decimals")},
                       {"limit", amount(units_in(params, "limit"))}});
  if (!existing && !open.empty()) put(row, "period", text_in(open.front(), "period"));
  TALLYMESH_CHECK(tx.put("settlement.currencies", row));
  // The first currency becomes the default of the mesh.
  if (!all.empty()) return {};
  return tx.put("settlement.book", make_row({{"book", "main"}, {"currency", name}}));
}

static result<void, refusal> set_limit(transaction& tx, arguments params) {
  TALLYMESH_CHECK(require_right(tx, "limits"));
  TALLYMESH_TRY(const auto currency, read_currency(tx, text_in(params, "currency")));
  const auto& party = text_in(params, "party");
  if (!stays_member(tx.rules().mesh(), party)) return refuse(outcome::not_found, party);
  TALLYMESH_TRY(const auto existing, tx.get("settlement.accounts", {currency.name, party}));
  auto row = make_row({{"currency", currency.name},
                       {"party", party},
                       {"limit", amount(units_in(params, "limit"))}});
  if (!existing) put(row, "balance", amount(0));
  if (!existing) put(row, "entries", std::int64_t{0});
  return tx.put("settlement.accounts", row);
}

// --- who reads the books

bool is_book(const table& declared) {
  // In settlement.lua, the books are the tables that have "author" among their readers.
  return declared.contract_name() == "settlement"
         && std::ranges::count(declared.readers, grantee::kind::author, &grantee::type) > 0;
}

bool names_party(const value_map& row, std::string_view party) {
  constexpr std::string_view fields[] = {"party", "payer", "payee", "a", "b", "from", "to"};
  return std::ranges::any_of(fields, [&](auto field) { return text_in(row, field) == party; });
}

// --- registration

static result<void, refusal> perform(transaction& tx, std::string_view action,
                                     const value_map& params) {
  using act = result<void, refusal> (*)(transaction&, arguments);
  static const std::map<std::string_view, act> acts = {{"set_rule", set_rule},
                                                       {"define_currency", define_currency},
                                                       {"set_limit", set_limit},
                                                       {"transfer", transfer_by_party},
                                                       {"open_period", open_period},
                                                       {"close_period", close_period},
                                                       {"confirm", confirm},
                                                       {"dispute", dispute},
                                                       {"withdraw", withdraw},
                                                       {"cancel", cancel},
                                                       {"paid", paid}};
  const auto found = acts.find(action);
  if (found == acts.end()) return refuse(outcome::unknown_action, action);
  return found->second(tx, params);
}

builtin contract() {
  return {.name = "settlement",
          .source = settlement_source,
          .perform = perform,
          .guard = guard,
          .check_upgrade = check_upgrade};
}

} // namespace tallymesh::contracts::settlement
