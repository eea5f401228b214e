// The part of a table that a query selects: values of the first fields of the key or of an
// index, and a range of the next field. Pure; any thread.
#pragma once

#include "actors/gateway/queries/queries.hpp"

namespace tallymesh::gateway {

struct selection {
  std::optional<std::uint8_t> index; ///< none: select by key
  bytes prefix;                      ///< of the key or the index
  bytes from, to;                    ///< encoded like `prefix`; `to` is excluded
  bool is_descending = false;
};

/// Refuses hidden fields, and conditions that neither the key nor an index answers.
result<selection> select_rows(const contracts::read_rights& rights,
                              const contracts::table& table, const row_query& query);

} // namespace tallymesh::gateway
