// `tally call` calls an action of a contract; `tally transaction` performs the steps of a file.
#include "configs/document.hpp"
#include "messages/base/json_keys.hpp"
#include "tools/common/operations.hpp"
#include "tools/tally/certificates/receipt_verifier.hpp"
#include "tools/tally/groups.hpp"

#include <iostream>

namespace tallymesh::tally {

namespace {

struct action_call {
  gateway_options where;
  verify_options verify;
  std::string contract, action, json;
  std::vector<std::string> parameters;
};

/// Sends each VALUE as text; the node converts it to the type of the parameter.
result<json::object> arguments_of(const action_call& options) {
  json::object arguments;
  if (!options.json.empty()) {
    json::error_code failed;
    json::parse_options strict;
    strict.max_depth = 16;
    const auto parsed = json::parse(options.json, failed, {}, strict);
    if (failed || !parsed.is_object())
      return make_error(
          errc::bad_config,
          "--json is not a JSON object; example: --json '{\"order_id\": \"A17\"}'");
    if (const auto key = repeated_key(options.json))
      return make_error(errc::bad_config,
                        "--json has the key " + std::string(key->substr(0, 64)) + " twice");
    arguments = parsed.get_object();
  }
  TALLYMESH_CHECK(add_assignments(arguments, options.parameters));
  return arguments;
}

std::string effects_text(const client::receipt& receipt) {
  std::string text;
  for_each_member<api::receipt::effect_counts>([&](auto kind) {
    if (const auto count = receipt.effects.*kind.pointer; count > 0)
      text += ", " + grouped(count) + " " + kind.name;
  });
  return text;
}

void print(const client::receipt& receipt, const std::string& label) {
  if (!receipt.ok) {
    std::cout << label << ": "
              << painted(colour::red, "refused: " + printable(receipt.explanation())) << '\n';
    return;
  }
  std::cout << label << ": done at height " << receipt.height << effects_text(receipt)
            << ", gas " << grouped(receipt.gas) << '\n';
  for (const auto& each : receipt.events)
    std::cout << "  " << printable(each.name) << ' '
              << printable(json::serialize(each.what.json)) << '\n';
  if (receipt.returned)
    std::cout << "returned: " << printable(json::serialize(receipt.returned->json)) << '\n';
  if (receipt.returned_erased) std::cout << "what it returned was erased\n";
}

exit_code submit_and_print(const gateway_options& at, const verify_options& verify,
                           const client::operation& request, const std::string& label,
                           const invocation& args) {
  auto where = find_gateway(at);
  if (!where) return report(where.error());
  const auto verifier = verify.make_verifier(at);
  if (!verifier) return report(verifier.error());
  where->target.verifier = *verifier;
  client::connection client(where->target);
  const auto receipt = perform(client, request);
  if (!receipt) {
    report(receipt.error());
    // With these errors, the operation may have been executed: the node has given no result,
    // or --verify could not confirm its receipt. So they must not get the exit code of a
    // refusal.
    const auto code = receipt.error().code;
    const bool is_unknown =
        code == errc::unavailable || code == errc::overloaded || code == errc::damaged;
    return is_unknown ? exit_code::failed : exit_code::differs;
  }
  if (args.json())
    print_json(*receipt);
  else
    print(*receipt, printable(label));
  if (verify.is_on && !args.json())
    std::cout << "verified: a quorum has signed the receipt of operation " << request.id
              << '\n';
  return receipt->ok ? exit_code::ok : exit_code::differs;
}

exit_code run_call(const action_call& options, const invocation& args) {
  auto arguments = arguments_of(options);
  if (!arguments) return report(arguments.error());
  return submit_and_print(options.where, options.verify,
                          {options.contract, options.action, std::move(*arguments)},
                          options.contract + "." + options.action, args);
}

result<client::operation> read_transaction(const std::string& file) {
  // JSON needs at most six characters for a byte (\u001f), so the text of the largest operation
  // fits into this limit.
  TALLYMESH_TRY(const auto text, configs::read_bounded(file, 6 * limits::max_operation_bytes));
  const auto steps = parse_json(text);
  if (!steps || !steps->is_array())
    return make_error(errc::bad_config,
                      file + ": "
                          + (steps ? "expected a JSON array of steps" : steps.error().context));
  if (const auto key = repeated_key(text))
    return make_error(errc::bad_config,
                      file + " has the key " + std::string(key->substr(0, 64)) + " twice");
  return client::operation{.steps = steps->get_array()};
}

void add_transaction(command& program) {
  struct transaction_options {
    gateway_options where;
    verify_options verify;
    std::string file;
  };
  const auto options = std::make_shared<transaction_options>();
  auto& subcommand = program.add(
      "transaction",
      "Perform up to 1000 stores, deletes and calls: all of them, or none.\nThe file is a JSON "
      "array of steps:\n"
      R"(  [{"contract": "trade", "action": "delete", "arguments": {"table": "lines", "key": ["A-17", 2]}}, ...])"
      "\nIf a step is refused, the exit code is 1.",
      {"tally transaction steps.json"});
  subcommand.argument("FILE", options->file, "The steps");
  options->verify.declare(subcommand);
  options->where.declare(subcommand, /*with_node=*/true);
  subcommand.on_run([options](const invocation& args) {
    const auto request = read_transaction(options->file);
    return request ? submit_and_print(options->where, options->verify, *request, "transaction",
                                      args)
                   : report(request.error());
  });
}

} // namespace

void add_call(command& program) {
  const auto options = std::make_shared<action_call>();
  auto& call = program.add(
      "call",
      "Call an action of a contract, and wait until it is final.\nThe node converts each VALUE "
      "to the type of the parameter. If the contract refuses the\noperation, the exit code is "
      "1.",
      {"tally call orders start province=sd platform=mall order_id=A-17 subject='SIM cards'",
       "tally call settlement open_period period=2026-11 --node hq",
       "tally call orders distribute --json '{\"table\": \"orders\", \"key\": [\"sd\", "
       "\"mall\", \"A-17\"], "
       "\"to\": "
       "{\"tier\": \"level3\"}}'"});
  call.argument("CONTRACT", options->contract, "Name of the contract");
  call.argument("ACTION", options->action, "Name of the action");
  call.optional_arguments("PARAMETERS", options->parameters, "Each as NAME=VALUE");
  call.option("--json", options->json, "Parameters as a JSON object");
  options->verify.declare(call);
  options->where.declare(call, /*with_node=*/true);
  call.on_run([options](const invocation& args) { return run_call(*options, args); });
  add_transaction(program);
}

} // namespace tallymesh::tally
