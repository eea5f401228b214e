// `tally erase`: orders erasures, and saves their certificates.
#include "contracts/builtin/distribution.hpp"
#include "contracts/rows/row.hpp"
#include "tools/common/mesh.hpp"
#include "tools/common/operations.hpp"
#include "tools/tables/source/rows.hpp"
#include "tools/tally/certificates/erasure.hpp"
#include "tools/tally/certificates/trust.hpp"
#include "tools/tally/commands/audit/verify.hpp"
#include "tools/tally/groups.hpp"

#include <boost/endian/conversion.hpp>
#include <iostream>

namespace tallymesh::tally {

namespace {

struct erase_options {
  place where;
  std::string table, key, reason, certificate, to, sign_off;
  std::optional<std::string> anonymise; ///< fields, with commas; empty: all personal ones
  bool only_deleted = false, is_confirmed = false;
  trust_options trust{.allows_few_voters = true};
};

// --- order

/// The rows of one table that refer to a row.
struct referring_rows {
  std::string table;
  std::vector<std::string> keys{}; ///< the first ones
  bool has_more = false;
  bool may_have_others = false; ///< the account cannot read all rows, or not these fields
};

/// The node selects rows only by the first fields of the key or of an index.
bool can_select_by(const api::table_summary& table, const std::vector<std::string>& fields) {
  const auto begins_with_them = [&](const std::vector<std::string>& index) {
    return index.size() >= fields.size()
           && std::is_permutation(fields.begin(), fields.end(), index.begin());
  };
  return begins_with_them(table.key) || std::ranges::any_of(table.indexes, begins_with_them);
}

/// `values`: of the fields, as the node writes them.
result<referring_rows> rows_with(client::connection& client, const api::table_summary& table,
                                 const std::vector<std::string>& fields,
                                 const std::vector<std::string>& values) {
  constexpr std::size_t max_keys = 5;
  const bool is_hidden = std::ranges::any_of(table.hidden, [&](const auto& hidden) {
    return std::ranges::count(fields, hidden.first) > 0;
  });
  referring_rows found{.table = table.table,
                       .may_have_others = !table.readable || !table.all_rows || is_hidden};
  if (!table.readable) return found;
  client::parameters conditions;
  for (std::size_t i = 0; i < fields.size() && !is_hidden && can_select_by(table, fields); ++i)
    conditions.emplace_back(fields[i], values[i]);
  progress bar("searching " + table.table, 0);
  std::uint64_t rows = 0;
  TALLYMESH_CHECK(client.each_row(table.table, conditions, [&](const client::row& row) {
    bar.update(++rows);
    for (std::size_t i = 0; i < fields.size() && conditions.empty(); ++i)
      if (row.text(fields[i]) != values[i]) return true;
    found.has_more = found.keys.size() == max_keys;
    if (found.has_more) return false;
    auto& key = found.keys.emplace_back();
    for (const auto& field : table.key)
      contracts::append_key_part(key, &field == table.key.data(), row.text(field));
    return true;
  }));
  return found;
}

/// By the references of contracts, and by the foreign keys that only the databases enforce.
result<std::vector<referring_rows>> referrers_of(client::connection& client,
                                                 const erase_options& options) {
  TALLYMESH_TRY(const auto tables, client.tables());
  std::vector<referring_rows> found;
  const auto parent = std::ranges::find(tables, options.table, &api::table_summary::table);
  auto key = key_parts(options.key);
  if (parent == tables.end() || parent->key.size() != key.size()) return found;
  if (const auto row = client.find_row(options.table, key); row && *row)
    std::ranges::transform(parent->key, key.begin(),
                           [&](const std::string& field) { return (*row)->text(field); });
  else if (row && parent->all_rows)
    return found; // it was deleted already
  for (const auto& table : tables)
    for (const auto& reference :
         table.references.value_or(std::vector<api::table_summary::reference>())) {
      if (reference.table != options.table || reference.fields.size() != key.size()) continue;
      TALLYMESH_TRY(auto rows, rows_with(client, table, reference.fields, key));
      if (!rows.keys.empty() || rows.may_have_others) found.push_back(std::move(rows));
    }
  return found;
}

void print_referrers(const std::vector<referring_rows>& referrers, std::ostream& out) {
  std::vector<std::vector<cell>> lines;
  for (auto rows : referrers) {
    if (rows.has_more) rows.keys.emplace_back("and more");
    if (rows.may_have_others)
      rows.keys.emplace_back("perhaps rows that this account cannot read");
    lines.push_back({rows.table, joined(rows.keys)});
  }
  print_table(out, {{"refers to the row"}, {"keys"}}, lines);
}

exit_code run_order(const erase_options& options, const invocation& args) {
  const auto table = table_name::from_text(options.table);
  if (!table) return report(table.error());
  if (options.key.empty() || options.reason.empty())
    return report(make_error(errc::bad_config,
                             options.key.empty()
                                 ? "KEY is missing"
                                 : "--reason is missing. It stays on the chain permanently, so "
                                   "do not include the data to be erased"));
  json::array key;
  for (auto& each : key_parts(options.key))
    key.emplace_back(std::move(each));
  json::object arguments{
      {"table", table->table}, {"key", std::move(key)}, {"reason", options.reason}};
  if (options.only_deleted) arguments["expect"] = "absent";
  const auto fields = options.anonymise.value_or("").empty() ? std::vector<std::string>()
                                                             : key_parts(*options.anonymise);
  if (options.anonymise) arguments["fields"] = json::value_from(fields);
  const auto gateway = find_gateway(options.where);
  if (!gateway) return report(gateway.error());
  client::connection client(gateway->target);
  const auto referrers = options.only_deleted || options.is_confirmed
                             ? std::vector<referring_rows>()
                             : referrers_of(client, options);
  if (!referrers) return report(referrers.error());
  if (!referrers->empty()) print_referrers(*referrers, args.json() ? std::cerr : std::cout);
  if (!referrers->empty() && !options.anonymise) {
    report(make_error(errc::refused,
                      "nothing was erased, because the row is referenced. To keep it without "
                      "its personal fields, add --anonymise. Or delete those rows first. With "
                      "--yes, databases that have them wait for a person"));
    return exit_code::differs;
  }
  const client::operation order{table->contract, "erase", std::move(arguments)};
  const auto done = act(client, order, args);
  if (done != exit_code::ok || args.json()) return done;
  std::cout << (!options.anonymise
                    ? "the row is unreadable now, and the nodes remove it"
                    : "the row stays without "
                          + (fields.empty() ? "its personal fields" : printable(joined(fields)))
                          + ", and the nodes remove its history")
            << " from their files; see who has finished: tally erase --certificate " << order.id
            << '\n';
  return done;
}

exit_code run_sign_off(const erase_options& options, const invocation& args) {
  const auto slash = options.sign_off.find('/');
  if (slash == std::string::npos)
    return report(make_error(errc::bad_config,
                             "--sign-off needs ACCOUNT/NAME, as --certificate shows it"));
  const auto account = options.sign_off.substr(0, slash);
  const auto at = account.find('@');
  json::object sync{{"account", account.substr(0, at)},
                    {"name", options.sign_off.substr(slash + 1)}};
  if (at != std::string::npos) sync["party"] = account.substr(at + 1);
  return act(options.where, "distribution", "sign_off_sync", std::move(sync), args);
}

// --- certificate

/// Another account can erase under the same operation id. So if this account has orders with
/// that id, only these count.
result<std::vector<json::value>> orders_with_id(client::connection& client,
                                                const std::string& id) {
  TALLYMESH_TRY(const auto session, client.whoami());
  TALLYMESH_TRY(auto account_orders,
                list_table(client, "erasure.erasures", {{"id", id}, {"node", session.home}}));
  std::erase_if(account_orders, [&](const json::value& order) {
    return text_at(order, "author") != session.name;
  });
  if (!account_orders.empty()) return account_orders;
  return list_table(client, "erasure.erasures", {{"id", id}});
}

result<json::value> certificate_from(client::connection& client, const erase_options& options,
                                     const trust_anchor& anchor) {
  TALLYMESH_TRY(const auto orders, orders_with_id(client, options.certificate));
  if (std::any_of(orders.begin(), orders.end(),
                  [](const json::value& x) { return member(x, "row_key") == nullptr; }))
    return make_error(errc::forbidden,
                      "this account cannot see which row was erased; use the account that "
                      "ordered it, or one that can read the table");
  const auto attestations =
      list_table(client, "erasure.attestations", {{"id", options.certificate}});
  if (!attestations) return attestations.error();
  TALLYMESH_TRY(const auto members, fetch_signers(client, orders, anchor.mesh));
  return certificate_of(anchor, members, orders, *attestations);
}

/// The node could answer with another operation, or could have ordered another erasure under
/// this id.
result<void> check_answer(client::connection& client, const std::vector<proven_erasure>& all,
                          const erase_options& options) {
  if (all[0].order.id != operation_id::from_hex(options.certificate))
    return wrong_answer("its certificate is for operation " + all[0].order.id.hex());
  if (options.table.empty()) return {};
  std::optional<bytes> key;
  if (!options.key.empty()) {
    TALLYMESH_TRY(const auto name, table_name::from_text(options.table));
    TALLYMESH_TRY(const auto contract, contract_in_force(client, name.contract));
    const auto* table = contract.find_table(name.table);
    if (table == nullptr)
      return make_error(errc::bad_config, "there is no table " + options.table);
    TALLYMESH_TRY(key, contracts::key_from_text(*table, table->key, key_parts(options.key)));
  }
  for (const auto& each : all)
    if (each.order.table == options.table && (!each.order.is_earlier_key || &each == all.data())
        && (!key || each.order.key == *key))
      return {};
  return make_error(errc::conflict, "the certificate of this operation does not cover "
                                        + options.table + (key ? " " + options.key : ""));
}

/// `report`: a row of distribution.syncs. `node` serves its party. Nothing if the
/// synchronisation does not have the table.
std::optional<erasing_sync> reported_sync(const json::value& report, const std::string& node,
                                          const erasure& order) {
  const auto has_table = [&](std::string_view list) {
    return contracts::distribution::reads_table(text_at(report, list), order.table);
  };
  if (!has_table("tables") && !has_table("kept")) return std::nullopt;
  const bool is_behind = has_table("tables")
                         && std::cmp_less(number_at(report, "erased_through"), order.height),
             keeps_values = !is_behind && has_table("kept");
  const std::string party(text_at(report, "party")),
      at_party = party == node ? "" : "@" + party;
  std::string by(is_behind ? text_at(report, "signed_off_by") : "");
  if (!by.empty() && by.find('@') == by.npos) by += at_party;
  return erasing_sync{node,
                      std::string(text_at(report, "account")) + at_party + "/"
                          + std::string(text_at(report, "name")),
                      !is_behind && !keeps_values, std::move(by), keeps_values};
}

/// Those that no signature names yet are known only from the chain.
result<void> add_reported_syncs(client::connection& client, std::vector<proven_erasure>& all) {
  TALLYMESH_TRY(const auto reports, list_table(client, contracts::distribution::syncs_table));
  TALLYMESH_TRY(const auto known, client.parties());
  for (const auto& report : reports) {
    const auto party = std::ranges::find_if(known.parties, [&](const auto& each) {
      return each.party == text_at(report, "party");
    });
    if (party == known.parties.end()) continue;
    for (auto& proven : all) {
      const auto sync = reported_sync(report, party->host.value_or(party->party), proven.order);
      // Other nodes than its host can wait for a hosted one.
      if (sync
          && (sync->is_of_node()
                  ? std::ranges::count(proven.missing, sync->node) > 0
                  : std::ranges::count(proven.syncs, sync->name, &erasing_sync::name) == 0))
        proven.syncs.push_back(*sync);
    }
  }
  return {};
}

bool is_awaited(const erasing_sync& sync) {
  return !sync.is_done && !sync.keeps_values && sync.signed_off_by.empty();
}

cell state_of(const erasing_sync& sync) {
  const auto name = sync.is_of_node() ? sync.name + " at " + sync.node : sync.name;
  if (sync.is_done) return {name + " has erased it", colour::green};
  if (sync.keeps_values)
    return {name + " may still have it, and does not receive the table; remove it there",
            colour::yellow};
  if (is_awaited(sync)) return {name + " has not erased it yet", colour::red};
  const auto& by = sync.signed_off_by;
  return {name + " is gone, says " + (by.find('@') == by.npos ? by + "@" + sync.node : by),
          colour::yellow};
}

bool is_complete(const std::vector<proven_erasure>& all) {
  return std::all_of(all.begin(), all.end(),
                     [](const proven_erasure& each) { return each.missing.empty(); });
}

json::array as_json(const std::vector<proven_erasure>& all) {
  json::array out;
  for (const auto& proven : all) {
    json::array erased_by, missing;
    for (const auto& name : proven.erased_by)
      erased_by.emplace_back(name);
    for (const auto& name : proven.missing)
      missing.emplace_back(name);
    out.push_back(json::object{{"operation", proven.order.id.hex()},
                               {"table", proven.order.table},
                               {"row_key", to_hex(proven.order.key)},
                               {"reason", proven.order.reason},
                               {"ordered_by", proven.order.author + "@" + proven.order.node},
                               {"height", proven.order.height},
                               {"erased_by", std::move(erased_by)},
                               {"missing", std::move(missing)}});
    if (proven.order.is_earlier_key) out.back().get_object()["earlier_key"] = true;
    if (!proven.fields.empty())
      out.back().get_object()["anonymised"] = json::value_from(proven.fields);
    auto& syncs = out.back().get_object()["synchronisations"].emplace_array();
    for (const auto& sync : proven.syncs) {
      json::object entry{{"node", sync.node}, {"name", sync.name}, {"done", sync.is_done}};
      if (!sync.signed_off_by.empty()) entry["signed_off_by"] = sync.signed_off_by;
      if (sync.keeps_values) entry["keeps_values"] = true;
      syncs.push_back(std::move(entry));
    }
    proven.basis.add_to(out.back().get_object());
  }
  return out;
}

/// The texts and natural numbers that have this encoding, such as ` (text "P-17")`; empty if
/// there are none. A certificate does not have the types of the key, so a decimal lacks its
/// point.
std::string reading_of(bytes_view key) {
  constexpr std::uint8_t sign_bit = 0x80; // no text begins with it
  std::vector<std::string> parts;
  while (!key.empty()) {
    if (key.front() == sign_bit && key.size() >= sizeof(std::uint64_t)) {
      parts.push_back("digits " + std::to_string(boost::endian::load_big_u56(key.data() + 1)));
      key = key.subspan(sizeof(std::uint64_t));
      continue;
    }
    const std::string text(key.begin(), std::ranges::find(key, 0));
    if (text.empty() || text.size() == key.size() || printable(valid_utf8(text)) != text)
      return "";
    parts.push_back("text " + json::serialize(json::string(text)));
    key = key.subspan(text.size() + 1);
  }
  return " (" + joined(parts) + ")";
}

void print(const std::vector<proven_erasure>& all) {
  for (const auto& proven : all) {
    const auto& erasure = proven.order;
    std::vector<std::vector<cell>> lines{
        {"operation", erasure.id.hex()},
        {"table", erasure.table},
        {erasure.is_earlier_key ? "earlier key (encoded)" : "key (encoded)",
         to_hex(erasure.key) + reading_of(erasure.key)},
        {"reason", erasure.reason},
        {"ordered by", erasure.author + "@" + erasure.node + " at height "
                           + std::to_string(erasure.height) + ", "
                           + time_text(erasure.time_ms)},
        {"erased by",
         cell(proven.erased_by.empty() ? "-" : joined(proven.erased_by), colour::green)},
        {"missing", cell(proven.missing.empty() ? "-" : joined(proven.missing),
                         proven.missing.empty() ? colour::none : colour::red)}};
    if (!proven.fields.empty())
      lines.insert(lines.begin() + 3, {"row stays without", joined(proven.fields)});
    for (const auto& sync : proven.syncs)
      lines.push_back({"synchronisation", state_of(sync)});
    if (!proven.erased_by.empty()) proven.basis.add_to(lines);
    print_table(std::cout, {{"what"}, {"value"}}, lines);
  }
  if (is_complete(all)) std::cout << "\nvalid: no node's signature is missing\n";
}

result<std::vector<proven_erasure>> fetch(const erase_options& options,
                                          const trust_anchor& anchor) {
  if (!operation_id::from_hex(options.certificate))
    return make_error(errc::bad_config, "the operation id " + options.certificate.substr(0, 80)
                                            + " is not 32 hexadecimal characters");
  TALLYMESH_TRY(const auto at, find_gateway(options.where));
  client::connection client(at.target);
  TALLYMESH_TRY(const auto file, certificate_from(client, options, anchor));
  const auto checked = check_certificate(file, anchor);
  const bool is_unsigned = !checked && checked.error().code == errc::not_found;
  TALLYMESH_TRY(auto proven, is_unsigned ? unsigned_orders(file, anchor) : checked);
  TALLYMESH_CHECK(check_answer(client, proven, options));
  if (!is_complete(proven)) TALLYMESH_CHECK(add_reported_syncs(client, proven));
  if (is_unsigned && std::ranges::none_of(proven.front().syncs, is_awaited))
    return make_error(errc::not_found, checked.error().context
                                           + "; the nodes sign when they have erased the row, "
                                             "so repeat this command in a moment");
  if (!options.to.empty() && !is_unsigned)
    TALLYMESH_CHECK(write_certificate(options.to, json::serialize(file) + "\n"));
  return proven;
}

result<std::vector<proven_erasure>> verify_text(const std::string& text,
                                                const trust_anchor& anchor) {
  TALLYMESH_TRY(const auto file, parse_json(text));
  // Parsing drops all but one of the members with the same name.
  if (json::serialize(file) + "\n" != text)
    return malformed_certificate("its text was changed");
  return check_certificate(file, anchor);
}

exit_code show(const result<std::vector<proven_erasure>>& proven, const invocation& args) {
  if (!proven) return report_absence(proven.error());
  if (args.json())
    print_json(as_json(*proven));
  else
    print(*proven);
  return is_complete(*proven) ? exit_code::ok : exit_code::differs;
}

/// Only administrators may ask their node, so an error is not reported.
void print_progress(const place& where) {
  const auto at = find_gateway(where);
  if (!at) return;
  if (const auto answer = client::connection(at->target).why())
    for (const auto& each : answer->findings)
      if (each.code.starts_with("erasure_"))
        std::cout << printable(each.node + " " + each.what) << '\n';
  std::cout << "the missing nodes continue by themselves; `why` in their `tally shell` shows "
               "how far they are\n";
}

/// Returns whether there are any.
bool print_awaited_syncs(const std::vector<proven_erasure>& all) {
  std::set<std::pair<std::string, std::string>> awaited;
  for (const auto& proven : all)
    for (const auto& sync : proven.syncs)
      if (is_awaited(sync)) awaited.emplace(sync.node, sync.name);
  for (const auto& [node, name] : awaited)
    std::cout << printable("the erasure waits for " + name + " at " + node
                           + ". Run it, and see `tally sync status`. If it is gone, an "
                             "administrator of "
                           + node + " runs `tally erase --sign-off " + name + "`")
              << '\n';
  return !awaited.empty();
}

exit_code run_erase(const erase_options& options, const invocation& args) {
  if (!options.sign_off.empty() && options.table.empty() && options.certificate.empty())
    return run_sign_off(options, args);
  if (!options.sign_off.empty()
      || (options.certificate.empty() ? options.table.empty() : !options.reason.empty()))
    return report(
        make_error(errc::bad_config, "expected TABLE and KEY with --reason, or --certificate"));
  if (options.certificate.empty()) return run_order(options, args);
  const auto anchor = options.trust.load(options.where.mesh);
  if (!anchor) return report(anchor.error());
  const auto proven = fetch(options, *anchor);
  const auto code = show(proven, args);
  if (proven && !is_complete(*proven) && !args.json() && !print_awaited_syncs(*proven))
    print_progress(options.where);
  return code;
}

} // namespace

exit_code verify_erasure(const std::string& text, const trust_anchor& anchor,
                         const invocation& args) {
  return show(verify_text(text, anchor), args);
}

void add_erase(command& program) {
  const auto options = std::make_shared<erase_options>();
  auto& erase = program.add(
      "erase",
      "Erase a row, or some of its fields, with its history on all nodes.\nOnly digests, the "
      "key and the "
      "reason remain, so the chain can still be verified. The account\nneeds the right `erase` "
      "for the table. Each node signs when it and its synchronisations have\nerased the data. "
      "The certificate contains "
      "these signatures and can be verified with a trust\nfile; the exit code is 1 "
      "while signatures are missing.",
      {"tally erase people.persons P-17 --reason \"customer request, ticket 4711\"",
       "tally erase shop.customers 17 --anonymise name,phone --reason \"ticket 4712\"",
       "tally erase --certificate 01932f6c1a2b3c4d5e6f708192a3b4c5 --to erased.json",
       "tally verify erased.json --trust mesh.trust"});
  erase.optional_argument("TABLE", options->table, "contract.table");
  erase.optional_argument(
      "KEY", options->key,
      "Key of the row; separate its parts by commas, and write \\, for a comma");
  erase.option("--reason", options->reason, "Reason; stays on the chain permanently");
  erase.option(
      "--anonymise", options->anonymise,
      "Keep the row without its personal fields, or without those of them that follow, "
      "separated by commas");
  erase.flag("--yes", options->is_confirmed, "Do not look for rows that refer to this one");
  erase.option("--sign-off", options->sign_off,
               "ACCOUNT/NAME of a synchronisation that is gone; no erasure waits for it any "
               "more. A host writes ACCOUNT@PARTY/NAME");
  erase.flag("--only-deleted", options->only_deleted,
             "Erase the deleted rows of KEY, although its last row lives on under a new key");
  erase.option(
      "--certificate", options->certificate,
      "Show the certificate for this operation; it must cover TABLE and KEY, if given");
  erase.option("--to", options->to, "With --certificate: save it to this file");
  options->trust.declare(erase);
  options->where.declare(erase, true);
  erase.on_run([options](const invocation& args) { return run_erase(*options, args); });
}

} // namespace tallymesh::tally
