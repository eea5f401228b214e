// `tally proof table`: proves to anyone that the nodes had the same table.
#include "contracts/access/key_ranges.hpp"
#include "contracts/builtin/row_id.hpp"
#include "contracts/lua/loading/explain_access.hpp"
#include "messages/base/keys.hpp"
#include "tools/client/declaration.hpp"
#include "tools/common/operations.hpp"
#include "tools/tables/source/rows.hpp"
#include "tools/tally/certificates/consistency.hpp"
#include "tools/tally/certificates/signature_wait.hpp"
#include "tools/tally/certificates/trust.hpp"
#include "tools/tally/commands/audit/verify.hpp"
#include "tools/tally/groups.hpp"
#include "tools/tally/output_file.hpp"

#include <algorithm>
#include <iostream>

namespace tallymesh::tally {

namespace {

constexpr auto certificates_table = "reconciliation.certificates";
constexpr auto signatures = "reconciliation.signatures";

struct certificate_options {
  gateway_options where;
  std::string table, to, id, prefix;
  trust_options trust{.allows_few_voters = true};
  std::uint64_t height = 0, timeout_s = 30;
};

std::string new_salt() {
  std::array<std::uint8_t, 32> salt{};
  random_bytes(salt);
  return to_hex(salt);
}

/// The key prefix of the rows to which party_in limits this account. Empty if it may read all
/// of them, or none. It is also empty if the table cannot be found, because the order then
/// fails with a better message.
result<std::string> own_prefix(client::connection& client, const std::string& full_name) {
  const auto name = table_name::from_text(full_name);
  const auto contract = name ? contract_in_force(client, name->contract) : name.error();
  const auto* table = contract ? contract->find_table(name->table) : nullptr;
  if (table == nullptr || table->owner_fields == 0) return std::string();
  TALLYMESH_TRY(const auto session, client.whoami());
  const auto account = client::principal_of(session);
  // Each element stands for one value that the account may read, as a row with a single field.
  // So `[0][0]` is the name of that field and its value. One prefix covers all readable rows
  // only if there is one such value, and it is for the first field of the key.
  const auto reader_rows = own_rows_of(*table, table->readers, account.actor());
  if (reader_rows.empty() || may_read(*table, account.actor())) return std::string();
  std::string prefix;
  append_key_part(prefix, true, reader_rows[0][0].second.to_text());
  if (reader_rows.size() == 1 && reader_rows[0][0].first == table->fields[table->key[0]].name)
    return prefix;
  return make_error(
      errc::bad_config,
      "you may read the rows where " + own_values_text(table->readers, account.actor())
          + "; choose those to certify with --prefix, the first values of their keys");
}

/// Orders the certificate, and returns the id of the order. We compute this id ourselves,
/// because a faulty node could answer with the id of an older order.
result<std::string> order(client::connection& client, const certificate_options& options) {
  TALLYMESH_TRY(const auto session, client.whoami());
  json::object arguments{{"table", options.table}, {"salt", new_salt()}};
  if (!options.prefix.empty()) arguments["prefix"] = options.prefix;
  if (options.height > 0) arguments["height"] = options.height;
  const client::operation request{"reconciliation", "certify", std::move(arguments)};
  TALLYMESH_TRY(const auto receipt, perform(client, request));
  if (!receipt.ok)
    return make_error(errc::conflict, "no certificate: " + receipt.explanation());
  return contracts::row_id(session.account, *operation_id::from_hex(request.id));
}

result<certified_table> ordered_table(client::connection& client, const std::string& id,
                                      const json::value& row) {
  certified_table out;
  out.order = id;
  // The row of an order never changes, so its last change has the height of the order.
  TALLYMESH_TRY(const auto stored, client.row_details(certificates_table, {id}));
  if (stored.last_change) out.order_height = stored.last_change->height;
  out.table = text_at(row, "subject");
  out.prefix = text_at(row, "prefix");
  out.height = static_cast<block_height>(number_at(row, "height"));
  TALLYMESH_TRY(const auto block, client.block(out.height));
  TALLYMESH_TRY(out.block, digest_at(json_tree(block), "digest"));
  out.time_ms = block.time_ms;
  return out;
}

bool has_signed(const std::string& node, const std::vector<json::value>& signed_by) {
  return std::ranges::any_of(signed_by,
                             [&](const auto& each) { return text_at(each, "by") == node; });
}

/// Whether a node that is connected has not signed yet.
bool is_awaited(const api::status& status, const std::vector<json::value>& signed_by) {
  const auto& peers = status.peers;
  return !has_signed(status.node, signed_by)
         || std::any_of(peers.begin(), peers.end(), [&](const auto& each) {
              return each.up && !has_signed(each.node, signed_by);
            });
}

result<std::vector<json::value>> wait_for_signatures(client::connection& client,
                                                     const std::string& id,
                                                     std::uint64_t timeout_s) {
  result<std::vector<json::value>> signature_rows = std::vector<json::value>{};
  await_signatures(client, std::chrono::seconds(timeout_s), [&](const api::status& status) {
    signature_rows = list_table(client, signatures, {{"id", id}});
    // An error ends the wait, and is returned below.
    if (!signature_rows) return signature_state{.is_complete = true};
    return signature_state{.is_complete = !is_awaited(status, *signature_rows),
                           .has_own = has_signed(status.node, *signature_rows)};
  });
  return signature_rows;
}

json::value as_json(const proven_consistency& proven_consistency) {
  const auto names = [](const std::vector<std::string>& all) {
    return json::array(all.begin(), all.end());
  };
  json::object out{{"verdict", proven_consistency.is_quorum() ? "quorum" : "no quorum"},
                   {"table", proven_consistency.table.table},
                   {"prefix", proven_consistency.table.prefix},
                   {"height", proven_consistency.table.height},
                   {"order", proven_consistency.table.order},
                   {"block", proven_consistency.table.block.hex()},
                   {"time_ms", proven_consistency.table.time_ms},
                   {"records", proven_consistency.table.records},
                   {"digest", proven_consistency.table.content.hex()},
                   {"agreed", names(proven_consistency.agreed)},
                   {"differ", names(proven_consistency.differ)},
                   {"incomparable", names(proven_consistency.incomparable)},
                   {"missing", names(proven_consistency.missing)}};
  proven_consistency.basis.add_to(out);
  return out;
}

void print(const proven_consistency& proven_consistency) {
  const auto names = [](const std::vector<std::string>& all, colour with) {
    return all.empty() ? cell("-") : cell(joined(all), with);
  };
  const auto& prefix = proven_consistency.table.prefix;
  std::vector<std::vector<cell>> lines{
      {"table", proven_consistency.table.table + ", "
                    + grouped(proven_consistency.table.records) + " records"
                    + (prefix.empty() ? "" : ": only those whose key begins with " + prefix)},
      {"as of", "height " + std::to_string(proven_consistency.table.height) + ", "
                    + time_text(proven_consistency.table.time_ms)},
      {"block", proven_consistency.table.block.hex()},
      {"digest", proven_consistency.table.content.hex()},
      {"agreed", names(proven_consistency.agreed, colour::green)},
      {"differ", names(proven_consistency.differ, colour::red)},
      {"not signed", names(proven_consistency.missing, colour::yellow)}};
  if (!proven_consistency.incomparable.empty())
    lines.push_back({"not comparable", joined(proven_consistency.incomparable)
                                           + " used another salt; order it again"});
  proven_consistency.basis.add_to(lines);
  print_table(std::cout, {{"what"}, {"value"}}, lines);
  std::cout << '\n'
            << painted(proven_consistency.is_quorum() ? colour::green : colour::red,
                       std::to_string(proven_consistency.voters_agreed) + " of "
                           + std::to_string(proven_consistency.basis.voters)
                           + " voters of epoch "
                           + std::to_string(proven_consistency.basis.epoch) + " agree")
            << (proven_consistency.is_quorum()
                    ? ""
                    : "; a quorum is " + std::to_string(proven_consistency.basis.quorum))
            << '\n';
}

exit_code show(const proven_consistency& proven, const invocation& args) {
  if (args.json())
    print_json(as_json(proven));
  else
    print(proven);
  return proven.is_quorum() ? exit_code::ok : exit_code::differs;
}

/// A faulty node could have submitted another order than ours, so we compare what was certified
/// with the options. The id of the order needs no check, because the signatures were verified
/// against the id that we had.
result<void> check_answer(const certified_table& answer, const certificate_options& options) {
  if (!options.table.empty() && answer.table != options.table)
    return wrong_answer("it has certified " + answer.table + " instead of " + options.table);
  // With --id, the prefix and the height are checked only if the user has given them. A new
  // order without --at certifies the block that contains the order.
  if ((options.id.empty() || !options.prefix.empty()) && answer.prefix != options.prefix)
    return wrong_answer("it has certified other rows of " + answer.table);
  const bool wants_newest = options.height == 0 && options.id.empty();
  const auto height = wants_newest ? answer.order_height : options.height;
  if (height > 0 && answer.height != height)
    return wrong_answer("it has certified height " + std::to_string(answer.height)
                        + " instead of " + std::to_string(height));
  return {};
}

result<std::string> collect_certificate(client::connection& client, const std::string& id,
                                        std::uint64_t timeout_s, const trust_anchor& anchor) {
  TALLYMESH_TRY(const auto row, find_fields(client, certificates_table, {id}));
  if (!row)
    return make_error(errc::not_found, "this account has not ordered a certificate " + id);
  TALLYMESH_TRY(const auto table, ordered_table(client, id, *row));
  TALLYMESH_TRY(const auto signature_rows, wait_for_signatures(client, id, timeout_s));
  TALLYMESH_TRY(const auto members, fetch_signers(client, std::vector(1, *row), anchor.mesh));
  return consistency_certificate(table, signature_rows, members, anchor);
}

result<proven_consistency> make(certificate_options options, const trust_anchor& anchor) {
  TALLYMESH_TRY(const auto at, find_gateway(options.where));
  client::connection client(at.target);
  auto id = options.id;
  if (id.empty()) {
    if (options.prefix.empty()) {
      TALLYMESH_TRY(options.prefix, own_prefix(client, options.table));
    }
    TALLYMESH_TRY(id, order(client, options));
  }
  TALLYMESH_TRY(const auto text, collect_certificate(client, id, options.timeout_s, anchor));
  // This advice comes before the verification, which fails if no voter has signed yet.
  if (!list_at(*parse_json(text), "missing").empty())
    std::cerr << "other nodes can still sign it within an hour: tally proof table --id " << id
              << '\n';
  TALLYMESH_TRY(auto proven, check_consistency(text, anchor));
  TALLYMESH_CHECK(check_answer(proven.table, options));
  if (!options.to.empty()) TALLYMESH_CHECK(write_certificate(options.to, text));
  return proven;
}

exit_code run(const certificate_options& options, const invocation& args) {
  if (options.table.empty() && options.id.empty())
    return report(make_error(errc::bad_config, "expected TABLE or --id"));
  const auto writable =
      check_not_input("--to", options.to,
                      {options.trust.trust_file, options.trust.genesis, options.trust.epochs});
  if (!writable) return report(writable.error());
  const auto anchor = options.trust.load(options.where.mesh);
  if (!anchor) return report(anchor.error());
  const auto proven = make(options, *anchor);
  return proven ? show(*proven, args) : report(proven.error());
}

} // namespace

exit_code verify_consistency(const std::string& text, const trust_anchor& anchor,
                             const invocation& args) {
  const auto proven = check_consistency(text, anchor);
  return proven ? show(*proven, args) : report(proven.error());
}

void add_certificate(command& program) {
  const auto options = std::make_shared<certificate_options>();
  auto& subcommand = program.subcommand("proof").add(
      "table",
      "Prove that the nodes had the same table.\nEach node computes a digest of the table as "
      "it "
      "was after a block, and signs it. Anyone can\nverify the certificate with a trust "
      "file, without a node, years later. It does not reveal\nthe rows. The exit code is 0 if "
      "a "
      "quorum agrees, 1 if not, and 2 if the certificate is invalid.",
      {"tally proof table orders.orders --to orders.json",
       "tally proof table orders.orders --at 4711 --to orders.json",
       "tally verify orders.json --trust mesh.trust"});
  subcommand.optional_argument("TABLE", options->table, "contract.table");
  subcommand.option("--at", options->height, "Height of the block; default: the newest", 1,
                    INT64_MAX);
  subcommand.option("--prefix", options->prefix,
                    "Only the rows whose key begins with these values, separated by commas; "
                    "default: the rows that you may read");
  subcommand.option("--to", options->to, "Save the certificate to this file");
  subcommand.timeout_option(
      options->timeout_s,
      "How long to wait for signatures, besides the time for reading the table", 1, 3600);
  subcommand.option("--id", options->id,
                    "Fetch an earlier order; it must match TABLE and --at, if given");
  options->trust.declare(subcommand);
  options->where.declare(subcommand, /*with_node=*/true);
  subcommand.on_run([options](const invocation& args) { return run(*options, args); });
}

} // namespace tallymesh::tally
