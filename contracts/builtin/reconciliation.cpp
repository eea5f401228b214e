#include "contracts/builtin/reconciliation.hpp"

#include "contracts/builtin/row_id.hpp"
#include "contracts/builtin/sources.hpp"
#include "contracts/execution/erased_rows.hpp"
#include "contracts/execution/members.hpp"

#include <algorithm>

namespace tallymesh::contracts::reconciliation {

namespace {

refusal refused(std::string_view code) { return refuse(outcome::refused_by_contract, code); }

result<void, refusal> store(transaction& tx, value_map row) {
  put(row, "changed_by", full_name(tx.facts().author));
  put(row, "changed_ms", tx.facts().time_ms);
  return tx.put(discrepancies_table, row);
}

/// An account can ask only about a table in which it may read or store some rows.
result<void, refusal> check_subject(transaction& tx, const std::string& name) {
  const auto* subject = tx.rules().find_table(name);
  if (subject == nullptr) return refuse(outcome::unknown_table, name);
  TALLYMESH_CHECK(tx.require(permission::write, subject->contract_name()));
  TALLYMESH_CHECK(tx.charge_rights(subject->readers));
  TALLYMESH_CHECK(tx.charge_rights(subject->storers));
  const auto& author = tx.facts().author;
  if (covered_in_part(subject->readers, author) || covers_author(subject->readers, author)
      || covered_in_part(subject->storers, author))
    return {};
  return refuse(outcome::forbidden, name);
}

result<void, refusal> open(transaction& tx, const value_map& arguments) {
  constexpr std::uint8_t by_opening_party = 0, by_opening_account = 2; // the indexes
  const auto& facts = tx.facts();
  const std::string from(facts.author.party),
      id = row_id(full_name(facts.author), facts.operation);
  if (text_in(arguments, "to") == from
      || !is_member(tx.rules().mesh(), text_in(arguments, "to")))
    return refused("unknown_party");
  if (static_cast<block_height>(number_in(arguments, "height")) > facts.height)
    return refuse(outcome::out_of_range, "height");
  TALLYMESH_CHECK(check_subject(tx, text_in(arguments, "subject")));
  TALLYMESH_TRY(const auto of_node, tx.count_entries(discrepancies_table, by_opening_party,
                                                     {from, "open"}, max_open));
  TALLYMESH_TRY(const auto of_account,
                tx.count_entries(discrepancies_table, by_opening_account,
                                 {full_name(facts.author), "open"}, max_open));
  if (has_used_share(of_account, of_node, max_open)) return refused("too_many");
  TALLYMESH_TRY(const auto same, tx.get(discrepancies_table, {id}));
  if (same) return refused("id_taken");
  auto row = arguments;
  put(row, "from", from);
  put(row, "id", id);
  put(row, "opened_by", full_name(facts.author));
  put(row, "opened_ms", facts.time_ms);
  put(row, "state", "open");
  put(row, "agreed", "nobody");
  TALLYMESH_CHECK(store(tx, std::move(row)));
  return tx.emit("opened", make_row({{"discrepancy", id}}));
}

/// The discrepancy, if the author's party is one of its two parties and it has not ended.
result<value_map, refusal> active_discrepancy(transaction& tx, const value_map& arguments) {
  TALLYMESH_TRY(const auto stored, tx.get(discrepancies_table, {text_in(arguments, "id")}));
  const auto party = tx.facts().author.party;
  // To others, it does not exist.
  if (!stored || (text_in(*stored, "from") != party && text_in(*stored, "to") != party))
    return refuse(outcome::not_found, "discrepancies");
  const std::string_view subject = text_in(*stored, "subject");
  TALLYMESH_CHECK(tx.require(permission::write, subject.substr(0, subject.find('.'))));
  const auto& state = text_in(*stored, "state");
  if (state == "closed" || state == "withdrawn")
    return refuse(outcome::wrong_state, "discrepancies");
  return *stored;
}

/// Stores the opener's own values of a row. They can be personal data, so they are stored under
/// the key of that row, where its erasure finds them, even if the table has never had the row.
result<void, refusal> attach(transaction& tx, const value_map& discrepancy,
                             const value_map& arguments) {
  const auto& author = tx.facts().author;
  const auto& name = text_in(arguments, "subject");
  if (text_in(discrepancy, "from") != author.party)
    return refuse(outcome::forbidden, "discrepancies");
  const auto* subject = tx.rules().find_table(name);
  if (subject == nullptr || name != text_in(discrepancy, "subject"))
    return refuse(outcome::unknown_table, name);
  // The outcome reveals whether the row exists. So the author must be allowed to read it. One
  // that reads only its own rows must be allowed to store it, since a store would reveal the
  // same.
  const auto& key = *find(arguments, "row_key")->as<bytes>();
  const auto owners = owners_in(*subject, key);
  TALLYMESH_CHECK(tx.charge_rights(subject->readers));
  TALLYMESH_CHECK(tx.charge_rights(subject->storers));
  const bool may_know =
      may_read(*subject, author, owners)
      || (covers_author(subject->readers, author) && may_store(*subject, author, owners));
  if (!tx.facts().caller.empty() || !may_know) return refuse(outcome::forbidden, name);
  TALLYMESH_TRY(const auto held, tx.held(*subject, key));
  if (!held.row) {
    // Values that are attached to an erased key would bring back what was erased.
    TALLYMESH_TRY(const auto erasure, tx.get(erased_rows_table, {erased_row_id(name, key)}));
    if (erasure) return refuse(outcome::not_found, subject->name);
    // Nobody could erase the values of a key that is not valid.
    const auto parts = decode_key(*subject, subject->key, key);
    if (!parts) return refuse(outcome::wrong_type, "row_key");
    TALLYMESH_TRY(const auto valid_key, key_of(*subject, *parts));
    if (valid_key != key) return refuse(outcome::wrong_type, "row_key");
  }
  TALLYMESH_CHECK(tx.check_not_erased(*subject, key));
  if (!tx.anonymised_fields_of(*subject, held).empty()) // the values could include those
    return refuse(outcome::wrong_state, subject->name);
  return tx.put(attachments_table, make_row({{"subject", name},
                                             {"row", attached_row(key)},
                                             {"party", std::string(author.party)},
                                             {"discrepancy", text_in(arguments, "id")},
                                             {"values", text_in(arguments, "values")}}));
}

/// Appends a line for each operation. If the text gets too long, the oldest lines go; they
/// remain in the history of the row.
result<void, refusal> add_corrections(value_map& row, bytes_view ids, const actor& actor) {
  constexpr std::size_t id_bytes = 16, max_bytes = 20'000;
  if (ids.size() % id_bytes != 0) return refuse(outcome::out_of_range, "operations");
  auto lines = text_in(row, "corrections");
  for (; !ids.empty(); ids = ids.subspan(id_bytes))
    lines += to_hex(ids.first(id_bytes)) + " " + full_name(actor) + "\n";
  if (lines.size() > max_bytes) lines.erase(0, lines.find('\n', lines.size() - max_bytes) + 1);
  put(row, "corrections", std::move(lines));
  return {};
}

/// Applies the action to the state of the discrepancy. `agreed` says which of the two parties
/// would close it. After each answer or correction of the asked party, the opener must agree
/// again.
result<void, refusal> advance(value_map& row, std::string_view action,
                              const value_map& arguments, const actor& actor) {
  const bool is_asked = text_in(row, "to") == actor.party;
  const bool is_for_opener = action == "withdraw";
  const bool is_for_asked_party = action == "take" || action == "answer";
  if ((is_for_opener && is_asked) || (is_for_asked_party && !is_asked))
    return refuse(outcome::forbidden, "discrepancies");
  if ((action == "link" || action == "close") && text_in(row, "state") == "open")
    return refused("not_answered");
  if (action == "take") {
    put(row, "owner", full_name(actor));
  } else if (action == "answer") {
    put(row, "answer", text_in(arguments, "answer"));
    put(row, "state", "answered");
    // An asked party that admits its mistake agrees to close only later, when it links its
    // correction or closes. With any other answer, it has nothing left to do.
    put(row, "agreed", text_in(arguments, "answer") == "ours_is_wrong" ? "nobody" : "to");
  } else if (action == "link") {
    TALLYMESH_CHECK(add_corrections(row, *find(arguments, "operations")->as<bytes>(), actor));
    put(row, "state", "corrected");
    if (is_asked) put(row, "agreed", "to");
  } else if (action == "close") {
    const bool both = text_in(row, "agreed") == (is_asked ? "from" : "to");
    const char* const author_side = is_asked ? "to" : "from";
    put(row, "agreed", both ? "both" : author_side);
    if (both) put(row, "state", "closed");
  } else if (action == "withdraw") {
    put(row, "state", "withdrawn");
  } else {
    return refuse(outcome::unknown_action, action);
  }
  return {};
}

// --- certificates

/// Each account waits for a quorum before it orders again, so that the work is limited.
result<bool, refusal> is_busy(transaction& tx) {
  TALLYMESH_TRY(const auto last,
                tx.find(certificates_table, by_account, {full_name(tx.facts().author)}, 1,
                        /*descending=*/true));
  // Nodes no longer begin to work on an order of that age, so it may never get its quorum.
  if (last.empty() || number_in(last[0], "ordered_ms") + max_order_ms < tx.facts().time_ms)
    return false;
  const auto& mesh = tx.rules().mesh();
  TALLYMESH_TRY(auto signatures,
                tx.range(signatures_table, {text_in(last[0], "id")}, limits::max_members));
  TALLYMESH_CHECK(tx.charge_party_searches(signatures.size()));
  std::erase_if(signatures,
                [&](const auto& each) { return !is_voter(mesh, text_in(each, "by")); });
  return signatures.size() < mesh.quorum();
}

/// Encodes the first values of a key, if the author may read all of the rows that have them.
result<bytes, refusal> certified_prefix(transaction& tx, const table& table,
                                        const std::string& text) {
  // We allow one part more than the key has, in order to notice a text with too many.
  const auto parts =
      text.empty() ? std::vector<std::string>() : key_parts(text, table.key.size() + 1);
  if (parts.size() > table.key.size()) return refuse(outcome::malformed_arguments, "prefix");
  value_list values;
  for (const auto& part : parts) {
    auto typed = value_from_text(table.fields[table.key[values.size()]], part);
    if (!typed) return refuse(outcome::wrong_type, "prefix");
    values.push_back(std::move(*typed));
  }
  TALLYMESH_CHECK(tx.charge_rights(table.readers));
  TALLYMESH_CHECK(tx.charge_hiding(table, 1));
  if (!sees_everything(table, tx.facts().author, owners_in(table, values)))
    return refuse(outcome::forbidden, table.full_name);
  return encode_key(table, table.key, values);
}

/// The size of the arguments and the row of one node's signature. A signature for all tables
/// has a digest of each.
std::uint64_t signature_bytes(const contract_set& rules, std::string_view subject) {
  constexpr std::uint64_t fixed_bytes = 6144, table_bytes = 512; // it takes a batch of its own
  std::uint64_t size = fixed_bytes;
  if (subject == all_tables)
    for (const auto& [name, entry] : rules.contracts())
      size += table_bytes * entry.declared.tables.size();
  return size;
}

result<void, refusal> certify(transaction& tx, const value_map& arguments) {
  const auto& facts = tx.facts();
  const auto& name = text_in(arguments, "table");
  if (!facts.caller.empty()) return refuse(outcome::forbidden, name);
  const auto& prefix = text_in(arguments, "prefix");
  bytes key_prefix;
  if (name == all_tables) {
    if (!prefix.empty()) return refuse(outcome::out_of_range, "prefix");
    // This needs no right to read, because the nodes salt these digests with a secret of the
    // newest block.
    if (find(arguments, "height")) return refuse(outcome::out_of_range, "height");
  } else {
    const auto* table = tx.rules().find_table(name);
    if (table == nullptr) return refuse(outcome::unknown_table, name);

    TALLYMESH_CHECK(tx.require(permission::read, table->contract_name()));
    TALLYMESH_TRY(key_prefix, certified_prefix(tx, *table, prefix));
  }
  const auto now = static_cast<std::int64_t>(facts.height);
  const auto height = find(arguments, "height") ? number_in(arguments, "height") : now;
  if (height > now) return refuse(outcome::out_of_range, "height");
  TALLYMESH_TRY(const auto busy, is_busy(tx));
  if (busy) return refused("busy");
  const row_quota quota(tx.rules().mesh(), facts.author);
  const bool is_admin = !quota.is_hosted && is_named("admins", facts.author, tx.rules().mesh());
  TALLYMESH_TRY(
      const auto limited,
      reached_hourly_limit(tx, {certificates_table, by_quota, "ordered_ms", "ordered_by"},
                           max_orders_per_hour + (is_admin ? reserved_orders_per_hour : 0)));
  if (limited) return refused("too_often");
  const auto id = row_id(full_name(facts.author), facts.operation);
  TALLYMESH_TRY(const auto same, tx.get(certificates_table, {id}));
  if (same) return refused("id_taken");
  TALLYMESH_TRY(const auto signers, record_signers(tx));
  TALLYMESH_CHECK(
      tx.expect_answers(&mesh_facts::party::runs_node, signature_bytes(tx.rules(), name)));
  TALLYMESH_CHECK(tx.emit("ordered", make_row({{"certificate", id}})));
  return tx.put(certificates_table,
                make_row({{"id", id},
                          {"signers", raw_value(signers)},
                          {"subject", name},
                          {"prefix", prefix.empty() ? value() : prefix},
                          {"key_prefix", prefix.empty() ? value() : key_prefix},
                          {"height", height},
                          {"salt", *find(arguments, "salt")},
                          {"quota", quota.name},
                          {"ordered_by", full_name(facts.author)},
                          {"ordered_ms", facts.time_ms}}));
}

/// The signature is verified by whoever checks the certificate.
result<void, refusal> attest(transaction& tx, value_map row) {
  const auto& facts = tx.facts();
  if (facts.author.account != node_account || !facts.caller.empty())
    return refuse(outcome::forbidden, "attest");
  TALLYMESH_TRY(const auto ordered, tx.get(certificates_table, {text_in(row, "id")}));
  if (!ordered) return refuse(outcome::not_found, "certificates");
  put(row, "by", std::string(facts.author.party));
  put(row, "signed_ms", facts.time_ms);
  return tx.put(signatures_table, row);
}

result<void, refusal> perform(transaction& tx, std::string_view action,
                              const value_map& arguments) {
  if (action == "open") return open(tx, arguments);
  if (action == "certify") return certify(tx, arguments);
  if (action == "attest") return attest(tx, arguments);
  TALLYMESH_TRY(auto row, active_discrepancy(tx, arguments));
  if (action == "attach") return attach(tx, row, arguments);
  if (const auto* note = find(arguments, "note")) put(row, "note", *note);
  TALLYMESH_CHECK(advance(row, action, arguments, tx.facts().author));
  return store(tx, std::move(row));
}

} // namespace

value attached_row(bytes_view row_key) { return raw_value(hash(digest_kind::row, row_key)); }

builtin contract() {
  return {.name = "reconciliation", .source = reconciliation_source, .perform = perform};
}

} // namespace tallymesh::contracts::reconciliation
