#include "tools/client/request_signer.hpp"

#include "contracts/json/json_in.hpp"
#include "messages/base/clock.hpp"
#include "tools/client/declaration.hpp"

namespace tallymesh::client {

namespace {

constexpr std::int64_t valid_for_ms = 3'600'000;

std::string with_member(std::string object, std::string_view name, const std::string& text) {
  object.pop_back(); // the closing brace
  return object + ",\"" + std::string(name) + "\":" + text + "}";
}

} // namespace

struct request_signer::known_facts {
  contracts::principal self;
  digest chain;
  std::vector<contracts::contract> contracts;
};

request_signer::request_signer(signing_key key) : key_(std::move(key)) {}
request_signer::~request_signer() = default;

result<void> request_signer::learn(connection& node, const std::string& contract) {
  if (!known_) {
    TALLYMESH_TRY(const auto self, node.whoami());
    const auto chain = from_hex(self.chain);
    known_facts facts{principal_of(self)};
    facts.self.key = key_.public_part();
    if (!chain || chain->size() != facts.chain.raw.size())
      return make_error(errc::malformed, "/v1/session has no chain");
    std::copy(chain->begin(), chain->end(), facts.chain.raw.begin());
    known_ = std::make_unique<known_facts>(std::move(facts));
  }
  for (const auto& each : known_->contracts)
    if (each.name == contract) return {};
  TALLYMESH_TRY(auto declared, contract_in_force(node, contract));
  declared.author_signs = false; // the reader would ask for the signature that is made here
  known_->contracts.push_back(std::move(declared));
  return {};
}

std::string request_signer::sign(connection& node, std::string plain, bool blank_is_missing) {
  const auto read = text::parse_json(plain);
  if (!read) return plain;
  const std::lock_guard guard(mutex_);
  const auto& steps = text::list_at(*read, "steps");
  for (const auto& step :
       steps.empty() ? std::span(&*read, 1) : std::span(steps.data(), steps.size()))
    if (!learn(node, text::text_at(step, "contract"))) return plain;
  const auto now_ms = wall_clock_ms();
  auto text = with_member(plain, "valid_until", std::to_string(now_ms + valid_for_ms));
  const auto find_contract = [&all = known_->contracts](std::string_view name) {
    const auto found = std::ranges::find(all, name, &contracts::contract::name);
    return found == all.end() ? nullptr : &*found;
  };
  contracts::operation_reader reader({find_contract, known_->self, known_->self.home,
                                      known_->chain, now_ms, blank_is_missing});
  const auto [typed, client_id] = reader.read_json(text);
  if (!typed || !client_id) return plain;
  const auto digest = author_signing_digest(known_->chain, known_->self.home, *typed);
  return with_member(std::move(text), "signature",
                     '"' + to_hex(key_.sign(digest.raw).raw) + '"');
}

} // namespace tallymesh::client
