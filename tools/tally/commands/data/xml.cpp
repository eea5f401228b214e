// `tally map check-xml`: what a node would make of an XML message.
#include "configs/mapping/mapping.hpp"
#include "configs/xml/exchange.hpp"
#include "contracts/json/json_in.hpp"
#include "messages/base/ascii.hpp"
#include "messages/base/clock.hpp"
#include "tools/common/contract/contract_files.hpp"
#include "tools/common/mesh.hpp"
#include "tools/tally/groups.hpp"

#include <iostream>

namespace tallymesh::tally {

namespace {

namespace xml = configs::xml;

struct xml_options {
  std::string map, sample, contract, sender, tier = "level1";
};

struct sample_request {
  std::string content_type, body;
};

/// A file with only the body, or a whole request as it is sent.
sample_request request_in(const std::string& text) {
  sample_request out;
  out.content_type = "application/xml";
  out.body = text;
  if (!text.starts_with("POST ")) return out;
  const auto end = std::min(text.find("\r\n\r\n"), text.find("\n\n"));
  if (end == text.npos) return out;
  const auto head = to_lower(text.substr(0, end));
  constexpr std::string_view key = "\ncontent-type:";
  if (const auto at = head.find(key); at != head.npos) {
    const auto start = std::min(head.find_first_not_of(' ', at + key.size()), head.size());
    const auto line_end = std::min(head.find_first_of("\r\n", start), head.size());
    out.content_type = text.substr(start, line_end - start);
  }
  out.body = text.substr(std::min(text.find_first_not_of("\r\n", end), text.size()));
  return out;
}

/// The account that a person most likely means, perhaps with its party.
std::string sender_of(const xml_options& options, const configs::message_mapping& mapping) {
  if (!options.sender.empty() || mapping.senders.empty()) return options.sender;
  return mapping.senders.begin()->first;
}

/// A mapping names the accounts of its own node without their party, and all others with it.
std::string name_in_mapping(const std::string& sender,
                            const configs::message_mapping& mapping) {
  const auto account = sender.substr(0, sender.find('@'));
  return mapping.senders.contains(account) && !mapping.senders.contains(sender) ? account
                                                                                : sender;
}

using xml_refusal = std::optional<xml::verdict>;

/// Empty if the contract takes the operation.
result<xml_refusal> fault_of(const xml_options& options, const std::string& sender,
                             const contracts::unchecked_operation& operation) {
  if (options.contract.empty()) return xml_refusal();
  TALLYMESH_TRY(const auto source, read_contract_file(options.contract));
  TALLYMESH_TRY(auto contract, check_contract(source, options.contract));
  const auto tier = contracts::tier_named(options.tier);
  if (!tier)
    return make_error(errc::bad_config, "--tier is " + options.tier
                                            + ", expected level1, level2, level3 or service");
  const auto find_contract = [&](std::string_view name) {
    return name == contract.name ? &contract : nullptr;
  };
  // Without a mesh, we know the sender's party only if its name has one. Otherwise it gets a
  // made-up party, to which the contract gives no right. We assume that the administrator has
  // granted the scopes and roles that the account needs. Lane, chain and time are not known
  // either, so the reader gets zeros for them.
  const auto at = sender.find('@');
  const bool has_party = at != sender.npos;
  contracts::principal author{.name = sender.substr(0, at),
                              .party = has_party ? sender.substr(at + 1) : "this-node",
                              .tier = *tier,
                              .scopes = contracts::scope_set::all()};
  contracts::for_each_rights(
      contract, [&](const std::string&, const std::vector<contracts::grantee>& list) {
        for (const auto& each : list)
          if (!each.role.empty()) author.roles.insert(each.role);
      });
  const auto checked =
      contracts::operation_reader({find_contract, author, 0, {}, 0}).check(operation).content;
  if (!checked && checked.error().code == errc::forbidden && !has_party)
    std::cerr << "if the right depends on the party, name it: --as " << printable(sender)
              << "@PARTY\n";
  return checked ? xml_refusal() : xml_refusal(xml::verdict_of(checked.error()));
}

/// As if the operation had been executed in block 1.
std::string answer_text(const xml::exchange& exchange, configs::answer_code code,
                        const std::string& outcome) {
  xml::verdict verdict;
  verdict.code = code;
  verdict.outcome = verdict.reason = outcome;
  verdict.height = 1;
  verdict.time_ms = wall_clock_ms();
  return exchange.answer(verdict).text;
}

json::object answers_of(const xml::exchange& exchange, const xml_refusal& refused) {
  json::object out;
  if (refused) {
    auto why = *refused;
    why.time_ms = wall_clock_ms();
    out["refused"] = exchange.answer(why).text;
    return out;
  }
  out["done"] = answer_text(exchange, configs::answer_code::done, "done");
  // As an example of a refusal, we take a reason for which the mapping has a code of its own,
  // if there is one.
  std::string reason = "forbidden";
  for (const auto& [name, code] : exchange.transaction()->codes)
    if (name != "done" && name != "*") reason = name;
  out["refused by the contract: " + reason] =
      answer_text(exchange, configs::answer_code::refused, reason);
  return out;
}

exit_code run_check(const xml_options& options, const invocation& args) {
  const auto map = configs::mapping::open(options.map);
  if (!map) return report(map.error());
  if (!map->messages())
    return report(make_error(errc::bad_config, options.map + ": has no [message]"));
  const auto sample = configs::read_bounded(options.sample);
  if (!sample) return report(sample.error());
  const auto author = sender_of(options, *map->messages());
  const auto sender = name_in_mapping(author, *map->messages());
  const auto request = request_in(*sample);
  const xml::exchange exchange(map->messages(), sender, request.content_type, request.body);
  xml_refusal refused;
  if (exchange.refused()) {
    refused = *exchange.refused();
  } else {
    auto checked = fault_of(options, author, exchange.operation());
    if (!checked) return report(checked.error());
    refused = std::move(*checked);
  }
  const auto fault = refused ? refused->reason : std::string();
  const auto answers = answers_of(exchange, refused);
  if (args.json()) {
    json::object out{{"sender", sender}, {"refused", fault}, {"answers", answers}};
    if (!exchange.refused()) out["operation"] = contracts::to_json(exchange.operation());
    print_json(out);
    return fault.empty() ? exit_code::ok : exit_code::differs;
  }
  std::cout << "sender       " << printable(sender) << '\n';
  if (exchange.transaction() != nullptr)
    std::cout << "transaction  " << printable(exchange.transaction()->name) << '\n';
  if (!exchange.refused())
    std::cout << "operation    "
              << printable(json::serialize(contracts::to_json(exchange.operation()))) << '\n';
  for (const auto& each : exchange.unused())
    std::cout << "not used     " << printable(each) << '\n';
  if (!fault.empty()) std::cout << "refused      " << printable(fault) << '\n';
  for (const auto& each : answers)
    std::cout << "\nanswer, " << printable(std::string(each.key())) << ":\n"
              << std::string(each.value().as_string()) << '\n';
  return fault.empty() ? exit_code::ok : exit_code::differs;
}

} // namespace

void add_xml(command& program) {
  const auto options = std::make_shared<xml_options>();
  auto& check = program.subcommand("map").add(
      "check-xml",
      "Show what a node would make of a message, and the answers. Needs no mesh.\nThe exit "
      "code is "
      "1 if the message would be refused.",
      {"tally map check-xml interboss.toml --sample request.xml",
       "tally map check-xml interboss.toml --sample request.http --contract interconnect.lua "
       "--as "
       "boss250"});
  check.argument("MAPPING", options->map, "Mapping with [message] and [[transaction]]");
  check.required_option("--sample", options->sample,
                        "The body of a request, or a whole one that begins with POST");
  check.option("--contract", options->contract, "Also check the operation against this file");
  check.option(
      "--as", options->sender,
      "Account that sends it, as NAME or NAME@PARTY (default: the first one in the mapping)");
  check.option("--tier", options->tier, "Tier of its node, for --contract (default: level1)");
  check.on_run([options](const invocation& args) { return run_check(*options, args); });
}

} // namespace tallymesh::tally
