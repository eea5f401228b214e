#include "tools/client/request_signer.hpp"

#include "contracts/encryption/arguments.hpp"
#include "contracts/json/json_in.hpp"
#include "contracts/rows/row.hpp"
#include "messages/base/clock.hpp"
#include "tools/client/declaration.hpp"

#include <boost/json/serialize.hpp>

namespace tallymesh::client {

namespace {

namespace encryption = contracts::encryption;

constexpr std::int64_t valid_for_ms = 3'600'000;

std::string with_member(std::string object, std::string_view name, const std::string& text) {
  object.pop_back(); // the closing brace
  return object + ",\"" + std::string(name) + "\":" + text + "}";
}

std::string_view take_line(std::string_view& lines) {
  const auto line = lines.substr(0, lines.find('\n'));
  lines.remove_prefix(std::min(line.size() + 1, lines.size()));
  return line;
}

/// To encrypt a value, a node must see it in clear. After a fail-over that is not the account's
/// own node, so we refuse unless it is a reader of the field anyway.
result<void> check_host(const session& guest,
                        const std::vector<encryption::argument>& arguments) {
  const auto tier = contracts::tier_named(guest.node_tier.value_or(""));
  for (const auto& each : arguments)
    if (!tier
        || !each.column->has_reader(guest.node, *tier,
                                    contracts::owners_in(*each.table, each.row_key)))
      return make_error(errc::forbidden, guest.node + " is no reader of "
                                             + each.table->full_name + "." + each.type().name
                                             + ", so it must not see this value; use "
                                             + guest.host);
  return {};
}

using preparation = std::variant<api::prepared_line, api::refused_line>;

/// Puts the ciphertexts of `answer` in place of the clear values. The signature will cover only
/// the ciphertexts, so a node could encrypt another value and have the account sign it. We
/// therefore decrypt each one with the key that the node gives us, and compare.
result<void> take_ciphertexts(const std::vector<encryption::argument>& arguments,
                              const preparation& answer, const digest& chain,
                              json::value& request) {
  if (const auto* refused = std::get_if<api::refused_line>(&answer)) {
    auto code = errc::refused;
    if (refused->code == "unavailable") code = errc::unavailable;
    if (refused->code == "overloaded") code = errc::overloaded;
    return error{code, refused->detail, refused->code};
  }
  const auto substituted =
      make_error(errc::damaged, "the node has encrypted other values than it was given, so "
                                "nothing was signed");
  const auto& values = std::get<api::prepared_line>(answer).values;
  if (values.size() != arguments.size()) return substituted;
  for (std::size_t i = 0; i < values.size(); ++i) {
    const auto& argument = arguments[i];
    auto ciphertext = from_hex(values[i].ciphertext);
    const auto raw_key = from_hex(values[i].value_key);
    encryption::secret key;
    if (!ciphertext || !is_ciphertext_size(argument.type(), ciphertext->size()) || !raw_key
        || raw_key->size() != key.size())
      return substituted;
    std::ranges::copy(*raw_key, key.begin());
    if (encryption::decrypt(key, argument.place_on(chain), argument.type(), *ciphertext)
        != *argument.content)
      return substituted;
    request.at_pointer(argument.pointer()) = json::object{{"ciphertext", to_hex(*ciphertext)}};
    *argument.content = std::move(*ciphertext);
  }
  return {};
}

} // namespace

struct request_signer::known_facts {
  contracts::principal self;
  digest chain;
  std::map<std::string, std::shared_ptr<const contracts::contract>, std::less<>> contracts;
};

struct request_signer::draft {
  std::string text;
  std::optional<tallymesh::operation> typed{}; ///< none: it is not signed
  /// Those of its steps, as they were when it was read.
  std::vector<std::shared_ptr<const contracts::contract>> contracts{};
  bool has_clear_values = false;
  std::optional<error> refusal{};
  value_map decoded{}; ///< `arguments` points into it

