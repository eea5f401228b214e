// `tally proof` and `tally verify`: receipts that an outsider can check.
#include "contracts/rows/row.hpp"
#include "tools/tables/source/rows.hpp"
#include "tools/tally/certificates/consistency.hpp"
#include "tools/tally/certificates/receipts.hpp"
#include "tools/tally/certificates/trust.hpp"
#include "tools/tally/commands/audit/verify.hpp"
#include "tools/tally/commands/settle/settle.hpp"
#include "tools/tally/groups.hpp"
#include "tools/tally/output_file.hpp"

#include <algorithm>
#include <iostream>

namespace tallymesh::tally {

namespace {

// --- output

using proof_lines = std::vector<std::vector<cell>>;

void add_request_lines(const json::value& operation, proof_lines& lines) {
  const auto& request = operation.at("request");
  if (request.is_null()) return lines.push_back({"request", cell("withheld", colour::yellow)});
  const auto contract = text_at(request, "contract");
  lines.push_back({"request", (contract.empty() ? "" : contract + ".")
                                  + text_at(request, "action") + " "
                                  + json::serialize(request.at("arguments"))});
}

void add_result_lines(const json::value& operation, proof_lines& lines) {
  const auto& details = operation.at("details");
  auto result = text_at(operation, "result");
  if (const auto step = number_at(details, "step"); step > 0)
    result += " at step " + std::to_string(step);
  if (const auto detail = text_at(details, "detail"); !detail.empty())
    result += " (" + detail + ")";
  lines.push_back(
      {"result", cell(result, flag_at(operation, "ok") ? colour::green : colour::red)});
  if (details.is_null()) lines.push_back({"details", cell("withheld", colour::yellow)});
  for (const auto& each : list_at(details, "events"))
    lines.push_back({"event", text_at(each, "name") + " " + json::serialize(each.at("what"))});
}

void add_change_lines(const json::value& operation, proof_lines& lines) {
  for (const auto& each : list_at(operation, "changes")) {
    const auto& row = each.at("row");
    const auto* migration = member(each, "migration");
    const char* verb = migration != nullptr ? "migrated" : "stored";
    if (row.is_null()) verb = "deleted";
    lines.push_back(
        {verb, text_at(each, "table") + " "
                   + (row.is_null() ? "with the encoded key " + text_at(each, "row_key")
                                    : json::serialize(row))});
    if (migration == nullptr) continue;
    lines.push_back({"migration", "to version "
                                      + std::to_string(number_at(*migration, "version"))
                                      + " of " + text_at(*migration, "contract")
                                      + ", by proposal " + text_at(*migration, "proposal")});
    lines.push_back(
        {"values by", text_at(*migration, "values_author") + ", at height "
                          + std::to_string(number_at(*migration, "values_height"))});
  }
  if (const auto withheld = number_at(operation, "changes_withheld"); withheld > 0)
    lines.push_back({"changes", cell(grouped(withheld) + " withheld", colour::yellow)});
}

void print_proof(const json::value& proven, const proof_basis& basis) {
  proof_lines lines{{"block", "height " + std::to_string(number_at(proven, "height")) + ", "
                                  + time_text(number_at(proven, "time_ms"))}};
  for (const auto& operation : list_at(proven, "operations")) {
    const auto key = text_at(operation, "author_key");
    lines.push_back({"operation", text_at(operation, "id")});
    // The changes of a migration belong to the operation that has triggered it: the last vote,
    // or a request for a step. Its account has not chosen the values, so we do not call it the
    // author.
    const bool has_migrated =
        std::ranges::any_of(list_at(operation, "changes"), [](const auto& each) {
          return member(each, "migration") != nullptr;
        });
    lines.push_back({has_migrated ? "triggered by" : "author",
                     text_at(operation, "author")
                         + (key.empty() ? ", by the word of its node: no signature "
                                          "of the account"
                                        : ", signed with the account's key " + key)});
    add_request_lines(operation, lines);
    add_result_lines(operation, lines);
    add_change_lines(operation, lines);
  }
  basis.add_to(lines);
  print_table(std::cout, {{"what"}, {"value"}}, lines);
  std::cout << '\n'
            << painted(colour::green, "valid: " + std::to_string(basis.proven.size()) + " of "
                                          + std::to_string(basis.voters) + " voters of epoch "
                                          + std::to_string(basis.epoch) + " have signed it")
            << '\n';
}

exit_code show_proof(const proven_block& proven, const invocation& args) {
  const auto shown = as_json(proven);
  if (!shown) return report(shown.error());
  if (args.json())
    print_json(*shown);
  else
    print_proof(*shown, proven.basis);
  return exit_code::ok;
}

// --- tally proof

struct proof_options {
  gateway_options where;
  std::string operation, table, key, currency, author, to;
  trust_options trust{.allows_few_voters = true};
  std::uint64_t timeout_s = 30, height = 0;
};

struct fetched_proof {
  std::string text;
  proven_block proven;
};

/// Fetches a proof and verifies it. The result has exactly one operation, because a proof
/// without any is not valid.
result<fetched_proof> fetch_checked(const proof_options& options, const trust_anchor& anchor,
                                    const std::function<result<api::proof_text>()>& ask) {
  TALLYMESH_TRY(auto text, fetch_proof(std::chrono::seconds(options.timeout_s), ask));
  TALLYMESH_TRY(auto proven, check_proof(text, anchor));
  if (proven.content.operations.size() > 1)
    return wrong_answer("its proof has more operations");
  return fetched_proof{std::move(text), std::move(proven)};
}

result<fetched_proof> prove_operation(const proof_options& options,
                                      const trust_anchor& anchor) {
  const auto id = operation_id::from_hex(options.operation);
  if (!id)
    return make_error(errc::bad_config,
                      "expected the id of an operation, with 32 hexadecimal characters");
  TALLYMESH_TRY(const auto at, find_gateway(options.where));
  client::connection client(at.target);
  const auto ask = [&] {
    return client.operation_proof(
        id->hex(),
        {{"author", unless_empty(options.author)},
         {"height", unless_empty(options.height > 0 ? std::to_string(options.height) : "")}});
  };
  TALLYMESH_TRY(auto fetched, fetch_checked(options, anchor, ask));
  const auto& facts = fetched.proven.content.operations[0].facts;
  if (facts.id != *id || (!options.author.empty() && author_name(facts) != options.author))
    return wrong_answer("its proof is for operation " + facts.id.hex() + " of "
                        + author_name(facts));
  if (options.height > 0 && fetched.proven.content.entry.height != options.height)
    return wrong_answer("its proof is for another block");
  return fetched;
}

result<fetched_proof> proof_of_row(client::connection& client, const std::string& table_text,
                                   const client::row_key& parts, const proof_options& options,
                                   const trust_anchor& anchor) {
  TALLYMESH_TRY(const auto name, table_name::from_text(table_text));
  TALLYMESH_TRY(const auto contract, contract_in_force(client, name.contract));
  const auto* table = contract.find_table(name.table);
  if (table == nullptr) return make_error(errc::bad_config, "there is no table " + table_text);
  TALLYMESH_TRY(const auto key, contracts::key_from_text(*table, table->key, parts));
  const auto ask = [&] { return client.row_proof(table_text, parts); };
  TALLYMESH_TRY(auto fetched, fetch_checked(options, anchor, ask));
  const auto& changes = fetched.proven.content.operations[0].changes;
  if (changes.size() != 1 || changes[0].table != table_text || changes[0].key != key)
    return wrong_answer("its proof is for another row");
  return fetched;
}

result<fetched_proof> prove_entry(const proof_options& options, const trust_anchor& anchor) {
  TALLYMESH_TRY(auto book, book_reader::open({.where = options.where}));
  TALLYMESH_TRY(const auto currency, book.one_currency(options.currency));
  auto key = key_parts(options.key);
  if (key.size() != 2) return make_error(errc::bad_config, "expected PAYER,NUMBER");
  key.insert(key.begin(), currency);
  return proof_of_row(book.client, "settlement.entries", key, options, anchor);
}

result<fetched_proof> prove_row(const proof_options& options, const trust_anchor& anchor) {
  TALLYMESH_TRY(const auto at, find_gateway(options.where));
  client::connection client(at.target);
  return proof_of_row(client, options.table, key_parts(options.key), options, anchor);
}

using prover = result<fetched_proof> (*)(const proof_options&, const trust_anchor&);

exit_code run_proof(prover prove, const proof_options& options, const invocation& args) {
  const auto writable =
      check_not_input("--to", options.to,
                      {options.trust.trust_file, options.trust.genesis, options.trust.epochs});
  if (!writable) return report(writable.error());
  const auto anchor = options.trust.load(options.where.mesh);
  if (!anchor) return report(anchor.error());
  const auto fetched = prove(options, *anchor);
  if (!fetched) return report_absence(fetched.error());
  if (!options.to.empty())
    if (const auto written = write_certificate(options.to, fetched->text); !written)
      return report(written.error());
  return show_proof(fetched->proven, args);
}

// --- tally proof trust

struct trust_file_options {
  gateway_options where;
  std::string to, genesis;
};

result<trust_anchor> make_trust_file(const trust_file_options& options) {
  TALLYMESH_CHECK(check_not_input("--to", options.to, {options.genesis}));
  TALLYMESH_TRY(const auto local,
                trust_options{.genesis = options.genesis}.load(options.where.mesh));
  TALLYMESH_TRY(const auto at, find_gateway(options.where));
  client::connection client(at.target);
  std::int64_t epoch = local.mesh.epoch;
  std::string handovers;
  TALLYMESH_CHECK(append_handovers(client, epoch, handovers));
  // This only verifies the handovers, against the local genesis.
  TALLYMESH_CHECK(read_handovers(handovers, local.mesh.first_voter_set(), local.mesh.chain,
                                 local.mesh.recoveries));
  TALLYMESH_TRY(const auto status, client.status());
  if (status.chain != local.mesh.chain.hex())
    return make_error(
        errc::conflict,
        "the node belongs to another mesh than the genesis file; check --mesh and --genesis");
  const auto text = write_trust_file(local.mesh, handovers);
  if (!options.to.empty()) TALLYMESH_CHECK(write_certificate(options.to, text));
  return read_trust_file(text, "the answer of the node");
}

exit_code run_trust_file(const trust_file_options& options, const invocation& args) {
  const auto anchor = make_trust_file(options);
  if (!anchor) return report(anchor.error());
  const auto newest = anchor->handovers.empty() ? anchor->mesh.first_voter_set()
                                                : anchor->handovers.back().next;
  std::vector<std::string> names;
  for (const auto& each : newest.voters)
    names.push_back(each.name);
  if (args.json()) {
    print_json(json::object{{"epoch", newest.epoch},
                            {"voters", json::array(names.begin(), names.end())},
                            {"fingerprint", anchor->fingerprint}});
    return exit_code::ok;
  }
  const proof_lines lines{{"epoch", std::to_string(newest.epoch)},
                          {"voters", joined(names)},
                          {"fingerprint", anchor->fingerprint}};
  print_table(std::cout, {{"what"}, {"value"}}, lines);
  return exit_code::ok;
}

void add_trust_file(command& group) {
  const auto options = std::make_shared<trust_file_options>();
  auto& trust = group.add(
      "trust",
      "Make the trust file, with which an outsider verifies proofs.\n"
      "It has the voters of all epochs so far, and no data. All nodes show the same\n"
      "fingerprint, so compare it with several members. `tally verify` prints it, too.",
      {"tally proof trust --to mesh.trust", "tally verify order.proof --trust mesh.trust"});
  trust.option("--to", options->to, "Save it to this file");
  trust.option("--genesis", options->genesis, "Genesis file; default: that of --mesh");
  options->where.declare(trust, /*with_node=*/true);
  trust.on_run([options](const invocation& args) { return run_trust_file(*options, args); });
}

// --- tally verify

struct verify_file_options {
  std::string file, mesh = "./mesh";
  trust_options trust;
};

exit_code run_verify_file(const verify_file_options& options, const invocation& args) {
  const auto anchor = options.trust.load(options.mesh);
  if (!anchor) return report(anchor.error());
  const auto text = read_certificate(options.file);
  if (!text) return report(text.error());
  if (text->starts_with(proofs::proof_heading)) {
    const auto proven = check_proof(*text, *anchor);
    return proven ? show_proof(*proven, args) : report(proven.error());
  }
  const auto file = parse_json(*text);
  if (!file)
    return report(make_error(errc::malformed, options.file
                                                  + " is damaged, or is neither a proof nor a "
                                                    "certificate"));
  return text_at(*file, "kind") == consistency_kind ? verify_consistency(*text, *anchor, args)
                                                    : verify_erasure(*text, *anchor, args);
}

void add_verify_file(command& program) {
  const auto options = std::make_shared<verify_file_options>();
  auto& verify = program.add(
      "verify",
      "Verify a proof or a certificate, without a node.\n"
      "The file is from `tally proof` or `tally erase --certificate`. The output says\n"
      "what is proven, and what you must still trust. The exit code is 2 if the file is\n"
      "invalid or its signers are not trusted, and 1 if a certificate lacks signatures.\n"
      "It is 3 if an erasure is complete except for the places that it names.",
      {"tally verify receipt.proof --trust mesh.trust",
       "tally verify orders.json --genesis genesis.toml --epochs epochs"});
  verify.argument("FILE", options->file, "The proof or certificate");
  options->trust.declare(verify);
  verify.option("--mesh", options->mesh, "Mesh directory created by `tally init`",
                "TALLYMESH_MESH");
  verify.zone_option();
  verify.on_run([options](const invocation& args) { return run_verify_file(*options, args); });
}

} // namespace

void add_proof(command& program) {
  auto& group = program.add("proof",
                            "Prove a row, a table or an operation to an outsider.\nAnyone can "
                            "check the file with `tally verify` and a trust file.",
                            {"tally proof row orders.orders sd,mall,A-17 --to order.proof",
                             "tally proof table orders.orders --to orders.json",
                             "tally proof trust --to mesh.trust"});
  const auto options = std::make_shared<proof_options>();
  const auto add = [&](const char* name, const char* description, const char* example,
                       prover prove) -> command& {
    auto& proof = group.add(name, description, {example});
    proof.option("--to", options->to, "Save the proof to this file");
    proof.timeout_option(options->timeout_s, "How long to wait for signatures", 1, 3600);
    options->trust.declare(proof);
    options->where.declare(proof, /*with_node=*/true);
    proof.on_run(
        [options, prove](const invocation& args) { return run_proof(prove, *options, args); });
    return proof;
  };
  auto& row = add("row",
                  "Prove the last change of a row.\nIt does not prove that no later one "
                  "exists. For a retired row, it is the last\nchange before it retired.",
                  "tally proof row orders.orders sd,mall,A-17 --to order.proof", prove_row);
  row.argument("TABLE", options->table, "contract.table");
  row.argument("KEY", options->key, "Key of the row; separate its parts by commas");
  auto& operation =
      add("operation",
          "Prove the author, time and result of an operation.\nThe proof shows those arguments "
          "and changes that you may read. It reveals nothing else.",
          "tally proof operation 01932f6c1a2b3c4d5e6f708192a3b4c5 --to receipt.proof",
          prove_operation);
  operation.argument("OPERATION", options->operation, "Its id, 32 hexadecimal characters");
  operation.option("--author", options->author,
                   "Author of the operation, as account@node, if several have used its id");
  operation.option("--height", options->height,
                   "Height of its block; needed if it is older than 35 days", 1, INT64_MAX);
  auto& entry = add("entry", "Prove an entry of a settlement statement.",
                    "tally proof entry coop,17 --to entry.proof", prove_entry);
  entry.argument("ENTRY", options->key, "PAYER,NUMBER, as the statement shows them");
  entry.option("--currency", options->currency, "Required if the mesh has several");
  add_trust_file(group);
  add_verify_file(program);
}

} // namespace tallymesh::tally
