// `tally erase`: orders erasures, and saves their certificates.
#include "contracts/rows/row.hpp"
#include "tools/common/mesh.hpp"
#include "tools/common/operations.hpp"
#include "tools/tables/source/rows.hpp"
#include "tools/tally/commands/audit/erasure_certificate.hpp"
#include "tools/tally/groups.hpp"
#include "tools/tally/output_file.hpp"

#include <iostream>

namespace tallymesh::tally {

namespace {

struct erase_options {
  gateway_options where;
  std::string table, key, reason, certificate, to;
  std::optional<std::string> anonymise; ///< fields, with commas; empty: all personal ones
  bool only_deleted = false, is_confirmed = false;
  // This command makes a certificate, so it accepts an epoch with fewer than four voters.
  // `tally verify` does that only with --allow-few-voters.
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
  referring_rows referring{.table = table.table,
                           .may_have_others = !table.readable || !table.all_rows || is_hidden};
  if (!table.readable) return referring;
  // If the node can select by these fields and none of them is hidden, it does. Otherwise
  // `conditions` stays empty, and we read the whole table and compare the fields ourselves.
  client::parameters conditions;
  for (std::size_t i = 0; i < fields.size() && !is_hidden && can_select_by(table, fields); ++i)
    conditions.emplace_back(fields[i], values[i]);
  progress bar("searching " + table.table, 0);
  std::uint64_t rows = 0;
  TALLYMESH_CHECK(client.each_row(table.table, conditions, [&](const client::row& row) {
    bar.update(++rows);
    for (std::size_t i = 0; i < fields.size() && conditions.empty(); ++i)
      if (row.text(fields[i]) != values[i]) return true;
    referring.has_more = referring.keys.size() == max_keys;
    if (referring.has_more) return false;
    auto& key = referring.keys.emplace_back();
    for (const auto& field : table.key)
      contracts::append_key_part(key, &field == table.key.data(), row.text(field));
    return true;
  }));
  return referring;
}

/// Finds the rows that refer to the row to erase: by the references of contracts, and by the
/// foreign keys that only the databases enforce.
result<std::vector<referring_rows>> referrers_of(client::connection& client,
                                                 const erase_options& options) {
  TALLYMESH_TRY(const auto tables, client.tables());
  std::vector<referring_rows> referrers;
  const auto parent = std::ranges::find(tables, options.table, &api::table_summary::table);
  auto key = key_parts(options.key);
  // For an unknown table or a key of the wrong length, the order itself fails with a better
  // message.
  if (parent == tables.end() || parent->key.size() != key.size()) return referrers;
  // `rows_with` may compare texts, and the user can have written a value in another form than
  // the node does. So we take the key from the stored row. If we get no row, we know that it
  // was deleted only if the account reads all rows.
  if (const auto row = client.find_row(options.table, key); row && *row)
    std::ranges::transform(parent->key, key.begin(),
                           [&](const std::string& field) { return (*row)->text(field); });
  else if (row && parent->all_rows)
    return referrers; // it was deleted already
  for (const auto& table : tables)
    for (const auto& reference :
         table.references.value_or(std::vector<api::table_summary::reference>())) {
      if (reference.table != options.table || reference.fields.size() != key.size()) continue;
      TALLYMESH_TRY(auto rows, rows_with(client, table, reference.fields, key));
      if (!rows.keys.empty() || rows.may_have_others) referrers.push_back(std::move(rows));
    }
  return referrers;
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
  // --anonymise without a value sends an empty list of fields, which stands for all personal
  // ones.
  const auto fields = options.anonymise.value_or("").empty() ? std::vector<std::string>()
                                                             : key_parts(*options.anonymise);
  if (options.anonymise) arguments["fields"] = json::value_from(fields);
  const auto gateway = find_gateway(options.where);
  if (!gateway) return report(gateway.error());
  client::connection client(gateway->target);
  // --only-deleted removes no present row, so it cannot break a reference.
  const auto referrers = options.only_deleted || options.is_confirmed
                             ? std::vector<referring_rows>()
                             : referrers_of(client, options);
  if (!referrers) return report(referrers.error());
  if (!referrers->empty()) print_referrers(*referrers, args.json() ? std::cerr : std::cout);
  if (!referrers->empty() && !options.anonymise) {
    report(make_error(errc::refused,
                      "nothing was erased, because the row is referenced. To keep it without "
                      "its personal fields, add --anonymise. Or delete those rows first. "
                      "--yes erases it all the same, but databases that have those rows then "
                      "wait for a person"));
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

exit_code run_erase(const erase_options& options, const invocation& args) {
  const bool lacks_table = options.certificate.empty() && options.table.empty();
  const bool mixes_modes = !options.certificate.empty() && !options.reason.empty();
  if (lacks_table || mixes_modes)
    return report(
        make_error(errc::bad_config, "expected TABLE and KEY with --reason, or --certificate"));
  if (options.certificate.empty()) return run_order(options, args);
  const auto writable =
      check_not_input("--to", options.to,
                      {options.trust.trust_file, options.trust.genesis, options.trust.epochs});
  if (!writable) return report(writable.error());
  const auto anchor = options.trust.load(options.where.mesh);
  if (!anchor) return report(anchor.error());
  return show_erasure({options.certificate, options.table, options.key, options.to},
                      options.where, *anchor, args);
}

} // namespace

void add_erase(command& program) {
  const auto options = std::make_shared<erase_options>();
  auto& erase = program.add(
      "erase",
      "Erase a row, or some of its fields, with its history on all nodes.\nOnly digests, the "
      "key and the "
      "reason remain, so the chain can still be verified. The account\nneeds the right `erase` "
      "for the table. Each node signs when it and its copies have erased the "
      "data.\nThe certificate has these signatures, and can be verified with a trust file. Its "
      "exit code is 0\nif it is complete, 3 if it is complete except for named places, and 1 "
      "while it waits.",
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
  erase.flag("--only-deleted", options->only_deleted,
             "Erase the deleted rows of KEY, although its last row lives on under a new key");
  erase.option(
      "--certificate", options->certificate,
      "Show the certificate for this operation; it must cover TABLE and KEY, if given");
  erase.option("--to", options->to, "With --certificate: save it to this file");
  options->trust.declare(erase);
  options->where.declare(erase, /*with_node=*/true);
  erase.on_run([options](const invocation& args) { return run_erase(*options, args); });
}

} // namespace tallymesh::tally
