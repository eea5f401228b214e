// The ids of proposals, discrepancies and certificates. An operation id is unique only for its
// author, and a faulty node sees it before it is executed. So the id of such a row also depends
// on the author, and nobody else can take it. Pure; any thread.
#pragma once

#include "messages/protocol/operation.hpp"

namespace tallymesh::contracts {

/// 32 hexadecimal digits. `author` is "account@party".
inline std::string row_id(std::string_view author, const operation_id& operation) {
  return hash(digest_kind::row, {as_bytes(author), operation.raw}).hex().substr(0, 32);
}

} // namespace tallymesh::contracts
