#include "tools/common/decryption.hpp"

#include "contracts/model/scopes.hpp"

namespace tallymesh::tally {

std::string why_undecrypted(std::string_view account, std::string_view table,
                            std::string_view field, std::string_view cause) {
  namespace encryption = contracts::encryption;
  if (cause.empty() || cause == encryption::not_a_reader) return {};
  if (cause == encryption::no_scope)
    return contracts::missing_scope_text(
        account, "decrypt:" + std::string(table.substr(0, table.find('.'))));
  return "the field " + std::string(field) + " cannot be decrypted: "
         + (cause == encryption::no_key
                ? "the node lacks its key; another reader can run `tally encryption share`"
                : "its author has stored an invalid value, and must store it again");
}

std::string why_undecrypted(std::string_view account, std::string_view table,
                            const json::value& row) {
  if (!row.is_object()) return {};
  for (const auto& [field, content] : row.get_object())
    if (auto why = why_undecrypted(account, table, field, unreadable_cause(content));
        !why.empty())
      return why;
  return {};
}

} // namespace tallymesh::tally
