// What the parts of this folder share: the envelope of a request, names, and the form of
// responses. Value types; any thread.
#pragma once

#include "actors/gateway/http/message.hpp"
#include "messages/protocol/operation.hpp"
#include "messages/text/xml.hpp"
#include "messages/text/xml_out.hpp"

#include <map>

namespace tallymesh::gateway::soap {

inline constexpr std::string_view envelope_1_1 = "http://schemas.xmlsoap.org/soap/envelope/";
inline constexpr std::string_view envelope_1_2 = "http://www.w3.org/2003/05/soap-envelope";

/// The operations on a table are named by one of these prefixes and the name of the table.
inline constexpr std::string_view store_prefix = "Store_", delete_prefix = "Delete_",
                                  get_prefix = "Get_", list_prefix = "List_";

inline constexpr std::string_view transaction_operation = "Transaction";
/// The reason of the error for a header that the node does not know.
inline constexpr const char* must_understand = "must_understand";

/// The namespace of all that a contract defines.
std::string space_of(std::string_view contract);

/// A request's XML. Encoded messages (rpc/encoded) keep values in elements of their own and
/// refer to them: <row href="#1"/>.
class message {
public:
  static result<message> read(const request& request);

  /// The first element of the body that has no id. It names the operation.
  const text::xml_element& operation() const { return *operation_; }
  /// The element that `element` refers to, or `element` itself.
  const text::xml_element& target(const text::xml_element& element) const;
  bool is_1_2() const { return root_.space == envelope_1_2; }
  /// True for rpc/encoded.
  bool is_encoded() const;
  /// From wsa:MessageID: its UUID, or else a hash of its text. None if it is missing or empty.
  std::optional<operation_id> id() const;

private:
  result<void> check_header() const;
  void collect(const text::xml_element& element);

  text::xml_element root_;
  /// These point into the children of `root_`, which stay in place when a message is moved. A
  /// copy would still point into the original.
  const text::xml_element* header_ = nullptr;
  const text::xml_element* operation_ = nullptr;
  std::map<std::string_view, const text::xml_element*> by_id_;
};

/// Guesses whether the client uses SOAP 1.2, for the fault of a request that was refused.
bool uses_1_2(const request& request);

/// A message in the version of SOAP that the client uses. `write` fills its body.
response answer_with(bool is_1_2, unsigned status,
                     const std::function<void(text::xml_out&)>& write);

} // namespace tallymesh::gateway::soap
