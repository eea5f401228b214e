// How XML messages become operations, and results the answers to them, as a mapping describes
// it in [message] and [[transaction]]. Value types; any thread.
#pragma once

#include "configs/mapping/answer_template.hpp"
#include "configs/mapping/field_rule.hpp"

#include <array>
#include <chrono>

namespace tallymesh::configs {

/// What an answer can say. The names are those of [message.codes].
enum class answer_code : std::uint8_t {
  done,
  refused,   ///< by the contract
  bad_head,  ///< the message cannot be read or has no transaction number
  bad_body,  ///< its content does not fit the operation
  reused_id, ///< the transaction number belongs to another operation
  unknown,   ///< no [[transaction]] fits
  busy,      ///< not accepted; the sender can try again
  pending    ///< accepted; the sender can ask again with the same message
};
constexpr std::array<std::string_view, 8> answer_codes = {
    "done", "refused", "bad_head", "bad_body", "reused_id", "unknown", "busy", "pending"};

struct transaction_rule {
  std::string name;
  translation match; ///< element = text
  std::string contract, action;
  std::string table; ///< for the action "store"
  std::vector<field_rule> arguments;
  translation codes;                     ///< "done", a reason or "*" = {$code}
  std::optional<answer_template> answer; ///< {$content} of the whole answer
};

struct message_mapping {
  std::vector<std::string> id; ///< elements that name a transaction
  std::string content;         ///< element that contains an XML document as text; may be empty
  translation expect;          ///< element = the only text that it may have
  std::map<std::string, translation, std::less<>> senders; ///< by account, like `expect`
  std::chrono::milliseconds wait{2500};
  std::string zone = "Z"; ///< of times in answers
  std::array<translation, answer_codes.size()> codes;
  answer_template answer;
  std::vector<transaction_rule> transactions;
};

/// Reads the section [message]. An error is not returned, but noted in `section.state()`.
message_mapping read_messages(section section);
/// One of [[transaction]].
transaction_rule read_transaction(section section, const translations& tables);
constexpr std::size_t max_transactions = 256;

} // namespace tallymesh::configs