  const contracts::contract* find_contract(std::string_view name) const {
    const auto found =
        std::ranges::find_if(contracts, [&](const auto& each) { return each->name == name; });
    return found == contracts.end() ? nullptr : found->get();
  }
  std::vector<encryption::argument> arguments() {
    decoded = typed->arguments.decoded();
    return encryption::find_arguments(std::bind_front(&draft::find_contract, this),
                                      typed->contract, typed->action, decoded);
  }
};

request_signer::request_signer(signing_key key) : key_(std::move(key)) {}
request_signer::~request_signer() = default;

result<void> request_signer::learn(connection& node, const std::string& contract) {
  if (!known_) {
    TALLYMESH_TRY(const auto self, node.whoami());
    const auto chain = from_hex(self.chain);
    known_facts facts{principal_of(self)};
    if (!chain || chain->size() != facts.chain.raw.size())
      return make_error(errc::malformed, "/v1/session has no chain");
    std::copy(chain->begin(), chain->end(), facts.chain.raw.begin());
    known_ = std::make_unique<known_facts>(std::move(facts));
  }
  if (known_->contracts.contains(contract)) return {};
  TALLYMESH_TRY(auto declared, contract_in_force(node, contract));
  known_->contracts[contract] =
      std::make_shared<const contracts::contract>(std::move(declared));
  return {};
}

result<request_signer::draft> request_signer::read(connection& node, std::string_view line,
                                                   bool blank_is_missing) {
  draft out{std::string(line)};
  const auto request = text::parse_json(line);
  if (!request) return out;
  const std::lock_guard guard(mutex_);
  const auto& steps = text::list_at(*request, "steps");
  for (const auto& step :
       steps.empty() ? std::span(&*request, 1) : std::span(steps.data(), steps.size())) {
    const auto name = text::text_at(step, "contract");
    const auto learnt = learn(node, name);
    // An unknown contract is a mistake in the operation, not an error of signing. Such an
    // operation stays unsigned, and the node explains what is wrong with it.
    if (!learnt && learnt.error().code != errc::not_found) return learnt.error();
    if (learnt && !out.find_contract(name)) out.contracts.push_back(known_->contracts.at(name));
  }
  if (out.contracts.empty()) return out;
  const auto now_ms = wall_clock_ms();
  auto text = with_member(out.text, "valid_until", std::to_string(now_ms + valid_for_ms));
  auto checked = contracts::operation_reader(
                     {.find_contract = std::bind_front(&draft::find_contract, &out),
                      .author = known_->self,
                      .lane = known_->self.home,
                      .chain = known_->chain,
                      .now_ms = now_ms,
                      .blank_is_missing = blank_is_missing,
                      .is_before_signing = true})
                     .read_json(text);
  if (!checked.content) out.refusal = checked.content.error();
  // The signature covers the id, so we cannot sign an operation that leaves its id to the node.
  if (!checked.content || !checked.client_id) return out;
  out.text = std::move(text);
  out.typed = std::move(*checked.content);
  out.has_clear_values = checked.encrypted_values > 0;
  return out;
}

/// Lets the node encrypt the values of encrypted fields, in one request for all drafts.
///
/// We cannot tell which values of an invalid operation are confidential. So if its contract has
/// encrypted fields, it must not reach a node at which the account is a guest, and we return
/// our own refusal.
result<void> request_signer::encrypt(connection& node, std::vector<draft>& drafts,
                                     bool blank_is_missing) {
  const auto is_confidential = [](const draft& each) {
    return each.has_clear_values
           || (each.refusal && std::ranges::any_of(each.contracts, [](const auto& declared) {
                 return declared->has_encrypted_fields();
               }));
  };
  if (std::ranges::none_of(drafts, is_confidential)) return {};
  TALLYMESH_TRY(const auto session, node.whoami());
  std::string lines;
  for (auto& each : drafts) {
    if (session.is_guest() && is_confidential(each)) {
      if (each.refusal) return *each.refusal;
      TALLYMESH_CHECK(check_host(session, each.arguments()));
    }
    if (each.has_clear_values) (lines += each.text) += '\n';
  }
  if (lines.empty()) return {};
  TALLYMESH_TRY(const auto answers, node.prepare(std::move(lines), blank_is_missing));
  std::string_view rest = answers;
  for (auto& each : drafts) {
    if (!each.has_clear_values) continue;
    TALLYMESH_TRY(const auto answer, api::parse<preparation>(take_line(rest)));
    TALLYMESH_TRY(auto request, text::parse_json(each.text));
    TALLYMESH_CHECK(take_ciphertexts(each.arguments(), answer, known_->chain, request));
    // `take_ciphertexts` has changed both `decoded` and `request`. The signature is computed
    // from the typed arguments, and the text is sent, so both need the ciphertexts.
    each.typed->arguments = each.decoded;
    each.text = json::serialize(request);
  }
  return {};
}

void request_signer::forget_contracts() {
  const std::lock_guard guard(mutex_);
  if (known_) known_->contracts.clear();
}

std::size_t request_signer::note_refusals(std::string_view answer) {
  constexpr std::string_view code = "unsigned_operation";
  std::size_t count = 0;
  while (!answer.empty()) {
    const auto line = take_line(answer);
    if (line.find(code) == std::string_view::npos) continue; // saves parsing the receipts
    const auto parsed = api::parse<api::result_line>(line);
    const auto* refused = parsed ? std::get_if<api::refused_line>(&*parsed) : nullptr;
    if (refused && refused->code == code) ++count;
  }
  if (count > 0) forget_contracts();
  return count;
}

result<std::string> request_signer::sign(connection& node, std::string_view lines,
                                         bool blank_is_missing) {
  const bool ends_lines = lines.ends_with('\n');
  std::vector<draft> drafts;
  for (bool has_learnt_again = false; !lines.empty();) {
    const auto line = take_line(lines);
    TALLYMESH_TRY(auto next, read(node, line, blank_is_missing));
    // The contract may have a new version, so we fetch the declarations again, but only once.
    if (next.refusal && !has_learnt_again) {
      has_learnt_again = true;
      forget_contracts();
      TALLYMESH_TRY(next, read(node, line, blank_is_missing));
    }
    drafts.push_back(std::move(next));
  }
  TALLYMESH_CHECK(encrypt(node, drafts, blank_is_missing));
  std::string out;
  for (auto& each : drafts) {
    if (each.typed) {
      const auto digest = author_signing_digest(known_->chain, known_->self.home, *each.typed);
      each.text = with_member(std::move(each.text), "signature",
                              '"' + to_hex(key_.sign(digest.raw).raw) + '"');
    }
    out += each.text;
    if (ends_lines || &each != &drafts.back()) out += '\n';
  }
  return out;
}

} // namespace tallymesh::client
