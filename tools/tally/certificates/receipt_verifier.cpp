#include "tools/tally/certificates/receipt_verifier.hpp"

#include "contracts/json/json_in.hpp"
#include "messages/base/clock.hpp"
#include "messages/results/action_result.hpp"
#include "messages/text/json_out.hpp"
#include "tools/client/declaration.hpp"
#include "tools/client/request_signer.hpp"
#include "tools/tally/certificates/receipts.hpp"

#include <algorithm>
#include <mutex>

namespace tallymesh::tally {

namespace {

constexpr std::size_t receipts_in_one_proof = 1000;
constexpr std::chrono::seconds wait_for_head{30};

std::string_view take_first_line(std::string_view& lines) {
  const auto line = lines.substr(0, lines.find('\n'));
  lines.remove_prefix(std::min(line.size() + 1, lines.size()));
  return line;
}

error unproven_receipt(const std::string& id, const std::string& problem) {
  return make_error(errc::damaged,
                    "cannot verify the receipt of operation " + id.substr(0, 32) + ": "
                        + problem
                        + ". Check with `tally history operation` at another node what was "
                          "executed, and tell the operators");
}

/// `claimed`: a receipt of the REST interface, which can leave out events.
bool has_same_events(const api::receipt& claimed, const proofs::shown_details& details) {
  const auto all = details.decoded_events();
  const auto proven = events_as_json(details);
  if (!all || !proven) return false;
  // A node leaves out the events of a receipt when its answer gets too large, and reports only
  // their number. The value that an action has returned is one of these events.
  if (claimed.events_left_out)
    return *claimed.events_left_out == all->size() && claimed.events.empty()
           && !claimed.returned;
  if (json_tree(claimed.events) != *proven) return false;
  const auto* returned = result_among(*all);
  if (returned == nullptr) return !claimed.returned;
  std::string written;
  text::json_out(written).typed(*returned);
  const auto expected = parse_json(written);
  return expected && claimed.returned && claimed.returned->json == *expected;
}

bool is_refused_for_time(outcome result) {
  return result == outcome::expired || result == outcome::valid_too_long;
}

bool has_same_result(const api::receipt& claimed, const proofs::operation_facts& facts,
                     const proofs::shown_details& details) {
  const auto& effects = claimed.effects;
  const auto& counts = details.effects;
  // If some rows of a set were refused, the chain records `done` with the first of them as the
  // step. The REST interface shows such a receipt as "rows_refused", and not as ok.
  const bool is_partial = facts.result == outcome::done && details.step > 0;
  return claimed.result == (is_partial ? "rows_refused" : to_string(facts.result))
         && claimed.ok == (receipt{.result = facts.result}.ok() && !is_partial)
         && claimed.position == facts.position
         // After a refusal for time, the node replaces the detail with what it knows about its
         // own clock. No proof has that text.
         && (claimed.detail == details.detail || is_refused_for_time(facts.result))
         && claimed.step.value_or(0) == details.step && std::cmp_equal(claimed.gas, details.gas)
         && effects.stored == counts.stored && effects.deleted == counts.deleted
         && effects.erased == counts.erased && effects.settled == counts.settled
         && effects.distributed == counts.distributed && has_same_events(claimed, details);
}

class proof_verifier final : public client::receipt_verifier {
public:
  explicit proof_verifier(trust_anchor anchor) : anchor_(std::move(anchor)) {}

  result<void> expect(client::connection& node, std::string_view lines,
                      bool blank_is_missing) override {
    const std::lock_guard guard(mutex_);
    TALLYMESH_TRY(const auto* author, author_at(node));
    std::optional<error> failure;
    // This callback can only return null, which the reader takes for an unknown contract. Any
    // other failure must stop the request, so it is passed on in `failure`.
    const auto find_contract = [&](std::string_view name) -> const contracts::contract* {
      const auto found = contract_named(node, std::string(name));
      if (!found && found.error().code != errc::not_found) failure = found.error();
      return found ? *found : nullptr;
    };
    contracts::operation_reader reader({.find_contract = find_contract,
                                        .author = *author,
                                        .lane = author->home,
                                        .chain = anchor_.mesh.chain,
                                        .now_ms = wall_clock_ms(),
                                        .blank_is_missing = blank_is_missing});
    while (!lines.empty()) {
      const auto read = reader.read_json(take_first_line(lines));
      if (failure) return *failure;
      if (!read.content) continue; // the node explains what is wrong with it
      if (read.encrypted_values > 0 && !read.content->author_signature)
        return make_error(errc::refused,
                          "--verify needs --sign-with for encrypted fields; otherwise the node "
                          "encrypts the values, and the client cannot check how");
      sent_[read.content->id].insert(
          {author->full_name(), unsalted_request_digest(*read.content)});
    }
    return {};
  }

  result<void> check(client::connection& node, std::string_view lines) override {
    std::map<std::uint64_t, std::vector<api::receipt>> by_height;
    while (!lines.empty()) {
      // We can skip a line that we cannot read, because the loader does not accept it as an
      // answer either.
      auto line = api::parse<api::result_line>(take_first_line(lines));
      if (!line) continue;
      if (const auto* skipped = std::get_if<api::skipped_line>(&*line))
        return unproven_receipt(skipped->id, "the node has not submitted it");
      if (const auto* tried = std::get_if<api::tried_line>(&*line))
        return unproven_receipt(tried->id, "the node has not submitted it");
      if (auto* claimed = std::get_if<api::receipt>(&*line))
        by_height[claimed->height].push_back(std::move(*claimed));
    }
    for (const auto& [height, claims] : by_height)
      for (std::span rest(claims); !rest.empty();) {
        const auto part = rest.first(std::min(rest.size(), receipts_in_one_proof));
        TALLYMESH_CHECK(check_block(node, height, part));
        rest = rest.subspan(part.size());
      }
    forget(by_height);
    return {};
  }

private:
  /// The author, and the unsalted_request_digest.
  using attempt = std::pair<std::string, digest>;

