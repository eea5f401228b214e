// What people do with keys (OPERATIONS.md, DATA.md): give data keys to a reader, and show one
// value to an arbiter. These queries read the ledger, so they run on a worker.
#pragma once

#include "actors/gateway/queries/queries.hpp"
#include "contracts/encryption/cipher.hpp"

namespace tallymesh::gateway {

struct share_query {
  std::string reader;
  /// Also keys that another node claims to have given it, which only the reader can check.
  bool repeats = false;
  std::optional<std::string> cursor{};
};
struct share_page {
  struct scope {
    std::string field; ///< "contract.table.field"
    value_map owners;
    bool can_share; ///< false: this node lacks the key, too
  };
  public_key reader_key;
  std::vector<scope> keys;           ///< one for each data key that the reader lacks
  std::vector<operation> operations; ///< that give it those which this node has
  std::string next;
};
/// For administrators. Errors: not_found, conflict (the reader has published no key).
result<share_page> plan_sharing(const query_context& context, const share_query& query);

/// One value, with the key that opens only this one.
struct disclosure {
  row_name row;
  std::string field;
  block_height height = 0; ///< the row had the value after this block
  contracts::encryption::secret value_key{};
  value clear{};
  std::int64_t time_ms = 0; ///< of the block
};
/// Without `height`: the present value. Errors: not_found, forbidden, conflict (unreadable).
result<disclosure> disclose_value(const query_context& context, const row_name& row,
                                  const std::string& field, std::optional<block_height> height);
/// Opens the value on the chain with the key, and fills in `clear` and `time_ms`. It needs no
/// right, because the key is one. Errors: not_found, the same for every mismatch.
result<disclosure> open_disclosure(const query_context& context, disclosure claimed);

} // namespace tallymesh::gateway
