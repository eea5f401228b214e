// An XML message of another system: what operation it means, and the answer in the sender's own
// envelope and codes, both as a mapping describes them. Value types; any thread.
//
// Senders repeat a message when its answer is late or lost. If the repetition got a new
// operation id, the message would be executed twice. So the id is a digest of the elements that
// name the transaction (`message_mapping::id`), and a repetition gets the result of the first
// message.
#pragma once

#include "configs/mapping/message_mapping.hpp"
#include "contracts/json/json_in.hpp"

namespace tallymesh::configs::xml {

/// The result of a message.
struct verdict {
  answer_code code{};
  std::string outcome; ///< "done", or the name of a reason; for the codes of a transaction
  std::string reason;  ///< the same for a person
  std::int64_t time_ms = 0;
  std::optional<block_height> height; ///< if the operation was executed
  std::uint32_t position = 0;
  std::map<std::string, std::string, std::less<>> events; ///< "event.field" = text
  /// By placeholder: "$returned", "$returned.field".
  std::map<std::string, std::string, std::less<>> returned = {};
};

/// Of a message that did not become an operation of the mesh.
verdict verdict_of(const error& refusal);
verdict verdict_of(const receipt& executed);

struct answer_document {
  std::string text;
  bool is_complete = true; ///< false: it lacks a value that XML cannot carry
};

/// Keeps only what the answer needs.
class exchange {
public:
  using mapping_ptr = std::shared_ptr<const configs::message_mapping>;

  /// `sender`: the account, without its node.
  exchange(mapping_ptr mapping, std::string_view sender, std::string_view content_type,
           std::string_view body);

  /// Set if the message cannot be turned into an operation. Then `operation` must not be used.
  const std::optional<verdict>& refused() const { return refused_; }
  const contracts::unchecked_operation& operation() const { return operation_; }
  const configs::transaction_rule* transaction() const { return transaction_; }
  /// Elements of the content that the mapping does not use.
  const std::vector<std::string>& unused() const { return unused_; }

  answer_document answer(const verdict& verdict) const;

private:
  class reader;
  /// The name of the first placeholder whose event or returned value has a character that XML
  /// cannot carry.
  std::optional<std::string> unwritable_placeholder(const verdict& result) const;
  std::optional<std::string> value_of(const configs::placeholder& placeholder,
                                      const verdict& verdict) const;
  std::optional<std::string> node_value_of(const configs::placeholder& placeholder,
                                           const verdict& verdict) const;

  mapping_ptr mapping_;
  const configs::transaction_rule* transaction_ = nullptr;
  std::optional<operation_id> id_;
  configs::translation values_; ///< elements that answers repeat
  std::optional<verdict> refused_;
  contracts::unchecked_operation operation_;
  std::vector<std::string> unused_;
};

} // namespace tallymesh::configs::xml