  /// The account with which this gateway executes our operations. The caller holds `mutex_`.
  result<const contracts::principal*> author_at(client::connection& node) {
    const auto url = node.target().url();
    if (!authors_.contains(url)) {
      TALLYMESH_TRY(const auto session, node.whoami());
      auto& author = authors_[url] = client::principal_of(session);
      if (const auto& signer = node.target().signer) author.key = signer->public_part();
    }
    return &authors_.at(url);
  }

  result<const contracts::contract*> contract_named(client::connection& node,
                                                    const std::string& name) {
    if (!contracts_.contains(name)) {
      TALLYMESH_TRY(auto declared, client::contract_in_force(node, name));
      contracts_.emplace(name, std::move(declared));
    }
    return &contracts_.at(name);
  }

  result<void> check_block(client::connection& node, std::uint64_t height,
                           std::span<const api::receipt> claims) {
    std::vector<std::string> ids;
    for (const auto& each : claims)
      ids.push_back(each.id);
    const auto text = fetch_proof(wait_for_head, [&] { return node.own_proof(ids); });
    // These two errors say only that no proof can be had at present, so they are passed on
    // unchanged, and the loader tries again. Any other error makes the receipt unproven, which
    // ends a load.
    if (!text
        && (text.error().code == errc::unavailable || text.error().code == errc::overloaded))
      return text.error();
    const auto proven = text ? check_proof(*text, anchor_) : text.error();
    if (!proven) return unproven_receipt(ids[0], proven.error().context);
    if (std::cmp_not_equal(proven->content.entry.height, height))
      return unproven_receipt(ids[0], "the proof is for another block");
    // The voters of an ended epoch can have kept their keys, and could sign anything. We have
    // sent the operation after the anchor was read, so an epoch that had ended by then cannot
    // have executed it.
    if (!anchor_.handovers.empty() && proven->basis.epoch < anchor_.handovers.back().next.epoch)
      return unproven_receipt(ids[0], "the voters of an epoch that has ended have signed it");
    const auto& signer = node.target().signer;
    const auto key = signer ? std::optional(signer->public_part()) : std::nullopt;
    std::map<std::string, const proofs::operation_proof*> by_id;
    for (const auto& each : proven->content.operations)
      by_id[each.facts.id.hex()] = &each;
    for (std::size_t i = 0; i < ids.size(); ++i)
      if (const auto* problem = problem_of(claims[i], by_id[ids[i]], key))
        return unproven_receipt(ids[i], problem);
    return {};
  }

  /// Null if the proof confirms the receipt. `key`: with which the operation was signed.
  const char* problem_of(const api::receipt& claimed, const proofs::operation_proof* proof,
                         const std::optional<public_key>& key) {
    if (proof == nullptr) return "the proof is for other operations";
    const auto* request = std::get_if<proofs::shown_request>(&proof->request);
    const auto* details = std::get_if<proofs::shown_details>(&proof->details);
    if (request == nullptr || details == nullptr)
      return "it was executed, but the proof withholds its arguments, as it does if one of its "
             "rows was erased";
    if (!was_sent(proof->facts.id, {author_name(proof->facts),
                                    unsalted_request_digest(request->contract, request->action,
                                                            request->arguments)}))
      return "the mesh has executed another operation than the one that was sent";
    // A node could drop the account's signature, so the proof must name our key. The exceptions
    // are refusals that come before the signature is checked.
    if (const auto result = proof->facts.result; key && proof->facts.author_key != key
                                                 && !is_refused_for_time(result)
                                                 && result != outcome::unknown_account)
      return "the mesh has executed it without a valid signature of the account";
    if (!has_same_result(claimed, proof->facts, *details))
      return "the node has reported another result than the proof has";
    return nullptr;
  }

  bool was_sent(const operation_id& id, const attempt& executed) {
    const std::lock_guard guard(mutex_);
    const auto found = sent_.find(id);
    return found != sent_.end() && found->second.contains(executed);
  }

  void forget(const std::map<std::uint64_t, std::vector<api::receipt>>& verified) {
    const std::lock_guard guard(mutex_);
    for (const auto& [height, claims] : verified)
      for (const auto& each : claims)
        sent_.erase(*operation_id::from_hex(each.id));
  }

  const trust_anchor anchor_;
  std::mutex mutex_;                                    ///< guards all below
  std::map<std::string, contracts::principal> authors_; ///< by the URL of a gateway
  std::map<std::string, contracts::contract> contracts_;
  /// What was sent and is not verified yet. An id can have several digests, because each
  /// attempt to send an operation has other ciphertexts, and any of them can be the executed
  /// one.
  std::map<operation_id, std::set<attempt>> sent_;
};

} // namespace

void verify_options::declare(command& to) {
  to.flag("--verify", is_on,
          "Do not trust the node: check that a quorum has signed each receipt, and that it is "
          "for the operation that was sent");
  trust.declare(to);
}

result<std::shared_ptr<client::receipt_verifier>>
verify_options::make_verifier(const gateway_options& where) const {
  std::shared_ptr<client::receipt_verifier> verifier;
  if (!is_on && trust.is_given())
    return make_error(errc::bad_config,
                      "--trust, --genesis, --epochs and --allow-few-voters need --verify");
  if (!is_on) return verifier;
  TALLYMESH_TRY(auto anchor, trust.load(where.mesh));
  verifier = std::make_shared<proof_verifier>(std::move(anchor));
  return verifier;
}

} // namespace tallymesh::tally
