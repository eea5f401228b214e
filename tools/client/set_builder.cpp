#include "tools/client/set_builder.hpp"

#include "messages/protocol/row_set.hpp"

namespace tallymesh::client {

/// Moves a string, a number or a word from `rest` to `out`. Returns the character after it,
/// which is removed too; 0 if there is no such token.
static char move_token(std::string_view& rest, std::string& out) {
  std::size_t end = 1;
  if (rest.starts_with('"')) {
    while (end < rest.size() && rest[end] != '"')
      end += rest[end] == '\\' ? 2 : 1;
    ++end;
  } else {
    end = rest.find_first_of(",:{}[]\"");
  }
  if (end == 0 || end >= rest.size()) return 0;
  (out += ',').append(rest, 0, end);
  const char separator = rest[end];
  rest.remove_prefix(end + 1);
  return separator;
}

bool set_builder::add(std::string_view object, std::string_view expect) {
  // An encoded value can be this much longer than its text.
  constexpr std::size_t value_bytes = 8;
  if (count_ == max_set_rows || !object.starts_with('{')) return false;
  object.remove_prefix(1);
  names_.clear();
  values_.clear();
  auto size = encoded_bytes_ + 2 * expect.size();
  // Each round takes one name and its value. `size` estimates the encoded operation.
  char separator = ',';
  for (; separator == ','; size += value_bytes) {
    if (move_token(object, names_) != ':') return false;
    separator = move_token(object, values_);
  }
  size += values_.size();
  // We leave half of an operation for names and ciphertexts. If that is too little, the rows
  // are sent one by one.
  if (separator != '}' || !object.empty() || size > limits::max_operation_bytes / 2
      || (count_ > 0 && names_ != fields_))
    return false;
  if (count_ == 0) fields_ = names_;
  ++count_;
  encoded_bytes_ = size;
  rows_.append(",[").append(values_, 1) += ']';
  (conditions_ += ',') += expect.empty() ? "null" : expect;
  has_conditions_ = has_conditions_ || !expect.empty();
  return true;
}

std::string set_builder::operation_text(const std::string& id, const table_name& table) const {
  auto text = R"({"id":")" + id + R"(","contract":)" + text::json_quoted(table.contract)
              + R"(,"action":"store","arguments":{"atomic":false,"table":)"
              + text::json_quoted(table.table);
  if (has_conditions_) text.append(R"(,"expect":[)").append(conditions_, 1) += ']';
  text.append(R"(,"fields":[)").append(fields_, 1).append(R"(],"rows":[)").append(rows_, 1);
  return text += "]}}";
}

} // namespace tallymesh::client
