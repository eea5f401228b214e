// `tally erase`: orders erasures, and saves their certificates.
#include "contracts/rows/row.hpp"
#include "tools/common/operations.hpp"
#include "tools/tables/source/rows.hpp"
#include "tools/tally/certificates/erasure.hpp"
#include "tools/tally/certificates/trust.hpp"
#include "tools/tally/commands/audit/verify.hpp"
#include "tools/tally/groups.hpp"

#include <iostream>

namespace tallymesh::tally {

namespace {

struct erase_options {
  place where;
  std::string table, key, reason, certificate, to;
  bool only_deleted = false;
  trust_options trust{.allows_few_voters = true};
};

// --- order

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
  const auto done = act(options.where, table->contract, "erase", std::move(arguments), args);
  if (done == exit_code::ok && !args.json())
    std::cout << "the row is unreadable now, and the nodes remove it from their files; see who "
                 "has finished: tally erase "
                 "TABLE KEY --certificate OPERATION\n";
  return done;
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
    if (each.order.table == options.table && !each.order.only_row
        && (!key || each.order.key == *key))
      return {};
  return make_error(errc::conflict, "the certificate of this operation does not cover "
                                        + options.table + (key ? " " + options.key : ""));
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
    if (proven.order.only_row) out.back().get_object()["earlier_key"] = true;
    proven.basis.add_to(out.back().get_object());
  }
  return out;
}

void print(const std::vector<proven_erasure>& all) {
  for (const auto& proven : all) {
    const auto& erasure = proven.order;
    std::vector<std::vector<cell>> lines{
        {"operation", erasure.id.hex()},
        {"table", erasure.table},
        {erasure.only_row ? "earlier key (encoded)" : "key (encoded)", to_hex(erasure.key)},
        {"reason", erasure.reason},
        {"ordered by", erasure.author + "@" + erasure.node + " at height "
                           + std::to_string(erasure.height) + ", "
                           + time_text(erasure.time_ms)},
        {"erased by",
         cell(proven.erased_by.empty() ? "-" : joined(proven.erased_by), colour::green)},
        {"missing", cell(proven.missing.empty() ? "-" : joined(proven.missing),
                         proven.missing.empty() ? colour::none : colour::red)}};
    proven.basis.add_to(lines);
    print_table(std::cout, {{"what"}, {"value"}}, lines);
  }
}

result<std::vector<proven_erasure>> fetch(const erase_options& options,
                                          const trust_anchor& anchor) {
  if (!operation_id::from_hex(options.certificate))
    return make_error(errc::bad_config, "the operation id " + options.certificate.substr(0, 80)
                                            + " is not 32 hexadecimal characters");
  TALLYMESH_TRY(const auto at, find_gateway(options.where));
  client::connection client(at.target);
  TALLYMESH_TRY(const auto file, certificate_from(client, options, anchor));
  TALLYMESH_TRY(auto proven, check_certificate(file, anchor));
  TALLYMESH_CHECK(check_answer(client, proven, options));
  if (!options.to.empty())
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

exit_code run_erase(const erase_options& options, const invocation& args) {
  if (options.certificate.empty() ? options.table.empty() : !options.reason.empty())
    return report(
        make_error(errc::bad_config, "expected TABLE and KEY with --reason, or --certificate"));
  if (options.certificate.empty()) return run_order(options, args);
  const auto anchor = options.trust.load(options.where.mesh);
  if (!anchor) return report(anchor.error());
  const auto proven = fetch(options, *anchor);
  const auto code = show(proven, args);
  if (proven && !is_complete(*proven) && !args.json()) print_progress(options.where);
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
      "Erase a row and its complete history on all nodes.\nOnly digests, the key and the "
      "reason remain, so the chain can still be verified. The account\nneeds the right `erase` "
      "for the table. Each node signs when it has erased the data. The\ncertificate contains "
      "these signatures and can be verified with a trust file; the\nexit code is 1 "
      "while signatures are missing.",
      {"tally erase people.persons P-17 --reason \"customer request, ticket 4711\"",
       "tally erase --certificate 01932f6c1a2b3c4d5e6f708192a3b4c5 --to erased.json",
       "tally verify erased.json --trust mesh.trust"});
  erase.optional_argument("TABLE", options->table, "contract.table");
  erase.optional_argument(
      "KEY", options->key,
      "Key of the row; separate its parts by commas, and write \\, for a comma");
  erase.option("--reason", options->reason, "Reason; stays on the chain permanently");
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
